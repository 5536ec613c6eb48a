//! Writes `pain.002` status reports, in the version that corresponds to the imported pain.001.
//!
//! Payments must not be accumulated in memory; [`StatusReportWriter`] streams them.

use crate::reports::iso20022::{
    ID_CHARS_MAX, SchemaGeneration, base36, fit_identifier, fits_decimal_limits, is_currency, is_uetr,
    required_identifier, write_agent,
};
use crate::reports::xml_writer::{XmlWriter, strip_forbidden};
use jiff::tz::TimeZone;
use ledger::TimestampNs;
use payment_model::calendar::format_date_time;
use payment_model::{
    BatchReport, Decimal, DeclaredTotals, ImportReport, Issue, Outcome, OutcomeCounts, Pain001Version,
    PaymentReport, PaymentsError, Reason, SourceFormat,
};
use std::io::{self, Write};

/// From this pain.002 version on the UETR is reported.
const UETR_MIN_VERSION: u8 = 10;

/// The group header of a status report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StatusReportHeader {
    /// The report's own `MsgId`, at most 35 characters.
    pub message_id: String,
    /// The creation time.
    pub created_at: TimestampNs,
    /// The BIC of the reporting bank.
    pub agent_bic: Option<String>,
}

/// The file-level outcome, which precedes the batches.
#[derive(Clone, Copy, Debug)]
pub struct GroupOutcome<'a> {
    /// The file format.
    pub source: SourceFormat,
    /// `MsgId`.
    pub message_id: &'a str,
    /// `CreDtTm`.
    pub created: Option<&'a str>,
    /// The declared count and control sum.
    pub declared_totals: DeclaredTotals,
    /// Issues that rejected the whole file.
    pub issues: &'a [Issue],
    /// Counts over all payments.
    pub totals: OutcomeCounts,
}

impl<'a> From<&'a ImportReport> for GroupOutcome<'a> {
    fn from(report: &'a ImportReport) -> Self {
        Self {
            source: report.source,
            message_id: &report.message_id,
            created: report.created.as_deref(),
            declared_totals: report.declared_totals,
            issues: &report.issues,
            totals: report.totals(),
        }
    }
}

/// The batch-level outcome, which precedes the batch's payments.
#[derive(Clone, Copy, Debug)]
pub struct BatchOutcome<'a> {
    /// `PmtInfId`.
    pub id: &'a str,
    /// The declared count and control sum.
    pub declared_totals: DeclaredTotals,
    /// Issues that rejected the whole batch.
    pub issues: &'a [Issue],
    /// Counts over the batch's payments.
    pub totals: OutcomeCounts,
}

impl<'a> From<&'a BatchReport> for BatchOutcome<'a> {
    fn from(batch: &'a BatchReport) -> Self {
        Self {
            id: &batch.id,
            declared_totals: batch.declared_totals,
            issues: &batch.issues,
            totals: batch.totals(),
        }
    }
}

/// Writes the outcome of an import. The version corresponds to that of the pain.001; CSV is treated like
/// pain.001.001.09. Every payment is listed with its status: `ACSC`, `RJCT`, or `PDNG` if the import was
/// interrupted.
///
/// # Errors
/// Fails if writing fails.
pub fn write_status_report<W: Write>(
    report: &ImportReport,
    header: &StatusReportHeader,
    out: W,
) -> Result<W, PaymentsError> {
    let mut writer = StatusReportWriter::begin(out, header, &report.into())?;
    for batch in &report.batches {
        writer.begin_batch(&batch.into())?;
        for payment in &batch.payments {
            writer.add_payment(payment)?;
        }
    }
    writer.finish()
}

/// Streams a status report: the file's outcome first, then each batch followed by its payments.
pub struct StatusReportWriter<W: Write> {
    xml: XmlWriter<W>,
    version: u8,
    in_batch: bool,
}

impl<W: Write> StatusReportWriter<W> {
    /// Starts the report with the file-level outcome.
    ///
    /// # Errors
    /// Fails if writing fails.
    pub fn begin(
        out: W,
        header: &StatusReportHeader,
        group: &GroupOutcome<'_>,
    ) -> Result<Self, PaymentsError> {
        let version = version_for(group.source);
        let original_message_name = match group.source {
            SourceFormat::Pain001(version) => version.message_name(),
            SourceFormat::Csv => "csv".to_owned(),
        };
        let namespace = format!("urn:iso:std:iso:20022:tech:xsd:pain.002.001.{version:02}");
        let mut xml = XmlWriter::new_document(out, &namespace)?;
        xml.open("CstmrPmtStsRpt");
        write_header(&mut xml, header, version)?;
        xml.open("OrgnlGrpInfAndSts");
        xml.write_leaf("OrgnlMsgId", &required_identifier(group.message_id))?;
        xml.write_leaf("OrgnlMsgNmId", &original_message_name)?;
        xml.write_optional("OrgnlCreDtTm", group.created.filter(|text| is_date_time(text)))?;
        write_declared_totals(&mut xml, group.declared_totals)?;
        xml.write_leaf("GrpSts", group_status(group.totals, group.issues))?;
        write_reasons(&mut xml, group.issues)?;
        write_counts(&mut xml, group.totals)?;
        xml.close()?;
        Ok(Self {
            xml,
            version,
            in_batch: false,
        })
    }

    /// Starts the next batch.
    ///
    /// # Errors
    /// Fails if writing fails.
    pub fn begin_batch(&mut self, batch: &BatchOutcome<'_>) -> Result<(), PaymentsError> {
        self.end_batch()?;
        self.in_batch = true;
        write_batch_head(&mut self.xml, batch)
    }

    /// Writes a payment of the current batch.
    ///
    /// # Errors
    /// Fails if writing fails.
    pub fn add_payment(&mut self, payment: &PaymentReport) -> Result<(), PaymentsError> {
        write_payment(&mut self.xml, payment, self.version)
    }

    /// Copies batches that have already been serialized.
    pub(crate) fn copy_batches(&mut self, batches: &mut dyn io::Read) -> Result<u64, PaymentsError> {
        Ok(self.xml.copy_fragment(batches)?)
    }

    /// Finishes the report and returns the output.
    ///
    /// # Errors
    /// Fails if writing fails.
    pub fn finish(self) -> Result<W, PaymentsError> {
        Ok(self.xml.finish()?)
    }

    fn end_batch(&mut self) -> Result<(), PaymentsError> {
        if self.in_batch {
            self.xml.close()?;
        }
        Ok(())
    }
}

/// Returns the report version for a file format.
pub(crate) fn version_for(source: SourceFormat) -> u8 {
    match source {
        SourceFormat::Pain001(version) => version.status_report_number(),
        SourceFormat::Csv => Pain001Version::new(9).map_or(10, Pain001Version::status_report_number),
    }
}

/// Opens a batch element and writes the fields that precede its payments.
pub(crate) fn write_batch_head<W: Write>(
    xml: &mut XmlWriter<W>,
    batch: &BatchOutcome<'_>,
) -> Result<(), PaymentsError> {
    xml.open("OrgnlPmtInfAndSts");
    xml.write_leaf("OrgnlPmtInfId", &required_identifier(batch.id))?;
    write_declared_totals(xml, batch.declared_totals)?;
    xml.write_leaf("PmtInfSts", group_status(batch.totals, batch.issues))?;
    write_reasons(xml, batch.issues)?;
    write_counts(xml, batch.totals)
}

pub(crate) fn write_payment<W: Write>(
    xml: &mut XmlWriter<W>,
    payment: &PaymentReport,
    version: u8,
) -> Result<(), PaymentsError> {
    xml.open("TxInfAndSts");
    if let Some(id) = payment.transfer_id {
        xml.write_leaf("StsId", &base36(id.0))?;
    }
    for (name, id) in [
        ("OrgnlInstrId", &payment.instruction_id),
        ("OrgnlEndToEndId", &payment.end_to_end_id),
    ] {
        let id = id.as_deref().unwrap_or("");
        xml.write_optional(name, Some(&fit_identifier(id, ID_CHARS_MAX)))?;
    }
    if version >= UETR_MIN_VERSION {
        xml.write_optional("OrgnlUETR", payment.uetr.as_deref().filter(|uetr| is_uetr(uetr)))?;
    }
    match &payment.outcome {
        Outcome::Settled | Outcome::AlreadySettled => xml.write_leaf("TxSts", "ACSC")?,
        Outcome::Refused(issues) => {
            xml.write_leaf("TxSts", "RJCT")?;
            write_reasons(xml, issues)?;
        }
        Outcome::Waiting => xml.write_leaf("TxSts", "PDNG")?,
        Outcome::Pending => {
            xml.write_leaf("TxSts", "PDNG")?;
            write_reasons(xml, &[outcome_unknown_issue()])?;
        }
        Outcome::NotDue(date) => {
            xml.write_leaf("TxSts", "PDNG")?;
            write_reasons(xml, &[not_due_issue(*date)])?;
        }
        Outcome::Scheduled(date) | Outcome::AlreadyScheduled(date) => {
            xml.write_leaf("TxSts", "PDNG")?;
            write_reasons(xml, &[scheduled_issue(*date)])?;
        }
    }
    let amount = payment
        .amount
        .map(Decimal::to_text)
        .filter(|text| fits_decimal_limits(text, 5));
    let currency = payment.currency.as_deref().filter(|code| is_currency(code));
    if let (Some(amount), Some(currency)) = (amount, currency) {
        xml.open("OrgnlTxRef");
        xml.open("Amt");
        xml.write_amount("InstdAmt", currency, &amount)?;
        xml.close()?;
        xml.close()?;
    }
    xml.close()?;
    Ok(())
}

fn write_header<W: Write>(
    xml: &mut XmlWriter<W>,
    header: &StatusReportHeader,
    version: u8,
) -> Result<(), PaymentsError> {
    let generation = if version <= 3 {
        SchemaGeneration::V2009
    } else {
        SchemaGeneration::Modern
    };
    xml.open("GrpHdr");
    xml.write_leaf("MsgId", &required_identifier(&header.message_id))?;
    xml.write_leaf("CreDtTm", &format_date_time(header.created_at, &TimeZone::UTC))?;
    write_agent(
        xml,
        "DbtrAgt",
        header.agent_bic.as_deref().unwrap_or(""),
        generation,
    )?;
    xml.close()?;
    Ok(())
}

fn not_due_issue(date: jiff::civil::Date) -> Issue {
    Issue {
        line: 0,
        path: String::new(),
        reason: Reason::Narrative,
        text: format!("the payment is due on {date} and will not be booked earlier"),
    }
}

fn scheduled_issue(date: jiff::civil::Date) -> Issue {
    Issue {
        text: format!("the payment is scheduled for {date}; funds will be checked then"),
        ..not_due_issue(date)
    }
}

fn outcome_unknown_issue() -> Issue {
    Issue {
        line: 0,
        path: String::new(),
        reason: Reason::Narrative,
        text: "the import stopped before this payment had a result; importing the file again is safe"
            .to_owned(),
    }
}

/// Returns the status of a group as the standard defines it: an accepted or pending group contains no
/// rejected payment, and any mix of outcomes is partial.
fn group_status(totals: OutcomeCounts, issues: &[Issue]) -> &'static str {
    match (totals.accepted(), totals.refused, totals.pending + totals.not_due) {
        (0, 0, 0) if !issues.is_empty() => "RJCT",
        (_, 0, 0) => "ACCP",
        (0, _, 0) => "RJCT",
        (0, 0, _) => "PDNG",
        _ => "PART",
    }
}

fn write_declared_totals<W: Write>(
    xml: &mut XmlWriter<W>,
    declared: DeclaredTotals,
) -> Result<(), PaymentsError> {
    let count = declared
        .count
        .map(|count| count.to_string())
        .filter(|text| text.len() <= 15);
    let sum = declared
        .sum
        .map(Decimal::to_text)
        .filter(|text| fits_decimal_limits(text, 17));
    xml.write_optional("OrgnlNbOfTxs", count.as_deref())?;
    xml.write_optional("OrgnlCtrlSum", sum.as_deref())?;
    Ok(())
}

fn write_reasons<W: Write>(xml: &mut XmlWriter<W>, issues: &[Issue]) -> Result<(), PaymentsError> {
    /// The capacity of one `AddtlInf` element, and the number of elements allowed per reason.
    const PIECE_CHARS: usize = 105;
    const PIECES_MAX: usize = 4;
    for issue in issues {
        xml.open("StsRsnInf");
        xml.write_nested(&["Rsn", "Cd"], issue.reason.code())?;
        let line_prefix = if issue.line > 0 {
            format!("line {}: ", issue.line)
        } else {
            String::new()
        };
        let path = issue.path.rsplit('/').next().unwrap_or("");
        let path = if path.is_empty() {
            String::new()
        } else {
            format!("{path} ")
        };
        let text = format!("{line_prefix}{path}{}", issue.text);
        let mut letters: Vec<char> = strip_forbidden(&text).chars().collect();
        if letters.len() > PIECE_CHARS * PIECES_MAX {
            letters.truncate(PIECE_CHARS * PIECES_MAX - 3);
            letters.extend("...".chars());
        }
        for piece in letters.chunks(PIECE_CHARS) {
            xml.write_optional("AddtlInf", Some(&piece.iter().collect::<String>()))?;
        }
        xml.close()?;
    }
    Ok(())
}

fn write_counts<W: Write>(xml: &mut XmlWriter<W>, totals: OutcomeCounts) -> Result<(), PaymentsError> {
    let statuses = [
        ("ACSC", totals.accepted()),
        ("RJCT", totals.refused),
        ("PDNG", totals.pending + totals.not_due),
    ];
    for (status, count) in statuses {
        if count > 0 {
            xml.open("NbOfTxsPerSts");
            xml.write_leaf("DtldNbOfTxs", &count.to_string())?;
            xml.write_leaf("DtldSts", status)?;
            xml.close()?;
        }
    }
    Ok(())
}

/// Whether the text is a valid `xs:dateTime`. Invalid values are omitted from the report instead of echoed.
fn is_date_time(text: &str) -> bool {
    const PATTERN: &[u8] = b"0000-00-00T00:00:00";
    let matches_pattern = |text: &str, pattern: &[u8]| {
        text.len() == pattern.len()
            && text.bytes().zip(pattern).all(|(byte, expected)| match expected {
                b'0' => byte.is_ascii_digit(),
                _ => byte == *expected,
            })
    };
    let Some((local_time, rest)) = text.split_at_checked(PATTERN.len()) else {
        return false;
    };
    // The date parser accepts a leap second (:60), but the schema does not.
    let is_local_time_valid = matches_pattern(local_time, PATTERN)
        && !local_time.ends_with(":60")
        && local_time.parse::<jiff::civil::DateTime>().is_ok();
    let zone = match rest.strip_prefix('.') {
        None => rest,
        Some(fraction) => {
            let zone = fraction.trim_start_matches(|c: char| c.is_ascii_digit());
            if zone.len() == fraction.len() {
                return false;
            }
            zone
        }
    };
    let offset = zone.strip_prefix(['+', '-']);
    is_local_time_valid
        && match offset {
            None => matches!(zone, "" | "Z"),
            Some(offset) => matches_pattern(offset, b"00:00") && offset <= "14:00" && &offset[3..] < "60",
        }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_have_the_status_that_the_standard_allows() {
        let status = |settled, refused, pending| {
            let totals = OutcomeCounts {
                settled,
                refused,
                pending,
                ..OutcomeCounts::default()
            };
            group_status(totals, &[])
        };
        for (settled, refused, pending, expected) in [
            (2, 0, 0, "ACCP"),
            (0, 2, 0, "RJCT"),
            (0, 0, 2, "PDNG"),
            (1, 1, 0, "PART"),
            (1, 0, 1, "PART"),
            (0, 1, 1, "PART"),
            (1, 1, 1, "PART"),
        ] {
            assert_eq!(
                status(settled, refused, pending),
                expected,
                "{settled} {refused} {pending}"
            );
        }
        assert_eq!(
            group_status(OutcomeCounts::default(), &[outcome_unknown_issue()]),
            "RJCT"
        );
    }

    #[test]
    fn only_schema_valid_timestamps_are_echoed() {
        for valid in [
            "2026-11-22T10:00:00",
            "2026-11-22T10:00:00Z",
            "2026-11-22T10:00:00.123+05:00",
            "2026-11-22T23:59:59-14:00",
        ] {
            assert!(is_date_time(valid), "{valid}");
        }
        for invalid in [
            "2026-11-22",
            "yesterday",
            "2026-11-22T10:00",
            "2026-11-22T10",
            "20261122T100000",
            "2026-11-22t10:00:00",
            "2026-11-22 10:00:00",
            "2026-11-22T10:00:00,5",
            "2026-11-22T10:00:00.",
            "2026-11-22T10:00:00z",
            "2026-11-22T10:00:00+05",
            "2026-11-22T10:00:00+0500",
            "2026-11-22T10:00:00+14:01",
            "2026-11-22T10:00:00+05:60",
            "2026-11-22T10:00:00[Asia/Almaty]",
            "2026-11-22T10:00:00+05:00[Asia/Almaty]",
            "2026-02-30T10:00:00",
            "2026-11-22T23:59:60",
            "2026-11-22T25:00:00",
            "2026-11-22T10:00:0\u{0660}",
        ] {
            assert!(!is_date_time(invalid), "{invalid}");
        }
    }
}
