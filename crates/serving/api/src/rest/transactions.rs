//! Handlers that capture, void, refund or reverse a whole transaction. Each books a transaction of its own, and the
//! HTTP status says whether it did.

use crate::error::ApiError;
use crate::operations::RequiredNode::Writer;
use crate::operations::{Operation, RequiredShard, RestBinding, SMALL_BODY_BYTES_MAX};
use crate::rest::body::Path as BodyPath;
use crate::rest::endpoint::Endpoint;
use crate::rest::input::Input;
use crate::rest::params;
use crate::rest::reply::RestResult;
use crate::rest::requests::ParsedTransaction;
use crate::rest::transfers::{BOOKED, FollowUpCall, follow_up_response};
use crate::service::call::Call;
use crate::service::state::{ApiState, split_transaction};
use api_types::transactions::{
    AccountAmount, CaptureTransaction, RefundTransaction, TransferAmount, VoidTransaction,
};
use api_types::transfers::{Booking, CreateReversal};
use api_types::values::MinorUnits;
use auth::{KeyScope, PaymentText, Permission, Portion, action};
use ledger::{AccountId, Amount, Transfer, TransferFlags, TransferId};

const RELEASED: (u16, &str) = (201, "This request released the money.");

#[rustfmt::skip]
pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        Operation::new(Writer, Permission::Post, "reverseTransaction", "Atomically refund all of a transaction that has not been refunded yet.")
            .on_shard(RequiredShard::Any).with_targets(action::TRANSFERS).equivalent_to(&action::CREATE_TRANSFERS).changes_state()
            .rest(RestBinding::new("POST", "/v1/transactions/{id}/reversal")
                .max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["TransactionId", "IdempotencyKey"]).books(&[BOOKED]))
            .handler(reverse_transaction),
        Operation::new(Writer, Permission::Post, "captureTransaction", "Atomically post all or part of a held transaction, and release the rest.")
            .on_shard(RequiredShard::Any).with_targets(action::TRANSFERS).equivalent_to(&action::CREATE_TRANSFERS).changes_state()
            .rest(RestBinding::new("POST", "/v1/transactions/{id}/capture")
                .parameters(&["TransactionId", "IdempotencyKey"]).books(&[BOOKED]))
            .handler(capture_transaction),
        Operation::new(Writer, Permission::Post, "voidTransaction", "Atomically release a held transaction.")
            .on_shard(RequiredShard::Any).with_targets(action::TRANSFERS).equivalent_to(&action::CREATE_TRANSFERS).changes_state()
            .rest(RestBinding::new("POST", "/v1/transactions/{id}/void")
                .max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["TransactionId", "IdempotencyKey"]).books(&[RELEASED]))
            .handler(void_transaction),
        Operation::new(Writer, Permission::Post, "refundTransaction", "Atomically refund part of a transaction: one amount, or one for each account or transfer.")
            .on_shard(RequiredShard::Any).with_targets(action::TRANSFERS).equivalent_to(&action::CREATE_TRANSFERS).changes_state()
            .rest(RestBinding::new("POST", "/v1/transactions/{id}/refunds")
                .parameters(&["TransactionId", "IdempotencyKey"]).books(&[BOOKED]))
            .handler(refund_transaction),
    ]
}

/// The linked transfers or holds of a new transaction, and its text.
pub(super) fn legs_and_text(
    state: &ApiState,
    parsed: &ParsedTransaction,
) -> Result<(Vec<Transfer>, PaymentText), ApiError> {
    let mut legs = split_transaction(&state.gateway, &parsed.head, &parsed.postings)?;
    if let Some(timeout) = parsed.hold_timeout {
        for leg in &mut legs {
            leg.flags |= TransferFlags::PENDING;
            leg.timeout = timeout;
        }
    }
    let text = PaymentText {
        metadata: parsed.metadata.clone(),
        reference: parsed.reference.clone(),
    };
    Ok((legs, text))
}

fn portion(
    amount: Option<MinorUnits>,
    accounts: Option<Vec<AccountAmount>>,
    transfers: Option<Vec<TransferAmount>>,
) -> Result<Portion, ApiError> {
    let by_account = |it: AccountAmount| (AccountId(it.account_id.0), Amount(it.amount.0));
    let by_leg = |it: TransferAmount| (TransferId(it.transfer_id.0), Amount(it.amount.0));
    match (amount, accounts, transfers) {
        (None, None, None) => Ok(Portion::All),
        (Some(amount), None, None) => Ok(Portion::Total(Amount(amount.0))),
        (None, Some(listed), None) => Ok(Portion::Accounts(listed.into_iter().map(by_account).collect())),
        (None, None, Some(listed)) => Ok(Portion::Legs(listed.into_iter().map(by_leg).collect())),
        (amount, ..) => {
            let field = if amount.is_some() { "amount" } else { "accounts" };
            let detail = "must be the only one of `amount`, `accounts` and `transfers`";
            Err(BodyPath::Key(&BodyPath::Root, field).invalid(detail))
        }
    }
}

async fn capture_transaction(
    state: ApiState,
    call: Call,
    mut input: Input<CaptureTransaction>,
) -> RestResult<Booking> {
    let original = params::path_id(&input.path_value)?;
    let body = input.read(&state, &call).await?.parse_with_nulls()?;
    let portion = portion(body.amount, body.accounts, body.transfers)?;
    let origin = FollowUpCall {
        state: &state,
        call: &call,
        headers: &input.headers,
        original,
    };
    let capture = origin
        .follow_up(KeyScope::CaptureOrVoid, body.id, body.metadata)
        .await?;
    let result = state
        .gateway
        .capture_transaction(call.auth_request(), original, &portion, &capture)
        .await?;
    follow_up_response(capture.id, &result)
}

async fn void_transaction(
    state: ApiState,
    call: Call,
    mut input: Input<VoidTransaction>,
) -> RestResult<Booking> {
    let original = params::path_id(&input.path_value)?;
    let body = input.read(&state, &call).await?.parse_with_nulls()?;
    let origin = FollowUpCall {
        state: &state,
        call: &call,
        headers: &input.headers,
        original,
    };
    let void = origin
        .follow_up(KeyScope::CaptureOrVoid, body.id, body.metadata)
        .await?;
    let result = state
        .gateway
        .void_transaction(call.auth_request(), original, &void)
        .await?;
    follow_up_response(void.id, &result)
}

async fn refund_transaction(
    state: ApiState,
    call: Call,
    mut input: Input<RefundTransaction>,
) -> RestResult<Booking> {
    let original = params::path_id(&input.path_value)?;
    let body = input.read(&state, &call).await?.parse_with_nulls()?;
    let portion = portion(body.amount, body.accounts, body.transfers)?;
    let origin = FollowUpCall {
        state: &state,
        call: &call,
        headers: &input.headers,
        original,
    };
    let refund = origin.follow_up(KeyScope::Refund, body.id, body.metadata).await?;
    let result = state
        .gateway
        .refund_transaction(call.auth_request(), original, &portion, &refund)
        .await?;
    follow_up_response(refund.id, &result)
}

async fn reverse_transaction(
    state: ApiState,
    call: Call,
    mut input: Input<CreateReversal>,
) -> RestResult<Booking> {
    let original = params::path_id(&input.path_value)?;
    let body = input.read(&state, &call).await?.parse_with_nulls()?;
    if body.whole_transaction == Some(false) {
        let detail = "must not be false here; use /v1/transactions/{id}/refunds to refund a part";
        return Err(BodyPath::Key(&BodyPath::Root, "whole_transaction").invalid(detail));
    }
    let origin = FollowUpCall {
        state: &state,
        call: &call,
        headers: &input.headers,
        original,
    };
    let reversal = origin.reversal(body).await?;
    let result = state
        .gateway
        .refund_transaction(call.auth_request(), original, &Portion::All, &reversal)
        .await?;
    follow_up_response(reversal.id, &result)
}
