//! Finds linked chains. The transfers of one are consecutive rows, of which all but the last are linked.

use crate::view::{RecordKind, RecordReader};
use crate::{HistoryError, Reader, StoredRow};
use ledger::{Row, RowKind, RowNumber, Transfer, TransferFlags, TransferId};
use std::collections::{BTreeMap, BTreeSet};

fn is_linked(row: &Row) -> bool {
    row.kind == RowKind::Applied && row.transfer.flags.contains(TransferFlags::LINKED)
}

impl Reader {
    /// For each of these rows that continues a chain, the id of the chain's first transfer. Reads each row at most once.
    ///
    /// # Errors
    /// [`HistoryError`] when the files cannot be read.
    pub fn first_legs(
        &self,
        numbers: &BTreeSet<RowNumber>,
    ) -> Result<BTreeMap<RowNumber, TransferId>, HistoryError> {
        let view = self.current_view.load_full();
        let mut rows = RecordReader::new(&view, RecordKind::Rows);
        let mut first_legs = BTreeMap::new();
        for number in numbers {
            let mut first = None;
            for earlier in (0..number.0).rev() {
                let (row, _) = rows.row(earlier)?;
                if !is_linked(&row) {
                    break;
                }
                let known = first_legs.get(&RowNumber(earlier)).copied();
                first = known.or(Some(row.transfer.id));
                if known.is_some() {
                    break;
                }
            }
            first_legs.extend(first.map(|id| (*number, id)));
        }
        Ok(first_legs)
    }

    /// The ids of the chain that contains a transfer, in order. It is empty unless the transfer was applied.
    ///
    /// # Errors
    /// [`HistoryError`] when the files cannot be read.
    pub fn chain(&self, id: TransferId) -> Result<Vec<TransferId>, HistoryError> {
        Ok(self.legs(id)?.iter().map(|leg| leg.id).collect())
    }

    /// Those of these transfers whose chain debits several accounts and credits several, in their ledger. Reads each
    /// chain once.
    ///
    /// # Errors
    /// [`HistoryError`] when the files cannot be read.
    pub fn pooled_legs(&self, ids: &[TransferId]) -> Result<Vec<TransferId>, HistoryError> {
        let (mut unread, mut pooled) = (BTreeSet::new(), Vec::new());
        unread.extend(ids.iter().copied());
        while let Some(id) = unread.pop_first() {
            // The legs that a transaction has in one ledger are consecutive.
            for legs in self.legs(id)?.chunk_by(|a, b| a.ledger == b.ledger) {
                let is_pooled = legs
                    .iter()
                    .any(|it| it.debit_account_id != legs[0].debit_account_id)
                    && legs
                        .iter()
                        .any(|it| it.credit_account_id != legs[0].credit_account_id);
                for leg in legs {
                    if (unread.remove(&leg.id) || leg.id == id) && is_pooled {
                        pooled.push(leg.id);
                    }
                }
            }
        }
        Ok(pooled)
    }

    /// The transfer that follows this one in its chain.
    ///
    /// # Errors
    /// [`HistoryError`] when the files cannot be read.
    pub fn next_leg(&self, id: TransferId) -> Result<Option<StoredRow>, HistoryError> {
        let Some(member) = self.find_row_by_id(id)?.filter(|it| is_linked(&it.row)) else {
            return Ok(None);
        };
        let view = self.current_view.load_full();
        let (next, _) = RecordReader::new(&view, RecordKind::Rows).row(member.number.0 + 1)?;
        self.find_row_by_id(next.transfer.id)
    }

    fn legs(&self, id: TransferId) -> Result<Vec<Transfer>, HistoryError> {
        let Some(member) = self.lookup_transfers(&[id])?.pop().flatten() else {
            return Ok(Vec::new());
        };
        let view = self.current_view.load_full();
        let mut rows = RecordReader::new(&view, RecordKind::Rows);
        let mut first = member.number.0;
        while first > 0 && is_linked(&rows.row(first - 1)?.0) {
            first -= 1;
        }
        let mut legs = Vec::new();
        for number in first..view.end(RecordKind::Rows) {
            let (row, _) = rows.row(number)?;
            legs.push(row.transfer);
            if !is_linked(&row) {
                break;
            }
        }
        Ok(legs)
    }
}
