//! Decides whose memory a request takes, and frees that memory before a client reads a large response.

use crate::error::ApiError;
use crate::operations::Operation;
use crate::service::cluster::ForwardedTo;
use crate::service::receive::spool_error;
use crate::service::spool::{Spool, Spooled};
use axum::body::HttpBody as _;
use axum::extract::Request;
use axum::response::Response;
use budget::{Allowance, Budget, Class, Phase};
use gateway::Permission;
use shard_network::{MEMORY_CLASS, READ_PATH};
use std::future::poll_fn;
use std::io::Write as _;
use std::pin::Pin;

/// Stops the request's blocking work when it is dropped, as it is when the client leaves.
pub(crate) struct RequestAllowance(pub Allowance);

impl Drop for RequestAllowance {
    fn drop(&mut self) {
        self.0.abandon();
    }
}

impl RequestAllowance {
    /// `None` for replication and the other calls between members, which are never refused.
    pub fn of(operation: Option<&Operation>, request: &Request) -> Option<Self> {
        let path = request.uri().path();
        let (class, may_change) = match operation {
            // An upload calls `begin_changes` once it has read its file.
            Some(it) if it.takes_file => (Class::Other, false),
            Some(it) if matches!(it.action.permission, Permission::Post | Permission::Replay) => {
                (Class::Payment, true)
            }
            Some(it) => (Class::Other, it.changes_state),
            None if path.starts_with("/console") => (Class::Other, !request.method().is_safe()),
            // A shard in this process reads at its caller's expense.
            None if path == READ_PATH && Allowance::current().is_none() => {
                match request.headers().get(MEMORY_CLASS)? == "other" {
                    true => (Class::Other, false),
                    false => (Class::Payment, false),
                }
            }
            None => return None,
        };
        let phase = if may_change {
            Phase::Changing
        } else {
            Phase::Reading
        };
        Some(Self(Allowance::new(Budget::of_process(), class, phase)))
    }

    /// Whether the response may keep much memory for as long as its client takes to read it.
    pub fn is_held_by(&self, response: &Response) -> bool {
        let extensions = response.extensions();
        self.0.is_large()
            && extensions.get::<Spooled>().is_none()
            && extensions.get::<ForwardedTo>().is_none()
    }

    /// Moves the body of a complete response into a spool.
    pub async fn spool(&self, response: Response) -> Result<Response, ApiError> {
        let (parts, mut body) = response.into_parts();
        let mut spool = Spool::default();
        while let Some(frame) =
            poll_fn(|context| self.0.in_scope(|| Pin::new(&mut body).poll_frame(context))).await
        {
            match frame.map_err(|_| ApiError::ResponseLost)?.into_data() {
                Ok(data) => self.0.in_scope(|| spool.write_all(&data)).map_err(spool_error)?,
                Err(frame) => spool.trailers = frame.into_trailers().ok().map(Box::new),
            }
        }
        Ok(Response::from_parts(parts, spool.into_body()))
    }
}
