//! The post-incident review, in Markdown.

use crate::event::Category;
use crate::incident::Incident;
use crate::measures::{BUDGET_PER_MONTH_S, BUDGET_PER_YEAR_S};
use crate::records::Records;
use jiff::Timestamp;
use std::fmt::Write as _;

impl Records {
    /// The review of an incident. It is marked as a draft until a person has recorded the cause.
    pub fn review(&self, incident: &Incident, now: Timestamp) -> String {
        let draft = if incident.review.is_some() { "" } else { " (draft)" };
        let mut text = format!(
            "# Review of incident {}{draft}\n\n{}\n\n",
            incident.id,
            escape(&incident.title)
        );
        text += "## Impact\n\n| Measure | Value |\n| --- | --- |\n";
        for (name, value) in impact(incident, now) {
            let _ = writeln!(text, "| {name} | {value} |");
        }
        text += "\n## Cause\n\n";
        text += &match &incident.review {
            Some(review) => format!(
                "{}\n\nReviewed by {} on {}.\n",
                escape(&review.text),
                escape(review.by.as_deref().unwrap_or_default()),
                time(review.at)
            ),
            None => format!(
                "The cause has not been recorded. Record it with `shanraq monitor incident review {} --cause TEXT`.\n",
                incident.id
            ),
        };
        text += "\n## Actions\n\n";
        text += match incident.actions.is_empty() {
            true => "There are no actions.\n",
            false => "| Id | Action | Owner | Due | Status |\n| --- | --- | --- | --- | --- |\n",
        };
        for action in &incident.actions {
            let status = action.status(now);
            let (what, owner) = (escape(&action.text), escape(&action.owner));
            let _ = writeln!(
                text,
                "| {} | {what} | {owner} | {} | {status} |",
                action.id, action.due
            );
        }
        text += "\n## Timeline\n\n| Time | Who | What |\n| --- | --- | --- |\n";
        let (entries, mut counts) = (
            self.timeline(incident),
            std::collections::BTreeMap::<&str, usize>::new(),
        );
        for entry in entries.iter().filter(|it| it.by.is_none()) {
            *counts.entry(&entry.text).or_default() += 1;
        }
        for entry in entries {
            // A service that keeps restarting would otherwise fill the table.
            let repeats = match entry
                .by
                .as_ref()
                .map_or_else(|| counts.remove(entry.text.as_str()), |_| Some(1))
            {
                None => continue,
                Some(1) => String::new(),
                Some(count) => format!(" ({count} times in all)"),
            };
            let by = escape(entry.by.as_deref().unwrap_or_default());
            let _ = writeln!(
                text,
                "| {} | {by} | {}{repeats} |",
                time(entry.at),
                escape(&entry.text)
            );
        }
        text
    }
}

fn impact(incident: &Incident, now: Timestamp) -> Vec<(&'static str, String)> {
    let after = |at: Timestamp| format_duration(at.duration_since(incident.opened).as_secs_f64());
    let acknowledged = incident.acknowledged.as_ref();
    let mut rows = vec![
        ("Category", incident.category.as_str().to_owned()),
        ("Severity", incident.severity.as_str().to_owned()),
        ("Opened", time(incident.opened)),
        (
            "Acknowledged",
            acknowledged.map_or("no".to_owned(), |(at, by)| {
                format!("after {}, by {}", after(*at), escape(by))
            }),
        ),
        ("Resolved", incident.resolved.map_or("not yet".to_owned(), time)),
    ];
    if incident.recovered().is_some() {
        rows.push((
            "Time to recovery",
            format_duration(incident.duration(now).as_secs_f64()),
        ));
    }
    match incident.downtime.map(|downtime| downtime.as_secs_f64()) {
        Some(seconds) => {
            let [month, year] =
                [BUDGET_PER_MONTH_S, BUDGET_PER_YEAR_S].map(|budget| 100.0 * seconds / budget);
            rows.push(("Downtime, as the probe saw it", format_duration(seconds)));
            rows.push((
                "Error budget spent, at 99.99 %",
                format!("{month:.1} % of a month's, {year:.2} % of a year's"),
            ));
        }
        None if incident.category == Category::Availability => {
            rows.push(("Downtime", "not measured yet".to_owned()))
        }
        None => {}
    }
    rows
}

fn time(at: Timestamp) -> String {
    at.strftime("%F %T UTC").to_string()
}

/// Keeps a text from becoming markup, a link or several table cells.
fn escape(text: &str) -> String {
    let mut escaped = String::new();
    for (index, c) in text.char_indices() {
        match c {
            '\n' => escaped += "<br>",
            '\\' | '`' | '*' | '_' | '[' | ']' | '<' | '>' | '|' | '&' | '~' => escaped.extend(['\\', c]),
            '#' | '-' | '+' if index == 0 => escaped.extend(['\\', c]),
            _ => escaped.push(c),
        }
    }
    escaped
}

/// Formats a duration with at most two units.
pub fn format_duration(seconds: f64) -> String {
    let whole = seconds.round() as u64;
    match whole {
        0..60 => format!("{seconds:.1} s"),
        60..3_600 => format!("{} min {} s", whole / 60, whole % 60),
        3_600..86_400 => format!("{} h {} min", whole / 3_600, whole % 3_600 / 60),
        _ => format!("{} d {} h", whole / 86_400, whole % 86_400 / 3_600),
    }
}
