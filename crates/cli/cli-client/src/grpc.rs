//! The CLI's gRPC client for a running node: connection setup, retries and shared queries.

use crate::admin_client::AdminClient;
use crate::key_file;
use anyhow::{Context, Result, anyhow, bail};
use clap::Args;
use connect::grpc::Channel;
use connect::tls::PeerFault;
use connect::{Address, Tls, grpc};
use proto::ledger_client::LedgerClient;
use runtime::tls_config::TlsArgs;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::runtime::Runtime;
use tonic::{Code, Status};
use wire::{OUTCOME, RESPONSE_BYTES_MAX, v1 as proto};

/// How long a request without a result is retried before the command gives up.
pub(crate) const RETRY_TIMEOUT: Duration = Duration::from_secs(30);
/// The timeout for establishing a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The keep-alive interval. A node that vanishes does not close its connections.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(2);
/// The keep-alive timeout. On a slow link, the ping can queue behind a large request.
const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(10);

/// Selects the node and the output format.
#[derive(Clone, Debug, Args)]
pub struct RemoteArgs {
    /// The node's address: host:port, or https://host:port for TLS.
    #[arg(
        long,
        global = true,
        env = "SHANRAQ_ADDRESS",
        default_value = key_file::DEFAULT_ADDRESS
    )]
    pub address: String,
    /// Print JSON.
    #[arg(long, global = true)]
    pub json: bool,
    /// TLS options.
    #[command(flatten)]
    pub tls: TlsArgs,
}

impl RemoteArgs {
    /// Connects to the node.
    pub fn connect(&self) -> Result<GrpcClient> {
        GrpcClient::connect_with(&self.address, self.tls.tls()?)
    }
}

/// A blocking gRPC client with its own runtime.
pub struct GrpcClient {
    runtime: Runtime,
    client: LedgerClient<Channel>,
    /// For the same node's operations that only REST has.
    pub(crate) rest: AdminClient,
    /// Set once the node has answered gRPC but not REST, as it does behind some proxies.
    pub(crate) is_grpc_only: bool,
}

impl GrpcClient {
    /// Connects in plaintext, unless the address starts with `https://`.
    pub fn connect(address: &str) -> Result<Self> {
        Self::connect_with(address, Tls::Off)
    }

    /// Connects with the given TLS settings.
    pub fn connect_with(url: &str, tls: Tls) -> Result<Self> {
        let address = parse_address(url)?;
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()?;
        let options = grpc::Options {
            token: key_file::token_for(url, &tls)?,
            tls,
            connect_timeout: Some(CONNECT_TIMEOUT),
            keep_alive: Some(grpc::KeepAlive {
                interval: KEEP_ALIVE_INTERVAL,
                timeout: KEEP_ALIVE_TIMEOUT,
                while_idle: true,
            }),
            carries_batches: true,
        };
        let endpoint = grpc::endpoint(url, &options).context("--address")?;
        let channel = runtime.block_on(endpoint.connect());
        let channel = channel.map_err(|error| match PeerFault::find(&error) {
            Some(fault) => anyhow!("--address: {address}: {fault}"),
            None => {
                let message = format!("no response from a node at {address}; is `shanraq serve` running?");
                anyhow::Error::from(error).context(message)
            }
        })?;
        let client = LedgerClient::new(channel).max_decoding_message_size(RESPONSE_BYTES_MAX);
        let tls = options.tls.for_url(url).context("--address")?;
        let rest = AdminClient::for_address(address, tls).with_token(options.token.clone());
        Ok(Self {
            runtime,
            client,
            rest,
            is_grpc_only: false,
        })
    }

    /// Makes a call, and retries while the node is temporarily unavailable or the outcome is unknown.
    /// Requests carry their ids, so retrying is safe.
    pub fn call<Request: Clone, Reply>(
        &mut self,
        request: Request,
        call: impl AsyncFn(&mut LedgerClient<Channel>, Request) -> Result<tonic::Response<Reply>, Status>,
    ) -> Result<Reply> {
        let client = &mut self.client;
        self.runtime.block_on(async {
            let deadline = tokio::time::Instant::now() + RETRY_TIMEOUT;
            let mut outcome_unknown = false;
            loop {
                let status = match call(client, request.clone()).await {
                    Ok(reply) => return Ok(reply.into_inner()),
                    Err(status) => status,
                };
                outcome_unknown |= is_outcome_unknown(&status);
                if status.code() == Code::PermissionDenied && !outcome_unknown {
                    bail!(PermissionDenied(error_message(&status, outcome_unknown)));
                }
                if !is_retryable(&status) || tokio::time::Instant::now() >= deadline {
                    let code = status
                        .metadata()
                        .get(wire::ERROR_CODE)
                        .and_then(|code| code.to_str().ok());
                    bail!(CallFailed {
                        status: status.code(),
                        error_code: code.unwrap_or("").to_owned(),
                        message: error_message(&status, outcome_unknown),
                    });
                }
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        })
    }
}

/// The node rejected a call because the user lacks permission.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct PermissionDenied(pub(crate) String);

/// A call failed for any other reason.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct CallFailed {
    pub status: Code,
    /// The node's stable code, or empty.
    pub error_code: String,
    message: String,
}

/// Parses the host and port from an address that may be a URL.
pub fn parse_address(url: &str) -> Result<Address> {
    let authority = url.strip_prefix("https://").or(url.strip_prefix("http://"));
    Ok(Address::parse("--address", authority.unwrap_or(url))?)
}

fn is_retryable(status: &Status) -> bool {
    // A status with a source was created locally, when the connection broke. Certificate errors are
    // permanent.
    (std::error::Error::source(status).is_some() && PeerFault::find(status).is_none())
        || matches!(
            status.code(),
            Code::Unavailable | Code::ResourceExhausted | Code::DeadlineExceeded
        )
}

/// Whether the request may have been executed despite the error. A node states explicitly when it was not.
fn is_outcome_unknown(status: &Status) -> bool {
    status
        .metadata()
        .get(OUTCOME)
        .is_none_or(|outcome| outcome != "nothing_done")
}

fn error_message(status: &Status, outcome_unknown: bool) -> String {
    let message = status.message();
    if outcome_unknown {
        return format!("no result: {message}; running the command again with the same ids is safe");
    }
    message.to_owned()
}

/// Ledger descriptions by ledger number.
pub type Descriptions = BTreeMap<u32, proto::LedgerDescription>;

impl GrpcClient {
    /// Lists all ledgers. An undescribed ledger has no currency or name.
    pub fn list_ledgers(&mut self) -> Result<Vec<proto::LedgerDescription>> {
        let request = proto::ListLedgersRequest {};
        let reply = self.call(request, async |client, request| {
            client.list_ledgers(request).await
        })?;
        Ok(reply.ledgers)
    }

    /// Returns the ledgers that have been described.
    pub fn ledger_descriptions(&mut self) -> Result<Descriptions> {
        let is_described = |it: &proto::LedgerDescription| it.scale > 0 || !it.currency.is_empty();
        let described = self.list_ledgers()?.into_iter().filter(is_described);
        Ok(described.map(|it| (it.ledger, it)).collect())
    }

    /// Looks up transfers by id, omitting those that do not exist.
    pub fn lookup_transfers(&mut self, ids: &[u128]) -> Result<Vec<proto::StoredTransfer>> {
        let request = proto::LookupRequest {
            ids: ids.iter().map(|id| (*id).into()).collect(),
        };
        let page = self.call(request, async |client, request| {
            client.lookup_transfers(request).await
        })?;
        Ok(page.transfers)
    }

    /// Returns the state of each transfer id, in order.
    pub fn transfer_states(&mut self, ids: &[u128]) -> Result<Vec<proto::TransferState>> {
        let request = proto::LookupRequest {
            ids: ids.iter().map(|id| (*id).into()).collect(),
        };
        let reply = self.call(request, async |client, request| {
            client.transfer_states(request).await
        })?;
        Ok(reply.states)
    }
}

#[cfg(test)]
mod tests;
