//! HAProxy where connections are encrypted: those to the API and to PostgreSQL pass as they come, so that nobody on the way reads them and
//! servers see who calls. It speaks TLS itself where it asks servers how they are, and where it is asked.

use super::haproxy::{SILENT_MAX, api_connections, balance, binds};
use super::tls::{TlsOf, mode};
use super::{haproxy_fallback, haproxy_limits};
use crate::address::at;
use crate::{Host, Role, TlsMode, Topology};
use std::fmt::Write;

/// Where it is asked for its health and counters. A host's own keepalived asks over the loopback network, with what a balancer has.
pub fn health(topology: &Topology, host: &Host) -> String {
    let port = topology.ports.balancer_health;
    let bind = format!("    bind {}", at(host, port));
    match TlsOf::only(topology, host, pki::Role::Balancer) {
        None => format!("{bind}\n"),
        Some(tls) if host.address.is_loopback() => format!("{bind}{}\n", tls.bind()),
        Some(tls) => format!("{bind}{}\n    bind 127.0.0.1:{port}\n", tls.bind()),
    }
}

/// Connection by connection: to the writer while one is known, otherwise to any node, which forwards what needs the writer. A node that is
/// marked down loses its connections, since a frozen one would hold them for ever; what was under way then has an unknown outcome, which
/// clients see by the connection that broke. Where there is no node a connection ends before a word was said on it. The pool is called as the one
/// by which connections of HTTP/2 pass in clear: it does the same for all.
pub fn api(topology: &Topology, host: &Host) -> String {
    let Some(tls) = TlsOf::new(topology, host, pki::Role::Balancer) else {
        return String::new();
    };
    let check = tls.check();
    let mut text = format!(
        "
frontend api
    mode tcp
{binds}    maxconn {connections}
{limits}    default_backend http2

backend http2
    mode tcp
{balance}    source {source}
    option httpchk
    http-check send meth GET uri /readyz?role=reader ver HTTP/1.1 hdr host http2
    http-check expect status 200
    timeout check 300ms
    timeout connect 200ms
    retries 3
    default-server tcp-ut {SILENT_MAX} send-proxy-v2 check check-send-proxy inter 250ms fall 4 rise 1 on-marked-down shutdown-sessions{check}
",
        binds = binds(topology, host, topology.ports.balancer_api, SILENT_MAX),
        connections = api_connections(topology),
        limits = haproxy_limits::rules(topology, api_connections(topology)),
        balance = balance(topology.balance.api),
        source = host.address.bracketed(),
    );
    // A drained node has weight 0, as `use-server` does not look at the state.
    for node in topology.hosts_with(Role::Node) {
        let name = &node.name;
        let _ = writeln!(
            text,
            "    use-server {name} if {{ srv_is_up(writer/{name}) }} {{ srv_weight(http2/{name}) gt 0 }}"
        );
    }
    text += &servers(topology, &tls);
    text += &haproxy_fallback::servers(topology);
    let _ = write!(
        text,
        "
backend writer
    mode tcp
    source {source}
    option httpchk
    http-check send meth GET uri /readyz?role=writer ver HTTP/1.1 hdr host writer
    http-check expect status 200
    timeout check 500ms
    default-server send-proxy-v2 check check-send-proxy inter 250ms fastinter 100ms downinter 250ms fall 2 rise 1{check}
",
        source = host.address.bracketed(),
    );
    text + &servers(topology, &tls)
}

/// While clients come both ways, connections that begin as TLS does pass as those of HTTP/2 do.
pub fn passed_on(topology: &Topology) -> &'static str {
    match mode(topology) {
        TlsMode::Both => "    acl is_http2 req.payload(0,1) -m bin 16\n",
        _ => "",
    }
}

fn servers(topology: &Topology, tls: &TlsOf<'_>) -> String {
    let server = |node: &Host| {
        let address = at(node, topology.ports.node);
        format!("    server {} {address}{}\n", node.name, tls.must_be(node))
    };
    topology.hosts_with(Role::Node).map(server).collect()
}

/// How a host's Patroni is asked: in clear, by TLS, or both ways until it is known which.
pub fn patroni_checks(topology: &Topology, own: &Host, server: &Host) -> Vec<String> {
    let Some(tls) = TlsOf::new(topology, own, pki::Role::Balancer) else {
        return vec![String::new()];
    };
    let encrypted = format!("{}{}", tls.check(), tls.must_be(server));
    match mode(topology) {
        TlsMode::Both => vec![String::new(), encrypted],
        _ => vec![encrypted],
    }
}
