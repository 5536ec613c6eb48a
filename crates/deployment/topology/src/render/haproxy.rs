//! Renders HAProxy's configuration: the API, the PostgreSQL pools, and the relays to each host's Patroni.

use super::haproxy_tls as encrypted;
use super::tls::tls_mode;
use super::{
    HEADER, haproxy_fallback, haproxy_headers, haproxy_limits, haproxy_log, haproxy_readers, haproxy_verdict,
};
use crate::address::{host_port, patroni_published_address};
use crate::{BalanceAlgorithm, Host, Role, TlsMode, Topology};
use std::fmt::Write;
use std::net::SocketAddr;

/// Each port has its own share of the connections, so that a saturated port cannot starve another. This is the sum of
/// the shares other than the API's, with relays to 17 servers.
const OTHER_CONNECTIONS_MAX: usize = 3_000;
pub(super) const POSTGRES_CONNECTIONS_MAX: usize = 1_000;
const HEALTH_CONNECTIONS_MAX: usize = 100;
pub(super) const RELAY_CONNECTIONS_MAX: usize = 50;

/// The time a client has to reveal its protocol, and then again to send its request headers.
const REQUEST_HEADER_TIMEOUT: &str = "5s";

/// How long sent data may stay unacknowledged; Linux's default is about 15 minutes. The timeout also closes
/// the connection of a live peer that stops reading, so clients, which may pause within a response, get a
/// longer one.
pub(super) const TCP_USER_TIMEOUT: &str = "5s";
const CLIENT_TCP_USER_TIMEOUT: &str = "60s";

/// The HAProxy configuration of a host.
pub fn config(topology: &Topology, host: &Host) -> String {
    let all_connections = topology.limits.api_connections_max() + OTHER_CONNECTIONS_MAX;
    let mut text = format!(
        "# {HEADER}
global
    log stdout format timed daemon notice
    stats socket {socket} mode 660 level admin
    user haproxy
    group haproxy
    maxconn {all_connections}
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
        health = encrypted::health_bind_lines(topology, host),
        headers = match tls_mode(topology) {
            TlsMode::On => haproxy_headers::rules_with_hsts(),
            _ => haproxy_headers::rules(),
        },
    );
    if host.has(Role::Balancer) {
        if topology.nodes {
            text += &match tls_mode(topology) {
                TlsMode::On => encrypted::api_section(topology, host),
                _ => plaintext_api_section(topology, host),
            };
            text += &haproxy_readers::readers_section(topology, host);
            text += &haproxy_fallback::slow_check_backend(topology, host);
            text += &haproxy_verdict::sections(topology, host);
            text += &haproxy_limits::stick_table_backend();
        }
        if !topology.borrows_postgres() && topology.postgres.is_none() {
            text += &primary_section(topology, host);
            let binds = bind_lines(topology, host, topology.ports.balancer_replicas);
            text += &replicas_section(topology, host, &binds);
        }
    }
    if topology.has_relays() && host.has(Role::Postgres) {
        text += &relay_sections(topology, host);
    }
    match topology.balance.check_slowdown {
        Some(factor) => slow_down_checks(&text, factor.into()),
        None => text,
    }
}

/// Multiplies each duration that follows one of HAProxy's keywords for health checks.
fn slow_down_checks(config: &str, factor: u32) -> String {
    let mut keyword = "";
    let words = config.split_inclusive([' ', '\n']).map(|word| {
        let follows_keyword = matches!(
            std::mem::replace(&mut keyword, word),
            "inter " | "fastinter " | "downinter " | "check " | "connect "
        );
        let unit = word.trim_start_matches(|it: char| it.is_ascii_digit());
        match word[..word.len() - unit.len()].parse::<u32>() {
            Ok(duration) if follows_keyword => format!("{}{unit}", duration * factor),
            _ => word.to_owned(),
        }
    });
    words.collect()
}

/// The plaintext API frontend. HTTP/1.1 and HTTP/2 share one port and are distinguished by the first three
/// bytes: no HTTP/1.1 method is named PRI.
///
/// A request that reached a node must never appear unprocessed, or the client would resend it automatically.
/// Each HTTP/1.1 connection therefore carries one request: HAProxy silently closes a reused connection when
/// the node's connection breaks, whereas for the first request it reports an unknown outcome. For an HTTP/2
/// stream it would send REFUSED_STREAM, which means "never processed", so those connections are forwarded at
/// the TCP level ([`http2_backend`]). If no node is available, HAProxy responds itself and closes the
/// connection at once, so that the next connection is forwarded.
///
/// HTTP/1.1 uses two pools of the same nodes. Requests that need the writer go to it while exactly one is known.
/// Otherwise they go to any node, which forwards them or rejects them with a retry delay, so a failover needs
/// no action from the client. Reads that a follower may serve go to any node. Only a failed connection
/// attempt is retried on another server, and one failure marks the server down until a health check succeeds.
///
/// Rejections have their own backend so that the availability SLO can count them.
fn plaintext_api_section(topology: &Topology, host: &Host) -> String {
    let mut text = format!(
        "
frontend api
    mode tcp
{binds}    maxconn {connections}
{limits}    option httpclose
    timeout http-request {REQUEST_HEADER_TIMEOUT}
    timeout http-keep-alive 1ms
    tcp-request inspect-delay {REQUEST_HEADER_TIMEOUT}
    acl is_http2 req.payload(0,3) -m str PRI
    acl none_for_http2 nbsrv(http2) eq 0
    acl none_for_http2 var(sess.is_full) -m found
{tls}    tcp-request content switch-mode http proto h1 if !is_http2
    tcp-request content switch-mode http proto h2 if none_for_http2
    tcp-request content accept
    acl any_node_may_answer req.hdr(shanraq-consistency) -m beg any bounded
    acl no_node nbsrv(nodes) eq 0
    acl no_node req.ver 2.0
    acl no_node var(sess.is_full) -m found
{log}    http-request set-var(txn.refused) bool(1) if no_node
    http-after-response set-header content-type application/grpc if {{ res.hdr(grpc-status) -m found }}
{headers}    http-error status 502 content-type application/problem+json string '{broken}'
    http-error status 503 content-type application/problem+json hdr retry-after 1 string '{nothing_done}'
    http-error status 504 content-type application/problem+json string '{late}'
    use_backend refused if {{ var(txn.refused) -m found }}
    use_backend http2 if is_http2
    use_backend nodes if any_node_may_answer || !{{ nbsrv(writer) eq 1 }}
    default_backend writer

backend refused
    mode http
    acl grpc req.hdr(content-type) -m beg application/grpc
    http-request return status 200 hdr grpc-status 14 hdr grpc-message unavailable hdr shanraq-code API-0010 hdr shanraq-outcome nothing_done hdr retry-after-ms {RETRY_AFTER_MS} if grpc
    http-request return status 503 content-type application/problem+json hdr retry-after 1 string '{nothing_done}'
",
        binds = bind_lines(topology, host, topology.ports.balancer_api),
        connections = api_connection_limit(topology),
        limits = haproxy_limits::http_rules(topology, api_connection_limit(topology)),
        tls = encrypted::passthrough_acl(topology),
        log = haproxy_log::rules(),
        headers = haproxy_headers::rules(),
        nothing_done = unavailable_problem(),
        broken = outcome_unknown_problem(502),
        late = outcome_unknown_problem(504),
    );
    text += &http2_backend(topology, host);
    // Two timed-out checks plus the interval: reads avoid a lost host in less than a second.
    text += &node_pool("nodes", "/readyz?role=reader", 250, 300, topology);
    text += &haproxy_fallback::backup_server_lines(topology);
    // A saturated writer stays in its pool.
    text += &node_pool("writer", "/readyz?role=writer", 500, 2_000, topology);
    text += "    http-check disable-on-404\n    option allbackups\n";
    for node in topology.hosts_with(Role::Node) {
        let (name, address) = (&node.name, host_port(node, topology.ports.node));
        let _ = writeln!(
            text,
            "    server {name}-forwards {address} backup track nodes/{name}"
        );
    }
    text
}

/// The connection limit of the API port.
pub(super) fn api_connection_limit(topology: &Topology) -> usize {
    match topology.ports.balancer_readers {
        Some(_) => topology.limits.api_connections_max() - readers_connection_limit(topology),
        None => topology.limits.api_connections_max(),
    }
}

/// The part of the API's share that goes to the readers' port, if there is one.
pub(super) fn readers_connection_limit(topology: &Topology) -> usize {
    topology.limits.api_connections_max() * 2 / 5
}

/// The HTTP/2 backend. It routes whole connections to the writer while one is known, and otherwise to any
/// node, which forwards requests that need the writer. The PROXY protocol carries the client address. Health
/// checks use it too, so a node too old to support it gets no traffic.
///
/// [`haproxy_verdict`] decides when a node's connections are closed. Clients then see an unknown outcome for requests
/// in flight. A drained node gets weight 0, because `use-server` ignores the drain state.
pub(super) fn http2_backend(topology: &Topology, host: &Host) -> String {
    let mut text = format!(
        "
backend http2
    mode tcp
{balance}    source {source}
    option httpchk
    timeout connect 200ms
    retries 3
    default-server tcp-ut {TCP_USER_TIMEOUT} send-proxy-v2
",
        balance = balance_lines(topology.balance.api),
        source = host.address.bracketed(),
    );
    for node in topology.hosts_with(Role::Node) {
        let name = &node.name;
        let _ = writeln!(
            text,
            "    use-server {name} if {{ srv_is_up(writer/{name}) }} {{ srv_weight(http2/{name}) gt 0 }}"
        );
    }
    text += &haproxy_verdict::server_lines(topology);
    text + &haproxy_fallback::backup_server_lines(topology)
}

/// A pool of the nodes that pass the health check at `check_path`. Between checks, TCP detects an unresponsive
/// host within five seconds. A node that is marked down keeps its requests in flight, since it may still
/// respond. In a pool with a single server, HAProxy delays a retry by one second or by the connect timeout,
/// whichever is less, so that timeout is short.
fn node_pool(
    name: &str,
    check_path: &str,
    interval_ms: u32,
    check_timeout_ms: u32,
    topology: &Topology,
) -> String {
    let mut text = format!(
        "
backend {name}
    mode http
{balance}    option httpchk
    http-check send meth GET uri {check_path} ver HTTP/1.1 hdr host {name}
    http-check expect status 200
    timeout check {check_timeout_ms}ms
    timeout connect 200ms
    retries 3
    retry-on conn-failure
    default-server tcp-ut {TCP_USER_TIMEOUT} proto h2 inter {interval_ms}ms fastinter 100ms downinter {interval_ms}ms fall 2 rise 1 observe layer4 error-limit 1 on-error mark-down
",
        balance = balance_lines(topology.balance.api),
    );
    for node in topology.hosts_with(Role::Node) {
        let address = host_port(node, topology.ports.node);
        // HAProxy 2.6 ignores `check-proto` in `default-server`.
        let _ = writeln!(text, "    server {} {address} check check-proto h1", node.name);
    }
    text
}

/// The retry delay when no node is available. A health check finds a new node within twice this time.
const RETRY_AFTER_MS: u32 = 100;

/// The problem document that a node would return for a request that was not processed.
fn unavailable_problem() -> String {
    format!(
        r#"{{"type":"urn:shanraq:problem:unavailable","title":"Unavailable","status":503,"code":"API-0010","detail":"no node can serve now; nothing was done","retry_after_ms":{RETRY_AFTER_MS},"outcome":"nothing_done"}}"#
    )
}

/// The problem document that a node would return when the connection broke after the request was sent.
fn outcome_unknown_problem(status: u16) -> String {
    format!(
        r#"{{"type":"urn:shanraq:problem:outcome-unknown","title":"The outcome is unknown","status":{status},"code":"API-0013","detail":"the connection to the node broke; repeating the same ids is safe","outcome":"unknown"}}"#
    )
}

/// The pool of the PostgreSQL primary. Sessions on a demoted server are closed at once, so that clients
/// reconnect to the new primary. Patroni returns 200 for whichever server holds the leader key, even a
/// replica that is about to be promoted, so the check also matches the role in the body (`master` before
/// Patroni 4).
fn primary_section(topology: &Topology, host: &Host) -> String {
    let check = format!(
        "    option httpchk
    http-check send meth GET uri /primary
    http-check expect status 200
    http-check expect rstring '\"role\": ?\"(primary|master)\"'
    timeout connect 2s
    timeout check 2s
    default-server check port {port} inter 2s fastinter 200ms downinter 2s fall 2 rise 1 on-marked-down shutdown-sessions
",
        port = topology.ports.patroni
    );
    let binds = bind_lines(topology, host, topology.ports.balancer_primary);
    format!(
        "
frontend sql-writers
    mode tcp
{binds}    maxconn {POSTGRES_CONNECTIONS_MAX}
    default_backend primary

backend primary
    mode tcp
{check}{servers}",
        servers = postgres_server_lines(topology, host),
    )
}

/// The pool for SQL readers: the replicas, or the primary if it is the only server.
pub(super) fn replicas_section(topology: &Topology, host: &Host, binds: &str) -> String {
    let is_single_server = topology.hosts_with(Role::Postgres).count() == 1;
    let check = format!(
        "    option httpchk
    http-check send meth GET uri {uri}
    http-check expect status 200
    default-server tcp-ut {TCP_USER_TIMEOUT} check port {port} inter 2s fastinter 200ms downinter 2s fall 2 rise 1
",
        uri = if is_single_server { "/read-only" } else { "/replica" },
        port = topology.ports.patroni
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
        balance = balance_lines(topology.balance.replicas),
        servers = postgres_server_lines(topology, host),
    )
}

/// One relay per host, listening at the address that its Patroni advertises. A connection to a dead host
/// fails within the connect timeout, or at once after a failed health check. Sessions stay open when a host
/// is marked down, because they are short-lived.
fn relay_sections(topology: &Topology, local_host: &Host) -> String {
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
            published = patroni_published_address(topology, host),
        );
        // No failover waits for the relay to this host's own Patroni.
        let interval_s = if host.name == local_host.name { 10 } else { 1 };
        for (suffix, check) in ["", "-tls"]
            .iter()
            .zip(encrypted::patroni_check_options(topology, local_host, host))
        {
            let _ = writeln!(
                text,
                "    server {}{suffix} {} check inter {interval_s}s fastinter 100ms downinter 250ms fall 2 rise 1{check}",
                host.name,
                host_port(host, topology.ports.patroni),
            );
        }
    }
    text
}

/// `bind` lines for the host's address and for the virtual IP, which both balancers bind but only one holds.
pub(super) fn bind_lines(topology: &Topology, host: &Host, port: u16) -> String {
    let mut text = format!(
        "    bind {} tcp-ut {CLIENT_TCP_USER_TIMEOUT}\n",
        host_port(host, port)
    );
    if let Some(virtual_ip) = &topology.virtual_ip {
        let _ = writeln!(
            text,
            "    bind {} transparent tcp-ut {CLIENT_TCP_USER_TIMEOUT}",
            SocketAddr::new(virtual_ip.address, port)
        );
    }
    text
}

pub(super) fn balance_lines(algorithm: BalanceAlgorithm) -> &'static str {
    match algorithm {
        BalanceAlgorithm::Roundrobin => "    balance roundrobin\n",
        BalanceAlgorithm::Leastconn => "    balance leastconn\n",
        BalanceAlgorithm::ConsistentHash => "    balance source\n    hash-type consistent\n",
    }
}

/// The `server` lines of a PostgreSQL pool. Patroni serves either plaintext or TLS, so during a migration to
/// TLS each server is listed twice, and one entry is up.
fn postgres_server_lines(topology: &Topology, host: &Host) -> String {
    let mut text = String::new();
    for server in topology.hosts_with(Role::Postgres) {
        let entry = format!("{} {}", server.name, host_port(server, topology.ports.postgres));
        let checks = encrypted::patroni_check_options(topology, host, server);
        for (suffix, check) in ["", "-tls"].iter().zip(checks) {
            let entry = entry.replacen(' ', &format!("{suffix} "), 1);
            let _ = writeln!(text, "    server {entry}{check}");
        }
    }
    text
}
