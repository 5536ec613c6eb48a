//! Accepts and limits connections, adds the response headers, and closes the connections gracefully.

use crate::connection::ConnectionHandle;
use crate::protocol_timeout::ProtocolTimeout;
use crate::proxy_protocol::ProxiedStream;
use crate::write_timeout::WriteTimeout;
use crate::{ClientAddress, headers, tls_accept};
use axum::Router;
use axum::extract::Request;
use axum::http::{HeaderMap, HeaderValue, StatusCode, Version, header};
use axum::response::{IntoResponse as _, Response};
use connect::tls::Listener;
use futures::future::BoxFuture;
use hyper::body::Incoming;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use hyper_util::server::graceful::{GracefulShutdown, Watcher};
use hyper_util::service::TowerToHyperService;
use socket2::{SockRef, TcpKeepalive};
use std::io::{Error, ErrorKind};
use std::net::{IpAddr, SocketAddr};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, watch};
use tower::ServiceExt as _;

/// HTTP/2 flow control: a whole request of 8,190 transfers fits in a stream's window, and several fit in a
/// connection's. A node with less than 16 GiB has smaller windows.
const STREAM_WINDOW_BYTES: u32 = 8 << 20;
const CONNECTION_WINDOW_BYTES: u32 = 16 << 20;
const FRAME_BYTES_MAX: u32 = 1 << 20;
/// Another node forwards all its calls over one connection, including Submit streams that stay open for days.
/// A call beyond this limit would wait for another to end.
const STREAMS_MAX: u32 = 16_384;
const HTTP2_KEEP_ALIVE: Duration = Duration::from_secs(20);
/// TCP keepalive: the interval between probes of a silent peer. After `TCP_PROBES_MAX` unanswered probes the
/// connection is dropped.
const TCP_PROBE_INTERVAL: Duration = Duration::from_secs(20);
const TCP_PROBES_MAX: u32 = 3;
/// The connection limit of [`serve_router`].
const ROUTER_CONNECTIONS_MAX: usize = 64;
/// How long to back off after `accept` fails for lack of resources.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(50);

/// How long a client may take to send a request's head, by default.
pub const HEAD_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a client may leave responses unread, by default.
pub const WRITE_TIMEOUT: Duration = Duration::from_secs(60);
/// The body of the API's error `API-0020`, with which [`serve_router`] answers plaintext on a TLS-only port.
pub const TLS_REQUIRED_PROBLEM: &str = concat!(
    r#"{"type":"urn:shanraq:problem:wants-tls","title":"This port accepts TLS only","status":400,"code":"API-0020","#,
    r#""detail":"this port accepts TLS only: use https:// and configure the client with the CA bundle to trust","#,
    r#""outcome":"nothing_done"}"#,
);

/// Serves the routes of a small service, such as its metrics.
///
/// # Errors
/// Returns an error if the listener fails permanently.
#[inline(never)]
pub fn serve_router(
    listener: TcpListener,
    router: Router,
    tls: Option<Listener>,
) -> BoxFuture<'static, std::io::Result<()>> {
    let (stop_sender, stopping) = watch::channel(false);
    let acceptor = Acceptor {
        router,
        tls,
        tls_required: |_| {
            let headers = [(header::CONTENT_TYPE, "application/problem+json")];
            (StatusCode::BAD_REQUEST, headers, TLS_REQUIRED_PROBLEM).into_response()
        },
        connections_max: ROUTER_CONNECTIONS_MAX,
        load_balancers: Vec::new(),
        head_timeout: HEAD_TIMEOUT,
        write_timeout: WRITE_TIMEOUT,
        connections: Arc::default(),
        stopping,
    };
    Box::pin(async move {
        let _stop_sender = stop_sender;
        acceptor.run(listener, &GracefulShutdown::new()).await
    })
}

/// Accepts the connections of one listener. Each listener has its own connection limit, so that clients
/// cannot lock members out.
pub struct Acceptor {
    pub router: Router,
    pub tls: Option<Listener>,
    /// Answers a plaintext request on a TLS-only port, given its headers.
    pub tls_required: fn(&HeaderMap) -> Response,
    /// Further connections wait to be accepted.
    pub connections_max: usize,
    /// Peers that may send a PROXY protocol header.
    pub load_balancers: Vec<IpAddr>,
    pub head_timeout: Duration,
    pub write_timeout: Duration,
    /// The number of open connections.
    pub connections: Arc<AtomicU64>,
    /// Once it is true, every connection closes after its requests.
    pub stopping: watch::Receiver<bool>,
}

impl Acceptor {
    /// Accepts connections until the listener fails permanently, and never completes without one. Cancel safe.
    #[inline(never)]
    pub fn run_if_bound<'a>(
        &'a self,
        listener: Option<TcpListener>,
        graceful: &'a GracefulShutdown,
    ) -> BoxFuture<'a, std::io::Result<()>> {
        match listener {
            Some(listener) => Box::pin(self.run(listener, graceful)),
            None => Box::pin(std::future::pending()),
        }
    }

    async fn run(&self, listener: TcpListener, graceful: &GracefulShutdown) -> std::io::Result<()> {
        let builder = http_builder(self.head_timeout);
        let connection_slots = Arc::new(Semaphore::new(self.connections_max));
        loop {
            let slot = connection_slots
                .clone()
                .acquire_owned()
                .await
                .map_err(Error::other)?;
            let (stream, peer) = accept(&listener).await?;
            let client = ClientAddress::connected_to(peer, stream.local_addr().ok());
            let connection = AcceptedConnection {
                stream: ProxiedStream::new(stream, client.clone(), &self.load_balancers),
                router: self.router.clone(),
                client: client.clone(),
                tls: self.tls.clone(),
                tls_required: self.tls_required,
                head_timeout: self.head_timeout,
                write_timeout: self.write_timeout,
                stopping: self.stopping.clone(),
            };
            let serving = connection.serve(builder.clone(), graceful.watcher());
            let connections = self.connections.clone();
            tokio::spawn(async move {
                connections.fetch_add(1, Ordering::Relaxed);
                if let Err(error) = serving.await {
                    tracing::debug!(error, %client, "connection closed with an error");
                }
                connections.fetch_sub(1, Ordering::Relaxed);
                drop(slot);
            });
        }
    }
}

struct AcceptedConnection {
    stream: ProxiedStream<TcpStream>,
    router: Router,
    client: ClientAddress,
    tls: Option<Listener>,
    tls_required: fn(&HeaderMap) -> Response,
    head_timeout: Duration,
    write_timeout: Duration,
    stopping: watch::Receiver<bool>,
}

impl AcceptedConnection {
    /// Serves the connection until it closes. A slow handshake does not block other connections. Shutdown
    /// waits until `_in_flight` is dropped.
    async fn serve(
        mut self,
        builder: Builder<TokioExecutor>,
        _in_flight: Watcher,
    ) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
        let accepted = tokio::select! {
            accepted = tls_accept::accept(self.stream, self.tls.as_ref(), self.head_timeout) => accepted?,
            // No request has been received yet.
            _ = self.stopping.wait_for(|is_stopping| *is_stopping) => return Ok(()),
        };
        let router = match accepted.is_plaintext_rejected {
            true => Router::new()
                .fallback(move |request| async move { reject_plaintext(&request, self.tls_required) }),
            false => self.router,
        };
        let is_encrypted = matches!(accepted.connection, tls_accept::Connection::Encrypted(_));
        let is_tls_only = is_encrypted && self.tls.is_some_and(|tls| !tls.allows_plaintext());
        let (peer_certificate, client) = (accepted.peer_certificate, self.client);
        let handle = ConnectionHandle::default();
        let request_handle = handle.clone();
        let service = router.map_request(move |mut request: hyper::Request<Incoming>| {
            request.extensions_mut().insert(request_handle.clone());
            request.extensions_mut().insert(client.clone());
            if let Some(certificate) = &peer_certificate {
                request.extensions_mut().insert(certificate.clone());
            }
            request
        });
        let service = service.map_response(move |mut response: Response| {
            headers::add_security_headers(response.headers_mut(), is_tls_only);
            response
        });
        let stream = ProtocolTimeout::new(accepted.connection, self.head_timeout);
        let stream = TokioIo::new(WriteTimeout::new(stream, self.write_timeout));
        let mut connection = pin!(builder.serve_connection(stream, TowerToHyperService::new(service)));
        tokio::select! {
            result = connection.as_mut() => return result,
            _ = self.stopping.wait_for(|is_stopping| *is_stopping) => {}
            () = handle.close_requested() => {}
        }
        connection.as_mut().graceful_shutdown();
        connection.await
    }
}

/// The response to a plaintext request on a TLS-only port.
fn reject_plaintext(request: &Request, tls_required: fn(&HeaderMap) -> Response) -> Response {
    let mut response = tls_required(request.headers());
    if request.version() < Version::HTTP_2 {
        let headers = response.headers_mut();
        headers.insert(header::CONNECTION, HeaderValue::from_static("close"));
    }
    response
}

fn http_builder(head_timeout: Duration) -> Builder<TokioExecutor> {
    // A connection or a stream that waits keeps its buffer or its window.
    let memory_limit = budget::Budget::of_process().shares.limit;
    let stream_window = (memory_limit / 2_048).clamp(1 << 16, STREAM_WINDOW_BYTES.into()) as u32;
    let mut builder = Builder::new(TokioExecutor::new());
    builder
        .http1()
        .timer(TokioTimer::new())
        .max_buf_size((memory_limit / 32_768).clamp(64 << 10, 400 << 10) as usize)
        .header_read_timeout(head_timeout);
    builder
        .http2()
        .timer(TokioTimer::new())
        .initial_stream_window_size(stream_window)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES.min(4 * stream_window))
        .max_frame_size(FRAME_BYTES_MAX)
        .max_concurrent_streams(STREAMS_MAX)
        .keep_alive_interval(HTTP2_KEEP_ALIVE)
        .keep_alive_timeout(HTTP2_KEEP_ALIVE);
    builder
}

/// Accepts the next connection. Per-connection and transient errors are retried.
async fn accept(listener: &TcpListener) -> std::io::Result<(TcpStream, SocketAddr)> {
    loop {
        match listener.accept().await {
            Ok((stream, peer)) => {
                if let Err(error) = configure_socket(&stream) {
                    tracing::debug!(%error, "connection closed while it was being accepted");
                    continue;
                }
                return Ok((stream, peer));
            }
            Err(error) => match error.kind() {
                ErrorKind::ConnectionAborted | ErrorKind::ConnectionReset | ErrorKind::Interrupted => {}
                ErrorKind::InvalidInput | ErrorKind::NotConnected => return Err(error),
                // Most likely out of file descriptors. Closing connections will free some.
                _ => {
                    tracing::warn!(%error, "failed to accept a connection; retrying");
                    tokio::time::sleep(ACCEPT_BACKOFF).await;
                }
            },
        }
    }
}

/// Disables Nagle's algorithm so that small responses are sent at once, and enables keepalive to detect dead
/// peers.
fn configure_socket(stream: &TcpStream) -> std::io::Result<()> {
    let keepalive = TcpKeepalive::new()
        .with_time(TCP_PROBE_INTERVAL)
        .with_interval(TCP_PROBE_INTERVAL)
        .with_retries(TCP_PROBES_MAX);
    stream.set_nodelay(true)?;
    SockRef::from(stream).set_tcp_keepalive(&keepalive)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn accepted_connections_use_keepalive_and_nodelay() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let (client, accepted) = tokio::join!(TcpStream::connect(address), accept(&listener));
        let (_client, (accepted, _)) = (client.unwrap(), accepted.unwrap());
        assert!(SockRef::from(&accepted).keepalive().unwrap());
        assert!(accepted.nodelay().unwrap());
    }
}
