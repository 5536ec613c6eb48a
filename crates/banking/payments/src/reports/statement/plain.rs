//! Writes statements as CSV and JSON. The columns and keys are described in
//! `docs/reference/payment-files.md`.

use super::details::Truncation;
use super::{Direction, Entry, StatementContext, StatementWriter, net_balance};
use ledger::{Balances, TimestampNs};
use payment_model::PaymentsError;
use payment_model::calendar::to_timestamp;
use std::borrow::Cow;
use std::io::Write;

/// Writes one row per entry, with the running balance.
pub(super) struct CsvWriter<'w> {
    out: csv::Writer<&'w mut dyn Write>,
    running_balances: Option<Balances>,
}

const COLUMNS: &[&str] = &[
    "timestamp",
    "status",
    "direction",
    "amount",
    "currency",
    "balance",
    "transfer_id",
    "code",
    "end_to_end_id",
    "other_name",
    "other_account",
    "remittance",
];

impl<'w> CsvWriter<'w> {
    pub(super) fn begin(out: &'w mut dyn Write) -> Result<Self, PaymentsError> {
        let mut out = csv::Writer::from_writer(out);
        out.write_record(COLUMNS).map_err(csv_write_error)?;
        Ok(Self {
            out,
            running_balances: None,
        })
    }
}

impl StatementWriter for CsvWriter<'_> {
    fn write_entry(&mut self, context: &StatementContext<'_>, entry: Entry<'_>) -> Result<(), PaymentsError> {
        let transfer = &entry.row.transfer;
        let running_balances = self.running_balances.get_or_insert(context.opening_balances);
        if entry.is_booked {
            let side = match entry.direction {
                Direction::Credit => &mut running_balances.credits_posted,
                Direction::Debit => &mut running_balances.debits_posted,
            };
            side.0 = side.0.saturating_add(transfer.amount.0);
        }
        let (name, account) = counterparty(&entry);
        let details = &entry.details;
        self.out
            .write_record([
                format_timestamp(context, transfer.timestamp).as_str(),
                status_name(&entry),
                direction_name(entry.direction),
                &context.format_amount(transfer.amount.0),
                &escape_formulas(&context.request.currency),
                &format_balance(context, *running_balances),
                &transfer.id.to_string(),
                &transfer.code.to_string(),
                &escape_formulas(details.end_to_end_id.as_deref().unwrap_or("")),
                &escape_formulas(name.unwrap_or("")),
                &escape_formulas(&account.unwrap_or_default()),
                &escape_formulas(&remittance_text(&entry)),
            ])
            .map_err(csv_write_error)
    }

    fn finish(mut self: Box<Self>, _: &StatementContext<'_>) -> Result<(), PaymentsError> {
        self.out.flush()?;
        Ok(())
    }
}

/// Joins the remittance lines, and appends a marker if some are missing.
fn remittance_text(entry: &Entry<'_>) -> String {
    let lines = entry.details.remittance.as_deref().unwrap_or("");
    let text = lines.replace('\n', " ");
    match entry.details.truncation {
        Truncation::Lines(lines) => format!("{text} [cut, lines missing or shortened: {lines}]"),
        Truncation::Complete | Truncation::Unknown => text,
    }
}

/// Prevents CSV formula injection through payers' text. A spreadsheet may split lines at a delimiter other
/// than the comma and then ignore the quotes, so an apostrophe is inserted before a formula at the start of
/// the text and after any such delimiter.
fn escape_formulas(text: &str) -> Cow<'_, str> {
    const FORMULA_PREFIXES: &[char] = &['=', '+', '-', '@', '＝', '＋', '－', '＠'];
    const SEPARATORS: &[char] = &[';', '|', '\t', '\r', '\n'];
    if !text.contains(FORMULA_PREFIXES) && !text.starts_with(['\t', '\r', '\n']) {
        return Cow::Borrowed(text);
    }
    let mut escaped = String::from(if text.starts_with(['\t', '\r', '\n']) {
        "'"
    } else {
        ""
    });
    for cell in text.split_inclusive(SEPARATORS) {
        if cell
            .trim_start_matches(|c: char| c.is_whitespace() || c == '"')
            .starts_with(FORMULA_PREFIXES)
        {
            escaped.push('\'');
        }
        escaped.push_str(cell);
    }
    Cow::Owned(escaped)
}

/// Writes a single JSON object, streaming its entries.
pub(super) struct JsonWriter<'w> {
    out: &'w mut dyn Write,
    is_first_entry: bool,
}

impl<'w> JsonWriter<'w> {
    pub(super) fn begin(
        out: &'w mut dyn Write,
        context: &StatementContext<'_>,
    ) -> Result<Self, PaymentsError> {
        let request = context.request;
        let header = serde_json::json!({
            "account_id": request.account.to_string(),
            "account": request.identification.as_ref().map(ToString::to_string),
            "owner": request.owner,
            "currency": request.currency,
            "scale": request.scale,
            "from": format_timestamp(context, request.from),
            "to": format_timestamp(context, request.to),
            "created": format_timestamp(context, request.created_at),
            "opening_balance": format_balance(context, context.opening_balances),
            "closing_balance": format_balance(context, context.closing_balances),
            "total_credits": context.format_amount(context.total_credits()),
            "total_debits": context.format_amount(context.total_debits()),
        })
        .to_string();
        // Drop the header's closing brace, so that the entries can follow.
        out.write_all(&header.as_bytes()[..header.len() - 1])?;
        out.write_all(b",\"entries\":[")?;
        Ok(Self {
            out,
            is_first_entry: true,
        })
    }
}

impl StatementWriter for JsonWriter<'_> {
    fn write_entry(&mut self, context: &StatementContext<'_>, entry: Entry<'_>) -> Result<(), PaymentsError> {
        let transfer = &entry.row.transfer;
        let (name, account) = counterparty(&entry);
        let details = &entry.details;
        let references: Vec<_> = details
            .references
            .iter()
            .map(|reference| serde_json::json!({ "reference": reference.text, "type": reference.kind, "issuer": reference.issuer }))
            .collect();
        let line = serde_json::json!({
            "timestamp": format_timestamp(context, transfer.timestamp),
            "status": status_name(&entry),
            "direction": direction_name(entry.direction),
            "amount": context.format_amount(transfer.amount.0),
            "transfer_id": transfer.id.to_string(),
            "code": transfer.code.0,
            "end_to_end_id": details.end_to_end_id,
            "other_name": name,
            "other_account": account,
            "remittance": details.remittance,
            "remittance_omitted": match details.truncation {
                Truncation::Complete => Some(0),
                Truncation::Lines(lines) => Some(lines),
                Truncation::Unknown => None,
            },
            "references": references,
            "purpose": details.purpose,
        });
        if !self.is_first_entry {
            self.out.write_all(b",")?;
        }
        self.is_first_entry = false;
        writeln!(self.out)?;
        self.out.write_all(line.to_string().as_bytes())?;
        Ok(())
    }

    fn finish(self: Box<Self>, _: &StatementContext<'_>) -> Result<(), PaymentsError> {
        self.out.write_all(b"\n]}\n")?;
        self.out.flush()?;
        Ok(())
    }
}

/// Returns the counterparty's name and account.
fn counterparty<'a>(entry: &'a Entry<'_>) -> (Option<&'a str>, Option<Cow<'a, str>>) {
    let side = match entry.direction {
        Direction::Credit => &entry.details.debtor,
        Direction::Debit => &entry.details.creditor,
    };
    (side.name.as_deref(), side.account_text())
}

fn status_name(entry: &Entry<'_>) -> &'static str {
    if entry.is_booked { "booked" } else { "pending" }
}

fn direction_name(direction: Direction) -> &'static str {
    match direction {
        Direction::Credit => "credit",
        Direction::Debit => "debit",
    }
}

/// Formats a balance as a decimal, negative when overdrawn.
fn format_balance(context: &StatementContext<'_>, balances: Balances) -> String {
    let net = net_balance(balances);
    let sign = if net.direction == Direction::Debit {
        "-"
    } else {
        ""
    };
    format!("{sign}{}", context.format_amount(net.minor_units))
}

/// Formats a timestamp as RFC 3339 with nanosecond precision, so that it can be used in an exact query.
fn format_timestamp(context: &StatementContext<'_>, at: TimestampNs) -> String {
    let at = to_timestamp(at);
    let offset = context.zone.to_offset(at).seconds();
    if offset == 0 || offset % 60 != 0 {
        return format!("{at:.9}");
    }
    let zoned = at.to_zoned_datetime(context.zone.clone());
    zoned.strftime("%Y-%m-%dT%H:%M:%S.%9f%:z").to_string()
}

fn csv_write_error(error: csv::Error) -> PaymentsError {
    match error.into_kind() {
        csv::ErrorKind::Io(error) => PaymentsError::Write(error),
        other => PaymentsError::Write(std::io::Error::other(format!("{other:?}"))),
    }
}
