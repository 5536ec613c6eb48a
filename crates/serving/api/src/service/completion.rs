//! Handles completed requests: logs slow and failed ones (with a rate limit), and records traces and
//! exemplars.
//!
//! A request that is neither logged nor traced must incur no extra cost.

use crate::operations::{Operation, RequiredNode};
use crate::service::bounds::LiveBounds;
use crate::service::metrics::{Metrics, Protocol};
use crate::service::stages::{RemoteStages, Stage, StageTiming, Stages};
use crate::service::trace::{RequestLogContext, TraceContext};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant, SystemTime};
use traces::{AttributeValue, RemoteWork, TracedRequest, TracedStage, Tracer};

/// The number of slow or failed requests that are logged individually per [`LOG_WINDOW`]. If all requests are
/// affected, the first ones show why.
const LOG_LINES_MAX: u64 = 10;
const LOG_WINDOW: Duration = Duration::from_secs(10);

/// The maximum length of a caller's `tracestate` that is retained. W3C requires no more.
const TRACESTATE_BYTES_MAX: usize = 512;

/// A completed request.
pub(crate) struct CompletedRequest<'a> {
    pub operation: &'static Operation,
    pub protocol: Protocol,
    pub trace_context: &'a TraceContext,
    pub stages: Stages,
    pub duration: Duration,
    /// The HTTP status or gRPC code.
    pub status: u16,
    /// For a forwarded request, the writer's stage timings and name.
    pub remote_stages: Option<(RemoteStages, String)>,
}

/// The trace information that is returned to the caller.
pub(crate) struct ResponseTrace {
    pub span_id: u64,
    pub is_sampled: bool,
}

/// Logs and traces completed requests.
#[derive(Debug)]
pub struct RequestObserver {
    pub tracer: Option<Tracer>,
    log_limiter: Arc<LogLimiter>,
}

impl RequestObserver {
    pub(crate) fn new(tracer: Option<Tracer>) -> Self {
        Self {
            tracer,
            log_limiter: Arc::new(LogLimiter::new()),
        }
    }
}

impl Operation {
    /// Whether the operation's duration is monitored. Frequent requests that any node serves locally do no
    /// real work, and a stream has no end.
    fn is_monitored(&self) -> bool {
        self.required_node != RequiredNode::AnyNode
    }
}

impl LiveBounds {
    /// The threshold above which the operation is slow.
    fn slow_threshold(&self, operation: &Operation) -> Duration {
        match operation.required_node == RequiredNode::Writer && operation.is_ledger_operation() {
            true => self.slow_write_threshold(),
            false => self.slow_read_threshold(),
        }
    }
}

impl CompletedRequest<'_> {
    /// Whether the response is a server error, as opposed to a client error.
    fn has_failed(&self) -> bool {
        match self.protocol {
            Protocol::Rest => self.status >= 500,
            // Unknown, deadline exceeded, internal, unavailable, data loss.
            Protocol::Grpc => matches!(self.status, 2 | 4 | 13 | 14 | 15),
        }
    }

    /// `None` unless the request was committed. A forwarded request counts until the writer's response.
    fn time_to_durable(&self) -> Option<Duration> {
        let is_forwarded_commit = self
            .remote_stages
            .as_ref()
            .is_some_and(|(remote, _)| remote.stages.height > 0);
        let last = self.stages.timings().iter().rfind(|timing| match timing.stage {
            Stage::Commit | Stage::Copies => true,
            Stage::Forward => is_forwarded_commit,
            _ => false,
        })?;
        Some(Duration::from_micros(
            u64::from(last.start_us) + u64::from(last.duration_us),
        ))
    }

    /// The longest stage. For a forwarded request, it is the writer's longest stage if that accounts for most
    /// of the wait.
    fn longest_stage(&self) -> Option<Stage> {
        let local = self.stages.longest()?;
        let remote = self
            .remote_stages
            .as_ref()
            .filter(|_| local.stage == Stage::Forward);
        let remote = remote.and_then(|(remote, _)| remote.stages.longest());
        let longest = remote.filter(|remote| remote.duration_us >= local.duration_us / 2);
        Some(longest.unwrap_or(local).stage)
    }

    fn log(&self) {
        let remote = self.remote_stages.as_ref().map(|(remote, _)| remote);
        // Stages that ran on both nodes, such as admission, are added together.
        let stage_ms = |stage| {
            let remote = remote.and_then(|remote| remote.stages.duration_us(stage));
            let durations_us = [self.stages.duration_us(stage), remote].into_iter().flatten();
            durations_us
                .reduce(u32::saturating_add)
                .map(|us| f64::from(us) / 1e3)
        };
        let height = remote.map_or(self.stages.height, |remote| remote.stages.height);
        let log_context = RequestLogContext {
            operation: self.operation.action.name,
            trace: self.trace_context.trace,
        };
        log_context.in_scope(|| {
            tracing::warn!(
                took_ms = self.duration.as_micros() as f64 / 1e3,
                waited_for = self.longest_stage().map(Stage::waits_for),
                admit_ms = stage_ms(Stage::Admit),
                receive_ms = stage_ms(Stage::Receive),
                confirm_ms = stage_ms(Stage::Confirm),
                forward_ms = stage_ms(Stage::Forward),
                read_ms = stage_ms(Stage::Read),
                decide_ms = stage_ms(Stage::Decide),
                queue_ms = stage_ms(Stage::Queue),
                apply_ms = stage_ms(Stage::Apply),
                block_ms = stage_ms(Stage::Block),
                commit_ms = stage_ms(Stage::Commit),
                copies_ms = stage_ms(Stage::Copies),
                unanswered_ms = stage_ms(Stage::Unanswered),
                reply_ms = stage_ms(Stage::Reply),
                height = (height > 0).then_some(height),
                status = self.has_failed().then_some(self.status),
                "a request {}",
                if self.has_failed() { "failed" } else { "was slow" }
            );
        });
    }

    fn record_trace(&self, tracer: &Tracer, span_id: u64) {
        let mut attributes = vec![(
            "shanraq.operation",
            AttributeValue::Text(self.operation.action.name),
        )];
        let status = i64::from(self.status);
        let mut span_name = self.operation.action.name;
        match (self.protocol, &self.operation.rest) {
            (Protocol::Rest, Some(rest)) => {
                attributes.push(("http.request.method", AttributeValue::Text(rest.method)));
                attributes.push(("http.route", AttributeValue::Text(rest.path)));
                attributes.push(("http.response.status_code", AttributeValue::Number(status)));
                span_name = rest.path;
            }
            _ => {
                attributes.push(("rpc.system", AttributeValue::Text("grpc")));
                attributes.push(("rpc.service", AttributeValue::Text("shanraq.v1.Ledger")));
                attributes.push((
                    "rpc.method",
                    AttributeValue::Text(self.operation.grpc_method.unwrap_or("none")),
                ));
                attributes.push(("rpc.grpc.status_code", AttributeValue::Number(status)));
            }
        }
        let remote = self.remote_stages.as_ref().map(|(remote, _)| remote);
        let height = remote.map_or(self.stages.height, |remote| remote.stages.height);
        if let Some(height) = i64::try_from(height).ok().filter(|height| *height > 0) {
            attributes.push(("shanraq.height", AttributeValue::Number(height)));
        }
        let tracestate = self
            .trace_context
            .tracestate
            .as_ref()
            .filter(|state| state.len() <= TRACESTATE_BYTES_MAX);
        let tracestate = tracestate.and_then(|tracestate| tracestate.to_str().ok());
        tracer.record(TracedRequest {
            trace_id: self.trace_context.trace.0,
            span_id,
            parent_span_id: self.trace_context.parent_span_id,
            trace_state: tracestate.unwrap_or_default().to_owned(),
            name: span_name,
            started_at: SystemTime::now() - self.stages.started_at.elapsed(),
            duration: self.duration,
            failure: self.has_failed().then(|| self.status.to_string()),
            attributes,
            stages: traced_stages(&self.stages, self.remote_stages.as_ref()),
        });
    }
}

fn traced_stages(stages: &Stages, remote: Option<&(RemoteStages, String)>) -> Vec<TracedStage> {
    let micros = |us| Duration::from_micros(u64::from(us));
    let to_traced = |timing: &StageTiming| TracedStage {
        name: timing.stage.name(),
        offset: micros(timing.start_us),
        duration: micros(timing.duration_us),
        remote: remote
            .filter(|_| timing.stage == Stage::Forward)
            .map(|(remote, node)| RemoteWork {
                node: node.clone(),
                duration: micros(remote.duration_us),
                stages: traced_stages(&remote.stages, None),
            }),
    };
    stages.timings().iter().map(to_traced).collect()
}

impl RequestObserver {
    /// Logs and traces a completed request, as needed.
    pub(crate) fn record_completed(
        &self,
        completed: &CompletedRequest<'_>,
        bounds: &LiveBounds,
        metrics: &Metrics,
    ) -> ResponseTrace {
        let span_id = rand::random::<u64>().max(1);
        let unsampled = ResponseTrace {
            span_id,
            is_sampled: false,
        };
        if !completed.operation.is_monitored() {
            return unsampled;
        }
        if let Some(time) = completed.time_to_durable() {
            metrics.time_to_durable.record(time);
        }
        let is_slow = completed.duration > bounds.slow_threshold(completed.operation);
        if is_slow {
            metrics.record_slow(completed.operation);
        }
        let is_slow_or_failed = is_slow || completed.has_failed();
        if is_slow_or_failed && self.log_limiter.allow_line() {
            completed.log();
        }
        let Some(tracer) = &self.tracer else {
            return unsampled;
        };
        let is_sampled = is_slow_or_failed
            || completed.trace_context.is_sampled
            || tracer.is_sampled(completed.trace_context.trace.0);
        if !is_sampled || !tracer.has_room(is_slow_or_failed) {
            return unsampled;
        }
        completed.record_trace(tracer, span_id);
        metrics.set_exemplar(
            completed.operation,
            completed.protocol,
            completed.duration,
            completed.trace_context.trace,
        );
        ResponseTrace { span_id, is_sampled }
    }
}

/// Rate-limits the log lines for slow and failed requests.
#[derive(Debug)]
struct LogLimiter {
    created_at: Instant,
    /// The index of the current [`LOG_WINDOW`], counted from `created_at`.
    window_index: AtomicU64,
    lines_in_window: AtomicU64,
    suppressed_lines: AtomicU64,
}

impl LogLimiter {
    fn new() -> Self {
        Self {
            created_at: Instant::now(),
            window_index: AtomicU64::new(0),
            lines_in_window: AtomicU64::new(0),
            suppressed_lines: AtomicU64::new(0),
        }
    }

    /// Whether another line may be logged. After the first suppressed line, a task logs the suppressed count
    /// at the end of the window.
    fn allow_line(self: &Arc<Self>) -> bool {
        let now = self.created_at.elapsed();
        let window_index = now.as_secs() / LOG_WINDOW.as_secs();
        if self.window_index.swap(window_index, Ordering::Relaxed) != window_index {
            self.lines_in_window.store(0, Ordering::Relaxed);
        }
        if self.lines_in_window.fetch_add(1, Ordering::Relaxed) < LOG_LINES_MAX {
            return true;
        }
        if self.suppressed_lines.fetch_add(1, Ordering::Relaxed) == 0 {
            let (limiter, window_end_s) = (self.clone(), LOG_WINDOW.as_secs() * (window_index + 1));
            tokio::spawn(async move {
                tokio::time::sleep(Duration::from_secs(window_end_s).saturating_sub(now)).await;
                let left_out = limiter.suppressed_lines.swap(0, Ordering::Relaxed);
                tracing::warn!(left_out, "more requests were slow or failed");
            });
        }
        false
    }
}
