//! The cluster map, the handover of the writer's role, and the reports on past writer changes.

use super::confirmation::Confirmation;
use super::{bytes, decimal, read_promptly};
use crate::json::Json as _;
use crate::layout::PageResult;
use crate::params::{Params, url};
use crate::problem::Problem;
use crate::ui::{self, Field, Tone};
use crate::visitor::Visitor;
use maud::{Html, html};
use serde_json::Value;
use std::collections::BTreeSet;

pub(super) const PATH: &str = "/console/cluster";
pub(super) const HANDOVER: &str = "/console/cluster/handover";
const REPORTS_MAX: usize = 20;

pub(super) async fn show(v: Visitor) -> PageResult {
    v.require("getClusterMap")?;
    let (shards, regions, map, reports) = tokio::join!(
        read_promptly(&v, "/v1/shards"),
        read_promptly(&v, "/cluster/regions"),
        read_promptly(&v, "/cluster/map"),
        read_promptly(&v, "/cluster/reports")
    );
    let is_standalone = map.as_ref().is_ok_and(|map| map["standalone"] == true);
    let content = html! {
        @if let Ok(shards) = &shards { (super::shards::card(&v, shards)) }
        @if let Ok(regions) = &regions { (super::regions::card(&v, regions)) }
        div id="hosts" data-poll { (ui::card(&t!(v, "ops-hosts"), hosts(&v, map.as_ref()))) }
        @if is_standalone {
            section.card {
                (ui::empty(&t!(v, "ops-standalone"), html! {
                    p.muted { (t!(v, "ops-standalone-hint")) } pre { "shanraq cluster up" }
                }))
            }
        } @else {
            div id="reports" data-poll { (ui::card(&t!(v, "ops-reports"), report_table(&v, reports.as_ref()))) }
            @if let Some(map) = map.as_ref().ok().filter(|_| v.can("handover")) {
                div.narrow { (ui::card(&t!(v, "ops-handover"), handover_form(&v, map))) }
            }
        }
    };
    Ok(v.page(&t!(v, "ops-cluster"), content))
}

/// One tile for each host. A node and a PostgreSQL server that have the same name share a host.
pub(crate) fn hosts(v: &Visitor, map: Result<&Value, &Problem>) -> Html {
    let map = match map {
        Ok(map) => map,
        Err(problem) => return ui::failed(v, problem),
    };
    let (nodes, servers) = (map.list("nodes"), map.list("postgres"));
    let names: BTreeSet<&str> = nodes.iter().chain(servers).map(|one| one.text("name")).collect();
    html! {
        ul.hosts {
            @for name in names {
                @let [node, server] = [nodes, servers].map(|all| all.iter().find(|one| one["name"] == name));
                (host(v, name, node, server))
            }
        }
        @if let Some(problem) = map["postgres_problem"].as_str() {
            (ui::notice(Tone::Warn, html! { p { (t!(v, "ops-postgres-unknown")) } p.muted lang="en" { (problem) } }))
        }
    }
}

fn host(v: &Visitor, name: &str, node: Option<&Value>, server: Option<&Value>) -> Html {
    let state = |one: &Value| {
        let role = t!(v, &format!("ops-role-{}", one.text("role")));
        match (one["reachable"] == true, one.text("role")) {
            (false, _) => ui::badge(Tone::Bad, &t!(v, "ops-down")),
            (true, "writer" | "primary") => ui::badge(Tone::Good, &role),
            (true, _) => html! { (role) },
        }
    };
    let mut rows = Vec::new();
    if let Some(node) = node {
        rows.push((t!(v, "ops-node"), state(node)));
        let height = html! { @if !node["height"].is_null() { (v.count(node.number("height"))) } };
        rows.push((t!(v, "ops-last-block"), height));
    }
    if let Some(server) = server {
        rows.push(("PostgreSQL".to_owned(), state(server)));
        let lag = html! { @if !server["lag_bytes"].is_null() { (bytes(v, server.number("lag_bytes"))) } };
        rows.push((t!(v, "ops-replica-lag"), lag));
    }
    let is_down = node
        .into_iter()
        .chain(server)
        .any(|one| one["reachable"] == false);
    html! {
        li.down[is_down] {
            h3 { @if name.is_empty() { (t!(v, "ops-this-node")) } @else { (name) } }
            (ui::facts(&rows))
        }
    }
}

fn handover_form(v: &Visitor, map: &Value) -> Html {
    let standbys = map
        .list("nodes")
        .iter()
        .filter(|node| node["role"] == "standby" && node["reachable"] == true);
    let options: Vec<_> = standbys
        .map(|node| (node.text("name"), node.text("name").to_owned()))
        .collect();
    if options.is_empty() {
        return ui::empty(&t!(v, "ops-no-standby"), html! {});
    }
    let fields = html! {
        (Field::new("to", t!(v, "ops-new-writer"), "").options(options).hint(t!(v, "ops-handover-hint")))
        p.actions { button { (t!(v, "ops-hand-over")) } }
    };
    ui::form(v, HANDOVER, fields)
}

pub(super) async fn hand_over(v: Visitor, form: Params) -> PageResult {
    v.require("handover")?;
    let successor = form.get("to");
    let confirmation = Confirmation {
        question: t!(v, "ops-handover-question", name = successor),
        consequence: t!(v, "ops-handover-consequence", name = successor),
        verb: t!(v, "ops-hand-over"),
        action: HANDOVER,
        back: PATH,
    };
    if let Some(page) = confirmation.ask(&v, &form) {
        return Ok(page);
    }
    v.post(&url("/cluster/handover", &[("to", successor)]), &Value::Null)
        .await?;
    // This node may be the one that restarts now, so a redirect could find nobody to answer it.
    let content = html! {
        (ui::notice(Tone::Good, t!(v, "ops-handed-over", name = successor)))
        p.actions { a.button href=(PATH) { (t!(v, "ops-cluster")) } }
    };
    Ok(v.page(&t!(v, "ops-handover"), content))
}

fn report_table(v: &Visitor, reports: Result<&Value, &Problem>) -> Html {
    let reports = match reports.map(|list| list.list("reports")) {
        Ok([]) => return ui::empty(&t!(v, "ops-no-reports"), html! {}),
        Ok(reports) => reports,
        Err(problem) => return ui::failed(v, problem),
    };
    let head = html! {
        th { (t!(v, "ops-time")) }
        th { (t!(v, "ops-new-writer")) }
        th { (t!(v, "ops-cause")) }
        th.number.secondary { (t!(v, "ops-gap")) }
        th.number { (t!(v, "ops-result")) }
    };
    let rows = html! { @for report in reports.iter().take(REPORTS_MAX) { (report_row(v, report)) } };
    ui::table(&t!(v, "ops-reports"), head, rows)
}

fn report_row(v: &Visitor, report: &Value) -> Html {
    // A newer node may report a value that this one has no words for.
    let translated = |field: &str| {
        let key = format!("ops-{field}-{}", report.text(field));
        v.language
            .lookup(&key, None)
            .unwrap_or_else(|| report.text(field).to_owned())
    };
    let tone = match report.text("outcome") {
        "completed" => Tone::Good,
        "failed" => Tone::Bad,
        "still_degraded" => Tone::Warn,
        _ => Tone::Neutral,
    };
    let checks = ["chain", "books"].map(|check| &report[check]["problem"]);
    let problems = report
        .list("degraded")
        .iter()
        .chain(checks)
        .filter_map(Value::as_str);
    html! {
        tr {
            td { (v.time(report.number("writes_since_ms") * 1_000_000)) }
            td { (report.text("node")) }
            td {
                (translated("reason"))
                @for problem in problems { p.muted lang="en" { (problem) } }
            }
            td.number.secondary {
                @if let Some(gap_ms) = report["gap_ms"].as_f64() {
                    (t!(v, "ops-seconds", seconds = decimal(v, &(gap_ms / 1e3).into(), 1)))
                }
            }
            td.number { (ui::badge(tone, &translated("outcome"))) }
        }
    }
}
