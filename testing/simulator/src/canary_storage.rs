//! The storage adapter that the node uses. It implements the durability canaries and otherwise delegates.

use crate::Canary;
use faulty_storage::FaultyStorage;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use storage::{Storage, StorageFile};

pub struct CanaryStorage {
    /// The underlying storage.
    pub inner: FaultyStorage,
    /// The durability bug to inject, if any.
    pub canary: Option<Canary>,
}

struct CanaryFile {
    inner: Arc<dyn StorageFile>,
    canary: Option<Canary>,
    /// A sync was acknowledged but has not been performed yet.
    sync_pending: AtomicBool,
}

impl CanaryStorage {
    fn wrap_file(&self, inner: Arc<dyn StorageFile>) -> Arc<dyn StorageFile> {
        match self.canary {
            Some(canary @ (Canary::LyingSync | Canary::LateSync)) => Arc::new(CanaryFile {
                inner,
                canary: Some(canary),
                sync_pending: AtomicBool::new(false),
            }),
            _ => inner,
        }
    }
}

impl Storage for CanaryStorage {
    fn open(&self, path: &Path) -> io::Result<Arc<dyn StorageFile>> {
        self.inner.open(path).map(|file| self.wrap_file(file))
    }

    fn create(&self, path: &Path) -> io::Result<Arc<dyn StorageFile>> {
        self.inner.create(path).map(|file| self.wrap_file(file))
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        self.inner.exists(path)
    }

    fn is_private(&self, path: &Path) -> io::Result<bool> {
        self.inner.is_private(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.inner.rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.inner.remove(path)
    }

    fn list(&self, directory: &Path) -> io::Result<Vec<String>> {
        self.inner.list(directory)
    }

    fn create_directory(&self, directory: &Path) -> io::Result<()> {
        self.inner.create_directory(directory)
    }

    fn sync_directory(&self, directory: &Path) -> io::Result<()> {
        match self.canary {
            Some(Canary::NoDirectorySync) => Ok(()),
            _ => self.inner.sync_directory(directory),
        }
    }

    fn available_bytes(&self, directory: &Path) -> io::Result<u64> {
        self.inner.available_bytes(directory)
    }
}

impl StorageFile for CanaryFile {
    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        self.inner.read_exact_at(buffer, offset)
    }

    fn write_all_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        if self.sync_pending.swap(false, Ordering::Relaxed) {
            self.inner.sync_data()?;
        }
        self.inner.write_all_at(bytes, offset)
    }

    fn sync_data(&self) -> io::Result<()> {
        if self.canary == Some(Canary::LateSync) {
            self.sync_pending.store(true, Ordering::Relaxed);
        }
        Ok(())
    }

    fn length(&self) -> io::Result<u64> {
        self.inner.length()
    }

    fn set_length(&self, length: u64) -> io::Result<()> {
        self.inner.set_length(length)
    }
}
