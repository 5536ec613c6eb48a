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

/// Frontend rules for a port that accepts up to `connections`. They run before any data is inspected.
pub fn rules(topology: &Topology, connections: usize) -> String {
    let limits = topology.limits;
    format!(
        "    tcp-request connection track-sc0 {CLIENT_KEY} table {STICK_TABLE}
    tcp-request connection reject if {{ sc0_conn_rate gt {rate} }}
    tcp-request connection reject if {{ fe_conn gt {crowded} }} {{ sc0_conn_cur gt {share} }}
",
        rate = limits.connections_per_second,
        crowded = connections / 2,
        share = limits.connections_when_crowded,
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
