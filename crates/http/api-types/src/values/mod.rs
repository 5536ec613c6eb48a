//! Field types. Each type checks its limits when it is deserialized, so the server enforces them and a client
//! need not.
//!
//! The server's deserializer recognizes [`Id`], [`MinorUnits`], [`Uint64`], [`Metadata`] and [`RawJson`] by
//! name. It accepts every spelling that a batch does, and passes the value on as a string.

pub(crate) mod names;
mod numbers;
pub mod schemas;

use serde::de::{Error, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::value::RawValue;
use std::collections::BTreeMap;
use std::marker::PhantomData;

pub use numbers::{Decimal, Id, MinorUnits, SignedDecimal, Uint64};

/// Declares a string type with a list of `condition => error detail` checks.
macro_rules! checked_string {
    ($(#[$doc:meta])* $name:ident, $($is_valid:expr => $detail:expr),+) => {
        $(#[$doc])*
        #[derive(Clone, Debug, Serialize)]
        pub struct $name(pub String);

        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                let text = String::deserialize(deserializer)?;
                $(if !$is_valid(&text) {
                    return Err(Error::custom($detail));
                })+
                Ok(Self(text))
            }
        }

        impl From<&str> for $name {
            fn from(text: &str) -> Self {
                Self(text.to_owned())
            }
        }

        impl From<$name> for String {
            fn from(text: $name) -> Self {
                text.0
            }
        }
    };
}

const EXPECTED_LENGTH: &str = "must be 1 to 256 bytes long";

fn is_short(text: &str) -> bool {
    (1..=256).contains(&text.len())
}

checked_string! {
    /// A string of 1 to 256 bytes.
    ShortText, is_short => EXPECTED_LENGTH
}
checked_string! {
    /// A user's subject at an identity provider, or the empty string.
    Subject, |text: &str| text.is_empty() || is_short(text) => EXPECTED_LENGTH
}
checked_string! {
    /// The name of a role, permission or operation.
    Name, is_short => EXPECTED_LENGTH, access_state::is_valid_role_name => "must contain only letters, digits and _"
}
checked_string! {
    /// The role that an identity provider's group maps to.
    MappedRole, access_state::is_valid_role_name => "must be a role name: letters, digits and _"
}

checked_string! {
    /// An account's name, which may be empty.
    AccountName, |text: &str| text.chars().count() <= 140 => "must have at most 140 characters",
    is_printable => EXPECTED_PRINTABLE
}
checked_string! {
    /// A postal address, on one line.
    HolderAddress, |text: &str| (1..=280).contains(&text.trim().chars().count()) => "must have 1 to 280 characters",
    is_printable => EXPECTED_PRINTABLE
}
checked_string! {
    /// A further search term for an account.
    Alias, |text: &str| (1..=70).contains(&text.trim().chars().count()) => "must have 1 to 70 characters",
    is_printable => EXPECTED_PRINTABLE
}

checked_string! {
    /// A person's explanation of a decision.
    Note, |text: &str| (1..=1_000).contains(&text.trim().chars().count()) => "must have 1 to 1000 characters",
    is_printable => EXPECTED_PRINTABLE
}

checked_string! {
    /// A comment on a case, which may have several lines.
    CaseNote, |text: &str| (1..=4_000).contains(&text.trim().chars().count()) => "must have 1 to 4000 characters",
    |text: &str| text.lines().all(is_printable) => EXPECTED_PRINTABLE
}

const EXPECTED_PRINTABLE: &str = "must not contain control characters";

/// Also rejects the characters that reorder the text around them, with which one name could pose as another.
fn is_printable(text: &str) -> bool {
    let is_bidi_control = |character| matches!(character, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    !text
        .chars()
        .any(|character| character.is_control() || is_bidi_control(character))
}

/// Metadata in a request: the text of a JSON object.
#[derive(Clone, Debug, Deserialize)]
pub struct Metadata(pub String);

impl Serialize for Metadata {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let json = RawValue::from_string(self.0.clone()).map_err(serde::ser::Error::custom)?;
        json.serialize(serializer)
    }
}

/// The text of any JSON value, exactly as it was sent.
#[derive(Deserialize)]
pub struct RawJson(pub String);

/// A point in time in a request, in nanoseconds since 1970.
#[derive(Deserialize)]
pub struct Timestamp(pub u64);

/// The text of any JSON object, exactly as it was sent.
pub struct RawObject(pub String);

impl<'de> Deserialize<'de> for RawObject {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let RawJson(text) = RawJson::deserialize(deserializer)?;
        match text.starts_with('{') {
            true => Ok(Self(text)),
            false => Err(Error::custom("must be an object")),
        }
    }
}

fn check_count<E: Error>(count: usize, max: usize) -> Result<(), E> {
    match count <= max {
        true => Ok(()),
        false => Err(E::custom(format!("must have at most {max} entries"))),
    }
}

/// An array of at most `MAX` strings of type `T`.
#[derive(Clone, Debug, Serialize)]
pub struct List<T, const MAX: usize>(pub Vec<T>);

impl<T: Into<String>, const MAX: usize> List<T, MAX> {
    /// Collects the items as plain strings.
    pub fn collect<C: FromIterator<String>>(self) -> C {
        self.0.into_iter().map(Into::into).collect()
    }
}

impl<'de, T: Deserialize<'de>, const MAX: usize> Deserialize<'de> for List<T, MAX> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let items = Vec::deserialize(deserializer)?;
        check_count(items.len(), MAX).map(|()| Self(items))
    }
}

/// An object of at most `MAX` strings of type `V`, with names of type `K`. A repeated name is an error if
/// `UNIQUE` is set; otherwise its last value applies.
pub struct Map<K, V, const MAX: usize, const UNIQUE: bool>(pub BTreeMap<String, String>, PhantomData<(K, V)>);

impl<'de, K, V, const MAX: usize, const UNIQUE: bool> Deserialize<'de> for Map<K, V, MAX, UNIQUE>
where
    Self: Visitor<'de, Value = Self>,
{
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Self(BTreeMap::new(), PhantomData))
    }
}

impl<'de, K, V, const MAX: usize, const UNIQUE: bool> Visitor<'de> for Map<K, V, MAX, UNIQUE>
where
    K: Deserialize<'de> + Into<String>,
    V: Deserialize<'de> + Into<String>,
{
    type Value = Self;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut entries: A) -> Result<Self, A::Error> {
        check_count(entries.size_hint().unwrap_or(usize::MAX), MAX)?;
        while let Some((name, value)) = entries.next_entry::<K, V>()? {
            if self.0.insert(name.into(), value.into()).is_some() && UNIQUE {
                return Err(Error::custom("is given twice"));
            }
        }
        Ok(self)
    }
}
