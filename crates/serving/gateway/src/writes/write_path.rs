//! The stages that every write of accounts, transfers or a ledger passes before it is queued.

use crate::accounts::{ledger_event, new_account_event};
use crate::action::CREATE_TRANSFERS;
use crate::authorizer::Permissions;
use crate::control_commands::proposer_of;
use crate::name_screening::{holder, needs_approval, payment_subjects};
use crate::probed::has_only_probe_ids;
use crate::writes::effects::Decision;
use crate::writes::operations::{Progress, ResultRestriction, WriteOptions};
use crate::writes::retried_metadata::RequestMetadata;
use crate::writes::reviews::without_reason;
use crate::{Action, AuthError, PendingWrite, Request, Write, Writes};
use controls_state::WaitKind;
use controls_state::compliance::Finding;
use ledger::Events;
use node::{Preconditions, Screened, SubmitError};
use std::time::Instant;

/// A block costs more CPU time than a request of this size does.
const SMALL_CALL_TRANSFERS_MAX: usize = 16;

/// A write on its way through the stages.
struct Admission<'a> {
    writes: &'a Writes,
    request: Request<'a>,
    /// The write's own operation, also within a stream.
    action: &'static Action,
    write: Write,
    options: WriteOptions,
    /// What the stages have relied on. The sequencer checks it when it applies the write.
    preconditions: Preconditions,
    /// Describes the request as it was sent, if some of its transfers were withheld.
    restriction: Option<Box<ResultRestriction>>,
}

impl Writes {
    /// Runs the stages, and runs them again if something that they relied on has changed before the write was applied.
    pub(crate) async fn admit_and_enqueue(
        &self,
        request: Request<'_>,
        write: Write,
        options: WriteOptions,
        mut earlier_requests_done: Option<impl Future<Output = ()>>,
    ) -> Result<PendingWrite, AuthError> {
        request.note_write(&self.node, &write);
        if let Some(delay) = self.compliance.delay_for_monitoring(write.transfers().len()) {
            let time_left = request.deadline.saturating_duration_since(Instant::now());
            tokio::time::sleep(delay.min(time_left / 4)).await;
        }
        // Calls to other shards can overtake each other, so a stream has only one in flight.
        let must_wait = earlier_requests_done.is_some() && !self.node.owns_all(write.ids());
        let is_small_call =
            earlier_requests_done.is_none() && write.transfers().len() <= SMALL_CALL_TRANSFERS_MAX;
        let mut admission = Admission::new(self, request, write, options);
        loop {
            let denial = admission.authorize().await?;
            if denial.is_none() {
                admission.resolve_follow_ups().await?;
            }
            let depends_on_earlier = must_wait || admission.preconditions.can_be_outdated();
            if let Some(done) = earlier_requests_done.take_if(|_| depends_on_earlier) {
                let waited = tokio::time::timeout_at(request.deadline.into(), done).await;
                waited.map_err(|_| AuthError::DeadlineExceeded)?;
                continue;
            }
            if let Some(denial) = denial {
                return Err(denial);
            }
            if admission.write.has_refused_text() {
                Box::pin(admission.withhold_refused_text()).await?;
                if admission.write.transfers().is_empty() {
                    return Ok(admission.without_transfers());
                }
            }
            admission.validate().await?;
            admission.screen().await?;
            admission.hold_for_review().await?;
            if is_small_call {
                // This thread first prepares the other requests that are ready, so that they share a block and its disk flush.
                tokio::task::yield_now().await;
            }
            if let Some(pending) = admission.enqueue(must_wait).await? {
                return Ok(pending);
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
                return Box::pin(self.authorize_transfer_effects(
                    deadline,
                    permissions,
                    &events.events,
                    &events.metadata,
                ))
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

    /// Screens a write. Returns `None` if it needs no screening, or if screening cannot run.
    pub(crate) async fn screen_write(
        &self,
        request: Request<'_>,
        write: &Write,
        options: &WriteOptions,
    ) -> Result<Option<Screened>, AuthError> {
        let subjects = match write {
            Write::Transfers(transfers) => {
                let is_refund = options.is_refund;
                let (screened, named) = self
                    .screen_transfers(request, transfers, &transfers.texts, is_refund)
                    .await?;
                // Text that could not be screened may well have had names.
                if !is_refund && (screened.is_some() || payment_subjects(transfers, &[]).is_empty()) {
                    self.compliance.count_payments(&transfers.events, &named);
                }
                return Ok(screened);
            }
            Write::Accounts(Events { events, metadata }) => {
                let stated = metadata
                    .iter()
                    .map(|at| holder(events[at.index as usize].id.0, &at.sealed));
                let parts = options.parts_plan.iter().flat_map(|plan| &plan.texts);
                stated.chain(parts.map(|(id, text)| holder(id.0, text))).collect()
            }
            Write::Ledger(_) => Vec::new(),
        };
        self.screen(request, subjects).await
    }
}

impl<'a> Admission<'a> {
    fn new(writes: &'a Writes, request: Request<'a>, write: Write, options: WriteOptions) -> Self {
        let action = match request.action.stream_actions {
            [] => request.action,
            _ => write.action(),
        };
        Self {
            writes,
            request,
            action,
            write,
            options,
            preconditions: Preconditions::default(),
            restriction: None,
        }
    }

    /// Decides by the write's effects, and returns the denial if there is one.
    async fn authorize(&mut self) -> Result<Option<AuthError>, AuthError> {
        let Self {
            writes,
            request,
            action,
            ..
        } = *self;
        let stream = Some(request.action).filter(|it| !it.stream_actions.is_empty());
        let permissions =
            writes
                .authorizer
                .permissions(&writes.node.access(), request.caller, action, stream)?;
        let decision = writes
            .authorize_write(request.deadline, &permissions, &self.write)
            .await?;
        self.preconditions = decision.preconditions;
        (self.preconditions.unused_transfers).extend(self.write.unused_ids());
        let transfers = self.write.transfers();
        if !decision.denied.is_empty()
            && action.name == CREATE_TRANSFERS.name
            && transfers.len() > 1
            && writes.may_name_denied(request, &permissions, transfers)
        {
            return Ok(Some(AuthError::TransfersNotAllowed(decision.denied)));
        }
        Ok((!decision.is_allowed).then_some(AuthError::NotAllowed(action.name)))
    }

    /// Gives the text of posts and voids the keys of their holds, and marks the follow-ups that name another party.
    async fn resolve_follow_ups(&mut self) -> Result<(), AuthError> {
        let (writes, deadline) = (self.writes, self.request.deadline);
        if let Write::Transfers(payments) = &mut self.write
            && !payments.metadata.is_empty()
        {
            let unused = &mut self.preconditions.unused_transfers;
            unused.extend(Box::pin(writes.encrypt_for_holds(deadline, &mut payments.stored)).await?);
            unused.extend(
                Box::pin(writes.mark_party_changes(deadline, payments, self.options.is_refund)).await?,
            );
        }
        Ok(())
    }

    /// Takes the chains with a card number or a mistyped IBAN or BIC out of the request.
    async fn withhold_refused_text(&mut self) -> Result<(), AuthError> {
        let Self { writes, request, .. } = *self;
        self.restriction = writes.result_restriction(request, &self.write);
        if let (Write::Transfers(payments), Some(restriction)) = (&mut self.write, &mut self.restriction) {
            request.note_unbooked();
            restriction.withheld = writes
                .withhold_refused_text(request.deadline, self.action, payments, self.options.is_refund)
                .await?;
        }
        Ok(())
    }

    fn without_transfers(self) -> PendingWrite {
        PendingWrite {
            progress: Progress::Done(node::Reply::Transfers(Vec::new())),
            deadline: self.request.deadline,
            metadata: None,
            restriction: self.restriction,
            monitored_texts: Vec::new(),
        }
    }

    /// Refuses what the ledger could not store or show, and activates the rules that the write needs.
    async fn validate(&mut self) -> Result<(), AuthError> {
        let (writes, write) = (self.writes, &self.write);
        if writes.node.has_full_shard() {
            let would_overfill = writes
                .node
                .would_overfill_shard(write.accounts(), write.transfers());
            if Box::pin(writes.await_read(self.request.deadline, would_overfill)).await? {
                return Err(SubmitError::MemoryFull.into());
            }
        }
        writes.require_may_mark(self.request, write)?;
        if !write.accounts().is_empty() {
            self.preconditions
                .missing_accounts
                .extend(writes.unassigned_numbers(write.accounts()));
            Box::pin(writes.require_no_twins(self.request, write.accounts())).await?;
        }
        if write.has_metadata() {
            Box::pin(writes.require_readable_metadata(self.request.deadline, self.action, write)).await?;
        }
        Ok(())
    }

    /// Searches the sanctions lists. The sequencer refuses what was hit.
    async fn screen(&mut self) -> Result<(), AuthError> {
        if let Some(plan) = &self.options.parts_plan {
            plan.add_to(&mut self.preconditions);
        }
        if self.writes.node.is_screening_on() {
            let screened = self.writes.screen_write(self.request, &self.write, &self.options);
            self.preconditions.screened = Box::pin(screened).await?;
        }
        Ok(())
    }

    /// Whether the sender lets the whole request wait. One batch of a file must not, because the rest would not follow.
    fn may_wait(&self) -> bool {
        self.request.caller.wants_review
            && self.options.import_lock_holder.is_none()
            && !self.write.transfers().is_empty()
    }

    /// Turns a request with a hit into a review, and then fails with the number of its proposal.
    async fn hold_for_review(&mut self) -> Result<(), AuthError> {
        let (writes, may_wait) = (self.writes, self.may_wait());
        let Write::Transfers(payments) = &self.write else {
            return Ok(());
        };
        let is_import = self.options.import_lock_holder.is_some();
        if !is_import && (self.options.is_refund || !payments.metadata.is_empty()) {
            writes.check_repeated_review(self.request, payments)?;
        }
        match &mut self.preconditions.screened {
            Some(screened) if may_wait && !screened.findings.is_empty() => {
                writes
                    .hold_for_review(self.request, payments, &self.options, &screened.findings)
                    .await?
            }
            // An import that runs outside the node knows no reviews, and could pay a waiting payment again.
            Some(screened) if is_import && writes.has_open_reviews() => {
                let repeats = writes.compare_with_reviews(payments)?.into_keys();
                screened.findings.extend(repeats.map(|id| Finding::refusal(id.0)));
            }
            _ => {}
        }
        Ok(())
    }

    /// Hands the write to the sequencer, which enforces approval, freezes and limits. Returns `None` if it was outdated.
    async fn enqueue(&mut self, must_wait: bool) -> Result<Option<PendingWrite>, AuthError> {
        let Self { writes, request, .. } = *self;
        let WriteOptions {
            markers,
            import_lock_holder,
            is_refund,
            ..
        } = self.options;
        let may_wait = self.may_wait();
        let preconditions = Preconditions {
            proposer: may_wait.then(|| proposer_of(request.caller, WaitKind::UndisclosedApproval)),
            markers,
            import_lock_holder,
            ..std::mem::take(&mut self.preconditions)
        };
        let ledgers = writes.inherited_ledgers(request, self.write.transfers()).await?;
        let metadata = RequestMetadata::from_write(&writes.node, &self.write);
        let restriction = writes.result_restriction(request, &self.write);
        let monitored_texts = writes.texts_for_monitor(&self.write, is_refund);
        let may_repeat = preconditions.can_be_outdated();
        let body = match may_repeat {
            true => self.write.clone().take_body(is_refund),
            false => self.write.take_body(is_refund),
        };
        let queued = writes.enqueue_in(ledgers, request, request.caller.actor_id(), body, preconditions)?;
        // No later request of a stream may overtake one that passes the stages again.
        let progress = if may_repeat || must_wait || may_wait {
            let reply = writes.await_reply(queued, request.deadline).await;
            if may_repeat
                && let Write::Transfers(payments) = &self.write
                && needs_approval(&reply)
            {
                writes
                    .record_hits_before_approval(request, payments, is_refund)
                    .await?;
            }
            match reply {
                Err(error @ AuthError::Submit(SubmitError::PreconditionFailed)) if may_repeat => {
                    let has_plan = !self.write.unused_ids().is_empty() || self.options.parts_plan.is_some();
                    return (!has_plan).then_some(None).ok_or(error);
                }
                Err(error) if may_wait => return Err(without_reason(error)),
                reply => Progress::Done(reply?),
            }
        } else {
            Progress::Queued(queued)
        };
        Ok(Some(PendingWrite {
            progress,
            deadline: request.deadline,
            metadata,
            restriction: self.restriction.take().or(restriction),
            monitored_texts,
        }))
    }
}
