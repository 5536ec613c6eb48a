//! Prevents customers of different branches who have the same account number from sharing a ledger account.
//!
//! The ledger has one account per number, so each number belongs to the branch named in its most recent debit
//! or credit. If there is no such history and the file uses the number with several branches, all of those
//! rows are rejected.

use crate::planning::plan::PlannedTransfer;
use ledger::AccountId;
use payment_model::{
    AccountRef, Agent, BankMatch, Batch, Currency, LedgerPort, Mapping, Payment, PaymentsError, Reason,
    StatedAccount, StoredTransfer, parse_stored_bic,
};
use std::collections::HashMap;

/// An account's latest transfers are searched for its branch: first a few, then many.
const HISTORY_SEARCH_LIMITS: [usize; 2] = [16, ledger::EVENTS_PER_REQUEST_MAX];

/// A branch is identified by a member id, such as a sort code, or by an 11-character BIC. Only identifiers of
/// the same kind are compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum BranchIdKind {
    MemberId,
    Bic,
}

fn branch_ids(agent: &Agent) -> impl Iterator<Item = (BranchIdKind, String)> + use<> {
    let normalize = |id: &String| {
        id.chars()
            .filter(|c| c.is_alphanumeric())
            .collect::<String>()
            .to_uppercase()
    };
    let bic = agent
        .bic
        .clone()
        .filter(|bic| bic.len() == 11 && !bic.ends_with("XXX"));
    let member_id = agent
        .member_id
        .as_ref()
        .map(|id| (BranchIdKind::MemberId, normalize(id)));
    member_id
        .into_iter()
        .chain(bic.map(|bic| (BranchIdKind::Bic, bic)))
}

/// The branches that a transfer's metadata names for its two accounts.
fn recorded_branches(stored: &StoredTransfer) -> Vec<((AccountId, BranchIdKind), String)> {
    let fields = stored.metadata_json();
    let sides = [
        ("debtor", stored.transfer.debit_account_id),
        ("creditor", stored.transfer.credit_account_id),
    ];
    let branches = sides.into_iter().flat_map(|(side, account)| {
        let field_text = |name: &str| fields[format!("{side}_{name}")].as_str().map(str::to_owned);
        let agent = match field_text("agent") {
            Some(bic) if parse_stored_bic(&bic).is_ok() => Agent {
                bic: Some(bic),
                member_id: field_text("member_id"),
                ..Agent::default()
            },
            member_id => Agent {
                member_id,
                ..Agent::default()
            },
        };
        branch_ids(&agent).map(move |(kind, branch)| ((account, kind), branch))
    });
    branches.collect()
}

enum OwningBranch {
    /// The file names only this branch.
    Named(String),
    /// The file names at least these two branches.
    Disputed(String, String),
    /// A transfer in the ledger names this branch.
    Recorded(String),
}

/// Holds one entry per account that the file names with a branch. IBANs contain their branch, so they have
/// none.
#[derive(Default)]
pub(crate) struct BranchOwners(HashMap<(AccountId, BranchIdKind), OwningBranch>);

impl BranchOwners {
    pub(crate) fn add_row(
        &mut self,
        mapping: &Mapping,
        batch: &Batch,
        payment: &Payment,
        currency: &Currency,
    ) {
        for (named_account, agent) in [
            (&batch.debtor_account, &batch.debtor_agent),
            (&payment.creditor_account, &payment.creditor_agent),
        ] {
            let StatedAccount {
                account: Some(account @ AccountRef::Other { .. }),
                ..
            } = named_account
            else {
                continue;
            };
            if mapping.has_unique_account_numbers()
                || !mapping.is_own(account)
                || !is_own_bank(mapping, batch, agent)
            {
                continue;
            }
            for (kind, branch) in branch_ids(agent) {
                let id = mapping.own_account_id(account, &currency.code);
                let owner = self
                    .0
                    .entry((id, kind))
                    .or_insert_with(|| OwningBranch::Named(branch.clone()));
                if let OwningBranch::Named(first_branch) = owner
                    && *first_branch != branch
                {
                    *owner = OwningBranch::Disputed(std::mem::take(first_branch), branch);
                }
            }
        }
    }

    pub(crate) fn read_history(&mut self, ledger: &mut dyn LedgerPort) -> Result<(), PaymentsError> {
        if self.0.is_empty() {
            return Ok(());
        }
        ledger.visit_scheduled(None, &mut |stored| {
            for (key, branch) in recorded_branches(&stored) {
                self.0
                    .entry(key)
                    .and_modify(|owner| *owner = OwningBranch::Recorded(branch));
            }
        })?;
        for (key, owner) in self
            .0
            .iter_mut()
            .filter(|(_, owner)| !matches!(owner, OwningBranch::Recorded(_)))
        {
            for limit in HISTORY_SEARCH_LIMITS {
                budget::checkpoint()?;
                let latest_transfers = ledger.latest_transfers(key.0, limit)?;
                if let Some((_, branch)) = latest_transfers
                    .iter()
                    .flat_map(recorded_branches)
                    .find(|(other, _)| other == key)
                {
                    *owner = OwningBranch::Recorded(branch);
                }
                if latest_transfers.len() < limit || matches!(owner, OwningBranch::Recorded(_)) {
                    break;
                }
            }
        }
        Ok(())
    }

    /// Returns the element, reason and message for rejecting a row that names the wrong branch for an
    /// account.
    pub(crate) fn conflict(
        &self,
        batch: &Batch,
        payment: &Payment,
        plan: &PlannedTransfer,
    ) -> Option<(&'static str, Reason, String)> {
        let sides = [
            (
                &plan.debit,
                &batch.debtor_agent,
                "DbtrAcct",
                Reason::InvalidDebtorAccount,
            ),
            (
                &plan.credit,
                &payment.creditor_agent,
                "CdtrAcct",
                Reason::InvalidCreditorAccount,
            ),
        ];
        sides.into_iter().find_map(|(account, agent, path, reason)| {
            let (first_branch, second_branch) = branch_ids(agent).find_map(|(kind, branch)| match self.0.get(&(account.id(), kind))? {
                OwningBranch::Disputed(first_branch, second_branch) => Some((first_branch, format!("{second_branch:.70}"))),
                OwningBranch::Recorded(recorded) if *recorded != branch => Some((recorded, branch)),
                _ => None,
            })?;
            let text = format!(
                "this account number is used at branches {first_branch:.70} and {second_branch:.70}; include the branch in the number, or set \
                 bank.unique_account_numbers = true if both mean the same account"
            );
            Some((path, reason, text))
        })
    }
}

fn is_own_bank(mapping: &Mapping, batch: &Batch, agent: &Agent) -> bool {
    crate::planning::plan::bank_of_non_iban_account(mapping, batch, agent) != BankMatch::OtherBank
}
