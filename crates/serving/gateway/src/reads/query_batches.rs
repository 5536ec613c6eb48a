//! Repeats one transfer query for many debtors or references. It reveals only what the single queries would.

use crate::accounts::transfer_event;
use crate::action::{GET_ACCOUNT_TRANSFERS, LOOKUP_TRANSFERS, SCHEDULED_TRANSFERS};
use crate::{AuthError, Filtered, Page, Reads, Request, VisibleTransfer};
use boxed_async::boxed;
use evidence::record::SubjectKind;
use history::Filter;
use ledger::{AccountId, LedgerId, Transfer, TransferId};
use node::{AccountEntryFilter, ReadError};
use policy::{Event, KnownFields, Party};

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

impl Reads {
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

    /// Whether [`Gateway::require_all_debits`] accepts the caller for every account.
    pub(crate) fn shows_all_payments(&self, request: Request<'_>) -> bool {
        let access = self.node.access();
        let reads = [
            (request.action, Some(&GET_ACCOUNT_TRANSFERS)),
            (&SCHEDULED_TRANSFERS, None),
            (&LOOKUP_TRANSFERS, None),
        ];
        reads.into_iter().all(|(action, via)| {
            self.authorizer
                .permissions(&access, request.caller, action, via)
                .is_ok_and(|it| it.is_all())
        })
    }

    /// Rejects a caller whose policies could hide a booked or scheduled payment from this account.
    ///
    /// The decision depends on the policies and on what the caller may read of the account, never on its
    /// transfers, so it reveals no hidden record.
    #[boxed]
    pub async fn require_all_debits(
        &self,
        request: Request<'_>,
        id: AccountId,
        ledger: LedgerId,
    ) -> Result<(), AuthError> {
        let access = self.node.access();
        let permissions = |action, via| self.authorizer.permissions(&access, request.caller, action, via);
        let history_permissions = permissions(request.action, Some(&GET_ACCOUNT_TRANSFERS))?;
        let schedule_permissions = permissions(&SCHEDULED_TRANSFERS, None)?;
        let lookup_permissions = permissions(&LOOKUP_TRANSFERS, None)?;
        if history_permissions.is_all() && schedule_permissions.is_all() && lookup_permissions.is_all() {
            return Ok(());
        }
        let facts = self.account_facts(request.deadline, &[id]).await?[0];
        let facts = facts.filter(|facts| history_permissions.allows(&facts.read_event(id)));
        let (known_fields, account_event) = match facts {
            Some(facts) => (KnownFields::DebitedAccount, facts.read_event(id)),
            None => {
                let account = Party {
                    id: id.0,
                    ..Party::default()
                };
                (
                    KnownFields::AccountId,
                    Event {
                        ledger: ledger.0,
                        account,
                        ..Event::default()
                    },
                )
            }
        };
        let debit = Transfer {
            debit_account_id: id,
            ledger,
            ..Transfer::default()
        };
        let debit_event = transfer_event(
            &ledger::DatedTransfer::new(debit, None),
            [facts, None],
            self.node.now(),
        );
        let shows_account = [&history_permissions, &schedule_permissions]
            .iter()
            .all(|it| it.allows_all(&account_event, known_fields));
        match shows_account
            && [&history_permissions, &schedule_permissions, &lookup_permissions]
                .iter()
                .all(|it| it.allows_all(&debit_event, known_fields))
        {
            true => Ok(()),
            false => Err(AuthError::Forbidden(
                "your policies can hide transfers of this account",
            )),
        }
    }
}
