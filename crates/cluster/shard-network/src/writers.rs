//! Which process is the writer of each added shard, as the writer of shard 0 decides it from their reports.
//!
//! A process succeeds another only if it started with every block that the other has reported. A writer adds a block
//! every second, so a copy of a running shard falls behind, and so does a process that has a successor.

use crate::directory::{RUNNING_FOR, ShardNode};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// A standalone writer must be silent for this long before a process at another address succeeds it.
const SUCCESSION_DELAY: Duration = Duration::from_secs(2);

/// Why a process may not write for its shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "snake_case")]
pub enum WriterRefusal {
    #[error("its data directory is a copy")]
    CopiedDirectory,
    #[error("it is a test restore, and no other shard of that restore has reported")]
    LoneRehearsal,
    #[error("it and shard 0 do not come from the same restore")]
    OtherRestore,
    #[error("it lacks blocks that another writer of the shard has written")]
    Superseded,
    #[error("the shard's previous writer may still be running at another address")]
    PredecessorMayRun,
    #[error("another process serves as shard 0 for the other shards")]
    Replaced,
}

impl WriterRefusal {
    /// Whether it holds until the process ends, whatever other processes do.
    pub(crate) fn is_lasting(self) -> bool {
        !matches!(self, Self::OtherRestore | Self::PredecessorMayRun)
    }
}

/// What a writer adds to its report.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Claim {
    /// A random number for each start.
    pub process: u64,
    /// See [`node::WriterHeights`].
    pub start_height: u64,
    pub required_height: u64,
    /// Whether a cluster has elected it, so that the journal has fenced its predecessor.
    pub is_elected: bool,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Admitted,
    /// The previous writer may still be running.
    Undecided,
    Refused(WriterRefusal),
}

struct Writer {
    claim: Claim,
    address: String,
    reported_at: Instant,
}

#[derive(Default)]
pub(crate) struct Writers {
    admitted: BTreeMap<u32, Writer>,
    /// By shard and address, with the time of the last report.
    refused: BTreeMap<(u32, String), (WriterRefusal, Instant)>,
}

impl Writers {
    /// The address of the writer that must have stopped before this claim is admitted.
    pub(crate) fn predecessor(&self, node: &ShardNode, claim: Claim) -> Option<String> {
        let writer = self.admitted.get(&node.shard)?;
        let is_unfenced = !claim.is_elected && writer.address != node.address;
        let has_its_blocks = (1..=claim.start_height).contains(&writer.claim.required_height);
        (is_unfenced && has_its_blocks).then(|| writer.address.clone())
    }

    /// `stopped` is an address at which the shard was just found to have no writer.
    pub(crate) fn judge(
        &mut self,
        node: &ShardNode,
        claim: Claim,
        stopped: Option<&str>,
        now: Instant,
    ) -> Verdict {
        if let Some(writer) = self.admitted.get(&node.shard)
            && writer.claim.process != claim.process
        {
            if claim.start_height < writer.claim.required_height {
                return Verdict::Refused(WriterRefusal::Superseded);
            }
            let is_silent = now.duration_since(writer.reported_at) >= SUCCESSION_DELAY;
            if !is_silent && !claim.is_elected && writer.address != node.address {
                return Verdict::Undecided;
            }
            if self
                .predecessor(node, claim)
                .is_some_and(|it| Some(it.as_str()) != stopped)
            {
                return Verdict::Refused(WriterRefusal::PredecessorMayRun);
            }
        }
        let writer = Writer {
            claim,
            address: node.address.clone(),
            reported_at: now,
        };
        self.admitted.insert(node.shard, writer);
        Verdict::Admitted
    }

    /// Returns whether the process was not listed yet.
    pub(crate) fn record_refusal(&mut self, node: &ShardNode, refusal: WriterRefusal, now: Instant) -> bool {
        self.refused
            .insert((node.shard, node.address.clone()), (refusal, now))
            .is_none()
    }

    /// The shard and a description of each refused process that still reports.
    pub(crate) fn refused(&mut self, now: Instant) -> Vec<(u32, String)> {
        self.refused
            .retain(|_, (_, at)| now.duration_since(*at) < RUNNING_FOR);
        let refused = self.refused.iter();
        refused
            .map(|((shard, address), (reason, _))| (*shard, format!("{address}: {reason}")))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::Verdict::{Admitted, Undecided};
    use super::*;

    #[test]
    fn only_a_process_with_every_reported_block_succeeds_a_writer() {
        const REFUSED: Verdict = Verdict::Refused(WriterRefusal::Superseded);
        let (mut writers, start) = (Writers::default(), Instant::now());
        #[rustfmt::skip]
        let reports = [
            ("the first writer", 0, 1, "a", 0..10, false, Admitted),
            ("a fresh clone", 0, 2, "b", 10..11, false, Undecided),
            ("the writer goes on", 1, 1, "a", 0..11, false, Admitted),
            ("the clone during an outage", 9, 2, "b", 10..20, false, REFUSED),
            ("a restart at a new address", 9, 3, "c", 11..12, false, Admitted),
            ("a restart in place", 9, 4, "c", 12..13, false, Admitted),
            ("a failover", 9, 5, "d", 14..15, true, Admitted),
            ("a clone while the writer is cut off", 15, 6, "e", 15..16, false, Verdict::Refused(WriterRefusal::PredecessorMayRun)),
            ("the replaced process", 20, 4, "c", 12..30, true, REFUSED),
        ];
        for (case, second, process, address, heights, is_elected, expected) in reports {
            let node = ShardNode {
                shard: 1,
                name: address.to_owned(),
                address: address.to_owned(),
                is_writer: true,
                key_revision: String::new(),
                mark: None,
            };
            let claim = Claim {
                process,
                start_height: heights.start,
                required_height: heights.end,
                is_elected,
            };
            let now = start + Duration::from_secs(second);
            assert_eq!(writers.judge(&node, claim, Some("a"), now), expected, "{case}");
        }
    }
}
