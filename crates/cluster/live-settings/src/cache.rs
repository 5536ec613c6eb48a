//! Caches the last valid settings document in a node's data directory. etcd remains the source of truth.

use crate::{ConfigurationError, Document};
use durable_file::Mode;
use std::io::ErrorKind;
use std::path::Path;

/// Reads the cached document, if there is one.
pub(crate) fn read(path: &Path) -> Result<Option<Document>, ConfigurationError> {
    let bytes = match std::fs::read(path) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        Err(error) => {
            return Err(ConfigurationError::System {
                action: "read the cached settings",
                reason: format!("{}: {error}", path.display()),
            });
        }
    };
    let document = Document::parse(&bytes).map_err(|cause| ConfigurationError::InvalidDocument {
        location: path.display().to_string(),
        cause,
    })?;
    Ok(Some(document))
}

/// Replaces the cached document atomically.
pub(crate) fn write(path: &Path, document: &Document) -> Result<(), ConfigurationError> {
    durable_file::replace(path, Mode::Umask, document.encode()).map_err(|error| ConfigurationError::System {
        action: "write the cached settings",
        reason: format!("{}: {error}", path.display()),
    })
}
