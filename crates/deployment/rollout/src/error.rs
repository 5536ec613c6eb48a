//! Errors in setting up or operating a cluster. The `CLU-00xx` codes are stable. Errors in the topology and
//! its files are defined in the crate `topology`.

use std::io;
use std::path::{Path, PathBuf};
use topology::TopologyError;

/// The cluster cannot be set up, started, changed or queried.
#[derive(Debug, thiserror::Error)]
pub enum ClusterError {
    /// The topology, the secrets or a file cannot be used.
    #[error(transparent)]
    Topology(#[from] TopologyError),
    /// An external command failed.
    #[error("CLU-0004: {program} failed ({status}): {output}")]
    Program {
        /// The command and its purpose.
        program: String,
        /// The exit status.
        status: String,
        /// The last part of the command's output.
        output: String,
    },
    /// A cluster is already running from this directory.
    #[error(
        "CLU-0005: a cluster is already running in {directory}: {detail}; stop it with `shanraq cluster down`"
    )]
    Running {
        /// The cluster's directory.
        directory: PathBuf,
        /// The process that was found.
        detail: String,
    },
    /// No cluster is running from this directory.
    #[error("CLU-0006: no supervisor is running for {directory}; start it with `shanraq cluster up`")]
    NotRunning {
        /// The cluster's directory.
        directory: PathBuf,
    },
    /// The operation was rejected, for the given reason.
    #[error("CLU-0007: {0}")]
    Refused(String),
    /// An endpoint returned no usable response.
    #[error("CLU-0008: {endpoint}: {problem}")]
    Endpoint {
        endpoint: String,
        /// What went wrong.
        problem: String,
    },
    /// The cluster did not reach the expected state in time.
    #[error("CLU-0009: not healthy after {seconds} s: {problems}")]
    Timeout {
        /// Seconds waited.
        seconds: u64,
        /// The remaining problems.
        problems: String,
    },
    /// The command needs root privileges.
    #[error("CLU-0010: this command must run as root because it {0}")]
    NeedsRoot(&'static str),
    /// Some processes survived SIGKILL.
    #[error("CLU-0012: still running after SIGKILL: {0}")]
    StillRunning(String),
    /// A node or a projection has not loaded a changed key file.
    #[error("KEY-0010: the key file was not loaded within {seconds} s: {problems}")]
    KeysNotLoaded {
        /// Seconds waited.
        seconds: u64,
        /// What each of those processes reports.
        problems: String,
    },
}

impl ClusterError {
    /// Creates an error for a failed I/O operation.
    pub fn io(action: &'static str, path: &Path, source: io::Error) -> Self {
        TopologyError::io(action, path, source).into()
    }

    /// Creates an error for an invalid field.
    pub fn field(field: impl Into<String>, problem: impl Into<String>) -> Self {
        TopologyError::field(field, problem).into()
    }

    /// Creates an error for a file with unexpected contents.
    pub fn damaged(path: &Path, problem: impl Into<String>) -> Self {
        TopologyError::damaged(path, problem).into()
    }
}
