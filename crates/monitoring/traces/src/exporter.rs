//! Exports traces to the collector in batches. A batch that fails is dropped. There is no retry queue,
//! because each second of collector downtime would add the traces of thousands of requests to the node's
//! memory.

use crate::spans::{self, Resources};
use crate::{Counters, Message, TraceOptions, TracedRequest};
use connect::grpc::{self, AddressFault, Channel};
use opentelemetry_proto::tonic::collector::trace::v1::trace_service_client::TraceServiceClient;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep_until, timeout};

/// The maximum batch size and the minimum interval between batches. Together they bound the CPU cost of
/// tracing at any load.
const BATCH_MAX: usize = 1_024;
const BATCH_INTERVAL: Duration = Duration::from_millis(500);
/// The timeout for exporting one batch.
const EXPORT_TIMEOUT: Duration = Duration::from_secs(5);
/// The minimum interval between warnings about dropped traces.
const WARN_INTERVAL: Duration = Duration::from_secs(60);

pub struct Exporter {
    collector: TraceServiceClient<Channel>,
    resources: Resources,
    counters: Arc<Counters>,
    last_warning: Option<Instant>,
}

impl Exporter {
    pub fn new(
        options: &TraceOptions,
        node: Option<&str>,
        counters: Arc<Counters>,
    ) -> Result<Self, AddressFault> {
        let grpc_options = grpc::Options {
            tls: options.tls.clone(),
            connect_timeout: Some(EXPORT_TIMEOUT),
            ..grpc::Options::default()
        };
        let collector = grpc::endpoint(&options.collector, &grpc_options)?.connect_lazy();
        Ok(Self {
            collector: TraceServiceClient::new(collector),
            resources: Resources::new(node),
            counters,
            last_warning: None,
        })
    }

    /// Runs until every tracer has been dropped and the queue is empty.
    pub async fn run(mut self, mut queue: mpsc::Receiver<Message>) {
        let mut messages = Vec::new();
        while queue.recv_many(&mut messages, BATCH_MAX).await > 0 {
            let next_batch_at = Instant::now() + BATCH_INTERVAL;
            let (mut requests, mut flush_waiters) = (Vec::new(), Vec::new());
            partition_messages(&mut messages, &mut requests, &mut flush_waiters);
            // Wait briefly for more requests to fill the batch.
            while flush_waiters.is_empty() && requests.len() < BATCH_MAX {
                let room = BATCH_MAX - requests.len();
                tokio::select! {
                    count = queue.recv_many(&mut messages, room) => if count == 0 { break },
                    () = sleep_until(next_batch_at) => break,
                }
                partition_messages(&mut messages, &mut requests, &mut flush_waiters);
            }
            if !requests.is_empty() {
                self.send(requests).await;
            }
            if flush_waiters.is_empty() {
                sleep_until(next_batch_at).await;
            }
            for waiter in flush_waiters {
                // The caller may have stopped waiting.
                let _: Result<(), ()> = waiter.send(());
            }
        }
    }

    async fn send(&mut self, requests: Vec<TracedRequest>) {
        let count = requests.len() as u64;
        let message = spans::export_request(&self.resources, requests);
        let scopes = message.resource_spans.iter().flat_map(|node| &node.scope_spans);
        let span_count: u64 = scopes.map(|scope| scope.spans.len() as u64).sum();
        let (dropped, reason) = match timeout(EXPORT_TIMEOUT, self.collector.export(message)).await {
            Ok(Ok(response)) => {
                let partial = response.into_inner().partial_success.unwrap_or_default();
                let rejected = u64::try_from(partial.rejected_spans).unwrap_or(0).min(span_count);
                // The collector does not say which spans it rejected, so the same share of the requests
                // counts as dropped.
                (
                    (count * rejected).div_ceil(span_count.max(1)),
                    partial.error_message,
                )
            }
            Ok(Err(status)) => (count, status.to_string()),
            Err(_) => (count, "the collector did not respond".to_owned()),
        };
        self.counters.sent.fetch_add(count - dropped, Ordering::Relaxed);
        if dropped == 0 {
            return;
        }
        self.counters.rejected.fetch_add(dropped, Ordering::Relaxed);
        if self
            .last_warning
            .is_none_or(|last| last.elapsed() >= WARN_INTERVAL)
        {
            self.last_warning = Some(Instant::now());
            tracing::warn!(
                reason = reason,
                dropped,
                "the collector did not accept some traces, and they are dropped"
            );
        }
    }
}

fn partition_messages(
    messages: &mut Vec<Message>,
    requests: &mut Vec<TracedRequest>,
    flush_waiters: &mut Vec<oneshot::Sender<()>>,
) {
    for message in messages.drain(..) {
        match message {
            Message::Request(request) => requests.push(*request),
            Message::Flush(done) => flush_waiters.push(done),
        }
    }
}
