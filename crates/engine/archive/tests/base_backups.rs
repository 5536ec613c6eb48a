//! Tests base backups: files round-trip, are stored once, and are retained as long as a backup needs them.

use crate::support;

use archive::{ArchiveLocation, Archiver, BaseBackup, Chain, Overlay, Retention, Store, Timeline};
use jiff::{SignedDuration, Timestamp};
use journal::{BlockHash, Journal};
use ledger::Height;
use std::fs;
use std::path::Path;
use std::sync::Arc;
use storage::{FileSystem, Storage, StorageFile};
use support::{append_blocks, block_hashes, open_journal};

type Files = Vec<(String, Arc<dyn StorageFile>)>;

fn create_files(directory: &Path, texts: &[(&str, &[u8])]) -> Files {
    let file = |(name, text): &(&str, &[u8])| {
        let path = directory.join(name);
        fs::write(&path, text).unwrap();
        (format!("history/{name}"), FileSystem.open(&path).unwrap())
    };
    texts.iter().map(file).collect()
}

fn open_store(directory: &Path) -> Store {
    fs::create_dir_all(directory.join("archive")).unwrap();
    let location = ArchiveLocation::from_url(&format!("file://{}/archive", directory.display()));
    Store::open(&location).unwrap()
}

const BACKUP_BLOCK: (Height, BlockHash) = (Height(7), BlockHash([7; 32]));
/// Larger than one part of a multipart upload.
const LARGE_FILE_BYTES: usize = (9 << 20) + 1;

#[test]
fn backup_files_round_trip_and_are_deduplicated() {
    let root = tempfile::tempdir().unwrap();
    let store = Arc::new(open_store(root.path()));
    let large: Vec<u8> = (0..LARGE_FILE_BYTES).map(|at| (at % 251) as u8).collect();
    let first = create_files(root.path(), &[("a", &large), ("b", b""), ("c", b"c")]);
    store.upload_base_backup("bank", BACKUP_BLOCK, &first).unwrap();
    let second = create_files(root.path(), &[("a", &large), ("b", b"b"), ("c", b"c")]);
    store.upload_base_backup("bank", BACKUP_BLOCK, &second).unwrap();
    let usage = store.usage("bank/files", 1).unwrap();
    assert_eq!(
        usage.total.objects, 4,
        "the second backup adds only its one changed file"
    );
    assert_eq!(usage.recent, usage.total);

    let backups = store.base_backups("bank").unwrap();
    assert_eq!(backups.len(), 2);
    assert!(
        backups[1].is_at_block(BACKUP_BLOCK.1) && backups[1].total_bytes() == LARGE_FILE_BYTES as u64 + 2
    );
    for (backup, expected_b) in backups.iter().zip(["", "b"]) {
        assert_eq!(read_backup_file(&store, root.path(), backup, "a"), large);
        assert_eq!(
            read_backup_file(&store, root.path(), backup, "b"),
            expected_b.as_bytes()
        );
    }
}

#[test]
fn overlay_fetches_backup_files_on_read() {
    let root = tempfile::tempdir().unwrap();
    let store = Arc::new(open_store(root.path()));
    let large: Vec<u8> = (0..LARGE_FILE_BYTES).map(|at| (at % 251) as u8).collect();
    let contents = create_files(root.path(), &[("a", &large), ("b", b"b"), ("c", b"c")]);
    let backup = store.upload_base_backup("bank", BACKUP_BLOCK, &contents).unwrap();
    let directory = root.path().join("data");
    let history = directory.join("history");
    let overlay = Overlay::new(store, &backup, &directory);
    overlay.create_directory(&history).unwrap();

    let file_a = overlay.open(&history.join("a")).unwrap();
    let mut buffer = [0; 1_000];
    for offset in [0, 524_000, LARGE_FILE_BYTES - 1_000] {
        file_a.read_exact_at(&mut buffer, offset as u64).unwrap();
        assert_eq!(buffer, large[offset..offset + 1_000]);
    }
    assert!(
        file_a
            .read_exact_at(&mut buffer, LARGE_FILE_BYTES as u64 - 999)
            .is_err()
    );
    assert_eq!(overlay.read(&history.join("a")).unwrap(), large);
    assert!(file_a.write_all_at(b"x", 0).is_err());

    assert_eq!(overlay.list(&history).unwrap(), ["a", "b", "c"]);
    overlay.replace(&history.join("b"), b"new").unwrap();
    overlay.remove(&history.join("c")).unwrap();
    overlay.remove(&history.join("a")).unwrap();
    assert_eq!(overlay.list(&history).unwrap(), ["b"]);
    assert_eq!(overlay.read(&history.join("b")).unwrap(), b"new");
    assert!(!overlay.exists(&history.join("c")).unwrap());
}

#[test]
fn unnamed_backups_expire_and_blocks_never_do() {
    let root = tempfile::tempdir().unwrap();
    fs::create_dir(root.path().join("journal")).unwrap();
    let mut journal = open_journal(&root.path().join("journal"));
    let store = Arc::new(open_store(root.path()));
    let mut archiver = Archiver::new(store.clone()).with_objects_per_merge(3);
    for _ in 0..8 {
        append_blocks(&mut journal, 1);
        archiver.upload_and_merge(&*journal.reader()).unwrap();
    }
    let ledger = store.select_ledger(None).unwrap();
    for text in ["one", "two", "three"] {
        let contents = create_files(root.path(), &[("a", text.as_bytes())]);
        store
            .upload_base_backup(&ledger, BACKUP_BLOCK, &contents)
            .unwrap();
    }
    let backups = store.base_backups(&ledger).unwrap();
    store.name_backup(&ledger, &backups[0], "audit").unwrap();
    assert!(
        store.name_backup(&ledger, &backups[1], "audit").is_err(),
        "the name is already taken"
    );

    let now = Timestamp::now();
    let in_days = |days: i64| now + SignedDuration::from_hours(24 * days);
    let expire = |days| {
        store
            .expire_at(&ledger, Retention::default(), in_days(days))
            .unwrap()
    };
    for is_held in [false, true, true] {
        store.record_legal_hold(&ledger, is_held).unwrap();
    }
    assert_eq!((expire(0).backups, expire(0).is_under_legal_hold), (0, true));
    store.record_legal_hold(&ledger, false).unwrap();
    // The files and the merged small objects may still be in use, so they are not removed yet.
    let expired_immediately = expire(0);
    assert_eq!((expired_immediately.backups, expired_immediately.objects), (1, 1));
    // This removes that backup's file and the small objects of six blocks.
    assert_eq!((expire(8).backups, expire(9).objects), (0, 0));
    let remaining = store.base_backups(&ledger).unwrap();
    let names: Vec<_> = remaining.iter().map(|backup| backup.names.join(" ")).collect();
    assert_eq!(names, ["audit", ""]);
    for (backup, text) in remaining.iter().zip(["one", "three"]) {
        assert_eq!(
            read_backup_file(&store, root.path(), backup, "a"),
            text.as_bytes()
        );
    }
    let small_object_usage = store
        .usage(&format!("{ledger}/{}", newest_timeline(&store).name), 1)
        .unwrap();
    assert_eq!(small_object_usage.total.objects, 2);
    let chain = Chain::open(store.clone(), support::test_keys(), &newest_timeline(&store)).unwrap();
    assert_eq!(block_hashes(&chain), block_hashes(&*journal.reader()));

    store.remove_backup_name(&ledger, "audit").unwrap();
    assert_eq!(expire(9).backups, 1);
    assert_eq!(expire(9).objects, 1, "the expired backup's file");
    assert_eq!(expire(9), archive::ExpirySummary::default());
}

fn newest_timeline(store: &Store) -> Timeline {
    store
        .timelines(&store.select_ledger(None).unwrap())
        .unwrap()
        .pop()
        .unwrap()
}

/// Reads a file of a base backup as a node would.
fn read_backup_file(store: &Arc<Store>, root: &Path, backup: &BaseBackup, name: &str) -> Vec<u8> {
    let directory = tempfile::tempdir_in(root).unwrap();
    let overlay = Overlay::new(store.clone(), backup, directory.path());
    overlay
        .read(&directory.path().join("history").join(name))
        .unwrap()
}

#[test]
fn a_damaged_base_backup_replaces_no_other_and_shares_no_file() {
    let root = tempfile::tempdir().unwrap();
    let store = Arc::new(open_store(root.path()));
    let upload = |text: &[u8]| {
        store
            .upload_base_backup("bank", BACKUP_BLOCK, &create_files(root.path(), &[("a", text)]))
            .unwrap()
    };
    let (intact, damaged) = (upload(b"one"), upload(b"two"));
    let stored = fs::read_dir(root.path().join("archive/bank/files")).unwrap();
    let newest = stored.map(|entry| entry.unwrap().path()).max().unwrap();
    fs::write(&newest, b"tWo").unwrap();

    let expired = store.expire("bank", Retention::default()).unwrap();
    assert_eq!(store.base_backups("bank").unwrap(), [intact.clone(), damaged]);
    assert!(
        expired.damage[0].contains(newest.file_name().unwrap().to_str().unwrap()),
        "{expired:?}"
    );

    let fresh = upload(b"two");
    assert_eq!(read_backup_file(&store, root.path(), &fresh, "a"), b"two");
    assert_eq!(store.remove_damaged_backups("bank").unwrap().len(), 1);
    assert_eq!(store.base_backups("bank").unwrap(), [intact, fresh]);
}

#[test]
fn a_logged_file_is_not_read_back_again_but_a_download_checks_it() {
    let root = tempfile::tempdir().unwrap();
    let open = || open_store(root.path()).with_check_log(root.path().join("checks"));
    let files = create_files(root.path(), &[("a", b"one")]);
    let backup = open().upload_base_backup("bank", BACKUP_BLOCK, &files).unwrap();
    let passes = |store: &Store| {
        archive::BackupChecker::new(store, "bank")
            .unwrap()
            .check(&backup)
            .unwrap()
            .is_none()
    };
    let download = || open().download_base_backup("bank", &backup, "", &FileSystem, root.path());
    assert!(passes(&open()));
    download().unwrap();

    let mut stored = fs::read_dir(root.path().join("archive/bank/files")).unwrap();
    fs::write(stored.next().unwrap().unwrap().path(), b"oNe").unwrap();
    assert!(passes(&open()) && !passes(&open_store(root.path())));
    download().expect("the complete copy is kept");
    fs::write(root.path().join("history/a"), b"o").unwrap();
    assert!(download().unwrap_err().is_damage());
}
