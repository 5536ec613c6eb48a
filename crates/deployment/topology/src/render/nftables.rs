//! Renders a host's nftables firewall, which controls access to the cluster's ports. systemd loads it before
//! the network is up.
//!
//! The rules cover only the cluster's own ports, so they cannot lock anyone out of the host. They are
//! stateless: a flood cannot fill a connection table, and an address removed from the rules is cut off at
//! once.

use super::{HEADER, root_file};
use crate::files::RenderedFile;
use crate::network::{AddressRange, Network};
use crate::{Host, ProcessKind, Role, Topology};
use ipnet::{IpNet, Ipv4Net, Ipv6Net};
use std::fmt::{Display, Write};

/// Relative to the configuration directory.
const FILE: &str = "nftables.conf";
/// The IP protocol number of VRRP. Anyone who can send VRRP to the balancers can take over the virtual IP.
const VRRP_PROTOCOL: u8 = 112;

/// A port that a host listens on, and who may reach it.
struct PortAccess {
    port: u16,
    /// Hosts with this role, or all hosts if `None`.
    allowed_role: Option<Role>,
    /// Addresses outside the cluster.
    external_ranges: Vec<AddressRange>,
}

/// The rules and the unit that loads them, if the topology has a `[network]` table.
pub fn files(topology: &Topology, host: &Host) -> Vec<RenderedFile> {
    let Some(network) = &topology.network else {
        return Vec::new();
    };
    vec![
        root_file(FILE, rules(topology, host, network)),
        root_file("systemd/shanraq-firewall.service", systemd_unit(host)),
    ]
}

/// The text of a host's `nftables.conf`, if it has one.
#[must_use]
pub fn firewall_rules(topology: &Topology, host: &Host) -> Option<String> {
    Some(rules(&topology.site_of(host), host, topology.network.as_ref()?))
}

/// The ports that the host listens on. Keep the table in `docs/reference/ports.md` in sync.
fn port_access(topology: &Topology, host: &Host, network: &Network) -> Vec<PortAccess> {
    let ports = &topology.ports;
    let processes = topology.processes(host);
    let (applications, administrators) = (&network.applications, &network.administrators);
    let clients = [&applications[..], administrators].concat();
    let (cluster_only, prometheus) = (Vec::new(), &network.prometheus);
    let log_viewers = [&prometheus[..], administrators].concat();
    let is_balancer = host.has(Role::Balancer);
    let monitor_ports = topology.monitor().ports;
    let runs = |kind| processes.contains(&kind);
    let rows = [
        (
            is_balancer && topology.nodes,
            Some(ports.balancer_api),
            None,
            &clients,
        ),
        (
            is_balancer && topology.nodes,
            ports.balancer_readers,
            None,
            &clients,
        ),
        (host.has(Role::Pooler), Some(ports.pooler), None, &clients),
        (is_balancer, Some(ports.balancer_primary), None, administrators),
        (is_balancer, Some(ports.balancer_replicas), None, administrators),
        (
            processes.contains(&ProcessKind::Node),
            Some(ports.node),
            None,
            prometheus,
        ),
        (
            processes.contains(&ProcessKind::Node),
            ports.members,
            Some(Role::Node),
            &cluster_only,
        ),
        (
            processes.contains(&ProcessKind::Projection),
            Some(ports.projection),
            None,
            prometheus,
        ),
        (
            processes.contains(&ProcessKind::Haproxy),
            Some(ports.balancer_health),
            None,
            prometheus,
        ),
        (host.has(Role::Etcd), Some(ports.etcd_client), None, prometheus),
        (
            host.has(Role::Etcd),
            Some(ports.etcd_peer),
            Some(Role::Etcd),
            &cluster_only,
        ),
        (
            host.has(Role::Postgres),
            Some(ports.postgres),
            None,
            &cluster_only,
        ),
        (host.has(Role::Postgres), Some(ports.patroni), None, prometheus),
        (
            host.has(Role::GlobalEtcd),
            Some(ports.global_etcd_client),
            None,
            &log_viewers,
        ),
        (
            host.has(Role::GlobalEtcd),
            Some(ports.global_etcd_peer),
            Some(Role::GlobalEtcd),
            &cluster_only,
        ),
        (
            runs(ProcessKind::NodeExporter),
            Some(monitor_ports.host),
            Some(Role::Monitor),
            prometheus,
        ),
        (
            runs(ProcessKind::LogReader) && topology.is_monitored(),
            Some(monitor_ports.logs),
            Some(Role::Monitor),
            &log_viewers,
        ),
        (
            runs(ProcessKind::LogReader) && host.has(Role::Monitor),
            Some(monitor_ports.logs),
            Some(Role::Node),
            &cluster_only,
        ),
        (
            runs(ProcessKind::PostgresExporter),
            Some(monitor_ports.postgres),
            Some(Role::Monitor),
            prometheus,
        ),
        (
            runs(ProcessKind::PgbouncerExporter),
            Some(monitor_ports.pooler),
            Some(Role::Monitor),
            prometheus,
        ),
        (
            runs(ProcessKind::Probe),
            Some(monitor_ports.probe),
            topology.is_monitored().then_some(Role::Monitor),
            prometheus,
        ),
        (
            runs(ProcessKind::Prometheus),
            Some(monitor_ports.prometheus),
            Some(Role::Monitor),
            administrators,
        ),
        (
            runs(ProcessKind::PrometheusHistory),
            Some(monitor_ports.history),
            Some(Role::Monitor),
            administrators,
        ),
        (
            runs(ProcessKind::Alertmanager),
            Some(monitor_ports.alertmanager),
            Some(Role::Monitor),
            administrators,
        ),
        (
            runs(ProcessKind::Alertmanager) && topology.has_alertmanager_cluster(),
            Some(monitor_ports.gossip),
            Some(Role::Monitor),
            &cluster_only,
        ),
    ];
    rows.into_iter()
        .filter(|(is_listening, ..)| *is_listening)
        .filter_map(|(_, port, allowed_role, external_ranges)| {
            Some(PortAccess {
                port: port?,
                allowed_role,
                external_ranges: external_ranges.clone(),
            })
        })
        .collect()
}

/// Whether the hosts of other regions or shards connect to a port.
fn crosses_sites(topology: &Topology, port: u16) -> bool {
    let ports = &topology.ports;
    let members = ports.members.unwrap_or(ports.node);
    if topology.shard_count() > 1 && !topology.has_regions() {
        return port == members;
    }
    [
        ports.postgres,
        members,
        ports.global_etcd_client,
        ports.global_etcd_peer,
    ]
    .contains(&port)
        // The partner's planner reads the home's load.
        || topology.autoscale.is_some() && port == ports.node
        // The DNS servers check the health of every region.
        || topology.dns.is_some() && port == ports.balancer_api
}

/// The hosts of other regions and shards from which cluster commands, which check and change them all, reach a port.
/// The witness and the edges get no such access.
fn operator_addresses(topology: &Topology, host: &Host, service: &PortAccess) -> Vec<AddressRange> {
    let ports = &topology.ports;
    let unused_ports = [
        ports.etcd_peer,
        ports.balancer_primary,
        ports.balancer_replicas,
        topology.monitor().ports.gossip,
    ];
    if unused_ports.contains(&service.port) {
        return Vec::new();
    }
    let may_operate = |other: &&Host| {
        let region = other.region.as_ref();
        region.is_none_or(|name| topology.full_regions().any(|it| it.name == *name))
    };
    let operators = topology.whole().hosts.iter().filter(may_operate);
    operators
        .filter(|other| other.region != host.region || other.shard != host.shard)
        .filter(|other| service.allowed_role.is_none_or(|role| other.has(role)))
        .filter_map(|other| other.address.ip())
        .map(AddressRange::from)
        .collect()
}

fn rules(topology: &Topology, host: &Host, network: &Network) -> String {
    let mut text = format!(
        "#!/usr/sbin/nft -f
# {HEADER}
# Loading it again replaces it in one step.
table inet shanraq_firewall
delete table inet shanraq_firewall
table inet shanraq_firewall {{
    chain input {{
        type filter hook input priority filter; policy accept;
        iif lo accept
        tcp dport {{ {ports} }} jump ports
",
        ports = comma_list(topology.all_ports()),
    );
    if topology.virtual_ip.is_some() {
        let others =
            other_host_addresses(topology, host, Some(Role::Balancer)).filter(|_| host.has(Role::Balancer));
        for (family, sources) in sources_by_family(others) {
            let _ = writeln!(
                text,
                "        meta l4proto {VRRP_PROTOCOL} {family} saddr {{ {sources} }} accept"
            );
        }
        let _ = writeln!(text, "        meta l4proto {VRRP_PROTOCOL} counter drop");
    }
    if topology.has_alertmanager_cluster() {
        // Without TLS, Alertmanagers also gossip by UDP.
        let port = topology.monitor().ports.gossip;
        let others =
            other_host_addresses(topology, host, Some(Role::Monitor)).filter(|_| host.has(Role::Monitor));
        for (family, sources) in sources_by_family(others) {
            let _ = writeln!(
                text,
                "        udp dport {port} {family} saddr {{ {sources} }} accept"
            );
        }
        let _ = writeln!(text, "        udp dport {port} counter drop");
    }
    text += "    }\n    chain ports {\n";
    let sharing_shards = topology.with_sharing_shards();
    for service in port_access(topology, host, network) {
        let sources = if crosses_sites(topology, service.port) {
            topology.whole()
        } else if service.allowed_role.is_none() {
            &*sharing_shards
        } else {
            topology
        };
        let cluster_ranges = other_host_addresses(sources, host, service.allowed_role)
            .chain(operator_addresses(topology, host, &service));
        for (family, sources) in sources_by_family(cluster_ranges.chain(service.external_ranges)) {
            let port = service.port;
            let _ = writeln!(
                text,
                "        tcp dport {port} {family} saddr {{ {sources} }} accept"
            );
        }
    }
    text + "        counter drop\n    }\n}\n"
}

/// The addresses of the other hosts with a role. A host's traffic to itself uses loopback and needs no rule.
fn other_host_addresses(
    topology: &Topology,
    host: &Host,
    role: Option<Role>,
) -> impl Iterator<Item = AddressRange> {
    let is_selected = move |other: &&Host| other.name != host.name && role.is_none_or(|role| other.has(role));
    let addresses = topology.hosts.iter().filter(is_selected);
    addresses
        .filter_map(|other| other.address.ip())
        .map(AddressRange::from)
}

/// Formats ranges for nftables, by address family. Overlapping ranges are merged, because nftables rejects
/// them.
fn sources_by_family(ranges: impl Iterator<Item = AddressRange>) -> Vec<(&'static str, String)> {
    let (mut v4, mut v6) = (Vec::new(), Vec::new());
    for range in ranges {
        match range.network() {
            IpNet::V4(network) => v4.push(network),
            IpNet::V6(network) => v6.push(network),
        }
    }
    let format_list = |networks: Vec<IpNet>| comma_list(networks);
    let v4 = Ipv4Net::aggregate(&v4).into_iter().map(IpNet::from).collect();
    let v6 = Ipv6Net::aggregate(&v6).into_iter().map(IpNet::from).collect();
    let mut families = vec![("ip", format_list(v4)), ("ip6", format_list(v6))];
    families.retain(|(_, sources)| !sources.is_empty());
    families
}

fn comma_list<T: Display>(items: impl IntoIterator<Item = T>) -> String {
    let items: Vec<String> = items.into_iter().map(|item| item.to_string()).collect();
    items.join(", ")
}

/// Like Debian's nftables unit, this one finishes before any interface is up. Debian's unit flushes all
/// tables when it starts, reloads or stops, so this unit is tied to it.
fn systemd_unit(host: &Host) -> String {
    let file = host.directories.config.join(FILE);
    let mounts = super::systemd::requires_mounts(std::slice::from_ref(&host.directories.config));
    let file = file.display();
    format!(
        "# {HEADER}
[Unit]
Description=Shanraq: firewall
Wants=network-pre.target
Before=network-pre.target shutdown.target
Conflicts=shutdown.target
After=nftables.service
PartOf=nftables.service
ReloadPropagatedFrom=nftables.service
{mounts}DefaultDependencies=no

[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/usr/sbin/nft -f {file}
ExecReload=/usr/sbin/nft -f {file}
ExecStop=/usr/sbin/nft delete table inet shanraq_firewall
ProtectSystem=full
ProtectHome=yes

[Install]
WantedBy=sysinit.target nftables.service
"
    )
}
