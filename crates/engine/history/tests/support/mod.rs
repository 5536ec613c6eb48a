//! A randomly generated history, and naive query implementations to compare the index against.

use history::{Filter, Order, Position, Reader, Writer};
use ledger::{
    Account, AccountFlags, AccountId, AccountNumber, Amount, Balances, Code, CreateTransferResult,
    EncryptedMetadata, Height, LedgerId, Outcome, Resolution, Row, RowKind, RowNumber, TimestampNs, Transfer,
    TransferFlags, TransferId,
};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::sync::Arc;
use storage::{DataKey, KeyId, KeyRing};

pub fn keys() -> KeyRing {
    KeyRing::new(DataKey::new(KeyId(3), [9; 32]))
}

/// Everything appended to the index so far, grouped into blocks.
pub struct Model {
    pub random: StdRng,
    pub rows: Vec<Row>,
    pub metadata: Vec<Option<EncryptedMetadata>>,
    pub accounts: Vec<Account>,
    pub account_metadata: Vec<Option<EncryptedMetadata>>,
    /// The outcomes in each block. Block i has height i + 1.
    pub blocks: Vec<Vec<Outcome>>,
    open_pending_ids: Vec<TransferId>,
    time: u64,
}

fn random_balances(random: &mut StdRng) -> Balances {
    let mut amount = || Amount(random.random::<u128>() >> random.random_range(0..128));
    Balances {
        debits_pending: amount(),
        debits_posted: amount(),
        credits_pending: amount(),
        credits_posted: amount(),
    }
}

fn block_hash(height: usize) -> [u8; 32] {
    [height as u8; 32]
}

impl Model {
    pub fn new(seed: u64) -> Self {
        println!("seed {seed}");
        Self {
            random: StdRng::seed_from_u64(seed),
            rows: Vec::new(),
            metadata: Vec::new(),
            accounts: Vec::new(),
            account_metadata: Vec::new(),
            blocks: Vec::new(),
            open_pending_ids: Vec::new(),
            time: 1_000,
        }
    }

    fn random_metadata(&mut self) -> Option<EncryptedMetadata> {
        if self.random.random_range(0..6) > 0 {
            return None;
        }
        let length = [0, 1, 30, 900, 5_000][self.random.random_range(0..5)];
        Some((0..length).map(|_| self.random.random::<u8>()).collect())
    }

    fn random_account(&mut self) -> Account {
        self.time += self.random.random_range(1..1_000);
        Account {
            id: AccountId(self.random.random::<u128>() | 1),
            balances: Balances::default(),
            user_data_128: u128::from(self.random.random_range(0..4_u32)) << 90,
            user_data_64: self.random.random_range(0..3),
            user_data_32: self.random.random_range(0..3),
            ledger: LedgerId(self.random.random_range(1..3)),
            code: Code(self.random.random_range(1..5)),
            flags: AccountFlags::HISTORY,
            timestamp: TimestampNs(self.time),
        }
    }

    fn random_row(&mut self) -> Row {
        let kind = match self.random.random_range(0..20) {
            0 => RowKind::Burnt,
            1 if !self.open_pending_ids.is_empty() => RowKind::Expired,
            _ => RowKind::Applied,
        };
        // The row of a failed id may share the time of the row before it.
        let step = if kind == RowKind::Burnt {
            self.random.random_range(0..2)
        } else {
            self.random.random_range(1..1 << 30)
        };
        self.time += step;
        let mut transfer = Transfer {
            id: TransferId(self.random.random::<u128>() | 1),
            timestamp: TimestampNs(self.time),
            ..Transfer::default()
        };
        let random = &mut self.random;
        if kind == RowKind::Burnt {
            let reasons = [None, Some(CreateTransferResult::ExceedsCredits)];
            let reason = reasons[random.random_range(0..reasons.len())];
            return Row::burnt(transfer.id, transfer.timestamp, reason);
        }
        // A few busy accounts and many quiet ones.
        let count = self.accounts.len() as u32;
        let use_busy_account = random.random_range(0..3) > 0;
        let debit = random.random_range(0..if use_busy_account { 2.min(count) } else { count });
        let credit = (debit + random.random_range(1..count)) % count;
        transfer.debit_account_id = self.accounts[debit as usize].id;
        transfer.credit_account_id = self.accounts[credit as usize].id;
        transfer.amount = Amount(random.random::<u128>() >> random.random_range(0..128));
        transfer.user_data_128 = u128::from(random.random_range(0..40_u32)) << 100;
        transfer.user_data_64 = u64::from(random.random_range(0..5_u32)) << 40;
        transfer.user_data_32 = random.random_range(0..3);
        transfer.ledger = LedgerId(random.random_range(1..3));
        transfer.code = Code(random.random_range(1..4));
        if kind == RowKind::Expired {
            transfer.id = TransferId(0);
        } else if random.random_range(0..4) == 0 {
            transfer.flags = TransferFlags::PENDING;
            transfer.timeout = random.random_range(0..9);
            self.open_pending_ids.push(transfer.id);
        }
        let resolves =
            kind == RowKind::Expired || (transfer.flags.is_empty() && random.random_range(0..4) == 0);
        if resolves && !self.open_pending_ids.is_empty() {
            let index = random.random_range(0..self.open_pending_ids.len());
            transfer.pending_id = self.open_pending_ids.swap_remove(index);
            if kind == RowKind::Applied {
                let is_post = random.random_range(0..2) == 0;
                transfer.flags = if is_post {
                    TransferFlags::POST_PENDING_TRANSFER
                } else {
                    TransferFlags::VOID_PENDING_TRANSFER
                };
            }
        }
        Row {
            kind,
            transfer,
            debit: AccountNumber(debit),
            credit: AccountNumber(credit),
            debit_balances: random_balances(random),
            credit_balances: random_balances(random),
            day_attribute: (kind == RowKind::Applied && transfer.user_data_32 == 1)
                .then_some(ledger::AccountingDay::new(86_399, transfer.code.0 == 1)),
        }
    }

    fn random_outcome(&mut self, rows: usize) -> Outcome {
        let mut outcome = Outcome {
            first_row: RowNumber(self.rows.len() as u64),
            first_account: AccountNumber(self.accounts.len() as u32),
            ..Outcome::default()
        };
        let account_count = if self.accounts.is_empty() {
            5
        } else {
            self.random.random_range(0..3)
        };
        for index in 0..account_count {
            let account = self.random_account();
            let ciphertext = self.random_metadata();
            outcome
                .account_metadata
                .extend(ciphertext.clone().map(|ciphertext| (index, ciphertext)));
            outcome.new_accounts.push(account);
            self.accounts.push(account);
            self.account_metadata.push(ciphertext);
        }
        for index in 0..rows as u32 {
            let row = self.random_row();
            let ciphertext = if row.kind == RowKind::Burnt {
                None
            } else {
                self.random_metadata()
            };
            outcome
                .row_metadata
                .extend(ciphertext.clone().map(|ciphertext| (index, ciphertext)));
            outcome.rows.push(row);
            self.rows.push(row);
            self.metadata.push(ciphertext);
        }
        outcome
    }

    /// Generates a block and appends it to the index.
    pub fn append_random_block(&mut self, writer: &mut Writer) {
        let outcomes = (0..self.random.random_range(1..4))
            .map(|_| {
                let rows = self.random.random_range(0..40);
                self.random_outcome(rows)
            })
            .collect();
        self.blocks.push(outcomes);
        self.replay_from(writer, self.blocks.len());
    }

    /// Appends and commits all blocks from height `from_height`.
    pub fn replay_from(&self, writer: &mut Writer, from_height: usize) {
        for height in from_height..=self.blocks.len() {
            for outcome in &self.blocks[height - 1] {
                writer.append(outcome).unwrap();
            }
            writer.commit(Height(height as u64), block_hash(height)).unwrap();
        }
    }

    pub fn position(&self) -> Position {
        Position {
            height: Height(self.blocks.len() as u64),
            hash: block_hash(self.blocks.len()),
            next_row: RowNumber(self.rows.len() as u64),
            next_account: AccountNumber(self.accounts.len() as u32),
        }
    }

    fn random_timestamp(&mut self) -> TimestampNs {
        match self.random.random_range(0..8) {
            0 => TimestampNs(0),
            1 => TimestampNs(u64::MAX >> 1),
            _ => {
                let row_index = self.random.random_range(0..self.rows.len());
                TimestampNs(
                    (self.rows[row_index].transfer.timestamp.0 + self.random.random_range(0..3))
                        .saturating_sub(1),
                )
            }
        }
    }

    pub fn random_filter(&mut self, for_rows: bool) -> Filter {
        let random = &mut self.random;
        let mut sometimes = |value: u128| if random.random_range(0..4) == 0 { value } else { 0 };
        let mut filter = Filter {
            user_data_128: sometimes(if for_rows { 3 << 100 } else { 1 << 90 }),
            user_data_64: sometimes(if for_rows { 1 << 40 } else { 2 }) as u64,
            user_data_32: sometimes(2) as u32,
            ledger: LedgerId(sometimes(1) as u32),
            code: Code(sometimes(3) as u16),
            limit: [1, 3, 10, 100, 8_190][random.random_range(0..5)],
            order: [Order::NewestFirst, Order::OldestFirst][random.random_range(0..2)],
            ..Filter::default()
        };
        if for_rows && filter.user_data_64 != 0 && filter.limit == 10 {
            filter.user_data_64 = ledger::AccountingDay::DATE_MARKER;
        }
        if for_rows && random.random_range(0..2) == 0 {
            let sides = random.random_range(1..4);
            filter.account = Some(history::AccountSide {
                account: AccountNumber(random.random_range(0..self.accounts.len() as u32 + 1)),
                include_debits: sides & 1 != 0,
                include_credits: sides & 2 != 0,
            });
        }
        if self.random.random_range(0..3) == 0 {
            filter.timestamp_min = self.random_timestamp();
        }
        if self.random.random_range(0..3) == 0 {
            filter.timestamp_max = self.random_timestamp();
            if filter.timestamp_max < filter.timestamp_min {
                std::mem::swap(&mut filter.timestamp_min, &mut filter.timestamp_max);
            }
        }
        if self.random.random_range(0..4) == 0 {
            filter.after = Some(RowNumber(self.random.random_range(0..self.rows.len() as u64 + 3)));
        }
        filter
    }

    fn paginate(filter: &Filter, count: usize, matches: impl Fn(usize) -> bool) -> (Vec<u64>, bool) {
        let mut numbers: Vec<u64> = (0..count).filter(|&i| matches(i)).map(|i| i as u64).collect();
        if filter.order == Order::NewestFirst {
            numbers.reverse();
        }
        if let Some(after) = filter.after {
            numbers.retain(|&number| match filter.order {
                Order::NewestFirst => number < after.0,
                Order::OldestFirst => number > after.0,
            });
        }
        let has_more = numbers.len() > filter.limit as usize;
        numbers.truncate(filter.limit as usize);
        (numbers, has_more)
    }

    pub fn matching_rows(&self, filter: &Filter) -> (Vec<u64>, bool) {
        Self::paginate(filter, self.rows.len(), |i| {
            let row = &self.rows[i];
            let transfer = &row.transfer;
            let marker = row.day_attribute.map_or(0, ledger::AccountingDay::marker);
            row.kind != RowKind::Burnt
                && filter.account.is_none_or(|side| {
                    side.include_debits && row.debit == side.account
                        || side.include_credits && row.credit == side.account
                })
                && [0, transfer.user_data_128].contains(&filter.user_data_128)
                && [0, transfer.user_data_64, marker].contains(&filter.user_data_64)
                && [0, transfer.user_data_32].contains(&filter.user_data_32)
                && [0, transfer.ledger.0].contains(&filter.ledger.0)
                && [0, transfer.code.0].contains(&filter.code.0)
                && is_in_time_range(filter, transfer.timestamp)
        })
    }

    pub fn matching_accounts(&self, filter: &Filter) -> (Vec<u64>, bool) {
        Self::paginate(filter, self.accounts.len(), |i| {
            let account = &self.accounts[i];
            [0, account.user_data_128].contains(&filter.user_data_128)
                && [0, account.user_data_64].contains(&filter.user_data_64)
                && [0, account.user_data_32].contains(&filter.user_data_32)
                && [0, account.ledger.0].contains(&filter.ledger.0)
                && [0, account.code.0].contains(&filter.code.0)
                && is_in_time_range(filter, account.timestamp)
        })
    }

    pub fn resolution(&self, pending_id: TransferId, before: u64) -> Option<Resolution> {
        let before = (before as usize).min(self.rows.len());
        let row = self.rows[..before]
            .iter()
            .find(|row| row.transfer.pending_id == pending_id)?;
        Some(match row.kind {
            RowKind::Expired => Resolution::Expired,
            _ if row.transfer.flags.contains(TransferFlags::POST_PENDING_TRANSFER) => Resolution::Posted,
            _ => Resolution::Voided,
        })
    }

    pub fn balance_at(
        &self,
        account: AccountNumber,
        at: TimestampNs,
    ) -> Option<(RowNumber, TimestampNs, Balances)> {
        let touches = |row: &Row| row.debit == account || row.credit == account;
        let row_index = self
            .rows
            .iter()
            .rposition(|row| row.transfer.timestamp <= at && touches(row))?;
        let row = &self.rows[row_index];
        let balances = if row.debit == account {
            row.debit_balances
        } else {
            row.credit_balances
        };
        Some((RowNumber(row_index as u64), row.transfer.timestamp, balances))
    }

    /// Runs every kind of query, with random parameters, and compares the results with the model.
    pub fn check_queries(&mut self, reader: &Reader) {
        assert_eq!(reader.published_position(), self.position());
        assert_eq!(reader.archived_below().0, self.rows.len() as u64);
        if self.rows.is_empty() {
            return;
        }
        for _ in 0..40 {
            let filter = self.random_filter(true);
            let found = reader.query_transfers(&filter).unwrap();
            let (numbers, has_more) = self.matching_rows(&filter);
            assert_eq!(found.has_more, has_more, "{filter:?}");
            assert_eq!(
                found.items.iter().map(|item| item.number.0).collect::<Vec<_>>(),
                numbers,
                "{filter:?}"
            );
            for item in found.items {
                let number = item.number.0 as usize;
                assert_eq!(
                    (item.row, item.metadata),
                    (self.rows[number], self.metadata[number].clone())
                );
            }
            let filter = self.random_filter(false);
            let found = reader.query_accounts(&filter).unwrap();
            let (numbers, has_more) = self.matching_accounts(&filter);
            assert_eq!(found.has_more, has_more, "{filter:?}");
            assert_eq!(
                found
                    .items
                    .iter()
                    .map(|item| u64::from(item.0))
                    .collect::<Vec<_>>(),
                numbers,
                "{filter:?}"
            );
            let account = AccountNumber(self.random.random_range(0..self.accounts.len() as u32));
            let at = self.random_timestamp();
            assert_eq!(
                reader.balance_at(account, at).unwrap(),
                self.balance_at(account, at),
                "{account:?} {at:?}"
            );
            let latest = self.balance_at(account, TimestampNs::MAX);
            match reader.recent_balance(account) {
                history::RecentBalance::Found(row, time, balances) => {
                    assert_eq!(Some((row, time, balances)), latest)
                }
                history::RecentBalance::NoEntries => assert_eq!(None, latest),
                history::RecentBalance::Unknown => {}
            }
            let batch: Vec<u32> = (account.0..self.accounts.len() as u32).take(8).collect();
            let balances = reader.balances_at(&batch, at).unwrap();
            for number in batch {
                let entry = reader.balance_at(AccountNumber(number), at).unwrap();
                assert_eq!(balances[&number], entry.unwrap_or_default().2, "{number} {at:?}");
            }
            let ciphertext = reader.account_metadata(account).unwrap();
            assert_eq!(ciphertext, self.account_metadata[account.0 as usize]);
        }
        self.check_ids(reader);
    }

    fn check_ids(&mut self, reader: &Reader) {
        use ledger::{Archive, Used};
        for _ in 0..100 {
            let row_index = self.random.random_range(0..self.rows.len());
            let row = self.rows[row_index];
            let before = match self.random.random_range(0..3) {
                0 => u64::MAX,
                1 => row_index as u64 + self.random.random_range(0..2),
                _ => self.random.random_range(0..self.rows.len() as u64 + 1),
            };
            if row.kind != RowKind::Expired {
                let id = row.transfer.id;
                let used = (before > row_index as u64).then(|| match row.kind {
                    RowKind::Burnt => Used::Burnt(row.reason()),
                    _ => Used::Applied {
                        transfer: row.transfer,
                        metadata: self.metadata[row_index].clone(),
                    },
                });
                assert_eq!(
                    reader.find(id, RowNumber(before)).unwrap(),
                    used,
                    "row {row_index} before {before}"
                );
                let found = reader.lookup_transfers(&[TransferId(id.0 ^ 2), id]).unwrap();
                assert_eq!(found[0], None);
                assert_eq!(
                    found[1].as_ref().map(|stored| stored.row),
                    (row.kind == RowKind::Applied).then_some(row)
                );
                let resolution = reader.resolution(id, RowNumber(before)).unwrap();
                assert_eq!(resolution, self.resolution(id, before));
            }
            let pending_id = row.transfer.pending_id;
            if pending_id.0 != 0 {
                let resolution = reader.resolution(pending_id, RowNumber(before)).unwrap();
                assert_eq!(resolution, self.resolution(pending_id, before));
                assert_eq!(resolution.is_some(), before > row_index as u64);
            }
            let time = TimestampNs(row.transfer.timestamp.0 + self.random.random_range(0..2));
            let taken = self.rows[..(before as usize).min(self.rows.len())]
                .iter()
                .any(|row| row.kind != RowKind::Burnt && row.transfer.timestamp == time);
            assert_eq!(reader.timestamp_taken(time, RowNumber(before)).unwrap(), taken);
            let absent_id = TransferId(self.random.random::<u128>() & !1 | 2);
            assert_eq!(reader.find(absent_id, RowNumber(u64::MAX)).unwrap(), None);
        }
    }
}

fn is_in_time_range(filter: &Filter, time: TimestampNs) -> bool {
    time >= filter.timestamp_min && (filter.timestamp_max.0 == 0 || time <= filter.timestamp_max)
}

/// Runs and installs all pending jobs.
pub fn run_jobs(writer: &mut Writer) {
    while let Some(job) = writer.next_job() {
        let job_result = job.run(&history::Unthrottled).unwrap();
        writer.install(job_result).unwrap();
    }
}

pub fn file_system() -> Arc<dyn storage::Storage> {
    Arc::new(storage::FileSystem)
}
