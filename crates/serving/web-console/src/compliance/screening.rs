//! The sanctions lists in force: import, settings, and a check of one name.

use super::review::{self, Setting};
use super::{complaint, finish, hits_table};
use crate::controls::label;
use crate::layout::PageResult;
use crate::multipart::{self, Upload};
use crate::params::{Params, encode, url};
use crate::ui::{self, Field, Tone};
use crate::visitor::Visitor;
use api_types::compliance::screening::{ScreenName, ScreenedName, ScreeningStatus, SetScreening};
use api_types::values::List;
use axum::extract::Request;
use maud::{Html, html};
use serde_json::Value;

pub(super) const PATH: &str = "/console/screening";
pub(super) const IMPORT_PATH: &str = "/console/screening/lists";
const API: &str = "/v1/screening";

pub(super) fn source_name(v: &Visitor, source: &str) -> String {
    label(v, "screening-source", source)
}

pub(super) async fn show(v: Visitor, query: Params) -> PageResult {
    let notice =
        html! { @if query.get("done") == "import" { (ui::notice(Tone::Good, t!(v, "screening-imported"))) } };
    page(&v, &Params::default(), notice, html! {}).await
}

pub(super) async fn import(v: Visitor, request: Request) -> PageResult {
    let imported = async {
        let upload = Upload::read(request).await?;
        let query = [
            ("force", "force"),
            ("name", "list"),
            ("dry_run", "dry_run"),
            ("encoding", "encoding"),
        ]
        .map(|(parameter, field)| (parameter, upload.fields.get(field)));
        let response = upload.send(&v, &url(&format!("{API}/lists"), &query)).await?;
        let is_dry_run = upload.fields.get("dry_run") == "true";
        crate::json::parse::<ScreeningStatus>(response).map(|status| import_report(&v, &status, is_dry_run))
    };
    let location = match imported.await {
        Ok(Some(report)) => return page(&v, &Params::default(), report, html! {}).await,
        Ok(None) => Ok(format!("{PATH}?done=import")),
        Err(problem) => Err(problem),
    };
    finish(&v, location, async |notice| {
        page(&v, &Params::default(), notice, html! {}).await
    })
    .await
}

/// `None` if the list was imported whole and removed nothing.
fn import_report(v: &Visitor, status: &ScreeningStatus, is_dry_run: bool) -> Option<Html> {
    let import = status.imports.first()?;
    if !is_dry_run && import.removed.is_empty() && status.warnings.is_empty() {
        return None;
    }
    let removed = html! {
        p { (source_name(v, &import.edition.source)) ": " (v.count(import.removed_count)) }
        ul { @for value in &import.removed { li { bdi { (value) } } } }
    };
    Some(html! {
        @if is_dry_run { (ui::notice(Tone::Warn, t!(v, "screening-not-imported"))) }
        @else { (ui::notice(Tone::Good, t!(v, "screening-imported"))) }
        @for warning in &status.warnings { (ui::notice(Tone::Warn, html! { span lang="en" { (warning) } })) }
        (ui::card(&t!(v, "screening-removed"), removed))
    })
}

/// Serves the page's forms without a file. A name is posted, so that it stays out of the browser's history.
pub(super) async fn change(v: Visitor, form: Params) -> PageResult {
    let result = match form.get("action") {
        "check" => match v
            .query_as::<ScreenedName>(
                &format!("{API}/check"),
                &ScreenName {
                    name: form.get("name").to_owned(),
                },
            )
            .await
        {
            Ok(found) if found.hits.is_empty() => {
                return page(
                    &v,
                    &form,
                    html! {},
                    ui::notice(Tone::Good, t!(v, "screening-no-hit")),
                )
                .await;
            }
            Ok(found) => return page(&v, &form, html! {}, hits_table(&v, &found.hits)).await,
            Err(problem) => Err(problem),
        },
        "remove" if form.get("confirmed").is_empty() => Err(complaint("not_confirmed")),
        "remove" => {
            v.post(
                &format!("{API}/lists/{}/end", encode(form.get("source"))),
                &Value::Null,
            )
            .await
        }
        _ => match form.get("threshold").parse::<u32>() {
            Ok(_) if review::is_due(&form) => return review_settings(&v, &form).await,
            Ok(percent) => {
                let lines = |name| {
                    form.get(name)
                        .lines()
                        .map(str::trim)
                        .filter(|it| !it.is_empty())
                        .map(Into::into)
                        .collect::<Vec<_>>()
                };
                let body = SetScreening {
                    threshold_percent: Some(percent),
                    fields: Some(List(lines("fields"))),
                    removed_fields: Some(List(lines("unscreened"))),
                    refused_countries: Some(List(lines("refused"))),
                    reviewed_countries: Some(List(lines("reviewed"))),
                    dismiss_by_birth_date: Some(form.get("births") == "on"),
                };
                v.put(API, &body).await
            }
            Err(_) => Err(complaint("not_a_number")),
        },
    };
    finish(&v, result.map(|_| PATH.to_owned()), async |notice| {
        page(&v, &form, notice, html! {}).await
    })
    .await
}

/// The name and value of each field of the settings form.
fn stored_settings(status: &ScreeningStatus) -> [(&'static str, String); 6] {
    [
        ("threshold", status.threshold_percent.to_string()),
        ("fields", status.fields.join("\n")),
        ("unscreened", status.removed_fields.join("\n")),
        ("refused", status.refused_countries.join("\n")),
        ("reviewed", status.reviewed_countries.join("\n")),
        (
            "births",
            if status.dismiss_by_birth_date { "on" } else { "off" }.to_owned(),
        ),
    ]
}

async fn review_settings(v: &Visitor, form: &Params) -> PageResult {
    let status: ScreeningStatus = v.get_as(API).await?;
    let settings = stored_settings(&status).map(|(name, stored)| {
        let show = |text: &str| match name {
            "births" => t!(
                v,
                if text == "on" {
                    "compliance-on"
                } else {
                    "compliance-off"
                }
            ),
            _ => Vec::from_iter(text.lines().map(str::trim)).join(", "),
        };
        Setting {
            name: t!(v, &format!("screening-{name}")),
            old: show(&stored),
            new: show(form.get(name)),
        }
    });
    Ok(review::page(
        v,
        PATH,
        form,
        html! { (t!(v, "screening")) },
        &settings,
    ))
}

async fn page(v: &Visitor, form: &Params, notice: Html, check_result: Html) -> PageResult {
    let status: ScreeningStatus = v.get_as(API).await?;
    let is_on = status.enabled;
    let badge = match (is_on, status.rescreening) {
        (false, _) => ui::badge(Tone::Neutral, &t!(v, "compliance-off")),
        (true, true) => ui::badge(Tone::Warn, &t!(v, "screening-rescreening")),
        (true, false) => ui::badge(Tone::Good, &t!(v, "compliance-on")),
    };
    let check = html! {
        @if form.get("action") == "check" { (crate::resume::marker(form)) }
        (Field::new("name", t!(v, "case-screened-name"), form.get("name")).hint(t!(v, "screening-check-hint")).required())
        p.actions { button name="action" value="check" { (t!(v, "screening-check")) } }
    };
    let import = html! {
        (Field::new("file", t!(v, "files-file"), "").kind("file").hint(t!(v, "screening-file-hint")).required())
        (multipart::encoding_field(v))
        (Field::new("list", t!(v, "screening-list-name"), "").hint(t!(v, "screening-list-name-hint")))
        label.choice { input type="checkbox" name="dry_run" value="true"; (t!(v, "screening-dry-run")) }
        label.choice { input type="checkbox" name="force" value="true"; (t!(v, "screening-force")) }
        p.actions { button.primary { (t!(v, "screening-import")) } }
    };
    let content = html! {
        (notice)
        @for warning in &status.warnings { (ui::notice(Tone::Warn, html! { span lang="en" { (warning) } })) }
        div id="lists" data-poll[status.rescreening] { (ui::card_with(&t!(v, "screening-lists"), badge, lists(v, &status))) }
        @for (count, key) in [(&status.payments, "screening-unnamed-payments"), (&status.accounts, "screening-unnamed-accounts")] {
            @if let Some(it) = count { p { (t!(v, key)) " " strong { (v.count(it.unnamed)) " / " (v.count(it.total)) } " (" (v.time(it.since)) ")" } }
        }
        @for (fields, key) in [(&status.default_fields, "screening-default-fields"), (&status.fields, "screening-fields"), (&status.removed_fields, "screening-unscreened")] {
            @if is_on && !fields.is_empty() { p { (t!(v, key)) ": " strong { bdi { (fields.join(", ")) } } } }
        }
        @if status.dismissed_hits > 0 { p { (t!(v, "screening-dismissed")) " " strong { (v.count(status.dismissed_hits)) } } }
        @if is_on && v.can("screenName") { (ui::card(&t!(v, "screening-check"), html! { (ui::form(v, PATH, check)) (check_result) })) }
        div.columns {
            @if v.can("importSanctionsList") { (ui::card(&t!(v, "screening-import"), multipart::form(v, IMPORT_PATH, import))) }
            @if v.can("setScreening") { (ui::card(&t!(v, "screening-settings"), settings(v, &status, form))) }
            @if is_on && v.can("removeSanctionsList") { (ui::card(&t!(v, "screening-remove"), removal(v, &status))) }
        }
    };
    Ok(v.page(&t!(v, "screening"), content))
}

fn lists(v: &Visitor, status: &ScreeningStatus) -> Html {
    if status.lists.is_empty() {
        return ui::empty(
            &t!(v, "screening-none"),
            html! { p.muted { (t!(v, "screening-none-hint")) } },
        );
    }
    let head = html! {
        th { (t!(v, "screening-list")) } th { (t!(v, "screening-published")) }
        th.number { (t!(v, "screening-entries")) } th.number.secondary { (t!(v, "screening-names")) }
        th { (t!(v, "screening-imported-at")) }
    };
    let rows = html! {
        @for list in &status.lists {
            tr {
                td { (source_name(v, &list.edition.source)) } td { (list.edition.published.as_deref().unwrap_or_default()) }
                td.number { (v.count(list.edition.entries)) } td.number.secondary { (v.count(list.edition.names)) }
                td { (v.time(list.imported)) div.muted { bdi { (list.imported_by.as_deref().unwrap_or_default()) } } }
            }
        }
    };
    ui::table(&t!(v, "screening-lists"), head, rows)
}

fn settings(v: &Visitor, status: &ScreeningStatus, form: &Params) -> Html {
    let [threshold, fields, unscreened, refused, reviewed, births] =
        stored_settings(status).map(|(name, stored)| match form.get("action") {
            "set" => form.get(name).to_owned(),
            _ => stored,
        });
    let switch = [("off", t!(v, "compliance-off")), ("on", t!(v, "compliance-on"))];
    let content = html! {
        (Field::new("threshold", t!(v, "screening-threshold"), &threshold).amount().hint(t!(v, "screening-threshold-hint")).required())
        (Field::new("fields", t!(v, "screening-fields"), &fields).lines(2).hint(t!(v, "screening-fields-hint")))
        (Field::new("unscreened", t!(v, "screening-unscreened"), &unscreened).lines(2).hint(t!(v, "screening-unscreened-hint")))
        (Field::new("refused", t!(v, "screening-refused"), &refused).lines(2).hint(t!(v, "screening-countries-hint")))
        (Field::new("reviewed", t!(v, "screening-reviewed"), &reviewed).lines(2).hint(t!(v, "screening-countries-hint")))
        (Field::new("births", t!(v, "screening-births"), &births).options(switch).hint(t!(v, "screening-births-hint")))
        p.actions { button name="action" value="set" { (t!(v, "compliance-save")) } }
    };
    review::form(v, PATH, content)
}

fn removal(v: &Visitor, status: &ScreeningStatus) -> Html {
    let sources = status
        .lists
        .iter()
        .map(|it| (it.edition.source.as_str(), source_name(v, &it.edition.source)));
    let content = html! {
        (Field::new("source", t!(v, "screening-list"), "").options(sources))
        label.choice { input type="checkbox" name="confirmed" value="true" required; (t!(v, "screening-remove-hint")) }
        p.actions { button.danger name="action" value="remove" { (t!(v, "screening-remove")) } }
    };
    ui::form(v, PATH, content)
}
