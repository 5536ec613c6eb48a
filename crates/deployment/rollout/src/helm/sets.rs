//! A snapshot of a cluster's StatefulSets and pods: what is unhealthy, and which pod to replace next.
//! Performs no I/O.

use crate::plan::leader_last;
use serde_json::Value;
use std::collections::BTreeMap;
use topology::HostName;

/// The replacement order. Monitors and readers go first, because losing one costs least. PostgreSQL follows all its
/// clients: replacing a server ends their sessions, and with an old password they could not reconnect.
const REPLACEMENT_ORDER: [&str; 8] = [
    "monitor",
    "pooler",
    "reader",
    "node",
    "projection",
    "postgres",
    "etcd",
    "global-etcd",
];

pub struct StatefulSets(Vec<StatefulSet>);

struct StatefulSet {
    name: String,
    /// Whether the controller has observed the latest generation.
    is_observed: bool,
    desired_replicas: usize,
    pods: Vec<Pod>,
}

pub struct Pod {
    pub name: String,
    pub uid: String,
    pub is_ready: bool,
    /// What the container that installs the pod's files reported, once it has run: their digest, or an error.
    installed_files: Option<String>,
    /// Whether the pod matches its set's current revision.
    is_current: bool,
    /// The reason that Kubernetes gives for the pod not being ready.
    not_ready_reason: Option<String>,
}

impl StatefulSets {
    /// Parses sets and pods in any order. Pods of a job are ignored.
    pub fn parse(objects: &[Value]) -> Self {
        let of_kind = |kind: &'static str| objects.iter().filter(move |object| object["kind"] == kind);
        let mut sets: Vec<&Value> = of_kind("StatefulSet").collect();
        sets.sort_by_key(|set| REPLACEMENT_ORDER.iter().position(|role| component(set) == role));
        let parse_set = |set: &Value| {
            let pods = of_kind("Pod").filter(|pod| component(pod) == component(set));
            StatefulSet {
                name: object_name(set),
                is_observed: set["status"]["observedGeneration"] == set["metadata"]["generation"],
                desired_replicas: set["spec"]["replicas"].as_u64().unwrap_or(0) as usize,
                pods: pods.map(|pod| Pod::parse(pod, set)).collect(),
            }
        };
        Self(sets.into_iter().map(parse_set).collect())
    }

    /// Also treats a pod as outdated if it has installed other files than those with the digest for its name.
    pub fn expecting_files(mut self, digests: &BTreeMap<String, String>) -> Self {
        for pod in self.0.iter_mut().flat_map(|set| &mut set.pods) {
            let digests = pod.installed_files.as_ref().zip(digests.get(&pod.name));
            pod.is_current &= digests.is_none_or(|(installed, expected)| installed == expected);
        }
        self
    }

    /// The pods that are to be replaced.
    pub fn outdated(&self) -> impl Iterator<Item = &Pod> {
        self.0.iter().flat_map(StatefulSet::outdated)
    }

    /// The next pod to replace. The writer and the primary go last in their sets, so each fails over only
    /// once.
    pub fn next_to_replace(&self, leaders: &[Option<HostName>]) -> Option<&Pod> {
        let is_leader = |pod: &&Pod| leaders.iter().flatten().any(|host| host.0 == pod.name);
        (self.0.iter()).find_map(|set| leader_last(set.outdated(), is_leader).first().copied())
    }

    /// One message for each set whose change the controller has not observed yet, so that its outdated pods
    /// are unknown.
    pub fn unobserved_changes(&self) -> Vec<String> {
        let unobserved = self.0.iter().filter(|set| !set.is_observed);
        let messages =
            unobserved.map(|set| format!("Kubernetes has not processed the change to {} yet", set.name));
        messages.collect()
    }

    /// One sentence for each reason why no further pod may be replaced now.
    pub fn problems(&self) -> Vec<String> {
        let mut problems = self.unobserved_changes();
        for set in &self.0 {
            if set.pods.len() != set.desired_replicas {
                problems.push(format!(
                    "{} has {} of {} pods",
                    set.name,
                    set.pods.len(),
                    set.desired_replicas
                ));
            }
            for pod in set.pods.iter().filter(|pod| !pod.is_ready) {
                let reason = pod.not_ready_reason.as_ref().map(|reason| format!(" ({reason})"));
                problems.push(format!("{} is not ready{}", pod.name, reason.unwrap_or_default()));
            }
        }
        problems
    }
}

impl StatefulSet {
    fn outdated(&self) -> impl Iterator<Item = &Pod> {
        self.pods.iter().filter(|pod| !pod.is_current)
    }
}

impl Pod {
    fn parse(pod: &Value, set: &Value) -> Self {
        let (metadata, status) = (&pod["metadata"], &pod["status"]);
        let status_items = |name: &str| status[name].as_array().into_iter().flatten();
        let is_ready = status_items("conditions").any(|it| it["type"] == "Ready" && it["status"] == "True");
        let mut containers = status_items("initContainerStatuses").chain(status_items("containerStatuses"));
        let waiting_reason = containers.find_map(|it| it["state"]["waiting"]["reason"].as_str());
        let reason =
            waiting_reason.or_else(|| status_items("conditions").find_map(|it| it["reason"].as_str()));
        let installer = status_items("initContainerStatuses").find(|it| it["name"] == "place");
        let exit = ["state", "lastState"]
            .into_iter()
            .find_map(|it| installer?[it].get("terminated"));
        Self {
            name: object_name(pod),
            uid: metadata["uid"].as_str().unwrap_or_default().to_owned(),
            installed_files: exit.map(|it| it["message"].as_str().unwrap_or_default().to_owned()),
            // A terminating pod still reports that it is ready.
            is_ready: is_ready && metadata["deletionTimestamp"].is_null(),
            is_current: metadata["labels"]["controller-revision-hash"] == set["status"]["updateRevision"],
            not_ready_reason: reason.map(str::to_owned),
        }
    }
}

fn object_name(object: &Value) -> String {
    object["metadata"]["name"].as_str().unwrap_or_default().to_owned()
}

fn component(object: &Value) -> &Value {
    &object["metadata"]["labels"]["app.kubernetes.io/component"]
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    /// A changed set whose pods still have the previous revision.
    fn set_with_outdated_pods(role: &str, pods: usize) -> Vec<Value> {
        let labels = json!({ "app.kubernetes.io/component": role, "controller-revision-hash": "before" });
        let pod = |number| {
            json!({
                "kind": "Pod",
                "metadata": { "name": format!("{role}-{number}"), "labels": labels },
                "status": { "conditions": [{ "type": "Ready", "status": "True" }] },
            })
        };
        let set = json!({
            "kind": "StatefulSet",
            "metadata": { "name": role, "labels": labels, "generation": 2 },
            "spec": { "replicas": pods },
            "status": { "observedGeneration": 2, "updateRevision": "after" },
        });
        (0..pods).map(pod).chain([set]).collect()
    }

    #[test]
    fn clients_are_replaced_before_postgresql_and_writer_and_primary_last_in_their_sets() {
        let mut objects = [("etcd", 1), ("postgres", 2), ("node", 3), ("reader", 1)]
            .map(|(role, pods)| set_with_outdated_pods(role, pods))
            .concat();
        let leaders = ["node-0", "postgres-0"].map(|name| Some(HostName(name.to_owned())));
        let mut order = Vec::new();
        while let Some(next) = StatefulSets::parse(&objects).next_to_replace(&leaders) {
            let pod = objects
                .iter_mut()
                .find(|pod| object_name(pod) == next.name)
                .unwrap();
            pod["metadata"]["labels"]["controller-revision-hash"] = "after".into();
            order.push(next.name.clone());
        }
        assert_eq!(
            order.join(" "),
            "reader-0 node-1 node-2 node-0 postgres-1 postgres-0 etcd-0"
        );
    }

    #[test]
    fn pod_that_installed_other_files_or_failed_to_is_outdated() {
        let mut objects = set_with_outdated_pods("node", 4);
        objects[4]["status"]["updateRevision"] = "before".into();
        let installers = [
            json!({ "state": { "terminated": { "message": "new" } } }),
            json!({ "state": { "terminated": { "message": "old" } } }),
            json!({ "state": { "waiting": {} }, "lastState": { "terminated": { "exitCode": 1 } } }),
            json!({ "state": { "waiting": {} } }),
        ];
        for (pod, installer) in objects.iter_mut().zip(installers) {
            pod["status"]["initContainerStatuses"] = json!([installer]);
            pod["status"]["initContainerStatuses"][0]["name"] = "place".into();
        }
        let digests = (0..4).map(|number| (format!("node-{number}"), "new".to_owned()));
        let sets = StatefulSets::parse(&objects).expecting_files(&digests.collect());
        assert!(sets.outdated().map(|pod| &pod.name).eq(["node-1", "node-2"]));
    }

    #[test]
    fn no_pod_is_replaced_while_another_is_missing_terminating_or_not_starting() {
        let mut objects = set_with_outdated_pods("node", 3);
        assert!(StatefulSets::parse(&objects).problems().is_empty());
        objects[0]["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z".into();
        objects[1]["status"] =
            json!({ "initContainerStatuses": [{ "state": { "waiting": { "reason": "ErrImagePull" } } }] });
        objects[3]["metadata"]["generation"] = 3.into();
        objects.remove(2);
        let expected = [
            "Kubernetes has not processed the change to node yet",
            "node has 2 of 3 pods",
            "node-0 is not ready",
            "node-1 is not ready (ErrImagePull)",
        ];
        assert_eq!(StatefulSets::parse(&objects).problems(), expected);
    }
}
