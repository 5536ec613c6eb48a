//! Interrupts an export at each of its changes to the store, with two shards and with real restores.

use super::{count_rows, open, open_accounts, send, start, transfer, wait_for_rows};
use bytes::Bytes;
use harness::environment::{Control, Environment, Layout, add_shards};
use harness::files::copy_directory;
use node::{Node, NodeOptions};
use parquet_export::{Dataset, ExportError, Exporter, Objects, ShardManifest, exported_shards};
use std::cell::Cell;
use std::fs;
use std::path::PathBuf;

/// Three timelines of one ledger, opened in this process.
struct Timelines {
    /// Two shards, which have exported to the directory `before`.
    lost: Vec<Node>,
    /// Restored to the middle of `lost`, and continued.
    restored: Vec<Node>,
    /// Restored to before the second shard was added.
    unsharded: Vec<Node>,
    environment: Environment,
}

impl Timelines {
    fn create() -> Self {
        let mut environment = start(Layout::Node, &[Control::Archive]);
        let (admin, history) = (environment.admin.clone(), open(&environment.path("history")));
        let pay = |id, route| assert_eq!(send(&admin, transfer(id, route, id % 100)), "created");
        open_accounts(&admin, 1, &[1, 2]);
        pay(10, [1, 2]);
        wait_for_rows(&history, [2, 1]);
        let far = add_shards(&admin, 2)[1];
        open_accounts(&admin, 1, &[far + 1]);
        for round in 1..=3 {
            pay(10 + round, [1, far + 1]);
            assert_ne!(send(&admin, transfer(20 + round, [1, 404], 1)), "created");
            pay(far + 10 + round, [far + 1, 2]);
            wait_for_rows(&history, [3, 1 + 2 * round as u64]);
        }
        open_accounts(&admin, 1, &[3, far + 3]);
        wait_for_rows(&history, [5, 7]);
        copy_directory(&environment.path("history"), &environment.path("before"));

        environment.restore(&format!("--after-transfer {}", far + 12));
        fs::rename(environment.path("abandoned"), environment.path("lost")).unwrap();
        pay(31, [2, far + 1]);
        pay(far + 31, [far + 1, 1]);
        wait_for_rows(&history, [3, 7]);
        environment.restore("--after-transfer 10");
        wait_for_rows(&history, [2, 1]);
        environment.kill();
        let open_shards = |name: &str, count: u32| {
            let open_shard = |shard| {
                let options = NodeOptions {
                    shard,
                    key_file: Some(environment.path("lost/keys")),
                    ..NodeOptions::new(environment.path([name, &format!("{name}/shards/1")][shard as usize]))
                };
                Node::open(&options, |_, _| ()).unwrap()
            };
            Vec::from_iter((0..count).map(open_shard))
        };
        Self {
            lost: open_shards("lost", 2),
            restored: open_shards("abandoned", 2),
            unsharded: open_shards("data", 1),
            environment,
        }
    }

    /// A new dataset: an empty one, or what the lost timeline has exported.
    fn dataset(&self, is_empty: bool) -> (Dataset, PathBuf) {
        let directory = self.environment.path("trial");
        let _ = fs::remove_dir_all(&directory);
        match is_empty {
            true => fs::create_dir(&directory).unwrap(),
            false => copy_directory(&self.environment.path("before"), &directory),
        }
        (open(&directory), directory)
    }
}

fn exporters(shards: &[Node], records_per_file: u64, is_writer: bool) -> Vec<Exporter> {
    let exporter = |node: &Node| Exporter::new(node.clone(), records_per_file, move || is_writer).unwrap();
    shards.iter().map(exporter).collect()
}

/// Runs each shard's exporter until it has nothing left, and returns the number of files that they removed.
fn export(exporters: &mut [Exporter], objects: &dyn Objects) -> Result<u64, ExportError> {
    let mut removed_files = 0;
    for exporter in exporters {
        loop {
            let progress = exporter.step(objects)?;
            removed_files += progress.removed_files;
            if progress.complete_height.is_some() {
                break;
            }
        }
    }
    Ok(removed_files)
}

/// Whether the dataset has exactly the rows of these shards' journals.
fn compare(objects: &dyn Objects, shards: &[Node]) -> Result<bool, ExportError> {
    let mut is_equal = true;
    for shard in exported_shards(objects)?
        .into_iter()
        .chain(0..shards.len() as u32)
    {
        let manifest = ShardManifest::read(objects, shard)?;
        is_equal &= match shards.get(shard as usize) {
            None => manifest.is_empty(),
            Some(node) => {
                let reports = manifest.verify(Some(&*node.journal_reader()), &mut |_, _| ())?;
                reports.iter().all(|it| it.unexported_rows == Some(0))
            }
        };
    }
    Ok(is_equal)
}

#[derive(Clone, Copy)]
enum Fault<'a> {
    /// The change fails before it happens. A removal of several objects does its first half.
    Early,
    /// The change happens, and its response is lost.
    Late,
    /// The exporter is frozen just before the change, while this runs.
    Pause(&'a dyn Fn()),
}

/// A store that has a fault at one change.
struct FaultyStore<'a> {
    store: &'a Dataset,
    fault: Fault<'a>,
    changes_until_fault: Cell<i32>,
}

impl<'a> FaultyStore<'a> {
    fn new(store: &'a Dataset, fault: Fault<'a>, change: i32) -> Self {
        let changes_until_fault = Cell::new(change);
        Self {
            store,
            fault,
            changes_until_fault,
        }
    }

    fn has_struck(&self) -> bool {
        self.changes_until_fault.get() < 0
    }

    fn change<T>(
        &self,
        whole: impl FnOnce() -> Result<T, ExportError>,
        half: impl FnOnce(),
    ) -> Result<T, ExportError> {
        let failure = || Err(ExportError::Store("injected".into()));
        let is_due = self
            .changes_until_fault
            .replace(self.changes_until_fault.get() - 1)
            == 0;
        match is_due.then_some(self.fault) {
            None => whole(),
            Some(Fault::Early) => {
                half();
                failure()
            }
            Some(Fault::Late) => whole().and_then(|_| failure()),
            Some(Fault::Pause(meanwhile)) => {
                meanwhile();
                whole()
            }
        }
    }
}

impl Objects for FaultyStore<'_> {
    fn create(&self, name: &str, bytes: Vec<u8>) -> Result<bool, ExportError> {
        self.change(|| self.store.create(name, bytes), || ())
    }

    fn remove(&self, names: Vec<String>) -> Result<(), ExportError> {
        let half = names[..names.len() / 2].to_vec();
        self.change(|| self.store.remove(names), || self.store.remove(half).unwrap())
    }

    fn get(&self, name: &str) -> Result<Option<Bytes>, ExportError> {
        self.store.get(name)
    }

    fn list(&self, folder: &str, after: &str) -> Result<Vec<String>, ExportError> {
        self.store.list(folder, after)
    }

    fn folders(&self, folder: &str) -> Result<Vec<String>, ExportError> {
        self.store.folders(folder)
    }
}

/// Runs a trial for each change in turn, until one returns that its fault never struck.
fn at_every_change(name: &str, mut trial: impl FnMut(i32) -> bool) {
    let count = (0..).take_while(|change| {
        println!("{name}, change {change}");
        trial(*change)
    });
    assert!(count.count() >= 6, "{name} makes too few changes");
}

fn an_interrupted_export_is_resumed(timelines: &Timelines) {
    for (name, shards, is_empty) in [
        ("first export", &timelines.lost, true),
        ("restore", &timelines.restored, false),
        ("restore without the shard", &timelines.unsharded, false),
    ] {
        for fault in [Fault::Early, Fault::Late] {
            at_every_change(name, |change| {
                let (dataset, _) = timelines.dataset(is_empty);
                let (store, mut first) = (
                    FaultyStore::new(&dataset, fault, change),
                    exporters(shards, 6, true),
                );
                assert_eq!(export(&mut first, &store).is_err(), store.has_struck());
                if is_empty {
                    count_rows(&dataset).expect("readers see no partial or doubled file");
                }
                // A killed process restarts, and one that got an error continues.
                let mut next = match fault {
                    Fault::Early => exporters(shards, 7, true),
                    _ => first,
                };
                let removed_files = export(&mut next, &dataset).unwrap();
                assert!(compare(&dataset, shards).unwrap() && (removed_files == 0 || !is_empty));
                store.has_struck()
            });
        }
    }
}

fn a_frozen_exporter_does_no_lasting_harm(timelines: &Timelines) {
    let Timelines { lost, restored, .. } = timelines;
    for (name, frozen, successor, is_empty) in [
        ("failover", lost, lost, true),
        ("failover after a restore", restored, restored, false),
        ("restore under a running exporter", lost, restored, true),
    ] {
        let is_same_timeline = std::ptr::eq(frozen, successor);
        at_every_change(name, |change| {
            let (dataset, _) = timelines.dataset(is_empty);
            let take_over = || _ = export(&mut exporters(successor, 7, true), &dataset).unwrap();
            let store = FaultyStore::new(&dataset, Fault::Pause(&take_over), change);
            let result = export(&mut exporters(frozen, 6, !is_empty), &store);
            if is_empty && is_same_timeline {
                assert!(
                    result.is_ok() && compare(&dataset, successor).unwrap(),
                    "{result:?}"
                );
            }
            take_over();
            assert!(compare(&dataset, successor).unwrap());
            store.has_struck()
        });
    }
}

fn only_a_writer_of_the_same_ledger_removes_files(timelines: &Timelines) {
    let (dataset, directory) = timelines.dataset(false);
    let deposed = export(&mut exporters(&timelines.restored, 6, false), &dataset);
    assert!(matches!(deposed, Err(ExportError::NotWriter)), "{deposed:?}");
    fs::write(directory.join("_manifest/ledger"), "0123456789abcdef").unwrap();
    fs::remove_dir_all(directory.join("_manifest/shards")).unwrap();
    let errors = exporters(&timelines.restored, 6, true)
        .into_iter()
        .map(|mut it| it.step(&dataset));
    assert!(matches!(
        Vec::from_iter(errors)[..],
        [
            Err(ExportError::OtherLedger { .. }),
            Err(ExportError::NotAdmitted)
        ]
    ));
    assert!(compare(&dataset, &timelines.lost).unwrap());
}

fn damage_is_found_and_repaired(timelines: &Timelines) {
    const FILE: &str = "transfers/shard=0/0000000002.parquet";
    const ENTRY: &str = "_manifest/transfers/shard=0/0000000002.json";
    const COPY: &str = "transfers/shard=0/copy.parquet";
    let is_invalid = |result: Result<bool, ExportError>| matches!(result, Err(ExportError::Invalid { .. }));
    for (name, replacement) in [
        (FILE, Some("damaged")),
        (FILE, None),
        (ENTRY, Some("{")),
        (ENTRY, None),
        (COPY, Some("")),
    ] {
        let (dataset, directory) = timelines.dataset(false);
        match replacement {
            Some(text) => fs::write(directory.join(name), text).unwrap(),
            None => fs::remove_file(directory.join(name)).unwrap(),
        }
        assert!(is_invalid(count_rows(&dataset).map(|_| true)), "{name}");
        let _ = fs::remove_file(directory.join(name));
        let staged = directory.join("_staging/transfers/shard=0/.tmp-of-a-killed-process");
        fs::write(&staged, "PAR1").unwrap();
        assert_eq!(
            export(&mut exporters(&timelines.lost, 6, true), &dataset).unwrap(),
            0
        );
        assert!(
            compare(&dataset, &timelines.lost).unwrap() && !staged.exists(),
            "{name}"
        );
    }
    let (dataset, _) = timelines.dataset(false);
    assert!(
        is_invalid(compare(&dataset, &timelines.restored)),
        "a lost timeline"
    );
}

#[test]
#[ignore = "slow: runs the binary"]
fn the_dataset_equals_the_ledger_after_a_fault_at_any_step() {
    let timelines = Timelines::create();
    an_interrupted_export_is_resumed(&timelines);
    a_frozen_exporter_does_no_lasting_harm(&timelines);
    only_a_writer_of_the_same_ledger_removes_files(&timelines);
    damage_is_found_and_repaired(&timelines);
}
