//! Handles events whose id is already used. The result is an identical retry, a previously failed id, or the
//! first field that differs.
//!
//! The comparison is public because a linked chain stops at its first `exists` result. A caller that needs to
//! know about the chain's other events must look them up and compare them itself.

use crate::chain::{Rejection, refuse_if};
use crate::envelope::ciphertext;
use crate::transfers::{Decision, OriginalTransfer};
use crate::{
    Account, AccountFlags, AccountId, AccountingDay, Amount, Archive, Code as BusinessCode,
    CreateAccountResult, CreateTransferResult as Code, DatedTransfer, EncryptedMetadata, Ledger, LedgerId,
    Transfer, TransferFlags as Flags, Used,
};

/// Returns the first field in which a requested transfer differs from the transfer stored under the same id,
/// in the order of check 5, or `None` for an identical retry. Metadata is not compared.
///
/// `pending` is the transfer that a post or void resolves, and is not needed otherwise. It supplies the
/// values that the retry omits (user data and the full amount). Without it, omitted values are assumed to
/// match the stored transfer.
#[must_use]
pub fn first_difference(requested: &Transfer, stored: &Transfer, pending: Option<&Transfer>) -> Option<Code> {
    compare_kind(requested, stored)
        .and_then(|()| compare_fields(&with_inherited_fields(requested, stored, pending), stored))
        .err()
}

impl DatedTransfer {
    /// Like [`first_difference`] without a pending transfer, but also compares the accounting days, whichever way each is stated.
    #[must_use]
    pub fn first_difference(self, stored: Self) -> Option<Code> {
        let (requested, stored) = in_one_form(self, stored);
        first_difference(&requested, &stored, None).or(compare_days(&requested, &stored).err())
    }
}

/// Two markers stay in the user data, so that blocks from before [`crate::ATTRIBUTES_SINCE`] replay to the same results.
fn in_one_form(event: DatedTransfer, stored: DatedTransfer) -> (DatedTransfer, DatedTransfer) {
    match event.day_attribute.or(stored.day_attribute) {
        Some(_) => (event.without_marker(), stored.without_marker()),
        None => (event, stored),
    }
}

/// Reports a difference as that of two markers, so that the result does not depend on the rules version.
fn compare_days(event: &DatedTransfer, stored: &DatedTransfer) -> Result<(), Code> {
    let (requested, stored) = (event.day_attribute, stored.day_attribute);
    refuse_if!(
        requested.map(AccountingDay::marker) != stored.map(AccountingDay::marker),
        Code::ExistsWithDifferentUserData64
    );
    refuse_if!(requested != stored, Code::ExistsWithDifferentUserData32);
    Ok(())
}

/// Like [`first_difference`], for accounts. An account can be closed after creation, so a request for an open
/// account matches a stored account that is now closed.
#[must_use]
pub fn first_account_difference(requested: &Account, stored: &Account) -> Option<CreateAccountResult> {
    let creation_flags = if requested.flags.contains(AccountFlags::CLOSED) {
        stored.flags
    } else {
        stored.flags - AccountFlags::CLOSED
    };
    compare_account(requested, stored, creation_flags).err()
}

impl Ledger {
    /// Check 5: compares the event with the earlier use of its id.
    pub(crate) fn check_transfer_retry<A: Archive>(
        &self,
        archive: &A,
        event: &Transfer,
        encrypted_metadata: Option<&EncryptedMetadata>,
        used: Used,
    ) -> Result<Decision, Rejection<Code>> {
        let (stored, metadata) = match used {
            Used::Applied { transfer, metadata } => (transfer, metadata),
            Used::Burnt(reason) => return Ok(Decision::AlreadyFailed(reason)),
        };
        let (event, stored) = in_one_form(
            DatedTransfer::read(*event, encrypted_metadata),
            DatedTransfer::read(stored, metadata.as_ref()),
        );
        compare_kind(&event, &stored)?;
        // The pending transfer is known, since the stored post or void of it was applied.
        let pending = if needs_pending_transfer(&event, &stored) {
            Some(self.find_pending_transfer(archive, event.pending_id)?)
        } else {
            None
        };
        compare_fields(&with_inherited_fields(&event, &stored, pending.as_ref()), &stored)?;
        compare_days(&event, &stored)?;
        refuse_if!(
            ciphertext(encrypted_metadata) != ciphertext(metadata.as_ref()),
            Code::ExistsWithDifferentMetadata
        );
        let (debit, credit) = (stored.debit_account_id, stored.credit_account_id);
        Ok(Decision::Retry(OriginalTransfer {
            timestamp: stored.timestamp,
            debit,
            credit,
        }))
    }
}

fn is_post_or_void(event: &Transfer) -> bool {
    event
        .flags
        .intersects(Flags::POST_PENDING_TRANSFER | Flags::VOID_PENDING_TRANSFER)
}

fn posts_full_amount(event: &Transfer) -> bool {
    event.flags.contains(Flags::POST_PENDING_TRANSFER) && event.amount == Amount::ALL
}

/// Whether the comparison needs the pending transfer. Looking it up may require a history read.
fn needs_pending_transfer(event: &Transfer, stored: &Transfer) -> bool {
    let may_differ = (event.user_data_128 == 0 && stored.user_data_128 != 0)
        || (event.user_data_64 == 0 && stored.user_data_64 != 0)
        || (event.user_data_32 == 0 && stored.user_data_32 != 0);
    is_post_or_void(event) && (posts_full_amount(event) || may_differ)
}

/// Fills in the inherited fields and the effective amount of a post or void, so that it can be compared field
/// by field. Other transfers are returned unchanged.
fn with_inherited_fields(event: &Transfer, stored: &Transfer, pending: Option<&Transfer>) -> Transfer {
    let mut expanded = *event;
    if !is_post_or_void(event) {
        return expanded;
    }
    // Accounts, ledger and code are always those of the pending transfer.
    if event.debit_account_id == AccountId(0) {
        expanded.debit_account_id = stored.debit_account_id;
    }
    if event.credit_account_id == AccountId(0) {
        expanded.credit_account_id = stored.credit_account_id;
    }
    if event.ledger == LedgerId(0) {
        expanded.ledger = stored.ledger;
    }
    if event.code == BusinessCode(0) {
        expanded.code = stored.code;
    }
    let pending = pending.unwrap_or(stored);
    // A void always releases the full amount.
    if event.flags.contains(Flags::VOID_PENDING_TRANSFER) && event.amount.0 == 0 {
        expanded.amount = stored.amount;
    } else if posts_full_amount(event) {
        expanded.amount = pending.amount;
    }
    inherit_user_data(&mut expanded, pending);
    expanded
}

/// A post or void inherits each user data field that it leaves at zero from the pending transfer.
pub(crate) fn inherit_user_data(transfer: &mut Transfer, pending: &Transfer) {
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

/// Compares flags, pending id and timeout. These come first because they determine what the other fields
/// mean.
fn compare_kind(event: &Transfer, stored: &Transfer) -> Result<(), Code> {
    refuse_if!(event.flags != stored.flags, Code::ExistsWithDifferentFlags);
    refuse_if!(
        event.pending_id != stored.pending_id,
        Code::ExistsWithDifferentPendingId
    );
    refuse_if!(event.timeout != stored.timeout, Code::ExistsWithDifferentTimeout);
    // A scheduled transfer is applied at or after its not-before time.
    refuse_if!(
        event.flags.contains(Flags::SCHEDULED) && event.timestamp > stored.timestamp,
        Code::ExistsWithDifferentNotBefore
    );
    Ok(())
}

/// Compares the fields that `compare_kind` does not, and reports the first difference.
fn compare_fields(event: &Transfer, stored: &Transfer) -> Result<(), Code> {
    refuse_if!(
        event.debit_account_id != stored.debit_account_id,
        Code::ExistsWithDifferentDebitAccountId
    );
    refuse_if!(
        event.credit_account_id != stored.credit_account_id,
        Code::ExistsWithDifferentCreditAccountId
    );
    // A balancing transfer may have moved less than the requested amount.
    let amount_differs = if event
        .flags
        .intersects(Flags::BALANCING_DEBIT | Flags::BALANCING_CREDIT)
    {
        event.amount < stored.amount
    } else {
        event.amount != stored.amount
    };
    refuse_if!(amount_differs, Code::ExistsWithDifferentAmount);
    refuse_if!(
        event.user_data_128 != stored.user_data_128,
        Code::ExistsWithDifferentUserData128
    );
    refuse_if!(
        event.user_data_64 != stored.user_data_64,
        Code::ExistsWithDifferentUserData64
    );
    refuse_if!(
        event.user_data_32 != stored.user_data_32,
        Code::ExistsWithDifferentUserData32
    );
    refuse_if!(event.ledger != stored.ledger, Code::ExistsWithDifferentLedger);
    refuse_if!(event.code != stored.code, Code::ExistsWithDifferentCode);
    Ok(())
}

/// Reports the first account field that differs. `creation_flags` holds the stored account's flags at creation.
pub(crate) fn compare_account(
    event: &Account,
    stored: &Account,
    creation_flags: AccountFlags,
) -> Result<(), CreateAccountResult> {
    use CreateAccountResult as Code;
    refuse_if!(event.flags != creation_flags, Code::ExistsWithDifferentFlags);
    refuse_if!(
        event.user_data_128 != stored.user_data_128,
        Code::ExistsWithDifferentUserData128
    );
    refuse_if!(
        event.user_data_64 != stored.user_data_64,
        Code::ExistsWithDifferentUserData64
    );
    refuse_if!(
        event.user_data_32 != stored.user_data_32,
        Code::ExistsWithDifferentUserData32
    );
    refuse_if!(event.ledger != stored.ledger, Code::ExistsWithDifferentLedger);
    refuse_if!(event.code != stored.code, Code::ExistsWithDifferentCode);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::TransferId;

    fn stored_transfer() -> Transfer {
        Transfer {
            id: TransferId(9),
            debit_account_id: AccountId(1),
            credit_account_id: AccountId(2),
            amount: Amount(10),
            user_data_64: 5,
            ledger: LedgerId(1),
            code: BusinessCode(1),
            ..Transfer::default()
        }
    }

    #[test]
    fn reports_the_first_differing_field_starting_with_flags() {
        let stored = stored_transfer();
        assert_eq!(first_difference(&stored, &stored, None), None);
        let different_amount = Transfer {
            amount: Amount(11),
            code: BusinessCode(2),
            ..stored
        };
        assert_eq!(
            first_difference(&different_amount, &stored, None),
            Some(Code::ExistsWithDifferentAmount)
        );
        let different_flags = Transfer {
            flags: Flags::LINKED,
            ..different_amount
        };
        assert_eq!(
            first_difference(&different_flags, &stored, None),
            Some(Code::ExistsWithDifferentFlags)
        );
    }

    #[test]
    fn omitted_post_fields_are_taken_from_the_pending_transfer() {
        let post = Transfer {
            flags: Flags::POST_PENDING_TRANSFER,
            pending_id: TransferId(8),
            ..stored_transfer()
        };
        let minimal_retry = Transfer {
            debit_account_id: AccountId(0),
            credit_account_id: AccountId(0),
            amount: Amount::ALL,
            user_data_64: 0,
            ledger: LedgerId(0),
            code: BusinessCode(0),
            ..post
        };
        let pending = |amount, user_data_64| Transfer {
            amount: Amount(amount),
            user_data_64,
            flags: Flags::PENDING,
            ..stored_transfer()
        };
        assert_eq!(
            first_difference(&minimal_retry, &post, Some(&pending(10, 5))),
            None
        );
        assert_eq!(first_difference(&minimal_retry, &post, None), None);
        assert_eq!(
            first_difference(&minimal_retry, &post, Some(&pending(12, 5))),
            Some(Code::ExistsWithDifferentAmount)
        );
        assert_eq!(
            first_difference(&minimal_retry, &post, Some(&pending(10, 6))),
            Some(Code::ExistsWithDifferentUserData64)
        );
    }

    #[test]
    fn a_retry_matches_an_account_that_was_closed_later() {
        let open = Account {
            id: AccountId(1),
            ledger: LedgerId(1),
            code: BusinessCode(1),
            ..Account::default()
        };
        let closed = Account {
            flags: AccountFlags::CLOSED,
            ..open
        };
        use CreateAccountResult::{ExistsWithDifferentCode, ExistsWithDifferentFlags};
        assert_eq!(first_account_difference(&open, &closed), None);
        assert_eq!(first_account_difference(&closed, &closed), None);
        assert_eq!(
            first_account_difference(&closed, &open),
            Some(ExistsWithDifferentFlags)
        );
        let different_code = Account {
            code: BusinessCode(2),
            ..open
        };
        assert_eq!(
            first_account_difference(&different_code, &closed),
            Some(ExistsWithDifferentCode)
        );
    }
}
