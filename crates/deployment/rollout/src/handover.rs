//! Performs a planned switchover of the writer.

use crate::health_check::HealthChecker;
use crate::{ClusterError, http};
use connect::Tls;
use std::path::Path;
use std::time::{Duration, Instant};
use topology::{HostName, Role, Topology};

/// The writer finishes its requests in flight before it steps down.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(30);
/// A newly elected node catches up with the journal before it writes.
const TAKEOVER_TIMEOUT: Duration = Duration::from_secs(30);
const REQUEST_TIMEOUT: Duration = Duration::from_millis(500);

/// The result of a writer switchover.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Handover {
    /// The previous writer.
    pub from: HostName,
    /// The new writer.
    pub to: HostName,
    /// The time from the request until another node was seen to be the writer.
    pub duration: Duration,
}

/// Makes the writer step down in favour of the node on `to`, or of whichever node is elected. Works for any
/// cluster.
///
/// # Errors
/// There is no writer, the host is unknown or already the writer, the writer rejects the request, or no node
/// takes over in time.
pub fn hand_over(
    topology: &Topology,
    secrets_dir: &Path,
    to: Option<&HostName>,
) -> Result<Handover, ClusterError> {
    let (checker, tls) = HealthChecker::open(topology, secrets_dir)?;
    if let Some(to) = to {
        topology.host(to)?;
    }
    let Some(from) = find_writer(&checker, &tls) else {
        return Err(ClusterError::Refused(
            "the ledger currently has no writer".to_owned(),
        ));
    };
    if to == Some(&from) {
        return Err(ClusterError::Refused(format!("{from} is already the writer")));
    }
    let endpoint = checker.endpoint(topology.host(&from)?, topology.ports.node, &tls);
    let path = match to {
        Some(to) => format!("/cluster/handover?to={to}"),
        None => "/cluster/handover".to_owned(),
    };
    let started = Instant::now();
    let response = http::post(&endpoint, &path, "", DRAIN_TIMEOUT)?;
    if response.status != 200 {
        return Err(ClusterError::Endpoint {
            endpoint: format!("the node on {from}"),
            problem: String::from_utf8_lossy(&response.body).into_owned(),
        });
    }
    loop {
        match find_writer(&checker, &tls) {
            Some(to) if to != from => {
                let duration = started.elapsed();
                return Ok(Handover { from, to, duration });
            }
            _ if started.elapsed() > TAKEOVER_TIMEOUT => {
                return Err(ClusterError::Timeout {
                    seconds: TAKEOVER_TIMEOUT.as_secs(),
                    problems: format!("{from} stepped down, but no other node became the writer"),
                });
            }
            _ => std::thread::sleep(Duration::from_millis(20)),
        }
    }
}

/// The host whose node reports being the writer, if there is exactly one.
fn find_writer(checker: &HealthChecker<'_>, tls: &Tls) -> Option<HostName> {
    let topology = checker.topology;
    let nodes = topology.hosts_with(Role::Node).filter(|_| topology.nodes);
    let mut writers = nodes.filter(|host| {
        let endpoint = checker.endpoint(host, topology.ports.node, tls);
        http::get(&endpoint, "/readyz?role=writer", REQUEST_TIMEOUT)
            .is_ok_and(|response| response.status == 200)
    });
    let found = writers.next()?;
    writers.next().is_none().then(|| found.name.clone())
}
