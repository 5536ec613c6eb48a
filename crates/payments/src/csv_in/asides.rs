//! Rows of a table that book nothing: totals, which are checked, and remarks. Every one of them is reported.

use super::cells::signed;
use super::table::CsvRow;
use super::totals::{Signed, Totals};
use crate::mapping::Mapping;
use crate::model::Issue;

/// This many skipped rows are reported one by one.
const NOTES_MAX: usize = 10;

/// How people head the sum of a column.
const TOTALS: &[&str] = &[
    "total",
    "totals",
    "subtotal",
    "sub-total",
    "grand total",
    "sum",
    "summe",
    "gesamt",
    "gesamtsumme",
    "gesamtbetrag",
    "zwischensumme",
    "итого",
    "итог",
    "всего",
    "сумма",
    "барлығы",
    "жиыны",
    "totale",
    "totaal",
    "suma",
    "razem",
    "soma",
    "toplam",
    "合计",
    "合計",
];

fn is_total(text: &str) -> bool {
    let text = text.to_lowercase();
    TOTALS.iter().any(|word| {
        let rest = text.strip_prefix(word);
        rest.is_some_and(|rest| !rest.starts_with(char::is_alphanumeric))
    })
}

/// An identification that was left alone, as where a file was cut off, has no blanks in it.
fn is_remark(text: &str) -> bool {
    text.contains(char::is_whitespace) || !text.contains(char::is_alphanumeric)
}

/// What a row is if it books nothing. A row that may have been meant as a booking is one, and is refused for what it lacks.
fn kind_of(row: &CsvRow<'_>) -> Option<&'static str> {
    if row.wrong.is_some() {
        return None;
    }
    let named = || row.filled().filter(|(column, _)| !column.is_empty());
    // `TOTAL-001` may be an account, while `Total 2026` is a label.
    let is_account =
        |text: &str| !is_total(text) || !text.contains(' ') && text.contains(|c: char| c.is_ascii_digit());
    let names_account = named().any(|(column, text)| column.ends_with("account") && is_account(text));
    let is_labelled = named().any(|(column, text)| column != "remittance" && is_total(text));
    let is_figure = |(column, text): (&str, &str)| matches!(column, "amount" | "currency") || is_total(text);
    if !names_account && (is_labelled || named().all(is_figure)) {
        return Some(match row.get("amount") {
            Some(_) => "a total",
            None => "a row without accounts and amount",
        });
    }
    let mut named = named();
    match (named.next(), named.next()) {
        (Some((_, text)), None) if is_remark(text) => Some("a remark"),
        _ => None,
    }
}

/// Sees every row of a table.
#[derive(Default)]
pub(crate) struct Asides {
    totals: Totals,
    /// The currency of the last row that was not skipped.
    currency: String,
    notes: Vec<String>,
    more: u64,
}

impl Asides {
    /// Returns whether the row is to be skipped.
    pub(crate) fn skips(&mut self, row: &CsvRow<'_>, mapping: &Mapping) -> bool {
        let (currency, text) = (
            super::currency(row, mapping).unwrap_or_default(),
            row.get("amount"),
        );
        let amount = |currency: &str| -> Option<Signed> { signed(text?, currency, mapping.csv()).ok() };
        let Some(kind) = kind_of(row) else {
            // A row without an amount adds nothing to a spreadsheet's sum either.
            self.totals.add_row(
                row.line,
                &currency,
                text.map_or(Some(Signed::default()), |_| amount(&currency)),
            );
            self.currency = currency;
            return false;
        };
        if let Some(text) = text {
            let currency = if is_total(&currency) { "" } else { &currency };
            self.totals.add_total(
                row.line,
                currency,
                text,
                amount(currency).or_else(|| amount(&self.currency)),
            );
        }
        match self.notes.len() < NOTES_MAX {
            true => self
                .notes
                .push(format!("line {} is {kind}, no payment: passed over", row.line)),
            false => self.more += 1,
        }
        true
    }

    /// The notes, and the first total that does not hold.
    pub(crate) fn finish(mut self) -> (Vec<String>, Option<Issue>) {
        if self.more > 0 {
            self.notes.push(format!(
                "{} more rows are totals or remarks: passed over",
                self.more
            ));
        }
        (self.notes, self.totals.finish())
    }
}
