//! Closed periods, the form that closes the next one, and the bank's time zone.

use super::review::{self, Setting};
use super::{close_checklist, complaint, finish};
use crate::dates::parse_day;
use crate::json::parse_outcome;
use crate::layout::PageResult;
use crate::money::directory::{Directory, is_probe, ledger_name};
use crate::money::trial_balance;
use crate::params::{Params, encode};
use crate::problem::Problem;
use crate::reports;
use crate::ui::{self, Field, Tone};
use crate::visitor::Visitor;
use api_types::accounts::Totals;
use api_types::compliance::periods::{
    ClosePeriod, ClosedPeriod, PeriodLedger, PeriodList, PeriodSummary, PeriodSums,
};
use api_types::ledgers::TrialBalanceLine;
use api_types::reports::ReportKind;
use api_types::time_zone::SetTimeZone;
use api_types::values::Decimal;
use axum::extract::Path;
use axum::http::StatusCode;
use maud::{Html, html};
use std::collections::BTreeSet;

pub(super) const PATH: &str = "/console/periods";
pub(super) const TIME_ZONE_PATH: &str = "/console/periods/time-zone";
const API: &str = "/v1/periods";

fn name(v: &Visitor, period: &PeriodSummary) -> String {
    match period.name.as_str() {
        "" => v.date(period.cutoff.into()),
        name => name.to_owned(),
    }
}

pub(super) async fn list(v: Visitor) -> PageResult {
    overview(&v, &Params::default(), html! {}).await
}

fn through(form: &Params) -> String {
    parse_day(form.get("through")).map_or_else(|| form.get("through").to_owned(), |day| day.to_string())
}

async fn checklist(v: &Visitor, form: &Params) -> PageResult {
    let checklist = close_checklist::load(v, &through(form)).await?;
    let fields = html! {
        @for name in ["through", "name"] { (ui::hidden(name, form.get(name))) }
        label.choice { input type="checkbox" name="confirmed" value="true" required; (t!(v, "period-confirm")) }
        p.actions { button.danger { (t!(v, "period-close")) } a.button href=(PATH) { (t!(v, "ops-cancel")) } }
    };
    let content = html! {
        (close_checklist::render(v, &checklist).await?)
        @if !close_checklist::is_blocked(&checklist) { section.card { (ui::form(v, PATH, fields)) } }
    };
    Ok(v.page(&t!(v, "period-close"), content))
}

pub(super) async fn close(v: Visitor, form: Params) -> PageResult {
    if review::is_due(&form) {
        return match Box::pin(checklist(&v, &form)).await {
            Err(problem) => finish(&v, Err(problem), async |notice| overview(&v, &form, notice).await).await,
            page => page,
        };
    }
    let closed = match form.get("confirmed") {
        "" => Err(complaint("not_confirmed")),
        _ => {
            let body = ClosePeriod {
                through: through(&form),
                time_zone: form.given("time_zone").map(str::to_owned),
                name: form.given("name").map(Into::into),
            };
            v.post(API, &body).await.and_then(parse_outcome::<ClosedPeriod>)
        }
    };
    let location = closed.map(|period| format!("{PATH}/{}", period.summary.cutoff));
    finish(&v, location, async |notice| overview(&v, &form, notice).await).await
}

pub(super) async fn set_time_zone(v: Visitor, form: Params) -> PageResult {
    if review::is_due(&form) {
        let setting = Setting {
            name: t!(v, "time-zone"),
            old: v.zone_name().to_owned(),
            new: form.get("zone").to_owned(),
        };
        let hint = html! { (t!(v, "time-zone-hint")) };
        return Ok(review::page(&v, TIME_ZONE_PATH, &form, hint, &[setting]));
    }
    let body = SetTimeZone {
        time_zone: form.get("zone").to_owned(),
    };
    let location = v.put("/v1/time-zone", &body).await.map(|_| PATH.to_owned());
    finish(&v, location, async |notice| overview(&v, &form, notice).await).await
}

fn time_zone_card(v: &Visitor, form: &Params) -> Html {
    let zone = form.given("zone").unwrap_or(v.zone_name());
    let fields = html! {
        (Field::new("zone", t!(v, "time-zone-name"), zone).hint(t!(v, "time-zone-hint")).required())
        p.actions { button { (t!(v, "compliance-save")) } }
    };
    ui::card(&t!(v, "time-zone"), review::form(v, TIME_ZONE_PATH, fields))
}

async fn overview(v: &Visitor, form: &Params, notice: Html) -> PageResult {
    let list: PeriodList = v.get_as(API).await?;
    let head =
        html! { th { (t!(v, "period")) } th { (t!(v, "period-cutoff")) } th { (t!(v, "case-closed")) } };
    let rows = html! {
        @for period in &list.periods {
            tr {
                td { a href={ (PATH) "/" (period.cutoff) } { bdi { (name(v, period)) } } }
                td { (v.time(period.cutoff)) }
                td { (v.time(period.closed)) div.muted { bdi { (period.closed_by.as_deref().unwrap_or_default()) } } }
            }
        }
    };
    let field = |name: &str| Field::new(name, t!(v, &format!("period-{name}")), form.get(name));
    let fields = html! {
        div.columns {
            (field("through").hint(t!(v, "period-through-hint")).required())
            (field("name"))
        }
        p.actions { button.primary { (t!(v, "period-checklist")) } }
    };
    let content = html! {
        (notice)
        section.card {
            @if list.periods.is_empty() { (ui::empty(&t!(v, "periods-none"), html! {})) }
            @else { (ui::table(&t!(v, "periods"), head, rows)) }
        }
        @if v.can("closePeriod") { (ui::card(&t!(v, "period-close"), review::form(v, PATH, fields))) }
        @if v.can("setTimeZone") { (time_zone_card(v, form)) }
    };
    Ok(v.page(&t!(v, "periods"), content))
}

pub(super) async fn show(v: Visitor, Path(cutoff): Path<String>) -> PageResult {
    let ClosedPeriod {
        summary: period,
        ledgers,
        figures,
        differs_from_seal,
    } = v.get_as(&format!("{API}/{}", encode(&cutoff))).await?;
    let directory = Directory::load(&v, &[]).await?;
    let is_computing = period.sha256.is_none();
    let facts = ui::facts(&[
        (t!(v, "period-cutoff"), v.time(period.cutoff)),
        (t!(v, "case-closed"), v.time(period.closed)),
        (
            t!(v, "case-closed-by"),
            html! { @if let Some(user) = period.closed_by.as_deref() { bdi { (user) } } },
        ),
        (
            t!(v, "time-zone-name"),
            ui::user_text(period.time_zone.as_deref()),
        ),
        match &period.seal {
            Some(seal) => (t!(v, "period-seal"), html! { span.id { (seal) } }),
            None => (
                t!(v, "period-hash"),
                html! { @if let Some(hash) = &period.sha256 { span.id { (hash) } } },
            ),
        },
    ]);
    let PeriodList { periods } = v.get_as(API).await?;
    let from = periods
        .iter()
        .map(|it| it.cutoff.0)
        .find(|it| *it < period.cutoff.0)
        .unwrap_or(1);
    let mut cards = Vec::new();
    for ledger in BTreeSet::from_iter(figures.iter().map(|it| it.ledger)) {
        cards.push(reports::card(&v, ReportKind::TrialBalance, ledger, from, period.cutoff.0).await?);
    }
    for ledger in ledgers
        .iter()
        .filter(|it| period.seal.is_none() && !is_probe(it.ledger))
    {
        let report = format!(
            "/console/reports?kind=trial-balance&ledger={}&from={from}&to={}",
            ledger.ledger,
            period.cutoff.0 - 1
        );
        cards.push(html! { p { (t!(v, "period-by-booking-time")) " " a href=(report) { (t!(v, "financial-trial-balance")) } } });
        cards.push(ledger_card(&v, ledger, &directory)?);
    }
    let content = html! {
        div.stack id="period" data-poll[is_computing] {
            section.card { (facts) }
            @if is_computing { (ui::notice(Tone::Neutral, t!(v, "period-computing"))) }
            @if differs_from_seal { (ui::notice(Tone::Bad, t!(v, "financial-differs"))) }
            @for card in cards { (card) }
        }
    };
    Ok(v.page(&t!(v, "period-title", name = name(&v, &period)), content))
}

fn ledger_card(v: &Visitor, ledger: &PeriodLedger, directory: &Directory) -> Result<Html, Problem> {
    let verdict = match ledger.balanced {
        true => ui::badge(Tone::Good, &t!(v, "trial-balanced")),
        false => ui::badge(Tone::Bad, &t!(v, "trial-unbalanced")),
    };
    let title = directory
        .ledger(ledger.ledger)
        .map_or_else(|| format!("#{}", ledger.ledger), ledger_name);
    let lines: Vec<_> = ledger
        .by_code
        .iter()
        .map(line)
        .collect::<Option<_>>()
        .ok_or(Problem::from_status(StatusCode::BAD_GATEWAY))?;
    let accounts = Decimal(ledger.totals.accounts.into());
    let scale = directory.scale(ledger.ledger);
    let table = trial_balance::table(v, &title, scale, &lines, accounts, &totals(&ledger.totals));
    Ok(ui::card_with(&title, verdict, table))
}

fn line(sums: &PeriodSums) -> Option<TrialBalanceLine> {
    Some(TrialBalanceLine {
        code: sums.code?.try_into().ok()?,
        accounts: Decimal(sums.accounts.into()),
        totals: totals(sums),
    })
}

fn totals(sums: &PeriodSums) -> Totals {
    Totals {
        debits_pending: sums.debits_pending,
        debits_posted: sums.debits_posted,
        credits_pending: sums.credits_pending,
        credits_posted: sums.credits_posted,
    }
}
