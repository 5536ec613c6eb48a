//! `shanraq monitor probe`: runs the synthetic monitoring client.

use anyhow::Result;
use clap::Args;
use std::path::PathBuf;

/// Continuously write to and read from a ledger, and serve the results as Prometheus metrics.
#[derive(Debug, Args)]
pub struct ProbeArgs {
    /// Configuration file (TOML).
    #[arg(long)]
    config: PathBuf,
}

/// Runs until SIGTERM or SIGINT.
pub fn run(args: &ProbeArgs) -> Result<()> {
    monitor::probe_service::run(&args.config)
}
