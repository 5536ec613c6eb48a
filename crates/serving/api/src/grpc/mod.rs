//! The `shanraq.v1` gRPC service: converts request messages to ledger types and builds the replies. Streaming
//! methods have their own modules.

mod details;
mod feed;
pub(crate) mod fuzzing;
mod health;
mod imports;
mod members;
pub(crate) mod merged_feed;
pub(crate) mod operations;
mod reads;
mod reflection;
mod schedule;
mod submit;
mod transport;

use crate::error::{ApiError, ErrorLocation};
use crate::service::call::{Call, RequestContext};
use crate::service::shard_calls::names_all_shards;
use crate::service::stages::{self, Stage};
use crate::service::state::{ApiState, check_count, split_transaction};
use crate::service::timeout_headers::grpc_timeout;
use axum::http::HeaderMap;
use details::{date_error, date_from_wire, text_from_wire};
use futures::FutureExt as _;
use gateway::{Filtered, PaymentText, Payments, RequestKey, TransferResults};
use jiff::civil::Date;
use ledger::{
    Account, AccountId, Amount, Code, Events, LedgerDescription, LedgerId, Posting, Side, TransactionHead,
    TransactionOutcome, TransferId,
};
use std::future::Future;
use std::sync::Arc;
use std::time::Instant;
use tonic::{Request, Response, Status};
use transport::Handoff;
use wire::keys::RequestKind;
use wire::v1::ledger_server::{Ledger, LedgerServer};
use wire::v1::{self, posting};
use wire::{convert, metadata};

type GrpcResult<T> = Result<Response<T>, Status>;

pub(crate) use health::service as health_service;
pub(crate) use members::service as members_service;
pub(crate) use reflection::routes as reflection_routes;

/// Builds the service for the router.
pub(crate) fn service(
    state: ApiState,
) -> impl tower::Service<
    axum::extract::Request,
    Response = axum::response::Response,
    Error = std::convert::Infallible,
    Future: Send,
> + Clone {
    let limit = state.config.max_request_bytes;
    let server = LedgerServer::new(Service { state: state.clone() }).max_decoding_message_size(limit);
    tower::service_fn(move |request| transport::serve(state.clone(), server.clone(), request).map(Ok))
}

/// Implements `shanraq.v1.Ledger`.
#[derive(Clone)]
pub(crate) struct Service {
    state: ApiState,
}

impl Service {
    fn call_of<T>(&self, request: &Request<T>) -> Result<Call, ApiError> {
        let context = request
            .extensions()
            .get::<RequestContext>()
            .ok_or(ApiError::Internal)?;
        context
            .clone()
            .into_call(self.state.deadline(grpc_timeout(request.metadata().as_ref())?))
    }

    /// Runs the handler of a call and records its metrics.
    async fn handle<M, T, F>(
        &self,
        request: Request<M>,
        handler: impl FnOnce(Call, Request<M>) -> F,
    ) -> GrpcResult<T>
    where
        F: Future<Output = Result<T, ApiError>>,
    {
        let started = Instant::now();
        stages::record_until_now(Stage::Receive);
        let operation = request
            .extensions()
            .get::<RequestContext>()
            .and_then(|context| context.operation);
        let result = match self.call_of(&request) {
            Ok(call) => handler(call, request).await,
            Err(error) => Err(error),
        };
        let code = result
            .as_ref()
            .map_or_else(ApiError::grpc_code, |_| tonic::Code::Ok);
        if let Some(operation) = operation {
            self.state.metrics.record_grpc(operation, code, started.elapsed());
        }
        result.map(Response::new).map_err(Into::into)
    }
}

#[tonic::async_trait]
impl Ledger for Service {
    async fn create_accounts(
        &self,
        request: Request<v1::CreateAccountsRequest>,
    ) -> GrpcResult<v1::CreateAccountsReply> {
        self.handle(request, |call, request| async move {
            let (metadata, _, request) = request.into_parts();
            let mut events = accounts_from_wire(&self.state, call.deadline, request).await?;
            let kind_and_count = (RequestKind::Accounts, events.events.len());
            let key = self
                .state
                .request_key(&call, metadata.as_ref(), kind_and_count)
                .await?;
            for (index, account) in (0..).zip(&mut events.events) {
                fill_id(&mut account.id.0, key.as_ref(), index);
            }
            let replies = self
                .state
                .gateway
                .writes
                .create_accounts(call.auth_request(), events, key.as_ref())
                .await?;
            Ok(accounts_reply(&replies))
        })
        .await
    }

    async fn create_transfers(
        &self,
        request: Request<v1::CreateTransfersRequest>,
    ) -> GrpcResult<v1::CreateTransfersReply> {
        self.handle(request, |call, request| async move {
            let (metadata, _, request) = request.into_parts();
            let (mut events, dates) = transfers_from_wire(&self.state, request)?;
            let kind_and_count = (RequestKind::Transfers, events.events.len());
            let key = self
                .state
                .request_key(&call, metadata.as_ref(), kind_and_count)
                .await?;
            if let Some(key) = &key
                && events.events.iter().any(|it| it.id.0 == 0)
            {
                let ids = self.state.gateway.writes.derive_transfer_ids(key, &events.events);
                events.fill_missing_ids(ids);
            }
            set_dates(&self.state, call.auth_request(), &mut events, &dates).await?;
            let replies = self
                .state
                .gateway
                .writes
                .create_transfers(
                    call.auth_request(),
                    events,
                    key.as_ref(),
                    imports::lock_holder(&metadata)?,
                )
                .await?;
            Ok(transfers_reply(&replies))
        })
        .await
    }

    async fn create_transaction(
        &self,
        request: Request<v1::CreateTransactionRequest>,
    ) -> GrpcResult<v1::CreateTransactionReply> {
        self.handle(request, |call, request| async move {
            let (headers, _, request) = request.into_parts();
            let (mut head, postings) = transaction_from_wire(&request)?;
            let (stated, reference) =
                text_from_wire(&request.metadata_json, request.details.as_ref(), str::to_owned)?;
            let date = date_from_wire(request.details.as_ref(), str::to_owned)?;
            let mut text = PaymentText {
                metadata: stated.map(Arc::new),
                reference,
                accounting_day: None,
            };
            let kind_and_count = (RequestKind::Transaction, postings.len());
            let key = self
                .state
                .request_key(&call, headers.as_ref(), kind_and_count)
                .await?;
            fill_id(&mut head.id, key.as_ref(), 0);
            let legs = split_transaction(&self.state.gateway, &head, &postings)?;
            let writes = &self.state.gateway.writes;
            if let Some(date) = date {
                let day = writes.accounting_day(call.auth_request(), legs[0], date, false);
                text.accounting_day = Some(day.await.map_err(date_error)?);
            }
            let reply = writes
                .create_transaction(call.auth_request(), head.id, &legs, &text, key.as_ref())
                .await?;
            let repeated = reply.outcome == TransactionOutcome::AlreadyCommitted;
            Ok(v1::CreateTransactionReply {
                committed: repeated || reply.outcome == TransactionOutcome::Committed,
                repeated,
                id: Some(head.id.into()),
                transfer_ids: reply.transfers.iter().map(|leg| leg.id.0.into()).collect(),
                results: transfers_reply(&reply.results).results,
            })
        })
        .await
    }

    async fn accounting_dates(
        &self,
        request: Request<v1::LookupRequest>,
    ) -> GrpcResult<v1::AccountingDatesReply> {
        self.handle(request, |call, request| self.read_accounting_dates(call, request))
            .await
    }

    async fn cancel_transfers(
        &self,
        request: Request<v1::CancelTransfersRequest>,
    ) -> GrpcResult<v1::CancelTransfersReply> {
        self.handle(request, |call, request| {
            self.handle_cancel_transfers(call, request)
        })
        .await
    }

    async fn lock_imports(
        &self,
        request: Request<v1::LockImportsRequest>,
    ) -> GrpcResult<v1::LockImportsReply> {
        self.handle(request, |call, request| self.handle_lock_imports(call, request))
            .await
    }

    async fn describe_ledger(
        &self,
        request: Request<v1::DescribeLedgerRequest>,
    ) -> GrpcResult<v1::DescribeLedgerReply> {
        self.handle(request, |call, request| async move {
            let description = description_from_request(request.into_inner())?;
            let result = self
                .state
                .gateway
                .writes
                .describe_ledger(call.auth_request(), description)
                .await?;
            Ok(v1::DescribeLedgerReply {
                result: i32::from(result.code()),
            })
        })
        .await
    }

    type SubmitStream = submit::ReplyStream;

    async fn submit(
        &self,
        request: Request<tonic::Streaming<v1::SubmitRequest>>,
    ) -> GrpcResult<Self::SubmitStream> {
        let call = self.call_of(&request)?;
        let requests = Handoff::take(request.extensions()).ok_or(ApiError::Internal)?;
        Ok(Response::new(submit::start(self.state.clone(), call, requests)))
    }

    async fn lookup_accounts(&self, request: Request<v1::LookupRequest>) -> GrpcResult<v1::AccountPage> {
        self.handle(request, |call, request| self.read_accounts(call, request))
            .await
    }

    async fn lookup_transfers(&self, request: Request<v1::LookupRequest>) -> GrpcResult<v1::TransferPage> {
        self.handle(request, |call, request| self.read_transfers(call, request))
            .await
    }

    async fn transfer_states(
        &self,
        request: Request<v1::LookupRequest>,
    ) -> GrpcResult<v1::TransferStatesReply> {
        self.handle(request, |call, request| self.read_transfer_states(call, request))
            .await
    }

    async fn scheduled_transfers(
        &self,
        request: Request<v1::ScheduledTransfersRequest>,
    ) -> GrpcResult<v1::ScheduledTransferPage> {
        self.handle(request, |call, request| self.find_scheduled(call, request))
            .await
    }

    async fn query_accounts(&self, request: Request<v1::QueryRequest>) -> GrpcResult<v1::AccountPage> {
        self.handle(request, |call, request| self.find_accounts(call, request))
            .await
    }

    async fn query_transfers(&self, request: Request<v1::QueryRequest>) -> GrpcResult<v1::TransferPage> {
        self.handle(request, |call, request| self.find_transfers(call, request))
            .await
    }

    async fn account_balance(
        &self,
        request: Request<v1::AccountBalanceRequest>,
    ) -> GrpcResult<v1::AccountBalanceReply> {
        self.handle(request, |call, request| self.read_balance(call, request))
            .await
    }

    async fn trial_balance(
        &self,
        request: Request<v1::TrialBalanceRequest>,
    ) -> GrpcResult<v1::TrialBalanceReply> {
        self.handle(request, |call, request| self.read_trial_balance(call, request))
            .await
    }

    async fn list_ledgers(
        &self,
        request: Request<v1::ListLedgersRequest>,
    ) -> GrpcResult<v1::ListLedgersReply> {
        self.handle(request, |call, request| self.read_ledgers(call, request))
            .await
    }

    async fn status(&self, request: Request<v1::StatusRequest>) -> GrpcResult<v1::StatusReply> {
        self.handle(request, |_, _| async {
            let status = self.state.status();
            Ok(v1::StatusReply {
                writable: status.writable,
                reason: status.unwritable_reason,
                height: status.height.0,
                indexed: status.indexed_height.0,
                epoch: status.epoch,
                rules_version: status.rules_version,
                rules_known: ledger::RULES_VERSION,
            })
        })
        .await
    }

    async fn placement(&self, request: Request<v1::PlacementRequest>) -> GrpcResult<v1::PlacementReply> {
        self.handle(request, |_, _| async {
            Ok(self.state.gateway.published_placement())
        })
        .await
    }

    type FeedStream = feed::BlockStream;

    async fn feed(&self, request: Request<v1::FeedRequest>) -> GrpcResult<Self::FeedStream> {
        let blocks = self
            .handle(request, |call, request| async move {
                let headers: &HeaderMap = request.metadata().as_ref();
                if names_all_shards(headers) {
                    return merged_feed::start(&self.state, call, *request.get_ref(), headers);
                }
                let include_progress = headers.contains_key(wire::SHARD);
                Ok(feed::start(
                    &self.state,
                    &call,
                    *request.get_ref(),
                    include_progress,
                ))
            })
            .await?;
        let mut response: Response<Self::FeedStream> = Response::new(Box::pin(futures::stream::empty()));
        response
            .extensions_mut()
            .insert(Handoff::new(blocks.into_inner()));
        Ok(response)
    }
}

/// An error for an invalid message field.
fn invalid_field(name: impl Into<String>, detail: impl Into<String>) -> ApiError {
    ApiError::invalid_field(ErrorLocation::Field(name.into()), detail)
}

/// The status code of a trailers-only response, or 0 if the response has a message.
pub(crate) fn status_code(headers: &HeaderMap) -> u16 {
    let code = headers.get("grpc-status").and_then(|code| code.to_str().ok());
    code.and_then(|code| code.parse().ok()).unwrap_or_default()
}

/// Derives a missing id (0 in protobuf) from the idempotency key.
fn fill_id(id: &mut u128, key: Option<&RequestKey>, index: u32) {
    if let (0, Some(key)) = (*id, key) {
        *id = key.derived_id(index);
    }
}

/// Converts metadata to its stored form. In protobuf, an empty string means no metadata.
fn compact_metadata(json: &str, field_name: impl FnOnce() -> String) -> Result<Option<String>, ApiError> {
    if json.is_empty() {
        return Ok(None);
    }
    let compacted = metadata::compact(json).map_err(|detail| invalid_field(field_name(), detail))?;
    Ok(Some(compacted))
}

async fn accounts_from_wire(
    state: &ApiState,
    deadline: std::time::Instant,
    request: v1::CreateAccountsRequest,
) -> Result<Events<Account>, ApiError> {
    check_count(request.accounts.len(), || {
        ErrorLocation::Field("accounts".to_owned())
    })?;
    let mut accounts = Vec::with_capacity(request.accounts.len());
    let mut metadata = Vec::new();
    for (index, event) in (0u32..).zip(&request.accounts) {
        let path = |field: &str| format!("accounts[{index}].{field}");
        let account = convert::account_from_wire(event);
        accounts.push(account.map_err(|error| invalid_field(path(error.field), error.detail))?);
        if let Some(json) = compact_metadata(&event.metadata_json, || path("metadata_json"))? {
            metadata.push((index, json));
        }
    }
    Ok(state.gateway.build_accounts(deadline, accounts, metadata).await?)
}

/// The transfers, and the accounting dates with their indexes. [`set_dates`] needs the final ids.
fn transfers_from_wire(
    state: &ApiState,
    request: v1::CreateTransfersRequest,
) -> Result<(Payments, Vec<(u32, Date)>), ApiError> {
    check_count(request.transfers.len(), || {
        ErrorLocation::Field("transfers".to_owned())
    })?;
    let mut transfers = Vec::with_capacity(request.transfers.len());
    let mut metadata = Vec::new();
    let mut references = Vec::new();
    let mut dates = Vec::new();
    for (index, event) in (0u32..).zip(&request.transfers) {
        let path = |field: &str| format!("transfers[{index}].{field}");
        let transfer = convert::event_from_wire(event);
        transfers.push(transfer.map_err(|error| invalid_field(path(error.field), error.detail))?);
        if !event.metadata_json.is_empty() || event.details.is_some() {
            let (stated, reference) = text_from_wire(&event.metadata_json, event.details.as_deref(), path)?;
            metadata.extend(stated.map(|it| (index, it)));
            references.extend(reference.map(|it| (index, it)));
            dates.extend(date_from_wire(event.details.as_deref(), path)?.map(|it| (index, it)));
        }
    }
    Ok((
        state.gateway.build_payments(transfers, metadata, references),
        dates,
    ))
}

async fn set_dates(
    state: &ApiState,
    request: gateway::Request<'_>,
    payments: &mut Payments,
    dates: &[(u32, Date)],
) -> Result<(), ApiError> {
    if dates.is_empty() {
        return Ok(());
    }
    let writes = &state.gateway.writes;
    writes
        .date_batch(request, payments, dates)
        .await
        .map_err(date_error)
}

fn description_from_request(request: v1::DescribeLedgerRequest) -> Result<LedgerDescription, ApiError> {
    let wire = request
        .description
        .ok_or_else(|| invalid_field("description", "is missing"))?;
    convert::description_from_wire(wire).map_err(|error| invalid_field(error.field, error.detail))
}

fn accounts_reply(replies: &Filtered<Vec<ledger::AccountReply>>) -> v1::CreateAccountsReply {
    v1::CreateAccountsReply {
        results: replies.iter().map(convert::account_result_to_wire).collect(),
    }
}

fn transfers_reply(results: &Filtered<TransferResults>) -> v1::CreateTransfersReply {
    let results = results.iter().map(|(reply, notes)| v1::TransferResult {
        debit_hidden: notes.hides_debit,
        credit_hidden: notes.hides_credit,
        refused_by: notes.refused_by.map_or(0, |control| control as i32),
        ..convert::result_to_wire(reply)
    });
    v1::CreateTransfersReply {
        results: results.collect(),
    }
}

fn transaction_from_wire(
    request: &v1::CreateTransactionRequest,
) -> Result<(TransactionHead, Vec<Posting>), ApiError> {
    check_count(request.postings.len(), || {
        ErrorLocation::Field("postings".to_owned())
    })?;
    let code = u16::try_from(request.code).map_err(|_| invalid_field("code", "must be at most 65535"))?;
    let head = TransactionHead {
        id: convert::number(request.id),
        code: Code(code),
        user_data_128: convert::number(request.user_data_128),
        user_data_64: request.user_data_64,
        user_data_32: request.user_data_32,
    };
    let postings = request.postings.iter().enumerate().map(|(index, wire)| {
        let side = match wire.side() {
            posting::Side::Debit => Side::Debit,
            posting::Side::Credit => Side::Credit,
            posting::Side::Unspecified => {
                return Err(invalid_field(
                    format!("postings[{index}].side"),
                    "must be SIDE_DEBIT or SIDE_CREDIT",
                ));
            }
        };
        Ok(Posting {
            account: AccountId(convert::number(wire.account_id)),
            ledger: LedgerId(wire.ledger),
            side,
            amount: Amount(convert::number(wire.amount)),
        })
    });
    Ok((head, postings.collect::<Result<_, _>>()?))
}

fn account_ids(request: &v1::LookupRequest) -> Result<Vec<AccountId>, ApiError> {
    check_count(request.ids.len(), || ErrorLocation::Field("ids".to_owned()))?;
    Ok(request.ids.iter().map(|id| AccountId((*id).into())).collect())
}

fn transfer_ids(request: &v1::LookupRequest) -> Result<Vec<TransferId>, ApiError> {
    Ok(account_ids(request)?
        .into_iter()
        .map(|id| TransferId(id.0))
        .collect())
}
