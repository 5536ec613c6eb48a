//! HAProxy's configuration: the API, the PostgreSQL pools, and the relays to the hosts' Patroni.

use super::haproxy_tls as encrypted;
use super::tls::mode;
use super::{HEADER, haproxy_fallback, haproxy_headers, haproxy_limits, haproxy_log, haproxy_readers};
use crate::address::{at, patroni_published};
use crate::{BalanceAlgorithm, Host, Role, TlsMode, Topology};
use std::fmt::Write;
use std::net::SocketAddr;

/// More need a higher limit of open files than machines have by default: HAProxy would not start.
const CONNECTIONS_MAX: usize = 8_000;
/// Of those, what each port may have, so that nobody is shut out by those who stay at another; with the relays to 18 servers they are
/// all given away. PostgreSQL takes 200 sessions a server, and says so to whoever is one too many.
pub(super) const API_CONNECTIONS_MAX: usize = 5_000;
/// Where clients that read have a port of their own, it has these of the API's.
pub(super) const READERS_CONNECTIONS_MAX: usize = 2_000;
const POSTGRES_CONNECTIONS_MAX: usize = 1_000;
const HEALTH_CONNECTIONS_MAX: usize = 100;
pub(super) const RELAY_CONNECTIONS_MAX: usize = 50;

/// What a client has to say which protocol it speaks, and then for the head of its request.
const HEAD_WITHIN: &str = "5s";

/// How long a peer may be silent while something is sent to it; Linux alone gives up after a quarter of an hour. It also ends a
/// connection whose peer lives and reads nothing for so long, so SQL clients, who may pause within a result, get more.
pub(super) const SILENT_MAX: &str = "5s";
const SQL_CLIENT_SILENT_MAX: &str = "60s";

/// The instance of a host.
pub fn config(topology: &Topology, host: &Host) -> String {
    let mut text = format!(
        "# {HEADER}
global
    log stdout format timed daemon notice
    stats socket {socket} mode 660 level admin
    user haproxy
    group haproxy
    maxconn {CONNECTIONS_MAX}
    hard-stop-after 30s
    # Checks of many servers at one moment would make a herd.
    spread-checks 5

defaults
    log global
    timeout connect 1s
    timeout client 24h
    timeout server 24h
    timeout check 1s
    option clitcpka
    option srvtcpka
    # A peer that has nothing to say and is gone is noticed, too.
    clitcpka-idle 2s
    clitcpka-intvl 1s
    clitcpka-cnt 3
    srvtcpka-idle 2s
    srvtcpka-intvl 1s
    srvtcpka-cnt 3
    option dontlognull
    retries 2
    option redispatch 1

frontend health
    mode http
{health}    maxconn {HEALTH_CONNECTIONS_MAX}
    timeout client 10s
    monitor-uri /healthz
    http-request use-service prometheus-exporter if {{ path /metrics }}
    http-request return status 404
{headers}",
        socket = host.directories.run.join("haproxy.sock").display(),
        health = encrypted::health(topology, host),
        headers = match mode(topology) {
            TlsMode::On => haproxy_headers::encrypted_rules(),
            _ => haproxy_headers::rules(),
        },
    );
    if host.has(Role::Balancer) {
        if topology.nodes {
            text += &match mode(topology) {
                TlsMode::On => encrypted::api(topology, host),
                _ => api(topology, host),
            };
            text += &haproxy_readers::frontend(topology, host);
            text += &haproxy_fallback::checks(topology, host);
            text += &haproxy_limits::table();
        }
        text += &primary(topology, host);
        text += &replicas(topology, host);
    }
    if topology.has_relays() && host.has(Role::Postgres) {
        text += &relays(topology, host);
    }
    text
}

/// HTTP/1.1 and HTTP/2 come in on one port and are told apart by their first three bytes: no method is called PRI.
///
/// What was sent must never look undone, so nobody may send it again unasked. An HTTP/1.1 connection has one request, since HAProxy
/// closes a kept one without a word when the node's breaks, and clients then resend by themselves; for the first it says that the
/// outcome is unknown. To a stream of HTTP/2 it would say REFUSED_STREAM, which means "never processed": so it passes those
/// connections on as they come ([`connections`]), and where there is no node for them answers itself, in one breath with the end of
/// the connection, so that the next one is passed on.
///
/// Two pools of the same nodes for HTTP/1.1. What needs the writer goes to it while one is known, and to any node otherwise, which
/// forwards it or refuses it with a delay: so a failover asks nothing of the client. Reads that a follower may serve go
/// to any node. Only a connection that did not come about is tried elsewhere,
/// and the first that fails marks the server down until a check finds it up.
///
/// Refusals have a backend of their own so that the availability objective can count them.
fn api(topology: &Topology, host: &Host) -> String {
    let mut text = format!(
        "
frontend api
    mode tcp
{binds}    maxconn {connections}
{limits}    option httpclose
    timeout http-request {HEAD_WITHIN}
    timeout http-keep-alive 1ms
    tcp-request inspect-delay {HEAD_WITHIN}
    acl is_http2 req.payload(0,3) -m str PRI
    acl none_for_http2 nbsrv(http2) eq 0
{tls}    tcp-request content switch-mode http proto h1 if !is_http2
    tcp-request content switch-mode http proto h2 if none_for_http2
    tcp-request content accept
    acl any_node_may_answer req.hdr(shanraq-consistency) -m beg any bounded
    acl no_node nbsrv(nodes) eq 0
    acl no_node req.ver 2.0
{log}    http-request set-var(txn.refused) bool(1) if no_node
    http-after-response set-header content-type application/grpc if {{ res.hdr(grpc-status) -m found }}
{headers}    http-error status 502 content-type application/problem+json string '{broken}'
    http-error status 503 content-type application/problem+json hdr retry-after 1 string '{nothing_done}'
    http-error status 504 content-type application/problem+json string '{late}'
    use_backend refused if {{ var(txn.refused) -m found }}
    use_backend http2 if is_http2
    use_backend nodes if any_node_may_answer || {{ nbsrv(writer) eq 0 }}
    default_backend writer

backend refused
    mode http
    acl grpc req.hdr(content-type) -m beg application/grpc
    http-request return status 200 hdr grpc-status 14 hdr grpc-message unavailable hdr shanraq-code API-0010 hdr shanraq-outcome nothing_done hdr retry-after-ms {RETRY_AFTER_MS} if grpc
    http-request return status 503 content-type application/problem+json hdr retry-after 1 string '{nothing_done}'
",
        binds = binds(topology, host, topology.ports.balancer_api, SILENT_MAX),
        connections = api_connections(topology),
        limits = haproxy_limits::rules(topology, api_connections(topology)),
        tls = encrypted::passed_on(topology),
        log = haproxy_log::rules(),
        headers = haproxy_headers::rules(),
        nothing_done = nothing_done(),
        broken = unknown(502),
        late = unknown(504),
    );
    text += &connections(topology, host);
    // Two silent checks and the time between them: less than a second until reads go past a lost host.
    text += &pool("nodes", "/readyz?role=reader", 300, topology);
    text += &haproxy_fallback::servers(topology);
    text += &pool("writer", "/readyz?role=writer", 500, topology);
    text += "    option allbackups\n";
    for node in topology.hosts_with(Role::Node) {
        let (name, address) = (&node.name, at(node, topology.ports.node));
        let _ = writeln!(
            text,
            "    server {name}-forwards {address} backup track nodes/{name}"
        );
    }
    text
}

/// What the API's port may have.
pub(super) fn api_connections(topology: &Topology) -> usize {
    match topology.ports.balancer_readers {
        Some(_) => API_CONNECTIONS_MAX - READERS_CONNECTIONS_MAX,
        None => API_CONNECTIONS_MAX,
    }
}

/// HTTP/2, connection by connection: to the writer while one is known, otherwise to any node, which forwards what needs the writer. The
/// PROXY protocol names the client, and the checks speak it, too: a node of a version that does not know it gets none.
///
/// A node that is marked down loses its connections, since a frozen one would hold them, and every later request, for ever; to
/// clients the outcome of what was under way is unknown. One that stops in good order has about a second to answer before that.
/// A drained one has weight 0, as `use-server` does not look at the state.
fn connections(topology: &Topology, host: &Host) -> String {
    let mut text = format!(
        "
backend http2
    mode tcp
{balance}    source {source}
    option httpchk
    http-check send meth GET uri /readyz?role=reader ver HTTP/1.1 hdr host http2
    http-check expect status 200
    timeout check 300ms
    timeout connect 200ms
    retries 3
    default-server tcp-ut {SILENT_MAX} send-proxy-v2 check check-send-proxy inter 250ms fall 4 rise 1 on-marked-down shutdown-sessions
",
        balance = balance(topology.balance.api),
        source = host.address.bracketed(),
    );
    for node in topology.hosts_with(Role::Node) {
        let name = &node.name;
        let _ = writeln!(
            text,
            "    use-server {name} if {{ srv_is_up(writer/{name}) }} {{ srv_weight(http2/{name}) gt 0 }}"
        );
    }
    for node in topology.hosts_with(Role::Node) {
        let address = at(node, topology.ports.node);
        let _ = writeln!(text, "    server {} {address}", node.name);
    }
    text + &haproxy_fallback::servers(topology)
}

/// The nodes, by what their check asks for. A silent host is noticed by TCP within five seconds where a check is not
/// asked; a node that is marked down keeps the requests that it has, since it may still answer them. HAProxy waits a second
/// before it tries elsewhere where a pool has one server alone, or the time to connect, if that is less: so that is short.
fn pool(name: &str, check: &str, within_ms: u32, topology: &Topology) -> String {
    let mut text = format!(
        "
backend {name}
    mode http
{balance}    option httpchk
    http-check send meth GET uri {check} ver HTTP/1.1 hdr host {name}
    http-check expect status 200
    timeout check {within_ms}ms
    timeout connect 200ms
    retries 3
    retry-on conn-failure
    default-server tcp-ut {SILENT_MAX} proto h2 check-proto h1 inter 250ms fastinter 100ms downinter 250ms fall 2 rise 1 observe layer4 error-limit 1 on-error mark-down
",
        balance = balance(topology.balance.api),
    );
    for node in topology.hosts_with(Role::Node) {
        let address = at(node, topology.ports.node);
        let _ = writeln!(text, "    server {} {address} check", node.name);
    }
    text
}

/// How long a client waits when there is no node; a check finds one within twice that.
const RETRY_AFTER_MS: u32 = 100;

/// What a node itself would say: the request reached nobody.
fn nothing_done() -> String {
    format!(
        r#"{{"type":"urn:shanraq:problem:unavailable","title":"Unavailable","status":503,"code":"API-0010","detail":"no node can serve now; nothing was done","retry_after_ms":{RETRY_AFTER_MS},"outcome":"nothing_done"}}"#
    )
}

/// What a node itself would say: the request was sent, and its connection broke before the answer.
fn unknown(status: u16) -> String {
    format!(
        r#"{{"type":"urn:shanraq:problem:outcome-unknown","title":"The outcome is unknown","status":{status},"code":"API-0013","detail":"the connection to the node broke; repeating the same ids is safe","outcome":"unknown"}}"#
    )
}

/// Sessions of a server that is no longer the primary are ended at once, so that clients look for the new one. Patroni answers 200 for
/// whoever holds its key, also while that one is still a replica that is about to be promoted: the body says which (`master` before
/// Patroni 4).
fn primary(topology: &Topology, host: &Host) -> String {
    let check = format!(
        "    option httpchk
    http-check send meth GET uri /primary
    http-check expect status 200
    http-check expect rstring '\"role\": ?\"(primary|master)\"'
    default-server check port {port} inter 500ms fastinter 200ms downinter 200ms fall 2 rise 1 on-marked-down shutdown-sessions
",
        port = topology.ports.patroni
    );
    let binds = binds(
        topology,
        host,
        topology.ports.balancer_primary,
        SQL_CLIENT_SILENT_MAX,
    );
    format!(
        "
frontend sql-writers
    mode tcp
{binds}    maxconn {POSTGRES_CONNECTIONS_MAX}
    default_backend primary

backend primary
    mode tcp
{check}{servers}",
        servers = servers(topology, host),
    )
}

/// Readers go to replicas, and to the primary where it is the only server there is.
fn replicas(topology: &Topology, host: &Host) -> String {
    let is_alone = topology.hosts_with(Role::Postgres).count() == 1;
    let check = format!(
        "    option httpchk
    http-check send meth GET uri {uri}
    http-check expect status 200
    default-server tcp-ut {SILENT_MAX} check port {port} inter 1s fastinter 200ms downinter 500ms fall 2 rise 1
",
        uri = if is_alone { "/read-only" } else { "/replica" },
        port = topology.ports.patroni
    );
    let binds = binds(
        topology,
        host,
        topology.ports.balancer_replicas,
        SQL_CLIENT_SILENT_MAX,
    );
    format!(
        "
frontend sql-readers
    mode tcp
{binds}    maxconn {POSTGRES_CONNECTIONS_MAX}
    default_backend replicas

backend replicas
    mode tcp
{balance}{check}{servers}",
        balance = balance(topology.balance.replicas),
        servers = servers(topology, host),
    )
}

/// One listener a host, at the address that Patroni publishes. A dead host is refused within the connect timeout, and at
/// once when the check has seen it. Sessions are left alone when a host is marked down: they end by themselves.
fn relays(topology: &Topology, own: &Host) -> String {
    let mut text = String::new();
    for host in topology.hosts_with(Role::Postgres) {
        let _ = write!(
            text,
            "
listen patroni-{name}
    mode tcp
    bind {published}
    maxconn {RELAY_CONNECTIONS_MAX}
    timeout connect 200ms
    timeout client 10s
    timeout server 10s
    timeout check 300ms
    retries 0
    option httpchk
    http-check send meth GET uri /liveness
    http-check expect rstatus ^(200|503)$
",
            name = host.name,
            published = patroni_published(topology, host),
        );
        for (suffix, check) in ["", "-tls"]
            .iter()
            .zip(encrypted::patroni_checks(topology, own, host))
        {
            let _ = writeln!(
                text,
                "    server {}{suffix} {} check inter 250ms fall 2 rise 1{check}",
                host.name,
                at(host, topology.ports.patroni),
            );
        }
    }
    text
}

/// The host's own address, and the shared one: bound on both balancers, held by one.
pub(super) fn binds(topology: &Topology, host: &Host, port: u16, silent_max: &str) -> String {
    let mut text = format!("    bind {} tcp-ut {silent_max}\n", at(host, port));
    if let Some(shared) = &topology.shared_address {
        let _ = writeln!(
            text,
            "    bind {} transparent tcp-ut {silent_max}",
            SocketAddr::new(shared.address, port)
        );
    }
    text
}

pub(super) fn balance(algorithm: BalanceAlgorithm) -> &'static str {
    match algorithm {
        BalanceAlgorithm::Roundrobin => "    balance roundrobin\n",
        BalanceAlgorithm::Leastconn => "    balance leastconn\n",
        BalanceAlgorithm::ConsistentHash => "    balance source\n    hash-type consistent\n",
    }
}

/// Patroni speaks in clear or TLS, not both: while a cluster moves, each server stands there twice, and one of the two is up.
fn servers(topology: &Topology, host: &Host) -> String {
    let mut text = String::new();
    for server in topology.hosts_with(Role::Postgres) {
        let place = format!("{} {}", server.name, at(server, topology.ports.postgres));
        let checks = encrypted::patroni_checks(topology, host, server);
        for (suffix, check) in ["", "-tls"].iter().zip(checks) {
            let place = place.replacen(' ', &format!("{suffix} "), 1);
            let _ = writeln!(text, "    server {place}{check}");
        }
    }
    text
}
