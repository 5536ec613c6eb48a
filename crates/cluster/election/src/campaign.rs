//! Runs a member's election campaign: acquires and renews a lease, registers the member key, and competes for
//! the writer key.
//!
//! This module defines the order of etcd requests. It must not decide who leads (see `state`) or what to do
//! next (see `plan`).

use crate::confirm;
use crate::plan::{Action, LocalState, plan};
use crate::shared::Shared;
use crate::view::{SilenceReport, View};
use crate::{BootTime, ElectionError, MemberName, ResignationRecord, TermRevision};
use etcd::LeaseId;
use etcd::{delete, put};
use rand::RngExt as _;
use std::time::Duration;
use tokio::time::sleep;

/// The create revision of a key that does not exist.
const ABSENT: TermRevision = TermRevision(0);
/// The range of the random delay before retrying after an etcd error, in ms.
const RETRY_DELAY_MS: std::ops::Range<u64> = 50..150;
/// The number of renewals per lease validity period.
const RENEWALS_PER_LEASE: u32 = 10;

/// Participates in the election until the future is dropped.
pub(crate) async fn run(shared: &Shared) {
    tokio::join!(run_sessions(shared), watch_keys(shared), confirm::serve(shared));
}

/// Revokes the lease, so that other members need not wait for it to expire.
pub(crate) async fn leave(shared: &Shared) {
    let lease = shared.update(|state, now| {
        let lease = state.lease(now);
        state.end_lease();
        lease
    });
    if let Some(lease) = lease
        && let Err(error) = shared.etcd.revoke(lease).await
    {
        tracing::warn!(code = error.code(), %error, "could not revoke the lease; it will expire");
    }
}

/// Wakes the campaign whenever an election key changes, or may have changed unnoticed.
async fn watch_keys(shared: &Shared) {
    let mut endpoint_changes = shared.etcd.endpoint_changes();
    loop {
        // Reset before creating the watch, so that an endpoint switch during its creation is not missed.
        endpoint_changes.mark_unchanged();
        if let Ok(mut events) = shared.etcd.watch(&shared.keys).await {
            loop {
                let event = tokio::select! {
                    event = events.message() => event,
                    _ = endpoint_changes.changed() => break,
                };
                // The first response confirms the watch. Earlier changes were missed, so it also triggers a
                // read.
                shared.wake.notify_one();
                match event {
                    Ok(Some(event)) if !event.canceled => {}
                    Ok(Some(event)) => {
                        tracing::debug!(reason = event.cancel_reason, "etcd cancelled the watch");
                        break;
                    }
                    _ => break,
                }
            }
        }
        retry_delay().await;
    }
}

async fn retry_delay() {
    let ms = rand::rng().random_range(RETRY_DELAY_MS);
    sleep(Duration::from_millis(ms)).await;
}

/// Runs one lease session after another.
async fn run_sessions(shared: &Shared) {
    loop {
        let error = run_session(shared).await;
        shared.log_etcd_failure(&error);
        retry_delay().await;
    }
}

/// Runs from the grant of a lease until its loss, and returns the cause.
async fn run_session(shared: &Shared) -> ElectionError {
    let sent_at = BootTime::now();
    let (lease, ttl) = match shared.etcd.grant(shared.options.lease_ttl_s).await {
        Ok(granted) => granted,
        Err(error) => return error,
    };
    // Do not log etcd's recovery yet. A grant can succeed while renewals still fail, because a renewal also
    // needs a linearizable read in the same Raft term.
    shared.update(|state, _| state.begin_lease(lease, lease_deadline(shared, sent_at, ttl)));
    let error = tokio::select! {
        error = keep_renewing(shared, lease, ttl) => error,
        error = participate(shared, lease) => error,
        error = wait_for_expiry(shared) => error,
    };
    shared.update(|state, _| state.end_lease());
    // The keys on this lease are no longer ours, and other members should not wait for them to expire.
    let _ = shared.etcd.revoke(lease).await;
    error
}

/// The local deadline of a lease whose TTL etcd started counting after `sent_at`.
fn lease_deadline(shared: &Shared, sent_at: BootTime, ttl: Duration) -> BootTime {
    sent_at.plus(ttl.saturating_sub(shared.options.lease_margin()))
}

/// Completes when the lease has expired according to the local clock.
async fn wait_for_expiry(shared: &Shared) -> ElectionError {
    while let Some(remaining) =
        shared.read(|state, now| state.lease_expiry().and_then(|it| it.duration_since(now)))
    {
        sleep(remaining).await;
    }
    ElectionError::Unreachable {
        action: "renew the lease",
        reason: "the lease expired according to the local clock".into(),
    }
}

/// Renews the lease until it is lost.
async fn keep_renewing(shared: &Shared, lease: LeaseId, ttl: Duration) -> ElectionError {
    let interval = ttl.saturating_sub(shared.options.lease_margin()) / RENEWALS_PER_LEASE;
    loop {
        sleep(interval).await;
        loop {
            match shared.etcd.renew(&shared.keys, lease).await {
                Ok(Some(renewal)) => {
                    let deadline = lease_deadline(shared, renewal.sent_at, renewal.ttl);
                    if !shared.update(|state, now| state.extend_lease(now, lease, deadline)) {
                        return wait_for_expiry(shared).await;
                    }
                    shared.log_etcd_recovery();
                    shared.observe(renewal.view);
                    break;
                }
                Ok(None) => tracing::debug!("the etcd leader changed during a lease renewal"),
                Err(error @ (ElectionError::Refused { .. } | ElectionError::ClusterMismatch { .. })) => {
                    return error;
                }
                Err(error) => shared.log_etcd_failure(&error),
            }
            retry_delay().await;
        }
    }
}

/// Reads the election keys and acts on them, repeating after every change. Returns when etcd rejects a
/// request, which happens once the lease is gone.
async fn participate(shared: &Shared, lease: LeaseId) -> ElectionError {
    let mut has_warned = false;
    loop {
        let view = match shared.etcd.read_view(&shared.keys).await {
            Ok(view) => view,
            Err(error @ (ElectionError::Refused { .. } | ElectionError::ClusterMismatch { .. })) => {
                return error;
            }
            Err(error) => {
                shared.log_etcd_failure(&error);
                retry_delay().await;
                continue;
            }
        };
        shared.update(|state, now| state.observe(now, view.clone()));
        let action = decide(shared, &view, lease);
        if action == Action::WaitForName && !has_warned {
            has_warned = true;
            let name = shared.options.member.name.clone();
            let error = ElectionError::NameTaken { name };
            tracing::warn!(code = error.code(), %error, "not joining the election yet");
        }
        match execute(shared, &view, lease, action).await {
            Ok(()) => {}
            Err(error @ ElectionError::Refused { .. }) => return error,
            Err(error) => {
                shared.log_etcd_failure(&error);
                retry_delay().await;
            }
        }
    }
}

fn decide(shared: &Shared, view: &View, lease: LeaseId) -> Action {
    shared.read(|state, now| {
        let local_state = LocalState {
            member: &shared.options.member,
            lease,
            term: state.term(now),
            is_resigning: state.is_resigning,
            is_barred: state.barred_until(now).is_some(),
            silent_term: state.silent_term(now, shared.options.silent_after()),
        };
        plan(&shared.keys, view, local_state)
    })
}

async fn execute(shared: &Shared, view: &View, lease: LeaseId, action: Action) -> Result<(), ElectionError> {
    match action {
        Action::Register => {
            let member = &shared.options.member;
            let key = shared.keys.member(&member.name);
            let operations = vec![put(&key, member.encode(), Some(lease))];
            shared
                .etcd
                .transact("write the member key", &[(&key, ABSENT)], operations)
                .await?;
        }
        Action::Release(term) => {
            let conditions = [(shared.keys.writer.as_str(), term)];
            let operations = vec![delete(&shared.keys.writer)];
            shared
                .etcd
                .transact("remove the writer key", &conditions, operations)
                .await?;
        }
        Action::Campaign { is_invited } => try_become_writer(shared, lease, is_invited).await?,
        Action::RevokePredecessor(predecessor) => shared.etcd.revoke(predecessor).await?,
        Action::ReportSilence(term) => {
            let report =
                serde_json::to_vec(&SilenceReport { term: term.0 }).expect("a number serializes to JSON");
            let key = shared.keys.silence_report(&shared.options.member.name);
            let conditions = [(shared.keys.writer.as_str(), term)];
            let operations = vec![put(&key, report, Some(lease))];
            shared
                .etcd
                .transact("report the writer as unresponsive", &conditions, operations)
                .await?;
        }
        Action::WithdrawReport => {
            let key = shared.keys.silence_report(&shared.options.member.name);
            shared
                .etcd
                .transact("withdraw a report about the writer", &[], vec![delete(&key)])
                .await?;
        }
        Action::EndTerm(term) => {
            // A member that hears from the writer again withdraws its report, which fails this transaction.
            let reports = view
                .silence_reports_for(term)
                .map(|report| (report.key.as_str(), report.create_revision));
            let conditions: Vec<_> = reports.chain([(shared.keys.writer.as_str(), term)]).collect();
            let operations = vec![delete(&shared.keys.writer)];
            let ended = shared
                .etcd
                .transact("end the term of an unresponsive writer", &conditions, operations)
                .await?;
            if ended.is_some() {
                tracing::warn!(code = "ELE-0011", %term, "ended the writer's term because a majority found it unresponsive");
            }
        }
        Action::WaitForName | Action::Wait => wait_for_change(shared).await,
    }
    Ok(())
}

/// Waits for a wake-up, or until this member no longer has to defer to other candidates.
async fn wait_for_change(shared: &Shared) {
    let barred_for = shared.read(|state, now| state.barred_until(now).and_then(|it| it.duration_since(now)));
    tokio::select! {
        () = shared.wake.notified() => {}
        () = sleep(barred_for.unwrap_or(Duration::MAX)), if barred_for.is_some() => {}
    }
}

/// Makes one attempt to create the writer key.
async fn try_become_writer(shared: &Shared, lease: LeaseId, is_invited: bool) -> Result<(), ElectionError> {
    let (writer_key, handover_key) = (shared.keys.writer.as_str(), shared.keys.handover.as_str());
    let mut conditions = vec![(writer_key, ABSENT)];
    if !is_invited {
        conditions.push((handover_key, ABSENT));
        let ms = rand::rng().random_range(0..=u64::from(shared.options.jitter_ms));
        sleep(Duration::from_millis(ms)).await;
    }
    let value = shared.options.member.encode();
    let operations = vec![put(writer_key, value, Some(lease)), delete(handover_key)];
    if let Some(term) = shared
        .etcd
        .transact("write the writer key", &conditions, operations)
        .await?
    {
        shared.update(|state, now| state.start_term(now, lease, term));
    }
    Ok(())
}

/// Resigns leadership, in favour of `successor` if given.
pub(crate) async fn resign(
    shared: &Shared,
    successor: Option<MemberName>,
    stepped_down: bool,
) -> Result<(), ElectionError> {
    shared.term().ok_or(ElectionError::NotLeading)?;
    let name = shared.options.member.name.clone();
    let resignation = serde_json::to_vec(&ResignationRecord { name, stepped_down });
    let resignation = resignation.expect("a string and a boolean serialize to JSON");
    // The record has no lease, because this member's lease is about to end.
    let resignation = put(&shared.keys.resignation, resignation, None);
    let mut operations = vec![delete(&shared.keys.writer), resignation];
    if let Some(successor) = successor {
        check_successor(shared, &successor).await?;
        // Other members wait only as long as this lease lives, whatever happens to the successor or to this
        // member.
        let (lease, _) = shared.etcd.grant(shared.options.handover_wait_s).await?;
        let value = serde_json::to_vec(&successor).expect("a string serializes to JSON");
        operations.push(put(&shared.keys.handover, value, Some(lease)));
    }
    let handover_wait = shared.options.handover_wait();
    let term = shared.update(|state, now| state.step_down(now, now.plus(handover_wait)))?;
    let conditions = [(shared.keys.writer.as_str(), term)];
    let result = shared
        .etcd
        .transact("hand over leadership", &conditions, operations)
        .await;
    // After a failure the key still exists but belongs to no current term, so the campaign releases it.
    shared.update(|state, _| state.is_resigning = false);
    shared.wake.notify_one();
    result.map(|_| ())
}

/// Reads and deletes the previous writer's resignation record.
pub(crate) async fn take_resignation_record(
    shared: &Shared,
) -> Result<Option<ResignationRecord>, ElectionError> {
    let key = shared.keys.resignation.as_str();
    let Some(row) = shared.etcd.get(key).await? else {
        return Ok(None);
    };
    let conditions = [(key, TermRevision(row.create_revision))];
    shared
        .etcd
        .transact("delete the resignation record", &conditions, vec![delete(key)])
        .await?;
    let record = serde_json::from_slice(&row.value).map_err(|error| ElectionError::InvalidValue {
        key: key.to_owned(),
        reason: error.to_string(),
    });
    record.map(Some)
}

/// Checks that the successor is present and eligible to write.
async fn check_successor(shared: &Shared, successor: &MemberName) -> Result<(), ElectionError> {
    let reject = |reason| {
        Err(ElectionError::Handover {
            name: successor.clone(),
            reason,
        })
    };
    if *successor == shared.options.member.name {
        return reject("that member is already the writer");
    }
    let view = shared.etcd.read_view(&shared.keys).await?;
    match view.member(&shared.keys, successor).map(|it| &it.value) {
        None => reject("that member is not registered in the election"),
        Some(Ok(member)) if member.may_write => Ok(()),
        Some(Ok(_)) => reject("that member may not become the writer"),
        Some(Err(error)) => Err(error.clone()),
    }
}
