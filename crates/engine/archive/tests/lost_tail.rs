//! A deposed region's tail counts as stored only while all of it can be read.

use crate::support::damage::list_files;
use crate::support::{append_blocks, block_hashes, open_journal, test_keys};
use archive::{ArchiveLocation, Archiver, LostTail, Store};
use journal::Journal as _;
use ledger::Height;
use std::sync::Arc;

#[test]
fn tail_needs_the_surviving_blocks_extends_no_timeline_and_detects_damage() {
    let directory = tempfile::tempdir().unwrap();
    let root = tempfile::tempdir().unwrap();
    let location = ArchiveLocation::from_url(&format!("file://{}", root.path().display()));
    let store = Arc::new(Store::open(&location).unwrap());
    let mut journal = open_journal(directory.path());
    append_blocks(&mut journal, 3);
    Archiver::new(store.clone()).upload(&*journal.reader()).unwrap();
    append_blocks(&mut journal, 4);
    let blocks = journal.reader();
    let upload = |surviving| {
        LostTail::upload(
            store.clone(),
            &test_keys(),
            "2-1",
            vec![0],
            &*blocks,
            Height(surviving),
        )
    };
    let open = || LostTail::open(store.clone(), &test_keys(), "2-1");

    assert!(upload(5).is_err());
    assert!(open().unwrap().is_none() && LostTail::list(&store).unwrap().is_empty());
    upload(3).unwrap();
    upload(3).unwrap();
    assert_eq!(LostTail::list(&store).unwrap(), ["2-1"]);
    assert_eq!(block_hashes(&open().unwrap().unwrap()), block_hashes(&*blocks));
    let timelines = store.timelines(&store.select_ledger(None).unwrap()).unwrap();
    assert_eq!(timelines.len(), 1);
    assert_eq!(store.extent(&timelines[0]).unwrap().height, Height(3));

    for file in list_files(root.path()) {
        if file.to_string_lossy().contains("lost-blocks") {
            let bytes = std::fs::read(&file).unwrap();
            std::fs::write(&file, &bytes[..bytes.len() / 5 * 4]).unwrap();
        }
    }
    assert!(open().is_err());
}
