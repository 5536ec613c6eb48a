//! Formats accounts, transfers and results for the CLI.
//!
//! JSON output has amounts as strings in minor units, with their ledger's `scale`. Text output has one field
//! per line, with a decimal amount after each value in minor units and a date after each nanosecond
//! timestamp.

use anyhow::{Context, Result};
use api_types::accounts::AccountPage;
use api_types::values::Uint64;
use cli_client::books::Currencies;
use cli_client::grpc::Descriptions;
use cli_client::response::Response;
use ledger::{AccountFlags, Balances};
use serde_json::{Value, json};
use wire::{convert, v1 as proto};

/// The field order in text output. Other fields follow alphabetically.
const FIELD_ORDER: &[&str] = &[
    "result",
    "id",
    "at",
    "ledger",
    "currency",
    "code",
    "flags",
    "debit_account_id",
    "credit_account_id",
    "amount",
    "balance",
    "available",
    "debits_posted",
    "credits_posted",
    "debits_pending",
    "credits_pending",
];

/// Converts an account to JSON.
pub fn account_to_json(wire: &proto::Account, descriptions: &Descriptions) -> Result<Value> {
    let account = convert::account_from_wire(wire)?;
    let mut value = json!({
        "id": account.id.to_string(),
        "ledger": account.ledger.0,
        "code": account.code.0,
        "flags": flag_names(account.flags.iter_names()),
        "user_data_128": account.user_data_128.to_string(),
        "user_data_64": account.user_data_64.to_string(),
        "user_data_32": account.user_data_32,
        "timestamp": account.timestamp.to_string(),
    });
    merge(&mut value, balances_to_json(&account.balances));
    add_net_balance(&mut value, &account.balances, account.flags);
    add_currency(&mut value, account.ledger.0, descriptions);
    Ok(value)
}

/// Converts balances to JSON.
pub fn balances_to_json(balances: &Balances) -> Value {
    json!({
        "debits_pending": balances.debits_pending.to_string(),
        "debits_posted": balances.debits_posted.to_string(),
        "credits_pending": balances.credits_pending.to_string(),
        "credits_posted": balances.credits_posted.to_string(),
    })
}

/// Adds what an account's totals amount to.
pub fn add_net_balance(value: &mut Value, balances: &Balances, flags: AccountFlags) {
    value["balance"] = json!(balances.balance(flags.normal_side()).to_string());
    value["available"] = json!(balances.available(flags.normal_side()).to_string());
}

/// Converts a transfer to JSON.
pub fn transfer_to_json(stored: &proto::StoredTransfer, descriptions: &Descriptions) -> Result<Value> {
    let wire = stored
        .transfer
        .as_ref()
        .context("the node returned a row without a transfer")?;
    let transfer = convert::transfer_from_wire(wire)?;
    let mut value = json!({
        "id": transfer.id.to_string(),
        "debit_account_id": transfer.debit_account_id.to_string(),
        "credit_account_id": transfer.credit_account_id.to_string(),
        "amount": transfer.amount.to_string(),
        "pending_id": transfer.pending_id.to_string(),
        "user_data_128": transfer.user_data_128.to_string(),
        "user_data_64": transfer.user_data_64.to_string(),
        "user_data_32": transfer.user_data_32,
        "timeout": transfer.timeout,
        "ledger": transfer.ledger.0,
        "code": transfer.code.0,
        "flags": flag_names(transfer.flags.iter_names()),
        "timestamp": transfer.timestamp.to_string(),
        "expired": stored.expired,
    });
    add_currency(&mut value, transfer.ledger.0, descriptions);
    Ok(value)
}

/// Adds the ledger's currency and scale to a value, if the ledger has been described.
pub fn add_currency(value: &mut Value, ledger: u32, descriptions: &Descriptions) {
    if let Some(description) = descriptions.get(&ledger) {
        value["currency"] = json!(description.currency);
        value["scale"] = json!(description.scale);
    }
}

/// Prints values as JSON, or as one `name value` per line with a blank line between values.
pub fn print(values: &[Value], json: bool) -> Result<()> {
    if json {
        println!("{}", serde_json::to_string_pretty(values)?);
        return Ok(());
    }
    for (number, value) in values.iter().enumerate() {
        if number > 0 {
            println!();
        }
        text_lines(value)
            .iter()
            .for_each(|line| println!("{}", logs::escape_for_terminal(line)));
    }
    Ok(())
}

/// Writes text with customer data to the new file of an `--out` option, or else to standard output.
pub fn write_confidential(text: &str, out: Option<&std::path::PathBuf>) -> Result<()> {
    use anyhow::Context as _;
    use std::io::Write as _;
    use std::os::unix::fs::OpenOptionsExt as _;
    let Some(path) = out else {
        println!("{text}");
        return Ok(());
    };
    let file = std::fs::OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(path);
    let written = file.and_then(|mut file| writeln!(file, "{text}").and(file.sync_all()));
    written.with_context(|| format!("--out: cannot write {}", path.display()))
}

/// The query parameters that have a value, each followed by `&`.
pub fn given_parameters(parameters: &[(&str, Option<&str>)]) -> String {
    let encode = |(name, value): &(&str, Option<&str>)| {
        Some(format!(
            "{name}={}&",
            cli_client::admin_client::encode_path_segment((*value)?)
        ))
    };
    parameters.iter().filter_map(encode).collect()
}

/// A time in nanoseconds, as RFC 3339.
pub fn format_time(nanoseconds: Uint64) -> String {
    backup::timestamp::format_timestamp(ledger::TimestampNs(nanoseconds.0))
}

/// Like [`format_time`] for a JSON string. Empty for any other value.
pub fn time_text(nanoseconds: &Value) -> String {
    let time = nanoseconds.as_str().and_then(|text| text.parse().ok());
    time.map(Uint64).map(format_time).unwrap_or_default()
}

/// Like [`print`] for the items of an array. In text, the named fields are shown as times.
pub fn print_with_times(array: &Value, time_fields: &[&str], json: bool) -> Result<()> {
    let mut values = array.as_array().cloned().unwrap_or_default();
    for (field, value) in values.iter_mut().filter_map(Value::as_object_mut).flatten() {
        if !json && time_fields.contains(&field.as_str()) {
            *value = time_text(value).into();
        }
    }
    print(&values, json)
}

/// The items of an array, or none.
pub fn items(array: &Value) -> &[Value] {
    array.as_array().map_or(&[], Vec::as_slice)
}

/// The text of a string, or `""`.
pub fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Removes an object's null fields, because the API wants an unset field to be omitted.
pub fn without_nulls(mut object: Value) -> Value {
    if let Some(fields) = object.as_object_mut() {
        fields.retain(|_, value| !value.is_null());
    }
    object
}

/// Prints a line that may contain text from users.
pub fn print_line(line: &str) {
    println!("{}", logs::escape_for_terminal(line));
}

/// Prints the accounts that a search found, one per line.
pub fn print_matches(page: &Response<AccountPage>, currencies: &Currencies, json: bool) -> Result<()> {
    if json {
        let accounts = page.json_items().iter().zip(&page.accounts);
        let accounts = accounts.map(|(json, account)| currencies.annotate(json, account.ledger));
        return print(&accounts.collect::<Vec<_>>(), true);
    }
    for account in &page.accounts {
        let balance = account.net.balance.0;
        let sign = if balance.is_negative { "-" } else { "" };
        let balance = match currencies.get(account.ledger) {
            Some(it) => sign.to_owned() + &format_amount(balance.magnitude, it.scale, &it.currency),
            None => balance.to_string(),
        };
        let name = account.name.as_deref().unwrap_or_default();
        let line = format!("{:<39}  {balance:>20}  {name}", account.id);
        println!("{}", logs::escape_for_terminal(&line));
    }
    Ok(())
}

fn text_lines(value: &Value) -> Vec<String> {
    let mut fields: Vec<(&String, &Value)> = value.as_object().into_iter().flatten().collect();
    fields.sort_by_key(|(name, _)| {
        let position = FIELD_ORDER.iter().position(|first| first == name);
        (position.unwrap_or(FIELD_ORDER.len()), *name)
    });
    let format_line = |(name, field): (&String, &Value)| {
        let text = field.as_str().map_or_else(|| field.to_string(), str::to_owned);
        match human_readable(name, &text, value) {
            Some(readable) => format!("{name:<20} {text}  ({readable})"),
            None => format!("{name:<20} {text}"),
        }
    };
    fields.into_iter().map(format_line).collect()
}

/// Reports missing ids on standard error. Returns true if all were found.
pub fn report_missing(kind: &str, ids: &[u128], found: &[Value]) -> bool {
    let is_found = |id: &u128| found.iter().any(|value| value["id"] == id.to_string());
    let missing = ids.iter().filter(|id| !is_found(id));
    missing
        .map(|id| eprintln!("shanraq: there is no {kind} {id}"))
        .count()
        == 0
}

/// Streams accounts as a text table or a JSON array.
pub struct AccountList {
    json: bool,
    with_names: bool,
    count: u64,
}

impl AccountList {
    /// Prints the header.
    pub fn begin(json: bool, with_names: bool) -> Self {
        if json {
            print!("[");
        } else {
            let [debits, credits] = ["debits posted", "credits posted"];
            let last = match with_names {
                true => named_columns("id", "balance", "name"),
                false => "id".to_owned(),
            };
            println!(
                "{:>10} {:>6} {debits:>24} {credits:>24} {:<8}  {last}",
                "ledger", "code", ""
            );
        }
        Self {
            json,
            with_names,
            count: 0,
        }
    }

    /// Prints one account.
    pub fn add(
        &mut self,
        wire: &proto::Account,
        name: Option<&str>,
        descriptions: &Descriptions,
    ) -> Result<()> {
        self.count += 1;
        if self.json {
            let comma = if self.count > 1 { "," } else { "" };
            let mut value = account_to_json(wire, descriptions)?;
            if let Some(name) = name {
                value["name"] = name.into();
            }
            print!("{comma}\n  {value}");
            return Ok(());
        }
        let account = convert::account_from_wire(wire)?;
        let (id, ledger, code) = (account.id, account.ledger.0, account.code.0);
        let (scale, currency) = match descriptions.get(&ledger) {
            Some(it) => (u8::try_from(it.scale)?, logs::escape_for_terminal(&it.currency)),
            None => (0, "minor".to_owned()),
        };
        let debits = payments::format_minor(account.balances.debits_posted.0, scale);
        let credits = payments::format_minor(account.balances.credits_posted.0, scale);
        let mut last = id.to_string();
        if self.with_names {
            let balance = account.balances.balance(account.flags.normal_side());
            let sign = if balance.is_negative { "-" } else { "" };
            let balance = format!("{sign}{}", payments::format_minor(balance.magnitude, scale));
            last = named_columns(&last, &balance, name.unwrap_or_default());
        }
        println!("{ledger:>10} {code:>6} {debits:>24} {credits:>24} {currency:<8}  {last}");
        Ok(())
    }

    /// Prints the footer.
    pub fn end(self) {
        if self.json {
            println!("{}]", if self.count > 0 { "\n" } else { "" });
        }
    }
}

fn named_columns(id: &str, balance: &str, name: &str) -> String {
    format!("{id:<39} {balance:>20}  {}", logs::escape_for_terminal(name))
}

/// Formats an amount in its currency, or a timestamp as a date.
fn human_readable(name: &str, text: &str, value: &Value) -> Option<String> {
    match name {
        "amount" | "balance" | "available" | "debits_posted" | "credits_posted" | "debits_pending"
        | "credits_pending" => {
            let scale = u8::try_from(value["scale"].as_u64()?).ok()?;
            let (sign, digits) = text.split_at(usize::from(text.starts_with('-')));
            let amount = format_amount(digits.parse().ok()?, scale, value["currency"].as_str()?);
            Some(format!("{sign}{amount}"))
        }
        "timestamp" | "at" | "not_before" | "accepted" | "created" | "made" | "ends" => {
            let timestamp = jiff::Timestamp::from_nanosecond(text.parse().ok()?).ok()?;
            (timestamp.as_nanosecond() > 0).then(|| timestamp.to_string())
        }
        _ => None,
    }
}

/// Formats an amount, such as `12.50 EUR`.
pub fn format_amount(minor: u128, scale: u8, currency: &str) -> String {
    let amount = payments::format_minor(minor, scale);
    format!("{amount} {currency}").trim_end().to_owned()
}

/// Adds the fields of `more` to `value`.
pub fn merge(value: &mut Value, more: Value) {
    if let (Value::Object(value), Value::Object(more)) = (value, more) {
        value.extend(more);
    }
}

/// Returns flag names as the APIs spell them.
pub fn flag_names<F>(flags: impl Iterator<Item = (&'static str, F)>) -> Vec<String> {
    flags.map(|(name, _)| name.to_ascii_lowercase()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_output_adds_decimals_and_dates_after_raw_values() {
        let mut value = json!({ "timestamp": "1767225600000000000", "ends": "1767225600000000000", "amount": "1250", "id": "7" });
        let plain = ["id                   7", "amount               1250"];
        assert_eq!(text_lines(&value)[..2], plain, "the ledger has no description");
        let euro = proto::LedgerDescription {
            ledger: 7,
            currency: "EUR".into(),
            scale: 2,
            ..proto::LedgerDescription::default()
        };
        add_currency(&mut value, 7, &Descriptions::from([(7, euro)]));
        assert_eq!(
            text_lines(&value),
            [
                "id                   7",
                "currency             EUR",
                "amount               1250  (12.50 EUR)",
                "ends                 1767225600000000000  (2026-01-01T00:00:00Z)",
                "scale                2",
                "timestamp            1767225600000000000  (2026-01-01T00:00:00Z)",
            ]
        );
    }
}
