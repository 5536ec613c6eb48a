//! Exports request traces to an OpenTelemetry collector over OTLP/gRPC, through a bounded queue. Tracing must
//! never delay a request, and spans must never contain customer names or balances.
//!
//! Only OpenTelemetry's protocol types are used. Its SDK would allocate for every span before it is known
//! whether the trace is wanted, and it allows one resource per process, whereas a node also reports the spans
//! that the writer handled for it.

mod exporter;
mod spans;

use metrics::{Collector, Exposition};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime};
use tokio::sync::mpsc;
use tokio::sync::oneshot;

/// The capacity of the export queue; further requests are dropped. Each entry takes about a kilobyte.
const QUEUE_MAX: usize = 4_096;

/// The trace collector and the sampling rate.
#[derive(Clone, Debug)]
pub struct TraceOptions {
    /// The collector's address for OTLP over gRPC: `http://host:4317`, or `https://…`.
    pub collector: String,
    /// The fraction of requests to sample, from 0 to 1. Slow and failed requests are traced in addition.
    pub sample_rate: f64,
    /// TLS settings for the collector.
    pub tls: connect::Tls,
}

/// A completed request, ready for export.
#[derive(Clone, Debug)]
pub struct TracedRequest {
    pub trace_id: u128,
    /// The request's own span id; never 0.
    pub span_id: u64,
    /// The caller's span id, if it sent one.
    pub parent_span_id: Option<u64>,
    /// The caller's `tracestate`.
    pub trace_state: String,
    /// The operation's name, which never contains an id.
    pub name: &'static str,
    pub started_at: SystemTime,
    pub duration: Duration,
    /// The error status, if the request failed.
    pub failure: Option<String>,
    pub attributes: Vec<(&'static str, AttributeValue)>,
    pub stages: Vec<TracedStage>,
}

/// One stage of a request's processing.
#[derive(Clone, Debug)]
pub struct TracedStage {
    pub name: &'static str,
    /// The offset from the start of the request.
    pub offset: Duration,
    pub duration: Duration,
    /// The work that another node did during this stage.
    pub remote: Option<RemoteWork>,
}

/// The work that another node did for a request. Offsets count from the request's arrival at that node.
#[derive(Clone, Debug)]
pub struct RemoteWork {
    pub node: String,
    pub duration: Duration,
    pub stages: Vec<TracedStage>,
}

/// The value of a span attribute.
#[derive(Clone, Debug)]
pub enum AttributeValue {
    Text(&'static str),
    Number(i64),
}

/// Queues requests for export; cheap to clone.
#[derive(Clone, Debug)]
pub struct Tracer {
    requests: mpsc::Sender<Message>,
    /// A trace is sampled if the low 64 bits of its id are below this value.
    sample_threshold: u64,
    counters: Arc<Counters>,
}

enum Message {
    Request(Box<TracedRequest>),
    /// Export everything queued so far, and signal when that is done.
    Flush(oneshot::Sender<()>),
}

/// Counts exported and dropped traces.
#[derive(Debug, Default)]
struct Counters {
    sent: AtomicU64,
    /// Dropped because the queue was full: the collector is not keeping up.
    queue_full: AtomicU64,
    /// Dropped because the collector did not accept them.
    rejected: AtomicU64,
}

impl Tracer {
    /// Starts the exporter without waiting for the collector. Requires a tokio runtime. `node` is this node's
    /// name, if it has one.
    ///
    /// # Errors
    /// Fails if the collector's address is invalid.
    pub fn start(options: &TraceOptions, node: Option<&str>) -> Result<Self, connect::grpc::AddressFault> {
        let (requests, queue) = mpsc::channel(QUEUE_MAX);
        let counters = Arc::<Counters>::default();
        let exporter = exporter::Exporter::new(options, node, counters.clone())?;
        tokio::spawn(exporter.run(queue));
        Ok(Self {
            requests,
            sample_threshold: (options.sample_rate.clamp(0.0, 1.0) * u64::MAX as f64) as u64,
            counters,
        })
    }

    /// Whether the trace is sampled. Every node reaches the same decision.
    #[must_use]
    pub fn is_sampled(&self, trace_id: u128) -> bool {
        (trace_id as u64) < self.sample_threshold
    }

    /// Whether the queue can take another request. The second half is reserved for slow or failed requests,
    /// which set `is_priority`.
    #[must_use]
    pub fn has_room(&self, is_priority: bool) -> bool {
        let has_room = self.requests.capacity() > if is_priority { 0 } else { QUEUE_MAX / 2 };
        if !has_room {
            self.counters.queue_full.fetch_add(1, Ordering::Relaxed);
        }
        has_room
    }

    /// Queues a request for export without blocking.
    pub fn record(&self, request: TracedRequest) {
        if self
            .requests
            .try_send(Message::Request(Box::new(request)))
            .is_err()
        {
            self.counters.queue_full.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Waits up to `timeout` until every queued request has been exported or dropped.
    pub async fn flush(&self, timeout: Duration) {
        let (done_sender, done_receiver) = oneshot::channel();
        let flushed = async {
            if self.requests.send(Message::Flush(done_sender)).await.is_ok() {
                let _ = done_receiver.await;
            }
        };
        let _ = tokio::time::timeout(timeout, flushed).await;
    }
}

impl Collector for Tracer {
    fn write(&self, exposition: &mut Exposition) {
        let get = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        exposition
            .counter(
                "shanraq_traces_sent_total",
                "Requests whose trace the collector accepted.",
            )
            .value(get(&self.counters.sent));
        let mut dropped = exposition.counter(
            "shanraq_traces_dropped_total",
            "Requests whose trace was dropped, by reason.",
        );
        dropped.labelled(&[("reason", "no_room")], get(&self.counters.queue_full));
        dropped.labelled(&[("reason", "not_taken")], get(&self.counters.rejected));
    }
}
