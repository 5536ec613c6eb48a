//! Whether the whole ledger is under a legal hold. The archive records it, because an expiry has no key and asks no node.
//!
//! Each change adds a numbered object, so the writer needs no right to delete. An odd highest number means a hold.

use crate::pack::parse_number;
use crate::{ArchiveError, Store};

fn changes_folder(ledger: &str) -> String {
    format!("{ledger}/legal-hold")
}

impl Store {
    /// Records whether a legal hold covers the whole ledger. While one does, no base backup expires.
    ///
    /// # Errors
    /// [`ArchiveError::Store`].
    pub fn record_legal_hold(&self, ledger: &str, is_held: bool) -> Result<(), ArchiveError> {
        let last = self.last_legal_hold_change(ledger)?;
        if (last % 2 == 1) != is_held {
            let name = format!("{}/{:020}", changes_folder(ledger), last + 1);
            self.put_new(&name, name.clone().into_bytes())?;
        }
        Ok(())
    }

    pub(crate) fn is_under_legal_hold(&self, ledger: &str) -> Result<bool, ArchiveError> {
        Ok(self.last_legal_hold_change(ledger)? % 2 == 1)
    }

    fn last_legal_hold_change(&self, ledger: &str) -> Result<u64, ArchiveError> {
        let objects = self.list_names_and_sizes(&changes_folder(ledger))?;
        let numbers = objects.iter().filter_map(|(name, _)| parse_number(name));
        Ok(numbers.max().unwrap_or(0))
    }
}
