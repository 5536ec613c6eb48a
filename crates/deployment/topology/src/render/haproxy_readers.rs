//! HAProxy's port for read-only clients. It spreads connections over all nodes, whereas the API port routes
//! to the writer.

use super::haproxy::{TCP_USER_TIMEOUT, bind_lines, readers_connection_limit};
use super::tls::ServiceTls;
use super::{haproxy_fallback, haproxy_limits};
use crate::address::host_port;
use crate::{Host, Role, Topology};
use std::fmt::Write;

/// Routes each connection, whatever its protocol, to the node with the fewest. Nodes periodically ask clients
/// to reconnect, so a new node soon gets its share. Returns an empty string if the topology has no readers'
/// port.
///
/// The health checks are more tolerant than those of the API pool, on which writes wait. Otherwise all
/// readers of a merely busy node would reconnect at once, and their handshakes would overload the next node.
/// An unresponsive node loses its connections after three seconds.
pub fn readers_section(topology: &Topology, host: &Host) -> String {
    let Some(port) = topology.ports.balancer_readers else {
        return String::new();
    };
    let tls = ServiceTls::if_required(topology, host, pki::Role::Balancer);
    let mut text = format!(
        "
frontend readers
    mode tcp
{binds}    maxconn {connections}
{limits}    default_backend readers

backend readers
    mode tcp
    balance leastconn
    source {source}
    option httpchk
    http-check send meth GET uri /readyz?role=reader ver HTTP/1.1 hdr host readers
    http-check expect status 200
    retries 3
    default-server tcp-ut {TCP_USER_TIMEOUT} send-proxy-v2 check check-send-proxy inter 1s fastinter 500ms downinter 500ms fall 2 rise 1 on-marked-down shutdown-sessions{check}
",
        check = tls.as_ref().map(ServiceTls::check_options).unwrap_or_default(),
        binds = bind_lines(topology, host, port, TCP_USER_TIMEOUT),
        connections = readers_connection_limit(topology),
        limits = haproxy_limits::rules(topology, readers_connection_limit(topology)),
        source = host.address.bracketed(),
    );
    for node in topology.hosts_with(Role::Node) {
        let (name, address) = (&node.name, host_port(node, topology.ports.node));
        let verify_host = tls.as_ref().map(|tls| tls.verify_host(node)).unwrap_or_default();
        let _ = writeln!(text, "    server {name} {address}{verify_host}");
    }
    text + &haproxy_fallback::backup_server_lines(topology)
}
