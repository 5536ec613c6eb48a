//! Base backups: the snapshot and index files of a node at one block, from which it can start without a full
//! replay.
//!
//! The manifest `<ledger>/points/<ms since 1970>` is JSON and is written last. It names files in
//! `<ledger>/files/<ms>-<SHA-256>`, which stay encrypted as they were in the data directory. Backups share
//! the files that did not change.

use crate::check_log::CheckLog;
use crate::pack::parse_number;
use crate::store::{BUFFER_BYTES, PutOutcome};
use crate::timeline::short_hash;
use crate::{ArchiveError, Store};
use aws_lc_rs::digest::{Context, SHA256, digest};
use data_encoding::HEXLOWER;
use jiff::Timestamp;
use journal::BlockHash;
use ledger::Height;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Component, Path};
use std::sync::Arc;
use storage::StorageFile;

/// Files are verified in ranges of this size.
pub(crate) const VERIFY_RANGE_BYTES: u64 = 8 << 20;
/// The grace period for unreferenced files, which may belong to a backup that is still being written.
pub(crate) const UNREFERENCED_GRACE_MS: i64 = 7 * 24 * 3_600_000;

/// The manifest of a base backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BaseBackup {
    /// The creation time.
    pub made: Timestamp,
    /// The height of the block at which the backup was taken.
    #[serde(with = "height")]
    pub height: Height,
    /// A prefix of that block's hash.
    pub hash: String,
    files: Vec<BaseBackupFile>,
    /// The SHA-256 of the other fields. Manifests written by earlier releases have none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    checksum: Option<String>,
    /// User-assigned names. A named backup never expires.
    #[serde(skip)]
    pub names: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct BaseBackupFile {
    /// Relative to the data directory.
    pub(crate) name: String,
    pub(crate) object: String,
    pub(crate) sha256: String,
    pub(crate) bytes: u64,
}

impl BaseBackup {
    /// The total size of its files.
    #[must_use]
    pub fn total_bytes(&self) -> u64 {
        self.files.iter().map(|file| file.bytes).sum()
    }

    /// Whether the backup was taken at the block with this hash.
    #[must_use]
    pub fn is_at_block(&self, hash: BlockHash) -> bool {
        self.hash == short_hash(hash)
    }

    pub(crate) fn files(&self) -> &[BaseBackupFile] {
        &self.files
    }

    fn manifest_key(&self) -> String {
        format!("{:020}", self.made.as_millisecond())
    }

    /// The object name of the manifest.
    #[must_use]
    pub fn manifest_object(&self, ledger: &str) -> String {
        format!("{}/{}", manifests_folder(ledger), self.manifest_key())
    }

    fn expected_checksum(&self) -> String {
        let fields = (self.made, self.height.0, &self.hash, &self.files);
        let text = serde_json::to_vec(&fields).expect("strings and numbers serialize to JSON");
        HEXLOWER.encode(digest(&SHA256, &text).as_ref())
    }

    /// Checks a manifest that was read from `object`.
    fn validate(&self, ledger: &str, object: &str) -> Result<(), String> {
        if self
            .checksum
            .as_ref()
            .is_some_and(|checksum| *checksum != self.expected_checksum())
        {
            return Err("the manifest does not match its checksum".to_owned());
        }
        if self.manifest_object(ledger) != object {
            return Err(format!(
                "the manifest belongs to the base backup of {}",
                self.made
            ));
        }
        for file in &self.files {
            let is_relative_path = Path::new(&file.name)
                .components()
                .all(|part| matches!(part, Component::Normal(_)));
            let parsed_name = file
                .object
                .strip_prefix(&format!("{ledger}/files/"))
                .and_then(parse_file_name);
            if !is_relative_path || parsed_name.is_none_or(|(_, sha256)| sha256 != file.sha256) {
                return Err(format!(
                    "the manifest's entry for the file {:?} is invalid",
                    file.name
                ));
            }
        }
        Ok(())
    }
}

mod height {
    use ledger::Height;
    use serde::{Deserialize, Deserializer, Serializer};

    pub fn serialize<S: Serializer>(height: &Height, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_u64(height.0)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Height, D::Error> {
        u64::deserialize(deserializer).map(Height)
    }
}

fn manifests_folder(ledger: &str) -> String {
    format!("{ledger}/points")
}

/// Whether a base backup can have this name.
#[must_use]
pub fn is_valid_backup_name(name: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'_';
    (1..=64).contains(&name.len()) && name.bytes().all(is_allowed)
}

fn names_folder(ledger: &str) -> String {
    format!("{ledger}/names")
}

/// Parses the upload time (ms since 1970) and the SHA-256 from the name of a stored file.
pub(crate) fn parse_file_name(name: &str) -> Option<(i64, &str)> {
    let (created_ms, sha256) = name.split_once('-').filter(|(_, sha256)| sha256.len() == 64)?;
    Some((
        i64::try_from(parse_number(created_ms)?)
            .ok()
            .filter(|created_ms| *created_ms < i64::MAX / 2)?,
        sha256,
    ))
}

/// Verifies the files of base backups. A file that several backups share is downloaded once.
pub struct BackupChecker<'a> {
    store: &'a Store,
    /// The size of each stored file, by object name.
    sizes: BTreeMap<String, u64>,
    /// Whether each downloaded file matched its hash.
    verified: BTreeMap<String, bool>,
    /// The URLs of the files that an earlier check found intact.
    recently_intact: BTreeSet<String>,
}

impl<'a> BackupChecker<'a> {
    /// Lists the stored files of a ledger.
    ///
    /// # Errors
    /// [`ArchiveError::Store`].
    pub fn new(store: &'a Store, ledger: &str) -> Result<Self, ArchiveError> {
        let folder = format!("{ledger}/files");
        let files = store.list_names_and_sizes(&folder)?.into_iter();
        let sizes = files
            .map(|(name, bytes)| (format!("{folder}/{name}"), bytes))
            .collect();
        Ok(Self {
            store,
            sizes,
            verified: BTreeMap::new(),
            recently_intact: store.check_log.as_ref().map(CheckLog::load).unwrap_or_default(),
        })
    }

    /// Returns the first file that is missing or has the wrong size. It downloads nothing.
    #[must_use]
    pub fn check_sizes(&self, backup: &BaseBackup) -> Option<ArchiveError> {
        backup
            .files
            .iter()
            .find_map(|file| match self.sizes.get(&file.object) {
                None => Some(damaged_file_error(backup, file, "is missing")),
                Some(bytes) => {
                    (*bytes != file.bytes).then(|| damaged_file_error(backup, file, "has the wrong size"))
                }
            })
    }

    /// Returns the first file that is missing or does not match its hash.
    ///
    /// # Errors
    /// [`ArchiveError::Store`].
    pub fn check(&mut self, backup: &BaseBackup) -> Result<Option<ArchiveError>, ArchiveError> {
        if let Some(damage) = self.check_sizes(backup) {
            return Ok(Some(damage));
        }
        for file in &backup.files {
            if !self.is_file_intact(&file.object, file.bytes, &file.sha256)? {
                return Ok(Some(damaged_file_error(
                    backup,
                    file,
                    "does not match its checksum",
                )));
            }
        }
        Ok(None)
    }

    fn is_file_intact(&mut self, object: &str, bytes: u64, sha256: &str) -> Result<bool, ArchiveError> {
        if self.sizes.get(object) != Some(&bytes) {
            return Ok(false);
        }
        if let Some(matches) = self.verified.get(object) {
            return Ok(*matches);
        }
        let url = self.store.url(object);
        if self.recently_intact.contains(&url) {
            return Ok(true);
        }
        let mut context = Context::new(&SHA256);
        for range in 0..bytes.div_ceil(VERIFY_RANGE_BYTES) {
            let from = range * VERIFY_RANGE_BYTES;
            context.update(
                &self
                    .store
                    .get_range_throttled(object, from..bytes.min(from + VERIFY_RANGE_BYTES))?,
            );
        }
        let matches = HEXLOWER.encode(context.finish().as_ref()) == sha256;
        if matches && let Some(log) = &self.store.check_log {
            log.add(&url);
        }
        self.verified.insert(object.to_owned(), matches);
        Ok(matches)
    }
}

pub(crate) fn damaged_file_error(backup: &BaseBackup, file: &BaseBackupFile, problem: &str) -> ArchiveError {
    ArchiveError::BaseBackup {
        object: file.object.clone(),
        reason: format!(
            "this file of the base backup at block {} {problem}",
            backup.height
        ),
    }
}

impl Store {
    /// The base backups of a ledger, oldest first. A damaged manifest is skipped with a warning.
    ///
    /// # Errors
    /// [`ArchiveError::Store`].
    pub fn base_backups(&self, ledger: &str) -> Result<Vec<BaseBackup>, ArchiveError> {
        let (backups, damage) = self.read_base_backups(ledger)?;
        for error in damage {
            tracing::warn!(%error, "a base backup in the archive is damaged");
        }
        Ok(backups)
    }

    /// The base backups of a ledger, and an [`ArchiveError::BaseBackup`] for each damaged manifest and each
    /// name without a backup.
    ///
    /// # Errors
    /// [`ArchiveError::Store`].
    pub fn read_base_backups(
        &self,
        ledger: &str,
    ) -> Result<(Vec<BaseBackup>, Vec<ArchiveError>), ArchiveError> {
        let keys_by_name = self.backup_names(ledger)?;
        let (mut backups, mut damage) = (Vec::new(), Vec::new());
        for (name, _) in self.list_names_and_sizes(&manifests_folder(ledger))? {
            let object = format!("{}/{name}", manifests_folder(ledger));
            let Some(text) = parse_number(&name).map_or(Ok(None), |_| self.get_if_present(&object))? else {
                continue;
            };
            let backup = serde_json::from_slice::<BaseBackup>(&text).map_err(|error| error.to_string());
            match backup.and_then(|backup| backup.validate(ledger, &object).map(|()| backup)) {
                Ok(backup) => {
                    let own_names = keys_by_name.iter().filter(|(_, key)| *key == name);
                    backups.push(BaseBackup {
                        names: own_names.map(|(name, _)| name.clone()).collect(),
                        ..backup
                    });
                }
                Err(reason) => damage.push(ArchiveError::BaseBackup { object, reason }),
            }
        }
        for (name, _) in keys_by_name
            .iter()
            .filter(|(_, key)| !backups.iter().any(|backup| backup.manifest_key() == *key))
        {
            damage.push(ArchiveError::BaseBackup {
                object: format!("{}/{name}", names_folder(ledger)),
                reason: "the base backup with this name is missing or damaged".to_owned(),
            });
        }
        Ok((backups, damage))
    }

    /// Returns each user-assigned name, with the key of its base backup.
    fn backup_names(&self, ledger: &str) -> Result<Vec<(String, String)>, ArchiveError> {
        let mut keys_by_name = Vec::new();
        for (name, bytes) in self.list_names_and_sizes(&names_folder(ledger))? {
            // Anything else is a foreign file.
            if is_valid_backup_name(&name) && bytes <= 20 {
                let key = self.get_if_present(&format!("{}/{name}", names_folder(ledger)))?;
                keys_by_name.extend(key.map(|key| (name, String::from_utf8_lossy(&key).into_owned())));
            }
        }
        Ok(keys_by_name)
    }

    /// Uploads a base backup: the files of a data directory as of the given block.
    ///
    /// # Errors
    /// [`ArchiveError::Store`], or [`ArchiveError::BaseBackup`] if a file cannot be read.
    pub fn upload_base_backup(
        &self,
        ledger: &str,
        (height, hash): (Height, BlockHash),
        files: &[(String, Arc<dyn StorageFile>)],
    ) -> Result<BaseBackup, ArchiveError> {
        let now = Timestamp::now();
        let mut checker = BackupChecker::new(self, ledger)?;
        let mut reusable_files = self.find_reusable_files(ledger, now)?;
        let mut backup = BaseBackup {
            // Truncated to milliseconds, to match the object name.
            made: Timestamp::from_millisecond(now.as_millisecond()).unwrap_or(now),
            height,
            hash: short_hash(hash),
            files: Vec::new(),
            checksum: None,
            names: Vec::new(),
        };
        for (name, file) in files {
            let read_error = |error: io::Error| ArchiveError::BaseBackup {
                object: name.clone(),
                reason: error.to_string(),
            };
            // The file may grow while it is being read.
            let bytes = file.length().map_err(read_error)?;
            let sha256 = sha256_of_file(&**file, bytes).map_err(read_error)?;
            let object = match reusable_files.get(&(sha256.clone(), bytes)) {
                // Reusing a damaged file would corrupt every later backup too.
                Some(object) if checker.is_file_intact(object, bytes, &sha256)? => object.clone(),
                _ => {
                    let object = format!("{ledger}/files/{}-{sha256}", backup.manifest_key());
                    self.put_file(&object, &**file, bytes)?;
                    reusable_files.insert((sha256.clone(), bytes), object.clone());
                    object
                }
            };
            backup.files.push(BaseBackupFile {
                name: name.clone(),
                object,
                sha256,
                bytes,
            });
        }
        backup.checksum = Some(backup.expected_checksum());
        let text = serde_json::to_vec_pretty(&backup).expect("strings and numbers serialize to JSON");
        let object = backup.manifest_object(ledger);
        match self.put_new(&object, text)? {
            PutOutcome::Written => Ok(backup),
            PutOutcome::AlreadyExists => Err(ArchiveError::BaseBackup {
                object,
                reason: "another base backup was created in the same millisecond".to_owned(),
            }),
        }
    }

    /// Returns the stored files that will not expire soon, by hash and size: those of the newest backup, and
    /// those of recent unfinished ones.
    fn find_reusable_files(
        &self,
        ledger: &str,
        now: Timestamp,
    ) -> Result<BTreeMap<(String, u64), String>, ArchiveError> {
        let newest_backup_files = self
            .base_backups(ledger)?
            .pop()
            .map_or_else(Vec::new, |backup| backup.files);
        let mut reusable_files: BTreeMap<_, _> = newest_backup_files
            .into_iter()
            .map(|file| ((file.sha256, file.bytes), file.object))
            .collect();
        for (name, bytes) in self.list_names_and_sizes(&format!("{ledger}/files"))? {
            let Some((created_ms, sha256)) = parse_file_name(&name) else {
                continue;
            };
            if created_ms + UNREFERENCED_GRACE_MS / 2 > now.as_millisecond() {
                let object = format!("{ledger}/files/{name}");
                reusable_files.entry((sha256.to_owned(), bytes)).or_insert(object);
            }
        }
        Ok(reusable_files)
    }

    /// Names a base backup, which protects it from expiry until the name is removed.
    ///
    /// # Errors
    /// [`ArchiveError::Store`], or [`ArchiveError::BaseBackup`] if the name is taken.
    pub fn name_backup(&self, ledger: &str, backup: &BaseBackup, name: &str) -> Result<(), ArchiveError> {
        let object = format!("{}/{name}", names_folder(ledger));
        match self.put_new(&object, backup.manifest_key().into_bytes())? {
            PutOutcome::Written => Ok(()),
            PutOutcome::AlreadyExists => Err(ArchiveError::BaseBackup {
                object,
                reason: "this name is taken".to_owned(),
            }),
        }
    }

    /// Removes the name of a base backup.
    ///
    /// # Errors
    /// [`ArchiveError::Store`].
    pub fn remove_backup_name(&self, ledger: &str, name: &str) -> Result<(), ArchiveError> {
        self.remove(vec![format!("{}/{name}", names_folder(ledger))])
    }
}

pub(crate) fn sha256_of_file(file: &dyn StorageFile, bytes: u64) -> io::Result<String> {
    let mut context = Context::new(&SHA256);
    let mut buffer = vec![0; BUFFER_BYTES];
    let mut offset = 0;
    while offset < bytes {
        let chunk_bytes = usize::try_from(bytes - offset).map_or(BUFFER_BYTES, |left| left.min(BUFFER_BYTES));
        file.read_exact_at(&mut buffer[..chunk_bytes], offset)?;
        context.update(&buffer[..chunk_bytes]);
        offset += chunk_bytes as u64;
    }
    Ok(HEXLOWER.encode(context.finish().as_ref()))
}
