//! The posted totals by accounting date. The index has them by booking time, so this adds what was booked later than it counts:
//! dated transfers, and those that a replay has booked again.
//!
//! Nothing here has passed a read filter.

use crate::{AccountingCalendar, ComplianceError, Service, compute, oldest_first};
use boxed_async::boxed;
use controls_state::compliance::Period;
use history::Filter;
use ledger::{
    Account, AccountId, AccountingDay, DatedTransfer, EVENTS_PER_REQUEST_MAX, LedgerId, RowKind, TimestampNs,
    Transfer, TransferId,
};
use node::replay::Rebooked;
use node::{Node, ReadError};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The posted totals of one or several accounts. They saturate. The JSON form is stored in the journal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Posted {
    /// The sum of the debits.
    pub debits: u128,
    /// The sum of the credits.
    pub credits: u128,
    /// The sum of the balances of the accounts whose debits exceed their credits. Only [`sum_by_code`] sets it.
    pub debit_balances: u128,
}

/// The totals of each account code that has any.
pub type CodeTotals = BTreeMap<u16, Posted>;

impl Posted {
    /// Adds a transfer's amount on an account's side.
    pub fn post(&mut self, account: AccountId, transfer: &Transfer) {
        let total = match account == transfer.debit_account_id {
            true => &mut self.debits,
            false => &mut self.credits,
        };
        *total = total.saturating_add(transfer.amount.0);
    }
}

/// Adds up accounts of one ledger.
pub fn sum_by_code<'a>(accounts: impl IntoIterator<Item = &'a Account>) -> CodeTotals {
    let mut totals = CodeTotals::new();
    for account in accounts {
        let (debits, credits) = (
            account.balances.debits_posted.0,
            account.balances.credits_posted.0,
        );
        if (debits, credits) != (0, 0) {
            let line = totals.entry(account.code.0).or_default();
            line.debits = line.debits.saturating_add(debits);
            line.credits = line.credits.saturating_add(credits);
            line.debit_balances = line.debit_balances.saturating_add(debits.saturating_sub(credits));
        }
    }
    totals
}

/// The books as one request reads them.
pub struct DatedBooks<'a> {
    node: &'a Node,
    /// The days by which they count.
    pub calendar: AccountingCalendar,
    rebooked: BTreeMap<TransferId, Rebooked>,
    /// The journal times of the records that `rebooked` holds.
    loaded: BTreeSet<u64>,
}

impl Service {
    /// The books by the days of this calendar.
    #[must_use]
    pub fn dated_books(&self, calendar: AccountingCalendar) -> DatedBooks<'_> {
        DatedBooks {
            node: &self.node,
            calendar,
            rebooked: BTreeMap::new(),
            loaded: BTreeSet::new(),
        }
    }
}

impl DatedBooks<'_> {
    /// Whether a restore or a replay may have made the books differ from what a period has stored.
    #[must_use]
    pub fn is_restored(&self, cutoff: u64, period: &Period) -> bool {
        let recovery = self.calendar.controls().recovery();
        let mut rebookings = recovery.rebookings();
        period.is_carried || rebookings.any(|(at, it)| *at > period.closed.at && it.earliest < cutoff)
    }

    /// Prepares [`Self::accounting_time`] for the transfers that were booked, or that count, between two times.
    ///
    /// # Errors
    /// [`ComplianceError`].
    #[boxed]
    pub async fn load(&mut self, from: TimestampNs, to: TimestampNs) -> Result<(), ComplianceError> {
        let calendar = self.calendar.clone();
        for (&at, times) in calendar.controls().recovery().rebookings() {
            if times.earliest <= to.0 && times.latest >= from.0 && self.loaded.insert(at) {
                let encoded = self.node.attachment(TimestampNs(at)).await?;
                let mut list =
                    Rebooked::decode_list(&encoded).ok_or(ComplianceError::Unreadable("a replay"))?;
                if times.is_carried {
                    let ids = list.iter().map(|it| it.transfer.id).collect();
                    let mut records = self.node.transfer_records(ids).await?.into_iter();
                    list.retain(|it| records.next().and_then(|stored| stored.applied()) == Some(it.transfer));
                }
                self.rebooked
                    .extend(list.into_iter().map(|it| (it.transfer.id, it)));
                budget::pause().await;
            }
        }
        Ok(())
    }

    /// When a transfer counts in the reports.
    #[must_use]
    pub fn accounting_time(&self, transfer: &DatedTransfer) -> TimestampNs {
        let rebooked = self.rebooked.get(&transfer.id);
        let booked_at = rebooked.map_or(transfer.timestamp, |it| it.first_booked_at);
        self.calendar.accounting_time(transfer, booked_at)
    }

    /// The day on which a transfer counts in the reports.
    ///
    /// # Errors
    /// [`ComplianceError`].
    pub async fn day_of(&mut self, transfer: &DatedTransfer) -> Result<jiff::civil::Date, ComplianceError> {
        self.load(transfer.timestamp, transfer.timestamp).await?;
        Ok(self.calendar.day_at(self.accounting_time(transfer)))
    }

    /// Whether a replay has booked a transfer again, as far as [`Self::load`] has shown.
    #[must_use]
    pub fn is_replayed(&self, id: TransferId) -> bool {
        self.rebooked.contains_key(&id)
    }

    /// The posted transfers whose day has the marker that the query names.
    async fn marked(
        &self,
        mut query: Filter,
        keeps: impl Fn(&DatedTransfer) -> bool,
    ) -> Result<Vec<DatedTransfer>, ReadError> {
        let mut found = Vec::new();
        loop {
            let page = self.node.all_rows(query).await?;
            for (row, _) in page.items {
                let transfer = row.dated();
                if row.kind == RowKind::Applied
                    && transfer.day().map(AccountingDay::marker) == Some(query.user_data_64)
                    && records::is_refundable(&transfer)
                    && keeps(&transfer)
                {
                    budget::list::push(&mut found, transfer)?;
                }
            }
            query.after = page.next_cursor;
            if query.after.is_none() {
                return Ok(found);
            }
        }
    }

    /// The transfers that were booked after `cut`, but count at or before it, in booking order. Ledger 0 stands for all.
    ///
    /// # Errors
    /// [`ComplianceError`].
    #[boxed]
    pub async fn booked_later(
        &mut self,
        ledger: LedgerId,
        cut: TimestampNs,
    ) -> Result<Vec<DatedTransfer>, ComplianceError> {
        self.load(cut, cut).await?;
        let period = self.calendar.compliance().period_containing(cut.0);
        let closed_at = period.map(|it| TimestampNs(it.closed.at));
        let counts = |it: &DatedTransfer| self.accounting_time(it) <= cut;
        let mut late = Vec::new();
        for marker in AccountingDay::MARKERS {
            let query = Filter {
                ledger,
                user_data_64: marker,
                timestamp_min: TimestampNs(cut.0 + 1),
                timestamp_max: closed_at.unwrap_or_default(),
                ..oldest_first()
            };
            late.extend(
                self.marked(query, |it| !self.rebooked.contains_key(&it.id) && counts(it))
                    .await?,
            );
        }
        for Rebooked { transfer, .. } in self.rebooked.values() {
            if [LedgerId(0), transfer.ledger].contains(&ledger)
                && transfer.timestamp > cut
                && counts(transfer)
            {
                budget::list::push(&mut late, *transfer).map_err(ReadError::from)?;
            }
        }
        late.sort_by_key(|it| it.timestamp);
        Ok(late)
    }

    /// The transfers of a ledger that are marked as closing entries, each with the time at which it counts.
    ///
    /// # Errors
    /// [`ComplianceError`].
    #[boxed]
    pub async fn closing_entries(
        &mut self,
        ledger: LedgerId,
    ) -> Result<Vec<(TimestampNs, DatedTransfer)>, ComplianceError> {
        let query = Filter {
            ledger,
            user_data_64: AccountingDay::CLOSING_MARKER,
            ..oldest_first()
        };
        let mut entries = Vec::new();
        for transfer in self.marked(query, |_| true).await? {
            self.load(transfer.timestamp, transfer.timestamp).await?;
            entries.push((self.accounting_time(&transfer), transfer));
        }
        Ok(entries)
    }

    /// A ledger's accounts with their posted totals at `cut`. Some that had none are left out.
    ///
    /// # Errors
    /// [`ComplianceError`].
    #[boxed]
    pub async fn accounts_at(
        &mut self,
        ledger: LedgerId,
        cut: TimestampNs,
    ) -> Result<Vec<Account>, ComplianceError> {
        let any_account = Filter {
            ledger,
            timestamp_max: cut,
            limit: 1,
            ..oldest_first()
        };
        let stored = match self.node.query_accounts(any_account).await?.items.is_empty() {
            true => Vec::new(),
            false => self.node.ledger_accounts_at(ledger, cut).await?,
        };
        self.redate(stored, ledger, cut).await
    }

    /// Turns totals by booking time into totals by accounting date.
    pub(crate) async fn redate(
        &mut self,
        mut accounts: Vec<Account>,
        ledger: LedgerId,
        cut: TimestampNs,
    ) -> Result<Vec<Account>, ComplianceError> {
        let mut additions = BTreeMap::<AccountId, Posted>::new();
        for transfer in self.booked_later(ledger, cut).await? {
            for id in [transfer.debit_account_id, transfer.credit_account_id] {
                additions.entry(id).or_default().post(id, &transfer);
            }
        }
        if additions.is_empty() {
            return Ok(accounts);
        }
        let add = |account: &mut Account, posted: Posted| {
            let totals = &mut account.balances;
            totals.debits_posted.0 = totals.debits_posted.0.saturating_add(posted.debits);
            totals.credits_posted.0 = totals.credits_posted.0.saturating_add(posted.credits);
        };
        let added = compute(move || {
            for account in &mut accounts {
                add(account, additions.remove(&account.id).unwrap_or_default());
            }
            (accounts, additions)
        });
        let (mut accounts, of_later_accounts) = added.await?;
        for ids in Vec::from_iter(of_later_accounts.keys().copied()).chunks(EVENTS_PER_REQUEST_MAX) {
            let views = self.node.accounts(ids.to_vec()).await?;
            if views.len() < ids.len() {
                return Err(ReadError::Unavailable.into());
            }
            for view in views {
                let mut account = Account {
                    balances: Default::default(),
                    ..view.account
                };
                add(&mut account, of_later_accounts[&view.account.id]);
                budget::list::push(&mut accounts, account).map_err(ReadError::from)?;
            }
        }
        Ok(accounts)
    }
}
