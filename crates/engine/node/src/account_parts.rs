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
    }

    /// The requests that store the parts, in the order of the fields.
    #[must_use]
    pub fn into_requests(self) -> Vec<RequestBody> {
        let numbers = Vec::from_iter(self.numbers.into_iter().map(NumberEntry::into_document));
        let documents = [numbers, self.labels].into_iter().filter(|it| !it.is_empty());
        let limits = self.overdraft_limits.into_iter().map(|(id, limit)| {
            let setting = ComplianceSetting::Overdraft { account: id.0, limit };
            let action = Action::Set(Setting::Compliance(setting));
            RequestBody::Controls(Box::new(controls_state::Command::new(0, action)))
        });
        (self.ledgers.into_iter().map(RequestBody::DescribeLedger))
            .chain(documents.map(RequestBody::PutDocuments))
            .chain(limits)
            .collect()
    }
}
