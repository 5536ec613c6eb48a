//! JSON Schema builders for the field types of bodies and parameters.
//!
//! The forms are chosen for generated clients. Ids and amounts are plain strings, because a JavaScript number
//! holds only 53 bits. An unsigned 32-bit number is `int64`, because `int32` is signed. Every enum has a
//! type, and there are no union types.

use api_types::values::schemas::{DECIMAL_64_PATTERN, DECIMAL_128_PATTERN, TIMESTAMP_PATTERN, UUID_PATTERN};
use serde_json::{Map, Value, json};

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

/// Free-form text.
pub(super) fn text(text: &str) -> Value {
    json!({ "type": "string", "description": text })
}

/// A string enum.
pub(super) fn string_enum(names: &[&str], description: &str) -> Value {
    json!({ "type": "string", "enum": names, "description": description })
}

/// Any JSON object.
pub(super) fn any_object(description: &str) -> Value {
    json!({ "type": "object", "additionalProperties": true, "description": description })
}

pub(super) fn into_members(object: Value) -> Map<String, Value> {
    match object {
        Value::Object(members) => members,
        _ => unreachable!("the value is an object literal"),
    }
}

/// Builds a parameter, moving the description from the schema to the parameter.
pub(super) fn parameter(location: &str, name: &str, mut schema: Value) -> Value {
    let description = schema
        .as_object_mut()
        .and_then(|schema| schema.remove("description"));
    json!({ "name": name, "in": location, "required": location == "path", "schema": schema, "description": description })
}
