//! Reads of accounts, transfers, balances and ledgers. Each passes through the read filter, and lists are
//! filtered before pagination.

use crate::action::GET_ACCOUNT_TRANSFERS;
use crate::reads::read_filter::ReadFilter;
use crate::{AuthError, Filtered, Reads, Request, VisibleTransfer};
use boxed_async::boxed;
use evidence::record::SubjectKind;
use history::{Filter, Order};
use ledger::{
    AccountId, EVENTS_PER_REQUEST_MAX, LedgerDescription, LedgerId, RowNumber, TimestampNs, TransferId,
};
use node::{AccountEntryFilter, AccountView, BalanceAt, ReadError, TrialBalance};

/// One page of a list.
#[derive(Debug)]
pub struct Page<T> {
    pub items: Vec<T>,
    /// Continues the list. `None` if the caller may read nothing further.
    pub next: Option<PageToken>,
}

/// Identifies the last item of a page.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PageToken {
    /// The item's position among all items. Only unrestricted callers may receive or send this, because it
    /// reveals the number of hidden items.
    Row(RowNumber),
    /// The item's timestamp. No later page has an item with the same one.
    Time(TimestampNs),
}

impl PageToken {
    /// Narrows a query to what follows this item.
    pub fn apply_to(self, query: &mut Filter) {
        match (self, query.order) {
            (Self::Row(row), _) => query.after = Some(row),
            (Self::Time(time), Order::OldestFirst) => {
                query.timestamp_min = query.timestamp_min.max(TimestampNs(time.0.saturating_add(1)));
            }
            (Self::Time(time), Order::NewestFirst) => {
                // A maximum of 0 means no bound.
                let just_before = TimestampNs(time.0.saturating_sub(1).max(1));
                if query.timestamp_max.0 == 0 || just_before < query.timestamp_max {
                    query.timestamp_max = just_before;
                }
            }
        }
    }
}

/// A trial balance over the accounts that the caller may read.
#[derive(Debug)]
pub struct VisibleTrialBalance {
    pub trial_balance: TrialBalance,
    /// Whether the caller's policies can hide accounts of the ledger, so that debits and credits need not be
    /// equal.
    pub is_restricted: bool,
}

impl<T> Page<T> {
    fn single(items: Vec<T>) -> Self {
        Self { items, next: None }
    }
}

impl Reads {
    /// Looks up accounts in request order. Missing and hidden ones are omitted.
    #[boxed]
    pub async fn lookup_accounts(
        &self,
        request: Request<'_>,
        ids: Vec<AccountId>,
    ) -> Result<Filtered<Page<AccountView>>, AuthError> {
        let (filter, requested_count) = (self.read_filter(request, None)?, ids.len());
        request.note(SubjectKind::Account, ids.iter().map(|id| id.0));
        let mut found = self
            .await_read(request.deadline, self.node.accounts_at_one_cut(ids))
            .await?;
        found.retain(|view| filter.shows_account(&view.account));
        self.note_read_ledgers(request.caller, found.iter().map(|view| view.account.ledger));
        self.abuse
            .record_lookup(request.caller, requested_count, found.len());
        Ok(Filtered(Page::single(found)))
    }

    /// Looks up transfers in request order. Missing and hidden ones are omitted.
    #[boxed]
    pub async fn lookup_transfers(
        &self,
        request: Request<'_>,
        ids: Vec<TransferId>,
    ) -> Result<Filtered<Page<VisibleTransfer>>, AuthError> {
        let (filter, requested_count) = (self.read_filter(request, None)?, ids.len());
        if ids.is_empty() {
            return Err(ReadError::InvalidIdCount.into());
        }
        request.note(SubjectKind::Transfer, ids.iter().map(|id| id.0));
        let found = self.visible_transfers(request, &filter, ids).await?;
        request.note_revealed(found.iter().map(|it| &it.transfer));
        self.note_read_ledgers(request.caller, found.iter().map(|it| it.transfer.ledger));
        self.abuse
            .record_lookup(request.caller, requested_count, found.len());
        Ok(Filtered(Page::single(found)))
    }

    pub(crate) async fn visible_transfers(
        &self,
        request: Request<'_>,
        filter: &ReadFilter,
        ids: Vec<TransferId>,
    ) -> Result<Vec<VisibleTransfer>, AuthError> {
        if ids.is_empty() {
            return Ok(Vec::new());
        }
        let rows = self
            .await_read(request.deadline, self.node.transfers(ids))
            .await?;
        Ok(self
            .filter_rows(request.deadline, filter, rows)
            .await?
            .into_iter()
            .flatten()
            .collect())
    }

    /// The accounts that match a query.
    #[boxed]
    pub async fn query_accounts(
        &self,
        request: Request<'_>,
        query: Filter,
    ) -> Result<Filtered<Page<AccountView>>, AuthError> {
        let filter = self.read_filter(request, None)?;
        let mut pager = Pager::new(query, &filter)?;
        while let Some(query) = pager.next_query() {
            let mut page = self
                .await_read(request.deadline, self.node.query_accounts(query))
                .await?;
            page.items.retain(|view| filter.shows_account(&view.account));
            pager.add(page.items, page.next_cursor);
        }
        let page = pager.finish(|view| view.account.timestamp);
        request.note(
            SubjectKind::Account,
            page.items.iter().map(|view| view.account.id.0),
        );
        Ok(page)
    }

    /// The transfers and expiries that match a query. `account_filter` narrows them to one account, which the caller must
    /// be able to read.
    #[boxed]
    pub async fn query_transfers(
        &self,
        request: Request<'_>,
        account_filter: Option<AccountEntryFilter>,
        query: Filter,
    ) -> Result<Filtered<Page<VisibleTransfer>>, AuthError> {
        let via = account_filter
            .map(|_| &GET_ACCOUNT_TRANSFERS)
            .filter(|via| *via != request.action);
        let filter = self.read_filter(request, via)?;
        if let Some(account_filter) = account_filter {
            self.require_account(request, &filter, account_filter.account)
                .await?;
        }
        let mut pager = Pager::new(query, &filter)?;
        while let Some(query) = pager.next_query() {
            let page = self
                .await_read(request.deadline, self.node.query_transfers(account_filter, query))
                .await?;
            let visible = self.filter_rows(request.deadline, &filter, page.items).await?;
            pager.add(visible.into_iter().flatten(), page.next_cursor);
        }
        let page = pager.finish(|visible| visible.transfer.timestamp);
        request.note_rows(&page.items);
        Ok(page)
    }

    /// An account's totals at a point in time.
    #[boxed]
    pub async fn balance_at(
        &self,
        request: Request<'_>,
        id: AccountId,
        at: TimestampNs,
    ) -> Result<Filtered<BalanceAt>, AuthError> {
        let filter = self.read_filter(request, None)?;
        self.require_account(request, &filter, id).await?;
        Ok(Filtered(
            self.await_read(request.deadline, self.node.balance_at(id, at))
                .await?,
        ))
    }

    /// An account's totals at each of several points in time.
    #[boxed]
    pub async fn balance_series(
        &self,
        request: Request<'_>,
        id: AccountId,
        times: Vec<TimestampNs>,
    ) -> Result<Filtered<Vec<BalanceAt>>, AuthError> {
        let filter = self.read_filter(request, None)?;
        self.require_account(request, &filter, id).await?;
        let read = self.node.balances_at(id, times);
        Ok(Filtered(self.await_read(request.deadline, read).await?))
    }

    /// The open holds of an account that were created before `before`, newest first.
    #[boxed]
    pub async fn open_holds(
        &self,
        request: Request<'_>,
        account: AccountId,
        mut before: TimestampNs,
        limit: usize,
    ) -> Result<Filtered<Page<VisibleTransfer>>, AuthError> {
        let filter = self.read_filter(request, None)?;
        self.require_account(request, &filter, account).await?;
        let mut items = Vec::new();
        let mut read_count = (limit + 1).min(EVENTS_PER_REQUEST_MAX);
        // As in `Pager`, the token must not reveal a hidden hold, so this reads one item beyond the page.
        while items.len() <= limit {
            let read = self.node.open_holds(account, before, read_count);
            let holds = self.await_read(request.deadline, read).await?;
            let oldest = holds.get(read_count - 1).map(|view| view.row.transfer.timestamp);
            let visible = self.filter_rows(request.deadline, &filter, holds).await?;
            items.extend(visible.into_iter().flatten());
            let Some(oldest) = oldest else { break };
            (before, read_count) = (oldest, (2 * read_count).min(EVENTS_PER_REQUEST_MAX));
        }
        let next = (items.len() > limit).then(|| PageToken::Time(items[limit - 1].transfer.timestamp));
        items.truncate(limit);
        request.note_rows(&items);
        Ok(Filtered(Page { items, next }))
    }

    pub(crate) async fn require_account(
        &self,
        request: Request<'_>,
        filter: &ReadFilter,
        id: AccountId,
    ) -> Result<(), AuthError> {
        request.note(SubjectKind::Account, [id.0]);
        let is_shown = self.shows_account(request.deadline, filter, id).await?;
        self.abuse.record_lookup(request.caller, 1, is_shown.into());
        if self.distinguishes_ledgers(request.caller)? {
            let found = self
                .await_read(request.deadline, self.node.accounts(vec![id]))
                .await?;
            self.note_read_ledgers(request.caller, found.iter().map(|view| view.account.ledger));
        }
        is_shown
            .then_some(())
            .ok_or(ReadError::AccountNotFound(id).into())
    }

    /// Every ledger that the caller may read and that has a description or a readable account.
    #[boxed]
    pub async fn ledgers(&self, request: Request<'_>) -> Result<Filtered<Vec<LedgerDescription>>, AuthError> {
        let filter = self.read_filter(request, None)?;
        let read = self.node.list_ledgers(filter.account_filter());
        let mut ledgers = self.await_read(request.deadline, read).await?;
        ledgers.retain(|description| filter.shows_ledger(description.ledger));
        Ok(Filtered(ledgers))
    }

    /// The totals of a ledger's readable accounts at one height.
    #[boxed]
    pub async fn trial_balance(
        &self,
        request: Request<'_>,
        ledger: LedgerId,
    ) -> Result<Filtered<VisibleTrialBalance>, AuthError> {
        let filter = self.read_filter(request, None)?;
        request.note(SubjectKind::Ledger, [ledger.0.into()]);
        self.note_read_ledgers(request.caller, [ledger]);
        if !filter.shows_ledger(ledger) {
            return Err(AuthError::NotAllowed(request.action.name));
        }
        let is_restricted = filter.distinguishes_accounts();
        let include = filter.account_filter().filter(|_| is_restricted);
        let read = self.node.filtered_trial_balance(ledger, include);
        let trial_balance = self.await_read(request.deadline, read).await?;
        Ok(Filtered(VisibleTrialBalance {
            trial_balance,
            is_restricted,
        }))
    }
}

/// Collects one page of readable items. For a restricted caller it keeps reading until it has one item more
/// than the page holds, so that neither a short page nor a token reveals a hidden item.
pub(crate) struct Pager<T> {
    query: Filter,
    limit: usize,
    is_restricted: bool,
    is_done: bool,
    items: Vec<T>,
}

impl<T> Pager<T> {
    pub(crate) fn new(query: Filter, filter: &ReadFilter) -> Result<Self, AuthError> {
        query.validate().map_err(ReadError::from)?;
        let is_restricted = !filter.shows_all_records();
        if is_restricted && query.after.is_some() {
            return Err(AuthError::invalid_field(
                "/page",
                "was issued under different policies; restart from the first page",
            ));
        }
        Ok(Self {
            query,
            limit: query.limit as usize,
            is_restricted,
            is_done: false,
            items: Vec::new(),
        })
    }

    pub(crate) fn next_query(&mut self) -> Option<Filter> {
        if self.is_restricted {
            self.query.limit = (2 * self.query.limit).min(EVENTS_PER_REQUEST_MAX as u32);
        }
        (!self.is_done).then_some(self.query)
    }

    pub(crate) fn add(&mut self, visible: impl IntoIterator<Item = T>, next: Option<RowNumber>) {
        self.items.extend(visible);
        self.query.after = next;
        self.is_done = !self.is_restricted || next.is_none() || self.items.len() > self.limit;
    }

    pub(crate) fn finish(mut self, timestamp_of: impl Fn(&T) -> TimestampNs) -> Filtered<Page<T>> {
        let next = match self.is_restricted {
            true => {
                let end = node::page_end(&self.items, self.limit, &timestamp_of);
                let has_more =
                    end < self.items.len() || self.query.after.is_some() && self.items.len() > self.limit;
                self.items.truncate(end);
                (self.items.last().filter(|_| has_more)).map(|last| PageToken::Time(timestamp_of(last)))
            }
            false => self.query.after.map(PageToken::Row),
        };
        Filtered(Page {
            items: self.items,
            next,
        })
    }
}
