//! Tests that a writer's first block activates the rules floor, and no newer version.

use crate::memory_journal::{MemoryJournal, MemoryWriter};
use crate::support::{call, open, options, stop, two_accounts};
use journal::{BlockReader, Command, Draft, Journal, Term, WriterId};
use ledger::{Height, Outcome, RULES_FLOOR, RULES_VERSION};
use node::parts::OpenJournal;
use node::{Node, RecoverySource, SystemClock};
use std::sync::Arc;
use storage::{FileSystem, KeyRing, Storage};

/// The version of a stored journal, and the one under which its next writer serves.
const VERSIONS: [(u32, u32); 4] = [
    (1, RULES_FLOOR),
    (RULES_FLOOR - 1, RULES_FLOOR),
    (RULES_FLOOR, RULES_FLOOR),
    (RULES_VERSION, RULES_VERSION),
];

fn write_first_block(journal: &mut dyn Journal, version: u32) {
    let mut draft = Draft::new();
    draft.set_rules_version(version);
    let now = SystemClock::wall_clock_now();
    draft.push(now, &Command::BeginEpoch, &Outcome::default());
    let term = Term {
        epoch: 1,
        writer: WriterId(1),
    };
    journal.append(term, &mut draft).unwrap();
}

async fn assert_serves_under(node: &Node, stored: u32, expected: u32) {
    call(node, two_accounts()).await;
    let first_of_term = node.journal_reader().read(Height(2)).unwrap();
    assert_eq!(first_of_term.rules_version, expected, "after version {stored}");
    assert!(
        stored == expected || first_of_term.entries.len() == 1,
        "an activation has its own block"
    );
    assert_eq!(node.rules_version(), expected);
    stop(node);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standalone_writer_starts_at_the_floor() {
    for (stored, expected) in VERSIONS {
        let directory = tempfile::tempdir().unwrap();
        let storage: Arc<dyn Storage> = Arc::new(FileSystem);
        let mut journal = OpenJournal::local(&storage, &options(directory.path()))
            .unwrap()
            .journal;
        write_first_block(&mut *journal, stored);
        drop(journal);
        assert_serves_under(&open(directory.path()), stored, expected).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_promoted_writer_starts_at_the_floor() {
    for (stored, expected) in VERSIONS {
        let directory = tempfile::tempdir().unwrap();
        let keys = KeyRing::read_or_create(&FileSystem, &directory.path().join("keys")).unwrap();
        let store = Arc::<MemoryJournal>::default();
        write_first_block(&mut MemoryWriter::new(&store, &keys), stored);
        let reader: Arc<dyn BlockReader> = store.clone();
        let source = RecoverySource::from_reader(reader, keys.clone()).unwrap();
        let options = options(&directory.path().join("node"));
        let node = Node::follow(&options, &source, Arc::new(|| ()), |_, _| {}).unwrap();
        assert_eq!(node.rules_version(), stored, "a follower only replays");
        node.promote(Box::new(MemoryWriter::new(&store, &keys))).unwrap();
        assert_serves_under(&node, stored, expected).await;
    }
}
