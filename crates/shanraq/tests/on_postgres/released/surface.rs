//! Checks that the commands and flags of the last release, and the routes and metrics of every release, still exist
//! or have an upgrade step.

use super::{Release, items, text};
use harness::binary::{CommandOutput, shanraq};
use harness::client::Client;
use serde_json::Value;
use std::collections::BTreeSet;

fn changes_since(version: &str) -> String {
    let changelog =
        std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../../CHANGELOG.md")).unwrap();
    let (changes, _) = changelog.split_once(&format!("\n## {version}\n")).unwrap();
    changes.to_owned()
}

#[test]
#[ignore = "slow: runs the binary"]
fn every_command_and_flag_of_the_last_release_exists_or_has_an_upgrade_step() {
    let surface = Release("03a8c76f").read_json("surface.json");
    let changes = changes_since(text(&surface["version"]));
    for (command, flags) in surface["commands"].as_object().unwrap() {
        let help = CommandOutput::capture(shanraq().args(command.split_whitespace()).arg("--help"));
        assert_eq!(help.code, 0, "shanraq {command}: {}", help.stderr);
        // Only an option's own line has its long name in this column.
        let lines = help.stdout.lines();
        let listed: BTreeSet<&str> = lines
            .filter(|line| line.starts_with("      --") || line.starts_with("  -"))
            .filter_map(|line| line.get(6..)?.split(' ').next())
            .collect();
        for flag in items(flags).iter().map(text) {
            let has_step = changes
                .lines()
                .any(|line| line.contains(command) && line.contains(flag));
            assert!(listed.contains(flag) || has_step, "shanraq {command} {flag}");
        }
    }
}

pub fn assert_routes_and_metrics_exist(release: Release, admin: &Client) {
    let surface = release.read_json("surface.json");
    let specification = admin.get("/openapi.json");
    let paths = specification["paths"].as_object().unwrap();
    let operations = paths
        .values()
        .flat_map(|methods| methods.as_object().unwrap().values());
    let ids: BTreeSet<&str> = operations
        .map(|operation| text(&operation["operationId"]))
        .collect();
    for route in items(&surface["routes"]) {
        let operation = &specification["paths"][text(&route[1])][text(&route[0]).to_lowercase()];
        assert!(operation.is_object() && ids.contains(text(&route[2])), "{route}");
    }
    assert_metrics_exist(admin, &surface["metrics"]);
}

pub fn assert_metrics_exist(server: &Client, names: &Value) {
    let metrics = server.get_text("/metrics");
    let changes = changes_since("0.5.0");
    for name in items(names).iter().map(text) {
        let has_step = changes.contains(&format!("`{name}` is gone"));
        assert!(metrics.contains(&format!("# TYPE {name} ")) || has_step, "{name}");
    }
}
