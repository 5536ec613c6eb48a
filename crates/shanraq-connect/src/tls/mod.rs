//! TLS for clients and servers. This module loads certificate files, reloads them when they change, and
//! builds the rustls configurations. It does not issue certificates or make authorization decisions.
//!
//! Only TLS 1.3 is used, unless a client opts in to TLS 1.2 for one outside endpoint
//! ([`Tls::allowing_tls12`]). Session resumption is disabled: connections are long-lived, and a ticket must
//! not let a revoked certificate back in.

mod client_auth;
mod credentials;
mod expected_name;
mod fault;
mod files;
#[cfg(feature = "listener")]
mod listener;
mod peer;
#[cfg(feature = "settings")]
mod table;

pub use client_auth::ClientAuthPolicy;
pub use credentials::Credentials;
#[cfg(feature = "postgres")]
pub(crate) use credentials::config_without_trusted_cas;
pub use fault::PeerFault;
pub use files::{FileFault, KeyPairPaths, TlsPaths};
#[cfg(feature = "listener")]
pub use listener::{Encrypted, Listener};
pub use peer::PeerCertificate;
#[cfg(feature = "settings")]
pub use table::TlsTable;

/// The TLS setting for outbound connections.
#[derive(Clone, Debug, Default)]
pub enum Tls {
    /// Plaintext, unless the address starts with `https://`. The server is then verified against the system's
    /// CAs.
    #[default]
    Off,
    /// TLS, unless the address starts with `http://`.
    On(Credentials),
}

impl Tls {
    /// Whether TLS is used for an address without a scheme.
    #[must_use]
    pub fn is_on(&self) -> bool {
        matches!(self, Self::On(_))
    }

    /// Whether to fall back to plaintext for a server without TLS. This is used while a cluster migrates to
    /// TLS.
    #[must_use]
    pub fn allows_plaintext(&self) -> bool {
        matches!(self, Self::On(credentials) if credentials.allows_plaintext())
    }

    /// Also accepts a server that offers only TLS 1.2, if `allow` is true. This is meant for endpoints
    /// outside the cluster.
    ///
    /// It has no effect on [`Self::Off`], so call it after [`Self::for_url`].
    #[must_use]
    pub fn allowing_tls12(self, allow: bool) -> Self {
        match self {
            Self::On(credentials) if allow => Self::On(credentials.allowing_tls12()),
            other => other,
        }
    }

    /// Requires servers to have `name` as an alternative name or as their common name, instead of the name that is dialed.
    /// Returns `None` if there is a name, but the connection could be unencrypted.
    #[must_use]
    pub fn expecting_name(self, name: Option<&str>) -> Option<Self> {
        match (self, name) {
            (tls, None) => Some(tls),
            (Self::On(credentials), Some(name)) if !credentials.allows_plaintext() => {
                Some(Self::On(credentials.expecting_name(name)))
            }
            (_, Some(_)) => None,
        }
    }

    /// The name from [`Self::expecting_name`].
    #[must_use]
    pub fn expected_name(&self) -> Option<&str> {
        match self {
            Self::On(credentials) => credentials.expected_name(),
            Self::Off => None,
        }
    }

    /// Returns the effective setting for `url`. A scheme such as `http://` or `https://` overrides this
    /// value.
    ///
    /// # Errors
    /// [`FileFault`] if the system's CAs are needed and there are none.
    pub fn for_url(&self, url: &str) -> Result<Self, FileFault> {
        match (url.split_once("://"), self) {
            (None, _) => Ok(self.clone()),
            // Only `http`, in any letter case, selects plaintext.
            (Some((scheme, _)), _) if scheme.eq_ignore_ascii_case("http") => Ok(Self::Off),
            (Some(_), Self::Off) => Ok(Self::On(Credentials::of_system()?)),
            (Some(_), Self::On(credentials)) => Ok(Self::On(credentials.without_plaintext())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_http_scheme_selects_plaintext() {
        for url in ["http://a:1", "HTTP://a:1", "a:1"] {
            assert!(matches!(Tls::Off.for_url(url), Ok(Tls::Off)), "{url}");
        }
        for url in ["https://a:1", "HTTPS://a:1", "grpcs://a:1"] {
            // This fails on a system without CAs, which is acceptable: it is still not plaintext.
            assert!(!matches!(Tls::Off.for_url(url), Ok(Tls::Off)), "{url}");
        }
    }
}
