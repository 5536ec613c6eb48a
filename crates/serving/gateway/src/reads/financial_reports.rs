//! The figures of the financial reports: posted totals by accounting time. Each read obeys the policies of
//! the operation that otherwise shows the same data.

use crate::accounts::account_ids;
use crate::action::{GET_ACCOUNT_BALANCE, LOOKUP_ACCOUNTS, QUERY_ACCOUNTS};
use crate::reads::read_filter::ReadFilter;
use crate::{AuthError, Filtered, Page, PageToken, Reads, Request};
use boxed_async::boxed;
use compliance_jobs::{AccountingCalendar, CodeTotals, DatedBooks, Posted, sum_by_code};
use controls_state::compliance::Period;
use evidence::record::SubjectKind;
use history::{Filter, Order};
use jiff::civil::Date;
use ledger::{
    Account, AccountId, Code, DatedTransfer, LedgerDescription, LedgerId, TimestampNs, Transfer,
    TransferFlags, TransferId,
};
use node::ReadError;
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// A page of accounts ends after this many readable ones, even if too few of them had entries.
const ACCOUNTS_PER_PAGE_MAX: usize = 5_000;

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
    /// In the fiscal presentation: the last time before the year, at which income and expense accounts start at zero.
    pub before_year: Option<TimestampNs>,
}

/// Where a list continues.
#[derive(Clone, Copy, Debug)]
pub enum ReportCursor {
    After(TimestampNs),
    /// A position among the readable entries that were booked after the period.
    Late(usize),
    /// In date order: an accounting time, and how many of its readable entries were listed.
    At(TimestampNs, usize),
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
pub struct ReportPage<T> {
    pub items: Vec<T>,
    pub next: Option<ReportCursor>,
    /// Whether a policy may have hidden some.
    pub is_restricted: bool,
}

impl Movement {
    fn is_zero(&self) -> bool {
        self.opening == self.closing && self.opening.debits == self.opening.credits
    }
}

/// A time, and for each account the transfers that count by then although its stored totals get them later.
struct Cut {
    time: TimestampNs,
    late: HashMap<AccountId, Vec<DatedTransfer>>,
}

impl ReportScope {
    /// The last time before the period.
    #[must_use]
    pub fn before_start(&self) -> TimestampNs {
        TimestampNs(self.from.0 - 1)
    }

    pub(crate) fn query(&self) -> Filter {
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

pub(crate) fn is_posted(transfer: &Transfer) -> bool {
    !transfer
        .flags
        .intersects(TransferFlags::PENDING | TransferFlags::VOID_PENDING_TRANSFER)
}

pub(crate) fn cursor_after<T>(
    page: &Page<T>,
    timestamp_of: impl Fn(&T) -> TimestampNs,
) -> Option<ReportCursor> {
    page.next
        .and(page.items.last())
        .map(timestamp_of)
        .map(ReportCursor::After)
}

impl Reads {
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

    pub(crate) fn report_filter(
        &self,
        request: Request<'_>,
        ledger: LedgerId,
    ) -> Result<ReadFilter, AuthError> {
        self.note_read_ledgers(request.caller, [ledger]);
        if !self.read_filter(request, None)?.shows_ledger(ledger) {
            return Err(AuthError::NotAllowed(request.action.name));
        }
        self.read_filter(request, Some(&GET_ACCOUNT_BALANCE))
    }

    pub(crate) fn dated_books(&self) -> Result<DatedBooks<'_>, AuthError> {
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

    /// For each account, the transfers that count at `cut` although its stored totals get them later. A copy from
    /// another shard has neither its original's time nor its day.
    pub(crate) async fn late_entries(
        &self,
        ledger: LedgerId,
        cut: TimestampNs,
    ) -> Result<HashMap<AccountId, Vec<DatedTransfer>>, AuthError> {
        let mut late = HashMap::<AccountId, Vec<DatedTransfer>>::new();
        if cut.0 == 0 {
            return Ok(late);
        }
        for (account, copy) in self.node.late_copies(cut).await? {
            late.entry(account)
                .or_default()
                .extend(is_posted(&copy).then_some(DatedTransfer::new(copy, None)));
        }
        for transfer in self.dated_books()?.booked_later(ledger, cut).await? {
            for account in account_ids(&transfer) {
                late.entry(account).or_default().push(transfer);
            }
        }
        Ok(late)
    }

    /// One page of the accounts that have a balance or a movement, in order of creation.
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
        let mut cuts = Vec::new();
        for time in [scope.before_start(), scope.to]
            .into_iter()
            .chain(scope.before_year)
        {
            let late = self
                .await_read(request.deadline, self.late_entries(scope.ledger, time))
                .await?;
            cuts.push(Cut { time, late });
        }
        let mut page = ReportPage {
            items: Vec::new(),
            next: scope.cursor,
            is_restricted: !filter.shows_all_records()
                || !self.read_filter(listing, None)?.shows_all_records(),
        };
        for _ in (0..ACCOUNTS_PER_PAGE_MAX).step_by(scope.limit as usize) {
            let query = ReportScope {
                cursor: page.next,
                ..scope
            }
            .query();
            let found = match scope.account {
                Some(id) => self.lookup_accounts(listing, vec![id]).await?,
                None => {
                    self.query_accounts(
                        listing,
                        Filter {
                            code: scope.code,
                            ..query
                        },
                    )
                    .await?
                }
            };
            let found = self.with_labels(found)?.into_inner();
            page.next = cursor_after(&found, |it| it.view.account.timestamp);
            for labeled in found.items {
                let account = labeled.view.account;
                if account.ledger != scope.ledger || !filter.shows_account(&account) {
                    continue;
                }
                request.note(SubjectKind::Account, [account.id.0]);
                let movement = self
                    .await_read(request.deadline, self.movement_of(&account, &cuts))
                    .await?;
                if !movement.is_zero() {
                    let name = Some(labeled.label.name)
                        .filter(|it| !it.is_empty())
                        .or(labeled.number);
                    page.items.push(Movement {
                        name: name.unwrap_or_default(),
                        ..movement
                    });
                }
            }
            if page.next.is_none() || !page.items.is_empty() {
                break;
            }
        }
        Ok(Filtered(page))
    }

    /// `cuts` are before the period, at its end and, in the fiscal presentation, before its year.
    async fn movement_of(&self, account: &Account, cuts: &[Cut]) -> Result<Movement, ReadError> {
        let stored = self
            .node
            .balances_at(account.id, cuts.iter().map(|it| it.time).collect())
            .await?;
        let totals = Vec::from_iter(stored.iter().zip(cuts).map(|(stored, cut)| {
            let mut totals = Posted {
                debits: stored.balances.debits_posted.0,
                credits: stored.balances.credits_posted.0,
                ..Posted::default()
            };
            for transfer in cut.late.get(&account.id).into_iter().flatten() {
                totals.post(account.id, transfer);
            }
            totals
        }));
        let controls = self.node.controls();
        let entry = controls
            .compliance()
            .report_chart(cuts[1].time.0)
            .entry(account.code.0);
        let is_result = entry.is_some_and(|it| matches!(&*it.account_type, "income" | "expense"));
        let earlier_years = totals.get(2).copied().filter(|_| is_result).unwrap_or_default();
        let [opening, closing] = [totals[0], totals[1]].map(|it| Posted {
            debits: it.debits.saturating_sub(earlier_years.debits),
            credits: it.credits.saturating_sub(earlier_years.credits),
            ..it
        });
        Ok(Movement {
            code: account.code.0,
            account: Some(account.id),
            name: String::new(),
            opening,
            closing,
        })
    }

    /// The days of the financial reports.
    ///
    /// # Errors
    /// Like [`Self::time_zone`].
    pub fn accounting_calendar(&self) -> Result<AccountingCalendar, AuthError> {
        Ok(AccountingCalendar::new(
            self.node.controls(),
            self.time_zone()?.zone,
        ))
    }

    /// The day on which each readable transfer counts in the reports.
    #[boxed]
    pub async fn accounting_dates(
        &self,
        request: Request<'_>,
        ids: Vec<TransferId>,
    ) -> Result<Filtered<Vec<(TransferId, Date)>>, AuthError> {
        let (mut books, mut days) = (self.dated_books()?, Vec::new());
        for row in &self.lookup_transfers(request, ids).await?.items {
            days.push((
                row.transfer.id,
                self.await_read(request.deadline, books.day_of(&row.dated()))
                    .await?,
            ));
        }
        Ok(Filtered(days))
    }
}
