//! The calls that a node makes to the writer of another shard, and their dispatch on that writer.
//!
//! A call is its number and its arguments. Numbers must never be reused, because nodes of different versions call each
//! other during an upgrade.

use super::encoding::{Query, RemoteWrite};
use super::own_shard::{LedgerTotals, OwnShard};
use super::{AllShards, Node, ShardStatus};
use crate::{
    AccountEntryFilter, AccountView, BalanceAt, Page, ReadError, Reply, ScheduledPage, ScheduledTransferView,
    StepsApplied, SubmitError, TransferRecord, TransferView,
};
use boxed_async::boxed;
use futures::future::BoxFuture;
use ledger::{
    AccountId, ActorId, Control, EncryptedMetadata, Events, LedgerId, TimestampNs, Transfer, TransferId,
    TransferReply,
};
use shards::codec::{self, Codec};
use shards::{DecodeError, Envelope, ReceivedEnvelope, ShardId};
use std::time::{Duration, Instant};

/// What a call needs from the node that serves it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CallKind {
    /// The node must confirm that it is still its shard's writer.
    Read,
    /// The node must be its shard's writer.
    Write,
}

/// Why a call has no response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransportError {
    /// No writer of the shard has received the call.
    NotDelivered,
    /// The writer may have received it.
    ResponseLost,
}

/// Carries calls between shards. It must authenticate both sides, because a call is trusted completely.
pub trait ShardTransport: Send + Sync + 'static {
    /// Passes a request to [`Node::serve_call`] on the writer of `shard`, and returns its response.
    fn call(
        &self,
        shard: ShardId,
        kind: CallKind,
        request: Vec<u8>,
    ) -> BoxFuture<'_, Result<Vec<u8>, TransportError>>;
}

const WRITE: u8 = 100;
const DELIVER: u8 = 101;
const JOIN_WAIT_MAX: Duration = Duration::from_secs(10);
const JOIN_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// One shard, which may be this node's own.
#[derive(Clone, Copy)]
pub(super) struct Target<'a> {
    all: &'a AllShards,
    shard: ShardId,
}

impl AllShards {
    pub(super) fn on(&self, shard: ShardId) -> Target<'_> {
        Target { all: self, shard }
    }

    pub(super) fn owner_of(&self, id: u128) -> Target<'_> {
        self.on(self.placement.owner(id))
    }
}

impl Target<'_> {
    /// Waits for a shard that is being added, so that reads of all shards do not fail meanwhile.
    async fn read<T: Codec>(self, request: Vec<u8>) -> Result<T, ReadError> {
        let weights = self.all.placement.weights();
        let may_be_joining = self.shard.0 as usize == weights.len() - 1 && weights.last() == Some(&0);
        let give_up_at = Instant::now() + JOIN_WAIT_MAX;
        loop {
            let response = self
                .all
                .node
                .call(self.shard, CallKind::Read, request.clone())
                .await;
            match response.unwrap_or(Err(ReadError::Unavailable)) {
                Err(ReadError::Unavailable) if may_be_joining && Instant::now() < give_up_at => {
                    tokio::time::sleep(JOIN_POLL_INTERVAL).await;
                }
                Err(ReadError::Unavailable) => return Err(ReadError::ShardUnavailable(self.shard)),
                result => return result,
            }
        }
    }
}

impl Node {
    async fn call<T: Codec>(
        &self,
        shard: ShardId,
        kind: CallKind,
        request: Vec<u8>,
    ) -> Result<T, TransportError> {
        let link = self
            .inner
            .sharding
            .link
            .get()
            .ok_or(TransportError::NotDelivered)?;
        let response = link.transport.call(shard, kind, request).await?;
        codec::decode(&response).map_err(|error| {
            tracing::error!(%error, %shard, "another shard's response is malformed");
            TransportError::ResponseLost
        })
    }

    /// Submits a write to the writer of another shard.
    pub(super) async fn call_write(&self, shard: ShardId, write: RemoteWrite) -> Result<Reply, SubmitError> {
        let request = codec::encode(&(WRITE, write));
        self.call(shard, CallKind::Write, request).await?
    }

    /// Delivers messages to the writer of another shard.
    pub(super) async fn call_deliver(
        &self,
        shard: ShardId,
        envelopes: Vec<Envelope>,
    ) -> Result<StepsApplied, SubmitError> {
        let request = codec::encode(&(DELIVER, envelopes));
        self.call(shard, CallKind::Write, request).await?
    }

    /// Serves the request of another shard's node, and returns the response.
    ///
    /// # Errors
    /// [`DecodeError`] if the request is malformed. Nothing was done.
    #[boxed]
    pub async fn serve_call(&self, request: &[u8]) -> Result<Vec<u8>, DecodeError> {
        // The first byte is the format version, which decoding checks.
        Ok(match *request.get(1).ok_or(DecodeError::Length)? {
            WRITE => {
                let (_, write): (u8, RemoteWrite) = codec::decode(request)?;
                let (share, request, preconditions) = write.into_request();
                codec::encode(&self.write_here(share, request, preconditions).await)
            }
            DELIVER => {
                let (_, envelopes): (u8, Vec<ReceivedEnvelope>) = codec::decode(request)?;
                let steps = envelopes.into_iter().map(|it| shards::Command::Deliver(it.0));
                codec::encode(&self.apply_steps(steps.collect()).await)
            }
            number => match self.all_shards() {
                Some(all) => serve_read(all.own(), number, request).await?,
                None => codec::encode(&Err::<u8, _>(ReadError::Unavailable)),
            },
        })
    }
}

/// For fuzzers: whether `bytes` decode as the request or the response of the call `number`.
#[doc(hidden)]
pub fn fuzz_shard_call(number: u8, bytes: &[u8]) -> bool {
    match number {
        WRITE => decodes::<(u8, RemoteWrite), Result<Reply, SubmitError>>(bytes),
        DELIVER => decodes::<(u8, Vec<ReceivedEnvelope>), Result<StepsApplied, SubmitError>>(bytes),
        _ => fuzz_read(number, bytes),
    }
}

fn decodes<Request: Codec, Response: Codec>(bytes: &[u8]) -> bool {
    codec::decode::<Request>(bytes).is_ok() || codec::decode::<Response>(bytes).is_ok()
}

impl From<TransportError> for SubmitError {
    fn from(error: TransportError) -> Self {
        match error {
            TransportError::NotDelivered => Self::SHARD_UNAVAILABLE,
            TransportError::ResponseLost => Self::Unknown,
        }
    }
}

/// Nests its arguments into pairs, as values, patterns or types.
macro_rules! pairs {
    ($last:tt) => { $last };
    ($first:tt, $($rest:tt),+) => { ($first, pairs!($($rest),+)) };
}

/// Declares reads. Each is a method of [`OwnShard`], and becomes one of [`Target`].
macro_rules! reads {
    ($($number:literal => $name:ident($($argument:ident: $kind:ty),*) -> $result:ty;)+) => {
        impl Target<'_> {
            $(pub(super) async fn $name(self, $($argument: $kind),*) -> Result<$result, ReadError> {
                if self.shard == self.all.node.shard() {
                    return self.all.own().$name($($argument),*).await;
                }
                let number: u8 = $number;
                self.read(codec::encode(&pairs!(number $(, $argument)*))).await
            })+
        }

        async fn serve_read(own: OwnShard<'_>, number: u8, request: &[u8]) -> Result<Vec<u8>, DecodeError> {
            match number {
                $($number => {
                    let pairs!(_ $(, $argument)*): pairs!(u8 $(, $kind)*) = codec::decode(request)?;
                    Ok(codec::encode(&Box::pin(own.$name($($argument),*)).await))
                })+
                _ => Err(DecodeError::Invalid("call number")),
            }
        }

        fn fuzz_read(number: u8, bytes: &[u8]) -> bool {
            match number {
                $($number => decodes::<pairs!(u8 $(, $kind)*), Result<$result, ReadError>>(bytes),)+
                _ => false,
            }
        }
    };
}

// 11 and 27 are retired.
reads! {
    1 => accounts(ids: Vec<AccountId>) -> Vec<AccountView>;
    2 => transfers(ids: Vec<TransferId>) -> Vec<TransferView>;
    3 => any_transfer_used(ids: Vec<TransferId>) -> bool;
    4 => transfer_records(ids: Vec<TransferId>) -> Vec<TransferRecord>;
    5 => last_timestamp() -> TimestampNs;
    6 => account_rows(account: AccountEntryFilter, query: Query) -> Page<TransferView>;
    7 => transfers_until(cut: TimestampNs, query: Query) -> Page<TransferView>;
    8 => accounts_until(cut: TimestampNs, query: Query) -> Page<AccountView>;
    9 => balances_at(account: AccountId, times: Vec<TimestampNs>) -> Vec<BalanceAt>;
    10 => totals_at(cut: TimestampNs, ledger: LedgerId) -> LedgerTotals;
    12 => ledgers() -> Vec<LedgerId>;
    13 => open_holds(account: AccountId, before: TimestampNs, limit: u32) -> Vec<TransferView>;
    14 => hold_resolution(hold: TransferId) -> Option<TransferView>;
    15 => refund_records(originals: Vec<TransferId>) -> EncryptedMetadata;
    16 => scheduled(account: AccountId, after: Option<(TimestampNs, TransferId)>, limit: u32) -> ScheduledPage;
    17 => lookup_scheduled(ids: Vec<TransferId>) -> Vec<ScheduledTransferView>;
    18 => schedule_authors(accepted: Vec<(TransferId, TimestampNs)>) -> Vec<ActorId>;
    19 => failed_transfers(failed: Vec<(TransferId, TimestampNs)>) -> (Vec<Transfer>, codec::DayAttributes);
    20 => attachment(written_at: TimestampNs) -> EncryptedMetadata;
    21 => preview(actor: ActorId, chain: Events<Transfer>) -> (Vec<TransferReply>, Option<Control>);
    22 => limit_usage(accounts: Vec<AccountId>) -> Vec<Option<super::encoding::Usage>>;
    23 => has_prepared_leg(account: AccountId) -> bool;
    24 => status() -> ShardStatus;
    25 => rows_until(cut: TimestampNs, query: Query) -> Page<(ledger::Row, bool)>;
    26 => all_open_holds() -> Vec<Transfer>;
    28 => channel_end(peer: ShardId) -> super::rollback::ChannelEnd;
    29 => relations(ids: Vec<TransferId>) -> Vec<super::Relations>;
    30 => chain(id: TransferId) -> Vec<TransferId>;
    31 => with_reference_until(cut: TimestampNs, query: Query, reference: String) -> Page<TransferView>;
    32 => text_inventory(accounts: std::collections::BTreeSet<AccountId>) -> crate::TextInventory;
    33 => pooled_legs(ids: Vec<TransferId>) -> Vec<TransferId>;
    34 => renewal_after(resolution: TransferId) -> Option<TransferView>;
    35 => original_holds(ids: Vec<TransferId>) -> Vec<(TransferId, TransferId)>;
    40 => lookup_accounts_at(cut: TimestampNs, ids: Vec<AccountId>) -> Vec<AccountView>;
    41 => accept_rescreen(revision: u64, covered: Vec<ShardId>) -> bool;
    50 => rules_version() -> u32;
    51 => first_refusal(actor: ActorId, chain: Vec<Transfer>) -> Option<(u32, Control)>;
    70 => account_page(cut: TimestampNs, ledger: Option<LedgerId>, first: u32) -> super::surveys::AccountPage;
    71 => late_copies(cut: TimestampNs) -> Vec<super::closing::LateCopy>;
    60 => lock_imports(holder: u128, keys: Vec<u16>) -> bool;
    61 => renew_import_locks(holder: u128) -> bool;
    80 => is_full() -> bool;
    81 => lacks_room_for_accounts(ids: Vec<AccountId>) -> bool;
    82 => transfers_without_room(transfers: Vec<Transfer>) -> Vec<TransferId>;
}
