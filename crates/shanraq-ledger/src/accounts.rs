//! The account table: looks accounts up by number or id, and stores what is needed to recognize a retry.
//!
//! Account numbers are dense, and timestamps increase with them. The table must not depend on ledger rules.
//! Each account takes under 200 bytes: 128 for the account, 8 of extra data and about 10 in the index.

use crate::cow::{CowChunks, SharedChunks};
use crate::hash::IdHasher;
use crate::hot_path::prefetch;
use crate::{Account, AccountFlags, AccountId, AccountNumber, LedgerId, TimestampNs};
use hashbrown::HashTable;
use std::collections::BTreeMap;

/// Length of the prefix that identifies encrypted metadata, which starts with its synthetic nonce and tag.
const TAG_BYTES: usize = 32;

/// A prefix of an account's encrypted metadata, long enough to distinguish a retry from a conflicting
/// request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct MetadataTag {
    pub(crate) len: u8,
    pub(crate) bytes: [u8; TAG_BYTES],
}

impl MetadataTag {
    pub(crate) fn from_ciphertext(ciphertext: &[u8]) -> Self {
        let len = ciphertext.len().min(TAG_BYTES);
        let mut bytes = [0; TAG_BYTES];
        bytes[..len].copy_from_slice(&ciphertext[..len]);
        Self {
            len: len as u8,
            bytes,
        }
    }
}

/// Per-account data that the hot path does not need.
#[derive(Clone, Copy, Debug, Default)]
struct AccountExtra {
    /// Index into `tags` plus 1, or 0 if the account was created without metadata.
    tag_position: u32,
    /// An account that was created closed can never reopen, and a retry must also set the closed flag.
    created_closed: bool,
}

/// A copy-on-write view of the account table, held by a snapshot.
#[derive(Clone, Debug)]
pub(crate) struct SharedAccounts {
    accounts: SharedChunks<Account>,
    extras: SharedChunks<AccountExtra>,
    tags: SharedChunks<MetadataTag>,
}

/// All accounts in creation order, with an index by id.
#[derive(Debug)]
pub(crate) struct Accounts {
    accounts: CowChunks<Account>,
    extras: CowChunks<AccountExtra>,
    tags: CowChunks<MetadataTag>,
    index: HashTable<u32>,
    hasher: IdHasher,
    /// The number of accounts in each ledger that has any.
    counts: BTreeMap<LedgerId, u32>,
}

impl Accounts {
    pub(crate) fn new(hasher: IdHasher) -> Self {
        Self {
            accounts: CowChunks::default(),
            extras: CowChunks::default(),
            tags: CowChunks::default(),
            index: HashTable::new(),
            hasher,
            counts: BTreeMap::new(),
        }
    }

    pub(crate) fn len(&self) -> u32 {
        self.accounts.len() as u32
    }

    #[inline]
    pub(crate) fn find(&self, id: AccountId) -> Option<AccountNumber> {
        let hash = self.hasher.hash(id.0);
        self.index
            .find(hash, |&number| self.accounts.get(number as usize).id == id)
            .map(|&number| AccountNumber(number))
    }

    /// Starts loading the account that probably has this id, and returns its number.
    #[inline(always)]
    pub(crate) fn prefetch(&self, id: AccountId) -> Option<AccountNumber> {
        let number = *self.index.find(self.hasher.hash(id.0), |_| true)?;
        prefetch(self.accounts.get(number as usize));
        Some(AccountNumber(number))
    }

    /// Like [`Accounts::find`], but first tries what [`Accounts::prefetch`] returned.
    #[inline(always)]
    pub(crate) fn find_with_guess(
        &self,
        id: AccountId,
        guess: Option<AccountNumber>,
    ) -> Option<AccountNumber> {
        guess
            .filter(|number| self.get(*number).id == id)
            .or_else(|| self.find(id))
    }

    /// # Panics
    /// If the account does not exist.
    #[inline]
    pub(crate) fn get(&self, number: AccountNumber) -> &Account {
        self.accounts.get(number.0 as usize)
    }

    /// # Panics
    /// If the account does not exist.
    #[inline]
    pub(crate) fn get_mut(&mut self, number: AccountNumber) -> &mut Account {
        self.accounts.get_mut(number.0 as usize)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Account> {
        self.accounts.iter()
    }

    pub(crate) fn counts(&self) -> &BTreeMap<LedgerId, u32> {
        &self.counts
    }

    /// The account's id must not be in the table yet.
    ///
    /// # Panics
    /// If the table already holds 2^32 − 1 accounts.
    pub(crate) fn push(
        &mut self,
        account: Account,
        created_closed: bool,
        tag: Option<MetadataTag>,
    ) -> AccountNumber {
        *self.counts.entry(account.ledger).or_default() += 1;
        let tag = tag.map_or(0, |tag| self.tags.push(tag) as u32 + 1);
        let number = u32::try_from(self.accounts.push(account)).unwrap_or(u32::MAX);
        assert!(number != AccountNumber::NONE.0, "account numbers are exhausted");
        self.extras.push(AccountExtra {
            tag_position: tag,
            created_closed,
        });
        let (accounts, hasher) = (&self.accounts, self.hasher);
        self.index
            .insert_unique(hasher.hash(account.id.0), number, |&other| {
                hasher.hash(accounts.get(other as usize).id.0)
            });
        AccountNumber(number)
    }

    /// Undoes the last [`Accounts::push`].
    pub(crate) fn pop(&mut self) {
        let Some(account) = self.accounts.pop() else {
            return;
        };
        if let Some(count @ 2..) = self.counts.remove(&account.ledger) {
            self.counts.insert(account.ledger, count - 1);
        }
        let number = self.len();
        let hash = self.hasher.hash(account.id.0);
        if let Ok(entry) = self.index.find_entry(hash, |&other| other == number) {
            entry.remove();
        }
        if self.extras.pop().is_some_and(|extra| extra.tag_position != 0) {
            self.tags.pop();
        }
    }

    /// Returns the flags at creation, so that a retry still matches after the account is closed.
    pub(crate) fn flags_at_creation(&self, number: AccountNumber) -> AccountFlags {
        let current = self.get(number).flags;
        let closed = AccountFlags::CLOSED;
        if self.extras.get(number.0 as usize).created_closed {
            current | closed
        } else {
            current - closed
        }
    }

    /// Returns the tag of the metadata supplied at creation.
    pub(crate) fn metadata_tag(&self, number: AccountNumber) -> Option<MetadataTag> {
        let tag = self.extras.get(number.0 as usize).tag_position.checked_sub(1)?;
        Some(*self.tags.get(tag as usize))
    }

    /// Returns the timestamp of the newest account, or 0 if there are no accounts.
    pub(crate) fn last_timestamp(&self) -> TimestampNs {
        match self.accounts.len() {
            0 => TimestampNs(0),
            len => self.accounts.get(len - 1).timestamp,
        }
    }

    /// Whether an account was created at exactly that time.
    pub(crate) fn is_timestamp_taken(&self, timestamp: TimestampNs) -> bool {
        let (mut low, mut high) = (0, self.accounts.len());
        while low < high {
            let middle = low + (high - low) / 2;
            match self.accounts.get(middle).timestamp.cmp(&timestamp) {
                std::cmp::Ordering::Equal => return true,
                std::cmp::Ordering::Less => low = middle + 1,
                std::cmp::Ordering::Greater => high = middle,
            }
        }
        false
    }

    pub(crate) fn share(&mut self) -> SharedAccounts {
        SharedAccounts {
            accounts: self.accounts.share(),
            extras: self.extras.share(),
            tags: self.tags.share(),
        }
    }
}

impl SharedAccounts {
    pub(crate) fn len(&self) -> u32 {
        self.accounts.len() as u32
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Account> {
        self.accounts.iter()
    }

    /// Yields each account, whether it was created closed, and its metadata tag.
    pub(crate) fn iter_with_extras(&self) -> impl Iterator<Item = (&Account, bool, Option<MetadataTag>)> {
        let mut tags = self.tags.iter();
        self.accounts
            .iter()
            .zip(self.extras.iter())
            .map(move |(account, extra)| {
                // Tags are appended together with the accounts that have them, so both orders agree.
                let tag = if extra.tag_position == 0 {
                    None
                } else {
                    tags.next().copied()
                };
                (account, extra.created_closed, tag)
            })
    }
}
