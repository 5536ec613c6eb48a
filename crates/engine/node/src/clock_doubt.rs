//! Remembers an unconfirmed step of the clock, which a restart would otherwise take for a short stop.

use crate::SystemClock;
use std::path::{Path, PathBuf};
use std::time::Duration;
use storage::{FileSystem, Storage as _};

/// Allows for drift between the step and the next start.
const MARGIN_S: u64 = 300;

/// A file with the number of seconds by which the doubted clock is ahead.
pub(crate) struct DoubtFile {
    path: PathBuf,
    ahead_s: Option<u64>,
}

impl DoubtFile {
    pub fn read(directory: &Path) -> Self {
        let path = directory.join("clock-in-doubt");
        let ahead_s = std::fs::read_to_string(&path).ok().and_then(|it| it.parse().ok());
        Self { path, ahead_s }
    }

    pub fn step(&self) -> Duration {
        Duration::from_secs(self.ahead_s.unwrap_or(0))
    }

    /// The longest gap that a start may follow, which excludes a clock that is still as far ahead.
    pub fn limit(&self, gap_max: Duration) -> Duration {
        self.ahead_s.map_or(gap_max, |it| {
            gap_max.min(Duration::from_secs(it.saturating_sub(MARGIN_S)))
        })
    }

    /// After a failure, the next call tries again. The health probe reports a failing disk.
    pub fn update(&mut self, clock: &SystemClock) {
        let ahead_s = clock.doubted_lead().map(|it| it.as_secs());
        let result = match ahead_s {
            Some(new) if self.ahead_s.is_none_or(|old| new + MARGIN_S / 2 < old) => {
                FileSystem.replace(&self.path, new.to_string().as_bytes())
            }
            None if self.ahead_s.is_some() => FileSystem.remove(&self.path),
            _ => return,
        };
        if result.is_ok() {
            self.ahead_s = ahead_s;
        }
    }
}
