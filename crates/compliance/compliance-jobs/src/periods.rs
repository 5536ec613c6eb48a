//! Computes and stores the trial balance of a closed period.
//!
//! The cut-off is journaled first. From then on nothing can be backdated before it, so any node computes the same
//! figures at any later time.

use crate::{ComplianceError, Service};
use aws_lc_rs::digest::{Context, SHA256};
use boxed_async::boxed;
use controls::compliance::ComplianceAction;
use ledger::{Account, Balances, TimestampNs};
use node::ClosingTotals;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

const ACCOUNTS_PER_READ: usize = 4_096;

/// One ledger's trial balance at a cut-off. Its JSON form is stored in the journal.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ClosedLedger {
    /// The ledger's number.
    pub ledger: u32,
    /// The sums of each account code, in ascending order.
    pub lines: Vec<ClosedLine>,
}

/// The sums of the accounts that have one code.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct ClosedLine {
    /// The account code, or 0 for money in transit between shards.
    pub code: u16,
    /// The number of accounts that existed before the cut-off.
    pub accounts: u32,
    /// Pending debits, posted debits, pending credits and posted credits. They saturate at 128 bits.
    pub sums: [u128; 4],
}

fn amounts(balances: Balances) -> [u128; 4] {
    [
        balances.debits_pending.0,
        balances.debits_posted.0,
        balances.credits_pending.0,
        balances.credits_posted.0,
    ]
}

impl Service {
    /// The trial balance that was journaled at this time.
    ///
    /// # Errors
    /// [`ComplianceError`].
    #[boxed]
    pub async fn stored_trial_balance(&self, stored_at: u64) -> Result<Vec<ClosedLedger>, ComplianceError> {
        let json = self.node.attachment(TimestampNs(stored_at)).await?;
        serde_json::from_slice(&json).or(Err(ComplianceError::Unreadable("a trial balance")))
    }

    pub(crate) async fn complete_periods(&self) -> Result<(), ComplianceError> {
        let controls = self.node.controls();
        // Periods are completed in order, so the incomplete ones are the newest.
        let incomplete = controls
            .compliance()
            .periods()
            .rev()
            .take_while(|(_, it)| it.trial_balance.is_none());
        let cutoffs: Vec<u64> = incomplete.map(|(cutoff, _)| *cutoff).collect();
        for cutoff in cutoffs.into_iter().rev().filter(|_| self.node.is_first_writer()) {
            let (ledgers, sha256) = self.trial_balance_before(cutoff).await?;
            let json = serde_json::to_vec(&ledgers).expect("numbers serialize to JSON");
            self.submit(ComplianceAction::RecordTrialBalance { cutoff, sha256 }, json)
                .await?;
        }
        Ok(())
    }

    async fn closing_totals(&self, at: TimestampNs) -> Result<ClosingTotals, ComplianceError> {
        // Until a shard knows the cut-off, it may still book before it.
        self.node.wait_for_other_shards().await;
        if let Some(totals) = Box::pin(self.node.closing_totals(at)).await? {
            return Ok(totals);
        }
        let view = self.node.ledger_view().await?;
        let mut accounts: Vec<Account> = node::run_query(move || {
            let existing = view
                .snapshot
                .accounts()
                .take_while(|account| account.timestamp <= at);
            Ok(budget::list::collect(existing.copied())?)
        })
        .await?;
        for (first, chunk) in (0..)
            .step_by(ACCOUNTS_PER_READ)
            .zip(accounts.chunks_mut(ACCOUNTS_PER_READ))
        {
            let totals = self.node.totals_at(first..first + chunk.len() as u32, at).await?;
            chunk
                .iter_mut()
                .zip(totals)
                .for_each(|(account, totals)| account.balances = totals);
        }
        Ok(ClosingTotals {
            accounts,
            in_transit: BTreeMap::new(),
        })
    }

    /// Also returns the hash of each account's id and four totals, as 16 big-endian bytes each, in order of creation.
    async fn trial_balance_before(
        &self,
        cutoff: u64,
    ) -> Result<(Vec<ClosedLedger>, String), ComplianceError> {
        let at = TimestampNs(cutoff - 1);
        let (mut hash, mut lines) = (Context::new(&SHA256), BTreeMap::<(u32, u16), ClosedLine>::new());
        let totals = self.closing_totals(at).await?;
        for account in totals.accounts {
            let line = lines.entry((account.ledger.0, account.code.0)).or_default();
            (line.code, line.accounts) = (account.code.0, line.accounts + 1);
            hash.update(&account.id.0.to_be_bytes());
            for (sum, amount) in line.sums.iter_mut().zip(amounts(account.balances)) {
                *sum = sum.saturating_add(amount);
                hash.update(&amount.to_be_bytes());
            }
        }
        for (ledger, in_transit) in totals.in_transit {
            lines.entry((ledger.0, 0)).or_default().sums = amounts(in_transit);
        }
        let lines: Vec<_> = lines.into_iter().collect();
        let ledgers = lines.chunk_by(|a, b| a.0.0 == b.0.0).map(|lines| ClosedLedger {
            ledger: lines[0].0.0,
            lines: lines.iter().map(|(_, line)| *line).collect(),
        });
        Ok((ledgers.collect(), storage::hex(hash.finish().as_ref())))
    }
}
