//! Reads every booked or scheduled payment that a row of the file could match, with no limit on their number.

use crate::PaymentsError;
use crate::calendar::{Day, encode_date};
use crate::duplicates::Comparison;
use crate::fingerprint::{Fingerprint, MatchedTransfer};
use crate::identity::PaymentAttributes;
use crate::import::ImportContext;
use crate::mapping::DuplicatePolicy;
use crate::outline::FileOutline;
use crate::port::{HistoryQuery, LedgerPort, StoredTransfer};
use ledger::{AccountId, LedgerId, TimestampNs, TransferFlags};
use std::collections::BTreeSet;

/// Above this number of debited accounts, one query for all accounts replaces the per-account queries.
const PER_ACCOUNT_QUERIES_MAX: usize = 8;

/// Adds the transfers to the comparison. Returns whether the caller's policies may have hidden some. That is
/// accepted only if the mapping merely warns about duplicates.
pub(crate) fn load_transfers(
    context: &ImportContext<'_>,
    outline: &FileOutline,
    port: &mut dyn LedgerPort,
    comparison: &mut Comparison,
) -> Result<bool, PaymentsError> {
    let ImportContext {
        mapping, calendar, ..
    } = context;
    let mut debited_accounts = Vec::new();
    let mut relevant_days: BTreeSet<(LedgerId, Day)> = BTreeSet::new();
    for debits in outline.debited_accounts() {
        let debits = debits?;
        if debited_accounts.len() <= PER_ACCOUNT_QUERIES_MAX {
            debited_accounts.push(Some(debits.account));
        }
        relevant_days.extend(debits.dates.iter().map(|day| (debits.ledger, *day)));
        if debits.has_undated {
            let nearby_days = outline.undated_day.0.saturating_sub(calendar.undated_window_days)
                ..=outline.undated_day.0 + calendar.undated_window_days;
            relevant_days.extend(nearby_days.map(|day| (debits.ledger, Day(day))));
        }
    }
    let mut add_if_relevant = |stored: StoredTransfer, is_scheduled: bool| {
        let moves_nothing = stored
            .transfer
            .flags
            .intersects(TransferFlags::PENDING | TransferFlags::VOID_PENDING_TRANSFER);
        let Some(facts) =
            PaymentAttributes::from_stored(mapping, calendar, &stored).filter(|_| !moves_nothing)
        else {
            return;
        };
        let mut fingerprint = Fingerprint::new(&facts, stored.transfer.id, outline.undated_day, calendar);
        let (ledger, day) = (stored.transfer.ledger, fingerprint.comparison_day.day.0);
        let nearby_days = (ledger, Day(day.saturating_sub(calendar.undated_window_days)))
            ..=(ledger, Day(day + calendar.undated_window_days));
        if relevant_days.range(nearby_days).next().is_some() {
            fingerprint.transfer = MatchedTransfer {
                id: stored.transfer.id,
                timestamp: stored.transfer.timestamp,
                is_scheduled,
            };
            comparison.add_transfer(fingerprint);
        }
    };
    let account_filters: Vec<Option<AccountId>> = if debited_accounts.len() > PER_ACCOUNT_QUERIES_MAX {
        vec![None]
    } else {
        debited_accounts
    };
    // The schedule is read first, so that a transfer that is applied in the meantime is not missed.
    for account in &account_filters {
        port.visit_scheduled(*account, &mut |stored| add_if_relevant(stored, true))?;
    }
    let mut may_be_incomplete = false;
    for debits in outline.debited_accounts() {
        let debits = debits?;
        let undated_day = debits.has_undated.then_some(outline.undated_day);
        let earliest_day = debits
            .dates
            .iter()
            .copied()
            .chain(undated_day)
            .fold(Day::from_date(calendar.today()), Day::min);
        let query = HistoryQuery {
            debtor: Some(debits.account),
            ledger: debits.ledger,
            execution_day: 0,
            booked_between: calendar
                .start_of(Day(earliest_day.0.saturating_sub(calendar.undated_window_days)))
                ..=TimestampNs::MAX,
            must_be_complete: true,
        };
        match port.visit_history(&query, &mut |stored| add_if_relevant(stored, false)) {
            Err(error) if error.is_denied && mapping.duplicate_policy() == DuplicatePolicy::Warn => {
                may_be_incomplete = true;
                port.visit_history(
                    &HistoryQuery {
                        must_be_complete: false,
                        ..query
                    },
                    &mut |stored| add_if_relevant(stored, false),
                )?;
            }
            Err(error) if error.is_denied => {
                return Err(PaymentsError::Denied(format!(
                    "the debtor's history is needed to find duplicates: {error}"
                )));
            }
            result => result?,
        }
    }
    // Payments booked before their execution date may be older than anything read so far.
    for (account, &(ledger, day)) in account_filters
        .iter()
        .flat_map(|account| relevant_days.iter().map(move |day| (account, day)))
    {
        let end_of_previous_day = calendar.start_of(day).0.max(2) - 1;
        let booked = TimestampNs(0)..=TimestampNs(end_of_previous_day);
        let query = HistoryQuery {
            debtor: *account,
            ledger,
            execution_day: encode_date(day.date()),
            booked_between: booked,
            must_be_complete: false,
        };
        port.visit_history(&query, &mut |stored| add_if_relevant(stored, false))?;
    }
    Ok(may_be_incomplete)
}
