//! Keeps the state within its share of the memory budget.
//!
//! This is admission control, not a rule of the ledger: a refused request is never sequenced. Followers, recovery, replay lists
//! and the messages of other shards are therefore never refused.

use crate::RequestBody;
use budget::Budget;
use controls::Content;
use ledger::{Archive, ArchiveFault, Transfer, TransferFlags};
use records::Collection;
use state::State;
use std::sync::atomic::Ordering::Relaxed;

/// These include the indexes, and the copy that is made of a record that changes while a snapshot is written.
const ACCOUNT_BYTES: usize = 352;
const OPEN_TRANSFER_BYTES: usize = 512;
const DOCUMENT_BYTES: usize = 512;

/// A problem is reported from this percentage on.
pub(crate) const WARNING_PERCENT: u64 = 80;

/// What one shard's state adds to the budget of its process.
#[derive(Default)]
pub(crate) struct StateSize {
    bytes: u64,
}

impl StateSize {
    pub fn update(&mut self, state: &State) {
        let (ledger, records) = (state.ledger(), state.records());
        let fixed_bytes = ledger.accounts_len() as usize * ACCOUNT_BYTES
            + (ledger.open_pendings() + ledger.scheduled_len()) * OPEN_TRANSFER_BYTES
            + records.document_count() * DOCUMENT_BYTES;
        let text_bytes = ledger.scheduled_metadata_bytes() + records.document_bytes();
        self.set((fixed_bytes + 2 * text_bytes) as u64);
    }

    fn set(&mut self, bytes: u64) {
        if bytes != self.bytes {
            Budget::of_process()
                .state_bytes
                .fetch_add(bytes.wrapping_sub(self.bytes), Relaxed);
            self.bytes = bytes;
        }
    }
}

impl Drop for StateSize {
    fn drop(&mut self) {
        self.set(0);
    }
}

/// With shards, approved transfers are booked by a request of their own.
fn is_approved(state: &State, transfers: &[Transfer]) -> bool {
    let mut payable = state
        .controls()
        .proposals()
        .filter(|it| it.is_payable(state.last_timestamp()));
    payable.any(|it| matches!(&it.request.content, Content::Transfers { events, .. } if events.events.windows(transfers.len()).any(|it| it == transfers)))
}

/// Whether a request has a new id, or a longer label, that would stay in memory. A retry has none.
pub(crate) fn would_grow(
    state: &State,
    history: &impl Archive,
    body: &RequestBody,
) -> Result<bool, ArchiveFault> {
    let ledger = state.ledger();
    Ok(match body {
        RequestBody::CreateAccounts(accounts) => {
            accounts.events.iter().any(|it| ledger.account(it.id).is_none())
        }
        RequestBody::CreateTransfers(transfers) => {
            for transfer in &transfers.events {
                if transfer
                    .flags
                    .intersects(TransferFlags::PENDING | TransferFlags::SCHEDULED)
                    && !ledger.is_used(history, transfer.id)?
                {
                    return Ok(!is_approved(state, &transfers.events));
                }
            }
            false
        }
        // A replay writes its labels as ordinary documents.
        RequestBody::PutDocuments(_) if state.controls().recovery().is_replaying() => false,
        RequestBody::PutDocuments(documents) => documents.iter().any(|it| {
            matches!(
                it.collection,
                Collection::AccountLabels | Collection::AccountNumbers
            ) && state
                .records()
                .document(it.collection, it.key)
                .is_none_or(|stored| stored.value.len() < it.value.len())
        }),
        RequestBody::Refund(_)
        | RequestBody::DescribeLedger(_)
        | RequestBody::CancelScheduled(_)
        | RequestBody::ChangeAccess(_)
        | RequestBody::ActivateRules(_)
        | RequestBody::LockImports(_)
        | RequestBody::RenewImportLocks(_)
        | RequestBody::Controls(_)
        | RequestBody::CheckPaymentFile { .. }
        | RequestBody::Shards(_)
        | RequestBody::Replay(_) => false,
    })
}
