//! The crate's errors and their stable codes.

use text_input::TextError;

/// Why a policy, a file or a backtest was refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AutoscaleError {
    #[error("ASC-0001: `{field}` {reason}")]
    InvalidSetting { field: String, reason: String },
    #[error("ASC-0002: {0}")]
    InvalidFile(String),
    /// `line` counts from 1.
    #[error("ASC-0003: line {line}: {reason}")]
    InvalidRow { line: u64, reason: String },
    #[error("ASC-0004: {0}")]
    UnusableSeries(String),
}

impl AutoscaleError {
    /// The stable code that `docs/reference/errors.md` lists.
    #[must_use]
    pub fn code(&self) -> &'static str {
        match self {
            Self::InvalidSetting { .. } => "ASC-0001",
            Self::InvalidFile(_) => "ASC-0002",
            Self::InvalidRow { .. } => "ASC-0003",
            Self::UnusableSeries(_) => "ASC-0004",
        }
    }
}

impl From<TextError> for AutoscaleError {
    fn from(error: TextError) -> Self {
        match error {
            TextError::Row { line, reason } => Self::InvalidRow {
                line,
                reason: reason.to_string(),
            },
            TextError::TooLarge { .. } | TextError::ExpandsTooFar { .. } => {
                Self::InvalidFile(format!("{error}; export it with a longer step"))
            }
            _ => Self::InvalidFile(error.to_string()),
        }
    }
}

/// Refuses the setting `field` unless it is `valid`.
pub(crate) fn require(valid: bool, field: &str, reason: &str) -> Result<(), AutoscaleError> {
    if valid {
        return Ok(());
    }
    Err(AutoscaleError::InvalidSetting {
        field: field.to_owned(),
        reason: reason.to_owned(),
    })
}

pub(crate) fn require_positive(value: f64, field: &str) -> Result<(), AutoscaleError> {
    let reason = format!("must be a number above 0, but is {value}");
    require(value.is_finite() && value > 0.0, field, &reason)
}

pub(crate) fn require_within<T: PartialOrd + std::fmt::Display>(
    value: T,
    (min, max): (T, T),
    field: &str,
) -> Result<(), AutoscaleError> {
    let reason = format!("must be between {min} and {max}, but is {value}");
    require(value >= min && value <= max, field, &reason)
}
