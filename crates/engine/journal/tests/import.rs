//! Tests importing blocks from another journal into a local one, with one sync for many blocks.

use crate::common;

use common::{TERM, draft, memory_storage, open};
use journal::{AppendError, Block, BlockCopy, Import, Journal, JournalError, LocalJournal, Term};
use ledger::Height;

/// Blocks from several terms, ranging in size from one sector to more than a segment.
fn source_blocks() -> Vec<Block> {
    let (mut journal, _) = open(&memory_storage(0)).unwrap();
    for height in 1..=24 {
        let count = [1, 20, 3, 150, 1, 1, 400, 1][height as usize % 8];
        let epoch = 1 + height / 10;
        journal
            .append(Term { epoch, ..TERM }, &mut draft(height, count))
            .unwrap();
    }
    read_all_blocks(&journal)
}

fn read_all_blocks(journal: &LocalJournal) -> Vec<Block> {
    journal.reader().scan(Height(1)).map(Result::unwrap).collect()
}

fn copies(blocks: &[Block]) -> Vec<BlockCopy> {
    blocks.iter().map(BlockCopy::from_block).collect()
}

#[test]
fn any_batch_size_preserves_blocks_and_larger_batches_need_fewer_operations() {
    let source = source_blocks();
    let operations = [1, 5, 24].map(|batch_size| {
        let storage = memory_storage(1);
        let (mut journal, _) = open(&storage).unwrap();
        for batch in copies(&source).chunks(batch_size) {
            journal.import(batch).unwrap();
        }
        let operations = storage.operation_count();
        assert_eq!(read_all_blocks(&journal), source);
        assert_eq!(journal.reader().read(Height(13)).unwrap(), source[12]);
        storage.crash();
        storage.restart();
        assert_eq!(read_all_blocks(&open(&storage).unwrap().0), source);
        operations
    });
    assert!(
        operations.is_sorted_by(|more, less| more > less),
        "{operations:?}"
    );
}

#[test]
fn a_block_that_does_not_follow_is_not_written() {
    let mut source = source_blocks();
    source.remove(1);
    let storage = memory_storage(1);
    let result = open(&storage).unwrap().0.import(&copies(&source));
    assert!(
        matches!(result, Err(AppendError::Fatal(JournalError::InvalidDraft(_)))),
        "{result:?}"
    );
    assert!(source[..1].starts_with(&read_all_blocks(&open(&storage).unwrap().0)));
}

/// A process crash leaves a prefix of a write. A machine crash may keep later blocks of a write and lose
/// earlier ones.
#[test]
fn an_interrupted_import_resumes_or_is_reported_as_damaged() {
    let source = source_blocks();
    let copies = copies(&source);
    for is_machine_crash in [false, true] {
        for operation in 0.. {
            let storage = memory_storage(operation);
            let (mut journal, _) = open(&storage).unwrap();
            storage.crash_at(storage.operation_count() + operation);
            let imported = journal.import(&copies);
            if !storage.has_crashed() {
                assert!(imported.is_ok() && operation > 24, "{imported:?}");
                break;
            }
            let durable = journal.head().height;
            match is_machine_crash {
                true => storage.restart(),
                false => storage.restart_process(),
            }
            let mut journal = match open(&storage) {
                Err(JournalError::Damaged { .. }) if is_machine_crash => continue,
                opened => opened.unwrap().0,
            };
            let recovered_height = journal.head().height;
            assert!(recovered_height >= durable, "operation {operation}");
            journal.import(&copies[recovered_height.0 as usize..]).unwrap();
            assert_eq!(read_all_blocks(&journal), source, "operation {operation}");
        }
    }
}
