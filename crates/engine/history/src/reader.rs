//! The read API of the index. Each call works on a single view, the most recently published one.

use crate::view::{RecordKind, RecordReader, View};
use crate::{Filter, HistoryError, Matches, Position, StoredRow, past_balances, query};
use arc_swap::ArcSwap;
use ledger::{
    AccountNumber, Archive, ArchiveFault, Balances, EncryptedMetadata, Resolution, RowKind, RowNumber,
    TimestampNs, TransferId, Used,
};
use std::collections::HashMap;
use std::sync::Arc;

/// Reads the index from any thread; cheap to clone. Never waits for the writer.
#[derive(Clone)]
pub struct Reader {
    pub(crate) current_view: Arc<ArcSwap<View>>,
}

impl Reader {
    /// The position that readers currently see.
    #[must_use]
    pub fn published_position(&self) -> Position {
        self.current_view.load().position
    }

    /// Ids in rows below this number can always be found through [`Archive`]. After a crash, this holds again
    /// once the rows that were not durable have been replayed.
    #[must_use]
    pub fn archived_below(&self) -> RowNumber {
        self.published_position().next_row
    }

    /// Looks up applied transfers by id, in request order. Unknown and failed ids yield `None`.
    ///
    /// # Errors
    /// [`HistoryError`] when the files cannot be read.
    pub fn lookup_transfers(&self, ids: &[TransferId]) -> Result<Vec<Option<StoredRow>>, HistoryError> {
        let view = self.current_view.load_full();
        ids.iter()
            .map(|&id| {
                let found = query::find_id(&view, id, u64::MAX)?;
                Ok(found.filter(|stored| stored.row.kind == RowKind::Applied))
            })
            .collect()
    }

    /// The row that used this id: an applied transfer, or the record of a failure.
    ///
    /// # Errors
    /// [`HistoryError`] when the files cannot be read.
    pub fn find_row_by_id(&self, id: TransferId) -> Result<Option<StoredRow>, HistoryError> {
        query::find_id(&self.current_view.load(), id, u64::MAX)
    }

    /// The post, void or expiry of a pending transfer, if it has one.
    ///
    /// # Errors
    /// [`HistoryError`] when the files cannot be read.
    pub fn find_resolving_row(&self, pending_id: TransferId) -> Result<Option<StoredRow>, HistoryError> {
        query::find_resolving_row(&self.current_view.load(), pending_id, u64::MAX)
    }

    /// Applied transfers and expiries that match.
    ///
    /// # Errors
    /// [`HistoryError::Filter`], or the files cannot be read.
    pub fn query_transfers(&self, filter: &Filter) -> Result<Matches<StoredRow>, HistoryError> {
        query::query_rows(&self.current_view.load_full(), filter, None)
    }

    /// Like [`Self::query_transfers`], without reading any metadata.
    ///
    /// # Errors
    /// [`HistoryError::Filter`], or the files cannot be read.
    pub fn query_bare_rows(
        &self,
        filter: &Filter,
    ) -> Result<Matches<(RowNumber, ledger::Row)>, HistoryError> {
        query::matching_rows(&self.current_view.load_full(), filter, None, |number, row, _| {
            Ok((number, row))
        })
    }

    /// Like [`Self::query_transfers`], among the rows that are indexed under this hash of a reference. Different
    /// references share a hash, so the caller must confirm each row.
    ///
    /// # Errors
    /// [`HistoryError::Filter`], or the files cannot be read.
    pub fn reference_candidates(
        &self,
        hash: u32,
        filter: &Filter,
    ) -> Result<Matches<StoredRow>, HistoryError> {
        query::query_rows(&self.current_view.load_full(), filter, Some(hash))
    }

    /// Accounts that match; `filter.account` is not used.
    ///
    /// # Errors
    /// [`HistoryError::Filter`], or the files cannot be read.
    pub fn query_accounts(&self, filter: &Filter) -> Result<Matches<AccountNumber>, HistoryError> {
        query::query_accounts(&self.current_view.load_full(), filter)
    }

    /// Returns the row number, timestamp and balances of an account's last entry at or before `at`, or `None`
    /// if there is none.
    ///
    /// # Errors
    /// [`HistoryError`] when the files cannot be read.
    pub fn balance_at(
        &self,
        account: AccountNumber,
        at: TimestampNs,
    ) -> Result<Option<(RowNumber, TimestampNs, Balances)>, HistoryError> {
        query::balance_at(&self.current_view.load_full(), account, at)
    }

    /// Like [`Reader::balance_at`] for the present, without reading a file.
    #[must_use]
    pub fn recent_balance(&self, account: AccountNumber) -> crate::RecentBalance {
        crate::recent_balance::find(&self.current_view.load(), account)
    }

    /// The balances at `at` of the accounts with these numbers. They are zero before an account's first entry.
    ///
    /// # Errors
    /// [`HistoryError`] when the files cannot be read.
    pub fn balances_at(
        &self,
        accounts: &[u32],
        at: TimestampNs,
    ) -> Result<HashMap<u32, Balances>, HistoryError> {
        past_balances::balances_at(&self.current_view.load_full(), accounts, at)
    }

    /// Returns an account's metadata, or `None` if it has none or does not exist.
    ///
    /// # Errors
    /// [`HistoryError`] when the files cannot be read.
    pub fn account_metadata(
        &self,
        account: AccountNumber,
    ) -> Result<Option<EncryptedMetadata>, HistoryError> {
        let view = self.current_view.load_full();
        if account >= view.position.next_account {
            return Ok(None);
        }
        let (_, blob) = RecordReader::new(&view, RecordKind::Accounts).account(u64::from(account.0))?;
        blob.map(|blob| view.read_blob(blob)).transpose()
    }

    /// Whether any row satisfies `is_match`, failed ids included. Reads the whole history.
    ///
    /// # Errors
    /// [`HistoryError`].
    pub fn any_row(&self, is_match: impl Fn(&ledger::Row) -> bool) -> Result<bool, HistoryError> {
        let view = self.current_view.load_full();
        let mut records = RecordReader::new(&view, RecordKind::Rows);
        for number in 0..view.end(RecordKind::Rows) {
            if is_match(&records.row(number)?.0) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

fn to_archive_fault(error: HistoryError) -> ArchiveFault {
    ArchiveFault(Box::new(error))
}

impl Archive for Reader {
    fn find(&self, id: TransferId, before: RowNumber) -> Result<Option<Used>, ArchiveFault> {
        let found = query::find_id(&self.current_view.load(), id, before.0).map_err(to_archive_fault)?;
        Ok(found.map(|stored| match stored.row.kind {
            RowKind::Burnt => Used::Burnt(stored.row.reason()),
            _ => Used::Applied {
                transfer: stored.row.transfer,
                metadata: stored.metadata,
            },
        }))
    }

    fn resolution(
        &self,
        pending_id: TransferId,
        before: RowNumber,
    ) -> Result<Option<Resolution>, ArchiveFault> {
        let found = query::find_resolving_row(&self.current_view.load(), pending_id, before.0);
        let found = found.map_err(to_archive_fault)?;
        Ok(found.and_then(|stored| query::resolution_of(&stored.row)))
    }

    fn timestamp_taken(&self, timestamp: TimestampNs, before: RowNumber) -> Result<bool, ArchiveFault> {
        query::has_row_at_time(&self.current_view.load(), timestamp, before.0).map_err(to_archive_fault)
    }

    fn prefetch(&self, ids: &mut dyn Iterator<Item = TransferId>) {
        let view = self.current_view.load();
        ids.for_each(|id| query::prefetch_id(&view, id));
    }
}
