//! The naive reference: the ledger model, fed from the node's change feed, plus a list of rows. Every query
//! scans all rows. This code must not be optimized or share code with the index.

use anyhow::{Result, ensure};
use client::{Block, Change, Query};
use ledger::{
    Account, AccountId, ActorId, Balances, Command, CommandBody, Events, Outcome, Row, RowKind, TimestampNs,
    TransferId,
};
use ledger_model::Model;
use std::collections::HashMap;

/// The whole history, according to the model.
#[derive(Default)]
pub struct Reference {
    model: Model,
    rows: Vec<Row>,
    row_index_by_id: HashMap<TransferId, usize>,
    accounts: Vec<Account>,
}

impl Reference {
    /// Applies a block and checks that the node produced the same results.
    pub fn apply_block(&mut self, block: Block) -> Result<()> {
        for entry in block.entries {
            let (body, reported) = match entry.change {
                Change::Epoch => {
                    self.model.advance_time(entry.timestamp);
                    continue;
                }
                Change::Accounts(pairs) => {
                    let (events, results) = pairs.into_iter().unzip();
                    let reported = CommandResults {
                        accounts: results,
                        ..CommandResults::default()
                    };
                    (CommandBody::CreateAccounts(without_metadata(events)), reported)
                }
                Change::Transfers(pairs) => {
                    let (events, results) = pairs.into_iter().unzip();
                    let reported = CommandResults {
                        transfers: results,
                        ..CommandResults::default()
                    };
                    (CommandBody::CreateTransfers(without_metadata(events)), reported)
                }
                Change::Expired(ids) => {
                    let limit = ids.len() as u32;
                    let reported = CommandResults {
                        expired: ids,
                        ..CommandResults::default()
                    };
                    (CommandBody::ExpirePending { limit }, reported)
                }
                Change::Described(description, result) => {
                    let reported = CommandResults {
                        described: Some(result),
                        ..CommandResults::default()
                    };
                    (CommandBody::DescribeLedger(description), reported)
                }
            };
            let command = Command {
                actor: ActorId(0),
                body,
            };
            let outcome = self.model.apply(entry.timestamp, &command);
            ensure!(
                outcome.timestamp == entry.timestamp && reported == CommandResults::from_outcome(&outcome),
                "block {}: the model's results differ from the node's",
                block.height
            );
            self.store_outcome(outcome);
        }
        Ok(())
    }

    fn store_outcome(&mut self, outcome: Outcome) {
        self.accounts.extend(outcome.new_accounts);
        for row in outcome.rows.into_iter().filter(|row| row.kind != RowKind::Burnt) {
            if row.kind == RowKind::Applied {
                self.row_index_by_id.insert(row.transfer.id, self.rows.len());
            }
            self.rows.push(row);
        }
    }

    /// Whether no pending transfer is open, so that the history can no longer change on its own.
    pub fn is_settled(&self) -> bool {
        self.model.open_pending.is_empty()
    }

    /// All history rows, in order.
    pub fn rows(&self) -> &[Row] {
        &self.rows
    }

    /// The stored transfer with this id.
    pub fn transfer(&self, id: TransferId) -> Option<&Row> {
        self.row_index_by_id.get(&id).map(|index| &self.rows[*index])
    }

    /// The current state of every account, in creation order.
    pub fn accounts(&self) -> Vec<Account> {
        let current_state =
            |account: &Account| self.model.account(account.id).expect("the account was created");
        self.accounts.iter().map(current_state).collect()
    }

    /// The ids consumed by rejected transfers.
    pub fn failed_ids(&self) -> impl Iterator<Item = TransferId> {
        self.model.failed_ids.keys().copied()
    }

    /// All matching transfers and expiries in the query's order, without pagination.
    pub fn matching_transfers(&self, query: &Query) -> Vec<&Row> {
        let mut found: Vec<&Row> = self.rows.iter().filter(|row| matches_query(row, query)).collect();
        if !query.oldest_first {
            found.reverse();
        }
        found
    }

    /// All accounts that match.
    pub fn matching_accounts(&self, query: &Query) -> Vec<Account> {
        let mut found = self.accounts();
        found.retain(|account| {
            matches_filter(query.user_data_128, account.user_data_128)
                && matches_filter(query.user_data_64, account.user_data_64)
                && matches_filter(query.user_data_32, account.user_data_32)
                && matches_filter(query.ledger.0, account.ledger.0)
                && matches_filter(query.code.0, account.code.0)
                && is_in_time_range(query, account.timestamp)
        });
        if !query.oldest_first {
            found.reverse();
        }
        found
    }

    /// An account's totals after all events at or before `at`.
    pub fn balance_at(&self, account: AccountId, at: TimestampNs) -> Balances {
        let touches = |row: &&Row| {
            let transfer = &row.transfer;
            transfer.timestamp <= at
                && (transfer.debit_account_id == account || transfer.credit_account_id == account)
        };
        let last = self.rows.iter().rfind(touches);
        last.map_or_else(Balances::default, |row| {
            if row.transfer.debit_account_id == account {
                row.debit_balances
            } else {
                row.credit_balances
            }
        })
    }
}

/// The results of a command, in the form that the change feed reports.
#[derive(Debug, Default, PartialEq, Eq)]
struct CommandResults {
    accounts: Vec<ledger::CreateAccountResult>,
    transfers: Vec<ledger::CreateTransferResult>,
    expired: Vec<TransferId>,
    described: Option<ledger::DescribeLedgerResult>,
}

impl CommandResults {
    fn from_outcome(outcome: &Outcome) -> Self {
        Self {
            accounts: outcome.accounts.iter().map(|reply| reply.result).collect(),
            transfers: outcome.transfers.iter().map(|reply| reply.result).collect(),
            expired: outcome.expired.clone(),
            described: outcome.described,
        }
    }
}

/// The feed omits metadata. The load never reuses an id with different metadata, so no result depends on it.
fn without_metadata<E>(events: Vec<E>) -> Events<E> {
    fixtures::events(events)
}

fn matches_filter<T: PartialEq + Default>(filter: T, value: T) -> bool {
    filter == T::default() || filter == value
}

fn is_in_time_range(query: &Query, timestamp: TimestampNs) -> bool {
    timestamp >= query.timestamp_min && (query.timestamp_max.0 == 0 || timestamp <= query.timestamp_max)
}

fn matches_query(row: &Row, query: &Query) -> bool {
    let transfer = &row.transfer;
    let matches_account = query.of.is_none_or(|sides| {
        sides.debits && transfer.debit_account_id == sides.account
            || sides.credits && transfer.credit_account_id == sides.account
    });
    matches_account
        && matches_filter(query.user_data_128, transfer.user_data_128)
        && matches_filter(query.user_data_64, transfer.user_data_64)
        && matches_filter(query.user_data_32, transfer.user_data_32)
        && matches_filter(query.ledger.0, transfer.ledger.0)
        && matches_filter(query.code.0, transfer.code.0)
        && is_in_time_range(query, transfer.timestamp)
}

#[cfg(test)]
mod tests {
    use super::*;
    use client::{Entry, Sides};
    use ledger::{
        Code, CreateAccountResult, CreateTransferResult, Height, LedgerId, Transfer, TransferFlags,
    };

    use fixtures::account;

    fn transfer(id: u128, amount: u128) -> Transfer {
        Transfer {
            user_data_64: id as u64,
            ..fixtures::transfer(id, amount)
        }
    }

    fn block(height: u64, change: Change) -> Block {
        let timestamp = TimestampNs(height * 1_000);
        Block {
            height: Height(height),
            epoch: 1,
            timestamp,
            previous_hash: [0; 32],
            hash: [0; 32],
            entries: vec![Entry {
                timestamp,
                actor: ActorId(0),
                change,
            }],
        }
    }

    /// Rows at time 2,000 (a transfer of 5), 3,000 (a transfer of 7) and 4,000 (a hold of 2).
    fn reference() -> Reference {
        let mut reference = Reference::default();
        let created = CreateAccountResult::Created;
        let accounts = vec![(account(1), created), (account(2), created)];
        reference
            .apply_block(block(1, Change::Accounts(accounts)))
            .unwrap();
        let pending = Transfer {
            flags: TransferFlags::PENDING,
            ..transfer(12, 2)
        };
        for (height, transfer) in [(2, transfer(10, 5)), (3, transfer(11, 7)), (4, pending)] {
            let change = Change::Transfers(vec![(transfer, CreateTransferResult::Created)]);
            reference.apply_block(block(height, change)).unwrap();
        }
        reference
    }

    fn ids(rows: &[&Row]) -> Vec<u128> {
        rows.iter().map(|row| row.transfer.id.0).collect()
    }

    #[test]
    fn a_result_that_differs_from_the_model_is_reported() {
        let mut reference = reference();
        for (event, result) in [
            (transfer(10, 5), CreateTransferResult::Created),
            (transfer(13, 1), CreateTransferResult::Exists),
        ] {
            let wrong = block(5, Change::Transfers(vec![(event, result)]));
            assert!(reference.apply_block(wrong).is_err());
        }
        let wrong = block(6, Change::Expired(vec![TransferId(12)]));
        assert!(
            reference.apply_block(wrong).is_err(),
            "a hold without a timeout never expires"
        );
    }

    #[test]
    fn every_query_filter_is_applied() {
        let reference = reference();
        let all = Query::default();
        assert_eq!(ids(&reference.matching_transfers(&all)), [12, 11, 10]);
        let oldest_first = Query {
            oldest_first: true,
            timestamp_min: TimestampNs(2_001),
            timestamp_max: TimestampNs(4_000),
            ..Query::default()
        };
        assert_eq!(ids(&reference.matching_transfers(&oldest_first)), [11, 12]);
        let user_data = Query {
            user_data_64: 11,
            ..Query::default()
        };
        assert_eq!(ids(&reference.matching_transfers(&user_data)), [11]);
        for (query, expected_count) in [
            (
                Query {
                    code: Code(2),
                    ..Query::default()
                },
                0,
            ),
            (
                Query {
                    ledger: LedgerId(2),
                    ..Query::default()
                },
                0,
            ),
            (
                Query {
                    user_data_32: 1,
                    ..Query::default()
                },
                0,
            ),
            (
                Query {
                    user_data_128: 1,
                    ..Query::default()
                },
                0,
            ),
            (
                Query {
                    code: Code(1),
                    ..Query::default()
                },
                3,
            ),
        ] {
            assert_eq!(
                reference.matching_transfers(&query).len(),
                expected_count,
                "{query:?}"
            );
        }
        for (account, debits, credits, expected_count) in [
            (1, true, false, 3),
            (1, false, true, 0),
            (2, false, true, 3),
            (2, true, true, 3),
            (3, true, true, 0),
        ] {
            let sides = Sides {
                account: AccountId(account),
                debits,
                credits,
            };
            let query = Query {
                of: Some(sides),
                ..Query::default()
            };
            assert_eq!(
                reference.matching_transfers(&query).len(),
                expected_count,
                "{query:?}"
            );
        }
    }

    #[test]
    fn a_balance_reflects_the_last_event_at_or_before_the_timestamp() {
        let reference = reference();
        let posted = |at| {
            reference
                .balance_at(AccountId(2), TimestampNs(at))
                .credits_posted
                .0
        };
        assert_eq!([1_999, 2_000, 2_999, 3_000, 9_000].map(posted), [0, 5, 5, 12, 12]);
        let debit = reference.balance_at(AccountId(1), TimestampNs(4_000));
        assert_eq!((debit.debits_posted.0, debit.debits_pending.0), (12, 2));
        assert!(!reference.is_settled());
    }
}
