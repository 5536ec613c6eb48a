//! The Submit stream: pipelines requests with bounded buffering.
//!
//! One task reads requests and submits them to the node immediately, in order. Pending results wait in a
//! bounded queue that feeds the reply stream. When the queue is full or too many events are in flight,
//! reading stops and HTTP/2 flow control applies backpressure. A rejection by the node is an ordinary reply
//! and does not end the stream.

mod intake;

use super::{
    accounts_from_wire, accounts_reply, description_from_request, invalid_field, set_dates,
    transfers_from_wire, transfers_reply,
};
use crate::error::ApiError;
use crate::service::audit_record::PendingRecord;
use crate::service::call::Call;
use crate::service::completion::CompletedRequest;
use crate::service::grpc_messages::Messages;
use crate::service::metrics::Protocol;
use crate::service::stages::Stages;
use crate::service::state::ApiState;
use crate::service::trace::TraceContext;
use futures::Stream;
use gateway::{DurabilityNotes, PendingWrite, Write, WriteResult};
use intake::Admitted;
use ledger::EVENTS_PER_REQUEST_MAX;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::Instant;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tonic::Status;
use wire::v1::{self, submit_reply, submit_request};

/// The maximum number of in-flight requests per stream.
const IN_FLIGHT_REQUESTS_MAX: usize = 1_024;
/// The maximum number of in-flight events per stream.
const IN_FLIGHT_EVENTS_MAX: usize = 16 * EVENTS_PER_REQUEST_MAX;

/// The response stream of the `Submit` call.
pub(crate) type ReplyStream = Pin<Box<dyn Stream<Item = Result<v1::SubmitReply, Status>> + Send>>;

/// A submitted request that is waiting for its result.
struct InFlight {
    sequence: u64,
    started_at: Instant,
    trace_context: TraceContext,
    submission: Result<PendingWrite, ApiError>,
    audit_record: Option<PendingRecord>,
    durability: Option<Arc<DurabilityNotes>>,
    _event_permits: OwnedSemaphorePermit,
    _memory: Option<intake::Lease>,
}

pub(super) fn start(state: ApiState, call: Call, requests: Messages) -> ReplyStream {
    let (sender, receiver) = mpsc::channel(IN_FLIGHT_REQUESTS_MAX);
    let (shared_state, operation) = (state.clone(), call.operation);
    tokio::spawn(
        call.log_context()
            .scope(read_requests(state, call, requests, sender)),
    );
    Box::pin(futures::stream::unfold(receiver, move |mut receiver| {
        let state = shared_state.clone();
        async move {
            let item: Result<InFlight, Status> = receiver.recv().await?;
            let reply = match item {
                Ok(in_flight) => {
                    let trace_context = in_flight.trace_context.clone();
                    let stages = Stages::new(in_flight.started_at);
                    let ((reply, code), stages) = stages.scope(await_reply(&state, in_flight)).await;
                    let elapsed = stages.started_at.elapsed();
                    state.metrics.record_grpc(operation, code, elapsed);
                    state.record_completed(&CompletedRequest {
                        operation,
                        protocol: Protocol::Grpc,
                        trace_context: &trace_context,
                        stages,
                        duration: elapsed,
                        status: code as u16,
                        remote_stages: None,
                    });
                    Ok(reply)
                }
                Err(status) => Err(status),
            };
            Some((reply, receiver))
        }
    }))
}

/// Reads requests until the client closes or breaks the stream, the node stops, or the reply stream is
/// dropped.
async fn read_requests(
    state: ApiState,
    mut call: Call,
    mut requests: Messages,
    sender: mpsc::Sender<Result<InFlight, Status>>,
) {
    let event_permits = Arc::new(Semaphore::new(IN_FLIGHT_EVENTS_MAX));
    let mut stopping = state.stopping.clone();
    loop {
        let message = tokio::select! {
            biased;
            _ = stopping.wait_for(|stop| *stop) => return,
            message = intake::next(&state, &mut requests) => message,
        };
        let Admitted {
            request,
            rejection,
            memory,
        } = match message {
            Ok(Some(admitted)) => admitted,
            Ok(None) => return,
            // The client is gone or the message is malformed.
            Err(status) => return end_with(&sender, status).await,
        };
        let permit_count = u32::try_from(event_count(&request).clamp(1, IN_FLIGHT_EVENTS_MAX))
            .expect("the count is clamped");
        // Reserve the reply slot first, so that nothing is submitted whose reply cannot be delivered.
        let capacity = async {
            (
                sender.reserve().await,
                event_permits.clone().acquire_many_owned(permit_count).await,
            )
        };
        let Some((Ok(slot), Ok(permit))) = intake::unless_stalled(capacity).await else {
            drop((requests, request, memory));
            return end_with(&sender, ApiError::from(budget::Refusal::Busy).into()).await;
        };
        let sequence = request.sequence;
        let started_at = Instant::now();
        let trace_context = TraceContext::from_fields(&request.traceparent, &request.tracestate);
        // Every earlier request holds at least one permit until it has its result, so acquiring all the
        // other permits waits for exactly those requests. The permits are released at once.
        let earlier_requests_done = async {
            drop(
                event_permits
                    .acquire_many(IN_FLIGHT_EVENTS_MAX as u32 - permit_count)
                    .await,
            )
        };
        if let Some(caller) = state.gateway.identify_again(&call.caller) {
            call.caller = Arc::new(caller);
        }
        let mut audit_record = PendingRecord::begin(
            &state.gateway,
            call.operation,
            call.caller.client_ip,
            trace_context.trace,
        );
        if let Some(record) = &mut audit_record {
            call.caller = record.identify(gateway::Caller::clone(&call.caller));
        } else if call.caller.audit_notes.is_some() {
            Arc::make_mut(&mut call.caller).audit_notes = None;
        }
        let durability = call
            .caller
            .durability
            .as_deref()
            .map(DurabilityNotes::for_next_request);
        if durability.is_some() {
            Arc::make_mut(&mut call.caller).durability.clone_from(&durability);
        }
        let submitting = pin!(submit(&state, &call, request, earlier_requests_done));
        let submission = match (rejection, &memory) {
            (Some(error), _) => Err(error),
            (None, Some(lease)) => lease.run(submitting).await.flatten(),
            (None, None) => submitting.await,
        };
        slot.send(Ok(InFlight {
            sequence,
            started_at,
            trace_context,
            submission,
            audit_record,
            durability,
            _event_permits: permit,
            _memory: memory,
        }));
    }
}

/// Ends the stream after the replies to the requests that were accepted.
async fn end_with(sender: &mpsc::Sender<Result<InFlight, Status>>, mut status: Status) {
    // An outcome would seem to describe the whole stream.
    status.metadata_mut().remove(wire::OUTCOME);
    let _ = sender.send(Err(status)).await;
}

fn event_count(request: &v1::SubmitRequest) -> usize {
    match &request.body {
        Some(submit_request::Body::Accounts(accounts)) => accounts.accounts.len(),
        Some(submit_request::Body::Transfers(transfers)) => transfers.transfers.len(),
        Some(submit_request::Body::Ledger(_)) | None => 1,
    }
}

async fn submit(
    state: &ApiState,
    call: &Call,
    request: v1::SubmitRequest,
    earlier_requests_done: impl Future<Output = ()>,
) -> Result<PendingWrite, ApiError> {
    let auth_request = gateway::Request {
        deadline: intake::deadline(state, &request),
        ..call.auth_request()
    };
    let write = match request.body {
        Some(submit_request::Body::Accounts(request)) => {
            Write::Accounts(accounts_from_wire(state, auth_request.deadline, request).await?)
        }
        Some(submit_request::Body::Transfers(request)) => {
            let (mut payments, dates) = transfers_from_wire(state, request)?;
            set_dates(state, auth_request, &mut payments, &dates).await?;
            Write::Transfers(payments)
        }
        Some(submit_request::Body::Ledger(request)) => Write::Ledger(description_from_request(request)?),
        None => return Err(invalid_field("body", "is missing")),
    };
    Ok(state
        .gateway
        .writes
        .submit(auth_request, write, earlier_requests_done)
        .await?)
}

async fn await_reply(state: &ApiState, in_flight: InFlight) -> (v1::SubmitReply, tonic::Code) {
    let result = match in_flight.submission {
        Ok(pending) => state
            .gateway
            .writes
            .await_result(pending)
            .await
            .map_err(ApiError::from),
        Err(error) => Err(error),
    };
    if let Some(record) = in_flight.audit_record {
        record.finish(result.as_ref().err().map(|error| error.code().into()));
    }
    let code = result
        .as_ref()
        .map_or_else(ApiError::grpc_code, |_| tonic::Code::Ok);
    let durability = in_flight
        .durability
        .filter(|_| result.is_ok())
        .and_then(|notes| notes.written());
    let body = match result {
        Ok(WriteResult::Accounts(replies)) => submit_reply::Body::Accounts(accounts_reply(&replies)),
        Ok(WriteResult::Transfers(results)) => submit_reply::Body::Transfers(transfers_reply(&results)),
        Ok(WriteResult::Ledger(result)) => submit_reply::Body::Ledger(v1::DescribeLedgerReply {
            result: i32::from(result.code()),
        }),
        Err(error) => submit_reply::Body::Failure(error.to_stream_failure()),
    };
    (
        v1::SubmitReply {
            sequence: in_flight.sequence,
            body: Some(body),
            durability: durability.map(|it| it.name().to_owned()).unwrap_or_default(),
        },
        code,
    )
}
