//! The payments that a case cites, as far as the caller may read them.

use api::error::ApiError;
use api::service::call::Call;
use api::service::state::ApiState;
use api_types::compliance::cases::CasePayment;
use api_types::transfers::StoredTransfer;
use api_types::values::Uint64;
use controls_state::compliance::ComplianceCase;
use ledger::{EVENTS_PER_REQUEST_MAX, TransferId};
use serde::Deserialize as _;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// Reads transfers under the caller's permission for `lookupTransfers`, and in that operation's form.
pub(super) async fn look_up_transfers(
    state: &ApiState,
    call: &Call,
    ids: &[TransferId],
) -> Result<Vec<Value>, ApiError> {
    let (reads, mut transfers) = (&state.gateway.reads, Vec::new());
    let request = gateway::Request {
        action: state.operations.action_named("lookupTransfers"),
        ..call.auth_request()
    };
    for ids in ids.chunks(EVENTS_PER_REQUEST_MAX) {
        let found = reads.lookup_transfers(request, ids.to_vec()).await?;
        for transfer in reads.with_payment_facts(request, found).await?.into_inner().items {
            transfers.push(json!(api::views::transfer(transfer)?));
        }
    }
    Ok(transfers)
}

/// The payments of a monitoring case, by id. A sanctions hit has none, because its payments were stopped.
pub(super) async fn of_case(
    state: &ApiState,
    call: &Call,
    case: &ComplianceCase,
) -> Result<BTreeMap<u128, CasePayment>, ApiError> {
    let mut payments = BTreeMap::new();
    if case.evidence.is_some() {
        return Ok(payments);
    }
    let ids: BTreeSet<u128> = case
        .observations
        .iter()
        .flat_map(|it| &it.transfers)
        .copied()
        .collect();
    let ids: Vec<TransferId> = ids.into_iter().map(TransferId).collect();
    // The case must stay workable for a caller who may not read transfers, and while a shard is down.
    for json in look_up_transfers(state, call, &ids).await.unwrap_or_default() {
        let transfer = StoredTransfer::deserialize(&json).or(Err(ApiError::Internal))?;
        let payment = CasePayment {
            id: transfer.id,
            timestamp: Uint64(u64::try_from(transfer.timestamp.0).or(Err(ApiError::Internal))?),
            ledger: transfer.ledger,
            amount: transfer.amount,
            debit_account_id: transfer.debit_account_id,
            credit_account_id: transfer.credit_account_id,
            debtor: transfer.facts.details.debtor,
            creditor: transfer.facts.details.creditor,
        };
        payments.insert(payment.id.0, payment);
    }
    Ok(payments)
}
