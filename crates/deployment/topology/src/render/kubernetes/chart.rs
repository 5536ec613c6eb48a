//! Renders what the Helm chart cannot: the objects that depend on secrets, or on the addresses that Kubernetes
//! assigns. Reads no file but `/etc/os-release`. See docs/design/deployment.md.

use super::{
    PodFiles, files, pod_service, scaling, seen_by_role, shrinks_below_quorum, with_pod_directories, workload,
};
use crate::kubernetes::POD_ROLES;
use crate::processes::{ServiceManager, process_spec};
use crate::render::root_file;
use crate::{Host, RenderedFile, Role, Secrets, TlsMode, Topology, TopologyError};
use serde_json::{Value, json};
use std::net::Ipv4Addr;
use std::path::Path;

pub use super::rules::prometheus_rule;
pub use super::witness::WitnessSecrets;

/// The first of the addresses that stand in for those of the Services. Nothing connects to them.
const FIRST_PLACEHOLDER: Ipv4Addr = Ipv4Addr::new(198, 18, 0, 1);

/// Parses and validates the chart's topology, which is JSON. Without regions it has no addresses, and gets placeholders.
///
/// # Errors
/// A field is invalid.
pub fn parse(text: &str) -> Result<Topology, TopologyError> {
    let invalid = |error: serde_json::Error| TopologyError::field("topology", error.to_string());
    let mut fields: Value = serde_json::from_str(text).map_err(invalid)?;
    let hosts = fields
        .get_mut("hosts")
        .and_then(Value::as_array_mut)
        .into_iter()
        .flatten();
    for (address, host) in (FIRST_PLACEHOLDER.to_bits()..).zip(hosts.filter_map(Value::as_object_mut)) {
        host.entry("address")
            .or_insert_with(|| json!(Ipv4Addr::from_bits(address)));
    }
    let names_postgres = fields.pointer("/programs/postgres_directory").is_some();
    let mut topology: Topology = serde_json::from_value(fields).map_err(invalid)?;
    if !names_postgres {
        // The chart's jobs run in the same image as PostgreSQL.
        topology.programs.postgres_directory = crate::postgres_version::system_directory();
    }
    topology.tls = Some(TlsMode::On);
    topology.check()?;
    match &topology.kubernetes {
        Some(kubernetes) if kubernetes.machines.is_empty() => Ok(topology),
        _ => Err(TopologyError::field("topology", "the chart runs only pods")),
    }
}

/// The text of the `cluster.toml` that operators' commands read.
#[must_use]
pub fn topology_file(topology: &Topology) -> String {
    toml::to_string(topology).expect("a topology is a TOML table")
}

/// Explains why a cluster with this [`topology_file`] cannot run the PostgreSQL of `topology`.
#[must_use]
pub fn postgres_refusal(topology: &Topology, recorded_file: &str) -> Option<String> {
    // A newer release may have recorded keys that this one does not know.
    let recorded: toml::Table = toml::from_str(recorded_file).ok()?;
    match (recorded.contains_key("postgres"), topology.postgres.is_some()) {
        (true, true) => return None,
        (false, false) => {}
        _ => {
            return Some(
                "postgres.external: cannot be added or removed; restore into a new release".to_owned(),
            );
        }
    }
    let running = recorded.get("programs")?.get("postgres_directory")?.as_str()?;
    let wanted = &topology.programs.postgres_directory;
    (wanted != Path::new(running)).then(|| {
        format!(
            "the cluster runs PostgreSQL from {running}, but this release would use {}; use an image with the cluster's \
             major version, as docs/how-to/upgrade-debian.md describes",
            wanted.display()
        )
    })
}

/// Explains why a cluster with this [`topology_file`] must keep its key store. The operator has given up `previous`.
#[must_use]
pub fn key_store_refusal(topology: &Topology, recorded_file: &str, previous: Option<&str>) -> Option<String> {
    let recorded: Value = toml::from_str(recorded_file).ok()?;
    let mut regions = recorded["regions"].as_array().into_iter().flatten();
    let region = regions.find(|it| it["name"] == recorded["kubernetes"]["site"]);
    let regional = region.and_then(|it| it["key_store"].as_str());
    let running = regional.or(recorded["privacy"]["key_store"].as_str())?;
    let site = topology.release_site();
    let wanted = site.privacy.as_ref().map(|it| it.key_store.as_str());
    (wanted != Some(running) && previous != Some(running)).then(|| {
        format!(
            "privacy.keyStore: the account keys are in {running}; if they have moved, or privacy was never enabled, set \
             privacy.previousKeyStore to that location"
        )
    })
}

/// Explains why the PostgreSQL of a cluster with this [`topology_file`] has too few connections for `topology`. Patroni
/// takes the limit from its file only when it creates a cluster.
#[must_use]
pub fn connections_refusal(topology: &Topology, recorded_file: &str) -> Option<String> {
    let recorded: Value = toml::from_str(recorded_file).ok()?;
    let default = crate::limits::Limits::default().postgres_connections_max() as u64;
    let running = recorded["limits"]["postgres_connections"]
        .as_u64()
        .unwrap_or(default);
    let wanted = topology.limits.postgres_connections_max() as u64;
    (topology.postgres.is_none() && wanted > running).then(|| {
        format!(
            "shards: PostgreSQL allows {running} connections, but these shards need {wanted}; raise max_connections with \
             `patronictl edit-config`, and set topology.limits.postgres_connections to the same number"
        )
    })
}

/// Explains why a running cluster with this many etcd and PostgreSQL pods cannot change to `topology`.
#[must_use]
pub fn resize_refusal(topology: &Topology, etcd_pods: usize, postgres_pods: usize) -> Option<String> {
    let count = |role| topology.hosts_with(role).count();
    if count(Role::Etcd) != etcd_pods {
        return Some(format!(
            "etcd has {etcd_pods} members, and their number cannot change"
        ));
    }
    shrinks_below_quorum(Role::Postgres, "postgres", postgres_pods, count(Role::Postgres))
        .filter(|_| topology.postgres.is_none())
}

/// The Service of a pod, without an address.
#[must_use]
pub fn service(topology: &Topology, host: &Host) -> Value {
    let mut service = pod_service(topology, host, host.roles[0]);
    service["spec"]["clusterIP"].take();
    service
}

/// The Secret of each StatefulSet, with the files and start commands of its pods.
#[must_use]
pub fn pod_secrets(topology: &Topology, secrets: &Secrets) -> Vec<Value> {
    let topology = &with_pod_directories(topology);
    let secret = |role, shard| {
        let topology = &seen_by_role(topology, topology.kubernetes.as_ref()?, role)
            .release_site()
            .shard(shard)
            .ok()?;
        let (set_name, hosts) = topology.stateful_set(role)?;
        let pods = hosts.iter().map(|host| {
            let mut pod = PodFiles::render(topology, host, secrets);
            pod.files.extend(start_commands(topology, host));
            pod.files.extend(super::exporters::files(topology, host));
            (host.name.0.as_str(), pod)
        });
        Some(files::secret(&json!({}), set_name, pods))
    };
    let shards = std::iter::once(0).chain(topology.borrowing_shards());
    shards
        .flat_map(|shard| POD_ROLES.map(|role| secret(role, shard)))
        .flatten()
        .collect()
}

/// The archive as the nodes reach it. A setup job that restores has the same mount.
#[must_use]
pub fn mounted_archive(topology: &Topology) -> Option<crate::Archive> {
    super::archive::for_role(topology, topology.kubernetes.as_ref()?, Role::Node)
}

/// The credentials with which Prometheus and KEDA read metrics: `token`, `ca`, `cert` and `key`.
#[must_use]
pub fn metrics_credentials(topology: &Topology, secrets: &Secrets) -> Value {
    scaling::credentials(topology, secrets).into()
}

/// One file per container, from which `shanraq cluster helm start` reads its command. The templates therefore need
/// no paths or flags.
fn start_commands(topology: &Topology, host: &Host) -> Vec<RenderedFile> {
    let kinds = topology.processes(host).into_iter();
    let processes = kinds.filter_map(|kind| process_spec(topology, host, kind, ServiceManager::Kubelet));
    let file = |process| {
        let command = json!(workload::command(host, &process));
        root_file(&format!("start/{}", process.kind), command.to_string())
    };
    processes.map(file).collect()
}
