//! Atomic, durable file writes: a temporary file beside the destination, fsync, rename, and fsync of the directory.
//!
//! A reader sees the old contents or the new ones, also after a crash. The temporary file has a unique name, and is
//! never more accessible than the final file. A symbolic link at the destination is replaced, not followed.
//!
//! A node's own data goes through the `Storage` trait instead, so that the simulator can inject faults.

use std::fs::{self, DirBuilder, File, Permissions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt, PermissionsExt};
use std::path::Path;
use tempfile::NamedTempFile;

/// The permissions of a new file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// These bits, whatever the umask.
    Exact(u32),
    /// What the umask allows, as for any ordinary file.
    Umask,
}

impl Mode {
    /// Only the owner can read and write.
    pub const PRIVATE: Self = Self::Exact(0o600);
}

/// Creates or replaces a file in an existing directory.
///
/// # Errors
/// See [`PendingFile::replace`].
pub fn replace(path: &Path, mode: Mode, contents: impl AsRef<[u8]>) -> io::Result<()> {
    let mut file = PendingFile::new_in(directory_of(path), mode)?;
    file.write_all(contents.as_ref())?;
    file.replace(path)
}

/// Creates a file in an existing directory, and never overwrites one.
///
/// # Errors
/// Fails with [`ErrorKind::AlreadyExists`] if the name is taken, or on another I/O error.
pub fn create_new(path: &Path, mode: Mode, contents: impl AsRef<[u8]>) -> io::Result<()> {
    let mut file = PendingFile::new_in(directory_of(path), mode)?;
    file.write_all(contents.as_ref())?;
    match file.create_new(path)? {
        Creation::Created => Ok(()),
        Creation::NameTaken(_) => Err(io::Error::new(
            ErrorKind::AlreadyExists,
            "the file already exists",
        )),
    }
}

/// An unbuffered file that does not have its final name yet. Dropping it removes it.
#[derive(Debug)]
pub struct PendingFile(NamedTempFile);

/// The outcome of [`PendingFile::create_new`].
#[derive(Debug)]
#[must_use]
pub enum Creation {
    Created,
    /// The file is still pending, so the caller can try another name.
    NameTaken(PendingFile),
}

impl PendingFile {
    /// Starts a file in the directory of its destination.
    ///
    /// # Errors
    /// Fails if the directory is missing or not writable.
    pub fn new_in(directory: &Path, mode: Mode) -> io::Result<Self> {
        let bits = match mode {
            Mode::Exact(bits) => bits,
            Mode::Umask => 0o666,
        };
        // Unlike `tempfile_in`, this keeps the random name out of error messages.
        let open = |path: &Path| File::options().write(true).create_new(true).mode(bits).open(path);
        let temporary = tempfile::Builder::new().make_in(directory, open)?;
        // Only restore what the umask removed, because file systems without modes may refuse any change.
        let file = temporary.as_file();
        if mode != Mode::Umask && file.metadata()?.permissions().mode() & bits != bits {
            file.set_permissions(Permissions::from_mode(bits))?;
        }
        Ok(Self(temporary))
    }

    /// The temporary path, for example to set the owner before the file appears.
    #[must_use]
    pub fn path(&self) -> &Path {
        self.0.path()
    }

    /// Gives the file its name, replacing any file that has it.
    ///
    /// # Errors
    /// Fails on an I/O error. The destination is then unchanged, unless only the directory's fsync failed.
    pub fn replace(self, path: &Path) -> io::Result<()> {
        self.0.as_file().sync_all()?;
        self.0.persist(path)?;
        sync_directory(directory_of(path))
    }

    /// Gives the file its name, unless that is taken, even by a dangling symbolic link.
    ///
    /// # Errors
    /// See [`Self::replace`].
    pub fn create_new(self, path: &Path) -> io::Result<Creation> {
        self.0.as_file().sync_all()?;
        match self.0.persist_noclobber(path) {
            Ok(_) => sync_directory(directory_of(path)).map(|()| Creation::Created),
            Err(failure) if failure.error.kind() == ErrorKind::AlreadyExists => {
                Ok(Creation::NameTaken(Self(failure.file)))
            }
            Err(failure) => Err(failure.error),
        }
    }
}

impl Write for PendingFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.as_file().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Durably creates a directory and its missing parents, with `mode` less the umask. Existing ones keep their mode.
///
/// # Errors
/// Fails on an I/O error.
pub fn create_directories(path: &Path, mode: u32) -> io::Result<()> {
    let is_missing = |path: &&Path| !path.as_os_str().is_empty() && !path.exists();
    let missing: Vec<&Path> = path.ancestors().take_while(is_missing).collect();
    DirBuilder::new().recursive(true).mode(mode).create(path)?;
    missing.into_iter().map(directory_of).try_for_each(sync_directory)
}

/// Durably renames a file within its directory.
///
/// # Errors
/// Fails on an I/O error.
pub fn rename(from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from, to)?;
    sync_directory(directory_of(to))
}

/// Makes a directory's entries durable. It does nothing where that is impossible: in a write-only directory, and on
/// file systems that do not support it, such as some network shares.
///
/// # Errors
/// Fails on any other I/O error.
pub fn sync_directory(path: &Path) -> io::Result<()> {
    use ErrorKind::{InvalidInput, PermissionDenied, Unsupported};
    match File::open(path).and_then(|directory| directory.sync_all()) {
        Err(error) if matches!(error.kind(), PermissionDenied | InvalidInput | Unsupported) => Ok(()),
        result => result,
    }
}

/// The directory that holds `path`, which is `.` for a bare name.
#[must_use]
pub fn directory_of(path: &Path) -> &Path {
    let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty());
    parent.unwrap_or(Path::new("."))
}

#[cfg(test)]
mod tests;
