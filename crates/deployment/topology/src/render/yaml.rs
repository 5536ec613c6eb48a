//! Serializes the YAML files of all services in one style.
//!
//! Patroni reads YAML 1.1, so strings such as `off`, `0600` and `12:30` must be quoted. Long
//! lines are never folded, because scripts and operators search these files line by line.

use super::HEADER;
use serde::Serialize;

/// A file with the header comment and one document. Keys keep their order.
pub fn file(document: &impl Serialize) -> String {
    format!("# {HEADER}\n{}", to_string(document))
}

fn to_string(document: &impl Serialize) -> String {
    let options = serde_saphyr::ser_options! {
        yaml_12: false,
        compact_list_indent: false,
        folded_wrap_chars: usize::MAX,
    };
    serde_saphyr::to_string_with_options(document, options).expect("validated paths are UTF-8")
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn strings_that_yaml_1_1_reads_as_other_types_are_quoted() {
        let booleans = ["on", "off", "Off", "yes", "no", "y", "n", "true"];
        let numbers = ["0600", "1e3", "0x1f", "1_000", "12:30", "0.9", "123456e78901"];
        let others = ["", "~", "null", "2026-01-31", "[::1]:5432", "- x"];
        for word in [&booleans[..], &numbers, &others].concat() {
            assert_eq!(to_string(&json!({ "key": word })), format!("key: \"{word}\"\n"));
            assert_eq!(to_string(&json!([word])), format!("- \"{word}\"\n"));
            assert_eq!(to_string(&json!({ word: 1 })), format!("\"{word}\": 1\n"));
        }
    }

    #[test]
    fn long_strings_stay_on_one_line() {
        let long = ["word"; 100].join(" ");
        assert_eq!(to_string(&json!({ "key": long })), format!("key: {long}\n"));
    }
}
