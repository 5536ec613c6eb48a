//! Moves the messages of `shanraq.v1.Ledger` within the memory budget.
//!
//! Tonic allocates a message before a handler can refuse it, and its streams keep a buffer as large as their largest message.
//! It therefore gets a unary message only once that is admitted, and the messages of streams pass beside it.

use super::Service;
use super::feed::BlockStream;
use crate::error::ApiError;
use crate::operations::LEDGER_SERVICE_PREFIX;
use crate::service::call::RequestContext;
use crate::service::grpc_messages::{Messages, PREFIX_BYTES, check_item_count};
use crate::service::memory::{reserve_for_body, run_within};
use crate::service::receive::spool_error;
use crate::service::spool::{Spool, Spooled};
use crate::service::state::ApiState;
use crate::service::timeout_headers::grpc_timeout;
use crate::service::write_admission::AdmittedWrite;
use axum::body::{Body, Bytes};
use axum::extract::Request;
use axum::http::HeaderMap;
use axum::response::Response;
use budget::{Allowance, Budget, Class, Occupant, Phase, Refusal, Reservation};
use futures::{StreamExt as _, stream};
use http_body_util::{BodyExt as _, StreamBody};
use hyper::body::Frame;
use prost::Message as _;
use std::io::Write as _;
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::Instant;
use tonic::Status;
use tower::ServiceExt as _;
use wire::v1::ledger_server::LedgerServer;

/// Carries a value in the extensions of a request or a response, which must be clonable.
pub(super) struct Handoff<T>(Arc<Mutex<Option<T>>>);

impl<T> Clone for Handoff<T> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<T: Send + 'static> Handoff<T> {
    pub fn new(value: T) -> Self {
        Self(Arc::new(Mutex::new(Some(value))))
    }

    pub fn take(extensions: &axum::http::Extensions) -> Option<T> {
        extensions.get::<Self>()?.0.lock().ok()?.take()
    }
}

pub(super) async fn serve(state: ApiState, server: LedgerServer<Service>, request: Request) -> Response {
    let (mut parts, body) = request.into_parts();
    let messages = Messages::new(body, state.config.max_request_bytes);
    let method = parts.uri.path().trim_start_matches(LEDGER_SERVICE_PREFIX);
    let mut body = Body::empty();
    let is_stream = matches!(method, "Submit" | "Feed");
    let slot = is_stream
        .then(|| Budget::of_process().try_admit(Occupant::Stream))
        .flatten();
    if is_stream && slot.is_none() {
        return Status::from(ApiError::from(Refusal::Busy)).into_http();
    }
    let mut _admitted = None;
    let context = parts.extensions.get::<RequestContext>();
    match context.and_then(|it| Some((it, it.operation?))) {
        None => {}
        Some((_, operation)) if operation.is_stream() => {
            drop(parts.extensions.insert(Handoff::new(messages)))
        }
        Some((context, operation)) => {
            let started = Instant::now();
            let deadline = started
                + state
                    .config
                    .bounds
                    .timeout(grpc_timeout(&parts.headers).unwrap_or_default());
            let admitted =
                tokio::time::timeout_at(deadline.into(), admit_unary(&state, context, method, messages))
                    .await;
            match admitted.unwrap_or_else(|_| Err(ApiError::DeadlineExceeded.into())) {
                Ok((message, admitted)) => (body, _admitted) = (message.into(), admitted),
                Err(status) => {
                    state
                        .metrics
                        .record_grpc(operation, status.code(), started.elapsed());
                    return status.into_http();
                }
            }
        }
    }
    let Ok(mut response) = server.oneshot(Request::from_parts(parts, body)).await;
    match Handoff::<BlockStream>::take(response.extensions()) {
        Some(blocks) => {
            response.extensions_mut().insert(Spooled);
            response.map(|_| keeping(slot, feed_body(blocks)))
        }
        None if is_stream => response.map(|body| keeping(slot, Body::new(body))),
        None => response.map(Body::new),
    }
}

/// Frees the slot with the body.
fn keeping(slot: Option<Reservation>, body: Body) -> Body {
    Body::new(body.map_err(move |error| {
        let _slot = &slot;
        error
    }))
}

async fn admit_unary(
    state: &ApiState,
    context: &RequestContext,
    method: &str,
    mut messages: Messages,
) -> Result<(Bytes, Option<AdmittedWrite>), Status> {
    let Some(message) = messages.next().await? else {
        return Ok((Bytes::new(), None));
    };
    while messages.next().await?.is_some() {}
    let admitted = state.admit_write(context, message.len())?;
    reserve_for_body(message.len()).await?;
    let message = message.into_bytes().map_err(spool_error)?;
    check_item_count(method, &message[PREFIX_BYTES..])?;
    Ok((message, admitted))
}

/// Reads and encodes the next block within an allowance of its own. The error is the status that ends the stream.
async fn next_block(blocks: &mut BlockStream) -> Result<Spool, Status> {
    // In this phase, the feed waits longer for memory.
    let allowance = Allowance::new(Budget::of_process(), Class::Other, Phase::Changing);
    let encoding = pin!(async {
        let block = blocks
            .next()
            .await
            .unwrap_or_else(|| Err(Status::ok("")))?
            .encode_to_vec();
        let mut spool = Spool::default();
        for part in [&[0][..], &(block.len() as u32).to_be_bytes(), &block] {
            spool.write_all(part).map_err(spool_error)?;
        }
        Ok(spool)
    });
    run_within(&allowance, encoding)
        .await
        .map_err(|_| ApiError::from(node::ReadError::Unavailable))?
}

fn feed_body(blocks: BlockStream) -> Body {
    let frames = stream::try_unfold(Some((blocks, Spool::default())), |state| async move {
        let Some((mut blocks, mut spool)) = state else {
            return Ok::<_, Status>(None);
        };
        loop {
            if let Some(piece) = spool.pop()? {
                return Ok(Some((Frame::data(piece), Some((blocks, spool)))));
            }
            drop(spool);
            spool = match next_block(&mut blocks).await {
                Ok(spool) => spool,
                Err(status) => {
                    let mut trailers = HeaderMap::new();
                    status.add_header(&mut trailers)?;
                    return Ok(Some((Frame::trailers(trailers), None)));
                }
            };
        }
    });
    Body::new(StreamBody::new(frames))
}
