//! Waits for a condition, and fails the test at a deadline that is far above the time any machine needs.

use crate::deadlines::{self, back_off};
use std::time::{Duration, Instant};

const TIMEOUT: Duration = Duration::from_secs(180);

/// Polls until `attempt` returns a value. The pause grows from 1 to 20 ms.
#[track_caller]
pub fn wait_for<T>(what: &str, mut attempt: impl FnMut() -> Option<T>) -> T {
    let started = Instant::now();
    loop {
        if let Some(value) = attempt() {
            return value;
        }
        assert!(started.elapsed() < TIMEOUT, "timed out waiting: {what}");
        std::thread::sleep(
            (started.elapsed() / 16).clamp(Duration::from_millis(1), Duration::from_millis(20)),
        );
    }
}

/// Polls until the condition holds.
#[track_caller]
pub fn wait_until(what: &str, mut condition: impl FnMut() -> bool) {
    wait_for(what, || condition().then_some(()));
}

/// Like [`wait_until`], for a condition that needs no description.
#[track_caller]
pub fn eventually(condition: impl FnMut() -> bool) {
    wait_until("the condition holds", condition);
}

/// Like [`eventually`], in an asynchronous test.
pub async fn eventually_async(mut condition: impl AsyncFnMut() -> bool) {
    let started = Instant::now();
    while !condition().await {
        assert!(started.elapsed() < TIMEOUT, "the condition never held");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

/// Like [`wait_for`], for a cluster or a monitor: it polls rarely, waits longer, and prints how long it took.
#[track_caller]
pub fn wait_with_backoff<T>(what: &str, mut attempt: impl FnMut() -> Option<T>) -> T {
    let started = Instant::now();
    loop {
        let attempt_started = Instant::now();
        if let Some(value) = attempt() {
            eprintln!("{what}: {:.1} s", started.elapsed().as_secs_f64());
            return value;
        }
        assert!(
            started.elapsed() < deadlines::TIMEOUT,
            "timed out waiting: {what}"
        );
        back_off(attempt_started);
    }
}
