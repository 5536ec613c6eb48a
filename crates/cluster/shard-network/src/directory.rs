//! Where the nodes of each shard are. Every node reports to the writer of shard 0, and gets all reports in return.
//!
//! Addresses are never journaled, and a process that shard 0 refuses is not recorded. A node keeps
//! what it knows while shard 0 is down.

use crate::marks::Mark;
use serde::{Deserialize, Serialize};
use std::time::{Duration, Instant};

/// A node counts as running for this long after its last report.
pub(crate) const RUNNING_FOR: Duration = Duration::from_secs(3);
/// A silent node is forgotten after this long, if its shard has a running one.
const FORGET_AFTER: Duration = Duration::from_secs(60);

/// What a node reports about itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardNode {
    pub shard: u32,
    /// The node's name in its cluster, or its address.
    pub name: String,
    /// `host:port`.
    pub address: String,
    pub is_writer: bool,
    /// The revision of the key file that it has loaded. Earlier releases send none.
    #[serde(default)]
    pub key_revision: String,
    /// A writer's last final block. Earlier releases send none.
    pub mark: Option<Mark>,
}

#[derive(Debug, Default)]
pub(crate) struct Directory(Vec<Entry>);

#[derive(Debug)]
struct Entry {
    node: ShardNode,
    /// `None` for an address from the configuration that has not reported yet.
    reported_at: Option<Instant>,
    /// Whether the last call to it found the writer. `None` if there was none since its report changed.
    was_writer: Option<bool>,
    is_configured: bool,
}

impl Entry {
    fn has_reported_within(&self, period: Duration, now: Instant) -> bool {
        self.reported_at.is_some_and(|at| now.duration_since(at) < period)
    }
}

impl Directory {
    pub(crate) fn new(first_shard: &[String]) -> Self {
        let entry = |address: &String| Entry {
            node: ShardNode {
                shard: 0,
                name: address.clone(),
                address: address.clone(),
                is_writer: false,
                key_revision: String::new(),
                mark: None,
            },
            reported_at: None,
            was_writer: None,
            is_configured: true,
        };
        Self(first_shard.iter().map(entry).collect())
    }

    pub(crate) fn record(&mut self, node: ShardNode, now: Instant) {
        let is_obsolete = |it: &Entry| {
            it.node.shard == node.shard && !it.is_configured && !it.has_reported_within(FORGET_AFTER, now)
        };
        self.0.retain(|it| !is_obsolete(it));
        match self.0.iter_mut().find(|it| it.node.address == node.address) {
            Some(entry) => {
                entry.was_writer = entry
                    .was_writer
                    .filter(|was_writer| *was_writer == node.is_writer);
                (entry.node, entry.reported_at) = (node, Some(now));
            }
            None => self.0.push(Entry {
                node,
                reported_at: Some(now),
                was_writer: None,
                is_configured: false,
            }),
        }
    }

    /// Records whether a call to this address has reached a writer.
    pub(crate) fn record_call(&mut self, address: &str, was_writer: bool) {
        if let Some(entry) = self.0.iter_mut().find(|it| it.node.address == address) {
            entry.was_writer = Some(was_writer);
        }
    }

    /// The nodes of a shard, with its most likely writer first.
    pub(crate) fn candidates(&self, shard: u32) -> Vec<ShardNode> {
        let mut entries: Vec<_> = self.0.iter().filter(|it| it.node.shard == shard).collect();
        let rank = |it: &&Entry| (it.was_writer.unwrap_or(it.node.is_writer), it.reported_at);
        entries.sort_by_key(|it| std::cmp::Reverse(rank(it)));
        entries.into_iter().map(|it| it.node.clone()).collect()
    }

    /// The nodes that have reported in the last seconds.
    pub(crate) fn running(&self, now: Instant) -> Vec<ShardNode> {
        let running = self
            .0
            .iter()
            .filter(|it| it.has_reported_within(RUNNING_FOR, now));
        running.map(|it| it.node.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(port: u16, is_writer: bool) -> ShardNode {
        ShardNode {
            shard: 1,
            name: port.to_string(),
            address: format!("127.0.0.1:{port}"),
            is_writer,
            key_revision: String::new(),
            mark: None,
        }
    }

    #[test]
    fn calls_find_a_new_writer_without_shard_0_and_removed_nodes_are_forgotten() {
        let (mut directory, start) = (Directory::new(&["127.0.0.1:9".to_owned()]), Instant::now());
        let order =
            |directory: &Directory| Vec::from_iter(directory.candidates(1).into_iter().map(|it| it.name));
        directory.record(node(1, false), start);
        directory.record(node(2, true), start);
        assert_eq!(order(&directory), ["2", "1"]);
        directory.record_call("127.0.0.1:2", false);
        directory.record_call("127.0.0.1:1", true);
        assert_eq!(order(&directory), ["1", "2"]);
        assert_eq!(directory.running(start + RUNNING_FOR), []);
        directory.record(node(1, true), start + FORGET_AFTER);
        assert_eq!(order(&directory), ["1"]);
        assert_eq!(directory.candidates(0).len(), 1);
    }
}
