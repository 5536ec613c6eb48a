//! Two shards of three hosts each in network namespaces, and their faults as commands of the local cluster.

use super::load::{Chain, Load};
use super::{Deployment, Options};
use crate::polling::eventually;
use crate::test_cluster::{TestCluster, trade_monitoring_for_archive};
use anyhow::{Context, Result, bail, ensure};
use local_cluster::HostMode;
use std::path::PathBuf;
use std::time::Duration;
use tooling::process::capture;
use topology::{Role, ShardLayout, TlsMode, host_port};

/// How long a shard stays unreachable. It exceeds the coordinator's timeout.
const OUTAGE: Duration = Duration::from_secs(15);
const FAULTS: [&str; 9] = [
    "move the writer",
    "kill the writer",
    "freeze the writer",
    "kill the primary",
    "kill the writer's host",
    "isolate the writer's host",
    "kill every process",
    "cut off from the other shard",
    "drop packets to the other shard",
];

pub(super) struct ShardedCluster(TestCluster);

impl ShardedCluster {
    /// Starts the first shard.
    pub(super) fn up(options: &Options) -> Result<Self> {
        let (directory, program) = (&options.dir, &options.binary);
        let prepare = || {
            let local = local_cluster::prepare(directory, Some(HostMode::Netns), program)?;
            Ok(if options.tls { local.with_tls()? } else { local })
        };
        let mut cluster = TestCluster::create(directory, program, prepare, |topology| {
            // Every health check is a TLS handshake, and six hosts share the machine.
            topology.balance.check_slowdown = options.tls.then_some(4);
            if options.shared {
                topology.shard_layout = ShardLayout::Shared;
            }
            trade_monitoring_for_archive(topology, directory)
        })?;
        cluster.start("")?;
        Ok(Self(cluster))
    }

    fn run(&self, line: &str) -> Result<()> {
        self.0.commands.run(line).map(drop)
    }

    fn hosts_of(&self, shard: u8) -> Vec<String> {
        let hosts = self
            .0
            .local()
            .topology()
            .hosts
            .iter()
            .filter(|it| it.shard == shard);
        hosts.map(|it| it.name.to_string()).collect()
    }

    /// Waits until the cluster has no problem, and returns a shard's writer and primary.
    async fn wait_until_healthy(&self, shard: u8) -> Result<(String, String)> {
        eventually("a healthy cluster", async || {
            let status = local_cluster::observe(self.0.local())?;
            ensure!(status.problems.is_empty(), "{}", status.problems.join("; "));
            let leaders = match status.added_shards.into_iter().find(|it| it.shard == shard) {
                Some(added) => added.writer.zip(added.primary),
                None => status.writer.zip(status.primary),
            };
            leaders
                .map(|(writer, primary)| (writer.0, primary.0))
                .context("a leader is missing")
        })
        .await
    }
}

impl Deployment for ShardedCluster {
    fn addresses(&self) -> Vec<String> {
        let topology = self.0.local().topology();
        let balancers = topology.hosts_with(Role::Balancer);
        balancers
            .map(|host| host_port(host, topology.ports.balancer_api))
            .collect()
    }

    fn ca_file(&self) -> Option<PathBuf> {
        let has_tls = self.0.local().topology().tls == Some(TlsMode::On);
        has_tls.then(|| self.0.local().operator_files().join("authorities.pem"))
    }

    fn archive(&self) -> (PathBuf, PathBuf) {
        let directory = self.0.local().directory();
        (directory.join("archive"), directory.join("secrets/ledger-keys"))
    }

    async fn grow(&mut self) -> Result<()> {
        self.0.start("--shards 2")
    }

    fn faults(&self) -> Vec<String> {
        FAULTS
            .iter()
            .flat_map(|fault| [0, 1].map(|shard| format!("shard {shard}: {fault}")))
            .collect()
    }

    async fn suffer(&mut self, fault: &str, load: &Load) -> Result<()> {
        let shard = u8::from(fault.starts_with("shard 1"));
        let (writer, primary) = self.wait_until_healthy(shard).await?;
        load.wait_for_chains(Chain::crosses_shards).await?;
        let (own, others) = (self.hosts_of(shard), self.hosts_of(1 - shard));
        let cuts = |option: &str| -> Vec<String> {
            let pairs = own
                .iter()
                .flat_map(|from| others.iter().map(move |to| (from, to)));
            pairs
                .map(|(from, to)| format!("cut {from} {to}{option}"))
                .collect()
        };
        let (commands, heals_itself) = match fault.split_once(": ").map_or("", |(_, name)| name) {
            "move the writer" => {
                let scheme = if self.ca_file().is_some() { "https://" } else { "" };
                let address = format!("{scheme}{}", self.addresses()[0]);
                let mut command = self.0.commands.as_administrator();
                command
                    .args([
                        "cluster",
                        "shard",
                        "--address",
                        &address,
                        "move",
                        &shard.to_string(),
                    ])
                    .envs(self.ca_file().map(|file| ("SHANRAQ_CA_FILE", file)));
                return capture(&mut command).map(drop);
            }
            "kill the writer" => (vec![format!("kill {writer}/node")], true),
            "freeze the writer" => (vec![format!("freeze {writer}/node")], true),
            "kill the primary" => (vec![format!("kill {primary}/postgres")], true),
            "kill the writer's host" => (vec![format!("kill {writer}")], true),
            "isolate the writer's host" => (vec![format!("cut {writer} all")], true),
            "kill every process" => (own.iter().map(|host| format!("kill {host}")).collect(), false),
            "cut off from the other shard" => (cuts(""), false),
            "drop packets to the other shard" => (cuts(" --one-way"), false),
            other => bail!("unknown fault {other:?}"),
        };
        commands.iter().try_for_each(|command| self.run(command))?;
        match heals_itself {
            true => load.wait_for_chains(Chain::crosses_shards).await?,
            false => tokio::time::sleep(OUTAGE).await,
        }
        self.run("heal")?;
        own.iter()
            .chain(others.iter().filter(|host| **host == primary))
            .try_for_each(|host| self.run(&format!("start {host}")))?;
        self.wait_until_healthy(shard).await.map(drop)
    }

    fn stop(self, has_passed: bool) -> Result<()> {
        self.0.finish(has_passed)
    }
}
