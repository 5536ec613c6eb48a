//! Reads that run on the sequencer's thread against the live ledger.

use super::Node;
use super::queries::{check_id_count, log_history_error};
use crate::reads::{Inspection, StateRead};
use crate::{Clock as _, ReadError};
use ledger::{Archive, Events, Ledger, LedgerDescription, Transfer, TransferReply};

impl Node {
    /// The replies that a chain of transfers would get now; see [`Ledger::preview`].
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn preview(&self, chain: Events<Transfer>) -> Result<Vec<TransferReply>, ReadError> {
        check_id_count(chain.events.len())?;
        let now = self.clock().now();
        let replies = self.inspect(move |ledger, history| ledger.preview(&history, now, &chain));
        replies.await?.map_err(log_history_error)
    }

    /// The descriptions of all ledgers that have one, in ascending id order.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn ledger_descriptions(&self) -> Result<Vec<LedgerDescription>, ReadError> {
        self.inspect(|ledger, _| ledger.descriptions().cloned().collect())
            .await
    }

    async fn inspect<T: Send + 'static>(
        &self,
        read: impl FnOnce(&mut Ledger, &dyn Archive) -> T + Send + 'static,
    ) -> Result<T, ReadError> {
        let inspection: Inspection = Box::new(move |ledger, history| Box::new(read(ledger, history)));
        let result = self
            .read_state(|sender| StateRead::Inspect(inspection, sender))
            .await?;
        Ok(*result.downcast().expect("the inspection returns a T"))
    }
}
