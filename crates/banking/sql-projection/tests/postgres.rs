//! Tests with the journal in PostgreSQL: every final block is projected, including the last one, and nothing
//! else.

use crate::common;

use common::{DATABASE, DraftGenerator, ExpectedTables, Fixture, TEST_PASSWORD, keys};
use harness::postgres::Options;
use journal::{Journal, ShardId, Term, WriterId};
use journal_postgres::{ConnectOptions, Durability, Password, PostgresJournal, PostgresOptions};
use ledger::TimestampNs;
use sql_projection::{BlockSource, PostgresSource, Projector, ProjectorOptions, WalStatus};
use std::num::NonZeroU64;
use std::sync::Arc;
use std::time::{Duration, Instant};

const SHARD: ShardId = ShardId(0);

/// A replicated server that holds the journal and the tables.
struct Cluster {
    fixture: Fixture,
}

fn connect_options(fixture: &Fixture, user: &str, password: Password) -> ConnectOptions {
    ConnectOptions {
        password: Some(password),
        connect_timeout_ms: 30_000,
        ..ConnectOptions::new("127.0.0.1", fixture.servers.primary.port, user)
    }
}

impl Cluster {
    fn start() -> Self {
        let fixture = Fixture::start_with(Options::default());
        let password = Password::from_file(&fixture.servers.password_file()).unwrap();
        let admin = connect_options(&fixture, harness::postgres::SUPERUSER, password);
        assert_eq!(journal_postgres::migrate(&admin, NonZeroU64::new(8)).unwrap(), 0);
        let _ = fixture.sql(&format!(
            "create role test_writer login password '{TEST_PASSWORD}' in role shanraq_writer; \
             grant shanraq_reader, pg_read_all_stats to shanraq_projection"
        ));
        Self { fixture }
    }

    fn user_options(&self, user: &str) -> ConnectOptions {
        connect_options(&self.fixture, user, Password::new(TEST_PASSWORD))
    }

    fn durability(&self) -> Durability {
        Durability::any_of(self.fixture.servers.standbys.iter().map(|it| it.name.as_str()))
    }

    fn source(&self) -> PostgresSource {
        let source = PostgresSource::open(
            self.user_options("test_projection"),
            self.durability(),
            SHARD,
            keys(),
        );
        source.unwrap()
    }

    fn projector(&self) -> Projector {
        let server = self.fixture.user_options(DATABASE, "projection");
        Projector::open(
            Box::new(self.source()),
            &server,
            &ProjectorOptions::default(),
            Arc::default(),
        )
        .unwrap()
    }

    fn start_writer(&self, drafts: &mut DraftGenerator, id: u128) -> (PostgresJournal, Term) {
        let options = PostgresOptions {
            compresses: false,
            archives: None,
            connect: self.user_options("test_writer"),
            durability: self.durability(),
            shard: SHARD,
        };
        let mut journal = PostgresJournal::open(options, keys()).unwrap();
        let now = TimestampNs(drafts.expected.model.last_timestamp.0 + 1);
        let term = journal.begin_term(WriterId(id), now).unwrap();
        // Advance the model past the epoch block as well.
        let _ = drafts.expected.model.advance_time(now);
        (journal, term)
    }
}

fn step_until_height(projector: &mut Projector, height: u64) {
    let deadline = Instant::now() + Duration::from_secs(120);
    while projector.step(usize::MAX).unwrap().position.height.0 < height {
        assert!(
            Instant::now() < deadline,
            "the projector is stuck at {:?}",
            projector.position()
        );
        std::thread::sleep(Duration::from_millis(5));
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn last_block_is_projected_only_once_a_standby_has_it() {
    let cluster = Cluster::start();
    let fixture = &cluster.fixture;
    let mut drafts = DraftGenerator::new(9);
    let mut projector = cluster.projector();
    for id in 1..4 {
        let (mut journal, term) = cluster.start_writer(&mut drafts, id);
        step_until_height(&mut projector, journal.head().height.0);
        for _ in 0..10 {
            journal.append(term, drafts.next_draft()).unwrap();
            // No later block proves this one final.
            step_until_height(&mut projector, journal.head().height.0);
        }
        assert_eq!(projector.position().hash, journal.head().hash);
        fixture.assert_tables_match(DATABASE, &drafts.expected, &format!("term {id}"));
    }
    // After a WAL switch the insert position is just past a segment header, which is not flushed until a
    // record follows. Stop the background writer, which would otherwise write one within 15 s.
    let (mut journal, term) = cluster.start_writer(&mut drafts, 8);
    step_until_height(&mut projector, journal.head().height.0);
    let background_writer_pid =
        fixture.sql("select pid from pg_stat_activity where backend_type = 'background writer'");
    let signal = |name: &str| {
        let status = std::process::Command::new("kill")
            .args([name, &background_writer_pid])
            .status();
        assert!(status.unwrap().success());
    };
    signal("-STOP");
    journal.append(term, drafts.next_draft()).unwrap();
    let _ = fixture.sql("select pg_switch_wal()");
    step_until_height(&mut projector, journal.head().height.0);
    signal("-CONT");
    // A block whose wait for the standbys was cancelled is visible, but may be on no other server.
    let (mut journal, term) = cluster.start_writer(&mut drafts, 9);
    step_until_height(&mut projector, journal.head().height.0);
    let height = projector.position().height;
    for standby in &fixture.servers.standbys {
        standby.freeze();
    }
    let expected_before: ExpectedTables = drafts.expected.clone();
    drafts.next_draft();
    let mut draft = drafts.take_draft();
    let append_thread = std::thread::spawn(move || journal.append(term, &mut draft).is_err());
    let waiting_commits_sql =
        "from pg_stat_activity where wait_event = 'SyncRep' and usename = 'test_writer'";
    fixture
        .servers
        .primary
        .wait_for(&format!("select count(*) {waiting_commits_sql}"), "1");
    let _ = fixture.sql(&format!("select pg_cancel_backend(pid) {waiting_commits_sql}"));
    assert!(
        append_thread.join().unwrap(),
        "the writer knows that the block is not confirmed"
    );
    let is_visible_sql = format!("select max(height) = {height} + 1 from shanraq.journal");
    assert_eq!(
        fixture.sql(&is_visible_sql),
        "t",
        "the block is visible nevertheless"
    );
    for _ in 0..20 {
        assert_eq!(projector.step(usize::MAX).unwrap().position.height, height);
    }
    fixture.assert_tables_match(DATABASE, &expected_before, "while no standby answers");
    for standby in &fixture.servers.standbys {
        standby.thaw();
    }
    step_until_height(&mut projector, height.0 + 1);
    fixture.assert_tables_match(DATABASE, &drafts.expected, "once a standby has it");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn wal_is_in_flight_until_a_standby_has_flushed_it() {
    const MIB: u64 = 1 << 20;
    let cluster = Cluster::start();
    let fixture = &cluster.fixture;
    let mut source = cluster.source();
    let mut wal_status = || {
        source
            .wal_status()
            .unwrap()
            .expect("a commit waits for a standby")
    };
    let in_flight_bytes = |it: WalStatus| it.inserted - it.replicated;
    for standby in &fixture.servers.standbys {
        standby.freeze();
    }
    let before = wal_status();
    let emit_message_sql = format!(
        "select pg_logical_emit_message(false, 'test', repeat('x', {}))",
        2 * MIB
    );
    let _ = fixture.sql(&emit_message_sql);
    let after = wal_status();
    assert!(
        after.inserted >= before.inserted + 2 * MIB,
        "{before:?}, {after:?}"
    );
    assert!(in_flight_bytes(after) >= 2 * MIB, "{before:?}, {after:?}");
    assert!(
        (before.flushed..=after.inserted).contains(&after.flushed),
        "{after:?}"
    );
    assert_eq!(after.checkpoints, before.checkpoints);
    fixture.servers.standbys[0].thaw();
    let deadline = Instant::now() + Duration::from_secs(120);
    while wal_status().replicated < after.inserted {
        assert!(
            Instant::now() < deadline,
            "one of two is enough: {:?}",
            wal_status()
        );
        // The end of the WAL may stay in memory until another record follows.
        let _ = fixture.sql("select pg_switch_wal()");
    }
    let _ = fixture.sql("checkpoint");
    while wal_status().checkpoints == before.checkpoints {
        assert!(Instant::now() < deadline, "a checkpoint is counted");
    }
    fixture.servers.standbys[1].thaw();
}

#[test]
#[ignore = "needs PostgreSQL"]
fn the_accounting_date_is_the_stated_day_in_any_zone() {
    let fixture = Fixture::start();
    let date = |marker: &[u8; 8], flags: u32, booked_in: &str, bank_zone: &str| {
        fixture.sql(&format!(
            "select ledger.accounting_date(jsonb_populate_record(null::ledger.transfers, jsonb_build_object('user_data_64', {}, 'flags', {flags}, \
             'user_data_32', extract(epoch from timestamptz '2026-11-30 23:59:59 {booked_in}')::bigint)), '{bank_zone}')",
            u64::from_be_bytes(*marker)
        )).trim().to_owned()
    };
    for zone in ["UTC", "Asia/Kathmandu", "America/Anchorage", "Pacific/Kiritimati"] {
        assert_eq!(date(b"\xffACCDATE", 0, zone, "UTC"), "2026-11-30", "{zone}");
    }
    assert_eq!(
        date(b"\xffACCCLOS", 1, "Pacific/Honolulu", "Pacific/Honolulu"),
        "2026-11-30"
    );
    assert_eq!(
        date(b"\xffACCDATE", 2, "UTC", "UTC") + &date(b"whatever", 0, "UTC", "UTC"),
        ""
    );
    let of_a_capture = "select ledger.accounting_date(jsonb_populate_record(null::ledger.transfers, \
        jsonb_build_object('flags', 4, 'user_data_64', 7, 'user_data_32', 9, 'accounting_day_end_s', 1796083199)))";
    assert_eq!(fixture.sql(of_a_capture).trim(), "2026-11-30");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_step_is_not_subject_to_the_servers_transaction_timeout() {
    let cluster = Cluster::start();
    let fixture = &cluster.fixture;
    fixture.sql("alter table ledger.position add check (current_setting('transaction_timeout', true) = '0')");
    if fixture.sql("select current_setting('server_version_num')::int >= 170000") == "t" {
        fixture.servers.set_setting("transaction_timeout", "1h");
    }
    let mut drafts = DraftGenerator::new(3);
    let (mut journal, term) = cluster.start_writer(&mut drafts, 1);
    let head = journal.append(term, drafts.next_draft()).unwrap();
    step_until_height(&mut cluster.projector(), head.height.0);
    fixture.assert_tables_match(DATABASE, &drafts.expected, "with a timeout");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_region_without_a_primary_projects_the_last_block_and_notices_lost_history() {
    let cluster = Cluster::start();
    let fixture = &cluster.fixture;
    fixture.create_database(common::SEPARATE, 10);
    let standby = &fixture.servers.standbys[0];
    let open_projector = || {
        let home = cluster.user_options("test_projection");
        let own = ConnectOptions {
            hosts: vec![("127.0.0.1".to_owned(), standby.port)],
            ..home.clone()
        };
        let source = PostgresSource::open(own, Durability::Local, SHARD, keys()).unwrap();
        let source = source.with_partner(home, cluster.durability()).unwrap();
        let options = ProjectorOptions {
            has_separate_tables: true,
            ..ProjectorOptions::default()
        };
        let target = fixture.user_options(common::SEPARATE, "projection");
        Projector::open(Box::new(source), &target, &options, Arc::default()).unwrap()
    };
    let mut drafts = DraftGenerator::new(9);
    let (mut journal, term) = cluster.start_writer(&mut drafts, 1);
    for _ in 0..10 {
        journal.append(term, drafts.next_draft()).unwrap();
    }
    let height = journal.head().height.0;
    standby.wait_for_in(
        DATABASE,
        "select max(height) from shanraq.journal",
        &height.to_string(),
    );
    step_until_height(&mut open_projector(), height);
    fixture.assert_tables_match(common::SEPARATE, &drafts.expected, "from a standby");

    // The tables are ahead of an idle journal, and then end with another block at its last height.
    for lost_height in [height + 5, height] {
        let sql = format!("update ledger.position set height = {lost_height}, hash = sha256(hash)");
        fixture.sql_in(common::SEPARATE, &sql);
        let mut projector = open_projector();
        let error = harness::wait::wait_for("the loss is noticed", || projector.step(usize::MAX).err());
        assert_eq!(error.code(), "PRJ-0005", "{error}");
    }
}
