//! The clients of a round: writers that use the client library or plain REST, and readers at each consistency
//! level.
//!
//! Writers retry an unanswered request with the same ids, as real clients should, and occasionally give up.

use super::record::{Attempt, Recorder};
use super::requests::{IdSpace, Request, RequestGenerator};
use super::rest::{self, RequestFailure, RestClient};
use crate::history::{CallOutcome, Consistency, Read, metadata_of};
use anyhow::{Context, Result};
use client::{Client, Error};
use ledger::TransferReply;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;

/// The number of writers that use the client library.
const LIBRARY_WRITERS: u16 = 4;
/// The number of writers that use plain REST.
const REST_WRITERS: u16 = 2;
/// The consistency level of each reader. The first reader uses the client library.
const READERS: [Consistency; 6] = [
    Consistency::Linearizable,
    Consistency::Linearizable,
    Consistency::Bounded(STALENESS_BOUND_NS),
    Consistency::Bounded(STALENESS_BOUND_NS),
    Consistency::Any,
    Consistency::Any,
];
/// The staleness bound. It exceeds the target failover time, so that followers can keep serving reads.
const STALENESS_BOUND_NS: u64 = 5_000_000_000;
/// The timeout of calls through the client library.
const LIBRARY_TIMEOUT: Duration = Duration::from_secs(4);
/// The timeout of plain REST requests.
const REST_TIMEOUT: Duration = Duration::from_millis(2_000);
/// The timeout of REST reads that another node could serve.
const READ_TIMEOUT: Duration = Duration::from_millis(300);
/// Caps the server's retry delay, so that client backoff does not inflate the measured gaps.
const RETRY_DELAY_MAX: Duration = Duration::from_millis(50);
/// Think time between a client's requests, so that clients do not saturate a small machine.
pub const THINK_TIME: Range<Duration> = Duration::from_millis(5)..Duration::from_millis(15);

/// The clients of a round.
pub struct Clients {
    tasks: JoinSet<Result<()>>,
}

impl Clients {
    /// Starts all clients against `host:port` addresses. Each waits a random time from `think_time` between
    /// requests.
    ///
    /// # Errors
    /// If an address is invalid.
    pub async fn start(
        recorder: &Arc<Recorder>,
        addresses: &[String],
        id_space: IdSpace,
        seed: u64,
        think_time: Range<Duration>,
    ) -> Result<Self> {
        let mut tasks = JoinSet::new();
        for number in 0..LIBRARY_WRITERS {
            let address = &addresses[usize::from(number) % addresses.len()];
            let writer = Writer {
                recorder: Arc::clone(recorder),
                client_number: number,
                transport: Transport::Library(connect(address).await?),
            };
            tasks.spawn(writer.run(
                RequestGenerator::new(id_space, seed, u64::from(number)),
                think_time.clone(),
            ));
        }
        for number in LIBRARY_WRITERS..LIBRARY_WRITERS + REST_WRITERS {
            let rest = RestClient::new(addresses, usize::from(number), REST_TIMEOUT);
            let writer = Writer {
                recorder: Arc::clone(recorder),
                client_number: number,
                transport: Transport::Rest(rest),
            };
            tasks.spawn(writer.run(
                RequestGenerator::new(id_space, seed, u64::from(number)),
                think_time.clone(),
            ));
        }
        for (index, consistency) in (0u16..).zip(READERS) {
            let reader = Reader {
                recorder: Arc::clone(recorder),
                client_number: LIBRARY_WRITERS + REST_WRITERS + index,
                consistency,
                id_space,
                think_time: think_time.clone(),
                random: StdRng::seed_from_u64(seed ^ u64::from(index + 1) << 48),
            };
            let address = &addresses[usize::from(index) % addresses.len()];
            if index == 0 {
                tasks.spawn(reader.run_library(connect(address).await?));
            } else {
                let timeout = match consistency {
                    Consistency::Linearizable => REST_TIMEOUT,
                    Consistency::Bounded(_) | Consistency::Any => READ_TIMEOUT,
                };
                let rest = RestClient::new(addresses, usize::from(index), timeout);
                tasks.spawn(reader.run_rest(rest));
            }
        }
        Ok(Self { tasks })
    }

    /// Fails if a client has exited, which must not happen before it is stopped.
    ///
    /// # Errors
    /// The client's error.
    pub fn ensure_running(&mut self) -> Result<()> {
        match self.tasks.try_join_next() {
            Some(result) => result?.and_then(|()| anyhow::bail!("a client exited unexpectedly")),
            None => Ok(()),
        }
    }

    /// Waits for all clients to exit. Call [`Recorder::stop`] first.
    ///
    /// # Errors
    /// If a client received an unexpected response.
    pub async fn join(mut self) -> Result<()> {
        while let Some(result) = self.tasks.join_next().await {
            result??;
        }
        Ok(())
    }
}

/// Retries each abandoned request once to learn its outcome. Returns the number of requests that are still
/// unresolved.
///
/// # Errors
/// If a response is invalid.
pub async fn resolve_unknown(recorder: &Arc<Recorder>, address: &str) -> Result<usize> {
    let client = connect(address).await?.with_timeout(Duration::from_secs(15));
    let mut writer = Writer {
        recorder: Arc::clone(recorder),
        client_number: u16::MAX,
        transport: Transport::Library(client),
    };
    let mut unresolved = 0;
    for request in recorder.take_abandoned() {
        let outcomes = writer.send_and_record(&request).await?;
        unresolved += usize::from(outcomes.iter().any(|outcome| outcome.result().is_none()));
    }
    Ok(unresolved)
}

async fn connect(address: &str) -> Result<Client> {
    let options = client::Options {
        timeout: LIBRARY_TIMEOUT,
        ..crate::test_cluster::client_options()
    };
    let client = Client::connect_with(&format!("http://{address}"), options).await;
    client.with_context(|| format!("cannot connect to {address}"))
}

enum Transport {
    Library(Client),
    Rest(RestClient),
}

struct Writer {
    recorder: Arc<Recorder>,
    client_number: u16,
    transport: Transport,
}

impl Writer {
    async fn run(mut self, mut generator: RequestGenerator, think_time: Range<Duration>) -> Result<()> {
        let mut random = StdRng::seed_from_u64(u64::from(self.client_number));
        while !self.recorder.is_stopped() {
            let request = generator.next_request();
            self.send_with_retries(&mut generator, &request).await?;
            tokio::time::sleep(random.random_range(think_time.clone())).await;
        }
        Ok(())
    }

    async fn send_with_retries(&mut self, generator: &mut RequestGenerator, request: &Request) -> Result<()> {
        let mut has_unknown_outcome = false;
        loop {
            let outcomes = self.send_and_record(request).await?;
            for (transfer, outcome) in request.transfers.iter().zip(&outcomes) {
                if let Some(result) = outcome.result() {
                    generator.remember(transfer, result);
                }
            }
            has_unknown_outcome |= outcomes.contains(&CallOutcome::Unknown);
            if outcomes.iter().all(|outcome| outcome.result().is_some()) {
                return Ok(());
            }
            if self.recorder.is_stopped() || generator.should_give_up() {
                if has_unknown_outcome {
                    self.recorder.record_abandoned(request);
                }
                return Ok(());
            }
        }
    }

    /// Sends a request once and records its outcome.
    async fn send_and_record(&mut self, request: &Request) -> Result<Vec<CallOutcome>> {
        let (recorder, number) = (&self.recorder, self.client_number);
        match &mut self.transport {
            Transport::Library(client) => Ok(submit(client, recorder, number, request).await.0),
            Transport::Rest(rest) => {
                let (outcomes, response) = rest.submit(recorder, number, request).await?;
                back_off(match response {
                    Ok(response) => response.retry_after.filter(|_| response.status != 200),
                    Err(RequestFailure::NotSent) => Some(RETRY_DELAY_MAX),
                    Err(RequestFailure::ResponseLost) => None,
                })
                .await;
                Ok(outcomes)
            }
        }
    }
}

/// Sends an id space's requests through the client library, without pauses, until the recorder stops.
pub(crate) async fn write_without_pause(
    recorder: Arc<Recorder>,
    client: Client,
    id_space: IdSpace,
    seed: u64,
    number: u16,
) -> Result<()> {
    let mut generator = RequestGenerator::new(id_space, seed, number.into());
    let mut writer = Writer {
        recorder,
        client_number: number,
        transport: Transport::Library(client),
    };
    while !writer.recorder.is_stopped() {
        let request = generator.next_request();
        writer.send_with_retries(&mut generator, &request).await?;
        if let Some(error) = writer.recorder.lock().unexpected_errors.first() {
            anyhow::bail!("{error}");
        }
    }
    Ok(())
}

/// Submits a request once through the client library, and records its outcome. An error that no fault explains is recorded as
/// unexpected, and leaves the outcome unknown.
pub(crate) async fn submit(
    client: &Client,
    recorder: &Recorder,
    number: u16,
    request: &Request,
) -> (Vec<CallOutcome>, Option<Error>) {
    let (count, run, started) = (request.transfers.len(), recorder.run(), recorder.now());
    let response = send(client, request).await;
    let ended = recorder.now();
    let unexpected = |text| {
        recorder.record_unexpected_error(text);
        vec![CallOutcome::Unknown; count]
    };
    let outcomes = match &response {
        Ok(replies) if replies.len() == count => replies.iter().copied().map(CallOutcome::Reply).collect(),
        Ok(replies) => unexpected(format!(
            "sent {count} transfers but received {} results",
            replies.len()
        )),
        Err(Error::NotDone(_)) => vec![CallOutcome::NotDone; count],
        Err(Error::Unknown) => vec![CallOutcome::Unknown; count],
        Err(error) => unexpected(format!("unexpected error from the client library: {error}")),
    };
    let attempt = Attempt {
        request,
        started,
        ended,
        outcomes: &outcomes,
        may_have_retried: run.is_none() || run != recorder.run(),
    };
    recorder.attempt(number, &attempt);
    (outcomes, response.err())
}

/// Sends a request. A single transfer without metadata goes through `Client::transfer`, to exercise the
/// batching of concurrent calls.
async fn send(client: &Client, request: &Request) -> Result<Vec<TransferReply>, Error> {
    let transfers = request.transfers.iter().enumerate();
    let metadata: Vec<(usize, String)> = transfers
        .filter_map(|(index, transfer)| Some((index, metadata_of(transfer)?)))
        .collect();
    match request.transfers.as_slice() {
        [transfer] if metadata.is_empty() => Ok(vec![client.transfer(*transfer).await?]),
        transfers => {
            client
                .submit_transfers_with_metadata(transfers.to_vec(), metadata)
                .await
        }
    }
}

async fn back_off(delay: Option<Duration>) {
    if let Some(delay) = delay {
        tokio::time::sleep(delay.min(RETRY_DELAY_MAX)).await;
    }
}

struct Reader {
    recorder: Arc<Recorder>,
    client_number: u16,
    consistency: Consistency,
    id_space: IdSpace,
    think_time: Range<Duration>,
    random: StdRng,
}

impl Reader {
    async fn run_library(mut self, client: Client) -> Result<()> {
        while !self.recorder.is_stopped() {
            let account = self.id_space.random_account(&mut self.random);
            let started = self.recorder.now();
            match client.lookup_accounts(&[account]).await {
                Ok(found) => {
                    let found = found.first().context("an account is missing")?;
                    self.record_read(account, started, found.account.balances);
                }
                Err(Error::NotDone(_)) => {}
                Err(error) => self
                    .recorder
                    .record_unexpected_error(format!("a read failed: {error}")),
            }
            self.think().await;
        }
        Ok(())
    }

    async fn run_rest(mut self, mut rest: RestClient) -> Result<()> {
        while !self.recorder.is_stopped() {
            let account = self.id_space.random_account(&mut self.random);
            let started = self.recorder.now();
            let path = rest::account_path(account);
            match rest.send("GET", &path, self.consistency, "").await {
                Ok(response) if response.status == 200 => {
                    self.record_read(account, started, rest::parse_totals(&response.body)?);
                }
                // A transient error from the node or from HAProxy.
                Ok(response) if matches!(response.status, 429 | 500 | 502..=504) => {
                    back_off(Some(response.retry_after.unwrap_or(RETRY_DELAY_MAX))).await;
                    rest.switch_address();
                }
                // A follower may not have replicated a newly created account yet.
                Ok(response) if response.status == 404 && self.may_miss_account(started) => {}
                Ok(response) => self.recorder.record_unexpected_error(format!(
                    "a {:?} read returned HTTP {}: {}",
                    self.consistency, response.status, response.body
                )),
                Err(_) => back_off(Some(RETRY_DELAY_MAX)).await,
            }
            self.think().await;
        }
        Ok(())
    }

    /// Whether this read may miss an account. Accounts are created before the recording starts.
    fn may_miss_account(&self, started: crate::history::ClientTime) -> bool {
        match self.consistency {
            Consistency::Linearizable => false,
            Consistency::Bounded(age_ns) => started.0 < age_ns,
            Consistency::Any => true,
        }
    }

    fn record_read(
        &self,
        account: ledger::AccountId,
        started: crate::history::ClientTime,
        balances: ledger::Balances,
    ) {
        let read = Read {
            account,
            consistency: self.consistency,
            started,
            ended: self.recorder.now(),
            balances,
        };
        self.recorder.read(self.client_number, read);
    }

    async fn think(&mut self) {
        tokio::time::sleep(self.random.random_range(self.think_time.clone())).await;
    }
}
