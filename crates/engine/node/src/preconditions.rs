//! Conditions that the sequencer checks in the same step in which it applies a request.
//!
//! A request is authorized before it is queued. If that decision relied on a fact that another request can
//! change in the meantime, the request carries the fact as a precondition and is rejected as outdated if it
//! no longer holds.

use crate::IdempotencyMarkers;
use ledger::{AccountId, Archive, ArchiveFault, Transfer, TransferFlags, TransferId};
use state::State;

/// What must hold for a request to be applied.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Preconditions {
    /// The request's idempotency key must be unused or belong to this same request.
    pub markers: Option<IdempotencyMarkers>,
    /// This holder must still have its import locks.
    pub import_lock_holder: Option<u128>,
    /// Users, keys and policies must be at this revision.
    pub access_revision: Option<u64>,
    /// These accounts must not exist. The hash of an account number stands for the account that has the number.
    pub missing_accounts: Vec<AccountId>,
    /// These accounts must not be frozen.
    pub unfrozen_accounts: Vec<AccountId>,
    /// The label of each account must have been written at that time, or be absent.
    pub label_times: Vec<(AccountId, Option<ledger::TimestampNs>)>,
    /// These transfer ids must be unused.
    pub unused_transfers: Vec<TransferId>,
    /// If set, a request that needs approval becomes a proposal instead of only being refused.
    pub proposer: Option<Proposer>,
    /// The exception under which these access changes need no approval.
    pub exception: Option<controls_state::Exception>,
    /// While screening is on, a request with metadata must have been screened against the current lists.
    pub screened: Option<Screened>,
    /// An encoded audit record, or nothing. This node's shard journals it before it acknowledges the request.
    pub audit_intent: Vec<u8>,
    /// Set if other shards get further parts of the same request.
    pub part_of: Option<shards::RequestId>,
    /// Stored in the same block, for the accounts that the request creates. All of those must belong to shard 0.
    pub account_parts: Option<Box<crate::AccountParts>>,
}

/// The result of screening a request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Screened {
    /// The revision of the lists and settings that was used.
    pub revision: u64,
    pub findings: Vec<controls_state::compliance::Finding>,
}

/// The transfer for which the text of the one at `index` is screened. A void moves no money, but if it begins a chain,
/// the other legs can inherit its text.
#[must_use]
pub fn first_to_pay(transfers: &[Transfer], index: usize) -> Option<&Transfer> {
    let linked_void = TransferFlags::LINKED | TransferFlags::VOID_PENDING_TRANSFER;
    let is_later_leg = transfers[..index]
        .last()
        .is_some_and(|it| it.flags.contains(TransferFlags::LINKED));
    let first = transfers[index..]
        .iter()
        .find(|it| is_later_leg || !it.flags.contains(linked_void));
    first.filter(|it| !it.flags.contains(TransferFlags::VOID_PENDING_TRANSFER))
}

/// The holds of a request that continue others, each with its mark.
pub(crate) fn renewals(
    request: &ledger::Events<Transfer>,
) -> impl Iterator<Item = (&Transfer, ledger::envelope::Renewal)> {
    request.metadata.iter().filter_map(|at| {
        let mark = ledger::envelope::Renewal::of(Some(&at.sealed))?;
        Some((request.events.get(at.index as usize)?, mark))
    })
}

/// The renewals that reserve more than their previous holds.
pub fn increases(
    request: &ledger::Events<Transfer>,
) -> impl Iterator<Item = (&Transfer, ledger::envelope::Renewal)> {
    renewals(request).filter(|(_, mark)| mark.added.0 > 0)
}

/// What a proposal records besides its content; see [`controls_state::NewProposal`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Proposer {
    pub api_key: Option<String>,
    pub approver_part: Option<String>,
    pub wait: controls_state::WaitKind,
}

impl Preconditions {
    /// Whether the request can be refused as [`crate::SubmitError::PreconditionFailed`].
    #[must_use]
    pub fn can_be_outdated(&self) -> bool {
        self.access_revision.is_some()
            || self.screened.is_some()
            || self.account_parts.is_some()
            || !self.missing_accounts.is_empty()
            || !self.unfrozen_accounts.is_empty()
            || !self.label_times.is_empty()
            || !self.unused_transfers.is_empty()
    }

    /// Whether [`Self::label_times`] holds.
    #[must_use]
    pub fn has_current_labels(&self, records: &records::Records) -> bool {
        self.label_times.iter().all(|(id, written_at)| {
            let label = records.document(records::Collection::AccountLabels, id.0);
            label.map(|it| it.timestamp) == *written_at
        })
    }

    /// Whether shard 0 is to store the request as a review, instead of any shard applying it.
    pub(crate) fn begins_review(&self) -> bool {
        self.proposer
            .as_ref()
            .is_some_and(|it| it.wait == controls_state::WaitKind::Review)
    }

    pub(crate) fn are_outdated<A: Archive>(&self, state: &State, history: &A) -> Result<bool, ArchiveFault> {
        let ledger = state.ledger();
        for id in &self.unused_transfers {
            if ledger.is_used(history, *id)? {
                return Ok(true);
            }
        }
        if self
            .unfrozen_accounts
            .iter()
            .any(|id| state.controls().compliance().freeze(id.0).is_some())
        {
            return Ok(true);
        }
        let revision = state.access().revision();
        Ok(self.access_revision.is_some_and(|expected| expected != revision)
            || !self.has_current_labels(state.records())
            || self
                .missing_accounts
                .iter()
                .any(|id| ledger.account(*id).is_some() || state.records().number_holder(id.0).is_some()))
    }
}

impl From<IdempotencyMarkers> for Preconditions {
    fn from(markers: IdempotencyMarkers) -> Self {
        Self {
            markers: Some(markers),
            ..Self::default()
        }
    }
}
