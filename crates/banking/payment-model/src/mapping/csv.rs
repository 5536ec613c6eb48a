//! The `[csv]` section of the mapping file, which describes the format of customers' CSV files.
//!
//! This module validates the options and must not read CSV itself.

use super::Mapping;
use crate::{LocatedError, PaymentsError};
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};
use text_input::NamedEncoding;
use text_input::cells::{DateOrder, DecimalMark};

/// The supported columns. Columns that start with `x_` are ignored; any other column is an error.
pub const CSV_COLUMNS: &[&str] = &[
    "payment_id",
    "debtor_account",
    "creditor_account",
    "amount",
    "currency",
    "batch_id",
    "end_to_end_id",
    "uetr",
    "execution_date",
    "debtor_name",
    "debtor_agent",
    "creditor_name",
    "creditor_agent",
    "remittance",
    "purpose",
];

/// CSV format options. Each one overrides what a file shows.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, try_from = "Given")]
pub struct CsvOptions {
    /// The label of an encoding. It is checked when it is used, so that a stored mapping always loads.
    encoding: Option<String>,
    /// `None` leaves the decimal mark to each file.
    pub decimal_mark: Option<DecimalMark>,
    /// The thousands separator, for amounts that are otherwise ambiguous.
    pub thousands_separator: Option<ThousandsSeparator>,
    /// The field order of ambiguous dates.
    pub date_order: Option<DateOrder>,
    /// Maps the header names used in files to column names.
    columns: BTreeMap<String, String>,
    /// Columns that are not read.
    ignored: BTreeSet<String>,
    /// Whether no mapping can change these options.
    pub is_built_in: bool,
}

/// A thousands separator. All kinds of spaces are equivalent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub enum ThousandsSeparator {
    #[serde(rename = ".")]
    Point,
    #[serde(rename = ",")]
    Comma,
    #[serde(rename = " ")]
    Blank,
    #[serde(rename = "'")]
    Apostrophe,
}

impl ThousandsSeparator {
    /// The character in its ASCII form.
    pub fn symbol(self) -> char {
        match self {
            Self::Point => '.',
            Self::Comma => ',',
            Self::Blank => ' ',
            Self::Apostrophe => '\'',
        }
    }
}

/// The `[csv]` section before validation.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct Given {
    encoding: Option<String>,
    decimal_comma: Option<bool>,
    thousands_separator: Option<ThousandsSeparator>,
    date_order: Option<DateOrder>,
    columns: BTreeMap<String, HeaderNames>,
    ignore_columns: Vec<String>,
}

/// One header name, or several if customers use different ones.
#[derive(Deserialize)]
#[serde(untagged)]
enum HeaderNames {
    One(String),
    Several(Vec<String>),
}

impl TryFrom<Given> for CsvOptions {
    type Error = String;

    fn try_from(raw: Given) -> Result<Self, String> {
        let decimal_mark = match (raw.decimal_comma, raw.thousands_separator) {
            (Some(true), _) => Some(DecimalMark::Comma),
            (Some(false), _) | (None, Some(ThousandsSeparator::Comma)) => Some(DecimalMark::Point),
            (None, _) => None,
        };
        if raw.thousands_separator.map(ThousandsSeparator::symbol)
            == Some(decimal_mark.unwrap_or_default().symbol())
        {
            return Err(
                "thousands_separator must differ from the decimal separator; see decimal_comma".to_owned(),
            );
        }
        let mut columns = BTreeMap::new();
        for (column, names) in raw.columns {
            if !is_known_column(&column) {
                let known = known_columns().collect::<Vec<_>>().join(", ");
                return Err(format!(
                    "columns.{column}: there is no such column; expected one of {known}"
                ));
            }
            let names = match names {
                HeaderNames::One(name) => vec![name],
                HeaderNames::Several(names) => names,
            };
            for name in names {
                let normalized = normalize_name(&name);
                if normalized.is_empty() {
                    return Err(format!("columns.{column}: the name is empty"));
                }
                if let Some(other) = columns.insert(normalized, column.clone())
                    && other != column
                {
                    return Err(format!("columns.{column}: {name:?} is already mapped to {other}"));
                }
            }
        }
        Ok(Self {
            is_built_in: false,
            encoding: raw.encoding,
            decimal_mark,
            thousands_separator: raw.thousands_separator,
            date_order: raw.date_order,
            columns,
            ignored: raw
                .ignore_columns
                .iter()
                .map(|name| normalize_name(name))
                .collect(),
        })
    }
}

/// The columns of payments and of opening balances.
fn known_columns() -> impl Iterator<Item = &'static str> {
    CSV_COLUMNS.iter().copied().chain(["account"])
}

fn is_known_column(column: &str) -> bool {
    known_columns().any(|known| known == column)
}

/// Normalizes a column name for comparison, ignoring case, surrounding whitespace and word separators.
fn normalize_name(name: &str) -> String {
    let is_separator = |c: char| c.is_whitespace() || matches!(c, '-' | '_' | '\u{feff}' | '\u{200b}');
    let words = name.split(is_separator).filter(|word| !word.is_empty());
    words.collect::<Vec<_>>().join("_").to_lowercase()
}

impl CsvOptions {
    /// Options that do not come from a mapping. Each synonym is a normalized header name and its column.
    pub fn built_in(synonyms: &[(&str, &str)]) -> Self {
        Self {
            columns: synonyms
                .iter()
                .map(|&(name, column)| (name.to_owned(), column.to_owned()))
                .collect(),
            is_built_in: true,
            ..Self::default()
        }
    }

    /// Resolves a header name to a column, directly or through the mapping. An unknown name is returned in
    /// normalized form.
    pub fn resolve_column(&self, heading: &str) -> String {
        let normalized = normalize_name(heading);
        self.columns.get(&normalized).cloned().unwrap_or(normalized)
    }

    /// Whether the column with this header name is ignored.
    pub fn is_ignored(&self, heading: &str) -> bool {
        let has_ignore_prefix = heading
            .get(..2)
            .is_some_and(|begin| begin.eq_ignore_ascii_case("x_"));
        has_ignore_prefix || self.ignored.contains(&normalize_name(heading))
    }
}

impl Mapping {
    /// The CSV format options.
    pub fn csv_options(&self) -> &CsvOptions {
        &self.file.csv
    }

    /// The encoding of a CSV file without a byte order mark, if the user or the mapping names one.
    ///
    /// # Errors
    /// Fails if `csv.encoding` decides, and is unknown.
    pub fn csv_encoding(&self) -> Result<Option<NamedEncoding>, PaymentsError> {
        let (None, Some(label)) = (self.encoding, &self.file.csv.encoding) else {
            return Ok(self.encoding);
        };
        label.parse::<NamedEncoding>().map(Some).map_err(|reason| {
            PaymentsError::Encoding(LocatedError::new(
                0,
                "csv.encoding",
                format!("{label:?} {reason}"),
            ))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_options(text: &str) -> Result<CsvOptions, String> {
        toml::from_str(text).map_err(|error: toml::de::Error| error.message().to_owned())
    }

    #[test]
    fn header_names_ignore_case_and_whitespace() {
        let options = parse_options("[columns]\namount = [\"Betrag\", \"Сумма платежа\"]\n")
            .expect("the options parse");
        for (heading, column) in [
            ("Betrag ", "amount"),
            ("СУММА\u{a0}платежа", "amount"),
            ("Payment ID", "payment_id"),
            ("\u{feff}payment-id", "payment_id"),
            ("Notiz", "notiz"),
        ] {
            assert_eq!(options.resolve_column(heading), column, "{heading}");
        }
        assert!(options.is_ignored("X_note") && !options.is_ignored("X note"));
    }

    #[test]
    fn contradictory_options_are_rejected() {
        for (text, expected) in [
            (
                "thousands_separator = \".\"",
                "must differ from the decimal separator",
            ),
            (
                "decimal_comma = true\nthousands_separator = \",\"",
                "must differ from",
            ),
            ("[columns]\nbetrag = \"Betrag\"", "there is no such column"),
            (
                "[columns]\namount = \"B\"\ncurrency = \"b\"",
                "\"b\" is already mapped to amount",
            ),
            ("[columns]\namount = \" \"", "the name is empty"),
        ] {
            let error = parse_options(text).expect_err(text);
            assert!(error.contains(expected), "{error}");
        }
        assert!(parse_options("decimal_comma = true\nthousands_separator = \".\"").is_ok());
    }
}
