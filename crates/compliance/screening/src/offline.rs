//! Screens files of names and compares files of name pairs, without a node.
//!
//! The whole input is validated before the first result is written.

use crate::error::{ListError, OfflineError};
use crate::input::read_text;
use crate::input::table::{Row, RowErrors, Table, rows};
use crate::{Hit, Index, Lookup, NAME_BYTES_MAX, TextKind, compare};
use serde::Serialize;
use std::io::{self, BufWriter, Write};
use text_input::csv::Layout;

const NAME_COLUMNS: &[&str] = &["query", "name", "fullname"];

/// How results are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OutputFormat {
    /// One JSON object per line, and one line per input name or pair.
    Json,
    /// Text for a terminal, with control characters escaped.
    Text,
}

/// The counts of one run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Summary {
    /// The names or pairs that were read.
    pub total: usize,
    /// The names with a hit, or the pairs that match.
    pub matched: usize,
}

#[derive(Serialize)]
struct NameResult<'a> {
    name: &'a str,
    hits: &'a [Hit],
}

#[derive(Serialize)]
struct PairResult<'a> {
    name1: &'a str,
    name2: &'a str,
    score: f32,
    #[serde(rename = "match")]
    is_match: bool,
    explanation: &'a [String],
}

/// Screens each name of a file, and writes its hits in the order of the file.
///
/// The file has one name per line, or is CSV with a column `query`, `name` or `full_name`. Empty lines are skipped.
///
/// # Errors
/// Fails if the file is rejected, or if `output` fails.
pub fn check_names(
    index: &Index,
    names_file: &str,
    threshold: f32,
    format: OutputFormat,
    output: impl Write,
) -> Result<Summary, OfflineError> {
    let names = read_names(names_file)?;
    let mut output = BufWriter::new(output);
    let mut matched = 0;
    let lookup = Lookup::new(index);
    for name in &names {
        let hits = lookup.search(index, TextKind::Name, name, threshold);
        matched += usize::from(!hits.is_empty());
        match format {
            OutputFormat::Json => write_json(&mut output, &NameResult { name, hits: &hits })?,
            OutputFormat::Text => write_hits(&mut output, name, &hits)?,
        }
    }
    output.flush()?;
    Ok(Summary {
        total: names.len(),
        matched,
    })
}

/// Compares `name1`, the screened name, with `name2`, the listed name, in each row of a CSV file.
///
/// A file without a header must have exactly these two columns.
///
/// # Errors
/// Fails if the file is rejected, or if `output` fails.
pub fn compare_pairs(
    pairs_file: &str,
    threshold: f32,
    format: OutputFormat,
    output: impl Write,
) -> Result<Summary, OfflineError> {
    let pairs = read_pairs(pairs_file)?;
    let mut output = BufWriter::new(output);
    let mut matched = 0;
    for [name1, name2] in &pairs {
        let comparison = compare(name1, name2);
        let (score, explanation) = (comparison.score, &comparison.explanation);
        let is_match = score > 0.0 && score >= threshold;
        matched += usize::from(is_match);
        match format {
            OutputFormat::Json => write_json(
                &mut output,
                &PairResult {
                    name1,
                    name2,
                    score,
                    is_match,
                    explanation,
                },
            )?,
            OutputFormat::Text => {
                let verdict = if is_match { "match" } else { "no match" };
                write_line(
                    &mut output,
                    &format!("{score:.3}  {verdict:8}  {name1} | {name2}"),
                )?;
            }
        }
    }
    output.flush()?;
    Ok(Summary {
        total: pairs.len(),
        matched,
    })
}

/// Reads the columns named in `columns` from a CSV file with a header, as the offline functions would.
///
/// # Errors
/// Fails if the file is rejected or lacks one of the columns.
pub fn read_columns<const N: usize>(file: &[u8], columns: [&str; N]) -> Result<Vec<[String; N]>, ListError> {
    let keys = columns.map(crate::normalize);
    let text = read_text(file, None)?;
    let rows = named_columns(&text, keys.each_ref().map(String::as_str));
    rows.unwrap_or_else(|| {
        Err(ListError::UnknownFormat(format!(
            "the header lacks one of {}",
            columns.join(", ")
        )))
    })
}

fn named_columns<const N: usize>(text: &str, keys: [&str; N]) -> Option<Result<Vec<[String; N]>, ListError>> {
    let is_header = |row: &Row| keys.iter().all(|key| row.column(&[key]).is_some());
    let table = Table::find(text, |row| usize::from(is_header(row))).ok();
    let table = table.filter(|table| is_header(&table.header))?;
    let columns = keys.map(|key| table.header.column(&[key]).unwrap_or_default());
    let read_row = |row: Result<Row, ListError>| {
        let row = row?;
        let mut values = [const { String::new() }; N];
        for (value, column) in values.iter_mut().zip(columns) {
            *value = checked(&table.name_in(&row, column)?, row.line)?;
        }
        Ok(values)
    };
    Some(table.rows().map(read_row).collect())
}

fn read_names(text: &str) -> Result<Vec<String>, ListError> {
    if text.trim().is_empty() {
        return Err(ListError::Empty("no name was given".into()));
    }
    if let Some(rows) = NAME_COLUMNS.iter().find_map(|key| named_columns(text, [key])) {
        return Ok(rows?.into_iter().map(|[name]| name).collect());
    }
    if looks_like_table(text, Layout::detect(text, |_| 0)?.delimiter) {
        return Err(ListError::UnknownFormat(
            "the file has several columns, but none is headed `name`, `query` or `full_name`".into(),
        ));
    }
    let lines = text
        .lines()
        .map(str::trim)
        .zip(1..)
        .filter(|(line, _)| !matches!(*line, "" | "\u{1a}"));
    lines
        .map(|(line, number)| checked(&unquoted(line), number))
        .collect()
}

/// Two columns do not count, because "Family, Given" is one name.
fn looks_like_table(text: &str, delimiter: u8) -> bool {
    let widths: Vec<usize> = rows(text, delimiter)
        .take(20)
        .map(|row| row.map_or(0, |row| row.width()))
        .collect();
    widths.len() > 2 && widths[0] > 2 && widths.iter().all(|width| *width == widths[0])
}

/// Removes the quotation marks that a spreadsheet puts around a value with a comma.
fn unquoted(line: &str) -> String {
    match line.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')) {
        Some(inner) if !inner.replace("\"\"", "").contains('"') => inner.replace("\"\"", "\""),
        _ => line.to_owned(),
    }
}

fn read_pairs(text: &str) -> Result<Vec<[String; 2]>, ListError> {
    if let Some(pairs) = named_columns(text, ["name1", "name2"]) {
        return pairs;
    }
    let is_pair = |row: &Row| row.require_width(2).is_ok();
    let layout = Layout::detect(text, |row| usize::from(is_pair(row)))?;
    let read_row = |row: Result<Row, ListError>| {
        let row = row?;
        if !is_pair(&row) {
            return Err(
                row.damaged("expected two columns; quote names with commas, or add the header `name1,name2`")
            );
        }
        Ok([checked(row.cell(0), row.line)?, checked(row.cell(1), row.line)?])
    };
    let filled =
        rows(text, layout.delimiter).filter(|row| !row.as_ref().is_ok_and(|row| row.used_width() == 0));
    filled.map(read_row).collect()
}

fn checked(name: &str, line: u64) -> Result<String, ListError> {
    if name.len() > NAME_BYTES_MAX {
        return Err(ListError::TooLarge(format!(
            "line {line}: the name is longer than {NAME_BYTES_MAX} bytes"
        )));
    }
    Ok(name.to_owned())
}

fn write_json(output: &mut impl Write, value: &impl Serialize) -> io::Result<()> {
    // Some readers split lines at these characters too, and JSON does not require them to be escaped.
    let json = serde_json::to_string(value)?;
    let json = json
        .replace('\u{85}', "\\u0085")
        .replace('\u{2028}', "\\u2028")
        .replace('\u{2029}', "\\u2029");
    writeln!(output, "{json}")
}

fn write_hits(output: &mut impl Write, name: &str, hits: &[Hit]) -> io::Result<()> {
    let count = match hits.len() {
        0 => "no hits".to_owned(),
        1 => "1 hit".to_owned(),
        count => format!("{count} hits"),
    };
    write_line(output, &format!("{name}: {count}"))?;
    for hit in hits {
        let Hit {
            score,
            source,
            reference,
            listed_name,
            ..
        } = hit;
        let details = [&[hit.kind.name().to_owned()], &hit.programs[..]]
            .concat()
            .join(", ");
        write_line(
            output,
            &format!("  {score:.3}  {source} {reference}  {listed_name} ({details})"),
        )?;
        for (label, values) in [("Born", &hit.dates_of_birth), ("Countries", &hit.countries)] {
            if !values.is_empty() {
                write_line(output, &format!("         {label}: {}", values.join("; ")))?;
            }
        }
        for sentence in &hit.explanation {
            write_line(output, &format!("         {sentence}"))?;
        }
    }
    Ok(())
}

/// Escapes the characters that could move the cursor or reorder the line.
fn write_line(output: &mut impl Write, line: &str) -> io::Result<()> {
    for character in line.chars() {
        let is_layout = matches!(character, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
        if character.is_control() || is_layout {
            write!(output, "{}", character.escape_default())?;
        } else {
            write!(output, "{character}")?;
        }
    }
    writeln!(output)
}
