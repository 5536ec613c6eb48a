//! Reads every booked, held or scheduled payment of the file's debtors that a row could match, with no limit on
//! their number.

use crate::PaymentsError;
use crate::calendar::{Day, encode_date, to_ledger_time};
use crate::corrections::Corrections;
use crate::duplicates::Comparison;
use crate::fingerprint::{Fingerprint, MatchedTransfer};
use crate::identity::PaymentAttributes;
use crate::import::ImportContext;
use crate::mapping::DuplicatePolicy;
use crate::outline::FileOutline;
use crate::port::{HISTORY_VALUES_MAX, HistoryKey, HistoryQuery, LedgerPort, StoredTransfer};
use crate::schedule_ids::ScheduleIds;
use ledger::{AccountId, LedgerId, TimestampNs, TransferFlags, TransferId};
use std::collections::{BTreeMap, BTreeSet};

/// Above this number of debited accounts, one query for all accounts replaces the per-account queries.
const PER_ACCOUNT_QUERIES_MAX: usize = 8;

/// The debtors' payments, in the form that each check needs.
#[derive(Default)]
pub(crate) struct History {
    pub(crate) comparison: Comparison,
    pub(crate) corrections: Corrections,
    pub(crate) schedule_ids: ScheduleIds,
    /// Whether the caller's policies may have hidden some. That is accepted only if the mapping merely warns
    /// about duplicates.
    pub(crate) may_be_incomplete: bool,
}

struct HistoryReader<'a> {
    context: &'a ImportContext<'a>,
    outline: &'a FileOutline,
    relevant_days: &'a BTreeSet<(LedgerId, Day)>,
    /// The holds whose post or void has not been read.
    open_holds: BTreeMap<TransferId, StoredTransfer>,
    history: History,
}

pub(crate) fn load_transfers(
    context: &ImportContext<'_>,
    outline: &FileOutline,
    port: &mut dyn LedgerPort,
) -> Result<History, PaymentsError> {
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
        open_holds: BTreeMap::new(),
        history: History::default(),
    };
    // The schedule is read first, so that a transfer that is applied in the meantime is not missed.
    for account in &account_filters {
        port.visit_scheduled(*account, &mut |stored| reader.add(&stored, true))?;
    }
    reader.read_recent(port)?;
    // Payments booked before their execution date may be older than anything read so far.
    for account in account_filters {
        for &(ledger, day) in &relevant_days {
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
    Ok(reader.history)
}

impl HistoryReader<'_> {
    /// Reads each debtor's payments from shortly before its earliest day. Debtors with the same ledger and
    /// earliest day share their requests.
    fn read_recent(&mut self, port: &mut dyn LedgerPort) -> Result<(), PaymentsError> {
        let outline = self.outline;
        let today = Day::from_date(self.context.calendar.today());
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
                self.read_debtors(port, debits.ledger, earliest_day, debtors)?;
                debtors.clear();
            }
            debtors.push(debits.account.0);
        }
        for ((ledger, earliest_day), debtors) in groups {
            self.read_debtors(port, ledger, earliest_day, &debtors)?;
        }
        Ok(())
    }

    fn read_debtors(
        &mut self,
        port: &mut dyn LedgerPort,
        ledger: LedgerId,
        earliest_day: Day,
        debtors: &[u128],
    ) -> Result<(), PaymentsError> {
        let ImportContext {
            mapping, calendar, ..
        } = self.context;
        let first_day = Day(earliest_day.0.saturating_sub(calendar.undated_window_days));
        let mut read = |must_be_complete: bool| {
            let query = HistoryQuery {
                ledger,
                booked_between: calendar.start_of(first_day)..=TimestampNs::MAX,
                must_be_complete,
                ..HistoryQuery::ALL
            };
            port.visit_histories(&query, HistoryKey::Debtor, debtors, &mut |stored| {
                self.add_booked(stored)
            })
        };
        match read(true) {
            Err(error) if error.is_denied && mapping.duplicate_policy() == DuplicatePolicy::Warn => {
                read(false)?;
                self.history.may_be_incomplete = true;
            }
            Err(error) if error.is_denied => {
                return Err(PaymentsError::Denied(format!(
                    "the debtor's history is needed to find duplicates: {error}"
                )));
            }
            result => result?,
        }
        for hold in std::mem::take(&mut self.open_holds).into_values() {
            let timeout_ns = u64::from(hold.transfer.timeout) * 1_000_000_000;
            let expires_at = hold.transfer.timestamp.0.saturating_add(timeout_ns);
            if timeout_ns == 0 || expires_at > to_ledger_time(calendar.now).0 {
                self.add(&hold, false);
            }
        }
        Ok(())
    }

    /// A hold counts as a payment while it is open. After that, only its post counts.
    fn add_booked(&mut self, mut stored: StoredTransfer) {
        let transfer = stored.transfer;
        if transfer.flags.contains(TransferFlags::PENDING) {
            self.open_holds.insert(transfer.id, stored);
            return;
        }
        if let Some(hold) = self.open_holds.remove(&transfer.pending_id) {
            stored.metadata = hold.metadata.or(stored.metadata);
        }
        self.add(&stored, false);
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
