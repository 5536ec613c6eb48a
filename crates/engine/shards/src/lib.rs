//! The protocol by which several ledgers act as one: where an id lives, how shards exchange messages, and how a
//! chain of transfers commits on all of its shards or on none. `docs/development/shards.md` specifies it.
//!
//! [`Shards`] is a state machine that runs beside one shard's [`ledger::Ledger`] and shares its clock. The shard that
//! owns a request's ids pins the other shards' accounts and books it alone. For a chain whose accounts cannot be pinned,
//! it coordinates a two-phase commit. The machine changes the ledger only through ordinary ledger commands.
//!
//! The caller must keep three rules:
//!
//! 1. Every command passes [`Shards::check`] before [`Shards::apply`]. A refused command is never journaled.
//! 2. Every other ledger command passes [`Shards::check_local`] before, and [`Shards::record_local`] after it runs.
//!    [`Refusal::NeedsProtocol`] counts as passing if [`Shards::coverage`] finds the command covered.
//! 3. No envelope, receipt, answer or refusal leaves the shard before the entries that it reflects are final.
//!
//! This crate must not perform I/O, read clocks or let randomness affect a result.
//!
//! # File map
//!
//! - The vote timeout and the protocol's limits: this file.
//! - Placement of ids: `placement.rs`. Routing of chains: `routing.rs`. Messages: `channel.rs`.
//! - Pins: `pins.rs`. The two-phase commit: `coordinator.rs`, `participant.rs`.

#![deny(missing_docs)]

mod admission;
mod books;
mod channel;
pub mod codec;
mod command;
mod controls;
mod coordinator;
mod coverage;
mod fnv;
mod machine;
mod message;
mod participant;
mod pins;
mod placement;
mod routing;
mod snapshot;

pub use admission::accounts_of;
pub use channel::{ChannelFault, Envelope, Position, Receipt, ReceivedEnvelope};
pub use codec::DecodeError;
pub use command::{
    Answer, AttemptId, Chain, Command, Conditions, Decision, Effects, Fault, Origin, Refusal, RequestId,
    StepRecord,
};
pub use controls::{Controls, NoControls, Restrictions, Scope};
pub use coverage::{Coverage, PinView};
pub use machine::{Host, InDoubt, Shards};
pub use message::LegTotals;
pub use pins::may_wait_for_pins;
pub use placement::{Placement, PlacementError, Prefix, ShardId};
pub use routing::{
    account_chains, check_portable, home_of_accounts, home_of_transfers, is_portable, transfer_chains,
};

use ledger::Amount;

/// The rules version that adds pins, and keeps the order of requests across shards.
pub const PINS_SINCE: u32 = 9;

/// The rules version that adds [`Command::EndOfPart`].
pub const PART_MARKS_SINCE: u32 = 10;

/// The most accounts in one [`Command::Pin`]. Their mirrors must fit the timestamps of one step.
pub const PINNED_ACCOUNTS_MAX: usize = 2 * ledger::EVENTS_PER_REQUEST_MAX;

/// How long a coordinator waits for votes before it aborts. Participants never time out.
pub const VOTE_TIMEOUT_NS: u64 = 10_000_000_000;

/// How far an entry's timestamp may jump ahead of the shard's clock to stay later than its cause on another shard.
pub const CLOCK_JUMP_MAX_NS: u64 = 250_000_000;

/// The largest amount that may cross shards. Mirror and transit accounts have no reservations of their own, and this
/// bound keeps their totals from overflowing in fewer than 2^48 transfers.
pub const AMOUNT_MAX: Amount = Amount(1 << 80);

/// While this many messages to a peer are unacknowledged, new chains that need the peer are refused as busy.
pub const BACKLOG_MAX: usize = 16_384;

/// The maximum number of shards, including shard 0.
pub const SHARDS_MAX: usize = 256;
