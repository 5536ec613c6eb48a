//! Finds an account by a name as used in imports. A currency is required only if several accounts match.

use crate::grpc::GrpcClient;
use anyhow::{Context, Result, bail};
use ledger::AccountId;
use payments::account_names::{identification, interpretations, not_found_message, parse_account_id};
use payments::{AccountRef, Mapping, account_id};
use std::collections::BTreeSet;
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

/// Looks up an account. A number is tried as a ledger id first.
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
    let mut account_currencies = BTreeSet::new();
    if let Some(id) = parse_account_id(name)
        && let Some((id, ledger)) = lookup(remote, &[id])?.into_iter().next()
    {
        let ledger = ledger_of(ledger);
        if ledger.currency.is_empty() || currency.is_none_or(|currency| currency == ledger.currency) {
            return Ok(ResolvedAccount {
                id,
                identification: identification_of(remote, id, &ledger.currency)?,
                ledger,
            });
        }
        account_currencies.insert(ledger.currency);
    }
    // The ledger may have no description, so the given currency is always tried.
    let known_currencies = ledgers.iter().map(|ledger| ledger.currency.as_str());
    let currencies: BTreeSet<&str> = known_currencies.chain(currency).collect();
    for candidate in interpretations(name, mapping) {
        let id_in = |currency: &str| account_id(candidate.kind, &candidate.account, currency);
        let ids: Vec<AccountId> = currencies.iter().map(|currency| id_in(currency)).collect();
        let mut found = lookup(remote, &ids)?;
        account_currencies.extend(found.iter().map(|(_, ledger)| ledger_of(*ledger).currency));
        if let Some(currency) = currency {
            found.retain(|(id, _)| *id == id_in(currency));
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
        "--currency: {name} is held in {}; specify one of them",
        account_currencies.join(", ")
    )
}

fn identification_of(remote: &mut GrpcClient, id: AccountId, currency: &str) -> Result<Option<AccountRef>> {
    let request = proto::LookupRequest {
        ids: vec![id.0.into()],
    };
    let page = remote.call(request, async |client, request| {
        client.lookup_accounts(request).await
    })?;
    let account = page.accounts.first();
    Ok(account.and_then(|account| identification(id, currency, account.metadata_json.as_bytes())))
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
