//! The oracle: a naive model fed with the durable blocks. It also keeps every version of every account and
//! row, so that responses can be checked against any height.

use crate::{Violation, ensure};
use journal::{Block, Command, Entry, Results};
use ledger::{
    Account, AccountId, AccountNumber, AccountReply, CancelTransferResult, CommandBody, DescribeLedgerResult,
    EncryptedMetadata, Height, Outcome, Row, TimestampNs, TransferReply,
};
use ledger_model::{ControlGenerator, Model, OrderWorkload, Submission};
use std::collections::BTreeMap;

/// A point between two commands, as the number of commands applied.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct CommandIndex(pub u64);

/// The reply that a request must receive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ExpectedReply {
    /// The reply to `CreateAccounts`.
    Accounts(Vec<AccountReply>),
    /// The reply to `CreateTransfers`.
    Transfers(Vec<TransferReply>),
    /// The reply to `DescribeLedger`.
    Described(DescribeLedgerResult),
    /// The reply to `CancelScheduled`.
    Cancelled(Vec<CancelTransferResult>),
}

impl ExpectedReply {
    /// The number of transfers that a limit or a freeze refused.
    pub fn refused_by_controls(&self) -> u64 {
        match self {
            Self::Transfers(replies) => replies.iter().filter(|it| it.is_refused_by_control()).count() as u64,
            _ => 0,
        }
    }

    /// The number of events that the reply covers.
    pub fn events(&self) -> u64 {
        match self {
            Self::Accounts(replies) => replies.len() as u64,
            Self::Transfers(replies) => replies.len() as u64,
            Self::Described(_) => 1,
            Self::Cancelled(results) => results.len() as u64,
        }
    }
}

/// The oracle's summary of a block.
#[derive(Clone, Copy, Debug)]
pub struct BlockSummary {
    pub hash: [u8; 32],
    /// The next row number after the block.
    pub row_count: u64,
    /// The next account number after the block.
    pub account_count: u32,
    /// The timestamp of the last event.
    pub timestamp: TimestampNs,
    /// The point after the block's last command.
    pub end_index: CommandIndex,
}

/// The full history of an account.
pub struct AccountHistory {
    pub id: AccountId,
    /// The metadata as submitted.
    pub metadata: Option<EncryptedMetadata>,
    /// The account's state after each command that changed it.
    versions: Vec<(CommandIndex, Account)>,
}

#[derive(Default)]
pub struct Oracle {
    /// The state after the last block.
    pub model: Model,
    /// Indexed by height, starting at 1.
    blocks: Vec<BlockSummary>,
    /// Every row of history.
    pub rows: Vec<(Row, Option<EncryptedMetadata>)>,
    /// Indexed by account number.
    pub accounts: Vec<AccountHistory>,
    /// Where each request was applied and its expected reply, keyed by the actor id that identifies the
    /// request.
    pub applied: BTreeMap<u128, (CommandIndex, ExpectedReply)>,
    /// The commands that clients sent and that may therefore appear in a block, keyed by actor id.
    pub sent: BTreeMap<u128, CommandBody>,
    control_changes: Option<ControlGenerator>,
    /// The clients' workload and its checker, if they work on orders.
    pub orders: Option<OrderWorkload>,
    /// What the clients have sent of that workload, keyed by actor id.
    pub submissions: BTreeMap<u128, Submission>,
}

impl Oracle {
    /// Creates the oracle of an empty ledger. With a seed, it also draws changes to limits, freezes and periods.
    pub fn new(controls_seed: Option<u64>) -> Self {
        let mut oracle = Self {
            control_changes: controls_seed.map(ControlGenerator::new),
            ..Self::default()
        };
        oracle.model.supports_scheduling = true;
        oracle.model.keeps_acceptance_order = true;
        oracle.model.controls.counts_payments = true;
        oracle
    }

    /// Creates the oracle of an empty ledger whose clients capture, adjust and refund orders.
    pub fn with_orders(seed: u64) -> Self {
        Self {
            orders: Some(OrderWorkload::new(seed)),
            ..Self::new(None)
        }
    }

    /// Sometimes returns a request that changes a limit, a freeze or a period. No client waits for its reply.
    pub fn control_request(&mut self) -> Option<node::Request> {
        let changes = self.control_changes.as_mut()?;
        let command = controls_state::Command::new(0, changes.next_change(&self.model)?);
        Some(node::Request {
            actor: ledger::ActorId(0),
            body: node::RequestBody::Controls(Box::new(command)),
            deadline: None,
        })
    }

    /// The height of the last block.
    pub fn head(&self) -> Height {
        Height(self.blocks.len() as u64)
    }

    /// The point after the last command of the last block.
    pub fn head_index(&self) -> CommandIndex {
        self.block_summary(self.head()).end_index
    }

    /// The summary of a block; for height 0, that of the empty ledger.
    pub fn block_summary(&self, height: Height) -> BlockSummary {
        match height.0.checked_sub(1) {
            None => BlockSummary {
                hash: [0; 32],
                row_count: 0,
                account_count: 0,
                timestamp: TimestampNs(0),
                end_index: CommandIndex(0),
            },
            Some(index) => self.blocks[index as usize],
        }
    }

    /// An account's state at the given point.
    pub fn account_at(&self, id: AccountId, point: CommandIndex) -> Option<(AccountNumber, Account)> {
        let number = self.model.accounts.get(&id)?.number;
        self.account_by_number_at(number, point)
            .map(|account| (number, account))
    }

    /// Like [`Self::account_at`], by account number.
    pub fn account_by_number_at(&self, number: AccountNumber, point: CommandIndex) -> Option<Account> {
        let history = self.accounts.get(number.0 as usize)?;
        let version = history.versions.iter().rev().find(|(at, _)| *at <= point);
        version.map(|(_, account)| *account)
    }

    /// Applies the next durable block to the model, which must reproduce the recorded results.
    pub fn apply_block(&mut self, block: &Block) -> Result<(), Violation> {
        let height = block.height;
        ensure!(
            height.0 == self.head().0 + 1,
            "block {height} follows block {}",
            self.head()
        );
        ensure!(
            block.previous_hash.0 == self.block_summary(self.head()).hash,
            "block {height} does not link to the previous block"
        );
        ensure!(
            block.rules_version >= ledger::RULES_FLOOR,
            "block {height} was written under rules below the floor"
        );
        let mut command_index = self.head_index();
        for (index, entry) in block.entries.iter().enumerate() {
            self.check_sender(height, index, entry)?;
            let outcome = match &entry.command {
                Command::BeginEpoch => self.model.advance_time(entry.timestamp),
                Command::Ledger(command) => self.model.apply(entry.timestamp, command),
                Command::Refund(command) if self.is_refund(command.actor.0) => {
                    self.model.apply(entry.timestamp, command)
                }
                Command::Controls(command) => {
                    self.model.controls.apply(&command.action);
                    self.model.advance_time(entry.timestamp)
                }
                Command::Access(_)
                | Command::Refund(_)
                | Command::Documents(_)
                | Command::Shard(_)
                | Command::Replayed(_) => {
                    return Err(Violation(format!(
                        "block {height}, entry {index}: a kind of command that no client sent"
                    )));
                }
            };
            ensure!(
                outcome.timestamp == entry.timestamp,
                "block {height}, entry {index}: recorded timestamp {}, but the model has {}",
                entry.timestamp,
                outcome.timestamp
            );
            ensure!(
                results_match(&entry.results, &outcome),
                "block {height}, entry {index}: recorded {:?}, but the model has {outcome:?} for {:?}",
                entry.results,
                entry.command
            );
            self.check_orders(&entry.command, &outcome)
                .map_err(|problem| Violation(format!("block {height}, entry {index}: {problem}")))?;
            command_index.0 += 1;
            self.record_outcome(command_index, &entry.command, outcome);
        }
        self.blocks.push(BlockSummary {
            hash: block.hash.0,
            row_count: self.model.row_count,
            account_count: self.accounts.len() as u32,
            timestamp: self.model.last_timestamp,
            end_index: command_index,
        });
        Ok(())
    }

    fn is_refund(&self, actor: u128) -> bool {
        self.submissions.get(&actor).is_some_and(|it| it.is_refund)
    }

    fn check_orders(&mut self, command: &Command, outcome: &Outcome) -> Result<(), String> {
        let Some(orders) = &mut self.orders else {
            return Ok(());
        };
        orders.observe(self.submissions.get(&command.actor().0), outcome)?;
        orders.check_balances(|id| self.model.accounts[&id].balances)
    }

    fn check_sender(&self, height: Height, index: usize, entry: &Entry) -> Result<(), Violation> {
        let actor = entry.command.actor().0;
        match entry.command.ledger_body() {
            None => ensure!(
                index == 0 || matches!(entry.command, Command::Controls(_)),
                "block {height}, entry {index}: a term begins in the middle of a block"
            ),
            Some(CommandBody::ApplyScheduled(events)) => {
                let due = self.model.due_transfers(entry.timestamp, events.events.len());
                ensure!(
                    actor == 0 && due == *events,
                    "block {height}, entry {index}: {events:?} were applied, but {due:?} are due"
                );
            }
            Some(CommandBody::ExpirePending { .. }) => {
                ensure!(
                    actor == 0,
                    "block {height}, entry {index}: a client released holds"
                );
            }
            Some(body) => {
                ensure!(
                    self.sent.get(&actor) == Some(body),
                    "block {height}, entry {index}: request {actor} does not match what a client sent"
                );
                ensure!(
                    !self.applied.contains_key(&actor),
                    "block {height}, entry {index}: request {actor} was applied twice"
                );
            }
        }
        Ok(())
    }

    fn record_outcome(&mut self, command_index: CommandIndex, command: &Command, outcome: Outcome) {
        let metadata_at = |entries: &[(u32, EncryptedMetadata)], index: usize| {
            let found = entries.iter().find(|(at, _)| *at as usize == index);
            found.map(|(_, encrypted)| encrypted.clone())
        };
        for (index, row) in outcome.rows.iter().enumerate() {
            self.rows.push((*row, metadata_at(&outcome.row_metadata, index)));
        }
        for (index, account) in outcome.new_accounts.iter().enumerate() {
            self.accounts.push(AccountHistory {
                id: account.id,
                metadata: metadata_at(&outcome.account_metadata, index),
                versions: Vec::new(),
            });
        }
        for history in &mut self.accounts {
            let account = self
                .model
                .account(history.id)
                .expect("every numbered account exists");
            if history.versions.last().is_none_or(|(_, last)| *last != account) {
                history.versions.push((command_index, account));
            }
        }
        let reply = match command.ledger_body() {
            Some(CommandBody::CreateAccounts(_)) => ExpectedReply::Accounts(outcome.accounts),
            Some(CommandBody::CreateTransfers(_)) => ExpectedReply::Transfers(outcome.transfers),
            Some(CommandBody::CancelScheduled(_)) => ExpectedReply::Cancelled(outcome.cancelled),
            Some(CommandBody::DescribeLedger(_)) => {
                ExpectedReply::Described(outcome.described.expect("`DescribeLedger` always has a result"))
            }
            Some(CommandBody::ExpirePending { .. } | CommandBody::ApplyScheduled(_)) | None => return,
        };
        self.applied.insert(command.actor().0, (command_index, reply));
    }
}

fn results_match(recorded: &Results, outcome: &Outcome) -> bool {
    match recorded {
        Results::None => true,
        Results::Accounts(codes) => codes
            .iter()
            .copied()
            .eq(outcome.accounts.iter().map(|reply| reply.result)),
        Results::Transfers(codes) => codes
            .iter()
            .copied()
            .eq(outcome.transfers.iter().map(|reply| reply.result)),
        Results::Expired(ids) => *ids == outcome.expired,
        Results::Described(result) => outcome.described == Some(*result),
        Results::Cancelled(results) => *results == outcome.cancelled,
        Results::Access(_) | Results::Documents(_) | Results::Shard(_) => false,
    }
}
