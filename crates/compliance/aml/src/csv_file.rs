//! Backtests a CSV file of payments. The whole file is read first, because its rows may be in any order.

mod header;
mod values;

use crate::backtest::printable;
use crate::settings::DAY_S;
use crate::{AmlError, Backtest, Currency, Decimal, Payment, Report, Rules, StructuringRule};
use foldhash::{HashMap, HashSet};
use header::Header;
use std::collections::BTreeMap;
use std::io::Read;
use text_input::cells::{Convention, DateOrder, DecimalMark};
use text_input::csv::Record;
use text_input::{NamedEncoding, RowProblem, TextError};
use values::TimeKind;

/// The limit applies both before and after decompression.
const MAX_FILE_BYTES: usize = 1 << 30;
const MAX_SCALE: u32 = 38;

/// How to interpret a CSV file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CsvOptions {
    /// Treats all amounts as equal, and switches off structuring, `min_amount` and small totals. The file then needs no
    /// amount column. The default is false.
    pub ignore_amounts: bool,
    /// Keeps only the earliest payment from each payer to each payee in a ledger. The default is false.
    pub distinct_pairs: bool,
    /// The length of one step in seconds, if times are step numbers. The default is one day.
    pub step_s: u32,
    /// The number of decimal places in one minor unit. The default is 2, so `12.50` is 1250 minor units.
    pub scale: u32,
    /// The ledger of every payment, if the file has no ledger column. The default is 1.
    pub ledger: u32,
    /// Account names to exempt, in addition to the ids in the rules. The default is none.
    pub exempt_names: Vec<String>,
    /// The encoding of a file without a byte order mark. The default is UTF-8.
    pub encoding: Option<NamedEncoding>,
}

impl Default for CsvOptions {
    fn default() -> Self {
        Self {
            ignore_amounts: false,
            distinct_pairs: false,
            step_s: DAY_S,
            scale: 2,
            ledger: 1,
            exempt_names: Vec::new(),
            encoding: None,
        }
    }
}

/// Backtests the payments in a CSV file, which may be compressed with gzip. Rows are sorted by time, and rows
/// with equal times keep their order.
///
/// # Errors
/// Fails if the rules or options are invalid, if the file cannot be read, or at the first invalid row.
pub fn backtest_csv(mut reader: impl Read, rules: &Rules, options: &CsvOptions) -> Result<Report, AmlError> {
    backtest(&mut reader, rules, options)
}

/// This function is not generic, so that it is optimized with this crate and not with the caller.
fn backtest(reader: &mut dyn Read, rules: &Rules, options: &CsvOptions) -> Result<Report, AmlError> {
    rules.validate()?;
    if options.step_s == 0 {
        return Err(AmlError::setting("step_s", "must be at least 1"));
    }
    if options.scale > MAX_SCALE {
        return Err(AmlError::setting("scale", format!("must be at most {MAX_SCALE}")));
    }
    let mut table = Table::parse(&read_text(reader, options.encoding)?, options)?;
    table.payments.sort_by_key(|payment| payment.timestamp_ns);

    let mut backtest = Backtest::new(&table.adapt(rules, options));
    backtest.set_currencies(&table.currencies(rules, options));
    let mut pairs = HashSet::default();
    let mut repeated_pairs = 0;
    for &payment in &table.payments {
        budget::checkpoint()?;
        let pair = (payment.ledger, payment.payer, payment.payee);
        if options.distinct_pairs && payment.payer != payment.payee && !pairs.insert(pair) {
            repeated_pairs += 1;
        } else {
            backtest.observe(payment);
        }
    }
    let account_name = |id| table.account_names[id as usize].clone();
    let transfer_name = |line| match table.ids.get(&(line as u64)) {
        Some(id) => id.clone(),
        None => format!("line {line}"),
    };
    let mut report = backtest.finish_with_names(&account_name, &transfer_name);
    report.counters.payments += repeated_pairs;
    report.repeated_pairs = repeated_pairs;
    Ok(report)
}

fn read_text(reader: &mut dyn Read, encoding: Option<NamedEncoding>) -> Result<String, AmlError> {
    let mut bytes = Vec::new();
    let mut limited = reader.take(MAX_FILE_BYTES as u64 + 1);
    limited.read_to_end(&mut bytes).map_err(AmlError::Read)?;
    Ok(text_input::decode(bytes.into(), MAX_FILE_BYTES, encoding)?)
}

/// A file's payments. A payment's id is its line, and its accounts are indexes into `account_names`.
#[derive(Default)]
struct Table {
    payments: Vec<Payment>,
    account_names: Vec<String>,
    account_indexes: HashMap<String, u128>,
    /// The id of each line that has one.
    ids: HashMap<u64, String>,
    time_kind: Option<TimeKind>,
    decimal_mark: Convention<DecimalMark>,
    date_order: Convention<DateOrder>,
}

impl Table {
    fn parse(text: &str, options: &CsvOptions) -> Result<Self, AmlError> {
        let (header, records) = header::find(text, !options.ignore_amounts)?;
        let mut table = Self::default();
        for record in records {
            let record = record.map_err(|error| match error {
                TextError::Row {
                    line,
                    reason: reason @ RowProblem::UnclosedQuote { column },
                } => header.error(line, column, &reason.to_string()),
                error => error.into(),
            })?;
            let row = Row {
                header: &header,
                record: &record,
                line: record.line,
            };
            if table.payments.is_empty() && record.lacks_digits() {
                return Err(row.error(header.time, text_input::csv::UNITS_ROW));
            }
            row.check_width()?;
            row.refuse_total()?;
            table.push(&row, options)?;
        }
        Ok(table)
    }

    fn push(&mut self, row: &Row<'_>, options: &CsvOptions) -> Result<(), AmlError> {
        let header = row.header;
        let payment = Payment {
            id: row.line.into(),
            payer: self.account(row.required(header.payer)?),
            payee: self.account(row.required(header.payee)?),
            ledger: match header.ledger {
                Some(column) => row.parse(column, values::ledger)?,
                None => options.ledger,
            },
            amount: match header.amount {
                Some(column) => row.parse(column, |text| {
                    values::amount(text, options.scale, row.line, &mut self.decimal_mark)
                })?,
                None => 1,
            },
            timestamp_ns: row.parse(header.time, |text| self.time(text, row, options))?,
        };
        if let Some(id) = header
            .id
            .map(|column| row.cell(column))
            .filter(|id| !id.is_empty())
        {
            self.ids.insert(row.line, id.to_owned());
        }
        self.payments.push(payment);
        Ok(())
    }

    fn time(&mut self, text: &str, row: &Row<'_>, options: &CsvOptions) -> Result<u64, String> {
        let date = row.header.date.map(|column| row.cell(column));
        let date = date.filter(|_| values::is_time_of_day(text));
        self.date_order
            .observe(row.line, DateOrder::shown_by(date.unwrap_or(text)))?;
        let order = self.date_order.get();
        let (time_ns, kind) = match date {
            Some(date) => values::time(&format!("{date} {text}"), options.step_s, order)
                .map_err(|reason| format!("with the date \"{}\" {reason}", excerpt(date)))?,
            None => values::time(text, options.step_s, order)?,
        };
        if *self.time_kind.get_or_insert(kind) != kind {
            return Err("mixes step numbers with calendar times; use one kind in all rows".to_owned());
        }
        Ok(time_ns)
    }

    fn account(&mut self, name: &str) -> u128 {
        if let Some(&index) = self.account_indexes.get(name) {
            return index;
        }
        let name = with_plain_spaces(name);
        let next = self.account_names.len() as u128;
        let index = *self.account_indexes.entry(name.clone()).or_insert(next);
        if index == next {
            self.account_names.push(name);
        }
        index
    }

    /// A file names no currency. A ledger without a structuring threshold is taken to be in one as valuable as the euro.
    fn currencies(&self, rules: &Rules, options: &CsvOptions) -> BTreeMap<u32, Currency> {
        let mut currencies = BTreeMap::new();
        if let Some(euro) = Currency::new("EUR", options.scale).filter(|_| !options.ignore_amounts) {
            currencies.extend(self.payments.iter().map(|it| (it.ledger, euro)));
        }
        for threshold in rules.structuring.iter().flat_map(|it| &it.thresholds).flatten() {
            currencies.remove(&threshold.ledger);
        }
        currencies
    }

    /// Translates the exempt accounts into indexes, and applies `ignore_amounts`.
    fn adapt(&self, rules: &Rules, options: &CsvOptions) -> Rules {
        let ids = rules.exempt_accounts.iter().flatten().map(|id| id.0.to_string());
        let names = ids.chain(options.exempt_names.iter().map(|name| with_plain_spaces(name)));
        let indexes = names.filter_map(|name| self.account_indexes.get(&name).copied());
        let mut rules = rules.clone();
        rules.exempt_accounts = Some(indexes.map(Decimal).collect());
        if options.ignore_amounts {
            rules.min_amount = None;
            rules.small_totals = None;
            rules.sum = None;
            if let Some(cycle) = &mut rules.cycle {
                cycle.min_amount = None;
            }
            rules.structuring = Some(StructuringRule::default());
        }
        rules
    }
}

struct Row<'a> {
    header: &'a Header,
    record: &'a Record,
    line: u64,
}

impl Row<'_> {
    fn cell(&self, column: usize) -> &str {
        self.record.cell(column)
    }

    fn required(&self, column: usize) -> Result<&str, AmlError> {
        match self.cell(column) {
            "" => Err(self.error(column, "the value is missing")),
            text => Ok(text),
        }
    }

    /// `parse` returns the rest of a sentence that starts with the value.
    fn parse<T>(&self, column: usize, parse: impl FnOnce(&str) -> Result<T, String>) -> Result<T, AmlError> {
        let text = self.required(column)?;
        parse(text).map_err(|reason| self.error(column, &format!("\"{}\" {reason}", excerpt(text))))
    }

    /// A surplus value means that an unquoted delimiter has shifted the others.
    fn check_width(&self) -> Result<(), AmlError> {
        match (self.header.names.len()..self.record.width()).find(|&column| !self.cell(column).is_empty()) {
            Some(column) => Err(self.error(
                column,
                "the row has more values than the header; quote values that contain the delimiter",
            )),
            None => Ok(()),
        }
    }

    fn refuse_total(&self) -> Result<(), AmlError> {
        let is_empty = |column: usize| self.cell(column).is_empty();
        match self.header.amount {
            Some(amount)
                if is_empty(self.header.payee) && is_empty(self.header.time) && !is_empty(amount) =>
            {
                Err(self.error(
                    amount,
                    "the row has no payee and no time, so it seems to be a total; remove it",
                ))
            }
            _ => Ok(()),
        }
    }

    fn error(&self, column: usize, reason: &str) -> AmlError {
        self.header.error(self.line, column, reason)
    }
}

/// Names that differ only in their spaces, such as a no-break space, are one account.
fn with_plain_spaces(name: &str) -> String {
    Vec::from_iter(name.split_whitespace()).join(" ")
}

/// The start of a value, for an error message.
fn excerpt(text: &str) -> String {
    match text.char_indices().nth(60) {
        Some((end, _)) => printable(&text[..end]) + "…",
        None => printable(text),
    }
}
