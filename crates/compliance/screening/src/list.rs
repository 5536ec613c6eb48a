//! A sanctions list, independent of its publisher's format, and its stored form.

use crate::error::ListError;
pub(crate) use crate::source::Source;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// What an entry designates.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum EntryKind {
    /// A natural person.
    Individual,
    /// A company, a public body or another organization.
    Entity,
    /// A ship.
    Vessel,
    /// An aircraft.
    Aircraft,
}

impl EntryKind {
    const ALL: [Self; 4] = [Self::Individual, Self::Entity, Self::Vessel, Self::Aircraft];

    /// The stable lower-case name, which serde also uses.
    pub fn name(self) -> &'static str {
        match self {
            Self::Individual => "individual",
            Self::Entity => "entity",
            Self::Vessel => "vessel",
            Self::Aircraft => "aircraft",
        }
    }
}

/// One name of an entry.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ListedName {
    /// The name as published, with its white space collapsed.
    pub text: String,
    /// Whether the publisher marks it as a weak or low-quality alias.
    pub is_weak: bool,
}

impl ListedName {
    pub(crate) fn describe(&self, kind: EntryKind) -> String {
        let strength = if self.is_weak { ", weak" } else { "" };
        format!("{:?} ({kind:?}{strength})", self.text)
    }
}

/// One designated party.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// The publisher's id, which is unique within the list.
    pub reference: String,
    /// What the entry designates.
    pub kind: EntryKind,
    /// The primary name, followed by aliases and names in their original script. A party that is only
    /// known by an identifier has none.
    pub names: Vec<ListedName>,
    /// The sanctions programs or regimes that designate the party.
    pub programs: Vec<String>,
    /// What else the list says about the party.
    pub details: Details,
}

/// What identifies a party besides its names.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Details {
    /// BICs and account numbers, in the form in which they are compared.
    pub identifiers: Vec<String>,
    /// Dates, years or ranges, as published.
    pub dates_of_birth: Vec<String>,
    /// The countries of nationality, birth and address, as published.
    pub countries: Vec<String>,
}

/// One edition of a sanctions list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct List {
    /// The publisher.
    pub source: Source,
    /// The date of the edition as `YYYY-MM-DD`, if the file states it unambiguously.
    pub published: Option<String>,
    /// The entries, in the order of the file.
    pub entries: Vec<Entry>,
}

const MAGIC: &[u8] = b"SQSL";
const FIRST_VERSION: u8 = 1;
/// Adds [`Details`], and the sources that the first version lacks.
const VERSION: u8 = 2;

impl List {
    /// Whether the list needs the second version of the stored form.
    pub fn is_extended(&self) -> bool {
        matches!(self.source, Source::UsCsl | Source::Named(_))
            || self
                .entries
                .iter()
                .any(|entry| entry.details != Details::default())
    }

    /// Makes this the own list called `name`. An own list may be kept in the layout of [`Source::UsCsl`].
    ///
    /// # Errors
    /// Fails if the list or the name is a publisher's.
    pub fn rename(&mut self, name: Source) -> Result<(), ListError> {
        let is_own = name.is_own() && (self.source.is_own() || self.source == Source::UsCsl);
        if !is_own && name != self.source {
            return Err(ListError::FileSet(format!(
                "the {} list cannot be named {name}, because the names of the publishers' lists are fixed",
                self.source
            )));
        }
        self.source = name;
        Ok(())
    }

    /// Describes the names and identifiers that `successor` lacks, in alphabetical order.
    pub fn removed_by(&self, successor: &Self) -> Vec<String> {
        self.screened_values()
            .difference(&successor.screened_values())
            .cloned()
            .collect()
    }

    /// A name that becomes a weak alias, or that of another kind of party, matches less than before.
    pub(crate) fn screened_values(&self) -> BTreeSet<String> {
        let mut values = BTreeSet::new();
        for entry in &self.entries {
            for name in &entry.names {
                values.insert(name.describe(entry.kind));
            }
            values.extend(entry.details.identifiers.iter().cloned());
        }
        values
    }

    /// Encodes the list for storage, in the earliest version that can hold it. Equal lists have equal encodings.
    ///
    /// The encoding is `SQSL`, a version byte, and the fields in their order of declaration. Counts and string
    /// lengths are LEB128 numbers. It has no checksum, because the journal has one.
    pub fn encode(&self) -> Vec<u8> {
        let version = if self.is_extended() {
            VERSION
        } else {
            FIRST_VERSION
        };
        let mut out = [MAGIC, &[version]].concat();
        put_text(&mut out, self.source.name());
        out.push(self.published.is_some().into());
        if let Some(date) = &self.published {
            put_text(&mut out, date);
        }
        put_count(&mut out, self.entries.len());
        for entry in &self.entries {
            put_text(&mut out, &entry.reference);
            out.push(entry.kind as u8);
            put_count(&mut out, entry.names.len());
            for name in &entry.names {
                put_text(&mut out, &name.text);
                out.push(name.is_weak.into());
            }
            put_texts(&mut out, &entry.programs);
            if version > FIRST_VERSION {
                put_texts(&mut out, &entry.details.identifiers);
                put_texts(&mut out, &entry.details.dates_of_birth);
                put_texts(&mut out, &entry.details.countries);
            }
        }
        out
    }

    /// Decodes the output of [`List::encode`].
    ///
    /// # Errors
    /// Fails with [`ListError::Stored`] if the bytes are malformed or have an unknown version.
    pub fn decode(bytes: &[u8]) -> Result<Self, ListError> {
        let damaged = || ListError::Stored("the stored sanctions list is damaged".into());
        let (&version, rest) = bytes
            .strip_prefix(MAGIC)
            .and_then(<[u8]>::split_first)
            .ok_or_else(damaged)?;
        if !(FIRST_VERSION..=VERSION).contains(&version) {
            return Err(ListError::Stored(format!(
                "the stored sanctions list has version {version}, but this binary reads version {VERSION}; upgrade it"
            )));
        }
        let mut decoder = Decoder(rest);
        let list = decoder.list(version);
        list.filter(|_| decoder.0.is_empty()).ok_or_else(damaged)
    }
}

fn put_count(out: &mut Vec<u8>, mut count: usize) {
    while count >= 0x80 {
        out.push(count as u8 | 0x80);
        count >>= 7;
    }
    out.push(count as u8);
}

fn put_text(out: &mut Vec<u8>, text: &str) {
    put_count(out, text.len());
    out.extend_from_slice(text.as_bytes());
}

fn put_texts(out: &mut Vec<u8>, texts: &[String]) {
    put_count(out, texts.len());
    for text in texts {
        put_text(out, text);
    }
}

struct Decoder<'a>(&'a [u8]);

impl Decoder<'_> {
    fn list(&mut self, version: u8) -> Option<List> {
        Some(List {
            source: self.text()?.parse().ok()?,
            published: if self.flag()? { Some(self.text()?) } else { None },
            entries: self.sequence(|decoder| decoder.entry(version))?,
        })
    }

    fn entry(&mut self, version: u8) -> Option<Entry> {
        Some(Entry {
            reference: self.text()?,
            kind: *EntryKind::ALL.get(usize::from(self.byte()?))?,
            names: self.sequence(|decoder| {
                Some(ListedName {
                    text: decoder.text()?,
                    is_weak: decoder.flag()?,
                })
            })?,
            programs: self.sequence(Self::text)?,
            details: match version {
                FIRST_VERSION => Details::default(),
                _ => Details {
                    identifiers: self.sequence(Self::text)?,
                    dates_of_birth: self.sequence(Self::text)?,
                    countries: self.sequence(Self::text)?,
                },
            },
        })
    }

    fn sequence<T>(&mut self, item: impl Fn(&mut Self) -> Option<T>) -> Option<Vec<T>> {
        (0..self.count()?).map(|_| item(self)).collect()
    }

    fn text(&mut self) -> Option<String> {
        let length = self.count()?;
        String::from_utf8(self.0.split_off(..length)?.to_vec()).ok()
    }

    fn count(&mut self) -> Option<usize> {
        let mut count = 0u64;
        for shift in (0..35).step_by(7) {
            let byte = self.byte()?;
            count |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return count.try_into().ok();
            }
        }
        None
    }

    fn flag(&mut self) -> Option<bool> {
        self.byte().filter(|byte| *byte <= 1).map(|byte| byte == 1)
    }

    fn byte(&mut self) -> Option<u8> {
        self.0.split_off_first().copied()
    }
}
