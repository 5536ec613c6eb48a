//! Errors of the fence and the sentinel. The `SEN-00xx` codes are stable, and the messages are written for
//! operators.

use connect::SecretError;
use etcd::EtcdError;
use std::path::PathBuf;

/// Why a promotion was refused or the cluster's state could not be read.
#[derive(Debug, thiserror::Error)]
pub enum SentinelError {
    /// A configuration value is invalid.
    #[error("SEN-0001: `{field}` {reason}")]
    InvalidOption { field: &'static str, reason: String },
    /// A file cannot be read.
    #[error("SEN-0002: {} cannot be read", path.display())]
    UnreadableFile {
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
    /// An etcd request failed.
    #[error("SEN-0003: {0}")]
    Etcd(#[from] EtcdError),
    /// One of Patroni's keys has a value that no supported version writes.
    #[error("SEN-0004: {key} in etcd has an unexpected value: {reason}")]
    UnexpectedValue {
        key: String,
        /// What is wrong with the value.
        reason: String,
    },
    /// Another server has WAL that the candidate lacks.
    #[error("SEN-0005: the promotion is refused: {server} has received more than {candidate}")]
    ServerAhead {
        /// The server that is ahead.
        server: String,
        /// The server that would have been promoted.
        candidate: String,
    },
    /// The candidate no longer holds Patroni's leader key.
    #[error("SEN-0006: the promotion is refused: {candidate} does not hold Patroni's leader key any more")]
    Superseded {
        /// The server that would have been promoted.
        candidate: String,
    },
    /// The fence timed out, so that another candidate can try.
    #[error("SEN-0007: the promotion is refused after {waited_s} s: {reason}")]
    TimedOut {
        /// How long the fence waited, in seconds.
        waited_s: u64,
        /// What the fence was still waiting for.
        reason: String,
    },
    /// A server does not respond yet, or is not a standby.
    #[error("SEN-0008: the candidate cannot be evaluated: {0}")]
    CandidateNotReady(String),
    /// An operating system call failed.
    #[error("SEN-0009: cannot {action}")]
    System {
        /// The attempted action, as a verb phrase.
        action: &'static str,
        #[source]
        source: std::io::Error,
    },
}

impl SentinelError {
    /// The stable code.
    #[must_use]
    pub fn code(&self) -> &'static str {
        match self {
            Self::InvalidOption { .. } => "SEN-0001",
            Self::UnreadableFile { .. } => "SEN-0002",
            Self::Etcd(_) => "SEN-0003",
            Self::UnexpectedValue { .. } => "SEN-0004",
            Self::ServerAhead { .. } => "SEN-0005",
            Self::Superseded { .. } => "SEN-0006",
            Self::TimedOut { .. } => "SEN-0007",
            Self::CandidateNotReady(_) => "SEN-0008",
            Self::System { .. } => "SEN-0009",
        }
    }
}

impl From<SecretError> for SentinelError {
    fn from(error: SecretError) -> Self {
        let (path, source) = match error {
            SecretError::Unreadable { path, source } => (path, source),
            SecretError::Empty { path } => (path, std::io::Error::other("the file is empty")),
        };
        Self::UnreadableFile { path, source }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_message_starts_with_its_code() {
        let io = || std::io::Error::other("why");
        let (reason, server, candidate) = (String::from("why"), String::from("h3"), String::from("h2"));
        let errors = [
            SentinelError::InvalidOption {
                field: "etcd",
                reason: reason.clone(),
            },
            SentinelError::UnreadableFile {
                path: "/x".into(),
                source: io(),
            },
            SentinelError::Etcd(EtcdError::ClusterMismatch { first: 1, other: 2 }),
            SentinelError::UnexpectedValue {
                key: "/sync".into(),
                reason: reason.clone(),
            },
            SentinelError::ServerAhead {
                server,
                candidate: candidate.clone(),
            },
            SentinelError::Superseded { candidate },
            SentinelError::TimedOut {
                waited_s: 1,
                reason: reason.clone(),
            },
            SentinelError::CandidateNotReady(reason),
            SentinelError::System {
                action: "act",
                source: io(),
            },
        ];
        for (i, error) in errors.iter().enumerate() {
            assert_eq!(error.code(), format!("SEN-{:04}", i + 1));
            assert!(error.to_string().starts_with(error.code()), "{error}");
        }
    }
}
