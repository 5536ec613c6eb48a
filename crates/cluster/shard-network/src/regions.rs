//! Calls between shards in a cluster with regions, whose record names each shard's writer.
//!
//! A deposed region can still commit to its own PostgreSQL. A message between its writers and those of the new home
//! would credit money that the other history never debited, so writers of different generations refuse each other.

use crate::directory::ShardNode;
use crate::network::ShardNetwork;
use axum::http::{HeaderMap, HeaderValue};
use node::{ShardId, WriterLocation};

/// The generation in which the caller's term began. A follower has none, and delivers no messages.
const GENERATION: &str = "shanraq-generation";

impl ShardNetwork {
    pub(crate) fn add_generation_header(&self, headers: &mut HeaderMap) {
        if let Some(generation) = self.gate.generation() {
            headers.insert(GENERATION, HeaderValue::from(generation));
        }
    }

    /// While regions are being added, one of the two writers may not have a generation yet.
    pub(crate) fn is_from_other_generation(&self, headers: &HeaderMap) -> bool {
        let both = self.gate.generation().zip(headers.get(GENERATION));
        both.is_some_and(|(own, theirs)| *theirs != own.to_string())
    }

    /// The nodes to try for a shard. The directory alone would first wait for every node of a lost region.
    pub(crate) fn candidates(&self, shard: ShardId) -> Vec<ShardNode> {
        let cluster = self.cluster.get().and_then(std::sync::Weak::upgrade);
        match cluster.and_then(|it| it.recorded_writer(shard.0)) {
            Some(WriterLocation::Remote(writer)) => vec![ShardNode {
                shard: shard.0,
                address: writer.peer_address().to_owned(),
                name: writer.name,
                is_writer: true,
                key_revision: String::new(),
                mark: None,
            }],
            Some(WriterLocation::NoWriter) => Vec::new(),
            Some(WriterLocation::Local) | None => self.directory().candidates(shard.0),
        }
    }
}
