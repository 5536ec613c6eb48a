//! Reads what a ledger holds, for the history checker.

use crate::history::{NamedState, ObservedRow, ObservedState};
use crate::load::IdSpace;
use anyhow::{Context, Result, ensure};
use client::tls::{Credentials, TlsPaths};
use client::{Client, Freshness, Options, Query, Secret, Sides, Tls};
use ledger::{Account, AccountId, RowKind, TimestampNs};
use std::path::Path;
use std::time::{Duration, Instant};

/// Rows in one page. A debug build on a busy machine can miss heartbeats while it encodes a full page.
const PAGE_SIZE: usize = 1_000;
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
pub struct StateReader(pub Client);

/// Connects to a `host:port` or a URL. With a CA file, the client uses TLS.
pub(crate) async fn connect(address: &str, ca_file: Option<&Path>, key: Option<Secret>) -> Result<Client> {
    let paths = TlsPaths {
        authorities: ca_file.map(Path::to_owned),
        ..TlsPaths::default()
    };
    let (scheme, tls) = match ca_file {
        Some(_) => ("https://", Tls::On(Credentials::read(paths)?)),
        None => ("http://", Tls::Off),
    };
    let url = if address.contains("://") {
        address.to_owned()
    } else {
        format!("{scheme}{address}")
    };
    let client = Client::connect_with(
        &url,
        Options {
            tls,
            key: key.or(crate::test_cluster::client_options().key),
            ..Options::default()
        },
    )
    .await;
    client.with_context(|| format!("cannot connect to {address}"))
}

/// The query for the transfers of one account.
pub(crate) fn transfers_of(account: AccountId) -> Query {
    let of = Some(Sides {
        account,
        debits: true,
        credits: true,
    });
    Query {
        of,
        ..Query::default()
    }
}

impl StateReader {
    /// `address` is the `host:port` of a node or load balancer.
    ///
    /// # Errors
    /// If it cannot be reached.
    pub async fn connect(address: &str, view: View) -> Result<Self> {
        let client = connect(address, None, None).await?.with_timeout(REQUEST_TIMEOUT);
        Ok(Self(match view {
            View::Linearizable => client,
            View::Local => client.with_freshness(Freshness::Any),
        }))
    }

    /// Reads the rows, accounts and totals of an id space, and labels them with `name`.
    ///
    /// # Errors
    /// If the node does not respond or an account is missing.
    pub async fn read_named_state(&self, name: &str, id_space: IdSpace) -> Result<NamedState> {
        let started = Instant::now();
        let read = async || {
            anyhow::Ok(NamedState {
                name: name.to_owned(),
                observed: self.observe(id_space).await?,
                totals: Some(self.0.trial_balance(id_space.ledger()).await?.totals),
            })
        };
        loop {
            match read()
                .await
                .with_context(|| format!("reading the state of {name}"))
            {
                Err(error) if error.is::<client::Error>() && started.elapsed() < RETRY_TIMEOUT => {
                    eprintln!("retrying: {error:#}");
                    tokio::time::sleep(RETRY_DELAY).await;
                }
                result => return result,
            }
        }
    }

    /// Reads all rows and accounts of an id space.
    ///
    /// # Errors
    /// If the node does not respond or an account is missing.
    pub async fn observe(&self, id_space: IdSpace) -> Result<ObservedState> {
        let ledger = id_space.ledger();
        self.observe_query(
            Query {
                ledger,
                ..Query::default()
            },
            id_space,
        )
        .await
    }

    /// Like [`Self::observe`], with the rows of any query.
    pub(crate) async fn observe_query(&self, query: Query, id_space: IdSpace) -> Result<ObservedState> {
        let ids: Vec<AccountId> = id_space.accounts().iter().map(|it| it.id).collect();
        let observed = self.read(vec![query], &ids).await?;
        let missing = ids.len() - observed.accounts.len();
        ensure!(missing == 0, "{missing} of {} accounts are missing", ids.len());
        Ok(observed)
    }

    /// Reads a consistent snapshot of the rows that the queries find, and of those of the accounts that exist. Holds may expire
    /// meanwhile, so this repeats until no new row appears after the accounts were read.
    pub(crate) async fn read(&self, mut queries: Vec<Query>, ids: &[AccountId]) -> Result<ObservedState> {
        let (mut rows, mut accounts) = (Vec::new(), None);
        loop {
            let known_rows = rows.len();
            for query in &mut queries {
                self.read_new_rows(query, &mut rows).await?;
            }
            if let Some(accounts) = accounts.filter(|_| rows.len() == known_rows) {
                // The order within one query is the ledger's own, which the checker verifies.
                if queries.len() > 1 {
                    rows.sort_by_key(|row| row.transfer.timestamp);
                }
                return Ok(ObservedState { rows, accounts });
            }
            accounts = Some(self.accounts(ids).await?);
        }
    }

    async fn accounts(&self, ids: &[AccountId]) -> Result<Vec<Account>> {
        let mut accounts = Vec::new();
        for ids in ids.chunks(PAGE_SIZE) {
            accounts.extend(
                self.0
                    .lookup_accounts(ids)
                    .await?
                    .into_iter()
                    .map(|it| it.account),
            );
        }
        Ok(accounts)
    }

    /// Appends the query's rows, and advances the query past them.
    async fn read_new_rows(&self, query: &mut Query, rows: &mut Vec<ObservedRow>) -> Result<()> {
        let mut pages = Query {
            limit: PAGE_SIZE as u32,
            oldest_first: true,
            ..query.clone()
        };
        loop {
            let page = self.0.query_transfers(&pages).await?;
            for record in page.items {
                query.timestamp_min = TimestampNs(record.transfer.timestamp.0 + 1);
                rows.push(ObservedRow {
                    kind: if record.expired {
                        RowKind::Expired
                    } else {
                        RowKind::Applied
                    },
                    transfer: record.transfer,
                    debit_balances: record.debit_balances,
                    credit_balances: record.credit_balances,
                    metadata: record.metadata_json,
                });
            }
            pages.page = page.next_page;
            if pages.page.is_none() {
                return Ok(());
            }
        }
    }

    /// The ledger's current time.
    ///
    /// # Errors
    /// If the node does not respond.
    pub async fn ledger_time(&self, id_space: IdSpace) -> Result<TimestampNs> {
        Ok(self.0.trial_balance(id_space.ledger()).await?.timestamp)
    }
}
