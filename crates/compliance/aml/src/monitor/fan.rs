//! The counterparties of an account in one direction, and whether they form a fan.

use super::past::Size;
use super::window::{Direction, Renumbering, Sequence, Slot};

/// An adaptive rule remembers this many counterparties, those with the largest totals.
pub(super) const MAX_SPOKES: u32 = 16;
/// From this many counterparties on, a fan is wide. Only this many count toward the small total, so that a crowd of bills
/// does not reach it.
const WIDE: usize = 10;
/// The fewest counterparties of a fan.
const NARROW: usize = 6;
/// The multiples of the small total that the even totals of a wide and of a narrow fan must reach.
const WIDE_TIMES_SMALL: Size = 0.5;
const NARROW_TIMES_SMALL: Size = 4.0;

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
            let times_small = if count < WIDE {
                NARROW_TIMES_SMALL
            } else {
                WIDE_TIMES_SMALL
            };
            count.min(WIDE) as Size * smallest.total >= times_small * limits.small
                && count as Size * smallest.total >= limits.usual
        };
        // Only its amounts distinguish a narrow fan, so it needs a ledger in which they can be judged.
        let fewest = if limits.small > 0.0 { NARROW } else { WIDE };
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
