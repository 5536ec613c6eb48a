//! Checks against real nodes that request timings appear in the log, in exported traces, in the response and
//! in exemplars.

use crate::connections::{start_member_with_config, start_member_with_listener};
use crate::support::{HttpResponse, Server};
use api::{ApiConfig, RequestBounds, RequestLogContext, TraceOptions};
use axum::Router;
use node::{MemberAddress, WriterLocation};
use opentelemetry_proto::tonic::collector::trace::v1::trace_service_server::{
    TraceService, TraceServiceServer,
};
use opentelemetry_proto::tonic::collector::trace::v1::{
    ExportTracePartialSuccess, ExportTraceServiceRequest, ExportTraceServiceResponse,
};
use opentelemetry_proto::tonic::common::v1::any_value::Value;
use opentelemetry_proto::tonic::trace::v1::Span;
use std::fmt::{Debug, Write as _};
use std::net::SocketAddr;
use std::sync::{Mutex, Once};
use std::time::{Duration, Instant};
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tonic::{Request, Response, Status};
use tracing::field::{Field, Visit};
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Metadata, Subscriber};

/// A timeout after which a test gives up waiting.
const TEST_TIMEOUT: Duration = Duration::from_secs(60);

/// An exported span and the node that it belongs to.
#[derive(Clone, Debug)]
struct ExportedSpan {
    node: String,
    span: Span,
}

impl ExportedSpan {
    fn id(&self) -> &[u8] {
        &self.span.span_id
    }
}

/// An OTLP/gRPC collector. Once its receiver is dropped, it rejects every span in a partial success.
struct Collector(mpsc::UnboundedSender<ExportedSpan>);

#[tonic::async_trait]
impl TraceService for Collector {
    async fn export(
        &self,
        request: Request<ExportTraceServiceRequest>,
    ) -> Result<Response<ExportTraceServiceResponse>, Status> {
        let mut rejected_spans = 0;
        for resource_spans in request.into_inner().resource_spans {
            let attributes = resource_spans.resource.unwrap().attributes;
            let node = attributes.into_iter().find(|it| it.key == "service.instance.id");
            let node = match node.and_then(|node| node.value?.value) {
                Some(Value::StringValue(node)) => node,
                _ => String::new(),
            };
            for span in resource_spans
                .scope_spans
                .into_iter()
                .flat_map(|scope| scope.spans)
            {
                let node = node.clone();
                rejected_spans += i64::from(self.0.send(ExportedSpan { node, span }).is_err());
            }
        }
        let partial_success = Some(ExportTracePartialSuccess {
            rejected_spans,
            error_message: String::new(),
        });
        Ok(Response::new(ExportTraceServiceResponse { partial_success }))
    }
}

async fn start_collector() -> (SocketAddr, mpsc::UnboundedReceiver<ExportedSpan>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let (sender, exported) = mpsc::unbounded_channel();
    let service = TraceServiceServer::new(Collector(sender));
    let path = "/opentelemetry.proto.collector.trace.v1.TraceService/{method}";
    let router = Router::new().route_service(path, service);
    tokio::spawn(async move { axum::serve(listener, router).await });
    (address, exported)
}

/// Captured log lines, each with the trace id of its request, or an empty id outside a request.
static CAPTURED_LOG: Mutex<Vec<(String, String)>> = Mutex::new(Vec::new());

struct LogCapture;

impl Visit for LogLine {
    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        let _ = write!(self.0, " {field}={value:?}");
    }
}

struct LogLine(String);

impl Subscriber for LogCapture {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.target().starts_with("api")
    }
    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }
    fn record(&self, _: &Id, _: &Record<'_>) {}
    fn record_follows_from(&self, _: &Id, _: &Id) {}
    fn event(&self, event: &Event<'_>) {
        let trace = RequestLogContext::current().map(|request| request.trace.to_string());
        let mut line = LogLine(String::new());
        event.record(&mut line);
        CAPTURED_LOG
            .lock()
            .unwrap()
            .push((trace.unwrap_or_default(), line.0));
    }
    fn enter(&self, _: &Id) {}
    fn exit(&self, _: &Id) {}
}

/// The log lines of a trace. They are written before the response is sent.
fn log_lines_of(trace: &str) -> Vec<String> {
    let log = CAPTURED_LOG.lock().unwrap();
    let lines = log.iter().filter(|(line_trace, _)| line_trace == trace);
    lines.map(|(_, line)| line.clone()).collect()
}

fn capture_log() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| tracing::subscriber::set_global_default(LogCapture).unwrap());
}

/// A configuration under which either every write counts as slow, or none does.
fn tracing_config(collector: SocketAddr, all_writes_slow: bool) -> ApiConfig {
    let config = ApiConfig {
        traces: Some(TraceOptions {
            collector: format!("http://{collector}"),
            sample_rate: 0.0,
            tls: connect::Tls::Off,
        }),
        ..ApiConfig::default()
    };
    config.bounds.set(&RequestBounds {
        slow_write_ms: if all_writes_slow { 0 } else { 600_000 },
        ..RequestBounds::default()
    });
    config
}

/// A follower and the writer that it forwards requests to.
async fn start_follower_and_writer(config: ApiConfig) -> (Server, Server) {
    let (writer, members_address) = start_member_with_listener(WriterLocation::Local).await;
    let location = WriterLocation::Remote(MemberAddress {
        name: "writer".to_owned(),
        api: writer.address.to_string(),
        peer: Some(members_address.to_string()),
    });
    (start_member_with_config(location, config).await.0, writer)
}

const ACCOUNT_BODY: &str = r#"{"accounts":[{"id":1,"ledger":7,"code":1}]}"#;
const JSON: (&str, &str) = ("content-type", "application/json");

async fn next_span(exported: &mut mpsc::UnboundedReceiver<ExportedSpan>) -> ExportedSpan {
    let next = tokio::time::timeout(TEST_TIMEOUT, exported.recv()).await;
    next.expect("timed out waiting for the trace").unwrap()
}

fn traceresponse_fields(response: &HttpResponse) -> Vec<&str> {
    response
        .header("traceresponse")
        .expect("every response has a traceresponse header")
        .split('-')
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_slow_forwarded_request_yields_one_trace_with_ordered_stages() {
    capture_log();
    let (collector, mut exported) = start_collector().await;
    let (follower, _writer) = start_follower_and_writer(tracing_config(collector, true)).await;
    let (trace, parent) = ("0af7651916cd43dd8448eb211c80319d", "b7ad6b7169203331");
    let traceparent = format!("00-{trace}-{parent}-00");
    let headers = [JSON, ("traceparent", &traceparent), ("tracestate", "bank=1")];
    let response = follower
        .send("POST", "/v1/accounts", &headers, ACCOUNT_BODY.as_bytes())
        .await;
    response.ok();
    assert_eq!(response.header("shanraq-stages"), None, "the header is internal");
    let ["00", response_trace, span, "01"] = traceresponse_fields(&response)[..] else {
        panic!("{response:?}")
    };
    assert_eq!(response_trace, trace);

    let lines = log_lines_of(trace);
    let [line] = &lines[..] else {
        panic!("expected one log line, got {lines:?}")
    };
    for field in [
        "took_ms",
        "waited_for",
        "forward_ms",
        "queue_ms",
        "apply_ms",
        "commit_ms",
        "height",
    ] {
        assert!(line.contains(&format!(" {field}=")), "{field}: {line}");
    }

    let mut spans = vec![next_span(&mut exported).await];
    while !spans
        .iter()
        .any(|it| it.node == "writer" && it.span.name == "reply")
    {
        spans.push(next_span(&mut exported).await);
    }
    let to_hex = |bytes: &[u8]| data_encoding::HEXLOWER.encode(bytes);
    assert!(spans.iter().all(|it| to_hex(&it.span.trace_id) == trace));
    assert!(spans.iter().all(|it| it.span.trace_state == "bank=1"));
    let children = |parent_id: &[u8]| {
        let mut children: Vec<&ExportedSpan> = spans
            .iter()
            .filter(|it| it.span.parent_span_id == parent_id)
            .collect();
        children.sort_by_key(|it| it.span.start_time_unix_nano);
        children
    };
    let names =
        |siblings: &[&ExportedSpan]| siblings.iter().map(|it| it.span.name.clone()).collect::<Vec<_>>();
    let root = spans.iter().find(|it| to_hex(it.id()) == span).unwrap();
    assert_eq!(to_hex(&root.span.parent_span_id), parent);
    assert_eq!(
        (root.node.as_str(), root.span.name.as_str()),
        ("member", "/v1/accounts")
    );
    let follower_stages = children(root.id());
    assert_eq!(names(&follower_stages), ["admit", "forward", "reply"]);
    let forwarded = children(follower_stages[1].id());
    assert_eq!(names(&forwarded), ["answer"]);
    let writer_stages = children(forwarded[0].id());
    let stages = [
        "admit", "receive", "decide", "queue", "apply", "block", "commit", "reply",
    ];
    assert_eq!(names(&writer_stages), stages);
    for pair in writer_stages.windows(2) {
        let (before, after) = (&pair[0].span, &pair[1].span);
        assert!(
            before.end_time_unix_nano <= after.start_time_unix_nano,
            "{before:?} {after:?}"
        );
    }
    for (inner, outer) in writer_stages
        .iter()
        .map(|it| (it, forwarded[0]))
        .chain([(&forwarded[0], follower_stages[1]), (&follower_stages[1], root)])
    {
        let (inner, outer) = (&inner.span, &outer.span);
        assert!(
            inner.start_time_unix_nano >= outer.start_time_unix_nano,
            "{inner:?} {outer:?}"
        );
        assert!(
            inner.end_time_unix_nano <= outer.end_time_unix_nano,
            "{inner:?} {outer:?}"
        );
    }

    let open_metrics = follower
        .send(
            "GET",
            "/metrics",
            &[("accept", "application/openmetrics-text;version=1.0.0")],
            b"",
        )
        .await;
    let exemplar = format!("# {{trace_id=\"{trace}\"}}");
    let mut buckets = open_metrics
        .text()
        .lines()
        .filter(|line| line.contains(&exemplar));
    let bucket = buckets.next().expect("a bucket has the trace as its exemplar");
    assert!(
        bucket.starts_with(
            "shanraq_api_request_seconds_bucket{protocol=\"rest\",operation=\"POST /v1/accounts\""
        )
    );
    assert!(open_metrics.text().ends_with("\n# EOF\n"));
    let prometheus_text = follower.get("/metrics").await;
    assert!(
        !prometheus_text
            .text()
            .contains("shanraq_write_durable_seconds_count 0\n"),
        "a forwarded write counts on the node that received it"
    );
    assert!(!prometheus_text.text().contains("trace_id") && !prometheus_text.text().contains("# EOF"));
}

/// The total number of suppressed log lines reported by this process.
fn suppressed_line_count() -> usize {
    let lines = log_lines_of("");
    let counts = lines.iter().filter_map(|line| line.split_once(" left_out="));
    let parse_count = |(_, rest): (&str, &str)| rest.split(' ').next().unwrap().parse::<usize>().unwrap();
    counts.map(parse_count).sum()
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_request_logs_are_rate_limited_and_a_stalled_collector_blocks_no_request() {
    capture_log();
    let stalled_collector = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let config = tracing_config(stalled_collector.local_addr().unwrap(), true);
    let (server, _) = start_member_with_config(WriterLocation::Local, config).await;
    let (mut logged, request_count) = (0, 40);
    for id in 1..=request_count {
        let account = format!(r#"{{"accounts":[{{"id":{id},"ledger":7,"code":1}}]}}"#);
        let response = server.post("/v1/accounts", &account).await;
        response.ok();
        logged += log_lines_of(traceresponse_fields(&response)[1]).len();
    }
    assert!(logged < request_count, "{logged} lines");
    let deadline = Instant::now() + TEST_TIMEOUT;
    while logged + suppressed_line_count() < request_count {
        assert!(
            Instant::now() < deadline,
            "{logged} lines, {} suppressed",
            suppressed_line_count()
        );
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let dropped_series = "shanraq_traces_dropped_total{reason=\"not_taken\"} ";
    loop {
        let metrics = server.get("/metrics").await;
        assert!(
            metrics
                .text()
                .contains("shanraq_slow_requests_total{operation=\"createAccounts\"} 40")
        );
        let dropped_count = metrics
            .text()
            .lines()
            .find_map(|line| line.strip_prefix(dropped_series).map(str::to_owned));
        if dropped_count.is_some_and(|count| count != "0") {
            return;
        }
        assert!(
            Instant::now() < deadline,
            "exports to the stalled collector must time out"
        );
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn spans_rejected_in_a_partial_success_count_as_dropped() {
    let (address, exported) = start_collector().await;
    drop(exported);
    let (server, _) = start_member_with_config(WriterLocation::Local, tracing_config(address, true)).await;
    let account = r#"{"accounts":[{"id":1,"ledger":7,"code":1}]}"#;
    server.post("/v1/accounts", account).await.ok();
    let deadline = Instant::now() + TEST_TIMEOUT;
    loop {
        let metrics = server.get("/metrics").await;
        let metrics = metrics.text();
        assert!(metrics.contains("\nshanraq_traces_sent_total 0\n"), "{metrics}");
        if !metrics.contains("shanraq_traces_dropped_total{reason=\"not_taken\"} 0\n") {
            return;
        }
        assert!(Instant::now() < deadline, "{metrics}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}
