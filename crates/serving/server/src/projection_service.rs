//! The process that keeps the SQL projection up to date, and its configuration file.

use crate::config::{PostgresConfig, parse_host_and_port};
use crate::data_keys;
use crate::projection_region::{NO_READY_NODE, RegionNodes, RegionWatch};
use anyhow::{Context, Result, bail, ensure};
use axum::Router;
use axum::http::header::CONTENT_TYPE;
use axum::routing::get;
use backup::archiving::ArchiveConfig;
use connect::tls::{Credentials, TlsPaths, TlsTable};
use connect::{Address, Tls};
use journal::Journal;
use journal_postgres::PostgresOptions;
use ledger::Height;
use metrics::{Collector, Exposition};
use node::{DataLayout, NodeOptions};
use runtime::log_config::LogConfig;
use runtime::tasks::TaskRunner;
use runtime::tls_config::{ApiCallers, TlsConfig};
use serde::Deserialize;
use serde_json::json;
use sql_projection::{
    BlockSource, ConnectOptions, Metrics, PostgresSource, ProjectionError, ProjectorOptions, ReaderSource,
    Secret, StepResult,
};
use std::cell::Cell;
use std::io::Write;
use std::net::SocketAddr;
use std::num::{NonZeroU32, NonZeroU64};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use storage::{DirectoryLock, FileSystem, KeyRing};

/// The configuration of a projection.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ProjectionConfig {
    /// The data key file, which must be the same as the nodes'. Default: `keys` in the data directory.
    key_file: Option<PathBuf>,
    /// The source journal.
    pub journal: JournalSource,
    /// The nodes' `[archive]` table, if the journal is pruned.
    archive: Option<ArchiveConfig>,
    /// The target database.
    pub target: TargetConfig,
    /// How often and how much the tables are updated.
    #[serde(default)]
    pace: PaceConfig,
    /// For how many days the tables keep a transfer, at least. Default: forever.
    retention_days: Option<NonZeroU32>,
    /// Address and port for `GET /metrics`. No metrics if unset. A non-loopback address requires `[tls]`.
    metrics: Option<SocketAddr>,
    /// Allows plaintext metrics beyond loopback, for a network that is private to the cluster. Default:
    /// false.
    #[serde(default)]
    plain_network: bool,
    /// Logging to standard error.
    #[serde(default)]
    log: LogConfig,
    /// The projection's certificates. Without them, traffic is unencrypted.
    tls: Option<TlsTable>,
    /// The loaded certificates.
    #[serde(skip)]
    loaded_tls: TlsConfig,
    /// The keys of a PostgreSQL journal, once they are read. Every source shares them, and sees their reloads.
    #[serde(skip)]
    loaded_keys: OnceLock<KeyRing>,
}

/// The location of the journal. Either `directory` or `postgres` must be set.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct JournalSource {
    /// The data directory of a stopped node.
    directory: Option<PathBuf>,
    /// A PostgreSQL journal, configured as for a node but with a read-only user.
    pub postgres: Option<PostgresConfig>,
    /// With `postgres`: the name of the region whose servers those are. Each region needs target servers of its own.
    region: Option<String>,
    /// With `postgres`: the other region's servers, whose primary confirms the last block while this region has none.
    partner: Option<PostgresConfig>,
    /// `host:port` of the API of this region's nodes. While none is ready, the tables do not count as caught up.
    #[serde(default)]
    nodes: Vec<String>,
    /// With `postgres`: the shard whose journal is read. Each shard needs a target database of its own. Default: 0.
    #[serde(default)]
    shard: u8,
}

/// The database that holds the tables.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TargetConfig {
    /// `host:port` of each server. They are tried in order, and the first that accepts writes is used.
    pub hosts: Vec<String>,
    /// The database name.
    pub database: String,
    /// A member of the role `shanraq_projection`.
    user: String,
    /// A file with the user's password on its first line.
    password_file: Option<PathBuf>,
    /// Whether these servers are not the journal's, so that writes need no throttling and can load whole partitions. Default: false.
    #[serde(default)]
    separate_server: bool,
    /// Whether `run` rebuilds tables that hold history which their ledger has lost. Default: it fails.
    #[serde(default)]
    automatic_rebuild: bool,
    /// The CA bundle that verifies these servers, instead of the one in `[tls]`.
    #[serde(alias = "authorities")]
    ca_file: Option<PathBuf>,
    /// The name that the servers' certificates must have instead of the one in `hosts`. It may be their common name.
    server_name: Option<String>,
    /// The login with which `run` creates or migrates an outdated schema. Default: `run` fails on one.
    owner: Option<OwnerLogin>,
    /// The seconds that a partition spans, if `owner` creates the schema. Default: 30 days.
    partition_s: Option<NonZeroU64>,
    /// TLS settings, derived from `ca_file` or `[tls]`.
    #[serde(skip)]
    tls: Tls,
}

/// A login that is, or is a member of, `shanraq_owner`.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct OwnerLogin {
    user: String,
    password_file: PathBuf,
}

/// How often and how much the tables are updated.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct PaceConfig {
    /// The time between the starts of two steps, in milliseconds. A step applies new blocks to the tables in
    /// one transaction. Default: 2,000.
    interval_ms: u64,
    /// The row count at which a step ends early. Default: 65,536.
    step_rows: usize,
}

impl Default for PaceConfig {
    fn default() -> Self {
        let defaults = ProjectorOptions::default();
        Self {
            interval_ms: defaults.interval.as_millis() as u64,
            step_rows: defaults.step_rows_max,
        }
    }
}

impl ProjectionConfig {
    pub fn read(path: &Path) -> Result<Self> {
        let text =
            toml_file::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))?;
        let mut config: Self =
            toml::from_str(&text).with_context(|| format!("{} is invalid", path.display()))?;
        config
            .load_tls(path)
            .and_then(|()| config.check())
            .with_context(|| format!("{} is invalid", path.display()))?;
        Ok(config)
    }

    /// Loads the certificates and applies them to all outgoing connections.
    fn load_tls(&mut self, config_file: &Path) -> Result<()> {
        self.loaded_tls = TlsConfig::read(self.tls.as_mut(), None, config_file)?;
        let target_tls = match &self.target.ca_file {
            Some(ca_file) => {
                let paths = TlsPaths {
                    authorities: Some(ca_file.clone()),
                    ..TlsPaths::default()
                };
                Tls::On(Credentials::read(paths).context("target.ca_file")?)
            }
            None => self.loaded_tls.outbound_tls(),
        };
        self.target.tls = target_tls
            .expecting_name(self.target.server_name.as_deref())
            .context("target.server_name: needs TLS; set ca_file")?;
        for postgres in self.journal.postgres.iter_mut().chain(&mut self.journal.partner) {
            postgres.load_tls(self.loaded_tls.outbound_tls(), config_file)?;
        }
        Ok(())
    }

    fn check(&self) -> Result<()> {
        match (&self.journal.directory, &self.journal.postgres) {
            (Some(_), None) => {}
            (None, Some(_)) if self.key_file.is_none() => {
                bail!(
                    "key_file: is required with [journal.postgres], and must be the same file as the nodes'"
                )
            }
            (None, Some(_)) => {}
            _ => bail!("journal: exactly one of `directory` and `postgres` must be given"),
        }
        if self.journal.partner.is_some() && !(self.journal.postgres.is_some() && self.target.separate_server)
        {
            bail!("journal.partner: needs [journal.postgres] and target.separate_server");
        }
        if self.pace.interval_ms == 0 {
            bail!("pace.interval_ms: must be above 0");
        }
        if self.pace.step_rows == 0 {
            bail!("pace.step_rows: must be above 0");
        }
        if let Some(address) = self.metrics {
            self.loaded_tls
                .require_tls_or_loopback("metrics", address, self.plain_network)?;
        }
        self.archive.iter().try_for_each(ArchiveConfig::check)?;
        self.target.options().context("target")?;
        self.region_nodes()?;
        Ok(())
    }

    fn region_nodes(&self) -> Result<RegionNodes> {
        let parse = |node: &String| Address::parse("journal.nodes", node);
        Ok(RegionNodes {
            addresses: self.journal.nodes.iter().map(parse).collect::<Result<_, _>>()?,
            tls: self.loaded_tls.outbound_tls(),
        })
    }

    /// Fails if the journal may not be the ledger's current one, so that a lag against it would mislead.
    pub fn check_region(&self) -> Result<()> {
        ensure!(
            self.region_nodes()?.is_region_ready(),
            "PRJ-0014: {NO_READY_NODE}"
        );
        Ok(())
    }

    pub fn projector_options(&self) -> ProjectorOptions {
        ProjectorOptions {
            interval: Duration::from_millis(self.pace.interval_ms),
            step_rows_max: self.pace.step_rows,
            waits_for_lock: true,
            retention: self
                .retention_days
                .map(|days| Duration::from_secs(86_400) * days.get()),
            has_separate_tables: self.target.separate_server,
            rebuilds_automatically: self.target.automatic_rebuild,
            region: self.journal.region.clone(),
        }
    }

    /// Opens the journal for reading.
    pub fn open_source(&self) -> Result<Box<dyn BlockSource>, ProjectionError> {
        if let Some(directory) = &self.journal.directory {
            let opened = DirectorySource::open(directory, self.key_file.clone());
            let source = opened.map_err(|error| invalid_option("journal.directory", &error))?;
            return Ok(Box::new(source));
        }
        let (options, keys) = self
            .postgres_options_and_keys()
            .map_err(|error| invalid_option("journal.postgres", &error))?;
        let source = PostgresSource::open(options.connect, options.durability, options.shard, keys)?
            .with_archives(options.archives);
        let Some(partner) = &self.journal.partner else {
            return Ok(Box::new(source));
        };
        let partner = partner
            .options()
            .map_err(|error| invalid_option("journal.partner", &error))?;
        Ok(Box::new(
            source.with_partner(partner.connect, partner.durability)?,
        ))
    }

    pub fn postgres_options_and_keys(&self) -> Result<(PostgresOptions, KeyRing)> {
        let postgres = self.journal.postgres.as_ref().context("is missing")?;
        let options = PostgresOptions {
            shard: journal::ShardId(self.journal.shard.into()),
            archives: self.archive.as_ref().map(ArchiveConfig::pruned_blocks),
            ..postgres.options()?
        };
        Ok((options, self.keys()?))
    }

    fn keys(&self) -> Result<KeyRing> {
        if let Some(keys) = self.loaded_keys.get() {
            return Ok(keys.clone());
        }
        let keys = read_keys(self.key_file.as_deref().context("key_file: is missing")?)?;
        Ok(self.loaded_keys.get_or_init(|| keys).clone())
    }

    /// Loads the keys of a PostgreSQL journal and starts reloading them. A standby does so too, because it may
    /// take over at any time. A data directory is read only once, so its keys need no reloading.
    fn follow_key_file(&self, tasks: &mut TaskRunner) -> Result<Option<Arc<dyn Collector>>> {
        let (Some(_), Some(key_file)) = (&self.journal.postgres, &self.key_file) else {
            return Ok(None);
        };
        data_keys::wait_for_provider(key_file);
        let keys = self
            .keys()
            .map_err(|error| invalid_option("journal.postgres", &error))?;
        Ok(Some(data_keys::follow_key_file(
            &keys,
            key_file.clone(),
            None,
            tasks,
        )?))
    }
}

fn invalid_option(field: &'static str, error: &anyhow::Error) -> ProjectionError {
    let reason = format!("{error:#}");
    ProjectionError::InvalidOption { field, reason }
}

impl TargetConfig {
    pub fn options(&self) -> Result<ConnectOptions> {
        let hosts = self.hosts.iter().map(|host| parse_host_and_port(host));
        let password = self.password_file.as_deref().map(Secret::from_file);
        let options = ConnectOptions {
            hosts: hosts.collect::<Result<_>>()?,
            database: self.database.clone(),
            password: password.transpose().context("password_file")?,
            tls: self.tls.clone(),
            ..ConnectOptions::new("", 0, &self.user)
        };
        options.check().map_err(ProjectionError::from)?;
        Ok(options)
    }
}

/// Reads existing keys and never generates new ones, which could not decrypt anything.
fn read_keys(path: &Path) -> Result<KeyRing> {
    if !path.exists() {
        bail!("key_file: {} does not exist", path.display());
    }
    Ok(KeyRing::read_file(&FileSystem, path)?)
}

/// The journal of a data directory, locked against other processes.
struct DirectorySource {
    blocks: ReaderSource,
    _lock: DirectoryLock,
}

impl DirectorySource {
    fn open(directory: &Path, key_file: Option<PathBuf>) -> Result<Self> {
        if !directory.join("journal").is_dir() {
            bail!("{} contains no journal", directory.display());
        }
        let layout = DataLayout::new(&NodeOptions {
            key_file,
            ..NodeOptions::new(directory)
        });
        let keys = read_keys(&layout.key_file)?;
        let lock = DirectoryLock::acquire(directory)
            .with_context(|| format!("{} is in use", directory.display()))?;
        Ok(Self {
            blocks: ReaderSource(backup::restore_target::open_local(directory, &keys)?.reader()),
            _lock: lock,
        })
    }
}

impl BlockSource for DirectorySource {
    fn refresh(&mut self) -> Result<Height, ProjectionError> {
        self.blocks.refresh()
    }

    fn reader(&self) -> &dyn journal::BlockReader {
        self.blocks.reader()
    }

    fn newest_final_blocks(&mut self, known_height: Height) -> Result<Vec<journal::Block>, ProjectionError> {
        self.blocks.newest_final_blocks(known_height)
    }

    fn has_lost(&self, height: Height, _: journal::BlockHash) -> bool {
        height > self.reader().head()
    }
}

pub fn run(config: &ProjectionConfig, is_json: bool) -> Result<()> {
    runtime::log::start(&config.log, "projection")?;
    let mut tasks = TaskRunner::default();
    let mut collectors = Vec::from_iter(config.follow_key_file(&mut tasks)?);
    collectors.push(tasks.statuses());
    let metrics = Arc::new(Metrics::default());
    if !config.journal.nodes.is_empty() {
        metrics.set_journal_doubtful(true);
        tasks.spawn(RegionWatch {
            nodes: config.region_nodes()?,
            metrics: metrics.clone(),
            has_warned: false,
        })?;
    }
    // This runtime only serves metrics and signals. The projection runs on the current thread.
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()?;
    let (stop_sender, stop_receiver) = channel();
    let metrics_address = runtime.block_on(serve_metrics(config, metrics.clone(), collectors))?;
    runtime::signals::on_stop_signal(&runtime, move || {
        let _ = stop_sender.send(());
    })?;
    if is_json {
        let announcement = json!({ "metrics": metrics_address, "process_id": std::process::id() });
        let mut output = std::io::stdout().lock();
        writeln!(output, "{announcement}")?;
        output.flush()?;
    }
    let watchdog_metrics = metrics.clone();
    runtime.spawn(async move {
        loop {
            tokio::time::sleep(Duration::from_secs(1)).await;
            if watchdog_metrics.is_overdue() {
                // The projection is blocked on a server that keeps the connection open without responding.
                // Each step is one transaction, so exiting is safe.
                tracing::error!("the projection is stuck; exiting so that the service manager restarts it");
                std::process::exit(1);
            }
        }
    });
    update_tables(config, &metrics, &stop_receiver)?;
    tracing::info!("stopped");
    Ok(())
}

/// Updates the tables until stopped. A data directory cannot grow while it is locked, so that source stops
/// once it has caught up and removed the expired transfers.
fn update_tables(
    config: &ProjectionConfig,
    metrics: &Arc<Metrics>,
    stop_receiver: &Receiver<()>,
) -> Result<()> {
    let is_caught_up = Cell::new(false);
    let wait_and_continue = |duration: Duration| {
        let is_done = config.journal.directory.is_some() && is_caught_up.get();
        !is_done
            && matches!(
                stop_receiver.recv_timeout(duration),
                Err(RecvTimeoutError::Timeout)
            )
    };
    let on_step = |result: &StepResult| is_caught_up.set(result.is_caught_up() && !result.has_expired_rows);
    let target = config.target.options()?;
    let project = || {
        sql_projection::run(
            || config.open_source(),
            &target,
            &config.projector_options(),
            metrics,
            wait_and_continue,
            on_step,
        )
    };
    let Some(owner) = &config.target.owner else {
        return Ok(project()?);
    };
    let migrate = || -> Result<()> {
        let password = Secret::from_file(&owner.password_file).context("target.owner.password_file")?;
        let as_owner = ConnectOptions {
            user: owner.user.clone(),
            password: Some(password),
            ..target.clone()
        };
        let from = sql_projection::migrate(&as_owner, config.target.partition_s)?;
        tracing::info!(from, to = sql_projection::SCHEMA_VERSION, "migrated the schema");
        Ok(())
    };
    // A server that cannot be reached yet is left to the projection, which retries.
    if sql_projection::is_migrated(&target).is_ok_and(|it| !it) {
        migrate()?;
    }
    match project() {
        Err(ProjectionError::SchemaVersion { found, known }) if found < known => {
            migrate().and_then(|()| Ok(project()?))
        }
        Err(ProjectionError::MissingColumns) => migrate().and_then(|()| Ok(project()?)),
        result => Ok(result?),
    }
}

async fn serve_metrics(
    config: &ProjectionConfig,
    metrics: Arc<Metrics>,
    collectors: Vec<Arc<dyn Collector>>,
) -> Result<Option<String>> {
    config.loaded_tls.start_reloading()?;
    let Some(listen) = config.metrics else {
        return Ok(None);
    };
    let listener = tokio::net::TcpListener::bind(listen)
        .await
        .with_context(|| format!("metrics: cannot listen on {listen}"))?;
    let address = listener.local_addr()?;
    let handler = move || async move {
        let mut collected = Exposition::default();
        collectors.iter().for_each(|it| it.write(&mut collected));
        (
            [(CONTENT_TYPE, metrics::CONTENT_TYPE)],
            metrics.render() + &collected.into_text(),
        )
    };
    let app = Router::new().route("/metrics", get(handler));
    let tls = config.loaded_tls.server_tls(ApiCallers::Clients).api;
    tokio::spawn(async move {
        if let Err(error) = http_server::serve_router(listener, app, tls).await {
            tracing::error!(%error, "the metrics server has failed");
        }
    });
    Ok(Some(address.to_string()))
}
