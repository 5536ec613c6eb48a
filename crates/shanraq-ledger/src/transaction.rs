//! Represents multi-posting transactions as linked chains of transfers.
//!
//! This module splits n debits and m credits into transfers and interprets the results of the chain. The same
//! head and postings always produce the same transfers, so a transfer-by-transfer comparison distinguishes a
//! retry from a different transaction with the same id.
//!
//! The crate must not depend on cryptography, so the caller supplies the id derivation: the first 16 bytes of
//! SHA-256 over the transaction id (16 bytes, big-endian) and the index (4 bytes, big-endian).

use crate::{
    AccountId, Amount, Code, CreateTransferResult, DatedTransfer, EVENTS_PER_REQUEST_MAX, LedgerId, Transfer,
    TransferFlags, TransferId,
};
use std::collections::BTreeMap;

/// The fields shared by all transfers of a transaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TransactionHead {
    /// Chosen by the client. The transfer ids are derived from it.
    pub id: u128,
    /// The business type, copied to every transfer.
    pub code: Code,
    /// Copied to every transfer.
    pub user_data_128: u128,
    /// Copied to every transfer.
    pub user_data_64: u64,
    /// Copied to every transfer.
    pub user_data_32: u32,
}

/// Whether a posting debits or credits its account.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Side {
    /// The account is debited.
    Debit,
    /// The account is credited.
    Credit,
}

/// One line of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Posting {
    /// The account to debit or credit.
    pub account: AccountId,
    /// The account's ledger. Debits and credits must balance within each ledger.
    pub ledger: LedgerId,
    /// Debit or credit.
    pub side: Side,
    /// The amount in minor units; must be greater than 0.
    pub amount: Amount,
}

/// Why a set of postings is not a valid transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TransactionError {
    /// No postings.
    #[error("LGR-0010: postings: at least one debit and one credit are needed")]
    Empty,
    /// A posting has a zero amount.
    #[error("LGR-0011: postings[{index}].amount: must be above 0")]
    ZeroAmount {
        /// The zero-based index of the posting.
        index: usize,
    },
    /// Debits and credits of a ledger differ.
    #[error("LGR-0012: postings: debits and credits of ledger {ledger} are not equal")]
    Unbalanced {
        /// The unbalanced ledger.
        ledger: LedgerId,
    },
    /// The debits or credits of a ledger add up to more than 128 bits.
    #[error("LGR-0013: postings: the total for ledger {ledger} is too large")]
    Overflow {
        /// The ledger whose total overflows.
        ledger: LedgerId,
    },
    /// The transaction needs more transfers than fit in one request.
    #[error("LGR-0014: postings: the transaction needs more than {EVENTS_PER_REQUEST_MAX} transfers")]
    TooMany,
    /// The id is a reserved value. Two transactions without a real id would be mistaken for each other.
    #[error("LGR-0015: id: must not be 0 or 2^128 - 1")]
    NoId,
}

/// Splits a balanced transaction into a chain of linked transfers.
///
/// Ledgers are processed in order of first appearance. Within a ledger, the first remaining debit is paired
/// with the first remaining credit and the smaller amount becomes a transfer, until both sides are exhausted.
/// `derive_id` maps the transaction id and a transfer's index to the transfer's id; see the module
/// documentation.
///
/// # Errors
/// [`TransactionError`], naming the posting or the ledger.
pub fn split(
    head: &TransactionHead,
    postings: &[Posting],
    derive_id: impl Fn(u128, u32) -> u128,
) -> Result<Vec<Transfer>, TransactionError> {
    if matches!(head.id, 0 | u128::MAX) {
        return Err(TransactionError::NoId);
    }
    if postings.is_empty() {
        return Err(TransactionError::Empty);
    }
    if let Some(index) = postings.iter().position(|posting| posting.amount.0 == 0) {
        return Err(TransactionError::ZeroAmount { index });
    }
    let mut transfers = Vec::with_capacity(postings.len());
    for ledger in group_by_ledger(postings) {
        split_ledger(ledger, &mut transfers)?;
    }
    let last_index = transfers.len() - 1;
    for (index, transfer) in transfers.iter_mut().enumerate() {
        let number = u32::try_from(index).map_err(|_| TransactionError::TooMany)?;
        transfer.id = TransferId(derive_id(head.id, number));
        transfer.code = head.code;
        transfer.user_data_128 = head.user_data_128;
        transfer.user_data_64 = head.user_data_64;
        transfer.user_data_32 = head.user_data_32;
        transfer.flags = if index == last_index {
            TransferFlags::empty()
        } else {
            TransferFlags::LINKED
        };
    }
    Ok(transfers)
}

/// Like [`split`], but where an account is on both sides of a ledger, that ledger's transfers do not depend on the
/// order of its postings. Other ledgers are split as by [`split`].
///
/// Accounts are credited before they are debited, as far as the amounts allow. Balances play no part. An account is
/// paired with itself, which the ledger refuses, only if its debits exceed the credits of all other accounts.
///
/// # Errors
/// As [`split`].
pub fn split_in_funding_order(
    head: &TransactionHead,
    postings: &[Posting],
    derive_id: impl Fn(u128, u32) -> u128,
) -> Result<Vec<Transfer>, TransactionError> {
    // This validates the postings at their original positions.
    let in_request_order = split(head, postings, &derive_id)?;
    let mut ledgers = group_by_ledger(postings);
    let mut is_rearranged = false;
    for ledger in &mut ledgers {
        is_rearranged |= arrange_for_funding(ledger);
    }
    if !is_rearranged {
        return Ok(in_request_order);
    }
    let sides = ledgers.into_iter().flat_map(|it| [it.debits, it.credits]);
    split(head, &sides.flatten().collect::<Vec<_>>(), derive_id)
}

/// The sums of one account's postings.
#[derive(Clone, Copy, Default)]
struct Turnover {
    debits: u128,
    credits: u128,
}

/// Rearranges balanced postings if an account is on both sides, and returns whether it did.
///
/// Both sides list the accounts in the same order, and each account should be paid by those before it. Johnson's rule
/// for two-stage scheduling gives the order with the smallest shortfall. That much of the first credits is paid last.
fn arrange_for_funding(postings: &mut LedgerPostings) -> bool {
    let mut turnovers = BTreeMap::<AccountId, Turnover>::new();
    for debit in &postings.debits {
        turnovers.entry(debit.account).or_default().debits += debit.amount.0;
    }
    for credit in &postings.credits {
        turnovers.entry(credit.account).or_default().credits += credit.amount.0;
    }
    if turnovers.values().all(|it| it.debits == 0 || it.credits == 0) {
        return false;
    }
    // Net payers come first, then accounts that only pass money on, then net payees.
    let rank = |account: AccountId| {
        let Turnover { debits, credits } = turnovers[&account];
        let within_group = if debits >= credits {
            credits
        } else {
            u128::MAX - debits
        };
        (credits.cmp(&debits), within_group, account)
    };
    for side in [&mut postings.debits, &mut postings.credits] {
        side.sort_by_cached_key(|posting| (rank(posting.account), posting.amount));
    }
    let mut accounts: Vec<AccountId> = turnovers.keys().copied().collect();
    accounts.sort_by_cached_key(|account| rank(*account));
    let (mut so_far, mut shortfall) = (Turnover::default(), 0u128);
    for account in accounts {
        so_far.credits += turnovers[&account].credits;
        shortfall = shortfall.max(so_far.credits.saturating_sub(so_far.debits));
        so_far.debits += turnovers[&account].debits;
    }
    let mut deferred = Vec::new();
    for credit in &mut postings.credits {
        let amount = Amount(credit.amount.0.min(shortfall));
        deferred.push(Posting { amount, ..*credit });
        credit.amount.0 -= amount.0;
        shortfall -= amount.0;
    }
    postings.credits.append(&mut deferred);
    postings.credits.retain(|credit| credit.amount.0 > 0);
    true
}

/// The postings of one ledger, with each side in request order.
struct LedgerPostings {
    ledger: LedgerId,
    debits: Vec<Posting>,
    credits: Vec<Posting>,
}

/// Groups postings by ledger, in order of first appearance.
fn group_by_ledger(postings: &[Posting]) -> Vec<LedgerPostings> {
    let mut positions = BTreeMap::new();
    let mut ledgers: Vec<LedgerPostings> = Vec::new();
    for posting in postings {
        let position = *positions.entry(posting.ledger).or_insert_with(|| {
            ledgers.push(LedgerPostings {
                ledger: posting.ledger,
                debits: Vec::new(),
                credits: Vec::new(),
            });
            ledgers.len() - 1
        });
        match posting.side {
            Side::Debit => ledgers[position].debits.push(*posting),
            Side::Credit => ledgers[position].credits.push(*posting),
        }
    }
    ledgers
}

fn split_ledger(postings: LedgerPostings, transfers: &mut Vec<Transfer>) -> Result<(), TransactionError> {
    let LedgerPostings {
        ledger,
        debits,
        credits,
    } = postings;
    let sum = |side: &[Posting]| {
        side.iter()
            .try_fold(0u128, |sum, posting| sum.checked_add(posting.amount.0))
            .ok_or(TransactionError::Overflow { ledger })
    };
    if sum(&debits)? != sum(&credits)? {
        return Err(TransactionError::Unbalanced { ledger });
    }
    let (mut debits, mut credits) = (debits.into_iter(), credits.into_iter());
    let (mut debit, mut credit) = (debits.next(), credits.next());
    while let (Some(from), Some(to)) = (&mut debit, &mut credit) {
        if transfers.len() == EVENTS_PER_REQUEST_MAX {
            return Err(TransactionError::TooMany);
        }
        let amount = from.amount.min(to.amount);
        transfers.push(Transfer {
            debit_account_id: from.account,
            credit_account_id: to.account,
            amount,
            ledger,
            ..Transfer::default()
        });
        from.amount.0 -= amount.0;
        to.amount.0 -= amount.0;
        if from.amount.0 == 0 {
            debit = debits.next();
        }
        if to.amount.0 == 0 {
            credit = credits.next();
        }
    }
    Ok(())
}

/// The result of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransactionOutcome {
    /// This request applied the whole transaction.
    Committed,
    /// An identical transaction was applied earlier.
    AlreadyCommitted,
    /// The transaction was rejected and nothing was applied.
    Refused {
        /// The zero-based index of the transfer that broke the chain, or of the first that differs from the
        /// stored one.
        index: usize,
        /// That transfer's result code.
        result: CreateTransferResult,
    },
}

/// Whether a chain's results are inconclusive: its first event already exists, which broke the chain before
/// the ledger checked the others. The caller must compare those with the stored transfers before interpreting
/// the results.
#[must_use]
pub fn is_open(results: &[CreateTransferResult]) -> bool {
    let Some((first, others)) = results.split_first() else {
        return false;
    };
    let is_unchecked = |&result: &CreateTransferResult| result == CreateTransferResult::LinkedEventFailed;
    *first == CreateTransferResult::Exists && !others.is_empty() && others.iter().all(is_unchecked)
}

/// Finds the first requested transfer that does not match the stored one. Returns its zero-based index and
/// the result code for the first differing field, or `linked_event_failed` if it is not stored. Returns
/// `None` if all match.
#[must_use]
pub fn first_unlike_stored(
    requested: &[DatedTransfer],
    find_stored: impl Fn(TransferId) -> Option<DatedTransfer>,
) -> Option<(usize, CreateTransferResult)> {
    requested.iter().enumerate().find_map(|(index, requested)| {
        let difference = match find_stored(requested.id) {
            Some(stored) => requested.first_difference(stored),
            None => Some(CreateTransferResult::LinkedEventFailed),
        };
        difference.map(|result| (index, result))
    })
}

/// Interprets the ordered results of a chain built by [`split`]. The caller must resolve
/// [inconclusive](is_open) results first; otherwise they are reported as a rejection.
///
/// # Panics
/// If `results` is empty or the chain was partially applied. The ledger never produces either.
#[must_use]
pub fn committed(results: &[CreateTransferResult]) -> TransactionOutcome {
    use CreateTransferResult::{Created, Exists, LinkedEventFailed};
    assert!(!results.is_empty(), "a transaction has at least one transfer");
    let applied_count = results.iter().filter(|&&result| result == Created).count();
    if applied_count == results.len() {
        return TransactionOutcome::Committed;
    }
    assert!(applied_count == 0, "a chain must be applied atomically");
    let is_cause = |&result: &CreateTransferResult| result != LinkedEventFailed && result != Exists;
    let is_missing = |&result: &CreateTransferResult| result != Exists;
    let index = results.iter().position(is_cause);
    match index.or_else(|| results.iter().position(is_missing)) {
        Some(index) => TransactionOutcome::Refused {
            index,
            result: results[index],
        },
        None => TransactionOutcome::AlreadyCommitted,
    }
}
