//! Shards with a process each: what works while one is down, and what happens to one that is rolled back.

use super::{Ids, send};
use crate::command_line::backups::ArchiveFixture;
use harness::binary::shanraq;
use harness::node::Node;
use harness::wait::eventually;
use serde_json::Value;
use std::fs;
use std::process::Command;

#[test]
#[ignore = "slow: runs the binary"]
fn other_shards_work_while_one_is_down_and_a_rolled_back_shard_stops() {
    let fixture = ArchiveFixture::new();
    let addresses = [(); 3].map(|()| harness::ports::address());
    let start = |shard: usize, directory: &str| {
        let mut config = format!("[shard]\nnumber = {shard}\n");
        if shard > 0 {
            config += &format!(
                "first = [{:?}]\n[node]\nkey_file = {:?}\n",
                addresses[0],
                fixture.path("0/keys")
            );
        }
        // The archive would keep the old copy from starting. Without it, only the other shards can notice the rollback.
        if directory != "old" {
            config += &format!("[archive]\nurl = {:?}\n", fixture.url());
        } else {
            let _ = fs::remove_file(fixture.path(directory).join("was-archived"));
        }
        fs::write(fixture.path("node.toml"), config).unwrap();
        let mut serve = shanraq();
        serve
            .args(["serve", "--json", "--listen", &addresses[shard], "--config"])
            .arg(fixture.path("node.toml"));
        Node::start_with_log(
            serve.arg("--dir").arg(fixture.path(directory)),
            &fixture.path(&format!("{directory}.log")),
        )
    };
    let (first, second, third) = (start(0, "0"), start(1, "1"), start(2, "2"));
    let ids = Ids::grow(&first);
    first.run_ok("ledger describe --ledger 1 --currency EUR");
    fs::copy(fixture.path("0/keys"), fixture.path("keys")).unwrap();
    let pay = |node: &Node, number, route| {
        eventually(|| {
            matches!(
                &*send(node, "", &[ids.transfer(number, route, 1)])[0],
                "created" | "exists"
            )
        });
    };
    pay(&second, 10, [1, 2]);

    drop(first);
    pay(&second, 11, [1, 2]);
    let statement = format!(
        "/v1/accounts/{}/statement?format=json&from=2020-01-01&to=2100-01-01",
        ids.on(1, 1)
    );
    second.get(&statement);
    let (status, error) = second.request("", "GET", "/v1/ledgers/1/trial-balance", &Value::Null);
    assert!(
        status == 503 && error["detail"].to_string().contains("shard 0"),
        "{error}"
    );
    eventually(|| {
        let _ = fs::remove_dir_all(fixture.path("restored"));
        fixture
            .restore("restored", &["--test"])
            .stderr
            .contains("the writes of shard 1 from")
    });

    let (keys, list) = (fixture.path("keys"), fixture.path("list"));
    let from = format!("--from {}/shards/1 --key-file {}", fixture.url(), keys.display());
    second.run_ok(&format!(
        "backup restore {from} --height 1 --discarded {}",
        list.display()
    ));
    assert!(fs::read_to_string(list).unwrap().contains(&ids.on(1, 10)));

    let first = start(0, "0");
    drop(third);
    assert!(
        Command::new("cp")
            .arg("-a")
            .args([fixture.path("2"), fixture.path("old")])
            .status()
            .unwrap()
            .success()
    );
    let third = start(2, "2");
    pay(&third, 12, [2, 1]);
    // Without the marks and the directory's origin, only the channels show that this is a copy.
    let forget_marks = || {
        for directory in ["0", "1", "2", "old"] {
            let _ = fs::remove_file(fixture.path(directory).join("shard-marks"));
        }
    };
    drop((first, second, third));
    forget_marks();
    fs::remove_file(fixture.path("old/shard-origin")).unwrap();
    let first = start(0, "0");
    let second = start(1, "1");
    let rolled_back = start(2, "old");
    eventually(|| {
        rolled_back
            .get_text("/metrics")
            .contains("shanraq_shard_stopped_channels 2")
    });
    assert_eq!(
        send(&rolled_back, "", &[ids.transfer(13, [2, 0], 1)]),
        ["API-0010"]
    );
    assert_eq!(
        first
            .request("", "GET", "/v1/ledgers/1/trial-balance", &Value::Null)
            .0,
        503
    );
    assert_eq!(first.run("cluster shard list").code, 2);

    drop((first, second, rolled_back));
    forget_marks();
    let first = start(0, "0");
    let _second = start(1, "1");
    let third = start(2, "2");
    pay(&third, 13, [2, 1]);
    eventually(|| first.run("cluster shard list").code == 0);
}
