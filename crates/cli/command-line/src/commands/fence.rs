//! `shanraq fence`: Patroni's `pre_promote` hook. This module handles arguments and the exit code; the work
//! is done in the `sentinel` crate.

use anyhow::{Context, Result};
use clap::Args;
use postgres_failover::fence::{FenceOptions, run as run_fence};
use std::path::PathBuf;

/// Delay promotion of this host's PostgreSQL until no acknowledged write can be lost (Patroni's `pre_promote`
/// hook).
///
/// Exits with 0 if the promotion may proceed and with 1 if it must not. Progress is printed to standard
/// error.
#[derive(Debug, Args)]
pub struct FenceArgs {
    /// The fence's configuration, `fence.toml`.
    #[arg(long, default_value = "/etc/shanraq/fence.toml")]
    config: PathBuf,
}

/// Runs the command.
pub fn run(args: &FenceArgs) -> Result<()> {
    let options = FenceOptions::read(&args.config)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.context("cannot start an event loop")?;
    let mut report_waiting = |reason: &str| eprintln!("shanraq fence: waiting: {reason}");
    let outcome = runtime.block_on(run_fence(&options, &mut report_waiting))?;
    let redirected_standbys: Vec<_> = outcome.repointed.iter().map(ToString::to_string).collect();
    let redirected_note = match redirected_standbys.is_empty() {
        true => String::new(),
        false => format!("; redirected to this server: {}", redirected_standbys.join(", ")),
    };
    eprintln!(
        "shanraq fence: {} may be promoted, after {} ms{redirected_note}",
        options.name,
        outcome.duration.as_millis()
    );
    Ok(())
}
