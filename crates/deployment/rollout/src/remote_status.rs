//! Determines the health of any cluster over the network, using only its topology and secrets.
//!
//! This module must not need a login on any host.

use crate::health_check::{HealthChecker, REQUEST_TIMEOUT};
use crate::{ClusterError, FirewallState};
use connect::Tls;
use serde::Serialize;
use serde_json::Value;
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};
use topology::{Durability, DurabilityMode, Host, HostName, ProcessKind, Role, Topology};

/// How long a change waits for an unhealthy cluster before it refuses to start.
const UNHEALTHY_GRACE: Duration = Duration::from_secs(15);

/// A standby that lags further is unhealthy, because a failover would wait for it.
pub const LAG_BYTES_MAX: u64 = 64 << 20;

/// A snapshot of a cluster's health, taken over the network.
#[derive(Clone, Debug, Serialize)]
pub struct RemoteStatus {
    /// The cluster's name.
    pub name: String,
    pub healthy: bool,
    /// One sentence per problem.
    pub problems: Vec<String>,
    /// Checks that could not run, and unsupported versions. These do not make the cluster unhealthy.
    pub warnings: Vec<String>,
    /// The host of the writer node of shard 0; `None` unless there is exactly one.
    pub writer: Option<HostName>,
    /// The host of the PostgreSQL primary; `None` unless there is exactly one.
    pub primary: Option<HostName>,
    pub hosts: Vec<RemoteHostStatus>,
}

impl RemoteStatus {
    /// The hosts of the primary and of every shard's writer.
    pub(crate) fn leaders(&self) -> Vec<Option<HostName>> {
        let leaders = self.hosts.iter().filter(|it| it.writes || it.is_primary);
        leaders.map(|it| Some(it.name.clone())).collect()
    }
}

#[derive(Clone, Debug, Serialize)]
pub struct RemoteHostStatus {
    pub name: HostName,
    pub address: String,
    pub processes: Vec<RemoteProcessStatus>,
    /// Set by [`crate::check_firewalls`] if the topology has `[network]`.
    pub firewall: Option<FirewallState>,
    #[serde(skip)]
    writes: bool,
    #[serde(skip)]
    is_primary: bool,
    /// The failure that the node's deep health check reports, if any.
    #[serde(skip)]
    below: Option<String>,
}

#[derive(Clone, Debug, Serialize)]
pub struct RemoteProcessStatus {
    pub process: ProcessKind,
    /// Whether the service is healthy; `None` if it has no health check.
    pub serves: Option<bool>,
}

/// Checks all services concurrently. The check of an unresponsive service times out after [`REQUEST_TIMEOUT`].
///
/// # Errors
/// The certificates in the secrets directory cannot be used.
pub fn observe_remote(topology: &Topology, secrets_dir: &Path) -> Result<RemoteStatus, ClusterError> {
    observe_requiring(topology, secrets_dir, &|_| true)
}

/// Like [`observe_remote`], but a host that is not required may be down.
pub(crate) fn observe_requiring(
    topology: &Topology,
    secrets_dir: &Path,
    is_required: &dyn Fn(&Host) -> bool,
) -> Result<RemoteStatus, ClusterError> {
    let shards = topology.shards();
    let mut status = observe_shard(&shards[0], secrets_dir, is_required)?;
    for shard in &shards[1..] {
        let (added, number) = (observe_shard(shard, secrets_dir, is_required)?, shard.own_shard());
        status.problems.extend(
            added
                .problems
                .iter()
                .map(|problem| format!("shard {number}: {problem}")),
        );
        status.hosts.extend(added.hosts);
        status.healthy &= added.healthy;
    }
    status
        .hosts
        .sort_by_key(|it| topology.hosts.iter().position(|host| host.name == it.name));
    Ok(status)
}

fn observe_shard(
    topology: &Topology,
    secrets_dir: &Path,
    is_required: &dyn Fn(&Host) -> bool,
) -> Result<RemoteStatus, ClusterError> {
    let (checker, tls) = HealthChecker::open(topology, secrets_dir)?;
    let hosts: Vec<RemoteHostStatus> = thread::scope(|scope| {
        let checks = topology
            .hosts
            .iter()
            .map(|host| scope.spawn(|| check_host(&checker, host, &tls)));
        let checks: Vec<_> = checks.collect();
        let checks = checks.into_iter();
        checks
            .map(|host| host.join().expect("a health check does not panic"))
            .collect()
    });
    let non_autoscaled_hosts = topology.hosts.iter().zip(&hosts);
    let non_autoscaled_hosts =
        non_autoscaled_hosts.filter(|(host, _)| is_required(host) && !topology.is_autoscaled(host));
    let mut problems: Vec<String> = non_autoscaled_hosts
        .flat_map(|(_, status)| host_problems(status))
        .collect();
    let writer = topology.nodes.then(|| {
        let messages = ["the ledger has no writer", "the ledger has several writers"];
        exactly_one(&hosts, |host| host.writes, messages, &mut problems)
    });
    let has_postgres = topology.hosts_with(Role::Postgres).next().is_some();
    let primary = has_postgres.then(|| {
        let messages = ["PostgreSQL has no primary", "PostgreSQL has several primaries"];
        exactly_one(&hosts, |host| host.is_primary, messages, &mut problems)
    });
    let (writer, primary) = (writer.flatten(), primary.flatten());
    if let Some(primary) = &primary
        && let Ok(host) = topology.host(primary)
    {
        problems.extend(standby_problems(&checker, host, &tls));
    }
    for virtual_ip in topology.sites().iter().filter_map(|site| site.virtual_ip) {
        let address = SocketAddr::new(virtual_ip.address, topology.ports.balancer_api);
        if TcpStream::connect_timeout(&address, REQUEST_TIMEOUT).is_err() {
            problems.push(format!("the virtual IP {address} is not accepting connections"));
        }
    }
    Ok(RemoteStatus {
        name: topology.name.clone(),
        healthy: problems.is_empty(),
        problems,
        warnings: Vec::new(),
        writer,
        primary,
        hosts,
    })
}

/// The status of a cluster that is about to be changed. Fails if it stays unhealthy; a busy host may miss one check.
pub(crate) fn require_healthy(topology: &Topology, secrets_dir: &Path) -> Result<RemoteStatus, ClusterError> {
    poll_until_healthy(topology, secrets_dir, UNHEALTHY_GRACE).map_err(|error| match error {
        ClusterError::Timeout { problems, .. } => ClusterError::Refused(format!(
            "nothing was changed because the cluster is unhealthy: {problems}"
        )),
        error => error,
    })
}

/// Polls until the cluster is healthy.
///
/// # Errors
/// The cluster is still unhealthy after the timeout.
pub fn wait_until_healthy(
    topology: &Topology,
    secrets_dir: &Path,
    timeout: Duration,
) -> Result<(), ClusterError> {
    poll_until_healthy(topology, secrets_dir, timeout).map(drop)
}

fn poll_until_healthy(
    topology: &Topology,
    secrets_dir: &Path,
    timeout: Duration,
) -> Result<RemoteStatus, ClusterError> {
    let started = Instant::now();
    loop {
        let status = observe_remote(topology, secrets_dir)?;
        if status.healthy {
            return Ok(status);
        }
        if started.elapsed() > timeout {
            return Err(ClusterError::Timeout {
                seconds: timeout.as_secs(),
                problems: status.problems.join("; "),
            });
        }
        thread::sleep(Duration::from_millis(200));
    }
}

/// Polls until the primary's standbys stream and acknowledge commits, or until the timeout.
///
/// # Errors
/// The certificates in the secrets directory cannot be used.
pub fn wait_for_standbys(
    topology: &Topology,
    secrets_dir: &Path,
    timeout: Duration,
) -> Result<(), ClusterError> {
    let ((checker, tls), started) = (HealthChecker::open(topology, secrets_dir)?, Instant::now());
    let is_ready_primary = |host: &Host| {
        checker.responds_ok(host, topology.ports.patroni, "/primary", &tls)
            && standby_problems(&checker, host, &tls).is_empty()
    };
    while topology.postgres.is_none()
        && !topology.hosts_with(Role::Postgres).any(is_ready_primary)
        && started.elapsed() < timeout
    {
        thread::sleep(Duration::from_millis(200));
    }
    Ok(())
}

/// A host whose node is a writer, in any shard or region.
///
/// # Errors
/// The certificates in the secrets directory cannot be used.
pub fn find_writer(topology: &Topology, secrets_dir: &Path) -> Result<Option<HostName>, ClusterError> {
    let status = observe_remote(topology, secrets_dir)?;
    Ok(status.hosts.into_iter().find(|it| it.writes).map(|it| it.name))
}

fn check_host(checker: &HealthChecker<'_>, host: &Host, tls: &Tls) -> RemoteHostStatus {
    let ports = &checker.topology.ports;
    let kinds = checker.topology.processes(host);
    let runs = |kind| kinds.contains(&kind);
    thread::scope(|scope| {
        let checks = kinds
            .iter()
            .map(|kind| (*kind, scope.spawn(|| checker.is_healthy(host, *kind, tls))));
        let checks: Vec<_> = checks.collect();
        let is_writer = scope.spawn(|| runs(ProcessKind::Node) && checker.is_writer(host, tls));
        let is_primary = scope.spawn(|| {
            runs(ProcessKind::Patroni) && checker.responds_ok(host, ports.patroni, "/primary", tls)
        });
        let deep_health = scope.spawn(|| {
            runs(ProcessKind::Node)
                .then(|| checker.endpoint(host, ports.node, tls).deep_health_failure())
                .flatten()
        });
        let processes = checks.into_iter().map(|(process, serves)| RemoteProcessStatus {
            process,
            serves: serves.join().expect("a health check does not panic"),
        });
        RemoteHostStatus {
            name: host.name.clone(),
            address: host.address.to_string(),
            processes: processes.collect(),
            firewall: None,
            writes: is_writer.join().expect("a health check does not panic"),
            is_primary: is_primary.join().expect("a health check does not panic"),
            below: deep_health.join().expect("a health check does not panic"),
        }
    })
}

fn host_problems(host: &RemoteHostStatus) -> Vec<String> {
    let name = &host.name;
    let checked = host.processes.iter().filter(|process| process.serves.is_some());
    let failing: Vec<_> = checked
        .clone()
        .filter(|process| process.serves == Some(false))
        .collect();
    if !failing.is_empty() && failing.len() == checked.count() {
        return vec![format!("{name}: no service is responding at {}", host.address)];
    }
    let failing = failing
        .iter()
        .map(|failing| format!("{name}: {} is not serving", failing.process));
    let deep_health = host
        .below
        .iter()
        .map(|failure| format!("{name}: the node's health check failed: {failure}"));
    failing.chain(deep_health).collect()
}

/// The only host that matches the predicate. Records a problem if none or several do.
fn exactly_one(
    hosts: &[RemoteHostStatus],
    predicate: impl Fn(&RemoteHostStatus) -> bool,
    [none_message, several_message]: [&str; 2],
    problems: &mut Vec<String>,
) -> Option<HostName> {
    let found: Vec<&HostName> = hosts
        .iter()
        .filter(|host| predicate(host))
        .map(|host| &host.name)
        .collect();
    match &found[..] {
        [one] => return Some((*one).clone()),
        [] => problems.push(none_message.to_owned()),
        all => {
            let names: Vec<String> = all.iter().map(ToString::to_string).collect();
            problems.push(format!("{several_message}: {}", names.join(", ")));
        }
    }
    None
}

/// Problems with the standbys, according to the primary's Patroni.
fn standby_problems(checker: &HealthChecker<'_>, primary: &Host, tls: &Tls) -> Vec<String> {
    let endpoint = checker.endpoint(primary, checker.topology.ports.patroni, tls);
    let Some(cluster) = endpoint.probe_json("/cluster") else {
        return vec![format!(
            "{}: Patroni did not report the state of the standbys",
            primary.name
        )];
    };
    replication_problems(&cluster, &checker.topology.durability)
}

fn replication_problems(cluster: &Value, durability: &Durability) -> Vec<String> {
    let mut problems = Vec::new();
    if cluster["pause"] == true {
        problems.push("Patroni is paused: there will be no failover if the primary is lost".to_owned());
    }
    let members = cluster["members"].as_array().into_iter().flatten();
    let standbys: Vec<&Value> = members.filter(|member| member["role"] != "leader").collect();
    for standby in &standbys {
        let name = standby["name"].as_str().unwrap_or("a standby");
        let excess_lag_bytes = standby["lag"].as_u64().filter(|lag| *lag > LAG_BYTES_MAX);
        if standby["state"] != "streaming" {
            problems.push(format!("{name}: PostgreSQL is not streaming"));
        } else if let Some(excess_lag_bytes) = excess_lag_bytes {
            problems.push(format!(
                "{name}: PostgreSQL is {} MiB behind",
                excess_lag_bytes >> 20
            ));
        }
    }
    let acknowledges_commits = |standby: &&&Value| {
        let role = standby["role"].as_str().unwrap_or_default();
        matches!(role, "quorum_standby" | "sync_standby") && standby["state"] == "streaming"
    };
    let (copies, required_copies) = (
        standbys.iter().filter(acknowledges_commits).count(),
        durability.copies as usize,
    );
    if durability.mode == DurabilityMode::Quorum && copies < required_copies {
        problems.push(format!(
            "{copies} of {required_copies} standbys acknowledge commits, so writes are blocked"
        ));
    }
    problems
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn member(name: &str, role: &str, state: &str, lag: u64) -> Value {
        json!({ "name": name, "role": role, "state": state, "lag": lag })
    }

    #[test]
    fn stopped_and_lagging_standbys_are_reported() {
        let leader = json!({ "name": "h1", "role": "leader", "state": "running" });
        let healthy = json!({ "members": [leader, member("h2", "quorum_standby", "streaming", 0)] });
        assert!(replication_problems(&healthy, &Durability::default()).is_empty());
        let (stopped, behind) = (
            member("h2", "quorum_standby", "stopped", 0),
            member("h3", "replica", "streaming", 200 << 20),
        );
        let unhealthy = json!({ "pause": true, "members": [leader, stopped, behind] });
        let problems = replication_problems(&unhealthy, &Durability::default()).join("\n");
        for part in [
            "paused",
            "h2: PostgreSQL is not streaming",
            "h3: PostgreSQL is 200 MiB behind",
            "0 of 1 standbys",
        ] {
            assert!(problems.contains(part), "{part}: {problems}");
        }
    }

    #[test]
    fn unreachable_host_is_one_problem_and_a_failed_service_is_named() {
        let host = |serves: [bool; 2]| RemoteHostStatus {
            name: HostName("h2".to_owned()),
            address: "127.0.0.2".to_owned(),
            processes: [ProcessKind::Etcd, ProcessKind::Node]
                .into_iter()
                .zip(serves)
                .map(|(process, serves)| RemoteProcessStatus {
                    process,
                    serves: Some(serves),
                })
                .chain([RemoteProcessStatus {
                    process: ProcessKind::Maintenance,
                    serves: None,
                }])
                .collect(),
            firewall: None,
            writes: false,
            is_primary: false,
            below: None,
        };
        assert!(host_problems(&host([true, true])).is_empty());
        assert_eq!(host_problems(&host([true, false])), ["h2: node is not serving"]);
        assert_eq!(
            host_problems(&host([false, false])),
            ["h2: no service is responding at 127.0.0.2"]
        );
    }
}
