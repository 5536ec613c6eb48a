//! Extends the topology of a local cluster with the hosts of further shards.

use crate::regions::directories_in;
use std::net::{IpAddr, Ipv4Addr};
use std::path::Path;
use topology::{Host, HostName, Role, Topology};

/// Each shard is three more PostgreSQL servers on this machine.
pub const SHARDS_MAX: u8 = 4;

/// Copies the hosts of shard 0 for each missing shard, with one balancer. Returns whether any was missing.
pub(crate) fn extend(topology: &mut Topology, directory: &Path, count: u8) -> bool {
    let model: Vec<Host> = topology
        .hosts
        .iter()
        .filter(|it| it.shard == 0)
        .cloned()
        .collect();
    let missing = topology.shard_count() as u8..count;
    for shard in missing.clone() {
        for (index, host) in model.iter().enumerate() {
            let number = topology.hosts.len() + 1;
            let name = format!("h{number}");
            let [a, b, c, _] = match host.address.ip() {
                Some(IpAddr::V4(address)) => address.octets(),
                _ => Ipv4Addr::LOCALHOST.octets(),
            };
            let mut roles = host.roles.clone();
            roles.retain(|role| index == 0 || !matches!(role, Role::Balancer | Role::Pooler));
            topology.hosts.push(Host {
                directories: directories_in(&directory.join(&name)),
                name: HostName(name),
                address: Ipv4Addr::new(a, b, c, number as u8).into(),
                shard,
                roles,
                ..host.clone()
            });
        }
    }
    !missing.is_empty()
}
