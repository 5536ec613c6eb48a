//! Renders what the Helm chart cannot: the objects that depend on secrets, or on the addresses that Kubernetes
//! assigns. Reads no file but `/etc/os-release`. See docs/design/deployment.md.

use super::{PodFiles, archive, etcd, files};
use crate::certificates::scaler_identity;
use crate::kubernetes::POD_ROLES;
use crate::processes::{ProcessSpec, ServiceManager, process_spec};
use crate::render::prometheus::monitor_key;
use crate::render::{root_file, scheme};
use crate::{Directories, Host, ProcessKind, RenderedFile, Role, Secrets, TlsMode, Topology, TopologyError};
use serde_json::{Map, Value, json};
use std::net::Ipv4Addr;
use std::path::Path;

pub use super::rules::prometheus_rule;
pub use super::service::service_spec;
pub use super::witness::WitnessSecrets;

/// The mount point of the data volume. `/var/lib/shanraq` itself contains binaries.
const DATA_MOUNT: &str = "/var/lib/shanraq/data";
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
    // Kubernetes removes surplus pods at once, and any of them may be the primary or a synchronous standby.
    let (wanted, quorum) = (count(Role::Postgres), postgres_pods.saturating_sub(1));
    (topology.postgres.is_none() && wanted < quorum).then(|| {
        format!("postgres would shrink from {postgres_pods} pods to {wanted}, but its quorum needs at least {quorum}")
    })
}

/// The Secret of each StatefulSet, with the files and start commands of its pods.
#[must_use]
pub fn pod_secrets(topology: &Topology, secrets: &Secrets) -> Vec<Value> {
    let topology = &with_pod_directories(topology);
    let secret = |role, shard| {
        let seen_by_role = Topology {
            archive: archive::for_role(topology, topology.kubernetes.as_ref()?, role),
            ..topology.clone()
        };
        let topology = &seen_by_role.release_site().shard(shard).ok()?;
        let (set_name, hosts) = topology.stateful_set(role)?;
        let pods = hosts.iter().map(|host| {
            let mut pod = PodFiles::render(topology, host, secrets);
            pod.files.extend(start_commands(topology, host));
            pod.files.extend(super::exporters::files(topology, host));
            (host.name.0.as_str(), pod)
        });
        Some(files::secret(set_name, pods))
    };
    let shards = std::iter::once(0).chain(topology.borrowing_shards());
    shards
        .flat_map(|shard| POD_ROLES.map(|role| secret(role, shard)))
        .flatten()
        .collect()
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

/// The archive as the nodes reach it. A setup job that restores has the same mount.
#[must_use]
pub fn mounted_archive(topology: &Topology) -> Option<crate::Archive> {
    archive::for_role(topology, topology.kubernetes.as_ref()?, Role::Node)
}

/// The credentials with which Prometheus and KEDA read metrics: `token`, `ca`, `cert` and `key`. KEDA uses a custom
/// CA only together with a client certificate.
#[must_use]
pub fn metrics_credentials(topology: &Topology, secrets: &Secrets) -> Value {
    let mut parameters: Map<String, Value> =
        Map::from_iter([("token".to_owned(), monitor_key(secrets).into())]);
    let certificates = secrets
        .certificates
        .as_ref()
        .filter(|_| scheme(topology) == "https");
    if let Some(certificates) = certificates
        && let Some(pair) = certificates.pairs.get(&scaler_identity())
    {
        let texts = [
            ("ca", &certificates.ca_bundle),
            ("cert", &pair.certificate),
            ("key", &pair.key),
        ];
        parameters.extend(texts.map(|(name, text)| (name.to_owned(), text.as_str().into())));
    }
    parameters.into()
}

/// One file per container, from which `shanraq cluster helm start` reads its command. The templates therefore need
/// no paths or flags.
fn start_commands(topology: &Topology, host: &Host) -> Vec<RenderedFile> {
    let kinds = topology.processes(host).into_iter();
    let processes = kinds.filter_map(|kind| process_spec(topology, host, kind, ServiceManager::Kubelet));
    let file = |process| {
        let command = json!(container_command(host, &process));
        root_file(&format!("start/{}", process.kind), command.to_string())
    };
    processes.map(file).collect()
}

fn container_command(host: &Host, process: &ProcessSpec) -> Vec<String> {
    let path = process.program.to_string_lossy();
    match process.kind {
        ProcessKind::Etcd | ProcessKind::GlobalEtcd => etcd::start_command(host, &path),
        ProcessKind::Maintenance if !process.environment.is_empty() => {
            let mut words = vec!["/usr/bin/env".to_owned()];
            words.extend(
                process
                    .environment
                    .iter()
                    .map(|(name, value)| format!("{name}={value}")),
            );
            words.push(path.into_owned());
            words.extend_from_slice(&process.arguments);
            words
        }
        _ => [&[path.into_owned()], &process.arguments[..]].concat(),
    }
}
