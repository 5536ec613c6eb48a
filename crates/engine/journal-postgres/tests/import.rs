//! Tests of importing another journal's blocks with their hashes unchanged.

use crate::common;

use common::{Fixture, SHARD, keys};
use journal::{AppendError, Block, BlockCopy, Import as _, Journal as _, JournalError, WriterId};
use journal_postgres::{PostgresError, PostgresJournal, PostgresReader};
use ledger::{Height, TimestampNs};

const BLOCKS: u64 = 60;

/// Returns the blocks of two terms, some with several rows, and an empty journal to import them into.
fn prepare_import(fixture: &Fixture) -> (Vec<Block>, PostgresJournal) {
    fixture.start_writer(1).fill_to_height(5);
    let mut source = fixture.start_writer(2);
    source.append(400).unwrap();
    source.fill_to_height(BLOCKS);
    let blocks = read_all_blocks(&source.journal);
    let rejection = begin_import(fixture, 50).err();
    assert!(
        matches!(rejection, Some(PostgresError::Superseded(_))),
        "{rejection:?}"
    );
    fixture.sql("delete from shanraq.journal");
    (blocks, begin_import(fixture, 51).unwrap())
}

fn begin_import(fixture: &Fixture, id: u128) -> Result<PostgresJournal, PostgresError> {
    PostgresJournal::begin_import(fixture.options(), keys(), WriterId(id))
}

fn assert_incomplete(fixture: &Fixture) {
    let writer = PostgresJournal::open(fixture.options(), keys()).err();
    let reader = PostgresReader::open(fixture.user_options("reader"), SHARD, keys()).err();
    for rejection in [writer, reader] {
        assert!(
            matches!(rejection, Some(PostgresError::ImportIncomplete)),
            "{rejection:?}"
        );
    }
}

fn read_all_blocks(journal: &PostgresJournal) -> Vec<Block> {
    journal.reader().scan(Height(1)).map(Result::unwrap).collect()
}

fn to_copies(blocks: &[Block]) -> Vec<BlockCopy> {
    blocks.iter().map(BlockCopy::from_block).collect()
}

#[test]
#[ignore = "needs PostgreSQL"]
fn blocks_of_any_term_are_imported_singly_or_in_batches() {
    let fixture = Fixture::start(1);
    let (blocks, mut journal) = prepare_import(&fixture);
    let mut copies = to_copies(&blocks);
    journal.import(&copies[..2]).unwrap();
    journal.append(copies[2].term, &mut copies[2].draft).unwrap();
    let head = journal.import(&copies[3..]).unwrap();
    assert_eq!(
        (head.height, head.hash),
        (Height(BLOCKS), blocks.last().unwrap().hash)
    );
    let commits = fixture.sql("select count(distinct xmin::text) from shanraq.journal");
    assert!((4..10).contains(&commits.parse::<u64>().unwrap()), "{commits}");

    let term = journal.begin_term(WriterId(3), TimestampNs(1)).unwrap();
    assert_eq!(term.epoch, 4, "the epoch is above every earlier claim");
    let import_during_term = journal.import(&copies);
    assert!(
        matches!(import_during_term, Err(AppendError::Fatal(_))),
        "{import_during_term:?}"
    );
    assert_incomplete(&fixture);
    journal.finish_import().unwrap();
    assert_eq!(
        read_all_blocks(&fixture.open_journal()),
        blocks[..blocks.len() - 1],
        "another reader needs one more block of the term"
    );
}

#[test]
#[ignore = "needs PostgreSQL"]
fn import_writes_nothing_after_a_gap_or_a_lost_claim() {
    let fixture = Fixture::start(0);
    let (blocks, mut journal) = prepare_import(&fixture);
    let copies = to_copies(&blocks);
    journal.import(&copies[..3]).unwrap();
    let rejection = journal.import(&copies[4..]);
    assert!(
        matches!(rejection, Err(AppendError::Fatal(JournalError::InvalidDraft(_)))),
        "{rejection:?}"
    );
    fixture.sql("select shanraq.claim_term(0, 0, gen_random_uuid())");
    let rejection = journal.import(&copies[3..]);
    assert!(
        matches!(rejection, Err(AppendError::SteppedDown)),
        "{rejection:?}"
    );
    assert_eq!(fixture.sql("select max(height) from shanraq.journal"), "3");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn interrupted_import_blocks_writers_until_it_is_resumed_and_finished() {
    let fixture = Fixture::start(0);
    let mut opened_before_import = fixture.open_journal();
    let (blocks, mut interrupted) = prepare_import(&fixture);
    let copies = to_copies(&blocks);
    assert_incomplete(&fixture);
    interrupted.import(&copies[..7]).unwrap();
    assert_incomplete(&fixture);
    assert!(
        opened_before_import
            .begin_term(WriterId(3), TimestampNs(1))
            .is_err()
    );
    let stop_cause = opened_before_import.stopped_by();
    assert!(
        matches!(stop_cause, Some(PostgresError::ImportIncomplete)),
        "{stop_cause:?}"
    );

    let mut resumed = begin_import(&fixture, 52).unwrap();
    assert_eq!(resumed.head().hash, blocks[6].hash);
    assert!(
        interrupted.finish_import().is_err(),
        "the interrupted import has lost its claim"
    );
    resumed.import(&copies[7..]).unwrap();
    assert_incomplete(&fixture);
    resumed.finish_import().unwrap();
    assert_eq!(
        read_all_blocks(&fixture.start_writer(4).journal)[..blocks.len()],
        blocks
    );
}
