//! Finds transfers by reference. The index knows only a short hash, so every candidate is confirmed by decrypting it.

use super::Node;
use crate::{Page, ReadError, TransferView};
use boxed_async::boxed;
use history::Filter;
use ledger::RowKind;

/// How many candidates are read from the index at a time.
const CANDIDATES_PER_READ: u32 = 256;

impl Node {
    /// Finds the applied transfers whose own reference equals `reference`, unless it is erased. Leave
    /// `filter.account` as `None`.
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn transfers_with_reference(
        &self,
        reference: String,
        filter: Filter,
    ) -> Result<Page<TransferView>, ReadError> {
        match self.all_shards() {
            Some(shards) => Box::pin(shards.transfers_with_reference(reference, filter)).await,
            None => self.local_transfers_with_reference(reference, filter).await,
        }
    }

    /// One full page of this node's rows, including its copies of other shards' transfers.
    pub(super) async fn local_transfers_with_reference(
        &self,
        reference: String,
        mut filter: Filter,
    ) -> Result<Page<TransferView>, ReadError> {
        filter.validate()?;
        // During an outage of the key store, an empty page would claim that the payment does not exist.
        self.key_set()?;
        let hash = self.inner.metadata_cipher.reference_hash(&reference);
        let limit = filter.limit as usize;
        filter.limit = CANDIDATES_PER_READ;
        let mut items: Vec<TransferView> = Vec::new();
        loop {
            let candidates = self
                .scan_history(move |reader| reader.reference_candidates(hash, &filter))
                .await?;
            for stored in candidates.items {
                filter.after = Some(stored.number);
                let view = self.transfer_view(stored)?;
                if view.row.kind != RowKind::Applied || view.reference.as_ref() != Some(&reference) {
                    continue;
                }
                if items.len() == limit {
                    let next_cursor = items.last().map(|it| it.number);
                    return Ok(Page { items, next_cursor });
                }
                items.push(view);
            }
            if !candidates.has_more {
                return Ok(Page {
                    items,
                    next_cursor: None,
                });
            }
        }
    }
}
