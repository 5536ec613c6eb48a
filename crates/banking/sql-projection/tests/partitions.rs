//! Tests the loading of whole partitions, and pruning in the background, as on a separate server.

use crate::common::{DATABASE, Fixture, RandomHistory, SEPARATE};
use journal::Journal as _;
use sql_projection::{BlockSource, CheckResult, Projector, ProjectorOptions, ReaderSource};
use std::time::Duration;

/// Everything that defines the partitions, and any table that is not one.
const DEFINITIONS_SQL: &str = "select c.relname, c.relispartition, c.reloptions, c.relacl, pg_get_expr(c.relpartbound, c.oid), \
     (select array_agg(pg_get_indexdef(indexrelid) || indisvalid order by pg_get_indexdef(indexrelid)) from pg_index where indrelid = c.oid), \
     (select array_agg(conname || pg_get_constraintdef(oid) order by conname) from pg_constraint where conrelid = c.oid and contype <> 'n') \
     from pg_class c where relnamespace = 'ledger'::regnamespace and relkind = 'r' order by 1";

/// The rows that pruning leaves, and the opening balances.
const RETAINED_SQL: &str = "select (select md5(string_agg(t::text, '' order by timestamp_ns)) from ledger.transfers t), r.transfers, \
     (select md5(string_agg(a::text, '' order by id)) from ledger.accounts a), \
     (select md5(string_agg(o::text, '' order by account_id)) from ledger.opening_balances o) from ledger.retention r";

fn start(blocks: u64) -> (Fixture, RandomHistory, tempfile::TempDir) {
    let (fixture, directory) = (Fixture::start(), tempfile::tempdir().unwrap());
    fixture.create_database(SEPARATE, 10);
    let mut history = RandomHistory::new(directory.path(), 1, 1);
    history.append_blocks(blocks);
    (fixture, history, directory)
}

/// Returns the number of steps.
fn catch_up(fixture: &Fixture, database: &str, history: &RandomHistory) -> usize {
    let mut projector = fixture.open_projector(database, history);
    std::iter::repeat_with(|| projector.step(5).unwrap().blocks)
        .take_while(|it| *it > 0)
        .count()
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_partition_is_loaded_in_one_step_and_equals_one_that_was_filled_row_by_row() {
    let (fixture, history, _directory) = start(150);
    let [row_by_row, whole] = [DATABASE, SEPARATE].map(|database| catch_up(&fixture, database, &history));
    fixture.assert_tables_match(SEPARATE, &history.drafts.expected, "whole partitions");
    assert_eq!(
        fixture.sql_in(SEPARATE, DEFINITIONS_SQL),
        fixture.sql(DEFINITIONS_SQL)
    );
    let partitions =
        fixture.sql("select count(*) from pg_inherits where inhparent = 'ledger.transfers'::regclass");
    assert!(
        whole <= partitions.parse::<usize>().unwrap() + 1 && 2 * whole < row_by_row,
        "{whole} {row_by_row} {partitions}"
    );
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_schema_without_the_staging_functions_is_filled_row_by_row_until_it_is_migrated() {
    let (fixture, history, _directory) = start(30);
    let admin = fixture.admin_options(SEPARATE);
    fixture.sql_in(
        SEPARATE,
        "drop function ledger.stage_partition, ledger.attach_partition",
    );
    assert!(!sql_projection::is_migrated(&admin).unwrap());
    catch_up(&fixture, SEPARATE, &history);
    fixture.assert_tables_match(SEPARATE, &history.drafts.expected, "before the migration");
    sql_projection::migrate(&admin, None).unwrap();
    assert!(sql_projection::is_migrated(&admin).unwrap());

    // As after a migration by the previous release.
    fixture.sql_in(
        SEPARATE,
        "create or replace function ledger.accounting_date(t ledger.transfers, bank_zone text default 'UTC') \
         returns date language sql stable as 'select null::date'",
    );
    assert!(!sql_projection::is_migrated(&admin).unwrap());
    sql_projection::migrate(&admin, None).unwrap();
    assert!(sql_projection::is_migrated(&admin).unwrap());
}

#[test]
#[ignore = "needs PostgreSQL"]
fn no_partition_of_a_published_table_is_filled_before_it_is_attached() {
    let (fixture, history, _directory) = start(30);
    fixture.sql_in(
        SEPARATE,
        "create publication books for table ledger.transfers with (publish_via_partition_root, publish = 'insert'); \
         revoke execute on function ledger.stage_partition from shanraq_projection",
    );
    catch_up(&fixture, SEPARATE, &history);
    fixture.assert_tables_match(SEPARATE, &history.drafts.expected, "with a publication");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_load_that_is_stopped_or_disconnected_at_any_point_leaves_whole_steps() {
    let (fixture, history, _directory) = start(60);
    let (target, reader) = (
        fixture.user_options(SEPARATE, "projection"),
        history.journal.reader(),
    );
    let options = ProjectorOptions {
        step_rows_max: 5,
        has_separate_tables: true,
        ..ProjectorOptions::default()
    };
    let is_whole_sql = "select transfers = (select count(*) from ledger.transfers) and not exists \
         (select from pg_class where relname ~ '^transfers_[0-9_]+$' and relkind = 'r' and not relispartition) from ledger.position";
    let disconnect_sql = "select pg_terminate_backend(pid, 10000) from pg_stat_activity where application_name = 'shanraq projection'";
    let mut interrupted_loads = 0;
    for stop_at in 1.. {
        let (mut calls, metrics) = (0, std::sync::Arc::<sql_projection::Metrics>::default());
        let wait = |_| {
            calls += 1;
            assert_eq!(fixture.sql_in(SEPARATE, is_whole_sql), "t");
            if calls == stop_at {
                let is_loading_sql =
                    "select count(*) from pg_stat_activity where state = 'idle in transaction'";
                let is_loading = fixture.sql(is_loading_sql) != "0";
                assert!(!is_loading || metrics.lag_blocks() > 0, "a load counts as lag");
                interrupted_loads += usize::from(is_loading);
            }
            if calls == stop_at && stop_at % 2 == 0 {
                fixture.sql(disconnect_sql);
                return true;
            }
            calls < stop_at
        };
        let source = || Ok(Box::new(ReaderSource(reader.clone())) as Box<dyn BlockSource>);
        sql_projection::run(source, &target, &options, &metrics, wait, |_| {}).unwrap();
        if sql_projection::position(&target).unwrap().hash == history.head_hash() {
            break;
        }
    }
    assert!(interrupted_loads > 1);
    fixture.assert_tables_match(SEPARATE, &history.drafts.expected, "after the interruptions");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_long_window_runs_until_its_partitions_would_not_fit_the_lock_table() {
    let (fixture, history, _directory) = start(30);
    let open = |window_s: u64| {
        let options = ProjectorOptions {
            has_separate_tables: true,
            retention: Some(Duration::from_secs(window_s)),
            ..ProjectorOptions::default()
        };
        let source = Box::new(ReaderSource(history.journal.reader()));
        let target = fixture.user_options(SEPARATE, "projection");
        Projector::open(source, &target, &options, Default::default())
    };
    let assert_refused = |error: Option<sql_projection::ProjectionError>| {
        let error = error.expect("the partitions do not fit");
        assert_eq!(error.code(), "PRJ-0004");
        assert!(error.to_string().contains("max_locks_per_transaction"), "{error}");
    };
    let count_partitions = || {
        let sql = "select count(*) from pg_inherits where inhparent = 'ledger.transfers'::regclass";
        fixture.sql_in(SEPARATE, sql)
    };
    // Eight queries, each of which locks a partition and its eight indexes.
    let capacity = fixture.sql(
        "select current_setting('max_locks_per_transaction')::int * current_setting('max_connections')::int / 72",
    );
    let create_partitions = |last: &str| {
        let sql = format!(
            "select count(ledger.ensure_partition(4000000000000000000 + n * 10000000000)) from generate_series(1, {last}) n"
        );
        fixture.sql_in(SEPARATE, &sql);
    };
    create_partitions(&capacity);
    let mut projector = open(86_400).unwrap();
    assert_refused((0..30).find_map(|_| projector.step(5).err()));
    drop(projector);
    assert_eq!(count_partitions(), capacity);

    create_partitions(&format!("{capacity} + 1"));
    assert_refused(open(86_400).err());
    // A shorter window must start, or nothing would drop the expired partitions.
    assert!(open(120).is_ok());
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_run_reports_expired_rows_until_their_partitions_are_dropped() {
    let (fixture, mut history, _directory) = start(0);
    history.append_blocks(120);
    let options = ProjectorOptions {
        has_separate_tables: true,
        retention: Some(Duration::from_secs(15)),
        ..ProjectorOptions::default()
    };
    let (reader, is_done) = (history.journal.reader(), std::cell::Cell::new(false));
    let source = || Ok(Box::new(ReaderSource(reader.clone())) as Box<dyn BlockSource>);
    let on_step = |it: &sql_projection::StepResult| is_done.set(it.is_caught_up() && !it.has_expired_rows);
    let target = fixture.user_options(SEPARATE, "projection");
    sql_projection::run(
        source,
        &target,
        &options,
        &Default::default(),
        |_| !is_done.get(),
        on_step,
    )
    .unwrap();
    let expired =
        "select count(*) from ledger.transfers where timestamp_ns < ledger.retention_cutoff(15000000000)";
    assert_eq!(fixture.sql_in(SEPARATE, expired), "0");
    assert_ne!(
        fixture.sql_in(SEPARATE, "select transfers from ledger.retention"),
        "0"
    );
}

#[test]
#[ignore = "needs PostgreSQL"]
fn pruning_beside_the_steps_ends_with_the_tables_of_pruning_between_them() {
    let (fixture, mut history, _directory) = start(0);
    let window = Duration::from_secs(15);
    let mut projectors = [DATABASE, SEPARATE].map(|database| fixture.open_projector(database, &history));
    for _ in 0..3 {
        history.append_blocks(40);
        for projector in &mut projectors {
            while projector.step(20).unwrap().blocks > 0 {
                projector.prune(window, 1_000_000).unwrap();
            }
        }
    }
    harness::wait::eventually(|| {
        projectors
            .iter_mut()
            .for_each(|it| it.prune(window, 1_000_000).unwrap());
        fixture.sql_in(SEPARATE, RETAINED_SQL) == fixture.sql(RETAINED_SQL)
    });
    assert_ne!(fixture.sql("select transfers from ledger.retention"), "0");
    assert_eq!(projectors[1].check(1_000_000).unwrap(), Some(CheckResult::Equal));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn loading_pruning_and_the_rebuild_after_a_restore_survive_a_lost_connection_at_every_statement() {
    let (fixture, mut original, _directory) = start(10);
    let directory = tempfile::tempdir().unwrap();
    let mut restored = RandomHistory::new(directory.path(), 1, 1);
    restored.append_blocks(10);
    restored.diverge();
    original.append_blocks(6);
    restored.append_blocks(8);
    // Checking a password at each of the many connections would take most of the test's time.
    let rules = fixture.servers.primary.data_directory.join("pg_hba.conf");
    std::fs::write(rules, "host all all 127.0.0.1/32 trust\n").unwrap();
    fixture.sql("select pg_reload_conf()");
    catch_up(&fixture, SEPARATE, &original);
    fixture.sql_in(SEPARATE, include_str!("disconnect.sql"));
    let (target, window) = (
        fixture.user_options(SEPARATE, "projection"),
        Duration::from_secs(5),
    );
    let options = ProjectorOptions {
        step_rows_max: 20,
        retention: Some(window),
        has_separate_tables: true,
        rebuilds_automatically: true,
        ..ProjectorOptions::default()
    };
    let is_whole_sql = "select p.transfers = r.transfers + (select count(*) from ledger.transfers where timestamp_ns >= r.before_ns) \
         and p.accounts = (select count(*) from ledger.accounts) from ledger.position p, ledger.retention r";
    let mut undisturbed = fixture.open_projector(DATABASE, &restored);
    undisturbed.step(usize::MAX).unwrap();
    fixture.assert_tables_match(DATABASE, &restored.drafts.expected, "without faults");
    undisturbed.prune(window, 1_000_000_000).unwrap();
    let expected = format!("t\n{}", fixture.sql(RETAINED_SQL));

    let started = std::time::Instant::now();
    let wait = |_| {
        let found = fixture.sql_in(SEPARATE, &format!("{is_whole_sql}; {RETAINED_SQL}"));
        assert!(
            found.starts_with('t') && started.elapsed() < harness::deadlines::TIMEOUT,
            "{found}"
        );
        found != expected
    };
    let source = || Ok(Box::new(ReaderSource(restored.journal.reader())) as Box<dyn BlockSource>);
    sql_projection::run(source, &target, &options, &Default::default(), wait, |_| {}).unwrap();
    let check = fixture
        .open_projector(SEPARATE, &restored)
        .check(1_000_000)
        .unwrap();
    assert_eq!(check, Some(CheckResult::Equal));
    let log = fixture.servers.primary.log();
    for point in [
        "load at ddl_command_end CREATE TABLE",
        "load at ddl_command_start ALTER TABLE",
        "load at ddl_command_end ALTER TABLE",
        "load at UPDATE accounts",
        "load at commit",
        "carry at INSERT opening_balances",
        "carry at commit",
        "reset at TRUNCATE accounts",
        "reset at commit",
    ] {
        assert!(log.contains(&format!("disconnecting {point}")), "{point}");
    }
    // The second connection drops a partition itself if no step holds the lock at that moment.
    let is_interrupted = |work| log.contains(&format!("disconnecting {work} at ddl_command_end DROP TABLE"));
    assert!(is_interrupted("drop") || is_interrupted("carry"));
}
