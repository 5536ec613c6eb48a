//! `shanraq cluster restore`: arguments. The procedure is in `disaster_recovery::cluster_restore`.

use crate::commands::restore::parse_zoned_timestamp;
use anyhow::Result;
use clap::Args;
use disaster_recovery::cluster_restore::{self, ClusterRestoreOptions};
use std::path::PathBuf;

/// Restore the archived ledger into a cluster whose nodes have not started yet, optionally to a point in
/// time.
///
/// Waits for the PostgreSQL primary, creates the schemas, reapplies the runtime settings saved by `shanraq
/// cluster bundle`, and restores from the topology's `[archive]`. Run the command again to resume after an
/// interruption.
#[derive(Debug, Args)]
pub struct ClusterRestoreArgs {
    /// The topology file, with `secrets` next to it.
    #[arg(long, default_value = "cluster.toml")]
    topology: PathBuf,
    /// Restore to this point in time, such as 2026-01-31T14:03:07Z. Default: the end of the archive.
    #[arg(long, value_parser = parse_zoned_timestamp)]
    at: Option<jiff::Timestamp>,
    /// Restore up to and including the request that created this transfer.
    #[arg(long, conflicts_with = "at")]
    after_transfer: Option<String>,
    /// Restore up to and including this block.
    #[arg(long, conflicts_with_all = ["at", "after_transfer"])]
    height: Option<u64>,
    /// The ledger to restore, if the archive holds several.
    #[arg(long)]
    ledger: Option<String>,
    /// The timeline to restore, if the ledger has been restored before.
    #[arg(long)]
    timeline: Option<String>,
    /// Write everything booked after the restore target to this new file, for `shanraq transfer replay`.
    #[arg(long, value_name = "FILE")]
    discarded: Option<PathBuf>,
    #[command(flatten)]
    leave_out: backup::lost_history::LeaveOutArgs,
}

/// Runs the command.
pub fn run(args: &ClusterRestoreArgs) -> Result<()> {
    let options = ClusterRestoreOptions {
        topology: &args.topology,
        at: args.at,
        after_transfer: args.after_transfer.as_deref(),
        height: args.height,
        ledger: args.ledger.as_deref(),
        timeline: args.timeline.as_deref(),
        discarded: args.discarded.as_deref(),
        leave_out: &args.leave_out.leave_out,
    };
    cluster_restore::run(&options, &|output| print!("{output}"))
}
