//! Reads the state of one id space from a node's gRPC API, at a chosen consistency level.

use crate::history::{NamedState, ObservedRow, ObservedState};
use crate::load::IdSpace;
use anyhow::{Context, Result, ensure};
use ledger::{Account, Balances, RowKind, TimestampNs};
use std::time::{Duration, Instant};
use tonic::Request;
use tonic::transport::{Channel, Endpoint};
use wire::RESPONSE_BYTES_MAX;
use wire::convert::{account_from_wire, balances_from_wire, transfer_from_wire};
use wire::v1;
use wire::v1::ledger_client::LedgerClient;

/// Rows in one page. A debug build on a busy machine can miss heartbeats while it encodes a full page.
const PAGE_SIZE: u32 = 1_000;
/// How long a read of the whole state is retried. The writer may change once more after a fault has healed.
const RETRY_TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_DELAY: Duration = Duration::from_millis(500);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);

/// Whose state to read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum View {
    /// The writer's state, through any node.
    Linearizable,
    /// The node's local state, however stale.
    Local,
}

/// Reads a node's ledger state.
pub struct StateReader {
    grpc: LedgerClient<Channel>,
    view: View,
}

impl StateReader {
    /// `address` is the `host:port` of a node or load balancer. The reader connects lazily.
    ///
    /// # Errors
    /// If the address is invalid.
    pub fn new(address: &str, view: View) -> Result<Self> {
        let endpoint = Endpoint::from_shared(format!("http://{address}"))?
            .connect_timeout(Duration::from_secs(2))
            .timeout(REQUEST_TIMEOUT);
        let grpc = LedgerClient::new(endpoint.connect_lazy()).max_decoding_message_size(RESPONSE_BYTES_MAX);
        Ok(Self { grpc, view })
    }

    /// Reads the rows, accounts and totals of an id space, and labels them with `name`.
    ///
    /// # Errors
    /// If the node does not respond or an account is missing.
    pub async fn read_named_state(&self, name: &str, id_space: IdSpace) -> Result<NamedState> {
        let started = Instant::now();
        loop {
            match self.read_once(name, id_space).await {
                Err(error) if error.is::<tonic::Status>() && started.elapsed() < RETRY_TIMEOUT => {
                    eprintln!("retrying: {error:#}");
                    tokio::time::sleep(RETRY_DELAY).await;
                }
                result => return result,
            }
        }
    }

    async fn read_once(&self, name: &str, id_space: IdSpace) -> Result<NamedState> {
        let observed = self.observe(id_space).await;
        let totals = self.totals(id_space).await;
        Ok(NamedState {
            name: name.to_owned(),
            observed: observed.with_context(|| format!("reading the state of {name}"))?,
            totals: Some(totals.with_context(|| format!("reading the totals of {name}"))?),
        })
    }

    /// Reads a consistent snapshot of all rows and accounts. Retries if transfers expire while the rows are
    /// listed.
    ///
    /// # Errors
    /// If the node does not respond or an account is missing.
    pub async fn observe(&self, id_space: IdSpace) -> Result<ObservedState> {
        let mut previous_accounts = self.accounts(id_space).await?;
        loop {
            let rows = self.rows(id_space).await?;
            let accounts = self.accounts(id_space).await?;
            if accounts == previous_accounts {
                return Ok(ObservedState { rows, accounts });
            }
            previous_accounts = accounts;
        }
    }

    async fn accounts(&self, id_space: IdSpace) -> Result<Vec<Account>> {
        let expected = id_space.accounts();
        let ids = expected.iter().map(|account| account.id.0.into()).collect();
        let page = self
            .grpc
            .clone()
            .lookup_accounts(self.request(v1::LookupRequest { ids }))
            .await?;
        let found = page.into_inner().accounts;
        let missing = expected.len() - found.len();
        ensure!(
            missing == 0,
            "{missing} of {} accounts are missing",
            expected.len()
        );
        let accounts: Result<Vec<Account>, _> = found.iter().map(account_from_wire).collect();
        Ok(accounts?)
    }

    async fn rows(&self, id_space: IdSpace) -> Result<Vec<ObservedRow>> {
        let mut query = v1::QueryRequest {
            ledger: id_space.ledger().0,
            limit: PAGE_SIZE,
            order: v1::Order::OldestFirst.into(),
            ..v1::QueryRequest::default()
        };
        let mut rows = Vec::new();
        loop {
            let page = self
                .grpc
                .clone()
                .query_transfers(self.request(query.clone()))
                .await?;
            let page = page.into_inner();
            for stored in &page.transfers {
                rows.push(row_from_wire(stored)?);
            }
            if page.next_page.is_empty() {
                return Ok(rows);
            }
            query.page = page.next_page;
        }
    }

    /// The ledger's current time.
    ///
    /// # Errors
    /// If the node does not respond.
    pub async fn ledger_time(&self, id_space: IdSpace) -> Result<TimestampNs> {
        Ok(TimestampNs(self.trial_balance(id_space).await?.timestamp))
    }

    /// The ledger totals that the node reports.
    async fn totals(&self, id_space: IdSpace) -> Result<Balances> {
        Ok(balances_from_wire(
            self.trial_balance(id_space).await?.totals.as_ref(),
        ))
    }

    async fn trial_balance(&self, id_space: IdSpace) -> Result<v1::TrialBalanceReply> {
        let request = v1::TrialBalanceRequest {
            ledger: id_space.ledger().0,
        };
        let response = self.grpc.clone().trial_balance(self.request(request)).await?;
        Ok(response.into_inner())
    }

    fn request<M>(&self, message: M) -> Request<M> {
        let mut request = Request::new(message);
        if self.view == View::Local {
            let any = "any".parse().expect("`any` is a valid header value");
            request.metadata_mut().insert(wire::CONSISTENCY, any);
        }
        request
    }
}

fn row_from_wire(stored: &v1::StoredTransfer) -> Result<ObservedRow> {
    let transfer = stored.transfer.as_ref().context("a row without a transfer")?;
    let metadata = &transfer.metadata_json;
    Ok(ObservedRow {
        kind: if stored.expired {
            RowKind::Expired
        } else {
            RowKind::Applied
        },
        transfer: transfer_from_wire(transfer)?,
        debit_balances: balances_from_wire(stored.debit_balances.as_ref()),
        credit_balances: balances_from_wire(stored.credit_balances.as_ref()),
        metadata: (!metadata.is_empty()).then(|| metadata.clone()),
    })
}
