//! Renders Kubernetes manifests that run the same services, with the same files, as dedicated hosts. Performs
//! no I/O.
//!
//! Each role is a StatefulSet, so pods are replaced one at a time. Each pod has a Service with a stable IP,
//! which is its host's address in the topology. This module must not define how a service is configured or
//! started.

mod archive;
pub mod chart;
mod etcd;
mod exporters;
mod files;
mod policy;
pub(super) mod projection_server;
mod readiness_probe;
mod rules;
mod scaling;
mod shard_rules;
mod witness;
mod workload;

pub use files::PodFiles;

use super::yaml;
use crate::files::{FileOwner, RenderedFile};
use crate::kubernetes::POD_ROLES;
use crate::{Directories, Host, Kubernetes, Role, Secrets, Topology};
use serde_json::{Value, json};

/// The UID of all containers. The image names it `postgres`, which PostgreSQL recognizes as its superuser.
const CONTAINER_UID: u32 = 65_532;
/// The mount point of the data volume. `/var/lib/shanraq` itself contains binaries.
const DATA_MOUNT: &str = "/var/lib/shanraq/data";
/// A placeholder size for the claim template. The real claims are created first, with the size from the
/// topology.
const TEMPLATE_CLAIM_GB: u64 = 1;

/// All Kubernetes objects of a cluster.
pub struct KubernetesObjects {
    /// Apply these first, so that pods find their new files when they start.
    pub secrets: Vec<Value>,
    /// The objects that contain no secrets.
    pub workloads: Vec<Value>,
}

/// The manifest files: `secrets.yaml` (mode 0600) and `workloads.yaml`. Empty if the topology has no
/// `[kubernetes]` table.
pub fn manifests(topology: &Topology, secrets: &Secrets) -> Vec<RenderedFile> {
    let Some(objects) = objects(topology, secrets) else {
        return Vec::new();
    };
    let file = |path: &str, mode, objects: &[Value]| RenderedFile {
        path: path.into(),
        owner: FileOwner::Root,
        mode,
        text: yaml::documents(objects),
    };
    vec![
        file("secrets.yaml", 0o600, &objects.secrets),
        file("workloads.yaml", 0o644, &objects.workloads),
    ]
}

/// Returns an explanation if applying the topology over `earlier_workloads` would break the quorum of etcd or
/// PostgreSQL. Kubernetes removes surplus pods at once, regardless of the update strategy and the disruption
/// budget.
#[must_use]
pub fn quorum_loss(topology: &Topology, earlier_workloads: &str) -> Option<String> {
    [Role::Etcd, Role::Postgres].into_iter().find_map(|role| {
        let (set_name, hosts) = topology.stateful_set(role)?;
        let is_stateful_set = |object: &&str| {
            object.contains("\nkind: StatefulSet\n") && object.contains(&format!("\n  name: {set_name}\n"))
        };
        let object = earlier_workloads.split("\n---").find(is_stateful_set)?;
        let old_replicas: usize = object
            .lines()
            .find_map(|line| line.strip_prefix("  replicas: "))?
            .parse()
            .ok()?;
        let new_replicas = hosts.len();
        shrinks_below_quorum(role, set_name, old_replicas, new_replicas)
    })
}

fn shrinks_below_quorum(
    role: Role,
    set_name: &str,
    old_replicas: usize,
    new_replicas: usize,
) -> Option<String> {
    // Any of the servers may be the primary or a synchronous standby.
    let quorum = if role == Role::Etcd {
        old_replicas / 2 + 1
    } else {
        old_replicas.saturating_sub(1)
    };
    (new_replicas < quorum).then(|| {
        format!(
            "{set_name} would shrink from {old_replicas} pods to {new_replicas}, but its quorum needs at least {quorum}"
        )
    })
}

/// The objects in the manifests.
pub fn objects(topology: &Topology, secrets: &Secrets) -> Option<KubernetesObjects> {
    let kubernetes = topology.kubernetes.as_ref()?;
    let topology = &with_pod_directories(topology);
    let mut secret_objects = Vec::new();
    let mut workload_objects = vec![client_service(topology)];
    for role in POD_ROLES {
        let topology = &seen_by_role(topology, kubernetes, role);
        let Some((set_name, hosts)) = topology.stateful_set(role) else {
            continue;
        };
        let files = hosts
            .iter()
            .map(|host| (host.name.0.as_str(), PodFiles::render(topology, host, secrets)));
        let secret = files::secret(&labels(topology, role.into()), set_name, files);
        workload_objects.push(headless_service(topology, set_name, role));
        workload_objects.extend(hosts.iter().map(|host| pod_service(topology, host, role)));
        if needs_volume(role) {
            workload_objects.extend(
                hosts
                    .iter()
                    .map(|host| volume_claim(topology, kubernetes, host, role)),
            );
        }
        workload_objects.push(workload::stateful_set(
            topology,
            kubernetes,
            role,
            &files::short_hash(&secret),
        ));
        workload_objects.push(disruption_budget(topology, set_name, role));
        workload_objects.push(policy::network_policy(topology, kubernetes, set_name, role));
        if kubernetes.recommend {
            workload_objects.push(scaling::vertical_autoscaler(topology, set_name, role));
        }
        secret_objects.push(secret);
    }
    if let Some(autoscaler) = scaling::reader_autoscaler(topology, kubernetes, secrets) {
        secret_objects.push(autoscaler.secret);
        workload_objects.extend(autoscaler.objects);
    }
    if topology.nodes {
        let secret = files::schema_secret(topology, &labels(topology, Component::Schema), secrets);
        workload_objects.push(workload::schema_job(
            topology,
            kubernetes,
            &files::short_hash(&secret),
        ));
        secret_objects.push(secret);
    }
    Some(KubernetesObjects {
        secrets: secret_objects,
        workloads: workload_objects,
    })
}

/// The topology from which the pods of a role are rendered.
fn seen_by_role(topology: &Topology, kubernetes: &Kubernetes, role: Role) -> Topology {
    Topology {
        archive: archive::for_role(topology, kubernetes, role),
        ..topology.clone()
    }
}

/// The component that a pod belongs to.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Component {
    Host(Role),
    /// The job that applies the schema migrations.
    Schema,
}

impl From<Role> for Component {
    fn from(role: Role) -> Self {
        Self::Host(role)
    }
}

impl Component {
    fn as_str(self) -> &'static str {
        match self {
            Self::Host(Role::Etcd) => "etcd",
            Self::Host(Role::Postgres) => "postgres",
            Self::Host(Role::Reader) => "reader",
            Self::Host(Role::Projection) => "projection",
            Self::Host(Role::Monitor) => "monitor",
            Self::Host(_) => "node",
            Self::Schema => "schema",
        }
    }
}

/// The projection needs no volume: all its state is in PostgreSQL.
fn needs_volume(role: Role) -> bool {
    role != Role::Projection
}

/// Moves the default data and log directories onto the pod's volume. Ephemeral storage is small, and a pod
/// that fills it is evicted.
fn with_pod_directories(topology: &Topology) -> Topology {
    let mut topology = topology.clone();
    let defaults = Directories::default();
    for host in &mut topology.hosts {
        let dirs = &mut host.directories;
        if dirs.data == defaults.data {
            dirs.data = DATA_MOUNT.into();
        }
        if dirs.log == defaults.log {
            dirs.log = dirs.data.join("log");
        }
    }
    topology
}

/// The labels shared by all pods of the cluster.
fn common_labels(topology: &Topology) -> Value {
    json!({ "app.kubernetes.io/name": "shanraq", "app.kubernetes.io/instance": topology.name })
}

fn labels(topology: &Topology, component: Component) -> Value {
    let mut labels = common_labels(topology);
    labels["app.kubernetes.io/component"] = component.as_str().into();
    labels
}

/// The labels that select all pods acting in a role. Readers count as nodes.
fn role_selector(topology: &Topology, role: Role) -> Value {
    if !matches!(role, Role::Node | Role::Reader) {
        return labels(topology, role.into());
    }
    let mut labels = common_labels(topology);
    labels["shanraq/serves"] = "ledger".into();
    labels
}

/// A Kubernetes object with the given kind, name, labels and spec.
fn object(version: &str, kind: &str, name: &str, labels: &Value, spec: Value) -> Value {
    json!({
        "apiVersion": version,
        "kind": kind,
        "metadata": { "name": name, "labels": labels },
        "spec": spec,
    })
}

/// The Service for clients. It selects every ready node; nodes forward requests that need the writer.
fn client_service(topology: &Topology) -> Value {
    let labels = labels(topology, Role::Node.into());
    let ports = &topology.ports;
    let readers = ports.balancer_readers.map(|port| ("readers", port));
    let ports: Vec<Value> = [("api", ports.balancer_api)]
        .into_iter()
        .chain(readers)
        .map(|(name, port)| json!({ "name": name, "port": port, "targetPort": topology.ports.node }))
        .collect();
    let mut spec = json!({ "selector": role_selector(topology, Role::Node), "ports": ports });
    if let Some(shared) = topology.shared_address {
        spec["clusterIP"] = shared.address.to_string().into();
    }
    object("v1", "Service", &topology.name, &labels, spec)
}

/// The headless Service that gives a StatefulSet's pods their DNS names. Services connect to the IPs of
/// [`pod_service`] instead.
fn headless_service(topology: &Topology, set_name: &str, role: Role) -> Value {
    let labels = labels(topology, role.into());
    let spec = json!({ "clusterIP": "None", "publishNotReadyAddresses": true, "selector": labels });
    object("v1", "Service", set_name, &labels, spec)
}

/// A Service that gives one pod a stable IP across rescheduling. It includes unready pods, because members
/// must find each other to become ready.
fn pod_service(topology: &Topology, host: &Host, role: Role) -> Value {
    let name = &host.name.0;
    let ports = workload::ports(topology, host, role);
    let ports: Vec<Value> = ports
        .iter()
        .map(|(name, port)| json!({ "name": name, "port": port }))
        .collect();
    let spec = json!({
        "clusterIP": host.address.to_string(),
        "publishNotReadyAddresses": true,
        "selector": { "statefulset.kubernetes.io/pod-name": name },
        "ports": ports,
    });
    object("v1", "Service", name, &labels(topology, role.into()), spec)
}

/// A pod's volume claim, named as the StatefulSet would name it so that the set adopts it. Unlike the
/// template, it can be resized.
fn volume_claim(topology: &Topology, kubernetes: &Kubernetes, host: &Host, role: Role) -> Value {
    let spec = claim_spec(kubernetes, host.disk_gb.unwrap_or(TEMPLATE_CLAIM_GB));
    let name = format!("data-{}", host.name);
    object(
        "v1",
        "PersistentVolumeClaim",
        &name,
        &labels(topology, role.into()),
        spec,
    )
}

fn claim_spec(kubernetes: &Kubernetes, gb: u64) -> Value {
    let mut spec = json!({
        "accessModes": ["ReadWriteOnce"],
        "resources": { "requests": { "storage": format!("{gb}Gi") } },
    });
    if let Some(class) = &kubernetes.storage_class {
        spec["storageClassName"] = class.as_str().into();
    }
    spec
}

/// Makes a node drain wait until the previously evicted pod is ready again.
fn disruption_budget(topology: &Topology, set_name: &str, role: Role) -> Value {
    let labels = labels(topology, role.into());
    let spec = json!({ "maxUnavailable": 1, "selector": { "matchLabels": labels } });
    object("policy/v1", "PodDisruptionBudget", set_name, &labels, spec)
}
