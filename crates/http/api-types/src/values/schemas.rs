//! The JSON schemas of the field types, and the patterns that they share with parameters.

use super::{
    AccountName, CaseNote, Decimal, HolderAddress, Id, List, Map, Metadata, MinorUnits, Name, Note,
    RawObject, ShortText, SignedDecimal, Timestamp, Uint64,
};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use std::borrow::Cow;

/// Matches 0 to 2^128 − 1, and some larger numbers that the parser rejects.
pub const DECIMAL_128_PATTERN: &str = "(0|[1-9][0-9]{0,38})";
/// Like [`DECIMAL_128_PATTERN`], for numbers up to 2^64 − 1.
pub const DECIMAL_64_PATTERN: &str = "(0|[1-9][0-9]{0,19})";
/// A UUID with its hyphens.
pub const UUID_PATTERN: &str = "[0-9a-fA-F]{8}-[0-9a-fA-F]{4}-[0-9a-fA-F]{4}-[0-9a-fA-F]{4}-[0-9a-fA-F]{12}";
/// Digits, or an RFC 3339 date and time.
pub const TIMESTAMP_PATTERN: &str = "^[0-9][-+0-9TZtz:. ]*$";

fn text() -> Schema {
    json_schema!({ "type": "string" })
}

fn text_matching(pattern: &str) -> Schema {
    json_schema!({ "type": "string", "pattern": pattern })
}

fn any_object() -> Schema {
    json_schema!({ "type": "object", "additionalProperties": true })
}

/// Implements `JsonSchema` for field types, as `[generic parameters] type => inline schema`.
macro_rules! field_schemas {
    ($([$($generics:tt)*] $field:ty => $schema:expr;)+) => {$(
        impl<$($generics)*> JsonSchema for $field {
            fn inline_schema() -> bool {
                true
            }

            fn schema_name() -> Cow<'static, str> {
                stringify!($field).into()
            }

            fn json_schema(_: &mut SchemaGenerator) -> Schema {
                $schema
            }
        }
    )+};
}
pub(super) use field_schemas;

field_schemas! {
    [] Name => text();
    [] ShortText => text();
    [] Note => text();
    [] CaseNote => text();
    [] AccountName => text();
    [] HolderAddress => text();
    [] Id => text_matching(&format!("^({DECIMAL_128_PATTERN}|{UUID_PATTERN})$"));
    [] MinorUnits => text_matching(&format!("^{DECIMAL_128_PATTERN}$"));
    [] Decimal => text_matching(&format!("^{DECIMAL_128_PATTERN}$"));
    [] SignedDecimal => text_matching(&format!("^-?{DECIMAL_128_PATTERN}$"));
    [] Uint64 => text_matching(&format!("^{DECIMAL_64_PATTERN}$"));
    [] Timestamp => text_matching(TIMESTAMP_PATTERN);
    [] Metadata => any_object();
    [] RawObject => any_object();
    [T, const MAX: usize] List<T, MAX> => json_schema!({ "type": "array", "items": text() });
    [K, V, const MAX: usize, const UNIQUE: bool] Map<K, V, MAX, UNIQUE> =>
        json_schema!({ "type": "object", "additionalProperties": text() });
}
