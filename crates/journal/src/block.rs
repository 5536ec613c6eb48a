//! A block: what one group commit makes durable.

use crate::Header;
use crate::Term;
use ledger::{Height, TimestampNs};
use state::{Command, Results};

/// Names a writer's term; random, so that two terms are never equal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct WriterId(pub u128);

/// SHA-256 of a block's canonical unencrypted encoding.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct BlockHash(pub [u8; 32]);

/// Which of many journals; 0 until there are several.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct ShardId(pub u32);

/// A block in clear.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Block {
    /// Which journal.
    pub shard: ShardId,
    /// Position: 1, 2, 3 …
    pub height: Height,
    /// The writer's term, rising.
    pub epoch: u64,
    /// Who wrote it.
    pub writer: WriterId,
    /// Of its first command.
    pub timestamp: TimestampNs,
    /// Under which rules it was applied.
    pub rules_version: u32,
    /// Hash of the block before; zeros for the first.
    pub previous: BlockHash,
    /// What was asked, in order, and what became of it.
    pub entries: Vec<Entry>,
    /// Over all of the above.
    pub hash: BlockHash,
}

/// A block as it was sealed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SealedBlock {
    /// What its first bytes say.
    pub header: Header,
    /// Header and ciphertext.
    pub bytes: Vec<u8>,
}

impl Block {
    /// Under which it was written.
    #[must_use]
    pub fn term(&self) -> Term {
        Term {
            epoch: self.epoch,
            writer: self.writer,
        }
    }

    /// Timestamp of its last event; the next block's first must be above it, since replay gives it none below.
    #[must_use]
    pub fn last_event_timestamp(&self) -> TimestampNs {
        self.entries
            .last()
            .map_or(self.timestamp, Entry::last_event_timestamp)
    }
}

/// A command and what became of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// Timestamp of its first event.
    pub timestamp: TimestampNs,
    /// What was asked, and by whom.
    pub command: Command,
    /// What became of it.
    pub results: Results,
}

impl Entry {
    /// Timestamp of its last event; its own where it has none.
    #[must_use]
    pub fn last_event_timestamp(&self) -> TimestampNs {
        TimestampNs(self.timestamp.0 + self.results.events().max(1) as u64 - 1)
    }
}
