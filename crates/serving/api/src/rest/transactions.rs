//! Handlers that refund or reverse a whole transaction. Each books a transaction of its own, and the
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
use crate::rest::transfers::{BOOKED, FollowUpCall, follow_up_response, follow_up_text};
use crate::service::call::Call;
use crate::service::state::{ApiState, split_transaction};
use api_types::transactions::{AccountAmount, RefundTransaction, TransferAmount};
use api_types::transfers::{Booking, CreateReversal};
use api_types::values::MinorUnits;
use gateway::{KeyScope, NamedAccount, PaymentText, Permission, Portion, action};
use ledger::{AccountId, Amount, Transfer, TransferFlags, TransferId};

#[rustfmt::skip]
pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        Operation::new(Writer, Permission::Post, "reverseTransaction", "Atomically refund all of a transaction that has not been refunded yet.")
            .on_shard(RequiredShard::Any).with_targets(action::TRANSFERS).equivalent_to(&action::CREATE_TRANSFERS).changes_state()
            .rest(RestBinding::new("POST", "/v1/transactions/{id}/reversal")
                .max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["TransactionId", "IdempotencyKey"]).books(&[BOOKED]))
            .handler(reverse_transaction),
        Operation::new(Writer, Permission::Post, "refundTransaction", "Atomically refund part of a transaction: one amount, or one for each account or transfer.")
            .on_shard(RequiredShard::Any).with_targets(action::TRANSFERS).equivalent_to(&action::CREATE_TRANSFERS).changes_state()
            .rest(RestBinding::new("POST", "/v1/transactions/{id}/refunds")
                .parameters(&["TransactionId", "IdempotencyKey"]).books(&[BOOKED]))
            .handler(refund_transaction),
    ]
}

/// The linked transfers or holds of a new transaction, and its text.
pub(super) async fn legs_and_text(
    state: &ApiState,
    call: &Call,
    parsed: &mut ParsedTransaction,
) -> Result<(Vec<Transfer>, PaymentText), ApiError> {
    if !parsed.names.is_empty() {
        state
            .gateway
            .writes
            .resolve_postings(call.auth_request(), &mut parsed.postings, &parsed.names)
            .await?;
    }
    let mut legs = split_transaction(&state.gateway, &parsed.head, &parsed.postings)?;
    if let Some(timeout) = parsed.hold_timeout {
        for leg in &mut legs {
            leg.flags |= TransferFlags::PENDING;
            leg.timeout = timeout;
        }
    }
    if let Some(date) = parsed.accounting_date {
        let writes = &state.gateway.writes;
        let day = writes.accounting_day(call.auth_request(), legs[0], date, parsed.is_closing_entry);
        parsed.text.accounting_day = Some(day.await?);
    }
    Ok((legs, std::mem::take(&mut parsed.text)))
}

impl FollowUpCall<'_> {
    pub(super) async fn portion(
        &self,
        amount: Option<MinorUnits>,
        accounts: Option<Vec<AccountAmount>>,
        transfers: Option<Vec<TransferAmount>>,
    ) -> Result<Portion, ApiError> {
        let by_leg = |it: TransferAmount| (TransferId(it.transfer_id.0), Amount(it.amount.0));
        match (amount, accounts, transfers) {
            (None, None, None) => Ok(Portion::All),
            (Some(amount), None, None) => Ok(Portion::Total(Amount(amount.0))),
            (None, Some(listed), None) => self.portion_by_account(listed).await,
            (None, None, Some(listed)) => Ok(Portion::Legs(listed.into_iter().map(by_leg).collect())),
            (amount, ..) => {
                let field = if amount.is_some() { "amount" } else { "accounts" };
                let detail = "must be the only one of `amount`, `accounts` and `transfers`";
                Err(BodyPath::Key(&BodyPath::Root, field).invalid(detail))
            }
        }
    }

    async fn portion_by_account(&self, listed: Vec<AccountAmount>) -> Result<Portion, ApiError> {
        let list = BodyPath::Key(&BodyPath::Root, "accounts");
        let mut numbers = Vec::new();
        for (index, item) in listed.iter().enumerate() {
            if item.account_id.is_some() == item.account_number.is_some() {
                return Err(BodyPath::Index(&list, index)
                    .invalid("must have either `account_id` or `account_number`"));
            }
            let pointer = || format!("/accounts/{index}/account_number");
            numbers.extend(item.account_number.as_ref().map(|it| (it.0.clone(), pointer())));
        }
        let mut numbered = self
            .state
            .gateway
            .writes
            .resolve_numbers(self.call.auth_request(), numbers)
            .await?
            .into_iter();
        let named = listed.into_iter().map(|item| {
            let by_id = item.account_id.map(|id| NamedAccount::Id(AccountId(id.0)));
            Some((by_id.or_else(|| numbered.next())?, Amount(item.amount.0)))
        });
        named
            .collect::<Option<_>>()
            .map(Portion::Accounts)
            .ok_or(ApiError::Internal)
    }
}

async fn refund_transaction(
    state: ApiState,
    call: Call,
    mut input: Input<RefundTransaction>,
) -> RestResult<Booking> {
    let original = params::path_id(&input.path_value)?;
    let body = input
        .read(&state, &call)
        .await?
        .parse_with_details(|it| &mut it.details)?;
    let origin = FollowUpCall {
        state: &state,
        call: &call,
        headers: &input.headers,
        original,
        prefers_transfer: false,
    };
    let portion = origin.portion(body.amount, body.accounts, body.transfers).await?;
    let text = follow_up_text(&body.details, body.metadata)?;
    let refund = origin.follow_up(KeyScope::Refund, body.id, text).await?;
    let result = state
        .gateway
        .writes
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
    let body = input
        .read(&state, &call)
        .await?
        .parse_with_details(|it| &mut it.details)?;
    if body.whole_transaction == Some(false) {
        let detail = "must not be false here; use /v1/transactions/{id}/refunds to refund a part";
        return Err(BodyPath::Key(&BodyPath::Root, "whole_transaction").invalid(detail));
    }
    let origin = FollowUpCall {
        state: &state,
        call: &call,
        headers: &input.headers,
        original,
        prefers_transfer: false,
    };
    let reversal = origin.reversal(body).await?;
    let result = state
        .gateway
        .writes
        .refund_transaction(call.auth_request(), original, &Portion::All, &reversal)
        .await?;
    follow_up_response(reversal.id, &result)
}
