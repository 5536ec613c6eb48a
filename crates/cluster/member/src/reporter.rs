//! Produces the failover report in the background: gathers observations until the cluster is healthy or time
//! runs out.

use crate::clocks::ClockMonitor;
use crate::report::{self, ChainCheck, CheckResult, FailoverReport, ReportOutcome, TermStart};
use crate::reports::ReportStore;
use election::{Elector, ResignationRecord, TermRevision};
use journal::{Head, JournalError};
use journal_postgres::{Durability, PostgresOptions, Resumption, primary_status};
use ledger::{Height, TimestampNs};
use node::{Clock, Node, Priority};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// The number of blocks before the term boundary that are read back and verified.
const BLOCKS_BEFORE_BOUNDARY: u64 = 128;
/// The most blocks to read back, for a node that had to catch up a long way before it could write.
const READ_BACK_BLOCKS_MAX: u64 = 4_096;
/// How long PostgreSQL may be unreachable before the verification fails.
const READ_BACK_TIMEOUT: Duration = Duration::from_secs(30);
/// How often the cluster is checked again.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// After this long the report is closed with whatever is still degraded.
const REPORT_TIMEOUT: Duration = Duration::from_mins(5);
/// The timeout for reading the former writer's resignation record from etcd.
const RESIGNATION_READ_TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) struct Reporter {
    pub(crate) node: Node,
    pub(crate) elector: Arc<Elector>,
    pub(crate) clocks: Arc<ClockMonitor>,
    pub(crate) reports: Arc<ReportStore>,
    pub(crate) postgres: PostgresOptions,
    pub(crate) stopping: Arc<AtomicBool>,
}

/// The facts captured at the moment a term begins, or resumes on another primary.
pub(crate) struct Takeover {
    revision: TermRevision,
    previous_head: Head,
    term_first_block: Head,
    first_block_final_at: TimestampNs,
    promotion_duration: Duration,
    captured_at: Instant,
}

impl Takeover {
    /// Captures the facts for election `revision`. `previous_head` is the node's head before the promotion,
    /// and `started_at` is when the successful takeover attempt began.
    pub(crate) fn capture(
        revision: TermRevision,
        node: &Node,
        previous_head: Head,
        started_at: Instant,
    ) -> Self {
        Self {
            revision,
            previous_head,
            term_first_block: node.last_received_head(),
            first_block_final_at: node.clock().now(),
            promotion_duration: started_at.elapsed(),
            captured_at: Instant::now(),
        }
    }

    pub(crate) fn from_resumption(revision: TermRevision, node: &Node, resumption: &Resumption) -> Self {
        Self {
            term_first_block: resumption.head,
            ..Self::capture(revision, node, resumption.previous_head, resumption.sent_at)
        }
    }

    fn is_resumption(&self) -> bool {
        self.previous_head.epoch == self.term_first_block.epoch
    }
}

impl Reporter {
    /// Runs until the report is complete or this node stops writing.
    pub(crate) fn run(&self, takeover: &Takeover) {
        Priority::Background.apply();
        let term_start = self.term_start(takeover);
        let (chain, mut former_term_head) = loop {
            let may_retry = takeover.captured_at.elapsed() < READ_BACK_TIMEOUT;
            match self.verify_chain(&term_start, may_retry) {
                Some(result) => break result,
                None if self.stopping.load(Ordering::Relaxed) => return,
                None => std::thread::sleep(POLL_INTERVAL),
            }
        };
        if takeover.is_resumption() {
            former_term_head = Some(takeover.previous_head);
        }
        let mut report = FailoverReport::new(&term_start, chain, former_term_head);
        let (standby_names, required_count) = required_standbys(&self.postgres);
        report.books = match self.node.check_balances() {
            Ok(check) => report::balance_check(&check),
            // The node is shutting down.
            Err(_) => return,
        };
        let mut reported_primary = None;
        loop {
            match primary_status(&self.postgres.connect) {
                Ok(view) => {
                    // The next primary gets a report of its own.
                    if *reported_primary.get_or_insert_with(|| view.address.clone()) != view.address {
                        return;
                    }
                    self.clocks.record_own_primary(&view.address);
                    let previous_primary = term_start.previous_primary.clone();
                    report.record_primary(report::summarize_primary(
                        &view,
                        previous_primary,
                        &standby_names,
                        required_count,
                    ));
                }
                Err(error) => {
                    tracing::debug!(%error, "cannot query the primary for the failover report");
                    report.clear_primary();
                }
            }
            self.update_followers(&mut report);
            report.evaluate(&standby_names, takeover.captured_at.elapsed(), REPORT_TIMEOUT);
            if !self.store_and_log(&report) || report.outcome != ReportOutcome::Open {
                return;
            }
            let polled_at = Instant::now();
            while polled_at.elapsed() < POLL_INTERVAL {
                if self.stopping.load(Ordering::Relaxed) {
                    return;
                }
                std::thread::sleep(POLL_INTERVAL / 20);
            }
        }
    }

    fn term_start(&self, takeover: &Takeover) -> TermStart {
        let (_, previous_primary) = self.clocks.last_writer_and_primary();
        let resignation = self.read_resignation();
        let resigned_node = resignation.as_ref().map(|resignation| resignation.name.clone());
        let former_node = resigned_node.or_else(|| self.elector.writer_before(takeover.revision));
        TermStart {
            node: self.clocks.name.clone(),
            previous_head: takeover.previous_head,
            term_first_block: takeover.term_first_block,
            first_block_final_at: takeover.first_block_final_at,
            promotion_duration: takeover.promotion_duration,
            former_node: match takeover.is_resumption() {
                true => Some(self.clocks.name.clone()),
                // A node can be elected without ever beginning a term.
                false => self
                    .reports
                    .writer_of(takeover.previous_head.epoch)
                    .or(former_node.map(|name| name.to_string())),
            },
            stepped_down: resignation.map(|resignation| resignation.stepped_down),
            previous_primary,
        }
    }

    fn read_resignation(&self) -> Option<ResignationRecord> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_time()
            .build();
        let result = runtime.map(|runtime| {
            runtime.block_on(async {
                tokio::time::timeout(RESIGNATION_READ_TIMEOUT, self.elector.take_resignation_record()).await
            })
        });
        match result {
            Ok(Ok(Ok(resignation))) => resignation,
            failure => {
                tracing::debug!(unknown = ?failure, "cannot read the former writer's resignation record");
                None
            }
        }
    }

    /// Reads back and verifies the journal from before the term boundary to the term's first block.
    /// Returns `None` if the journal is unreachable and the caller may retry.
    fn verify_chain(&self, term_start: &TermStart, may_retry: bool) -> Option<(CheckResult, Option<Head>)> {
        let (term_first_block, previous_head) = (term_start.term_first_block, term_start.previous_head);
        let first_height = previous_head.height.0.saturating_sub(BLOCKS_BEFORE_BOUNDARY);
        let first_height = first_height
            .max(term_first_block.height.0.saturating_sub(READ_BACK_BLOCKS_MAX))
            .max(1);
        let required_heads: Vec<Head> = [previous_head, term_first_block]
            .into_iter()
            .filter(|head| head.height.0 >= first_height)
            .collect();
        let mut chain = ChainCheck::default();
        let journal_reader = self.node.journal_reader();
        for block in journal_reader.scan(Height(first_height)) {
            match block {
                Ok(block) if block.height > term_first_block.height => break,
                Ok(block) => chain.push(&block, &required_heads, term_first_block.epoch),
                Err(JournalError::Io { .. }) if may_retry => return None,
                Err(error) => {
                    chain.fail(error.to_string());
                    break;
                }
            }
        }
        Some(chain.finish(&required_heads))
    }

    fn update_followers(&self, report: &mut FailoverReport) {
        let height = self.node.status().height;
        let heights = self.clocks.peer_heights();
        let names = self.clocks.member_names();
        let others = names.iter().filter(|name| **name != self.clocks.name);
        let followers = others.map(|name| {
            let last_report = heights.iter().find(|(member_name, ..)| member_name == name);
            report::summarize_follower(
                name,
                last_report.map(|(_, reported_height, age)| (*reported_height, *age)),
                height,
            )
        });
        report.followers = followers.collect();
    }

    /// Stores the report and logs its outcome. Returns false if this node is shutting down.
    fn store_and_log(&self, report: &FailoverReport) -> bool {
        if self.stopping.load(Ordering::Relaxed) {
            return false;
        }
        let text = serde_json::to_string(report).expect("strings and numbers always serialize");
        if let Err(error) = self.reports.store(text) {
            tracing::error!(code = "MEM-0110", %error, "cannot store the failover report");
        }
        let (epoch, reason) = (report.epoch, report.reason);
        let degraded = report.degraded.join("; ");
        match report.outcome {
            ReportOutcome::Open => {}
            ReportOutcome::Completed => {
                let (gap_ms, watched_ms) = (report.gap_ms, report.watched_ms);
                tracing::info!(
                    epoch,
                    ?reason,
                    gap_ms,
                    watched_ms,
                    "the change of writer is complete"
                );
            }
            ReportOutcome::StillDegraded => {
                tracing::warn!(
                    code = "MEM-0113",
                    epoch,
                    degraded,
                    "the cluster is still degraded after the change of writer"
                );
            }
            ReportOutcome::Failed => {
                tracing::error!(
                    code = "MEM-0114",
                    epoch,
                    degraded,
                    "the ledger failed verification after the change of writer"
                );
            }
        }
        true
    }
}

/// The topology's standbys, and how many of them a commit needs.
fn required_standbys(postgres: &PostgresOptions) -> (Vec<String>, u32) {
    match &postgres.durability {
        Durability::Local => (Vec::new(), 0),
        Durability::Standbys { names, flushed } => (names.clone(), flushed.get()),
    }
}
