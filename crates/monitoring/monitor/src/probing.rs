//! The synthetic probe: its accounts and transfers, outage tracking and metrics.
//!
//! Every round takes the same path as a client's payment: through the load balancer to the writer, returning
//! once it is durable. Most rounds resend the previous transfer, which the ledger reports as existing, so
//! probing every second costs a request but no history row.

use client::{Client, Error};
use ledger::{
    Account, AccountId, Amount, Code, CreateAccountResult, CreateTransferResult, LedgerId, Transfer,
};
use metrics::{DurationHistogram, Exposition};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, OnceLock};
use std::time::{Duration, Instant};

/// One in this many rounds creates a new transfer.
const ROUNDS_PER_TRANSFER: u64 = 60;
/// The code of the probe's accounts and transfers.
const CODE: Code = Code(1);
/// Latency buckets, from a fast response to one slower than any client would wait.
const LATENCY_BUCKETS_US: [u64; 12] = [
    500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000, 2_500_000,
];

/// Why a round failed.
#[derive(Debug, thiserror::Error)]
pub enum ProbeError {
    /// The request timed out or was rejected.
    #[error("{0}")]
    Down(String),
    /// The ledger returned an impossible result.
    #[error("{0}")]
    Incorrect(String),
}

impl From<Error> for ProbeError {
    fn from(error: Error) -> Self {
        Self::Down(error.to_string())
    }
}

/// A client and the two accounts that it transfers between.
pub struct Probe {
    client: Client,
    ledger: LedgerId,
    accounts: [AccountId; 2],
    successful_writes: u64,
    /// The last transfer created, which later rounds resend and read.
    last_transfer: Option<Transfer>,
}

impl Probe {
    /// Probes with different names use different accounts.
    pub fn new(client: Client, ledger: LedgerId, name: &str) -> Self {
        let hash = aws_lc_rs::digest::digest(&aws_lc_rs::digest::SHA256, name.as_bytes());
        let hash = hash.as_ref();
        Self {
            client,
            ledger,
            accounts: access_state::probe_accounts(u16::from_be_bytes([hash[0], hash[1]])),
            successful_writes: 0,
            last_transfer: None,
        }
    }

    /// Writes a transfer and reads it back.
    pub async fn run_round(&mut self, stats: &ProbeStats) -> Result<(), ProbeError> {
        let started_at = Instant::now();
        let write_result = self.write_transfer().await;
        stats.record_request("book", started_at.elapsed(), &write_result);
        write_result?;
        let started_at = Instant::now();
        let read_result = self.read_back().await;
        stats.record_request("read", started_at.elapsed(), &read_result);
        read_result
    }

    async fn write_transfer(&mut self) -> Result<(), ProbeError> {
        let needs_new_transfer = self.successful_writes.is_multiple_of(ROUNDS_PER_TRANSFER);
        let transfer = match self.last_transfer {
            Some(last) if !needs_new_transfer => last,
            _ => {
                self.create_accounts().await?;
                self.next_transfer()
            }
        };
        let reply = self.client.transfer(transfer).await?;
        match reply.result {
            CreateTransferResult::Created | CreateTransferResult::Exists => {
                self.last_transfer = Some(transfer);
                self.successful_writes += 1;
                Ok(())
            }
            other => Err(ProbeError::Incorrect(format!(
                "a transfer of 1 returned {other:?}"
            ))),
        }
    }

    async fn create_accounts(&self) -> Result<(), ProbeError> {
        let accounts = self.accounts.map(|id| Account {
            id,
            ledger: self.ledger,
            code: CODE,
            ..Account::default()
        });
        for reply in self.client.submit_accounts(accounts.to_vec()).await? {
            let exists = matches!(
                reply.result,
                CreateAccountResult::Created | CreateAccountResult::Exists
            );
            if !exists {
                return Err(ProbeError::Incorrect(format!(
                    "creating an account returned {:?}",
                    reply.result
                )));
            }
        }
        Ok(())
    }

    fn next_transfer(&self) -> Transfer {
        let [debit_account_id, credit_account_id] = self.accounts;
        Transfer {
            id: access_state::probe_transfer_id(rand::random()),
            debit_account_id,
            credit_account_id,
            amount: Amount(1),
            ledger: self.ledger,
            code: CODE,
            ..Transfer::default()
        }
    }

    async fn read_back(&self) -> Result<(), ProbeError> {
        let Some(booked) = &self.last_transfer else {
            return Ok(());
        };
        let found = self.client.lookup_transfers(&[booked.id]).await?;
        let matches_booked = |stored: &Transfer| {
            *stored
                == Transfer {
                    timestamp: stored.timestamp,
                    ..*booked
                }
        };
        match &*found {
            [stored] if matches_booked(&stored.transfer) => {}
            [] => {
                return Err(ProbeError::Incorrect(
                    "a committed transfer is missing".to_owned(),
                ));
            }
            _ => {
                return Err(ProbeError::Incorrect(
                    "a stored transfer differs from what was committed".to_owned(),
                ));
            }
        }
        let accounts = self.client.lookup_accounts(&self.accounts).await?;
        let [debit, credit] = &*accounts else {
            return Err(ProbeError::Incorrect("a created account is missing".to_owned()));
        };
        let (debited, credited) = (
            debit.account.balances.debits_posted,
            credit.account.balances.credits_posted,
        );
        match debited == credited && debited > Amount(0) {
            true => Ok(()),
            false => Err(ProbeError::Incorrect(format!(
                "{debited} was debited and {credited} credited between the same two accounts"
            ))),
        }
    }
}

/// A probe's accumulated results.
#[derive(Debug)]
pub struct ProbeStats {
    latencies: [DurationHistogram<12>; 2],
    /// Counts of good, failed and wrong results for each operation.
    results: [[AtomicU64; 3]; 2],
    outages: Mutex<Outages>,
    /// The start of the first successful round. A ledger that has not started yet does not count as down.
    observed_since: OnceLock<Instant>,
}

const OPERATIONS: [&str; 2] = ["book", "read"];
const RESULTS: [&str; 3] = ["good", "failed", "wrong"];

/// The periods in which writes or reads failed.
#[derive(Debug, Default)]
struct Outages {
    count: u64,
    past_downtime: Duration,
    down_since: Option<Instant>,
}

impl Outages {
    fn total_downtime(&self, now: Instant) -> Duration {
        let ongoing = self.down_since.map(|since| now.saturating_duration_since(since));
        self.past_downtime + ongoing.unwrap_or_default()
    }

    /// Records a round. An outage lasts from the start of the first failed round to the end of the next
    /// successful one.
    fn record_round(&mut self, started_at: Instant, ended_at: Instant, is_ok: bool) {
        match (is_ok, self.down_since) {
            (true, Some(_)) => {
                self.past_downtime = self.total_downtime(ended_at);
                self.down_since = None;
            }
            (false, None) => {
                self.count += 1;
                self.down_since = Some(started_at);
            }
            _ => {}
        }
    }
}

impl ProbeStats {
    pub fn new() -> Self {
        Self {
            latencies: std::array::from_fn(|_| DurationHistogram::new(&LATENCY_BUCKETS_US)),
            results: Default::default(),
            outages: Mutex::default(),
            observed_since: OnceLock::new(),
        }
    }

    fn record_request(&self, operation: &str, latency: Duration, result: &Result<(), ProbeError>) {
        let operation_index = OPERATIONS
            .iter()
            .position(|name| *name == operation)
            .expect("the operation is in OPERATIONS");
        let result_index = match result {
            Ok(()) => 0,
            Err(ProbeError::Down(_)) => 1,
            Err(ProbeError::Incorrect(_)) => 2,
        };
        self.results[operation_index][result_index].fetch_add(1, Ordering::Relaxed);
        self.latencies[operation_index].record(latency);
    }

    /// Records a round. Returns true if the ledger went down or came back.
    pub fn record_round(&self, started_at: Instant, ended_at: Instant, is_ok: bool) -> bool {
        if is_ok {
            self.observed_since.get_or_init(|| started_at);
        }
        if self.observed_since.get().is_none() {
            return false;
        }
        let mut outages = self.outages.lock().expect("mutex is not poisoned");
        let was_down = outages.down_since.is_some();
        outages.record_round(started_at, ended_at, is_ok);
        was_down == is_ok
    }

    /// Returns how long the ledger has been down, if it is down.
    pub fn down_for(&self, now: Instant) -> Option<Duration> {
        let since = self.outages.lock().expect("mutex is not poisoned").down_since;
        since.map(|since| now.saturating_duration_since(since))
    }

    pub fn render(&self) -> String {
        let now = Instant::now();
        let mut exposition = Exposition::default();
        let mut requests = exposition.counter(
            "shanraq_probe_requests_total",
            "Requests of the probe, by operation and result.",
        );
        for (operation, results) in OPERATIONS.iter().zip(&self.results) {
            for (result, count) in RESULTS.iter().zip(results) {
                requests.labelled(
                    &[("operation", operation), ("result", result)],
                    count.load(Ordering::Relaxed),
                );
            }
        }
        let mut latency_histogram = exposition.histogram(
            "shanraq_probe_seconds",
            "Latency of the probe's requests through the load balancer.",
        );
        for (operation, durations) in OPERATIONS.iter().zip(&self.latencies) {
            latency_histogram
                .write_histogram(&[("operation", operation)], durations, |bound| bound.to_string());
        }
        let outages = self.outages.lock().expect("mutex is not poisoned");
        exposition
            .gauge("shanraq_probe_up", "1 while the probe can write and read.")
            .value(u8::from(
                self.observed_since.get().is_some() && outages.down_since.is_none(),
            ));
        exposition
            .counter(
                "shanraq_probe_outages_total",
                "Outages during which the probe could not write or read.",
            )
            .value(outages.count);
        exposition
            .counter("shanraq_probe_down_seconds_total", "Total duration of outages.")
            .value(outages.total_downtime(now).as_secs_f64());
        exposition
            .counter(
                "shanraq_probe_watched_seconds_total",
                "Total time for which the probe has observed the ledger.",
            )
            .value(
                self.observed_since
                    .get()
                    .map_or(0.0, |started_at| (now - *started_at).as_secs_f64()),
            );
        exposition.into_text()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_outage_lasts_from_the_first_failed_round_to_the_next_successful_one() {
        let start = Instant::now();
        let at = |s| start + Duration::from_secs(s);
        let stats = ProbeStats::new();
        assert!(
            !stats.record_round(start, start, false),
            "the ledger has not started yet"
        );
        assert!(!stats.record_round(at(0), at(1), true));
        assert!(stats.record_round(at(10), at(11), false));
        assert!(!stats.record_round(at(11), at(12), false));
        assert_eq!(stats.down_for(at(13)), Some(Duration::from_secs(3)));
        assert!(stats.record_round(at(13), at(14), true));
        assert_eq!(stats.down_for(at(15)), None);
        stats.record_round(at(20), at(21), false);
        let outages = stats.outages.lock().unwrap();
        assert_eq!(
            (outages.count, outages.total_downtime(at(22))),
            (2, Duration::from_secs(6))
        );
    }
}
