//! Reads of the ledger's state. Owns: what a read sees and on which block its answer rests. Must not: wait.

use crate::answer::ReplySender;
use crate::{Reply, SubmitError};
use ledger::{
    Account, AccountId, AccountNumber, Archive, ArchiveFault, Height, Ledger, LedgerDescription, LedgerId,
    ScheduledTransfer, Snapshot, TimestampNs, TransferId,
};
use tokio::sync::oneshot;

/// An account as the sequencer has it.
#[derive(Clone, Copy, Debug)]
pub struct FoundAccount {
    pub number: AccountNumber,
    /// As it stands.
    pub account: Account,
    /// Whether history holds metadata of it.
    pub has_metadata: bool,
}

/// A read at the sequencer.
pub enum Read {
    /// Accounts by id, in the order asked, missing ones left out.
    Accounts(Vec<AccountId>, oneshot::Sender<Vec<FoundAccount>>),
    Numbers(Vec<AccountNumber>, oneshot::Sender<Vec<FoundAccount>>),
    Whole(oneshot::Sender<WholeLedger>),
    /// Transfers on the schedule, in the order asked; `None` for those that are not on it.
    Scheduled(Vec<TransferId>, oneshot::Sender<Vec<Option<ScheduledTransfer>>>),
    /// Whether any of these ids of transfers was used.
    AnyUsed(Vec<TransferId>, oneshot::Sender<Result<bool, ArchiveFault>>),
}

/// All accounts and what is open at one height; the snapshot is a cheap handle.
pub struct WholeLedger {
    pub height: Height,
    /// Timestamp of the last event.
    pub timestamp: TimestampNs,
    /// Balances of every account.
    pub snapshot: Snapshot,
}

impl WholeLedger {
    /// The description of a ledger, empty when it was never described.
    pub fn description(&self, ledger: LedgerId) -> LedgerDescription {
        let described = self.snapshot.description(ledger);
        described.cloned().unwrap_or(LedgerDescription {
            ledger,
            ..LedgerDescription::default()
        })
    }
}

/// An answer that waits until the block it rests on is durable.
pub enum ReadAnswer {
    /// Of `Accounts` and `Numbers`.
    Accounts(Vec<FoundAccount>, oneshot::Sender<Vec<FoundAccount>>),
    /// Of `Whole`.
    Whole(Box<WholeLedger>, oneshot::Sender<WholeLedger>),
    /// Of `Scheduled`.
    Scheduled(
        Vec<Option<ScheduledTransfer>>,
        oneshot::Sender<Vec<Option<ScheduledTransfer>>>,
    ),
    /// Of `AnyUsed`.
    AnyUsed(
        Result<bool, ArchiveFault>,
        oneshot::Sender<Result<bool, ArchiveFault>>,
    ),
    /// Of a write that was refused for what the ledger holds.
    Refusal(ReplySender, SubmitError),
    /// Of a write that found everything as it wanted it.
    Reply(ReplySender, Reply),
}

impl Read {
    /// Whether the answer is as of the end of a block: it rests on more than the accounts that it names.
    pub fn is_of_a_block(&self) -> bool {
        matches!(self, Self::Whole(_) | Self::Scheduled(..))
    }

    /// Whether nobody waits for the answer any more.
    pub fn is_abandoned(&self) -> bool {
        match self {
            Self::Accounts(_, sender) | Self::Numbers(_, sender) => sender.is_closed(),
            Self::Whole(sender) => sender.is_closed(),
            Self::Scheduled(_, sender) => sender.is_closed(),
            Self::AnyUsed(_, sender) => sender.is_closed(),
        }
    }

    /// Looks the answer up, and says on which block it rests: the last that changed anything it saw.
    /// `state` is the block that the ledger as a whole stands at.
    pub fn answer<A: Archive>(
        self,
        ledger: &mut Ledger,
        archive: &A,
        touched: &[Height],
        state: Height,
    ) -> (ReadAnswer, Height) {
        let found = |number| FoundAccount {
            number,
            account: *ledger.account_at(number),
            has_metadata: ledger.account_has_metadata(number),
        };
        let (accounts, sender): (Vec<FoundAccount>, _) = match self {
            Self::Accounts(ids, sender) => {
                let numbers = ids
                    .into_iter()
                    .filter_map(|id| ledger.account(id).map(|(number, _)| number));
                (numbers.map(found).collect(), sender)
            }
            Self::Numbers(numbers, sender) => (numbers.into_iter().map(found).collect(), sender),
            Self::Whole(sender) => {
                let whole = WholeLedger {
                    height: state,
                    timestamp: ledger.last_timestamp(),
                    snapshot: ledger.snapshot(),
                };
                return (ReadAnswer::Whole(Box::new(whole), sender), state);
            }
            Self::Scheduled(ids, sender) => {
                let waiting = |id| ledger.scheduled(id).cloned();
                return (
                    ReadAnswer::Scheduled(ids.into_iter().map(waiting).collect(), sender),
                    state,
                );
            }
            Self::AnyUsed(ids, sender) => {
                let mut used = Ok(false);
                for id in ids {
                    used = ledger.is_used(archive, id);
                    if !matches!(used, Ok(false)) {
                        break;
                    }
                }
                // No client hears it: it says how to ask, and what is asked then comes behind every block seen here.
                return (ReadAnswer::AnyUsed(used, sender), Height(0));
            }
        };
        let seen = accounts
            .iter()
            .map(|found| touched[found.number.0 as usize])
            .max();
        (ReadAnswer::Accounts(accounts, sender), seen.unwrap_or(Height(0)))
    }
}

impl ReadAnswer {
    /// Whether nobody waits for it any more.
    pub fn is_abandoned(&self) -> bool {
        match self {
            Self::Accounts(_, sender) => sender.is_closed(),
            Self::Whole(_, sender) => sender.is_closed(),
            Self::Scheduled(_, sender) => sender.is_closed(),
            Self::AnyUsed(_, sender) => sender.is_closed(),
            Self::Refusal(sender, _) | Self::Reply(sender, _) => sender.is_closed(),
        }
    }

    /// Sends it; whoever asked may have gone away.
    pub fn send(self) {
        match self {
            Self::Accounts(accounts, sender) => drop(sender.send(accounts)),
            Self::Whole(state, sender) => drop(sender.send(*state)),
            Self::Scheduled(waiting, sender) => drop(sender.send(waiting)),
            Self::AnyUsed(used, sender) => drop(sender.send(used)),
            Self::Refusal(sender, error) => sender.send(Err(error)),
            Self::Reply(sender, reply) => sender.send(Ok(reply)),
        }
    }
}
