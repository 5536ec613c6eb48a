//! The requests that one shard journaled around a restore target.
//!
//! A request takes several entries if its chains have different home shards, or if other shards vote on them. From rules
//! version 10, an `EndOfPart` step names the request of each. Before, a run of one sender's entries at consecutive
//! timestamps counts as one request, and a run that follows a `Resume` step belongs to the request that the step names.

use super::point::creates_transfer;
use anyhow::Result;
use archive::Chain;
use controls_state::contract::ChangeKind;
use journal::{BlockReader as _, Command, Entry};
use ledger::{ActorId, CommandBody, Height, TimestampNs, TransferId};
use shards::{PART_MARKS_SINCE, RequestId, ShardId, VOTE_TIMEOUT_NS};
use std::collections::HashMap;

/// How far an outline reaches on each side of the target. A running shard decides or aborts an attempt within this time.
pub(super) const WINDOW_NS: u64 = 2 * VOTE_TIMEOUT_NS;

/// The timestamps of an entry. Those of a decided chain include the step that decided it.
#[derive(Clone, Copy)]
pub(super) struct Span {
    pub first: TimestampNs,
    pub last: TimestampNs,
}

/// A request, or one of its marked parts.
#[derive(Clone)]
pub(super) struct Request {
    pub id: Option<RequestId>,
    /// The id of its first transfer or account.
    pub first_id: u128,
    pub begun_at: TimestampNs,
    /// The entries that booked or failed its events.
    pub results: Vec<Span>,
    /// Whether it created the transfer that the restore names.
    pub has_target: bool,
}

impl Request {
    pub fn decided_at(&self) -> TimestampNs {
        self.results.last().map_or(self.begun_at, |it| it.last)
    }
}

pub(super) struct Attempt {
    /// An index into [`Outline::requests`].
    request: usize,
    pub begun_at: TimestampNs,
    pub decided_at: Option<TimestampNs>,
}

pub(super) struct Delivery {
    pub from: ShardId,
    pub sent_at: TimestampNs,
    pub applied_at: TimestampNs,
}

/// The request that the next entry may continue.
struct Run {
    /// An index into [`Outline::requests`].
    request: usize,
    actor: ActorId,
    ends_with_local_chain: bool,
}

#[derive(Default)]
pub(super) struct Outline {
    pub requests: Vec<Request>,
    pub attempts: Vec<Attempt>,
    pub deliveries: Vec<Delivery>,
    /// Every entry but the protocol's steps, idempotency markers and audit intents.
    pub changes: Vec<Span>,
    /// Indexes into `attempts`, by the first id of the chain.
    undecided: HashMap<TransferId, usize>,
    previous: Option<Span>,
    run: Option<Run>,
    /// The request that the last step has resumed.
    resumed: Option<usize>,
    has_marks: bool,
}

impl Outline {
    /// Ends at the first damaged block, which must not prevent a restore to an earlier point.
    pub fn read(chain: &Chain, around: TimestampNs, target: Option<TransferId>) -> Result<Self> {
        let start = chain.block_at(TimestampNs(around.0.saturating_sub(WINDOW_NS)))?;
        let mut outline = Self::default();
        for block in chain.blocks(start.block.map_or(Height(1), |it| it.height), chain.head()) {
            let block = match block {
                Err(error) if error.is_damage() => break,
                block => block?,
            };
            if block.timestamp.0 > around.0.saturating_add(WINDOW_NS) {
                break;
            }
            outline.has_marks = block.rules_version >= PART_MARKS_SINCE;
            for entry in &block.entries {
                outline.add(entry, target);
            }
        }
        Ok(outline)
    }

    fn add(&mut self, entry: &Entry, target: Option<TransferId>) {
        let mut span = Span {
            first: entry.timestamp,
            last: entry.last_event_timestamp(),
        };
        let previous = self.previous.replace(span);
        if self.has_marks || previous.is_some_and(|it| span.first.0 > it.last.0 + 1) {
            self.run = None;
            self.resumed = None;
        }
        if let Command::Shard(step) = &entry.command {
            self.add_step(step, span);
            return;
        }
        if node::is_marker_command(&entry.command) || entry.command.kinds() == [ChangeKind::AuditIntents] {
            return;
        }
        let deciding_step = previous.filter(|it| span.first <= it.last);
        span.first = deciding_step.map_or(span.first, |it| it.first);
        self.changes.push(span);
        let first_id = match entry.command.ledger_body() {
            Some(CommandBody::CreateTransfers(request)) => request.events.first().map(|it| it.id.0),
            Some(CommandBody::CreateAccounts(request)) if self.has_marks => {
                request.events.first().map(|it| it.id.0)
            }
            Some(CommandBody::CancelScheduled(ids)) if self.has_marks => ids.first().map(|it| it.0),
            _ => None,
        };
        let Some(first_id) = first_id else {
            return;
        };
        let request = match deciding_step.and_then(|_| self.undecided.remove(&TransferId(first_id))) {
            Some(attempt) => {
                self.attempts[attempt].decided_at = Some(span.first);
                self.attempts[attempt].request
            }
            None => self.request_of(entry.command.actor(), first_id, span, true),
        };
        self.requests[request].results.push(span);
        self.requests[request].has_target |= target.is_some_and(|id| creates_transfer(entry, id));
    }

    fn add_step(&mut self, step: &shards::Command, span: Span) {
        match step {
            shards::Command::Begin(chain) => {
                let Some(first) = chain.events.events.first() else {
                    return;
                };
                let request = self.request_of(chain.actor, first.id.0, span, false);
                self.undecided.insert(first.id, self.attempts.len());
                self.attempts.push(Attempt {
                    request,
                    begun_at: span.first,
                    decided_at: None,
                });
                return;
            }
            shards::Command::Deliver(envelope) => self.deliveries.push(Delivery {
                from: envelope.from,
                sent_at: envelope.sent_at,
                applied_at: span.last,
            }),
            shards::Command::Resume(id) => {
                self.resumed = self.requests.iter().rposition(|it| it.first_id == id.0);
            }
            shards::Command::EndOfPart(id) => {
                if let Some(part) = self.requests.last_mut() {
                    part.id = Some(*id);
                }
            }
            shards::Command::Acknowledge(_)
            | shards::Command::Tick
            | shards::Command::Pin(_)
            | shards::Command::Unpin(_) => {}
            shards::Command::ReservePrefix(_)
            | shards::Command::AddShard(_)
            | shards::Command::SetWeights(_)
            | shards::Command::Start(_) => self.changes.push(span),
        }
        self.run = None;
    }

    /// Continues the current request or starts one, and returns its index.
    fn request_of(&mut self, actor: ActorId, first_id: u128, span: Span, is_local: bool) -> usize {
        // Adjacent local chains of one request share an entry.
        let run = self
            .run
            .take()
            .filter(|it| it.actor == actor && !(is_local && it.ends_with_local_chain));
        let request = self
            .resumed
            .take()
            .or(run.map(|it| it.request))
            .unwrap_or(self.requests.len());
        self.run = Some(Run {
            request,
            actor,
            ends_with_local_chain: is_local,
        });
        if request == self.requests.len() {
            self.requests.push(Request {
                id: None,
                first_id,
                begun_at: span.first,
                results: Vec::new(),
                has_target: false,
            });
        }
        request
    }
}
