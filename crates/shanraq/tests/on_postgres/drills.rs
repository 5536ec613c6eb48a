//! Tests archiving and restore drills on a cluster's writer with a PostgreSQL journal.

use crate::on_postgres::support::{Fixture, Payments as _, all_results_are};
use harness::binary::shanraq;
use harness::etcd::Servers;
use harness::wait::wait_for;
use serde_json::Value;

fn add_archive(fixture: &Fixture, extra_config: &str) {
    std::fs::create_dir(fixture.path("archive")).unwrap();
    let url = format!("file://{}", fixture.path("archive").display());
    let file = fixture.path("config.toml");
    let config = std::fs::read_to_string(&file).unwrap();
    std::fs::write(&file, format!("{config}[archive]\nurl = {url:?}\n{extra_config}")).unwrap();
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_member_joins_a_new_cluster_whose_only_block_is_archived() {
    let (fixture, etcd) = (Fixture::start(0), Servers::start(1));
    add_archive(&fixture, "");
    let _writer = fixture.serve_member_with_long_lease("a", &etcd.endpoints());
    wait_for("the first block is archived", || {
        let url = format!("file://{}", fixture.path("archive").display());
        let listed = shanraq()
            .args(["backup", "list", "--from", &url])
            .output()
            .unwrap();
        listed.status.success().then_some(())
    });
    let follower = fixture.serve_member("b", &etcd.endpoints());
    wait_for("the second member has that block", || {
        (crate::on_postgres::members::status(&follower)?["height"] == "1").then_some(())
    });
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_drill_restores_a_postgresql_ledger_next_to_its_writer() {
    let (fixture, etcd) = (Fixture::start(0), Servers::start(1));
    add_archive(&fixture, "[archive.drill]\nevery = \"2s\"\n");
    let node = fixture.serve_member("a", &etcd.endpoints());
    node.open_accounts();
    assert!(all_results_are(&node.pay(100..110), "created"));
    let (_, status) = node.try_request("GET", "/status", "", "").unwrap();
    wait_for("a drill has restored every block", || {
        let mut history = shanraq();
        history.args(["node", "drill", "history", "--json", "--dir"]);
        let output = history.arg(fixture.path("a")).output().unwrap();
        let drills: Vec<Value> = serde_json::from_slice(&output.stdout).unwrap();
        let is_complete = |drill: &&Value| drill["ok"] == true && drill["height"] == status["height"];
        drills.iter().find(is_complete).map(drop)
    });
}
