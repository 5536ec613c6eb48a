//! Accepts a connection as TLS or plaintext, and captures the peer's certificate.
//!
//! It must not read beyond the bytes needed to detect TLS, or make authorization decisions.

use crate::proxy_protocol::ProxiedStream;
use connect::tls::{Encrypted, Listener, PeerCertificate};
use std::io::{Error, IoSlice, Result};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// The first byte of a TLS handshake record (RFC 8446, section 5.1). No HTTP request starts with it.
const TLS_HANDSHAKE_RECORD: u8 = 0x16;

/// A client connection, in plaintext or over TLS.
pub(crate) enum Connection {
    Plaintext(ProxiedStream<TcpStream>),
    /// Boxed, so that plaintext connections do not pay for the size of the TLS state.
    Encrypted(Box<Encrypted<ProxiedStream<TcpStream>>>),
}

/// A connection whose transport has been determined.
pub(crate) struct AcceptedConnection {
    pub connection: Connection,
    /// The peer's verified certificate, if it presented one.
    pub peer_certificate: Option<PeerCertificate>,
    /// Whether this is a plaintext connection to a TLS-only listener. It receives only an error that says so.
    pub is_plaintext_rejected: bool,
}

impl AcceptedConnection {
    fn plaintext(stream: ProxiedStream<TcpStream>, is_plaintext_rejected: bool) -> Self {
        Self {
            connection: Connection::Plaintext(stream),
            peer_certificate: None,
            is_plaintext_rejected,
        }
    }
}

/// Detects TLS and completes the handshake before the timeout. Without TLS, it returns a plaintext connection
/// immediately.
pub(crate) async fn accept(
    mut stream: ProxiedStream<TcpStream>,
    tls: Option<&Listener>,
    time_limit: Duration,
) -> Result<AcceptedConnection> {
    let Some(tls) = tls else {
        return Ok(AcceptedConnection::plaintext(stream, false));
    };
    let handshake = timeout(time_limit, async {
        if stream.peek_first_byte().await? != Some(TLS_HANDSHAKE_RECORD) {
            return Ok(AcceptedConnection::plaintext(stream, !tls.allows_plaintext()));
        }
        let (stream, peer_certificate) = tls.accept(stream).await?;
        Ok(AcceptedConnection {
            connection: Connection::Encrypted(Box::new(stream)),
            peer_certificate,
            is_plaintext_rejected: false,
        })
    });
    let timeout_error = || {
        Error::new(
            std::io::ErrorKind::TimedOut,
            "timed out waiting for the TLS handshake",
        )
    };
    handshake.await.unwrap_or_else(|_| Err(timeout_error()))
}

macro_rules! either {
    ($line:expr, $stream:ident => $do:expr) => {
        match $line {
            Connection::Plaintext($stream) => $do,
            Connection::Encrypted($stream) => $do,
        }
    };
}

impl AsyncRead for Connection {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<Result<()>> {
        either!(self.get_mut(), stream => Pin::new(stream).poll_read(context, buffer))
    }
}

impl AsyncWrite for Connection {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<Result<usize>> {
        either!(self.get_mut(), stream => Pin::new(stream).poll_write(context, bytes))
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<()>> {
        either!(self.get_mut(), stream => Pin::new(stream).poll_flush(context))
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<()>> {
        either!(self.get_mut(), stream => Pin::new(stream).poll_shutdown(context))
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<Result<usize>> {
        either!(self.get_mut(), stream => Pin::new(stream).poll_write_vectored(context, parts))
    }

    fn is_write_vectored(&self) -> bool {
        either!(self, stream => stream.is_write_vectored())
    }
}
