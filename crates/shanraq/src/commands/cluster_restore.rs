//! `shanraq cluster restore`: the ledger of a new cluster, before its nodes start. Owns: the order of the steps, each of which is a command
//! of its own.

use crate::commands::cluster_keep::SETTINGS;
use crate::commands::restore::moment_with_zone;
use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use topology::host::User;
use topology::{DurabilityMode, Host, Role, Secrets, TlsMode, Topology, at, host};

/// From the first start of Patroni to a primary with the cluster's roles it takes half a minute; other hosts may begin later.
const PRIMARY_WITHIN: Duration = Duration::from_secs(600);
const PAUSE: Duration = Duration::from_millis(500);

/// Bring the archived ledger into a cluster whose nodes have not started yet, as it was at any moment.
///
/// Waits for the PostgreSQL primary, makes the schemas, sets the settings of all nodes again that `shanraq cluster keep` kept, and restores
/// from `[archive]` of the topology. An interrupted command resumes when it is repeated.
#[derive(Debug, Args)]
pub struct ClusterRestoreArgs {
    /// The topology; `secrets` is beside it.
    #[arg(long, default_value = "cluster.toml")]
    topology: PathBuf,
    /// What was booked up to then, such as 2026-01-31T14:03:07Z. Default: all that is in the archive.
    #[arg(long, value_parser = moment_with_zone)]
    at: Option<jiff::Timestamp>,
    /// Instead: up to the request that created this transfer.
    #[arg(long, conflicts_with = "at")]
    after_transfer: Option<String>,
    /// Instead: up to this block.
    #[arg(long, conflicts_with_all = ["at", "after_transfer"])]
    height: Option<u64>,
    /// Which ledger, where the archive has several.
    #[arg(long)]
    ledger: Option<String>,
    /// Which of its lines, where it was restored before.
    #[arg(long)]
    line: Option<String>,
}

/// Runs the command.
pub fn run(args: &ClusterRestoreArgs) -> Result<()> {
    let topology = Topology::read(&args.topology)?;
    let beside = args.topology.parent().unwrap_or(Path::new(""));
    let archive = archive_words(&topology)?;
    let secrets = Secrets::beside(&args.topology);
    ensure!(
        secrets.join("ledger-keys").exists(),
        "{} has no secrets of this cluster, and new ones do not open its ledger",
        secrets.display()
    );
    let owners = topology.hosts_with(Role::Postgres);
    let owners: Vec<String> = owners
        .map(|host| url(&topology, &secrets, "shanraq_owner", &[host]))
        .collect();
    let migrate = |schema: &str, owner: &str| -> Result<Command> {
        let mut migrate = ourselves()?;
        migrate.args([schema, "migrate", "--url", owner, "--password-file"]);
        migrate.arg(secrets.join("owner"));
        Ok(migrate)
    };
    at_the_primary(&owners, |owner| migrate("journal", owner))?;
    if topology.projection {
        at_the_primary(&owners, |owner| migrate("projection", owner))?;
    }
    // Before the ledger, which is restored once: these are set again without harm.
    let settings = beside.join(SETTINGS);
    if settings.exists() {
        let mut set = ourselves()?;
        set.args([
            "cluster",
            "config",
            "set",
            "--why",
            "the cluster was rebuilt",
            "--file",
        ]);
        succeed(set.arg(settings).arg("--topology").arg(&args.topology))?;
    }
    // A writer finds the one that takes writes.
    let servers: Vec<&Host> = topology.hosts_with(Role::Postgres).collect();
    let mut restore = ourselves()?;
    restore.args(["restore", "--from"]).args(archive);
    restore.arg("--key-file").arg(secrets.join("ledger-keys"));
    restore.args(["--to", &url(&topology, &secrets, "shanraq_writer", &servers)]);
    restore.arg("--to-password-file").arg(secrets.join("writer"));
    restore.args(durability(&topology));
    let options = [
        ("--at", args.at.map(|at| at.to_string())),
        ("--after-transfer", args.after_transfer.clone()),
        ("--height", args.height.map(|height| height.to_string())),
        ("--ledger", args.ledger.clone()),
        ("--line", args.line.clone()),
    ];
    for (option, value) in options {
        restore.args(value.into_iter().flat_map(|value| [option.to_owned(), value]));
    }
    succeed(&mut restore)?;
    give_to_nodes(&topology)?;
    Ok(())
}

/// In a directory the new line was begun by root, and nodes go on with it as another user.
fn give_to_nodes(topology: &Topology) -> Result<()> {
    let url = topology.archive.as_ref().map(|archive| archive.url.as_str());
    let Some(directory) = url.and_then(|url| url.strip_prefix("file://")) else {
        return Ok(());
    };
    if !host::is_root() {
        return Ok(());
    }
    let user = host::user("postgres")?;
    give_directories(Path::new(directory), &user)
}

fn give_directories(above: &Path, user: &User) -> Result<()> {
    for entry in std::fs::read_dir(above)? {
        let path = entry?.path();
        if path.is_dir() {
            host::give(&path, user)?;
            give_directories(&path, user)?;
        }
    }
    Ok(())
}

/// Migrates as soon as one of the servers takes it. The roles that this needs are made right after the primary.
fn at_the_primary(servers: &[String], migrate: impl Fn(&str) -> Result<Command>) -> Result<()> {
    let began = Instant::now();
    loop {
        let mut problems = Vec::new();
        for server in servers {
            let output = migrate(server)?.output()?;
            if output.status.success() {
                print!("{}", String::from_utf8_lossy(&output.stdout));
                return Ok(());
            }
            problems.push(String::from_utf8_lossy(&output.stderr).trim().to_owned());
        }
        if began.elapsed() > PRIMARY_WITHIN {
            bail!("no server takes the ledger: {}", problems.join("; "));
        }
        std::thread::sleep(PAUSE);
    }
}

/// `[archive]` of the topology as `backup` and `restore` take it: the URL, then options.
pub fn archive_words(topology: &Topology) -> Result<Vec<OsString>> {
    let archive = topology.archive.as_ref();
    let archive = archive.context("[archive]: the topology has none, so there is nothing to rebuild from")?;
    Ok(archive.command_line())
}

/// How a role reaches some of the servers.
fn url(topology: &Topology, secrets: &Path, role: &str, servers: &[&Host]) -> String {
    let server = |host: &&Host| at(host, topology.ports.postgres);
    let servers: Vec<String> = servers.iter().map(server).collect();
    let tls = match topology.tls.unwrap_or(TlsMode::Off) {
        TlsMode::Off => String::new(),
        TlsMode::Both | TlsMode::On => format!(
            "?sslmode=verify-full&sslrootcert={}",
            secrets.join("pki/authorities.pem").display()
        ),
    };
    format!("postgresql://{role}@{}/shanraq{tls}", servers.join(","))
}

fn durability(topology: &Topology) -> Vec<String> {
    let words = |words: &[&str]| words.iter().map(|word| (*word).to_owned()).collect();
    if topology.durability.mode == DurabilityMode::Local {
        return words(&["--durability", "local"]);
    }
    let servers = topology.hosts_with(Role::Postgres);
    let names: Vec<&str> = servers.map(|host| host.name.0.as_str()).collect();
    let (names, copies) = (names.join(","), topology.durability.copies.to_string());
    words(&[
        "--durability",
        "standbys",
        "--standbys",
        &names,
        "--flushed",
        &copies,
    ])
}

/// This program, for another of its commands.
pub fn ourselves() -> Result<Command> {
    let mut command = Command::new(std::env::current_exe().context("where this program is")?);
    command.stdin(Stdio::null());
    // What a shell has for clients; a cluster's own certificates are beside its topology.
    for name in [
        "SHANRAQ_AUTHORITIES",
        "SHANRAQ_CERTIFICATE",
        "SHANRAQ_CERTIFICATE_KEY",
    ] {
        command.env_remove(name);
    }
    Ok(command)
}

/// Runs a step, which says itself what it did or what is wrong.
pub fn succeed(command: &mut Command) -> Result<()> {
    let status = command.status()?;
    let step = command.get_args().take(2).map(|word| word.to_string_lossy());
    let step = step.collect::<Vec<_>>().join(" ");
    ensure!(status.success(), "`shanraq {step}` failed");
    Ok(())
}
