//! Tests of appends that outlive their primary.

use crate::common::{Fixture, Writer, is_as_written, keys};
use harness::postgres::StopMode;
use journal::{AppendError, Journal as _, WriterId};
use journal_postgres::{PostgresJournal, writable_server};
use ledger::{Height, TimestampNs};
use std::time::Duration;

/// A writer at height 3 that knows every server.
fn start_writer(fixture: &Fixture) -> Writer {
    let mut options = fixture.options();
    for standby in &fixture.servers.standbys {
        options
            .connect
            .hosts
            .extend(fixture.user_options_at(standby, "writer").hosts);
    }
    let mut journal = PostgresJournal::open(options, keys()).unwrap();
    journal.resume_appends_within(Duration::from_secs(60));
    let term = journal.begin_term(WriterId(7), TimestampNs(1)).unwrap();
    let mut writer = Writer { journal, term };
    writer.fill_to_height(3);
    // Give the reader a session that the fault will break.
    writer.journal.reader().read(Height(3)).unwrap();
    writer
}

fn append_across_the_failover(writer: &mut Writer) {
    let head = writer.append(1).unwrap();
    assert_eq!(head.height, Height(4));
    let resumption = writer.journal.abort_handle().take_resumption().unwrap();
    assert_eq!(resumption.head.hash, head.hash);
    let block = writer.journal.reader().read(Height(4)).unwrap();
    assert!(block.hash == head.hash && is_as_written(&block, 1));
    assert_eq!(writer.append(1).unwrap().epoch, 1);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn append_resumes_on_the_promoted_standby() {
    let mut fixture = Fixture::start(2);
    let mut writer = start_writer(&fixture);
    let abort = writer.journal.abort_handle();
    let primary = writable_server(&fixture.user_options("writer")).unwrap();
    assert_eq!(abort.interrupt_if_replaced_by(&primary), None);
    fixture.servers.primary.stop(StopMode::Fast);
    let [successor, other] = &mut fixture.servers.standbys[..] else {
        unreachable!("two were started")
    };
    other.stop(StopMode::Fast);
    successor.set_setting("synchronous_standby_names", "ANY 1 (pg3)");
    let _ = successor.sql("select pg_promote()");
    other.follow(successor);
    other.start();
    let successor =
        writable_server(&fixture.user_options_at(&fixture.servers.standbys[0], "writer")).unwrap();
    assert_eq!(abort.interrupt_if_replaced_by(&successor), Some(primary));
    append_across_the_failover(&mut writer);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn append_outwaits_its_timeout_while_every_server_answers() {
    let mut fixture = Fixture::start(1);
    let mut writer = start_writer(&fixture);
    writer.journal.resume_appends_within(Duration::ZERO);
    fixture.servers.primary.stop(StopMode::Fast);
    let append = std::thread::spawn(move || append_across_the_failover(&mut writer));
    // Only a search that has outlived the timeout keeps its session and polls the standby.
    let polls = "select count(*) from pg_stat_activity where query like 'select current_setting(%' \
        and query_start > backend_start + interval '0.5 s'";
    harness::wait::eventually(|| fixture.servers.standbys[0].sql(polls) == "1");
    fixture.servers.primary.start();
    append.join().unwrap();
}

#[test]
#[ignore = "needs PostgreSQL"]
fn block_that_survived_is_final_only_when_a_standby_has_it() {
    let mut fixture = Fixture::start(1);
    let mut writer = start_writer(&fixture);
    fixture.servers.standbys[0].stop(StopMode::Fast);
    let append = std::thread::spawn(move || append_across_the_failover(&mut writer));
    fixture.wait_until_a_commit_waits();
    fixture.servers.primary.stop(StopMode::Fast);
    fixture.servers.primary.start();
    fixture.wait_until_a_commit_waits();
    assert_eq!(fixture.sql("select max(height) from shanraq.journal"), "4");
    assert!(!append.is_finished());
    fixture.servers.standbys[0].start();
    append.join().unwrap();
}

#[test]
#[ignore = "needs PostgreSQL"]
fn outcome_stays_unknown_if_the_claim_or_a_final_block_is_gone() {
    let mut fixture = Fixture::start(0);
    for change in [
        "update shanraq.term_claim set writer = gen_random_uuid()",
        "delete from shanraq.journal where height = 3",
    ] {
        let _ = fixture.sql("delete from shanraq.journal");
        let mut writer = start_writer(&fixture);
        let _ = fixture.sql(change);
        fixture.servers.primary.stop(StopMode::Fast);
        fixture.servers.primary.start();
        assert!(matches!(writer.append(1), Err(AppendError::Unknown)), "{change}");
        assert_eq!(
            fixture.sql("select count(*) from shanraq.journal where height = 4"),
            "0"
        );
    }
}
