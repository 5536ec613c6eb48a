//! Errors in rules and in backtest input. Each has a stable code.

use text_input::TextError;

/// Invalid rules, or a CSV file that cannot be backtested.
#[derive(Debug, thiserror::Error)]
pub enum AmlError {
    /// A field of the rules or of the CSV options is out of range.
    #[error("{}: {field} {reason}", self.code())]
    InvalidSetting {
        /// The path of the field, such as `fan_in.window_s`.
        field: String,
        /// What the field must be, as the rest of a sentence that starts with its name.
        reason: String,
    },
    /// The reader failed.
    #[error("{code}: cannot read the CSV file: {0}", code = self.code())]
    Read(#[source] std::io::Error),
    /// The file is too large, damaged, wrongly encoded, or has no usable header.
    #[error("{code}: {0}", code = self.code())]
    InvalidFile(String),
    /// A row has a missing or invalid value.
    #[error("{}: line {line}, column {column}: {reason}", self.code())]
    InvalidRow {
        /// The line on which the row starts, from 1.
        line: u64,
        /// The column's header as written, or its number if it has no header.
        column: String,
        /// What is wrong, and how to correct it.
        reason: String,
    },
}

impl AmlError {
    /// The stable code that `docs/reference/errors.md` lists.
    #[must_use]
    pub fn code(&self) -> &'static str {
        match self {
            Self::InvalidSetting { .. } => "AML-0001",
            Self::Read(_) => "AML-0002",
            Self::InvalidFile(_) => "AML-0003",
            Self::InvalidRow { .. } => "AML-0004",
        }
    }

    pub(crate) fn setting(field: impl Into<String>, reason: impl Into<String>) -> Self {
        Self::InvalidSetting {
            field: field.into(),
            reason: reason.into(),
        }
    }
}

impl From<TextError> for AmlError {
    fn from(error: TextError) -> Self {
        match error {
            TextError::Stopped(refusal) => refusal.into(),
            TextError::TooLarge { .. } | TextError::ExpandsTooFar { .. } => {
                Self::InvalidFile(format!("{error}; split it by period"))
            }
            _ => Self::InvalidFile(error.to_string()),
        }
    }
}

impl From<budget::Refusal> for AmlError {
    fn from(refusal: budget::Refusal) -> Self {
        Self::Read(refusal.into())
    }
}
