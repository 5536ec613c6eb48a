//! Turns the ids in the API's responses into what people recognize: currencies and account names.

use crate::problem::Problem;
use crate::visitor::Visitor;
use api_types::accounts::{AccountPage, StoredAccount};
use api_types::ledgers::{Ledger, LedgerList};
use api_types::queries::Lookup;
use api_types::values::{Decimal, Id};
use maud::{Html, html};
use serde_json::Value;
use std::collections::{BTreeSet, HashMap};
use std::fmt::Display;

/// Whether a ledger belongs to the monitoring probe, which has the highest number.
pub(crate) fn is_probe(ledger: u32) -> bool {
    ledger == u32::MAX
}

/// The ledgers and accounts that a page mentions, as far as the visitor may read them.
#[derive(Default)]
pub(crate) struct Directory {
    pub(crate) ledgers: Vec<Ledger>,
    accounts: HashMap<Decimal, StoredAccount>,
}

/// Treats a forbidden read as one without a response.
fn unless_forbidden<T>(result: Result<T, Problem>) -> Result<Option<T>, Problem> {
    match result {
        Err(problem) if problem.is_forbidden() => Ok(None),
        result => result.map(Some),
    }
}

impl Directory {
    /// Reads the ledgers, and the given accounts.
    pub(crate) async fn load(v: &Visitor, accounts: &[Decimal]) -> Result<Self, Problem> {
        let mut directory = Self::default();
        if v.can("listLedgers") {
            let list: Option<LedgerList> = unless_forbidden(v.get_as("/v1/ledgers").await)?;
            directory.ledgers = list.map(|list| list.ledgers).unwrap_or_default();
            directory.ledgers.retain(|ledger| !is_probe(ledger.ledger));
        }
        let ids: BTreeSet<Decimal> = accounts.iter().copied().filter(|id| id.0 != 0).collect();
        if !ids.is_empty() && v.can("lookupAccounts") {
            let lookup = Lookup {
                ids: ids.into_iter().map(Id::from).collect(),
            };
            let found: Option<AccountPage> =
                unless_forbidden(v.query_as("/v1/accounts/lookup", &lookup).await)?;
            for account in found.into_iter().flat_map(|page| page.accounts) {
                directory.add(account);
            }
        }
        Ok(directory)
    }

    pub(crate) fn add(&mut self, account: StoredAccount) {
        self.accounts.insert(account.id, account);
    }

    pub(crate) fn account(&self, id: Decimal) -> Option<&StoredAccount> {
        self.accounts.get(&id)
    }

    pub(crate) fn ledger(&self, number: u32) -> Option<&Ledger> {
        self.ledgers.iter().find(|ledger| ledger.ledger == number)
    }

    /// The number of decimals in a ledger. A ledger without a description counts in minor units.
    pub(crate) fn scale(&self, ledger: u32) -> usize {
        self.ledger(ledger).map_or(0, |it| it.scale.into())
    }

    pub(crate) fn currency(&self, v: &Visitor, ledger: u32) -> String {
        match self.ledger(ledger).map_or("", |it| &it.currency) {
            "" if is_probe(ledger) => t!(v, "probe-units"),
            "" => t!(v, "units-of-ledger", ledger = ledger.to_string()),
            currency => currency.to_owned(),
        }
    }

    /// An amount with the currency of a ledger.
    pub(crate) fn money(&self, v: &Visitor, ledger: u32, minor_units: impl Display) -> Html {
        html! { span.money { (v.amount(minor_units, self.scale(ledger))) " " bdi.muted { (self.currency(v, ledger)) } } }
    }

    /// Like [`Self::money`], as plain text.
    pub(crate) fn money_text(&self, v: &Visitor, ledger: u32, minor_units: impl Display) -> String {
        format!(
            "{} {}",
            v.amount(minor_units, self.scale(ledger)),
            self.currency(v, ledger)
        )
    }

    /// Like [`Self::link`], with the account's number, which tells namesakes apart.
    pub(crate) fn link_with_number(&self, v: &Visitor, id: Decimal) -> Html {
        let named = self
            .account(id)
            .filter(|account| account_name(v, account) != account_number(account));
        let number = named.map(account_number).unwrap_or_default();
        html! { (self.link(v, id)) @if !number.is_empty() { div.id.muted { bdi { (number) } } } }
    }

    /// A link to an account, or only its id if the visitor may not read it.
    pub(crate) fn link(&self, v: &Visitor, id: Decimal) -> Html {
        match self.account(id) {
            Some(account) => account_link(v, account),
            None if id.0 == 0 => html! { span.muted { (t!(v, "account-hidden")) } },
            None => html! { span.id title=(id) { (short_id(id)) } },
        }
    }
}

pub(crate) fn short_id(id: impl Display) -> String {
    let id = id.to_string();
    match id.get(id.len().saturating_sub(8)..) {
        Some(end) if id.len() > 12 => format!("…{end}"),
        _ => id,
    }
}

/// A string in free-form metadata.
pub(super) fn metadata_text<'a>(metadata: &'a Option<Value>, key: &str) -> Option<&'a str> {
    metadata.as_ref()?.get(key)?.as_str()
}

/// The IBAN or number under which a file opened the account, or else its first alias.
pub(crate) fn account_number(account: &StoredAccount) -> &str {
    let number = account
        .account_number
        .as_deref()
        .or(metadata_text(&account.metadata, "account"));
    number
        .or(account.aliases.first().map(String::as_str))
        .unwrap_or_default()
}

pub(crate) fn account_name(v: &Visitor, account: &StoredAccount) -> String {
    let names = [
        account.name.as_deref().unwrap_or_default(),
        metadata_text(&account.metadata, "name").unwrap_or_default(),
        account_number(account),
        metadata_text(&account.metadata, "clearing").unwrap_or_default(),
        metadata_text(&account.metadata, "opening").unwrap_or_default(),
    ];
    match names.into_iter().find(|name| !name.trim().is_empty()) {
        Some(name) => name.to_owned(),
        None if is_probe(account.ledger) => t!(v, "probe-account"),
        None => t!(
            v,
            "account-unnamed",
            id = short_id(account.id),
            code = account.code.to_string()
        ),
    }
}

pub(crate) fn account_link(v: &Visitor, account: &StoredAccount) -> Html {
    html! { a href={ "/console/accounts/" (account.id) } { bdi { (account_name(v, account)) } } }
}

/// A ledger's currency and name, or its number if it has neither.
pub(crate) fn ledger_name(ledger: &Ledger) -> String {
    match (ledger.currency.as_str(), ledger.name.as_str()) {
        ("", "") => format!("#{}", ledger.ledger),
        (currency, name) if name.is_empty() || name == currency => currency.to_owned(),
        ("", name) => name.to_owned(),
        (currency, name) => format!("{currency} · {name}"),
    }
}
