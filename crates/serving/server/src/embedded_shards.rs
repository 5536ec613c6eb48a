//! Runs the added shards of a standalone node in its own process, each with its own threads and data directory.

use crate::Server;
use crate::config::Config;
use anyhow::{Context, Result, bail};
use api::ShardsConfig;
use node::Node;
use node::problems::SHARD_HAS_PROBLEM;
use runtime::tasks::{BackgroundTask, NextRun, OnShutdown, Shutdown};
use std::sync::mpsc::Sender;
use std::thread::JoinHandle;
use std::time::Duration;
use tokio::sync::oneshot;

const POLL_INTERVAL: Duration = Duration::from_millis(100);
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// Starts each shard as it is added. Dropping it stops them all.
pub(crate) struct EmbeddedServers {
    config: Config,
    first_shard: Node,
    shards: ShardsConfig,
    nodes: Vec<Node>,
    running: Vec<(oneshot::Sender<()>, JoinHandle<Result<()>>)>,
    failures: Sender<anyhow::Error>,
}

impl EmbeddedServers {
    /// Starts the shards that were added earlier.
    pub(crate) fn start(
        config: &Config,
        first_shard: &Node,
        shards: ShardsConfig,
        failures: Sender<anyhow::Error>,
    ) -> Result<Self> {
        let mut servers = Self {
            config: Config {
                clock: Some(first_shard.clock().clone()),
                ..config.clone()
            },
            first_shard: first_shard.clone(),
            shards,
            nodes: Vec::new(),
            running: Vec::new(),
            failures,
        };
        for shard in first_shard.joined_shards()? {
            let config = config.for_embedded_shard(u8::try_from(shard.0)?);
            if crate::journal::is_empty(&config)? {
                bail!(
                    "shard {shard} belongs to this ledger, but its journal is missing (data directory {}); put it back, \
                     restore the ledger, or add [shard] to the configuration if it runs in a process of its own",
                    config.node.directory.display()
                );
            }
        }
        servers.start_new_shards()?;
        Ok(servers)
    }

    /// A scrape or a health check of the process reaches only shard 0.
    fn report_problems(&self) {
        let (list, mut causes) = (self.first_shard.problems(), Vec::new());
        for node in &self.nodes {
            let own = node
                .problems()
                .all()
                .into_iter()
                .filter(|it| it.is_listed() && !list.has(it.kind));
            causes.extend(own.map(|it| format!("shard {} has {}: {}", node.shard(), it.kind.code, it.cause)));
        }
        list.set(
            &SHARD_HAS_PROBLEM,
            (!causes.is_empty()).then(|| causes.join("; ")),
        );
    }

    fn start_new_shards(&mut self) -> Result<()> {
        for number in self.running.len() + 1..self.first_shard.shard_count() as usize {
            let config = self.config.for_embedded_shard(u8::try_from(number)?);
            let server = Server::start_shard(&config, self.shards.clone(), None);
            let server = server.with_context(|| format!("cannot start shard {number}"))?;
            let node = server.node().clone();
            let (stop, stopped) = oneshot::channel();
            let thread = std::thread::Builder::new().name(format!("shard-{number}"));
            let thread = thread.spawn(move || server.serve_embedded(async { drop(stopped.await) }))?;
            while !self.shards.serves(number as u32) && !thread.is_finished() {
                std::thread::sleep(Duration::from_millis(1));
            }
            self.nodes.push(node);
            self.running.push((stop, thread));
        }
        Ok(())
    }
}

impl BackgroundTask for EmbeddedServers {
    const NAME: &'static str = "shards";
    // The shards archive their last blocks as they stop.
    const ON_SHUTDOWN: OnShutdown = OnShutdown::Wait;

    fn run_once(&mut self, _: &Shutdown) -> NextRun {
        self.report_problems();
        match self.start_new_shards() {
            Ok(()) => NextRun::After(POLL_INTERVAL),
            Err(error) => {
                tracing::error!(
                    error = format!("{error:#}"),
                    "a shard that was added cannot start; retrying"
                );
                NextRun::Retry(RETRY_DELAY)
            }
        }
    }
}

impl Drop for EmbeddedServers {
    fn drop(&mut self) {
        self.nodes.clear();
        // Dropping the senders stops all shards at once.
        let threads: Vec<_> = self.running.drain(..).map(|(_, thread)| thread).collect();
        for thread in threads {
            if let Ok(Err(error)) = thread.join() {
                tracing::error!(%error, "a shard has stopped with an error");
                _ = self.failures.send(error);
            }
        }
    }
}
