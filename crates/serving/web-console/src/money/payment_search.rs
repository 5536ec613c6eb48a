//! The payment filter and its results. A reference is a customer's text, so the filter travels by `POST`.

use super::directory::{Directory, ledger_name};
use super::payment_export;
use super::transfers::{self, Effect};
use crate::dates::parse_day;
use crate::layout::PageResult;
use crate::params::Params;
use crate::problem::Problem;
use crate::ui::{self, Field, Tone};
use crate::visitor::Visitor;
use crate::{amount, resume};
use api_types::payments::{Payment, PaymentPage, PaymentState, QueryPayments};
use api_types::values::{MinorUnits, Uint64};
use axum::http::StatusCode;
use axum::response::IntoResponse as _;
use jiff::civil::Date;
use maud::{Html, html};
use std::time::{Duration, Instant};

const PATH: &str = "/console/transfers";
pub(super) const API: &str = "/v1/payments/query";
const PAGE_SIZE: usize = 25;
/// A page starts no further scan after this long.
const SEARCH_TIME: Duration = Duration::from_millis(150);

pub(super) fn filter_form(v: &Visitor, directory: &Directory, form: &Params) -> Html {
    let field = |name: &str, label: String| Field::new(name, label, form.get(name));
    let any = || std::iter::once((String::new(), t!(v, "payments-any")));
    let ledgers = directory
        .ledgers
        .iter()
        .map(|it| (it.ledger.to_string(), ledger_name(it)));
    let states = PaymentState::ALL
        .iter()
        .map(|it| (it.to_string(), transfers::state_name(v, *it)));
    html! {
        form.card.form-card method="post" action=(PATH) {
            div.grid {
                (field("reference", t!(v, "money-reference")))
                (field("text", t!(v, "payments-text")))
                (field("day", t!(v, "payments-day")).kind("date"))
                (field("last_day", t!(v, "payments-last-day")).kind("date"))
                (field("state", t!(v, "compliance-status")).options(any().chain(states)))
                (field("amount", t!(v, "amount")).amount())
                (field("amount_max", t!(v, "payments-amount-max")).amount())
                (field("ledger", t!(v, "ledger-currency")).options(any().chain(ledgers)))
            }
            p.actions {
                button.primary { (t!(v, "payments-find")) }
                button name="export" value="xlsx" { (t!(v, "payments-export", format = "XLSX")) }
                button name="export" value="csv" { (t!(v, "payments-export", format = "CSV")) }
            }
        }
    }
}

/// Without a currency, an amount has a meaning only if all ledgers have the same decimals.
fn parse_amount(
    v: &Visitor,
    directory: &Directory,
    ledger: Option<u32>,
    text: &str,
) -> Result<MinorUnits, String> {
    let ledgers = &directory.ledgers;
    let typical = ledgers
        .first()
        .filter(|first| ledgers.iter().all(|it| it.scale == first.scale));
    let scaled_like = ledger
        .or(typical.map(|it| it.ledger))
        .ok_or_else(|| t!(v, "payments-error-currency"))?;
    let currency = ledger.map(|it| directory.currency(v, it)).unwrap_or_default();
    amount::parse(
        v.language,
        &amount::without_currency(text, &currency),
        directory.scale(scaled_like),
    )
    .map(MinorUnits)
    .map_err(|_| t!(v, "amount-error-malformed"))
}

/// The query for a form, or the message that says what is wrong with it.
fn parse_query(v: &Visitor, directory: &Directory, form: &Params) -> Result<QueryPayments, String> {
    let typed = form.get("amount").to_uppercase();
    let named: Vec<u32> = directory
        .ledgers
        .iter()
        .filter(|it| amount::without_currency(&typed, &it.currency) != typed)
        .map(|it| it.ledger)
        .collect();
    let ledger: Option<u32> = form
        .get("ledger")
        .parse()
        .ok()
        .or(named.first().copied().filter(|_| named.len() == 1));
    let sum = |name: &str| {
        form.given(name)
            .map(|text| parse_amount(v, directory, ledger, text))
            .transpose()
    };
    let start_of = |day: Date| {
        u64::try_from(
            day.to_zoned_datetime(v.zone.clone())
                .ok()?
                .timestamp()
                .as_nanosecond(),
        )
        .ok()
    };
    let first = form.given("day").map(|text| start_of(parse_day(text)?));
    let last_day = form.given("last_day").or(form.given("day"));
    let last = last_day.map(|text| start_of(parse_day(text)?.tomorrow().ok()?)?.checked_sub(1));
    let valid = |time: Option<u64>| time.map(Uint64).ok_or_else(|| t!(v, "payments-error-day"));
    let amount_min = sum("amount")?;
    let query = QueryPayments {
        reference: form.given("reference").map(str::to_owned),
        text: form.given("text").map(str::to_owned),
        ledger,
        timestamp_min: first.map(valid).transpose()?,
        timestamp_max: last.map(valid).transpose()?,
        amount_min,
        amount_max: sum("amount_max")?.or(amount_min),
        state: form.given("state").map(str::to_owned),
        limit: None,
        page: form.given("page").map(str::to_owned),
    };
    if query.timestamp_min > query.timestamp_max
        || amount_min.map(|it| it.0) > query.amount_max.map(|it| it.0)
    {
        return Err(t!(v, "payments-error-range"));
    }
    Ok(query)
}

/// Joins the API's bounded scans until the page is full or its time is up.
async fn fill_page(v: &Visitor, mut query: QueryPayments) -> Result<PaymentPage, Problem> {
    let started = Instant::now();
    let mut payments: Vec<Payment> = Vec::new();
    loop {
        query.limit = Some((PAGE_SIZE - payments.len()) as u32);
        let mut page: PaymentPage = v.query_as(API, &query).await?;
        payments.append(&mut page.payments);
        if page.next_page.is_none() || payments.len() >= PAGE_SIZE || started.elapsed() >= SEARCH_TIME {
            return Ok(PaymentPage { payments, ..page });
        }
        query.page = page.next_page;
    }
}

pub(super) async fn search(v: Visitor, form: Params) -> PageResult {
    v.require("queryPayments")?;
    let ledgers = Directory::load(&v, &[]).await?;
    let filter = filter_form(&v, &ledgers, &form);
    let query = match parse_query(&v, &ledgers, &form) {
        Ok(query) => query,
        Err(message) => {
            let content = html! { (ui::notice(Tone::Bad, message)) (filter) };
            return Ok((
                StatusCode::UNPROCESSABLE_ENTITY,
                v.page(&t!(v, "transfers"), content),
            )
                .into_response());
        }
    };
    if let Some(format) = form.given("export") {
        return payment_export::download(v, ledgers, query, format).await;
    }
    let page = fill_page(&v, query).await?;
    let accounts = transfers::account_ids(page.payments.iter().filter_map(|it| it.legs.first()));
    let directory = Directory::load(&v, &accounts).await?;
    let results = html! {
        @if !page.payments.is_empty() { (table(&v, &directory, &page.payments)) }
        @if let Some(time) = page.searched_back_to {
            (ui::notice(Tone::Warn, html! { (t!(v, "payments-partial")) " " (v.precise_time(time.into())) }))
        } @else if page.payments.is_empty() {
            (ui::empty(&t!(v, "search-empty"), html! {}))
        }
        @if let Some(token) = &page.next_page {
            form method="post" action=(PATH) {
                @for (name, value) in form.iter().filter(|(name, _)| *name != "page") { (ui::hidden(name, value)) }
                p.actions { button name="page" value=(token) { (t!(v, "payments-continue")) } }
            }
        }
    };
    let content = html! { (filter) (ui::card(&t!(v, "search-results"), results)) (resume::marker(&form)) };
    Ok(v.page(&t!(v, "transfers"), content))
}

fn table(v: &Visitor, directory: &Directory, payments: &[Payment]) -> Html {
    let head = html! {
        th { (t!(v, "money-time")) }
        th { (t!(v, "from-and-to")) }
        th.secondary { (t!(v, "compliance-status")) }
        th.number { (t!(v, "amount")) }
    };
    let rows = html! {
        @for payment in payments {
            @if let Some(first) = payment.legs.first() {
                @let further = payment.legs.len() - 1 + payment.follow_ups.len();
                tr {
                    td { (transfers::time_link(v, first)) }
                    td { (transfers::parties(v, directory, &first.into(), Effect::Booked)) }
                    td.secondary { (transfers::state_badge(v, payment.state)) }
                    td.number {
                        (directory.money(v, first.ledger, first.amount))
                        @if further > 0 { div.muted { (t!(v, "payments-further", count = v.count(further))) } }
                    }
                }
            }
        }
    };
    ui::table(&t!(v, "search-results"), head, rows)
}
