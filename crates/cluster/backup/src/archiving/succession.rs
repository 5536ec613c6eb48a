//! Keeps a ledger from writing once a restored copy has replaced it, and makes a restored copy replace its source.
//!
//! A copy takes over when it has archived a client's write. The verdict is kept in the data directory, so an unreachable
//! archive neither stops a ledger nor revives one.

use super::{ArchivingState, lock};
use crate::lost_history::{is_client_write, timeline_name};
use anyhow::{Context, Result, ensure};
use archive::{ArchiveError, Claim, LedgerCopy, RestoreRecord, Store, Timeline, ledger_name};
use ledger::Height;
use node::problems::SUPERSEDED;
use runtime::tasks::{BackgroundTask, NextRun, Shutdown, TaskRunner};
use serde::{Deserialize, Serialize};
use std::path::Path;
use std::sync::{Arc, mpsc};
use std::time::Duration;
use storage::{FileSystem, Storage as _};

const VERDICT_FILE: &str = "superseded";
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// How long a start waits for the archive's answer.
const START_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(PartialEq, Serialize, Deserialize)]
struct Superseded {
    own: LedgerCopy,
    successor: LedgerCopy,
    /// The successor is a copy of the files, which takes no claim.
    is_fork: bool,
}

impl Superseded {
    fn read(directory: &Path) -> Option<Self> {
        serde_json::from_slice(&std::fs::read(directory.join(VERDICT_FILE)).ok()?).ok()
    }

    fn describe(&self) -> String {
        format!(
            "timeline {} has taken writes in place of this node's timeline {}",
            self.successor.timeline, self.own.timeline
        )
    }
}

/// Makes the superseded ledger in a directory the one in use again. Returns the timeline that it replaces.
pub fn reclaim(directory: &Path, store: &Store) -> Result<String> {
    let verdict = Superseded::read(directory)
        .context("--dir: no node in this directory has found itself superseded")?;
    if verdict.is_fork {
        let shards = std::fs::read_dir(directory.join("shards"))
            .into_iter()
            .flatten()
            .flatten()
            .map(|it| it.path());
        for shard in shards
            .chain([directory.to_owned()])
            .filter(|it| Superseded::read(it).is_some())
        {
            FileSystem.remove(&shard.join(VERDICT_FILE))?;
        }
        return Ok(verdict.successor.timeline);
    }
    let last = store
        .last_claim(&verdict.own.ledger)?
        .context("--to: this archive records no successor of the ledger")?;
    let claim = Claim {
        number: last.number + 1,
        copy: verdict.own,
    };
    ensure!(
        store.add_claim(&claim)?,
        "another copy has just taken over; check it before you try again"
    );
    Ok(last.copy.timeline)
}

/// A restored copy that nobody has used yet.
pub(super) struct Candidate {
    claim: Claim,
    searched_until: Height,
}

/// Takes over if the uploaded blocks hold a client's write.
pub(super) fn claim_if_used(shared: &ArchivingState, uploaded: Height) -> Result<(), ArchiveError> {
    let mut slot = lock(&shared.candidate);
    let Some(Candidate {
        claim,
        searched_until,
    }) = slot.as_mut().filter(|it| it.searched_until < uploaded)
    else {
        return Ok(());
    };
    let blocks = shared.node.journal_reader();
    for block in blocks
        .scan(Height(searched_until.0 + 1))
        .take((uploaded.0 - searched_until.0) as usize)
    {
        let block = block?;
        if block
            .entries
            .iter()
            .any(|it| is_client_write(it, shared.node.shard()))
        {
            if Store::open(&shared.config.place)?.add_claim(claim)? {
                tracing::info!(
                    timeline = claim.copy.timeline,
                    "this restored ledger has replaced its source"
                );
            }
            *slot = None;
            break;
        }
        *searched_until = block.height;
    }
    Ok(())
}

pub(super) struct SuccessionTask {
    shared: Arc<ArchivingState>,
    first_shard_store: Option<Store>,
    ledger: Option<String>,
    verdict: Option<Superseded>,
    is_failing: bool,
    has_warned: bool,
    has_found_fork: bool,
    /// Dropped after the first check.
    first_check: Option<mpsc::Sender<()>>,
}

impl SuccessionTask {
    /// Waits briefly for the first check.
    pub fn start(shared: &Arc<ArchivingState>, tasks: &mut TaskRunner) -> Result<()> {
        let (first_check, checked) = mpsc::channel();
        let verdict = Superseded::read(shared.node.directory());
        shared
            .node
            .problems()
            .set(&SUPERSEDED, verdict.as_ref().map(Superseded::describe));
        tasks.spawn(Self {
            shared: shared.clone(),
            first_shard_store: None,
            ledger: None,
            verdict,
            is_failing: false,
            has_warned: false,
            has_found_fork: false,
            first_check: Some(first_check),
        })?;
        let _ = checked.recv_timeout(START_TIMEOUT);
        Ok(())
    }

    fn check(&mut self) -> Result<()> {
        let shared = self.shared.clone();
        let (node, store) = (&shared.node, shared.store()?);
        if self.verdict.as_ref().is_some_and(|it| it.is_fork) {
            self.has_found_fork = true;
            return match node.directory().join(VERDICT_FILE).try_exists()? {
                true => Ok(()),
                false => self.record_verdict(None),
            };
        }
        if let Some(fork) = self.find_fork(&store)? {
            return self.record_verdict(Some(fork));
        }
        let Some(restore) = node
            .writer_gate()
            .restore_id()
            .filter(|_| node.status().height > Height(0))
        else {
            return Ok(());
        };
        let ledger = self
            .ledger
            .clone()
            .map_or_else(|| ledger_name(&*node.journal_reader()), Ok)?;
        self.ledger = Some(ledger.clone());
        let restore = format!("{restore:x}");
        let Some(record) = store.find_restore(&ledger, &restore)? else {
            return self.warn_of_other_timelines(&store, &ledger);
        };
        let first_shard = self
            .first_shard_store
            .take()
            .map_or_else(|| store.for_shard(0), Ok)?;
        let first_shard = self.first_shard_store.insert(first_shard);
        let last = first_shard.last_claim(&record.copy.ledger)?;
        let own_record = first_shard
            .find_restore(&record.copy.ledger, &restore)?
            .filter(|it| it.copy.restore == restore);
        let last_number = last.as_ref().map_or(0, |it| it.number);
        if let Some(RestoreRecord { copy, .. }) = own_record.clone().filter(|it| it.last_claim >= last_number)
        {
            let searched_until = Height(if record.copy == copy { record.height } else { 0 });
            lock(&shared.candidate).get_or_insert(Candidate {
                claim: Claim {
                    number: last_number + 1,
                    copy,
                },
                searched_until,
            });
            return self.record_verdict(None);
        }
        // A restore that left no record still names the timelines that it has read.
        let is_older = |copy: &LedgerCopy| {
            own_record.is_none() && self.has_lost(&format!("{}/{}", copy.ledger, copy.timeline))
        };
        let Some(successor) = last
            .map(|it| it.copy)
            .filter(|it| it.restore != restore && !is_older(it))
        else {
            return self.record_verdict(None);
        };
        let timeline = self
            .own_timeline(&store, &ledger)
            .ok()
            .flatten()
            .map(|it| it.name)
            .unwrap_or_default();
        self.record_verdict(Some(Superseded {
            own: LedgerCopy {
                ledger: record.copy.ledger,
                restore,
                timeline,
            },
            successor,
            is_fork: false,
        }))
    }

    /// A restore writes the first block of its timeline itself. If this process wrote it, a copy of its files has continued the
    /// ledger, which the start would have noticed had it reached the archive.
    fn find_fork(&self, store: &Store) -> Result<Option<Superseded>> {
        let (node, uploaded) = (&self.shared.node, lock(&self.shared.last_uploaded).clone());
        let blocks = node.journal_reader();
        let may_fork = blocks.as_local().is_some() && !self.has_found_fork && self.verdict.is_none();
        let Some((own, _)) = uploaded.filter(|(it, _)| may_fork && it.first_height > Height(1)) else {
            return Ok(None);
        };
        if blocks.read(own.first_height)?.epoch != node.written_head().epoch {
            return Ok(None);
        }
        let parent = store.timeline_of(&own.ledger, Height(own.first_height.0 - 1), |height| {
            anyhow::Ok(blocks.read(height)?.hash)
        })?;
        let copy = |it: Timeline| LedgerCopy {
            ledger: it.ledger,
            restore: String::new(),
            timeline: it.name,
        };
        Ok(parent.map(|parent| Superseded {
            own: copy(own),
            successor: copy(parent),
            is_fork: true,
        }))
    }

    fn has_lost(&self, timeline: &str) -> bool {
        self.shared
            .node
            .controls()
            .recovery()
            .gaps()
            .any(|(_, gap)| gap.timelines.contains(timeline))
    }

    fn own_timeline(&self, store: &Store, ledger: &str) -> Result<Option<Timeline>> {
        let blocks = self.shared.node.journal_reader();
        store.timeline_of(ledger, blocks.head(), |height| Ok(blocks.read(height)?.hash))
    }

    /// The restores of earlier releases left no record.
    fn warn_of_other_timelines(&mut self, store: &Store, ledger: &str) -> Result<()> {
        if self.has_warned || self.shared.node.status().is_follower {
            return Ok(());
        }
        let timelines = store.timelines(ledger)?;
        if timelines.len() > 1
            && let Some(own) = self.own_timeline(store, ledger)?
            && let Some(other) = timelines
                .iter()
                .rfind(|it| **it > own && !self.has_lost(&timeline_name(it)))
        {
            self.has_warned = true;
            tracing::warn!(
                timeline = other.name,
                "the archive has a later timeline; stop this node if a restore has replaced its ledger"
            );
        }
        Ok(())
    }

    fn record_verdict(&mut self, verdict: Option<Superseded>) -> Result<()> {
        let node = &self.shared.node;
        node.problems()
            .set(&SUPERSEDED, verdict.as_ref().map(Superseded::describe));
        if verdict != self.verdict {
            let file = node.directory().join(VERDICT_FILE);
            match &verdict {
                Some(verdict) => FileSystem.replace(&file, &serde_json::to_vec(verdict)?)?,
                None if file.exists() => FileSystem.remove(&file)?,
                None => {}
            }
            self.verdict = verdict;
        }
        Ok(())
    }
}

impl BackgroundTask for SuccessionTask {
    const NAME: &'static str = "succession";

    fn run_once(&mut self, _: &Shutdown) -> NextRun {
        let result = self.check();
        self.first_check = None;
        if let Err(error) = &result
            && !self.is_failing
        {
            tracing::info!(%error, "cannot ask the archive whether this ledger is still the one in use");
        }
        self.is_failing = result.is_err();
        // An added shard learns its restore just after its start.
        let is_starting = self.ledger.is_none() && !self.is_failing;
        NextRun::polling(CHECK_INTERVAL / if is_starting { 50 } else { 1 }, self.is_failing)
    }
}
