//! Tests of what the projection rejects and what it recovers from.

use crate::common;

use common::{DATABASE, Fixture, RandomHistory, keys};
use harness::postgres::{Options, StopMode};
use journal::{Journal, LocalJournal, LocalOptions};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use sql_projection::{
    Metrics, Position, ProjectionError, Projector, ProjectorOptions, ReaderSource, position, rebuild, reset,
    run,
};
use std::cell::Cell;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};
use storage::FileSystem;

#[test]
#[ignore = "needs PostgreSQL"]
fn different_journal_is_rejected_and_nothing_is_overwritten() {
    let fixture = Fixture::start();
    let (original_directory, other_directory) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let mut history = RandomHistory::new(original_directory.path(), 1, 1);
    history.append_blocks(30);
    let mut projector = fixture.open_projector(DATABASE, &history);
    projector.step(usize::MAX).unwrap();
    // The same commands under another term, as after a restore followed by new writes.
    let mut other_history = RandomHistory::new(other_directory.path(), 1, 2);
    other_history.append_blocks(20);
    let mut mismatched = fixture.open_projector(DATABASE, &other_history);
    assert_eq!(
        mismatched.step(usize::MAX).unwrap().blocks,
        0,
        "the other journal is behind and may still match"
    );
    other_history.append_blocks(11);
    let error = mismatched.step(usize::MAX).unwrap_err();
    assert_eq!(error.code(), "PRJ-0005", "{error}");
    assert!(!error.is_transient());
    fixture.assert_tables_match(DATABASE, &history.drafts.expected, "after the rejection");
    // The original journal can still be projected.
    history.append_blocks(5);
    projector.step(usize::MAX).unwrap();
    fixture.assert_tables_match(DATABASE, &history.drafts.expected, "after continuing");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn concurrent_projectors_apply_each_block_once() {
    let fixture = Fixture::start();
    let directory = tempfile::tempdir().unwrap();
    let mut history = RandomHistory::new(directory.path(), 2, 1);
    history.append_blocks(10);
    let mut first = fixture.open_projector(DATABASE, &history);
    let mut second = fixture.open_projector(DATABASE, &history);
    first.step(usize::MAX).unwrap();
    let error = second.step(usize::MAX).unwrap_err();
    assert!(
        matches!(error, ProjectionError::ConcurrentChange { .. }),
        "{error}"
    );
    fixture.assert_tables_match(DATABASE, &history.drafts.expected, "after both");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn standby_projector_takes_over_when_the_active_one_stops() {
    let fixture = Fixture::start();
    let directory = tempfile::tempdir().unwrap();
    let mut history = RandomHistory::new(directory.path(), 8, 1);
    history.append_blocks(10);
    let target = fixture.user_options(DATABASE, "projection");
    let journal_reader = history.journal.reader();
    let options = ProjectorOptions {
        interval: Duration::from_millis(1),
        waits_for_lock: true,
        ..ProjectorOptions::default()
    };
    let stopped = [AtomicBool::new(false), AtomicBool::new(false)];
    let steps = [AtomicUsize::new(0), AtomicUsize::new(0)];
    let metrics = [Arc::new(Metrics::default()), Arc::new(Metrics::default())];
    let run_projector = |number: usize| {
        let source =
            || Ok(Box::new(ReaderSource(journal_reader.clone())) as Box<dyn sql_projection::BlockSource>);
        let wait = |time: Duration| {
            std::thread::sleep(time.min(Duration::from_millis(20)));
            !stopped[number].load(Ordering::SeqCst)
        };
        let on_step = |_: &sql_projection::StepResult| {
            steps[number].fetch_add(1, Ordering::SeqCst);
        };
        run(source, &target, &options, &metrics[number], wait, on_step).unwrap();
    };
    std::thread::scope(|scope| {
        let wait_for_steps = |number: usize| {
            let deadline = Instant::now() + Duration::from_secs(60);
            while steps[number].load(Ordering::SeqCst) < 5 {
                assert!(Instant::now() < deadline, "projection {number} never worked");
                std::thread::yield_now();
            }
        };
        // A failure here must stop both projectors.
        let result = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
            scope.spawn(|| run_projector(0));
            wait_for_steps(0);
            scope.spawn(|| run_projector(1));
            let lock_attempts = "select count(*) from pg_stat_activity where application_name = 'shanraq projection' \
                        and query like '%pg_try_advisory_lock%'";
            fixture.servers.primary.wait_for_in(DATABASE, lock_attempts, "1");
            assert_eq!(
                steps[1].load(Ordering::SeqCst),
                0,
                "the other projector holds the lock"
            );
            assert!(metrics[0].render().contains("shanraq_projection_active 1\n"));
            assert!(metrics[1].render().contains("shanraq_projection_active 0\n"));
            stopped[0].store(true, Ordering::SeqCst);
            wait_for_steps(1);
            assert!(metrics[1].render().contains("shanraq_projection_active 1\n"));
        }));
        stopped.iter().for_each(|it| it.store(true, Ordering::SeqCst));
        result.unwrap();
    });
    fixture.assert_tables_match(DATABASE, &history.drafts.expected, "after both");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn unresponsive_server_is_skipped() {
    let fixture = Fixture::start();
    let silent_listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = silent_listener.local_addr().unwrap().port();
    let mut target = fixture.user_options(DATABASE, "projection");
    target.connect_timeout_ms = 500;
    let real_hosts = std::mem::replace(&mut target.hosts, vec![("127.0.0.1".to_owned(), port)]);
    let error = position(&target).unwrap_err();
    assert_eq!(error.code(), "PRJ-0013", "{error}");
    assert!(error.is_transient() && error.to_string().contains(&port.to_string()));
    target.hosts.extend(real_hosts);
    target.connect_timeout_ms = 5_000;
    assert_eq!(position(&target).unwrap().height.0, 0);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn primary_on_the_later_timeline_is_used() {
    let fixture = Fixture::start_with(Options {
        standbys: 1,
        ..Options::default()
    });
    let promoted = &fixture.servers.standbys[0];
    fixture.servers.set_setting("synchronous_standby_names", "");
    let flush_position = fixture.sql("select pg_current_wal_flush_lsn()");
    promoted.wait_for(
        &format!("select pg_last_wal_replay_lsn() >= '{flush_position}'"),
        "t",
    );
    let _ = promoted.sql("select pg_promote()");
    let _ = promoted.sql_in(DATABASE, "update ledger.position set transfers = 77");
    let mut target = fixture.user_options(DATABASE, "projection");
    target.hosts.push(("127.0.0.1".to_owned(), promoted.port));
    // On a busy machine either server may respond late.
    target.hears_all_out = true;
    assert_eq!(position(&target).unwrap().transfers, 77);
    target.hosts.reverse();
    assert_eq!(
        position(&target).unwrap().transfers,
        77,
        "regardless of host order"
    );
}

#[test]
#[ignore = "needs PostgreSQL"]
fn reset_under_a_running_projector_ends_with_complete_tables() {
    let fixture = Fixture::start();
    let directory = tempfile::tempdir().unwrap();
    let mut history = RandomHistory::new(directory.path(), 4, 1);
    history.append_blocks(60);
    let target = fixture.user_options(DATABASE, "projection");
    let metrics = Arc::new(Metrics::default());
    let journal_reader = history.journal.reader();
    let options = ProjectorOptions {
        interval: Duration::from_millis(1),
        step_rows_max: 50,
        ..ProjectorOptions::default()
    };
    let mut remaining_resets = 2;
    let is_caught_up = Cell::new(false);
    let source =
        || Ok(Box::new(ReaderSource(journal_reader.clone())) as Box<dyn sql_projection::BlockSource>);
    run(
        source,
        &target,
        &options,
        &metrics,
        |_| !is_caught_up.get(),
        |result| {
            is_caught_up.set(result.position.height == result.head);
            if remaining_resets > 0 && result.position.height.0 > 20 {
                remaining_resets -= 1;
                reset(&target).unwrap();
            }
        },
    )
    .unwrap();
    fixture.assert_tables_match(DATABASE, &history.drafts.expected, "after two rebuilds");
    let text = metrics.render();
    assert!(text.contains("shanraq_projection_height 60\n"), "{text}");
    assert!(text.contains("shanraq_projection_lag_blocks 0\n"), "{text}");
    assert!(text.contains("shanraq_projection_failures_total 2\n"), "{text}");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn rebuild_finishes_although_the_journal_keeps_growing() {
    let fixture = Fixture::start();
    let directory = tempfile::tempdir().unwrap();
    let mut history = RandomHistory::new(directory.path(), 12, 1);
    history.append_blocks(30);
    fixture
        .open_projector(DATABASE, &history)
        .step(usize::MAX)
        .unwrap();
    let target = fixture.user_options(DATABASE, "projection");
    let journal_reader = history.journal.reader();
    let source =
        || Ok(Box::new(ReaderSource(journal_reader.clone())) as Box<dyn sql_projection::BlockSource>);
    let options = ProjectorOptions {
        interval: Duration::from_millis(1),
        step_rows_max: 20,
        ..ProjectorOptions::default()
    };
    rebuild(source, &target, &options, |height, head| {
        assert_eq!(head.0, 30);
        assert!(
            history.journal.head().height.0 < 1_000,
            "the rebuild is still at {height}"
        );
        history.append_blocks(1);
    })
    .unwrap();
    assert!(position(&target).unwrap().height.0 > 30);
    fixture
        .open_projector(DATABASE, &history)
        .step(usize::MAX)
        .unwrap();
    fixture.assert_tables_match(DATABASE, &history.drafts.expected, "after the rebuild");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn rebuild_finishes_when_another_projector_fills_the_tables() {
    let fixture = Fixture::start();
    let directory = tempfile::tempdir().unwrap();
    let mut history = RandomHistory::new(directory.path(), 13, 1);
    history.append_blocks(30);
    let target = fixture.user_options(DATABASE, "projection");
    // The rebuild never completes a step of its own.
    let mut journal_reader = Some(history.journal.reader());
    let source = || match journal_reader.take() {
        Some(journal_reader) => {
            Ok(Box::new(ReaderSource(journal_reader)) as Box<dyn sql_projection::BlockSource>)
        }
        None => Err(ProjectionError::Unresponsive {
            server: "the journal's".to_owned(),
        }),
    };
    let mut polls = 0;
    rebuild(source, &target, &ProjectorOptions::default(), |height, _| {
        polls += 1;
        assert!(polls < 10, "the rebuild is still at {height}");
        history.append_blocks(1);
        fixture
            .open_projector(DATABASE, &history)
            .step(usize::MAX)
            .unwrap();
    })
    .unwrap();
    fixture.assert_tables_match(DATABASE, &history.drafts.expected, "after the rebuild");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn tables_that_were_tampered_with_stop_the_projection() {
    let fixture = Fixture::start();
    let directory = tempfile::tempdir().unwrap();
    let mut history = RandomHistory::new(directory.path(), 5, 1);
    history.append_blocks(20);
    fixture
        .open_projector(DATABASE, &history)
        .step(usize::MAX)
        .unwrap();
    let source = || Box::new(ReaderSource(history.journal.reader()));
    let target = fixture.user_options(DATABASE, "projection");
    let _ = fixture.sql(
        "delete from ledger.accounts where id = (select debit_account_id from ledger.transfers limit 1)",
    );
    let error = Projector::open(source(), &target, &ProjectorOptions::default(), Arc::default())
        .err()
        .unwrap();
    assert_eq!(error.code(), "PRJ-0011", "{error}");
    reset(&target).unwrap();
    fixture
        .open_projector(DATABASE, &history)
        .step(usize::MAX)
        .unwrap();
    fixture.assert_tables_match(DATABASE, &history.drafts.expected, "after the rebuild");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn roles_have_only_the_privileges_they_need() {
    let fixture = Fixture::start();
    let directory = tempfile::tempdir().unwrap();
    let mut history = RandomHistory::new(directory.path(), 6, 1);
    history.append_blocks(10);
    fixture
        .open_projector(DATABASE, &history)
        .step(usize::MAX)
        .unwrap();
    let as_role = |role: &str, sql: &str| {
        let sql = format!("set role {role}; {sql}");
        fixture.servers.primary.try_sql(DATABASE, &sql)
    };
    for table in [
        "accounts",
        "transfers",
        "open_pendings",
        "ledgers",
        "position",
        "entries",
        "height",
    ] {
        let count_sql = format!("select count(*) >= 0 from ledger.{table}");
        assert_eq!(
            as_role("shanraq_projection_reader", &count_sql).as_deref(),
            Ok("t"),
            "{table}"
        );
        let delete_sql = format!("delete from ledger.{table}");
        let denied = as_role("shanraq_projection_reader", &delete_sql).unwrap_err();
        assert!(
            denied.contains("permission denied") || denied.contains("cannot delete"),
            "{denied}"
        );
    }
    for forbidden in [
        "delete from ledger.transfers",
        "update ledger.transfers set amount = 0",
        "delete from ledger.accounts",
        "drop table ledger.accounts",
        "delete from ledger.position",
        "update ledger.layout set partition_s = 1",
        "create table ledger.mine ()",
    ] {
        let denied = as_role("shanraq_projection", forbidden).unwrap_err();
        assert!(
            denied.contains("permission denied") || denied.contains("must be owner"),
            "{forbidden}: {denied}"
        );
    }
    for function in ["ledger.reset()", "ledger.ensure_partition(1)"] {
        let denied = as_role("shanraq_projection_reader", &format!("select {function}")).unwrap_err();
        assert!(denied.contains("permission denied"), "{denied}");
    }
}

/// Passes the journal directory and server port to the child process. Without it, the child test does
/// nothing.
const CHILD_ARGUMENTS_VARIABLE: &str = "SHANRAQ_PROJECTION_TEST_CHILD";

#[test]
#[ignore = "another test starts it as a child process"]
fn subprocess_projection() {
    let Ok(arguments) = std::env::var(CHILD_ARGUMENTS_VARIABLE) else {
        return;
    };
    let (directory, port) = arguments.rsplit_once(' ').unwrap();
    let journal = reopen(Path::new(directory));
    let target = sql_projection::ConnectOptions {
        database: DATABASE.to_owned(),
        password: Some(sql_projection::Secret::new(common::TEST_PASSWORD)),
        ..sql_projection::ConnectOptions::new("127.0.0.1", port.parse().unwrap(), "test_projection")
    };
    let source = Box::new(ReaderSource(journal.reader()));
    let mut projector =
        Projector::open(source, &target, &ProjectorOptions::default(), Arc::default()).unwrap();
    while projector.step(1).unwrap().blocks > 0 {}
}

fn reopen(directory: &Path) -> LocalJournal {
    let options = LocalOptions {
        segment_bytes: 1 << 20,
        ..LocalOptions::default()
    };
    LocalJournal::open(Arc::new(FileSystem), directory, keys(), options)
        .unwrap()
        .0
}

/// A process that is killed when dropped.
struct KillOnDrop(Child);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn killed_projector_resumes_from_the_tables() {
    let mut fixture = Fixture::start();
    let directory = tempfile::tempdir().unwrap();
    let mut history = RandomHistory::new(directory.path(), 7, 1);
    history.append_blocks(900);
    let (expected, head) = (history.drafts.expected.clone(), history.journal.head().height);
    drop(history);
    let seed = 11;
    eprintln!("seed {seed}");
    let mut random = StdRng::seed_from_u64(seed);
    let reader_options = fixture.user_options(DATABASE, "projection_reader");
    let mut last_position: Option<Position> = None;
    for round in 0.. {
        assert!(round < 200, "the projection never finishes");
        let arguments = format!("{} {}", directory.path().display(), fixture.servers.primary.port);
        let mut child = KillOnDrop(
            Command::new(std::env::current_exe().unwrap())
                .args(["--exact", "safety::subprocess_projection", "--ignored"])
                .env(CHILD_ARGUMENTS_VARIABLE, arguments)
                .stdout(Stdio::null())
                .spawn()
                .unwrap(),
        );
        let kill_height = last_position.map_or(0, |it| it.height.0) + random.random_range(1..120);
        let deadline = Instant::now() + Duration::from_secs(120);
        let reached = loop {
            let current = position(&reader_options).unwrap();
            if current.height.0 >= kill_height
                || current.height == head
                || child.0.try_wait().unwrap().is_some()
            {
                break current;
            }
            assert!(
                Instant::now() < deadline,
                "the projection is stuck at {}",
                current.height
            );
        };
        drop(child);
        if random.random_ratio(1, 3) {
            // The crash may lose the last steps, each as a whole.
            fixture.servers.primary.stop(StopMode::Crash);
            fixture.servers.primary.start();
        }
        last_position = Some(reached);
        if position(&reader_options).unwrap().height == head {
            assert!(
                round >= 3,
                "the projector must be killed several times before it finishes"
            );
            break;
        }
    }
    fixture.assert_tables_match(DATABASE, &expected, &format!("seed {seed}"));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_second_region_and_another_ledger_leave_the_tables_as_they_are() {
    let fixture = Fixture::start();
    let directories = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let [mut history, mut other_ledger] =
        [0, 1].map(|it| RandomHistory::new(directories[it].path(), 1 + it as u64, 1));
    history.append_blocks(20);
    other_ledger.append_blocks(30);
    let target = fixture.user_options(DATABASE, "projection");
    let source = |history: &RandomHistory| {
        Box::new(ReaderSource(history.journal.reader())) as Box<dyn sql_projection::BlockSource>
    };
    let [east, west] = ["east", "west"].map(|region| ProjectorOptions {
        region: Some(region.to_owned()),
        rebuilds_automatically: true,
        ..ProjectorOptions::default()
    });
    let mut projector = Projector::open(source(&history), &target, &east, Arc::default()).unwrap();
    projector.step(usize::MAX).unwrap();
    let run_once = |history, options| {
        run(
            || Ok(source(history)),
            &target,
            options,
            &Arc::default(),
            |_| false,
            |_| {},
        )
    };
    run_once(&history, &east).unwrap();
    assert_eq!(run_once(&other_ledger, &east).unwrap_err().code(), "PRJ-0005");
    assert_eq!(run_once(&history, &west).unwrap_err().code(), "PRJ-0004");
    let refusal = rebuild(|| Ok(source(&other_ledger)), &target, &west, |_, _| {}).unwrap_err();
    assert_eq!(refusal.code(), "PRJ-0004");
    fixture.assert_tables_match(DATABASE, &history.drafts.expected, "after the refusals");
}
