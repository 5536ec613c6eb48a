//! Replaces a key file atomically, keeping its owner, while other commands are locked out.

use crate::RotationError;
use std::fs::{self, File, TryLockError};
use std::io;
use std::os::unix::fs::{MetadataExt, fchown};
use std::path::{Path, PathBuf};
use storage::{FileSystem, KeyError, KeyFile, Storage};

/// A key file that only this value may change.
pub(crate) struct LockedKeyFile {
    /// Without symbolic links, so that a replacement changes the file and not a link to it.
    path: PathBuf,
    /// Holds the lock. A replacement is locked before it takes the file's place.
    handle: File,
    contents: KeyFile,
}

impl LockedKeyFile {
    pub(crate) fn open(path: &Path) -> Result<Self, RotationError> {
        let path = path.canonicalize().map_err(|source| file_error(path, source))?;
        let Some(handle) = try_lock(&path).map_err(|source| file_error(&path, source))? else {
            return Err(RotationError::Busy(path));
        };
        Ok(Self {
            contents: KeyFile::read(&FileSystem, &path)?,
            path,
            handle,
        })
    }

    pub(crate) fn contents(&self) -> &KeyFile {
        &self.contents
    }

    pub(crate) fn replace(&mut self, contents: KeyFile) -> Result<(), KeyError> {
        let write = || {
            let temporary = FileSystem.write_temporary(&self.path, contents.to_text().as_bytes())?;
            let (replacement, original) = (File::open(&temporary)?, self.handle.metadata()?);
            replacement.lock()?;
            // Root may change the file of a node that runs as another user.
            if replacement.metadata()?.uid() != original.uid() {
                fchown(&replacement, Some(original.uid()), Some(original.gid()))?;
                replacement.sync_all()?;
            }
            FileSystem.commit_temporary(&temporary, &self.path)?;
            Ok(replacement)
        };
        self.handle = write().map_err(|source| file_error(&self.path, source))?;
        self.contents = contents;
        Ok(())
    }
}

/// Returns `None` if another command holds the lock, or has replaced the file since it was opened.
fn try_lock(path: &Path) -> io::Result<Option<File>> {
    let file = File::open(path)?;
    match file.try_lock() {
        Ok(()) => Ok((file.metadata()?.ino() == fs::metadata(path)?.ino()).then_some(file)),
        Err(TryLockError::WouldBlock) => Ok(None),
        Err(TryLockError::Error(error)) => Err(error),
    }
}

fn file_error(path: &Path, source: io::Error) -> KeyError {
    KeyError::File {
        path: path.to_owned(),
        source,
    }
}
