//! `shanraq transfer replay`: arguments and output. The procedure is in the crate `replay`.

use crate::output;
use crate::terminal::print_notice;
use anyhow::Result;
use backup::replay_list::ReplayList;
use cli_client::grpc::RemoteArgs;
use replay::ReplayOptions;
use serde_json::json;
use std::path::PathBuf;

#[derive(Debug, clap::Args)]
pub struct ReplayArgs {
    /// The file written by `shanraq backup restore --discarded`.
    #[arg(required_unless_present = "waive")]
    file: Option<PathBuf>,
    /// Only check the file, and show its makers and the hash that an approver compares.
    #[arg(long)]
    dry_run: bool,
    /// Give up the replay. The holds and scheduled transfers that wait for it then expire or run when they are due.
    #[arg(long, conflicts_with_all = ["file", "dry_run"])]
    waive: bool,
    /// The file is only a part of the list, so holds and scheduled transfers go on waiting for the rest.
    #[arg(long, conflicts_with = "waive")]
    partial: bool,
    /// Ignore the proofs, and send everything as your own requests, which all controls judge.
    #[arg(long, conflicts_with = "waive")]
    as_requests: bool,
}

/// Checks the whole list and then sends it. Returns whether every outcome equals the original one.
pub fn run(remote: &RemoteArgs, args: &ReplayArgs) -> Result<bool> {
    let Some(path) = &args.file else {
        let waiting = replay::waive(remote)?;
        return output::print(&[json!({ "waiting": waiting.to_string() })], remote.json).map(|()| true);
    };
    let list = ReplayList::read(path)?;
    let survey = &list.survey;
    if args.dry_run {
        let report = json!({ "list": node::replay::hash_all(&survey.batches), "proven": survey.proven, "without_proof": survey.ordinary });
        return output::print(&[report], remote.json).map(|()| true);
    }
    let options = ReplayOptions {
        is_partial: args.partial,
        uses_proofs: !args.as_requests,
    };
    let replay = replay::run(remote, &list, options, &print_notice)?;
    let report = json!({ "done": replay.applied, "there_before": replay.already_present, "refused": replay.refused, "differences": replay.differences });
    output::print(&[report], remote.json)?;
    Ok(replay.matches_original())
}
