//! Tests that the tables match the model for any history, step size and restart pattern.

use crate::common;

use common::{DATABASE, Fixture, RandomHistory};
use projection::CheckResult;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

fn check(projector: &mut projection::Projector) -> CheckResult {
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
    let seeds = if is_long_run { 0..4 } else { 0..2 };
    for seed in seeds {
        eprintln!("seed {seed}");
        let database = format!("books_{seed}");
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
    assert_eq!(fixture.sql(column_types_sql), "bigint,integer,numeric,text,uuid");
    assert_eq!(
        fixture.sql("select count(*) from ledger.transfers where kind not in ('transfer', 'pending', 'post', 'void', 'expiry')"),
        "0"
    );
}
