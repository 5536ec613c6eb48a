//! `shanraq cluster up`: installs, starts and supervises a cluster on this machine. This module handles
//! arguments, progress and output; the work is done in the `local-cluster` crate.
//!
//! With `--detach`, the same code runs in a separate process, and this process tails its log until the
//! cluster is healthy.

use anyhow::{Context, Result, bail};
use clap::{Args, ValueEnum};
use cli_client::admin_client::AdminClient;
use connect::Tls;
use indicatif::{ProgressBar, ProgressStyle};
use local_cluster::{
    EDGES_MAX, HostMode, Layout, LocalCluster, RegionLayout, SHARDS_MAX, Status, SupervisedHosts, Supervisor,
};
use rollout::ClusterError;
use runtime::signals::on_stop_signal;
use server::build_runtime;
use std::fs::File;
use std::io::{BufRead as _, BufReader, Seek, Write as _};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Runtime;
use tokio::signal::unix::{SignalKind, signal};
use topology::{HostName, Link, TlsMode, host_port};

/// The first words of the healthy-cluster report, which ends with an empty line.
const HEALTHY_PREFIX: &str = "healthy after ";
/// Poll intervals before and after the cluster misses its startup deadline.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
const LATE_POLL_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Debug, Args)]
pub struct ClusterDirArgs {
    /// The cluster's directory. Must be accessible to the postgres user.
    #[arg(long, default_value = "/var/lib/shanraq/cluster")]
    pub dir: PathBuf,
}

#[derive(Debug, Args)]
pub struct UpArgs {
    #[command(flatten)]
    place: ClusterDirArgs,
    /// How the hosts are simulated. Default: the directory's existing mode, or loopback.
    #[arg(long)]
    hosts: Option<HostModeArg>,
    /// With 2, also run a partner region and a witness, in network namespaces joined by a slow link. A cluster
    /// that is running gains them, which can pause writes, and this command replaces its supervisor.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..=2))]
    regions: u8,
    /// With `--regions 2`: the number of read-only edge regions.
    #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(u8).range(0..=i64::from(EDGES_MAX)))]
    edges: u8,
    #[command(flatten)]
    link: LinkArgs,
    /// Add shards of three hosts each until there are this many. A cluster that is running gains them without a
    /// pause, and this command replaces its supervisor. Shards can never be removed.
    #[arg(long, value_parser = clap::value_parser!(u8).range(1..=i64::from(SHARDS_MAX)))]
    shards: Option<u8>,
    /// With `--shards`: give each shard a database in shard 0's PostgreSQL, instead of servers of its own. Regions imply this.
    #[arg(long, requires = "shards")]
    shared_postgres: bool,
    /// Encrypt all connections. Only for a cluster that has never run.
    #[arg(long)]
    tls: bool,
    /// Return once the cluster is healthy and leave it running.
    #[arg(long)]
    detach: bool,
    /// Stop the cluster when standard input closes. With a pipe, this ties it to the parent process, however
    /// that exits.
    #[arg(long, conflicts_with = "detach")]
    while_stdin: bool,
    /// Seconds after which to report that the cluster is not healthy yet. With `--detach` the command then
    /// fails, but startup continues.
    #[arg(long, default_value_t = 300)]
    within_seconds: u64,
}

/// The simulated link between regions.
#[derive(Debug, Args)]
pub struct LinkArgs {
    /// When the second region is added: the round-trip time between regions, in milliseconds.
    #[arg(long, default_value_t = Link::default().round_trip_ms)]
    round_trip_ms: u32,
    /// When the second region is added: the link's bandwidth in each direction, in Mbit/s.
    #[arg(long, default_value_t = Link::default().bandwidth_mbit)]
    bandwidth_mbit: u32,
}

impl LinkArgs {
    pub fn link(&self) -> Link {
        Link {
            round_trip_ms: self.round_trip_ms,
            bandwidth_mbit: self.bandwidth_mbit,
            ..Link::default()
        }
    }
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum HostModeArg {
    /// One loopback address per host.
    Loopback,
    /// One network namespace per host, which allows network partitions.
    Netns,
}

/// Runs the command.
pub fn run(args: &UpArgs) -> Result<()> {
    let started_at = Instant::now();
    let mode = args.hosts.map(|hosts| match hosts {
        HostModeArg::Loopback => HostMode::Loopback,
        HostModeArg::Netns => HostMode::Netns,
    });
    let program = std::env::current_exe().context("cannot locate this executable")?;
    let (edges, link) = (args.edges, args.link.link());
    let regions = match (args.regions, mode) {
        (1, _) if edges > 0 => bail!("--edges: needs --regions 2"),
        (1, _) => None,
        (_, Some(HostMode::Loopback)) => {
            bail!("--regions: needs network namespaces, so it conflicts with --hosts loopback")
        }
        _ => Some(RegionLayout { edges, link }),
    };
    let layout = Layout {
        mode,
        regions,
        shards: args.shards.unwrap_or(1),
        shares_postgres: args.shared_postgres,
    };
    let mut cluster = local_cluster::prepare_layout(&args.place.dir, layout, &program)?;
    if args.tls {
        cluster = cluster.with_tls()?;
    }
    let mut progress = Progress::new();
    rollout::install(cluster.topology(), &mut |step| {
        progress.print_step(&format!("setup: {step}"))
    })?;
    if cluster.topology().network.is_some() {
        progress.print_step("warning: [network] has no effect on a local cluster; no firewall is loaded");
    }
    let time_limit = Duration::from_secs(args.within_seconds);
    match args.detach {
        true => detach(&cluster, &program, progress, time_limit),
        false => supervise(&cluster, progress, started_at, time_limit, args.while_stdin),
    }
}

/// Makes this binary supervise a running cluster, in the background, unless it already does.
pub fn take_over_supervision(directory: &Path, time_limit: Duration) -> Result<()> {
    let cluster = LocalCluster::open(directory)?;
    let program = std::env::current_exe().context("cannot locate this executable")?;
    if !local_cluster::end_supervisor_of_other_build(cluster.directory())? {
        return Ok(());
    }
    let mut progress = Progress::new();
    progress.print_step("replacing the supervisor; the cluster keeps running until `shanraq cluster down`");
    detach(&cluster, &program, progress, time_limit)
}

/// The process that `up --detach` starts. The startup deadline is enforced by its parent.
pub fn supervise_until_stopped(directory: &Path) -> Result<()> {
    supervise(
        &LocalCluster::open(directory)?,
        Progress::new(),
        Instant::now(),
        Duration::MAX,
        false,
    )
}

/// Runs the supervisor until it is stopped, and prints the report once the cluster is healthy, however long
/// that takes.
fn supervise(
    cluster: &LocalCluster,
    mut progress: Progress,
    started_at: Instant,
    time_limit: Duration,
    stops_with_stdin: bool,
) -> Result<()> {
    let runtime = build_runtime()?;
    let stop = stop_flag(&runtime)?;
    if stops_with_stdin {
        stop_with_stdin(&stop);
    }
    let supervisor = Supervisor::new(cluster.clone())?;
    let mut has_grown = false;
    if supervisor.has_adopted_cluster() {
        progress.print_step("resuming supervision of the running processes");
        has_grown = cluster.add_new_hosts()?;
    } else {
        progress.print_step("starting the cluster");
        cluster.write_files()?;
        cluster.set_up_network()?;
    }
    let public_url = forward_localhost(&runtime, cluster, &mut progress);
    std::thread::scope(|scope| {
        let supervisor_thread = scope.spawn(|| supervisor.run(&stop));
        let is_stopping = || stop.load(Ordering::Acquire) || supervisor_thread.is_finished();
        if has_grown {
            let (hosts, secrets) = (
                SupervisedHosts(cluster.directory().to_owned()),
                cluster.secrets_dir(),
            );
            let applied = rollout::roll_out(cluster.topology(), &secrets, &hosts, &mut |step| {
                progress.print_step(step)
            });
            if let Err(error) = applied {
                progress.print_step(&format!(
                    "shanraq: {error}; continue with `shanraq cluster apply`"
                ));
            }
        }
        let is_healthy = wait_until_healthy(cluster, &mut progress, time_limit, is_stopping);
        drop(progress);
        if is_healthy {
            // A closed terminal must not stop the cluster.
            let _ = std::io::stdout().write_all(healthy_report(cluster, started_at, public_url).as_bytes());
        }
        Ok(supervisor_thread.join().expect("the supervisor does not panic")?)
    })
}

/// A spinner on a terminal, and lines on standard error without one.
pub struct Progress {
    bar: ProgressBar,
    /// The last line that was written, and when.
    last_line: (String, Instant),
}

impl Progress {
    pub fn new() -> Self {
        let style = ProgressStyle::with_template("{spinner} {elapsed} {wide_msg}");
        let bar = ProgressBar::new_spinner().with_style(style.expect("the template is valid"));
        bar.enable_steady_tick(Duration::from_millis(100));
        let last_line = (String::new(), Instant::now());
        Self { bar, last_line }
    }

    /// Prints a permanent line.
    pub fn print_step(&mut self, text: &str) {
        self.bar.set_message(text.to_owned());
        // A closed terminal must not stop the cluster.
        let _ = self.bar.suspend(|| writeln!(std::io::stderr(), "{text}"));
        self.last_line = (text.to_owned(), Instant::now());
    }

    /// Shows the current state. Without a terminal a change is written after 2 s, and an unchanged state
    /// after 30 s.
    fn show_state(&mut self, text: &str) {
        let pause_s = if text == self.last_line.0 { 30 } else { 2 };
        if !self.bar.is_hidden() {
            self.bar.set_message(text.to_owned());
        } else if self.last_line.1.elapsed().as_secs() >= pause_s {
            self.print_step(text);
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.bar.finish_and_clear();
    }
}

/// Returns a flag that SIGINT and SIGTERM set while the runtime lives. SIGHUP is ignored, so the supervisor
/// outlives the terminal.
fn stop_flag(runtime: &Runtime) -> Result<Arc<AtomicBool>> {
    let stop = Arc::new(AtomicBool::new(false));
    let flag = stop.clone();
    on_stop_signal(runtime, move || flag.store(true, Ordering::Release))?;
    let _runtime_guard = runtime.enter();
    // The handler stays installed after the stream is dropped.
    drop(signal(SignalKind::hangup())?);
    Ok(stop)
}

/// Sets the flag when standard input ends, or cannot be read.
fn stop_with_stdin(stop: &Arc<AtomicBool>) {
    let flag = stop.clone();
    std::thread::spawn(move || {
        let _ = std::io::copy(&mut std::io::stdin(), &mut std::io::sink());
        flag.store(true, Ordering::Release);
    });
}

/// If `public_url` uses `localhost`, listens there and forwards connections to a load balancer. Returns that
/// URL.
fn forward_localhost<'a>(
    runtime: &Runtime,
    cluster: &'a LocalCluster,
    progress: &mut Progress,
) -> Option<&'a str> {
    let address = local_cluster::localhost_address(cluster)?;
    let listener = runtime.block_on(TcpListener::bind(address)).inspect_err(|error| {
        progress.print_step(&format!(
            "warning: passkeys will not work: cannot listen on {address}, the address in public_url: {error}"
        ));
    });
    let listener = listener.ok()?;
    let balancers: Arc<[SocketAddr]> = local_cluster::api_addresses(cluster).into();
    runtime.spawn(async move {
        loop {
            let Ok((mut client, _)) = listener.accept().await else {
                tokio::time::sleep(POLL_INTERVAL).await;
                continue;
            };
            let balancers = balancers.clone();
            tokio::spawn(async move {
                let mut balancer = TcpStream::connect(&*balancers).await?;
                client.set_nodelay(true).and(balancer.set_nodelay(true))?;
                tokio::io::copy_bidirectional(&mut client, &mut balancer).await
            });
        }
    });
    cluster.topology().public_url.as_deref()
}

/// Starts the supervisor as a separate process and tails its log until the healthy-cluster report.
fn detach(
    cluster: &LocalCluster,
    program: &Path,
    mut progress: Progress,
    time_limit: Duration,
) -> Result<()> {
    let log_path = cluster.directory().join("run").join("supervisor.log");
    // A supervisor that still runs is writing to this log, so it is never truncated.
    let opened = File::options().create(true).append(true).open(&log_path);
    let log = opened.with_context(|| format!("cannot open {}", log_path.display()))?;
    let mut tailed_log = File::open(&log_path)?;
    if tailed_log.try_lock().is_err() {
        bail!(
            "another `shanraq cluster up --detach` is starting this cluster; its log is {}",
            log_path.display()
        );
    }
    tailed_log.seek(std::io::SeekFrom::End(0))?;
    let mut command = Command::new(program);
    command
        .args(["cluster", "supervise", "--dir"])
        .arg(cluster.directory())
        .stdin(Stdio::null())
        .stdout(log.try_clone()?)
        .stderr(log)
        .current_dir("/");
    // Use a separate process group, so that Ctrl-C in this terminal does not reach the supervisor.
    std::os::unix::process::CommandExt::process_group(&mut command, 0);
    let (mut child, started_at) = (command.spawn()?, Instant::now());
    let (mut log, mut line) = (BufReader::new(tailed_log), String::new());
    loop {
        let exit_status = child.try_wait()?;
        while log.read_line(&mut line)? > 0 && line.ends_with('\n') {
            if !line.starts_with(HEALTHY_PREFIX) {
                progress.print_step(std::mem::take(&mut line).trim_end());
            } else if line.ends_with("\n\n") {
                drop(progress);
                print!("{line}");
                return Ok(());
            }
        }
        if let Some(status) = exit_status {
            bail!(
                "the supervisor exited ({status}); see its log at {}",
                log_path.display()
            );
        }
        if started_at.elapsed() >= time_limit {
            let problems = local_cluster::observe(cluster)?.problems;
            let problems = match problems.is_empty() {
                true => progress.last_line.0.clone(),
                false => problems.join("; "),
            };
            let error = timeout_error(time_limit, problems);
            bail!(
                "{error}; startup continues in the background and logs to {}",
                log_path.display()
            );
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

fn timeout_error(time_limit: Duration, problems: String) -> ClusterError {
    let seconds = time_limit.as_secs();
    ClusterError::Timeout { seconds, problems }
}

/// Waits until the cluster is ready, and warns once if that takes longer than `time_limit`. Returns false if
/// it is stopped first.
fn wait_until_healthy(
    cluster: &LocalCluster,
    progress: &mut Progress,
    time_limit: Duration,
    is_stopping: impl Fn() -> bool,
) -> bool {
    let (started_at, mut is_late) = (Instant::now(), false);
    while !is_stopping() {
        let attempt_started_at = Instant::now();
        let Err(problems) = try_finish_startup(cluster, progress) else {
            return true;
        };
        if !is_late && started_at.elapsed() >= time_limit {
            is_late = true;
            let error = timeout_error(time_limit, format!("{problems:#}"));
            progress.print_step(&format!(
                "shanraq: {error}; startup continues, see `shanraq cluster status`"
            ));
        }
        // A slow attempt means a busy machine, where the services need the CPU more than this loop does.
        std::thread::sleep(match is_late {
            true => LATE_POLL_INTERVAL,
            false => attempt_started_at
                .elapsed()
                .clamp(POLL_INTERVAL, LATE_POLL_INTERVAL),
        });
    }
    false
}

/// Makes one attempt to finish startup. Any step may fail and be retried, because a busy machine may lose its
/// first primary.
fn try_finish_startup(cluster: &LocalCluster, progress: &mut Progress) -> Result<()> {
    let status = local_cluster::observe(cluster)?;
    if !status.added_shards.is_empty() && status.added_shards.iter().all(|it| it.writer.is_some()) {
        add_shards(cluster, &status).inspect_err(|error| progress.show_state(&format!("{error:#}")))?;
    }
    if !status.healthy {
        progress.show_state(&status_summary(&status));
        bail!(status.problems.join("; "));
    }
    let finished = finish_startup(cluster, &status, progress);
    finished.inspect_err(|error| progress.show_state(&format!("{error:#}")))
}

/// Adds the shards that the topology has and the ledger lacks.
fn add_shards(cluster: &LocalCluster, status: &Status) -> Result<()> {
    let (topology, secrets) = (cluster.topology(), cluster.secrets_dir());
    let writer = topology.host(status.writer.as_ref().context("shard 0 has no writer")?)?;
    let client = || {
        let tls = rollout::operator_credentials(&secrets, topology)?.map_or(Tls::Off, Tls::On);
        let client = AdminClient::for_address(host_port(writer, topology.ports.node).parse()?, tls);
        Ok(client.with_token(rollout::operator_token(&secrets)))
    };
    super::shard::grow_to(client, topology.shard_count() as u16)
}

fn finish_startup(cluster: &LocalCluster, status: &Status, progress: &mut Progress) -> Result<()> {
    rollout::enable_etcd_auth(cluster.topology(), &cluster.secrets_dir())?;
    let primaries = std::iter::once(&status.primary).chain(status.added_shards.iter().map(|it| &it.primary));
    for (shard, primary) in cluster.shards().iter().zip(primaries.flatten()) {
        if !shard.topology().borrows_postgres() {
            preallocate_wal(shard, primary, progress)?;
        }
    }
    local_cluster::unresponsive_page(cluster).map_or(Ok(()), |problem| bail!(problem))
}

fn preallocate_wal(cluster: &LocalCluster, primary: &HostName, progress: &mut Progress) -> Result<()> {
    let preallocated = local_cluster::preallocate_wal(cluster, primary, &mut |done, total| {
        progress.show_state(&format!("preallocating WAL segments: {done} of {total}"));
    })?;
    if let Some(preallocated) = preallocated {
        let counts = preallocated
            .segments
            .iter()
            .map(|(host, count)| format!("{host} {count}"));
        progress.print_step(&format!(
            "WAL segments: {}",
            counts.collect::<Vec<_>>().join(", ")
        ));
    }
    Ok(())
}

fn status_summary(status: &Status) -> String {
    let hosts = &status.hosts;
    let etcd_count = hosts
        .iter()
        .filter(|h| h.etcd.as_ref().is_some_and(|e| e.has_quorum))
        .count();
    let postgres = hosts.iter().filter_map(|h| h.postgres.as_ref());
    let postgres_count = postgres.filter(|p| p.streaming || p.is_running_primary()).count();
    let first_problem = status.problems.first().map_or("", String::as_str);
    let node_count = hosts.iter().filter(|h| h.node.is_some()).count();
    format!(
        "etcd {etcd_count} · PostgreSQL {postgres_count} · nodes {node_count} of {} · {first_problem}",
        hosts.len()
    )
}

fn healthy_report(cluster: &LocalCluster, started_at: Instant, public_url: Option<&str>) -> String {
    let (seconds, directory) = (started_at.elapsed().as_secs_f64(), cluster.directory().display());
    let mut lines = vec![format!("{HEALTHY_PREFIX}{seconds:.1} s; {directory}")];
    let login = public_url.map(|url| ("shared".to_owned(), "login", format!("{url}/login")));
    for (host, purpose, address) in local_cluster::addresses(cluster).into_iter().chain(login) {
        lines.push(format!("{host:<8} {purpose:<12} {address}"));
    }
    let key_file = cluster.secrets_dir().join("administrator");
    if key_file.exists() {
        lines.push(format!(
            "The first administrator's key is in {} (SHANRAQ_KEY_FILE).",
            key_file.display()
        ));
    }
    if cluster.topology().tls == Some(TlsMode::On) {
        let files = cluster.operator_files();
        let files = files.display();
        lines.push(format!(
            "Clients must trust {files}/authorities.pem (SHANRAQ_CA_FILE)."
        ));
        lines.push(
            "The alerts, Prometheus and metrics pages also need certificate.pem and key.pem from there."
                .to_owned(),
        );
    }
    lines.join("\n") + "\n\n"
}
