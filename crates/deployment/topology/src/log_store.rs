//! The `[logs]` table of the topology, which configures log shipping, and its validation.

use crate::TopologyError;
use crate::external::check_proxy;
use crate::topology::check_path;
use serde::{Deserialize, Serialize};
use std::net::IpAddr;
use std::path::PathBuf;

/// A log store with Elasticsearch's `_bulk` API, and how hosts connect to it.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct LogStore {
    /// `https://name:port`.
    pub to: String,
    /// A file on every host (mode 0600) whose first line is `user:password`. `cluster render` does not create
    /// it. Default: no authentication.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credentials_file: Option<PathBuf>,
    /// The CA bundle (PEM) that verifies the store's certificate. Default: the system trust store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(alias = "authorities")]
    pub ca_file: Option<PathBuf>,
    /// An HTTP proxy through which the store is reached: `http://host:port`. Default: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proxy: Option<String>,
    /// Whether a store that offers only TLS 1.2 is accepted. Default: false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allow_tls12: bool,
}

impl LogStore {
    pub(crate) fn check(&self) -> Result<(), TopologyError> {
        let reject = |name: &str, problem: &str| Err(TopologyError::field(format!("logs.{name}"), problem));
        let (is_plaintext, authority) = match self.to.split_once("://") {
            Some(("https", authority)) => (false, authority),
            Some(("http", authority)) => (true, authority),
            _ => return reject("to", "must be https://name:port"),
        };
        let Some((host, port)) = authority.rsplit_once(':') else {
            return reject("to", "must be https://name:port, with the port");
        };
        let address = host
            .trim_start_matches('[')
            .trim_end_matches(']')
            .parse::<IpAddr>();
        let is_name = !host.is_empty()
            && host
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || c == '-' || c == '.');
        if !(is_name || address.is_ok()) || !port.parse::<u16>().is_ok_and(|port| port > 0) {
            return reject("to", "must be https://name:port, with nothing after the port");
        }
        let is_local = host == "localhost" || address.is_ok_and(|address| address.is_loopback());
        if is_plaintext && !is_local {
            return reject(
                "to",
                "must begin with https:// unless the store is on the same machine",
            );
        }
        if is_plaintext && self.ca_file.is_some() {
            return reject(
                "ca_file",
                "applies only to https://, but the store's URL is http://",
            );
        }
        let files = [
            ("credentials_file", &self.credentials_file),
            ("ca_file", &self.ca_file),
        ];
        for (name, file) in files {
            if let Some(file) = file {
                check_path(&format!("logs.{name}"), file)?;
            }
        }
        check_proxy("logs.proxy", self.proxy.as_deref(), &self.to)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn store_url_is_validated_and_plaintext_requires_loopback() {
        let check = |text: &str| toml::from_str::<LogStore>(text).unwrap().check();
        for valid in [
            "https://logs.example.com:9200",
            "https://[::1]:9200",
            "http://127.0.0.1:9200",
        ] {
            assert!(check(&format!("to = \"{valid}\"")).is_ok(), "{valid}");
        }
        for invalid in [
            "logs.example.com:9200",
            "https://logs.example.com",
            "https://logs.example.com:0",
            "https://logs.example.com:9200/path",
            "https://user@logs.example.com:9200",
            "http://logs.example.com:9200",
            "ftp://localhost:9200",
        ] {
            let error = check(&format!("to = \"{invalid}\"")).unwrap_err().to_string();
            assert!(error.contains("logs.to"), "{invalid}: {error}");
        }
        let error = check("to = \"https://h:1\"\nca_file = \"a.pem\"").unwrap_err();
        assert!(error.to_string().contains("logs.ca_file"), "{error}");
        let with_proxy = |to: &str, proxy: &str| check(&format!("to = \"{to}\"\nproxy = \"{proxy}\""));
        assert!(with_proxy("https://localhost:9200", "http://[::1]:3128").is_ok());
        for (to, proxy) in [
            ("http://localhost:9200", "http://localhost:3128"),
            ("https://localhost:9200", "localhost:3128"),
            ("https://localhost:9200", "http://me:secret@localhost:3128"),
        ] {
            let error = with_proxy(to, proxy).unwrap_err().to_string();
            assert!(
                error.contains("logs.proxy") && !error.contains("secret"),
                "{error}"
            );
        }
    }
}
