//! One-off blocking HTTP requests, for example to Patroni, HAProxy and etcd. Each has an overall timeout and
//! a response size limit. This module does not reuse connections, follow redirects or interpret responses.

use crate::tls::PeerFault;
use crate::{Address, Host, Proxy, Tls, Token};
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection, StreamOwned};
use std::fmt;
use std::io::{Read as _, Write as _};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use ureq::config::Config;
use ureq::http::Uri;
use ureq::unversioned::resolver::{DefaultResolver, ResolvedSocketAddrs, Resolver};
use ureq::unversioned::transport::{
    Buffers, ConnectProxyConnector, ConnectionDetails, Connector, DefaultConnector, Either, LazyBuffers,
    NextTimeout, TcpConnector, Transport, TransportAdapter,
};
use ureq::{Agent, Body, RequestBuilder};

/// Options for an HTTP request.
#[derive(Clone, Debug)]
pub struct Options {
    /// TLS settings. Default: off.
    pub tls: Tls,
    /// The overall timeout, from DNS resolution to the last byte of the response, however slowly the server
    /// sends.
    pub within: Duration,
    /// The maximum response size; a larger response is an error. Default: 1 MiB.
    pub answer_bytes_max: u64,
    /// The credential sent with the request. Default: none.
    pub token: Token,
}

impl Options {
    /// Default options with the given timeout.
    #[must_use]
    pub fn new(timeout: Duration) -> Self {
        Self {
            tls: Tls::Off,
            within: timeout,
            answer_bytes_max: 1 << 20,
            token: Token::None,
        }
    }
}

/// The method and body of an HTTP request.
#[derive(Clone, Copy, Debug)]
pub enum HttpRequest<'a> {
    /// A GET request.
    Get,
    /// A POST request with this JSON body.
    Post(&'a str),
    /// A PUT request with this JSON body.
    Put(&'a str),
}

/// An HTTP response with any status code.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpResponse {
    /// The HTTP status code.
    pub status: u16,
    /// The response body.
    pub body: Vec<u8>,
}

/// A request that did not yield a complete response.
#[derive(Debug)]
pub struct HttpError(ureq::Error);

impl HttpError {
    /// Whether the request timed out. The server may still have executed it.
    #[must_use]
    pub fn is_timeout(&self) -> bool {
        matches!(self.0, ureq::Error::Timeout(_))
    }

    /// Whether the request certainly never reached the server.
    #[must_use]
    pub fn was_not_sent(&self) -> bool {
        match &self.0 {
            ureq::Error::HostNotFound | ureq::Error::ConnectionFailed => true,
            // "Host unreachable" does not count, because an established connection can fail that way too.
            ureq::Error::Io(error) => {
                error.kind() == std::io::ErrorKind::ConnectionRefused || self.tls_failure().is_some()
            }
            _ => false,
        }
    }

    /// Whether the server replied to the TLS handshake in plaintext, before any request was sent.
    fn is_plaintext_server(&self) -> bool {
        self.tls_failure() == Some(PeerFault::SpeaksNoTls)
    }

    /// Returns the underlying TLS failure, if any. ureq's errors do not expose their source.
    fn tls_failure(&self) -> Option<PeerFault> {
        match &self.0 {
            ureq::Error::Io(error) => PeerFault::find(error),
            _ => None,
        }
    }
}

impl fmt::Display for HttpError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            ureq::Error::Timeout(_) => formatter.write_str("timed out waiting for a complete response"),
            ureq::Error::BodyExceedsLimit(limit) => {
                write!(formatter, "the response is longer than {limit} bytes")
            }
            other => match self.tls_failure() {
                Some(tls_error) => tls_error.fmt(formatter),
                None => other.fmt(formatter),
            },
        }
    }
}

impl std::error::Error for HttpError {}

/// Sends one request over a new connection and blocks until the response is complete. `path` must start with
/// a slash.
///
/// # Errors
/// [`HttpError`].
pub fn send(
    address: &Address,
    path: &str,
    request: HttpRequest<'_>,
    options: &Options,
) -> Result<HttpResponse, HttpError> {
    send_through(None, address, path, request, options)
}

/// Like [`send`], but a TLS connection is tunnelled through `proxy`. An unencrypted one never uses it.
///
/// # Errors
/// [`HttpError`].
pub fn send_through(
    proxy: Option<&Proxy>,
    address: &Address,
    path: &str,
    request: HttpRequest<'_>,
    options: &Options,
) -> Result<HttpResponse, HttpError> {
    exchange(proxy, address, path, (Payload::Json(request), None), options)
}

/// Like [`send`], with one more header, given as its name and value.
///
/// # Errors
/// [`HttpError`].
pub fn send_with_header(
    address: &Address,
    path: &str,
    request: HttpRequest<'_>,
    header: (&str, &str),
    options: &Options,
) -> Result<HttpResponse, HttpError> {
    exchange(
        None,
        address,
        path,
        (Payload::Json(request), Some(header)),
        options,
    )
}

/// Like [`send`], for a POST request whose body is a file of type `application/octet-stream`.
///
/// # Errors
/// [`HttpError`].
pub fn post_file(
    address: &Address,
    path: &str,
    file: &[u8],
    options: &Options,
) -> Result<HttpResponse, HttpError> {
    post_file_through(None, address, path, file, options)
}

/// Like [`post_file`], with one more request header.
///
/// # Errors
/// [`HttpError`].
pub fn post_file_with_header(
    address: &Address,
    path: &str,
    file: &[u8],
    header: (&str, &str),
    options: &Options,
) -> Result<HttpResponse, HttpError> {
    exchange(None, address, path, (Payload::File(file), Some(header)), options)
}

/// Like [`post_file`], but a TLS connection is tunnelled through `proxy`.
///
/// # Errors
/// [`HttpError`].
pub fn post_file_through(
    proxy: Option<&Proxy>,
    address: &Address,
    path: &str,
    file: &[u8],
    options: &Options,
) -> Result<HttpResponse, HttpError> {
    exchange(proxy, address, path, (Payload::File(file), None), options)
}

type Header<'a> = Option<(&'a str, &'a str)>;

#[derive(Clone, Copy)]
enum Payload<'a> {
    Json(HttpRequest<'a>),
    File(&'a [u8]),
}

fn exchange(
    proxy: Option<&Proxy>,
    address: &Address,
    path: &str,
    request: (Payload<'_>, Header<'_>),
    options: &Options,
) -> Result<HttpResponse, HttpError> {
    let Tls::On(credentials) = &options.tls else {
        let agent = Agent::with_parts(
            agent_config(options, None),
            DefaultConnector::default(),
            IpAwareResolver::default(),
        );
        return send_with_agent(&agent, &format!("http://{address}{path}"), request, options);
    };
    let proxy = proxy.map(|proxy| ureq::Proxy::new(&proxy.to_string()));
    let proxy = proxy.transpose().map_err(HttpError)?;
    let connector =
        ().chain(ConnectProxyConnector::default())
            .chain(TcpConnector::default())
            .chain(TlsConnector {
                config: credentials.client_config(),
                server_name: server_name(address),
            });
    let agent = Agent::with_parts(
        agent_config(options, proxy),
        connector,
        IpAwareResolver::default(),
    );
    let result = send_with_agent(&agent, &format!("https://{address}{path}"), request, options);
    match result {
        // The request was never sent, so retrying in plaintext is safe.
        Err(error) if options.tls.allows_plaintext() && error.is_plaintext_server() => {
            let plaintext = Options {
                tls: Tls::Off,
                ..options.clone()
            };
            exchange(None, address, path, request, &plaintext)
        }
        result => result,
    }
}

fn agent_config(options: &Options, proxy: Option<ureq::Proxy>) -> Config {
    Config::builder()
        .timeout_global(Some(options.within))
        .http_status_as_error(false)
        .max_redirects(0)
        .max_redirects_will_error(false)
        .max_idle_connections(0)
        // The environment's proxy is never used: most requests stay inside the cluster.
        .proxy(proxy)
        .build()
}

fn with_headers<B>(request: RequestBuilder<B>, token: &Token, header: Header<'_>) -> RequestBuilder<B> {
    let headers = [("connection", "close")].into_iter().chain(header);
    let request = headers.fold(request, |request, (name, value)| request.header(name, value));
    match token.header() {
        Some((name, value)) => request.header(name, value),
        None => request,
    }
}

fn send_with_agent(
    agent: &Agent,
    url: &str,
    (request, header): (Payload<'_>, Header<'_>),
    options: &Options,
) -> Result<HttpResponse, HttpError> {
    let response = match request {
        Payload::Json(HttpRequest::Get) => with_headers(agent.get(url), &options.token, header).call(),
        Payload::Json(HttpRequest::Post(json)) => with_headers(agent.post(url), &options.token, header)
            .content_type("application/json")
            .send(json),
        Payload::File(bytes) => with_headers(agent.post(url), &options.token, header)
            .content_type("application/octet-stream")
            .send(bytes),
        Payload::Json(HttpRequest::Put(json)) => with_headers(agent.put(url), &options.token, header)
            .content_type("application/json")
            .send(json),
    };
    let mut response = response.map_err(HttpError)?;
    let status = response.status().as_u16();
    let body: &mut Body = response.body_mut();
    let body = body.with_config().limit(options.answer_bytes_max).read_to_vec();
    let body = body.map_err(HttpError)?;
    Ok(HttpResponse { status, body })
}

/// The name that the server's certificate must carry. Returns `None` for a name that [`Address`] accepts but
/// TLS does not, such as one with misplaced underscores.
fn server_name(address: &Address) -> Option<ServerName<'static>> {
    match address.host() {
        Host::Ip(address) => Some((*address).into()),
        Host::Name(name) => name.clone().try_into().ok(),
    }
}

/// A TLS connector for ureq. The built-in one would keep using the certificates that it started with.
#[derive(Debug)]
struct TlsConnector {
    config: Arc<ClientConfig>,
    server_name: Option<ServerName<'static>>,
}

impl<In: Transport> Connector<In> for TlsConnector {
    type Out = Either<In, TlsTransport>;

    fn connect(
        &self,
        details: &ConnectionDetails<'_>,
        connected: Option<In>,
    ) -> Result<Option<Self::Out>, ureq::Error> {
        let connected = connected.ok_or(ureq::Error::ConnectionFailed)?;
        // The library opens the connection to a proxy with the same chain of connectors.
        if !details.needs_tls() {
            return Ok(Some(Either::A(connected)));
        }
        let server = self.server_name.clone().ok_or(ureq::Error::HostNotFound)?;
        let mut connection = ClientConnection::new(self.config.clone(), server)
            .map_err(|error| ureq::Error::Io(std::io::Error::other(error)))?;
        let mut socket = TransportAdapter::new(connected.boxed(), details.current_time.clone());
        socket.set_timeout(details.timeout);
        connection.complete_io(&mut socket)?;
        let buffer_sizes = (
            details.config.input_buffer_size(),
            details.config.output_buffer_size(),
        );
        Ok(Some(Either::B(TlsTransport {
            buffers: LazyBuffers::new(buffer_sizes.0, buffer_sizes.1),
            stream: StreamOwned::new(connection, socket),
        })))
    }
}

struct TlsTransport {
    buffers: LazyBuffers,
    stream: StreamOwned<ClientConnection, TransportAdapter>,
}

impl fmt::Debug for TlsTransport {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("TlsTransport")
    }
}

impl Transport for TlsTransport {
    fn buffers(&mut self) -> &mut dyn Buffers {
        &mut self.buffers
    }

    fn transmit_output(&mut self, amount: usize, timeout: NextTimeout) -> Result<(), ureq::Error> {
        self.stream.get_mut().set_timeout(timeout);
        self.stream.write_all(&self.buffers.output()[..amount])?;
        Ok(())
    }

    fn await_input(&mut self, timeout: NextTimeout) -> Result<bool, ureq::Error> {
        self.stream.get_mut().set_timeout(timeout);
        let amount = self.stream.read(self.buffers.input_append_buf())?;
        self.buffers.input_appended(amount);
        Ok(amount > 0)
    }

    fn is_open(&mut self) -> bool {
        self.stream.get_mut().get_mut().is_open()
    }

    fn is_tls(&self) -> bool {
        true
    }
}

/// A resolver that skips DNS for IP addresses. ureq's default resolver spawns a thread per lookup, because
/// the system resolver has no timeout.
#[derive(Debug, Default)]
struct IpAwareResolver(DefaultResolver);

impl Resolver for IpAwareResolver {
    fn resolve(
        &self,
        uri: &Uri,
        config: &Config,
        timeout: NextTimeout,
    ) -> Result<ResolvedSocketAddrs, ureq::Error> {
        let address = uri
            .authority()
            .and_then(|it| it.as_str().parse::<SocketAddr>().ok());
        let Some(address) = address else {
            return self.0.resolve(uri, config, timeout);
        };
        let mut addresses = self.empty();
        addresses.push(address);
        Ok(addresses)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::TcpListener;
    use std::thread::{sleep, spawn};
    use std::time::Instant;

    const LONG_TIMEOUT: Duration = Duration::from_secs(30);

    /// Accepts one connection, reads the request, and sends the response in pieces with a pause after each.
    /// The thread returns the request.
    fn start_server(pieces: Vec<String>, pause: Duration) -> (Address, std::thread::JoinHandle<String>) {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port is free");
        let address = listener.local_addr().expect("the listener is bound").into();
        let server_thread = spawn(move || {
            let (mut socket, _) = listener.accept().expect("a client connects");
            let mut request = vec![0; 4_096];
            let mut length = 0;
            while !request[..length].ends_with(b"\r\n\r\n") && !request[..length].ends_with(b"}") {
                length += socket.read(&mut request[length..]).expect("a request arrives");
            }
            for piece in pieces {
                // A client that times out closes the connection.
                if socket.write_all(piece.as_bytes()).is_err() {
                    break;
                }
                sleep(pause);
            }
            String::from_utf8_lossy(&request[..length]).into_owned()
        });
        (address, server_thread)
    }

    #[test]
    fn status_and_body_are_returned_for_any_status_code() {
        let text = "HTTP/1.0 503 No\r\nA: b\r\n\r\n{\"a\":1}".to_owned();
        let (address, server_thread) = start_server(vec![text], Duration::ZERO);
        let response = send(
            &address,
            "/patroni",
            HttpRequest::Get,
            &Options::new(LONG_TIMEOUT),
        )
        .expect("the server responds");
        assert_eq!(
            (response.status, response.body.as_slice()),
            (503, &b"{\"a\":1}"[..])
        );
        let request = server_thread.join().expect("the server thread finishes");
        assert!(request.starts_with("GET /patroni HTTP/1.1\r\n"), "{request}");
        assert!(request.contains(&format!("{address}")), "{request}");
    }

    #[test]
    fn json_is_posted_with_its_length_and_redirects_are_not_followed() {
        let text = "HTTP/1.1 307 Elsewhere\r\nLocation: http://127.0.0.1:1/\r\nContent-Length: 0\r\n\r\n";
        let (address, server_thread) = start_server(vec![text.to_owned()], Duration::ZERO);
        let post = HttpRequest::Post("{\"a\":1}");
        let response =
            send(&address, "/v3/kv/range", post, &Options::new(LONG_TIMEOUT)).expect("the server responds");
        assert_eq!((response.status, response.body.len()), (307, 0));
        let request = server_thread
            .join()
            .expect("the server thread finishes")
            .to_lowercase();
        assert!(
            request.contains("content-length: 7\r\n") && request.contains("application/json"),
            "{request}"
        );
    }

    #[test]
    fn silent_and_slow_servers_time_out() {
        let silent = TcpListener::bind("127.0.0.1:0").expect("a port is free");
        let silent = silent
            .local_addr()
            .map(Address::from)
            .map(|address| (address, silent));
        let (silent, _listener) = silent.expect("the listener is bound");
        let response_head = "HTTP/1.1 200 OK\r\nContent-Length: 1000\r\n\r\n".to_owned();
        let pieces = std::iter::once(response_head).chain(std::iter::repeat_n("x".to_owned(), 1_000));
        let (slow, _) = start_server(pieces.collect(), Duration::from_millis(20));
        for address in [silent, slow] {
            let started = Instant::now();
            let options = Options::new(Duration::from_millis(200));
            let error = send(&address, "/", HttpRequest::Get, &options).expect_err("the request times out");
            assert!(error.is_timeout(), "{error}");
            assert!(
                started.elapsed() < Duration::from_secs(5),
                "{:?}",
                started.elapsed()
            );
        }
    }

    #[test]
    fn an_oversized_response_is_rejected() {
        let text = format!("HTTP/1.0 200 OK\r\n\r\n{}", "x".repeat(100));
        let options = Options {
            answer_bytes_max: 99,
            ..Options::new(LONG_TIMEOUT)
        };
        let (address, _) = start_server(vec![text], Duration::ZERO);
        let error = send(&address, "/", HttpRequest::Get, &options).expect_err("the response is too long");
        assert!(error.to_string().contains("99 bytes"), "{error}");
    }
}
