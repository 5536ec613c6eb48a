//! Validates client metadata and converts it to its stored form.
//!
//! Only whitespace between tokens is removed. Numbers, escapes and member order stay as the client wrote
//! them, so nothing is lost. Retries are compared in the [`normalized`] form, and stored idempotency markers
//! depend on the [`canonical`] one.

mod decoding;

pub use decoding::{check_readable, is_readable_compact, normalized, repaired, try_repair};
use serde::de::IgnoredAny;
use serde_json::value::RawValue;
use std::collections::BTreeMap;

/// The maximum size of metadata in bytes, after whitespace between tokens is removed.
pub const METADATA_BYTES_MAX: usize = 4_096;
/// The maximum nesting depth of objects and arrays in metadata.
pub const METADATA_DEPTH_MAX: usize = 32;

/// Checks that the text is a JSON object within the bounds, and strips white space between tokens.
///
/// # Errors
/// A description of the problem.
pub fn compact(text: &str) -> Result<String, &'static str> {
    // Reject oversized input before parsing it. The factor leaves room for indentation.
    if text.len() > 16 * METADATA_BYTES_MAX {
        return Err("must be at most 4096 bytes of JSON");
    }
    compact_valid(check_syntax(text).map_err(|_| "must be valid JSON")?)
}

/// Returns a JSON text without the whitespace around it. Unlike a [`RawValue`], it may hold any key.
///
/// # Errors
/// The first syntax error.
pub fn check_syntax(text: &str) -> serde_json::Result<&str> {
    serde_json::from_str(text).map(|IgnoredAny| text.trim_ascii())
}

/// [`compact`] for text that is known to be valid JSON.
pub fn compact_valid(json: &str) -> Result<String, &'static str> {
    if !json.starts_with('{') {
        return Err("must be a JSON object");
    }
    let mut compacted = String::with_capacity(json.len().min(METADATA_BYTES_MAX));
    let (bytes, mut depth, mut copied, mut position) = (json.as_bytes(), 0usize, 0, 0);
    while let Some(byte) = bytes.get(position) {
        position += 1;
        match byte {
            b'"' => position = string_end(bytes, position),
            b'{' | b'[' => depth += 1,
            b'}' | b']' => depth -= 1,
            b' ' | b'\t' | b'\n' | b'\r' => {
                compacted.push_str(&json[copied..position - 1]);
                copied = position;
            }
            _ => {}
        }
        if depth > METADATA_DEPTH_MAX {
            return Err("must be nested at most 32 deep");
        }
        if compacted.len() + position - copied > METADATA_BYTES_MAX {
            return Err("must be at most 4096 bytes of JSON");
        }
    }
    compacted.push_str(&json[copied..]);
    Ok(compacted)
}

/// The position after the closing quote of a string whose content starts at `position`.
fn string_end(json: &[u8], mut position: usize) -> usize {
    let is_special = |byte: &u8| matches!(byte, b'"' | b'\\');
    while let Some(offset) = json
        .get(position..)
        .and_then(|rest| rest.iter().position(is_special))
    {
        position += offset + 1;
        if json[position - 1] == b'"' {
            return position;
        }
        position += 1;
    }
    json.len()
}

/// Sorts the members of every object in compact metadata by name. Numbers and strings stay as written.
#[must_use]
pub fn canonical(json: &[u8]) -> Vec<u8> {
    let sorted = serde_json::from_slice(json).and_then(sort_members);
    sorted.map_or_else(|_| json.to_vec(), |sorted| sorted.get().as_bytes().to_vec())
}

fn sort_members(value: &RawValue) -> serde_json::Result<Box<RawValue>> {
    use serde_json::{from_str, value::to_raw_value};
    match value.get().as_bytes().first() {
        Some(b'{') => {
            let members = from_str::<BTreeMap<String, &RawValue>>(value.get())?.into_iter();
            let members = members.map(|(name, member)| Ok((name, sort_members(member)?)));
            to_raw_value(&members.collect::<serde_json::Result<BTreeMap<_, _>>>()?)
        }
        Some(b'[') => {
            let items = from_str::<Vec<&RawValue>>(value.get())?
                .into_iter()
                .map(sort_members);
            to_raw_value(&items.collect::<serde_json::Result<Vec<_>>>()?)
        }
        _ => Ok(value.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_white_space_between_tokens_is_dropped() {
        let text = " {\n \"a b\" : [ 1.0e5 , \"x \\\" } \\\\\" ] ,\t\"é\":{} }\r\n";
        assert_eq!(compact(text).unwrap(), r#"{"a b":[1.0e5,"x \" } \\"],"é":{}}"#);
    }

    #[test]
    fn the_canonical_form_sorts_members_at_every_depth_and_nothing_else() {
        let unsorted = br#"{"b":[2,1,{"y":1.0e5,"x":"\u00e9"}],"a":12345678901234567890123}"#;
        let sorted = br#"{"a":12345678901234567890123,"b":[2,1,{"x":"\u00e9","y":1.0e5}]}"#;
        assert_eq!(canonical(unsorted), sorted);
        assert_eq!(canonical(sorted), sorted);
    }

    #[test]
    fn non_objects_and_oversized_or_deeply_nested_metadata_are_rejected() {
        assert_eq!(compact("[]"), Err("must be a JSON object"));
        assert_eq!(compact("{"), Err("must be valid JSON"));
        assert_eq!(compact("{} x"), Err("must be valid JSON"));
        let at_limit = format!("{{\"a\":\"{}\"}}", "x".repeat(METADATA_BYTES_MAX - 8));
        assert_eq!(compact(&at_limit).unwrap().len(), METADATA_BYTES_MAX);
        let over_limit = format!("{{\"a\":\"{}\"}}", "x".repeat(METADATA_BYTES_MAX - 7));
        assert_eq!(compact(&over_limit), Err("must be at most 4096 bytes of JSON"));
        let nested = |n: usize| format!("{{\"a\":{}{}}}", "[".repeat(n), "]".repeat(n));
        assert!(compact(&nested(METADATA_DEPTH_MAX - 1)).is_ok());
        assert_eq!(
            compact(&nested(METADATA_DEPTH_MAX)),
            Err("must be nested at most 32 deep")
        );
    }
}
