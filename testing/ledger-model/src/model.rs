//! The reference model: requests, chains, accounts, expiry and descriptions. Transfer rules are in
//! `transfer_rules`.
//!
//! A chain is rolled back by restoring a full copy of the state. Whether an account is closed is computed by
//! scanning all open pending transfers.

use crate::ModelControls;
use ledger::{
    Account, AccountFlags, AccountId, AccountNumber, AccountReply, ActorId, Balances, CancelTransferResult,
    Command, CommandBody, Control, CreateAccountResult, CreateTransferResult, DescribeLedgerResult,
    EncryptedMetadata, EventMetadata, Events, LedgerDescription, LedgerId, Outcome, Row, RowKind, RowNumber,
    ScheduledTransfer, TimestampNs, Transfer, TransferFlags, TransferId, TransferReply,
};
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// The status of a pending transfer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PendingStatus {
    /// Not yet resolved.
    Open,
    Posted,
    Voided,
    /// Released after its timeout.
    Expired,
}

/// An account in the model.
#[derive(Clone, Debug)]
pub struct ModelAccount {
    /// The account as requested, with its assigned timestamp.
    pub original: Account,
    /// The account's position in creation order.
    pub number: AccountNumber,
    /// The encrypted metadata from the request.
    pub metadata: Option<EncryptedMetadata>,
    pub balances: Balances,
}

/// A transfer in the model.
#[derive(Clone, Debug)]
pub struct ModelTransfer {
    /// The transfer as stored, with inherited fields and its assigned timestamp.
    pub transfer: Transfer,
    /// The encrypted metadata from the request.
    pub metadata: Option<EncryptedMetadata>,
    /// Only meaningful for a pending transfer.
    pub status: PendingStatus,
}

/// A naive reference implementation of the ledger.
#[derive(Clone, Debug, Default)]
pub struct Model {
    pub accounts: BTreeMap<AccountId, ModelAccount>,
    /// Every transfer ever applied; nothing is evicted.
    pub transfers: HashMap<TransferId, ModelTransfer>,
    /// Ids of the open pending transfers. Redundant, but needed to keep test run times acceptable.
    pub open_pending: BTreeSet<TransferId>,
    /// Ids consumed by a failure, with the reason if it was recorded.
    pub failed_ids: HashMap<TransferId, Option<CreateTransferResult>>,
    /// Whether the model follows rules version 2, which adds scheduled transfers.
    pub supports_scheduling: bool,
    /// Whether the model follows rules version 4, which applies transfers with the same due time in the order
    /// in which they were accepted.
    pub keeps_acceptance_order: bool,
    /// Scheduled transfers, keyed by due time and id.
    pub scheduled: BTreeMap<(TimestampNs, TransferId), ScheduledTransfer>,
    pub descriptions: BTreeMap<LedgerId, LedgerDescription>,
    pub account_times: BTreeSet<TimestampNs>,
    /// Timestamps of all transfers and expiries.
    pub transfer_times: BTreeSet<TimestampNs>,
    /// Timestamp of the last event.
    pub last_timestamp: TimestampNs,
    /// The number of history rows.
    pub row_count: u64,
    /// Limits, freezes and closed periods.
    pub controls: ModelControls,
    /// The sender of the command that is being applied.
    pub actor: ActorId,
    /// The control that refused the event that is being applied.
    pub refused_by: Option<Control>,
}

/// The timestamps and import mode that apply to the event being processed.
#[derive(Clone, Copy)]
pub(crate) struct EventContext {
    pub(crate) now: TimestampNs,
    pub(crate) request_timestamp: TimestampNs,
    pub(crate) is_import_request: bool,
}

impl Model {
    /// Advances time for an event outside the ledger, such as the start of a writer's term.
    pub fn advance_time(&mut self, now: TimestampNs) -> Outcome {
        self.last_timestamp = TimestampNs(now.0.max(self.last_timestamp.0 + 1));
        Outcome {
            timestamp: self.last_timestamp,
            first_row: RowNumber(self.row_count),
            first_account: AccountNumber(self.accounts.len() as u32),
            ..Outcome::default()
        }
    }

    /// Applies a command and returns the expected outcome.
    pub fn apply(&mut self, now: TimestampNs, command: &Command) -> Outcome {
        let base_timestamp = TimestampNs(now.0.max(self.last_timestamp.0 + 1));
        let mut outcome = Outcome {
            timestamp: base_timestamp,
            first_row: RowNumber(self.row_count),
            first_account: AccountNumber(self.accounts.len() as u32),
            ..Outcome::default()
        };
        self.actor = command.actor;
        let event_count = match &command.body {
            CommandBody::CreateAccounts(events) => {
                self.create_accounts(base_timestamp, events, &mut outcome);
                events.events.len() as u64
            }
            CommandBody::CreateTransfers(events) => {
                self.create_transfers(base_timestamp, events, &mut outcome);
                events.events.len() as u64
            }
            CommandBody::ExpirePending { limit } => self.expire(base_timestamp, *limit, &mut outcome),
            CommandBody::DescribeLedger(description) => {
                outcome.described = Some(self.describe(description));
                1
            }
            CommandBody::ApplyScheduled(events) => {
                self.apply_scheduled(base_timestamp, events, &mut outcome);
                events.events.len() as u64
            }
            CommandBody::CancelScheduled(ids) => {
                for &id in ids {
                    let result = self.cancel(id, &mut outcome);
                    outcome.cancelled.push(result);
                }
                ids.len() as u64
            }
        };
        self.last_timestamp = TimestampNs(base_timestamp.0 + event_count.max(1) - 1);
        outcome
    }

    /// Returns the account's current state, including its closed flag.
    #[must_use]
    pub fn account(&self, id: AccountId) -> Option<Account> {
        let account = self.accounts.get(&id)?;
        let mut flags = account.original.flags;
        flags.set(AccountFlags::CLOSED, self.is_closed(id));
        Some(Account {
            flags,
            balances: account.balances,
            ..account.original
        })
    }

    /// Whether the account was created closed or is closed by an open pending transfer.
    pub(crate) fn is_closed(&self, id: AccountId) -> bool {
        self.accounts[&id].original.flags.contains(AccountFlags::CLOSED)
            || self
                .open_pending
                .iter()
                .map(|open| &self.transfers[open].transfer)
                .any(|t| {
                    (t.flags.contains(TransferFlags::CLOSING_DEBIT) && t.debit_account_id == id)
                        || (t.flags.contains(TransferFlags::CLOSING_CREDIT) && t.credit_account_id == id)
                })
    }

    /// Returns when the next open pending transfer expires.
    #[must_use]
    pub fn next_expiry(&self) -> Option<TimestampNs> {
        self.open_pending
            .iter()
            .filter_map(|id| expires_at(&self.transfers[id].transfer))
            .min()
    }

    fn create_accounts(
        &mut self,
        base_timestamp: TimestampNs,
        request: &Events<Account>,
        outcome: &mut Outcome,
    ) {
        let events = &request.events;
        let imported = events
            .first()
            .is_some_and(|e| e.flags.contains(AccountFlags::IMPORTED));
        for (chain, is_open_chain) in
            split_into_chains(events, |event| event.flags.contains(AccountFlags::LINKED))
        {
            let saved_state = (self.clone(), outcome.clone());
            let mut first_failed = None;
            for index in chain.clone() {
                let context = EventContext {
                    now: event_timestamp(base_timestamp, index),
                    request_timestamp: base_timestamp,
                    is_import_request: imported,
                };
                let result = if is_open_chain && index + 1 == chain.end {
                    Err(CreateAccountResult::LinkedEventChainOpen)
                } else {
                    self.create_account(context, &events[index], metadata_at(request, index), outcome)
                };
                match result {
                    Ok(reply) => {
                        outcome.accounts.push(reply);
                        if reply.result != CreateAccountResult::Created {
                            first_failed = Some((index, reply));
                            break;
                        }
                    }
                    Err(result) => {
                        first_failed = Some((
                            index,
                            AccountReply {
                                result,
                                timestamp: event_timestamp(base_timestamp, index),
                            },
                        ));
                        break;
                    }
                }
            }
            let Some((failed_index, reply)) = first_failed else {
                continue;
            };
            (*self, *outcome) = saved_state;
            for index in chain.clone() {
                let linked_result = if is_open_chain && index + 1 == chain.end {
                    CreateAccountResult::LinkedEventChainOpen
                } else {
                    CreateAccountResult::LinkedEventFailed
                };
                let linked_reply = AccountReply {
                    result: linked_result,
                    timestamp: event_timestamp(base_timestamp, index),
                };
                outcome.accounts.push(if index == failed_index {
                    reply
                } else {
                    linked_reply
                });
            }
        }
    }

    fn create_account(
        &mut self,
        context: EventContext,
        event: &Account,
        metadata: Option<EncryptedMetadata>,
        outcome: &mut Outcome,
    ) -> Result<AccountReply, CreateAccountResult> {
        use CreateAccountResult as R;
        let imported = event.flags.contains(AccountFlags::IMPORTED);
        let existing = self.accounts.get(&event.id);
        let first_failure =
            |checks: &[(bool, R)]| checks.iter().find(|(fails, _)| *fails).map(|&(_, code)| code);
        let early_failure = first_failure(&[
            (context.is_import_request && !imported, R::ImportedEventExpected),
            (
                !context.is_import_request && imported,
                R::ImportedEventNotExpected,
            ),
            (!imported && event.timestamp.0 != 0, R::TimestampMustBeZero),
            (
                imported && !(1..=i64::MAX as u64).contains(&event.timestamp.0),
                R::ImportedEventTimestampOutOfRange,
            ),
            (
                imported && event.timestamp >= context.request_timestamp,
                R::ImportedEventTimestampMustNotAdvance,
            ),
            (event.flags.bits() > 0b11_1111, R::ReservedFlag),
            (event.id.0 == 0, R::IdMustNotBeZero),
            (event.id.0 == u128::MAX, R::IdMustNotBeIntMax),
        ]);
        if let Some(code) = early_failure {
            return Err(code);
        }
        if let Some(ModelAccount {
            original: stored,
            metadata: stored_metadata,
            ..
        }) = existing
        {
            let difference = first_failure(&[
                (event.flags != stored.flags, R::ExistsWithDifferentFlags),
                (
                    event.user_data_128 != stored.user_data_128,
                    R::ExistsWithDifferentUserData128,
                ),
                (
                    event.user_data_64 != stored.user_data_64,
                    R::ExistsWithDifferentUserData64,
                ),
                (
                    event.user_data_32 != stored.user_data_32,
                    R::ExistsWithDifferentUserData32,
                ),
                (event.ledger != stored.ledger, R::ExistsWithDifferentLedger),
                (event.code != stored.code, R::ExistsWithDifferentCode),
                (metadata != *stored_metadata, R::ExistsWithDifferentMetadata),
            ]);
            return Ok(AccountReply {
                result: R::Exists,
                timestamp: match difference {
                    Some(code) => return Err(code),
                    None => stored.timestamp,
                },
            });
        }
        let both_limits =
            AccountFlags::DEBITS_MUST_NOT_EXCEED_CREDITS | AccountFlags::CREDITS_MUST_NOT_EXCEED_DEBITS;
        let regresses = self
            .account_times
            .last()
            .is_some_and(|last| event.timestamp <= *last)
            || self.transfer_times.contains(&event.timestamp)
            || event.timestamp < self.controls.closed_before;
        let late_failure = first_failure(&[
            (event.flags.contains(both_limits), R::FlagsAreMutuallyExclusive),
            (event.balances.debits_pending.0 != 0, R::DebitsPendingMustBeZero),
            (event.balances.debits_posted.0 != 0, R::DebitsPostedMustBeZero),
            (event.balances.credits_pending.0 != 0, R::CreditsPendingMustBeZero),
            (event.balances.credits_posted.0 != 0, R::CreditsPostedMustBeZero),
            (event.ledger.0 == 0, R::LedgerMustNotBeZero),
            (event.code.0 == 0, R::CodeMustNotBeZero),
            (imported && regresses, R::ImportedEventTimestampMustNotRegress),
        ]);
        if let Some(code) = late_failure {
            return Err(code);
        }
        let timestamp = if imported { event.timestamp } else { context.now };
        let original = Account { timestamp, ..*event };
        let number = AccountNumber(self.accounts.len() as u32);
        if let Some(sealed) = &metadata {
            outcome
                .account_metadata
                .push((outcome.new_accounts.len() as u32, sealed.clone()));
        }
        outcome.new_accounts.push(original);
        self.account_times.insert(timestamp);
        self.accounts.insert(
            event.id,
            ModelAccount {
                original,
                number,
                metadata,
                balances: Balances::default(),
            },
        );
        Ok(AccountReply {
            result: R::Created,
            timestamp,
        })
    }

    fn create_transfers(
        &mut self,
        base_timestamp: TimestampNs,
        request: &Events<Transfer>,
        outcome: &mut Outcome,
    ) {
        use CreateTransferResult as R;
        let events = &request.events;
        let imported = events
            .first()
            .is_some_and(|e| e.flags.contains(TransferFlags::IMPORTED));
        let rejection_at = |result, index| rejection(result, event_timestamp(base_timestamp, index));
        for (chain, is_open_chain) in
            split_into_chains(events, |event| event.flags.contains(TransferFlags::LINKED))
        {
            self.controls.payment += 1;
            let saved_state = (chain.len() > 1 || is_open_chain).then(|| (self.clone(), outcome.clone()));
            let mut first_failed = None;
            for index in chain.clone() {
                let context = EventContext {
                    now: event_timestamp(base_timestamp, index),
                    request_timestamp: base_timestamp,
                    is_import_request: imported,
                };
                let reply = if is_open_chain && index + 1 == chain.end {
                    rejection_at(R::LinkedEventChainOpen, index)
                } else {
                    self.create_transfer(context, &events[index], metadata_at(request, index), outcome)
                        .unwrap_or_else(|code| rejection_at(code, index))
                };
                let reason = self.failed_ids.get(&events[index].id);
                let reply = TransferReply {
                    reason: reason
                        .copied()
                        .flatten()
                        .filter(|_| reply.result == R::IdAlreadyFailed),
                    ..reply
                };
                outcome.transfers.push(reply);
                if reply.result != R::Created {
                    first_failed = Some((index, reply));
                    break;
                }
            }
            let Some((failed_index, mut reply)) = first_failed else {
                continue;
            };
            let refused_by = self.refused_by.take();
            if refused_by.is_some() {
                reply.reason = Some(R::IdAlreadyFailed);
                outcome.transfers[failed_index] = reply;
            }
            if let Some(saved_state) = saved_state {
                let stored = self.find_stored(events[failed_index].id);
                let accounts = stored.map(|stored| (stored.debit_account_id, stored.credit_account_id));
                (*self, *outcome) = saved_state;
                if let (R::Exists, Some((debit, credit))) = (reply.result, accounts) {
                    // The chain was rolled back, so report the restored balances.
                    reply.debit = self.accounts[&debit].balances;
                    reply.credit = self.accounts[&credit].balances;
                }
                for index in chain.clone() {
                    let is_last_of_open_chain = is_open_chain && index + 1 == chain.end;
                    let linked_result = if is_last_of_open_chain {
                        R::LinkedEventChainOpen
                    } else {
                        R::LinkedEventFailed
                    };
                    outcome.transfers.push(if index == failed_index {
                        reply
                    } else {
                        rejection_at(linked_result, index)
                    });
                }
            }
            if ID_CONSUMING_RESULTS.contains(&reply.result) || refused_by.is_some() {
                self.record_failed_id(events[failed_index].id, reply.result, refused_by, outcome);
            }
        }
    }

    fn record_failed_id(
        &mut self,
        id: TransferId,
        reason: CreateTransferResult,
        refused_by: Option<Control>,
        outcome: &mut Outcome,
    ) {
        let reason = self.supports_scheduling.then_some(reason);
        self.failed_ids.insert(id, reason);
        self.controls.settle(id, 0);
        let timestamp = self.transfer_times.last().copied().unwrap_or_default();
        self.row_count += 1;
        outcome.rows.push(match refused_by {
            Some(control) => Row::refused(id, timestamp, control),
            None => Row::burnt(id, timestamp, reason),
        });
    }

    /// Looks up an applied or scheduled transfer.
    fn find_stored(&self, id: TransferId) -> Option<&Transfer> {
        let applied = self.transfers.get(&id).map(|stored| &stored.transfer);
        applied.or_else(|| self.find_scheduled(id).map(|scheduled| &scheduled.transfer))
    }

    /// Looks up a scheduled transfer.
    #[must_use]
    pub fn find_scheduled(&self, id: TransferId) -> Option<&ScheduledTransfer> {
        self.scheduled
            .values()
            .find(|scheduled| scheduled.transfer.id == id)
    }

    /// Returns the events that an `ApplyScheduled` at `now` would contain.
    #[must_use]
    pub fn due_transfers(&self, now: TimestampNs, limit: usize) -> Events<Transfer> {
        let mut due = Events::default();
        let due_scheduled = self.scheduled.values();
        let mut due_scheduled: Vec<_> = due_scheduled
            .take_while(|scheduled| scheduled.transfer.timestamp <= now)
            .collect();
        if self.keeps_acceptance_order {
            due_scheduled.sort_by_key(|scheduled| (scheduled.transfer.timestamp, scheduled.accepted));
        }
        for (index, scheduled) in due_scheduled.into_iter().take(limit).enumerate() {
            due.events.push(scheduled.transfer);
            due.metadata
                .extend(scheduled.metadata.clone().map(|sealed| EventMetadata {
                    index: index as u32,
                    sealed,
                }));
        }
        due
    }

    fn apply_scheduled(
        &mut self,
        base_timestamp: TimestampNs,
        due: &Events<Transfer>,
        outcome: &mut Outcome,
    ) {
        for (index, event) in due.events.iter().enumerate() {
            self.scheduled.remove(&(event.timestamp, event.id));
            let context = EventContext {
                now: event_timestamp(base_timestamp, index),
                request_timestamp: base_timestamp,
                is_import_request: false,
            };
            let reply = match self.create_new(context, event, metadata_at(due, index), outcome) {
                Ok(reply) => reply,
                Err(code) => {
                    let refused_by = self.refused_by.take();
                    self.record_failed_id(event.id, code, refused_by, outcome);
                    TransferReply {
                        reason: refused_by.map(|_| code),
                        ..rejection(code, event_timestamp(base_timestamp, index))
                    }
                }
            };
            outcome.transfers.push(reply);
        }
    }

    fn cancel(&mut self, id: TransferId, outcome: &mut Outcome) -> CancelTransferResult {
        use CancelTransferResult as R;
        let schedule_key = self
            .find_scheduled(id)
            .map(|scheduled| (scheduled.transfer.timestamp, id));
        if let Some(schedule_key) = schedule_key {
            self.scheduled.remove(&schedule_key);
            self.record_failed_id(
                id,
                CreateTransferResult::ScheduledTransferCancelled,
                None,
                outcome,
            );
            return R::Cancelled;
        }
        match (self.transfers.get(&id), self.failed_ids.get(&id)) {
            (Some(stored), _) if stored.transfer.flags.contains(TransferFlags::SCHEDULED) => {
                R::TransferAlreadyApplied
            }
            (Some(_), _) => R::TransferNotScheduled,
            (None, Some(Some(CreateTransferResult::ScheduledTransferCancelled))) => R::AlreadyCancelled,
            (None, Some(_)) => R::TransferAlreadyFailed,
            (None, None) => R::TransferNotFound,
        }
    }

    fn expire(&mut self, base_timestamp: TimestampNs, limit: u32, outcome: &mut Outcome) -> u64 {
        let mut expired: Vec<(TimestampNs, TransferId)> = self
            .open_pending
            .iter()
            .filter_map(|id| Some((expires_at(&self.transfers[id].transfer)?, *id)))
            .filter(|(expiry, _)| *expiry <= base_timestamp)
            .collect();
        expired.sort_unstable();
        expired.truncate(limit as usize);
        for (index, &(_, id)) in expired.iter().enumerate() {
            let pending = self.transfers[&id].transfer;
            self.resolve_pending(id, PendingStatus::Expired, 0);
            let timestamp = event_timestamp(base_timestamp, index);
            let transfer = Transfer {
                id: TransferId(0),
                pending_id: id,
                timestamp,
                ..pending
            };
            self.push_row(RowKind::Expired, transfer, None, outcome);
            outcome.expired.push(id);
        }
        expired.len() as u64
    }

    /// Resolves a pending transfer: releases its amount and posts `posted_amount` of it.
    pub(crate) fn resolve_pending(&mut self, id: TransferId, status: PendingStatus, posted_amount: u128) {
        let Some(pending) = self.transfers.get_mut(&id) else {
            return;
        };
        pending.status = status;
        let transfer = pending.transfer;
        self.open_pending.remove(&id);
        self.controls.settle(id, posted_amount);
        if let Some(account) = self.accounts.get_mut(&transfer.debit_account_id) {
            account.balances.debits_pending.0 -= transfer.amount.0;
            account.balances.debits_posted.0 += posted_amount;
        }
        if let Some(account) = self.accounts.get_mut(&transfer.credit_account_id) {
            account.balances.credits_pending.0 -= transfer.amount.0;
            account.balances.credits_posted.0 += posted_amount;
        }
    }

    /// Appends the row for a transfer or expiry, with the current balances.
    pub(crate) fn push_row(
        &mut self,
        kind: RowKind,
        transfer: Transfer,
        metadata: Option<EncryptedMetadata>,
        outcome: &mut Outcome,
    ) {
        let debit = &self.accounts[&transfer.debit_account_id];
        let credit = &self.accounts[&transfer.credit_account_id];
        let day_attribute = crate::days::attribute(metadata.as_ref());
        if let Some(sealed) = metadata {
            outcome.row_metadata.push((outcome.rows.len() as u32, sealed));
        }
        outcome.rows.push(Row {
            kind,
            transfer,
            debit: debit.number,
            credit: credit.number,
            debit_balances: debit.balances,
            credit_balances: credit.balances,
            day_attribute,
        });
        self.transfer_times.insert(transfer.timestamp);
        self.row_count += 1;
    }

    fn describe(&mut self, description: &LedgerDescription) -> DescribeLedgerResult {
        use DescribeLedgerResult as R;
        let existing = self.descriptions.get(&description.ledger);
        let checks = [
            (description.ledger.0 == 0, R::LedgerMustNotBeZero),
            (description.name.len() > 128, R::NameTooLong),
            (description.currency.len() > 16, R::CurrencyTooLong),
            (description.scale > 18, R::ScaleOutOfRange),
            (
                existing.is_some_and(|b| !b.currency.is_empty() && b.currency != description.currency),
                R::CurrencyMustNotChange,
            ),
            (
                existing.is_some_and(|b| b.scale != description.scale),
                R::ScaleMustNotChange,
            ),
            (existing == Some(description), R::Unchanged),
        ];
        if let Some((_, code)) = checks.iter().find(|(applies, _)| *applies) {
            return *code;
        }
        self.descriptions.insert(description.ledger, description.clone());
        R::Described
    }
}

const ID_CONSUMING_RESULTS: [CreateTransferResult; 7] = [
    CreateTransferResult::DebitAccountNotFound,
    CreateTransferResult::CreditAccountNotFound,
    CreateTransferResult::PendingTransferNotFound,
    CreateTransferResult::ExceedsCredits,
    CreateTransferResult::ExceedsDebits,
    CreateTransferResult::DebitAccountAlreadyClosed,
    CreateTransferResult::CreditAccountAlreadyClosed,
];

/// Returns when a pending transfer expires.
pub(crate) fn expires_at(transfer: &Transfer) -> Option<TimestampNs> {
    (transfer.timeout > 0)
        .then(|| TimestampNs(transfer.timestamp.0 + u64::from(transfer.timeout) * 1_000_000_000))
}

fn rejection(result: CreateTransferResult, timestamp: TimestampNs) -> TransferReply {
    TransferReply {
        result,
        timestamp,
        debit: Balances::default(),
        credit: Balances::default(),
        reason: None,
    }
}

fn event_timestamp(base_timestamp: TimestampNs, index: usize) -> TimestampNs {
    TimestampNs(base_timestamp.0 + index as u64)
}

fn metadata_at<E>(request: &Events<E>, index: usize) -> Option<EncryptedMetadata> {
    request
        .metadata
        .iter()
        .find(|m| m.index as usize == index)
        .map(|m| m.sealed.clone())
}

/// Splits a request into chains; an unlinked event is a chain of one. The flag is `true` if the chain is left
/// open.
fn split_into_chains<E>(events: &[E], is_linked: impl Fn(&E) -> bool) -> Vec<(std::ops::Range<usize>, bool)> {
    let mut chains = Vec::new();
    let mut start = 0;
    for (index, event) in events.iter().enumerate() {
        if !is_linked(event) {
            chains.push((start..index + 1, false));
            start = index + 1;
        }
    }
    if start < events.len() {
        chains.push((start..events.len(), true));
    }
    chains
}
