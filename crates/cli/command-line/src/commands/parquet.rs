//! `shanraq node parquet`: checks the history that nodes export as Parquet.

use anyhow::{Context, Result, ensure};
use backup::archive_store::StoreArgs;
use backup::data_directory::{embedded_shards, require_ledger};
use backup::restore_target::{lock_for_reading, read_local};
use clap::{Args, Subcommand};
use journal::BlockReader;
use node::{DataLayout, SystemClock};
use parquet_export::{
    Dataset, ExportError, ShardManifest, TableReport, check_layout, expected_shards, exported_shards,
};
use serde_json::json;
use server::config::Config;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};
use storage::{FileSystem, KeyRing};

const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

/// Check the history that is exported as Parquet.
#[derive(Debug, Args)]
pub struct ParquetArgs {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Check every file against the manifest, and with --config or --dir, every row against the journal.
    ///
    /// A node with a local journal must be stopped for the comparison. Exits with 2 if a problem is found.
    Verify(VerifyArgs),
}

#[derive(Debug, Args)]
struct VerifyArgs {
    /// The dataset: a directory, or `s3://bucket/path`. Default: the `[parquet]` table of --config.
    #[arg(long, value_name = "URL", required_unless_present = "config")]
    from: Option<String>,
    /// The configuration file of a node, whose shards are compared with their journals.
    #[arg(long)]
    config: Option<PathBuf>,
    /// The data directory of that node. Default: the one in --config.
    #[arg(long)]
    dir: Option<PathBuf>,
    /// A row of the journal that is still missing after this many seconds is a problem.
    #[arg(long, value_name = "SECONDS", default_value_t = 7_200)]
    max_lag_s: u64,
    /// Print JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    store: StoreArgs,
}

/// Runs the command. Returns false if a problem was found.
pub fn run(args: &ParquetArgs) -> Result<bool> {
    let Action::Verify(args) = &args.action;
    let mut config = args.config.as_deref().map(Config::read).transpose()?;
    if let Some(directory) = &args.dir {
        config
            .get_or_insert_default()
            .node
            .directory
            .clone_from(directory);
    }
    let configured = config
        .as_ref()
        .and_then(|it| Some(it.parquet.as_ref()?.place.clone()));
    let location = args.from.as_deref().map(|url| args.store.archive_location(url));
    let location = location
        .or(configured)
        .context("--config has no [parquet] table; use --from")?;
    let dataset = Dataset::open(&location)?;
    let mut shards = exported_shards(&dataset)?;
    ensure!(
        !shards.is_empty(),
        "there is no Parquet export in {}",
        location.url
    );

    let own_shards = config.as_ref().map(shards_of).unwrap_or_default();
    let has_all_shards = config.as_ref().is_some_and(Config::embeds_shards);
    shards.extend(own_shards.keys());
    let (mut tables, mut problems) = (Vec::new(), Vec::new());
    note_problem(check_layout(&dataset).map_err(Into::into), &mut problems)?;
    let expected = expected_shards(&dataset)?;
    shards.extend(&expected);
    for shard in shards {
        let result = verify_shard(
            &dataset,
            shard,
            own_shards.get(&shard),
            has_all_shards,
            expected.contains(&shard),
        );
        let reports = note_problem(result, &mut problems)?.unwrap_or_default();
        problems.extend(
            reports
                .iter()
                .filter_map(|it| overdue_rows(shard, it, args.max_lag_s)),
        );
        tables.extend(reports.into_iter().map(|report| (shard, report)));
    }
    match args.json {
        true => print_json(&tables, &problems)?,
        false => print_text(&tables, &problems),
    }
    Ok(problems.is_empty())
}

/// Adds a problem of the dataset to `problems`. Any other error is returned.
fn note_problem<T>(result: Result<T>, problems: &mut Vec<String>) -> Result<Option<T>> {
    match result {
        Err(error) if matches!(error.downcast_ref(), Some(ExportError::Invalid { .. })) => {
            problems.push(error.to_string());
            Ok(None)
        }
        result => result.map(Some),
    }
}

/// Files that were deleted together with their entries look like rows that were never exported.
fn overdue_rows(shard: u32, report: &TableReport, max_lag_s: u64) -> Option<String> {
    let since = report.unexported_since?;
    let lag = Duration::from_nanos(SystemClock::wall_clock_now().0.saturating_sub(since.0));
    let error = ExportError::Invalid {
        object: format!("{}/shard={shard}", report.table.name()),
        problem: format!(
            "lacks the rows from {} on",
            backup::timestamp::format_timestamp(since)
        ),
    };
    (lag >= Duration::from_secs(max_lag_s)).then(|| error.to_string())
}

/// The configuration of each shard that runs in a node's process.
fn shards_of(config: &Config) -> BTreeMap<u32, Config> {
    let added = embedded_shards(&config.node.directory)
        .into_iter()
        .filter(|_| config.embeds_shards());
    let added = added.map(|(shard, _)| (shard, config.for_embedded_shard(shard as u8)));
    added.chain([(config.shard_number(), config.clone())]).collect()
}

fn verify_shard(
    dataset: &Dataset,
    shard: u32,
    config: Option<&Config>,
    has_all_shards: bool,
    is_expected: bool,
) -> Result<Vec<TableReport>> {
    let manifest = ShardManifest::read(dataset, shard)?;
    match config {
        None if manifest.is_empty() && is_expected && !has_all_shards => Err(ExportError::Invalid {
            object: format!("shard={shard}"),
            problem: "has no files. If it has no accounts yet, show that with --dir or --config".to_owned(),
        })?,
        None if manifest.is_empty() => return Ok(Vec::new()),
        None if has_all_shards => Err(ExportError::Invalid {
            object: format!("shard={shard}"),
            problem: "the ledger has no such shard".to_owned(),
        })?,
        _ => {}
    }
    let mut _lock = None;
    let mut journal: Option<Arc<dyn BlockReader>> = None;
    if let Some(config) = config {
        let directory = &config.node.directory;
        let keys = || KeyRing::read_file(&FileSystem, &DataLayout::new(&config.node_options()).key_file);
        journal = Some(match config.postgres_options()? {
            Some(postgres) => Arc::new(server::parquet::visible_blocks(postgres, keys()?)?),
            None => {
                require_ledger(directory)?;
                _lock = lock_for_reading(directory).context("stop the node, or pass only --from")?;
                read_local(directory, &keys()?)?
            }
        });
    }
    let mut printed_at = Instant::now();
    let mut progress = |done, total| {
        if printed_at.elapsed() >= PROGRESS_INTERVAL {
            printed_at = Instant::now();
            eprintln!("shard {shard}: {done} of {total} files");
        }
    };
    Ok(manifest.verify(journal.as_deref(), &mut progress)?.to_vec())
}

fn print_json(tables: &[(u32, TableReport)], problems: &[String]) -> Result<()> {
    let tables = tables.iter().map(|(shard, it)| {
        json!({
            "shard": shard,
            "table": it.table.name(),
            "files": it.files,
            "rows": it.rows,
            "height": it.height.to_string(),
            "unexported_rows": it.unexported_rows,
        })
    });
    let report = json!({ "ok": problems.is_empty(), "tables": Vec::from_iter(tables), "problems": problems });
    println!("{}", serde_json::to_string_pretty(&report)?);
    Ok(())
}

fn print_text(tables: &[(u32, TableReport)], problems: &[String]) {
    for (shard, it) in tables {
        let comparison = match it.unexported_rows {
            Some(rows) => format!("equal to the journal, which has {rows} more rows"),
            None => "not compared with the journal".to_owned(),
        };
        let (table, files, rows, height) = (it.table.name(), it.files, it.rows, it.height);
        println!("shard {shard:<3} {table:<9}  {files} files, {rows} rows, height {height}: {comparison}");
    }
    for problem in problems {
        println!("PROBLEM    {problem}");
    }
    match problems.len() {
        0 if tables.iter().any(|(_, it)| it.unexported_rows.is_none()) => {
            println!(
                "verified: every file matches the manifest. Only the journal can show that no rows are missing"
            );
        }
        0 => println!("verified: every file matches the manifest"),
        count => println!("NOT VERIFIED: found {count} problems"),
    }
}
