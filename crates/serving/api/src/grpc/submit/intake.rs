//! Reads the requests of a Submit stream as the memory budget allows. A stream waits for memory instead of being refused.

use crate::error::ApiError;
use crate::service::grpc_messages::{Messages, PREFIX_BYTES, check_item_count};
use crate::service::memory::{estimate_for_body, run_within};
use crate::service::receive::spool_error;
use crate::service::state::ApiState;
use budget::{Allowance, Budget, Class, Phase, RETRY_INTERVAL, WeakAllowance};
use prost::Message as _;
use std::pin::{Pin, pin};
use std::time::{Duration, Instant};
use tokio::sync::oneshot;
use tonic::Status;
use wire::v1::SubmitRequest;

/// The limit on a stream's requests bounds the memory of those up to this size.
const UNRESERVED_BYTES_MAX: usize = 1 << 10;
const STALL_TIME: Duration = Duration::from_secs(1);

/// Keeps a request's memory reserved until it is dropped, but not beyond the request's deadline. A client that reads no replies
/// would otherwise keep other payments out.
pub(super) struct Lease {
    allowance: WeakAllowance,
    _end: oneshot::Sender<()>,
}

impl Lease {
    /// Charges the request with what `work` allocates. An expired request is not submitted.
    pub(super) async fn run<F: Future>(&self, work: Pin<&mut F>) -> Result<F::Output, ApiError> {
        run_within(&self.allowance.upgrade().ok_or(ApiError::DeadlineExceeded)?, work).await
    }
}

pub(super) struct Admitted {
    pub request: SubmitRequest,
    /// Why the request's body was not decoded.
    pub rejection: Option<ApiError>,
    pub memory: Option<Lease>,
}

pub(super) fn deadline(state: &ApiState, request: &SubmitRequest) -> Instant {
    state.deadline((request.timeout_ms > 0).then(|| Duration::from_millis(request.timeout_ms.into())))
}

/// The next request, or `None` if the client has closed the stream.
pub(super) async fn next(state: &ApiState, messages: &mut Messages) -> Result<Option<Admitted>, Status> {
    let allowance = Allowance::new(Budget::of_process(), Class::Payment, Phase::Changing);
    let Some(message) = run_within(&allowance, pin!(messages.next())).await?? else {
        return Ok(None);
    };
    let needs_lease = message.len() > UNRESERVED_BYTES_MAX;
    while needs_lease
        && !allowance
            .try_reserve_estimate(estimate_for_body(message.len()), 0)
            .map_err(|_| ApiError::ResponseLost)?
    {
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
    let message = &message.into_bytes().map_err(spool_error)?[PREFIX_BYTES..];
    let rejection = check_item_count("Submit", message).err();
    let request = match rejection {
        None => SubmitRequest::decode(message),
        // A wrapped integer is field 1, like `sequence`.
        Some(_) => u64::decode(message).map(|sequence| SubmitRequest {
            sequence,
            ..SubmitRequest::default()
        }),
    };
    let request = request.map_err(|error| Status::internal(error.to_string()))?;
    let memory = needs_lease.then(|| lease(allowance, deadline(state, &request)));
    Ok(Some(Admitted {
        request,
        rejection,
        memory,
    }))
}

fn lease(allowance: Allowance, deadline: Instant) -> Lease {
    let (end, ended) = oneshot::channel();
    let lease = Lease {
        allowance: allowance.downgrade(),
        _end: end,
    };
    allowance.set_deadline(deadline);
    tokio::spawn(async move {
        let _ = tokio::time::timeout_at(deadline.into(), ended).await;
        drop(allowance);
    });
    lease
}

/// Gives up on a client that reads no replies while memory is short, because its unread requests fill the stream's window.
pub(super) async fn unless_stalled<T>(work: impl Future<Output = T>) -> Option<T> {
    let stall = async {
        tokio::time::sleep(STALL_TIME).await;
        while !Budget::of_process().is_heap_tight() {
            tokio::time::sleep(STALL_TIME / 10).await;
        }
    };
    tokio::select! {
        biased;
        output = work => Some(output),
        () = stall => None,
    }
}
