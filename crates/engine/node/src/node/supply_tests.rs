//! Tests for followers with a full disk or a lagging index, and for writer liveness inferred from supplied
//! blocks.

use super::Node;
use crate::clock::Clock;
use crate::shared::INDEX_BACKLOG_MAX;
use crate::{NodeError, NodeOptions, RecoverySource};
use journal::{
    AppendError, Block, BlockDecryptor, BlockEncryptor, BlockReader, BlockScan, Draft, Head, Journal,
    JournalError, ShardId, Term, WriterId, epoch_draft,
};
use ledger::{Height, TimestampNs};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use storage::{DataKey, KeyId, KeyRing};

const TIMEOUT: Duration = Duration::from_secs(60);

/// An in-memory chain in which each block has its own term.
#[derive(Clone)]
struct MemoryChain {
    keys: KeyRing,
    blocks: Arc<Mutex<Vec<Block>>>,
}

impl MemoryChain {
    fn new() -> Self {
        Self {
            keys: KeyRing::new(DataKey::new(KeyId(1), [7; 32])),
            blocks: Arc::default(),
        }
    }

    fn append_block(&self, now: TimestampNs) -> Block {
        let last = self.last_block();
        let head = last.as_ref().map(Head::from_block).unwrap_or_default();
        let term = Term {
            epoch: head.epoch + 1,
            writer: WriterId(u128::from(head.epoch) + 1),
        };
        let mut encrypted = Vec::new();
        let draft = epoch_draft(now, last.as_ref());
        let header = BlockEncryptor::new(&self.keys, ShardId(0)).encrypt(&head, term, &draft, &mut encrypted);
        let ciphertext = &mut encrypted[journal::HEADER_BYTES..];
        let block = BlockDecryptor::new(self.keys.clone())
            .decrypt(&header, ciphertext)
            .unwrap();
        self.blocks.lock().unwrap().push(block.clone());
        block
    }

    fn last_block(&self) -> Option<Block> {
        self.blocks.lock().unwrap().last().cloned()
    }
}

impl BlockReader for MemoryChain {
    fn head(&self) -> Height {
        Height(self.blocks.lock().unwrap().len() as u64)
    }

    fn read(&self, height: Height) -> Result<Block, JournalError> {
        let index = (height.0 as usize).checked_sub(1);
        let block = index.and_then(|index| self.blocks.lock().unwrap().get(index).cloned());
        let head = self.head();
        block.ok_or(JournalError::NoBlock { height, head })
    }

    fn scan(&self, from: Height) -> BlockScan<'_> {
        let blocks = self.blocks.lock().unwrap().clone();
        Box::new(blocks.into_iter().skip(from.0 as usize - 1).map(Ok))
    }
}

/// A journal that begins a term on the chain and then calls `on_term_begun`.
struct HookedJournal<F> {
    chain: MemoryChain,
    on_term_begun: F,
    /// The head after the term began, regardless of later appends by others.
    head: Head,
}

impl<F: FnMut() + Send> Journal for HookedJournal<F> {
    fn head(&self) -> Head {
        self.head
    }

    fn begin_term(&mut self, _: WriterId, now: TimestampNs) -> Result<Term, AppendError> {
        let block = self.chain.append_block(now);
        self.head = Head::from_block(&block);
        let Block { epoch, writer, .. } = block;
        (self.on_term_begun)();
        Ok(Term { epoch, writer })
    }

    fn append(&mut self, _: Term, _: &mut Draft) -> Result<Head, AppendError> {
        unreachable!("these tests never append")
    }

    fn reader(&self) -> Arc<dyn BlockReader> {
        Arc::new(self.chain.clone())
    }
}

fn start_follower(chain: &MemoryChain, directory: &tempfile::TempDir) -> Node {
    let options = NodeOptions {
        disk_reserve_bytes: 0,
        ..NodeOptions::new(directory.path())
    };
    let source = RecoverySource::from_reader(Arc::new(chain.clone()), chain.keys.clone()).unwrap();
    Node::follow(&options, &source, Arc::new(|| ()), |_, _| {}).unwrap()
}

/// Simulates a full disk, which makes unflushed parts of the index pile up in memory.
fn set_index_behind(node: &Node, is_behind: bool) {
    let shared = &node.inner.shared;
    let backlog = if is_behind { INDEX_BACKLOG_MAX + 1 } else { 0 };
    shared.index_backlog.store(backlog, Ordering::Relaxed);
    shared.inbox.recycle_outcomes(&mut Vec::new(), true);
}

fn eventually(description: &str, condition: impl Fn() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    while !condition() {
        assert!(Instant::now() < deadline, "{description}");
        std::thread::yield_now();
    }
}

fn promote(
    node: &Node,
    chain: &MemoryChain,
    on_term_begun: impl FnMut() + Send + 'static,
) -> Result<Term, NodeError> {
    let (chain, head) = (chain.clone(), Head::default());
    node.promote(Box::new(HookedJournal {
        chain,
        on_term_begun,
        head,
    }))
}

fn assert_rejected_as_full(result: Result<Term, NodeError>) {
    let error = result.expect_err("the node cannot write");
    assert!(error.is_transient(), "{error}");
    assert!(
        matches!(error, NodeError::Append(AppendError::Full(_))),
        "{error}"
    );
}

#[test]
fn follower_with_lagging_index_reports_its_height_and_rejects_promotion() {
    let (chain, directory) = (MemoryChain::new(), tempfile::tempdir().unwrap());
    let node = start_follower(&chain, &directory);
    assert!(node.can_write());
    set_index_behind(&node, true);
    assert!(!node.can_write());
    let blocks: Vec<Block> = (1..=200).map(|at| chain.append_block(TimestampNs(at))).collect();
    std::thread::scope(|scope| {
        scope.spawn(|| {
            blocks
                .iter()
                .for_each(|block| node.deliver_block(block.clone()).unwrap())
        });
        eventually("blocks are accepted up to the queue limit", || {
            node.last_received_height() >= Height(64)
        });
        // The supplier is blocked, or soon will be, without blocking anyone else.
        assert!(node.last_received_height() < Height(200));
        assert_rejected_as_full(promote(&node, &chain, || unreachable!("no term begins")));
        set_index_behind(&node, false);
    });
    eventually("all are applied", || node.status().height == Height(200));
    promote(&node, &chain, || ()).unwrap();
    assert!(!node.status().is_follower);
    node.stop();
}

#[test]
fn promotion_gives_up_when_the_index_stalls_and_can_be_retried() {
    let (chain, directory) = (MemoryChain::new(), tempfile::tempdir().unwrap());
    let node = start_follower(&chain, &directory);
    (1..=3).for_each(|at| drop(chain.append_block(TimestampNs(at))));
    let stalled_node = node.clone();
    assert_rejected_as_full(promote(&node, &chain, move || {
        set_index_behind(&stalled_node, true)
    }));
    assert!(node.status().is_follower, "the node is still a follower");
    set_index_behind(&node, false);
    eventually("all are applied", || node.status().height == Height(4));
    node.deliver_block(chain.append_block(TimestampNs(5))).unwrap();
    promote(&node, &chain, || ()).unwrap();
    assert_eq!(node.last_received_height(), Height(6));
    assert!(matches!(
        promote(&node, &chain, || unreachable!("no term begins")),
        Err(NodeError::NotFollowing)
    ));
    node.stop();
}

#[test]
fn promotion_overtaken_by_a_newer_term_steps_down() {
    let (chain, directory) = (MemoryChain::new(), tempfile::tempdir().unwrap());
    let node = start_follower(&chain, &directory);
    node.deliver_block(chain.append_block(TimestampNs(1))).unwrap();
    let (rival_chain, follower) = (chain.clone(), node.clone());
    let overtaken = promote(&node, &chain, move || {
        let own_term_block = rival_chain.last_block().unwrap();
        for block in [own_term_block, rival_chain.append_block(TimestampNs(3))] {
            follower.deliver_block(block).unwrap();
        }
    });
    let error = overtaken.expect_err("another node is the writer");
    assert!(
        matches!(error, NodeError::Append(AppendError::SteppedDown)),
        "{error}"
    );
    assert!(node.status().is_follower);
    node.deliver_block(chain.append_block(TimestampNs(4))).unwrap();
    eventually("the node keeps following", || node.status().height == Height(4));
    node.stop();
}

#[test]
fn old_blocks_do_not_show_that_the_writer_is_alive() {
    let (chain, directory) = (MemoryChain::new(), tempfile::tempdir().unwrap());
    let node = start_follower(&chain, &directory);
    node.deliver_block(chain.append_block(TimestampNs(1))).unwrap();
    eventually("the block is applied", || node.status().height == Height(1));
    assert!(node.last_append_at().is_none(), "an old block is only catch-up");
    node.deliver_block(chain.append_block(node.clock().now()))
        .unwrap();
    assert!(node.last_append_at().is_some());
    node.stop();
}

/// A node that is cut off from the writer finds the last block in the journal later, when the writer may be
/// dead.
#[test]
fn late_block_shows_that_the_writer_was_alive_at_its_creation_time() {
    let (chain, directory) = (MemoryChain::new(), tempfile::tempdir().unwrap());
    let node = start_follower(&chain, &directory);
    // One attempt suffices unless the machine stalls until the block is too old.
    eventually("a block is accepted while it is fresh", || {
        let delivery_started_at = Instant::now();
        let created_at = node.clock().now().0 - 400_000_000;
        node.deliver_block(chain.append_block(TimestampNs(created_at)))
            .unwrap();
        let last_append = node.last_append_at();
        assert!(
            last_append.is_none_or(|at| at < delivery_started_at),
            "the creation time counts, not the arrival time"
        );
        last_append.is_some()
    });
    node.stop();
}
