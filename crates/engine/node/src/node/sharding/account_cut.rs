//! Reads the totals of accounts on several shards at one consistent cut.

use super::Node;
use super::calls::Target;
use super::own_shard::OwnShard;
use crate::node::queries::check_id_count;
use crate::{AccountView, ReadError};
use boxed_async::boxed;
use futures::future::try_join_all;
use ledger::{AccountId, Balances, TimestampNs};
use shards::ShardId;
use std::collections::{BTreeSet, HashMap};

impl Node {
    /// Like [`Node::accounts`], with all totals as of one time. Needs only the shards that own the accounts.
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn accounts_at_one_cut(&self, ids: Vec<AccountId>) -> Result<Vec<AccountView>, ReadError> {
        match self.all_shards() {
            Some(shards) => Box::pin(shards.accounts_at_one_cut(ids)).await,
            None => self.local_accounts(ids).await,
        }
    }
}

impl super::AllShards {
    async fn accounts_at_one_cut(&self, ids: Vec<AccountId>) -> Result<Vec<AccountView>, ReadError> {
        check_id_count(ids.len())?;
        let owners: BTreeSet<ShardId> = ids.iter().map(|id| self.placement.owner(id.0)).collect();
        if owners.len() < 2 {
            return self.accounts(ids).await;
        }
        let reads: Vec<_> = owners
            .into_iter()
            .map(|shard| self.on(shard).last_timestamp())
            .collect();
        let cut = try_join_all(reads).await?.into_iter().max().unwrap_or_default();
        let read = move |shard, ids| Target::lookup_accounts_at(shard, cut, ids);
        self.found(&ids, (|id| id.0, |it: &AccountView| it.account.id.0), read)
            .await
    }
}

impl OwnShard<'_> {
    pub(super) async fn lookup_accounts_at(
        self,
        cut: TimestampNs,
        ids: Vec<AccountId>,
    ) -> Result<Vec<AccountView>, ReadError> {
        self.reach(cut).await?;
        let mut found = self.accounts(ids).await?;
        found.retain(|it| it.account.timestamp <= cut);
        self.rewind_totals(cut, &mut found).await?;
        Ok(found)
    }

    /// Gives accounts their totals at `cut`. They must have been read after this shard reached the cut.
    pub(super) async fn rewind_totals(
        self,
        cut: TimestampNs,
        views: &mut [AccountView],
    ) -> Result<(), ReadError> {
        if views.is_empty() || self.last_timestamp().await? <= cut {
            return Ok(());
        }
        let ids: Vec<AccountId> = views.iter().map(|it| it.account.id).collect();
        let accounts = self.node.find_accounts(ids).await?;
        let totals = self.node.scan_history(move |reader| {
            let mut totals = HashMap::<u128, Balances>::new();
            for found in accounts {
                let (_, _, balances) = reader.balance_at(found.number, cut)?.unwrap_or_default();
                totals.insert(found.account.id.0, balances);
            }
            Ok(totals)
        });
        let totals = totals.await?;
        for view in views {
            view.account.balances = *totals.get(&view.account.id.0).ok_or(ReadError::Unavailable)?;
        }
        Ok(())
    }
}
