//! Errors of the election. The `ELE-00xx` codes are stable. Messages are for operators and must never reach
//! clients.

use crate::MemberName;
use etcd::EtcdError;

/// Why a leadership query or change failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ElectionError {
    /// A configuration value is invalid.
    #[error("ELE-0001: `{field}` {reason}")]
    InvalidOption { field: &'static str, reason: String },
    /// No endpoint responded as a member of an etcd cluster with a quorum. The request may still have been
    /// executed.
    #[error("ELE-0002: etcd cannot be reached to {action}: {reason}")]
    Unreachable {
        /// The operation, as a verb.
        action: &'static str,
        /// The error from each endpoint.
        reason: String,
    },
    /// etcd rejected the request, which had no effect.
    #[error("ELE-0003: etcd refused to {action}: {reason}")]
    Refused {
        /// The operation, as a verb.
        action: &'static str,
        /// etcd's error message.
        reason: String,
    },
    /// The endpoints are not members of one cluster.
    #[error("ELE-0004: `endpoints` belong to different etcd clusters ({first:x} and {other:x})")]
    ClusterMismatch {
        /// The id of the cluster that responded first.
        first: u64,
        /// The id of the other cluster.
        other: u64,
    },
    /// This member is not, or no longer, the leader.
    #[error("ELE-0005: this member is not the writer")]
    NotLeading,
    /// Another process uses this name, or did and its lease has not expired yet.
    #[error("ELE-0006: another process is registered as member `{name}`; waiting until it is gone")]
    NameTaken { name: MemberName },
    /// etcd holds a value that no known version writes.
    #[error("ELE-0007: cannot parse the value of {key} in etcd: {reason}")]
    InvalidValue {
        /// The etcd key.
        key: String,
        /// The parse error.
        reason: String,
    },
    /// Leadership cannot be handed to this member.
    #[error("ELE-0008: leadership cannot be handed to `{name}`: {reason}")]
    Handover {
        /// The intended successor.
        name: MemberName,
        /// Why the handover is not possible.
        reason: &'static str,
    },
    /// The elector has been stopped.
    #[error("ELE-0009: the elector has been stopped")]
    Stopped,
    /// An operating system call failed.
    #[error("ELE-0010: cannot {action}: {reason}")]
    System {
        /// The operation, as a verb.
        action: &'static str,
        reason: String,
    },
}

impl From<EtcdError> for ElectionError {
    fn from(error: EtcdError) -> Self {
        match error {
            EtcdError::Endpoint { reason } => Self::InvalidOption {
                field: "endpoints",
                reason,
            },
            EtcdError::Unreachable { action, reason } => Self::Unreachable { action, reason },
            EtcdError::Refused { action, reason } => Self::Refused { action, reason },
            EtcdError::ClusterMismatch { first, other } => Self::ClusterMismatch { first, other },
        }
    }
}

impl ElectionError {
    /// The stable code.
    #[must_use]
    pub fn code(&self) -> &'static str {
        match self {
            Self::InvalidOption { .. } => "ELE-0001",
            Self::Unreachable { .. } => "ELE-0002",
            Self::Refused { .. } => "ELE-0003",
            Self::ClusterMismatch { .. } => "ELE-0004",
            Self::NotLeading => "ELE-0005",
            Self::NameTaken { .. } => "ELE-0006",
            Self::InvalidValue { .. } => "ELE-0007",
            Self::Handover { .. } => "ELE-0008",
            Self::Stopped => "ELE-0009",
            Self::System { .. } => "ELE-0010",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_message_begins_with_its_code() {
        let name = MemberName::new("n1").unwrap();
        let (action, reason, field, key) = ("act", String::from("why"), "field", String::from("/key"));
        let errors = [
            ElectionError::InvalidOption {
                field,
                reason: reason.clone(),
            },
            ElectionError::Unreachable {
                action,
                reason: reason.clone(),
            },
            ElectionError::Refused {
                action,
                reason: reason.clone(),
            },
            ElectionError::ClusterMismatch { first: 1, other: 2 },
            ElectionError::NotLeading,
            ElectionError::NameTaken { name: name.clone() },
            ElectionError::InvalidValue {
                key,
                reason: reason.clone(),
            },
            ElectionError::Handover { name, reason: "why" },
            ElectionError::Stopped,
            ElectionError::System { action, reason },
        ];
        for (i, error) in errors.iter().enumerate() {
            assert_eq!(error.code(), format!("ELE-{:04}", i + 1));
            assert!(error.to_string().starts_with(error.code()), "{error}");
        }
    }
}
