//! The jobs of the Helm chart: one checks a release before Helm applies it, and one rolls it out afterwards.
//!
//! Helm owns the StatefulSets, whose pods Kubernetes never replaces by itself. The setup job owns the secrets, the
//! pods' files and their addresses. See docs/adr/0041-a-helm-chart-with-a-setup-job.md.

mod api;
mod keys;
mod objects;
mod record;
mod setup;

pub use record::Versions;
pub use setup::Setup;

use crate::ClusterError;
use crate::health_check::{HealthChecker, REQUEST_TIMEOUT};
use keys::Entries;
use record::Record;
use serde_json::Value;
use std::path::Path;
use topology::{Role, Topology};

/// What a Helm release asks for.
pub struct Release {
    /// The result of [`topology::chart::parse`].
    pub topology: Topology,
    /// What the release's binary supports.
    pub supported: Versions,
    /// The rules version that must be active afterwards.
    pub rules_version: Option<u32>,
}

impl Release {
    fn image(&self) -> &str {
        self.topology.kubernetes.as_ref().map_or("", |it| &it.image)
    }

    /// Checks that the release can run the cluster whose keys are mounted at `keys`. Changes nothing in the cluster.
    ///
    /// # Errors
    /// It cannot; the error says why.
    pub fn check(&self, keys: &Path, work_directory: &Path) -> Result<(), ClusterError> {
        let mut entries = Entries::read(keys)?;
        let mut record = Record::take(&mut entries)?;
        let mut topology = self.topology.clone();
        topology.hosts.retain_mut(|host| {
            let address = record.addresses.get(&host.name.0);
            address.map(|address| host.address = (*address).into()).is_some()
        });
        if !topology.hosts.is_empty() {
            let secrets_dir = work_directory.join("secrets");
            entries.write(&secrets_dir)?;
            // An operator may have activated rules with `shanraq cluster activate`.
            let active = active_rules_version(&topology, &secrets_dir)?;
            record.versions.rules = record.versions.rules.max(active.unwrap_or(0));
        }
        record.admit(self)
    }
}

/// Writes `cluster.toml` and `secrets/` to a directory, from the JSON of the Secret with a cluster's keys.
///
/// # Errors
/// The input is another object, or the directory has secrets already.
pub fn unpack(secret: &Value, directory: &Path) -> Result<(), ClusterError> {
    let mut entries = Entries::from_secret(secret);
    let record = Record::take(&mut entries)?;
    if record.topology_file.is_empty() {
        return Err(ClusterError::Refused(format!(
            "the input is not the Secret {}",
            objects::KEYS
        )));
    }
    entries.write(&directory.join("secrets"))?;
    setup::write_file(&directory.join("cluster.toml"), &record.topology_file)
}

/// The highest rules version that a node reports as active, or `None` if no node responds.
fn active_rules_version(topology: &Topology, secrets_dir: &Path) -> Result<Option<u32>, ClusterError> {
    let (checker, tls) = HealthChecker::open(topology, secrets_dir)?;
    let version = |host| {
        let endpoint = checker.endpoint(host, topology.ports.node, &tls);
        let status = crate::http::get(&endpoint, "/status", REQUEST_TIMEOUT)
            .ok()?
            .json(&endpoint)
            .ok()?;
        u32::try_from(status["rules_version"].as_u64()?).ok()
    };
    Ok(topology.hosts_with(Role::Node).filter_map(version).max())
}
