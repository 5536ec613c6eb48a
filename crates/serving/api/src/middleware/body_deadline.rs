//! Body deadline: fails a unary call whose request body arrives too slowly.
//!
//! REST handlers apply the request's deadline while they read the body. gRPC needs this wrapper because the
//! message is read before any handler sees the call.

use crate::error::ApiError;
use axum::Error;
use axum::body::{Body, Bytes, HttpBody};
use hyper::body::{Frame, SizeHint};
use std::pin::Pin;
use std::task::{Context, Poll};
use tokio::time::{Instant, Sleep, sleep_until};
use tonic::Status;

/// A body that fails if it has not arrived by the deadline.
struct DeadlineBody {
    body: Body,
    deadline: Instant,
    /// Created the first time that a read has to wait.
    timer: Option<Pin<Box<Sleep>>>,
}

pub(crate) fn with_deadline(body: Body, deadline: Instant) -> Body {
    Body::new(DeadlineBody {
        body,
        deadline,
        timer: None,
    })
}

impl HttpBody for DeadlineBody {
    type Data = Bytes;
    type Error = Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Error>>> {
        let frame = Pin::new(&mut self.body).poll_frame(context);
        if frame.is_ready() {
            return frame;
        }
        let deadline = self.deadline;
        let timer = self.timer.get_or_insert_with(|| Box::pin(sleep_until(deadline)));
        let timed_out = || Error::new(Status::from(ApiError::DeadlineExceeded));
        timer.as_mut().poll(context).map(|()| Some(Err(timed_out())))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
