//! The cluster under test. It is created with the product's own commands, in its own directory, with each
//! host in a network namespace.

use crate::faults::{Nemesis, clocks, disks, shell};
use anyhow::{Context, Result, ensure};
use etcd::proto::TxnRequest;
use local_cluster::{ControlAction, ControlRequest, HostMode, LocalCluster, Status, Target};
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};
use tooling::cluster::Cluster;
use tooling::process::capture;
use topology::{ProcessKind, Role, Secrets, Topology, host_port};

/// How long a new cluster may take to become healthy.
const START_TIMEOUT_S: u64 = 180;
/// How long an already running cluster may take to become healthy.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The timeout for one etcd endpoint.
const ETCD_TIMEOUT: Duration = Duration::from_secs(5);

/// The configuration of a new cluster.
#[derive(Clone, Copy, Debug)]
pub struct ClusterSpec {
    /// Gives each host its own small disks, which a fault can fill.
    pub small_disks: bool,
    /// Enables the sentinel, which replaces a lost primary sooner than Patroni would.
    pub sentinel: bool,
    /// The number of hosts that run a monitor, starting with the first.
    pub monitors: usize,
}

/// A running cluster.
pub struct TestCluster {
    pub(crate) commands: Cluster,
    nemesis: Nemesis,
}

impl TestCluster {
    /// Creates a cluster in `directory`, after stopping and deleting whatever an earlier campaign left there.
    /// With `reuse_running`, a healthy running cluster is reused instead.
    ///
    /// # Errors
    /// Fails if the cluster does not become healthy or the user `postgres` cannot access the directory.
    pub fn up(directory: &Path, program: &Path, reuse_running: bool, spec: ClusterSpec) -> Result<Self> {
        if reuse_running && let Some(cluster) = Self::attach_if_healthy(directory, program) {
            return Ok(cluster);
        }
        let prepare = || Ok(local_cluster::prepare(directory, Some(HostMode::Netns), program)?);
        let mut cluster = Self::create(directory, program, prepare, |topology| {
            if let Some(clock_wrapper) =
                clocks::write_wrapper(&directory.canonicalize()?, &topology.programs.shanraq)?
            {
                topology.programs.shanraq = clock_wrapper;
            }
            topology.sentinel = spec.sentinel;
            for host in topology.hosts.iter_mut().take(spec.monitors) {
                if !host.has(Role::Monitor) {
                    host.roles.push(Role::Monitor);
                }
            }
            if spec.small_disks {
                disks::mount(&directory.canonicalize()?, topology)?;
            }
            Ok(())
        })?;
        cluster.start(&format!("--hosts netns --within-seconds {START_TIMEOUT_S}"))?;
        Ok(cluster)
    }

    /// Replaces whatever an earlier campaign left in `directory` with the topology of `prepare`, as `adjust` changes it.
    pub(crate) fn create(
        directory: &Path,
        program: &Path,
        prepare: impl FnOnce() -> Result<LocalCluster>,
        adjust: impl FnOnce(&mut Topology) -> Result<()>,
    ) -> Result<Self> {
        remove_cluster(&Cluster::new(program, directory))?;
        let mut topology = prepare()?.topology().clone();
        adjust(&mut topology)?;
        tooling::cluster::use_test_key(directory)?;
        // A cluster whose secrets exist starts without TLS.
        Secrets::open(&directory.join("secrets"))?;
        std::fs::write(directory.join("cluster.toml"), toml::to_string_pretty(&topology)?)?;
        Self::attach(directory, program)
    }

    pub(crate) fn attach(directory: &Path, program: &Path) -> Result<Self> {
        let local = LocalCluster::open(directory)?;
        Ok(Self {
            commands: Cluster::new(program, local.directory()),
            nemesis: Nemesis::new(local),
        })
    }

    /// Starts or grows the cluster with these options of `cluster up`.
    pub(crate) fn start(&mut self, options: &str) -> Result<()> {
        self.commands.up(options)?;
        *self = Self::attach(&self.commands.directory, &self.commands.program)?;
        Ok(())
    }

    pub(crate) fn local(&self) -> &LocalCluster {
        self.nemesis.local()
    }

    /// Stops the cluster. The files of a failed campaign are kept.
    pub(crate) fn finish(&self, has_passed: bool) -> Result<()> {
        match has_passed {
            true => remove_cluster(&self.commands),
            false => self.commands.down(),
        }
    }

    fn attach_if_healthy(directory: &Path, program: &Path) -> Option<Self> {
        let cluster = Self::attach(directory, program).ok()?;
        let is_supervisor_down = |problem: &String| problem.contains("no supervisor is running");
        let is_supervised = |status: Status| !status.problems.iter().any(is_supervisor_down);
        let healthy = cluster.nemesis.status().is_ok_and(is_supervised)
            && cluster.wait_until_healthy(RECOVERY_TIMEOUT).is_ok();
        healthy.then_some(cluster)
    }

    /// Stops the cluster. Its files remain, except that those on the small disks stay inside the image files
    /// under `disks`.
    ///
    /// # Errors
    /// Fails if a process does not stop.
    pub fn down(&self) -> Result<()> {
        self.commands.down()?;
        disks::unmount(self.local().directory())
    }

    /// The cluster's fault injector.
    pub fn nemesis(&self) -> &Nemesis {
        &self.nemesis
    }

    /// The addresses for clients: every load balancer, and their virtual IP.
    pub fn addresses(&self) -> Vec<String> {
        let topology = self.local().topology();
        let port = topology.ports.balancer_api;
        let balancers = topology
            .hosts_with(Role::Balancer)
            .map(|host| host_port(host, port));
        let virtual_ip = topology.virtual_ip;
        let virtual_ip = virtual_ip.map(|virtual_ip| SocketAddr::new(virtual_ip.address, port).to_string());
        balancers.chain(virtual_ip).collect()
    }

    /// Reads the writer's height and then runs a query on the SQL projection, and returns both. Returns
    /// `None` if there is no projection.
    ///
    /// # Errors
    /// Fails if there is no writer or no primary, or the query fails.
    pub fn query_projection(&self, query: &str) -> Result<Option<(u64, String)>> {
        let local = self.local();
        if !local.topology().projection {
            return Ok(None);
        }
        let status = self.nemesis.status()?;
        let writer = status
            .hosts
            .iter()
            .find(|host| Some(&host.name) == status.writer.as_ref());
        let writer = writer.and_then(|host| host.node.as_ref());
        let height = writer.context("the ledger has no writer")?.height;
        let primary = status.primary.context("PostgreSQL has no primary")?;
        let host = local.topology().host(&primary)?;
        let output = shell::run_sql(local, host, &["\\connect shanraq", query])?;
        Ok(Some((height, output)))
    }

    /// Each node's name and direct address.
    pub fn nodes(&self) -> Vec<(String, String)> {
        let topology = self.local().topology();
        let port = topology.ports.node;
        let nodes = topology.hosts_with(Role::Node);
        nodes
            .map(|host| (host.name.to_string(), host_port(host, port)))
            .collect()
    }

    /// Waits until the cluster is healthy, reverting changed settings as servers come back.
    ///
    /// # Errors
    /// Fails with the problems that remain at the deadline.
    pub fn wait_until_healthy(&self, timeout: Duration) -> Result<Duration> {
        let started_at = Instant::now();
        loop {
            let unreachable_hosts = self.nemesis.heal_settings();
            let problems = match self.nemesis.status() {
                Ok(status) => status.problems,
                Err(error) => vec![format!("{error:#}")],
            };
            if problems.is_empty() && unreachable_hosts.is_empty() {
                return Ok(started_at.elapsed());
            }
            ensure!(
                started_at.elapsed() < timeout,
                "not healthy after {} s: {}",
                timeout.as_secs(),
                problems.join("; ")
            );
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Ends the sentinels' 30-second cooldown. A primary lost during the cooldown would have to wait for
    /// Patroni, which is not a single-fault scenario.
    ///
    /// # Errors
    /// Fails if the etcd request fails.
    pub async fn end_sentinel_cooldown(&self) -> Result<()> {
        let topology = self.local().topology();
        let port = topology.ports.etcd_client;
        let members = topology.hosts_with(Role::Etcd);
        let members: Vec<_> = members
            .map(|host| format!("http://{}", host_port(host, port)))
            .collect();
        let key = format!("/shanraq/{}/sentinel/damping", topology.name);
        let request = TxnRequest {
            compare: Vec::new(),
            success: vec![etcd::delete(&key)],
        };
        let etcd = etcd::Client::new(&members, ETCD_TIMEOUT)?;
        etcd.txn("end the sentinels' cooldown", request).await?;
        Ok(())
    }

    /// Verifies the whole journal with the nodes stopped. Copies it out of PostgreSQL, comparing every
    /// block's hash, and replays the copy to check its chain, results and balances. Returns the verifier's
    /// output.
    ///
    /// # Errors
    /// Fails if a block, a result or a balance is wrong.
    pub fn verify_journal(&self, folder: &Path) -> Result<String> {
        self.control_nodes(ControlAction::Stop)?;
        let result = self.copy_and_verify(&folder.join("journal"));
        self.control_nodes(ControlAction::Start)?;
        result
    }

    fn copy_and_verify(&self, copy: &Path) -> Result<String> {
        let local = self.local();
        let topology = local.topology();
        let primary = self
            .nemesis
            .status()?
            .primary
            .context("PostgreSQL has no primary")?;
        let host = topology.host(&primary)?;
        let names: Vec<&str> = topology.hosts.iter().map(|host| host.name.0.as_str()).collect();
        let source_url = format!(
            "postgresql://shanraq_writer@{}/shanraq",
            host_port(host, topology.ports.postgres)
        );
        let config = &host.directories.config;
        let mut command = Command::new("ip");
        command.args([
            "netns",
            "exec",
            &local_cluster::namespace(local.directory(), &primary),
        ]);
        command
            .arg(&self.commands.program)
            .args(["node", "migrate", "--from", &source_url]);
        command
            .arg("--from-password-file")
            .arg(config.join("writer.password"));
        command.arg("--key-file").arg(config.join("ledger-keys"));
        command.args(["--durability", "standbys", "--standbys", &names.join(",")]);
        capture(command.arg("--to").arg(copy)).context("copying the journal")?;
        let mut command = tooling::binary::isolated(&self.commands.program);
        let output =
            capture(command.args(["node", "verify", "--dir"]).arg(copy)).context("verifying the copy")?;
        std::fs::remove_dir_all(copy)?;
        Ok(output.trim().to_owned())
    }

    fn control_nodes(&self, action: ControlAction) -> Result<()> {
        let local = self.local();
        for host in local.topology().hosts_with(Role::Node) {
            let target = Target {
                host: host.name.clone(),
                process: Some(ProcessKind::Node),
            };
            local_cluster::send(local.directory(), &ControlRequest { verb: action, target })?;
        }
        let deadline = Instant::now() + Duration::from_secs(70);
        while action == ControlAction::Stop && self.any_node_running()? {
            ensure!(Instant::now() < deadline, "the nodes did not stop");
            std::thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }

    fn any_node_running(&self) -> Result<bool> {
        let status = self.nemesis.status()?;
        let mut processes = status.hosts.iter().flat_map(|host| &host.processes);
        Ok(processes.any(|process| process.process == ProcessKind::Node && process.process_id.is_some()))
    }

    /// Copies all logs into `destination`, for investigating a failed round.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn save_logs(&self, destination: &Path) -> Result<()> {
        for host in &self.local().topology().hosts {
            let target = destination.join(host.name.to_string());
            std::fs::create_dir_all(&target)?;
            copy_files(&host.directories.log, &target)?;
            copy_files(&host.directories.log.join("postgresql"), &target)?;
        }
        Ok(())
    }

    /// Counts the panics that nodes and projections have logged. The previous log counts too, because the
    /// supervisor rotates a log when it restarts the process.
    ///
    /// # Errors
    /// Fails if an existing log cannot be read.
    pub fn count_panics(&self) -> Result<usize> {
        const LOGS: [&str; 4] = ["node.log", "node.log.1", "projection.log", "projection.log.1"];
        let mut panics = 0;
        for host in &self.local().topology().hosts {
            for name in LOGS {
                let path = host.directories.log.join(name);
                match std::fs::read(&path) {
                    Ok(text) => panics += String::from_utf8_lossy(&text).matches("panicked at").count(),
                    Err(error) if error.kind() == ErrorKind::NotFound => {}
                    Err(error) => {
                        return Err(error).with_context(|| format!("cannot read {}", path.display()));
                    }
                }
            }
        }
        Ok(panics)
    }
}

/// Stops and deletes whatever an earlier campaign left in `directory`.
pub(crate) fn remove_cluster(cluster: &Cluster) -> Result<()> {
    let directory = &cluster.directory;
    if directory.exists() {
        ensure!(
            directory.join("cluster.toml").exists() || directory.read_dir()?.next().is_none(),
            "--dir: {} contains something other than a cluster",
            directory.display()
        );
        cluster.down()?;
        disks::unmount(&directory.canonicalize()?)?;
        std::fs::remove_dir_all(directory)?;
    }
    Ok(())
}

fn copy_files(from: &Path, to: &Path) -> Result<()> {
    for file in std::fs::read_dir(from)? {
        let file = file?;
        if file.file_type()?.is_file() {
            std::fs::copy(file.path(), to.join(file.file_name()))?;
        }
    }
    Ok(())
}

/// The options of a client that is a campaign's administrator.
pub(crate) fn client_options() -> client::Options {
    client::Options {
        key: Some(connect::Secret::new(tooling::cluster::TEST_KEY.to_owned())),
        ..client::Options::default()
    }
}

/// The archive's directory, which stands in for an object store at a third site.
pub(crate) const ARCHIVE: &str = "archive";

/// Adds an archive. It takes the place of monitoring and poolers, which two cores cannot carry beside the load.
pub(crate) fn trade_monitoring_for_archive(topology: &mut Topology, directory: &Path) -> Result<()> {
    for host in &mut topology.hosts {
        host.roles
            .retain(|role| !matches!(role, Role::Monitor | Role::Pooler));
    }
    let archive = directory.canonicalize()?.join(ARCHIVE);
    std::fs::create_dir(&archive)?;
    topology::host::set_owner(&archive, &topology::host::lookup_user("postgres")?)?;
    topology.archive = Some(toml::from_str(&format!(
        "url = 'file://{}'\ndrill = false",
        archive.display()
    ))?);
    Ok(())
}
