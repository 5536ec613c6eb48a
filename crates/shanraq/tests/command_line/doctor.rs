//! Tests `shanraq node doctor` against a standalone node.

use crate::support::doctor::Report;
use harness::node::{Node, serve_command};
use harness::wait::eventually;
use rollout::doctor::Check;
use std::fs;

#[test]
#[ignore = "slow: runs the binary"]
fn failures_are_found_on_every_shard_and_cannot_be_accepted() {
    let mut node = Node::temporary();
    let all_checks = Check::ALL.map(Check::as_str).join(",");
    let line = format!("node doctor --local --accept-unknown {all_checks}");
    let report = Report::of(&mut node.command(&line));
    assert_eq!(report.subjects("archive", "fail"), ["node"]);
    assert_eq!(report.subjects("clocks", "fail"), ["host"]);
    assert_eq!(report.subjects("flush_latency", "unknown"), ["node"]);
    node.run("node doctor --send-test-page")
        .assert_fails(1, &["--topology"]);
    node.run_ok("cluster shard add 1");
    eventually(|| {
        let report = Report::of(&mut node.command(&line));
        report.subjects("health", "fail").is_empty()
            && report.subjects("archive", "fail") == ["shard 0", "shard 1"]
            && report.subjects("key_provider", "pass") == ["shard 0", "shard 1"]
    });
    node.kill();
    assert_eq!(
        Report::of(&mut node.command(&line)).subjects("health", "fail"),
        ["node"]
    );
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_missing_second_archive_is_found() {
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name);
    fs::create_dir(path("first")).unwrap();
    let root = directory.path().display();
    let config = format!(
        "[archive]\nurl = 'file://{root}/first'\nallow_other_ledgers = true\n\
         [archive.second]\nurl = 'file://{root}/second'\n"
    );
    fs::write(path("node.toml"), config).unwrap();
    let node = Node::start(
        serve_command(&path("data"))
            .arg("--config")
            .arg(path("node.toml")),
    );
    eventually(|| node.run("node doctor").stdout.contains("second archive"));
    fs::create_dir(path("second")).unwrap();
    eventually(|| node.run("node doctor").stdout.contains("shanraq backup bundle"));
}
