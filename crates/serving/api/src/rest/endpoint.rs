//! Binds an operation to its REST handler.
//!
//! The handler's signature names the types of the request and the response, and the OpenAPI specification is derived from
//! it. All handlers are called through one function type, so that the HTTP machinery is compiled once.

use super::input::{Input, RequestBody, RequestKind, SchemaFn};
use super::reply::{Reply, RestResult, Untyped};
use crate::error::ApiError;
use crate::operations::{Operation, RestBinding};
use crate::service::call::{Call, RequestContext};
use crate::service::receive::discard;
use crate::service::state::ApiState;
use crate::service::timeout_headers::rest_timeout;
use axum::body::HttpBody as _;
use axum::extract::{FromRequestParts as _, Path, Request};
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use futures::future::BoxFuture;
use schemars::{JsonSchema, SchemaGenerator};

/// The kind of response that an operation returns over REST.
#[derive(Clone, Copy)]
pub enum ResponseKind {
    /// JSON that follows a schema.
    Schema(SchemaFn),
    /// Arbitrary JSON, with a description.
    AnyObject(&'static str),
    /// The Prometheus text format.
    Metrics,
    /// A browser redirect.
    Redirect,
    /// HTML.
    Page,
    /// A file to download, whose type depends on the parameters.
    File,
}

type Handler = dyn Fn(ApiState, Call, Input) -> BoxFuture<'static, Result<Response, ApiError>> + Send + Sync;

/// A REST operation with its handler and its types.
pub struct Endpoint {
    pub operation: Operation,
    pub request: RequestKind,
    pub response: ResponseKind,
    handler: Box<Handler>,
}

impl Operation {
    /// Completes the declaration of an operation that responds with JSON.
    pub fn handler<B, T, F>(self, handler: fn(ApiState, Call, Input<B>) -> F) -> Endpoint
    where
        B: RequestBody,
        T: JsonSchema,
        F: Future<Output = RestResult<T>> + Send + 'static,
    {
        self.bind(ResponseKind::Schema(SchemaGenerator::subschema_for::<T>), handler)
    }

    /// Completes the declaration of an operation whose response has no schema.
    pub fn untyped_handler<B, F>(
        self,
        response: ResponseKind,
        handler: fn(ApiState, Call, Input<B>) -> F,
    ) -> Endpoint
    where
        B: RequestBody,
        F: Future<Output = RestResult<Untyped>> + Send + 'static,
    {
        self.bind(response, handler)
    }

    fn bind<B, T, F>(self, response: ResponseKind, handler: fn(ApiState, Call, Input<B>) -> F) -> Endpoint
    where
        B: RequestBody,
        F: Future<Output = RestResult<T>> + Send + 'static,
    {
        Endpoint {
            operation: Self {
                takes_file: matches!(B::KIND, RequestKind::File),
                ..self
            },
            request: B::KIND,
            response,
            handler: Box::new(move |state, call, input| {
                Box::pin(async move {
                    handler(state, call, input.with_body_type())
                        .await
                        .map(Reply::into_inner)
                })
            }),
        }
    }
}

impl Endpoint {
    /// The method, path and parameters.
    pub fn binding(&self) -> &RestBinding {
        self.operation
            .rest
            .as_ref()
            .expect("an operation with a handler declares its path")
    }

    pub async fn serve(&self, state: ApiState, request: Request) -> Result<Response, ApiError> {
        let (mut parts, body) = request.into_parts();
        let context = parts
            .extensions
            .remove::<RequestContext>()
            .ok_or(ApiError::Internal)?;
        // The handler refuses a body that is too large.
        let body_bytes =
            Some(body.size_hint().lower() as usize).filter(|it| *it <= state.config.max_request_bytes);
        let _admitted = match state.admit_write(&context, body_bytes.unwrap_or(0)) {
            Ok(admitted) => admitted,
            Err(error) => {
                discard(body.into_data_stream());
                return Err(error);
            }
        };
        let call = self.begin_call(&state, context, &parts)?;
        let mut path_value = String::new();
        if self.binding().path.contains('{') {
            match Path::from_request_parts(&mut parts, &()).await {
                Ok(Path(value)) => path_value = value,
                Err(rejection) => return Ok(rejection.into_response()),
            }
        }
        (self.handler)(state, call, Input::new(parts, path_value, body)).await
    }

    /// The deadline starts when the request arrives, so it includes reading the body.
    fn begin_call(&self, state: &ApiState, context: RequestContext, parts: &Parts) -> Result<Call, ApiError> {
        let timeout_max = state.config.bounds.timeout_max();
        let timeout = match rest_timeout(&parts.headers, timeout_max) {
            // The header is specified only under `/v1`, and must not fail a health check.
            Err(_) if !self.binding().path.starts_with("/v1/") => None,
            timeout => timeout?,
        };
        context.into_call(state.deadline(timeout.or(self.operation.is_long_running.then_some(timeout_max))))
    }
}
