//! Parses systemd journal entries in the format of `journalctl --output json`.

use crate::{Fields, Level, LineParser, Record};
use jiff::Timestamp;
use serde_json::Value;
use std::collections::BTreeMap;

/// The fields to request from `journalctl`. The timestamp is always included.
pub const OUTPUT_FIELDS: &str = "MESSAGE,PRIORITY,UNIT,_PID,_SYSTEMD_UNIT";

/// Parses the journal entries of one host's units, in order.
#[derive(Debug, Default)]
pub struct JournalParser {
    parsers: BTreeMap<String, LineParser>,
}

impl JournalParser {
    /// Returns `None` for an entry that has no message or does not belong to a `shanraq-….service` unit.
    pub fn parse(&mut self, entry: &str, host: &str) -> Option<Record> {
        let entry: Fields = serde_json::from_str(entry).ok()?;
        let text = |name: &str| entry.get(name).and_then(Value::as_str);
        // Pid 1 is systemd itself reporting on a unit, for example on how it exited.
        let unit = match text("_PID") {
            Some("1") => text("UNIT"),
            _ => text("_SYSTEMD_UNIT"),
        };
        let service = unit?.strip_prefix("shanraq-")?.strip_suffix(".service")?;
        let timestamp = Timestamp::from_microsecond(text("__REALTIME_TIMESTAMP")?.parse().ok()?).ok()?;
        let priority = text("PRIORITY").and_then(|number| number.parse().ok());
        let level = priority.map_or(Level::Info, Level::from_syslog);
        let message = decode_message(entry.get("MESSAGE")?)?;
        let parser = self.parsers.entry(service.to_owned());
        let parser = parser.or_insert_with(|| LineParser::new(service, host));
        Some(parser.parse_with_timestamp(&message, timestamp, level))
    }
}

/// journald encodes a message that is not plain text as an array of bytes.
fn decode_message(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Array(bytes) => {
            let bytes = bytes.iter().map(|byte| byte.as_u64()?.try_into().ok());
            let bytes: Vec<u8> = bytes.collect::<Option<_>>()?;
            Some(String::from_utf8_lossy(&bytes).into_owned())
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_of_our_units_are_read_and_others_are_not() {
        let mut parser = JournalParser::default();
        let mut parse = |text: &str| parser.parse(text, "h1").map(|record| record.to_text());
        let entry = r#"{"__REALTIME_TIMESTAMP":"1766390051773000","PRIORITY":"6","_SYSTEMD_UNIT":"shanraq-patroni.service","MESSAGE":"2025-12-22 09:54:11,773 WARNING: m"}"#;
        assert_eq!(
            parse(entry).unwrap(),
            "2025-12-22T07:54:11.773Z h1 patroni WARN  m",
            "the journal's timestamp wins over the one in the message"
        );
        let byte_array_entry = entry.replace("\"2025-12-22 09:54:11,773 WARNING: m\"", "[27,109]");
        assert_eq!(
            parse(&byte_array_entry).unwrap(),
            "2025-12-22T07:54:11.773Z h1 patroni INFO  \\u001bm"
        );
        assert_eq!(parse(&entry.replace("shanraq-patroni", "ssh")), None);
        let from_systemd = entry.replace(
            "\"_SYSTEMD_UNIT\"",
            "\"_PID\":\"1\",\"_SYSTEMD_UNIT\":\"init.scope\",\"UNIT\"",
        );
        assert!(parse(&from_systemd).is_some());
        let forged = from_systemd.replace("\"_PID\":\"1\"", "\"_PID\":\"7\"");
        assert_eq!(parse(&forged), None);
        assert_eq!(parse(&entry.replace("\"MESSAGE\"", "\"X\"")), None);
    }
}
