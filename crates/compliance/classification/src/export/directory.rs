//! Writes an export beside its destination, and renames it into place when it is complete and durable.

use super::ExportError;
use super::records::File as Layout;
use durable_file::{directory_of, sync_directory};
use std::fs::{self, File, Permissions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use tempfile::TempDir;

/// A directory that only its owner can open. Dropping it deletes it.
pub(super) struct StagingDirectory {
    directory: TempDir,
    destination: PathBuf,
}

impl StagingDirectory {
    pub fn create(destination: &Path) -> Result<Self, ExportError> {
        // Without a trailing `/` or `/.`, which would hide a file or a dangling link of the same name.
        let destination: PathBuf = destination.components().collect();
        if destination.symlink_metadata().is_ok() {
            return Err(ExportError::Exists(destination));
        }
        let mut prefix = destination.file_name().unwrap_or_default().to_owned();
        prefix.push(".incomplete-");
        let created = tempfile::Builder::new()
            .prefix(&prefix)
            .permissions(Permissions::from_mode(0o700))
            .tempdir_in(directory_of(&destination));
        match created {
            Ok(directory) => Ok(Self {
                directory,
                destination,
            }),
            Err(source) => Err(ExportError::Write { destination, source }),
        }
    }

    pub fn path(&self) -> &Path {
        self.directory.path()
    }

    /// Attributes a file system error to this export.
    pub fn check<T>(&self, result: io::Result<T>) -> Result<T, ExportError> {
        result.map_err(|source| ExportError::Write {
            destination: self.destination.clone(),
            source,
        })
    }

    /// Creates a file with its header row. The writer refuses rows of another length.
    pub fn create_csv(&self, layout: &Layout) -> io::Result<csv::Writer<File>> {
        let mut writer = csv::Writer::from_writer(File::create_new(self.path().join(layout.name))?);
        writer.write_record(layout.columns.iter().map(|column| column.name))?;
        Ok(writer)
    }

    pub fn write_text(&self, name: &str, text: &str) -> io::Result<()> {
        let mut file = File::create_new(self.path().join(name))?;
        file.write_all(text.as_bytes())?;
        file.sync_all()
    }

    pub fn publish(mut self) -> Result<(), ExportError> {
        self.check(sync_directory(self.path()))?;
        // If the destination has appeared since the start, this replaces it only if it is an empty directory.
        let renamed = fs::rename(self.path(), &self.destination);
        let is_taken = |error: &io::Error| {
            use ErrorKind::{AlreadyExists, DirectoryNotEmpty, NotADirectory};
            matches!(error.kind(), AlreadyExists | DirectoryNotEmpty | NotADirectory)
        };
        if renamed.as_ref().is_err_and(is_taken) {
            return Err(ExportError::Exists(self.destination));
        }
        self.check(renamed)?;
        self.directory.disable_cleanup(true);
        self.check(sync_directory(directory_of(&self.destination)))
    }
}

pub(super) fn finish_csv(mut writer: csv::Writer<File>) -> io::Result<()> {
    writer.flush()?;
    writer.get_ref().sync_all()
}
