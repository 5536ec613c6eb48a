//! Decides when a node stops getting proxied connections, and when it loses its open ones.
//! See docs/design/failover.md.
//!
//! One health check cannot tell a busy node from a frozen one. HAProxy therefore combines three checks in a private
//! frontend, and checks that frontend in turn. The pools that proxy whole connections track the result:
//!
//! | status | condition | effect |
//! | --- | --- | --- |
//! | 200 | The quick check passes. | |
//! | 503 | The long-timeout check fails too, or another node has replaced this one as the writer. | Its connections are closed. |
//! | 404 | The node is slow, or is about to stop. | It keeps its connections. Only a writer gets new ones. |

use super::tls::ServiceTls;
use crate::address::host_port;
use crate::{Host, Role, Topology};
use std::fmt::Write;

/// How long a node counts as the previous writer. It outlasts the long-timeout check.
const WRITER_MEMORY_S: u32 = 20;
const CONNECTIONS_MAX: usize = 50;

/// The `server` lines of a pool that follows the verdicts.
pub fn server_lines(topology: &Topology) -> String {
    let server = |node: &Host| {
        let (name, address) = (&node.name, host_port(node, topology.ports.node));
        format!("    server {name} {address} track verdict/{name} on-marked-down shutdown-sessions\n")
    };
    topology.hosts_with(Role::Node).map(server).collect()
}

/// The quick checks, the private frontend, and the backend that checks it. That check has no effective timeout, so a
/// stall of HAProxy itself cannot fail it.
pub fn sections(topology: &Topology, host: &Host) -> String {
    let socket = host.directories.run.join("verdict.sock");
    let socket = socket.display();
    let (mut quick_checks, mut rules, mut servers) = (String::new(), String::new(), String::new());
    for (index, node) in topology.hosts_with(Role::Node).enumerate() {
        quick_checks += &quick_check_backend(topology, host, node);
        rules += &verdict_rules(topology, node, index);
        let _ = writeln!(servers, "    server {} unix@{socket}", node.name);
    }
    format!(
        "{quick_checks}
frontend verdicts
    mode http
    bind unix@{socket} user haproxy mode 600
    maxconn {CONNECTIONS_MAX}
    no log
{rules}    http-request return status 404

backend verdict
    mode tcp
    option httpchk
    http-check send meth GET uri-lf /%[srv_name]
    http-check expect status 200
    http-check disable-on-404
    timeout check 1h
    default-server check inter 300ms fastinter 10ms fall 2 rise 1
{servers}"
    )
}

/// A frozen writer stays in the pool `writer` for a while beside its successor. Only a sole writer is remembered,
/// because all nodes are in that pool when HAProxy starts.
fn verdict_rules(topology: &Topology, node: &Host, index: usize) -> String {
    let name = &node.name;
    let memory_s = WRITER_MEMORY_S * u32::from(topology.balance.check_slowdown.unwrap_or(1));
    let is_silent = format!("{{ path /{name} }} !{{ srv_is_up(quick-{name}/{name}) }}");
    let mut text = format!(
        "    http-request set-var(proc.writer_until_{index}) date({memory_s}) if {{ srv_is_up(writer/{name}) }} {{ nbsrv(writer) eq 1 }}
    http-request return status 200 if {{ path /{name} }} {{ nbsrv(quick-{name}) eq 1 }}
    http-request return status 503 if {is_silent} !{{ srv_is_up(patient/{name}) }}
"
    );
    for other in topology.hosts_with(Role::Node).filter(|it| it.name != *name) {
        let _ = writeln!(
            text,
            "    http-request return status 503 if {is_silent} {{ srv_is_up(writer/{other}) }} {{ date,sub(proc.writer_until_{index}) -m int lt 0 }}",
            other = other.name,
        );
    }
    text
}

/// Each node has a backend of its own, because only `nbsrv` reveals that a server answered 404. `fastinter` is the
/// least time that a writer has to finish its requests after a handover.
fn quick_check_backend(topology: &Topology, host: &Host, node: &Host) -> String {
    let tls = ServiceTls::if_required(topology, host, pki::Role::Balancer);
    let tls_options = tls.map(|tls| tls.check_options() + &tls.verify_host(node));
    format!(
        "
backend quick-{name}
    mode tcp
    no log
    source {source}
    option httpchk
    http-check send meth GET uri /readyz?role=reader ver HTTP/1.1 hdr host quick
    http-check expect status 200
    http-check disable-on-404
    timeout connect 500ms
    timeout check 500ms
    default-server send-proxy-v2 check check-send-proxy inter 1s fastinter 750ms downinter 500ms fall 2 rise 1
    server {name} {address}{tls_options}
",
        name = node.name,
        source = host.address.bracketed(),
        address = host_port(node, topology.ports.node),
        tls_options = tls_options.unwrap_or_default(),
    )
}
