//! Reads the typed details of a payment from a REST body, and joins them with its metadata. Performs no I/O.

use super::body::{Path, Value};
use crate::error::ApiError;
use payment_model::details::{Attribute, Field, InvalidDetail, Part, Party, PaymentDetails, Role};
use payment_view::StatedPayment;
use std::borrow::Cow;

/// The number of top-level fields that the details have.
pub(super) const DETAIL_COUNT: usize = PaymentDetails::FIELD_NAMES.len();

/// A request's `own` field names, followed by those of the details.
pub(super) const fn with_detail_names<const N: usize>(own: &[&'static str]) -> [&'static str; N] {
    assert!(N == own.len() + DETAIL_COUNT);
    let (mut names, mut index) = ([""; N], 0);
    while index < N {
        names[index] = match index < own.len() {
            true => own[index],
            false => PaymentDetails::FIELD_NAMES[index - own.len()],
        };
        index += 1;
    }
    names
}

/// `values` are those of [`PaymentDetails::FIELD_NAMES`] in the object at `parent`. A text without escapes is not copied.
pub(super) fn texts<'a>(
    values: &[Option<Value<'a>>],
    parent: &Path<'_>,
) -> Result<Vec<(Field, Cow<'a, str>)>, ApiError> {
    let mut texts = Vec::new();
    let (parties, attributes) = values.split_at(Role::ALL.len());
    for (role, party) in Role::ALL.into_iter().zip(parties) {
        let Some(party) = party else { continue };
        let (path, mut parts) = (Path::Key(parent, role.name()), [None; Part::ALL.len()]);
        party.fill_fields(&path, Party::FIELD_NAMES, &mut parts)?;
        texts.reserve(Part::ALL.len());
        for (&part, value) in Part::ALL.iter().zip(parts) {
            if let Some(value) = value {
                texts.push((
                    Field::Party(role, part),
                    value.string(&Path::Key(&path, part.name()))?,
                ));
            }
        }
    }
    for (&attribute, value) in Attribute::ALL.iter().zip(attributes) {
        if let Some(value) = value {
            let text = value.string(&Path::Key(parent, attribute.name()))?;
            texts.push((Field::Payment(attribute), text));
        }
    }
    Ok(texts)
}

/// What the payment at `parent` states in its typed fields and its compact metadata.
pub(super) fn stated_payment<'a>(
    texts: impl Iterator<Item = (Field, &'a str)> + Clone,
    metadata: Option<String>,
    parent: &Path<'_>,
) -> Result<Option<StatedPayment>, ApiError> {
    let stated = StatedPayment::with_details(texts, metadata.map(StatedPayment::read));
    stated.map_err(|InvalidDetail { field, problem }| match field {
        Field::Party(role, part) => Path::Key(&Path::Key(parent, role.name()), part.name()).invalid(problem),
        Field::Payment(attribute) => Path::Key(parent, attribute.name()).invalid(problem),
    })
}
