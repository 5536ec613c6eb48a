//! The threads on which reads block.
//!
//! Every thread keeps some freed memory for itself, so requests queue for a few threads instead of starting one each. Payments
//! and background work never queue behind other requests.

use crate::{Priority, ReadError};
use budget::{Allowance, Class};
use std::sync::{Arc, LazyLock, Mutex};
use std::time::Duration;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::oneshot;
use tokio::time::timeout;

/// Tokio's default.
const THREADS_MAX: usize = 512;
const BORROWER_CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Each priority needs its own threads, because an unprivileged thread cannot raise its priority again.
static JOBS: LazyLock<Runtime> = LazyLock::new(|| pool("query", Priority::Query, THREADS_MAX));
static SCANS: LazyLock<Runtime> = LazyLock::new(|| pool("query", Priority::Query, few_threads()));
static LOOKUPS: LazyLock<Runtime> = LazyLock::new(|| pool("api", Priority::Critical, few_threads()));
static PAYMENT_LOOKUPS: LazyLock<Runtime> =
    LazyLock::new(|| pool("api", Priority::Critical, 2 * few_threads()));
/// An archive that hangs must not hold up the lookups.
static BLOCK_READS: LazyLock<Runtime> = LazyLock::new(|| pool("api", Priority::Critical, few_threads()));

/// A search of the audit trail makes reads of the other kinds.
static AUDIT_READS: LazyLock<Runtime> = LazyLock::new(|| pool("api", Priority::Critical, few_threads()));

fn few_threads() -> usize {
    8 + 2 * std::thread::available_parallelism().map_or(2, usize::from)
}

fn pool(name: &str, priority: Priority, threads: usize) -> Runtime {
    Builder::new_current_thread()
        .thread_name(name)
        .max_blocking_threads(threads)
        .on_thread_start(move || priority.apply())
        .build()
        .expect("a runtime without drivers needs no resources")
}

/// The class of the current request, unless it must not queue, because the threads may be waiting for its memory.
fn queuing_class() -> Option<Class> {
    Allowance::current()
        .filter(|it| !it.is_borrower())
        .map(|it| it.class())
}

/// Runs a short read of the index.
pub(crate) async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, ReadError> + Send + 'static,
) -> Result<T, ReadError> {
    let pool = queuing_class().map(|class| match class {
        Class::Payment => &*PAYMENT_LOOKUPS,
        Class::Other => &*LOOKUPS,
    });
    run_on(pool, work).await
}

/// Runs a read of the journal.
pub(crate) async fn read_blocks<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, ReadError> + Send + 'static,
) -> Result<T, ReadError> {
    run_on(
        (queuing_class() == Some(Class::Other)).then(|| &*BLOCK_READS),
        work,
    )
    .await
}

/// Runs a read of the audit trail.
///
/// # Errors
/// The error of `work`.
pub async fn read_audit_trail<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, ReadError> + Send + 'static,
) -> Result<T, ReadError> {
    run_on(
        (queuing_class() == Some(Class::Other)).then(|| &*AUDIT_READS),
        work,
    )
    .await
}

/// Runs work below commit priority. It must not wait for other work of this kind.
///
/// # Errors
/// The error of `work`.
pub async fn run_query<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, ReadError> + Send + 'static,
) -> Result<T, ReadError> {
    run_on(
        Some(if queuing_class() == Some(Class::Other) {
            &SCANS
        } else {
            &JOBS
        }),
        work,
    )
    .await
}

/// Like [`run_query`], for a job that makes queries of its own. The caller limits the number of such jobs.
///
/// # Errors
/// The error of `work`.
pub async fn run_job<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, ReadError> + Send + 'static,
) -> Result<T, ReadError> {
    run_on(Some(&JOBS), work).await
}

/// Without a pool, it uses the threads of the current runtime. Work that has not started is dropped with its caller.
async fn run_on<T: Send + 'static>(
    pool: Option<&Runtime>,
    work: impl FnOnce() -> Result<T, ReadError> + Send + 'static,
) -> Result<T, ReadError> {
    let (sender, mut result) = oneshot::channel();
    let work = budget::inherit(work);
    let job = QueuedJob::new(Box::new(move || drop(sender.send(work()))));
    job.queue_on(pool);
    // A request can become the borrower while its job is queued behind threads that wait for its memory.
    while pool.is_some() && job.is_queued() && Allowance::current().is_some() {
        match timeout(BORROWER_CHECK_INTERVAL, &mut result).await {
            Ok(output) => return output.unwrap_or(Err(ReadError::Unavailable)),
            Err(_) if queuing_class().is_none() => job.queue_on(Some(&JOBS)),
            Err(_) => {}
        }
    }
    result.await.unwrap_or(Err(ReadError::Unavailable))
}

/// It is boxed, because Tokio's task code is compiled again for each type of closure.
type Job = Box<dyn FnOnce() + Send>;

/// A job that the first free thread of any pool runs. A queue does not keep it, or its request's memory, alive.
struct QueuedJob(Arc<Mutex<Option<Job>>>);

impl QueuedJob {
    fn new(job: Job) -> Self {
        Self(Arc::new(Mutex::new(Some(job))))
    }

    fn is_queued(&self) -> bool {
        self.0.lock().is_ok_and(|job| job.is_some())
    }

    fn queue_on(&self, pool: Option<&Runtime>) {
        let slot = Arc::downgrade(&self.0);
        let run = move || {
            if let Some(job) = slot.upgrade().and_then(|it| it.lock().ok()?.take()) {
                job();
            }
        };
        match pool {
            Some(pool) => {
                // The pools have no timers or sockets.
                let caller = Handle::try_current().ok();
                pool.spawn_blocking(move || {
                    let _drivers = caller.as_ref().map(Handle::enter);
                    run();
                })
            }
            None => tokio::task::spawn_blocking(run),
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use budget::{Budget, Phase, Shares};
    use std::future::poll_fn;
    use std::pin::pin;
    use std::sync::mpsc;
    use std::task::Poll;

    /// A pool whose only thread is busy until the sender is dropped, and a request with a budget of its own.
    fn blocked_pool() -> (&'static Runtime, mpsc::Sender<()>, Allowance) {
        let pool = Box::leak(Box::new(pool("test", Priority::Query, 1)));
        let (release, released) = mpsc::channel();
        pool.spawn_blocking(move || released.recv());
        let budget = Box::leak(Box::new(Budget::new(Shares::new(1 << 34, 1))));
        (
            pool,
            release,
            Allowance::new(budget, Class::Other, Phase::Changing),
        )
    }

    #[tokio::test]
    async fn the_queued_job_of_a_new_borrower_overtakes_blocked_threads() {
        let (pool, _release, request) = blocked_pool();
        let mut read = pin!(run_on(Some(pool), || Ok(7)));
        let output = poll_fn(|context| {
            let step = request.in_scope(|| read.as_mut().poll(context));
            assert_eq!(request.try_reserve(1 << 30), Ok(true));
            step
        });
        assert_eq!(output.await, Ok(7));
        assert!(request.is_borrower());
    }

    #[tokio::test]
    async fn a_queued_job_does_not_outlive_its_request() {
        let (pool, _release, request) = blocked_pool();
        let mut read = Box::pin(run_on(Some(pool), || Ok(7)));
        let step = poll_fn(|context| Poll::Ready(request.in_scope(|| read.as_mut().poll(context)))).await;
        assert!(step.is_pending());
        let memory = request.downgrade();
        drop((read, request));
        assert!(memory.upgrade().is_none());
    }
}
