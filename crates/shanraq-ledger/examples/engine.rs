//! Benchmarks the ledger in isolation: plain transfers over 10,000 accounts on one thread, without disk or
//! network.
//!
//! `cargo run --release -p shanraq-ledger --example engine -- --seed 1 --transfers 20000000`
//! With `--two-phase 1`, half of the transfers are pending and the other half post them.
//!
//! Only `Ledger::apply` and `Ledger::forget_archived` are timed, not building the requests. An empty archive
//! replaces the history index, which is correct because all ids are unique. Finally a snapshot is taken and
//! encoded; vary `--accounts` to see how long it pauses the ledger. The output is one JSON object.

use shanraq_ledger::{
    Account, AccountId, ActorId, Amount, Archive, ArchiveFault, Code, Command, CommandBody,
    CreateTransferResult, EVENTS_PER_REQUEST_MAX, Events, Ledger, LedgerId, Outcome, Resolution, RowNumber,
    TimestampNs, Transfer, TransferFlags, TransferId, Used,
};
use std::time::{Duration, Instant};

const ACCOUNTS_DEFAULT: u64 = 10_000;
/// Simulated lag of the history index: the number of rows that stay in memory.
const ARCHIVE_LAG_ROWS: u64 = 65_536;

struct EmptyArchive;

impl Archive for EmptyArchive {
    fn find(&self, _: TransferId, _: RowNumber) -> Result<Option<Used>, ArchiveFault> {
        Ok(None)
    }

    fn resolution(&self, _: TransferId, _: RowNumber) -> Result<Option<Resolution>, ArchiveFault> {
        Ok(None)
    }

    fn timestamp_taken(&self, _: TimestampNs, _: RowNumber) -> Result<bool, ArchiveFault> {
        Ok(false)
    }
}

/// SplitMix64, which is good enough for a workload and avoids a dependency.
struct Random(u64);

impl Random {
    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        z ^ (z >> 31)
    }
}

/// Returns this thread's CPU time, or 0 if the system does not report it. Unlike wall-clock time, it excludes
/// time taken by other processes.
fn thread_cpu_time() -> Duration {
    let text = std::fs::read_to_string("/proc/thread-self/schedstat").unwrap_or_default();
    let nanoseconds = text
        .split(' ')
        .next()
        .and_then(|first| first.parse().ok())
        .unwrap_or(0);
    Duration::from_nanos(nanoseconds)
}

fn numeric_argument(name: &str, default: u64) -> u64 {
    let mut arguments = std::env::args().skip_while(|argument| argument != name).skip(1);
    match arguments.next().map(|value| value.parse()) {
        None => default,
        Some(Ok(value)) => value,
        Some(Err(_)) => {
            eprintln!("{name}: expected a number");
            std::process::exit(2);
        }
    }
}

fn create_accounts_command(first_id: u64, end_id: u64) -> Command {
    let events = (first_id..end_id)
        .map(|id| Account {
            id: AccountId(u128::from(id)),
            ledger: LedgerId(1),
            code: Code(1),
            ..Account::default()
        })
        .collect();
    Command {
        actor: ActorId(1),
        body: CommandBody::CreateAccounts(Events {
            events,
            metadata: Vec::new(),
        }),
    }
}

fn fill_random_transfers(
    events: &mut Vec<Transfer>,
    random: &mut Random,
    account_count: u64,
    first_id: u64,
    count: usize,
) {
    events.clear();
    for id in first_id..first_id + count as u64 {
        let debit = random.next() % account_count;
        let credit = (debit + 1 + random.next() % (account_count - 1)) % account_count;
        events.push(Transfer {
            // Time-ordered prefix and random suffix, as recommended to clients.
            id: TransferId(u128::from(id) << 64 | u128::from(random.next())),
            debit_account_id: AccountId(u128::from(debit + 1)),
            credit_account_id: AccountId(u128::from(credit + 1)),
            amount: Amount(u128::from(random.next() % 1_000_000 + 1)),
            ledger: LedgerId(1),
            code: Code(1),
            ..Transfer::default()
        });
    }
}

/// Converts an applied batch of pending transfers into the batch that posts them.
fn turn_into_posts(events: &mut [Transfer], first_id: u64) {
    for (id, event) in (first_id..).zip(events) {
        *event = Transfer {
            id: TransferId(u128::from(id) << 64),
            pending_id: event.id,
            amount: Amount::ALL,
            flags: TransferFlags::POST_PENDING_TRANSFER,
            ..Transfer::default()
        };
    }
}

fn main() -> Result<(), ArchiveFault> {
    let seed = numeric_argument("--seed", 1);
    let transfers = numeric_argument("--transfers", 10_000_000);
    let batch_size = (numeric_argument("--batch", EVENTS_PER_REQUEST_MAX as u64) as usize)
        .clamp(1, EVENTS_PER_REQUEST_MAX);
    let mut random = Random(seed);
    let mut ledger = Ledger::with_hash_seed(random.next());
    let mut outcome = Outcome::default();
    let account_count = numeric_argument("--accounts", ACCOUNTS_DEFAULT).max(2);
    for first in (1..=account_count).step_by(EVENTS_PER_REQUEST_MAX) {
        let command = create_accounts_command(
            first,
            (account_count + 1).min(first + EVENTS_PER_REQUEST_MAX as u64),
        );
        ledger.apply(&EmptyArchive, TimestampNs(1), &command, &mut outcome)?;
    }

    let mut command = Command {
        actor: ActorId(1),
        body: CommandBody::CreateTransfers(Events::default()),
    };
    let (mut applied_count, mut wall_time, mut cpu_time) = (0, Duration::ZERO, Duration::ZERO);
    let two_phase = numeric_argument("--two-phase", 0) == 1;
    let mut next_batch_posts = false;
    while applied_count < transfers {
        let count = batch_size.min(usize::try_from(transfers - applied_count).unwrap_or(batch_size));
        if let CommandBody::CreateTransfers(request) = &mut command.body {
            if next_batch_posts {
                request.events.truncate(count);
                turn_into_posts(&mut request.events, applied_count + 1);
            } else {
                fill_random_transfers(
                    &mut request.events,
                    &mut random,
                    account_count,
                    applied_count + 1,
                    count,
                );
                let flags = if two_phase {
                    TransferFlags::PENDING
                } else {
                    TransferFlags::empty()
                };
                request.events.iter_mut().for_each(|event| event.flags = flags);
            }
            next_batch_posts = two_phase && !next_batch_posts;
        }
        let (cpu_before, started) = (thread_cpu_time(), Instant::now());
        ledger.apply(&EmptyArchive, TimestampNs(1), &command, &mut outcome)?;
        ledger.forget_archived(RowNumber(ledger.rows().0.saturating_sub(ARCHIVE_LAG_ROWS)));
        wall_time += started.elapsed();
        cpu_time += thread_cpu_time() - cpu_before;
        assert!(
            outcome
                .transfers
                .iter()
                .all(|reply| reply.result == CreateTransferResult::Created)
        );
        applied_count += outcome.transfers.len() as u64;
    }
    let violations = ledger.check_invariants();
    assert!(violations.is_empty(), "{violations:?}");
    let started = Instant::now();
    let snapshot = ledger.snapshot();
    let pause = started.elapsed();
    let mut bytes = Vec::new();
    let started = Instant::now();
    snapshot.encode(&mut bytes).expect("writing to a Vec cannot fail");
    let encode_time = started.elapsed();
    let seconds = wall_time.as_secs_f64();
    println!(
        "{{\"workload\":\"engine\",\"seed\":{seed},\"transfers\":{applied_count},\"accounts\":{account_count},\"batch\":{batch_size},\
         \"seconds\":{seconds:.3},\"transfers_per_second\":{:.0},\"ns_per_transfer\":{:.1},\"cpu_ns_per_transfer\":{:.1},\
         \"snapshot_standstill_us\":{},\"snapshot_encode_ms\":{},\"snapshot_bytes\":{}}}",
        applied_count as f64 / seconds,
        seconds * 1e9 / applied_count as f64,
        cpu_time.as_secs_f64() * 1e9 / applied_count as f64,
        pause.as_micros(),
        encode_time.as_millis(),
        bytes.len()
    );
    Ok(())
}
