//! `shanraq tools man`: generates manual pages from the help of every command.

use anyhow::{Context, Result};
use clap::{Args, Command};
use std::path::PathBuf;

/// Write a manual page for each command into a directory, such as ~/.local/share/man/man1.
#[derive(Debug, Args)]
pub struct ManArgs {
    /// Output directory. Created if missing.
    directory: PathBuf,
}

/// Writes `shanraq.1`, `shanraq-serve.1` and so on.
pub fn run(args: &ManArgs, command: Command) -> Result<()> {
    let directory = &args.directory;
    std::fs::create_dir_all(directory)
        .and_then(|()| clap_mangen::generate_to(command, directory))
        .with_context(|| format!("cannot write manual pages into {}", directory.display()))
}
