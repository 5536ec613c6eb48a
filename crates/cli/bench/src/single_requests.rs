//! The `unary` and `rest` workloads: many connections, each with one request of one transfer in flight.

use crate::stream::{self, LoadResult};
use crate::traffic::{AccountDistribution, IdOrder, TrafficGenerator};
use crate::workloads::Bench;
use crate::{BenchArgs, BenchReport};
use anyhow::{Context, Result, ensure};
use http_body_util::BodyExt;
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use std::time::Instant;
use wire::v1 as proto;

const CONNECTIONS: u64 = 64;
const TRANSFERS_DEFAULT: u64 = 500_000;

/// A connection that books one transfer at a time.
trait Connection: Send + Sized + 'static {
    async fn open(bench: &Bench<'_>) -> Result<Self>;

    /// Returns the response if the transfer was not created.
    fn book(&mut self, transfer: proto::Transfer) -> impl Future<Output = Result<Option<String>>> + Send;
}

struct Grpc(proto::ledger_client::LedgerClient<connect::grpc::Channel>);

impl Connection for Grpc {
    async fn open(bench: &Bench<'_>) -> Result<Self> {
        stream::connect(bench.server.endpoint()).await.map(Self)
    }

    async fn book(&mut self, transfer: proto::Transfer) -> Result<Option<String>> {
        let request = proto::CreateTransfersRequest {
            transfers: vec![transfer],
        };
        let reply = self.0.create_transfers(request).await?.into_inner();
        let result = reply.results.first().map(proto::TransferResult::result);
        Ok((result != Some(proto::CreateTransferResult::Created)).then(|| format!("{result:?}")))
    }
}

/// HTTP/1.1 with keep-alive, as most applications use it.
struct Rest {
    sender: http1::SendRequest<String>,
    host: String,
}

impl Connection for Rest {
    async fn open(bench: &Bench<'_>) -> Result<Self> {
        let endpoint = bench.server.endpoint();
        let uses_tls = endpoint.tls.is_on() || endpoint.address.starts_with("https://");
        ensure!(
            !uses_tls,
            "the rest workload does not support TLS; measure its cost with --workload unary"
        );
        let host = endpoint
            .address
            .trim_start_matches("http://")
            .trim_end_matches('/')
            .to_owned();
        let socket = tokio::net::TcpStream::connect(&host).await;
        let socket = socket.with_context(|| format!("cannot connect to {host}"))?;
        socket.set_nodelay(true)?;
        let (sender, connection) = http1::handshake(TokioIo::new(socket)).await?;
        tokio::spawn(connection);
        Ok(Self { sender, host })
    }

    async fn book(&mut self, transfer: proto::Transfer) -> Result<Option<String>> {
        let id = u128::from(transfer.id_high) << 64 | u128::from(transfer.id);
        let (debit, credit, amount) = (
            transfer.debit_account_id,
            transfer.credit_account_id,
            transfer.amount,
        );
        let body = format!(
            r#"{{"transfers":[{{"id":"{id}","debit_account_id":"{debit}","credit_account_id":"{credit}","amount":"{amount}","ledger":1,"code":1}}]}}"#
        );
        let request = hyper::Request::post("/v1/transfers")
            .header(hyper::header::HOST, &self.host)
            .header(hyper::header::CONTENT_TYPE, "application/json");
        self.sender.ready().await?;
        let response = self.sender.send_request(request.body(body)?).await?;
        let body = response.into_body().collect().await?.to_bytes();
        let body = String::from_utf8_lossy(&body);
        Ok((!body.contains(r#""result":"created""#)).then(|| body.into_owned()))
    }
}

/// Unary gRPC calls.
pub async fn unary(args: &BenchArgs) -> Result<BenchReport> {
    run::<Grpc>(args).await
}

/// `POST /v1/transfers`.
pub async fn rest(args: &BenchArgs) -> Result<BenchReport> {
    run::<Rest>(args).await
}

async fn run<C: Connection>(args: &BenchArgs) -> Result<BenchReport> {
    let mut bench = Bench::start(args).await?;
    let transfers = args.transfers.unwrap_or(TRANSFERS_DEFAULT);
    let mut connections = Vec::new();
    for _ in 0..CONNECTIONS {
        connections.push(C::open(&bench).await?);
    }
    bench.begin_measurement()?;
    let mut tasks = tokio::task::JoinSet::new();
    for (number, mut connection) in (0..).zip(connections) {
        let mut traffic =
            TrafficGenerator::new(args.seed, number, AccountDistribution::Uniform, IdOrder::Ordered);
        tasks.spawn(async move {
            let mut outcome = LoadResult::default();
            for _ in 0..transfers / CONNECTIONS + u64::from(number < transfers % CONNECTIONS) {
                let (transfer, sent_at) = (traffic.next_transfer(), Instant::now());
                let failure = connection.book(transfer).await?;
                outcome.latencies.record(sent_at.elapsed());
                outcome.transfers += 1;
                outcome.errors += u64::from(failure.is_some());
                outcome.error_example = outcome.error_example.or(failure);
            }
            anyhow::Ok(outcome)
        });
    }
    let mut total = LoadResult::default();
    while let Some(outcome) = tasks.join_next().await {
        total.merge(outcome??);
    }
    let elapsed = bench.started_at.elapsed();
    bench.add_result("connections", CONNECTIONS);
    bench.add_result("loop", "closed");
    bench.into_report(&total, elapsed)
}
