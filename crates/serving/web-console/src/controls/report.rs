//! The controls report: the state of each control, the requirements that it serves, and what remains the bank's duty.

use super::label;
use crate::layout::PageResult;
use crate::ui::{self, Tone};
use crate::visitor::Visitor;
use api_types::compliance::report::{ControlResult, Duty, Report, Status};
use maud::{Html, html};

pub(super) const PATH: &str = "/console/controls-report";

/// A control's position in the report and its tone. A status of a newer writer counts as unknown.
fn severity(control: &ControlResult) -> (u8, Tone) {
    match control.status {
        Status::Fail => (0, Tone::Bad),
        Status::Off => (2, Tone::Neutral),
        Status::Pass => (3, Tone::Good),
        Status::Unknown => (1, Tone::Warn),
    }
}

pub(super) async fn show(v: Visitor) -> PageResult {
    let report: Report = v.get_as("/v1/compliance/report").await?;
    let mut controls: Vec<_> = report.controls.iter().collect();
    controls.sort_by_key(|control| severity(control).0);
    let failing = controls.iter().filter(|it| it.status == Status::Fail).count();
    let facts = ui::facts(&[
        (t!(v, "report-generated"), v.time(report.generated)),
        (t!(v, "report-height"), html! { (v.count(report.height)) }),
    ]);
    let content = html! {
        @if failing > 0 { (ui::notice(Tone::Bad, t!(v, "report-failing", count = v.count(failing)))) }
        section.card { p { (t!(v, "report-disclaimer")) } (facts) }
        (ui::card(&t!(v, "report-controls"), controls_table(&v, &controls)))
        @if !report.duties.is_empty() { (ui::card(&t!(v, "report-duties"), duties_table(&v, &report.duties))) }
    };
    Ok(v.page(&t!(v, "controls-report"), content))
}

fn controls_table(v: &Visitor, controls: &[&ControlResult]) -> Html {
    let head = html! {
        th { (t!(v, "report-control")) } th { (t!(v, "compliance-status")) } th { (t!(v, "report-requirements")) }
    };
    let rows = html! {
        @for control in controls {
            tr {
                @let title = v.language.lookup(&format!("report-control-{}", control.id), None);
                td { strong { (title.as_deref().unwrap_or(&control.title)) } div.muted lang="en" { bdi { (control.evidence) } } }
                td { (ui::badge(severity(control).1, &label(v, "report-status", control.status.name()))) }
                td lang="en" { @for it in &control.requirements { div.unbroken { (it.framework) " " (it.reference) } } }
            }
        }
    };
    ui::table(&t!(v, "report-controls"), head, rows)
}

fn duties_table(v: &Visitor, duties: &[Duty]) -> Html {
    let head = html! { th { (t!(v, "report-framework")) } th { (t!(v, "report-duty")) } };
    let rows = html! { @for duty in duties { tr lang="en" { td { (duty.framework) } td { (duty.text) } } } };
    ui::table(&t!(v, "report-duties"), head, rows)
}
