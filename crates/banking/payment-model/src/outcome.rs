//! Import outcomes per payment, batch and file, and the mapping from ledger results to reason codes.

use crate::{AccountRef, Decimal, DeclaredTotals, Initiation, Issue, Party, Reason, SourceFormat};
use jiff::civil::Date;
use ledger::{CreateTransferResult, TransferId};

/// The outcome of one payment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// Booked by this import.
    Settled,
    /// Booked by an earlier import; nothing changed.
    AlreadySettled,
    /// Not booked, for these reasons. The list is never empty.
    Refused(Vec<Issue>),
    /// Unknown: the import was interrupted before the ledger responded. Importing the file again resolves it.
    Pending,
    /// The payment waits for a second person, and is booked without another import if they agree.
    Waiting,
    /// Not booked, because it is due on this date. Importing the file again on that date pays it.
    NotDue(Date),
    /// Scheduled in the ledger for this date.
    Scheduled(Date),
    /// Scheduled by an earlier import; nothing changed.
    AlreadyScheduled(Date),
}

/// Why a payment is held back unless an operator confirms it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SuspicionKind {
    /// The ledger has a payment with the same debtor, creditor, amount and day, but different references.
    Duplicate,
    /// The ledger has a payment with the same reference, debtor and day, but a different creditor or amount;
    /// or one with the same UETR, or the same message id, payment id, creditor and amount.
    Changed,
    /// This same payment was scheduled and then cancelled, or booked and then reversed.
    Cancelled,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Suspicion {
    pub kind: SuspicionKind,
    /// The human-readable message.
    pub text: String,
    pub is_confirmed: bool,
}

impl Outcome {
    /// Whether the payment is booked in the ledger.
    #[must_use]
    pub fn is_settled(&self) -> bool {
        matches!(self, Self::Settled | Self::AlreadySettled)
    }
}

/// One payment and its outcome.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PaymentReport {
    /// Its position among the payments of the file, from 1.
    pub number: u64,
    /// The line on which it starts.
    pub line: u64,
    /// `InstrId`.
    pub instruction_id: Option<String>,
    /// `EndToEndId`.
    pub end_to_end_id: Option<String>,
    /// `UETR`.
    pub uetr: Option<String>,
    pub debtor: Option<AccountRef>,
    pub creditor: Option<AccountRef>,
    pub debtor_name: Option<String>,
    pub creditor_name: Option<String>,
    /// The amount as written in the file, if it is valid.
    pub amount: Option<Decimal>,
    /// The currency code as written in the file.
    pub currency: Option<String>,
    /// The transfer id, if the payment reached the ledger.
    pub transfer_id: Option<TransferId>,
    pub suspicion: Option<Suspicion>,
    pub outcome: Outcome,
}

/// A batch (`PmtInf`) and its outcome.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BatchReport {
    /// `PmtInfId`.
    pub id: String,
    /// The declared count and control sum.
    pub declared_totals: DeclaredTotals,
    /// Issues that rejected the whole batch.
    pub issues: Vec<Issue>,
    /// Counts of all its payments.
    pub totals: OutcomeCounts,
    /// In file order; empty if the payments were streamed to a sink.
    pub payments: Vec<PaymentReport>,
}

/// A file and its outcome.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImportReport {
    /// The file format.
    pub source: SourceFormat,
    /// `MsgId`.
    pub message_id: String,
    /// `CreDtTm`.
    pub created: Option<String>,
    /// `InitgPty`.
    pub initiator: Party,
    /// The count and control sum declared in the group header.
    pub declared_totals: DeclaredTotals,
    /// Issues that rejected the whole file.
    pub issues: Vec<Issue>,
    /// Identifies this file in a [`Confirmation`](crate::Confirmation).
    pub confirmation_code: u32,
    /// Counts of all its payments.
    pub totals: OutcomeCounts,
    /// In file order; empty if the batches were streamed to a sink.
    pub batches: Vec<BatchReport>,
    /// Notes about skipped rows, accounts that differ from the mapping, and suspected duplicates that were
    /// paid.
    pub notes: Vec<String>,
    /// The number of accounts that the import opened.
    pub accounts_opened: u64,
}

/// The number of payments per outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OutcomeCounts {
    /// Booked by this import.
    pub settled: u64,
    /// Booked by an earlier import.
    pub already_settled: u64,
    /// Rejected.
    pub refused: u64,
    /// Outcome unknown.
    pub pending: u64,
    /// Not due yet, whether scheduled or not.
    pub not_due: u64,
}

impl OutcomeCounts {
    /// Adds one payment.
    pub fn record(&mut self, outcome: &Outcome) {
        match outcome {
            Outcome::Settled => self.settled += 1,
            Outcome::AlreadySettled => self.already_settled += 1,
            Outcome::Refused(_) => self.refused += 1,
            Outcome::Pending | Outcome::Waiting => self.pending += 1,
            Outcome::NotDue(_) | Outcome::Scheduled(_) | Outcome::AlreadyScheduled(_) => self.not_due += 1,
        }
    }

    #[must_use]
    pub fn total(&self) -> u64 {
        self.settled + self.already_settled + self.refused + self.pending + self.not_due
    }

    /// The number of payments booked by this or an earlier import.
    #[must_use]
    pub fn accepted(&self) -> u64 {
        self.settled + self.already_settled
    }
}

impl BatchReport {
    /// Counts over the batch's payments.
    #[must_use]
    pub fn totals(&self) -> OutcomeCounts {
        self.totals
    }
}

impl ImportReport {
    /// Creates the report as it is before any payment has an outcome.
    pub fn new(file: &Initiation, confirmation_code: u32) -> Self {
        Self {
            source: file.source,
            message_id: file.message_id.clone(),
            created: file.created.clone(),
            initiator: file.initiator.clone(),
            declared_totals: file.declared_totals,
            issues: file.issues.clone(),
            confirmation_code,
            totals: OutcomeCounts::default(),
            batches: Vec::new(),
            notes: file.notes.clone(),
            accounts_opened: 0,
        }
    }

    /// Counts over all batches.
    #[must_use]
    pub fn totals(&self) -> OutcomeCounts {
        self.totals
    }

    /// Returns a JSON summary for scripts: the counts, and every rejection with its line, ids, code and
    /// message.
    #[must_use]
    pub fn to_json(&self) -> serde_json::Value {
        let totals = self.totals();
        let rejections: Vec<_> = self
            .batches
            .iter()
            .flat_map(|batch| batch.payments.iter().map(move |payment| (batch, payment)))
            .filter_map(|(batch, payment)| rejection_json(batch, payment))
            .collect();
        serde_json::json!({
            "message_id": self.message_id,
            "settled": totals.settled,
            "already_settled": totals.already_settled,
            "refused": totals.refused,
            "pending": totals.pending,
            "waiting": totals.not_due,
            "refusals": rejections,
            "notes": self.notes,
        })
    }
}

fn rejection_json(batch: &BatchReport, payment: &PaymentReport) -> Option<serde_json::Value> {
    let Outcome::Refused(issues) = &payment.outcome else {
        return None;
    };
    let reasons: Vec<_> = issues
        .iter()
        .map(|issue| {
            serde_json::json!({
                "line": issue.line, "path": issue.path, "code": issue.reason.code(), "text": issue.text,
            })
        })
        .collect();
    Some(serde_json::json!({
        "line": payment.line,
        "payment_information_id": batch.id,
        "instruction_id": payment.instruction_id,
        "end_to_end_id": payment.end_to_end_id,
        "amount": payment.amount.map(Decimal::to_text),
        "currency": payment.currency,
        "reasons": reasons,
    }))
}

/// Creates a rejection with a single issue.
pub fn rejected_outcome(line: u64, path: &str, reason: Reason, text: String) -> Outcome {
    Outcome::Refused(vec![Issue {
        line,
        path: path.to_owned(),
        reason,
        text,
    }])
}

/// Maps a ledger result to a reason and message. Returns `None` for the two results that mean success.
#[must_use]
pub fn rejection_reason(result: CreateTransferResult) -> Option<(Reason, String)> {
    use CreateTransferResult as R;
    let (reason, text) = match result {
        R::Created | R::Exists => return None,
        R::ExceedsCredits => (
            Reason::InsufficientFunds,
            "the debtor's account has insufficient funds",
        ),
        R::ExceedsDebits => (
            Reason::NotAllowedAmount,
            "the amount exceeds the credit limit of the creditor's account",
        ),
        R::DebitAccountAlreadyClosed => (Reason::ClosedAccount, "the debtor's account is closed"),
        R::CreditAccountAlreadyClosed => (Reason::ClosedCreditorAccount, "the creditor's account is closed"),
        R::DebitAccountNotFound => (
            Reason::InvalidDebtorAccount,
            "the debtor's account does not exist",
        ),
        R::CreditAccountNotFound => (
            Reason::InvalidCreditorAccount,
            "the creditor's account does not exist",
        ),
        R::AccountsMustBeDifferent => (
            Reason::InvalidCreditorAccount,
            "debtor and creditor are the same account",
        ),
        R::IdAlreadyFailed => (
            Reason::Narrative,
            "an earlier import rejected this payment; give it a new id to try again",
        ),
        R::ExistsWithDifferentFlags
        | R::ExistsWithDifferentPendingId
        | R::ExistsWithDifferentTimeout
        | R::ExistsWithDifferentNotBefore
        | R::ExistsWithDifferentDebitAccountId
        | R::ExistsWithDifferentCreditAccountId
        | R::ExistsWithDifferentAmount
        | R::ExistsWithDifferentUserData128
        | R::ExistsWithDifferentUserData64
        | R::ExistsWithDifferentUserData32
        | R::ExistsWithDifferentLedger
        | R::ExistsWithDifferentCode
        | R::ExistsWithDifferentMetadata => {
            let text = "a payment with the same id but different content is already booked";
            return Some((Reason::Duplicate, format!("{text} ({result})")));
        }
        R::OverflowsDebitsPosted | R::OverflowsCreditsPosted | R::OverflowsDebits | R::OverflowsCredits => {
            (Reason::NotAllowedAmount, "the account's totals would overflow")
        }
        other => {
            return Some((
                Reason::Narrative,
                format!("the ledger rejected the payment: {other}"),
            ));
        }
    };
    Some((reason, text.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_result_of_the_ledger_is_either_settled_or_has_a_reason() {
        for result in CreateTransferResult::ALL {
            let settled = matches!(
                result,
                CreateTransferResult::Created | CreateTransferResult::Exists
            );
            assert_eq!(rejection_reason(*result).is_none(), settled, "{result}");
            if result.name().starts_with("exists_with_different") {
                assert_eq!(
                    rejection_reason(*result).map(|r| r.0),
                    Some(Reason::Duplicate),
                    "{result}"
                );
            }
        }
    }

    #[test]
    fn reason_codes_are_unique() {
        let mut codes: Vec<_> = Reason::ALL.iter().map(|reason| reason.code()).collect();
        codes.sort_unstable();
        codes.dedup();
        assert_eq!(codes.len(), Reason::ALL.len());
    }
}
