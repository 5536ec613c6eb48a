//! Reads `timestamp,value` files as monitoring tools and spreadsheets save them.
//!
//! The reader does not guess where a wrong guess would change the series. It stops with the line and the fix.

mod columns;

pub use text_input::cells::{DateOrder, DecimalMark};

use crate::decision::is_measurement;
use crate::error::AutoscaleError;
use crate::history::Sample;
use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::{AmbiguousOffset, TimeZone};
use std::collections::HashSet;
use std::fmt::Display;
use text_input::NamedEncoding;
use text_input::cells::{Convention, DateError, Moment, Number};

/// What tools write for a gap in a series.
const MISSING: [&str; 9] = ["", "-", "na", "n/a", "#n/a", "nan", "null", "none", "undefined"];

const SERIAL_DATE: &str = "seems to have a spreadsheet's serial date; format the column as a date and time, and save the file again";

/// The largest file that [`read_csv`] accepts, before and after decompression: 64 MiB.
pub const MAX_CSV_BYTES: usize = 64 << 20;
/// The most data rows that [`read_csv`] accepts.
pub const MAX_CSV_ROWS: usize = 2_000_000;

/// The settings of [`read_csv`]. Each one is needed only if the file leaves it open.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct CsvOptions {
    /// The encoding of a file without a byte order mark. Default: UTF-8.
    pub encoding: Option<NamedEncoding>,
    /// The zone of times without an offset. Default: UTC.
    pub time_zone: Option<TimeZone>,
    /// A name from the header, or a position that counts from 1.
    pub time_column: Option<String>,
    /// A name from the header, or a position that counts from 1.
    pub value_column: Option<String>,
    pub decimal_mark: Option<DecimalMark>,
    pub date_order: Option<DateOrder>,
}

/// The two cells of a data row.
struct Row {
    line: u64,
    time: String,
    value: String,
    /// Programs that separate cells with commas write decimal points.
    implies_point: bool,
}

fn row_error(line: u64, reason: String) -> AutoscaleError {
    AutoscaleError::InvalidRow { line, reason }
}

/// A cell's text for a message: quoted, escaped and cut short.
fn quoted(cell: &str) -> String {
    format!("{:?}", cell.chars().take(40).collect::<String>())
}

/// Reads a series, oldest sample first, without empty values and repeated rows. Parsing takes linear time,
/// and unsorted rows are sorted.
///
/// # Errors
///
/// `ASC-0002` if the file is empty, too large or not text, or if its columns are unclear.
/// `ASC-0003`, with the line, for an invalid or ambiguous cell, or two values for one time.
pub fn read_csv(bytes: &[u8], options: &CsvOptions) -> Result<Vec<Sample>, AutoscaleError> {
    let text = text_input::decode(bytes.into(), MAX_CSV_BYTES, options.encoding)?;
    if text.trim().is_empty() {
        return Err(AutoscaleError::InvalidFile("the file is empty".to_owned()));
    }
    let rows = columns::read_rows(&text, options)?;
    let mark = match options.decimal_mark {
        None => convention(
            &rows,
            |row| &row.value,
            |cell| DecimalMark::shown_by(split_exponent(cell).0),
        )?,
        given => given,
    };
    let order = match options.date_order {
        None => convention(&rows, |row| &row.time, DateOrder::shown_by)?,
        given => given,
    };
    let mut clock = LocalClock::new(&rows, order, options);
    let mut samples = Vec::with_capacity(rows.len());
    for row in &rows {
        let invalid = |what: &str, cell: &str, reason: &str| {
            row_error(row.line, format!("the {what} {} {reason}", quoted(cell)))
        };
        let moment = parse_time(&row.time, order).map_err(|error| match error {
            DateError::Ambiguous => invalid("time", &row.time, &format!("{error}, or set the date order")),
            _ if is_serial_date(&row.time) => invalid("time", &row.time, SERIAL_DATE),
            _ => invalid("time", &row.time, &error.to_string()),
        })?;
        let time = clock
            .resolve(moment)
            .map_err(|reason| invalid("time", &row.time, reason))?;
        let value = parse_value(row, mark).map_err(|reason| invalid("value", &row.value, reason))?;
        samples.extend(value.map(|value| (row.line, Sample { time, value })));
    }
    without_duplicates(samples)
}

/// What the cells of one column show.
fn convention<T: Copy + PartialEq + Display>(
    rows: &[Row],
    cell_of: impl Fn(&Row) -> &String,
    shown_by: impl Fn(&str) -> Option<T>,
) -> Result<Option<T>, AutoscaleError> {
    let mut convention = Convention::default();
    for row in rows {
        let cell = cell_of(row).as_str();
        let observed = convention.observe(row.line, shown_by(cell));
        observed.map_err(|reason| row_error(row.line, format!("{} {reason}", quoted(cell))))?;
    }
    Ok(convention.get())
}

fn parse_time(cell: &str, order: Option<DateOrder>) -> Result<Moment, DateError> {
    Moment::from_number(cell).map_or_else(|| Moment::parse(cell, order), Ok)
}

/// Whether the text starts with a count of days since 1900, which has five digits.
fn is_serial_date(text: &str) -> bool {
    let text = text.trim_start_matches([' ', '"']);
    text.bytes().take_while(u8::is_ascii_digit).count() == 5
}

fn split_exponent(cell: &str) -> (&str, &str) {
    cell.split_once(['e', 'E']).unwrap_or((cell, "0"))
}

/// The number, and whether the other mark would read it as another one.
fn parse_number(cell: &str, mark: DecimalMark) -> Option<(f64, bool)> {
    let (mantissa, exponent) = split_exponent(cell.strip_prefix('+').unwrap_or(cell));
    let (sign, digits) = mantissa
        .strip_prefix('-')
        .map_or(("", mantissa), |digits| ("-", digits));
    let number = Number::parse(digits, mark).ok()?;
    let value: f64 = format!("{sign}0{}0e{exponent}", number.plain).parse().ok()?;
    Some((value, number.unclear_separator.is_some()))
}

fn is_number(cell: &str) -> bool {
    parse_number(cell, DecimalMark::Point).is_some() || parse_number(cell, DecimalMark::Comma).is_some()
}

/// The row's value, or `None` for a gap. The error completes the sentence "the value … ".
fn parse_value(row: &Row, mark: Option<DecimalMark>) -> Result<Option<f64>, &'static str> {
    let cell = row.value.as_str();
    if MISSING.iter().any(|word| cell.eq_ignore_ascii_case(word)) {
        return Ok(None);
    }
    let mark = mark.or(row.implies_point.then_some(DecimalMark::Point));
    match parse_number(cell, mark.unwrap_or_default()) {
        Some((_, true)) if mark.is_none() => {
            Err("could have decimals or grouped thousands; set the decimal mark")
        }
        Some((value, _)) if is_measurement(&value) => Ok(Some(value.abs())),
        Some((value, _)) if value < 0.0 => Err("is negative, which a load cannot be"),
        Some(_) => Err("is too large"),
        None if is_number(cell) => {
            Err("does not use the file's decimal mark; write all numbers the same way")
        }
        None => Err("is not a number; remove any unit, or leave the cell empty"),
    }
}

fn without_duplicates(mut samples: Vec<(u64, Sample)>) -> Result<Vec<Sample>, AutoscaleError> {
    samples.sort_by_key(|(_, sample)| sample.time);
    samples.dedup_by_key(|(_, sample)| *sample);
    if let Some([(first, _), (line, sample)]) =
        samples.windows(2).find(|pair| pair[0].1.time == pair[1].1.time)
    {
        let reason = format!(
            "{} already has a different value on line {first}; keep one series per file, or set the time zone \
             if the clocks went back then",
            sample.time
        );
        return Err(row_error(*line, reason));
    }
    if samples.is_empty() {
        return Err(AutoscaleError::InvalidFile(
            "every value in the file is empty".to_owned(),
        ));
    }
    Ok(samples.into_iter().map(|(_, sample)| sample).collect())
}

/// Places local times, including those of the hour that repeats when daylight saving time ends.
struct LocalClock {
    zone: TimeZone,
    newest_first: bool,
    /// The times of repeated hours that have appeared once.
    seen: HashSet<DateTime>,
}

impl LocalClock {
    fn new(rows: &[Row], order: Option<DateOrder>, options: &CsvOptions) -> Self {
        let local = |row: Option<&Row>| parse_time(&row?.time, order).ok().map(Moment::civil);
        Self {
            zone: options.time_zone.clone().unwrap_or(TimeZone::UTC),
            newest_first: local(rows.first()) > local(rows.last()),
            seen: HashSet::new(),
        }
    }

    fn resolve(&mut self, moment: Moment) -> Result<Timestamp, &'static str> {
        let local = moment.civil();
        if let Some(offset) = moment.offset {
            return offset.to_timestamp(local).map_err(|_| "is out of range");
        }
        let candidates = self.zone.to_ambiguous_timestamp(local);
        let time = match candidates.offset() {
            // Some zones skip midnight, and a date without a time still names that day.
            AmbiguousOffset::Gap { .. } if local.time() != jiff::civil::Time::midnight() => {
                return Err(
                    "does not exist in the time zone, because the clocks went forward; check the zone",
                );
            }
            AmbiguousOffset::Fold { .. } => {
                let is_second = !self.seen.insert(local);
                if is_second == self.newest_first {
                    candidates.earlier()
                } else {
                    candidates.later()
                }
            }
            _ => candidates.compatible(),
        };
        time.map_err(|_| "is out of range")
    }
}
