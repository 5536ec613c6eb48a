//! Writes `TxDtls` of camt.052 and camt.053: the details of one payment.

use super::Entry;
use super::details::{PartyDetails, PaymentDetails, Reference, Truncation};
use crate::reports::iso20022::{
    ID_CHARS_MAX, NAME_CHARS_MAX, SchemaGeneration, base36, fit_identifier, is_short_code, is_uetr,
    write_account, write_agent, write_code_or_text,
};
use crate::reports::xml_writer::{XmlWriter, strip_forbidden, truncate_chars};
use ledger::AccountId;
use std::io::{self, Write};

/// The maximum length of a remittance line.
const LINE_CHARS_MAX: usize = 140;

/// Writes the references of the payment.
pub(super) fn write_references<W: Write>(
    xml: &mut XmlWriter<W>,
    entry: &Entry<'_>,
    generation: SchemaGeneration,
) -> io::Result<()> {
    let details = &entry.details;
    xml.open("Refs");
    write_optional_id(xml, "MsgId", &details.message_id)?;
    xml.write_leaf("AcctSvcrRef", &base36(entry.row.transfer.id.0))?;
    write_optional_id(xml, "PmtInfId", &details.payment_information_id)?;
    write_optional_id(xml, "InstrId", &details.instruction_id)?;
    write_optional_id(xml, "EndToEndId", &details.end_to_end_id)?;
    if generation == SchemaGeneration::Modern {
        xml.write_optional("UETR", details.uetr.as_deref().filter(|uetr| is_uetr(uetr)))?;
    }
    xml.close()
}

/// Writes an optional identifier.
pub(super) fn write_optional_id<W: Write>(
    xml: &mut XmlWriter<W>,
    name: &str,
    text: &Option<String>,
) -> io::Result<()> {
    xml.write_optional(
        name,
        Some(&fit_identifier(text.as_deref().unwrap_or(""), ID_CHARS_MAX)),
    )
}

/// Writes everything after the amount: the parties, their banks, the purpose and the remittance information.
pub(super) fn write_details<W: Write>(
    xml: &mut XmlWriter<W>,
    entry: &Entry<'_>,
    currency: &str,
    generation: SchemaGeneration,
) -> io::Result<()> {
    let (details, transfer) = (&entry.details, &entry.row.transfer);
    let (debtor, creditor) = (&details.debtor, &details.creditor);
    xml.open("RltdPties");
    let elements = ["Dbtr", "DbtrAcct", "UltmtDbtr"];
    write_party(
        xml,
        elements,
        debtor,
        transfer.debit_account_id,
        currency,
        generation,
    )?;
    let elements = ["Cdtr", "CdtrAcct", "UltmtCdtr"];
    write_party(
        xml,
        elements,
        creditor,
        transfer.credit_account_id,
        currency,
        generation,
    )?;
    xml.close()?;
    xml.open("RltdAgts");
    write_agent(xml, "DbtrAgt", debtor.agent.as_deref().unwrap_or(""), generation)?;
    write_agent(
        xml,
        "CdtrAgt",
        creditor.agent.as_deref().unwrap_or(""),
        generation,
    )?;
    xml.close()?;
    if let Some(purpose) = &details.purpose {
        write_code_or_text(xml, "Purp", purpose, is_short_code)?;
    }
    write_remittance(xml, details)?;
    let truncation_note = match details.truncation {
        Truncation::Complete => return Ok(()),
        Truncation::Lines(lines) => {
            format!("remittance information was cut, lines missing or shortened: {lines}")
        }
        Truncation::Unknown => "names or remittance information were cut".to_owned(),
    };
    xml.write_leaf("AddtlTxInf", &truncation_note)
}

fn write_party<W: Write>(
    xml: &mut XmlWriter<W>,
    [party_element, account_element, ultimate_element]: [&'static str; 3],
    side: &PartyDetails,
    ledger_account: AccountId,
    currency: &str,
    generation: SchemaGeneration,
) -> io::Result<()> {
    write_party_name(xml, party_element, &side.name, generation)?;
    if let Some(number) = side.account_number(ledger_account, currency) {
        let proxy = side
            .proxy
            .as_ref()
            .filter(|_| generation == SchemaGeneration::Modern);
        xml.open(account_element);
        write_account(xml, &number, None, proxy)?;
        xml.close()?;
    }
    write_party_name(xml, ultimate_element, &side.ultimate_name, generation)
}

fn write_party_name<W: Write>(
    xml: &mut XmlWriter<W>,
    element: &'static str,
    name: &Option<String>,
    generation: SchemaGeneration,
) -> io::Result<()> {
    xml.open(element);
    if generation == SchemaGeneration::Modern {
        xml.open("Pty");
    }
    xml.write_text("Nm", name.as_deref().unwrap_or(""), NAME_CHARS_MAX)?;
    if generation == SchemaGeneration::Modern {
        xml.close()?;
    }
    xml.close()
}

/// Writes the unstructured lines, then the creditor's references, in schema order. A reference also appears
/// among the lines, but is written only once.
fn write_remittance<W: Write>(xml: &mut XmlWriter<W>, details: &PaymentDetails) -> io::Result<()> {
    let is_structured = |reference: &&Reference| {
        let text = reference.text.trim();
        fit_identifier(text, ID_CHARS_MAX) == text
    };
    let structured: Vec<&Reference> = details.references.iter().filter(is_structured).collect();
    let lines = details.remittance.as_deref().unwrap_or("");
    xml.open("RmtInf");
    for text in lines.lines() {
        if !structured
            .iter()
            .any(|reference| reference.text.trim() == text.trim())
        {
            write_remittance_line(xml, text)?;
        }
    }
    for reference in details.references.iter().filter(|one| !is_structured(one)) {
        if !lines.lines().any(|line| line.trim() == reference.text.trim()) {
            write_remittance_line(xml, &reference.text)?;
        }
    }
    for reference in structured {
        xml.open("Strd");
        xml.open("CdtrRefInf");
        if let Some(kind) = &reference.kind {
            const CODES: &[&str] = &["RADM", "RPIN", "FXDR", "DISP", "PUOR", "SCOR"];
            xml.open("Tp");
            write_code_or_text(xml, "CdOrPrtry", kind, |kind| CODES.contains(&kind))?;
            xml.write_optional(
                "Issr",
                reference
                    .issuer
                    .as_deref()
                    .map(|issuer| truncate_chars(issuer, ID_CHARS_MAX)),
            )?;
            xml.close()?;
        }
        xml.write_leaf("Ref", reference.text.trim())?;
        xml.close()?;
        xml.close()?;
    }
    xml.close()
}

/// Writes one remittance line. An element holds 140 characters, so a longer line continues in the next one.
fn write_remittance_line<W: Write>(xml: &mut XmlWriter<W>, line: &str) -> io::Result<()> {
    let line = strip_forbidden(line);
    let mut rest = line.as_ref();
    while !rest.is_empty() {
        let piece = truncate_chars(rest, LINE_CHARS_MAX);
        xml.write_optional("Ustrd", Some(piece))?;
        rest = &rest[piece.len()..];
    }
    Ok(())
}
