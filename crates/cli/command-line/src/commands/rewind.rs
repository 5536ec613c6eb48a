//! `shanraq rewind`: Patroni runs this instead of `pg_rewind`. This module handles arguments; the work is
//! done in the `sentinel` crate.

use anyhow::Result;
use clap::Args;
use postgres_failover::rewind::{RewindCancellation, rewind};
use std::ffi::OsString;
use std::path::PathBuf;

/// Rewind this host's PostgreSQL while preserving the WAL it must replay, which the new primary may no longer
/// have.
///
/// Runs `pg_rewind` and fails if it fails. SIGTERM or SIGINT stops it without an error if it has changed
/// nothing yet; otherwise it runs to completion. The preserved WAL is reported on standard error.
#[derive(Debug, Args)]
pub struct RewindArgs {
    /// Path to PostgreSQL's `pg_rewind`.
    #[arg(long)]
    pg_rewind: PathBuf,
    /// Arguments for `pg_rewind`, after `--`.
    #[arg(last = true)]
    arguments: Vec<OsString>,
}

/// Runs the command. Returns true if `pg_rewind` succeeded or was stopped before it changed anything.
pub fn run(args: &RewindArgs) -> Result<bool> {
    let runtime = server::build_runtime()?;
    let stop = RewindCancellation::default();
    // When Patroni (4.1) stops, it sends SIGTERM and then SIGKILL 10 s later. It treats any nonzero exit as a
    // failed rewind and removes the data directory. After exit code 0, it compares the timeline histories
    // again once it or the server has started.
    let stop_handle = stop.clone();
    runtime::signals::on_stop_signal(&runtime, move || stop_handle.request())?;
    let mut report = |message: &str| eprintln!("shanraq rewind: {message}");
    Ok(rewind(&args.pg_rewind, &args.arguments, &stop, &mut report)?)
}
