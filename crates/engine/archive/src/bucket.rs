//! Plain access to an object store that holds no archive, with the archive's connection settings.

use crate::store::PutOutcome;
use crate::{ArchiveError, ArchiveLocation, Store};
use bytes::Bytes;

/// Objects by name. Its methods block, and fail with [`ArchiveError::Store`].
pub struct Bucket(Store);

impl Bucket {
    /// Opens the store without sending any request.
    ///
    /// # Errors
    /// [`ArchiveError::Config`].
    pub fn open(location: &ArchiveLocation) -> Result<Self, ArchiveError> {
        Store::open(location).map(Self)
    }

    /// Writes an object. Returns false if its name is taken.
    pub fn create(&self, name: &str, bytes: Vec<u8>) -> Result<bool, ArchiveError> {
        Ok(self.0.put_new(name, bytes)? == PutOutcome::Written)
    }

    /// Reads an object, if it exists.
    pub fn get(&self, name: &str) -> Result<Option<Bytes>, ArchiveError> {
        self.0.get_if_present(name)
    }

    /// Removes those of the objects that exist, in any order.
    pub fn remove(&self, names: Vec<String>) -> Result<(), ArchiveError> {
        self.0.remove(names)
    }

    /// The names in a folder that are greater than `after`, in order.
    pub fn list(&self, folder: &str, after: &str) -> Result<Vec<String>, ArchiveError> {
        let mut names = Vec::new();
        self.0.list_after(folder, after, |listed| {
            names.push(listed.name);
            true
        })?;
        Ok(names)
    }

    /// The folders directly below one.
    pub fn folders(&self, folder: &str) -> Result<Vec<String>, ArchiveError> {
        self.0.list_folders(folder)
    }
}
