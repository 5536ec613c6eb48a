//! The path of a write: authorize it, queue it, wait for it, and filter its results.

use super::accounts::{ledger_event, new_account_event};
use super::effects::Decision;
use super::read_filter::ReadFilter;
use super::retried_metadata::RequestMetadata;
use super::{Filtered, RequestKey, TransferResults};
use crate::action::{CREATE_ACCOUNTS, CREATE_TRANSFERS, DESCRIBE_LEDGER};
use crate::authorizer::Permissions;
use crate::gateway::{QueuedWrite, unexpected_reply};
use crate::probed::has_only_probe_ids;
use crate::{Action, AuthError, Gateway, Request};
use boxed_async::boxed;
use ledger::{
    ACCEPTANCE_ORDER_SINCE, Account, AccountId, AccountReply, CreateTransferResult, DescribeLedgerResult,
    Events, LedgerDescription, LedgerId, SCHEDULED_SINCE, TransactionOutcome, Transfer, TransferFlags,
    TransferId, TransferReply,
};
use node::{NotAcrossShards, Preconditions, Reply, RequestBody, SubmitError};
use std::collections::HashMap;
use std::time::Instant;
use wire::keys::RequestKind;

/// A request that creates accounts or transfers, or describes a ledger.
#[derive(Clone, Debug)]
pub enum Write {
    Accounts(Events<Account>),
    Transfers(Events<Transfer>),
    Ledger(LedgerDescription),
}

/// What a request needs in addition to its events.
#[derive(Default)]
struct WriteOptions {
    preconditions: Preconditions,
    /// Whether the transfers are refunds.
    is_refund: bool,
}

/// The result of a [`Write`] of the same kind.
#[derive(Debug)]
pub enum WriteResult {
    Accounts(Filtered<Vec<AccountReply>>),
    Transfers(Filtered<TransferResults>),
    Ledger(DescribeLedgerResult),
}

/// The result of a transaction.
#[derive(Debug)]
pub struct TransactionResult {
    /// The transfers that were submitted.
    pub transfers: Vec<Transfer>,
    pub outcome: TransactionOutcome,
    pub results: Filtered<TransferResults>,
}

/// A write that has been queued. [`Gateway::await_result`] waits for it.
pub struct PendingWrite {
    progress: Progress,
    deadline: Instant,
    metadata: Option<Box<RequestMetadata>>,
    /// `None` if the caller may read everything and no control can refuse a transfer.
    restriction: Option<Box<ResultRestriction>>,
}

enum Progress {
    Queued(QueuedWrite),
    Done(Reply),
}

/// The caller's read filter, and the events whose results it applies to.
struct ResultRestriction {
    filter: ReadFilter,
    accounts: Vec<AccountId>,
    /// Empty if the filter hides nothing.
    transfers: Vec<Transfer>,
    /// For looking up which control refused a transfer.
    transfer_ids: Vec<TransferId>,
}

impl Write {
    fn action(&self) -> &'static Action {
        match self {
            Self::Accounts(_) => &CREATE_ACCOUNTS,
            Self::Transfers(_) => &CREATE_TRANSFERS,
            Self::Ledger(_) => &DESCRIBE_LEDGER,
        }
    }

    pub(crate) fn transfers(&self) -> &[Transfer] {
        match self {
            Self::Transfers(events) => &events.events,
            _ => &[],
        }
    }

    fn accounts(&self) -> &[Account] {
        match self {
            Self::Accounts(events) => &events.events,
            _ => &[],
        }
    }

    fn into_body(self, is_refund: bool) -> RequestBody {
        match self {
            Self::Transfers(events) if is_refund => RequestBody::Refund(events),
            Self::Accounts(events) => RequestBody::CreateAccounts(events),
            Self::Transfers(events) => RequestBody::CreateTransfers(events),
            Self::Ledger(description) => RequestBody::DescribeLedger(description),
        }
    }
}

impl Gateway {
    /// Authorizes one request of a stream and queues it. Requests are applied in the order of the calls.
    ///
    /// `earlier_requests_done` must complete when all earlier requests of the stream have their results. It is awaited only
    /// if this request names an account or a hold that does not exist yet.
    pub async fn submit(
        &self,
        request: Request<'_>,
        write: Write,
        earlier_requests_done: impl Future<Output = ()>,
    ) -> Result<PendingWrite, AuthError> {
        self.authorize_and_enqueue(
            request,
            write,
            WriteOptions::default(),
            Some(earlier_requests_done),
        )
        .await
    }

    async fn authorize_and_enqueue(
        &self,
        request: Request<'_>,
        mut write: Write,
        options: WriteOptions,
        mut earlier_requests_done: Option<impl Future<Output = ()>>,
    ) -> Result<PendingWrite, AuthError> {
        let (deadline, actor) = (request.deadline, request.caller.actor_id());
        let (action, via) = match request.action.stream_actions {
            [] => (request.action, None),
            _ => (write.action(), Some(request.action)),
        };
        request.note_write(&self.node, &write);
        // Calls to other shards can overtake each other, so a stream has only one in flight.
        let ids =
            (write.transfers().iter().map(|it| it.id.0)).chain(write.accounts().iter().map(|it| it.id.0));
        let must_wait = earlier_requests_done.is_some() && !self.node.owns_all(ids);
        loop {
            let permissions =
                self.authorizer
                    .permissions(&self.node.access(), request.caller, action, via)?;
            let Decision {
                is_allowed,
                denied,
                mut preconditions,
            } = self.authorize_write(deadline, &permissions, &write).await?;
            if let Write::Transfers(transfers) = &mut write
                && !transfers.metadata.is_empty()
            {
                let unused = Box::pin(self.encrypt_for_holds(deadline, transfers)).await?;
                preconditions.unused_transfers.extend(unused);
            }
            if let Some(earlier_requests_done) =
                earlier_requests_done.take_if(|_| must_wait || preconditions.can_be_outdated())
            {
                let waited = tokio::time::timeout_at(deadline.into(), earlier_requests_done).await;
                waited.map_err(|_| AuthError::DeadlineExceeded)?;
                continue;
            }
            if !denied.is_empty()
                && action.name == CREATE_TRANSFERS.name
                && write.transfers().len() > 1
                && self.may_name_denied(request, &permissions, write.transfers())
            {
                return Err(AuthError::TransfersNotAllowed(denied));
            }
            if !is_allowed {
                return Err(AuthError::NotAllowed(action.name));
            }
            if !write.accounts().is_empty() {
                preconditions
                    .missing_accounts
                    .extend(self.unassigned_numbers(write.accounts()));
                Box::pin(self.require_no_twins(request, write.accounts())).await?;
            }
            if write.has_metadata() {
                Box::pin(self.require_readable_metadata(deadline, action, &write)).await?;
            }
            if write
                .transfers()
                .iter()
                .any(|transfer| transfer.flags.contains(TransferFlags::SCHEDULED))
            {
                self.require_rules(SCHEDULED_SINCE)?;
                self.prefer_rules(ACCEPTANCE_ORDER_SINCE)?;
            }
            self.require_rules_for_references(write.metadata())?;
            let (metadata, restriction) = (
                RequestMetadata::from_write(&self.node, &write),
                self.result_restriction(request, &write),
            );
            let pending_write = |progress| PendingWrite {
                progress,
                deadline,
                metadata,
                restriction,
            };
            let screened = match self.node.is_screening_on() {
                true => Box::pin(self.screen_write(request, &write, options.is_refund)).await?,
                false => None,
            };
            let preconditions = Preconditions {
                screened,
                markers: options.preconditions.markers,
                import_lock_holder: options.preconditions.import_lock_holder,
                ..preconditions
            };
            let ledgers = self.inherited_ledgers(request, write.transfers()).await?;
            if !preconditions.can_be_outdated() {
                let reply = self.enqueue_in(
                    ledgers,
                    request,
                    actor,
                    write.into_body(options.is_refund),
                    preconditions,
                )?;
                return Ok(pending_write(match must_wait {
                    true => Progress::Done(self.await_reply(reply, deadline).await?),
                    false => Progress::Queued(reply),
                }));
            }
            // The write may need to be authorized again, so no later request of the stream may be queued
            // until it completes.
            let reply = self.enqueue_in(
                ledgers,
                request,
                actor,
                write.clone().into_body(options.is_refund),
                preconditions,
            )?;
            let reply = self.await_reply(reply, deadline).await;
            if let Write::Transfers(transfers) = &write
                && crate::compliance_work::needs_approval(&reply)
            {
                self.record_hits_before_approval(request, transfers, options.is_refund)
                    .await?;
            }
            match reply {
                Err(AuthError::Submit(SubmitError::PreconditionFailed)) => {}
                reply => return Ok(pending_write(Progress::Done(reply?))),
            }
        }
    }

    async fn authorize_write(
        &self,
        deadline: Instant,
        permissions: &Permissions,
        write: &Write,
    ) -> Result<Decision, AuthError> {
        let is_allowed = match (permissions, write) {
            (Permissions::All, _) => true,
            (Permissions::ProbeLedgerOnly, _) if !has_only_probe_ids(write) => false,
            (_, Write::Transfers(events)) => {
                return self
                    .authorize_transfer_effects(deadline, permissions, &events.events)
                    .await;
            }
            (_, Write::Accounts(events)) => events
                .events
                .iter()
                .all(|account| permissions.allows(&new_account_event(account))),
            (_, Write::Ledger(description)) => permissions.allows(&ledger_event(description.ledger)),
        };
        Ok(Decision {
            is_allowed,
            ..Decision::default()
        })
    }

    fn result_restriction(&self, request: Request<'_>, write: &Write) -> Option<Box<ResultRestriction>> {
        let filter = self.write_result_filter(request.caller);
        let is_restricted = !filter.shows_all_records() || !filter.shows_all_totals();
        let transfers = write.transfers();
        (is_restricted || !transfers.is_empty() && self.node.uses_compliance()).then(|| {
            Box::new(ResultRestriction {
                filter,
                accounts: write.accounts().iter().map(|account| account.id).collect(),
                transfers: if is_restricted {
                    transfers.to_vec()
                } else {
                    Vec::new()
                },
                transfer_ids: transfers.iter().map(|transfer| transfer.id).collect(),
            })
        })
    }

    /// Waits for the result of a queued write, until its deadline.
    pub async fn await_result(&self, pending: PendingWrite) -> Result<WriteResult, AuthError> {
        let deadline = pending.deadline;
        let (reply, restriction) = self.await_unfiltered_result(pending).await?;
        self.filter_result(deadline, reply, restriction).await
    }

    async fn filter_result(
        &self,
        deadline: Instant,
        reply: Reply,
        restriction: Option<Box<ResultRestriction>>,
    ) -> Result<WriteResult, AuthError> {
        Ok(match reply {
            Reply::Accounts(mut replies) => {
                if let Some(ResultRestriction { filter, accounts, .. }) = restriction.as_deref() {
                    let results = accounts
                        .iter()
                        .copied()
                        .zip(replies.iter_mut().map(|reply| &mut reply.result));
                    self.filter_account_results(deadline, filter, results.collect())
                        .await;
                }
                WriteResult::Accounts(Filtered(replies))
            }
            Reply::Transfers(replies) => {
                WriteResult::Transfers(self.filter_transfer_replies(deadline, restriction, replies).await)
            }
            Reply::LedgerDescribed(result) => WriteResult::Ledger(result),
            other => return Err(unexpected_reply(&other)),
        })
    }

    async fn await_unfiltered_result(
        &self,
        pending: PendingWrite,
    ) -> Result<(Reply, Option<Box<ResultRestriction>>), AuthError> {
        let mut reply = match pending.progress {
            Progress::Queued(reply) => self.await_reply(reply, pending.deadline).await?,
            Progress::Done(reply) => reply,
        };
        if let Some(metadata) = pending.metadata {
            let reconciled =
                tokio::time::timeout_at(pending.deadline.into(), Box::pin(metadata.reconcile(reply))).await;
            reply = reconciled.map_err(|_| AuthError::OutcomeUnknown)??;
        }
        Ok((reply, pending.restriction))
    }

    async fn filter_transfer_replies(
        &self,
        deadline: Instant,
        restriction: Option<Box<ResultRestriction>>,
        replies: Vec<TransferReply>,
    ) -> Filtered<TransferResults> {
        let Some(restriction) = restriction else {
            return Filtered(TransferResults::unrestricted(
                replies,
                self.node.shard_count() > 1,
            ));
        };
        let ResultRestriction {
            filter,
            transfers,
            transfer_ids,
            ..
        } = *restriction;
        let mut results = match transfers.is_empty() {
            true => TransferResults::unrestricted(replies, self.node.shard_count() > 1),
            false => Box::pin(self.filter_transfer_results(deadline, &filter, transfers, replies)).await,
        };
        Box::pin(self.add_refusing_controls(deadline, &transfer_ids, &mut results)).await;
        Filtered(results)
    }

    /// Authorizes a request that is not part of a stream, and waits for its unfiltered result.
    async fn execute_write(
        &self,
        request: Request<'_>,
        write: Write,
        options: WriteOptions,
    ) -> Result<(Reply, Option<Box<ResultRestriction>>), AuthError> {
        let pending = self
            .authorize_and_enqueue(request, write, options, None::<std::future::Ready<()>>)
            .await?;
        self.await_unfiltered_result(pending).await
    }

    /// Like [`Self::execute_write`], for a request that may have an idempotency key.
    async fn execute_write_with_key(
        &self,
        request: Request<'_>,
        write: Write,
        key: Option<(&RequestKey, RequestKind)>,
        import_lock: Option<u128>,
        is_refund: bool,
    ) -> Result<(Reply, Option<Box<ResultRestriction>>), AuthError> {
        let preconditions_with = |markers| WriteOptions {
            preconditions: Preconditions {
                markers,
                import_lock_holder: import_lock,
                ..Preconditions::default()
            },
            is_refund,
        };
        let Some((key, kind)) = key else {
            return self.execute_write(request, write, preconditions_with(None)).await;
        };
        let markers = match write.has_metadata() && key.file_markers.is_none() {
            true => key.markers(kind, &self.canonical_request(&write)?),
            false => key.markers(kind, &write),
        };
        let is_retry =
            || self.has_markers_in_another_form(request.deadline, &write, |write| key.markers(kind, write));
        let result = match self
            .execute_write(request, write.clone(), preconditions_with(Some(markers)))
            .await
        {
            Err(AuthError::Submit(SubmitError::NotAcrossShards(NotAcrossShards::FirstShardOnly)))
                if key.allows_any_shard || self.node.rules_version() >= node::CLAIMS_SINCE =>
            {
                match Box::pin(self.claim_key_for_write(request, key, markers, write.transfers())).await {
                    Ok(()) => {
                        Box::pin(self.execute_write(request, write.clone(), preconditions_with(None))).await
                    }
                    Err(error) => Err(error),
                }
            }
            result => result,
        };
        let (mut reply, restriction) = match result {
            Err(AuthError::Submit(SubmitError::IdempotencyKeyConflict)) if Box::pin(is_retry()).await? => {
                Box::pin(self.execute_write(request, write.clone(), preconditions_with(None))).await?
            }
            result => result?,
        };
        let complete_chains = async {
            match &mut reply {
                Reply::Accounts(replies) => self.complete_account_chains(write.accounts(), replies).await,
                Reply::Transfers(replies) => self.complete_transfer_chains(write.transfers(), replies).await,
                _ => Ok(()),
            }
        };
        // The ledger has already decided, so a failed lookup leaves the client without the outcome.
        let completion = tokio::time::timeout_at(request.deadline.into(), Box::pin(complete_chains)).await;
        completion
            .map_err(|_| AuthError::OutcomeUnknown)?
            .map_err(|_| AuthError::ResponseLost)?;
        Ok((reply, restriction))
    }

    #[boxed]
    pub async fn create_accounts(
        &self,
        request: Request<'_>,
        events: Events<Account>,
        key: Option<&RequestKey>,
    ) -> Result<Filtered<Vec<AccountReply>>, AuthError> {
        let key = key.map(|key| (key, RequestKind::Accounts));
        let (reply, restriction) = self
            .execute_write_with_key(request, Write::Accounts(events), key, None, false)
            .await?;
        match self.filter_result(request.deadline, reply, restriction).await? {
            WriteResult::Accounts(replies) => Ok(replies),
            _ => Err(AuthError::Internal),
        }
    }

    /// With `import_lock`, the request is rejected unless that holder still has its import locks.
    #[boxed]
    pub async fn create_transfers(
        &self,
        request: Request<'_>,
        events: Events<Transfer>,
        key: Option<&RequestKey>,
        import_lock: Option<u128>,
    ) -> Result<Filtered<TransferResults>, AuthError> {
        let key = key.map(|key| (key, RequestKind::Transfers));
        match self
            .execute_write_with_key(request, Write::Transfers(events), key, import_lock, false)
            .await?
        {
            (Reply::Transfers(replies), restriction) => Ok(self
                .filter_transfer_replies(request.deadline, restriction, replies)
                .await),
            (other, _) => Err(unexpected_reply(&other)),
        }
    }

    /// Books one linked chain. Refunds count against the refund cap of their originals.
    pub(super) async fn create_chain(
        &self,
        request: Request<'_>,
        legs: Events<Transfer>,
        key: Option<&RequestKey>,
        is_refund: bool,
    ) -> Result<TransactionResult, AuthError> {
        let (transfers, key) = (
            legs.events.clone(),
            key.map(|key| (key, RequestKind::Transaction)),
        );
        let (mut replies, restriction) = match self
            .execute_write_with_key(request, Write::Transfers(legs), key, None, is_refund)
            .await?
        {
            (Reply::Transfers(replies), restriction) if replies.len() == transfers.len() => {
                (replies, restriction)
            }
            (other, _) => return Err(unexpected_reply(&other)),
        };
        let results: Vec<CreateTransferResult> = replies.iter().map(|reply| reply.result).collect();
        let mut outcome = match ledger::is_open(&results) {
            // The ledger has already decided, so a failed lookup leaves the client without the outcome.
            true => {
                let compared = self
                    .compare_with_stored_transaction(request.deadline, &transfers, &mut replies)
                    .await;
                compared.map_err(|_| AuthError::ResponseLost)?
            }
            false => ledger::committed(&results),
        };
        let results = self
            .filter_transfer_replies(request.deadline, restriction, replies)
            .await;
        if let TransactionOutcome::Refused { index, result } = &mut outcome {
            *result = results.replies[*index].result;
        }
        Ok(TransactionResult {
            transfers,
            outcome,
            results,
        })
    }

    /// For a transaction whose first transfer exists, checks whether all its transfers exist as requested. If
    /// so, every reply becomes `exists`. If not, the reply of the first differing transfer names the
    /// difference.
    async fn compare_with_stored_transaction(
        &self,
        deadline: Instant,
        transfers: &[Transfer],
        replies: &mut [TransferReply],
    ) -> Result<TransactionOutcome, AuthError> {
        let ids = transfers.iter().map(|transfer| transfer.id).collect();
        let found = self.await_read(deadline, self.node.transfers(ids)).await?;
        let stored: HashMap<TransferId, Transfer> = found
            .iter()
            .map(|view| (view.row.transfer.id, view.row.transfer))
            .collect();
        if let Some((index, result)) = ledger::first_unlike_stored(transfers, |id| stored.get(&id)) {
            replies[index].result = result;
            return Ok(TransactionOutcome::Refused { index, result });
        }
        let all_indexes = (0..transfers.len()).collect();
        self.await_read(deadline, self.mark_as_existing(transfers, all_indexes, replies))
            .await?;
        Ok(TransactionOutcome::AlreadyCommitted)
    }

    #[boxed]
    pub async fn describe_ledger(
        &self,
        request: Request<'_>,
        description: LedgerDescription,
    ) -> Result<DescribeLedgerResult, AuthError> {
        match self
            .execute_write(request, Write::Ledger(description), WriteOptions::default())
            .await?
        {
            (Reply::LedgerDescribed(result), _) => Ok(result),
            (other, _) => Err(unexpected_reply(&other)),
        }
    }

    /// The stored description of a ledger, for a caller who may replace it.
    #[boxed]
    pub async fn description_to_replace(
        &self,
        request: Request<'_>,
        ledger: LedgerId,
    ) -> Result<Option<LedgerDescription>, AuthError> {
        let permissions =
            self.authorizer
                .permissions(&self.node.access(), request.caller, &DESCRIBE_LEDGER, None)?;
        if !permissions.allows(&ledger_event(ledger)) {
            return Err(AuthError::NotAllowed(DESCRIBE_LEDGER.name));
        }
        self.await_read(request.deadline, self.node.ledger_description(ledger))
            .await
    }
}
