//! Independent balances that start at any row of history.
//!
//! An account's opening totals are adopted when the checker first meets it: from its previous entry if a row names it,
//! and otherwise from the ledger.

use crate::oldest_first;
use history::{Filter, HistoryError, Reader};
use ledger::{AccountNumber, LedgerId, Row, RowNumber, TimestampNs};
use node::{AccountRange, ShadowBalances};

#[derive(Default)]
pub(super) struct Checker {
    shadow: ShadowBalances,
    /// For each account, whether `shadow` has its totals.
    is_adopted: Vec<bool>,
    /// The ledger of each account that was compared.
    ledgers: Vec<LedgerId>,
    first_row: RowNumber,
    pub next_row: RowNumber,
    /// The first difference. The balances mean nothing after it.
    pub difference: Option<String>,
}

impl Checker {
    pub fn starting_at(first_row: RowNumber) -> Self {
        Self {
            first_row,
            next_row: first_row,
            ..Self::default()
        }
    }

    /// Applies one page of the rows that `range` includes. If none is left, compares its accounts and returns true.
    pub fn advance(&mut self, history: &Reader, range: &AccountRange) -> Result<bool, HistoryError> {
        self.shadow.grow_to(range.account_count);
        self.is_adopted.resize(range.account_count as usize, false);
        self.ledgers.resize(range.account_count as usize, LedgerId(0));
        if self.next_row < range.next_row {
            self.apply_page(history, range.next_row)?;
        }
        let has_caught_up = self.next_row >= range.next_row;
        if has_caught_up {
            self.compare(range);
        }
        Ok(has_caught_up)
    }

    /// The ledgers whose debits differ from their credits. Every account must have been compared.
    pub fn unbalanced_ledgers(&self) -> Vec<LedgerId> {
        self.shadow.unbalanced_ledgers(&self.ledgers)
    }

    fn apply_page(&mut self, history: &Reader, end: RowNumber) -> Result<(), HistoryError> {
        let filter = Filter {
            after: self.next_row.0.checked_sub(1).map(RowNumber),
            limit: (end.0 - self.next_row.0).min(u64::from(oldest_first().limit)) as u32,
            ..oldest_first()
        };
        let rows = history.query_transfers(&filter)?.items;
        for stored in rows.iter().take_while(|stored| stored.number < end) {
            self.adopt_for(history, &stored.row)?;
            // The text of the error names a transfer, which must not appear in the log.
            if self.shadow.apply_row(&stored.row).is_err() {
                let number = stored.number.0;
                self.note(format!(
                    "the totals in row {number} are not the sum of the entries"
                ));
            }
        }
        self.next_row = rows
            .last()
            .map_or(end, |last| end.min(RowNumber(last.number.0 + 1)));
        Ok(())
    }

    /// Looks up what a row needs from the time before the first row.
    fn adopt_for(&mut self, history: &Reader, row: &Row) -> Result<(), HistoryError> {
        let before = TimestampNs(row.transfer.timestamp.0.saturating_sub(1));
        for account in [row.debit, row.credit] {
            if self.is_adopted.get(account.0 as usize) == Some(&false) {
                let (.., balances) = history.balance_at(account, before)?.unwrap_or_default();
                self.shadow.adopt_balances(account, balances);
                self.is_adopted[account.0 as usize] = true;
            }
        }
        let hold_id = row.transfer.pending_id;
        if hold_id.0 != 0
            && !self.shadow.has_hold(hold_id)
            && let Some(hold) = history.find_row_by_id(hold_id)?
            && hold.number < self.first_row
        {
            self.shadow.adopt_hold(hold_id, hold.row.transfer.amount);
        }
        Ok(())
    }

    fn compare(&mut self, range: &AccountRange) {
        for (number, account) in (range.first..).zip(&range.accounts) {
            self.ledgers[number as usize] = account.ledger;
            if !std::mem::replace(&mut self.is_adopted[number as usize], true) {
                self.shadow
                    .adopt_balances(AccountNumber(number), account.balances);
            } else if self.shadow.balances(AccountNumber(number)) != Some(&account.balances) {
                self.note(format!("account number {number} is not the sum of its entries"));
            }
        }
    }

    fn note(&mut self, difference: String) {
        self.difference.get_or_insert(difference);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use faulty_storage::FaultyStorage;
    use ledger::*;
    use std::path::Path;
    use std::sync::Arc;
    use storage::{DataKey, KeyId, KeyRing};

    fn apply(ledger: &mut Ledger, body: CommandBody) -> Outcome {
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
        outcome
    }

    fn transfer(id: u128, amount: u128, flags: TransferFlags, pending_id: u128) -> CommandBody {
        let events = vec![Transfer {
            pending_id: TransferId(pending_id),
            flags,
            ..fixtures::transfer(id, amount)
        }];
        CommandBody::CreateTransfers(fixtures::events(events))
    }

    /// Books a hold, its post and a transfer, lets `damage` edit the history, and checks it from `first_row`.
    fn difference_after(first_row: u64, damage: impl FnOnce(&mut Vec<Outcome>)) -> Option<String> {
        let mut ledger = Ledger::new();
        let account = fixtures::account;
        let events = vec![account(1), account(2)];
        let commands = [
            CommandBody::CreateAccounts(fixtures::events(events)),
            transfer(1, 10, TransferFlags::PENDING, 0),
            transfer(2, 4, TransferFlags::POST_PENDING_TRANSFER, 1),
            transfer(3, 7, TransferFlags::empty(), 0),
        ];
        let mut outcomes = Vec::from(commands.map(|body| apply(&mut ledger, body)));
        damage(&mut outcomes);
        let keys = KeyRing::new(DataKey::new(KeyId(1), [7; 32]));
        let disk = Arc::new(FaultyStorage::new(1));
        let (mut writer, reader) =
            history::Writer::open(disk, Path::new("/history"), &keys, history::Options::default()).unwrap();
        for outcome in &outcomes {
            writer.append(outcome).unwrap();
        }
        writer.commit(Height(1), [1; 32]).unwrap();
        let mut checker = Checker::starting_at(RowNumber(first_row));
        for first in 0..2 {
            let range = AccountRange::of(&ledger, first, 1);
            while !checker.advance(&reader, &range).unwrap() {}
        }
        assert!(checker.difference.is_some() || checker.unbalanced_ledgers().is_empty());
        checker.difference
    }

    #[test]
    fn a_changed_or_missing_entry_is_found_and_intact_books_pass_from_any_row() {
        for first_row in 0..=3 {
            assert_eq!(difference_after(first_row, |_| ()), None);
        }
        assert!(difference_after(1, |outcomes| outcomes[2].rows[0].transfer.amount = Amount(5)).is_some());
        assert!(difference_after(1, |outcomes| outcomes.truncate(3)).is_some());
    }
}
