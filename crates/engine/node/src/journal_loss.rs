//! Stops the writes of a node whose journal has vanished, and saves the segment that it still has open.

use crate::problems::JOURNAL_LOST;
use crate::shared::SharedState;
use journal::{JournalWatch, LocalReader};
use ledger::Height;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

pub(crate) struct LossMonitor {
    watch: JournalWatch,
    /// For the copy, in order of preference.
    directories: [PathBuf; 2],
    /// Set while the journal is lost. A block that was in flight needs another copy.
    saved_height: Option<Height>,
}

impl LossMonitor {
    pub fn new(journal: LocalReader, data_directory: &Path) -> Self {
        let name = format!("shanraq-rescued-{:016x}", crate::node::random_u64());
        Self {
            watch: JournalWatch::new(journal),
            directories: [data_directory.join(&name), std::env::temp_dir().join(&name)],
            saved_height: None,
        }
    }

    /// Returns whether the journal is lost.
    pub fn check(&mut self, shared: &SharedState) -> bool {
        let Some(segment) = self.watch.lost_segment() else {
            if self.saved_height.take().is_some() {
                shared.problems.set(&JOURNAL_LOST, None);
            }
            return false;
        };
        let height = *shared.durable_height.borrow();
        if self.saved_height.replace(height) != Some(height) {
            let cause = format!(
                "{} no longer holds what this node wrote to it, up to block {height}",
                segment.display()
            );
            shared.problems.set(&JOURNAL_LOST, Some(cause.clone()));
            if let Some(directory) = self.save().map(|it| it.display()) {
                tracing::warn!(%directory, %height, "saved a copy of the open segment");
                shared.problems.set(
                    &JOURNAL_LOST,
                    Some(format!("{cause}; a copy of the open file is in {directory}")),
                );
            }
        }
        true
    }

    /// Checks the whole segment while its copy in memory still exists.
    pub fn finish(mut self, shared: &SharedState) {
        self.watch.distrust();
        self.check(shared);
    }

    fn save(&self) -> Option<&PathBuf> {
        self.directories.iter().find(|directory| {
            let _may_exist = std::fs::DirBuilder::new().mode(0o700).create(directory);
            let saved = self.watch.save_open_segment(directory);
            if let Err(error) = &saved {
                let directory = directory.display();
                tracing::warn!(%error, %directory, "cannot save the open segment");
            }
            saved.is_ok()
        })
    }
}
