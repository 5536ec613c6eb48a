//! Copies the files of a base backup to a local directory, and checks them against its manifest.

use crate::base_backup::{BaseBackupFile, VERIFY_RANGE_BYTES, damaged_file_error, sha256_of_file};
use crate::{ArchiveError, BackupChecker, BaseBackup, Store};
use aws_lc_rs::digest::{Context, SHA256};
use data_encoding::HEXLOWER;
use std::io;
use std::path::Path;
use storage::Storage;

impl Store {
    /// Downloads and syncs the files whose names begin with `prefix`. Keeps those that an interrupted call completed.
    ///
    /// # Errors
    /// [`ArchiveError::BaseBackup`] for damage. [`ArchiveError::Store`] if the store or the local disk fails.
    pub fn download_base_backup(
        &self,
        ledger: &str,
        backup: &BaseBackup,
        prefix: &str,
        storage: &dyn Storage,
        directory: &Path,
    ) -> Result<(), ArchiveError> {
        if let Some(damage) = BackupChecker::new(self, ledger)?.check_sizes(backup) {
            return Err(damage);
        }
        for file in backup.files().iter().filter(|it| it.name.starts_with(prefix)) {
            if self.download_file(file, storage, &directory.join(&file.name))? != file.sha256 {
                return Err(damaged_file_error(backup, file, "does not match its checksum"));
            }
        }
        Ok(())
    }

    /// Returns the SHA-256 of the local copy.
    fn download_file(
        &self,
        file: &BaseBackupFile,
        storage: &dyn Storage,
        path: &Path,
    ) -> Result<String, ArchiveError> {
        let disk_error = |error: io::Error| self.io_error("save a copy of", &file.object, error);
        if let Ok(copy) = storage.open(path) {
            if sha256_of_file(&*copy, file.bytes).is_ok_and(|it| it == file.sha256) {
                copy.sync_data().map_err(disk_error)?;
                return Ok(file.sha256.clone());
            }
            storage.remove(path).map_err(disk_error)?;
        }
        if let Some(folder) = path.parent() {
            storage.create_directory(folder).map_err(disk_error)?;
        }
        let copy = storage.create(path).map_err(disk_error)?;
        let mut context = Context::new(&SHA256);
        for from in (0..file.bytes).step_by(VERIFY_RANGE_BYTES as usize) {
            let bytes = self.get_range(&file.object, from..file.bytes.min(from + VERIFY_RANGE_BYTES))?;
            context.update(&bytes);
            copy.write_all_at(&bytes, from).map_err(disk_error)?;
        }
        copy.sync_data().map_err(disk_error)?;
        Ok(HEXLOWER.encode(context.finish().as_ref()))
    }
}
