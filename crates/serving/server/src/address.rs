//! Parses and resolves the addresses in the configuration.

use api::RelyingParty;
use connect::{Address, AddressError};
use serde::{Deserialize, Deserializer, de};
use std::net::{SocketAddr, ToSocketAddrs};

/// Parses a listen address. A host name such as `localhost` is resolved, preferring its first IPv4 address.
pub fn parse_listen_address(text: &str) -> Result<SocketAddr, String> {
    if let Ok(address) = text.parse() {
        return Ok(address);
    }
    let address: Address = text.parse().map_err(|error: AddressError| error.to_string())?;
    let resolved = address.to_string().to_socket_addrs();
    let resolved: Vec<SocketAddr> = resolved.map_err(|error| format!("{text:?}: {error}"))?.collect();
    let preferred = resolved
        .iter()
        .find(|address| address.is_ipv4())
        .or(resolved.first());
    preferred
        .copied()
        .ok_or_else(|| format!("{text:?} does not resolve to any address"))
}

/// Deserializes a listen address from a configuration file.
pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<SocketAddr, D::Error> {
    parse_listen_address(&String::deserialize(deserializer)?).map_err(de::Error::custom)
}

/// Deserializes the public URL at which users open the ledger in a browser.
pub fn deserialize_public<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<RelyingParty>, D::Error> {
    let relying_party = RelyingParty::new(&String::deserialize(deserializer)?);
    relying_party.map(Some).map_err(de::Error::custom)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_listen_address_may_be_a_host_name() {
        assert_eq!(
            parse_listen_address("localhost:7400"),
            Ok(SocketAddr::from(([127, 0, 0, 1], 7400)))
        );
        assert_eq!(
            parse_listen_address("[::1]:0"),
            Ok("[::1]:0".parse().expect("the address parses"))
        );
        assert!(parse_listen_address("localhost").is_err());
    }
}
