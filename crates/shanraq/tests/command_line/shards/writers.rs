//! Each shard has one writer, which catches up with shard 0 before it moves money.

use super::{Ids, send, with};
use crate::command_line::backups::ArchiveFixture;
use harness::binary::shanraq;
use harness::node::Node;
use harness::wait::eventually;
use serde_json::json;
use std::fs;
use std::process::Command;

pub(super) struct Processes {
    fixture: ArchiveFixture,
    first_address: String,
    pub(super) extra_config: String,
}

impl Processes {
    pub(super) fn new() -> Self {
        Self {
            fixture: ArchiveFixture::new(),
            first_address: harness::ports::address(),
            extra_config: String::new(),
        }
    }

    /// An original's directory is named by its shard's number. Only the original shard 0 keeps its address.
    pub(super) fn start(&self, shard: usize, directory: &str) -> Node {
        let Self {
            fixture,
            first_address,
            extra_config,
        } = self;
        let mut config = format!("{extra_config}[shard]\nnumber = {shard}\n");
        if shard > 0 {
            let keys = fixture.path("0/keys");
            config += &format!("first = [{first_address:?}]\n[node]\nkey_file = {keys:?}\n");
        }
        if directory.parse::<usize>().is_ok() {
            config += &format!("[archive]\nurl = {:?}\n", fixture.url());
        } else {
            let _ = fs::remove_file(fixture.path(directory).join("was-archived"));
        }
        fs::write(fixture.path("node.toml"), config).unwrap();
        let address = if directory == "0" {
            first_address.clone()
        } else {
            harness::ports::address()
        };
        let mut serve = shanraq();
        serve
            .args(["serve", "--json", "--listen", &address, "--config"])
            .arg(fixture.path("node.toml"));
        serve.arg("--dir").arg(fixture.path(directory));
        Node::start_with_log(&mut serve, &fixture.path(&format!("{directory}.log")))
    }

    fn copy(&self, from: &str, to: &str) {
        let paths = [self.fixture.path(from), self.fixture.path(to)];
        assert!(
            Command::new("cp")
                .arg("-a")
                .args(paths)
                .status()
                .unwrap()
                .success()
        );
    }
}

#[test]
#[ignore = "slow: runs the binary"]
fn copies_are_refused_and_the_original_restarts_at_a_new_address() {
    let bank = Processes::new();
    let (first, second, _third) = (bank.start(0, "0"), bank.start(1, "1"), bank.start(2, "2"));
    let ids = Ids::grow(&first);
    bank.copy("0/keys", "keys");
    let now = jiff::Timestamp::now().to_string();
    eventually(|| bank.fixture.restore("test", &["--test", "--at", &now]).code == 0);
    drop(second);
    bank.copy("1", "copy1");
    // This one stands for a clone of the whole disk.
    bank.copy("1", "clone1");
    fs::remove_file(bank.fixture.path("clone1/shard-origin")).unwrap();
    let second = bank.start(1, "1");
    let pay = |node: &Node, number, route| send(node, "", &[ids.transfer(number, route, 1)]).remove(0);
    eventually(|| matches!(&*pay(&second, 10, [1, 0]), "created" | "exists"));

    for (number, directory) in [(11, "test/shards/1"), (12, "copy1"), (13, "clone1")] {
        let copy = bank.start(1, directory);
        assert_eq!(pay(&copy, number, [1, 0]), "API-0010", "{directory}");
        eventually(|| {
            let list = first.run("cluster shard list");
            list.code == 2 && list.stdout.contains(&format!("REFUSED {}", copy.address))
        });
        assert_eq!(pay(&first, number, [1, 0]), "created", "{directory}");
        eventually(|| {
            !first
                .get_text("/metrics")
                .contains("shanraq_shard_refused_processes 0")
        });
    }
    drop(first);
    bank.copy("0", "copy0");
    for directory in ["test", "copy0"] {
        assert_eq!(
            pay(&bank.start(0, directory), 14, [0, 1]),
            "API-0010",
            "{directory}"
        );
    }
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_returning_shard_moves_no_money_before_it_has_the_changes_of_shard_0() {
    let bank = Processes::new();
    let (first, second, _third) = (bank.start(0, "0"), bank.start(1, "1"), bank.start(2, "2"));
    let ids = Ids::grow(&first);
    let payee = json!({ "id": ids.on(1, 2), "ledger": 1, "code": 1 });
    first.post("/v1/accounts", &json!({ "accounts": [payee] }).to_string());
    drop(second);

    first.run_ok(&format!("account freeze {} --reason order", ids.on(0, 1)));
    assert_eq!(send(&first, "", &[ids.transfer(100, [2, 0], 1)]), ["compliance"]);

    drop(first);
    let second = bank.start(1, "1");
    let local = [with(
        ids.transfer(10, [1, 1], 1),
        &json!({ "credit_account_id": ids.on(1, 2) }),
    )];
    assert_eq!(send(&second, "", &local), ["API-0010"]);
    let _first = bank.start(0, "0");
    eventually(|| send(&second, "", &local) == ["created"]);
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_disk_clone_of_shard_0_stops_whether_it_starts_before_or_after_the_original() {
    let bank = Processes::new();
    let (first, _second, _third) = (bank.start(0, "0"), bank.start(1, "1"), bank.start(2, "2"));
    let ids = Ids::grow(&first);
    eventually(|| bank.fixture.path("0/shard-peers").exists());
    drop(first);
    for clone in ["early", "late"] {
        bank.copy("0", clone);
        fs::remove_file(bank.fixture.path(&format!("{clone}/shard-origin"))).unwrap();
    }
    let is_refused = |node: &Node| {
        node.get_text("/metrics")
            .contains("shanraq_shard_refused_processes 1")
    };
    let early = bank.start(0, "early");
    let first = bank.start(0, "0");
    eventually(|| is_refused(&early));
    assert!(is_refused(&bank.start(0, "late")));
    eventually(|| {
        matches!(
            &*send(&first, "", &[ids.transfer(10, [0, 1], 1)])[0],
            "created" | "exists"
        )
    });
    drop(first);
    assert!(is_refused(&bank.start(0, "late")));
}

#[test]
#[ignore = "slow: runs the binary"]
fn outdated_clones_are_refused_after_all_shards_have_restarted() {
    let bank = Processes::new();
    let path = |directory: &str, file: &str| bank.fixture.path(directory).join(file);
    let (first, second) = (bank.start(0, "0"), bank.start(1, "1"));
    harness::environment::add_shards(&first, 2);
    drop((first, second));
    for (original, clone) in [("0", "clone0"), ("1", "clone1")] {
        bank.copy(original, clone);
        fs::remove_file(path(clone, "shard-origin")).unwrap();
        // Any mark that appears now is one of the next writers.
        let _ = fs::remove_file(path(original, "shard-marks"));
    }
    let originals = [bank.start(0, "0"), bank.start(1, "1")];
    for (directory, peer) in [("0", "1"), ("1", "0")] {
        eventually(|| {
            let bytes = fs::read(path(directory, "shard-marks")).unwrap_or_default();
            let marks: serde_json::Value = serde_json::from_slice(&bytes).unwrap_or_default();
            marks[peer]["height"].as_u64() > marks[peer]["start_height"].as_u64()
        });
    }
    drop(originals);

    let is_refused = |node: &Node| {
        node.get_text("/metrics")
            .contains("shanraq_shard_refused_processes 1")
    };
    let (first, clone) = (bank.start(0, "0"), bank.start(1, "clone1"));
    eventually(|| is_refused(&clone));
    drop((first, clone));

    fs::remove_dir_all(bank.fixture.path("0")).unwrap();
    bank.copy("clone0", "0");
    // The archive would reveal the missing blocks too.
    fs::remove_dir_all(bank.fixture.path("archive")).unwrap();
    fs::create_dir(bank.fixture.path("archive")).unwrap();
    for shard in ["0", "1"] {
        let _ = fs::remove_file(bank.fixture.path(shard).join("was-archived"));
    }
    let (clone, second) = (bank.start(0, "0"), bank.start(1, "1"));
    eventually(|| is_refused(&clone));
    assert!(!is_refused(&second));
}
