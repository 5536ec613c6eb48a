//! Logs a recurring job's failure when it begins and when it ends, instead of at every attempt.

use anyhow::Result;

pub(crate) struct FailureLog {
    /// What the job does, as a verb phrase.
    job: &'static str,
    is_failing: bool,
}

impl FailureLog {
    pub(crate) fn new(job: &'static str) -> Self {
        Self {
            job,
            is_failing: false,
        }
    }

    pub(crate) fn note<T>(&mut self, result: Result<T>) -> Option<T> {
        match (&result, self.is_failing) {
            (Err(error), false) => {
                let error = format!("{error:#}");
                tracing::warn!(code = "MON-0001", error, "the monitor cannot {}", self.job);
            }
            (Ok(_), true) => tracing::info!("the monitor can {} again", self.job),
            _ => {}
        }
        self.is_failing = result.is_err();
        result.ok()
    }
}
