//! The HTTP/2 client for other nodes. It connects with a time limit that includes the TLS handshake.
//!
//! The kernel accepts connections for a frozen process, and HTTP/2 pings start only after the handshake.

use axum::body::Body;
use axum::http::Uri;
use connect::Tls;
use connect::grpc::{Connected, Connector};
use hyper_util::client::legacy::Client;
use hyper_util::rt::{TokioExecutor, TokioTimer};
use std::time::Duration;
use tower::util::BoxCloneSyncService;
use tower::{BoxError, ServiceExt as _};

/// A node that accepts no TCP connection within this time is considered down.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);
/// A connected writer that stays silent for this long is considered down.
const KEEP_ALIVE: Duration = Duration::from_secs(1);
/// The same for the writer of this shard, whose replacement ends the wait sooner.
const OWN_WRITER_SILENCE_MAX: Duration = Duration::from_secs(5);
/// How much of a response is buffered for a client that does not read it.
const STREAM_WINDOW_BYTES: u32 = 1 << 20;
/// The protocol's maximum, so that stalled clients cannot use up the window of the others.
const CONNECTION_WINDOW_BYTES: u32 = i32::MAX as u32;

/// The HTTP client that forwards requests.
pub type Forwarder = Client<PeerConnector, Body>;

/// Forwarded requests are multiplexed over a few HTTP/2 connections.
pub fn build_forwarder(tls: Tls) -> Forwarder {
    forwarder_with_timeout(tls, KEEP_ALIVE)
}

/// The client for this shard's own writer, which waits while that is busy.
pub fn build_writer_forwarder(tls: Tls) -> Forwarder {
    forwarder_with_timeout(tls, OWN_WRITER_SILENCE_MAX)
}

fn forwarder_with_timeout(tls: Tls, ping_timeout: Duration) -> Forwarder {
    Client::builder(TokioExecutor::new())
        .http2_only(true)
        .timer(TokioTimer::new())
        .http2_initial_stream_window_size(STREAM_WINDOW_BYTES)
        .http2_initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .http2_keep_alive_interval(KEEP_ALIVE)
        .http2_keep_alive_timeout(ping_timeout)
        .build(peer_connector(tls, KEEP_ALIVE + ping_timeout))
}

type PeerConnector = BoxCloneSyncService<Uri, Connected, BoxError>;

fn peer_connector(tls: Tls, timeout: Duration) -> PeerConnector {
    let connector = Connector::new(tls, Some(CONNECT_TIMEOUT));
    PeerConnector::new(
        connector.map_future(move |opening| async move { tokio::time::timeout(timeout, opening).await? }),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_handshake_with_a_frozen_node_times_out() {
        let frozen = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("https://{}", frozen.local_addr().unwrap());
        let connector = peer_connector(Tls::Off.for_url(&url).unwrap(), Duration::from_millis(50));
        let error = connector.oneshot(url.parse().unwrap()).await.unwrap_err();
        assert!(error.is::<tokio::time::error::Elapsed>(), "{error}");
    }
}
