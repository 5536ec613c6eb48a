//! Parses PostgreSQL's `jsonlog` and keeps only what may leave the host. Details, statements and contexts are
//! dropped because they contain row keys and values, and quoted text in some messages is redacted for the
//! same reason.

use crate::formats::{ParsedLine, take_string};
use crate::{Fields, Level, timestamp};
use serde_json::Value;

/// The fields that are kept, each with its ECS name.
const KEPT_FIELDS: [(&str, &str); 8] = [
    ("state_code", "error.code"),
    ("pid", "process.pid"),
    ("user", "user.name"),
    ("dbname", "postgresql.database"),
    ("application_name", "postgresql.application"),
    ("backend_type", "postgresql.backend"),
    ("query_id", "postgresql.query"),
    ("hint", "postgresql.hint"),
];

pub fn parse_line(mut map: Fields) -> ParsedLine {
    let timestamp = take_string(&mut map, "timestamp").and_then(|text| timestamp::parse(&text));
    let level = take_string(&mut map, "error_severity").and_then(|word| Level::from_name(&word));
    let message = take_string(&mut map, "message").unwrap_or_default();
    let mut extra = Fields::new();
    for (name, ecs_name) in KEPT_FIELDS {
        // Skip empty values, including the success code that most lines carry.
        if let Some(value) = map
            .remove(name)
            .filter(|value| *value != "00000" && *value != "" && *value != 0)
        {
            extra.insert(ecs_name.to_owned(), value);
        }
    }
    let code = extra
        .get("error.code")
        .and_then(Value::as_str)
        .unwrap_or_default();
    let message = match may_quote_values(code) {
        true => redact_quoted(&message),
        false => message,
    };
    ParsedLine {
        timestamp,
        level,
        message,
        extra,
    }
}

/// Data errors (class 22) and statement errors (class 42) quote the client's input. In class 42, a value in
/// the wrong quotes is reported as an identifier.
fn may_quote_values(code: &str) -> bool {
    code.starts_with("22") || code.starts_with("42")
}

/// Redacts from the first quotation mark to the last, because values may contain quotation marks themselves.
fn redact_quoted(message: &str) -> String {
    match (message.find('"'), message.rfind('"')) {
        (Some(first), Some(last)) if first < last => {
            format!("{}\"…\"{}", &message[..first], &message[last + 1..])
        }
        _ => message.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn row_data_and_statements_are_dropped() {
        let line = r#"{"timestamp":"2026-12-22 07:54:11.773 UTC","user":"shanraq_reader","dbname":"shanraq","pid":7,
            "error_severity":"ERROR","state_code":"22P02","message":"invalid input syntax for type bigint: \"Aigerim \"A\" K\"",
            "detail":"Key (id)=(4711) exists","statement":"select 4711","context":"4711","query_id":0}"#;
        let parsed = parse_line(serde_json::from_str(line).unwrap());
        assert_eq!(parsed.message, "invalid input syntax for type bigint: \"…\"");
        assert_eq!(parsed.extra["error.code"], "22P02");
        let debug_text = format!("{parsed:?}");
        assert!(
            !debug_text.contains("4711") && !debug_text.contains("Aigerim"),
            "{debug_text}"
        );
    }
}
