//! Errors of the etcd client. The `ETC-00xx` codes are stable, and the messages are written for operators.

/// Why an etcd request failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EtcdError {
    /// An endpoint address is invalid.
    #[error("ETC-0001: `endpoints` {reason}")]
    Endpoint {
        /// The offending address and what is wrong with it.
        reason: String,
    },
    /// No endpoint responded as a member of a cluster with a quorum. The request may still have been applied.
    #[error("ETC-0002: etcd cannot be reached to {action}: {reason}")]
    Unreachable {
        /// The attempted action, as a verb phrase.
        action: &'static str,
        /// The error from each endpoint.
        reason: String,
    },
    /// etcd rejected the request; nothing was done.
    #[error("ETC-0003: etcd refused to {action}: {reason}")]
    Refused {
        /// The attempted action, as a verb phrase.
        action: &'static str,
        /// etcd's error message.
        reason: String,
    },
    /// The endpoints are not members of one cluster.
    #[error("ETC-0004: `endpoints` belong to different etcd clusters ({first:x} and {other:x})")]
    ClusterMismatch {
        /// The id of the cluster that responded first.
        first: u64,
        /// The id of the other cluster.
        other: u64,
    },
}
