//! Stores the results of past drills in a file.

use super::chown_to_parent_owner;
use anyhow::{Context, Result};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::SystemTime;
use storage::{FileSystem, Storage as _};

/// The file's name in the node's data directory.
const HISTORY_FILE_NAME: &str = "drills.json";
/// The number of records retained.
const RECORDS_MAX: usize = 400;

/// The result of one drill.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct DrillRecord {
    pub started: Timestamp,
    /// The time from the first archive access to the last comparison.
    pub seconds: f64,
    /// Whether the ledger was restored and matches the live one.
    pub ok: bool,
    /// The last restored block.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub height: Option<String>,
    /// The block of the verified base backup from which the drill continued.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub continued_from: Option<String>,
    /// Blocks of the live ledger that were not yet archived when the drill started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub missing_blocks: Option<u64>,
    /// The age of the oldest of those blocks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub missing_seconds: Option<f64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
}

impl DrillRecord {
    /// Creates a record with no results yet.
    pub fn new(started: Timestamp) -> Self {
        Self {
            started,
            seconds: 0.0,
            ok: false,
            height: None,
            continued_from: None,
            missing_blocks: None,
            missing_seconds: None,
            problem: None,
        }
    }
}

/// A node's drill records, oldest first.
pub struct DrillHistory {
    file: PathBuf,
}

impl DrillHistory {
    /// Uses the history file in a data directory.
    pub fn new(directory: &Path) -> Self {
        Self {
            file: directory.join(HISTORY_FILE_NAME),
        }
    }

    /// When the last record was added.
    pub fn modified_at(&self) -> Option<SystemTime> {
        std::fs::metadata(&self.file)
            .and_then(|file| file.modified())
            .ok()
    }

    /// Returns no records if the file does not exist.
    pub fn read(&self) -> Result<Vec<DrillRecord>> {
        let text = match std::fs::read(&self.file) {
            Ok(text) => text,
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
            Err(error) => {
                return Err(error).with_context(|| format!("cannot read {}", self.file.display()));
            }
        };
        serde_json::from_slice(&text)
            .with_context(|| format!("{} is damaged: delete it", self.file.display()))
    }

    /// Appends a record atomically, so a power loss never damages earlier ones.
    pub fn add(&self, record: DrillRecord) -> Result<()> {
        let mut records = self.read()?;
        records.push(record);
        let excess = records.len().saturating_sub(RECORDS_MAX);
        let text = serde_json::to_vec_pretty(&records[excess..])?;
        FileSystem
            .replace(&self.file, &text)
            .and_then(|()| chown_to_parent_owner(&self.file))
            .with_context(|| format!("cannot write {}", self.file.display()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_records_are_retained_in_order() {
        let directory = tempfile::tempdir().unwrap();
        let history = DrillHistory::new(directory.path());
        assert_eq!(history.read().unwrap(), []);
        let record_at = |second| DrillRecord::new(Timestamp::from_second(second).unwrap());
        let full_history: Vec<DrillRecord> = (0..RECORDS_MAX as i64).map(record_at).collect();
        std::fs::write(&history.file, serde_json::to_vec(&full_history).unwrap()).unwrap();
        history.add(record_at(1_000)).unwrap();
        let kept = history.read().unwrap();
        assert_eq!(
            (kept.len(), &kept[0], &kept[RECORDS_MAX - 1]),
            (RECORDS_MAX, &record_at(1), &record_at(1_000))
        );
    }
}
