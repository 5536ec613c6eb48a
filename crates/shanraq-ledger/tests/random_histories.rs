//! Compares the ledger with the reference model on long random histories. Every reply, row, balance and
//! expiry must match, regardless of evictions, snapshots, restores and replays.

use ledger_model::{Generator, GeneratorConfig, MemoryArchive, Model};
use shanraq_ledger::{
    ActorId, CancelTransferResult, Command, CommandBody, CreateTransferResult, Ledger, Outcome, RowKind,
    RowNumber, TimestampNs, TransferFlags,
};
use std::collections::{BTreeMap, VecDeque};

/// Runs the ledger and the model side by side.
struct ModelComparison {
    seed: u64,
    generator: Generator,
    model: Model,
    ledger: Ledger,
    archive: MemoryArchive,
    /// Outcomes not yet added to the archive, which panics if it is queried for them.
    unarchived: VecDeque<Outcome>,
    outcome: Outcome,
    /// A snapshot, followed by all commands since. Used to test replay while the archive is ahead of the
    /// ledger.
    checkpoint: Vec<u8>,
    since_checkpoint: Vec<(TimestampNs, Command, Outcome)>,
}

impl ModelComparison {
    fn new(seed: u64, config: GeneratorConfig) -> Self {
        // Half of the runs use a rules version that supports scheduled transfers.
        let supports_scheduling = seed / 4 % 2 == 1;
        let keeps_acceptance_order = supports_scheduling && seed / 8 % 2 == 1;
        let mut run = Self {
            seed,
            generator: match seed % 3 {
                0 => Generator::new(seed, config).with_accounting_days(),
                _ => Generator::new(seed, config),
            },
            model: Model {
                supports_scheduling,
                keeps_acceptance_order,
                ..Model::default()
            },
            ledger: Ledger::with_hash_seed(seed),
            archive: MemoryArchive::default(),
            unarchived: VecDeque::new(),
            outcome: Outcome::default(),
            checkpoint: Vec::new(),
            since_checkpoint: Vec::new(),
        };
        run.ledger.set_generation_rows_min(3);
        if supports_scheduling {
            run.ledger
                .follow_rules(if keeps_acceptance_order { 4 } else { 2 });
        }
        run.take_checkpoint();
        run
    }

    fn step(&mut self) {
        let (now, command) = self.generator.next_command(&self.model);
        let expected = self.model.apply(now, &command);
        self.ledger
            .apply(&self.archive, now, &command, &mut self.outcome)
            .expect("the archive lookup succeeds");
        assert_eq!(self.outcome, expected, "seed {}: {command:#?}", self.seed);
        assert_eq!(
            self.ledger.last_timestamp(),
            self.model.last_timestamp,
            "seed {}",
            self.seed
        );
        assert_eq!(
            self.ledger.rows(),
            RowNumber(self.model.row_count),
            "seed {}",
            self.seed
        );
        assert_eq!(
            self.ledger.next_expiry(),
            self.model.next_expiry(),
            "seed {}",
            self.seed
        );
        assert_eq!(
            self.ledger.next_scheduled(),
            self.model.scheduled.keys().next().map(|&(due_time, _)| due_time),
            "seed {}",
            self.seed
        );
        self.unarchived.push_back(self.outcome.clone());
        self.since_checkpoint.push((now, command, self.outcome.clone()));
        self.perturb();
    }

    /// Adds up to `count` outstanding outcomes to the archive.
    fn archive_some(&mut self, count: usize) {
        let count = count.min(self.unarchived.len());
        for outcome in self.unarchived.drain(..count) {
            self.archive.append(&outcome);
        }
    }

    /// Performs a random eviction, restore, checkpoint or replay. None of these may change the ledger's
    /// behaviour.
    fn perturb(&mut self) {
        let count = self.generator.random_below(3) as usize;
        self.archive_some(count);
        match self.generator.random_below(12) {
            0..4 => {
                let archived_below = self.generator.random_below(self.archive.next_row_number().0 + 1);
                self.ledger.forget_archived(RowNumber(archived_below));
            }
            4 => self.ledger.forget_archived(self.archive.next_row_number()),
            5 => {
                self.archive_some(usize::MAX);
                let bytes = self.encoded_snapshot();
                self.restore(&bytes);
                assert_eq!(
                    bytes,
                    self.encoded_snapshot(),
                    "seed {}: a restored ledger is the same",
                    self.seed
                );
            }
            6 => self.take_checkpoint(),
            7 if self.generator.random_below(4) == 0 => self.replay(),
            _ => {}
        }
    }

    fn encoded_snapshot(&mut self) -> Vec<u8> {
        let mut bytes = Vec::new();
        self.ledger
            .snapshot()
            .encode(&mut bytes)
            .expect("writing to a Vec cannot fail");
        bytes
    }

    fn restore(&mut self, bytes: &[u8]) {
        // Use a different hash seed, which must not affect any result.
        let hash_seed = self.generator.random_below(u64::MAX);
        self.ledger = Ledger::restore_with_hash_seed(bytes, hash_seed).expect("the snapshot is valid");
        // The ledger snapshot does not record rules versions above 2; the enclosing state snapshot does.
        if self.model.keeps_acceptance_order {
            self.ledger.follow_rules(4);
        }
        self.ledger.set_generation_rows_min(3);
    }

    fn take_checkpoint(&mut self) {
        self.archive_some(usize::MAX);
        self.checkpoint = self.encoded_snapshot();
        self.since_checkpoint.clear();
    }

    /// Restores the checkpoint and replays from it. The archive is ahead of the ledger until the replay ends.
    fn replay(&mut self) {
        self.archive_some(usize::MAX);
        let state_before = self.encoded_snapshot();
        let checkpoint = std::mem::take(&mut self.checkpoint);
        self.restore(&checkpoint);
        for (_, command, expected) in &self.since_checkpoint {
            // Replay uses the recorded timestamps instead of the clock.
            self.ledger
                .apply(&self.archive, expected.timestamp, command, &mut self.outcome)
                .expect("the archive lookup succeeds");
            assert_eq!(
                self.outcome, *expected,
                "seed {}: replay of {command:#?}",
                self.seed
            );
        }
        self.checkpoint = checkpoint;
        assert_eq!(
            state_before,
            self.encoded_snapshot(),
            "seed {}: replay ends in the same state",
            self.seed
        );
    }

    fn check_state(&mut self) {
        self.archive_some(usize::MAX);
        let seed = self.seed;
        assert_eq!(self.ledger.check_invariants(), [], "seed {seed}");
        assert_eq!(
            self.ledger.accounts_len() as usize,
            self.model.accounts.len(),
            "seed {seed}"
        );
        for (id, expected) in &self.model.accounts {
            let (number, account) = self.ledger.account(*id).expect("the model's account exists");
            assert_eq!(
                (number, *account),
                (expected.number, self.model.account(*id).unwrap()),
                "seed {seed}"
            );
        }
        assert_eq!(
            self.ledger.open_pendings(),
            self.model.open_pending.len(),
            "seed {seed}"
        );
        for id in &self.model.open_pending {
            assert_eq!(
                self.ledger.open_pending(*id),
                Some(&self.model.transfers[id].transfer),
                "seed {seed}"
            );
        }
        let end_of_time = TimestampNs(u64::MAX);
        assert_eq!(
            self.ledger.due_transfers(end_of_time, usize::MAX),
            self.model.due_transfers(end_of_time, usize::MAX),
            "seed {seed}"
        );
        let descriptions: Vec<_> = self.model.descriptions.values().cloned().collect();
        assert_eq!(
            self.ledger.descriptions().cloned().collect::<Vec<_>>(),
            descriptions,
            "seed {seed}"
        );
        self.check_rows();
    }

    /// Checks that each account's balances equal the sum of its rows, and that row timestamps increase.
    fn check_rows(&self) {
        let mut sums: BTreeMap<u32, [u128; 4]> = BTreeMap::new();
        let (mut last_transfer_time, mut last_row_time) = (TimestampNs(0), TimestampNs(0));
        let amounts: BTreeMap<_, _> = self
            .archive
            .all_rows()
            .iter()
            .map(|row| (row.transfer.id, row.transfer.amount.0))
            .collect();
        for row in self.archive.all_rows() {
            assert!(
                row.transfer.timestamp >= last_row_time,
                "seed {}: row timestamps must not decrease",
                self.seed
            );
            last_row_time = row.transfer.timestamp;
            if row.kind == RowKind::Burnt {
                continue;
            }
            assert!(
                row.transfer.timestamp > last_transfer_time,
                "seed {}: transfer timestamps must increase",
                self.seed
            );
            last_transfer_time = row.transfer.timestamp;
            let flags = row.transfer.flags;
            let amount = row.transfer.amount.0;
            let (pending, released, posted) = if row.kind == RowKind::Expired {
                (0, amount, 0)
            } else if flags.contains(TransferFlags::PENDING) {
                (amount, 0, 0)
            } else if flags.contains(TransferFlags::POST_PENDING_TRANSFER) {
                (0, amounts[&row.transfer.pending_id], amount)
            } else if flags.contains(TransferFlags::VOID_PENDING_TRANSFER) {
                (0, amount, 0)
            } else {
                (0, 0, amount)
            };
            for (number, offset) in [(row.debit, 0), (row.credit, 2)] {
                let sum = sums.entry(number.0).or_default();
                sum[offset] = sum[offset] + pending - released;
                sum[offset + 1] += posted;
            }
        }
        for account in self.model.accounts.values() {
            let sum = sums.get(&account.number.0).copied().unwrap_or_default();
            let balances = account.balances;
            let totals = [
                balances.debits_pending.0,
                balances.debits_posted.0,
                balances.credits_pending.0,
                balances.credits_posted.0,
            ];
            assert_eq!(sum, totals, "seed {}: account {}", self.seed, account.original.id);
        }
    }
}

fn is_long_run() -> bool {
    std::env::var("SHANRAQ_LONG").is_ok_and(|value| value == "1")
}

#[test]
fn the_engine_agrees_with_the_naive_model() {
    let (seeds, steps) = if is_long_run() { (3_000, 1_000) } else { (96, 500) };
    let mut result_counts: BTreeMap<&str, u64> = BTreeMap::new();
    for seed in 0..seeds {
        println!("seed {seed}");
        let config = match seed % 4 {
            0 => GeneratorConfig::default(),
            1 => GeneratorConfig {
                account_id_max: 5,
                id_reuse_window: 60,
                ..GeneratorConfig::default()
            },
            2 => GeneratorConfig {
                events_max: 40,
                id_reuse_window: 2_000,
                ..GeneratorConfig::default()
            },
            // Close to the maximum timestamp, where timeouts overflow.
            _ => GeneratorConfig {
                start_time: TimestampNs(i64::MAX as u64 - 4_000_000_000_000_000),
                ..GeneratorConfig::default()
            },
        };
        let mut run = ModelComparison::new(seed, config);
        for step in 0..steps {
            run.step();
            for reply in &run.outcome.transfers {
                *result_counts.entry(reply.result.name()).or_default() += 1;
                if let Some(reason) = reply.reason {
                    *result_counts.entry(reason.name()).or_default() += 1;
                }
            }
            for result in &run.outcome.cancelled {
                *result_counts.entry(result.name()).or_default() += 1;
            }
            if step % 50 == 0 {
                run.check_state();
            }
        }
        run.check_state();
    }
    println!("results reached: {result_counts:#?}");
    for code in CreateTransferResult::ALL {
        assert!(
            result_counts.contains_key(code.name()),
            "the generated histories never produced {code}"
        );
    }
    for code in CancelTransferResult::ALL {
        assert!(
            result_counts.contains_key(code.name()),
            "the generated histories never produced {code}"
        );
    }
}

#[test]
fn the_hash_seed_does_not_affect_results() {
    let mut generator = Generator::new(7, GeneratorConfig::default());
    let mut model = Model::default();
    let mut ledgers = [Ledger::with_hash_seed(1), Ledger::with_hash_seed(u64::MAX)];
    let mut outcomes = [Outcome::default(), Outcome::default()];
    for _ in 0..300 {
        let (now, command) = generator.next_command(&model);
        model.apply(now, &command);
        for (ledger, outcome) in ledgers.iter_mut().zip(&mut outcomes) {
            ledger
                .apply(&shanraq_ledger::NoArchive, now, &command, outcome)
                .expect("nothing is archived");
        }
        assert_eq!(outcomes[0], outcomes[1]);
    }
    let [first, second] = ledgers.map(|mut ledger| {
        let mut bytes = Vec::new();
        ledger
            .snapshot()
            .encode(&mut bytes)
            .expect("writing to a Vec cannot fail");
        bytes
    });
    assert_eq!(first, second, "equal states encode to equal bytes");
}

#[test]
fn commands_get_unique_timestamps_when_the_clock_does_not_advance() {
    let mut ledger = Ledger::new();
    let mut outcome = Outcome::default();
    let command = Command {
        actor: ActorId(0),
        body: CommandBody::ExpirePending { limit: 1 },
    };
    for expected in [5, 6, 7] {
        ledger
            .apply(&shanraq_ledger::NoArchive, TimestampNs(5), &command, &mut outcome)
            .expect("nothing is archived");
        assert_eq!(outcome.timestamp, TimestampNs(expected));
    }
}
