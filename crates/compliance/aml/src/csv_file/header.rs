//! Finds a file's delimiter, its header row and the columns that a backtest needs.

use super::excerpt;
use crate::AmlError;
use text_input::{DELIMITERS, Records, StringRecord, TextError};

/// Exports often put a title above the header.
const MAX_TITLE_ROWS: usize = 20;

// Names are compared without case, spaces and punctuation. If a file has several, the first in the list wins.
const PAYER: &[&str] = &[
    "debit_account_id",
    "debit_account",
    "payer_account",
    "from_account",
    "source_account",
    "sender_account",
    "source_node_id",
    "payer_id",
    "sender_id",
    "payer",
    "from",
    "sender",
    "debtor",
    "source",
];
const PAYEE: &[&str] = &[
    "credit_account_id",
    "credit_account",
    "payee_account",
    "to_account",
    "target_account",
    "receiver_account",
    "target_node_id",
    "payee_id",
    "receiver_id",
    "payee",
    "to",
    "receiver",
    "creditor",
    "beneficiary",
    "target",
    "destination",
];
const AMOUNT: &[&str] = &["amount", "value"];
const TIME: &[&str] = &["timestamp", "timestamp_ns", "datetime", "time", "date", "step"];
const ID: &[&str] = &["transfer_id", "transaction_id", "payment_id", "id"];

/// The header's names as written, and the index of each column that is used.
pub(super) struct Header {
    pub names: Vec<String>,
    pub payer: usize,
    pub payee: usize,
    /// `None` if amounts are ignored.
    pub amount: Option<usize>,
    pub time: usize,
    /// Completes `time` in rows where that is only a time of day.
    pub date: Option<usize>,
    pub id: Option<usize>,
    pub ledger: Option<usize>,
}

/// Returns the header and the records after it. The header is the first row that names every required column.
pub(super) fn find(text: &str, needs_amount: bool) -> Result<(Header, Records<'_>), AmlError> {
    let mut closest: Option<(usize, AmlError)> = None;
    let mut record = StringRecord::new();
    for delimiter in DELIMITERS {
        let mut records = Records::new(text, delimiter);
        for _ in 0..=MAX_TITLE_ROWS {
            let line = match records.read(&mut record) {
                Ok(Some(line)) => line,
                Ok(None) => break,
                Err(TextError::Stopped(refusal)) => return Err(refusal.into()),
                // The row may fit with another delimiter.
                Err(error) => {
                    closest.get_or_insert((0, error.into()));
                    break;
                }
            };
            let candidate = Candidate {
                line,
                keys: record.iter().map(key).collect(),
            };
            match candidate.to_header(&record, needs_amount) {
                Ok(header) => return Ok((header, records)),
                Err(error) => {
                    let known = candidate.known_columns();
                    if closest.as_ref().is_none_or(|(most, _)| known > *most) {
                        closest = Some((known, error));
                    }
                }
            }
        }
    }
    let empty = || AmlError::InvalidFile("the file is empty; it needs a header row".to_owned());
    Err(closest.map_or_else(empty, |(_, error)| error))
}

fn key(name: &str) -> String {
    let letters = name.chars().filter(|letter| letter.is_alphanumeric());
    letters.flat_map(char::to_lowercase).collect()
}

/// A row that may be the header.
struct Candidate {
    line: u64,
    keys: Vec<String>,
}

impl Candidate {
    fn to_header(&self, record: &StringRecord, needs_amount: bool) -> Result<Header, AmlError> {
        let names: Vec<String> = record.iter().map(|name| name.trim().to_owned()).collect();
        let required = |role: &str, aliases: &[&str]| {
            self.column(aliases)?.ok_or_else(|| {
                AmlError::InvalidFile(format!(
                    "the header on line {} ({}) has no {role} column; name one of the columns {}",
                    self.line,
                    excerpt(&names.join(", ")),
                    aliases.join(", "),
                ))
            })
        };
        Ok(Header {
            payer: required("payer", PAYER)?,
            payee: required("payee", PAYEE)?,
            amount: needs_amount.then(|| required("amount", AMOUNT)).transpose()?,
            time: required("time", TIME)?,
            date: self.column(&["date"])?,
            id: self.column(ID)?,
            ledger: self.column(&["ledger", "ledger_id"])?,
            names,
        })
    }

    fn column(&self, aliases: &[&str]) -> Result<Option<usize>, AmlError> {
        for alias in aliases {
            let wanted = key(alias);
            let mut columns = (0..self.keys.len()).filter(|&column| self.keys[column] == wanted);
            match (columns.next(), columns.next()) {
                (None, _) => {}
                (column, None) => return Ok(column),
                (Some(_), Some(_)) => {
                    return Err(AmlError::InvalidFile(format!(
                        "the header on line {} has two columns named {alias}; rename one",
                        self.line
                    )));
                }
            }
        }
        Ok(None)
    }

    fn known_columns(&self) -> usize {
        let roles = [PAYER, PAYEE, AMOUNT, TIME].into_iter();
        roles
            .filter(|aliases| !matches!(self.column(aliases), Ok(None)))
            .count()
    }
}
