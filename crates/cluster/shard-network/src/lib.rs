//! How shards reach each other, and how a shard's writer is admitted or fenced.
//!
//! Every node reports to the writer of shard 0 (`reports`), which decides who writes for each shard (`writers`). Each call carries
//! proof of its sender's history (`marks`, `regions`), and a standalone process also looks for a rival (`fencing`). This crate
//! reads no ledger data, and serves no route: `api` passes it the calls that arrive.

mod config;
mod directory;
mod fencing;
mod forwarder;
mod health;
mod marks;
mod network;
mod regions;
mod reports;
mod writers;

pub use config::{FencingConfig, ShardsConfig};
pub use directory::ShardNode;
pub use forwarder::{Forwarder, build_forwarder, build_writer_forwarder};
pub use health::PeerProbe;
pub use network::{
    BODY_BYTES_MAX, EXPECTED_SHARD, HEALTH_PATH, MEMORY_CLASS, READ_PATH, REPORT_PATH, ShardNetwork,
    WRITE_PATH,
};
pub use writers::WriterRefusal;

use node::{ClusterView, Node};
use std::sync::Arc;

/// This node as the other shards see it.
#[derive(Clone)]
pub struct LocalShard {
    node: Node,
    shards: Option<Arc<ShardNetwork>>,
    members: Option<Arc<dyn ClusterView>>,
}

impl LocalShard {
    /// `shards` is set if the node may have other shards, and `members` if it is in a cluster.
    pub fn new(node: Node, shards: Option<Arc<ShardNetwork>>, members: Option<Arc<dyn ClusterView>>) -> Self {
        Self {
            node,
            shards,
            members,
        }
    }
}
