//! What `kubectl apply` takes: the same files and programs as hosts have, as objects of Kubernetes (pure).
//!
//! Owns: which objects there are. A role is a StatefulSet, so that Kubernetes changes one pod after the other; each pod has a service with an
//! address that stays, which is its host's in the topology. Must not: say how a program is configured or started.

mod archive;
mod etcd;
mod files;
mod policy;
mod question;
mod scaling;
mod workload;
mod yaml;

pub use files::PodFiles;

use super::{HEADER, render};
use crate::files::{FileOwner, RenderedFile};
use crate::kubernetes::ROLES;
use crate::{Directories, Host, Kubernetes, Machine, Role, Secrets, Topology};
use serde_json::{Value, json};

/// The user of all programs: in the image it is called `postgres`, by which PostgreSQL knows its administrator.
const USER: u32 = 65_532;
/// On the volume. `/var/lib/shanraq` itself has programs.
const DATA: &str = "/var/lib/shanraq/data";
/// Nobody's data fits; the claims of the pods are made before, with the size that the topology says.
const CLAIM_GB: u64 = 1;

/// All that Kubernetes is to have.
pub struct Objects {
    /// They come first: pods find their new files when they start.
    pub secrets: Vec<Value>,
    /// Nothing in these is secret.
    pub workloads: Vec<Value>,
}

/// The manifests, by path: `secrets.yaml`, for its owner alone, and `workloads.yaml`. None where all hosts are machines.
pub fn manifests(topology: &Topology, secrets: &Secrets) -> Vec<RenderedFile> {
    let Some(objects) = objects(topology, secrets) else {
        return Vec::new();
    };
    let file = |path: &str, mode, objects: &[Value]| RenderedFile {
        path: path.into(),
        owner: FileOwner::Root,
        mode,
        text: yaml::documents(HEADER, objects),
    };
    vec![
        file("secrets.yaml", 0o600, &objects.secrets),
        file("workloads.yaml", 0o644, &objects.workloads),
    ]
}

/// Why applying the topology over these earlier manifests would cost etcd or PostgreSQL its quorum, if it would. Kubernetes removes
/// surplus pods at once, whatever a set's update strategy or disruption budget says.
#[must_use]
pub fn lost_quorum(topology: &Topology, earlier_workloads: &str) -> Option<String> {
    [Role::Etcd, Role::Postgres].into_iter().find_map(|role| {
        let (set, hosts) = topology.pods(role)?;
        let is_set = |object: &&str| {
            object.contains("\nkind: StatefulSet\n") && object.contains(&format!("\n  name: {set}\n"))
        };
        let object = earlier_workloads.split("\n---").find(is_set)?;
        let before: usize = object
            .lines()
            .find_map(|line| line.strip_prefix("  replicas: "))?
            .parse()
            .ok()?;
        let after = hosts.len();
        // Patroni may have made any of the servers the primary, or one that commits wait for.
        let needed = if role == Role::Etcd {
            before / 2 + 1
        } else {
            before.saturating_sub(1)
        };
        (after < needed).then(|| {
            format!(
                "{set} would go from {before} pods to {after}, and needs at least {needed} for its quorum"
            )
        })
    })
}

/// What stands in the manifests.
pub fn objects(topology: &Topology, secrets: &Secrets) -> Option<Objects> {
    let kubernetes = topology.kubernetes.as_ref()?;
    let topology = &as_pods(topology);
    let mut kept = Vec::new();
    let mut open = vec![clients(topology)];
    for role in ROLES {
        let topology = &Topology {
            archive: archive::for_role(topology, kubernetes, role),
            ..topology.clone()
        };
        let Some((set, hosts)) = topology.pods(role) else {
            continue;
        };
        // Every host has said what it is, so no machine counts that was measured.
        let measured = Machine {
            memory_bytes: 0,
            disk_bytes: 0,
        };
        let files = hosts.iter().map(|host| {
            let rendered = render(topology, host, measured, secrets);
            (host.name.0.as_str(), PodFiles::of(topology, host, rendered))
        });
        let secret = files::secret(&labels(topology, role.into()), set, files);
        open.push(governing(topology, set, role));
        open.extend(hosts.iter().map(|host| of_pod(topology, host, role)));
        if keeps_data(role) {
            open.extend(hosts.iter().map(|host| claim(topology, kubernetes, host, role)));
        }
        open.push(workload::stateful_set(
            topology,
            kubernetes,
            role,
            &files::hash(&secret),
        ));
        open.push(budget(topology, set, role));
        open.push(policy::of(topology, kubernetes, set, role));
        if kubernetes.recommend {
            open.push(scaling::recommendation(topology, set, role));
        }
        kept.push(secret);
    }
    if let Some(by_load) = scaling::by_load(topology, kubernetes, secrets) {
        kept.push(by_load.secret);
        open.extend(by_load.objects);
    }
    if topology.nodes {
        let secret = files::schema_secret(topology, &labels(topology, Part::Schema), secrets);
        open.push(workload::schema_job(topology, kubernetes, &files::hash(&secret)));
        kept.push(secret);
    }
    Some(Objects {
        secrets: kept,
        workloads: open,
    })
}

/// What a pod is for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Part {
    Host(Role),
    /// What brings the schemas into the database.
    Schema,
}

impl From<Role> for Part {
    fn from(role: Role) -> Self {
        Self::Host(role)
    }
}

impl Part {
    fn as_str(self) -> &'static str {
        match self {
            Self::Host(Role::Etcd) => "etcd",
            Self::Host(Role::Postgres) => "postgres",
            Self::Host(Role::Reader) => "reader",
            Self::Host(Role::Projection) => "projection",
            Self::Host(_) => "node",
            Self::Schema => "schema",
        }
    }
}

/// The projection has everything in PostgreSQL.
fn keeps_data(role: Role) -> bool {
    role != Role::Projection
}

/// The same with data on the pods' volumes, PostgreSQL's own log with them: other room of a pod is little, and ends it when it is full.
fn as_pods(topology: &Topology) -> Topology {
    let mut topology = topology.clone();
    let usual = Directories::default();
    for host in &mut topology.hosts {
        let of = &mut host.directories;
        if of.data == usual.data {
            of.data = DATA.into();
        }
        if of.log == usual.log {
            of.log = of.data.join("log");
        }
    }
    topology
}

/// What all pods of the cluster have in common.
fn all_labels(topology: &Topology) -> Value {
    json!({ "app.kubernetes.io/name": "shanraq", "app.kubernetes.io/instance": topology.name })
}

fn labels(topology: &Topology, part: Part) -> Value {
    let mut labels = all_labels(topology);
    labels["app.kubernetes.io/component"] = part.as_str().into();
    labels
}

/// What the pods that play a role have in common: readers are nodes, too.
fn playing(topology: &Topology, role: Role) -> Value {
    if !matches!(role, Role::Node | Role::Reader) {
        return labels(topology, role.into());
    }
    let mut labels = all_labels(topology);
    labels["shanraq/serves"] = "ledger".into();
    labels
}

/// An object of that kind, with the labels of its part.
fn object(version: &str, kind: &str, name: &str, labels: &Value, spec: Value) -> Value {
    json!({
        "apiVersion": version,
        "kind": kind,
        "metadata": { "name": name, "labels": labels },
        "spec": spec,
    })
}

/// Where clients go: any node that serves, which passes on what needs the writer.
fn clients(topology: &Topology) -> Value {
    let labels = labels(topology, Role::Node.into());
    let ports = &topology.ports;
    let readers = ports.balancer_readers.map(|port| ("readers", port));
    let ports: Vec<Value> = [("api", ports.balancer_api)]
        .into_iter()
        .chain(readers)
        .map(|(name, port)| json!({ "name": name, "port": port, "targetPort": topology.ports.node }))
        .collect();
    let mut spec = json!({ "selector": playing(topology, Role::Node), "ports": ports });
    if let Some(shared) = topology.shared_address {
        spec["clusterIP"] = shared.address.to_string().into();
    }
    object("v1", "Service", &topology.name, &labels, spec)
}

/// Gives the pods of a set their names in DNS. The programs use the addresses of [`of_pod`].
fn governing(topology: &Topology, set: &str, role: Role) -> Value {
    let labels = labels(topology, role.into());
    let spec = json!({ "clusterIP": "None", "publishNotReadyAddresses": true, "selector": labels });
    object("v1", "Service", set, &labels, spec)
}

/// The address of one pod, which stays when the pod is made anew elsewhere. Members find each other before they are ready.
fn of_pod(topology: &Topology, host: &Host, role: Role) -> Value {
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

/// By the name that the StatefulSet would give it, so that it takes this one. A claim's size can be raised here, not there.
fn claim(topology: &Topology, kubernetes: &Kubernetes, host: &Host, role: Role) -> Value {
    let spec = claim_spec(kubernetes, host.disk_gb.unwrap_or(CLAIM_GB));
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

/// Whoever empties a machine waits until the last pod that went serves again.
fn budget(topology: &Topology, set: &str, role: Role) -> Value {
    let labels = labels(topology, role.into());
    let spec = json!({ "maxUnavailable": 1, "selector": { "matchLabels": labels } });
    object("policy/v1", "PodDisruptionBudget", set, &labels, spec)
}
