//! Runs long, blocking work below commit priority, a few jobs at a time.

use crate::error::ApiError;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

const RUNNING_MAX: usize = 2;
/// Includes the running jobs. It bounds the memory that waiting files occupy.
const ADMITTED_MAX: usize = 16;
const RETRY_AFTER: Duration = Duration::from_secs(2);

/// The queue of one kind of job. Clones share it.
#[derive(Clone)]
pub struct Workers {
    admitted: Arc<Semaphore>,
    running: Arc<Semaphore>,
}

impl Default for Workers {
    fn default() -> Self {
        Self::new(RUNNING_MAX)
    }
}

/// Occupies a worker until it is dropped.
pub struct WorkerPermit {
    _admitted: OwnedSemaphorePermit,
    _running: OwnedSemaphorePermit,
}

impl Workers {
    pub(crate) fn new(running_max: usize) -> Self {
        Self {
            admitted: Arc::new(Semaphore::new(ADMITTED_MAX)),
            running: Arc::new(Semaphore::new(running_max)),
        }
    }

    /// Waits for a free worker until `deadline`.
    pub async fn acquire(&self, deadline: Instant) -> Result<WorkerPermit, ApiError> {
        let admitted = self.admitted.clone().try_acquire_owned();
        let admitted = admitted.map_err(|_| ApiError::Overloaded {
            retry_after: RETRY_AFTER,
        })?;
        if self.running.available_permits() == 0 {
            budget::let_others_borrow();
        }
        let running = tokio::time::timeout_at(deadline.into(), self.running.clone().acquire_owned()).await;
        let running = running.map_err(|_| ApiError::DeadlineExceeded)?;
        Ok(WorkerPermit {
            _admitted: admitted,
            _running: running.map_err(|_| ApiError::Internal)?,
        })
    }

    /// Waits for a free worker until `deadline`, and runs the job on it. The job's checkpoints stop it when
    /// its request ends, unless it has begun to make changes.
    pub async fn run<T: Send + 'static>(
        &self,
        deadline: Instant,
        job: impl FnOnce() -> Result<T, ApiError> + Send + 'static,
    ) -> Result<T, ApiError> {
        let permit = self.acquire(deadline).await?;
        let result = node::run_job(move || {
            let _permit = permit;
            Ok(job())
        });
        result.await.map_err(|_| ApiError::ResponseLost)?
    }
}
