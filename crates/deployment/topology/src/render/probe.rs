//! Renders the configuration of the probe, a client on each monitor that writes and reads through the load
//! balancer.

use super::HEADER;
use super::log_reader::{access_table, prometheus_url};
use super::node::plain_network_line;
use super::prometheus::LEDGER_KEY_FILE;
use super::tls::{ServiceTls, scheme};
use crate::address::{host_port, hosts_local_first, listen_address};
use crate::{Host, Role, Topology};

pub const FILE: &str = "monitor/probe.toml";

pub fn config(topology: &Topology, host: &Host) -> String {
    let tls = ServiceTls::if_required(topology, host, pki::Role::Monitor);
    format!(
        "# {HEADER}
name = \"{name}\"
ledger = \"{scheme}://{ledger}\"
key_file = \"{key}\"
listen = \"{listen}\"
monitor = \"{monitor}\"
{plain}{access}{tls}",
        access = access_table(topology),
        name = host.name,
        scheme = scheme(topology),
        ledger = ledger_address(topology, host),
        key = host.directories.config.join(LEDGER_KEY_FILE).display(),
        listen = listen_address(topology, host, topology.monitor().ports.probe),
        monitor = prometheus_url(topology, host),
        plain = plain_network_line(topology, host),
        tls = tls.map_or(String::new(), |tls| tls.config_table()),
    )
}

/// The address that clients use: the virtual IP, or else a balancer, preferably the host's own.
fn ledger_address(topology: &Topology, host: &Host) -> String {
    let port = topology.ports.balancer_api;
    if let Some(virtual_ip) = topology.virtual_ip {
        return std::net::SocketAddr::new(virtual_ip.address, port).to_string();
    }
    match hosts_local_first(topology, host, Role::Balancer).next() {
        Some(balancer) => host_port(balancer, port),
        None => hosts_local_first(topology, host, Role::Node).next().map_or_else(
            || host_port(host, topology.ports.node),
            |node| host_port(node, topology.ports.node),
        ),
    }
}
