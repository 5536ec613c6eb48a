//! `shanraq cluster install`: sets this machine up as a cluster host and registers its services with systemd.

use anyhow::{Context, Result, ensure};
use clap::Args;
use rollout::preview;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::SystemTime;
use topology::{Host, HostBundle, HostName, ProcessKind, Role, Secrets, Topology, host};

/// Install the software that this machine needs as a cluster host. Anything already installed is kept.
#[derive(Debug, Args)]
pub struct InstallArgs {
    /// The topology file.
    #[arg(long, default_value = "cluster.toml")]
    topology: PathBuf,
    /// This machine's host name in the topology.
    #[arg(long, required_unless_present = "files")]
    host: Option<String>,
    /// This host's file from `shanraq cluster render --packed`, instead of --topology and --host.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["topology", "host"])]
    files: Option<PathBuf>,
    /// Also install the host's files (rendered with the secrets next to the topology), load the `[network]`
    /// firewall and start the services. Services wait for the other hosts, so hosts can be installed in any
    /// order.
    #[arg(long)]
    start: bool,
    /// Rejoin the cluster as a replacement for a host that lost its disk.
    #[arg(long, requires = "start", conflicts_with = "files")]
    replace: bool,
    /// Start only the services needed for a restore (etcd, HAProxy, Patroni). Run `shanraq cluster restore`
    /// next.
    #[arg(long, requires = "start", conflicts_with = "replace")]
    for_restore: bool,
    /// Print what would be installed, written and started, and change nothing.
    #[arg(long)]
    dry_run: bool,
}

/// The services that nodes and readers depend on.
const RESTORE_SERVICES: [ProcessKind; 3] = [ProcessKind::Etcd, ProcessKind::Haproxy, ProcessKind::Patroni];

/// Runs the command.
pub fn run(args: &InstallArgs) -> Result<()> {
    let packed = args.files.as_deref().map(HostBundle::read).transpose()?;
    let (mut topology, name) = match (&packed, &args.host) {
        (Some(packed), _) => packed.topology()?,
        (None, name) => (
            Topology::read(&args.topology)?,
            HostName(name.clone().unwrap_or_default()),
        ),
    };
    let secrets_directory = Secrets::directory_for(&args.topology);
    // Otherwise each host would generate different secrets.
    ensure!(
        !args.start || packed.is_some() || secrets_directory.join("superuser").exists(),
        "--start: {} has no secrets for this cluster; run `shanraq cluster render` once to generate them for all hosts",
        secrets_directory.display()
    );
    if args.dry_run {
        return preview_install(args, topology, &name, packed);
    }
    rollout::install_host(&topology, topology.host(&name)?, &mut |step| println!("{step}"))?;
    println!("{name}: all software required by its roles is installed");
    if !args.start {
        return Ok(());
    }
    let packed = match packed {
        Some(packed) => packed,
        None => {
            let (secrets, _) = Secrets::open_for(&mut topology, &secrets_directory, SystemTime::now())?;
            let host = topology.host(&name)?;
            HostBundle::create(&args.topology, &topology, host, &secrets, &secrets_directory)?
        }
    };
    let host = topology.host(&name)?;
    if host.has(Role::Postgres) {
        let programs = &topology.programs.postgres_directory;
        topology::postgres_version::require_same_as_data(programs, &host.directories.postgres())?;
    }
    packed.install(host)?;
    let stores = topology.archive.iter().chain(&topology.parquet);
    for file in stores.filter_map(|store| store.credentials_file.as_ref()) {
        // Nodes read this file to authenticate to the object store.
        host::set_owner(file, &host::lookup_user(topology.node_user().as_str())?)?;
    }
    // The firewall must be active before any service listens.
    if let Some(change) = rollout::install_firewall(&topology, host)? {
        println!("{change}");
    }
    let services = args.services(&topology, host);
    if args.replace {
        rollout::rejoin(&topology, &secrets_directory, host, || {
            start_services(&topology, host, &services)
        })?;
        println!("{name}: rejoined the cluster and is catching up");
        return Ok(());
    }
    start_services(&topology, host, &services)?;
    println!("{name}: services are starting and will wait for the other hosts");
    Ok(())
}

impl InstallArgs {
    fn services(&self, topology: &Topology, host: &Host) -> Vec<ProcessKind> {
        let mut services = topology.processes(host);
        services.retain(|kind| !self.for_restore || RESTORE_SERVICES.contains(kind));
        services
    }
}

fn preview_install(
    args: &InstallArgs,
    mut topology: Topology,
    name: &HostName,
    packed: Option<HostBundle>,
) -> Result<()> {
    let host = topology.host(name)?.clone();
    let software = rollout::missing_software(&topology, &host).into_iter();
    let mut lines: Vec<String> = software
        .map(|package| format!("{name}: {package} would be installed"))
        .collect();
    if args.start {
        let packed = match packed {
            Some(packed) => packed,
            None => {
                let directory = Secrets::directory_for(&args.topology);
                let secrets = preview::read_secrets(&mut topology, &directory)?;
                HostBundle::create(&args.topology, &topology, &host, &secrets, &directory)?
            }
        };
        lines.extend(preview::install(&host, packed.files())?);
        let services = args.services(&topology, &host).into_iter();
        lines.extend(services.map(|kind| format!("{name}/{kind} would start, unless it is running")));
    }
    super::cluster_apply::print_preview(&lines);
    Ok(())
}

/// Symlinks the rendered files into the system directories and starts the units.
fn start_services(topology: &Topology, host: &Host, kinds: &[ProcessKind]) -> Result<()> {
    let config_directory = &host.directories.config;
    ensure_symlink(
        &config_directory.join("tmpfiles/shanraq.conf"),
        "/etc/tmpfiles.d/shanraq.conf",
    )?;
    run_optional_tuning("systemd-tmpfiles", &["--create", "shanraq.conf"]);
    if config_directory.join("sysctl/shanraq.conf").exists() {
        const SYSCTL_FILE: &str = "/etc/sysctl.d/90-shanraq.conf";
        ensure_symlink(&config_directory.join("sysctl/shanraq.conf"), SYSCTL_FILE)?;
        run_optional_tuning("sysctl", &["--quiet", "--load", SYSCTL_FILE]);
    }
    if host.has(Role::Postgres) {
        let patronictl = topology.programs.patroni.with_file_name("patronictl");
        ensure_symlink(&patronictl, "/usr/local/bin/patronictl")?;
    }
    let unit_name = |kind: &ProcessKind| format!("shanraq-{kind}.service");
    let unit_names = kinds.iter().map(unit_name);
    // Patroni starts PostgreSQL, which has no unit.
    let unit_names = unit_names.filter(|name| config_directory.join("systemd").join(name).exists());
    let unit_names: Vec<String> = unit_names.collect();
    for name in &unit_names {
        let unit_file = config_directory.join("systemd").join(name);
        run_command("systemctl", &["enable", &unit_file.to_string_lossy()])?;
    }
    if unit_names.is_empty() {
        return Ok(());
    }
    let unit_names: Vec<&str> = unit_names.iter().map(String::as_str).collect();
    // Do not block, because etcd members wait for each other.
    run_command("systemctl", &[&["start", "--no-block"], &unit_names[..]].concat())
}

fn ensure_symlink(file: &Path, link_path: &str) -> Result<()> {
    if file == Path::new(link_path) || fs::read_link(link_path).is_ok_and(|target| target == file) {
        return Ok(());
    }
    let _ = fs::remove_file(link_path);
    std::os::unix::fs::symlink(file, link_path).with_context(|| format!("cannot link {link_path}"))
}

/// Applies optional tuning. If the kernel rejects a setting, the host may be slower but still works.
fn run_optional_tuning(program: &str, args: &[&str]) {
    if let Err(error) = run_command(program, args) {
        eprintln!("shanraq: {error:#}; continuing without this tuning");
    }
}

fn run_command(program: &str, args: &[&str]) -> Result<()> {
    let status = Command::new(program).args(args).status();
    let status = status.with_context(|| format!("cannot run {program}"))?;
    ensure!(status.success(), "`{program} {}` failed", args.join(" "));
    Ok(())
}
