//! Extends import locks to the added shards, so that each sequencer fences the payments that it books.
//!
//! Shard 0 grants the locks first, so imports cannot deadlock, and only its lease needs renewing. A shard that is down
//! is skipped. It then rejects the holder's writes, and the import plans again.

use super::AllShards;
use super::own_shard::OwnShard;
use crate::{LockRequest, ReadError, Reply, Request, RequestBody, Share, SubmitError};
use futures::future::join_all;
use ledger::ActorId;
use shards::ShardId;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

const LOCK_TIMEOUT: Duration = Duration::from_secs(5);

impl AllShards {
    /// Repeats a request that shard 0 has granted. Returns false if the import must ask again.
    pub(super) async fn lock_added_shards(&self, request: LockRequest) -> bool {
        let mut calls = Vec::new();
        for shard in self.placement.shards() {
            if shard != ShardId::FIRST && !self.node.unreachable_shards().contains(&shard) {
                let call = self.on(shard).lock_imports(request.holder, request.keys.clone());
                calls.push(tokio::time::timeout(LOCK_TIMEOUT, call));
            }
        }
        let answers = join_all(calls).await;
        request.keys.is_empty()
            || answers
                .into_iter()
                .all(|it| it.is_ok_and(|is_held| is_held.unwrap_or(true)))
    }

    /// Rejects a write as a whole if shard 0 or one of its homes has lost the locks. If only one part were rejected,
    /// every retry would have an unknown outcome.
    pub(super) async fn require_import_locks(
        &self,
        holder: u128,
        mut homes: BTreeSet<ShardId>,
    ) -> Result<(), SubmitError> {
        homes.insert(ShardId::FIRST);
        for shard in homes {
            match self.on(shard).renew_import_locks(holder).await {
                Ok(true) => {}
                Ok(false) => return Err(SubmitError::LockLost),
                Err(_) => return Err(SubmitError::SHARD_UNAVAILABLE),
            }
        }
        Ok(())
    }
}

impl OwnShard<'_> {
    pub(super) async fn lock_imports(self, holder: u128, keys: Vec<u16>) -> Result<bool, ReadError> {
        self.send_lock_request(RequestBody::LockImports(LockRequest { holder, keys }))
            .await
    }

    pub(super) async fn renew_import_locks(self, holder: u128) -> Result<bool, ReadError> {
        self.send_lock_request(RequestBody::RenewImportLocks(holder))
            .await
    }

    async fn send_lock_request(self, body: RequestBody) -> Result<bool, ReadError> {
        let request = Request {
            actor: ActorId(0),
            body,
            deadline: Some(Instant::now() + LOCK_TIMEOUT),
        };
        match self.node.write_here(Share::default(), request, None).await {
            Ok(Reply::ImportLocksHeld(is_held)) => Ok(is_held),
            _ => Err(ReadError::Unavailable),
        }
    }
}
