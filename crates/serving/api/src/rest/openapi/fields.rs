//! JSON Schema builders for the field types of bodies and parameters.
//!
//! The forms are chosen for generated clients. Ids and amounts are plain strings, because a JavaScript number
//! holds only 53 bits. An unsigned 32-bit number is `int64`, because `int32` is signed. Every enum has a
//! type, and there are no union types.

use crate::service::page::Kind;
use api_types::values::schemas::{DECIMAL_64_PATTERN, DECIMAL_128_PATTERN, TIMESTAMP_PATTERN, UUID_PATTERN};
use serde_json::{Map, Value, json};

/// The name and schema of an object's field.
pub(super) type Field = (&'static str, Value);

/// A `$ref` to a component schema.
pub(super) fn reference(name: &str) -> Value {
    json!({ "$ref": format!("#/components/schemas/{name}") })
}

/// A string with a pattern.
pub(super) fn string_matching(pattern: &str, description: &str) -> Value {
    json!({ "type": "string", "pattern": pattern, "description": description })
}

/// An id in a request: digits or a UUID.
pub(super) fn id(description: &str) -> Value {
    string_matching(&format!("^({DECIMAL_128_PATTERN}|{UUID_PATTERN})$"), description)
}

/// A number of up to 128 bits.
pub(super) fn uint128(description: &str) -> Value {
    string_matching(&format!("^{DECIMAL_128_PATTERN}$"), description)
}

/// A number of up to 128 bits that may be negative.
pub(super) fn int129(description: &str) -> Value {
    string_matching(&format!("^-?{DECIMAL_128_PATTERN}$"), description)
}

/// A number of up to 64 bits.
pub(super) fn uint64(description: &str) -> Value {
    string_matching(&format!("^{DECIMAL_64_PATTERN}$"), description)
}

/// A point in time in a request.
pub(super) fn timestamp(description: &str) -> Value {
    string_matching(
        TIMESTAMP_PATTERN,
        &format!("{description} Nanoseconds since 1970, or RFC 3339."),
    )
}

const PAGE_DESCRIPTION: &str = "The `next_page` value of the previous page.";

/// A continuation token for a list of accounts or transfers; see `service::page`.
pub(super) fn page_token(kind: Kind) -> Value {
    let letter = match kind {
        Kind::Accounts => 'a',
        Kind::Transfers => 't',
    };
    string_matching(
        &format!("^{letter}[12][.]{DECIMAL_64_PATTERN}$"),
        PAGE_DESCRIPTION,
    )
}

/// A continuation token for the list of scheduled transfers: a due time and an id.
pub(super) fn schedule_page_token() -> Value {
    string_matching(
        &format!("^s1[.]{DECIMAL_64_PATTERN}[.]{DECIMAL_128_PATTERN}$"),
        PAGE_DESCRIPTION,
    )
}

/// A number of up to 32 bits.
pub(super) fn uint32(description: &str) -> Value {
    json!({ "type": "integer", "format": "int64", "minimum": 0, "maximum": u32::MAX, "description": description })
}

/// A number that fits a signed 32-bit integer.
pub(super) fn int32(min: u32, max: u32, description: &str) -> Value {
    json!({ "type": "integer", "format": "int32", "minimum": min, "maximum": max, "description": description })
}

/// The user-defined code of an account or transfer.
pub(super) fn code(description: &str) -> Value {
    int32(0, u32::from(u16::MAX), description)
}

/// Free-form text.
pub(super) fn text(text: &str) -> Value {
    json!({ "type": "string", "description": text })
}

pub(super) fn text_or_null(description: &str) -> Value {
    json!({ "type": ["string", "null"], "description": description })
}

/// An array of strings.
pub(super) fn string_array(description: &str) -> Value {
    json!({ "type": "array", "items": { "type": "string" }, "description": description })
}

/// A string enum.
pub(super) fn string_enum(names: &[&str], description: &str) -> Value {
    json!({ "type": "string", "enum": names, "description": description })
}

/// An array of flag names. `names` pairs each name with its bit, which the schema does not use.
pub(super) fn flag_array(names: impl Iterator<Item = (&'static str, u16)>, description: &str) -> Value {
    let names: Vec<&str> = names.map(|(name, _)| name).collect();
    json!({ "type": "array", "items": { "type": "string", "enum": names }, "description": description })
}

/// Any JSON object.
pub(super) fn any_object(description: &str) -> Value {
    json!({ "type": "object", "additionalProperties": true, "description": description })
}

/// An array of a component schema.
pub(super) fn array_of(schema_name: &str, description: &str) -> Value {
    json!({ "type": "array", "items": reference(schema_name), "description": description })
}

/// An array of a component schema, with the size limits of a request.
pub(super) fn request_array_of(schema_name: &str, description: &str) -> Value {
    let mut list = array_of(schema_name, description);
    list["minItems"] = json!(1);
    list["maxItems"] = json!(ledger::EVENTS_PER_REQUEST_MAX);
    list
}

/// A response object. Later versions may add fields to it.
pub(super) fn response_schema(description: &str, required: Vec<Field>, optional: Vec<Field>) -> Value {
    let required_names: Vec<&str> = required.iter().map(|(name, _)| *name).collect();
    let properties: Map<String, Value> = required
        .iter()
        .chain(&optional)
        .map(|(name, schema)| ((*name).to_owned(), schema.clone()))
        .collect();
    json!({ "type": "object", "description": description, "required": required_names, "properties": properties })
}

/// A request object. Unknown fields are rejected.
pub(super) fn request_schema(description: &str, required: Vec<Field>, optional: Vec<Field>) -> Value {
    let mut object = response_schema(description, required, optional);
    object["additionalProperties"] = json!(false);
    object
}

pub(super) fn join_fields(mut first: Vec<Field>, rest: Vec<Field>) -> Vec<Field> {
    first.extend(rest);
    first
}
