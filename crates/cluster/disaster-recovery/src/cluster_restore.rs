//! Restores the ledger into a new cluster before its nodes start. This module only sequences the steps. Each is a
//! command of the current executable, which must be `shanraq`.

pub mod copy;
mod journals;

pub use journals::last_filled_shard;

use anyhow::{Context, Result, bail, ensure};
use std::ffi::OsString;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use topology::host::User;
use topology::{DurabilityMode, Host, Role, Secrets, TlsMode, Topology, host, host_port};

/// A primary with the cluster's roles is ready about 30 s after Patroni first starts, but other hosts may
/// start later.
const PRIMARY_TIMEOUT: Duration = Duration::from_secs(600);
/// How often the wait for a primary says what it is waiting for.
const REPORT_INTERVAL: Duration = Duration::from_secs(15);
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// The runtime settings that `shanraq cluster restore` reapplies.
pub const SETTINGS_FILE_NAME: &str = "settings.toml";

/// The cluster, and the options that are passed on to `shanraq backup restore`.
pub struct ClusterRestoreOptions<'a> {
    /// The topology file, with `secrets` next to it.
    pub topology: &'a Path,
    pub at: Option<jiff::Timestamp>,
    pub after_transfer: Option<&'a str>,
    pub height: Option<u64>,
    pub ledger: Option<&'a str>,
    pub timeline: Option<&'a str>,
    pub discarded: Option<&'a Path>,
    pub leave_out: &'a [String],
}

impl<'a> ClusterRestoreOptions<'a> {
    /// Restores everything that the archive holds.
    pub fn to_end(topology: &'a Path) -> Self {
        Self {
            topology,
            at: None,
            after_transfer: None,
            height: None,
            ledger: None,
            timeline: None,
            discarded: None,
            leave_out: &[],
        }
    }
}

/// Prepares every shard and restores the ledger. `progress` receives the output of each schema migration, and
/// the reasons for a long wait. The other steps inherit this process's output.
pub fn run(options: &ClusterRestoreOptions<'_>, progress: &dyn Fn(&str)) -> Result<()> {
    let whole = Topology::read(options.topology)?;
    // A new cluster's home is its first full region. The others copy it.
    let home = whole.full_regions().next().map(|region| whole.site(region));
    let topology = home.unwrap_or_else(|| whole.clone());
    let archive = archive_args(&topology)?;
    let secrets = Secrets::directory_for(options.topology);
    ensure!(
        secrets.join("ledger-keys").exists(),
        "{} has no secrets for this cluster, and newly generated ones cannot decrypt its ledger",
        secrets.display()
    );
    // The steps below would overwrite a live cluster's settings before its journal refused the restore.
    if let Some(host) = rollout::remote_status::find_writer(&whole, &secrets)? {
        bail!("{host} has a running writer; restore only into a new cluster whose nodes have not started");
    }
    let shards = topology.shards();
    shards
        .iter()
        .try_for_each(|shard| prepare_shard(options, shard, &secrets, progress))?;
    // Given all servers, the journal's client finds the primary itself.
    let writer_url = |shard: &Topology| {
        let site = shard.database_site();
        let servers: Vec<&Host> = site.hosts_with(Role::Postgres).collect();
        postgres_url(shard, &secrets, "shanraq_writer", &servers)
    };
    let mut restore_command = current_exe_command()?;
    restore_command
        .args(["backup", "restore", "--from"])
        .args(archive);
    restore_command.arg("--key-file").arg(secrets.join("ledger-keys"));
    restore_command.args(["--to", &writer_url(&shards[0]), "--separate-shards"]);
    // The nodes have the store, and this command reads it only for a replay list.
    restore_command.args(topology.privacy.is_some().then_some("--without-names"));
    for shard in &shards[1..] {
        restore_command.args([
            "--shard-to",
            &format!("{}={}", shard.own_shard(), writer_url(shard)),
        ]);
    }
    restore_command
        .arg("--to-password-file")
        .arg(secrets.join("writer"));
    restore_command.args(durability_args(&topology));
    let forwarded = [
        ("--at", options.at.map(|at| at.to_string())),
        ("--after-transfer", options.after_transfer.map(str::to_owned)),
        ("--height", options.height.map(|height| height.to_string())),
        ("--ledger", options.ledger.map(str::to_owned)),
        ("--timeline", options.timeline.map(str::to_owned)),
        (
            "--discarded",
            options.discarded.map(|file| file.display().to_string()),
        ),
    ];
    restore_command.args(options.leave_out.iter().map(|name| format!("--leave-out={name}")));
    for (option, value) in forwarded {
        restore_command.args(value.into_iter().flat_map(|value| [option.to_owned(), value]));
    }
    run_step(&mut restore_command)?;
    chown_archive_for_nodes(&topology)?;
    Ok(())
}

/// Creates a shard's schemas and reapplies the saved settings.
fn prepare_shard(
    options: &ClusterRestoreOptions<'_>,
    shard: &Topology,
    secrets: &Path,
    progress: &dyn Fn(&str),
) -> Result<()> {
    let site = shard.database_site();
    let postgres_hosts = site.hosts_with(Role::Postgres);
    let mut owner_urls: Vec<String> = postgres_hosts
        .map(|host| postgres_url(shard, secrets, "shanraq_owner", &[host]))
        .collect();
    owner_urls.extend(
        shard
            .postgres
            .is_some()
            .then(|| postgres_url(shard, secrets, "shanraq_owner", &[])),
    );
    let migrate_command = |schema: &str, owner_url: &str| -> Result<Command> {
        let mut command = current_exe_command()?;
        command.args(["node", schema, "migrate", "--url", owner_url, "--password-file"]);
        command.arg(secrets.join("owner"));
        Ok(command)
    };
    migrate_on_primary(&owner_urls, progress, |owner| migrate_command("journal", owner))?;
    if shard.holds_projection_tables() {
        migrate_on_primary(&owner_urls, progress, |owner| {
            migrate_command("projection", owner)
        })?;
    }
    // A new primary has no standby that acknowledges commits yet. If none comes, the restore reports that.
    rollout::remote_status::wait_for_standbys(&site, secrets, std::time::Duration::from_secs(60))?;
    // Settings go first because reapplying them is harmless, whereas the ledger can be restored only once.
    let settings_file = options
        .topology
        .parent()
        .unwrap_or(Path::new(""))
        .join(SETTINGS_FILE_NAME);
    if settings_file.exists() {
        let mut set_command = current_exe_command()?;
        set_command.args(["cluster", "config", "set", "--reason", "the cluster was rebuilt"]);
        set_command.args(["--shard", &shard.own_shard().to_string(), "--file"]);
        run_step(
            set_command
                .arg(settings_file)
                .arg("--topology")
                .arg(options.topology),
        )?;
    }
    Ok(())
}

/// In a file archive, root created the new timeline's directories, but the nodes continue it as another user.
fn chown_archive_for_nodes(topology: &Topology) -> Result<()> {
    let url = topology.archive.as_ref().map(|archive| archive.url.as_str());
    let Some(directory) = url.and_then(|url| url.strip_prefix("file://")) else {
        return Ok(());
    };
    if !host::is_root() {
        return Ok(());
    }
    let user = host::lookup_user(topology.node_user().as_str())?;
    chown_directories(Path::new(directory), &user)
}

fn chown_directories(parent: &Path, user: &User) -> Result<()> {
    for entry in std::fs::read_dir(parent)? {
        let path = entry?.path();
        if path.is_dir() {
            host::set_owner(&path, user)?;
            chown_directories(&path, user)?;
        }
    }
    Ok(())
}

/// Retries the migration on every server until one accepts it. The roles that it needs are created just after
/// the primary starts.
fn migrate_on_primary(
    server_urls: &[String],
    progress: &dyn Fn(&str),
    migrate_command: impl Fn(&str) -> Result<Command>,
) -> Result<()> {
    let started_at = Instant::now();
    let mut reported_at = started_at;
    loop {
        let mut problems = Vec::new();
        for server in server_urls {
            let output = migrate_command(server)?.output()?;
            if output.status.success() {
                progress(&String::from_utf8_lossy(&output.stdout));
                return Ok(());
            }
            problems.push(String::from_utf8_lossy(&output.stderr).trim().to_owned());
        }
        if started_at.elapsed() > PRIMARY_TIMEOUT {
            bail!(
                "no PostgreSQL server accepted the schema migration: {}",
                problems.join("; ")
            );
        }
        if reported_at.elapsed() > REPORT_INTERVAL {
            reported_at = Instant::now();
            progress(&format!(
                "waiting for a primary that admits this host: {}\n",
                problems.join("; ")
            ));
        }
        std::thread::sleep(RETRY_DELAY);
    }
}

/// Converts the topology's `[archive]` to arguments for `backup` and `restore`: the URL, then options.
pub fn archive_args(topology: &Topology) -> Result<Vec<OsString>> {
    let archive = topology.archive.as_ref();
    let archive =
        archive.context("[archive]: the topology has no archive, so there is nothing to rebuild from")?;
    Ok(archive.command_line_args())
}

/// Builds the connection URL for a role and a set of servers.
fn postgres_url(topology: &Topology, secrets: &Path, role: &str, servers: &[&Host]) -> String {
    if let Some(external) = topology.external_postgres() {
        return external.url(role, topology.own_shard(), secrets);
    }
    let server = |host: &&Host| host_port(host, topology.ports.postgres);
    let servers: Vec<String> = servers.iter().map(server).collect();
    let tls_query = match topology.tls.unwrap_or(TlsMode::Off) {
        TlsMode::Off => String::new(),
        TlsMode::Both | TlsMode::On => format!(
            "?sslmode=verify-full&sslrootcert={}",
            secrets.join("pki/authorities.pem").display()
        ),
    };
    format!(
        "postgresql://{role}@{}/{}{tls_query}",
        servers.join(","),
        topology.database_name()
    )
}

fn durability_args(topology: &Topology) -> Vec<String> {
    if let Some(external) = topology.external_postgres() {
        return external.durability_args();
    }
    let to_strings = |to_strings: &[&str]| to_strings.iter().map(|word| (*word).to_owned()).collect();
    if topology.durability.mode == DurabilityMode::Local {
        return to_strings(&["--durability", "local"]);
    }
    let servers = topology.hosts_with(Role::Postgres);
    let names: Vec<&str> = servers.map(|host| host.name.0.as_str()).collect();
    let (names, copies) = (names.join(","), topology.durability.copies.to_string());
    to_strings(&[
        "--durability",
        "standbys",
        "--standbys",
        &names,
        "--flushed",
        &copies,
    ])
}

/// Returns a `Command` that runs this binary.
pub fn current_exe_command() -> Result<Command> {
    let mut command = Command::new(std::env::current_exe().context("cannot locate this executable")?);
    command.stdin(Stdio::null());
    // These variables configure clients. The cluster's own certificates are next to its topology.
    for name in [
        "SHANRAQ_CA_FILE",
        "SHANRAQ_CERTIFICATE",
        "SHANRAQ_CERTIFICATE_KEY",
    ] {
        command.env_remove(name);
    }
    Ok(command)
}

/// Runs one step. The child process prints its own output and errors.
pub fn run_step(command: &mut Command) -> Result<()> {
    let status = command.status()?;
    let step = command.get_args().map(|word| word.to_string_lossy());
    let step = step
        .take_while(|word| !word.starts_with('-'))
        .collect::<Vec<_>>()
        .join(" ");
    ensure!(status.success(), "`shanraq {step}` failed");
    Ok(())
}
