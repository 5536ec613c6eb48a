//! Keeps the audit records of offline commands until a writer has committed them. Their content is opaque here.

use crate::{ArchiveError, Store};

fn folder(ledger: &str) -> String {
    format!("{ledger}/accesses")
}

impl Store {
    /// Stores a batch of records under a new name.
    ///
    /// # Errors
    /// [`ArchiveError::Store`].
    pub fn put_access(&self, ledger: &str, name: &str, bytes: Vec<u8>) -> Result<(), ArchiveError> {
        self.put_new(&format!("{}/{name}", folder(ledger)), bytes)
            .map(drop)
    }

    /// The names of the stored batches.
    ///
    /// # Errors
    /// [`ArchiveError::Store`].
    pub fn accesses(&self, ledger: &str) -> Result<Vec<String>, ArchiveError> {
        let objects = self.list_names_and_sizes(&folder(ledger))?;
        Ok(objects.into_iter().map(|(name, _)| name).collect())
    }

    /// Reads a batch.
    ///
    /// # Errors
    /// [`ArchiveError::Store`].
    pub fn get_access(&self, ledger: &str, name: &str) -> Result<Vec<u8>, ArchiveError> {
        Ok(self.get(&format!("{}/{name}", folder(ledger)))?.to_vec())
    }

    /// Removes a batch.
    ///
    /// # Errors
    /// [`ArchiveError::Store`].
    pub fn remove_access(&self, ledger: &str, name: &str) -> Result<(), ArchiveError> {
        self.remove(vec![format!("{}/{name}", folder(ledger))])
    }
}
