//! A cluster's desired or previously applied Kubernetes objects: which are applied in each phase, and how
//! rolling updates are paused. Performs no I/O.

use serde_json::{Value, json};
use std::path::Path;
use topology::{HostName, PASSWORDS_FILE, PodFiles, TopologyError, key_file_text, require_data_keys_kept};

/// The annotation in which `kubectl apply` records its input.
const LAST_APPLIED_ANNOTATION: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// A cluster's objects, with Secrets first.
pub struct Objects {
    items: Vec<Value>,
    /// False if an existing object has no record of how it was applied.
    is_complete: bool,
}

impl From<topology::KubernetesObjects> for Objects {
    fn from(objects: topology::KubernetesObjects) -> Self {
        Self {
            items: [objects.secrets, objects.workloads].concat(),
            is_complete: true,
        }
    }
}

impl Objects {
    /// Extracts the last applied configurations from live objects.
    pub fn from_last_applied(live_objects: &[Value]) -> Self {
        let last_applied = |object: &Value| {
            serde_json::from_str(object["metadata"]["annotations"][LAST_APPLIED_ANNOTATION].as_str()?).ok()
        };
        let all: Vec<Value> = live_objects.iter().filter_map(last_applied).collect();
        Self {
            is_complete: all.len() == live_objects.len(),
            items: all,
        }
    }

    pub fn is_complete(&self) -> bool {
        self.is_complete
    }

    /// Whether applying `others` would change nothing.
    pub fn includes(&self, others: &Self) -> bool {
        others.with_updates_resumed().iter().all(|other| {
            let own = self.find_matching(other);
            own.is_some_and(|own| ["spec", "data"].iter().all(|part| own[part] == other[part]))
        })
    }

    /// Drops the volume claims for a rollback, because volumes cannot shrink.
    pub fn without_claims(mut self) -> Self {
        self.items
            .retain(|object| object["kind"] != "PersistentVolumeClaim");
        self
    }

    /// All objects except the job, with rolling updates paused: pods change only when they are deleted.
    pub fn with_updates_paused(&self) -> Vec<Value> {
        let mut all = self.with_updates_resumed();
        for set in all.iter_mut().filter(|object| object["kind"] == "StatefulSet") {
            set["spec"]["updateStrategy"] = json!({ "type": "OnDelete", "rollingUpdate": null });
        }
        all
    }

    /// All objects except the job, with rolling updates resumed. Those of etcd and PostgreSQL always stay
    /// paused.
    pub fn with_updates_resumed(&self) -> Vec<Value> {
        let mut all = self.items.clone();
        all.retain(|object| object["kind"] != "Job");
        let is_etcd_or_postgres = |object: &Value| {
            let component = &object["metadata"]["labels"]["app.kubernetes.io/component"];
            component == "etcd" || component == "postgres"
        };
        let others = all.iter_mut().filter(|object| !is_etcd_or_postgres(object));
        for spec in others.filter_map(|object| object.get_mut("spec")?.as_object_mut()) {
            spec.remove("updateStrategy");
        }
        all
    }

    /// The names of the StatefulSets that `others` lacks.
    pub fn sets_missing_from(&self, others: &Self) -> Vec<&str> {
        let is_new =
            |object: &&Value| object["kind"] == "StatefulSet" && others.find_matching(object).is_none();
        let new = self.items.iter().filter(is_new);
        new.filter_map(|set| set["metadata"]["name"].as_str()).collect()
    }

    /// The name of the schema migration job.
    pub fn job_name(&self) -> Option<&str> {
        let job = self.items.iter().find(|object| object["kind"] == "Job")?;
        job["metadata"]["name"].as_str()
    }

    /// The schema migration job and its Secret.
    pub fn schema_objects(&self) -> Vec<Value> {
        let is_schema_object =
            |object: &&Value| object["metadata"]["labels"]["app.kubernetes.io/component"] == "schema";
        self.items.iter().filter(is_schema_object).cloned().collect()
    }

    /// The SQL that sets the role passwords, if the host is a PostgreSQL pod.
    pub fn passwords_sql(&self, host: &HostName) -> Option<String> {
        let mut files = self.pod_files(&host.0)?.files.into_iter();
        Some(files.find(|file| file.path == Path::new(PASSWORDS_FILE))?.text)
    }

    /// Whether the pods present in both have the same passwords.
    pub fn has_same_passwords(&self, others: &Self) -> bool {
        let secrets = self.items.iter().filter_map(|object| object["data"].as_object());
        secrets.flat_map(|data| data.keys()).all(|pod| {
            let passwords = |objects: &Self| {
                let mut files = objects.pod_files(pod)?.files;
                files.retain(|file| file.path.extension().is_some_and(|it| it == "password"));
                Some(files)
            };
            passwords(others).is_none_or(|theirs| Some(theirs) == passwords(self))
        })
    }

    /// Fails if applying `desired` would remove or replace a data key that a pod has.
    pub fn require_data_keys_kept(&self, desired: &Self) -> Result<(), TopologyError> {
        let secrets = self.items.iter().filter_map(|object| object["data"].as_object());
        for pod in secrets.flat_map(|data| data.keys()) {
            if let (Some(own), Some(desired)) = (self.pod_files(pod), desired.pod_files(pod)) {
                let deployed = key_file_text(&own.files).unwrap_or_default();
                require_data_keys_kept(deployed, &format!("pod {pod}"), &desired.files)?;
            }
        }
        Ok(())
    }

    fn pod_files(&self, pod: &str) -> Option<PodFiles> {
        self.items
            .iter()
            .find_map(|object| PodFiles::from_secret(object, pod))
    }

    fn find_matching(&self, other: &Value) -> Option<&Value> {
        let is_match = |own: &&Value| {
            own["kind"] == other["kind"] && own["metadata"]["name"] == other["metadata"]["name"]
        };
        self.items.iter().find(is_match)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::SystemTime;
    use topology::{Secrets, Topology};

    fn render_objects(secrets_dir: &Path, image: &str) -> Objects {
        let mut text = format!(
            "name = \"shanraq\"\ndurability = {{ mode = \"local\" }}\nkubernetes = {{ image = \"{image}\" }}\n"
        );
        for (number, role) in ["etcd", "postgres", "node"].into_iter().enumerate() {
            text += &format!(
                "[[hosts]]\nname = \"{role}-0\"\naddress = \"192.0.2.1{number}\"\nroles = [\"{role}\"]\nmemory_mb = 512\ndisk_gb = 8\n"
            );
        }
        let mut topology: Topology = toml::from_str(&text).unwrap();
        topology.check().unwrap();
        let (secrets, _) = Secrets::open_for(&mut topology, secrets_dir, SystemTime::now()).unwrap();
        topology::objects(&topology, &secrets).unwrap().into()
    }

    /// The objects as Kubernetes stores them after `kubectl apply`.
    fn applied(objects: &[Value]) -> Objects {
        let annotated = |object: &Value| json!({ "metadata": { "annotations": { LAST_APPLIED_ANNOTATION: object.to_string() } } });
        Objects::from_last_applied(&objects.iter().map(annotated).collect::<Vec<_>>())
    }

    #[test]
    fn change_is_complete_when_everything_is_applied_and_updates_are_resumed() {
        let secrets_dir = tempfile::tempdir().unwrap();
        let desired = render_objects(secrets_dir.path(), "localhost/shanraq:1");
        assert!(applied(&desired.with_updates_resumed()).includes(&desired));
        assert!(
            !applied(&desired.with_updates_resumed())
                .includes(&render_objects(secrets_dir.path(), "localhost/shanraq:2"))
        );
        let interrupted = applied(&desired.with_updates_paused());
        assert!(!interrupted.includes(&desired));
        assert_eq!(interrupted.with_updates_resumed(), desired.with_updates_resumed());
        assert!(interrupted.is_complete());
        assert!(!Objects::from_last_applied(&desired.with_updates_resumed()).is_complete());
    }

    #[test]
    fn etcd_and_postgresql_updates_stay_paused_after_a_change() {
        let secrets_dir = tempfile::tempdir().unwrap();
        let resumed =
            applied(&render_objects(secrets_dir.path(), "localhost/shanraq:1").with_updates_paused())
                .with_updates_resumed();
        let paused = resumed
            .iter()
            .filter(|it| it["spec"]["updateStrategy"]["type"] == "OnDelete");
        assert!(
            paused
                .map(|set| &set["metadata"]["name"])
                .eq(["etcd", "postgres"])
        );
    }

    #[test]
    fn rollback_deletes_new_sets_and_leaves_volumes_alone() {
        let secrets_dir = tempfile::tempdir().unwrap();
        let desired = render_objects(secrets_dir.path(), "localhost/shanraq:1");
        let mut previous = desired.with_updates_resumed();
        previous.retain(|object| object["metadata"]["name"] != "node");
        let previous = applied(&previous).without_claims();
        assert_eq!(desired.sets_missing_from(&previous), ["node"]);
        assert!(
            previous
                .with_updates_paused()
                .iter()
                .all(|it| it["kind"] != "PersistentVolumeClaim")
        );
    }

    #[test]
    fn other_data_keys_are_refused() {
        let [own, other] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let render = |secrets_dir: &Path| render_objects(secrets_dir, "localhost/shanraq:1");
        let deployed = applied(&render(own.path()).with_updates_resumed());
        deployed.require_data_keys_kept(&render(own.path())).unwrap();
        let error = deployed
            .require_data_keys_kept(&render(other.path()))
            .unwrap_err();
        assert!(error.to_string().starts_with("CLU-0013"), "{error}");
    }

    #[test]
    fn previous_passwords_are_recovered_from_the_applied_objects() {
        let secrets_dir = tempfile::tempdir().unwrap();
        let previous =
            applied(&render_objects(secrets_dir.path(), "localhost/shanraq:1").with_updates_resumed());
        assert!(previous.has_same_passwords(&render_objects(secrets_dir.path(), "localhost/shanraq:2")));
        std::fs::remove_file(secrets_dir.path().join("writer")).unwrap();
        let desired = render_objects(secrets_dir.path(), "localhost/shanraq:1");
        assert!(!previous.has_same_passwords(&desired));
        let sql = |objects: &Objects, pod: &str| objects.passwords_sql(&HostName(pod.to_owned()));
        assert_ne!(
            sql(&previous, "postgres-0").unwrap(),
            sql(&desired, "postgres-0").unwrap()
        );
        assert_eq!(sql(&desired, "node-0"), None);
    }

    #[test]
    fn schema_job_is_applied_with_only_its_secret() {
        let secrets_dir = tempfile::tempdir().unwrap();
        let desired = render_objects(secrets_dir.path(), "localhost/shanraq:1");
        let kinds: Vec<Value> = desired
            .schema_objects()
            .iter()
            .map(|it| it["kind"].clone())
            .collect();
        assert_eq!(kinds, ["Secret", "Job"]);
        assert!(
            desired
                .with_updates_paused()
                .iter()
                .all(|object| object["kind"] != "Job")
        );
    }
}
