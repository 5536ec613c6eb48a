//! The controls report: the state of each control, the requirements that it serves, and what remains the bank's duty.

use super::label;
use crate::json::Json as _;
use crate::layout::PageResult;
use crate::ui::{self, Tone};
use crate::visitor::Visitor;
use maud::{Markup, html};
use serde_json::Value;

pub(super) const PATH: &str = "/console/controls-report";

/// A control's position in the report and its tone. A status of a newer writer counts as unknown.
fn severity(control: &Value) -> (u8, Tone) {
    match control.text("status") {
        "fail" => (0, Tone::Bad),
        "off" => (2, Tone::Neutral),
        "pass" => (3, Tone::Good),
        _ => (1, Tone::Warn),
    }
}

pub(super) async fn show(v: Visitor) -> PageResult {
    let report = v.get("/v1/compliance/report").await?;
    let mut controls: Vec<&Value> = report.list("controls").iter().collect();
    controls.sort_by_key(|control| severity(control).0);
    let failing = controls.iter().filter(|it| it["status"] == "fail").count();
    let facts = ui::facts(&[
        (t!(v, "report-generated"), v.time(report.number("generated"))),
        (
            t!(v, "report-height"),
            html! { (v.count(report.number("height"))) },
        ),
    ]);
    let content = html! {
        @if failing > 0 { (ui::notice(Tone::Bad, t!(v, "report-failing", count = v.count(failing)))) }
        section.card { p lang="en" { (report.text("disclaimer")) } (facts) }
        (ui::card(&t!(v, "report-controls"), controls_table(&v, &controls)))
        @if !report.list("duties").is_empty() { (ui::card(&t!(v, "report-duties"), duties_table(&v, report.list("duties")))) }
    };
    Ok(v.page(&t!(v, "controls-report"), content))
}

fn controls_table(v: &Visitor, controls: &[&Value]) -> Markup {
    let head = html! {
        th { (t!(v, "report-control")) } th { (t!(v, "compliance-status")) } th { (t!(v, "report-requirements")) }
    };
    let rows = html! {
        @for control in controls {
            tr {
                td lang="en" { strong { (control.text("title")) } div.muted { bdi { (control.text("evidence")) } } }
                td { (ui::badge(severity(control).1, &label(v, "report-status", control.text("status")))) }
                td lang="en" { @for it in control.list("requirements") { div { (it.text("framework")) " " (it.text("reference")) } } }
            }
        }
    };
    ui::table(&t!(v, "report-controls"), head, rows)
}

fn duties_table(v: &Visitor, duties: &[Value]) -> Markup {
    let head = html! { th { (t!(v, "report-framework")) } th { (t!(v, "report-duty")) } };
    let rows = html! { @for duty in duties { tr lang="en" { td { (duty.text("framework")) } td { (duty.text("text")) } } } };
    ui::table(&t!(v, "report-duties"), head, rows)
}
