//! Judges the readings: one sentence on health, and a list of what needs attention.

use super::{Reading, Readings};
use crate::json::Json as _;
use crate::operations::{alerts, decimal, is_archive_late, shards};
use crate::ui::{self, Tone};
use crate::visitor::Visitor;
use api_types::problems::ActiveProblems;
use maud::{Html, html};
use serde_json::Value;

const CLUSTER: &str = "/console/cluster";
const SHARDS: &str = "/console/cluster#shards";
const BACKUPS: &str = "/console/backups";

/// Something that needs attention. A neutral finding is advice, and does not affect the headline.
pub(super) struct Finding {
    tone: Tone,
    message: String,
    /// The API's own words, in English.
    detail: String,
    href: String,
}

#[derive(Default)]
struct Findings(Vec<Finding>);

impl Findings {
    fn add(&mut self, tone: Tone, href: &str, message: String, detail: &str) {
        self.0.push(Finding {
            tone,
            message,
            detail: detail.to_owned(),
            href: href.to_owned(),
        });
    }

    fn add_cluster(&mut self, v: &Visitor, map: &Value) {
        let (nodes, servers) = (map.list("nodes"), map.list("postgres"));
        let has_running = |all: &[Value], role: &str| {
            all.iter()
                .any(|one| one["role"] == role && one["reachable"] == true)
        };
        if map["standalone"] == false && !has_running(nodes, "writer") {
            self.add(Tone::Bad, CLUSTER, t!(v, "overview-no-writer"), "");
        }
        if !servers.is_empty() && !has_running(servers, "primary") {
            self.add(Tone::Bad, CLUSTER, t!(v, "overview-no-primary"), "");
        }
        for (all, key) in [(nodes, "overview-node-down"), (servers, "overview-postgres-down")] {
            let down: Vec<_> = all.iter().filter(|one| one["reachable"] == false).collect();
            let has_majority = 2 * down.len() < all.len();
            for one in down {
                let tone = if has_majority { Tone::Warn } else { Tone::Bad };
                self.add(tone, CLUSTER, t!(v, key, name = one.text("name")), "");
            }
        }
        if let Some(problem) = map["postgres_problem"].as_str() {
            self.add(Tone::Warn, CLUSTER, t!(v, "ops-postgres-unknown"), problem);
        }
    }

    fn add_shards(&mut self, v: &Visitor, list: &Value) {
        for shard in list.list("shards") {
            let (tone, key) = shards::condition(shard);
            if tone == Tone::Good {
                continue;
            }
            let reasons = [
                shard["progress"].list("faults"),
                shard.list("problems"),
                shard.list("refused"),
            ];
            let reasons: Vec<&str> = reasons.into_iter().flatten().filter_map(Value::as_str).collect();
            let (number, state) = (shard["shard"].to_string(), t!(v, key));
            let message = t!(v, "overview-shard", number = number, state = state);
            self.add(tone, SHARDS, message, &reasons.join("; "));
        }
    }

    /// Only an alert that pages somebody changes the headline.
    fn add_alerts(&mut self, v: &Visitor, list: &Value) {
        for alert in list.list("alerts") {
            let name = alert.text("name");
            let message = match alert["host"].as_str() {
                Some(host) => t!(v, "alerts-is-firing-on", name = name, host = host),
                None => t!(v, "alerts-is-firing", name = name),
            };
            let tone = if alert["severity"] == "page" {
                Tone::Warn
            } else {
                Tone::Neutral
            };
            self.add(tone, &alerts::link(alert), message, "");
        }
    }

    fn add_backups(&mut self, v: &Visitor, backups: &Value) {
        let (archive, last_drill) = (&backups["archive"], &backups["drills"][0]);
        if archive.is_null() {
            self.add(Tone::Neutral, BACKUPS, t!(v, "ops-no-archive"), "");
        }
        if is_archive_late(archive) {
            let seconds = decimal(v, &archive["lag_seconds"], 0);
            self.add(
                Tone::Warn,
                BACKUPS,
                t!(v, "overview-archive-late", seconds = seconds),
                "",
            );
        }
        if last_drill["passed"] == false {
            self.add(
                Tone::Warn,
                BACKUPS,
                t!(v, "overview-drill-failed"),
                last_drill.text("problem"),
            );
        }
        if archive.number("bundle_missing_keys") > 0 {
            self.add(Tone::Neutral, BACKUPS, t!(v, "ops-bundle-incomplete"), "");
        }
    }
}

fn value_of(reading: &Reading) -> Option<&Value> {
    reading.as_ref()?.as_ref().ok()
}

/// The findings, most severe first.
pub(super) fn findings(v: &Visitor, readings: &Readings) -> Vec<Finding> {
    let mut findings = Findings::default();
    let status =
        value_of(&readings.status).and_then(|it| serde_json::from_value::<ActiveProblems>(it.clone()).ok());
    for problem in status.unwrap_or_default().problems {
        findings.add(
            Tone::Warn,
            CLUSTER,
            t!(v, "overview-check-failed"),
            &problem.to_string(),
        );
    }
    if let Some(map) = value_of(&readings.map) {
        findings.add_cluster(v, map);
    }
    if let Some(list) = value_of(&readings.shards) {
        findings.add_shards(v, list);
    }
    if let Some(list) = value_of(&readings.alerts) {
        findings.add_alerts(v, list);
    }
    if let Some(backups) = value_of(&readings.backups) {
        findings.add_backups(v, backups);
    }
    for (reading, href, key) in [
        (&readings.ready, CLUSTER, "overview-not-ready"),
        (&readings.checks, CLUSTER, "overview-check-failed"),
        (&readings.map, CLUSTER, "overview-cluster-unknown"),
        (&readings.shards, CLUSTER, "overview-shards-unknown"),
        (&readings.alerts, alerts::PATH, "alerts-unknown"),
        (&readings.backups, BACKUPS, "overview-backups-unknown"),
    ] {
        if let Some(Err(problem)) = reading
            && !problem.is_forbidden()
        {
            findings.add(Tone::Warn, href, t!(v, key), problem.document.text("detail"));
        }
    }
    if v.me["closed"] == false {
        findings.add(Tone::Neutral, crate::setup::PATH, t!(v, "security-disabled"), "");
    }
    let severity = |finding: &Finding| (finding.tone != Tone::Bad, finding.tone != Tone::Warn);
    findings.0.sort_by_key(severity);
    findings.0
}

pub(super) fn headline(v: &Visitor, readings: &Readings, findings: &[Finding]) -> Html {
    let worst = findings.first().map(|finding| finding.tone);
    let (tone, sentence) = match (&readings.ready, worst) {
        (Some(Err(_)), _) | (_, Some(Tone::Bad)) => (Tone::Bad, t!(v, "overview-failing")),
        (_, Some(Tone::Warn)) => (Tone::Warn, t!(v, "overview-degraded")),
        // Without the map, all that is known is that this node takes requests.
        _ if value_of(&readings.map).is_none() => (Tone::Good, t!(v, "overview-ready")),
        _ => (Tone::Good, t!(v, "overview-healthy")),
    };
    let facts = facts(v, readings);
    html! {
        section class={ "card headline " (tone.class()) } {
            span.dot {}
            div {
                h2 { (sentence) }
                @if !facts.is_empty() { p.muted { (facts.join(" · ")) } }
            }
        }
    }
}

/// The figures below the headline.
fn facts(v: &Visitor, readings: &Readings) -> Vec<String> {
    let mut facts = Vec::new();
    if let Some(ready) = value_of(&readings.ready).filter(|ready| !ready["height"].is_null()) {
        facts.push(t!(v, "overview-height", height = v.count(ready.number("height"))));
    }
    if let Some(map) = value_of(&readings.map).filter(|map| map["standalone"] == false) {
        for (field, key) in [
            ("nodes", "overview-nodes-up"),
            ("postgres", "overview-postgres-up"),
        ] {
            let all = map.list(field);
            let up = all.iter().filter(|one| one["reachable"] == true).count();
            facts.extend((!all.is_empty()).then(|| t!(v, key, up = up, all = all.len())));
        }
    }
    if let Some(backups) = value_of(&readings.backups).filter(|backups| !backups["archive"].is_null()) {
        let seconds = decimal(v, &backups["archive"]["lag_seconds"], 1);
        facts.push(t!(v, "overview-archive-lag", seconds = seconds));
        let drill = &backups["drills"][0];
        // A drill covers one shard.
        if drill["passed"] == true && readings.shards.is_none() {
            facts.push(t!(
                v,
                "overview-drill-passed",
                date = v.date(drill.number("time"))
            ));
        }
    }
    facts
}

pub(super) fn attention(v: &Visitor, findings: &[Finding]) -> Html {
    let body = html! {
        @if findings.is_empty() { (ui::empty(&t!(v, "overview-no-findings"), html! {})) } @else {
            ul.findings {
                @for finding in findings {
                    li class=(finding.tone.class()) {
                        span.dot {}
                        div {
                            a href=(finding.href) { (finding.message) }
                            @if !finding.detail.is_empty() { p.muted lang="en" { (finding.detail) } }
                        }
                    }
                }
            }
        }
    };
    ui::card(&t!(v, "overview-attention"), body)
}
