//! A payment's metadata, read once where it enters.
//!
//! Most metadata is flat: an object of strings without escapes. One pass finds its members, and later readers borrow them.
//! Any other text has no members here, and its readers use their general parser, with the same results.

use crate::{Fields, Party, Role};
use std::ops::Range;

/// The metadata that a request states for one transfer.
#[derive(Debug)]
pub struct StatedPayment {
    json: String,
    /// `None` unless the text is flat.
    members: Option<Vec<FlatMember>>,
}

#[derive(Debug)]
struct FlatMember {
    key: Range<usize>,
    text: Range<usize>,
}

/// `None` unless the text is a compact JSON object of strings that need neither decoding nor repair.
fn flat_members(json: &[u8]) -> Option<Vec<FlatMember>> {
    // This has no branches, so the compiler vectorizes it.
    if json
        .iter()
        .fold(false, |found, &byte| found | (byte == b'\\') | (byte < b' '))
    {
        return None;
    }
    let mut quotes = memchr::memchr_iter(b'"', json);
    let mut next_string = || Some(quotes.next()? + 1..quotes.next()?);
    let (mut members, mut end) = (Vec::with_capacity(8), 0);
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
        members.push(FlatMember { key, text });
    }
    (!members.is_empty() && json[end..] == *b"\"}").then_some(members)
}

impl StatedPayment {
    /// Reads text that is already in its stored form.
    #[must_use]
    pub fn read(json: String) -> Self {
        Self {
            members: flat_members(json.as_bytes()),
            json,
        }
    }

    /// Validates a client's text, and brings it into its stored form.
    ///
    /// # Errors
    /// As [`wire::metadata::compact`].
    pub fn from_client(text: &str) -> Result<Self, &'static str> {
        if text.len() <= wire::metadata::METADATA_BYTES_MAX
            && let members @ Some(_) = flat_members(text.as_bytes())
        {
            return Ok(Self {
                json: text.to_owned(),
                members,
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

    /// The account number and the bank of [`Self::party`]. Its other fields may be missing.
    #[must_use]
    pub fn account_of(&self, role: Role) -> Party {
        let Some(members) = self.flat() else {
            return self.party(role);
        };
        let mut party = Party::default();
        for (key, text) in members {
            let field = match key.strip_prefix(role.word()) {
                Some("_account") => &mut party.account_number,
                Some("_agent") => &mut party.bank,
                _ => continue,
            };
            *field = (!text.trim().is_empty()).then(|| text.to_owned());
        }
        party
    }

    /// The party as this text alone states it.
    #[must_use]
    pub fn party(&self, role: Role) -> Party {
        let Some(members) = self.flat() else {
            return Fields::parse(self.json.as_bytes()).party(role);
        };
        let own: Vec<(&str, &str)> = members
            .filter_map(|(key, text)| Some((key.strip_prefix(role.word())?.strip_prefix('_')?, text)))
            .collect();
        Party::read(|wanted, member| {
            let (_, text) = own.iter().rfind(|(key, _)| *key == wanted && member.is_none())?;
            (!text.trim().is_empty()).then(|| (*text).to_owned())
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_flat_reader_agrees_with_the_general_one_after_any_single_edit() {
        let json =
            r#"{"creditor_name":"A","debtor_account":"1","creditor_name":"B","debtor_town":"C","":""}"#;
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
