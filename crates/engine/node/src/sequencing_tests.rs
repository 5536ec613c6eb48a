//! Step-by-step tests of the sequencer loop, especially while the index is behind.

use super::*;
use crate::background::{BackgroundJob, BackgroundQueues};
use crate::indexer::{DurableBlock, IndexerLoop, send_to_indexer};
use crate::recovery::{OpenJournal, ReadMode, recover};
use crate::shared::INDEX_BACKLOG_MAX;
use crate::shares::Share;
use crate::{IdempotencyMarkers, NodeOptions, Reply, Request, RequestBody};
use faulty_storage::FaultyStorage;
use journal::Head;
use ledger::{
    AccountFlags, AccountId, ActorId, CreateTransferResult, RowNumber, TimestampNs, Transfer, TransferFlags,
    TransferId,
};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;
use storage::Storage;

/// A clock that advances only when the test moves it.
struct ManualClock(AtomicU64);

impl Clock for ManualClock {
    fn now(&self) -> TimestampNs {
        TimestampNs(self.0.load(Ordering::Relaxed))
    }

    fn instant(&self) -> Instant {
        Instant::now()
    }
}

/// A sequencer whose blocks are durable as soon as they are sealed.
struct SteppedNode {
    shared: SharedState,
    indexer: IndexerLoop,
    sequencer: SequencerLoop,
    clock: ManualClock,
}

impl SteppedNode {
    fn new() -> Self {
        Self::with_options(&NodeOptions::new("/data"))
    }

    fn with_options(options: &NodeOptions) -> Self {
        let storage: Arc<dyn Storage> = Arc::new(FaultyStorage::new(1));
        let local_journal = OpenJournal::local(&storage, options).unwrap();
        let (source, history_options) = (local_journal.source(), history::Options::default());
        let recovered = recover(
            storage,
            options,
            &source,
            history_options,
            1,
            ReadMode::Inline,
            |_, _| {},
        )
        .unwrap();
        let (shared, clock) = (
            SharedState::new(options, &recovered),
            ManualClock(AtomicU64::new(1_000_000_000)),
        );
        let indexer = IndexerLoop::new(recovered.history_writer);
        let (history, height) = (recovered.history_reader.clone(), recovered.head.height);
        let sequencer = Sequencer::new(
            recovered.state,
            recovered.history_reader,
            height,
            recovered.last_snapshot,
            options,
        );
        Self {
            sequencer: SequencerLoop::begin_term(sequencer, history, &clock).unwrap(),
            shared,
            indexer,
            clock,
        }
    }

    fn submit(&self, body: RequestBody) {
        let (actor, deadline) = (ActorId(0), None);
        let request = Request {
            actor,
            body,
            deadline,
        };
        drop(self.shared.inbox.submit(request).unwrap());
    }

    /// Runs one step and returns the block that it sealed, if any.
    fn step(&mut self) -> Option<Batch> {
        let result = self
            .sequencer
            .step(&self.shared, &self.clock, Some(Duration::ZERO));
        let batch = result.unwrap().batch?;
        self.shared.inbox.notify_committed(CommittedBlock {
            height: batch.height,
            draft: Draft::new(),
        });
        Some(batch)
    }
}

fn create_two_accounts() -> RequestBody {
    let account = fixtures::account;
    RequestBody::CreateAccounts(fixtures::events(vec![account(1), account(2)]))
}

fn create_hold() -> RequestBody {
    transfers(vec![Transfer {
        timeout: 1,
        flags: TransferFlags::PENDING,
        ..transfer(1)
    }])
}

fn transfer(id: u128) -> Transfer {
    fixtures::transfer(id, 5)
}

fn transfers(events: Vec<Transfer>) -> RequestBody {
    RequestBody::CreateTransfers(fixtures::events(events))
}

#[test]
fn a_block_of_attributes_is_journaled_only_once_its_rules_are_active() {
    let mut node = SteppedNode::new();
    node.submit(create_two_accounts());
    node.step().expect("the step seals a block");
    let submit = |node: &SteppedNode| {
        let envelope = ledger::envelope::Envelope {
            transaction_id: Some(7),
            ..Default::default()
        };
        let mut events = fixtures::events(vec![transfer(1)]);
        events.metadata.push(ledger::EventMetadata {
            index: 0,
            sealed: envelope.encode(),
        });
        let request = Request {
            actor: ActorId(0),
            body: RequestBody::CreateTransfers(events),
            deadline: None,
        };
        node.shared.inbox.submit(request).unwrap()
    };
    let mut early = submit(&node);
    assert!(node.step().is_none());
    assert_eq!(early.try_recv().unwrap().unwrap_err(), SubmitError::LACKS_RULES);

    node.submit(RequestBody::ActivateRules(ledger::ATTRIBUTES_SINCE));
    node.step().expect("the activation has its own block");
    let _reply = submit(&node);
    let batch = node.step().expect("the step seals a block");
    assert_eq!(batch.outcomes.iter().flat_map(|it| &it.rows).count(), 1);
}

#[test]
fn request_and_key_markers_share_a_block_and_conflicts_wait_until_it_is_durable() {
    let mut node = SteppedNode::new();
    node.submit(create_two_accounts());
    node.step().expect("the step seals a block");
    let submit = |node: &SteppedNode, id, request_marker| {
        let request = Request {
            actor: ActorId(0),
            body: transfers(vec![transfer(id)]),
            deadline: None,
        };
        let markers = IdempotencyMarkers {
            key: TransferId(900),
            request: TransferId(request_marker),
        };
        let pending = node
            .shared
            .inbox
            .submit_for(Share::default(), request, Some(Box::new(markers.into())));
        pending.unwrap()
    };
    let (mut first, mut conflicting) = (submit(&node, 1, 901), submit(&node, 2, 902));
    let mut batch = node.step().expect("the step seals a block");
    let rows = batch.outcomes.iter().flat_map(|outcome| &outcome.rows);
    let ids: Vec<u128> = rows.map(|row| row.transfer.id.0).collect();
    assert_eq!(ids, [1, 900, 901]);
    assert!(
        conflicting.try_recv().is_err(),
        "the rejection waits for this block"
    );
    batch.send_replies();
    assert!(first.try_recv().unwrap().is_ok());
    assert_eq!(
        conflicting.try_recv().unwrap().unwrap_err(),
        SubmitError::IdempotencyKeyConflict
    );
    // Once the block is durable, the rejection is immediate.
    let mut conflicting = submit(&node, 2, 902);
    assert!(node.step().is_none());
    assert_eq!(
        conflicting.try_recv().unwrap().unwrap_err(),
        SubmitError::IdempotencyKeyConflict
    );
}

#[test]
fn accounts_count_towards_index_lag_like_rows() {
    let mut node = SteppedNode::new();
    node.submit(create_two_accounts());
    node.submit(create_hold());
    let outcomes = node.step().expect("the step seals a block").outcomes;
    let durable = DurableBlock::new(&Head::default(), outcomes, RowNumber(1), None);
    let (indexer, _messages) = crossbeam_channel::unbounded();
    send_to_indexer(durable, &indexer, &node.shared);
    let lag = node.shared.index_lag_rows.load(Ordering::Relaxed);
    assert_eq!(lag, 2 + 1, "two accounts and a row");
}

#[test]
fn holds_are_not_released_while_the_index_is_behind() {
    let mut node = SteppedNode::new();
    node.submit(create_two_accounts());
    node.submit(create_hold());
    node.step().expect("the step seals a block");
    node.clock.0.fetch_add(2_000_000_000, Ordering::Relaxed);
    node.shared
        .index_backlog
        .store(INDEX_BACKLOG_MAX + 1, Ordering::Relaxed);
    assert!(
        node.step().is_none(),
        "expirations would make the index fall further behind"
    );
    node.shared.index_backlog.store(0, Ordering::Relaxed);
    let outcomes = node.step().expect("the step seals a block").outcomes;
    assert_eq!(outcomes[0].expired, [TransferId(1)]);
}

#[test]
fn light_callers_bypass_a_lagging_index_unless_a_hold_has_expired() {
    let mut node = SteppedNode::new();
    node.submit(create_two_accounts());
    node.submit(create_hold());
    node.step().expect("the step seals a block");
    let set_backlog = |node: &SteppedNode, parts| node.shared.index_backlog.store(parts, Ordering::Relaxed);
    set_backlog(&node, INDEX_BACKLOG_MAX + 1);
    node.submit(transfers(vec![transfer(2)]));
    assert_eq!(node.step().expect("the step seals a block").replies.len(), 1);
    node.clock.0.fetch_add(2_000_000_000, Ordering::Relaxed);
    node.submit(transfers(vec![transfer(3)]));
    assert!(
        node.step().is_none(),
        "the expired hold could wrongly fail the write"
    );
    set_backlog(&node, 0);
    let batch = node.step().expect("the step seals a block");
    assert_eq!(batch.outcomes[0].expired, [TransferId(1)]);
    assert_eq!(batch.replies.len(), 1);
}

#[test]
fn a_heavy_caller_is_paced_long_before_the_index_counts_as_behind() {
    let mut node = SteppedNode::new();
    node.submit(create_two_accounts());
    node.step().expect("the step seals a block");
    node.shared.index_lag_rows.store(20_000, Ordering::Relaxed);
    node.submit(transfers((1..=8_000).map(transfer).collect()));
    assert!(node.step().is_none());
    assert_eq!(node.shared.write_blocker(), None);
    node.shared.index_lag_rows.store(12_000, Ordering::Relaxed);
    assert_eq!(node.step().expect("the step seals a block").replies.len(), 1);
}

#[test]
fn expired_hold_does_not_fail_a_transfer_in_the_same_step() {
    let mut node = SteppedNode::new();
    let RequestBody::CreateAccounts(mut limited_accounts) = create_two_accounts() else {
        unreachable!("the request creates accounts")
    };
    limited_accounts.events[0].flags = AccountFlags::DEBITS_MUST_NOT_EXCEED_CREDITS;
    node.submit(RequestBody::CreateAccounts(limited_accounts));
    let credit = Transfer {
        debit_account_id: AccountId(2),
        credit_account_id: AccountId(1),
        ..transfer(9)
    };
    node.submit(transfers(vec![credit]));
    node.submit(create_hold());
    node.step().expect("the step seals a block");
    node.clock.0.fetch_add(2_000_000_000, Ordering::Relaxed);
    node.submit(transfers(vec![transfer(2)]));
    let mut batch = node.step().expect("the step seals a block");
    let Some((_, Reply::Transfers(replies))) = batch.replies.pop() else {
        panic!("expected a reply to a transfer request")
    };
    assert_eq!(replies[0].result, CreateTransferResult::Created);
}

#[test]
fn blocks_without_rows_make_a_snapshot_due() {
    let options = NodeOptions {
        snapshot_every_blocks: 3,
        ..NodeOptions::new("/data")
    };
    let mut node = SteppedNode::with_options(&options);
    for _ in 0..7 {
        node.submit(create_two_accounts());
        let batch = node.step().expect("the step seals a block");
        assert_eq!(batch.snapshot.is_some(), batch.height.0.is_multiple_of(3));
    }
}

#[test]
fn old_snapshot_lowers_the_row_threshold() {
    let options = NodeOptions {
        snapshot_rows: 160,
        ..NodeOptions::new("/data")
    };
    let mut node = SteppedNode::with_options(&options);
    node.submit(create_two_accounts());
    let mut ids = 1_u128..;
    let mut pay_triggers_snapshot = |node: &mut SteppedNode, count| {
        let events = ids.by_ref().take(count).map(transfer).collect();
        node.submit(transfers(events));
        node.step().expect("the step seals a block").snapshot.is_some()
    };
    assert!(
        !pay_triggers_snapshot(&mut node, 9),
        "too few rows for a snapshot"
    );
    assert!(
        pay_triggers_snapshot(&mut node, 1),
        "ten rows, and this process has no snapshot yet"
    );
    assert!(
        !pay_triggers_snapshot(&mut node, 150),
        "the last snapshot is recent"
    );
    assert!(
        pay_triggers_snapshot(&mut node, 10),
        "the full threshold always triggers a snapshot"
    );
    node.clock.0.fetch_add(5_100_000_000, Ordering::Relaxed);
    assert!(!pay_triggers_snapshot(&mut node, 9));
    assert!(pay_triggers_snapshot(&mut node, 1), "the last snapshot is old");
}

#[test]
fn snapshot_triggers_a_history_flush_so_that_recovery_can_use_it() {
    let options = NodeOptions {
        snapshot_rows: 160,
        ..NodeOptions::new("/data")
    };
    let mut node = SteppedNode::with_options(&options);
    let (flushes, flush_jobs) = crossbeam_channel::unbounded();
    let (merges, _merge_jobs) = crossbeam_channel::unbounded();
    let jobs = BackgroundQueues { flushes, merges };
    let (indexer, messages) = crossbeam_channel::unbounded();
    node.submit(create_two_accounts());
    let mut pay_triggers_flush = |ids: std::ops::Range<u128>| {
        node.submit(transfers(ids.map(transfer).collect()));
        let batch = node.step().expect("the step seals a block");
        let head = Head {
            height: batch.height,
            ..Head::default()
        };
        let block = DurableBlock::new(&head, batch.outcomes, batch.next_row, batch.snapshot);
        send_to_indexer(block, &indexer, &node.shared);
        let block = messages.recv().expect("the block was just sent");
        node.indexer.handle_message(block, &jobs, &node.shared).unwrap();
        flush_jobs
            .try_iter()
            .any(|job| matches!(job, BackgroundJob::Index(_)))
    };
    assert!(!pay_triggers_flush(1..10), "no snapshot");
    assert!(pay_triggers_flush(10..11), "the tenth row triggers a snapshot");
}
