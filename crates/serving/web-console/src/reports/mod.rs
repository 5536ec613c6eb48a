//! The financial reports, the chart of accounts, and statements to hand out.

mod chart;
mod document;
mod journal;
mod settings;
pub(crate) mod statement;

use crate::layout::PageResult;
use crate::money::directory::{is_probe, ledger_name};
use crate::params::{Params, url};
use crate::problem::Problem;
use crate::routing::{get, post};
use crate::ui::{self, Field};
use crate::visitor::Visitor;
use api_types::ledgers::{Ledger, LedgerList};
use api_types::reports::{FinancialReport, ReportKind};
use axum::Router;
use axum::body::Body;
use axum::http::StatusCode;
use axum::response::IntoResponse;
use maud::{Html, html};
use report_tables::{Layout, Row, RowKind};
use std::io;
use table_export::{Format, TableWriter};

const PATH: &str = "/console/reports";
/// The value of `ledger` that stands for all of them.
const ALL_LEDGERS: &str = "all";

pub(crate) fn routes() -> Router {
    Router::new()
        .route(PATH, get(show))
        .route(chart::PATH, get(chart::show).merge(post(chart::save)))
        .route(chart::FILE_PATH, get(chart::download).merge(post(chart::upload)))
        .route(journal::PATH, get(journal::show).merge(post(journal::upload)))
        .route(journal::SAMPLE_PATH, get(journal::sample))
        .route(settings::PATH, get(settings::show).merge(post(settings::save)))
}

/// Reads a report page by page.
struct Pages {
    v: Visitor,
    kind: ReportKind,
    params: Params,
    has_ids: bool,
    /// Known after the first page.
    is_restricted: Option<bool>,
}

impl Pages {
    fn has_more(&self) -> bool {
        self.params.given("page").is_some()
    }

    async fn read(&mut self) -> Result<Vec<Row>, Problem> {
        let mut query = ["to", "code", "account_id", "limit", "page"]
            .map(|name| (name, self.params.get(name)))
            .to_vec();
        query.push(match self.params.get("ledger") {
            ALL_LEDGERS => ("consolidated", "true"),
            number => ("ledger", number),
        });
        query.push(("presentation", "fiscal"));
        query.extend(self.kind.is_statement().then_some(("prior", "true")));
        query.extend((self.kind == ReportKind::GeneralLedger).then_some(("author", "true")));
        if self.kind != ReportKind::BalanceSheet {
            query.push(("from", self.params.get("from")));
        }
        let path = url(&format!("/v1/financial-reports/{}", self.kind.name()), &query);
        let report: FinancialReport = self.v.get_as(&path).await?;
        self.params.set("to", report.to.to_string());
        self.params
            .set("page", report.next_page.clone().unwrap_or_default());
        let language = self.v.language;
        let layout = Layout {
            kind: self.kind,
            report: &report,
            translate: &|key| language.translate(key, None),
            has_ids: self.has_ids,
            has_balance: self.params.given("account_id").is_some(),
        };
        match self.is_restricted.replace(report.restricted) {
            None => Ok(layout.first_rows()),
            // The document has begun without the note that it is partial.
            Some(false) if report.restricted => Err(Problem::from_status(StatusCode::FORBIDDEN)),
            Some(_) => Ok(layout.further_rows()),
        }
    }

    async fn print(mut self, title: &str) -> PageResult {
        let mut rows = self.read().await?;
        while self.has_more() && rows.len() <= document::PRINTED_ROWS_MAX {
            rows.extend(self.read().await?);
        }
        document::printable(&self.v, title, &rows)
    }

    /// A failure after the first page aborts the response, so a partial file never looks complete.
    async fn export(mut self, format: Format) -> PageResult {
        let name = format!(
            "{}-{}-{}",
            self.kind.name(),
            self.params.get("ledger"),
            self.params.get("to")
        );
        self.has_ids = true;
        let mut writer = TableWriter::new(format, report_tables::column_widths(self.kind));
        document::write(&mut writer, &self.read().await?)?;
        let chunks = futures::stream::try_unfold(Some((self, writer)), |state| async move {
            let Some((mut pages, mut writer)) = state else {
                return Ok::<_, io::Error>(None);
            };
            if !pages.has_more() {
                return Ok(Some((writer.finish().map_err(io::Error::other)?, None)));
            }
            let written = pages
                .read()
                .await
                .and_then(|rows| document::write(&mut writer, &rows));
            written.map_err(|problem| io::Error::other(problem.status.to_string()))?;
            Ok(Some((writer.take(), Some((pages, writer)))))
        });
        Ok(document::attachment(&name, format, Body::from_stream(chunks)))
    }
}

/// A report as a card of another page. It covers the times from `from` and before `cutoff`.
pub(crate) async fn card(
    v: &Visitor,
    kind: ReportKind,
    ledger: u32,
    from: u64,
    cutoff: u64,
) -> Result<Html, Problem> {
    let mut params = Params::default();
    params.set("ledger", ledger.to_string());
    params.set("from", from.to_string());
    params.set("to", (cutoff - 1).to_string());
    let open = html! { a href=(link(&params, kind, &[])) { (t!(v, "financial-show")) } };
    let mut pages = Pages {
        v: v.clone(),
        kind,
        params,
        has_ids: false,
        is_restricted: None,
    };
    let tables = document::tables(v, &pages.read().await?, |_| None);
    Ok(ui::card_with(&title(v, kind), open, tables))
}

/// A report on the same ledger and period.
fn link(params: &Params, kind: ReportKind, more: &[(&str, &str)]) -> String {
    let kept = ["ledger", "from", "to"].map(|name| (name, params.get(name)));
    url(PATH, &[&[("kind", kind.name())][..], &kept[..], more].concat())
}

fn title(v: &Visitor, kind: ReportKind) -> String {
    t!(v, &format!("financial-{}", kind.name()))
}

async fn show(v: Visitor, mut params: Params) -> PageResult {
    let mut ledgers = v.get_as::<LedgerList>("/v1/ledgers").await?.ledgers;
    ledgers.retain(|it| !is_probe(it.ledger));
    let Some(last) = ledgers.last() else {
        let empty = ui::empty(
            &t!(v, "ledgers-empty"),
            html! { p.muted { (t!(v, "ledgers-empty-hint")) } },
        );
        return Ok(v.page(&t!(v, "financial-reports"), html! { section.card { (empty) } }));
    };
    if params.given("ledger").is_none() {
        let now = jiff::Timestamp::now().to_zoned_datetime(v.zone.clone());
        params.set("ledger", last.ledger.to_string());
        params.set("from", now.strftime("%Y-%m-01").to_string());
        params.set("to", now.strftime("%F").to_string());
    }
    let kind = ReportKind::from_name(params.get("kind")).unwrap_or(ReportKind::BalanceSheet);
    if params.get("ledger") == ALL_LEDGERS && !kind.is_statement() {
        params.set("ledger", last.ledger.to_string());
    }
    // A balance sheet has no first day, but its links need one that is not after the last.
    if kind == ReportKind::BalanceSheet && params.given("to").is_some_and(|to| to < params.get("from")) {
        params.set("from", "");
    }
    let heading = title(&v, kind);
    let mut pages = Pages {
        v: v.clone(),
        kind,
        params: params.clone(),
        has_ids: false,
        is_restricted: None,
    };
    if let Some(format) = params.given("format") {
        pages.params.set("page", "");
        pages.params.set("limit", "1000");
        return match document::file_format(&v, format) {
            Some(format) => pages.export(format).await,
            None => pages.print(&heading).await,
        };
    }
    let filters = filters(&v, kind, &params, &ledgers);
    let rows = match pages.read().await {
        Err(problem)
            if matches!(
                problem.status,
                StatusCode::BAD_REQUEST | StatusCode::UNPROCESSABLE_ENTITY
            ) =>
        {
            let content = html! { (ui::problem_notice(&v, &problem)) (filters) };
            return Ok((problem.status, v.page(&heading, content)).into_response());
        }
        rows => rows?,
    };
    let drill_down = |row: RowKind| match row {
        RowKind::Code(_) if params.get("ledger") == ALL_LEDGERS => None,
        RowKind::Code(code) => Some(link(
            &params,
            ReportKind::Accounts,
            &[("code", &code.to_string())],
        )),
        RowKind::Account(id) if kind == ReportKind::GeneralLedger => Some(format!("/console/accounts/{id}")),
        RowKind::Account(id) => Some(link(
            &params,
            ReportKind::GeneralLedger,
            &[("account_id", &id.to_string())],
        )),
        RowKind::Transfer(id) => Some(format!("/console/transfers/{id}")),
        RowKind::Note | RowKind::Header | RowKind::Summary | RowKind::Derived | RowKind::Transaction(_) => {
            None
        }
    };
    let page_link = |page: &str| {
        link(
            &params,
            kind,
            &[
                ("code", params.get("code")),
                ("account_id", params.get("account_id")),
                ("page", page),
            ],
        )
    };
    let first = params.given("page").map(|_| page_link(""));
    let next = pages.params.given("page").map(page_link);
    let content = html! {
        (filters)
        section.card { (document::tables(&v, &rows, drill_down)) (ui::pagination(&v, first.as_deref(), next.as_deref())) }
    };
    Ok(v.page(&heading, content))
}

fn filters(v: &Visitor, kind: ReportKind, params: &Params, ledgers: &[Ledger]) -> Html {
    let field = |name: &str, label: String| Field::new(name, label, params.get(name));
    let all = kind
        .is_statement()
        .then(|| (ALL_LEDGERS.to_owned(), t!(v, "financial-consolidated")));
    let ledger = field("ledger", t!(v, "financial-currency")).options(
        ledgers
            .iter()
            .map(|it| (it.ledger.to_string(), ledger_name(it)))
            .chain(all),
    );
    let has_start = kind != ReportKind::BalanceSheet;
    html! {
        p.actions {
            @for &other in ReportKind::ALL {
                a.button href=(link(params, other, &[])) aria-current=[(other == kind).then_some("true")] { (title(v, other)) }
            }
            @if v.can("getChartOfAccounts") { a.button href=(chart::PATH) { (t!(v, "financial-chart")) } }
            @if v.can("getAccountingSettings") { a.button href=(settings::PATH) { (t!(v, "financial-settings")) } }
            @if v.can("createTransaction") { a.button href=(journal::FORM_PATH) { (t!(v, "financial-journal-entry")) } }
        }
        section.card {
            form.fields action=(PATH) {
                @for name in ["kind", "code", "account_id"] { (ui::hidden(name, params.get(name))) }
                div.field-row {
                    (ledger)
                    @if has_start { (field("from", t!(v, "statement-from")).kind("date")) } @else { (ui::hidden("from", params.get("from"))) }
                    (field("to", t!(v, "statement-to")).kind("date"))
                }
                p.actions {
                    button.primary { (t!(v, "financial-show")) }
                    @for (format, label) in statement::formats(v) { button name="format" value=(format) { (label) } }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::i18n::Language;

    #[test]
    fn every_label_of_the_layout_has_a_message() {
        for (key, label) in report_tables::LABELS
            .lines()
            .filter_map(|line| line.split_once(" = "))
        {
            assert_eq!(Language::English.translate(key, None), label);
        }
    }
}
