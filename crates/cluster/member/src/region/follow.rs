//! Supplies a node outside the home region with blocks from its own region's PostgreSQL.
//!
//! That copy can hold blocks that a failover discards. The node therefore applies blocks only up to one whose hash
//! the writer has confirmed, and that the writer reports as safe from an automatic failover.

use super::Region;
use election::BootTime;
use journal::{BlockHash, BlockReader};
use journal_postgres::PostgresReader;
use ledger::Height;
use node::{Node, NodeError};
use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

/// About a minute of confirmations. A copy that lags further advances in larger steps.
const CONFIRMATIONS_MAX: usize = 256;
const APPLY_POLL_INTERVAL: Duration = Duration::from_millis(2);

/// The writer's last block at some time.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Confirmation {
    /// Every write that was acknowledged before this time is in that block or an earlier one.
    pub(crate) as_of: BootTime,
    pub(crate) height: Height,
    pub(crate) hash: BlockHash,
}

/// The confirmations that the node has not reached yet, oldest first.
#[derive(Default)]
pub(crate) struct Confirmations(Mutex<VecDeque<Confirmation>>);

impl Confirmations {
    pub(crate) fn push(&self, confirmation: Confirmation) {
        let mut queue = self.lock();
        // Later ones at the same height are superseded. Higher ones are from a home that has lost those blocks.
        queue.retain(|earlier| earlier.height < confirmation.height);
        queue.truncate(CONFIRMATIONS_MAX - 1);
        queue.push_back(confirmation);
    }

    fn newest_up_to(&self, height: Height) -> Option<Confirmation> {
        self.lock().iter().rfind(|it| it.height <= height).copied()
    }

    fn remove_through(&self, reached: Confirmation) {
        self.lock().retain(|it| it.as_of > reached.as_of);
    }

    fn lock(&self) -> MutexGuard<'_, VecDeque<Confirmation>> {
        self.0.lock().expect("the confirmations' mutex is not poisoned")
    }
}

/// Advances the node to the newest confirmation that its region holds. Returns false if there is one, but the
/// server that is being read has not reached it.
pub(crate) fn catch_up(node: &Node, reader: &PostgresReader, region: &Region) -> Result<bool, NodeError> {
    let (confirmations, head) = (&region.confirmations, node.last_received_head());
    let Some(mut target) = confirmations.newest_up_to(node.publishable_height()) else {
        return Ok(true);
    };
    if target.height < head.height {
        confirmations.remove_through(target);
        return Ok(true);
    }
    if (target.height, target.hash) != (head.height, head.hash) {
        match confirmations.newest_up_to(reader.visible_height()?.min(target.height)) {
            Some(held) if reader.contains_final_block(held.height, held.hash)? => target = held,
            _ => return Ok(false),
        }
        let missing = target.height.0.saturating_sub(head.height.0) as usize;
        for block in reader.scan(Height(head.height.0 + 1)).take(missing) {
            node.deliver_block(block?)?;
        }
    }
    confirmations.remove_through(target);
    let head = node.last_received_head();
    if head.height == target.height {
        if head.hash != target.hash {
            return Err(NodeError::BrokenChain { height: head.height });
        }
        while node.status().height < head.height && !node.is_stopping() {
            std::thread::sleep(APPLY_POLL_INTERVAL);
        }
        region.freshness.record(target.as_of);
    }
    Ok(true)
}
