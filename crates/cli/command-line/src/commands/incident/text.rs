//! Formats the monitor's documents about incidents as lines of text.

use crate::commands::monitor_api::time;
use crate::output::{items, text};
use incidents::format_duration;
use serde_json::Value;

fn duration(seconds: &Value) -> String {
    seconds.as_f64().map_or("-".to_owned(), format_duration)
}

/// The lines of a text, with `prefix` before the first and the others aligned with it.
fn hanging(prefix: &str, text: &str) -> Vec<String> {
    let indent = " ".repeat(prefix.chars().count());
    let prefixes = std::iter::once(prefix).chain(std::iter::repeat(&*indent));
    prefixes
        .zip(text.lines())
        .map(|(prefix, line)| format!("{prefix}{line}"))
        .collect()
}

fn rows(list: &Value, if_empty: &str, row: impl Fn(&Value) -> Vec<String>) -> Vec<String> {
    match items(list) {
        [] => vec![if_empty.to_owned()],
        list => list.iter().flat_map(row).collect(),
    }
}

pub fn list(incidents: &Value) -> Vec<String> {
    rows(incidents, "there are no incidents", |it| {
        let [id, status, severity, title] = ["id", "status", "severity", "title"].map(|name| text(&it[name]));
        vec![format!(
            "{id}  {status:<12}  {severity:<6}  {:>11}  {title}",
            duration(&it["duration_seconds"])
        )]
    })
}

pub fn status(details: &Value) -> Vec<String> {
    let incident = &details["incident"];
    vec![format!(
        "recorded; incident {} is {}",
        text(&incident["id"]),
        text(&incident["status"])
    )]
}

pub fn details(details: &Value) -> Vec<String> {
    let incident = &details["incident"];
    let firing: Vec<&str> = items(&details["firing"]).iter().map(text).collect();
    let facts = [
        ("incident", text(&incident["id"]).to_owned()),
        ("title", text(&incident["title"]).to_owned()),
        ("status", text(&incident["status"]).to_owned()),
        (
            "category",
            format!("{}, {}", text(&incident["category"]), text(&incident["severity"])),
        ),
        ("opened", time(&incident["opened"])),
        ("resolved", time(&incident["resolved"])),
        ("duration", duration(&incident["duration_seconds"])),
        ("downtime", duration(&incident["downtime_seconds"])),
        ("firing", firing.join("\n")),
        ("cause", text(&details["cause"]).to_owned()),
    ];
    let mut lines: Vec<String> = facts
        .iter()
        .flat_map(|(name, value)| hanging(&format!("{name:<10}"), value))
        .collect();
    lines.push(String::new());
    for entry in items(&details["timeline"]) {
        let by = entry["by"]
            .as_str()
            .map(|name| format!("[{name}] "))
            .unwrap_or_default();
        lines.extend(hanging(
            &format!("{}  {by}", time(&entry["time"])),
            text(&entry["text"]),
        ));
    }
    if !items(&details["actions"]).is_empty() {
        lines.push(String::new());
        lines.extend(actions(&details["actions"]));
    }
    lines
}

pub fn actions(actions: &Value) -> Vec<String> {
    rows(actions, "there are no open actions", |it| {
        let [id, status, due, incident, owner] =
            ["id", "status", "due", "incident", "owner"].map(|name| text(&it[name]));
        hanging(
            &format!("{id}  {status:<7}  due {due}  {incident}  [{owner}] "),
            text(&it["text"]),
        )
    })
}

pub fn maintenance(windows: &Value) -> Vec<String> {
    rows(windows, "no maintenance is planned", |it| {
        let (id, title) = (text(&it["id"]), text(&it["title"]));
        let period = match it["start"] == it["end"] {
            true => "cancelled".to_owned(),
            false => format!("{} to {}", time(&it["start"]), time(&it["end"])),
        };
        let note = if it["public"] == true { "" } else { " (not public)" };
        vec![format!("{id}  {period}  {title}{note}")]
    })
}

pub fn responses(responses: &Value) -> Vec<String> {
    rows(responses, "", |it| {
        let last = match it["last_occurrence"].as_str() {
            Some(occurrence) => format!("last {}: {occurrence}", time(&it["last_time"])),
            None => "never recorded".to_owned(),
        };
        hanging(
            &format!("{:<18}", text(&it["name"])),
            &format!("{}\n{last}", text(&it["description"])),
        )
    })
}

pub fn report(report: &Value) -> Vec<String> {
    let budget = 100.0 * report["yearly_budget_spent"].as_f64().unwrap_or_default();
    let security = rows(&report["security_incidents"], "0", |it| {
        vec![format!(
            "{} {} ({})",
            it["count"],
            text(&it["kind"]),
            text(&it["severity"])
        )]
    });
    let facts = [
        ("since", time(&report["since"])),
        ("availability incidents", report["failures"].to_string()),
        (
            "downtime",
            format!(
                "{}, {budget:.2} % of a year's error budget",
                duration(&report["downtime_seconds"])
            ),
        ),
        ("MTBF", duration(&report["mtbf_seconds"])),
        ("MTTR", duration(&report["mttr_seconds"])),
        ("time to acknowledge", duration(&report["mtta_seconds"])),
        ("integrity incidents", report["integrity_incidents"].to_string()),
        ("security incidents", security.join("\n")),
        ("open actions", items(&report["open_actions"]).len().to_string()),
    ];
    facts
        .iter()
        .flat_map(|(name, value)| hanging(&format!("{name:<24}"), value))
        .collect()
}
