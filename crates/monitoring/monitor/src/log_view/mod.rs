//! Reads a cluster's logs where they are stored, filters them and merges them by time.

mod merge;
mod sources;

pub use merge::{MergeEvent, merge};
pub use sources::{LogLocation, Source, open_source};

use std::path::PathBuf;

use jiff::Timestamp;
use logs::{Level, Record};

/// The log locations of the local host.
#[derive(Clone, Debug)]
pub struct LocalLogs {
    pub host: String,
    /// The host's log directory.
    pub directory: PathBuf,
    /// Whether to read the systemd journal, which has everything except PostgreSQL's own log.
    pub reads_journal: bool,
}

impl LocalLogs {
    pub fn sources(&self, filter: &LogFilter) -> Vec<Source> {
        let journal = self.reads_journal.then_some(LogLocation::Journal);
        let locations = journal
            .into_iter()
            .chain([LogLocation::Files(self.directory.clone())]);
        locations
            .map(|location| open_source(&self.host, location, filter))
            .collect()
    }
}

/// Selects log lines.
#[derive(Clone, Debug)]
pub struct LogFilter {
    pub since: Timestamp,
    /// Default: no upper bound.
    pub until: Option<Timestamp>,
    /// The minimum severity.
    pub level: Level,
    pub trace_id: Option<String>,
    /// An empty list selects all services.
    pub services: Vec<String>,
    /// Whether to keep reading new lines.
    pub follow: bool,
}

impl LogFilter {
    fn includes_service(&self, name: &str) -> bool {
        self.services.is_empty() || self.services.iter().any(|service| service == name)
    }

    fn is_past_end(&self, record: &Record) -> bool {
        self.until.is_some_and(|until| record.timestamp > until)
    }

    fn matches(&self, record: &Record) -> bool {
        let matches_trace = self.trace_id.is_none() || self.trace_id.as_deref() == record.trace_id();
        record.timestamp >= self.since
            && !self.is_past_end(record)
            && record.level <= self.level
            && matches_trace
            && self.includes_service(&record.service)
    }
}
