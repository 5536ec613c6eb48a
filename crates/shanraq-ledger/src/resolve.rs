//! Validates and applies posts and voids of pending transfers. The checks run in the order given in
//! `docs/reference/ledger.md`.

use crate::chain::{EventContext, Rejection, refuse_if};
use crate::exists::inherit_user_data;
use crate::pending::DueItem;
use crate::transfers::{Decision, push_reply};
use crate::{
    Account, AccountFlags, AccountId, AccountNumber, Amount, Archive, ArchiveFault, Balances, Candidate,
    Code as BusinessCode, CreateTransferResult as Code, EncryptedMetadata, Guard, Ledger, LedgerId, Outcome,
    Resolution, Row, RowKind, RowNumber, Stage, Transfer, TransferFlags as Flags, TransferId, Used,
};

/// The archive lacks a row that the ledger knows was archived.
#[derive(Debug, thiserror::Error)]
#[error("LGR-0003: the archive is missing {missing_part} of pending transfer {id}")]
struct ArchiveIncomplete {
    missing_part: &'static str,
    id: TransferId,
}

impl Ledger {
    /// Runs the checks specific to a post or void, starting with its flags, and then applies it.
    pub(crate) fn resolve_pending<A: Archive>(
        &mut self,
        archive: &A,
        guard: &mut impl Guard,
        context: EventContext,
        event: &Transfer,
        encrypted_metadata: Option<&EncryptedMetadata>,
        outcome: &mut Outcome,
    ) -> Result<Decision, Rejection<Code>> {
        check_fields(event)?;
        let is_post = event.flags.contains(Flags::POST_PENDING_TRANSFER);
        let open_pending = self.pendings.get(event.pending_id).copied();
        let pending = match &open_pending {
            Some(open_pending) => open_pending.transfer,
            None => match self.find_id_usage(archive, event.pending_id)? {
                Some(Used::Applied { transfer, .. }) => transfer,
                Some(Used::Burnt(_)) | None => return Err(Code::PendingTransferNotFound.into()),
            },
        };
        let amount = check_against_pending(event, &pending, is_post)?;
        let Some(open_pending) = open_pending else {
            return Err(match self.find_resolution(archive, event.pending_id)? {
                Resolution::Posted => Code::PendingTransferAlreadyPosted,
                Resolution::Voided => Code::PendingTransferAlreadyVoided,
                Resolution::Expired => Code::PendingTransferExpired,
            }
            .into());
        };
        // The transfer is due but has not been released yet.
        refuse_if!(
            open_pending.due_time().is_some_and(|due| due <= context.now)
                && !self.pendings.is_suspended(event.pending_id),
            Code::PendingTransferExpired
        );
        let imported = event.flags.contains(Flags::IMPORTED);
        let regresses = imported
            && (event.timestamp < guard.closed_before()
                || self.transfer_timestamp_regresses(event.timestamp));
        refuse_if!(regresses, Code::ImportedEventTimestampMustNotRegress);
        let blocks_post =
            |number: AccountNumber| is_post && self.accounts.get(number).flags.contains(AccountFlags::CLOSED);
        refuse_if!(blocks_post(open_pending.debit), Code::DebitAccountAlreadyClosed);
        refuse_if!(blocks_post(open_pending.credit), Code::CreditAccountAlreadyClosed);

        let mut transfer = Transfer {
            debit_account_id: pending.debit_account_id,
            credit_account_id: pending.credit_account_id,
            amount,
            ledger: pending.ledger,
            code: pending.code,
            timestamp: if imported { event.timestamp } else { context.now },
            ..*event
        };
        inherit_user_data(&mut transfer, &pending);
        let (debit, credit) = (open_pending.debit, open_pending.credit);
        let candidate = Candidate {
            stage: Stage::Posting,
            transfer: &transfer,
            debit,
            credit,
            now: context.now,
        };
        if is_post && let Err(control) = guard.admit(candidate) {
            return Ok(Decision::Refused(control));
        }
        let posted = if is_post { amount } else { Amount(0) };
        let (debit_balances, credit_balances) = self.release_pending(pending.id, posted);
        guard.hold_resolved(pending.id, posted);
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
        Ok(Decision::Created)
    }

    /// Removes an open pending transfer, releases its amount and posts `posted` of it. Accounts that the
    /// transfer closed are reopened. That only happens on a void or expiry, because closed accounts reject
    /// posts.
    ///
    /// # Panics
    /// If the transfer is not open, or if more is posted or released than is pending, which would corrupt
    /// balances.
    pub(crate) fn release_pending(&mut self, id: TransferId, posted: Amount) -> (Balances, Balances) {
        let Some(open_pending) = self.pendings.remove(id) else {
            panic!("transfer {id} is not open")
        };
        self.undo_log.record_pending_resolved(open_pending);
        let pending = open_pending.transfer;
        assert!(
            posted <= pending.amount,
            "the posted amount exceeds the pending amount"
        );
        let subtract_pending = |total: &mut Amount| match total.0.checked_sub(pending.amount.0) {
            Some(rest) => total.0 = rest,
            None => panic!("transfer {id} exceeds the pending balance of its account"),
        };
        let debit_account = self.account_mut(open_pending.debit);
        subtract_pending(&mut debit_account.balances.debits_pending);
        debit_account.balances.debits_posted.0 += posted.0;
        reopen_if(debit_account, pending.flags.contains(Flags::CLOSING_DEBIT));
        let debit_balances = debit_account.balances;
        let credit_account = self.account_mut(open_pending.credit);
        subtract_pending(&mut credit_account.balances.credits_pending);
        credit_account.balances.credits_posted.0 += posted.0;
        reopen_if(credit_account, pending.flags.contains(Flags::CLOSING_CREDIT));
        (debit_balances, credit_account.balances)
    }

    /// Looks up the pending transfer that an applied post or void refers to.
    pub(crate) fn find_pending_transfer<A: Archive>(
        &self,
        archive: &A,
        id: TransferId,
    ) -> Result<Transfer, ArchiveFault> {
        if let Some(open) = self.pendings.get(id) {
            return Ok(open.transfer);
        }
        match self.find_id_usage(archive, id)? {
            Some(Used::Applied { transfer, .. }) => Ok(transfer),
            _ => Err(ArchiveFault(Box::new(ArchiveIncomplete {
                missing_part: "the fields",
                id,
            }))),
        }
    }

    /// Looks up how a pending transfer that is no longer open was resolved.
    fn find_resolution<A: Archive>(&self, archive: &A, id: TransferId) -> Result<Resolution, ArchiveFault> {
        if let Some(resolution) = self.recent_rows.find_resolution(id) {
            return Ok(resolution);
        }
        let archived = match self.recent_rows.first_row() {
            RowNumber(0) => None,
            first_recent_row => archive.resolution(id, first_recent_row)?,
        };
        archived.ok_or_else(|| {
            ArchiveFault(Box::new(ArchiveIncomplete {
                missing_part: "the resolution",
                id,
            }))
        })
    }
}

/// Reopens an account that was closed by the pending transfer being voided or expired.
fn reopen_if(account: &mut Account, closed_by_transfer: bool) {
    if closed_by_transfer {
        assert!(
            account.flags.contains(AccountFlags::CLOSED),
            "the account of an open closing transfer must be closed"
        );
        account.flags -= AccountFlags::CLOSED;
    }
}

/// Runs the checks that do not depend on ledger state.
fn check_fields(event: &Transfer) -> Result<(), Code> {
    let incompatible = Flags::PENDING
        .union(Flags::BALANCING_DEBIT)
        .union(Flags::BALANCING_CREDIT)
        .union(Flags::CLOSING_DEBIT)
        .union(Flags::CLOSING_CREDIT);
    let post_and_void = Flags::POST_PENDING_TRANSFER.union(Flags::VOID_PENDING_TRANSFER);
    refuse_if!(
        event.flags.contains(post_and_void) || event.flags.intersects(incompatible),
        Code::FlagsAreMutuallyExclusive
    );
    refuse_if!(event.pending_id == TransferId(0), Code::PendingIdMustNotBeZero);
    refuse_if!(
        event.pending_id == TransferId(u128::MAX),
        Code::PendingIdMustNotBeIntMax
    );
    refuse_if!(event.pending_id == event.id, Code::PendingIdMustBeDifferent);
    refuse_if!(event.timeout != 0, Code::TimeoutReservedForPendingTransfer);
    Ok(())
}

/// Checks the event against the transfer that `pending_id` refers to, and returns the effective amount.
fn check_against_pending(event: &Transfer, pending: &Transfer, is_post: bool) -> Result<Amount, Code> {
    refuse_if!(
        !pending.flags.contains(Flags::PENDING),
        Code::PendingTransferNotPending
    );
    let differs =
        event.debit_account_id != AccountId(0) && event.debit_account_id != pending.debit_account_id;
    refuse_if!(differs, Code::PendingTransferHasDifferentDebitAccountId);
    let differs =
        event.credit_account_id != AccountId(0) && event.credit_account_id != pending.credit_account_id;
    refuse_if!(differs, Code::PendingTransferHasDifferentCreditAccountId);
    let differs = event.ledger != LedgerId(0) && event.ledger != pending.ledger;
    refuse_if!(differs, Code::PendingTransferHasDifferentLedger);
    let differs = event.code != BusinessCode(0) && event.code != pending.code;
    refuse_if!(differs, Code::PendingTransferHasDifferentCode);
    let is_full_amount = if is_post {
        event.amount == Amount::ALL
    } else {
        event.amount.0 == 0
    };
    let amount = if is_full_amount {
        pending.amount
    } else {
        event.amount
    };
    refuse_if!(amount > pending.amount, Code::ExceedsPendingTransferAmount);
    refuse_if!(
        !is_post && amount < pending.amount,
        Code::PendingTransferHasDifferentAmount
    );
    Ok(amount)
}
