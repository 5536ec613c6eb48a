//! `shanraq account`: creates and queries accounts on a running node.

use super::account_create::CreateArgs;
use super::customer::CorrectionArgs;
use super::freeze::{FreezeArgs, UnfreezeArgs};
use crate::output;
use crate::time_arg::{DayBound, TimeArg};
use anyhow::{Context, Result};
use api_types::account_numbers::{AccountNumberSet, SetAccountNumber, TwinList};
use api_types::accounts::StoredAccount;
use api_types::compliance::overdrafts::{AccountOverdraft, SetOverdraft};
use api_types::values::MinorUnits;
use api_types::versions::NameHistory;
use clap::{Args, Subcommand};
use cli_client::account_lookup::{AccountArg, account_names};
use cli_client::admin_client::AdminClient;
use cli_client::amount::AmountArg;
use cli_client::books::BooksClient;
use cli_client::grpc::{GrpcClient, RemoteArgs};
use cli_client::id;
use cli_client::ledger_lookup::{LedgerArg, ledger_number};
use ledger::{Amount, EVENTS_PER_REQUEST_MAX};
use serde_json::json;
use std::collections::HashMap;
use wire::{convert, v1 as proto};

/// Create, find and freeze accounts, and show their balances and statements.
#[derive(Debug, Args)]
pub struct AccountArgs {
    #[command(flatten)]
    remote: RemoteArgs,
    /// The currency of a new account. Otherwise it selects the account if its number is held in several currencies.
    #[arg(long, global = true)]
    currency: Option<String>,
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Open an account in the given --currency. Exits with 2 if the ledger rejects it.
    Create(CreateArgs),
    /// Refuse all transfers of an account or its debits, or freeze an amount. Holds can still be voided.
    Freeze(FreezeArgs),
    /// End a freeze. One that an open case causes ends when the case is cleared.
    Unfreeze(UnfreezeArgs),
    /// List the frozen accounts.
    Frozen,
    /// Set how far an account with debits_must_not_exceed_credits may go below zero.
    SetOverdraft {
        /// Account id or IBAN.
        /// Digits alone are always an id; write :2 for the account number 2.
        id: AccountArg,
        /// The new limit. 0 removes it. While approval is on, only raising it needs approval.
        #[arg(long)]
        limit: AmountArg,
    },
    /// Set an account's name, its aliases or both.
    #[command(group = clap::ArgGroup::new("label").required(true).multiple(true))]
    Describe {
        /// Account id or IBAN.
        /// Digits alone are always an id; write :2 for the account number 2.
        id: AccountArg,
        /// The new name. An empty name removes it.
        #[arg(long, group = "label")]
        name: Option<String>,
        /// A further search term, such as a nickname. May be repeated, and replaces all earlier aliases. An empty
        /// alias only removes them.
        #[arg(long = "alias", group = "label")]
        aliases: Option<Vec<String>>,
    },
    /// Correct the name, address or date of birth of one account's holder.
    Correct {
        /// Account id or IBAN.
        /// Digits alone are always an id; write :2 for the account number 2.
        id: AccountArg,
        #[command(flatten)]
        correction: CorrectionArgs,
    },
    /// Give an account its permanent IBAN or number, by which payment files find it.
    SetNumber {
        /// Account id.
        #[arg(value_parser = id::parse)]
        id: u128,
        /// An IBAN, or another account number.
        number: String,
    },
    /// List the names that an account has had, newest first.
    Names {
        /// The account's id or number.
        id: AccountArg,
    },
    /// List the accounts that carry the number of another account.
    Twins,
    /// Find accounts by id, IBAN, name or alias. Exits with 2 if none matches.
    Search {
        /// What to look for. Case, accents and word order do not matter.
        #[arg(required = true)]
        words: Vec<String>,
        /// Find only accounts in the ledger with this number or currency.
        #[arg(long)]
        ledger: Option<LedgerArg>,
        /// Maximum number of accounts, up to 200.
        #[arg(long, default_value_t = 20)]
        limit: u32,
    },
    /// Show an account's open holds, newest first.
    Holds {
        /// Account id or IBAN.
        /// Digits alone are always an id; write :2 for the account number 2.
        id: AccountArg,
    },
    /// Show an account's balance at evenly spaced times.
    #[command(name = "balance-history")]
    Balances {
        /// Account id or IBAN.
        /// Digits alone are always an id; write :2 for the account number 2.
        id: AccountArg,
        /// The first time, as a date, RFC 3339 or nanoseconds since 1970. Default: 30 days before the last.
        #[arg(long)]
        from: Option<TimeArg>,
        /// The last time. A date means the end of that day. Default: now.
        #[arg(long)]
        to: Option<TimeArg>,
        /// The number of times, from 2 to 200.
        #[arg(long, default_value_t = 31)]
        points: u32,
    },
    /// List accounts, oldest first.
    List {
        /// List only accounts in the ledger with this number or currency.
        #[arg(long, value_parser = LedgerArg::parse_nonzero)]
        ledger: Option<LedgerArg>,
        /// List only accounts with this code.
        #[arg(long, value_parser = clap::value_parser!(u16).range(1..))]
        code: Option<u16>,
        /// Maximum number of accounts. Default: all.
        #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
        limit: Option<u64>,
        /// Also show each account's balance and name.
        #[arg(long)]
        names: bool,
    },
    /// Show accounts. Exits with 2 if any is not found.
    Get {
        /// Account ids or IBANs.
        /// Digits alone are always an id; write :2 for the account number 2.
        #[arg(required = true)]
        ids: Vec<AccountArg>,
    },
    /// Show an account's newest transfers.
    Transfers {
        /// Account id or IBAN.
        /// Digits alone are always an id; write :2 for the account number 2.
        id: AccountArg,
        /// Maximum number of transfers, up to 8,190.
        #[arg(long, default_value_t = 20)]
        limit: u32,
    },
    /// Show an account's balance and totals, now or at a point in time.
    Balance {
        /// Account id or IBAN.
        /// Digits alone are always an id; write :2 for the account number 2.
        id: AccountArg,
        /// Point in time, as a date (the end of that day), RFC 3339 or nanoseconds since 1970. Default: now.
        #[arg(long)]
        at: Option<String>,
    },
    Statement(super::statement::StatementArgs),
}

/// The amount of a flag, in the minor units of an account's ledger.
pub(super) fn minor_units(
    remote: &RemoteArgs,
    account: u128,
    amount: &AmountArg,
    flag: &'static str,
) -> Result<MinorUnits> {
    let ledger = AdminClient::new(remote)?
        .get_as::<StoredAccount>(&format!("/v1/accounts/{account}"))?
        .ledger;
    let descriptions = remote.connect()?.ledger_descriptions()?;
    let minor = amount.to_minor(ledger, descriptions.get(&ledger));
    minor.map(MinorUnits).with_context(|| flag.to_owned())
}

/// Runs the command. Returns false if the ledger rejected the request or an account was not found.
pub fn run(args: &AccountArgs) -> Result<bool> {
    let json = args.remote.json;
    let connect = || args.remote.connect();
    let books = || BooksClient::new(&args.remote);
    let id_of = |account: &AccountArg| account.id(&args.remote, args.currency.as_deref());
    match &args.action {
        Action::Statement(args) => super::statement::run(args).map(|()| true),
        Action::Freeze(it) => it.run(&args.remote, id_of(&it.common.id)?).map(|()| true),
        Action::Unfreeze(it) => it.run(&args.remote, id_of(&it.common.id)?).map(|()| true),
        Action::Frozen => super::freeze::list(&args.remote).map(|()| true),
        Action::SetOverdraft { id, limit } => {
            let id = id_of(id)?;
            let body = SetOverdraft {
                limit: minor_units(&args.remote, id, limit, "--limit")?,
            };
            let path = format!("/v1/accounts/{id}/overdraft");
            let response = AdminClient::new(&args.remote)?.put_as::<AccountOverdraft>(&path, &body)?;
            output::print(&[response.json], json).map(|()| true)
        }
        Action::Describe { id, name, aliases } => {
            let mut aliases = aliases.clone();
            aliases
                .iter_mut()
                .for_each(|aliases| aliases.retain(|alias| !alias.is_empty()));
            let label = books()?.describe_account(id_of(id)?, name.clone(), aliases)?;
            output::print(&[json!(label)], json).map(|()| true)
        }
        Action::Correct { id, correction } => {
            let account = format!("/v1/accounts/{}", id_of(id)?);
            let corrected = correction.send(&AdminClient::new(&args.remote)?, &account)?;
            output::print(&[corrected], json).map(|()| true)
        }
        Action::SetNumber { id, number } => set_number(&args.remote, *id, number),
        Action::Names { id } => {
            let history = AdminClient::new(&args.remote)?
                .get_all::<NameHistory>(&format!("/v1/accounts/{}/names", id_of(id)?))?;
            output::print_with_times(&history.json_items().into(), &["since", "until"], json).map(|()| true)
        }
        Action::Twins => list_twins(&args.remote),
        Action::Search { words, ledger, limit } => {
            let books = books()?;
            let page = books.search(
                &words.join(" "),
                ledger_number(ledger.as_ref(), &args.remote)?,
                *limit,
            )?;
            output::print_matches(&page, &books.currencies()?, json)?;
            match (page.accounts.is_empty(), page.has_more == Some(true)) {
                (true, _) => eprintln!("shanraq: no account matches"),
                (_, true) => eprintln!("shanraq: more accounts match; add a word, or use a larger --limit"),
                _ => {}
            }
            Ok(!page.accounts.is_empty())
        }
        Action::Holds { id } => output::print(&books()?.holds(id_of(id)?)?, json).map(|()| true),
        Action::Balances { id, from, to, points } => {
            let from = from
                .map(|it| it.nanoseconds(DayBound::Start, &args.remote))
                .transpose()?;
            let to = to
                .map(|it| it.nanoseconds(DayBound::End, &args.remote))
                .transpose()?;
            output::print(&books()?.balance_series(id_of(id)?, [from, to], *points)?, json).map(|()| true)
        }
        Action::Create(it) => it.run(&args.remote, args.currency.as_deref()),
        Action::List {
            ledger,
            code,
            limit,
            names,
        } => {
            let request = proto::QueryRequest {
                ledger: ledger_number(ledger.as_ref(), &args.remote)?.unwrap_or(0),
                code: code.map_or(0, u32::from),
                order: proto::Order::OldestFirst as i32,
                ..proto::QueryRequest::default()
            };
            list(&mut connect()?, request, limit.unwrap_or(u64::MAX), *names, json)
        }
        Action::Get { ids } => {
            let ids = ids.iter().map(id_of).collect::<Result<Vec<_>>>()?;
            show_accounts(&mut connect()?, &ids, json)
        }
        Action::Transfers { id, limit } => show_transfers(&mut connect()?, id_of(id)?, *limit, json),
        Action::Balance { id, at } => {
            let at = match at {
                Some(at) => at.parse::<TimeArg>()?.nanoseconds(DayBound::End, &args.remote)?,
                None => 0,
            };
            show_balance(&mut connect()?, id_of(id)?, at, json)
        }
    }
}

fn set_number(remote: &RemoteArgs, id: u128, number: &str) -> Result<bool> {
    let body = SetAccountNumber {
        account_number: number.into(),
    };
    let set =
        AdminClient::new(remote)?.put_as::<AccountNumberSet>(&format!("/v1/accounts/{id}/number"), &body)?;
    output::print(&[set.json], remote.json).map(|()| true)
}

fn list_twins(remote: &RemoteArgs) -> Result<bool> {
    let list = AdminClient::new(remote)?.get_as::<TwinList>("/v1/accounts/twins")?;
    let twins: Vec<_> = list.twins.iter().map(|it| json!(it)).collect();
    output::print(&twins, remote.json).map(|()| true)
}

/// Prints each page as it arrives, because there may be millions of accounts.
fn list(
    remote: &mut GrpcClient,
    mut request: proto::QueryRequest,
    limit: u64,
    with_names: bool,
    json: bool,
) -> Result<bool> {
    let descriptions = remote.ledger_descriptions()?;
    let mut printer = output::AccountList::begin(json, with_names);
    let mut remaining = limit;
    loop {
        request.limit = remaining.min(EVENTS_PER_REQUEST_MAX as u64) as u32;
        let page = remote.call(request.clone(), async |client, request| {
            client.query_accounts(request).await
        })?;
        let names = with_names
            .then(|| account_names(remote, &page.accounts))
            .transpose()?
            .unwrap_or_default();
        for account in &page.accounts {
            let name = names
                .get(&convert::account_from_wire(account)?.id.0)
                .map(String::as_str);
            printer.add(account, name, &descriptions)?;
        }
        remaining -= page.accounts.len() as u64;
        if page.next_page.is_empty() || remaining == 0 {
            printer.end();
            return Ok(true);
        }
        request.page = page.next_page;
    }
}

fn show_accounts(remote: &mut GrpcClient, ids: &[u128], json: bool) -> Result<bool> {
    let accounts = lookup_accounts(remote, ids)?;
    let descriptions = remote.ledger_descriptions()?;
    let values = accounts
        .iter()
        .map(|it| output::account_to_json(it, &descriptions));
    let mut values = values.collect::<Result<Vec<_>>>()?;
    let accounts = accounts
        .iter()
        .map(convert::account_from_wire)
        .collect::<Result<Vec<_>, _>>()?;
    for (values, accounts) in values
        .chunks_mut(EVENTS_PER_REQUEST_MAX)
        .zip(accounts.chunks(EVENTS_PER_REQUEST_MAX))
    {
        let stored = remote.stored_accounts(&Vec::from_iter(accounts.iter().map(|it| it.id)))?;
        let stored: HashMap<u128, &StoredAccount> = stored.iter().map(|it| (it.id.0, it)).collect();
        for (value, account) in values.iter_mut().zip(accounts) {
            let Some(stored) = stored.get(&account.id.0) else {
                continue;
            };
            for (field, text) in [("name", &stored.name), ("account_number", &stored.account_number)] {
                if let Some(text) = text {
                    value[field] = json!(text);
                }
            }
            if let Some(limit) = stored.overdraft_limit.map(|it| Amount(it.0)) {
                value["overdraft_limit"] = json!(limit.to_string());
                value["available_with_overdraft"] =
                    json!(account.balances.available_with_overdraft(limit).to_string());
            }
        }
    }
    output::print(&values, json)?;
    Ok(output::report_missing("account", ids, &values))
}

fn lookup_accounts(remote: &mut GrpcClient, ids: &[u128]) -> Result<Vec<proto::Account>> {
    let request = proto::LookupRequest {
        ids: ids.iter().map(|id| (*id).into()).collect(),
    };
    let page = remote.call(request, async |client, request| {
        client.lookup_accounts(request).await
    })?;
    Ok(page.accounts)
}

fn show_transfers(remote: &mut GrpcClient, id: u128, limit: u32, json: bool) -> Result<bool> {
    let request = proto::QueryRequest {
        limit,
        of: Some(proto::AccountSides {
            account_id: Some(id.into()),
            debits: true,
            credits: true,
        }),
        ..proto::QueryRequest::default()
    };
    let page = remote.call(request, async |client, request| {
        client.query_transfers(request).await
    });
    let page = page.with_context(|| format!("account {id}"))?;
    let descriptions = remote.ledger_descriptions()?;
    let values = page
        .transfers
        .iter()
        .map(|it| output::transfer_to_json(it, &descriptions));
    output::print(&values.collect::<Result<Vec<_>>>()?, json)?;
    Ok(true)
}

fn show_balance(remote: &mut GrpcClient, id: u128, at: u64, json: bool) -> Result<bool> {
    let request = proto::AccountBalanceRequest {
        account_id: Some(id.into()),
        at,
    };
    let reply = remote.call(request, async |client, request| {
        client.account_balance(request).await
    });
    let reply = reply.with_context(|| format!("account {id}"))?;
    let mut value = json!({ "timestamp": reply.timestamp.to_string() });
    let balances = convert::balances_from_wire(reply.balances.as_ref());
    output::merge(&mut value, output::balances_to_json(&balances));
    if let Some(account) = lookup_accounts(remote, &[id])?.first() {
        output::add_net_balance(&mut value, &balances, convert::account_from_wire(account)?.flags);
        output::add_currency(&mut value, account.ledger, &remote.ledger_descriptions()?);
    }
    output::print(&[value], json)?;
    Ok(true)
}
