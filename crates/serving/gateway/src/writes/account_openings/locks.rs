//! Lets one request at a time decide about an account number, or about the parts of an account.
//!
//! The sequencer alone keeps the directory consistent. But an account on an added shard is created before its number is stored, and
//! no other request may take the number in between. All of them run on the writer of shard 0, so a lock in this process suffices.

use crate::AuthError;
use std::collections::BTreeSet;
use std::time::Instant;
use tokio::sync::watch;

/// The account ids and the hashes of numbers that are locked.
#[derive(Default)]
pub(crate) struct PartLocks(watch::Sender<BTreeSet<u128>>);

/// Releases its keys when it is dropped.
pub(crate) struct HeldLocks<'a> {
    locks: &'a PartLocks,
    keys: BTreeSet<u128>,
}

impl PartLocks {
    /// Takes all keys at once, so that two requests cannot deadlock. Cancel safe.
    pub(crate) async fn acquire(
        &self,
        keys: BTreeSet<u128>,
        deadline: Instant,
    ) -> Result<HeldLocks<'_>, AuthError> {
        let mut changes = self.0.subscribe();
        loop {
            let is_taken = self.0.send_if_modified(|locked| {
                let is_free = locked.is_disjoint(&keys);
                if is_free {
                    locked.extend(&keys);
                }
                is_free
            });
            if is_taken {
                return Ok(HeldLocks { locks: self, keys });
            }
            if tokio::time::timeout_at(deadline.into(), changes.changed())
                .await
                .is_err()
            {
                return Err(AuthError::DeadlineExceeded);
            }
        }
    }
}

impl Drop for HeldLocks<'_> {
    fn drop(&mut self) {
        self.locks
            .0
            .send_modify(|locked| locked.retain(|it| !self.keys.contains(it)));
    }
}
