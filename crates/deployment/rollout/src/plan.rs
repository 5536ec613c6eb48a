//! Decides which services a rollout reloads or restarts, and in which order. Previews print these steps, and executors
//! run them.
//!
//! This module must do no I/O. Callers supply what they observe.

use std::path::{Path, PathBuf};
use topology::ProcessKind::{self, *};
use topology::ReloadAction::{self, Reload, Restart};
use topology::{Host, HostName, HostSelection, TlsMode, Topology, reload_action, rollout_order};

/// The services that run the Shanraq binary, in restart order. The shipper runs it to deliver lines.
const SHANRAQ_SERVICES: [ProcessKind; 7] = [
    Node,
    Projection,
    Maintenance,
    PgbouncerExporter,
    LogReader,
    Probe,
    Shipper,
];
/// Third-party services in restart order.
const THIRD_PARTY_SERVICES: [ProcessKind; 14] = [
    Etcd,
    GlobalEtcd,
    Patroni,
    Haproxy,
    Pgbouncer,
    Keepalived,
    Dns,
    NodeExporter,
    PostgresExporter,
    Alertmanager,
    PrometheusHistory,
    Prometheus,
    Shipper,
    Postgres,
];

/// Each host with its changed files.
pub type Changes<'a> = [(&'a Host, Vec<PathBuf>)];

/// The facts about a running cluster that a change of configuration depends on.
pub trait Observed {
    fn is_writer(&self, host: &Host) -> bool;
    /// Whether a service must restart even if its changed files do not call for that.
    fn needs_restart(&self, host: &Host, kind: ProcessKind) -> bool;
}

/// How one service picks up the changed `files` of its host.
pub struct Step<'a> {
    pub host: &'a Host,
    pub kind: ProcessKind,
    pub files: &'a [PathBuf],
    pub action: ReloadAction,
    /// The hosts on which the same service must be healthy first.
    pub peers: Vec<&'a Host>,
}

/// Puts the writer or the primary last, so that its role moves only once. The others keep their order.
pub fn leader_last<T>(members: impl Iterator<Item = T>, is_leader: impl Fn(&T) -> bool) -> Vec<T> {
    let mut members: Vec<T> = members.collect();
    members.sort_by_cached_key(is_leader);
    members
}

/// The order in which machines get a new binary or new packages.
pub fn machines<'a>(topology: &'a Topology, leader: Option<&HostName>) -> Vec<&'a Host> {
    leader_last(topology.machines(), |host| Some(&host.name) == leader)
}

pub fn changes_file(changes: &Changes<'_>, name: &str) -> bool {
    (changes.iter().flat_map(|(_, files)| files)).any(|file| file == Path::new(name))
}

/// The steps of a change of configuration. Each is planned only when it is asked for, because the steps before it may
/// move the writer. An executor must therefore not collect them.
pub fn configuration<'a>(
    topology: &'a Topology,
    changes: &'a Changes<'a>,
    observed: &'a dyn Observed,
) -> impl Iterator<Item = Step<'a>> {
    let hosts_of = move |kind| {
        let hosts = (changes.iter()).filter(|(host, _)| topology.processes(host).contains(&kind));
        leader_last(hosts, |(host, _)| kind == Node && observed.is_writer(host)).into_iter()
    };
    let stages = rollout_order(topology.tls.unwrap_or(TlsMode::Off));
    stages.into_iter().flat_map(move |(kind, selection)| {
        let (skipped, taken) = match selection {
            HostSelection::All => (0, usize::MAX),
            HostSelection::First => (0, 1),
            HostSelection::Others => (1, usize::MAX),
        };
        let hosts = hosts_of(kind).skip(skipped).take(taken);
        hosts.filter_map(move |(host, files)| {
            let action = match observed.needs_restart(host, kind) {
                true => Restart,
                false => files.iter().filter_map(|file| reload_action(kind, file)).max()?,
            };
            let is_in_site = |other: &Host| (&other.region, other.shard) == (&host.region, host.shard);
            let is_peer = |it: &&Host| it.name != host.name && (kind == GlobalEtcd || is_in_site(it));
            let peers = match action == Restart {
                true => hosts_of(kind).map(|(other, _)| *other).filter(is_peer).collect(),
                false => Vec::new(),
            };
            Some(Step {
                host,
                kind,
                files,
                action,
                peers,
            })
        })
    })
}

/// Whether a host's node steps down before it restarts with a new binary.
pub fn hands_over(topology: &Topology, is_writer: bool) -> bool {
    is_writer && topology.writer_candidates().count() > 1
}

/// The services of a host that a new binary restarts, in order.
pub fn binary_services(topology: &Topology, host: &Host) -> Vec<ProcessKind> {
    let is_on_host = |kind: &_| topology.processes(host).contains(kind);
    SHANRAQ_SERVICES.into_iter().filter(is_on_host).collect()
}

/// The services of a host that new packages may affect, in order.
pub fn package_services(topology: &Topology, host: &Host) -> Vec<ProcessKind> {
    let is_on_host = |kind: &_| topology.processes(host).contains(kind);
    THIRD_PARTY_SERVICES.into_iter().filter(is_on_host).collect()
}

/// How a service picks up its new package. On a reload, the new HAProxy process takes over the listeners.
pub fn package_action(kind: ProcessKind) -> ReloadAction {
    if kind == Haproxy { Reload } else { Restart }
}

#[cfg(test)]
mod tests;
