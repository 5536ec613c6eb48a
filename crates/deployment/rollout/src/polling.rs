//! Waits for a cluster to reach a state, with a deadline.

use crate::ClusterError;
use std::time::{Duration, Instant};

/// Not shorter, because an attempt may query Kubernetes or log in to a host.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
const HEALTH_CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// Retries until `attempt` yields a value instead of a reason to wait. Errors are retried too, because
/// Kubernetes may be briefly unavailable.
pub(crate) fn poll_until<T>(
    timeout: Duration,
    mut attempt: impl FnMut() -> Result<Result<T, String>, ClusterError>,
) -> Result<T, ClusterError> {
    retry(timeout, POLL_INTERVAL, || {
        attempt().unwrap_or_else(|error| Err(error.to_string()))
    })
}

fn retry<T>(
    timeout: Duration,
    interval: Duration,
    mut attempt: impl FnMut() -> Result<T, String>,
) -> Result<T, ClusterError> {
    let started = Instant::now();
    loop {
        match attempt() {
            Ok(found) => return Ok(found),
            Err(problems) if started.elapsed() > timeout => {
                let seconds = timeout.as_secs();
                return Err(ClusterError::Timeout { seconds, problems });
            }
            Err(_) => std::thread::sleep(interval),
        }
    }
}

/// Waits until a cheap check of a service passes. `problem` describes the state until then.
pub(crate) fn wait_until(
    timeout: Duration,
    problem: &str,
    condition: impl Fn() -> bool,
) -> Result<(), ClusterError> {
    retry(timeout, HEALTH_CHECK_INTERVAL, || {
        condition().then_some(()).ok_or_else(|| problem.to_owned())
    })
}
