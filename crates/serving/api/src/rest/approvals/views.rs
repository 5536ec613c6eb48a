//! Proposals as the API shows them.

use crate::error::ApiError;
use crate::rest::cases::user_name;
use crate::service::number::Uint64;
use crate::service::state::ApiState;
use auth::VisibleProposal;
use controls::{Content, Difference};
use ledger::Transfer;
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::Value;
use std::collections::BTreeMap;

const TRANSFERS_PER_PAGE: usize = 100;

/// Proposals, without their transfers and the text of their changes.
#[derive(Serialize, JsonSchema)]
pub(in crate::rest) struct ProposalList {
    /// Newest first. Only the last 1,000 finished proposals are listed.
    proposals: Vec<StoredProposal>,
}

/// A request that needs, or needed, a second person.
#[derive(Serialize, JsonSchema)]
pub(in crate::rest) struct StoredProposal {
    /// The proposal's number.
    id: Uint64,
    /// `pending`, `approved`, `rejected`, `withdrawn`, `expired`, or `outdated` if something that it depends on changed.
    status: &'static str,
    /// `transfers`, `payment_file`, `access`, `controls` or `external`.
    kind: &'static str,
    /// `amount`, `daily_total` or `protected_change`.
    #[schemars(with = "String")]
    reason: controls::Reason,
    /// The name of the user who made the request.
    maker: String,
    /// In nanoseconds since 1970.
    created: Uint64,
    /// When it expires, in nanoseconds since 1970. An approved payment file must be uploaded again by then.
    expires: Uint64,
    /// The SHA-256 hash of the content, which an approval must quote. Absent if you may not read the content.
    #[serde(skip_serializing_if = "Option::is_none")]
    hash: Option<String>,
    /// Why you cannot approve it. Absent if you can.
    #[serde(skip_serializing_if = "Option::is_none")]
    obstacle: Option<String>,
    /// The name of the user who decided.
    #[serde(skip_serializing_if = "Option::is_none")]
    decided_by: Option<String>,
    /// When it ended, in nanoseconds since 1970.
    #[serde(skip_serializing_if = "Option::is_none")]
    decided: Option<Uint64>,
    /// The reason for a rejection, what made it outdated, or why an approved file can no longer be paid.
    #[serde(skip_serializing_if = "Option::is_none")]
    note: Option<String>,
    /// The last 32 characters of a new key or invitation. Only its approver sees them, for 24 hours.
    #[serde(skip_serializing_if = "Option::is_none")]
    key_part: Option<String>,
    /// The SHA-256 hash of the payment file.
    #[serde(skip_serializing_if = "Option::is_none")]
    file_sha256: Option<String>,
    /// What changes.
    changes: Vec<ProposedChange>,
    /// The number of proposed transfers.
    transfer_count: u32,
    /// The sum of their amounts in each ledger.
    totals: Vec<ProposedTotal>,
    /// The approved transfers that the ledger refused: how many had each result.
    refused: BTreeMap<String, u32>,
    /// Up to 100 transfers. A finished proposal may keep only its first 10.
    transfers: Vec<ProposedTransfer>,
}

/// One thing that a proposal changes.
#[derive(Serialize, JsonSchema)]
struct ProposedChange {
    /// What changes, such as `user anna` or `policies`.
    item: String,
    /// Lines of text. Empty if the item did not exist, and in a list.
    before: String,
    /// Lines of text. Empty if the item is removed, and in a list.
    after: String,
}

/// The sum of a proposal's amounts in one ledger.
#[derive(Serialize, JsonSchema)]
struct ProposedTotal {
    /// The ledger's number.
    ledger: u32,
    /// In minor units.
    amount: String,
}

/// A proposed transfer.
#[derive(Serialize, JsonSchema)]
struct ProposedTransfer {
    /// The transfer's id.
    id: String,
    /// The account that pays.
    debit_account_id: String,
    /// The account that receives.
    credit_account_id: String,
    /// In minor units. For a balancing transfer, the upper limit.
    amount: String,
    /// The ledger's number.
    ledger: u32,
    /// The transfer's code.
    code: u32,
    /// The names of its flags.
    flags: Vec<String>,
    /// The hold that it posts or voids.
    #[serde(skip_serializing_if = "Option::is_none")]
    pending_id: Option<String>,
    /// The transfer that it refunds.
    #[serde(skip_serializing_if = "Option::is_none")]
    refund_of: Option<String>,
    /// When a scheduled transfer is due, or the time of an imported one, in nanoseconds since 1970.
    #[serde(skip_serializing_if = "Option::is_none")]
    timestamp: Option<Uint64>,
    /// The metadata, as JSON text.
    #[serde(skip_serializing_if = "Option::is_none")]
    metadata: Option<String>,
}

impl ProposalList {
    pub(super) fn new(state: &ApiState, proposals: &[VisibleProposal]) -> Self {
        let proposals = proposals
            .iter()
            .map(|it| StoredProposal::summary(state, it))
            .collect();
        Self { proposals }
    }
}

impl StoredProposal {
    fn summary(state: &ApiState, visible: &VisibleProposal) -> Self {
        let (proposal, access) = (&visible.proposal, state.gateway.access());
        let (decision, shown) = (
            proposal.decision.as_ref(),
            visible.shows_content.then_some(proposal),
        );
        let item = |difference: &Difference| ProposedChange {
            item: difference.item.clone(),
            before: String::new(),
            after: String::new(),
        };
        let total = |(ledger, amount): (&u32, &u128)| ProposedTotal {
            ledger: *ledger,
            amount: amount.to_string(),
        };
        let (kind, file_sha256) = match &proposal.request.content {
            Content::Transfers { .. } => ("transfers", None),
            Content::PaymentFile { sha256, .. } => ("payment_file", shown.map(|_| sha256.clone())),
            Content::Access(_) => ("access", None),
            Content::Setting(_) => ("controls", None),
            Content::External { .. } => ("external", None),
        };
        Self {
            id: Uint64(proposal.id),
            status: visible.status.name(),
            kind,
            reason: proposal.request.reason,
            maker: user_name(&access, proposal.maker).unwrap_or_default(),
            created: Uint64(proposal.created_at),
            expires: Uint64(proposal.expires_at()),
            hash: shown.map(|it| it.request.hash.clone()),
            obstacle: visible.obstacle.clone(),
            decided_by: decision.and_then(|it| user_name(&access, it.by)),
            decided: decision.map(|it| Uint64(it.at)),
            note: decision.map(|it| it.note.clone()).filter(|note| !note.is_empty()),
            key_part: visible.approver_part.clone(),
            file_sha256,
            changes: shown
                .into_iter()
                .flat_map(|it| &it.differences)
                .map(item)
                .collect(),
            transfer_count: shown.map_or(0, |it| it.transfer_count as u32),
            totals: shown.into_iter().flat_map(|it| &it.totals).map(total).collect(),
            refused: shown.map(|it| it.refused.clone()).unwrap_or_default(),
            transfers: Vec::new(),
        }
    }

    pub(super) fn with_content(
        state: &ApiState,
        visible: &VisibleProposal,
        offset: usize,
    ) -> Result<Self, ApiError> {
        let mut view = Self::summary(state, visible);
        for (change, difference) in view.changes.iter_mut().zip(&visible.proposal.differences) {
            (change.before, change.after) = (readable(&difference.before), readable(&difference.after));
        }
        let transfers = state
            .gateway
            .proposed_transfers(visible, offset..offset + TRANSFERS_PER_PAGE)?;
        let are_refunds = matches!(
            visible.proposal.request.content,
            Content::Transfers { is_refund: true, .. }
        );
        view.transfers = transfers
            .into_iter()
            .map(|it| proposed_transfer(it, are_refunds))
            .collect();
        Ok(view)
    }
}

/// Puts a JSON object on several lines, so that a difference of lines is useful. An identity provider's encrypted
/// client secret is shortened to its end, which still shows whether it changes.
fn readable(text: &str) -> String {
    let Ok(mut value @ Value::Object(_)) = serde_json::from_str(text) else {
        return text.to_owned();
    };
    if let Some(Value::String(secret)) = value.pointer_mut("/sign_on/secret") {
        *secret = format!(
            "(encrypted, ends in {})",
            secret.get(secret.len().saturating_sub(6)..).unwrap_or_default()
        );
    }
    format!("{value:#}")
}

fn proposed_transfer((transfer, metadata): (Transfer, Option<Vec<u8>>), is_refund: bool) -> ProposedTransfer {
    ProposedTransfer {
        id: transfer.id.to_string(),
        debit_account_id: transfer.debit_account_id.to_string(),
        credit_account_id: transfer.credit_account_id.to_string(),
        amount: transfer.amount.0.to_string(),
        ledger: transfer.ledger.0,
        code: transfer.code.0.into(),
        flags: transfer
            .flags
            .iter_names()
            .map(|(name, _)| name.to_lowercase())
            .collect(),
        refund_of: is_refund.then(|| transfer.user_data_128.to_string()),
        pending_id: Some(transfer.pending_id)
            .filter(|id| id.0 != 0)
            .map(|id| id.to_string()),
        timestamp: Some(transfer.timestamp.0).filter(|time| *time != 0).map(Uint64),
        metadata: metadata.map(|json| String::from_utf8_lossy(&json).into_owned()),
    }
}
