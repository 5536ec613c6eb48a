//! Queries for holds (pending transfers): which are open, and what became of the others.

use super::Node;
use super::queries::check_id_count;

use crate::run_query;
use crate::{ReadError, TransferView};
use ledger::{AccountId, TimestampNs, TransferId};
use std::cmp::Reverse;

impl Node {
    pub(super) async fn local_open_holds(
        &self,
        account: AccountId,
        before: TimestampNs,
        limit: usize,
    ) -> Result<Vec<TransferView>, ReadError> {
        check_id_count(limit)?;
        let view = self.ledger_view().await?;
        let internal = self.placement().map(|it| it.internal());
        let ids = run_query(move || {
            let holds = view.snapshot.open_pendings().filter(|hold| {
                let is_reservation = internal.is_some_and(|it| it.contains(hold.id.0));
                !is_reservation
                    && hold.timestamp < before
                    && [hold.debit_account_id, hold.credit_account_id].contains(&account)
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
            ids => self.local_transfers(ids).await,
        }
    }

    pub(super) async fn local_hold_resolution(
        &self,
        hold: TransferId,
    ) -> Result<Option<TransferView>, ReadError> {
        let row = self
            .query_history(move |reader| reader.find_resolving_row(hold))
            .await?;
        row.map(|row| self.transfer_view(row)).transpose()
    }
}
