//! Copies of a set of account keys, which only a recovery key opens.
//!
//! A node can write a copy but cannot read one, so an old archive and the data keys do not give an erased name. Each copy is
//! `<ledger>/account-keys/<set>-<bundle>-<destroyed keys>-<digest>`: an ephemeral X25519 public key, and the files in the format of a
//! bundle. While there is no bundle, the object `<set>-missing` shows that a copy is needed.

use crate::bundle::{decrypt_bundle, encrypt_bundle, sha256};
use crate::recovery_key::KEY_BYTES;
use crate::{ArchiveError, RecoveryBundle, RecoveryKey, Store};
use aws_lc_rs::agreement::{self, PrivateKey, UnparsedPublicKey, X25519};
use aws_lc_rs::digest::{SHA256, digest};
use std::collections::BTreeSet;

const PUBLIC_KEY_BYTES: usize = 32;

fn copies_folder(ledger: &str) -> String {
    format!("{ledger}/account-keys")
}

fn private_key_of(recovery_key: &RecoveryKey) -> PrivateKey {
    let seed = digest(&SHA256, &[b"account keys ", &recovery_key.bytes()[..]].concat());
    PrivateKey::from_private_key(&X25519, seed.as_ref()).expect("any 32 bytes are an X25519 key")
}

fn public_half(key: &PrivateKey) -> Vec<u8> {
    let public = key.compute_public_key().expect("an X25519 key has a public half");
    public.as_ref().to_vec()
}

pub(crate) fn public_key_of(recovery_key: &RecoveryKey) -> Vec<u8> {
    public_half(&private_key_of(recovery_key))
}

/// `None` if `peer` is no usable public key.
fn shared_secret(own: &PrivateKey, peer: &[u8]) -> Option<[u8; KEY_BYTES]> {
    let to_array = |secret: &[u8]| secret.try_into().or(Err(()));
    agreement::agree(own, UnparsedPublicKey::new(&X25519, peer), (), to_array).ok()
}

impl Store {
    /// Makes sure that each recent bundle has a copy of these files. `destroyed` is the number of keys that they lack.
    /// Returns the names of the objects that are current.
    ///
    /// # Errors
    /// [`ArchiveError::Store`].
    ///
    /// # Panics
    /// Panics if the system's random generator fails.
    pub fn add_key_copies(
        &self,
        ledger: &str,
        set: u32,
        destroyed: usize,
        files: &RecoveryBundle,
    ) -> Result<BTreeSet<String>, ArchiveError> {
        let content = sha256(&serde_json::to_vec(files).expect("a map of strings serializes to JSON"));
        let (stored, mut current) = (self.key_copies(ledger, set)?, BTreeSet::new());
        for (bundle_ms, public_key) in self.bundle_public_keys(ledger)? {
            let name = format!(
                "{}/{set:08x}-{bundle_ms:020}-{destroyed}-{content:.16}",
                copies_folder(ledger)
            );
            let ephemeral = PrivateKey::generate(&X25519).expect("the system's random generator works");
            let Some(secret) = shared_secret(&ephemeral, &public_key) else {
                continue;
            };
            if !stored.contains(&name) {
                self.put_new(
                    &name,
                    [public_half(&ephemeral), encrypt_bundle(files, &name, secret)].concat(),
                )?;
            }
            current.insert(name);
        }
        if current.is_empty() {
            let name = format!("{}/{set:08x}-missing", copies_folder(ledger));
            if !stored.contains(&name) {
                self.put_new(&name, name.clone().into_bytes())?;
            }
            current.insert(name);
        }
        Ok(current)
    }

    /// The most keys that any copy of a set has destroyed.
    ///
    /// # Errors
    /// [`ArchiveError::Store`].
    pub fn destroyed_in_key_copies(&self, ledger: &str, set: u32) -> Result<usize, ArchiveError> {
        let count = |name: &String| name.rsplit('/').next()?.split('-').nth(2)?.parse().ok();
        Ok(self
            .key_copies(ledger, set)?
            .iter()
            .filter_map(count)
            .max()
            .unwrap_or(0))
    }

    /// Whether the ledger keeps its account keys in the archive, but the newest recovery key opens none of them.
    ///
    /// # Errors
    /// [`ArchiveError::Store`].
    pub fn lacks_key_copy(&self, ledger: &str) -> Result<bool, ArchiveError> {
        let copies = self.list(&copies_folder(ledger))?;
        let newest = self
            .newest_bundle_time_ms(ledger)?
            .map(|ms| format!("-{ms:020}-"));
        let is_for_newest = |name: &String| newest.as_ref().is_some_and(|it| name.contains(it));
        Ok(!copies.is_empty() && !copies.iter().any(|it| is_for_newest(&it.name)))
    }

    /// Removes every copy of a set, except those in `kept`.
    ///
    /// # Errors
    /// [`ArchiveError::Store`], also if the credentials do not allow deletion.
    pub fn remove_key_copies(
        &self,
        ledger: &str,
        set: u32,
        kept: &BTreeSet<String>,
    ) -> Result<(), ArchiveError> {
        let outdated = Vec::from_iter(&self.key_copies(ledger, set)? - kept);
        match outdated.is_empty() {
            true => Ok(()),
            false => self.remove(outdated),
        }
    }

    fn key_copies(&self, ledger: &str, set: u32) -> Result<BTreeSet<String>, ArchiveError> {
        let (folder, prefix) = (copies_folder(ledger), format!("{set:08x}-"));
        let objects = self
            .list(&folder)?
            .into_iter()
            .filter(|it| it.name.starts_with(&prefix));
        Ok(objects.map(|it| format!("{folder}/{}", it.name)).collect())
    }

    /// The files of one bundle's intact copies. A later copy replaces an earlier one's files.
    pub(crate) fn decrypt_key_copies(
        &self,
        ledger: &str,
        bundle_ms: u64,
        recovery_key: &RecoveryKey,
    ) -> Result<RecoveryBundle, ArchiveError> {
        let (folder, own_key) = (copies_folder(ledger), private_key_of(recovery_key));
        let mut copies = self.list(&folder)?;
        copies.retain(|it| it.name.contains(&format!("-{bundle_ms:020}-")));
        copies.sort_by_key(|it| it.written_at);
        let mut files = RecoveryBundle::new();
        for name in copies.iter().map(|it| format!("{folder}/{}", it.name)) {
            let object = self.get(&name)?;
            let decrypt = |(peer, rest)| decrypt_bundle(rest, &name, shared_secret(&own_key, peer)?);
            files.extend(
                object
                    .split_at_checked(PUBLIC_KEY_BYTES)
                    .and_then(decrypt)
                    .unwrap_or_default(),
            );
        }
        Ok(files)
    }
}
