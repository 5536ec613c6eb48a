//! The checklist that secures a new ledger. It stores nothing: each step is judged from the ledger's state.
//! Approval comes last, because the other changes would need a second person afterwards.

mod approval;
mod staff;

pub(crate) use approval::without_threshold;

use crate::json::Json as _;
use crate::layout::{NavItem, PageResult, redirect};
use crate::money::directory::Directory;
use crate::multipart::{self, Upload};
use crate::operations::{backups, is_archive_late, shards};
use crate::params::Params;
use crate::problem::Problem;
use crate::routing::{get, post};
use crate::security;
use crate::ui::{self, Field, Tone};
use crate::visitor::Visitor;
use api_types::approvals::ApprovalRulesInForce;
use api_types::compliance::screening::ScreeningStatus;
use axum::Router;
use axum::extract::Request;
use axum::http::StatusCode;
use axum::response::IntoResponse as _;
use maud::{Html, html};
use serde_json::{Value, json};

pub(crate) const PATH: &str = "/console/setup";
const AUDIT: &str = "/console/setup/audit";
const SANCTIONS: &str = "/console/setup/sanctions";
const DRILL: &str = "/console/setup/drill";

pub(crate) const NAVIGATION: &[NavItem] = &[NavItem {
    label: "setup",
    href: PATH,
    operation: "setApprovalRules",
}];

pub(crate) fn routes() -> Router {
    Router::new()
        .route(PATH, get(show))
        .route(staff::PATH, post(staff::invite))
        .route(AUDIT, post(enable_audit))
        .route(SANCTIONS, post(import_list))
        .route(DRILL, post(start_drill))
        .route(approval::PATH, post(approval::enable))
}

/// Whether the visitor may take every step, as an administrator may.
pub(crate) fn is_permitted(v: &Visitor) -> bool {
    let operations = [
        "setApprovalRules",
        "listLedgers",
        "importSanctionsList",
        "startDrill",
    ];
    operations.into_iter().all(|operation| v.can(operation))
}

fn require_permission(v: &Visitor) -> Result<(), Problem> {
    match is_permitted(v) {
        true => Ok(()),
        false => Err(Problem::from_status(StatusCode::FORBIDDEN)),
    }
}

struct Step {
    /// The id of its card. Its messages are `setup-NAME` and `setup-NAME-hint`.
    name: &'static str,
    is_done: bool,
    body: Html,
}

async fn show(v: Visitor) -> PageResult {
    page(&v, &Params::default(), html! {}).await
}

async fn page(v: &Visitor, form: &Params, notice: Html) -> PageResult {
    require_permission(v)?;
    let users = v.get(staff::API).await?;
    let audit = v.get("/v1/audit").await?;
    let screening: ScreeningStatus = v.get_as("/v1/screening").await?;
    let backups = backups::read_all(v).await?;
    let rules: ApprovalRulesInForce = v.get_as(approval::API).await?;
    let directory = Directory::load(v, &[]).await?;
    let is_sharded = backups.len() > 1;
    let is_drilling = backups.iter().flatten().any(|it| it["drill_running"] == true);
    let has_administrator = v.me["closed"] == true;
    let has_approvers = staff::has_approvers(&users);
    let steps = [
        Step {
            name: "administrator",
            is_done: has_administrator,
            body: html! { @if !has_administrator { (security::how_to_enable(v)) } },
        },
        staff::step(v, &users, rules.enabled),
        audit_step(v, &audit),
        sanctions_step(v, &screening),
        backup_step(v, &backups, is_drilling),
        approval::step(v, form, &rules, &directory, has_approvers, is_sharded),
    ];
    let content = html! {
        (notice)
        @if steps.iter().all(|step| step.is_done) { (ui::notice(Tone::Good, t!(v, "setup-complete"))) }
        @for (index, step) in steps.iter().enumerate() {
            div.narrow id=(step.name) data-poll=[(is_drilling && step.name == "backup").then_some(PATH)] {
                (card(v, index + 1, step, has_administrator || index == 0))
            }
        }
    };
    Ok(v.page(&t!(v, "setup"), content))
}

fn card(v: &Visitor, number: usize, step: &Step, is_unlocked: bool) -> Html {
    let title = t!(v, &format!("setup-{}", step.name));
    let badge = match step.is_done {
        true => ui::badge(Tone::Good, &t!(v, "setup-done")),
        false => ui::badge(Tone::Neutral, &t!(v, "setup-to-do")),
    };
    let body = html! {
        p.muted { (t!(v, &format!("setup-{}-hint", step.name))) }
        @if is_unlocked { (step.body) }
    };
    ui::card_with(&format!("{number}. {title}"), badge, body)
}

fn submit_button(label: &str) -> Html {
    html! { p.actions { button.primary { (label) } } }
}

fn audit_step(v: &Visitor, audit: &Value) -> Step {
    let is_done = audit["enabled"] == true;
    Step {
        name: "audit",
        is_done,
        body: html! { @if !is_done { (ui::form(v, AUDIT, submit_button(&t!(v, "setup-turn-on")))) } },
    }
}

fn sanctions_step(v: &Visitor, screening: &ScreeningStatus) -> Step {
    let fields = html! {
        (Field::new("file", t!(v, "files-file"), "").kind("file").hint(t!(v, "screening-file-hint")).required())
        (multipart::encoding_field(v))
        (submit_button(&t!(v, "screening-import")))
    };
    Step {
        name: "sanctions",
        is_done: screening.enabled,
        body: html! { @if !screening.enabled { (multipart::form(v, SANCTIONS, fields)) } },
    }
}

fn is_tested(backups: &Value) -> bool {
    backups["drills"][0]["passed"] == true && !is_archive_late(&backups["archive"])
}

/// What keeps one shard's backup from passing. It is empty if nothing does.
fn backup_obstacle(v: &Visitor, reading: &Result<Value, Problem>) -> Html {
    match reading {
        Err(problem) => ui::problem_notice(v, problem),
        Ok(it) if it["archive"].is_null() => html! { p { (t!(v, "ops-no-archive-hint")) } },
        Ok(it) if it["drills"][0]["passed"] == false && it["drill_running"] != true => {
            let reason = it["drills"][0].text("problem");
            ui::notice(
                Tone::Bad,
                html! { (t!(v, "overview-drill-failed")) " " span lang="en" { (reason) } },
            )
        }
        Ok(_) => html! {},
    }
}

fn backup_step(v: &Visitor, readings: &[Result<Value, Problem>], is_drilling: bool) -> Step {
    let is_done = readings.iter().all(|it| it.as_ref().is_ok_and(is_tested));
    let archives: Vec<&Value> = readings
        .iter()
        .flatten()
        .filter_map(|it| it.get("archive"))
        .collect();
    let lacks_keys = archives.iter().any(|it| it.number("bundle_missing_keys") > 0);
    let body = html! {
        @for (shard, reading) in readings.iter().enumerate() {
            @let obstacle = backup_obstacle(v, reading);
            @if readings.len() > 1 && !ui::is_empty(&obstacle) { strong { (shards::name(v, shard)) } }
            (obstacle)
        }
        @if is_drilling {
            p { (ui::badge(Tone::Neutral, &t!(v, "ops-drill-running"))) }
        } @else if !is_done && !archives.is_empty() {
            (ui::form(v, DRILL, submit_button(&t!(v, "ops-start-drill"))))
        }
        @if lacks_keys { (ui::notice(Tone::Warn, t!(v, "setup-keep-key-file"))) }
    };
    Step {
        name: "backup",
        is_done,
        body,
    }
}

/// Returns to a step after its form was sent, or shows the checklist with the problem or the warnings.
async fn finish(v: &Visitor, step: &str, form: &Params, result: Result<Value, Problem>) -> PageResult {
    match result {
        Ok(response) if response.list("warnings").is_empty() => Ok(redirect(&format!("{PATH}#{step}"))),
        Ok(response) => page(v, form, security::warnings(&response)).await,
        Err(problem) => {
            let checklist = page(v, form, ui::problem_notice(v, &problem)).await?;
            Ok((problem.status, checklist).into_response())
        }
    }
}

async fn enable_audit(v: Visitor, form: Params) -> PageResult {
    require_permission(&v)?;
    let result = v.put("/v1/audit", &json!({ "enabled": true })).await;
    finish(&v, "audit", &form, result).await
}

async fn import_list(v: Visitor, request: Request) -> PageResult {
    require_permission(&v)?;
    let upload = Upload::read(request).await?;
    let encoding = upload.fields.get("encoding");
    let target = crate::params::url("/v1/screening/lists", &[("encoding", encoding)]);
    let result = upload.send(&v, &target).await;
    finish(&v, "sanctions", &upload.fields, result).await
}

async fn start_drill(v: Visitor, form: Params) -> PageResult {
    require_permission(&v)?;
    let result = backups::start_drills(&v).await;
    finish(&v, "backup", &form, result).await
}
