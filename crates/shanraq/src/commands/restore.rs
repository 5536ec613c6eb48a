//! `shanraq restore`: builds a ledger from its archive, optionally as of an earlier point. The restore either
//! reaches its target or fails.

use crate::commands::restore_point::RestorePointArgs;
use crate::commands::serve::announce;
use anyhow::{Context, Result, anyhow, bail};
use archive::{ArchiveError, Archiver, Chain, Store};
use backup::archive_store::StoreArgs;
use backup::archive_timeline::TimelineArgs;
use backup::archiving::TEST_RESTORE_MARKER;
use backup::copying::{Cut, copy_blocks, required_bytes};
use backup::lost_history::{Governance, LeaveOutArgs, ListSource, ListWriter, Loss, Plan, read_timelines};
use backup::restore_target::{
    DurabilityArgs, JournalLocation, RestoreTarget, read_keys, unfinished_journal_path,
};
use backup::shard_set::ShardHistory;
use controls::recovery::GapCause;

use backup::timestamp::format_timestamp;
use clap::Args;
use journal::{BlockReader, Entry, Head};
use ledger::Height;
use node::SystemClock;
use serde_json::json;
use server::address;
use server::config::Config;
use service::causes::format_chain;

use std::net::SocketAddr;
use std::num::NonZeroU8;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;
use storage::hex;
use storage::{FileSystem, KeyRing, Storage};

/// Restore a ledger from its archive, optionally to a point in time.
///
/// Every block is verified, and the command fails if anything before the target is missing. The destination
/// must be empty; in PostgreSQL, create its schema with `shanraq journal migrate`. The restored ledger starts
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
    /// The ledger's data key file. It is copied next to the restored ledger.
    #[arg(long)]
    key_file: PathBuf,
    #[command(flatten)]
    key_store: super::key_store::KeyStoreArgs,
    /// The destination: a directory, or `postgresql://user@host:port/database` for a member of
    /// `shanraq_writer`.
    #[arg(long, required_unless_present_any = ["discarded", "serve", "dry_run"])]
    to: Option<String>,
    /// The destination of an added shard that runs in a process of its own. Give it once for each such shard.
    /// Default: with shard 0, as a standalone node keeps it.
    #[arg(long, value_name = "SHARD=DESTINATION", value_parser = parse_shard_destination, requires = "to")]
    shard_to: Vec<(u32, String)>,
    /// A file with the password of the user in `--to` and `--shard-to`.
    #[arg(long)]
    to_password_file: Option<PathBuf>,
    #[command(flatten)]
    durability: DurabilityArgs,
    /// Write everything booked after the restore target to this new file, for replay with `shanraq transfer
    /// replay`. Without `--to`, only this file is written.
    #[arg(long, alias = "left-out", value_name = "FILE")]
    discarded: Option<PathBuf>,
    #[command(flatten)]
    leave_out: LeaveOutArgs,
    /// Only show what the restore would keep and undo.
    #[arg(long, conflicts_with = "serve")]
    dry_run: bool,
    /// A test restore: write nothing to the archive. A node refuses to archive a directory that was restored this way.
    #[arg(long, requires = "to")]
    test: bool,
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
    let destination = args
        .to
        .as_deref()
        .map(|to| args.parse_location(to).context("--to"));
    let destination = destination.transpose()?.filter(|_| !args.dry_run);
    let keys = read_keys(&args.key_file)?;
    let store = args.open_archive().context("--from")?;
    let timeline = args.line.find(&store)?;
    let first = Chain::open(store, keys.clone(), &timeline).context("--from")?;
    let parts = args.until.plan(first, &keys, args.is_list_only())?;
    if parts.len() > 1 && args.until.is_default() {
        warn_of_later_writes(&parts)?;
    }
    if args.serve {
        return server::point_in_time::serve(
            parts,
            (keys, args.key_store.open()?),
            args.listen,
            |address, node| announce(args.json, address, &Config::default(), node),
        );
    }
    let locations = destination
        .map(|first| args.locations(first, parts.len()))
        .transpose()?;
    for (location, (chain, cut)) in locations.iter().flatten().zip(&parts) {
        if let JournalLocation::Directory(directory) = location {
            require_disk_space(directory, chain, cut)?;
        }
    }
    if let Some(file) = args.discarded.as_deref().filter(|file| file.exists()) {
        bail!("--discarded: {} already exists", file.display());
    }
    // A mistyped name must fail before anything is written.
    if locations.is_some() && !args.leave_out.leave_out.is_empty() {
        plan_loss(args, &parts, &keys, None)?;
    }
    let copy = locations
        .as_deref()
        .map(|it| copy_ledger(args, it, &parts, &keys))
        .transpose()?;
    let PlannedLoss {
        loss,
        plan,
        later_shards,
        unreadable_shards,
    } = plan_loss(args, &parts, &keys, copy.as_ref().map(|it| &it.governance))?;
    let restored_head = match copy.zip(locations.as_deref()) {
        Some((copy, locations)) => {
            // Shard 0 is finished last, so that no node starts on an incomplete ledger.
            for (shard, mut target) in copy.targets.into_iter().enumerate().rev() {
                let journal = &mut *target.journal;
                if shard == 0 {
                    plan.append_to(journal)
                } else {
                    plan.pause_shard(journal)
                }
                .context("--to")?;
                finish(args, target, &locations[shard], &parts[shard], &keys)?;
            }
            copy.head
        }
        None => Head::from_block(&parts[0].0.block(parts[0].1.height)?),
    };
    if !args.is_list_only() {
        plan.describe().iter().for_each(|line| eprintln!("{line}"));
    }
    let discarded_transfers = args.discarded.as_deref().filter(|_| !args.dry_run).map(|file| {
        let sources: Vec<ListSource> = parts
            .iter()
            .chain(&later_shards)
            .map(|(chain, cut)| (chain as _, *cut))
            .collect();
        let list = ListWriter {
            loss: &loss,
            plan: &plan,
            keys: &keys,
            cipher: &args.key_store.cipher(keys.clone())?,
        };
        let discarded_transfers = list.write_file(&sources, file);
        let state = if locations.is_some() {
            "the ledger is restored, but the list was not written"
        } else {
            "no list was written"
        };
        discarded_transfers.map_err(|error| anyhow!("--discarded: {state}: {}", format_chain(&error)))
    });
    let discarded_transfers = discarded_transfers.transpose()?;
    if discarded_transfers.is_some() && !unreadable_shards.is_empty() {
        let restored = if locations.is_some() {
            "the ledger is restored, but "
        } else {
            ""
        };
        bail!(
            "--discarded: {restored}the list is incomplete: {}",
            unreadable_shards.join("; ")
        );
    }
    unreadable_shards
        .iter()
        .for_each(|message| eprintln!("warning: {message}"));
    print_report(args, &parts, &restored_head, discarded_transfers, &plan, started)
}

impl RestoreArgs {
    fn is_list_only(&self) -> bool {
        self.to.is_none() && !self.serve && !self.dry_run
    }

    /// Opens the whole archive or, for a list, the folder of one added shard in it.
    fn open_archive(&self) -> Result<Arc<Store>> {
        let folder = self
            .from
            .trim_end_matches('/')
            .rsplit_once("/shards/")
            .filter(|_| self.is_list_only());
        match folder.and_then(|(root, number)| Some((root, number.parse::<NonZeroU8>().ok()?))) {
            Some((root, shard)) => Ok(Arc::new(self.store.open(root)?.for_shard(shard.get().into())?)),
            None => self.store.open(&self.from),
        }
    }

    fn parse_location(&self, text: &str) -> Result<JournalLocation> {
        self.durability
            .parse_location(text, self.to_password_file.as_deref())
    }

    /// The destination of each shard. One that did not exist at the target needs none.
    fn locations(&self, first: JournalLocation, shard_count: usize) -> Result<Vec<JournalLocation>> {
        let mut locations = vec![first];
        for shard in 1..shard_count as u32 {
            locations.push(match self.shard_to.iter().find(|(number, _)| *number == shard) {
                Some((_, to)) => self.parse_location(to).context("--shard-to")?,
                None if self.shard_to.is_empty() => locations[0].of_embedded_shard(shard),
                None => bail!("--shard-to: shard {shard} has no destination"),
            });
        }
        Ok(locations)
    }
}

struct PlannedLoss {
    loss: Loss,
    plan: Plan,
    /// The shards that were added after the target. All of their entries are lost.
    later_shards: Vec<(Chain, Cut)>,
    /// A message for each such shard whose archive cannot be opened.
    unreadable_shards: Vec<String>,
}

/// Reads what all timelines hold after the cuts. `at_cut` is the state of shard 0 there, if it is known.
fn plan_loss(
    args: &RestoreArgs,
    parts: &[(Chain, Cut)],
    keys: &KeyRing,
    mut at_cut: Option<&Governance>,
) -> Result<PlannedLoss> {
    let mut tails = Vec::new();
    for (chain, cut) in parts {
        tails.extend(read_timelines(chain, cut, keys, at_cut.take()).context("--from")?);
    }
    let mut later_shards = Vec::new();
    let mut unreadable_shards = Vec::new();
    if !tails[0].added_shards().is_empty() {
        let first = &parts[0].0;
        let history = ShardHistory::read(first)?;
        for shard in tails[0].added_shards() {
            let chain = match history.open(first.store(), keys, shard) {
                Ok(chain) => chain,
                Err(error) => {
                    unreadable_shards
                        .push(format!("the bookings of shard {shard} cannot be read: {error:#}"));
                    continue;
                }
            };
            let cut = Cut::after_block(&chain.block(Height(1))?);
            tails.extend(read_timelines(&chain, &cut, keys, None)?);
            later_shards.push((chain, cut));
        }
    }
    let loss = Loss {
        cause: GapCause::Restore,
        tails,
        leave_out: args.leave_out.leave_out.clone(),
        has_list: args.discarded.is_some(),
    };
    let plan = loss.plan(loss.surviving(), keys)?;
    Ok(PlannedLoss {
        loss,
        plan,
        later_shards,
        unreadable_shards,
    })
}

/// The unfinished journals of all shards, up to their cuts.
struct CopiedLedger {
    targets: Vec<RestoreTarget>,
    /// The last block of shard 0, and the state after it.
    head: Head,
    governance: Governance,
}

fn copy_ledger(
    args: &RestoreArgs,
    locations: &[JournalLocation],
    parts: &[(Chain, Cut)],
    keys: &KeyRing,
) -> Result<CopiedLedger> {
    let open = |shard: usize| -> Result<RestoreTarget> {
        let (location, (chain, cut)) = (&locations[shard], &parts[shard]);
        let target =
            RestoreTarget::open((location, shard as u32), &args.key_file, keys, None).context("--to")?;
        require_matching_prefix(chain, cut, &target.journal.head(), location)?;
        Ok(target)
    };
    let (mut first, (chain, cut)) = (open(0)?, &parts[0]);
    let mut governance = Governance::read(&*first.reader(), first.journal.head().height).context("--to")?;
    let head = copy_blocks(chain, cut, &mut *first.journal, |entry| governance.add(entry))?;
    if governance.added_shards >= parts.len() {
        bail!(
            "--from: the ledger has a shard {}, but the archive has none of its blocks",
            parts.len()
        );
    }
    let mut targets = vec![first];
    for (shard, (chain, cut)) in parts.iter().enumerate().skip(1) {
        let fill =
            |mut target: RestoreTarget| copy_blocks(chain, cut, &mut *target.journal, |_| ()).map(|_| target);
        targets.push(
            open(shard)
                .and_then(fill)
                .with_context(|| format!("shard {shard}"))?,
        );
    }
    Ok(CopiedLedger {
        targets,
        head,
        governance,
    })
}

/// Releases one shard's journal for its nodes, and starts its new timeline in the archive.
fn finish(
    args: &RestoreArgs,
    target: RestoreTarget,
    location: &JournalLocation,
    (chain, cut): &(Chain, Cut),
    keys: &KeyRing,
) -> Result<()> {
    // The marker is written before the journal is finished, so that an interruption cannot leave a test
    // restore without it.
    if let JournalLocation::Directory(directory) = location {
        let marker = directory.join(TEST_RESTORE_MARKER);
        match args.test {
            true => FileSystem.replace(&marker, b"").context("--test")?,
            false if marker.exists() => FileSystem.remove(&marker).context("--to")?,
            false => {}
        }
    }
    let (blocks, _lock) = target.finish(keys)?;
    if args.test {
        return Ok(());
    }
    // A truncated block has a different hash, so it starts the new timeline.
    let last_shared_height = Height(cut.height.0 - u64::from(!cut.is_whole_block));
    let branch_result = Archiver::with_new_timeline(chain.store().clone(), &*blocks, last_shared_height)
        .and_then(|mut archiver| {
            archiver.upload(&*blocks)?;
            archiver.record_completeness(SystemClock::wall_clock_now())
        });
    if let Err(error) = branch_result {
        eprintln!(
            "warning: cannot start a timeline for the restored ledger; configure its node with a different archive: {error}"
        );
    }
    Ok(())
}

/// The entries of a chain after its cut.
fn entries_after<'a>(
    chain: &'a Chain,
    cut: &'a Cut,
) -> impl Iterator<Item = Result<Entry, ArchiveError>> + 'a {
    chain
        .blocks(cut.height, chain.head())
        .flat_map(|block| match block {
            Ok(block) => cut.entries_after(&block).iter().cloned().map(Ok).collect(),
            Err(error) => vec![Err(error)],
        })
}

/// The shard whose archive ends first limits the restore of all others.
fn warn_of_later_writes(parts: &[(Chain, Cut)]) -> Result<()> {
    for (shard, (chain, cut)) in parts.iter().enumerate() {
        let is_write = |entry: &Result<Entry, _>| {
            entry
                .as_ref()
                .map_or(true, |it| it.command.ledger_body().is_some())
        };
        if let Some(entry) = entries_after(chain, cut).find(is_write) {
            eprintln!(
                "warning: the writes of shard {shard} from {} on are not restored, because the archive of another shard \
                 ends earlier; --discarded lists them",
                format_timestamp(entry.with_context(|| format!("shard {shard}"))?.timestamp)
            );
        }
    }
    Ok(())
}

/// Checks free disk space for a full restore. A resumed restore is exempt, because it already occupies part
/// of that space.
fn require_disk_space(directory: &Path, chain: &Chain, cut: &Cut) -> Result<()> {
    if cut.height < chain.head() || unfinished_journal_path(directory).exists() {
        return Ok(());
    }
    let existing_ancestor = directory.ancestors().find(|path| path.exists());
    let available = FileSystem.available_bytes(existing_ancestor.unwrap_or(Path::new(".")))?;
    let needed_bytes = required_bytes(chain);
    if available < needed_bytes {
        bail!("--to: the restore needs {needed_bytes} bytes, but the disk has only {available} free");
    }
    Ok(())
}

/// Checks that any blocks left by an interrupted restore are a prefix of the chain being restored.
fn require_matching_prefix(
    chain: &Chain,
    cut: &Cut,
    existing_head: &Head,
    location: &JournalLocation,
) -> Result<()> {
    let is_within_cut =
        existing_head.height < cut.height || existing_head.height == cut.height && cut.is_whole_block;
    if existing_head.height == Height(0)
        || is_within_cut && chain.block(existing_head.height)?.hash == existing_head.hash
    {
        return Ok(());
    }
    let remedy = match location {
        JournalLocation::Directory(directory) => {
            format!("remove {}", unfinished_journal_path(directory).display())
        }
        JournalLocation::Postgres(_) => {
            "run `drop schema shanraq cascade` and `shanraq journal migrate`".to_owned()
        }
    };
    bail!("--to: the target holds different blocks from an interrupted command; {remedy}, then try again")
}

fn print_report(
    args: &RestoreArgs,
    parts: &[(Chain, Cut)],
    restored_head: &Head,
    discarded_transfers: Option<u64>,
    plan: &Plan,
    started: Instant,
) -> Result<()> {
    let mut report = json!({
        "height": restored_head.height.0.to_string(),
        "hash": hex(&restored_head.hash.0),
        "last_block": format_timestamp(restored_head.timestamp),
        "left_out_blocks": parts.iter().map(|(chain, cut)| chain.head().0.saturating_sub(cut.height.0)).sum::<u64>(),
        "seconds": started.elapsed().as_secs_f64(),
    });
    if let Some(transfers) = discarded_transfers {
        report["left_out_transfers"] = json!(transfers);
    }
    if args.to.is_some() {
        report["access_changes_kept"] = json!(plan.access_changes);
    }
    if args.json && !args.is_list_only() {
        report["restrictions_kept"] = json!(plan.kept);
        report["restrictions_left_out"] = json!(plan.left_out);
        report["undone"] = json!(plan.undone);
        report["waiting"] = json!(plan.waiting);
    }
    if parts.len() > 1 {
        report["shards"] = json!(parts.len());
    }
    for damage in parts.iter().flat_map(|(chain, _)| chain.damage()) {
        eprintln!("warning: {damage}");
    }
    crate::output::print(&[report], args.json)
}
