//! `shanraq cluster`: argument parsing, progress and output. The work is done in the `topology`, `rollout`
//! and `local-cluster` crates.

use crate::commands::cluster_activate::{self, ActivateArgs};
use crate::commands::cluster_apply::{self, ApplyArgs, ClusterSelection};
use crate::commands::cluster_bundle::{self, ClusterBundleArgs};
use crate::commands::cluster_config::{self, ClusterConfigArgs};
use crate::commands::cluster_helm::{self, HelmArgs};
use crate::commands::cluster_install::{self, InstallArgs};
use crate::commands::cluster_location::{self, PlaceArgs};
use crate::commands::cluster_nodes::{self, NodesArgs};
use crate::commands::cluster_report::{self, ReportArgs};
use crate::commands::cluster_restore::{self, ClusterRestoreArgs};
use crate::commands::cluster_restore_etcd::{self, RestoreEtcdArgs};
use crate::commands::cluster_up::{self, ClusterDirArgs, LinkArgs, Progress, UpArgs};
use crate::commands::cluster_upgrade::{self, UpgradeArgs};
use crate::commands::doctor::spawn_version_check;
use crate::commands::pooler_metrics::{self, PoolerMetricsArgs};
use anyhow::{Result, ensure};
use clap::{Args, Subcommand};
use local_cluster::{ControlAction, ControlRequest, Impairment, LocalCluster, Target};
use rollout::FirewallState;
use std::path::{Path, PathBuf};
use std::time::SystemTime;
use topology::{Host, HostBundle, HostName, Machine, Secrets, TlsMode, Topology};

/// Deploy and operate a cluster, with its shards, regions and certificates.
#[derive(Debug, Args)]
pub struct ClusterArgs {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Render a topology's configuration: one directory per host.
    Render(RenderArgs),
    /// Print a topology's hosts as an Ansible inventory.
    Inventory {
        /// The topology file.
        #[arg(long, default_value = "cluster.toml")]
        topology: PathBuf,
    },
    Preflight(super::preflight::ClusterPreflightArgs),
    Install(InstallArgs),
    Bundle(ClusterBundleArgs),
    Restore(ClusterRestoreArgs),
    RestoreEtcd(RestoreEtcdArgs),
    /// Run a complete cluster on this machine. Installs missing dependencies, waits until healthy and keeps
    /// running.
    Up(UpArgs),
    /// Stop every process of the local cluster, identified by process id and start time. Data is kept.
    Down(ClusterDirArgs),
    /// Show cluster status. Exits with 2 if the cluster is not healthy.
    Status {
        #[command(flatten)]
        place: ClusterDirArgs,
        /// The `cluster.toml` of a cluster on dedicated hosts, with `secrets` next to it. Services are
        /// queried over the network; the `[network]` firewalls are checked over `ssh` as root.
        #[arg(long, conflicts_with = "dir")]
        topology: Option<PathBuf>,
        /// Print one JSON object.
        #[arg(long)]
        json: bool,
    },
    /// Gracefully stop a process or a whole host and leave it down. If only PostgreSQL is stopped, Patroni
    /// restarts it.
    Stop(TargetArgs),
    /// Start a stopped or killed process or host, or resume a frozen one.
    Start(TargetArgs),
    /// Send SIGKILL. The supervisor restarts a single process; a whole host stays down.
    Kill(TargetArgs),
    /// Suspend a process or host with SIGSTOP until `start`.
    Freeze(TargetArgs),
    /// Partition the network between two hosts or regions (netns only).
    Cut(CutArgs),
    /// Add packet loss or delay between two hosts (netns only).
    Impair(ImpairArgs),
    /// Remove all network partitions and impairments.
    Heal(ClusterDirArgs),
    /// Remove a host from the node and replica pools, or add it back. Existing connections continue.
    Drain {
        #[command(flatten)]
        place: ClusterDirArgs,
        /// Host name.
        host: String,
        /// Add the host back to the pools.
        #[arg(long)]
        undo: bool,
    },
    /// Switch over to another writer after finishing in-flight requests. Clients see a pause, and may have to reconnect and retry.
    Handover {
        #[command(flatten)]
        place: ClusterDirArgs,
        /// The `cluster.toml` of a cluster on dedicated hosts, with `secrets` next to it.
        #[arg(long, conflicts_with = "dir")]
        topology: Option<PathBuf>,
        /// The host that should become the writer. Default: the winner of the election on shard 0.
        host: Option<String>,
    },
    Config(ClusterConfigArgs),
    Nodes(NodesArgs),
    /// Show reports on recent writer changes. Exits with 2 if the newest report found a problem.
    Report(ReportArgs),
    /// Show how the hosts differ from the topology, and what would restart. Changes nothing. Exits with 2 if they
    /// differ.
    Diff(ClusterSelection),
    Apply(ApplyArgs),
    Upgrade(UpgradeArgs),
    /// Activate the latest rules version, once every node and projection supports it.
    Activate(ActivateArgs),
    Helm(HelmArgs),
    /// Export PgBouncer metrics. Runs on pooler hosts of a monitored cluster.
    #[command(hide = true)]
    PoolerMetrics(PoolerMetricsArgs),
    /// Install a pod's files before its services start.
    #[command(hide = true)]
    Place(PlaceArgs),
    /// Run only the supervisor. Used by `up --detach`.
    #[command(hide = true)]
    Supervise(ClusterDirArgs),
    /// Relay packets over an impaired link, in the sender's network namespace. Used by `impair`.
    #[command(hide = true)]
    Relay(RelayArgs),
    /// Relay the packets between the regions of a local cluster. Used by `up`.
    #[command(hide = true)]
    Wan(LinkArgs),
    Shard(super::shard::ShardArgs),
    Region(super::region::RegionArgs),
    Pki(super::pki::PkiArgs),
}

#[derive(Debug, Args)]
struct RenderArgs {
    /// The topology file.
    #[arg(long, default_value = "cluster.toml")]
    topology: PathBuf,
    /// Output directory. One subdirectory is created per host.
    #[arg(long)]
    out: PathBuf,
    /// Directory of passwords, one file each with mode 0600. Missing ones are generated. Default: `secrets`
    /// next to the topology.
    #[arg(long)]
    secrets: Option<PathBuf>,
    /// Render only this host. If a host has no memory_mb or disk_gb, this machine's values are used.
    #[arg(long)]
    host: Option<String>,
    /// Write one file per host, HOST.host, for `shanraq cluster install --files`.
    #[arg(long)]
    packed: bool,
}

#[derive(Debug, Args)]
struct TargetArgs {
    #[command(flatten)]
    place: ClusterDirArgs,
    /// HOST, REGION, HOST/PROCESS or REGION/PROCESS. The processes are etcd, global-etcd, patroni, postgres, postmaster, node, projection, maintenance, haproxy, pgbouncer,
    /// keepalived, dns, link-cap, prometheus, prometheus-history, alertmanager, node-exporter, postgres-exporter, pgbouncer-exporter, log-reader,
    /// probe, shipper, etcd-snapshots.
    target: String,
}

#[derive(Debug, Args)]
struct CutArgs {
    #[command(flatten)]
    place: ClusterDirArgs,
    /// The first host or region.
    from: String,
    /// The second host or region, or `all`.
    to: String,
    /// Drop only traffic from the first host to the second.
    #[arg(long)]
    one_way: bool,
    /// Drop only new TCP connections.
    #[arg(long)]
    new_only: bool,
}

#[derive(Debug, Args)]
struct ImpairArgs {
    #[command(flatten)]
    place: ClusterDirArgs,
    /// The first host.
    from: String,
    /// The second host, or `all`.
    to: String,
    /// Packet loss, such as `1%`.
    #[arg(long, value_parser = parse_percent_as_ppm, default_value = "0%")]
    loss: u32,
    /// Packet delay, such as `20ms`.
    #[arg(long, value_parser = parse_ms_as_us, default_value = "0ms")]
    delay: u32,
    /// Maximum deviation from the delay, such as `5ms`. Packets stay in order.
    #[arg(long, value_parser = parse_ms_as_us, default_value = "0ms")]
    jitter: u32,
    /// Impair only traffic from the first host to the second.
    #[arg(long)]
    one_way: bool,
}

#[derive(Debug, Args)]
struct RelayArgs {
    #[arg(long)]
    device: String,
    #[arg(long)]
    interface: String,
    #[arg(long)]
    to: std::net::Ipv4Addr,
    #[arg(long)]
    loss_ppm: u32,
    #[arg(long)]
    delay_us: u32,
    #[arg(long)]
    jitter_us: u32,
}

fn parse_percent_as_ppm(text: &str) -> Result<u32, String> {
    let percent = text
        .strip_suffix('%')
        .and_then(|number| number.trim().parse::<f64>().ok());
    let percent = percent.filter(|percent| (0.0..=100.0).contains(percent));
    let percent = percent.ok_or_else(|| format!("{text:?} is not a percentage such as 1%"))?;
    Ok((percent * 10_000.0).round() as u32)
}

fn parse_ms_as_us(text: &str) -> Result<u32, String> {
    let ms = text
        .strip_suffix("ms")
        .and_then(|number| number.trim().parse::<f64>().ok());
    let ms = ms.filter(|ms| (0.0..=60_000.0).contains(ms));
    let ms = ms.ok_or_else(|| format!("{text:?} is not a duration of up to one minute, such as 20ms"))?;
    Ok((ms * 1_000.0).round() as u32)
}

/// Runs the command. Returns false if the cluster is not healthy.
pub fn run(args: &ClusterArgs) -> Result<bool> {
    match &args.action {
        Action::Shard(args) => return super::shard::run(args),
        Action::Region(args) => return super::region::run(args),
        Action::Pki(args) => return super::pki::run(args),
        Action::Render(args) => render(args)?,
        Action::Preflight(args) => super::preflight::run_for_cluster(args)?,
        Action::Install(args) => cluster_install::run(args)?,
        Action::Bundle(args) => cluster_bundle::run(args)?,
        Action::Restore(args) => cluster_restore::run(args)?,
        Action::Up(args) => cluster_up::run(args)?,
        Action::Down(folder) => down(folder)?,
        Action::Status {
            topology: Some(topology),
            json,
            ..
        } => return remote_status(topology, *json),
        Action::Status { place, json, .. } => return local_status(place, *json),
        Action::Stop(target_args) => send_control_request(target_args, ControlAction::Stop)?,
        Action::Start(target_args) => send_control_request(target_args, ControlAction::Start)?,
        Action::Kill(target_args) => send_control_request(target_args, ControlAction::Kill)?,
        Action::Freeze(target_args) => send_control_request(target_args, ControlAction::Freeze)?,
        Action::Cut(args) => cut(args)?,
        Action::Impair(args) => impair(args)?,
        Action::Relay(args) => {
            let impairment = Impairment {
                loss_ppm: args.loss_ppm,
                delay_us: args.delay_us,
                jitter_us: args.jitter_us,
            };
            local_cluster::relay(&args.device, &args.interface, args.to, &impairment)?;
        }
        Action::Wan(link) => local_cluster::relay_between_regions(link.link())?,
        Action::Heal(folder) => {
            let cluster = LocalCluster::open(&folder.dir)?;
            local_cluster::heal(cluster.directory(), cluster.topology())?;
        }
        Action::Drain { place, host, undo } => {
            let cluster = LocalCluster::open(&place.dir)?;
            local_cluster::drain(cluster.topology(), &HostName(host.clone()), !undo)?;
        }
        Action::Handover {
            place,
            topology,
            host,
        } => {
            let (topology, secrets) = match topology {
                Some(file) => (Topology::read(file)?, Secrets::directory_for(file)),
                None => {
                    let cluster = LocalCluster::open(&place.dir)?;
                    (cluster.topology().clone(), cluster.secrets_dir())
                }
            };
            let to = host.clone().map(HostName);
            let shard = to
                .as_ref()
                .map_or(Ok(0), |name| topology.host(name).map(|host| host.shard))?;
            let handover = rollout::hand_over(&topology.shard(shard)?, &secrets, to.as_ref())?;
            let seconds = handover.duration.as_secs_f64();
            println!(
                "{} took over as writer from {} in {seconds:.2} s",
                handover.to, handover.from
            );
        }
        Action::Config(args) => return cluster_config::run(args),
        Action::Nodes(args) => cluster_nodes::run(args)?,
        Action::Report(args) => return cluster_report::run(args),
        Action::Inventory { topology } => {
            println!("{:#}", topology::ansible_inventory(&Topology::read(topology)?)?)
        }
        Action::Diff(cluster) => return cluster_apply::diff(cluster),
        Action::RestoreEtcd(args) => cluster_restore_etcd::run(args)?,
        Action::Apply(args) => cluster_apply::run(args)?,
        Action::Upgrade(args) => cluster_upgrade::run(args)?,
        Action::Activate(args) => cluster_activate::run(args)?,
        Action::Helm(args) => cluster_helm::run(args)?,
        Action::PoolerMetrics(args) => pooler_metrics::run(args)?,
        Action::Place(args) => cluster_location::run(args)?,
        Action::Supervise(folder) => cluster_up::supervise_until_stopped(&folder.dir)?,
    }
    Ok(true)
}

fn render(args: &RenderArgs) -> Result<()> {
    let mut topology = Topology::read(&args.topology)?;
    topology.require_no_pods()?;
    let selected_host = args.host.clone().map(HostName);
    if let Some(name) = &selected_host {
        topology.host(name)?;
    }
    let secrets_directory = args
        .secrets
        .clone()
        .unwrap_or_else(|| Secrets::directory_for(&args.topology));
    let (secrets, generated) = Secrets::open_for(&mut topology, &secrets_directory, SystemTime::now())?;
    if generated == ["pki"] {
        let ca_directory = secrets_directory.join("pki");
        eprintln!(
            "shanraq: created a new CA in {}; keep it, because every later render needs it",
            ca_directory.display()
        );
    } else if !generated.is_empty() {
        eprintln!(
            "shanraq: generated new secrets in {}: {}. Keep them: every later render needs them (--secrets). \
             They will not work with an existing cluster, which has its own",
            secrets_directory.display(),
            generated.join(", ")
        );
    }
    if topology.tls == Some(TlsMode::Off) && !topology.is_loopback() {
        eprintln!(
            "shanraq: nothing is encrypted, so anyone on the hosts' network can read all traffic. See \
             \"Move a cluster to TLS\" in docs/how-to/rotate-secrets.md"
        );
    }
    let mut files_by_host = Vec::new();
    let hosts = topology.machines();
    for host in hosts.filter(|host| selected_host.as_ref().is_none_or(|name| *name == host.name)) {
        if args.packed {
            HostBundle::create(&args.topology, &topology, host, &secrets, &secrets_directory)?
                .write(&args.out)?;
            println!("{}", args.out.join(format!("{}.host", host.name)).display());
            continue;
        }
        let machine = Machine::measure(&host.directories.data)?;
        let files = topology::render(&topology, host, machine, &secrets);
        println!(
            "{}: {} files for {}",
            host.name,
            files.len(),
            host.directories.config.display()
        );
        files_by_host.push((host.name.clone(), files));
    }
    topology::write_tree(&args.out, &files_by_host)?;
    Ok(())
}

fn down(folder: &ClusterDirArgs) -> Result<()> {
    let mut progress = Progress::new();
    progress.print_step("stopping the cluster");
    Ok(local_cluster::down(&folder.dir)?)
}

fn send_control_request(args: &TargetArgs, action: ControlAction) -> Result<()> {
    let target: Target = args.target.parse()?;
    let cluster = LocalCluster::open(&args.place.dir).ok();
    let region_hosts = cluster.iter().flat_map(|cluster| {
        let (topology, process) = (cluster.topology(), target.process);
        let has_process =
            move |host: &&Host| process.is_none_or(|kind| topology.processes(host).contains(&kind));
        topology.hosts_in(&target.host.0).filter(has_process)
    });
    let mut hosts: Vec<HostName> = region_hosts.map(|host| host.name.clone()).collect();
    hosts.extend(hosts.is_empty().then(|| target.host.clone()));
    // The requests are sent together, so that a region's hosts fail at the same moment.
    std::thread::scope(|scope| {
        let send = |host| {
            let target = Target { host, ..target };
            scope
                .spawn(move || local_cluster::send(&args.place.dir, &ControlRequest { verb: action, target }))
        };
        let threads: Vec<_> = hosts.into_iter().map(send).collect();
        threads
            .into_iter()
            .try_for_each(|thread| Ok(thread.join().expect("a request does not panic")?))
    })
}

fn impair(args: &ImpairArgs) -> Result<()> {
    let cluster = LocalCluster::open(&args.place.dir)?;
    let (from, peers) = link_ends(&cluster, &args.from, &args.to);
    let impairment = Impairment {
        loss_ppm: args.loss,
        delay_us: args.delay,
        jitter_us: args.jitter,
    };
    ensure!(
        impairment != Impairment::default(),
        "--loss, --delay or --jitter is required; use `heal` to remove impairments"
    );
    for to in &peers {
        local_cluster::impair(&cluster, &from, to, impairment)?;
        if !args.one_way {
            local_cluster::impair(&cluster, to, &from, impairment)?;
        }
    }
    Ok(())
}

/// Resolves the two ends of a link. `all` stands for every other host.
fn link_ends(cluster: &LocalCluster, from: &str, to: &str) -> (HostName, Vec<HostName>) {
    let from = HostName(from.to_owned());
    let peers = match to {
        "all" => {
            let names = cluster.topology().hosts.iter().map(|host| host.name.clone());
            names.filter(|name| *name != from).collect()
        }
        host => vec![HostName(host.to_owned())],
    };
    (from, peers)
}

fn cut(args: &CutArgs) -> Result<()> {
    let cluster = LocalCluster::open(&args.place.dir)?;
    let topology = cluster.topology();
    let hosts_of = |name: &str| match topology.region(name) {
        Ok(_) => topology.hosts_in(name).map(|host| host.name.clone()).collect(),
        Err(_) => vec![HostName(name.to_owned())],
    };
    let senders: Vec<HostName> = hosts_of(&args.from);
    let peers: Vec<HostName> = match args.to.as_str() {
        "all" => topology
            .hosts
            .iter()
            .map(|host| host.name.clone())
            .filter(|name| !senders.contains(name))
            .collect(),
        name => hosts_of(name),
    };
    for (from, to) in peers
        .iter()
        .flat_map(|to| senders.iter().map(move |from| (from, to)))
    {
        local_cluster::partition(
            cluster.directory(),
            topology,
            from,
            to,
            !args.one_way,
            args.new_only,
        )?;
    }
    Ok(())
}

/// Asks in the background, so that the command waits for a lost host only once.
fn spawn_problem_check(
    topology: Topology,
    secrets_dir: PathBuf,
) -> std::thread::JoinHandle<rollout::NodeFindings> {
    std::thread::spawn(move || rollout::NodeFindings::new(&rollout::node_problems(&topology, &secrets_dir)))
}

fn remote_status(topology_file: &Path, json: bool) -> Result<bool> {
    let topology = Topology::read(topology_file)?;
    let versions = spawn_version_check(topology.clone(), Secrets::directory_for(topology_file));
    let problems = spawn_problem_check(topology.clone(), Secrets::directory_for(topology_file));
    let mut status = rollout::observe_remote(&topology, &Secrets::directory_for(topology_file))?;
    rollout::check_firewalls(&topology, &mut status);
    let findings = problems.join().unwrap_or_default();
    status.problems.extend(findings.problems);
    status.healthy &= status.problems.is_empty();
    status.warnings.extend(findings.warnings);
    status.warnings.extend(versions.join().unwrap_or_default());
    if json {
        println!("{}", serde_json::to_string(&status)?);
        return Ok(status.healthy);
    }
    let host_or_none = |host: &Option<HostName>| host.as_ref().map_or("none".to_owned(), ToString::to_string);
    let health = if status.healthy { "healthy" } else { "not healthy" };
    let writer = host_or_none(&status.writer);
    let primary = match topology.postgres {
        Some(_) => "external".to_owned(),
        None => host_or_none(&status.primary),
    };
    println!("{}: {health}; writer {writer}, primary {primary}", status.name);
    for problem in &status.problems {
        println!("  ! {problem}");
    }
    for warning in &status.warnings {
        println!("  ? {warning}");
    }
    for host in &status.hosts {
        let serving = host.processes.iter().filter(|it| it.serves == Some(true));
        let firewall = (host.firewall == Some(FirewallState::Active)).then_some("firewall");
        let serving: Vec<&str> = serving.map(|it| it.process.as_str()).chain(firewall).collect();
        println!("{} {}: {}", host.name, host.address, serving.join(", "));
    }
    Ok(status.healthy)
}

fn local_status(folder: &ClusterDirArgs, json: bool) -> Result<bool> {
    let cluster = LocalCluster::open(&folder.dir)?;
    let versions = spawn_version_check(cluster.topology().clone(), cluster.secrets_dir());
    let problems = spawn_problem_check(cluster.topology().clone(), cluster.secrets_dir());
    let mut status = local_cluster::observe(&cluster)?;
    let findings = problems.join().unwrap_or_default();
    status.problems.extend(findings.problems);
    status.healthy &= status.problems.is_empty();
    let warnings = [findings.warnings, versions.join().unwrap_or_default()].concat();
    if json {
        let mut report = serde_json::to_value(&status)?;
        report["warnings"] = warnings.into();
        println!("{report}");
        return Ok(status.healthy);
    }
    let host_or_none = |host: &Option<HostName>| host.as_ref().map_or("none".to_owned(), ToString::to_string);
    let health = if status.healthy { "healthy" } else { "not healthy" };
    println!(
        "{}: {health}; writer {}{}, primary {}, etcd leader {}",
        status.name,
        host_or_none(&status.writer),
        status
            .epoch
            .map(|epoch| format!(" (epoch {epoch})"))
            .unwrap_or_default(),
        host_or_none(&status.primary),
        host_or_none(&status.etcd_leader)
    );
    for added in &status.added_shards {
        let (writer, primary) = (host_or_none(&added.writer), host_or_none(&added.primary));
        println!("shard {}: writer {writer}, primary {primary}", added.shard);
    }
    for problem in &status.problems {
        println!("  ! {problem}");
    }
    for warning in &warnings {
        println!("  ? {warning}");
    }
    if status.sentinel_rests {
        println!("  a sentinel acted in the last 30 seconds; a failover now would wait for Patroni's ttl");
    }
    if let (Some(virtual_ip), Some(holder)) = (cluster.topology().virtual_ip, &status.address_holder) {
        println!("virtual IP {} on {holder}", virtual_ip.address);
    }
    for host in &status.hosts {
        let free_gib = host.disk_free_bytes >> 30;
        let region = host
            .region
            .as_ref()
            .map(|region| format!(" in {region}"))
            .unwrap_or_default();
        println!("{} {}{region} ({free_gib} GiB free)", host.name, host.address);
        for process in &host.processes {
            let process_label = process
                .process_id
                .map(|id| format!("process {id}"))
                .unwrap_or_default();
            let state = format!("{:?}", process.state).to_lowercase();
            println!(
                "    {:<19}{state:<9}{process_label:<16}restarts {}",
                process.process.as_str(),
                process.restarts
            );
        }
        if let Some(node) = &host.node {
            let lag = node.lag_blocks.filter(|lag| *lag > 0);
            let lag = lag
                .map(|lag| format!(", {lag} blocks behind"))
                .unwrap_or_default();
            println!(
                "    {} at block {}, indexed to {}{lag}",
                node.role, node.height, node.indexed
            );
        }
        if let Some(projection) = host.projection.as_ref().filter(|it| it.active) {
            let height = projection.height.unwrap_or_default();
            let lag = projection.lag_blocks.filter(|lag| *lag > 0);
            let lag = lag
                .map(|lag| format!(", {lag} blocks behind"))
                .unwrap_or_default();
            println!("    projection at block {height}{lag}");
        }
        if let Some(server) = &host.postgres {
            let lag = server
                .lag_bytes
                .map(|lag| format!(", {lag} bytes behind"))
                .unwrap_or_default();
            let sync = if server.synchronous { ", synchronous" } else { "" };
            println!("    {} {}{sync}{lag}", server.role, server.state);
        }
    }
    Ok(status.healthy)
}
