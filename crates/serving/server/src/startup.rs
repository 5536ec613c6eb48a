//! The life cycle of a node's process: open the journal, start the background tasks, serve, and shut down in
//! order.

use crate::certificate_expiry::CertificateTask;
use crate::compaction::{CompactionTask, RepairedSegments};
use crate::config::Config;
use crate::embedded_shards::EmbeddedServers;
use crate::lost_blocks::{HeadFileTask, KnownHeads};
use crate::{cluster, data_keys, first_administrator, journal, monitoring, runtime_settings};
use anyhow::{Context, Result, ensure};
use api::{ApiConfig, Listeners, ShardsConfig};
use backup::archiving::{Archiving, require_own_archive};
use backup::data_directory;
use backup::drill::DrillScheduler;
use member::Member;
use node::{ClusterView, DataLayout, Node};
use runtime::log::LogLevelHandle;
use runtime::signals::stop_signal;
use runtime::tasks::TaskRunner;
use std::future::Future;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver};
use tokio::net::TcpListener;
use tokio::runtime::Runtime;

/// A reader serves for this long after its stop signal, so that the load balancer and busy clients leave it first.
const READER_DRAIN: std::time::Duration = std::time::Duration::from_secs(4);
/// How long a stopped node waits for blocking work that no request needs, such as a read from a hanging archive.
const BLOCKING_WORK_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(3);

/// A node that has replayed its journal and is ready to serve.
pub struct Server {
    // Fields drop in this order. The member must outlive the runtime, because its PostgreSQL clients cannot
    // be dropped on a worker thread.
    runtime: Runtime,
    /// Applies the cluster's live settings until it is dropped.
    _settings_follower: Option<live_settings::Follower>,
    tasks: TaskRunner,
    archiving: Option<Archiving>,
    api_config: ApiConfig,
    member: Option<Arc<Member>>,
    node: Node,
    config: Config,
    /// The errors with which the added shards of this process have stopped.
    shard_failures: Option<Receiver<anyhow::Error>>,
}

/// Starts logging and a node, and serves until SIGTERM or SIGINT. `announce` receives the API's address once
/// it is bound.
pub fn run(config: &Config, announce: impl FnOnce(SocketAddr, &Node) -> Result<()>) -> Result<()> {
    let log_level = runtime::log::start(&config.log, "node")?;
    if config.is_exposed_plaintext() {
        let address = config.server.listen;
        tracing::warn!(%address, "TLS is disabled: anyone on this network can read and modify the traffic");
    }
    let is_new = config.journal.postgres.is_none() && !data_directory::holds_ledger(&config.node.directory)?;
    let server = Server::start(config, log_level)?;
    if is_new && config.shard_number() == 0 {
        // A mistyped path would otherwise look like a ledger that lost all its data.
        let directory = data_directory::absolute_path(&config.node.directory);
        tracing::warn!(directory = %directory.display(), "there is no ledger in this directory yet; creating an empty one");
    }
    if config.access.administrator.is_none() && !server.node.access().requires_authentication() {
        tracing::warn!(
            "there is no administrator, so only this Unix user and root are served; see `shanraq access init`"
        );
    }
    let listeners = server.bind("server.listen")?;
    let stop = server.runtime.block_on(async { stop_signal() })?;
    announce(listeners.api.local_addr()?, &server.node)?;
    server.serve(listeners, stop)
}

impl Server {
    /// Opens the journal, replays it, and starts the background tasks.
    pub fn start(config: &Config, log_level: LogLevelHandle) -> Result<Self> {
        runtime::signals::survive_hangups()?;
        if !config.embeds_shards() {
            return Self::start_shard(config, config.remote_shards(), Some(log_level));
        }
        let shards = ShardsConfig::Embedded(Arc::default());
        let mut server = Self::start_shard(config, shards.clone(), None)?;
        let (failures, received_failures) = mpsc::channel();
        server.shard_failures = Some(received_failures);
        let added_shards = EmbeddedServers::start(config, &server.node, shards, failures)?;
        server.tasks.spawn(added_shards)?;
        Ok(server)
    }

    /// Only a cluster member needs `log_level`.
    pub(crate) fn start_shard(
        config: &Config,
        shards: ShardsConfig,
        log_level: Option<LogLevelHandle>,
    ) -> Result<Self> {
        crate::archive_marker::require_archive(config)?;
        let backup = config.backup_settings()?;
        let (mut tasks, mut api_config) = (TaskRunner::default(), config.api_config());
        if crate::shard_copy::is_test_restore(config) && !api_config.webhooks.allow.is_empty() {
            tracing::warn!("this ledger is a test restore, so it sends no webhooks");
            api_config.webhooks.allow.clear();
        }
        api_config.max_connections = crate::resources::prepare(config);
        if config.shard.as_ref().is_none_or(|it| it.embedded_in.is_none()) {
            tasks.spawn(crate::resources::MemoryTask::default())?;
        }
        api_config.shards = Some(shards);
        api_config.fencing.marks_file = Some(config.node.directory.join("shard-marks"));
        let key_file = DataLayout::new(&config.node_options()).key_file;
        data_keys::wait_for_provider(&key_file);
        let mut is_clone = false;
        if config.cluster.is_none()
            && let Some(ShardsConfig::Remote { first_shard, .. }) = &api_config.shards
        {
            api_config.fencing.peers_file = Some(config.node.directory.join("shard-peers"));
            api_config.fencing.is_test_restore = crate::shard_copy::is_test_restore(config);
            // Opening the journal creates a missing key file, or reports it.
            if let Ok(keys) = storage::KeyRing::read_file(&storage::FileSystem, &key_file) {
                let runtime = runtime_with_threads(1)?;
                let probe = api_config.peer_probe(keys);
                runtime.block_on(probe.check_clock(first_shard))?;
                is_clone = runtime.block_on(probe.is_original_running(config.shard_number()));
            }
        }
        crate::region_tasks::deposed::prepare(config, &mut tasks)?;
        let heads = KnownHeads::load(config)?;
        let repaired = Arc::new(RepairedSegments::default());
        let (node, member) = match &config.cluster {
            Some(cluster) => {
                let member = cluster::join(config, cluster, backup.as_ref(), &heads)?;
                if !cluster.only_reads {
                    tasks.spawn(heads.etcd_task(cluster, member.node())?)?;
                }
                if member.node().release_gate().is_some() {
                    tasks.spawn(backup::lost_history::salvage::SalvageTask(member.node().clone()))?;
                }
                crate::region_tasks::spawn(config, cluster, member.node(), &mut tasks)?;
                (member.node().clone(), Some(Arc::new(member)))
            }
            None => {
                if let Some(backup) = &backup {
                    require_own_archive(backup, || journal::is_empty(config))?;
                }
                (journal::open(config, &heads, &repaired, &mut tasks)?, None)
            }
        };
        if matches!(api_config.shards, Some(ShardsConfig::Remote { .. })) {
            api_config.fencing.writer_refusal = crate::shard_copy::refusal(config, &node, is_clone)?;
        }
        crate::archive_marker::record(config, &mut tasks)?;
        // A copy must not write to the archive of the original.
        let backup = backup.filter(|_| api_config.fencing.writer_refusal.is_none());
        if let Some(backup) = backup.clone().filter(|_| config.shard_number() == 0) {
            api_config.audit_dropbox = Some(crate::offline_audit::ArchiveDropbox::of_node(
                backup,
                node.clone(),
            ));
        }
        let _ = std::fs::remove_file(config.node.directory.join(backup::bootstrap::FULL_REPLAY_MARKER));
        tasks.spawn(HeadFileTask::new(&heads, &node))?;
        if let Some(compaction) = CompactionTask::new(config, &node, repaired.clone()) {
            api_config.collectors.push(repaired);
            tasks.spawn(compaction)?;
        }
        if config.loaded_tls.serves_tls() {
            tasks.spawn(CertificateTask {
                tls: config.loaded_tls.clone(),
                node: node.clone(),
            })?;
        }

        let key_metrics = data_keys::follow_key_file(node.keys(), key_file, Some(&node), &mut tasks)?;
        api_config.collectors.push(key_metrics);
        data_keys::leave_default_key_store(config, &node)?;
        data_keys::load_account_keys(&node);
        first_administrator::create(config, &node)?;
        let (mut settings_follower, mut monitored) = (None, monitoring::Components::default());
        if let (Some(cluster), Some(member), Some(log_level)) = (&config.cluster, &member, log_level) {
            monitored.cluster = Some(monitoring::Cluster::new(config, cluster, member)?);
            api_config
                .collectors
                .push(Arc::new(cluster::start_sentinel(cluster, member)?));
            settings_follower = Some(runtime_settings::follow(
                config,
                cluster,
                log_level,
                &node,
                &api_config,
            )?);
        }
        let mut archiving = None;
        if let Some(backup) = &backup {
            let members = member.clone().map(|member| member as Arc<dyn ClusterView>);
            let started = Archiving::start(backup, &node, members, &mut tasks)?;
            let drills = DrillScheduler::new(backup, &node);
            api_config
                .collectors
                .extend([started.collector(), drills.collector()]);
            monitored.backup = Some((started.clone(), drills.control()));
            archiving = Some(started);
            tasks.spawn(drills)?;
        }
        crate::parquet::start(config, &node, member.as_ref(), &mut api_config, &mut tasks)?;
        // By now, the archive has said whether a restored ledger has replaced this one.
        node.resume_schedule();
        api_config.monitoring = Arc::new(monitored);
        api_config.tasks = tasks.statuses();
        Ok(Self {
            runtime: runtime_with_threads(config.api_threads())?,
            _settings_follower: settings_follower,
            tasks,
            archiving,
            api_config,
            member,
            node,
            config: config.clone(),
            shard_failures: None,
        })
    }

    pub fn node(&self) -> &Node {
        &self.node
    }

    /// Binds the configured addresses and starts watching the certificate files. An error names `setting_name` as
    /// the API address's source.
    pub fn bind(&self, setting_name: &str) -> Result<Listeners> {
        let listen = self.config.server.listen;
        // An added shard or a member gets its users from other nodes, which must reach it first.
        let decides_users = self.config.cluster.is_none() && self.config.shard_number() == 0;
        ensure!(
            listen.ip().is_loopback() || !decides_users || self.node.access().requires_authentication(),
            "{setting_name}: {listen} is not loopback, and the ledger has no administrator; start the node on \
             127.0.0.1, run `shanraq access init`, and then change the address"
        );
        self.runtime.block_on(async {
            let api = bind_for_setting(setting_name, listen).await?;
            let members = match self
                .config
                .cluster
                .as_ref()
                .and_then(|cluster| cluster.members_port)
            {
                Some(port) => Some(
                    bind_for_setting("cluster.members_port", SocketAddr::new(listen.ip(), port.get()))
                        .await?,
                ),
                None => None,
            };
            self.config.loaded_tls.start_reloading()?;
            Ok(Listeners { api, members })
        })
    }

    /// Serves until `stop` completes or the member leaves the cluster. Every accepted request gets its
    /// response before this returns.
    pub fn serve(mut self, listeners: Listeners, stop: impl Future<Output = ()> + Send) -> Result<()> {
        let (node, api_config) = (self.node.clone(), std::mem::take(&mut self.api_config));
        self.runtime.block_on(async {
            let Some(member) = &self.member else {
                return api::serve(admin_api::complete_api(), node, listeners.api, api_config, stop).await;
            };
            let is_reader = self
                .config
                .cluster
                .as_ref()
                .is_some_and(|cluster| cluster.only_reads);
            let is_draining = api_config.is_draining.clone();
            let stop = async {
                tokio::select! {
                    () = stop => if is_reader {
                        is_draining.store(true, std::sync::atomic::Ordering::Relaxed);
                        tokio::time::sleep(READER_DRAIN).await;
                    },
                    exit = member.wait_for_exit() => cluster::on_member_exit(&exit),
                }
            };
            // The API threads accept connections too. They outrank this thread, so under load they would starve it, and
            // health checks and heartbeats could not connect.
            let (keep_serving, stopped) = tokio::sync::oneshot::channel::<()>();
            let mut serving = tokio::spawn(api::serve_member(
                admin_api::complete_api(),
                node,
                member.clone(),
                listeners,
                api_config,
                async { stopped.await.unwrap_or_default() },
            ));
            tokio::select! {
                result = &mut serving => result??,
                () = stop => {
                    drop(keep_serving);
                    serving.await??;
                }
            }
            if let Err(error) = member.hand_over(None).await {
                tracing::info!(%error, "leadership was not handed over");
            }
            Ok(())
        })?;
        let archived = self.shut_down();
        self.runtime.shutdown_timeout(BLOCKING_WORK_TIMEOUT);
        tracing::info!("stopped; every accepted request was answered");
        archived
    }

    /// Like [`Server::serve`], for an added shard in the process of shard 0.
    pub(crate) fn serve_embedded(mut self, stop: impl Future<Output = ()> + Send) -> Result<()> {
        let api_config = std::mem::take(&mut self.api_config);
        (self.runtime).block_on(api::serve_embedded(
            admin_api::complete_api(),
            self.node.clone(),
            api_config,
            stop,
        ))?;
        let archived = self.shut_down();
        self.runtime.shutdown_timeout(BLOCKING_WORK_TIMEOUT);
        archived
    }

    /// Fails if blocks are left that only this node's disk has.
    fn shut_down(&mut self) -> Result<()> {
        self.node.stop();
        // Another process may go on writing to a journal in PostgreSQL, and archives it then.
        let archiving = self
            .archiving
            .as_ref()
            .filter(|_| self.config.journal.postgres.is_none());
        archiving.inspect(|it| it.mark_complete());
        self.tasks.shut_down();
        archiving.map_or(Ok(()), Archiving::require_caught_up)?;
        self.shard_failures
            .iter()
            .flat_map(Receiver::try_iter)
            .next()
            .map_or(Ok(()), Err)
    }
}

/// Binds an address. An error names the setting that the address came from.
pub async fn bind_for_setting(setting_name: &str, address: SocketAddr) -> Result<TcpListener> {
    let bound = TcpListener::bind(address).await;
    bound.with_context(|| format!("{setting_name}: cannot listen on {address}"))
}

/// Builds the runtime of a process that is not a node, and so has no `server.threads`.
pub fn build_runtime() -> Result<Runtime> {
    const THREADS_MAX: usize = 16;
    runtime_with_threads(Config::default().api_threads().min(THREADS_MAX))
}

/// Builds the runtime for the API servers; the ledger has its own threads.
fn runtime_with_threads(threads: usize) -> Result<Runtime> {
    Ok(tokio::runtime::Builder::new_multi_thread()
        .worker_threads(threads)
        .thread_name("api")
        .on_thread_start(|| node::Priority::Critical.apply())
        .enable_all()
        .build()?)
}
