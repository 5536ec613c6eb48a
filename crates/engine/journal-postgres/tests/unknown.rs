//! Tests of commits whose wait for the standbys is interrupted by a cancel, termination, shutdown, crash or
//! abort. PostgreSQL reports some of them as successful. None may count as final, and the next term must
//! settle each.

use crate::common;
use harness::wait::wait_until;

use common::proxy::Proxy;
use common::{Fixture, WAITING_COMMITS_SQL, Writer, is_as_written};
use harness::postgres::StopMode;
use journal::{AppendError, BlockReader as _, Head, Journal as _, WriterId};
use journal_postgres::PostgresJournal;
use ledger::{Height, TimestampNs};
use std::thread::JoinHandle;

/// An append that is in flight while no standby responds.
struct StuckAppend {
    thread: JoinHandle<(Writer, Result<Head, AppendError>)>,
}

impl StuckAppend {
    /// Appends a block at height 4 that the primary commits but no standby receives.
    fn begin(fixture: &Fixture, mut writer: Writer) -> Self {
        writer.fill_to_height(3);
        // Give the reader a session that the following fault may break.
        writer.journal.reader().read(Height(3)).unwrap();
        fixture.freeze_standbys();
        let append = std::thread::spawn(move || {
            let appended = writer.append(1);
            (writer, appended)
        });
        fixture.wait_until_a_commit_waits();
        Self { thread: append }
    }

    /// Waits for the append to return although no standby responds.
    fn join(self) -> (Writer, Result<Head, AppendError>) {
        wait_until("the append to return", || self.thread.is_finished());
        self.thread.join().unwrap()
    }

    /// Asserts that the append returns an unknown outcome, with this error code as the cause.
    fn assert_unknown(self, code: &str) -> PostgresJournal {
        let (mut writer, appended) = self.join();
        assert!(matches!(appended, Err(AppendError::Unknown)), "{appended:?}");
        let cause = writer
            .journal
            .stopped_by()
            .expect("the journal records the cause");
        assert_eq!(cause.code(), code, "{cause}");
        assert_eq!(writer.journal.in_doubt_block().unwrap().0, Height(4));
        assert_eq!(writer.journal.head().height, Height(3));
        assert_eq!(
            writer.journal.reader().head(),
            Height(3),
            "the block must not be readable yet"
        );
        assert!(
            matches!(writer.append(1), Err(AppendError::Unknown)),
            "appends are rejected until the next term"
        );
        writer.journal
    }
}

/// Begins the next term, which settles the append: the block is either complete below the epoch block or
/// absent.
fn resolve_in_doubt_block(fixture: &Fixture, journal: &mut PostgresJournal) -> bool {
    let (height, hash) = journal.in_doubt_block().unwrap();
    let term = journal.begin_term(WriterId(1_000), TimestampNs(1)).unwrap();
    assert_eq!(term.epoch, 2);
    let reader = journal.reader();
    let is_committed = reader.read(height).unwrap().hash == hash;
    let expected_height = if is_committed { 5 } else { 4 };
    assert_eq!(journal.head().height, Height(expected_height));
    let blocks: Vec<_> = reader.scan(Height(1)).map(Result::unwrap).collect();
    assert_eq!(blocks.len() as u64, expected_height);
    assert_eq!(blocks.last().unwrap().writer, WriterId(1_000));
    if is_committed {
        assert!(is_as_written(&blocks[3], 1));
    }
    let mut writer = Writer {
        journal: fixture.open_journal(),
        term,
    };
    assert_eq!(
        writer.journal.reader().head(),
        Height(expected_height - if is_committed { 2 } else { 1 })
    );
    assert!(
        writer.append(1).is_err(),
        "a term belongs to the journal that began it"
    );
    is_committed
}

/// Fails if warnings are ignored, or if one is taken to mean that nothing was written.
#[test]
#[ignore = "needs PostgreSQL"]
fn cancelled_wait_is_unknown_although_the_server_reports_success() {
    let fixture = Fixture::start(2);
    let proxy = Proxy::start(fixture.servers.primary.port);
    let mut options = fixture.options();
    options.connect.hosts[0].1 = proxy.port;
    let mut journal = PostgresJournal::open(options, common::keys()).unwrap();
    let term = journal.begin_term(WriterId(7), TimestampNs(1)).unwrap();
    let stuck = StuckAppend::begin(&fixture, Writer { journal, term });
    proxy.clear();
    let _ = fixture.sql("select pg_cancel_backend(pid) from pg_stat_activity where wait_event = 'SyncRep'");
    let mut journal = stuck.assert_unknown("PGJ-0004");
    let messages = proxy.message_types();
    assert!(
        messages.starts_with("2CNZ"),
        "bound, complete, then the warning, then ready: {messages}"
    );
    fixture.wait_for("select count(*) from shanraq.journal where height = 4", "1");
    let standalone = fixture.open_reader();
    assert_eq!(
        standalone.head(),
        Height(3),
        "block 4 proves 3 final, but nothing proves 4 final"
    );
    let tentative: Vec<_> = standalone
        .tentative_blocks()
        .unwrap()
        .iter()
        .map(|block| block.height.0)
        .collect();
    assert_eq!(tentative, [4]);
    fixture.thaw_standbys();
    assert!(
        resolve_in_doubt_block(&fixture, &mut journal),
        "a visible block is kept"
    );
    assert_eq!(standalone.refresh().unwrap(), Height(3));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_terminated_backend_is_unknown() {
    let fixture = Fixture::start(2);
    let stuck = StuckAppend::begin(&fixture, fixture.start_writer(7));
    let _ =
        fixture.sql("select pg_terminate_backend(pid) from pg_stat_activity where wait_event = 'SyncRep'");
    let (writer, appended) = stuck.join();
    assert!(matches!(appended, Err(AppendError::Unknown)), "{appended:?}");
    let mut journal = writer.journal;
    let code = journal.stopped_by().unwrap().code();
    assert!(["PGJ-0003", "PGJ-0004"].contains(&code), "{code}");
    fixture.thaw_standbys();
    assert!(resolve_in_doubt_block(&fixture, &mut journal));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn fast_shutdown_during_the_commit_is_unknown() {
    let mut fixture = Fixture::start(2);
    let stuck = StuckAppend::begin(&fixture, fixture.start_writer(7));
    fixture.servers.primary.begin_fast_shutdown();
    let (writer, appended) = stuck.join();
    assert!(matches!(appended, Err(AppendError::Unknown)), "{appended:?}");
    fixture.thaw_standbys();
    fixture.servers.primary.stop(StopMode::Fast);
    fixture.servers.primary.start();
    let mut journal = writer.journal;
    resolve_in_doubt_block(&fixture, &mut journal);
}

/// Fails if the journal continues after an unknown outcome.
#[test]
#[ignore = "needs PostgreSQL"]
fn crash_during_the_commit_is_unknown() {
    let mut fixture = Fixture::start(2);
    let stuck = StuckAppend::begin(&fixture, fixture.start_writer(7));
    fixture.servers.primary.stop(StopMode::Crash);
    let mut journal = stuck.assert_unknown("PGJ-0003");
    assert!(
        matches!(
            journal.begin_term(WriterId(8), TimestampNs(1)),
            Err(AppendError::SteppedDown)
        ),
        "no server is available to begin a term"
    );
    fixture.thaw_standbys();
    fixture.servers.primary.start();
    // After a failed attempt to begin a term, it is up to the node to remember which block was in flight.
    assert!(journal.in_doubt_block().is_none());
    let term = journal.begin_term(WriterId(9), TimestampNs(1)).unwrap();
    assert_eq!(
        journal.reader().scan(Height(1)).filter(Result::is_ok).count() as u64,
        journal.head().height.0
    );
    let mut writer = Writer { journal, term };
    writer.append(1).unwrap();
}

/// Fails without the epoch block, which settles the blocks below it.
#[test]
#[ignore = "needs PostgreSQL"]
fn aborted_append_is_unknown_and_may_still_commit() {
    let fixture = Fixture::start(2);
    let writer = fixture.start_writer(7);
    let abort = writer.journal.abort_handle();
    let stuck = StuckAppend::begin(&fixture, writer);
    abort.abort();
    let mut journal = stuck.assert_unknown("PGJ-0011");
    assert_eq!(
        fixture.sql(WAITING_COMMITS_SQL),
        "1",
        "no cancel was sent, so the commit keeps waiting"
    );
    assert_eq!(
        fixture.sql("select count(*) from shanraq.journal where height = 4"),
        "0",
        "the block is not visible"
    );
    fixture.thaw_standbys();
    fixture.wait_for("select count(*) from shanraq.journal where height = 4", "1");
    assert!(
        resolve_in_doubt_block(&fixture, &mut journal),
        "the block was committed late"
    );
}

/// Without the settings check after the commit, the append would hang because no standby is synchronous. It
/// never reports a false success.
#[test]
#[ignore = "needs PostgreSQL"]
fn clearing_standby_names_during_the_commit_is_unknown_without_a_warning() {
    let fixture = Fixture::start(2);
    let stuck = StuckAppend::begin(&fixture, fixture.start_writer(7));
    // This releases all waiting commits as if a standby had acknowledged them.
    fixture.servers.set_setting("synchronous_standby_names", "");
    let mut journal = stuck.assert_unknown("PGJ-0014");
    fixture.wait_for("select count(*) from shanraq.journal where height = 4", "1");
    fixture
        .servers
        .set_setting("synchronous_standby_names", "ANY 1 (pg2,pg3)");
    fixture.thaw_standbys();
    assert!(resolve_in_doubt_block(&fixture, &mut journal));
}

/// Fails if the session does not set `client_min_messages` itself.
#[test]
#[ignore = "needs PostgreSQL"]
fn warning_is_detected_regardless_of_language_and_role_settings() {
    let mut fixture = Fixture::start(2);
    assert!(
        fixture.servers.use_german_messages(),
        "the German locale and PostgreSQL's German messages must be installed (localedef, postgres-15.mo)"
    );
    // Role settings that would hide the warning or cause more of them.
    for setting in [
        "client_min_messages = error",
        "statement_timeout = 60000",
        "lock_timeout = 60000",
        "default_transaction_isolation = serializable",
    ] {
        let _ = fixture.sql(&format!("alter role test_writer set {setting}"));
    }
    let stuck = StuckAppend::begin(&fixture, fixture.start_writer(7));
    let _ = fixture.sql("select pg_cancel_backend(pid) from pg_stat_activity where wait_event = 'SyncRep'");
    let journal = stuck.assert_unknown("PGJ-0004");
    let text = journal.stopped_by().unwrap().to_string();
    assert!(text.contains("synchrone Replikation"), "{text}");
}

/// Fails if a successful commit is treated as sufficient.
#[test]
#[ignore = "needs PostgreSQL"]
fn append_waits_for_a_standby_of_the_topology_to_flush() {
    let fixture = Fixture::start(2);
    let stuck = StuckAppend::begin(&fixture, fixture.start_writer(7));
    assert!(!stuck.thread.is_finished());
    fixture.thaw_standbys();
    let (mut writer, appended) = stuck.join();
    assert_eq!(appended.unwrap().height, Height(4));

    // Now a client outside the topology can acknowledge the commit. The server accepts that, but the journal
    // must not.
    let _receiver = fixture.servers.start_wal_receiver("stranger");
    fixture
        .servers
        .set_setting("synchronous_standby_names", "ANY 1 (pg2,pg3,stranger)");
    writer.append(1).unwrap();
    fixture.freeze_standbys();
    let append = std::thread::spawn(move || {
        let appended = writer.append(1);
        (writer, appended)
    });
    fixture.wait_for("select count(*) from shanraq.journal where height = 6", "1");
    std::thread::sleep(std::time::Duration::from_millis(100));
    assert!(
        !append.is_finished(),
        "the block is committed, but no standby of the topology has it"
    );
    fixture.thaw_standbys();
    let (writer, appended) = append.join().unwrap();
    assert_eq!(appended.unwrap().height, Height(6));
    wait_until("the reader's head", || {
        writer.journal.reader().head() == Height(6)
    });
}
