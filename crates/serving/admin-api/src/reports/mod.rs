//! The handler of the financial reports.

mod columns;
mod fiscal;
pub(crate) mod journal_files;
mod lists;
mod sections;
pub(crate) mod settings;
mod translation;

use crate::shared::parse_accounting_period;
use api::error::ApiError;
use api::operations::RequiredNode::Reader;
use api::operations::{Operation, RestBinding};
use api::rest::endpoint::Endpoint;
use api::rest::input::Input;
use api::rest::params;
use api::rest::reply::{RestResult, json_response};
use api::service::call::Call;
use api::service::state::ApiState;
use api_types::reports::{FinancialReport, ReportKind};
use api_types::values::Uint64;
use columns::{Columns, Span};
use gateway::{Permission, ReportScope, action};
use ledger::{AccountId, Code, LedgerId};

#[rustfmt::skip]
pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        Operation::new(Reader, Permission::ReadBooks, "getFinancialReport", "Get a balance sheet, an income statement, a trial balance, its accounts or the general ledger.")
            .with_targets(action::LEDGERS_AND_ACCOUNTS).equivalent_to(&action::TRIAL_BALANCE).long_running()
            .rest(RestBinding::new("GET", "/v1/financial-reports/{kind}")
                .parameters(&["FinancialKind", "FinancialLedger", "StatementFrom", "StatementTo", "FinancialCode", "FinancialAccount", "CaseLimit", "ExportPage", "FinancialPresentation", "FinancialPrior", "FinancialConsolidated", "FinancialAuthor"]).error_statuses(&[404, 422]))
            .handler(get_report),
    ]
}

/// What a request asks for.
#[derive(Clone, Copy)]
struct Query {
    /// Its ledger is 0 in a consolidated report.
    scope: ReportScope,
    is_fiscal: bool,
    has_prior: bool,
    has_authors: bool,
}

fn parse_query(state: &ApiState, kind: ReportKind, query: Option<&str>) -> Result<Query, ApiError> {
    let values = params::parse_query(
        query,
        &[
            "ledger",
            "from",
            "to",
            "code",
            "account_id",
            "limit",
            "page",
            "presentation",
            "prior",
            "consolidated",
            "author",
        ],
    )?;
    let [
        ledger,
        from,
        to,
        code,
        account,
        limit,
        page,
        presentation,
        prior,
        consolidated,
        author,
    ] = params::present(&values);
    let has_prior = params::flag("prior", prior)?;
    let is_consolidated = params::flag("consolidated", consolidated)?;
    let has_authors = params::flag("author", author)?;
    let is_fiscal = match presentation {
        None => is_consolidated,
        Some("fiscal") => true,
        Some("cumulative") if !is_consolidated => false,
        Some(_) => {
            return Err(ApiError::invalid_parameter(
                "presentation",
                "must be fiscal or, for one ledger, cumulative",
            ));
        }
    };
    let is_list = matches!(kind, ReportKind::Accounts | ReportKind::GeneralLedger);
    for (name, is_misplaced) in [
        ("from", from.is_some() && kind == ReportKind::BalanceSheet),
        (
            "code",
            code.is_some() && (kind != ReportKind::Accounts || account.is_some()),
        ),
        ("account_id", account.is_some() && !is_list),
        ("page", page.is_some() && !is_list),
        ("author", has_authors && kind != ReportKind::GeneralLedger),
        ("prior", has_prior && !kind.is_statement()),
        ("consolidated", is_consolidated && !kind.is_statement()),
        ("ledger", is_consolidated && ledger.is_some()),
    ] {
        if is_misplaced {
            return Err(ApiError::invalid_parameter(name, "does not apply to this report"));
        }
    }
    let ledger = params::small_integer("ledger", ledger.unwrap_or("0"), u32::MAX)?;
    if ledger == 0 && !is_consolidated {
        return Err(ApiError::invalid_parameter(
            "ledger",
            "must be the number of a ledger",
        ));
    }
    let period = parse_accounting_period(state, [from, to], |error| {
        ApiError::invalid_parameter(error.parameter, error.text)
    })?;
    let scope = ReportScope {
        ledger: LedgerId(ledger),
        from: period.from,
        to: period.to,
        code: Code(params::small_integer("code", code.unwrap_or("0"), u16::MAX.into())? as u16),
        account: account
            .map(|id| params::parse_id("account_id", id).map(AccountId))
            .transpose()?,
        limit: params::count_parameter("limit", limit, [1, 100, 1_000])?,
        cursor: page
            .map(|it| lists::parse_cursor(it, is_fiscal && kind == ReportKind::GeneralLedger))
            .transpose()?,
        before_year: None,
    };
    Ok(Query {
        scope,
        is_fiscal,
        has_prior,
        has_authors,
    })
}

async fn get_report(state: ApiState, call: Call, input: Input) -> RestResult<FinancialReport> {
    let kind = ReportKind::from_name(&input.path_value).ok_or(ApiError::NotFound("report"))?;
    let query = parse_query(&state, kind, input.uri.query())?;
    let Query {
        scope,
        is_fiscal,
        has_prior,
        ..
    } = query;
    let (gateway, request) = (&state.gateway, call.auth_request());
    let calendar = gateway.reads.accounting_calendar()?;
    let columns = Box::pin(Columns::new(&state, &call, &calendar, kind, &scope, is_fiscal)).await?;
    let mut differs_from_seal = false;
    for ledger in &columns.ledgers {
        differs_from_seal |= gateway
            .reads
            .differs_from_seal(request, ledger.ledger, scope.to)
            .await?;
    }
    let period = calendar.compliance().period_containing(scope.to.0);
    let mut report = FinancialReport {
        ledger: scope.ledger.0,
        currency: columns.currency.clone(),
        scale: columns.scale,
        from: Uint64(scope.from.0),
        to: Uint64(scope.to.0),
        time_zone: crate::compliance::time_zone::name_at(&state, &calendar, scope.to)?,
        // Until the trial balance is stored, a shard may not know of the close.
        closed: period.is_some_and(|it| it.trial_balance.is_some()) && !differs_from_seal,
        restricted: false,
        sections: Vec::new(),
        result: None,
        entries: Vec::new(),
        next_page: None,
        bank_name: calendar.compliance().accounting_at(scope.to.0).bank_name.clone(),
        differs_from_seal,
        prior: None,
        rates: Vec::new(),
    };
    match kind {
        ReportKind::Accounts | ReportKind::GeneralLedger => {
            Box::pin(lists::fill(&state, &call, &calendar, kind, query, &mut report)).await?
        }
        _ => {
            let span = Span {
                after: scope.before_start(),
                to: scope.to,
            };
            Box::pin(columns.fill(&mut report, span, has_prior)).await?
        }
    }
    json_response(&report)
}
