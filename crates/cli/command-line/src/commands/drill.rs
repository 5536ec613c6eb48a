//! `shanraq node drill`: tests a restore while the ledger keeps running.

use crate::output;
use anyhow::{Context, Result, bail};
use backup::drill::{DrillHistory, DrillRecord, run as run_drill};
use clap::{Args, Subcommand};
use server::config::Config;
use std::path::PathBuf;

/// Test that the ledger can be restored from its archive, without stopping it.
///
/// To run drills on a schedule, set `[archive.drill]` in a node's configuration.
#[derive(Debug, Args)]
pub struct DrillArgs {
    #[command(subcommand)]
    action: Action,
    /// The node's configuration file.
    #[arg(long, global = true)]
    config: Option<PathBuf>,
    /// The node's data directory. Overrides the one in the configuration.
    #[arg(long, global = true)]
    dir: Option<PathBuf>,
    /// The archive's URL if the configuration has none, as under `shanraq up --archive`.
    #[arg(long, global = true, hide = true)]
    default_archive: Option<String>,
    /// Of the shards that a standalone node runs, only this one. Default: all.
    #[arg(long, global = true)]
    shard: Option<u8>,
    /// Print JSON.
    #[arg(long, global = true)]
    json: bool,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Restore into a temporary directory, verify the result, compare it with the live ledger and delete it.
    ///
    /// Runs at idle CPU and disk priority. Exits with 2 if the restored ledger does not match.
    Run {
        /// Restore and replay every block, instead of continuing from the last base backup that a drill has verified.
        #[arg(long)]
        full_replay: bool,
    },
    /// List past drills, oldest first.
    History,
}

/// Runs the command. Returns false if the drill failed.
pub fn run(args: &DrillArgs) -> Result<bool> {
    match &args.action {
        Action::Run { full_replay } => {
            // Lower the priority first, so that all later threads inherit it.
            node::run_at_low_priority();
            // If memory runs out, the OOM killer should pick the drill and not the node.
            let _ = std::fs::write("/proc/self/oom_score_adj", "1000");
            if args.config.is_none() && args.default_archive.is_none() {
                bail!("--config: the configuration file of a node with [archive] is required");
            }
            let mut records = Vec::new();
            for config in args.load_configs()? {
                let settings = config.backup_settings()?;
                records.push(run_drill(
                    &settings.context("archive: the configuration has no [archive] table")?,
                    *full_replay,
                )?);
            }
            print_records(&records, args.json)?;
            Ok(records.iter().all(|record| record.ok))
        }
        Action::History => {
            let mut records = Vec::new();
            for config in args.load_configs()? {
                records.extend(DrillHistory::new(&config.node.directory).read()?);
            }
            if records.is_empty() && !args.json {
                eprintln!("shanraq: no drill has run yet");
            }
            print_records(&records, args.json)?;
            Ok(true)
        }
    }
}

impl DrillArgs {
    /// The configuration of each selected shard.
    fn load_configs(&self) -> Result<Vec<Config>> {
        let from_file = self.config.as_deref().map(Config::read).transpose()?;
        let mut config = from_file.unwrap_or_default();
        if let Some(directory) = &self.dir {
            config.node.directory.clone_from(directory);
        }
        if let (None, Some(url)) = (&config.archive, &self.default_archive) {
            config.archive = Some(serde_json::from_value(serde_json::json!({ "url": url }))?);
        }
        let added = backup::data_directory::embedded_shards(&config.node.directory);
        let added = added
            .iter()
            .filter(|_| config.embeds_shards())
            .map(|(shard, _)| config.for_embedded_shard(*shard as u8));
        let mut configs: Vec<Config> = std::iter::once(config.clone()).chain(added).collect();
        configs.retain(|it| {
            self.shard
                .is_none_or(|shard| it.shard_number() == u32::from(shard))
        });
        if configs.is_empty() {
            bail!("--shard: this node does not hold that shard");
        }
        Ok(configs)
    }
}

fn print_records(records: &[DrillRecord], json: bool) -> Result<()> {
    let values = records.iter().map(serde_json::to_value);
    let values = values
        .collect::<Result<Vec<_>, _>>()
        .context("cannot serialize a drill record")?;
    output::print(&values, json)
}
