//! `shanraq cluster place`: installs a pod's files before its services start.

use anyhow::{Context, Result, ensure};
use clap::Args;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use topology::{PodFiles, RenderedFile};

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
    let program = std::env::current_exe().context("cannot locate this executable")?;
    require_accepted_commands(&files.files, &program)?;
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

/// Kubernetes can start a pod with a new image before it sees that release's files. It repeats this container until then,
/// whereas installed files would stay, and their services would never start.
fn require_accepted_commands(files: &[RenderedFile], program: &Path) -> Result<()> {
    for file in files.iter().filter(|file| file.path.starts_with("start")) {
        let words: Vec<String> = serde_json::from_str(&file.text)
            .with_context(|| format!("{} is damaged", file.path.display()))?;
        let Some(index) = words.iter().position(|word| Path::new(word) == program) else {
            continue;
        };
        let output = Command::new(program)
            .args(&words[index + 1..])
            .arg("--help")
            .output()?;
        ensure!(
            output.status.success(),
            "this image does not accept the command line in {}; waiting for the files of its release, which the setup job stores",
            file.path.display()
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_command_line_that_this_binary_rejects_stops_a_pod() {
        let is_accepted = |command: &str, program: &str| {
            let file = RenderedFile {
                path: "start/maintenance".into(),
                owner: topology::FileOwner::Root,
                mode: 0o644,
                text: format!(r#"["/usr/bin/env", "A=b", "{command}", "maintain"]"#),
            };
            require_accepted_commands(&[file], Path::new(program)).is_ok()
        };
        assert!(is_accepted("/bin/true", "/bin/true"));
        assert!(!is_accepted("/bin/false", "/bin/false"));
        assert!(is_accepted("/usr/sbin/haproxy", "/bin/false"));
    }
}
