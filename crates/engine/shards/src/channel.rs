//! The numbered, hash-chained channel between two shards.
//!
//! The outbox and the position of the last received message are replicated state, so recovery is replay plus
//! resending. The receiver journals only the next number, which turns any transport into exactly-once, ordered
//! delivery. The hash reveals a peer whose history was rewritten. It does not authenticate the peer: the transport
//! must do that.

use crate::codec::{Codec, enum_codec, struct_codec};
use crate::message::Message;
use crate::{DecodeError, Refusal, ShardId, fnv};
use ledger::TimestampNs;
use std::collections::VecDeque;
use std::sync::Arc;

/// The end of a sequence of messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Position {
    /// The number of the last message, counted from 1.
    pub number: u64,
    /// The hash of that message, which covers all earlier ones.
    pub hash: u128,
}
struct_codec! { Position { number, hash } }

/// A message on its way from one shard to another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Envelope {
    /// The sender.
    pub from: ShardId,
    /// The receiver.
    pub to: ShardId,
    /// This message's number and hash.
    pub position: Position,
    /// The sender's time when it put the message into its outbox.
    pub sent_at: TimestampNs,
    previous_hash: u128,
    /// How many messages the receiver had acknowledged at this transmission. Not covered by the hash.
    acknowledged: u64,
    pub(crate) message: Arc<Message>,
    hash_check: HashCheck,
}

/// Whether an envelope's hash was verified when it was received. It is neither encoded nor compared.
#[derive(Clone, Copy, Debug, Default, Eq)]
struct HashCheck {
    has_passed: bool,
}

impl PartialEq for HashCheck {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Codec for Envelope {
    fn write(&self, out: &mut Vec<u8>) {
        (self.from, self.to).write(out);
        (self.position, self.sent_at).write(out);
        (self.previous_hash, self.acknowledged).write(out);
        self.message.write(out);
    }

    fn read(input: &mut &[u8]) -> Result<Self, DecodeError> {
        Self::read_with_encoded_message(input).map(|(envelope, _)| envelope)
    }
}

/// An envelope whose hash is verified while it is decoded, which spares the sequencer that work.
pub struct ReceivedEnvelope(pub Envelope);

impl Codec for ReceivedEnvelope {
    fn write(&self, out: &mut Vec<u8>) {
        self.0.write(out);
    }

    fn read(input: &mut &[u8]) -> Result<Self, DecodeError> {
        let (mut envelope, message) = Envelope::read_with_encoded_message(input)?;
        envelope.hash_check.has_passed = envelope.hash_with(message) == envelope.position.hash;
        Ok(Self(envelope))
    }
}

impl Envelope {
    /// Roughly how many bytes the message takes, for limiting the size of a transmission.
    #[must_use]
    pub fn approximate_bytes(&self) -> usize {
        const ITEM_BYTES: usize = 200;
        ITEM_BYTES
            + match &*self.message {
                Message::Prepare { share, .. }
                | Message::PrepareReplayed { share, .. }
                | Message::Apply { share, .. } => {
                    let metadata = share.legs.iter().filter_map(|leg| leg.metadata.as_ref());
                    share.legs.len() * ITEM_BYTES + metadata.map(|it| it.len()).sum::<usize>()
                }
                Message::Vote { vote, .. } => vote.accounts.len() * ITEM_BYTES,
                Message::Finished { totals, .. } => totals.len() * ITEM_BYTES,
                Message::Pin { accounts, .. } => accounts.len() * size_of::<u128>(),
                Message::Pinned { grants, .. } => grants.len() * 2 * size_of::<u128>(),
                Message::Payload(bytes) => bytes.len(),
                Message::Commit(_)
                | Message::Unpin(_)
                | Message::Abort(_)
                | Message::Expire(_)
                | Message::Placement(_) => 0,
            }
    }

    fn read_with_encoded_message<'a>(input: &mut &'a [u8]) -> Result<(Self, &'a [u8]), DecodeError> {
        let (from, to) = Codec::read(input)?;
        let (position, sent_at) = Codec::read(input)?;
        let (previous_hash, acknowledged) = Codec::read(input)?;
        let rest = *input;
        let envelope = Self {
            from,
            to,
            position,
            sent_at,
            previous_hash,
            acknowledged,
            message: Codec::read(input)?,
            hash_check: HashCheck::default(),
        };
        Ok((envelope, &rest[..rest.len() - input.len()]))
    }

    fn compute_hash(&self) -> u128 {
        let mut message = Vec::new();
        self.message.write(&mut message);
        self.hash_with(&message)
    }

    fn hash_with(&self, encoded_message: &[u8]) -> u128 {
        let mut header = Vec::with_capacity(size_of::<Self>());
        self.previous_hash.write(&mut header);
        (self.from, self.to).write(&mut header);
        (self.position.number, self.sent_at).write(&mut header);
        fnv::hash(&[&header, encoded_message])
    }
}

/// A receiver's statement of how many messages it has journaled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Receipt {
    /// The shard that received the messages.
    pub from: ShardId,
    /// The shard that sent them.
    pub to: ShardId,
    /// The last message that was journaled.
    pub position: Position,
    /// The timestamp of that entry. The sender journals the receipt later than this, or else a cut could hold the
    /// message neither in the outbox nor on the receiver.
    pub received_at: TimestampNs,
}
struct_codec! { Receipt { from, to, position, received_at } }

/// Why a channel cannot continue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ChannelFault {
    /// A message does not match its own hash.
    #[error("a message from shard {0} is damaged")]
    Damaged(ShardId),
    /// The two shards hold different messages under one number, or one has lost messages that were final.
    #[error("the history of this shard or of shard {0} went backwards; restore all shards to one time")]
    Diverged(ShardId),
    /// The message refers to a chain or hold that this shard does not have in the required state.
    #[error("a message from shard {0} contradicts this shard's state; restore all shards to one time")]
    Unexpected(ShardId),
}
enum_codec! { ChannelFault { 1 => Damaged(peer), 2 => Diverged(peer), 3 => Unexpected(peer) } }

/// Both directions between this shard and one peer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Channel {
    /// The last outgoing message that the peer has journaled.
    acknowledged: Position,
    outbox: VecDeque<Envelope>,
    received: Position,
    received_at: TimestampNs,
}
struct_codec! { Channel { acknowledged, outbox, received, received_at } }

/// The channel to a peer with which nothing was exchanged yet.
pub(crate) static UNUSED: Channel = Channel {
    acknowledged: Position { number: 0, hash: 0 },
    outbox: VecDeque::new(),
    received: Position { number: 0, hash: 0 },
    received_at: TimestampNs(0),
};

impl Channel {
    pub(crate) fn sent(&self) -> Position {
        self.outbox.back().map_or(self.acknowledged, |last| last.position)
    }

    pub(crate) fn backlog(&self) -> usize {
        self.outbox.len()
    }

    pub(crate) fn send(&mut self, from: ShardId, to: ShardId, sent_at: TimestampNs, message: Message) {
        let previous = self.sent();
        let mut envelope = Envelope {
            from,
            to,
            position: Position {
                number: previous.number + 1,
                hash: 0,
            },
            sent_at,
            previous_hash: previous.hash,
            acknowledged: 0,
            message: Arc::new(message),
            hash_check: HashCheck::default(),
        };
        envelope.position.hash = envelope.compute_hash();
        self.outbox.push_back(envelope);
    }

    pub(crate) fn outgoing(&self, after: u64, final_through: TimestampNs) -> impl Iterator<Item = Envelope> {
        let skipped = after.saturating_sub(self.acknowledged.number);
        let unsent = self.outbox.iter().skip(skipped.try_into().unwrap_or(usize::MAX));
        unsent
            .take_while(move |envelope| envelope.sent_at <= final_through)
            .map(|envelope| Envelope {
                acknowledged: self.acknowledged.number,
                ..envelope.clone()
            })
    }

    pub(crate) fn check_envelope(&self, envelope: &Envelope) -> Result<(), Refusal> {
        let Position { number, hash } = envelope.position;
        if !envelope.hash_check.has_passed && hash != envelope.compute_hash() {
            return Err(ChannelFault::Damaged(envelope.from).into());
        }
        let diverged = Err(ChannelFault::Diverged(envelope.from).into());
        if envelope.acknowledged > self.received.number {
            return diverged;
        }
        match number.checked_sub(self.received.number) {
            Some(0) if hash != self.received.hash => diverged,
            None | Some(0) => Err(Refusal::Duplicate),
            Some(1) if envelope.previous_hash != self.received.hash => diverged,
            Some(1) => Ok(()),
            Some(_) => Err(Refusal::Gap),
        }
    }

    pub(crate) fn receive(&mut self, position: Position, timestamp: TimestampNs) {
        self.received = position;
        self.received_at = timestamp;
    }

    pub(crate) fn receipt(&self, from: ShardId, to: ShardId) -> Receipt {
        Receipt {
            from,
            to,
            position: self.received,
            received_at: self.received_at,
        }
    }

    pub(crate) fn check_receipt(&self, receipt: &Receipt) -> Result<(), Refusal> {
        let (expected, verdict) = match receipt.position.number.checked_sub(self.acknowledged.number) {
            None => return Err(Refusal::Duplicate),
            Some(0) => (Some(self.acknowledged), Err(Refusal::Duplicate)),
            Some(count) => {
                let last = usize::try_from(count - 1)
                    .ok()
                    .and_then(|index| self.outbox.get(index));
                (last.map(|envelope| envelope.position), Ok(()))
            }
        };
        if expected != Some(receipt.position) {
            return Err(ChannelFault::Diverged(receipt.from).into());
        }
        verdict
    }

    pub(crate) fn has_sent(&self, receipt: &Receipt) -> bool {
        receipt.position == self.acknowledged || self.check_receipt(receipt).is_ok()
    }

    pub(crate) fn acknowledge(&mut self, position: Position) {
        while self
            .outbox
            .pop_front_if(|envelope| envelope.position.number <= position.number)
            .is_some()
        {}
        self.acknowledged = position;
    }

    /// Whether the outbox is an unbroken chain from `from` to `to`.
    pub(crate) fn is_consistent(&self, from: ShardId, to: ShardId) -> bool {
        let mut previous = self.acknowledged;
        self.outbox.iter().all(|envelope| {
            let previous = std::mem::replace(&mut previous, envelope.position);
            (envelope.from, envelope.to) == (from, to)
                && previous.number.checked_add(1) == Some(envelope.position.number)
                && previous.hash == envelope.previous_hash
                && envelope.position.hash == envelope.compute_hash()
        })
    }
}
