//! The host names in a certificate: IP addresses and DNS names.

use crate::PkiError;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::str::FromStr;

/// An address or a DNS name, as clients write it into a URL.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SubjectAltName {
    /// IPv4 or IPv6.
    Ip(IpAddr),
    /// A DNS name, in lower case.
    Dns(String),
}

impl SubjectAltName {
    fn is_loopback(&self) -> bool {
        match self {
            Self::Ip(ip) => ip.is_loopback(),
            Self::Dns(name) => name == "localhost",
        }
    }

    /// Deduplicates the names. If any of them is a loopback name, all loopback names are added.
    pub(crate) fn with_loopback(names: &[Self]) -> Vec<Self> {
        let mut unique: Vec<Self> = Vec::new();
        let loopback = names.iter().any(Self::is_loopback).then(|| {
            [
                Self::Dns("localhost".to_owned()),
                Self::Ip(Ipv4Addr::LOCALHOST.into()),
                Self::Ip(Ipv6Addr::LOCALHOST.into()),
            ]
        });
        for name in names.iter().cloned().chain(loopback.into_iter().flatten()) {
            if !unique.contains(&name) {
                unique.push(name);
            }
        }
        unique
    }
}

impl fmt::Display for SubjectAltName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ip(ip) => ip.fmt(f),
            Self::Dns(name) => f.write_str(name),
        }
    }
}

impl From<IpAddr> for SubjectAltName {
    fn from(ip: IpAddr) -> Self {
        Self::Ip(ip.to_canonical())
    }
}

impl FromStr for SubjectAltName {
    type Err = PkiError;

    fn from_str(text: &str) -> Result<Self, PkiError> {
        if let Ok(ip) = text.parse::<IpAddr>() {
            return Ok(ip.into());
        }
        let name = text.to_ascii_lowercase();
        let is_valid_label = |part: &str| {
            let is_allowed = |c: char| c.is_ascii_alphanumeric() || c == '-';
            (1..=63).contains(&part.len())
                && part.chars().all(is_allowed)
                && !part.starts_with('-')
                && !part.ends_with('-')
        };
        // The last label of a DNS name is never numeric, so a mistyped address is not taken for one.
        let last_label = name.rsplit('.').next().unwrap_or_default();
        let is_number = last_label.bytes().all(|byte| byte.is_ascii_digit());
        if name.len() <= 253 && name.split('.').all(is_valid_label) && !is_number {
            return Ok(Self::Dns(name));
        }
        let problem = match text {
            _ if text.contains("://") => {
                format!("{text:?} is a URL; give only the host name or address")
            }
            _ if text.contains([':', '[']) => {
                format!("{text:?} is invalid; give the address without port or brackets")
            }
            _ => format!("{text:?} is neither an IPv4 or IPv6 address nor a DNS name"),
        };
        Err(PkiError::field("address", problem))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_and_dns_names_are_parsed_and_anything_else_is_rejected() {
        let name = |text: &str| text.parse::<SubjectAltName>();
        assert_eq!(
            name("127.0.0.2").unwrap(),
            SubjectAltName::Ip([127, 0, 0, 2].into())
        );
        assert_eq!(
            name("::ffff:127.0.0.2").unwrap(),
            SubjectAltName::Ip([127, 0, 0, 2].into())
        );
        assert_eq!(
            name("LocalHost").unwrap(),
            SubjectAltName::Dns("localhost".into())
        );
        for (invalid, expected) in [
            ("https://localhost", "a URL"),
            ("127.0.0.1:80", "without port"),
            ("127.0.0.300", "neither"),
        ] {
            let error = name(invalid).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn loopback_names_are_added_only_to_loopback_subjects() {
        let text = |names: &[&str]| {
            let names: Vec<SubjectAltName> = names.iter().map(|name| name.parse().unwrap()).collect();
            let all: Vec<String> = SubjectAltName::with_loopback(&names)
                .iter()
                .map(ToString::to_string)
                .collect();
            all.join(" ")
        };
        assert_eq!(text(&["127.0.0.2"]), "127.0.0.2 localhost 127.0.0.1 ::1");
        assert_eq!(text(&["192.0.2.1", "192.0.2.1"]), "192.0.2.1");
    }
}
