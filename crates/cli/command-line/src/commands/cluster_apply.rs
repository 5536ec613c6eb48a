//! `shanraq cluster apply` and `diff`: argument parsing and output for a rolling configuration change. The work is done
//! in the `rollout` crate.

use anyhow::Result;
use clap::Args;
use local_cluster::{LocalCluster, SupervisedHosts};
use rollout::{HostManager, Systemd, preview};
use std::path::{Path, PathBuf};
use topology::{Secrets, Topology};

/// Apply changes in `cluster.toml`, `secrets/` and its certificates to a running cluster.
///
/// Renders all files, copies them to each host, and reloads or restarts services one at a time, each once its
/// peers are healthy. Does nothing if nothing has changed. An interrupted change is resumed.
#[derive(Debug, Args)]
pub struct ApplyArgs {
    #[command(flatten)]
    cluster: ClusterSelection,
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

    /// The cluster's directory, if it is a local one.
    pub fn local_directory(&self) -> Option<&Path> {
        self.topology.is_none().then_some(self.dir.as_path())
    }

    /// The option that selects the same cluster in another command.
    pub fn as_option(&self) -> (&'static str, &PathBuf) {
        self.topology
            .as_ref()
            .map_or(("--dir", &self.dir), |file| ("--topology", file))
    }
}

/// Runs the command.
pub fn run(args: &ApplyArgs) -> Result<()> {
    let (topology, secrets, manager) = args.cluster.open()?;
    if args.dry_run {
        print_preview(&preview::apply(&topology, &secrets, &*manager)?);
        return Ok(());
    }
    let is_changed = rollout::roll_out(&topology, &secrets, &*manager, &mut |step| println!("{step}"))?;
    println!("{}", if is_changed { "done" } else { "nothing has changed" });
    Ok(())
}

/// Runs `cluster diff`. Returns false if the hosts differ from the topology.
pub fn diff(cluster: &ClusterSelection) -> Result<bool> {
    let (topology, secrets, manager) = cluster.open()?;
    let lines = preview::drift(&topology, &secrets, &*manager)?;
    print_preview(&lines);
    Ok(lines.is_empty())
}

pub fn print_preview(lines: &[String]) {
    match lines {
        [] => println!("nothing would change"),
        _ => println!("{}", lines.join("\n")),
    }
}
