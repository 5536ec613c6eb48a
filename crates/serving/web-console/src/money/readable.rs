//! Puts currencies and account names into the sentences that the journal stores with numbers.

use super::directory::{Directory, account_name, short_id};
use crate::visitor::Visitor;
use api_types::values::Decimal;

const PUNCTUATION: [char; 4] = [',', '.', ':', ';'];

fn numbers_after(noun: &str, text: &str) -> Vec<u128> {
    let pairs = text.split_whitespace().zip(text.split_whitespace().skip(1));
    pairs
        .filter(|(word, _)| word.eq_ignore_ascii_case(noun))
        .filter_map(|(_, number)| number.trim_end_matches(PUNCTUATION).parse().ok())
        .collect()
}

/// The accounts that a text mentions, up to a number that one lookup can read for a whole page.
pub(crate) fn accounts_in(text: &str) -> Vec<Decimal> {
    numbers_after("account", text)
        .into_iter()
        .take(8)
        .map(Decimal)
        .collect()
}

pub(crate) fn ledger_in(text: &str) -> Option<u32> {
    numbers_after("ledger", text).pop()?.try_into().ok()
}

/// `ledger` applies to the amounts of a line that names none. Whatever the directory lacks stays as it is.
pub(crate) fn text(v: &Visitor, directory: &Directory, text: &str, ledger: Option<u32>) -> String {
    let lines: Vec<String> = text
        .split('\n')
        .map(|it| line(v, directory, it, ledger_in(it).or(ledger)))
        .collect();
    lines.join("\n")
}

fn line(v: &Visitor, directory: &Directory, mut rest: &str, ledger: Option<u32>) -> String {
    let ledger = ledger
        .and_then(|it| directory.ledger(it))
        .filter(|it| !it.currency.is_empty());
    let mut shown = String::new();
    while let Some(start) = rest.find(|c: char| c.is_ascii_digit()) {
        let (before, from_number) = rest.split_at(start);
        rest = from_number.trim_start_matches(|c: char| c.is_ascii_digit());
        let digits = &from_number[..from_number.len() - rest.len()];
        let follows = |noun: &str| before.to_lowercase().ends_with(noun);
        let account = digits.parse().ok().and_then(|id| directory.account(Decimal(id)));
        let replacement = if let Some((ledger, after)) = ledger.zip(rest.strip_prefix(" minor units")) {
            rest = after;
            directory.money_text(v, ledger.ledger, digits)
        } else if let Some(account) = account.filter(|_| follows("account ")) {
            format!("“{}” ({})", account_name(v, account), short_id(digits))
        } else if let Some(ledger) =
            ledger.filter(|it| follows("ledger ") && digits.parse::<u32>() == Ok(it.ledger))
        {
            format!("{} ({digits})", ledger.currency)
        } else if follows("transfer ") {
            short_id(digits)
        } else {
            digits.to_owned()
        };
        shown.push_str(before);
        shown.push_str(&replacement);
    }
    shown + rest
}
