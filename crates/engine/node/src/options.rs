//! Node options and their defaults.

use crate::{CheckpointSource, SystemClock};
use account_keys::KeyStore;
use std::path::PathBuf;
use std::sync::Arc;

/// Options for an embedded node. Every field except the directory has a default.
#[derive(Clone, Debug)]
pub struct NodeOptions {
    /// The data directory; one process at a time.
    pub directory: PathBuf,
    /// The shard whose journal the node holds. 0 in a ledger without shards.
    pub shard: u32,
    /// Whether a new writer catches up with shard 0 before it moves money.
    pub catches_up: bool,
    /// Whether nothing expires or runs by schedule until [`crate::Node::resume_schedule`].
    pub pauses_schedule: bool,
    /// Shards in one process share a clock. By default, the node has its own.
    pub clock: Option<Arc<SystemClock>>,
    /// The longest time between the journal's head and a start that needs no confirmation. `None` if peers check the clock.
    pub clock_gap_max: Option<std::time::Duration>,
    /// Where a verification keeps its files; defaults to `verify.tmp` in the data directory.
    pub scratch_directory: Option<PathBuf>,
    /// The data key file; defaults to `keys` in the data directory.
    pub key_file: Option<PathBuf>,
    /// Where the account keys are kept, if privacy is to be used.
    pub key_store: Option<Arc<dyn KeyStore>>,
    /// Replaces a full replay, if the data directory has no usable snapshot and index.
    pub checkpoint_source: Option<Arc<dyn CheckpointSource>>,
    /// The most requests that may be queued before further ones are rejected as overload.
    pub queue_requests_max: usize,
    /// The most events that may be queued before further requests are rejected as overload.
    pub queue_events_max: usize,
    /// The retry delay suggested to clients on overload, in ms.
    pub overload_retry_ms: u64,
    /// A block is closed when it holds this many events.
    pub block_events_max: usize,
    /// A block is closed when its encoding has this many bytes.
    pub block_bytes_max: usize,
    /// The number of rows between snapshots. A sixteenth of this suffices once the last snapshot is five
    /// seconds old. The interval is never less than twice the number of accounts.
    pub snapshot_rows: u64,
    /// The most blocks between snapshots, however few rows they add.
    pub snapshot_every_blocks: u64,
    /// How far the history index may lag, in rows and accounts, before writes wait for it.
    pub index_lag_rows_max: u64,
    /// Blocks that take longer than this to become durable are logged, in ms.
    pub slow_block_ms: u64,
    /// Writes are rejected while the disk has less free space than this, in bytes.
    pub disk_reserve_bytes: u64,
    /// Size of a journal segment in bytes.
    pub segment_bytes: u64,
    /// Rows that the history index collects in memory before it writes a run.
    pub index_flush_rows: u32,
    /// Memory for the newest blocks, which followers and the change feed read.
    pub block_cache_bytes: usize,
}

impl NodeOptions {
    /// The defaults, for a data directory.
    #[must_use]
    pub fn new(directory: impl Into<PathBuf>) -> Self {
        Self {
            directory: directory.into(),
            shard: 0,
            catches_up: false,
            pauses_schedule: false,
            clock: None,
            clock_gap_max: None,
            scratch_directory: None,
            key_file: None,
            key_store: None,
            checkpoint_source: None,
            queue_requests_max: 65_536,
            queue_events_max: 524_288,
            overload_retry_ms: 20,
            block_events_max: 16_384,
            block_bytes_max: 4 << 20,
            snapshot_rows: 262_144,
            snapshot_every_blocks: 500_000,
            index_lag_rows_max: 262_144,
            slow_block_ms: 100,
            disk_reserve_bytes: 256 << 20,
            segment_bytes: 64 << 20,
            index_flush_rows: 131_072,
            block_cache_bytes: 32 << 20,
        }
    }
}
