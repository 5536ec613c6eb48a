//! One process of a cluster node, split into its real parts so that each can be stepped. This module only
//! reproduces the order in which `Node::deliver_block` and `Node::promote` call them; every decision is made by the
//! node's own code.

use super::journal::{FakeJournal, decrypt_block, is_would_block};
use super::reader::FakeReader;
use super::world::NODES;
use crossbeam_channel::{Receiver, Sender};
use history::Unthrottled;
use journal::{Block, BlockReader, Head, Journal, Term, WriterId};
use ledger::Height;
use node::parts::{
    BackgroundJob, BackgroundQueues, BackgroundWorker, Batch, Follower, FollowerStep, IndexerLoop,
    IndexerMessage, Promotion, Recovered, Sequencer, SequencerLoop, SequencerStep, SharedState,
    publish_durable_block,
};
use node::{Clock, DataLayout, NodeError, NodeOptions};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use storage::{KeyRing, Storage};

/// The state that only a writer has.
pub struct WriterState {
    sequencer: SequencerLoop,
    journal: Box<dyn Journal>,
    term: Term,
    sealed_batch: Option<Batch>,
    durable_batch: Option<(Head, Batch)>,
    /// This term's encrypted blocks, for followers.
    term_blocks: BTreeMap<u64, Arc<[u8]>>,
}

/// A node's current role.
pub enum Role {
    /// A follower. During a `takeover` of the journal, it accepts no blocks from other sources.
    Following {
        follower: Box<Follower>,
        /// The promotion in progress, with its election term.
        takeover: Option<(u64, WriterId, Box<FakeJournal>)>,
    },
    Writing(Box<WriterState>),
    /// A placeholder while a step has taken the role out.
    Changing,
}

pub struct NodeProcess {
    /// Inbox and counters.
    pub shared: Arc<SharedState>,
    pub role: Role,
    /// The last block that the node received.
    pub last_received_head: Head,
    /// The journal as a follower sees it.
    pub journal_reader: Arc<FakeReader>,
    /// Every write acknowledged before this time has been applied on this node.
    pub fresh_as_of: Option<u64>,
    /// When the node asked the writer for its height.
    pub height_requested_at: Option<u64>,
    /// The time of that request and the height that the writer returned.
    pub writer_height: Option<(u64, Height)>,
    /// Which nodes' clocks have been sampled.
    pub clocks_sampled: [bool; NODES],
    /// The election term for which the node claimed the journal. It writes once it has applied all earlier
    /// blocks.
    pub claimed_term: Option<u64>,
    /// Whether the election confirmed this node as the writer after that claim.
    pub is_confirmed: bool,
    keys: KeyRing,
    background: BackgroundWorker,
    indexer: IndexerLoop,
    to_indexer: Sender<IndexerMessage>,
    indexer_messages: Receiver<IndexerMessage>,
    to_background: BackgroundQueues,
    jobs: Receiver<BackgroundJob>,
}

impl NodeProcess {
    /// Starts as a follower from the recovered state.
    pub fn start(
        storage: Arc<dyn Storage>,
        options: &NodeOptions,
        recovered: Recovered,
        journal_reader: Arc<FakeReader>,
        keys: KeyRing,
    ) -> Self {
        let shared = Arc::new(SharedState::new(options, &recovered));
        shared.inbox.set_follower(true);
        let (to_indexer, indexer_messages) = crossbeam_channel::unbounded();
        let (merges, jobs) = crossbeam_channel::unbounded();
        let reader = recovered.history_reader.clone();
        let sequencer = Sequencer::new(
            recovered.state,
            recovered.history_reader,
            recovered.head.height,
            recovered.last_snapshot,
            options,
        );
        Self {
            role: Role::Following {
                follower: Box::new(Follower::new(sequencer, reader)),
                takeover: None,
            },
            last_received_head: recovered.head,
            journal_reader,
            fresh_as_of: None,
            height_requested_at: None,
            writer_height: None,
            clocks_sampled: [false; NODES],
            claimed_term: None,
            is_confirmed: false,
            background: BackgroundWorker {
                storage,
                snapshot_directory: DataLayout::new(options).snapshots,
                keys: keys.clone(),
            },
            keys,
            indexer: IndexerLoop::new(recovered.history_writer),
            shared,
            to_indexer,
            indexer_messages,
            to_background: BackgroundQueues {
                flushes: merges.clone(),
                merges,
            },
            jobs,
        }
    }

    /// Whether the node is the writer.
    pub fn is_writer(&self) -> bool {
        matches!(self.role, Role::Writing(_))
    }

    /// Whether the node currently accepts another writer's blocks.
    pub fn accepts_blocks(&self) -> bool {
        matches!(self.role, Role::Following { takeover: None, .. })
    }

    /// The last block that is applied.
    pub fn height(&self) -> Height {
        *self.shared.durable_height.borrow()
    }

    /// One of this writer's blocks in encrypted form.
    pub fn encrypted_block(&self, height: Height) -> Option<Arc<[u8]>> {
        match &self.role {
            Role::Writing(writer_state) => writer_state.term_blocks.get(&height.0).cloned(),
            _ => None,
        }
    }

    /// As [`node::Node::deliver_block`].
    pub fn supply(&mut self, block: Block) -> Result<bool, NodeError> {
        let height = block.height;
        let matches_chain = match height.0.checked_sub(self.last_received_head.height.0) {
            Some(1) => block.previous_hash == self.last_received_head.hash,
            Some(0) => block.hash == self.last_received_head.hash,
            None => true,
            Some(_) => false,
        };
        if !matches_chain {
            return Err(NodeError::BrokenChain { height });
        }
        let is_new = height > self.last_received_head.height;
        if is_new {
            self.last_received_head = Head::from_block(&block);
            self.shared.inbox.enqueue_block(block);
        }
        Ok(is_new)
    }

    /// Polls the journal once and supplies the new final blocks.
    pub fn catch_up(&mut self) -> Result<u64, NodeError> {
        self.journal_reader.poll()?;
        let reader = self.journal_reader.clone();
        let mut new_blocks = 0;
        for block in reader.scan(Height(self.last_received_head.height.0 + 1)).take(16) {
            new_blocks += u64::from(self.supply(block?)?);
        }
        Ok(new_blocks)
    }

    /// Runs one step of the follower or sequencer loop.
    pub fn step(&mut self, clock: &dyn Clock) -> Result<(), NodeError> {
        match std::mem::replace(&mut self.role, Role::Changing) {
            Role::Following {
                mut follower,
                takeover,
            } => {
                let step = follower.step(&self.shared, &self.to_indexer, Some(Duration::ZERO))?;
                self.role = match step {
                    FollowerStep::Promoted(Promotion { journal, term }) => {
                        self.shared.inbox.set_follower(false);
                        Role::Writing(Box::new(WriterState {
                            sequencer: follower.into_sequencer(),
                            journal,
                            term,
                            sealed_batch: None,
                            durable_batch: None,
                            term_blocks: BTreeMap::new(),
                        }))
                    }
                    _ => Role::Following { follower, takeover },
                };
            }
            Role::Writing(mut writer_state) => {
                let SequencerStep { batch, .. } =
                    writer_state
                        .sequencer
                        .step(&self.shared, clock, Some(Duration::ZERO))?;
                if batch.is_some() {
                    assert!(
                        writer_state.sealed_batch.is_none() && writer_state.durable_batch.is_none(),
                        "at most one block is in flight"
                    );
                    writer_state.sealed_batch = batch;
                }
                self.role = Role::Writing(writer_state);
            }
            Role::Changing => unreachable!("a step restores the role or ends the process"),
        }
        Ok(())
    }

    /// Starts or polls the append of the sealed block, and returns the block once it is final.
    /// `replies_early` enables the canary that sends replies too soon.
    pub fn commit(&mut self, replies_early: bool) -> Result<Option<Block>, NodeError> {
        let Role::Writing(writer_state) = &mut self.role else {
            return Ok(None);
        };
        let Some(batch) = &mut writer_state.sealed_batch else {
            return Ok(None);
        };
        if replies_early {
            batch.send_replies();
        }
        match writer_state.journal.append(writer_state.term, &mut batch.draft) {
            Ok(head) => {
                let encrypted: Arc<[u8]> = writer_state
                    .journal
                    .last_encrypted_block()
                    .expect("the block was just sealed")
                    .into();
                writer_state.durable_batch = writer_state.sealed_batch.take().map(|batch| (head, batch));
                let block = decrypt_block(&self.keys, &encrypted);
                writer_state.term_blocks.insert(head.height.0, encrypted);
                Ok(Some(block))
            }
            Err(error) if is_would_block(&error) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Sends the final block's replies and hands it to the indexer.
    pub fn announce(&mut self) {
        if let Role::Writing(writer_state) = &mut self.role
            && let Some((head, batch)) = writer_state.durable_batch.take()
        {
            publish_durable_block(head, batch, &self.to_indexer, &self.shared);
        }
    }

    /// Starts to take over the journal, like [`node::Node::promote`].
    pub fn begin_promotion(&mut self, revision: u64, writer: WriterId, journal: FakeJournal) {
        if let Role::Following { takeover, .. } = &mut self.role {
            *takeover = Some((revision, writer, Box::new(journal)));
        }
    }

    /// Runs one step of the takeover. Once the term has begun, returns the chain from `from` to the head.
    pub fn step_promotion(
        &mut self,
        clock: &dyn Clock,
        from: Height,
    ) -> Result<Option<Vec<Block>>, NodeError> {
        let Role::Following { takeover, .. } = &mut self.role else {
            return Ok(None);
        };
        let Some((revision, writer, mut journal)) = takeover.take() else {
            return Ok(None);
        };
        match journal.begin_term(writer, clock.now()) {
            Ok(term) => {
                let chain = journal.blocks_from(from);
                let (reader, head) = (journal.reader(), journal.head());
                for block in reader.scan(Height(self.last_received_head.height.0 + 1)) {
                    self.supply(block?)?;
                }
                if self.last_received_head != head {
                    return Err(NodeError::BrokenChain { height: head.height });
                }
                // A later step completes the promotion.
                self.shared.inbox.request_promotion(Promotion { journal, term });
                self.claimed_term = Some(revision);
                Ok(Some(chain))
            }
            Err(error) if is_would_block(&error) => {
                *takeover = Some((revision, writer, journal));
                Ok(None)
            }
            Err(error) => Err(error.into()),
        }
    }

    /// The election term of the takeover in progress.
    pub fn takeover_term(&self) -> Option<u64> {
        match &self.role {
            Role::Following {
                takeover: Some((revision, ..)),
                ..
            } => Some(*revision),
            _ => None,
        }
    }

    /// Aborts the takeover in progress.
    pub fn abort_promotion(&mut self) {
        if let Role::Following { takeover, .. } = &mut self.role
            && let Some((_, _, mut journal)) = takeover.take()
        {
            journal.abort();
        }
    }

    /// Handles one indexer message, or else runs one background job.
    pub fn step_indexer(&mut self) -> Result<(), NodeError> {
        if let Ok(message) = self.indexer_messages.try_recv() {
            self.indexer
                .handle_message(message, &self.to_background, &self.shared)?;
        } else if let Ok(job) = self.jobs.try_recv()
            && let Some(completion) = self.background.run_one(job, &Unthrottled)?
        {
            self.to_indexer
                .send(completion)
                .expect("this struct also owns the receiver");
        }
        Ok(())
    }
}
