//! A payment's metadata, read once where it enters.
//!
//! Most metadata is flat: an object of strings without escapes. One pass finds its members, and later readers borrow them.
//! Any other text has no members here, and its readers use their general parser, with the same results.

use crate::party::{invalid_identifiers, party_from};
use crate::spellings::{PartyText, Spelling, party_texts};
use crate::{Fields, InvalidIdentifier, Party, Role};
use payment_model::details::{Field, Part};
use std::ops::Range;

/// The metadata that a request states for one transfer.
#[derive(Debug)]
pub struct StatedPayment {
    json: String,
    /// `None` unless the text is flat.
    members: Option<Vec<FlatMember>>,
    /// One bit for each [`Field::index`] that the request gave as a typed field, so that errors can name that.
    typed: u64,
}

#[derive(Debug)]
struct FlatMember {
    key: Range<usize>,
    text: Range<usize>,
    /// `None` unless it states a party. A blank text states nothing, and only the last value of a repeated key counts.
    spelling: Option<Spelling>,
}

/// `None` unless the text is a compact JSON object of strings that need neither decoding nor repair.
fn flat_members(source: &str) -> Option<Vec<FlatMember>> {
    let json = source.as_bytes();
    // This has no branches, so the compiler vectorizes it.
    if json
        .iter()
        .fold(false, |found, &byte| found | (byte == b'\\') | (byte < b' '))
    {
        return None;
    }
    let mut quotes = memchr::memchr_iter(b'"', json);
    let mut next_string = || Some(quotes.next()? + 1..quotes.next()?);
    let (mut members, mut end) = (Vec::<FlatMember>::with_capacity(8), 0);
    while let Some(key) = next_string() {
        let text = next_string()?;
        let opening: &[u8] = if members.is_empty() { b"{\"" } else { b"\",\"" };
        // Some keys that begin with `$` are reserved.
        if json[end..key.start] != *opening
            || json[key.end..text.start] != *b"\":\""
            || json[key.start] == b'$'
        {
            return None;
        }
        end = text.end;
        let name = &source[key.clone()];
        let spelling = Spelling::of(&[name]);
        if spelling.is_some() {
            for earlier in &mut members {
                if earlier.spelling == spelling && source[earlier.key.clone()] == *name {
                    earlier.spelling = None;
                }
            }
        }
        let spelling = spelling.filter(|_| !source[text.clone()].trim_start().is_empty());
        members.push(FlatMember { key, text, spelling });
    }
    (!members.is_empty() && json[end..] == *b"\"}").then_some(members)
}

impl StatedPayment {
    /// Reads text that is already in its stored form.
    #[must_use]
    pub fn read(json: String) -> Self {
        Self {
            members: flat_members(&json),
            json,
            typed: 0,
        }
    }

    pub(crate) fn with_typed(self, typed: u64) -> Self {
        Self { typed, ..self }
    }

    /// Whether the request gave this field as such, and not in its metadata.
    #[must_use]
    pub fn is_typed(&self, field: Field) -> bool {
        self.typed & (1 << field.index()) != 0
    }

    /// Validates a client's text, and brings it into its stored form.
    ///
    /// # Errors
    /// As [`wire::metadata::compact`].
    pub fn from_client(text: &str) -> Result<Self, &'static str> {
        if text.len() <= wire::metadata::METADATA_BYTES_MAX
            && let members @ Some(_) = flat_members(text)
        {
            return Ok(Self {
                json: text.to_owned(),
                members,
                typed: 0,
            });
        }
        wire::metadata::compact(text).map(Self::read)
    }

    /// The stored form.
    #[must_use]
    pub fn json(&self) -> &str {
        &self.json
    }

    /// The keys and texts in their order, including repeated keys. `None` unless the metadata is flat.
    #[must_use]
    pub fn flat(&self) -> Option<impl DoubleEndedIterator<Item = (&str, &str)>> {
        let members = self.members.as_ref()?.iter();
        Some(members.map(|it| (&self.json[it.key.clone()], &self.json[it.text.clone()])))
    }

    /// Whether every JSON reader can decode the text.
    #[must_use]
    pub fn is_readable(&self) -> bool {
        self.members.is_some() || wire::metadata::is_readable_compact(&self.json)
    }

    /// `None` unless the metadata is flat.
    fn flat_party_texts(&self) -> Option<impl Iterator<Item = PartyText<'_>> + Clone> {
        let members = self.members.as_ref()?.iter();
        Some(members.filter_map(move |it| {
            Some(PartyText {
                spelling: it.spelling?,
                text: self.json[it.text.clone()].into(),
                path: [&self.json[it.key.clone()], "", ""],
            })
        }))
    }

    /// The account number and the bank of [`Self::party`]. Its other fields may be missing.
    #[must_use]
    pub fn account_of(&self, role: Role) -> Party {
        let Some(texts) = self.flat_party_texts() else {
            return self.party(role);
        };
        let wanted = texts.filter(|it| matches!(it.spelling.part(), Part::AccountNumber | Part::Bank));
        party_from(wanted, role)
    }

    /// The party as this text alone states it.
    #[must_use]
    pub fn party(&self, role: Role) -> Party {
        match self.flat_party_texts() {
            Some(texts) => party_from(texts, role),
            None => Fields::parse_for_details(&self.json).party(role),
        }
    }

    /// The parties and attributes that this text alone states.
    #[must_use]
    pub fn details(&self) -> payment_model::details::PaymentDetails {
        Fields::parse_for_details(&self.json).details()
    }

    /// The mistyped IBANs and BICs of both parties.
    #[must_use]
    pub fn invalid_identifiers(&self) -> Vec<InvalidIdentifier> {
        let path_of = |keys: &[&str]| self.path_in_request(keys);
        if let Some(texts) = self.flat_party_texts() {
            return invalid_identifiers(texts, path_of);
        }
        let fields = Fields::parse_for_details(&self.json);
        let texts = party_texts(&fields.0);
        invalid_identifiers(texts.iter().cloned(), path_of)
    }

    /// Where the request has the text that is stored under these keys.
    fn path_in_request(&self, keys: &[&str]) -> Vec<String> {
        match Field::of_key(keys[0]).filter(|it| self.is_typed(*it)) {
            Some(field) => field.to_string().split('.').map(str::to_owned).collect(),
            None => std::iter::once("metadata")
                .chain(keys.iter().copied().filter(|it| !it.is_empty()))
                .map(str::to_owned)
                .collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_flat_reader_agrees_with_the_general_one_after_any_single_edit() {
        let json = r#"{"creditor_name":"A","debtor_account":"1","creditor_name":"B","payee":"D","payerIban":"2","debtor_town":"C","":""}"#;
        assert!(StatedPayment::read(json.to_owned()).flat().is_some());
        for position in 0..=json.len() {
            for inserted in [
                "", "\"", "\\", "\\ud800", ",", ":", "{", "}", " ", "\n", "$", "é", "1", "\"\"",
            ] {
                for rest in [position, json.len().min(position + 1)] {
                    let text = [&json[..position], inserted, &json[rest..]].concat();
                    let stated = StatedPayment::from_client(&text);
                    let stored = stated.as_ref().map(|it| it.json().to_owned()).map_err(|it| *it);
                    assert_eq!(stored, wire::metadata::compact(&text), "{text}");
                    let Ok(stated) = stated else { continue };
                    let bytes = stated.json().as_bytes();
                    assert_eq!(
                        stated.is_readable(),
                        wire::metadata::check_readable(bytes).is_ok(),
                        "{text}"
                    );
                    for role in [Role::Debtor, Role::Creditor] {
                        assert_eq!(stated.party(role), Fields::parse(bytes).party(role), "{text}");
                        let account = |party: Party| (party.account_number, party.bank);
                        assert_eq!(
                            account(stated.account_of(role)),
                            account(stated.party(role)),
                            "{text}"
                        );
                    }
                }
            }
        }
    }
}
