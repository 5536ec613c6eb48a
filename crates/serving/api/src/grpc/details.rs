//! Converts the text of a payment from and to protobuf, in which an empty string means none.

use super::invalid_field;
use crate::error::ApiError;
use crate::service::reference::check_reference;
use crate::service::time::parse_day;
use gateway::AuthError;
use jiff::civil::Date;
use payment_model::details::{Attribute, Field, InvalidDetail, Part, Party, PaymentDetails, Role};
use payment_view::{Fields, StatedPayment};
use wire::v1;

const DATE_FIELD: &str = "details.accounting_date";

fn wire_text(details: &v1::PaymentDetails, field: Field) -> Option<&str> {
    let text = match field {
        Field::Payment(Attribute::Remittance) => &details.remittance,
        Field::Payment(Attribute::EndToEndId) => &details.end_to_end_id,
        Field::Payment(Attribute::Purpose) => &details.purpose,
        Field::Party(role, part) => {
            let party = match role {
                Role::Debtor => details.debtor.as_ref()?,
                Role::Creditor => details.creditor.as_ref()?,
            };
            match part {
                Part::Name => &party.name,
                Part::AccountNumber => &party.account_number,
                Part::Bank => &party.bank,
                Part::BankName => &party.bank_name,
                Part::BankAddress => &party.bank_address,
                Part::Address => &party.address,
                Part::PostCode => &party.post_code,
                Part::Town => &party.town,
                Part::Country => &party.country,
                Part::CountryOfResidence => &party.country_of_residence,
            }
        }
    };
    (!text.is_empty()).then_some(text.as_str())
}

/// What a transfer or a transaction states, and its reference. `path` gives the full name of one of its fields.
pub(super) fn text_from_wire(
    metadata_json: &str,
    details: Option<&v1::PaymentDetails>,
    path: impl Fn(&str) -> String,
) -> Result<(Option<StatedPayment>, Option<String>), ApiError> {
    let parts = wire::reference::split(metadata_json);
    if let Some(reference) = parts.reference {
        check_reference(reference)
            .map_err(|detail| invalid_field(path("metadata_json"), format!("the reference {detail}")))?;
    }
    let metadata = (!parts.json.is_empty()).then(|| StatedPayment::from_client(parts.json));
    let metadata = metadata
        .transpose()
        .map_err(|detail| invalid_field(path("metadata_json"), detail))?;
    let Some(details) = details else {
        return Ok((metadata, parts.reference.map(str::to_owned)));
    };
    let typed_reference = Some(details.reference.as_str()).filter(|it| !it.is_empty());
    if let Some(reference) = typed_reference {
        let invalid = |detail: &str| invalid_field(path("details.reference"), detail);
        check_reference(reference).map_err(invalid)?;
        if parts.reference.is_some_and(|it| it != reference) {
            return Err(invalid(
                "differs from the first line of `metadata_json`; remove one of the two",
            ));
        }
    }
    let texts = Field::all().filter_map(|field| Some((field, wire_text(details, field)?)));
    let stated =
        StatedPayment::with_details(texts, metadata).map_err(|InvalidDetail { field, problem }| {
            invalid_field(path(&format!("details.{field}")), problem)
        })?;
    Ok((stated, typed_reference.or(parts.reference).map(str::to_owned)))
}

/// The accounting date of a transfer or a transaction. `path` gives the full name of one of its fields.
pub(super) fn date_from_wire(
    details: Option<&v1::PaymentDetails>,
    path: impl Fn(&str) -> String,
) -> Result<Option<Date>, ApiError> {
    let dated = details.filter(|it| !it.accounting_date.is_empty());
    let date = dated.map(|it| parse_day(&it.accounting_date)).transpose();
    date.map_err(|detail| invalid_field(path(DATE_FIELD), detail))
}

/// The gateway names a refused date by its place in a REST body, such as `/transfers/3/accounting_date`.
pub(super) fn date_error(error: AuthError) -> ApiError {
    match error {
        AuthError::Invalid { pointer, detail } if pointer.ends_with("/accounting_date") => {
            match pointer.split('/').nth(2) {
                Some(index) => invalid_field(format!("transfers[{index}].{DATE_FIELD}"), detail),
                None => invalid_field(DATE_FIELD, detail),
            }
        }
        error => error.into(),
    }
}

fn party_to_wire(party: Party) -> v1::Party {
    v1::Party {
        name: party.name.unwrap_or_default(),
        account_number: party.account_number.unwrap_or_default(),
        bank: party.bank.unwrap_or_default(),
        bank_name: party.bank_name.unwrap_or_default(),
        bank_address: party.bank_address.unwrap_or_default(),
        address: party.address.unwrap_or_default(),
        post_code: party.post_code.unwrap_or_default(),
        town: party.town.unwrap_or_default(),
        country: party.country.unwrap_or_default(),
        country_of_residence: party.country_of_residence.unwrap_or_default(),
    }
}

/// The details of a stored transfer with this metadata and this reference, if it has any.
pub(super) fn details_to_wire(
    metadata_json: &str,
    reference: Option<String>,
) -> Option<Box<v1::PaymentDetails>> {
    let details = Fields::parse_for_details(metadata_json).details();
    if details == PaymentDetails::EMPTY && reference.is_none() {
        return None;
    }
    Some(Box::new(v1::PaymentDetails {
        debtor: details.debtor.map(party_to_wire),
        creditor: details.creditor.map(party_to_wire),
        reference: reference.unwrap_or_default(),
        remittance: details.remittance.unwrap_or_default(),
        end_to_end_id: details.end_to_end_id.unwrap_or_default(),
        purpose: details.purpose.unwrap_or_default(),
        accounting_date: String::new(),
    }))
}
