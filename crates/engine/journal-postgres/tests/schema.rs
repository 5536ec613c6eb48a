//! Migrations, roles, partitions and freezing.

use crate::common;

use common::{Fixture, SHARD};
use journal::BlockReader as _;
use journal_postgres::{Maintainer, PostgresJournal, SCHEMA_VERSION, migrate, primary_status};
use ledger::Height;

#[test]
#[ignore = "needs PostgreSQL"]
fn migration_is_idempotent_and_a_newer_schema_is_rejected() {
    let fixture = Fixture::start_without_schema(0);
    let rejection = open_as_admin(&fixture).unwrap_err();
    assert!(rejection.contains("PGJ-0007"), "no schema: {rejection}");
    let (first_version, second_version) = std::thread::scope(|scope| {
        let one = scope.spawn(|| migrate(&fixture.admin_options(), None).unwrap());
        let other = scope.spawn(|| migrate(&fixture.admin_options(), None).unwrap());
        (one.join().unwrap(), other.join().unwrap())
    });
    assert_eq!(
        (
            first_version.min(second_version),
            first_version.max(second_version)
        ),
        (0, SCHEMA_VERSION),
        "only one of two concurrent migrations does the work"
    );
    let catalog_hash_sql = "select md5(string_agg(c::text, ',' order by oid)) from pg_class c \
               where relnamespace = 'shanraq'::regnamespace";
    let hash_before = fixture.sql(catalog_hash_sql);
    assert_eq!(migrate(&fixture.admin_options(), None).unwrap(), SCHEMA_VERSION);
    assert_eq!(fixture.sql(catalog_hash_sql), hash_before);
    open_as_admin(&fixture).unwrap();
    let _ = fixture.sql("insert into shanraq.schema_version values (1000)");
    let rejection = migrate(&fixture.admin_options(), None).unwrap_err();
    assert_eq!(rejection.code(), "PGJ-0007", "{rejection}");
    assert!(
        rejection.to_string().contains("upgrade this binary"),
        "{rejection}"
    );
    let rejection = open_as_admin(&fixture).unwrap_err();
    assert!(rejection.contains("PGJ-0007"), "{rejection}");
}

fn open_as_admin(fixture: &Fixture) -> Result<(), String> {
    let mut options = fixture.options();
    options.connect = fixture.admin_options();
    PostgresJournal::open(options, common::keys())
        .map(drop)
        .map_err(|error| error.to_string())
}

#[test]
#[ignore = "needs PostgreSQL"]
fn roles_have_only_the_privileges_they_need() {
    let fixture = Fixture::start(0);
    let mut writer = fixture.start_writer(1);
    writer.fill_to_height(3);
    let as_role = |role: &str, sql: &str| {
        let sql = format!("set role shanraq_{role}; {sql}");
        fixture.servers.primary.try_sql(common::DATABASE, &sql)
    };
    let first_partition = "shanraq.journal_0000000000000000000";
    for role in ["writer", "reader"] {
        as_role(role, "select count(*) from shanraq.journal").unwrap();
        for forbidden in [
            "update shanraq.journal set epoch = 5".to_owned(),
            format!("update {first_partition} set epoch = 5"),
            "delete from shanraq.journal".to_owned(),
            "truncate shanraq.journal".to_owned(),
            format!("drop table {first_partition}"),
            format!("alter table shanraq.journal detach partition {first_partition}"),
            format!("insert into {first_partition} select * from {first_partition}"),
            "update shanraq.term_claim set epoch = 100".to_owned(),
            "update shanraq.layout set partition_heights = 1".to_owned(),
            "insert into shanraq.schema_version values (2)".to_owned(),
            "create table shanraq.mine ()".to_owned(),
        ] {
            let rejection = as_role(role, &forbidden).unwrap_err();
            assert!(
                rejection.contains("permission denied") || rejection.contains("must be owner"),
                "{role}: {forbidden}: {rejection}"
            );
        }
    }
    for forbidden in [
        "insert into shanraq.journal select * from shanraq.journal",
        "select shanraq.claim_term(0, 1, gen_random_uuid())",
        "select shanraq.ensure_partitions(1, 1)",
    ] {
        assert!(
            as_role("reader", forbidden)
                .unwrap_err()
                .contains("permission denied")
        );
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn partitions_are_created_ahead_and_frozen_when_full() {
    let fixture = Fixture::start(0);
    let mut writer = fixture.start_writer(1);
    let partition_count_sql =
        "select count(*) from pg_inherits where inhparent = 'shanraq.journal'::regclass";
    assert_eq!(
        fixture.sql(partition_count_sql),
        "3",
        "the one in use and two ahead"
    );
    writer.fill_to_height(18);
    let mut maintainer = Maintainer::open(&fixture.user_options("owner")).unwrap();
    let report = maintainer.maintain_up_to(Height(18)).unwrap();
    assert_eq!(
        (report.partitions_until, report.frozen_partitions),
        (Height(40), 2)
    );
    assert_eq!(fixture.sql(partition_count_sql), "5");
    let frozen_flags_sql = "select string_agg((age(relfrozenxid) < 8)::text, ' ' order by relname) from pg_class \
                  where relname like 'journal_0%' and relkind = 'r'";
    assert!(
        fixture.sql(frozen_flags_sql).starts_with("true true false"),
        "{}",
        fixture.sql(frozen_flags_sql)
    );
    assert!(report.xid_age > 0 && !report.is_xid_age_high());
    let freeze_max_age_sql = "select current_setting('autovacuum_freeze_max_age')";
    assert_eq!(
        fixture.sql(freeze_max_age_sql),
        (report.xid_age_warning_threshold / 2).to_string()
    );
    writer.fill_to_height(33);
    assert_eq!(
        maintainer.maintain_up_to(Height(33)).unwrap().frozen_partitions,
        2
    );
    let mut new_maintainer = Maintainer::open(&fixture.user_options("owner")).unwrap();
    assert_eq!(
        new_maintainer
            .maintain_up_to(Height(33))
            .unwrap()
            .frozen_partitions,
        0,
        "partitions are frozen only once"
    );
    // A detached partition is reattached before it is needed.
    let _ = fixture.sql("alter table shanraq.journal detach partition shanraq.journal_0000000000000000048");
    assert_eq!(fixture.sql(partition_count_sql), "6");
    new_maintainer.maintain_up_to(Height(33)).unwrap();
    assert_eq!(fixture.sql(partition_count_sql), "7");
    // A dropped partition is not recreated and does not block maintenance.
    let _ = fixture.sql("drop table shanraq.journal_0000000000000000000");
    let mut new_maintainer = Maintainer::open(&fixture.user_options("owner")).unwrap();
    assert_eq!(
        new_maintainer
            .maintain_up_to(Height(33))
            .unwrap()
            .frozen_partitions,
        0
    );
    assert!(
        Maintainer::open(&fixture.user_options("reader"))
            .unwrap()
            .maintain_up_to(Height(33))
            .is_err()
    );
}

#[test]
#[ignore = "needs PostgreSQL"]
fn maintenance_runs_on_the_primary_only() {
    let fixture = Fixture::start(1);
    let mut writer = fixture.start_writer(1);
    writer.fill_to_height(18);
    let mut at_primary = Maintainer::open(&fixture.user_options("owner")).unwrap();
    let report = at_primary.maintain(SHARD).unwrap().unwrap();
    assert_eq!(
        (report.partitions_until, report.frozen_partitions),
        (Height(40), 2)
    );
    let standby = &fixture.servers.standbys[0];
    standby.wait_for_in(common::DATABASE, "select max(height) from shanraq.journal", "18");
    let mut at_standby = Maintainer::open(&fixture.user_options_at(standby, "owner")).unwrap();
    assert_eq!(at_standby.maintain(SHARD).unwrap(), None);
}

/// Such warnings occur after an upgrade of the C library or with another container image. Fails if login
/// notices are attributed to the first query.
#[test]
#[ignore = "needs PostgreSQL"]
fn login_warnings_do_not_fail_queries() {
    let fixture = Fixture::start(0);
    let database = common::DATABASE;
    let _ = fixture.sql(&format!(
        "update pg_database set datcollversion = '0' where datname = '{database}'"
    ));
    // The helper returns psql's error output only when a query fails.
    let output = fixture
        .servers
        .primary
        .try_sql(database, "select 1 / 0")
        .unwrap_err();
    assert!(output.contains("collation version"), "{output}");
    assert_eq!(migrate(&fixture.admin_options(), None).unwrap(), SCHEMA_VERSION);
    fixture.start_writer(1).fill_to_height(3);
    assert_eq!(fixture.open_reader().head(), Height(2));
    Maintainer::open(&fixture.user_options("owner"))
        .unwrap()
        .maintain(SHARD)
        .unwrap();
    primary_status(&fixture.user_options("writer")).unwrap();
}
