//! What the end-to-end cluster tests share: the binaries under test and the observation periods.

use anyhow::{Result, ensure};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use tooling::binary;
use tooling::process::{format_command, run};

/// The number of writing clients.
pub const WRITE_CLIENTS: u16 = 4;
/// The number of reading clients. Each reads five times a second.
pub const READ_CLIENTS: u16 = 150;
/// The observation period after an operation that is complete when its command exits.
pub const SETTLE_PERIOD: Duration = Duration::from_secs(5);
/// The observation period after a failure that the cluster must recover from.
pub const RECOVERY_PERIOD: Duration = Duration::from_secs(15);
/// The wait after a primary's outage. Sentinels act at most once in 30 s, and an etcd leader change restarts
/// that timer.
pub const SENTINEL_COOLDOWN: Duration = Duration::from_secs(25);

/// Options common to the end-to-end tests.
#[derive(clap::Args)]
#[group(id = "trial")]
pub struct Options {
    /// Use `shanraq` and `checks` from this directory instead of building them.
    #[arg(long, value_name = "FOLDER")]
    programs: Option<PathBuf>,
    /// Leave everything running after the test until Enter is pressed.
    #[arg(long)]
    stay: bool,
}

/// The binary under test, and the one that runs the clients.
pub struct TestBinaries {
    pub shanraq: PathBuf,
    pub checks: PathBuf,
}

impl Options {
    /// Copies the binaries into `folder`, so that a concurrent build cannot replace them.
    pub fn copy_binaries(&self, folder: &Path) -> Result<TestBinaries> {
        ensure!(
            self.programs.is_none() || binary::supplied().is_none(),
            "give either --programs or --binary"
        );
        fs::create_dir_all(folder)?;
        let copy = |name: &str, build: fn() -> Result<PathBuf>| -> Result<PathBuf> {
            let built = match &self.programs {
                Some(built) => built.join(name),
                None => build()?,
            };
            let destination = folder.join(name);
            // Stripping the debug information shrinks a binary to a tenth of its size.
            run(Command::new("strip").arg("-o").arg(&destination).arg(built))?;
            Ok(destination)
        };
        Ok(TestBinaries {
            shanraq: copy("shanraq", binary::candidate)?,
            checks: copy("checks", || binary::build_debug("checks"))?,
        })
    }

    /// With `--stay`, prints the command for inspecting the cluster and waits for Enter.
    pub fn pause_if_requested<T>(&self, result: &Result<T>, inspect_command: &Command) -> Result<()> {
        if !self.stay {
            return Ok(());
        }
        if let Err(error) = result {
            println!("the test failed: {error:#}");
        }
        println!(
            "{}\nPress Enter to stop the cluster",
            format_command(inspect_command)
        );
        std::io::stdin().read_line(&mut String::new())?;
        Ok(())
    }
}

/// Whether the writer and the primary share a host according to `cluster status`. Losing that host would
/// measure neither role in isolation.
pub fn writer_shares_host_with_primary(status: &serde_json::Value) -> bool {
    status["writer"] == status["primary"]
}

/// Recreates `folder` as an empty directory, removing anything left by an earlier run.
pub fn recreate_directory(folder: &Path) -> Result<()> {
    if folder.exists() {
        fs::remove_dir_all(folder)?;
    }
    Ok(fs::create_dir_all(folder)?)
}
