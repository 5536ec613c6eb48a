//! Tells a monthly salary that happens to be just under the threshold from structuring.

use super::Monitor;
use super::past::MAX_EXAMINED_PAYMENTS;
use super::window::Sequence;
use crate::Rule;
use crate::settings::{DAY_S, SECOND_NS};

/// A month, with room for a payday that moves.
pub(super) const MAX_PAY_INTERVAL_NS: u64 = 40 * DAY_S as u64 * SECOND_NS;

/// When a payer last paid the same payee an amount just under the threshold.
pub(super) enum Recurrence {
    /// About a month ago, so the new payment is a salary.
    Monthly,
    /// With this payment, which is too recent for either to be a salary.
    Soon(Sequence),
    /// Not in the last month, or the payee is an exempt account such as cash, which stands for anybody.
    Unknown,
}

impl Monitor {
    /// `payment` must be the newest one.
    pub(super) fn recurrence(&self, payment: Sequence, threshold: u128) -> Recurrence {
        let entry = self.window.entry(payment);
        if self.window.account(entry.payee).is_exempt {
            return Recurrence::Unknown;
        }
        let range = self.settings.structuring.range(threshold);
        let recent_start = self.period_start.min(self.starts[Rule::Structuring as usize]);
        let (links, counterparty) = self.window.shorter_links(entry.payer, entry.payee);
        let previous = links
            .iter()
            .rev()
            .skip(1)
            .take(MAX_EXAMINED_PAYMENTS)
            .filter(|it| it.counterparty == counterparty)
            .map(|it| (it.sequence, self.window.entry(it.sequence)))
            .find(|(_, it)| range.contains(&it.amount));
        match previous {
            Some((sequence, _)) if sequence >= recent_start => Recurrence::Soon(sequence),
            Some((_, it)) if self.now_ns - it.timestamp_ns <= MAX_PAY_INTERVAL_NS => Recurrence::Monthly,
            // Otherwise each restart would report the first payroll of its replay.
            None if self.now_ns < self.payrolls_known_from_ns => Recurrence::Monthly,
            _ => Recurrence::Unknown,
        }
    }
}
