//! Replaces a cluster's outdated pods one at a time. `cluster apply` does so through `kubectl`, and the chart's job through the API.

use super::sets::{Pod, StatefulSets};
use crate::ClusterError;
use crate::apply::ProgressCallback;
use crate::remote_status::RemoteStatus;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// A new pod may get its files from the kubelet's cache once more, but not forever.
const REPLACEMENTS_PER_POD_MAX: u32 = 3;
/// Not shorter, because each poll starts a `kubectl` process and queries Kubernetes.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Retries until `attempt` yields a value instead of a reason to wait. Errors are retried too, because
/// Kubernetes may be briefly unavailable.
pub(crate) fn poll_until<T>(
    timeout: Duration,
    mut attempt: impl FnMut() -> Result<Result<T, String>, ClusterError>,
) -> Result<T, ClusterError> {
    let started = Instant::now();
    loop {
        match attempt().unwrap_or_else(|error| Err(error.to_string())) {
            Ok(found) => return Ok(found),
            Err(problems) if started.elapsed() > timeout => {
                let seconds = timeout.as_secs();
                return Err(ClusterError::Timeout { seconds, problems });
            }
            Err(_) => std::thread::sleep(POLL_INTERVAL),
        }
    }
}

/// Access to the pods of one cluster.
pub(crate) trait Pods {
    /// How long a wait may take.
    fn timeout(&self) -> Duration;

    /// The outer error is retried. The inner one ends the rollout at once.
    fn list_sets(&self) -> Result<Result<StatefulSets, ClusterError>, ClusterError>;

    fn remove(&self, pod: &Pod) -> Result<(), ClusterError>;

    /// Polls the pods until `find_problems` returns none.
    fn wait_for_pods(
        &self,
        find_problems: fn(&StatefulSets) -> Vec<String>,
    ) -> Result<StatefulSets, ClusterError> {
        poll_until(self.timeout(), || {
            let sets = self.list_sets()?;
            let problems = sets.as_ref().map(find_problems).unwrap_or_default();
            Ok(problems
                .is_empty()
                .then_some(sets)
                .ok_or_else(|| problems.join("; ")))
        })?
    }

    /// Such pods serve nothing, the others would wait for them, and this change may be what repairs them.
    fn replace_unready_pods(&self, progress: ProgressCallback<'_>) -> Result<(), ClusterError> {
        let sets = self.wait_for_pods(StatefulSets::unobserved_changes)?;
        for pod in sets.outdated().filter(|pod| !pod.is_ready) {
            progress(&format!("replacing {}, which is not ready", pod.name));
            self.remove(pod)?;
        }
        Ok(())
    }

    /// Calls `replace` for each outdated pod once all are ready. The leaders that `observe` finds go last.
    fn replace_in_turn(
        &self,
        observe: impl Fn() -> Result<Option<RemoteStatus>, ClusterError>,
        mut replace: impl FnMut(&Pod, Option<RemoteStatus>) -> Result<(), ClusterError>,
    ) -> Result<(), ClusterError> {
        let mut replacements = BTreeMap::<String, u32>::new();
        loop {
            let sets = self.wait_for_pods(StatefulSets::problems)?;
            let status = observe()?;
            let leaders = status.as_ref().map(RemoteStatus::leaders).unwrap_or_default();
            let Some(pod) = sets.next_to_replace(&leaders) else {
                return Ok(());
            };
            let count = replacements.entry(pod.name.clone()).or_default();
            *count += 1;
            if *count > REPLACEMENTS_PER_POD_MAX {
                return Err(ClusterError::Refused(format!(
                    "{} keeps starting with outdated files",
                    pod.name
                )));
            }
            replace(pod, status)?;
        }
    }
}
