//! Counts log lines by level. The counters are global, because a process has one log.

use crate::Exposition;
use std::sync::atomic::{AtomicU64, Ordering};

/// The severity of a log line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogLevel {
    Error,
    Warn,
    Info,
    Debug,
    Trace,
}

const LEVELS: [(LogLevel, &str); 5] = [
    (LogLevel::Error, "error"),
    (LogLevel::Warn, "warn"),
    (LogLevel::Info, "info"),
    (LogLevel::Debug, "debug"),
    (LogLevel::Trace, "trace"),
];

static LINE_COUNTS: [AtomicU64; 5] = [const { AtomicU64::new(0) }; 5];

static DROPPED_LINES: AtomicU64 = AtomicU64::new(0);

/// Counts a log line that could not be written.
pub fn count_dropped_log_line() {
    DROPPED_LINES.fetch_add(1, Ordering::Relaxed);
}

/// Counts one written log line.
pub fn count_log_line(level: LogLevel) {
    LINE_COUNTS[level as usize].fetch_add(1, Ordering::Relaxed);
}

impl Exposition {
    pub(crate) fn write_log_line_counts(&mut self) {
        self.counter(
            "shanraq_log_lines_dropped_total",
            "Log lines that could not be written.",
        )
        .value(DROPPED_LINES.load(Ordering::Relaxed));
        let mut lines = self.counter("shanraq_log_lines_total", "Lines that this process has logged.");
        for (level, name) in LEVELS {
            lines.labelled(
                &[("level", name)],
                LINE_COUNTS[level as usize].load(Ordering::Relaxed),
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_counted_by_their_level() {
        count_log_line(LogLevel::Warn);
        count_log_line(LogLevel::Warn);
        let mut exposition = Exposition::default();
        exposition.write_log_line_counts();
        let text = exposition.into_text();
        assert!(
            text.contains("shanraq_log_lines_total{level=\"warn\"} 2\n"),
            "{text}"
        );
        assert!(
            text.contains("shanraq_log_lines_total{level=\"error\"} 0\n"),
            "{text}"
        );
    }
}
