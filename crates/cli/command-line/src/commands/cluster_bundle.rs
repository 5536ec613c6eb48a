//! `shanraq cluster bundle`: collects the files needed to rebuild a cluster. `shanraq backup bundle` encrypts
//! them and stores them in the archive.

use crate::commands::cluster_config;
use crate::commands::etcd_connection::EtcdArgs;
use anyhow::{Context, Result};
use clap::Args;
use disaster_recovery::cluster_restore::{SETTINGS_FILE_NAME, archive_args, current_exe_command, run_step};
use std::fs;
use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

/// Upload an encrypted recovery bundle for rebuilding the cluster, and print its recovery key.
///
/// The bundle holds `cluster.toml`, `secrets/` and the settings in etcd. Store the key offline, or split it
/// into shares, one line per person. Anyone with the key and read access to the archive can decrypt the
/// ledger.
#[derive(Debug, Args)]
pub struct ClusterBundleArgs {
    #[command(flatten)]
    place: EtcdArgs,
    /// Number of shares to split the recovery key into, one per person.
    #[arg(long, default_value_t = 1)]
    shares: u8,
    /// Number of shares required to decrypt the bundle. Default: all.
    #[arg(long)]
    threshold: Option<u8>,
    /// The ledger to use, if the archive holds several.
    #[arg(long)]
    archived_ledger: Option<String>,
}

/// Runs the command.
pub fn run(args: &ClusterBundleArgs) -> Result<()> {
    let (topology, base_dir) = args.place.read_topology()?;
    let archive = archive_args(&topology)?;
    let secrets = base_dir.join("secrets");
    // Stage on the same disk, so that secrets never reach another one.
    let staging =
        tempfile::Builder::new()
            .prefix(".keep")
            .tempdir_in(match base_dir.as_os_str().is_empty() {
                true => Path::new("."),
                false => &base_dir,
            })?;
    let topology_file = base_dir.join("cluster.toml");
    let topology_file = args.place.topology_file().unwrap_or(&topology_file);
    let text = toml_file::read_to_string(topology_file)
        .with_context(|| format!("cannot read {}", topology_file.display()))?;
    let now = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs();
    fs::write(staging.path().join("cluster.toml"), with_generation(&text, now))?;
    if let Some(settings) = cluster_config::export_settings_toml(&args.place)? {
        fs::write(staging.path().join(SETTINGS_FILE_NAME), settings)?;
    }
    copy_directory(&secrets, &staging.path().join("secrets"))?;
    let mut command = current_exe_command()?;
    command.args(["backup", "bundle", "--to"]).args(archive);
    command.arg("--key-file").arg(secrets.join("ledger-keys"));
    command.arg("--include").arg(staging.path());
    command.args(["--shares", &args.shares.to_string()]);
    if let Some(threshold) = args.threshold {
        command.args(["--threshold", &threshold.to_string()]);
    }
    if let Some(ledger) = &args.archived_ledger {
        command.args(["--ledger", ledger]);
    }
    run_step(&mut command)
}

/// Sets the topology's `generation`, so that a cluster rebuilt from this bundle differs from every earlier
/// one.
fn with_generation(text: &str, generation: u64) -> String {
    let is_table = |line: &str| line.trim_start().starts_with('[');
    let first_table_line = text.lines().position(is_table).unwrap_or(usize::MAX);
    let is_generation_line = |line: &str| {
        line.split('=')
            .next()
            .is_some_and(|name| name.trim() == "generation")
    };
    let mut updated = format!("generation = {generation}\n");
    for (number, line) in text.lines().enumerate() {
        if number > first_table_line || !is_generation_line(line) {
            updated += line;
            updated.push('\n');
        }
    }
    updated
}

fn copy_directory(from: &Path, to: &Path) -> Result<()> {
    fs::create_dir(to)?;
    let entries = fs::read_dir(from).with_context(|| format!("cannot read {}", from.display()))?;
    for entry in entries {
        let entry = entry?;
        // An erasure could not destroy the keys in a bundle. The archive keeps a replaceable copy of them.
        if entry.file_name() == account_keys::DEFAULT_DIRECTORY {
            continue;
        }
        let to = to.join(entry.file_name());
        match entry.path().is_dir() {
            true => copy_directory(&entry.path(), &to)?,
            // `fs::copy` preserves the file mode.
            false => drop(
                fs::copy(entry.path(), to)
                    .with_context(|| format!("cannot read {}", entry.path().display()))?,
            ),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bundled_topology_always_gets_a_new_generation() {
        let text = "name = \"bank\"\n\n[[hosts]]\nname = \"h1\"\n";
        let first = with_generation(text, 5);
        assert_eq!(first, format!("generation = 5\n{text}"));
        assert_eq!(with_generation(&first, 6), format!("generation = 6\n{text}"));
    }
}
