//! Errors that prevent a rewind or may leave the server without part of its WAL. They use the cluster's
//! `CLU-00xx` codes, because in Patroni's log this is just another cluster tool that cannot use a file.

use std::io;
use std::path::{Path, PathBuf};

/// A file of the server being rewound cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum RewindError {
    /// An operating system call failed.
    #[error("CLU-0001: cannot {action} {path}: {source}")]
    Io {
        /// The attempted action, as a verb.
        action: &'static str,
        /// The affected file or directory.
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    /// A file written by PostgreSQL is not in the expected format.
    #[error("CLU-0011: {path} is damaged: {problem}")]
    Damaged {
        /// The file's path.
        path: PathBuf,
        /// What is wrong with the file.
        problem: String,
    },
}

impl RewindError {
    pub(super) fn io(action: &'static str, path: &Path, source: io::Error) -> Self {
        Self::Io {
            action,
            path: path.to_owned(),
            source,
        }
    }

    pub(super) fn damaged(path: &Path, problem: &str) -> Self {
        Self::Damaged {
            path: path.to_owned(),
            problem: problem.to_owned(),
        }
    }
}
