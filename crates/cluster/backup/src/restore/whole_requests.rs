//! Moves the time at which all shards are cut to the boundary of a request, and aborts what is undecided there.

use super::RestorePoint;
use super::outline::{Outline, Request, WINDOW_NS};
use super::point::time_of;
use crate::copying::Cut;
use crate::notice::{Notice, Notify};
use crate::timestamp::format_timestamp;
use anyhow::{Context, Result};
use archive::Chain;
use journal::{Command, Draft, Entry, Journal, Results, StepRecord};
use ledger::TimestampNs;
use node::SystemClock;
use shards::VOTE_TIMEOUT_NS;
use std::collections::HashMap;
use std::time::Duration;

/// How far the cut may move to avoid splitting a request. The outlines still show the requests around it there.
const SHIFT_MAX_NS: u64 = WINDOW_NS / 2;

/// The time of the cut for a target at `time`. Warns of each request that the cut still splits.
pub(super) fn align(
    point: RestorePoint,
    chains: &[Chain],
    time: TimestampNs,
    notify: Notify<'_>,
) -> Result<TimestampNs> {
    let target = match point {
        RestorePoint::End => return Ok(time),
        RestorePoint::Transfer(id) => Some(id),
        RestorePoint::Time(_) | RestorePoint::Block(_) => None,
    };
    let mut outlines = Vec::new();
    for (shard, chain) in chains.iter().enumerate() {
        outlines.push(Outline::read(chain, time, target).with_context(|| format!("shard {shard}"))?);
    }
    let requests = join_parts(&outlines);
    let (exact, aligned) = match point {
        RestorePoint::Transfer(_) => {
            let exact = after_target_request(chains, &outlines, &requests, time);
            (
                exact,
                next_boundary(&requests, exact).filter(|it| is_archived(chains, *it)),
            )
        }
        RestorePoint::Time(_) => {
            let exact = before_unfinished_entries(&outlines, time);
            (exact, previous_boundary(&outlines, &requests, exact))
        }
        RestorePoint::End | RestorePoint::Block(_) => (time, None),
    };
    let time = aligned.unwrap_or(exact);
    if time != exact {
        notify(Notice::Warning(format!(
            "a request was in progress at the target, so the restore ends at {} instead. Changes between the two times: {}",
            format_timestamp(time),
            changes_between(&outlines, time.min(exact), time.max(exact))
        )));
    }
    for request in split_requests(&requests, time) {
        notify(Notice::Warning(format!(
            "the request that starts with id {} is restored only in part, because it was in progress from {} \
             to {}; choose a target outside that period, or replay the rest from --discarded",
            request.first_id,
            format_timestamp(request.begun_at),
            format_timestamp(request.decided_at())
        )));
    }
    Ok(time)
}

/// The requests of all shards that have several results or the target, each with its results in order.
fn join_parts(outlines: &[Outline]) -> Vec<Request> {
    let (mut requests, mut positions) = (Vec::<Request>::new(), HashMap::new());
    for part in outlines.iter().flat_map(|it| &it.requests) {
        let position = part.id.map(|id| *positions.entry(id).or_insert(requests.len()));
        match position.and_then(|at| requests.get_mut(at)) {
            None => requests.push(part.clone()),
            Some(request) => {
                request.begun_at = request.begun_at.min(part.begun_at);
                request.has_target |= part.has_target;
                request.results.extend(&part.results);
            }
        }
    }
    requests.retain(|it| it.results.len() > 1 || it.has_target);
    for request in &mut requests {
        request.results.sort_by_key(|it| it.first);
    }
    requests
}

fn split_requests(requests: &[Request], time: TimestampNs) -> impl Iterator<Item = &Request> {
    requests.iter().filter(move |request| {
        let restored = request.results.partition_point(|it| it.first <= time);
        (1..request.results.len()).contains(&restored)
    })
}

fn is_archived(chains: &[Chain], time: TimestampNs) -> bool {
    chains.iter().all(|it| it.block_at(time).is_ok())
}

/// How many changes a cut at `later` has that one at `earlier` lacks.
fn changes_between(outlines: &[Outline], earlier: TimestampNs, later: TimestampNs) -> usize {
    let changes = outlines.iter().flat_map(|it| &it.changes);
    changes
        .filter(|it| earlier < it.first && it.first <= later)
        .count()
}

/// When the target's request was decided or, if nothing else changed meanwhile, booked by the other shards.
fn after_target_request(
    chains: &[Chain],
    outlines: &[Outline],
    requests: &[Request],
    time: TimestampNs,
) -> TimestampNs {
    let Some(request) = requests.iter().find(|it| it.has_target) else {
        return time;
    };
    let is_part = |it: &Request| it.has_target || it.id.is_some() && it.id == request.id;
    let is_home = Vec::from_iter(outlines.iter().map(|it| it.requests.iter().any(is_part)));
    let decided_at = time.max(request.decided_at());
    let booked_at = outlines
        .iter()
        .flat_map(|it| &it.deliveries)
        .filter(|it| is_home.get(it.from.0 as usize) == Some(&true))
        .filter(|it| (request.begun_at..=decided_at).contains(&it.sent_at))
        .fold(decided_at, |latest, it| latest.max(it.applied_at));
    match is_archived(chains, booked_at) && changes_between(outlines, decided_at, booked_at) == 0 {
        true => booked_at,
        false => decided_at,
    }
}

/// Leaves out the entries that end after `time`.
fn before_unfinished_entries(outlines: &[Outline], mut time: TimestampNs) -> TimestampNs {
    let unfinished_at = |time: TimestampNs| {
        let changes = outlines.iter().flat_map(|it| &it.changes);
        changes
            .filter(|it| it.first <= time && time < it.last)
            .map(|it| it.first)
            .min()
    };
    while let Some(first) = unfinished_at(time) {
        time = TimestampNs(first.0 - 1);
    }
    time
}

/// The latest time up to `target` that splits no request, if there is one nearby.
fn previous_boundary(outlines: &[Outline], requests: &[Request], target: TimestampNs) -> Option<TimestampNs> {
    let mut time = target;
    while let Some(first) = split_requests(requests, time).map(|it| it.results[0].first).min() {
        time = before_unfinished_entries(outlines, TimestampNs(first.0 - 1));
        if target.0 - time.0 > SHIFT_MAX_NS {
            return None;
        }
    }
    Some(time)
}

/// The earliest time from `target` on that splits no request, if there is one nearby.
fn next_boundary(requests: &[Request], target: TimestampNs) -> Option<TimestampNs> {
    let mut time = target;
    while let Some(last) = split_requests(requests, time).map(Request::decided_at).max() {
        time = last;
        if time.0 - target.0 > SHIFT_MAX_NS {
            return None;
        }
    }
    Some(time)
}

/// Journals a tick that aborts the attempts that are undecided at the cut, which a node could otherwise book.
/// Waits until they are overdue, so that the journal does not get ahead of the clock.
pub(super) fn abort_undecided(chain: &Chain, cut: &Cut, journal: &mut dyn Journal) -> Result<()> {
    let time = time_of(chain, cut)?;
    let outline = Outline::read(chain, time, None)?;
    let newest = outline
        .attempts
        .iter()
        .rfind(|it| it.begun_at <= time && it.decided_at.is_none_or(|at| at > time));
    let Some(newest) = newest else {
        return Ok(());
    };
    let overdue_at_ns = newest.begun_at.0 + VOTE_TIMEOUT_NS;
    let wait_ns = overdue_at_ns.saturating_sub(SystemClock::wall_clock_now().0);
    std::thread::sleep(Duration::from_nanos(wait_ns.min(VOTE_TIMEOUT_NS)));

    let head = journal.reader().read(journal.head().height)?;
    let mut draft = Draft::new();
    draft.set_rules_version(head.rules_version);
    draft.push_entry(&Entry {
        timestamp: TimestampNs(overdue_at_ns.max(head.last_event_timestamp().0 + 1)),
        command: Command::from(shards::Command::Tick),
        results: Results::Shard(Box::new(StepRecord {
            timestamps: 1,
            accounts: Vec::new(),
            transfers: Vec::new(),
            days: Default::default(),
        })),
    });
    journal.append(head.term(), &mut draft)?;
    Ok(())
}
