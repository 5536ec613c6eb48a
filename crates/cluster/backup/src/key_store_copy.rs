//! Keeps the archive's copy of the default key store current, so that a lost disk loses no name.

use crate::settings::BackupSettings;
use account_keys::{AccountKeys, DEFAULT_DIRECTORY, DirectoryStore, KeySet};
use anyhow::{Context, Result};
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
/// A command that makes a bundle beside the store adds its copy at once, and so does an erasure.
const CHECK_INTERVAL: Duration = Duration::from_hours(1);
const RETRY_INTERVAL: Duration = Duration::from_secs(30);

/// Replaces the archive's copies of a set with what the directory holds. Returns whether any recovery key opens them.
///
/// A set that does not load is never copied, so damage replaces nothing.
pub fn update(archive: &Store, ledger: &str, directory: &Path, set: u32) -> Result<bool> {
    let store = Arc::new(DirectoryStore::new(directory.to_owned()));
    let read = || -> Result<RecoveryBundle> {
        let objects = store.objects(&KeySet::object_prefix(set))?.into_iter();
        Ok(objects
            .map(|(name, bytes)| (format!("{DEFAULT_DIRECTORY}/{name}"), bytes))
            .collect())
    };
    // Another process may destroy keys meanwhile.
    loop {
        let files = read()?;
        AccountKeys::new(Some(store.clone()), "").synchronize(set, &[], &[], false)?;
        if read()? != files {
            continue;
        }
        let current = archive.add_key_copies(ledger, set, &files)?;
        archive.remove_key_copies(ledger, set, &current)?;
        if read()? == files {
            return Ok(!current.is_empty());
        }
    }
}

/// Like [`update`], for the set that a ledger has in the default store beside its key file, if it has one there.
pub fn update_beside(archive: &Store, ledger: &str, key_file: &Path, keys: &KeyRing) -> Result<()> {
    let directory = DirectoryStore::beside(key_file);
    let store = AccountKeys::new(
        Some(Arc::new(DirectoryStore::new(directory.clone()))),
        &keys.oldest().fingerprint(),
    );
    if let Some(set) = store.published_id()? {
        update(archive, ledger, &directory, set).context("the archive has no copy of the account keys")?;
    }
    Ok(())
}

/// The copies in all archives of a standalone node.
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

    /// Returns whether every archive can be restored with a recovery key. `set` is that of the ledger, if it has one.
    pub fn update(&self, set: Option<u32>) -> Result<bool> {
        let (ledger, mut is_restorable) = (ledger_name(&*self.blocks)?, true);
        for location in &self.archives {
            let archive = Store::open(location)?;
            is_restorable &= match self.directory.as_ref().zip(set) {
                Some((directory, set)) => update(&archive, &ledger, directory, set)?,
                None => archive.newest_bundle_time_ms(&ledger)?.is_some(),
            };
        }
        Ok(is_restorable)
    }

    /// A ledger that has moved to another store still has its earlier copies.
    fn replace(&self, set: u32) -> Result<()> {
        if self.directory.is_some() {
            return self.update(Some(set)).map(drop);
        }
        let ledger = ledger_name(&*self.blocks)?;
        let remove = |location| Store::open(location)?.remove_key_copies(&ledger, set, &BTreeSet::new());
        Ok(self.archives.iter().try_for_each(remove)?)
    }

    /// Keeps the copies current, and lets no erasure finish while an older one is left.
    pub(crate) fn maintain(self, node: &Node, tasks: &mut TaskRunner) -> Result<()> {
        let copies = self.clone();
        node.account_keys().replace_copies_with(Box::new(move |set| {
            copies
                .replace(set)
                .map_err(|error| format!("the archive keeps an older copy: {error:#}"))
        }));
        let task = CopyTask {
            copies: self,
            node: node.clone(),
            checked_set: None,
            next_check_at: Instant::now(),
        };
        Ok(tasks.spawn(task)?)
    }
}

struct CopyTask {
    copies: KeyStoreCopies,
    node: Node,
    checked_set: Option<u32>,
    next_check_at: Instant,
}

impl CopyTask {
    fn check_if_due(&mut self) {
        let set = self.node.controls().privacy().keys().map(|it| it.id);
        let is_due =
            std::mem::replace(&mut self.checked_set, set) != set || self.next_check_at <= Instant::now();
        // A replaced ledger has the keys that its successor has destroyed.
        if !is_due || self.node.problems().has(&node::problems::SUPERSEDED) {
            return;
        }
        let cause = match self.copies.update(set) {
            Ok(true) => None,
            Ok(false) => Some("no recovery key opens the data keys and the account keys".to_owned()),
            Err(error) => Some(format!("the account keys cannot be copied: {error:#}")),
        };
        self.next_check_at = Instant::now()
            + if cause.is_some() {
                RETRY_INTERVAL
            } else {
                CHECK_INTERVAL
            };
        self.node.problems().set(&NO_BUNDLE, cause);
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
        self.check_if_due();
    }
}
