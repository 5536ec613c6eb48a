//! Wrong clocks, outages and outdated key files of shards are reported, and the console places accounts by weight.

use super::{Ids, send};
use harness::binary::shanraq;
use harness::node::Node;
use harness::wait::eventually;
use std::fs::{self, File};
use std::path::PathBuf;
use std::process::Command;

/// One process for each shard. The added ones read a copy of the key file.
struct Processes {
    directory: tempfile::TempDir,
    addresses: [String; 3],
}

impl Processes {
    fn start() -> (Self, [Node; 3], Ids) {
        let bank = Self {
            directory: tempfile::tempdir().unwrap(),
            addresses: [(); 3].map(|()| harness::ports::address()),
        };
        let first = Node::start(&mut bank.serve(0));
        bank.copy_keys();
        let nodes = [
            first,
            Node::start(&mut bank.serve(1)),
            Node::start(&mut bank.serve(2)),
        ];
        let ids = Ids::grow(&nodes[0]);
        (bank, nodes, ids)
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    fn copy_keys(&self) {
        fs::copy(self.path("0/keys"), self.path("keys.new")).unwrap();
        fs::rename(self.path("keys.new"), self.path("keys")).unwrap();
    }

    fn serve(&self, shard: usize) -> Command {
        let mut config = format!("[shard]\nnumber = {shard}\n");
        if shard > 0 {
            let (first, keys) = (&self.addresses[0], self.path("keys"));
            config += &format!("first = [{first:?}]\n[node]\nkey_file = {keys:?}\n");
        }
        fs::write(self.path("node.toml"), config).unwrap();
        let mut serve = shanraq();
        serve.args(["serve", "--json", "--listen", &self.addresses[shard]]);
        serve.arg("--config").arg(self.path("node.toml"));
        serve.arg("--dir").arg(self.path(&shard.to_string()));
        serve.stderr(File::create(self.path(&format!("{shard}.log"))).unwrap());
        serve
    }

    fn serve_with_clock(&self, shard: usize, offset: &str) -> Command {
        let mut serve = self.serve(shard);
        harness::clock::shift(&mut serve, offset);
        serve
    }
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_wrong_clock_is_refused_at_the_start_or_named_in_the_list() {
    let (bank, mut nodes, ids) = Processes::start();
    eventually(|| bank.path("0/shard-peers").exists());
    for (number, shard, offset) in [(10, 1, "+8h"), (11, 1, "-8h"), (12, 0, "+8h")] {
        nodes[shard].kill();
        let mut refused = bank.serve_with_clock(shard, offset).spawn().unwrap();
        eventually(|| refused.try_wait().unwrap().is_some());
        assert!(!refused.wait().unwrap().success());
        let log = fs::read_to_string(bank.path(&format!("{shard}.log"))).unwrap();
        assert!(log.contains("NOD-0035"), "{log}");
        nodes[shard] = Node::start(&mut bank.serve(shard));
        eventually(|| nodes[0].run("cluster shard list").code == 0);
        assert_eq!(
            send(&nodes[0], "", &[ids.transfer(number, [0, 1], 1)]),
            ["created"]
        );
    }

    // The first shard to start has no clock to compare with.
    drop(nodes);
    let mut skewed = Node::start(&mut bank.serve_with_clock(1, "+8h"));
    eventually(|| skewed.send("GET", "/healthz", "", "").is_some());
    // Unlike a kill, a shutdown waits for the term's first entry.
    skewed.signal("TERM");
    skewed.child.wait().unwrap();
    let nodes = [0, 1, 2].map(|shard| Node::start(&mut bank.serve(shard)));
    eventually(|| {
        let list = nodes[0].run("cluster shard list");
        list.code == 2 && list.stdout.contains("NOD-0035")
    });
}

#[test]
#[ignore = "slow: runs the binary"]
fn key_commands_and_the_overview_cover_every_shard() {
    let (bank, [first, second, _third], ids) = Processes::start();
    let key_file = bank.path("0/keys");
    let keys = |action: &str| format!("node keys {action} --key-file {}", key_file.display());
    eventually(|| first.run(&keys("status")).code == 0);
    first
        .run(&keys("rotate --within-seconds 1"))
        .assert_fails(1, &["KEY-0010"]);
    eventually(|| {
        let status = first.run(&keys("status"));
        status.code == 2 && status.stdout.contains("shard 1")
    });
    assert_eq!(send(&first, "", &[ids.transfer(10, [0, 1], 1)]), ["created"]);

    let mut rotation = first.command(&keys("rotate")).spawn().unwrap();
    eventually(|| {
        bank.copy_keys();
        rotation.try_wait().unwrap().is_some()
    });
    assert!(rotation.wait().unwrap().success());
    assert_eq!(send(&first, "", &[ids.transfer(11, [0, 1], 1)]), ["created"]);

    let names_a_shard = || {
        first
            .get_text("/console/live")
            .contains("/console/cluster#shards")
    };
    eventually(|| !names_a_shard());
    drop(second);
    eventually(names_a_shard);
    eventually(|| first.run(&keys("status")).code == 2);
    first
        .run(&keys("rotate"))
        .assert_fails(1, &["KEY-0011", "shard 1"]);
}

#[test]
#[ignore = "slow: runs the binary"]
fn the_console_places_a_new_account_by_weight_and_a_submitted_form_keeps_its_id() {
    let node = Node::temporary();
    let ids = Ids::grow(&node);
    let id_in = |page: &str| -> u128 {
        let (_, rest) = page
            .split_once("name=\"id\" value=\"")
            .expect("the form has an id");
        rest.split('"').next().unwrap().parse().unwrap()
    };
    node.run_ok("cluster shard weight 0 0");
    node.run_ok("cluster shard weight 1 0");
    let id = id_in(&node.get_text("/console/accounts/new"));
    assert_eq!(id >> 88, ids.0[2] >> 88);

    node.run_ok("cluster shard weight 1 1");
    node.run_ok("cluster shard weight 2 0");
    let headers = format!(
        "content-type: application/x-www-form-urlencoded\nsec-fetch-site: same-origin\norigin: http://{}",
        node.address
    );
    let form = format!("id={id}&step=preview&code=1&ledger=new&number=7&scale=2&currency=EUR");
    let (_, page) = node
        .send("POST", "/console/accounts/new", &headers, &form)
        .unwrap();
    assert_eq!(id_in(&String::from_utf8(page).unwrap()), id);
}
