//! `shanraq node verify`: checks the integrity of a data directory.

use anyhow::Result;
use backup::data_directory::require_ledger;
use backup::verification::verify_with_shards;
use clap::Args;
use node::VerifyReport;
use serde_json::{Value, json};
use std::path::PathBuf;
use std::sync::Arc;
use storage::hex;
use storage::{FileSystem, Storage};

/// Verify a data directory: check its hash chain, replay it, compare the results and check every invariant.
///
/// The node must be stopped. Shards that are stored in the directory are verified too. Exits with 2 if a problem is found.
#[derive(Debug, Args)]
pub struct VerifyArgs {
    /// The data directory.
    #[arg(long, default_value = "shanraq-data")]
    dir: PathBuf,
    /// The data key file. Default: `keys` in the data directory.
    #[arg(long)]
    key_file: Option<PathBuf>,
    /// Print JSON.
    #[arg(long)]
    json: bool,
}

/// Runs the command. Returns false if a problem was found.
pub fn run(args: &VerifyArgs) -> Result<bool> {
    require_ledger(&args.dir)?;
    let reports = verify_with_shards(&file_system(), &args.dir, args.key_file.clone())?;
    if args.json {
        println!("{}", serde_json::to_string_pretty(&to_json(&reports))?);
    } else {
        print(&reports);
    }
    Ok(reports[0].is_ok())
}

/// Returns the real file system.
pub fn file_system() -> Arc<dyn Storage> {
    Arc::new(FileSystem)
}

/// Prints the directory's report as text, with those of its added shards.
pub fn print(reports: &[VerifyReport]) {
    let report = &reports[0];
    println!("height     {}", report.height);
    println!("hash       {}", hex(&report.hash));
    println!("blocks     {}   events {}", report.blocks, report.events);
    println!(
        "accounts   {}   rows   {}   index rows compared {}",
        report.accounts, report.rows, report.index_rows
    );
    if report.torn_bytes > 0 {
        println!(
            "torn tail  {} bytes of a write that was never acknowledged",
            report.torn_bytes
        );
    }
    for (shard, added) in reports.iter().enumerate().skip(1) {
        println!(
            "shard {shard:<4} height {}   hash {}",
            added.height,
            hex(&added.hash)
        );
    }
    if let ([_], Some(state)) = (reports, &report.shards)
        && state.placement().shard_count() > 1
    {
        println!(
            "shard      only shard {} of {} is in this directory",
            state.shard(),
            state.placement().shard_count()
        );
    }
    for problem in &report.problems {
        println!("PROBLEM    {problem}");
    }
    match report.problem_count {
        0 => println!("verified: chain, replay, balances and invariants hold"),
        count => println!("NOT VERIFIED: {count} problems"),
    }
}

/// The report as printed by `--json`.
pub fn to_json(reports: &[VerifyReport]) -> Value {
    let mut value = report_json(&reports[0]);
    if reports.len() > 1 {
        value["added_shards"] = reports[1..].iter().map(report_json).collect();
    }
    value
}

fn report_json(report: &VerifyReport) -> Value {
    json!({
        "ok": report.is_ok(),
        "height": report.height.0.to_string(),
        "hash": hex(&report.hash),
        "blocks": report.blocks,
        "events": report.events,
        "accounts": report.accounts,
        "rows": report.rows,
        "index_rows_compared": report.index_rows,
        "journal_bytes": report.journal_bytes,
        "torn_bytes": report.torn_bytes,
        "problem_count": report.problem_count,
        "problems": report.problems,
    })
}
