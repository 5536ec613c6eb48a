//! The cluster under test, which is driven only through the product's commands and API.

use super::api::RegionApi;
use super::load::number;
use super::{Options, runbook, saturation};
pub(super) use crate::polling::eventually;
use crate::test_cluster::{remove_cluster, run_command, stop_cluster};
use anyhow::{Context, Result, ensure};
use local_cluster::{HostMode, LocalCluster, RegionLayout};
use serde_json::Value;
use std::path::PathBuf;
use std::process::Command;
use topology::{Link, RegionKind, Role, Secrets};

/// The archive's directory, which stands in for an object store at a third site.
pub(super) const ARCHIVE: &str = "archive";

pub(super) struct RegionCluster {
    program: PathBuf,
    pub(super) local: LocalCluster,
    api: RegionApi,
}

impl std::ops::Deref for RegionCluster {
    type Target = RegionApi;

    fn deref(&self) -> &RegionApi {
        &self.api
    }
}

impl RegionCluster {
    /// Starts a cluster without monitoring and poolers, which two cores cannot carry beside the load.
    pub(super) fn up(options: &Options) -> Result<Self> {
        let directory = options.dir.as_path();
        let program = options.binary.as_path();
        if !(options.keep && directory.join("cluster.toml").exists()) {
            remove_cluster(directory, program)?;
            let link = Link {
                compression: !options.saturate_link,
                replication_cap_mbit: options.saturate_link.then_some(saturation::CAP_MBIT),
                ..Link::default()
            };
            let layout = RegionLayout {
                edges: options.edges,
                link,
            };
            let local = match options.add_region {
                true => local_cluster::prepare(directory, Some(HostMode::Netns), program)?,
                false => local_cluster::prepare_regions(directory, layout, program)?,
            };
            // Priorities need users, and `access init` refuses a plaintext connection.
            let has_tls = options.tls || options.saturate_link;
            let local = if has_tls { local.with_tls()? } else { local };
            let mut topology = local.topology().clone();
            for host in &mut topology.hosts {
                host.roles
                    .retain(|role| !matches!(role, Role::Monitor | Role::Pooler));
            }
            if options.add_region {
                // As in a cluster that starts with regions, there is one balancer.
                topology.shared_address = None;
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
            let archive = local.directory().join(ARCHIVE);
            std::fs::create_dir(&archive)?;
            topology::host::set_owner(&archive, &topology::host::lookup_user("postgres")?)?;
            topology.archive = Some(toml::from_str(&format!(
                "url = 'file://{}'\ndrill = false",
                archive.display()
            ))?);
            // If the secrets already exist, the ledger starts with authentication disabled, so clients need no keys.
            Secrets::open(&directory.join("secrets"))?;
            std::fs::write(directory.join("cluster.toml"), toml::to_string_pretty(&topology)?)?;
        }
        let local = LocalCluster::open(directory)?;
        let mut cluster = Self {
            program: program.to_owned(),
            api: RegionApi::of(&local),
            local,
        };
        ensure!(
            !options.tls || cluster.ca_file.is_some(),
            "--tls: the kept cluster runs without TLS"
        );
        if !local_cluster::observe(&cluster.local).is_ok_and(|status| status.supervised) {
            let started = cluster.run("cluster up --detach --within-seconds 600");
            started.inspect_err(|_| _ = stop_cluster(program, directory))?;
        }
        if cluster.local.topology().shard_count() < usize::from(options.shards) {
            let grown = cluster.run("cluster up --detach --within-seconds 600 --shards 2");
            grown.inspect_err(|_| _ = stop_cluster(program, directory))?;
            cluster.local = LocalCluster::open(directory)?;
            cluster.api.has_added_shard = true;
        }
        Ok(cluster)
    }

    /// Adds the partner, the witness and edges to a cluster without regions.
    pub(super) fn add_regions(&mut self, edges: u8) -> Result<()> {
        self.run(&format!(
            "cluster up --detach --within-seconds 900 --regions 2 --edges {edges}"
        ))?;
        self.local = LocalCluster::open(self.local.directory())?;
        self.api = RegionApi::of(&self.local);
        Ok(())
    }

    pub(super) fn down(&self, removes_files: bool) -> Result<()> {
        match removes_files {
            true => remove_cluster(self.local.directory(), &self.program),
            false => stop_cluster(&self.program, self.local.directory()),
        }
    }

    fn command(&self, line: &str) -> Command {
        let mut command = Command::new(&self.program);
        command
            .args(line.split_whitespace())
            .current_dir(self.local.directory());
        if line.starts_with("cluster ") || line.starts_with("region ") {
            command.arg("--dir").arg(self.local.directory());
        } else if let Some(file) = self.ca_file.as_ref().filter(|_| line.contains("--address")) {
            command.env("SHANRAQ_CA_FILE", file);
        }
        command
    }

    /// Runs a `shanraq` command on this cluster, and returns its output.
    pub(super) fn run(&self, line: &str) -> Result<String> {
        run_command(&mut self.command(line)).with_context(|| format!("shanraq {line}"))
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
        let regions = self.local.topology().regions.iter();
        regions
            .filter(|it| it.kind == RegionKind::Edge)
            .map(|it| it.name.as_str())
    }

    /// Waits until the cluster and its regions have no problem. Returns the home and its partner.
    pub(super) async fn wait_until_paired(&self) -> Result<(String, String)> {
        let home = eventually("a healthy cluster", async || {
            let status = local_cluster::observe(&self.local)?;
            ensure!(status.problems.is_empty(), "{}", status.problems.join("; "));
            self.follow_runbook("Diagnosis", &[])?;
            status.home_region.context("no region is the home")
        });
        let home = home.await?;
        let partner = self
            .local
            .topology()
            .full_regions()
            .find(|region| region.name != home);
        Ok((home, partner.context("there is no partner")?.name.clone()))
    }

    /// Waits until the archive has everything that the home has written, and verifies that timeline.
    pub(super) async fn verify_archive(&self, home: &str) -> Result<()> {
        let status = async || self.request(home, "GET", "/status", &Value::Null).await;
        let written = number(&eventually("the status", status).await?["height"])?;
        let from = format!("--from file://{}", self.local.directory().join(ARCHIVE).display());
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
            "backup verify {from} --key-file secrets/ledger-keys --timeline {timeline}"
        ))
        .map(drop)
    }

    /// The host of a region's PostgreSQL primary or standby leader.
    pub(super) fn postgres_leader(&self, region: &str) -> Result<String> {
        let status = local_cluster::observe(&self.local)?;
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
        let topology = self.local.topology();
        let server = topology.hosts_in(region).find(|host| host.has(Role::Balancer));
        let server = format!("@{}", server.context("the region has no balancer")?.address);
        let name = &topology.dns.as_ref().context("the topology has no [dns]")?.name;
        let answer =
            run_command(Command::new("dig").args(["-r", "+short", "+time=1", "+tries=1", &server, name]))?;
        let site = self
            .sites
            .iter()
            .find(|(_, address)| address.starts_with(&format!("{answer}:")));
        Ok(site
            .with_context(|| format!("{server} answered {answer:?}"))?
            .0
            .clone())
    }
}
