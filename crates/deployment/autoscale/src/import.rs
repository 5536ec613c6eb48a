//! Reads `timestamp,value` files as monitoring tools and spreadsheets save them.
//!
//! The reader does not guess where a wrong guess would change the series. It stops with the line and the fix.

mod layout;
mod number;
mod time;

pub use number::DecimalMark;
pub use time::DateOrder;

use crate::error::AutoscaleError;
use crate::history::Sample;
use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::{AmbiguousOffset, TimeZone};
use layout::Layout;
use std::collections::HashSet;
use text_input::TextError;
use time::Moment;

/// The largest file that [`read_csv`] accepts, before and after decompression: 64 MiB.
pub const MAX_CSV_BYTES: usize = 64 << 20;
/// The most data rows that [`read_csv`] accepts.
pub const MAX_CSV_ROWS: usize = 2_000_000;

/// The settings of [`read_csv`]. Each one is needed only if the file leaves it open.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct CsvOptions {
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
}

fn row_error(line: u64, reason: String) -> AutoscaleError {
    AutoscaleError::InvalidRow { line, reason }
}

fn decode(bytes: &[u8]) -> Result<String, AutoscaleError> {
    let reason = match text_input::decode_lossy(bytes.into(), MAX_CSV_BYTES) {
        Ok(text) if text.trim().is_empty() => "the file is empty".to_owned(),
        Ok(text) => return Ok(text),
        Err(error @ (TextError::TooLarge { .. } | TextError::ExpandsTooFar { .. })) => {
            format!("{error}; export it with a longer step")
        }
        Err(error) => error.to_string(),
    };
    Err(AutoscaleError::InvalidFile(reason))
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
    let text = decode(bytes)?;
    let layout = Layout::detect(&text, options)?;
    let rows = layout.rows(&text)?;
    let mark = options
        .decimal_mark
        .or_else(|| rows.iter().find_map(|row| number::shown_mark(&row.value)));
    let order = options
        .date_order
        .or_else(|| rows.iter().find_map(|row| time::shown_order(&row.time)));
    let mut clock = LocalClock::new(&rows, order, options);
    let mut samples = Vec::with_capacity(rows.len());
    for row in &rows {
        let invalid =
            |what, cell, reason| row_error(row.line, format!("the {what} {} {reason}", quoted(cell)));
        // Programs that separate cells with commas write decimal points.
        let implies_point = layout.delimiter == b',' && !row.value.contains(',');
        let mark = mark.or(implies_point.then_some(DecimalMark::Point));
        let time = time::parse(&row.time, order).and_then(|moment| clock.resolve(moment));
        let time = time.map_err(|reason| invalid("time", &row.time, reason))?;
        let value = number::parse(&row.value, mark).map_err(|reason| invalid("value", &row.value, reason))?;
        samples.extend(value.map(|value| (row.line, Sample { time, value })));
    }
    without_duplicates(samples)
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
        let local = |row: Option<&Row>| match time::parse(&row?.time, order) {
            Ok(Moment::Local(time)) => Some(time),
            _ => None,
        };
        Self {
            zone: options.time_zone.clone().unwrap_or(TimeZone::UTC),
            newest_first: local(rows.first()) > local(rows.last()),
            seen: HashSet::new(),
        }
    }

    fn resolve(&mut self, moment: Moment) -> Result<Timestamp, &'static str> {
        let local = match moment {
            Moment::Exact(time) => return Ok(time),
            Moment::Local(local) => local,
        };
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
