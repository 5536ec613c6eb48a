//! `shanraq cluster apply` and `diff`: argument parsing and output for a rolling configuration change. The work is done
//! in the `rollout` crate.

use anyhow::{Result, ensure};
use clap::Args;
use local_cluster::{LocalCluster, SupervisedHosts};
use rollout::{HostManager, PodRollout, Systemd, preview};
use std::path::{Path, PathBuf};
use std::time::Duration;
use topology::{Secrets, Topology};

/// Apply changes in `cluster.toml`, `secrets/` and its certificates to a running cluster.
///
/// Renders all files, copies them to each host, and reloads or restarts services one at a time, each once its
/// peers are healthy. Does nothing if nothing has changed. An interrupted change is resumed.
///
/// On Kubernetes, `kubectl` replaces pods one at a time. If the cluster is unhealthy afterwards, or requests
/// fail or slow down, all pods are rolled back to their previous images, files and passwords.
#[derive(Debug, Args)]
pub struct ApplyArgs {
    #[command(flatten)]
    cluster: ClusterSelection,
    #[command(flatten)]
    care: RolloutArgs,
    /// Print what would change and restart, and change nothing.
    #[arg(long)]
    dry_run: bool,
}

/// Selects a cluster whose hosts a command logs in to.
#[derive(Debug, Args)]
pub struct ClusterSelection {
    /// The directory of a local cluster started with `up`.
    #[arg(long, default_value = "/var/lib/shanraq/cluster")]
    dir: PathBuf,
    /// The `cluster.toml` of a cluster on dedicated hosts, instead of --dir. Connects to each host over `ssh`,
    /// as root or as a user with `sudo`.
    #[arg(long, conflicts_with = "dir")]
    topology: Option<PathBuf>,
}

impl ClusterSelection {
    /// The connection to the cluster's regions.
    pub fn open_regions(&self) -> Result<disaster_recovery::region::RegionControl> {
        disaster_recovery::region::RegionControl::open(
            &self.dir,
            self.topology.as_deref(),
            server::build_runtime()?,
            Box::new(crate::terminal::print_notice),
        )
    }

    /// The cluster's topology, its secrets directory, and the way to its hosts.
    pub fn open(&self) -> Result<(Topology, PathBuf, Box<dyn HostManager>)> {
        if let Some(file) = &self.topology {
            return Ok((
                Topology::read(file)?,
                Secrets::directory_for(file),
                Box::new(Systemd),
            ));
        }
        let cluster = LocalCluster::open(&self.dir)?;
        let manager = SupervisedHosts(cluster.directory().to_owned());
        Ok((
            cluster.topology().clone(),
            cluster.secrets_dir(),
            Box::new(manager),
        ))
    }

    /// The option that selects the same cluster in another command.
    pub fn as_option(&self) -> (&'static str, &PathBuf) {
        self.topology
            .as_ref()
            .map_or(("--dir", &self.dir), |file| ("--topology", file))
    }
}

/// Health checks during a rollout.
#[derive(Debug, Args)]
pub struct RolloutArgs {
    /// Seconds to observe requests before the rollout and after each replaced pod or upgraded host.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=3_600))]
    watch: u64,
    /// Seconds within which the cluster must be healthy again after a restart.
    #[arg(long, default_value_t = 120, value_parser = clap::value_parser!(u64).range(1..=3_600))]
    within_seconds: u64,
    /// The Kubernetes namespace of the pods. Default: the namespace of the current `kubectl` context.
    #[arg(long, requires = "topology")]
    namespace: Option<String>,
}

impl RolloutArgs {
    pub fn watch_duration(&self) -> Duration {
        Duration::from_secs(self.watch)
    }

    pub fn health_timeout(&self) -> Duration {
        Duration::from_secs(self.within_seconds)
    }

    pub fn for_pods<'a>(&'a self, topology: &'a Topology, secrets_dir: &'a Path) -> PodRollout<'a> {
        PodRollout {
            topology,
            secrets_dir,
            namespace: self.namespace.as_deref(),
            watch_duration: self.watch_duration(),
            health_timeout: self.health_timeout(),
        }
    }
}

/// Runs the command.
pub fn run(args: &ApplyArgs) -> Result<()> {
    let (topology, secrets, manager) = args.cluster.open()?;
    if !args.dry_run {
        return apply(&topology, &secrets, &*manager, &args.care);
    }
    require_no_pods(&topology)?;
    print_preview(&preview::apply(&topology, &secrets, &*manager)?);
    Ok(())
}

/// Runs `cluster diff`. Returns false if the hosts differ from the topology.
pub fn diff(cluster: &ClusterSelection) -> Result<bool> {
    let (topology, secrets, manager) = cluster.open()?;
    require_no_pods(&topology)?;
    let lines = preview::drift(&topology, &secrets, &*manager)?;
    print_preview(&lines);
    Ok(lines.is_empty())
}

pub fn require_no_pods(topology: &Topology) -> Result<()> {
    ensure!(
        topology.kubernetes.is_none(),
        "kubernetes: changes to pods cannot be previewed here; render the manifests and use `kubectl diff`"
    );
    Ok(())
}

pub fn print_preview(lines: &[String]) {
    match lines {
        [] => println!("nothing would change"),
        _ => println!("{}", lines.join("\n")),
    }
}

/// Applies the change and prints each step.
pub fn apply(
    topology: &Topology,
    secrets: &Path,
    manager: &dyn HostManager,
    rollout_args: &RolloutArgs,
) -> Result<()> {
    let mut print_step = |step: &str| println!("{step}");
    let pods = rollout_args.for_pods(topology, secrets);
    let is_changed = match topology.kubernetes {
        Some(_) => pods.run(&mut print_step)?,
        None => rollout::roll_out(topology, secrets, manager, &mut print_step)?,
    };
    println!("{}", if is_changed { "done" } else { "nothing has changed" });
    Ok(())
}
