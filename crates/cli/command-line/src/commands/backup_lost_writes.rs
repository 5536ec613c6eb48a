//! `shanraq backup lost-writes`: arguments and output.

use anyhow::{Result, bail};
use archive::LostTail;
use backup::archive_store::StoreArgs;
use backup::lost_history::{ArchivedLoss, LeaveOutArgs};
use backup::restore_target::read_keys;
use clap::Args;
use server::offline_audit::{OfflineCommand, record_in_archive};
use std::path::PathBuf;

#[derive(Debug, Args)]
pub struct LostWritesArgs {
    /// The generation that the failover began, or its full name if the archive has several with that number.
    generation: String,
    /// Archive URL.
    #[arg(long)]
    from: String,
    /// The ledger's data key file.
    #[arg(long)]
    key_file: PathBuf,
    /// The new file for the list.
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
    #[command(flatten)]
    key_store: super::key_store::KeyStoreArgs,
    #[command(flatten)]
    leave_out: LeaveOutArgs,
}

pub fn run(args: &LostWritesArgs, store: &StoreArgs, json: bool) -> Result<()> {
    let store = store.open(&args.from)?;
    let failovers = LostTail::list(&store)?;
    let prefix = format!("{}-", args.generation);
    let matching: Vec<&String> = failovers
        .iter()
        .filter(|it| **it == args.generation || it.starts_with(&prefix))
        .collect();
    let [failover] = matching[..] else {
        bail!(
            "{:?} must match exactly one of the salvaged failovers: {failovers:?}",
            args.generation
        );
    };
    let keys = read_keys(&args.key_file)?;
    let loss = ArchivedLoss::read(&store, &keys, failover, &args.leave_out.leave_out)?;
    record_in_archive(
        OfflineCommand::WriteReplayList,
        &keys,
        store.clone(),
        &loss.ledger()?,
    );
    let transfers = loss.write_list(&args.key_store.or_beside(&args.key_file).cipher(keys)?, &args.out)?;
    crate::output::print(
        &[serde_json::json!({ "file": args.out, "transfers": transfers })],
        json,
    )
}
