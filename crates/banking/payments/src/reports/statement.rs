//! Writes account statements. Entries are read page by page and streamed, never held in memory all at once.
//!
//! The closing balance comes from the ledger, and the statement fails if the entries do not add up to it.
//! That balance is read first and later entries are ignored, so concurrent bookings cannot cause a mismatch.

mod batch;
mod camt;
mod details;
mod period;
mod plain;
mod postings;
mod transaction;

pub use period::{PeriodError, StatementPeriod};

use crate::reports::iso20022::{SchemaGeneration, is_currency};
use camt::{CamtKind, CamtMessage, CamtWriter};
use details::PaymentDetails;
use jiff::tz::TimeZone;
use ledger::{AccountId, Balances, RowKind, TimestampNs, TransferFlags};
use payment_model::{
    AccountKind, AccountRef, EntryRow, PaymentsError, Progress, Stage, StatementPort, format_minor,
};
use std::collections::BTreeMap;
use std::io::Write;

/// The output format of a statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StatementFormat {
    /// camt.053.001.08.
    Camt053V08,
    /// camt.053.001.02, for older readers.
    Camt053V02,
    /// camt.052.001.08: may have pending entries.
    Camt052V08,
    /// camt.052.001.02: the same, for older readers.
    Camt052V02,
    /// One row per entry.
    Csv,
    /// A single JSON object.
    Json,
}

impl StatementFormat {
    /// Returns the format for a statement that includes pending entries. camt.053 allows only booked entries,
    /// so it is replaced by the matching version of camt.052.
    #[must_use]
    pub fn with_pending(self) -> Self {
        match self {
            Self::Camt053V08 => Self::Camt052V08,
            Self::Camt053V02 => Self::Camt052V02,
            other => other,
        }
    }

    fn camt_message(self) -> Option<CamtMessage> {
        let (kind, generation) = match self {
            Self::Camt053V08 => (CamtKind::Statement, SchemaGeneration::Modern),
            Self::Camt053V02 => (CamtKind::Statement, SchemaGeneration::V2009),
            Self::Camt052V08 => (CamtKind::Report, SchemaGeneration::Modern),
            Self::Camt052V02 => (CamtKind::Report, SchemaGeneration::V2009),
            Self::Csv | Self::Json => return None,
        };
        Some(CamtMessage { kind, generation })
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StatementRequest {
    pub account: AccountId,
    /// The account's external identifier. If `None`, its ledger id is used.
    pub identification: Option<AccountRef>,
    /// The currency of the account's ledger.
    pub currency: String,
    /// The scale of the account's ledger.
    pub scale: u8,
    /// The account holder's name.
    pub owner: Option<String>,
    /// The bank's BIC.
    pub servicer_bic: Option<String>,
    /// The start of the period, inclusive; at least 1.
    pub from: TimestampNs,
    /// The end of the period, inclusive.
    pub to: TimestampNs,
    /// The statement's creation time.
    pub created_at: TimestampNs,
    /// The message id, at most 35 characters. The statement's own id is derived from its content.
    pub message_id: String,
    /// Whether to list transfers that are still pending at the end of the period.
    pub with_pending: bool,
}

/// The direction of an entry, from the account holder's point of view.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    /// Money received.
    Credit,
    /// Money sent.
    Debit,
}

/// The number of entries written to a statement.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StatementSummary {
    /// Booked entries.
    pub booked_count: u64,
    /// Pending entries.
    pub pending_count: u64,
}

/// A balance with its sign.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct NetBalance {
    pub(crate) direction: Direction,
    pub(crate) minor_units: u128,
}

pub(crate) fn net_balance(balances: Balances) -> NetBalance {
    let (credits, debits) = (balances.credits_posted.0, balances.debits_posted.0);
    if credits >= debits {
        NetBalance {
            direction: Direction::Credit,
            minor_units: credits - debits,
        }
    } else {
        NetBalance {
            direction: Direction::Debit,
            minor_units: debits - credits,
        }
    }
}

/// One line of a statement.
pub(crate) struct Entry<'a> {
    pub(crate) row: &'a EntryRow,
    pub(crate) direction: Direction,
    pub(crate) is_booked: bool,
    pub(crate) details: PaymentDetails,
}

impl<'a> Entry<'a> {
    fn new(row: &'a EntryRow, direction: Direction, is_booked: bool) -> Self {
        Self {
            row,
            direction,
            is_booked,
            details: PaymentDetails::from_metadata(row.metadata.as_deref()),
        }
    }
}

/// The parts of a statement that are known before its entries.
pub(crate) struct StatementContext<'a> {
    pub(crate) request: &'a StatementRequest,
    /// Determines the date of each timestamp.
    pub(crate) zone: &'a TimeZone,
    /// Whether this is a clearing account.
    pub(crate) is_clearing: bool,
    pub(crate) opening_balances: Balances,
    pub(crate) closing_balances: Balances,
    /// The timestamp of the last entry included in the closing balance.
    pub(crate) last_entry_at: TimestampNs,
}

impl StatementContext<'_> {
    pub(crate) fn format_amount(&self, minor_units: u128) -> String {
        format_minor(minor_units, self.request.scale)
    }

    /// The sum of the credits in the period.
    pub(crate) fn total_credits(&self) -> u128 {
        self.closing_balances
            .credits_posted
            .0
            .saturating_sub(self.opening_balances.credits_posted.0)
    }

    /// The sum of the debits in the period.
    pub(crate) fn total_debits(&self) -> u128 {
        self.closing_balances
            .debits_posted
            .0
            .saturating_sub(self.opening_balances.debits_posted.0)
    }
}

/// Writes one statement format. It receives the context on creation, then each entry in order, and is then
/// finished.
pub(crate) trait StatementWriter {
    fn write_entry(&mut self, context: &StatementContext<'_>, entry: Entry<'_>) -> Result<(), PaymentsError>;
    fn finish(self: Box<Self>, context: &StatementContext<'_>) -> Result<(), PaymentsError>;
}

/// Writes a statement in UTC; see [`write_statement_in_zone`].
///
/// # Errors
/// See [`write_statement_in_zone`].
pub fn write_statement(
    port: &mut dyn StatementPort,
    request: &StatementRequest,
    format: StatementFormat,
    out: &mut dyn Write,
    progress: &mut dyn FnMut(Progress),
) -> Result<StatementSummary, PaymentsError> {
    write_statement_in_zone(&TimeZone::UTC, port, request, format, out, progress)
}

/// Writes a statement with dates and times in `zone`. With pending entries, camt.053 becomes camt.052 (see
/// [`StatementFormat::with_pending`]). An error can leave partial output, so write to a temporary file and
/// rename it.
///
/// # Errors
/// Fails if the account does not exist, a ledger request or a write fails, the format cannot represent an
/// amount, or the entries do not add up to the closing balance.
pub fn write_statement_in_zone(
    zone: &TimeZone,
    port: &mut dyn StatementPort,
    request: &StatementRequest,
    format: StatementFormat,
    out: &mut dyn Write,
    progress: &mut dyn FnMut(Progress),
) -> Result<StatementSummary, PaymentsError> {
    let format = if request.with_pending {
        format.with_pending()
    } else {
        format
    };
    validate_request(request, format)?;
    let Some(account) = port.account(request.account)? else {
        return Err(PaymentsError::Statement(format!(
            "account {} does not exist",
            request.account
        )));
    };
    let closing = port.balances_at(request.account, request.to)?;
    let opening_at = closing.timestamp.min(TimestampNs(request.from.0 - 1));
    let opening_balances = if opening_at.0 == 0 {
        Balances::default()
    } else {
        port.balances_at(request.account, opening_at)?.balances
    };
    let context = StatementContext {
        request,
        zone,
        is_clearing: account.user_data_32 == AccountKind::Clearing as u32,
        opening_balances,
        closing_balances: closing.balances,
        last_entry_at: closing.timestamp,
    };
    let mut writer: Box<dyn StatementWriter + '_> = match format.camt_message() {
        Some(message) => Box::new(CamtWriter::begin(out, &context, message)?),
        None if format == StatementFormat::Csv => Box::new(plain::CsvWriter::begin(out)?),
        None => Box::new(plain::JsonWriter::begin(out, &context)?),
    };
    let summary = write_entries(port, &context, writer.as_mut(), progress)?;
    writer.finish(&context)?;
    Ok(summary)
}

fn validate_request(request: &StatementRequest, format: StatementFormat) -> Result<(), PaymentsError> {
    let invalid = |text: &str| Err(PaymentsError::Statement(text.to_owned()));
    if request.from.0 == 0 || request.from > request.to {
        return invalid("the period is invalid: `from` must be at least 1 and not after `to`");
    }
    if format.camt_message().is_some() && !is_currency(&request.currency) {
        return invalid("camt requires a currency code of three letters; use CSV or JSON for this ledger");
    }
    Ok(())
}

fn write_entries(
    port: &mut dyn StatementPort,
    context: &StatementContext<'_>,
    writer: &mut dyn StatementWriter,
    progress: &mut dyn FnMut(Progress),
) -> Result<StatementSummary, PaymentsError> {
    let request = context.request;
    let mut summary = StatementSummary::default();
    let mut sums = Balances::default();
    let mut open_pending: BTreeMap<u128, EntryRow> = BTreeMap::new();
    let mut cursor = None;
    let mut postings = postings::Postings::default();
    let mut write = |complete: Vec<(EntryRow, Direction)>, is_booked| {
        for (row, direction) in &complete {
            writer.write_entry(context, Entry::new(row, *direction, is_booked))?;
        }
        Ok::<_, PaymentsError>(complete.len() as u64)
    };
    let mut has_more = context.last_entry_at >= request.from;
    while has_more {
        budget::reserve(0)?;
        let page = port.entries(request.account, request.from, context.last_entry_at, cursor)?;
        for row in page.rows {
            budget::checkpoint()?;
            if request.with_pending {
                track_pending(&mut open_pending, &row);
            }
            if let Some(direction) = posted_direction(request.account, &row)? {
                add_to_sums(&mut sums, direction, &row)?;
                summary.booked_count += write(postings.push(row, direction), true)?;
            }
        }
        if page.next_cursor.is_none() {
            summary.booked_count += write(postings.finish(), true)?;
        }
        progress(Progress {
            stage: Stage::Writing,
            done: summary.booked_count,
            total: 0,
        });
        // A cursor that does not advance would loop forever.
        if page.next_cursor.is_some() && page.next_cursor <= cursor {
            return Err(PaymentsError::InvalidResponse(
                "the cursor of an entry page does not advance".to_owned(),
            ));
        }
        cursor = page.next_cursor;
        has_more = cursor.is_some();
    }
    if sums.credits_posted.0 != context.total_credits() || sums.debits_posted.0 != context.total_debits() {
        let text = "the opening balance and the entries do not add up to the closing balance; a policy may hide some entries from you".to_owned();
        return Err(PaymentsError::Statement(text));
    }
    let mut pending_rows: Vec<EntryRow> = open_pending.into_values().collect();
    pending_rows.sort_by_key(|row| row.number);
    for row in pending_rows {
        budget::checkpoint()?;
        let direction = entry_direction(request.account, &row)?;
        summary.pending_count += write(postings.push(row, direction), false)?;
    }
    summary.pending_count += write(postings.finish(), false)?;
    Ok(summary)
}

/// Returns the direction of a row that posted an amount; `None` for pending, voided and expired transfers.
fn posted_direction(account: AccountId, row: &EntryRow) -> Result<Option<Direction>, PaymentsError> {
    let not_posted = TransferFlags::PENDING | TransferFlags::VOID_PENDING_TRANSFER;
    if row.kind != RowKind::Applied || row.transfer.flags.intersects(not_posted) {
        return Ok(None);
    }
    entry_direction(account, row).map(Some)
}

fn entry_direction(account: AccountId, row: &EntryRow) -> Result<Direction, PaymentsError> {
    if row.transfer.credit_account_id == account {
        Ok(Direction::Credit)
    } else if row.transfer.debit_account_id == account {
        Ok(Direction::Debit)
    } else {
        Err(PaymentsError::InvalidResponse(format!(
            "an entry does not belong to account {account}"
        )))
    }
}

fn add_to_sums(sums: &mut Balances, direction: Direction, row: &EntryRow) -> Result<(), PaymentsError> {
    let side = match direction {
        Direction::Credit => &mut sums.credits_posted,
        Direction::Debit => &mut sums.debits_posted,
    };
    let sum = side.0.checked_add(row.transfer.amount.0);
    side.0 =
        sum.ok_or_else(|| PaymentsError::InvalidResponse("the sum of the entries overflows".to_owned()))?;
    Ok(())
}

/// Tracks the pending transfers that have not been posted, voided or expired.
fn track_pending(open_pending: &mut BTreeMap<u128, EntryRow>, row: &EntryRow) {
    if row.kind == RowKind::Applied && row.transfer.flags.contains(TransferFlags::PENDING) {
        open_pending.insert(row.transfer.id.0, row.clone());
    } else if row.transfer.pending_id.0 != 0 {
        open_pending.remove(&row.transfer.pending_id.0);
    }
}
