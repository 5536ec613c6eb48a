//! What a handler gets of a request. It reads the body itself, after any checks that need none.

use super::body::{Path, object_without_nulls, parse};
use super::deserializer::{from_body, from_body_with_nulls};
use super::params;
use crate::error::ApiError;
use crate::service::call::Call;
use crate::service::receive::receive_body;
use crate::service::stages::{self, Stage};
use crate::service::state::ApiState;
use api_types::payments::PaymentDetails;
use axum::body::{Body, Bytes};
use axum::http::request::Parts;
use axum::http::{HeaderMap, Uri};

use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::de::DeserializeOwned;
use std::marker::PhantomData;

/// Adds a type's schema to the generator, and returns a reference to it.
pub type SchemaFn = fn(&mut SchemaGenerator) -> Schema;

/// The kind of body that an operation takes.
#[derive(Clone, Copy)]
pub enum RequestKind {
    Empty,
    Json(SchemaFn),
    File,
}

/// A type that can describe a request's body.
pub trait RequestBody: 'static {
    const KIND: RequestKind;
}

/// The operation takes no body.
pub enum NoBody {}

/// The body is a file.
pub enum FileBody {}

impl RequestBody for NoBody {
    const KIND: RequestKind = RequestKind::Empty;
}

impl RequestBody for FileBody {
    const KIND: RequestKind = RequestKind::File;
}

impl<T: JsonSchema + 'static> RequestBody for T {
    const KIND: RequestKind = RequestKind::Json(SchemaGenerator::subschema_for::<T>);
}

/// A request whose body is a `B`.
pub struct Input<B = NoBody> {
    /// The decoded value of the path's one parameter. Empty if the path has none.
    pub path_value: String,
    pub uri: Uri,
    pub headers: HeaderMap,
    body: Body,
    body_type: PhantomData<fn() -> B>,
}

/// A JSON body that has been received, but not parsed.
pub struct JsonBody<B> {
    pub bytes: Bytes,
    body_type: PhantomData<fn() -> B>,
}

impl Input {
    pub fn new(parts: Parts, path_value: String, body: Body) -> Self {
        Self {
            path_value,
            uri: parts.uri,
            headers: parts.headers,
            body,
            body_type: PhantomData,
        }
    }

    pub(super) fn with_body_type<B>(self) -> Input<B> {
        Input {
            path_value: self.path_value,
            uri: self.uri,
            headers: self.headers,
            body: self.body,
            body_type: PhantomData,
        }
    }
}

impl<B: JsonSchema> Input<B> {
    /// Receives the body, which is possible once. An operation with a JSON body has no query parameters.
    pub async fn read(&mut self, state: &ApiState, call: &Call) -> Result<JsonBody<B>, ApiError> {
        check_json_head(&self.uri, &self.headers)?;
        Ok(JsonBody {
            bytes: receive(state, call, &mut self.body).await?,
            body_type: PhantomData,
        })
    }
}

impl Input<FileBody> {
    /// Receives the file, which is possible once. The caller checks the query.
    pub async fn read_file(&mut self, state: &ApiState, call: &Call) -> Result<Bytes, ApiError> {
        if !params::is_file(&self.headers) {
            return Err(ApiError::UnsupportedFileType);
        }
        receive(state, call, &mut self.body).await
    }

    /// Like [`Self::read_file`], but the file may exceed the node's general limit, up to the operation's.
    pub async fn read_large_file(&mut self, state: &ApiState, call: &Call) -> Result<Bytes, ApiError> {
        if !params::is_file(&self.headers) {
            return Err(ApiError::UnsupportedFileType);
        }
        let operation_limit = call.operation.rest.as_ref().and_then(|rest| rest.body_bytes_max);
        let limit_bytes = operation_limit.unwrap_or(state.config.max_request_bytes);
        receive_up_to(limit_bytes, call, &mut self.body).await
    }
}

impl<B: DeserializeOwned> JsonBody<B> {
    /// See [`from_body`].
    pub fn parse(&self) -> Result<B, ApiError> {
        from_body(&self.bytes)
    }

    /// See [`from_body_with_nulls`].
    pub fn parse_with_nulls(&self) -> Result<B, ApiError> {
        from_body_with_nulls(&self.bytes)
    }

    /// Like [`Self::parse_with_nulls`], for a body into which the details of a payment are flattened.
    pub(super) fn parse_with_details(
        &self,
        details_of: fn(&mut B) -> &mut PaymentDetails,
    ) -> Result<B, ApiError> {
        let members = parse(&self.bytes)?.entries(&Path::Root)?.into_iter();
        let (details, own): (Vec<_>, Vec<_>) =
            members.partition(|(name, _)| PaymentDetails::FIELD_NAMES.contains(&&**name));
        let mut body: B = from_body(&object_without_nulls(own))?;
        if !details.is_empty() {
            *details_of(&mut body) = from_body(&object_without_nulls(details))?;
        }
        Ok(body)
    }
}

fn check_json_head(uri: &Uri, headers: &HeaderMap) -> Result<(), ApiError> {
    params::parse_query(uri.query(), &[])?;
    if params::is_json(headers) {
        Ok(())
    } else {
        Err(ApiError::UnsupportedMediaType)
    }
}

async fn receive(state: &ApiState, call: &Call, body: &mut Body) -> Result<Bytes, ApiError> {
    let operation_limit = call.operation.rest.as_ref().and_then(|rest| rest.body_bytes_max);
    let limit_bytes = state
        .config
        .max_request_bytes
        .min(operation_limit.unwrap_or(usize::MAX));
    receive_up_to(limit_bytes, call, body).await
}

async fn receive_up_to(limit_bytes: usize, call: &Call, body: &mut Body) -> Result<Bytes, ApiError> {
    let received = tokio::time::timeout_at(
        call.deadline.into(),
        receive_body(std::mem::take(body), limit_bytes),
    )
    .await;
    stages::record_until_now(Stage::Receive);
    received.map_err(|_| ApiError::DeadlineExceeded)?
}
