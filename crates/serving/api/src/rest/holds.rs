//! Handlers that capture, void or adjust a held transaction or one hold. Each books a transaction of its own, and the HTTP
//! status says whether it did.

use crate::error::{ApiError, ErrorLocation};
use crate::operations::RequiredNode::Writer;
use crate::operations::{Operation, RequiredShard, RestBinding, SMALL_BODY_BYTES_MAX};
use crate::rest::body::Path as BodyPath;
use crate::rest::endpoint::Endpoint;
use crate::rest::input::Input;
use crate::rest::params;
use crate::rest::reply::RestResult;
use crate::rest::transfers::{
    BOOKED, FollowUpCall, follow_up_date, follow_up_response, follow_up_text, take_kind,
};
use crate::service::call::Call;
use crate::service::state::ApiState;
use api_types::transactions::{AdjustHold, CaptureTransaction, VoidTransaction};
use api_types::transfers::Booking;
use api_types::values::Id;
use gateway::{HoldChange, PaymentText, Permission, action};
use ledger::TransferId;

const RELEASED: (u16, &str) = (201, "This request released the money.");
const ADJUSTED: (u16, &str) = (201, "This request changed what is held.");

/// What the id in the path names.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Held {
    Transaction,
    Transfer,
}

#[rustfmt::skip]
pub(crate) fn endpoints() -> Vec<Endpoint> {
    let operation = |id, summary| Operation::new(Writer, Permission::Post, id, summary)
        .on_shard(RequiredShard::Any).with_targets(action::TRANSFERS).equivalent_to(&action::CREATE_TRANSFERS).changes_state();
    let of_transaction = |path| RestBinding::new("POST", path).parameters(&["TransactionId", "IdempotencyKey"]);
    let of_transfer = |path| RestBinding::new("POST", path).max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["TransferId", "IdKind", "IdempotencyKey"]);
    vec![
        operation("captureTransaction", "Atomically post all or part of a held transaction, and release or keep the rest.")
            .rest(of_transaction("/v1/transactions/{id}/capture").books(&[BOOKED]))
            .handler(|state, call, input| capture(Held::Transaction, state, call, input)),
        operation("voidTransaction", "Atomically release what a transaction still holds.")
            .rest(of_transaction("/v1/transactions/{id}/void").max_body_bytes(SMALL_BODY_BYTES_MAX).books(&[RELEASED]))
            .handler(|state, call, input| void(Held::Transaction, state, call, input)),
        operation("adjustTransaction", "Atomically increase or extend a held transaction.")
            .rest(of_transaction("/v1/transactions/{id}/adjust").books(&[ADJUSTED]))
            .handler(|state, call, input| adjust(Held::Transaction, state, call, input)),
        operation("captureTransfer", "Post all or part of a hold, and release or keep the rest.")
            .rest(of_transfer("/v1/transfers/{id}/capture").books(&[BOOKED]))
            .handler(|state, call, input| capture(Held::Transfer, state, call, input)),
        operation("voidTransfer", "Release what remains of a hold.")
            .rest(of_transfer("/v1/transfers/{id}/void").books(&[RELEASED]))
            .handler(|state, call, input| void(Held::Transfer, state, call, input)),
        operation("adjustTransfer", "Increase or extend a hold.")
            .rest(of_transfer("/v1/transfers/{id}/adjust").books(&[ADJUSTED]))
            .handler(|state, call, input| adjust(Held::Transfer, state, call, input)),
    ]
}

impl FollowUpCall<'_> {
    async fn change(
        &self,
        held: Held,
        change: HoldChange,
        id: Option<Id>,
        text: PaymentText,
        accounting_date: Option<jiff::civil::Date>,
    ) -> RestResult<Booking> {
        let mut follow_up = self.follow_up((&change).into(), id, text).await?;
        follow_up.accounting_date = accounting_date;
        let (gateway, request) = (&self.state.gateway, self.call.auth_request());
        let result = match held {
            Held::Transaction => {
                gateway
                    .writes
                    .change_held_transaction(request, self.original, &change, &follow_up)
                    .await
            }
            Held::Transfer => {
                gateway
                    .writes
                    .change_hold(request, TransferId(self.original), &change, &follow_up)
                    .await
            }
        };
        follow_up_response(follow_up.id, &result?)
    }
}

async fn capture(
    held: Held,
    state: ApiState,
    call: Call,
    mut input: Input<CaptureTransaction>,
) -> RestResult<Booking> {
    let original = params::path_id(&input.path_value)?;
    let prefers_transfer = held == Held::Transfer && take_kind(&mut input)?;
    let body = input
        .read(&state, &call)
        .await?
        .parse_with_details(|it| &mut it.details)?;
    let origin = FollowUpCall {
        state: &state,
        call: &call,
        headers: &input.headers,
        original,
        prefers_transfer,
    };
    let change = HoldChange::Capture {
        portion: origin.portion(body.amount, body.accounts, body.transfers).await?,
        is_final: body.is_final != Some(false),
    };
    let text = follow_up_text(&body.details, body.metadata)?;
    let date = follow_up_date(body.accounting_date.as_deref())?;
    origin.change(held, change, body.id, text, date).await
}

async fn void(
    held: Held,
    state: ApiState,
    call: Call,
    mut input: Input<VoidTransaction>,
) -> RestResult<Booking> {
    let original = params::path_id(&input.path_value)?;
    let prefers_transfer = held == Held::Transfer && take_kind(&mut input)?;
    let body = input
        .read(&state, &call)
        .await?
        .parse_with_details(|it| &mut it.details)?;
    let origin = FollowUpCall {
        state: &state,
        call: &call,
        headers: &input.headers,
        original,
        prefers_transfer,
    };
    let text = follow_up_text(&body.details, body.metadata)?;
    origin.change(held, HoldChange::Void, body.id, text, None).await
}

async fn adjust(
    held: Held,
    state: ApiState,
    call: Call,
    mut input: Input<AdjustHold>,
) -> RestResult<Booking> {
    let original = params::path_id(&input.path_value)?;
    let prefers_transfer = held == Held::Transfer && take_kind(&mut input)?;
    let body = input.read(&state, &call).await?.parse_with_nulls()?;
    let origin = FollowUpCall {
        state: &state,
        call: &call,
        headers: &input.headers,
        original,
        prefers_transfer,
    };
    let invalid = |detail| Err(BodyPath::Key(&BodyPath::Root, "add_amount").invalid(detail));
    let added = match (body.add_amount, body.add_accounts) {
        (Some(_), Some(_)) => return invalid("cannot be combined with `add_accounts`"),
        (None, None) if body.timeout.is_none() => {
            return invalid("is missing; give it, `add_accounts` or `timeout`");
        }
        (None, None) => None,
        (amount, accounts) => Some(
            origin
                .portion(amount, accounts, None)
                .await
                .map_err(in_terms_of_adjustment)?,
        ),
    };
    let change = HoldChange::Adjust {
        added,
        timeout: body.timeout,
    };
    origin
        .change(held, change, body.id, PaymentText::default(), None)
        .await
        .map_err(in_terms_of_adjustment)
}

/// An adjustment has `add_amount` and `add_accounts` where a capture has `amount` and `accounts`.
fn in_terms_of_adjustment(mut error: ApiError) -> ApiError {
    if let ApiError::Invalid {
        location: ErrorLocation::Pointer(pointer),
        detail,
    } = &mut error
        && (pointer == "/amount" || pointer.starts_with("/accounts"))
    {
        pointer.insert_str(1, "add_");
        *detail = detail.replace("`accounts`", "`add_accounts`");
    }
    error
}
