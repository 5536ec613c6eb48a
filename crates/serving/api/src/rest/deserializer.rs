//! Deserializes a request body into a type that derives `Deserialize`, with the rules and errors of `body`.
//! Performs no I/O.
//!
//! It differs from `serde_json` in these ways:
//! - Every error has a JSON pointer, and no error quotes a value, because the value may be a secret.
//! - An `Option` field may be omitted, but must not be `null`. All other fields are required.
//! - A struct must be an object without unknown or duplicate fields.
//! - A `u64` may be an integer or a decimal string.

use crate::error::ApiError;
use crate::rest::body::{Path, Value, parse, without_nulls};
use api_types::values::RawJson;
use serde::de::{self, DeserializeOwned, DeserializeSeed, IntoDeserializer, Visitor};
use serde::forward_to_deserialize_any;
use std::borrow::Cow;
use std::marker::PhantomData;

/// Parses and validates a whole body.
pub fn from_body<T: DeserializeOwned>(body: &[u8]) -> Result<T, ApiError> {
    deserialize_value(PhantomData, Some(parse(body)?), Path::Root)
}

/// Like [`from_body`], but a field that is `null` counts as omitted.
pub fn from_body_with_nulls<T: DeserializeOwned>(body: &[u8]) -> Result<T, ApiError> {
    from_body(&without_nulls(body)?)
}

/// Parses a value that was found at `path`.
pub fn from_raw<T: DeserializeOwned>(json: &RawJson, path: Path<'_>) -> Result<T, ApiError> {
    from_value(parse(json.0.as_bytes())?, path)
}

pub(super) fn from_value<T: DeserializeOwned>(value: Value<'_>, path: Path<'_>) -> Result<T, ApiError> {
    deserialize_value(PhantomData, Some(value), path)
}

fn deserialize_value<'de, S: DeserializeSeed<'de>>(
    seed: S,
    value: Option<Value<'de>>,
    path: Path<'_>,
) -> Result<S::Value, ApiError> {
    let result = seed.deserialize(ValueDeserializer { value, path });
    result.map_err(|error| error.locate_at(&path))
}

#[derive(Debug, thiserror::Error)]
enum Error {
    #[error(transparent)]
    Located(#[from] ApiError),
    /// A failed check in a `Deserialize` implementation, which does not know its location.
    #[error("{0}")]
    Unlocated(String),
}

impl Error {
    fn locate_at(self, path: &Path<'_>) -> ApiError {
        match self {
            Self::Located(error) => error,
            Self::Unlocated(detail) => path.invalid(detail),
        }
    }
}

impl de::Error for Error {
    fn custom<T: std::fmt::Display>(detail: T) -> Self {
        Self::Unlocated(detail.to_string())
    }
}

struct ValueDeserializer<'de, 'p> {
    /// `None` for an omitted field.
    value: Option<Value<'de>>,
    path: Path<'p>,
}

impl<'de> ValueDeserializer<'de, '_> {
    fn required_value(&self) -> Result<Value<'de>, ApiError> {
        self.value.ok_or_else(|| self.path.invalid("is missing"))
    }

    /// Parses the value like the field of the same kind in a batch, if the named type of `api_types::values`
    /// expects that.
    fn field_text(&self, type_name: &str) -> Result<Option<String>, ApiError> {
        Ok(Some(match type_name {
            "Id" => self.required_value()?.id(&self.path)?.to_string(),
            "MinorUnits" => self.required_value()?.amount(&self.path)?.to_string(),
            "Uint64" => self.required_value()?.nanoseconds(&self.path)?.to_string(),
            "Metadata" => self.required_value()?.metadata(&self.path)?,
            "RawJson" => self.required_value()?.text().to_owned(),
            _ => return Ok(None),
        }))
    }
}

impl<'de> de::Deserializer<'de> for ValueDeserializer<'de, '_> {
    type Error = Error;

    /// Reached only if a body type contains a type that has no method below, which is a programming error.
    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Error> {
        Err(ApiError::Internal.into())
    }

    forward_to_deserialize_any! {
        i8 i16 i32 i64 u8 u16 f32 f64 char str bytes byte_buf unit unit_struct tuple tuple_struct identifier
        ignored_any
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_bool(self.required_value()?.boolean(&self.path)?)
    }

    fn deserialize_u32<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_u32(self.required_value()?.small_integer(&self.path, u32::MAX)?)
    }

    fn deserialize_u64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_u64(self.required_value()?.nanoseconds(&self.path)?)
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_str(&self.required_value()?.string(&self.path)?)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.value {
            Some(_) => visitor.visit_some(self),
            None => visitor.visit_none(),
        }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, name: &str, visitor: V) -> Result<V::Value, Error> {
        match self.field_text(name)? {
            Some(text) => visitor.visit_newtype_struct(text.into_deserializer()),
            None => visitor.visit_newtype_struct(self),
        }
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &str,
        variants: &[&str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        let name = self.required_value()?.string(&self.path)?;
        if !variants.contains(&&*name) {
            return Err(Error::Unlocated(format!("must be {}", variants.join(" or "))));
        }
        visitor.visit_enum(name.into_deserializer())
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_seq(Elements {
            remaining: self.required_value()?.array(&self.path)?.into_iter().enumerate(),
            parent: self.path,
        })
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let entries = self.required_value()?.entries(&self.path)?.into_iter();
        let members = entries.map(|(name, value)| (name, Some(value)));
        visit_members(members.collect(), self.path, visitor)
    }

    /// Visits omitted fields too, so that a missing one is reported with its own pointer.
    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        let mut values = vec![None; fields.len()];
        self.required_value()?
            .fill_fields(&self.path, fields, &mut values)?;
        let names = fields.iter().copied().map(Cow::Borrowed);
        visit_members(names.zip(values).collect(), self.path, visitor)
    }
}

struct Elements<'de, 'p> {
    remaining: std::iter::Enumerate<std::vec::IntoIter<Value<'de>>>,
    parent: Path<'p>,
}

impl<'de> de::SeqAccess<'de> for Elements<'de, '_> {
    type Error = Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Error> {
        let Some((index, value)) = self.remaining.next() else {
            return Ok(None);
        };
        Ok(Some(deserialize_value(
            seed,
            Some(value),
            Path::Index(&self.parent, index),
        )?))
    }
}

type Member<'de> = (Cow<'de, str>, Option<Value<'de>>);

struct Members<'de, 'p> {
    remaining: std::vec::IntoIter<Member<'de>>,
    current: Option<Member<'de>>,
    parent: Path<'p>,
}

/// An error from the visitor refers to the member that it read last, or else to the whole object.
fn visit_members<'de, V: Visitor<'de>>(
    members: Vec<Member<'de>>,
    parent: Path<'_>,
    visitor: V,
) -> Result<V::Value, Error> {
    let mut members = Members {
        remaining: members.into_iter(),
        current: None,
        parent,
    };
    let result = visitor.visit_map(&mut members);
    result.map_err(|error| match &members.current {
        Some((name, _)) => error.locate_at(&Path::Key(&parent, name)).into(),
        None => error,
    })
}

impl<'de> de::MapAccess<'de> for Members<'de, '_> {
    type Error = Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Error> {
        self.current = self.remaining.next();
        let Some((name, _)) = &self.current else {
            return Ok(None);
        };
        let key: Result<_, Error> = seed.deserialize(name.as_ref().into_deserializer());
        let key = key.map_err(|error| self.parent.invalid(format!("names {error}")))?;
        Ok(Some(key))
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Error> {
        let (name, value) = self.current.as_ref().expect("serde reads the key first");
        Ok(deserialize_value(seed, *value, Path::Key(&self.parent, name))?)
    }

    fn size_hint(&self) -> Option<usize> {
        Some(self.remaining.len())
    }
}
