//! The jobs of the Helm chart: one checks a release before Helm applies it, and one rolls it out afterwards.
//!
//! Helm owns the StatefulSets, whose pods Kubernetes never replaces by itself. The setup job owns the secrets, the
//! pods' files and their addresses. See docs/design/deployment.md.

mod adoption;
mod api;
mod external;
mod keys;
mod logins;
mod objects;
mod operations;
mod pod_edits;
mod pod_secrets;
mod quantity;
mod record;
mod sets;
mod setup;
mod shard_record;
mod sites;
mod volumes;

pub use adoption::adopt;
pub use operations::{ArchivePoint, Operations, Origin, Procedures, Rotation};
pub use record::Versions;
pub use setup::Setup;
pub use sites::share;

use crate::{ActiveRules, ClusterError};
use keys::Entries;
use record::Record;
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::Path;
use storage::{FileSystem, KeyFile, KeyRing};
use topology::{KEYS_FILE, Topology};

/// What a Helm release asks for.
pub struct Release {
    /// The result of [`topology::chart::parse`].
    pub topology: Topology,
    /// What the release's binary supports.
    pub supported: Versions,
    /// The oldest rules version under which that binary serves.
    pub rules_floor: u32,
    /// The rules version that must be active afterwards.
    pub rules_version: Option<u32>,
    /// Whether the operator accepts that an upgrade locks clients out or refuses payments.
    pub accepts_changes: bool,
    /// The settings of the Vault that wraps the data keys, as in a key file.
    pub vault: Option<BTreeMap<String, String>>,
    pub operations: Operations,
    /// Empty in the check if Helm has compared them with the StatefulSets.
    pub volumes: volumes::Volumes,
}

impl Release {
    fn image(&self) -> &str {
        self.topology.kubernetes.as_ref().map_or("", |it| &it.image)
    }

    /// Checks that the release can run the cluster whose keys are mounted at `keys`. Changes nothing in the cluster.
    ///
    /// # Errors
    /// It cannot; the error says why.
    pub fn check(
        &self,
        keys: &Path,
        work_directory: &Path,
        print: &mut dyn FnMut(&str),
    ) -> Result<(), ClusterError> {
        let mut entries = Entries::read(keys)?;
        let mut record = Record::take(&mut entries)?;
        if record.topology_file.is_empty() {
            record.operations = operations::OperationState::new(&self.operations);
        }
        sites::admit(&record, &self.topology)?;
        if let Some(problem) = volumes::refusal(&record.volumes, &self.volumes) {
            return Err(ClusterError::Refused(problem));
        }
        if sites::is_witness(&self.topology) {
            return Ok(());
        }
        let mut topology = self.topology.clone();
        topology.hosts.retain_mut(|host| {
            let address = record.addresses.get(&host.name.0);
            address.map(|address| host.address = (*address).into()).is_some()
        });
        let secrets_dir = work_directory.join("secrets");
        external::adopt_credentials(&self.topology, &mut entries)?;
        entries.write(&secrets_dir)?;
        if let Some(databases) = crate::ExternalDatabases::of(&self.topology, &secrets_dir) {
            databases.preflight()?;
        }
        self.protect_data_keys(&secrets_dir, &record)?;
        if !topology.hosts.is_empty() {
            // An operator may have activated rules with `shanraq cluster activate`.
            let rules = ActiveRules::observe(&topology, &secrets_dir)?;
            let floor = self.rules_floor;
            rules.require_floor(
                floor,
                &format!("set rulesVersion to {floor} in another upgrade of that release"),
            )?;
            let active = rules.highest();
            record.versions.rules = record.versions.rules.max(active.unwrap_or(0));
            if active.is_some_and(|it| it < self.supported.rules) {
                let acceptance = "set rollout.acceptChanges to true";
                crate::upgrade_check::require_accepted(
                    &topology,
                    &secrets_dir,
                    self.accepts_changes,
                    acceptance,
                    print,
                )?;
            }
        }
        record.admit(self)
    }

    /// Wraps the data keys in a secrets directory as the release asks, and checks that it can unwrap them. A new cluster
    /// gets its first key here, so that it is never stored unwrapped.
    fn protect_data_keys(&self, secrets_dir: &Path, record: &Record) -> Result<(), ClusterError> {
        let path = secrets_dir.join(KEYS_FILE);
        let refused = |error: storage::KeyError| ClusterError::Refused(error.to_string());
        if !path.exists() && (self.vault.is_none() || !record.topology_file.is_empty()) {
            return Ok(());
        }
        let provider = || Ok::<_, ClusterError>(KeyFile::read(&FileSystem, &path).map_err(refused)?.provider);
        let Some(vault) = &self.vault else {
            let problem = "keyProvider.vault: is required, because the data keys are wrapped and the pods could not read them";
            return provider()?
                .is_file()
                .then_some(())
                .ok_or(ClusterError::Refused(problem.to_owned()));
        };
        std::fs::create_dir_all(secrets_dir)
            .map_err(|error| ClusterError::io("create", secrets_dir, error))?;
        KeyRing::read_or_create(&FileSystem, &path).map_err(refused)?;
        if provider()?.values == *vault {
            return Ok(());
        }
        let command = [
            "node",
            "keys",
            "rewrap",
            "--offline",
            "--to=vault",
            "--key-file",
            &path.to_string_lossy(),
        ]
        .map(str::to_owned);
        let options = vault
            .iter()
            .map(|(name, value)| format!("--vault-{}={value}", name.replace('_', "-")));
        setup::run_own_binary(&command.into_iter().chain(options).collect::<Vec<_>>()).map(drop)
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
    // Another site that joined now would copy half a ledger.
    if record.operations.awaits_ledger && !record.site_layout.is_empty() {
        return Err(ClusterError::Refused(
            "the ledger is still being restored; try again later".to_owned(),
        ));
    }
    entries.write(&directory.join("secrets"))?;
    setup::write_file(&directory.join("cluster.toml"), &record.topology_file)
}
