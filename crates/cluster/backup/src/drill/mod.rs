//! Restore drills: runs a test restore next to the live ledger, schedules drills and records their results.

mod history;
mod incremental;
mod live_chain;
mod runner;
mod schedule;
mod unsynced;

pub use history::{DrillHistory, DrillRecord};
pub use runner::{is_running, remove_stale_scratch, run};
pub use schedule::{DrillControl, DrillScheduler};

use std::os::unix::fs::{MetadataExt as _, chown};
use std::path::Path;

/// Gives a file to the owner of its parent directory, because root may run a drill manually.
fn chown_to_parent_owner(path: &Path) -> std::io::Result<()> {
    let parent = std::fs::metadata(path.parent().unwrap_or(Path::new(".")))?;
    match std::fs::metadata(path)?.uid() == parent.uid() {
        true => Ok(()),
        false => chown(path, Some(parent.uid()), Some(parent.gid())),
    }
}
