//! Bounded exponential backoff between attempts.

use std::time::{Duration, Instant};

const FIRST_PAUSE: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_millis(500);
/// A starting node waits for the key store, although money does not need it, so this must be short.
const TIMEOUT: Duration = Duration::from_secs(15);

pub(crate) struct Backoff {
    started: Instant,
    pause: Duration,
}

impl Backoff {
    pub(crate) fn start() -> Self {
        Self {
            started: Instant::now(),
            pause: FIRST_PAUSE,
        }
    }

    /// Sleeps before the next attempt. Returns `false` if the caller should give up.
    pub(crate) fn wait(&mut self) -> bool {
        if self.started.elapsed() >= TIMEOUT {
            return false;
        }
        std::thread::sleep(self.pause);
        self.pause = (self.pause * 2).min(PAUSE_MAX);
        true
    }
}
