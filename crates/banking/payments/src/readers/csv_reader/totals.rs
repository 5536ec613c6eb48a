//! Checks the total rows of a table against the amounts of its other rows.
//!
//! A total may be below or above its rows, and may cover the whole table, the rows so far, or one block
//! between totals. A total with a currency covers only the rows in that currency. A total is valid if it
//! equals any of those sums. Rows below the last total must also be covered.

use payment_model::{Decimal, Issue, Reason};
use std::collections::BTreeMap;

/// The limit on tracked currencies, and on totals that are still waiting for the rows below them.
const TRACKED_MAX: usize = 1_000;

/// An amount with a sign.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SignedAmount {
    pub(crate) is_negative: bool,
    pub(crate) amount: Decimal,
}

/// The positive and the negative amounts of some rows, added up separately.
#[derive(Clone, Copy, Debug, Default)]
struct Sum([Decimal; 2]);

impl Sum {
    fn plus(mut self, signed: SignedAmount) -> Option<Self> {
        let side = &mut self.0[usize::from(signed.is_negative)];
        *side = side.checked_add(signed.amount)?;
        Some(self)
    }

    fn equals(self, total: SignedAmount) -> bool {
        let difference = self.plus(SignedAmount {
            is_negative: !total.is_negative,
            ..total
        });
        difference.is_some_and(|Self([positive, negative])| positive.same_value(negative))
    }

    fn to_text(self) -> String {
        match self.0.map(Decimal::to_text) {
            [positive, _] if self.0[1].same_value(Decimal::default()) => positive,
            [positive, negative] => format!("{positive} minus {negative}"),
        }
    }
}

/// Sums by currency. The empty code holds the sum of all rows.
type SumsByCurrency = BTreeMap<String, Sum>;

struct StatedTotal {
    line: u64,
    currency: String,
    raw_text: String,
    amount: Option<SignedAmount>,
}

impl StatedTotal {
    fn matches_any(&self, sums: &SumsByCurrency) -> bool {
        let matches = |sum: &Sum| self.amount.is_some_and(|total| sum.equals(total));
        match self.currency.as_str() {
            "" => sums.values().any(matches),
            currency => sums.get(currency).is_some_and(matches),
        }
    }
}

#[derive(Default)]
pub(crate) struct Totals {
    table_sums: SumsByCurrency,
    /// The rows between two totals.
    block_sums: SumsByCurrency,
    /// The rows since the last total that covered several blocks.
    section_sums: SumsByCurrency,
    is_block_closed: bool,
    /// Totals that do not match the rows above them. The last ones may still match the current block.
    unmatched: Vec<StatedTotal>,
    totals_above_block: usize,
    /// The last total, if it matches the rows above it.
    last_matched: Option<StatedTotal>,
    /// The line of the first row whose amount cannot be added.
    first_invalid_line: Option<u64>,
}

impl Totals {
    pub(crate) fn add_row(&mut self, line: u64, currency: &str, amount: Option<SignedAmount>) {
        if std::mem::take(&mut self.is_block_closed) {
            self.block_sums.clear();
        }
        for sums in [&mut self.table_sums, &mut self.block_sums, &mut self.section_sums] {
            let currency_key = (!currency.is_empty() && sums.len() < TRACKED_MAX).then_some(currency);
            for key in currency_key.into_iter().chain([""]) {
                if !sums.contains_key(key) {
                    sums.insert(key.to_owned(), Sum::default());
                }
                match sums.get_mut(key).and_then(|sum| Some((sum.plus(amount?)?, sum))) {
                    Some((added, sum)) => *sum = added,
                    None => _ = self.first_invalid_line.get_or_insert(line),
                }
            }
        }
    }

    /// `text` is the total as written in the file.
    pub(crate) fn add_total(&mut self, line: u64, currency: &str, text: &str, total: Option<SignedAmount>) {
        self.close_block();
        let stated = StatedTotal {
            line,
            currency: currency.to_owned(),
            raw_text: text.chars().take(40).collect(),
            amount: total,
        };
        if stated.matches_any(&self.block_sums) {
            self.last_matched = Some(stated);
        } else if stated.matches_any(&self.section_sums) || stated.matches_any(&self.table_sums) {
            self.section_sums
                .retain(|key, _| !currency.is_empty() && key != currency);
            self.last_matched = Some(stated);
        } else if self.unmatched.len() < TRACKED_MAX {
            self.last_matched = None;
            self.unmatched.push(stated);
            self.totals_above_block += 1;
        }
    }

    fn close_block(&mut self) {
        if !std::mem::replace(&mut self.is_block_closed, true) {
            let totals_above = self
                .unmatched
                .split_off(self.unmatched.len() - std::mem::take(&mut self.totals_above_block));
            self.unmatched.extend(
                totals_above
                    .into_iter()
                    .filter(|stated| !stated.matches_any(&self.block_sums)),
            );
        }
    }

    /// Returns an issue for the first total that does not match.
    pub(crate) fn finish(mut self) -> Option<Issue> {
        let has_rows_below =
            |last: &StatedTotal| !self.is_block_closed && self.block_sums.contains_key(&last.currency);
        let partial_total = self
            .last_matched
            .take()
            .filter(|last| has_rows_below(last) && !last.matches_any(&self.block_sums));
        self.close_block();
        // Rows below the last total are an error, unless that total turns out to cover the whole table.
        if self.unmatched.is_empty() {
            self.unmatched.extend(partial_total);
        }
        self.table_sums.entry(String::new()).or_default();
        let StatedTotal {
            line,
            currency,
            raw_text: text,
            amount: total,
        } = self
            .unmatched
            .iter()
            .find(|stated| !stated.matches_any(&self.table_sums))?;
        let text = match (total, self.first_invalid_line) {
            (None, _) => format!("the total {text:?} is not an amount"),
            (_, Some(row)) => {
                format!("the total {text} cannot be checked: the row at line {row} has no valid amount")
            }
            (_, None) => {
                let sum = self
                    .table_sums
                    .get(currency)
                    .copied()
                    .unwrap_or_default()
                    .to_text();
                format!(
                    "this row has no creditor, so it is treated as a total of {text}, but the amounts add up to {sum}"
                )
            }
        };
        Some(Issue {
            line: *line,
            path: "amount".to_owned(),
            reason: Reason::ControlSum,
            text,
        })
    }
}
