//! The `[network]` table of the topology, which lists the external addresses that may reach the cluster, and
//! its validation.
//!
//! This module must not know which ports the lists open; `render/nftables.rs` decides that.

use crate::{HostAddress, Topology, TopologyError};
use ipnet::IpNet;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

/// Addresses that may reach a cluster in addition to its own hosts. All other addresses are blocked.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields, default)]
pub struct Network {
    /// Client applications, which may reach the API and the pooler.
    pub applications: Vec<AddressRange>,
    /// Administrators, who have the same access as applications, plus PostgreSQL through HAProxy.
    pub administrators: Vec<AddressRange>,
    /// External systems that scrape metrics.
    pub prometheus: Vec<AddressRange>,
}

/// A single address, or a network such as `198.51.100.0/24`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(try_from = "String", into = "String")]
pub struct AddressRange(IpNet);

impl AddressRange {
    /// The range as a network. A single address has the maximum prefix length.
    pub fn network(self) -> IpNet {
        self.0
    }
}

impl From<IpAddr> for AddressRange {
    fn from(ip: IpAddr) -> Self {
        Self(ip.to_canonical().into())
    }
}

impl FromStr for AddressRange {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if let Ok(ip) = text.parse::<IpAddr>() {
            return Ok(ip.into());
        }
        let network: IpNet = text
            .parse()
            .map_err(|_| format!("{text:?} is neither an address nor a network such as 198.51.100.0/24"))?;
        if network.trunc() != network {
            return Err(format!(
                "{text} has host bits set: write {} for the whole network, or omit the prefix length",
                network.trunc()
            ));
        }
        Ok(Self(network))
    }
}

impl TryFrom<String> for AddressRange {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl From<AddressRange> for String {
    fn from(range: AddressRange) -> Self {
        range.to_string()
    }
}

impl fmt::Display for AddressRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.prefix_len() == self.0.max_prefix_len() {
            self.0.addr().fmt(f)
        } else {
            self.0.fmt(f)
        }
    }
}

/// Checks that every host has a non-loopback IP address, which the firewall needs to identify it.
pub fn check(topology: &Topology) -> Result<(), TopologyError> {
    if topology.network.is_none() {
        return Ok(());
    }
    if topology.is_loopback() {
        let problem = "is not needed: loopback hosts are reachable only from this machine; remove the table";
        return Err(TopologyError::field("network", problem));
    }
    for (index, host) in topology.hosts.iter().enumerate() {
        if let HostAddress::Name(name) = &host.address {
            let problem = format!("{name} is a host name, but the [network] firewall requires IP addresses");
            return Err(TopologyError::field(format!("hosts[{index}].address"), problem));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_and_networks_round_trip() {
        for text in [
            "203.0.113.9",
            "198.51.100.0/24",
            "2001:db8::1",
            "2001:db8::/32",
            "0.0.0.0/0",
        ] {
            assert_eq!(text.parse::<AddressRange>().unwrap().to_string(), text);
        }
        let mapped: AddressRange = "::ffff:203.0.113.9".parse().unwrap();
        assert_eq!(mapped.to_string(), "203.0.113.9");
    }

    #[test]
    fn invalid_ranges_are_rejected_with_a_hint() {
        for (text, hint) in [
            ("198.51.100.7/24", "198.51.100.0/24"),
            ("198.51.100.0/33", "neither"),
            ("198.51.100", "neither"),
            ("office", "neither"),
            ("", "neither"),
        ] {
            let error = text.parse::<AddressRange>().unwrap_err();
            assert!(error.contains(hint), "{error}");
        }
    }
}
