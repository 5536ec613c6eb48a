//! The list of incidents with their measures, and one incident with its timeline, its steps and its review.

use super::logs::monitored_page;
use super::{decimal, duration, read_promptly};
use crate::json::Json as _;
use crate::layout::{PageResult, redirect};
use crate::params::{Params, encode, url};
use crate::ui::{self, Field, Tone};
use crate::visitor::Visitor;
use axum::extract::Path;
use axum::http::header;
use axum::response::IntoResponse as _;
use maud::{Html, html};
use serde_json::{Value, json};

pub(super) const PATH: &str = "/console/incidents";
const API: &str = "/cluster/incidents";
const CATEGORIES: [&str; 3] = ["availability", "integrity", "security"];

fn link(id: &str) -> String {
    format!("{PATH}/{}", encode(id))
}

pub(super) async fn list(v: Visitor, query: Params) -> PageResult {
    list_page(&v, &query, html! {}).await
}

pub(super) async fn open(v: Visitor, form: Params) -> PageResult {
    let body = json!({ "category": form.get("category"), "title": form.get("title") });
    match v.post(API, &body).await {
        Ok(details) => Ok(redirect(&link(details["incident"].text("id")))),
        Err(problem) => Ok((
            problem.status,
            list_page(&v, &form, ui::problem_notice(&v, &problem)).await?,
        )
            .into_response()),
    }
}

async fn list_page(v: &Visitor, form: &Params, notice: Html) -> PageResult {
    let list = v.get(&url(API, &[("before", form.get("before"))])).await;
    let report = read_promptly(v, "/cluster/incident-report").await;
    monitored_page(v, &t!(v, "incidents"), list, |list| {
        let incidents = list.list("incidents");
        let last = incidents.last().filter(|_| list["truncated"] == true);
        let older = last.map(|last| url(PATH, &[("before", last.text("opened"))]));
        let table = html! {
            @if incidents.is_empty() { (ui::empty(&t!(v, "incidents-none"), html! {})) }
            @else { (incident_table(v, incidents)) }
            (ui::pagination(v, (!form.get("before").is_empty()).then_some(PATH), older.as_deref()))
        };
        let categories = CATEGORIES.map(|name| (name, t!(v, &format!("incidents-{name}"))));
        let fields = html! {
            div.field-row {
                (Field::new("title", t!(v, "incidents-title"), form.get("title")).required())
                (Field::new("category", t!(v, "incidents-category"), form.get("category")).options(categories))
            }
            p.actions { button { (t!(v, "incidents-declare")) } }
        };
        html! {
            (notice)
            div id="incidents" data-poll=(url(PATH, &[("before", form.get("before"))])) { (ui::card(&t!(v, "logs-newest-first"), table)) }
            @match &report {
                Ok(report) => (report_cards(v, report)),
                Err(problem) => section.card { (ui::failed(v, problem)) },
            }
            @if v.can("openIncident") { (ui::card(&t!(v, "incidents-declare"), form_to(PATH, fields))) }
        }
    })
}

/// Unlike other forms, these work without a writer.
fn form_to(action: &str, fields: Html) -> Html {
    html! { form method="post" action=(action) { fieldset.fields { (fields) } } }
}

fn status_badge(v: &Visitor, status: &str) -> Html {
    let tone = match status {
        "open" | "overdue" => Tone::Bad,
        "acknowledged" => Tone::Warn,
        "reviewed" | "done" => Tone::Good,
        _ => Tone::Neutral,
    };
    ui::badge(tone, &t!(v, &format!("incidents-status-{status}")))
}

fn incident_table(v: &Visitor, incidents: &[Value]) -> Html {
    let head = html! {
        th { (t!(v, "incidents-incident")) }
        th { (t!(v, "incidents-status")) }
        th.secondary { (t!(v, "incidents-opened")) }
        th.number { (t!(v, "incidents-duration")) }
    };
    let rows = html! {
        @for incident in incidents {
            tr {
                td { a href=(link(incident.text("id"))) { (incident.text("id")) } p.muted { bdi { (incident.text("title")) } } }
                td { (status_badge(v, incident.text("status"))) }
                td.secondary { (v.time(incident.number("opened"))) }
                td.number { (duration(v, &incident["duration_seconds"])) }
            }
        }
    };
    ui::table(&t!(v, "incidents"), head, rows)
}

fn report_cards(v: &Visitor, report: &Value) -> Html {
    let percent = json!(100.0 * report["yearly_budget_spent"].as_f64().unwrap_or_default());
    let security = html! {
        @if report.list("security_incidents").is_empty() { "0" }
        @for row in report.list("security_incidents") { p { (row["count"]) " × " (row.text("kind")) " " (super::alerts::severity(v, row.text("severity"))) } }
    };
    let measures = ui::facts(&[
        (t!(v, "incidents-failures"), html! { (report["failures"]) }),
        (
            t!(v, "incidents-downtime"),
            html! { (duration(v, &report["downtime_seconds"])) },
        ),
        (
            t!(v, "incidents-budget"),
            html! { (decimal(v, &percent, 2)) "\u{a0}%" },
        ),
        (
            t!(v, "incidents-mtbf"),
            html! { (duration(v, &report["mtbf_seconds"])) },
        ),
        (
            t!(v, "incidents-mttr"),
            html! { (duration(v, &report["mttr_seconds"])) },
        ),
        (t!(v, "incidents-security-count"), security),
    ]);
    let responses = html! {
        @for response in report.list("responses") {
            tr {
                td { (t!(v, &format!("incidents-response-{}", response.text("name")))) }
                td.number {
                    @if response["last_time"].is_null() { (t!(v, "incidents-never")) } @else { (v.time(response.number("last_time"))) }
                }
            }
        }
    };
    let head = html! { th { (t!(v, "incidents-response")) } th.number { (t!(v, "alerts-last-seen")) } };
    html! {
        div.columns {
            (ui::card(&t!(v, "incidents-since", date = v.date(report.number("since"))), measures))
            (ui::card(&t!(v, "incidents-responses"), ui::table(&t!(v, "incidents-responses"), head, responses)))
        }
        @if !report.list("open_actions").is_empty() {
            (ui::card(&t!(v, "incidents-actions"), action_table(v, report.list("open_actions"))))
        }
        @for window in report.list("maintenance") {
            (ui::card(&t!(v, "incidents-maintenance"), html! {
                p { bdi { (window.text("title")) } } p.muted { (v.time(window.number("start"))) " – " (v.time(window.number("end"))) }
            }))
        }
    }
}

fn action_table(v: &Visitor, actions: &[Value]) -> Html {
    let head = html! {
        th { (t!(v, "incidents-action")) }
        th { (t!(v, "incidents-owner")) }
        th { (t!(v, "incidents-due")) }
        th { (t!(v, "incidents-status")) }
    };
    let rows = html! {
        @for action in actions {
            @let incident = action.text("incident");
            tr {
                td { bdi.lines { (action.text("text")) } p.muted { a href=(link(incident)) { (incident) } } }
                td { bdi { (action.text("owner")) } }
                td { (action.text("due")) }
                td {
                    @if action["status"] != "open" { (status_badge(v, action.text("status"))) }
                    @if action["status"] != "done" && v.can("takeIncidentStep") {
                        (step_form(v, incident, "complete_action", ui::hidden("action", action.text("id"))))
                    }
                }
            }
        }
    };
    ui::table(&t!(v, "incidents-actions"), head, rows)
}

fn step_form(v: &Visitor, id: &str, step: &str, fields: Html) -> Html {
    let button = html! { p.actions { button { (t!(v, &format!("incidents-step-{step}"))) } } };
    form_to(&link(id), html! { (ui::hidden("step", step)) (fields) (button) })
}

pub(super) async fn show(v: Visitor, Path(id): Path<String>) -> PageResult {
    incident_page(&v, &id, &Params::default(), html! {}).await
}

pub(super) async fn take_step(v: Visitor, Path(id): Path<String>, form: Params) -> PageResult {
    let mut body = json!({ "step": form.get("step") });
    // A field's name is also its id, so each form's text is named after its step.
    for (field, name) in [
        ("text", form.get("step")),
        ("owner", "owner"),
        ("due", "due"),
        ("action", "action"),
    ] {
        if !form.get(name).is_empty() {
            body[field] = form.get(name).into();
        }
    }
    if form.get("force") == "true" {
        body["force"] = true.into();
    }
    match v.post(&format!("{API}/{}/steps", encode(&id)), &body).await {
        Ok(details) => Ok(redirect(&link(details["incident"].text("id")))),
        Err(problem) => {
            let page = incident_page(&v, &id, &form, ui::problem_notice(&v, &problem)).await?;
            Ok((problem.status, page).into_response())
        }
    }
}

pub(super) async fn download_review(v: Visitor, Path(id): Path<String>) -> PageResult {
    let details = v.get(&format!("{API}/{}", encode(&id))).await?;
    let disposition = format!(
        "attachment; filename=\"review-{}.md\"",
        encode(details["incident"].text("id"))
    );
    let headers = [
        (header::CONTENT_TYPE, "text/markdown; charset=utf-8".to_owned()),
        (header::CONTENT_DISPOSITION, disposition),
    ];
    Ok((headers, details.text("review").to_owned()).into_response())
}

async fn incident_page(v: &Visitor, id: &str, form: &Params, notice: Html) -> PageResult {
    let details = v.get(&format!("{API}/{}", encode(id))).await?;
    let (incident, may_act) = (&details["incident"], v.can("takeIncidentStep"));
    let (id, is_open) = (incident.text("id"), incident["resolved"].is_null());
    let text = |step: &str, label| Field::new(step, label, form.get(step)).lines(2);
    let handling = html! {
        @if is_open && incident["acknowledged_by"].is_null() { (step_form(v, id, "acknowledge", html! {})) }
        (step_form(v, id, "note", html! { (text("note", t!(v, "incidents-note")).hint(t!(v, "incidents-note-hint")).required()) }))
        (step_form(v, id, "publish", html! { (text("publish", t!(v, "incidents-update")).hint(t!(v, "incidents-update-hint")).required()) }))
        @if is_open {
            (step_form(v, id, "resolve", html! {
                @if !details.list("firing").is_empty() {
                    p { label { input type="checkbox" name="force" value="true"; " " (t!(v, "incidents-force")) } }
                }
            }))
        }
    };
    let review = html! {
        @if let Some(cause) = details["cause"].as_str() { p { bdi.lines { (cause) } } }
        @if !details.list("actions").is_empty() { (action_table(v, details.list("actions"))) }
        @if may_act {
            (step_form(v, id, "add_action", html! {
                (text("add_action", t!(v, "incidents-action")).required())
                div.field-row {
                    (Field::new("owner", t!(v, "incidents-owner"), form.get("owner")).required())
                    (Field::new("due", t!(v, "incidents-due"), form.get("due")).kind("date").required())
                }
            }))
            @if !is_open { (step_form(v, id, "finish_review", html! { (text("finish_review", t!(v, "incidents-cause")).required()) })) }
        }
    };
    let download = html! { a href={ (link(id)) "/review" } { (t!(v, "incidents-download")) } };
    let content = html! {
        (notice)
        div.stack id="incident" data-poll=(link(id)) { (summary(v, &details)) (timeline(v, details.list("timeline"))) }
        div.columns {
            @if may_act { (ui::card(&t!(v, "incidents-handling"), handling)) }
            (ui::card_with(&t!(v, "incidents-review"), download, review))
        }
    };
    Ok(v.page(id, content))
}

fn summary(v: &Visitor, details: &Value) -> Html {
    let incident = &details["incident"];
    let facts = ui::facts(&[
        (
            t!(v, "incidents-category"),
            html! { (t!(v, &format!("incidents-{}", incident.text("category")))) },
        ),
        (
            t!(v, "alerts-severity"),
            super::alerts::severity(v, incident.text("severity")),
        ),
        (
            t!(v, "incidents-opened"),
            v.precise_time(incident.number("opened")),
        ),
        (
            t!(v, "incidents-acknowledged-by"),
            html! { (incident.text("acknowledged_by")) },
        ),
        (
            t!(v, "alerts-resolved"),
            html! { @if !incident["resolved"].is_null() { (v.precise_time(incident.number("resolved"))) } },
        ),
        (
            t!(v, "incidents-duration"),
            html! { (duration(v, &incident["duration_seconds"])) },
        ),
        (
            t!(v, "incidents-downtime"),
            html! { (duration(v, &incident["downtime_seconds"])) },
        ),
        (
            t!(v, "incidents-firing"),
            html! { @for alert in details.list("firing").iter().filter_map(Value::as_str) { p { (alert) } } },
        ),
    ]);
    ui::card_with(
        incident.text("title"),
        status_badge(v, incident.text("status")),
        facts,
    )
}

fn timeline(v: &Visitor, entries: &[Value]) -> Html {
    let head = html! { th { (t!(v, "ops-time")) } th { (t!(v, "alerts-event")) } };
    let rows = html! {
        @for entry in entries {
            tr {
                td { (v.precise_time(entry.number("time"))) }
                td { @if let Some(name) = entry["by"].as_str() { strong { bdi { (name) } } ": " } bdi.lines { (entry.text("text")) } }
            }
        }
    };
    ui::card(
        &t!(v, "incidents-timeline"),
        ui::table(&t!(v, "incidents-timeline"), head, rows),
    )
}
