//! `shanraq node config check`: validates a configuration file.

use anyhow::{Context, Result, ensure};
use clap::{Args, Subcommand};
use server::config::Config;
use std::path::{Path, PathBuf};

/// Work with configuration files.
#[derive(Debug, Args)]
pub struct ConfigArgs {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Validate a configuration file. If it is invalid, names the offending key and exits with 1.
    Check {
        /// The configuration file.
        file: PathBuf,
    },
}

/// Runs the command.
pub fn run(args: &ConfigArgs) -> Result<()> {
    let Action::Check { file } = &args.action;
    let config = Config::read(file)?;
    check_archives(&config)?;
    let on_or_off = |is_on: bool| if is_on { "on" } else { "off" };
    let journal = match &config.journal.postgres {
        Some(postgres) => format!("PostgreSQL at {}", postgres.hosts.join(", ")),
        None => "in the data directory".to_owned(),
    };
    println!("{} is valid:", file.display());
    println!("  listen     {}", config.server.listen);
    println!("  TLS        {}", on_or_off(config.loaded_tls.serves_tls()));
    println!("  directory  {}", config.node.directory.display());
    println!("  journal    {journal}");
    println!("  cluster    {}", on_or_off(config.cluster.is_some()));
    println!("  archive    {}", on_or_off(config.archive.is_some()));
    Ok(())
}

/// A node starts despite these mistakes, because a disk may be mounted later. No store is contacted.
fn check_archives(config: &Config) -> Result<()> {
    let resolved = |path: &Path| path.canonicalize().or_else(|_| std::path::absolute(path));
    for location in config.archive.iter().flat_map(|it| it.locations()) {
        if let Some(directory) = location.url.strip_prefix("file://").map(Path::new) {
            ensure!(
                !resolved(directory)?.starts_with(resolved(&config.node.directory)?),
                "archive.url: {} is inside the data directory, and would be lost with it",
                directory.display()
            );
            ensure!(
                directory.is_dir(),
                "archive.url: there is no directory {}",
                directory.display()
            );
        }
        if let Some(file) = &location.credentials_file {
            std::fs::File::open(file)
                .with_context(|| format!("archive.credentials_file: cannot read {}", file.display()))?;
        }
    }
    Ok(())
}
