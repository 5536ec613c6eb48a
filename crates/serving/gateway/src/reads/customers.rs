//! Finds the accounts of a customer on all shards, and adds them up.

use crate::{AuthError, Filtered, Reads, Request};
use api_types::accounts::{CurrencyTotal, NetBalance};
use api_types::values::{SignedDecimal, Uint64};
use boxed_async::boxed;
use evidence::record::SubjectKind;
use history::{Filter, Order};
use ledger::{Account, Balances, EVENTS_PER_REQUEST_MAX, LedgerId, Side};
use std::collections::BTreeMap;
use std::time::Instant;

/// Each account comes with its metadata, which is dropped page by page.
const ACCOUNTS_PER_PAGE: u32 = 500;

#[derive(Default)]
struct Sum {
    account_count: u64,
    balances: Balances,
}

impl Reads {
    /// One total for each ledger, over the customer's accounts that the caller may read.
    #[boxed]
    pub async fn customer_totals(
        &self,
        request: Request<'_>,
        owner: u128,
    ) -> Result<Filtered<Vec<CurrencyTotal>>, AuthError> {
        let filter = self.read_filter(request, None)?;
        let mut accounts = self.customer_accounts(request.deadline, owner).await?;
        accounts.retain(|it| filter.shows_account(it));
        self.abuse.record_lookup(request.caller, 1, accounts.len().min(1));
        if accounts.is_empty() {
            return Err(AuthError::NotFound("customer"));
        }
        request.note(SubjectKind::Account, accounts.iter().map(|it| it.id.0));
        self.note_read_ledgers(request.caller, accounts.iter().map(|it| it.ledger));
        let mut sums = BTreeMap::<LedgerId, Sum>::new();
        // The pages of a query have different times, so money that moves between the accounts could count twice.
        for accounts in accounts.chunks(EVENTS_PER_REQUEST_MAX) {
            let ids = Vec::from_iter(accounts.iter().map(|it| it.id));
            let read = self.node.accounts_at_one_cut(ids);
            for view in self.await_read(request.deadline, read).await? {
                let sum = sums.entry(view.account.ledger).or_default();
                sum.account_count += 1;
                node::add_balances(&mut sum.balances, &view.account.balances);
            }
        }
        let mut totals = Vec::new();
        for (ledger, sum) in sums {
            let read = self.node.ledger_description(ledger);
            let description = self.await_read(request.deadline, read).await?;
            let (currency, scale) = description.map(|it| (it.currency, it.scale)).unwrap_or_default();
            totals.push(CurrencyTotal {
                ledger: ledger.0,
                currency,
                scale,
                account_count: Uint64(sum.account_count),
                net: NetBalance {
                    balance: SignedDecimal(sum.balances.balance(Side::Credit)),
                    available: SignedDecimal(sum.balances.available(Side::Credit)),
                },
            });
        }
        Ok(Filtered(totals))
    }

    /// The result is not filtered. The bank's own accounts belong to no customer, and neither does any account if the bank has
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
