//! Errors in a cluster's topology, secrets or rendered files. The `CLU-00xx` codes are stable. Errors of a
//! running cluster are defined by the crates that operate it.

use std::io;
use std::path::{Path, PathBuf};

/// The topology is invalid, or a cluster file cannot be read or written.
#[derive(Debug, thiserror::Error)]
pub enum TopologyError {
    /// An I/O operation failed.
    #[error("CLU-0001: cannot {action} {path}: {source}")]
    Io {
        /// The operation, as a verb.
        action: &'static str,
        /// The affected file or directory.
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    /// The topology file is not valid TOML or does not match the schema.
    #[error("CLU-0002: {path} is invalid: {source}")]
    Syntax {
        /// The topology file.
        path: PathBuf,
        /// The parser's error, with line and key.
        #[source]
        source: Box<toml::de::Error>,
    },
    /// A field of the topology has an invalid value.
    #[error("CLU-0003: {field}: {problem}")]
    Field {
        /// The field's path, as in the file.
        field: String,
        /// What is wrong and how to fix it.
        problem: String,
    },
    /// Certificates cannot be issued or read.
    #[error(transparent)]
    Certificates(#[from] pki::PkiError),
    /// A file that Shanraq wrote or depends on is corrupt.
    #[error("CLU-0011: {path} is damaged: {problem}")]
    Damaged {
        /// The affected file.
        path: PathBuf,
        /// What is wrong.
        problem: String,
    },
    /// A deployment would remove or replace a data key that is in use.
    #[error(
        "CLU-0013: secrets/ledger-keys lacks data key {id} of {location}, and data encrypted with it would be lost; restore that key"
    )]
    DataKeyLost {
        /// The key's number.
        id: u32,
        /// Where the key is deployed.
        location: String,
    },
    /// The data keys cannot be unwrapped.
    #[error(transparent)]
    KeyProvider(storage::KeyError),
    /// An existing cluster's secrets have no data keys.
    #[error(
        "CLU-0014: {path} is missing, and a new key could not decrypt the ledger; restore it from your copy or from a node's host"
    )]
    DataKeysMissing {
        /// The key file.
        path: PathBuf,
    },
}

impl TopologyError {
    /// Creates an error for a failed I/O operation.
    pub fn io(action: &'static str, path: &Path, source: io::Error) -> Self {
        Self::Io {
            action,
            path: path.to_owned(),
            source,
        }
    }

    /// Creates an error for an invalid field.
    pub fn field(field: impl Into<String>, problem: impl Into<String>) -> Self {
        Self::Field {
            field: field.into(),
            problem: problem.into(),
        }
    }

    /// Creates an error for a file with unexpected contents.
    pub fn damaged(path: &Path, problem: impl Into<String>) -> Self {
        Self::Damaged {
            path: path.to_owned(),
            problem: problem.into(),
        }
    }
}
