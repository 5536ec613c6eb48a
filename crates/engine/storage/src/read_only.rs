//! The real file system, for commands that must not change their source.

use crate::{FileSystem, Storage, StorageFile};
use std::fs::File;
use std::io::{self, ErrorKind};
use std::path::Path;
use std::sync::Arc;

/// Refuses to store anything. It skips the housekeeping that opening a journal or an index does: leftovers stay, and a
/// missing directory reads as empty.
#[derive(Clone, Copy, Debug, Default)]
pub struct ReadOnlyFileSystem;

impl Storage for ReadOnlyFileSystem {
    fn is_read_only(&self) -> bool {
        true
    }

    fn open(&self, path: &Path) -> io::Result<Arc<dyn StorageFile>> {
        Ok(Arc::new(File::open(path)?))
    }

    fn create(&self, _: &Path) -> io::Result<Arc<dyn StorageFile>> {
        Err(ErrorKind::ReadOnlyFilesystem.into())
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        FileSystem.exists(path)
    }

    fn is_private(&self, path: &Path) -> io::Result<bool> {
        FileSystem.is_private(path)
    }

    fn rename(&self, _: &Path, _: &Path) -> io::Result<()> {
        Err(ErrorKind::ReadOnlyFilesystem.into())
    }

    fn remove(&self, _: &Path) -> io::Result<()> {
        Ok(())
    }

    fn list(&self, directory: &Path) -> io::Result<Vec<String>> {
        match self.exists(directory)? {
            true => FileSystem.list(directory),
            false => Ok(Vec::new()),
        }
    }

    fn create_directory(&self, _: &Path) -> io::Result<()> {
        Ok(())
    }

    fn sync_directory(&self, _: &Path) -> io::Result<()> {
        Ok(())
    }

    fn available_bytes(&self, _: &Path) -> io::Result<u64> {
        Ok(0)
    }
}
