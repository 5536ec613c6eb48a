//! A sanctions list, independent of its publisher's format, and its stored form.

use crate::error::{ListError, quoted};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

/// The publisher of a list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Source {
    /// OFAC's list of Specially Designated Nationals (SDN).
    Ofac,
    /// OFAC's consolidated non-SDN list.
    OfacConsolidated,
    /// The consolidated list of the UN Security Council.
    Un,
    /// The EU's consolidated financial sanctions list.
    Eu,
    /// The UK Sanctions List, or OFSI's consolidated list that preceded it.
    Uk,
    /// The operator's own list.
    Custom,
}

impl Source {
    /// Every source.
    pub const ALL: [Self; 6] = [
        Self::Ofac,
        Self::OfacConsolidated,
        Self::Un,
        Self::Eu,
        Self::Uk,
        Self::Custom,
    ];

    /// The stable lower-case name, which serde and [`FromStr`] also use.
    pub fn name(self) -> &'static str {
        match self {
            Self::Ofac => "ofac",
            Self::OfacConsolidated => "ofac-consolidated",
            Self::Un => "un",
            Self::Eu => "eu",
            Self::Uk => "uk",
            Self::Custom => "custom",
        }
    }
}

impl fmt::Display for Source {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.pad(self.name())
    }
}

impl FromStr for Source {
    type Err = ListError;

    fn from_str(name: &str) -> Result<Self, ListError> {
        let found = Self::ALL
            .into_iter()
            .find(|source| source.name().eq_ignore_ascii_case(name));
        found.ok_or_else(|| {
            let names = Self::ALL.map(Self::name).join(", ");
            ListError::UnknownFormat(format!(
                "{} is not a list source; use one of {names}",
                quoted(name)
            ))
        })
    }
}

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
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListedName {
    /// The name as published, with its white space collapsed.
    pub text: String,
    /// Whether the publisher marks it as a weak or low-quality alias.
    pub is_weak: bool,
}

/// One designated party.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// The publisher's id, which is unique within the list.
    pub reference: String,
    /// What the entry designates.
    pub kind: EntryKind,
    /// The primary name, followed by aliases and names in their original script.
    pub names: Vec<ListedName>,
    /// The sanctions programs or regimes that designate the party.
    pub programs: Vec<String>,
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
const VERSION: u8 = 1;

impl List {
    /// Encodes the list for storage. Equal lists have equal encodings.
    ///
    /// The encoding is `SQSL`, a version byte, and the fields in their order of declaration. Counts and string
    /// lengths are LEB128 numbers. It has no checksum, because the journal has one.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = [MAGIC, &[VERSION]].concat();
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
            put_count(&mut out, entry.programs.len());
            for program in &entry.programs {
                put_text(&mut out, program);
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
        if version != VERSION {
            return Err(ListError::Stored(format!(
                "the stored sanctions list has version {version}, but this binary reads version {VERSION}; upgrade it"
            )));
        }
        let mut decoder = Decoder(rest);
        let list = decoder.list();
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

struct Decoder<'a>(&'a [u8]);

impl Decoder<'_> {
    fn list(&mut self) -> Option<List> {
        Some(List {
            source: self.text()?.parse().ok()?,
            published: if self.flag()? { Some(self.text()?) } else { None },
            entries: self.sequence(Self::entry)?,
        })
    }

    fn entry(&mut self) -> Option<Entry> {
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
