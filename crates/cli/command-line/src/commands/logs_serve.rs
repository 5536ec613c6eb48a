//! `shanraq monitor logs serve`: runs a host's log reader.

use anyhow::Result;
use clap::Args;
use std::path::PathBuf;

/// Serve this host's logs and, on a monitoring host, the detail pages for alerts.
#[derive(Debug, Args)]
pub struct ServeArgs {
    /// Configuration file (TOML), as written by `shanraq cluster render`.
    #[arg(long)]
    config: PathBuf,
    /// Read the systemd journal in addition to log files.
    #[arg(long)]
    journal: bool,
}

/// Runs until SIGTERM or SIGINT.
pub fn run(args: &ServeArgs) -> Result<()> {
    monitor::log_service::run(&args.config, args.journal)
}
