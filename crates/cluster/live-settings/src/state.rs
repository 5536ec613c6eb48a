//! The state that a node reports about its settings, both under its key in etcd and in its status. The module
//! is pure.

use crate::ValidationError;
use serde::{Deserialize, Serialize};

/// The etcd revision at which a key was last modified. It identifies a document for as long as etcd keeps its
/// data, even if two documents have the same version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Revision(pub i64);

/// The source of a node's active settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Origin {
    Etcd,
    /// The cache in the node's data directory: etcd has not responded since startup, or no longer has a
    /// document.
    Copy,
    /// Only the node's configuration file: there has been no document yet.
    File,
}

/// Identifies a node's active settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppliedSettings {
    /// The source of the settings.
    pub origin: Origin,
    /// The version; `None` with [`Origin::File`].
    pub version: Option<u64>,
    /// The document's revision; set only with [`Origin::Etcd`].
    pub revision: Option<Revision>,
}

/// A document that a node rejected.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RejectedDocument {
    /// The code of the error, `CFG-00xx`.
    pub code: String,
    /// The error message.
    pub reason: String,
    /// The document's revision, or `None` if the document has disappeared.
    pub revision: Option<Revision>,
}

/// A node's report about its settings. Older versions ignore fields added by newer ones.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeState {
    pub applied: AppliedSettings,
    /// Set if the node rejected the current document in etcd.
    pub rejected: Option<RejectedDocument>,
}

impl NodeState {
    pub(crate) const INITIAL: Self = Self {
        applied: AppliedSettings {
            origin: Origin::File,
            version: None,
            revision: None,
        },
        rejected: None,
    };

    /// Whether the node has applied the document at `revision`.
    #[must_use]
    pub fn has_applied(&self, revision: Revision) -> bool {
        self.applied.revision == Some(revision) && self.rejected.is_none()
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("a node's state serializes to JSON")
    }

    pub(crate) fn parse(bytes: &[u8]) -> Result<Self, ValidationError> {
        serde_json::from_slice(bytes).map_err(|error| ValidationError::new("state", error.to_string()))
    }
}
