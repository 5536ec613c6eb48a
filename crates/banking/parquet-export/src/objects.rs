//! The store that holds a dataset: a bucket, or a directory that behaves like one.

use crate::{ExportError, Result};
use archive::{ArchiveLocation, Bucket};
use bytes::Bytes;
use durable_file::{Creation, Mode, PendingFile, create_directories, directory_of};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

/// In a directory, a file is written below this folder first. Spark and Trino read every file in a table's folder.
pub(crate) const STAGING: &str = "_staging";

/// Named objects. Every method fails with [`ExportError::Store`], after which a change may or may not have happened.
pub trait Objects {
    /// Makes an object appear whole. Returns false if its name is taken.
    fn create(&self, name: &str, bytes: Vec<u8>) -> Result<bool>;
    /// Reads an object, if it exists.
    fn get(&self, name: &str) -> Result<Option<Bytes>>;
    /// Removes those of the objects that exist, in any order.
    fn remove(&self, names: Vec<String>) -> Result<()>;
    /// The names in a folder that are greater than `after`, in order.
    fn list(&self, folder: &str, after: &str) -> Result<Vec<String>>;
    /// The folders directly below one.
    fn folders(&self, folder: &str) -> Result<Vec<String>>;
}

/// A dataset in a directory or an S3-compatible store.
pub struct Dataset {
    bucket: Bucket,
    directory: Option<PathBuf>,
}

impl Dataset {
    /// Opens the store without sending any request. A directory must exist, because its disk may not be mounted.
    ///
    /// # Errors
    /// [`ExportError::Store`].
    pub fn open(location: &ArchiveLocation) -> Result<Self> {
        Ok(Self {
            bucket: Bucket::open(location).map_err(ExportError::store)?,
            directory: location.url.strip_prefix("file://").map(PathBuf::from),
        })
    }
}

fn create_file(root: &Path, name: &str, bytes: &[u8]) -> io::Result<bool> {
    root.metadata()?;
    let (path, staged) = (root.join(name), root.join(STAGING).join(name));
    for file in [&path, &staged] {
        create_directories(directory_of(file), 0o777)?;
    }
    let mut file = PendingFile::new_in(directory_of(&staged), Mode::Umask)?;
    file.write_all(bytes)?;
    Ok(matches!(file.create_new(&path)?, Creation::Created))
}

impl Objects for Dataset {
    fn create(&self, name: &str, bytes: Vec<u8>) -> Result<bool> {
        let Some(root) = &self.directory else {
            return self.bucket.create(name, bytes).map_err(ExportError::store);
        };
        create_file(root, name, &bytes).map_err(|error| {
            ExportError::Store(format!("cannot write {}: {error}", root.join(name).display()).into())
        })
    }

    fn get(&self, name: &str) -> Result<Option<Bytes>> {
        self.bucket.get(name).map_err(ExportError::store)
    }

    fn remove(&self, names: Vec<String>) -> Result<()> {
        self.bucket.remove(names).map_err(ExportError::store)
    }

    fn list(&self, folder: &str, after: &str) -> Result<Vec<String>> {
        self.bucket.list(folder, after).map_err(ExportError::store)
    }

    fn folders(&self, folder: &str) -> Result<Vec<String>> {
        self.bucket.folders(folder).map_err(ExportError::store)
    }
}
