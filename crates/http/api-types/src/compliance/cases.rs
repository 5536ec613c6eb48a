//! The cases of the compliance staff.

use crate::compliance::screening::{ListEdition, SanctionsHit};
use crate::payments::Party;
use crate::values::{CaseNote, Decimal, Note, ShortText, Uint64};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Compliance cases.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ComplianceCaseList {
    /// Newest first.
    pub cases: Vec<CaseSummary>,
    /// The `before` of the next page, if there is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_before: Option<Uint64>,
}

/// A sanctions hit or a suspicious pattern.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct CaseSummary {
    /// The case's number.
    pub id: Uint64,
    /// `sanctions_hit`, `dismissed_hit`, or the monitoring rule that opened the case, such as `fan_in`.
    pub kind: String,
    /// The other monitoring rules whose alerts have joined the case.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub other_rules: Vec<String>,
    /// How far the case has come.
    #[schemars(with = "String", extend("enum" = ["open", "escalated", "cleared", "confirmed"]))]
    pub status: CaseStatus,
    /// In nanoseconds since 1970.
    pub opened: Uint64,
    /// The user who works on it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub assignee: Option<String>,
    /// For a sanctions hit: the name as it was submitted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// What happened first.
    pub detail: String,
    /// The first account that it involved.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub account_id: Option<Decimal>,
    /// How often it happened.
    pub observation_count: Uint64,
}

/// A compliance case with its evidence and history.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct CaseDetails {
    #[serde(flatten)]
    pub summary: CaseSummary,
    /// For a sanctions hit: the metadata field that held the name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub field: Option<String>,
    /// For a sanctions hit: the JSON text of the metadata in which the name first appeared.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata: Option<String>,
    /// For a sanctions hit: the account number to which a decision applies. Without one, it applies to the accounts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub account_number: Option<String>,
    /// The other cases that confirmed the same name or list entry. They may no longer be stored.
    #[serde(default)]
    pub confirmed_cases: Vec<Uint64>,
    /// For a hit on an account's holder: the customer whom a confirmation freezes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub customers: Vec<super::customers::Customer>,
    /// The list entries that matched, best first.
    pub hits: Vec<SanctionsHit>,
    /// The lists that were in force when the case was opened.
    pub lists: Vec<ListEdition>,
    /// The first 100 occurrences of each rule, oldest first.
    pub observations: Vec<CaseObservation>,
    /// What people did, oldest first.
    pub history: Vec<CaseHistoryItem>,
}

/// One occurrence of what a case is about.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct CaseObservation {
    /// In nanoseconds since 1970.
    pub timestamp: Uint64,
    /// What happened.
    pub detail: String,
    /// The accounts involved.
    pub account_ids: Vec<Decimal>,
    /// The transfers involved.
    pub transfer_ids: Vec<Decimal>,
    /// The monitoring rule that matched, unless it is the case's `kind`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rule: Option<String>,
    /// For a monitoring alert: those of the transfers that you may look up. It is empty while they cannot be read.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub payments: Vec<CasePayment>,
}

/// A booked transfer that an alert cites.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct CasePayment {
    /// The transfer's id.
    pub id: Decimal,
    /// In nanoseconds since 1970.
    pub timestamp: Uint64,
    /// The ledger of both accounts.
    pub ledger: u32,
    /// In minor units.
    pub amount: Decimal,
    /// The account that paid.
    pub debit_account_id: Decimal,
    /// The account that was paid.
    pub credit_account_id: Decimal,
    /// The payer that the payment states.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub debtor: Option<Party>,
    /// The payee that the payment states.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub creditor: Option<Party>,
}

/// A step that somebody took in a case.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct CaseHistoryItem {
    /// In nanoseconds since 1970.
    pub timestamp: Uint64,
    /// `assign`, `comment`, `escalate`, `clear`, `confirm` or `reopen`.
    pub step: String,
    /// Who took it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// Who was given the case.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub assignee: Option<String>,
    /// The comment or the reason.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}

/// A step in the work on a case.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TakeCaseStep {
    /// `clear` closes the case as a false alarm and ends its freezes. `confirm` closes an escalated case and keeps them.
    /// `reopen` withdraws the confirmation of a sanctions hit.
    #[schemars(extend("enum" = ["assign", "comment", "escalate", "clear", "confirm", "reopen"]))]
    pub step: String,
    /// For `assign`: the user who will work on the case.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub assignee: Option<ShortText>,
    /// The comment or the reason, in at most 4,000 characters. Every step but `assign` needs it. Stored encrypted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub note: Option<CaseNote>,
    /// For `clear` and `confirm`: the case's `observation_count` when you read it. The step is refused if that has changed.
    /// Without it, the step is refused if an alert has joined the case since the last step.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub observation_count: Option<Uint64>,
}

/// Cleared sanctions hits.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ClearanceList {
    /// Newest case first.
    pub clearances: Vec<Clearance>,
    /// The `before` of the next page, if there is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_before: Option<Uint64>,
}

/// A sanctions hit that was cleared for one party. Once its case is no longer stored, only `id` and the revocation are shown.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Clearance {
    /// The case's number.
    pub id: Uint64,
    /// The cleared name, unless it was erased.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The account number with which the name is cleared, followed by its bank unless it is an IBAN.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub account_number: Option<String>,
    /// The accounts for which the name is cleared. Empty if it is cleared with an account number.
    pub account_ids: Vec<Decimal>,
    /// In nanoseconds since 1970.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cleared: Option<Uint64>,
    /// Who cleared the hit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cleared_by: Option<String>,
    /// When the clearance ended, in nanoseconds since 1970.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub revoked: Option<Uint64>,
    /// Who revoked it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub revoked_by: Option<String>,
    /// Why it was revoked.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

/// The reason for revoking a clearance.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RevokeClearance {
    /// At most 1,000 characters. It stays in the journal, so leave out personal data.
    pub reason: Note,
}

/// How many payments or accounts had no name to screen.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct NameCount {
    /// When counting began, in nanoseconds since 1970.
    pub since: Uint64,
    /// All that were counted.
    pub total: Uint64,
    /// Those without a name.
    pub unnamed: Uint64,
}

named_enum! {
    /// How far a case has come.
    CaseStatus {
        Open = "open",
        Escalated = "escalated",
        Cleared = "cleared",
        Confirmed = "confirmed",
    }
}
