//! The `[tls]` table of a configuration file, and the resolution of its relative paths.

use super::{Credentials, FileFault, KeyPairPaths, TlsPaths};
use serde::Deserialize;
use std::path::{Path, PathBuf};

/// The PEM files for mutual TLS. Relative paths are resolved against the configuration file's directory.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TlsTable {
    /// The CA bundle used to verify both servers and clients.
    #[serde(deserialize_with = "toml_file::path::deserialize")]
    #[serde(alias = "authorities")]
    pub ca_file: PathBuf,
    /// The process's own certificate, followed by any intermediate certificates.
    #[serde(deserialize_with = "toml_file::path::deserialize")]
    pub certificate: PathBuf,
    /// The private key, which must not be accessible to other users.
    #[serde(deserialize_with = "toml_file::path::deserialize")]
    pub key: PathBuf,
    /// Certificate revocation lists (CRLs). Default: none.
    #[serde(default, deserialize_with = "toml_file::path::deserialize_option")]
    pub revoked: Option<PathBuf>,
    /// Whether to also accept plaintext connections and fall back to plaintext for servers without TLS. This
    /// is used while a cluster migrates to TLS. Default: false.
    #[serde(default)]
    pub plain: bool,
}

impl TlsTable {
    /// Resolves relative paths against the directory of `file`, the configuration file that contains this
    /// table.
    pub fn resolve_paths(&mut self, file: &Path) {
        let Some(directory) = file.parent() else { return };
        for path in [&mut self.ca_file, &mut self.certificate, &mut self.key]
            .into_iter()
            .chain(&mut self.revoked)
        {
            *path = directory.join(&*path);
        }
    }

    /// The table's settings as [`TlsPaths`].
    #[must_use]
    pub fn paths(&self) -> TlsPaths {
        TlsPaths {
            authorities: Some(self.ca_file.clone()),
            own: Some(KeyPairPaths {
                certificate: self.certificate.clone(),
                key: self.key.clone(),
            }),
            revoked: self.revoked.clone(),
            plain: self.plain,
        }
    }

    /// Loads the files.
    ///
    /// # Errors
    /// [`FileFault`], which names the file.
    pub fn read(&self) -> Result<Credentials, FileFault> {
        Credentials::read(self.paths())
    }
}
