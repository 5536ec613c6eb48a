//! The messages that shards exchange. Channels deliver them exactly once and in order.

use crate::codec::{enum_codec, struct_codec};
use crate::pins::Grants;
use crate::{AttemptId, Placement};
use ledger::{
    AccountId, ActorId, Balances, Control, CreateTransferResult, EncryptedMetadata, LedgerId, Transfer,
    TransferId,
};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Message {
    Prepare {
        attempt: AttemptId,
        share: Share,
    },
    Vote {
        attempt: AttemptId,
        vote: Vote,
    },
    Commit(AttemptId),
    Abort(AttemptId),
    /// The participant has applied a commit or an abort.
    Finished {
        attempt: AttemptId,
        totals: Vec<LegTotals>,
    },
    /// The hold has expired on its home shard.
    Expire(TransferId),
    Placement(Placement),
    /// Bytes that only the caller reads.
    Payload(EncryptedMetadata),
    /// Like `Prepare`, for a chain that was first booked at `at`.
    PrepareReplayed {
        attempt: AttemptId,
        share: Share,
        at: ledger::TimestampNs,
    },
    Pin {
        attempt: AttemptId,
        accounts: BTreeSet<AccountId>,
    },
    Pinned {
        attempt: AttemptId,
        grants: Grants,
    },
    /// The home has booked these legs, of any number of chains, on pinned accounts. `Finished` answers it.
    Apply {
        attempt: AttemptId,
        share: Share,
    },
    Unpin(AttemptId),
}
enum_codec! {
    Message {
        1 => Prepare { attempt, share },
        2 => Vote { attempt, vote },
        3 => Commit(attempt),
        4 => Abort(attempt),
        5 => Finished { attempt, totals },
        6 => Expire(hold),
        7 => Placement(placement),
        8 => Payload(bytes),
        9 => PrepareReplayed { attempt, share, at },
        10 => Pin { attempt, accounts },
        11 => Pinned { attempt, grants },
        12 => Apply { attempt, share },
        13 => Unpin(attempt),
    }
}

impl Message {
    pub(crate) fn has_attribute_block(&self) -> bool {
        let (Self::Prepare { share, .. } | Self::PrepareReplayed { share, .. } | Self::Apply { share, .. }) =
            self
        else {
            return false;
        };
        let mut stored = share.legs.iter().filter_map(|leg| leg.metadata.as_deref());
        stored.any(ledger::envelope::has_attribute_block)
    }
}

/// One participant's part of a chain.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Share {
    pub(crate) actor: ActorId,
    /// The accounts that the participant owns, according to the coordinator's placement.
    pub(crate) accounts: BTreeSet<AccountId>,
    pub(crate) legs: Vec<Leg>,
}
struct_codec! { Share { actor, accounts, legs } }

/// An event that involves one of the participant's accounts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Leg {
    /// The event's position in the chain.
    pub(crate) index: u32,
    /// A post or void names the accounts of its hold.
    pub(crate) transfer: Transfer,
    pub(crate) metadata: Option<EncryptedMetadata>,
}
struct_codec! { Leg { index, transfer, metadata } }

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Vote {
    /// Those accounts of the share that exist.
    pub(crate) accounts: BTreeMap<AccountId, LedgerId>,
    /// `None` is the promise to book the legs.
    pub(crate) objection: Option<Objection>,
}
struct_codec! { Vote { accounts, objection } }

/// The first event that a shard cannot book.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Objection {
    pub(crate) index: u32,
    pub(crate) cause: Cause,
}
struct_codec! { Objection { index, cause } }

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    /// The shards disagree about the placement.
    Busy,
    /// The event failed a check that the coordinator also runs, and for which only it has the true result code.
    Invalid,
    Rejected(CreateTransferResult),
    Refused(Control),
}
enum_codec! { Cause { 1 => Busy, 2 => Invalid, 3 => Rejected(code), 4 => Refused(control) } }

/// The checks that depend on one account's state, in the ledger's validation order.
const ACCOUNT_CHECKS: &[CreateTransferResult] = &[
    CreateTransferResult::DebitAccountAlreadyClosed,
    CreateTransferResult::CreditAccountAlreadyClosed,
    CreateTransferResult::OverflowsDebitsPending,
    CreateTransferResult::OverflowsCreditsPending,
    CreateTransferResult::OverflowsDebitsPosted,
    CreateTransferResult::OverflowsCreditsPosted,
    CreateTransferResult::OverflowsDebits,
    CreateTransferResult::OverflowsCredits,
    CreateTransferResult::OverflowsTimeout,
    CreateTransferResult::ExceedsCredits,
    CreateTransferResult::ExceedsDebits,
];

impl Cause {
    /// The cause that a participant reports for a result of its own ledger.
    pub(crate) fn on_participant(self) -> Self {
        match self {
            Self::Rejected(code) if !ACCOUNT_CHECKS.contains(&code) => Self::Invalid,
            cause => cause,
        }
    }
}

impl Objection {
    pub(crate) const BUSY: Self = Self {
        index: 0,
        cause: Cause::Busy,
    };

    /// The objection with the lowest rank is the one that a single ledger would have reported.
    pub(crate) fn rank(&self) -> (u32, u8, usize) {
        let (stage, check) = match self.cause {
            Cause::Busy => (0, 0),
            Cause::Rejected(code) => match ACCOUNT_CHECKS.iter().position(|check| *check == code) {
                None => (1, 0),
                Some(check) => (3, check),
            },
            Cause::Invalid => (2, 0),
            Cause::Refused(Control::Compliance) => (4, 0),
            Cause::Refused(_) => (5, 0),
        };
        (self.index, stage, check)
    }
}

/// The totals of the participant's own accounts after a leg, for the client's reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LegTotals {
    /// The event's position in its command.
    pub index: u32,
    /// Set if the participant owns the debit account.
    pub debit: Option<Balances>,
    /// Set if the participant owns the credit account.
    pub credit: Option<Balances>,
}
struct_codec! { LegTotals { index, debit, credit } }

impl LegTotals {
    /// Adds the totals to the event's reply.
    pub fn complete(&self, reply: &mut ledger::TransferReply) {
        reply.debit = self.debit.unwrap_or(reply.debit);
        reply.credit = self.credit.unwrap_or(reply.credit);
    }
}
