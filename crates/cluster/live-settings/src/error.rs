//! Errors of live settings. The `CFG-00xx` codes are stable, and the messages are written for operators.

use crate::Version;
use etcd::EtcdError;

/// Why a setting or another document field is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{field}: {reason}")]
pub struct ValidationError {
    pub field: String,
    pub reason: String,
}

impl ValidationError {
    pub(crate) fn new(field: &str, reason: impl Into<String>) -> Self {
        Self {
            field: field.to_owned(),
            reason: reason.into(),
        }
    }
}

/// Why an operation on live settings failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ConfigurationError {
    /// The input is invalid; nothing was changed.
    #[error("CFG-0001: {0}")]
    Invalid(#[from] ValidationError),
    /// A document in etcd or in a node's cache is invalid, because it was edited by hand or written by a
    /// different version of the binary.
    #[error("CFG-0002: {location} is invalid: {cause}")]
    InvalidDocument {
        /// The etcd key or the file path.
        location: String,
        /// What is wrong with the document.
        cause: ValidationError,
    },
    /// A concurrent change won; nothing was changed.
    #[error(
        "CFG-0003: version {version} was not created: the settings were changed concurrently; review them and try again"
    )]
    Conflict {
        /// The version that would have been created.
        version: Version,
    },
    /// The version never existed or is no longer retained.
    #[error("CFG-0004: there is no version {version} in the history")]
    VersionNotFound { version: Version },
    /// The etcd request failed. A write may still have been applied.
    #[error("CFG-0005: {source}")]
    Etcd {
        /// The etcd client's error.
        #[from]
        source: EtcdError,
    },
    /// An operating system call failed.
    #[error("CFG-0006: cannot {action}: {reason}")]
    System {
        /// The attempted action, as a verb phrase.
        action: &'static str,
        /// The operating system's error message.
        reason: String,
    },
    /// The document has disappeared from etcd. The last applied settings stay active.
    #[error("CFG-0007: {key} is gone from etcd; the last applied settings stay active")]
    DocumentMissing { key: String },
    /// Two-person approval is on, and the document does not have it.
    #[error(
        "CFG-0008: version {0} needs a second person; run `shanraq approval propose live-settings` and have it approved"
    )]
    NotApproved(u64),
}

impl ConfigurationError {
    /// The error's stable code.
    #[must_use]
    pub fn code(&self) -> &'static str {
        match self {
            Self::Invalid(_) => "CFG-0001",
            Self::InvalidDocument { .. } => "CFG-0002",
            Self::Conflict { .. } => "CFG-0003",
            Self::VersionNotFound { .. } => "CFG-0004",
            Self::Etcd { .. } => "CFG-0005",
            Self::System { .. } => "CFG-0006",
            Self::DocumentMissing { .. } => "CFG-0007",
            Self::NotApproved(_) => "CFG-0008",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_message_starts_with_its_code() {
        let version = Version(7);
        let cause = ValidationError::new("log.level", "is loud");
        let errors = [
            ConfigurationError::Invalid(cause.clone()),
            ConfigurationError::InvalidDocument {
                location: "k".into(),
                cause,
            },
            ConfigurationError::Conflict { version },
            ConfigurationError::VersionNotFound { version },
            ConfigurationError::Etcd {
                source: EtcdError::ClusterMismatch { first: 1, other: 2 },
            },
            ConfigurationError::System {
                action: "write",
                reason: "no".into(),
            },
            ConfigurationError::DocumentMissing { key: "k".into() },
            ConfigurationError::NotApproved(1),
        ];
        let codes: Vec<_> = errors.iter().map(ConfigurationError::code).collect();
        for (number, error) in errors.iter().enumerate() {
            assert_eq!(codes[number], format!("CFG-{:04}", number + 1));
            assert!(error.to_string().starts_with(codes[number]), "{error}");
        }
    }
}
