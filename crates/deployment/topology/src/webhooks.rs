//! The `[webhooks]` table, which a topology passes on to its nodes.

use crate::external::check_proxy;
use crate::{OutboundTable, TopologyError};
use serde::{Deserialize, Serialize};
use std::net::Ipv6Addr;
use std::path::PathBuf;

/// Where the nodes may send webhooks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Webhooks {
    /// Origins: a scheme, a host and an optional port.
    pub allow: Vec<String>,
    /// An HTTP proxy through which every endpoint is reached: `http://host:port`. Default: none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub proxy: Option<String>,
    /// The CAs of the endpoints' certificates. Default: the system's.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ca_file: Option<PathBuf>,
    /// Whether an endpoint may use TLS 1.2. Default: false.
    pub allow_tls12: bool,
}

impl Webhooks {
    /// How the endpoints are reached.
    #[must_use]
    pub fn outbound(&self) -> OutboundTable {
        OutboundTable {
            proxy: self.proxy.clone(),
            ca_file: self.ca_file.clone(),
            allow_tls12: self.allow_tls12,
        }
    }

    /// Checks the allow-list and the proxy.
    ///
    /// # Errors
    /// An entry is not an origin, or would bypass the proxy. The error omits it, because it may contain a password.
    pub fn check(&self) -> Result<(), TopologyError> {
        let is_plaintext = |entry: &&String| entry.to_ascii_lowercase().starts_with("http://");
        let endpoint = self
            .allow
            .iter()
            .find(is_plaintext)
            .map_or("https://", String::as_str);
        check_proxy("webhooks.proxy", self.proxy.as_deref(), endpoint)?;
        match self.allow.iter().position(|entry| !is_origin(entry)) {
            None => Ok(()),
            Some(index) => Err(TopologyError::field(
                "webhooks.allow",
                format!(
                    "entry {} must be https://HOST, or http://HOST, with an optional port and without a path or wildcard",
                    index + 1
                ),
            )),
        }
    }
}

fn is_origin(text: &str) -> bool {
    let text = text.to_ascii_lowercase();
    let Some(("http" | "https", authority)) = text.strip_suffix('/').unwrap_or(&text).split_once("://")
    else {
        return false;
    };
    let host = match authority.rsplit_once(':') {
        Some((host, port)) if port.parse::<u16>().is_ok_and(|it| it > 0) => host,
        _ => authority,
    };
    match host.strip_prefix('[').and_then(|it| it.strip_suffix(']')) {
        Some(address) => address.parse::<Ipv6Addr>().is_ok(),
        None => {
            !host.is_empty()
                && host
                    .chars()
                    .all(|it| it.is_ascii_alphanumeric() || "-._".contains(it))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_is_an_origin_and_nothing_more() {
        for text in [
            "https://localhost",
            "HTTP://127.0.0.1:8000/",
            "http://[::1]",
            "http://[::1]:1",
        ] {
            assert!(is_origin(text), "{text}");
        }
        for text in [
            "localhost",
            "https://*",
            "http://localhost/a",
            "http://a@localhost",
            "http://localhost:0",
        ] {
            assert!(!is_origin(text), "{text}");
        }
    }
}
