//! What is stored together with new accounts. Each part is an ordinary command, so no reader of the journal knows of them.

use crate::RequestBody;
use controls_state::compliance::ComplianceSetting;
use controls_state::{Action, Setting};
use ledger::{Account, AccountId, LedgerDescription, LedgerId};
use records::{NumberEntry, PutDocument};
use std::collections::BTreeSet;

/// The parts of the accounts in one request. Only shard 0 can store them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AccountParts {
    /// The first descriptions of the accounts' ledgers.
    pub ledgers: Vec<LedgerDescription>,
    /// At most [`records::DOCUMENTS_PER_COMMAND_MAX`].
    pub numbers: Vec<NumberEntry>,
    /// At most [`records::DOCUMENTS_PER_COMMAND_MAX`].
    pub labels: Vec<PutDocument>,
    /// In minor units.
    pub overdraft_limits: Vec<(AccountId, u128)>,
    /// The approved proposal that allows the opening. Its use is journaled last, and sets the overdraft limits.
    pub approval: Option<u64>,
}

impl AccountParts {
    /// Drops the parts of all other accounts.
    pub fn keep_for<'a>(&mut self, accounts: impl Iterator<Item = &'a Account>) {
        let (ids, ledgers): (BTreeSet<AccountId>, BTreeSet<LedgerId>) =
            accounts.map(|it| (it.id, it.ledger)).unzip();
        self.ledgers.retain(|it| ledgers.contains(&it.ledger));
        self.numbers.retain(|it| ids.contains(&it.account));
        self.labels.retain(|it| ids.contains(&AccountId(it.key)));
        self.overdraft_limits.retain(|(id, _)| ids.contains(id));
        self.approval = self.approval.filter(|_| !ids.is_empty());
    }

    /// The requests that store the parts, in the order of the fields.
    #[must_use]
    pub fn into_requests(self) -> Vec<RequestBody> {
        let numbers = Vec::from_iter(self.numbers.into_iter().map(NumberEntry::into_document));
        let documents = [numbers, self.labels].into_iter().filter(|it| !it.is_empty());
        let limits = self.overdraft_limits.into_iter();
        let actions = match self.approval {
            Some(proposal) => {
                let overdrafts = limits.map(|(id, _)| id.0).collect();
                vec![Action::UseApproval { proposal, overdrafts }]
            }
            None => limits
                .map(|(id, limit)| ComplianceSetting::Overdraft { account: id.0, limit })
                .map(|setting| Action::Set(Setting::Compliance(setting)))
                .collect(),
        };
        let commands = actions
            .into_iter()
            .map(|it| Box::new(controls_state::Command::new(0, it)));
        (self.ledgers.into_iter().map(RequestBody::DescribeLedger))
            .chain(documents.map(RequestBody::PutDocuments))
            .chain(commands.map(RequestBody::Controls))
            .collect()
    }
}
