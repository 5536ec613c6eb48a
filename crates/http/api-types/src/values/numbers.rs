//! Numbers that are decimal strings in JSON, because a JSON number loses precision above 2^53.

use ledger::SignedAmount;
use serde::de::{Error, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::fmt;

/// Reads the string in a newtype.
struct TextVisitor;

impl<'de> Visitor<'de> for TextVisitor {
    type Value = String;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a decimal string")
    }

    fn visit_newtype_struct<D: Deserializer<'de>>(self, deserializer: D) -> Result<String, D::Error> {
        String::deserialize(deserializer)
    }
}

macro_rules! decimal_string {
    ($(#[$attribute:meta])* $name:ident($inner:ty), $parse:expr, $write:ident) => {
        $(#[$attribute])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub struct $name(pub $inner);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }

        impl Serialize for $name {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                $write(self.0, serializer)
            }
        }

        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                let text = deserializer.deserialize_newtype_struct(stringify!($name), TextVisitor)?;
                $parse(&text).map(Self).map_err(Error::custom)
            }
        }
    };
}

decimal_string! {
    /// A number of up to 128 bits in a response.
    #[derive(PartialOrd, Ord, Hash)]
    Decimal(u128), str::parse, write_integer
}
decimal_string! {
    /// A number that may be negative.
    SignedDecimal(SignedAmount), parse_signed, write_signed
}
decimal_string! {
    /// A 64-bit number. A request may also have it as an integer.
    #[derive(PartialOrd, Ord, Hash)]
    Uint64(u64), str::parse, write_integer
}
decimal_string! {
    /// An id in a request: a number or a UUID.
    Id(u128), str::parse, write_integer
}
decimal_string! {
    /// An amount in a request, in minor units.
    #[derive(Default)]
    MinorUnits(u128), str::parse, write_integer
}

/// A response has many numbers, and `Display` takes several times as long for each.
fn write_integer<S: Serializer>(number: impl itoa::Integer, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(itoa::Buffer::new().format(number))
}

fn write_signed<S: Serializer>(amount: SignedAmount, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(&amount)
}

fn parse_signed(text: &str) -> Result<SignedAmount, std::num::ParseIntError> {
    let magnitude = text.strip_prefix('-').unwrap_or(text).parse()?;
    Ok(SignedAmount {
        is_negative: magnitude != 0 && text.starts_with('-'),
        magnitude,
    })
}

impl From<Decimal> for Id {
    fn from(id: Decimal) -> Self {
        Self(id.0)
    }
}

impl From<Decimal> for u128 {
    fn from(number: Decimal) -> Self {
        number.0
    }
}

impl From<Uint64> for u128 {
    fn from(number: Uint64) -> Self {
        number.0.into()
    }
}
