//! Validates and applies plain and pending transfers. The checks run in exactly the order given in
//! `docs/reference/ledger.md`.

use crate::chain::{AccountGuesses, Chain, ChainCheck, EventContext, MetadataCursor, Rejection, refuse_if};
use crate::envelope::Renewal;
use crate::pending::{OpenPending, expiry_time};
use crate::{
    Account, AccountFlags, AccountId, AccountNumber, Amount, Archive, ArchiveFault, Balances, Candidate,
    Control, CreateTransferResult as Code, EncryptedMetadata, Events, Guard, Ledger, Outcome, RenewedHold,
    Row, RowKind, Stage, TimestampNs, Transfer, TransferFlags as Flags, TransferId, TransferReply,
};

/// The number of events whose memory is prefetched together.
const PREFETCH_EVENTS: usize = 16;

/// The result of one event, before any chain rollback. Kept small because it is returned for every event.
pub(crate) enum Decision {
    /// The event was applied. Its reply and row are already in the outcome.
    Created,
    /// The same event was applied before.
    Retry(OriginalTransfer),
    /// The id failed before. Holds the reason, if known.
    AlreadyFailed(Option<Code>),
    Rejected(Code),
    /// A control outside the ledger refused the event.
    Refused(Control),
}

/// The fields of the stored transfer that the reply to a retry needs.
pub(crate) struct OriginalTransfer {
    pub(crate) timestamp: TimestampNs,
    pub(crate) debit: AccountId,
    pub(crate) credit: AccountId,
}

impl Ledger {
    pub(crate) fn create_transfers<A: Archive>(
        &mut self,
        archive: &A,
        guard: &mut impl Guard,
        first_timestamp: TimestampNs,
        request: &Events<Transfer>,
        outcome: &mut Outcome,
    ) -> Result<(), ArchiveFault> {
        let imported = request
            .events
            .first()
            .is_some_and(|event| event.flags.contains(Flags::IMPORTED));
        outcome.transfers.reserve(request.events.len());
        outcome.rows.reserve(request.events.len());
        let mut chain = Chain::default();
        let mut guesses = [[None; 2]; PREFETCH_EVENTS];
        let mut metadata = MetadataCursor::new(&request.metadata);
        for (index, event) in request.events.iter().enumerate() {
            if index % PREFETCH_EVENTS == 0 {
                let upcoming = &request.events[index..];
                self.prefetch(
                    archive,
                    &upcoming[..upcoming.len().min(PREFETCH_EVENTS)],
                    &mut guesses,
                );
            }
            let now = TimestampNs(first_timestamp.0 + index as u64);
            let linked = event.flags.contains(Flags::LINKED);
            let is_last_event = index + 1 == request.events.len();
            let encrypted_metadata = metadata.advance_to(index);
            let decision = match chain.before_event(self, index, linked, is_last_event, outcome) {
                ChainCheck::Open => Decision::Rejected(Code::LinkedEventChainOpen),
                ChainCheck::Failed => Decision::Rejected(Code::LinkedEventFailed),
                ChainCheck::Pass => {
                    let context = EventContext {
                        now,
                        request_timestamp: first_timestamp,
                        is_import: imported,
                        account_guesses: guesses[index % PREFETCH_EVENTS],
                    };
                    match self.create_transfer(archive, guard, context, event, encrypted_metadata, outcome) {
                        Ok(decision) => decision,
                        Err(Rejection::Code(code)) => Decision::Rejected(code),
                        Err(Rejection::Archive(error)) => return Err(error),
                    }
                }
            };
            let applied = matches!(decision, Decision::Created);
            if let Some(start) = chain.after_event(self, linked, applied, outcome) {
                guard.roll_back();
                for (member, reply) in (start..).zip(&mut outcome.transfers[start..index]) {
                    let timestamp = TimestampNs(first_timestamp.0 + member as u64);
                    *reply = rejection_reply(Code::LinkedEventFailed, timestamp);
                }
            }
            if !linked {
                guard.commit();
            }
            match decision {
                Decision::Created => {}
                Decision::Refused(control) => self.refuse(event.id, control, now, outcome),
                // Built after the chain rollback, so that the reply carries the current balances.
                Decision::Retry(original) => outcome.transfers.push(self.exists_reply(&original)),
                Decision::AlreadyFailed(reason) => outcome.transfers.push(TransferReply {
                    reason,
                    ..rejection_reply(Code::IdAlreadyFailed, now)
                }),
                Decision::Rejected(code) => {
                    outcome.transfers.push(rejection_reply(code, now));
                    if code.burns_id() {
                        // Also after the rollback, which would otherwise free the failed id again.
                        self.consume_failed_id(event.id, code, outcome);
                    }
                }
            }
            assert_eq!(
                outcome.transfers.len(),
                index + 1,
                "each event must have exactly one reply"
            );
        }
        Ok(())
    }

    /// Starts loading what these events will look up, so that their cache misses overlap.
    #[inline]
    fn prefetch(&self, archive: &impl Archive, events: &[Transfer], guesses: &mut [AccountGuesses]) {
        for (event, [debit, credit]) in events.iter().zip(guesses) {
            self.recent_rows.prefetch(event.id);
            *debit = self.accounts.prefetch(event.debit_account_id);
            *credit = self.accounts.prefetch(event.credit_account_id);
        }
        let ids = events.iter().map(|event| event.id);
        let mut ids = ids.filter(|id| self.recent_rows.may_have_evicted(*id)).peekable();
        if ids.peek().is_some() {
            archive.prefetch(&mut ids);
        }
    }

    /// Runs checks 2 to 6, which apply to every kind of transfer, then dispatches on the kind.
    #[inline]
    pub(crate) fn create_transfer<A: Archive>(
        &mut self,
        archive: &A,
        guard: &mut impl Guard,
        context: EventContext,
        event: &Transfer,
        encrypted_metadata: Option<&EncryptedMetadata>,
        outcome: &mut Outcome,
    ) -> Result<Decision, Rejection<Code>> {
        let is_scheduled = self.rules_version >= 2 && event.flags.contains(Flags::SCHEDULED);
        let imported = event.flags.contains(Flags::IMPORTED);
        // A scheduled transfer's timestamp is its not-before time, so it is exempt from the timestamp checks.
        let event_timestamp = if is_scheduled && !imported {
            TimestampNs(0)
        } else {
            event.timestamp
        };
        context.check(imported, event_timestamp)?;
        let known_flags = if self.rules_version >= 2 {
            Flags::all()
        } else {
            Flags::all() - Flags::SCHEDULED
        };
        refuse_if!(event.flags.bits() & !known_flags.bits() != 0, Code::ReservedFlag);
        refuse_if!(event.id == TransferId(0), Code::IdMustNotBeZero);
        refuse_if!(event.id == TransferId(u128::MAX), Code::IdMustNotBeIntMax);
        if let Some(scheduled) = self.scheduled.get(event.id) {
            return self.check_scheduled_retry(event, encrypted_metadata, scheduled);
        }
        if let Some(used) = self.find_id_usage(archive, event.id)? {
            return self.check_transfer_retry(archive, event, encrypted_metadata, used);
        }
        if is_scheduled {
            return self.schedule_transfer(guard, context, event, encrypted_metadata, outcome);
        }
        if event
            .flags
            .intersects(Flags::POST_PENDING_TRANSFER.union(Flags::VOID_PENDING_TRANSFER))
        {
            return self.resolve_pending(archive, guard, context, event, encrypted_metadata, outcome);
        }
        self.apply_plain_or_pending(guard, context, event, encrypted_metadata, outcome)
    }

    /// Checks 11 to 13: both accounts exist and belong to the transfer's ledger.
    #[inline(always)]
    pub(crate) fn find_accounts(
        &self,
        event: &Transfer,
        guesses: AccountGuesses,
    ) -> Result<(AccountNumber, AccountNumber), Code> {
        let debit = self
            .accounts
            .find_with_guess(event.debit_account_id, guesses[0])
            .ok_or(Code::DebitAccountNotFound)?;
        let credit = self
            .accounts
            .find_with_guess(event.credit_account_id, guesses[1])
            .ok_or(Code::CreditAccountNotFound)?;
        let (from, to) = (self.accounts.get(debit), self.accounts.get(credit));
        refuse_if!(from.ledger != to.ledger, Code::AccountsMustHaveTheSameLedger);
        refuse_if!(
            event.ledger != from.ledger,
            Code::TransferMustHaveTheSameLedgerAsAccounts
        );
        Ok((debit, credit))
    }

    /// Runs checks 7 to 16, then posts a plain transfer or reserves the amount of a pending one.
    #[inline]
    pub(crate) fn apply_plain_or_pending(
        &mut self,
        guard: &mut impl Guard,
        context: EventContext,
        event: &Transfer,
        encrypted_metadata: Option<&EncryptedMetadata>,
        outcome: &mut Outcome,
    ) -> Result<Decision, Rejection<Code>> {
        check_fields(event)?;
        let (debit, credit) = self.find_accounts(event, context.account_guesses)?;
        let (from, to) = (self.accounts.get(debit), self.accounts.get(credit));
        let timestamp = if event.flags.contains(Flags::IMPORTED) {
            self.check_import(event, guard.closed_before(), from, to)?;
            event.timestamp
        } else {
            context.now
        };
        refuse_if!(
            from.flags.contains(AccountFlags::CLOSED),
            Code::DebitAccountAlreadyClosed
        );
        refuse_if!(
            to.flags.contains(AccountFlags::CLOSED),
            Code::CreditAccountAlreadyClosed
        );
        let amount = effective_amount(event, &from.balances, &to.balances);
        check_overflows(event, amount, timestamp, &from.balances, &to.balances)?;
        let renewed = match event.flags.contains(Flags::PENDING) {
            true => self.renewed_hold(amount, encrypted_metadata, outcome),
            false => None,
        };
        // What was reserved already stays reserved, whatever has happened to the account's limit since.
        let is_new_debit = renewed.is_none_or(|it| it.is_increased);
        refuse_if!(
            is_new_debit && exceeds_credits(guard, event, amount, from),
            Code::ExceedsCredits
        );
        refuse_if!(exceeds_debits(amount, to), Code::ExceedsDebits);
        if is_new_debit
            && from
                .balances
                .would_touch(guard.frozen_amount(event.debit_account_id), Amount(amount))
        {
            return Ok(Decision::Refused(crate::Control::Compliance));
        }

        let transfer = Transfer {
            amount: Amount(amount),
            timestamp,
            ..*event
        };
        let candidate = Candidate {
            stage: match event.flags.contains(Flags::SCHEDULED) {
                true => Stage::Due,
                false => Stage::Immediate,
            },
            transfer: &transfer,
            debit,
            credit,
            now: context.now,
        };
        let admitted = match renewed {
            Some(renewed) => guard.admit_renewal(candidate, renewed),
            None => guard.admit(candidate),
        };
        if let Err(control) = admitted {
            return Ok(Decision::Refused(control));
        }
        self.apply_validated(transfer, debit, credit, encrypted_metadata, outcome);
        Ok(Decision::Created)
    }

    /// The hold that a new hold of this amount continues, if it is a renewal and directly follows that hold's resolution.
    #[inline(never)]
    fn renewed_hold(
        &self,
        amount: u128,
        encrypted_metadata: Option<&EncryptedMetadata>,
        outcome: &Outcome,
    ) -> Option<RenewedHold> {
        Renewal::of(encrypted_metadata).filter(|_| self.rules_version >= crate::RENEWALS_SINCE)?;
        let resolution = &outcome.rows.last()?.transfer;
        let hold = &self.undo_log.last_resolved()?.transfer;
        let posted = match resolution.flags.contains(Flags::POST_PENDING_TRANSFER) {
            true => resolution.amount.0,
            false => 0,
        };
        (resolution.pending_id == hold.id).then(|| RenewedHold {
            id: hold.id,
            is_increased: amount > hold.amount.0 - posted,
        })
    }

    fn check_import(
        &self,
        event: &Transfer,
        closed_before: TimestampNs,
        from: &Account,
        to: &Account,
    ) -> Result<(), Code> {
        refuse_if!(
            event.timestamp < closed_before || self.transfer_timestamp_regresses(event.timestamp),
            Code::ImportedEventTimestampMustNotRegress
        );
        refuse_if!(
            event.timestamp <= from.timestamp,
            Code::ImportedEventTimestampMustPostdateDebitAccount
        );
        refuse_if!(
            event.timestamp <= to.timestamp,
            Code::ImportedEventTimestampMustPostdateCreditAccount
        );
        refuse_if!(event.timeout != 0, Code::ImportedEventTimeoutMustBeZero);
        Ok(())
    }

    /// Applies a validated transfer, changing both accounts by the same amount.
    #[inline]
    fn apply_validated(
        &mut self,
        transfer: Transfer,
        debit: AccountNumber,
        credit: AccountNumber,
        encrypted_metadata: Option<&EncryptedMetadata>,
        outcome: &mut Outcome,
    ) {
        let amount = transfer.amount.0;
        let is_pending = transfer.flags.contains(Flags::PENDING);
        let from = self.account_mut(debit);
        // `check_overflows` has ruled out overflow in these sums.
        if is_pending {
            from.balances.debits_pending.0 += amount;
        } else {
            from.balances.debits_posted.0 += amount;
        }
        if transfer.flags.contains(Flags::CLOSING_DEBIT) {
            from.flags |= AccountFlags::CLOSED;
        }
        let debit_balances = from.balances;
        let to = self.account_mut(credit);
        if is_pending {
            to.balances.credits_pending.0 += amount;
        } else {
            to.balances.credits_posted.0 += amount;
        }
        if transfer.flags.contains(Flags::CLOSING_CREDIT) {
            to.flags |= AccountFlags::CLOSED;
        }
        let credit_balances = to.balances;
        if is_pending {
            self.pendings.insert(OpenPending {
                transfer,
                debit,
                credit,
            });
            self.undo_log.record_pending_opened(transfer.id);
        }
        let row = Row {
            kind: RowKind::Applied,
            transfer,
            debit,
            credit,
            debit_balances,
            credit_balances,
            day_attribute: None,
        };
        push_reply(&row, outcome);
        self.push_row(row, encrypted_metadata, outcome);
    }

    /// Builds the reply to a retry from the original timestamp and the current balances.
    pub(crate) fn exists_reply(&self, original: &OriginalTransfer) -> TransferReply {
        let balances = |id| {
            self.account(id)
                .map(|(_, account)| account.balances)
                .unwrap_or_default()
        };
        TransferReply {
            result: Code::Exists,
            timestamp: original.timestamp,
            debit: balances(original.debit),
            credit: balances(original.credit),
            reason: None,
        }
    }

    /// Permanently consumes the id of a failed transfer. From rules version 2, the reason is recorded too.
    pub(crate) fn consume_failed_id(&mut self, id: TransferId, reason: Code, outcome: &mut Outcome) {
        let reason = (self.rules_version >= 2).then_some(reason);
        let row = Row::burnt(id, self.last_row_timestamp, reason);
        self.push_row(row, None, outcome);
    }

    /// Replies to a transfer that a control refused, and consumes its id.
    #[cold]
    pub(crate) fn refuse(
        &mut self,
        id: TransferId,
        control: Control,
        now: TimestampNs,
        outcome: &mut Outcome,
    ) {
        outcome.transfers.push(refusal_reply(now));
        self.push_row(Row::refused(id, self.last_row_timestamp, control), None, outcome);
    }
}

/// The reply to a transfer that a control refused. A retry gets the same one.
pub(crate) fn refusal_reply(timestamp: TimestampNs) -> TransferReply {
    TransferReply {
        reason: Some(Code::IdAlreadyFailed),
        ..rejection_reply(Code::IdAlreadyFailed, timestamp)
    }
}

/// Appends the reply for the event that produced `row`.
#[inline]
pub(crate) fn push_reply(row: &Row, outcome: &mut Outcome) {
    outcome.transfers.push(TransferReply {
        result: Code::Created,
        timestamp: row.transfer.timestamp,
        debit: row.debit_balances,
        credit: row.credit_balances,
        reason: None,
    });
}

pub(crate) fn rejection_reply(result: Code, timestamp: TimestampNs) -> TransferReply {
    TransferReply {
        result,
        timestamp,
        debit: Balances::default(),
        credit: Balances::default(),
        reason: None,
    }
}

/// Checks 7 to 10, which do not depend on ledger state.
#[inline]
pub(crate) fn check_fields(event: &Transfer) -> Result<(), Code> {
    refuse_if!(
        event.debit_account_id == AccountId(0),
        Code::DebitAccountIdMustNotBeZero
    );
    refuse_if!(
        event.debit_account_id == AccountId(u128::MAX),
        Code::DebitAccountIdMustNotBeIntMax
    );
    refuse_if!(
        event.credit_account_id == AccountId(0),
        Code::CreditAccountIdMustNotBeZero
    );
    refuse_if!(
        event.credit_account_id == AccountId(u128::MAX),
        Code::CreditAccountIdMustNotBeIntMax
    );
    refuse_if!(
        event.debit_account_id == event.credit_account_id,
        Code::AccountsMustBeDifferent
    );
    refuse_if!(event.pending_id != TransferId(0), Code::PendingIdMustBeZero);
    if !event.flags.contains(Flags::PENDING) {
        refuse_if!(event.timeout != 0, Code::TimeoutReservedForPendingTransfer);
        let closing_flags = Flags::CLOSING_DEBIT.union(Flags::CLOSING_CREDIT);
        refuse_if!(
            event.flags.intersects(closing_flags),
            Code::ClosingTransferMustBePending
        );
    }
    refuse_if!(event.ledger.0 == 0, Code::LedgerMustNotBeZero);
    refuse_if!(event.code.0 == 0, Code::CodeMustNotBeZero);
    Ok(())
}

/// Returns the amount to transfer, capped at the available balance if a balancing flag is set.
#[inline]
fn effective_amount(event: &Transfer, from: &Balances, to: &Balances) -> u128 {
    let mut amount = event.amount.0;
    if event.flags.contains(Flags::BALANCING_DEBIT) {
        let committed = from.debits_posted.0 + from.debits_pending.0;
        amount = amount.min(from.credits_posted.0.saturating_sub(committed));
    }
    if event.flags.contains(Flags::BALANCING_CREDIT) {
        let committed = to.credits_posted.0 + to.credits_pending.0;
        amount = amount.min(to.debits_posted.0.saturating_sub(committed));
    }
    amount
}

/// Check 15: neither account's balances, nor the expiry time, may overflow.
#[inline]
fn check_overflows(
    event: &Transfer,
    amount: u128,
    timestamp: TimestampNs,
    from: &Balances,
    to: &Balances,
) -> Result<(), Code> {
    let overflows = |total: u128| total.checked_add(amount).is_none();
    if event.flags.contains(Flags::PENDING) {
        refuse_if!(overflows(from.debits_pending.0), Code::OverflowsDebitsPending);
        refuse_if!(overflows(to.credits_pending.0), Code::OverflowsCreditsPending);
    }
    refuse_if!(overflows(from.debits_posted.0), Code::OverflowsDebitsPosted);
    refuse_if!(overflows(to.credits_posted.0), Code::OverflowsCreditsPosted);
    // Pending plus posted always fits in 128 bits, because every earlier transfer passed this check.
    refuse_if!(
        overflows(from.debits_pending.0 + from.debits_posted.0),
        Code::OverflowsDebits
    );
    refuse_if!(
        overflows(to.credits_pending.0 + to.credits_posted.0),
        Code::OverflowsCredits
    );
    refuse_if!(
        expiry_time(timestamp, event.timeout).is_none(),
        Code::OverflowsTimeout
    );
    Ok(())
}

/// Check 16, for the debit account. Check 15 has already ruled out overflow in this sum.
#[inline]
fn exceeds_credits(guard: &impl Guard, event: &Transfer, amount: u128, from: &Account) -> bool {
    if !from.flags.contains(AccountFlags::DEBITS_MUST_NOT_EXCEED_CREDITS) {
        return false;
    }
    let debits = from.balances.debits_pending.0 + from.balances.debits_posted.0 + amount;
    let overdraft = debits.saturating_sub(from.balances.credits_posted.0);
    // An amount of 0 passes, so that an overdrawn account can still be swept and closed.
    overdraft > 0
        && amount > 0
        && (event
            .flags
            .intersects(Flags::BALANCING_DEBIT.union(Flags::BALANCING_CREDIT))
            || overdraft > guard.overdraft_limit(from.id).0)
}

/// Check 16, for the credit account.
#[inline]
fn exceeds_debits(amount: u128, to: &Account) -> bool {
    to.flags.contains(AccountFlags::CREDITS_MUST_NOT_EXCEED_DEBITS)
        && to.balances.credits_pending.0 + to.balances.credits_posted.0 + amount > to.balances.debits_posted.0
}
