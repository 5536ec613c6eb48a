//! The reply channel of a write, and the time at which the write reached each stage. The timings travel with
//! the channel, so no lookup is needed. This module reads no clocks; each stage supplies its own time.

use crate::{Reply, SubmitError};
use ledger::Height;
use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};
use tokio::sync::oneshot;
use tokio::sync::oneshot::error::{RecvError, TryRecvError};

/// When a write reached each stage; `None` for stages that it did not reach.
#[derive(Clone, Copy, Debug)]
pub struct WriteTimes {
    /// When the write was queued.
    pub queued_at: Instant,
    /// When the sequencer dequeued the write.
    pub dequeued_at: Option<Instant>,
    /// When the write's results were added to the open block.
    pub applied_at: Option<Instant>,
    /// The commit timings of that block.
    pub block: Option<BlockTimes>,
}

/// The timings of one block's commit.
#[derive(Clone, Copy, Debug)]
pub struct BlockTimes {
    pub height: Height,
    /// When the append to the journal started.
    pub append_started_at: Instant,
    pub durable_at: Instant,
    /// The part of the commit that was spent waiting for replication, as far as the journal can tell.
    pub replication_wait: Duration,
}

/// The sending half of a write's reply channel.
pub struct ReplySender {
    sender: oneshot::Sender<(Result<Reply, SubmitError>, WriteTimes)>,
    pub times: WriteTimes,
}

impl ReplySender {
    /// Creates both halves of the channel for a write queued at `now`.
    pub fn new(now: Instant) -> (Self, PendingReply) {
        let (sender, receiver) = oneshot::channel();
        let times = WriteTimes {
            queued_at: now,
            dequeued_at: None,
            applied_at: None,
            block: None,
        };
        (Self { sender, times }, PendingReply(receiver))
    }

    /// Sends the reply. It is discarded if the caller has gone away.
    pub fn send(self, reply: Result<Reply, SubmitError>) {
        let _ = self.sender.send((reply, self.times));
    }

    /// Whether the caller has stopped waiting.
    pub fn is_closed(&self) -> bool {
        self.sender.is_closed()
    }
}

/// A future that resolves to a write's reply. It fails if the node stops before replying.
#[derive(Debug)]
pub struct PendingReply(oneshot::Receiver<(Result<Reply, SubmitError>, WriteTimes)>);

impl PendingReply {
    /// Waits for the reply and returns it with the write's timings.
    ///
    /// # Errors
    /// Fails if the node stopped before replying.
    pub async fn recv_with_times(self) -> Result<(Result<Reply, SubmitError>, WriteTimes), RecvError> {
        self.0.await
    }

    /// Returns the reply if it has already arrived.
    ///
    /// # Errors
    /// Fails if the reply has not arrived yet or never will.
    pub fn try_recv(&mut self) -> Result<Result<Reply, SubmitError>, TryRecvError> {
        self.0.try_recv().map(|(reply, _)| reply)
    }

    /// Blocks the current thread until the reply arrives.
    ///
    /// # Errors
    /// Fails if the node stopped before replying.
    pub fn blocking_recv(self) -> Result<Result<Reply, SubmitError>, RecvError> {
        self.0.blocking_recv().map(|(reply, _)| reply)
    }
}

impl Future for PendingReply {
    type Output = Result<Result<Reply, SubmitError>, RecvError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let received = ready!(Pin::new(&mut self.0).poll(context));
        Poll::Ready(received.map(|(reply, _)| reply))
    }
}
