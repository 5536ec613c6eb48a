//! Pauses the ScaledObjects that remain when a tool that does not prune turns autoscaling off.

use super::Job;
use crate::ClusterError;
use crate::helm::api::{SCALED_OBJECTS, STATEFUL_SETS};
use crate::helm::objects::name_of;
use crate::polling::poll_until;
use serde_json::Value;

const PAUSED_REPLICAS: &str = "autoscaling.keda.sh/paused-replicas";
/// Tells the job's pause from an operator's.
const PAUSED_BY_JOB: &str = "shanraq/paused";

impl Job<'_> {
    pub(super) fn pause_or_resume_autoscaling(&self) -> Result<(), ClusterError> {
        let is_off = self
            .topology
            .kubernetes
            .as_ref()
            .is_none_or(|it| it.reads_per_node.is_none());
        let sets = self.api.list(STATEFUL_SETS)?;
        for name in sets.iter().map(name_of).filter(|name| name.contains("reader")) {
            let pods = self
                .topology
                .hosts
                .iter()
                .filter_map(|host| host.name.0.rsplit_once('-'));
            let replicas = pods.filter(|(set, _)| *set == name).count();
            // Helm may be deleting the object, and with it the job's role for it.
            poll_until(self.setup.timeout, || {
                if self.api.is_visible(SCALED_OBJECTS, name)? {
                    self.api.modify(SCALED_OBJECTS, name, |object| {
                        set_pause(object, is_off.then_some(replicas));
                        Ok(())
                    })?;
                }
                Ok(Ok(()))
            })?;
        }
        Ok(())
    }
}

fn set_pause(object: &mut Value, replicas: Option<usize>) {
    if let Some(replicas) = replicas.filter(|_| !object.is_null()) {
        let annotations = &mut object["metadata"]["annotations"];
        annotations[PAUSED_REPLICAS] = replicas.to_string().into();
        annotations[PAUSED_BY_JOB] = "true".into();
    } else if let Some(Value::Object(annotations)) = object.pointer_mut("/metadata/annotations")
        && annotations.remove(PAUSED_BY_JOB).is_some()
    {
        annotations.remove(PAUSED_REPLICAS);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn job_ends_only_its_own_pause() {
        let mut object = json!({ "metadata": { "annotations": { PAUSED_REPLICAS: "7" } } });
        for (replicas, expected) in [(None, Some("7")), (Some(2), Some("2")), (None, None)] {
            set_pause(&mut object, replicas);
            assert_eq!(
                object["metadata"]["annotations"][PAUSED_REPLICAS].as_str(),
                expected
            );
        }
    }
}
