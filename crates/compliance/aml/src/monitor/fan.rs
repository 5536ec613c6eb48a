//! The counterparties of an account in one direction, and whether they form a fan.

use super::past::{MAX_EXAMINED_PAYMENTS, Size, size_of};
use super::window::{Direction, Renumbering, Sequence, Slot, Window, position};
use std::cmp::Reverse;

/// An adaptive rule remembers this many counterparties, those with the largest totals.
pub(super) const MAX_SPOKES: u32 = 16;
/// From this many counterparties on, a fan is wide. Only this many count toward the small total, so that a crowd of bills
/// does not reach it.
const WIDE: usize = 10;
const NARROW: usize = 6;
/// The fewest counterparties of a fan.
const FEW: usize = 3;
/// The multiples of the small total that the even total of a fan of each width must reach.
const WIDE_TIMES_SMALL: Size = 0.5;
const NARROW_TIMES_SMALL: Size = 4.0;
const FEW_TIMES_SMALL: Size = 40.0;
/// From this many payers on, a fan-in is a crowd, in which payments of any size count.
const CROWD: usize = 50;
const CROWD_TIMES_SMALL: Size = 5.0;
const MAX_CITED_PAYERS: usize = 200;

/// What a fan must exceed, in minor units.
pub(super) struct Limits {
    small: Size,
    usual: Size,
}

impl Limits {
    /// Paying many parties is more ordinary than being paid by many. An outside party is usually a business, of whose
    /// turnover the bank sees a small and uneven part.
    pub fn new(direction: Direction, is_outside: bool, small_total: Size, usual_month: Size) -> Self {
        let (times_small, times_usual) = match direction {
            _ if is_outside => (3.0, 6.0),
            Direction::Incoming => (1.0, 2.5),
            Direction::Outgoing => (2.0, 2.0),
        };
        Self {
            small: times_small * small_total,
            usual: times_usual * usual_month,
        }
    }
}

/// Returns the latest payment of each payer, oldest first, if a crowd has paid the account more than the limits since `start`.
pub(super) fn crowd(window: &Window, payee: Slot, start: Sequence, limits: &Limits) -> Option<Vec<Sequence>> {
    let account = window.account(payee);
    let required = limits.usual.max(CROWD_TIMES_SMALL * limits.small);
    // This spares an account with a steady turnover the scan.
    if account.turnover.recent(Direction::Incoming) < required {
        return None;
    }
    let links = &account.incoming.links;
    let recent = links.range(position(links, start)..).rev();
    if recent.len() < CROWD {
        return None;
    }
    let mut payments: Vec<_> = recent
        .take(MAX_EXAMINED_PAYMENTS)
        .filter(|it| it.is_in_crowd)
        .collect();
    let mut sizes: Vec<Size> = payments
        .iter()
        .map(|it| size_of(window.entry(it.sequence).amount))
        .collect();
    // Valuing each at the median keeps one large payment among many gifts from making a crowd.
    let count = sizes.len();
    if count < CROWD
        || *sizes.select_nth_unstable_by(count / 2, Size::total_cmp).1 * (count as Size) < required
    {
        return None;
    }
    payments.sort_unstable_by_key(|it| (it.counterparty, Reverse(it.sequence)));
    payments.dedup_by_key(|it| it.counterparty);
    let mut latest: Vec<Sequence> = payments.iter().map(|it| it.sequence).collect();
    latest.sort_unstable();
    (latest.len() >= CROWD).then(|| latest.split_off(latest.len().saturating_sub(MAX_CITED_PAYERS)))
}

/// The payments between a fan's subject and one counterparty.
#[derive(Clone, Copy)]
pub(super) struct Spoke {
    pub latest: Sequence,
    /// The spoke ends when this payment leaves the window.
    pub first: Sequence,
    pub counterparty: Slot,
    pub total: Size,
}

/// The largest total is first, and the newest among equals. Some may have left the window.
#[derive(Default)]
pub(super) struct Spokes(pub Vec<Spoke>);

impl Spokes {
    /// Keeps at most `limit` spokes since `start`. The smallest makes room, and the oldest among equals. Without a
    /// `size`, only each counterparty's latest payment counts.
    pub fn add(
        &mut self,
        payment: Sequence,
        counterparty: Slot,
        size: Option<Size>,
        start: Sequence,
        limit: u32,
    ) {
        let mut new = Spoke {
            latest: payment,
            first: payment,
            counterparty,
            total: size.unwrap_or(0.0),
        };
        self.0.retain(|old| {
            if old.counterparty == counterparty && old.first >= start && size.is_some() {
                new.first = old.first;
                new.total += old.total;
            }
            old.counterparty != counterparty && old.first >= start
        });
        self.0.truncate(limit as usize - 1);
        // Most outside parties have a single payment.
        if self.0.capacity() == 0 {
            self.0.reserve_exact(1);
        }
        self.0
            .insert(self.0.partition_point(|old| old.total > new.total), new);
    }

    /// Whether the largest counterparties exceed the limits. Their even total values each at the smallest of them, so one
    /// car or one salary among lesser payments makes no fan.
    pub fn exceed(&self, limits: &Limits) -> bool {
        let is_fan = |(count, smallest): (usize, &Spoke)| {
            let times_small = match count {
                ..NARROW => FEW_TIMES_SMALL,
                NARROW..WIDE => NARROW_TIMES_SMALL,
                _ => WIDE_TIMES_SMALL,
            };
            count.min(WIDE) as Size * smallest.total >= times_small * limits.small
                && count as Size * smallest.total >= limits.usual
        };
        // Only its amounts distinguish a narrow fan, so it needs a ledger in which they can be judged.
        let fewest = if limits.small > 0.0 { FEW } else { WIDE };
        (1..).zip(&self.0).skip(fewest - 1).any(is_fan)
            && self.0.iter().take(WIDE).map(|it| it.total).sum::<Size>() >= limits.small
    }

    /// A spoke lasts for as long as its latest payment is retained.
    pub fn renumber(&mut self, renumbering: &Renumbering) {
        self.0.retain_mut(|spoke| {
            renumbering.apply(&mut spoke.first);
            renumbering.apply(&mut spoke.latest)
        });
    }
}
