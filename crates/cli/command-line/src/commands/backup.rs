//! `shanraq backup`: inspects and maintains an archive, and archives the ledger of a stopped node.

use super::backup_base::{self, BaseBackupAction};
use super::backup_bundle::{self, CreateBundleArgs, UnpackArgs};
use super::backup_verify;
use crate::output;
use anyhow::{Context, Result, bail};
use archive::{ArchiveError, Archiver, Chain, ScrubEvent, Scrubber, Store, UploadSummary, ledger_name};
use backup::archive_store::StoreArgs;
use backup::archive_timeline::{TimelineArgs, non_empty_timelines};
use backup::archiving::{base_backups, require_no_test_restore};
use backup::data_directory::{embedded_shards, require_ledger, shard_of};
use backup::restore_target::{lock_for_reading, read_keys, read_local};
use backup::shard_set::ShardHistory;
use backup::timestamp::format_timestamp;
use clap::{Args, Subcommand};
use journal::BlockReader;
use ledger::{Height, TimestampNs};
use node::{DataLayout, NodeOptions, SystemClock};
use serde_json::{Value, json};
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use storage::KeyRing;
use storage::hex;

/// Maintain a ledger's archive, and restore from it.
///
/// `[archive]` in a node's configuration keeps it up to date. An archive is `file:///path` or `s3://bucket/path`.
#[derive(Debug, Args)]
pub struct BackupArgs {
    #[command(subcommand)]
    action: Action,
    #[command(flatten)]
    store: StoreArgs,
    /// Print JSON.
    #[arg(long, global = true)]
    json: bool,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Let a ledger write again although a restored copy has replaced it. That copy then stops writing.
    ///
    /// The payments and restrictions of the copy are not carried over. To keep its restrictions, restore instead.
    Reclaim {
        /// The data directory of a node that reports NOD-0041. The node may be running.
        #[arg(long)]
        dir: PathBuf,
        /// The ledger's archive.
        #[arg(long)]
        to: String,
    },
    /// Archive the ledger of a stopped node. Existing objects are checked, and missing or damaged blocks are written again.
    Create {
        /// The node's data directory.
        #[arg(long, default_value = "shanraq-data")]
        dir: PathBuf,
        /// The node's data key file. Default: `keys` in the data directory.
        #[arg(long)]
        key_file: Option<PathBuf>,
        /// Archive URL.
        #[arg(long)]
        to: String,
    },
    /// List the ledgers and timelines in an archive, and the range that each covers.
    List {
        /// Archive URL.
        #[arg(long)]
        from: String,
    },
    #[command(flatten)]
    Point(BaseBackupAction),
    /// Upload an encrypted recovery bundle (data keys and other files) and print its recovery key.
    ///
    /// Store the key offline, or split it into shares, one line per person. Anyone with the key and read
    /// access to the archive can decrypt the ledger.
    Bundle(CreateBundleArgs),
    /// Extract a recovery bundle with its recovery key.
    Unpack(UnpackArgs),
    /// List the writes that an automatic rejoin has salvaged from a lost region, for `shanraq transfer replay`.
    LostWrites(super::backup_lost_writes::LostWritesArgs),
    /// Check every block, every base backup and the newest recovery bundle. Exits with 2 if something is missing or damaged.
    Verify {
        /// Archive URL.
        #[arg(long)]
        from: String,
        /// The ledger's data key file.
        #[arg(long)]
        key_file: PathBuf,
        #[command(flatten)]
        line: TimelineArgs,
    },
    Restore(Box<super::restore::RestoreArgs>),
}

/// Runs the command. Returns false if verification found a problem.
pub fn run(args: &BackupArgs) -> Result<bool> {
    match &args.action {
        Action::Restore(args) => super::restore::run(args).map(|()| true),
        Action::Create { dir, key_file, to } => {
            let key_file = key_file
                .clone()
                .unwrap_or_else(|| DataLayout::new(&NodeOptions::new(dir)).key_file);
            // The lock of shard 0 keeps the node from starting until every shard is archived.
            require_ledger(dir)?;
            let _lock = lock_for_reading(dir)?;
            require_all_shards(dir, &key_file)?;
            let mut summaries = vec![create(args, dir, &key_file, to)?];
            for (shard, directory) in embedded_shards(dir) {
                let summary =
                    create(args, &directory, &key_file, to).with_context(|| format!("shard {shard}"))?;
                summaries.push(with_shard(summary, shard));
            }
            output::print(&summaries, args.json).map(|()| true)
        }
        Action::Reclaim { dir, to } => {
            let replaced = backup::archiving::reclaim(dir, &*args.store.open(to).context("--to")?)?;
            eprintln!(
                "warning: this ledger lacks the payments, freezes and revocations of timeline {replaced}"
            );
            output::print(&[json!({ "replaced_timeline": replaced })], args.json).map(|()| true)
        }
        Action::Bundle(bundle_args) => {
            backup_bundle::create(bundle_args, &args.store, args.json).map(|()| true)
        }
        Action::Unpack(unpack_args) => {
            backup_bundle::unpack(unpack_args, &args.store, args.json).map(|()| true)
        }
        Action::LostWrites(lost) => {
            super::backup_lost_writes::run(lost, &args.store, args.json).map(|()| true)
        }
        Action::List { from } => list(args, from).map(|()| true),
        Action::Point(action) => backup_base::run(action, &args.store, args.json).map(|()| true),
        Action::Verify { from, key_file, line } => {
            let store = args.store.open(from)?;
            backup_verify::run(&store, &line.find(&store)?, &read_keys(key_file)?, args.json)
        }
    }
}

/// A directory that holds any added shard must hold all of them.
fn require_all_shards(directory: &Path, key_file: &Path) -> Result<()> {
    if !DataLayout::shard_directory(directory, 1)
        .parent()
        .is_some_and(Path::exists)
    {
        return Ok(());
    }
    let (journal, mut history) = (
        read_local(directory, &read_keys(key_file)?)?,
        ShardHistory::default(),
    );
    for block in journal.scan(Height(1)) {
        history.add(&block?);
    }
    let mut shards = history.added_by(TimestampNs::MAX);
    match shards.find(|shard| shard_of(&DataLayout::shard_directory(directory, *shard)) != *shard) {
        Some(shard) => bail!("--dir: the journal of shard {shard} is missing"),
        None => Ok(()),
    }
}

/// Names an added shard in a line of output.
pub(super) fn with_shard(mut line: Value, shard: u32) -> Value {
    if shard > 0 {
        line["shard"] = shard.into();
    }
    line
}

fn create(args: &BackupArgs, directory: &Path, key_file: &Path, archive_url: &str) -> Result<Value> {
    require_no_test_restore(directory).context("--dir")?;
    let keys = read_keys(key_file)?;
    let blocks = read_local(directory, &keys)?;
    let store = args.store.open(archive_url).context("--to")?;
    let store = Arc::new(store.for_shard(shard_of(directory))?);
    if let Err(ArchiveError::OtherLedger { ledgers: found, .. }) =
        store.require_no_other_ledger(Some(&ledger_name(&*blocks)?))
    {
        eprintln!(
            "warning: the archive already holds another ledger ({found}), so commands will need --ledger from now on"
        );
    }
    let mut archiver = Archiver::new(store.clone());
    let mut uploaded = archiver.upload_and_merge(&*blocks)?;
    let repaired_blocks = fill_gaps(&store, &*blocks, &keys, &mut uploaded)?;
    // The lock proves that no node has written since the last block.
    archiver.record_completeness(SystemClock::after(blocks.read(blocks.head())?.timestamp).trusted_now())?;
    if shard_of(directory) == 0 {
        backup::key_store_copy::update_beside(&store, &ledger_name(&*blocks)?, key_file, &keys)?;
    }
    let base_backup =
        base_backups::store_base_backup(&store, &*blocks, &NodeOptions::new(directory), &keys, |_| true)?;
    Ok(json!({
        "height": uploaded.height.0.to_string(),
        "timeline": archiver.timeline().map(|it| it.name.clone()),
        "objects": uploaded.objects,
        "bytes": uploaded.bytes,
        "repaired_blocks": repaired_blocks,
        "point": base_backup.map(|backup| backup.height.0.to_string()),
    }))
}

/// Reads the archive back and uploads missing or damaged blocks again. Returns the number repaired.
fn fill_gaps(
    store: &Arc<Store>,
    blocks: &dyn BlockReader,
    keys: &KeyRing,
    uploaded: &mut UploadSummary,
) -> Result<u64> {
    let hash_at = |height| Ok::<_, ArchiveError>(blocks.read(height)?.hash);
    let timeline = store.timeline_of(&ledger_name(blocks)?, blocks.head(), hash_at)?;
    let timeline = timeline.context("--to: the blocks that were just written are not in the archive")?;
    let mut repaired = 0;
    let observer = &mut |event: ScrubEvent<'_>| {
        match event {
            ScrubEvent::Damaged(error) => eprintln!("warning: {error}"),
            ScrubEvent::Repaired { blocks, bytes } => {
                repaired += blocks;
                uploaded.objects += 1;
                uploaded.bytes += bytes;
            }
            _ => {}
        }
        ControlFlow::Continue(())
    };
    Scrubber {
        store,
        timeline: &timeline,
        blocks,
        keys,
        observer,
    }
    .run(blocks.head())?;
    let chain = Chain::open(store.clone(), keys.clone(), &timeline)?;
    let newer_blocks = chain
        .blocks(blocks.head(), chain.head())
        .try_for_each(|block| block.map(drop));
    newer_blocks
        .context("--to: the archive extends beyond this data directory and has a gap in that range")?;
    Ok(repaired)
}

fn list(args: &BackupArgs, archive_url: &str) -> Result<()> {
    let store = args.store.open(archive_url)?;
    let mut rows = timeline_rows(&store)?;
    if rows.is_empty() {
        bail!("no ledger found in {archive_url}");
    }
    for shard in store.added_shards()? {
        rows.extend(
            timeline_rows(&store.for_shard(shard)?)?
                .into_iter()
                .map(|row| with_shard(row, shard)),
        );
    }
    output::print(&rows, args.json)
}

fn timeline_rows(store: &Store) -> Result<Vec<Value>> {
    let mut rows = Vec::new();
    for ledger in store.ledgers()? {
        for (timeline, extent) in non_empty_timelines(store, &ledger)? {
            let height = extent.last_readable.map_or(Height(0), |end| end.height);
            if height < extent.height {
                eprintln!(
                    "warning: timeline {} reached block {}, but its newest objects are missing or damaged",
                    timeline.name, extent.height
                );
            }
            rows.push(json!({
                "ledger": ledger,
                "timeline": timeline.name,
                "line": timeline.name,
                "from_height": timeline.first_height.0.to_string(),
                "height": height.0.to_string(),
                "hash": extent.last_readable.map(|end| hex(&end.hash.0)),
                "last_block": extent.last_readable.map(|end| format_timestamp(end.timestamp)),
                "complete_until": extent.recovery_point().map(format_timestamp),
            }));
        }
    }
    Ok(rows)
}
