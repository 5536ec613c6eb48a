//! `shanraq node journal accept-loss`: lets a ledger continue on a journal that has lost its last blocks.

use anyhow::{Result, ensure};
use backup::lost_history::{LeaveOutArgs, ListWriter};
use serde_json::json;
use server::config::Config;
use server::lost_blocks::ShortenedJournal;
use std::path::PathBuf;

#[derive(Debug, clap::Args)]
pub struct AcceptLossArgs {
    /// The configuration file of a node. It names the journal and the archive.
    #[arg(long, required_unless_present = "dir")]
    config: Option<PathBuf>,
    /// The node's data directory. Default: that of the configuration.
    #[arg(long)]
    dir: Option<PathBuf>,
    #[command(flatten)]
    key_store: super::key_store::KeyStoreArgs,
    /// Write the lost bookings that the archive holds to this new file, for `shanraq transfer replay`.
    #[arg(long, value_name = "FILE")]
    discarded: Option<PathBuf>,
    #[command(flatten)]
    leave_out: LeaveOutArgs,
    /// Do not read the archive, as when it is gone too. No restriction is then carried over.
    #[arg(long, conflicts_with = "discarded")]
    without_archive: bool,
    /// Do not ask for confirmation.
    #[arg(long)]
    yes: bool,
    /// Print JSON.
    #[arg(long)]
    json: bool,
}

pub fn run(args: &AcceptLossArgs) -> Result<()> {
    let mut config = args
        .config
        .as_deref()
        .map_or_else(|| Ok(Config::default()), Config::read)?;
    if let Some(directory) = &args.dir {
        config.node.directory.clone_from(directory);
    }
    args.key_store.apply_to(&mut config);
    config.check()?;
    if let Some(file) = &args.discarded {
        ensure!(!file.exists(), "--discarded: {} already exists", file.display());
    }
    let mut journal = ShortenedJournal::open(&config, !args.without_archive)?;
    journal.loss.leave_out.clone_from(&args.leave_out.leave_out);
    journal.loss.has_list = args.discarded.is_some();
    let plan = journal.plan()?;
    plan.describe().iter().for_each(|line| eprintln!("{line}"));
    crate::terminal::confirm(
        args.yes,
        &format!("Give up the blocks after {}?", journal.surviving),
    )?;
    let mut report = json!({ "height": journal.surviving.0.to_string(), "restrictions_kept": plan.kept.len(), "waiting": plan.waiting });
    if let Some(file) = &args.discarded {
        let list = ListWriter {
            loss: &journal.loss,
            plan: &plan,
            keys: &journal.keys,
            cipher: &super::key_store::cipher_with(journal.keys.clone(), config.node_options().key_store),
        };
        report["left_out_transfers"] = json!(list.write_file(journal.list_source().as_slice(), file)?);
    }
    journal.accept(&plan)?;
    crate::output::print(&[report], args.json)
}
