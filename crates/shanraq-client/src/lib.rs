//! The Rust client for a Shanraq node.
//!
//! The client batches concurrent calls, retries safely until a deadline, and reports an *unknown* outcome
//! when it cannot tell whether a request was applied. It never guesses an outcome, and never chooses an id
//! for a request: the caller's ids are what makes retries safe. With shards, issue them from [`Client::placement`].
//!
//! A background task maintains one Submit stream and retries requests that a broken connection left in doubt.
//! Retrying an event that was already applied returns `exists`, which means success, whether this call or an
//! earlier one applied it.
//!
//! [`accounts`], [`money`], [`events`] and [`webhooks`] cover what only the REST API offers, and [`Client::request`] any other route.
//!
//! Once a ledger has an administrator, it requires an API key. Store the key in a file that only its owner
//! can read:
//!
//! ```no_run
//! use shanraq_client::{Client, Options, Secret};
//! use std::path::Path;
//!
//! # async fn open() -> Result<Client, Box<dyn std::error::Error>> {
//! let options = Options {
//!     key: Some(Secret::from_file(Path::new("/etc/shop/ledger-key"))?),
//!     ..Options::default()
//! };
//! let ledger = Client::connect_with("https://192.0.2.1:7410", options).await?;
//! # Ok(ledger)
//! # }
//! ```
//!
//! # File map
//!
//! - Options and the default timeout: this file. Addresses and keep-alive: `connections.rs`.
//! - Batching, retries and backoff: `driver.rs`. Unknown outcomes: `driver/failures.rs`. Errors: `error.rs`.
//! - Reads: `reads.rs`. The change feed: `feed.rs`. Scheduled transfers: `schedule.rs`. Transactions: `transactions.rs`.
//! - Retries over REST: `rest.rs`. Payments and refunds: `money.rs`. Captures: `money/holds.rs`. Openings: `accounts.rs`.

#![deny(missing_docs)]

pub mod accounts;
mod connections;
mod driver;
mod error;
pub mod events;
mod feed;
mod freshness;
pub mod money;
mod reads;
mod replay;
mod rest;
mod schedule;
mod shards;
mod splitting;
mod trace;
mod transactions;
pub mod webhooks;
mod work;

pub use error::Error;
pub use feed::{AppliedBlock, AppliedFeed, Block, Change, Entry, Feed};
pub use freshness::Freshness;
pub use ledger;
pub use reads::{AccountRecord, Page, Query, Sides, TransferRecord, TrialBalance, TrialBalanceLine};
pub use rest::{Problem, Request, RequestError};
pub use schedule::{ScheduledRecord, TransferState};
pub use serde_json;
pub use shards::{FeedPosition, MergedFeed, ShardEntry};
pub use trace::Trace;
pub use wire::Placement;

pub use connect::{Secret, SecretError, Tls, tls};

use connections::Connections;
use ledger::{Account, AccountReply, DescribeLedgerResult, LedgerDescription, Transfer, TransferReply};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{mpsc, oneshot};
use work::{QueuedCall, RequestBody, Waiters};

/// Client configuration.
#[derive(Clone, Debug)]
pub struct Options {
    /// The time limit for one call, including retries.
    pub timeout: Duration,
    /// How many shared requests may be in flight before further calls queue up for the next one. A shared
    /// request is a batch that can carry the events of several calls. A value of 1 gives the largest batches;
    /// higher values hide network latency.
    pub shared_requests: usize,
    /// The maximum number of requests in flight on the Submit stream. As many transactions may be in flight beside them.
    pub requests: usize,
    /// The trusted CAs and client certificate for `https://` endpoints. Default: the system's CAs and no
    /// client certificate.
    pub tls: Tls,
    /// The API key sent with every request; it travels in plaintext to an `http://` endpoint. Default: none,
    /// which works only while authentication is disabled.
    pub key: Option<Secret>,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            timeout: Duration::from_secs(10),
            shared_requests: 2,
            requests: 64,
            tls: Tls::Off,
            key: None,
        }
    }
}

/// A connection to a node; cheap to clone. The background task exits once the last clone is dropped and all
/// calls have completed.
#[derive(Clone, Debug)]
pub struct Client {
    call_sender: mpsc::UnboundedSender<QueuedCall>,
    connections: Arc<Connections>,
    timeout: Duration,
    freshness: Freshness,
    trace: Option<Trace>,
    wants_review: bool,
    placement: shards::PlacementCache,
}

impl Client {
    /// Creates a client for an endpoint such as `https://127.0.0.1:7400`. The connection is opened by the
    /// first call and reopened whenever it breaks. Requires a tokio runtime for the background task.
    ///
    /// Separate several addresses of one ledger with commas. The client moves to the next when one fails.
    ///
    /// # Errors
    /// [`Error::Endpoint`] if the address is invalid.
    pub async fn connect(endpoint: &str) -> Result<Self, Error> {
        Self::connect_with(endpoint, Options::default()).await
    }

    /// [`Client::connect`] with options.
    ///
    /// # Errors
    /// [`Error::Endpoint`].
    #[allow(
        clippy::unused_async,
        reason = "signals that a runtime is required, and leaves room for DNS resolution"
    )]
    pub async fn connect_with(endpoint: &str, options: Options) -> Result<Self, Error> {
        Self::start(endpoint, options, None)
    }

    /// [`Client::connect_with`] with the key in a file, instead of [`Options::key`]. The file is read before each
    /// request, so it can be replaced at any time, and should be on a local disk.
    ///
    /// # Errors
    /// [`Error::Endpoint`], or [`Error::Invalid`] if the file cannot be read.
    #[allow(clippy::unused_async, reason = "signals that a runtime is required")]
    pub async fn connect_with_key_file(
        endpoint: &str,
        options: Options,
        key_file: &Path,
    ) -> Result<Self, Error> {
        Self::start(endpoint, options, Some(key_file))
    }

    fn start(endpoint: &str, options: Options, key_file: Option<&Path>) -> Result<Self, Error> {
        let connections = Arc::new(Connections::new(endpoint, &options, key_file)?);
        let (call_sender, queue) = mpsc::unbounded_channel();
        tokio::spawn(driver::run(connections.clone(), queue, options.clone()));
        Ok(Self {
            call_sender,
            connections,
            timeout: options.timeout,
            freshness: Freshness::default(),
            trace: None,
            wants_review: false,
            placement: shards::PlacementCache::default(),
        })
    }

    /// Returns a client that shares this connection but uses a different timeout.
    #[must_use]
    pub fn with_timeout(&self, timeout: Duration) -> Self {
        Self {
            timeout,
            ..self.clone()
        }
    }

    /// Returns a client that shares this connection and whose lookups, queries, balances and trial balances
    /// may be as stale as `freshness` allows.
    #[must_use]
    pub fn with_freshness(&self, freshness: Freshness) -> Self {
        Self {
            freshness,
            ..self.clone()
        }
    }

    /// Returns a client that shares this connection and attaches its calls to `trace`. Without a trace, the
    /// node starts a new one for each request.
    #[must_use]
    pub fn with_trace(&self, trace: Trace) -> Self {
        Self {
            trace: Some(trace),
            ..self.clone()
        }
    }

    fn deadline(&self) -> Instant {
        Instant::now() + self.timeout
    }

    async fn submit_unbatched<T>(
        &self,
        body: RequestBody,
        make_waiters: impl FnOnce(oneshot::Sender<Result<T, Error>>) -> Waiters,
    ) -> Result<T, Error> {
        let (reply, response) = oneshot::channel();
        let deadline = self.deadline();
        self.call_sender
            .send(QueuedCall::Unbatched {
                body,
                waiters: make_waiters(reply),
                deadline,
                trace: self.trace.clone(),
            })
            .map_err(|_| Error::NotDone(RUNTIME_STOPPED_MESSAGE.to_owned()))?;
        response.await.unwrap_or(Err(Error::Unknown))
    }

    /// Creates up to 8,190 accounts in one request, in order. Dropping the future does not cancel the
    /// request.
    ///
    /// # Errors
    /// Any [`Error`]. A rejection by the ledger is returned as a result, not as an error.
    pub async fn submit_accounts(&self, accounts: Vec<Account>) -> Result<Vec<AccountReply>, Error> {
        self.submit_accounts_with_metadata(accounts, Vec::new()).await
    }

    /// [`Client::submit_accounts`] with metadata, given as (index, JSON object) pairs in ascending index
    /// order.
    ///
    /// # Errors
    /// As [`Client::submit_accounts`].
    pub async fn submit_accounts_with_metadata(
        &self,
        accounts: Vec<Account>,
        metadata: Vec<(usize, String)>,
    ) -> Result<Vec<AccountReply>, Error> {
        work::validate_request(accounts.len(), &metadata)?;
        self.submit_unbatched(RequestBody::Accounts(accounts, metadata), Waiters::Accounts)
            .await
    }

    /// Creates up to 8,190 transfers in one request, in order. The request is never merged with other calls.
    ///
    /// # Errors
    /// Any [`Error`]. A rejection by the ledger is returned as a result, not as an error.
    pub async fn submit_transfers(&self, transfers: Vec<Transfer>) -> Result<Vec<TransferReply>, Error> {
        self.submit_transfers_with_metadata(transfers, Vec::new()).await
    }

    /// [`Client::submit_transfers`] with metadata, given as (index, JSON object) pairs in ascending index
    /// order.
    ///
    /// # Errors
    /// As [`Client::submit_transfers`].
    pub async fn submit_transfers_with_metadata(
        &self,
        transfers: Vec<Transfer>,
        metadata: Vec<(usize, String)>,
    ) -> Result<Vec<TransferReply>, Error> {
        work::validate_request(transfers.len(), &metadata)?;
        self.submit_unbatched(RequestBody::Transfers(transfers, metadata), Waiters::Transfers)
            .await
    }

    /// [`Client::submit_transfers_with_metadata`] that gives every transfer this reference, such as an order number.
    /// [`Client::payments_with_reference`] finds them by it.
    ///
    /// # Errors
    /// As [`Client::submit_transfers`].
    pub async fn submit_transfers_with_reference(
        &self,
        transfers: Vec<Transfer>,
        reference: &str,
        metadata: Vec<(usize, String)>,
    ) -> Result<Vec<TransferReply>, Error> {
        work::validate_request(transfers.len(), &metadata)?;
        let first_line = wire::reference::join(reference, "")
            .ok_or_else(|| Error::Invalid("reference: must not contain a line break".to_owned()))?;
        let mut texts = vec![first_line; transfers.len()];
        for (index, json) in metadata {
            texts[index].push_str(&json);
        }
        let texts = texts.into_iter().enumerate().collect();
        self.submit_transfers_with_metadata(transfers, texts).await
    }

    /// Creates one transfer. Concurrent calls are batched into one request, except for linked or imported
    /// transfers.
    ///
    /// # Errors
    /// Any [`Error`]. A rejection by the ledger is returned as a result, not as an error.
    pub async fn transfer(&self, transfer: Transfer) -> Result<TransferReply, Error> {
        let (reply, response) = oneshot::channel();
        let deadline = self.deadline();
        self.call_sender
            .send(QueuedCall::Single {
                transfer,
                deadline,
                trace: self.trace.clone(),
                reply,
            })
            .map_err(|_| Error::NotDone(RUNTIME_STOPPED_MESSAGE.to_owned()))?;
        response.await.unwrap_or(Err(Error::Unknown))
    }

    /// Sets a ledger's name, currency and scale.
    ///
    /// # Errors
    /// Any [`Error`]. A rejection by the ledger is returned as a result, not as an error.
    pub async fn describe_ledger(
        &self,
        description: LedgerDescription,
    ) -> Result<DescribeLedgerResult, Error> {
        self.submit_unbatched(RequestBody::Describe(description), Waiters::Described)
            .await
    }
}

const RUNTIME_STOPPED_MESSAGE: &str = "the tokio runtime that the client was created on has stopped";
