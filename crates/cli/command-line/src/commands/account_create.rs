//! `shanraq account create`: opens one account.

use crate::output;
use anyhow::{Context, Result, bail, ensure};
use api_types::accounts::{AccountKind, AccountResult, AccountResults, CreateAccounts, NewAccount};
use api_types::values::{Decimal, Id, MinorUnits};
use clap::Args;
use cli_client::admin_client::AdminClient;
use cli_client::amount::AmountArg;
use cli_client::grpc::RemoteArgs;
use cli_client::id;
use cli_client::ledger_lookup::{LedgerArg, ledger_number};
use ledger::{Account, AccountFlags, AccountId, Code, LedgerId};
use serde_json::json;
use wire::{convert, v1 as proto};

#[derive(Debug, Args)]
pub(super) struct CreateArgs {
    /// The holder's or the account's name.
    #[arg(long)]
    name: Option<String>,
    /// One of customer, asset, liability, equity, income and expense. Default: customer, unless --code is given.
    #[arg(long, value_parser = parse_kind)]
    kind: Option<AccountKind>,
    /// A permanent IBAN, or another account number.
    #[arg(long)]
    number: Option<String>,
    /// Your id of the account's owner.
    #[arg(long, value_parser = id::parse)]
    customer: Option<u128>,
    /// How far a customer may go below zero.
    #[arg(long)]
    overdraft_limit: Option<AmountArg>,
    /// A unique account id, which makes a repeat safe. Default: a new one.
    #[arg(long, value_parser = id::parse)]
    id: Option<u128>,
    /// The ledger's number or currency, instead of --currency.
    #[arg(long)]
    ledger: Option<LedgerArg>,
    /// The account's code in your chart of accounts. Default: that of the kind.
    #[arg(long)]
    code: Option<u16>,
    /// An account flag, such as debits_must_not_exceed_credits. May be repeated.
    #[arg(long = "flag")]
    flags: Vec<String>,
}

impl CreateArgs {
    /// Returns false if the ledger rejected the account.
    pub(super) fn run(&self, remote: &RemoteArgs, currency: Option<&str>) -> Result<bool> {
        let flags = parse_flags(&self.flags)?;
        ensure!(
            currency.is_some() || self.ledger.is_some(),
            "give the account's currency, as in --currency EUR, or its --ledger"
        );
        let ledger = ledger_number(self.ledger.as_ref(), remote)?;
        let result = match (self.id, ledger, self.code) {
            (Some(id), Some(ledger), Some(code)) if !self.needs_rest() => {
                let account = Account {
                    id: AccountId(id),
                    ledger: LedgerId(ledger),
                    code: Code(code),
                    flags,
                    ..Account::default()
                };
                create_over_grpc(remote, &account)?
            }
            _ => self.create_over_rest(remote, ledger, currency)?,
        };
        output::print(&[json!(result)], remote.json)?;
        Ok(["created", "exists"].contains(&result.result.as_str()))
    }

    fn needs_rest(&self) -> bool {
        self.name.is_some()
            || self.kind.is_some()
            || self.number.is_some()
            || self.customer.is_some()
            || self.overdraft_limit.is_some()
    }

    fn create_over_rest(
        &self,
        remote: &RemoteArgs,
        ledger: Option<u32>,
        currency: Option<&str>,
    ) -> Result<AccountResult> {
        let limit = self
            .overdraft_limit
            .as_ref()
            .map(|it| minor_units(remote, it, ledger, currency));
        let account = NewAccount {
            id: self.id.map(Id),
            currency: currency.map(Into::into),
            kind: self.kind,
            name: self.name.as_deref().map(Into::into),
            account_number: self.number.as_deref().map(Into::into),
            customer: self.customer.map(Id),
            overdraft_limit: limit.transpose().context("--overdraft-limit")?,
            ledger,
            code: self.code,
            flags: self.flags.iter().map(|it| it.to_ascii_lowercase()).collect(),
            ..NewAccount::default()
        };
        let body = CreateAccounts {
            accounts: vec![account],
        };
        let response = AdminClient::new(remote)?.post_as::<AccountResults>("/v1/accounts", &body)?;
        response
            .results
            .first()
            .cloned()
            .context("the node returned no result")
    }
}

/// Unlike the REST client, this one retries through a failover.
fn create_over_grpc(remote: &RemoteArgs, account: &Account) -> Result<AccountResult> {
    let request = proto::CreateAccountsRequest {
        accounts: vec![convert::account_to_wire(account)],
    };
    let reply = remote.connect()?.call(request, async |client, request| {
        client.create_accounts(request).await
    })?;
    let result = reply.results.first().context("the node returned no result")?;
    let reply = convert::account_result_from_wire(result)?;
    Ok(AccountResult {
        id: None,
        result: reply.result.name().to_owned(),
        timestamp: Decimal(reply.timestamp.0.into()),
    })
}

/// A currency that has no ledger yet will get the decimals of ISO 4217.
fn minor_units(
    remote: &RemoteArgs,
    amount: &AmountArg,
    ledger: Option<u32>,
    currency: Option<&str>,
) -> Result<MinorUnits> {
    let currency = currency.unwrap_or_default().to_ascii_uppercase();
    let mut stored = remote.connect()?.ledger_descriptions()?.into_values();
    let stored = stored.find(|it| match ledger {
        Some(number) => it.ledger == number,
        None => it.currency.eq_ignore_ascii_case(&currency),
    });
    let standard = wire::minor_units(&currency).map(|scale| proto::LedgerDescription {
        currency: currency.clone(),
        scale: scale.into(),
        ..proto::LedgerDescription::default()
    });
    let description = stored.or(standard);
    let number = ledger.or(description.as_ref().map(|it| it.ledger));
    amount
        .to_minor(number.unwrap_or(0), description.as_ref())
        .map(MinorUnits)
}

fn parse_kind(text: &str) -> Result<AccountKind, String> {
    let kind = AccountKind::ALL.iter().find(|it| it.name() == text);
    kind.copied()
        .ok_or_else(|| format!("use one of {}", AccountKind::NAMES.join(", ")))
}

fn parse_flags(names: &[String]) -> Result<AccountFlags> {
    let mut flags = AccountFlags::empty();
    for name in names {
        match AccountFlags::from_name(&name.to_ascii_uppercase()) {
            Some(flag) => flags |= flag,
            None => {
                let known_flags = output::flag_names(AccountFlags::all().iter_names()).join(", ");
                bail!("--flag: {name:?} is not an account flag; valid flags: {known_flags}")
            }
        }
    }
    Ok(flags)
}
