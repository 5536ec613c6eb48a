//! One process of the simulated node, with each of its threads turned into a step. This module only selects
//! which part runs; every decision is made by the node's own code.

use crate::Canary;
use crossbeam_channel::{Receiver, Sender};
use history::{Reader, Unthrottled};
use journal::{AppendError, BlockReader, Head, Journal, Term, WriterId};
use ledger::Amount;
use node::parts::{
    BackgroundJob, BackgroundQueues, BackgroundWorker, Batch, DiskMonitor, IndexerLoop, IndexerMessage,
    OpenJournal, Recovered, Sequencer, SequencerLoop, SequencerStep, SharedState, StorageArea,
    publish_durable_block, run_flushes,
};
use node::{Clock, DataLayout, NodeError, NodeOptions};
use std::sync::Arc;
use std::time::Duration;
use storage::Storage;

pub struct RunningNode {
    /// Inbox and counters.
    pub shared: Arc<SharedState>,
    /// The index as readers see it.
    pub history: Reader,
    /// The journal as readers see it.
    pub block_reader: Arc<dyn BlockReader>,
    sequencer: SequencerLoop,
    journal: Box<dyn Journal>,
    term: Term,
    disk_monitor: DiskMonitor,
    background: BackgroundWorker,
    indexer: IndexerLoop,
    to_indexer: Sender<IndexerMessage>,
    indexer_messages: Receiver<IndexerMessage>,
    to_background: BackgroundQueues,
    jobs: Receiver<BackgroundJob>,
    /// The batch that is sealed but not yet durable.
    sealed_batch: Option<Batch>,
    /// The batch that is durable but whose replies are not yet sent.
    durable_batch: Option<(Head, Batch)>,
    canary: Option<Canary>,
    finished: bool,
}

impl RunningNode {
    /// Starts from the recovered state.
    pub fn start(
        storage: Arc<dyn Storage>,
        options: &NodeOptions,
        open_journal: OpenJournal,
        recovered: Recovered,
        writer: WriterId,
        clock: &dyn Clock,
        canary: Option<Canary>,
    ) -> Result<Self, NodeError> {
        let shared = Arc::new(SharedState::new(options, &recovered));
        let (to_indexer, indexer_messages) = crossbeam_channel::unbounded();
        let (merges, jobs) = crossbeam_channel::unbounded();
        let to_background = BackgroundQueues {
            flushes: merges.clone(),
            merges,
        };
        let head = recovered.head;
        let sequencer = Sequencer::new(
            recovered.state,
            recovered.history_reader.clone(),
            head.height,
            recovered.last_snapshot,
            options,
        );
        Ok(Self {
            sequencer: SequencerLoop::begin_term(sequencer, recovered.history_reader.clone(), clock)?,
            disk_monitor: DiskMonitor {
                storage: storage.clone(),
                directory: options.directory.clone(),
                preparer: Some(open_journal.preparer),
                reserve_bytes: options.disk_reserve_bytes,
            },
            background: BackgroundWorker {
                storage,
                snapshot_directory: DataLayout::new(options).snapshots,
                keys: open_journal.keys,
            },
            block_reader: open_journal.journal.reader(),
            journal: open_journal.journal,
            term: Term {
                epoch: head.epoch + 1,
                writer,
            },
            history: recovered.history_reader,
            indexer: IndexerLoop::new(recovered.history_writer),
            shared,
            to_indexer,
            indexer_messages,
            to_background,
            jobs,
            sealed_batch: None,
            durable_batch: None,
            canary,
            finished: false,
        })
    }

    /// Runs one sequencer step. A block is sealed only after the previous one was announced.
    pub fn step_sequencer(&mut self, clock: &dyn Clock) -> Result<(), NodeError> {
        let SequencerStep { batch, finished } =
            self.sequencer.step(&self.shared, clock, Some(Duration::ZERO))?;
        if batch.is_some() {
            assert!(
                self.sealed_batch.is_none() && self.durable_batch.is_none(),
                "at most one block is in flight"
            );
            self.sealed_batch = batch;
        }
        self.finished = finished;
        Ok(())
    }

    /// Tries to append the sealed block, and returns the new head once it is durable.
    pub fn commit(&mut self) -> Result<Option<Head>, NodeError> {
        let Some(batch) = &mut self.sealed_batch else {
            return Ok(None);
        };
        match self.canary {
            Some(Canary::EarlyAnswer) => batch.send_replies(),
            Some(Canary::EarlyRead) => batch.reads.drain(..).for_each(|reply| reply.send()),
            _ => {}
        }
        match self.journal.append(self.term, &mut batch.draft) {
            Ok(head) => {
                self.shared.inbox.set_full(StorageArea::Journal, false);
                self.durable_batch = self.sealed_batch.take().map(|batch| (head, batch));
                Ok(Some(head))
            }
            Err(AppendError::Full(_)) => {
                self.shared.inbox.set_full(StorageArea::Journal, true);
                Ok(None)
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Sends the durable block's replies and hands it to the indexer.
    pub fn announce(&mut self) {
        let Some((head, mut batch)) = self.durable_batch.take() else {
            return;
        };
        if self.canary == Some(Canary::AlteredIndex) {
            let rows = batch
                .outcomes
                .iter_mut()
                .flat_map(|outcome| outcome.rows.iter_mut());
            rows.for_each(|row| row.transfer.amount = Amount(row.transfer.amount.0 ^ 1));
        }
        publish_durable_block(head, batch, &self.to_indexer, &self.shared);
    }

    /// Handles one indexer message.
    pub fn step_indexer(&mut self) -> Result<bool, NodeError> {
        let Ok(message) = self.indexer_messages.try_recv() else {
            return Ok(false);
        };
        self.indexer
            .handle_message(message, &self.to_background, &self.shared)?;
        Ok(true)
    }

    /// Retries index work that was paused by a full disk.
    pub fn retry_index(&mut self) -> Result<(), NodeError> {
        if !self.indexer.is_waiting_for_disk_space() {
            return Ok(());
        }
        self.indexer
            .handle_message(IndexerMessage::Retry, &self.to_background, &self.shared)
    }

    /// Runs one background job.
    pub fn run_job(&mut self) -> Result<bool, NodeError> {
        let Ok(job) = self.jobs.try_recv() else {
            return Ok(false);
        };
        if let Some(completion) = self.background.run_one(job, &Unthrottled)? {
            self.to_indexer
                .send(completion)
                .expect("this struct also owns the receiver");
        }
        Ok(true)
    }

    /// Runs one step of the disk monitor.
    pub fn poll_disk(&mut self) -> Result<(), NodeError> {
        self.disk_monitor.step(&self.shared).map(drop)
    }

    /// Whether a block is in flight, and so may or may not survive a crash.
    pub fn has_block_in_flight(&self) -> bool {
        self.sealed_batch.is_some()
    }

    /// Whether the inbox was stopped and every accepted write is durable.
    pub fn is_finished(&self) -> bool {
        self.finished && self.durable_batch.is_none()
    }

    /// Does what [`node::Node::stop`] does after the sequencer has exited.
    pub fn shut_down(mut self) -> Result<(), NodeError> {
        self.to_indexer
            .send(IndexerMessage::Stop)
            .expect("this struct also owns the receiver");
        while self.step_indexer()? || self.run_job()? {}
        assert!(
            self.indexer.is_finished(),
            "the indexer finishes when no work is left"
        );
        let mut writer = self.indexer.into_writer();
        writer.freeze();
        run_flushes(&mut writer)?;
        Ok(())
    }
}
