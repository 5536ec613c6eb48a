//! Repeats one transfer query for many debtors or references. It reveals only what the single queries would.

use super::{Filtered, Page, VisibleTransfer};
use crate::action::GET_ACCOUNT_TRANSFERS;
use crate::{AuthError, Gateway, Request};
use boxed_async::boxed;
use evidence::record::SubjectKind;
use history::Filter;
use ledger::{AccountId, TransferId};
use node::{AccountEntryFilter, ReadError};

/// The condition that differs between the queries of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QueryKey {
    /// The debited account. With `must_be_complete`, [`Gateway::require_all_debits`] applies to each.
    Debtor {
        must_be_complete: bool,
    },
    UserData128,
    UserData64,
    /// Like `UserData128`, but may skip values that are not the id of a refunded transfer.
    Refunded,
}

impl QueryKey {
    fn narrow(self, mut query: Filter, value: u128) -> (Option<AccountEntryFilter>, Filter) {
        let mut sides = None;
        match self {
            Self::Debtor { .. } => {
                sides = Some(AccountEntryFilter {
                    account: AccountId(value),
                    debits: true,
                    credits: false,
                });
            }
            Self::UserData128 | Self::Refunded => query.user_data_128 = value,
            Self::UserData64 => query.user_data_64 = value as u64,
        }
        (sides, query)
    }
}

impl Gateway {
    /// Returns the number of leading values whose matches fit into the query's limit, and all of those matches.
    /// If that number is 0, the first value needs a paginated query of its own.
    #[boxed]
    pub async fn query_transfer_batch(
        &self,
        request: Request<'_>,
        query: Filter,
        key: QueryKey,
        values: &[u128],
    ) -> Result<(usize, Filtered<Page<VisibleTransfer>>), AuthError> {
        query.validate().map_err(ReadError::from)?;
        if !self.shows_all_payments(request) {
            return self.query_one_by_one(request, query, key, values).await;
        }
        let filter = self.read_filter(request, Some(&GET_ACCOUNT_TRANSFERS))?;
        let mut positions: Vec<usize> = (0..values.len()).collect();
        if key == QueryKey::Refunded {
            let ids: Vec<_> = values.iter().copied().map(TransferId).collect();
            let refunded = self
                .await_read(request.deadline, self.node.refunded_transfers(ids))
                .await?;
            positions.retain(|at| refunded.contains(&TransferId(values[*at])));
        }
        let queries: Vec<_> = positions
            .iter()
            .map(|at| key.narrow(query, values[*at]))
            .collect();
        let read = self.node.query_transfer_batch(queries, query.limit as usize);
        let answers = self.await_read(request.deadline, read).await?;
        let answered = positions.get(answers.len()).copied().unwrap_or(values.len());
        let rows: Vec<_> = answers.into_iter().flatten().collect();
        let visible = self.filter_rows(request.deadline, &filter, rows).await?;
        let items: Vec<VisibleTransfer> = visible.into_iter().flatten().collect();
        if matches!(key, QueryKey::Debtor { .. }) {
            request.note(SubjectKind::Account, values[..answered].iter().copied());
        }
        request.note_rows(&items);
        self.note_read_ledgers(request.caller, items.iter().map(|it| it.transfer.ledger));
        Ok((answered, Filtered(Page { items, next: None })))
    }

    /// For a restricted caller, the number of answered values must not depend on hidden transfers.
    async fn query_one_by_one(
        &self,
        request: Request<'_>,
        query: Filter,
        key: QueryKey,
        values: &[u128],
    ) -> Result<(usize, Filtered<Page<VisibleTransfer>>), AuthError> {
        let mut items: Vec<VisibleTransfer> = Vec::new();
        for (answered, &value) in values.iter().enumerate() {
            if matches!(
                key,
                QueryKey::Debtor {
                    must_be_complete: true
                }
            ) {
                self.require_all_debits(request, AccountId(value), query.ledger)
                    .await?;
            }
            let (sides, narrowed) = key.narrow(query, value);
            let page = match self.query_transfers(request, sides, narrowed).await {
                Err(AuthError::Read(ReadError::AccountNotFound(_))) => continue,
                page => page?.into_inner(),
            };
            if page.next.is_some() || items.len() + page.items.len() > query.limit as usize {
                return Ok((answered, Filtered(Page { items, next: None })));
            }
            items.extend(page.items);
        }
        Ok((values.len(), Filtered(Page { items, next: None })))
    }
}
