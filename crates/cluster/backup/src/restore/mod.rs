//! Builds a ledger from its archive, optionally as of an earlier point. A restore either reaches its target or fails.

mod base_backup;
mod outline;
mod point;
mod resumption;
mod succession;
mod whole_requests;

pub use point::RestorePoint;

use crate::archive_store::StoreArgs;
use crate::archive_timeline::TimelineArgs;
use crate::copying::{Cut, copy_blocks, copy_without_decoding, required_bytes};
use crate::lost_history::{Governance, ListSource, ListWriter, Loss, Plan, read_timelines};
use crate::notice::{Notice, Notify};
use crate::restore_target::{
    DurabilityArgs, JournalLocation, RestoreTarget, read_keys, unfinished_journal_path,
};
use crate::shard_set::ShardHistory;
use crate::timestamp::format_timestamp;
use account_keys::{AccountKeys, DirectoryStore};
use anyhow::{Context, Result, anyhow, bail};
use archive::{ArchiveError, Archiver, Chain, Store};
use controls_state::recovery::GapCause;
use journal::{BlockReader, Entry, Head};
use ledger::Height;
use node::{MetadataCipher, SystemClock, TEST_RESTORE_MARKER};
use runtime::causes::format_chain;
use std::num::NonZeroU8;
use std::path::Path;
use std::sync::Arc;
use storage::{FileSystem, KeyRing, Storage};

/// What to restore, and where. Errors name a field by its option in `shanraq backup restore`.
pub struct RestoreOptions<'a> {
    /// The archive's URL.
    pub from: &'a str,
    pub store: &'a StoreArgs,
    pub timeline: &'a TimelineArgs,
    pub until: RestorePoint,
    pub key_file: &'a Path,
    /// Called only when the replay list is written.
    pub open_cipher: &'a dyn Fn(KeyRing) -> Result<MetadataCipher>,
    /// Whether a ledger with account keys is refused unless the default store beside the key file has them.
    pub needs_default_key_store: bool,
    /// A directory or a PostgreSQL URL. Without it, no ledger is written.
    pub to: Option<&'a str>,
    /// The destinations of the added shards, by number. If empty, they are kept with shard 0.
    pub shard_to: &'a [(u32, String)],
    /// Refuses to keep an added shard with shard 0.
    pub separate_shards: bool,
    pub to_password_file: Option<&'a Path>,
    pub durability: &'a DurabilityArgs,
    /// The new file for the replay list of everything after the target.
    pub discarded: Option<&'a Path>,
    /// The names of the restrictions not to carry over.
    pub leave_out: &'a [String],
    /// Writes nothing.
    pub dry_run: bool,
    /// Writes nothing to the archive, and marks a directory so that no node archives it.
    pub test: bool,
    /// Uses no base backup, and decodes every block.
    pub full_replay: bool,
}

/// What a restore did, or what it would do.
pub struct RestoreReport {
    /// The last restored block of shard 0.
    pub head: Head,
    /// The new timeline of shard 0, if one was started.
    pub timeline: Option<String>,
    pub shards: usize,
    /// The blocks after the target, on all restored shards.
    pub discarded_blocks: u64,
    /// The transfers in the replay list, if one was written.
    pub discarded_transfers: Option<u64>,
    /// The later changes that were kept or undone.
    pub plan: Plan,
}

/// The archived ledger as of the target.
pub struct Source {
    pub keys: KeyRing,
    /// Each shard's chain, and its last entry to restore.
    pub parts: Vec<(Chain, Cut)>,
}

impl Source {
    /// Finds the target in the archive, and writes nothing.
    pub fn open(options: &RestoreOptions<'_>, notify: Notify<'_>) -> Result<Self> {
        let keys = read_keys(options.key_file)?;
        let store = options.open_archive().context("--from")?;
        let timeline = options.timeline.find(&store)?;
        let first = Chain::open(store, keys.clone(), &timeline).context("--from")?;
        let parts = options.until.plan(first, &keys, options, notify)?;
        if parts.len() > 1 && options.until == RestorePoint::End {
            warn_of_later_writes(&parts, notify)?;
        }
        Ok(Self { keys, parts })
    }
}

/// Restores the ledger, or resumes an interrupted restore.
pub fn run(options: &RestoreOptions<'_>, notify: Notify<'_>) -> Result<RestoreReport> {
    let destination = options.to.map(|to| options.parse_location(to).context("--to"));
    let destination = destination.transpose()?.filter(|_| !options.dry_run);
    let Source { keys, parts } = Source::open(options, notify)?;
    let last_claim = parts[0]
        .0
        .store()
        .last_claim_number(&parts[0].0.timeline().ledger)
        .context("--from")?;
    let locations = destination
        .map(|first| options.locations(first, parts.len()))
        .transpose()?;
    for (location, (chain, cut)) in locations.iter().flatten().zip(&parts) {
        if let JournalLocation::Directory(directory) = location {
            require_disk_space(directory, chain, cut)?;
        }
    }
    if let Some(file) = options.discarded.filter(|file| file.exists()) {
        bail!("--discarded: {} already exists", file.display());
    }
    let at_cut = match locations.is_some() && !options.full_replay {
        true => base_backup::governance_at(&parts[0], &keys),
        false => None,
    };
    // A mistyped name must fail before anything is written.
    if locations.is_some() && !options.leave_out.is_empty() {
        plan_loss(options, &parts, &keys, at_cut.as_ref())?;
    }
    let copy = locations
        .as_deref()
        .map(|it| copy_ledger(options, it, &parts, &keys, at_cut, notify))
        .transpose()?;
    if copy.is_some() && !options.test {
        succession::require_stopped_source(&parts, notify)?;
    }
    let planned = plan_loss(options, &parts, &keys, copy.as_ref().map(|it| &it.governance))?;
    let plan = &planned.plan;
    if let Some(set) = plan
        .key_set()
        .filter(|_| copy.is_some() && options.needs_default_key_store)
    {
        require_account_keys(options.key_file, set)?;
    }
    let mut timeline = None;
    let head = match copy.zip(locations.as_deref()) {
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
                if parts.len() > 1 && options.until != RestorePoint::End {
                    let (chain, cut) = &parts[shard];
                    whole_requests::abort_undecided(chain, cut, &mut *target.journal)
                        .with_context(|| format!("shard {shard}"))?;
                }
                if shard == 0 && !options.test {
                    timeline = Some(succession::record(
                        &*target.reader(),
                        &parts,
                        &planned,
                        last_claim,
                        notify,
                    )?);
                }
                finish(options, target, &locations[shard], &parts[shard], &keys, notify)?;
            }

            copy.head
        }
        None => Head::from_block(&parts[0].0.block(parts[0].1.height)?),
    };
    if !options.is_list_only() {
        plan.describe().into_iter().map(Notice::Progress).for_each(notify);
    }
    if options.discarded.is_none() && (options.until != RestorePoint::End || plan.waiting > 0) {
        notify(Notice::Progress(options.list_instructions(&parts[0].0)));
    }
    let file = options.discarded.filter(|_| !options.dry_run);
    let discarded_transfers = file
        .map(|file| write_list(options, &parts, &keys, &planned, file))
        .transpose()?;
    for message in planned.unreadable_shards {
        notify(Notice::Warning(message));
    }
    for damage in parts.iter().flat_map(|(chain, _)| chain.damage()) {
        notify(Notice::Warning(damage.to_string()));
    }
    let blocks_after_cut = |(chain, cut): &(Chain, Cut)| chain.head().0.saturating_sub(cut.height.0);
    Ok(RestoreReport {
        head,
        timeline,
        shards: parts.len(),
        discarded_blocks: parts.iter().map(blocks_after_cut).sum(),
        discarded_transfers,
        plan: planned.plan,
    })
}

fn require_account_keys(key_file: &Path, set: u32) -> Result<()> {
    let store = DirectoryStore::new(DirectoryStore::beside(key_file));
    let loaded = AccountKeys::new(Some(Arc::new(store)), "").synchronize(set, &[], &[], false);
    loaded.context(
        "--key-file: names and other customer text need the account keys. Use the key file in the data directory or in an \
         unpacked bundle, which has `account-keys` beside it; or name the ledger's store with --key-store; or restore --without-names",
    )
}

/// Writes the replay list, and returns the number of its transfers.
fn write_list(
    options: &RestoreOptions<'_>,
    parts: &[(Chain, Cut)],
    keys: &KeyRing,
    planned: &PlannedLoss,
    file: &Path,
) -> Result<u64> {
    let shards = parts.iter().chain(&planned.later_shards);
    let sources: Vec<ListSource> = shards.map(|(chain, cut)| (chain as _, *cut)).collect();
    let list = ListWriter {
        loss: &planned.loss,
        plan: &planned.plan,
        keys,
        cipher: &(options.open_cipher)(keys.clone())?,
    };
    let (restored, unwritten) = match options.to {
        Some(_) => ("the ledger is restored, but ", "the list was not written"),
        None => ("", "no list was written"),
    };
    let transfers = list
        .write_file(&sources, file)
        .map_err(|error| anyhow!("--discarded: {restored}{unwritten}: {}", format_chain(&error)))?;
    if !planned.unreadable_shards.is_empty() {
        bail!(
            "--discarded: {restored}the list is incomplete: {}",
            planned.unreadable_shards.join("; ")
        );
    }
    Ok(transfers)
}

impl RestoreOptions<'_> {
    /// Whether only the replay list is written.
    pub fn is_list_only(&self) -> bool {
        self.to.is_none() && self.discarded.is_some() && !self.dry_run
    }

    /// Names the timeline, because the restore adds another one.
    fn list_instructions(&self, first: &Chain) -> String {
        let target = match self.until {
            RestorePoint::End => String::new(),
            RestorePoint::Time(at) => format!(" --at {at}"),
            RestorePoint::Block(height) => format!(" --height {}", height.0),
            RestorePoint::Transfer(id) => format!(" --after-transfer {}", id.0),
        };
        // Without them, the replay would impose the restrictions that the restore has left out.
        let left_out = String::from_iter(self.leave_out.iter().map(|name| format!(" --leave-out {name}")));
        let timeline = first.timeline();
        format!(
            "note: to write the replay list, add the options for your archive and key store to \
             `shanraq backup restore --from {} --ledger {} --timeline {}{target}{left_out} --key-file KEYS --discarded FILE`",
            self.from, timeline.ledger, timeline.name
        )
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
            None => self.store.open(self.from),
        }
    }

    fn parse_location(&self, text: &str) -> Result<JournalLocation> {
        self.durability.parse_location(text, self.to_password_file)
    }

    /// The destination of each shard. One that did not exist at the target needs none.
    fn locations(&self, first: JournalLocation, shard_count: usize) -> Result<Vec<JournalLocation>> {
        let mut locations = vec![first];
        for shard in 1..shard_count as u32 {
            locations.push(match self.shard_to.iter().find(|(number, _)| *number == shard) {
                Some((_, to)) => self.parse_location(to).context("--shard-to")?,
                None if self.separate_shards => {
                    bail!("the ledger has {shard_count} shards, but the cluster has no shard {shard}")
                }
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
    options: &RestoreOptions<'_>,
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
    let mut loss = Loss {
        cause: GapCause::Restore,
        tails,
        leave_out: options.leave_out.to_vec(),
        has_list: true,
    };
    let surviving = loss.surviving();
    loss.tails.retain(|it| !it.is_settled_in(&surviving));
    let plan = loss.plan(surviving, keys)?;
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

/// Without `at_cut`, the state of shard 0 at its cut is read from all of its blocks.
fn copy_ledger(
    options: &RestoreOptions<'_>,
    locations: &[JournalLocation],
    parts: &[(Chain, Cut)],
    keys: &KeyRing,
    at_cut: Option<Governance>,
    notify: Notify<'_>,
) -> Result<CopiedLedger> {
    let open = |shard: usize| -> Result<RestoreTarget> {
        let destination = (&locations[shard], shard as u32);
        resumption::reopen_embedded_shard(&locations[0], destination).context("--to")?;
        resumption::open(destination, &parts[shard], (options.key_file, keys), notify)
    };
    let (mut first, (chain, cut)) = (open(0)?, &parts[0]);
    let is_known = at_cut.is_some();
    let mut governance = match at_cut {
        Some(governance) => governance,
        None => Governance::read(&*first.reader(), first.journal.head().height).context("--to")?,
    };
    let copy = || match is_known {
        true => copy_without_decoding(chain, cut, &mut *first.journal),
        false => copy_blocks(chain, cut, &mut *first.journal, |entry| governance.add(entry)),
    };
    let head = base_backup::install_while(options, &locations[0], &parts[0], keys, notify, copy)?;
    if governance.added_shards >= parts.len() {
        bail!(
            "--from: the ledger has a shard {}, but the archive has none of its blocks",
            parts.len()
        );
    }
    let mut targets = vec![first];
    for (shard, (chain, cut)) in parts.iter().enumerate().skip(1) {
        let fill = |mut target: RestoreTarget| -> Result<RestoreTarget> {
            let copy = || match options.full_replay {
                true => copy_blocks(chain, cut, &mut *target.journal, |_| ()),
                false => copy_without_decoding(chain, cut, &mut *target.journal),
            };
            base_backup::install_while(options, &locations[shard], &parts[shard], keys, notify, copy)?;
            Ok(target)
        };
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
    options: &RestoreOptions<'_>,
    target: RestoreTarget,
    location: &JournalLocation,
    (chain, cut): &(Chain, Cut),
    keys: &KeyRing,
    notify: Notify<'_>,
) -> Result<()> {
    // The marker is written before the journal is finished, so that an interruption cannot leave a test
    // restore without it.
    if let JournalLocation::Directory(directory) = location {
        let marker = directory.join(TEST_RESTORE_MARKER);
        match options.test {
            true => FileSystem.replace(&marker, b"").context("--test")?,
            false if marker.exists() => FileSystem.remove(&marker).context("--to")?,
            false => {}
        }
        // Only an archiving node keeps the original from writing too.
        if !options.test {
            FileSystem
                .replace(&directory.join(crate::archiving::ARCHIVED_MARKER), b"")
                .context("--to")?;
        }
    }
    let (blocks, _lock) = target.finish(keys)?;
    if options.test {
        return Ok(());
    }
    // A truncated block has a different hash, so it starts the new timeline.
    let last_shared_height = cut.last_whole_height();
    let branch_result = Archiver::with_new_timeline(chain.store().clone(), &*blocks, last_shared_height)
        .and_then(|mut archiver| {
            archiver.upload(&*blocks)?;
            archiver
                .record_completeness(SystemClock::after(blocks.read(blocks.head())?.timestamp).trusted_now())
        });
    if let Err(error) = branch_result {
        notify(Notice::Warning(format!(
            "cannot start a timeline for the restored ledger; configure its node with a different archive: {error}"
        )));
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
fn warn_of_later_writes(parts: &[(Chain, Cut)], notify: Notify<'_>) -> Result<()> {
    for (shard, (chain, cut)) in parts.iter().enumerate() {
        let is_write = |entry: &Result<Entry, _>| {
            entry
                .as_ref()
                .map_or(true, |it| it.command.ledger_body().is_some())
        };
        if let Some(entry) = entries_after(chain, cut).find(is_write) {
            notify(Notice::Warning(format!(
                "the writes of shard {shard} from {} on are not restored, because the archive of another shard \
                 ends earlier; --discarded lists them",
                format_timestamp(entry.with_context(|| format!("shard {shard}"))?.timestamp)
            )));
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
