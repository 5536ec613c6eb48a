//! Computes and stores the figures of a closed period: its trial balance by booking time, and its sealed totals by accounting date.
//!
//! The cut-off is journaled first. From then on nothing can be backdated before it, so any node computes the same
//! figures at any later time.

use crate::{AccountingCalendar, CodeTotals, ComplianceError, Service, compute, sum_by_code};
use aws_lc_rs::digest::{Context, SHA256};
use boxed_async::boxed;
use controls_state::compliance::{ClosedDays, Compliance, ComplianceAction};
use ledger::{Account, Balances, LedgerId, TimestampNs, Transfer};
use node::ClosingTotals;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

const ACCOUNTS_PER_READ: usize = 4_096;

/// One ledger's trial balance at a cut-off. Its JSON form is stored in the journal.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ClosedLedger {
    /// The ledger's number.
    pub ledger: u32,
    /// The sums of each account code by booking time, in ascending order. Empty if the ledger had no account yet.
    pub lines: Vec<ClosedLine>,
    /// The sums by accounting date, if the period has a seal.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub sealed: CodeTotals,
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

/// The totals of all ledgers by accounting date.
#[derive(Debug)]
pub struct DatedFigures {
    /// By ledger.
    pub ledgers: BTreeMap<u32, CodeTotals>,
    /// What the seal would be.
    pub seal: String,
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
            let totals = self.closing_totals(TimestampNs(cutoff - 1)).await?;
            let (mut ledgers, sha256) = trial_balance(&totals);
            let mut seal = None;
            if controls
                .compliance()
                .period(cutoff)
                .is_some_and(|it| it.days.is_some())
            {
                let figures = self
                    .dated_figures(self.own_calendar(), totals.accounts, cutoff)
                    .await?;
                for (ledger, sealed) in figures.ledgers {
                    let index = ledgers
                        .binary_search_by_key(&ledger, |it| it.ledger)
                        .unwrap_or_else(|index| {
                            let (lines, sealed) = Default::default();
                            ledgers.insert(
                                index,
                                ClosedLedger {
                                    ledger,
                                    lines,
                                    sealed,
                                },
                            );
                            index
                        });
                    ledgers[index].sealed = sealed;
                }
                seal = Some(figures.seal);
            }
            let json = serde_json::to_vec(&ledgers).expect("numbers serialize to JSON");
            self.submit(
                ComplianceAction::RecordTrialBalance { cutoff, sha256, seal },
                json,
            )
            .await?;
        }
        Ok(())
    }

    pub(crate) fn own_calendar(&self) -> AccountingCalendar {
        AccountingCalendar::new(self.node.controls(), self.booking_zone())
    }

    /// What the books now hold before a cut-off. The period need not be closed.
    ///
    /// # Errors
    /// [`ComplianceError`].
    #[boxed]
    pub async fn figures_before(
        &self,
        calendar: AccountingCalendar,
        cutoff: u64,
    ) -> Result<DatedFigures, ComplianceError> {
        let totals = self.closing_totals(TimestampNs(cutoff - 1)).await?;
        self.dated_figures(calendar, totals.accounts, cutoff).await
    }

    async fn dated_figures(
        &self,
        calendar: AccountingCalendar,
        stored: Vec<Account>,
        cutoff: u64,
    ) -> Result<DatedFigures, ComplianceError> {
        let mut books = self.dated_books(calendar.clone());
        let mut accounts = books.redate(stored, LedgerId(0), TimestampNs(cutoff - 1)).await?;
        let marked = books.closing_entries(LedgerId(0)).await?.into_iter();
        let mut closing_entries = Vec::from_iter(
            marked
                .filter(|(time, _)| time.0 < cutoff)
                .map(|(_, it)| it.transfer),
        );
        closing_entries.sort_unstable_by_key(|it| it.id);
        let probe_ledger = self.probe_ledger;
        let figures = compute(move || {
            // A replay books in another order, and leaves out the probe.
            accounts.retain(|it| it.ledger != probe_ledger && posted(it) != [0, 0]);
            accounts.sort_unstable_by_key(|it| (it.ledger, it.id));
            let ledgers = accounts.chunk_by(|one, next| one.ledger == next.ledger);
            DatedFigures {
                ledgers: ledgers.map(|all| (all[0].ledger.0, sum_by_code(all))).collect(),
                seal: seal(calendar.compliance(), cutoff, &accounts, &closing_entries),
            }
        });
        Ok(figures.await?)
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
}

fn posted(account: &Account) -> [u128; 2] {
    [
        account.balances.debits_posted.0,
        account.balances.credits_posted.0,
    ]
}

/// The manual describes this format.
fn seal(state: &Compliance, cutoff: u64, accounts: &[Account], closing_entries: &[Transfer]) -> String {
    let days: Option<&ClosedDays> = state.period(cutoff).and_then(|it| it.days.as_ref());
    let rates = state
        .rates()
        .filter(|it| Some(&it.day) <= days.map(|it| &it.last_day));
    let terms = (
        cutoff,
        days,
        state.chart_at(cutoff - 1),
        state.accounting_at(cutoff - 1),
        Vec::from_iter(rates),
    );
    let mut hash = Context::new(&SHA256);
    hash.update(&serde_json::to_vec(&terms).expect("strings and numbers serialize to JSON"));
    for account in accounts {
        let [debits, credits] = posted(account);
        for number in [
            account.ledger.0.into(),
            account.id.0,
            account.code.0.into(),
            debits,
            credits,
        ] {
            hash.update(&number.to_be_bytes());
        }
    }
    for entry in closing_entries {
        for number in [
            entry.id.0,
            entry.debit_account_id.0,
            entry.credit_account_id.0,
            entry.amount.0,
        ] {
            hash.update(&number.to_be_bytes());
        }
    }
    storage::hex(hash.finish().as_ref())
}

/// Also returns the hash of each account's id and four totals, as 16 big-endian bytes each, in order of creation.
fn trial_balance(totals: &ClosingTotals) -> (Vec<ClosedLedger>, String) {
    let (mut hash, mut lines) = (Context::new(&SHA256), BTreeMap::<(u32, u16), ClosedLine>::new());
    for account in &totals.accounts {
        let line = lines.entry((account.ledger.0, account.code.0)).or_default();
        (line.code, line.accounts) = (account.code.0, line.accounts + 1);
        hash.update(&account.id.0.to_be_bytes());
        for (sum, amount) in line.sums.iter_mut().zip(amounts(account.balances)) {
            *sum = sum.saturating_add(amount);
            hash.update(&amount.to_be_bytes());
        }
    }
    for (ledger, in_transit) in &totals.in_transit {
        lines.entry((ledger.0, 0)).or_default().sums = amounts(*in_transit);
    }
    let lines: Vec<_> = lines.into_iter().collect();
    let ledgers = lines.chunk_by(|a, b| a.0.0 == b.0.0).map(|lines| ClosedLedger {
        ledger: lines[0].0.0,
        lines: lines.iter().map(|(_, line)| *line).collect(),
        sealed: CodeTotals::new(),
    });
    (ledgers.collect(), storage::hex(hash.finish().as_ref()))
}
