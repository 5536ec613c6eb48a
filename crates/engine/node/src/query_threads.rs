//! The threads on which reads block.
//!
//! Every thread keeps some freed memory for itself, so requests queue for a few threads instead of starting one each. Payments
//! and background work never queue behind other requests.

use crate::{Priority, ReadError};
use budget::{Allowance, Class};
use std::sync::LazyLock;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::oneshot;

/// Tokio's default.
const THREADS_MAX: usize = 512;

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

/// Without a pool, it uses the threads of the current runtime.
async fn run_on<T: Send + 'static>(
    pool: Option<&Runtime>,
    work: impl FnOnce() -> Result<T, ReadError> + Send + 'static,
) -> Result<T, ReadError> {
    let (sender, result) = oneshot::channel();
    let work = budget::inherit(work);
    spawn(pool, Box::new(move || drop(sender.send(work()))));
    result.await.unwrap_or(Err(ReadError::Unavailable))
}

/// Takes a boxed job, because Tokio's task code is compiled again for each type of closure.
fn spawn(pool: Option<&Runtime>, job: Box<dyn FnOnce() + Send>) {
    match pool {
        Some(pool) => {
            // The pools have no timers or sockets.
            let caller = Handle::try_current().ok();
            pool.spawn_blocking(move || {
                let _drivers = caller.as_ref().map(Handle::enter);
                job();
            })
        }
        None => tokio::task::spawn_blocking(job),
    };
}
