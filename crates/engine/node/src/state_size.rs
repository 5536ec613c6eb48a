//! Keeps the state within its share of the memory budget.
//!
//! This is admission control, not a rule of the ledger: a refused request is never sequenced. Followers, recovery, replay lists
//! and the messages of other shards are therefore never refused.

use crate::RequestBody;
use budget::{Budget, Fullness};
use ledger::{Archive, ArchiveFault, Transfer, TransferFlags};
use records::Collection;
use state::State;
use std::sync::atomic::Ordering::Relaxed;

/// These include the indexes, and the copy that is made of a record that changes while a snapshot is written.
const ACCOUNT_BYTES: usize = 352;
const OPEN_TRANSFER_BYTES: usize = 512;
const DOCUMENT_BYTES: usize = 512;
/// A snapshot copies each text.
const TEXT_COPIES: usize = 2;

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
        let evidence_bytes = state.controls().compliance().open_evidence_bytes();
        let text_bytes = ledger.scheduled_metadata_bytes() + records.document_bytes() + evidence_bytes;
        self.set((fixed_bytes + TEXT_COPIES * text_bytes) as u64);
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

/// The transfers of all chains except those that a full state must still book: a chain that resolves as many holds as it places,
/// such as a partial capture or an extension. A closing transfer does not count, because an account has at most one.
pub(crate) fn outside_renewals(transfers: &[Transfer]) -> impl Iterator<Item = &Transfer> {
    let resolves = TransferFlags::POST_PENDING_TRANSFER | TransferFlags::VOID_PENDING_TRANSFER;
    let closes = TransferFlags::CLOSING_DEBIT | TransferFlags::CLOSING_CREDIT;
    let is_renewal = move |chain: &[Transfer]| {
        let count = |flags| chain.iter().filter(|it| it.flags.intersects(flags)).count();
        let (placed, freed) = (count(TransferFlags::PENDING), count(resolves | closes));
        count(TransferFlags::SCHEDULED) == 0 && (1..=freed).contains(&placed)
    };
    let chains = transfers.split_inclusive(|it| !it.flags.contains(TransferFlags::LINKED));
    chains.filter(move |chain| !is_renewal(chain)).flatten()
}

/// Whether a request has a new id, or a longer label, that would stay in memory. A retry has none. Since labels and the
/// mapping keep their earlier versions, they cannot change once the state is exhausted.
pub(crate) fn would_grow(
    state: &State,
    history: &impl Archive,
    body: &RequestBody,
) -> Result<bool, ArchiveFault> {
    let (ledger, controls, now) = (state.ledger(), state.controls(), state.last_timestamp());
    Ok(match body {
        RequestBody::CreateAccounts(accounts) => {
            accounts.events.iter().any(|it| ledger.account(it.id).is_none())
        }
        RequestBody::CreateTransfers(transfers) => {
            for transfer in outside_renewals(&transfers.events) {
                if transfer
                    .flags
                    .intersects(TransferFlags::PENDING | TransferFlags::SCHEDULED)
                    && !ledger.is_used(history, transfer.id)?
                    && !controls.has_approved(transfer.id, now)
                {
                    return Ok(!controls.is_waiting(&transfers.events, now));
                }
            }
            false
        }
        // A replay writes its labels as ordinary documents.
        RequestBody::PutDocuments(_) if state.controls().recovery().is_replaying() => false,
        RequestBody::PutDocuments(documents) => documents.iter().any(|it| {
            let stored = || state.records().document(it.collection, it.key);
            let is_longer = || stored().is_none_or(|stored| stored.value.len() < it.value.len());
            let adds_version = || {
                stored().is_some_and(|stored| stored.value != it.value)
                    && Budget::of_process().fullness() == Fullness::Exhausted
            };
            match it.collection {
                Collection::AccountNumbers => is_longer(),
                Collection::AccountLabels => is_longer() || adds_version(),
                Collection::PaymentMapping => adds_version(),
                _ => false,
            }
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
