//! Parses and validates a host's address: an IP address or a host name.
//!
//! This module never resolves names.

use serde::{Deserialize, Serialize};
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::str::FromStr;

/// DNS limits on the length of a name and of one label.
const NAME_BYTES_MAX: usize = 253;
const LABEL_BYTES_MAX: usize = 63;

/// Keywords that `pg_hba.conf` interprets as all hosts or whole networks.
const PG_HBA_KEYWORDS: [&str; 3] = ["all", "samehost", "samenet"];

/// An IP address or a host name, displayed without brackets.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize, Serialize)]
#[serde(try_from = "String", into = "String")]
pub enum HostAddress {
    /// IPv4 or IPv6.
    Ip(IpAddr),
    /// A name from DNS or `/etc/hosts`.
    Name(String),
}

impl HostAddress {
    /// The IP address, or `None` for a name: rendering does not resolve names.
    pub fn ip(&self) -> Option<IpAddr> {
        match self {
            Self::Ip(ip) => Some(*ip),
            Self::Name(_) => None,
        }
    }

    /// Whether the address is reachable only from this machine.
    pub fn is_loopback(&self) -> bool {
        match self {
            Self::Ip(ip) => ip.is_loopback(),
            Self::Name(name) => name == "localhost",
        }
    }

    /// The form that HAProxy needs without a port. IPv6 is bracketed because a colon would start the port.
    pub fn bracketed(&self) -> String {
        match self {
            Self::Ip(IpAddr::V6(ip)) => format!("[{ip}]"),
            other => other.to_string(),
        }
    }

    /// With a port, as in URLs: `192.0.2.1:80`, `[::1]:80`, `localhost:80`.
    pub fn with_port(&self, port: u16) -> String {
        match self {
            Self::Ip(ip) => SocketAddr::new(*ip, port).to_string(),
            Self::Name(name) => format!("{name}:{port}"),
        }
    }
}

impl fmt::Display for HostAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ip(ip) => ip.fmt(f),
            Self::Name(name) => f.write_str(name),
        }
    }
}

impl FromStr for HostAddress {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if let Ok(ip) = text.parse::<IpAddr>() {
            return Ok(ip.into());
        }
        // The last label of a name is never numeric, so a mistyped IP address is not accepted as a name.
        let is_number = |label: &str| label.bytes().all(|byte| byte.is_ascii_digit());
        let is_label = |label: &str| {
            let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
            (1..=LABEL_BYTES_MAX).contains(&label.len())
                && label.bytes().all(is_allowed)
                && !label.starts_with('-')
                && !label.ends_with('-')
        };
        let is_name = text.len() <= NAME_BYTES_MAX
            && text.split('.').all(is_label)
            && !text.rsplit('.').next().is_some_and(is_number);
        if !is_name {
            return Err(format!(
                "{text:?} is neither an IPv4 or IPv6 address nor a name of lower-case letters, digits, `-` and `.`"
            ));
        }
        if PG_HBA_KEYWORDS.contains(&text) {
            return Err(format!(
                "{text:?} is a pg_hba.conf keyword that matches several hosts"
            ));
        }
        Ok(Self::Name(text.to_owned()))
    }
}

impl TryFrom<String> for HostAddress {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl From<HostAddress> for String {
    fn from(address: HostAddress) -> Self {
        address.to_string()
    }
}

impl From<IpAddr> for HostAddress {
    /// Converts an IPv4-mapped IPv6 address to IPv4, which is how it is reached.
    fn from(ip: IpAddr) -> Self {
        Self::Ip(ip.to_canonical())
    }
}

impl From<Ipv4Addr> for HostAddress {
    fn from(ip: Ipv4Addr) -> Self {
        Self::Ip(ip.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_and_names_round_trip() {
        let cases = [
            ("127.0.0.2", "127.0.0.2:80"),
            ("::1", "[::1]:80"),
            ("localhost", "localhost:80"),
        ];
        for (text, with_port) in cases {
            let address: HostAddress = text.parse().unwrap();
            assert_eq!(address.to_string(), text);
            assert_eq!(address.with_port(80), with_port);
            assert!(address.is_loopback());
            assert_eq!(address.ip().is_none(), text == "localhost");
        }
        let mapped: HostAddress = "::ffff:127.0.0.2".parse().unwrap();
        assert_eq!(mapped, Ipv4Addr::new(127, 0, 0, 2).into());
    }

    #[test]
    fn malformed_addresses_and_pg_hba_keywords_are_rejected() {
        let long = "a".repeat(64);
        for text in [
            "",
            "127.0.0.300",
            "127.1",
            "[::1]",
            "::1%lo",
            "local host",
            "-a",
            "a-",
            "a..b",
            ".a",
            "a.",
            "LOCALHOST",
            "a:1",
            "a\"b",
            "all",
            "samenet",
            &long,
        ] {
            assert!(text.parse::<HostAddress>().is_err(), "{text}");
        }
    }
}
