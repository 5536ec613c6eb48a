//! Two regions and a witness on dedicated hosts, installed with the manual's own commands. While clients book on a
//! `region` ledger, the home moves, loses power and rejoins, and PostgreSQL gets a major upgrade.
//! Both regions are then rebuilt from the archive.
//!
//! Each site is one host, and the link has no delay. `cargo xtask regions` covers larger regions and a slow link.

use super::recovery::ARCHIVE;
use super::{
    DEBIAN_13_POSTGRES, HostsTest, MANUAL_PAGE, Manual, Site, TIMEOUT, host_address, initial_hosts,
    manual_section,
};
use crate::steady::{SteadyLoad, Workload};
use crate::suite::{Options, RECOVERY_PERIOD, SETTLE_PERIOD, WRITE_CLIENTS};
use anyhow::{Result, ensure};
use serde_json::Value;
use std::time::{Duration, Instant};
use tooling::process::target_folder;

const REGIONS_GUIDE: &str = "docs/how-to/run-two-regions.md";

/// Runs the test. Fails if a step fails or data is lost.
pub fn run(options: &Options) -> Result<()> {
    let folder = target_folder().join("hosts");
    let binaries = options.copy_binaries(&folder)?;
    let mut manual = Manual::read(MANUAL_PAGE)?;
    // The other suites share the base image, so it gets their packages as well as the firewall's.
    let image_topology = format!("{}\n[network]\n", manual.topology);
    let test = HostsTest {
        site: Site::start(&binaries, &image_topology, &folder)?,
        binaries: &binaries,
    };
    manual.topology = topology();
    manual
        .steps
        .push(manual_section(REGIONS_GUIDE, "Install on dedicated hosts")?);
    test.create_archive()?;
    let result = test
        .set_up(&manual)
        .and_then(|()| test.move_and_lose_the_home())
        .and_then(|()| test.rebuild_both_regions());
    options.pause_if_requested(&result, &test.site.hosts[0].command_inside("bash"))?;
    result
}

fn topology() -> String {
    let this_machine = host_address(254);
    let mut text = format!(
        r#"name = "shanraq"
isolate_nodes = true
ports.members = 7401
{DEBIAN_13_POSTGRES}
durability.mode = "local"
archive.url = "{ARCHIVE}"
network.applications = ["{this_machine}"]
regions = [{{ name = "east" }}, {{ name = "west" }}, {{ name = "witness", kind = "witness" }}]
"#
    );
    for ((name, address), region) in initial_hosts().zip(["east", "west", "witness"]) {
        let roles = match region {
            "witness" => r#"["global-etcd"]"#,
            _ => r#"["etcd", "postgres", "node", "balancer", "global-etcd"]"#,
        };
        text += &format!(
            r#"
[[hosts]]
name = "{name}"
address = "{address}"
region = "{region}"
roles = {roles}
memory_mb = 2048
disk_gb = 16
"#
        );
    }
    text
}

fn api_url(host_number: usize) -> String {
    format!("https://{}:7410", host_address(host_number))
}

/// Fails unless a transfer is acknowledged within the next period.
fn require_writes(clients: &mut SteadyLoad, label: &str) -> Result<()> {
    let pause_ms = clients.report(label, SETTLE_PERIOD)?;
    ensure!(
        Duration::from_millis(pause_ms) < SETTLE_PERIOD,
        "{label}: writes have stopped"
    );
    Ok(())
}

impl HostsTest<'_> {
    fn move_and_lose_the_home(&self) -> Result<()> {
        self.run_as_administrator("ledger durability --ledger 978 --set region")?;
        let mut clients = self.operator().start_clients(
            &self.binaries.checks,
            &[api_url(1), api_url(2)].join(","),
            WRITE_CLIENTS,
            Workload::Write,
        )?;
        require_writes(&mut clients, "baseline")?;
        // The operator works in the east, so the west must be the home that is lost.
        self.switch_to_the_west(&mut clients)?;

        let west = self.site.host("h2")?;
        west.lose_power()?;
        let status = self.wait_for_regions("a validated takeover", |status| {
            let failover = &status["failovers"][0];
            status["writer"] == "h1"
                && failover["kind"] == "automatic"
                && failover["validation"]["passed"] == true
        })?;
        // Only `local` ledgers accept writes while the home is alone.
        self.run_as_administrator("account create --id 1 --ledger 1 --code 1")?;

        west.power_on()?;
        self.wait_for_regions("the rejoin", |status| {
            status["pairing"] == "paired" && status["failovers"][0]["gap"]["salvage"].is_object()
        })?;
        clients.report_planned_downtime("the west loses power and rejoins", RECOVERY_PERIOD)?;
        require_writes(&mut clients, "paired again")?;
        self.run_region_command(&format!("close-gap {} --note resent", status["generation"]))?;
        self.wait_until_healthy()?;

        // The clients' final check then reads the new copy.
        self.switch_to_the_west(&mut clients)?;
        self.run_as_operator(
            "shanraq cluster apply --topology cluster.toml | grep -x 'nothing has changed'",
        )?;
        self.run_as_operator("shanraq cluster restore 2>&1 | grep 'has a running writer'")?;
        self.upgrade_postgres(&mut clients)?;
        require_writes(&mut clients, "upgraded")?;
        clients.finish()
    }

    fn rebuild_both_regions(&self) -> Result<()> {
        self.rebuild(1, &host_address(1))?;
        self.wait_for_regions("the rebuilt pair", |status| status["healthy"] == true)?;
        self.run_as_administrator("account create --id 2 --ledger 978 --code 1")
    }

    fn switch_to_the_west(&self, clients: &mut SteadyLoad) -> Result<()> {
        self.run_region_command("switchover --to west")?;
        self.wait_for_regions("a healthy home in the west", |status| {
            status["healthy"] == true && status["writer"] == "h2"
        })?;
        clients.report("switchover", SETTLE_PERIOD)?;
        require_writes(clients, "the west is the home")
    }

    fn run_region_command(&self, arguments: &str) -> Result<()> {
        self.run_as_operator(&format!(
            "shanraq cluster region {arguments} --topology cluster.toml"
        ))
    }

    /// Runs a client command once the east's balancer routes to its node.
    fn run_as_administrator(&self, arguments: &str) -> Result<()> {
        let url = api_url(1);
        self.run_as_operator(&format!(
            "export SHANRAQ_ADDRESS={url} SHANRAQ_CA_FILE=secrets/pki/authorities.pem SHANRAQ_KEY_FILE=secrets/administrator
curl --silent --show-error --fail --retry 20 --retry-delay 1 --retry-all-errors --cacert $SHANRAQ_CA_FILE {url}/readyz
shanraq {arguments}"
        ))
    }

    /// Returns the first output of `cluster region status` that meets the goal, and prints its problems as they change.
    fn wait_for_regions(&self, goal: &str, is_met: impl Fn(&Value) -> bool) -> Result<Value> {
        let started = Instant::now();
        let mut problems = Value::Null;
        loop {
            let output = self.site.hosts[0]
                .command_inside("shanraq")
                .args(["cluster", "region", "status", "--json"])
                .args(["--topology", "/root/shanraq/cluster.toml"])
                .output()?;
            // The command fails while the global etcd elects a leader.
            let status: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
            if is_met(&status) {
                println!("{goal} took {} s", started.elapsed().as_secs());
                return Ok(status);
            }
            if status["problems"] != problems {
                problems = status["problems"].clone();
                println!("waiting for {goal}: {problems}");
            }
            ensure!(
                started.elapsed() < TIMEOUT,
                "timed out waiting for {goal}: {status} {}",
                String::from_utf8_lossy(&output.stderr)
            );
            std::thread::sleep(Duration::from_secs(1));
        }
    }
}
