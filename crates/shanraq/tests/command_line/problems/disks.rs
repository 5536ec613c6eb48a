//! Tests that a node says so when a disk hangs, is unmounted or damages the index.

use super::Scene;
use crate::command_line::damage::list_files;
use crate::on_postgres::support::Payments as _;
use harness::binary::{CommandOutput, run_checked};
use harness::deadlines::wait_for_exit;
use harness::wait::eventually;
use serde_json::{Value, json};
use std::fs;
use std::process::{Command, Stdio};
use std::time::Duration;

#[test]
#[ignore = "needs root, to trace the node"]
fn a_node_whose_syncs_are_held_up_by_root_leaves_the_pool_until_they_return() {
    let scene = Scene::start("");
    let mut tracer = Command::new("strace")
        .args([
            "-f",
            "-e",
            "trace=fdatasync",
            "-e",
            "inject=fdatasync:delay_enter=600s",
            "-p",
        ])
        .arg(scene.node.child.id().to_string())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let impatient = scene.node.with_timeout(Duration::from_secs(2));
    let unanswered = (5..50_000)
        .find(|&id| impatient.try_pay(id..id + 1).is_none())
        .unwrap();
    let readiness = || scene.node.send("GET", "/readyz", "", "").unwrap().0;
    eventually(|| scene.node.has_problem("NOD-0056"));
    assert_eq!(readiness(), 503);

    tracer.kill().unwrap();
    tracer.wait().unwrap();
    eventually(|| readiness() == 200 && !scene.node.has_problem("NOD-0056"));
    scene.node.pay(unanswered..unanswered + 1);
    assert_eq!(scene.node.credited_total(), (unanswered * 5).to_string());
}

#[test]
#[ignore = "needs root, to mount"]
fn nothing_is_archived_into_a_mount_point_that_was_uncovered_by_root() {
    let mut scene = Scene::start("");
    eventually(|| fs::metadata(scene.files.path("data/was-archived")).unwrap().len() > 0);
    scene.node.kill();
    let script = r#"mv archive volume && mkdir archive && mount --bind volume archive && exec "$0" serve --json --listen 127.0.0.1:0 --dir data --config node.toml"#;
    let mut serve = harness::binary::isolated("unshare");
    serve.args(["--mount", "sh", "-ec", script, harness::binary::path()]);
    scene.node = harness::node::Node::start(serve.current_dir(scene.files.path("")));
    let beside_node = |args: &[&str]| {
        let pid = scene.node.child.id().to_string();
        run_checked(
            Command::new("nsenter")
                .args(["--mount", "--wd", "--target", &pid])
                .args(args),
        );
    };
    let [volume, archive] = ["volume", "archive"].map(|it| scene.files.path(it).display().to_string());
    let is_archived =
        || scene.node.get("/v1/backups")["archive"]["height"] == scene.node.get("/status")["height"];
    eventually(is_archived);

    beside_node(&["umount", "--lazy", &archive]);
    scene.node.pay(5..6);
    eventually(|| scene.node.has_problem("NOD-0048"));
    assert_eq!(fs::read_dir(&archive).unwrap().count(), 0);
    let mut restart = harness::node::serve_command(&scene.files.path("data"));
    CommandOutput::capture(restart.arg("--config").arg(scene.files.path("node.toml")))
        .assert_fails(1, &["is empty now"]);
    beside_node(&["mount", "--bind", &volume, &archive]);
    eventually(|| is_archived() && !scene.node.has_problem("NOD-0048"));
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_stop_fails_if_it_leaves_blocks_of_any_shard_unarchived() {
    for folder in ["archive", "archive/shards"] {
        let mut scene = Scene::start("");
        let id = harness::environment::add_shards(&scene.node, 2)[1] + 1;
        eventually(|| scene.files.path("archive/shards/1").exists());
        scene.take_away(folder);
        scene
            .node
            .run_ok(&format!("account create --id {id} --ledger 1 --code 1"));
        scene.node.signal("TERM");
        assert_eq!(wait_for_exit(&mut scene.node.child).code(), Some(1), "{folder}");
    }
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_read_that_finds_the_index_damaged_names_a_remedy_that_works() {
    let config = "[node]\nindex_flush_rows = 4096\n";
    let mut scene = Scene::start(config);
    for first in [100, 4_100, 8_100] {
        scene.node.pay(first..first + 4_000);
    }
    let ids = json!({ "ids": Vec::from_iter(100..4_100) });
    let look_up =
        |scene: &Scene| -> (u16, Value) { scene.node.request("", "POST", "/v1/transfers/lookup", &ids) };
    let pages = |scene: &Scene| {
        let files = list_files(&scene.files.path("data/history")).into_iter();
        files.filter(|it| it.extension().is_some_and(|it| it == "pages"))
    };
    scene.node.signal("TERM");
    wait_for_exit(&mut scene.node.child);
    scene.node = super::serve(&scene.files, "data", config);
    for path in pages(&scene) {
        fs::write(&path, vec![1; fs::read(&path).unwrap().len()]).unwrap();
    }
    assert_eq!(look_up(&scene).0, 500);
    assert!(scene.node.has_problem("NOD-0057"));

    scene.node.kill();
    fs::remove_dir_all(scene.files.path("data/history")).unwrap();
    scene.restart(config);
    assert_eq!(look_up(&scene).0, 200);
    assert!(!scene.node.has_problem("NOD-0057"));
}
