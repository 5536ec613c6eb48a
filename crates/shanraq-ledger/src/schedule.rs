//! Scheduled transfers: stored until they are due, then applied like any other transfer. The checks run in
//! the order given in `docs/reference/ledger.md`.
//!
//! A waiting transfer reserves no funds and has no history row, but its id counts as used as soon as it is
//! accepted.

use crate::chain::{EventContext, MetadataCursor, Rejection, refuse_if};
use crate::envelope::ciphertext;
use crate::pending::{DueItem, expiry_time};
use crate::transfers::{Decision, OriginalTransfer, check_fields, rejection_reply};
use crate::{
    Archive, ArchiveFault, CancelTransferResult, Candidate, CreateTransferResult as Code, DatedTransfer,
    EncryptedMetadata, EventMetadata, Events, Guard, Ledger, Outcome, Stage, TimestampNs, Transfer,
    TransferFlags as Flags, TransferId, TransferReply, Used,
};

/// A transfer that has been accepted but not yet applied.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ScheduledTransfer {
    /// The transfer as requested. `timestamp` is the earliest time at which it may be applied.
    pub transfer: Transfer,
    /// When the ledger accepted the transfer.
    pub accepted: TimestampNs,
    /// The encrypted metadata from the request.
    pub metadata: Option<EncryptedMetadata>,
}

impl DueItem for ScheduledTransfer {
    fn id(&self) -> TransferId {
        self.transfer.id
    }

    fn due_time(&self) -> Option<TimestampNs> {
        Some(self.transfer.timestamp)
    }

    fn metadata_bytes(&self) -> usize {
        self.metadata.as_ref().map_or(0, |it| it.len())
    }

    fn rank(&self) -> u64 {
        self.accepted.0
    }
}

impl Ledger {
    /// Adds a transfer to the schedule. Permanent errors are rejected now. Conditions that can still change
    /// (funds, closed accounts) are checked when the transfer is due.
    pub(crate) fn schedule_transfer(
        &mut self,
        guard: &mut impl Guard,
        context: EventContext,
        event: &Transfer,
        encrypted_metadata: Option<&EncryptedMetadata>,
        outcome: &mut Outcome,
    ) -> Result<Decision, Rejection<Code>> {
        let incompatible =
            Flags::LINKED | Flags::POST_PENDING_TRANSFER | Flags::VOID_PENDING_TRANSFER | Flags::IMPORTED;
        refuse_if!(
            event.flags.intersects(incompatible),
            Code::FlagsAreMutuallyExclusive
        );
        refuse_if!(event.timestamp == TimestampNs(0), Code::NotBeforeMustNotBeZero);
        refuse_if!(event.timestamp > TimestampNs::MAX, Code::NotBeforeOutOfRange);
        check_fields(event)?;
        let (debit, credit) = self.find_accounts(event, context.account_guesses)?;
        refuse_if!(
            expiry_time(event.timestamp, event.timeout).is_none(),
            Code::OverflowsTimeout
        );
        let candidate = Candidate {
            stage: Stage::Scheduling,
            transfer: event,
            debit,
            credit,
            now: context.now,
        };
        if let Err(control) = guard.admit(candidate) {
            return Ok(Decision::Refused(control));
        }
        self.scheduled.insert(ScheduledTransfer {
            transfer: *event,
            accepted: context.now,
            metadata: encrypted_metadata.cloned(),
        });
        outcome.transfers.push(TransferReply {
            result: Code::Created,
            timestamp: context.now,
            debit: self.accounts.get(debit).balances,
            credit: self.accounts.get(credit).balances,
            reason: None,
        });
        Ok(Decision::Created)
    }

    /// Handles an event whose id belongs to a transfer on the schedule.
    pub(crate) fn check_scheduled_retry(
        &self,
        event: &Transfer,
        encrypted_metadata: Option<&EncryptedMetadata>,
        scheduled: &ScheduledTransfer,
    ) -> Result<Decision, Rejection<Code>> {
        let stored = &scheduled.transfer;
        let waiting = DatedTransfer::read(*stored, scheduled.metadata.as_ref());
        if let Some(code) = DatedTransfer::read(*event, encrypted_metadata).first_difference(waiting) {
            return Err(code.into());
        }
        // Require exact matches: the transfer has not been applied, so it cannot have been delayed or reduced
        // yet.
        refuse_if!(
            event.timestamp != stored.timestamp,
            Code::ExistsWithDifferentNotBefore
        );
        refuse_if!(event.amount != stored.amount, Code::ExistsWithDifferentAmount);
        refuse_if!(
            ciphertext(encrypted_metadata) != ciphertext(scheduled.metadata.as_ref()),
            Code::ExistsWithDifferentMetadata
        );
        Ok(Decision::Retry(OriginalTransfer {
            timestamp: scheduled.accepted,
            debit: stored.debit_account_id,
            credit: stored.credit_account_id,
        }))
    }

    /// Applies due transfers. Any failure consumes the id, because the transfer was already accepted.
    pub(crate) fn apply_scheduled(
        &mut self,
        guard: &mut impl Guard,
        first_timestamp: TimestampNs,
        due: &Events<Transfer>,
        outcome: &mut Outcome,
    ) -> Result<(), ArchiveFault> {
        let mut metadata = MetadataCursor::new(&due.metadata);
        for (index, event) in due.events.iter().enumerate() {
            let now = TimestampNs(first_timestamp.0 + index as u64);
            let encrypted_metadata = metadata.advance_to(index);
            // The transfer may be absent: a projection replays the journal without keeping a schedule.
            self.scheduled.remove(event.id);
            let context = EventContext {
                account_guesses: [None; 2],
                now,
                request_timestamp: first_timestamp,
                is_import: false,
            };
            match self.apply_plain_or_pending(guard, context, event, encrypted_metadata, outcome) {
                Ok(Decision::Refused(control)) => self.refuse(event.id, control, now, outcome),
                Ok(_) => guard.commit(),
                Err(Rejection::Code(code)) => {
                    outcome.transfers.push(rejection_reply(code, now));
                    self.consume_failed_id(event.id, code, outcome);
                }
                Err(Rejection::Archive(error)) => return Err(error),
            }
        }
        Ok(())
    }

    /// Removes transfers from the schedule. Their ids remain used.
    pub(crate) fn cancel_scheduled<A: Archive>(
        &mut self,
        archive: &A,
        ids: &[TransferId],
        outcome: &mut Outcome,
    ) -> Result<(), ArchiveFault> {
        use CancelTransferResult as Result;
        for &id in ids {
            let result = if self.scheduled.remove(id).is_some() {
                self.consume_failed_id(id, Code::ScheduledTransferCancelled, outcome);
                Result::Cancelled
            } else {
                match self.find_id_usage(archive, id)? {
                    None => Result::TransferNotFound,
                    Some(Used::Applied { transfer, .. }) => match transfer.flags.contains(Flags::SCHEDULED) {
                        true => Result::TransferAlreadyApplied,
                        false => Result::TransferNotScheduled,
                    },
                    Some(Used::Burnt(Some(Code::ScheduledTransferCancelled))) => Result::AlreadyCancelled,
                    Some(Used::Burnt(_)) => Result::TransferAlreadyFailed,
                }
            };
            outcome.cancelled.push(result);
        }
        Ok(())
    }

    /// Returns when the next scheduled transfer is due, or `None` if the schedule is empty.
    #[must_use]
    pub fn next_scheduled(&self) -> Option<TimestampNs> {
        self.scheduled.next_due_time()
    }

    /// Returns the events for an `ApplyScheduled` at `now`: up to `limit` due transfers, ordered by due time
    /// and then by acceptance (by id before [`crate::ACCEPTANCE_ORDER_SINCE`]).
    #[must_use]
    pub fn due_transfers(&self, now: TimestampNs, limit: usize) -> Events<Transfer> {
        let mut due = Events::default();
        for (index, scheduled) in self.scheduled.all_due(now).take(limit).enumerate() {
            due.events.push(scheduled.transfer);
            due.metadata
                .extend(scheduled.metadata.clone().map(|sealed| EventMetadata {
                    index: index as u32,
                    sealed,
                }));
        }
        due
    }

    /// Looks up a transfer on the schedule.
    #[must_use]
    pub fn scheduled(&self, id: TransferId) -> Option<&ScheduledTransfer> {
        self.scheduled.get(id)
    }

    /// Empties the schedule. Journal consumers do not need it, because `ApplyScheduled` carries the full
    /// transfers.
    pub fn forget_scheduled(&mut self) {
        while let Some(id) = self.scheduled.any_id() {
            self.scheduled.remove(id);
        }
    }

    /// How many transfers are on the schedule.
    #[must_use]
    pub fn scheduled_len(&self) -> usize {
        self.scheduled.len()
    }

    /// The total length of the encrypted metadata of the scheduled transfers.
    #[must_use]
    pub fn scheduled_metadata_bytes(&self) -> usize {
        self.scheduled.metadata_bytes
    }
}
