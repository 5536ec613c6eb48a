//! Derives addresses from the topology: where a host is reached, and through which relay.

use crate::{Host, HostAddress, Role, Topology};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

/// Returns a host's `address:port` as written in URLs, with an IPv6 address in brackets.
pub fn host_port(host: &Host, port: u16) -> String {
    host.address.with_port(port)
}

/// Returns the address that a host's services listen on. A pod listens on all addresses, because its own
/// changes at every start and clients use its Service's.
pub fn listen_address(topology: &Topology, host: &Host, port: u16) -> String {
    match host.address.ip().filter(|_| topology.is_pod(host)) {
        Some(IpAddr::V4(_)) => SocketAddr::from((Ipv4Addr::UNSPECIFIED, port)).to_string(),
        Some(IpAddr::V6(_)) => SocketAddr::from((Ipv6Addr::UNSPECIFIED, port)).to_string(),
        None => host_port(host, port),
    }
}

/// Returns the hosts with a role, starting with `host` itself if it has the role, so that traffic stays local
/// while that host is up. The other hosts of its region come next.
pub fn hosts_local_first<'a>(
    topology: &'a Topology,
    host: &Host,
    role: Role,
) -> impl Iterator<Item = &'a Host> {
    let mut hosts: Vec<&Host> = topology.hosts_with(role).collect();
    hosts.sort_by_key(|other| (other.name != host.name, other.region != host.region));
    hosts.into_iter()
}

/// Returns the address at which every host reaches a host's Patroni. Patroni publishes one address for all,
/// so this is a loopback address on which each host's own HAProxy listens. Without relays, it is the host's
/// address.
pub fn patroni_published_address(topology: &Topology, host: &Host) -> String {
    let position = topology.hosts.iter().position(|h| h.name == host.name);
    match (topology.has_relays(), position) {
        (true, Some(position)) => {
            let [_, _, high, low] = (position as u32 + 1).to_be_bytes();
            SocketAddr::from((Ipv4Addr::new(127, 8, high, low), topology.ports.patroni)).to_string()
        }
        _ => host_port(host, topology.ports.patroni),
    }
}

/// Returns the source of a host's connections for `pg_hba.conf`, which also accepts names. Linux uses
/// 127.0.0.1 as the source of all IPv4 loopback connections, whatever their destination.
pub fn source_network(host: &Host) -> String {
    match &host.address {
        HostAddress::Ip(IpAddr::V4(ip)) if ip.is_loopback() => "127.0.0.0/8".to_owned(),
        HostAddress::Ip(ip) => single_host_cidr(*ip),
        HostAddress::Name(name) => name.clone(),
    }
}

/// Returns the CIDR range that contains only this address.
pub fn single_host_cidr(ip: IpAddr) -> String {
    let bits = if ip.is_ipv4() { 32 } else { 128 };
    format!("{ip}/{bits}")
}
