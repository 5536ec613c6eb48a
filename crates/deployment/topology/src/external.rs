//! The settings shared by connections to external services, and their validation.

use crate::TopologyError;
use crate::topology::check_path;
use serde::{Deserialize, Serialize};
use std::net::Ipv6Addr;
use std::path::PathBuf;

/// How an external service is reached, as a configuration file states it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct OutboundTable {
    /// An HTTP proxy: `http://host:port`. Default: none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub proxy: Option<String>,
    /// The CA bundle (PEM) that verifies the service's certificate. Default: the system trust store.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ca_file: Option<PathBuf>,
    /// Whether a service that offers only TLS 1.2 is accepted. Default: false.
    pub allow_tls12: bool,
}

impl OutboundTable {
    /// Checks the settings of the table `table`, whose service is at `endpoint`.
    pub(crate) fn check(&self, table: &str, endpoint: &str) -> Result<(), TopologyError> {
        if let Some(file) = &self.ca_file {
            check_path(&format!("{table}.ca_file"), file)?;
        }
        check_proxy(&format!("{table}.proxy"), self.proxy.as_deref(), endpoint)
    }
}

/// Checks the list of identity providers from which TLS 1.2 is accepted.
///
/// # Errors
/// An entry is not an `https://` URL. The error names `field`.
pub fn check_tls12_issuers(field: &str, urls: &[String]) -> Result<(), TopologyError> {
    let is_url = |url: &&String| url.strip_prefix("https://").is_some_and(|rest| !rest.is_empty());
    match urls.iter().find(|url| !is_url(url)) {
        Some(invalid) => {
            let problem = format!("{invalid:?} is not the https:// URL of an identity provider");
            Err(TopologyError::field(field, problem))
        }
        None => Ok(()),
    }
}

/// Checks the proxy in the key `field`, whose service is at `endpoint`. The error omits the value, which
/// may contain a password.
pub(crate) fn check_proxy(field: &str, proxy: Option<&str>, endpoint: &str) -> Result<(), TopologyError> {
    let Some(proxy) = proxy else {
        return Ok(());
    };
    let is_host = |host: &str| match host.strip_prefix('[').and_then(|it| it.strip_suffix(']')) {
        Some(address) => address.parse::<Ipv6Addr>().is_ok(),
        None => {
            !host.is_empty()
                && host
                    .chars()
                    .all(|c| c.is_ascii_alphanumeric() || "-.".contains(c))
        }
    };
    let address = proxy.strip_prefix("http://").map(|it| it.trim_end_matches('/'));
    let is_valid = address
        .and_then(|address| address.rsplit_once(':'))
        .is_some_and(|(host, port)| is_host(host) && port.parse::<u16>().is_ok_and(|port| port > 0));
    let problem = match (is_valid, endpoint.starts_with("https://")) {
        (true, true) => return Ok(()),
        (false, _) => "must be http://host:port, without a user name, a password or a path",
        (true, false) => "applies only to a service that is reached by https://",
    };
    Err(TopologyError::field(field, problem))
}
