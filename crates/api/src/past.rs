//! A ledger as it was, for questions alone. Owns: that whatever would change it is refused with that reason.

use crate::call::Asked;
use crate::edge::Edge;
use crate::error::ApiError;
use crate::operation::{Needs, needs};
use crate::placement::{is_grpc, refuse};
use axum::extract::Request;
use axum::middleware::Next;
use axum::response::Response;
use node::Status;

impl Edge {
    /// How the node is, and why it takes no writes.
    pub(crate) fn status(&self) -> Status {
        let status = self.gateway.status();
        match self.config.is_past {
            true => Status {
                reason: "the ledger is shown as it was at an earlier moment, read only".to_owned(),
                ..status
            },
            false => status,
        }
    }
}

/// Around every request.
pub(crate) async fn only_reads(request: Request, next: Next) -> Response {
    let asked = request.extensions().get::<Asked>();
    let operation = asked.and_then(|asked| asked.operation);
    // An operation that this node does not know may change something.
    let is_unknown_write = || needs(None, request.uri().path()) == Needs::Writer;
    match operation.map_or_else(is_unknown_write, |operation| operation.changes_state) {
        true => refuse(ApiError::Past, is_grpc(request.headers())),
        false => next.run(request).await,
    }
}
