//! Follows a hold to its renewal and back. Only their home shard has the rows next to each other.

use super::Node;
use super::own_shard::OwnShard;
use crate::{ReadError, TransferView};
use boxed_async::boxed;
use ledger::envelope::Renewal;
use ledger::{Transfer, TransferFlags, TransferId};

impl Node {
    /// The hold that continues the one which this transfer has posted or voided, if there is one.
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn renewal_after(&self, resolution: &Transfer) -> Result<Option<TransferView>, ReadError> {
        let id = resolution.id;
        if id.0 == 0 || !resolution.flags.contains(TransferFlags::LINKED) {
            return Ok(None);
        }
        match self.all_shards() {
            Some(shards) => shards.owner_of(id.0).renewal_after(id).await,
            None => self.local_renewal_after(id).await,
        }
    }

    /// Those of these holds that are renewals, each with the hold with which its payment began. They must have one home.
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn original_holds(
        &self,
        ids: Vec<TransferId>,
    ) -> Result<Vec<(TransferId, TransferId)>, ReadError> {
        match (ids.first(), self.all_shards()) {
            (None, _) => Ok(Vec::new()),
            (Some(first), Some(shards)) => shards.owner_of(first.0).original_holds(ids).await,
            (Some(_), None) => self.local_original_holds(ids).await,
        }
    }

    async fn local_renewal_after(&self, resolution: TransferId) -> Result<Option<TransferView>, ReadError> {
        let next = self
            .query_history(move |reader| reader.next_leg(resolution))
            .await?;
        let renewal = next.filter(|it| Renewal::of(it.metadata.as_ref()).is_some());
        renewal.map(|row| self.transfer_view(row)).transpose()
    }

    async fn local_original_holds(
        &self,
        ids: Vec<TransferId>,
    ) -> Result<Vec<(TransferId, TransferId)>, ReadError> {
        let rows = self
            .query_history(move |reader| reader.lookup_transfers(&ids))
            .await?;
        let rows = rows.into_iter().flatten();
        let renewals =
            rows.filter_map(|it| Some((it.row.transfer.id, Renewal::of(it.metadata.as_ref())?.original)));
        Ok(renewals.collect())
    }
}

impl OwnShard<'_> {
    pub(super) async fn renewal_after(
        self,
        resolution: TransferId,
    ) -> Result<Option<TransferView>, ReadError> {
        self.node.local_renewal_after(resolution).await
    }

    pub(super) async fn original_holds(
        self,
        ids: Vec<TransferId>,
    ) -> Result<Vec<(TransferId, TransferId)>, ReadError> {
        self.node.local_original_holds(ids).await
    }
}
