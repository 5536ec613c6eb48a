//! A drill that continues from the last base backup that a drill has verified.
//!
//! It replays the later blocks from the archive, and compares each later backup with the result. Every backup that matches
//! is recorded at once, so an interrupted drill keeps its progress.

use super::runner::{INDEX_GROWTH, require_disk_space};
use super::unsynced::UnsyncedStorage;
use super::{DrillRecord, chown_to_parent_owner};
use crate::archiving::base_backups::CHECK_LOG_FILE;
use crate::bootstrap::{BaseBackups, is_outage, remove_directory};
use crate::settings::BackupSettings;
use anyhow::Result;
use archive::{BaseBackup, Chain};
use journal::BlockReader as _;
use ledger::Height;
use node::IncrementalVerification;
use std::path::Path;
use std::sync::Arc;
use storage::{FileSystem, KeyRing, Storage};

/// The manifests of the verified backups, one object name per line, in the node's data directory.
const PROGRESS_FILE: &str = "drill-progress";

pub(super) struct IncrementalDrill<'a> {
    pub settings: &'a BackupSettings,
    pub chain: &'a Chain,
    pub keys: &'a KeyRing,
    /// Only those in the chain.
    pub backups: BaseBackups<'a>,
    pub scratch: &'a Path,
}

impl IncrementalDrill<'_> {
    /// Returns the problem with the ledger or with a base backup, if any.
    pub fn run(&self, record: &mut DrillRecord) -> Result<Option<String>> {
        let storage: Arc<dyn Storage> = Arc::new(UnsyncedStorage);
        let (listed, directory) = (&self.backups.listed, &self.settings.node_options.directory);
        storage.create_directory(self.scratch)?;
        let backup_bytes = listed.iter().map(BaseBackup::total_bytes).max().unwrap_or(0);
        require_disk_space(
            self.settings,
            self.scratch,
            INDEX_GROWTH * self.chain.scan_bytes_max() + backup_bytes,
        )?;
        let progress_file = directory.join(PROGRESS_FILE);
        let progress = std::fs::read_to_string(&progress_file).unwrap_or_default();
        let mut verified: Vec<String> = listed.iter().map(|it| self.name(it)).collect();
        verified.retain(|name| progress.lines().any(|line| line == name));

        let (mut ledger, later) = self.start(&storage, &verified)?;
        record.continued_from = (ledger.height() > Height(0)).then(|| ledger.height().0.to_string());
        let path = self.scratch.join("compared");
        for backup in later {
            let name = self.name(backup);
            remove_directory(&path)?;
            let checkpoint = match self.backups.open(backup, &storage, &path) {
                Ok(checkpoint) => checkpoint,
                Err(error) if is_outage(&error) => return Err(error),
                // A newer backup has replaced it.
                Err(_) if Some(backup) != listed.last() => continue,
                Err(error) => {
                    // The writer must read its files back before it reuses them.
                    let _ = std::fs::remove_file(directory.join(CHECK_LOG_FILE));
                    return Ok(Some(format!("the base backup {name} is unusable: {error:#}")));
                }
            };
            // A new writer may have stored an older snapshot than its predecessor.
            if checkpoint.snapshot.height < ledger.height() {
                continue;
            }
            if let Some(problem) = self.replay(&mut ledger, checkpoint.snapshot.height)? {
                return Ok(Some(problem));
            }
            if let Some(part) = ledger.difference_from(checkpoint)? {
                return Ok(Some(format!(
                    "the base backup {name} has other {part} than the journal"
                )));
            }
            verified.push(name);
            FileSystem.replace(&progress_file, verified.join("\n").as_bytes())?;
            chown_to_parent_owner(&progress_file)?;
        }
        let problem = self.replay(&mut ledger, self.chain.head())?;
        record.height = Some(ledger.height().0.to_string());
        Ok(problem)
    }

    fn name(&self, backup: &BaseBackup) -> String {
        backup.manifest_object(&self.chain.timeline().ledger)
    }

    /// The ledger of the newest verified backup that is still intact, or an empty one, and the backups after it.
    fn start(
        &self,
        storage: &Arc<dyn Storage>,
        verified: &[String],
    ) -> Result<(IncrementalVerification, &[BaseBackup])> {
        let (listed, path) = (self.backups.listed.as_slice(), self.scratch.join("replayed"));
        for (index, backup) in listed.iter().enumerate().rev() {
            if verified.contains(&self.name(backup)) {
                match self.backups.open(backup, storage, &path) {
                    Ok(checkpoint) => {
                        return Ok((IncrementalVerification::resume(checkpoint), &listed[index + 1..]));
                    }
                    Err(error) if is_outage(&error) => return Err(error),
                    Err(_) => remove_directory(&path)?,
                }
            }
        }
        Ok((IncrementalVerification::new(storage, &path, self.keys)?, listed))
    }

    fn replay(&self, ledger: &mut IncrementalVerification, until: Height) -> Result<Option<String>> {
        // The scan starts at the last applied block, so that it verifies the link to the next one.
        for block in self.chain.blocks(ledger.height(), until) {
            let block = block?;
            if block.height > ledger.height() {
                ledger.apply(&block)?;
            }
            if ledger.problem().is_some() {
                break;
            }
        }
        ledger.check_totals();
        Ok(ledger
            .problem()
            .map(|it| format!("the restored ledger does not verify: {it}")))
    }
}
