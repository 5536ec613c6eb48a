//! `shanraq cluster restore-etcd`: argument parsing and output. The work is done in the `rollout` crate.

use crate::commands::cluster_apply::ClusterSelection;
use anyhow::{Context, Result, ensure};
use clap::Args;
use std::path::PathBuf;

/// Restore etcd from a snapshot. The ledger is unavailable meanwhile, and loses no acknowledged transfer.
///
/// Stops the nodes, Patroni and etcd on every host, replaces etcd's data, and lets PostgreSQL elect a primary among all
/// servers. Every host must be reachable. Run it again after an interruption.
#[derive(Debug, Args)]
pub struct RestoreEtcdArgs {
    /// The snapshot file.
    snapshot: PathBuf,
    #[command(flatten)]
    cluster: ClusterSelection,
    /// The region whose etcd to restore. Required in a cluster with regions.
    #[arg(long)]
    region: Option<String>,
    /// Do not ask for confirmation.
    #[arg(long)]
    yes: bool,
}

/// Runs the command.
pub fn run(args: &RestoreEtcdArgs) -> Result<()> {
    let (topology, secrets, manager) = args.cluster.open()?;
    ensure!(
        topology.kubernetes.is_none(),
        "kubernetes: only the etcd of dedicated hosts can be restored from a snapshot"
    );
    let site = if let Some(name) = &args.region {
        topology.site(topology.region(name)?)
    } else {
        ensure!(
            !topology.has_regions(),
            "--region: name the region whose etcd to restore"
        );
        topology
    };
    let snapshot =
        std::fs::read(&args.snapshot).with_context(|| format!("cannot read {}", args.snapshot.display()))?;
    crate::terminal::confirm(args.yes, "This stops the ledger and replaces all data in etcd.")?;
    rollout::restore_etcd(&site, &secrets, &*manager, &snapshot, &mut |step| {
        println!("{step}")
    })?;
    println!("done; run `shanraq cluster apply`, and repeat later changes of runtime settings");
    Ok(())
}
