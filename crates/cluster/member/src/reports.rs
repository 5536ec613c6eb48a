//! Stores this member's failover reports, and copies of the other members' reports, as files.
//!
//! Reports are opaque here: only their position and author are read.

use crate::MemberError;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard};

/// The number of reports to retain.
const MAX_REPORTS: usize = 100;

pub(crate) struct ReportStore {
    /// Locked by writers. Disk I/O can stall while it is held, so readers never take this lock.
    directory: Mutex<PathBuf>,
    member_name: String,
    cache: Mutex<ReportCache>,
}

#[derive(Default)]
struct ReportCache {
    by_key: BTreeMap<ReportKey, String>,
    /// Incremented on every change. It starts at a random value, so that it differs from any version that an
    /// earlier process announced.
    version: u64,
}

/// The fields that identify a report.
#[derive(Deserialize)]
struct ReportHeader {
    epoch: u64,
    node: String,
    before: Option<Boundary>,
}

#[derive(Deserialize)]
struct Boundary {
    epoch: u64,
    height: u64,
}

/// A term has one report for its start, and one for each change of primary that it outlived.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct ReportKey {
    epoch: u64,
    resumed_after_height: Option<u64>,
}

impl ReportHeader {
    fn key(&self) -> ReportKey {
        let before = self.before.as_ref().filter(|before| before.epoch == self.epoch);
        ReportKey {
            epoch: self.epoch,
            resumed_after_height: before.map(|before| before.height),
        }
    }
}

impl ReportStore {
    /// Loads the reports in a data directory for the member `name`. Invalid files are skipped, not deleted.
    ///
    /// # Errors
    /// [`MemberError::ReportStorage`].
    pub(crate) fn open(data_directory: &Path, name: &str) -> Result<Self, MemberError> {
        let directory = data_directory.join("reports");
        let storage_error = |path: &Path| {
            let path = path.to_owned();
            move |source| MemberError::ReportStorage { path, source }
        };
        std::fs::create_dir_all(&directory).map_err(storage_error(&directory))?;
        let mut by_key = BTreeMap::new();
        for entry in std::fs::read_dir(&directory).map_err(storage_error(&directory))? {
            let path = entry.map_err(storage_error(&directory))?.path();
            if path.extension().is_none_or(|extension| extension != "json") {
                continue;
            }
            let text = std::fs::read_to_string(&path).map_err(storage_error(&path))?;
            match parse_header(&text) {
                Some(header) => by_key.insert(header.key(), text),
                None => {
                    tracing::warn!(code = "MEM-0111", path = %path.display(), "skipping a file that is not a valid failover report");
                    None
                }
            };
        }
        let cache = ReportCache {
            version: u64::from(!by_key.is_empty()) * (rand::random::<u64>() >> 2),
            by_key,
        };
        Ok(Self {
            directory: Mutex::new(directory),
            member_name: name.to_owned(),
            cache: Mutex::new(cache),
        })
    }

    /// Returns all reports, newest first.
    pub(crate) fn all(&self) -> Vec<String> {
        self.lock().by_key.values().rev().cloned().collect()
    }

    /// Changes whenever the reports change; 0 if there are none.
    pub(crate) fn version(&self) -> u64 {
        self.lock().version
    }

    /// Stores one of this member's own reports, replacing any earlier version of it.
    pub(crate) fn store(&self, text: String) -> Result<(), MemberError> {
        let header = parse_header(&text).expect("this member's reports are valid");
        self.write_report(&self.lock_directory(), header.key(), text)
    }

    /// Merges the reports received from member `from`. Reports that it wrote itself replace local copies; the
    /// others are stored only if missing. Returns false if the merge should be retried.
    pub(crate) fn merge(&self, from: &str, texts: &[String]) -> bool {
        let directory = self.lock_directory();
        for text in texts {
            let Some(header) = parse_header(text) else {
                tracing::warn!(
                    code = "MEM-0111",
                    from,
                    "another member sent an invalid failover report"
                );
                continue;
            };
            let key = header.key();
            let node = header.node;
            let is_wanted = {
                let cache = self.lock();
                match cache.by_key.get(&key) {
                    None => cache.by_key.len() < MAX_REPORTS || cache.by_key.keys().next() < Some(&key),
                    Some(existing) => node == from && node != self.member_name && existing != text,
                }
            };
            if is_wanted && let Err(error) = self.write_report(&directory, key, text.clone()) {
                tracing::warn!(code = "MEM-0112", %error, from, "failed to store a failover report");
                return false;
            }
        }
        true
    }

    fn write_report(&self, directory: &Path, key: ReportKey, text: String) -> Result<(), MemberError> {
        let path = report_path(directory, key);
        let storage_error = |source| MemberError::ReportStorage {
            path: path.clone(),
            source,
        };
        // Atomic replacement. A report lost in a crash is copied from the other members, or rewritten on the
        // next change.
        let temp_path = path.with_extension("new");
        let mut file = std::fs::File::create(&temp_path).map_err(storage_error)?;
        file.write_all(text.as_bytes()).map_err(storage_error)?;
        std::fs::rename(&temp_path, &path).map_err(storage_error)?;
        let mut evicted = Vec::new();
        {
            let mut cache = self.lock();
            cache.by_key.insert(key, text);
            cache.version += 1;
            while cache.by_key.len() > MAX_REPORTS {
                evicted.extend(cache.by_key.pop_first());
            }
        }
        for (evicted_key, _) in evicted {
            match std::fs::remove_file(report_path(directory, evicted_key)) {
                Err(error) if error.kind() != ErrorKind::NotFound => return Err(storage_error(error)),
                _ => {}
            }
        }
        Ok(())
    }

    /// The node that reported the beginning of a term.
    pub(crate) fn writer_of(&self, epoch: u64) -> Option<String> {
        let cache = self.lock();
        let (_, text) = cache.by_key.iter().find(|(key, _)| key.epoch == epoch)?;
        Some(parse_header(text)?.node)
    }

    fn lock_directory(&self) -> MutexGuard<'_, PathBuf> {
        self.directory.lock().expect("the reports lock is not poisoned")
    }

    /// Never hold this lock during file I/O.
    fn lock(&self) -> MutexGuard<'_, ReportCache> {
        self.cache.lock().expect("the reports lock is not poisoned")
    }
}

fn report_path(directory: &Path, key: ReportKey) -> PathBuf {
    let suffix = key
        .resumed_after_height
        .map_or(String::new(), |height| format!("-{height}"));
    directory.join(format!("{:020}{suffix}.json", key.epoch))
}

fn parse_header(text: &str) -> Option<ReportHeader> {
    serde_json::from_str(text).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(epoch: u64, node: &str, text: &str) -> String {
        format!(r#"{{"epoch":{epoch},"node":"{node}","text":"{text}"}}"#)
    }

    #[test]
    fn a_resumed_term_keeps_its_earlier_reports() {
        let directory = tempfile::tempdir().unwrap();
        let reports = ReportStore::open(directory.path(), "a").unwrap();
        let resumed = r#"{"epoch":2,"node":"a","before":{"epoch":2,"height":9}}"#.to_owned();
        reports.store(report(2, "a", "")).unwrap();
        reports.store(resumed.clone()).unwrap();
        let reopened = ReportStore::open(directory.path(), "a").unwrap();
        assert_eq!(reopened.all(), [resumed, report(2, "a", "")]);
    }

    #[test]
    fn newest_hundred_reports_are_retained_across_restarts() {
        let directory = tempfile::tempdir().unwrap();
        let reports = ReportStore::open(directory.path(), "a").unwrap();
        assert_eq!(reports.version(), 0);
        for epoch in 1..=130 {
            reports.store(report(epoch, "a", "")).unwrap();
        }
        let stored = reports.all();
        assert_eq!(stored.len(), MAX_REPORTS);
        assert_eq!(stored[0], report(130, "a", ""));
        assert_eq!(stored[99], report(31, "a", ""));
        std::fs::write(directory.path().join("reports/9.json"), "torn").unwrap();
        let reopened = ReportStore::open(directory.path(), "a").unwrap();
        assert_eq!(reopened.all(), stored);
        assert_ne!(reopened.version(), 0);
    }

    #[test]
    fn only_the_author_replaces_a_copy_and_own_reports_are_never_replaced() {
        let directory = tempfile::tempdir().unwrap();
        let reports = ReportStore::open(directory.path(), "a").unwrap();
        reports.store(report(1, "a", "own")).unwrap();
        let version = reports.version();
        let from_b = [
            report(1, "a", "copy"),
            report(2, "b", "open"),
            report(3, "c", "copy"),
            "nothing".to_owned(),
        ];
        assert!(reports.merge("b", &from_b));
        assert_eq!(
            reports.all(),
            [
                report(3, "c", "copy"),
                report(2, "b", "open"),
                report(1, "a", "own")
            ]
        );
        assert_ne!(reports.version(), version);
        assert!(reports.merge("b", &[report(2, "b", "done"), report(3, "c", "older")]));
        assert!(reports.merge("c", &[report(2, "b", "older"), report(1, "a", "copy")]));
        assert_eq!(
            reports.all(),
            [
                report(3, "c", "copy"),
                report(2, "b", "done"),
                report(1, "a", "own")
            ]
        );
    }

    #[test]
    fn merge_skips_reports_older_than_all_retained_ones() {
        let directory = tempfile::tempdir().unwrap();
        let reports = ReportStore::open(directory.path(), "a").unwrap();
        for epoch in 100..200 {
            reports.store(report(epoch, "a", "")).unwrap();
        }
        assert!(reports.merge("b", &[report(99, "b", "")]));
        assert_eq!(reports.all().last(), Some(&report(100, "a", "")));
    }
}
