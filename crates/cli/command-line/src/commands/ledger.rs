//! `shanraq ledger`: lists ledgers and sets their currency and decimals.

use super::aml::{DecisionArg, put_rules, rules_for_new_ledger};
use crate::output;
use anyhow::{Context, Result};
use clap::{Args, Subcommand};
use cli_client::admin_client::AdminClient;
use cli_client::grpc::{GrpcClient, RemoteArgs};
use cli_client::ledger_lookup::{LedgerArg, ledger_number};
use ledger::DescribeLedgerResult;
use serde_json::json;
use wire::v1 as proto;

/// Set currencies, check the trial balance, reconcile accounts and close periods.
#[derive(Debug, Args)]
pub struct LedgerArgs {
    #[command(flatten)]
    remote: RemoteArgs,
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// List every ledger that was described or has an account.
    List,
    /// Set a ledger's currency, decimals and name. Currency and decimals cannot be changed later. Exits with
    /// 2 if rejected.
    Describe(DescribeArgs),
    /// Choose whether a ledger's writes wait for the partner region. Without options, list the choices.
    Durability(DurabilityArgs),
    TrialBalance(super::trial_balance::TrialBalanceArgs),
    Reconcile(super::reconcile::ReconcileArgs),
    Period(super::period::PeriodArgs),
    TimeZone(super::time_zone::TimeZoneArgs),
    Export(super::export::ExportArgs),
}

#[derive(Debug, Args)]
struct DurabilityArgs {
    /// The ledger's number or currency.
    #[arg(long, requires = "set", value_parser = LedgerArg::parse_nonzero)]
    ledger: Option<LedgerArg>,
    /// `region` loses nothing with a region, and adds one round trip to each write. Without a setting, a ledger is `region` with --may-degrade.
    #[arg(long, requires = "ledger", value_parser = ["region", "local"])]
    set: Option<String>,
    /// Continue as `local` while the partner region is gone, instead of refusing writes.
    #[arg(long, requires = "set")]
    may_degrade: bool,
}

#[derive(Debug, Args)]
struct DescribeArgs {
    /// The ledger's number.
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..))]
    ledger: u32,
    /// The currency, such as EUR, or another asset.
    #[arg(long)]
    currency: String,
    /// Number of decimals in amounts, up to 18. Default: the currency's ISO 4217 value.
    #[arg(long)]
    scale: Option<u8>,
    /// A display name. Default: keep the current name.
    #[arg(long)]
    name: Option<String>,
    /// The currency's reporting threshold, such as 10000.00, or `off`. A new ledger needs it while monitoring is on.
    #[arg(long, value_name = "AMOUNT")]
    structuring: Option<DecisionArg>,
}

/// The choices are printed as the node sent them.
#[derive(serde::Deserialize)]
struct DurabilityList {
    ledgers: Vec<serde_json::Value>,
}

/// Runs the command. Returns false if the ledger rejected the request.
pub fn run(args: &LedgerArgs) -> Result<bool> {
    match &args.action {
        Action::TrialBalance(args) => super::trial_balance::run(args),
        Action::Reconcile(args) => super::reconcile::run(args),
        Action::Period(args) => super::period::run(args),
        Action::TimeZone(args) => super::time_zone::run(args).map(|()| true),
        Action::Export(args) => super::export::run(args).map(|()| true),
        Action::List => list(&mut args.remote.connect()?, args.remote.json),
        Action::Durability(DurabilityArgs {
            ledger,
            set,
            may_degrade,
        }) => {
            let client = AdminClient::new(&args.remote)?;
            let body = json!({ "durability": set, "may_degrade": may_degrade });
            let ledgers = match ledger_number(ledger.as_ref(), &args.remote)? {
                Some(ledger) => json!([client.put(&format!("/v1/ledgers/{ledger}/durability"), &body)?]),
                None => json!(client.get_as::<DurabilityList>("/v1/durability")?.ledgers),
            };
            if ledgers == json!([]) && !args.remote.json {
                eprintln!("every ledger is local");
            }
            output::print_with_times(&ledgers, &[], args.remote.json).map(|()| true)
        }
        Action::Describe(describe) => {
            let scale = describe.scale()?;
            let mut remote = args.remote.connect()?;
            describe.run(&mut remote, scale, &args.remote)
        }
    }
}

fn list(remote: &mut GrpcClient, json: bool) -> Result<bool> {
    let ledgers = remote.list_ledgers()?;
    if json {
        let to_json = |it: &proto::LedgerDescription| json!({ "ledger": it.ledger, "currency": it.currency, "scale": it.scale, "name": it.name });
        output::print(&ledgers.iter().map(to_json).collect::<Vec<_>>(), json)?;
        return Ok(true);
    }
    println!("{:>10} {:<16} {:>8}  name", "ledger", "currency", "decimals");
    for ledger in &ledgers {
        println!(
            "{:>10} {:<16} {:>8}  {}",
            ledger.ledger,
            logs::escape_for_terminal(&ledger.currency),
            ledger.scale,
            logs::escape_for_terminal(&ledger.name)
        );
    }
    Ok(true)
}

impl DescribeArgs {
    fn scale(&self) -> Result<u8> {
        let iso_scale = || payments::iso_currency(&self.currency).map(|it| it.minor_units);
        self.scale.or_else(iso_scale).with_context(|| {
            format!(
                "--scale: is required, because {:?} is not an ISO 4217 currency",
                self.currency
            )
        })
    }

    /// The caller may lack the right to list them.
    fn warn_of_other_ledgers(&self, remote: &mut GrpcClient) {
        for other in remote.list_ledgers().unwrap_or_default() {
            if other.ledger != self.ledger && other.currency.eq_ignore_ascii_case(&self.currency) {
                eprintln!(
                    "warning: ledger {} holds this currency too; no transfer connects the two, and commands now need a ledger's number",
                    other.ledger
                );
            }
        }
    }

    fn run(&self, remote: &mut GrpcClient, scale: u8, options: &RemoteArgs) -> Result<bool> {
        let name = match &self.name {
            Some(name) => name.clone(),
            None => {
                let ledgers = remote.list_ledgers()?;
                let existing = ledgers.into_iter().find(|it| it.ledger == self.ledger);
                existing.map(|it| it.name).unwrap_or_default()
            }
        };
        let description = proto::LedgerDescription {
            ledger: self.ledger,
            name,
            currency: self.currency.clone(),
            scale: u32::from(scale),
        };
        let rules = rules_for_new_ledger(options, &description, self.structuring.as_ref())?;
        let request = proto::DescribeLedgerRequest {
            description: Some(description.clone()),
        };
        let reply = remote.call(request, async |client, request| {
            client.describe_ledger(request).await
        })?;
        let result = u16::try_from(reply.result)
            .ok()
            .and_then(DescribeLedgerResult::from_code);
        let result = result.context("the node returned an unknown result")?;
        if result == DescribeLedgerResult::Described {
            self.warn_of_other_ledgers(remote);
        }
        let value = json!({
            "result": result.name(),
            "ledger": self.ledger,
            "currency": description.currency,
            "scale": description.scale,
            "name": description.name,
        });
        output::print(&[value], options.json)?;
        let is_described = matches!(
            result,
            DescribeLedgerResult::Described | DescribeLedgerResult::Unchanged
        );
        if let Some(rules) = rules.filter(|_| is_described) {
            put_rules(options, rules)?;
        }
        Ok(is_described)
    }
}
