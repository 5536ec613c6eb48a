//! Turns the ids in the API's responses into what people recognize: currencies and account names.

use crate::json::Json as _;
use crate::problem::Problem;
use crate::visitor::Visitor;
use maud::{Markup, html};
use serde_json::{Value, json};
use std::collections::{BTreeSet, HashMap};
use std::fmt::Display;

/// Whether a ledger, account or transfer belongs to the monitoring probe, which has the highest ledger number.
pub(crate) fn is_probe(row: &Value) -> bool {
    row["ledger"] == u32::MAX
}

/// The ledgers and accounts that a page mentions, as far as the visitor may read them.
#[derive(Default)]
pub(crate) struct Directory {
    pub(crate) ledgers: Vec<Value>,
    accounts: HashMap<String, Value>,
}

/// Treats a forbidden read as an empty response.
fn unless_forbidden(result: Result<Value, Problem>) -> Result<Value, Problem> {
    result.or_else(|problem| problem.is_forbidden().then_some(Value::Null).ok_or(problem))
}

impl Directory {
    /// Reads the ledgers, and the accounts that transfers or postings name.
    pub(crate) async fn load(v: &Visitor, rows: &[Value]) -> Result<Self, Problem> {
        let mut directory = Self::default();
        if v.can("listLedgers") {
            directory.ledgers = unless_forbidden(v.get("/v1/ledgers").await)?
                .list("ledgers")
                .to_vec();
            directory.ledgers.retain(|ledger| !is_probe(ledger));
        }
        let mut ids = BTreeSet::new();
        for row in rows {
            ids.extend(["debit_account_id", "credit_account_id", "account_id"].map(|field| row.text(field)));
        }
        ids.retain(|id| !matches!(*id, "" | "0"));
        if !ids.is_empty() && v.can("lookupAccounts") {
            let found = unless_forbidden(v.query("/v1/accounts/lookup", &json!({ "ids": ids })).await)?;
            for account in found.list("accounts") {
                directory.add(account.clone());
            }
        }
        Ok(directory)
    }

    pub(crate) fn add(&mut self, account: Value) {
        self.accounts.insert(account.text("id").to_owned(), account);
    }

    pub(crate) fn account(&self, id: &str) -> Option<&Value> {
        self.accounts.get(id)
    }

    /// The description of the ledger that `row` belongs to, or null.
    pub(crate) fn ledger(&self, row: &Value) -> &Value {
        self.ledgers
            .iter()
            .find(|ledger| ledger["ledger"] == row["ledger"])
            .unwrap_or(&Value::Null)
    }

    /// The number of decimals in `row`'s ledger. A ledger without a description counts in minor units.
    pub(crate) fn scale(&self, row: &Value) -> usize {
        self.ledger(row).number("scale") as usize
    }

    pub(crate) fn currency(&self, v: &Visitor, row: &Value) -> String {
        match self.ledger(row).text("currency") {
            "" if is_probe(row) => t!(v, "probe-units"),
            "" => t!(v, "units-of-ledger", ledger = row["ledger"].to_string()),
            currency => currency.to_owned(),
        }
    }

    /// An amount with the currency of `row`'s ledger.
    pub(crate) fn money(&self, v: &Visitor, row: &Value, minor_units: impl Display) -> Markup {
        html! { span.money { (v.amount(minor_units, self.scale(row))) " " bdi.muted { (self.currency(v, row)) } } }
    }

    /// Like [`Self::link`], with the account's number, which tells namesakes apart.
    pub(crate) fn link_with_number(&self, v: &Visitor, id: &str) -> Markup {
        let named = self
            .account(id)
            .filter(|account| account_name(v, account) != account_number(account));
        let number = named.map(account_number).unwrap_or_default();
        html! { (self.link(v, id)) @if !number.is_empty() { div.id.muted { bdi { (number) } } } }
    }

    /// A link to an account, or only its id if the visitor may not read it.
    pub(crate) fn link(&self, v: &Visitor, id: &str) -> Markup {
        match self.account(id) {
            Some(account) => account_link(v, account),
            None if matches!(id, "" | "0") => html! { span.muted { (t!(v, "account-hidden")) } },
            None => html! { span.id title=(id) { (short_id(id)) } },
        }
    }
}

pub(crate) fn short_id(id: &str) -> String {
    match id.get(id.len().saturating_sub(8)..) {
        Some(end) if id.len() > 12 => format!("…{end}"),
        _ => id.to_owned(),
    }
}

/// The IBAN or number under which a file opened the account, or else its first alias.
pub(crate) fn account_number(account: &Value) -> &str {
    let number = account["metadata"]["account"].as_str();
    number.or(account["aliases"][0].as_str()).unwrap_or_default()
}

pub(crate) fn account_name(v: &Visitor, account: &Value) -> String {
    let names = [
        account.text("name"),
        account["metadata"].text("name"),
        account_number(account),
    ];
    match names.into_iter().find(|name| !name.trim().is_empty()) {
        Some(name) => name.to_owned(),
        None if is_probe(account) => t!(v, "probe-account"),
        None => t!(v, "account-unnamed", id = short_id(account.text("id"))),
    }
}

pub(crate) fn account_link(v: &Visitor, account: &Value) -> Markup {
    html! { a href={ "/console/accounts/" (account.text("id")) } { bdi { (account_name(v, account)) } } }
}

/// A ledger's currency and name, or its number if it has neither.
pub(crate) fn ledger_name(ledger: &Value) -> String {
    match (ledger.text("currency"), ledger.text("name")) {
        ("", "") => format!("#{}", ledger["ledger"]),
        (currency, name) if name.is_empty() || name == currency => currency.to_owned(),
        ("", name) => name.to_owned(),
        (currency, name) => format!("{currency} · {name}"),
    }
}
