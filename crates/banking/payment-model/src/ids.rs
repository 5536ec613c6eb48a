//! Derives ledger ids. The same file and mapping always give the same ids, which makes imports idempotent.
//!
//! The byte layout must never change. It is described in `docs/development/stored-formats.md`.

use crate::AccountRef;
use aws_lc_rs::digest::SHA256;
pub use batch_hash::sha256_hex;
use ledger::{AccountId, TransferId};
use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

const CACHED_IDS_MAX: usize = 4_096;

/// The purpose of an account. It is part of the account id, so that no external identifier can refer to one
/// of the bank's clearing or equity accounts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[repr(u32)]
pub enum AccountKind {
    /// Held by a customer or by the bank under an external identifier.
    Own = 1,
    /// An internal account through which other banks settle.
    Clearing = 2,
    /// An internal account against which opening balances are booked.
    Opening = 3,
}

/// Whether an import defined the account, so that its id derives from its number.
#[must_use]
pub fn is_opened_by_import(account: &ledger::Account) -> bool {
    account.user_data_32 == AccountKind::Own as u32 && account.user_data_128 != 0
}

impl AccountKind {
    /// The key under which an account's metadata stores its identifier.
    pub fn metadata_key(self) -> &'static str {
        match self {
            Self::Own => "account",
            Self::Clearing => "clearing",
            Self::Opening => "opening",
        }
    }

    fn scheme(self) -> &'static str {
        match self {
            Self::Own => "",
            Self::Clearing => "shanraq:clearing",
            Self::Opening => "shanraq:opening",
        }
    }
}

/// What is hashed: a domain and its parts, each prefixed with its length as four big-endian bytes.
fn encode(domain: &str, parts: &[&str]) -> Vec<u8> {
    let parts = std::iter::once(&domain).chain(parts);
    let mut bytes = Vec::with_capacity(parts.clone().map(|it| 4 + it.len()).sum());
    for part in parts {
        bytes.extend((part.len() as u32).to_be_bytes());
        bytes.extend_from_slice(part.as_bytes());
    }
    bytes
}

fn digest(domain: &str, parts: &[&str]) -> [u8; 32] {
    aws_lc_rs::digest::digest(&SHA256, &encode(domain, parts))
        .as_ref()
        .as_chunks()
        .0[0]
}

/// The first 16 bytes of the digest, big-endian. Never 0 or the maximum, which are not valid ids.
fn id_from(digest: [u8; 32]) -> u128 {
    u128::from_be_bytes(digest.as_chunks().0[0]).clamp(1, u128::MAX - 1)
}

fn id128(domain: &str, parts: &[&str]) -> u128 {
    id_from(digest(domain, parts))
}

fn account_parts<'a>(kind: AccountKind, account: &'a AccountRef, currency: &'a str) -> [&'a str; 4] {
    [kind.scheme(), account.scheme(), account.id(), currency]
}

/// The id of the ledger account for an identifier and a currency.
#[must_use]
pub fn account_id(kind: AccountKind, account: &AccountRef, currency: &str) -> AccountId {
    IdCache::default().account_id(kind, account, currency)
}

/// Like [`account_id`] for each identifier, but faster.
#[must_use]
pub fn account_ids(kind: AccountKind, accounts: &[AccountRef], currency: &str) -> Vec<AccountId> {
    let encoded: Vec<_> = accounts
        .iter()
        .map(|it| encode("account", &account_parts(kind, it, currency)))
        .collect();
    let digests = batch_hash::sha256_each(&Vec::from_iter(encoded.iter().map(|it| [&it[..], &[]])));
    digests.into_iter().map(|it| AccountId(id_from(it))).collect()
}

/// The `user_data_128` shared by an identifier's accounts in all currencies.
#[must_use]
pub fn account_reference(kind: AccountKind, account: &AccountRef) -> u128 {
    IdCache::default().account_reference(kind, account)
}

/// The ids of recent accounts, because most rows of a file share their debtor and clearing account. The default caches nothing.
#[derive(Clone, Debug, Default)]
pub struct IdCache(Option<Arc<Mutex<IdsByInput>>>);

type IdsByInput = HashMap<Vec<u8>, u128>;

impl IdCache {
    pub(crate) fn enabled() -> Self {
        Self(Some(Arc::default()))
    }

    fn id128(&self, domain: &str, parts: &[&str]) -> u128 {
        let Some(ids) = &self.0 else {
            return id128(domain, parts);
        };
        let mut ids = ids.lock().unwrap_or_else(PoisonError::into_inner);
        if ids.len() == CACHED_IDS_MAX {
            ids.clear();
        }
        *ids.entry(encode(domain, parts))
            .or_insert_with(|| id128(domain, parts))
    }

    pub fn account_id(&self, kind: AccountKind, account: &AccountRef, currency: &str) -> AccountId {
        AccountId(self.id128("account", &account_parts(kind, account, currency)))
    }

    pub(crate) fn account_reference(&self, kind: AccountKind, account: &AccountRef) -> u128 {
        self.id128(
            "account-reference",
            &[kind.scheme(), account.scheme(), account.id()],
        )
    }
}

/// The id of a payment's transfer.
#[must_use]
pub fn transfer_id(parts: &[&str]) -> TransferId {
    TransferId(id128("transfer", parts))
}

/// The transfer id of an account's opening balance. An account only ever has one.
#[must_use]
pub fn opening_id(account: AccountId) -> TransferId {
    transfer_id(&["opening", &account.0.to_string()])
}

/// A transfer's `user_data_128`, derived from the payer's reference (UETR, else EndToEndId); 0 if there is
/// neither.
#[must_use]
pub fn payment_reference(text: &str) -> u128 {
    if text.is_empty() {
        0
    } else {
        id128("payment-reference", &[text])
    }
}

/// The `user_data_64` shared by all payments of a file, so that they can be queried together.
#[must_use]
pub fn file_reference(initiator: &str, message_id: &str) -> u64 {
    let bytes = digest("file-reference", &[initiator, message_id]);
    let mut head = [0; 8];
    head.copy_from_slice(&bytes[..8]);
    u64::from_be_bytes(head).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    // The expected values were computed with an independent SHA-256 implementation.
    #[test]
    fn derived_ids_never_change() {
        let iban = AccountRef::Iban("DE89370400440532013000".to_owned());
        assert_eq!(account_id(AccountKind::Own, &iban, "EUR").0, PINNED_ACCOUNT);
        assert_eq!(
            transfer_id(&["pain.001", "party", "MSG", "PMT", "INSTR", "E2E", ""]).0,
            PINNED_TRANSFER
        );
    }

    const PINNED_ACCOUNT: u128 = 46_370_872_178_271_895_437_517_312_445_175_179_574;
    const PINNED_TRANSFER: u128 = 304_271_816_224_901_415_948_130_626_839_895_913_308;

    #[test]
    fn part_boundaries_affect_the_id() {
        assert_ne!(transfer_id(&["ab", "c"]), transfer_id(&["a", "bc"]));
        assert_ne!(transfer_id(&["a", ""]), transfer_id(&["a"]));
    }

    #[test]
    fn external_identifier_never_refers_to_a_clearing_account() {
        let name = AccountRef::other("", "TARGET").expect("the identifier is valid");
        let own = account_id(AccountKind::Own, &name, "EUR");
        assert_ne!(own, account_id(AccountKind::Clearing, &name, "EUR"));
        assert_ne!(own, account_id(AccountKind::Own, &name, "USD"));
    }
}
