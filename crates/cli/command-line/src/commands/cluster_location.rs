//! `shanraq cluster place`: installs a pod's files before its services start.

use anyhow::{Context, Result};
use clap::Args;
use std::fs;
use std::path::PathBuf;
use topology::PodFiles;

/// Install a pod's files where its services expect them, readable only by their owner.
#[derive(Debug, Args)]
pub struct PlaceArgs {
    /// The directory that holds one file per pod.
    from: PathBuf,
    /// The pod's name.
    #[arg(long, env = "POD_NAME")]
    pod: String,
    /// Write the digest of the installed files here.
    #[arg(long)]
    digest_file: Option<PathBuf>,
}

/// Runs the command.
pub fn run(args: &PlaceArgs) -> Result<()> {
    let path = args.from.join(&args.pod);
    let text = fs::read(&path).with_context(|| format!("cannot read {}", path.display()))?;
    let mut files: PodFiles =
        serde_json::from_slice(&text).with_context(|| format!("{} is damaged", path.display()))?;
    files.read_shared_files(&args.from)?;
    files.check_image()?;
    files.install()?;
    if let Some(file) = &args.digest_file {
        fs::write(file, PodFiles::digest(&text))
            .with_context(|| format!("cannot write {}", file.display()))?;
    }
    println!(
        "{}: {} files for {}",
        args.pod,
        files.files.len(),
        files.config.display()
    );
    Ok(())
}
