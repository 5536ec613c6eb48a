//! The settings of webhooks, and what the writer remembers of their deliveries. That log is lost with the process.

use api_types::values::Uint64;
use metrics::Exposition;
use schemars::JsonSchema;
use serde::Serialize;
use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::Notify;

const ATTEMPTS_KEPT: usize = 100;

/// Where webhooks may be sent.
#[derive(Clone, Debug, Default)]
pub struct WebhookConfig {
    /// Origins, such as `https://127.0.0.1:8443`. Default: none, so nothing is sent.
    pub allow: Vec<String>,
    /// How the endpoints are reached.
    pub outbound: connect::Outbound,
}

/// One request to an endpoint.
#[derive(Clone, Serialize, JsonSchema)]
pub struct WebhookAttempt {
    /// When it began, in nanoseconds since 1970.
    pub started: Uint64,
    /// Its `webhook-id` header.
    pub message_id: String,
    /// The type of its event, or `events.batch`.
    #[serde(rename = "type")]
    pub kind: String,
    /// The number of its events.
    pub event_count: u32,
    /// How long it took, in milliseconds.
    pub duration_ms: u32,
    /// The HTTP status, if there was a response.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status: Option<u32>,
    /// Why it failed. Absent if the endpoint accepted it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// The recent deliveries of one webhook.
#[derive(Clone, Default)]
pub struct DeliveryLog {
    /// Newest first.
    pub attempts: VecDeque<WebhookAttempt>,
    /// Why delivery is stuck, and since when.
    pub problem: Option<(String, u64)>,
    /// Ends a backoff or a wait for events, after a change to the webhook or a successful test.
    pub wake: Arc<Notify>,
}

/// The delivery logs of all webhooks.
#[derive(Default)]
pub struct Deliveries {
    logs: Mutex<BTreeMap<u128, DeliveryLog>>,
    /// The attempts that were accepted, and those that failed.
    attempt_counts: [AtomicU64; 2],
}

impl Deliveries {
    pub fn logs(&self) -> MutexGuard<'_, BTreeMap<u128, DeliveryLog>> {
        self.logs.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn with_log<T>(&self, id: u128, use_log: impl FnOnce(&mut DeliveryLog) -> T) -> T {
        use_log(self.logs().entry(id).or_default())
    }

    pub fn record(&self, id: u128, attempt: WebhookAttempt) {
        self.attempt_counts[usize::from(attempt.error.is_some())].fetch_add(1, Ordering::Relaxed);
        self.with_log(id, |log| {
            log.attempts.truncate(ATTEMPTS_KEPT - 1);
            log.attempts.push_front(attempt);
        });
    }

    pub fn write_metrics(&self, exposition: &mut Exposition) {
        let mut attempts =
            exposition.counter("shanraq_webhook_attempts_total", "Requests to webhook endpoints.");
        for (outcome, count) in ["delivered", "failed"].iter().zip(&self.attempt_counts) {
            attempts.labelled(&[("outcome", outcome)], count.load(Ordering::Relaxed));
        }
        let failing = self.logs().values().filter(|log| log.problem.is_some()).count();
        exposition
            .gauge("shanraq_webhooks_failing", "Webhooks whose delivery is stuck.")
            .labelled(&[], failing as u64);
    }
}
