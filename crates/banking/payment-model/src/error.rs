//! Errors that fail a whole file, mapping or statement. Each has a stable code.
//!
//! A rejected payment is not an error; see [`crate::Reason`].

use std::fmt;
use text_input::TextError;

/// An error message with its location in a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LocatedError {
    /// The line number, from 1; 0 if the error concerns the whole file.
    pub line: u64,
    /// The element path, or the column or field name. May be empty.
    pub path: String,
    /// The human-readable message.
    pub text: String,
}

impl LocatedError {
    /// Creates an error at a line and a path.
    pub fn new(line: u64, path: impl Into<String>, text: impl Into<String>) -> Self {
        Self {
            line,
            path: path.into(),
            text: text.into(),
        }
    }
}

impl fmt::Display for LocatedError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.line > 0 {
            write!(f, "line {}: ", self.line)?;
        }
        if !self.path.is_empty() {
            write!(f, "{}: ", self.path)?;
        }
        f.write_str(&self.text)
    }
}

/// A failed request to the ledger.
#[derive(Debug, thiserror::Error)]
#[error("{text}")]
pub struct PortError {
    /// The human-readable message.
    pub text: String,
    /// Whether the call can be retried unchanged. Calls that are idempotent by id always can.
    pub retryable: bool,
    /// Whether the ledger denied permission for the call. No part of the call was applied.
    pub is_denied: bool,
    /// Whether the import has lost its locks, so that its plan may be out of date. Planning again is safe.
    pub is_lock_lost: bool,
    /// The underlying error, if any.
    #[source]
    pub source: Option<Box<dyn std::error::Error + Send + Sync>>,
}

impl PortError {
    /// Creates an error from a message, without a source.
    #[must_use]
    pub fn new(text: impl Into<String>, retryable: bool) -> Self {
        Self {
            text: text.into(),
            retryable,
            is_denied: false,
            is_lock_lost: false,
            source: None,
        }
    }
}

/// The error of an import or a statement. Importing the file again is always safe: ids are derived from the file, so
/// nothing is booked twice.
#[derive(Debug, thiserror::Error)]
pub enum PaymentsError {
    /// The file is not valid text in its encoding.
    #[error("PAY-0001: {0}")]
    Encoding(LocatedError),
    /// The XML is malformed, truncated or exceeds a limit.
    #[error("PAY-0002: {0}")]
    Xml(LocatedError),
    /// The file is not one of pain.001.001.03 to pain.001.001.13.
    #[error("PAY-0003: {0}")]
    UnknownMessage(LocatedError),
    /// The XML is well-formed, but a required element is missing or duplicated.
    #[error("PAY-0004: {0}")]
    Content(LocatedError),
    /// The CSV file as a whole is invalid.
    #[error("PAY-0005: {0}")]
    Csv(LocatedError),
    /// The mapping file is invalid.
    #[error("PAY-0006: {file}: {location}")]
    Mapping {
        /// The file name as given.
        file: String,
        /// The location and message.
        location: LocatedError,
    },
    /// A request to the ledger failed.
    #[error("PAY-0007: the request to the ledger failed: {0}")]
    Port(#[source] PortError),
    /// The ledger's response is inconsistent.
    #[error("PAY-0008: invalid response from the ledger: {0}")]
    InvalidResponse(String),
    /// A statement cannot be produced, for example because its entries do not add up to the closing balance.
    #[error("PAY-0009: {0}")]
    Statement(String),
    /// Writing failed.
    #[error("PAY-0010: writing failed")]
    Write(#[source] std::io::Error),
    /// The file exceeds the size limit.
    #[error("PAY-0011: the file is too large: {bytes} bytes, and the limit is {max}")]
    TooLarge {
        /// The file size.
        bytes: u64,
        /// The limit.
        max: u64,
    },
    /// The ledger's description contradicts the mapping.
    #[error("PAY-0012: ledger {ledger}: {text}")]
    Ledger {
        /// The ledger id.
        ledger: u32,
        /// A description of the conflict.
        text: String,
    },
    /// Reading failed or was stopped, or the file changed during the import.
    #[error("PAY-0013: reading failed")]
    Read(#[source] std::io::Error),
    /// The user's roles or policies do not allow a call.
    #[error("PAY-0014: the ledger denied a request and booked no part of it: {0}")]
    Denied(String),
}

impl PaymentsError {
    /// The stable code, `PAY-0001` for example.
    #[must_use]
    pub const fn code(&self) -> &'static str {
        match self {
            Self::Encoding(_) => "PAY-0001",
            Self::Xml(_) => "PAY-0002",
            Self::UnknownMessage(_) => "PAY-0003",
            Self::Content(_) => "PAY-0004",
            Self::Csv(_) => "PAY-0005",
            Self::Mapping { .. } => "PAY-0006",
            Self::Port(_) => "PAY-0007",
            Self::InvalidResponse(_) => "PAY-0008",
            Self::Statement(_) => "PAY-0009",
            Self::Write(_) => "PAY-0010",
            Self::TooLarge { .. } => "PAY-0011",
            Self::Ledger { .. } => "PAY-0012",
            Self::Read(_) => "PAY-0013",
            Self::Denied(_) => "PAY-0014",
        }
    }

    /// Whether an unchanged retry may succeed.
    #[must_use]
    pub const fn retryable(&self) -> bool {
        match self {
            Self::Port(error) => error.retryable,
            Self::Write(_) | Self::Read(_) => true,
            _ => false,
        }
    }

    /// The location in the file, if there is one.
    #[must_use]
    pub const fn location(&self) -> Option<&LocatedError> {
        match self {
            Self::Encoding(location)
            | Self::Xml(location)
            | Self::UnknownMessage(location)
            | Self::Content(location)
            | Self::Csv(location)
            | Self::Mapping { location, .. } => Some(location),
            _ => None,
        }
    }
}

impl From<PortError> for PaymentsError {
    fn from(error: PortError) -> Self {
        match error.is_denied {
            true => Self::Denied(error.text),
            false => Self::Port(error),
        }
    }
}

impl From<std::io::Error> for PaymentsError {
    fn from(error: std::io::Error) -> Self {
        Self::Write(error)
    }
}

impl From<budget::Refusal> for PaymentsError {
    fn from(refusal: budget::Refusal) -> Self {
        Self::Read(refusal.into())
    }
}

impl From<TextError> for PaymentsError {
    fn from(error: TextError) -> Self {
        match error {
            TextError::Stopped(refusal) => refusal.into(),
            TextError::Unreadable(text) => Self::Read(std::io::Error::other(text)),
            TextError::Row { line, reason } => Self::Csv(LocatedError::new(line, "", reason.to_string())),
            TextError::Encoding { line, reason } => {
                Self::Encoding(LocatedError::new(line, "", reason.to_string()))
            }
            error => Self::Encoding(LocatedError::new(0, "", error.to_string())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_codes_are_stable_and_prefix_every_message() {
        let location = || LocatedError::new(7, "GrpHdr", "is wrong");
        let errors = [
            PaymentsError::Encoding(location()),
            PaymentsError::Xml(location()),
            PaymentsError::UnknownMessage(location()),
            PaymentsError::Content(location()),
            PaymentsError::Csv(location()),
            PaymentsError::Mapping {
                file: "m.toml".to_owned(),
                location: location(),
            },
            PaymentsError::Port(PortError::new("no writer", true)),
            PaymentsError::InvalidResponse("nothing".to_owned()),
            PaymentsError::Statement("does not add up".to_owned()),
            PaymentsError::Write(std::io::Error::other("full")),
            PaymentsError::TooLarge { bytes: 2, max: 1 },
            PaymentsError::Ledger {
                ledger: 978,
                text: "has another scale".to_owned(),
            },
            PaymentsError::Read(std::io::Error::other("was changed")),
            PaymentsError::Denied("you may not do this".to_owned()),
        ];
        for (number, error) in (1..).zip(&errors) {
            assert_eq!(error.code(), format!("PAY-{number:04}"));
            assert!(error.to_string().starts_with(error.code()), "{error}");
        }
        assert_eq!(errors[1].to_string(), "PAY-0002: line 7: GrpHdr: is wrong");
        assert!(errors[6].retryable() && !errors[0].retryable());
        assert_eq!(errors[5].location(), Some(&location()));
    }
}
