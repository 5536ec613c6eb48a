//! Tests that nodes, restores and drills start from a base backup, and do without an unusable one.

use crate::command_line::backups::ArchiveFixture;
use crate::command_line::damage::list_files;
use harness::binary::{CommandOutput, shanraq};
use harness::node::Node;
use harness::wait::eventually;
use std::cell::Cell;
use std::fs;

/// A stopped ledger in which every transfer credits 1 to account 2.
struct Ledger {
    fixture: ArchiveFixture,
    transfers: Cell<u32>,
}

impl Ledger {
    fn with_base_backup() -> Self {
        let ledger = Self {
            fixture: ArchiveFixture::new(),
            transfers: Cell::new(0),
        };
        let config = "[node]\nsnapshot_rows = 1\nindex_flush_rows = 1\n";
        fs::write(ledger.fixture.path("unarchived.toml"), config).unwrap();
        let node = ledger.serve_without_archive();
        for id in [1, 2] {
            node.run_ok(&format!("account create --id {id} --ledger 1 --code 1"));
        }
        drop(node);
        ledger.fixture.keep_keys();
        eventually(|| {
            ledger.book();
            ledger.back_up()
        });
        ledger
    }

    fn run(&self, line: &str) -> CommandOutput {
        CommandOutput::capture(shanraq().args(line.split(' ')).current_dir(self.fixture.path("")))
    }

    /// This node neither stores nor expires base backups.
    fn serve_without_archive(&self) -> Node {
        let line = "serve --json --listen 127.0.0.1:0 --config unarchived.toml --dir data";
        Node::start(shanraq().args(line.split(' ')).current_dir(self.fixture.path("")))
    }

    fn book(&self) {
        let node = self.serve_without_archive();
        for _ in 0..6 {
            let id = self.transfers.get() + 1;
            self.transfers.set(id);
            node.run_ok(&format!(
                "transfer create --id {id} --debit 1 --credit 2 --ledger 1 --code 1 --amount 1"
            ));
        }
    }

    fn back_up(&self) -> bool {
        let line = format!("backup create --json --dir data --to {}", self.fixture.url());
        self.run(&line).json()[0]["point"].is_string()
    }

    /// Starts a node and checks its ledger. Returns its log.
    fn start(&self, directory: &str) -> String {
        let node = self.fixture.serve(directory);
        assert_eq!(
            node.get("/v1/accounts/2")["credits_posted"],
            self.transfers.get().to_string()
        );
        node.run_ok("transfer get 1");
        let log = || fs::read_to_string(self.fixture.path("log")).unwrap();
        eventually(|| log().contains("there is no administrator"));
        log()
    }

    /// Stores a backup with correct checksums of an index that was already damaged.
    fn back_up_damaged_index(&self) {
        for file in list_files(&self.fixture.path("data/history")) {
            let mut bytes = fs::read(&file).unwrap();
            if file.extension().is_some_and(|it| it == "pages") && !bytes.is_empty() {
                bytes[0] ^= 1;
                fs::write(file, bytes).unwrap();
            }
        }
        assert!(self.back_up());
    }
}

const STARTED_FROM_BACKUP: &str = "starting from a base backup";

#[test]
#[ignore = "slow: runs the binary"]
fn a_node_repairs_itself_from_the_newest_usable_backup_or_from_its_journal() {
    let ledger = Ledger::with_base_backup();
    let path = |name: &str| ledger.fixture.path(name);
    ledger.book();
    ledger.back_up_damaged_index();
    fs::remove_dir_all(path("data/snapshots")).unwrap();
    let check = format!("{} earlier-check\n", jiff::Timestamp::now().as_second());
    fs::write(path("data/base-backup-checks"), &check).unwrap();
    let log = ledger.start("data");
    let checks = fs::read_to_string(path("data/base-backup-checks")).unwrap_or_default();
    assert!(!checks.contains(&check), "the files are read back again");
    assert!(
        log.contains("is unusable") && log.contains(STARTED_FROM_BACKUP),
        "{log}"
    );

    // What a kill before the last step of an installation leaves.
    fs::create_dir(path("data/base-backup.tmp")).unwrap();
    fs::rename(
        path("data/history/MANIFEST"),
        path("data/base-backup.tmp/MANIFEST"),
    )
    .unwrap();
    assert!(ledger.start("data").contains(STARTED_FROM_BACKUP));
    assert!(!path("data/base-backup.tmp").exists());

    fs::remove_dir_all(path("data/history")).unwrap();
    fs::remove_dir_all(path("archive")).unwrap();
    assert!(!ledger.start("data").contains(STARTED_FROM_BACKUP));
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_restore_from_a_base_backup_equals_a_full_replay() {
    let ledger = Ledger::with_base_backup();
    let fixture = &ledger.fixture;
    let fast = fixture.restore("fast", &["--test"]).json();
    let full = fixture.restore("full", &["--full-replay"]).json();
    assert_eq!(fast[0]["hash"], full[0]["hash"]);
    assert!(fixture.path("fast/history/MANIFEST").exists() && !fixture.path("full/history").exists());
    assert_eq!(ledger.run("node verify --dir fast").code, 0);
    assert!(!ledger.start("full").contains(STARTED_FROM_BACKUP));
    assert!(!fixture.path("full/full-replay").exists());
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_drill_continues_from_the_last_verified_backup_and_reports_an_unusable_one() {
    let ledger = Ledger::with_base_backup();
    let config = format!("[archive]\nurl = {:?}\n", ledger.fixture.url());
    fs::write(ledger.fixture.path("node.toml"), config).unwrap();
    let drill = |options: &str| {
        ledger.run(&format!(
            "node drill run --json --config node.toml --dir data{options}"
        ))
    };
    assert!(drill("").json()[0]["continued_from"].is_null());
    ledger.book();
    assert!(ledger.back_up());
    assert!(drill("").json()[0]["continued_from"].is_string());
    assert!(drill(" --full-replay").json()[0]["continued_from"].is_null());
    ledger.back_up_damaged_index();
    let failed = drill("");
    assert!(
        failed.code == 2 && failed.stdout.contains("is unusable"),
        "{failed:?}"
    );
}
