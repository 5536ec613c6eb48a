//! Finds the payments that were refunded in full, which an import must not report as paid.

use crate::planning::findings::{Findings, Relation};
use crate::planning::fingerprint::MatchedTransfer;
use crate::planning::resolve::look_up_transfers;
use crate::planning::sorter::SortedRecords;
use ledger::{Transfer, TransferFlags, TransferId};
use payment_model::port::HISTORY_VALUES_MAX;
use payment_model::{HistoryKey, HistoryQuery, LedgerPort, PaymentsError};
use std::collections::{BTreeMap, HashSet};

/// Returns those of the transfers whose whole amount was refunded.
pub(crate) fn find_reversed(
    port: &mut dyn LedgerPort,
    ids: impl Iterator<Item = TransferId>,
) -> Result<HashSet<TransferId>, PaymentsError> {
    let mut ids: Vec<u128> = ids.map(|id| id.0).collect();
    ids.sort_unstable();
    ids.dedup();
    let mut refunds: BTreeMap<TransferId, Vec<Transfer>> = BTreeMap::new();
    for ids in ids.chunks(HISTORY_VALUES_MAX) {
        port.visit_histories(&HistoryQuery::ALL, HistoryKey::Refunded, ids, &mut |stored| {
            refunds
                .entry(TransferId(stored.transfer.user_data_128))
                .or_default()
                .push(stored.transfer);
        })?;
    }
    let mut originals = look_up_transfers(port, refunds.keys().copied())?;
    originals.retain(|id, original| {
        let original = original.transfer;
        let opposite = refunds.get(id).into_iter().flatten().filter(|refund| {
            (refund.debit_account_id, refund.credit_account_id)
                == (original.credit_account_id, original.debit_account_id)
                && !refund
                    .flags
                    .intersects(TransferFlags::PENDING | TransferFlags::VOID_PENDING_TRANSFER)
        });
        opposite
            .map(|refund| refund.amount.0)
            .fold(0, u128::saturating_add)
            >= original.amount.0
    });
    Ok(originals.into_keys().collect())
}

/// Records a finding for each row that the comparison identified with a reversed transfer. `claimed` comes from
/// [`Findings::take_claimed`].
pub(crate) fn check_claimed(
    port: &mut dyn LedgerPort,
    claimed: &SortedRecords<4>,
    findings: &mut Findings,
) -> Result<(), PaymentsError> {
    let mut claimed = claimed.reader()?;
    while claimed.peek().is_some() {
        let mut chunk: Vec<(u64, MatchedTransfer)> = Vec::new();
        while chunk.len() < HISTORY_VALUES_MAX
            && let Some([high, low, timestamp, row]) = claimed.read()?
        {
            if row != 0 {
                chunk.push((row, MatchedTransfer::from_words([high, low, timestamp])));
            }
        }
        let reversed = find_reversed(port, chunk.iter().map(|(_, transfer)| transfer.id))?;
        for (row, transfer) in chunk {
            if reversed.contains(&transfer.id) {
                findings.record_relation(row, Relation::Reversed, transfer);
            }
        }
    }
    Ok(())
}
