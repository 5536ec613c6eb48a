//! Checks that the manual's table of alerts matches the rendered rules, and that every API operation counts
//! toward the right SLO. Regenerate the table with `SHANRAQ_GOLDEN=write`.

use crate::support;

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use topology::{Machine, RenderedFile, Topology, render};

const DATE_TEMPLATE: &str = r#"{{ $value | humanizeTimestamp | reReplaceAll " .*" "" }}"#;

fn repository_root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..")
}

fn rendered_text(name: &str) -> String {
    rendered_for(&support::monitored(), name)
}

/// The alert rules of a cluster with every component, and of one with regions.
fn all_alert_rules() -> String {
    let others = [support::regions(), support::shards()].map(|it| rendered_for(&it, "monitor/alerts.yml"));
    rendered_text("monitor/alerts.yml") + &others.concat()
}

fn rendered_for(topology: &Topology, name: &str) -> String {
    let machine = Machine {
        memory_bytes: 32 << 30,
        disk_bytes: 512 << 30,
    };
    let files = render(topology, &topology.hosts[0], machine, &support::fixed_secrets());
    let has_name = |file: &&RenderedFile| file.path.ends_with(name);
    files.iter().find(has_name).unwrap().text.clone()
}

/// The value of a one-line YAML scalar. The double-quoted ones in the rule files are also JSON strings.
fn unquoted(scalar: &str) -> String {
    match scalar.starts_with('"') {
        true => serde_json::from_str(scalar).unwrap(),
        false => scalar.to_owned(),
    }
}

/// The first line of a rule's expression, without its parentheses.
fn condition(alert: &str) -> &str {
    let first = alert.lines().nth(2).unwrap().trim();
    &first[1..first.len() - 1]
}

/// A row for each alert: name, severity, summary, condition and duration.
fn alerts_table() -> String {
    let (rules, mut names) = (all_alert_rules(), BTreeSet::new());
    let alerts = rules
        .split("- alert: ")
        .skip(1)
        .filter(|alert| names.insert(alert.lines().next()));
    let row = |alert: &str| {
        let field = |name: &str| {
            let mut lines = alert.lines().filter_map(|line| line.trim().strip_prefix(name));
            unquoted(lines.next().unwrap())
        };
        let name = alert.lines().next().unwrap();
        let severity = field("severity: ");
        let page = field("runbook_url: ").replace("docs/", "../");
        let summary = field("summary: ");
        let summary = [
            "host",
            "job",
            "mountpoint",
            "operations",
            "resource",
            "figure",
            "kind",
            "what",
            "flag",
        ]
        .iter()
        .fold(summary.replace(DATE_TEMPLATE, "DATE"), |text, label| {
            text.replace(&format!("{{{{ $labels.{label} }}}}"), &label.to_uppercase())
        });
        let condition_text = match name.strip_prefix("Requests") {
            Some(rest) if !rest.contains("Refused") => {
                "its [budget](#burn-rate-alerts) is spent too fast".to_owned()
            }
            _ => format!("`{}`", condition(alert).replace('|', "\\|")),
        };
        let duration = field("for: ");
        format!("| [{name}]({page}) | {severity} | {summary} | {condition_text} | {duration} |\n")
    };
    let head = "| Alert | Severity | Summary | Condition | Pending for |\n| --- | --- | --- | --- | --- |\n";
    alerts.fold(head.to_owned(), |text, alert| text + &row(alert))
}

#[test]
fn the_manual_lists_every_alert_as_it_is_rendered() {
    let path = repository_root().join("docs/reference/alerts.md");
    let page = fs::read_to_string(&path).unwrap();
    let begin = page
        .find("| Alert | Severity |")
        .expect("the page has the table of alerts");
    let end = begin + page[begin..].find("\n\n").unwrap() + 1;
    if std::env::var_os("SHANRAQ_GOLDEN").is_some() {
        fs::write(
            &path,
            format!("{}{}{}", &page[..begin], alerts_table(), &page[end..]),
        )
        .unwrap();
        return;
    }
    assert_eq!(page[begin..end], alerts_table());
}

#[test]
fn every_alert_has_a_runbook() {
    let rules = all_alert_rules();
    let pages: BTreeSet<&str> = rules
        .lines()
        .filter_map(|line| line.trim().strip_prefix("runbook_url: "))
        .collect();
    assert!(pages.len() > 10, "{pages:?}");
    for page in pages {
        assert!(repository_root().join(unquoted(page)).exists(), "{page}");
    }
}

/// An operation's values of the `operation` label: REST method and path, and gRPC name.
fn operation_labels(row: &str) -> Vec<String> {
    let strings_after = |marker: &str| -> Vec<String> {
        let rest = row.split_once(marker).map_or("", |(_, rest)| rest);
        rest.split('"')
            .skip(1)
            .step_by(2)
            .take(2)
            .map(str::to_owned)
            .collect()
    };
    let rest = strings_after("RestBinding::new(");
    let grpc = strings_after(".grpc(");
    let rest = (!rest.is_empty()).then(|| rest.join(" "));
    rest.into_iter().chain(grpc.into_iter().next()).collect()
}

#[test]
fn every_ledger_operation_counts_toward_the_right_slo() {
    let source = fs::read_to_string(repository_root().join("crates/serving/api/src/operations.rs")).unwrap();
    let table = source.split("static OPERATIONS").nth(1).unwrap();
    let rules = rendered_text("monitor/recorded.yml");
    let operations_of = |class: &str| {
        let rule = rules
            .split("- record: ")
            .find(|rule| rule.contains(&format!("operations: {class}\n")));
        let expression = rule
            .unwrap()
            .lines()
            .find_map(|line| line.trim().strip_prefix("expr: "));
        let expression = unquoted(expression.unwrap());
        let rule = expression.split("operation=~\"").nth(1).unwrap();
        let pattern = rule
            .split('"')
            .next()
            .unwrap()
            .replace("[{]", "{")
            .replace("[}]", "}");
        pattern.split('|').map(str::to_owned).collect::<BTreeSet<_>>()
    };
    let (write_operations, read_operations) = (operations_of("book"), operations_of("read"));
    let mut checked_count = 0;
    let actions = fs::read_to_string(repository_root().join("crates/serving/gateway/src/action.rs")).unwrap();
    for row in table.split("Operation::").skip(1) {
        let mut permission = row.split(", ").nth(1).unwrap_or_default();
        if let Some(name) = permission.strip_prefix("action::") {
            let definition = actions.split_once(&format!("pub const {name}:")).unwrap().1;
            permission = definition
                .split_once("Permission::")
                .unwrap()
                .1
                .split(',')
                .next()
                .unwrap();
        }
        let class = match permission {
            _ if row.contains(".long_running()") => continue,
            "Post" | "ManageAccounts" => &write_operations,
            "ReadBooks" if !row.contains("action::FEED") => &read_operations,
            _ => continue,
        };
        for name in operation_labels(row) {
            assert!(class.contains(&name), "{name} is not in {class:?}");
            checked_count += 1;
        }
    }
    assert_eq!(checked_count, write_operations.len() + read_operations.len());
}

#[test]
fn invalid_monitor_settings_are_rejected_with_the_field() {
    let cases = [
        ("retention_days = 0", "retention_days"),
        ("retention_gb = 0", "retention_gb"),
        ("retention_years = 101", "retention_years"),
        ("runbooks = \"our pages\"", "runbooks"),
        ("programs = \"bin\"", "programs"),
        ("ports.host = 80", "ports.host"),
        ("ports.history = 9090", "ports.history"),
        ("receivers = [{}]", "receivers[0]"),
        (
            "receivers = [{ webhook = \"http://localhost/\", severities = [\"page\", \"heartbeat\"] }]",
            "receivers[0].severities",
        ),
        ("receivers = [{ webhook = \"pager\" }]", "receivers[0].webhook"),
        (
            "receivers = [{ webhook = \"http://127.0.0.1:18o38/\" }]",
            "receivers[0].webhook",
        ),
        (
            "receivers = [{ webhook = \"http://[::1/\" }]",
            "receivers[0].webhook",
        ),
        (
            "receivers = [{ webhook = \"http://[::1]:80/%zz\" }]",
            "receivers[0].webhook",
        ),
        (
            "receivers = [{ webhook = \"https://me:secret@localhost/\" }]",
            "receivers[0].webhook",
        ),
        (
            "receivers = [{ webhook = \"https://localhost/\", token_file = \"token\" }]",
            "receivers[0].token_file",
        ),
        (
            "receivers = [{ mail = [\"ops@localhost\"] }]",
            "receivers[0].mail",
        ),
        (
            "mail = { server = \"localhost\", from = \"a@localhost\" }",
            "mail.server",
        ),
        (
            "mail = { server = \"localhost:25\", from = \"nobody\" }",
            "mail.from",
        ),
        (
            "mail = { server = \"localhost:25\", from = \"a@localhost\", user = \"a\" }",
            "mail.user",
        ),
        (
            "remote_write = [{ url = \"localhost:9009\" }]",
            "remote_write[0].url",
        ),
    ];
    for (table, field) in cases {
        let mut topology = support::three_hosts();
        topology.monitor = Some(toml::from_str(table).unwrap());
        assert!(
            topology
                .check()
                .unwrap_err()
                .to_string()
                .contains("no host has the role monitor")
        );
        topology.hosts[2].roles.push(topology::Role::Monitor);
        let error = topology.check().unwrap_err().to_string();
        assert!(
            error.starts_with(&format!("CLU-0003: monitor.{field}:")),
            "{table}: {error}"
        );
    }
}

/// A topology from before monitoring existed may use the monitoring ports for something else.
#[test]
fn monitoring_ports_conflict_only_when_there_is_a_monitor() {
    let mut topology = support::three_hosts();
    topology.ports.node = 9100;
    topology.check().unwrap();
    topology.hosts[0].roles.push(topology::Role::Monitor);
    let error = topology.check().unwrap_err().to_string();
    assert!(error.contains("monitor.ports.host"), "{error}");
    topology.ports.node = 9094;
    topology.check().unwrap();
    topology.hosts[1].roles.push(topology::Role::Monitor);
    let error = topology.check().unwrap_err().to_string();
    assert!(error.contains("monitor.ports.gossip"), "{error}");
}
