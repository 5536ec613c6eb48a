//! How transfers relate to each other. Only their home shard knows that, and related transfers have the same home.

use super::Node;
use super::own_shard::OwnShard;
use crate::ReadError;
use boxed_async::boxed;
use ledger::envelope::Envelope;
use ledger::{Row, RowNumber, Transfer, TransferId};
use shards::ShardId;
use shards::codec::struct_codec;
use std::collections::HashSet;

/// The relations of a transfer that its own fields do not show.
#[derive(Clone, Copy, Debug)]
pub struct Relations {
    pub id: TransferId,
    /// The transfer that it refunds.
    pub refund_of: Option<TransferId>,
    /// The first transfer of the linked chain that it continues.
    pub first_leg: Option<TransferId>,
}
struct_codec!(Relations {
    id,
    refund_of,
    first_leg
});

impl Node {
    /// The shard that owns a transfer's id.
    #[must_use]
    pub fn home_of_transfer(&self, id: TransferId) -> ShardId {
        self.placement().map_or(ShardId::FIRST, |it| it.owner(id.0))
    }

    /// The relations of those transfers that have any. They must be applied transfers with one home, as this node has read them.
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn relations(&self, rows: Vec<(RowNumber, Transfer)>) -> Result<Vec<Relations>, ReadError> {
        let Some((_, first)) = rows.first() else {
            return Ok(Vec::new());
        };
        match self.all_shards() {
            // The number may be that of another shard's copy.
            Some(shards) => {
                let ids = rows.iter().map(|(_, it)| it.id).collect();
                shards.owner_of(first.id.0).relations(ids).await
            }
            None => self.local_relations(rows).await,
        }
    }

    /// The ids of the linked chain that contains a transfer, in order. It is empty unless the transfer was applied.
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn chain(&self, id: TransferId) -> Result<Vec<TransferId>, ReadError> {
        match self.all_shards() {
            Some(shards) => shards.owner_of(id.0).chain(id).await,
            None => self.query_history(move |reader| reader.chain(id)).await,
        }
    }

    /// Those of these transfers whose chain debits several accounts and credits several, in their ledger. They must have
    /// one home.
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn pooled_legs(&self, ids: Vec<TransferId>) -> Result<Vec<TransferId>, ReadError> {
        match (ids.first(), self.all_shards()) {
            (None, _) => Ok(ids),
            (Some(first), Some(shards)) => shards.owner_of(first.0).pooled_legs(ids).await,
            (Some(_), None) => self.query_history(move |reader| reader.pooled_legs(&ids)).await,
        }
    }

    /// Adds to each of this shard's rows whether it is a refund to the party that paid.
    #[boxed]
    pub(super) async fn mark_returns(&self, rows: Vec<Row>) -> Result<Vec<(Row, bool)>, ReadError> {
        let records = self.records();
        let refunds = rows
            .iter()
            .filter(|it| records.original_of(&it.transfer).is_some());
        let ids: Vec<TransferId> = refunds.map(|it| it.transfer.id).collect();
        let mut returns = HashSet::new();
        if !ids.is_empty() {
            let stored = self
                .query_history(move |reader| reader.lookup_transfers(&ids))
                .await?;
            for refund in stored.into_iter().flatten() {
                if Envelope::parse(refund.metadata.as_deref().unwrap_or_default())
                    .party_change
                    .is_none()
                {
                    returns.insert(refund.row.transfer.id);
                }
            }
        }
        Ok(rows
            .into_iter()
            .map(|row| (row, returns.contains(&row.transfer.id)))
            .collect())
    }

    async fn local_relations(&self, rows: Vec<(RowNumber, Transfer)>) -> Result<Vec<Relations>, ReadError> {
        let numbers = rows.iter().map(|(number, _)| *number).collect();
        let first_legs = self
            .query_history(move |reader| reader.first_legs(&numbers))
            .await?;
        let records = self.records();
        let relations = rows.iter().map(|(number, transfer)| Relations {
            id: transfer.id,
            refund_of: records.original_of(transfer),
            first_leg: first_legs.get(number).copied(),
        });
        Ok(relations
            .filter(|it| it.refund_of.or(it.first_leg).is_some())
            .collect())
    }
}

impl OwnShard<'_> {
    pub(super) async fn relations(self, ids: Vec<TransferId>) -> Result<Vec<Relations>, ReadError> {
        let rows = self
            .node
            .query_history(move |reader| reader.lookup_transfers(&ids))
            .await?;
        let rows = rows
            .into_iter()
            .flatten()
            .map(|it| (it.number, it.row.transfer))
            .collect();
        self.node.local_relations(rows).await
    }

    pub(super) async fn pooled_legs(self, ids: Vec<TransferId>) -> Result<Vec<TransferId>, ReadError> {
        self.node
            .query_history(move |reader| reader.pooled_legs(&ids))
            .await
    }

    pub(super) async fn chain(self, id: TransferId) -> Result<Vec<TransferId>, ReadError> {
        self.node.query_history(move |reader| reader.chain(id)).await
    }
}
