//! The fiscal year, the reporting currency and its exchange rates.

use crate::layout::{PageResult, redirect};
use crate::params::Params;
use crate::ui::{self, Field};
use crate::visitor::Visitor;
use api_types::reports::{AccountingSettings, ExchangeRate, ExchangeRates};
use axum::response::IntoResponse;
use maud::{Html, html};

pub(super) const PATH: &str = "/console/reports/settings";
const SETTINGS_API: &str = "/v1/accounting-settings";
const RATES_API: &str = "/v1/exchange-rates";

pub(super) async fn show(v: Visitor) -> PageResult {
    page(&v, &Params::default(), html! {}).await
}

pub(super) async fn save(v: Visitor, form: Params) -> PageResult {
    let saved = if form.given("first_month").is_some() {
        let settings = AccountingSettings {
            first_month: form.get("first_month").parse().unwrap_or_default(),
            reporting_currency: form.given("reporting_currency").map(Into::into),
            bank_name: form.given("bank_name").map(Into::into),
        };
        v.put(SETTINGS_API, &settings).await
    } else {
        let typed = form.get("rate").trim();
        let may_group_thousands = matches!(v.language, crate::i18n::Language::English)
            && typed
                .split_once(',')
                .is_some_and(|(whole, rest)| whole != "0" && rest.len() == 3);
        let rate = match may_group_thousands {
            true => typed.to_owned(),
            false => typed.replace(',', "."),
        };
        let rates = vec![ExchangeRate {
            currency: form.get("currency").into(),
            day: form.get("day").into(),
            rate: rate.as_str().into(),
        }];
        v.post(RATES_API, &ExchangeRates { rates }).await
    };
    match saved {
        Ok(_) => Ok(redirect(PATH)),
        Err(problem) => Ok((
            problem.status,
            page(&v, &form, ui::problem_notice(&v, &problem)).await?,
        )
            .into_response()),
    }
}

async fn page(v: &Visitor, form: &Params, notice: Html) -> PageResult {
    let settings: AccountingSettings = v.get_as(SETTINGS_API).await?;
    let ExchangeRates { rates } = v.get_as(RATES_API).await?;
    let label = |key: &str| t!(v, &format!("financial-{key}"));
    let field = |name: &str, stored: &str| Field::new(name, label(name), form.given(name).unwrap_or(stored));
    let currency = settings.reporting_currency.map(|it| it.0).unwrap_or_default();
    let save = |operation: &str| html! { @if v.can(operation) { p.actions { button { (t!(v, "compliance-save")) } } } };
    let settings_fields = html! {
        (field("first_month", &settings.first_month.to_string()).kind("number").required())
        (field("reporting_currency", &currency))
        (field("bank_name", &settings.bank_name.map(|it| it.0).unwrap_or_default()))
        (save("setAccountingSettings"))
    };
    let rate_fields = html! {
        div.field-row {
            (field("currency", "").required())
            (field("day", "").kind("date").required())
            (field("rate", "").required())
        }
        (save("setExchangeRates"))
    };
    let head = html! { @for key in ["currency", "day", "rate"] { th { (label(key)) } } };
    let rows = html! { @for it in &rates { tr { td { (it.currency.0) } td { (v.day(&it.day.0)) } td { (it.rate.0) } } } };
    let content = html! {
        (notice)
        p.actions { a.button href=(super::PATH) { (label("reports")) } }
        p { (label("settings-hint")) }
        section.card.narrow { (ui::form(v, PATH, settings_fields)) }
        @if !currency.is_empty() {
            (ui::card(&label("rates"), html! {
                @if !rates.is_empty() { (ui::table(&label("rates"), head, rows)) }
                @if v.can("setExchangeRates") { (ui::form(v, PATH, rate_fields)) }
            }))
        }
    };
    Ok(v.page(&label("settings"), content))
}
