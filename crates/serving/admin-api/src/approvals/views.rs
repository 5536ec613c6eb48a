//! Proposals as the API shows them.

use crate::shared::user_name;
use api::error::ApiError;
use api::service::state::ApiState;
use api_types::approvals::{ProposalList, ProposedChange, ProposedTotal, ProposedTransfer, StoredProposal};
use api_types::values::{Decimal, Uint64};
use controls_state::{Content, Difference, ProposalStatus, Reason};
use gateway::VisibleProposal;
use ledger::DatedTransfer;
use serde_json::Value;

const TRANSFERS_PER_PAGE: usize = 100;

pub(super) fn proposal_list(state: &ApiState, proposals: &[VisibleProposal]) -> ProposalList {
    let proposals = proposals.iter().map(|it| proposal_summary(state, it)).collect();
    ProposalList { proposals }
}

fn proposal_summary(state: &ApiState, visible: &VisibleProposal) -> StoredProposal {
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
        amount: Decimal(*amount),
    };
    let (kind, file_sha256) = match &proposal.request.content {
        Content::Transfers { .. } => ("transfers", None),
        Content::PaymentFile { sha256, .. } => ("payment_file", shown.map(|_| sha256.clone())),
        Content::Access(_) => ("access", None),
        Content::Setting(_) => ("controls", None),
        Content::External { .. } => ("external", None),
    };
    let is_open =
        visible.status == ProposalStatus::Pending || proposal.is_payable(state.gateway.ledger_time());
    StoredProposal {
        id: Uint64(proposal.id),
        status: visible.status,
        kind: kind.to_owned(),
        reason: match proposal.request.reason {
            _ if !visible.shows_reason => "review",
            Reason::Review => "review",
            Reason::Amount => "amount",
            Reason::DailyTotal => "daily_total",
            Reason::ProtectedChange => "protected_change",
        }
        .to_owned(),
        maker: user_name(&access, proposal.maker).unwrap_or_default(),
        created: Uint64(proposal.created_at),
        expires: Uint64(match visible.shows_reason {
            true => proposal.expires_at(),
            false => proposal.undisclosed_expiry(state.gateway.ledger_time()),
        }),
        hash: shown.map(|it| it.request.hash.clone()),
        obstacle: visible.obstacle.clone(),
        decided_by: decision
            .filter(|_| visible.shows_reason)
            .and_then(|it| user_name(&access, it.by)),
        decided: decision.map(|it| Uint64(it.at)),
        note: decision.map(|it| it.note.clone()).filter(|note| !note.is_empty()),
        key_part: visible.approver_part.clone(),
        file_sha256,
        cutoff: shown.and_then(|it| it.request.content.cutoff()).map(Uint64),
        changes: shown
            .into_iter()
            .flat_map(|it| &it.differences)
            .map(item)
            .collect(),
        transfer_count: shown.map_or(0, |it| it.transfer_count as u32),
        totals: shown.into_iter().flat_map(|it| &it.totals).map(total).collect(),
        awaits_repeat: (proposal.request.content.needs_repeat() && is_open).then_some(true),
        awaits_booking: visible.awaits_booking.then_some(true),
        refused: shown.map(|it| it.refused.clone()).unwrap_or_default(),
        refused_by: visible.refused_by.iter().copied().map(str::to_owned).collect(),
        transfers: Vec::new(),
    }
}

pub(super) fn proposal_with_content(
    state: &ApiState,
    visible: &VisibleProposal,
    offset: usize,
) -> Result<StoredProposal, ApiError> {
    let mut view = proposal_summary(state, visible);
    let change = |it: &Difference| ProposedChange {
        item: it.item.clone(),
        before: readable(&it.before),
        after: readable(&it.after),
    };
    view.changes = visible.effects.iter().map(change).collect();
    let transfers = state
        .gateway
        .controls
        .proposed_transfers(visible, offset..offset + TRANSFERS_PER_PAGE)?;
    let are_refunds = matches!(
        visible.proposal.request.content,
        Content::Transfers { is_refund: true, .. }
    );
    view.transfers = transfers
        .into_iter()
        .map(|it| proposed_transfer(it, are_refunds))
        .collect();
    let increases = visible
        .proposal
        .request
        .content
        .transfers()
        .into_iter()
        .flat_map(node::increases);
    let increases =
        std::collections::HashMap::<_, _>::from_iter(increases.map(|(hold, mark)| (hold.id.0, mark)));
    for transfer in &mut view.transfers {
        let mark = increases.get(&transfer.id.0);
        (transfer.added_amount, transfer.new_total) =
            mark.map(|it| (Decimal(it.added.0), Decimal(it.total.0))).unzip();
    }
    Ok(view)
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

fn proposed_transfer(
    (transfer, metadata, reference): (DatedTransfer, Option<Vec<u8>>, Option<String>),
    is_refund: bool,
) -> ProposedTransfer {
    ProposedTransfer {
        id: Decimal(transfer.id.0),
        debit_account_id: Decimal(transfer.debit_account_id.0),
        credit_account_id: Decimal(transfer.credit_account_id.0),
        amount: Decimal(transfer.amount.0),
        ledger: transfer.ledger.0,
        code: transfer.code.0.into(),
        flags: transfer
            .flags
            .iter_names()
            .map(|(name, _)| name.to_lowercase())
            .collect(),
        accounting_time: transfer
            .day()
            .map(|day| Uint64(u64::from(day.last_second()) * 1_000_000_000)),
        closing_entry: transfer.is_closing_entry(),
        added_amount: None,
        new_total: None,
        refund_of: is_refund.then_some(Decimal(transfer.user_data_128)),
        pending_id: Some(transfer.pending_id)
            .filter(|id| id.0 != 0)
            .map(|id| Decimal(id.0)),
        timestamp: Some(transfer.timestamp.0).filter(|time| *time != 0).map(Uint64),
        reference,
        metadata: metadata.map(|json| String::from_utf8_lossy(&wire::metadata::repaired(json)).into_owned()),
    }
}
