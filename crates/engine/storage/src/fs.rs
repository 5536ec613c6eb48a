//! The file system traits and their implementation on a real file system.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// An open file. All methods may be called from several threads at once.
pub trait StorageFile: Send + Sync {
    /// Reads exactly `buffer.len()` bytes at `offset`.
    ///
    /// # Errors
    /// `UnexpectedEof` if the file is too short, or any other I/O error.
    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()>;

    /// Writes all of `bytes` at `offset`; not durable until [`StorageFile::sync_data`].
    ///
    /// # Errors
    /// Any I/O error. Some of the bytes may have been written.
    fn write_all_at(&self, bytes: &[u8], offset: u64) -> io::Result<()>;

    /// Makes earlier writes durable (`fdatasync`).
    ///
    /// # Errors
    /// Any I/O error. Writes since the last successful sync may then be lost even if a retry succeeds, so the
    /// caller must stop.
    fn sync_data(&self) -> io::Result<()>;

    /// Length in bytes.
    ///
    /// # Errors
    /// Any I/O error.
    fn length(&self) -> io::Result<u64>;

    /// Truncates or zero-extends the file to `length` bytes.
    ///
    /// # Errors
    /// Any I/O error.
    fn set_length(&self, length: u64) -> io::Result<()>;

    /// Whether `path` still names this file.
    fn is_at(&self, _path: &Path) -> bool {
        true
    }
}

/// The file system operations that Shanraq needs. Paths are absolute or relative to the working directory.
pub trait Storage: Send + Sync + 'static {
    /// Opens an existing file for reading and writing.
    ///
    /// # Errors
    /// `NotFound` or any other I/O error.
    fn open(&self, path: &Path) -> io::Result<Arc<dyn StorageFile>>;

    /// Creates a file with mode 0600. The file must not exist yet.
    ///
    /// # Errors
    /// `AlreadyExists`, `StorageFull` or any other I/O error.
    fn create(&self, path: &Path) -> io::Result<Arc<dyn StorageFile>>;

    /// Whether the path exists.
    ///
    /// # Errors
    /// Any I/O error.
    fn exists(&self, path: &Path) -> io::Result<bool>;

    /// Whether only the owner may read or change a file: its mode grants nothing to group and others.
    ///
    /// # Errors
    /// Any I/O error.
    fn is_private(&self, path: &Path) -> io::Result<bool>;

    /// Atomically replaces `to` with `from`; durable after [`Storage::sync_directory`].
    ///
    /// # Errors
    /// Any I/O error.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;

    /// Removes a file; durable after [`Storage::sync_directory`].
    ///
    /// # Errors
    /// Any I/O error.
    fn remove(&self, path: &Path) -> io::Result<()>;

    /// Names of the files in a directory, sorted.
    ///
    /// # Errors
    /// Any I/O error.
    fn list(&self, directory: &Path) -> io::Result<Vec<String>>;

    /// Durably creates a directory (mode 0700) and any missing parents.
    ///
    /// # Errors
    /// Any I/O error.
    fn create_directory(&self, directory: &Path) -> io::Result<()>;

    /// Makes creations, renames and removals in the directory durable.
    ///
    /// # Errors
    /// Any I/O error.
    fn sync_directory(&self, directory: &Path) -> io::Result<()>;

    /// The free space, in bytes, on the file system that holds the directory.
    ///
    /// # Errors
    /// Any I/O error.
    fn available_bytes(&self, directory: &Path) -> io::Result<u64>;

    /// Whether files can only be read.
    fn is_read_only(&self) -> bool {
        false
    }

    /// Reads a whole file.
    ///
    /// # Errors
    /// Same as [`Storage::open`] and [`StorageFile::read_exact_at`].
    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        let file = self.open(path)?;
        let length = usize::try_from(file.length()?).map_err(|_| io::ErrorKind::FileTooLarge)?;
        let mut bytes = vec![0; length];
        file.read_exact_at(&mut bytes, 0)?;
        Ok(bytes)
    }

    /// Atomically and durably replaces a file: after a crash it holds either the old or the new content. On
    /// failure, the temporary file is removed if possible.
    ///
    /// # Errors
    /// Any I/O error. The old content remains, unless only the final directory sync failed.
    fn replace(&self, path: &Path, bytes: &[u8]) -> io::Result<()> {
        let temporary = self.write_temporary(path, bytes)?;
        self.commit_temporary(&temporary, path)
    }

    /// The first half of [`Storage::replace`]: durably writes the new content to a temporary file next to
    /// `path` and returns the temporary path. The file at `path` is not touched.
    ///
    /// # Errors
    /// Any I/O error. The temporary file is removed.
    fn write_temporary(&self, path: &Path, bytes: &[u8]) -> io::Result<PathBuf> {
        let temporary = path.with_extension("tmp");
        if self.exists(&temporary)? {
            self.remove(&temporary)?;
        }
        let file = self.create(&temporary)?;
        let write_result = file.write_all_at(bytes, 0).and_then(|()| file.sync_data());
        if write_result.is_err() {
            // Report the first error. If the removal fails, the next attempt removes the leftover file.
            let _ = self.remove(&temporary);
        }
        write_result.map(|()| temporary)
    }

    /// The second half of [`Storage::replace`]: renames the temporary file and syncs the directory.
    ///
    /// # Errors
    /// Any I/O error. The file may then hold either the old or the new content.
    fn commit_temporary(&self, temporary: &Path, path: &Path) -> io::Result<()> {
        if let Err(error) = self.rename(temporary, path) {
            let _ = self.remove(temporary);
            return Err(error);
        }
        self.sync_directory(path.parent().unwrap_or(Path::new(".")))
    }
}

/// The real file system.
#[derive(Clone, Copy, Debug, Default)]
pub struct FileSystem;

impl StorageFile for File {
    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        FileExt::read_exact_at(self, buffer, offset)
    }

    fn write_all_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        FileExt::write_all_at(self, bytes, offset)
    }

    fn sync_data(&self) -> io::Result<()> {
        File::sync_data(self)
    }

    fn length(&self) -> io::Result<u64> {
        Ok(self.metadata()?.len())
    }

    fn set_length(&self, length: u64) -> io::Result<()> {
        self.set_len(length)
    }

    fn is_at(&self, path: &Path) -> bool {
        let identity = |it: std::fs::Metadata| (it.dev(), it.ino());
        self.metadata()
            .map(identity)
            .is_ok_and(|own| path.metadata().map(identity).is_ok_and(|it| it == own))
    }
}

impl Storage for FileSystem {
    fn open(&self, path: &Path) -> io::Result<Arc<dyn StorageFile>> {
        Ok(Arc::new(OpenOptions::new().read(true).write(true).open(path)?))
    }

    /// Needs no permission to write, because a key file may be on a read-only mount.
    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        std::fs::read(path)
    }

    fn create(&self, path: &Path) -> io::Result<Arc<dyn StorageFile>> {
        Ok(Arc::new(
            OpenOptions::new()
                .read(true)
                .write(true)
                .create_new(true)
                .mode(0o600)
                .open(path)?,
        ))
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        path.try_exists()
    }

    fn is_private(&self, path: &Path) -> io::Result<bool> {
        use std::os::unix::fs::PermissionsExt;
        Ok(std::fs::metadata(path)?.permissions().mode() & 0o077 == 0)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        std::fs::rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        std::fs::remove_file(path)
    }

    fn list(&self, directory: &Path) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in std::fs::read_dir(directory)? {
            let entry = entry?;
            if entry.file_type()?.is_file() {
                names.push(
                    entry
                        .file_name()
                        .into_string()
                        .map_err(|_| io::ErrorKind::InvalidData)?,
                );
            }
        }
        names.sort();
        Ok(names)
    }

    fn create_directory(&self, directory: &Path) -> io::Result<()> {
        create_directory(directory, |parent| self.sync_directory(parent))
    }

    fn sync_directory(&self, directory: &Path) -> io::Result<()> {
        File::open(directory)?.sync_all()
    }

    fn available_bytes(&self, directory: &Path) -> io::Result<u64> {
        let status = rustix::fs::statvfs(directory)?;
        Ok(status.f_bavail.saturating_mul(status.f_frsize))
    }
}

/// Creates the missing components of a path and syncs the parent of each, from the top down. An unsynced
/// directory entry can vanish on power loss, along with everything that was synced below it.
fn create_directory(
    directory: &Path,
    mut sync_parent: impl FnMut(&Path) -> io::Result<()>,
) -> io::Result<()> {
    use std::os::unix::fs::DirBuilderExt;
    let is_missing = |path: &&Path| !path.as_os_str().is_empty() && !path.exists();
    let missing: Vec<&Path> = directory.ancestors().take_while(is_missing).collect();
    std::fs::DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(directory)?;
    missing.into_iter().rev().try_for_each(|created| {
        let parent = created.parent().filter(|parent| !parent.as_os_str().is_empty());
        sync_parent(parent.unwrap_or(Path::new(".")))
    })
}

/// An exclusive lock that keeps other processes out of a data directory until it is dropped.
#[derive(Debug)]
pub struct DirectoryLock {
    _file: File,
    path: PathBuf,
}

impl DirectoryLock {
    /// Locks the file `directory/lock`, creating the directory if necessary.
    ///
    /// # Errors
    /// `WouldBlock` if another process holds the lock, or any other I/O error.
    pub fn acquire(directory: &Path) -> io::Result<Self> {
        FileSystem.create_directory(directory)?;
        let path = directory.join("lock");
        let file = OpenOptions::new()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .mode(0o600)
            .open(&path)?;
        rustix::fs::flock(&file, rustix::fs::FlockOperation::NonBlockingLockExclusive)?;
        Ok(Self { _file: file, path })
    }

    /// Like [`Self::acquire`], but needs no write access. Returns `None` if there is no lock file, and so no holder.
    ///
    /// # Errors
    /// As [`Self::acquire`].
    pub fn acquire_for_reading(directory: &Path) -> io::Result<Option<Self>> {
        let path = directory.join("lock");
        // NFS grants an exclusive lock only on a file that is open for writing.
        let (file, operation) = match OpenOptions::new().write(true).open(&path) {
            Ok(file) => (file, rustix::fs::FlockOperation::NonBlockingLockExclusive),
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(_) => (
                File::open(&path)?,
                rustix::fs::FlockOperation::NonBlockingLockShared,
            ),
        };
        rustix::fs::flock(&file, operation)?;
        Ok(Some(Self { _file: file, path }))
    }

    /// The lock file.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replace_writes_the_new_bytes_and_leaves_no_temporary_file() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("file");
        FileSystem.replace(&path, b"old and longer").unwrap();
        FileSystem.replace(&path, b"new").unwrap();
        assert_eq!(FileSystem.read(&path).unwrap(), b"new");
        assert_eq!(FileSystem.list(directory.path()).unwrap(), ["file"]);
        assert!(FileSystem.is_private(&path).unwrap());
    }

    #[test]
    fn the_parent_of_each_new_directory_is_synced() {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path();
        let path = root.join("a/b/c");
        let create_and_list_synced = |path: &Path| {
            let mut synced = Vec::new();
            create_directory(path, |parent| {
                synced.push(parent.to_owned());
                FileSystem.sync_directory(parent)
            })
            .unwrap();
            synced
        };
        assert_eq!(
            create_and_list_synced(&path),
            [root.to_owned(), root.join("a"), root.join("a/b")]
        );
        assert!(path.is_dir());
        assert!(
            create_and_list_synced(&path).is_empty(),
            "an existing directory needs no sync"
        );
    }

    #[test]
    fn a_directory_is_locked_by_one_holder_at_a_time() {
        let directory = tempfile::tempdir().unwrap();
        let lock = DirectoryLock::acquire(directory.path()).unwrap();
        let error = DirectoryLock::acquire(directory.path()).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::WouldBlock);
        drop(lock);
        DirectoryLock::acquire(directory.path()).unwrap();
    }

    /// Not even root can open a running program for writing.
    #[test]
    fn file_that_cannot_be_written_is_read() {
        let program = std::env::current_exe().unwrap();
        assert!(FileSystem.read(&program).unwrap().starts_with(b"\x7fELF"));
    }
}
