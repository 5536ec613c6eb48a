//! Delivers events on the writer of shard 0, with one task per webhook.
//!
//! The journal is the queue, so an endpoint that is down costs no memory. A task sends one request at a time, and never
//! skips an event. It stores its position only after the endpoint has accepted everything before it, so a new writer
//! may repeat events but cannot miss one.

use crate::batch_size::BatchSize;
use crate::sender::{Sender, was_too_large};
use api::error::ApiError;
use api::events;
use api::service::state::ApiState;
use gateway::action::LIST_EVENTS;
use gateway::{AuthError, Caller, EventQuery};
use node::{ShardId, SystemClock, WriterLocation};
use records::{Webhook, WebhookProgress};
use runtime::tasks::{AsyncTasks, Schedule};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use tokio::task::{AbortHandle, JoinSet};

const SUPERVISION_INTERVAL: Duration = Duration::from_millis(200);
const EVENTS_PER_PAGE: usize = 500;
/// Events were filtered when they were read, so older ones are read again under the current policies.
const PAGE_AGE_MAX: Duration = Duration::from_secs(1);
/// Within the smallest default body limit of common web frameworks, which is 100 kB.
const BATCH_BYTES_MAX: usize = 96_000;
/// More than an event needs beside its data and cursor.
const ENVELOPE_BYTES: usize = 160;
const IDLE_WAIT: Duration = Duration::from_secs(20);
const LEDGER_TIMEOUT: Duration = Duration::from_secs(60);
/// After a failover, the endpoint gets the events of about this long again.
const STORE_INTERVAL: Duration = Duration::from_secs(1);
/// Storing a position adds a block and so moves it. Without deliveries, it is stored only after this many moves.
const IDLE_MOVES_PER_STORE: u32 = 100;
const BACKOFF_MIN: Duration = Duration::from_millis(500);
const BACKOFF_MAX: Duration = Duration::from_mins(5);
/// The ledger's own outages are short, and asking it again costs little.
const LEDGER_RETRY_INTERVAL: Duration = Duration::from_secs(1);
const RETRY_AFTER_MAX: Duration = Duration::from_hours(1);
const GONE: u32 = 410;

/// Keeps one task running for each webhook while this node is the writer.
pub fn deliver_webhooks(state: &ApiState, tasks: &mut AsyncTasks) {
    if state.gateway.shard() != ShardId::FIRST {
        return;
    }
    let supervisor = Supervisor {
        state: state.clone(),
        tasks: JoinSet::new(),
        running: BTreeMap::new(),
    };
    let schedule = Schedule {
        first_delay: SUPERVISION_INTERVAL,
        ..Schedule::new("webhooks", SUPERVISION_INTERVAL)
    };
    tasks.spawn(schedule, supervisor, |supervisor| {
        Box::pin(std::future::ready(supervisor.update_tasks()))
    });
}

/// Owns the task of each webhook. Dropping it cancels them.
struct Supervisor {
    state: ApiState,
    tasks: JoinSet<()>,
    running: BTreeMap<u128, AbortHandle>,
}

impl Supervisor {
    fn update_tasks(&mut self) -> anyhow::Result<()> {
        let Self {
            state,
            tasks,
            running,
        } = self;
        let is_writer =
            (state.cluster.as_ref()).is_none_or(|it| matches!(it.members.writer(), WriterLocation::Local));
        let webhooks = match is_writer {
            true => state
                .gateway
                .webhooks
                .webhooks_for_delivery()
                .map_err(ApiError::from)?,
            false => Vec::new(),
        };
        let is_wanted = |id: &u128| webhooks.iter().any(|(it, _)| it == id);
        running
            .extract_if(.., |id, task| !is_wanted(id) || task.is_finished())
            .for_each(|(_, task)| task.abort());
        while tasks.try_join_next().is_some() {}
        state.deliveries.logs().retain(|id, _| is_wanted(id));
        for (id, webhook) in &webhooks {
            if !running.contains_key(id)
                && let Ok(progress) = state.gateway.webhooks.webhook_progress(*id, webhook)
            {
                running.insert(
                    *id,
                    tasks.spawn(Delivery::new(state.clone(), *id, progress).run()),
                );
            }
        }
        Ok(())
    }
}

/// The delay after this many consecutive failures. `jitter` is from 0 to 1.
fn backoff(failures: u32, jitter: f64, retry_after: Option<Duration>) -> Duration {
    let delay = BACKOFF_MIN.saturating_mul(2_u32.saturating_pow(failures.saturating_sub(1)));
    let delay = delay.min(BACKOFF_MAX).mul_f64(0.75 + jitter / 4.0);
    delay.max(retry_after.unwrap_or_default().min(RETRY_AFTER_MAX))
}

/// Takes the events of the next request.
fn next_batch<'a>(rest: &mut &'a [events::Event], count_max: usize) -> Option<&'a [events::Event]> {
    let mut bytes = 0;
    let fitting = rest.iter().take(count_max).take_while(|event| {
        bytes += event.data.get().len() + event.cursor.len() + ENVELOPE_BYTES;
        bytes <= BATCH_BYTES_MAX
    });
    let count = fitting.count().max(1);
    let (batch, later) = rest.split_at_checked(count)?;
    *rest = later;
    Some(batch)
}

/// Why a step stopped, and how long to wait before the next one.
struct Stall(String, Duration);

impl From<ApiError> for Stall {
    fn from(error: ApiError) -> Self {
        let problem = match error {
            ApiError::Unauthenticated(_) | ApiError::NotAllowed(_) => {
                "the owner is disabled, or may not read events".to_owned()
            }
            error => format!("cannot read events: {error}"),
        };
        Self(problem, LEDGER_RETRY_INTERVAL)
    }
}

struct Delivery {
    state: ApiState,
    id: u128,
    progress: WebhookProgress,
    /// Dropped after a failure, so that the next attempt has the current CAs and a new connection.
    sender: Option<Sender>,
    batch_size: BatchSize,
    failures: u32,
    has_unstored_deliveries: bool,
    unstored_moves: u32,
    stored_at: Instant,
}

fn request_as(owner: &Caller) -> gateway::Request<'_> {
    gateway::Request {
        action: &LIST_EVENTS,
        caller: owner,
        deadline: Instant::now() + LEDGER_TIMEOUT,
    }
}

impl Delivery {
    fn new(state: ApiState, id: u128, progress: WebhookProgress) -> Self {
        Self {
            state,
            id,
            progress,
            sender: None,
            batch_size: BatchSize::default(),
            failures: 0,
            has_unstored_deliveries: false,
            unstored_moves: 0,
            stored_at: Instant::now(),
        }
    }

    /// Runs until the webhook is removed.
    async fn run(mut self) {
        let wake = self.state.deliveries.with_log(self.id, |log| log.wake.clone());
        let mut url = String::new();
        while let Ok(Some(webhook)) = self.state.gateway.webhooks.webhook_for_delivery(self.id) {
            if url != webhook.url {
                url.clone_from(&webhook.url);
                self.sender = None;
                self.batch_size = BatchSize::default();
                self.failures = 0;
            }
            if webhook.start.generation != self.progress.generation {
                (self.progress, self.failures) = (webhook.start.clone(), 0);
            }
            let owner = self.state.gateway.webhooks.webhook_caller(&webhook);
            let page = tokio::select! {
                biased;
                () = wake.notified() => continue,
                page = self.read_page(&webhook, &owner) => page,
            };
            let result = match page {
                Ok(page) => self.send_page(&webhook, page).await,
                Err(stall) => Err(stall),
            };
            self.report(result.as_ref().err());
            self.store_progress(&owner, result.is_err()).await;
            if let Err(Stall(_, delay)) = result {
                let _ = tokio::time::timeout(delay, wake.notified()).await;
            }
        }
    }

    async fn read_page(&self, webhook: &Webhook, owner: &Caller) -> Result<events::EventPage, Stall> {
        if self.progress.is_gone {
            let problem = "the endpoint answered 410 Gone; a replay resumes delivery";
            return Err(Stall(problem.to_owned(), IDLE_WAIT));
        }
        let is_stuck = self
            .state
            .deliveries
            .with_log(self.id, |log| log.problem.is_some());
        let query = EventQuery {
            types: &webhook.types,
            limit: EVENTS_PER_PAGE,
            wait: match () {
                () if is_stuck => Duration::ZERO,
                () if self.has_unstored_deliveries => STORE_INTERVAL,
                () => IDLE_WAIT,
            },
        };
        let shards = events::all_shards(&self.state);
        Ok(events::read_reachable(
            &self.state,
            request_as(owner),
            &shards,
            &self.progress.cursor,
            query,
        )
        .await?)
    }

    async fn send_page(&mut self, webhook: &Webhook, page: events::EventPage) -> Result<(), Stall> {
        let read_at = Instant::now();
        let mut rest = page.events.as_slice();
        while let Some(events) = next_batch(&mut rest, self.batch_size.limit(webhook.batch_max)) {
            let sender = match self.sender.take() {
                Some(sender) => sender,
                None => (Sender::new(&self.state.config.webhooks, &webhook.url).await)
                    .map_err(|problem| self.fail(problem, None))?,
            };
            let (attempt, retry_after) = sender.send(webhook, events).await;
            let error = attempt.error.clone();
            let is_too_large = events.len() > 1 && was_too_large(&attempt);
            self.progress.is_gone = attempt.status == Some(GONE);
            self.has_unstored_deliveries |= error.is_none() || self.progress.is_gone;
            self.state.deliveries.record(self.id, attempt);
            if let Some(problem) = error {
                self.batch_size.record_failure(events.len(), is_too_large);
                if is_too_large {
                    // A smaller request may succeed at once.
                    self.failures = 0;
                }
                return Err(self.fail(problem, retry_after));
            }
            (self.sender, self.failures) = (Some(sender), 0);
            self.batch_size.record_success(events.len());
            self.progress.cursor.clone_from(&events[events.len() - 1].cursor);
            if read_at.elapsed() > PAGE_AGE_MAX {
                return Ok(());
            }
        }
        self.unstored_moves += u32::from(self.progress.cursor != page.cursor);
        self.progress.cursor = page.cursor;
        Ok(())
    }

    fn fail(&mut self, problem: String, retry_after: Option<Duration>) -> Stall {
        self.failures = self.failures.saturating_add(1);
        Stall(problem, backoff(self.failures, rand::random(), retry_after))
    }

    /// Logs only the start of a failure. The URL may hold a token, so the log names the webhook by its id.
    fn report(&self, stall: Option<&Stall>) {
        self.state.deliveries.with_log(self.id, |log| {
            let since = log.problem.take().map(|(_, since)| since);
            if let Some(Stall(problem, _)) = stall {
                if since.is_none() {
                    tracing::warn!(
                        webhook = self.id as u64,
                        "a webhook is failing; see `shanraq webhook list`"
                    );
                }
                log.problem = Some((problem.clone(), since.unwrap_or(SystemClock::wall_clock_now().0)));
            }
        });
    }

    /// A position that cannot be stored now is stored later, and only causes repeats until then.
    async fn store_progress(&mut self, owner: &Caller, is_pausing: bool) {
        let has_changed = self.has_unstored_deliveries || self.unstored_moves >= IDLE_MOVES_PER_STORE;
        if has_changed && (is_pausing || self.stored_at.elapsed() >= STORE_INTERVAL) {
            let request = gateway::Request {
                deadline: Instant::now() + STORE_INTERVAL,
                ..request_as(owner)
            };
            let stored: Result<(), AuthError> =
                (self
                    .state
                    .gateway
                    .webhooks
                    .store_webhook_progress(request, self.id, &self.progress))
                .await;
            self.stored_at = Instant::now();
            if stored.is_ok() {
                (self.has_unstored_deliveries, self.unstored_moves) = (false, 0);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_backoff_doubles_up_to_a_limit_and_respects_retry_after() {
        let seconds = Duration::from_secs;
        assert_eq!(backoff(1, 1.0, None), BACKOFF_MIN);
        assert_eq!(backoff(4, 0.0, None), seconds(3));
        assert_eq!(backoff(u32::MAX, 1.0, None), BACKOFF_MAX);
        assert_eq!(backoff(1, 1.0, Some(seconds(30))), seconds(30));
        assert_eq!(backoff(1, 1.0, Some(seconds(u64::MAX))), RETRY_AFTER_MAX);
    }
}
