//! The `[kubernetes]` table of the topology, and validation of hosts that run as pods.
//!
//! The Helm chart writes this table. This module must not depend on what is rendered from it (`render/kubernetes`).

use crate::{Host, HostAddress, Role, Topology, TopologyError};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Map, Value};

/// Keys that recovery bundles, Helm's record and the topologies of rendered manifests store. The chart's values decide instead.
const IGNORED_KEYS: [&str; 8] = [
    "postgres_image",
    "cpu_m",
    "recommend",
    "storage_class",
    "priority_class",
    "client_namespaces",
    "monitoring_namespaces",
    "operators",
];

/// The image, scaling, credentials and monitoring of the pods.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Kubernetes {
    /// The Shanraq image that nodes run.
    pub image: String,
    /// The roles (`etcd`, `postgres`) that ran on machines outside Kubernetes, in a recovery bundle of rendered manifests.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub machines: Vec<Role>,
    /// Autoscaling target: bounded-staleness and stale reads per second per node. Default: no autoscaling;
    /// all readers run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reads_per_node: Option<u32>,
    /// The minimum number of readers under autoscaling. Default: 0.
    #[serde(default)]
    pub readers_min: usize,
    /// An existing Secret with the archive's `credentials`, and with `authorities.pem` if `archive.ca_file`
    /// is set. Default: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub archive_secret: Option<String>,
    /// A Secret with the same keys and read-only credentials, for readers and the projection. Default: they have no
    /// access to the archive.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub archive_reader_secret: Option<String>,
    /// An existing Secret with the files of `[projection_server]`: `password`, and if they are set, `owner-password` and
    /// `authorities.pem`. Default: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub projection_secret: Option<String>,
    /// The role that nodes assume with the token of `service_account`, instead of using `credentials`.
    /// Default: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub archive_role_arn: Option<String>,
    /// An existing service account for the nodes that may write. Default: the namespace's default one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service_account: Option<String>,
    /// Further DNS names under which clients reach the API, for the nodes' certificates.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub dns_names: Vec<String>,
    /// The URL of the Prometheus that evaluates the cluster's alerts. Pods with the role `monitor` read them there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prometheus: Option<String>,
    /// The URLs of the Alertmanagers to which those pods send escalations. Default: none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub alertmanagers: Vec<String>,
    /// The credentials for that Prometheus and those Alertmanagers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub monitoring_access: Option<crate::MonitoringAccess>,
    /// The region of the Helm release that wrote this topology.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub site: Option<String>,
}

pub(crate) fn deserialize<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<Kubernetes>, D::Error> {
    let mut table = Map::<String, Value>::deserialize(deserializer)?;
    table.retain(|key, _| !IGNORED_KEYS.contains(&key.as_str()));
    serde_json::from_value(Value::Object(table)).map_err(D::Error::custom)
}

/// The roles that a pod can have, in dependency order.
pub(crate) const POD_ROLES: [Role; 8] = [
    Role::GlobalEtcd,
    Role::Etcd,
    Role::Postgres,
    Role::Node,
    Role::Reader,
    Role::Projection,
    Role::Pooler,
    Role::Monitor,
];

impl Topology {
    /// Whether a host is a pod, not a machine.
    pub fn is_pod(&self, host: &Host) -> bool {
        let kubernetes = self.kubernetes.as_ref();
        kubernetes.is_some_and(|it| !host.roles.iter().any(|role| it.machines.contains(role)))
    }

    /// Whether a host's HAProxy is only a relay on the loopback interface, as in a pod.
    pub fn is_relay_only(&self, host: &Host) -> bool {
        self.is_pod(host)
    }

    /// Whether a host is a pod with PgBouncer, which has an HAProxy of its own.
    pub(crate) fn is_pooler_pod(&self, host: &Host) -> bool {
        self.is_pod(host) && host.has(Role::Pooler)
    }

    /// Checks that the cluster can be rendered and changed without the Helm chart.
    ///
    /// # Errors
    /// The topology has pods.
    pub fn require_no_pods(&self) -> Result<(), TopologyError> {
        match self.kubernetes {
            Some(_) => Err(TopologyError::field(
                "kubernetes",
                "only the Helm chart deploys and changes pods; use `helm upgrade`, or `shanraq cluster helm adopt` for a \
                 cluster from rendered manifests",
            )),
            None => Ok(()),
        }
    }

    /// The hosts that are not pods.
    pub fn machines(&self) -> impl Iterator<Item = &Host> {
        self.hosts.iter().filter(|host| !self.is_pod(host))
    }

    /// The StatefulSet for a role: its name (the host name without the ordinal) and its pods.
    pub(crate) fn stateful_set(&self, role: Role) -> Option<(&str, Vec<&Host>)> {
        let hosts: Vec<&Host> = self
            .hosts
            .iter()
            .filter(|host| self.is_in_stateful_set(host, role))
            .collect();
        let (set_name, _) = hosts.first()?.name.0.rsplit_once('-')?;
        Some((set_name, hosts))
    }

    fn is_in_stateful_set(&self, host: &Host, role: Role) -> bool {
        self.is_pod(host) && host.roles == [role]
    }
}

pub(crate) fn check(topology: &Topology) -> Result<(), TopologyError> {
    let Some(kubernetes) = &topology.kubernetes else {
        return Ok(());
    };
    let reject = |field: &str, problem: &str| Err(TopologyError::field(field, problem));
    let name_fields = [
        ("image", Some(&kubernetes.image)),
        ("archive_secret", kubernetes.archive_secret.as_ref()),
        ("archive_reader_secret", kubernetes.archive_reader_secret.as_ref()),
        ("projection_secret", kubernetes.projection_secret.as_ref()),
        ("service_account", kubernetes.service_account.as_ref()),
    ];
    for (name, value) in name_fields {
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_./:@".contains(c);
        if value.is_some_and(|value| value.is_empty() || !value.chars().all(is_allowed)) {
            return reject(
                &format!("kubernetes.{name}"),
                "must contain only letters, digits and - _ . / : @",
            );
        }
    }
    check_readers(topology, kubernetes)?;
    check_archive(topology, kubernetes)?;
    check_monitors(topology, kubernetes)?;
    topology
        .privacy
        .iter()
        .try_for_each(crate::Privacy::check_in_pods)?;
    let is_dns_name = |name: &&String| matches!(name.parse(), Ok(HostAddress::Name(_)));
    if let Some(name) = kubernetes.dns_names.iter().find(|name| !is_dns_name(name)) {
        return reject(
            "kubernetes.dns_names",
            &format!("{name:?} is not a lower-case DNS name"),
        );
    }
    if topology.is_loopback() {
        return reject(
            "kubernetes",
            "hosts must have Service addresses, not loopback addresses",
        );
    }
    if topology.pgbackrest.is_some() {
        return reject(
            "pgbackrest",
            "is supported only on dedicated hosts, not with [kubernetes]",
        );
    }
    for (index, host) in topology.hosts.iter().enumerate() {
        if topology.is_pod(host) {
            check_pod(&format!("hosts[{index}]"), host)?;
        }
    }
    for shard in topology.sites().iter().flat_map(Topology::shards) {
        POD_ROLES
            .into_iter()
            .try_for_each(|role| check_stateful_set(&shard, role))?;
    }
    Ok(())
}

/// Rejects an archive that pods could not write to, because the cluster would appear to be backed up when it
/// is not.
fn check_archive(topology: &Topology, kubernetes: &Kubernetes) -> Result<(), TopologyError> {
    let reject = |field: &str, problem: &str| Err(TopologyError::field(field, problem));
    let (has_secret, has_role) = (
        kubernetes.archive_secret.is_some(),
        kubernetes.archive_role_arn.is_some(),
    );
    let Some(archive) = &topology.archive else {
        return match has_secret || has_role || kubernetes.archive_reader_secret.is_some() {
            true => reject(
                "archive",
                "is missing, although [kubernetes] names credentials for it",
            ),
            false => Ok(()),
        };
    };
    if !archive.url.starts_with("s3://") {
        return reject(
            "archive.url",
            "must be s3://bucket/path: a directory in a pod is lost with the pod",
        );
    }
    if !has_secret && !has_role {
        let problem = "must name the Secret with the archive's credentials, unless archive_role_arn is set";
        return reject("kubernetes.archive_secret", problem);
    }
    if !has_secret && archive.ca_file.is_some() {
        let problem = "must name a Secret with authorities.pem, because archive.ca_file is set";
        return reject("kubernetes.archive_secret", problem);
    }
    if let Some(second) = &archive.second {
        if !second.url.starts_with("s3://") {
            return reject("archive.second.url", "must be s3://bucket/path");
        }
        let problem = "must name a Secret with second-credentials, because archive.second is set";
        if !has_secret {
            return reject("kubernetes.archive_secret", problem);
        }
        let has_readers = topology
            .hosts
            .iter()
            .any(|host| host.has(Role::Reader) || host.has(Role::Projection));
        if has_readers && kubernetes.archive_reader_secret.is_none() {
            return reject("kubernetes.archive_reader_secret", problem);
        }
    }
    match (has_role, &kubernetes.service_account) {
        (true, None) => reject(
            "kubernetes.service_account",
            "must name the account that may assume archive_role_arn",
        ),
        (true, Some(_)) => archive.check_sts_endpoint(),
        (false, _) => Ok(()),
    }
}

/// Monitor pods run the probe and keep incidents. Prometheus and Alertmanager belong to the platform.
fn check_monitors(topology: &Topology, kubernetes: &Kubernetes) -> Result<(), TopologyError> {
    let reject = |field: &str, problem: &str| Err(TopologyError::field(field, problem));
    if topology.has_monitors() != kubernetes.prometheus.is_some() {
        return reject(
            "kubernetes.prometheus",
            "must be set if, and only if, a pod has the role monitor",
        );
    }
    crate::monitoring_access::check(kubernetes)?;
    let monitor = topology.monitor();
    match monitor.receivers.is_empty() && monitor.remote_write.is_empty() {
        true => Ok(()),
        false => reject(
            "monitor",
            "receivers and remote_write belong in your own Alertmanager and Prometheus",
        ),
    }
}

fn check_readers(topology: &Topology, kubernetes: &Kubernetes) -> Result<(), TopologyError> {
    let readers = topology.hosts_with(Role::Reader).count();
    let (field, problem) = match kubernetes.reads_per_node {
        Some(0) => ("reads_per_node", "must be at least 1".to_owned()),
        Some(_) if readers == 0 || !topology.nodes => (
            "reads_per_node",
            "requires hosts with the role reader for the autoscaler to start and stop".to_owned(),
        ),
        None if kubernetes.readers_min > 0 => (
            "readers_min",
            "requires reads_per_node: without it, all readers always run".to_owned(),
        ),
        _ if kubernetes.readers_min > readers => (
            "readers_min",
            format!("must be at most {readers}, the number of readers in the topology"),
        ),
        _ => return Ok(()),
    };
    Err(TopologyError::field(format!("kubernetes.{field}"), problem))
}

fn check_pod(field: &str, host: &Host) -> Result<(), TopologyError> {
    let reject = |name: &str, problem: &str| Err(TopologyError::field(format!("{field}.{name}"), problem));
    match host.roles[..] {
        [role] if POD_ROLES.contains(&role) => {}
        _ => {
            return reject(
                "roles",
                "a pod has one role: etcd, postgres, node, reader, projection, pooler or monitor. Services replace load balancers",
            );
        }
    }
    // A pod's resources cannot be measured on the machine that renders the files.
    if host.memory_mb.is_none()
        || host.disk_gb.is_none() && !host.has(Role::Projection) && !host.has(Role::Pooler)
    {
        return reject("memory_mb", "is required for a pod, and so is disk_gb");
    }
    if host.directories.wal.is_some() {
        return reject(
            "directories.wal",
            "is not supported for a pod, which has one volume",
        );
    }
    Ok(())
}

/// Checks the names and sizes of a StatefulSet's pods. They share one template, and Kubernetes numbers them
/// from 0.
fn check_stateful_set(topology: &Topology, role: Role) -> Result<(), TopologyError> {
    let hosts = topology
        .hosts
        .iter()
        .enumerate()
        .filter(|(_, host)| topology.is_in_stateful_set(host, role));
    let mut first_pod: Option<&Host> = None;
    for (ordinal, (index, host)) in hosts.enumerate() {
        let name = &first_pod.unwrap_or(host).name.0;
        let set_name = name.strip_suffix("-0").unwrap_or(name);
        if set_name == topology.name {
            let problem = format!("{set_name} is the name of the client Service; choose another name");
            return Err(TopologyError::field(format!("hosts[{index}].name"), problem));
        }
        if host.name.0 != format!("{set_name}-{ordinal}") {
            let problem = format!("must be {set_name}-{ordinal}: pods of one role are numbered from 0");
            return Err(TopologyError::field(format!("hosts[{index}].name"), problem));
        }
        let first_pod = *first_pod.get_or_insert(host);
        if (
            first_pod.memory_mb,
            first_pod.cores,
            first_pod.disk_gb,
            &first_pod.directories,
        ) != (host.memory_mb, host.cores, host.disk_gb, &host.directories)
        {
            let problem = format!(
                "must have the same memory, disk and directories as {}",
                first_pod.name
            );
            return Err(TopologyError::field(format!("hosts[{index}]"), problem));
        }
    }
    Ok(())
}
