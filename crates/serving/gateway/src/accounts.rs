//! Describes accounts and transfers to policies. An account's ledger, owner and code never change, so they
//! are cached.

use crate::{AuthError, Enforcer};
use foldhash::HashMap;
use ledger::{Account, AccountFlags, AccountId, EVENTS_PER_REQUEST_MAX, Transfer, TransferFlags};
use policy::{Event, Flags, Party};
use std::sync::{PoisonError, RwLock};
use std::time::Instant;

/// The cache is emptied when it holds this many accounts, or fills its part of the memory budget.
const CACHED_ACCOUNTS_MAX: usize = 1 << 20;
const CACHED_ACCOUNT_BYTES: usize = 200;

/// What policies can see of an account.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AccountFacts {
    pub ledger: u32,
    owner: u128,
    pub code: u16,
    /// Spares readers the lookup of an account that has none. Policies do not see it.
    pub has_metadata: bool,
}

impl AccountFacts {
    pub(crate) fn from_account(account: &Account, has_metadata: bool) -> Self {
        Self {
            ledger: account.ledger.0,
            owner: account.user_data_128,
            code: account.code.0,
            has_metadata,
        }
    }

    /// The policy event for reading this account.
    pub(crate) fn read_event(self, id: AccountId) -> Event {
        Event {
            ledger: self.ledger,
            account: policy_party(id, Some(self)),
            ..Event::default()
        }
    }
}

#[derive(Default)]
pub(crate) struct AccountCache(RwLock<HashMap<AccountId, AccountFacts>>);

/// The debit and credit accounts of a list of transfers. It is empty if they were not looked up.
#[derive(Default)]
pub(crate) struct TransferAccounts(Vec<Option<AccountFacts>>);

impl TransferAccounts {
    /// The accounts of the transfer at that position; `None` for one that does not exist.
    pub(crate) fn for_transfer(&self, index: usize) -> [Option<AccountFacts>; 2] {
        [2 * index, 2 * index + 1].map(|at| self.0.get(at).copied().flatten())
    }
}

impl Enforcer {
    /// The facts of these accounts, in order; `None` for one that does not exist.
    pub(crate) async fn account_facts(
        &self,
        deadline: Instant,
        ids: &[AccountId],
    ) -> Result<Vec<Option<AccountFacts>>, AuthError> {
        let mut facts: Vec<_> = {
            let cache = self
                .account_cache
                .0
                .read()
                .unwrap_or_else(PoisonError::into_inner);
            ids.iter().map(|id| cache.get(id).copied()).collect()
        };
        let misses = ids
            .iter()
            .zip(&facts)
            .filter(|(id, facts)| facts.is_none() && id.0 != 0);
        let mut misses: Vec<AccountId> = misses.map(|(id, _)| *id).collect();
        metrics::Cache::AccountFields.count_many(facts.iter().flatten().count(), misses.len());
        if misses.is_empty() {
            return Ok(facts);
        }
        misses.sort_unstable();
        misses.dedup();
        let mut found = HashMap::default();
        for ids in misses.chunks(EVENTS_PER_REQUEST_MAX) {
            let views = self
                .await_read(deadline, self.node.accounts(ids.to_vec()))
                .await?;
            found.extend(views.iter().map(|view| {
                let has_metadata = view.metadata.is_some() || view.withheld.is_some();
                (
                    view.account.id,
                    AccountFacts::from_account(&view.account, has_metadata),
                )
            }));
        }
        for (id, facts) in ids.iter().zip(&mut facts).filter(|(_, facts)| facts.is_none()) {
            *facts = found.get(id).copied();
        }
        let mut cache = self
            .account_cache
            .0
            .write()
            .unwrap_or_else(PoisonError::into_inner);
        if cache.len() >= CACHED_ACCOUNTS_MAX.min(budget::cache_bytes(15) / CACHED_ACCOUNT_BYTES) {
            cache.clear();
        }
        cache.extend(found);
        Ok(facts)
    }

    /// Looks up both accounts of each transfer.
    pub(crate) async fn transfer_accounts<'a>(
        &self,
        deadline: Instant,
        transfers: impl IntoIterator<Item = &'a Transfer>,
    ) -> Result<TransferAccounts, AuthError> {
        let ids: Vec<AccountId> = transfers.into_iter().flat_map(account_ids).collect();
        Ok(TransferAccounts(self.account_facts(deadline, &ids).await?))
    }
}

pub(crate) fn account_ids(transfer: &Transfer) -> [AccountId; 2] {
    [transfer.debit_account_id, transfer.credit_account_id]
}

fn policy_party(id: AccountId, facts: Option<AccountFacts>) -> Party {
    Party {
        id: id.0,
        owner: facts.map_or(0, |facts| facts.owner),
        code: facts.map_or(0, |facts| facts.code),
    }
}

/// The policy event for reading this account.
pub(crate) fn account_event(account: &Account) -> Event {
    AccountFacts::from_account(account, false).read_event(account.id)
}

/// The policy event for creating this account.
pub(crate) fn new_account_event(account: &Account) -> Event {
    Event {
        flags: Flags {
            closing: account.flags.contains(AccountFlags::CLOSED),
            imported: account.flags.contains(AccountFlags::IMPORTED),
            ..Flags::default()
        },
        ..account_event(account)
    }
}

pub(crate) fn ledger_event(ledger: ledger::LedgerId) -> Event {
    Event {
        ledger: ledger.0,
        ..Event::default()
    }
}

#[inline]
pub(crate) fn transfer_event(
    transfer: &ledger::DatedTransfer,
    [debit, credit]: [Option<AccountFacts>; 2],
    now: ledger::TimestampNs,
) -> Event {
    let has_any_flag = |flags| transfer.flags.intersects(flags);
    Event {
        ledger: transfer.ledger.0,
        amount: transfer.amount.0,
        code: transfer.code.0,
        backdated_days: crate::writes::accounting_dates::backdated_days(transfer, now),
        flags: Flags {
            pending: has_any_flag(TransferFlags::PENDING),
            post: has_any_flag(TransferFlags::POST_PENDING_TRANSFER),
            void: has_any_flag(TransferFlags::VOID_PENDING_TRANSFER),
            balancing: has_any_flag(TransferFlags::BALANCING_DEBIT | TransferFlags::BALANCING_CREDIT),
            closing: has_any_flag(TransferFlags::CLOSING_DEBIT | TransferFlags::CLOSING_CREDIT),
            imported: has_any_flag(TransferFlags::IMPORTED),
            scheduled: has_any_flag(TransferFlags::SCHEDULED),
        },
        debit: policy_party(transfer.debit_account_id, debit),
        credit: policy_party(transfer.credit_account_id, credit),
        account: Party::default(),
    }
}
