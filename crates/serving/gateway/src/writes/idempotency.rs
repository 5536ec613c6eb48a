//! Idempotency keys: derives event ids and markers from a key. A marker is a reserved transfer id that
//! records that the key was used. The sequencer decides whether a key has already been used.
//!
//! Ids are derived from the user's number and the key without quotes. Two older derivations are still
//! honoured for retries: requests made before authentication was enabled used client 0, and the first release
//! did not remove quotes.
//!
//! Anyone can compute these ids and book them, so the choice of derivation ignores everything that was booked
//! after the first attempt with the key, or after authentication was enabled. A retry therefore always gets
//! the ids of the first attempt.

use crate::writes::effects::resolves_hold;
use crate::{AuthError, Request, Write, Writes};
use boxed_async::boxed;
use ledger::{AccountId, ActorId, CommandBody, RowNumber, TimestampNs, Transfer, TransferFlags, TransferId};
use node::{IdempotencyMarkers, Preconditions, RequestBody, SubmitError, TransferRecord};
use std::time::Instant;
use wire::keys::{self, Marks, RequestKind};
use wire::{KEY_BYTES_MAX, derive_id, derive_leg_id};

const ANONYMOUS: ActorId = ActorId(0);

/// The idempotency key of one request.
#[derive(Debug)]
pub struct RequestKey {
    client: ActorId,
    key_bytes: Vec<u8>,
    /// What the markers describe, if the transfers depend on earlier follow-ups and not only on the request.
    pub(crate) marked_request: Option<Box<Write>>,
    /// For a payment file, whose batches all share these markers.
    pub(crate) file_markers: Option<IdempotencyMarkers>,
}

/// The kinds of request that have their own keys, in addition to each [`RequestKind`].
#[derive(Clone, Copy, Debug)]
pub enum KeyScope {
    Refund,
    CaptureOrVoid,
    Adjust,
    PaymentFile,
}

impl RequestKey {
    pub(crate) fn scoped(request: Request<'_>, scope: KeyScope, header_value: &[u8]) -> Self {
        // No client's key contains a NUL. These bytes are hashed into markers, so they must never change.
        let suffix = match scope {
            KeyScope::Refund => "\0refund",
            KeyScope::CaptureOrVoid => "\0capture",
            KeyScope::Adjust => "\0adjust",
            KeyScope::PaymentFile => "\0file",
        };
        Self {
            client: request.caller.actor_id(),
            key_bytes: [&*keys::unquoted(header_value), suffix.as_bytes()].concat(),
            marked_request: None,
            file_markers: None,
        }
    }

    /// The derived id for the event at `index`, used if the event has none.
    #[must_use]
    pub fn derived_id(&self, index: u32) -> u128 {
        derive_id(self.client, &self.key_bytes, index)
    }

    pub(crate) fn markers(&self, kind: RequestKind, request: &Write) -> IdempotencyMarkers {
        if let Some(markers) = self.file_markers {
            return markers;
        }
        let (client, key) = (self.client, self.key_bytes.as_slice());
        to_node_markers(match request {
            Write::Accounts(events) => keys::marks_of_accounts(client, key, events),
            Write::Transfers(events) => keys::marks_of_transfers(client, key, kind, events),
            Write::Ledger(_) => unreachable!("describing a ledger takes no idempotency key"),
        })
    }

    fn key_marker(&self, kind: RequestKind) -> TransferId {
        TransferId(keys::mark_of_key(self.client, &self.key_bytes, kind))
    }

    /// The ids that this key can derive for a request with this many events.
    fn derived_ids(&self, kind: RequestKind, event_count: usize) -> Vec<u128> {
        let indexes = (0u32..).take(event_count);
        match kind {
            // A transaction has at most as many transfers as postings.
            RequestKind::Transaction => {
                let transaction_id = self.derived_id(0);
                indexes
                    .map(|index| derive_leg_id(transaction_id, index))
                    .collect()
            }
            RequestKind::Accounts | RequestKind::Transfers => {
                indexes.map(|index| self.derived_id(index)).collect()
            }
        }
    }
}

fn to_node_markers(marks: Marks) -> IdempotencyMarkers {
    IdempotencyMarkers {
        key: TransferId(marks.key),
        request: TransferId(marks.request),
    }
}

/// The earliest records that show a key was used.
#[derive(Clone, Copy, Default)]
struct KeyUsage {
    /// The row of its marker.
    marker_row: Option<RowNumber>,
    /// The first row under one of its transfer ids.
    first_transfer_row: Option<RowNumber>,
    /// The first account under one of its ids.
    first_account_at: Option<TimestampNs>,
}

impl Writes {
    /// The key of a request with this many events, or postings for a transaction. `header_value` is the header's
    /// value.
    pub async fn request_key(
        &self,
        request: Request<'_>,
        header_value: &[u8],
        (kind, event_count): (RequestKind, usize),
    ) -> Result<RequestKey, AuthError> {
        let (deadline, client) = (request.deadline, request.caller.actor_id());
        let new_key = |client, key_bytes: &[u8]| RequestKey {
            client,
            key_bytes: key_bytes.to_vec(),
            marked_request: None,
            file_markers: None,
        };
        let unquoted = keys::unquoted(header_value);
        let (own_key, anonymous_key, quoted_key) = (
            new_key(client, &unquoted),
            new_key(ANONYMOUS, &unquoted),
            new_key(ANONYMOUS, &keys::quoted(&unquoted)),
        );
        let is_used = async |key: &RequestKey, is_applicable: bool| match is_applicable {
            true => self.is_key_used(deadline, key, kind, event_count).await,
            false => Ok(false),
        };
        let legacy_keys_used = tokio::try_join!(
            is_used(&anonymous_key, client != ANONYMOUS),
            is_used(&quoted_key, quoted_key.key_bytes.len() <= KEY_BYTES_MAX)
        )?;
        if legacy_keys_used == (false, false) {
            return Ok(own_key);
        }
        let never = TimestampNs(u64::MAX);
        let authenticated_since = self.node.access().authentication_enabled_at().unwrap_or(never);
        let own_usage = self
            .key_usage(deadline, &own_key, (kind, event_count), never)
            .await?;
        let anonymous_usage = self
            .key_usage(deadline, &anonymous_key, (kind, event_count), authenticated_since)
            .await?;
        let quoted_usage = self
            .key_usage(deadline, &quoted_key, (kind, event_count), authenticated_since)
            .await?;
        let first_attempt_row = [
            own_usage.marker_row,
            anonymous_usage.marker_row,
            quoted_usage.marker_row,
        ]
        .into_iter()
        .flatten()
        .min();
        let came_first = |usage: KeyUsage| {
            let mut rows = usage.marker_row.into_iter().chain(usage.first_transfer_row);
            rows.any(|row| first_attempt_row.is_none_or(|first| row <= first))
                || usage
                    .first_account_at
                    .is_some_and(|at| own_usage.first_account_at.is_none_or(|own| at <= own))
        };
        Ok(match (came_first(quoted_usage), came_first(anonymous_usage)) {
            // The first release treated the quoted and unquoted forms as different keys. If both were used,
            // they stay distinct.
            (true, is_unquoted_used) if header_value == quoted_key.key_bytes || !is_unquoted_used => {
                quoted_key
            }
            (_, true) => anonymous_key,
            _ => own_key,
        })
    }

    /// The id that the key derives for each transfer, which is used if the transfer has none.
    ///
    /// A chain that resolves a hold, or schedules, balances or closes, gets ids on the only shard that can book it, so no release
    /// has booked it under others. Every other chain must keep its ids on shard 0, where a first attempt may be.
    #[must_use]
    pub fn derive_transfer_ids(&self, key: &RequestKey, transfers: &[Transfer]) -> Vec<u128> {
        let anchor_of = |it: &Transfer| match it.flags {
            _ if resolves_hold(it) => Some(it.pending_id.0),
            flags
                if flags.intersects(
                    TransferFlags::SCHEDULED | TransferFlags::BALANCING_DEBIT | TransferFlags::CLOSING_DEBIT,
                ) =>
            {
                Some(it.debit_account_id.0)
            }
            flags if flags.intersects(TransferFlags::BALANCING_CREDIT | TransferFlags::CLOSING_CREDIT) => {
                Some(it.credit_account_id.0)
            }
            _ => None,
        };
        let chains = transfers.split_inclusive(|it| !it.flags.contains(TransferFlags::LINKED));
        let anchors =
            chains.flat_map(|chain| std::iter::repeat_n(chain.iter().find_map(anchor_of), chain.len()));
        let ids = (0u32..).zip(anchors).map(|(index, anchor)| {
            let id = key.derived_id(index);
            anchor.map_or(id, |anchor| self.node.derive_beside(anchor, id))
        });
        ids.collect()
    }

    /// The id that a key derives for a capture, a void or a refund. It is on the shard of `original`.
    #[boxed]
    pub async fn derive_follow_up_id(
        &self,
        request: Request<'_>,
        scope: KeyScope,
        header_value: &[u8],
        original: u128,
    ) -> Result<u128, AuthError> {
        let mut key = RequestKey::scoped(request, scope, header_value);
        if let Some(cutoff) = self.node.access().authentication_enabled_at() {
            let anonymous_key = RequestKey {
                client: ANONYMOUS,
                ..RequestKey::scoped(request, scope, header_value)
            };
            let usage = self.key_usage(
                request.deadline,
                &anonymous_key,
                (RequestKind::Transaction, 0),
                cutoff,
            );
            if usage.await?.marker_row.is_some() {
                key = anonymous_key;
            }
        }
        Ok(self.node.derive_beside(original, key.derived_id(0)))
    }

    /// Binds a key to the content of a payment file, and returns it for the file's batches. Fails if the caller has used
    /// it for another file.
    #[boxed]
    pub async fn claim_key_for_file(
        &self,
        request: Request<'_>,
        header_value: &[u8],
        file: &[u8],
    ) -> Result<RequestKey, AuthError> {
        let key = RequestKey::scoped(request, KeyScope::PaymentFile, header_value);
        let digest = derive_id(key.client, file, 0).to_be_bytes();
        let key_and_digest = [key.key_bytes.as_slice(), digest.as_slice()].concat();
        let markers = IdempotencyMarkers {
            key: key.key_marker(RequestKind::Transfers),
            request: TransferId(derive_id(key.client, &key_and_digest, 0)),
        };
        self.claim_key(request, markers, None).await?;
        Ok(RequestKey {
            file_markers: Some(markers),
            ..key
        })
    }

    /// Binds a key on shard 0 to a request that has ids of other shards. `transfers` is empty if it creates accounts.
    pub(crate) async fn claim_key_for_write(
        &self,
        request: Request<'_>,
        key: &RequestKey,
        markers: IdempotencyMarkers,
        transfers: &[Transfer],
    ) -> Result<(), AuthError> {
        if node::fails_validation(transfers) {
            let is_used = self.node.any_transfer_used(vec![markers.key]);
            if !self.await_read(request.deadline, is_used).await? {
                return Ok(());
            }
        }
        let first_id = transfers.first().map(|it| it.id);
        self.claim_key(request, markers, first_id).await?;
        // The claim of a file names none of its payments.
        let names_every_chain = key.file_markers.is_none()
            && transfers
                .iter()
                .rev()
                .skip(1)
                .all(|it| it.flags.contains(TransferFlags::LINKED));
        if names_every_chain {
            return Ok(());
        }
        for events in node::claim_extensions(&markers, transfers) {
            let body = RequestBody::CreateTransfers(events);
            let queued = self.enqueue(request, request.caller.actor_id(), body, Preconditions::default())?;
            self.await_reply(queued, request.deadline).await?;
        }
        Ok(())
    }

    /// Records markers ahead of a request that shard 0 cannot apply in one step with them. Fails if the key belongs to
    /// another request.
    pub(crate) async fn claim_key(
        &self,
        request: Request<'_>,
        markers: IdempotencyMarkers,
        first_id: Option<TransferId>,
    ) -> Result<(), AuthError> {
        let actor = request.caller.actor_id();
        let claim = node::claim_command(actor, &markers, first_id);
        let CommandBody::CreateTransfers(events) = claim.body else {
            return Err(AuthError::Internal);
        };
        let preconditions = Preconditions {
            unused_transfers: vec![markers.key],
            ..Preconditions::default()
        };
        let queued = self.enqueue(
            request,
            actor,
            RequestBody::CreateTransfers(events),
            preconditions,
        )?;
        match self.await_reply(queued, request.deadline).await {
            Err(AuthError::Submit(SubmitError::PreconditionFailed)) => {}
            result => return result.map(drop),
        }
        let is_retry = self.node.any_transfer_used(vec![markers.request]);
        match self.await_read(request.deadline, is_retry).await? {
            true => Ok(()),
            false => Err(SubmitError::IdempotencyKeyConflict.into()),
        }
    }

    /// Whether the key was ever used. This is faster than finding out when.
    async fn is_key_used(
        &self,
        deadline: Instant,
        key: &RequestKey,
        kind: RequestKind,
        event_count: usize,
    ) -> Result<bool, AuthError> {
        let ids = key.derived_ids(kind, event_count).into_iter();
        let any_id_used = async {
            match kind {
                RequestKind::Accounts => {
                    Ok(!self.node.accounts(ids.map(AccountId).collect()).await?.is_empty())
                }
                _ => self.node.any_transfer_used(ids.map(TransferId).collect()).await,
            }
        };
        let lookups = async {
            tokio::try_join!(
                self.node.any_transfer_used(vec![key.key_marker(kind)]),
                any_id_used
            )
        };
        Ok(self.await_read(deadline, lookups).await? != (false, false))
    }

    /// The earliest uses of a key before the given time.
    async fn key_usage(
        &self,
        deadline: Instant,
        key: &RequestKey,
        (kind, event_count): (RequestKind, usize),
        cutoff: TimestampNs,
    ) -> Result<KeyUsage, AuthError> {
        let first_row = |records: Vec<TransferRecord>| {
            let rows = records.into_iter().filter_map(|record| match record {
                TransferRecord::Applied(Transfer { timestamp: at, .. }, row, _)
                | TransferRecord::Failed {
                    previous_timestamp: at,
                    row,
                    ..
                } => (at < cutoff).then_some(row),
                TransferRecord::Unused | TransferRecord::Scheduled(_) => None,
            });
            rows.min()
        };
        let mut usage = KeyUsage {
            marker_row: first_row(self.transfer_records(deadline, &[key.key_marker(kind)]).await?),
            ..KeyUsage::default()
        };
        let ids = key.derived_ids(kind, event_count).into_iter();
        if kind == RequestKind::Accounts {
            let found = self
                .await_read(deadline, self.node.accounts(ids.map(AccountId).collect()))
                .await?;
            usage.first_account_at = found
                .iter()
                .map(|view| view.account.timestamp)
                .filter(|at| *at < cutoff)
                .min();
        } else {
            usage.first_transfer_row = first_row(
                self.transfer_records(deadline, &ids.map(TransferId).collect::<Vec<_>>())
                    .await?,
            );
        }
        Ok(usage)
    }
}
