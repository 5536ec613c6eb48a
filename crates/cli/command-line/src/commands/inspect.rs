//! `shanraq node inspect`: prints the blocks in a data directory's journal.

use anyhow::{Context, Result};
use backup::data_directory::{require_ledger, shard_of};
use clap::Args;
use journal::{Block, Command, Results, ShardId};
use ledger::{CommandBody, Height};
use node::NodeOptions;
use serde_json::{Value, json};
use server::offline_audit::{OfflineCommand, record_in_directory};
use std::ops::ControlFlow;
use std::path::PathBuf;
use storage::hex;
use storage::{KeyRing, ReadOnlyFileSystem};

/// Print the blocks of a data directory, one per line. The node should be stopped.
#[derive(Debug, Args)]
pub struct InspectArgs {
    /// The data directory.
    #[arg(long, default_value = "shanraq-data")]
    dir: PathBuf,
    /// The data key file. Default: `keys` in the data directory.
    #[arg(long)]
    key_file: Option<PathBuf>,
    /// Height of the first block to print.
    #[arg(long, default_value_t = 1)]
    from: u64,
    /// Maximum number of blocks.
    #[arg(long, default_value_t = 20)]
    limit: u64,
    /// Also print each command.
    #[arg(long)]
    commands: bool,
    /// Print one JSON object per line.
    #[arg(long)]
    json: bool,
}

/// Runs the command. Returns false if a block is damaged.
pub fn run(args: &InspectArgs) -> Result<bool> {
    require_ledger(&args.dir)?;
    let options = NodeOptions {
        key_file: args.key_file.clone(),
        ..NodeOptions::new(&args.dir)
    };
    let layout = node::DataLayout::new(&options);
    let keys = KeyRing::read_file(&ReadOnlyFileSystem, &layout.key_file)?;
    // Only a readable block shows that the keys are this ledger's.
    let mut needs_record = args.commands;
    let mut remaining = args.limit;
    let mut is_intact = true;
    let shard = ShardId(shard_of(&args.dir));
    journal::walk(
        &ReadOnlyFileSystem,
        &layout.journal,
        &keys,
        shard,
        &mut |visited| {
            if visited.expected_height < Height(args.from) {
                return ControlFlow::Continue(());
            }
            if remaining == 0 {
                return ControlFlow::Break(());
            }
            remaining -= 1;
            let file = visited.file.file_name().unwrap_or_default().to_string_lossy();
            let location =
                json!({ "file": file, "offset": visited.offset, "disk_bytes": visited.disk_bytes });
            is_intact &= visited.problem.is_none();
            match (visited.block, visited.problem) {
                (Some(block), None) => {
                    if std::mem::take(&mut needs_record) {
                        record_in_directory(OfflineCommand::InspectJournal, &keys, &args.dir);
                    }
                    print_block(args, &location, block);
                }
                (_, problem) => {
                    let problem = problem.map(ToString::to_string).unwrap_or_default();
                    println!(
                        "{}",
                        json!({ "height": visited.expected_height.0, "problem": problem, "place": location })
                    );
                }
            }
            ControlFlow::Continue(())
        },
    )
    .context("cannot read the journal")?;
    Ok(is_intact)
}

fn print_block(args: &InspectArgs, location: &Value, block: &Block) {
    let commands: Vec<Value> = block.entries.iter().map(entry_json).collect();
    if args.json {
        let mut value = json!({
            "height": block.height.0,
            "epoch": block.epoch,
            "timestamp": block.timestamp.0.to_string(),
            "rules_version": block.rules_version,
            "previous": hex(&block.previous_hash.0),
            "hash": hex(&block.hash.0),
            "place": location,
        });
        if args.commands {
            value["commands"] = commands.into();
        }
        println!("{value}");
        return;
    }
    println!(
        "{:>10}  epoch {}  {}  {} commands  {} bytes at {}:{}  {}",
        block.height,
        block.epoch,
        block.timestamp,
        block.entries.len(),
        location["disk_bytes"],
        location["file"].as_str().unwrap_or_default(),
        location["offset"],
        &hex(&block.hash.0)[..16],
    );
    if args.commands {
        for command in commands {
            println!("            {command}");
        }
    }
}

fn entry_json(entry: &journal::Entry) -> Value {
    let (kind, event_count) = match entry.command.ledger_body() {
        None if entry.command == Command::BeginEpoch => ("begin_epoch", 0),
        None if matches!(entry.command, Command::Documents(_)) => {
            ("put_documents", entry.results.event_count())
        }
        None if entry.command.audit_batch().is_some() => ("audit_records", 0),
        None if matches!(entry.command, Command::Controls(_)) => ("controls", 0),
        None if matches!(entry.command, Command::Shard(_)) => ("shard_step", 0),
        None => ("change_access", 1),
        Some(_) if entry.command.is_refund() => ("refund", entry.results.event_count()),
        Some(CommandBody::CreateAccounts(events)) => ("create_accounts", events.events.len()),
        Some(CommandBody::CreateTransfers(events)) => ("create_transfers", events.events.len()),
        Some(CommandBody::ExpirePending { .. }) => ("expire_pending", 0),
        Some(CommandBody::DescribeLedger(_)) => ("describe_ledger", 1),
        Some(CommandBody::ApplyScheduled(events)) => ("apply_scheduled", events.events.len()),
        Some(CommandBody::CancelScheduled(ids)) => ("cancel_scheduled", ids.len()),
    };
    let results = match &entry.results {
        Results::None | Results::Documents(_) | Results::Shard(_) => json!({}),
        Results::Accounts(results) => count_by_name(results.iter().map(|result| result.name())),
        Results::Transfers(results) => count_by_name(results.iter().map(|result| result.name())),
        Results::Expired(ids) => json!({ "expired": ids.len() }),
        Results::Described(result) => count_by_name(std::iter::once(result.name())),
        Results::Cancelled(results) => count_by_name(results.iter().map(|result| result.name())),
        Results::Access(result) => json!({ "text": result.to_string() }),
    };
    json!({
        "kind": kind,
        "actor": entry.command.actor().0.to_string(),
        "timestamp": entry.timestamp.0.to_string(),
        "events": event_count,
        "results": results,
    })
}

fn count_by_name<'a>(names: impl Iterator<Item = &'a str>) -> Value {
    let mut counts = std::collections::BTreeMap::new();
    for name in names {
        *counts.entry(name).or_insert(0_u64) += 1;
    }
    json!(counts)
}
