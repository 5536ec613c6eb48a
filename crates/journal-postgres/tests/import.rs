//! An empty journal is filled from another one, with the same hashes.

mod common;

use common::World;
use journal::{AppendError, Block, BlockCopy, Import as _, Journal as _, JournalError, WriterId};
use journal_postgres::PostgresJournal;
use ledger::{Height, TimestampNs};

const BLOCKS: u64 = 60;

/// The blocks of two terms, some of several rows, and an empty journal that takes them.
fn emptied(world: &World) -> (Vec<Block>, PostgresJournal) {
    world.writer(1).fill(5);
    let mut source = world.writer(2);
    source.append(400).unwrap();
    source.fill(BLOCKS);
    let blocks = read(&source.journal);
    assert!(
        world.open().begin_import(WriterId(50)).is_err(),
        "it is not empty"
    );
    world.sql("delete from shanraq.journal");
    let mut journal = world.open();
    journal.begin_import(WriterId(51)).unwrap();
    (blocks, journal)
}

fn read(journal: &PostgresJournal) -> Vec<Block> {
    journal.reader().scan(Height(1)).map(Result::unwrap).collect()
}

fn copies(blocks: &[Block]) -> Vec<BlockCopy> {
    blocks.iter().map(BlockCopy::of).collect()
}

#[test]
fn blocks_of_any_term_go_in_one_by_one_or_many_with_one_commit() {
    let world = World::start(1);
    let (blocks, mut journal) = emptied(&world);
    let mut copies = copies(&blocks);
    journal.import(&copies[..2]).unwrap();
    journal.append(copies[2].term, &mut copies[2].draft).unwrap();
    let head = journal.import(&copies[3..]).unwrap();
    assert_eq!(
        (head.height, head.hash),
        (Height(BLOCKS), blocks.last().unwrap().hash)
    );
    let commits = world.sql("select count(distinct xmin::text) from shanraq.journal");
    assert!((4..10).contains(&commits.parse::<u64>().unwrap()), "{commits}");

    let term = journal.begin_term(WriterId(3), TimestampNs(1)).unwrap();
    assert_eq!(term.epoch, 4, "above every claim");
    assert_eq!(
        read(&world.open()),
        blocks[..blocks.len() - 1],
        "an outsider waits for one more block of the term"
    );
    let in_a_term = journal.import(&copies);
    assert!(matches!(in_a_term, Err(AppendError::Fatal(_))), "{in_a_term:?}");
}

#[test]
fn nothing_is_written_behind_a_gap_or_once_somebody_else_has_claimed_the_journal() {
    let world = World::start(0);
    let (blocks, mut journal) = emptied(&world);
    let copies = copies(&blocks);
    journal.import(&copies[..3]).unwrap();
    let refused = journal.import(&copies[4..]);
    assert!(
        matches!(refused, Err(AppendError::Fatal(JournalError::Draft(_)))),
        "{refused:?}"
    );
    world.sql("select shanraq.claim_term(0, 0, gen_random_uuid())");
    let refused = journal.import(&copies[3..]);
    assert!(matches!(refused, Err(AppendError::SteppedDown)), "{refused:?}");
    assert_eq!(world.sql("select max(height) from shanraq.journal"), "3");
}
