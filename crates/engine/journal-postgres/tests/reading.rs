//! Tests of what readers return and what they must never return.

use crate::common;

use common::{Fixture, SHARD, is_as_written, keys};
use harness::postgres::StopMode;
use journal::{BlockReader as _, Damage, Draft, Journal as _, JournalError, WriterId};
use journal_postgres::{Durability, PostgresJournal, PostgresOptions, PostgresReader, writable_server};
use ledger::{Height, TimestampNs};

#[test]
#[ignore = "needs PostgreSQL"]
fn blocks_of_all_sizes_are_read_whole() {
    let fixture = Fixture::start(0);
    let mut writer = fixture.start_writer(1);
    let sizes = [1, 137, 138, 139, 281, 2_000, 8_190, 1];
    for count in sizes {
        writer.append(count).unwrap();
    }
    // A block with more rows than a reader fetches at once, between two small blocks.
    let mut draft = Draft::new();
    let huge_block_entries =
        common::draft_of_requests(writer.journal.head().height.0 + 1, 40, 8_190, &mut draft);
    writer.journal.append(writer.term, &mut draft).unwrap();
    writer.append(1).unwrap();
    let max_chunk = fixture.sql("select max(chunk) from shanraq.journal");
    assert!(max_chunk.parse::<i32>().unwrap() > 2_048, "{max_chunk}");
    let reader = writer.journal.reader();
    for (height, count) in (2..).zip(sizes) {
        assert!(is_as_written(&reader.read(Height(height)).unwrap(), count));
    }
    let blocks: Vec<_> = reader.scan(Height(1)).map(Result::unwrap).collect();
    assert_eq!(blocks.len(), 11);
    assert_eq!(blocks[9].entries.len(), huge_block_entries);
    assert_eq!(
        fixture.sql("select count(*) from shanraq.journal where octet_length(bytes) > 8000"),
        "0"
    );
    let toast_size_sql = "select coalesce(sum(pg_relation_size(reltoastrelid)), 0) from pg_class \
                 where oid::regclass::text like 'shanraq.journal_0%' and reltoastrelid <> 0";
    assert_eq!(
        fixture.sql(toast_size_sql),
        "0",
        "nothing is moved to TOAST storage"
    );
}

#[test]
#[ignore = "needs PostgreSQL"]
fn incomplete_or_altered_block_is_reported_as_damage() {
    let fixture = Fixture::start(0);
    let mut writer = fixture.start_writer(1);
    writer.append(1).unwrap();
    writer.append(1_000).unwrap();
    writer.append(1).unwrap();
    let reader = writer.journal.reader();
    for corruption_sql in [
        "delete from shanraq.journal where height = 3 and chunk = 4",
        "delete from shanraq.journal where height = 3 and chunk = 0",
        "update shanraq.journal set chunk = chunk + 100 where height = 3 and chunk > 0",
        "update shanraq.journal set bytes = set_byte(bytes, 500, get_byte(bytes, 500) # 1) where height = 3 and chunk = 2",
        "update shanraq.journal set epoch = 9 where height = 3 and chunk = 2",
        "update shanraq.journal set epoch = 9 where height = 3",
        "update shanraq.journal a set bytes = b.bytes from shanraq.journal b where a.height = 3 and b.height = 3 and a.chunk = 1 and b.chunk = 2",
        "delete from shanraq.journal where height = 3",
        "delete from shanraq.journal where height = 3; \
             update shanraq.journal set height = 3 where height = 2",
    ] {
        let _ = fixture.sql("create table kept as select * from shanraq.journal");
        let _ = fixture.sql(corruption_sql);
        let read = reader.read(Height(3));
        assert!(
            matches!(
                read,
                Err(JournalError::Damaged {
                    height: Height(3),
                    ..
                })
            ),
            "{corruption_sql}: {read:?}"
        );
        let scanned: Vec<_> = reader.scan(Height(1)).collect();
        assert!(scanned.last().unwrap().is_err(), "{corruption_sql}");
        assert!(
            scanned.len() <= 3,
            "{corruption_sql}: the scan ends at the damaged block"
        );
        let _ = fixture.sql(
            "delete from shanraq.journal; insert into shanraq.journal select * from kept; drop table kept",
        );
    }
    assert_eq!(reader.scan(Height(1)).filter(Result::is_ok).count(), 4);
}

/// Fails if a reader requires no later block, or accepts one from any term.
#[test]
#[ignore = "needs PostgreSQL"]
fn standalone_reader_sees_a_block_once_the_next_one_of_its_term_proves_it_final() {
    let fixture = Fixture::start(1);
    let standalone = fixture.open_reader();
    assert_eq!(standalone.refresh().unwrap(), Height(0));
    let mut writer = fixture.start_writer(1);
    assert_eq!(standalone.refresh().unwrap(), Height(0), "an epoch block alone");
    for head in 2..40 {
        writer.append(1).unwrap();
        assert_eq!(standalone.refresh().unwrap(), Height(head - 1));
        assert_eq!(standalone.scan(Height(1)).count() as u64, head - 1);
        assert_eq!(standalone.tentative_blocks().unwrap().len(), 1);
    }
    // Terms with only an epoch block prove nothing about the blocks below them.
    for id in 2..30 {
        let mut journal = fixture.open_journal();
        assert_eq!(journal.head().height, Height(38));
        journal.begin_term(WriterId(id), TimestampNs(1)).unwrap();
        assert_eq!(standalone.refresh().unwrap(), Height(38));
    }
    assert_eq!(standalone.tentative_blocks().unwrap().len(), 29);
    let mut writer = fixture.start_writer(99);
    writer.append(1).unwrap();
    assert_eq!(standalone.refresh().unwrap(), Height(68));

    // The same at the standby, once it has replayed.
    let standby = &fixture.servers.standbys[0];
    let max_height_sql = "select max(height) from shanraq.journal";
    standby.wait_for_in(common::DATABASE, max_height_sql, "69");
    let standby_reader =
        PostgresReader::open(fixture.user_options_at(standby, "reader"), SHARD, keys()).unwrap();
    assert_eq!(standby_reader.head(), Height(68));
    assert_eq!(standby_reader.scan(Height(1)).filter(Result::is_ok).count(), 68);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn deleted_height_is_reported_as_a_hole() {
    let fixture = Fixture::start(0);
    let mut writer = fixture.start_writer(1);
    writer.fill_to_height(6);
    let _ = fixture.sql("delete from shanraq.journal where height = 4");
    let scanned: Vec<_> = writer.journal.reader().scan(Height(1)).collect();
    assert_eq!(scanned.len(), 4);
    assert!(
        matches!(
            &scanned[3],
            Err(JournalError::Damaged {
                damage: Damage::Hole,
                height: Height(4),
                ..
            })
        ),
        "{:?}",
        scanned[3]
    );
    let _ = fixture.sql("delete from shanraq.journal where height > 4");
    let scanned: Vec<_> = writer.journal.reader().scan(Height(4)).collect();
    assert!(
        matches!(scanned[..], [Err(JournalError::Io { .. })]),
        "the server may just be behind: {scanned:?}"
    );
}

#[test]
#[ignore = "needs PostgreSQL"]
fn invalid_drafts_are_rejected_without_stopping_the_journal() {
    let fixture = Fixture::start(0);
    assert!(matches!(fixture.options().durability, Durability::Local));
    let mut writer = fixture.start_writer(1);
    writer.fill_to_height(3);
    let rejection = writer.journal.append(writer.term, &mut Draft::new());
    assert!(rejection.is_err(), "the draft is empty");
    let rejection = writer.journal.append(writer.term, &mut common::draft(1, 1));
    assert!(rejection.is_err(), "the timestamp goes backwards");
    let mut other_term = writer.term;
    other_term.writer = WriterId(77);
    let rejection = writer.journal.append(other_term, &mut common::draft(4, 1));
    assert!(rejection.is_err(), "the term belongs to another writer");
    assert_eq!(writer.append(1).unwrap().height, Height(4));
}

/// Two servers accept writes: the new primary's blocks are final, and the old one has not been rewound. Fails
/// if a reader reads from a server that lacks the last final block, or if a writer connects to any writable
/// server.
#[test]
#[ignore = "needs PostgreSQL"]
fn final_blocks_are_not_read_from_a_diverged_server() {
    let mut fixture = Fixture::start(1);
    let mut writer = fixture.start_writer(1);
    writer.fill_to_height(5);
    let old_primary = fixture.user_options("reader");
    let standby = &fixture.servers.standbys[0];
    standby.wait_for_in(common::DATABASE, "select max(height) from shanraq.journal", "5");
    let _ = standby.sql("select pg_promote()");
    let new_primary = fixture.user_options_at(standby, "reader");
    let new_writer = PostgresOptions {
        compresses: false,
        archives: None,
        connect: fixture.user_options_at(standby, "writer"),
        durability: Durability::Local,
        shard: SHARD,
    };
    fixture.servers.set_setting("synchronous_standby_names", "");
    let _ = standby.sql("alter system reset synchronous_standby_names");
    let _ = standby.sql("select pg_reload_conf()");
    standby.wait_for("show synchronous_standby_names", "");

    // Each server has its own epoch block at height 6, and nothing on the old one shows that its block is not
    // final.
    let begin_writer = |options: PostgresOptions, id: u128| {
        let mut journal = PostgresJournal::open(options, keys()).unwrap();
        let term = journal.begin_term(WriterId(id), TimestampNs(1)).unwrap();
        common::Writer { journal, term }
    };
    let mut old_writer = fixture.options();
    old_writer.durability = Durability::Local;
    let old_writer = begin_writer(old_writer, 2);
    let mut new_writer = begin_writer(new_writer, 3);
    new_writer.fill_to_height(8);
    assert_eq!(old_writer.journal.head().height, Height(6));
    let sixth_block_hash = new_writer.journal.reader().read(Height(6)).unwrap().hash;

    // Both accept writes. Whatever the host order, the one on the later timeline is the primary.
    let latest = writable_server(&new_primary).unwrap();
    for order in [[&old_primary, &new_primary], [&new_primary, &old_primary]] {
        let mut both_hosts = order[0].clone();
        both_hosts.hosts.extend(order[1].hosts.clone());
        both_hosts.hears_all_out = true;
        let correct_choices = (0..20)
            .filter(|_| writable_server(&both_hosts).unwrap() == latest)
            .count();
        assert!(correct_choices > 15, "{correct_choices} of 20");
    }

    // The reader learns from the new primary that 7 is final, then has to reconnect to the old one.
    let mut both_hosts = new_primary.clone();
    both_hosts.hosts.extend(old_primary.hosts.clone());
    let reader = PostgresReader::open(both_hosts, SHARD, keys()).unwrap();
    assert_eq!(reader.head(), Height(7));
    fixture.servers.standbys[0].stop(StopMode::Immediate);
    assert!(matches!(reader.read(Height(6)), Err(JournalError::Io { .. })));
    let scanned: Vec<_> = reader.scan(Height(1)).collect();
    let readable_blocks = scanned.iter().filter(|block| block.is_ok()).count();
    assert_eq!(
        readable_blocks, 4,
        "only the blocks that the old primary itself proves final"
    );
    assert!(matches!(scanned[4], Err(JournalError::Io { .. })));

    // A reader that starts on the old primary moves to the new one when a final block is missing.
    fixture.servers.standbys[0].start();
    let mut both_hosts = old_primary;
    both_hosts.hosts.extend(new_primary.hosts);
    let reader = PostgresReader::open(both_hosts, SHARD, keys()).unwrap();
    assert_eq!(reader.head(), Height(4));
    assert!(
        !reader.contains_final_block(Height(6), sixth_block_hash).unwrap(),
        "a different block is at that height"
    );
    assert!(
        reader.contains_final_block(Height(7), sixth_block_hash).is_err(),
        "no block is at that height"
    );
    assert_eq!(
        reader.refresh().unwrap(),
        Height(7),
        "the next poll goes to the new primary"
    );
    assert_eq!(reader.read(Height(6)).unwrap().hash, sixth_block_hash);
}

/// A reader that tries the standby first and then the primary.
fn standby_first_reader(fixture: &Fixture) -> PostgresReader {
    let mut connect = fixture.user_options_at(&fixture.servers.standbys[0], "reader");
    // A frozen server must be skipped quickly.
    connect.connect_timeout_ms = 2_000;
    connect
        .hosts
        .push(("127.0.0.1".to_owned(), fixture.servers.primary.port));
    PostgresReader::open(connect, SHARD, keys()).unwrap()
}

#[test]
#[ignore = "needs PostgreSQL"]
fn reader_fails_over_from_an_unresponsive_server() {
    let fixture = Fixture::start(2);
    let mut writer = fixture.start_writer(1);
    writer.append(1).unwrap();
    let reader = standby_first_reader(&fixture);
    reader.refresh().unwrap();
    fixture.servers.standbys[0].freeze();
    writer.append(1).unwrap();
    writer.append(1).unwrap();
    // The query in flight times out; later ones succeed.
    let final_height = (0..3).filter_map(|_| reader.refresh().ok()).max();
    assert_eq!(final_height, Some(Height(3)));
    fixture.servers.standbys[0].thaw();
}

#[test]
#[ignore = "needs PostgreSQL"]
fn reader_switches_away_from_a_stalled_server_on_request() {
    let fixture = Fixture::start(2);
    let mut writer = fixture.start_writer(1);
    writer.append(1).unwrap();
    let standby = &fixture.servers.standbys[0];
    standby.wait_for_in(common::DATABASE, "select max(height) from shanraq.journal", "2");
    let _ = standby.sql("select pg_wal_replay_pause()");
    let reader = standby_first_reader(&fixture);
    writer.append(1).unwrap();
    writer.append(1).unwrap();
    assert_eq!(reader.refresh().unwrap(), Height(1));
    reader.switch_server();
    assert_eq!(reader.refresh().unwrap(), Height(3));
}
