//! The parts of a restore that a base backup shortens.

use super::RestoreOptions;
use crate::bootstrap::{
    BaseBackups, FULL_REPLAY_MARKER, STAGING_DIRECTORY, installed_directories, remove_directory,
};
use crate::copying::Cut;
use crate::lost_history::Governance;
use crate::notice::{Notice, Notify};
use crate::restore_target::JournalLocation;
use anyhow::Result;
use archive::Chain;
use journal::Head;
use ledger::Height;
use storage::{FileSystem, KeyRing, Storage as _};

/// The state of shard 0 at the cut, from a snapshot and the blocks after it. `None` leaves any error to a full read.
pub(super) fn governance_at((chain, cut): &(Chain, Cut), keys: &KeyRing) -> Option<Governance> {
    let snapshot = BaseBackups::of_chain(chain, keys, cut.last_whole_height())
        .ok()?
        .newest_snapshot()
        .filter(|it| it.height <= cut.last_whole_height())?;
    let mut governance = Governance::of_snapshot(&snapshot);
    for block in chain.blocks(Height(snapshot.height.0 + 1), cut.height) {
        let block = block.ok()?;
        for entry in cut.entries_before(&block) {
            governance.add(entry);
        }
    }
    Some(governance)
}

/// Downloads a base backup for a directory while `copy` fills its journal. A node on PostgreSQL downloads its own.
pub(super) fn install_while(
    options: &RestoreOptions<'_>,
    location: &JournalLocation,
    (chain, cut): &(Chain, Cut),
    keys: &KeyRing,
    notify: Notify<'_>,
    copy: impl FnOnce() -> Result<Head>,
) -> Result<Head> {
    let JournalLocation::Directory(directory) = location else {
        if options.full_replay {
            notify(Notice::Note(format!(
                "create the file {FULL_REPLAY_MARKER} in each node's data directory, or the node may start from a base backup"
            )));
        }
        return copy();
    };
    // An interrupted restore may have had another target.
    for folder in installed_directories(directory) {
        remove_directory(&folder)?;
    }
    let staging = directory.join(STAGING_DIRECTORY);
    if options.full_replay {
        remove_directory(&staging)?;
        FileSystem.replace(&directory.join(FULL_REPLAY_MARKER), b"")?;
        return copy();
    }
    let mut warnings = Vec::new();
    let (head, download) = std::thread::scope(|scope| {
        let download = scope.spawn(|| {
            BaseBackups::of_chain(chain, keys, cut.last_whole_height())
                .and_then(|backups| backups.download_newest(directory, |it| warnings.push(it)))
        });
        (copy(), download.join().expect("a download does not panic"))
    });
    let head = head?;
    warnings.into_iter().map(Notice::Warning).for_each(notify);
    if let Some(download) = download? {
        download.install(directory, keys)?;
        notify(Notice::Progress(format!(
            "{} starts from the base backup at block {}",
            directory.display(),
            download.height
        )));
    }
    remove_directory(&staging)?;
    Ok(head)
}
