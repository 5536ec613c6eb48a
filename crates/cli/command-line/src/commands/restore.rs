//! `shanraq backup restore`: arguments and output. The procedure is in `backup::restore`.

use crate::commands::serve::announce;
use crate::terminal::print_notice;
use anyhow::{Context, Result, anyhow};
use archive::ArchiveError;
use backup::archive_store::StoreArgs;
use backup::archive_timeline::TimelineArgs;
use backup::lost_history::LeaveOutArgs;
use backup::restore::{RestoreOptions, RestorePoint, RestoreReport, Source};
use backup::restore_target::{DurabilityArgs, read_keys};
use backup::timestamp::format_timestamp;
use clap::Args;
use cli_client::id;
use ledger::{Height, TransferId};
use runtime::causes::format_chain;
use serde_json::json;
use server::address;
use server::config::Config;
use server::offline_audit::{OfflineCommand, record_in_archive};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Instant;
use storage::hex;

/// Restore a ledger from its archive, optionally to a point in time.
///
/// Every block is verified, and the command fails if anything before the target is missing. The destination
/// must be empty; in PostgreSQL, create its schema with `shanraq node journal migrate`. The restored ledger starts
/// a new timeline in the archive, and the old one is kept.
/// Later restrictions, such as revocations and freezes, stay in force, and every other change that is undone is named.
///
/// Run the command again to resume after an interruption. All shards of a ledger are restored to one time.
#[derive(Debug, Args)]
pub struct RestoreArgs {
    /// The archive: `file:///path` or `s3://bucket/path`.
    #[arg(long)]
    from: String,
    #[command(flatten)]
    store: StoreArgs,
    #[command(flatten)]
    line: TimelineArgs,
    #[command(flatten)]
    until: RestorePointArgs,
    /// The ledger's data key file. It is copied next to the restored ledger, and so is `account-keys` beside it.
    #[arg(long)]
    key_file: PathBuf,
    #[command(flatten)]
    key_store: super::key_store::KeyStoreArgs,
    /// Restore even if the account keys are not at hand. Names and other customer text are unreadable until the node gets them.
    #[arg(long, requires = "to")]
    without_names: bool,
    /// The destination: a directory, or `postgresql://user@host:port/database` for a member of
    /// `shanraq_writer`.
    #[arg(long, required_unless_present_any = ["discarded", "serve", "dry_run"])]
    to: Option<String>,
    /// The destination of an added shard that runs in a process of its own. Give it once for each such shard.
    /// Default: with shard 0, as a standalone node keeps it.
    #[arg(long, value_name = "SHARD=DESTINATION", value_parser = parse_shard_destination, requires = "to")]
    shard_to: Vec<(u32, String)>,
    /// Refuse an added shard that has no `--shard-to`.
    #[arg(long, requires = "to")]
    separate_shards: bool,
    /// A file with the password of the user in `--to` and `--shard-to`.
    #[arg(long)]
    to_password_file: Option<PathBuf>,
    #[command(flatten)]
    durability: DurabilityArgs,
    /// Write everything booked after the restore target to this new file, for replay with `shanraq transfer
    /// replay`. Without `--to`, only this file is written.
    #[arg(long, value_name = "FILE")]
    discarded: Option<PathBuf>,
    /// Has no effect, because holds and scheduled transfers always wait for the replay.
    #[arg(long, requires = "to", conflicts_with = "discarded")]
    await_replay: bool,
    #[command(flatten)]
    leave_out: LeaveOutArgs,
    /// Only show what the restore would keep and undo.
    #[arg(long, conflicts_with = "serve")]
    dry_run: bool,
    /// A test restore: write nothing to the archive. The node of a directory that was restored this way sends nothing outside.
    #[arg(long, requires = "to")]
    test: bool,
    /// Use no base backup: decode every block, and let the restored directory's node replay them all.
    #[arg(long, requires = "to", conflicts_with = "serve")]
    full_replay: bool,
    /// Serve read-only queries as of the restore target until SIGTERM or SIGINT, instead of creating a
    /// ledger.
    #[arg(long, conflicts_with_all = ["to", "discarded"])]
    serve: bool,
    /// The loopback address for `--serve`. Port 0 picks a free port.
    #[arg(long, requires = "serve", value_parser = address::parse_listen_address, default_value = "127.0.0.1:0")]
    listen: SocketAddr,
    /// Print JSON.
    #[arg(long)]
    json: bool,
}

/// The restore target. Default: the end of the archive.
#[derive(Debug, Args)]
#[group(multiple = false)]
struct RestorePointArgs {
    /// Restore to this point in time, such as 2026-01-31T14:03:07Z.
    #[arg(long, value_parser = parse_zoned_timestamp)]
    at: Option<jiff::Timestamp>,
    /// Restore up to and including this block. With shards, it is a block of shard 0.
    #[arg(long)]
    height: Option<u64>,
    /// Restore up to and including the request that created this transfer.
    #[arg(long, value_parser = id::parse)]
    after_transfer: Option<u128>,
}

impl RestorePointArgs {
    fn point(&self) -> RestorePoint {
        match (self.at, self.height, self.after_transfer) {
            (Some(at), _, _) => RestorePoint::Time(at),
            (_, Some(height), _) => RestorePoint::Block(Height(height)),
            (_, _, Some(id)) => RestorePoint::Transfer(TransferId(id)),
            (None, None, None) => RestorePoint::End,
        }
    }
}

/// Parses a user-supplied timestamp. The time zone is required, to avoid ambiguity.
pub fn parse_zoned_timestamp(text: &str) -> Result<jiff::Timestamp, String> {
    text.parse().map_err(|error| {
        format!("{error}. The timestamp must end with a time zone, as in 2026-01-31T14:03:07Z")
    })
}

fn parse_shard_destination(text: &str) -> Result<(u32, String), String> {
    let parsed = text
        .split_once('=')
        .and_then(|(shard, to)| Some((shard.parse().ok()?, to.to_owned())));
    let parsed = parsed.filter(|(shard, to)| *shard > 0 && !to.is_empty());
    parsed.ok_or_else(|| "must be the number of an added shard, `=`, and a directory or URL".to_owned())
}

/// Adds the height that can still be restored to an error about damage. An added shard has other heights.
fn with_restorable_height(error: anyhow::Error) -> anyhow::Error {
    match error.downcast_ref() {
        Some(ArchiveError::Missing { height, .. } | ArchiveError::Damaged { height, .. })
            if *height > Height(1) && !error.to_string().starts_with("shard ") =>
        {
            anyhow!(
                "{}. To restore what comes before it, use --height {}",
                format_chain(&error),
                height.0 - 1
            )
        }
        _ => error,
    }
}

/// Runs the command.
pub fn run(args: &RestoreArgs) -> Result<()> {
    restore(args).map_err(with_restorable_height)
}

fn restore(args: &RestoreArgs) -> Result<()> {
    let started = Instant::now();
    let key_store = args.key_store.or_beside(&args.key_file);
    let options = RestoreOptions {
        from: &args.from,
        store: &args.store,
        timeline: &args.line,
        until: args.until.point(),
        key_file: &args.key_file,
        open_cipher: &|keys| key_store.cipher(keys),
        needs_default_key_store: args.key_store.key_store.is_none() && !args.test && !args.without_names,
        to: args.to.as_deref(),
        shard_to: &args.shard_to,
        to_password_file: args.to_password_file.as_deref(),
        durability: &args.durability,
        discarded: args.discarded.as_deref(),
        leave_out: &args.leave_out.leave_out,
        separate_shards: args.separate_shards,
        dry_run: args.dry_run,
        test: args.test,
        full_replay: args.full_replay,
    };
    if args.serve {
        let Source { keys, parts } = Source::open(&options, &print_notice)?;
        return server::point_in_time::serve(
            parts,
            (keys, key_store.open()?),
            args.listen,
            |address, node| announce(args.json, address, &Config::default(), node),
        );
    }
    let outcome = backup::restore::run(&options, &print_notice)?;
    // A restored ledger records its restore itself.
    if args.discarded.is_some() && (args.to.is_none() || args.dry_run) {
        let store = args.store.open(&args.from).context("--from")?;
        let ledger = args.line.find(&store)?.ledger;
        record_in_archive(
            OfflineCommand::WriteReplayList,
            &read_keys(&args.key_file)?,
            store,
            &ledger,
        );
    }
    print_report(&options, &outcome, started, args.json)?;
    for (step, number) in remaining_steps(&options, &outcome)
        .iter()
        .zip(1..)
        .filter(|_| !args.json)
    {
        eprintln!("next step {number}: {step}");
    }
    Ok(())
}

/// A word as a shell needs it.
fn quoted(word: &str) -> String {
    shlex::try_quote(word)
        .expect("an argument has no zero byte")
        .into_owned()
}

/// What the operator must still do before clients connect.
fn remaining_steps(options: &RestoreOptions<'_>, outcome: &RestoreReport) -> Vec<String> {
    let (Some(to), Some(timeline)) = (options.to, &outcome.timeline) else {
        return Vec::new();
    };
    let mut steps = vec![match to.contains("://") {
        true => "start the nodes, each with an empty data directory".to_owned(),
        false => format!(
            "start the node with the original's configuration, and make this its `node.directory`: `shanraq serve --config node.toml --dir {}`",
            quoted(to)
        ),
    }];
    if let Some(file) = options.discarded {
        steps.push(format!(
            "delete from the list what must not be booked, and replay it: `shanraq transfer replay {}`",
            quoted(&file.to_string_lossy())
        ));
    }
    if options.discarded.is_none() && outcome.plan.waiting > 0 {
        steps.push("write the replay list as the note above says, and replay it; or give it up: `shanraq transfer replay --waive`".to_owned());
    }
    if outcome.plan.key_set().is_some() {
        steps.push("let erasures destroy keys again: `shanraq privacy adopt`".to_owned());
    }
    steps.push(format!("check `shanraq status`, let clients connect, and add `--timeline {timeline}` to scheduled backup commands"));
    steps
}

fn print_report(
    options: &RestoreOptions<'_>,
    outcome: &RestoreReport,
    started: Instant,
    json: bool,
) -> Result<()> {
    let RestoreReport { head, plan, .. } = outcome;
    let mut report = json!({
        "height": head.height.0.to_string(),
        "hash": hex(&head.hash.0),
        "last_block": format_timestamp(head.timestamp),
        "left_out_blocks": outcome.discarded_blocks,
        "seconds": started.elapsed().as_secs_f64(),
    });
    if let Some(transfers) = outcome.discarded_transfers {
        report["left_out_transfers"] = json!(transfers);
    }
    if options.to.is_some() {
        report["access_changes_kept"] = json!(plan.access_changes);
    }
    if json && !options.is_list_only() {
        report["restrictions_kept"] = json!(plan.kept);
        report["restrictions_left_out"] = json!(plan.left_out);
        report["undone"] = json!(plan.undone);
        report["waiting"] = json!(plan.waiting);
    }
    if let Some(timeline) = &outcome.timeline {
        report["timeline"] = json!(timeline);
        if json {
            report["next_steps"] = json!(remaining_steps(options, outcome));
        }
    }
    if outcome.shards > 1 {
        report["shards"] = json!(outcome.shards);
    }
    crate::output::print(&[report], json)
}
