//! Follows the Ansible guide on three empty hosts, from a fourth, as an ordinary user with `sudo`. Then it corrects
//! drift, upgrades the binary and adds a reader while clients write.

use super::host::Host;
use super::{Manual, Site, host_address};
use crate::operator::Operator;
use crate::steady::Workload;
use crate::suite::{Options, SETTLE_PERIOD, TestBinaries, WRITE_CLIENTS};
use anyhow::{Context, Result, ensure};
use std::process::Command;
use std::time::{Duration, Instant};
use tooling::process::{capture, run as run_command, target_folder, workspace_root};

const MANUAL_PAGE: &str = "docs/how-to/deploy-ansible.md";
const CONTROL_MACHINE: &str = "h4";
const DIRECTORY: &str = "/home/deploy/bank";
const PLAYBOOK: &str = "ansible-playbook --inventory inventory.json ansible/site.yml";
const DIFF: &str = "./shanraq cluster diff --topology cluster.toml";
/// Moves root's SSH key to a new user, so that root can no longer log in.
const CREATE_USER: &str = "useradd --create-home --shell /bin/bash deploy
mv /root/.ssh /home/deploy/ && chown -R deploy: /home/deploy";
const ALLOW_SUDO: &str = "echo 'deploy ALL=(ALL) NOPASSWD: ALL' > /etc/sudoers.d/deploy";

/// Runs the test. Fails if a step fails, a request fails or data is lost.
pub fn run(options: &Options) -> Result<()> {
    let folder = target_folder().join("hosts");
    let binaries = options.copy_binaries(&folder)?;
    let manual = Manual::read(MANUAL_PAGE)?;
    let mut site = Site::start(&binaries, &manual.topology, &folder)?;
    while site.start_next_host()?.is_some() {}
    let control = site.host(CONTROL_MACHINE)?;
    let result = set_up(&site, &manual).and_then(|()| change_under_load(&site, &binaries));
    options.pause_if_requested(&result, &control.command_inside("bash"))?;
    result
}

fn set_up(site: &Site, manual: &Manual) -> Result<()> {
    let control = site.host(CONTROL_MACHINE)?;
    for host in &site.hosts {
        as_root(host, CREATE_USER)?;
        if host.name() != CONTROL_MACHINE {
            as_root(host, ALLOW_SUDO)?;
        }
    }
    // The manual describes these first steps outside its `sh` blocks.
    control.write_file(&format!("{DIRECTORY}/cluster.toml"), &manual.topology)?;
    let mut copy = Command::new("cp");
    run_command(
        copy.arg("-r")
            .arg(workspace_root().join("deploy/ansible"))
            .arg(control.live_path(DIRECTORY)?),
    )?;
    as_root(
        control,
        &format!("cp shanraq.program {DIRECTORY}/shanraq && chown -R deploy: {DIRECTORY}"),
    )?;
    let started = Instant::now();
    for step in &manual.steps {
        println!("{}", as_operator(control, step)?);
    }
    println!(
        "the cluster is healthy {:.0} s after the first step",
        started.elapsed().as_secs_f64()
    );
    ensure!(!play(control, "")?, "the second run changed something");
    let users = as_root(
        site.host("h1")?,
        "ps -o user= -p $(systemctl show --property MainPID --value shanraq-node.service)",
    )?;
    ensure!(users.trim() == "shanraq", "the node runs as {users}");
    Ok(())
}

fn change_under_load(site: &Site, binaries: &TestBinaries) -> Result<()> {
    let control = site.host(CONTROL_MACHINE)?;
    let operator = Operator {
        secrets: control.outside_path(&format!("{DIRECTORY}/secrets")),
        make_command: Box::new(|program| Command::new(program)),
    };
    let address = format!("https://{}:7410", host_address(100));
    let mut clients = operator.start_clients(&binaries.checks, &address, WRITE_CLIENTS, Workload::Write)?;
    clients.report("baseline", SETTLE_PERIOD)?;

    as_root(
        site.host("h2")?,
        "echo '# edited' >> /etc/shanraq/node.toml && chmod 644 /etc/shanraq/userlist.txt",
    )?;
    let drift = || as_operator(control, &format!("{DIFF} || [ $? = 2 ]"));
    let found = drift()?;
    println!("{found}");
    for line in [
        "    -# edited",
        "h2/node would restart",
        "h2/pgbouncer would reload",
    ] {
        ensure!(
            found.lines().any(|it| it == line),
            "`cluster diff` does not say {line:?}"
        );
    }
    ensure!(
        play(control, "--check")? && drift()? == found,
        "--check must report the drift, and leave it"
    );
    // A variable from the command line is a string.
    ensure!(
        play(control, "-e shanraq_health_seconds=900")?,
        "the drift was not corrected"
    );
    as_operator(control, DIFF)?;
    clients.report("drift is corrected", Duration::ZERO)?;

    // A different binary of the same version exercises the same upgrade sequence.
    as_operator(control, "printf ' ' >> shanraq")?;
    ensure!(
        play(control, "--check")? && play(control, "")?,
        "the binary was not upgraded"
    );
    clients.report("the binary is upgraded", Duration::ZERO)?;

    let address = host_address(5);
    let reader = format!(
        "[[hosts]]\nname = 'h5'\naddress = '{address}'\nroles = ['reader']\nmemory_mb = 1024\ndisk_gb = 16"
    );
    as_operator(control, &format!("echo \"{reader}\" >> cluster.toml"))?;
    ensure!(
        play(control, "").is_err(),
        "the playbook ran with an outdated inventory"
    );
    as_operator(control, "./shanraq cluster inventory > inventory.json")?;
    ensure!(
        play(control, "")? && !play(control, "")?,
        "adding a reader must take exactly one run"
    );
    clients.report("a reader is added", Duration::ZERO)?;
    clients.finish()
}

/// Runs the playbook, and returns whether it reports a change.
fn play(control: &Host, options: &str) -> Result<bool> {
    let output = as_operator(control, &format!("{PLAYBOOK} {options}"))?;
    let (_, recap) = output
        .split_once("PLAY RECAP")
        .context("Ansible printed no recap")?;
    println!(
        "ansible-playbook {options}{}",
        recap.trim_start_matches([' ', '*']).trim_end()
    );
    Ok(recap.matches("changed=").count() > recap.matches("changed=0").count())
}

fn as_root(host: &Host, script: &str) -> Result<String> {
    capture(host.command_inside("bash").args(["-euc", script]))
}

/// Ansible prints its errors to standard output, so a failure repeats that on standard error.
fn as_operator(control: &Host, script: &str) -> Result<String> {
    let wrapper = format!(
        "cd {DIRECTORY}\nbash -euc \"$0\" > ~/output || {{ cat ~/output >&2; exit 1; }}\ncat ~/output"
    );
    capture(
        control
            .command_inside("runuser")
            .args(["--user=deploy", "--", "bash", "-c", &wrapper, script]),
    )
}
