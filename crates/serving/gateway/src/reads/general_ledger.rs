//! The entries of the general ledger, in booking order or by accounting date.
//!
//! The index is in booking order. A page by date is therefore the whole report of a short span of time, sorted. Its cursor holds
//! neither an amount nor a count of hidden entries.

use crate::accounts::account_ids;
use crate::action::{GET_ACCOUNT_TRANSFERS, QUERY_TRANSFERS};
use crate::reads::financial_reports::{cursor_after, is_posted};
use crate::reads::read_filter::ReadFilter;
use crate::{AuthError, Filtered, Reads, ReportCursor, ReportPage, ReportScope, Request, VisibleTransfer};
use boxed_async::boxed;
use compliance_jobs::{DatedBooks, Posted};
use ledger::{AccountId, DatedTransfer, EVENTS_PER_REQUEST_MAX, TimestampNs};
use node::AccountEntryFilter;
use payment_view::Completeness;

/// A page by date ends after this many transfers of the index, even if too few of them count in the period.
const ROWS_PER_PAGE_MAX: usize = 10_000;

#[derive(Debug)]
pub struct DatedEntry {
    pub row: VisibleTransfer,
    pub accounting_time: TimestampNs,
    /// Of the debited and the credited account, if the caller may read them.
    pub codes: [Option<u16>; 2],
    /// The totals of the report's account after this entry. They need the date order, and the right to read all of them.
    pub totals: Option<Posted>,
    pub(crate) is_replayed: bool,
}

/// What the steps of one page share.
struct Listing<'a> {
    reads: &'a Reads,
    request: Request<'a>,
    filter: ReadFilter,
    books: DatedBooks<'a>,
}

/// The transfers of a page.
#[derive(Default)]
struct Selection {
    transfers: Vec<DatedTransfer>,
    next: Option<ReportCursor>,
    /// Those that count at the cursor's time, but were on earlier pages.
    listed: Vec<DatedTransfer>,
}

impl Reads {
    /// One page of the posted transfers that count in the period. The fiscal presentation is in date order. A page may be empty and still continue.
    #[boxed]
    pub async fn report_entries(
        &self,
        request: Request<'_>,
        scope: ReportScope,
    ) -> Result<Filtered<ReportPage<DatedEntry>>, AuthError> {
        self.report_filter(request, scope.ledger)?;
        let action = if scope.account.is_some() {
            &GET_ACCOUNT_TRANSFERS
        } else {
            &QUERY_TRANSFERS
        };
        let mut listing = Listing {
            reads: self,
            request: Request { action, ..request },
            filter: self.read_filter(Request { action, ..request }, None)?,
            books: self.dated_books()?,
        };
        if let Some(account) = scope.account {
            self.require_account(listing.request, &listing.filter, account)
                .await?;
        }
        let (from, listed_count) = match scope.cursor {
            Some(ReportCursor::At(time, count)) => (time.max(scope.from), count),
            _ => (scope.from, 0),
        };
        let rest = ReportScope {
            from,
            cursor: None,
            ..scope
        };
        let select = async {
            listing.books.load(from, scope.to).await?;
            match scope.before_year {
                Some(_) => listing.by_date(rest, listed_count).await,
                None => listing.by_booking_time(scope).await,
            }
        };
        let selection = self.await_read(request.deadline, Box::pin(select)).await?;
        let mut page = ReportPage {
            items: Box::pin(listing.describe(&selection.transfers)).await?,
            next: selection.next,
            is_restricted: !listing.filter.shows_all_records(),
        };
        if let Some(account) = scope
            .account
            .filter(|_| scope.before_year.is_some() && !page.is_restricted)
        {
            let movements = self.account_movements(request, rest).await?;
            if let Some(movement) = movements.items.first() {
                let mut totals = movement.opening;
                selection.listed.iter().for_each(|it| totals.post(account, it));
                for entry in &mut page.items {
                    totals.post(account, &entry.row.transfer);
                    entry.totals = Some(totals);
                }
            }
        }
        Ok(Filtered(page))
    }
}

impl Listing<'_> {
    async fn by_booking_time(&mut self, scope: ReportScope) -> Result<Selection, AuthError> {
        let mut page = self.booked_in_period(scope).await?;
        if page.next.is_none() {
            let late = self.booked_later(scope).await?;
            let start = match scope.cursor {
                Some(ReportCursor::Late(position)) => position.min(late.len()),
                _ => 0,
            };
            let end = start + (scope.limit as usize).saturating_sub(page.transfers.len());
            page.next = (end < late.len()).then_some(ReportCursor::Late(end));
            page.transfers.extend(late.into_iter().take(end).skip(start));
        }
        Ok(page)
    }

    async fn by_date(&mut self, scope: ReportScope, listed_count: usize) -> Result<Selection, AuthError> {
        let (limit, mut page) = (scope.limit as usize, Selection::default());
        for _ in (0..ROWS_PER_PAGE_MAX).step_by(limit) {
            let booked = self
                .booked_in_period(ReportScope {
                    cursor: page.next,
                    ..scope
                })
                .await?;
            page.transfers.extend(booked.transfers);
            page.next = booked.next;
            if page.next.is_none() || page.transfers.len() >= limit {
                break;
            }
        }
        let to = match page.next {
            Some(ReportCursor::After(time)) => time,
            _ => scope.to,
        };
        let mut all = self.booked_later(ReportScope { to, ..scope }).await?;
        all.append(&mut page.transfers);
        let time_of = |it: &DatedTransfer| self.books.accounting_time(it);
        all.sort_by_cached_key(|it| (time_of(it), it.timestamp, it.id));
        let start = listed_count.min(all.len());
        page.next = match all.get(start + limit).map(time_of) {
            Some(time) => Some(ReportCursor::At(
                time,
                start + limit - all.partition_point(|it| time_of(it) < time),
            )),
            None => (to < scope.to).then_some(ReportCursor::At(TimestampNs(to.0 + 1), 0)),
        };
        all.truncate(start + limit);
        page.transfers = all.split_off(start);
        Ok(Selection { listed: all, ..page })
    }

    /// One page of the index, without the transfers that count before the period.
    async fn booked_in_period(&self, scope: ReportScope) -> Result<Selection, AuthError> {
        let mut query = scope.query();
        query.timestamp_min = query.timestamp_min.max(scope.from);
        query.timestamp_max = scope.to;
        if matches!(scope.cursor, Some(ReportCursor::Late(_))) || query.timestamp_min > scope.to {
            return Ok(Selection::default());
        }
        let sides = scope.account.map(|account| AccountEntryFilter {
            account,
            debits: true,
            credits: true,
        });
        let rows = self
            .reads
            .query_transfers(self.request, sides, query)
            .await?
            .into_inner();
        let posted = rows
            .items
            .iter()
            .filter(|it| !it.is_expiry && is_posted(&it.transfer));
        Ok(Selection {
            transfers: self
                .within(scope, posted.map(VisibleTransfer::dated).collect())
                .await?,
            next: cursor_after(&rows, |it| it.transfer.timestamp),
            listed: Vec::new(),
        })
    }

    /// The transfers that count in the period, but that the index has after it.
    async fn booked_later(&mut self, scope: ReportScope) -> Result<Vec<DatedTransfer>, AuthError> {
        let transfers = match scope.account {
            Some(account) => self
                .reads
                .late_entries(scope.ledger, scope.to)
                .await?
                .remove(&account)
                .unwrap_or_default(),
            None => self.books.booked_later(scope.ledger, scope.to).await?,
        };
        self.within(scope, transfers).await
    }

    /// Keeps the readable transfers that do not count before the period.
    async fn within(
        &self,
        scope: ReportScope,
        mut transfers: Vec<DatedTransfer>,
    ) -> Result<Vec<DatedTransfer>, AuthError> {
        // An account's shard holds copies, which are stamped later than their originals.
        let has_copies = scope.account.is_some() && self.reads.node.placement().is_some();
        if has_copies || !self.filter.shows_all_records() {
            for chunk in std::mem::take(&mut transfers).chunks(EVENTS_PER_REQUEST_MAX) {
                transfers.extend(self.read(chunk).await?.iter().map(VisibleTransfer::dated));
            }
        }
        transfers.retain(|it| it.ledger == scope.ledger && self.books.accounting_time(it) >= scope.from);
        Ok(transfers)
    }

    async fn read(&self, transfers: &[DatedTransfer]) -> Result<Vec<VisibleTransfer>, AuthError> {
        let ids = transfers.iter().map(|it| it.id).collect();
        self.reads
            .visible_transfers(self.request, &self.filter, ids)
            .await
    }

    async fn describe(&self, transfers: &[DatedTransfer]) -> Result<Vec<DatedEntry>, AuthError> {
        let mut rows = self.read(transfers).await?;
        self.reads
            .add_payment_facts(self.request, &[&self.filter], &mut rows, Completeness::BestEffort)
            .await?;
        self.request.note_rows(&rows);
        let ids: Vec<AccountId> = rows.iter().flat_map(|it| account_ids(&it.transfer)).collect();
        let facts = self.reads.account_facts(self.request.deadline, &ids).await?;
        let code = |index: usize| {
            facts[index]
                .filter(|it| self.filter.shows_totals(ids[index], Some(*it)))
                .map(|it| it.code)
        };
        let entries = rows.into_iter().enumerate().map(|(index, row)| DatedEntry {
            accounting_time: self.books.accounting_time(&row.dated()),
            codes: [code(2 * index), code(2 * index + 1)],
            totals: None,
            is_replayed: self.books.is_replayed(row.transfer.id),
            row,
        });
        Ok(entries.collect())
    }
}
