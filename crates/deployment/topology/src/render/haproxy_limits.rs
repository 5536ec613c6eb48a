//! Per-address connection limits on HAProxy's API ports, so that a flood from one address leaves capacity for
//! other clients.
//!
//! The limits do not throttle normal use: the connection limit applies only while most of the port's
//! connections are in use, and the rate limit is far above what clients need. An excess connection is closed
//! before anything is read, which is nearly free for HAProxy and safe for clients that retry with the same
//! ids. Slow clients are handled by the timeouts of the port and of the nodes.

use crate::Topology;

/// The stick table with each address's open connections and recent connection rate. The oldest entries are
/// evicted first.
const STICK_TABLE: &str = "addresses";
/// IPv6 clients are tracked by /64, because one client can choose any address in that range.
const CLIENT_KEY: &str = "src,ipmask(32,64)";

/// A port's last connections only turn clients away. At `maxconn`, clients would wait unanswered in the kernel's queue.
const REFUSAL_CONNECTIONS: usize = 50;

/// Frontend rules for a TCP port that accepts up to `connections`. A full port closes new connections.
pub fn rules(topology: &Topology, connections: usize) -> String {
    address_rules(topology, connections) + &full_port_rule("connection reject", connections)
}

/// Like [`rules`], for a port on which HAProxy can respond. A full port sets `sess.is_full`.
pub fn http_rules(topology: &Topology, connections: usize) -> String {
    address_rules(topology, connections)
        + &full_port_rule("session set-var(sess.is_full) bool(1)", connections)
}

fn full_port_rule(action: &str, connections: usize) -> String {
    let served = connections - REFUSAL_CONNECTIONS;
    format!("    tcp-request {action} if {{ fe_conn gt {served} }}\n")
}

/// These rules run before any data is inspected.
fn address_rules(topology: &Topology, connections: usize) -> String {
    let limits = topology.limits;
    format!(
        "    tcp-request connection track-sc0 {CLIENT_KEY} table {STICK_TABLE}
    tcp-request connection reject if {{ sc0_conn_rate gt {rate} }}
    tcp-request connection reject if {{ fe_conn gt {crowded} }} {{ sc0_conn_cur gt {share} }}
",
        rate = limits.connections_per_second,
        crowded = connections / 2,
        share = limits.connections_under_load,
    )
}

/// The stick table that the rules use.
pub fn stick_table_backend() -> String {
    format!(
        "
backend {STICK_TABLE}
    stick-table type ipv6 size 100k expire 10s store conn_cur,conn_rate(1s)
"
    )
}
