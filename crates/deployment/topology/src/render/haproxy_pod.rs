//! HAProxy as a sidecar of PostgreSQL in a pod, where it only relays to the other members' Patroni.
//!
//! A standby queries all members before promoting itself and waits 2 s for one that does not respond.
//! Kubernetes refuses connections to a pod only once it knows that the pod is gone: shortly after a deletion,
//! but most of a minute after the loss of its machine.

use super::HEADER;
use super::haproxy::RELAY_CONNECTIONS_MAX;
use crate::address::{host_port, patroni_published_address};
use crate::{Role, Topology};
use std::fmt::Write;

/// The sidecar's configuration. It needs no health checks, because the short connect timeout detects a dead
/// member on every request.
pub fn config(topology: &Topology) -> String {
    let mut text = format!(
        "# {HEADER}
global
    maxconn {all}
    nbthread 1

defaults
    mode tcp
    maxconn {RELAY_CONNECTIONS_MAX}
    timeout connect 200ms
    timeout client 10s
    timeout server 10s
    retries 0
",
        all = RELAY_CONNECTIONS_MAX * topology.hosts_with(Role::Postgres).count(),
    );
    for host in topology.hosts_with(Role::Postgres) {
        let _ = write!(
            text,
            "
listen patroni-{name}
    bind {published}
    server {name} {address}
",
            name = host.name,
            published = patroni_published_address(topology, host),
            address = host_port(host, topology.ports.patroni),
        );
    }
    text
}
