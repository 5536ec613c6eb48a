//! Checks continuously that debits equal credits, and that every balance equals the sum of its entries.
//!
//! The check keeps its own balances, and adds each row of history to them. A round compares them with the ledger one
//! range of accounts at a time, so the writer never waits for a view of all accounts. The position is kept in the data
//! directory. A node without one starts at its newest row, and `shanraq node verify` covers the time before.

mod checker;

use crate::{ComplianceError, Service, compute};
use checker::Checker;
use ledger::{LedgerId, RowNumber};
use node::SystemClock;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use storage::{FileSystem, Storage};

const INTERVAL: Duration = Duration::from_secs(60);
/// After each step the check pauses this many times as long, so it takes at most 4 % of a core.
const PAUSE_FACTOR: u32 = 24;
const ACCOUNTS_PER_STEP: usize = 2_048;
const POSITION_FILE: &str = "integrity.json";

/// How far the books were found consistent.
#[derive(serde::Serialize, serde::Deserialize)]
struct Position {
    next_row: u64,
    checked_until_ns: u64,
}

/// What one round leaves for the next.
pub(crate) struct LastRound {
    checker: Checker,
    ended_at: Instant,
}

impl Service {
    pub(crate) async fn check_integrity(&self, slot: &mut Option<LastRound>) -> Result<(), ComplianceError> {
        if slot.as_ref().is_some_and(|it| it.ended_at.elapsed() < INTERVAL) {
            return Ok(());
        }
        let started_at = SystemClock::wall_clock_now().0;
        let checker = match slot.take() {
            Some(round) => round.checker,
            None => self.resume_integrity_check().await?,
        };
        let checker = self.compare_all_accounts(checker).await?;
        let (unbalanced, checker) = compute(move || (checker.unbalanced_ledgers(), checker)).await?;
        self.report_violations(&checker, &unbalanced);
        self.metrics.checked_until_ns.store(started_at, Ordering::Relaxed);
        self.save_integrity_position(checker.next_row).await?;
        *slot = Some(LastRound {
            checker,
            ended_at: Instant::now(),
        });
        Ok(())
    }

    async fn compare_all_accounts(&self, mut checker: Checker) -> Result<Checker, ComplianceError> {
        let mut range = Arc::new(self.node.account_range(0, ACCOUNTS_PER_STEP).await?);
        let mut saved_at = Instant::now();
        loop {
            let started = Instant::now();
            let step_range = range.clone();
            let step = self.node.scan_history(move |history| {
                let is_compared = checker.advance(history, &step_range)?;
                Ok((checker, is_compared))
            });
            let (advanced, is_compared) = step.await?;
            checker = advanced;
            let next_account = range.first + range.accounts.len() as u32;
            if is_compared && next_account == range.account_count {
                return Ok(checker);
            }
            self.report_violations(&checker, &[]);
            tokio::time::sleep((started.elapsed() * PAUSE_FACTOR).min(INTERVAL)).await;
            if saved_at.elapsed() >= INTERVAL {
                self.save_integrity_position(checker.next_row).await?;
                saved_at = Instant::now();
            }
            if is_compared {
                range = Arc::new(self.node.account_range(next_account, ACCOUNTS_PER_STEP).await?);
            }
        }
    }

    async fn resume_integrity_check(&self) -> Result<Checker, ComplianceError> {
        let path = self.node.directory().join(POSITION_FILE);
        let bytes = compute(move || FileSystem.read(&path).unwrap_or_default()).await?;
        let end = self.node.account_range(0, 0).await?.next_row;
        Ok(match serde_json::from_slice::<Position>(&bytes) {
            // A position beyond the end belongs to a journal that was rolled back.
            Ok(position) if position.next_row <= end.0 => {
                self.metrics
                    .checked_until_ns
                    .store(position.checked_until_ns, Ordering::Relaxed);
                Checker::starting_at(RowNumber(position.next_row))
            }
            _ => Checker::starting_at(end),
        })
    }

    /// The position never passes a violation, so that a restart checks those rows again.
    async fn save_integrity_position(&self, next_row: RowNumber) -> Result<(), ComplianceError> {
        if self
            .metrics
            .violations
            .iter()
            .any(|it| it.load(Ordering::Relaxed))
        {
            return Ok(());
        }
        let position = Position {
            next_row: next_row.0,
            checked_until_ns: self.metrics.checked_until_ns.load(Ordering::Relaxed),
        };
        let bytes = serde_json::to_vec(&position).expect("numbers can be serialized");
        let path = self.node.directory().join(POSITION_FILE);
        if let Err(error) = compute(move || FileSystem.replace(&path, &bytes)).await? {
            tracing::warn!(%error, "cannot save the position of the integrity check");
        }
        Ok(())
    }

    fn report_violations(&self, checker: &Checker, unbalanced: &[LedgerId]) {
        let differences = [
            (!unbalanced.is_empty())
                .then(|| format!("debits differ from credits in the ledgers {unbalanced:?}")),
            checker.difference.clone(),
        ];
        for (is_violated, difference) in self.metrics.violations.iter().zip(differences) {
            if let Some(difference) = difference.filter(|_| !is_violated.swap(true, Ordering::Relaxed)) {
                tracing::error!(
                    code = "CMP-0004",
                    difference,
                    "the books are inconsistent; run `shanraq node verify`"
                );
            }
        }
    }
}
