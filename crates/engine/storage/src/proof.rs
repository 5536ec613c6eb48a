//! HMAC tokens that prove possession of the ledger's data keys. A decrypt-only key proves nothing.

use crate::KeyRing;
use crate::keys::hex;

fn proofs(keys: &KeyRing, purpose: &[u8], message: &[u8]) -> Vec<String> {
    keys.trusted_keys()
        .iter()
        .map(|key| hex(&key.derive(purpose).mac(message)))
        .collect()
}

/// The tokens with which cluster nodes authenticate each other: one per trusted key, current key first. Any of
/// them is accepted, because keys are rotated one host at a time.
#[must_use]
pub fn member_proofs(keys: &KeyRing) -> Vec<String> {
    proofs(keys, b"member", b"")
}

/// The prefix of monitoring keys.
const MONITOR_KEY_PREFIX: &str = "shqm_";

/// The keys that monitoring uses to read metrics and to write to its own ledger: one per trusted key, current
/// key first. They are derived from the data keys, so they never have to be created, distributed or revoked.
#[must_use]
pub fn monitor_keys(keys: &KeyRing) -> Vec<String> {
    let proofs = proofs(keys, b"monitor", b"");
    proofs
        .into_iter()
        .map(|proof| format!("{MONITOR_KEY_PREFIX}{proof}"))
        .collect()
}

/// Tokens proving that a key file holder authorized creating the first administrator with this message: one
/// per trusted key, current key first.
#[must_use]
pub fn first_administrator_proofs(keys: &KeyRing, message: &str) -> Vec<String> {
    proofs(keys, b"first administrator", message.as_bytes())
}

/// Like [`first_administrator_proofs`], for issuing a new key to an administrator. The two kinds of token are
/// not interchangeable.
#[must_use]
pub fn recovery_proofs(keys: &KeyRing, message: &str) -> Vec<String> {
    proofs(keys, b"new key of an administrator", message.as_bytes())
}
