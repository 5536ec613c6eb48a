//! Parses the body of a request for accounts, and applies the defaults of their kinds.

use super::{FieldReader, parse_array_body};
use crate::error::ApiError;
use crate::rest::account_numbers::parse_number;
use crate::rest::accounts::label;
use crate::rest::body::Path;
use crate::rest::deserializer::from_value;
use api_types::accounts::AccountKind;
use api_types::values::{MinorUnits, ShortText};
use controls_state::compliance::default_codes;
use gateway::{AccountLabel, AccountOpening};
use ledger::{Account, AccountFlags, AccountId, Amount, Balances, Code, LedgerId};
use records::DOCUMENTS_PER_COMMAND_MAX;
use serde::de::DeserializeOwned;
use wire::flags;

/// Fields of an account.
pub const ACCOUNT_FIELDS: [&str; 20] = [
    "id",
    "debits_pending",
    "debits_posted",
    "credits_pending",
    "credits_posted",
    "user_data_128",
    "user_data_64",
    "user_data_32",
    "ledger",
    "code",
    "flags",
    "timestamp",
    "metadata",
    "currency",
    "kind",
    "name",
    "aliases",
    "account_number",
    "customer",
    "overdraft_limit",
];

type AccountReader<'a, 'p> = FieldReader<'a, 'p, { ACCOUNT_FIELDS.len() }>;

impl AccountReader<'_, '_> {
    fn has(&self, name: &str) -> bool {
        self.value(name).is_some()
    }

    fn read<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>, ApiError> {
        let read = self.value(name).map(|(value, path)| from_value(value, path));
        read.transpose()
    }

    fn invalid(&self, name: &str, detail: impl Into<String>) -> ApiError {
        Path::Key(&self.path, name).invalid(detail)
    }
}

/// `{"accounts": […]}`
pub fn parse_accounts(body: &[u8]) -> Result<Vec<AccountOpening>, ApiError> {
    let array_path = Path::Key(&Path::Root, "accounts");
    let elements = parse_array_body(body, "accounts")?;
    let (mut openings, mut missing_ledger) = (Vec::with_capacity(elements.len()), None);
    for (index, element) in elements.into_iter().enumerate() {
        let fields = FieldReader::new(element, Path::Index(&array_path, index), &ACCOUNT_FIELDS)?;
        openings.push(read_opening(&fields)?);
        if missing_ledger.is_none() && !fields.has("ledger") && !fields.has("currency") {
            missing_ledger = Some(fields.invalid("currency", "is missing; give it, or `ledger`"));
        }
    }
    // Among plain accounts, a missing ledger has a result code.
    if let Some(error) = missing_ledger
        && !openings.iter().all(AccountOpening::is_plain)
    {
        return Err(error);
    }
    if openings.iter().filter(|it| it.has_parts()).count() > DOCUMENTS_PER_COMMAND_MAX {
        return Err(
            array_path.invalid("must have at most 1000 accounts with a name, a number or an overdraft limit")
        );
    }
    Ok(openings)
}

fn read_opening(fields: &AccountReader<'_, '_>) -> Result<AccountOpening, ApiError> {
    let mut account = read_account(fields)?;
    for (name, other) in [("currency", "ledger"), ("customer", "user_data_128")] {
        if fields.has(name) && fields.has(other) {
            return Err(fields.invalid(name, format!("cannot be combined with `{other}`")));
        }
    }
    if fields.has("customer") {
        account.user_data_128 = fields.id("customer")?;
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
        metadata: fields.metadata()?,
        label: Some(stated_label).filter(|it| *it != AccountLabel::default()),
        number: number.transpose()?,
        overdraft_limit,
    })
}

fn read_account(fields: &AccountReader<'_, '_>) -> Result<Account, ApiError> {
    Ok(Account {
        id: AccountId(fields.id("id")?),
        balances: Balances {
            debits_pending: Amount(fields.u128("debits_pending")?),
            debits_posted: Amount(fields.u128("debits_posted")?),
            credits_pending: Amount(fields.u128("credits_pending")?),
            credits_posted: Amount(fields.u128("credits_posted")?),
        },
        user_data_128: fields.id("user_data_128")?,
        user_data_64: fields.u64("user_data_64")?,
        user_data_32: fields.small_integer("user_data_32", u32::MAX)?,
        ledger: LedgerId(fields.small_integer("ledger", u32::MAX)?),
        code: fields.code()?,
        flags: AccountFlags::from_bits_retain(
            fields
                .value("flags")
                .map_or(Ok(0), |(value, path)| value.flags(&path, flags::account_names()))?,
        ),
        timestamp: fields.import_timestamp()?,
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
