//! Rotates passwords and the data key. A new secret is stored before anything depends on it.

use super::Job;
use crate::ClusterError;
use crate::apply::ProgressCallback;
use crate::data_keys::{KeyReport, PodKeys};
use crate::etcd_access::EtcdAccess;
use crate::health_check::HealthChecker;
use crate::helm::logins::{Logins, ROLES};
use crate::helm::operations::KeyRotation;
use crate::polling::poll_until;
use std::cell::RefCell;
use storage::{FileSystem, KeyFile, KeyState};
use topology::{KEYS_FILE, ProcessKind, generate_password, postgres_version};

impl Job<'_> {
    /// Needs a healthy cluster whose pods are all current.
    pub(super) fn rotate_passwords(&mut self, progress: ProgressCallback<'_>) -> Result<(), ClusterError> {
        let counter = self.setup.release.operations.rotation.passwords;
        let state = &mut self.record.operations;
        if counter > state.password_counter {
            state.password_counter = counter;
            state.next_passwords = ROLES.map(|role| (role.to_owned(), generate_password())).into();
            let major = postgres_version::of_directory(&self.topology.programs.postgres_directory);
            if major.is_none_or(|major| major < 16) {
                progress(
                    "the replication role keeps its password, which before PostgreSQL 16 only a superuser can change",
                );
                state.next_passwords.remove("replication");
            }
            self.store()?;
            self.set_next_passwords(progress)?;
            self.distribute(progress)?;
        }
        self.record.operations.is_changing_passwords = false;
        Ok(())
    }

    /// Gives PostgreSQL and the pods' Secrets the passwords of a rotation that has begun, whatever the values say now.
    pub(super) fn set_next_passwords(&mut self, progress: ProgressCallback<'_>) -> Result<(), ClusterError> {
        let next = std::mem::take(&mut self.record.operations.next_passwords);
        if next.is_empty() {
            return Ok(());
        }
        progress("changing the passwords");
        let logins = Logins {
            topology: &self.topology,
            secrets_dir: &self.secrets_dir,
            programs: &self.topology.programs.postgres_directory,
        };
        for role in ROLES {
            if let Some(password) = next.get(role) {
                poll_until(self.setup.timeout, || {
                    logins.change_password(role, password).map(Ok)
                })?;
            }
        }
        // Patroni's user in etcd is named after its password, so the former one works until it is removed.
        super::write_file(&self.secrets_dir.join("etcd-patroni"), &generate_password())?;
        self.record.operations.is_changing_passwords = true;
        let secrets = self.publish_again()?;
        poll_until(self.setup.timeout, || {
            EtcdAccess::open(&self.topology, &self.secrets_dir, secrets.etcd.as_ref())?
                .sync_users()
                .map(Ok)
        })?;
        self.replace_unready_pods(progress)
    }

    /// Needs a healthy cluster whose pods all have the stored key file.
    pub(super) fn rotate_data_key(&mut self, progress: ProgressCallback<'_>) -> Result<(), ClusterError> {
        let wanted = self.setup.release.operations.rotation;
        let file = self.key_file()?;
        // Once the new key encrypts, a rotation is finished even if its value was reverted.
        if file.is_rotating && file.keys_in(KeyState::Staged).next().is_none() {
            self.run_key_rotation(false, progress)?;
        }
        let previous_key = file.current().id.0;
        let state = &mut self.record.operations;
        state.note_current_key(previous_key);
        if wanted.data_key <= state.data_key_counter {
            return Ok(());
        }
        // This is stored together with the staged key.
        state.key_rotation = Some(KeyRotation {
            counter: wanted.data_key,
            previous_key,
        });
        if self.topology.archive.is_some() && !wanted.stage_only {
            self.run_key_rotation(true, progress)?;
            progress("waiting for a recovery bundle with the staged data key");
            self.await_bundle()?;
        }
        self.run_key_rotation(wanted.stage_only, progress)?;
        let current_key = self.key_file()?.current().id.0;
        self.record.operations.note_current_key(current_key);
        progress(&format!(
            "data key {current_key} is current; save the keys, and upload a new recovery bundle"
        ));
        Ok(())
    }

    fn await_bundle(&self) -> Result<(), ClusterError> {
        let file = self.key_file()?;
        let staged = &file.keys.last().expect("a key file has a key").fingerprint;
        let (checker, tls) = HealthChecker::open(&self.topology, &self.secrets_dir)?;
        poll_until(self.setup.timeout, || {
            // Only the writer of shard 0 checks the bundle.
            let nodes = self.topology.writer_candidates().filter(|host| host.shard == 0);
            let is_confirmed = nodes
                .filter_map(|host| checker.key_holder(host, ProcessKind::Node, &tls)?.report().ok())
                .any(|report| confirms_bundle(&report, staged));
            let problem = "rotation.dataKey: the writer has found no recovery bundle with the staged key, or no base backup; \
                           save the keys, upload a bundle, and upgrade again";
            Ok(is_confirmed.then_some(()).ok_or_else(|| problem.to_owned()))
        })
    }

    fn run_key_rotation(
        &mut self,
        stops_when_staged: bool,
        progress: ProgressCallback<'_>,
    ) -> Result<(), ClusterError> {
        let setup = self.setup;
        let topology = self.topology.clone();
        let secrets_dir = self.secrets_dir.clone();
        let shared_keys = self.await_shared_keys(progress)?;
        let job = RefCell::new(self);
        let replace_pods = |progress: ProgressCallback<'_>| job.borrow_mut().distribute(progress);
        let pods = PodKeys {
            topology: &topology,
            secrets_dir: &secrets_dir,
            timeout: setup.timeout,
            shared_keys,
            replace_pods: &replace_pods,
        };
        setup
            .procedures
            .rotate_data_key(&pods, stops_when_staged, progress)
    }

    /// Only the first region generates a key. The other waits for the file in which that one has staged it.
    fn await_shared_keys(&self, progress: ProgressCallback<'_>) -> Result<Option<KeyFile>, ClusterError> {
        let own = self.key_file()?;
        if self.is_first_region() || own.is_rotating {
            return Ok(None);
        }
        let instruction = "rotation.dataKey: `secrets.initial` has no new key; stage one in the first region, save its keys, and \
                           repeat `shanraq cluster helm share` for this one";
        let mut is_announced = false;
        // The kubelet refreshes the mounted Secret.
        poll_until(self.setup.timeout, || {
            let text =
                std::fs::read_to_string(self.setup.initial_secrets.join(KEYS_FILE)).unwrap_or_default();
            let shared = KeyFile::parse(&text).ok().filter(|it| adds_one_key(it, &own));
            if shared.is_none() && !std::mem::replace(&mut is_announced, true) {
                progress(instruction);
            }
            Ok(shared.map(Some).ok_or_else(|| instruction.to_owned()))
        })
    }

    fn key_file(&self) -> Result<KeyFile, ClusterError> {
        KeyFile::read(&FileSystem, &self.secrets_dir.join(KEYS_FILE))
            .map_err(|error| ClusterError::Refused(error.to_string()))
    }

    /// Stores the secrets, and replaces the pods whose files they change.
    fn distribute(&mut self, progress: ProgressCallback<'_>) -> Result<(), ClusterError> {
        let secrets = self.publish_again()?;
        self.replace_outdated_pods(self.wait_until_healthy()?, &secrets, progress)
    }
}

fn adds_one_key(shared: &KeyFile, own: &KeyFile) -> bool {
    shared.keys.len() == own.keys.len() + 1 && own.keys.iter().all(|key| shared.holds(&key.fingerprint))
}

/// A follower, and a writer that has not read the archive yet, also report that no key is missing.
fn confirms_bundle(report: &KeyReport, fingerprint: &str) -> bool {
    report.state_of(fingerprint).is_some()
        && report.base_backup_at > 0
        && report.keys_missing_from_bundle == 0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_writer_that_has_read_the_archive_confirms_a_bundle() {
        let confirms = |fingerprint: &str, base_backup_at, keys_missing_from_bundle| {
            let report = KeyReport {
                keys: vec![storage::KeyStatus {
                    id: storage::KeyId(2),
                    state: KeyState::Staged,
                    fingerprint: fingerprint.to_owned(),
                }],
                base_backup_at,
                keys_missing_from_bundle,
                ..KeyReport::default()
            };
            confirms_bundle(&report, "staged")
        };
        assert!(confirms("staged", 1, 0));
        assert!(!confirms("staged", 1, 1));
        assert!(!confirms("staged", 0, 0));
        assert!(!confirms("earlier", 1, 0));
    }
}
