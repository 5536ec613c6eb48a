//! Queries for holds (pending transfers): which are open, and what became of the others.

use super::Node;
use super::queries::{check_id_count, run_query};
use crate::reads::StateRead;
use crate::{ReadError, TransferView};
use ledger::{AccountId, TimestampNs, TransferId};
use std::cmp::Reverse;

impl Node {
    /// The newest open holds that debit or credit an account and were created before `before`, newest first.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn open_holds(
        &self,
        account: AccountId,
        before: TimestampNs,
        limit: usize,
    ) -> Result<Vec<TransferView>, ReadError> {
        check_id_count(limit)?;
        let view = self.read_state(StateRead::Snapshot).await?;
        let ids = run_query(move || {
            let holds = view.snapshot.open_pendings().filter(|hold| {
                hold.timestamp < before && [hold.debit_account_id, hold.credit_account_id].contains(&account)
            });
            let mut holds: Vec<_> = holds.map(|hold| (Reverse(hold.timestamp), hold.id)).collect();
            if holds.len() > limit {
                holds.select_nth_unstable(limit);
                holds.truncate(limit);
            }
            holds.sort_unstable();
            Ok(holds.into_iter().map(|(_, id)| id).collect::<Vec<_>>())
        });
        match ids.await? {
            ids if ids.is_empty() => Ok(Vec::new()),
            ids => self.transfers(ids).await,
        }
    }

    /// The post, void or expiry of a hold. `None` if the hold is open, or does not exist.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn hold_resolution(&self, hold: TransferId) -> Result<Option<TransferView>, ReadError> {
        let row = self
            .query_history(move |reader| reader.find_resolving_row(hold))
            .await?;
        row.map(|row| self.transfer_view(row)).transpose()
    }
}
