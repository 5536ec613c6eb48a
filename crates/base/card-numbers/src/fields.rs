//! Names the fields of a payment's metadata that hold a card number.

use crate::{contains, contains_in_json};
use serde_json::Value;
use std::collections::BTreeSet;

const ROOT: &str = "metadata";

/// The paths of the members with a card number, such as `metadata.payee.name`. A path has no array positions, and ends before a
/// member whose name is the card number.
#[must_use]
pub fn fields_in_metadata(json: &[u8]) -> BTreeSet<String> {
    let mut fields = BTreeSet::new();
    if contains_in_json(json) {
        collect(
            &serde_json::from_slice(json).unwrap_or_default(),
            ROOT,
            &mut fields,
        );
        // Parsing drops a repeated member.
        if fields.is_empty() {
            fields.insert(ROOT.to_owned());
        }
    }
    fields
}

fn collect(value: &Value, path: &str, fields: &mut BTreeSet<String>) {
    match value {
        Value::Array(items) => items.iter().for_each(|it| collect(it, path, fields)),
        Value::Object(members) => {
            for (name, member) in members {
                match contains(name) {
                    true => _ = fields.insert(path.to_owned()),
                    false => collect(member, &format!("{path}.{name}"), fields),
                }
            }
        }
        scalar if contains_in_json(scalar.to_string().as_bytes()) => _ = fields.insert(path.to_owned()),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_field_is_named_by_its_path_and_never_by_the_number() {
        for (json, expected) in [
            (r#"{"note":"invoice 4111"}"#, ""),
            (r#"{"note":"4111 1111 1111 1111","n":1}"#, "metadata.note"),
            (
                r#"{"a":[{"b":4111111111111111}],"c":["4111111111111111"]}"#,
                "metadata.a.b metadata.c",
            ),
            (
                r#"{"cards":{"4111111111111111":{"a":"4111111111111111"}}}"#,
                "metadata.cards",
            ),
            (r#"{"a":"4111111111111111","a":""}"#, "metadata"),
        ] {
            assert_eq!(
                Vec::from_iter(fields_in_metadata(json.as_bytes())).join(" "),
                expected,
                "{json}"
            );
        }
    }
}
