//! Sends payments in unary gRPC calls. It never retries, because that would hide a broken connection.

use crate::stream::{self, LoadResult};
use crate::target::ServerEndpoint;
use crate::traffic::TrafficGenerator;
use anyhow::Result;
use connect::grpc::Channel;
use std::time::{Duration, Instant};
use tokio::task::JoinSet;
use wire::v1::{self as proto, ledger_client::LedgerClient};

const CONNECTIONS: usize = 8;
/// Enough concurrent requests to saturate a node.
const SATURATING_REQUESTS: usize = 32;
/// Far above a node's default deadline.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);

struct Call {
    sent_at: Instant,
    amounts: Vec<u64>,
    response: Result<proto::CreateTransfersReply, tonic::Status>,
}

pub struct UnaryLoad {
    clients: Vec<LedgerClient<Channel>>,
    traffic: TrafficGenerator,
    batch_size: usize,
    in_flight: JoinSet<Call>,
    sent_requests: usize,
    /// Whether each request has an idempotency key.
    pub has_keys: bool,
    /// Requests that were cut off or timed out count as errors.
    pub result: LoadResult,
    /// The requests of which nothing was done, and whose response says when to retry.
    pub refused_requests: u64,
    /// The sum of the acknowledged amounts.
    pub booked_amount: u128,
}

impl UnaryLoad {
    pub async fn connect(
        endpoint: &ServerEndpoint,
        traffic: TrafficGenerator,
        batch_size: usize,
    ) -> Result<Self> {
        let mut clients = Vec::new();
        for _ in 0..CONNECTIONS {
            clients.push(stream::connect(endpoint).await?);
        }
        Ok(Self {
            clients,
            traffic,
            batch_size,
            in_flight: JoinSet::new(),
            sent_requests: 0,
            has_keys: false,
            result: LoadResult::default(),
            refused_requests: 0,
            booked_amount: 0,
        })
    }

    /// Returns the payments per second that are answered to clients that wait for their responses.
    pub async fn saturate(&mut self, duration: Duration) -> Result<f64> {
        let (started, before) = (Instant::now(), self.result.transfers);
        while started.elapsed() < duration {
            self.send()?;
            self.collect(SATURATING_REQUESTS - 1).await?;
        }
        self.collect(0).await?;
        Ok((self.result.transfers - before) as f64 / started.elapsed().as_secs_f64())
    }

    /// Sends `rate` payments per second without waiting for responses. Returns how many were answered.
    pub async fn offer(&mut self, rate: f64, duration: Duration) -> Result<u64> {
        let (started, before) = (Instant::now(), self.result.transfers);
        let mut due = started;
        while due < started + duration {
            tokio::time::sleep_until(due.into()).await;
            self.send()?;
            due += Duration::from_secs_f64(self.batch_size as f64 / rate);
            while let Some(call) = self.in_flight.try_join_next() {
                self.count(call?)?;
            }
        }
        self.collect(0).await?;
        Ok(self.result.transfers - before)
    }

    fn send(&mut self) -> Result<()> {
        self.sent_requests += 1;
        let transfers = self.traffic.next_transfers(self.batch_size);
        let (amounts, first_id) = (transfers.iter().map(|it| it.amount).collect(), transfers[0].id);
        let mut request = tonic::Request::new(proto::CreateTransfersRequest { transfers });
        if self.has_keys {
            request
                .metadata_mut()
                .insert("idempotency-key", format!("payment-{first_id}").parse()?);
        }
        let (mut client, sent_at) = (
            self.clients[self.sent_requests % CONNECTIONS].clone(),
            Instant::now(),
        );
        self.in_flight.spawn(async move {
            let response =
                match tokio::time::timeout(RESPONSE_TIMEOUT, client.create_transfers(request)).await {
                    Ok(response) => response.map(tonic::Response::into_inner),
                    Err(_) => Err(tonic::Status::deadline_exceeded("no response")),
                };
            Call {
                sent_at,
                amounts,
                response,
            }
        });
        Ok(())
    }

    /// Waits until at most `remaining` requests are in flight.
    async fn collect(&mut self, remaining: usize) -> Result<()> {
        while self.in_flight.len() > remaining
            && let Some(call) = self.in_flight.join_next().await
        {
            self.count(call?)?;
        }
        Ok(())
    }

    fn count(&mut self, call: Call) -> Result<()> {
        let body = match call.response {
            Ok(reply) => {
                let results = reply.results.iter().zip(call.amounts);
                let created = results.filter(|(it, _)| it.result() == proto::CreateTransferResult::Created);
                self.booked_amount += created.map(|(_, amount)| u128::from(amount)).sum::<u128>();
                proto::submit_reply::Body::Transfers(reply)
            }
            Err(status) if status.metadata().contains_key(wire::RETRY_AFTER_MS) => {
                self.refused_requests += 1;
                return Ok(());
            }
            Err(status) => proto::submit_reply::Body::Failure(proto::Failure {
                message: format!("{:?}: {}", status.code(), status.message()),
                ..proto::Failure::default()
            }),
        };
        let reply = proto::SubmitReply {
            body: Some(body),
            ..proto::SubmitReply::default()
        };
        self.result.record_reply(reply, call.sent_at, true)
    }
}
