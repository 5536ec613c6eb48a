//! Finds the open holds of a group of debtors, at any age, and gives captures the text of their holds.
//!
//! An account's pending debits are the sum of its open holds. History is read backwards, in periods of doubling length,
//! only for the accounts whose holds do not yet add up to that sum.

use crate::planning::resolve::look_up_transfers;
use ledger::{AccountId, TimestampNs, TransferFlags, TransferId};
use payment_model::{HistoryKey, HistoryQuery, LedgerPort, PaymentsError, StoredTransfer};
use serde_json::Value;
use std::collections::{BTreeMap, HashSet};

const SECOND_NS: u64 = 1_000_000_000;
const FIRST_PERIOD_NS: u64 = 7 * 24 * 3_600 * SECOND_NS;

#[derive(Default)]
pub(crate) struct Holds {
    /// For each debtor, the pending debits that no known hold explains.
    unexplained: BTreeMap<u128, u128>,
    /// The holds of the current period whose capture or void has not been read.
    open: BTreeMap<TransferId, StoredTransfer>,
    /// The holds of earlier periods whose capture or void has been read.
    closed: HashSet<TransferId>,
    /// The recent captures of those holds.
    captures: Vec<StoredTransfer>,
}

impl Holds {
    /// Must be called before the debtors' history is read, so that a concurrent capture cannot shorten the search.
    pub(crate) fn new(port: &mut dyn LedgerPort, debtors: &[u128]) -> Result<Self, PaymentsError> {
        let ids: Vec<AccountId> = debtors.iter().copied().map(AccountId).collect();
        let accounts = port.lookup_accounts(&ids)?;
        Ok(Self {
            unexplained: accounts
                .iter()
                .map(|it| (it.id.0, it.balances.debits_pending.0))
                .collect(),
            ..Self::default()
        })
    }

    /// Takes a transfer of the recent history. Returns it if it is a payment whose text is complete.
    pub(crate) fn add_recent(&mut self, stored: StoredTransfer) -> Option<StoredTransfer> {
        let flags = stored.transfer.flags;
        match self.track(&stored) {
            _ if flags.intersects(TransferFlags::PENDING | TransferFlags::VOID_PENDING_TRANSFER) => None,
            Some(hold) => Some(inherit_text(stored, &hold)),
            None if flags.contains(TransferFlags::POST_PENDING_TRANSFER) => {
                self.captures.push(stored);
                None
            }
            None => Some(stored),
        }
    }

    /// Returns the hold that the transfer closes, if that is in the current period.
    fn track(&mut self, stored: &StoredTransfer) -> Option<StoredTransfer> {
        let transfer = &stored.transfer;
        if transfer.flags.contains(TransferFlags::PENDING) && !self.closed.remove(&transfer.id) {
            self.open.insert(transfer.id, stored.clone());
        }
        let hold = self.open.remove(&transfer.pending_id);
        if hold.is_none() && transfer.pending_id.0 != 0 {
            self.closed.insert(transfer.pending_id);
        }
        hold
    }

    /// Visits the remaining captures and all open holds. The recent history began at `start`.
    pub(crate) fn finish(
        mut self,
        port: &mut dyn LedgerPort,
        mut start: TimestampNs,
        now: TimestampNs,
        visit: &mut dyn FnMut(StoredTransfer),
    ) -> Result<(), PaymentsError> {
        let captured = look_up_transfers(port, self.captures.iter().map(|it| it.transfer.pending_id))?;
        for capture in std::mem::take(&mut self.captures) {
            visit(match captured.get(&capture.transfer.pending_id) {
                Some(hold) => inherit_text(capture, hold),
                None => capture,
            });
        }
        let mut period_ns = FIRST_PERIOD_NS;
        loop {
            self.end_period(now, visit);
            // An upper bound of 0 would mean no bound.
            if self.unexplained.is_empty() || start.0 <= 1 {
                return Ok(());
            }
            let end = TimestampNs(start.0 - 1);
            start = TimestampNs(start.0.saturating_sub(period_ns));
            period_ns = period_ns.saturating_mul(2);
            let query = HistoryQuery {
                booked_between: start..=end,
                ..HistoryQuery::ALL
            };
            let debtors: Vec<u128> = self.unexplained.keys().copied().collect();
            port.visit_histories(&query, HistoryKey::Debtor, &debtors, &mut |stored| {
                self.track(&stored);
            })?;
        }
    }

    fn end_period(&mut self, now: TimestampNs, visit: &mut dyn FnMut(StoredTransfer)) {
        for hold in std::mem::take(&mut self.open).into_values() {
            let transfer = hold.transfer;
            let timeout_ns = u64::from(transfer.timeout) * SECOND_NS;
            if timeout_ns != 0 && transfer.timestamp.0.saturating_add(timeout_ns) <= now.0 {
                continue;
            }
            // A hold that is newer than the import may be missing from the balance.
            if transfer.timestamp <= now
                && let Some(amount) = self.unexplained.get_mut(&transfer.debit_account_id.0)
            {
                *amount = amount.saturating_sub(transfer.amount.0);
            }
            visit(hold);
        }
        self.unexplained.retain(|_, amount| *amount > 0);
    }
}

/// The keys of one group are inherited together or not at all. The groups are those of `payment-view`, which needs a node.
fn group_of(key: &str) -> &str {
    match key.strip_prefix("ultimate_").unwrap_or(key).split('_').next() {
        Some(side @ ("debtor" | "creditor")) => side,
        _ if matches!(key, "description" | "remittance_omitted") => "remittance",
        _ => key,
    }
}

/// Adds the fields of the hold that the capture does not state itself.
fn inherit_text(mut capture: StoredTransfer, hold: &StoredTransfer) -> StoredTransfer {
    if let Value::Object(mut fields) = hold.metadata_json() {
        if let Value::Object(stated) = capture.metadata_json() {
            let groups: HashSet<&str> = stated.keys().map(|key| group_of(key)).collect();
            fields.retain(|key, _| !groups.contains(group_of(key)));
            fields.extend(stated);
        }
        capture.metadata = Some(Value::Object(fields).to_string());
    }
    capture
}
