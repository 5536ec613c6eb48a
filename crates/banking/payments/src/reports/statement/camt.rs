//! Writes `camt.053` statements (booked entries only) and `camt.052` reports (which may include pending
//! entries), in versions 001.08 and 001.02.

use super::batch::BatchEntry;
use super::{Direction, Entry, StatementContext, StatementWriter, net_balance, transaction};
use crate::reports::iso20022::{
    AccountNumber, NAME_CHARS_MAX, OtherAccount, SchemaGeneration, base36, date_in_zone, fits_decimal_limits,
    required_identifier, write_account, write_agent,
};
use crate::reports::xml_writer::XmlWriter;
use ledger::{Balances, Code, RowNumber, TimestampNs, TransferId};
use payment_model::calendar::format_date_time;
use payment_model::{AccountRef, PaymentsError, format_minor, iso_currency};
use std::io::{self, Write};

/// The maximum length of an account number in camt.
const ACCOUNT_CHARS_MAX: usize = 34;

/// The same account, period and entries always give the same id, so that accounting software can detect a
/// statement that it has already imported.
fn statement_id(context: &StatementContext<'_>) -> String {
    let request = context.request;
    let parts = [
        request.account.0,
        request.from.0.into(),
        date_number(context, request.to).into(),
        context.last_entry_at.0.into(),
    ];
    let hash = payment_model::ids::sha256_hex(format!("{parts:?} {}", request.with_pending).as_bytes());
    format!("{}-{}", date_number(context, request.to), &hash[..24])
}

fn date_number(context: &StatementContext<'_>, at: TimestampNs) -> u32 {
    payment_model::calendar::encode_date(date_in_zone(at, context.zone))
}

/// Returns the sequence number of a statement for one whole day: the days since 1970, so that consecutive
/// days get consecutive numbers. Other periods have none.
fn sequence_number(context: &StatementContext<'_>) -> Option<i64> {
    let (from, to) = (context.request.from, context.request.to);
    let day = |at: u64| date_in_zone(TimestampNs(at), context.zone);
    let is_whole_day =
        day(from.0) == day(to.0) && day(from.0 - 1) != day(from.0) && day(to.0.checked_add(1)?) != day(to.0);
    is_whole_day.then(|| {
        day(from.0)
            .duration_since(jiff::civil::date(1970, 1, 1))
            .as_hours()
            / 24
    })
}

/// The message type and version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct CamtMessage {
    pub(super) kind: CamtKind,
    pub(super) generation: SchemaGeneration,
}

/// The message type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CamtKind {
    /// camt.053.
    Statement,
    /// camt.052.
    Report,
}

impl CamtMessage {
    fn name(self) -> &'static str {
        match self.kind {
            CamtKind::Statement => "camt.053",
            CamtKind::Report => "camt.052",
        }
    }

    /// The element names of the message and of the single statement in it.
    fn element_names(self) -> [&'static str; 2] {
        match self.kind {
            CamtKind::Statement => ["BkToCstmrStmt", "Stmt"],
            CamtKind::Report => ["BkToCstmrAcctRpt", "Rpt"],
        }
    }

    /// The type code of the closing balance. A report has an interim balance, which may still change that
    /// day.
    fn closing_balance_code(self) -> &'static str {
        match self.kind {
            CamtKind::Statement => "CLBD",
            CamtKind::Report => "ITBD",
        }
    }

    fn namespace(self) -> String {
        let version = match self.generation {
            SchemaGeneration::V2009 => 2,
            SchemaGeneration::Modern => 8,
        };
        format!("urn:iso:std:iso:20022:tech:xsd:{}.001.{version:02}", self.name())
    }

    /// Formats an amount with the currency's ISO 4217 decimals, regardless of the ledger's scale. An amount
    /// that does not fit is an error, because an invalid statement is worse than none.
    fn format_amount(
        self,
        context: &StatementContext<'_>,
        minor_units: u128,
    ) -> Result<String, PaymentsError> {
        let (scale, code) = (context.request.scale, &context.request.currency);
        let iso_decimals = iso_currency(code).map(|currency| currency.minor_units);
        let text = format_with_decimals(minor_units, scale, iso_decimals.unwrap_or(scale.min(5)));
        if let Some(text) = text.as_ref().filter(|text| fits_decimal_limits(text, 5)) {
            return Ok(text.clone());
        }
        let (name, exact_amount) = (self.name(), context.format_amount(minor_units));
        let reason = match (text, iso_decimals) {
            (Some(_), _) => format!("{name} allows amounts of at most 18 digits"),
            (None, Some(decimals)) => {
                format!("{name} requires {code} with the {decimals} decimals defined by ISO 4217")
            }
            (None, None) => format!("{name} allows at most 5 decimals"),
        };
        Err(PaymentsError::Statement(format!(
            "{reason}, but the statement contains {exact_amount}; use CSV or JSON for this account"
        )))
    }
}

/// Formats minor units at `scale` with the given number of decimals. Returns `None` if that would lose
/// precision.
fn format_with_decimals(minor_units: u128, scale: u8, decimals: u8) -> Option<String> {
    if minor_units == 0 || scale <= decimals {
        let digits = format_minor(minor_units, scale.min(decimals));
        let point = if scale == 0 && decimals > 0 { "." } else { "" };
        let zeros = "0".repeat(usize::from(decimals - scale.min(decimals)));
        return Some(format!("{digits}{point}{zeros}"));
    }
    let factor = 10u128.checked_pow(u32::from(scale - decimals))?;
    minor_units
        .is_multiple_of(factor)
        .then(|| format_minor(minor_units / factor, decimals))
}

/// The fields common to single and batch entries.
struct EntryHeader {
    row_number: RowNumber,
    transfer_id: TransferId,
    minor_units: u128,
    direction: Direction,
    is_booked: bool,
    timestamp: TimestampNs,
    code: Option<Code>,
}

pub(super) struct CamtWriter<'w> {
    xml: XmlWriter<&'w mut dyn Write>,
    message: CamtMessage,
    /// The current batch, which further payments may still join.
    open_batch: Option<BatchEntry>,
}

impl<'w> CamtWriter<'w> {
    pub(super) fn begin(
        out: &'w mut dyn Write,
        context: &StatementContext<'_>,
        message: CamtMessage,
    ) -> Result<Self, PaymentsError> {
        let (request, zone) = (context.request, context.zone);
        let mut xml = XmlWriter::new_document(out, &message.namespace())?;
        let [message_element, statement_element] = message.element_names();
        let id = statement_id(context);
        xml.open(message_element);
        xml.open("GrpHdr");
        xml.write_leaf("MsgId", &required_identifier(&request.message_id))?;
        xml.write_leaf("CreDtTm", &format_date_time(request.created_at, zone))?;
        xml.close()?;
        xml.open(statement_element);
        xml.write_leaf("Id", &id)?;
        if let Some(number) = sequence_number(context) {
            xml.write_leaf("ElctrncSeqNb", &number.to_string())?;
        }
        xml.write_leaf("CreDtTm", &format_date_time(request.created_at, zone))?;
        xml.open("FrToDt");
        xml.write_leaf("FrDtTm", &format_date_time(request.from, zone))?;
        xml.write_leaf("ToDtTm", &format_date_time(request.to, zone))?;
        xml.close()?;
        let mut writer = Self {
            xml,
            message,
            open_batch: None,
        };
        writer.write_account(context)?;
        writer.write_balance(context, "OPBD", context.opening_balances, request.from)?;
        writer.write_balance(
            context,
            message.closing_balance_code(),
            context.closing_balances,
            request.to,
        )?;
        writer.write_summary(context)?;
        Ok(writer)
    }

    fn write_account(&mut self, context: &StatementContext<'_>) -> io::Result<()> {
        let request = context.request;
        let other_account = |id: &str, scheme: &str| {
            AccountNumber::Other(OtherAccount {
                id: id.to_owned(),
                scheme: Some(scheme.to_owned()).filter(|scheme| !scheme.is_empty()),
            })
        };
        let number = match &request.identification {
            Some(AccountRef::Iban(iban)) => AccountNumber::Iban(iban.clone()),
            Some(AccountRef::Other { id, scheme }) if !id.trim().is_empty() => other_account(id, scheme),
            _ => match request.account.to_string() {
                decimal if decimal.len() <= ACCOUNT_CHARS_MAX => other_account(&decimal, ""),
                _ => other_account(&base36(request.account.0), ""),
            },
        };
        self.xml.open("Acct");
        write_account(&mut self.xml, &number, Some(&request.currency), None)?;
        self.xml.open("Ownr");
        let owner = request.owner.as_deref().unwrap_or("");
        self.xml.write_text("Nm", owner, NAME_CHARS_MAX)?;
        self.xml.close()?;
        let servicer = request.servicer_bic.as_deref().unwrap_or("");
        write_agent(&mut self.xml, "Svcr", servicer, self.message.generation)?;
        self.xml.close()
    }

    fn write_balance(
        &mut self,
        context: &StatementContext<'_>,
        type_code: &str,
        balances: Balances,
        at: TimestampNs,
    ) -> Result<(), PaymentsError> {
        let net = net_balance(balances);
        let amount = self.message.format_amount(context, net.minor_units)?;
        self.xml.open("Bal");
        self.xml.write_nested(&["Tp", "CdOrPrtry", "Cd"], type_code)?;
        self.xml.write_amount("Amt", &context.request.currency, &amount)?;
        self.xml
            .write_leaf("CdtDbtInd", credit_debit_indicator(net.direction))?;
        self.xml
            .write_nested(&["Dt", "DtTm"], &format_date_time(at, context.zone))?;
        self.xml.close()?;
        Ok(())
    }

    /// Writes the credit and debit sums, which are known in advance as differences of balances. Counts are
    /// not known in advance, and neither are the pending sums that a report would have to include.
    fn write_summary(&mut self, context: &StatementContext<'_>) -> Result<(), PaymentsError> {
        if context.request.with_pending {
            return Ok(());
        }
        let credits = self.message.format_amount(context, context.total_credits())?;
        let debits = self.message.format_amount(context, context.total_debits())?;
        self.xml.open("TxsSummry");
        self.xml.write_nested(&["TtlCdtNtries", "Sum"], &credits)?;
        self.xml.write_nested(&["TtlDbtNtries", "Sum"], &debits)?;
        self.xml.close()?;
        Ok(())
    }

    /// Opens an entry and writes the fields that precede its details. Returns the formatted amount.
    fn begin_entry(
        &mut self,
        context: &StatementContext<'_>,
        header: &EntryHeader,
    ) -> Result<String, PaymentsError> {
        let amount = self.message.format_amount(context, header.minor_units)?;
        let status = if header.is_booked { "BOOK" } else { "PDNG" };
        let xml = &mut self.xml;
        xml.open("Ntry");
        xml.write_leaf("NtryRef", &header.row_number.to_string())?;
        xml.write_amount("Amt", &context.request.currency, &amount)?;
        xml.write_leaf("CdtDbtInd", credit_debit_indicator(header.direction))?;
        match self.message.generation {
            SchemaGeneration::V2009 => xml.write_leaf("Sts", status)?,
            SchemaGeneration::Modern => xml.write_nested(&["Sts", "Cd"], status)?,
        }
        if header.is_booked {
            xml.write_nested(
                &["BookgDt", "DtTm"],
                &format_date_time(header.timestamp, context.zone),
            )?;
        }
        xml.write_nested(
            &["ValDt", "Dt"],
            &date_in_zone(header.timestamp, context.zone).to_string(),
        )?;
        xml.write_leaf("AcctSvcrRef", &base36(header.transfer_id.0))?;
        xml.open("BkTxCd");
        xml.open("Domn");
        xml.write_leaf("Cd", "PMNT")?;
        xml.open("Fmly");
        let family = match header.direction {
            Direction::Credit => "RCDT",
            Direction::Debit => "ICDT",
        };
        xml.write_leaf("Cd", family)?;
        xml.write_leaf("SubFmlyCd", "NTAV")?;
        xml.close()?;
        xml.close()?;
        if let Some(code) = header.code {
            xml.write_nested(&["Prtry", "Cd"], &code.to_string())?;
        }
        xml.close()?;
        Ok(amount)
    }

    fn write_payment(
        &mut self,
        context: &StatementContext<'_>,
        entry: &Entry<'_>,
    ) -> Result<(), PaymentsError> {
        let (transfer, currency) = (&entry.row.transfer, &context.request.currency);
        let header = EntryHeader {
            row_number: entry.row.number,
            transfer_id: transfer.id,
            minor_units: transfer.amount.0,
            direction: entry.direction,
            is_booked: entry.is_booked,
            timestamp: transfer.timestamp,
            code: Some(transfer.code),
        };
        let amount = self.begin_entry(context, &header)?;
        let generation = self.message.generation;
        let xml = &mut self.xml;
        xml.open("NtryDtls");
        xml.open("TxDtls");
        transaction::write_references(xml, entry, generation)?;
        if generation == SchemaGeneration::Modern {
            xml.write_amount("Amt", currency, &amount)?;
            xml.write_leaf("CdtDbtInd", credit_debit_indicator(entry.direction))?;
        }
        transaction::write_details(xml, entry, currency, generation)?;
        for _ in 0..3 {
            xml.close()?;
        }
        Ok(())
    }

    /// Writes the current batch: several payments as their sum, a single payment as a normal entry.
    fn flush_batch(&mut self, context: &StatementContext<'_>) -> Result<(), PaymentsError> {
        let Some(batch) = self.open_batch.take() else {
            return Ok(());
        };
        if batch.payment_count == 1 {
            let entry = Entry {
                row: &batch.first_row,
                direction: Direction::Debit,
                is_booked: true,
                details: batch.details,
            };
            return self.write_payment(context, &entry);
        }
        let header = EntryHeader {
            row_number: batch.first_row.number,
            transfer_id: batch.first_row.transfer.id,
            minor_units: batch.minor_units,
            direction: Direction::Debit,
            is_booked: true,
            timestamp: batch.last_booked_at,
            code: batch.code,
        };
        let amount = self.begin_entry(context, &header)?;
        let xml = &mut self.xml;
        xml.open("NtryDtls");
        xml.open("Btch");
        transaction::write_optional_id(xml, "MsgId", &batch.details.message_id)?;
        transaction::write_optional_id(xml, "PmtInfId", &batch.details.payment_information_id)?;
        xml.write_leaf("NbOfTxs", &batch.payment_count.to_string())?;
        xml.write_amount("TtlAmt", &context.request.currency, &amount)?;
        xml.write_leaf("CdtDbtInd", credit_debit_indicator(Direction::Debit))?;
        for _ in 0..3 {
            xml.close()?;
        }
        Ok(())
    }
}

impl StatementWriter for CamtWriter<'_> {
    fn write_entry(&mut self, context: &StatementContext<'_>, entry: Entry<'_>) -> Result<(), PaymentsError> {
        if let Some(batch) = &mut self.open_batch
            && batch.try_add(context, &entry)
        {
            return Ok(());
        }
        self.flush_batch(context)?;
        if BatchEntry::is_batched(context, &entry) {
            self.open_batch = Some(BatchEntry::begin(entry));
            return Ok(());
        }
        self.write_payment(context, &entry)
    }

    fn finish(mut self: Box<Self>, context: &StatementContext<'_>) -> Result<(), PaymentsError> {
        self.flush_batch(context)?;
        self.xml.finish()?;
        Ok(())
    }
}

fn credit_debit_indicator(direction: Direction) -> &'static str {
    match direction {
        Direction::Credit => "CRDT",
        Direction::Debit => "DBIT",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn amounts_have_the_decimals_of_their_currency() {
        for (minor, scale, decimals, text) in [
            (12_345, 2, 2, Some("123.45")),
            (12_500, 4, 2, Some("1.25")),
            (12_345, 4, 2, None),
            (5, 0, 2, Some("5.00")),
            (5, 0, 0, Some("5")),
            (15, 1, 3, Some("1.500")),
            (700, 2, 0, Some("7")),
            (0, 40, 2, Some("0.00")),
            (0, 0, 2, Some("0.00")),
            (1, 60, 2, None),
        ] {
            assert_eq!(
                format_with_decimals(minor, scale, decimals).as_deref(),
                text,
                "{minor} {scale} {decimals}"
            );
        }
    }
}
