//! Tests the Debian package in a clean chroot: installs it, upgrades it under a running node, removes it and
//! purges it. The configuration and the ledger must survive. systemd does not run there, so `systemd-analyze`
//! checks the unit and the test starts the unit's command as the unit's user.

use super::clean_root::CleanRoot;
use super::sample_data::{KEY_FILE, check_balance, create_transfer, run_readme};
use anyhow::{Context, Result, bail, ensure};
use std::fs;
use std::net::TcpListener;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use tooling::process::{capture, run};

const CONFIG_FILE: &str = "/etc/shanraq/shanraq.toml";
const UNIT_FILE: &str = "/lib/systemd/system/shanraq.service";
const DATA_DIRECTORY: &str = "/var/lib/shanraq";
/// How long a node may take to start or stop on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Runs the test, starting from the `earlier` package and upgrading to `package`.
pub fn test(earlier: &Path, package: &Path) -> Result<()> {
    let root = CleanRoot::new()?;
    let earlier = root.copy_in(earlier)?;
    let package = root.copy_in(package)?;
    root.apt(&["update"])?;
    root.apt(&["install", &earlier])?;
    check_unit(&root)?;
    let address = free_address()?;
    let config_file = root.outside_path(CONFIG_FILE);
    let settings = fs::read_to_string(&config_file)?.replace("127.0.0.1:7400", &address);
    fs::write(&config_file, &settings)?;
    let shanraq = |arguments: &[&str]| {
        let mut command = root.command("shanraq");
        capture(
            command
                .args(arguments)
                .env("SHANRAQ_ADDRESS", &address)
                .env("SHANRAQ_KEY_FILE", KEY_FILE),
        )
    };

    let node = Service::start(&root)?;
    run_readme(&mut Command::new("bash"), &address, &root.outside_path(KEY_FILE))?;
    let old_version = installed_version(&root)?;
    root.apt(&["install", &package])?;
    let new_version = installed_version(&root)?;
    ensure!(old_version != new_version, "{old_version} is still installed");
    ensure!(
        fs::read_to_string(&config_file)? == settings,
        "the upgrade changed {CONFIG_FILE}"
    );
    // The old process served throughout the upgrade. systemd would restart the service at this point.
    create_transfer(&shanraq, 2)?;
    node.stop()?;
    let node = Service::start(&root)?;
    check_balance(&shanraq, 2)?;
    create_transfer(&shanraq, 3)?;
    node.stop()?;

    root.apt(&["remove", "shanraq"])?;
    ensure!(
        !root.outside_path("/usr/bin/shanraq").exists(),
        "the binary was not removed"
    );
    ensure!(
        fs::read_to_string(&config_file)? == settings,
        "removing the package changed {CONFIG_FILE}"
    );
    let output = root.apt(&["purge", "shanraq"])?;
    ensure!(!config_file.exists(), "the purge did not remove {CONFIG_FILE}");
    ensure!(
        output.contains(DATA_DIRECTORY),
        "the purge did not mention that the ledger's data is kept: {output}"
    );
    root.apt(&["install", &package])?;
    fs::write(&config_file, &settings)?;
    let node = Service::start(&root)?;
    check_balance(&shanraq, 3)?;
    node.stop()?;
    println!(
        "{old_version} was upgraded to {new_version}, removed, purged and reinstalled without losing a transfer"
    );
    Ok(())
}

/// Checks the unit's syntax and security exposure with `systemd-analyze`.
fn check_unit(root: &CleanRoot) -> Result<()> {
    let analyze = || root.command("systemd-analyze");
    run(analyze().args(["verify", "--man=no", UNIT_FILE]))?;
    let exposure = capture(analyze().args([
        "security",
        "--offline=true",
        "--threshold=20",
        "--no-pager",
        UNIT_FILE,
    ]))?;
    println!("{}", exposure.lines().last().unwrap_or_default());
    Ok(())
}

fn installed_version(root: &CleanRoot) -> Result<String> {
    capture(
        root.command("dpkg-query")
            .args(["--show", "--showformat=${Version}", "shanraq"]),
    )
}

/// A free loopback address. The chroot shares this machine's network.
fn free_address() -> Result<String> {
    Ok(TcpListener::bind("127.0.0.1:0")?.local_addr()?.to_string())
}

/// The unit's command, running as the unit's user with its state directory.
struct Service(Child);

impl Service {
    fn start(root: &CleanRoot) -> Result<Self> {
        let unit = fs::read_to_string(root.outside_path(UNIT_FILE))?;
        let value = |key: &str| {
            let value = unit
                .lines()
                .find_map(|line| line.strip_prefix(key)?.strip_prefix('='));
            value.with_context(|| format!("{UNIT_FILE} has no {key}"))
        };
        let (user, mode) = (value("User")?, value("StateDirectoryMode")?);
        let mut create_directory = root.command("install");
        create_directory.args([
            "--directory",
            "--owner",
            user,
            "--group",
            user,
            "--mode",
            mode,
            DATA_DIRECTORY,
        ]);
        run(&mut create_directory)?;
        let mut command = root.command("setpriv");
        command.args(["--reuid", user, "--regid", user, "--init-groups"]);
        command.args(["--no-new-privs", "--bounding-set=-all", "--inh-caps=-all", "--"]);
        command.args(value("ExecStart")?.split(' ')).stdout(Stdio::null());
        let mut service = Self(command.spawn()?);
        let deadline = Instant::now() + TIMEOUT;
        let mut health = root.command("shanraq");
        health.args(["node", "health", "--ready", "--config", CONFIG_FILE]);
        while let Err(error) = capture(&mut health) {
            if let Some(status) = service.0.try_wait()? {
                bail!("the node exited with {status}");
            }
            ensure!(
                Instant::now() < deadline,
                "the node did not start in time: {error:#}"
            );
            std::thread::sleep(Duration::from_millis(100));
        }
        Ok(service)
    }

    /// Stops the service with SIGTERM, as systemd does.
    fn stop(mut self) -> Result<()> {
        capture(Command::new("kill").arg(self.0.id().to_string()))?;
        let deadline = Instant::now() + TIMEOUT;
        loop {
            if let Some(status) = self.0.try_wait()? {
                ensure!(status.success(), "the node exited with {status}");
                return Ok(());
            }
            ensure!(Instant::now() < deadline, "the node did not stop in time");
            std::thread::sleep(Duration::from_millis(20));
        }
    }
}

impl Drop for Service {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
