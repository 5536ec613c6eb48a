//! Finds the accounts of a customer, and the customers of a case.

use crate::{Service, oldest_first};
use boxed_async::boxed;
use controls_state::compliance::ComplianceCase;
use history::Filter;
use ledger::{Account, AccountId};
use node::ReadError;

impl Service {
    /// The owner's first 8,190 accounts on all shards, without those that are declared to be the bank's own.
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn accounts_of_customer(&self, owner: u128) -> Result<Vec<Account>, ReadError> {
        let page = self
            .node
            .query_accounts(Filter {
                user_data_128: owner,
                ..oldest_first()
            })
            .await?;
        let controls = self.node.controls();
        let accounts = page.items.into_iter().map(|view| view.account);
        Ok(accounts
            .filter(|it| !controls.compliance().is_approved_bank_account(it.id.0))
            .collect())
    }

    /// The customers whom confirming an open case would freeze, or whom a closed one has frozen.
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn customers_of_case(&self, case: &ComplianceCase) -> Result<Vec<u128>, ReadError> {
        let controls = self.node.controls();
        let compliance = controls.compliance();
        let mut owners = compliance.customers_frozen_by(case.id);
        let holders: Vec<AccountId> = case.hit_holders().map(AccountId).collect();
        if compliance.owners_are_customers() && !case.status.is_closed() && !holders.is_empty() {
            for view in self.node.accounts(holders).await? {
                let owner = compliance
                    .customer_of(&view.account)
                    .filter(|it| !owners.contains(it));
                owners.extend(owner);
            }
        }
        Ok(owners)
    }
}
