//! What the monitoring rules must say about this bank: which ledgers need a decision about structuring, and which accounts
//! seem to be the bank's own.

use crate::bank_accounts::has_customer;
use crate::{ComplianceError, Service, oldest_first};
use aml::Rules;
use boxed_async::boxed;
use history::Filter;
use ledger::{AccountFlags, AccountId, Code, EVENTS_PER_REQUEST_MAX, LedgerDescription};
use node::AccountView;
use std::collections::BTreeSet;
use std::sync::{MutexGuard, PoisonError};
use std::time::Duration;

/// A code with more accounts is a product for customers, such as a loan.
const ACCOUNTS_PER_CODE_MAX: u32 = 100;
/// A person has to review the list, and it must fit into a request.
const PROPOSED_ACCOUNTS_MAX: usize = 500;
/// The controls report waits no longer than this for a node whose ledger does not answer.
const LEDGER_READING_TIMEOUT: Duration = Duration::from_secs(3);

/// The ledgers as last read from the replicated state, for the health checks and the facts, which must not wait.
#[derive(Default)]
pub(crate) struct LedgerReading {
    ids: BTreeSet<u32>,
    /// Whether the latest attempt has reached every shard. Otherwise, `ids` may lack a ledger.
    is_complete: bool,
}

impl Service {
    /// Every ledger that has a description or an account, except the probe's.
    ///
    /// # Errors
    /// [`ComplianceError::Read`].
    #[boxed]
    pub async fn find_ledgers(&self) -> Result<Vec<LedgerDescription>, ComplianceError> {
        let mut ledgers = self.node.list_ledgers(None).await?;
        ledgers.retain(|it| it.ledger != self.probe_ledger);
        Ok(ledgers)
    }

    /// While monitoring is on, reads the ledgers for [`Self::undecided_ledgers`]. A failure leaves the control unknown, and
    /// its cause is reported elsewhere.
    #[boxed]
    pub async fn read_monitored_ledgers(&self) {
        if self.node.controls().compliance().monitoring().is_none() {
            return;
        }
        let result = tokio::time::timeout(LEDGER_READING_TIMEOUT, self.node.list_all_ledgers()).await;
        let ledgers = result.ok().and_then(Result::ok);
        let mut reading = self.lock_ledger_reading();
        reading.is_complete = ledgers.is_some();
        // No ledger ever disappears, and an earlier reading can finish after a later one.
        let ids = ledgers.into_iter().flatten().map(|it| it.ledger);
        reading
            .ids
            .extend(ids.filter(|it| *it != self.probe_ledger).map(|it| it.0));
    }

    fn lock_ledger_reading(&self) -> MutexGuard<'_, LedgerReading> {
        self.ledger_reading.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The ledgers for which the rules have no decision about structuring, as of [`Self::read_monitored_ledgers`].
    #[must_use]
    pub fn undecided_ledgers(&self, rules: &Rules) -> Vec<u32> {
        let ids: Vec<u32> = self.lock_ledger_reading().ids.iter().copied().collect();
        rules.undecided_ledgers(&ids)
    }

    pub(crate) fn has_unread_ledgers(&self) -> bool {
        !self.lock_ledger_reading().is_complete
    }

    /// The accounts that seem to be the bank's own, in ascending order. None has an owner or another sign of a customer.
    ///
    /// A bank may give its customers no owners, so lacking one is not enough. The account must also be reconciled, have a code
    /// that is no liability in the chart of accounts, or be an exception among the oldest accounts.
    ///
    /// # Errors
    /// [`ComplianceError::Read`].
    #[boxed]
    pub async fn find_own_accounts(&self) -> Result<Vec<u128>, ComplianceError> {
        let controls = self.node.controls();
        let compliance = controls.compliance();
        let mut candidates: Vec<AccountView> = Vec::new();
        let reconciled: Vec<AccountId> = compliance.clearing_accounts().map(AccountId).collect();
        for ids in reconciled.chunks(EVENTS_PER_REQUEST_MAX) {
            candidates.extend(self.node.accounts(ids.to_vec()).await?);
        }
        let own_entries = compliance
            .report_chart(u64::MAX)
            .entries()
            .filter(|it| it.account_type != "liability");
        let own_codes: Vec<Code> = own_entries.map(|it| Code(it.code)).collect();
        for code in own_codes {
            let filter = Filter {
                code,
                limit: ACCOUNTS_PER_CODE_MAX + 1,
                ..oldest_first()
            };
            let accounts = self.node.query_accounts(filter).await?.items;
            if accounts.len() <= ACCOUNTS_PER_CODE_MAX as usize {
                candidates.extend(accounts);
            }
        }
        let oldest = self.node.query_accounts(oldest_first()).await?.items;
        let owned = oldest.iter().filter(|it| it.account.user_data_128 != 0).count();
        if compliance.owners_are_customers() && 2 * owned > oldest.len() {
            candidates.extend(oldest);
        }
        let is_own = |it: &&AccountView| {
            it.account.user_data_128 == 0
                && it.account.ledger != self.probe_ledger
                && !it.account.flags.contains(AccountFlags::CLOSED)
                && it.withheld.is_none()
                && !has_customer(it)
        };
        let ids: BTreeSet<u128> = candidates
            .iter()
            .filter(is_own)
            .map(|it| it.account.id.0)
            .collect();
        Ok(ids.into_iter().take(PROPOSED_ACCOUNTS_MAX).collect())
    }
}
