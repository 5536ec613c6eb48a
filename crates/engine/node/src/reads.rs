//! Reads of the ledger state, and the block that must be durable before each result is sent. Nothing here may
//! block.

use crate::reply::ReplySender;
use crate::{Reply, SubmitError};
use ledger::{
    Account, AccountId, AccountNumber, Archive, ArchiveFault, Height, Ledger, LedgerDescription, LedgerId,
    RowNumber, ScheduledTransfer, Snapshot, TimestampNs, TransferId,
};
use state::State;
use std::any::Any;
use tokio::sync::oneshot;

/// An account from the sequencer's state.
#[derive(Clone, Copy, Debug)]
pub struct FoundAccount {
    pub number: AccountNumber,
    /// The account's current state.
    pub account: Account,
    /// Whether history holds metadata for the account.
    pub has_metadata: bool,
}

impl FoundAccount {
    fn at(ledger: &Ledger, number: AccountNumber) -> Self {
        Self {
            number,
            account: *ledger.account_at(number),
            has_metadata: ledger.account_has_metadata(number),
        }
    }

    /// The existing accounts, in the requested order.
    pub(crate) fn look_up(ledger: &Ledger, ids: &[AccountId]) -> Vec<Self> {
        let numbers = ids.iter().filter_map(|id| ledger.account(*id));
        numbers.map(|(number, _)| Self::at(ledger, number)).collect()
    }
}

/// The result of an [`Inspection`].
pub type Inspected = Box<dyn Any + Send>;
/// A short function that runs on the sequencer's thread, and must leave the state unchanged.
pub type Inspection = Box<dyn FnOnce(&mut State, &dyn Archive) -> Inspected + Send>;

/// A read that the sequencer serves.
pub enum StateRead {
    /// Accounts by id, in the requested order, omitting missing ones.
    Accounts(Vec<AccountId>, oneshot::Sender<Vec<FoundAccount>>),
    AccountsByNumber(Vec<AccountNumber>, oneshot::Sender<Vec<FoundAccount>>),
    Snapshot(oneshot::Sender<LedgerView>),
    /// Scheduled transfers in the requested order; `None` for ids that are not scheduled.
    Scheduled(Vec<TransferId>, oneshot::Sender<Vec<Option<ScheduledTransfer>>>),
    /// Whether any of these transfer ids was used.
    AnyUsed(Vec<TransferId>, oneshot::Sender<Result<bool, ArchiveFault>>),
    /// Any other read, which is not frequent enough to need a variant of its own.
    Inspect(Inspection, oneshot::Sender<Inspected>),
}

/// A view of the whole ledger at one height. The snapshot is a cheap handle.
pub struct LedgerView {
    pub height: Height,
    /// Timestamp of the last event.
    pub timestamp: TimestampNs,
    /// Balances of every account.
    pub snapshot: Snapshot,
    pub(crate) _permit: Option<budget::Reservation>,
}

impl LedgerView {
    /// Checks that every ledger balances, in time proportional to the number of accounts.
    #[must_use]
    pub fn check_balances(&self) -> crate::BalanceCheck {
        crate::trial_balance::check(self)
    }

    /// The description of a ledger, empty when it was never described.
    pub fn description(&self, ledger: LedgerId) -> LedgerDescription {
        let description = self.snapshot.description(ledger);
        description.cloned().unwrap_or(LedgerDescription {
            ledger,
            ..LedgerDescription::default()
        })
    }
}

/// Accounts with consecutive numbers, as of one block.
pub struct AccountRange {
    /// The number of the first of them.
    pub first: u32,
    pub accounts: Vec<Account>,
    /// The number of all accounts.
    pub account_count: u32,
    /// The balances include every row before this one.
    pub next_row: RowNumber,
}

impl AccountRange {
    /// Copies at most `limit` accounts.
    #[must_use]
    pub fn of(ledger: &Ledger, first: u32, limit: usize) -> Self {
        let numbers = (first..ledger.accounts_len()).take(limit);
        Self {
            first,
            accounts: numbers
                .map(|number| *ledger.account_at(AccountNumber(number)))
                .collect(),
            account_count: ledger.accounts_len(),
            next_row: ledger.rows(),
        }
    }
}

/// A result that is held until the block it depends on is durable.
pub enum DeferredReply {
    /// The result of `Accounts` or `AccountsByNumber`.
    Accounts(Vec<FoundAccount>, oneshot::Sender<Vec<FoundAccount>>),
    /// The result of `Snapshot`.
    Snapshot(Box<LedgerView>, oneshot::Sender<LedgerView>),
    /// The result of `Scheduled`.
    Scheduled(
        Vec<Option<ScheduledTransfer>>,
        oneshot::Sender<Vec<Option<ScheduledTransfer>>>,
    ),
    /// The result of `AnyUsed`.
    AnyUsed(
        Result<bool, ArchiveFault>,
        oneshot::Sender<Result<bool, ArchiveFault>>,
    ),
    /// The result of `Inspect`.
    Inspected(Inspected, oneshot::Sender<Inspected>),
    /// The rejection of a write, based on the ledger's state.
    Rejection(ReplySender, SubmitError),
    /// The reply to a write that added nothing to the journal.
    Reply(ReplySender, Reply),
}

impl StateRead {
    /// Whether the read must be served at a block boundary, because it depends on more than the accounts it
    /// names.
    pub fn needs_block_boundary(&self) -> bool {
        matches!(self, Self::Snapshot(_) | Self::Scheduled(..) | Self::Inspect(..))
    }

    /// Whether the caller has stopped waiting for the result.
    pub fn is_abandoned(&self) -> bool {
        match self {
            Self::Accounts(_, sender) | Self::AccountsByNumber(_, sender) => sender.is_closed(),
            Self::Snapshot(sender) => sender.is_closed(),
            Self::Scheduled(_, sender) => sender.is_closed(),
            Self::AnyUsed(_, sender) => sender.is_closed(),
            Self::Inspect(_, sender) => sender.is_closed(),
        }
    }

    /// Executes the read. Also returns the height that the result depends on: the last block that changed
    /// anything it saw. `state_height` is the height of the ledger as a whole.
    pub fn execute<A: Archive>(
        self,
        state: &mut State,
        history: &A,
        account_change_heights: &[Height],
        state_height: Height,
    ) -> (DeferredReply, Height) {
        let ledger = state.ledger_mut();
        let (accounts, sender): (Vec<FoundAccount>, _) = match self {
            Self::Accounts(ids, sender) => (FoundAccount::look_up(ledger, &ids), sender),
            Self::AccountsByNumber(numbers, sender) => (
                numbers
                    .into_iter()
                    .map(|number| FoundAccount::at(ledger, number))
                    .collect(),
                sender,
            ),
            Self::Snapshot(sender) => {
                let view = LedgerView {
                    height: state_height,
                    timestamp: ledger.last_timestamp(),
                    snapshot: ledger.snapshot(),
                    _permit: None,
                };
                return (DeferredReply::Snapshot(Box::new(view), sender), state_height);
            }
            Self::Scheduled(ids, sender) => {
                let lookup = |id| ledger.scheduled(id).cloned();
                return (
                    DeferredReply::Scheduled(ids.into_iter().map(lookup).collect(), sender),
                    state_height,
                );
            }
            Self::Inspect(inspect, sender) => {
                return (
                    DeferredReply::Inspected(inspect(state, history), sender),
                    state_height,
                );
            }
            Self::AnyUsed(ids, sender) => {
                let mut used = Ok(false);
                for id in ids {
                    used = ledger.is_used(history, id);
                    if !matches!(used, Ok(false)) {
                        break;
                    }
                }
                // No client sees this result. It only shapes a later request, which is ordered after every
                // block seen here.
                return (DeferredReply::AnyUsed(used, sender), Height(0));
            }
        };
        let required_height = accounts
            .iter()
            .map(|found| account_change_heights[found.number.0 as usize])
            .max();
        (
            DeferredReply::Accounts(accounts, sender),
            required_height.unwrap_or(Height(0)),
        )
    }
}

impl DeferredReply {
    /// Whether the caller has stopped waiting for the result.
    pub fn is_abandoned(&self) -> bool {
        match self {
            Self::Accounts(_, sender) => sender.is_closed(),
            Self::Snapshot(_, sender) => sender.is_closed(),
            Self::Scheduled(_, sender) => sender.is_closed(),
            Self::AnyUsed(_, sender) => sender.is_closed(),
            Self::Inspected(_, sender) => sender.is_closed(),
            Self::Rejection(sender, _) | Self::Reply(sender, _) => sender.is_closed(),
        }
    }

    /// Sends the result, ignoring callers that have gone away.
    pub fn send(self) {
        match self {
            Self::Accounts(accounts, sender) => drop(sender.send(accounts)),
            Self::Snapshot(view, sender) => drop(sender.send(*view)),
            Self::Scheduled(scheduled, sender) => drop(sender.send(scheduled)),
            Self::AnyUsed(used, sender) => drop(sender.send(used)),
            Self::Inspected(result, sender) => drop(sender.send(result)),
            Self::Rejection(sender, error) => sender.send(Err(error)),
            Self::Reply(sender, reply) => sender.send(Ok(reply)),
        }
    }
}
