//! Rotates and rewraps a ledger's data keys while it runs, and reports which keys each process has loaded.
//!
//! Every step writes the key file, distributes it, and waits until all processes have loaded it. The key file
//! is the only state, so an interrupted command continues when it is run again. No step removes a key.
//!
//! # File map
//!
//! - The steps: `rotation.rs`. Reaching a node or a cluster: `deployment.rs`. Loaded keys: `status.rs`.

mod deployment;
mod locked_file;
mod rotation;
mod status;

pub use deployment::{Cluster, Deployment, Standalone};
pub use rotation::{KeyChange, RotationOutcome};
pub use status::{DeploymentStatus, ProcessStatus, status};

use rollout::ClusterError;
use std::path::PathBuf;
use storage::KeyError;

/// A rotation or a rewrap did not finish.
#[derive(Debug, thiserror::Error)]
pub enum RotationError {
    /// The key file or its provider cannot be used.
    #[error(transparent)]
    Key(#[from] KeyError),
    /// The key file could not be distributed, or a process did not load it.
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    /// A process cannot take part, so the change was not begun.
    #[error("KEY-0011: nothing was changed, because {0}")]
    NotReady(String),
    /// Another command holds the key file's lock.
    #[error("KEY-0012: another command is changing {0}; wait until it has finished")]
    Busy(PathBuf),
    /// The processes did not load the rewrapped keys.
    #[error("KEY-0013: the previous key file was restored, because the rewrapped one was not loaded")]
    RewrapUndone(#[source] Box<Self>),
    /// Two-person approval is on.
    #[error(
        "KEY-0015: data key {0} is staged, but needs a second person; run `shanraq approval propose data-key`, have \
         it approved, and run this command again"
    )]
    NotApproved(u32),
}
