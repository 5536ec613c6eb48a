//! What the setup job records about shards, and which numbers of shards that rules out. Performs no I/O.

use crate::ClusterError;
use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct ShardRecord {
    /// The number of the last shard that was added completely.
    pub last_added: u8,
    /// Whether the ledger may have the next one too.
    pub is_adding: bool,
}

impl ShardRecord {
    /// Fails if a release with `count` shards would remove one.
    pub fn admit(self, count: usize) -> Result<(), ClusterError> {
        let existing = 1 + usize::from(self.last_added) + usize::from(self.is_adding);
        match count < existing {
            true => Err(ClusterError::Refused(format!(
                "shards: must be at least {existing}, because a shard can never be removed"
            ))),
            false => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shard_that_the_ledger_may_have_cannot_be_removed() {
        for (last_added, is_adding, least) in [(0, false, 1), (0, true, 2), (2, false, 3)] {
            let record = ShardRecord {
                last_added,
                is_adding,
            };
            assert!(record.admit(least).is_ok());
            assert!(record.admit(least - 1).is_err());
        }
    }
}
