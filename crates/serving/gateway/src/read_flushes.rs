//! Group commit for the audit records of reads: every read that is waiting shares one write and one flush.

use audit::{AuditError, Trail};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::oneshot;

/// Bounds how long a flush waits for further reads.
const GATHERING_ROUNDS_MAX: usize = 64;

type Waiter = oneshot::Sender<Result<(), AuditError>>;

#[derive(Default)]
pub(crate) struct ReadFlushes(Mutex<Queue>);

#[derive(Default)]
struct Queue {
    waiters: Vec<Waiter>,
    /// Whether a task will flush for the waiters.
    is_served: bool,
}

impl ReadFlushes {
    fn queue(&self) -> MutexGuard<'_, Queue> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits until the records made so far are durable. Cancelling it delays no other read.
    pub(crate) async fn wait(self: &Arc<Self>, trail: &Arc<Trail>) -> Result<(), AuditError> {
        let (waiter, flushed) = oneshot::channel();
        let was_served = {
            let mut queue = self.queue();
            queue.waiters.push(waiter);
            std::mem::replace(&mut queue.is_served, true)
        };
        if !was_served {
            tokio::spawn(self.clone().flush_until_idle(trail.clone()));
        }
        flushed.await.unwrap_or(Err(AuditError::NotDurable))
    }

    async fn flush_until_idle(self: Arc<Self>, trail: Arc<Trail>) {
        while let Some(waiters) = self.gather().await {
            let trail = trail.clone();
            let flushed = tokio::task::spawn_blocking(move || trail.sync_for_read()).await;
            let flushed = flushed.unwrap_or(Err(AuditError::NotDurable));
            for waiter in waiters {
                _ = waiter.send(flushed.clone());
            }
        }
    }

    /// A flush costs more CPU time than a read, so the requests that are ready run first. Returns `None` if nobody waits.
    async fn gather(&self) -> Option<Vec<Waiter>> {
        let mut count = 0;
        for _ in 0..GATHERING_ROUNDS_MAX {
            tokio::task::yield_now().await;
            if std::mem::replace(&mut count, self.queue().waiters.len()) == count {
                break;
            }
        }
        let mut queue = self.queue();
        queue.is_served = !queue.waiters.is_empty();
        queue.is_served.then(|| std::mem::take(&mut queue.waiters))
    }
}
