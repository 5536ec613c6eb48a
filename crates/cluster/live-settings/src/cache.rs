//! Caches the last valid settings document in a node's data directory. etcd remains the source of truth.

use crate::{ConfigurationError, Document};
use std::fs::File;
use std::io::{ErrorKind, Write as _};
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
    let temporary = path.with_extension("new");
    let result = File::create(&temporary).and_then(|mut file| {
        file.write_all(&document.encode())?;
        file.sync_all()?;
        std::fs::rename(&temporary, path)
    });
    result.map_err(|error| ConfigurationError::System {
        action: "write the cached settings",
        reason: format!("{}: {error}", path.display()),
    })
}
