//! Opens PostgreSQL sessions and detects unresponsive servers. This module does not choose among servers or
//! run queries.

mod options;

pub use options::{ConnectOptions, Durability, OptionError, host_and_port};

use crate::tls::{Credentials, config_without_trusted_cas};
use crate::{Address, Tls};
use rustls::pki_types::ServerName;
use std::io;
use std::pin::Pin;
use std::sync::OnceLock;
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_postgres::config::TargetSessionAttrs;
use tokio_postgres::tls::MakeTlsConnect;
use tokio_postgres::{Client, Config, Connection, Socket};
use tokio_postgres_rustls::MakeRustlsConnect;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

/// The two halves of a session: the client that sends queries, and the connection that performs the I/O.
pub type Session = (Client, Wire);

/// The half of a session that owns the socket and must be polled.
pub type Wire = Connection<Socket, <MakeRustlsConnect as MakeTlsConnect<Socket>>::Stream>;

/// Which servers are acceptable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TargetSession {
    /// Any server that accepts the session.
    Any,
    /// Only a server that accepts writes. A standby is treated as refusing the connection.
    Writable,
}

/// Why a session could not be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The server refused the session, or nothing is listening at the address.
    #[error(transparent)]
    Refused(#[from] tokio_postgres::Error),
    /// The connection attempt timed out.
    #[error("no response within {0:?}")]
    Silent(Duration),
}

/// Opens a session with `host`, one of the hosts in `options`, with the timeout `time_limit`.
///
/// # Errors
/// [`OpenError`].
pub async fn open(
    options: &ConnectOptions,
    host: &(String, u16),
    time_limit: Duration,
    target: TargetSession,
) -> Result<Session, OpenError> {
    let mut config = options.driver_config(host, time_limit);
    if target == TargetSession::Writable {
        config.target_session_attrs(TargetSessionAttrs::ReadWrite);
    }
    // The driver's own timeout covers only the TCP handshake, which a frozen server still completes.
    match timeout(time_limit, log_in(&config, &options.tls)).await {
        Ok(opened) => Ok(opened?),
        Err(_) => Err(OpenError::Silent(time_limit)),
    }
}

/// The future is boxed so that the driver's handshake is compiled here, and not in every crate that opens a session.
fn log_in<'a>(
    config: &'a Config,
    tls: &Tls,
) -> Pin<Box<dyn Future<Output = Result<Session, tokio_postgres::Error>> + Send + 'a>> {
    Box::pin(config.connect(tls_connector(tls)))
}

/// The driver requires a TLS connector even when TLS is off. In that case the connector trusts no CA.
fn tls_connector(tls: &Tls) -> MakeRustlsConnect {
    static NO_TRUST: OnceLock<MakeRustlsConnect> = OnceLock::new();
    match tls {
        Tls::On(credentials) => MakeRustlsConnect::new((*credentials.client_config()).clone()),
        Tls::Off => NO_TRUST
            .get_or_init(|| MakeRustlsConnect::new(config_without_trusted_cas()))
            .clone(),
    }
}

/// The `SSLRequest` message, the shortest request in the protocol. The server must fork a backend to respond
/// to it, and no role or password is needed.
const SSL_REQUEST: [u8; 8] = [0, 0, 0, 8, 4, 210, 22, 47];

/// Opens a TLS connection to PostgreSQL without starting a session, for proxying another client's traffic.
///
/// # Errors
/// Fails if the server is unreachable, does not support TLS, or is not trusted by `credentials`.
pub async fn encrypted(host: &str, port: u16, credentials: &Credentials) -> io::Result<TlsStream<TcpStream>> {
    let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
    let mut socket = TcpStream::connect((host, port)).await?;
    socket.write_all(&SSL_REQUEST).await?;
    let mut response = [0];
    socket.read_exact(&mut response).await?;
    if response != *b"S" {
        return Err(io::Error::other("the server does not support TLS"));
    }
    TlsConnector::from(credentials.client_config())
        .connect(name, socket)
        .await
}

/// Whether the server sends any response on a new connection before the timeout.
pub async fn answers(address: &Address, time_limit: Duration) -> bool {
    let probe = async {
        let mut socket = TcpStream::connect(address.to_string()).await.ok()?;
        socket.write_all(&SSL_REQUEST).await.ok()?;
        let mut response = [0];
        socket.read_exact(&mut response).await.ok()
    };
    matches!(timeout(time_limit, probe).await, Ok(Some(_)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Instant;

    #[tokio::test]
    async fn an_unresponsive_server_times_out() {
        let silent = std::net::TcpListener::bind("127.0.0.1:0").expect("a port is free");
        let address = silent.local_addr().expect("the listener is bound");
        let (time_limit, started) = (Duration::from_millis(50), Instant::now());
        let options = ConnectOptions::new("127.0.0.1", address.port(), "node");
        let opened = open(&options, &options.hosts[0], time_limit, TargetSession::Any).await;
        assert!(matches!(opened, Err(OpenError::Silent(limit)) if limit == time_limit));
        assert!(!answers(&address.into(), time_limit).await);
        assert!(
            started.elapsed() < Duration::from_secs(5),
            "{:?}",
            started.elapsed()
        );
    }

    #[tokio::test]
    async fn a_closed_port_is_reported_as_refused() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a port is free");
        let port = listener.local_addr().expect("the listener is bound").port();
        drop(listener);
        let options = ConnectOptions::new("127.0.0.1", port, "node");
        let opened = open(
            &options,
            &options.hosts[0],
            Duration::from_secs(30),
            TargetSession::Any,
        )
        .await;
        assert!(matches!(opened, Err(OpenError::Refused(_))));
    }
}
