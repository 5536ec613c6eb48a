//! The chart of accounts, which the console edits one code at a time or replaces with a CSV file.

use super::document;
use crate::layout::{PageResult, redirect};
use crate::multipart::{self, Upload};
use crate::params::{Params, url};
use crate::ui::{self, Field, Tone};
use crate::visitor::Visitor;
use api_types::reports::{ACCOUNT_TYPES, ChartAccount, ChartOfAccounts};
use axum::extract::Request;
use axum::http::StatusCode;
use axum::response::IntoResponse;
use maud::{Html, html};
use report_tables::files;
use table_export::{Format, TableWriter};

pub(super) const PATH: &str = "/console/reports/chart";
pub(super) const FILE_PATH: &str = "/console/reports/chart.csv";
/// The file is read on the thread that serves requests.
const FILE_BYTES_MAX: usize = 1 << 20;
const API: &str = "/v1/chart-of-accounts";

pub(super) async fn show(v: Visitor, params: Params) -> PageResult {
    page(&v, &params, html! {}).await
}

pub(super) async fn save(v: Visitor, form: Params) -> PageResult {
    let mut chart: ChartOfAccounts = v.get_as(API).await?;
    let code: u32 = form.get("code").parse().unwrap_or_default();
    // Only a code that was chosen in the table is replaced, so that a typing error reclassifies nothing.
    if form.get("chosen") != form.get("code") && chart.accounts.iter().any(|it| it.code == code) {
        let notice = ui::notice(Tone::Bad, t!(v, "financial-code-exists"));
        return Ok((StatusCode::CONFLICT, page(&v, &form, notice).await?).into_response());
    }
    chart.accounts.retain(|it| it.code != code);
    if form.given("remove").is_none() {
        chart.accounts.push(ChartAccount {
            code,
            name: form.get("name").into(),
            account_type: form.get("type").to_owned(),
            opposite_code: form
                .given("opposite-code")
                .map(|it| it.parse().unwrap_or_default()),
        });
    }
    replace(&v, &form, &chart).await
}

pub(super) async fn download(v: Visitor) -> PageResult {
    let format = document::file_format(&v, "excel-csv").unwrap_or(Format::Csv);
    let mut writer = TableWriter::new(format, &[]);
    document::write(&mut writer, &files::chart_rows(&v.get_as(API).await?))?;
    Ok(document::attachment("chart", format, document::finish(writer)?))
}

/// Previews a chosen file, and stores one that a preview has carried.
pub(super) async fn upload(v: Visitor, request: Request) -> PageResult {
    v.require("setChartOfAccounts")?;
    let form = Upload::read_or_carried(request).await?;
    let encoding = form.fields.given("encoding").map(str::parse).transpose();
    let encoding = encoding.or(Err(crate::problem::Problem::from_status(StatusCode::BAD_REQUEST)))?;
    let chart = match payments::accounting_files::decode(&form.file, FILE_BYTES_MAX, encoding)
        .and_then(|text| files::read_chart(&text))
    {
        Ok(chart) => chart,
        Err(error) => {
            let notice = ui::notice(Tone::Bad, html! { span lang="en" { (error.to_string()) } });
            return Ok((
                StatusCode::UNPROCESSABLE_ENTITY,
                page(&v, &form.fields, notice).await?,
            )
                .into_response());
        }
    };
    if form.fields.given("content").is_some() {
        return replace(&v, &form.fields, &chart).await;
    }
    let stored = v.get_as(API).await?;
    let changes = files::chart_changes(&stored, &chart, &|key| v.language.translate(key, None));
    if changes.len() == 1 {
        return page(
            &v,
            &form.fields,
            ui::notice(Tone::Neutral, t!(v, "financial-chart-unchanged")),
        )
        .await;
    }
    let fields = html! {
        (form.carried())
        (ui::card(&t!(v, "confirm-title"), document::tables(&v, &changes, |_| None)))
        p.actions { button.primary { (t!(v, "confirm")) } a.button href=(PATH) { (t!(v, "financial-chart")) } }
    };
    Ok(v.page(&t!(v, "financial-chart"), multipart::form(&v, FILE_PATH, fields)))
}

async fn replace(v: &Visitor, form: &Params, chart: &ChartOfAccounts) -> PageResult {
    match v.put(API, chart).await {
        Ok(_) => Ok(redirect(PATH)),
        Err(problem) => Ok((
            problem.status,
            page(v, form, ui::problem_notice(v, &problem)).await?,
        )
            .into_response()),
    }
}

async fn page(v: &Visitor, form: &Params, notice: Html) -> PageResult {
    let chart: ChartOfAccounts = v.get_as(API).await?;
    let title = t!(v, "financial-chart");
    let label = |key: &str| t!(v, &format!("financial-{key}"));
    let field = |name: &str| Field::new(name, label(name), form.get(name)).required();
    let edit = |it: &ChartAccount| {
        url(
            PATH,
            &[
                ("code", &it.code.to_string()),
                ("name", &it.name.0),
                ("type", &it.account_type),
                (
                    "opposite-code",
                    &it.opposite_code.map(|it| it.to_string()).unwrap_or_default(),
                ),
                ("chosen", &it.code.to_string()),
            ],
        )
    };
    let head = html! { @for key in ["code", "name", "type", "opposite-code"] { th { (label(key)) } } };
    let rows = html! {
        @for account in &chart.accounts {
            tr { td { a href=(edit(account)) { (account.code) } } td { bdi { (account.name.0) } } td { (label(&account.account_type)) } td { @if let Some(code) = account.opposite_code { (code) } } }
        }
    };
    let fields = html! {
        div.field-row {
            (field("code").kind("number"))
            (field("name"))
            (field("type").options(ACCOUNT_TYPES.map(|name| (name, label(name)))))
        }
        (Field::new("opposite-code", label("opposite-code"), form.get("opposite-code")).kind("number").hint(label("opposite-code-hint")))
        (ui::hidden("chosen", form.get("chosen")))
        p.actions {
            button.primary { (t!(v, "compliance-save")) }
            @if form.given("chosen").is_some() { button name="remove" value="true" { (label("remove")) } }
        }
    };
    let content = html! {
        (notice)
        p.actions { a.button href=(super::PATH) { (label("reports")) } }
        p { (label("chart-hint")) }
        @if v.can("setChartOfAccounts") {
            section.card { (ui::form(v, PATH, fields)) }
            (document::upload_card(v, FILE_PATH, label("chart-file-hint"), html! { a.button href=(FILE_PATH) { (label("chart-download")) } }))
        }
        @if !chart.accounts.is_empty() { section.card { (ui::table(&title, head, rows)) } }
    };
    Ok(v.page(&title, content))
}
