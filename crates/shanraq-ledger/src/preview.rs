//! Evaluates transfers under the real rules, and then undoes them.

use crate::chain::{EventContext, MetadataCursor, Rejection};
use crate::transfers::{Decision, refusal_reply, rejection_reply};
use crate::{
    Archive, ArchiveFault, Control, CreateTransferResult as Code, Events, Guard, Ledger, NoGuard, Outcome,
    TimestampNs, Transfer, TransferFlags, TransferReply,
};

impl Ledger {
    /// Returns the replies that `chain` would get at `now`, if its transfers were linked. The ledger is left
    /// unchanged: no id is used, and no time passes.
    ///
    /// # Errors
    /// [`ArchiveFault`] if an id cannot be looked up. The ledger remains usable.
    pub fn preview<A: Archive>(
        &mut self,
        archive: &A,
        now: TimestampNs,
        chain: &Events<Transfer>,
    ) -> Result<Vec<TransferReply>, ArchiveFault> {
        let (replies, _) = self.preview_guarded(archive, &mut NoGuard, now, chain)?;
        Ok(replies)
    }

    /// Like [`Ledger::preview`], and also returns the control that would refuse the chain. The guard is left unchanged.
    ///
    /// # Errors
    /// Same as [`Ledger::preview`].
    pub fn preview_guarded<A: Archive>(
        &mut self,
        archive: &A,
        guard: &mut impl Guard,
        now: TimestampNs,
        chain: &Events<Transfer>,
    ) -> Result<(Vec<TransferReply>, Option<Control>), ArchiveFault> {
        let request_timestamp = TimestampNs(now.0.max(self.last_timestamp.0 + 1));
        let timestamp_of = |index: usize| TimestampNs(request_timestamp.0 + index as u64);
        let has_flag = |index: usize, flag| chain.events[index].flags.contains(flag);
        let mut metadata = MetadataCursor::new(&chain.metadata);
        let mut outcome = Outcome::default();
        self.begin_chain(&outcome);
        let failure = chain.events.iter().enumerate().find_map(|(index, event)| {
            let context = EventContext {
                account_guesses: [None; 2],
                now: timestamp_of(index),
                request_timestamp,
                is_import: has_flag(0, TransferFlags::IMPORTED),
            };
            match self.create_transfer(
                archive,
                guard,
                context,
                event,
                metadata.advance_to(index),
                &mut outcome,
            ) {
                Ok(Decision::Created) => {
                    // The undo log does not cover the schedule, because a scheduled transfer is never linked.
                    if has_flag(index, TransferFlags::SCHEDULED) {
                        self.scheduled.remove(event.id);
                    }
                    None
                }
                decision => Some((index, decision)),
            }
        });
        self.roll_back_chain(&mut outcome);
        guard.roll_back();
        let Some((failed_index, decision)) = failure else {
            return Ok((outcome.transfers, None));
        };
        let mut refused_by = None;
        let rejection = |code, index| rejection_reply(code, timestamp_of(index));
        let mut replies: Vec<_> = (0..chain.events.len())
            .map(|index| rejection(Code::LinkedEventFailed, index))
            .collect();
        replies[failed_index] = match decision {
            Err(Rejection::Archive(fault)) => return Err(fault),
            Ok(Decision::Rejected(code)) | Err(Rejection::Code(code)) => rejection(code, failed_index),
            Ok(Decision::Retry(original)) => self.exists_reply(&original),
            Ok(Decision::AlreadyFailed(reason)) => TransferReply {
                reason,
                ..rejection(Code::IdAlreadyFailed, failed_index)
            },
            Ok(Decision::Refused(control)) => {
                refused_by = Some(control);
                refusal_reply(timestamp_of(failed_index))
            }
            Ok(Decision::Created) => unreachable!("a created transfer is not a failure"),
        };
        Ok((replies, refused_by))
    }
}
