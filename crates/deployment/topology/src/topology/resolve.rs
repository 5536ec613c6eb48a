//! Resolves the names of hosts whose services need an IP address, and chooses among a name's addresses.
//!
//! Names are resolved once, when the file is read, so that no failover waits for DNS.

use super::{Host, Role, Topology};
use crate::{HostAddress, TopologyError};
use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, ToSocketAddrs};

/// Resolves a host's name to its addresses.
pub(crate) type Resolver<'a> = &'a dyn Fn(&Host, &str) -> io::Result<Vec<IpAddr>>;

/// Resolves with the system resolver.
pub(super) fn system_resolver(_: &Host, name: &str) -> io::Result<Vec<IpAddr>> {
    Ok((name, 0).to_socket_addrs()?.map(|found| found.ip()).collect())
}

impl Topology {
    /// Why this host needs an IP address, or `None` if a name will do.
    pub(super) fn reason_ip_is_required(&self, host: &Host) -> Option<&'static str> {
        let reasons = [
            // etcd accepts `localhost` as its only host name.
            (
                (host.has(Role::Etcd) || host.has(Role::GlobalEtcd)) && !host.address.is_loopback(),
                "etcd listens only on an IP address",
            ),
            (
                host.has(Role::Postgres),
                "the fence does not resolve names during a failover",
            ),
            (
                host.has(Role::Node) && self.nodes,
                "a node listens only on an IP address",
            ),
            (
                host.has(Role::Projection),
                "the projection listens only on an IP address",
            ),
            (
                host.has(Role::Balancer) && self.nodes,
                "nodes identify the balancers by IP address",
            ),
            (
                host.has(Role::Balancer) && self.virtual_ip.is_some(),
                "keepalived accepts only IP addresses",
            ),
        ];
        let found = reasons.into_iter().find(|(holds, _)| *holds);
        found.map(|(_, reason)| reason)
    }

    /// Replaces the names that must be IP addresses. With a firewall, that is all of them.
    pub(super) fn resolve_names(&mut self, resolver: Resolver<'_>) -> Result<(), TopologyError> {
        for index in 0..self.hosts.len() {
            let host = &self.hosts[index];
            let HostAddress::Name(name) = &host.address else {
                continue;
            };
            if self.reason_ip_is_required(host).is_none() && self.network.is_none() {
                continue;
            }
            let address = match self.is_pod(host) {
                true => Err("is a host name, but a pod's Service needs an IP address".to_owned()),
                false => resolver(host, name)
                    .map_err(|error| format!("cannot be resolved: {error}"))
                    .and_then(|found| self.choose_address(host, &found)),
            };
            let address = address.map_err(|problem| {
                TopologyError::field(format!("hosts[{index}].address"), format!("{name} {problem}"))
            })?;
            self.hosts[index].address = address.into();
        }
        Ok(())
    }

    /// Chooses the address in the other hosts' family. If that is unknown and the name has both, chooses
    /// IPv4.
    fn choose_address(&self, host: &Host, resolved: &[IpAddr]) -> Result<IpAddr, String> {
        let virtual_ip = self.virtual_ip.map(|virtual_ip| virtual_ip.address);
        let reference_ip = self
            .hosts
            .iter()
            .find_map(|host| host.address.ip())
            .or(virtual_ip);
        let is_ipv4 = reference_ip.map_or(resolved.iter().any(IpAddr::is_ipv4), |known| known.is_ipv4());
        let candidates = resolved.iter().copied().filter(|ip| ip.is_ipv4() == is_ipv4);
        let candidates: Vec<IpAddr> = BTreeSet::from_iter(candidates).into_iter().collect();
        match candidates[..] {
            [] => Err(format!(
                "has no IPv{} address, but the other hosts use that family",
                if is_ipv4 { 4 } else { 6 }
            )),
            [ip, ..] if ip.is_loopback() && !host.address.is_loopback() => Err(format!(
                "resolves to {ip} on this machine, which other hosts cannot reach; map it to the host's address in /etc/hosts"
            )),
            [ip] => Ok(ip),
            [first, second, ..] => Err(format!(
                "resolves to {first} and to {second}; specify one address"
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::Path;

    /// Parses a topology of two hosts in which `h2` resolves to `resolved`, and returns their addresses.
    fn parse_addresses(first_address: &str, resolved: &[&str]) -> Result<Vec<String>, String> {
        let text = format!(
            r#"name = "shanraq"
hosts = [
    {{ name = "h1", address = "{first_address}", roles = ["etcd", "postgres", "node", "balancer"] }},
    {{ name = "h2", address = "h2", roles = ["postgres", "node"] }},
]"#
        );
        let resolver = |_: &Host, name: &str| match (name, resolved) {
            ("h1", _) => Ok(["2001:db8::1", "192.0.2.1"]
                .map(|ip| ip.parse().unwrap())
                .to_vec()),
            (_, []) => Err(io::Error::other("no such name")),
            _ => Ok(resolved.iter().map(|ip| ip.parse().unwrap()).collect()),
        };
        let topology = Topology::parse(&text, Path::new("cluster.toml"), &resolver);
        let hosts = topology.map_err(|error| error.to_string())?.hosts;
        Ok(hosts.iter().map(|host| host.address.to_string()).collect())
    }

    #[test]
    fn name_resolves_to_the_address_family_of_the_other_hosts() {
        let both = ["2001:db8::2", "192.0.2.2", "192.0.2.2"];
        assert_eq!(parse_addresses("192.0.2.1", &both).unwrap()[1], "192.0.2.2");
        assert_eq!(parse_addresses("2001:db8::1", &both).unwrap()[1], "2001:db8::2");
        assert_eq!(parse_addresses("h1", &both).unwrap(), ["192.0.2.1", "192.0.2.2"]);
    }

    #[test]
    fn name_without_one_usable_address_is_rejected_with_its_field() {
        let cases: [(&[&str], &str); 5] = [
            (&[], "h2 cannot be resolved: no such name"),
            (&["2001:db8::2"], "h2 has no IPv4 address"),
            (&["127.0.1.1"], "/etc/hosts"),
            (&["192.0.2.3", "192.0.2.2"], "to 192.0.2.2 and to 192.0.2.3"),
            (&["192.0.2.1"], "another host's address"),
        ];
        for (resolved, cause) in cases {
            let error = parse_addresses("192.0.2.1", resolved).unwrap_err();
            let is_reported = error.starts_with("CLU-0003: hosts[1].address: ") && error.contains(cause);
            assert!(is_reported, "{error}");
        }
    }

    #[test]
    fn reading_a_file_uses_the_system_resolver() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("cluster.toml");
        let text = r#"name = "shanraq"
durability = { mode = "local" }
hosts = [{ name = "h1", address = "localhost", roles = ["etcd", "postgres", "node", "balancer"] }]"#;
        std::fs::write(&path, text).unwrap();
        let topology = Topology::read(&path).unwrap();
        assert_eq!(topology.hosts[0].address.to_string(), "127.0.0.1");
    }
}
