//! The file of incident events: one JSON object on each line, in the order in which this monitor learned them.
//!
//! A line that this version cannot read is kept, because a later version may have written it. A person's event is
//! on disk before it is acknowledged. The system's events take effect even while the disk is full, because an
//! outage must escalate then too.

use crate::failure_log::FailureLog;
use crate::files;
use anyhow::{Result, ensure};
use incidents::{Event, Records, Refusal};
use runtime::tasks::lock;
use serde::de::IgnoredAny;
use std::collections::HashSet;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

/// About a million events. All of them are in memory.
const BYTES_MAX: u64 = 256 << 20;

pub(super) struct Store {
    /// Held while the disk is written, so readers use `records` instead.
    log: Mutex<Log>,
    records: Mutex<Arc<Records>>,
}

struct Log {
    path: PathBuf,
    lines: Vec<Arc<str>>,
    known: HashSet<Arc<str>>,
    events: Vec<Event>,
    /// The number of lines in the file, and their size.
    saved: (usize, u64),
    failures: FailureLog,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum SubmitError {
    #[error(transparent)]
    Refused(#[from] Refusal),
    #[error("the monitor cannot store this: {0:#}")]
    Storage(anyhow::Error),
}

impl Store {
    pub(super) fn open(path: PathBuf) -> Result<Self> {
        let lines = files::read_lines(&path)?;
        let mut log = Log {
            path,
            lines: Vec::new(),
            known: HashSet::new(),
            events: Vec::new(),
            saved: (0, 0),
            failures: FailureLog::new("store incident events"),
        };
        log.add(lines);
        log.saved = (log.lines.len(), files::join_lines(&log.lines).len() as u64);
        let skipped = log.lines.len() - log.events.len();
        if skipped > 0 {
            let path = log.path.display();
            tracing::warn!(code = "MON-0002", %path, skipped, "some incident events cannot be read, and are ignored");
        }
        Ok(Self {
            records: Mutex::new(Arc::new(Records::from_events(&log.events))),
            log: Mutex::new(log),
        })
    }

    pub(super) fn records(&self) -> Arc<Records> {
        lock(&self.records).clone()
    }

    /// Adds the system's events. It also retries an earlier write that failed.
    pub(super) fn record(&self, mut events: Vec<Event>) {
        let records = self.records();
        events.retain(|event| !records.has_event(&event.key));
        self.import(events.iter().map(to_line).collect());
    }

    /// Adds the lines that this monitor does not have yet.
    pub(super) fn import(&self, lines: Vec<String>) {
        let mut log = lock(&self.log);
        if log.saved.1 < BYTES_MAX && log.add(lines) {
            self.refold(&log);
        }
        let saved = log.save();
        log.failures.note(saved);
    }

    /// Stores a person's event, unless an earlier attempt with the same key did.
    pub(super) fn submit(
        &self,
        key: &str,
        event: impl FnOnce(&Records) -> Result<Event, Refusal>,
    ) -> Result<Arc<Records>, SubmitError> {
        let mut log = lock(&self.log);
        if !self.records().has_event(key) {
            let line = to_line(&event(&self.records())?);
            log.save().map_err(SubmitError::Storage)?;
            log.add(vec![line]);
            if let Err(error) = log.save() {
                log.remove_last();
                return Err(SubmitError::Storage(error));
            }
            self.refold(&log);
        }
        Ok(self.records())
    }

    /// Up to `count` lines from a position on, without the damaged ones, and the position after them.
    pub(super) fn export(&self, position: usize, count: usize) -> (Vec<String>, usize) {
        let log = lock(&self.log);
        let lines = log.lines.iter().skip(position).take(count);
        let is_json = |line: &&Arc<str>| serde_json::from_str::<IgnoredAny>(line).is_ok();
        let end = position.saturating_add(count).min(log.lines.len());
        (lines.filter(is_json).map(|line| line.to_string()).collect(), end)
    }

    /// Returns false during a write, so that a scrape never waits for the disk.
    pub(super) fn has_unsaved_events(&self) -> bool {
        let log = self.log.try_lock();
        log.is_ok_and(|log| log.saved.0 < log.lines.len() || log.saved.1 >= BYTES_MAX)
    }

    fn refold(&self, log: &Log) {
        let records = Arc::new(Records::from_events(&log.events));
        *lock(&self.records) = records;
    }
}

impl Log {
    /// Returns whether any line was new.
    fn add(&mut self, lines: Vec<String>) -> bool {
        let count = self.lines.len();
        for line in lines.into_iter().map(Arc::<str>::from) {
            if !line.contains('\n') && self.known.insert(line.clone()) {
                self.events.extend(serde_json::from_str::<Event>(&line).ok());
                self.lines.push(line);
            }
        }
        self.lines.len() > count
    }

    fn remove_last(&mut self) {
        self.events.pop();
        if let Some(line) = self.lines.pop() {
            self.known.remove(&line);
        }
    }

    /// Appends the new lines. A file with a torn line, or one that was removed, is written again as a whole.
    fn save(&mut self) -> Result<()> {
        let (count, bytes) = self.saved;
        let path = self.path.display();
        ensure!(
            bytes < BYTES_MAX,
            "{path} has reached its limit of {} MiB",
            BYTES_MAX >> 20
        );
        let new = files::join_lines(&self.lines[count..]);
        if !std::fs::metadata(&self.path).is_ok_and(|file| file.len() == bytes) {
            files::replace(&self.path, &files::join_lines(&self.lines))?;
        } else if !new.is_empty() {
            files::append(&self.path, &new)?;
        }
        self.saved = (self.lines.len(), bytes + new.len() as u64);
        Ok(())
    }
}

fn to_line(event: &Event) -> String {
    serde_json::to_string(event).expect("an event has only string keys")
}

#[cfg(test)]
mod tests {
    use super::*;
    use incidents::{Category, OpenRequest, Requester};
    use jiff::Timestamp;

    fn declare(store: &Store, category: Category) -> Result<usize, SubmitError> {
        let (name, request_id) = ("ada".to_owned(), category.as_str().to_owned());
        let (by, title) = (Requester { name, request_id }, "A test".to_owned());
        let event = |records: &Records| records.open(&by, &OpenRequest { category, title }, Timestamp::now());
        Ok(store.submit(&by.key(), event)?.incidents().len())
    }

    #[test]
    fn a_torn_line_costs_no_other_event_and_an_unknown_event_is_passed_on() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("events");
        declare(&Store::open(path.clone()).unwrap(), Category::Security).unwrap();
        files::append(&path, "{\"kind\":\"from_a_later_version\"}\n{\"at\":\"20").unwrap();
        let store = Store::open(path.clone()).unwrap();
        for _retry in 0..2 {
            assert_eq!(declare(&store, Category::Integrity).unwrap(), 2);
        }
        let reopened = Store::open(path).unwrap();
        assert_eq!(reopened.records(), store.records());
        let (lines, position) = reopened.export(0, 10);
        assert_eq!((lines.len(), position), (3, 4));
    }

    #[test]
    fn without_a_disk_people_are_refused_and_the_systems_events_wait() {
        let directory = tempfile::tempdir().unwrap();
        let missing = directory.path().join("missing");
        let store = Store::open(missing.join("events")).unwrap();
        store.record(vec![Event::records_begin(Timestamp::now())]);
        assert!(store.records().begin().is_some() && store.has_unsaved_events());
        assert!(matches!(
            declare(&store, Category::Security),
            Err(SubmitError::Storage(_))
        ));

        std::fs::create_dir(&missing).unwrap();
        store.record(Vec::new());
        let records = Store::open(missing.join("events")).unwrap().records();
        assert!(records.begin().is_some() && records.incidents().is_empty());
    }
}
