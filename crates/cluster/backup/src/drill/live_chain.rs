//! Reads the live ledger's chain for comparison with its archive. This module must never block the writer.

use crate::settings::BackupSettings;
use anyhow::{Context, Result, bail};
use archive::{Store, Timeline};
use journal::{BlockHash, BlockReader as _, Head, ReadOnlyJournal, ShardId};
use journal_postgres::PostgresReader;
use ledger::{Height, TimestampNs};
use node::DataLayout;
use std::sync::Arc;
use storage::hex;
use storage::{FileSystem, KeyRing};

/// A node's journal, read from another process.
pub enum LiveChain {
    Directory(ReadOnlyJournal),
    Postgres(Box<PostgresReader>),
}

/// A block's identity in the live chain.
struct BlockInfo {
    hash: BlockHash,
    timestamp: TimestampNs,
}

impl LiveChain {
    /// Opens the journal of a configured node.
    pub fn open(settings: &BackupSettings, keys: &KeyRing) -> Result<Self> {
        if let Some(options) = settings.postgres.clone() {
            let reader = PostgresReader::open(options.connect, options.shard, keys.clone())?;
            return Ok(Self::Postgres(Box::new(reader.with_archives(options.archives))));
        }
        let directory = DataLayout::new(&settings.node_options).journal;
        Ok(Self::Directory(ReadOnlyJournal::new(
            Arc::new(FileSystem),
            &directory,
            ShardId(settings.node_options.shard),
        )))
    }

    /// Returns the current height.
    pub fn height(&self) -> Result<Height> {
        match self {
            Self::Directory(journal) => Ok(journal.last_header()?.map_or(Height(0), |last| last.height)),
            Self::Postgres(reader) => Ok(reader.refresh()?),
        }
    }

    fn block_info(&self, height: Height) -> Result<BlockInfo> {
        let info = match self {
            Self::Directory(journal) => journal.header(height)?.map(|header| BlockInfo {
                hash: header.hash,
                timestamp: header.timestamp,
            }),
            Self::Postgres(reader) => {
                let block = reader.read(height)?;
                Some(BlockInfo {
                    hash: block.hash,
                    timestamp: block.timestamp,
                })
            }
        };
        info.with_context(|| format!("the live ledger has no block {height}"))
    }

    /// Returns a block's timestamp.
    pub fn block_timestamp(&self, height: Height) -> Result<TimestampNs> {
        Ok(self.block_info(height)?.timestamp)
    }

    /// Whether the live chain contains an archived block.
    pub fn contains_block(&self, archived_head: &Head) -> Result<bool> {
        match self {
            // The reader may not have observed yet that the block is final.
            Self::Postgres(reader) => {
                Ok(reader.contains_final_block(archived_head.height, archived_head.hash)?)
            }
            Self::Directory(journal) => {
                let header = journal.header(archived_head.height)?;
                Ok(header.is_some_and(|header| header.hash == archived_head.hash))
            }
        }
    }

    /// Returns the chain's timeline in the archive: the latest that starts with one of its blocks.
    pub fn timeline(&self, store: &Store) -> Result<Timeline> {
        let height = self.height()?;
        if height == Height(0) {
            bail!("the live ledger has no block yet");
        }
        let hash_at = |height| Ok::<_, anyhow::Error>(self.block_info(height)?.hash);
        let ledger = store.select_ledger(Some(&hex(&hash_at(Height(1))?.0[..8])))?;
        let timeline = store.timeline_of(&ledger, height, hash_at)?;
        timeline.with_context(|| format!("{} has no timeline of the live ledger", store.base_url()))
    }
}
