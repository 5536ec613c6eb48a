//! The README of an export: its method, its columns and its re-identification limits.

use super::{FILES, Options, Summary, Treatment};
use std::fmt::Write as _;

pub(super) fn render(options: Options, summary: &Summary) -> String {
    let unit = options.time_unit;
    let coverage = match summary.as_of.0 {
        0 => "There was no account or transfer to export.".to_owned(),
        _ => format!(
            "The newest event is from {}, and that {} may be incomplete.",
            unit.format(unit.period_start_s(summary.as_of)),
            unit.name()
        ),
    };
    let amounts = match options.amount_digits {
        Some(digits) => {
            format!("rounded half up (significant digits: {digits}), so their sums differ from the ledger's")
        }
        None => "exact".to_owned(),
    };
    format!(
        include_str!("readme_template.md"),
        coverage = coverage,
        unit = unit.name(),
        amounts = amounts,
        accounts = summary.accounts,
        unique_accounts = summary.unique_accounts,
        transfers = summary.transfers,
        unique_transfers = summary.unique_transfers,
        accounts_with_unique_transfer = summary.accounts_with_unique_transfer,
        columns = column_rows(options),
    )
}

fn column_rows(options: Options) -> String {
    let mut rows = String::new();
    for file in FILES {
        for column in file.columns {
            let treatment = match column.treatment {
                Treatment::Replaced => "replaced",
                Treatment::RoundedAmount if options.amount_digits.is_none() => "kept",
                Treatment::RoundedTime | Treatment::RoundedAmount => "rounded",
                Treatment::Kept => "kept",
            };
            let _ = writeln!(
                rows,
                "| `{}` | `{}` | {treatment} | {} |",
                file.name, column.name, column.meaning
            );
        }
    }
    rows.trim_end().to_owned()
}
