//! What one client's address may have of HAProxy's ports for the API, so that a flood from it leaves room for the others.
//!
//! Nobody is held back below what the port can do: the number of connections counts only while most of them are taken, and the rate is
//! far above what clients do. Who is held back is closed at once, before anything is read, which costs HAProxy next to nothing; clients
//! that repeat with the same ids lose nothing by it. Clients that are slow end by the time limits of the port and of the nodes.

use crate::Topology;

/// What an address has open and how often it came lately. The oldest entries give way to new ones.
const TABLE: &str = "addresses";
/// An address of IPv6 is one of 2^64 that its owner may choose from.
const ADDRESS: &str = "src,ipmask(32,64)";

/// Lines for the frontend of a port that takes so many connections: before anything else of one is looked at.
pub fn rules(topology: &Topology, connections: usize) -> String {
    let limits = topology.limits;
    format!(
        "    tcp-request connection track-sc0 {ADDRESS} table {TABLE}
    tcp-request connection reject if {{ sc0_conn_rate gt {rate} }}
    tcp-request connection reject if {{ fe_conn gt {crowded} }} {{ sc0_conn_cur gt {share} }}
",
        rate = limits.connections_per_second,
        crowded = connections / 2,
        share = limits.connections_when_crowded,
    )
}

/// The table behind them.
pub fn table() -> String {
    format!(
        "
backend {TABLE}
    stick-table type ipv6 size 100k expire 10s store conn_cur,conn_rate(1s)
"
    )
}
