//! Where the other shards are, and what this process knows of its own right to write.

use crate::WriterRefusal;
use node::ShardId;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, RwLock};

/// What keeps a copy of a shard from writing beside the original. The default remembers nothing and refuses nothing.
#[derive(Clone, Debug, Default)]
pub struct FencingConfig {
    /// Why the data directory may not write for its shard.
    pub writer_refusal: Option<WriterRefusal>,
    /// Whether the data directory comes from `restore --test`.
    pub is_test_restore: bool,
    /// Where the node remembers the addresses of all shards.
    pub peers_file: Option<PathBuf>,
    /// Where the node remembers the newest known block of each shard.
    pub marks_file: Option<PathBuf>,
}

/// Where the other shards of a ledger run.
#[derive(Clone, Debug)]
pub enum ShardsConfig {
    /// In this process.
    Embedded(Arc<EmbeddedShards>),
    /// In processes of their own, which find each other through shard 0.
    Remote {
        /// The `host:port` at which other shards reach this node.
        advertise: String,
        /// On an added shard, the `host:port` of each node of shard 0 that can be its writer.
        first_shard: Vec<String>,
    },
}

/// The member routes of the shards that are running in one process.
#[derive(Debug, Default)]
pub struct EmbeddedShards(pub(crate) RwLock<BTreeMap<ShardId, axum::Router>>);

impl ShardsConfig {
    /// Whether this shard runs in this process and answers the others.
    #[must_use]
    pub fn serves(&self, shard: u32) -> bool {
        matches!(self, Self::Embedded(shards) if shards.0.read().is_ok_and(|it| it.contains_key(&ShardId(shard))))
    }
}
