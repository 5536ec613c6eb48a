//! Handlers for what a closed period keeps: the chart of accounts, the accounting settings and the exchange rates.

use super::translation::Rate;
use crate::shared::invalid_field;
use api::error::ApiError;
use api::operations::RequiredNode::Writer;
use api::operations::{Operation, RestBinding, SMALL_BODY_BYTES_MAX};
use api::rest::endpoint::Endpoint;
use api::rest::input::Input;
use api::rest::params;
use api::rest::reply::{RestResult, json_response};
use api::service::call::Call;
use api::service::state::ApiState;
use api_types::reports::{
    ACCOUNT_TYPES, AccountingSettings, ChartAccount, ChartOfAccounts, ExchangeRate, ExchangeRates,
};
use controls_state::compliance::{self as stored, ChartEntry, ComplianceSetting};
use gateway::{Permission, action};
use jiff::civil::Date;
use ledger::TimestampNs;
use payments::accounting_files::CHART_CODES_MAX;
use std::collections::{BTreeMap, BTreeSet};

const RATES_PER_REQUEST_MAX: usize = 1_000;
const CURRENCY_FORMAT: &str = "must be a currency code such as EUR";

#[rustfmt::skip]
pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        Operation::new(Writer, Permission::ReadBooks, "getChartOfAccounts", "Get the names and types of the account codes. You must be allowed to read all books.")
            .with_targets(action::LEDGERS_AND_ACCOUNTS)
            .rest(RestBinding::new("GET", "/v1/chart-of-accounts"))
            .handler(get_chart),
        Operation::new(Writer, Permission::CloseBooks, "setChartOfAccounts", "Replace the chart of accounts. Closed periods keep theirs.")
            .changes_state()
            .rest(RestBinding::new("PUT", "/v1/chart-of-accounts").error_statuses(&[422]))
            .handler(set_chart),
        Operation::new(Writer, Permission::ReadBooks, "getAccountingSettings", "Get the fiscal year, the reporting currency and the bank's name. You must be allowed to read all books.")
            .with_targets(action::LEDGERS_AND_ACCOUNTS)
            .rest(RestBinding::new("GET", "/v1/accounting-settings"))
            .handler(get_settings),
        Operation::new(Writer, Permission::CloseBooks, "setAccountingSettings", "Replace the fiscal year, the reporting currency and the bank's name. Closed periods keep theirs.")
            .changes_state()
            .rest(RestBinding::new("PUT", "/v1/accounting-settings").max_body_bytes(SMALL_BODY_BYTES_MAX).error_statuses(&[422]))
            .handler(set_settings),
        Operation::new(Writer, Permission::ReadBooks, "listExchangeRates", "Get each currency's latest rate into the reporting currency up to a day. You must be allowed to read all books.")
            .with_targets(action::LEDGERS_AND_ACCOUNTS)
            .rest(RestBinding::new("GET", "/v1/exchange-rates").parameters(&["RateDay"]))
            .handler(list_rates),
        Operation::new(Writer, Permission::CloseBooks, "setExchangeRates", "Add or replace rates into the reporting currency. A close fixes the rates of its days.")
            .changes_state()
            .rest(RestBinding::new("POST", "/v1/exchange-rates").error_statuses(&[422]))
            .handler(set_rates),
    ]
}

fn chart_view(chart: &[ChartEntry]) -> ChartOfAccounts {
    let accounts = chart.iter().map(|entry| ChartAccount {
        code: entry.code.into(),
        name: entry.name.as_str().into(),
        account_type: entry.account_type.clone(),
        opposite_code: entry.opposite_code.map(u32::from),
    });
    ChartOfAccounts {
        accounts: accounts.collect(),
    }
}

async fn get_chart(state: ApiState, call: Call, input: Input) -> RestResult<ChartOfAccounts> {
    params::parse_query(input.uri.query(), &[])?;
    state.gateway.require_all_books(call.auth_request())?;
    let controls = state.gateway.controls.controls(call.auth_request())?;
    json_response(&chart_view(controls.compliance().chart()))
}

async fn set_chart(
    state: ApiState,
    call: Call,
    mut input: Input<ChartOfAccounts>,
) -> RestResult<ChartOfAccounts> {
    let body: ChartOfAccounts = input.read(&state, &call).await?.parse()?;
    state.gateway.require_all_books(call.auth_request())?;
    if body.accounts.len() > CHART_CODES_MAX {
        return Err(invalid_field(
            "accounts",
            format!("must have at most {CHART_CODES_MAX} items"),
        ));
    }
    let has_two_sides = |it: &ChartAccount| matches!(it.account_type.as_str(), "asset" | "liability");
    let two_sided: BTreeSet<u32> = body
        .accounts
        .iter()
        .filter(|it| has_two_sides(it))
        .map(|it| it.code)
        .collect();
    let mut by_code = BTreeMap::new();
    for (index, account) in body.accounts.into_iter().enumerate() {
        let invalid = |field: &str, detail: &str| invalid_field(&format!("accounts/{index}/{field}"), detail);
        let code = u16::try_from(account.code)
            .ok()
            .filter(|code| *code != 0 && !by_code.contains_key(code));
        let code = code.ok_or_else(|| invalid("code", "must be from 1 to 65535, and appear once"))?;
        if !ACCOUNT_TYPES.contains(&account.account_type.as_str()) {
            return Err(invalid(
                "account_type",
                "must be asset, liability, equity, income or expense",
            ));
        }
        if account.name.0.trim().is_empty() || account.name.0.contains(char::is_control) {
            return Err(invalid("name", "must be one line of text"));
        }
        if account
            .opposite_code
            .is_some_and(|it| !two_sided.contains(&it) || !has_two_sides(&account))
        {
            return Err(invalid(
                "opposite_code",
                "must be an asset or a liability of this chart, like the code that names it",
            ));
        }
        by_code.insert(
            code,
            ChartEntry {
                code,
                name: account.name.0,
                account_type: account.account_type,
                opposite_code: account.opposite_code.map(|it| it as u16),
            },
        );
    }
    let chart: Vec<ChartEntry> = by_code.into_values().collect();
    let view = chart_view(&chart);
    state
        .gateway
        .controls
        .set_compliance(call.auth_request(), ComplianceSetting::Chart(chart))
        .await?;
    json_response(&view)
}

fn settings_view(settings: &stored::AccountingSettings) -> AccountingSettings {
    AccountingSettings {
        first_month: settings.first_month.into(),
        reporting_currency: settings.reporting_currency.as_deref().map(Into::into),
        bank_name: settings.bank_name.as_deref().map(Into::into),
    }
}

fn parse_currency(text: &str) -> Option<String> {
    let code = text.trim().to_ascii_uppercase();
    ((1..=12).contains(&code.len()) && code.bytes().all(|it| it.is_ascii_alphanumeric())).then_some(code)
}

fn parse_day(text: &str) -> Option<Date> {
    Date::strptime("%F", text.trim())
        .ok()
        .filter(|day| day.year() >= 1970)
}

async fn get_settings(state: ApiState, call: Call, input: Input) -> RestResult<AccountingSettings> {
    params::parse_query(input.uri.query(), &[])?;
    state.gateway.require_all_books(call.auth_request())?;
    let controls = state.gateway.controls.controls(call.auth_request())?;
    json_response(&settings_view(controls.compliance().accounting()))
}

async fn set_settings(
    state: ApiState,
    call: Call,
    mut input: Input<AccountingSettings>,
) -> RestResult<AccountingSettings> {
    let body: AccountingSettings = input.read(&state, &call).await?.parse()?;
    let (gateway, request) = (&state.gateway, call.auth_request());
    gateway.require_all_books(request)?;
    if !(1..=12).contains(&body.first_month) {
        return Err(invalid_field("first_month", "must be from 1 to 12"));
    }
    if body
        .bank_name
        .as_ref()
        .is_some_and(|it| it.0.contains(char::is_control))
    {
        return Err(invalid_field("bank_name", "must be one line of text"));
    }
    let currency = body
        .reporting_currency
        .map(|it| parse_currency(&it.0).ok_or_else(|| invalid_field("reporting_currency", CURRENCY_FORMAT)));
    let settings = stored::AccountingSettings {
        first_month: body.first_month as u8,
        reporting_currency: currency.transpose()?,
        bank_name: body.bank_name.map(|it| it.0).filter(|it| !it.trim().is_empty()),
    };
    let view = settings_view(&settings);
    if *gateway.controls.controls(request)?.compliance().accounting() != settings {
        gateway
            .controls
            .set_compliance(request, ComplianceSetting::Accounting(settings))
            .await?;
    }
    json_response(&view)
}

pub(super) fn rate_view(rate: &stored::ExchangeRate) -> ExchangeRate {
    ExchangeRate {
        currency: rate.currency.as_str().into(),
        day: rate.day.as_str().into(),
        rate: rate.rate.as_str().into(),
    }
}

async fn list_rates(state: ApiState, call: Call, input: Input) -> RestResult<ExchangeRates> {
    let [day] = params::parse_query(input.uri.query(), &["day"])?;
    state.gateway.require_all_books(call.auth_request())?;
    let calendar = state.gateway.reads.accounting_calendar()?;
    let day = day.as_deref().map_or(Some(Date::MAX), parse_day);
    let day = day.ok_or_else(|| ApiError::invalid_parameter("day", "must be a day such as 2026-11-30"))?;
    let TimestampNs(end) = calendar.end_of(day);
    let into = &calendar.compliance().accounting_at(end).reporting_currency;
    let rates = into
        .iter()
        .flat_map(|into| calendar.compliance().rates_on(into, &day.to_string()));
    json_response(&ExchangeRates {
        rates: rates.map(|it| rate_view(&it)).collect(),
    })
}

async fn set_rates(
    state: ApiState,
    call: Call,
    mut input: Input<ExchangeRates>,
) -> RestResult<ExchangeRates> {
    let body: ExchangeRates = input.read(&state, &call).await?.parse()?;
    let (gateway, request) = (&state.gateway, call.auth_request());
    gateway.require_all_books(request)?;
    if body.rates.len() > RATES_PER_REQUEST_MAX {
        return Err(invalid_field(
            "rates",
            format!("must have at most {RATES_PER_REQUEST_MAX} items"),
        ));
    }
    let controls = gateway.controls.controls(request)?;
    let Some(into) = &controls.compliance().accounting().reporting_currency else {
        return Err(ApiError::ComplianceRefused(
            "set a reporting currency before its rates".to_owned(),
        ));
    };
    let (mut rates, mut seen) = (Vec::new(), BTreeSet::new());
    for (index, given) in body.rates.iter().enumerate() {
        let invalid = |field: &str, detail: &str| invalid_field(&format!("rates/{index}/{field}"), detail);
        let currency =
            parse_currency(&given.currency.0).ok_or_else(|| invalid("currency", CURRENCY_FORMAT))?;
        if currency == *into {
            return Err(invalid("currency", "is the reporting currency"));
        }
        let day = parse_day(&given.day.0).filter(|day| seen.insert((currency.clone(), *day)));
        let day = day.ok_or_else(|| {
            invalid(
                "day",
                "must be a day such as 2026-11-30, and appear once for its currency",
            )
        })?;
        let rate = given.rate.0.trim().to_owned();
        Rate::parse(&rate).ok_or_else(|| {
            invalid(
                "rate",
                "must be a positive decimal of at most 18 digits, such as 0.9214",
            )
        })?;
        rates.push(stored::ExchangeRate {
            into: into.clone(),
            currency,
            day: day.to_string(),
            rate,
        });
    }
    let view = ExchangeRates {
        rates: rates.iter().map(rate_view).collect(),
    };
    rates.retain(|it| !controls.compliance().has_rate(it));
    if !rates.is_empty() {
        gateway
            .controls
            .set_compliance(request, ComplianceSetting::Rates(rates))
            .await?;
    }
    json_response(&view)
}
