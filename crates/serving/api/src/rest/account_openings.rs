//! The part of `createAccounts` that applies defaults, and that opens accounts with a currency, a name, a number or an overdraft limit.

use crate::error::ApiError;
use crate::rest::account_numbers::parse_number;
use crate::rest::accounts::label;
use crate::rest::body::{self, Path, Value};
use crate::rest::deserializer::from_raw;
use crate::rest::input::Input;
use crate::rest::reply::{Reply, RestResult, json_response};
use crate::rest::requests::{ACCOUNT_FIELDS, Batch};
use crate::service::call::Call;
use crate::service::state::ApiState;
use crate::views::decimal64;
use api_types::accounts::{AccountKind, AccountResult, AccountResults, CreateAccounts};
use api_types::values::{Decimal, Id, MinorUnits, RawJson, ShortText};
use axum::body::Bytes;
use controls_state::compliance::default_codes;
use gateway::{AccountLabel, AccountOpening};
use ledger::{Account, AccountFlags, Code};
use node::ShardId;
use records::DOCUMENTS_PER_COMMAND_MAX;
use serde::de::DeserializeOwned;
use wire::keys::RequestKind;

/// `batch` holds the ledger's own fields of the accounts in `body`.
pub(super) async fn open(
    state: ApiState,
    call: Call,
    input: Input<CreateAccounts>,
    body: Bytes,
    batch: Batch<Account>,
) -> RestResult<AccountResults> {
    let (uri, headers) = (input.uri, input.headers);
    if state.gateway.shard() != ShardId::FIRST {
        return state
            .post_to_first_shard(&call, uri, headers, body)
            .await
            .map(Reply::new);
    }
    let openings = parse_openings(&body, batch)?;
    let has_labels = openings.iter().any(|it| it.label.is_some());
    let kind_and_count = (RequestKind::Accounts, openings.len());
    let key = state.request_key(&call, &headers, kind_and_count).await?;
    let opened = state
        .gateway
        .writes
        .open_accounts(call.auth_request(), openings, key)
        .await?;
    if has_labels {
        tokio::spawn(state.gateway.reads.update_search_index());
    }
    let results = opened.iter().map(|it| AccountResult {
        id: it.id.map(|id| Decimal(id.0)),
        result: it.result.to_owned(),
        timestamp: decimal64(it.timestamp.0),
    });
    json_response(&AccountResults {
        results: results.collect(),
    })
}

/// The fields of one account.
struct Fields<'a> {
    values: [Option<Value<'a>>; ACCOUNT_FIELDS.len()],
    path: Path<'a>,
}

impl<'a> Fields<'a> {
    fn value(&self, name: &str) -> Option<Value<'a>> {
        self.values[ACCOUNT_FIELDS.iter().position(|it| *it == name)?]
    }

    fn has(&self, name: &str) -> bool {
        self.value(name).is_some()
    }

    fn read<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>, ApiError> {
        let json = self.value(name).map(|it| RawJson(it.text().to_owned()));
        json.map(|it| from_raw(&it, Path::Key(&self.path, name)))
            .transpose()
    }

    fn invalid(&self, name: &str, detail: impl Into<String>) -> ApiError {
        Path::Key(&self.path, name).invalid(detail)
    }
}

fn parse_openings(bytes: &[u8], batch: Batch<Account>) -> Result<Vec<AccountOpening>, ApiError> {
    let array_path = Path::Key(&Path::Root, "accounts");
    let [array] = body::parse(bytes)?.object(&Path::Root, &["accounts"])?;
    let elements = array.ok_or(ApiError::Internal)?.array(&array_path)?;
    let mut openings = Vec::new();
    for (index, (element, account)) in elements.into_iter().zip(batch.events).enumerate() {
        let path = Path::Index(&array_path, index);
        let values = element.object(&path, &ACCOUNT_FIELDS)?;
        openings.push(read_opening(&Fields { values, path }, account)?);
    }
    for (index, json) in batch.metadata {
        openings[index as usize].metadata = Some(json);
    }
    if openings.iter().filter(|it| it.has_parts()).count() > DOCUMENTS_PER_COMMAND_MAX {
        return Err(
            array_path.invalid("must have at most 1000 accounts with a name, a number or an overdraft limit")
        );
    }
    Ok(openings)
}

fn read_opening(fields: &Fields<'_>, mut account: Account) -> Result<AccountOpening, ApiError> {
    for (name, other) in [("currency", "ledger"), ("customer", "user_data_128")] {
        if fields.has(name) && fields.has(other) {
            return Err(fields.invalid(name, format!("cannot be combined with `{other}`")));
        }
    }
    if !fields.has("currency") && !fields.has("ledger") {
        return Err(fields.invalid("currency", "is missing; give it, or `ledger`"));
    }
    if let Some(Id(customer)) = fields.read("customer")? {
        account.user_data_128 = customer;
    }
    let has_default_code = !fields.has("code");
    let kind: Option<AccountKind> = fields.read("kind")?;
    if let Some(kind) = kind.or(has_default_code.then_some(AccountKind::Customer)) {
        let (code, flags) = defaults_of(kind);
        account.flags |= flags;
        if has_default_code {
            account.code = Code(code);
        }
    }
    let overdraft_limit = fields
        .read::<MinorUnits>("overdraft_limit")?
        .map(|it| it.0)
        .filter(|it| *it > 0);
    if overdraft_limit.is_some()
        && !account
            .flags
            .contains(AccountFlags::DEBITS_MUST_NOT_EXCEED_CREDITS)
    {
        let detail = "needs the kind customer, or the flag debits_must_not_exceed_credits";
        return Err(fields.invalid("overdraft_limit", detail));
    }
    let number = fields.read::<ShortText>("account_number")?;
    let number = number.map(|it| parse_number(&it.0, &Path::Key(&fields.path, "account_number")));
    let stated_label = label(fields.read("name")?, fields.read("aliases")?);
    Ok(AccountOpening {
        account,
        has_id: fields.has("id"),
        has_default_code,
        currency: fields.read::<ShortText>("currency")?.map(String::from),
        metadata: None,
        label: Some(stated_label).filter(|it| *it != AccountLabel::default()),
        number: number.transpose()?,
        overdraft_limit,
    })
}

/// The code and the flags of a kind. The flag of an asset or an expense also puts its balance on the debit side.
fn defaults_of(kind: AccountKind) -> (u16, AccountFlags) {
    match kind {
        AccountKind::Customer => (
            default_codes::CUSTOMER,
            AccountFlags::DEBITS_MUST_NOT_EXCEED_CREDITS,
        ),
        AccountKind::Asset => (default_codes::ASSET, AccountFlags::CREDITS_MUST_NOT_EXCEED_DEBITS),
        AccountKind::Liability => (default_codes::LIABILITY, AccountFlags::empty()),
        AccountKind::Equity => (default_codes::EQUITY, AccountFlags::empty()),
        AccountKind::Income => (default_codes::INCOME, AccountFlags::empty()),
        AccountKind::Expense => (
            default_codes::EXPENSE,
            AccountFlags::CREDITS_MUST_NOT_EXCEED_DEBITS,
        ),
    }
}
