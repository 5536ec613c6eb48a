//! Upgrades and rolls back a cluster that an earlier release installed on Debian 12, and then moves it to Debian 13, under load
//! and with the manual's commands.
//!
//! `apt-get full-upgrade` runs only once, on a cached copy of the base image. Each host then boots from that copy with
//! its own disks.

use super::base::BaseImage;
use super::{HostsTest, INITIAL_HOSTS, MANUAL_PAGE, Manual, Site, manual_section};
use crate::steady::{SteadyLoad, Workload};
use crate::suite::{Options, SETTLE_PERIOD, WRITE_CLIENTS};
use anyhow::Result;
use std::fs;
use std::path::Path;
use tooling::process::{run as run_command, target_folder};

const GUIDE: &str = "docs/how-to/upgrade-debian.md";
/// The binaries, as seen from the operator's directory.
const OLD_PROGRAM: &str = "../shanraq.old";
const NEW_PROGRAM: &str = "../shanraq.program";
const REQUIRE_OLD_STORES: &str = "grep -q trixie /etc/os-release
grep -qx 15 /var/lib/shanraq/postgres/PG_VERSION
etcd --version | grep 'Version: 3.4'";
const STATUS: &str = "shanraq cluster status --topology cluster.toml 2>&1";

/// Runs the test. Fails if a step fails or the ledger contradicts the clients' history.
/// With `shanraq_only`, the hosts stay on Debian 12.
pub fn run(options: &Options, old_binary: &Path, shanraq_only: bool) -> Result<()> {
    let folder = target_folder().join("hosts");
    let binaries = options.copy_binaries(&folder)?;
    let manual = Manual::read(MANUAL_PAGE)?;
    let new_topology = folder.join("upgraded.toml");
    fs::write(&new_topology, &manual.topology)?;
    let manual = manual.for_debian_12();
    let site = Site::start(&binaries, &manual.topology, &folder)?;
    let script = manual_section(GUIDE, "Upgrade the packages")?;
    let upgraded = (!shanraq_only)
        .then(|| site.base.upgraded(&script, &binaries, &new_topology))
        .transpose()?;
    fs::copy(old_binary, site.hosts[0].live_path("/root/shanraq.old")?)?;
    let mut test = HostsTest {
        site,
        binaries: &binaries,
    };
    let result = test
        .set_up_with("shanraq.old", &manual)
        .and_then(|()| test.upgrade_and_roll_back())
        .and_then(|()| {
            upgraded
                .as_ref()
                .map_or(Ok(()), |image| test.move_to_debian_13(image))
        });
    options.pause_if_requested(&result, &test.site.hosts[0].command_inside("bash"))?;
    result
}

impl HostsTest<'_> {
    /// Each `apply` leaves a configuration that the next step's binary accepts.
    fn upgrade_and_roll_back(&self) -> Result<()> {
        let mut clients = self.start_clients(7410, WRITE_CLIENTS, Workload::Write)?;
        clients.report("baseline", SETTLE_PERIOD)?;
        for (label, program, option) in [
            (
                "upgrade of Shanraq with the old rules",
                NEW_PROGRAM,
                "--keep-rules",
            ),
            ("rollback of Shanraq", OLD_PROGRAM, "--keep-rules"),
            ("upgrade of Shanraq", NEW_PROGRAM, ""),
        ] {
            self.run_as_operator(&format!(
                "{program} cluster upgrade --program {program} --topology cluster.toml --watch 3 {option}
cmp {program} /usr/bin/shanraq
for host in h2 h3; do ssh $host cmp - /usr/bin/shanraq < {program}; done
shanraq cluster apply --topology cluster.toml"
            ))?;
            self.wait_until_healthy()?;
            clients.report(label, SETTLE_PERIOD)?;
        }
        clients.finish()
    }

    fn move_to_debian_13(&mut self, upgraded: &BaseImage) -> Result<()> {
        let mut clients = self.start_clients(7410, WRITE_CLIENTS, Workload::Write)?;
        clients.report("baseline", SETTLE_PERIOD)?;
        for index in (0..INITIAL_HOSTS).rev() {
            self.upgrade_system(index, upgraded, &mut clients)?;
        }
        self.run_as_operator(&format!("{STATUS} | grep 'etcd 3.4.* is unsupported'"))?;
        self.run_manual_section(GUIDE, "2. Upgrade etcd")?;
        self.wait_until_healthy()?;
        self.run_as_operator(&format!("! {STATUS} | grep 'etcd 3.4'"))?;
        clients.report("upgrade to etcd 3.5", SETTLE_PERIOD)?;
        self.run_manual_section(GUIDE, "3. Upgrade PostgreSQL")?;
        clients.report_planned_downtime("major upgrade to PostgreSQL 17", SETTLE_PERIOD)?;
        self.run_as_operator("grep -qx 17 /var/lib/shanraq/postgres/PG_VERSION")?;
        self.wait_until_healthy()?;
        clients.finish()
    }

    fn upgrade_system(&mut self, index: usize, upgraded: &BaseImage, clients: &mut SteadyLoad) -> Result<()> {
        let host = &mut self.site.hosts[index];
        let name = host.name().to_owned();
        let stop = manual_section(GUIDE, "Stop the node and PostgreSQL")?;
        run_command(host.command_inside("sh").args(["-euc", &stop]))?;
        clients.report(&format!("{name} stops its node and PostgreSQL"), SETTLE_PERIOD)?;
        host.reboot_into(upgraded)?;
        run_command(host.command_inside("sh").args(["-euc", REQUIRE_OLD_STORES]))?;
        self.wait_until_healthy()?;
        clients.report(&format!("{name} boots Debian 13"), SETTLE_PERIOD)?;
        Ok(())
    }
}
