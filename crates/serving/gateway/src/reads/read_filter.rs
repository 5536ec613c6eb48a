//! The single read filter. Every account, transfer, total and state that leaves this crate has passed it.
//!
//! A hidden record is treated exactly like one that does not exist.

use crate::accounts::{
    AccountFacts, TransferAccounts, account_event, account_ids, ledger_event, transfer_event,
};
use crate::action::{LOOKUP_ACCOUNTS, LOOKUP_TRANSFERS, Target};
use crate::authorizer::Permissions;
use crate::{Action, AuthError, Caller, Reads, Request};
use foldhash::HashMap;
use ledger::{
    Account, AccountId, AccountNumber, Balances, DatedTransfer, LedgerId, RowKind, Transfer, TransferId,
};
use node::{TransferRecord, TransferView};
use std::ops::Deref;
use std::time::Instant;

/// A value that has passed the read filter. Only this crate can construct one.
#[derive(Debug)]
pub struct Filtered<T>(pub(crate) T);

impl<T> Filtered<T> {
    #[must_use]
    pub fn into_inner(self) -> T {
        self.0
    }
}

impl<T> Deref for Filtered<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

/// A transfer or an expiry that the caller may read.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct VisibleTransfer {
    pub transfer: Transfer,
    pub is_expiry: bool,
    /// The debited account's totals after the transfer, if the caller may read that account and it is on the
    /// shard from which the transfer was read.
    pub debit_balances: Option<Balances>,
    /// The credited account's totals, under the same condition.
    pub credit_balances: Option<Balances>,
    /// JSON text.
    pub metadata: Option<Vec<u8>>,
    /// Why stored metadata is missing here.
    pub withheld: Option<node::Withheld>,
    /// The transaction of which it is a leg, if that was journaled.
    pub transaction_id: Option<u128>,
    /// Its own reference.
    pub reference: Option<String>,
    /// Present once [`Gateway::with_payment_facts`] has added them.
    pub facts: Option<Box<payment_view::PaymentFacts>>,
    /// The accounting date that it states. It is added with the facts.
    pub accounting_date: Option<jiff::civil::Date>,
    /// It counts hidden rows too, so it must not reach the client.
    pub(crate) number: ledger::RowNumber,
    day_attribute: Option<ledger::AccountingDay>,
}

impl VisibleTransfer {
    /// The transfer with its accounting day.
    #[must_use]
    pub fn dated(&self) -> DatedTransfer {
        DatedTransfer::new(self.transfer, self.day_attribute)
    }
}

/// What one caller may read. A part that is `None` allows nothing.
#[derive(Clone)]
pub(crate) struct ReadFilter {
    /// For the records that the operation returns.
    records: Option<Permissions>,
    /// For the totals of accounts that accompany a transfer.
    totals: Option<Permissions>,
    /// The time against which a transfer that is not booked yet counts as backdated.
    now: ledger::TimestampNs,
}

fn allows(permissions: Option<&Permissions>, event: &policy::Event) -> bool {
    permissions.is_some_and(|permissions| permissions.allows(event))
}

impl ReadFilter {
    /// Selects the accounts that the caller may read. `None` if that is all of them.
    pub(crate) fn account_filter(&self) -> Option<node::AccountFilter> {
        let filter = self.clone();
        (!self.shows_all_records())
            .then(|| Box::new(move |account: &Account| filter.shows_account(account)) as _)
    }

    pub(crate) fn shows_all_records(&self) -> bool {
        self.records.as_ref().is_some_and(Permissions::is_all)
    }

    pub(crate) fn shows_all_totals(&self) -> bool {
        self.totals.as_ref().is_some_and(Permissions::is_all)
    }

    pub(crate) fn shows_no_totals(&self) -> bool {
        self.totals.is_none()
    }

    pub(crate) fn distinguishes_accounts(&self) -> bool {
        self.records
            .as_ref()
            .is_some_and(Permissions::distinguishes_accounts)
    }

    pub(crate) fn shows_ledger(&self, ledger: LedgerId) -> bool {
        allows(self.records.as_ref(), &ledger_event(ledger))
    }

    pub(crate) fn shows_account(&self, account: &Account) -> bool {
        allows(self.records.as_ref(), &account_event(account))
    }

    pub(crate) fn shows_facts(&self, id: AccountId, facts: AccountFacts) -> bool {
        allows(self.records.as_ref(), &facts.read_event(id))
    }

    /// Whether a write's result may describe this stored account.
    pub(crate) fn shows_totals(&self, id: AccountId, facts: Option<AccountFacts>) -> bool {
        self.shows_all_totals()
            || facts.is_some_and(|facts| allows(self.totals.as_ref(), &facts.read_event(id)))
    }

    pub(crate) fn shows_transfer(
        &self,
        transfer: &DatedTransfer,
        accounts: [Option<AccountFacts>; 2],
    ) -> bool {
        self.shows_all_records()
            || allows(
                self.records.as_ref(),
                &transfer_event(transfer, accounts, self.now),
            )
    }
}

impl Reads {
    /// The filter for a read. With `via`, the prohibitions of that operation apply too.
    pub(crate) fn read_filter(
        &self,
        request: Request<'_>,
        via: Option<&Action>,
    ) -> Result<ReadFilter, AuthError> {
        let Request { action, caller, .. } = request;
        self.abuse.check_may_read(caller)?;
        let access = self.node.access();
        let permissions = |action, via| self.authorizer.permissions(&access, caller, action, via);
        let totals = match (
            action.targets.contains(&Target::Transfer),
            action.targets.contains(&Target::Account),
        ) {
            (false, _) => None,
            (true, false) => permissions(&LOOKUP_ACCOUNTS, None).ok(),
            // An operation that returns accounts, or selects by them, covers their totals too.
            (true, true) => permissions(action, Some(&LOOKUP_ACCOUNTS)).ok(),
        };
        Ok(ReadFilter {
            now: self.node.now(),
            records: Some(permissions(action, via)?),
            totals,
        })
    }

    /// The filter for the results of a write: they describe only what the caller could look up.
    pub(crate) fn write_result_filter(&self, caller: &Caller) -> ReadFilter {
        let access = self.node.access();
        let permissions = |action| self.authorizer.permissions(&access, caller, action, None).ok();
        ReadFilter {
            now: self.node.now(),
            records: permissions(&LOOKUP_TRANSFERS),
            totals: permissions(&LOOKUP_ACCOUNTS),
        }
    }

    /// Whether the account exists and may be read.
    pub(crate) async fn shows_account(
        &self,
        deadline: Instant,
        filter: &ReadFilter,
        id: AccountId,
    ) -> Result<bool, AuthError> {
        let facts = self.account_facts(deadline, &[id]).await?;
        Ok(facts[0].is_some_and(|facts| filter.shows_facts(id, facts)))
    }

    /// For each row, what the caller may see of it.
    pub(crate) async fn filter_rows(
        &self,
        deadline: Instant,
        filter: &ReadFilter,
        rows: Vec<TransferView>,
    ) -> Result<Vec<Option<VisibleTransfer>>, AuthError> {
        let transfer_accounts = match filter.shows_all_records() && filter.shows_all_totals() {
            true => TransferAccounts::default(),
            false => {
                self.transfer_accounts(
                    deadline,
                    rows.iter().map(|view| &view.row.transfer).collect::<Vec<_>>(),
                )
                .await?
            }
        };
        let visible = rows.into_iter().enumerate().map(|(index, view)| {
            let row = view.row;
            let (ids, facts) = (account_ids(&row.transfer), transfer_accounts.for_transfer(index));
            filter
                .shows_transfer(&row.dated(), facts)
                .then(|| VisibleTransfer {
                    transfer: row.transfer,
                    is_expiry: row.kind == RowKind::Expired,
                    debit_balances: (row.debit != AccountNumber::NONE
                        && filter.shows_totals(ids[0], facts[0]))
                    .then_some(row.debit_balances),
                    credit_balances: (row.credit != AccountNumber::NONE
                        && filter.shows_totals(ids[1], facts[1]))
                    .then_some(row.credit_balances),
                    metadata: view.metadata.map(wire::metadata::repaired),
                    withheld: view.withheld,
                    transaction_id: view.transaction_id,
                    reference: view.reference,
                    facts: None,
                    accounting_date: None,
                    number: view.number,
                    day_attribute: row.day_attribute,
                })
        });
        Ok(visible.collect())
    }

    /// For each transfer that has not been applied, whether the caller may see it. Its fields may be wrong or
    /// inherited from its hold, so it must also be readable in the actual ledger of each account that it
    /// names.
    pub(crate) async fn shows_attempts(
        &self,
        deadline: Instant,
        filter: &ReadFilter,
        attempts: &[DatedTransfer],
    ) -> Result<Vec<bool>, AuthError> {
        if filter.shows_all_records() || filter.records.is_none() {
            return Ok(vec![filter.records.is_some(); attempts.len()]);
        }
        let transfers = Vec::from_iter(attempts.iter().map(|it| it.transfer));
        let holds = self.look_up_holds(deadline, &transfers).await?;
        let effects: Vec<Transfer> = transfers
            .iter()
            .map(|attempt| holds.effective_transfer(attempt))
            .collect();
        let transfer_accounts = self.transfer_accounts(deadline, &effects).await?;
        let shown = effects.iter().enumerate().map(|(index, effect)| {
            let facts = transfer_accounts.for_transfer(index);
            let real_ledgers = facts.into_iter().flatten().map(|facts| LedgerId(facts.ledger));
            let mut ledgers = std::iter::once(effect.ledger).chain(real_ledgers);
            ledgers.all(|ledger| {
                let dated = DatedTransfer::new(Transfer { ledger, ..*effect }, attempts[index].day_attribute);
                filter.shows_transfer(&dated, facts)
            })
        });
        Ok(shown.collect())
    }

    /// The record of each id, and whether the caller may read it.
    pub(crate) async fn inspect_transfers(
        &self,
        deadline: Instant,
        filter: &ReadFilter,
        ids: &[TransferId],
    ) -> Result<Vec<InspectedTransfer>, AuthError> {
        let records = self.transfer_records(deadline, ids).await?;
        let failed = ids.iter().zip(&records).filter_map(|(id, record)| match record {
            TransferRecord::Failed {
                previous_timestamp: after,
                ..
            } => Some((*id, *after)),
            _ => None,
        });
        let failed: Vec<_> = failed.collect();
        let attempts = match failed.is_empty() {
            true => Vec::new(),
            false => self
                .await_read(deadline, self.node.failed_transfers(failed))
                .await?
                .into_values()
                .collect(),
        };
        let attempt_visibility = self.shows_attempts(deadline, filter, &attempts).await?;
        let attempts: HashMap<_, _> = attempts
            .iter()
            .zip(attempt_visibility)
            .map(|(attempt, is_shown)| (attempt.id, (*attempt, is_shown)))
            .collect();
        let stored: Vec<Transfer> = records
            .iter()
            .map(|record| record.transfer().copied().unwrap_or_default())
            .collect();
        let transfer_accounts = self.transfer_accounts(deadline, &stored).await?;
        let inspected = ids.iter().zip(records).enumerate().map(|(index, (id, record))| {
            let scheduled = || record.transfer().map(|it| DatedTransfer::new(*it, None));
            let stored = record.applied().or_else(scheduled).map(|stored| {
                (
                    stored,
                    filter.shows_transfer(&stored, transfer_accounts.for_transfer(index)),
                )
            });
            let transfer_and_visibility = stored.or_else(|| attempts.get(id).copied());
            InspectedTransfer {
                record,
                transfer: transfer_and_visibility.map(|(transfer, _)| transfer),
                is_shown: filter.shows_all_records()
                    || transfer_and_visibility.is_some_and(|(_, is_shown)| is_shown),
            }
        });
        Ok(inspected.collect())
    }

    pub(crate) async fn shows_accounts(
        &self,
        request: Request<'_>,
        ids: &[AccountId],
    ) -> Result<bool, AuthError> {
        let filter = self.write_result_filter(request.caller);
        if filter.shows_all_totals() {
            return Ok(true);
        }
        let facts = self.account_facts(request.deadline, ids).await?;
        Ok(ids
            .iter()
            .zip(facts)
            .all(|(id, facts)| filter.shows_totals(*id, facts)))
    }
}

/// The record of a transfer id, and its visibility.
pub(crate) struct InspectedTransfer {
    pub record: TransferRecord,
    /// `None` if the id is unused, or if it failed and the bounded search of the journal did not find the
    /// transfer.
    pub transfer: Option<DatedTransfer>,
    pub is_shown: bool,
}
