//! Finds an account by a name as used in imports. A currency is required only if several accounts match.

use crate::grpc::{GrpcClient, PermissionDenied, RemoteArgs};
use anyhow::{Context, Result, bail};
use api_types::accounts::{AccountPage, StoredAccount};
use api_types::queries::Lookup;
use api_types::values::Id;
use ledger::AccountId;
use payments::account_names::{
    Interpretation, identification, interpretations, not_found_message, parse_account_id,
};
use payments::{AccountKind, AccountNumber, AccountRef, Mapping, NumberState, account_id};
use std::collections::{BTreeMap, BTreeSet};
use wire::convert;
use wire::v1 as proto;

/// An account with its ledger and external identification.
pub struct ResolvedAccount {
    /// The account's id in the ledger.
    pub id: AccountId,
    /// `None` if the account is known only by its id.
    pub identification: Option<AccountRef>,
    /// Empty if the ledger has not been described.
    pub ledger: proto::LedgerDescription,
}

/// An account on the command line. Digits alone are always an id.
#[derive(Clone, Debug)]
pub enum AccountArg {
    Id(u128),
    /// A valid IBAN, `SCHEME:ID`, or `:ID` for a number without a scheme.
    Number(String),
}

impl std::str::FromStr for AccountArg {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        crate::id::parse(text)
            .map(Self::Id)
            .or_else(|not_an_id| match AccountRef::parse(text) {
                Ok(AccountRef::Other { .. }) if !text.contains(':') => {
                    Err(format!("{not_an_id}; or give an IBAN, SCHEME:NUMBER or :NUMBER"))
                }
                Ok(_) => Ok(Self::Number(text.to_owned())),
                Err(error) => Err(format!("{not_an_id}; as an account number, it {error}")),
            })
    }
}

impl AccountArg {
    /// The account's id. Only a number needs a request.
    pub fn id(&self, remote: &RemoteArgs, currency: Option<&str>) -> Result<u128> {
        match self {
            Self::Id(id) => Ok(*id),
            Self::Number(number) => Ok(find(&mut remote.connect()?, number, currency, None)?.id.0),
        }
    }

    /// The ledger of the account. `currency` chooses among the accounts that have one number.
    pub fn ledger(&self, remote: &mut GrpcClient, currency: Option<&str>) -> Result<u32> {
        let id = match self {
            Self::Id(id) => AccountId(*id),
            Self::Number(number) => find(remote, number, currency, None)?.id,
        };
        let found = lookup(remote, &[id])?.pop();
        Ok(found.with_context(|| format!("account {id} was not found"))?.1)
    }

    /// Like [`Self::id`], in the currency of a ledger.
    pub fn id_in_ledger(&self, remote: &mut GrpcClient, ledger: u32) -> Result<AccountId> {
        match self {
            Self::Id(id) => Ok(AccountId(*id)),
            Self::Number(number) => {
                let description = remote.ledger_descriptions()?.remove(&ledger);
                let description =
                    description.context("--ledger: an account number needs a ledger with a currency")?;
                Ok(find(remote, number, Some(&description.currency), None)?.id)
            }
        }
    }
}

/// Looks up an account. Digits are an id or a number, and are refused if they name two accounts. `id=2` is
/// an id, and `:2` is a number.
pub fn find(
    remote: &mut GrpcClient,
    name: &str,
    currency: Option<&str>,
    mapping: Option<&Mapping>,
) -> Result<ResolvedAccount> {
    let name = name.trim();
    let ledgers = remote.call(proto::ListLedgersRequest {}, async |client, request| {
        client.list_ledgers(request).await
    })?;
    let ledgers = ledgers.ledgers;
    let ledger_of = |number: u32| {
        let known = ledgers.iter().find(|ledger| ledger.ledger == number);
        known.cloned().unwrap_or_default()
    };
    // The ledger may have no description, so the given currency is always tried.
    let known_currencies = ledgers.iter().map(|ledger| ledger.currency.as_str());
    let currencies: BTreeSet<&str> = known_currencies.chain(currency).collect();
    let mut account_currencies = BTreeSet::new();
    if let Some(id) = parse_account_id(name.strip_prefix("id=").unwrap_or(name))
        && let Some((id, ledger)) = lookup(remote, &[id])?.into_iter().next()
    {
        let ledger = ledger_of(ledger);
        if ledger.currency.is_empty() || currency.is_none_or(|currency| currency == ledger.currency) {
            if parse_account_id(name).is_some() {
                let selected = currency.map_or(currencies, |it| BTreeSet::from([it]));
                check_unambiguous(name, id, &accounts_with_number(remote, name, &selected)?)?;
            }
            return Ok(ResolvedAccount {
                id,
                identification: identification_of(remote, id, &ledger.currency)?,
                ledger,
            });
        }
        account_currencies.insert(ledger.currency);
    }
    for candidate in interpretations(name, mapping) {
        let id_by_currency = ids_of(remote, &candidate, &currencies)?;
        let ids: Vec<AccountId> = id_by_currency.values().copied().collect();
        let mut found = lookup(remote, &ids)?;
        account_currencies.extend(found.iter().map(|(_, ledger)| ledger_of(*ledger).currency));
        if let Some(currency) = currency {
            found.retain(|(id, _)| *id == id_by_currency[currency]);
        }
        if let [(id, ledger)] = found[..] {
            return Ok(ResolvedAccount {
                id,
                identification: Some(candidate.display_ref),
                ledger: ledger_of(ledger),
            });
        }
        if !found.is_empty() {
            break;
        }
    }
    if account_currencies.is_empty() {
        bail!("{}", not_found_message(name, &currencies));
    }
    let account_currencies: Vec<String> = account_currencies.into_iter().collect();
    bail!(
        "--currency: {name} is held in {}; specify one of them, or give the account's id",
        account_currencies.join(", ")
    )
}

/// The accounts that have this number and that the caller may read.
fn accounts_with_number(
    remote: &mut GrpcClient,
    number: &str,
    currencies: &BTreeSet<&str>,
) -> Result<Vec<AccountId>> {
    let mut ids = Vec::new();
    for candidate in interpretations(number, None) {
        ids.extend(ids_of(remote, &candidate, currencies)?.into_values());
    }
    match lookup(remote, &ids) {
        Err(error) if error.is::<PermissionDenied>() => Ok(Vec::new()),
        found => Ok(found?.into_iter().map(|(id, _)| id).collect()),
    }
}

fn check_unambiguous(name: &str, id: AccountId, numbered: &[AccountId]) -> Result<()> {
    if let Some(other) = numbered.iter().find(|other| **other != id) {
        bail!(
            "{name} is both an account id and the number of account {other}; write id={name} for the id, \
             or :{name} for the number"
        );
    }
    Ok(())
}

/// The id that a name has in each currency.
fn ids_of(
    remote: &mut GrpcClient,
    name: &Interpretation,
    currencies: &BTreeSet<&str>,
) -> Result<BTreeMap<String, AccountId>> {
    let derived = currencies
        .iter()
        .map(|it| ((*it).to_owned(), account_id(name.kind, &name.account, it)));
    let mut ids: BTreeMap<_, _> = derived.collect();
    let mut numbers: Vec<_> = currencies
        .iter()
        .map(|it| AccountNumber::new(&name.account, it))
        .collect();
    numbers.retain(|it| name.kind == AccountKind::Own && !it.currency.is_empty() && it.can_be_listed());
    if numbers.is_empty() {
        return Ok(ids);
    }
    let states = match remote.number_states(&numbers) {
        Err(error) if error.is::<PermissionDenied>() => Vec::new(),
        states => states?,
    };
    for (number, state) in numbers.into_iter().zip(states) {
        if let NumberState::Assigned(id) = state {
            ids.insert(number.currency, id);
        }
    }
    Ok(ids)
}

fn identification_of(remote: &mut GrpcClient, id: AccountId, currency: &str) -> Result<Option<AccountRef>> {
    let request = proto::LookupRequest {
        ids: vec![id.0.into()],
    };
    let page = remote.call(request, async |client, request| {
        client.lookup_accounts(request).await
    })?;
    let account = page.accounts.first();
    let derived = account.and_then(|account| identification(id, currency, account.metadata_json.as_bytes()));
    Ok(derived.or_else(|| AccountRef::parse(&labeled_account(remote, id)?.account_number?).ok()))
}

/// The account with its name and number, which only REST provides. `None` if that cannot be read.
pub fn labeled_account(remote: &GrpcClient, id: AccountId) -> Option<StoredAccount> {
    let lookup = Lookup { ids: vec![Id(id.0)] };
    let page = remote
        .rest
        .query_as::<AccountPage>("/v1/accounts/lookup", &lookup);
    page.ok()?.body.accounts.pop()
}

/// The names of those accounts that have one, by id.
pub fn account_names(remote: &GrpcClient, accounts: &[proto::Account]) -> Result<BTreeMap<u128, String>> {
    const IDS_PER_REQUEST_MAX: usize = 1_000;
    let mut names = BTreeMap::new();
    for accounts in accounts.chunks(IDS_PER_REQUEST_MAX) {
        let ids = accounts
            .iter()
            .map(|it| Ok(Id(convert::account_from_wire(it)?.id.0)))
            .collect::<Result<_>>()?;
        let page: AccountPage = remote.rest.query_as("/v1/accounts/lookup", &Lookup { ids })?.body;
        names.extend(
            page.accounts
                .into_iter()
                .filter_map(|it| Some((it.id.0, it.name?))),
        );
    }
    Ok(names)
}

/// Returns the accounts that exist, with their ledgers.
fn lookup(remote: &mut GrpcClient, ids: &[AccountId]) -> Result<Vec<(AccountId, u32)>> {
    if ids.is_empty() {
        return Ok(Vec::new());
    }
    let request = proto::LookupRequest {
        ids: ids.iter().map(|id| id.0.into()).collect(),
    };
    let page = remote.call(request, async |client, request| {
        client.lookup_accounts(request).await
    })?;
    let accounts = page.accounts.iter().map(|account| {
        let account = convert::account_from_wire(account).context("the node returned an invalid account")?;
        Ok((account.id, account.ledger.0))
    });
    accounts.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digits_that_name_two_accounts_are_refused() {
        assert!(check_unambiguous("2", AccountId(2), &[AccountId(2)]).is_ok());
        let text = check_unambiguous("2", AccountId(2), &[AccountId(3)])
            .unwrap_err()
            .to_string();
        assert!(text.contains("id=2") && text.contains(":2"), "{text}");
        assert!(matches!("2".parse::<AccountArg>(), Ok(AccountArg::Id(2))));
    }
}
