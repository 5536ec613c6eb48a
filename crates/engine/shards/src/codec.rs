//! The binary encoding of commands, messages and snapshots, and of the calls between the nodes of different shards.
//!
//! Integers are little-endian, collections have a 4-byte count, and an enum or option starts with a 1-byte tag. The
//! encoding is canonical: whatever decodes, encodes to the same bytes. Decoding never panics, and allocates in
//! proportion to the input, whatever count the input claims.

mod ledger_types;

pub use ledger_types::DayAttributes;

use ledger::EncryptedMetadata;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

/// Why bytes could not be decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The data is truncated or has trailing bytes.
    #[error("the data is truncated or has trailing bytes")]
    Length,
    /// The data was written in a format that this build does not know.
    #[error("format version {0} is not supported")]
    Version(u8),
    /// A value is out of range, or contradicts another.
    #[error("the data holds an invalid {0}")]
    Invalid(&'static str),
}

/// The first byte of everything that is stored or sent.
const FORMAT_VERSION: u8 = 1;

/// A type with a binary encoding.
pub trait Codec: Sized {
    /// Appends the encoding.
    fn write(&self, out: &mut Vec<u8>);

    /// Decodes a value from the start of `input`, and advances past it.
    ///
    /// # Errors
    /// [`DecodeError`].
    fn read(input: &mut &[u8]) -> Result<Self, DecodeError>;
}

/// Encodes a value with the format version.
pub fn encode(value: &impl Codec) -> Vec<u8> {
    let mut out = vec![FORMAT_VERSION];
    value.write(&mut out);
    out
}

/// Parses the output of [`encode`].
///
/// # Errors
/// [`DecodeError`].
pub fn decode<T: Codec>(mut bytes: &[u8]) -> Result<T, DecodeError> {
    let version = u8::read(&mut bytes)?;
    if version != FORMAT_VERSION {
        return Err(DecodeError::Version(version));
    }
    let value = T::read(&mut bytes)?;
    bytes.is_empty().then_some(value).ok_or(DecodeError::Length)
}

/// Encodes the fields of a struct in the order given.
#[macro_export]
macro_rules! struct_codec {
    ($name:ty { $($field:tt),+ }) => {
        impl $crate::codec::Codec for $name {
            fn write(&self, out: &mut Vec<u8>) {
                $($crate::codec::Codec::write(&self.$field, out);)+
            }

            fn read(input: &mut &[u8]) -> Result<Self, $crate::DecodeError> {
                Ok(Self { $($field: $crate::codec::Codec::read(input)?),+ })
            }
        }
    };
}
pub use struct_codec;

/// Encodes an enum as its tag and its fields. The tags are part of the disk format and must never be renumbered.
#[macro_export]
macro_rules! enum_codec {
    ($name:ty { $($tag:literal => $variant:ident $(($($value:ident),+))? $({ $($field:ident),+ })?),+ $(,)? }) => {
        impl $crate::codec::Codec for $name {
            fn write(&self, out: &mut Vec<u8>) {
                match self {
                    $(Self::$variant $(($($value),+))? $({ $($field),+ })? => {
                        out.push($tag);
                        $($($crate::codec::Codec::write($value, out);)+)?
                        $($($crate::codec::Codec::write($field, out);)+)?
                    })+
                }
            }

            fn read(input: &mut &[u8]) -> Result<Self, $crate::DecodeError> {
                match <u8 as $crate::codec::Codec>::read(input)? {
                    $($tag => {
                        $($(let $value = $crate::codec::Codec::read(input)?;)+)?
                        $($(let $field = $crate::codec::Codec::read(input)?;)+)?
                        Ok(Self::$variant $(($($value),+))? $({ $($field),+ })?)
                    })+
                    _ => Err($crate::DecodeError::Invalid(stringify!($name))),
                }
            }
        }
    };
}
pub use enum_codec;

macro_rules! integer_codec {
    ($($name:ty),+) => {
        $(impl Codec for $name {
            fn write(&self, out: &mut Vec<u8>) {
                out.extend_from_slice(&self.to_le_bytes());
            }

            fn read(input: &mut &[u8]) -> Result<Self, DecodeError> {
                let (head, rest) = input.split_first_chunk().ok_or(DecodeError::Length)?;
                *input = rest;
                Ok(Self::from_le_bytes(*head))
            }
        })+
    };
}
integer_codec!(u8, u16, u32, u64, u128);

impl Codec for bool {
    fn write(&self, out: &mut Vec<u8>) {
        out.push(u8::from(*self));
    }

    fn read(input: &mut &[u8]) -> Result<Self, DecodeError> {
        match u8::read(input)? {
            0 => Ok(false),
            1 => Ok(true),
            _ => Err(DecodeError::Invalid("boolean")),
        }
    }
}

impl<T: Codec> Codec for Option<T> {
    fn write(&self, out: &mut Vec<u8>) {
        self.is_some().write(out);
        if let Some(value) = self {
            value.write(out);
        }
    }

    fn read(input: &mut &[u8]) -> Result<Self, DecodeError> {
        bool::read(input)?.then(|| T::read(input)).transpose()
    }
}

impl<T: Codec, E: Codec> Codec for Result<T, E> {
    fn write(&self, out: &mut Vec<u8>) {
        self.is_ok().write(out);
        match self {
            Ok(value) => value.write(out),
            Err(error) => error.write(out),
        }
    }

    fn read(input: &mut &[u8]) -> Result<Self, DecodeError> {
        Ok(match bool::read(input)? {
            true => Ok(T::read(input)?),
            false => Err(E::read(input)?),
        })
    }
}

impl<A: Codec, B: Codec> Codec for (A, B) {
    fn write(&self, out: &mut Vec<u8>) {
        self.0.write(out);
        self.1.write(out);
    }

    fn read(input: &mut &[u8]) -> Result<Self, DecodeError> {
        Ok((A::read(input)?, B::read(input)?))
    }
}

impl<T: Codec> Codec for Arc<T> {
    fn write(&self, out: &mut Vec<u8>) {
        T::write(self, out);
    }

    fn read(input: &mut &[u8]) -> Result<Self, DecodeError> {
        T::read(input).map(Self::new)
    }
}

fn write_count(count: usize, out: &mut Vec<u8>) {
    u32::try_from(count)
        .expect("a collection has fewer than 2^32 items")
        .write(out);
}

fn write_items<'a, T: Codec + 'a>(items: impl ExactSizeIterator<Item = &'a T>, out: &mut Vec<u8>) {
    out.reserve(items.len() * size_of::<T>());
    write_count(items.len(), out);
    items.for_each(|item| item.write(out));
}

impl<T: Codec> Codec for Vec<T> {
    fn write(&self, out: &mut Vec<u8>) {
        write_items(self.iter(), out);
    }

    fn read(input: &mut &[u8]) -> Result<Self, DecodeError> {
        let count = u32::read(input)? as usize;
        let mut items = Self::with_capacity(count.min(2 * input.len() / size_of::<T>().max(1)));
        for _ in 0..count {
            items.push(T::read(input)?);
        }
        Ok(items)
    }
}

impl<T: Codec> Codec for VecDeque<T> {
    fn write(&self, out: &mut Vec<u8>) {
        write_items(self.iter(), out);
    }

    fn read(input: &mut &[u8]) -> Result<Self, DecodeError> {
        Vec::read(input).map(Self::from)
    }
}

impl<T: Codec + Ord> Codec for BTreeSet<T> {
    fn write(&self, out: &mut Vec<u8>) {
        write_items(self.iter(), out);
    }

    fn read(input: &mut &[u8]) -> Result<Self, DecodeError> {
        let items = Vec::<T>::read(input)?;
        if !items.is_sorted_by(|a, b| a < b) {
            return Err(DecodeError::Invalid("order of a set"));
        }
        Ok(items.into_iter().collect())
    }
}

impl<K: Codec + Ord, V: Codec> Codec for BTreeMap<K, V> {
    fn write(&self, out: &mut Vec<u8>) {
        out.reserve(self.len() * size_of::<(K, V)>());
        write_count(self.len(), out);
        for (key, value) in self {
            key.write(out);
            value.write(out);
        }
    }

    fn read(input: &mut &[u8]) -> Result<Self, DecodeError> {
        let items = Vec::<(K, V)>::read(input)?;
        if !items.is_sorted_by(|a, b| a.0 < b.0) {
            return Err(DecodeError::Invalid("order of a map"));
        }
        Ok(items.into_iter().collect())
    }
}

impl Codec for EncryptedMetadata {
    fn write(&self, out: &mut Vec<u8>) {
        write_count(self.len(), out);
        out.extend_from_slice(self);
    }

    fn read(input: &mut &[u8]) -> Result<Self, DecodeError> {
        let length = u32::read(input)? as usize;
        Ok(input.split_off(..length).ok_or(DecodeError::Length)?.into())
    }
}

impl Codec for String {
    fn write(&self, out: &mut Vec<u8>) {
        write_count(self.len(), out);
        out.extend_from_slice(self.as_bytes());
    }

    fn read(input: &mut &[u8]) -> Result<Self, DecodeError> {
        Self::from_utf8(EncryptedMetadata::read(input)?.to_vec()).map_err(|_| DecodeError::Invalid("text"))
    }
}
