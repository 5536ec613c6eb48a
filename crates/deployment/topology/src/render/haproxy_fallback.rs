//! HAProxy's fallback servers: nodes whose health checks are slow, used only while no node passes the quick
//! checks.
//!
//! The quick checks make failover fast, but on an overloaded machine every node can miss them at once. A
//! second check of each node, with a longer timeout, controls a backup server in every pool. A node that is
//! stopped or reports "not ready" fails both checks.

use super::tls::ServiceTls;
use crate::address::host_port;
use crate::{Host, Role, Topology};

/// The backend that runs the long-timeout checks. It receives no traffic.
pub fn slow_check_backend(topology: &Topology, host: &Host) -> String {
    let tls = ServiceTls::if_required(topology, host, pki::Role::Balancer);
    let server = |node: &Host| {
        let verify_host = tls.as_ref().map(|tls| tls.verify_host(node)).unwrap_or_default();
        format!(
            "    server {} {}{verify_host}\n",
            node.name,
            host_port(node, topology.ports.node)
        )
    };
    format!(
        "
backend patient
    mode tcp
    source {source}
    option httpchk
    http-check send meth GET uri /readyz?role=reader ver HTTP/1.1 hdr host patient
    http-check expect status 200
    http-check disable-on-404
    timeout connect 4s
    timeout check 4s
    default-server send-proxy-v2 check check-send-proxy inter {interval_s}s fastinter 1s downinter 1s fall 1 rise 1{check}
{servers}",
        source = host.address.bracketed(),
        // The interval also limits the TLS handshake.
        interval_s = if tls.is_some() { 4 } else { 2 },
        check = tls.as_ref().map(ServiceTls::check_options).unwrap_or_default(),
        servers = topology.hosts_with(Role::Node).map(server).collect::<String>(),
    )
}

/// The backup servers of a pool. A node that also fails the long-timeout check is frozen, so its connections
/// are closed.
///
/// A reader that is about to stop answers 404. It then gets no new connections, and keeps its open ones. HAProxy
/// requires that setting, and `option httpchk`, in every pool that tracks the same checks.
pub fn backup_server_lines(topology: &Topology) -> String {
    let server = |node: &Host| {
        let (name, address) = (&node.name, host_port(node, topology.ports.node));
        format!(
            "    server {name}-slow {address} backup no-check track patient/{name} on-marked-down shutdown-sessions\n"
        )
    };
    let servers: String = topology.hosts_with(Role::Node).map(server).collect();
    format!("    http-check disable-on-404\n    option allbackups\n{servers}")
}
