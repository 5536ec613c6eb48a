//! Extends the topology of a local cluster with a second region, a witness and edges.

use crate::links;
use rollout::ClusterError;
use std::net::Ipv4Addr;
use std::path::Path;
use topology::{Directories, Dns, Host, HostName, Link, Region, RegionKind, Role, Topology};

/// Each edge is another PostgreSQL server on this machine.
pub const EDGES_MAX: u8 = 4;

/// The regions that a local cluster should have besides its first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RegionLayout {
    pub edges: u8,
    /// Used when the second region is added.
    pub link: Link,
}

/// Removes all balancers but the first. With two in each region, their health checks saturate a small machine.
pub(crate) fn keep_one_balancer(topology: &mut Topology) {
    topology.virtual_ip = None;
    for host in topology.hosts.iter_mut().skip(1) {
        host.roles
            .retain(|role| !matches!(role, Role::Balancer | Role::Pooler));
    }
}

/// With TLS, every health check is a handshake, and those of two regions would take a whole core.
pub(crate) fn slow_down_tls_checks(topology: &mut Topology) {
    if topology.has_regions() && topology.tls.is_some() {
        topology.balance.check_slowdown.get_or_insert(4);
    }
}

/// Adds the regions that the topology lacks, and returns whether there were any. The existing hosts become `east`.
pub(crate) fn extend(
    topology: &mut Topology,
    directory: &Path,
    layout: RegionLayout,
) -> Result<bool, ClusterError> {
    links::require_namespaces(topology)?;
    let (host_count, mut model) = (topology.hosts.len(), topology.shard(0)?);
    keep_one_balancer(&mut model);
    if !topology.has_regions() {
        topology.link = Some(layout.link);
        topology.dns = Some(Dns {
            name: "ledger.localhost".to_owned(),
            ttl_s: 5,
        });
        topology.regions.push(Region {
            name: "east".to_owned(),
            kind: RegionKind::Full,
            virtual_ip: topology.virtual_ip.take(),
            client_networks: Vec::new(),
            archive_endpoint: None,
            key_store: None,
            projection_hosts: Vec::new(),
        });
        for host in &mut topology.hosts {
            host.region = Some("east".to_owned());
        }
        add_region(
            topology,
            directory,
            "west",
            RegionKind::Full,
            model.hosts.iter().map(|it| it.roles.clone()),
        )?;
        // The last host of a region has the least to do.
        for index in [model.hosts.len() - 1, topology.hosts.len() - 1] {
            topology.hosts[index].roles.push(Role::GlobalEtcd);
        }
        add_region(
            topology,
            directory,
            "witness",
            RegionKind::Witness,
            [vec![Role::GlobalEtcd]],
        )?;
    }
    let edges = topology
        .regions
        .iter()
        .filter(|it| it.kind == RegionKind::Edge)
        .count();
    for number in edges + 1..=layout.edges.into() {
        let roles = vec![Role::Etcd, Role::Postgres, Role::Reader, Role::Balancer];
        add_region(
            topology,
            directory,
            &format!("edge{number}"),
            RegionKind::Edge,
            [roles],
        )?;
    }
    Ok(topology.hosts.len() > host_count)
}

/// Adds a region on a network of its own, with one host for each list of roles.
fn add_region(
    topology: &mut Topology,
    directory: &Path,
    name: &str,
    kind: RegionKind,
    roles: impl IntoIterator<Item = Vec<Role>>,
) -> Result<(), ClusterError> {
    let [a, b, c] = links::find_free_network(&topology.hosts)?;
    topology.regions.push(Region {
        name: name.to_owned(),
        kind,
        client_networks: Vec::new(),
        archive_endpoint: None,
        key_store: None,
        projection_hosts: Vec::new(),
        virtual_ip: None,
    });
    for (roles, number) in roles.into_iter().zip(1..) {
        let host_name = format!("h{}", topology.hosts.len() + 1);
        topology.hosts.push(Host {
            directories: directories_in(&directory.join(&host_name)),
            name: HostName(host_name),
            address: Ipv4Addr::new(a, b, c, number).into(),
            region: Some(name.to_owned()),
            zone: None,
            roles,
            ..topology.hosts[0].clone()
        });
    }
    Ok(())
}

/// The directories of a local cluster's host.
pub(crate) fn directories_in(base: &Path) -> Directories {
    Directories {
        config: base.join("etc"),
        data: base.join("data"),
        wal: None,
        run: base.join("run"),
        log: base.join("log"),
    }
}
