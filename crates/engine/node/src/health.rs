//! Deep health checks of a node. The checks must not repair anything or make lasting changes.

use crate::Node;
use crate::clock::JUMP_THRESHOLD;
use ledger::Height;
use std::fmt;
use std::fs::File;
use std::io::{Read as _, Write as _};
use std::path::{Path, PathBuf};
use storage::{FileSystem, KeyFile};

/// A probe file that is written, read back and deleted in the data directory.
const PROBE_FILE_NAME: &str = "health-probe";
/// How many of the most recent blocks the chain check reads.
const BLOCKS_TO_CHECK: u64 = 2;

/// A failed health check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HealthFailure {
    /// `disk`, `clock`, `chain`, `keys` or `lag`.
    pub check: &'static str,
    /// Human-readable reason. Never contains ledger data.
    pub reason: String,
}

impl fmt::Display for HealthFailure {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}: {}", self.check, self.reason)
    }
}

/// The paths that the health checks test.
pub struct NodePaths {
    pub directory: PathBuf,
    pub key_file: PathBuf,
}

impl Node {
    /// Checks the disk, the clock, the end of the chain, the key file and the index. Blocks on disk I/O.
    #[must_use]
    pub fn health_failures(&self) -> Vec<HealthFailure> {
        let paths = self.paths();
        let results = [
            ("disk", check_disk(&paths.directory)),
            ("clock", self.check_clock()),
            ("chain", self.check_chain()),
            ("keys", self.check_keys(&paths.key_file)),
            ("lag", self.check_index()),
        ];
        let to_failure = |(check, result): (_, Result<(), String>)| {
            let reason = result.err()?;
            Some(HealthFailure { check, reason })
        };
        results.into_iter().filter_map(to_failure).collect()
    }

    fn check_clock(&self) -> Result<(), String> {
        match self.clock().wall_clock_offset() {
            offset if offset > JUMP_THRESHOLD => Err(format!(
                "the system clock jumped: block timestamps are off by {} ms",
                offset.as_millis()
            )),
            _ => Ok(()),
        }
    }

    /// Decrypts each block and verifies its hash and its link to the previous block.
    fn check_chain(&self) -> Result<(), String> {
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

    fn check_index(&self) -> Result<(), String> {
        self.write_blocker()
            .map_or(Ok(()), |reason| Err(reason.to_owned()))
    }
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
