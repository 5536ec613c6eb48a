//! `shanraq migrate`: copies a ledger between data directories and PostgreSQL, in any combination, and
//! verifies that both chains are equal. It never writes to a target that holds other data, and never leaves a
//! partial target that could pass for a complete one.

use anyhow::{Context, Result, bail};
use backup::copying::progress_bar;
use backup::data_directory::{holds_ledger, require_ledger, shard_of};
use backup::restore_target::{
    DurabilityArgs, JournalLocation, RestoreTarget, append_blocks, for_shard, lock_directory, open_local,
    random_writer_id, read_keys, require_same_hash,
};
use backup::shard_set::ShardHistory;
use clap::Args;
use indicatif::ProgressBar;
use journal::{BlockReader, Head, Journal, ShardId};
use journal_postgres::{PostgresJournal, PostgresReader};
use ledger::{Height, TimestampNs};
use node::{DataLayout, NodeOptions};
use serde_json::json;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;
use storage::hex;
use storage::{DirectoryLock, KeyRing};

/// Move a ledger between a data directory and PostgreSQL, in either direction, verifying every block's hash.
///
/// Stop the source's nodes first; a node that still writes to PostgreSQL loses its term. The source is not
/// modified, except that a PostgreSQL source gets one extra block to fence off in-flight writes. The target
/// must be empty, with its schema created by `shanraq journal migrate`. Run an interrupted migration again to
/// resume it; no node accepts the target until it is complete.
#[derive(Debug, Args)]
pub struct MigrateArgs {
    /// The source: a data directory, or `postgresql://user@host:port/database` for a member of
    /// `shanraq_writer`.
    #[arg(long)]
    from: String,
    /// The target, in the same format as `--from`.
    #[arg(long)]
    to: String,
    /// A file with the password of the user in `--from`.
    #[arg(long)]
    from_password_file: Option<PathBuf>,
    /// A file with the password of the user in `--to`.
    #[arg(long)]
    to_password_file: Option<PathBuf>,
    /// The ledger's key file. Default: `keys` in the directory of `--from`.
    #[arg(long)]
    key_file: Option<PathBuf>,
    /// Where to copy the key file, since the ledger keeps its keys. Default: `keys` in the directory of
    /// `--to`. With a PostgreSQL target there is no default, and every node needs the file.
    #[arg(long)]
    to_key_file: Option<PathBuf>,
    /// Copy only this shard, which runs in a process of its own. Default: the source's shard, and with shard 0 all the
    /// others, which must be stored beside it.
    #[arg(long)]
    shard: Option<u8>,
    #[command(flatten)]
    durability: DurabilityArgs,
    /// Print JSON.
    #[arg(long)]
    json: bool,
}

/// Runs the command.
pub fn run(args: &MigrateArgs) -> Result<()> {
    let started_at = Instant::now();
    let source_location = args
        .durability
        .parse_location(&args.from, args.from_password_file.as_deref())
        .context("--from")?;
    let target_location = args
        .durability
        .parse_location(&args.to, args.to_password_file.as_deref())
        .context("--to")?;
    if let JournalLocation::Directory(directory) = &source_location {
        require_ledger(directory).context("--from")?;
    }
    let key_file = args.key_file(&source_location)?;
    let keys = read_keys(&key_file)?;
    let own_shard = match &source_location {
        JournalLocation::Directory(directory) => shard_of(directory),
        JournalLocation::Postgres(_) => args.shard.unwrap_or(0).into(),
    };
    if args.shard.is_some_and(|shard| u32::from(shard) != own_shard) {
        bail!("--shard: the directory holds shard {own_shard}");
    }
    let copy = |from: &JournalLocation, to: &JournalLocation, shard: u32| -> Result<_> {
        let source = SourceLedger::open(from, shard, &keys).context("--from")?;
        let to_key_file = args.to_key_file.as_deref().filter(|_| shard == own_shard);
        let mut target = RestoreTarget::open((to, shard), &key_file, &keys, to_key_file).context("--to")?;
        let bar = progress_bar("copying", source.head.height);
        copy_missing_blocks(&source, &mut target, &bar)?;
        bar.set_message("comparing");
        let history = compare_chains(&source, &*target.reader(), &bar)?;
        bar.finish_and_clear();
        Ok((source, target, history))
    };
    let (source, target, history) = copy(&source_location, &target_location, own_shard)?;
    let mut added = Vec::new();
    for shard in history
        .added_by(TimestampNs::MAX)
        .filter(|_| args.shard.is_none())
    {
        let from = source_location.of_embedded_shard(shard);
        if !holds_journal(&from, shard, &keys)? {
            bail!(
                "--from: the journal of shard {shard} is missing. If each shard has its own process, copy each with --shard"
            );
        }
        added.push(
            copy(&from, &target_location.of_embedded_shard(shard), shard)
                .with_context(|| format!("shard {shard}"))?,
        );
    }
    // Shard 0 is finished last, so that no node starts on an incomplete ledger.
    for target in added.into_iter().map(|(_, target, _)| target).chain([target]) {
        drop(target.finish(&keys)?);
    }
    print_report(args, &source, started_at);
    Ok(())
}

fn holds_journal(location: &JournalLocation, shard: u32, keys: &KeyRing) -> Result<bool> {
    match location {
        JournalLocation::Directory(directory) => holds_ledger(directory),
        JournalLocation::Postgres(options) => {
            Ok(!PostgresReader::open(options.connect.clone(), ShardId(shard), keys.clone())?.is_empty()?)
        }
    }
}

fn print_report(args: &MigrateArgs, source: &SourceLedger, started_at: Instant) {
    let Head { height, hash, .. } = source.head;
    if args.json {
        let report = json!({
            "from": args.from,
            "to": args.to,
            "height": height.0.to_string(),
            "hash": hex(&hash.0),
            "blocks_compared": height.0,
            "seconds": started_at.elapsed().as_secs_f64(),
        });
        println!("{report:#}");
    } else {
        println!("height     {height}");
        println!("hash       {}", hex(&hash.0));
        println!(
            "migrated: every block of {} is in {} with the same hash",
            args.from, args.to
        );
    }
}

impl MigrateArgs {
    fn key_file(&self, source_location: &JournalLocation) -> Result<PathBuf> {
        match (&self.key_file, source_location) {
            (Some(path), _) => Ok(path.clone()),
            (None, JournalLocation::Directory(directory)) => {
                Ok(DataLayout::new(&NodeOptions::new(directory)).key_file)
            }
            (None, JournalLocation::Postgres(_)) => {
                bail!("--key-file: must be given when --from is PostgreSQL")
            }
        }
    }
}

/// A ledger that is locked against changes while it is copied.
struct SourceLedger {
    head: Head,
    reader: Arc<dyn BlockReader>,
    /// Held to keep the journal's term or the directory's lock.
    _journal: Box<dyn Journal>,
    _lock: Option<DirectoryLock>,
}

impl SourceLedger {
    fn open(location: &JournalLocation, shard: u32, keys: &KeyRing) -> Result<Self> {
        let (journal, lock): (Box<dyn Journal>, _) = match location {
            JournalLocation::Directory(directory) => {
                let lock = lock_directory(directory)?;
                (Box::new(open_local(directory, keys)?), Some(lock))
            }
            JournalLocation::Postgres(options) => {
                let mut journal = PostgresJournal::open(for_shard(options, shard), keys.clone())?;
                if journal.head().height == Height(0) {
                    bail!("the journal is empty");
                }
                // Starting a term fences off any remaining writer and shows whether the last block is final.
                // The new block gets the earliest valid timestamp, regardless of the local clock.
                journal.begin_term(random_writer_id()?, TimestampNs(0))?;
                (Box::new(journal), None)
            }
        };
        let head = journal.head();
        if head.height == Height(0) {
            bail!("the journal is empty");
        }
        Ok(Self {
            head,
            reader: journal.reader(),
            _journal: journal,
            _lock: lock,
        })
    }
}

fn copy_missing_blocks(source: &SourceLedger, target: &mut RestoreTarget, bar: &ProgressBar) -> Result<()> {
    const UNRELATED_BLOCKS_MESSAGE: &str =
        "--to: the target holds different blocks from an interrupted command; empty it and try again";
    let target_head = target.journal.head();
    if target_head.height > source.head.height {
        bail!(
            "{UNRELATED_BLOCKS_MESSAGE}: it holds {} blocks, more than --from",
            target_head.height
        );
    }
    if target_head.height > Height(0) {
        require_same_hash(
            source.reader.read(target_head.height)?.hash,
            target_head.hash,
            target_head.height,
        )
        .context(UNRELATED_BLOCKS_MESSAGE)?;
    }
    let blocks = source.reader.scan(Height(target_head.height.0 + 1));
    let blocks = blocks.map(|block| block.context("--from"));
    append_blocks(&mut *target.journal, "--to", blocks, bar)
}

/// Rereads both chains from the first block to the last and compares their hashes. Returns the shards that they add.
fn compare_chains(
    source: &SourceLedger,
    target: &dyn BlockReader,
    bar: &ProgressBar,
) -> Result<ShardHistory> {
    let (mut target_blocks, mut history) = (target.scan(Height(1)), ShardHistory::default());
    for block in source.reader.scan(Height(1)) {
        let block = block.context("--from")?;
        let Some(target_block) = target_blocks.next() else {
            bail!("--to: block {} is missing", block.height);
        };
        require_same_hash(block.hash, target_block.context("--to")?.hash, block.height)?;
        history.add(&block);
        bar.set_position(block.height.0);
    }
    if target_blocks.next().is_some() || target.head() != source.head.height {
        bail!("--to: holds more blocks than --from");
    }
    Ok(history)
}
