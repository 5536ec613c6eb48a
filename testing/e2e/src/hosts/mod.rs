//! End-to-end test of a cluster on three dedicated hosts. It follows the manual's steps verbatim in three
//! chroots, each with its own processes, network and disk, and measures what clients see meanwhile.
//!
//! systemd cannot run in the chroots, so `testing/chaos` provides a stand-in.

pub mod ansible;
mod base;
pub mod debian_upgrade;
mod host;
mod network;
pub mod postgres_upgrade;
pub mod recovery;
pub mod regions;
mod site;

use site::{Site, host_address, initial_hosts};

use crate::operator::Operator;
use crate::steady::{SteadyLoad, Workload};
use crate::suite::{
    Options, READ_CLIENTS, RECOVERY_PERIOD, SENTINEL_COOLDOWN, SETTLE_PERIOD, TestBinaries, WRITE_CLIENTS,
    writer_shares_host_with_primary,
};
use crate::{guide, one_machine};
use anyhow::{Context, Result, bail, ensure};
use std::fs;
use std::process::Command;
use std::time::{Duration, Instant};
use tooling::process::{run as run_command, target_folder, workspace_root};

const MANUAL_PAGE: &str = "docs/how-to/deploy-hosts.md";
/// The manual's hosts and those added later, in the order of their addresses. Their network is isolated.
const HOST_NAMES: [&str; 5] = ["h1", "h2", "h3", "h4", "h5"];
const INITIAL_HOSTS: usize = 3;
/// The roles whose hosts the test powers off.
const ROLES_TO_FAIL: [&str; 2] = ["writer", "primary"];
/// Enough readers for five nodes to rebalance, and few enough for a debug build on two cores.
const BALANCED_READ_CLIENTS: u16 = 60;
const HANDOVER_COMMAND: &str = "shanraq cluster handover --topology cluster.toml";
const TIMEOUT: Duration = Duration::from_secs(300);
const DEBIAN_13_POSTGRES: &str = "programs.postgres_directory = \"/usr/lib/postgresql/17/bin\"";
/// A local cluster must find the system's own PostgreSQL.
const LOCAL_CLUSTER_SCRIPT: &str = "./shanraq.program cluster up --detach --dir /var/lib/local
./shanraq.program cluster down --dir /var/lib/local";
/// Simulates a package upgrade by replacing the files of running binaries.
const UPGRADE_PACKAGES_SCRIPT: &str =
    "for file in /usr/lib/postgresql/17/bin/postgres /usr/bin/etcd /usr/sbin/haproxy; do
    cp -p $file $file.new && mv $file.new $file
done";

/// Runs the test. Fails if a step fails or data is lost.
pub fn run(options: &Options) -> Result<()> {
    let folder = target_folder().join("hosts");
    let binaries = options.copy_binaries(&folder)?;
    let manual = Manual::read(MANUAL_PAGE)?;
    let mut test = HostsTest {
        site: Site::start(&binaries, &manual.topology, &folder)?,
        binaries: &binaries,
    };
    let mut shell = test.site.hosts[2].command_inside("sh");
    let result = run_command(shell.args(["-euc", LOCAL_CLUSTER_SCRIPT]))
        .and_then(|()| test.set_up(&manual))
        .and_then(|()| test.run_scenarios());
    options.pause_if_requested(&result, &test.site.hosts[0].command_inside("bash"))?;
    drop(test);
    one_machine::compare_pauses(&binaries, &result?)
}

/// The manual's topology and steps, adapted to this network's addresses.
struct Manual {
    topology: String,
    steps: Vec<String>,
}

impl Manual {
    fn read(page: &str) -> Result<Self> {
        let text = fs::read_to_string(workspace_root().join(page))?;
        let (_, steps) = text
            .split_once("\n## Steps\n")
            .with_context(|| format!("{page} has no steps"))?;
        let steps = guide::fenced_blocks(steps.split("\n## ").next().unwrap_or_default());
        let blocks_in = |language: &str| -> Vec<String> {
            let matching = steps.iter().filter(|block| block.language == language);
            matching.map(|block| block.text.clone()).collect()
        };
        let topology = blocks_in("toml")
            .into_iter()
            .next()
            .context("no step contains a topology")?;
        let topology = topology.replace("192.0.2.", network::ADDRESS_PREFIX);
        // All hosts share this machine's disk.
        let topology = topology.replace("disk_gb = 200\n", "");
        Ok(Self {
            topology: topology.replace("[[hosts]]\n", "[[hosts]]\ndisk_gb = 16\n"),
            steps: blocks_in("sh"),
        })
    }

    fn for_debian_12(mut self) -> Self {
        self.topology = self.topology.replace(DEBIAN_13_POSTGRES, "");
        self
    }
}

/// The first code block of a section of the manual.
fn manual_section(path: &str, heading: &str) -> Result<String> {
    let page = fs::read_to_string(workspace_root().join(path))?;
    let section = page.split_once(&format!("# {heading}\n"));
    let (_, section) = section.with_context(|| format!("{path} has no section {heading}"))?;
    let block = guide::fenced_blocks(section).into_iter().next();
    Ok(block.context("the section has no code block")?.text)
}

struct HostsTest<'a> {
    site: Site,
    binaries: &'a TestBinaries,
}

impl HostsTest<'_> {
    /// Sets up the cluster from the first host, as a new operator would.
    fn set_up(&self, manual: &Manual) -> Result<()> {
        self.set_up_with("shanraq.program", manual)
    }

    /// `program` is a binary in root's home directory on the first host.
    fn set_up_with(&self, program: &str, manual: &Manual) -> Result<()> {
        let first_host = &self.site.hosts[0];
        // The manual describes these first steps outside its `sh` blocks.
        run_command(
            first_host
                .command_inside("install")
                .args(["-m", "755", program, "/usr/bin/shanraq"]),
        )?;
        first_host.write_file("/root/shanraq/cluster.toml", &manual.topology)?;
        let started = Instant::now();
        for step in &manual.steps {
            println!("# at h1\n{step}");
            let mut shell = first_host.command_inside("timeout");
            shell.arg(TIMEOUT.as_secs().to_string());
            run_command(shell.args(["bash", "-euc", step]))?;
        }
        println!(
            "the cluster is healthy {:.0} s after the first step",
            started.elapsed().as_secs_f64()
        );
        Ok(())
    }

    /// Runs maintenance operations and host failures under load. Returns the write pause that losing each
    /// role caused.
    fn run_scenarios(&mut self) -> Result<Vec<(&'static str, u64)>> {
        let mut clients = self.start_clients(7410, WRITE_CLIENTS, Workload::Write)?;
        clients.report("baseline", SETTLE_PERIOD)?;
        self.run_as_operator(HANDOVER_COMMAND)?;
        clients.report("writer switchover", SETTLE_PERIOD)?;
        // A different binary of the same version exercises the same upgrade sequence.
        self.run_as_operator("cp /usr/bin/shanraq new && printf ' ' >> new")?;
        self.run_as_operator("./new cluster upgrade --program ./new --topology cluster.toml --watch 3")?;
        clients.report("rolling upgrade of the binary", SETTLE_PERIOD)?;
        for host in &self.site.hosts {
            run_command(host.command_inside("sh").args(["-euc", UPGRADE_PACKAGES_SCRIPT]))?;
        }
        self.run_as_operator("shanraq cluster upgrade --packages --topology cluster.toml")?;
        clients.report("upgrade of PostgreSQL, etcd and HAProxy", SETTLE_PERIOD)?;
        self.run_manual_section("docs/how-to/rotate-secrets.md", "Rotate PostgreSQL passwords")?;
        self.wait_until_healthy()?;
        clients.report("rotation of all passwords", SETTLE_PERIOD)?;
        let mut pauses = Vec::new();
        for role in ROLES_TO_FAIL {
            if writer_shares_host_with_primary(&self.status()?) {
                self.run_as_operator(HANDOVER_COMMAND)?;
                clients.report("the writer moves off the primary's host", SETTLE_PERIOD)?;
            }
            let status = self.status()?;
            let name = status[role].as_str().context("no host has that role")?;
            let host = self.site.host(name)?;
            host.lose_power()?;
            let label = format!("the {role}'s host {name} loses power");
            pauses.push((role, clients.report(&label, RECOVERY_PERIOD)?));
            host.power_on()?;
            self.wait_until_healthy()?;
            clients.report(&format!("{name} restarts"), SETTLE_PERIOD)?;
        }
        self.switch_to_host_names()?;
        clients.report("switch from addresses to host names", SENTINEL_COOLDOWN)?;
        self.site.hosts[1].replace()?;
        self.run_as_operator("scp -q /usr/bin/shanraq h2:/usr/bin/ && scp -qr /root/shanraq h2:")?;
        self.run_as_operator("ssh h2 'cd shanraq && shanraq cluster install --host h2 --start --replace'")?;
        self.wait_until_healthy()?;
        clients.report("replacement of h2 with a new machine", SETTLE_PERIOD)?;
        self.add_reader_hosts(clients)?;
        let mut clients = self.start_clients(7410, WRITE_CLIENTS, Workload::Write)?;
        self.upgrade_postgres(&mut clients)?;
        clients.finish()?;
        Ok(pauses)
    }

    /// Replaces the addresses in the topology with host names, which must not change any rendered file.
    fn switch_to_host_names(&self) -> Result<()> {
        for (name, address) in initial_hosts() {
            self.run_as_operator(&format!("sed -i 's/\"{address}\"/\"{name}\"/' cluster.toml"))?;
        }
        self.run_as_operator("shanraq cluster apply --topology cluster.toml | grep -x 'nothing has changed'")
    }

    /// Adds hosts by following the manual, under a read load that saturates a small machine. The writer must not change.
    fn add_reader_hosts(&mut self, mut clients: SteadyLoad) -> Result<()> {
        let mut readers = self.start_clients(7412, BALANCED_READ_CLIENTS, Workload::Read)?;
        let mut more_readers =
            self.start_clients(7412, READ_CLIENTS - BALANCED_READ_CLIENTS, Workload::Read)?;
        readers.report("reads from three nodes", RECOVERY_PERIOD)?;
        clients.report("meanwhile", Duration::ZERO)?;
        let term = self.operator().term(&host_address(1))?;
        while let Some((name, _)) = self.site.start_next_host()? {
            let host_entry =
                format!("\n[[hosts]]\nname = \"{name}\"\naddress = \"{name}\"\nroles = [\"reader\"]\n");
            self.run_as_operator(&format!("printf '%s' '{host_entry}' >> cluster.toml"))?;
        }
        self.run_manual_section("docs/how-to/change-hosts.md", "2. Install the new hosts")?;
        self.wait_until_healthy()?;
        clients.report("two reader hosts added", RECOVERY_PERIOD)?;
        more_readers.report("meanwhile", Duration::ZERO)?;
        // A saturated node's read rate shows its share of the CPUs, not its share of the clients.
        more_readers.finish()?;
        clients.finish()?;
        let nodes: Vec<String> = (1..=HOST_NAMES.len()).map(host_address).collect();
        self.operator().wait_until_reads_balanced(&nodes)?;
        ensure!(self.operator().term(&nodes[0])? == term, "the writer has changed");
        readers.report("meanwhile", Duration::ZERO)?;
        readers.finish()
    }

    /// Runs the first code block of a section of the manual.
    fn run_manual_section(&self, path: &str, heading: &str) -> Result<()> {
        self.run_as_operator(&manual_section(path, heading)?)
    }

    /// Starts clients against a port of the virtual IP.
    fn start_clients(&self, port: u16, count: u16, workload: Workload) -> Result<SteadyLoad> {
        let address = format!("https://{}:{port}", host_address(100));
        self.operator()
            .start_clients(&self.binaries.checks, &address, count, workload)
    }

    /// An operator that runs its commands on this machine.
    fn operator(&self) -> Operator<'static> {
        Operator {
            secrets: self.site.hosts[0].outside_path("/root/shanraq/secrets"),
            make_command: Box::new(|program| Command::new(program)),
        }
    }

    /// Runs a shell command on the first host, in the operator's directory.
    fn run_as_operator(&self, line: &str) -> Result<()> {
        println!("# at h1\n{line}");
        let mut shell = self.site.hosts[0].command_inside("bash");
        run_command(shell.args(["-euc", &format!("cd /root/shanraq\n{line}")]))
    }

    fn status(&self) -> Result<serde_json::Value> {
        let mut status = self.site.hosts[0].command_inside("shanraq");
        let output = status
            .args([
                "cluster",
                "status",
                "--json",
                "--topology",
                "/root/shanraq/cluster.toml",
            ])
            .output()?;
        // A host that has just restarted may not accept connections yet.
        Ok(serde_json::from_slice(&output.stdout).unwrap_or_default())
    }

    fn wait_until_healthy(&self) -> Result<()> {
        let started = Instant::now();
        loop {
            let status = self.status()?;
            if status["healthy"] == true {
                return Ok(());
            }
            if started.elapsed() > TIMEOUT {
                bail!("not healthy: {}", status["problems"]);
            }
            std::thread::sleep(Duration::from_millis(200));
        }
    }
}
