//! Collects the active problems of a cluster's nodes. They hold up no rolling change, which may be their remedy.

use crate::health_check::{HealthChecker, REQUEST_TIMEOUT};
use crate::http::get;
use api_types::problems::{ActiveProblem, ActiveProblems};
use std::path::Path;
use topology::{Host, HostName, ProcessKind, Topology};

/// Inactive rules, a missing recovery bundle and a missing key store.
const SETUP_STEPS: [&str; 3] = ["NOD-0055", "NOD-0058", "NOD-0060"];

/// What the nodes add to a cluster's status.
#[derive(Debug, Default)]
pub struct NodeFindings {
    pub problems: Vec<String>,
    /// Steps that the operator takes once the cluster is healthy. Waiting for health must not wait for them.
    pub warnings: Vec<String>,
}

impl NodeFindings {
    #[must_use]
    pub fn new(active: &[(HostName, ActiveProblem)]) -> Self {
        let mut findings = Self::default();
        for (host, problem) in active {
            let list = match SETUP_STEPS.contains(&problem.code.as_str()) {
                true => &mut findings.warnings,
                false => &mut findings.problems,
            };
            list.push(format!("{host}: {problem}"));
        }
        findings
    }
}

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_step_that_follows_the_setup_is_a_warning_and_a_fault_is_a_problem() {
        let active = ["NOD-0055", "NOD-0056", "NOD-0058", "NOD-0060"].map(|code| {
            let problem = ActiveProblem {
                code: code.to_owned(),
                title: "title".to_owned(),
                cause: "cause".to_owned(),
                remedy: "Remedy.".to_owned(),
            };
            (HostName("h1".to_owned()), problem)
        });
        let findings = NodeFindings::new(&active);
        assert_eq!(findings.problems, ["h1: NOD-0056: title: cause. Remedy."]);
        assert_eq!(findings.warnings.len(), 3);
    }
}
