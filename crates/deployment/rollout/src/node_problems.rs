//! Collects the active problems of a cluster's nodes. They hold up no rolling change, which may be their remedy.

use crate::health_check::{HealthChecker, REQUEST_TIMEOUT};
use crate::http::get;
use api_types::problems::{ActiveProblem, ActiveProblems};
use std::path::Path;
use topology::{Host, HostName, ProcessKind, Topology};

/// Leaves out the nodes that cannot be asked, which the other checks report.
#[must_use]
pub fn node_problems(topology: &Topology, secrets_dir: &Path) -> Vec<(HostName, ActiveProblem)> {
    let Ok((checker, tls)) = HealthChecker::open(topology, secrets_dir) else {
        return Vec::new();
    };
    let ask = |host: &Host| {
        let response = get(
            &checker.endpoint(host, topology.ports.node, &tls),
            "/status",
            REQUEST_TIMEOUT,
        )
        .ok();
        let status: ActiveProblems = response
            .and_then(|it| serde_json::from_slice(&it.body).ok())
            .unwrap_or_default();
        Vec::from_iter(status.problems.into_iter().map(|it| (host.name.clone(), it)))
    };
    let hosts = topology
        .hosts
        .iter()
        .filter(|host| topology.processes(host).contains(&ProcessKind::Node));
    std::thread::scope(|scope| {
        let requests: Vec<_> = hosts.map(|host| scope.spawn(|| ask(host))).collect();
        requests
            .into_iter()
            .flat_map(|it| it.join().expect("a request does not panic"))
            .collect()
    })
}
