//! What a handler returns: an HTTP response that carries the type of its body.

use crate::error::ApiError;
use crate::service::memory::is_request_large;
use crate::service::receive::spool_error;
use crate::service::spool::{Spool, Spooled};
use axum::body::Body;
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::Response;
use serde::Serialize;
use std::marker::PhantomData;

pub type RestResult<T> = Result<Reply<T>, ApiError>;

/// The response has no schema.
pub enum Untyped {}

/// A response whose body is a serialized `T`.
pub struct Reply<T> {
    response: Response,
    /// Contravariant, so that the reply to a view that borrows can be returned as a `Reply<View<'static>>`.
    body_type: PhantomData<fn(T)>,
}

impl<T> Reply<T> {
    /// Wraps a response that holds no JSON, such as a redirect.
    pub fn new(response: Response) -> Self {
        Self {
            response,
            body_type: PhantomData,
        }
    }

    pub fn headers_mut(&mut self) -> &mut HeaderMap {
        self.response.headers_mut()
    }

    pub fn status_mut(&mut self) -> &mut StatusCode {
        self.response.status_mut()
    }

    pub fn into_inner(self) -> Response {
        self.response
    }
}

/// Serializes the response type itself.
pub fn json_response<T: Serialize>(value: &T) -> RestResult<T> {
    rendered_response(value)
}

/// Serializes a view that has the form of a `T` without being one. Only tests check that the two agree.
pub fn rendered_response<T>(view: &impl Serialize) -> RestResult<T> {
    let mut body = Spool::default();
    serde_json::to_writer(&mut body, view).map_err(|error| spool_error(error.into()))?;
    Ok(Reply::new(spooled_json(body)))
}

/// Like [`rendered_response`], for a view that can be large. A large one is built and serialized below commit priority.
pub async fn large_response<T: 'static, V: Serialize>(
    view: impl FnOnce() -> Result<V, ApiError> + Send + 'static,
) -> RestResult<T> {
    let render = || rendered_response(&view()?);
    match is_request_large() {
        true => node::run_query(|| Ok(render())).await?,
        false => render(),
    }
}

/// Wraps a body that is already encoded.
pub fn with_content_type<T>(body: Body, content_type: &'static str) -> Reply<T> {
    Reply::new(build_response(body, content_type))
}

fn build_response(body: Body, content_type: &'static str) -> Response {
    let mut response = Response::new(body);
    response
        .headers_mut()
        .insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}

fn spooled_json(body: Spool) -> Response {
    let is_chunked = body.is_chunked();
    let mut response = build_response(body.into_body(), "application/json");
    if is_chunked {
        response.extensions_mut().insert(Spooled);
    }
    response
}
