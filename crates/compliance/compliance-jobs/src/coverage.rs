//! Counts the payments and accounts that give screening no name to compare.

use crate::{ComplianceError, Service, oldest_first};
use boxed_async::boxed;
use controls_state::compliance::Target;
use ledger::{Transfer, TransferFlags};
use metrics::Exposition;
use node::SystemClock;
use records::Collection;
use std::sync::{MutexGuard, PoisonError};
use std::time::Duration;

const RECOUNT_INTERVAL_NS: u64 = 3_600_000_000_000;
/// Up to this many accounts are counted again for each status request.
const QUICK_COUNT_ACCOUNTS_MAX: u64 = 10_000;
const QUICK_COUNT_TIMEOUT: Duration = Duration::from_secs(2);

/// How many payments or accounts had no name.
#[derive(Clone, Copy, Debug)]
pub struct NameCount {
    /// When counting began, in nanoseconds since the epoch.
    pub since: u64,
    /// All that were counted.
    pub total: u64,
    /// Those without a name.
    pub unnamed: u64,
}

/// This node's counts. They leave out the probe's ledger.
#[derive(Clone, Copy, Debug)]
pub struct Coverage {
    /// The submissions that this node has screened since it started.
    pub payments: NameCount,
    /// The accounts of all shards, once this node has counted them.
    pub accounts: Option<NameCount>,
}

impl NameCount {
    fn begin() -> Self {
        Self {
            since: SystemClock::wall_clock_now().0,
            total: 0,
            unnamed: 0,
        }
    }

    fn add(&mut self, has_name: bool) {
        self.total += 1;
        self.unnamed += u64::from(!has_name);
    }
}

impl Default for Coverage {
    fn default() -> Self {
        Self {
            payments: NameCount::begin(),
            accounts: None,
        }
    }
}

impl Service {
    fn lock_coverage(&self) -> MutexGuard<'_, Coverage> {
        self.metrics
            .coverage
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// The latest counts.
    #[must_use]
    pub fn coverage(&self) -> Coverage {
        *self.lock_coverage()
    }

    /// Counts each linked chain as one payment, unless it only resolves or renews holds. `named` is from [`Self::screen`].
    pub fn count_payments(&self, transfers: &[Transfer], named: &[Target]) {
        let resolves_hold = TransferFlags::POST_PENDING_TRANSFER | TransferFlags::VOID_PENDING_TRANSFER;
        let (mut named, mut count) = (named.iter().copied().peekable(), NameCount::begin());
        for chain in transfers.split_inclusive(|it| !it.flags.contains(TransferFlags::LINKED)) {
            let (mut has_name, mut is_payment) = (false, false);
            let mut previous: Option<&Transfer> = None;
            for transfer in chain {
                let is_renewal = transfer.flags.contains(TransferFlags::PENDING)
                    && previous.is_some_and(|it| it.flags.intersects(resolves_hold));
                previous = Some(transfer);
                has_name |= named.next_if_eq(&Target::Payment(transfer.id.0)).is_some();
                is_payment |= !transfer.flags.intersects(resolves_hold)
                    && !is_renewal
                    && transfer.ledger != self.probe_ledger;
            }
            if is_payment {
                count.add(has_name);
            }
        }
        let mut coverage = self.lock_coverage();
        coverage.payments.total += count.total;
        coverage.payments.unnamed += count.unnamed;
    }

    /// Counts the accounts again if that is quick. Otherwise the earlier count remains, with its time.
    #[boxed]
    pub async fn refresh_coverage(&self) {
        if self
            .coverage()
            .accounts
            .is_none_or(|it| it.total <= QUICK_COUNT_ACCOUNTS_MAX)
        {
            let _ = tokio::time::timeout(QUICK_COUNT_TIMEOUT, self.count_accounts()).await;
        }
    }

    pub(crate) async fn count_accounts_if_due(&self) -> Result<(), ComplianceError> {
        if !self.node.is_first_writer() || !self.node.is_screening_on() {
            self.lock_coverage().accounts = None;
            return Ok(());
        }
        let now = SystemClock::wall_clock_now().0;
        match self.coverage().accounts {
            Some(count) if now < count.since + RECOUNT_INTERVAL_NS => Ok(()),
            _ => self.count_accounts().await,
        }
    }

    async fn count_accounts(&self) -> Result<(), ComplianceError> {
        let Some(screener) = self.screener().await? else {
            return Ok(());
        };
        // Without the account keys, every name would seem to be missing.
        self.node.key_set()?;
        let (mut filter, mut count) = (oldest_first(), NameCount::begin());
        loop {
            let page = self.node.query_accounts(filter).await?;
            filter.after = page.next_cursor;
            let (screener, node, probe_ledger) = (screener.clone(), self.node.clone(), self.probe_ledger);
            let accounts = page.items;
            let counted = node::run_query(move || {
                let records = node.records();
                for view in accounts
                    .into_iter()
                    .filter(|it| it.account.ledger != probe_ledger)
                {
                    let label = records.document(Collection::AccountLabels, view.account.id.0);
                    let label = node.decrypt_metadata(label.map(|it| it.value.clone()))?;
                    count.add(
                        label
                            .iter()
                            .chain(&view.metadata)
                            .any(|json| screener.has_name(json)),
                    );
                }
                Ok(count)
            });
            count = counted.await?;
            if filter.after.is_none() {
                let mut coverage = self.lock_coverage();
                coverage.accounts = coverage
                    .accounts
                    .filter(|it| it.since > count.since)
                    .or(Some(count));
                return Ok(());
            }
        }
    }

    pub(crate) fn write_coverage_metrics(&self, out: &mut Exposition) {
        let Coverage { payments, accounts } = self.coverage();
        out.counter(
            "shanraq_screening_payments_total",
            "Payments that were submitted while screening was on.",
        )
        .value(payments.total);
        out.counter(
            "shanraq_screening_unnamed_payments_total",
            "Submitted payments that had no name to screen.",
        )
        .value(payments.unnamed);
        out.gauge(
            "shanraq_screening_unnamed_accounts",
            "The accounts that had no name to screen at the last count.",
        )
        .value(accounts.map_or(0, |it| it.unnamed));
    }
}
