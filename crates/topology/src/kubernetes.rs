//! What a topology says when its hosts are pods of Kubernetes. Owns: the table `[kubernetes]`, and what the hosts must be like there.
//!
//! Must not: know the objects that follow from it (`render/kubernetes`).

use crate::{AddressRange, Host, Role, Topology, TopologyError};
use serde::{Deserialize, Serialize};

/// Where pods get their programs and disks.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Kubernetes {
    /// The image with this program, as a node has to be.
    pub image: String,
    /// The image with PostgreSQL, Patroni, etcd and this program, which guards promotions. Default: `image`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub postgres_image: Option<String>,
    /// Of `etcd` and `postgres`, the roles whose hosts are machines beside Kubernetes. Default: none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub machines: Vec<Role>,
    /// What a pod's program has of the processor at the least, in thousandths of a core; it takes more where there is more. Default: 100.
    #[serde(default = "Kubernetes::default_cpu_m")]
    pub cpu_m: u32,
    /// The reads of bounded or any age that a node is to answer in a second: readers are started and ended by that. Default: all are there always.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reads_per_node: Option<u32>,
    /// So many readers stay however little is read. Default: 0.
    #[serde(default)]
    pub readers_min: usize,
    /// Whether the vertical autoscaler says what pods should ask for. Default: false.
    #[serde(default)]
    pub recommend: bool,
    /// The class of the volumes. Default: the cluster's own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub storage_class: Option<String>,
    /// A priority class that exists, for pods that others have to make room for. Default: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub priority_class: Option<String>,
    /// An existing Secret with the archive's `credentials`, and with `authorities.pem` if `archive.authorities` is set. Default: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub archive_secret: Option<String>,
    /// The role that nodes assume with the token of `service_account`, instead of using `credentials`. Default: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub archive_role_arn: Option<String>,
    /// An existing service account for the nodes that may write. Default: the namespace's default one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service_account: Option<String>,
    /// Namespaces whose pods may call the API. A list, even an empty one, shuts out every client that neither it nor `[network]` names.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_namespaces: Option<Vec<String>>,
    /// Namespaces whose pods may collect metrics, like the addresses in `network.prometheus`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub monitoring_namespaces: Vec<String>,
    /// The addresses from which `shanraq cluster` commands reach the pods.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub operators: Vec<AddressRange>,
}

impl Kubernetes {
    fn default_cpu_m() -> u32 {
        100
    }
}

/// What a pod can be, in the order in which they are needed.
pub(crate) const ROLES: [Role; 5] = [
    Role::Etcd,
    Role::Postgres,
    Role::Node,
    Role::Reader,
    Role::Projection,
];

impl Topology {
    /// Whether a host is a pod, not a machine.
    pub fn is_pod(&self, host: &Host) -> bool {
        let kubernetes = self.kubernetes.as_ref();
        kubernetes.is_some_and(|it| !host.roles.iter().any(|role| it.machines.contains(role)))
    }

    /// Whether a host's HAProxy is a relay and nothing else, as in a pod: it asks nobody how they are, and nobody asks it.
    pub fn only_relays(&self, host: &Host) -> bool {
        self.is_pod(host)
    }

    /// The hosts that are no pods.
    pub fn machines(&self) -> impl Iterator<Item = &Host> {
        self.hosts.iter().filter(|host| !self.is_pod(host))
    }

    /// Whether a host is there only while there is much to do.
    pub fn comes_and_goes(&self, host: &Host) -> bool {
        let by_load = self.kubernetes.as_ref().filter(|it| it.reads_per_node.is_some());
        by_load.is_some_and(|it| {
            let mut readers = self.hosts_with(Role::Reader).skip(it.readers_min);
            readers.any(|reader| reader.name == host.name)
        })
    }

    /// The pods with a role as one set, and its name: that of each host without its number.
    pub(crate) fn pods(&self, role: Role) -> Option<(&str, Vec<&Host>)> {
        let hosts: Vec<&Host> = self
            .hosts
            .iter()
            .filter(|host| self.is_in_set(host, role))
            .collect();
        let (set, _) = hosts.first()?.name.0.rsplit_once('-')?;
        Some((set, hosts))
    }

    fn is_in_set(&self, host: &Host, role: Role) -> bool {
        self.is_pod(host) && host.roles == [role]
    }
}

pub(crate) fn check(topology: &Topology) -> Result<(), TopologyError> {
    let Some(kubernetes) = &topology.kubernetes else {
        return Ok(());
    };
    let refuse = |field: &str, problem: &str| Err(TopologyError::field(field, problem));
    let named = [
        ("image", Some(&kubernetes.image)),
        ("postgres_image", kubernetes.postgres_image.as_ref()),
        ("storage_class", kubernetes.storage_class.as_ref()),
        ("priority_class", kubernetes.priority_class.as_ref()),
        ("archive_secret", kubernetes.archive_secret.as_ref()),
        ("service_account", kubernetes.service_account.as_ref()),
    ];
    for (name, value) in named {
        let plain = |c: char| c.is_ascii_alphanumeric() || "-_./:@".contains(c);
        if value.is_some_and(|value| value.is_empty() || !value.chars().all(plain)) {
            return refuse(
                &format!("kubernetes.{name}"),
                "must be a name of letters, digits and - _ . / : @",
            );
        }
    }
    if kubernetes.cpu_m == 0 {
        return refuse("kubernetes.cpu_m", "must be at least 1");
    }
    check_readers(topology, kubernetes)?;
    check_machines(topology, kubernetes)?;
    check_namespaces(kubernetes)?;
    check_archive(topology, kubernetes)?;
    if topology.is_loopback() {
        return refuse(
            "kubernetes",
            "needs hosts with addresses of services, not of loopback",
        );
    }
    if topology.pgbackrest.is_some() {
        return refuse("pgbackrest", "is for hosts of their own, not for [kubernetes]");
    }
    if topology.logs.is_some() {
        return refuse(
            "logs",
            "is for hosts of their own: Kubernetes collects what containers print",
        );
    }
    for (index, host) in topology.hosts.iter().enumerate() {
        if topology.is_pod(host) {
            check_host(&format!("hosts[{index}]"), host)?;
        }
    }
    ROLES.into_iter().try_for_each(|role| check_set(topology, role))
}

fn check_namespaces(kubernetes: &Kubernetes) -> Result<(), TopologyError> {
    let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    let is_name = |name: &&String| (1..=63).contains(&name.len()) && name.chars().all(is_plain);
    for (field, names) in [
        (
            "kubernetes.client_namespaces",
            kubernetes.client_namespaces.as_deref().unwrap_or_default(),
        ),
        (
            "kubernetes.monitoring_namespaces",
            &kubernetes.monitoring_namespaces,
        ),
    ] {
        if let Some(wrong) = names.iter().find(|name| !is_name(name)) {
            return Err(TopologyError::field(
                field,
                format!("{wrong:?} is not the name of a namespace"),
            ));
        }
    }
    Ok(())
}

/// Refuses an archive that pods could not write to, because the cluster would look backed up and would not be.
fn check_archive(topology: &Topology, kubernetes: &Kubernetes) -> Result<(), TopologyError> {
    let refuse = |field: &str, problem: &str| Err(TopologyError::field(field, problem));
    let (has_secret, has_role) = (
        kubernetes.archive_secret.is_some(),
        kubernetes.archive_role_arn.is_some(),
    );
    let Some(archive) = &topology.archive else {
        return match has_secret || has_role {
            true => refuse(
                "archive",
                "is missing, although [kubernetes] names credentials for it",
            ),
            false => Ok(()),
        };
    };
    if !archive.url.starts_with("s3://") {
        return refuse(
            "archive.url",
            "must be s3://bucket/path: a directory in a pod is lost with the pod",
        );
    }
    if !has_secret && !has_role {
        let problem = "must name the Secret with the archive's credentials, unless archive_role_arn is set";
        return refuse("kubernetes.archive_secret", problem);
    }
    if !has_secret && archive.authorities.is_some() {
        let problem = "must name a Secret with authorities.pem, because archive.authorities is set";
        return refuse("kubernetes.archive_secret", problem);
    }
    match (has_role, &kubernetes.service_account) {
        (true, None) => refuse(
            "kubernetes.service_account",
            "must name the account that may assume archive_role_arn",
        ),
        (true, Some(_)) => archive.check_sts_endpoint(),
        (false, _) => Ok(()),
    }
}

fn check_readers(topology: &Topology, kubernetes: &Kubernetes) -> Result<(), TopologyError> {
    let readers = topology.hosts_with(Role::Reader).count();
    let (field, problem) = match kubernetes.reads_per_node {
        Some(0) => ("reads_per_node", "must be at least 1".to_owned()),
        Some(_) if readers == 0 || !topology.nodes => (
            "reads_per_node",
            "needs hosts with the role reader, which come and go".to_owned(),
        ),
        None if kubernetes.readers_min > 0 => (
            "readers_min",
            "needs reads_per_node: without it all readers are there always".to_owned(),
        ),
        _ if kubernetes.readers_min > readers => (
            "readers_min",
            format!("must be {readers} at most, which the topology names"),
        ),
        _ => return Ok(()),
    };
    Err(TopologyError::field(format!("kubernetes.{field}"), problem))
}

/// Pods reach machines, but not the other way round: the addresses of services are Kubernetes' own.
fn check_machines(topology: &Topology, kubernetes: &Kubernetes) -> Result<(), TopologyError> {
    let refuse = |field: &str, problem: &str| Err(TopologyError::field(field, problem));
    let is_on_machines = |role| kubernetes.machines.contains(&role);
    if kubernetes
        .machines
        .iter()
        .any(|role| !matches!(role, Role::Etcd | Role::Postgres))
    {
        return refuse("kubernetes.machines", "may name etcd and postgres");
    }
    if is_on_machines(Role::Postgres) && !is_on_machines(Role::Etcd) {
        return refuse(
            "kubernetes.machines",
            "must name etcd, too: Patroni reaches no pod",
        );
    }
    if is_on_machines(Role::Etcd) && topology.network.is_some() {
        let problem = "would keep pods from the machines, as their addresses are not known: give those a firewall of your own";
        return refuse("network", problem);
    }
    let is_mixed = |host: &Host| !topology.is_pod(host) && !host.roles.iter().copied().all(is_on_machines);
    match topology.hosts.iter().position(is_mixed) {
        Some(index) => refuse(
            &format!("hosts[{index}].roles"),
            "a machine has no roles but those of kubernetes.machines",
        ),
        None => Ok(()),
    }
}

fn check_host(field: &str, host: &Host) -> Result<(), TopologyError> {
    let refuse = |name: &str, problem: &str| Err(TopologyError::field(format!("{field}.{name}"), problem));
    match host.roles[..] {
        [role] if ROLES.contains(&role) => {}
        _ => {
            return refuse(
                "roles",
                "a pod has one role: etcd, postgres, node, reader or projection. Services are in place of balancers",
            );
        }
    }
    // The machine that renders says nothing about a pod.
    if host.memory_mb.is_none() || host.disk_gb.is_none() && !host.has(Role::Projection) {
        return refuse("memory_mb", "and disk_gb must be said for a pod");
    }
    if host.directories.wal.is_some() {
        return refuse("directories.wal", "a pod has one volume");
    }
    Ok(())
}

/// One description stands for all pods of a set, which Kubernetes numbers from 0.
fn check_set(topology: &Topology, role: Role) -> Result<(), TopologyError> {
    let hosts = topology
        .hosts
        .iter()
        .enumerate()
        .filter(|(_, host)| topology.is_in_set(host, role));
    let mut first: Option<&Host> = None;
    for (number, (index, host)) in hosts.enumerate() {
        let name = &first.unwrap_or(host).name.0;
        let set = name.strip_suffix("-0").unwrap_or(name);
        if set == topology.name {
            let problem = format!("{set} is the name of the service that clients call: choose another");
            return Err(TopologyError::field(format!("hosts[{index}].name"), problem));
        }
        if host.name.0 != format!("{set}-{number}") {
            let problem = format!("must be {set}-{number}: pods of one role are numbered from 0");
            return Err(TopologyError::field(format!("hosts[{index}].name"), problem));
        }
        let first = *first.get_or_insert(host);
        if (first.memory_mb, first.disk_gb, &first.directories)
            != (host.memory_mb, host.disk_gb, &host.directories)
        {
            let problem = format!("must have the memory, disk and directories of {}", first.name);
            return Err(TopologyError::field(format!("hosts[{index}]"), problem));
        }
    }
    Ok(())
}
