//! Generates random command histories: mostly valid, often retried, and sometimes wrong in one field.
//!
//! The same seed and the same model states produce the same history.

use crate::Model;
use ledger::envelope::Envelope;
use ledger::{
    Account, AccountFlags as A, AccountId, AccountingDay, ActorId, Amount, Code, Command, CommandBody,
    EncryptedMetadata, EventMetadata, Events, LedgerDescription, LedgerId, TimestampNs, Transfer,
    TransferFlags as F, TransferId,
};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

const SECOND_NS: u64 = 1_000_000_000;

/// Parameters of a generated history.
#[derive(Clone, Copy, Debug)]
pub struct GeneratorConfig {
    /// Account ids range from 1 to this value.
    pub account_id_max: u128,
    /// Some transfers reuse an id, chosen from this many most recent ids.
    pub id_reuse_window: u128,
    /// The maximum number of events in a request.
    pub events_max: usize,
    /// The initial clock value.
    pub start_time: TimestampNs,
}

impl Default for GeneratorConfig {
    fn default() -> Self {
        Self {
            account_id_max: 12,
            id_reuse_window: 400,
            events_max: 12,
            start_time: TimestampNs(1_000 * SECOND_NS),
        }
    }
}

/// An endless source of random commands.
pub struct Generator {
    random: StdRng,
    config: GeneratorConfig,
    clock_ns: u64,
    next_id: u128,
    past_accounts: Vec<(Account, Option<EncryptedMetadata>)>,
    past_transfers: Vec<(Transfer, Option<EncryptedMetadata>)>,
    metadata_samples: Vec<EncryptedMetadata>,
    has_days: bool,
}

fn dated_metadata(last_second: u32, is_closing: bool, ciphertext: Option<&[u8]>) -> EncryptedMetadata {
    let envelope = Envelope {
        accounting_day: Some(AccountingDay::new(last_second, is_closing)),
        ciphertext,
        ..Envelope::default()
    };
    envelope.encode()
}

impl Generator {
    /// Creates a generator with the given seed and parameters.
    #[must_use]
    pub fn new(seed: u64, config: GeneratorConfig) -> Self {
        let samples = [&b"a"[..], &[7; 31], &[8; 32], &[9; 90], &[10; 200]];
        Self {
            random: StdRng::seed_from_u64(seed),
            config,
            clock_ns: config.start_time.0,
            next_id: 1,
            past_accounts: Vec::new(),
            past_transfers: Vec::new(),
            metadata_samples: samples.into_iter().map(EncryptedMetadata::from).collect(),
            has_days: false,
        }
    }

    /// Gives some transfers an accounting day, as an attribute or as a marker. A node accepts attributes only under the latest rules.
    #[must_use]
    pub fn with_accounting_days(mut self) -> Self {
        self.metadata_samples[1] = dated_metadata(1, false, None);
        self.metadata_samples[2] = dated_metadata(1, true, None);
        self.metadata_samples[3] = dated_metadata(2, false, Some(b"a".as_slice()));
        self.has_days = true;
        self
    }

    /// Returns a random integer below `end` from the generator's own random source.
    pub fn random_below(&mut self, end: u64) -> u64 {
        self.random.random_range(0..end)
    }

    /// Moves the clock forward.
    pub fn skip_time(&mut self, nanoseconds: u64) {
        self.clock_ns += nanoseconds;
    }

    /// Returns the next command and the clock value to apply it with. `model` is the state it will be applied
    /// to.
    pub fn next_command(&mut self, model: &Model) -> (TimestampNs, Command) {
        let elapsed_ns = match self.random_below(10) {
            0..4 => self.random_below(1_000),
            4..8 => self.random_below(SECOND_NS),
            8 => self.random_below(4 * SECOND_NS),
            _ => 0,
        };
        self.clock_ns = (self.clock_ns + elapsed_ns).min(i64::MAX as u64 - 1_000 * SECOND_NS);
        let body = if model.accounts.len() < 4 {
            self.create_accounts(model)
        } else {
            match self.random_below(100) {
                0..10 => self.create_accounts(model),
                10..84 => self.create_transfers(model),
                84..93 if model.supports_scheduling && self.one_in(2) => self.schedule_command(model),
                84..93 => CommandBody::ExpirePending {
                    limit: self.random_below(4) as u32 + 1,
                },
                93..98 => CommandBody::DescribeLedger(self.random_description()),
                _ => CommandBody::ExpirePending { limit: 1 },
            }
        };
        (
            TimestampNs(self.clock_ns),
            Command {
                actor: ActorId(self.random_below(3).into()),
                body,
            },
        )
    }

    fn one_in(&mut self, odds: u64) -> bool {
        self.random_below(odds) == 0
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        let index = self.random_below(choices.len() as u64) as usize;
        choices[index]
    }

    fn maybe_metadata(&mut self) -> Option<EncryptedMetadata> {
        if !self.one_in(5) {
            return None;
        }
        let index = self.random_below(self.metadata_samples.len() as u64) as usize;
        Some(self.metadata_samples[index].clone())
    }

    fn create_accounts(&mut self, model: &Model) -> CommandBody {
        let imported = self.one_in(4);
        if imported {
            self.clock_ns += SECOND_NS / 10;
        }
        let count = self.random_below(self.config.events_max as u64) + 1;
        let linked_one_in = self.pick(&[2, 5, 1_000]);
        let mut time = model.account_times.last().map_or(0, |last| last.0);
        let mut events = Events::default();
        for index in 0..count {
            let (mut account, metadata) = self.next_account();
            account.flags.set(A::LINKED, self.one_in(linked_one_in));
            account.flags.set(A::IMPORTED, imported != self.one_in(20));
            if account.flags.contains(A::IMPORTED) {
                time = self.import_timestamp(model, time);
                account.timestamp = TimestampNs(time);
            }
            if self.one_in(15) {
                self.mutate_account(&mut account);
            }
            self.past_accounts.push((
                Account {
                    timestamp: TimestampNs(0),
                    ..account
                },
                metadata.clone(),
            ));
            events.events.push(account);
            events.metadata.extend(metadata.map(|sealed| EventMetadata {
                index: index as u32,
                sealed,
            }));
        }
        CommandBody::CreateAccounts(events)
    }

    fn next_account(&mut self) -> (Account, Option<EncryptedMetadata>) {
        if !self.past_accounts.is_empty() && self.one_in(3) {
            let index = self.random_below(self.past_accounts.len() as u64) as usize;
            let (mut account, mut metadata) = self.past_accounts[index].clone();
            if self.one_in(4) {
                self.mutate_account(&mut account);
            }
            if self.one_in(8) {
                metadata = self.maybe_metadata();
            }
            return (account, metadata);
        }
        let none = A::empty();
        let limits = [
            none,
            none,
            A::DEBITS_MUST_NOT_EXCEED_CREDITS,
            A::CREDITS_MUST_NOT_EXCEED_DEBITS,
        ];
        let mut flags = self.pick(&limits);
        flags.set(A::HISTORY, self.one_in(3));
        flags.set(A::CLOSED, self.one_in(25));
        let account = Account {
            id: AccountId(self.random.random_range(1..=self.config.account_id_max)),
            user_data_128: self.random_below(3).into(),
            user_data_64: self.random_below(3),
            user_data_32: self.random_below(3) as u32,
            ledger: LedgerId(if self.one_in(8) { 2 } else { 1 }),
            code: Code(self.random_below(3) as u16 + 1),
            flags,
            ..Account::default()
        };
        (account, self.maybe_metadata())
    }

    fn mutate_account(&mut self, account: &mut Account) {
        match self.random_below(14) {
            0 => account.flags ^= self.pick(&[A::HISTORY, A::CLOSED, A::LINKED, A::IMPORTED]),
            1 => account.user_data_128 ^= 1,
            2 => account.user_data_64 ^= 1,
            3 => account.user_data_32 ^= 1,
            4 => account.ledger.0 ^= 1,
            5 => account.code.0 ^= 1,
            6 => account.flags |= A::from_bits_retain(1 << 9),
            7 => account.id = AccountId(self.pick(&[0, u128::MAX])),
            8 => account.timestamp = TimestampNs(self.pick(&[0, 5, u64::MAX, 1 << 63])),
            9 => account.flags |= A::DEBITS_MUST_NOT_EXCEED_CREDITS | A::CREDITS_MUST_NOT_EXCEED_DEBITS,
            10 => account.balances.debits_pending.0 = 1,
            11 => account.balances.debits_posted.0 = 1,
            12 => account.balances.credits_pending.0 = 1,
            _ => account.balances.credits_posted.0 = 1,
        }
    }

    /// Picks a timestamp, usually between `last` and now, that sometimes collides with another event.
    fn import_timestamp(&mut self, model: &Model, last: u64) -> u64 {
        match self.random_below(20) {
            0 => last,
            1 => model
                .transfer_times
                .iter()
                .find(|time| time.0 > last)
                .map_or(last + 1, |time| time.0),
            2 => model
                .account_times
                .iter()
                .find(|time| time.0 > last)
                .map_or(last + 1, |time| time.0),
            3 => self.clock_ns,
            4 => self.clock_ns.saturating_sub(1),
            _ => last + 1 + self.random_below(8),
        }
    }

    fn create_transfers(&mut self, model: &Model) -> CommandBody {
        let imported = self.one_in(10);
        if imported {
            // Advance the clock to leave room for past timestamps.
            self.clock_ns += SECOND_NS / 10;
        }
        let count = self.random_below(self.config.events_max as u64) + 1;
        let linked_one_in = self.pick(&[2, 5, 1_000, 1_000]);
        let mut time = model.transfer_times.last().map_or(0, |last| last.0);
        if self.one_in(3) {
            time = time.max(model.account_times.last().map_or(0, |last| last.0));
        }
        let mut events = Events::default();
        for index in 0..count {
            let (mut transfer, metadata) = self.next_transfer(model, &events.events);
            let is_last = index + 1 == count;
            transfer.flags.set(
                F::LINKED,
                self.one_in(linked_one_in) && (!is_last || self.one_in(4)),
            );
            transfer.flags.set(F::IMPORTED, imported != self.one_in(30));
            if transfer.flags.contains(F::IMPORTED) {
                time = self.import_timestamp(model, time);
                transfer.timestamp = TimestampNs(time);
                if !self.one_in(10) {
                    transfer.timeout = 0;
                }
            }
            if model.supports_scheduling {
                self.maybe_schedule(&mut transfer);
            }
            if self.one_in(25) {
                self.mutate_transfer(&mut transfer);
            }
            let timestamp = match transfer.flags.contains(F::SCHEDULED) {
                true => transfer.timestamp,
                false => TimestampNs(0),
            };
            let retry = Transfer {
                timestamp,
                ..transfer
            };
            self.past_transfers.push((retry, metadata.clone()));
            events.events.push(transfer);
            events.metadata.extend(metadata.map(|sealed| EventMetadata {
                index: index as u32,
                sealed,
            }));
        }
        CommandBody::CreateTransfers(events)
    }

    /// Turns some transfers into scheduled transfers, most of them valid.
    fn maybe_schedule(&mut self, transfer: &mut Transfer) {
        let is_scheduled = transfer.flags.contains(F::SCHEDULED);
        if is_scheduled && self.one_in(6) {
            transfer.timestamp.0 = transfer.timestamp.0.wrapping_add(self.pick(&[1, u64::MAX]));
        }
        if is_scheduled || transfer.flags.contains(F::IMPORTED) || !self.one_in(6) {
            return;
        }
        transfer.flags |= F::SCHEDULED;
        transfer.timestamp = TimestampNs(self.clock_ns + self.random_below(3 * SECOND_NS));
        if !self.one_in(10) {
            transfer.flags -= F::LINKED;
        }
    }

    /// Returns a command that applies due transfers or cancels scheduled ones.
    fn schedule_command(&mut self, model: &Model) -> CommandBody {
        let limit = self.random_below(6) as usize + 1;
        let due = model.due_transfers(TimestampNs(self.clock_ns), limit);
        if !due.events.is_empty() && !self.one_in(4) {
            return CommandBody::ApplyScheduled(due);
        }
        let ids = (0..limit).map(|_| match model.scheduled.is_empty() || self.one_in(3) {
            true => TransferId(self.random.random_range(1..=self.next_id + 3)),
            false => {
                let index = self.random_below(model.scheduled.len() as u64) as usize;
                model
                    .scheduled
                    .keys()
                    .nth(index)
                    .map(|&(_, id)| id)
                    .unwrap_or_default()
            }
        });
        CommandBody::CancelScheduled(ids.collect())
    }

    fn next_transfer(
        &mut self,
        model: &Model,
        earlier_in_request: &[Transfer],
    ) -> (Transfer, Option<EncryptedMetadata>) {
        if !self.past_transfers.is_empty() && self.one_in(6) {
            // Prefer recent transfers, which are more likely to still affect the state.
            let len = self.past_transfers.len() as u64;
            let distance_from_end = if self.one_in(2) {
                self.random_below(len)
            } else {
                self.random_below(len.min(30))
            };
            let (mut transfer, mut metadata) =
                self.past_transfers[(len - 1 - distance_from_end) as usize].clone();
            if self.one_in(3) {
                self.mutate_transfer(&mut transfer);
            }
            if self.one_in(8) {
                metadata = self.maybe_metadata();
            }
            // Half of the retries state their day in the other form.
            if transfer.user_data_64 == AccountingDay::DATE_MARKER
                && metadata.is_none()
                && transfer.id.0.is_multiple_of(2)
            {
                metadata = Some(dated_metadata(transfer.user_data_32, false, None));
                (transfer.user_data_64, transfer.user_data_32) = (0, 0);
            }
            return (transfer, metadata);
        }
        let mut transfer = if self.one_in(3) {
            self.post_or_void(model, earlier_in_request)
        } else {
            self.plain_or_pending(model)
        };
        transfer.id = self.next_transfer_id();
        if self.one_in(3) {
            transfer.user_data_128 = self.random_below(3).into();
            transfer.user_data_64 = self.random_below(3);
            transfer.user_data_32 = self.random_below(3) as u32;
        }
        if self.has_days && transfer.user_data_64 == 2 {
            transfer.user_data_64 = AccountingDay::DATE_MARKER;
        }
        (transfer, self.maybe_metadata())
    }

    fn next_transfer_id(&mut self) -> TransferId {
        if self.one_in(8) {
            let lowest = self.next_id.saturating_sub(self.config.id_reuse_window).max(1);
            return TransferId(self.random.random_range(lowest..=self.next_id + 3));
        }
        self.next_id += 1;
        TransferId(self.next_id)
    }

    fn random_amount(&mut self) -> u128 {
        match self.random_below(60) {
            0 => u128::MAX,
            1 => u128::MAX - u128::from(self.random_below(50)),
            2 => u128::MAX / 2,
            3..8 => 0,
            _ => self.random_below(60).into(),
        }
    }

    /// Generates a plain or pending transfer.
    fn plain_or_pending(&mut self, model: &Model) -> Transfer {
        let ids: Vec<AccountId> = model.accounts.keys().copied().collect();
        let mut flags = F::empty();
        let mut timeout = 0;
        if self.one_in(2) {
            flags |= F::PENDING;
            timeout = self.pick(&[0, 0, 1, 1, 2, 5, u32::MAX]);
            flags.set(F::CLOSING_DEBIT, self.one_in(30));
            flags.set(F::CLOSING_CREDIT, self.one_in(30));
        }
        flags.set(F::BALANCING_DEBIT, self.one_in(10));
        flags.set(F::BALANCING_CREDIT, self.one_in(10));
        let debit = self.pick(&ids);
        let mut credit = self.pick(&ids);
        for _ in 0..3 {
            let is_same_ledger =
                |id| model.accounts[&id].original.ledger == model.accounts[&debit].original.ledger;
            if credit == debit || !is_same_ledger(credit) {
                credit = self.pick(&ids);
            }
        }
        Transfer {
            debit_account_id: debit,
            credit_account_id: credit,
            amount: Amount(self.random_amount()),
            timeout,
            ledger: if self.one_in(30) {
                LedgerId(2)
            } else {
                model.accounts[&debit].original.ledger
            },
            code: Code(self.random_below(2) as u16 + 1),
            flags,
            ..Transfer::default()
        }
    }

    /// Generates a post or void.
    fn post_or_void(&mut self, model: &Model, earlier_in_request: &[Transfer]) -> Transfer {
        let pending = match earlier_in_request.last() {
            Some(event) if self.one_in(3) => *event,
            _ if !model.open_pending.is_empty() && !self.one_in(6) => {
                let index = self.random_below(model.open_pending.len() as u64) as usize;
                model
                    .open_pending
                    .iter()
                    .nth(index)
                    .map(|id| model.transfers[id].transfer)
                    .unwrap_or_default()
            }
            _ if !self.past_transfers.is_empty() => {
                let index = self.random_below(self.past_transfers.len() as u64) as usize;
                self.past_transfers[index].0
            }
            _ => Transfer {
                id: TransferId(1),
                ..Transfer::default()
            },
        };
        let is_post = self.one_in(2);
        let full_amount = if is_post { u128::MAX } else { 0 };
        let amount = match self.random_below(6) {
            0 => pending.amount.0,
            1 => u128::from(self.random_below(20)),
            2 => pending.amount.0.saturating_sub(1),
            _ => full_amount,
        };
        let mut transfer = Transfer {
            amount: Amount(amount),
            pending_id: pending.id,
            flags: if is_post {
                F::POST_PENDING_TRANSFER
            } else {
                F::VOID_PENDING_TRANSFER
            },
            ..Transfer::default()
        };
        if self.one_in(4) {
            transfer.debit_account_id = pending.debit_account_id;
            transfer.credit_account_id = pending.credit_account_id;
            transfer.ledger = pending.ledger;
            transfer.code = pending.code;
        }
        transfer
    }

    fn mutate_transfer(&mut self, transfer: &mut Transfer) {
        let edge_case_id = self.pick(&[0, u128::MAX, 999]);
        match self.random_below(15) {
            0 => transfer.flags ^= F::from_bits_retain(1 << self.random_below(10)),
            1 => transfer.pending_id = TransferId(self.pick(&[0, u128::MAX, transfer.id.0, 3])),
            2 => transfer.timeout ^= 1,
            3 => transfer.debit_account_id = AccountId(edge_case_id),
            4 => transfer.credit_account_id = AccountId(edge_case_id),
            5 => transfer.amount.0 ^= 1,
            6 => transfer.user_data_128 ^= 1,
            7 => transfer.user_data_64 ^= 1,
            8 => transfer.user_data_32 ^= 1,
            9 => transfer.ledger.0 ^= 1,
            10 => transfer.code.0 ^= 1,
            11 => transfer.id = TransferId(self.pick(&[0, u128::MAX])),
            12 => transfer.timestamp = TimestampNs(self.pick(&[0, 5, u64::MAX, 1 << 63])),
            13 => transfer.amount = Amount(self.random_amount()),
            _ => std::mem::swap(&mut transfer.debit_account_id, &mut transfer.credit_account_id),
        }
    }

    fn random_description(&mut self) -> LedgerDescription {
        let currency_length = self.pick(&[3, 3, 3, 16, 17]);
        LedgerDescription {
            ledger: LedgerId(self.random_below(4) as u32),
            name: "n".repeat(self.pick(&[0, 1, 2, 128, 129])),
            currency: if self.one_in(3) {
                String::new()
            } else {
                "E".repeat(currency_length)
            },
            scale: self.pick(&[0, 2, 2, 2, 18, 19]),
        }
    }
}
