//! The figures of the financial reports: posted totals and entries by accounting time. Each read obeys the policies of
//! the operation that otherwise shows the same data.

use super::accounts::account_ids;
use super::read_filter::ReadFilter;
use super::{Filtered, Page, PageToken, VisibleTransfer};
use crate::action::{
    GET_ACCOUNT_BALANCE, GET_ACCOUNT_TRANSFERS, LOOKUP_ACCOUNTS, QUERY_ACCOUNTS, QUERY_TRANSFERS,
};
use crate::{AuthError, Gateway, Request};
use boxed_async::boxed;
use compliance::{CodeTotals, DatedBooks, Posted, sum_by_code};
use controls::compliance::Period;
use evidence::record::SubjectKind;
use history::{Filter, Order};
use ledger::{
    AccountId, Code, EVENTS_PER_REQUEST_MAX, LedgerDescription, LedgerId, TimestampNs, Transfer,
    TransferFlags,
};
use node::{AccountEntryFilter, ReadError};
use payment_view::Completeness;
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// Before this rules version, another shard may run a release that cannot list its late copies.
const SHARDED_REPORTS_SINCE: u32 = 9;

/// What a report covers. `from` and `to` are inclusive, and `from` is at least 1.
#[derive(Clone, Copy, Debug)]
pub struct ReportScope {
    pub ledger: LedgerId,
    pub from: TimestampNs,
    pub to: TimestampNs,
    /// Narrows a list of accounts. 0 matches any.
    pub code: Code,
    /// Narrows a list of accounts or of entries.
    pub account: Option<AccountId>,
    pub limit: u32,
    pub cursor: Option<ReportCursor>,
}

/// Where a list continues.
#[derive(Clone, Copy, Debug)]
pub enum ReportCursor {
    After(TimestampNs),
    /// A position among the readable entries that were booked after the period.
    Late(usize),
}

/// The totals of one ledger at the times that a report needs.
#[derive(Debug, Default)]
pub struct LedgerFigures {
    /// By time.
    pub totals: BTreeMap<TimestampNs, CodeTotals>,
    pub closing_entries: Vec<ClosingEntry>,
    /// Whether a policy may have hidden some accounts.
    pub is_restricted: bool,
}

/// A transfer that is marked as closing a year.
#[derive(Debug)]
pub struct ClosingEntry {
    pub accounting_time: TimestampNs,
    pub amount: u128,
    /// Of the debited and the credited account.
    pub codes: [u16; 2],
    /// Whether the caller may read each of them.
    pub is_shown: [bool; 2],
}

/// The totals of an account code, or of one account, before and after a period.
#[derive(Debug, Default)]
pub struct Movement {
    pub code: u16,
    pub account: Option<AccountId>,
    /// The account's name or number.
    pub name: String,
    pub opening: Posted,
    pub closing: Posted,
}

#[derive(Debug)]
pub struct DatedEntry {
    pub row: VisibleTransfer,
    pub accounting_time: TimestampNs,
    /// Of the debited and the credited account, if the caller may read them.
    pub codes: [Option<u16>; 2],
}

#[derive(Debug)]
pub struct ReportPage<T> {
    pub items: Vec<T>,
    pub next: Option<ReportCursor>,
    /// Whether a policy may have hidden some.
    pub is_restricted: bool,
}

impl ReportScope {
    /// The last time before the period.
    #[must_use]
    pub fn before_start(&self) -> TimestampNs {
        TimestampNs(self.from.0 - 1)
    }

    fn query(&self) -> Filter {
        let mut query = Filter {
            ledger: self.ledger,
            limit: self.limit,
            order: Order::OldestFirst,
            ..Filter::default()
        };
        if let Some(ReportCursor::After(time)) = self.cursor {
            PageToken::Time(time).apply_to(&mut query);
        }
        query
    }
}

fn is_posted(transfer: &Transfer) -> bool {
    !transfer
        .flags
        .intersects(TransferFlags::PENDING | TransferFlags::VOID_PENDING_TRANSFER)
}

fn cursor_after<T>(page: &Page<T>, timestamp_of: impl Fn(&T) -> TimestampNs) -> Option<ReportCursor> {
    page.next
        .and(page.items.last())
        .map(timestamp_of)
        .map(ReportCursor::After)
}

impl Gateway {
    /// The description of a ledger on which the caller may report.
    #[boxed]
    pub async fn report_ledger(
        &self,
        request: Request<'_>,
        ledger: LedgerId,
    ) -> Result<LedgerDescription, AuthError> {
        self.report_filter(request, ledger)?;
        request.note(SubjectKind::Ledger, [ledger.0.into()]);
        let description = self
            .await_read(request.deadline, self.node.ledger_description(ledger))
            .await?;
        Ok(description.unwrap_or_default())
    }

    fn report_filter(&self, request: Request<'_>, ledger: LedgerId) -> Result<ReadFilter, AuthError> {
        self.note_read_ledgers(request.caller, [ledger]);
        if !self.read_filter(request, None)?.shows_ledger(ledger) {
            return Err(AuthError::NotAllowed(request.action.name));
        }
        self.read_filter(request, Some(&GET_ACCOUNT_BALANCE))
    }

    /// Even a standalone node refuses instead of activating the rules, because a report must not prevent a rollback.
    fn require_late_copies(&self) -> Result<(), AuthError> {
        if self.node.placement().is_some() && self.node.rules_version() < SHARDED_REPORTS_SINCE {
            return Err(AuthError::RulesNotActive);
        }
        Ok(())
    }

    fn dated_books(&self) -> Result<DatedBooks<'_>, AuthError> {
        Ok(self.compliance.dated_books(self.accounting_calendar()?))
    }

    /// The totals of each account code at each of the times.
    #[boxed]
    pub async fn ledger_figures(
        &self,
        request: Request<'_>,
        ledger: LedgerId,
        cuts: Vec<TimestampNs>,
    ) -> Result<Filtered<LedgerFigures>, AuthError> {
        let filter = self.report_filter(request, ledger)?;
        let mut books = self.dated_books()?;
        let mut figures = LedgerFigures {
            is_restricted: !filter.shows_all_records(),
            ..LedgerFigures::default()
        };
        for cut in BTreeSet::from_iter(cuts) {
            let totals = Box::pin(self.code_totals(&mut books, &filter, ledger, cut));
            figures
                .totals
                .insert(cut, self.await_read(request.deadline, totals).await?);
        }
        for (accounting_time, transfer) in self
            .await_read(request.deadline, books.closing_entries(ledger))
            .await?
        {
            let ids = account_ids(&transfer);
            let [Some(debit), Some(credit)] = self.account_facts(request.deadline, &ids).await?[..] else {
                return Err(ReadError::Unavailable.into());
            };
            figures.closing_entries.push(ClosingEntry {
                accounting_time,
                amount: transfer.amount.0,
                codes: [debit.code, credit.code],
                is_shown: [
                    filter.shows_facts(ids[0], debit),
                    filter.shows_facts(ids[1], credit),
                ],
            });
        }
        Ok(Filtered(figures))
    }

    async fn sealed_totals(
        &self,
        period: &Period,
        ledger: LedgerId,
    ) -> Result<Option<CodeTotals>, AuthError> {
        let Some((stored_at, _)) = period.trial_balance.as_ref().filter(|_| period.seal.is_some()) else {
            return Ok(None);
        };
        let mut ledgers = self
            .compliance
            .stored_trial_balance(*stored_at)
            .await?
            .into_iter();
        Ok(Some(
            ledgers
                .find(|it| it.ledger == ledger.0)
                .map(|it| it.sealed)
                .unwrap_or_default(),
        ))
    }

    async fn code_totals(
        &self,
        books: &mut DatedBooks<'_>,
        filter: &ReadFilter,
        ledger: LedgerId,
        cut: TimestampNs,
    ) -> Result<CodeTotals, AuthError> {
        if cut.0 == 0 {
            return Ok(CodeTotals::new());
        }
        if let Some(period) = books.calendar.compliance().period(cut.0 + 1)
            && filter.shows_all_records()
            && !books.is_restored(cut.0 + 1, period)
            && let Some(sealed) = self.sealed_totals(period, ledger).await?
        {
            return Ok(sealed);
        }
        self.require_late_copies()?;
        let (accounts, filter) = (books.accounts_at(ledger, cut).await?, filter.clone());
        let sum = move || Ok(sum_by_code(accounts.iter().filter(|it| filter.shows_account(it))));
        Ok(node::run_query(sum).await?)
    }

    /// Whether lost history has left a ledger with other totals than the period that contains `time` has sealed.
    #[boxed]
    pub async fn differs_from_seal(
        &self,
        request: Request<'_>,
        ledger: LedgerId,
        time: TimestampNs,
    ) -> Result<bool, AuthError> {
        let filter = self.report_filter(request, ledger)?;
        let mut books = self.dated_books()?;
        let calendar = books.calendar.clone();
        let period = calendar.compliance().periods_from(time.0).next();
        let Some((&cutoff, period)) = period.filter(|(cutoff, it)| books.is_restored(**cutoff, it)) else {
            return Ok(false);
        };
        let compare = async {
            let Some(sealed) = self
                .sealed_totals(period, ledger)
                .await?
                .filter(|_| filter.shows_all_records())
            else {
                return Ok::<_, AuthError>(false);
            };
            Ok(sealed
                != self
                    .code_totals(&mut books, &filter, ledger, TimestampNs(cutoff - 1))
                    .await?)
        };
        self.await_read(request.deadline, Box::pin(compare)).await
    }

    /// For each account, the transfers that count at `cut` although its stored totals get them later.
    async fn late_entries(
        &self,
        ledger: LedgerId,
        cut: TimestampNs,
    ) -> Result<HashMap<AccountId, Vec<Transfer>>, AuthError> {
        let mut late = HashMap::<AccountId, Vec<Transfer>>::new();
        if cut.0 == 0 {
            return Ok(late);
        }
        self.require_late_copies()?;
        for (account, copy) in self.node.late_copies(cut).await? {
            late.entry(account)
                .or_default()
                .extend(Some(copy).filter(is_posted));
        }
        for transfer in self.dated_books()?.booked_later(ledger, cut).await? {
            for account in account_ids(&transfer) {
                late.entry(account).or_default().push(transfer);
            }
        }
        Ok(late)
    }

    /// One page of the movements of single accounts, in order of creation.
    #[boxed]
    pub async fn account_movements(
        &self,
        request: Request<'_>,
        scope: ReportScope,
    ) -> Result<Filtered<ReportPage<Movement>>, AuthError> {
        let filter = self.report_filter(request, scope.ledger)?;
        let listing = Request {
            action: if scope.account.is_some() {
                &LOOKUP_ACCOUNTS
            } else {
                &QUERY_ACCOUNTS
            },
            ..request
        };
        let found = match scope.account {
            Some(id) => self.lookup_accounts(listing, vec![id]).await?,
            None => {
                self.query_accounts(
                    listing,
                    Filter {
                        code: scope.code,
                        ..scope.query()
                    },
                )
                .await?
            }
        };
        let page = self.with_labels(found)?.into_inner();
        let next = cursor_after(&page, |it| it.view.account.timestamp);
        let cuts = [scope.before_start(), scope.to];
        let mut late = Vec::new();
        for cut in cuts {
            late.push(
                self.await_read(request.deadline, self.late_entries(scope.ledger, cut))
                    .await?,
            );
        }
        let mut items = Vec::new();
        for labeled in page.items {
            let account = labeled.view.account;
            if account.ledger != scope.ledger || !filter.shows_account(&account) {
                continue;
            }
            request.note(SubjectKind::Account, [account.id.0]);
            let stored = self
                .await_read(request.deadline, self.node.balances_at(account.id, cuts.to_vec()))
                .await?;
            let [opening, closing] = [0, 1].map(|bound: usize| {
                let balances = stored[bound].balances;
                let mut totals = Posted {
                    debits: balances.debits_posted.0,
                    credits: balances.credits_posted.0,
                    ..Posted::default()
                };
                for transfer in late[bound].get(&account.id).into_iter().flatten() {
                    totals.post(account.id, transfer);
                }
                totals
            });
            let name = Some(labeled.label.name)
                .filter(|it| !it.is_empty())
                .or(labeled.number)
                .unwrap_or_default();
            items.push(Movement {
                code: account.code.0,
                account: Some(account.id),
                name,
                opening,
                closing,
            });
        }
        let is_whole = filter.shows_all_records() && self.read_filter(listing, None)?.shows_all_records();
        Ok(Filtered(ReportPage {
            items,
            next,
            is_restricted: !is_whole,
        }))
    }

    /// One page of the posted transfers that count in the period, in booking order. It may be empty and still continue.
    #[boxed]
    pub async fn report_entries(
        &self,
        request: Request<'_>,
        scope: ReportScope,
    ) -> Result<Filtered<ReportPage<DatedEntry>>, AuthError> {
        self.report_filter(request, scope.ledger)?;
        let listing = Request {
            action: if scope.account.is_some() {
                &GET_ACCOUNT_TRANSFERS
            } else {
                &QUERY_TRANSFERS
            },
            ..request
        };
        let filter = self.read_filter(listing, None)?;
        if let Some(account) = scope.account {
            self.require_account(listing, &filter, account).await?;
        }
        let mut page = Box::pin(self.booked_in_period(listing, &filter, scope)).await?;
        if page.next.is_none() {
            let late = self
                .await_read(
                    request.deadline,
                    Box::pin(self.booked_later(listing, &filter, scope)),
                )
                .await?;
            let start = match scope.cursor {
                Some(ReportCursor::Late(position)) => position.min(late.len()),
                _ => 0,
            };
            let end = start + (scope.limit as usize).saturating_sub(page.items.len());
            page.next = (end < late.len()).then_some(ReportCursor::Late(end));
            page.items.extend(late.into_iter().take(end).skip(start));
        }
        let mut books = self.dated_books()?;
        self.await_read(request.deadline, books.load(scope.from, scope.to))
            .await?;
        page.items.retain(|it| {
            it.transfer.ledger == scope.ledger && books.accounting_time(&it.transfer) >= scope.from
        });
        self.add_payment_facts(listing, &[&filter], &mut page.items, Completeness::BestEffort)
            .await?;
        request.note_rows(&page.items);
        let ids: Vec<AccountId> = page
            .items
            .iter()
            .flat_map(|it| account_ids(&it.transfer))
            .collect();
        let facts = self.account_facts(request.deadline, &ids).await?;
        let code = |index: usize| {
            facts[index]
                .filter(|it| filter.shows_totals(ids[index], Some(*it)))
                .map(|it| it.code)
        };
        let entries = page.items.into_iter().enumerate().map(|(index, row)| DatedEntry {
            accounting_time: books.accounting_time(&row.transfer),
            codes: [code(2 * index), code(2 * index + 1)],
            row,
        });
        Ok(Filtered(ReportPage {
            items: entries.collect(),
            next: page.next,
            is_restricted: page.is_restricted,
        }))
    }

    async fn booked_in_period(
        &self,
        request: Request<'_>,
        filter: &ReadFilter,
        scope: ReportScope,
    ) -> Result<ReportPage<VisibleTransfer>, AuthError> {
        let mut page = ReportPage {
            items: Vec::new(),
            next: None,
            is_restricted: !filter.shows_all_records(),
        };
        let mut query = scope.query();
        query.timestamp_min = query.timestamp_min.max(scope.from);
        query.timestamp_max = scope.to;
        if matches!(scope.cursor, Some(ReportCursor::Late(_))) || query.timestamp_min > scope.to {
            return Ok(page);
        }
        let sides = scope.account.map(|account| AccountEntryFilter {
            account,
            debits: true,
            credits: true,
        });
        let rows = self.query_transfers(request, sides, query).await?.into_inner();
        page.next = cursor_after(&rows, |it| it.transfer.timestamp);
        page.items = rows.items;
        page.items.retain(|it| !it.is_expiry && is_posted(&it.transfer));
        if sides.is_some() {
            // An account's shard holds copies, which are stamped later than their originals.
            let ids = page.items.iter().map(|it| it.transfer.id).collect();
            page.items = self.visible_transfers(request, filter, ids).await?;
        }
        Ok(page)
    }

    async fn booked_later(
        &self,
        request: Request<'_>,
        filter: &ReadFilter,
        scope: ReportScope,
    ) -> Result<Vec<VisibleTransfer>, AuthError> {
        let transfers = match scope.account {
            Some(account) => self
                .late_entries(scope.ledger, scope.to)
                .await?
                .remove(&account)
                .unwrap_or_default(),
            None => self.dated_books()?.booked_later(scope.ledger, scope.to).await?,
        };
        let mut rows = Vec::new();
        for chunk in transfers.chunks(EVENTS_PER_REQUEST_MAX) {
            let ids = chunk.iter().map(|it| it.id).collect();
            rows.extend(self.visible_transfers(request, filter, ids).await?);
        }
        Ok(rows)
    }
}
