//! Write timeout: closes connections whose clients stop reading responses. An idle connection with nothing to
//! write must stay open.
//!
//! An unread response holds memory and one of a limited number of connection slots. HTTP/2 detects a peer
//! that has stopped reading entirely; HTTP/1.1 would wait forever.

use std::future::Future;
use std::io::{Error, ErrorKind, IoSlice, Result};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Sleep, sleep};

/// A peer that reads less than this within the timeout is too slow.
const MIN_PROGRESS_BYTES: usize = 64 << 10;

/// A connection whose writes fail if the peer reads too slowly.
pub(crate) struct WriteTimeout<S> {
    stream: S,
    timeout: Duration,
    /// `None` unless a write is blocked on the peer.
    stall: Option<Stall>,
}

struct Stall {
    timer: Pin<Box<Sleep>>,
    /// Bytes written since the stall began.
    written_bytes: usize,
}

impl<S> WriteTimeout<S> {
    pub(crate) fn new(stream: S, timeout: Duration) -> Self {
        Self {
            stream,
            timeout,
            stall: None,
        }
    }

    /// Called when a write is blocked on the peer. Starts the timer if needed, and fails once it expires.
    fn poll_stall<T>(&mut self, context: &mut Context<'_>) -> Poll<Result<T>> {
        let stall = self.stall.get_or_insert_with(|| Stall {
            timer: Box::pin(sleep(self.timeout)),
            written_bytes: 0,
        });
        ready!(stall.timer.as_mut().poll(context));
        Poll::Ready(Err(Error::new(
            ErrorKind::TimedOut,
            "the client stopped reading the response",
        )))
    }

    /// Records that a write accepted `written_bytes` of `offered_bytes`. A complete write, or enough progress, ends the
    /// stall.
    fn record_progress(&mut self, written_bytes: usize, offered_bytes: usize) {
        if let Some(stall) = &mut self.stall {
            stall.written_bytes += written_bytes;
            if written_bytes == offered_bytes || stall.written_bytes >= MIN_PROGRESS_BYTES {
                self.stall = None;
            }
        }
    }

    fn track_write(
        &mut self,
        context: &mut Context<'_>,
        write_result: Poll<Result<usize>>,
        offered_bytes: usize,
    ) -> Poll<Result<usize>> {
        match write_result {
            Poll::Pending => self.poll_stall(context),
            Poll::Ready(Ok(bytes)) => {
                self.record_progress(bytes, offered_bytes);
                write_result
            }
            Poll::Ready(Err(_)) => write_result,
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for WriteTimeout<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for WriteTimeout<S> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<Result<usize>> {
        let write_result = Pin::new(&mut self.stream).poll_write(context, bytes);
        self.track_write(context, write_result, bytes.len())
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<Result<usize>> {
        let write_result = Pin::new(&mut self.stream).poll_write_vectored(context, parts);
        self.track_write(context, write_result, parts.iter().map(|part| part.len()).sum())
    }

    /// A flush can block too, because TLS buffers what the peer has not read.
    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<()>> {
        match Pin::new(&mut self.stream).poll_flush(context) {
            Poll::Pending => self.poll_stall(context),
            flushed => flushed,
        }
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<()>> {
        match Pin::new(&mut self.stream).poll_shutdown(context) {
            Poll::Pending => self.poll_stall(context),
            result => result,
        }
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
    async fn only_an_unread_response_times_out() {
        let response = vec![7; 100_000];
        let (_client, server) = duplex(1_000);
        let mut server = WriteTimeout::new(server, Duration::from_millis(1));
        let error = server.write_all(&response).await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::TimedOut);

        let (mut client, server) = duplex(1_000);
        let mut server = WriteTimeout::new(server, LONG_TIMEOUT);
        let mut received = vec![0; response.len()];
        let (write_result, read_result) =
            tokio::join!(server.write_all(&response), client.read_exact(&mut received));
        assert_eq!(
            (write_result.unwrap(), read_result.unwrap(), &received),
            ((), response.len(), &response)
        );
        assert!(server.stall.is_none(), "no timer is left");
    }

    #[tokio::test]
    async fn trickling_reads_do_not_reset_the_timer() {
        let (client, server) = duplex(1_000);
        let mut server = WriteTimeout::new(server, LONG_TIMEOUT);
        let start_stall = |server: &mut WriteTimeout<_>| {
            let poll =
                std::future::poll_fn(|context| Poll::Ready(server.poll_stall::<()>(context).is_pending()));
            futures::FutureExt::now_or_never(poll)
        };
        for (bytes, offered, is_still_stalled) in [
            (1, 100_000, true),
            (MIN_PROGRESS_BYTES, 200_000, false),
            (10, 10, false),
        ] {
            assert_eq!(start_stall(&mut server), Some(true));
            server.record_progress(bytes, offered);
            assert_eq!(server.stall.is_some(), is_still_stalled, "{bytes} of {offered}");
        }
        drop(client);
    }
}
