//! The floor: the latency that this machine's disk, scheduler and network impose on any durable server.
//!
//! The floor server appends each request and its response to a file with group commit, and then responds. It has no
//! ledger. A low-priority thread raises its CPU use to the node's, because a busy machine stalls more than an idle one.

use crate::rounds::{ROUNDS, median};
use crate::target::{ServerEndpoint, cpu_seconds_of, own_cpu_seconds};
use crate::traffic::{AccountDistribution, IdOrder};
use crate::{BenchArgs, BenchReport, Percentiles, Workload, open_loop, stream, workloads};
use anyhow::{Context as _, Result, ensure};
use connect::{Tls, Token};
use prost::Message as _;
use serde_json::json;
use std::convert::Infallible;
use std::fs::File;
use std::io::{BufRead as _, BufReader};
use std::net::SocketAddr;
use std::os::unix::fs::FileExt as _;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::body::Body;
use tonic::codegen::{BoxFuture, Service, http};
use tonic::server::{Grpc, StreamingService};
use tonic::transport::server::{Server, TcpIncoming};
use tonic::{Status, Streaming};
use tonic_prost::ProstCodec;
use wire::v1 as proto;

/// The file is written in advance and reused as a ring, so that no commit allocates disk space.
const FILE_BYTES: usize = 64 << 20;
const PAGE_BYTES: usize = 4_096;

static RECEIVED_TRANSFERS: AtomicU64 = AtomicU64::new(0);

/// Alternates between the node and the floor. Returns the node's last report, extended with the comparison.
pub async fn compare(args: &BenchArgs) -> Result<BenchReport> {
    ensure!(
        args.workload == Workload::Open100k,
        "--floor needs --workload open-100k"
    );
    let mut nodes: Vec<BenchReport> = Vec::new();
    let mut floors: Vec<FloorRun> = Vec::new();
    for _ in 0..ROUNDS {
        let report = workloads::run(args).await?;
        if report.errors > 0 {
            return Ok(report);
        }
        floors.push(measure(args, report.cpu_seconds_per_million).await?);
        nodes.push(report);
    }
    let node_p99: Vec<f64> = nodes.iter().map(|run| run.latency.p99_us).collect();
    let floor_p99: Vec<f64> = floors.iter().map(|run| run.latency.p99_us).collect();
    let comparison = json!({
        "node_p50_us": median(nodes.iter().map(|run| run.latency.p50_us).collect()),
        "p50_us": median(floors.iter().map(|run| run.latency.p50_us).collect()),
        "node_p99_us_by_run": node_p99,
        "p99_us_by_run": floor_p99,
        "cpu_seconds_per_million": median(floors.iter().map(|run| run.cpu_us_per_transfer).collect()),
    });
    let ratio = median(node_p99) / median(floor_p99);
    let mut report = nodes.pop().context("no benchmark round ran")?;
    report.extra.insert("floor".to_owned(), comparison);
    report.extra.insert("p99_over_floor".to_owned(), ratio.into());
    Ok(report)
}

struct FloorRun {
    latency: Percentiles,
    cpu_us_per_transfer: f64,
}

async fn measure(args: &BenchArgs, cpu_us_per_transfer: f64) -> Result<FloorRun> {
    let mut server = Command::new(std::env::current_exe()?)
        .args(["tools", "bench", "--workload=open-100k", "--directory"])
        .arg(args.directory.clone().unwrap_or_else(std::env::temp_dir))
        .arg(format!("--serve-floor={cpu_us_per_transfer}"))
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .context("cannot start the floor server")?;
    let mut line = String::new();
    BufReader::new(server.stdout.take().expect("stdout is piped")).read_line(&mut line)?;
    let address: SocketAddr = line.trim().parse().context("the floor server did not start")?;
    let cpu_at_start_s = cpu_seconds_of(server.id());
    let traffic = |stream| args.traffic(stream, AccountDistribution::Uniform, IdOrder::Ordered);
    let outcome =
        stream::open_loop(&endpoint(address), open_loop::open_loop_parameters(args), traffic).await?;
    let cpu_s = cpu_seconds_of(server.id()) - cpu_at_start_s;
    // Waiting closes the server's standard input, which stops it.
    ensure!(server.wait()?.success(), "the floor server failed");
    Ok(FloorRun {
        latency: outcome.latencies.percentiles(),
        cpu_us_per_transfer: cpu_s * 1e6 / outcome.transfers as f64,
    })
}

fn endpoint(address: SocketAddr) -> ServerEndpoint {
    ServerEndpoint {
        address: address.to_string(),
        tls: Tls::Off,
        token: Token::None,
    }
}

/// Prints the floor server's address, and serves until standard input closes.
pub async fn serve(args: &BenchArgs, cpu_us_per_transfer: f64) -> Result<()> {
    let file = tempfile::tempfile_in(args.directory.clone().unwrap_or_else(std::env::temp_dir))?;
    // Large writes would create large folios in the page cache, which make small commits slower.
    for offset in (0..FILE_BYTES).step_by(PAGE_BYTES) {
        file.write_all_at(&[0; PAGE_BYTES], offset as u64)?;
    }
    file.sync_all()?;
    let address = start(file)?;
    std::thread::spawn(move || use_cpu(cpu_us_per_transfer));
    println!("{address}");
    tokio::task::spawn_blocking(|| std::io::stdin().read_line(&mut String::new())).await??;
    Ok(())
}

fn start(file: File) -> Result<SocketAddr> {
    let incoming = TcpIncoming::bind(SocketAddr::from(([127, 0, 0, 1], 0)))?.with_nodelay(Some(true));
    let address = incoming.local_addr()?;
    let (appends, queue) = mpsc::channel();
    std::thread::spawn(move || commit_groups(&file, &queue).expect("the floor's file is writable"));
    tokio::spawn(Server::builder().serve_with_incoming(FloorService(Submit(appends)), incoming));
    Ok(address)
}

/// Spins whenever this process has used less than its CPU time for the transfers so far.
fn use_cpu(cpu_us_per_transfer: f64) {
    const SLICE: Duration = Duration::from_millis(1);
    node::Priority::Background.apply();
    let cpu_at_start_s = own_cpu_seconds();
    loop {
        let target_s = RECEIVED_TRANSFERS.load(Ordering::Relaxed) as f64 * cpu_us_per_transfer / 1e6;
        if own_cpu_seconds() - cpu_at_start_s >= target_s {
            std::thread::sleep(SLICE);
            continue;
        }
        let started = Instant::now();
        while started.elapsed() < SLICE {
            std::hint::spin_loop();
        }
    }
}

struct Append {
    request: proto::SubmitRequest,
    reply: proto::SubmitReply,
    replies: UnboundedSender<Result<proto::SubmitReply, Status>>,
}

fn commit_groups(file: &File, queue: &mpsc::Receiver<Append>) -> Result<()> {
    node::Priority::Critical.apply();
    let mut bytes: Vec<u8> = Vec::new();
    let mut offset: usize = 0;
    while let Ok(first) = queue.recv() {
        let group: Vec<Append> = std::iter::once(first).chain(queue.try_iter()).collect();
        bytes.clear();
        for append in &group {
            append.request.encode(&mut bytes)?;
            append.reply.encode(&mut bytes)?;
        }
        bytes.resize(bytes.len().next_multiple_of(PAGE_BYTES), 0);
        if offset + bytes.len() > FILE_BYTES {
            offset = 0;
        }
        file.write_all_at(&bytes, offset as u64)?;
        file.sync_data()?;
        offset += bytes.len();
        for append in group {
            let _ = append.replies.send(Ok(append.reply));
        }
    }
    Ok(())
}

/// Treats every call as a Submit stream.
#[derive(Clone)]
struct FloorService(Submit);

impl Service<http::Request<Body>> for FloorService {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<http::Response<Body>, Infallible>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> BoxFuture<http::Response<Body>, Infallible> {
        let submit = self.0.clone();
        Box::pin(async move {
            let mut grpc = Grpc::new(ProstCodec::<proto::SubmitReply, proto::SubmitRequest>::default());
            Ok(grpc.streaming(submit, request).await)
        })
    }
}

#[derive(Clone)]
struct Submit(mpsc::Sender<Append>);

impl StreamingService<proto::SubmitRequest> for Submit {
    type Response = proto::SubmitReply;
    type ResponseStream = UnboundedReceiverStream<Result<proto::SubmitReply, Status>>;
    type Future = std::future::Ready<Result<tonic::Response<Self::ResponseStream>, Status>>;

    fn call(&mut self, request: tonic::Request<Streaming<proto::SubmitRequest>>) -> Self::Future {
        let mut requests = request.into_inner();
        let appends = self.0.clone();
        let (replies, receiver) = unbounded_channel();
        tokio::spawn(async move {
            while let Ok(Some(request)) = requests.message().await {
                let append = Append {
                    reply: accept(&request),
                    request,
                    replies: replies.clone(),
                };
                if appends.send(append).is_err() {
                    return;
                }
            }
        });
        std::future::ready(Ok(tonic::Response::new(UnboundedReceiverStream::new(receiver))))
    }
}

fn accept(request: &proto::SubmitRequest) -> proto::SubmitReply {
    let count = match &request.body {
        Some(proto::submit_request::Body::Transfers(body)) => body.transfers.len(),
        _ => 0,
    };
    RECEIVED_TRANSFERS.fetch_add(count as u64, Ordering::Relaxed);
    // These values make a result about as long as the node's.
    let balance = 1_000_000;
    let result = proto::TransferResult {
        result: proto::CreateTransferResult::Created as i32,
        timestamp: 1,
        debit_debits_posted: balance,
        debit_credits_posted: balance,
        credit_debits_posted: balance,
        credit_credits_posted: balance,
        ..proto::TransferResult::default()
    };
    let results = vec![result; count];
    proto::SubmitReply {
        sequence: request.sequence,
        body: Some(proto::submit_reply::Body::Transfers(
            proto::CreateTransfersReply { results },
        )),
        ..proto::SubmitReply::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::traffic::TrafficGenerator;
    use std::sync::Arc;

    #[tokio::test]
    async fn the_floor_writes_every_request_that_it_acknowledges() {
        let file = tempfile::tempfile().unwrap();
        let endpoint = endpoint(start(file.try_clone().unwrap()).unwrap());
        let load = stream::ClosedLoop {
            streams: 1,
            max_in_flight: 1,
            batch_size: 2,
            transfers: 10,
        };
        let traffic =
            |stream| TrafficGenerator::new(1, stream, AccountDistribution::Uniform, IdOrder::Ordered);
        let outcome = stream::closed_loop(&endpoint, load, traffic, Arc::new(|_| {}))
            .await
            .unwrap();
        assert_eq!(outcome.transfers, 10);
        assert_eq!(outcome.errors, 0);
        assert_eq!(file.metadata().unwrap().len(), 5 * PAGE_BYTES as u64);
    }

    #[tokio::test]
    async fn a_load_resends_its_requests_after_a_lost_connection() {
        use tokio::io::{AsyncReadExt, copy};
        let mut endpoint = endpoint(start(tempfile::tempfile().unwrap()).unwrap());
        let proxy = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let floor = std::mem::replace(&mut endpoint.address, proxy.local_addr().unwrap().to_string());
        tokio::spawn(async move {
            for bytes_max in [2_000, u64::MAX] {
                let (from_client, mut to_client) = proxy.accept().await.unwrap().0.into_split();
                let upstream = tokio::net::TcpStream::connect(floor.as_str()).await.unwrap();
                let (mut from_floor, mut to_floor) = upstream.into_split();
                let mut from_client = from_client.take(bytes_max);
                tokio::select! {
                    _ = copy(&mut from_client, &mut to_floor) => {}
                    _ = copy(&mut from_floor, &mut to_client) => {}
                }
            }
        });
        let load = stream::ClosedLoop {
            streams: 1,
            max_in_flight: 2,
            batch_size: 50,
            transfers: 500,
        };
        let traffic =
            |stream| TrafficGenerator::new(1, stream, AccountDistribution::Uniform, IdOrder::Ordered);
        let outcome = crate::reconnect::closed_loop(&endpoint, load, traffic, Arc::new(|_| {}))
            .await
            .unwrap();
        assert_eq!(outcome.transfers, 500);
        assert_eq!(outcome.reconnects, 1);
        assert_eq!(outcome.resent_requests, 2);
    }
}
