//! The connections to a ledger's addresses, the choice among them, and the key that they send.

use crate::{Error, Options, Placement, Secret};
use connect::grpc::{self, Channel};
use connect::objects::{self, PooledClient};
use connect::{SecretError, Token, TokenSource};
use std::path::Path;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::{Semaphore, watch};
use wire::RESPONSE_BYTES_MAX;
use wire::v1::ledger_client::LedgerClient;

/// Each REST request in flight needs a connection of its own, so further calls wait for their turn.
const REST_REQUESTS_MAX: usize = 64;
/// How long to wait for a connection before trying again.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// The idle time before a keep-alive ping, and the time allowed for the reply before the connection is
/// dropped.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(2);

/// One address. Each protocol connects when it is first used.
#[derive(Debug)]
pub(crate) struct Connection {
    pub index: usize,
    pub grpc: LedgerClient<Channel>,
    pub http: PooledClient<String>,
    /// Such as `https://127.0.0.1:7400`.
    pub origin: String,
}

#[derive(Debug)]
pub(crate) struct Connections {
    all: Vec<Connection>,
    current: AtomicUsize,
    pub rest_turns: Semaphore,
    pub transaction_turns: Semaphore,
    pub token: TokenSource,
    has_key_file: bool,
    /// The last placement that was read, however old.
    pub placement: watch::Sender<Placement>,
}

/// A stream keeps its address and key, so it must be replaced when either changes.
#[derive(PartialEq, Eq)]
pub(crate) struct StreamTarget {
    pub index: usize,
    key_from_file: Option<String>,
}

impl Connections {
    pub(crate) fn new(addresses: &str, options: &Options, key_file: Option<&Path>) -> Result<Self, Error> {
        let fixed_token = options.key.clone().map_or(Token::None, Token::Key);
        let grpc_options = grpc::Options {
            tls: options.tls.clone(),
            token: fixed_token.clone(),
            connect_timeout: Some(CONNECT_TIMEOUT),
            keep_alive: Some(grpc::KeepAlive {
                interval: KEEP_ALIVE_INTERVAL,
                timeout: KEEP_ALIVE_INTERVAL,
                while_idle: true,
            }),
            carries_batches: true,
        };
        let token = match key_file {
            Some(path) => follow_key_file(path).map_err(|error| Error::Invalid(error.to_string()))?,
            None => TokenSource::new(move || fixed_token.clone()),
        };
        let mut all = Vec::new();
        for (index, address) in addresses.split(',').map(str::trim).enumerate() {
            let server = grpc::endpoint(address, &grpc_options).map_err(endpoint_error)?;
            let channel = server.connect_lazy().with_token_source(token.clone());
            let tls = options.tls.for_url(address).map_err(endpoint_error)?;
            let scheme = if tls.is_on() { "https" } else { "http" };
            let authority = address.split_once("://").map_or(address, |(_, rest)| rest);
            all.push(Connection {
                index,
                grpc: LedgerClient::new(channel).max_decoding_message_size(RESPONSE_BYTES_MAX),
                http: objects::client(tls, CONNECT_TIMEOUT),
                origin: format!("{scheme}://{}", authority.trim_end_matches('/')),
            });
        }
        Ok(Self {
            all,
            current: AtomicUsize::new(0),
            rest_turns: Semaphore::new(REST_REQUESTS_MAX),
            transaction_turns: Semaphore::new(options.requests.clamp(1, Semaphore::MAX_PERMITS)),
            token,
            has_key_file: key_file.is_some(),
            placement: watch::Sender::new(Placement::default()),
        })
    }

    pub(crate) fn count(&self) -> usize {
        self.all.len()
    }

    pub(crate) fn current(&self) -> &Connection {
        &self.all[self.current.load(Relaxed)]
    }

    /// Moves on from an address that failed, unless another call has done so already.
    pub(crate) fn fail_over(&self, failed: usize) {
        let next = (failed + 1) % self.all.len();
        let _ = self.current.compare_exchange(failed, next, Relaxed, Relaxed);
    }

    pub(crate) fn stream_target(&self) -> StreamTarget {
        let header = self.has_key_file.then(|| self.token.current().header());
        StreamTarget {
            index: self.current().index,
            key_from_file: header.flatten().map(|(_, value)| value),
        }
    }

    pub(crate) fn known_placement(&self) -> Placement {
        self.placement.borrow().clone()
    }
}

fn endpoint_error(error: impl std::error::Error) -> Error {
    Error::Endpoint(error.to_string())
}

/// While the file is being replaced and cannot be read, the last key stays in use.
fn follow_key_file(path: &Path) -> Result<TokenSource, SecretError> {
    let last_key = Mutex::new(Secret::from_file(path)?);
    let path = path.to_owned();
    Ok(TokenSource::new(move || {
        let mut last_key = last_key.lock().unwrap_or_else(PoisonError::into_inner);
        if let Ok(key) = Secret::from_file(&path) {
            *last_key = key;
        }
        Token::Key(Secret::new(last_key.reveal().trim()))
    }))
}
