//! Routes a request between shards: serves it on this node's shard, or forwards it unread to another.

use crate::error::{ApiError, ErrorLocation, error_response, is_grpc};
use crate::middleware::forwarded_details::forward_without_loss;
use crate::operations::{Operation, RequiredShard};
use crate::service::call::{Call, RequestContext};
use crate::service::cluster::{FORWARDED_BY, ForwardedTo, no_writer_error, prepare_forwarding};
use crate::service::shard_calls::names_all_shards;
use crate::service::stages::{self, Stage};
use crate::service::state::ApiState;
use axum::body::{Body, Bytes};
use axum::extract::Request;
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, Uri};
use axum::middleware::Next;
use axum::response::Response;
use gateway::{Caller, Identity, Permission};
use node::{ShardId, TransportError};
use shard_network::{EXPECTED_SHARD, REPORT_PATH};
use std::time::{Duration, Instant};
use wire::SHARD;

/// Marks a request that has come from another shard. It is not passed to a third.
const FROM_SHARD: HeaderName = HeaderName::from_static(FROM_SHARD_NAME);
const FROM_SHARD_NAME: &str = "shanraq-from-shard";
/// How long a write waits for a new writer to catch up with shard 0, before the client is told to retry.
const CATCH_UP_WAIT: Duration = Duration::from_secs(3);
const CATCH_UP_POLL_INTERVAL: Duration = Duration::from_millis(5);

impl ApiState {
    /// Whether the request comes from another shard, and one of the two processes does not belong to the ledger.
    fn is_between_copies(&self, request: &Request) -> bool {
        let headers = request.headers();
        (headers.contains_key(FROM_SHARD) || headers.contains_key(EXPECTED_SHARD))
            && request.uri().path() != REPORT_PATH
            && self
                .shards
                .as_ref()
                .is_some_and(|it| it.refusal().is_some() || it.is_from_other_restore(headers))
    }

    /// Holds back a write, so that it is not authorized by outdated users and policies.
    async fn wait_for_catch_up(&self, context: &RequestContext) -> Result<(), ApiError> {
        let is_write = context
            .operation
            .is_some_and(|it| it.changes_state && it.is_ledger_operation());
        let Some(network) = self
            .shards
            .as_ref()
            .filter(|it| is_write && it.gate.is_catching_up())
        else {
            return Ok(());
        };
        let give_up_at = Instant::now() + CATCH_UP_WAIT;
        while network.gate.is_catching_up() {
            if network.refusal().is_some() || Instant::now() >= give_up_at {
                return Err(no_writer_error());
            }
            tokio::time::sleep(CATCH_UP_POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Whether the caller presents a key that shard 0 may not have delivered to this shard yet.
    pub(crate) fn defers_to_first_shard(
        &self,
        caller: &Caller,
        operation: &Operation,
        headers: &HeaderMap,
    ) -> bool {
        matches!(caller.identity, Identity::Unknown)
            && self.gateway.shard() != ShardId::FIRST
            && operation.action.permission != Permission::Nothing
            && !headers.contains_key(FROM_SHARD)
    }

    fn requested_shard(&self, headers: &HeaderMap) -> Result<Option<ShardId>, ApiError> {
        let Some(value) = headers.get(SHARD) else {
            return Ok(None);
        };
        let count = self.gateway.shard_count();
        let number = value
            .to_str()
            .ok()
            .and_then(|it| it.trim().parse().ok())
            .map(ShardId);
        let shard = number.filter(|it| it.0 < count || *it == self.gateway.shard());
        shard.map(Some).ok_or_else(|| {
            ApiError::invalid_field(
                ErrorLocation::Header(SHARD),
                format!("must be the number of a shard, below {count}"),
            )
        })
    }

    fn owner_in_path(&self, request: &Request) -> Option<ShardId> {
        let id = crate::service::number::parse_id(request.uri().path().split('/').nth(3)?).ok()?;
        Some(self.gateway.placement()?.owner(id))
    }

    /// The shard that must serve the request, if it is not this node's.
    fn other_shard_for(
        &self,
        context: &RequestContext,
        request: &mut Request,
    ) -> Result<Option<ShardId>, ApiError> {
        let (Some(operation), own) = (context.operation, self.gateway.shard()) else {
            return Ok(None);
        };
        let owner =
            (operation.required_shard == RequiredShard::OwnerOfTransfer).then(|| self.owner_in_path(request));
        let headers = request.headers_mut();
        if self.defers_to_first_shard(&context.caller, operation, headers) {
            if operation.required_shard == RequiredShard::Any && operation.is_ledger_operation() {
                headers.remove(SHARD);
            }
            return Ok(Some(ShardId::FIRST));
        }
        if names_all_shards(headers) && operation.action.name == gateway::action::FEED.name {
            return Ok((own != ShardId::FIRST).then_some(ShardId::FIRST));
        }
        let shard = match (operation.required_shard, self.requested_shard(headers)?) {
            (RequiredShard::Any | RequiredShard::Named, Some(shard)) => shard,
            (RequiredShard::Any, None) => own,
            (RequiredShard::OwnerOfTransfer, _) => owner.flatten().unwrap_or(own),
            (RequiredShard::Named, None) | (RequiredShard::First, _) => ShardId::FIRST,
        };
        Ok(Some(shard).filter(|it| *it != own))
    }

    async fn forward_to_shard(
        &self,
        shard: ShardId,
        context: &RequestContext,
        mut request: Request,
    ) -> Result<Response, ApiError> {
        let headers = request.headers_mut();
        let is_first_hop = headers
            .insert(FROM_SHARD, HeaderValue::from(self.gateway.shard().0))
            .is_none();
        let network = self
            .shards
            .as_ref()
            .filter(|_| is_first_hop)
            .ok_or_else(no_writer_error)?;
        prepare_forwarding(headers, &self.gateway, context);
        let sent_at = Instant::now();
        let result = network.send(shard, request).await;
        stages::record(Stage::Forward, sent_at);
        match result {
            Ok((mut response, name)) => {
                response.extensions_mut().insert(ForwardedTo(name));
                Ok(response)
            }
            Err(TransportError::NotDelivered) => Err(ApiError::ShardUnavailable(shard.0)),
            Err(TransportError::ResponseLost) => Err(ApiError::ResponseLost),
        }
    }

    /// Forwards a request whose body has shown that only shard 0 can serve it.
    pub(crate) async fn post_to_first_shard(
        &self,
        call: &Call,
        uri: Uri,
        mut headers: HeaderMap,
        body: Bytes,
    ) -> Result<Response, ApiError> {
        if headers.remove(SHARD).is_some() && headers.contains_key(FROM_SHARD) {
            let detail = "must be 0 or omitted, because shard 0 serves this request";
            return Err(ApiError::invalid_field(ErrorLocation::Header(SHARD), detail));
        }
        // The node that receives it may have to pass it to its own writer.
        headers.remove(FORWARDED_BY);
        let mut request = Request::new(Body::from(body));
        *request.method_mut() = Method::POST;
        *request.uri_mut() = uri;
        *request.headers_mut() = headers;
        let context = RequestContext {
            operation: Some(call.operation),
            caller: call.caller.clone(),
            trace: call.trace,
        };
        self.forward_to_shard(ShardId::FIRST, &context, request).await
    }

    /// Runs the rest of the request on the shard that must serve it.
    pub(crate) async fn route_to_shard(&self, mut request: Request, next: Next) -> Response {
        if self.gateway.shard() == ShardId::FIRST
            && !request
                .headers()
                .keys()
                .any(|it| [SHARD, EXPECTED_SHARD, FROM_SHARD_NAME].contains(&it.as_str()))
            && self.gateway.placement().is_none()
        {
            return next.run(request).await;
        }
        let is_grpc = is_grpc(request.headers());
        let Some(context) = request.extensions().get::<RequestContext>().cloned() else {
            return error_response(ApiError::Internal, is_grpc);
        };
        if self.is_between_copies(&request) {
            return error_response(no_writer_error(), is_grpc);
        }
        let result = match self.other_shard_for(&context, &mut request) {
            Ok(None) => match Box::pin(self.wait_for_catch_up(&context)).await {
                Ok(()) => return next.run(request).await,
                Err(error) => Err(error),
            },
            Ok(Some(shard)) => {
                let forward = |request| self.forward_to_shard(shard, &context, request);
                Box::pin(forward_without_loss(self, request, forward)).await
            }
            Err(error) => Err(error),
        };
        result.unwrap_or_else(|error| error_response(error, is_grpc))
    }
}
