//! Writes a request's typed details in the stored form: under their canonical keys, before the members of its own metadata.
//!
//! The result is flat unless a text needs an escape or the request's metadata is not flat. Texts are stored as they were sent, so
//! a retry that uses the canonical keys itself has equal metadata.

use crate::{Fields, StatedPayment};
use payment_model::details::{Field, InvalidDetail};
use wire::metadata::METADATA_BYTES_MAX;

/// Room for a typical key and its punctuation.
const MEMBER_OVERHEAD_BYTES: usize = 24;

fn push_member(json: &mut String, field: Field, text: &str) {
    json.push_str(if json.is_empty() { "{\"" } else { ",\"" });
    json.extend(field.key_pieces());
    json.push_str("\":");
    match text.bytes().any(|it| it < b' ' || it == b'"' || it == b'\\') {
        true => json.push_str(&serde_json::Value::from(text).to_string()),
        false => json.extend(["\"", text, "\""]),
    }
}

impl StatedPayment {
    /// The text of a request with these typed fields, and with this compact metadata. `None` if it has neither.
    ///
    /// # Errors
    /// A text breaks the limits of its field, contradicts the metadata, or does not fit beside it.
    pub fn with_details<'a>(
        texts: impl Iterator<Item = (Field, &'a str)> + Clone,
        metadata: Option<Self>,
    ) -> Result<Option<Self>, InvalidDetail> {
        let text_bytes: usize = texts
            .clone()
            .map(|(_, text)| text.len() + MEMBER_OVERHEAD_BYTES)
            .sum();
        if text_bytes == 0 {
            return Ok(metadata);
        }
        let own = metadata.as_ref().map_or("{}", Self::json);
        let fields = Fields::parse_for_details(own);
        let known = fields.details();
        // The comma before the request's own members takes the place of their opening brace.
        let (separator, rest) = match own {
            "{}" => ("", "}"),
            _ => (",", &own[1..]),
        };
        let mut json = String::with_capacity(text_bytes.min(METADATA_BYTES_MAX) + own.len());
        let mut typed = 0_u64;
        for (field, text) in texts {
            field.check(text)?;
            typed |= 1_u64 << field.index();
            let has_key = !fields.0.is_empty() && fields.0.contains_key(&field.key());
            match known.get(field) {
                Some(stated) if Fields::is_same_text(stated, text) => {}
                None if !has_key => {}
                _ => return Err(field.invalid("differs from what `metadata` states; remove one of the two")),
            }
            if has_key {
                continue;
            }
            push_member(&mut json, field, text);
            if json.len() + separator.len() + rest.len() > METADATA_BYTES_MAX {
                return Err(field.invalid(
                    "does not fit: a payment's details and its `metadata` together must be at most 4096 bytes of JSON",
                ));
            }
        }
        match json.is_empty() {
            true => json.push_str(own),
            false => json.extend([separator, rest]),
        }
        Ok(Some(Self::read(json).with_typed(typed)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use payment_model::details::{Attribute, Part, PaymentDetails, Role};

    const NAME: Field = Field::Party(Role::Creditor, Part::Name);
    const REMITTANCE: Field = Field::Payment(Attribute::Remittance);

    fn stored(texts: &[(Field, &str)], metadata: Option<&str>) -> Result<String, Field> {
        let metadata = metadata.map(|it| StatedPayment::read(it.to_owned()));
        match StatedPayment::with_details(texts.iter().copied(), metadata) {
            Ok(stated) => Ok(stated.map(|it| it.json().to_owned()).unwrap_or_default()),
            Err(error) => Err(error.field),
        }
    }

    #[test]
    fn typed_texts_join_the_metadata_unless_it_contradicts_them() {
        for (metadata, expected) in [
            (None, Ok(r#"{"creditor_name":"A B"}"#)),
            (Some("{}"), Ok(r#"{"creditor_name":"A B"}"#)),
            (Some(r#"{"n":1.50}"#), Ok(r#"{"creditor_name":"A B","n":1.50}"#)),
            (
                Some(r#"{"creditor_name":"a b"}"#),
                Ok(r#"{"creditor_name":"a b"}"#),
            ),
            (
                Some(r#"{"payee":"A B"}"#),
                Ok(r#"{"creditor_name":"A B","payee":"A B"}"#),
            ),
            (Some(r#"{"creditor_name":"C"}"#), Err(NAME)),
            (Some(r#"{"\u0063reditor_name":"C"}"#), Err(NAME)),
            (Some(r#"{"creditor_name":null}"#), Err(NAME)),
            (Some(r#"{"payee":{"name":"C"}}"#), Err(NAME)),
        ] {
            assert_eq!(stored(&[(NAME, "A B")], metadata), expected.map(str::to_owned));
        }
        assert_eq!(stored(&[], None), Ok(String::new()));
        assert_eq!(
            stored(&[(REMITTANCE, "A")], Some(r#"{"remittance":"B"}"#)),
            Err(REMITTANCE)
        );
    }

    #[test]
    fn details_and_metadata_share_one_size_limit() {
        let room = METADATA_BYTES_MAX - r#"{"remittance":"A","a":""}"#.len();
        let length_with = |padding: usize| {
            let metadata = format!(r#"{{"a":"{}"}}"#, "x".repeat(padding));
            stored(&[(REMITTANCE, "A")], Some(&metadata)).map(|it| it.len())
        };
        assert_eq!(length_with(room), Ok(METADATA_BYTES_MAX));
        assert_eq!(length_with(room + 1), Err(REMITTANCE));
    }

    #[test]
    fn every_field_is_read_back_and_only_escapes_leave_the_flat_form() {
        for (name, is_flat) in [("Әлия", true), ("\"Alma\" \\ Ltd", false)] {
            let mut details = PaymentDetails::default();
            Field::all().for_each(|field| details.set(field, format!("T{:03}", field.index())));
            details.set(NAME, name.to_owned());
            let stated = StatedPayment::with_details(details.texts(), None)
                .unwrap()
                .unwrap();
            assert_eq!(stated.flat().is_some(), is_flat);
            assert_eq!(Fields::parse(stated.json().as_bytes()).details(), details);
            assert_eq!(&stated.party(Role::Creditor), details.party(Role::Creditor));
        }
    }
}
