//! The REST server. Every operation is a POST with a JSON body, so that no client has a reason to put a card
//! number in a URL. Paths, headers and bodies are never logged.

use crate::error::{RequestError, outcome};
use crate::vault::{Operation, Request, Vault};
use anyhow::{Result, anyhow};
use axum::Json;
use axum::body::{Body, to_bytes};
use axum::http::header::{AUTHORIZATION, CACHE_CONTROL, CONTENT_TYPE, RETRY_AFTER, WWW_AUTHENTICATE};
use axum::http::{HeaderValue, Method};
use axum::response::{IntoResponse, Response};
use connect::tls::Listener;
use hyper::body::Incoming;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use hyper_util::server::graceful::{GracefulShutdown, Watcher};
use metrics::Collector;
use runtime::causes::format_chain;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use tokio::time::timeout;

const BODY_BYTES_MAX: usize = 4096;
const CONNECTIONS_MAX: usize = 512;
/// The limit for each of a handshake, a request's head, its body, its transaction, and the shutdown.
const TIMEOUT: Duration = Duration::from_secs(30);

struct Server {
    vault: Vault,
    collectors: Vec<Arc<dyn Collector>>,
    /// Requests by operation and outcome.
    counts: Mutex<BTreeMap<(&'static str, &'static str), u64>>,
}

/// Serves until `stop` completes, and then finishes the requests in progress.
pub async fn serve(
    vault: Vault,
    collectors: Vec<Arc<dyn Collector>>,
    listener: TcpListener,
    tls: Option<Listener>,
    stop: impl Future<Output = ()>,
) {
    let counts = Mutex::default();
    let server = Arc::new(Server {
        vault,
        collectors,
        counts,
    });
    let (shutdown, slots) = (GracefulShutdown::new(), Arc::new(Semaphore::new(CONNECTIONS_MAX)));
    let accept = async {
        while let Ok(slot) = slots.clone().acquire_owned().await {
            let Ok((stream, peer)) = listener.accept().await else {
                // The process is probably out of file descriptors, and an immediate retry would spin.
                tokio::time::sleep(Duration::from_millis(100)).await;
                continue;
            };
            let _ = stream.set_nodelay(true);
            let (server, tls, watcher) = (server.clone(), tls.clone(), shutdown.watcher());
            tokio::spawn(async move {
                match tls {
                    None => server.serve_connection(stream, peer.ip(), watcher).await,
                    Some(tls) => match timeout(TIMEOUT, tls.accept(stream)).await {
                        Ok(Ok((stream, _))) => server.serve_connection(stream, peer.ip(), watcher).await,
                        _ => tracing::debug!(%peer, "the TLS handshake failed"),
                    },
                }
                drop(slot);
            });
        }
    };
    tokio::select! {
        () = accept => {}
        () = stop => {}
    }
    drop(listener);
    let _ = timeout(TIMEOUT, shutdown.shutdown()).await;
}

impl Server {
    async fn serve_connection<S>(self: Arc<Self>, stream: S, peer: IpAddr, watcher: Watcher)
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let service = hyper::service::service_fn(move |request| {
            // A task of its own, so that a client cannot avoid its audit row by disconnecting.
            let task = tokio::spawn(self.clone().route(request, peer));
            async move {
                let mut response = task
                    .await
                    .expect("a request does not panic")
                    .unwrap_or_else(problem);
                response
                    .headers_mut()
                    .insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
                Ok::<_, Infallible>(response)
            }
        });
        let mut builder = Builder::new(TokioExecutor::new());
        builder
            .http1()
            .timer(TokioTimer::new())
            .header_read_timeout(TIMEOUT);
        let _ = watcher
            .watch(
                builder
                    .serve_connection(TokioIo::new(stream), service)
                    .into_owned(),
            )
            .await;
    }

    async fn route(
        self: Arc<Self>,
        request: hyper::Request<Incoming>,
        peer: IpAddr,
    ) -> Result<Response, RequestError> {
        let (head, body) = request.into_parts();
        let operation = match (head.method, head.uri.path()) {
            (Method::POST, "/v1/tokenize") => Operation::Tokenize,
            (Method::POST, "/v1/detokenize") => Operation::Detokenize,
            (Method::POST, "/v1/delete") => Operation::Delete,
            (Method::GET, "/healthz") => return Ok("ok\n".into_response()),
            (Method::GET, "/readyz") => return respond(self.check_database()).await,
            (Method::GET, "/metrics") => return Ok(self.metrics()),
            _ => return Err(RequestError::UnknownRoute),
        };
        let credentials = head
            .headers
            .get(AUTHORIZATION)
            .and_then(|value| value.to_str().ok()?.split_once(' '));
        let bearer = credentials.filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer"));
        // A body that is too long or too slow counts as empty, which is refused and audited like any other.
        let body = timeout(TIMEOUT, to_bytes(Body::new(body), BODY_BYTES_MAX)).await;
        let request = Request {
            operation,
            api_key: bearer.map_or("", |(_, key)| key.trim()).to_owned(),
            peer,
            body: body.ok().and_then(Result::ok).unwrap_or_default().into(),
        };
        let result = respond(self.vault.handle(&request)).await;
        let mut counts = self.counts.lock().expect("the mutex is not poisoned");
        *counts.entry((operation.name(), outcome(&result))).or_default() += 1;
        result
    }

    async fn check_database(&self) -> Result<Value, RequestError> {
        let (client, _permit) = self.vault.pool.take().await.map_err(RequestError::Database)?;
        client.batch_execute("select from schema_version").await?;
        self.vault.pool.put_back(client).await;
        Ok(json!({ "ready": true }))
    }

    fn metrics(&self) -> Response {
        let mut exposition = metrics::Exposition::default();
        let mut requests = exposition.counter(
            "shanraq_cards_requests_total",
            "Requests to the card vault, by operation and outcome.",
        );
        for ((operation, outcome), count) in &*self.counts.lock().expect("the mutex is not poisoned") {
            requests.labelled(&[("operation", operation), ("outcome", outcome)], count);
        }
        for collector in &self.collectors {
            collector.write(&mut exposition);
        }
        // The vault knows no version of the ledger's rules.
        exposition.write_process_metrics(0);
        ([(CONTENT_TYPE, metrics::CONTENT_TYPE)], exposition.into_text()).into_response()
    }
}

async fn respond(work: impl Future<Output = Result<Value, RequestError>>) -> Result<Response, RequestError> {
    let timed_out = |_| RequestError::Database(anyhow!("no response within {TIMEOUT:?}"));
    Ok(Json(timeout(TIMEOUT, work).await.map_err(timed_out)??).into_response())
}

/// Logs a fault, and returns the error as RFC 9457 problem details.
fn problem(error: RequestError) -> Response {
    let (code, status, _) = error.classify();
    let body = json!({ "status": status.as_u16(), "code": code, "detail": error.to_string() });
    let mut response = (
        status,
        [(CONTENT_TYPE, "application/problem+json")],
        body.to_string(),
    )
        .into_response();
    let headers = response.headers_mut();
    match &error {
        RequestError::Database(cause) => {
            tracing::warn!(code, error = format_chain(cause), "a request failed")
        }
        RequestError::Undecryptable => tracing::error!(code, "{error}; the audit log names the token"),
        RequestError::RateLimited { retry_after_s } => {
            _ = headers.insert(RETRY_AFTER, (*retry_after_s).into())
        }
        RequestError::Unauthenticated => {
            _ = headers.insert(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"))
        }
        _ => {}
    }
    response
}
