//! `shanraq cluster pooler-metrics`: runs the Prometheus exporter for PgBouncer.

use anyhow::Result;
use clap::Args;
use std::path::PathBuf;

/// Serve PgBouncer's metrics for Prometheus. Must run as PgBouncer's user.
#[derive(Debug, Args)]
pub struct PoolerMetricsArgs {
    /// Configuration file (TOML).
    #[arg(long)]
    config: PathBuf,
}

/// Runs until SIGTERM or SIGINT.
pub fn run(args: &PoolerMetricsArgs) -> Result<()> {
    monitor::pooler_exporter::run(&args.config)
}
