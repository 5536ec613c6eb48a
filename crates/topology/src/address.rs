//! Addresses that follow from the topology: where a host is reached, and by which relay.

use crate::{Host, HostAddress, Role, Topology};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

/// A port of a host, as in URLs: an IPv6 address stands in brackets.
pub fn at(host: &Host, port: u16) -> String {
    host.address.with_port(port)
}

/// Where a host's programs listen. A pod's own address is new at each start, and it is reached by that of its service.
pub fn listen_at(topology: &Topology, host: &Host, port: u16) -> String {
    match host.address.ip().filter(|_| topology.is_pod(host)) {
        Some(IpAddr::V4(_)) => SocketAddr::from((Ipv4Addr::UNSPECIFIED, port)).to_string(),
        Some(IpAddr::V6(_)) => SocketAddr::from((Ipv6Addr::UNSPECIFIED, port)).to_string(),
        None => at(host, port),
    }
}

/// The hosts that have a role, the host itself first if it is one, so that the way is short while it lives.
pub fn own_first<'a>(topology: &'a Topology, host: &Host, role: Role) -> impl Iterator<Item = &'a Host> {
    let mut hosts: Vec<&Host> = topology.hosts_with(role).collect();
    hosts.sort_by_key(|other| other.name != host.name);
    hosts.into_iter()
}

/// Where every host reaches a host's Patroni: an address of the loopback network that each host's own HAProxy listens
/// on, the same everywhere, because Patroni publishes one address for all. Without relays: the host itself.
pub fn patroni_published(topology: &Topology, host: &Host) -> String {
    let position = topology.hosts.iter().position(|h| h.name == host.name);
    match (topology.has_relays(), position) {
        (true, Some(position)) => {
            let [_, _, high, low] = (position as u32 + 1).to_be_bytes();
            SocketAddr::from((Ipv4Addr::new(127, 8, high, low), topology.ports.patroni)).to_string()
        }
        _ => at(host, topology.ports.patroni),
    }
}

/// Where a host's connections come from, for `pg_hba.conf`, which also takes names. Linux gives connections within the IPv4 loopback
/// network the source 127.0.0.1, whatever they go to.
pub fn source_network(host: &Host) -> String {
    match &host.address {
        HostAddress::Ip(IpAddr::V4(ip)) if ip.is_loopback() => "127.0.0.0/8".to_owned(),
        HostAddress::Ip(ip) => alone(*ip),
        HostAddress::Name(name) => name.clone(),
    }
}

/// The network that an address alone is.
pub fn alone(ip: IpAddr) -> String {
    let bits = if ip.is_ipv4() { 32 } else { 128 };
    format!("{ip}/{bits}")
}
