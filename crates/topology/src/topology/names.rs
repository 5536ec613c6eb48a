//! Hosts that a file names where their programs take addresses alone. Owns: which those are, and which of a name's addresses is meant.
//!
//! Names are looked up once, by whoever reads the file: no failover waits for DNS.

use super::{Host, Role, Topology};
use crate::{HostAddress, TopologyError};
use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, ToSocketAddrs};

/// Gives the addresses of a host that has that name.
pub(crate) type Directory<'a> = &'a dyn Fn(&Host, &str) -> io::Result<Vec<IpAddr>>;

/// As every program of this machine finds them.
pub(super) fn of_system(_: &Host, name: &str) -> io::Result<Vec<IpAddr>> {
    Ok((name, 0).to_socket_addrs()?.map(|found| found.ip()).collect())
}

impl Topology {
    /// Why the files cannot have a name for this host; none where they can.
    pub(super) fn why_by_address(&self, host: &Host) -> Option<&'static str> {
        let reasons = [
            // etcd makes this one exception.
            (
                host.has(Role::Etcd) && !host.address.is_loopback(),
                "etcd listens at an address only",
            ),
            (
                host.has(Role::Postgres),
                "the fence looks no name up in the middle of a failover",
            ),
            (
                host.has(Role::Node) && self.nodes,
                "a node listens at an address only",
            ),
            (
                host.has(Role::Projection),
                "the projection listens at an address only",
            ),
            (
                host.has(Role::Balancer) && self.nodes,
                "nodes know the balancers by their addresses",
            ),
            (
                host.has(Role::Balancer) && self.shared_address.is_some(),
                "keepalived takes addresses only",
            ),
        ];
        let found = reasons.into_iter().find(|(holds, _)| *holds);
        found.map(|(_, reason)| reason)
    }

    /// Puts addresses in the place of the names that cannot stay. A firewall takes none at all.
    pub(super) fn look_up(&mut self, directory: Directory<'_>) -> Result<(), TopologyError> {
        for index in 0..self.hosts.len() {
            let host = &self.hosts[index];
            let HostAddress::Name(name) = &host.address else {
                continue;
            };
            if self.why_by_address(host).is_none() && self.network.is_none() {
                continue;
            }
            let address = match self.is_pod(host) {
                true => Err("is a name: a pod's service is made with an address".to_owned()),
                false => directory(host, name)
                    .map_err(|error| format!("is not found: {error}"))
                    .and_then(|found| self.choose(host, &found)),
            };
            let address = address.map_err(|problem| {
                TopologyError::field(format!("hosts[{index}].address"), format!("{name} {problem}"))
            })?;
            self.hosts[index].address = address.into();
        }
        Ok(())
    }

    /// The one that is of the others' kind; IPv4 where there are no others and both kinds.
    fn choose(&self, host: &Host, found: &[IpAddr]) -> Result<IpAddr, String> {
        let shared = self.shared_address.map(|shared| shared.address);
        let known = self.hosts.iter().find_map(|host| host.address.ip()).or(shared);
        let is_ipv4 = known.map_or(found.iter().any(IpAddr::is_ipv4), |known| known.is_ipv4());
        let like = found.iter().copied().filter(|ip| ip.is_ipv4() == is_ipv4);
        let like: Vec<IpAddr> = BTreeSet::from_iter(like).into_iter().collect();
        match like[..] {
            [] => Err(format!(
                "has no IPv{} address, as the others have",
                if is_ipv4 { 4 } else { 6 }
            )),
            [ip, ..] if ip.is_loopback() && !host.address.is_loopback() => Err(format!(
                "leads to {ip} here, which no other host reaches: give it the host's address in /etc/hosts"
            )),
            [ip] => Ok(ip),
            [first, second, ..] => Err(format!("leads to {first} and to {second}: write which is meant")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::Path;

    /// The addresses of two hosts, of which the second is called `h2` and found at those.
    fn read(first: &str, found: &[&str]) -> Result<Vec<String>, String> {
        let text = format!(
            r#"name = "shanraq"
hosts = [
    {{ name = "h1", address = "{first}", roles = ["etcd", "postgres", "node", "balancer"] }},
    {{ name = "h2", address = "h2", roles = ["postgres", "node"] }},
]"#
        );
        let directory = |_: &Host, name: &str| match (name, found) {
            ("h1", _) => Ok(["2001:db8::1", "192.0.2.1"]
                .map(|ip| ip.parse().unwrap())
                .to_vec()),
            (_, []) => Err(io::Error::other("no such name")),
            _ => Ok(found.iter().map(|ip| ip.parse().unwrap()).collect()),
        };
        let topology = Topology::parse(&text, Path::new("cluster.toml"), &directory);
        let hosts = topology.map_err(|error| error.to_string())?.hosts;
        Ok(hosts.iter().map(|host| host.address.to_string()).collect())
    }

    #[test]
    fn a_name_stands_for_its_address_of_the_others_kind() {
        let both = ["2001:db8::2", "192.0.2.2", "192.0.2.2"];
        assert_eq!(read("192.0.2.1", &both).unwrap()[1], "192.0.2.2");
        assert_eq!(read("2001:db8::1", &both).unwrap()[1], "2001:db8::2");
        assert_eq!(read("h1", &both).unwrap(), ["192.0.2.1", "192.0.2.2"]);
    }

    #[test]
    fn a_name_that_is_not_of_one_host_of_its_own_is_refused_by_its_field() {
        let cases: [(&[&str], &str); 5] = [
            (&[], "h2 is not found: no such name"),
            (&["2001:db8::2"], "h2 has no IPv4 address"),
            (&["127.0.1.1"], "/etc/hosts"),
            (&["192.0.2.3", "192.0.2.2"], "to 192.0.2.2 and to 192.0.2.3"),
            (&["192.0.2.1"], "another host's address"),
        ];
        for (found, cause) in cases {
            let error = read("192.0.2.1", found).unwrap_err();
            let is_told = error.starts_with("CLU-0003: hosts[1].address: ") && error.contains(cause);
            assert!(is_told, "{error}");
        }
    }

    #[test]
    fn the_system_is_asked_where_a_file_is_read() {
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
