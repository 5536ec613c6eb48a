//! The node's metrics. Labels must never identify an account, user or tenant.

use crate::booking_metrics::BookingMetrics;
use crate::clock::SystemClock;
use crate::shared::SharedState;
use ::metrics::{DurationHistogram, Exposition, Family};
use ledger::{CreateAccountResult, CreateTransferResult, Outcome};
use std::sync::atomic::{AtomicU64, Ordering};

/// Upper bounds of the buckets of every duration, in microseconds.
const DURATION_BUCKETS_US: [u64; 16] = [
    50, 75, 100, 150, 200, 300, 500, 750, 1_000, 2_000, 5_000, 10_000, 50_000, 100_000, 1_000_000, 10_000_000,
];

/// The node's counters and gauges.
#[derive(Debug)]
pub struct Metrics {
    /// Time from handing a block to the journal until it was durable.
    pub append_duration: DurationHistogram<{ DURATION_BUCKETS_US.len() }>,
    transfers_by_result: Vec<AtomicU64>,
    accounts_by_result: Vec<AtomicU64>,
    expired_holds: AtomicU64,
    /// Last durable block.
    pub height: AtomicU64,
    /// Last block in the history index.
    pub indexed_height: AtomicU64,
    /// Queries of the history index.
    pub history_queries: AtomicU64,
    /// Rows of history.
    pub history_rows: AtomicU64,
    pub accounts_total: AtomicU64,
    /// Scheduled transfers.
    pub scheduled_transfers: AtomicU64,
    /// Open pending transfers.
    pub open_holds: AtomicU64,
    /// Creation time of the oldest open hold; 0 if there is none.
    pub oldest_hold_ns: AtomicU64,
    pub bookings: BookingMetrics,
    /// Ledger time of the last snapshot; 0 if this process has taken none.
    pub snapshot_ns: AtomicU64,
    pub replayed_blocks: AtomicU64,
}

impl Default for Metrics {
    fn default() -> Self {
        let counters = |count: usize| (0..=count).map(|_| AtomicU64::new(0)).collect();
        Self {
            append_duration: DurationHistogram::new(&DURATION_BUCKETS_US),
            transfers_by_result: counters(CreateTransferResult::ALL.len()),
            accounts_by_result: counters(CreateAccountResult::ALL.len()),
            expired_holds: AtomicU64::new(0),
            height: AtomicU64::new(0),
            indexed_height: AtomicU64::new(0),
            history_queries: AtomicU64::new(0),
            history_rows: AtomicU64::new(0),
            accounts_total: AtomicU64::new(0),
            scheduled_transfers: AtomicU64::new(0),
            open_holds: AtomicU64::new(0),
            oldest_hold_ns: AtomicU64::new(0),
            bookings: BookingMetrics::default(),
            snapshot_ns: AtomicU64::new(0),
            replayed_blocks: AtomicU64::new(0),
        }
    }
}

impl Metrics {
    /// Counts the results of one request.
    pub fn count_reply(&self, reply: &crate::Reply) {
        match reply {
            crate::Reply::Accounts(replies) => {
                count_result_codes(
                    &self.accounts_by_result,
                    replies.iter().map(|reply| reply.result.code()),
                );
            }
            crate::Reply::Transfers(replies) => {
                count_result_codes(
                    &self.transfers_by_result,
                    replies.iter().map(|reply| reply.result.code()),
                );
            }
            crate::Reply::LedgerDescribed(_)
            | crate::Reply::Cancelled(_)
            | crate::Reply::Access(_)
            | crate::Reply::DocumentsWritten
            | crate::Reply::Controls(_)
            | crate::Reply::RulesActivated(_)
            | crate::Reply::Shards(_)
            | crate::Reply::Replayed(_)
            | crate::Reply::ImportLocksHeld(_) => {}
        }
    }

    /// The numbers of accepted and of refused transfers. A repeat of an accepted transfer is neither.
    pub fn transfer_counts(&self) -> (u64, u64) {
        let (mut accepted, mut refused) = (0, 0);
        for (result, counter) in CreateTransferResult::ALL
            .iter()
            .zip(&self.transfers_by_result[1..])
        {
            match result {
                CreateTransferResult::Created => accepted += counter.load(Ordering::Relaxed),
                CreateTransferResult::Exists => {}
                _ => refused += counter.load(Ordering::Relaxed),
            }
        }
        (accepted, refused)
    }

    /// Counts the expirations and new accounts in an outcome of a durable block.
    pub fn count_outcome(&self, outcome: &Outcome) {
        if !outcome.expired.is_empty() {
            self.expired_holds
                .fetch_add(outcome.expired.len() as u64, Ordering::Relaxed);
        }
        if !outcome.new_accounts.is_empty() {
            self.accounts_total
                .fetch_add(outcome.new_accounts.len() as u64, Ordering::Relaxed);
        }
    }
}

/// Writes all of the node's metrics in exposition format.
pub fn write_metrics(shared: &SharedState, exposition: &mut Exposition) {
    let metrics = &shared.metrics;
    exposition
        .histogram(
            "shanraq_journal_append_seconds",
            "Time from handing a block to the journal until it was durable.",
        )
        .write_histogram(&[], &metrics.append_duration, |bound| bound.to_string());
    let mut transfers = exposition.counter("shanraq_transfers_total", "Transfers processed, by result.");
    for (result, counter) in CreateTransferResult::ALL
        .iter()
        .zip(&metrics.transfers_by_result[1..])
    {
        write_result_counter(&mut transfers, result.name(), counter);
    }
    let mut accounts = exposition.counter("shanraq_accounts_total", "Accounts processed, by result.");
    for (result, counter) in CreateAccountResult::ALL
        .iter()
        .zip(&metrics.accounts_by_result[1..])
    {
        write_result_counter(&mut accounts, result.name(), counter);
    }
    let load = |value: &AtomicU64| value.load(Ordering::Relaxed);
    exposition
        .counter(
            "shanraq_expired_total",
            "Pending transfers released at their timeout.",
        )
        .value(load(&metrics.expired_holds));
    exposition
        .gauge("shanraq_height", "Last durable block.")
        .value(load(&metrics.height));
    exposition
        .gauge(
            "shanraq_epoch",
            "Writer epoch of the last durable block, or the epoch that this node has started.",
        )
        .value(load(&shared.epoch));
    exposition
        .gauge(
            "shanraq_clock_timestamp_seconds",
            "This node's wall-clock time at the scrape.",
        )
        .value(SystemClock::wall_clock_now().0 as f64 / 1e9);
    exposition
        .gauge("shanraq_indexed_height", "Last block in the history index.")
        .value(load(&metrics.indexed_height));
    exposition
        .gauge(
            "shanraq_index_lag_rows",
            "Rows and accounts that are durable but not yet indexed.",
        )
        .value(load(&shared.index_lag_rows));
    exposition
        .gauge("shanraq_history_rows", "Rows of history.")
        .value(load(&metrics.history_rows));
    exposition
        .gauge("shanraq_accounts", "Accounts in the ledger.")
        .value(load(&metrics.accounts_total));
    exposition
        .gauge(
            "shanraq_scheduled_transfers",
            "Scheduled transfers that are waiting for their due time.",
        )
        .value(load(&metrics.scheduled_transfers));
    exposition
        .gauge("shanraq_open_holds", "Pending transfers that are open.")
        .value(load(&metrics.open_holds));
    exposition
        .gauge(
            "shanraq_oldest_hold_timestamp_seconds",
            "Creation time of the oldest open pending transfer; 0 if there is none.",
        )
        .value(load(&metrics.oldest_hold_ns) as f64 / 1e9);
    metrics.bookings.write_metrics(exposition);
    exposition.write_cache_counts();
    exposition
        .gauge(
            "shanraq_snapshot_timestamp_seconds",
            "Time of the last snapshot; 0 if none was taken since the process started.",
        )
        .value(load(&metrics.snapshot_ns) as f64 / 1e9);
    exposition
        .gauge(
            "shanraq_startup_replayed_blocks",
            "Blocks that this process replayed when it started.",
        )
        .value(load(&metrics.replayed_blocks) as f64);
    let (requests, events) = shared.inbox.queued_counts();
    exposition
        .gauge("shanraq_queue_requests", "Requests that wait to be applied.")
        .value(requests);
    exposition
        .gauge("shanraq_queue_events", "Events in the queued requests.")
        .value(events);
    exposition
        .gauge("shanraq_rules_version", "The active version of the ledger rules.")
        .value(shared.rules_version.load(Ordering::Relaxed));
}

/// Writes one result's counter, unless that result has never occurred.
fn write_result_counter(family: &mut Family<'_>, result: &str, counter: &AtomicU64) {
    let value = counter.load(Ordering::Relaxed);
    if value > 0 {
        family.labelled(&[("result", result)], value);
    }
}

/// Increments the counter of each code, with one atomic addition per run of equal codes.
fn count_result_codes(counters: &[AtomicU64], codes: impl Iterator<Item = u16>) {
    let mut run = (0, 0);
    for code in codes {
        if code != run.0 {
            counters[usize::from(run.0)].fetch_add(run.1, Ordering::Relaxed);
            run = (code, 0);
        }
        run.1 += 1;
    }
    counters[usize::from(run.0)].fetch_add(run.1, Ordering::Relaxed);
}
