//! Renders the script that limits what a PostgreSQL server sends to other regions.
//!
//! Only replication and base backups pass through the limited queue. The global etcd and the nodes bypass it, so a
//! backlog of WAL cannot delay a permit or a forwarded request.

use super::HEADER;
use crate::{Host, Role, Topology};
use std::fmt::Write;

pub const FILE: &str = "link-cap.sh";
/// The queue's handle. A queue with another handle belongs to the administrator, and is never replaced.
const HANDLE: &str = "5348:";

/// With the argument `stop`, the script only removes the limit.
pub fn script(site: &Topology, host: &Host) -> String {
    let (device, port) = (&host.interface, site.ports.postgres);
    let mut text = format!(
        "#!/bin/sh
# {HEADER}
set -eu
tc qdisc delete dev {device} root handle {HANDLE} 2> /dev/null || true
[ \"${{1:-}}\" != stop ] || exit 0
tc qdisc add dev {device} root handle {HANDLE} htb
tc class add dev {device} parent {HANDLE} classid {HANDLE}1 htb rate {rate}mbit quantum 60000
",
        rate = site
            .link()
            .replication_cap_mbit
            .unwrap_or(site.link().bandwidth_mbit),
    );
    let others = site
        .whole()
        .hosts_with(Role::Postgres)
        .filter(|other| other.region != host.region);
    for address in others.filter_map(|other| other.address.ip()) {
        let (protocol, family) = if address.is_ipv4() {
            ("ip", "ip")
        } else {
            ("ipv6", "ip6")
        };
        let _ = writeln!(
            text,
            "tc filter add dev {device} parent {HANDLE} protocol {protocol} prio 1 u32 match {family} dst {address} match {family} sport {port} 0xffff flowid {HANDLE}1"
        );
    }
    text + "# Stay alive, so that the limit is supervised and updated like any other service.\nexec sleep infinity\n"
}
