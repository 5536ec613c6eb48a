//! PKI errors. Their codes (`PKI-00xx`) are stable.

use std::io;
use std::path::{Path, PathBuf};

/// A failure to create, read or store a CA or certificate.
#[derive(Debug, thiserror::Error)]
pub enum PkiError {
    /// A file operation failed.
    #[error("PKI-0001: cannot {action} {path}: {source}")]
    Io {
        /// The operation, as a verb.
        action: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The underlying error.
        #[source]
        source: io::Error,
    },
    /// A file has invalid content, or its permissions expose a private key.
    #[error("PKI-0002: {path}: {problem}")]
    File {
        /// The affected file.
        path: PathBuf,
        /// The problem and its remedy.
        problem: String,
    },
    /// A name, role, address or number is not valid in a certificate.
    #[error("PKI-0003: {field}: {problem}")]
    Field {
        /// The name of the invalid field.
        field: &'static str,
        /// The problem and its remedy.
        problem: String,
    },
    /// The operation conflicts with the current state.
    #[error("PKI-0004: {0}")]
    Refused(String),
    /// The library that generates keys and certificates failed.
    #[error("PKI-0005: cannot {action}: {source}")]
    Crypto {
        /// The operation, as a verb.
        action: &'static str,
        /// The library's error.
        #[source]
        source: rcgen::Error,
    },
}

impl PkiError {
    pub(crate) fn io(action: &'static str, path: &Path, source: io::Error) -> Self {
        let path = path.to_owned();
        Self::Io { action, path, source }
    }

    pub(crate) fn file(path: &Path, problem: impl Into<String>) -> Self {
        let (path, problem) = (path.to_owned(), problem.into());
        Self::File { path, problem }
    }

    pub(crate) fn field(field: &'static str, problem: impl Into<String>) -> Self {
        let problem = problem.into();
        Self::Field { field, problem }
    }

    pub(crate) fn crypto(action: &'static str) -> impl FnOnce(rcgen::Error) -> Self {
        move |source| Self::Crypto { action, source }
    }
}
