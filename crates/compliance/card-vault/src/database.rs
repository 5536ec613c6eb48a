//! The vault's database: a small connection pool, the schema, and the checks that tie it to one key file.

use crate::error::SetupError;
use anyhow::{Context, Result, anyhow, ensure};
use connect::postgres::{self, ConnectOptions, TargetSession};
use std::path::Path;
use storage::{FileSystem, KeyId, KeyRing};
use tokio::sync::{Mutex, Semaphore, SemaphorePermit};
use tokio_postgres::{Client, GenericClient};

const SCHEMA_VERSION: i32 = 1;
const CONNECTIONS_MAX: usize = 8;

/// Overrides server defaults under which a committed audit row could be lost, or concurrent requests fail.
const SESSION_SETTINGS: &str = "set synchronous_commit = on; \
    set default_transaction_isolation = 'read committed'; set statement_timeout = '20s'; \
    set idle_in_transaction_session_timeout = '20s'; set search_path = card_vault; set timezone = 'UTC'";

/// Opens a session with the first host that accepts writes.
pub async fn connect(options: &ConnectOptions) -> Result<Client> {
    let mut failure = anyhow!("no host is configured");
    for host in &options.hosts {
        match postgres::open(options, host, options.connect_timeout(), TargetSession::Writable).await {
            Ok((client, connection)) => {
                tokio::spawn(connection);
                client.batch_execute(SESSION_SETTINGS).await?;
                return Ok(client);
            }
            Err(error) => failure = error.into(),
        }
    }
    Err(failure.context(format!("CRD-0008: cannot connect to {}", options.target())))
}

/// Connections that are opened on demand, so that the vault outlives a restart or failover of its database.
pub struct Pool {
    options: ConnectOptions,
    idle: Mutex<Vec<Client>>,
    permits: Semaphore,
}

impl Pool {
    pub fn new(options: ConnectOptions) -> Self {
        Self {
            options,
            idle: Mutex::default(),
            permits: Semaphore::new(CONNECTIONS_MAX),
        }
    }

    /// Hold the permit while the client is in use. A client that is not put back is closed.
    pub async fn take(&self) -> Result<(Client, SemaphorePermit<'_>)> {
        let permit = self.permits.acquire().await?;
        loop {
            let idle = self.idle.lock().await.pop();
            match idle {
                Some(client) if client.is_closed() => {}
                Some(client) => return Ok((client, permit)),
                None => return Ok((connect(&self.options).await?, permit)),
            }
        }
    }

    pub async fn put_back(&self, client: Client) {
        self.idle.lock().await.push(client);
    }
}

/// Whether the database holds a vault. Fails if it holds a journal, or a vault of another version.
async fn is_initialized(client: &impl GenericClient) -> Result<bool> {
    let exists = async |schema: &str, table: &str| -> Result<bool> {
        let sql = "select from pg_tables where schemaname = $1 and tablename = $2";
        Ok(client.query_opt(sql, &[&schema, &table]).await?.is_some())
    };
    ensure!(!exists("shanraq", "journal").await?, SetupError::LedgerDatabase);
    if !exists("card_vault", "schema_version").await? {
        return Ok(false);
    }
    let version: i32 = client
        .query_one("select version from schema_version", &[])
        .await?
        .get(0);
    ensure!(version == SCHEMA_VERSION, SetupError::SchemaVersion(version));
    Ok(true)
}

/// Connects to an existing vault.
pub async fn open(options: &ConnectOptions) -> Result<Client> {
    let client = connect(options).await?;
    ensure!(is_initialized(&client).await?, SetupError::NotInitialized);
    Ok(client)
}

/// Creates the schema and the key file. Returns false, after checking the key file, if the vault exists.
pub async fn initialize(options: &ConnectOptions, key_file: &Path) -> Result<bool> {
    let mut client = connect(options).await?;
    if is_initialized(&client).await? {
        return load_keys(&mut client, key_file).await.map(|_| false);
    }
    // An existing file could be the ledger's, whose readers must not be able to decrypt card numbers.
    ensure!(!key_file.try_exists()?, SetupError::KeyFileExists);
    let transaction = client.transaction().await?;
    transaction.batch_execute(include_str!("schema.sql")).await?;
    register_keys(&transaction, &KeyRing::read_or_create(&FileSystem, key_file)?).await?;
    transaction.commit().await?;
    Ok(true)
}

/// Reads the key file, and checks that it belongs to this database. It may block on the key provider.
pub async fn load_keys(client: &mut Client, key_file: &Path) -> Result<KeyRing> {
    ensure!(key_file.try_exists()?, SetupError::WrongKeyFile(1));
    let keys = KeyRing::read_file(&FileSystem, key_file)?;
    let transaction = client.transaction().await?;
    register_keys(&transaction, &keys)
        .await
        .with_context(|| key_file.display().to_string())?;
    transaction.commit().await?;
    Ok(keys)
}

/// Records the current key, and checks that the ring holds every recorded key. Roll back after an error.
async fn register_keys(transaction: &impl GenericClient, keys: &KeyRing) -> Result<()> {
    let current = keys.current();
    let insert = "insert into data_keys values ($1, $2) on conflict do nothing";
    transaction
        .execute(insert, &[&i64::from(current.id().0), &current.fingerprint()])
        .await?;
    for row in transaction
        .query("select id, fingerprint from data_keys", &[])
        .await?
    {
        let (id, fingerprint): (i64, &str) = (row.get(0), row.get(1));
        let key = keys.get(KeyId(id.try_into()?));
        ensure!(
            key.is_ok_and(|key| key.fingerprint() == fingerprint),
            SetupError::WrongKeyFile(id)
        );
    }
    Ok(())
}
