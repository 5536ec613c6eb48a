//! Protocol detection timeout: closes connections that never reveal whether they use HTTP/1.1 or HTTP/2. The
//! wrapper must not read ahead or add any cost once the protocol is known.
//!
//! The first byte that differs from the HTTP/2 preface means HTTP/1.1; a complete preface means HTTP/2. After
//! that, each protocol has its own timers. Before that, no other timeout applies, and the connection occupies
//! one of a limited number of slots.

use std::future::Future;
use std::io::{Error, ErrorKind, IoSlice, Result};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Sleep, sleep};

/// The HTTP/2 connection preface (RFC 9113, section 3.4).
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// A connection whose reads fail if its protocol is not detected in time.
pub(crate) struct ProtocolTimeout<S> {
    stream: S,
    /// None once the protocol is known.
    detection: Option<Detection>,
}

struct Detection {
    timer: Pin<Box<Sleep>>,
    /// The number of preface bytes received so far.
    preface_bytes_seen: usize,
}

impl Detection {
    /// Consumes the next bytes and returns whether the protocol is now known.
    fn advance(&mut self, bytes: &[u8]) -> bool {
        let rest = &PREFACE[self.preface_bytes_seen..];
        let matching_bytes = rest
            .iter()
            .zip(bytes)
            .take_while(|(expected, byte)| expected == byte)
            .count();
        self.preface_bytes_seen += matching_bytes;
        matching_bytes < bytes.len() || self.preface_bytes_seen == PREFACE.len()
    }
}

impl<S> ProtocolTimeout<S> {
    /// The protocol must be detected within `timeout`.
    pub(crate) fn new(stream: S, timeout: Duration) -> Self {
        let timer = Box::pin(sleep(timeout));
        Self {
            stream,
            detection: Some(Detection {
                timer,
                preface_bytes_seen: 0,
            }),
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for ProtocolTimeout<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<Result<()>> {
        let previously_filled = buffer.filled().len();
        let read_result = Pin::new(&mut self.stream).poll_read(context, buffer);
        let Some(detection) = &mut self.detection else {
            return read_result;
        };
        if read_result.is_pending() {
            let timed_out = || Error::new(ErrorKind::TimedOut, "timed out waiting for the first request");
            return detection.timer.as_mut().poll(context).map(|()| Err(timed_out()));
        }
        if detection.advance(&buffer.filled()[previously_filled..]) {
            self.detection = None;
        }
        read_result
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for ProtocolTimeout<S> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, parts)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

    /// Long enough never to expire in a test.
    const LONG_TIMEOUT: Duration = Duration::from_secs(600);

    #[tokio::test]
    async fn detection_completes_at_the_first_distinguishing_byte() {
        let preface_and_data = [PREFACE, b"x"].concat();
        for (bytes, expected_len) in [
            (b"PROPFIND / HTTP/1.1".as_slice(), 3),
            (&preface_and_data, PREFACE.len()),
        ] {
            let mut detection = ProtocolTimeout::new((), LONG_TIMEOUT).detection.unwrap();
            let index = bytes.chunks(1).position(|byte| detection.advance(byte)).unwrap();
            assert_eq!(index + 1, expected_len);
            let mut detection = ProtocolTimeout::new((), LONG_TIMEOUT).detection.unwrap();
            assert!(
                detection.advance(bytes),
                "a single read must also detect the protocol"
            );
        }
    }

    #[tokio::test]
    async fn a_partial_preface_times_out_and_detection_cancels_the_timer() {
        let (mut client, server) = duplex(64);
        let mut server = ProtocolTimeout::new(server, Duration::from_millis(1));
        client.write_all(&PREFACE[..9]).await.unwrap();
        let mut bytes = Vec::new();
        let error = server.read_to_end(&mut bytes).await.unwrap_err();
        assert_eq!((error.kind(), bytes.len()), (ErrorKind::TimedOut, 9));

        let (mut client, server) = duplex(64);
        let mut server = ProtocolTimeout::new(server, LONG_TIMEOUT);
        client.write_all(b"GET ").await.unwrap();
        let mut bytes = [0; 4];
        server.read_exact(&mut bytes).await.unwrap();
        assert!(server.detection.is_none(), "no timer is left");
    }
}
