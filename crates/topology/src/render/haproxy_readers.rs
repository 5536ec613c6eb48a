//! HAProxy's port for clients that read: it spreads their connections over all nodes, where that of the API leads to the writer.

use super::haproxy::{READERS_CONNECTIONS_MAX, SILENT_MAX, binds};
use super::tls::TlsOf;
use super::{haproxy_fallback, haproxy_limits};
use crate::address::at;
use crate::{Host, Role, Topology};
use std::fmt::Write;

/// Connection by connection, whatever is spoken on it, to the node that has the fewest: nodes have clients come anew from time to time, so one
/// that was added soon has its share. None where the topology names no port.
///
/// Its checks are more patient than those of the API's pool, for which writes wait: the many who read would come back from a node that is
/// merely busy all at once, each with a handshake, and make the next one late. A silent node loses them after three seconds.
pub fn frontend(topology: &Topology, host: &Host) -> String {
    let Some(port) = topology.ports.balancer_readers else {
        return String::new();
    };
    let tls = TlsOf::only(topology, host, pki::Role::Balancer);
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
    option httpchk
    http-check send meth GET uri /readyz?role=reader ver HTTP/1.1 hdr host readers
    http-check expect status 200
    retries 3
    default-server tcp-ut {SILENT_MAX} send-proxy-v2 check check-send-proxy inter 1s fastinter 500ms downinter 500ms fall 2 rise 1 on-marked-down shutdown-sessions{check}
",
        check = tls.as_ref().map(TlsOf::check).unwrap_or_default(),
        binds = binds(topology, host, port, SILENT_MAX),
        limits = haproxy_limits::rules(topology, READERS_CONNECTIONS_MAX),
        source = host.address.bracketed(),
    );
    for node in topology.hosts_with(Role::Node) {
        let (name, address) = (&node.name, at(node, topology.ports.node));
        let must_be = tls.as_ref().map(|tls| tls.must_be(node)).unwrap_or_default();
        let _ = writeln!(text, "    server {name} {address}{must_be}");
    }
    text + &haproxy_fallback::servers(topology)
}
