//! Finds the accounts of a customer on all shards.

use crate::{AuthError, Reads};
use history::{Filter, Order};
use ledger::Account;
use std::time::Instant;

/// Each account comes with its metadata, which is dropped page by page.
const ACCOUNTS_PER_PAGE: u32 = 500;

impl Reads {
    /// Whatever the caller may read. The bank's own accounts belong to no customer, and neither does any account if the bank has
    /// declared that owners are something else, such as branches.
    pub(crate) async fn customer_accounts(
        &self,
        deadline: Instant,
        owner: u128,
    ) -> Result<Vec<Account>, AuthError> {
        let (controls, mut accounts) = (self.node.controls(), Vec::new());
        let compliance = controls.compliance();
        if owner == 0 || compliance.customer_setting() == Some(false) {
            return Ok(accounts);
        }
        let mut query = Filter {
            user_data_128: owner,
            limit: ACCOUNTS_PER_PAGE,
            order: Order::OldestFirst,
            ..Filter::default()
        };
        loop {
            let page = self.await_read(deadline, self.node.query_accounts(query)).await?;
            let found = page.items.into_iter().map(|view| view.account);
            accounts.extend(found.filter(|it| !compliance.is_approved_bank_account(it.id.0)));
            query.after = page.next_cursor;
            if query.after.is_none() {
                return Ok(accounts);
            }
        }
    }
}
