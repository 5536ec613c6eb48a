//! Reads MT940 as banks write it.
//!
//! The fields alone delimit statements, because headers and trailers differ by bank and are often missing.
//! An entry must never be dropped silently: a line that may be a damaged entry, or a file that may end early,
//! is an error.

mod fields;
mod lines;
mod narrative;
mod values;

use crate::error::quote;
use crate::input::ItemCount;
use crate::memory;
use crate::{Balance, Format, Statement, StatementError};
use fields::{Field, Fields, Kind};
use values::StatementLine;

pub(crate) use lines::Lines;

/// The limit on the text of a field or an entry. The standard allows 390 characters.
const TEXT_BYTES_MAX: usize = 1 << 20;

fn text_too_long(line: u64) -> StatementError {
    StatementError::damaged(line, "", &format!("a field has more than {TEXT_BYTES_MAX} bytes"))
}

pub(crate) fn no_statement() -> StatementError {
    StatementError::UnknownFormat("the file contains no statement".to_owned())
}

pub(crate) fn read(lines: Lines<'_>, items: &mut ItemCount) -> Result<Vec<Statement>, StatementError> {
    let mut fields = Fields::new(lines);
    let mut reader = Reader {
        statements: Vec::new(),
        draft: None,
        items,
    };
    while let Some(field) = fields.next_field()? {
        reader.add(&field)?;
    }
    if let Some(draft) = &reader.draft {
        let line = fields.line();
        let is_complete = draft.has_end || fields.is_after_trailer();
        if !is_complete {
            return Err(StatementError::damaged(
                line,
                "",
                "the file ends before the closing balance (:62F:)",
            ));
        }
        if fields.ends_in_header() {
            return Err(StatementError::damaged(
                line,
                "",
                "the file ends at the start of a further statement",
            ));
        }
    }
    reader.finish_statement()?;
    let has_content = |statement: &Statement| {
        statement.opening.is_some() || statement.closing.is_some() || !statement.entries.is_empty()
    };
    if !reader.statements.iter().any(has_content) {
        return Err(no_statement());
    }
    Ok(reader.statements)
}

struct Reader<'a> {
    statements: Vec<Statement>,
    draft: Option<Draft>,
    items: &'a mut ItemCount,
}

/// The statement that is being read.
struct Draft {
    statement: Statement,
    /// The last `:61:` field with the text that followed it so far. A line feed ends the text of each field.
    open_entry: Option<(StatementLine, String)>,
    /// Whether an opening balance or an entry was read.
    has_body: bool,
    /// Whether the closing balance was read, or the totals that end an MT942.
    has_end: bool,
    /// Whether the message has the floor limit of an MT942.
    has_floor_limit: bool,
    /// The first line that resembles an entry without being a `:61:` field.
    suspect_line: Option<u64>,
}

impl Reader<'_> {
    fn add(&mut self, field: &Field<'_>) -> Result<(), StatementError> {
        if self.starts_statement(field.kind) {
            self.start_statement(field.kind)?;
        }
        if field.kind == Kind::Entry {
            self.items.add()?;
        }
        self.draft.as_mut().map_or(Ok(()), |draft| draft.add(field))
    }

    fn starts_statement(&self, kind: Kind) -> bool {
        let Some(draft) = &self.draft else {
            return matches!(
                kind,
                Kind::Id | Kind::Account | Kind::Number | Kind::Opening | Kind::Entry
            );
        };
        match kind {
            Kind::Id => true,
            Kind::Account | Kind::Number | Kind::Opening => draft.has_body || draft.has_end,
            _ => false,
        }
    }

    fn start_statement(&mut self, kind: Kind) -> Result<(), StatementError> {
        self.finish_statement()?;
        self.items.add()?;
        let mut statement = Statement::new(Format::Mt940);
        // A further page of one message may repeat only the number and the balances.
        if let (Kind::Number | Kind::Opening, Some(previous)) = (kind, self.statements.last()) {
            statement.id.clone_from(&previous.id);
            statement.account.clone_from(&previous.account);
            statement.sequence = previous.sequence;
        }
        self.draft = Some(Draft {
            statement,
            open_entry: None,
            has_body: false,
            has_end: false,
            has_floor_limit: false,
            suspect_line: None,
        });
        Ok(())
    }

    fn finish_statement(&mut self) -> Result<(), StatementError> {
        let Some(mut draft) = self.draft.take() else {
            return Ok(());
        };
        draft.finish_entry()?;
        let mut statement = draft.statement;
        statement.entries.shrink_to_fit();
        if let Some(line) = draft.suspect_line.filter(|_| !statement.adds_up()) {
            let text =
                "the line resembles an entry but does not start with :61:, and the statement does not add up";
            return Err(StatementError::damaged(line, "", text));
        }
        if draft.has_floor_limit && statement.closing.is_none() {
            // The day's statement will repeat the entries of this interim report.
            statement
                .entries
                .iter_mut()
                .for_each(|entry| entry.is_pending = true);
        }
        let currency = statement.currencies().next().map(str::to_owned);
        // The opening balance is dated like the previous statement's closing balance.
        let first_day = statement
            .opening
            .as_ref()
            .and_then(|balance| balance.date?.tomorrow().ok());
        let statement = Statement {
            currency,
            first_day,
            ..statement
        };
        Ok(memory::push(&mut self.statements, statement)?)
    }
}

impl Draft {
    fn add(&mut self, field: &Field<'_>) -> Result<(), StatementError> {
        self.suspect_line = self.suspect_line.or_else(|| find_suspect_line(field));
        let value = field.first_line().trim();
        match field.kind {
            // The length limit keeps the pages that inherit these values small.
            Kind::Id => self.statement.id = value.chars().take(NAME_CHARS_MAX).collect(),
            Kind::Account => self.statement.account = value.chars().take(NAME_CHARS_MAX).collect(),
            Kind::Number => {
                let mut numbers = value.split('/').map(|part| part.trim().parse().ok());
                self.statement.sequence = numbers.next().flatten();
                self.statement.page = numbers.next().flatten();
            }
            Kind::Opening => {
                self.statement.opening = read_balance(field)?;
                self.has_body = true;
            }
            Kind::Entry | Kind::Closing if self.has_end => {
                return Err(field.error("the field follows the closing balance of its statement"));
            }
            Kind::Entry => {
                self.finish_entry()?;
                let line = StatementLine::parse(field.text).ok_or_else(|| {
                    field.error(&format!(
                        "{} is not a date, a C or D mark and an amount",
                        quote(value)
                    ))
                })?;
                self.open_entry = Some((line, String::new()));
                self.has_body = true;
            }
            Kind::Narrative | Kind::NonSwift => {
                if let Some((_, texts)) = &mut self.open_entry {
                    match field.kind {
                        Kind::NonSwift => texts.push_str(&narrative::strip_line_codes(field.text)),
                        _ => texts.push_str(field.text),
                    }
                    texts.push('\n');
                    if texts.len() > TEXT_BYTES_MAX {
                        return Err(text_too_long(field.line));
                    }
                }
            }
            Kind::Closing => {
                self.finish_entry()?;
                self.statement.closing = read_balance(field)?;
                self.has_end = true;
                if field.is_unterminated && !value.contains([',', '.']) && !self.statement.adds_up() {
                    return Err(field.error("the file ends within the closing balance"));
                }
            }
            Kind::FloorLimit => self.has_floor_limit = true,
            Kind::Totals => self.has_end |= self.has_floor_limit && self.statement.opening.is_none(),
            Kind::Other => {}
        }
        Ok(())
    }

    fn finish_entry(&mut self) -> Result<(), StatementError> {
        if let Some((line, texts)) = self.open_entry.take() {
            let entry = narrative::complete_entry(line, &texts);
            memory::push(&mut self.statement.entries, entry)?;
        }
        Ok(())
    }
}

/// The length at which an id or an account is cut. The standard allows 16 and 35 characters.
const NAME_CHARS_MAX: usize = 100;

fn read_balance(field: &Field<'_>) -> Result<Option<Balance>, StatementError> {
    let value = field.first_line().trim();
    if value.is_empty() {
        return Ok(None);
    }
    let balance = values::parse_balance(value, field.tag.ends_with('M'));
    balance.map(Some).ok_or_else(|| {
        field.error(&format!(
            "{} is not a C or D mark, a date, a currency and an amount",
            quote(value)
        ))
    })
}

/// Finds a line that is an entry with a damaged tag, or one that has lost the line break before its tag.
fn find_suspect_line(field: &Field<'_>) -> Option<u64> {
    let mut lines = field.text.lines().zip(field.line..);
    let suspect = lines.find(|(text, line)| {
        let is_own_start = field.kind == Kind::Entry && *line == field.line;
        let near_start = (0..=5)
            .filter(|_| !is_own_start)
            .filter_map(|offset| text.get(offset..));
        near_start
            .chain(text.split(":61:").skip(1))
            .any(values::resembles_entry)
    });
    suspect.map(|(_, line)| line)
}
