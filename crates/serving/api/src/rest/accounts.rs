//! Handlers that make accounts usable by people: labels, search, balance series and open holds.

use crate::error::ApiError;
use crate::operations::RequiredNode::{Reader, Writer};
use crate::operations::{Operation, RequiredShard, RestBinding, SMALL_BODY_BYTES_MAX};
use crate::rest::body::Path as BodyPath;
use crate::rest::endpoint::Endpoint;
use crate::rest::input::Input;
use crate::rest::params;
use crate::rest::reply::{RestResult, json_response, rendered_response};
use crate::service::call::Call;
use crate::service::page::{self, Kind, LIMIT_DEFAULT};
use crate::service::state::ApiState;
use crate::views::{self, decimal64, net_balance};
use api_types::accounts::{
    ALIASES_MAX, AccountPage, AccountsDescribed, BalancePoint, BalanceSeries, DescribeAccount,
    DescribeAccounts, SearchAccounts,
};
use api_types::transfers::TransferPage;
use api_types::values::{AccountName, Alias, Decimal, List};
use gateway::{AccountLabel, AccountQuery, PageToken, Permission, action};
use ledger::{AccountId, EVENTS_PER_REQUEST_MAX, TimestampNs};
use records::DOCUMENTS_PER_COMMAND_MAX;

const SEARCH_LIMIT_DEFAULT: u32 = 20;
const SEARCH_LIMIT_MAX: u32 = 200;
const SERIES_POINTS_DEFAULT: u32 = 31;
const SERIES_POINTS_MAX: u32 = 200;
const SERIES_SPAN_DEFAULT_NS: u64 = 30 * 86_400 * 1_000_000_000;

#[rustfmt::skip]
pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        Operation::from_action(Writer, action::DESCRIBE_ACCOUNT, "Replace an account's name and aliases.")
            .changes_state()
            .rest(RestBinding::new("PUT", "/v1/accounts/{id}/label")
                .max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["AccountId"]).error_statuses(&[404, 422]))
            .handler(describe_account),
        Operation::new(Writer, Permission::ManageAccounts, "describeAccounts", "Replace the names and aliases of up to 1,000 accounts.")
            .with_targets(action::ACCOUNTS).equivalent_to(&action::CREATE_ACCOUNTS).changes_state()
            .rest(RestBinding::new("POST", "/v1/accounts/labels").error_statuses(&[404, 422]))
            .handler(describe_accounts),
        Operation::new(Reader, Permission::ReadBooks, "searchAccounts", "Find accounts by id, IBAN, name or alias, best match first.")
            .with_targets(action::ACCOUNTS).equivalent_to(&action::QUERY_ACCOUNTS)
            .rest(RestBinding::new("POST", "/v1/accounts/search").max_body_bytes(SMALL_BODY_BYTES_MAX))
            .handler(search_accounts),
        Operation::new(Reader, Permission::ReadBooks, "getBalanceSeries", "Get an account's balance at evenly spaced times.")
            .on_shard(RequiredShard::Any).with_targets(action::ACCOUNTS).equivalent_to(&action::GET_ACCOUNT_BALANCE)
            .rest(RestBinding::new("GET", "/v1/accounts/{id}/balances")
                .parameters(&["AccountId", "SeriesFrom", "SeriesTo", "SeriesPoints"]).error_statuses(&[404]))
            .handler(balance_series),
        Operation::new(Reader, Permission::ReadBooks, "listHolds", "List the open holds of an account, newest first.")
            .on_shard(RequiredShard::Any).with_targets(action::ACCOUNTS_AND_TRANSFERS).equivalent_to(&action::GET_ACCOUNT_TRANSFERS)
            .rest(RestBinding::new("GET", "/v1/accounts/{id}/holds")
                .parameters(&["AccountId", "Limit", "Page"]).error_statuses(&[404]))
            .handler(list_holds),
    ]
}

pub(super) fn label(name: Option<AccountName>, aliases: Option<List<Alias, ALIASES_MAX>>) -> AccountLabel {
    let aliases: Vec<String> = aliases.map(List::collect).unwrap_or_default();
    AccountLabel {
        name: name.map(|name| name.0.trim().to_owned()).unwrap_or_default(),
        aliases: aliases.iter().map(|alias| alias.trim().to_owned()).collect(),
        ..AccountLabel::default()
    }
}

async fn describe_account(
    state: ApiState,
    call: Call,
    mut input: Input<DescribeAccount>,
) -> RestResult<AccountsDescribed> {
    let id = AccountId(params::path_id(&input.path_value)?);
    let DescribeAccount { name, aliases } = input.read(&state, &call).await?.parse_with_nulls()?;
    set_labels(&state, &call, &[(id, label(name, aliases))], |_| {
        ApiError::AccountNotFound
    })
    .await
}

async fn describe_accounts(
    state: ApiState,
    call: Call,
    mut input: Input<DescribeAccounts>,
) -> RestResult<AccountsDescribed> {
    let DescribeAccounts { accounts } = input.read(&state, &call).await?.parse_with_nulls()?;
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
) -> RestResult<AccountsDescribed> {
    let result = state
        .gateway
        .writes
        .set_labels(call.auth_request(), labels)
        .await?;
    result.map_err(unknown_account)?;
    tokio::spawn(state.gateway.reads.update_search_index());
    json_response(&AccountsDescribed {
        described: labels.len() as u32,
    })
}

async fn search_accounts(
    state: ApiState,
    call: Call,
    mut input: Input<SearchAccounts>,
) -> RestResult<AccountPage> {
    let SearchAccounts {
        query,
        ledger,
        limit,
        exact,
    } = input.read(&state, &call).await?.parse_with_nulls()?;
    let limit = limit.unwrap_or(SEARCH_LIMIT_DEFAULT);
    if !(1..=SEARCH_LIMIT_MAX).contains(&limit) {
        return Err(BodyPath::Key(&BodyPath::Root, "limit").invalid("must be from 1 to 200"));
    }
    let text = query.0.trim();
    let is_exact = exact == Some(true);
    let id = text.strip_prefix('#').filter(|_| is_exact).unwrap_or(text);
    let query = AccountQuery {
        text: text.to_owned(),
        id: crate::service::number::parse_id(id).ok().map(AccountId),
        is_exact,
        ledger: ledger.unwrap_or(0),
        limit: limit as usize,
    };
    let results = state
        .gateway
        .reads
        .search_accounts(call.auth_request(), query)
        .await?;
    let mut page = views::account_page(results.accounts)?;
    page.has_more = Some(results.has_more);
    rendered_response(&page)
}

async fn balance_series(state: ApiState, call: Call, input: Input) -> RestResult<BalanceSeries> {
    let id = params::path_id(&input.path_value)?;
    let [from, to, points] = params::parse_query(input.uri.query(), &["from", "to", "points"])?;
    let now = || state.gateway.now();
    let to = params::timestamp("to", to.as_deref())?.unwrap_or_else(now).0;
    let from = params::timestamp("from", from.as_deref())?;
    let from = from.map_or(to.saturating_sub(SERIES_SPAN_DEFAULT_NS), |from| from.0);
    let span = to
        .checked_sub(from)
        .ok_or_else(|| ApiError::invalid_parameter("from", "must not be after `to`"))?;
    let steps = params::count_parameter(
        "points",
        points.as_deref(),
        [2, SERIES_POINTS_DEFAULT, SERIES_POINTS_MAX],
    )? - 1;
    let time_at = |step| TimestampNs(from + (u128::from(span) * u128::from(step) / u128::from(steps)) as u64);
    let times: Vec<TimestampNs> = (0..=steps).map(time_at).collect();
    let balances = state
        .gateway
        .reads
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

async fn list_holds(state: ApiState, call: Call, input: Input) -> RestResult<TransferPage> {
    let account = AccountId(params::path_id(&input.path_value)?);
    let [limit, token] = params::parse_query(input.uri.query(), &["limit", "page"])?;
    let limit = params::count_parameter(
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
        .reads
        .open_holds(call.auth_request(), account, before, limit as usize)
        .await?;
    let holds = state
        .gateway
        .reads
        .with_payment_facts(call.auth_request(), holds)
        .await?;
    rendered_response(&views::transfer_page(holds)?)
}
