//! gRPC connections to nodes and to etcd, with keep-alive to detect dead peers. This module depends on no
//! particular service.

use crate::tls::{Credentials, FileFault, PeerFault};
use crate::{Proxy, Tls, Token, TokenSource};
use hyper_rustls::{HttpsConnector, MaybeHttpsStream};
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use std::error::Error as StdError;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::net::TcpStream;
use tonic::body::Body;
use tonic::codegen::Service;
use tonic::codegen::http::{HeaderName, HeaderValue, Request, Response, Uri, uri};
use tonic::transport::{Channel as TonicChannel, Endpoint, Error};

/// Options for a gRPC connection. There are no timeouts by default; each caller sets its own.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// TLS settings. Default: off.
    pub tls: Tls,
    /// The credential sent with every request. Default: none.
    pub token: Token,
    /// The time limit for establishing a connection. Default: the operating system's limit.
    pub connect_timeout: Option<Duration>,
    /// Keep-alive pings, to detect a server that disappeared without closing the connection. Default: none,
    /// so only a request detects it.
    pub keep_alive: Option<KeepAlive>,
    /// Whether the connection carries large messages, such as blocks and batches of transfers. This raises
    /// the HTTP/2 flow-control window from 64 KiB to 8 MiB, which saves many round trips per message.
    /// Default: false.
    pub carries_batches: bool,
}

/// HTTP/2 keep-alive settings.
#[derive(Clone, Copy, Debug)]
pub struct KeepAlive {
    /// How long the server may be silent before a ping is sent.
    pub interval: Duration,
    /// How long to wait for the ping's reply before treating the connection as broken.
    pub timeout: Duration,
    /// Whether to ping even when no request is in flight.
    pub while_idle: bool,
}

/// A gRPC server address together with its connection settings.
#[derive(Clone, Debug)]
pub struct Server {
    endpoint: Endpoint,
    connector: Connector,
    auth_header: Option<(HeaderName, HeaderValue)>,
}

/// Why a [`Server`] could not be configured.
#[derive(Debug, thiserror::Error)]
pub enum AddressFault {
    /// The address is neither `host:port` nor a URL.
    #[error("{to:?} is neither host:port nor a URL")]
    Malformed {
        /// The offending address.
        to: String,
        /// The parser's error.
        #[source]
        source: Error,
    },
    /// The token is not a valid HTTP header value.
    #[error("the key contains invalid characters")]
    Token,
    /// The URL requires TLS, but no trusted CAs could be loaded.
    #[error(transparent)]
    Tls(#[from] FileFault),
}

/// Configures the server at `address`, which is `host:port` or a URL such as `https://127.0.0.1:7400`. A URL's
/// scheme overrides the TLS option. No connection is opened yet.
///
/// # Errors
/// [`AddressFault`].
pub fn endpoint(address: &str, options: &Options) -> Result<Server, AddressFault> {
    let tls = options.tls.for_url(address)?;
    let (_, authority) = address.split_once("://").unwrap_or(("", address));
    let malformed = |source| AddressFault::Malformed {
        to: address.to_owned(),
        source,
    };
    // Our connector handles TLS. tonic only needs the origin, to put the right scheme into requests.
    let mut endpoint = Endpoint::from_shared(format!("http://{authority}")).map_err(malformed)?;
    if tls.is_on() {
        let origin = Endpoint::from_shared(format!("https://{authority}")).map_err(malformed)?;
        endpoint = endpoint.origin(origin.uri().clone());
    }
    if let Some(timeout) = options.connect_timeout {
        endpoint = endpoint.connect_timeout(timeout);
    }
    if let Some(keep_alive) = options.keep_alive {
        endpoint = endpoint
            .http2_keep_alive_interval(keep_alive.interval)
            .keep_alive_timeout(keep_alive.timeout)
            .keep_alive_while_idle(keep_alive.while_idle);
    }
    if options.carries_batches {
        endpoint = endpoint
            .initial_stream_window_size(8 << 20)
            .initial_connection_window_size(16 << 20);
    }
    let connector = Connector::new(tls, options.connect_timeout);
    Ok(Server {
        endpoint,
        connector,
        auth_header: auth_header(&options.token)?,
    })
}

fn auth_header(token: &Token) -> Result<Option<(HeaderName, HeaderValue)>, AddressFault> {
    let Some((name, value)) = token.header() else {
        return Ok(None);
    };
    let mut value = HeaderValue::from_str(&value).map_err(|_| AddressFault::Token)?;
    value.set_sensitive(true);
    Ok(Some((HeaderName::from_static(name), value)))
}

impl Server {
    /// Connects immediately.
    ///
    /// # Errors
    /// Fails if the server is unreachable or the TLS handshake fails. [`PeerFault::find`] identifies TLS
    /// failures.
    pub async fn connect(&self) -> Result<Channel, Error> {
        Ok(self.wrap_channel(self.open_channel().await?))
    }

    /// The future is boxed so that the HTTP/2 client is compiled here, and not in every crate that connects.
    fn open_channel(&self) -> Pin<Box<dyn Future<Output = Result<TonicChannel, Error>> + Send + '_>> {
        Box::pin(self.endpoint.connect_with_connector(self.connector.clone()))
    }

    /// Connects on the first request, and reconnects whenever the connection breaks.
    #[must_use]
    pub fn connect_lazy(&self) -> Channel {
        self.wrap_channel(self.endpoint.connect_with_connector_lazy(self.connector.clone()))
    }

    fn wrap_channel(&self, inner: TonicChannel) -> Channel {
        Channel {
            inner,
            auth_header: self.auth_header.clone(),
            token_source: None,
        }
    }
}

/// A gRPC channel that adds the credential to every request; cheap to clone.
#[derive(Clone, Debug)]
pub struct Channel {
    inner: TonicChannel,
    auth_header: Option<(HeaderName, HeaderValue)>,
    token_source: Option<TokenSource>,
}

impl Channel {
    /// Takes each request's credential from `source` instead of [`Options::token`]. A credential that is not a
    /// valid header value is left out.
    #[must_use]
    pub fn with_token_source(self, source: TokenSource) -> Self {
        Self {
            token_source: Some(source),
            ..self
        }
    }
}

impl Service<Request<Body>> for Channel {
    type Response = Response<Body>;
    type Error = Error;
    type Future = <TonicChannel as Service<Request<Body>>>::Future;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        let header = match &self.token_source {
            Some(source) => auth_header(&source.current()).unwrap_or(None),
            None => self.auth_header.clone(),
        };
        if let Some((name, value)) = header {
            request.headers_mut().insert(name, value);
        }
        self.inner.call(request)
    }
}

/// Opens HTTP/2 connections, each with the certificates that are current at the time.
#[derive(Clone, Debug)]
pub struct Connector {
    tcp: HttpConnector,
    tls: Tls,
    client_config: fn(&Credentials) -> Arc<ClientConfig>,
    /// Used for TLS connections only.
    proxy: Option<Proxy>,
}

/// A connection opened by a [`Connector`].
pub type Connected = MaybeHttpsStream<TokioIo<TcpStream>>;

type BoxError = Box<dyn StdError + Send + Sync>;

impl Connector {
    /// Creates a connector. Only `tls` decides whether TLS is used; the URL's scheme is ignored.
    #[must_use]
    pub fn new(tls: Tls, connect_timeout: Option<Duration>) -> Self {
        let mut tcp = HttpConnector::new();
        tcp.enforce_http(false);
        tcp.set_nodelay(true);
        tcp.set_connect_timeout(connect_timeout);
        Self {
            tcp,
            tls,
            client_config: Credentials::client_http2_config,
            proxy: None,
        }
    }

    /// Switches the connector to HTTP/1.1, optionally through a proxy.
    #[cfg(feature = "objects")]
    #[must_use]
    pub fn for_http1(self, proxy: Option<Proxy>) -> Self {
        Self {
            proxy,
            client_config: Credentials::client_config,
            ..self
        }
    }

    async fn open(mut self, uri: Uri) -> Result<Connected, BoxError> {
        let Tls::On(credentials) = &self.tls else {
            return Ok(MaybeHttpsStream::Http(self.tcp.call(uri).await?));
        };
        let mut parts = uri.clone().into_parts();
        parts.scheme = Some(uri::Scheme::HTTPS);
        let https_uri = Uri::from_parts(parts)?;
        let client_config = (self.client_config)(credentials);
        if let Some(proxy) = &self.proxy {
            let tunnel = Tunnel::new(proxy.to_string().parse()?, self.tcp);
            let connected = HttpsConnector::from((tunnel, client_config))
                .call(https_uri)
                .await;
            return connected.map_err(|error| match PeerFault::find(&*error) {
                Some(tls_error) => tls_error.into(),
                None => format!("through the proxy {proxy}: {error}").into(),
            });
        }
        let mut connector = HttpsConnector::from((self.tcp.clone(), client_config));
        let error = match connector.call(https_uri).await {
            Ok(connected) => return Ok(connected),
            Err(error) => error,
        };
        match PeerFault::find(&*error) {
            Some(PeerFault::SpeaksNoTls) if self.tls.allows_plaintext() => {
                Ok(MaybeHttpsStream::Http(self.tcp.call(uri).await?))
            }
            Some(tls_error) => Err(tls_error.into()),
            None => Err(error),
        }
    }
}

impl Service<Uri> for Connector {
    type Response = Connected;
    type Error = BoxError;
    type Future = Pin<Box<dyn Future<Output = Result<Connected, BoxError>> + Send>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        self.tcp.poll_ready(context).map_err(Into::into)
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        Box::pin(self.clone().open(uri))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::poll_fn;
    use std::time::Instant;
    use tonic::codegen::http;

    #[test]
    fn a_url_and_an_address_name_the_same_server() {
        let uri = |to| endpoint(to, &Options::default()).map(|it| it.endpoint.uri().to_string());
        assert_eq!(
            uri("http://[::1]:7400").expect("the URL parses"),
            "http://[::1]:7400/"
        );
        assert_eq!(
            uri("[::1]:7400").expect("the address parses"),
            "http://[::1]:7400/"
        );
        assert!(uri("a b:7400").is_err());
    }

    #[tokio::test]
    async fn an_unresponsive_server_is_detected_by_keep_alive() {
        let silent_listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a port is free");
        let address = silent_listener
            .local_addr()
            .expect("the listener is bound")
            .to_string();
        let (interval, started) = (Duration::from_millis(50), Instant::now());
        let options = Options {
            connect_timeout: Some(interval),
            keep_alive: Some(KeepAlive {
                interval,
                timeout: interval,
                while_idle: true,
            }),
            ..Options::default()
        };
        let endpoint = endpoint(&address, &options).expect("the address parses");
        let mut channel = endpoint
            .connect()
            .await
            .expect("the kernel accepts the connection");
        // Either keep-alive has already detected the dead connection, or the request does.
        if poll_fn(|context| channel.poll_ready(context)).await.is_ok() {
            let request = http::Request::new(tonic::body::Body::empty());
            assert!(channel.call(request).await.is_err());
        }
        assert!(
            started.elapsed() < Duration::from_secs(10),
            "{:?}",
            started.elapsed()
        );
    }
}
