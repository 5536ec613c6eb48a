//! Detects CSV rows that are not payments: totals, which are verified, and remarks. Skipped rows are
//! reported.

use super::table::CsvRow;
use super::totals::{SignedAmount, Totals};
use payment_model::{Issue, Mapping};

/// The maximum number of skipped rows that are reported individually.
const NOTES_MAX: usize = 10;
const KIND_TOTAL: &str = "a total";
/// Titles are expected, so they are not reported.
const KIND_TITLE: &str = "a title";

/// Common labels for a total row.
const TOTAL_LABELS: &[&str] = &[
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

fn starts_with_total_label(text: &str) -> bool {
    let text = text.to_lowercase();
    TOTAL_LABELS.iter().any(|word| {
        let rest = text.strip_prefix(word);
        rest.is_some_and(|rest| !rest.starts_with(char::is_alphanumeric))
    })
}

/// Distinguishes a remark from a lone id, as left by a truncated file: ids contain no whitespace.
fn is_remark(text: &str) -> bool {
    text.contains(char::is_whitespace) || !text.contains(char::is_alphanumeric)
}

/// Returns the cell that labels the row as a total, provided that the row has no creditor. A company may also
/// be named Total.
fn total_label<'r>(row: &'r CsvRow<'_>) -> Option<&'r str> {
    // `TOTAL-001` may be an account, while `Total 2026` is a label.
    let is_label = |text: &str| {
        (text.contains(' ') || !text.contains(|c: char| c.is_ascii_digit())) && starts_with_total_label(text)
    };
    let is_account =
        |text: &&str| text.contains(char::is_alphanumeric) && !is_label(text) && !has_decimals(text);
    if !row.is_title
        && row
            .get("creditor_account")
            .or(row.get("account"))
            .filter(is_account)
            .is_some()
    {
        return None;
    }
    let has_debtor = row.get("debtor_account").filter(is_account).is_some();
    let may_hold_label =
        |column: &str| row.is_title || column != "remittance" && !(has_debtor && column.ends_with("name"));
    row.non_empty_cells()
        .find(|(column, text)| may_hold_label(column) && starts_with_total_label(text))
        .map(|(_, text)| text)
}

/// Whether the last number in the text has two decimals, which distinguishes an amount from a count, year or
/// date.
fn has_decimals(text: &str) -> bool {
    let number = text.trim_end_matches(|c: char| !c.is_ascii_digit());
    let (whole, decimals) = number.rsplit_once(['.', ',']).unwrap_or_default();
    decimals.len() == 2 && whole.ends_with(|c: char| c.is_ascii_digit())
}

/// Classifies a row that is not a payment. A row that may have been meant as a payment yields `None`, and is
/// later rejected for its missing fields.
fn non_payment_kind(row: &CsvRow<'_>) -> Option<&'static str> {
    if row.error.is_some() {
        return None;
    }
    let known_cells = || row.non_empty_cells().filter(|(column, _)| !column.is_empty());
    if total_label(row).is_some() {
        return Some(KIND_TOTAL);
    }
    if row.is_title {
        return Some(KIND_TITLE);
    }
    if known_cells().all(|(column, _)| matches!(column, "amount" | "currency")) {
        return Some(
            row.get("amount")
                .map_or("a row without accounts or an amount", |_| KIND_TOTAL),
        );
    }
    let mut known_cells = known_cells();
    match (known_cells.next(), known_cells.next()) {
        (Some((_, text)), None) if is_remark(text) => Some("a remark"),
        _ => None,
    }
}

/// Tracks skipped rows and totals. Every row of the table must be passed to it.
#[derive(Default)]
pub(crate) struct SkippedRows {
    totals: Totals,
    /// The currency of the last row that was not skipped.
    last_currency: String,
    notes: Vec<String>,
    unreported_count: u64,
}

impl SkippedRows {
    /// Records the row's amount or total, and returns whether the row is to be skipped.
    pub(crate) fn should_skip(&mut self, row: &CsvRow<'_>, mapping: &Mapping) -> bool {
        let currency = super::row_currency(row, mapping).unwrap_or_default();
        match non_payment_kind(row) {
            None => {
                // A row without an amount adds nothing to a spreadsheet's sum either.
                let amount = row.get("amount").map_or(Ok(SignedAmount::default()), |text| {
                    row.amounts.parse_signed(text, &currency)
                });
                self.totals.add_row(row.line, &currency, amount.ok());
                self.last_currency = currency;
                return false;
            }
            Some(KIND_TITLE) => {}
            Some(kind) => {
                self.add_total(row, &currency, mapping);
                self.add_note(row.line, kind);
            }
        }
        true
    }

    /// Checks the row's total, if it has one. The total may also be in another column, or follow its label in
    /// the same cell.
    fn add_total(&mut self, row: &CsvRow<'_>, currency: &str, mapping: &Mapping) {
        let currency = mapping.currency(currency).map_or("", |known| &known.code);
        let codes = [currency, &self.last_currency]
            .into_iter()
            .chain(mapping.currencies().map(|known| known.code.as_str()));
        let parse_amount = |text: &str| {
            codes
                .clone()
                .find_map(|code| row.amounts.parse_signed(text, code).ok())
        };
        let find_in_other_cells = || {
            let after_label = total_label(row)?
                .trim_start_matches(|c: char| c.is_alphabetic() || c.is_whitespace() || c == ':');
            row.non_empty_cells()
                .map(|(_, text)| text)
                .chain([after_label])
                .find(|text| has_decimals(text) && parse_amount(text).is_some())
        };
        let amount_cell = row.get("amount").filter(|_| !row.is_title);
        let valid_amount_cell = row
            .get("amount")
            .filter(|text| parse_amount(text).is_some() && (!row.is_title || has_decimals(text)));
        if let Some(text) = valid_amount_cell.or_else(find_in_other_cells).or(amount_cell) {
            let total = parse_amount(text);
            self.totals.add_total(row.line, currency, text, total);
        }
    }

    fn add_note(&mut self, line: u64, kind: &str) {
        match self.notes.len() < NOTES_MAX {
            true => self
                .notes
                .push(format!("skipped line {line}: {kind}, not a payment")),
            false => self.unreported_count += 1,
        }
    }

    /// Returns the notes, and the first total that does not match.
    pub(crate) fn finish(mut self) -> (Vec<String>, Option<Issue>) {
        if self.unreported_count > 0 {
            self.notes.push(format!(
                "skipped {} more rows with totals or remarks",
                self.unreported_count
            ));
        }
        (self.notes, self.totals.finish())
    }
}
