//! Checks that the generated files in `deploy/` are current, and that the dashboards there are consistent.
//!
//! Regenerate the files with `SHANRAQ_GOLDEN=write`, and review the diff before committing it.

use crate::golden::render_host;
use crate::support;

use serde_json::{Value, json};
use std::collections::{BTreeMap, HashSet};
use std::fs;
use std::path::{Path, PathBuf};
use topology::{ProcessKind, ReloadAction, RenderedFile, TlsMode, Topology, reload_action};

/// The width of a dashboard, in Grafana grid units.
const GRID_WIDTH: u64 = 24;

fn deploy_path(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../../../deploy")
        .join(path)
}

fn example_topology(folder: &str) -> Topology {
    Topology::read(&deploy_path(folder).join("cluster.toml")).unwrap()
}

fn file_text(files: &[RenderedFile], path: &str) -> String {
    let file = files.iter().find(|file| file.path == Path::new(path));
    file.unwrap().text.clone()
}

fn assert_current(path: &str, text: &str) {
    if std::env::var_os("SHANRAQ_GOLDEN").is_some() {
        fs::write(deploy_path(path), text).unwrap();
    }
    assert!(
        fs::read_to_string(deploy_path(path)).unwrap() == text,
        "deploy/{path} is out of date: run `SHANRAQ_GOLDEN=write cargo test -p topology`"
    );
}

/// The text of each file in `deploy/grafana`, by file name.
fn dashboards() -> BTreeMap<String, String> {
    let entries = fs::read_dir(deploy_path("grafana")).unwrap().map(Result::unwrap);
    let read = |entry: fs::DirEntry| {
        (
            entry.file_name().into_string().unwrap(),
            fs::read_to_string(entry.path()).unwrap(),
        )
    };
    entries.map(read).collect()
}

#[test]
fn prometheus_rules_are_current() {
    let files = render_host(&example_topology("prometheus"), "h1");
    for name in ["alerts.yml", "recorded.yml"] {
        let path = format!("monitor/{name}");
        assert_current(&format!("prometheus/{name}"), &file_text(&files, &path));
        assert_eq!(
            reload_action(ProcessKind::Prometheus, Path::new(&path)),
            Some(ReloadAction::Reload)
        );
    }
}

/// The golden tests omit these files, because they would be duplicates.
#[test]
fn monitored_fixtures_render_the_same_rules_as_the_example() {
    let example = render_host(&example_topology("prometheus"), "h1");
    let is_same = |topology: &Topology, path| {
        file_text(&render_host(topology, "h1"), path) == file_text(&example, path)
    };
    let mut fixture = support::monitored();
    assert!(is_same(&fixture, "monitor/alerts.yml"));
    assert!(is_same(&fixture, "monitor/recorded.yml"));
    fixture.tls = Some(TlsMode::On);
    assert!(is_same(&fixture, "monitor/recorded.yml"));
}

#[test]
fn every_dashboard_is_rendered_unchanged() {
    let files = render_host(&support::monitored(), "h1").into_iter();
    let rendered: BTreeMap<String, String> = files
        .filter_map(|file| {
            let name = file.path.strip_prefix("monitor/grafana/dashboards").ok()?;
            Some((name.display().to_string(), file.text))
        })
        .collect();
    assert!(
        rendered == dashboards(),
        "list every file of deploy/grafana in src/render/dashboards.rs"
    );
}

#[test]
fn dashboards_link_to_each_other_and_query_the_selected_data_source() {
    for (name, text) in dashboards() {
        let dashboard: Value = serde_json::from_str(&text).unwrap();
        assert_eq!(
            dashboard["uid"],
            format!("shanraq-{}", name.trim_end_matches(".json"))
        );
        assert_eq!(dashboard["tags"], json!(["shanraq"]), "{name}");
        assert_eq!(dashboard["links"][0]["tags"], dashboard["tags"], "{name}");
        assert_eq!(dashboard["templating"]["list"][0]["name"], "source", "{name}");
        let panels = dashboard["panels"].as_array().unwrap().iter();
        for target in panels.filter_map(|panel| panel["targets"].as_array()).flatten() {
            assert_eq!(target["datasource"]["uid"], "${source}", "{name}: {target}");
        }
    }
}

#[test]
fn panels_fit_the_grid_without_overlapping() {
    for (name, text) in dashboards() {
        let dashboard: Value = serde_json::from_str(&text).unwrap();
        let mut cells = HashSet::new();
        for panel in dashboard["panels"].as_array().unwrap() {
            let grid_pos = |field: &str| panel["gridPos"][field].as_u64().unwrap();
            assert!(grid_pos("x") + grid_pos("w") <= GRID_WIDTH, "{name}: {panel}");
            for x in grid_pos("x")..grid_pos("x") + grid_pos("w") {
                for y in grid_pos("y")..grid_pos("y") + grid_pos("h") {
                    assert!(cells.insert((x, y)), "{name}: {panel}");
                }
            }
        }
    }
}
