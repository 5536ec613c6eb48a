//! Replaces a cluster's outdated pods one at a time.

use super::Job;
use crate::ClusterError;
use crate::apply::ProgressCallback;
use crate::helm::api::PODS;
use crate::helm::sets::{Pod, StatefulSets};
use crate::polling::poll_until;
use crate::remote_status::RemoteStatus;
use std::collections::BTreeMap;

/// A new pod may get its files from the kubelet's cache once more, but not forever.
const REPLACEMENTS_PER_POD_MAX: u32 = 3;

impl Job<'_> {
    /// The outer error is retried. The inner one ends the rollout at once: another release has taken over, and its job
    /// waits for this one.
    fn list_sets(&self) -> Result<Result<StatefulSets, ClusterError>, ClusterError> {
        let pods = self.api.list(PODS)?;
        let sets = self.own_sets()?.map_err(ClusterError::Refused);
        Ok(sets.map(|sets| StatefulSets::parse(&[sets, pods].concat()).expecting_files(&self.digests)))
    }

    pub(super) fn remove(&self, pod: &Pod) -> Result<(), ClusterError> {
        self.api.evict(&pod.name, &pod.uid)
    }

    /// Polls the pods until `find_problems` returns none.
    pub(super) fn wait_for_pods(
        &self,
        find_problems: fn(&StatefulSets) -> Vec<String>,
    ) -> Result<StatefulSets, ClusterError> {
        poll_until(self.setup.timeout, || {
            let sets = self.list_sets()?;
            let problems = sets.as_ref().map(find_problems).unwrap_or_default();
            Ok(problems
                .is_empty()
                .then_some(sets)
                .ok_or_else(|| problems.join("; ")))
        })?
    }

    /// Such pods serve nothing, the others would wait for them, and this change may be what repairs them.
    pub(super) fn replace_unready_pods(&self, progress: ProgressCallback<'_>) -> Result<(), ClusterError> {
        let sets = self.wait_for_pods(StatefulSets::unobserved_changes)?;
        for pod in sets.outdated().filter(|pod| !pod.is_ready) {
            progress(&format!("replacing {}, which is not ready", pod.name));
            self.remove(pod)?;
        }
        Ok(())
    }

    /// Calls `replace` for each outdated pod once all are ready. The leaders that `observe` finds go last.
    pub(super) fn replace_in_turn(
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
