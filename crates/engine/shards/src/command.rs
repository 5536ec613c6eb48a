//! The commands that a shard journals for the protocol, and what comes of them.

use crate::codec::{self, Codec, DecodeError, enum_codec, struct_codec};
use crate::message::Message;
use crate::{ChannelFault, Envelope, PlacementError, Prefix, Receipt};
use ledger::{
    Account, AccountId, ActorId, ArchiveFault, Control, CreateTransferResult, EncryptedMetadata, Events,
    Outcome, RowKind, TimestampNs, Transfer, TransferId, TransferReply,
};
use std::collections::BTreeSet;

/// One transfer or one linked chain, as a client sent it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Chain {
    /// The sender, as authenticated by the API layer.
    pub actor: ActorId,
    /// Whether the transfers are refunds, which count against the refund cap.
    pub is_refund: bool,
    /// Every event but the last is linked.
    pub events: Events<Transfer>,
    /// What the controls need to know when the chain is decided.
    pub conditions: Conditions,
    /// Set if the chain is replayed. No control then refuses it, and a failure uses none of its ids.
    pub origin: Option<Origin>,
}

/// Where and when a replayed event first happened. Further events of its command are one nanosecond later each.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Origin {
    /// The shard.
    pub shard: crate::ShardId,
    /// The event's timestamp.
    pub at: TimestampNs,
}
struct_codec! { Origin { shard, at } }

/// The bits of a chain's flags byte.
const IS_REFUND: u8 = 1;
const HAS_ORIGIN: u8 = 2;

impl Codec for Chain {
    fn write(&self, out: &mut Vec<u8>) {
        self.actor.write(out);
        out.push(u8::from(self.is_refund) * IS_REFUND + u8::from(self.origin.is_some()) * HAS_ORIGIN);
        self.events.write(out);
        self.conditions.write(out);
        self.origin.iter().for_each(|origin| origin.write(out));
    }

    fn read(input: &mut &[u8]) -> Result<Self, DecodeError> {
        let actor = Codec::read(input)?;
        let flags = u8::read(input)?;
        if flags & !(IS_REFUND | HAS_ORIGIN) != 0 {
            return Err(DecodeError::Invalid("flags of a chain"));
        }
        Ok(Self {
            actor,
            is_refund: flags & IS_REFUND != 0,
            events: Codec::read(input)?,
            conditions: Codec::read(input)?,
            origin: (flags & HAS_ORIGIN != 0)
                .then(|| Codec::read(input))
                .transpose()?,
        })
    }
}

/// What was established about a chain before it began. Only the [`crate::Controls`] read it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Conditions {
    /// The chain was authorized on the assumption that these accounts do not exist.
    pub missing_accounts: Vec<AccountId>,
    /// The revision of the sanctions lists against which the chain was screened.
    pub screening_revision: u64,
    /// The transfers that screening refuses.
    pub refused: Vec<TransferId>,
}
struct_codec! { Conditions { missing_accounts, screening_revision, refused } }

/// Identifies one attempt to commit a chain, on its coordinator. It is the timestamp of the [`Command::Begin`].
/// A [`Command::Pin`], and a ledger command that books on pinned accounts, are identified in the same way.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AttemptId(pub TimestampNs);
struct_codec! { AttemptId { 0 } }

/// Identifies one submission of a request that is journaled in several parts. A retry has another id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct RequestId(pub u128);
struct_codec! { RequestId { 0 } }

/// A journaled command of the protocol.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// Starts to commit a chain on its home shard. A chain that needs no other shard is answered at once.
    Begin(Chain),
    /// Handles the next message from a peer.
    Deliver(Envelope),
    /// Removes the messages that a peer has journaled from the outbox.
    Acknowledge(Receipt),
    /// Advances time, and aborts the attempts whose votes are overdue.
    Tick,
    /// On shard 0, stops new ids with this prefix while the caller verifies that no stored id has it. Replaces an
    /// earlier reservation, and `None` withdraws it.
    ReservePrefix(Option<Prefix>),
    /// On shard 0, gives the reserved prefix to a new shard with a weight of 0.
    AddShard(Prefix),
    /// On shard 0, publishes new weights, by shard number.
    SetWeights(Vec<u32>),
    /// On shard 0, before any shard is added: sets the internal prefix. The caller verifies it like a reserved one.
    Start(Prefix),
    /// Asks the owners of these accounts to pin them.
    Pin(BTreeSet<AccountId>),
    /// Ends the pins that were requested at this time.
    Unpin(AttemptId),
    /// Changes nothing. Tells a restore that the next entries continue the request that starts with this id.
    Resume(TransferId),
    /// Changes nothing. Tells a restore that the ledger command or [`Command::Begin`] before it is a part of this request.
    EndOfPart(RequestId),
}
enum_codec! {
    Command {
        1 => Begin(chain),
        2 => Deliver(envelope),
        3 => Acknowledge(receipt),
        4 => Tick,
        5 => ReservePrefix(prefix),
        6 => AddShard(prefix),
        7 => SetWeights(weights),
        8 => Start(prefix),
        9 => Pin(accounts),
        10 => Unpin(attempt),
        11 => Resume(first_id),
        12 => EndOfPart(request),
    }
}

impl Command {
    /// The first rules version that has this command.
    #[must_use]
    pub fn first_rules_version(&self) -> u32 {
        match self {
            Self::Pin(_) | Self::Unpin(_) | Self::Resume(_) => crate::PINS_SINCE,
            Self::EndOfPart(_) => crate::PART_MARKS_SINCE,
            Self::Deliver(envelope) if envelope.message.has_attribute_block() => ledger::ATTRIBUTES_SINCE,
            // The other messages about a pin follow this one.
            Self::Deliver(envelope) if matches!(*envelope.message, Message::Pin { .. }) => crate::PINS_SINCE,
            _ => ledger::SHARDS_SINCE,
        }
    }

    /// Serializes the command, for the journal or for a peer.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        codec::encode(self)
    }

    /// What a peer has sent with [`crate::Shards::send_payload`], if this command delivers that.
    #[must_use]
    pub fn payload(&self) -> Option<&[u8]> {
        match self.delivered_message()? {
            Message::Payload(bytes) => Some(bytes),
            _ => None,
        }
    }

    /// The placement that this command delivers from shard 0, if any.
    #[must_use]
    pub fn placement(&self) -> Option<&crate::Placement> {
        match self.delivered_message()? {
            Message::Placement(placement) => Some(placement),
            _ => None,
        }
    }

    fn delivered_message(&self) -> Option<&Message> {
        match self {
            Self::Deliver(envelope) => Some(&envelope.message),
            _ => None,
        }
    }

    /// Parses the output of [`Command::encode`].
    ///
    /// # Errors
    /// [`DecodeError`] if the bytes are not a command.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        codec::decode(bytes)
    }
}

/// What a step wrote to the ledger. The journal stores it, so that the SQL projection need not run the protocol.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StepRecord {
    /// How many timestamps the step took.
    pub timestamps: u16,
    /// The mirror accounts and internal accounts that it created.
    pub accounts: Vec<Account>,
    /// The reservations, voids and copies that it booked. A decided chain has an entry of its own.
    pub transfers: Vec<Transfer>,
    /// Those of the copies.
    pub days: codec::DayAttributes,
}
struct_codec! { StepRecord { timestamps, accounts, transfers, days } }

impl StepRecord {
    /// The record of a step, whose outcome has the number of its timestamps in [`Outcome::elsewhere`].
    #[must_use]
    pub fn new(step: &Command, outcome: &Outcome) -> Self {
        let may_decide = match step {
            Command::Deliver(envelope) => matches!(*envelope.message, Message::Vote { .. }),
            other => matches!(other, Command::Begin(_)),
        };
        let booked = outcome
            .rows
            .iter()
            .filter(|row| !may_decide && row.kind == RowKind::Applied);
        Self {
            timestamps: outcome.elsewhere.unwrap_or(0),
            accounts: outcome.new_accounts.clone(),
            transfers: booked.clone().map(|row| row.transfer).collect(),
            days: booked.map(ledger::Row::dated).collect(),
        }
    }
}

/// How an attempt ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The chain was created on every shard, or failed on all of them.
    Decided {
        /// One per event. In an `exists` reply, the totals of another shard's account are zero.
        replies: Vec<TransferReply>,
        /// The control that refused the chain in this attempt.
        refused_by: Option<Control>,
    },
    /// [`crate::Controls::veto`] returned this code. No id was used.
    Vetoed(u16),
    /// Nothing was booked and no id was used. The caller should repeat the request.
    Busy,
    /// A replayed chain would fail with this result. No id was used.
    NotReplayed(CreateTransferResult),
    /// The other shards have booked their legs of a ledger command.
    Applied(Vec<crate::LegTotals>),
}
enum_codec! {
    Answer {
        1 => Decided { replies, refused_by }, 2 => Vetoed(code), 3 => Busy, 4 => NotReplayed(result), 5 => Applied(totals),
    }
}

/// What one command did.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Effects {
    /// The entry's timestamp, and the rows and accounts for the history index. It holds no replies.
    pub outcome: Outcome,
    /// The attempts that ended with this command.
    pub answers: Vec<(AttemptId, Answer)>,
    /// The chain that this shard, as its home, has booked or failed with this command.
    pub decision: Option<Decision>,
    /// What a peer has sent with [`crate::Shards::send_payload`].
    pub payload: Option<EncryptedMetadata>,
}

/// A chain with its results. Its events take the command's last timestamps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decision {
    /// The timestamp of the first event.
    pub timestamp: TimestampNs,
    /// The chain.
    pub chain: Chain,
    /// One per event, without the totals of other shards' accounts.
    pub replies: Vec<TransferReply>,
}

/// Why a command may not be applied. It is then not journaled, and no id is used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The command belongs on another shard. The sender's placement may be outdated.
    #[error("the command belongs on another shard")]
    WrongShard,
    /// A ledger command involves another shard's account. It needs pins, or a [`Command::Begin`] for each chain.
    #[error("a transfer involves an account of another shard")]
    NeedsProtocol,
    /// The chain is of a kind that cannot cross shards.
    #[error(
        "the ids of a chain, and of the holds and transfers that it resolves or refunds, must be on one shard; an imported \
         transfer and an amount above 2^80 also need their accounts there; a balancing, closing or scheduled transfer needs \
         the account that it balances, closes or debits there, and from rules version 9 can reach an open account without \
         limits on another shard"
    )]
    NotAcrossShards,
    /// An id has the internal prefix.
    #[error("an id has the prefix that is reserved for internal use")]
    ReservedId,
    /// The command conflicts with a chain in progress, a peer has a backlog, or a shard is being added. The caller
    /// should repeat it.
    #[error("the shard is waiting for another shard; retry")]
    Busy,
    /// The events of a [`Command::Begin`] are not exactly one chain, or its metadata is out of order.
    #[error("the events are not exactly one chain")]
    NotOneChain,
    /// The message or receipt was already journaled.
    #[error("the message was already journaled")]
    Duplicate,
    /// An earlier message is missing.
    #[error("an earlier message is missing")]
    Gap,
    /// The sender's clock is too far ahead. The command will pass later.
    #[error("the sender's clock is too far ahead of this shard's")]
    TooEarly,
    /// The channel cannot continue, and an operator must act.
    #[error(transparent)]
    Channel(#[from] ChannelFault),
    /// The change to the placement is invalid.
    #[error(transparent)]
    Placement(#[from] PlacementError),
}
enum_codec! {
    Refusal {
        1 => WrongShard, 2 => NeedsProtocol, 3 => NotAcrossShards, 4 => ReservedId, 5 => Busy, 6 => NotOneChain,
        7 => Duplicate, 8 => Gap, 9 => TooEarly, 10 => Channel(fault), 11 => Placement(error),
    }
}

/// A failure after which the machine, the ledger and the controls must be discarded.
#[derive(Debug, thiserror::Error)]
pub enum Fault {
    /// A lookup in the history index failed.
    #[error(transparent)]
    Archive(#[from] ArchiveFault),
    /// The ledger was changed without the machine's knowledge.
    #[error("the ledger returned {result} for transfer {id}, which the shard protocol had ruled out")]
    UnexpectedResult {
        /// The transfer.
        id: TransferId,
        /// What the ledger returned.
        result: CreateTransferResult,
    },
    /// The ledger rejected a mirror account or an internal account.
    #[error("the ledger rejected an account of the shard protocol")]
    AccountRejected,
}
