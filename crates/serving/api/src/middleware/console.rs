//! Lets the web console call the REST API in process, as its visitor.
//!
//! Each request for a page carries a [`LocalApi`] that adds the visitor's credentials, address and trace id.
//! The console has no other way to the ledger, so it can show nothing that REST hides.

use super::browser::SESSION_HEADER;
use crate::error::ApiError;
use crate::service::call::RequestContext;
use crate::service::receive::receive_body;
use crate::service::trace;
use axum::Router;
use axum::extract::{Request, State};
use axum::http::{HeaderValue, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use connect::tls::PeerCertificate;
use http_server::ClientAddress;
use std::convert::Infallible;
use std::time::Duration;
use tower::ServiceExt as _;
use tower::util::BoxCloneSyncService;

/// Above the console's own limits, which it explains on a page.
const FORM_BYTES_MAX: usize = 32 << 20;
const FORM_TIMEOUT: Duration = Duration::from_secs(300);

/// The REST API as one visitor. The console finds it among the extensions of a request.
type LocalApi = BoxCloneSyncService<Request, Response, Infallible>;

/// Middleware for the console's routes. `api` is the router of the API listener.
pub(crate) async fn provide_local_api(State(api): State<Router>, mut page: Request, next: Next) -> Response {
    // The session cookie is honoured without the custom header here, so a form must prove its origin instead.
    let is_own_form = page
        .headers()
        .get("sec-fetch-site")
        .is_some_and(|site| site == "same-origin");
    if !page.method().is_safe() && !is_own_form {
        return ApiError::Forbidden("only a page of the console may send this request").into_response();
    }
    if !page.method().is_safe() {
        let receiving = receive_body(std::mem::take(page.body_mut()), FORM_BYTES_MAX);
        match tokio::time::timeout(FORM_TIMEOUT, receiving)
            .await
            .unwrap_or(Err(ApiError::DeadlineExceeded))
        {
            Ok(form) => *page.body_mut() = form.into(),
            Err(error) => return error.into_response(),
        }
    }
    let mut credentials = axum::http::HeaderMap::new();
    for name in [header::AUTHORIZATION, header::COOKIE, header::HOST] {
        for value in page.headers().get_all(&name) {
            credentials.append(&name, value.clone());
        }
    }
    credentials.insert(SESSION_HEADER, HeaderValue::from_static("cookie"));
    if let Some(context) = page.extensions().get::<RequestContext>() {
        trace::propagate(context.trace, &mut credentials);
    }
    let address = page.extensions().get::<ClientAddress>().cloned();
    let certificate = page.extensions().get::<PeerCertificate>().cloned();
    let as_visitor = api.map_request(move |mut request: Request| {
        request.headers_mut().extend(credentials.clone());
        if let Some(address) = &address {
            request.extensions_mut().insert(address.clone());
        }
        if let Some(certificate) = &certificate {
            request.extensions_mut().insert(certificate.clone());
        }
        request
    });
    page.extensions_mut().insert(LocalApi::new(as_visitor));
    next.run(page).await
}
