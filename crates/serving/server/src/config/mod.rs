//! A node's configuration as one typed struct, with its defaults and bounds. Unknown keys are rejected.

mod cluster;
mod outbound;
mod postgres;
mod regions;
mod shard;
mod sizing;

pub use cluster::{ClusterConfig, SentinelConfig};
pub use outbound::LoadedOutbound;
pub use postgres::{DurabilityConfig, JournalConfig, PostgresConfig, parse_host_and_port};
pub use shard::ShardConfig;

use crate::certificate_expiry::CertificateExpiry;
use crate::component_cpu::ComponentCpu;
use access_state::{Access, Change, KeyVerifier, first_administrator_changes};
use account_keys::{DirectoryStore, KeyStore};
use anyhow::{Context, Result, bail};
use api::{LiveBounds, RelyingParty, RequestBounds};
use backup::archiving::ArchiveConfig;
use backup::bootstrap::ArchivedCheckpoints;
use backup::data_directory::absolute_path;
use backup::settings::BackupSettings;
use connect::Tls;
use connect::tls::{KeyPairPaths, TlsTable};
use journal_postgres::PostgresOptions;
use node::NodeOptions;
use runtime::log_config::LogConfig;
use runtime::tls_config::{ApiCallers, TlsConfig};
use serde::Deserialize;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use topology::Traces;

/// A node's configuration file. Every field has a default.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// API listener settings.
    pub server: ServerConfig,
    /// Storage, queue and snapshot settings.
    pub node: NodeConfig,
    /// The journal's location. Default: the data directory.
    pub journal: JournalConfig,
    /// Cluster membership. If unset, the node is standalone.
    pub cluster: Option<ClusterConfig>,
    /// The shard that the node holds, if shards run in processes of their own.
    pub shard: Option<ShardConfig>,
    /// Where the journal is archived. If unset, it is not archived.
    pub archive: Option<ArchiveConfig>,
    /// Where history is exported as Parquet. If unset, it is not exported.
    pub parquet: Option<crate::parquet::ParquetConfig>,
    /// Where the account keys are kept. If unset, privacy cannot be enabled.
    pub privacy: Option<topology::Privacy>,
    /// Where webhooks may be sent. Default: nowhere.
    pub webhooks: topology::Webhooks,
    /// How the audit trail's witnesses are reached.
    pub witnesses: topology::OutboundTable,
    /// How identity providers are reached.
    pub identity_providers: topology::OutboundTable,
    /// Initial authentication settings.
    pub access: AccessConfig,
    /// Logging to standard error.
    pub log: LogConfig,
    /// Where request traces are exported. If unset, tracing is off.
    pub traces: Option<Traces>,
    /// The node's certificates. Without them, traffic is unencrypted.
    pub tls: Option<TlsTable>,
    /// The loaded certificates.
    #[serde(skip)]
    pub loaded_tls: TlsConfig,
    /// The validated settings of connections to external services.
    #[serde(skip)]
    pub loaded_outbound: LoadedOutbound,
    /// The clock of shard 0, for a shard in its process.
    #[serde(skip)]
    pub clock: Option<Arc<node::SystemClock>>,
    /// The file that this configuration was read from.
    #[serde(skip)]
    pub file: Option<PathBuf>,
}

/// Authentication settings that apply before any user exists.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct AccessConfig {
    /// The verifier of the first administrator's key: key id, data key number and hash. Setting it enables
    /// authentication. Default: none, so authentication is disabled until `shanraq access init`.
    pub administrator: Option<String>,
    /// The URLs of the identity providers from which TLS 1.2 is accepted. Default: none.
    pub tls12_issuers: Vec<String>,
    /// Starts the audit trail even before there is an administrator. Default: false.
    pub enable_audit: bool,
    /// Where a standalone node that has no administrator keeps the key of the one that it creates.
    #[serde(skip)]
    pub administrator_key_file: Option<PathBuf>,
}

impl AccessConfig {
    /// Returns the changes that create the first administrator.
    pub fn first_administrator_changes(&self, access: &Access) -> Result<Option<Vec<Change>>> {
        let Some(text) = &self.administrator else {
            return Ok(None);
        };
        let parts: Vec<&str> = text.split(' ').collect();
        let [id, data_key, mac] = parts[..] else {
            bail!(
                "access.administrator: must have the format that `shanraq cluster render` writes: id, number, hash"
            );
        };
        let data_key = data_key
            .parse()
            .context("access.administrator: the second part must be a number")?;
        let verifier = KeyVerifier {
            data_key,
            mac: mac.to_owned(),
        };
        let changes = first_administrator_changes(access, "admin".to_owned(), id.to_owned(), verifier);
        Ok(Some(changes))
    }
}

/// API listener settings.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct ServerConfig {
    /// Address and port for gRPC and REST, on one port. Default: 127.0.0.1:7400.
    #[serde(deserialize_with = "crate::address::deserialize")]
    pub listen: SocketAddr,
    /// The certificate chain (PEM, with intermediates) presented to API clients, if it differs from the one
    /// in `[tls]`.
    #[serde(deserialize_with = "toml_file::path::deserialize_option")]
    pub certificate: Option<PathBuf>,
    /// The key of `certificate`.
    #[serde(deserialize_with = "toml_file::path::deserialize_option")]
    pub key: Option<PathBuf>,
    /// Allows listening beyond loopback without TLS. Use only on a private network. Default: false.
    pub plain_network: bool,
    /// The timeout for requests without a deadline, in milliseconds. Default: 10,000.
    pub default_timeout_ms: u64,
    /// The maximum timeout that a request may set, in milliseconds. Default: 300,000.
    pub timeout_max_ms: u64,
    /// The maximum staleness that a bounded read may request, in milliseconds. Larger values are clamped.
    /// Default: 3,600,000.
    pub bounded_age_max_ms: u64,
    /// Writes slower than this, in milliseconds, are logged with a timing breakdown. Default: 250.
    pub slow_write_ms: u64,
    /// The same threshold for all other requests. Default: 1,000.
    pub slow_read_ms: u64,
    /// The maximum request size in bytes. Default: 8 MiB.
    pub request_bytes_max: usize,
    /// The maximum number of open connections. Further ones wait. Default: 4,096.
    pub connections_max: usize,
    /// The number of threads that serve the API. Default: half of the available cores, or all of them on a reader.
    pub threads: Option<usize>,
    /// The addresses of load balancers that forward connections with PROXY protocol version 2. Only these are
    /// trusted to report the client's address. Default: none.
    pub balancers: Vec<IpAddr>,
    /// The URL at which users open the ledger in a browser, such as `https://ledger.example`. Must be
    /// identical on all nodes, because passkeys are bound to it. Default: `localhost` for a standalone node,
    /// none for a cluster member.
    #[serde(deserialize_with = "crate::address::deserialize_public")]
    pub public_url: Option<RelyingParty>,
}

/// Storage, queue and snapshot settings.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct NodeConfig {
    /// The data directory; `~` is the home directory. Default: `shanraq-data`.
    #[serde(deserialize_with = "toml_file::path::deserialize")]
    pub directory: PathBuf,
    /// The data key file, which must have mode 0600. Default: `keys` in the data directory.
    #[serde(deserialize_with = "toml_file::path::deserialize_option")]
    pub key_file: Option<PathBuf>,
    /// The number of queued requests at which further ones are rejected. Default: 65,536.
    pub queue_requests_max: usize,
    /// The number of queued events at which further requests are rejected. Default: 524,288.
    pub queue_events_max: usize,
    /// The retry delay returned to clients on overload, in milliseconds. Default: 20.
    pub overload_retry_ms: u64,
    /// Rows between snapshots, or a sixteenth of this once the last snapshot is 5 s old. Default: 262,144.
    pub snapshot_rows: u64,
    /// The most blocks between snapshots, however few rows they add. Default: 500,000.
    pub snapshot_every_blocks: u64,
    /// How many rows and accounts the history index may lag before writes wait for it. Default: 262,144.
    pub index_lag_rows_max: u64,
    /// Blocks that take longer than this to become durable, in milliseconds, are logged. Default: 100.
    pub slow_block_ms: u64,
    /// A standalone node's clock needs a confirmation if it starts this many days after its last entry. Default: 35.
    pub clock_gap_max_days: u32,
    /// Rows that the history index buffers in memory before flushing. Default: 131,072.
    pub index_flush_rows: u32,
    /// Memory for the newest blocks, which followers and the change feed read. Default: 1/256 of the available memory,
    /// from 32 MiB to 1 GiB, but at most 1/64.
    pub block_cache_bytes: Option<usize>,
    /// Lowers the memory that the process divides among its state, caches and requests. Default: all that it may use.
    pub memory_bytes_max: Option<u64>,
    /// Writes are rejected while free disk space is below this, in bytes. Default: 256 MiB.
    pub disk_reserve_bytes: u64,
    /// The size of a local journal's new segment files, in bytes. Default: 64 MiB.
    pub segment_bytes: u64,
}

impl Default for ServerConfig {
    fn default() -> Self {
        let bounds = RequestBounds::default();
        Self {
            listen: SocketAddr::from(([127, 0, 0, 1], 7400)),
            certificate: None,
            key: None,
            plain_network: false,
            default_timeout_ms: bounds.default_timeout_ms,
            timeout_max_ms: bounds.timeout_max_ms,
            bounded_age_max_ms: bounds.bounded_age_max_ms,
            slow_write_ms: bounds.slow_write_ms,
            slow_read_ms: bounds.slow_read_ms,
            request_bytes_max: wire::REQUEST_BYTES_MAX,
            connections_max: 4_096,
            threads: None,
            balancers: Vec::new(),
            public_url: None,
        }
    }
}

impl Default for NodeConfig {
    fn default() -> Self {
        let options = NodeOptions::new("shanraq-data");
        Self {
            directory: options.directory,
            key_file: None,
            queue_requests_max: options.queue_requests_max,
            queue_events_max: options.queue_events_max,
            overload_retry_ms: options.overload_retry_ms,
            snapshot_rows: options.snapshot_rows,
            snapshot_every_blocks: options.snapshot_every_blocks,
            index_lag_rows_max: options.index_lag_rows_max,
            slow_block_ms: options.slow_block_ms,
            clock_gap_max_days: (node::CLOCK_GAP_MAX.as_secs() / 86_400) as u32,
            index_flush_rows: options.index_flush_rows,
            block_cache_bytes: None,
            memory_bytes_max: None,
            disk_reserve_bytes: options.disk_reserve_bytes,
            segment_bytes: options.segment_bytes,
        }
    }
}

impl Config {
    /// Reads and validates a file. Errors name the file, line and key.
    pub fn read(path: &Path) -> Result<Self> {
        let text =
            toml_file::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))?;
        let mut config: Self =
            toml::from_str(&text).with_context(|| format!("{} is invalid", path.display()))?;
        config
            .load_tls(path)
            .and_then(|()| config.check())
            .with_context(|| format!("{} is invalid", path.display()))?;
        config.file = Some(path.to_owned());
        Ok(config)
    }

    /// Loads the certificates and applies them to all outgoing connections.
    fn load_tls(&mut self, config_file: &Path) -> Result<()> {
        let api_key_pair = match (&self.server.certificate, &self.server.key) {
            (Some(certificate), Some(key)) => Some(KeyPairPaths {
                certificate: certificate.clone(),
                key: key.clone(),
            }),
            (None, None) => None,
            (Some(_), None) => bail!("server.key: is required with server.certificate"),
            (None, Some(_)) => bail!("server.certificate: is required with server.key"),
        };
        self.loaded_outbound = LoadedOutbound::read(self, config_file)?;
        self.loaded_tls = TlsConfig::read(self.tls.as_mut(), api_key_pair, config_file)?;
        let tls = self.loaded_tls.outbound_tls();
        if let Some(postgres) = &mut self.journal.postgres {
            postgres.load_tls(tls.clone(), config_file)?;
        }
        if let Some(cluster) = &mut self.cluster {
            cluster.tls = tls;
        }
        Ok(())
    }

    /// Whether the node uses plaintext on a non-loopback address.
    pub fn is_exposed_plaintext(&self) -> bool {
        let uses_tls = match self.embeds_shards() {
            // A client-facing certificate does not protect traffic between nodes.
            false => self.loaded_tls.outbound_tls().is_on(),
            true => self.loaded_tls.serves_tls(),
        };
        !self.server.listen.ip().is_loopback() && !uses_tls
    }

    /// Validates constraints that the types cannot express.
    pub fn check(&self) -> Result<()> {
        if self.is_exposed_plaintext() && !self.server.plain_network {
            bail!(
                "server.listen: {} is not loopback and no certificates are configured; add [tls], or set \
                 `plain_network = true` on a private network",
                self.server.listen
            );
        }
        self.check_archive()?;
        self.parquet.iter().try_for_each(|it| it.check(self))?;
        self.check_shard()?;
        self.key_store().context("privacy.key_store")?;
        if let Some(traces) = &self.traces {
            traces.check()?;
        }
        topology::check_tls12_issuers("access.tls12_issuers", &self.access.tls12_issuers)?;
        self.webhooks.check()?;
        let positive_settings = [
            ("server.default_timeout_ms", self.server.default_timeout_ms),
            ("server.timeout_max_ms", self.server.timeout_max_ms),
            ("server.bounded_age_max_ms", self.server.bounded_age_max_ms),
            ("server.request_bytes_max", self.server.request_bytes_max as u64),
            ("server.connections_max", self.server.connections_max as u64),
            ("node.queue_requests_max", self.node.queue_requests_max as u64),
            ("node.queue_events_max", self.node.queue_events_max as u64),
            ("node.overload_retry_ms", self.node.overload_retry_ms),
            ("node.snapshot_rows", self.node.snapshot_rows),
            ("node.snapshot_every_blocks", self.node.snapshot_every_blocks),
            ("node.index_lag_rows_max", self.node.index_lag_rows_max),
            ("server.slow_write_ms", self.server.slow_write_ms),
            ("server.slow_read_ms", self.server.slow_read_ms),
            (
                "node.block_cache_bytes",
                self.node.block_cache_bytes.unwrap_or(1) as u64,
            ),
            ("node.slow_block_ms", self.node.slow_block_ms),
            ("node.clock_gap_max_days", self.node.clock_gap_max_days.into()),
            ("node.index_flush_rows", u64::from(self.node.index_flush_rows)),
        ];
        for (name, value) in positive_settings {
            if value == 0 {
                bail!("{name}: must be above 0");
            }
        }
        if !(4096..=1 << 30).contains(&self.node.segment_bytes)
            || !self.node.segment_bytes.is_multiple_of(4096)
        {
            bail!("node.segment_bytes: must be a multiple of 4096, from 4 KiB to 1 GiB");
        }
        self.check_sizing()?;
        if let Some(postgres) = &self.journal.postgres {
            if self.node.key_file.is_none() {
                bail!(
                    "node.key_file: is required with [journal.postgres], because every node of a ledger needs the same key"
                );
            }
            postgres.options().context("journal.postgres")?;
        }
        if let Some(cluster) = &self.cluster {
            if self.journal.postgres.is_none() {
                bail!("journal.postgres: is required with [cluster], because members share one journal");
            }
            cluster.election_options().context("cluster")?;
            cluster.region_options()?;
            if let Some(port) = cluster.members_port
                && port.get() == self.server.listen.port()
            {
                bail!("cluster.members_port: {port} is already used by server.listen");
            }
            if let Some(sentinel) = cluster
                .sentinel
                .as_ref()
                .filter(|it| !it.nodes.contains(&cluster.name))
            {
                let (nodes, name) = (&sentinel.nodes, &cluster.name);
                bail!("cluster.sentinel.nodes: {nodes:?} must include this node, {name:?}");
            }
        }
        if !["error", "warn", "info", "debug", "trace"].contains(&self.log.level.as_str()) {
            bail!(
                "log.level: {:?} must be one of error, warn, info, debug, trace",
                self.log.level
            );
        }
        self.log.format()?;
        Ok(())
    }

    fn check_archive(&self) -> Result<()> {
        let Some(archive) = &self.archive else {
            return Ok(());
        };
        if archive.prune_after.is_some() && self.journal.postgres.is_none() {
            bail!("archive.prune_after: only a journal in PostgreSQL can be pruned");
        }
        archive.check()
    }

    /// Whether all of the ledger is on this node's disk, so that its account keys can be there too.
    pub(crate) fn is_self_contained(&self) -> bool {
        let is_embedded = self.shard.as_ref().is_some_and(|it| it.embedded_in.is_some());
        (self.embeds_shards() || is_embedded) && self.journal.postgres.is_none()
    }

    /// The directory of the store that the node uses unless the configuration names one.
    pub(crate) fn default_key_store(&self) -> PathBuf {
        let key_file = self.node.key_file.clone();
        DirectoryStore::beside(&key_file.unwrap_or_else(|| self.node.directory.join("keys")))
    }

    /// Opens the key store, without contacting it. Whatever backs up the ledger must not copy the keys of a named one.
    fn key_store(&self) -> Result<Option<Arc<dyn KeyStore>>> {
        let Some(privacy) = &self.privacy else {
            let directory = absolute_path(&self.default_key_store());
            let is_used = self.is_self_contained() || directory.exists();
            return Ok(is_used.then(|| Arc::new(DirectoryStore::new(directory)) as _));
        };
        let store = key_providers::open_key_store(&privacy.key_store, privacy.vault_settings())?;
        let locations = self.archive.iter().flat_map(|it| it.locations());
        let archives = locations.filter_map(|it| it.url.strip_prefix("file://"));

        let directory = absolute_path(Path::new(&privacy.key_store));
        for backed_up in archives.map(Path::new).chain([self.node.directory.as_path()]) {
            if !privacy.key_store.contains("://") && directory.starts_with(absolute_path(backed_up)) {
                bail!(
                    "must be outside {}, because no backup of the ledger may hold the keys",
                    backed_up.display()
                );
            }
        }
        Ok(Some(store))
    }

    /// Returns the node's options.
    pub fn node_options(&self) -> NodeOptions {
        let node = &self.node;
        NodeOptions {
            shard: self.shard_number(),
            catches_up: self.shard_number() > 0,
            key_file: node.key_file.clone(),
            key_store: self.key_store().ok().flatten(),
            checkpoint_source: self
                .archive
                .as_ref()
                .map(|it| Arc::new(ArchivedCheckpoints(it.locations().cloned().collect())) as _),
            queue_requests_max: node.queue_requests_max,
            queue_events_max: node.queue_events_max,
            overload_retry_ms: node.overload_retry_ms,
            snapshot_rows: node.snapshot_rows,
            snapshot_every_blocks: node.snapshot_every_blocks,
            index_lag_rows_max: node.index_lag_rows_max,
            slow_block_ms: node.slow_block_ms,
            clock: self.clock.clone(),
            clock_gap_max: self
                .cluster
                .is_none()
                .then(|| std::time::Duration::from_hours(24 * u64::from(node.clock_gap_max_days))),
            index_flush_rows: node.index_flush_rows,
            block_cache_bytes: self.block_cache_bytes(),
            disk_reserve_bytes: node.disk_reserve_bytes,
            segment_bytes: node.segment_bytes,
            ..NodeOptions::new(&node.directory)
        }
    }

    /// The options of this node's journal, if it is in PostgreSQL.
    pub fn postgres_options(&self) -> Result<Option<PostgresOptions>> {
        let options = self.journal.postgres.as_ref().map(PostgresConfig::options);
        let shard = journal::ShardId(self.shard_number());
        let archives = self.archive.as_ref().map(ArchiveConfig::pruned_blocks);
        Ok(
            (options.transpose().context("journal.postgres")?).map(|options| PostgresOptions {
                shard,
                archives,
                ..options
            }),
        )
    }

    /// The settings for archiving and drills, if the node has an archive.
    pub fn backup_settings(&self) -> Result<Option<BackupSettings>> {
        let Some(mut archive) = self.archive.clone() else {
            return Ok(None);
        };
        // After a restore to a time before a shard was added, its number can be used again.
        archive.allow_other_ledgers |= self.shard_number() > 0;
        Ok(Some(BackupSettings {
            archive,
            node_options: NodeOptions {
                key_store: None,
                ..self.node_options()
            },
            postgres: self.postgres_options()?,
            config_file: self.file.clone(),
            embedded_in: self.shard.as_ref().and_then(|it| it.embedded_in.clone()),
            is_self_contained: self.is_self_contained() && self.shard_number() == 0,
            default_key_store: self.privacy.is_none().then(|| self.default_key_store()),
        }))
    }

    /// Returns the API server's configuration.
    pub fn api_config(&self) -> api::ApiConfig {
        let callers = match self.embeds_shards() {
            false => ApiCallers::ClientsAndCluster,
            true => ApiCallers::Clients,
        };
        api::ApiConfig {
            enables_privacy: (self.is_self_contained()
                || self.cluster.is_some() && (self.privacy.is_some() || self.default_key_store().exists()))
                && self.shard_number() == 0
                && !crate::shard_copy::is_test_restore(self),
            enables_audit: self.access.enable_audit && self.shard_number() == 0,
            bounds: Arc::new(LiveBounds::new(&RequestBounds {
                default_timeout_ms: self.server.default_timeout_ms,
                timeout_max_ms: self.server.timeout_max_ms,
                bounded_age_max_ms: self.server.bounded_age_max_ms,
                slow_write_ms: self.server.slow_write_ms,
                slow_read_ms: self.server.slow_read_ms,
            })),
            max_request_bytes: self.server.request_bytes_max,
            memory_bytes: self.memory_bytes(),
            max_connections: self.server.connections_max,
            load_balancers: self.server.balancers.clone(),
            tls: self.loaded_tls.server_tls(callers),
            console: Some(web_console::router()),
            relying_party: self.server.public_url.clone(),
            outbound: api::OutboundConfig {
                identity_providers: self.loaded_outbound.identity_providers.clone(),
                tls12_issuers: self.access.tls12_issuers.clone(),
                witnesses: self.loaded_outbound.witnesses.clone(),
            },
            webhooks: api::WebhookConfig {
                allow: self.webhooks.allow.clone(),
                outbound: self.loaded_outbound.webhooks.clone(),
            },
            collectors: CertificateExpiry::from_config(self)
                .into_iter()
                .chain([ComponentCpu::collector()])
                .collect(),
            traces: self.traces.as_ref().map(|traces| api::TraceOptions {
                collector: traces.collector.clone(),
                sample_rate: traces.sampling_ratio(),
                tls: self.collector_tls(traces),
            }),
            ..api::ApiConfig::default()
        }
    }

    fn collector_tls(&self, traces: &Traces) -> Tls {
        let tls = self.loaded_tls.outbound_tls();
        // The exporter resolves the URL again, and reports a failure.
        let resolved = tls.for_url(&traces.collector).unwrap_or(tls);
        resolved.allowing_tls12(traces.allow_tls12)
    }
}

#[cfg(test)]
mod tests;
