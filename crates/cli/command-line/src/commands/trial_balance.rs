//! `shanraq ledger trial-balance`: prints the totals of every ledger on a running node.

use crate::output;
use anyhow::{Result, ensure};
use clap::Args;
use cli_client::grpc::{GrpcClient, RemoteArgs};
use cli_client::ledger_lookup::{LedgerArg, ledger_number};
use ledger::{Amount, Balances};
use serde_json::{Value, json};
use wire::convert::balances_from_wire;
use wire::v1 as proto;

/// Print the trial balance of one or all ledgers. Exits with 2 if debits and credits differ.
#[derive(Debug, Args)]
pub struct TrialBalanceArgs {
    #[command(flatten)]
    remote: RemoteArgs,
    /// Show only the ledger with this number or currency.
    #[arg(long)]
    ledger: Option<LedgerArg>,
}

/// Runs the command. Returns false if a ledger does not balance.
pub fn run(args: &TrialBalanceArgs) -> Result<bool> {
    let mut remote = args.remote.connect()?;
    let replies = trial_balances(&mut remote, ledger_number(args.ledger.as_ref(), &args.remote)?)?;
    if args.remote.json {
        println!(
            "{}",
            serde_json::to_string_pretty(&replies.iter().map(trial_balance_to_json).collect::<Vec<_>>())?
        );
    } else {
        print_table(&replies, &[]);
    }
    let is_inconclusive = |reply: &proto::TrialBalanceReply| reply.restricted && !is_balanced(reply);
    ensure!(
        !replies.iter().any(is_inconclusive),
        "the sums cover only the accounts that you may read, so they cannot show whether the ledger balances"
    );
    Ok(replies.iter().all(is_balanced))
}

/// The trial balances of all ledgers, or of one.
pub fn trial_balances(
    remote: &mut GrpcClient,
    ledger_filter: Option<u32>,
) -> Result<Vec<proto::TrialBalanceReply>> {
    let ledgers = match ledger_filter {
        Some(ledger) => vec![ledger],
        None => remote.list_ledgers()?.iter().map(|it| it.ledger).collect(),
    };
    let fetch = |ledger| {
        let request = proto::TrialBalanceRequest { ledger };
        remote.call(request, async |client, request| {
            client.trial_balance(request).await
        })
    };
    ledgers.into_iter().map(fetch).collect()
}

/// Whether debits equal credits, posted and pending.
pub fn is_balanced(reply: &proto::TrialBalanceReply) -> bool {
    let totals = balances_from_wire(reply.totals.as_ref());
    totals.debits_posted == totals.credits_posted && totals.debits_pending == totals.credits_pending
}

/// Converts to JSON, with amounts as strings in minor units.
pub fn trial_balance_to_json(reply: &proto::TrialBalanceReply) -> Value {
    let description = reply.description.clone().unwrap_or_default();
    let line_to_json = |line_to_json: &proto::TrialBalanceLine| {
        let mut value = json!({ "code": line_to_json.code, "accounts": line_to_json.accounts });
        let balances = balances_from_wire(line_to_json.balances.as_ref());
        output::merge(&mut value, output::balances_to_json(&balances));
        value
    };
    json!({
        "ledger": description.ledger,
        "name": description.name,
        "currency": description.currency,
        "scale": description.scale,
        "height": reply.height.to_string(),
        "accounts": reply.accounts,
        "balanced": is_balanced(reply),
        "restricted": reply.restricted,
        "totals": output::balances_to_json(&balances_from_wire(reply.totals.as_ref())),
        "by_code": reply.by_code.iter().map(line_to_json).collect::<Vec<_>>(),
    })
}

/// Prints a table, with amounts in each ledger's decimals.
pub fn print_table(replies: &[proto::TrialBalanceReply], code_names: &[(u32, &str)]) {
    for reply in replies {
        let description = reply.description.clone().unwrap_or_default();
        let scale = u8::try_from(description.scale).unwrap_or(0);
        let format_amount = |minor: Amount| payments::format_minor(minor.0, scale);
        println!(
            "\nledger {} {} {}",
            description.ledger,
            logs::escape_for_terminal(&description.currency),
            logs::escape_for_terminal(&description.name)
        );
        println!(
            "{:>8} {:>9} {:>24} {:>24} {:>18} {:>18}",
            "code", "accounts", "debits", "credits", "debits pending", "credits pending"
        );
        let print_row = |label: String, accounts: u64, totals: Balances, name: &str| {
            println!(
                "{label:>8} {accounts:>9} {:>24} {:>24} {:>18} {:>18}{name}",
                format_amount(totals.debits_posted),
                format_amount(totals.credits_posted),
                format_amount(totals.debits_pending),
                format_amount(totals.credits_pending),
            );
        };
        for line in &reply.by_code {
            let name = code_names.iter().find(|(code, _)| *code == line.code);
            print_row(
                line.code.to_string(),
                line.accounts,
                balances_from_wire(line.balances.as_ref()),
                &name.map(|(_, name)| format!("  {name}")).unwrap_or_default(),
            );
        }
        print_row(
            "total".to_owned(),
            reply.accounts,
            balances_from_wire(reply.totals.as_ref()),
            "",
        );
        println!(
            "{}",
            match (reply.restricted, is_balanced(reply)) {
                (true, _) => "only the accounts that you may read are counted",
                (false, true) => "balanced",
                (false, false) => "NOT BALANCED",
            }
        );
    }
}
