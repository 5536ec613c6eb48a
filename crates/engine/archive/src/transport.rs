//! The HTTP client for object stores: the project's own TLS, an optional proxy, and timeouts.
//!
//! The library's timeouts belong to its own client, so they do not apply here.

use async_trait::async_trait;
use bytes::Bytes;
use connect::grpc::Connector;
use connect::{Proxy, Tls};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::{Body, Incoming};
use hyper_util::client::legacy::{Client, Error as ClientError};
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpRequestBody, HttpResponse,
    HttpResponseBody, HttpService,
};
use std::error::Error;
use std::io;
use std::time::Duration;
use tokio::time::timeout;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The time limit for the head of a response. It includes the time to send the request's body.
const RESPONSE_HEAD_TIMEOUT: Duration = Duration::from_secs(60);
/// The longest silence within a response's body. A large body may take any time while it keeps arriving.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);

/// Sends the library's requests.
#[derive(Clone, Debug)]
pub(crate) struct Transport {
    tls: Tls,
    client: Client<Connector, HttpRequestBody>,
    idle_timeout: Duration,
}

impl Transport {
    pub(crate) fn new(tls: Tls, proxy: Option<Proxy>) -> Self {
        Self {
            client: connect::objects::client_through(proxy, tls.clone(), CONNECT_TIMEOUT),
            tls,
            idle_timeout: IDLE_TIMEOUT,
        }
    }
}

impl HttpConnector for Transport {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[async_trait]
impl HttpService for Transport {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        if let Tls::On(credentials) = &self.tls
            && let Err(error) = credentials.refresh()
        {
            tracing::warn!(%error, "the archive's CA file is unusable; the previous CAs stay in use");
        }
        let response = timeout(RESPONSE_HEAD_TIMEOUT, self.client.request(request)).await;
        let response = response
            .map_err(|_| idle_timeout_error(RESPONSE_HEAD_TIMEOUT))?
            .map_err(|error| to_http_error(&error))?;
        Ok(response.map(|body| HttpResponseBody::new(with_idle_timeout(body, self.idle_timeout))))
    }
}

/// Only the time spent waiting for the store counts, so a slow reader causes no timeout.
fn with_idle_timeout(body: Incoming, limit: Duration) -> impl Body<Data = Bytes, Error = HttpError> {
    StreamBody::new(futures::stream::try_unfold(body, move |mut body| async move {
        let frame = timeout(limit, body.frame())
            .await
            .map_err(|_| idle_timeout_error(limit))?;
        let frame = frame
            .transpose()
            .map_err(|error| HttpError::new(HttpErrorKind::Interrupted, error))?;
        Ok(frame.map(|frame| (frame, body)))
    }))
}

fn idle_timeout_error(limit: Duration) -> HttpError {
    let reason = format!("the store sent nothing for {} s", limit.as_secs());
    HttpError::new(HttpErrorKind::Timeout, io::Error::other(reason))
}

/// The client's own message says only "client error", so its causes are reported instead.
fn to_http_error(error: &ClientError) -> HttpError {
    let kind = match error.is_connect() {
        true => HttpErrorKind::Connect,
        // The store never overwrites an existing object, so a retry is safe.
        false => HttpErrorKind::Interrupted,
    };
    let causes = std::iter::successors(error.source().or(Some(error)), |&cause| cause.source());
    let causes: Vec<String> = causes.map(ToString::to_string).collect();
    HttpError::new(kind, io::Error::other(causes.join(": ")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{BufRead, BufReader, Write};
    use std::net::TcpListener;

    #[test]
    fn a_body_that_stalls_ends_with_a_timeout() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let request = hyper::Request::get(format!("http://{}/", listener.local_addr().unwrap()));
        let server = std::thread::spawn(move || {
            let (mut socket, _) = listener.accept().unwrap();
            let mut lines = BufReader::new(&socket).lines();
            assert!(lines.any(|line| line.unwrap().is_empty()));
            socket
                .write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 100\r\n\r\n<ListBucket")
                .unwrap();
            // The connection stays open until the test ends.
            socket
        });
        let transport = Transport {
            idle_timeout: Duration::from_millis(50),
            ..Transport::new(Tls::Off, None)
        };
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .unwrap();
        let body = runtime.block_on(async {
            let response = transport
                .call(request.body(HttpRequestBody::empty()).unwrap())
                .await;
            timeout(RESPONSE_HEAD_TIMEOUT, response.unwrap().into_body().bytes()).await
        });
        assert_eq!(
            body.expect("the body must not hang").unwrap_err().kind(),
            HttpErrorKind::Timeout
        );
        server.join().unwrap();
    }
}
