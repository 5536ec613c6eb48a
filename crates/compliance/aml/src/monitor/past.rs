//! What is usual for an account: its monthly turnover, and the counterparties with which it deals regularly.
//!
//! Both depend only on the last [`PAST_S`] seconds, so a replay of that period restores them.

use super::window::{Direction, Sequence, Window};
use crate::settings::{DAY_S, SECOND_NS};

/// A quarter, with room for a late payment.
pub(crate) const PAST_S: u32 = 100 * DAY_S;
const MONTH_S: u32 = 30 * DAY_S;
/// A monitor of this age has seen two complete months.
pub(super) const TWO_MONTHS_KNOWN_NS: u64 = 3 * MONTH_S as u64 * SECOND_NS;
/// Monthly payments are always further apart than this, so a period of this length holds one of them.
pub(super) const PERIOD_NS: u64 = 20 * DAY_S as u64 * SECOND_NS;
/// Payments between two accounts may grow by this factor and remain regular.
const REGULAR_GROWTH: Size = 2.0;
/// Two accounts that both have more payments are judged by their turnover alone.
pub(super) const MAX_EXAMINED_PAYMENTS: usize = 500;

/// An approximate amount in minor units. It is only compared with limits, and is never reported.
pub(super) type Size = f32;

/// The limit keeps every sum finite.
pub(super) fn size_of(amount: u128) -> Size {
    match u64::try_from(amount) {
        Ok(amount) => amount as Size,
        Err(_) => (amount as Size).min(1e30),
    }
}

/// An account's totals in the current month and the two before it, for each direction. Months count from 1970.
#[derive(Default)]
pub(super) struct Turnover {
    month: u32,
    totals: [[Size; 2]; 3],
}

impl Turnover {
    pub fn add(&mut self, direction: Direction, size: Size, timestamp_ns: u64) {
        let month = (timestamp_ns / (u64::from(MONTH_S) * SECOND_NS)) as u32;
        for _ in 0..(month - self.month).min(3) {
            self.totals = [[0.0; 2], self.totals[0], self.totals[1]];
        }
        self.month = month;
        self.totals[0][direction as usize] += size;
    }

    /// The current month and the one before it.
    pub fn recent(&self, direction: Direction) -> Size {
        self.totals[0][direction as usize] + self.totals[1][direction as usize]
    }

    /// The two complete months, the later one first.
    pub fn previous_months(&self, direction: Direction) -> [Size; 2] {
        [1, 2].map(|age| self.totals[age][direction as usize])
    }
}

/// Whether the payer paid this payee about as much in an earlier period as in the one from `period_start` to this payment.
///
/// The earlier period is the oldest one, and totals are compared. So neither a small first payment, nor many payments
/// of the same amount, nor a rise in steps makes a larger flow regular.
pub(super) fn is_regular(window: &Window, payment: Sequence, period_start: Sequence) -> bool {
    let entry = window.entry(payment);
    let (links, counterparty) = window.shorter_links(entry.payer, entry.payee);
    if links.len() > MAX_EXAMINED_PAYMENTS || links.front().is_none_or(|it| it.sequence >= period_start) {
        return false;
    }
    let (mut earlier, mut recent, mut first_ns) = (0.0, 0.0, None);
    for link in links.iter().filter(|it| it.counterparty == counterparty) {
        let other = window.entry(link.sequence);
        if link.sequence >= period_start {
            recent += size_of(other.amount);
        } else if other.timestamp_ns - *first_ns.get_or_insert(other.timestamp_ns) <= PERIOD_NS {
            earlier += size_of(other.amount);
        }
    }
    recent <= REGULAR_GROWTH * earlier
}
