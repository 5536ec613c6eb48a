//! Gives a new cluster the keys and the ledger of an archive, or of another release.
//!
//! Invariant: the other release's nodes are locked out of their journal before its last block is copied.

use super::shards::list_shards;
use super::{Job, run_own_binary, write_file};
use crate::ClusterError;
use crate::apply::ProgressCallback;
use crate::helm::keys::Entries;
use crate::helm::logins::{Logins, read_password};
use crate::helm::operations::{ArchivePoint, OperationState, Origin, guarded_settings};
use crate::helm::record::Record;
use crate::helm::sites::{MEMBER_ENTRY, SITE_ENTRY};
use crate::polling::poll_until;
use crate::remote_status::require_healthy;
use std::fs;
use std::path::{Path, PathBuf};
use topology::{KEYS_FILE, Role, Secrets, Topology, chart};

/// The entries of the Secrets that `restore.secret` and `moveFrom.secret` name.
const RECOVERY_KEY_FILE: &str = "/origin/recovery-key";
const SOURCE_KEYS_FILE: &str = "/origin/keys.json";
const SETTINGS_FILE: &str = "settings.toml";

impl Job<'_> {
    /// The secrets and the record with which a new cluster starts.
    pub(super) fn first_keys(&self) -> Result<Entries, ClusterError> {
        let wanted = &self.setup.release.operations;
        let mut state = OperationState::new(wanted);
        let mut entries = match &wanted.origin {
            None => Entries::read(&self.setup.initial_secrets)?,
            Some(Origin::Archive(point)) => {
                let file = self.unpack_bundle(point)?;
                state.bundled_settings = fs::read_to_string(file.with_file_name(SETTINGS_FILE)).ok();
                self.inherit(&file, &mut state)?
            }
            Some(Origin::Release) => {
                let mut entries = self.inherit(&self.unpack_source()?, &mut state)?;
                // The password that replaces it will lock the source's nodes out.
                entries.0.remove("writer");
                entries
            }
        };
        let mut record = Record::take(&mut entries)?;
        // A restored ledger has no approval for a key that was staged after its target.
        if self.topology.has_regions() && wanted.origin.is_none() {
            state.join_rotation(&entries);
        }
        if record.topology_file.is_empty() {
            record.operations = state;
        }
        record.put(&mut entries);
        Ok(entries)
    }

    fn inherit(&self, topology_file: &Path, state: &mut OperationState) -> Result<Entries, ClusterError> {
        let previous = Topology::read(topology_file)?;
        self.require_shards_of(&previous)?;
        state.inherited_settings = guarded_settings(&previous);
        let secrets_dir = Secrets::directory_for(topology_file);
        let mut entries = Entries::read(&secrets_dir)?;
        entries.remove_public_certificate();
        // The bundle may come from a site that joined. These entries would make this one start as a copy.
        entries
            .0
            .retain(|name, _| ![SITE_ENTRY, MEMBER_ENTRY].contains(&name.as_str()));
        match entries.0.contains_key(KEYS_FILE) {
            true => Ok(entries),
            false => Err(ClusterError::damaged(&secrets_dir, "the data keys are missing")),
        }
    }

    fn require_shards_of(&self, previous: &Topology) -> Result<(), ClusterError> {
        match previous.shard_count() {
            count if count <= self.topology.shard_count() => Ok(()),
            count => Err(ClusterError::Refused(format!("shards: the ledger has {count}"))),
        }
    }

    /// Returns the path of the bundle's topology file.
    fn unpack_bundle(&self, point: &ArchivePoint) -> Result<PathBuf, ClusterError> {
        let archive = chart::mounted_archive(&self.topology);
        let archive = archive.ok_or_else(|| ClusterError::Refused("restore: needs `archive`".to_owned()))?;
        let out = self.setup.work_directory.join("bundle");
        let command = [
            "backup",
            "unpack",
            "--recovery-key-file",
            RECOVERY_KEY_FILE,
            "--from",
        ];
        let mut args = command.map(str::to_owned).to_vec();
        args.extend(
            archive
                .command_line_args()
                .iter()
                .map(|it| it.to_string_lossy().into_owned()),
        );
        args.push(format!("--out={}", out.display()));
        args.extend(point.ledger.iter().map(|ledger| format!("--ledger={ledger}")));
        run_own_binary(&args)?;
        // These keys are unwrapped, so the restore does not depend on the former key provider.
        let keys = out.join("files/secrets").join(KEYS_FILE);
        if self.setup.release.vault.is_some() {
            fs::rename(out.join("keys"), &keys).map_err(|error| ClusterError::io("replace", &keys, error))?;
        }
        Ok(out.join("files/cluster.toml"))
    }

    /// Returns the path of the other release's topology file.
    fn unpack_source(&self) -> Result<PathBuf, ClusterError> {
        let out = self.setup.work_directory.join("source");
        if !out.exists() {
            let path = Path::new(SOURCE_KEYS_FILE);
            let bytes = fs::read(path).map_err(|error| ClusterError::io("read", path, error))?;
            crate::helm::unpack(&serde_json::from_slice(&bytes).unwrap_or_default(), &out)?;
        }
        Ok(out.join("cluster.toml"))
    }

    /// Fills the journal, and then lets the remaining pods start.
    pub(super) fn fetch_ledger(&mut self, progress: ProgressCallback<'_>) -> Result<(), ClusterError> {
        let setup = self.setup;
        let origin = setup.release.operations.origin.as_ref();
        let Some(origin) = origin.filter(|_| self.record.operations.awaits_ledger) else {
            return Ok(());
        };
        self.require_no_other_site()?;
        let mut topology = self.topology.clone();
        topology.archive = chart::mounted_archive(&self.topology);
        let target = setup.work_directory.join("cluster.toml");
        write_file(&target, &chart::topology_file(&topology))?;
        self.record.shards.last_added = match origin {
            Origin::Archive(point) => {
                if let Some(settings) = &self.record.operations.bundled_settings {
                    write_file(&target.with_file_name(SETTINGS_FILE), settings)?;
                }
                progress("restoring the ledger");
                setup.procedures.restore(&target, point)?
            }
            Origin::Release => self.move_ledger(&target, progress)?,
        };
        self.record.operations.origin = Some(origin.clone());
        self.record.operations.awaits_ledger = false;
        self.store()?;
        self.publish_again()?;
        self.replace_unready_pods(progress)
    }

    /// Returns the number of the ledger's last shard.
    fn move_ledger(&mut self, target: &Path, progress: ProgressCallback<'_>) -> Result<u8, ClusterError> {
        let file = self.unpack_source()?;
        let source = Topology::read(&file)?;
        let secrets_dir = Secrets::directory_for(&file);
        self.require_shards_of(&source)?;
        let servers = source.hosts_with(Role::Postgres).count();
        if servers == 0 || source.has_regions() || servers != self.topology.hosts_with(Role::Postgres).count()
        {
            let problem = "moveFrom: both releases need the chart's own PostgreSQL, the same postgres.replicas, and no regions";
            return Err(ClusterError::Refused(problem.to_owned()));
        }
        // The source does not respond if an earlier job has locked it out.
        if let Ok(list) = list_shards(&source, &secrets_dir) {
            require_shard_count(&list, source.shard_count())?;
        }
        if !self.record.operations.is_copied_ahead {
            progress("copying the journal while the other release writes");
            self.setup.procedures.copy_ahead(&file, target)?;
            require_healthy(&source, &secrets_dir)?;
            require_shard_count(&list_shards(&source, &secrets_dir)?, source.shard_count())?;
            self.record.operations.is_copied_ahead = true;
            self.store()?;
        }
        self.own_sets()?.map_err(ClusterError::Refused)?;
        progress("locking the other release's nodes out: the pause begins");
        let logins = Logins {
            topology: &source,
            secrets_dir: &secrets_dir,
            programs: &self.topology.programs.postgres_directory,
        };
        let password = read_password(&self.secrets_dir, "writer")?;
        poll_until(self.setup.timeout, || {
            logins.change_password("writer", &password)?;
            Ok(match logins.end_sessions("writer")? {
                true => Err("the other release's nodes still have sessions".to_owned()),
                false => Ok(()),
            })
        })?;
        self.setup.procedures.finish_copy(&file, target)?;
        Ok((source.shard_count() - 1) as u8)
    }
}

/// Compares the source's own list of shards with the count in its saved keys.
fn require_shard_count(list: &serde_json::Value, saved: usize) -> Result<(), ClusterError> {
    match list["shards"].as_array().map(|it| it.len().max(1)) == Some(saved) {
        true => Ok(()),
        false => Err(ClusterError::Refused(format!(
            "moveFrom: the ledger's number of shards is not {saved}, as in keys.json; save the keys again, and start in a new namespace"
        ))),
    }
}
