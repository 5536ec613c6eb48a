//! Records which of a ledger's restored copies is in use.
//!
//! A restore leaves a [`RestoreRecord`] in the folder of each shard. A copy takes over by adding the next numbered
//! [`Claim`] in the folder of shard 0. A name can be taken only once, so of two copies only one succeeds.

use crate::pack::parse_number;
use crate::store::PutOutcome;
use crate::{ArchiveError, Store};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

/// One copy of a ledger, with all of its shards.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LedgerCopy {
    /// The ledger name of shard 0.
    pub ledger: String,
    /// The id of the last restore, in hexadecimal. It is 0 for the original.
    pub restore: String,
    /// For messages.
    pub timeline: String,
}

/// A restore that may replace the copy in use.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RestoreRecord {
    /// What it created.
    pub copy: LedgerCopy,
    /// The number of the newest claim when it began, or 0. It cannot replace a later one, whose changes it has not seen.
    pub last_claim: u64,
    /// This shard's last restored block.
    pub height: u64,
}

/// States that a copy is in use from now on.
#[derive(Clone, Debug)]
pub struct Claim {
    /// From 1.
    pub number: u64,
    /// The copy.
    pub copy: LedgerCopy,
}

fn claim_object(ledger: &str, number: u64) -> String {
    format!("{ledger}/claims/{number:020}")
}

impl Store {
    fn put_json(&self, object: &str, value: &impl Serialize) -> Result<PutOutcome, ArchiveError> {
        self.put_new(
            object,
            serde_json::to_vec(value).expect("strings and numbers serialize to JSON"),
        )
    }

    fn get_json<T: DeserializeOwned>(&self, object: &str) -> Result<T, ArchiveError> {
        serde_json::from_slice(&self.get(object)?)
            .map_err(|error| self.io_error("read", object, error.into()))
    }

    /// Stores a record under the ledger name of this store's shard.
    ///
    /// # Errors
    /// [`ArchiveError::Store`].
    pub fn record_restore(&self, ledger: &str, record: &RestoreRecord) -> Result<(), ArchiveError> {
        self.put_json(&format!("{ledger}/restores/{}", record.copy.restore), record)
            .map(drop)
    }

    /// The record of this restore or, if there is none, that of any other.
    ///
    /// # Errors
    /// [`ArchiveError::Store`].
    pub fn find_restore(&self, ledger: &str, restore: &str) -> Result<Option<RestoreRecord>, ArchiveError> {
        let names = self
            .list(&format!("{ledger}/restores"))?
            .into_iter()
            .map(|it| it.name);
        let name = names
            .filter(|it| u128::from_str_radix(it, 16).is_ok())
            .max_by_key(|it| it == restore);
        name.map(|name| self.get_json(&format!("{ledger}/restores/{name}")))
            .transpose()
    }

    /// The number of the newest claim, or 0. Use the store of shard 0 for this and the next two methods.
    ///
    /// # Errors
    /// [`ArchiveError::Store`].
    pub fn last_claim_number(&self, ledger: &str) -> Result<u64, ArchiveError> {
        let listed = self.list(&format!("{ledger}/claims"))?;
        Ok(listed
            .iter()
            .filter_map(|it| parse_number(&it.name))
            .max()
            .unwrap_or(0))
    }

    /// The newest claim.
    ///
    /// # Errors
    /// [`ArchiveError::Store`].
    pub fn last_claim(&self, ledger: &str) -> Result<Option<Claim>, ArchiveError> {
        match self.last_claim_number(ledger)? {
            0 => Ok(None),
            number => Ok(Some(Claim {
                number,
                copy: self.get_json(&claim_object(ledger, number))?,
            })),
        }
    }

    /// Returns false if the claim's number is taken.
    ///
    /// # Errors
    /// [`ArchiveError::Store`].
    pub fn add_claim(&self, claim: &Claim) -> Result<bool, ArchiveError> {
        Ok(
            self.put_json(&claim_object(&claim.copy.ledger, claim.number), &claim.copy)?
                == PutOutcome::Written,
        )
    }
}
