//! The settings document: its JSON form in etcd and its validation. The module is pure.

use crate::{Settings, ValidationError};
use serde_json::{Map, Value, json};
use std::fmt;

/// The document schema that this binary reads and writes. Any other schema is rejected.
pub const SCHEMA_VERSION: u64 = 1;
/// A change whose reason begins with this is applied without approval, and opens a case.
pub const EMERGENCY_PREFIX: &str = "emergency: ";

/// How many versions the history retains.
pub const HISTORY_VERSIONS_MAX: usize = 100;
/// The maximum length of a change's author, in characters.
const AUTHOR_CHARS_MAX: usize = 200;
/// The maximum length of a change's reason, in characters.
const REASON_CHARS_MAX: usize = 500;

/// A timestamp further ahead than this comes from a wrong clock. It does not spread to later changes or other regions.
const AHEAD_MAX_MS: u64 = 60_000;

/// A document's version number. It starts at 1 and increases by one with each change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Version(pub u64);

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Distinguishes different attempts to write the same version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AttemptId(pub u64);

/// The author, time and reason of a change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// The author as given, such as `user@host`. It is not authenticated.
    pub author: String,
    /// Milliseconds since the Unix epoch, by the author's clock. It is a hybrid logical clock: a change is always
    /// later than the one that it replaces.
    pub timestamp_ms: u64,
    /// The reason, as given.
    pub reason: String,
}

/// A version of the settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Document {
    /// The version number.
    pub version: Version,
    /// The write attempt that created this version.
    pub id: AttemptId,
    /// The author, time and reason of the change.
    pub change: Change,
    /// After a rollback, the version whose settings were restored.
    pub restored_version: Option<Version>,
    /// The values of the settings.
    pub settings: Settings,
}

impl Change {
    /// Validates the author and the reason.
    ///
    /// # Errors
    /// The error names the JSON field, `"who"` or `"why"`.
    pub fn check(&self) -> Result<(), ValidationError> {
        for (field, text, max) in [
            ("who", &self.author, AUTHOR_CHARS_MAX),
            ("why", &self.reason, REASON_CHARS_MAX),
        ] {
            let is_too_long = text.chars().count() > max;
            if text.trim().is_empty() || is_too_long || text.chars().any(char::is_control) {
                let reason = format!("must be 1 to {max} characters on one line");
                return Err(ValidationError::new(field, reason));
            }
        }
        Ok(())
    }
}

impl Document {
    /// Orders the changes of all regions. The random id breaks ties.
    pub(crate) fn stamp(&self) -> (u64, u64) {
        (self.change.timestamp_ms, self.id.0)
    }

    /// Whether the change's time is too far after `now_ms` to be right.
    pub(crate) fn is_ahead_of(&self, now_ms: u64) -> bool {
        self.change.timestamp_ms > now_ms.saturating_add(AHEAD_MAX_MS)
    }

    /// Serializes the document as it is stored.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        self.to_json().to_string().into_bytes()
    }

    /// The document as a JSON value, which [`Document::encode`] serializes.
    #[must_use]
    pub fn to_json(&self) -> Value {
        let mut value = json!({
            "schema": SCHEMA_VERSION,
            "version": self.version.0,
            "id": format!("{:016x}", self.id.0),
            "who": self.change.author,
            "when_ms": self.change.timestamp_ms,
            "why": self.change.reason,
            "settings": self.settings.to_sections(),
        });
        if let Some(restored_version) = self.restored_version {
            value["restores"] = json!(restored_version.0);
        }
        value
    }

    /// Parses the output of [`Document::encode`].
    ///
    /// # Errors
    /// The error names the field that is missing, unknown, of the wrong type or out of range.
    pub fn parse(bytes: &[u8]) -> Result<Self, ValidationError> {
        let value: Value = serde_json::from_slice(bytes)
            .map_err(|error| ValidationError::new("document", format!("is not valid JSON: {error}")))?;
        let Value::Object(fields) = value else {
            return Err(ValidationError::new("document", "is not a JSON object"));
        };
        // Check this first, because the other fields may mean something else in another schema.
        if integer_field(&fields, "schema")? != SCHEMA_VERSION {
            let reason = format!(
                "is {}, but this binary supports only {SCHEMA_VERSION}",
                fields["schema"]
            );
            return Err(ValidationError::new("schema", reason));
        }
        const KNOWN_FIELDS: [&str; 8] = [
            "schema", "version", "id", "who", "when_ms", "why", "restores", "settings",
        ];
        if let Some(unknown) = fields.keys().find(|it| !KNOWN_FIELDS.contains(&it.as_str())) {
            return Err(ValidationError::new(unknown, "is not a known document field"));
        }
        let settings = fields.get("settings").and_then(Value::as_object);
        let settings =
            settings.ok_or_else(|| ValidationError::new("settings", "is missing or not an object"))?;
        let id = u64::from_str_radix(&string_field(&fields, "id")?, 16);
        let document = Self {
            version: version_field(&fields, "version")?,
            id: AttemptId(id.map_err(|_| ValidationError::new("id", "is not a 64-bit hexadecimal number"))?),
            change: Change {
                author: string_field(&fields, "who")?,
                timestamp_ms: integer_field(&fields, "when_ms")?,
                reason: string_field(&fields, "why")?,
            },
            restored_version: match fields.contains_key("restores") {
                true => Some(version_field(&fields, "restores")?),
                false => None,
            },
            settings: Settings::parse(settings)?,
        };
        document.change.check()?;
        Ok(document)
    }
}

fn integer_field(fields: &Map<String, Value>, field: &str) -> Result<u64, ValidationError> {
    let number = fields.get(field).and_then(Value::as_u64);
    number.ok_or_else(|| ValidationError::new(field, "is missing or not a non-negative integer"))
}

fn version_field(fields: &Map<String, Value>, field: &str) -> Result<Version, ValidationError> {
    match integer_field(fields, field)? {
        0 => Err(ValidationError::new(field, "is 0; versions start at 1")),
        number => Ok(Version(number)),
    }
}

fn string_field(fields: &Map<String, Value>, field: &str) -> Result<String, ValidationError> {
    let text = fields.get(field).and_then(Value::as_str);
    text.map(str::to_owned)
        .ok_or_else(|| ValidationError::new(field, "is missing or not a string"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::LogLevel;

    fn document() -> Document {
        Document {
            version: Version(7),
            id: AttemptId(0xfeed),
            change: Change {
                author: "aidar@h1".into(),
                timestamp_ms: 1_790_000_000_000,
                reason: "look for the slow request".into(),
            },
            restored_version: None,
            settings: Settings {
                log_level: Some(LogLevel::Debug),
                ..Settings::default()
            },
        }
    }

    #[test]
    fn a_document_round_trips() {
        let written = document();
        assert_eq!(Document::parse(&written.encode()), Ok(written.clone()));
        let restored = Document {
            restored_version: Some(Version(3)),
            ..written
        };
        assert_eq!(Document::parse(&restored.encode()), Ok(restored));
    }

    #[test]
    fn every_missing_invalid_or_unknown_field_is_rejected_by_name() {
        let fields = ["schema", "version", "id", "who", "when_ms", "why", "settings"];
        for field in fields {
            let mut value = document().to_json();
            value.as_object_mut().unwrap().remove(field);
            let error = Document::parse(value.to_string().as_bytes()).unwrap_err();
            assert_eq!(error.field, field, "missing");
            value[field] = json!([]);
            let error = Document::parse(value.to_string().as_bytes()).unwrap_err();
            assert_eq!(error.field, field, "wrong");
        }
        let invalid_values = [
            ("schema", json!(2)),
            ("version", json!(0)),
            ("restores", json!("3")),
            ("who", json!(" ")),
            ("why", json!("two\nlines")),
            ("why", json!("x".repeat(REASON_CHARS_MAX + 1))),
            ("note", json!("")),
        ];
        for (field, invalid_value) in invalid_values {
            let mut value = document().to_json();
            value[field] = invalid_value;
            let error = Document::parse(value.to_string().as_bytes()).unwrap_err();
            assert_eq!(error.field, field);
        }
        let mut value = document().to_json();
        value["settings"]["node"] = json!({ "overload_retry_ms": 0 });
        let error = Document::parse(value.to_string().as_bytes()).unwrap_err();
        assert_eq!(error.field, "node.overload_retry_ms");
        for bytes in ["", "{", "[]", "5"] {
            assert_eq!(Document::parse(bytes.as_bytes()).unwrap_err().field, "document");
        }
    }
}
