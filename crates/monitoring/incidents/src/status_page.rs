//! The public status page: static files that show only the probe's availability, the updates that a person
//! published, and planned maintenance. Titles, notes, names and hosts never reach it.

use crate::incident::{Incident, Maintenance};
use crate::records::Records;
use jiff::civil::Date;
use jiff::{SignedDuration, Timestamp};
use maud::{DOCTYPE, Html, html};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// How many days of uptime and of updates the page shows.
pub const DAYS: i64 = 90;
const STYLE: &str = include_str!("status_page.css");

/// What the probe observed on one day, in UTC.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Day {
    pub date: Date,
    pub watched_s: f64,
    pub down_s: f64,
}

/// Everything that the page shows.
pub struct StatusPage<'a> {
    pub title: &'a str,
    pub now: Timestamp,
    /// Whether the probe succeeds, or `None` if that is unknown.
    pub is_up: Option<bool>,
    /// Oldest first.
    pub days: &'a [Day],
    pub records: &'a Records,
}

impl StatusPage<'_> {
    /// The name and the text of each file.
    pub fn files(&self) -> BTreeMap<&'static str, String> {
        BTreeMap::from([
            ("index.html", self.html().into_string()),
            ("status.json", format!("{:#}\n", self.json())),
            ("feed.atom", self.atom().into_string()),
        ])
    }

    /// A text that changes whenever the page has something new to say, apart from its time and the uptime.
    pub fn news(&self) -> String {
        let json = self.json();
        json!([json["status"], json["maintenance"], json["incidents"]]).to_string()
    }

    /// The status, and the sentence that describes it.
    fn status(&self) -> (&'static str, &'static str) {
        let is_in_maintenance = self.maintenance().any(|it| it.is_active(self.now));
        match self.is_up {
            Some(false) if is_in_maintenance => (
                "maintenance",
                "The service is unavailable during planned maintenance.",
            ),
            Some(false) => ("outage", "The service is unavailable."),
            None => ("unknown", "The status of the service is unknown."),
            _ if self.incidents().any(Incident::is_open) => ("degraded", "We are working on an incident."),
            Some(true) if is_in_maintenance => ("maintenance", "Planned maintenance is in progress."),
            Some(true) => ("operational", "The service is operating normally."),
        }
    }

    /// The public windows that have not ended, earliest first.
    fn maintenance(&self) -> impl Iterator<Item = &Maintenance> {
        let is_shown = |it: &&Maintenance| !it.is_rollout && it.end > self.now.max(it.start);
        let mut windows: Vec<_> = self.records.maintenance().iter().filter(is_shown).collect();
        windows.sort_by_key(|it| it.start);
        windows.into_iter()
    }

    /// The incidents with a published update, newest first.
    fn incidents(&self) -> impl Iterator<Item = &Incident> {
        let all = self.records.incidents().iter().rev();
        all.filter(move |it| !it.updates.is_empty() && it.resolved.is_none_or(|at| self.is_recent(at)))
    }

    fn is_recent(&self, at: Timestamp) -> bool {
        self.now.duration_since(at) < SignedDuration::from_hours(24 * DAYS)
    }

    fn last_days(&self, count: usize) -> &[Day] {
        &self.days[self.days.len().saturating_sub(count)..]
    }

    fn json(&self) -> Value {
        let second = |at: Timestamp| format!("{at:.0}");
        let day = |it: &Day| json!({ "date": it.date, "uptime": uptime(&[*it]), "down_seconds": it.down_s.round() });
        let window =
            |it: &Maintenance| json!({ "title": it.title, "start": second(it.start), "end": second(it.end) });
        let incident = |it: &Incident| {
            let updates = it
                .updates
                .iter()
                .map(|(at, text)| json!({ "time": second(*at), "text": text }));
            json!({
                "id": public_id(it),
                "started": second(it.opened),
                "resolved": it.resolved.map(second),
                "updates": updates.collect::<Value>(),
            })
        };
        json!({
            "title": self.title,
            "generated": second(self.now),
            "status": self.status().0,
            "uptime_30_days": uptime(self.last_days(30)),
            "uptime_90_days": uptime(self.days),
            "maintenance": self.maintenance().map(window).collect::<Value>(),
            "incidents": self.incidents().map(incident).collect::<Value>(),
            "days": self.days.iter().map(day).collect::<Value>(),
        })
    }

    fn html(&self) -> Html {
        let (status, sentence) = self.status();
        html! {
            (DOCTYPE)
            html lang="en" {
                head {
                    meta charset="utf-8";
                    meta name="viewport" content="width=device-width, initial-scale=1";
                    meta http-equiv="refresh" content="60";
                    meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'";
                    title { (self.title) }
                    link rel="alternate" type="application/atom+xml" href="feed.atom";
                    style { (Html::from_already_escaped_const(STYLE)) }
                }
                body { main {
                    h1 { (self.title) }
                    p class={ "status " (status) } { (sentence) }
                    p.muted { "As of " (time(self.now)) ". If that is more than a few minutes ago, this page is out of date." }
                    h2 { "Uptime" }
                    p { "Last 30 days: " (percent(uptime(self.last_days(30)))) ". Last 90 days: " (percent(uptime(self.days))) "." }
                    @if let Some(first) = self.days.iter().position(|day| day.watched_s > 0.0).filter(|index| *index > 0) {
                        p.muted { "Measurements began on " (self.days[first].date) "." }
                    }
                    div.days role="img" aria-label="Uptime of each day" { @for day in self.days { (day_bar(day)) } }
                    @if self.maintenance().next().is_some() { h2 { "Planned maintenance" } }
                    @for window in self.maintenance() {
                        section { h3 { (time(window.start)) " to " (time(window.end)) } p.text { (window.title) } }
                    }
                    h2 { "Incidents" }
                    @if self.incidents().next().is_none() { p { "No incident has been reported in the last 90 days." } }
                    @for incident in self.incidents() { (incident_section(incident)) }
                    p.muted { a href="feed.atom" { "Atom feed" } " · " a href="status.json" { "JSON" } }
                } }
            }
        }
    }

    fn atom(&self) -> Html {
        let entry = |id: String, title: String, at: Timestamp, text: &str| {
            html! { entry { id { "urn:shanraq:status:" (id) } title { (title) } updated { (format!("{at:.0}")) } content type="text" { (text) } } }
        };
        let feed_id = self.records.begin().map_or(0, Timestamp::as_millisecond);
        html! {
            (Html::from_already_escaped_const("<?xml version=\"1.0\" encoding=\"utf-8\"?>\n"))
            feed xmlns="http://www.w3.org/2005/Atom" {
                id { "urn:shanraq:status:" (feed_id) }
                title { (self.title) }
                updated { (format!("{:.0}", self.now)) }
                author { name { (self.title) } }
                @for window in self.records.maintenance().iter().filter(|it| !it.is_rollout && self.is_recent(it.end)) {
                    @let title = match window.start == window.end {
                        true => format!("Cancelled: maintenance from {}", plain_time(window.start)),
                        false => format!("Maintenance from {} to {}", plain_time(window.start), plain_time(window.end)),
                    };
                    (entry(window.id.clone(), title, window.changed, &window.title))
                }
                @for incident in self.incidents() {
                    @let title = format!("Incident of {}", plain_time(incident.opened));
                    @if let Some(at) = incident.resolved {
                        (entry(format!("{}:resolved", public_id(incident)), format!("{title}: resolved"), at, "The incident is resolved."))
                    }
                    @for (at, text) in incident.updates.iter().rev() {
                        (entry(at.as_nanosecond().to_string(), title.clone(), *at, text))
                    }
                }
            }
        }
    }
}

/// The id without its first letter, which would reveal that an incident concerns security.
fn public_id(incident: &Incident) -> &str {
    &incident.id[2..]
}

fn incident_section(incident: &Incident) -> Html {
    html! {
        section id=(public_id(incident)) {
            h3 { "Incident of " (time(incident.opened)) }
            @if let Some(at) = incident.resolved { p { strong { "Resolved" } " at " (time(at)) "." } }
            @for (at, text) in incident.updates.iter().rev() { p.text { span.muted { (time(*at)) } br; (text) } }
        }
    }
}

fn day_bar(day: &Day) -> Html {
    let uptime = uptime(&[*day]);
    let class = match uptime {
        None => "unknown",
        Some(0.9999..) => "operational",
        Some(0.99..) => "degraded",
        Some(_) => "outage",
    };
    html! { span class=(class) title={ (day.date) ": " (percent(uptime)) } {} }
}

/// The fraction of the observed time in which the ledger was available.
fn uptime(days: &[Day]) -> Option<f64> {
    let watched_s: f64 = days.iter().map(|day| day.watched_s).sum();
    let down_s: f64 = days.iter().map(|day| day.down_s).sum();
    (watched_s > 0.0).then(|| (1.0 - down_s / watched_s).clamp(0.0, 1.0))
}

/// Rounds down, so that a period with downtime never shows 100 %.
fn percent(fraction: Option<f64>) -> String {
    fraction.map_or("no data".to_owned(), |it| {
        format!("{:.3} %", (it * 1e5).floor() / 1e3)
    })
}

fn plain_time(at: Timestamp) -> String {
    at.strftime("%-d %b %Y, %H:%M UTC").to_string()
}

fn time(at: Timestamp) -> Html {
    html! { time datetime=(format!("{at:.0}")) { (plain_time(at)) } }
}
