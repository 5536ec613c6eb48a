//! A ledger wrapper that simulates writes, so that a dry run follows exactly the same steps as a real import.
//!
//! Reads go to the real ledger, overlaid with the simulated writes. An import checks funds and accounts
//! before it sends anything, so every simulated write succeeds, unless
//! [`LedgerPort::authorize_transfers`] predicts a denial.

use crate::booking::accounts::display_name;
use ledger::{
    Account, AccountFlags, AccountId, AccountReply, Balances, CreateAccountResult, CreateTransferResult,
    DescribeLedgerResult, LedgerDescription, TimestampNs, Transfer, TransferFlags, TransferId, TransferReply,
};
use payment_model::{
    AccountNumber, HistoryKey, HistoryQuery, IdState, LedgerPort, NewAccount, NewTransfer, NumberState,
    PortError, StoredTransfer,
};
use std::collections::{BTreeMap, HashMap, HashSet};

pub struct DryRun<'p> {
    ledger: &'p mut dyn LedgerPort,
    now: TimestampNs,
    /// Every account that was read or opened, with the simulated transfers applied.
    accounts: HashMap<AccountId, Account>,
    announcements: Vec<String>,
    /// Whether simulated transfers are recorded. Only subsequent files need them.
    records_transfers: bool,
    transfers: HashMap<TransferId, StoredTransfer>,
    /// The recorded transfers of each account, in order.
    transfers_by_account: BTreeMap<AccountId, Vec<TransferId>>,
}

fn is_scheduled(transfer: &Transfer) -> bool {
    transfer.flags.contains(TransferFlags::SCHEDULED)
}

impl<'p> DryRun<'p> {
    pub fn new(ledger: &'p mut dyn LedgerPort, now: jiff::Timestamp) -> Self {
        Self {
            ledger,
            now: payment_model::calendar::to_ledger_time(now),
            accounts: HashMap::new(),
            announcements: Vec::new(),
            records_transfers: true,
            transfers: HashMap::new(),
            transfers_by_account: BTreeMap::new(),
        }
    }

    /// Returns one note for each account that would have been opened since the last call.
    pub fn take_announcements(&mut self) -> Vec<String> {
        std::mem::take(&mut self.announcements)
    }

    /// Marks the next file as the last one, so that its transfers are not kept in memory.
    pub fn begin_last_file(&mut self) {
        self.records_transfers = false;
    }

    /// Returns the recorded transfers of one account, or of all accounts.
    fn recorded_transfers(
        &self,
        account: Option<AccountId>,
    ) -> Box<dyn DoubleEndedIterator<Item = &StoredTransfer> + '_> {
        let Some(account) = account else {
            return Box::new(self.transfers.values().collect::<Vec<_>>().into_iter());
        };
        Box::new(
            self.transfers_by_account
                .get(&account)
                .into_iter()
                .flatten()
                .map(|id| &self.transfers[id]),
        )
    }

    fn is_simulated(&self, account: AccountId) -> bool {
        self.accounts
            .get(&account)
            .is_some_and(|account| account.timestamp == TimestampNs(0))
    }

    fn apply(&mut self, new_transfer: &NewTransfer) {
        let mut transfer = new_transfer.transfer;
        if !is_scheduled(&transfer) {
            transfer.timestamp = self.now;
            if let Some(debit) = self.accounts.get_mut(&transfer.debit_account_id) {
                debit.balances.debits_posted.0 =
                    debit.balances.debits_posted.0.saturating_add(transfer.amount.0);
            }
            if let Some(credit) = self.accounts.get_mut(&transfer.credit_account_id) {
                credit.balances.credits_posted.0 =
                    credit.balances.credits_posted.0.saturating_add(transfer.amount.0);
            }
        }
        if self.records_transfers {
            for account in [transfer.debit_account_id, transfer.credit_account_id] {
                self.transfers_by_account
                    .entry(account)
                    .or_default()
                    .push(transfer.id);
            }
            self.transfers.insert(
                transfer.id,
                StoredTransfer {
                    transfer,
                    metadata: new_transfer.metadata.clone(),
                },
            );
        }
    }
}

impl LedgerPort for DryRun<'_> {
    fn create_accounts(&mut self, accounts: &[NewAccount]) -> Result<Vec<AccountReply>, PortError> {
        self.announcements.extend(
            accounts
                .iter()
                .map(|it| format!("would open the new account {}", display_name(it))),
        );
        for NewAccount { account, .. } in accounts {
            self.accounts.insert(account.id, *account);
        }
        Ok(vec![
            AccountReply {
                result: CreateAccountResult::Created,
                timestamp: self.now
            };
            accounts.len()
        ])
    }

    fn refused_fields(
        &mut self,
        transfers: &[NewTransfer],
    ) -> std::collections::BTreeMap<TransferId, String> {
        self.ledger.refused_fields(transfers)
    }

    fn create_transfers(&mut self, transfers: &[NewTransfer]) -> Result<Vec<TransferReply>, PortError> {
        // A policy cannot be evaluated for an account that does not exist yet.
        let between_real_accounts = transfers.iter().map(|new| new.transfer).filter(|transfer| {
            !self.is_simulated(transfer.debit_account_id) && !self.is_simulated(transfer.credit_account_id)
        });
        self.ledger.authorize_transfers(between_real_accounts.collect())?;
        self.ledger.record_planned(transfers);
        transfers.iter().for_each(|new| self.apply(new));
        let (result, zero) = (CreateTransferResult::Created, Balances::default());
        Ok(vec![
            TransferReply {
                result,
                timestamp: self.now,
                debit: zero,
                credit: zero,
                reason: None
            };
            transfers.len()
        ])
    }

    fn lookup_accounts(&mut self, ids: &[AccountId]) -> Result<Vec<Account>, PortError> {
        let (cached_ids, uncached_ids): (Vec<AccountId>, Vec<_>) =
            ids.iter().partition(|id| self.accounts.contains_key(id));
        let mut found = if uncached_ids.is_empty() {
            Vec::new()
        } else {
            self.ledger.lookup_accounts(&uncached_ids)?
        };
        // The balance of an account without a limit does not affect any outcome.
        let limit_flags =
            AccountFlags::DEBITS_MUST_NOT_EXCEED_CREDITS | AccountFlags::CREDITS_MUST_NOT_EXCEED_DEBITS;
        let limited_accounts = found
            .iter()
            .filter(|account| account.flags.intersects(limit_flags));
        self.accounts
            .extend(limited_accounts.map(|account| (account.id, *account)));
        found.extend(cached_ids.iter().map(|id| self.accounts[id]));
        Ok(found)
    }

    fn overdraft_limits(&mut self, ids: &[AccountId]) -> Result<Vec<(AccountId, ledger::Amount)>, PortError> {
        self.ledger.overdraft_limits(ids)
    }

    fn number_states(&mut self, numbers: &[AccountNumber]) -> Result<Vec<NumberState>, PortError> {
        self.ledger.number_states(numbers)
    }

    fn lookup_transfers(&mut self, ids: &[TransferId]) -> Result<Vec<StoredTransfer>, PortError> {
        let mut found = self.ledger.lookup_transfers(ids)?;
        found.extend(
            ids.iter()
                .filter_map(|id| self.transfers.get(id))
                .filter(|stored| !is_scheduled(&stored.transfer))
                .cloned(),
        );
        Ok(found)
    }

    fn transfer_states(&mut self, ids: &[TransferId]) -> Result<Vec<IdState>, PortError> {
        let states = ids
            .iter()
            .zip(self.ledger.transfer_states(ids)?)
            .map(|(id, state)| match self.transfers.get(id) {
                Some(stored) if is_scheduled(&stored.transfer) => {
                    IdState::Scheduled(stored.transfer.timestamp)
                }
                Some(stored) => IdState::Applied(stored.transfer.timestamp),
                None => state,
            });
        Ok(states.collect())
    }

    fn visit_history(
        &mut self,
        query: &HistoryQuery,
        visit: &mut dyn FnMut(StoredTransfer),
    ) -> Result<(), PortError> {
        if !query.debtor.is_some_and(|debtor| self.is_simulated(debtor)) {
            self.ledger.visit_history(query, visit)?;
        }
        let matches_query =
            |stored: &&StoredTransfer| !is_scheduled(&stored.transfer) && query.matches(&stored.transfer);
        self.recorded_transfers(query.debtor)
            .filter(matches_query)
            .cloned()
            .for_each(visit);
        Ok(())
    }

    fn visit_histories(
        &mut self,
        query: &HistoryQuery,
        key: HistoryKey,
        values: &[u128],
        visit: &mut dyn FnMut(StoredTransfer),
    ) -> Result<(), PortError> {
        let mut real_values = values.to_vec();
        real_values.retain(|value| key != HistoryKey::Debtor || !self.is_simulated(AccountId(*value)));
        self.ledger.visit_histories(query, key, &real_values, visit)?;
        let values: HashSet<u128> = values.iter().copied().collect();
        self.transfers
            .values()
            .filter(|stored| values.contains(&key.value_of(&stored.transfer)))
            .filter(|stored| !is_scheduled(&stored.transfer) && query.matches(&stored.transfer))
            .cloned()
            .for_each(visit);
        Ok(())
    }

    fn visit_scheduled(
        &mut self,
        account: Option<AccountId>,
        visit: &mut dyn FnMut(StoredTransfer),
    ) -> Result<(), PortError> {
        self.ledger.visit_scheduled(account, visit)?;
        self.recorded_transfers(account)
            .filter(|stored| is_scheduled(&stored.transfer))
            .cloned()
            .for_each(visit);
        Ok(())
    }

    fn latest_transfers(
        &mut self,
        account: AccountId,
        limit: usize,
    ) -> Result<Vec<StoredTransfer>, PortError> {
        let stored = self.ledger.latest_transfers(account, limit)?;
        let simulated = self
            .recorded_transfers(Some(account))
            .rev()
            .filter(|stored| !is_scheduled(&stored.transfer));
        Ok(simulated.cloned().chain(stored).take(limit).collect())
    }

    fn describe_ledger(
        &mut self,
        description: &LedgerDescription,
    ) -> Result<DescribeLedgerResult, PortError> {
        Ok(
            match self
                .ledger
                .ledger_descriptions()?
                .into_iter()
                .find(|stored| stored.ledger == description.ledger)
            {
                Some(stored) if !stored.currency.is_empty() && stored.currency != description.currency => {
                    DescribeLedgerResult::CurrencyMustNotChange
                }
                Some(stored) if stored.scale != description.scale => DescribeLedgerResult::ScaleMustNotChange,
                _ => DescribeLedgerResult::Described,
            },
        )
    }

    fn ledger_descriptions(&mut self) -> Result<Vec<LedgerDescription>, PortError> {
        self.ledger.ledger_descriptions()
    }

    /// Takes no lock, but notifies the node that the following lookups belong to an import.
    fn lock(&mut self, _: &[u16]) -> Result<(), PortError> {
        self.ledger
            .lock(&[])
            .or_else(|error| if error.is_denied { Ok(()) } else { Err(error) })
    }

    fn unlock(&mut self) {}
}
