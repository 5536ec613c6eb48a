//! The target of `restore` and `migrate`: a journal in a directory or in PostgreSQL that is filled with a
//! ledger's blocks.
//!
//! No node accepts the target before [`RestoreTarget::finish`]. A directory is filled in place, so it may be a mount
//! point, a symbolic link, or the only location that its owner can write to.

use crate::bootstrap::{FULL_REPLAY_MARKER, STAGING_DIRECTORY, installed_directories};
use crate::data_directory::{list_entries, shard_of};
use account_keys::DirectoryStore;
use anyhow::{Context, Result, anyhow, bail};
use clap::{Args, ValueEnum};
use indicatif::ProgressBar;
use journal::{
    Block, BlockCopy, BlockHash, BlockReader, Import, Journal as _, JournalError, LocalJournal, LocalOptions,
    ShardId, WriterId,
};
use journal_postgres::connect_options;
use journal_postgres::{Durability, PostgresError, PostgresJournal, PostgresOptions};
use ledger::Height;
use node::{DataLayout, NodeOptions};
use rand::TryRng;
use rand::rngs::SysRng;
use std::io::ErrorKind;
use std::num::NonZeroU32;
use std::os::unix::fs::{MetadataExt as _, lchown};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use storage::hex;
use storage::{DirectoryLock, FileSystem, KeyFile, KeyRing, Storage};

/// Durability options for a PostgreSQL journal.
#[derive(Debug, Args)]
pub struct DurabilityArgs {
    /// When a block counts as durable. Required for PostgreSQL.
    #[arg(long, value_enum)]
    durability: Option<DurabilityChoice>,
    /// With `--durability standbys`: the `application_name` of each eligible standby.
    #[arg(long, value_delimiter = ',')]
    standbys: Vec<String>,
    /// With `--durability standbys`: how many of them must have flushed a block.
    #[arg(long, default_value = "1")]
    flushed: NonZeroU32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum DurabilityChoice {
    /// Once it is on the single server's disk.
    Local,
    /// Once standbys have flushed it too.
    Standbys,
    /// Once it is on storage that the provider replicates synchronously.
    Provider,
}

/// The location of a journal.
#[derive(Clone)]
pub enum JournalLocation {
    Directory(PathBuf),
    Postgres(Box<PostgresOptions>),
}

impl JournalLocation {
    /// Where an added shard's journal is, if it runs in the process of the node at this location.
    pub fn of_embedded_shard(&self, shard: u32) -> Self {
        match self {
            Self::Directory(directory) => Self::Directory(DataLayout::shard_directory(directory, shard)),
            Self::Postgres(_) => self.clone(),
        }
    }
}

/// Selects a shard's journal in a database.
pub fn for_shard(options: &PostgresOptions, shard: u32) -> PostgresOptions {
    PostgresOptions {
        shard: ShardId(shard),
        ..options.clone()
    }
}

/// A batch is flushed when it reaches either limit.
const BATCH_BLOCKS_MAX: usize = 1_024;
const BATCH_BYTES_MAX: usize = 4 << 20;

impl DurabilityArgs {
    /// Parses a directory path or a PostgreSQL URL.
    pub fn parse_location(&self, text: &str, password_file: Option<&Path>) -> Result<JournalLocation> {
        if !text.contains("://") {
            if password_file.is_some() {
                bail!("a password file cannot be used with a directory");
            }
            return Ok(JournalLocation::Directory(toml_file::path::resolve(Path::new(
                text,
            ))?));
        }
        let connect = connect_options(text, password_file)?;
        let durability = match self.durability {
            None => bail!("--durability: is required with PostgreSQL"),
            Some(DurabilityChoice::Local | DurabilityChoice::Provider) if !self.standbys.is_empty() => {
                bail!("--standbys: given, but --durability is local or provider")
            }
            Some(DurabilityChoice::Local | DurabilityChoice::Provider) => Durability::Local,
            Some(DurabilityChoice::Standbys) => Durability::Standbys {
                names: self.standbys.clone(),
                flushed: self.flushed,
            },
        };
        durability.check().map_err(PostgresError::from)?;
        Ok(JournalLocation::Postgres(Box::new(PostgresOptions {
            compresses: false,
            archives: None,
            connect,
            durability,
            shard: ShardId(0),
        })))
    }
}

/// Reads existing keys and never generates new ones, which could not decrypt anything.
pub fn read_keys(path: &Path) -> Result<KeyRing> {
    if !path.exists() {
        bail!("--key-file: {} does not exist", path.display());
    }
    Ok(KeyRing::read_file(&FileSystem, path)?)
}

/// A journal that is being filled.
pub struct RestoreTarget {
    pub journal: Box<dyn Import>,
    directory: Option<TargetDirectory>,
}

impl RestoreTarget {
    /// Opens an empty journal, or one that an interrupted command left, and copies the keys. The caller
    /// checks that existing blocks belong to its source. An added shard's directory gets no keys of its own.
    pub fn open(
        (location, shard): (&JournalLocation, u32),
        key_file: &Path,
        keys: &KeyRing,
        target_key_file: Option<&Path>,
    ) -> Result<Self> {
        // Check before touching the target, so that a failure leaves nothing behind.
        let new_key_file = target_key_file.filter(|path| !path.exists());
        if let Some(path) = target_key_file.filter(|path| path.exists()) {
            copy_keys(key_file, path).context("--to-key-file")?;
        }
        let (journal, directory): (Box<dyn Import>, _) = match location {
            JournalLocation::Directory(path) => {
                let directory = TargetDirectory::open(
                    path,
                    shard,
                    (shard == 0 && target_key_file.is_none()).then_some(key_file),
                )?;
                (Box::new(directory.open_unfinished(keys)?), Some(directory))
            }
            JournalLocation::Postgres(options) => {
                let journal = PostgresJournal::begin_import(
                    for_shard(options, shard),
                    keys.clone(),
                    random_writer_id()?,
                );
                let journal = journal.map_err(|error| match error {
                    PostgresError::Superseded(_) => anyhow::Error::from(error).context(
                        "the target journal is not empty; to delete its ledger, run `drop schema shanraq cascade` \
                         and `shanraq node journal migrate`",
                    ),
                    error => error.into(),
                })?;
                (Box::new(journal), None)
            }
        };
        if let Some(path) = new_key_file {
            copy_keys(key_file, path).context("--to-key-file")?;
            directory.iter().try_for_each(|it| it.chown_to_owner(path))?;
        }
        if let Some(path) = target_key_file {
            copy_default_key_store(key_file, path).context("--to-key-file")?;
        }
        Ok(Self { journal, directory })
    }

    pub fn reader(&self) -> Arc<dyn BlockReader> {
        self.journal.reader()
    }

    /// Discards the blocks of an unfinished directory.
    pub(crate) fn start_over(self, keys: &KeyRing) -> Result<Self> {
        let directory = self.directory.context("only a directory can be emptied")?;
        drop(self.journal);
        // From the last segment on, so that an interruption leaves a prefix.
        let mut files = list_entries(&directory.layout.unfinished_journal)?;
        files.sort();
        for file in files.iter().rev() {
            FileSystem
                .remove(file)
                .with_context(|| format!("cannot remove {}", file.display()))?;
        }
        Ok(Self {
            journal: Box::new(directory.open_unfinished(keys)?),
            directory: Some(directory),
        })
    }

    /// Declares the journal complete, so that a node may start on it. Returns its blocks and, for a
    /// directory, the lock that keeps nodes out while the caller still reads them.
    pub fn finish(mut self, keys: &KeyRing) -> Result<(Arc<dyn BlockReader>, Option<DirectoryLock>)> {
        self.journal.finish_import()?;
        let Some(directory) = self.directory else {
            return Ok((self.journal.reader(), None));
        };
        drop(self.journal);
        let layout = &directory.layout;
        directory.chown_all_to_owner(&layout.unfinished_journal)?;
        for folder in installed_directories(&directory.path) {
            directory.chown_all_to_owner(&folder)?;
        }
        let renamed = FileSystem.rename(&layout.unfinished_journal, &layout.journal);
        renamed
            .and_then(|()| FileSystem.sync_directory(&directory.path))
            .with_context(|| format!("cannot rename {}", layout.unfinished_journal.display()))?;
        let blocks = open_journal(&layout.journal, directory.shard, keys)?.reader();
        directory.chown_all_to_owner(&layout.journal)?;
        Ok((blocks, Some(directory.lock)))
    }
}

/// A locked data directory whose journal is filled under the name [`DataLayout::unfinished`].
struct TargetDirectory {
    path: PathBuf,
    shard: u32,
    layout: DataLayout,
    lock: DirectoryLock,
}

impl TargetDirectory {
    /// Creates or locks the directory, marks it as unfinished, and copies `key_file` into it.
    fn open(path: &Path, shard: u32, key_file: Option<&Path>) -> Result<Self> {
        let layout = DataLayout::new(&NodeOptions::new(path));
        // The first check avoids creating a lock file in an unrelated directory. The second catches a node
        // that started in between.
        require_empty(path, &layout)?;
        let lock = lock_directory(path)?;
        require_empty(path, &layout)?;
        let created = FileSystem.create_directory(&layout.unfinished_journal);
        created.with_context(|| format!("cannot create {}", layout.unfinished_journal.display()))?;
        if let Some(key_file) = key_file {
            copy_keys(key_file, &layout.key_file)?;
            copy_default_key_store(key_file, &layout.key_file)?;
        }
        if let Some(first_shard) = path
            .ancestors()
            .nth(2)
            .filter(|it| DataLayout::shard_directory(it, shard) == path)
        {
            path.ancestors()
                .take(2)
                .try_for_each(|it| chown_like(first_shard, it))?;
        }
        let path = path.to_owned();
        Ok(Self {
            path,
            shard,
            layout,
            lock,
        })
    }

    fn open_unfinished(&self, keys: &KeyRing) -> Result<LocalJournal> {
        let unfinished = &self.layout.unfinished_journal;
        let journal =
            open_journal(unfinished, self.shard, keys).map_err(|error| match error.downcast_ref() {
                Some(JournalError::Damaged { .. }) => error.context(format!(
                    "the data left by an interrupted command is damaged; remove the files in {}, but not that folder, then try again",
                    unfinished.display()
                )),
                _ => error,
            })?;
        self.chown_all_to_owner(unfinished)?;
        Ok(journal)
    }

    /// Applies [`Self::chown_to_owner`] to a folder with its files, the keys and the lock.
    fn chown_all_to_owner(&self, folder: &Path) -> Result<()> {
        let mut paths = list_entries(folder)?;
        paths.extend([folder, self.lock.path(), &self.layout.key_file].map(Path::to_owned));
        let mut existing = paths.iter().filter(|path| path.exists());
        existing.try_for_each(|path| self.chown_to_owner(path))
    }

    /// Gives a file that root created to the directory's owner, who will run the node.
    fn chown_to_owner(&self, file: &Path) -> Result<()> {
        chown_like(&self.path, file)
    }
}

fn chown_like(model: &Path, file: &Path) -> Result<()> {
    if !topology::host::is_root() {
        return Ok(());
    }
    let owner = std::fs::metadata(model)?;
    let result = lchown(file, Some(owner.uid()), Some(owner.gid()));
    result.with_context(|| {
        format!(
            "cannot change the owner of {} to user {}",
            file.display(),
            owner.uid()
        )
    })
}

/// Rejects a directory that contains anything except what an interrupted command may have left.
fn require_empty(directory: &Path, layout: &DataLayout) -> Result<()> {
    let (lock_file, partial_keys) = (directory.join("lock"), layout.key_file.with_extension("tmp"));
    let marker = directory.join(node::TEST_RESTORE_MARKER);
    let shards = match layout.unfinished_journal.exists() {
        true => DataLayout::shard_directory(directory, 0)
            .parent()
            .map(Path::to_owned)
            .unwrap_or_default(),
        false => PathBuf::new(),
    };
    let mut base_backup = vec![
        directory.join(STAGING_DIRECTORY),
        directory.join(FULL_REPLAY_MARKER),
    ];
    if layout.unfinished_journal.exists() {
        base_backup.extend(installed_directories(directory));
    }
    let expected_paths = [
        &layout.unfinished_journal,
        &layout.key_file,
        &partial_keys,
        &lock_file,
        &marker,
        &directory.join(crate::archiving::ARCHIVED_MARKER),
        &DirectoryStore::beside(&layout.key_file),
        &shards,
    ];
    if let Some(unexpected) = list_entries(directory)?
        .iter()
        .find(|path| !expected_paths.contains(path) && !base_backup.contains(path))
    {
        bail!(
            "{} is not empty: it contains {}",
            directory.display(),
            unexpected.display()
        );
    }
    Ok(())
}

/// Returns the directory that holds the blocks until the journal is complete.
pub fn unfinished_journal_path(directory: &Path) -> PathBuf {
    DataLayout::new(&NodeOptions::new(directory)).unfinished_journal
}

/// Opens a data directory's journal without a node, so no term is started.
pub fn open_local(directory: &Path, keys: &KeyRing) -> Result<LocalJournal> {
    let layout = DataLayout::new(&NodeOptions::new(directory));
    layout.require_complete()?;
    open_journal(&layout.journal, shard_of(directory), keys)
}

/// Opens a data directory's journal, and writes nothing.
pub fn read_local(directory: &Path, keys: &KeyRing) -> Result<Arc<dyn BlockReader>> {
    let layout = DataLayout::new(&NodeOptions::new(directory));
    layout.require_complete()?;
    Ok(Arc::new(LocalJournal::open_read_only(
        &layout.journal,
        keys.clone(),
        ShardId(shard_of(directory)),
    )?))
}

/// Like [`lock_directory`], but writes nothing.
pub fn lock_for_reading(directory: &Path) -> Result<Option<DirectoryLock>> {
    DirectoryLock::acquire_for_reading(directory).map_err(|error| match error.kind() {
        ErrorKind::WouldBlock => anyhow!("{} is in use by another process", directory.display()),
        _ => anyhow!(error).context(format!("cannot read {}", directory.display())),
    })
}

fn open_journal(path: &Path, shard: u32, keys: &KeyRing) -> Result<LocalJournal> {
    let options = LocalOptions {
        shard: ShardId(shard),
        ..LocalOptions::default()
    };
    let (journal, recovery) = LocalJournal::open(Arc::new(FileSystem), path, keys.clone(), options)?;
    if let Some(torn_tail) = recovery.torn_tail {
        let (file, bytes) = (torn_tail.file.display(), torn_tail.bytes);
        eprintln!("shanraq: truncated a torn tail of {bytes} bytes from {file}; it was never acknowledged");
    }
    Ok(journal)
}

pub fn lock_directory(directory: &Path) -> Result<DirectoryLock> {
    DirectoryLock::acquire(directory).map_err(|error| match error.kind() {
        ErrorKind::WouldBlock => anyhow!("{} is in use by another process", directory.display()),
        _ => anyhow!(error).context(format!("cannot write to {}", directory.display())),
    })
}

/// Generates a random writer id.
pub fn random_writer_id() -> Result<WriterId> {
    let mut bytes = [0; 16];
    SysRng.try_fill_bytes(&mut bytes)?;
    Ok(WriterId(u128::from_le_bytes(bytes)))
}

/// Copies the objects that the default store beside `to` lacks, because that one may be in use.
fn copy_default_key_store(from: &Path, to: &Path) -> Result<()> {
    let [from, to] = [from, to].map(DirectoryStore::beside);
    let mut objects = DirectoryStore::new(from.clone())
        .objects("")
        .with_context(|| format!("cannot read {}", from.display()))?;
    objects.retain(|name, _| !to.join(name).exists());
    if objects.is_empty() {
        return Ok(());
    }
    FileSystem.create_directory(&to)?;
    let owner = to.parent().filter(|it| it.exists()).unwrap_or(Path::new("."));
    chown_like(owner, &to)?;
    for (name, bytes) in objects {
        FileSystem.replace(&to.join(&name), &bytes)?;
        chown_like(owner, &to.join(name))?;
    }
    Ok(())
}

/// Both sides need the same keys, because encrypted metadata is copied without re-encryption.
fn copy_keys(from: &Path, to: &Path) -> Result<()> {
    let keys = FileSystem.read(from)?;
    if !to.exists() {
        let written = FileSystem.replace(to, &keys);
        return written.with_context(|| format!("cannot write {}", to.display()));
    }
    // The same keys may be wrapped differently in the two files.
    let fingerprints = |bytes: &[u8]| {
        let file = KeyFile::parse(&String::from_utf8_lossy(bytes)).ok()?;
        Some(
            file.keys
                .into_iter()
                .map(|key| key.fingerprint)
                .collect::<Vec<_>>(),
        )
    };
    if fingerprints(&FileSystem.read(to)?) != fingerprints(&keys) {
        bail!("{} contains different keys", to.display());
    }
    Ok(())
}

/// Appends blocks after the journal's head, with one flush per batch. `journal_name` names the journal in errors.
pub fn append_blocks(
    journal: &mut dyn Import,
    journal_name: &str,
    blocks: impl Iterator<Item = Result<Block>>,
    bar: &ProgressBar,
) -> Result<()> {
    let copies = blocks.map(|block| block.map(|it| BlockCopy::from_block(&it)));
    append_copies(journal, journal_name, copies, bar)
}

/// Like [`append_blocks`], for blocks that are already encoded.
pub(crate) fn append_copies(
    journal: &mut dyn Import,
    journal_name: &str,
    blocks: impl Iterator<Item = Result<BlockCopy>>,
    bar: &ProgressBar,
) -> Result<()> {
    let mut blocks = blocks.peekable();
    let (mut batch, mut batch_bytes) = (Vec::new(), 0);
    while let Some(block) = blocks.next() {
        let copy = block?;
        batch_bytes += copy.draft.body_bytes();
        batch.push(copy);
        if batch.len() == BATCH_BLOCKS_MAX || batch_bytes >= BATCH_BYTES_MAX || blocks.peek().is_none() {
            let imported = journal.import(&batch);
            let height = journal.head().height;
            imported.with_context(|| format!("{journal_name}: after block {height}"))?;
            bar.set_position(height.0);
            batch.clear();
            batch_bytes = 0;
        }
    }
    Ok(())
}

/// Fails if a block's hash differs between source and target.
pub fn require_same_hash(source: BlockHash, target: BlockHash, height: Height) -> Result<()> {
    if source != target {
        let (source, target) = (hex(&source.0), hex(&target.0));
        bail!("block {height} has hash {source} in --from but {target} in --to");
    }
    Ok(())
}
