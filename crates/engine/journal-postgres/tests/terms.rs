//! Tests of single-writer safety: settings, gaps, conflicts, and the start of the next term.

use crate::common;

use common::{Fixture, Writer, is_as_written, keys};
use harness::postgres::StopMode;
use journal::{AppendError, Journal as _, WriterId};
use journal_postgres::{AbortHandle, PostgresError, PostgresJournal, SettingsWatch};
use ledger::{Height, TimestampNs};
use std::fs;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown, symlink};
use std::path::Path;
use std::time::Duration;

const COUNT_ROWS_SQL: &str = "select count(*) from shanraq.journal";

#[track_caller]
fn assert_stepped_down(writer: &Writer, appended: Result<journal::Head, AppendError>, code: &str) {
    assert!(matches!(appended, Err(AppendError::SteppedDown)), "{appended:?}");
    let cause = writer
        .journal
        .stopped_by()
        .expect("the journal records the cause");
    assert_eq!(cause.code(), code, "{cause}");
    assert_eq!(writer.journal.in_doubt_block(), None, "nothing was written");
}

/// Fails if the insert's condition does not check the settings.
#[test]
#[ignore = "needs PostgreSQL"]
fn unsafe_durability_settings_are_rejected_and_nothing_is_written() {
    let fixture = Fixture::start(2);
    let valid_names = "ANY 1 (pg2,pg3)";
    let mut term_count = 0;
    for (name, unsafe_value, safe_value) in [
        ("synchronous_standby_names", "", valid_names),
        ("synchronous_standby_names", "*", valid_names),
        ("synchronous_standby_names", "ANY 1 (*)", valid_names),
        ("synchronous_standby_names", "FIRST 1 (pg2, \"*\")", valid_names),
        ("synchronous_commit", "off", "on"),
        ("synchronous_commit", "local", "on"),
        ("synchronous_commit", "remote_write", "on"),
    ] {
        let mut writer = fixture.start_writer(term_count + 1);
        writer.append(1).unwrap();
        term_count += 1;
        fixture.servers.set_setting(name, unsafe_value);
        let appended = writer.append(1);
        assert_stepped_down(&writer, appended, "PGJ-0005");
        assert_eq!(
            fixture.sql(COUNT_ROWS_SQL),
            (2 * term_count).to_string(),
            "{name} = {unsafe_value}"
        );
        let begun = writer.journal.begin_term(WriterId(99), TimestampNs(1));
        let claimed_epoch = fixture.sql("select epoch from shanraq.term_claim");
        assert_eq!(
            claimed_epoch,
            term_count.to_string(),
            "a rejected term uses up no epoch"
        );
        assert!(
            matches!(begun, Err(AppendError::SteppedDown)),
            "{name} = {unsafe_value}: {begun:?}"
        );
        assert_eq!(
            fixture.sql(COUNT_ROWS_SQL),
            (2 * term_count).to_string(),
            "{name} = {unsafe_value}"
        );
        fixture.servers.set_setting(name, safe_value);
    }
}

/// The server's own configuration, as Patroni writes it, decides how commits are replicated, and `ALTER
/// SYSTEM` overrides are reverted. Also fails if an idle writer does not watch the settings.
#[test]
#[ignore = "needs PostgreSQL"]
fn alter_system_changes_are_reverted_by_the_next_writer() {
    let fixture = Fixture::start(2);
    let valid_names = "ANY 1 (pg2,pg3)";
    fixture
        .servers
        .primary
        .append_config(&format!("synchronous_standby_names = '{valid_names}'"));
    let _ = fixture.sql("alter system reset synchronous_standby_names");
    let names = "synchronous_standby_names, synchronous_commit";
    let _ = fixture.sql(&format!("grant alter system on parameter {names} to test_writer"));
    let _ = fixture.sql("grant execute on function pg_reload_conf() to test_writer");
    let _ = fixture.sql("grant pg_read_all_settings to test_writer");
    let mut block_count = 0;
    for (name, unsafe_value, safe_value) in [
        ("synchronous_standby_names", "", valid_names),
        ("synchronous_standby_names", "ANY 1 (*)", valid_names),
        ("synchronous_commit", "local", "on"),
    ] {
        let mut writer = fixture.start_writer(block_count + 1);
        fixture.servers.set_setting(name, unsafe_value);
        let appended = writer.append(1);
        assert_stepped_down(&writer, appended, "PGJ-0005");
        writer.term = writer.journal.begin_term(WriterId(99), TimestampNs(1)).unwrap();
        writer.append(1).unwrap();
        block_count += 3;
        assert_eq!(
            fixture.sql(&format!("select current_setting('{name}')")),
            safe_value
        );
        assert_eq!(
            fixture.sql(COUNT_ROWS_SQL),
            block_count.to_string(),
            "{name} = {unsafe_value}"
        );
    }
    // An idle writer also detects the change, without appending a block.
    let interval = Duration::from_millis(100);
    let watch = SettingsWatch::start(fixture.options(), interval).unwrap();
    for (name, unsafe_value, safe_value) in [
        ("synchronous_standby_names", "", valid_names),
        ("synchronous_commit", "local", "on"),
    ] {
        let _ = fixture.sql(&format!("alter system set {name} = '{unsafe_value}'"));
        let _ = fixture.sql("select pg_reload_conf()");
        let overrides_sql = "select count(*) from pg_file_settings where sourcefile like '%.auto.conf'";
        fixture.wait_for(overrides_sql, "0");
        fixture.wait_for(&format!("select current_setting('{name}')"), safe_value);
    }
    drop(watch);
    let watch_sessions_sql =
        "select count(*) from pg_stat_activity where application_name = 'shanraq settings'";
    fixture.wait_for(watch_sessions_sql, "0");
    assert_eq!(
        fixture.sql(COUNT_ROWS_SQL),
        block_count.to_string(),
        "the watch wrote no blocks"
    );
}

#[test]
#[ignore = "needs PostgreSQL"]
fn running_without_standbys_must_be_configured_explicitly() {
    let fixture = Fixture::start(0);
    let mut writer = fixture.start_writer(1);
    writer.append(1).unwrap();
    let mut options = fixture.options();
    options.durability = journal_postgres::Durability::any_of(["pg2"]);
    let mut journal = PostgresJournal::open(options, keys()).unwrap();
    let begun = journal.begin_term(WriterId(2), TimestampNs(1));
    assert!(matches!(begun, Err(AppendError::SteppedDown)), "{begun:?}");
    assert_eq!(journal.stopped_by().unwrap().code(), "PGJ-0005");
    assert_eq!(fixture.sql(COUNT_ROWS_SQL), "2");
}

/// A login is expensive for a busy server, so the session that waited for the promotion is also used for
/// writing.
#[test]
#[ignore = "needs PostgreSQL"]
fn session_on_a_standby_survives_its_promotion() {
    let mut fixture = Fixture::start(1);
    fixture.start_writer(1).append(1).unwrap();
    let standby = &fixture.servers.standbys[0];
    standby.wait_for_in(common::DATABASE, "select max(height) from shanraq.journal", "2");
    let mut options = fixture.options();
    options.durability = journal_postgres::Durability::Local;
    options.connect.hosts.push(("127.0.0.1".to_owned(), standby.port));
    options.connect.primary_within_ms = 600_000;
    fixture.servers.primary.stop(StopMode::Immediate);
    let opening = std::thread::spawn(move || {
        let mut journal = PostgresJournal::open(options, keys())?;
        let begun = journal.begin_term(WriterId(2), TimestampNs(1));
        Ok::<_, PostgresError>((begun.unwrap(), journal))
    });
    let writer_sessions_sql = "from pg_stat_activity where usename = 'test_writer'";
    standby.wait_for(
        &format!("select count(*) {writer_sessions_sql} and state = 'idle'"),
        "1",
    );
    let session_pid = standby.sql(&format!("select pid {writer_sessions_sql}"));
    let _ = standby.sql("alter system set synchronous_standby_names = ''");
    let _ = standby.sql("select pg_reload_conf(), pg_promote()");
    let (_, journal) = opening.join().unwrap().unwrap();
    assert_eq!(journal.head().height, Height(3));
    assert_eq!(
        standby.sql(&format!("select pid {writer_sessions_sql}")),
        session_pid
    );
}

#[test]
#[ignore = "needs PostgreSQL"]
fn writer_that_lost_its_claim_steps_down() {
    let fixture = Fixture::start(2);
    let mut first = fixture.start_writer(1);
    first.fill_to_height(3);
    let mut second = fixture.start_writer(2);
    let appended = first.append(1);
    assert_stepped_down(&first, appended, "PGJ-0010");
    let retried = first.append(1);
    assert_stepped_down(&first, retried, "PGJ-0010");
    assert_eq!(second.append(1).unwrap().height, Height(5));
    assert_eq!(fixture.sql(COUNT_ROWS_SQL), "5");
}

/// Fails if the insert's condition does not check the predecessor.
#[test]
#[ignore = "needs PostgreSQL"]
fn append_requires_the_exact_predecessor() {
    let fixture = Fixture::start(2);
    // A different block at the same height, as on a standby that was promoted without ours.
    for change in [
        "update shanraq.journal set writer = gen_random_uuid() where height = 3",
        "update shanraq.journal set epoch = epoch + 1 where height = 3",
        // No block at all: a gap.
        "delete from shanraq.journal where height = 3",
    ] {
        let _ = fixture.sql("delete from shanraq.journal");
        let mut writer = fixture.start_writer(1);
        writer.fill_to_height(3);
        let _ = fixture.sql(change);
        let appended = writer.append(1);
        assert_stepped_down(&writer, appended, "PGJ-0010");
        assert_eq!(
            fixture.sql("select count(*) from shanraq.journal where height = 4"),
            "0",
            "{change}"
        );
    }
}

/// Fails if the insert uses `on conflict do update`.
#[test]
#[ignore = "needs PostgreSQL"]
fn existing_block_is_never_overwritten() {
    let fixture = Fixture::start(2);
    let mut writer = fixture.start_writer(1);
    writer.fill_to_height(3);
    let copy_sql = "insert into shanraq.journal select shard, height + 1, chunk, epoch + 1, gen_random_uuid(), bytes \
                from shanraq.journal where height = 3";
    let _ = fixture.sql(copy_sql);
    let digest_sql = "select md5(string_agg(j::text, ',' order by height, chunk)) from shanraq.journal j";
    let digest_before = fixture.sql(digest_sql);
    for count in [1, 1_000] {
        let appended = writer.append(count);
        assert!(matches!(appended, Err(AppendError::SteppedDown)), "{appended:?}");
        assert_eq!(fixture.sql(digest_sql), digest_before);
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_busy_writer_does_not_starve_the_next_term() {
    let fixture = Fixture::start(2);
    let mut writer = fixture.start_writer(1);
    for id in 2..8 {
        let busy_writer = std::thread::spawn(move || {
            let mut appended_blocks = 0;
            loop {
                match writer.append(1) {
                    Ok(_) => appended_blocks += 1,
                    Err(AppendError::SteppedDown) => return appended_blocks,
                    Err(other) => panic!("{other}"),
                }
            }
        });
        writer = fixture.start_writer(id);
        let _ = busy_writer.join().unwrap();
        assert_eq!(u128::from(writer.term.epoch), id);
    }
    writer.append(1).unwrap();
    let reader = writer.journal.reader();
    let blocks: Vec<_> = reader.scan(Height(1)).map(Result::unwrap).collect();
    assert_eq!(blocks.len() as u64, writer.journal.head().height.0);
}

/// Pauses the inserts of one term after they have checked the claim and the predecessor.
struct InsertPause<'a> {
    fixture: &'a Fixture,
    term: u64,
}

const LOCK_HOLDERS_SQL: &str = "select count(*) from pg_stat_activity where wait_event = 'PgSleep'";
const PAUSED_INSERTS_SQL: &str = "select count(*) from pg_stat_activity where wait_event = 'advisory'";

impl InsertPause<'_> {
    fn install_trigger(fixture: &Fixture) {
        let _ = fixture.sql(
            "create function hold() returns trigger language plpgsql as \
             $$ begin perform pg_advisory_xact_lock_shared(new.epoch); return new; end $$; \
             create trigger hold before insert on shanraq.journal for each row execute function hold()",
        );
    }

    /// Blocks until released.
    fn hold(&self) {
        let sql = format!("select pg_advisory_lock({}), pg_sleep(600)", self.term);
        let _ = self.fixture.servers.primary.try_sql(common::DATABASE, &sql);
    }

    fn release(&self) {
        let _ = self.fixture.sql(&format!(
            "select pg_terminate_backend(pid) from pg_locks \
             where locktype = 'advisory' and objid = {} and mode = 'ExclusiveLock'",
            self.term
        ));
    }
}

/// Fails if the insert's condition does not check the claim.
#[test]
#[ignore = "needs PostgreSQL"]
fn claim_fences_the_old_writer_before_the_epoch_block_is_written() {
    let fixture = Fixture::start(2);
    let mut first = fixture.start_writer(1);
    first.fill_to_height(3);
    InsertPause::install_trigger(&fixture);
    let term_2_pause = InsertPause {
        fixture: &fixture,
        term: 2,
    };
    std::thread::scope(|scope| {
        scope.spawn(|| term_2_pause.hold());
        fixture.wait_for(LOCK_HOLDERS_SQL, "1");
        let second = scope.spawn(|| fixture.start_writer(2));
        fixture.wait_for(PAUSED_INSERTS_SQL, "1");
        let appended = first.append(1);
        term_2_pause.release();
        assert_stepped_down(&first, appended, "PGJ-0010");
        assert_eq!(second.join().unwrap().journal.head().height, Height(4));
    });
}

/// Fails if `synchronous_commit` is checked but not pinned until the transaction ends.
#[test]
#[ignore = "needs PostgreSQL"]
fn commit_waits_for_standbys_even_if_the_setting_changes_meanwhile() {
    let fixture = Fixture::start(2);
    let mut writer = fixture.start_writer(1);
    writer.fill_to_height(3);
    InsertPause::install_trigger(&fixture);
    let term_1_pause = InsertPause {
        fixture: &fixture,
        term: 1,
    };
    std::thread::scope(|scope| {
        scope.spawn(|| term_1_pause.hold());
        fixture.wait_for(LOCK_HOLDERS_SQL, "1");
        fixture.freeze_standbys();
        let append = scope.spawn(|| writer.append(1));
        fixture.wait_for(PAUSED_INSERTS_SQL, "1");
        fixture.servers.set_setting("synchronous_commit", "off");
        term_1_pause.release();
        fixture.wait_until_a_commit_waits();
        fixture.thaw_standbys();
        let appended = append.join().unwrap();
        assert!(matches!(appended, Err(AppendError::Unknown)), "{appended:?}");
    });
    assert_eq!(writer.journal.stopped_by().unwrap().code(), "PGJ-0014");
}

/// Fails if the head is not read again after the epoch block hits a conflict.
#[test]
#[ignore = "needs PostgreSQL"]
fn epoch_block_is_retried_above_the_old_writers_last_block() {
    let fixture = Fixture::start(2);
    let mut first = fixture.start_writer(1);
    first.fill_to_height(3);
    let [term_1_pause, term_2_pause] = [1, 2].map(|term| InsertPause {
        fixture: &fixture,
        term,
    });
    InsertPause::install_trigger(&fixture);
    std::thread::scope(|scope| {
        scope.spawn(|| term_1_pause.hold());
        scope.spawn(|| term_2_pause.hold());
        fixture.wait_for(LOCK_HOLDERS_SQL, "2");
        let append = scope.spawn(|| first.append(1));
        fixture.wait_for(PAUSED_INSERTS_SQL, "1");
        let second = scope.spawn(|| fixture.start_writer(2));
        fixture.wait_for(PAUSED_INSERTS_SQL, "2");
        term_1_pause.release();
        assert_eq!(
            append.join().unwrap().unwrap().height,
            Height(4),
            "the old writer's last block, committed after the claim"
        );
        term_2_pause.release();
        let second = second.join().unwrap();
        assert_eq!(second.journal.head().height, Height(5));
        assert!(is_as_written(
            &second.journal.reader().read(Height(4)).unwrap(),
            1
        ));
    });
    let appended = first.append(1);
    assert_stepped_down(&first, appended, "PGJ-0010");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn open_fails_without_a_primary_or_without_access_to_standby_positions() {
    let fixture = Fixture::start(1);
    let mut options = fixture.options();
    options.connect.hosts[0].1 = fixture.servers.standbys[0].port;
    let error = PostgresJournal::open(options.clone(), keys()).err().unwrap();
    assert_eq!(error.code(), "PGJ-0006", "{error}");
    // The primary is found although the standby is listed first.
    let primary = fixture.options().connect.hosts[0].clone();
    options.connect.hosts.push(primary);
    PostgresJournal::open(options, keys()).unwrap();

    let _ = fixture.sql("revoke pg_read_all_stats from shanraq_writer");
    let error = PostgresJournal::open(fixture.options(), keys()).err().unwrap();
    assert!(
        matches!(
            error,
            PostgresError::UnsafeSetting {
                name: "pg_read_all_stats",
                ..
            }
        ),
        "{error}"
    );
}

#[test]
#[ignore = "needs PostgreSQL"]
fn full_disk_does_not_end_the_term_but_other_errors_do() {
    let fixture = Fixture::start(0);
    let mut writer = fixture.start_writer(1);
    writer.fill_to_height(3);
    let fail_with = |state: &str| {
        let _ = fixture.sql(&format!(
            "create or replace function fail() returns trigger language plpgsql as \
             $$ begin raise exception 'as told' using errcode = '{state}'; end $$; \
             create or replace trigger fail before insert on shanraq.journal for each row execute function fail()"
        ));
    };
    fail_with("53100");
    let mut draft = common::draft(4, 1);
    let appended = writer.journal.append(writer.term, &mut draft);
    assert!(matches!(appended, Err(AppendError::Full(_))), "{appended:?}");
    assert!(!draft.is_empty(), "the draft is unchanged");
    let _ = fixture.sql("drop trigger fail on shanraq.journal");
    assert_eq!(
        writer.journal.append(writer.term, &mut draft).unwrap().height,
        Height(4)
    );
    fail_with("57014");
    let appended = writer.append(1);
    assert_stepped_down(&writer, appended, "PGJ-0002");
    let _ = fixture.sql("drop trigger fail on shanraq.journal");
    let term = writer.journal.begin_term(WriterId(2), TimestampNs(1)).unwrap();
    assert_eq!((term.epoch, writer.journal.head().height), (2, Height(5)));
}

/// PostgreSQL stays up and rejects only statements that need the damaged file. The cases are a checksum
/// failure, a missing file, a file that cannot be opened (the same SQLSTATE as a read-only disk), and an OS
/// error that PostgreSQL does not classify.
#[test]
#[ignore = "needs PostgreSQL"]
fn storage_damage_is_distinguished_from_other_errors() {
    type Damage = fn(&Path) -> std::io::Result<()>;
    let damages: [(&str, Damage); 4] = [
        ("XX001", |path| fs::write(path, [0x5a; 8192])),
        ("58P01", |path| fs::remove_file(path)),
        ("42501", |path| {
            fs::set_permissions(path, fs::Permissions::from_mode(0o000))
        }),
        ("XX000", |path| {
            fs::remove_file(path)?;
            symlink(path, path)
        }),
    ];
    let mut fixture = Fixture::start(0);
    fixture.start_writer(1).append(1).unwrap();
    let path = fixture
        .sql("select current_setting('data_directory') || '/' || pg_relation_filepath('shanraq.term_claim')");
    let (path, original) = (Path::new(&path), Path::new(&path).with_extension("whole"));
    let try_begin_term = |fixture: &Fixture| {
        let abort = AbortHandle::default();
        let mut journal = PostgresJournal::open_abortable(fixture.options(), keys(), abort.clone()).unwrap();
        let begun = journal.begin_term(WriterId(2), TimestampNs(1));
        (
            begun.map_err(|_| journal.stopped_by().unwrap().to_string()),
            abort.has_seen_damage(),
        )
    };
    for (state, damage) in damages {
        fixture.servers.primary.stop(StopMode::Fast);
        // Damage a copy, so that the original restores both owner and content.
        fs::rename(path, &original).unwrap();
        copy_with_owner(&original, path);
        damage(path).unwrap();
        fixture.servers.primary.start();
        let (begun, has_seen_damage) = try_begin_term(&fixture);
        let cause = begun.unwrap_err();
        assert!(has_seen_damage && cause.contains(state), "{cause}");
        fixture.servers.primary.stop(StopMode::Fast);
        let _ = fs::remove_file(path);
        fs::rename(&original, path).unwrap();
        fixture.servers.primary.start();
    }
    // A missing privilege is not damage, although it has the same SQLSTATE as a read-only disk.
    fixture.sql("revoke execute on function shanraq.claim_term from public, shanraq_writer");
    let (begun, has_seen_damage) = try_begin_term(&fixture);
    let cause = begun.unwrap_err();
    assert!(!has_seen_damage && cause.contains("42501"), "{cause}");
}

fn copy_with_owner(from: &Path, to: &Path) {
    let owner = fs::metadata(from).unwrap();
    fs::copy(from, to).unwrap();
    chown(to, Some(owner.uid()), Some(owner.gid())).unwrap();
}
