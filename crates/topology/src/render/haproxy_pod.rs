//! HAProxy beside PostgreSQL in a pod: the relays to the others' Patroni, and nothing else.
//!
//! A standby asks all members before it takes the primary's place, and waits 2 s for one that is silent. Kubernetes refuses for a pod only once it
//! knows that it is gone: a moment late where it was deleted, most of a minute where its machine was lost.

use super::HEADER;
use super::haproxy::RELAY_CONNECTIONS_MAX;
use crate::address::{at, patroni_published};
use crate::{Role, Topology};
use std::fmt::Write;

/// Each question finds out by itself whether somebody is there, so no check is needed.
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
            published = patroni_published(topology, host),
            address = at(host, topology.ports.patroni),
        );
    }
    text
}
