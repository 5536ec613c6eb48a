//! Reads camt.053 and camt.054 in versions 001.02 to 001.13.
//!
//! Elements are found by their local names, so that national namespaces and envelopes need no special cases.
//! Whatever decides an amount or a date must be valid. Other elements are optional.

mod detail;

use crate::error::quote;
use crate::input::ItemCount;
use crate::memory;
use crate::references::reference;
use crate::statement::{bank_date, join_words};
use crate::{Amount, Balance, Entry, Format, Statement, StatementError};
use bank_files::xml::{Cursor, Tag};
use detail::{StatedDetail, read_detail};
use jiff::civil::Date;
use payment_model::{LocatedError, PaymentsError};
use text_input::TextReader;

type XmlResult<T = ()> = Result<T, PaymentsError>;

/// The limit on each kind of repeated element that is kept until its parent ends.
const REPEATS_MAX: usize = 100_000;

/// Appends the statements of a document. The first may be a further page of the last one in `statements`.
pub(crate) fn read(
    text: TextReader<'_>,
    statements: &mut Vec<Statement>,
    items: &mut ItemCount,
) -> Result<(), StatementError> {
    let mut cursor = Cursor::new(text);
    cursor.skip_stray_text();
    let mut reader = Reader {
        statements,
        items,
        has_statement: false,
        other_message: None,
    };
    let outcome = reader.search(&mut cursor);
    reader.items.check_room(0)?;
    outcome.map_err(StatementError::from_payments)?;
    if !reader.has_statement {
        let content = reader.other_message.unwrap_or("no statement or notification");
        return Err(StatementError::UnknownFormat(format!(
            "the XML file contains {content}"
        )));
    }
    Ok(())
}

struct Reader<'a> {
    statements: &'a mut Vec<Statement>,
    items: &'a mut ItemCount,
    has_statement: bool,
    /// A message that users mistake for a statement, if the file has one.
    other_message: Option<&'static str>,
}

#[derive(Clone, Copy, Default)]
struct Pagination {
    page: Option<u64>,
    has_more: bool,
}

impl Reader<'_> {
    /// Finds the messages at any depth. The cursor limits the depth of the recursion.
    fn search(&mut self, cursor: &mut Cursor<'_>) -> XmlResult {
        cursor.visit_children(|cursor, tag| {
            match tag.name() {
                "BkToCstmrStmt" | "BkToCstmrDbtCdtNtfctn" => self.read_message(cursor, tag)?,
                "BkToCstmrAcctRpt" => self.other_message = Some("an intraday report (camt.052)"),
                "CstmrCdtTrfInitn" => self.other_message = Some("payment orders (pain.001)"),
                _ => self.search(cursor)?,
            }
            Ok(())
        })
    }

    fn count_item(&mut self, cursor: &mut Cursor<'_>) -> XmlResult {
        self.items
            .add()
            .map_err(|error| cursor.content_error(error.to_string()))
    }

    fn read_message(&mut self, cursor: &mut Cursor<'_>, tag: &Tag) -> XmlResult {
        let is_notification = tag.name() == "BkToCstmrDbtCdtNtfctn";
        let prefix = if is_notification {
            "camt.054.001."
        } else {
            "camt.053.001."
        };
        let version = cursor
            .namespace_of(tag)
            .and_then(|namespace| namespace.split_once(prefix)?.1.get(..2)?.parse().ok());
        let mut pagination = Pagination::default();
        let mut count = 0;
        cursor.visit_children(|cursor, tag| match tag.name() {
            "GrpHdr" => visit_path(cursor, &["MsgPgntn"], &mut |cursor, _| {
                read_pagination(cursor, &mut pagination)
            }),
            "Stmt" | "Ntfctn" => {
                count += 1;
                self.has_statement = true;
                cursor.append_index_to_path(count);
                let mut statement = self.read_statement(cursor, Format::Camt053 { version }, pagination)?;
                statement.is_notification = is_notification;
                match self.statements.last_mut() {
                    Some(previous) if continues(previous, &statement) => {
                        previous.page = statement.page;
                        previous.closing = statement.closing;
                        memory::extend(&mut previous.entries, statement.entries).map_err(stopped)?;
                    }
                    _ => memory::push(self.statements, statement).map_err(stopped)?,
                }
                Ok(())
            }
            _ => Ok(()),
        })
    }

    fn read_statement(
        &mut self,
        cursor: &mut Cursor<'_>,
        format: Format,
        mut pagination: Pagination,
    ) -> XmlResult<Statement> {
        self.count_item(cursor)?;
        let mut statement = Statement::new(format);
        let mut balances = Vec::new();
        let mut legal_sequence = None;
        cursor.visit_children(|cursor, tag| {
            match tag.name() {
                "Id" => statement.id = cursor.read_text()?,
                "CreDtTm" => statement.created = parse_time(&cursor.read_text()?),
                "ElctrncSeqNb" => statement.sequence = cursor.read_text()?.parse().ok(),
                "LglSeqNb" => legal_sequence = cursor.read_text()?.parse().ok(),
                "StmtPgntn" | "NtfctnPgntn" => read_pagination(cursor, &mut pagination)?,
                "FrToDt" => {
                    statement.first_day = text_at(cursor, &["FrDtTm"])?.as_deref().and_then(parse_date)
                }
                "Acct" => read_account(cursor, &mut statement)?,
                "Bal" => balances.extend(read_balance(cursor)?),
                "Ntry" => {
                    cursor.append_index_to_path(statement.entries.len() + 1);
                    let entry = self.read_entry(cursor, &statement.account)?;
                    memory::push(&mut statement.entries, entry).map_err(stopped)?;
                }
                _ => {}
            }
            limit_repeats(cursor, balances.len())
        })?;
        statement.entries.shrink_to_fit();
        statement.sequence = statement.sequence.or(legal_sequence);
        statement.page = pagination.page;
        choose_balances(&mut statement, &balances, pagination);
        let currency = statement.currencies().next().map(str::to_owned);
        Ok(Statement {
            currency,
            ..statement
        })
    }

    fn read_entry(&mut self, cursor: &mut Cursor<'_>, own_account: &str) -> XmlResult<Entry> {
        self.count_item(cursor)?;
        let mut entry = Entry::default();
        let mut amount = SignedAmount::default();
        let mut waiting: Vec<StatedDetail> = Vec::new();
        let mut detail_batch_id: Option<String> = None;
        let mut batch_ids = Vec::new();
        cursor.visit_children(|cursor, tag| {
            match tag.name() {
                "Amt" | "CdtDbtInd" => amount.read_part(cursor, tag)?,
                "RvslInd" => entry.is_reversal = is_true(&cursor.read_text()?),
                "Sts" => {
                    let status = cursor.read_text_or_child(&["Cd", "Prtry"])?;
                    entry.is_pending = matches!(status.as_str(), "PDNG" | "INFO" | "FUTR");
                }
                "BookgDt" => entry.booking_date = read_date(cursor)?,
                "ValDt" => entry.value_date = read_date(cursor)?,
                "AcctSvcrRef" => entry.bank_reference = reference(&cursor.read_text()?),
                "AddtlNtryInf" => entry.description = join_words([cursor.read_text()?.as_str()]),
                "NtryDtls" => cursor.visit_children(|cursor, tag| {
                    match tag.name() {
                        "Btch" => batch_ids.extend(text_at(cursor, &["PmtInfId"])?),
                        "TxDtls" => {
                            self.count_item(cursor)?;
                            let mut stated = read_detail(cursor)?;
                            detail_batch_id = stated.batch_id.take();
                            // The schema puts the amount first, so even a large batch is compacted as it is read.
                            match (&amount.stated, amount.is_debit) {
                                (Some(total), Some(is_debit)) if waiting.is_empty() => {
                                    if entry.details.is_empty() {
                                        entry.currency.clone_from(&total.currency);
                                    }
                                    stated.add_to(&mut entry, is_debit, own_account)?;
                                }
                                _ => waiting.push(stated),
                            }
                        }
                        _ => {}
                    }
                    limit_repeats(cursor, waiting.len().max(batch_ids.len()))
                })?,
                _ => {}
            }
            Ok(())
        })?;
        let is_debit = amount.is_debit == Some(true);
        (entry.amount, entry.currency) = amount.finish(cursor)?;
        for stated in waiting {
            stated.add_to(&mut entry, is_debit, own_account)?;
        }
        entry.details.shrink_to_fit();
        if let ([], [only]) = (&batch_ids[..], &entry.details[..])
            && only.end_to_end_id.is_none()
        {
            batch_ids.extend(detail_batch_id);
        }
        if let [id] = &batch_ids[..] {
            entry.batch_id = reference(id);
        }
        Ok(entry)
    }
}

/// Whether `next` is a further page of `previous` that cannot stand alone. Some banks state the balances on
/// the first and the last page only, and others repeat those of the whole statement on every page.
fn continues(previous: &Statement, next: &Statement) -> bool {
    let is_next_page = previous.page.is_some_and(|page| page.checked_add(1) == next.page)
        && (&previous.id, &previous.account) == (&next.id, &next.account);
    let has_no_balance_between = previous.closing.is_none() && next.opening.is_none();
    let repeats_balances = (&previous.opening, &previous.closing) == (&next.opening, &next.closing);
    // Each page of a notification stands alone, so that it is the same in whichever file it arrives.
    let is_notification = previous.is_notification || next.is_notification;
    is_next_page && !is_notification && (has_no_balance_between || repeats_balances)
}

fn stopped(refusal: budget::Refusal) -> PaymentsError {
    PaymentsError::Content(LocatedError::new(0, "", refusal.to_string()))
}

fn limit_repeats(cursor: &mut Cursor<'_>, count: usize) -> XmlResult {
    if count > REPEATS_MAX {
        return Err(cursor.content_error(format!("an element occurs more than {REPEATS_MAX} times")));
    }
    Ok(())
}

fn read_pagination(cursor: &mut Cursor<'_>, pagination: &mut Pagination) -> XmlResult {
    cursor.visit_children(|cursor, tag| {
        match tag.name() {
            "PgNb" => pagination.page = cursor.read_text()?.parse().ok(),
            "LastPgInd" => pagination.has_more = !is_true(&cursor.read_text()?),
            _ => {}
        }
        Ok(())
    })
}

fn read_account(cursor: &mut Cursor<'_>, statement: &mut Statement) -> XmlResult {
    cursor.visit_children(|cursor, tag| match tag.name() {
        "Id" => read_account_id(cursor).map(|id| statement.account = id.unwrap_or_default()),
        "Ccy" => cursor
            .read_text()
            .map(|code| statement.currency = currency_code(&code)),
        _ => Ok(()),
    })
}

fn read_account_id(cursor: &mut Cursor<'_>) -> XmlResult<Option<String>> {
    let mut id = None;
    cursor.visit_children(|cursor, tag| {
        match tag.name() {
            "IBAN" => id = Some(cursor.read_text()?),
            "Othr" => id = text_at(cursor, &["Id"])?,
            _ => {}
        }
        Ok(())
    })?;
    Ok(id)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum BalanceType {
    Opening,
    PreviousClosing,
    Interim,
    Closing,
}

/// Reads a balance, unless it is of a type that says nothing about booked entries.
fn read_balance(cursor: &mut Cursor<'_>) -> XmlResult<Option<(BalanceType, Balance)>> {
    let (mut code, mut is_intermediate, mut date) = (String::new(), false, None);
    let mut amount = SignedAmount::default();
    cursor.visit_children(|cursor, tag| match tag.name() {
        "Tp" => cursor.visit_children(|cursor, tag| {
            match tag.name() {
                "CdOrPrtry" | "Cd" => code = cursor.read_text_or_child(&["Cd", "Prtry"])?,
                "SubTp" => is_intermediate = text_at(cursor, &["Cd"])?.as_deref() == Some("INTM"),
                _ => {}
            }
            Ok(())
        }),
        "Amt" | "CdtDbtInd" => amount.read_part(cursor, tag),
        "Dt" => read_date(cursor).map(|found| date = found),
        _ => Ok(()),
    })?;
    let kind = match code.as_str() {
        "OPBD" => BalanceType::Opening,
        "PRCD" => BalanceType::PreviousClosing,
        "ITBD" => BalanceType::Interim,
        "CLBD" => BalanceType::Closing,
        _ => return Ok(None),
    };
    let (amount, currency) = amount.finish(cursor)?;
    let is_intermediate = is_intermediate || kind == BalanceType::Interim;
    Ok(Some((
        kind,
        Balance {
            amount,
            currency,
            date,
            is_intermediate,
        },
    )))
}

/// Picks the two balances that enclose the entries. The balances of a page take precedence over those of the
/// whole statement.
fn choose_balances(statement: &mut Statement, balances: &[(BalanceType, Balance)], pagination: Pagination) {
    let of_type = |wanted| {
        let found = balances.iter().filter(move |(kind, _)| *kind == wanted);
        found.map(|(_, balance)| balance)
    };
    let best = |wanted| of_type(wanted).min_by_key(|balance| !balance.is_intermediate);
    let (opening, previous) = (best(BalanceType::Opening), best(BalanceType::PreviousClosing));
    let mut interim = of_type(BalanceType::Interim);
    let page_opening = (pagination.page > Some(1)).then(|| interim.next()).flatten();
    let page_closing = pagination.has_more.then(|| interim.next_back()).flatten();
    statement.opening = page_opening.or(opening).or(previous).cloned();
    statement.closing = page_closing.or(best(BalanceType::Closing)).cloned();
    statement.first_day = statement
        .first_day
        .or_else(|| opening?.date)
        .or_else(|| previous?.date?.tomorrow().ok());
}

/// An `Amt` element, whose direction is in a sibling.
struct StatedAmount {
    magnitude: Amount,
    currency: Option<String>,
    has_minus: bool,
}

fn read_amount(cursor: &mut Cursor<'_>, tag: &Tag) -> XmlResult<Option<StatedAmount>> {
    let currency = tag.attribute("Ccy").as_deref().and_then(currency_code);
    let text = cursor.read_text()?;
    let digits = text.strip_prefix('-');
    match Amount::parse(digits.unwrap_or(&text)) {
        Some(magnitude) => Ok(Some(StatedAmount {
            magnitude,
            currency,
            has_minus: digits.is_some(),
        })),
        None if text.is_empty() => Ok(None),
        None => Err(cursor.content_error(format!("{} is not a valid amount", quote(&text)))),
    }
}

fn read_is_debit(cursor: &mut Cursor<'_>) -> XmlResult<bool> {
    match cursor.read_text()?.as_str() {
        "DBIT" => Ok(true),
        "CRDT" => Ok(false),
        other => Err(cursor.content_error(format!("CdtDbtInd is {}, not CRDT or DBIT", quote(other)))),
    }
}

/// The mandatory amount and direction of a balance or an entry.
#[derive(Default)]
struct SignedAmount {
    stated: Option<StatedAmount>,
    is_debit: Option<bool>,
}

impl SignedAmount {
    fn read_part(&mut self, cursor: &mut Cursor<'_>, tag: &Tag) -> XmlResult {
        match tag.name() {
            "Amt" if self.stated.is_none() => self.stated = read_amount(cursor, tag)?,
            "CdtDbtInd" if self.is_debit.is_none() => self.is_debit = Some(read_is_debit(cursor)?),
            _ => return Err(cursor.content_error("occurs twice")),
        }
        Ok(())
    }

    fn finish(self, cursor: &mut Cursor<'_>) -> XmlResult<(Amount, Option<String>)> {
        let problem = match (self.stated, self.is_debit) {
            (None, _) => "has no Amt",
            (_, None) => "has no CdtDbtInd",
            (Some(stated), Some(false)) if stated.has_minus => "is a credit with a negative amount",
            (Some(stated), Some(is_debit)) => {
                return Ok((stated.magnitude.negated_if(is_debit), stated.currency));
            }
        };
        Err(cursor.content_error(format!("the entry or balance that ends here {problem}")))
    }
}

/// Reads a choice of `Dt` and `DtTm`. The day of a time is the bank's local day, as it is written.
fn read_date(cursor: &mut Cursor<'_>) -> XmlResult<Option<Date>> {
    let mut date = None;
    cursor.visit_children(|cursor, tag| {
        if matches!(tag.name(), "Dt" | "DtTm") {
            let text = cursor.read_text()?;
            date = parse_date(&text);
            if date.is_none() && !text.is_empty() {
                return Err(cursor.content_error(format!("{} is not a valid date", quote(&text))));
            }
        }
        Ok(())
    })?;
    Ok(date)
}

fn parse_time(text: &str) -> Option<jiff::Timestamp> {
    text.parse().ok().or_else(|| format!("{text}Z").parse().ok())
}

fn parse_date(text: &str) -> Option<Date> {
    let mut parts = text.get(..10)?.split('-');
    let year = parts.next().filter(|year| year.len() == 4)?.parse().ok()?;
    bank_date(year, parts.next()?.parse().ok()?, parts.next()?.parse().ok()?)
}

/// Visits the descendants of the open element that are at the end of `path`.
fn visit_path(
    cursor: &mut Cursor<'_>,
    path: &[&str],
    visit: &mut dyn FnMut(&mut Cursor<'_>, &Tag) -> XmlResult,
) -> XmlResult {
    cursor.visit_children(|cursor, tag| match path {
        [last] if *last == tag.name() => visit(cursor, tag),
        [first, rest @ ..] if *first == tag.name() => visit_path(cursor, rest, visit),
        _ => Ok(()),
    })
}

fn text_at(cursor: &mut Cursor<'_>, path: &[&str]) -> XmlResult<Option<String>> {
    let mut found = None;
    visit_path(cursor, path, &mut |cursor, _| {
        cursor.read_text().map(|text| found = Some(text))
    })?;
    Ok(found)
}

fn currency_code(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| text.to_ascii_uppercase())
}

fn is_true(text: &str) -> bool {
    text == "1" || text.eq_ignore_ascii_case("true") || text.eq_ignore_ascii_case("yes")
}
