//! Tests of the index when the disk fails, returns corrupt data or loses unsynced writes.

use crate::support;

use faulty_storage::{Fault, FaultyStorage, Operation};
use history::{HistoryError, Options, Position, Reader, Writer};
use ledger::{Archive, RowKind, RowNumber};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Mutex};
use storage::{FileSystem, Storage, StorageFile};
use support::{Model, file_system, keys, run_jobs};

fn options() -> Options {
    Options {
        flush_rows: 60,
        merge_fan_in: 3,
        store_file_bytes: 300_000,
        ..Options::default()
    }
}

thread_local! {
    static ENTROPY: RefCell<StdRng> = RefCell::new(StdRng::seed_from_u64(0));
}

/// Deterministic, because the hash seed determines a run's page count and hence the step at which the disk
/// fails.
fn entropy() -> [u8; 16] {
    ENTROPY.with_borrow_mut(|random| random.random())
}

/// The byte ranges written to each file, as a map from start to end.
type WrittenRanges = Arc<Mutex<BTreeMap<PathBuf, BTreeMap<u64, u64>>>>;

/// A disk that fails every mutating operation once `operations_left` reaches zero. A failing write is torn.
struct FailingStorage {
    operations_left: Arc<AtomicI64>,
    written_ranges: WrittenRanges,
}

struct FailingFile {
    file: Arc<dyn StorageFile>,
    path: PathBuf,
    operations_left: Arc<AtomicI64>,
    written_ranges: WrittenRanges,
}

fn spend_operation(operations_left: &AtomicI64) -> io::Result<()> {
    if operations_left.fetch_sub(1, Ordering::SeqCst) > 0 {
        Ok(())
    } else {
        Err(io::ErrorKind::StorageFull.into())
    }
}

impl StorageFile for FailingFile {
    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        self.file.read_exact_at(buffer, offset)
    }
    fn write_all_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        let mut written_ranges = self.written_ranges.lock().unwrap();
        let ranges = written_ranges.entry(self.path.clone()).or_default();
        let end = offset + bytes.len() as u64;
        let previous_end = ranges.range(..end).next_back().map_or(0, |(_, end)| *end);
        assert!(
            previous_end <= offset,
            "{} is written twice at {offset}, which reuses a nonce",
            self.path.display()
        );
        ranges.insert(offset, end);
        drop(written_ranges);
        spend_operation(&self.operations_left).inspect_err(|_| {
            let _ = self.file.write_all_at(&bytes[..bytes.len() / 2], offset);
        })?;
        self.file.write_all_at(bytes, offset)
    }
    fn sync_data(&self) -> io::Result<()> {
        spend_operation(&self.operations_left)?;
        self.file.sync_data()
    }
    fn length(&self) -> io::Result<u64> {
        self.file.length()
    }
    fn set_length(&self, length: u64) -> io::Result<()> {
        spend_operation(&self.operations_left)?;
        self.file.set_length(length)
    }
}

impl FailingStorage {
    fn wrap(&self, path: &Path, file: Arc<dyn StorageFile>) -> Arc<dyn StorageFile> {
        Arc::new(FailingFile {
            file,
            path: path.to_owned(),
            operations_left: self.operations_left.clone(),
            written_ranges: self.written_ranges.clone(),
        })
    }
}

impl Storage for FailingStorage {
    fn open(&self, path: &Path) -> io::Result<Arc<dyn StorageFile>> {
        Ok(self.wrap(path, FileSystem.open(path)?))
    }
    fn create(&self, path: &Path) -> io::Result<Arc<dyn StorageFile>> {
        spend_operation(&self.operations_left)?;
        self.written_ranges.lock().unwrap().remove(path);
        Ok(self.wrap(path, FileSystem.create(path)?))
    }
    fn exists(&self, path: &Path) -> io::Result<bool> {
        FileSystem.exists(path)
    }
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        spend_operation(&self.operations_left)?;
        FileSystem.rename(from, to)
    }
    fn remove(&self, path: &Path) -> io::Result<()> {
        spend_operation(&self.operations_left)?;
        FileSystem.remove(path)
    }
    fn list(&self, directory: &Path) -> io::Result<Vec<String>> {
        FileSystem.list(directory)
    }
    fn create_directory(&self, directory: &Path) -> io::Result<()> {
        FileSystem.create_directory(directory)
    }
    fn sync_directory(&self, directory: &Path) -> io::Result<()> {
        spend_operation(&self.operations_left)?;
        FileSystem.sync_directory(directory)
    }
    fn is_private(&self, path: &Path) -> io::Result<bool> {
        FileSystem.is_private(path)
    }
    fn available_bytes(&self, directory: &Path) -> io::Result<u64> {
        FileSystem.available_bytes(directory)
    }
}

/// Runs all jobs. Returns `false` if one failed with an I/O error.
fn try_run_jobs(writer: &mut Writer) -> bool {
    while let Some(job) = writer.next_job() {
        let job_id = job.id();
        let job_result = match job.run(&history::Unthrottled) {
            Ok(job_result) => job_result,
            Err(HistoryError::Io { .. }) => {
                writer.job_failed(job_id);
                return false;
            }
            Err(other) => panic!("{other}"),
        };
        match writer.install(job_result) {
            Ok(()) => {}
            Err(HistoryError::Io { .. }) => return false,
            Err(other) => panic!("{other}"),
        }
    }
    true
}

#[test]
fn nothing_is_lost_or_changed_when_the_disk_fails_at_any_step() {
    // Set SEEDS=100 for a longer run.
    let seeds = std::env::var("SEEDS").map_or(21..24, |text| 100..100 + text.parse::<u64>().unwrap());
    for seed in seeds {
        ENTROPY.set(StdRng::seed_from_u64(seed));
        let directory = tempfile::tempdir().unwrap();
        let operations_left = Arc::new(AtomicI64::new(i64::MAX));
        let written_ranges = WrittenRanges::default();
        let open = || {
            let storage = Arc::new(FailingStorage {
                written_ranges: written_ranges.clone(),
                operations_left: operations_left.clone(),
            });
            Writer::open(
                storage,
                directory.path(),
                &keys(),
                Options { entropy, ..options() },
            )
            .unwrap()
        };
        let (mut writer, mut reader) = open();
        let mut model = Model::new(seed);
        let mut failures = 0;
        for step in 0..150 {
            model.append_random_block(&mut writer);
            operations_left.store(step % 40, Ordering::SeqCst);
            if !try_run_jobs(&mut writer) {
                failures += 1;
                let restart = model.random.random_range(0..3) == 0;
                operations_left.store(i64::MAX, Ordering::SeqCst);
                if restart {
                    let durable = writer.durable_position();
                    drop((writer, reader));
                    (writer, reader) = open();
                    // A manifest that was renamed but not synced may or may not survive.
                    assert!(writer.durable_position().height >= durable.height);
                    let from = writer.durable_position().height.0 as usize + 1;
                    model.replay_from(&mut writer, from);
                }
            }
            operations_left.store(i64::MAX, Ordering::SeqCst);
            if step % 7 == 0 {
                model.check_queries(&reader);
            }
        }
        assert!(failures > 20, "the disk failed only {failures} times");
        run_jobs(&mut writer);
        assert_eq!(writer.flush_backlog(), 0);
        model.check_queries(&reader);
    }
}

/// The kind of job under test.
#[derive(Clone, Copy, Debug)]
enum JobKind {
    /// A flush that creates a new store file.
    FirstFlush,
    /// A flush that appends to an existing store file.
    Flush,
    Merge,
}

/// Returns a writer on a fault-injecting disk, and a pending job of the given kind.
fn writer_with_pending_job(job_kind: JobKind) -> (FaultyStorage, Writer, history::Job) {
    let storage = FaultyStorage::new(5);
    let disk = Arc::new(storage.clone());
    let (mut writer, _) = Writer::open(disk, faulty_directory(), &keys(), options()).unwrap();
    let mut model = Model::new(17);
    let mut flushed = 0;
    loop {
        model.append_random_block(&mut writer);
        while let Some(job) = writer.next_job() {
            let is_wanted = match job_kind {
                JobKind::FirstFlush => true,
                JobKind::Flush => job.is_flush() && flushed > 0,
                JobKind::Merge => !job.is_flush(),
            };
            if is_wanted {
                return (storage, writer, job);
            }
            flushed += 1;
            writer.install(job.run(&history::Unthrottled).unwrap()).unwrap();
        }
    }
}

fn faulty_directory() -> &'static Path {
    Path::new("/index")
}

/// Runs and installs a job with one injected fault. Returns whether it succeeded, and the files before and
/// after.
fn run_with_a_fault(job_kind: JobKind, operation: Operation, nth: u64) -> (bool, Vec<String>, Vec<String>) {
    let (storage, mut writer, job) = writer_with_pending_job(job_kind);
    let files_before = storage.list(faulty_directory()).unwrap();
    storage.plan_fault(operation, nth, Fault::Full);
    let job_id = job.id();
    let succeeded = match job.run(&history::Unthrottled) {
        Ok(job_result) => writer.install(job_result).is_ok(),
        Err(_) => {
            writer.job_failed(job_id);
            false
        }
    };
    (succeeded, files_before, storage.list(faulty_directory()).unwrap())
}

#[test]
fn a_job_that_runs_out_of_space_leaves_no_file_behind() {
    for job_kind in [JobKind::FirstFlush, JobKind::Flush, JobKind::Merge] {
        for operation in [Operation::Create, Operation::Write, Operation::Sync] {
            let mut failure_count = 0;
            loop {
                let (succeeded, files_before, files_after) =
                    run_with_a_fault(job_kind, operation, failure_count);
                if succeeded {
                    break;
                }
                assert_eq!(
                    files_after, files_before,
                    "{job_kind:?}, {operation:?} {failure_count}"
                );
                failure_count += 1;
            }
            // The last failing operation is on the manifest.
            assert!(
                failure_count > 1,
                "{job_kind:?}, {operation:?}: failed {failure_count} times"
            );
        }
    }
}

#[test]
fn new_files_are_kept_when_it_is_unknown_which_manifest_is_active() {
    for (operation, nth) in [(Operation::Rename, 0), (Operation::SyncDirectory, 1)] {
        let (succeeded, files_before, files_after) = run_with_a_fault(JobKind::Flush, operation, nth);
        assert!(
            !succeeded && files_after.len() > files_before.len(),
            "{operation:?}: {files_after:?}"
        );
    }
}

/// Reads everything, so that any corrupt byte that matters is encountered.
fn read_all(reader: &Reader, model: &Model) -> Result<(), HistoryError> {
    for (row_index, row) in model.rows.iter().enumerate() {
        if row.kind == RowKind::Applied {
            let found = reader
                .lookup_transfers(&[row.transfer.id])?
                .remove(0)
                .expect("the transfer existed before the corruption");
            assert_eq!(
                (found.row, found.metadata),
                (*row, model.metadata[row_index].clone())
            );
        }
        let before = RowNumber(u64::MAX);
        let pending_id = row.transfer.pending_id;
        if pending_id.0 != 0 {
            let resolution = reader
                .resolution(pending_id, before)
                .map_err(|fault| *fault.0.downcast::<HistoryError>().unwrap())?;
            assert_eq!(resolution, model.resolution(pending_id, before.0));
        }
    }
    let code_filter = history::Filter {
        code: ledger::Code(2),
        limit: 8_190,
        ..history::Filter::default()
    };
    let found = reader.query_transfers(&code_filter)?;
    assert_eq!(
        found.items.iter().map(|item| item.number.0).collect::<Vec<_>>(),
        model.matching_rows(&code_filter).0
    );
    for (number, account) in (0..).map(ledger::AccountNumber).zip(&model.accounts) {
        assert_eq!(
            reader.balance_at(number, ledger::TimestampNs::MAX)?,
            model.balance_at(number, ledger::TimestampNs::MAX)
        );
        assert_eq!(
            reader.account_metadata(number)?,
            model.account_metadata[number.0 as usize],
            "{account:?}"
        );
    }
    Ok(())
}

fn small_index(directory: &Path, seed: u64) -> Model {
    let mut model = Model::new(seed);
    let (mut writer, _reader) = Writer::open(file_system(), directory, &keys(), options()).unwrap();
    for _ in 0..25 {
        model.append_random_block(&mut writer);
        run_jobs(&mut writer);
    }
    writer.freeze();
    run_jobs(&mut writer);
    assert_eq!(writer.durable_position(), model.position());
    model
}

#[test]
fn a_corrupt_byte_is_detected_or_harmless_and_never_gives_a_wrong_result() {
    let directory = tempfile::tempdir().unwrap();
    let mut model = small_index(directory.path(), 31);
    let names = FileSystem.list(directory.path()).unwrap();
    let mut detected = 0;
    for round in 0..120 {
        let path = directory.path().join(&names[round % names.len()]);
        let intact = std::fs::read(&path).unwrap();
        let mut changed = intact.clone();
        let offset = model.random.random_range(0..changed.len());
        changed[offset] ^= 1 << model.random.random_range(0..8);
        std::fs::write(&path, &changed).unwrap();
        let outcome = Writer::open(file_system(), directory.path(), &keys(), options())
            .and_then(|(_writer, reader)| read_all(&reader, &model));
        match outcome {
            Ok(()) => {}
            Err(error @ HistoryError::Damaged { .. }) => {
                assert!(error.needs_rebuild() && error.code() == "HIS-0002");
                detected += 1;
            }
            // A corrupt key id in the manifest refers to an unknown key.
            Err(HistoryError::UnknownKey { file, .. }) if file == "MANIFEST" => detected += 1,
            Err(other) => panic!("byte {offset} of {}: {other}", path.display()),
        }
        std::fs::write(&path, intact).unwrap();
    }
    assert!(detected > 90, "only {detected} of 120 corruptions were detected");
}

#[test]
fn a_missing_or_truncated_file_is_detected_on_open_or_on_read() {
    let directory = tempfile::tempdir().unwrap();
    let model = small_index(directory.path(), 32);
    for name in FileSystem.list(directory.path()).unwrap() {
        let path = directory.path().join(&name);
        let intact = std::fs::read(&path).unwrap();
        for length in [None, Some(0), Some(intact.len() / 2), Some(intact.len() - 1)] {
            match length {
                None => std::fs::remove_file(&path).unwrap(),
                Some(length) => std::fs::write(&path, &intact[..length]).unwrap(),
            }
            let opened = Writer::open(file_system(), directory.path(), &keys(), options());
            if length.is_none() && name == "MANIFEST" {
                // Without a manifest the index is empty, and opening removes its other files.
                continue;
            }
            let outcome = opened.and_then(|(_writer, reader)| read_all(&reader, &model));
            assert!(
                matches!(outcome, Err(HistoryError::Damaged { .. })),
                "{name} truncated to {length:?}: {outcome:?}"
            );
            std::fs::write(&path, &intact).unwrap();
        }
        std::fs::write(&path, &intact).unwrap();
        if name == "MANIFEST" {
            break;
        }
    }
}

#[test]
fn another_key_does_not_open_the_index() {
    let directory = tempfile::tempdir().unwrap();
    small_index(directory.path(), 33);
    let wrong_key = storage::KeyRing::new(storage::DataKey::new(storage::KeyId(3), [8; 32]));
    let opened = Writer::open(file_system(), directory.path(), &wrong_key, options());
    assert!(matches!(opened.err(), Some(HistoryError::Damaged { .. })));
    let unknown_key_id = storage::KeyRing::new(storage::DataKey::new(storage::KeyId(4), [9; 32]));
    let opened = Writer::open(file_system(), directory.path(), &unknown_key_id, options());
    assert!(matches!(opened.err(), Some(HistoryError::UnknownKey { .. })));
}

#[test]
fn concurrent_readers_never_go_backward_or_see_a_partial_block() {
    let directory = tempfile::tempdir().unwrap();
    let (mut writer, reader) = Writer::open(file_system(), directory.path(), &keys(), options()).unwrap();
    let mut model = Model::new(34);
    // Every published position, for the readers to compare against.
    let published_positions = Arc::new(Mutex::new(vec![Position::default()]));
    let stop = Arc::new(std::sync::atomic::AtomicBool::new(false));
    let threads: Vec<_> = (0..2)
        .map(|_| {
            let (reader, published_positions, stop) =
                (reader.clone(), published_positions.clone(), stop.clone());
            std::thread::spawn(move || {
                let (mut last_position, mut query_count) = (Position::default(), 0_u64);
                while !stop.load(Ordering::Acquire) {
                    let filter = history::Filter {
                        limit: 50,
                        ..history::Filter::default()
                    };
                    let published = reader.published_position();
                    let found = reader.query_transfers(&filter).unwrap();
                    assert!(
                        published.height >= last_position.height
                            && published.next_row >= last_position.next_row
                    );
                    last_position = published;
                    assert!(found.items.is_sorted_by(|a, b| a.number > b.number));
                    for item in &found.items {
                        let id = item.row.transfer.id;
                        if id.0 != 0 {
                            assert_eq!(reader.lookup_transfers(&[id]).unwrap()[0].as_ref(), Some(item));
                        }
                    }
                    let published_positions = published_positions.lock().unwrap();
                    assert!(
                        published_positions.len() as u64 <= published.height.0 + 1
                            || published_positions.contains(&published)
                    );
                    query_count += 1;
                }
                query_count
            })
        })
        .collect();
    for _ in 0..150 {
        model.append_random_block(&mut writer);
        published_positions.lock().unwrap().push(model.position());
        run_jobs(&mut writer);
    }
    stop.store(true, Ordering::Release);
    for thread in threads {
        assert!(thread.join().unwrap() > 0);
    }
    model.check_queries(&reader);
}
