//! Reads every booked, held or scheduled payment of the file's debtors that a row could match, with no limit on
//! their number.

use crate::planning::corrections::Corrections;
use crate::planning::duplicates::Comparison;
use crate::planning::fingerprint::{ComparisonDay, Fingerprint, MatchedTransfer};
use crate::planning::holds::Holds;
use crate::planning::identity::PaymentAttributes;
use crate::planning::options::ImportContext;
use crate::planning::outline::FileOutline;
use crate::planning::schedule_ids::ScheduleIds;
use ledger::{AccountId, LedgerId, TimestampNs, TransferFlags};
use payment_model::calendar::{Day, encode_date, to_ledger_time};
use payment_model::port::HISTORY_VALUES_MAX;
use payment_model::{HistoryKey, HistoryQuery, LedgerPort, PaymentsError, StoredTransfer};
use std::collections::{BTreeMap, BTreeSet};

/// Above this number of debited accounts, one query for all accounts replaces the per-account queries.
const PER_ACCOUNT_QUERIES_MAX: usize = 8;

/// The debtors' payments, in the form that each check needs.
#[derive(Default)]
pub(crate) struct History {
    pub(crate) comparison: Comparison,
    pub(crate) corrections: Corrections,
    pub(crate) schedule_ids: ScheduleIds,
}

struct HistoryReader<'a> {
    context: &'a ImportContext<'a>,
    outline: &'a FileOutline,
    relevant_days: &'a BTreeSet<(LedgerId, Day)>,
    history: &'a mut History,
}

/// Applies the rule about hidden payments to a file that needs no history.
pub(crate) fn check_readable(
    context: &ImportContext<'_>,
    outline: &FileOutline,
    port: &mut dyn LedgerPort,
) -> Result<(), PaymentsError> {
    for_each_group(context, outline, &mut |ledger, _, debtors| {
        let query = HistoryQuery {
            ledger,
            booked_between: TimestampNs(1)..=TimestampNs(1),
            ..HistoryQuery::ALL
        };
        visit_debits(port, &query, debtors, &mut |_| ())
    })
}

/// Fails if the caller's policies could hide a debit, because that could be a duplicate.
fn visit_debits(
    port: &mut dyn LedgerPort,
    query: &HistoryQuery,
    debtors: &[u128],
    visit: &mut dyn FnMut(StoredTransfer),
) -> Result<(), PaymentsError> {
    let complete = HistoryQuery {
        must_be_complete: true,
        ..query.clone()
    };
    match port.visit_histories(&complete, HistoryKey::Debtor, debtors, visit) {
        Ok(()) => Ok(()),
        Err(error) if !error.is_denied => Err(error.into()),
        Err(error) => Err(PaymentsError::Denied(format!(
            "the debtor's history is needed to find duplicates: {error}"
        ))),
    }
}

type GroupVisitor<'a> = dyn FnMut(LedgerId, Day, &[u128]) -> Result<(), PaymentsError> + 'a;

/// Visits the debtors in groups with the same ledger and earliest day, which can share their requests.
fn for_each_group(
    context: &ImportContext<'_>,
    outline: &FileOutline,
    visit: &mut GroupVisitor<'_>,
) -> Result<(), PaymentsError> {
    let today = Day::from_date(context.calendar.today());
    let mut groups: BTreeMap<(LedgerId, Day), Vec<u128>> = BTreeMap::new();
    for debits in outline.debited_accounts() {
        let debits = debits?;
        let undated_day = debits.has_undated.then_some(outline.undated_day);
        let earliest_day = debits
            .dates
            .iter()
            .copied()
            .chain(undated_day)
            .fold(today, Day::min);
        let debtors = groups.entry((debits.ledger, earliest_day)).or_default();
        if debtors.len() == HISTORY_VALUES_MAX {
            visit(debits.ledger, earliest_day, debtors.as_slice())?;
            debtors.clear();
        }
        debtors.push(debits.account.0);
    }
    for ((ledger, earliest_day), debtors) in groups {
        visit(ledger, earliest_day, &debtors)?;
    }
    Ok(())
}

pub(crate) fn load_transfers(
    context: &ImportContext<'_>,
    outline: &FileOutline,
    port: &mut dyn LedgerPort,
    history: &mut History,
) -> Result<(), PaymentsError> {
    let calendar = &context.calendar;
    let mut account_filters: Vec<Option<AccountId>> = Vec::new();
    let mut relevant_days: BTreeSet<(LedgerId, Day)> = BTreeSet::new();
    let mut undated_ledgers = BTreeSet::new();
    for debits in outline.debited_accounts() {
        let debits = debits?;
        if account_filters.len() <= PER_ACCOUNT_QUERIES_MAX {
            account_filters.push(Some(debits.account));
        }
        relevant_days.extend(debits.dates.iter().map(|day| (debits.ledger, *day)));
        if debits.has_undated && undated_ledgers.insert(debits.ledger) {
            let nearby_days = outline.undated_day.0.saturating_sub(calendar.undated_window_days)
                ..=outline.undated_day.0 + calendar.undated_window_days;
            relevant_days.extend(nearby_days.map(|day| (debits.ledger, Day(day))));
        }
    }
    if account_filters.len() > PER_ACCOUNT_QUERIES_MAX {
        account_filters = vec![None];
    }
    let mut reader = HistoryReader {
        context,
        outline,
        relevant_days: &relevant_days,
        history,
    };
    // The schedule is read first, so that a transfer that is applied in the meantime is not missed.
    reader.read_schedule(port, &account_filters)?;
    for_each_group(context, outline, &mut |ledger, earliest_day, debtors| {
        reader.read_debtors(port, ledger, earliest_day, debtors)
    })?;
    // Payments booked before their execution date may be older than anything read so far.
    for account in account_filters {
        for &(ledger, day) in &relevant_days {
            budget::checkpoint()?;
            let end_of_previous_day = calendar.start_of(day).0.max(2) - 1;
            let query = HistoryQuery {
                debtor: account,
                ledger,
                execution_day: encode_date(day.date()),
                booked_between: TimestampNs(0)..=TimestampNs(end_of_previous_day),
                ..HistoryQuery::ALL
            };
            port.visit_history(&query, &mut |stored| {
                if !stored.transfer.flags.contains(TransferFlags::PENDING) {
                    reader.add(&stored, false);
                }
            })?;
        }
    }
    Ok(())
}

impl HistoryReader<'_> {
    /// A file with references needs the whole schedule, because a correction may have changed the debtor.
    fn read_schedule(
        &mut self,
        port: &mut dyn LedgerPort,
        accounts: &[Option<AccountId>],
    ) -> Result<(), PaymentsError> {
        if !self.outline.has_references() {
            for account in accounts {
                port.visit_scheduled(*account, &mut |stored| self.add(&stored, true))?;
            }
            return Ok(());
        }
        let context = self.context;
        port.visit_scheduled(None, &mut |stored| {
            let transfer = &stored.transfer;
            if accounts.contains(&None) || accounts.contains(&Some(transfer.debit_account_id)) {
                self.add(&stored, true);
            } else if !transfer
                .flags
                .intersects(TransferFlags::PENDING | TransferFlags::VOID_PENDING_TRANSFER)
                && let Some(facts) =
                    PaymentAttributes::from_stored(context.mapping, &context.calendar, &stored)
            {
                self.history.corrections.add_transfer(transfer, &facts, true);
            }
        })?;
        Ok(())
    }

    /// Reads the debtors' payments from shortly before their earliest day. A hold counts as a payment while it is
    /// open. After that, only its capture counts.
    fn read_debtors(
        &mut self,
        port: &mut dyn LedgerPort,
        ledger: LedgerId,
        earliest_day: Day,
        debtors: &[u128],
    ) -> Result<(), PaymentsError> {
        let context = self.context;
        let calendar = &context.calendar;
        let start = calendar.start_of(Day(earliest_day.0.saturating_sub(calendar.undated_window_days)));
        let query = HistoryQuery {
            ledger,
            booked_between: start..=TimestampNs::MAX,
            ..HistoryQuery::ALL
        };
        let mut holds = Holds::new(port, debtors)?;
        visit_debits(port, &query, debtors, &mut |stored| {
            if let Some(payment) = holds.add_recent(stored) {
                self.add(&payment, false);
            }
        })?;
        holds.finish(port, start, to_ledger_time(calendar.now), &mut |stored| {
            self.add(&stored, false)
        })
    }

    fn add(&mut self, stored: &StoredTransfer, is_scheduled: bool) {
        let ImportContext {
            mapping, calendar, ..
        } = self.context;
        let transfer = &stored.transfer;
        let is_void = transfer.flags.contains(TransferFlags::VOID_PENDING_TRANSFER);
        let Some(mut facts) = PaymentAttributes::from_stored(mapping, calendar, stored).filter(|_| !is_void)
        else {
            return;
        };
        let matched = MatchedTransfer::new(transfer, is_scheduled);
        let undated_day = self.outline.undated_day;
        if is_scheduled {
            self.history.schedule_ids.add_scheduled(transfer, &facts);
        }
        self.history
            .corrections
            .add_transfer(transfer, &facts, is_scheduled);
        self.history
            .corrections
            .add_if_paid_late(matched, &facts, undated_day, calendar);
        if !is_scheduled && transfer.flags.contains(TransferFlags::PENDING) {
            let mut fingerprint = Fingerprint::new(&facts, transfer.id, undated_day, calendar);
            fingerprint.transfer = matched;
            fingerprint.comparison_day = ComparisonDay::ANY;
            fingerprint.mark_unpaid();
            self.history.comparison.add_transfer(fingerprint);
            return;
        }
        let relevant_days = self.relevant_days;
        let mut compare = |facts: &PaymentAttributes| {
            let mut fingerprint = Fingerprint::new(facts, transfer.id, undated_day, calendar);
            let (ledger, day) = (transfer.ledger, fingerprint.comparison_day.day.0);
            let nearby_days = (ledger, Day(day.saturating_sub(calendar.undated_window_days)))
                ..=(ledger, Day(day + calendar.undated_window_days));
            if relevant_days.range(nearby_days).next().is_some() {
                fingerprint.transfer = matched;
                if transfer.flags.contains(TransferFlags::PENDING) {
                    fingerprint.mark_unpaid();
                }
                self.history.comparison.add_transfer(fingerprint);
            }
        };
        compare(&facts);
        // An application may keep any date in `user_data_32`, so for rows of other days its transfer is undated.
        if !facts.is_imported
            && let Some(stated_day) = facts.execution_date.take().map(Day::from_date)
            && relevant_days.iter().any(|(_, day)| *day != stated_day)
        {
            compare(&facts);
        }
    }
}
