//! Replays lost history from its proofs.
//!
//! A step is applied only if its batch belongs to the list that the caller has begun, its MAC is valid, and a recorded
//! gap has lost its timeline. It was authorized and judged when it first happened, so neither is done again.

use crate::controls::rules_activation::unexpected_reply;
use crate::name_screening::{holder, payment_subjects};
use crate::{AuthError, Controls, Request};
use boxed_async::boxed;
use compliance_jobs::{AccountingCalendar, Subject};
use controls_state::compliance::{ComplianceAction, Target};
use controls_state::recovery::{Rebooking, RecoveryAction, ReplayList};
use controls_state::{Action, Refusal, Setting};
use evidence::record::SubjectKind;
use ledger::{
    AccountFlags, AccountId, EncryptedMetadata, EventMetadata, Events, TimestampNs, Transfer, TransferFlags,
};
use node::replay::{
    DIFFERENT_CHAIN, Effect, KEY_REUSED, Proof, Rebooked, Step, StepResult, comparison_chain, hash_all,
};
use node::{Reply, RequestBody, SubmitError, TransferRecord};
use records::{Collection, PutDocument};
use std::collections::HashSet;
use std::time::{Duration, Instant};

/// The most steps that are queued at once. Shards cannot keep them in order, so they get one at a time.
const STEPS_IN_FLIGHT_MAX: usize = 250;
/// After this long, a request returns the results that it has.
const WORK_TIME_MAX: Duration = Duration::from_secs(2);
const RETRY_DELAY: Duration = Duration::from_millis(20);

fn is_document(proof: &Proof) -> bool {
    matches!(proof.step.effect, Effect::Labeled(..) | Effect::Numbered { .. })
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Id {
    Account(AccountId),
    Transfer(ledger::TransferId),
}

fn created_ids(proof: &Proof) -> Vec<Id> {
    match &proof.step.effect {
        Effect::Accounts(chain) => chain.events.iter().map(|it| Id::Account(it.id)).collect(),
        Effect::Transfers { chain, .. } => chain.events.iter().map(|it| Id::Transfer(it.id)).collect(),
        _ => Vec::new(),
    }
}

/// The [`comparison_chain`] of each event, with its metadata.
fn comparisons<E: Clone + PartialEq>(
    chain: &Events<E>,
    unlink: fn(&mut E),
) -> impl Iterator<Item = Events<E>> {
    let mut metadata = chain.metadata.iter().peekable();
    (0..).zip(&chain.events).map(move |(index, event)| {
        let own = metadata.next_if(|it| it.index == index);
        Events {
            events: comparison_chain(event, unlink),
            metadata: Vec::from_iter(own.map(|it| EventMetadata {
                index: 0,
                sealed: it.sealed.clone(),
            })),
        }
    })
}

/// What is screened of a chain. Each held leg can be posted alone, so a hit in the first leg's text blocks all of them.
fn replayed_subjects(chain: &Events<Transfer>) -> Vec<Subject> {
    let is_waiting = |it: &Transfer| {
        it.flags
            .intersects(TransferFlags::PENDING | TransferFlags::SCHEDULED)
    };
    let mut subjects = payment_subjects(chain, &[]);
    for subject in &mut subjects {
        let waiting = subject.transfer.filter(is_waiting);
        subject.target = waiting.map_or(Target::Pattern, |it| Target::WaitingPayment(it.id.0));
    }
    if let Some(text) = chain.metadata.first().filter(|it| it.index == 0 && it.has_text()) {
        let other_legs = chain.events[1..].iter().copied().filter(is_waiting);
        subjects.extend(other_legs.map(|leg| Subject {
            with_reference: None,
            target: Target::WaitingPayment(leg.id.0),
            transfer: Some(leg),
            text: compliance_jobs::SubjectText::Stored(text.sealed.clone()),
        }));
    }
    subjects
}

fn caller_number(request: Request<'_>) -> u64 {
    request.caller.actor().map_or(0, |user| user.number)
}

impl Controls {
    /// Lets the caller replay the list with these batches. While approval is on, the first call makes a proposal.
    pub async fn begin_replay(
        &self,
        request: Request<'_>,
        batches: Vec<String>,
        timelines: Vec<String>,
    ) -> Result<(), AuthError> {
        let list = ReplayList {
            sha256: hash_all(&batches),
            batches,
            timelines: timelines.into_iter().collect(),
        };
        match self
            .controls(request)?
            .recovery()
            .replay_of(caller_number(request))
            == Some(&list)
        {
            true => Ok(()),
            false => self.set_or_propose(request, Setting::BeginReplay(list)).await,
        }
    }

    /// Ends the caller's replay or, with `ids`, only the wait of those transfers.
    pub async fn end_replay(&self, request: Request<'_>, ids: Option<Vec<u128>>) -> Result<(), AuthError> {
        let action = ids.map_or(RecoveryAction::EndReplay, RecoveryAction::Release);
        self.act(request, Action::Recovery(action)).await.map(drop)
    }

    /// Replays the proofs at these positions of a batch, and returns the results of one or more of them. The result is `None`
    /// for a proof that is not authentic. No step is applied after such a proof or after a conflict, so that the caller can react.
    #[boxed]
    pub async fn replay(
        &self,
        request: Request<'_>,
        batch: &[String],
        positions: std::ops::Range<usize>,
    ) -> Result<Vec<Option<StepResult>>, AuthError> {
        let controls = self.controls(request)?;
        let list = controls.recovery().replay_of(caller_number(request));
        if !list.is_some_and(|list| list.batches.contains(&hash_all(batch))) {
            return Err(SubmitError::ControlsRefused(Refusal::NoReplay).into());
        }
        let opened = batch
            .iter()
            .take(positions.end)
            .skip(positions.start)
            .map(|text| {
                Proof::open(text, self.node.keys()).filter(|it| controls.recovery().has_lost(&it.timeline))
            });
        let proofs: Vec<Proof> = opened.clone().map_while(|proof| proof).collect();
        let Some(any) = proofs.first() else {
            return Ok(opened.take_while(Option::is_none).map(|_| None).collect());
        };
        let release = self.admit_write(
            request.caller,
            &RequestBody::Replay(Box::new(any.step.clone())),
            None,
        )?;
        self.suspend_timers(request, &proofs).await?;
        let window = if self.shard_count() > 1 {
            1
        } else {
            STEPS_IN_FLIGHT_MAX
        };
        let used = self.used_ids(&proofs).await?;
        let may_conflict = |proof: &Proof| created_ids(proof).iter().any(|id| used.contains(id));
        let runs = proofs.chunk_by(|one, next| !is_document(one) && !is_document(next) && !may_conflict(one));
        let started = Instant::now();
        let mut results = Vec::new();
        for proofs in runs.flat_map(|run| run.chunks(window)) {
            // What exists already was screened when it was created.
            self.open_cases_for_hits(request, proofs.iter().filter(|it| !may_conflict(it)).collect())
                .await?;
            for (proof, result) in proofs.iter().zip(self.replay_steps(request, proofs).await?) {
                results.push(Some(match result {
                    StepResult::Exists if !self.exists_whole(request, proof).await? => {
                        StepResult::Refused(DIFFERENT_CHAIN.to_owned())
                    }
                    result => result,
                }));
            }
            let has_conflict = matches!(results.last(), Some(Some(StepResult::Refused(reason))) if StepResult::is_conflict(reason));
            if has_conflict || started.elapsed() > WORK_TIME_MAX {
                break;
            }
        }
        Box::pin(self.record_first_bookings(request, &proofs, &results)).await?;
        if let Some(release) = release {
            self.release_write(release, None, request.deadline).await?;
        }
        Ok(results)
    }

    /// Lets the posted transfers count on their original day. A repeated replay records what an interruption has left out.
    async fn record_first_bookings(
        &self,
        request: Request<'_>,
        proofs: &[Proof],
        results: &[Option<StepResult>],
    ) -> Result<(), AuthError> {
        let mut booked = Vec::new();
        for (Proof { step, .. }, result) in proofs.iter().zip(results) {
            let transfers = match (&step.effect, result) {
                (Effect::Transfers { chain, .. }, Some(StepResult::Done | StepResult::Exists)) => {
                    &chain.events[..]
                }
                (Effect::Executed(transfer), Some(StepResult::Done | StepResult::Exists)) => {
                    std::slice::from_ref(transfer)
                }
                _ => &[],
            };
            // A transfer that this step only schedules counts when it runs.
            let runs_now = |it: &Transfer| {
                matches!(step.effect, Effect::Executed(_)) || !it.flags.contains(TransferFlags::SCHEDULED)
            };
            let times = transfers.iter().zip(step.origin.at.0..);
            booked.extend(
                times
                    .filter(|(it, _)| runs_now(it))
                    .map(|(it, at)| (it.id, TimestampNs(at))),
            );
        }
        for booked in booked.chunks(ledger::EVENTS_PER_REQUEST_MAX) {
            let ids = booked.iter().map(|(id, _)| *id).collect();
            let mut list = Vec::new();
            for (record, &(_, first_booked_at)) in
                self.node.transfer_records(ids).await?.into_iter().zip(booked)
            {
                if let Some(transfer) = record.applied()
                    && records::is_refundable(&transfer)
                    && transfer.timestamp > first_booked_at
                {
                    list.push(Rebooked {
                        transfer,
                        first_booked_at,
                    });
                }
            }
            let earliest = list
                .iter()
                .map(|it| AccountingCalendar::earliest_time(&it.transfer, it.first_booked_at))
                .min();
            let Some((earliest, latest)) = earliest.zip(list.iter().map(|it| it.transfer.timestamp.0).max())
            else {
                continue;
            };
            let action = Action::Recovery(RecoveryAction::RecordRebooking(Rebooking {
                earliest,
                latest,
                is_carried: false,
            }));
            let command = controls_state::Command {
                attachment: Rebooked::encode_list(&list).into(),
                ..controls_state::Command::new(0, action)
            };
            self.command_as_system(request, command).await?;
        }
        Ok(())
    }

    /// The ids that the steps would create, and that are in use.
    async fn used_ids(&self, proofs: &[Proof]) -> Result<HashSet<Id>, AuthError> {
        let (mut accounts, mut transfers, mut used) = (Vec::new(), Vec::new(), HashSet::new());
        for id in proofs.iter().flat_map(created_ids) {
            match id {
                Id::Account(id) => accounts.push(id),
                Id::Transfer(id) => transfers.push(id),
            }
        }
        for ids in accounts.chunks(ledger::EVENTS_PER_REQUEST_MAX) {
            used.extend(
                self.node
                    .accounts(ids.to_vec())
                    .await?
                    .iter()
                    .map(|it| Id::Account(it.account.id)),
            );
        }
        for ids in transfers.chunks(ledger::EVENTS_PER_REQUEST_MAX) {
            let records = ids.iter().zip(self.node.transfer_records(ids.to_vec()).await?);
            used.extend(
                records
                    .filter(|(_, it)| *it != TransferRecord::Unused)
                    .map(|(id, _)| Id::Transfer(*id)),
            );
        }
        Ok(used)
    }

    /// Whether every event of a chain is stored as the chain has it, given that one is.
    async fn exists_whole(&self, request: Request<'_>, proof: &Proof) -> Result<bool, AuthError> {
        let effects: Vec<Effect> = match &proof.step.effect {
            Effect::Accounts(chain) if chain.events.len() > 1 => {
                comparisons(chain, |it| it.flags.remove(AccountFlags::LINKED))
                    .map(Effect::Accounts)
                    .collect()
            }
            Effect::Transfers { chain, .. } if chain.events.len() > 1 => {
                comparisons(chain, |it| it.flags.remove(TransferFlags::LINKED))
                    .map(|chain| Effect::Transfers {
                        chain,
                        is_refund: false,
                    })
                    .collect()
            }
            _ => return Ok(true),
        };
        // A comparison would create an event whose id is unused.
        if self.used_ids(std::slice::from_ref(proof)).await?.len() < effects.len() {
            return Ok(false);
        }
        let mut comparison = proof.clone();
        comparison.step.markers = None;
        for effect in effects {
            comparison.step.effect = effect;
            let results = self
                .replay_steps(request, std::slice::from_ref(&comparison))
                .await?;
            if results[0] != StepResult::Exists {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Keeps the clock from deciding what later steps decide. A restore that wrote the list has done so already.
    async fn suspend_timers(&self, request: Request<'_>, proofs: &[Proof]) -> Result<(), AuthError> {
        let controls = self.node.controls();
        let waiting = proofs.iter().flat_map(|it| &it.decided_later).copied();
        let waiting: Vec<_> = waiting
            .filter(|id| !controls.recovery().is_waiting(*id))
            .collect();
        let stopped = proofs.iter().filter_map(|it| it.stopped_by.as_ref()?.to_stop());
        let stopped: Vec<_> = stopped
            .filter(|it| controls.recovery().stop(it.id).is_none())
            .collect();
        match waiting.is_empty() && stopped.is_empty() {
            true => Ok(()),
            false => {
                self.act_as_system(
                    request,
                    Action::Recovery(RecoveryAction::Suspend {
                        timeline: proofs[0].timeline.clone(),
                        waiting,
                        stopped,
                    }),
                )
                .await
            }
        }
    }

    async fn replay_steps(
        &self,
        request: Request<'_>,
        proofs: &[Proof],
    ) -> Result<Vec<StepResult>, AuthError> {
        if let Effect::Numbered {
            account,
            hash,
            number,
        } = &proofs[0].step.effect
        {
            let entry = records::NumberEntry {
                account: *account,
                hash: *hash,
                number: number.clone(),
            };
            return Ok(vec![self.writes.replay_number(request, entry).await?]);
        }
        if let Effect::Labeled(account, label) = &proofs[0].step.effect {
            return Ok(vec![
                self.replay_label(request, &proofs[0].step, *account, label)
                    .await?,
            ]);
        }
        // An added shard cannot look up keys. An earlier step has claimed this one, unless another request had it.
        if let Some(markers) = proofs[0].step.markers
            && proofs.len() == 1
            && self.shard_count() > 1
            && self.node.any_transfer_used(vec![markers.key]).await?
            && !self.node.any_transfer_used(vec![markers.request]).await?
        {
            return Ok(vec![StepResult::Differs(KEY_REUSED.to_owned())]);
        }

        let mut results = Vec::new();
        while results.len() < proofs.len() {
            let mut queued = Vec::new();
            for proof in &proofs[results.len()..] {
                match self.submit_with_intent(request.caller, self.step_request(request, proof)) {
                    Ok(reply) => queued.push(reply),
                    Err(_) if !queued.is_empty() => break,
                    Err(error) => return Err(error.into()),
                }
            }
            for reply in queued {
                let reply = tokio::time::timeout_at(request.deadline.into(), reply)
                    .await
                    .or(Err(AuthError::OutcomeUnknown))?;
                results.push(match reply.or(Err(AuthError::ResponseLost))? {
                    Ok(Reply::Replayed(result)) => result,
                    Ok(other) => return Err(unexpected_reply(&other)),
                    Err(SubmitError::RefundRefused(refusal)) => {
                        StepResult::Refused(refusal.name().to_owned())
                    }
                    Err(SubmitError::NotAcrossShards(_)) => {
                        StepResult::Refused("not_across_shards".to_owned())
                    }
                    Err(SubmitError::Unavailable { .. } | SubmitError::PreconditionFailed) => {
                        tokio::time::sleep(RETRY_DELAY).await;
                        break;
                    }
                    Err(error) => return Err(error.into()),
                });
            }
        }
        Ok(results)
    }

    fn step_request(&self, request: Request<'_>, proof: &Proof) -> node::Request {
        match &proof.step.effect {
            Effect::Transfers { chain, .. } => {
                request.note(SubjectKind::Transfer, chain.events.iter().map(|it| it.id.0))
            }
            Effect::Accounts(chain) => {
                request.note(SubjectKind::Account, chain.events.iter().map(|it| it.id.0))
            }
            _ => {}
        }
        // Another user may have got the maker's number on this timeline.
        let maker = proof.maker.as_ref().map_or(proof.step.maker, |name| {
            self.node.access().number_of(name).unwrap_or(0)
        });
        node::Request {
            actor: request.caller.actor_id(),
            body: RequestBody::Replay(Box::new(Step {
                maker,
                ..proof.step.clone()
            })),
            deadline: Some(request.deadline),
        }
    }

    /// Screens what the steps are about to create. A hit opens a case. It also freezes a holder, and blocks a payment that
    /// is still waiting at the end of the list.
    async fn open_cases_for_hits(&self, request: Request<'_>, proofs: Vec<&Proof>) -> Result<(), AuthError> {
        let mut subjects = Vec::new();
        for proof in proofs
            .iter()
            .filter(|it| self.node.is_screening_on() && it.stopped_by.is_none())
        {
            match &proof.step.effect {
                Effect::Accounts(chain) => subjects.extend(
                    chain
                        .metadata
                        .iter()
                        .map(|at| holder(chain.events[at.index as usize].id.0, &at.sealed)),
                ),
                Effect::Transfers { chain, .. } => subjects.extend(replayed_subjects(chain)),
                _ => {}
            }
        }
        if subjects.is_empty() {
            return Ok(());
        }
        let screened = self
            .screen(request, subjects)
            .await?
            .ok_or(SubmitError::ScreeningUnavailable)?;
        let findings = screened.findings;
        if !findings.is_empty() {
            self.act_as_system(request, Action::Compliance(ComplianceAction::Record(findings)))
                .await?;
            self.await_read(request.deadline, async {
                self.node.wait_for_other_shards().await;
                Ok::<_, AuthError>(())
            })
            .await?;
        }
        Ok(())
    }

    async fn replay_label(
        &self,
        request: Request<'_>,
        step: &Step,
        account: AccountId,
        label: &EncryptedMetadata,
    ) -> Result<StepResult, AuthError> {
        let records = self.node.records();
        let current = records.document(Collection::AccountLabels, account.0);
        if current.is_some_and(|it| it.timestamp >= step.origin.at) {
            return Ok(StepResult::Exists);
        }
        if self.node.accounts(vec![account]).await?.is_empty() {
            return Ok(StepResult::Skipped);
        }
        let document = PutDocument {
            collection: Collection::AccountLabels,
            key: account.0,
            value: label.clone(),
            attachment: EncryptedMetadata::default(),
        };
        self.put_documents(request, vec![document])
            .await
            .map(|()| StepResult::Done)
    }
}
