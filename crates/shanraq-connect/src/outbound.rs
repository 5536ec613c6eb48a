//! How an external service is reached: its proxy, its CAs and its oldest TLS version.

use crate::tls::{Credentials, FileFault, TlsPaths};
use crate::{Proxy, Tls};
use std::path::PathBuf;

/// The connection settings of one external service. Default: directly, with TLS 1.3 and the system's CAs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Outbound {
    /// The proxy that tunnels every connection.
    pub proxy: Option<Proxy>,
    /// The CA bundle (PEM) that replaces the system's.
    pub ca_file: Option<PathBuf>,
    /// Whether a server that offers only TLS 1.2 is accepted.
    pub allow_tls12: bool,
}

/// Why a service cannot be reached with its [`Outbound`] settings.
#[derive(Debug, thiserror::Error)]
pub enum OutboundError {
    /// The CAs cannot be read.
    #[error(transparent)]
    Authorities(#[from] FileFault),
    /// Only TLS is tunnelled, so a plaintext connection would bypass the proxy.
    #[error("an http:// URL cannot be reached through the configured proxy; use https://")]
    PlaintextWithProxy,
}

impl Outbound {
    /// The TLS settings for an `https://` or an `http://` URL. Each call reads `ca_file` again.
    ///
    /// # Errors
    /// [`OutboundError`].
    pub fn tls(&self, is_https: bool) -> Result<Tls, OutboundError> {
        if !is_https {
            return match self.proxy {
                Some(_) => Err(OutboundError::PlaintextWithProxy),
                None => Ok(Tls::Off),
            };
        }
        let credentials = match &self.ca_file {
            Some(file) => Credentials::read(TlsPaths {
                authorities: Some(file.clone()),
                ..TlsPaths::default()
            })?,
            None => Credentials::of_system()?,
        };
        Ok(Tls::On(credentials).allowing_tls12(self.allow_tls12))
    }
}
