//! The cluster under test, which is driven only through the product's commands and API.

use super::api::RegionApi;
use super::load::number;
use super::{Options, runbook, saturation};
pub(super) use crate::polling::eventually;
use crate::test_cluster::{ARCHIVE, TestCluster, trade_monitoring_for_archive};
use anyhow::{Context, Result, ensure};
use local_cluster::{HostMode, LocalCluster, RegionLayout};
use serde_json::Value;
use std::process::Command;
use tooling::process::capture;
use topology::{Link, RegionKind, Role};

pub(super) struct RegionCluster {
    pub(super) hosts: TestCluster,
    api: RegionApi,
}

impl std::ops::Deref for RegionCluster {
    type Target = RegionApi;

    fn deref(&self) -> &RegionApi {
        &self.api
    }
}

fn create(options: &Options) -> Result<TestCluster> {
    let (directory, program) = (&options.dir, &options.binary);
    let link = Link {
        compression: !options.saturate_link,
        replication_cap_mbit: options.saturate_link.then_some(saturation::CAP_MBIT),
        ..Link::default()
    };
    let prepare = || {
        let edges = options.edges;
        let local = match options.add_region {
            true => local_cluster::prepare(directory, Some(HostMode::Netns), program)?,
            false => local_cluster::prepare_regions(directory, RegionLayout { edges, link }, program)?,
        };
        // Priorities need users, whose keys are issued only over TLS.
        let has_tls = options.tls || options.saturate_link;
        Ok(if has_tls { local.with_tls()? } else { local })
    };
    TestCluster::create(directory, program, prepare, |topology| {
        if options.add_region {
            // As in a cluster that starts with regions, there is one balancer.
            topology.virtual_ip = None;
            for host in topology.hosts.iter_mut().skip(1) {
                host.roles.retain(|role| *role != Role::Balancer);
            }
        }
        topology.link = topology.has_regions().then(|| Link {
            automatic_rejoin: Some(
                options.faults.is_empty() || options.faults.contains(&super::Fault::AutomaticRejoin),
            ),
            ..link
        });
        trade_monitoring_for_archive(topology, directory)
    })
}

impl RegionCluster {
    pub(super) fn up(options: &Options) -> Result<Self> {
        let mut hosts = match options.keep && options.dir.join("cluster.toml").exists() {
            true => TestCluster::attach(&options.dir, &options.binary)?,
            false => create(options)?,
        };
        let has_tls = RegionApi::of(hosts.local()).ca_file.is_some();
        ensure!(
            !options.tls || has_tls,
            "--tls: the kept cluster runs without TLS"
        );
        if !local_cluster::observe(hosts.local()).is_ok_and(|status| status.supervised) {
            hosts.start("--within-seconds 600")?;
        }
        if hosts.local().topology().shard_count() < usize::from(options.shards) {
            hosts.start("--within-seconds 600 --shards 2")?;
        }
        let api = RegionApi::of(hosts.local());
        Ok(Self { hosts, api })
    }

    pub(super) fn local(&self) -> &LocalCluster {
        self.hosts.local()
    }

    /// Adds the partner, the witness and edges to a cluster without regions.
    pub(super) fn add_regions(&mut self, edges: u8) -> Result<()> {
        self.hosts
            .start(&format!("--within-seconds 900 --regions 2 --edges {edges}"))?;
        self.api = RegionApi::of(self.local());
        Ok(())
    }

    fn command(&self, line: &str) -> Command {
        let mut command = self.hosts.commands.as_administrator();
        command
            .args(line.split_whitespace())
            .current_dir(self.local().directory());
        if line.starts_with("cluster ") || line.starts_with("region ") {
            command.arg("--dir").arg(self.local().directory());
        } else if let Some(file) = self.ca_file.as_ref().filter(|_| line.contains("--address")) {
            command.env("SHANRAQ_CA_FILE", file);
        }
        command
    }

    /// Runs a `shanraq` command on this cluster, and returns its output.
    pub(super) fn run(&self, line: &str) -> Result<String> {
        Ok(capture(&mut self.command(line))?.trim().to_owned())
    }

    /// Runs the commands under a heading of the runbook, with values for their placeholders.
    pub(super) fn follow_runbook(&self, heading: &str, values: &[(&str, &str)]) -> Result<()> {
        for command in runbook::commands(heading)? {
            let command = command.replace("--topology cluster.toml", "");
            self.run(
                &values
                    .iter()
                    .fold(command, |text, (name, value)| text.replace(name, value)),
            )?;
        }
        Ok(())
    }

    pub(super) fn edges(&self) -> impl Iterator<Item = &str> {
        let regions = self.local().topology().regions.iter();
        regions
            .filter(|it| it.kind == RegionKind::Edge)
            .map(|it| it.name.as_str())
    }

    /// Waits until the cluster and its regions have no problem. Returns the home and its partner.
    pub(super) async fn wait_until_paired(&self) -> Result<(String, String)> {
        let home = eventually("a healthy cluster", async || {
            let status = local_cluster::observe(self.local())?;
            ensure!(status.problems.is_empty(), "{}", status.problems.join("; "));
            self.follow_runbook("Diagnosis", &[])?;
            status.home_region.context("no region is the home")
        });
        let home = home.await?;
        let partner = self
            .local()
            .topology()
            .full_regions()
            .find(|region| region.name != home);
        Ok((home, partner.context("there is no partner")?.name.clone()))
    }

    /// Waits until the archive has everything that the home has written, and verifies that timeline.
    pub(super) async fn verify_archive(&self, home: &str) -> Result<()> {
        let status = async || self.request(home, "GET", "/status", &Value::Null).await;
        let written = number(&eventually("the status", status).await?["height"])?;
        let from = format!(
            "--from file://{}",
            self.local().directory().join(ARCHIVE).display()
        );
        let timeline = eventually("the archive", async || {
            let listed = self.run(&format!("backup list {from} --json"))?;
            let timelines: Vec<Value> = serde_json::from_str(&listed)?;
            let is_current = |timeline: &&Value| {
                timeline["shard"].is_null()
                    && number(&timeline["height"]).is_ok_and(|height| height >= written)
            };
            let name = timelines
                .iter()
                .find(is_current)
                .and_then(|timeline| timeline["line"].as_str());
            name.map(str::to_owned)
                .with_context(|| format!("no timeline has block {written}: {listed}"))
        });
        let timeline = timeline.await?;
        self.run(&format!(
            "backup bundle {} --key-file secrets/ledger-keys",
            from.replace("--from", "--to")
        ))?;
        self.run(&format!(
            "backup verify {from} --key-file secrets/ledger-keys --timeline {timeline}"
        ))
        .map(drop)
    }

    /// The host of a region's PostgreSQL primary or standby leader.
    pub(super) fn postgres_leader(&self, region: &str) -> Result<String> {
        let status = local_cluster::observe(self.local())?;
        let leader = status.hosts.iter().find(|host| {
            let is_leader = host
                .postgres
                .as_ref()
                .is_some_and(|server| server.role != "replica");
            host.region.as_deref() == Some(region) && is_leader
        });
        Ok(leader
            .with_context(|| format!("{region} has no PostgreSQL leader"))?
            .name
            .to_string())
    }

    /// The region that a DNS server in `region` sends clients to.
    pub(super) fn resolve(&self, region: &str) -> Result<String> {
        let topology = self.local().topology();
        let server = topology.hosts_in(region).find(|host| host.has(Role::Balancer));
        let server = format!("@{}", server.context("the region has no balancer")?.address);
        let name = &topology.dns.as_ref().context("the topology has no [dns]")?.name;
        let answer =
            capture(Command::new("dig").args(["-r", "+short", "+time=1", "+tries=1", &server, name]))?;
        let site = self
            .sites
            .iter()
            .find(|(_, address)| address.starts_with(&format!("{}:", answer.trim())));
        Ok(site
            .with_context(|| format!("{server} answered {answer:?}"))?
            .0
            .clone())
    }
}
