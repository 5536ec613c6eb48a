//! Recovery bundles: the ledger's data keys and the installation's files, encrypted under a recovery key.
//!
//! `<ledger>/kit/<ms since 1970>` holds `SHQKIT` and a version (2 bytes), a salt (16), the tag (16), and JSON
//! encrypted with AES-256-GCM under a key derived from the recovery key and the salt.
//! `<ledger>/kit-index/<the same ms>` is unencrypted JSON with the bundle's hash and a fingerprint of each
//! data key in it, so that a node can check the bundle without the recovery key.

use crate::pack::parse_number;
use crate::recovery_key::{KEY_BYTES, KeyShares, RecoveryKey};
use crate::store::PutOutcome;
use crate::{ArchiveError, Store};
use aws_lc_rs::digest::{SHA256, digest};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use data_encoding::HEXLOWER;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::{SystemTime, UNIX_EPOCH};
use storage::{DataKey, KeyId, KeyRing, NONCE_BYTES, TAG_BYTES};

const MAGIC: &[u8; 8] = b"SHQKIT\0\x01";
const SALT_BYTES: usize = 16;
/// The recovery keys of this many bundles open the account keys.
const PUBLIC_KEYS_MAX: usize = 16;

/// File contents by relative path, with `/` as the separator.
pub type RecoveryBundle = BTreeMap<String, Vec<u8>>;

/// A decrypted recovery bundle.
pub struct DecryptedBundle {
    /// Its files, and those of the newest copies of the account keys.
    pub bundle: RecoveryBundle,
    /// The line numbers of the key shares that belong to another recovery key.
    pub unused_lines: Vec<usize>,
    /// False if the archive has a later bundle that these shares cannot decrypt.
    pub is_newest: bool,
}

/// The newest bundle of a ledger, compared with the data keys in use.
#[derive(Debug)]
pub struct BundleState {
    /// When it was written. `None` if the ledger has no bundle.
    pub created_at: Option<Timestamp>,
    /// The keys that it is not known to hold. A bundle that is damaged or has no index holds none.
    pub missing_keys: Vec<KeyId>,
    /// The name of the object, if it is damaged or missing.
    pub damaged_object: Option<String>,
}

#[derive(Serialize, Deserialize)]
struct BundleIndex {
    sha256: String,
    keys: Vec<String>,
    /// The copies of the account keys are encrypted to it. A bundle of release 0.5.0 or earlier has none.
    public_key: Option<String>,
}

pub(crate) fn sha256(bytes: &[u8]) -> String {
    HEXLOWER.encode(digest(&SHA256, bytes).as_ref())
}

fn derive_bundle_key(secret: [u8; KEY_BYTES], salt: &[u8]) -> DataKey {
    DataKey::new(KeyId(1), secret).derive(&[b"recovery kit ", salt].concat())
}

fn bundles_folder(ledger: &str) -> String {
    format!("{ledger}/kit")
}

impl Store {
    /// Stores a bundle and reads it back. `keys` are the data keys that it holds.
    ///
    /// # Errors
    /// [`ArchiveError::Store`], or [`ArchiveError::UndecryptableBundle`] if the bundle that is read back
    /// differs.
    ///
    /// # Panics
    /// Panics if the system's random generator fails.
    pub fn upload_bundle(
        &self,
        ledger: &str,
        recovery_key: &RecoveryKey,
        bundle: &RecoveryBundle,
        keys: &KeyRing,
    ) -> Result<(), ArchiveError> {
        let object = encrypt_bundle(bundle, ledger, recovery_key.bytes());
        let mut time_ms = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .map_or(0, |since| since.as_millis());
        while self.put_new(
            &format!("{}/{time_ms:020}", bundles_folder(ledger)),
            object.clone(),
        )? == PutOutcome::AlreadyExists
        {
            time_ms += 1;
        }
        if self.get(&format!("{}/{time_ms:020}", bundles_folder(ledger)))? != object {
            return Err(ArchiveError::UndecryptableBundle(ledger.to_owned()));
        }
        let index = BundleIndex {
            sha256: sha256(&object),
            keys: keys.all_keys().iter().map(|key| key.fingerprint()).collect(),
            public_key: Some(HEXLOWER.encode(&crate::key_copies::public_key_of(recovery_key))),
        };
        let index = serde_json::to_vec(&index).expect("strings serialize to JSON");
        self.put_new(&format!("{}-index/{time_ms:020}", bundles_folder(ledger)), index)
            .map(drop)
    }

    /// Copies the newest bundle of another archive, if it is intact and newer than those here.
    ///
    /// # Errors
    /// [`ArchiveError::Store`].
    pub fn copy_bundle_from(&self, source: &Self, ledger: &str) -> Result<(), ArchiveError> {
        let index_folder = format!("{}-index", bundles_folder(ledger));
        let own_time_ms = self.timestamps_ms(&index_folder)?.pop();
        let newest = source.timestamps_ms(&index_folder)?.pop();
        let Some(time_ms) = newest.filter(|_| newest > own_time_ms) else {
            return Ok(());
        };
        let bundle_name = format!("{}/{time_ms:020}", bundles_folder(ledger));
        let index_name = format!("{index_folder}/{time_ms:020}");
        let (bundle, index) = (source.get(&bundle_name)?, source.get(&index_name)?);
        if serde_json::from_slice::<BundleIndex>(&index).is_ok_and(|it| it.sha256 == sha256(&bundle)) {
            // The index comes last, so an interrupted copy is repeated.
            self.put_new(&bundle_name, bundle.to_vec())?;
            self.put_new(&index_name, index.to_vec())?;
        }
        Ok(())
    }

    /// The public keys of the newest bundles, each with the time in its bundle's name.
    pub(crate) fn bundle_public_keys(&self, ledger: &str) -> Result<Vec<(u64, Vec<u8>)>, ArchiveError> {
        let (folder, mut keys) = (format!("{}-index", bundles_folder(ledger)), Vec::new());
        for time_ms in self
            .timestamps_ms(&folder)?
            .into_iter()
            .rev()
            .take(PUBLIC_KEYS_MAX)
        {
            let index = serde_json::from_slice::<BundleIndex>(&self.get(&format!("{folder}/{time_ms:020}"))?);
            let key = index
                .ok()
                .and_then(|it| HEXLOWER.decode(it.public_key?.as_bytes()).ok());
            keys.extend(key.map(|key| (time_ms, key)));
        }
        Ok(keys)
    }

    /// The times in the names of a folder's objects, in ascending order.
    fn timestamps_ms(&self, folder: &str) -> Result<Vec<u64>, ArchiveError> {
        Ok(self
            .list_names_and_sizes(folder)?
            .iter()
            .filter_map(|(name, _)| parse_number(name))
            .collect())
    }

    /// Decrypts the newest bundle for which there are enough shares.
    ///
    /// # Errors
    /// [`ArchiveError::NoBundle`], [`ArchiveError::Store`], [`ArchiveError::UndecryptableBundle`].
    pub fn decrypt_newest_bundle(
        &self,
        ledger: &str,
        shares: &KeyShares,
    ) -> Result<DecryptedBundle, ArchiveError> {
        let timestamps_ms = self.timestamps_ms(&bundles_folder(ledger))?;
        let newest = *timestamps_ms
            .last()
            .ok_or_else(|| ArchiveError::NoBundle(ledger.to_owned()))?;
        let candidate_keys = shares.candidate_keys();
        for time_ms in timestamps_ms.into_iter().rev() {
            let object = self.get(&format!("{}/{time_ms:020}", bundles_folder(ledger)))?;
            let decrypt = |(key, _): &(RecoveryKey, _)| decrypt_bundle(&object, ledger, key.bytes());
            if let Some((mut bundle, (key, share_lines))) =
                candidate_keys.iter().find_map(|it| Some((decrypt(it)?, it)))
            {
                bundle.extend(self.decrypt_key_copies(ledger, time_ms, key)?);
                let unused_lines = shares.line_numbers().difference(share_lines).copied().collect();
                return Ok(DecryptedBundle {
                    bundle,
                    unused_lines,
                    is_newest: time_ms == newest,
                });
            }
        }
        Err(ArchiveError::UndecryptableBundle(ledger.to_owned()))
    }

    /// The time in the name of the newest bundle or index, in ms since 1970. It downloads nothing.
    ///
    /// # Errors
    /// [`ArchiveError::Store`].
    pub fn newest_bundle_time_ms(&self, ledger: &str) -> Result<Option<u64>, ArchiveError> {
        let indexed = self
            .timestamps_ms(&format!("{}-index", bundles_folder(ledger)))?
            .pop();
        Ok(self.timestamps_ms(&bundles_folder(ledger))?.pop().max(indexed))
    }

    /// Checks that the newest bundle is intact and holds all of `keys`.
    ///
    /// # Errors
    /// [`ArchiveError::Store`].
    pub fn bundle_state(&self, ledger: &str, keys: &KeyRing) -> Result<BundleState, ArchiveError> {
        let keys = keys.all_keys();
        let mut state = BundleState {
            created_at: None,
            missing_keys: keys.iter().map(|key| key.id()).collect(),
            damaged_object: None,
        };
        let Some(time_ms) = self.newest_bundle_time_ms(ledger)? else {
            return Ok(state);
        };
        state.created_at = i64::try_from(time_ms)
            .ok()
            .and_then(|ms| Timestamp::from_millisecond(ms).ok());
        let index = self.get_if_present(&format!("{}-index/{time_ms:020}", bundles_folder(ledger)))?;
        let index = index.and_then(|index| serde_json::from_slice::<BundleIndex>(&index).ok());
        let object = format!("{}/{time_ms:020}", bundles_folder(ledger));
        let is_intact = |bundle: bytes::Bytes| match &index {
            Some(index) => sha256(&bundle) == index.sha256,
            None => bundle.starts_with(MAGIC) && bundle.len() > MAGIC.len() + SALT_BYTES + TAG_BYTES,
        };
        if !self.get_if_present(&object)?.is_some_and(is_intact) {
            state.damaged_object = Some(self.url(&object));
        }
        let Some(index) = index.filter(|_| state.damaged_object.is_none()) else {
            return Ok(state);
        };
        let missing = keys.iter().filter(|key| !index.keys.contains(&key.fingerprint()));
        state.missing_keys = missing.map(|key| key.id()).collect();
        Ok(state)
    }
}

/// Decryption needs the same `context`.
pub(crate) fn encrypt_bundle(bundle: &RecoveryBundle, context: &str, secret: [u8; KEY_BYTES]) -> Vec<u8> {
    let encoded_files: BTreeMap<&String, String> = bundle
        .iter()
        .map(|(name, bytes)| (name, STANDARD.encode(bytes)))
        .collect();
    let mut ciphertext = serde_json::to_vec(&encoded_files).expect("a map of strings serializes to JSON");
    let mut object = MAGIC.to_vec();
    let mut salt = [0; SALT_BYTES];
    aws_lc_rs::rand::fill(&mut salt).expect("the system's random generator works");
    object.extend_from_slice(&salt);
    // The key is unique to this salt, so a zero nonce is safe.
    let tag = derive_bundle_key(secret, &salt).encrypt([0; NONCE_BYTES], context.as_bytes(), &mut ciphertext);
    object.extend_from_slice(&tag);
    object.append(&mut ciphertext);
    object
}

pub(crate) fn decrypt_bundle(
    object: &[u8],
    context: &str,
    secret: [u8; KEY_BYTES],
) -> Option<RecoveryBundle> {
    let rest = object.strip_prefix(MAGIC)?;
    let (salt, rest) = rest.split_first_chunk::<SALT_BYTES>()?;
    let (tag, ciphertext) = rest.split_first_chunk::<TAG_BYTES>()?;
    let mut plaintext = ciphertext.to_vec();
    derive_bundle_key(secret, salt)
        .decrypt([0; NONCE_BYTES], context.as_bytes(), &mut plaintext, tag)
        .ok()?;
    let encoded_files: BTreeMap<String, String> = serde_json::from_slice(&plaintext).ok()?;
    let files = encoded_files
        .into_iter()
        .map(|(name, text)| Some((name, STANDARD.decode(text).ok()?)));
    files.collect()
}
