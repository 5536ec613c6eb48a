//! Deep health checks of a node. The checks must not repair anything or make lasting changes.

use crate::clock::JUMP_THRESHOLD;
use crate::inbox::StorageArea;
use crate::problems::{self, Problems};
use crate::{Clock as _, Node, SystemClock};
use ledger::Height;
use std::fs::File;
use std::io::{Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use storage::{FileSystem, KeyFile};

/// A probe file that is written, read back and deleted in the data directory.
const PROBE_FILE_NAME: &str = "health-probe";
/// How many of the most recent blocks the chain check reads.
const BLOCKS_TO_CHECK: u64 = 2;
/// Allows for the skew between a follower's clock and the writer's.
const HEAD_AHEAD_MAX_NS: u64 = 5_000_000_000;

/// The paths that the health checks test.
pub struct NodePaths {
    pub directory: PathBuf,
    pub key_file: PathBuf,
}

impl Node {
    /// The node's active problems.
    #[must_use]
    pub fn problems(&self) -> &Problems {
        &self.shared().problems
    }

    /// Ends [`crate::NodeOptions::pauses_schedule`].
    pub fn resume_schedule(&self) {
        self.shared().is_schedule_paused.store(false, Ordering::Relaxed);
        self.shared().inbox.wake();
    }

    /// Checks the disk, the end of the chain and the key file. Blocks on I/O. Returns whether all have passed.
    pub fn probe_health(&self) -> bool {
        let paths = self.paths();
        let mut has_passed = true;
        for (kind, result) in [
            (&problems::DISK_FAILING, check_disk(&paths.directory)),
            (&problems::HEAD_UNREADABLE, self.check_chain()),
            (&problems::KEY_FILE_UNUSABLE, self.check_keys(&paths.key_file)),
        ] {
            has_passed &= result.is_ok();
            self.problems().set(kind, result.err());
        }
        has_passed
    }

    /// Updates the problems that show in the node's memory. It never waits for I/O.
    pub fn refresh_problems(&self) {
        let (shared, list) = (self.shared(), self.problems());
        let cause_if = |is_active: bool, cause: &str| is_active.then(|| cause.to_owned());
        let (time, head) = (self.clock().now(), self.written_head().timestamp);
        let (offset, wall) = (self.clock().wall_clock_offset(), SystemClock::wall_clock_now());
        let jump = || {
            format!(
                "the system clock says {:.0}, but the ledger's time is {:.0}",
                date(wall),
                date(time)
            )
        };
        list.set(&problems::CLOCK_JUMPED, (offset > JUMP_THRESHOLD).then(jump));
        let future = || {
            format!(
                "the last entry is dated {:.0}, in the future of the system clock's {:.0}",
                date(head),
                date(wall)
            )
        };
        list.set(
            &problems::HEAD_IN_FUTURE,
            (head.0 > wall.0 + HEAD_AHEAD_MAX_NS).then(future),
        );
        let full = cause_if(
            shared.inbox.is_full(StorageArea::OwnDisk),
            "the disk of the data directory is full, so writes are refused",
        );
        let full = full.or(cause_if(
            self.journal_is_full(),
            "the journal's disk is full, so writes are refused",
        ));
        list.set(&problems::STORAGE_FULL, full);
        let percent = budget::Budget::of_process().state_percent();
        let low = || {
            format!(
                "its memory is {percent} % full; at 100 %, new accounts, labels, holds and scheduled transfers are refused"
            )
        };
        list.set(
            &problems::MEMORY_LOW,
            (percent >= crate::state_size::WARNING_PERCENT).then(low),
        );
        list.set(&problems::LAGGING, shared.write_blocker().map(str::to_owned));
        let is_unresponsive = shared.journal_is_unresponsive();
        let is_remote = shared.journal_is_remote.load(Ordering::Relaxed);
        list.set(
            &problems::DISK_HANGS,
            cause_if(
                is_unresponsive && !is_remote,
                "a block is not becoming durable, so writes are refused",
            ),
        );
        list.set(
            &problems::DATABASE_REFUSES,
            cause_if(
                is_unresponsive && is_remote,
                "PostgreSQL does not respond, or too few standbys acknowledge commits",
            ),
        );
        list.set(&problems::ACCOUNT_KEYS_MISSING, self.missing_account_keys());
    }

    fn missing_account_keys(&self) -> Option<String> {
        let (in_use, keys) = (self.controls().privacy().keys()?, self.account_keys());
        keys.loaded()
            .is_none_or(|set| set.id() != in_use.id)
            .then(|| match keys.store() {
                Ok(store) => format!(
                    "privacy is on, but the account keys cannot be loaded from the key store {}",
                    store.describe()
                ),
                Err(_) => "privacy is on, but the node has no key store".to_owned(),
            })
    }

    /// Decrypts each block and verifies its hash and its link to the previous block.
    fn check_chain(&self) -> Result<(), String> {
        if self.problems().has(&problems::JOURNAL_LOST) {
            return Err("the open segment is damaged or missing, and is read from memory".to_owned());
        }
        // A follower receives a block before the block becomes readable from its journal.
        let journal = self.journal_reader();
        let height = self.status().height.min(journal.head());
        let first_height = Height(height.0.saturating_sub(BLOCKS_TO_CHECK - 1).max(1));
        let expected_count = (height.0 + 1).saturating_sub(first_height.0);
        let mut read_count = 0;
        for block in journal
            .scan(first_height)
            .take(usize::try_from(expected_count).unwrap_or(0))
        {
            block.map_err(|error| error.to_string())?;
            read_count += 1;
        }
        match read_count == expected_count {
            true => Ok(()),
            false => Err(format!("block {} cannot be read", first_height.0 + read_count)),
        }
    }

    fn check_keys(&self, key_file: &Path) -> Result<(), String> {
        // Fingerprints are compared, so that the check does not depend on the key provider.
        let stored_keys = KeyFile::read(&FileSystem, key_file).map_err(|error| error.to_string())?;
        match stored_keys.holds(&self.keys().current().fingerprint()) {
            true => Ok(()),
            false => Err("the key file does not contain this node's current data key".to_owned()),
        }
    }
}

fn date(time: ledger::TimestampNs) -> jiff::Timestamp {
    jiff::Timestamp::UNIX_EPOCH + std::time::Duration::from_nanos(time.0)
}

fn check_disk(directory: &Path) -> Result<(), String> {
    let path = directory.join(PROBE_FILE_NAME);
    let probe = || {
        let mut file = File::create(&path)?;
        file.write_all(PROBE_FILE_NAME.as_bytes())?;
        file.sync_all()?;
        let mut contents = String::new();
        File::open(&path)?.read_to_string(&mut contents)?;
        std::fs::remove_file(&path)?;
        Ok::<_, std::io::Error>(contents == PROBE_FILE_NAME)
    };
    match probe() {
        Ok(true) => Ok(()),
        Ok(false) => Err("the probe file was read back with different contents".to_owned()),
        Err(error) => Err(format!("the data directory is not writable: {error}")),
    }
}
