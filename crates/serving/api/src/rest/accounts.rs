//! Handlers that make accounts usable by people: labels, search, balance series and open holds.

use super::body::Path as BodyPath;
use super::deserializer::from_body_with_nulls;
use super::handlers::{BufferedRequest, RestResult, json_response};
use super::params;
use super::views::{self, decimal64, net_balance};
use crate::error::ApiError;
use crate::service::call::Call;
use crate::service::page::{self, Kind, LIMIT_DEFAULT};
use crate::service::state::ApiState;
use api_types::accounts::{
    ALIASES_MAX, AccountsDescribed, BalancePoint, BalanceSeries, DescribeAccount, DescribeAccounts,
    SearchAccounts,
};
use api_types::values::{AccountName, Alias, Decimal, List};
use auth::{AccountLabel, AccountQuery, PageToken};
use axum::extract::{Path, RawQuery, Request, State};
use ledger::{AccountId, EVENTS_PER_REQUEST_MAX, TimestampNs};
use node::SystemClock;
use payments::{AccountKind, AccountRef};
use records::DOCUMENTS_PER_COMMAND_MAX;

const SEARCH_LIMIT_DEFAULT: u32 = 20;
const SEARCH_LIMIT_MAX: u32 = 200;
const SERIES_POINTS_DEFAULT: u32 = 31;
const SERIES_POINTS_MAX: u32 = 200;
const SERIES_SPAN_DEFAULT_NS: u64 = 30 * 86_400 * 1_000_000_000;

fn label(name: Option<AccountName>, aliases: Option<List<Alias, ALIASES_MAX>>) -> AccountLabel {
    let aliases: Vec<String> = aliases.map(List::collect).unwrap_or_default();
    AccountLabel {
        name: name.map(|name| name.0.trim().to_owned()).unwrap_or_default(),
        aliases: aliases.iter().map(|alias| alias.trim().to_owned()).collect(),
    }
}

pub(super) async fn describe_account(
    State(state): State<ApiState>,
    call: Call,
    Path(id): Path<String>,
    request: Request,
) -> RestResult {
    let id = AccountId(params::path_id(&id)?);
    let input = BufferedRequest::read(&state, &call, request).await?;
    let DescribeAccount { name, aliases } = from_body_with_nulls(&input.body)?;
    set_labels(&state, &call, &[(id, label(name, aliases))], |_| {
        ApiError::AccountNotFound
    })
    .await
}

pub(super) async fn describe_accounts(
    State(state): State<ApiState>,
    call: Call,
    request: Request,
) -> RestResult {
    let input = BufferedRequest::read(&state, &call, request).await?;
    let DescribeAccounts { accounts } = from_body_with_nulls(&input.body)?;
    if !(1..=DOCUMENTS_PER_COMMAND_MAX).contains(&accounts.len()) {
        return Err(BodyPath::Key(&BodyPath::Root, "accounts").invalid("must have from 1 to 1000 items"));
    }
    let labels: Vec<_> = accounts
        .into_iter()
        .map(|account| (AccountId(account.id.0), label(account.name, account.aliases)))
        .collect();
    let unknown_account = |index| ApiError::UnknownAccount {
        pointer: format!("/accounts/{index}/id"),
    };
    set_labels(&state, &call, &labels, unknown_account).await
}

async fn set_labels(
    state: &ApiState,
    call: &Call,
    labels: &[(AccountId, AccountLabel)],
    unknown_account: impl FnOnce(usize) -> ApiError,
) -> RestResult {
    let result = state.gateway.set_labels(call.auth_request(), labels).await?;
    result.map_err(unknown_account)?;
    tokio::spawn(state.gateway.update_search_index());
    json_response(&AccountsDescribed {
        described: labels.len() as u32,
    })
}

pub(super) async fn search_accounts(
    State(state): State<ApiState>,
    call: Call,
    request: Request,
) -> RestResult {
    let input = BufferedRequest::read(&state, &call, request).await?;
    let SearchAccounts { query, ledger, limit } = from_body_with_nulls(&input.body)?;
    let limit = limit.unwrap_or(SEARCH_LIMIT_DEFAULT);
    if !(1..=SEARCH_LIMIT_MAX).contains(&limit) {
        return Err(BodyPath::Key(&BodyPath::Root, "limit").invalid("must be from 1 to 200"));
    }
    let text = query.0.trim();
    let mut exact: Vec<AccountId> = crate::service::number::parse_id(text)
        .map(AccountId)
        .into_iter()
        .collect();
    if let Ok(reference) = AccountRef::parse(text) {
        let currencies = state.gateway.currencies(call.auth_request()).await?;
        let id_in = |currency: &String| payments::account_id(AccountKind::Own, &reference, currency);
        exact.extend(currencies.iter().map(id_in));
    }
    let query = AccountQuery {
        text: text.to_owned(),
        exact,
        ledger: ledger.unwrap_or(0),
        limit: limit as usize,
    };
    let results = state.gateway.search_accounts(call.auth_request(), query).await?;
    let mut page = views::account_page(results.accounts)?;
    page.has_more = Some(results.has_more);
    json_response(&page)
}

/// Parses a count from `min` to `max`.
pub(super) fn count_parameter(
    name: &str,
    text: Option<&str>,
    [min, default, max]: [u32; 3],
) -> Result<u32, ApiError> {
    let count = text.map_or(Ok(default), |text| params::small_integer(name, text, u32::MAX))?;
    match (min..=max).contains(&count) {
        true => Ok(count),
        false => Err(ApiError::invalid_parameter(
            name,
            format!("must be from {min} to {max}"),
        )),
    }
}

pub(super) async fn balance_series(
    State(state): State<ApiState>,
    Path(id): Path<String>,
    RawQuery(query): RawQuery,
    call: Call,
) -> RestResult {
    let id = params::path_id(&id)?;
    let [from, to, points] = params::parse_query(query.as_deref(), &["from", "to", "points"])?;
    let now = || SystemClock::wall_clock_now().max(state.gateway.ledger_time());
    let to = params::timestamp("to", to.as_deref())?.unwrap_or_else(now).0;
    let from = params::timestamp("from", from.as_deref())?;
    let from = from.map_or(to.saturating_sub(SERIES_SPAN_DEFAULT_NS), |from| from.0);
    let span = to
        .checked_sub(from)
        .ok_or_else(|| ApiError::invalid_parameter("from", "must not be after `to`"))?;
    let steps = count_parameter(
        "points",
        points.as_deref(),
        [2, SERIES_POINTS_DEFAULT, SERIES_POINTS_MAX],
    )? - 1;
    let time_at = |step| TimestampNs(from + (u128::from(span) * u128::from(step) / u128::from(steps)) as u64);
    let times: Vec<TimestampNs> = (0..=steps).map(time_at).collect();
    let balances = state
        .gateway
        .balance_series(call.auth_request(), AccountId(id), times.clone())
        .await?;
    let points = times
        .iter()
        .zip(balances.iter())
        .map(|(at, balance)| BalancePoint {
            at: decimal64(at.0),
            net: net_balance(&balance.balances, balance.flags),
        });
    json_response(&BalanceSeries {
        account_id: Decimal(id),
        points: points.collect(),
    })
}

pub(super) async fn list_holds(
    State(state): State<ApiState>,
    Path(id): Path<String>,
    RawQuery(query): RawQuery,
    call: Call,
) -> RestResult {
    let account = AccountId(params::path_id(&id)?);
    let [limit, token] = params::parse_query(query.as_deref(), &["limit", "page"])?;
    let limit = count_parameter(
        "limit",
        limit.as_deref(),
        [1, LIMIT_DEFAULT, EVENTS_PER_REQUEST_MAX as u32],
    )?;
    let before = match token.map(|token| page::parse(&token, Kind::Transfers)) {
        None => TimestampNs(u64::MAX),
        Some(Some(PageToken::Time(time))) => time,
        Some(_) => return Err(ApiError::invalid_parameter("page", page::INVALID_PAGE_TOKEN)),
    };
    let holds = state
        .gateway
        .open_holds(call.auth_request(), account, before, limit as usize)
        .await?;
    json_response(&views::transfer_page(holds)?)
}
