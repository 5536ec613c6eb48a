//! Handlers that show whole payments.

use super::transfers::hold_status;
use crate::error::ApiError;
use crate::operations::RequiredNode::Reader;
use crate::operations::{Operation, RequiredShard, RestBinding, SMALL_BODY_BYTES_MAX};
use crate::rest::body::Path as BodyPath;
use crate::rest::endpoint::Endpoint;
use crate::rest::input::Input;
use crate::rest::params;
use crate::rest::reply::{RestResult, large_response};
use crate::service::call::Call;
use crate::service::page::{self, Kind};
use crate::service::reference::check_reference;
use crate::service::state::ApiState;
use crate::service::time;
use crate::views;
use api_types::payments::{Payment, PaymentPage, PaymentState, QueryPayments};
use api_types::transfers::{HoldStatus, RefundStatus};
use api_types::values::{Decimal, Uint64};
use gateway::{PaymentQuery, Permission, TransferDetails, action};
use ledger::{LedgerId, TimestampNs, TransferId};
use serde::Serialize;

const LIMIT_DEFAULT: u32 = 20;
const LIMIT_MAX: u32 = 100;

#[rustfmt::skip]
pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        Operation::new(Reader, Permission::ReadBooks, "getPayment", "Get the whole payment to which a transfer or transaction belongs: its legs, captures and refunds.")
            .on_shard(RequiredShard::Any).with_targets(action::TRANSFERS).equivalent_to(&action::LOOKUP_TRANSFERS)
            .rest(RestBinding::new("GET", "/v1/transfers/{id}/payment").parameters(&["TransferId", "WithAuthor"]).error_statuses(&[404]))
            .handler(get_payment),
        Operation::new(Reader, Permission::ReadBooks, "queryPayments", "Find payments by time, amount, reference and state, each with its legs, captures and refunds.")
            .with_targets(action::TRANSFERS).equivalent_to(&action::LOOKUP_TRANSFERS)
            .rest(RestBinding::new("POST", "/v1/payments/query").max_body_bytes(SMALL_BODY_BYTES_MAX))
            .handler(query_payments),
    ]
}

/// A transfer as JSON, with what has happened to it.
pub(super) fn details_view(details: TransferDetails) -> Result<impl Serialize, ApiError> {
    #[derive(Serialize)]
    struct Details<T> {
        #[serde(flatten)]
        transfer: T,
        #[serde(skip_serializing_if = "Option::is_none")]
        hold: Option<HoldStatus>,
        #[serde(skip_serializing_if = "Option::is_none")]
        refunds: Option<RefundStatus>,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        leg_ids: Vec<Decimal>,
    }
    let transfer = details.transfer.transfer;
    Ok(Details {
        transfer: views::transfer(details.transfer)?,
        hold: details.hold.map(|state| HoldStatus {
            renewed_by: details.renewal.map(|it| Decimal(it.transfer.id.0)),
            ..hold_status(&transfer, &state)
        }),
        refunds: details.refunds.map(|refunds| RefundStatus {
            refunded: Decimal(refunds.total.0),
            refundable: Decimal(transfer.amount.0 - refunds.total.0),
            ids: refunds
                .transfers
                .iter()
                .map(|it| Decimal(it.transfer.id.0))
                .collect(),
        }),
        leg_ids: details.leg_ids.iter().map(|id| Decimal(id.0)).collect(),
    })
}

fn payment_view(payment: gateway::Payment) -> Result<Payment<impl Serialize>, ApiError> {
    let render =
        |rows: Vec<TransferDetails>| rows.into_iter().map(details_view).collect::<Result<Vec<_>, _>>();
    Ok(Payment {
        state: payment.summary().state,
        legs: render(payment.legs)?,
        follow_ups: render(payment.follow_ups)?,
        booked_by: None,
    })
}

async fn get_payment(state: ApiState, call: Call, input: Input) -> RestResult<Payment> {
    let id = TransferId(params::path_id(&input.path_value)?);
    let [author] = params::parse_query(input.uri.query(), &["author"])?;
    let booked_by = match params::flag("author", author.as_deref())? {
        true => state.gateway.reads.booked_by(call.auth_request(), id).await,
        false => None,
    };
    let payment = state.gateway.reads.payment(call.auth_request(), id).await?;
    large_response(move || {
        Ok(Payment {
            booked_by,
            ..payment_view(payment.into_inner())?
        })
    })
    .await
}

fn parse_query(query: QueryPayments) -> Result<PaymentQuery, ApiError> {
    let invalid = |field: &'static str, detail: &str| BodyPath::Key(&BodyPath::Root, field).invalid(detail);
    if let Some(reference) = &query.reference {
        check_reference(reference).map_err(|detail| invalid("reference", detail))?;
    }
    if let Some(text) = &query.text {
        check_reference(text).map_err(|detail| invalid("text", detail))?;
    }
    let limit = query.limit.unwrap_or(LIMIT_DEFAULT);
    if !(1..=LIMIT_MAX).contains(&limit) {
        return Err(invalid("limit", &format!("must be from 1 to {LIMIT_MAX}")));
    }
    let state = query.state.map(|name| {
        let known = PaymentState::ALL.iter().find(|it| it.name() == name);
        known.copied().ok_or_else(|| {
            invalid(
                "state",
                &format!("must be one of {}", PaymentState::NAMES.join(", ")),
            )
        })
    });
    let state = state.transpose()?;
    let bound = |field: &'static str, value: Option<Uint64>, default: u64| match value {
        None | Some(Uint64(0)) => Ok(TimestampNs(default)),
        Some(Uint64(value)) => time::check_nanoseconds(value).map_err(|detail| invalid(field, &detail)),
    };
    let earliest = bound("timestamp_min", query.timestamp_min, 0)?;
    let latest = bound("timestamp_max", query.timestamp_max, u64::MAX)?;
    if earliest > latest {
        return Err(invalid("timestamp_min", "must not be above timestamp_max"));
    }
    let amounts = query.amount_min.map_or(0, |it| it.0)..=query.amount_max.map_or(u128::MAX, |it| it.0);
    if amounts.is_empty() {
        return Err(invalid("amount_min", "must not be above amount_max"));
    }
    let after = query
        .page
        .map(|token| page::parse_continuation(&token, Kind::Transfers));
    Ok(PaymentQuery {
        reference: query.reference,
        text: query.text,
        ledger: LedgerId(query.ledger.unwrap_or(0)),
        times: earliest..=latest,
        amounts,
        state,
        limit: limit as usize,
        after: after.transpose().map_err(|detail| invalid("page", detail))?,
    })
}

async fn query_payments(
    state: ApiState,
    call: Call,
    mut input: Input<QueryPayments>,
) -> RestResult<PaymentPage> {
    let query = parse_query(input.read(&state, &call).await?.parse_with_nulls()?)?;
    let found = state
        .gateway
        .reads
        .search_payments(call.auth_request(), &query)
        .await?
        .into_inner();
    let searched_back_to = match found.next {
        Some(gateway::PageToken::Time(reached)) if found.items.len() < query.limit => Some(Uint64(reached.0)),
        _ => None,
    };
    large_response(move || {
        Ok(PaymentPage {
            payments: found
                .items
                .into_iter()
                .map(payment_view)
                .collect::<Result<_, _>>()?,
            searched_back_to,
            next_page: found.next.map(|after| page::format_token(Kind::Transfers, after)),
        })
    })
    .await
}
