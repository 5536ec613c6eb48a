//! Collects the names, addresses and free text of the elements that play no part in booking, for sanctions screening.
//!
//! ISO 20022 names such texts alike wherever they stand, so any structure is accepted, and none refuses a file.

use crate::readers::postal_address::PARTS;
use bank_files::xml::Cursor;
use payment_model::{PaymentsError, RelatedDetails};

#[rustfmt::skip]
const FREE_TEXT: [&str; 10] = [
    "AddtlInf", "AddtlRmtInf", "CtgyDtls", "Desc", "Inf", "InstrForCdtrAgt", "InstrForDbtrAgt", "InstrInf", "MemoFld", "Ustrd",
];
/// The parts of an address that can name a party or a place.
#[rustfmt::skip]
const ADDRESS_PARTS: [&str; 12] = [
    "AdrLine", "BldgNm", "CareOf", "Ctry", "CtrySubDvsn", "Dept", "DstrctNm", "PstCd", "StrtNm", "SubDept", "TwnLctnNm", "TwnNm",
];

fn add(details: &mut RelatedDetails, element: &str, text: String) {
    match element {
        "Nm" => details.names.push(text),
        "AnyBIC" | "BIC" | "BICFI" | "BICOrBEI" => details.bics.push(text),
        "CtryOfRes" => add(details, "Ctry", text),
        "Adr" | "PstlAdr" => add(details, "AdrLine", text),
        _ if FREE_TEXT.contains(&element) => details.descriptions.push(text),
        _ if ADDRESS_PARTS.contains(&element) => {
            let part = PARTS.iter().find(|(name, _)| *name == element);
            details
                .postal_address
                .extend(part.map(|(_, key)| ((*key).to_owned(), text)));
        }
        _ => {}
    }
}

fn keep(details: RelatedDetails, related: &mut Vec<RelatedDetails>) {
    if details != RelatedDetails::default() {
        related.push(details);
    }
}

/// Reads the open element, whose name is `element`.
pub(super) fn read(
    cursor: &mut Cursor<'_>,
    element: &str,
    related: &mut Vec<RelatedDetails>,
) -> Result<(), PaymentsError> {
    let mut details = RelatedDetails::default();
    cursor.visit_texts(&mut |inner, text| add(&mut details, inner.unwrap_or(element), text))?;
    keep(details, related);
    Ok(())
}

/// Reads a bank's account. Its number is added to `numbers`.
pub(super) fn read_account_of_agent(
    cursor: &mut Cursor<'_>,
    numbers: &mut Vec<String>,
    related: &mut Vec<RelatedDetails>,
) -> Result<(), PaymentsError> {
    let mut details = RelatedDetails::default();
    cursor.visit_texts(&mut |inner, text| match inner {
        None | Some("IBAN" | "Id") => numbers.push(text),
        Some(element) => add(&mut details, element, text),
    })?;
    keep(details, related);
    Ok(())
}
