//! Handlers for one transfer at a time: booking, preview, refund, reversal and details. Unlike in a batch, the
//! HTTP status says whether money moved.

use crate::error::ApiError;
use crate::operations::RequiredNode::{Reader, Writer};
use crate::operations::{Operation, RequiredShard, RestBinding, SMALL_BODY_BYTES_MAX};
use crate::rest::body::{Path as BodyPath, without_nulls};
use crate::rest::endpoint::Endpoint;
use crate::rest::input::Input;
use crate::rest::reply::{RestResult, json_response, rendered_response};
use crate::rest::transactions::legs_and_text;
use crate::rest::{details, params, requests};
use crate::service::call::Call;
use crate::service::idempotency::idempotency_key;
use crate::service::state::ApiState;
use crate::views::{decimal64, net_balance};
use api_types::payments::PaymentDetails;
use api_types::transactions::CreateTransaction;
use api_types::transfers::{
    Booking, CreateRefund, CreateReversal, HoldStatus, NewTransfer, Preview, PreviewedAccount, StoredTransfer,
};
use api_types::transfers::{BookingStatus, HoldState as State};
use api_types::values::{Decimal, Id, Metadata};
use axum::http::{HeaderMap, StatusCode};
use gateway::action::{self, PUT_TRANSFER};
use gateway::{FollowUp, HoldState, KeyScope, PaymentText, Permission, TransactionResult};
use ledger::{
    Amount, CreateTransferResult, TransactionOutcome, Transfer, TransferFlags, TransferId, TransferReply,
};
use std::collections::BTreeSet;
use std::sync::Arc;
use wire::keys::RequestKind;

const SECOND_NS: u64 = 1_000_000_000;

pub(super) const BOOKED: (u16, &str) = (201, "This request booked or held the money.");

const SCHEDULED: (u16, &str) = (202, "This request scheduled the transfer.");

#[rustfmt::skip]
pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        Operation::from_action(Writer, action::PUT_TRANSFER, "Book, hold or schedule one transfer. The status says whether it was accepted.")
            .on_shard(RequiredShard::Any).changes_state()
            .rest(RestBinding::new("PUT", "/v1/transfers/{id}")
                .max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["NewTransferId", "IdempotencyKey"]).books(&[BOOKED, SCHEDULED]))
            .handler(put_transfer),
        Operation::new(Writer, Permission::Post, "refundTransfer", "Refund part of a transfer. Its refunds never exceed the amount that it posted.")
            .on_shard(RequiredShard::Any).with_targets(action::TRANSFERS).equivalent_to(&action::CREATE_TRANSFERS).changes_state()
            .rest(RestBinding::new("POST", "/v1/transfers/{id}/refunds")
                .max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["TransferId", "IdKind", "IdempotencyKey"]).books(&[BOOKED]))
            .handler(refund_transfer),
        Operation::new(Writer, Permission::Post, "reverseTransfer", "Refund all of a transfer that has not been refunded yet.")
            .on_shard(RequiredShard::Any).with_targets(action::TRANSFERS).equivalent_to(&action::CREATE_TRANSFERS).changes_state()
            .rest(RestBinding::new("POST", "/v1/transfers/{id}/reversal")
                .max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["TransferId", "IdKind", "IdempotencyKey"]).books(&[BOOKED]))
            .handler(reverse_transfer),
        Operation::new(Reader, Permission::ReadBooks, "previewTransfer", "Evaluate a transfer without booking it. You must also be allowed to book it.")
            .on_shard(RequiredShard::Any).with_targets(action::ACCOUNTS)
            .rest(RestBinding::new("POST", "/v1/transfers/preview").max_body_bytes(SMALL_BODY_BYTES_MAX))
            .handler(preview_transfer),
        Operation::new(Reader, Permission::ReadBooks, "previewTransaction", "Evaluate a transaction without booking it. You must also be allowed to book it.")
            .on_shard(RequiredShard::Any).with_targets(action::ACCOUNTS)
            .rest(RestBinding::new("POST", "/v1/transactions/preview").error_statuses(&[422]))
            .handler(preview_transaction),
        Operation::new(Reader, Permission::ReadBooks, "getTransfer", "Get an applied transfer, with its refunds or what became of the hold.")
            .on_shard(RequiredShard::Any).with_targets(action::TRANSFERS)
            .rest(RestBinding::new("GET", "/v1/transfers/{id}").parameters(&["TransferId"]).error_statuses(&[404]))
            .handler(get_transfer),
    ]
}

fn booking_response(booking: &Booking) -> RestResult<Booking> {
    let mut response = json_response(booking)?;
    *response.status_mut() = match booking.status {
        _ if booking.repeated => StatusCode::OK,
        BookingStatus::Scheduled => StatusCode::ACCEPTED,
        _ => StatusCode::CREATED,
    };
    Ok(response)
}

/// The error for a result other than `created` and `exists`. A repeat gets the reason of the first attempt.
fn rejection(
    result: CreateTransferResult,
    (reply, notes): (&TransferReply, gateway::ResultNotes),
    index: Option<usize>,
) -> ApiError {
    if result.is_conflict() {
        return ApiError::TransferConflict {
            result: result.name(),
            index,
        };
    }
    ApiError::TransferRefused {
        result: reply.reason.unwrap_or(result).name(),
        refused_by: notes.refused_by,
        new_id_required: result.burns_id() || result == CreateTransferResult::IdAlreadyFailed,
        index,
    }
}

fn is_accepted(reply: &TransferReply) -> bool {
    matches!(
        reply.result,
        CreateTransferResult::Created | CreateTransferResult::Exists
    )
}

/// The transfer in a body, with its ledger, and its text. It gets `default_id` if it states none.
async fn transfer_and_text(
    state: &ApiState,
    call: &Call,
    body: &[u8],
    default_id: TransferId,
) -> Result<(Transfer, PaymentText), ApiError> {
    let (mut parsed, writes) = (requests::parse_transfer(body)?, &state.gateway.writes);
    let mut transfers = [parsed.transfer];
    if let Some(open) = parsed.open_ledger {
        writes
            .resolve_ledgers(call.auth_request(), &mut transfers, &[open])
            .await?;
    }
    let [mut transfer] = transfers;
    if transfer.id.0 == 0 {
        transfer.id = default_id;
    }
    if let Some(date) = parsed.accounting_date {
        let day = writes.accounting_day(call.auth_request(), transfer, date, false);
        parsed.text.accounting_day = Some(day.await?);
    }
    Ok((transfer, parsed.text))
}

async fn put_transfer(state: ApiState, call: Call, mut input: Input<NewTransfer>) -> RestResult<Booking> {
    let id = TransferId(params::path_id(&input.path_value)?);
    let body = input.read(&state, &call).await?;
    let (transfer, text) = transfer_and_text(&state, &call, &body.bytes, id).await?;
    if transfer.id != id {
        return Err(
            BodyPath::Key(&BodyPath::Root, "id").invalid("must be omitted, or equal the id in the path")
        );
    }
    let gateway = &state.gateway;
    let events = gateway.build_transaction(None, vec![transfer], &text)?;
    let key = state
        .request_key(&call, &input.headers, (RequestKind::Transfers, 1))
        .await?;
    let results = gateway
        .writes
        .create_transfers(call.auth_request(), events, key.as_ref(), None)
        .await?;
    let (reply, notes) = results.iter().next().ok_or(ApiError::Internal)?;
    if !is_accepted(reply) {
        return Err(rejection(reply.result, (reply, notes), None));
    }
    let repeated = reply.result == CreateTransferResult::Exists;
    let is_scheduled = transfer.flags.contains(TransferFlags::SCHEDULED)
        && (!repeated || gateway.reads.is_still_scheduled(call.auth_request(), id).await?);
    let status = match transfer.flags {
        _ if is_scheduled => BookingStatus::Scheduled,
        flags if flags.contains(TransferFlags::PENDING) => BookingStatus::Held,
        flags if flags.contains(TransferFlags::VOID_PENDING_TRANSFER) => BookingStatus::Released,
        _ => BookingStatus::Booked,
    };
    let hold_state = match repeated && status == BookingStatus::Held {
        true => Some(repeated_hold_state(&state, &call, &[transfer]).await?),
        false => None,
    };
    booking_response(&Booking {
        id: Decimal(id.0),
        status,
        timestamp: decimal64(reply.timestamp.0),
        repeated,
        amount: None,
        hold_state,
    })
}

/// The current state of the holds that a request has repeated, taken together.
pub(super) async fn repeated_hold_state(
    state: &ApiState,
    call: &Call,
    holds: &[Transfer],
) -> Result<String, ApiError> {
    // `None` is a resolution that the caller may not read.
    let mut states = BTreeSet::new();
    for hold in holds {
        let found = state
            .gateway
            .writes
            .repeated_hold_state(call.auth_request(), hold)
            .await?;
        states.insert(found.map(|found| hold_status(hold, &found).state));
    }
    if states.len() > 1 && states.contains(&Some(State::Open)) {
        return Ok("partly_open".to_owned());
    }
    let by_precedence = [
        Some(State::Posted),
        None,
        Some(State::Voided),
        Some(State::Expired),
    ];
    let state = by_precedence.into_iter().find(|it| states.contains(it));
    Ok(state
        .unwrap_or(Some(State::Open))
        .map_or("resolved", State::name)
        .to_owned())
}

/// The text of a capture, a void, a refund or a reversal.
pub(super) fn follow_up_text(
    typed: &PaymentDetails,
    metadata: Option<Metadata>,
) -> Result<PaymentText, ApiError> {
    let stated = details::stated_payment(typed.texts(), metadata.map(|json| json.0), &BodyPath::Root)?;
    Ok(PaymentText {
        metadata: stated.map(Arc::new),
        ..PaymentText::default()
    })
}

/// The accounting date of a capture or a reversal.
pub(super) fn follow_up_date(text: Option<&str>) -> Result<Option<jiff::civil::Date>, ApiError> {
    let path = BodyPath::Key(&BodyPath::Root, "accounting_date");
    text.map(|text| requests::parse_day(text, &path)).transpose()
}

/// A request that acts on an earlier transfer or transaction, before its body is interpreted.
pub(super) struct FollowUpCall<'a> {
    pub state: &'a ApiState,
    pub call: &'a Call,
    pub headers: &'a HeaderMap,
    pub original: u128,
    pub prefers_transfer: bool,
}

/// Reads `kind=transfer`. It removes the query, which [`Input::read`] would refuse.
pub(super) fn take_kind<B>(input: &mut Input<B>) -> Result<bool, ApiError> {
    let uri = std::mem::take(&mut input.uri);
    let [kind] = params::parse_query(uri.query(), &["kind"])?;
    match kind.as_deref() {
        None => Ok(false),
        Some("transfer") => Ok(true),
        Some(_) => Err(ApiError::invalid_parameter("kind", "must be `transfer`")),
    }
}

impl FollowUpCall<'_> {
    pub(super) async fn follow_up(
        &self,
        scope: KeyScope,
        id: Option<Id>,
        text: PaymentText,
    ) -> Result<FollowUp, ApiError> {
        let invalid_id = |detail| Err(BodyPath::Key(&BodyPath::Root, "id").invalid(detail));
        let key = idempotency_key(self.headers)?;
        let id = match (id, key) {
            (Some(Id(0 | u128::MAX)), _) => return invalid_id("must not be 0 or 2^128 - 1"),
            (Some(Id(id)), _) => id,
            (None, None) => return invalid_id("is missing; give an id, or the header Idempotency-Key"),
            (None, Some(key)) => {
                let (gateway, request) = (&self.state.gateway, self.call.auth_request());
                gateway
                    .writes
                    .derive_follow_up_id(request, scope, key, self.original)
                    .await?
            }
        };
        Ok(FollowUp {
            id,
            text,
            accounting_date: None,
            idempotency_key: key.map(<[u8]>::to_vec),
            prefers_transfer: self.prefers_transfer,
        })
    }

    pub(super) async fn reversal(&self, body: CreateReversal) -> Result<FollowUp, ApiError> {
        let accounting_date = follow_up_date(body.accounting_date.as_deref())?;
        let text = follow_up_text(&body.details, body.metadata)?;
        Ok(FollowUp {
            accounting_date,
            ..self.follow_up(KeyScope::Refund, body.id, text).await?
        })
    }
}

/// `id` is that of the one new transfer, or of the transaction that the new transfers form.
pub(super) fn follow_up_response(id: u128, chain: &TransactionResult) -> RestResult<Booking> {
    let own_transfer = chain.transfers.iter().find(|transfer| transfer.id.0 == id);
    response_with_amount(id, chain, own_transfer.map(|it| it.amount.0))
}

/// The refunds of one transfer have the same accounts, so their sum is meaningful.
fn refund_response(id: u128, chain: &TransactionResult) -> RestResult<Booking> {
    let amounts = chain.transfers.iter().map(|it| it.amount.0);
    response_with_amount(id, chain, Some(amounts.fold(0, u128::saturating_add)))
}

/// Turns a refused chain into the error of the transfer that failed.
pub(super) fn require_booked(chain: &TransactionResult) -> Result<(), ApiError> {
    let TransactionOutcome::Refused { index, result } = chain.outcome else {
        return Ok(());
    };
    let reply = chain.results.iter().nth(index).ok_or(ApiError::Internal)?;
    Err(rejection(result, reply, Some(index)))
}

fn response_with_amount(id: u128, chain: &TransactionResult, amount: Option<u128>) -> RestResult<Booking> {
    require_booked(chain)?;
    let (first, _) = chain.results.iter().next().ok_or(ApiError::Internal)?;
    let is_hold = |leg: &Transfer| leg.flags.contains(TransferFlags::PENDING);
    let status = match &chain.transfers {
        legs if legs.iter().any(records::is_refundable) => BookingStatus::Booked,
        legs if legs.iter().any(is_hold) => BookingStatus::Held,
        _ => BookingStatus::Released,
    };
    booking_response(&Booking {
        id: Decimal(id),
        status,
        timestamp: decimal64(first.timestamp.0),
        repeated: chain.outcome == TransactionOutcome::AlreadyCommitted,
        amount: amount.map(Decimal),
        hold_state: None,
    })
}

async fn refund_transfer(state: ApiState, call: Call, mut input: Input<CreateRefund>) -> RestResult<Booking> {
    let original = TransferId(params::path_id(&input.path_value)?);
    let prefers_transfer = take_kind(&mut input)?;
    let body = input
        .read(&state, &call)
        .await?
        .parse_with_details(|it| &mut it.details)?;
    let (id, amount) = (body.id, body.amount);
    let text = follow_up_text(&body.details, body.metadata)?;
    if amount.0 == 0 {
        return Err(BodyPath::Key(&BodyPath::Root, "amount").invalid("must be above 0"));
    }
    let origin = FollowUpCall {
        state: &state,
        call: &call,
        headers: &input.headers,
        original: original.0,
        prefers_transfer,
    };
    let refund = origin.follow_up(KeyScope::Refund, id, text).await?;
    let result = state
        .gateway
        .writes
        .refund_transfer(call.auth_request(), original, Some(Amount(amount.0)), &refund)
        .await?;
    refund_response(refund.id, &result)
}

async fn reverse_transfer(
    state: ApiState,
    call: Call,
    mut input: Input<CreateReversal>,
) -> RestResult<Booking> {
    let original = TransferId(params::path_id(&input.path_value)?);
    let prefers_transfer = take_kind(&mut input)?;
    let body = input
        .read(&state, &call)
        .await?
        .parse_with_details(|it| &mut it.details)?;
    let is_whole = body.whole_transaction;
    let origin = FollowUpCall {
        state: &state,
        call: &call,
        headers: &input.headers,
        original: original.0,
        prefers_transfer,
    };
    let reversal = origin.reversal(body).await?;
    let (gateway, request) = (&state.gateway, call.auth_request());
    match is_whole {
        Some(true) => follow_up_response(
            reversal.id,
            &gateway.writes.reverse_chain(request, original, &reversal).await?,
        ),
        _ => refund_response(
            reversal.id,
            &gateway
                .writes
                .reverse_transfer(request, original, &reversal)
                .await?,
        ),
    }
}

/// An id that no transfer has, for a preview that names none.
fn unused_id() -> u128 {
    rand::random_range(1 << 64..u128::MAX)
}

async fn preview_transfer(state: ApiState, call: Call, mut input: Input<NewTransfer>) -> RestResult<Preview> {
    let body = input.read(&state, &call).await?;
    let (transfer, text) = transfer_and_text(&state, &call, &body.bytes, TransferId(unused_id())).await?;
    let chain = state.gateway.build_transaction(None, vec![transfer], &text)?;
    let preview = state
        .gateway
        .writes
        .preview(call.auth_request(), &PUT_TRANSFER, chain)
        .await?;
    json_response(&Preview {
        failed_transfer: None,
        ..preview_view(&preview)
    })
}

async fn preview_transaction(
    state: ApiState,
    call: Call,
    mut input: Input<CreateTransaction>,
) -> RestResult<Preview> {
    let body = input.read(&state, &call).await?;
    let mut parsed = requests::parse_transaction(&without_nulls(&body.bytes)?)?;
    if !parsed.has_id {
        parsed.head.id = unused_id();
    }
    let (legs, text) = legs_and_text(&state, &call, &mut parsed).await?;
    let preview = state
        .gateway
        .writes
        .preview_transaction(call.auth_request(), parsed.head.id, legs, &text)
        .await?;
    json_response(&preview_view(&preview))
}

fn preview_view(preview: &gateway::Preview) -> Preview {
    let (index, reply) = preview.deciding_reply;
    let accounts = preview.accounts.iter().map(|account| PreviewedAccount {
        account_id: Decimal(account.id.0),
        net: net_balance(&account.balances, account.flags),
    });
    Preview {
        accepted: is_accepted(&reply),
        result: reply.result.name().to_owned(),
        refused_by: preview.refused_by.map(|control| control.name().to_owned()),
        failed_transfer: (!is_accepted(&reply)).then_some(index as u32),
        accounts: accounts.collect(),
    }
}

pub(super) fn hold_status(hold: &Transfer, state: &HoldState) -> HoldStatus {
    let (state, resolution) = match state {
        HoldState::Open => (State::Open, None),
        HoldState::Resolved(row) if row.is_expiry => (State::Expired, Some(row.transfer)),
        HoldState::Resolved(row) if records::is_refundable(&row.transfer) => {
            (State::Posted, Some(row.transfer))
        }
        HoldState::Resolved(row) => (State::Voided, Some(row.transfer)),
    };
    let timeout_ns = u64::from(hold.timeout) * SECOND_NS;
    HoldStatus {
        state,
        expires_at: (timeout_ns > 0).then(|| decimal64(hold.timestamp.0 + timeout_ns)),
        resolved_at: resolution.map(|row| decimal64(row.timestamp.0)),
        resolved_by: resolution
            .filter(|_| state != State::Expired)
            .map(|row| Decimal(row.id.0)),
        posted_amount: resolution
            .filter(|_| state == State::Posted)
            .map(|row| Decimal(row.amount.0)),
        renewed_by: None,
    }
}

async fn get_transfer(state: ApiState, call: Call, input: Input) -> RestResult<StoredTransfer> {
    let id = TransferId(params::path_id(&input.path_value)?);
    params::parse_query(input.uri.query(), &[])?;
    let Some(details) = state
        .gateway
        .reads
        .transfer_details(call.auth_request(), id)
        .await?
    else {
        let due_times = state.gateway.reads.due_times(call.auth_request(), &[id]).await?;
        return Err(match due_times.first() {
            Some(&(_, not_before)) => ApiError::TransferScheduled { not_before },
            None => ApiError::NotFound("transfer"),
        });
    };
    rendered_response(&super::payments::details_view(details.into_inner())?)
}
