//! Appends rows and accounts to the active memtables, and checks the invariants that the ledger guarantees
//! for them.

use crate::HistoryError;
use crate::codec::{BlobRef, RecordBytes, put_account, put_row};
use crate::cover::Covers;
use crate::hash::{KeyHasher, KeyKind};
use crate::memory::{AccountIds, LastKeyCache, MemTable, WriteBuffer};
use crate::page::{PageBuilder, RecordPage};
use crate::run::IdRange;
use ledger::envelope::Envelope;
use ledger::{Account, AccountNumber, EncryptedMetadata, Row, RowKind, TimestampNs};
use std::sync::Arc;

/// The number of rows to prefetch for, so that their memory accesses overlap.
pub(crate) const PREFETCH_ROWS: usize = 16;

/// The hashed keys of a row that cause random memory accesses.
#[derive(Clone, Copy, Default)]
pub(crate) struct RowKeys {
    id: u64,
    debit: u64,
    credit: u64,
}

/// Fills the active [`WriteBuffer`].
pub(crate) struct Appender {
    pub buffer: Arc<WriteBuffer>,
    hasher: KeyHasher,
    account_ids: Arc<AccountIds>,
    pub covers: Covers,
    row_page: PageBuilder,
    account_page: PageBuilder,
    pub last_row_time: TimestampNs,
    pub last_account_time: TimestampNs,
    pub next_row: u64,
    pub next_account: u64,
    pub next_blob_offset: u64,
    pub id_range: IdRange,
    pub pending_id_range: IdRange,
    last_row_ledger: LastKeyCache,
    last_row_code: LastKeyCache,
    record_bytes: RecordBytes,
}

impl Appender {
    pub fn new(
        buffer: Arc<WriteBuffer>,
        hasher: KeyHasher,
        account_ids: Arc<AccountIds>,
        covers: Covers,
    ) -> Self {
        Self {
            hasher,
            account_ids,
            covers,
            row_page: PageBuilder::new(),
            account_page: PageBuilder::new(),
            last_row_time: TimestampNs(0),
            last_account_time: TimestampNs(0),
            next_row: buffer.rows.first_record,
            next_account: buffer.accounts.first_record,
            next_blob_offset: buffer.first_blob_offset,
            id_range: IdRange::default(),
            pending_id_range: IdRange::default(),
            last_row_ledger: LastKeyCache::default(),
            last_row_code: LastKeyCache::default(),
            record_bytes: RecordBytes::default(),
            buffer,
        }
    }

    /// Switches to an empty write buffer sized for about `rows` rows. Returns the full one with its ranges of
    /// transfer ids and pending ids.
    pub fn rotate(&mut self, rows: usize) -> (Arc<WriteBuffer>, (IdRange, IdRange)) {
        self.finish_pages();
        let bounds = (
            std::mem::take(&mut self.id_range),
            std::mem::take(&mut self.pending_id_range),
        );
        self.covers.rotate(self.next_row, bounds);
        let next = WriteBuffer::new(self.next_row, self.next_account, self.next_blob_offset, rows);
        let full = std::mem::replace(&mut self.buffer, Arc::new(next));
        (full, bounds)
    }

    pub fn row_count(&self) -> u64 {
        self.next_row - self.buffer.rows.first_record
    }

    pub fn account_count(&self) -> u64 {
        self.next_account - self.buffer.accounts.first_record
    }

    pub fn blob_bytes(&self) -> u64 {
        self.next_blob_offset - self.buffer.first_blob_offset
    }

    /// Snapshots of the partly filled row page and account page.
    pub fn partial_pages(&self) -> (Option<Arc<RecordPage>>, Option<Arc<RecordPage>>) {
        (
            self.row_page.snapshot().map(Arc::new),
            self.account_page.snapshot().map(Arc::new),
        )
    }

    /// Finishes both open pages, so that the memtables hold every record.
    fn finish_pages(&mut self) {
        if let Some(page) = self.row_page.finish() {
            self.buffer.rows.push_page(page);
        }
        if let Some(page) = self.account_page.finish() {
            self.buffer.accounts.push_page(page);
        }
    }

    fn push_blob(&mut self, metadata: Option<&EncryptedMetadata>) -> Option<BlobRef> {
        let metadata = metadata?;
        let blob = BlobRef {
            offset: self.next_blob_offset,
            length: u32::try_from(metadata.len()).expect("metadata is at most a few KiB"),
            checksum: self.hasher.checksum(metadata),
        };
        if !metadata.is_empty() {
            self.buffer.push_blob(self.next_blob_offset, metadata.clone());
        }
        self.next_blob_offset += metadata.len() as u64;
        Some(blob)
    }

    pub fn push_account(
        &mut self,
        account: &Account,
        metadata: Option<&EncryptedMetadata>,
    ) -> Result<(), HistoryError> {
        let number = self.next_account;
        let inconsistent = |reason| Err(HistoryError::Inconsistent { number, reason });
        if account.timestamp < self.last_account_time {
            return inconsistent("an account's timestamp is earlier than the previous one");
        }
        if account.id.0 == 0 {
            return inconsistent("an account has no id");
        }
        let Some(account_number) = u32::try_from(number)
            .ok()
            .map(AccountNumber)
            .filter(|account_number| *account_number < AccountNumber::NONE)
        else {
            return Err(HistoryError::Full("account numbers are exhausted"));
        };
        self.account_ids.set(account_number, account.id);
        let blob = self.push_blob(metadata);
        self.record_bytes.clear();
        put_account(&mut self.record_bytes, account, blob);
        let table = &self.buffer.accounts;
        push_record(
            &mut self.account_page,
            table,
            number,
            account.timestamp,
            self.record_bytes.as_slice(),
        );
        let relative_number = relative_record_number(number, table);
        let hasher = self.hasher;
        for (kind, value) in [
            (KeyKind::UserData128, account.user_data_128),
            (KeyKind::UserData64, u128::from(account.user_data_64)),
            (KeyKind::UserData32, u128::from(account.user_data_32)),
            (KeyKind::Ledger, u128::from(account.ledger.0)),
            (KeyKind::Code, u128::from(account.code.0)),
        ] {
            if value != 0 {
                table.add_posting(hasher.key(kind, value), relative_number);
            }
        }
        self.last_account_time = account.timestamp;
        self.next_account += 1;
        Ok(())
    }

    /// Hashes the keys of the upcoming rows and prefetches the memory that they map to.
    pub fn prefetch(&self, rows: &[Row]) -> [RowKeys; PREFETCH_ROWS] {
        let mut keys = [RowKeys::default(); PREFETCH_ROWS];
        let table = &self.buffer.rows;
        for (row, keys) in rows.iter().zip(&mut keys) {
            keys.id = self.hasher.key(KeyKind::Id, row.transfer.id.0);
            keys.debit = self.hasher.key(KeyKind::Debit, u128::from(row.debit.0));
            keys.credit = self.hasher.key(KeyKind::Credit, u128::from(row.credit.0));
            table.prefetch_unique(keys.id);
            self.covers.prefetch(keys.id);
            table.prefetch_postings(keys.debit);
            table.prefetch_postings(keys.credit);
            self.account_ids.prefetch(row.debit);
            self.account_ids.prefetch(row.credit);
        }
        keys
    }

    pub fn push_row(
        &mut self,
        row: &Row,
        keys: &RowKeys,
        metadata: Option<&EncryptedMetadata>,
    ) -> Result<(), HistoryError> {
        self.check_row(row)?;
        let number = self.next_row;
        let blob = if row.kind == RowKind::Burnt {
            None
        } else {
            self.push_blob(metadata)
        };
        self.record_bytes.clear();
        put_row(&mut self.record_bytes, row, blob);
        push_record(
            &mut self.row_page,
            &self.buffer.rows,
            number,
            row.transfer.timestamp,
            self.record_bytes.as_slice(),
        );
        let relative_number = relative_record_number(number, &self.buffer.rows);
        self.index_row(row, keys, relative_number);
        if let Some(hash) = metadata.and_then(|stored| Envelope::parse(stored).reference_hash) {
            let key = self.hasher.key(KeyKind::Reference, u128::from(hash));
            self.buffer.rows.add_posting(key, relative_number);
        }
        self.last_row_time = row.transfer.timestamp;
        self.next_row += 1;
        Ok(())
    }

    fn check_row(&self, row: &Row) -> Result<(), HistoryError> {
        let number = self.next_row;
        let inconsistent = |reason| Err(HistoryError::Inconsistent { number, reason });
        if row.transfer.timestamp < self.last_row_time {
            return inconsistent("a row's timestamp is earlier than the previous one");
        }
        if row.kind != RowKind::Expired && row.transfer.id.0 == 0 {
            return inconsistent("a transfer has no id");
        }
        if row.kind == RowKind::Expired && row.transfer.id.0 != 0 {
            return inconsistent("an expiry has an id");
        }
        if row.kind != RowKind::Burnt
            && (self.account_ids.get(row.debit) != Some(row.transfer.debit_account_id)
                || self.account_ids.get(row.credit) != Some(row.transfer.credit_account_id))
        {
            return inconsistent("a row's account ids do not match its account numbers");
        }
        Ok(())
    }

    fn index_row(&mut self, row: &Row, keys: &RowKeys, relative_number: u32) {
        let (hasher, transfer, table) = (self.hasher, &row.transfer, &self.buffer.rows);
        if row.kind != RowKind::Expired {
            table.insert_unique(keys.id, relative_number);
            self.covers.insert(keys.id);
            self.id_range.add(transfer.id.0);
        }
        if row.kind == RowKind::Burnt {
            return;
        }
        if transfer.pending_id.0 != 0 {
            let key = hasher.key(KeyKind::Resolution, transfer.pending_id.0);
            table.insert_unique(key, relative_number);
            self.covers.insert(key);
            self.pending_id_range.add(transfer.pending_id.0);
        }
        table.add_posting(keys.debit, relative_number);
        table.add_posting(keys.credit, relative_number);
        if transfer.user_data_128 != 0 {
            table.add_posting(
                hasher.key(KeyKind::UserData128, transfer.user_data_128),
                relative_number,
            );
        }
        if transfer.user_data_64 != 0 {
            table.add_posting(
                hasher.key(KeyKind::UserData64, u128::from(transfer.user_data_64)),
                relative_number,
            );
        }
        if let Some(day) = row.day_attribute
            && day.marker() != transfer.user_data_64
        {
            let key = hasher.key(KeyKind::UserData64, u128::from(day.marker()));
            table.add_posting(key, relative_number);
        }
        if transfer.user_data_32 != 0 {
            table.add_posting(
                hasher.key(KeyKind::UserData32, u128::from(transfer.user_data_32)),
                relative_number,
            );
        }
        let ledger = u64::from(transfer.ledger.0);
        table.add_posting(
            self.last_row_ledger
                .key(ledger, || hasher.key(KeyKind::Ledger, u128::from(ledger))),
            relative_number,
        );
        let code = u64::from(transfer.code.0);
        table.add_posting(
            self.last_row_code
                .key(code, || hasher.key(KeyKind::Code, u128::from(code))),
            relative_number,
        );
    }
}

fn relative_record_number(number: u64, table: &MemTable) -> u32 {
    u32::try_from(number - table.first_record).expect("a memtable holds far less than 2^32 records")
}

fn push_record(page: &mut PageBuilder, table: &MemTable, number: u64, time: TimestampNs, record: &[u8]) {
    if page.push(number, time, record) {
        return;
    }
    table.push_page(page.finish().expect("a full page is not empty"));
    assert!(page.push(number, time, record), "a record fits in an empty page");
}
