//! A block on its way from the sequencer to the journal.

use crate::Reply;
use crate::reads::DeferredReply;
use crate::reply::{BlockTimes, ReplySender};
use access_state::Access;
use controls_state::Controls;
use journal::Draft;
use ledger::{Height, Outcome, RowNumber, TimestampNs};
use records::Records;
use shards::{Envelope, Placement};
use state::Snapshot;

/// A block to be committed, with everything that waits for it.
pub struct Batch {
    /// The height that the block will have.
    pub height: Height,
    /// The contents to append to the journal.
    pub draft: Draft,
    /// The outcomes to add to the history index.
    pub outcomes: Vec<Outcome>,
    /// The replies to send once the block is durable.
    pub replies: Vec<(ReplySender, Reply)>,
    /// Reads that saw this block's state.
    pub reads: Vec<DeferredReply>,
    /// The state after this block, if a snapshot is due.
    pub snapshot: Option<Snapshot>,
    /// Next row of history after this block.
    pub next_row: RowNumber,
    /// The access-control state after this block, if it changed.
    pub access: Option<Access>,
    /// The documents and refunds after this block, if they changed.
    pub records: Option<Records>,
    /// The controls after this block, if they changed.
    pub controls: Option<Controls>,
    /// The placement after this block, if it changed.
    pub placement: Option<Placement>,
    /// The messages to other shards that may be sent once the block is durable.
    pub outgoing: Vec<Envelope>,
    /// Whether an entry commits audit records.
    pub has_audit_records: bool,
    /// The timestamp of the first entry. The draft loses it when it is appended.
    pub first_timestamp: TimestampNs,
    /// Commit timings, set once the block is durable.
    pub times: Option<BlockTimes>,
}

impl Batch {
    pub(super) fn empty(height: Height, mut draft: Draft, rules_version: u32) -> Self {
        assert!(draft.is_empty(), "a recycled draft is cleared");
        draft.set_rules_version(rules_version);
        Self {
            height,
            draft,
            outcomes: Vec::new(),
            replies: Vec::new(),
            reads: Vec::new(),
            snapshot: None,
            next_row: RowNumber(0),
            access: None,
            records: None,
            controls: None,
            placement: None,
            outgoing: Vec::new(),
            has_audit_records: false,
            first_timestamp: TimestampNs(0),
            times: None,
        }
    }

    /// Sends all replies in order. Call it only once the block is durable.
    pub fn send_replies(&mut self) {
        for (mut sender, reply) in self.replies.drain(..) {
            sender.times.block = self.times;
            // If the client has gone away, its result is still in the journal.
            sender.send(Ok(reply));
        }
        for response in self.reads.drain(..) {
            response.send();
        }
    }
}
