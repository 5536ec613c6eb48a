//! Reads payments from CSV. The columns are described in `docs/reference/payment-files.md`.
//!
//! An error in one row becomes an issue of that payment, with its line number. An error that makes the row
//! boundaries ambiguous rejects the whole file. This module must not depend on the ledger.

mod cells;
mod skipped_rows;
mod table;
mod totals;

pub(crate) use cells::AmountFormat;
pub(crate) use skipped_rows::SkippedRows;
pub(crate) use table::{CsvRow, Schema, Table, csv_error};

use crate::readers::verified_file::VerifiedFile;
use payment_model::identifiers;
use payment_model::mapping::CsvOptions;
use payment_model::walk::{self};
use payment_model::{
    AccountRef, Agent, Batch, CSV_COLUMNS, DeclaredTotals, Initiation, Issue, LocatedError, Mapping, Party,
    Payment, PaymentFile, PaymentsError, Progress, Reason, SourceFormat, StatedAccount, VisitedPayment,
    Visitor, WalkEvent,
};
use text_input::cells::{DecimalMark, normalize_char, strip_text_quoting};
use text_input::{EncodingProblem, NamedEncoding, SpellingSample, TextReader};

/// The number of leading [`CSV_COLUMNS`] that are required.
const REQUIRED_COLUMN_COUNT: usize = 5;

/// Reads a whole file into memory. The delimiter is detected from the header row.
///
/// # Errors
/// Fails on an invalid encoding, on unknown, missing or duplicate columns, on unclosed quotes, and on rows that
/// write amounts or dates in different ways.
pub fn read_csv(
    bytes: &[u8],
    mapping: &Mapping,
    progress: &mut dyn FnMut(Progress),
) -> Result<Initiation, PaymentsError> {
    let source_file = VerifiedFile::from_bytes(bytes.to_vec(), &mut |_| ())?;
    let mut file = CsvFile::new(source_file, mapping);
    walk::collect_payments(bytes.len() as u64, progress, |visitor| file.walk(visitor))
}

/// A CSV file that is re-read on every walk.
pub(crate) struct CsvFile {
    source_file: VerifiedFile,
    mapping: Mapping,
    /// Only the first walk looks for it, because that can take a pass over the whole file.
    decimal_mark: Option<DecimalMark>,
}

impl CsvFile {
    pub(crate) fn new(source_file: VerifiedFile, mapping: &Mapping) -> Self {
        Self {
            source_file,
            mapping: mapping.clone(),
            decimal_mark: None,
        }
    }

    fn walk_in(
        &mut self,
        encoding: NamedEncoding,
        visitor: &mut Visitor<'_>,
    ) -> Result<Initiation, PaymentsError> {
        let Self {
            source_file,
            mapping,
            decimal_mark,
        } = self;
        let mut initiation = Initiation {
            source: SourceFormat::Csv,
            message_id: format!("CSV-{}", &source_file.sha256_hex()[..24]),
            created: None,
            initiator: Party::default(),
            declared_totals: DeclaredTotals::default(),
            batches: Vec::new(),
            issues: Vec::new(),
            notes: Vec::new(),
        };
        let schema = Schema {
            options: mapping.csv_options(),
            columns: CSV_COLUMNS,
            required_count: REQUIRED_COLUMN_COUNT,
        };
        let layout = schema.detect_layout(&encoding.preview(&source_file.head))?;
        let mark = match *decimal_mark {
            Some(mark) => mark,
            None => {
                let text = TextReader::new(source_file.reader()?, encoding);
                Table::open(text, layout, schema)?
                    .find_decimal_mark(|row| is_valid_but_for_amount(row, mapping))?
            }
        };
        *decimal_mark = Some(mark);
        let text = TextReader::new(source_file.reader()?, encoding);
        let mut table = Table::open(text, layout, schema)?.with_decimal_mark(mark);
        let mut batches = BatchGrouper::default();
        let mut skipped = SkippedRows::default();
        let mut spelling = SpellingSample::default();
        while let Some(row) = table.next()? {
            if encoding.is_code_page() {
                row.non_empty_cells().for_each(|(_, cell)| spelling.add(cell));
            }
            if !skipped.should_skip(&row, mapping) {
                batches.add_row(&row, mapping, visitor)?;
            }
        }
        batches.end_batch(visitor)?;
        let (notes, total_mismatch) = skipped.finish();
        initiation.notes = notes;
        initiation.notes.extend(spelling.warning());
        initiation.issues.extend(total_mismatch);
        Ok(initiation)
    }
}

impl PaymentFile for CsvFile {
    fn is_csv(&self) -> bool {
        true
    }

    fn walk(&mut self, visitor: &mut Visitor<'_>) -> Result<Initiation, PaymentsError> {
        let encoding = NamedEncoding::choose(&self.source_file.head, self.mapping.csv_encoding()?)?;
        let Some(line) = self.source_file.utf8_line.filter(|_| encoding.is_code_page()) else {
            return self.walk_in(encoding, visitor);
        };
        // The customer who saved the file need not know the bank's setting, so the status report refuses each payment.
        let text = EncodingProblem::IsUtf8(encoding.name()).to_string();
        let mut initiation = match self.walk_in(NamedEncoding::UTF_8, visitor) {
            Err(PaymentsError::Encoding(_)) => {
                return Err(PaymentsError::Encoding(LocatedError::new(line, "", text)));
            }
            result => result?,
        };
        initiation.issues.push(Issue {
            line,
            path: String::new(),
            reason: Reason::FileFormat,
            text,
        });
        Ok(initiation)
    }
}

/// Consecutive rows with equal values in these columns form one batch.
const BATCH_COLUMNS: [&str; 5] = [
    "batch_id",
    "debtor_account",
    "debtor_name",
    "debtor_agent",
    "execution_date",
];

/// Groups rows into batches.
#[derive(Default)]
struct BatchGrouper {
    current: Option<Batch>,
    batch_index: usize,
    /// The current batch's values for [`BATCH_COLUMNS`].
    key: [String; BATCH_COLUMNS.len()],
    /// The number of rows in the current batch so far.
    row_count: usize,
}

impl BatchGrouper {
    fn add_row(
        &mut self,
        row: &CsvRow<'_>,
        mapping: &Mapping,
        visitor: &mut Visitor<'_>,
    ) -> Result<(), PaymentsError> {
        let matches_key =
            |(column, text): (&&str, &String)| row.get(column).map_or(text.is_empty(), |cell| cell == text);
        if !BATCH_COLUMNS.iter().zip(&self.key).all(matches_key) {
            self.end_batch(visitor)?;
            self.key = BATCH_COLUMNS.map(|column| row.get(column).unwrap_or("").to_owned());
        }
        self.row_count += 1;
        visitor(WalkEvent::Payment(VisitedPayment {
            batch: self
                .current
                .get_or_insert_with(|| parse_batch(row, mapping.csv_options())),
            batch_index: self.batch_index,
            index: self.row_count - 1,
            payment: parse_payment(row, mapping),
            bytes_read: row.bytes_read,
        }))
    }

    fn end_batch(&mut self, visitor: &mut Visitor<'_>) -> Result<(), PaymentsError> {
        let Some(batch) = self.current.take() else {
            return Ok(());
        };
        (self.batch_index, self.row_count) = (self.batch_index + 1, 0);
        visitor(WalkEvent::BatchEnd(self.batch_index - 1, &batch))
    }
}

fn is_valid_but_for_amount(row: &CsvRow<'_>, mapping: &Mapping) -> bool {
    let (batch, payment) = (
        parse_batch(row, mapping.csv_options()),
        parse_payment(row, mapping),
    );
    batch.issues.is_empty()
        && payment.issues.iter().all(|issue| issue.path == "amount")
        && batch.debtor_account.account.is_some()
        && payment.creditor_account.account.is_some()
        && payment
            .currency
            .is_some_and(|code| mapping.currency(&code).is_some())
}

fn parse_batch(row: &CsvRow<'_>, options: &CsvOptions) -> Batch {
    let mut batch = Batch {
        line: row.line,
        id: row.get("batch_id").unwrap_or("").to_owned(),
        debtor: Party {
            name: row.get_single_line("debtor_name"),
            ..Party::default()
        },
        ..Batch::default()
    };
    if let Some(date) = row.get("execution_date") {
        match cells::parse_execution_date(date, options.date_order) {
            Ok(date) => batch.execution_date = Some(date),
            Err(text) => batch
                .issues
                .push(row.issue("execution_date", Reason::InvalidDate, text)),
        }
    }
    if batch.id.chars().count() > 35 {
        batch.issues.push(row.issue(
            "batch_id",
            Reason::FileFormat,
            "is longer than 35 characters".to_owned(),
        ));
    }
    batch.debtor_account = parse_account(
        row,
        "debtor_account",
        Reason::InvalidDebtorAccount,
        &mut batch.issues,
    );
    batch.debtor_agent = parse_agent(row, "debtor_agent", Reason::DebtorAgent, &mut batch.issues);
    batch
}

fn parse_payment(row: &CsvRow<'_>, mapping: &Mapping) -> Payment {
    let mut payment = Payment {
        line: row.line,
        instruction_id: row.get_single_line("payment_id"),
        end_to_end_id: row.get_single_line("end_to_end_id"),
        uetr: row.get_single_line("uetr"),
        currency: row_currency(row, mapping),
        creditor: Party {
            name: row.get_single_line("creditor_name"),
            ..Party::default()
        },
        purpose: row.get_single_line("purpose"),
        remittance: non_empty_lines(row.get("remittance").unwrap_or("")),
        ..Payment::default()
    };
    let issues = &mut payment.issues;
    if let Some(text) = &row.error {
        issues.push(row.issue("", Reason::FileFormat, text.clone()));
    }
    match &payment.instruction_id {
        None => {
            let text = "is empty, but is required to identify the payment".to_owned();
            issues.push(row.issue("payment_id", Reason::FileFormat, text));
        }
        Some(id) if id.chars().count() > 35 => {
            let text = "is longer than 35 characters".to_owned();
            issues.push(row.issue("payment_id", Reason::FileFormat, text));
        }
        Some(_) => {}
    }
    if payment
        .end_to_end_id
        .as_ref()
        .is_some_and(|id| id.chars().count() > 35)
    {
        let text = "is longer than 35 characters".to_owned();
        issues.push(row.issue("end_to_end_id", Reason::FileFormat, text));
    }
    if payment.currency.is_none() {
        issues.push(row.issue("currency", Reason::UnknownCurrency, "is empty".to_owned()));
    }
    let code = payment.currency.as_deref().unwrap_or("");
    match row
        .get("amount")
        .map(|text| (text, row.amounts.parse(text, code)))
    {
        None => issues.push(row.issue("amount", Reason::InvalidAmount, "is empty".to_owned())),
        Some((_, Ok(amount))) => payment.amount = Some(amount),
        Some((text, Err(error))) => {
            issues.push(row.issue("amount", Reason::InvalidAmount, format!("{text:?} {error}")));
        }
    }
    payment.creditor_account = parse_account(row, "creditor_account", Reason::InvalidCreditorAccount, issues);
    payment.creditor_agent = parse_agent(row, "creditor_agent", Reason::CreditorAgent, issues);
    payment
}

/// Returns the row's currency code, normalized to upper case only if that makes it match the mapping.
pub(crate) fn row_currency(row: &CsvRow<'_>, mapping: &Mapping) -> Option<String> {
    let given = row.get_single_line("currency")?;
    if mapping.currency(&given).is_some() {
        return Some(given);
    }
    let uppercase: String = strip_text_quoting(&given)
        .chars()
        .map(normalize_char)
        .flat_map(char::to_uppercase)
        .collect();
    Some(if mapping.currency(&uppercase).is_some() {
        uppercase
    } else {
        given
    })
}

/// Splits a multi-line cell into its trimmed, non-empty lines.
fn non_empty_lines(text: &str) -> Vec<String> {
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
    lines.map(str::to_owned).collect()
}

fn parse_account(
    row: &CsvRow<'_>,
    column: &'static str,
    reason: Reason,
    issues: &mut Vec<Issue>,
) -> StatedAccount {
    let account = row.get(column).and_then(|text| match AccountRef::parse(text) {
        Ok(account) => Some(account),
        Err(error) => {
            issues.push(row.issue(column, reason, format!("account {text:?} {error}")));
            None
        }
    });
    StatedAccount {
        account,
        ..StatedAccount::default()
    }
}

fn parse_agent(row: &CsvRow<'_>, column: &'static str, reason: Reason, issues: &mut Vec<Issue>) -> Agent {
    let bic = row
        .get(column)
        .and_then(|text| match identifiers::parse_bic(text) {
            Ok(bic) => Some(bic),
            Err(error) => {
                issues.push(row.issue(column, reason, format!("{text:?} {error}")));
                None
            }
        });
    Agent {
        bic,
        ..Agent::default()
    }
}
