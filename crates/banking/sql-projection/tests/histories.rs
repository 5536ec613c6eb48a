//! Tests that the tables match the model for any history, step size and restart pattern.

use crate::common;

use common::{DATABASE, Fixture, RandomHistory, SEPARATE};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use sql_projection::CheckResult;

fn check(projector: &mut sql_projection::Projector) -> CheckResult {
    std::iter::repeat_with(|| projector.check(300).unwrap())
        .flatten()
        .next()
        .unwrap()
}

#[test]
#[ignore = "needs PostgreSQL"]
fn the_check_finds_changed_and_deleted_rows() {
    let (fixture, directory) = (Fixture::start(), tempfile::tempdir().unwrap());
    let mut history = RandomHistory::new(directory.path(), 1, 1);
    history.append_blocks(100);
    let one_row =
        "timestamp_ns = (select max(timestamp_ns) from ledger.transfers where flags = 0 and amount > 0)";
    for (database, damage) in [
        (
            "amount",
            format!("update ledger.transfers set amount = amount - 1 where {one_row}"),
        ),
        ("deleted", format!("delete from ledger.transfers where {one_row}")),
        (
            "balance",
            "update ledger.accounts set debits_posted = 0".to_owned(),
        ),
    ] {
        fixture.create_database(database, 10);
        let mut projector = fixture.open_projector(database, &history);
        while projector
            .step(1_000)
            .map(|step| step.position.height < step.head)
            .unwrap()
        {}
        assert_eq!(check(&mut projector), CheckResult::Equal);
        fixture.sql_in(database, &damage);
        assert_ne!(check(&mut projector), CheckResult::Equal, "{damage}");
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn tables_match_the_model_for_random_histories() {
    let fixture = Fixture::start();
    let is_long_run = std::env::var_os("SHANRAQ_LONG").is_some();
    let seeds = if is_long_run { 0..6 } else { 0..3 };
    for seed in seeds {
        eprintln!("seed {seed}");
        let database = format!("{}_{seed}", if seed % 3 == 2 { SEPARATE } else { "books" });
        fixture.create_database(&database, 10);
        let directory = tempfile::tempdir().unwrap();
        let mut random = StdRng::seed_from_u64(seed);
        let mut history = RandomHistory::new(directory.path(), seed, 1);
        let mut projector = fixture.open_projector(&database, &history);
        for round in 0..12 {
            history.append_blocks(random.random_range(1..60));
            // Some steps end early, and some use a new projector that knows only what the tables hold.
            let rows_max = random.random_range(10..400);
            loop {
                let result = projector.step(rows_max).unwrap();
                if random.random_ratio(1, 5) {
                    projector = fixture.open_projector(&database, &history);
                }
                if result.position.height == result.head {
                    break;
                }
            }
            assert_eq!(projector.position().hash, history.head_hash());
            let context = format!("seed {seed}, round {round}");
            fixture.assert_tables_match(&database, &history.drafts.expected, &context);
            assert_eq!(check(&mut projector), CheckResult::Equal, "{context}");
        }
        let kind_count_sql = "select count(distinct kind) from ledger.transfers";
        assert_eq!(
            fixture.sql_in(&database, kind_count_sql),
            "5",
            "the history has every kind"
        );
        let many_partitions_sql =
            "select count(*) > 3 from pg_inherits where inhparent = 'ledger.transfers'::regclass";
        assert_eq!(
            fixture.sql_in(&database, many_partitions_sql),
            "t",
            "the history spans several partitions"
        );
        let late_vacuum_count_sql = "select count(*) from pg_inherits join pg_class on pg_class.oid = inhrelid \
             where inhparent = 'ledger.transfers'::regclass \
             and not coalesce(reloptions, '{}') @> '{autovacuum_vacuum_insert_scale_factor=0}'";
        assert_eq!(
            fixture.sql_in(&database, late_vacuum_count_sql),
            "0",
            "each partition is vacuumed early"
        );
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn metadata_is_never_projected() {
    let fixture = Fixture::start();
    let directory = tempfile::tempdir().unwrap();
    let mut history = RandomHistory::new(directory.path(), 3, 1);
    history.append_blocks(200);
    while fixture
        .open_projector(DATABASE, &history)
        .step(usize::MAX)
        .unwrap()
        .blocks
        > 0
    {}
    let transfers = history.drafts.expected.model.transfers.values();
    assert!(transfers.filter(|it| it.metadata.is_some()).count() > 20);
    let column_types_sql = "select string_agg(distinct data_type, ',' order by data_type) from information_schema.columns \
         where table_schema = 'ledger' and table_name in ('transfers', 'accounts', 'open_pendings')";
    // Only `kind` has a type that could hold metadata.
    assert_eq!(
        fixture.sql(column_types_sql),
        "bigint,boolean,integer,numeric,text,uuid"
    );
    assert_eq!(
        fixture.sql("select count(*) from ledger.transfers where kind not in ('transfer', 'pending', 'post', 'void', 'expiry')"),
        "0"
    );
}

#[test]
#[ignore = "needs PostgreSQL"]
fn retention_removes_only_old_transfers_and_keeps_the_check_true() {
    let (fixture, directory) = (Fixture::start(), tempfile::tempdir().unwrap());
    fixture.create_database("complete", 10);
    let mut history = RandomHistory::new(directory.path(), 1, 1);
    let catch_up = |database: &str, history: &RandomHistory| {
        let mut projector = fixture.open_projector(database, history);
        while projector.step(1_000).unwrap().blocks > 0 {}
        projector
    };
    for rows_max in [7, 1_000_000, 1_000_000] {
        history.append_blocks(30);
        let mut projector = catch_up(DATABASE, &history);
        // Pruning overtakes a pass that has begun.
        assert_eq!(projector.check(1).unwrap(), None);
        projector
            .prune(std::time::Duration::from_secs(15), rows_max)
            .unwrap();
        assert_eq!(check(&mut projector), CheckResult::Equal);
    }
    catch_up("complete", &history);
    let start_ns = fixture.sql("select timestamp_ns - 15000000000 from ledger.position");
    for rows in [
        "ledger.accounts r".to_owned(),
        "ledger.open_pendings r".to_owned(),
        format!("ledger.transfers r where timestamp_ns >= {start_ns}"),
        format!("ledger.accounts a, ledger.balance_at(a.id, ledger.at({start_ns})) r"),
    ] {
        let sql = format!("set role shanraq_projection_reader; select r::text from {rows} order by 1");
        assert_eq!(fixture.sql(&sql), fixture.sql_in("complete", &sql), "{rows}");
    }
    let is_pruned_sql = "select transfers > (select count(*) from ledger.transfers) from ledger.position";
    assert_eq!(fixture.sql(is_pruned_sql), "t");
    for call in [
        "balance_at(ledger.to_uuid(1), 'epoch')",
        "statement(ledger.to_uuid(1), 'epoch', 'epoch')",
    ] {
        fixture.sql(&format!(
            "do $$ begin perform from ledger.{call}; raise 'a time before the window was accepted'; \
             exception when invalid_parameter_value then null; end $$"
        ));
    }

    fixture.sql("update ledger.opening_balances set debits_posted = 1");
    assert_ne!(check(&mut catch_up(DATABASE, &history)), CheckResult::Equal);
    sql_projection::reset(&fixture.user_options(DATABASE, "projection")).unwrap();
    assert_eq!(check(&mut catch_up(DATABASE, &history)), CheckResult::Equal);
    fixture.assert_tables_match(DATABASE, &history.drafts.expected, "after a rebuild");
}
