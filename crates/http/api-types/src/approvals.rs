//! Approval rules and proposals.

use crate::values::{Decimal, MinorUnits, Note, ShortText, Uint64};
pub use controls_state::ProposalStatus;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The new approval rules.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SetApprovalRules {
    /// Whether approval is on. Changes to access, keys and settings then always need it.
    pub enabled: bool,
    /// The limits for transfers, at most one rule per ledger. In any other ledger, every transfer needs approval.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rules: Option<Vec<NewAmountRule>>,
}

/// The limits in one ledger, in minor units. It needs a limit, or `unlimited`.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewAmountRule {
    /// The ledger's number.
    pub ledger: u32,
    /// A transfer of more than this needs approval.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub amount_max: Option<MinorUnits>,
    /// A transfer needs approval if it would take its maker's total for the UTC day above this.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub daily_total_max: Option<MinorUnits>,
    /// The names of service accounts to which the rule does not apply.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub exempt: Option<Vec<ShortText>>,
    /// Whether one person may move any amount.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unlimited: Option<bool>,
}

/// The approval rules.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ApprovalRulesInForce {
    /// Whether approval is on.
    pub enabled: bool,
    /// The limits for transfers, by ledger.
    pub rules: Vec<StoredAmountRule>,
    /// The ledgers without a limit, because they were in use without a rule before an upgrade. A rule ends that.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unconfirmed_ledgers: Vec<u32>,
    /// The names of the enabled people with the role approver.
    pub approvers: std::collections::BTreeSet<String>,
}

/// The limits in one ledger, in minor units.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct StoredAmountRule {
    /// The ledger's number.
    pub ledger: u32,
    /// A transfer of more than this needs approval.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    pub amount_max: Option<Decimal>,
    /// A transfer needs approval if it would take its maker's total for the UTC day above this.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    pub daily_total_max: Option<Decimal>,
    /// The names of service accounts to which the rule does not apply.
    pub exempt: Vec<String>,
    /// Whether one person may move any amount.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unlimited: bool,
}

/// Something outside the ledger that waits for approval.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ProposeChange {
    /// `live_settings`: the version in etcd that the nodes do not apply yet. `data_key`: the staged key.
    #[schemars(with = "String", extend("enum" = [ChangeSubject::LiveSettings, ChangeSubject::DataKey]))]
    pub subject: ChangeSubject,
}

/// An approval.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ApproveProposal {
    /// The `hash` of the proposal that you reviewed.
    pub hash: ShortText,
}

/// A rejection or a withdrawal.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RejectProposal {
    /// Why, in at most 1,000 characters. It stays in the journal, so leave out personal data.
    pub reason: Note,
}

/// Proposals, without their transfers and the text of their changes.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ProposalList {
    /// Newest first. Only the last 1,000 finished proposals are listed.
    pub proposals: Vec<StoredProposal>,
}

/// A request that needs, or needed, a second person.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct StoredProposal {
    /// The proposal's number.
    pub id: Uint64,
    /// `pending`, `approved`, `rejected`, `withdrawn`, `expired`, or `outdated` if something that it depends on changed.
    #[schemars(with = "String")]
    pub status: ProposalStatus,
    /// `transfers`, `payment_file`, `access`, `controls` or `external`.
    pub kind: String,
    /// `amount`, `daily_total`, `protected_change` or `review`. A maker who sent `Shanraq-Review: true` always sees `review`.
    pub reason: String,
    /// The name of the user who made the request.
    pub maker: String,
    /// In nanoseconds since 1970.
    pub created: Uint64,
    /// When it expires, in nanoseconds since 1970. An approved payment file must be uploaded again by then.
    pub expires: Uint64,
    /// The SHA-256 hash of the content, which an approval must quote. Absent if you may not read the content.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hash: Option<String>,
    /// Why you cannot approve it. Absent if you can.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub obstacle: Option<String>,
    /// The name of the user who decided.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub decided_by: Option<String>,
    /// When it ended, in nanoseconds since 1970.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub decided: Option<Uint64>,
    /// The reason for a rejection, what made it outdated, or why an approved file can no longer be paid.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    /// The last 32 characters of a new key or invitation. Only its approver sees them, for 24 hours.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key_part: Option<String>,
    /// The SHA-256 hash of the payment file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub file_sha256: Option<String>,
    /// For the close of a period: its cut-off, in nanoseconds since 1970. Review `getCloseChecklist` before you approve.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cutoff: Option<Uint64>,
    /// What changes.
    pub changes: Vec<ProposedChange>,
    /// The number of proposed transfers.
    pub transfer_count: u32,
    /// The sum of their amounts in each ledger.
    pub totals: Vec<ProposedTotal>,
    /// Present and true while approved transfers are not known to be booked, because a shard was unavailable. The
    /// ledger retries until the proposal expires. Transfers that a restore has lost need a replay.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub awaits_booking: Option<bool>,
    /// True while the change has not been made, if its maker must repeat the request after the approval.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub awaits_repeat: Option<bool>,
    /// The approved transfers that the ledger refused: how many had each result.
    pub refused: BTreeMap<String, u32>,
    /// The controls that refused any of the kept transfers: `limit`, or `compliance` for a freeze or a hit. Lists omit it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub refused_by: Vec<String>,
    /// Up to 100 transfers. A finished proposal may keep only its first 10.
    pub transfers: Vec<ProposedTransfer>,
}

/// One thing that a proposal changes.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ProposedChange {
    /// What changes, such as `user anna` or `policies`.
    pub item: String,
    /// Lines of text. Empty if the item did not exist, and in a list.
    pub before: String,
    /// Lines of text. Empty if the item is removed, and in a list.
    pub after: String,
}

/// The sum of a proposal's amounts in one ledger.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ProposedTotal {
    /// The ledger's number.
    pub ledger: u32,
    /// In minor units.
    #[schemars(with = "String")]
    pub amount: Decimal,
}

/// A proposed transfer.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ProposedTransfer {
    /// The transfer's id.
    #[schemars(with = "String")]
    pub id: Decimal,
    /// The account that pays.
    #[schemars(with = "String")]
    pub debit_account_id: Decimal,
    /// The account that receives.
    #[schemars(with = "String")]
    pub credit_account_id: Decimal,
    /// In minor units. For a balancing transfer, the upper limit.
    #[schemars(with = "String")]
    pub amount: Decimal,
    /// The ledger's number.
    pub ledger: u32,
    /// The transfer's code.
    pub code: u32,
    /// The names of its flags.
    pub flags: Vec<String>,
    /// The hold that it posts or voids.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    pub pending_id: Option<Decimal>,
    /// The transfer that it refunds.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    pub refund_of: Option<Decimal>,
    /// For a hold that increases another: how much it adds, in minor units.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    pub added_amount: Option<Decimal>,
    /// With `added_amount`: the most that one of its accounts then pays or receives in the whole payment, including captures.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    pub new_total: Option<Decimal>,
    /// When a scheduled transfer is due, or the time of an imported one, in nanoseconds since 1970.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timestamp: Option<Uint64>,
    /// The last second of the accounting date that it states, in nanoseconds since 1970.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub accounting_time: Option<Uint64>,
    /// Whether it is marked as a closing entry, which fiscal statements leave out.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub closing_entry: bool,
    /// The payment's reference. A transaction has it on its first leg.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reference: Option<String>,
    /// The metadata, as JSON text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata: Option<String>,
}

named_enum! {
    /// Something that needs approval but is stored outside the ledger.
    ChangeSubject {
        LiveSettings = "live_settings",
        DataKey = "data_key",
    }
}
