//! Property test: on a randomly damaged archive, every `backup` and `restore` command either gives the right
//! balances or fails with an error that names the damage, and no command reduces what can be restored.
//! `SHANRAQ_SEEDS` sets the number of seeds.

use crate::command_line::backups::ArchiveFixture;
use crate::command_line::damage::{
    JournalPrefix, Snapshot, count_intact_prefix, damage_randomly, is_in_folder, list_files, snapshot,
};
use archive::{ArchiveLocation, Archiver, Store};
use backup::bootstrap::ArchivedCheckpoints;
use harness::binary::{CommandOutput, shanraq};
use harness::node::Node;
use harness::wait::eventually;
use journal::{BlockReader, Journal, LocalJournal, LocalOptions};
use ledger::TimestampNs;
use node::{CheckpointSource as _, NodeOptions, RecoverySource};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::Value;
use std::fs::{self, File};
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use storage::{FileSystem, KeyRing};

const TRANSFERS: u32 = 12;

/// A stopped ledger in which transfer n credits 2^n to account 2, so that a balance shows exactly which
/// transfers exist.
struct TestLedger {
    fixture: ArchiveFixture,
    /// The block and the time of each transfer.
    transfer_positions: Vec<(u64, String)>,
}

impl TestLedger {
    fn new() -> Self {
        let fixture = ArchiveFixture::new();
        let start = || fixture.serve_with("data", "[node]\nsnapshot_rows = 1\nindex_flush_rows = 1\n");
        let node = start();
        node.run_ok("account create --id 1 --ledger 1 --code 1");
        node.run_ok("account create --id 2 --ledger 1 --code 1");
        let book = |n: u32| {
            node.run_ok(&format!(
                "transfer create --id {} --debit 1 --credit 2 --ledger 1 --code 1 --amount {}",
                n + 1,
                1 << n
            ));
            let timestamp_ns = parse_u64(&node.get(&format!("/v1/transfers/{}", n + 1))["timestamp"]);
            let time =
                jiff::Timestamp::from_nanosecond(timestamp_ns.into()).expect("the timestamp is in range");
            (parse_u64(&node.get("/status")["height"]), time.to_string())
        };
        let transfers = (0..TRANSFERS).map(book).collect();
        // A snapshot that is still being written has another extension.
        let is_snapshot = |file: &std::path::PathBuf| file.extension().is_some_and(|it| it == "bin");
        eventually(|| {
            list_files(&fixture.path("data/snapshots"))
                .iter()
                .any(is_snapshot)
        });
        drop(node);
        fixture.keep_keys();
        let ledger = Self {
            fixture,
            transfer_positions: transfers,
        };
        // A base backup needs an index that has caught up with the snapshot.
        eventually(|| {
            ledger.create_backup().json()[0]["point"].is_string() || {
                ledger
                    .fixture
                    .serve_with("data", "[node]\nindex_flush_rows = 1\n")
                    .run_ok("transfer get 1");
                false
            }
        });
        ledger
    }

    fn block_reader(&self) -> Arc<dyn BlockReader> {
        let keys =
            KeyRing::read_file(&FileSystem, &self.fixture.path("keys")).expect("the key file is readable");
        let opened = LocalJournal::open(
            Arc::new(FileSystem),
            &self.fixture.path("data/journal"),
            keys,
            LocalOptions::default(),
        );
        opened.expect("the journal opens").0.reader()
    }

    /// Runs `shanraq backup` with these arguments, followed by the archive URL.
    fn backup(&self, args: &str) -> CommandOutput {
        let mut command = shanraq();
        command
            .current_dir(self.fixture.path(""))
            .args(["backup", "--json"])
            .args(args.split(' '));
        CommandOutput::capture(command.arg(self.fixture.url()))
    }

    fn create_backup(&self) -> CommandOutput {
        self.backup("create --dir data --to")
    }

    /// Replaces the archive with a new one that holds small and merged objects old enough to expire, two base
    /// backups and a bundle.
    fn rebuild_archive(&self, random: &mut StdRng) {
        let root = self.fixture.path("archive");
        fs::remove_dir_all(&root)
            .and_then(|()| fs::create_dir(&root))
            .expect("the archive is emptied");
        let store =
            Arc::new(Store::open(&ArchiveLocation::from_url(&self.fixture.url())).expect("the store opens"));
        let (blocks, mut archiver, mut height) = (
            self.block_reader(),
            Archiver::new(store).with_objects_per_merge(3),
            0,
        );
        while height < blocks.head().0 {
            height = blocks.head().0.min(height + random.random_range(1..3));
            archiver
                .upload_and_merge(&JournalPrefix(&*blocks, height))
                .expect("the upload succeeds");
        }
        archiver
            .record_completeness(TimestampNs(1))
            .expect("the completeness record is written");
        drop(blocks);
        self.create_backup().json();
        self.backup("name audit --from").json();
        self.create_backup().json();
        let share = self.backup("bundle --key-file keys --to").json()["recovery_key"][0].clone();
        fs::write(
            self.fixture.path("recovery-key"),
            share.as_str().expect("the share is a string"),
        )
        .expect("the file is written");
        for file in list_files(&root) {
            let two_days_ago = SystemTime::now() - Duration::from_hours(48);
            File::open(file)
                .and_then(|file| file.set_modified(two_days_ago))
                .expect("the file is backdated");
        }
    }

    /// Restores the first `count` transfers, using a random kind of target. The restore must succeed if their
    /// blocks are intact.
    fn check_restore(&self, count: u32, intact_height: u64, random: &mut StdRng) {
        let (height, time) = &self.transfer_positions[count as usize - 1];
        let targets = [
            ["--height", &height.to_string()],
            ["--at", time],
            ["--after-transfer", &count.to_string()],
        ];
        let target = &targets[random.random_range(0..targets.len())];
        let restored = self
            .fixture
            .restore("restored", &[&["--test"], &target[..]].concat());
        if restored.code == 0 {
            let nodes = [
                Node::start_in(&self.fixture.path("restored")),
                self.fixture.serve_restored(target),
            ];
            for node in nodes {
                assert_eq!(
                    parse_u64(&node.get("/v1/accounts/2")["credits_posted"]),
                    (1 << count) - 1,
                    "{target:?}"
                );
            }
        } else {
            assert!(
                *height > intact_height,
                "{intact_height} blocks are intact: {target:?} {restored:#?}"
            );
            assert_names_damage(&restored);
        }
        let _ = fs::remove_dir_all(self.fixture.path("restored"));
    }

    /// Starts a node that has only the journal, with whatever the archive offers. Returns whether that was a base backup.
    fn check_new_node(&self) -> bool {
        let directory = self.fixture.path("new");
        fs::create_dir(&directory).expect("the directory is created");
        let kept = ["data/journal", "data/keys"].map(|name| self.fixture.path(name));
        harness::binary::run_checked(
            std::process::Command::new("cp")
                .arg("-a")
                .args(kept)
                .arg(&directory),
        );
        let keys =
            KeyRing::read_file(&FileSystem, &directory.join("keys")).expect("the key file is readable");
        let source = RecoverySource::from_reader(self.block_reader(), keys).expect("the journal is readable");
        ArchivedCheckpoints(vec![ArchiveLocation::from_url(&self.fixture.url())])
            .install(&NodeOptions::new(&directory), &source);
        let is_installed = directory.join("history/MANIFEST").exists();
        let account = Node::start_in(&directory).get("/v1/accounts/2");
        assert_eq!(parse_u64(&account["credits_posted"]), (1 << TRANSFERS) - 1);
        fs::remove_dir_all(directory).expect("the directory is removed");
        is_installed
    }

    /// Returns how many blocks `backup verify` finds restorable. It may succeed only if all blocks and base
    /// backups are intact.
    fn check_verify(&self, original: &Snapshot, head: u64) -> u64 {
        let verified = self.backup("verify --key-file keys --from");
        let report: Value = serde_json::from_str(&verified.stdout).expect("the report is JSON");
        let blocks = report[0]["blocks"].as_u64().expect("the count is a number");
        let current = snapshot(&self.fixture.path("archive"));
        let mut base_backup_files = original.iter().filter(|(path, _)| is_in_folder(path, "files"));
        match verified.code {
            0 => assert!(
                blocks == head && base_backup_files.all(|(path, bytes)| current.get(path) == Some(bytes)),
                "{verified:#?}"
            ),
            _ => assert_names_damage(&verified),
        }
        blocks
    }

    fn check_with_random_damage(&self, foreign_archive: &Snapshot, random: &mut StdRng) {
        self.rebuild_archive(random);
        let root = self.fixture.path("archive");
        let original = snapshot(&root);
        println!("{:#?}", damage_randomly(&root, foreign_archive, random));
        let (intact_height, head) = (
            count_intact_prefix(&*self.block_reader(), &original, &snapshot(&root)),
            self.block_reader().head().0,
        );
        let restorable = self.check_verify(&original, head);
        assert!(restorable >= intact_height);
        self.check_new_node();
        self.check_restore(random.random_range(1..=TRANSFERS), restorable, random);

        for args in [
            "list --from",
            "status --from",
            "base-backups --from",
            "expire --from",
        ] {
            self.backup(args).json();
        }
        for args in [
            "name later --from",
            "unpack --recovery-key-file recovery-key --out unpacked --from",
            "bundle --key-file keys --to",
        ] {
            let output = self.backup(args);
            assert!(
                output.code == 0
                    || output.stderr.contains("ARC-00")
                    || output.stderr.contains("no base backup"),
                "{output:#?}"
            );
        }
        if let Ok(keys) = fs::read(self.fixture.path("unpacked/keys")) {
            assert!(keys == fs::read(self.fixture.path("keys")).expect("the key file is readable"));
            fs::remove_dir_all(self.fixture.path("unpacked")).expect("the directory is removed");
        }
        assert!(
            self.check_verify(&original, head) >= restorable,
            "a command reduced what can be restored"
        );
        self.check_restore(TRANSFERS, restorable, random);

        for args in [
            "create --dir data --to",
            "expire --remove-damaged --from",
            "bundle --key-file keys --to",
            "verify --key-file keys --from",
        ] {
            self.backup(args).json();
        }
        self.check_restore(TRANSFERS, head, random);
        assert!(self.check_new_node());
    }
}

fn parse_u64(text: &Value) -> u64 {
    text.as_str()
        .and_then(|text| text.parse().ok())
        .expect("the number parses")
}

#[track_caller]
fn assert_names_damage(output: &CommandOutput) {
    let codes = ["ARC-0003", "ARC-0004", "ARC-0008", "ARC-0009", "ARC-0010"];
    assert!(
        codes
            .iter()
            .any(|code| output.stderr.contains(code) || output.stdout.contains(code)),
        "{output:#?}"
    );
}

#[test]
#[ignore = "slow: runs the binary"]
fn every_command_gives_the_right_balances_or_names_the_damage() {
    let (ledger, foreign_archive) = (
        TestLedger::new(),
        snapshot(&ArchiveFixture::with_lost_node().path("archive")),
    );
    for seed in 0..std::env::var("SHANRAQ_SEEDS").map_or(5, |seeds| seeds.parse().expect("the number parses"))
    {
        println!("seed {seed}");
        ledger.check_with_random_damage(&foreign_archive, &mut StdRng::seed_from_u64(seed));
    }
}
