//! Drives Submit streams for a benchmark: paced in an open loop, windowed in a closed loop.
//!
//! In an open loop, a dedicated thread sends each request when it is due and never waits for responses.
//! Latency is measured from when the request was *due*, so a stall in the server (or in this client) counts
//! against every request that it delayed. This avoids coordinated omission.

use super::histogram::Latencies;
use super::traffic::TrafficGenerator;
use crate::target::ServerEndpoint;
use anyhow::{Context, Result, anyhow, bail};
use connect::grpc;
use connect::grpc::Channel;
use proto::ledger_client::LedgerClient;
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;
use wire::v1 as proto;

/// The wire code of `created`.
const CREATED: i32 = proto::CreateTransferResult::Created as i32;
/// Large enough for a response with 8,190 results.
const RESPONSE_BYTES_MAX: usize = 16 << 20;

/// Connects without a timeout, because a benchmark has the node to itself.
pub async fn connect(endpoint: &ServerEndpoint) -> Result<LedgerClient<Channel>> {
    let options = grpc::Options {
        tls: endpoint.tls.clone(),
        token: endpoint.token.clone(),
        carries_batches: true,
        ..grpc::Options::default()
    };
    let channel = grpc::endpoint(&endpoint.address, &options)?
        .connect()
        .await
        .with_context(|| format!("cannot connect to {}", endpoint.address))?;
    Ok(LedgerClient::new(channel).max_decoding_message_size(RESPONSE_BYTES_MAX))
}

/// The results of a load run.
#[derive(Default)]
pub struct LoadResult {
    /// Latency of each request.
    pub latencies: Latencies,
    /// Transfers that received a result.
    pub transfers: u64,
    /// Transfers with any result other than `created`, plus rejected requests.
    pub errors: u64,
    /// Those of the errors that are refusals by screening or a freeze.
    pub compliance_refusals: u64,
    /// Requests that were sent again because their connection failed.
    pub resent_requests: u64,
    /// Attempts to replace a failed stream.
    pub reconnects: u64,
    /// How many transfers were refused with each result, and how many requests with each message.
    pub refusals: BTreeMap<String, u64>,
    /// A human-readable sample error.
    pub error_example: Option<String>,
}

impl LoadResult {
    pub fn record_reply(&mut self, reply: proto::SubmitReply, due: Instant, is_measured: bool) -> Result<()> {
        use proto::submit_reply::Body;
        match reply.body {
            Some(Body::Transfers(reply)) => {
                for result in &reply.results {
                    if result.result != CREATED {
                        self.errors += 1;
                        self.compliance_refusals +=
                            u64::from(result.refused_by == proto::Control::Compliance as i32);
                        self.count_refusal(format!("{:?}", result.result()));
                    }
                }
                self.transfers += reply.results.len() as u64;
            }
            Some(Body::Failure(failure)) => {
                self.errors += 1;
                self.count_refusal(failure.message);
            }
            other => bail!("unexpected response type: {other:?}"),
        }
        if is_measured {
            self.latencies.record(due.elapsed());
        }
        Ok(())
    }

    fn count_refusal(&mut self, reason: String) {
        self.error_example.get_or_insert_with(|| reason.clone());
        *self.refusals.entry(reason).or_default() += 1;
    }

    /// Merges another result into this one.
    pub fn merge(&mut self, other: Self) {
        self.latencies.merge(&other.latencies);
        self.transfers += other.transfers;
        self.errors += other.errors;
        self.resent_requests += other.resent_requests;
        self.reconnects += other.reconnects;
        self.compliance_refusals += other.compliance_refusals;
        for (reason, count) in other.refusals {
            *self.refusals.entry(reason).or_default() += count;
        }
        if self.error_example.is_none() {
            self.error_example = other.error_example;
        }
    }
}

/// One Submit stream.
pub struct SubmitStream {
    pub requests: mpsc::Sender<proto::SubmitRequest>,
    pub replies: Streaming<proto::SubmitReply>,
}

pub async fn open_submit_stream(client: &mut LedgerClient<Channel>, capacity: usize) -> Result<SubmitStream> {
    let (requests, receiver) = mpsc::channel(capacity);
    let replies = client.submit(ReceiverStream::new(receiver)).await?.into_inner();
    Ok(SubmitStream { requests, replies })
}

pub fn submit_request(sequence: u64, transfers: Vec<proto::Transfer>) -> proto::SubmitRequest {
    let body = proto::submit_request::Body::Transfers(proto::CreateTransfersRequest { transfers });
    proto::SubmitRequest {
        sequence,
        timeout_ms: 60_000,
        body: Some(body),
        ..proto::SubmitRequest::default()
    }
}

/// Parameters of a closed-loop load.
#[derive(Clone, Copy)]
pub struct ClosedLoop {
    /// Number of streams, each on its own connection.
    pub streams: usize,
    /// In-flight requests per stream.
    pub max_in_flight: usize,
    /// Transfers per request.
    pub batch_size: usize,
    /// Total number of transfers.
    pub transfers: u64,
}

/// Keeps a window of requests in flight on every stream until all transfers complete. `on_progress` is called
/// with the number of transfers in every completed request.
pub async fn closed_loop(
    endpoint: &ServerEndpoint,
    load: ClosedLoop,
    traffic_for_stream: impl Fn(u64) -> TrafficGenerator,
    on_progress: Arc<dyn Fn(u64) + Send + Sync>,
) -> Result<LoadResult> {
    let mut tasks = Vec::new();
    let transfers_per_stream = load.transfers.div_ceil(load.streams as u64);
    for stream in 0..load.streams {
        let mut client = connect(endpoint).await?;
        let submit_stream = open_submit_stream(&mut client, load.max_in_flight).await?;
        let traffic = traffic_for_stream(stream as u64);
        tasks.push(tokio::spawn(run_closed_stream(
            submit_stream,
            load,
            transfers_per_stream,
            traffic,
            on_progress.clone(),
        )));
    }
    let mut total = LoadResult::default();
    for task in tasks {
        total.merge(task.await??);
    }
    Ok(total)
}

async fn run_closed_stream(
    mut submit_stream: SubmitStream,
    load: ClosedLoop,
    transfers_per_stream: u64,
    mut traffic: TrafficGenerator,
    on_progress: Arc<dyn Fn(u64) + Send + Sync>,
) -> Result<LoadResult> {
    let mut outcome = LoadResult::default();
    let mut send_times = VecDeque::with_capacity(load.max_in_flight);
    let (mut remaining, mut sequence) = (transfers_per_stream, 0);
    loop {
        while remaining > 0 && send_times.len() < load.max_in_flight {
            let count = remaining.min(load.batch_size as u64);
            remaining -= count;
            sequence += 1;
            let request = submit_request(sequence, traffic.next_transfers(count as usize));
            send_times.push_back(Instant::now());
            submit_stream
                .requests
                .send(request)
                .await
                .map_err(|_| anyhow!("the server closed the stream"))?;
        }
        let Some(sent_at) = send_times.pop_front() else {
            return Ok(outcome);
        };
        let reply = submit_stream
            .replies
            .message()
            .await?
            .context("the server ended the stream")?;
        let previous_transfers = outcome.transfers;
        outcome.record_reply(reply, sent_at, true)?;
        on_progress(outcome.transfers - previous_transfers);
    }
}

/// Parameters of an open-loop load.
#[derive(Clone, Copy)]
pub struct OpenLoop {
    /// Number of streams.
    pub streams: usize,
    /// Number of connections that the streams share.
    pub connections: usize,
    /// Transfers per second across all streams.
    pub rate: u64,
    /// Transfers per request.
    pub batch_size: usize,
    /// Length of the run.
    pub duration: Duration,
    /// Initial period that is excluded from the latencies.
    pub warm_up: Duration,
    /// Pending transfers, each posted or voided by the stream's next request.
    pub two_phase: bool,
}

/// The due times of a stream's in-flight requests, and whether each counts towards the latencies.
type DueQueue = Arc<Mutex<VecDeque<(Instant, bool)>>>;

/// Offers load at a fixed rate, regardless of responses.
pub async fn open_loop(
    endpoint: &ServerEndpoint,
    load: OpenLoop,
    traffic_for_stream: impl Fn(u64) -> TrafficGenerator,
) -> Result<LoadResult> {
    let mut clients = Vec::new();
    for _ in 0..load.connections {
        clients.push(connect(endpoint).await?);
    }
    let (mut senders, mut readers) = (Vec::new(), Vec::new());
    for stream in 0..load.streams {
        let submit_stream = open_submit_stream(&mut clients[stream % load.connections], 4_096).await?;
        let due_times = DueQueue::default();
        senders.push(StreamSender {
            requests: submit_stream.requests,
            due_times: due_times.clone(),
            traffic: traffic_for_stream(stream as u64),
            pending_transfers: None,
            sequence: 0,
        });
        readers.push(tokio::spawn(read_replies(submit_stream.replies, due_times)));
    }
    let pacer = std::thread::Builder::new()
        .name("pacer".to_owned())
        .spawn(move || pace(senders, load))?;
    let pacer_result = tokio::task::spawn_blocking(move || pacer.join());
    let mut total = LoadResult::default();
    for reader in readers {
        total.merge(reader.await??);
    }
    pacer_result.await?.map_err(|_| anyhow!("the pacer failed"))??;
    Ok(total)
}

async fn read_replies(mut replies: Streaming<proto::SubmitReply>, due_times: DueQueue) -> Result<LoadResult> {
    let mut outcome = LoadResult::default();
    while let Some(reply) = replies.message().await? {
        let (due, is_measured) = due_times
            .lock()
            .expect("mutex is not poisoned")
            .pop_front()
            .context("received more responses than requests")?;
        outcome.record_reply(reply, due, is_measured)?;
    }
    Ok(outcome)
}

/// The pacer's state for one stream.
struct StreamSender {
    requests: mpsc::Sender<proto::SubmitRequest>,
    due_times: DueQueue,
    traffic: TrafficGenerator,
    pending_transfers: Option<Vec<proto::Transfer>>,
    sequence: u64,
}

impl StreamSender {
    fn next_request(&mut self, load: &OpenLoop) -> proto::SubmitRequest {
        self.sequence += 1;
        if !load.two_phase {
            return submit_request(self.sequence, self.traffic.next_transfers(load.batch_size));
        }
        let transfers = match self.pending_transfers.take() {
            None => {
                let mut transfers = self.traffic.next_transfers(load.batch_size);
                for transfer in &mut transfers {
                    transfer.flags = 2;
                    transfer.timeout = 3_600;
                }
                self.pending_transfers = Some(transfers.clone());
                transfers
            }
            Some(pending) => pending.iter().map(|pending| self.post_or_void(pending)).collect(),
        };
        submit_request(self.sequence, transfers)
    }

    /// Posts three out of four pending transfers and voids the rest.
    fn post_or_void(&self, pending: &proto::Transfer) -> proto::Transfer {
        let is_void = pending.amount.is_multiple_of(4);
        proto::Transfer {
            id: pending.id,
            id_high: pending.id_high | 1 << 63,
            pending_id: pending.id,
            pending_id_high: pending.id_high,
            amount: pending.amount,
            flags: if is_void { 8 } else { 4 },
            ..proto::Transfer::default()
        }
    }
}

/// Sends every request when it is due, round-robin across the streams.
fn pace(mut senders: Vec<StreamSender>, load: OpenLoop) -> Result<()> {
    node::Priority::Critical.apply();
    let _ = rustix::thread::set_current_timer_slack(std::num::NonZeroU64::new(1_000));
    let interval = Duration::from_secs_f64(load.batch_size as f64 / load.rate as f64);
    let request_count = (load.duration.as_secs_f64() / interval.as_secs_f64()) as u64;
    let start = Instant::now() + Duration::from_millis(100);
    for number in 0..request_count {
        let due = start + interval.mul_f64(number as f64);
        let sender = &mut senders[(number % load.streams as u64) as usize];
        let request = sender.next_request(&load);
        if let Some(time_until_due) = due.checked_duration_since(Instant::now()) {
            std::thread::sleep(time_until_due);
        }
        sender
            .due_times
            .lock()
            .expect("mutex is not poisoned")
            .push_back((due, due - start >= load.warm_up));
        if sender.requests.try_send(request).is_err() {
            bail!(
                "the server is thousands of requests behind on a stream; the offered load exceeds its capacity"
            );
        }
    }
    Ok(())
}
