//! The operations that write: each sends its request down the [write path](crate::writes::write_path), waits for it, and filters
//! its results.

use crate::accounts::ledger_event;
use crate::action::{CREATE_ACCOUNTS, CREATE_TRANSFERS, DESCRIBE_LEDGER};
use crate::controls::rules_activation::unexpected_reply;
use crate::enforcer::QueuedWrite;
use crate::reads::read_filter::ReadFilter;
use crate::writes::account_openings::PartsPlan;
use crate::writes::refused_text::{Withheld, add_withheld};
use crate::writes::retried_metadata::RequestMetadata;
use crate::writes::stated_texts::StatedText;
use crate::{Action, AuthError, Filtered, Payments, Request, RequestKey, TransferResults, Writes};
use boxed_async::boxed;
use ledger::{
    Account, AccountId, AccountReply, CreateTransferResult, DescribeLedgerResult, Events, LedgerDescription,
    LedgerId, TransactionOutcome, Transfer, TransferId, TransferReply,
};
use node::{IdempotencyMarkers, NotAcrossShards, Reply, RequestBody, SubmitError};
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Instant;
use wire::keys::RequestKind;

/// A request that creates accounts or transfers, or describes a ledger.
#[derive(Clone, Debug)]
pub enum Write {
    Accounts(Events<Account>),
    Transfers(Payments),
    Ledger(LedgerDescription),
}

/// What a request needs in addition to its events.
#[derive(Default)]
pub(crate) struct WriteOptions {
    pub markers: Option<IdempotencyMarkers>,
    pub import_lock_holder: Option<u128>,
    /// Whether the transfers are refunds.
    pub is_refund: bool,
    /// What is screened and stored together with new accounts.
    pub parts_plan: Option<Arc<PartsPlan>>,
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
    pub(crate) progress: Progress,
    pub(crate) deadline: Instant,
    pub(crate) monitored_texts: Vec<(TransferId, StatedText)>,
    pub(crate) metadata: Option<Box<RequestMetadata>>,
    /// `None` if the caller may read everything and no control can refuse a transfer.
    pub(crate) restriction: Option<Box<ResultRestriction>>,
}

pub(crate) enum Progress {
    Queued(QueuedWrite),
    Done(Reply),
}

/// The caller's read filter, and the events whose results it applies to.
pub(crate) struct ResultRestriction {
    filter: ReadFilter,
    accounts: Vec<AccountId>,
    /// Empty if the filter hides nothing.
    transfers: Vec<Transfer>,
    /// For looking up which control refused a transfer.
    transfer_ids: Vec<TransferId>,
    pub(crate) withheld: Withheld,
}

impl Write {
    pub(crate) fn action(&self) -> &'static Action {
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

    pub(crate) fn unused_ids(&self) -> &[TransferId] {
        match self {
            Self::Transfers(payments) => &payments.unused_ids,
            _ => &[],
        }
    }

    pub(crate) fn has_refused_text(&self) -> bool {
        matches!(self, Self::Transfers(payments) if !payments.refusals.is_empty())
    }

    pub(crate) fn accounts(&self) -> &[Account] {
        match self {
            Self::Accounts(events) => &events.events,
            _ => &[],
        }
    }

    pub(crate) fn ids(&self) -> impl Iterator<Item = u128> {
        let transfers = self.transfers().iter().map(|it| it.id.0);
        transfers.chain(self.accounts().iter().map(|it| it.id.0))
    }

    /// Moves the events into a request for the node.
    pub(crate) fn take_body(&mut self, is_refund: bool) -> RequestBody {
        fn take<E>(from: &mut Events<E>) -> Events<E> {
            Events {
                events: std::mem::take(&mut from.events),
                metadata: std::mem::take(&mut from.metadata),
            }
        }
        assert!(
            !self.has_refused_text(),
            "refused text must not reach the journal"
        );
        match self {
            Self::Transfers(payments) if is_refund => RequestBody::Refund(take(&mut payments.stored)),
            Self::Accounts(events) => RequestBody::CreateAccounts(take(events)),
            Self::Transfers(payments) => RequestBody::CreateTransfers(take(&mut payments.stored)),
            Self::Ledger(description) => RequestBody::DescribeLedger(description.clone()),
        }
    }
}

impl Writes {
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
        self.admit_and_enqueue(
            request,
            write,
            WriteOptions::default(),
            Some(earlier_requests_done),
        )
        .await
    }

    pub(crate) fn result_restriction(
        &self,
        request: Request<'_>,
        write: &Write,
    ) -> Option<Box<ResultRestriction>> {
        let filter = self.reads.write_result_filter(request.caller);
        let is_restricted = !filter.shows_all_records() || !filter.shows_all_totals();
        let transfers = write.transfers();
        let can_be_refused = !transfers.is_empty() && self.node.uses_compliance() || write.has_refused_text();
        (is_restricted || can_be_refused).then(|| {
            Box::new(ResultRestriction {
                filter,
                accounts: write.accounts().iter().map(|account| account.id).collect(),
                transfers: if is_restricted {
                    transfers.to_vec()
                } else {
                    Vec::new()
                },
                transfer_ids: transfers.iter().map(|transfer| transfer.id).collect(),
                withheld: Withheld::new(),
            })
        })
    }

    /// Waits for the result of a queued write, until its deadline.
    pub async fn await_result(&self, pending: PendingWrite) -> Result<WriteResult, AuthError> {
        let deadline = pending.deadline;
        let (reply, restriction) = self.await_unfiltered_result(pending).await?;
        self.filter_result(deadline, reply, restriction).await
    }

    pub(crate) async fn filter_result(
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
                    self.reads
                        .filter_account_results(deadline, filter, results.collect())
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
        self.hand_to_monitor(pending.monitored_texts, &reply);
        if let Some(metadata) = pending.metadata {
            let reconciled =
                tokio::time::timeout_at(pending.deadline.into(), Box::pin(metadata.reconcile(reply))).await;
            reply = reconciled.map_err(|_| AuthError::OutcomeUnknown)??;
        }
        if let (Reply::Transfers(replies), Some(restriction)) = (&mut reply, &pending.restriction)
            && !restriction.withheld.is_empty()
        {
            *replies = add_withheld(&restriction.withheld, std::mem::take(replies));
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
            withheld,
            ..
        } = *restriction;
        let mut results = match transfers.is_empty() {
            true => TransferResults::unrestricted(replies, self.node.shard_count() > 1),
            false => {
                Box::pin(
                    self.reads
                        .filter_transfer_results(deadline, &filter, transfers, replies),
                )
                .await
            }
        };
        Box::pin(
            self.reads
                .add_refusing_controls(deadline, &transfer_ids, &mut results),
        )
        .await;
        results.add_text_refusals(withheld);
        Filtered(results)
    }

    /// Authorizes a request that is not part of a stream, and waits for its unfiltered result.
    pub(crate) async fn execute_write(
        &self,
        request: Request<'_>,
        write: Write,
        options: WriteOptions,
    ) -> Result<(Reply, Option<Box<ResultRestriction>>), AuthError> {
        let pending = self
            .admit_and_enqueue(request, write, options, None::<std::future::Ready<()>>)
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
        let options_with = |markers| WriteOptions {
            markers,
            import_lock_holder: import_lock,
            is_refund,
            parts_plan: None,
        };
        let Some((key, kind)) = key else {
            return self.execute_write(request, write, options_with(None)).await;
        };
        Box::pin(self.execute_keyed_write(request, write, key, kind, options_with)).await
    }

    pub(crate) async fn execute_keyed_write(
        &self,
        request: Request<'_>,
        write: Write,
        key: &RequestKey,
        kind: RequestKind,
        options_with: impl Fn(Option<IdempotencyMarkers>) -> WriteOptions,
    ) -> Result<(Reply, Option<Box<ResultRestriction>>), AuthError> {
        let marked = key.marked_request.as_deref().unwrap_or(&write);
        let markers = match marked.has_metadata() && key.file_markers.is_none() {
            true => key.markers(kind, &self.canonical_request(marked)?),
            false => key.markers(kind, marked),
        };
        let is_retry =
            || self.has_markers_in_another_form(request.deadline, marked, |write| key.markers(kind, write));
        let result = match self
            .execute_write(request, write.clone(), options_with(Some(markers)))
            .await
        {
            Err(AuthError::Submit(SubmitError::NotAcrossShards(NotAcrossShards::FirstShardOnly))) => {
                match Box::pin(self.claim_key_for_write(request, key, markers, write.transfers())).await {
                    Ok(()) => Box::pin(self.execute_write(request, write.clone(), options_with(None))).await,
                    Err(error) => Err(error),
                }
            }
            result => result,
        };
        let (mut reply, restriction) = match result {
            Err(AuthError::Submit(SubmitError::IdempotencyKeyConflict)) if Box::pin(is_retry()).await? => {
                Box::pin(self.execute_write(request, write.clone(), options_with(None))).await?
            }
            result => result?,
        };
        let complete_chains = async {
            match (&mut reply, &write) {
                (Reply::Accounts(replies), _) => {
                    self.complete_account_chains(write.accounts(), replies).await
                }
                (Reply::Transfers(replies), Write::Transfers(payments)) => {
                    self.complete_transfer_chains(&payments.stored, replies).await
                }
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
        events: Payments,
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
    pub(crate) async fn create_chain(
        &self,
        request: Request<'_>,
        legs: Payments,
        key: Option<&RequestKey>,
        is_refund: bool,
    ) -> Result<TransactionResult, AuthError> {
        let (sent, key) = (
            legs.stored.clone(),
            key.map(|key| (key, RequestKind::Transaction)),
        );
        let (mut replies, restriction) = match self
            .execute_write_with_key(request, Write::Transfers(legs), key, None, is_refund)
            .await?
        {
            (Reply::Transfers(replies), restriction) if replies.len() == sent.events.len() => {
                (replies, restriction)
            }
            (other, _) => return Err(unexpected_reply(&other)),
        };
        let results: Vec<CreateTransferResult> = replies.iter().map(|reply| reply.result).collect();
        let mut outcome = match ledger::is_open(&results) {
            // The ledger has already decided, so a failed lookup leaves the client without the outcome.
            true => {
                let compared = self
                    .compare_with_stored_transaction(request.deadline, &sent, &mut replies)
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
            transfers: sent.events,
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
        sent: &Events<Transfer>,
        replies: &mut [TransferReply],
    ) -> Result<TransactionOutcome, AuthError> {
        let transfers = &sent.events[..];
        let ids = transfers.iter().map(|transfer| transfer.id).collect();
        let found = self.await_read(deadline, self.node.transfers(ids)).await?;
        let stored: HashMap<TransferId, ledger::DatedTransfer> = found
            .iter()
            .map(|view| (view.row.transfer.id, view.row.dated()))
            .collect();
        let requested = Vec::from_iter(sent.all_dated());
        if let Some((index, result)) = ledger::first_unlike_stored(&requested, |id| stored.get(&id).copied())
        {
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
