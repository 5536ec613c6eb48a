//! Tests that a drill restores next to the running ledger and reports whether recovery would work.

use crate::command_line::backups::ArchiveFixture;
use harness::binary::{CommandOutput, shanraq};
use harness::environment::add_shards;
use harness::files::copy_directory;
use harness::node::Node;
use harness::wait::wait_until;
use serde_json::Value;
use std::fs;
use std::time::{Duration, Instant};

/// Runs a `drill` subcommand manually.
fn drill(fixture: &ArchiveFixture, action: &str, directory: &str) -> CommandOutput {
    let mut drill = shanraq();
    drill.args(["node", "drill", action, "--json", "--config"]);
    drill.arg(fixture.path("node.toml")).arg("--dir");
    CommandOutput::capture(drill.arg(fixture.path(directory)))
}

fn has_scratch_directory(fixture: &ArchiveFixture) -> bool {
    fixture.path("data/shanraq-drill.tmp").exists()
}

fn metric(node: &Node, name: &str) -> f64 {
    let text = node.get_text("/metrics");
    let mut lines = text.lines();
    let value = lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    value
        .expect("the metric exists")
        .parse()
        .expect("the number parses")
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_node_runs_scheduled_drills_successfully() {
    let fixture = ArchiveFixture::new();
    let node = fixture.serve_with("data", "[archive.drill]\nevery = \"1s\"\n");
    node.run_ok("account create --id 1 --ledger 1 --code 1");
    fixture.wait_for_archive(&node);
    let height = node.get("/status")["height"].clone();
    let started = Instant::now();
    let passed_drill = loop {
        let drills = drill(&fixture, "history", "data").json();
        let mut drills = drills
            .as_array()
            .expect("the output is an array")
            .clone()
            .into_iter();
        // The first drill may have run before anything was archived.
        if let Some(passed_drill) = drills.find(|it| it["ok"] == true && it["height"] == height) {
            break passed_drill;
        }
        assert!(started.elapsed() < Duration::from_secs(60), "{drills:?}");
    };
    assert_eq!(passed_drill["missing_blocks"], 0, "{passed_drill}");
    while metric(&node, "shanraq_drill_last_success_timestamp_seconds") < 1.0 {
        assert!(started.elapsed() < Duration::from_secs(60));
    }
    assert!(metric(&node, "shanraq_drill_seconds") > 0.0);
    drop(node);

    // A drill that was interrupted when the node stopped is cleaned up.
    let started = Instant::now();
    let manual_drill = loop {
        let output = drill(&fixture, "run", "data");
        if !output.stderr.contains("another drill is running") {
            break output.json();
        }
        assert!(started.elapsed() < Duration::from_secs(60), "{output:?}");
    };
    assert_eq!(
        (&manual_drill[0]["ok"], has_scratch_directory(&fixture)),
        (&Value::Bool(true), false)
    );
    let drills = drill(&fixture, "history", "data").json();
    assert_eq!(
        drills.as_array().expect("the output is an array").last(),
        Some(&manual_drill[0])
    );
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_ledger_that_diverged_from_its_archive_fails_the_drill() {
    let fixture = ArchiveFixture::new();
    let node = fixture.serve("data");
    node.run_ok("account create --id 1 --ledger 1 --code 1");
    fixture.wait_for_archive(&node);
    drop(node);
    copy_directory(&fixture.path("data"), &fixture.path("earlier"));
    std::fs::remove_file(fixture.path("earlier/was-archived")).unwrap();
    let node = fixture.serve("data");
    node.run_ok("account create --id 2 --ledger 1 --code 1");
    fixture.wait_for_archive(&node);
    drop(node);
    assert_eq!(drill(&fixture, "run", "data").json()[0]["ok"], true);

    // A disk rolled back to an old copy: its ledger first has fewer blocks than the archive, then different
    // ones.
    for _ in 0..2 {
        let output = drill(&fixture, "run", "earlier");
        assert_eq!(output.code, 2, "{output:?}");
        assert!(
            output
                .stdout
                .contains("differs between the live ledger and the archive"),
            "{output:?}"
        );
        let node = Node::start_in(&fixture.path("earlier"));
        for id in 3..9 {
            node.run_ok(&format!("account create --id {id} --ledger 1 --code 1"));
        }
    }
    let drills = drill(&fixture, "history", "earlier").json();
    assert!(
        drills
            .as_array()
            .expect("the output is an array")
            .iter()
            .all(|it| it["ok"] == false)
    );
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_drill_that_cannot_run_reports_and_records_the_reason() {
    let fixture = ArchiveFixture::new();
    let node = fixture.serve("data");
    node.run_ok("account create --id 1 --ledger 1 --code 1");
    fixture.wait_for_archive(&node);
    drop(node);
    let file = fixture.path("node.toml");
    let config = fs::read_to_string(&file).expect("the file is readable");
    fs::write(
        &file,
        format!("[node]\ndisk_reserve_bytes = {}\n{config}", i64::MAX),
    )
    .expect("the file is written");
    drill(&fixture, "run", "data").assert_fails(1, &["a drill needs", "archive.drill.directory"]);
    fs::write(
        &file,
        format!("{config}[archive.drill]\nevery = \"1d\"\ndirectory = \"/not/there\"\n"),
    )
    .expect("the file is written");
    drill(&fixture, "run", "data").assert_fails(1, &["archive.drill.directory", "/not/there"]);
    fs::write(&file, "").expect("the file is written");
    drill(&fixture, "run", "data").assert_fails(1, &["archive", "no [archive] table"]);
    let drills = drill(&fixture, "history", "data").json();
    let problem = drills[0]["problem"].as_str().expect("the field is a string");
    assert!(problem.contains("a drill needs"), "{drills}");
    assert!(!has_scratch_directory(&fixture));

    fs::write(&file, config).expect("the file is written");
    let node = fixture.serve("data");
    let reports = |line: &str| wait_until(line, || node.get_text("/metrics").lines().any(|it| it == line));
    reports("shanraq_drill_failed 1");
    assert_eq!(drill(&fixture, "run", "data").code, 0);
    reports("shanraq_drill_failed 0");
    drop(node);

    let object = crate::command_line::damage::list_files(&fixture.path("archive")).swap_remove(0);
    let mut bytes = fs::read(&object).expect("the object is readable");
    *bytes.last_mut().expect("the object is not empty") ^= 1;
    fs::write(&object, bytes).expect("the object is written");
    let output = drill(&fixture, "run", "data");
    assert_eq!(output.code, 2, "a damaged archive fails the drill: {output:?}");
}

#[test]
#[ignore = "slow: runs the binary"]
fn the_setup_checklist_drills_every_shard() {
    let fixture = ArchiveFixture::new();
    let node = fixture.serve_with("data", "");
    add_shards(&node, 2);
    let headers = "content-type: application/x-www-form-urlencoded\nsec-fetch-site: same-origin";
    // A drill fails until its shard has archived something.
    wait_until("the backup step is done", || {
        let page = node.get_text("/console/setup");
        let is_done = page.contains(">Done<");
        if !is_done && !page.contains("data-poll") {
            node.send("POST", "/console/setup/drill", headers, "step=backup")
                .expect("the node responds");
        }
        is_done
    });
    let (_, backups) = node
        .try_request("GET", "/v1/backups", "shanraq-shard: 1", "")
        .expect("the node responds");
    assert_eq!(backups["drills"][0]["passed"], true, "{backups}");
}
