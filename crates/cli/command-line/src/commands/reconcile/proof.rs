//! Prints an account's proof of the balances and its matches.

use crate::output::{self, print_line};
use anyhow::{Context, Result};
use api_types::compliance::reconciliation::{
    BalanceProof, ReconciliationBalances, ReconciliationMatches, Summary,
};
use cli_client::admin_client::AdminClient;

pub(super) fn is_proven(balance: Option<&BalanceProof>) -> bool {
    balance.is_none_or(|it| it.unexplained_difference == 0)
}

fn money(minor: i128, summary: &Summary) -> String {
    // Before the first import there is no exponent, and no amount either.
    let amount = payments::format_minor(minor.unsigned_abs(), summary.exponent.unwrap_or(0));
    format!("{}{amount}", if minor < 0 { "-" } else { "" })
}

/// Converts a signed decimal to minor units.
pub(super) fn parse_money(text: &str, summary: &Summary) -> Result<String> {
    let scale = summary.exponent.context("the account has no statement yet")?;
    let currency = summary.currency.as_deref().unwrap_or_default();
    let text = text.strip_suffix(currency).unwrap_or(text).trim_end();
    let (sign, digits) = text.strip_prefix('-').map_or(("", text), |digits| ("-", digits));
    let amount =
        payments::parse_amount(digits, scale).map_err(|error| anyhow::anyhow!("--amount: {error}"))?;
    Ok(format!("{sign}{}", amount.0))
}

pub(super) fn print_table(balances: &[BalanceProof], summary: &Summary) {
    let Some(latest) = balances.last() else { return };
    let head = [
        "bank",
        "open items",
        "in transit",
        "accepted",
        "unexplained",
        "ledger",
    ];
    println!(
        "{:<10}{}  statement",
        "date",
        head.map(|it| format!(" {it:>15}")).concat()
    );
    for it in balances {
        let amounts = [
            it.bank_balance,
            it.open_items,
            it.in_transit,
            it.accepted_difference,
            it.unexplained_difference,
            it.ledger_balance,
        ];
        let amounts = amounts
            .map(|amount| format!(" {:>15}", money(amount, summary)))
            .concat();
        print_line(&format!("{}{amounts}  {}", it.date, it.statement_id));
    }
    if latest.unexplained_difference != 0 {
        eprintln!(
            "a difference of {} is unexplained; import the statement again to find later transfers, or explain an opening \
             difference, which `shanraq ledger reconcile balances` shows",
            money(latest.unexplained_difference, summary)
        );
    }
}

/// Returns whether the latest statement has no unexplained difference.
pub(super) fn print_balances(client: &AdminClient, path: &str, json: bool) -> Result<bool> {
    let list = client.get_all::<ReconciliationBalances>(&format!("{path}/balances"))?;
    if json {
        println!("{:#}", list.json);
    } else {
        print_line(&format!(
            "opening difference: {}, explained: {} {}",
            money(list.opening.difference, &list.summary),
            money(list.opening.explained, &list.summary),
            list.opening.note.as_deref().unwrap_or_default()
        ));
        let oldest_first: Vec<_> = list.balances.iter().rev().cloned().collect();
        print_table(&oldest_first, &list.summary);
    }
    Ok(is_proven(list.balances.first()))
}

pub(super) fn print_matches(
    client: &AdminClient,
    path: &str,
    transfer: Option<&str>,
    json: bool,
) -> Result<()> {
    let query = output::given_parameters(&[("transfer_id", transfer)]);
    let list = client.get_all::<ReconciliationMatches>(&format!("{path}/matches?{query}"))?;
    if json {
        return output::print(list.json_items(), true);
    }
    for it in &list.matches {
        let (difference, note) = (
            money(it.difference, &list.summary),
            it.note.as_deref().unwrap_or_default(),
        );
        print_line(&format!(
            "{:>5}  {:<10} difference {difference}  {note}",
            it.id, it.rule
        ));
        for entry in &it.entries {
            let statement = entry.statement_id.as_deref().unwrap_or_default();
            let source = match (&entry.transfer_id, entry.position) {
                (Some(id), _) => format!("transfer {id}"),
                (None, Some(position)) => format!("statement {statement}, entry {position}"),
                (None, None) => format!("statement {statement}"),
            };
            print_line(&format!(
                "       {} {:>18}  {source}",
                entry.date,
                money(entry.amount, &list.summary)
            ));
        }
        if it.entries_omitted > 0 {
            println!("       and {} more", it.entries_omitted);
        }
    }
    Ok(())
}
