//! Which accounts are held, frozen or investigated. No text that such an account shares may be destroyed.

use crate::{Obstacle, Service};
use controls_state::Controls;
use controls_state::compliance::CaseStatus;
use ledger::{Account, AccountId, TransferId};
use node::ReadError;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The `user_data_32` of the clearing accounts that payment files open. They have an owner, but no customer.
const CLEARING_ACCOUNT: u32 = 2;

/// What the controls protect, as of one time.
pub(crate) struct Protection {
    pub controls: Arc<Controls>,
    open_cases: BTreeMap<u128, u64>,
    confirmed_cases: BTreeMap<u128, u64>,
    /// The stored cases whose evidence and notes need each account's key.
    cases_under_key: BTreeMap<u128, BTreeSet<u64>>,
    bank_accounts: BTreeSet<u128>,
    /// The open or confirmed case that names each transfer.
    case_transfers: BTreeMap<u128, Obstacle>,
}

/// An account, and the others that lose text when its key is destroyed.
pub(crate) struct SharedText {
    pub account: Account,
    pub co_owners: Vec<Account>,
    /// The transfers whose text needs the account's key although it may not be one of their two accounts.
    transfers: BTreeSet<TransferId>,
}

impl Protection {
    pub(crate) fn new(controls: Arc<Controls>) -> Self {
        let compliance = controls.compliance();
        let mut confirmed_cases = BTreeMap::new();
        let mut cases_under_key = BTreeMap::<u128, BTreeSet<u64>>::new();
        let mut case_transfers = BTreeMap::new();
        for outline in compliance.case_outlines() {
            for account in outline.subject_accounts {
                cases_under_key.entry(account).or_default().insert(outline.id);
            }
            if outline.is_cleared {
                continue;
            }
            let case = compliance.case(outline.id).expect("an outline has a case");
            if case.status == CaseStatus::Confirmed {
                let accounts = case.observations.iter().flat_map(|it| &it.accounts);
                confirmed_cases.extend(accounts.map(|id| (*id, case.id)));
            }
            let obstacle = match case.status {
                CaseStatus::Cleared => continue,
                CaseStatus::Confirmed => Obstacle::ConfirmedCase(case.id),
                CaseStatus::Open | CaseStatus::Escalated => Obstacle::OpenCase(case.id),
            };
            for it in &case.observations {
                case_transfers.extend(it.transfers.iter().map(|id| (*id, obstacle.clone())));
            }
        }
        let open_cases = compliance.open_cases_by_account();
        // Destruction cannot be undone, so every undeclared account counts as a customer's.
        let bank_accounts = compliance.declared_bank_accounts().unwrap_or_default();
        Self {
            controls,
            open_cases,
            confirmed_cases,
            cases_under_key,
            bank_accounts,
            case_transfers,
        }
    }

    /// Whether no account is protected.
    pub(crate) fn is_empty(&self) -> bool {
        self.open_cases.is_empty()
            && self.confirmed_cases.is_empty()
            && self.controls.privacy().holds().len() == 0
            && self.controls.compliance().freezes().len() == 0
            && self.controls.compliance().customer_freezes().len() == 0
    }

    pub(crate) fn cases_under_key(&self, account: AccountId) -> BTreeSet<u64> {
        self.cases_under_key.get(&account.0).cloned().unwrap_or_default()
    }

    fn first_reason(&self, account: &Account, counts_cases: bool) -> Option<Obstacle> {
        let id = account.id.0;
        let case_in = |cases: &BTreeMap<u128, u64>| cases.get(&id).copied().filter(|_| counts_cases);
        let compliance = self.controls.compliance();
        // The account's shard may not have reported it yet.
        let is_frozen =
            compliance.freeze(id).is_some() || compliance.lacks_customer_freeze(id, account.user_data_128);
        let hold = self.controls.privacy().hold_on(id, account.user_data_128);
        hold.map(|name| Obstacle::LegalHold(name.to_owned()))
            .or_else(|| case_in(&self.open_cases).map(Obstacle::OpenCase))
            .or_else(|| is_frozen.then_some(Obstacle::Frozen))
            .or_else(|| case_in(&self.confirmed_cases).map(Obstacle::ConfirmedCase))
    }

    /// Why the account's own key must be kept.
    pub(crate) fn of_account(&self, account: &Account) -> Option<Obstacle> {
        self.first_reason(account, true)
    }

    /// Why the text that the account shares with others must be kept. A case names one of the bank's own accounts only
    /// as the other side of a payment. Reconciling a customer's account does not make it the bank's.
    pub(crate) fn of_co_owner(&self, account: &Account) -> Option<Obstacle> {
        let is_customers = self.controls.compliance().customer_of(account).is_some()
            && account.user_data_32 != CLEARING_ACCOUNT;
        self.first_reason(
            account,
            is_customers || !self.bank_accounts.contains(&account.id.0),
        )
    }

    pub(crate) fn of_text(&self, text: &SharedText) -> Option<Obstacle> {
        let of_co_owner = |other: &Account| {
            let reason = self.of_co_owner(other)?;
            Some(Obstacle::CoOwner(other.id, Box::new(reason)))
        };
        self.of_account(&text.account)
            .or_else(|| text.co_owners.iter().find_map(of_co_owner))
            .or_else(|| {
                text.transfers
                    .iter()
                    .find_map(|id| self.case_transfers.get(&id.0).cloned())
            })
    }
}

impl Service {
    pub(crate) async fn protection(&self) -> Result<Protection, ReadError> {
        let controls = self.node.controls();
        node::run_query(move || Ok(Protection::new(controls))).await
    }

    /// Finds the co-owners of an account's transfers and cases.
    pub(crate) async fn shared_text(
        &self,
        protection: &Protection,
        account: Account,
    ) -> Result<SharedText, ReadError> {
        let inventory = self.node.text_inventory(&[account.id].into()).await?;
        let mut transfers = inventory.transactions;
        transfers.extend(inventory.unbooked.iter().map(|it| it.transfer.id));
        let mut ids = inventory.census.counterparties;
        for number in protection.cases_under_key(account.id) {
            if let Some(case) = protection.controls.compliance().case(number) {
                ids.extend(
                    case.observations
                        .iter()
                        .flat_map(|it| &it.accounts)
                        .copied()
                        .map(AccountId),
                );
            }
        }
        ids.remove(&account.id);
        let co_owners = self.accounts(ids.into_iter()).await?;
        Ok(SharedText {
            account,
            co_owners,
            transfers,
        })
    }
}
