//! The live settings: their names, units, ranges and descriptions. Any other name is rejected. The module is
//! pure, and must not contain a setting that affects the ledger's rules, durability or leader election.

use crate::{LogLevel, ValidationError};
use serde_json::{Map, Value, json};

/// Values that apply to all nodes. An unset value falls back to each node's configuration file, which uses
/// the same names.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Settings {
    /// `log.level`.
    pub log_level: Option<LogLevel>,
    /// `server.default_timeout_ms`.
    pub default_timeout_ms: Option<u64>,
    /// `server.timeout_max_ms`.
    pub timeout_max_ms: Option<u64>,
    /// `server.bounded_age_max_ms`.
    pub bounded_age_max_ms: Option<u64>,
    /// `node.queue_requests_max`.
    pub queue_requests_max: Option<u64>,
    /// `node.queue_events_max`.
    pub queue_events_max: Option<u64>,
    /// `node.overload_retry_ms`.
    pub overload_retry_ms: Option<u64>,
    /// `node.index_lag_rows_max`.
    pub index_lag_rows_max: Option<u64>,
    /// `server.slow_write_ms`.
    pub slow_write_ms: Option<u64>,
    /// `server.slow_read_ms`.
    pub slow_read_ms: Option<u64>,
    /// `node.slow_block_ms`.
    pub slow_block_ms: Option<u64>,
}

/// The type of a setting.
#[derive(Clone, Copy, Debug)]
pub enum SettingKind {
    /// A log level.
    Level,
    /// A non-negative integer.
    Integer {
        /// The minimum, inclusive.
        min: u64,
        /// The maximum, inclusive.
        max: u64,
        /// The value used if the node's configuration file does not set it either.
        default: u64,
        /// Selects the setting's field in [`Settings`].
        field: fn(&mut Settings) -> &mut Option<u64>,
    },
}

/// The definition of one live setting.
#[derive(Clone, Copy, Debug)]
pub struct Setting {
    /// `section.key`, as in a node's configuration file.
    pub name: &'static str,
    pub description: &'static str,
    /// The setting's type and range.
    pub kind: SettingKind,
}

/// All settings, by section.
pub const SETTINGS: [Setting; 11] = [
    Setting {
        name: "log.level",
        description: "the minimum severity that a node logs",
        kind: SettingKind::Level,
    },
    Setting {
        name: "server.default_timeout_ms",
        description: "the timeout for requests that specify no deadline",
        kind: SettingKind::Integer {
            min: 100,
            max: 600_000,
            default: 10_000,
            field: |it| &mut it.default_timeout_ms,
        },
    },
    Setting {
        name: "server.timeout_max_ms",
        description: "the longest timeout that a request may specify",
        kind: SettingKind::Integer {
            min: 1_000,
            max: 3_600_000,
            default: 300_000,
            field: |it| &mut it.timeout_max_ms,
        },
    },
    Setting {
        name: "server.bounded_age_max_ms",
        description: "the maximum staleness of a bounded read; larger values are capped to this",
        kind: SettingKind::Integer {
            min: 1,
            max: 86_400_000,
            default: 3_600_000,
            field: |it| &mut it.bounded_age_max_ms,
        },
    },
    Setting {
        name: "node.queue_requests_max",
        description: "queued requests at which further ones are rejected as overload",
        kind: SettingKind::Integer {
            min: 1,
            max: 1_048_576,
            default: 65_536,
            field: |it| &mut it.queue_requests_max,
        },
    },
    Setting {
        name: "node.queue_events_max",
        description: "queued events above which further requests are rejected as overload",
        kind: SettingKind::Integer {
            min: 8_190,
            max: 8_388_608,
            default: 524_288,
            field: |it| &mut it.queue_events_max,
        },
    },
    Setting {
        name: "node.overload_retry_ms",
        description: "the retry delay sent to a client that is rejected as overload",
        kind: SettingKind::Integer {
            min: 1,
            max: 60_000,
            default: 20,
            field: |it| &mut it.overload_retry_ms,
        },
    },
    Setting {
        name: "node.index_lag_rows_max",
        description: "rows that the history index may lag before writes wait for it",
        kind: SettingKind::Integer {
            min: 8_192,
            max: 16_777_216,
            default: 262_144,
            field: |it| &mut it.index_lag_rows_max,
        },
    },
    Setting {
        name: "server.slow_write_ms",
        description: "writes slower than this are logged with a timing breakdown",
        kind: SettingKind::Integer {
            min: 1,
            max: 600_000,
            default: 250,
            field: |it| &mut it.slow_write_ms,
        },
    },
    Setting {
        name: "server.slow_read_ms",
        description: "other requests slower than this are logged with a timing breakdown",
        kind: SettingKind::Integer {
            min: 1,
            max: 600_000,
            default: 1_000,
            field: |it| &mut it.slow_read_ms,
        },
    },
    Setting {
        name: "node.slow_block_ms",
        description: "blocks that take longer than this to become durable are logged",
        kind: SettingKind::Integer {
            min: 1,
            max: 600_000,
            default: 100,
            field: |it| &mut it.slow_block_ms,
        },
    },
];

impl Setting {
    /// Looks up a setting by name.
    ///
    /// # Errors
    /// Fails if there is no such setting.
    pub fn by_name(name: &str) -> Result<&'static Self, ValidationError> {
        let found = SETTINGS.iter().find(|it| it.name == name);
        found.ok_or_else(|| ValidationError::new(name, "is not a setting that can be changed at runtime"))
    }

    /// The allowed values, as text.
    #[must_use]
    pub fn range(&self) -> String {
        match self.kind {
            SettingKind::Level => LogLevel::ALL.map(LogLevel::as_str).join(", "),
            SettingKind::Integer { min, max, .. } => format!("{min} to {max}"),
        }
    }

    /// The value used if the node's configuration file does not set it either.
    #[must_use]
    pub fn default_value(&self) -> Value {
        match self.kind {
            SettingKind::Level => json!(LogLevel::Info),
            SettingKind::Integer { default, .. } => json!(default),
        }
    }

    /// The setting's value in `settings`, if it is set.
    #[must_use]
    pub fn get(&self, settings: &Settings) -> Option<Value> {
        match self.kind {
            SettingKind::Level => settings.log_level.map(|level| json!(level)),
            SettingKind::Integer { field: slot, .. } => {
                slot(&mut settings.clone()).map(|number| json!(number))
            }
        }
    }

    /// Sets the value. `None` unsets it, so that each node's configuration file applies.
    ///
    /// # Errors
    /// Fails, naming the setting, if the value is of the wrong type or out of range.
    pub fn set(&self, settings: &mut Settings, value: Option<&Value>) -> Result<(), ValidationError> {
        let reject =
            |it: &Value| ValidationError::new(self.name, format!("is {it}, not one of: {}", self.range()));
        match self.kind {
            SettingKind::Level => {
                let parse_level = |it: &Value| {
                    it.as_str()
                        .and_then(LogLevel::from_name)
                        .ok_or_else(|| reject(it))
                };
                settings.log_level = value.map(parse_level).transpose()?;
            }
            SettingKind::Integer {
                min,
                max,
                field: slot,
                ..
            } => {
                let reject = |it: &Value| {
                    ValidationError::new(
                        self.name,
                        format!("is {it}, not a whole number from {min} to {max}"),
                    )
                };
                let in_range = |it: &Value| it.as_u64().filter(|it| (min..=max).contains(it));
                let parse_number = |it: &Value| in_range(it).ok_or_else(|| reject(it));
                *slot(settings) = value.map(parse_number).transpose()?;
            }
        }
        Ok(())
    }

    /// Converts a command-line argument to a value for this setting.
    #[must_use]
    pub fn parse_value(&self, text: &str) -> Value {
        match self.kind {
            SettingKind::Level => json!(text),
            SettingKind::Integer { .. } => text.parse::<u64>().map_or_else(|_| json!(text), |it| json!(it)),
        }
    }
}

impl Settings {
    /// Parses settings grouped in sections, as in a node's configuration file.
    ///
    /// # Errors
    /// The error names the first setting that is unknown, of the wrong type or out of range.
    pub fn parse(sections: &Map<String, Value>) -> Result<Self, ValidationError> {
        let mut settings = Self::default();
        for (section, keys) in sections {
            if !SETTINGS.iter().any(|it| in_section(it.name, section)) {
                return Err(ValidationError::new(
                    section,
                    "is not a section with settings that can be changed at runtime",
                ));
            }
            let Some(keys) = keys.as_object() else {
                return Err(ValidationError::new(section, "is not a section of settings"));
            };
            for (key, value) in keys {
                let setting = Setting::by_name(&format!("{section}.{key}"))?;
                setting.set(&mut settings, Some(value))?;
            }
        }
        settings.check()?;
        Ok(settings)
    }

    /// Checks the constraints that involve more than one setting.
    ///
    /// # Errors
    /// The error names the offending setting.
    pub fn check(&self) -> Result<(), ValidationError> {
        match (self.default_timeout_ms, self.timeout_max_ms) {
            (Some(default), Some(max)) if default > max => Err(ValidationError::new(
                "server.default_timeout_ms",
                format!("is {default}, more than server.timeout_max_ms, which is {max}"),
            )),
            _ => Ok(()),
        }
    }

    /// Groups the values into sections, omitting unset ones. This is the inverse of [`Settings::parse`].
    #[must_use]
    pub fn to_sections(&self) -> Map<String, Value> {
        let mut sections = Map::new();
        for setting in &SETTINGS {
            let Some(value) = setting.get(self) else { continue };
            let (section, key) = setting.name.split_once('.').expect("each name has a section");
            let section = sections.entry(section).or_insert_with(|| json!({}));
            section[key] = value;
        }
        sections
    }

    /// The name, the value in `self` and the value in `other` of each setting that differs.
    #[must_use]
    pub fn differences(&self, other: &Self) -> Vec<(&'static str, Option<Value>, Option<Value>)> {
        let rows = SETTINGS.iter().map(|it| (it.name, it.get(self), it.get(other)));
        rows.filter(|(_, ours, theirs)| ours != theirs).collect()
    }
}

fn in_section(name: &str, section: &str) -> bool {
    name.split_once('.').is_some_and(|(prefix, _)| prefix == section)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(value: Value) -> Result<Settings, String> {
        Settings::parse(value.as_object().unwrap()).map_err(|error| error.to_string())
    }

    /// A value within the range that is not the default.
    fn other_than_default(setting: &Setting) -> Value {
        match setting.kind {
            SettingKind::Level => json!("debug"),
            SettingKind::Integer { max, .. } => json!(max - 1),
        }
    }

    #[test]
    fn every_setting_is_read_back_as_it_was_written() {
        for setting in &SETTINGS {
            let mut settings = Settings::default();
            let value = other_than_default(setting);
            setting.set(&mut settings, Some(&value)).unwrap();
            assert_eq!(setting.get(&settings), Some(value), "{}", setting.name);
            assert_eq!(settings.to_sections().len(), 1, "no other setting is changed");
            assert_eq!(Settings::parse(&settings.to_sections()).unwrap(), settings);
            setting.set(&mut settings, None).unwrap();
            assert_eq!(settings, Settings::default(), "{}", setting.name);
        }
    }

    #[test]
    fn range_bounds_are_accepted_and_values_beyond_them_are_rejected_by_name() {
        for setting in &SETTINGS {
            let SettingKind::Integer {
                min, max, default, ..
            } = setting.kind
            else {
                continue;
            };
            assert!((min..=max).contains(&default), "{}", setting.name);
            for valid in [min, max] {
                setting
                    .set(&mut Settings::default(), Some(&json!(valid)))
                    .unwrap();
            }
            for bad in [
                json!(min - 1),
                json!(max + 1),
                json!(-1),
                json!(1.5),
                json!("5"),
                json!(true),
                json!(null),
            ] {
                let error = setting
                    .set(&mut Settings::default(), Some(&bad))
                    .unwrap_err()
                    .to_string();
                assert!(error.contains(setting.name), "{bad}: {error}");
            }
        }
    }

    #[test]
    fn unknown_names_wrong_types_and_contradictions_are_rejected_by_name() {
        let cases = [
            (json!({ "log": { "level": "loud" } }), "log.level"),
            (json!({ "log": { "level": 3 } }), "log.level"),
            (json!({ "log": { "json": true } }), "log.json"),
            (json!({ "node": { "snapshot_rows": 5 } }), "node.snapshot_rows"),
            (json!({ "journal": { "durability": "local" } }), "journal"),
            (json!({ "server": 5 }), "server"),
            (
                json!({ "server": { "default_timeout_ms": 5_000, "timeout_max_ms": 4_000 } }),
                "server.default_timeout_ms",
            ),
        ];
        for (sections, name) in cases {
            let error = parse(sections).unwrap_err();
            assert!(error.starts_with(&format!("{name}: ")), "{name}: {error}");
        }
        assert_eq!(parse(json!({})), Ok(Settings::default()));
    }

    #[test]
    fn command_line_values_are_parsed_and_malformed_ones_are_rejected() {
        let setting = Setting::by_name("node.overload_retry_ms").unwrap();
        assert_eq!(setting.parse_value("50"), json!(50));
        let error = setting.set(&mut Settings::default(), Some(&setting.parse_value("50ms")));
        assert!(error.unwrap_err().to_string().contains("\"50ms\""));
        assert!(
            Setting::by_name("node.nothing")
                .unwrap_err()
                .to_string()
                .contains("node.nothing")
        );
    }

    #[test]
    fn the_operator_documentation_lists_every_setting_with_its_range() {
        let documentation = include_str!("../../../../docs/reference/configuration.md");
        let number = |number: u64| {
            let digits = number.to_string();
            let groups = digits.as_bytes().rchunks(3).rev();
            let groups: Vec<_> = groups.map(|it| std::str::from_utf8(it).unwrap()).collect();
            groups.join(",")
        };
        for setting in &SETTINGS {
            let range = match setting.kind {
                SettingKind::Level => LogLevel::ALL.map(|it| format!("`{it}`")).join(", "),
                SettingKind::Integer { min, max, .. } => format!("{} to {}", number(min), number(max)),
            };
            let row = format!("| `{}` | {range}", setting.name);
            assert!(documentation.contains(&row), "no row {row}");
        }
    }

    #[test]
    fn differences_lists_only_changed_settings() {
        let before =
            parse(json!({ "log": { "level": "info" }, "node": { "overload_retry_ms": 5 } })).unwrap();
        let after =
            parse(json!({ "log": { "level": "debug" }, "node": { "overload_retry_ms": 5 } })).unwrap();
        let differences = before.differences(&after);
        assert_eq!(
            differences,
            [("log.level", Some(json!("info")), Some(json!("debug")))]
        );
    }
}
