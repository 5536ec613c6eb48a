//! Business volume metrics: the number and amount of transfers booked by the writer, per ledger. The number
//! of label values is bounded, and no metric names an account or a person.

use ::metrics::Exposition;
use ledger::{LedgerId, Outcome, Row, RowKind, TransferFlags};
use std::sync::{Mutex, PoisonError};

/// The number of ledgers with their own counters, in order of first use. Further ledgers are summed under
/// `other`.
const LEDGERS_MAX: usize = 64;

/// The values of the `kind` label.
const KINDS: [&str; 5] = ["transfer", "hold", "post", "void", "expiry"];

/// Per-ledger booking counters, updated once per block by the committing thread.
#[derive(Debug, Default)]
pub struct BookingMetrics(Mutex<Vec<LedgerCounters>>);

#[derive(Clone, Debug)]
struct LedgerCounters {
    /// `None` for the `other` bucket.
    ledger: Option<LedgerId>,
    transfers: [u64; KINDS.len()],
    amounts: [u128; KINDS.len()],
}

impl BookingMetrics {
    pub fn record_outcomes(&self, outcomes: &[Outcome], is_counted: impl Fn(&Row) -> bool) {
        let mut ledgers = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        // Most rows belong to the same ledger as the previous row.
        let mut ledger_index = 0;
        for row in outcomes
            .iter()
            .flat_map(|outcome| &outcome.rows)
            .filter(|row| is_counted(row))
        {
            let Some(kind) = kind_index(row) else { continue };
            let ledger = row.transfer.ledger;
            if ledgers
                .get(ledger_index)
                .is_none_or(|it| it.ledger != Some(ledger))
            {
                ledger_index = find_or_insert(&mut ledgers, ledger);
            }
            let counters = &mut ledgers[ledger_index];
            counters.transfers[kind] += 1;
            counters.amounts[kind] = counters.amounts[kind].saturating_add(row.transfer.amount.0);
        }
    }

    pub fn write_metrics(&self, exposition: &mut Exposition) {
        let ledgers = self.0.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let ledger_label = |counters: &LedgerCounters| {
            let ledger = counters.ledger;
            ledger.map_or_else(|| "other".to_owned(), |ledger| ledger.0.to_string())
        };
        let mut transfers = exposition.counter(
            "shanraq_booked_transfers_total",
            "Transfers booked, by ledger and kind.",
        );
        for counters in &ledgers {
            for (kind, count) in KINDS
                .iter()
                .zip(counters.transfers)
                .filter(|(_, count)| *count > 0)
            {
                transfers.labelled(&[("ledger", &ledger_label(counters)), ("kind", kind)], count);
            }
        }
        let mut amounts = exposition.counter(
            "shanraq_booked_amount_total",
            "Amount booked, by ledger and kind, in minor units of the ledger's currency.",
        );
        for counters in &ledgers {
            for (kind, amount) in KINDS
                .iter()
                .zip(counters.amounts)
                .filter(|(_, amount)| *amount > 0)
            {
                amounts.labelled(&[("ledger", &ledger_label(counters)), ("kind", kind)], amount);
            }
        }
    }
}

fn find_or_insert(ledgers: &mut Vec<LedgerCounters>, ledger: LedgerId) -> usize {
    let find = |ledgers: &[LedgerCounters], ledger| ledgers.iter().position(|it| it.ledger == ledger);
    if let Some(index) = find(ledgers, Some(ledger)) {
        return index;
    }
    let bucket = (ledgers.len() < LEDGERS_MAX).then_some(ledger);
    if let Some(index) = bucket.is_none().then(|| find(ledgers, None)).flatten() {
        return index;
    }
    ledgers.push(LedgerCounters {
        ledger: bucket,
        transfers: [0; KINDS.len()],
        amounts: [0; KINDS.len()],
    });
    ledgers.len() - 1
}

/// The row's index in [`KINDS`], or `None` for a row that only records a failed transfer's id.
fn kind_index(row: &Row) -> Option<usize> {
    let has = |flag| row.transfer.flags.contains(flag);
    match row.kind {
        RowKind::Burnt => None,
        RowKind::Expired => Some(4),
        RowKind::Applied if has(TransferFlags::PENDING) => Some(1),
        RowKind::Applied if has(TransferFlags::POST_PENDING_TRANSFER) => Some(2),
        RowKind::Applied if has(TransferFlags::VOID_PENDING_TRANSFER) => Some(3),
        RowKind::Applied => Some(0),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ledger::{AccountNumber, Amount, Balances, Transfer};

    fn booked_outcome(ledger: u32, amount: u128, flags: TransferFlags) -> Outcome {
        let transfer = Transfer {
            ledger: LedgerId(ledger),
            amount: Amount(amount),
            flags,
            ..Transfer::default()
        };
        let row = Row {
            kind: RowKind::Applied,
            transfer,
            debit: AccountNumber(0),
            credit: AccountNumber(1),
            debit_balances: Balances::default(),
            credit_balances: Balances::default(),
            day_attribute: None,
        };
        Outcome {
            rows: vec![row],
            ..Outcome::default()
        }
    }

    #[test]
    fn transfers_are_counted_by_ledger_and_further_ledgers_together() {
        let metrics = BookingMetrics::default();
        metrics.record_outcomes(
            &[
                booked_outcome(978, 5, TransferFlags::empty()),
                booked_outcome(978, 7, TransferFlags::empty()),
                booked_outcome(978, 9, TransferFlags::PENDING),
            ],
            |_| true,
        );
        for ledger in 1..=200 {
            metrics.record_outcomes(&[booked_outcome(ledger, 1, TransferFlags::empty())], |_| true);
        }
        let mut text = Exposition::default();
        metrics.write_metrics(&mut text);
        let text = text.into_text();
        for line in [
            "shanraq_booked_transfers_total{ledger=\"978\",kind=\"transfer\"} 2",
            "shanraq_booked_amount_total{ledger=\"978\",kind=\"transfer\"} 12",
            "shanraq_booked_amount_total{ledger=\"978\",kind=\"hold\"} 9",
            "shanraq_booked_transfers_total{ledger=\"other\",kind=\"transfer\"} 137",
        ] {
            assert!(text.lines().any(|it| it == line), "{line} is not in:\n{text}");
        }
        assert_eq!(
            text.matches("shanraq_booked_transfers_total{").count(),
            LEDGERS_MAX + 2
        );
    }
}
