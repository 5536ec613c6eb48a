//! Reads and rejections, which wait until the state that they saw is durable.

use super::Sequencer;
use crate::inbox::READS_MAX;
use crate::reads::{DeferredReply, StateRead};
use ledger::{Archive, Height};

/// The number of waiting reads at which the sequencer starts to drop abandoned ones.
pub(super) const ABANDONED_READ_SWEEP_MIN: usize = 1_024;

impl<A: Archive> Sequencer<A> {
    /// Serves a read from the current state: immediately if everything it saw is durable, otherwise with its
    /// block.
    pub fn serve_read(&mut self, read: StateRead) {
        if read.needs_block_boundary() && self.open_block_has_entries() {
            self.block_boundary_reads.push(read);
            return;
        }
        let state_height = Height(self.open_block.height.0 - 1);
        let (response, required_height) = read.execute(
            &mut self.state,
            &self.history,
            &self.account_change_heights,
            state_height,
        );
        self.send_after_height(required_height, response);
    }

    /// Sends a reply once everything applied so far is durable.
    pub(super) fn send_when_durable(&mut self, response: DeferredReply) {
        let last_applied_height =
            Height(self.open_block.height.0 - u64::from(!self.open_block_has_entries()));
        self.send_after_height(last_applied_height, response);
    }

    /// Sends a reply once the block at `required_height` is durable.
    fn send_after_height(&mut self, required_height: Height, response: DeferredReply) {
        if required_height <= self.durable_height {
            response.send();
        } else if self.committing_height == Some(required_height) {
            self.reads_in_flight.push_back(response);
        } else {
            self.open_block.reads.push(response);
        }
    }

    /// How many reads wait for a block to become durable.
    pub fn reads_waiting(&self) -> usize {
        self.reads_held_by_sequencer() + self.committing_block_reads
    }

    /// The waiting reads, excluding those attached to the block that is being committed.
    fn reads_held_by_sequencer(&self) -> usize {
        self.open_block.reads.len() + self.reads_in_flight.len() + self.block_boundary_reads.len()
    }

    /// Drops abandoned reads once many are waiting, which happens when a commit is slow and clients time out
    /// and retry. It scans all waiting reads, so call it once per step.
    pub fn drop_abandoned_reads(&mut self) {
        if self.reads_held_by_sequencer() < self.next_sweep_at_reads {
            return;
        }
        self.open_block.reads.retain(|response| !response.is_abandoned());
        self.reads_in_flight.retain(|response| !response.is_abandoned());
        self.block_boundary_reads.retain(|read| !read.is_abandoned());
        self.next_sweep_at_reads =
            (2 * self.reads_held_by_sequencer()).clamp(ABANDONED_READ_SWEEP_MIN, READS_MAX);
    }
}
