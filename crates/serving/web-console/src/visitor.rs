//! The person who requested a page: their preferences, their permissions, and the REST API as they see it.

use crate::i18n::Language;
use crate::json::{Json as _, parse, request_body};
use crate::layout::{self, Theme};
use crate::params::url;
use crate::problem::Problem;
use crate::session::{LANGUAGE_COOKIE, THEME_COOKIE, cookie};
use crate::{LocalApi, resume};
use axum::body::{Body, to_bytes};
use axum::extract::{FromRequestParts, Request};
use axum::http::request::{Builder, Parts};
use axum::http::{Method, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Redirect, Response};
use jiff::tz::TimeZone;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tower::ServiceExt as _;

const RESPONSE_BYTES_MAX: usize = 64 << 20;
/// The problem code of a node that has no writer to ask.
const UNAVAILABLE: &str = "API-0010";

/// An extractor for every page. Clones share their state.
#[derive(Clone)]
pub(crate) struct Visitor {
    pub(crate) language: Language,
    pub(crate) theme: Theme,
    /// The bank's time zone.
    pub(crate) zone: TimeZone,
    /// The response of `GET /v1/access/me`.
    pub(crate) me: Arc<Value>,
    /// Where to return after a login or a change of preferences: this page, or its section after a `POST`.
    pub(crate) location: String,
    api: LocalApi,
    has_read_stale: Arc<AtomicBool>,
}

impl Visitor {
    /// Whether the visitor may call an operation, such as `createTransfers`. A policy may still refuse a
    /// particular request.
    pub(crate) fn can(&self, operation: &str) -> bool {
        self.me.has("operations", operation)
    }

    /// The user name. There is none while authentication is off.
    pub(crate) fn name(&self) -> Option<&str> {
        self.me["name"].as_str()
    }

    /// Fails with the forbidden page unless the visitor may call the operation.
    pub(crate) fn require(&self, operation: &str) -> Result<(), Problem> {
        match self.can(operation) {
            true => Ok(()),
            false => Err(Problem::from_status(StatusCode::FORBIDDEN)),
        }
    }

    /// Whether a read found no writer, so that the page shows this node's copy and cannot change anything.
    pub(crate) fn is_stale(&self) -> bool {
        self.has_read_stale.load(Ordering::Relaxed)
    }

    pub(crate) async fn get(&self, path: &str) -> Result<Value, Problem> {
        json_body(self.read(Method::GET, path, None).await?).await
    }

    /// A read that travels by `POST`, such as a search.
    pub(crate) async fn query(&self, path: &str, body: &Value) -> Result<Value, Problem> {
        json_body(self.read(Method::POST, path, Some(body)).await?).await
    }

    /// Like [`Self::get`], for a response that has a type.
    pub(crate) async fn get_as<T: DeserializeOwned>(&self, path: &str) -> Result<T, Problem> {
        parse(self.get(path).await?)
    }

    /// Like [`Self::query`], for a request and a response that have types.
    pub(crate) async fn query_as<T: DeserializeOwned>(
        &self,
        path: &str,
        body: &impl Serialize,
    ) -> Result<T, Problem> {
        parse(self.query(path, &request_body(body)?).await?)
    }

    /// Like [`Self::get`], but returns the response itself, for a handler to pass on.
    pub(crate) async fn download(&self, path: &str) -> Result<Response, Problem> {
        self.read(Method::GET, path, None).await
    }

    /// A change, which is never retried. A null body sends none.
    pub(crate) async fn post(&self, path: &str, body: &impl Serialize) -> Result<Value, Problem> {
        self.change(Method::POST, path, &request_body(body)?).await
    }

    /// A change, which is never retried.
    pub(crate) async fn put(&self, path: &str, body: &impl Serialize) -> Result<Value, Problem> {
        self.change(Method::PUT, path, &request_body(body)?).await
    }

    /// A request without a body to one shard's writer. It is never retried.
    pub(crate) async fn on_shard(&self, shard: usize, method: Method, path: &str) -> Result<Value, Problem> {
        let request = Request::builder()
            .method(method)
            .uri(path)
            .header("shanraq-shard", shard);
        json_body(self.send(request, None).await?).await
    }

    /// Sends any request. A status of 400 or above becomes a [`Problem`].
    pub(crate) async fn raw(&self, request: Builder, body: impl Into<Body>) -> Result<Response, Problem> {
        let request = request
            .header("shanraq-review", "true")
            .body(body.into())
            .map_err(|_| Problem::from_status(StatusCode::BAD_REQUEST))?;
        let Ok(response) = self.api.clone().oneshot(request).await;
        let status = response.status();
        if status.is_client_error() || status.is_server_error() {
            let document = json_body(response).await.unwrap_or_default();
            return Err(Problem::from_response(status, document));
        }
        Ok(response)
    }

    async fn change(&self, method: Method, path: &str, body: &Value) -> Result<Value, Problem> {
        let request = Request::builder().method(method).uri(path);
        json_body(self.send(request, Some(body)).await?).await
    }

    async fn read(&self, method: Method, path: &str, body: Option<&Value>) -> Result<Response, Problem> {
        let request = || Request::builder().method(method.clone()).uri(path);
        if !self.is_stale() {
            match self.send(request(), body).await {
                Err(problem) if problem.code() == UNAVAILABLE => {}
                result => return result,
            }
        }
        let response = self
            .send(request().header("shanraq-consistency", "any"), body)
            .await?;
        self.has_read_stale.store(true, Ordering::Relaxed);
        Ok(response)
    }

    async fn send(&self, request: Builder, body: Option<&Value>) -> Result<Response, Problem> {
        let Some(body) = body.filter(|body| !body.is_null()).map(Value::to_string) else {
            return self.raw(request, Body::empty()).await;
        };
        let request = request
            .header(header::CONTENT_TYPE, "application/json")
            .header(header::CONTENT_LENGTH, body.len());
        self.raw(request, body).await
    }

    fn new(request: &Request, api: LocalApi) -> Self {
        let (headers, uri) = (request.headers(), request.uri());
        let accepted = headers
            .get(header::ACCEPT_LANGUAGE)
            .and_then(|value| value.to_str().ok());
        let chosen = cookie(headers, LANGUAGE_COOKIE).and_then(Language::from_tag);
        let location = match uri.path_and_query() {
            Some(location) if request.method().is_safe() => location.as_str(),
            _ => layout::section_of(uri.path()),
        };
        Self {
            language: chosen.unwrap_or_else(|| Language::negotiate(accepted.unwrap_or_default())),
            theme: cookie(headers, THEME_COOKIE)
                .and_then(Theme::from_name)
                .unwrap_or(Theme::System),
            zone: TimeZone::UTC,
            me: Arc::default(),
            location: location.to_owned(),
            api,
            has_read_stale: Arc::default(),
        }
    }

    pub(crate) fn failure(&self, problem: &Problem) -> Response {
        match problem.status {
            StatusCode::UNAUTHORIZED => {
                Redirect::to(&url("/login", &[("next", &self.location)])).into_response()
            }
            _ => self.problem_page(problem),
        }
    }
}

/// Reads a response's body as JSON.
pub(crate) async fn json_body(response: Response) -> Result<Value, Problem> {
    let bytes = to_bytes(response.into_body(), RESPONSE_BYTES_MAX).await.ok();
    let value = bytes.and_then(|bytes| serde_json::from_slice(&bytes).ok());
    value.ok_or_else(|| Problem::from_status(StatusCode::BAD_GATEWAY))
}

/// Middleware for all pages. It identifies the visitor, and renders the [`Problem`] that a handler returns.
pub(crate) async fn identify(mut request: Request, next: Next) -> Response {
    let Some(api) = request.extensions().get::<LocalApi>().cloned() else {
        return StatusCode::INTERNAL_SERVER_ERROR.into_response();
    };
    let mut visitor = Visitor::new(&request, api);
    match visitor.get("/v1/access/me").await {
        Ok(me) if me["closed"] == true && me["name"].is_null() => {
            return resume::unidentified(&visitor, request, Problem::from_status(StatusCode::UNAUTHORIZED))
                .await;
        }
        Ok(me) => {
            let zone = me["bank"]["time_zone"]
                .as_str()
                .and_then(|name| TimeZone::get(name).ok());
            visitor.zone = zone.unwrap_or(TimeZone::UTC);
            visitor.me = Arc::new(me);
        }
        Err(problem) => return resume::unidentified(&visitor, request, problem).await,
    }
    request.extensions_mut().insert(visitor.clone());
    let response = next.run(request).await;
    match response.extensions().get::<Problem>() {
        Some(problem) => visitor.failure(problem),
        None => response,
    }
}

impl<S: Send + Sync> FromRequestParts<S> for Visitor {
    type Rejection = StatusCode;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, StatusCode> {
        parts
            .extensions
            .get()
            .cloned()
            .ok_or(StatusCode::INTERNAL_SERVER_ERROR)
    }
}
