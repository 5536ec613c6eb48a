//! Errors of an export. Each has a stable code.

use super::SourceError;
use std::path::PathBuf;

/// Why an export was not written.
#[derive(Debug, thiserror::Error)]
pub enum ExportError {
    /// Something already has the destination's name.
    #[error("{code}: {path} already exists; name a new directory", code = self.code(), path = .0.display())]
    Exists(PathBuf),
    /// The source failed.
    #[error("{code}: cannot read the ledger, so nothing was exported: {0}", code = self.code())]
    Read(#[source] SourceError),
    /// The file system failed.
    #[error("{code}: cannot write the export to {}: {source}", .destination.display(), code = self.code())]
    Write {
        /// The requested directory.
        destination: PathBuf,
        /// The operating system's error.
        source: std::io::Error,
    },
}

impl ExportError {
    /// The stable code that `docs/reference/errors.md` lists.
    #[must_use]
    pub fn code(&self) -> &'static str {
        match self {
            Self::Exists(_) => "EXP-0001",
            Self::Read(_) => "EXP-0002",
            Self::Write { .. } => "EXP-0003",
        }
    }
}
