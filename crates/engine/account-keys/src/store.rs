//! The place that holds the seeds, and its implementation as a directory.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

/// The name of the default store, beside the key file and in a recovery bundle.
pub const DEFAULT_DIRECTORY: &str = "account-keys";

/// Named objects that can be overwritten for good. An error is the reason for a failure, and holds no secret.
pub trait KeyStore: fmt::Debug + Send + Sync {
    /// The location, for people.
    fn describe(&self) -> String;

    /// Reads an object, or returns `None` if it does not exist.
    ///
    /// # Errors
    /// If the store cannot be read.
    fn read(&self, name: &str) -> Result<Option<Vec<u8>>, String>;

    /// Creates or replaces an object atomically and durably.
    ///
    /// # Errors
    /// If that may not have happened.
    fn write(&self, name: &str, bytes: &[u8]) -> Result<(), String>;

    /// Destroys whatever the store keeps of an object's earlier contents.
    ///
    /// # Errors
    /// If some of it may be left.
    fn purge(&self, name: &str) -> Result<(), String>;

    /// Keeps the credential for the store alive, if there is one.
    ///
    /// # Errors
    /// If a starting process could not log in.
    fn renew_credential(&self) -> Result<CredentialState, String> {
        Ok(CredentialState::Lasting)
    }
}

/// The state of a credential after an attempt to renew it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CredentialState {
    /// It is not known to expire soon.
    Lasting,
    /// Somebody must replace it.
    Expiring,
}

/// The key store cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StoreError {
    /// The node has no key store.
    #[error("KEY-0020: this node has no key store; start it with `--key-store` or `privacy.key_store`")]
    NotConfigured,
    /// The store is unreachable, refuses the request, or lacks an intact object.
    #[error("KEY-0021: the key store {store} cannot be used: {reason}")]
    Failed {
        /// The store's location.
        store: String,
        /// What went wrong.
        reason: String,
    },
}

impl StoreError {
    pub(crate) fn new(store: &dyn KeyStore, reason: String) -> Self {
        let store = store.describe();
        Self::Failed { store, reason }
    }
}

/// One file per object, readable only by its owner.
#[derive(Debug)]
pub struct DirectoryStore(PathBuf);

impl DirectoryStore {
    /// The directory is created with the first object.
    #[must_use]
    pub fn new(directory: PathBuf) -> Self {
        Self(directory)
    }

    /// The directory of the default store, which lies beside the ledger's key file.
    #[must_use]
    pub fn beside(key_file: &Path) -> PathBuf {
        key_file.with_file_name(DEFAULT_DIRECTORY)
    }

    /// The content of every object whose name has this prefix. A missing directory has none. Another process may be
    /// writing the store.
    ///
    /// # Errors
    /// If the directory cannot be read.
    pub fn objects(&self, prefix: &str) -> io::Result<BTreeMap<String, Vec<u8>>> {
        loop {
            let (names, mut objects) = (self.names(prefix)?, BTreeMap::new());
            for name in &names {
                objects.insert(name.clone(), read_current(&self.0.join(name))?);
            }
            // An object that was split meanwhile is useless without its halves.
            if self.names(prefix)? == names {
                return Ok(objects);
            }
        }
    }

    fn names(&self, prefix: &str) -> io::Result<BTreeSet<String>> {
        let mut names = BTreeSet::new();
        if self.0.exists() {
            for entry in fs::read_dir(&self.0)? {
                let name = entry?.file_name().to_string_lossy().into_owned();
                // A file with an extension belongs to a write that is unfinished or was interrupted.
                if name.starts_with(prefix) && !name.contains('.') {
                    names.insert(name);
                }
            }
        }
        Ok(names)
    }

    /// Copies the objects that another store lacks to it, and then destroys them here.
    ///
    /// # Errors
    /// If either store fails. The call can be repeated.
    pub fn move_to(&self, other: &dyn KeyStore, prefix: &str) -> Result<(), String> {
        let objects = self.objects(prefix).map_err(|error| error.to_string())?;
        for (name, bytes) in &objects {
            if other.read(name)?.is_none() {
                other.write(name, bytes)?;
            }
        }
        for name in objects.keys() {
            other.read(name)?.ok_or(format!("object {name} was not stored"))?;
        }
        let destroy = |name: &String| {
            let file = OpenOptions::new().write(true).open(self.0.join(name))?;
            fs::remove_file(self.0.join(name))?;
            overwrite_unlinked(file)
        };
        objects
            .keys()
            .try_for_each(destroy)
            .map_err(|error| error.to_string())
    }

    fn replace(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        durable_file::create_directories(&self.0, 0o700)?;
        // A former writer may be replacing the same object, so each attempt has a file of its own. It is not a
        // `PendingFile`, because after a failure it must stay until `remove_leftovers` has zeroed it.
        let suffix = storage::hex(&crate::key_set::random::<8>());
        let temporary = self.0.join(format!("{name}.{suffix}"));
        let mut options = OpenOptions::new();
        let mut file = options
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(&temporary)?;
        file.write_all(bytes)?;
        file.sync_all()?;
        let previous = OpenOptions::new().write(true).open(self.0.join(name));
        fs::rename(temporary, self.0.join(name))?;
        File::open(&self.0)?.sync_all()?;
        previous.map_or(Ok(()), overwrite_unlinked)
    }

    /// Removes the files of interrupted writes.
    fn remove_leftovers(&self, name: &str) -> io::Result<()> {
        let is_leftover = |path: &Path| path.extension().is_some() && path.file_stem() == Some(name.as_ref());
        for entry in fs::read_dir(&self.0)? {
            let path = entry?.path();
            if is_leftover(&path) {
                let file = OpenOptions::new().write(true).open(&path)?;
                fs::remove_file(&path)?;
                overwrite_unlinked(file)?;
            }
        }
        File::open(&self.0)?.sync_all()
    }
}

/// Reads a file again if it was replaced meanwhile, because a writer zeroes the file that it has replaced.
fn read_current(path: &Path) -> io::Result<Vec<u8>> {
    loop {
        let (mut file, mut bytes) = (File::open(path)?, Vec::new());
        file.read_to_end(&mut bytes)?;
        if file.metadata()?.ino() == fs::metadata(path)?.ino() {
            return Ok(bytes);
        }
    }
}

/// Zeroes a removed file's blocks. A file that still has a hard link belongs to somebody's backup, and stays intact.
fn overwrite_unlinked(mut file: File) -> io::Result<()> {
    let metadata = file.metadata()?;
    if metadata.nlink() == 0 {
        io::copy(&mut io::repeat(0).take(metadata.len()), &mut file)?;
        file.sync_all()?;
    }
    Ok(())
}

impl KeyStore for DirectoryStore {
    fn describe(&self) -> String {
        self.0.display().to_string()
    }

    fn read(&self, name: &str) -> Result<Option<Vec<u8>>, String> {
        match fs::read(self.0.join(name)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            result => result.map(Some).map_err(|error| format!("{name}: {error}")),
        }
    }

    fn write(&self, name: &str, bytes: &[u8]) -> Result<(), String> {
        self.replace(name, bytes)
            .map_err(|error| format!("{name}: {error}"))
    }

    fn purge(&self, name: &str) -> Result<(), String> {
        self.remove_leftovers(name)
            .map_err(|error| format!("{name}: {error}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_objects_are_whole_while_one_of_them_is_being_replaced() {
        let directory = tempfile::tempdir().unwrap();
        let store = DirectoryStore::new(directory.path().into());
        let content = vec![7_u8; 64 << 10];
        store.write("object", &content).unwrap();
        fs::write(directory.path().join("object.0123456789abcdef"), "interrupted").unwrap();
        let expected = BTreeMap::from([("object".to_owned(), content.clone())]);
        std::thread::scope(|scope| {
            let writer = scope.spawn(|| (0..10).try_for_each(|_| store.write("object", &content)));
            while !writer.is_finished() {
                assert!(store.objects("").unwrap() == expected);
            }
            writer.join().unwrap().unwrap();
        });
        assert!(store.objects("").unwrap() == expected);
    }
}
