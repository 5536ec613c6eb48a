//! What a request knows of its connection.

use axum::http::{HeaderValue, Version, header};
use axum::response::Response;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use tokio::sync::Notify;

/// A handle on a client connection. Clones refer to the same connection.
#[derive(Clone, Default)]
pub struct ConnectionHandle(Arc<ConnectionState>);

#[derive(Default)]
struct ConnectionState {
    mark: AtomicU64,
    close_requested: Notify,
}

impl ConnectionHandle {
    /// A number that the server keeps with the connection. It starts at 0.
    pub fn mark(&self) -> &AtomicU64 {
        &self.0.mark
    }

    /// Closes the connection after this response without losing a request: HTTP/2's GOAWAY names the last
    /// stream served, and HTTP/1.1 has only one request at a time.
    pub fn close_after(&self, version: Version, response: &mut Response) {
        if version == Version::HTTP_2 {
            return self.0.close_requested.notify_one();
        }
        let close = HeaderValue::from_static("close");
        response.headers_mut().insert(header::CONNECTION, close);
    }

    /// Completes when the connection should shut down gracefully. Cancel safe.
    pub(crate) async fn close_requested(&self) {
        self.0.close_requested.notified().await;
    }
}
