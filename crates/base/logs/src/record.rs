//! A normalized log record, and its JSON and human-readable forms. The latter escapes every character that a
//! terminal would interpret.

use jiff::Timestamp;
use serde_json::Value;
use std::collections::BTreeMap;
use std::fmt::Write;
use std::str::FromStr;

/// Fields by name.
pub type Fields = BTreeMap<String, Value>;

/// The ECS version whose field names are used.
pub const ECS_VERSION: &str = "8.11.0";

const TIMESTAMP_FIELD: &str = "@timestamp";
const LEVEL_FIELD: &str = "log.level";
const MESSAGE_FIELD: &str = "message";
const SERVICE_FIELD: &str = "service.name";
const HOST_FIELD: &str = "host.name";
const ECS_VERSION_FIELD: &str = "ecs.version";

/// A log level, ordered from most to least severe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// An error that terminated the process or a PostgreSQL session.
    Fatal,
    Error,
    Warn,
    Info,
    Debug,
    Trace,
}

impl Level {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Fatal => "fatal",
            Self::Error => "error",
            Self::Warn => "warn",
            Self::Info => "info",
            Self::Debug => "debug",
            Self::Trace => "trace",
        }
    }

    /// Parses any of the level names that the services use.
    pub fn from_name(word: &str) -> Option<Self> {
        Some(match word.to_ascii_lowercase().as_str() {
            "fatal" | "panic" | "dpanic" => Self::Fatal,
            "error" | "err" | "crit" | "critical" | "alert" | "emerg" => Self::Error,
            "warn" | "warning" => Self::Warn,
            "info" | "log" | "notice" => Self::Info,
            "debug" | "noise" | "debug1" | "debug2" | "debug3" | "debug4" | "debug5" => Self::Debug,
            "trace" => Self::Trace,
            _ => return None,
        })
    }

    /// Maps a syslog priority. The three most severe are meant for whole systems, but services use them for
    /// ordinary errors.
    pub fn from_syslog(priority: u8) -> Self {
        match priority & 7 {
            0..=3 => Self::Error,
            4 => Self::Warn,
            5 | 6 => Self::Info,
            _ => Self::Debug,
        }
    }
}

impl FromStr for Level {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let levels = [
            Self::Fatal,
            Self::Error,
            Self::Warn,
            Self::Info,
            Self::Debug,
            Self::Trace,
        ];
        let found = levels.into_iter().find(|level| level.as_str() == text);
        found.ok_or_else(|| format!("{text:?} is not one of fatal, error, warn, info, debug, trace"))
    }
}

/// One log line from any service.
#[derive(Clone, Debug, PartialEq)]
pub struct Record {
    pub timestamp: Timestamp,
    pub level: Level,
    /// The service's name, as shown by `shanraq cluster status`.
    pub service: String,
    /// The host's name in the topology.
    pub host: String,
    pub message: String,
    /// All other fields, under ECS or service-specific names such as `trace.id`, `error.code` and
    /// `shanraq.height`.
    pub extra: Fields,
}

impl Record {
    /// The trace id of the request that the line belongs to, if known.
    pub fn trace_id(&self) -> Option<&str> {
        self.extra.get("trace.id").and_then(Value::as_str)
    }

    /// Formats the record as a single-line JSON object.
    pub fn to_json(&self) -> String {
        let mut text = format!("{{\"{TIMESTAMP_FIELD}\":\"{:.6}\"", self.timestamp);
        let standard_fields = [
            (LEVEL_FIELD, self.level.as_str()),
            (MESSAGE_FIELD, &self.message),
            (ECS_VERSION_FIELD, ECS_VERSION),
            (SERVICE_FIELD, &self.service),
            (HOST_FIELD, &self.host),
        ];
        for (name, value) in standard_fields.into_iter().filter(|(_, value)| !value.is_empty()) {
            let _ = write!(text, ",\"{name}\":{}", Value::from(value));
        }
        for (name, value) in &self.extra {
            let _ = write!(text, ",{}:{value}", Value::from(name.as_str()));
        }
        text.push('}');
        text
    }

    /// Parses the output of [`Self::to_json`]. Returns `None` for anything else.
    pub fn from_json(text: &str) -> Option<Self> {
        Self::from_map(serde_json::from_str(text).ok()?)
    }

    pub(crate) fn from_map(mut map: Fields) -> Option<Self> {
        let mut take = |name: &str| match map.remove(name) {
            Some(Value::String(text)) => Some(text),
            _ => None,
        };
        let timestamp = take(TIMESTAMP_FIELD)?.parse().ok()?;
        let level = take(LEVEL_FIELD).and_then(|word| Level::from_name(&word));
        take(ECS_VERSION_FIELD);
        let mut text = |name: &str| take(name).unwrap_or_default();
        Some(Self {
            timestamp,
            level: level.unwrap_or(Level::Info),
            message: text(MESSAGE_FIELD),
            service: text(SERVICE_FIELD),
            host: text(HOST_FIELD),
            extra: map,
        })
    }

    /// Formats the record as one human-readable line.
    pub fn to_text(&self) -> String {
        let mut text = format!(
            "{:.3} {} {} {:5} {}",
            self.timestamp,
            self.host,
            self.service,
            self.level.as_str().to_uppercase(),
            self.message
        );
        for (name, value) in &self.extra {
            let name = name.strip_prefix("shanraq.").unwrap_or(name);
            match value {
                Value::String(value) => {
                    let _ = write!(text, " {name}={value}");
                }
                value => {
                    let _ = write!(text, " {name}={value}");
                }
            }
        }
        escape_for_terminal(&text)
    }
}

/// Validates a trace id: 32 lower-case hexadecimal digits.
///
/// # Errors
/// Fails if `text` is not a trace id.
pub fn parse_trace_id(text: &str) -> Result<String, String> {
    match text.len() == 32 && text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f')) {
        true => Ok(text.to_owned()),
        false => Err("a trace id has 32 hexadecimal digits, in lower case".to_owned()),
    }
}

/// Makes text safe to print to a terminal by escaping control and bidirectional formatting characters. The
/// escapes use JSON syntax, so valid JSON stays valid.
pub fn escape_for_terminal(text: &str) -> String {
    let needs_escape = |c: char| {
        c.is_control()
            || matches!(c, '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}' | '\u{feff}')
    };
    if !text.contains(needs_escape) {
        return text.to_owned();
    }
    let mut escaped = String::with_capacity(text.len() + 16);
    for c in text.chars() {
        match needs_escape(c) {
            // All these code points fit into four digits.
            true => {
                let _ = write!(escaped, "\\u{:04x}", u32::from(c));
            }
            false => escaped.push(c),
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_round_trips() {
        let line = r#"{"@timestamp":"2026-12-22T07:54:11.773634Z","log.level":"error","message":"a \"b\"\n","ecs.version":"8.11.0","service.name":"node","host.name":"h1","error.code":"NOD-0017","shanraq.height":7}"#;
        let record = Record::from_json(line).unwrap();
        assert_eq!((record.level, record.extra.len()), (Level::Error, 2));
        assert_eq!(record.to_json(), line);
        assert_eq!(
            record.to_text(),
            "2026-12-22T07:54:11.773Z h1 node ERROR a \"b\"\\u000a error.code=NOD-0017 height=7"
        );
    }

    #[test]
    fn terminal_control_characters_are_escaped() {
        let hostile = "a\u{1b}[2Jb\u{9b}31mc\u{202e}d\u{7f}\té";
        assert_eq!(
            escape_for_terminal(hostile),
            "a\\u001b[2Jb\\u009b31mc\\u202ed\\u007f\\u0009é"
        );
        let json = Value::from(hostile).to_string();
        assert_eq!(
            serde_json::from_str::<String>(&escape_for_terminal(&json)).unwrap(),
            hostile
        );
    }
}
