//! `shanraq cluster apply`: argument parsing and output for a rolling configuration change. The work is done
//! in the `rollout` crate.

use anyhow::Result;
use clap::Args;
use local_cluster::{LocalCluster, SupervisedHosts};
use rollout::{HostManager, PodRollout, Systemd};
use std::path::{Path, PathBuf};
use std::time::Duration;
use topology::{Secrets, Topology};

/// Apply changes in `cluster.toml`, `secrets/` and its certificates to a running cluster without downtime.
///
/// Renders all files, copies them to each host, and reloads or restarts services one at a time, each once its
/// peers are healthy. Does nothing if nothing has changed. An interrupted change is resumed.
///
/// On Kubernetes, `kubectl` replaces pods one at a time. If the cluster is unhealthy afterwards, or requests
/// fail or slow down, all pods are rolled back to their previous images, files and passwords.
#[derive(Debug, Args)]
pub struct ApplyArgs {
    /// The directory of a local cluster started with `up`.
    #[arg(long, default_value = "/var/lib/shanraq/cluster")]
    dir: PathBuf,
    /// The `cluster.toml` of a cluster on dedicated hosts, instead of --dir. Connects to each host over `ssh`
    /// as root.
    #[arg(long, conflicts_with = "dir")]
    topology: Option<PathBuf>,
    #[command(flatten)]
    care: RolloutArgs,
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
    match &args.topology {
        Some(path) => {
            let secrets = Secrets::directory_for(path);
            apply(&Topology::read(path)?, &secrets, &Systemd, &args.care)
        }
        None => {
            let cluster = LocalCluster::open(&args.dir)?;
            let manager = SupervisedHosts(cluster.directory().to_owned());
            apply(cluster.topology(), &cluster.secrets_dir(), &manager, &args.care)
        }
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
