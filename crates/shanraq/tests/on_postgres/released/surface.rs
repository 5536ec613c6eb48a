//! Checks that the commands, flags, routes and metrics of every release still exist.

use super::{Release, items, text};
use harness::binary::{CommandOutput, shanraq};
use harness::client::Client;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

#[test]
#[ignore = "slow: runs the binary"]
fn every_command_and_flag_still_exists() {
    let surfaces =
        ["3974bf1", "f6b528b", "1a6ae8b", "03a8c76f"].map(|commit| Release(commit).read_json("surface.json"));
    let mut commands: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for (command, flags) in surfaces
        .iter()
        .flat_map(|surface| surface["commands"].as_object().unwrap())
    {
        commands
            .entry(command)
            .or_default()
            .extend(items(flags).iter().map(text));
    }
    for (command, flags) in commands {
        let help = |flag: Option<&str>| {
            let output = CommandOutput::capture(
                shanraq()
                    .args(command.split_whitespace())
                    .args(flag)
                    .arg("--help"),
            );
            // A flag that needs a value is reported as known but incomplete.
            assert!(
                output.code == 0 || output.stderr.contains("a value is required"),
                "shanraq {command} {flag:?}: {}",
                output.stderr
            );
            output.stdout
        };
        let page = help(None);
        // Only an option's own line has its long name in this column.
        let names = page
            .lines()
            .filter(|line| line.starts_with("      --") || line.starts_with("  -"));
        let listed: BTreeSet<&str> = names
            .filter_map(|line| line.get(6..)?.split(' ').next())
            .collect();
        for hidden in flags.difference(&listed) {
            help(Some(hidden));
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
    for name in items(names) {
        assert!(metrics.contains(&format!("# TYPE {} ", text(name))), "{name}");
    }
}
