//! Finds a file's header row and the columns that a backtest needs.

use super::excerpt;
use crate::AmlError;
use text_input::csv::{Record, Rows, Table};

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

/// Returns the header and the rows below it. The header is the first row that names the most required columns.
pub(super) fn find(text: &str, needs_amount: bool) -> Result<(Header, Rows<&[u8]>), AmlError> {
    let score = |row: &Record| {
        let roles = [PAYER, PAYEE, AMOUNT, TIME].into_iter();
        roles.filter(|aliases| row.column(aliases).is_some()).count()
    };
    let Table {
        header: row, rows, ..
    } = Table::find(text, score)?;
    if row.width() == 0 {
        return Err(AmlError::InvalidFile(
            "the file is empty; it needs a header row".to_owned(),
        ));
    }
    let names: Vec<String> = row.cells().map(str::to_owned).collect();
    let required = |role: &str, aliases: &[&str]| {
        column(&row, aliases)?.ok_or_else(|| {
            AmlError::InvalidFile(format!(
                "the header on line {} ({}) has no {role} column; name one of the columns {}",
                row.line,
                excerpt(&names.join(", ")),
                aliases.join(", "),
            ))
        })
    };
    let header = Header {
        payer: required("payer", PAYER)?,
        payee: required("payee", PAYEE)?,
        amount: needs_amount.then(|| required("amount", AMOUNT)).transpose()?,
        time: required("time", TIME)?,
        date: column(&row, &["date"])?,
        id: column(&row, ID)?,
        ledger: column(&row, &["ledger", "ledger_id"])?,
        names,
    };
    Ok((header, rows))
}

fn column(header: &Record, aliases: &[&str]) -> Result<Option<usize>, AmlError> {
    for alias in aliases {
        let mut columns = header.columns_named(alias);
        match (columns.next(), columns.next()) {
            (None, _) => {}
            (column, None) => return Ok(column),
            (Some(_), Some(_)) => {
                return Err(AmlError::InvalidFile(format!(
                    "the header on line {} has two columns named {alias}; rename one",
                    header.line
                )));
            }
        }
    }
    Ok(None)
}

impl Header {
    pub fn error(&self, line: u64, column: usize, reason: &str) -> AmlError {
        let name = self.names.get(column).filter(|name| !name.is_empty());
        AmlError::InvalidRow {
            line,
            column: name.map_or_else(|| (column + 1).to_string(), |name| excerpt(name)),
            reason: reason.to_owned(),
        }
    }
}
