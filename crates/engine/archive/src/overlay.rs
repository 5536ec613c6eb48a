//! A data directory whose files are fetched lazily from a base backup, so that a node with a large ledger is
//! ready before most of its data has been downloaded.
//!
//! Fetched ranges are cached in a local file at their original offsets. Files that the node writes are
//! ordinary local files.

use crate::base_backup::BaseBackupFile;
use crate::{BaseBackup, Store};
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use storage::{FileSystem, Storage, StorageFile};

/// The number of bytes fetched per request.
const PART_BYTES: u64 = 512 << 10;

/// The union of a directory's files and those of a base backup.
pub struct Overlay {
    store: Arc<Store>,
    /// The backup's files that have not been removed or replaced, and whether each has been opened.
    backup_files: Mutex<BTreeMap<PathBuf, BackupFile>>,
}

enum BackupFile {
    Remote(BaseBackupFile),
    Open(Arc<LazyFile>),
}

impl Overlay {
    /// Overlays a base backup on an empty data directory.
    #[must_use]
    pub fn new(store: Arc<Store>, backup: &BaseBackup, directory: &Path) -> Self {
        let files = backup.files().iter();
        let backup_files = files.map(|file| (directory.join(&file.name), BackupFile::Remote(file.clone())));
        let backup_files = Mutex::new(backup_files.collect());
        Self { store, backup_files }
    }

    fn remove_backup_file(&self, path: &Path) -> Option<BackupFile> {
        self.backup_files().remove(path)
    }

    fn backup_files(&self) -> std::sync::MutexGuard<'_, BTreeMap<PathBuf, BackupFile>> {
        self.backup_files
            .lock()
            .expect("the overlay lock is not poisoned")
    }
}

impl Storage for Overlay {
    fn open(&self, path: &Path) -> io::Result<Arc<dyn StorageFile>> {
        let mut backup_files = self.backup_files();
        let file = match backup_files.get(path) {
            None => return FileSystem.open(path),
            Some(BackupFile::Open(file)) => return Ok(file.clone()),
            Some(BackupFile::Remote(file)) => file,
        };
        if let Some(directory) = path.parent() {
            FileSystem.create_directory(directory)?;
        }
        let cache_file = FileSystem.create(path)?;
        cache_file.set_length(file.bytes)?;
        let part_count = file.bytes.div_ceil(PART_BYTES);
        let file = Arc::new(LazyFile {
            store: self.store.clone(),
            object: file.object.clone(),
            bytes: file.bytes,
            cache_file,
            downloaded: (0..part_count).map(|_| AtomicBool::new(false)).collect(),
        });
        backup_files.insert(path.to_owned(), BackupFile::Open(file.clone()));
        Ok(file)
    }

    fn create(&self, path: &Path) -> io::Result<Arc<dyn StorageFile>> {
        match self.backup_files().contains_key(path) {
            true => Err(io::ErrorKind::AlreadyExists.into()),
            false => FileSystem.create(path),
        }
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        Ok(self.backup_files().contains_key(path) || FileSystem.exists(path)?)
    }

    fn is_private(&self, path: &Path) -> io::Result<bool> {
        Ok(self.backup_files().contains_key(path) || FileSystem.is_private(path)?)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        if self.backup_files().contains_key(from) {
            return Err(io::ErrorKind::Unsupported.into());
        }
        FileSystem.rename(from, to)?;
        self.remove_backup_file(to);
        Ok(())
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        match self.remove_backup_file(path) {
            Some(BackupFile::Remote(_)) => Ok(()),
            Some(BackupFile::Open(_)) | None => FileSystem.remove(path),
        }
    }

    fn list(&self, directory: &Path) -> io::Result<Vec<String>> {
        let mut names = FileSystem.list(directory)?;
        let backup_files = self.backup_files();
        let remote = backup_files
            .keys()
            .filter(|path| path.parent() == Some(directory));
        let remote = remote.filter_map(|path| Some(path.file_name()?.to_string_lossy().into_owned()));
        names.extend(remote);
        names.sort_unstable();
        names.dedup();
        Ok(names)
    }

    fn create_directory(&self, directory: &Path) -> io::Result<()> {
        FileSystem.create_directory(directory)
    }

    fn sync_directory(&self, directory: &Path) -> io::Result<()> {
        FileSystem.sync_directory(directory)
    }

    fn available_bytes(&self, directory: &Path) -> io::Result<u64> {
        FileSystem.available_bytes(directory)
    }
}

/// A file whose parts are downloaded on first read.
struct LazyFile {
    store: Arc<Store>,
    object: String,
    bytes: u64,
    /// The local cache file, which has the full length.
    cache_file: Arc<dyn StorageFile>,
    /// Whether each part has been downloaded.
    downloaded: Vec<AtomicBool>,
}

impl LazyFile {
    fn fetch(&self, part: u64) -> io::Result<()> {
        let from = part * PART_BYTES;
        let to = (from + PART_BYTES).min(self.bytes);
        let fetched = self.store.get_range(&self.object, from..to);
        let bytes = fetched.map_err(io::Error::other)?;
        if bytes.len() as u64 != to - from {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        self.cache_file.write_all_at(&bytes, from)
    }
}

impl StorageFile for LazyFile {
    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        let end = offset.saturating_add(buffer.len() as u64);
        if end > self.bytes {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        for part in offset / PART_BYTES..end.div_ceil(PART_BYTES) {
            // Two threads may fetch the same part, which is harmless.
            let downloaded = &self.downloaded[usize::try_from(part).unwrap_or(usize::MAX)];
            if !downloaded.load(Ordering::Acquire) {
                self.fetch(part)?;
                downloaded.store(true, Ordering::Release);
            }
        }
        self.cache_file.read_exact_at(buffer, offset)
    }

    fn write_all_at(&self, _: &[u8], _: u64) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn sync_data(&self) -> io::Result<()> {
        Ok(())
    }

    fn length(&self) -> io::Result<u64> {
        Ok(self.bytes)
    }

    fn set_length(&self, _: u64) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
}
