//! What the campaigns over REST share: waiting, the time, and decimal fields.

use anyhow::{Context, Result};
use serde_json::Value;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// The longest wait for anything. It is far above every target, so that a slow machine fails no test.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(240);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Polls until `check` succeeds. At the deadline, its last error is returned.
pub(crate) async fn eventually<T>(goal: &str, mut check: impl AsyncFnMut() -> Result<T>) -> Result<T> {
    let started = Instant::now();
    loop {
        match check().await {
            Err(_) if started.elapsed() < TIMEOUT => tokio::time::sleep(POLL_INTERVAL).await,
            result => return result.with_context(|| format!("timed out waiting for {goal}")),
        }
    }
}

pub(crate) fn now() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

pub(crate) fn number(value: &Value) -> Result<u128> {
    value
        .as_str()
        .and_then(|text| text.parse().ok())
        .with_context(|| format!("{value} is not a decimal string"))
}
