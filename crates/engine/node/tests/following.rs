//! Tests of following and promotion, on an in-memory journal shared by several nodes.

use crate::memory_journal::{HookedWriter, LaggingReader, MemoryJournal, MemoryWriter, UnreadableWriter};
use crate::support::{request, transfers, two_accounts};
use journal::{AppendError, Block, BlockReader, Journal, JournalError, Term, WriterId};
use ledger::{AccountId, Height, TimestampNs, TransferId};
use node::{
    Clock, IdempotencyMarkers, Node, NodeError, NodeOptions, ReadError, RecoverySource, Reply, RequestBody,
    Share, SubmitError, SystemClock,
};
use std::future::{Future, poll_fn};
use std::path::Path;
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, mpsc};
use std::task::Poll;
use std::time::{Duration, Instant};
use storage::{FileSystem, KeyRing};

const TIMEOUT: Duration = Duration::from_secs(60);

/// A writer whose journal is full while `is_full` is set.
fn fillable_writer(fixture: &Fixture, is_full: &Arc<AtomicBool>) -> Box<dyn Journal> {
    let is_full = is_full.clone();
    Box::new(HookedWriter {
        writer: MemoryWriter::new(&fixture.store, &fixture.keys),
        before_append: move || match is_full.load(Ordering::SeqCst) {
            true => Err(AppendError::Full(std::io::ErrorKind::StorageFull.into())),
            false => Ok(()),
        },
    })
}

/// A shared journal and a directory for the nodes' files.
struct Fixture {
    store: Arc<MemoryJournal>,
    keys: KeyRing,
    directory: tempfile::TempDir,
}

impl Fixture {
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        Self {
            keys: KeyRing::read_or_create(&FileSystem, &directory.path().join("keys")).unwrap(),
            store: Arc::default(),
            directory,
        }
    }

    fn start_follower(&self, name: &str) -> Node {
        self.start_follower_with_reader(name, self.store.clone())
    }

    fn start_follower_with_reader(&self, name: &str, reader: Arc<dyn BlockReader>) -> Node {
        let options = options(&self.directory.path().join(name));
        let source = RecoverySource::from_reader(reader, self.keys.clone()).unwrap();
        Node::follow(&options, &source, Arc::new(|| ()), |_, _| {}).unwrap()
    }

    fn promote(&self, node: &Node) -> Term {
        node.promote(Box::new(MemoryWriter::new(&self.store, &self.keys)))
            .unwrap()
    }

    async fn catch_up(&self, node: &Node) {
        for block in self.store.blocks() {
            node.deliver_block(block).unwrap();
        }
        node.wait_for_height(self.store.head()).await;
    }
}

fn options(directory: &Path) -> NodeOptions {
    NodeOptions {
        snapshot_rows: 50,
        index_flush_rows: 64,
        disk_reserve_bytes: 0,
        ..NodeOptions::new(directory)
    }
}

async fn call(node: &Node, body: RequestBody) -> Result<Reply, SubmitError> {
    node.submit_and_wait(request(body)).await
}

async fn create_accounts(node: &Node) {
    call(node, two_accounts()).await.unwrap();
}

fn payments(ids: std::ops::Range<u128>) -> RequestBody {
    transfers(ids, 5)
}

async fn pay(node: &Node, ids: std::ops::Range<u128>) -> Result<Reply, SubmitError> {
    call(node, payments(ids)).await
}

async fn posted_credits(node: &Node) -> u128 {
    let found = node.accounts(vec![AccountId(2)]).await.unwrap();
    found[0].account.balances.credits_posted.0
}

#[tokio::test(flavor = "multi_thread")]
async fn follower_serves_supplied_blocks_and_rejects_writes() {
    let fixture = Fixture::new();
    let (writer, follower) = (
        fixture.start_follower("writer"),
        fixture.start_follower("follower"),
    );
    assert!(matches!(
        pay(&writer, 1..2).await,
        Err(SubmitError::Unavailable { .. })
    ));
    fixture.promote(&writer);
    create_accounts(&writer).await;
    for round in 0..20 {
        pay(&writer, 1 + 10 * round..11 + 10 * round).await.unwrap();
    }
    fixture.catch_up(&follower).await;
    assert_eq!(posted_credits(&follower).await, posted_credits(&writer).await);
    let found = follower.transfers(vec![TransferId(57)]).await.unwrap();
    assert_eq!(found.len(), 1, "the follower has indexed the transfer");
    assert!(matches!(
        pay(&follower, 900..901).await,
        Err(SubmitError::Unavailable { .. })
    ));
    assert!(follower.status().is_follower && !writer.status().is_follower);
    assert_eq!(follower.status().epoch, writer.status().epoch);

    // After a restart, the follower recovers from its own files and the journal.
    follower.stop();
    let follower = fixture.start_follower("follower");
    assert_eq!(posted_credits(&follower).await, 1_000);
    writer.stop();
    follower.stop();
}

#[tokio::test(flavor = "multi_thread")]
async fn non_contiguous_blocks_are_rejected_and_duplicates_are_ignored() {
    let fixture = Fixture::new();
    let (writer, follower) = (
        fixture.start_follower("writer"),
        fixture.start_follower("follower"),
    );
    fixture.promote(&writer);
    create_accounts(&writer).await;
    pay(&writer, 1..5).await.unwrap();
    let blocks = fixture.store.blocks();
    follower.deliver_block(blocks[0].clone()).unwrap();
    follower.deliver_block(blocks[0].clone()).unwrap();
    let rejected_height = |block: Block| match follower.deliver_block(block) {
        Err(NodeError::BrokenChain { height }) => height,
        other => panic!("{other:?}"),
    };
    assert_eq!(rejected_height(blocks[2].clone()), Height(3), "a gap");
    let mut tampered = blocks[1].clone();
    tampered.previous_hash.0[0] ^= 1;
    assert_eq!(rejected_height(tampered), Height(2), "a block from another chain");
    let mut tampered = blocks[0].clone();
    tampered.hash.0[0] ^= 1;
    assert_eq!(
        rejected_height(tampered),
        Height(1),
        "a different block at the same height"
    );
    follower.deliver_block(blocks[1].clone()).unwrap();
    writer.stop();
    follower.stop();
}

#[tokio::test(flavor = "multi_thread")]
async fn promoted_node_catches_up_before_it_writes() {
    let fixture = Fixture::new();
    let (first, second) = (fixture.start_follower("first"), fixture.start_follower("second"));
    let first_term = fixture.promote(&first);
    create_accounts(&first).await;
    pay(&first, 1..11).await.unwrap();
    first.stop();
    // The second node has received no blocks yet.
    assert_eq!(second.status().height, Height(0));
    let term = fixture.promote(&second);
    assert!(term.epoch > first_term.epoch && term.writer != first_term.writer);
    assert_eq!(posted_credits(&second).await, 50);
    let reply = pay(&second, 1..21).await.unwrap();
    let Reply::Transfers(replies) = reply else {
        panic!("{reply:?}")
    };
    let created = replies
        .iter()
        .filter(|reply| reply.result == ledger::CreateTransferResult::Created);
    assert_eq!(created.count(), 10, "the first ten already exist");
    assert_eq!(posted_credits(&second).await, 100);
    assert!(matches!(
        second.deliver_block(fixture.store.blocks()[0].clone()),
        Err(NodeError::NotFollowing)
    ));
    second.stop();
    for (index, block) in fixture.store.blocks().iter().enumerate().skip(1) {
        assert_eq!(block.previous_hash, fixture.store.blocks()[index - 1].hash);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn idempotency_keys_survive_a_change_of_writer() {
    let fixture = Fixture::new();
    let (first, second) = (fixture.start_follower("first"), fixture.start_follower("second"));
    let submit = async |node: &Node, id: u128, request_marker| {
        let markers = IdempotencyMarkers {
            key: TransferId(900),
            request: TransferId(request_marker),
        };
        let request = crate::support::request(payments(id..id + 1));
        node.submit_for(Share::default(), request, Some(markers.into()))
            .unwrap()
            .await
            .unwrap()
    };
    fixture.promote(&first);
    create_accounts(&first).await;
    submit(&first, 1, 901).await.unwrap();
    first.stop();
    fixture.promote(&second);
    assert_eq!(
        submit(&second, 2, 902).await.unwrap_err(),
        SubmitError::IdempotencyKeyConflict
    );
    submit(&second, 1, 901).await.unwrap();
    assert_eq!(posted_credits(&second).await, 5);
    second.stop();
}

#[tokio::test(flavor = "multi_thread")]
async fn ledger_time_follows_the_blocks_when_the_clock_is_behind() {
    let fixture = Fixture::new();
    let future_time = TimestampNs(SystemClock::wall_clock_now().0 + 3_600_000_000_000);
    let mut other_writer = MemoryWriter::new(&fixture.store, &fixture.keys);
    other_writer.begin_term(WriterId(7), future_time).unwrap();
    let node = fixture.start_follower("node");
    fixture.promote(&node);
    create_accounts(&node).await;
    assert!(
        node.ledger_time() > future_time,
        "the next writer continues from the last block's time"
    );
    assert!(node.clock().now() < future_time);
    node.stop();
}

async fn expect_blocks(feed: &mut node::ChangeFeed, heights: std::ops::RangeInclusive<u64>) {
    for height in heights {
        let next = tokio::time::timeout(TIMEOUT, feed.next()).await;
        let block = next
            .expect("the feed yields a block")
            .expect("the node is running")
            .unwrap();
        assert_eq!(block.height, Height(height));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn follower_feed_serves_supplied_blocks_before_the_journal_shows_them() {
    let fixture = Fixture::new();
    let (store, visible_height) = (fixture.store.clone(), AtomicU64::new(0));
    let lagging = Arc::new(LaggingReader {
        store,
        visible_height,
    });
    let (writer, follower) = (
        fixture.start_follower("writer"),
        fixture.start_follower_with_reader("follower", lagging.clone()),
    );
    fixture.promote(&writer);
    create_accounts(&writer).await;
    pay(&writer, 1..11).await.unwrap();
    fixture.catch_up(&follower).await;
    let head_before_promotion = fixture.store.head().0;
    let mut feed = follower.feed(Height(1));
    expect_blocks(&mut feed, 1..=head_before_promotion).await;
    writer.stop();

    // A feed survives a promotion and includes the node's own writes.
    fixture.promote(&follower);
    pay(&follower, 11..21).await.unwrap();
    let head = fixture.store.head().0;
    expect_blocks(&mut feed, head_before_promotion + 1..=head).await;
    follower.stop();

    // The feed waits for a final block that is neither cached nor readable yet.
    lagging.visible_height.store(head, Ordering::SeqCst);
    let follower = fixture.start_follower_with_reader("follower", lagging.clone());
    lagging.visible_height.store(head - 1, Ordering::SeqCst);
    let mut feed = follower.feed(Height(head - 1));
    expect_blocks(&mut feed, head - 1..=head - 1).await;
    let premature = tokio::time::timeout(Duration::from_millis(200), feed.next()).await;
    assert!(premature.is_err(), "the journal does not show the block yet");
    lagging.visible_height.store(head, Ordering::SeqCst);
    expect_blocks(&mut feed, head..=head).await;
    follower.stop();
}

#[tokio::test(flavor = "multi_thread")]
async fn promotion_can_be_retried_after_a_journal_read_error() {
    let fixture = Fixture::new();
    let (first, second) = (fixture.start_follower("first"), fixture.start_follower("second"));
    fixture.promote(&first);
    create_accounts(&first).await;
    pay(&first, 1..11).await.unwrap();
    first.stop();
    let unreadable = UnreadableWriter(MemoryWriter::new(&fixture.store, &fixture.keys));
    let error = second.promote(Box::new(unreadable)).unwrap_err();
    assert!(error.is_transient(), "{error}");
    assert!(
        matches!(error, NodeError::Journal(JournalError::Io { .. })),
        "{error}"
    );
    assert!(second.status().is_follower);
    assert_eq!(
        second.last_received_height(),
        Height(1),
        "the readable block was accepted"
    );
    fixture.catch_up(&second).await;
    assert_eq!(posted_credits(&second).await, 50, "the node still follows");
    fixture.promote(&second);
    pay(&second, 11..21).await.unwrap();
    assert_eq!(posted_credits(&second).await, 100);
    second.stop();
}

#[tokio::test(flavor = "multi_thread")]
async fn full_journal_rejects_writes_although_the_local_disk_has_space() {
    let fixture = Fixture::new();
    let node = fixture.start_follower("node");
    let is_full = Arc::new(AtomicBool::new(false));
    node.promote(fillable_writer(&fixture, &is_full)).unwrap();
    create_accounts(&node).await;

    is_full.store(true, Ordering::SeqCst);
    let blocked_write = tokio::spawn({
        let node = node.clone();
        async move { pay(&node, 1..11).await }
    });
    let deadline = Instant::now() + TIMEOUT;
    while node.status().writable {
        assert!(
            Instant::now() < deadline,
            "the node did not detect the full journal"
        );
        tokio::task::yield_now().await;
    }
    // Meanwhile the node polls its local disk, which has space, many times.
    let observe_until = Instant::now() + Duration::from_millis(300);
    while Instant::now() < observe_until {
        let reply = tokio::time::timeout(TIMEOUT, pay(&node, 11..21)).await;
        let reply = reply.expect("the write is rejected instead of waiting");
        assert!(matches!(reply, Err(SubmitError::StorageFull { .. })), "{reply:?}");
    }
    assert!(
        !blocked_write.is_finished(),
        "no reply is sent before the block is durable"
    );

    is_full.store(false, Ordering::SeqCst);
    blocked_write
        .await
        .unwrap()
        .expect("the blocked append is retried");
    assert!(node.status().writable);
    pay(&node, 11..21).await.unwrap();
    assert_eq!(posted_credits(&node).await, 100);
    node.stop();
}

/// Polls a read once and returns whether it was rejected. Does not wait for its result.
async fn is_rejected<T>(read: &mut Pin<Box<impl Future<Output = Result<T, ReadError>>>>) -> bool {
    match poll_fn(|context| Poll::Ready(read.as_mut().poll(context))).await {
        Poll::Pending | Poll::Ready(Ok(_)) => false,
        Poll::Ready(Err(error)) => {
            assert_eq!(error, ReadError::Unavailable);
            true
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn reads_behind_a_stalled_block_are_bounded_and_dropped_when_abandoned() {
    const READS_SANITY_LIMIT: usize = 200_000;
    let fixture = Fixture::new();
    let (node, is_full) = (fixture.start_follower("node"), Arc::new(AtomicBool::new(false)));
    node.promote(fillable_writer(&fixture, &is_full)).unwrap();
    create_accounts(&node).await;
    is_full.store(true, Ordering::SeqCst);
    let blocked_write = tokio::spawn({
        let node = node.clone();
        async move { pay(&node, 1..11).await }
    });
    let deadline = Instant::now() + TIMEOUT;
    while node.status().writable {
        assert!(Instant::now() < deadline, "the append was never blocked");
        tokio::task::yield_now().await;
    }

    // Each of these reads waits for the block.
    let start_read = || Box::pin(node.accounts(vec![AccountId(2)]));
    let mut waiting_reads = Vec::new();
    loop {
        let mut read = start_read();
        if is_rejected(&mut read).await {
            break;
        }
        waiting_reads.push(read);
        assert!(
            waiting_reads.len() < READS_SANITY_LIMIT,
            "waiting reads are unbounded"
        );
    }
    assert_eq!(waiting_reads.len(), 65_536);

    // The callers have gone away, so new reads are accepted although the append is still blocked.
    drop(waiting_reads);
    while is_rejected(&mut start_read()).await {
        assert!(Instant::now() < deadline, "abandoned reads were not dropped");
        tokio::task::yield_now().await;
    }
    assert!(!blocked_write.is_finished());
    is_full.store(false, Ordering::SeqCst);
    blocked_write.await.unwrap().unwrap();
    assert_eq!(posted_credits(&node).await, 50);
    node.stop();
}

/// The in-flight block may have become final before the read, with a delayed acknowledgement, and another
/// writer may have continued from it.
#[tokio::test(flavor = "multi_thread")]
async fn writer_is_confirmed_by_the_block_after_the_one_in_flight() {
    let fixture = Fixture::new();
    let node = fixture.start_follower("writer");
    let (permit_sender, permit_receiver) = mpsc::channel();
    let appends_started = Arc::new(AtomicU64::new(0));
    let counter = appends_started.clone();
    node.promote(Box::new(HookedWriter {
        writer: MemoryWriter::new(&fixture.store, &fixture.keys),
        before_append: move || {
            counter.fetch_add(1, Ordering::SeqCst);
            permit_receiver.recv().expect("the test is still running");
            Ok(())
        },
    }))
    .unwrap();
    let in_flight = tokio::spawn({
        let node = node.clone();
        async move { pay(&node, 1..2).await }
    });
    while appends_started.load(Ordering::SeqCst) == 0 {
        tokio::task::yield_now().await;
    }
    let mut confirmed = pin!(node.wait_for_new_append());
    assert!(poll_once(confirmed.as_mut()).await.is_pending());
    permit_sender.send(()).unwrap();
    in_flight.await.unwrap().unwrap();
    assert!(poll_once(confirmed.as_mut()).await.is_pending());
    permit_sender.send(()).unwrap();
    pay(&node, 2..3).await.unwrap();
    confirmed.await;
    node.stop();
}

async fn poll_once<F: Future>(mut future: Pin<&mut F>) -> Poll<F::Output> {
    poll_fn(|context| Poll::Ready(future.as_mut().poll(context))).await
}
