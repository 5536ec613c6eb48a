//! HAProxy's port for clients that read: it spreads their connections over all nodes, where that of the API leads to the writer.

use super::haproxy::{READERS_CONNECTIONS_MAX, SILENT_MAX, binds};
use super::haproxy_limits;
use crate::address::at;
use crate::{Host, Role, Topology};
use std::fmt::Write;

/// Connection by connection, whatever is spoken on it, to the node that has the fewest: nodes have clients come anew from time to time, so one
/// that was added soon has its share. Which of them serve is known from the API's pool. None where the topology names no port.
pub fn frontend(topology: &Topology, host: &Host) -> String {
    let Some(port) = topology.ports.balancer_readers else {
        return String::new();
    };
    let mut text = format!(
        "
frontend readers
    mode tcp
{binds}    maxconn {READERS_CONNECTIONS_MAX}
{limits}    default_backend readers

backend readers
    mode tcp
    balance leastconn
    source {source}
    timeout connect 200ms
    retries 3
    default-server tcp-ut {SILENT_MAX} send-proxy-v2 on-marked-down shutdown-sessions
",
        binds = binds(topology, host, port, SILENT_MAX),
        limits = haproxy_limits::rules(topology, READERS_CONNECTIONS_MAX),
        source = host.address.bracketed(),
    );
    for node in topology.hosts_with(Role::Node) {
        let (name, address) = (&node.name, at(node, topology.ports.node));
        let _ = writeln!(text, "    server {name} {address} track http2/{name}");
    }
    text
}
