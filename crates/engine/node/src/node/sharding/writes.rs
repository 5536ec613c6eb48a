//! Sends each write to the shards that own its ids, and acknowledges a change of rights or controls only once every
//! shard enforces it.
//!
//! A request is split into chains, and each home shard gets its chains as one part. If a part fails after another
//! has succeeded, the outcome is unknown, and the caller retries with the same ids.

use super::encoding::{Body, ControlsCommand, RemoteWrite, ReplayStep};
use super::reads::in_order;
use super::{AllShards, Node};
use crate::reply::{PendingReply, ReplySender};
use crate::{
    Clock as _, LockRequest, NotAcrossShards, Preconditions, Reply, Request, RequestBody, Share, SubmitError,
    TransferRecord,
};
use access_state::Change;
use controls_state::compliance::{ComplianceAction, Target};
use controls_state::{Action, GuardedCommand};
use futures::future::join_all;
use ledger::{AccountId, ActorId, EVENTS_PER_REQUEST_MAX, EventMetadata, Events};
use shards::{Refusal, RequestId, ShardId};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::{Duration, Instant};

/// The timeout of a write that has no deadline.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a description or a label waits for the other shards. It is acknowledged without them.
const DESCRIPTION_WAIT: Duration = Duration::from_secs(1);

/// For each shard, the positions of the events that it gets.
type Parts = BTreeMap<ShardId, Vec<usize>>;

/// The sender of a request and what must hold for it, which all of its parts share.
struct Origin {
    share: Share,
    actor: ActorId,
    deadline: Instant,
    preconditions: Preconditions,
}

/// What the reply to a change on shard 0 waits for.
enum FollowUp {
    Delivery,
    DeliveryIfQuick,
    /// A leg that was prepared before the freeze is still booked.
    Freeze(AccountId),
    Approval(u64),
    ImportLocks(LockRequest),
}

/// A login adds a session, which another shard asks shard 0 about until it knows it.
fn only_grants_credentials(changes: &[Change]) -> bool {
    let is_login = changes
        .iter()
        .any(|it| matches!(it, Change::AddKey { key, .. } if key.session.is_some()));
    changes.iter().all(|change| match change {
        Change::AddKey { .. } => true,
        Change::SetCredential { kind, .. } => is_login || !access_state::is_link_kind(kind),
        Change::EndKey { .. } => false,
        _ => is_login,
    })
}

fn follow_up_of(body: &RequestBody) -> Option<FollowUp> {
    match body {
        RequestBody::LockImports(request) => Some(FollowUp::ImportLocks(request.clone())),
        RequestBody::ChangeAccess(changes) if only_grants_credentials(changes) => None,
        RequestBody::ChangeAccess(_) => Some(FollowUp::Delivery),
        RequestBody::PutDocuments(documents)
            if documents
                .iter()
                .any(|it| it.collection == records::Collection::LedgerDurability) =>
        {
            Some(FollowUp::Delivery)
        }
        RequestBody::DescribeLedger(_) | RequestBody::PutDocuments(_) => Some(FollowUp::DeliveryIfQuick),
        RequestBody::Controls(command) if matches!(command.action, Action::Recovery(_)) => {
            Some(FollowUp::Delivery)
        }
        RequestBody::Controls(command) if command.is_from_system() || !command.is_replicated() => None,
        RequestBody::Controls(command) => Some(match command.action {
            Action::Compliance(ComplianceAction::Freeze { account, .. }) => {
                FollowUp::Freeze(AccountId(account))
            }
            Action::Approve { proposal, .. } => FollowUp::Approval(proposal),
            Action::Propose(_) | Action::CloseCase { .. } => FollowUp::DeliveryIfQuick,
            _ => FollowUp::Delivery,
        }),
        _ => None,
    }
}

fn select<E: Copy>(request: &Events<E>, positions: &[usize]) -> Events<E> {
    let metadata = request.metadata.iter().filter_map(|it| {
        let index = positions.binary_search(&(it.index as usize)).ok()? as u32;
        let sealed = it.sealed.clone();
        Some(EventMetadata { index, sealed })
    });
    Events {
        events: positions.iter().map(|at| request.events[*at]).collect(),
        metadata: metadata.collect(),
    }
}

fn group<'a, E: 'a>(
    chains: impl Iterator<Item = &'a [E]>,
    home_of: impl Fn(&[E]) -> Result<ShardId, Refusal>,
) -> Result<Parts, Refusal> {
    let (mut parts, mut end) = (Parts::new(), 0);
    for chain in chains {
        parts
            .entry(home_of(chain)?)
            .or_default()
            .extend(end..end + chain.len());
        end += chain.len();
    }
    Ok(parts)
}

impl Node {
    pub(super) async fn write_here(
        &self,
        share: Share,
        request: Request,
        preconditions: Option<Preconditions>,
    ) -> Result<Reply, SubmitError> {
        let reply = self.submit_here(share, request, preconditions)?;
        reply.await.unwrap_or(Err(SubmitError::Unknown))
    }
}

impl AllShards {
    pub(in crate::node) fn submit(
        self,
        share: Share,
        request: Request,
        preconditions: Option<Preconditions>,
    ) -> Result<PendingReply, SubmitError> {
        let node = self.node.clone();
        let is_valid = (1..=EVENTS_PER_REQUEST_MAX).contains(&request.body.events());
        let Some(link) = node.inner.sharding.link.get().filter(|_| is_valid) else {
            return node.submit_here(share, request, preconditions);
        };
        let mut parts = self.split(&request.body)?;
        if preconditions.as_ref().is_some_and(Preconditions::begins_review) {
            parts = Parts::from([(ShardId::FIRST, (0..request.body.events()).collect())]);
        }
        let is_import = preconditions
            .as_ref()
            .is_some_and(|it| it.import_lock_holder.is_some());
        if preconditions.as_ref().is_some_and(|it| it.markers.is_some())
            && !parts.keys().eq([&ShardId::FIRST])
        {
            return Err(SubmitError::NotAcrossShards(NotAcrossShards::FirstShardOnly));
        }
        let is_here = parts.keys().eq([&node.shard()])
            && (node.shard() == ShardId::FIRST
                || !is_import && !self.is_above_approval_limit(request.actor, &request.body, &[]));
        let has_account_parts = preconditions
            .as_ref()
            .is_some_and(|it| it.account_parts.is_some());
        let follow_up = follow_up_of(&request.body)
            .or(has_account_parts.then_some(FollowUp::DeliveryIfQuick))
            .filter(|_| is_here);
        if is_here && follow_up.is_none() {
            return node.submit_here(share, request, preconditions);
        }
        if node
            .unreachable_shards()
            .iter()
            .any(|it| *it != ShardId::FIRST && parts.contains_key(it))
        {
            return Err(SubmitError::SHARD_UNAVAILABLE);
        }
        let mut origin = Origin {
            share,
            actor: request.actor,
            deadline: request
                .deadline
                .unwrap_or_else(|| Instant::now() + DEFAULT_TIMEOUT),
            preconditions: preconditions.clone().unwrap_or_default(),
        };
        let (sender, pending) = ReplySender::new(Instant::now());
        let deadline = origin.deadline.into();
        let work: futures::future::BoxFuture<_> = match follow_up {
            Some(follow_up) => {
                let queued = node.submit_here(share, request, preconditions)?;
                Box::pin(async move {
                    let reply = queued.await.unwrap_or(Err(SubmitError::Unknown))?;
                    self.follow_up(follow_up, origin, reply).await
                })
            }
            None => {
                origin.preconditions.part_of =
                    (parts.len() > 1).then(|| RequestId(crate::node::random_u128()));
                let intent = self.journal_intent_apart(&mut origin, &request.body, &parts)?;
                Box::pin(async move {
                    let result = self.write_parts(&origin, request.body, parts).await;
                    if let Some(intent) = intent {
                        intent
                            .await
                            .ok()
                            .and_then(Result::ok)
                            .ok_or(SubmitError::Unknown)?;
                    }
                    result
                })
            }
        };
        link.runtime.spawn(async move {
            let result = tokio::time::timeout_at(deadline, work).await;
            sender.send(result.unwrap_or(Err(SubmitError::Unknown)));
        });
        Ok(pending)
    }

    /// If no part may stay on this shard, journals the request's audit intent here while the others commit. Only this
    /// shard's next writer learns that the process which held the request's record has died.
    fn journal_intent_apart(
        &self,
        origin: &mut Origin,
        body: &RequestBody,
        parts: &Parts,
    ) -> Result<Option<PendingReply>, SubmitError> {
        if origin.preconditions.audit_intent.is_empty()
            || parts.contains_key(&self.node.shard())
                && !self.is_above_approval_limit(origin.actor, body, &[])
        {
            return Ok(None);
        }
        // This settles nothing, and only carries the intent into a block.
        let carrier = Action::AuditIntents(controls_state::IntentAction::Settle(0));
        let request = Request {
            actor: ActorId(0),
            body: RequestBody::Controls(controls_state::Command::new(0, carrier).into()),
            deadline: Some(origin.deadline),
        };
        let preconditions = Preconditions {
            audit_intent: std::mem::take(&mut origin.preconditions.audit_intent),
            ..Preconditions::default()
        };
        self.node
            .submit_here(origin.share, request, Some(preconditions))
            .map(Some)
    }

    fn split(&self, body: &RequestBody) -> Result<Parts, Refusal> {
        let placement = &*self.placement;
        let whole = |shard| Ok(Parts::from([(shard, Vec::new())]));
        match body {
            RequestBody::CreateAccounts(request) => group(shards::account_chains(&request.events), |chain| {
                shards::home_of_accounts(placement, chain)
            }),
            RequestBody::CreateTransfers(request) | RequestBody::Refund(request) => {
                group(shards::transfer_chains(&request.events), |chain| {
                    let home =
                        shards::home_of_transfers(placement, chain, matches!(body, RequestBody::Refund(_)))?;
                    shards::check_portable(placement, home, chain).map(|()| home)
                })
            }
            RequestBody::CancelScheduled(ids) => group(ids.chunks(1), |id| Ok(placement.owner(id[0].0))),
            RequestBody::Replay(step) => {
                whole(step.home_id().map_or(ShardId::FIRST, |id| placement.owner(id)))
            }
            RequestBody::ActivateRules(_) | RequestBody::Shards(_) => whole(self.node.shard()),
            RequestBody::Controls(it)
                if matches!(it.action, Action::StartLog(_) | Action::AuditIntents(_)) =>
            {
                whole(self.node.shard())
            }
            _ => whole(ShardId::FIRST),
        }
    }

    /// `records` are those of the request's ids, if they are known. A retry needs no approval.
    fn is_above_approval_limit(
        &self,
        actor: ActorId,
        body: &RequestBody,
        records: &[TransferRecord],
    ) -> bool {
        let (RequestBody::CreateTransfers(events) | RequestBody::Refund(events)) = body else {
            return false;
        };
        if !self.node.is_approval_enabled() {
            return false;
        }
        let is_refund = matches!(body, RequestBody::Refund(_));
        let is_new = |index: usize| {
            Ok::<_, Infallible>(records.get(index).is_none_or(|it| *it == TransferRecord::Unused))
        };
        let command = GuardedCommand::Transfers {
            actor,
            events,
            is_refund,
        };
        let (access, now) = (self.node.access(), self.node.clock().now());
        let Ok(reason) = self.node.controls().requirement(&access, now, command, is_new);
        reason.is_some()
    }

    async fn write_parts(
        &self,
        origin: &Origin,
        body: RequestBody,
        parts: Parts,
    ) -> Result<Reply, SubmitError> {
        if let Some(holder) = origin.preconditions.import_lock_holder
            && !parts.keys().eq([&ShardId::FIRST])
        {
            let homes = parts.keys().copied().collect();
            self.require_import_locks(holder, homes).await?;
        }
        if let RequestBody::CreateTransfers(events) | RequestBody::Refund(events) = &body
            && self.is_above_approval_limit(origin.actor, &body, &[])
        {
            let records = self
                .transfer_records(events.events.iter().map(|it| it.id).collect())
                .await;
            let records = records.map_err(|_| SubmitError::SHARD_UNAVAILABLE)?;
            // No part may be booked, and only shard 0 can store the request as a proposal.
            if self.is_above_approval_limit(origin.actor, &body, &records) {
                let whole: Vec<_> = (0..events.events.len()).collect();
                return self.write_part(origin, ShardId::FIRST, &body, &whole).await;
            }
        }
        let writes =
            (parts.iter()).map(|(shard, positions)| self.write_part(origin, *shard, &body, positions));
        let mut results = join_all(writes.collect::<Vec<_>>()).await;
        if results.len() == 1
            || results
                .iter()
                .all(|it| matches!(it, Err(error) if *error != SubmitError::Unknown))
        {
            return results.swap_remove(0);
        }
        let (mut accounts, mut transfers, mut cancelled) = (Vec::new(), Vec::new(), Vec::new());
        for (positions, result) in parts.into_values().zip(results) {
            match result {
                Ok(Reply::Accounts(replies)) => accounts.extend(positions.into_iter().zip(replies)),
                Ok(Reply::Transfers(replies)) => transfers.extend(positions.into_iter().zip(replies)),
                Ok(Reply::Cancelled(results)) => cancelled.extend(positions.into_iter().zip(results)),
                _ => return Err(SubmitError::Unknown),
            }
        }
        Ok(match body {
            RequestBody::CreateAccounts(_) => Reply::Accounts(in_order(accounts.into_iter())),
            RequestBody::CancelScheduled(_) => Reply::Cancelled(in_order(cancelled.into_iter())),
            _ => Reply::Transfers(in_order(transfers.into_iter())),
        })
    }

    async fn write_part(
        &self,
        origin: &Origin,
        shard: ShardId,
        body: &RequestBody,
        positions: &[usize],
    ) -> Result<Reply, SubmitError> {
        let mut preconditions = origin.preconditions.clone();
        if positions.len() < body.events() {
            preconditions.proposer = None;
        }
        let is_here = |id: u128| self.placement.owner(id) == shard;
        preconditions.unused_transfers.retain(|id| is_here(id.0));
        if let Some(screened) = &mut preconditions.screened {
            (screened.findings)
                .retain(|it| matches!(it.target, Target::Payment(id) | Target::Holder(id) if is_here(id)));
        }
        let body = match body {
            RequestBody::CreateAccounts(request) => Body::Accounts(select(request, positions)),
            RequestBody::CreateTransfers(request) => Body::Transfers(select(request, positions)),
            RequestBody::Refund(request) => Body::Refunds(select(request, positions)),
            RequestBody::CancelScheduled(ids) => {
                Body::Cancellations(positions.iter().map(|at| ids[*at]).collect())
            }
            RequestBody::Controls(command) => Body::Controls(ControlsCommand(command.clone())),
            RequestBody::Replay(step) => Body::Replay(ReplayStep(step.clone())),
            RequestBody::DescribeLedger(description) => Body::Description(description.clone()),
            // The API forwards these requests to shard 0 before they get here.
            _ => return Err(SubmitError::SHARD_UNAVAILABLE),
        };
        let write = RemoteWrite {
            share: origin.share,
            actor: origin.actor,
            body,
            timeout_us: Some(
                origin
                    .deadline
                    .saturating_duration_since(Instant::now())
                    .as_micros() as u64,
            ),
            preconditions: Some(preconditions),
        };
        if shard != self.node.shard() {
            return self.node.call_write(shard, write).await;
        }
        let (share, request, preconditions) = write.into_request();
        self.node.write_here(share, request, preconditions).await
    }

    async fn follow_up(
        &self,
        follow_up: FollowUp,
        origin: Origin,
        reply: Reply,
    ) -> Result<Reply, SubmitError> {
        let delivery = self.node.wait_for_other_shards();
        match follow_up {
            FollowUp::Delivery => delivery.await,
            FollowUp::DeliveryIfQuick => drop(tokio::time::timeout(DESCRIPTION_WAIT, delivery).await),
            FollowUp::Freeze(account) => self.confirm_freeze(account).await?,
            FollowUp::Approval(proposal) => {
                delivery.await;
                let executed = self
                    .node
                    .book_approved(proposal, origin.preconditions.screened)
                    .await;
                executed.map_err(|_| SubmitError::Unknown)?;
            }
            FollowUp::ImportLocks(request) => {
                let is_held =
                    matches!(reply, Reply::ImportLocksHeld(true)) && self.lock_added_shards(request).await;
                return Ok(Reply::ImportLocksHeld(is_held));
            }
        }
        Ok(reply)
    }
}
