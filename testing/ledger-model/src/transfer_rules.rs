//! The reference model's transfer rules, written as tables of checks in the order of
//! `docs/reference/ledger.md`.

use crate::days::Stated;
use crate::model::{EventContext, Model, ModelTransfer, PendingStatus, expires_at};
use ledger::{
    AccountFlags, AccountId, Amount, Balances, CreateTransferResult as R, EncryptedMetadata, Outcome,
    RowKind, ScheduledTransfer, Stage, TimestampNs, Transfer, TransferFlags as F, TransferReply,
};

const TWO_POW_63: u128 = 1 << 63;

fn first_failure(checks: &[(bool, R)]) -> Result<(), R> {
    checks
        .iter()
        .find(|(fails, _)| *fails)
        .map_or(Ok(()), |&(_, code)| Err(code))
}

/// Whether `a + b + c` overflows 128 bits.
fn overflows(a: Amount, b: Amount, c: u128) -> bool {
    a.0.checked_add(b.0).and_then(|sum| sum.checked_add(c)).is_none()
}

impl Model {
    pub(crate) fn create_transfer(
        &mut self,
        context: EventContext,
        event: &Transfer,
        metadata: Option<EncryptedMetadata>,
        outcome: &mut Outcome,
    ) -> Result<TransferReply, R> {
        let imported = event.flags.contains(F::IMPORTED);
        let is_scheduled = self.supports_scheduling && event.flags.contains(F::SCHEDULED);
        let in_range = (1..=i64::MAX as u64).contains(&event.timestamp.0);
        let known_flag_bits = if self.supports_scheduling {
            0b11_1111_1111
        } else {
            0b1_1111_1111
        };
        first_failure(&[
            (context.is_import_request && !imported, R::ImportedEventExpected),
            (
                !context.is_import_request && imported,
                R::ImportedEventNotExpected,
            ),
            (
                !imported && !is_scheduled && event.timestamp.0 != 0,
                R::TimestampMustBeZero,
            ),
            (imported && !in_range, R::ImportedEventTimestampOutOfRange),
            (
                imported && event.timestamp >= context.request_timestamp,
                R::ImportedEventTimestampMustNotAdvance,
            ),
            (event.flags.bits() > known_flag_bits, R::ReservedFlag),
            (event.id.0 == 0, R::IdMustNotBeZero),
            (event.id.0 == u128::MAX, R::IdMustNotBeIntMax),
        ])?;
        if let Some(stored) = self.transfers.get(&event.id) {
            self.check_retry(event, &metadata, stored)?;
            return Ok(self.reply(R::Exists, &stored.transfer));
        }
        if let Some(scheduled) = self.find_scheduled(event.id) {
            return self.check_scheduled_retry(event, &metadata, scheduled);
        }
        if self.failed_ids.contains_key(&event.id) {
            return Err(R::IdAlreadyFailed);
        }
        if is_scheduled {
            return self.schedule(context, event, metadata);
        }
        self.create_new(context, event, metadata, outcome)
    }

    /// Adds a transfer to the schedule.
    fn schedule(
        &mut self,
        context: EventContext,
        event: &Transfer,
        metadata: Option<EncryptedMetadata>,
    ) -> Result<TransferReply, R> {
        let incompatible_flags =
            F::LINKED | F::POST_PENDING_TRANSFER | F::VOID_PENDING_TRANSFER | F::IMPORTED;
        first_failure(&[
            (
                event.flags.intersects(incompatible_flags),
                R::FlagsAreMutuallyExclusive,
            ),
            (event.timestamp.0 == 0, R::NotBeforeMustNotBeZero),
            (event.timestamp.0 > i64::MAX as u64, R::NotBeforeOutOfRange),
        ])?;
        self.check_fields(event)?;
        let ledger = |id| self.accounts[&id].original.ledger;
        let (debit, credit) = (event.debit_account_id, event.credit_account_id);
        let expiry_ns = u128::from(event.timestamp.0) + u128::from(event.timeout) * 1_000_000_000;
        first_failure(&[
            (ledger(debit) != ledger(credit), R::AccountsMustHaveTheSameLedger),
            (
                event.ledger != ledger(debit),
                R::TransferMustHaveTheSameLedgerAsAccounts,
            ),
            (expiry_ns >= TWO_POW_63, R::OverflowsTimeout),
        ])?;
        self.pass_controls(Stage::Scheduling, event, context)?;
        let scheduled = ScheduledTransfer {
            transfer: *event,
            accepted: context.now,
            metadata,
        };
        self.scheduled.insert((event.timestamp, event.id), scheduled);
        Ok(TransferReply {
            timestamp: context.now,
            ..self.reply(R::Created, event)
        })
    }

    /// Compares an event with the scheduled transfer that has the same id.
    fn check_scheduled_retry(
        &self,
        event: &Transfer,
        metadata: &Option<EncryptedMetadata>,
        scheduled: &ScheduledTransfer,
    ) -> Result<TransferReply, R> {
        let (retry, original) = (event, &scheduled.transfer);
        let sent = Stated::new(retry, metadata.as_ref(), scheduled.metadata.as_ref());
        let kept = Stated::new(original, scheduled.metadata.as_ref(), metadata.as_ref());
        // A larger balancing amount or an earlier due time is reported only after the other fields.
        let has_smaller_amount = retry.amount < original.amount;
        let is_balancing = retry.flags.intersects(F::BALANCING_DEBIT | F::BALANCING_CREDIT);
        first_failure(&[
            (retry.flags != original.flags, R::ExistsWithDifferentFlags),
            (
                retry.pending_id != original.pending_id,
                R::ExistsWithDifferentPendingId,
            ),
            (retry.timeout != original.timeout, R::ExistsWithDifferentTimeout),
            (
                retry.timestamp > original.timestamp,
                R::ExistsWithDifferentNotBefore,
            ),
            (
                retry.debit_account_id != original.debit_account_id,
                R::ExistsWithDifferentDebitAccountId,
            ),
            (
                retry.credit_account_id != original.credit_account_id,
                R::ExistsWithDifferentCreditAccountId,
            ),
            (
                has_smaller_amount || (!is_balancing && retry.amount != original.amount),
                R::ExistsWithDifferentAmount,
            ),
            (
                retry.user_data_128 != original.user_data_128,
                R::ExistsWithDifferentUserData128,
            ),
            (
                retry.user_data_64 != original.user_data_64,
                R::ExistsWithDifferentUserData64,
            ),
            (
                retry.user_data_32 != original.user_data_32,
                R::ExistsWithDifferentUserData32,
            ),
            (retry.ledger != original.ledger, R::ExistsWithDifferentLedger),
            (retry.code != original.code, R::ExistsWithDifferentCode),
            sent.day_check(&kept),
            (
                retry.timestamp != original.timestamp,
                R::ExistsWithDifferentNotBefore,
            ),
            (retry.amount != original.amount, R::ExistsWithDifferentAmount),
            (sent.text != kept.text, R::ExistsWithDifferentMetadata),
        ])?;
        Ok(TransferReply {
            timestamp: scheduled.accepted,
            ..self.reply(R::Exists, original)
        })
    }

    /// Runs the remaining checks and applies a transfer whose id is known to be unused.
    pub(crate) fn create_new(
        &mut self,
        context: EventContext,
        event: &Transfer,
        metadata: Option<EncryptedMetadata>,
        outcome: &mut Outcome,
    ) -> Result<TransferReply, R> {
        let transfer = if event
            .flags
            .intersects(F::POST_PENDING_TRANSFER | F::VOID_PENDING_TRANSFER)
        {
            let (transfer, status) = self.check_post_or_void(context, event)?;
            let posted_amount = if status == PendingStatus::Posted {
                self.pass_controls(Stage::Posting, &transfer, context)?;
                transfer.amount.0
            } else {
                0
            };
            self.resolve_pending(event.pending_id, status, posted_amount);
            transfer
        } else {
            let transfer = self.check_new(context, event)?;
            let is_due = event.flags.contains(F::SCHEDULED);
            self.pass_controls(
                if is_due { Stage::Due } else { Stage::Immediate },
                &transfer,
                context,
            )?;
            self.update_balances(&transfer);
            transfer
        };
        let is_pending = transfer.flags.contains(F::PENDING);
        if is_pending {
            self.open_pending.insert(transfer.id);
        }
        let status = if is_pending {
            PendingStatus::Open
        } else {
            PendingStatus::Posted
        };
        self.transfers.insert(
            transfer.id,
            ModelTransfer {
                transfer,
                metadata: metadata.clone(),
                status,
            },
        );
        self.controls.record(&transfer);
        self.push_row(RowKind::Applied, transfer, metadata, outcome);
        Ok(self.reply(R::Created, &transfer))
    }

    fn pass_controls(&mut self, stage: Stage, transfer: &Transfer, context: EventContext) -> Result<(), R> {
        self.refused_by = self
            .controls
            .admit(stage, transfer, self.actor, context.now)
            .err();
        first_failure(&[(self.refused_by.is_some(), R::IdAlreadyFailed)])
    }

    fn reply(&self, result: R, transfer: &Transfer) -> TransferReply {
        TransferReply {
            result,
            timestamp: transfer.timestamp,
            debit: self.accounts[&transfer.debit_account_id].balances,
            credit: self.accounts[&transfer.credit_account_id].balances,
            reason: None,
        }
    }

    /// Compares an event with the applied transfer that has the same id.
    fn check_retry(
        &self,
        event: &Transfer,
        metadata: &Option<EncryptedMetadata>,
        stored: &ModelTransfer,
    ) -> Result<(), R> {
        let sent = Stated::new(event, metadata.as_ref(), stored.metadata.as_ref());
        let kept = Stated::new(&stored.transfer, stored.metadata.as_ref(), metadata.as_ref());
        let original = &kept.transfer;
        let mut retry = sent.transfer;
        let mut amount_differs = retry.amount != original.amount;
        if retry.flags.intersects(F::BALANCING_DEBIT | F::BALANCING_CREDIT) {
            amount_differs = retry.amount < original.amount;
        }
        // If the flags or pending id differ, the fields adjusted here are never compared.
        if let Some(pending_transfer) = self
            .transfers
            .get(&original.pending_id)
            .map(|pending_transfer| pending_transfer.transfer)
            && retry.pending_id == original.pending_id
        {
            if retry.amount == Amount::ALL && retry.flags.contains(F::POST_PENDING_TRANSFER) {
                amount_differs = original.amount != pending_transfer.amount;
            }
            if retry.amount.0 == 0 && retry.flags.contains(F::VOID_PENDING_TRANSFER) {
                amount_differs = original.amount != pending_transfer.amount;
            }
            inherit_unset_fields(&mut retry, &pending_transfer);
        }
        first_failure(&[
            (retry.flags != original.flags, R::ExistsWithDifferentFlags),
            (
                retry.pending_id != original.pending_id,
                R::ExistsWithDifferentPendingId,
            ),
            (retry.timeout != original.timeout, R::ExistsWithDifferentTimeout),
            (
                retry.flags.contains(F::SCHEDULED) && retry.timestamp > original.timestamp,
                R::ExistsWithDifferentNotBefore,
            ),
            (
                retry.debit_account_id != original.debit_account_id,
                R::ExistsWithDifferentDebitAccountId,
            ),
            (
                retry.credit_account_id != original.credit_account_id,
                R::ExistsWithDifferentCreditAccountId,
            ),
            (amount_differs, R::ExistsWithDifferentAmount),
            (
                retry.user_data_128 != original.user_data_128,
                R::ExistsWithDifferentUserData128,
            ),
            (
                retry.user_data_64 != original.user_data_64,
                R::ExistsWithDifferentUserData64,
            ),
            (
                retry.user_data_32 != original.user_data_32,
                R::ExistsWithDifferentUserData32,
            ),
            (retry.ledger != original.ledger, R::ExistsWithDifferentLedger),
            (retry.code != original.code, R::ExistsWithDifferentCode),
            sent.day_check(&kept),
            (sent.text != kept.text, R::ExistsWithDifferentMetadata),
        ])
    }

    fn regresses(&self, timestamp: TimestampNs) -> bool {
        self.transfer_times.last().is_some_and(|last| timestamp <= *last)
            || self.account_times.contains(&timestamp)
            || timestamp < self.controls.closed_before
    }

    /// Runs the stateless checks on a plain or pending transfer, and checks that its accounts exist.
    fn check_fields(&self, event: &Transfer) -> Result<(), R> {
        let is_pending = event.flags.contains(F::PENDING);
        let closing = event.flags.intersects(F::CLOSING_DEBIT | F::CLOSING_CREDIT);
        let (debit, credit) = (event.debit_account_id, event.credit_account_id);
        first_failure(&[
            (debit.0 == 0, R::DebitAccountIdMustNotBeZero),
            (debit.0 == u128::MAX, R::DebitAccountIdMustNotBeIntMax),
            (credit.0 == 0, R::CreditAccountIdMustNotBeZero),
            (credit.0 == u128::MAX, R::CreditAccountIdMustNotBeIntMax),
            (debit == credit, R::AccountsMustBeDifferent),
            (event.pending_id.0 != 0, R::PendingIdMustBeZero),
            (
                !is_pending && event.timeout != 0,
                R::TimeoutReservedForPendingTransfer,
            ),
            (!is_pending && closing, R::ClosingTransferMustBePending),
            (event.ledger.0 == 0, R::LedgerMustNotBeZero),
            (event.code.0 == 0, R::CodeMustNotBeZero),
            (!self.accounts.contains_key(&debit), R::DebitAccountNotFound),
            (!self.accounts.contains_key(&credit), R::CreditAccountNotFound),
        ])
    }

    fn check_new(&self, context: EventContext, event: &Transfer) -> Result<Transfer, R> {
        self.check_fields(event)?;
        let is_pending = event.flags.contains(F::PENDING);
        let imported = event.flags.contains(F::IMPORTED);
        let (debit, credit) = (event.debit_account_id, event.credit_account_id);
        let (debit_account, credit_account) = (&self.accounts[&debit], &self.accounts[&credit]);
        let (debit_original, credit_original) = (&debit_account.original, &credit_account.original);
        let timestamp = if imported { event.timestamp } else { context.now };
        let amount = balancing_amount(event, &debit_account.balances, &credit_account.balances);
        let expiry_ns = u128::from(timestamp.0) + u128::from(event.timeout) * 1_000_000_000;
        let (debit_balances, credit_balances) = (&debit_account.balances, &credit_account.balances);
        let zero = Amount(0);
        let is_debit_limited = debit_original
            .flags
            .contains(AccountFlags::DEBITS_MUST_NOT_EXCEED_CREDITS);
        let is_credit_limited = credit_original
            .flags
            .contains(AccountFlags::CREDITS_MUST_NOT_EXCEED_DEBITS);
        let regresses = imported && self.regresses(timestamp);
        let predates_debit_account = imported && timestamp <= debit_original.timestamp;
        let predates_credit_account = imported && timestamp <= credit_original.timestamp;
        first_failure(&[
            (
                debit_original.ledger != credit_original.ledger,
                R::AccountsMustHaveTheSameLedger,
            ),
            (
                event.ledger != debit_original.ledger,
                R::TransferMustHaveTheSameLedgerAsAccounts,
            ),
            (regresses, R::ImportedEventTimestampMustNotRegress),
            (
                predates_debit_account,
                R::ImportedEventTimestampMustPostdateDebitAccount,
            ),
            (
                predates_credit_account,
                R::ImportedEventTimestampMustPostdateCreditAccount,
            ),
            (imported && event.timeout != 0, R::ImportedEventTimeoutMustBeZero),
            (self.is_closed(debit), R::DebitAccountAlreadyClosed),
            (self.is_closed(credit), R::CreditAccountAlreadyClosed),
            (
                is_pending && overflows(debit_balances.debits_pending, zero, amount),
                R::OverflowsDebitsPending,
            ),
            (
                is_pending && overflows(credit_balances.credits_pending, zero, amount),
                R::OverflowsCreditsPending,
            ),
            (
                overflows(debit_balances.debits_posted, zero, amount),
                R::OverflowsDebitsPosted,
            ),
            (
                overflows(credit_balances.credits_posted, zero, amount),
                R::OverflowsCreditsPosted,
            ),
            (
                overflows(
                    debit_balances.debits_pending,
                    debit_balances.debits_posted,
                    amount,
                ),
                R::OverflowsDebits,
            ),
            (
                overflows(
                    credit_balances.credits_pending,
                    credit_balances.credits_posted,
                    amount,
                ),
                R::OverflowsCredits,
            ),
            (expiry_ns >= TWO_POW_63, R::OverflowsTimeout),
        ])?;
        first_failure(&[
            (
                is_debit_limited
                    && debit_balances.debits_pending.0 + debit_balances.debits_posted.0 + amount
                        > debit_balances.credits_posted.0,
                R::ExceedsCredits,
            ),
            (
                is_credit_limited
                    && credit_balances.credits_pending.0 + credit_balances.credits_posted.0 + amount
                        > credit_balances.debits_posted.0,
                R::ExceedsDebits,
            ),
        ])?;
        Ok(Transfer {
            amount: Amount(amount),
            timestamp,
            ..*event
        })
    }

    fn update_balances(&mut self, transfer: &Transfer) {
        let is_pending = transfer.flags.contains(F::PENDING);
        if let Some(account) = self.accounts.get_mut(&transfer.debit_account_id) {
            let balances = &mut account.balances;
            let total = if is_pending {
                &mut balances.debits_pending
            } else {
                &mut balances.debits_posted
            };
            total.0 += transfer.amount.0;
        }
        if let Some(account) = self.accounts.get_mut(&transfer.credit_account_id) {
            let balances = &mut account.balances;
            let total = if is_pending {
                &mut balances.credits_pending
            } else {
                &mut balances.credits_posted
            };
            total.0 += transfer.amount.0;
        }
    }

    fn check_post_or_void(
        &self,
        context: EventContext,
        event: &Transfer,
    ) -> Result<(Transfer, PendingStatus), R> {
        let flags = event.flags;
        let is_post = flags.contains(F::POST_PENDING_TRANSFER);
        let incompatible_flags =
            F::PENDING | F::BALANCING_DEBIT | F::BALANCING_CREDIT | F::CLOSING_DEBIT | F::CLOSING_CREDIT;
        let has_conflicting_flags =
            (is_post && flags.contains(F::VOID_PENDING_TRANSFER)) || flags.intersects(incompatible_flags);
        let pending = self.transfers.get(&event.pending_id);
        first_failure(&[
            (has_conflicting_flags, R::FlagsAreMutuallyExclusive),
            (event.pending_id.0 == 0, R::PendingIdMustNotBeZero),
            (event.pending_id.0 == u128::MAX, R::PendingIdMustNotBeIntMax),
            (event.pending_id == event.id, R::PendingIdMustBeDifferent),
            (event.timeout != 0, R::TimeoutReservedForPendingTransfer),
            (pending.is_none(), R::PendingTransferNotFound),
        ])?;
        let (pending_transfer, status) = (
            self.transfers[&event.pending_id].transfer,
            self.transfers[&event.pending_id].status,
        );
        let amount = match (is_post, event.amount) {
            (true, Amount::ALL) | (false, Amount(0)) => pending_transfer.amount,
            (_, amount) => amount,
        };
        let differs = |given: u128, stored: u128| given != 0 && given != stored;
        let imported = flags.contains(F::IMPORTED);
        let expired = status == PendingStatus::Expired
            || expires_at(&pending_transfer).is_some_and(|expiry| expiry <= context.now);
        let regresses = imported && self.regresses(event.timestamp);
        let not_pending = !pending_transfer.flags.contains(F::PENDING);
        let (AccountId(debit), AccountId(credit)) = (event.debit_account_id, event.credit_account_id);
        let ledger_differs = differs(event.ledger.0.into(), pending_transfer.ledger.0.into());
        let code_differs = differs(event.code.0.into(), pending_transfer.code.0.into());
        first_failure(&[
            (not_pending, R::PendingTransferNotPending),
            (
                differs(debit, pending_transfer.debit_account_id.0),
                R::PendingTransferHasDifferentDebitAccountId,
            ),
            (
                differs(credit, pending_transfer.credit_account_id.0),
                R::PendingTransferHasDifferentCreditAccountId,
            ),
            (ledger_differs, R::PendingTransferHasDifferentLedger),
            (code_differs, R::PendingTransferHasDifferentCode),
            (amount > pending_transfer.amount, R::ExceedsPendingTransferAmount),
            (
                !is_post && amount != pending_transfer.amount,
                R::PendingTransferHasDifferentAmount,
            ),
            (status == PendingStatus::Posted, R::PendingTransferAlreadyPosted),
            (status == PendingStatus::Voided, R::PendingTransferAlreadyVoided),
            (expired, R::PendingTransferExpired),
            (regresses, R::ImportedEventTimestampMustNotRegress),
            (
                is_post && self.is_closed(pending_transfer.debit_account_id),
                R::DebitAccountAlreadyClosed,
            ),
            (
                is_post && self.is_closed(pending_transfer.credit_account_id),
                R::CreditAccountAlreadyClosed,
            ),
        ])?;
        let timestamp = if imported { event.timestamp } else { context.now };
        let mut transfer = Transfer {
            amount,
            timestamp,
            ..*event
        };
        inherit_unset_fields(&mut transfer, &pending_transfer);
        Ok((
            transfer,
            if is_post {
                PendingStatus::Posted
            } else {
                PendingStatus::Voided
            },
        ))
    }
}

fn inherit_unset_fields(transfer: &mut Transfer, pending: &Transfer) {
    if transfer.debit_account_id.0 == 0 {
        transfer.debit_account_id = pending.debit_account_id;
    }
    if transfer.credit_account_id.0 == 0 {
        transfer.credit_account_id = pending.credit_account_id;
    }
    if transfer.ledger.0 == 0 {
        transfer.ledger = pending.ledger;
    }
    if transfer.code.0 == 0 {
        transfer.code = pending.code;
    }
    if transfer.user_data_128 == 0 {
        transfer.user_data_128 = pending.user_data_128;
    }
    if transfer.user_data_64 == 0 {
        transfer.user_data_64 = pending.user_data_64;
    }
    if transfer.user_data_32 == 0 {
        transfer.user_data_32 = pending.user_data_32;
    }
}

fn balancing_amount(event: &Transfer, debit: &Balances, credit: &Balances) -> u128 {
    let mut amount = event.amount.0;
    if event.flags.contains(F::BALANCING_DEBIT) {
        let available = debit
            .credits_posted
            .0
            .saturating_sub(debit.debits_posted.0)
            .saturating_sub(debit.debits_pending.0);
        amount = amount.min(available);
    }
    if event.flags.contains(F::BALANCING_CREDIT) {
        let available = credit
            .debits_posted
            .0
            .saturating_sub(credit.credits_posted.0)
            .saturating_sub(credit.credits_pending.0);
        amount = amount.min(available);
    }
    amount
}
