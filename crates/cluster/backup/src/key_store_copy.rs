//! Keeps the archive's copy of the default key store current, so that a lost disk loses no name.

use crate::settings::BackupSettings;
use account_keys::{AccountKeys, DEFAULT_DIRECTORY, DirectoryStore, KeySet};
use anyhow::{Context, Result, ensure};
use archive::{ArchiveLocation, RecoveryBundle, Store, ledger_name};
use journal::BlockReader;
use node::Node;
use node::problems::NO_BUNDLE;
use runtime::tasks::{BackgroundTask, NextRun, OnShutdown, Shutdown, TaskRunner};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use storage::KeyRing;

const TICK: Duration = Duration::from_millis(200);
/// How often the node looks for a new bundle, and repeats a failed attempt.
const POLL_INTERVAL: Duration = Duration::from_secs(30);
/// How often it replaces copies that were lost.
const CHECK_INTERVAL: Duration = Duration::from_hours(1);

/// What to do if the directory still has keys that the archive's copy has destroyed, as after a restore.
#[derive(Clone, Copy, PartialEq, Eq)]
enum IfOutdated {
    Refuse,
    /// An erasure must leave no copy with its keys.
    Replace,
}

/// Replaces the archive's copies of a set with what the directory holds. A set that does not load is never copied, so damage
/// replaces nothing.
fn update(archive: &Store, ledger: &str, directory: &Path, set: u32, if_outdated: IfOutdated) -> Result<()> {
    let store = Arc::new(DirectoryStore::new(directory.to_owned()));
    let read = || -> Result<RecoveryBundle> {
        let objects = store.objects(&KeySet::object_prefix(set))?.into_iter();
        Ok(objects
            .map(|(name, bytes)| (format!("{DEFAULT_DIRECTORY}/{name}"), bytes))
            .collect())
    };
    // Another process may destroy keys meanwhile.
    loop {
        let (files, keys) = (read()?, AccountKeys::new(Some(store.clone()), ""));
        keys.synchronize(set, &[], &[], false)?;
        let destroyed = keys.loaded().map_or(0, |it| it.destroyed_count());
        let is_outdated = archive.destroyed_in_key_copies(ledger, set)? > destroyed;
        if read()? != files {
            continue;
        }
        ensure!(
            !is_outdated || if_outdated == IfOutdated::Replace,
            "{} still has keys that were destroyed; after a restore, run `shanraq privacy adopt`",
            directory.display()
        );
        let current = archive.add_key_copies(ledger, set, destroyed, &files)?;
        archive.remove_key_copies(ledger, set, &current)?;
        if read()? == files {
            return Ok(());
        }
    }
}

/// Copies the set that a ledger has in the default store beside its key file, if it has one there.
pub fn update_beside(archive: &Store, ledger: &str, key_file: &Path, keys: &KeyRing) -> Result<()> {
    let directory = DirectoryStore::beside(key_file);
    let store = Arc::new(DirectoryStore::new(directory.clone()));
    let account_keys = AccountKeys::new(Some(store.clone()), &keys.oldest().fingerprint());
    // A set that has moved to another store leaves only its id.
    if let Some(set) = account_keys.published_id()?
        && !store.objects(&KeySet::object_prefix(set))?.is_empty()
    {
        update(archive, ledger, &directory, set, IfOutdated::Refuse)
            .context("the account keys were not copied")?;
    }
    Ok(())
}

/// The copies in all archives of a ledger.
#[derive(Clone)]
pub struct KeyStoreCopies {
    archives: Vec<ArchiveLocation>,
    /// The first block names the ledger, and a new node has not written it yet.
    blocks: Arc<dyn BlockReader>,
    /// `None` if the node has a store of another kind, which its operator backs up.
    directory: Option<PathBuf>,
}

impl KeyStoreCopies {
    pub fn new(settings: &BackupSettings, node: &Node) -> Self {
        Self {
            archives: settings.archive.locations().cloned().collect(),
            blocks: node.journal_reader(),
            directory: settings.default_key_store.clone(),
        }
    }

    /// Returns whether every archive can be restored with its newest recovery key. `set` is that of the ledger, if it has one.
    pub fn update(&self, set: Option<u32>) -> Result<bool> {
        if let Some(set) = set {
            self.replace(set, IfOutdated::Refuse)?;
        }
        let (ledger, mut is_restorable) = (ledger_name(&*self.blocks)?, true);
        for location in &self.archives {
            let archive = Store::open(location)?;
            is_restorable &=
                archive.newest_bundle_time_ms(&ledger)?.is_some() && !archive.lacks_key_copy(&ledger)?;
        }
        Ok(is_restorable)
    }

    fn replace(&self, set: u32, if_outdated: IfOutdated) -> Result<()> {
        let ledger = ledger_name(&*self.blocks)?;
        for location in &self.archives {
            let archive = Store::open(location)?;
            match &self.directory {
                Some(directory) => update(&archive, &ledger, directory, set, if_outdated)?,
                // The ledger may have moved here from the default store.
                None => archive.remove_key_copies(&ledger, set, &BTreeSet::new())?,
            }
        }
        Ok(())
    }

    fn newest_bundles(&self) -> Result<Vec<Option<u64>>> {
        let ledger = ledger_name(&*self.blocks)?;
        let newest = |location| Ok(Store::open(location)?.newest_bundle_time_ms(&ledger)?);
        self.archives.iter().map(newest).collect()
    }

    /// Keeps the copies current, and lets no erasure finish while an older one is left.
    pub(crate) fn maintain(self, node: &Node, is_standalone: bool, tasks: &mut TaskRunner) -> Result<()> {
        let copies = self.clone();
        node.account_keys().replace_copies_with(Box::new(move |set| {
            copies
                .replace(set, IfOutdated::Replace)
                .map_err(|error| format!("the archive keeps an older copy: {error:#}"))
        }));
        let task = CopyTask {
            copies: self,
            node: node.clone(),
            is_standalone,
            polled: None,
            checked: None,
        };
        Ok(tasks.spawn(task)?)
    }
}

struct CopyTask {
    copies: KeyStoreCopies,
    node: Node,
    /// Of several nodes, only the writer maintains the copies.
    is_standalone: bool,
    /// The key set and the number of its destructions at the last poll, and when that was.
    polled: Option<((Option<u32>, u64), Instant)>,
    /// The newest bundles when the archives were last found restorable, and when that was.
    checked: Option<(Vec<Option<u64>>, Instant)>,
}

impl CopyTask {
    fn check_if_due(&mut self) {
        if !self.is_standalone && !self.node.is_first_writer() {
            (self.polled, self.checked) = (None, None);
            self.node.problems().set(&NO_BUNDLE, None);
            return;
        }
        let controls = self.node.controls();
        let keys = (
            controls.privacy().keys().map(|it| it.id),
            controls.privacy().destruction_revision(),
        );
        if self.polled.is_some_and(|(polled, _)| polled != keys) {
            (self.polled, self.checked) = (None, None);
        }
        // A replaced ledger has the keys that its successor has destroyed.
        let is_superseded = self.node.problems().has(&node::problems::SUPERSEDED);
        if is_superseded || self.polled.is_some_and(|(_, at)| at.elapsed() < POLL_INTERVAL) {
            return;
        }
        self.polled = Some((keys, Instant::now()));
        let cause = match self.check(keys.0) {
            Ok(true) => None,
            Ok(false) => Some("no recovery key opens the data keys and the account keys".to_owned()),
            Err(error) => Some(format!("the account keys cannot be copied: {error:#}")),
        };
        self.node.problems().set(&NO_BUNDLE, cause);
    }

    fn check(&mut self, set: Option<u32>) -> Result<bool> {
        let bundles = self.copies.newest_bundles()?;
        self.checked
            .take_if(|(checked, at)| *checked != bundles || at.elapsed() >= CHECK_INTERVAL);
        if self.checked.is_none() && self.copies.update(set)? {
            self.checked = Some((bundles, Instant::now()));
        }
        Ok(self.checked.is_some())
    }
}

impl BackgroundTask for CopyTask {
    const NAME: &'static str = "archive-keys";
    const ON_SHUTDOWN: OnShutdown = OnShutdown::Wait;

    fn run_once(&mut self, _: &Shutdown) -> NextRun {
        self.check_if_due();
        NextRun::After(TICK)
    }

    fn finish(&mut self) {
        // A failed attempt is repeated without waiting for the next poll.
        if self.checked.is_none() {
            self.polled = None;
        }
        self.check_if_due();
    }
}
