//! A ledger wrapper that creates accounts and transfers in the past.

use ledger::{
    Account, AccountFlags, AccountId, AccountReply, DescribeLedgerResult, LedgerDescription, TimestampNs,
    TransferFlags, TransferId, TransferReply,
};
use payment_model::{
    AccountNumber, HistoryKey, HistoryQuery, IdState, LedgerPort, NewAccount, NewTransfer, NumberState,
    PortError, StoredTransfer,
};

/// Gives new events the `imported` flag and consecutive past timestamps. The ledger accepts them only if it
/// holds nothing newer.
pub struct Backdating<'p> {
    ledger: &'p mut dyn LedgerPort,
    last_timestamp: TimestampNs,
}

impl<'p> Backdating<'p> {
    /// The first event is created just after `start`.
    pub fn new(ledger: &'p mut dyn LedgerPort, start: TimestampNs) -> Self {
        Self {
            ledger,
            last_timestamp: start,
        }
    }

    fn next_timestamp(&mut self) -> TimestampNs {
        self.last_timestamp.0 += 1;
        self.last_timestamp
    }
}

impl LedgerPort for Backdating<'_> {
    fn create_accounts(&mut self, accounts: &[NewAccount]) -> Result<Vec<AccountReply>, PortError> {
        let mut accounts = accounts.to_vec();
        for NewAccount { account, .. } in &mut accounts {
            account.flags |= AccountFlags::IMPORTED;
            account.timestamp = self.next_timestamp();
        }
        self.ledger.create_accounts(&accounts)
    }

    fn create_transfers(&mut self, transfers: &[NewTransfer]) -> Result<Vec<TransferReply>, PortError> {
        let mut transfers = transfers.to_vec();
        for NewTransfer { transfer, .. } in &mut transfers {
            transfer.flags |= TransferFlags::IMPORTED;
            transfer.timestamp = self.next_timestamp();
        }
        self.ledger.create_transfers(&transfers)
    }

    fn lookup_accounts(&mut self, ids: &[AccountId]) -> Result<Vec<Account>, PortError> {
        self.ledger.lookup_accounts(ids)
    }

    fn overdraft_limits(&mut self, ids: &[AccountId]) -> Result<Vec<(AccountId, ledger::Amount)>, PortError> {
        self.ledger.overdraft_limits(ids)
    }

    fn number_states(&mut self, numbers: &[AccountNumber]) -> Result<Vec<NumberState>, PortError> {
        self.ledger.number_states(numbers)
    }

    fn lookup_transfers(&mut self, ids: &[TransferId]) -> Result<Vec<StoredTransfer>, PortError> {
        self.ledger.lookup_transfers(ids)
    }

    fn transfer_states(&mut self, ids: &[TransferId]) -> Result<Vec<IdState>, PortError> {
        self.ledger.transfer_states(ids)
    }

    fn visit_history(
        &mut self,
        query: &HistoryQuery,
        visit: &mut dyn FnMut(StoredTransfer),
    ) -> Result<(), PortError> {
        self.ledger.visit_history(query, visit)
    }

    fn visit_histories(
        &mut self,
        query: &HistoryQuery,
        key: HistoryKey,
        values: &[u128],
        visit: &mut dyn FnMut(StoredTransfer),
    ) -> Result<(), PortError> {
        self.ledger.visit_histories(query, key, values, visit)
    }

    fn visit_scheduled(
        &mut self,
        account: Option<AccountId>,
        visit: &mut dyn FnMut(StoredTransfer),
    ) -> Result<(), PortError> {
        self.ledger.visit_scheduled(account, visit)
    }

    fn latest_transfers(
        &mut self,
        account: AccountId,
        limit: usize,
    ) -> Result<Vec<StoredTransfer>, PortError> {
        self.ledger.latest_transfers(account, limit)
    }

    fn lock(&mut self, keys: &[u16]) -> Result<(), PortError> {
        self.ledger.lock(keys)
    }

    fn unlock(&mut self) {
        self.ledger.unlock();
    }

    fn ledger_descriptions(&mut self) -> Result<Vec<LedgerDescription>, PortError> {
        self.ledger.ledger_descriptions()
    }

    fn describe_ledger(
        &mut self,
        description: &LedgerDescription,
    ) -> Result<DescribeLedgerResult, PortError> {
        self.ledger.describe_ledger(description)
    }
}
