//! `shanraq node migrate`: copies a ledger between data directories and PostgreSQL, in any combination, and
//! verifies that both chains are equal. It never writes to a target that holds other data, and never leaves a
//! partial target that could pass for a complete one.

use anyhow::{Context, Result, bail, ensure};
use backup::copying::progress_bar;
use backup::data_directory::{holds_ledger, require_ledger, shard_of};
use backup::restore_target::{
    DurabilityArgs, JournalLocation, RestoreTarget, append_blocks, for_shard, lock_for_reading,
    random_writer_id, read_keys, read_local, require_same_hash,
};
use backup::shard_set::ShardHistory;
use clap::{Args, ValueEnum};
use indicatif::ProgressBar;
use journal::{BlockHash, BlockReader, Journal, ShardId};
use journal_postgres::{PostgresJournal, PostgresReader};
use ledger::{Height, TimestampNs};
use node::{DataLayout, NodeOptions};
use serde_json::json;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;
use storage::{DirectoryLock, KeyRing, hex};

/// Move a ledger between a data directory and PostgreSQL, in either direction, verifying every block's hash.
///
/// Stop the source's nodes first; a node that still writes to PostgreSQL loses its term. The source is not
/// modified, except that a PostgreSQL source gets one extra block to fence off in-flight writes. The target
/// must be empty, with its schema created by `shanraq node journal migrate`. Run an interrupted migration again to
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
    /// For a pruned source: a node's configuration file, whose archives hold the old blocks.
    #[arg(long, value_name = "FILE")]
    from_config: Option<PathBuf>,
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
    /// Copy from PostgreSQL while its nodes keep writing, and leave the target incomplete. Repeat this until little is
    /// left, then stop the nodes and run the command without this option.
    #[arg(long)]
    ahead: bool,
    /// Which blocks to read again from both sides.
    #[arg(long, value_enum, default_value = "all")]
    compare: Comparison,
    #[command(flatten)]
    durability: DurabilityArgs,
    /// Print JSON.
    #[arg(long)]
    json: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Comparison {
    /// The whole chain.
    All,
    /// Only those that this run copies. Use it after a run with `--ahead` that succeeded.
    New,
}

/// Runs the command.
pub fn run(args: &MigrateArgs) -> Result<()> {
    let started_at = Instant::now();
    let source_location = args.source_location()?;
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
        let source = match args.ahead {
            true => SourceLedger::open_live(from, shard, &keys),
            false => SourceLedger::open(from, shard, &keys),
        };
        let source = source.context("--from")?;
        let to_key_file = args.to_key_file.as_deref().filter(|_| shard == own_shard);
        let mut target = RestoreTarget::open((to, shard), &key_file, &keys, to_key_file).context("--to")?;
        let first_compared = match args.compare {
            Comparison::All => Height(1),
            Comparison::New => target.journal.head().height.max(Height(1)),
        };
        let bar = progress_bar("copying", source.height);
        copy_missing_blocks(&source, &mut target, &bar)?;
        bar.set_message("comparing");
        let history = compare_chains(&source, &*target.reader(), first_compared, &bar)?;
        bar.finish_and_clear();
        Ok((source, target, history, first_compared))
    };
    let (source, target, history, first_compared) = copy(&source_location, &target_location, own_shard)?;
    let mut added = Vec::new();
    // A partial comparison does not see the blocks that added shards earlier, but their journals exist.
    for shard in (1..=u8::MAX.into()).filter(|_| args.shard.is_none() && own_shard == 0) {
        let from = source_location.of_embedded_shard(shard);
        let is_recorded = history.added_by(TimestampNs::MAX).contains(&shard);
        if !is_recorded && args.compare == Comparison::All {
            break;
        }
        if !holds_journal(&from, shard, &keys)? {
            ensure!(
                !is_recorded,
                "--from: the journal of shard {shard} is missing. If each shard has its own process, copy each with --shard"
            );
            break;
        }
        added.push(
            copy(&from, &target_location.of_embedded_shard(shard), shard)
                .with_context(|| format!("shard {shard}"))?,
        );
    }
    // Shard 0 is finished last, so that no node starts on an incomplete ledger.
    for target in added
        .into_iter()
        .map(|(_, target, ..)| target)
        .chain([target])
        .filter(|_| !args.ahead)
    {
        drop(target.finish(&keys)?);
    }
    print_report(args, &source, first_compared, started_at);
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

fn print_report(args: &MigrateArgs, source: &SourceLedger, first_compared: Height, started_at: Instant) {
    let (height, hash) = (source.height, source.hash);
    if args.json {
        let report = json!({
            "from": args.from,
            "to": args.to,
            "height": height.0.to_string(),
            "hash": hex(&hash.0),
            "blocks_compared": height.0 + 1 - first_compared.0,
            "complete": !args.ahead,
            "seconds": started_at.elapsed().as_secs_f64(),
        });
        println!("{report:#}");
    } else {
        println!("height     {height}");
        println!("hash       {}", hex(&hash.0));
        let (from, to) = (&args.from, &args.to);
        match args.ahead {
            true => println!(
                "copied ahead: to complete {to}, stop the nodes and run this command without --ahead"
            ),
            false => println!("migrated: every block of {from} is in {to} with the same hash"),
        }
    }
}

impl MigrateArgs {
    fn source_location(&self) -> Result<JournalLocation> {
        let mut location = self
            .durability
            .parse_location(&self.from, self.from_password_file.as_deref())
            .context("--from")?;
        if let (JournalLocation::Postgres(options), Some(path)) = (&mut location, &self.from_config) {
            let archive = server::config::Config::read(path)?.archive;
            options.archives = Some(
                archive
                    .context("--from-config: has no [archive]")?
                    .pruned_blocks(),
            );
        }
        Ok(location)
    }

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

/// A ledger up to a fixed final block.
struct SourceLedger {
    height: Height,
    hash: BlockHash,
    reader: Arc<dyn BlockReader>,
    /// Held to keep the journal's term or the directory's lock.
    _journal: Option<Box<dyn Journal>>,
    _lock: Option<DirectoryLock>,
}

impl SourceLedger {
    /// Opens the blocks that are final now, without disturbing the writer.
    fn open_live(location: &JournalLocation, shard: u32, keys: &KeyRing) -> Result<Self> {
        let JournalLocation::Postgres(options) = location else {
            bail!("--ahead needs PostgreSQL as the source, because a running node locks its directory");
        };
        let reader = PostgresReader::open(options.connect.clone(), ShardId(shard), keys.clone())?
            .with_archives(options.archives.clone());
        let height = reader.head();
        let hash = match height {
            Height(0) => BlockHash::default(),
            _ => reader.read(height)?.hash,
        };
        Ok(Self {
            height,
            hash,
            reader: Arc::new(reader),
            _journal: None,
            _lock: None,
        })
    }

    /// Opens a ledger and locks it against changes.
    fn open(location: &JournalLocation, shard: u32, keys: &KeyRing) -> Result<Self> {
        let journal = match location {
            JournalLocation::Directory(directory) => {
                let (lock, reader) = (lock_for_reading(directory)?, read_local(directory, keys)?);
                let height = reader.head();
                ensure!(height > Height(0), "the journal is empty");
                return Ok(Self {
                    height,
                    hash: reader.read(height)?.hash,
                    reader,
                    _journal: None,
                    _lock: lock,
                });
            }
            JournalLocation::Postgres(options) => {
                let mut journal = PostgresJournal::open(for_shard(options, shard), keys.clone())?;
                if journal.head().height == Height(0) {
                    bail!("the journal is empty");
                }
                // Starting a term fences off any remaining writer and shows whether the last block is final.
                // The new block gets the earliest valid timestamp, regardless of the local clock.
                journal.begin_term(random_writer_id()?, TimestampNs(0))?;
                journal
            }
        };
        let head = journal.head();
        Ok(Self {
            height: head.height,
            hash: head.hash,
            reader: journal.reader(),
            _journal: Some(Box::new(journal)),
            _lock: None,
        })
    }
}

fn copy_missing_blocks(source: &SourceLedger, target: &mut RestoreTarget, bar: &ProgressBar) -> Result<()> {
    const UNRELATED_BLOCKS_MESSAGE: &str =
        "--to: the target holds different blocks from an interrupted command; empty it and try again";
    let target_head = target.journal.head();
    if target_head.height > source.height {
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

fn enables_privacy(entry: &journal::Entry) -> bool {
    use controls_state::privacy::PrivacySetting::Enable;
    use controls_state::{Action, Content, Setting};
    let journal::Command::Controls(command) = &entry.command else {
        return false;
    };
    match &command.action {
        Action::Set(setting) => matches!(setting, Setting::Privacy(Enable { .. })),
        Action::Propose(new) => matches!(new.content, Content::Setting(Setting::Privacy(Enable { .. }))),
        _ => false,
    }
}

/// Rereads both chains from `first` to the last block and compares their hashes. Returns the shards that those blocks add.
fn compare_chains(
    source: &SourceLedger,
    target: &dyn BlockReader,
    first: Height,
    bar: &ProgressBar,
) -> Result<ShardHistory> {
    let (mut target_blocks, mut history) = (target.scan(first), ShardHistory::default());
    for block in source.reader.scan(first) {
        let block = block.context("--from")?;
        let Some(target_block) = target_blocks.next() else {
            bail!("--to: block {} is missing", block.height);
        };
        require_same_hash(block.hash, target_block.context("--to")?.hash, block.height)?;
        history.add(&block);
        if block.entries.iter().any(enables_privacy) {
            bar.suspend(|| eprintln!("note: this ledger uses privacy. Unless a standalone node finds `account-keys` beside its key file, set `privacy.key_store` to its key store on every new node, or payments with text are refused"));
        }
        bar.set_position(block.height.0);
    }
    if target_blocks.next().is_some() || target.head() != source.height {
        bail!("--to: holds more blocks than --from");
    }
    Ok(history)
}
