//! The `[log]` configuration table and the choice of log format.

use anyhow::{Result, bail};
use clap::ValueEnum;
use serde::Deserialize;

/// Logging settings.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct LogConfig {
    /// `error`, `warn`, `info`, `debug` or `trace`. Default: `info`.
    pub level: String,
    /// Writes one JSON object per line instead of text. Default: false.
    pub json: bool,
    /// The line format. `ecs` is JSON with Elastic Common Schema fields. Default: determined by `json`.
    pub format: Option<LogFormat>,
}

/// The format of log lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum LogFormat {
    Text,
    /// One JSON object per line.
    Json,
    /// JSON with Elastic Common Schema fields.
    Ecs,
}

impl LogConfig {
    /// Returns the effective format.
    pub fn format(&self) -> Result<LogFormat> {
        match (self.format, self.json) {
            (None, false) => Ok(LogFormat::Text),
            (None | Some(LogFormat::Json), true) => Ok(LogFormat::Json),
            (Some(_), true) => bail!("log.format: conflicts with log.json = true; remove log.json"),
            (Some(format), false) => Ok(format),
        }
    }
}

impl Default for LogConfig {
    fn default() -> Self {
        Self {
            level: "info".to_owned(),
            json: false,
            format: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_json_flag_selects_json_and_conflicting_formats_are_rejected() {
        let format_of = |text: &str| toml::from_str::<LogConfig>(text).unwrap().format();
        assert_eq!(format_of("").unwrap(), LogFormat::Text);
        assert_eq!(format_of("json = true").unwrap(), LogFormat::Json);
        assert_eq!(format_of("format = \"ecs\"").unwrap(), LogFormat::Ecs);
        let error = format_of("json = true\nformat = \"ecs\"").unwrap_err();
        assert!(error.to_string().contains("log.format"), "{error}");
    }
}
