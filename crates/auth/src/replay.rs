//! Replays lost history from its proofs.
//!
//! A step is applied only if its batch belongs to the list that the caller has begun, its MAC is valid, and a recorded
//! gap has lost its timeline. It was authorized and judged when it first happened, so neither is done again.

use crate::compliance_work::{holder, payment_subjects};
use crate::gateway::unexpected_reply;
use crate::{AuthError, Gateway, Request};
use controls::compliance::{ComplianceAction, Target};
use controls::recovery::{RecoveryAction, ReplayList};
use controls::{Action, Refusal, Setting};
use evidence::record::SubjectKind;
use ledger::{AccountId, ActorId, EncryptedMetadata, TransferFlags};
use node::replay::{Effect, Proof, Step, StepResult, hash_all};
use node::{Preconditions, Reply, RequestBody, SubmitError, TransferRecord};
use records::{Collection, PutDocument};
use std::time::{Duration, Instant};

/// The most steps that are queued at once. Shards cannot keep them in order, so they get one at a time.
const STEPS_IN_FLIGHT_MAX: usize = 250;
/// After this long, a request returns the results that it has.
const WORK_TIME_MAX: Duration = Duration::from_secs(2);
const RETRY_DELAY: Duration = Duration::from_millis(20);

fn is_label(proof: &Proof) -> bool {
    matches!(proof.step.effect, Effect::Labeled(..))
}

fn caller_number(request: Request<'_>) -> u64 {
    request.caller.actor().map_or(0, |user| user.number)
}

impl Gateway {
    /// Lets the caller replay the list with these batches. While approval is on, the first call makes a proposal.
    pub async fn begin_replay(&self, request: Request<'_>, batches: Vec<String>) -> Result<(), AuthError> {
        let list = ReplayList {
            sha256: hash_all(&batches),
            batches,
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

    /// Replays a batch from position `first`, and returns the results of one or more steps. The result is `None` for a
    /// proof that is not authentic; no later step is applied then, so that the caller can keep the order.
    pub async fn replay(
        &self,
        request: Request<'_>,
        batch: &[String],
        first: usize,
    ) -> Result<Vec<Option<StepResult>>, AuthError> {
        let controls = self.controls(request)?;
        let list = controls.recovery().replay_of(caller_number(request));
        if !list.is_some_and(|list| list.batches.contains(&hash_all(batch))) {
            return Err(SubmitError::ControlsRefused(Refusal::NoReplay).into());
        }
        let opened = batch.iter().skip(first).map(|text| {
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
        let runs = proofs.chunk_by(|one, next| !is_label(one) && !is_label(next));
        let started = Instant::now();
        let mut results = Vec::new();
        for proofs in runs.flat_map(|run| run.chunks(window)) {
            results.extend(self.replay_steps(request, proofs).await?.into_iter().map(Some));
            if started.elapsed() > WORK_TIME_MAX {
                break;
            }
        }
        if let Some(release) = release {
            self.release_write(release, None, request.deadline).await?;
        }
        Ok(results)
    }

    async fn act_as_system(&self, request: Request<'_>, action: Action) -> Result<(), AuthError> {
        let body = RequestBody::Controls(Box::new(controls::Command::new(0, action)));
        let pending = self.enqueue(request, ActorId(0), body, Preconditions::default())?;
        self.await_reply(pending, request.deadline).await.map(drop)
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
                    Action::Recovery(RecoveryAction::Suspend { waiting, stopped }),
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
        if let Effect::Labeled(account, label) = &proofs[0].step.effect {
            return Ok(vec![
                self.replay_label(request, &proofs[0].step, *account, label)
                    .await?,
            ]);
        }
        self.open_cases_for_hits(request, proofs).await?;
        let mut results = Vec::new();
        while results.len() < proofs.len() {
            let mut queued = Vec::new();
            for proof in &proofs[results.len()..] {
                match self.node.submit(self.step_request(request, proof)) {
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
    async fn open_cases_for_hits(&self, request: Request<'_>, proofs: &[Proof]) -> Result<(), AuthError> {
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
                Effect::Transfers { chain, .. } => {
                    subjects.extend(payment_subjects(chain).into_iter().map(|mut subject| {
                        let waiting = subject.transfer.filter(|it| {
                            let waits = it.flags & (TransferFlags::PENDING | TransferFlags::SCHEDULED);
                            // A scheduled hold waits twice, and the list may decide only its first wait.
                            waits.iter().count() > usize::from(proof.decided_later.contains(&it.id.0))
                        });
                        subject.target =
                            waiting.map_or(Target::Pattern, |it| Target::WaitingPayment(it.id.0));
                        subject
                    }))
                }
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
        let mut findings = Vec::new();
        for finding in screened.findings {
            // What exists already was screened when it was created.
            let is_new = match finding.target {
                Target::Holder(id) => self.node.accounts(vec![AccountId(id)]).await?.is_empty(),
                _ => {
                    self.node
                        .transfer_records(vec![ledger::TransferId(finding.observation.transfers[0])])
                        .await?
                        == [TransferRecord::Unused]
                }
            };
            findings.extend(is_new.then_some(finding));
        }
        if !findings.is_empty() {
            self.act_as_system(request, Action::Compliance(ComplianceAction::Record(findings)))
                .await?;
            // This waits until every shard has the findings.
            self.act_as_system(
                request,
                Action::Recovery(RecoveryAction::Suspend {
                    waiting: Vec::new(),
                    stopped: Vec::new(),
                }),
            )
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
