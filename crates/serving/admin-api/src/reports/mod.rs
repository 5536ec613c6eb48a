//! Handlers for the financial reports and the chart of accounts.

mod sections;

use crate::shared::{invalid_field, parse_period};
use api::error::ApiError;
use api::operations::RequiredNode::{Reader, Writer};
use api::operations::{Operation, RestBinding};
use api::rest::endpoint::Endpoint;
use api::rest::input::Input;
use api::rest::params;
use api::rest::reply::{RestResult, json_response};
use api::service::call::Call;
use api::service::state::ApiState;
use api_types::reports::{
    ACCOUNT_TYPES, ChartAccount, ChartOfAccounts, FinancialReport, ReportEntry, ReportKind, ReportParty,
};
use api_types::values::{Decimal, Uint64};
use auth::{DatedEntry, Permission, ReportCursor, ReportScope, action};
use controls::compliance::{ChartEntry, ComplianceSetting};
use ledger::{AccountId, Code, LedgerId, TimestampNs};
use std::collections::BTreeMap;

const CHART_ENTRIES_MAX: usize = 1_000;

#[rustfmt::skip]
pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        Operation::new(Reader, Permission::ReadBooks, "getFinancialReport", "Get a balance sheet, an income statement, a trial balance, its accounts or the general ledger.")
            .with_targets(action::LEDGERS_AND_ACCOUNTS).equivalent_to(&action::TRIAL_BALANCE).long_running()
            .rest(RestBinding::new("GET", "/v1/financial-reports/{kind}")
                .parameters(&["FinancialKind", "FinancialLedger", "StatementFrom", "StatementTo", "FinancialCode", "FinancialAccount", "CaseLimit", "ExportPage"]).error_statuses(&[404]))
            .handler(get_report),
        Operation::new(Writer, Permission::ReadBooks, "getChartOfAccounts", "Get the names and types of the account codes. You must be allowed to read all books.")
            .with_targets(action::LEDGERS_AND_ACCOUNTS)
            .rest(RestBinding::new("GET", "/v1/chart-of-accounts"))
            .handler(get_chart),
        Operation::new(Writer, Permission::CloseBooks, "setChartOfAccounts", "Replace the chart of accounts. Closed periods keep theirs.")
            .changes_state()
            .rest(RestBinding::new("PUT", "/v1/chart-of-accounts").error_statuses(&[422]))
            .handler(set_chart),
    ]
}

fn chart_view(chart: &[ChartEntry]) -> ChartOfAccounts {
    let accounts = chart.iter().map(|entry| ChartAccount {
        code: entry.code.into(),
        name: entry.name.as_str().into(),
        account_type: entry.account_type.clone(),
    });
    ChartOfAccounts {
        accounts: accounts.collect(),
    }
}

async fn get_chart(state: ApiState, call: Call, input: Input) -> RestResult<ChartOfAccounts> {
    params::parse_query(input.uri.query(), &[])?;
    state.gateway.require_all_books(call.auth_request())?;
    let controls = state.gateway.controls(call.auth_request())?;
    json_response(&chart_view(controls.compliance().chart()))
}

async fn set_chart(
    state: ApiState,
    call: Call,
    mut input: Input<ChartOfAccounts>,
) -> RestResult<ChartOfAccounts> {
    let body: ChartOfAccounts = input.read(&state, &call).await?.parse()?;
    state.gateway.require_all_books(call.auth_request())?;
    if body.accounts.len() > CHART_ENTRIES_MAX {
        return Err(invalid_field(
            "accounts",
            format!("must have at most {CHART_ENTRIES_MAX} items"),
        ));
    }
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
        by_code.insert(
            code,
            ChartEntry {
                code,
                name: account.name.0,
                account_type: account.account_type,
            },
        );
    }
    let chart: Vec<ChartEntry> = by_code.into_values().collect();
    let view = chart_view(&chart);
    state
        .gateway
        .set_compliance(call.auth_request(), ComplianceSetting::Chart(chart))
        .await?;
    json_response(&view)
}

fn parse_cursor(text: &str) -> Result<ReportCursor, ApiError> {
    Ok(match text.strip_prefix("late") {
        Some(position) => ReportCursor::Late(params::small_integer("page", position, u32::MAX)? as usize),
        None => ReportCursor::After(TimestampNs(params::uint64("page", Some(text))?)),
    })
}

fn cursor_text(cursor: ReportCursor) -> String {
    match cursor {
        ReportCursor::After(time) => time.0.to_string(),
        ReportCursor::Late(position) => format!("late{position}"),
    }
}

fn parse_scope(state: &ApiState, kind: ReportKind, query: Option<&str>) -> Result<ReportScope, ApiError> {
    let values = params::parse_query(
        query,
        &["ledger", "from", "to", "code", "account_id", "limit", "page"],
    )?;
    let [ledger, from, to, code, account, limit, page] = params::present(&values);
    let is_list = matches!(kind, ReportKind::Accounts | ReportKind::GeneralLedger);
    for (name, is_misplaced) in [
        ("from", from.is_some() && kind == ReportKind::BalanceSheet),
        (
            "code",
            code.is_some() && (kind != ReportKind::Accounts || account.is_some()),
        ),
        ("account_id", account.is_some() && !is_list),
        ("page", page.is_some() && !is_list),
    ] {
        if is_misplaced {
            return Err(ApiError::invalid_parameter(name, "does not apply to this report"));
        }
    }
    let ledger = params::small_integer("ledger", ledger.unwrap_or("0"), u32::MAX)?;
    if ledger == 0 {
        return Err(ApiError::invalid_parameter(
            "ledger",
            "must be the number of a ledger",
        ));
    }
    let period = parse_period(state, [from, to], None, |error| {
        ApiError::invalid_parameter(error.parameter, error.text)
    })?;
    Ok(ReportScope {
        ledger: LedgerId(ledger),
        from: period.from,
        to: period.to,
        code: Code(params::small_integer("code", code.unwrap_or("0"), u16::MAX.into())? as u16),
        account: account
            .map(|id| params::parse_id("account_id", id).map(AccountId))
            .transpose()?,
        limit: params::count_parameter("limit", limit, [1, 100, 1_000])?,
        cursor: page.map(parse_cursor).transpose()?,
    })
}

async fn get_report(state: ApiState, call: Call, input: Input) -> RestResult<FinancialReport> {
    let kind = ReportKind::from_name(&input.path_value).ok_or(ApiError::NotFound("report"))?;
    let scope = parse_scope(&state, kind, input.uri.query())?;
    let (gateway, request) = (&state.gateway, call.auth_request());
    let ledger = gateway.report_ledger(request, scope.ledger).await?;
    let controls = gateway.controls(request)?;
    let period = controls.compliance().period_containing(scope.to.0);
    let mut report = FinancialReport {
        ledger: scope.ledger.0,
        currency: ledger.currency,
        scale: ledger.scale,
        from: Uint64(scope.from.0),
        to: Uint64(scope.to.0),
        time_zone: crate::compliance::time_zone::view(gateway.time_zone()?).time_zone,
        // Until the trial balance is stored, a shard may not know of the close.
        closed: period.is_some_and(|it| it.trial_balance.is_some()),
        restricted: false,
        sections: Vec::new(),
        result: None,
        entries: Vec::new(),
        next_page: None,
    };
    if kind == ReportKind::GeneralLedger {
        let page = Box::pin(gateway.report_entries(request, scope))
            .await?
            .into_inner();
        report.restricted = page.is_restricted;
        report.next_page = page.next.map(cursor_text);
        report.entries = page.items.iter().map(entry_view).collect();
        if scope.account.is_none() || scope.cursor.is_some() {
            return json_response(&report);
        }
    }
    let page = match kind {
        ReportKind::Accounts | ReportKind::GeneralLedger => {
            Box::pin(gateway.account_movements(request, scope)).await?
        }
        _ => Box::pin(gateway.code_movements(request, scope)).await?,
    };
    report.restricted |= page.is_restricted;
    report.next_page = report.next_page.or(page.next.map(cursor_text));
    sections::fill(
        &mut report,
        kind,
        controls.compliance().chart_at(scope.to.0),
        &page.items,
    )?;
    json_response(&report)
}

fn entry_view(entry: &DatedEntry) -> ReportEntry {
    let (transfer, facts) = (&entry.row.transfer, entry.row.facts.as_deref());
    let party = |id: AccountId, code: Option<u16>, party: Option<&auth::Party>| ReportParty {
        account_id: Decimal(id.0),
        code: code.map(u32::from),
        name: party.and_then(|it| it.name.clone()).unwrap_or_default(),
    };
    let names = facts.map(|it| match it.is_pooled {
        true => it.holders.each_ref(),
        false => [&it.debtor, &it.creditor],
    });
    let [debit_code, credit_code] = entry.codes;
    ReportEntry {
        transfer_id: Decimal(transfer.id.0),
        timestamp: Uint64(transfer.timestamp.0),
        accounting_time: Uint64(entry.accounting_time.0),
        debit: party(
            transfer.debit_account_id,
            debit_code,
            names.map(|[debit, _]| debit),
        ),
        credit: party(
            transfer.credit_account_id,
            credit_code,
            names.map(|[_, credit]| credit),
        ),
        amount: Decimal(transfer.amount.0),
        description: facts.and_then(|it| it.description.clone()).unwrap_or_default(),
    }
}
