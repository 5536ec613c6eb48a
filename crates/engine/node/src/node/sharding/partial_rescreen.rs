//! Reads of single shards for a rescreen during an outage, and the announcement of its result.
//!
//! Writers keep that result only in memory. One that lacks it waits, as it does during any rescreen.

use super::Node;
use super::encoding::Query;
use super::own_shard::OwnShard;
use crate::{AccountView, Page, ReadError, ScheduledPage, ScheduledQuery};
use boxed_async::boxed;
use history::Filter;
use ledger::Transfer;
use shards::ShardId;
use std::sync::Arc;

/// A finished rescreen of the holders on some shards, and of the payments among them.
pub(crate) struct PartialRescreen {
    pub revision: u64,
    pub shards: Vec<ShardId>,
}

impl OwnShard<'_> {
    pub(super) async fn accept_rescreen(
        self,
        revision: u64,
        shards: Vec<ShardId>,
    ) -> Result<bool, ReadError> {
        let rescreen = Arc::new(PartialRescreen { revision, shards });
        self.node.inner.shared.gate.partial_rescreen.store(Some(rescreen));
        Ok(true)
    }
}

impl Node {
    /// The shards that a partial rescreen has covered at the current revision of the lists. Empty if there was none.
    #[must_use]
    pub fn rescreened_shards(&self) -> Vec<ShardId> {
        let revision = self.controls().compliance().screening().revision;
        let rescreen = self.inner.shared.gate.partial_rescreen.load_full();
        rescreen
            .filter(|it| it.revision == revision)
            .map_or_else(Vec::new, |it| it.shards.clone())
    }

    /// Lets these shards resume their schedules and the captures among them. They must have journaled the findings.
    ///
    /// # Errors
    /// [`ReadError`]. The call can be repeated.
    #[boxed]
    pub async fn announce_rescreen(&self, revision: u64, covered: &[ShardId]) -> Result<(), ReadError> {
        let shards = self.all_shards().ok_or(ReadError::Unavailable)?;
        for shard in covered {
            shards
                .on(*shard)
                .accept_rescreen(revision, covered.to_vec())
                .await?;
        }
        Ok(())
    }

    /// One page of a shard's schedule.
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn schedule_of_shard(
        &self,
        shard: ShardId,
        query: ScheduledQuery,
    ) -> Result<ScheduledPage, ReadError> {
        let shards = self.all_shards().ok_or(ReadError::Unavailable)?;
        shards
            .on(shard)
            .scheduled(query.account, query.after, query.limit as u32)
            .await
    }

    /// The open holds whose id and accounts all belong to these shards.
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn open_holds_within(&self, covered: &[ShardId]) -> Result<Vec<Transfer>, ReadError> {
        let shards = self.all_shards().ok_or(ReadError::Unavailable)?;
        let mut holds: Vec<Transfer> = Vec::new();
        for shard in covered {
            holds.extend(shards.on(*shard).all_open_holds().await?);
        }
        let is_covered = |id: u128| covered.contains(&shards.placement.owner(id));
        holds.retain(|it| is_covered(it.debit_account_id.0) && is_covered(it.credit_account_id.0));
        Ok(holds)
    }

    /// One page of a shard's accounts. Its cursor is valid only for that shard.
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn accounts_of_shard(
        &self,
        shard: ShardId,
        mut filter: Filter,
    ) -> Result<Page<AccountView>, ReadError> {
        let shards = self.all_shards().ok_or(ReadError::Unavailable)?;
        let cut = shards.on(shard).last_timestamp().await?;
        filter.timestamp_max = cut;
        shards.on(shard).accounts_until(cut, Query(filter)).await
    }
}
