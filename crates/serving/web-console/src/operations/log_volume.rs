//! Charts of the number of log lines, by level and by host.

use super::logs::{gaps, monitored_page, period, period_field};
use crate::json::Json as _;
use crate::layout::PageResult;
use crate::params::{Params, url};
use crate::ui::{self, Line, TimeChart};
use crate::visitor::Visitor;
use maud::{Html, html};
use serde_json::Value;
use std::collections::BTreeMap;

pub(super) const PATH: &str = "/console/logs/volume";

pub(super) async fn show(v: Visitor, query: Params) -> PageResult {
    let [since, until] = period(&query);
    let volume = v
        .get(&url(
            "/cluster/logs/volume",
            &[("since", &since), ("until", &until)],
        ))
        .await;
    monitored_page(&v, &t!(v, "logs-volume"), volume, |volume| {
        html! {
            form.card.form-card method="get" action=(PATH) {
                div.field-row { (period_field(&v, &query)) }
                p.actions { button { (t!(v, "logs-show")) } }
            }
            (gaps(&v, volume))
            (chart(&v, volume, "level", &t!(v, "logs-volume-by-level")))
            (chart(&v, volume, "host", &t!(v, "logs-volume-by-host")))
        }
    })
}

/// One line for each value of a field, in lines per minute. The legend has the totals.
fn chart(v: &Visitor, volume: &Value, field: &str, title: &str) -> Html {
    let mut sums: BTreeMap<&str, Vec<u64>> = BTreeMap::new();
    for series in volume.list("series") {
        let (counts, sum) = (series.list("counts"), sums.entry(series.text(field)).or_default());
        sum.resize(counts.len(), 0);
        sum.iter_mut()
            .zip(counts)
            .for_each(|(sum, count)| *sum += count.as_u64().unwrap_or(0));
    }
    let interval_s = volume["interval_seconds"].as_f64().unwrap_or(60.0);
    let line = |(index, (name, counts)): (usize, (&str, Vec<u64>))| {
        let last = (counts.len().max(2) - 1) as f64;
        let point = |(index, count): (usize, &u64)| (index as f64 / last, *count as f64 * 60.0 / interval_s);
        Line {
            label: format!("{name}: {}", v.amount(counts.iter().sum::<u64>(), 0)),
            style: match (field, name) {
                ("level", "info") => 0,
                ("level", "warn") => 1,
                ("level", "fatal") => 2,
                ("level", _) => 3,
                _ => index,
            },
            points: counts.iter().enumerate().map(point).collect(),
        }
    };
    let lines: Vec<Line> = sums.into_iter().enumerate().map(line).collect();
    let clock = |offset_s: f64| {
        let time = v.local_time(volume.number("since") + (offset_s * 1e9) as u128);
        time.strftime("%H:%M").to_string()
    };
    let body = html! {
        @if lines.is_empty() { (ui::empty(&t!(v, "logs-none"), html! {})) }
        @else {
            (TimeChart {
                label: title,
                lines: &lines,
                x_labels: &[0.0, 30.0, 60.0].map(|intervals| clock(intervals * interval_s)),
                format: &|value| super::decimal(v, &value.into(), 0),
            })
        }
    };
    ui::card(title, body)
}
