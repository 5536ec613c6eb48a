//! Read-only mode for a point-in-time view of the ledger: rejects every operation that would change state,
//! and says why.

use crate::error::{ApiError, error_response, is_grpc};
use crate::operations::{Operation, RequiredNode, required_node};
use crate::service::call::RequestContext;
use axum::extract::Request;
use axum::middleware::Next;
use axum::response::Response;

/// Middleware that rejects state-changing requests.
pub(crate) async fn reject_writes(request: Request, next: Next) -> Response {
    let context = request.extensions().get::<RequestContext>();
    let operation = context.and_then(|context| context.operation);
    // An unknown operation might change state.
    let is_unknown_write = || required_node(None, request.uri().path()) == RequiredNode::Writer;
    match operation.map_or_else(is_unknown_write, |operation| {
        operation.changes_state || may_sign(operation)
    }) {
        true => error_response(ApiError::ReadOnly, is_grpc(request.headers())),
        false => next.run(request).await,
    }
}

/// A view of the past must not sign with the log's key. Its last block may be cut short, which makes it a fork.
fn may_sign(operation: &Operation) -> bool {
    operation.action.permission == gateway::Permission::ReadAudit && operation.action.name != "searchAudit"
}
