//! How a node reaches the external services whose URLs are stored in the ledger.

use connect::Outbound;

/// The operator's connection settings for identity providers and witnesses.
#[derive(Clone, Debug, Default)]
pub struct OutboundConfig {
    /// For all identity providers.
    pub identity_providers: Outbound,
    /// The URLs of the identity providers from which TLS 1.2 is accepted in any case.
    pub tls12_issuers: Vec<String>,
    /// For all witnesses.
    pub witnesses: Outbound,
}

impl OutboundConfig {
    pub(crate) fn for_issuer(&self, url: &str) -> Outbound {
        let is_same = |listed: &String| listed.trim_end_matches('/') == url.trim_end_matches('/');
        let mut outbound = self.identity_providers.clone();
        outbound.allow_tls12 |= self.tls12_issuers.iter().any(is_same);
        outbound
    }
}
