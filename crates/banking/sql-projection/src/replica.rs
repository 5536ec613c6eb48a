//! An in-memory replica of the ledger at the tables' height, to which blocks are applied. This module is pure
//! and must not know SQL or contact a server.
//!
//! Only events recorded as created are applied, with the ledger's own rules, and they must be created again.
//! Failed events change no balance, so the projection needs neither to replay them nor to know every used id.
//! Its whole state is the accounts and the open pending transfers, and both are in the tables.

use crate::ProjectionError;
use crate::error::unexpected_archive_fault;
use journal::{Block, Entry, Results, StepRecord};
use ledger::{
    Account, AccountNumber, ActorId, Command, CommandBody, CreateAccountResult, CreateTransferResult,
    DescribeLedgerResult, EventMetadata, Events, Height, Ledger, LedgerDescription, NoArchive, Outcome,
    TimestampNs, Transfer, TransferFlags,
};
use std::ops::Range;

/// The ledger state as stored in the tables.
#[derive(Debug, Default)]
pub(crate) struct StoredState {
    /// In ascending timestamp order.
    pub(crate) accounts: Vec<Account>,
    /// The open pending transfers, in ascending timestamp order.
    pub(crate) open_pendings: Vec<Transfer>,
    /// In ascending ledger order.
    pub(crate) descriptions: Vec<LedgerDescription>,
    /// The timestamp of the last event.
    pub(crate) last_timestamp: TimestampNs,
    /// The timestamp of the last row of `transfers`.
    pub(crate) last_row_timestamp: TimestampNs,
    /// How many rows `transfers` has.
    pub(crate) transfer_rows: u64,
}

/// The accounts and open holds that follow from the blocks applied so far.
#[derive(Debug, Default)]
pub struct Replica {
    ledger: Ledger,
    outcome: Outcome,
}

impl Replica {
    /// Restores the replica from the tables' state.
    ///
    /// # Errors
    /// [`ProjectionError::InconsistentTables`] if that is not a valid ledger state.
    pub(crate) fn restore(state: &StoredState) -> Result<Self, ProjectionError> {
        let account_numbers: std::collections::HashMap<_, _> = (0_u32..)
            .zip(&state.accounts)
            .map(|(number, account)| (account.id, number))
            .collect();
        let mut bytes = Vec::with_capacity(64 + 152 * state.accounts.len() + 128 * state.open_pendings.len());
        let out = &mut bytes;
        out.extend_from_slice(b"SHLG");
        out.extend_from_slice(&1_u32.to_le_bytes());
        out.extend_from_slice(&state.last_timestamp.0.to_le_bytes());
        out.extend_from_slice(&state.last_row_timestamp.0.to_le_bytes());
        out.extend_from_slice(&state.transfer_rows.to_le_bytes());
        out.extend_from_slice(&(state.accounts.len() as u32).to_le_bytes());
        for account in &state.accounts {
            put_account(out, account);
        }
        out.extend_from_slice(&(state.open_pendings.len() as u64).to_le_bytes());
        for pending in &state.open_pendings {
            put_transfer(out, pending);
            for account in [pending.debit_account_id, pending.credit_account_id] {
                let number = account_numbers
                    .get(&account)
                    .copied()
                    .unwrap_or(AccountNumber::NONE.0);
                out.extend_from_slice(&number.to_le_bytes());
            }
        }
        out.extend_from_slice(&(state.descriptions.len() as u32).to_le_bytes());
        for description in &state.descriptions {
            put_description(out, description);
        }
        Ok(Self {
            ledger: Ledger::restore(out)?,
            outcome: Outcome::default(),
        })
    }

    /// How many accounts there are.
    pub(crate) fn account_count(&self) -> u32 {
        self.ledger.accounts_len()
    }

    /// An account's current state.
    pub(crate) fn account(&self, number: u32) -> &Account {
        self.ledger.account_at(AccountNumber(number))
    }

    /// Applies a block and passes the outcome of each applied part to `on_outcome`.
    ///
    /// # Errors
    /// [`ProjectionError::ReplayDiffers`] and `UnknownRules`. The state is then between two blocks and must
    /// be dropped.
    pub fn apply(
        &mut self,
        block: &Block,
        mut on_outcome: impl FnMut(&Outcome),
    ) -> Result<(), ProjectionError> {
        if !(self.ledger.rules_version()..=ledger::RULES_VERSION).contains(&block.rules_version) {
            return Err(ProjectionError::UnknownRules {
                height: block.height,
                found: block.rules_version,
                supported: ledger::RULES_VERSION,
            });
        }
        self.ledger.follow_rules(block.rules_version);
        for (index, entry) in block.entries.iter().enumerate() {
            let location = (block.height, index);
            if let Results::Shard(record) = &entry.results {
                self.apply_step(location, entry, record, &mut on_outcome)?;
            }
            let Some(command) = entry.command.ledger_command() else {
                continue;
            };
            match (&command.body, &entry.results) {
                (CommandBody::CreateAccounts(events), Results::Accounts(results)) => {
                    let is_created = |index: usize| results[index] == CreateAccountResult::Created;
                    self.apply_created_runs(
                        location,
                        entry,
                        events,
                        is_created,
                        CommandBody::CreateAccounts,
                        &mut on_outcome,
                    )?;
                }
                (CommandBody::CreateTransfers(events), Results::Transfers(results)) => {
                    let is_created = |index: usize| results[index] == CreateTransferResult::Created;
                    self.apply_created_runs(
                        location,
                        entry,
                        events,
                        is_created,
                        CommandBody::CreateTransfers,
                        &mut on_outcome,
                    )?;
                }
                (CommandBody::ApplyScheduled(events), Results::Transfers(results)) => {
                    let is_created = |index: usize| results[index] == CreateTransferResult::Created;
                    self.apply_created_runs(
                        location,
                        entry,
                        events,
                        is_created,
                        CommandBody::ApplyScheduled,
                        &mut on_outcome,
                    )?;
                }
                (CommandBody::CancelScheduled(_), Results::Cancelled(_)) => {}
                (CommandBody::ExpirePending { .. }, Results::Expired(ids)) => {
                    // The replica does not know which holds wait for a replay, so it follows the recorded ids.
                    self.ledger.expire_holds(entry.timestamp, ids, &mut self.outcome);
                    if self.outcome.expired != *ids {
                        return replay_differs(location, "different pending transfers expired");
                    }
                    on_outcome(&self.outcome);
                }
                (CommandBody::DescribeLedger(_), Results::Described(result)) => {
                    if *result == DescribeLedgerResult::Described {
                        self.apply_command(location, entry.timestamp, command)?;
                        if self.outcome.described != Some(*result) {
                            return replay_differs(location, "the ledger description was rejected");
                        }
                        on_outcome(&self.outcome);
                    }
                }
                _ => return replay_differs(location, "the results do not match the entry's command"),
            }
        }
        // Used ids are never looked up here. A scheduled transfer has moved no money and is repeated in full
        // when it is applied; it was replayed only because a linked chain may end with it.
        self.ledger.forget_archived(self.ledger.rows());
        self.ledger.forget_scheduled();
        Ok(())
    }

    /// Repeats what a step of the cross-shard protocol wrote: each account and each chain at its recorded time.
    fn apply_step(
        &mut self,
        location: (Height, usize),
        entry: &Entry,
        record: &StepRecord,
        on_outcome: &mut impl FnMut(&Outcome),
    ) -> Result<(), ProjectionError> {
        let (actor, timestamp) = (ActorId(0), TimestampNs(0));
        let accounts = record.accounts.iter().map(|it| {
            let events = without_metadata(vec![Account { timestamp, ..*it }]);
            (it.timestamp, 1, CommandBody::CreateAccounts(events))
        });
        let chains = record
            .transfers
            .split_inclusive(|it| !it.flags.contains(TransferFlags::LINKED));
        let chains = chains.map(|chain| {
            let mut events = without_metadata(chain.iter().map(|it| Transfer { timestamp, ..*it }).collect());
            events.rewrite_days(|_, it| record.days.add_to(it.transfer));
            (
                chain[0].timestamp,
                chain.len(),
                CommandBody::CreateTransfers(events),
            )
        });
        let mut commands: Vec<_> = accounts.chain(chains).collect();
        commands.sort_by_key(|(timestamp, ..)| *timestamp);
        for (timestamp, event_count, body) in commands {
            self.apply_created(location, timestamp, &Command { actor, body }, event_count)?;
            on_outcome(&self.outcome);
        }
        if let Some(body) = entry
            .command
            .replicated_description()
            .map(CommandBody::DescribeLedger)
        {
            self.apply_command(location, entry.timestamp, &Command { actor, body })?;
            on_outcome(&self.outcome);
        }
        Ok(())
    }

    /// Applies the created events of a request: the whole command if all were created, otherwise each run of
    /// consecutive created events. A linked chain is created atomically, so it always lies within one run.
    fn apply_created_runs<E: Copy>(
        &mut self,
        location: (Height, usize),
        entry: &Entry,
        events: &Events<E>,
        is_created: impl Fn(usize) -> bool,
        make_body: fn(Events<E>) -> CommandBody,
        on_outcome: &mut impl FnMut(&Outcome),
    ) -> Result<(), ProjectionError> {
        let event_count = events.events.len();
        if entry.results.event_count() != event_count {
            return replay_differs(location, "a result is missing");
        }
        let mut index = 0;
        while index < event_count {
            let run_start = index;
            while index < event_count && is_created(index) {
                index += 1;
            }
            if let (Some(command), true) = (
                entry.command.ledger_command(),
                (run_start, index) == (0, event_count),
            ) {
                self.apply_created(location, entry.timestamp, command, event_count)?;
                on_outcome(&self.outcome);
            } else if run_start < index {
                let run_command = Command {
                    actor: entry.command.actor(),
                    body: make_body(part_of(events, run_start..index)),
                };
                let first_timestamp = TimestampNs(entry.timestamp.0 + run_start as u64);
                self.apply_created(location, first_timestamp, &run_command, index - run_start)?;
                on_outcome(&self.outcome);
            }
            index += 1;
        }
        Ok(())
    }

    /// Applies a command all of whose events were created.
    fn apply_created(
        &mut self,
        location: (Height, usize),
        timestamp: TimestampNs,
        command: &Command,
        event_count: usize,
    ) -> Result<(), ProjectionError> {
        // A hold that waited for a replay is resolved after its timeout.
        let ends_at = TimestampNs(timestamp.0 + event_count as u64);
        let late = match &command.body {
            CommandBody::CreateTransfers(it)
                if self.ledger.next_expiry().is_some_and(|due| due <= ends_at) =>
            {
                &it.events[..]
            }
            _ => &[],
        };
        late.iter()
            .for_each(|it| self.ledger.suspend_timer(it.pending_id));
        self.apply_command(location, timestamp, command)?;
        late.iter().for_each(|it| self.ledger.resume_timer(it.pending_id));
        let Outcome {
            accounts, transfers, ..
        } = &self.outcome;
        let rejected = accounts
            .iter()
            .map(|reply| (reply.result == CreateAccountResult::Created, reply.result.name()))
            .chain(
                transfers
                    .iter()
                    .map(|reply| (reply.result == CreateTransferResult::Created, reply.result.name())),
            )
            .find(|(is_created, _)| !is_created);
        match rejected {
            Some((_, name)) => replay_differs(
                location,
                &format!("recorded as created, but replay returned {name}"),
            ),
            None if accounts.len() + transfers.len() != event_count => {
                replay_differs(location, "a result is missing")
            }
            None => Ok(()),
        }
    }

    fn apply_command(
        &mut self,
        location: (Height, usize),
        timestamp: TimestampNs,
        command: &Command,
    ) -> Result<(), ProjectionError> {
        // The tables do not hold the overdraft limits, which the writer has enforced.
        let has_overdrafts = self.ledger.rules_version() >= ledger::OVERDRAFTS_SINCE;
        let mut guard =
            ledger::OverdraftsOnly(|_| ledger::Amount(if has_overdrafts { u128::MAX } else { 0 }));
        self.ledger
            .apply_guarded(&NoArchive, &mut guard, timestamp, command, &mut self.outcome)
            .map_err(|error| unexpected_archive_fault(location.0, location.1, &error))?;
        if self.outcome.timestamp != timestamp {
            return replay_differs(location, "replay produced a different timestamp");
        }
        Ok(())
    }

    /// The ledger descriptions, in ascending id order.
    pub(crate) fn descriptions(&self) -> impl Iterator<Item = &LedgerDescription> {
        self.ledger.descriptions()
    }
}

/// A part of a request. Its metadata holds the accounting days.
fn part_of<E: Copy>(request: &Events<E>, indexes: Range<usize>) -> Events<E> {
    let position = |index: usize| request.metadata.partition_point(|it| (it.index as usize) < index);
    let metadata = request.metadata[position(indexes.start)..position(indexes.end)].iter();
    let metadata = metadata.map(|it| EventMetadata {
        index: it.index - indexes.start as u32,
        sealed: it.sealed.clone(),
    });
    Events {
        metadata: metadata.collect(),
        events: request.events[indexes].to_vec(),
    }
}

fn without_metadata<E>(events: Vec<E>) -> Events<E> {
    Events {
        events,
        metadata: Vec::new(),
    }
}

fn replay_differs<T>((height, entry): (Height, usize), detail: &str) -> Result<T, ProjectionError> {
    Err(ProjectionError::ReplayDiffers {
        height,
        entry,
        detail: detail.to_owned(),
    })
}

// These write the format of `ledger::Snapshot`, which validates it on restore.

fn put_account(out: &mut Vec<u8>, account: &Account) {
    let balances = &account.balances;
    for value in [
        account.id.0,
        balances.debits_pending.0,
        balances.debits_posted.0,
        balances.credits_pending.0,
        balances.credits_posted.0,
        account.user_data_128,
    ] {
        out.extend_from_slice(&value.to_le_bytes());
    }
    out.extend_from_slice(&account.user_data_64.to_le_bytes());
    out.extend_from_slice(&account.user_data_32.to_le_bytes());
    out.extend_from_slice(&account.ledger.0.to_le_bytes());
    out.extend_from_slice(&account.code.0.to_le_bytes());
    out.extend_from_slice(&account.flags.bits().to_le_bytes());
    out.extend_from_slice(&account.timestamp.0.to_le_bytes());
    // The created-closed and metadata flags. They matter only for comparing retries, which are never applied
    // here.
    out.extend_from_slice(&[0, 0]);
}

fn put_transfer(out: &mut Vec<u8>, transfer: &Transfer) {
    for value in [
        transfer.id.0,
        transfer.debit_account_id.0,
        transfer.credit_account_id.0,
        transfer.amount.0,
        transfer.user_data_128,
    ] {
        out.extend_from_slice(&value.to_le_bytes());
    }
    out.extend_from_slice(&transfer.user_data_64.to_le_bytes());
    out.extend_from_slice(&transfer.user_data_32.to_le_bytes());
    out.extend_from_slice(&transfer.timeout.to_le_bytes());
    out.extend_from_slice(&transfer.ledger.0.to_le_bytes());
    out.extend_from_slice(&transfer.code.0.to_le_bytes());
    out.extend_from_slice(&transfer.flags.bits().to_le_bytes());
    out.extend_from_slice(&transfer.timestamp.0.to_le_bytes());
}

fn put_description(out: &mut Vec<u8>, description: &LedgerDescription) {
    out.extend_from_slice(&description.ledger.0.to_le_bytes());
    // The rules limit both strings to far fewer than 256 bytes.
    out.extend_from_slice(&[
        description.scale,
        description.name.len() as u8,
        description.currency.len() as u8,
    ]);
    out.extend_from_slice(description.name.as_bytes());
    out.extend_from_slice(description.currency.as_bytes());
}
