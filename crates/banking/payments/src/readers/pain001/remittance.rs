//! Parses `RmtInf`, the remittance information.
//!
//! The lines are stored with the transfer, so their selection and order must never change: the same payment
//! would look like a different one.

use super::{read_code_into, related};
use bank_files::xml::Cursor;
use payment_model::{CreditorReference, Payment, PaymentsError, SettledDocument};

/// Reads the unstructured lines, and the references in structured remittance information.
pub(super) fn parse_remittance(cursor: &mut Cursor<'_>, payment: &mut Payment) -> Result<(), PaymentsError> {
    cursor.visit_children(|cursor, tag| match tag.name() {
        "Ustrd" => read_line(cursor, &mut payment.remittance).map(drop),
        "Strd" => parse_structured(cursor, payment),
        element => related::read(cursor, element, &mut payment.related),
    })
}

fn read_line(cursor: &mut Cursor<'_>, lines: &mut Vec<String>) -> Result<Option<String>, PaymentsError> {
    let text = Some(cursor.read_text()?).filter(|text| !text.is_empty());
    lines.extend(text.clone());
    Ok(text)
}

fn parse_structured(cursor: &mut Cursor<'_>, payment: &mut Payment) -> Result<(), PaymentsError> {
    let mut document_numbers = Vec::new();
    let mut document = SettledDocument::default();
    cursor.visit_children(|cursor, tag| match tag.name() {
        "CdtrRefInf" => parse_creditor_reference(cursor, payment),
        "RfrdDocInf" => cursor.visit_children(|cursor, tag| match tag.name() {
            "Nb" => {
                document_numbers.extend(read_line(cursor, &mut payment.remittance)?);
                Ok(())
            }
            element => related::read(cursor, element, &mut payment.related),
        }),
        "RfrdDocAmt" => parse_document_amounts(cursor, &mut document),
        "AddtlRmtInf" => read_line(cursor, &mut payment.remittance).map(drop),
        element => related::read(cursor, element, &mut payment.related),
    })?;
    document.number = Some(document_numbers.join(", ")).filter(|number| !number.is_empty());
    if document != SettledDocument::default() {
        payment.documents.push(document);
    }
    Ok(())
}

fn parse_creditor_reference(cursor: &mut Cursor<'_>, payment: &mut Payment) -> Result<(), PaymentsError> {
    let (mut kind, mut issuer) = (None, None);
    let mut reference = None;
    cursor.visit_children(|cursor, tag| match tag.name() {
        "Tp" => cursor.visit_children(|cursor, tag| match tag.name() {
            "CdOrPrtry" => read_code_into(cursor, &mut kind),
            "Issr" => cursor.read_text_into(&mut issuer),
            _ => Ok(()),
        }),
        "Ref" => {
            reference = read_line(cursor, &mut payment.remittance)?.or(reference.take());
            Ok(())
        }
        _ => Ok(()),
    })?;
    payment
        .references
        .extend(reference.map(|reference| CreditorReference {
            kind,
            issuer,
            reference,
        }));
    Ok(())
}

/// Reads the amount remitted for the document, or else the amount due.
fn parse_document_amounts(
    cursor: &mut Cursor<'_>,
    document: &mut SettledDocument,
) -> Result<(), PaymentsError> {
    cursor.visit_children(|cursor, tag| match tag.name() {
        "RmtdAmt" => read_amount_into(cursor, tag.attribute("Ccy"), document),
        "DuePyblAmt" if document.amount.is_none() => read_amount_into(cursor, tag.attribute("Ccy"), document),
        "RmtAmtAndTp" => cursor.visit_children(|cursor, tag| match tag.name() {
            "Amt" if document.amount.is_none() => read_amount_into(cursor, tag.attribute("Ccy"), document),
            _ => Ok(()),
        }),
        _ => Ok(()),
    })
}

fn read_amount_into(
    cursor: &mut Cursor<'_>,
    currency: Option<String>,
    document: &mut SettledDocument,
) -> Result<(), PaymentsError> {
    document.amount = Some(cursor.read_text()?).filter(|text| !text.is_empty());
    document.currency = currency;
    Ok(())
}
