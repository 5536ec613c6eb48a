//! Checks continuously that debits equal credits, and that every balance equals the sum of its entries.
//!
//! The check keeps its own balances. It starts from the ledger as the process found it, adds each later row of
//! history, and compares the result with the ledger once a minute. `shanraq verify` covers the time before the start.

use crate::{ComplianceError, Service, compute, oldest_first};
use history::Filter;
use ledger::{AccountNumber, Row, RowNumber, Snapshot};
use node::{ShadowBalances, SystemClock};
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

const INTERVAL: Duration = Duration::from_secs(60);
/// After each page of history the check pauses this many times as long, so it takes at most 4 % of a core.
const PAUSE_FACTOR: u32 = 24;

/// The independent balances as of a row of history.
pub(crate) struct Checker {
    shadow: ShadowBalances,
    next_row: RowNumber,
    checked_at: Instant,
    /// The first difference. The balances mean nothing after it.
    difference: Option<String>,
}

impl Checker {
    fn starting_at(snapshot: &Snapshot) -> Self {
        Self {
            shadow: ShadowBalances::from_snapshot(snapshot),
            next_row: snapshot.rows(),
            checked_at: Instant::now(),
            difference: None,
        }
    }

    /// Applies the rows below `end`, and advances to `end` if the page reaches it or is empty.
    fn apply(&mut self, rows: &[(RowNumber, Row)], end: RowNumber) {
        for (number, row) in rows.iter().take_while(|(number, _)| *number < end) {
            let difference = self.shadow.apply_row(row).err();
            // The text of the difference names a transfer, which must not appear in the log.
            self.note(
                difference.map(|_| format!("the totals in row {} are not the sum of the entries", number.0)),
            );
        }
        self.next_row = rows
            .last()
            .map_or(end, |(last, _)| end.min(RowNumber(last.0 + 1)));
    }

    fn compare(&mut self, snapshot: &Snapshot) {
        let differs = |(number, account): &(u32, &ledger::Account)| {
            self.shadow.balances(AccountNumber(*number)) != Some(&account.balances)
        };
        let first = (0..).zip(snapshot.accounts()).find(differs);
        self.note(first.map(|(number, _)| format!("account number {number} is not the sum of its entries")));
    }

    fn note(&mut self, difference: Option<String>) {
        self.difference = self.difference.take().or(difference);
    }
}

impl Service {
    pub(crate) async fn check_integrity(&self, slot: &mut Option<Checker>) -> Result<(), ComplianceError> {
        if slot.as_ref().is_some_and(|it| it.checked_at.elapsed() < INTERVAL) {
            return Ok(());
        }
        let (started_at, view) = (SystemClock::wall_clock_now().0, self.node.ledger_view().await?);
        let (snapshot, end) = (view.snapshot.clone(), view.snapshot.rows());
        if let Some(checker) = slot {
            checker.shadow.grow_to(snapshot.accounts_len());
        }
        while let Some(next_row) = slot
            .as_ref()
            .map(|it| it.next_row)
            .filter(|next_row| *next_row < end)
        {
            let started = Instant::now();
            let after = next_row.0.checked_sub(1).map(RowNumber);
            let rows = self
                .node
                .rows(Filter {
                    after,
                    ..oldest_first()
                })
                .await?;
            let checker = slot.take();
            *slot = compute(move || checker.map(|mut it| (it.apply(&rows, end), it).1)).await?;
            tokio::time::sleep((started.elapsed() * PAUSE_FACTOR).min(INTERVAL)).await;
        }
        let checker = slot.take();
        let (mut checker, unbalanced) = compute(move || {
            let mut checker = checker.unwrap_or_else(|| Checker::starting_at(&snapshot));
            checker.compare(&snapshot);
            (checker, view.check_balances().unbalanced)
        })
        .await?;
        let differences = [
            (!unbalanced.is_empty())
                .then(|| format!("debits differ from credits in the ledgers {unbalanced:?}")),
            checker.difference.clone(),
        ];
        for (is_violated, difference) in self.metrics.violations.iter().zip(differences) {
            if let Some(difference) = difference.filter(|_| !is_violated.swap(true, Ordering::Relaxed)) {
                tracing::error!(
                    code = "CMP-0004",
                    difference,
                    "the books are inconsistent; run `shanraq verify`"
                );
            }
        }
        self.metrics.checked_until_ns.store(started_at, Ordering::Relaxed);
        checker.checked_at = Instant::now();
        *slot = Some(checker);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ledger::*;

    fn apply(ledger: &mut Ledger, body: CommandBody) -> Vec<(RowNumber, Row)> {
        let (command, mut outcome) = (
            Command {
                actor: ActorId(0),
                body,
            },
            Outcome::default(),
        );
        ledger
            .apply(&NoArchive, TimestampNs(1), &command, &mut outcome)
            .unwrap();
        (outcome.first_row.0..).map(RowNumber).zip(outcome.rows).collect()
    }

    fn transfer(id: u128, amount: u128, flags: TransferFlags, pending_id: u128) -> CommandBody {
        let events = vec![Transfer {
            id: TransferId(id),
            debit_account_id: AccountId(1),
            credit_account_id: AccountId(2),
            amount: Amount(amount),
            pending_id: TransferId(pending_id),
            ledger: LedgerId(1),
            code: Code(1),
            flags,
            ..Transfer::default()
        }];
        CommandBody::CreateTransfers(Events {
            events,
            metadata: Vec::new(),
        })
    }

    /// Starts the check while a hold is open, posts the hold, books once more, and lets `damage` edit those rows.
    fn difference_after(damage: impl FnOnce(&mut Vec<(RowNumber, Row)>)) -> Option<String> {
        let mut ledger = Ledger::new();
        let account = |id| Account {
            id: AccountId(id),
            ledger: LedgerId(1),
            code: Code(1),
            ..Account::default()
        };
        let events = vec![account(1), account(2)];
        apply(
            &mut ledger,
            CommandBody::CreateAccounts(Events {
                events,
                metadata: Vec::new(),
            }),
        );
        apply(&mut ledger, transfer(1, 10, TransferFlags::PENDING, 0));
        let mut checker = Checker::starting_at(&ledger.snapshot());
        let mut rows = apply(
            &mut ledger,
            transfer(2, 4, TransferFlags::POST_PENDING_TRANSFER, 1),
        );
        rows.extend(apply(&mut ledger, transfer(3, 7, TransferFlags::empty(), 0)));
        damage(&mut rows);
        checker.apply(&rows, ledger.rows());
        checker.compare(&ledger.snapshot());
        checker.difference
    }

    #[test]
    fn a_changed_or_missing_entry_is_found_and_intact_books_pass() {
        assert_eq!(difference_after(|_| ()), None);
        assert!(difference_after(|rows| rows[0].1.transfer.amount = Amount(5)).is_some());
        assert!(difference_after(|rows| rows.truncate(1)).is_some());
    }
}
