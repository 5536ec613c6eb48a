//! A journal that is filled with a ledger's blocks. Owns: where it may be, and that no part of one can be taken for a whole ledger.

use crate::commands::verify::hex;
use crate::config::server;
use anyhow::{Context, Result, bail};
use clap::{Args, ValueEnum};
use indicatif::ProgressBar;
use journal::{
    Block, BlockCopy, BlockHash, BlockReader, Import, Journal as _, JournalError, LocalJournal, LocalOptions,
    ShardId, WriterId,
};
use journal_postgres::{Durability, PostgresError, PostgresJournal, PostgresOptions};
use ledger::Height;
use node::{Layout, NodeOptions};
use rand::TryRng;
use rand::rngs::SysRng;
use std::num::NonZeroU32;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use storage::{DirectoryLock, FileSystem, KeyRing, Storage};

/// With PostgreSQL.
#[derive(Debug, Args)]
pub struct DurabilityArgs {
    /// With PostgreSQL: when a block is durable.
    #[arg(long, value_enum)]
    durability: Option<DurabilityChoice>,
    /// With `--durability standbys`: the `application_name` of each standby that counts.
    #[arg(long, value_delimiter = ',')]
    standbys: Vec<String>,
    /// With `--durability standbys`: how many of them must have flushed a block.
    #[arg(long, default_value = "1")]
    flushed: NonZeroU32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum DurabilityChoice {
    /// On the disk of the one server.
    Local,
    /// On the disks of standbys too.
    Standbys,
}

/// Where a journal is.
pub enum JournalPlace {
    Directory(PathBuf),
    Postgres(Box<PostgresOptions>),
}

/// Beside the target directory, with this behind its name, stands what is being filled. It takes the target's name when
/// all of it is there and proved, so that no node can be started on a part.
const UNFINISHED: &str = ".migrating";
/// One flush takes so many blocks, or the first that have so many bytes.
const BLOCKS_AT_ONCE: usize = 1_024;
const BYTES_AT_ONCE: usize = 4 << 20;

impl DurabilityArgs {
    /// Where a journal is.
    pub fn place(&self, text: &str, password_file: Option<&Path>) -> Result<JournalPlace> {
        if !text.contains("://") {
            if password_file.is_some() {
                bail!("a directory has no password");
            }
            return Ok(JournalPlace::Directory(toml_file::path::resolve(Path::new(
                text,
            ))?));
        }
        let connect = server(text, password_file)?;
        let durability = match self.durability {
            None => bail!("--durability: must be given with PostgreSQL"),
            Some(DurabilityChoice::Local) if !self.standbys.is_empty() => {
                bail!("--standbys: given, but --durability is local")
            }
            Some(DurabilityChoice::Local) => Durability::Local,
            Some(DurabilityChoice::Standbys) => Durability::Standbys {
                names: self.standbys.clone(),
                flushed: self.flushed,
            },
        };
        durability.check().map_err(PostgresError::from)?;
        Ok(JournalPlace::Postgres(Box::new(PostgresOptions {
            connect,
            durability,
            shard: ShardId(0),
        })))
    }
}

/// Only those that are there: keys made now would open nothing.
pub fn read_keys(path: &Path) -> Result<KeyRing> {
    if !path.exists() {
        bail!("--key-file: there is no {}", path.display());
    }
    Ok(KeyRing::read_file(&FileSystem, path)?)
}

/// A journal that is filled.
pub struct Target {
    pub journal: Box<dyn Import>,
    directory: Option<Filled>,
}

/// A directory that is filled under another name.
struct Filled {
    filled: PathBuf,
    directory: PathBuf,
    lock: DirectoryLock,
}

impl Target {
    /// Opens an empty journal, or a directory that an interrupted command left, with the keys beside it.
    pub fn open(
        place: &JournalPlace,
        key_file: &Path,
        keys: &KeyRing,
        to_key_file: Option<&Path>,
    ) -> Result<Self> {
        match place {
            JournalPlace::Directory(directory) => {
                Self::open_directory(directory, key_file, keys, to_key_file)
            }
            JournalPlace::Postgres(options) => {
                let mut journal = PostgresJournal::open((**options).clone(), keys.clone())?;
                journal.begin_import(fresh()?).context(
                    "only an empty journal is filled; one that an interrupted migration left is emptied by \
                     `drop schema shanraq cascade` and `shanraq journal migrate`",
                )?;
                if let Some(path) = to_key_file {
                    copy_keys(key_file, path)?;
                }
                Ok(Self {
                    journal: Box::new(journal),
                    directory: None,
                })
            }
        }
    }

    fn open_directory(
        directory: &Path,
        key_file: &Path,
        keys: &KeyRing,
        to_key_file: Option<&Path>,
    ) -> Result<Self> {
        if directory.exists() {
            if std::fs::read_dir(directory)?.next().is_some() {
                bail!("{} is not empty", directory.display());
            }
            if is_mounted(directory)? {
                bail!(
                    "{} is a disk of its own: name a directory on it",
                    directory.display()
                );
            }
        }
        let filled = unfinished(directory);
        let lock = lock(&filled)?;
        let layout = Layout::new(&NodeOptions::new(&filled));
        copy_keys(key_file, to_key_file.unwrap_or(&layout.keys))?;
        FileSystem.create_directory(&layout.journal)?;
        let journal = open_local(&filled, keys).map_err(|error| match error.downcast_ref() {
            Some(JournalError::Damaged { .. }) => error.context(format!(
                "what an interrupted command left is of no use: remove {}, and repeat",
                filled.display()
            )),
            _ => error,
        })?;
        Ok(Self {
            journal: Box::new(journal),
            directory: Some(Filled {
                filled,
                directory: directory.to_owned(),
                lock,
            }),
        })
    }

    pub fn reader(&self) -> Arc<dyn BlockReader> {
        self.journal.reader()
    }

    /// All is there: a node may be started on it. Gives what was filled; nobody else opens it as long as the lock is held.
    pub fn finish(self, keys: &KeyRing) -> Result<(Arc<dyn BlockReader>, Option<DirectoryLock>)> {
        let Some(Filled {
            filled,
            directory,
            lock,
        }) = self.directory
        else {
            return Ok((self.journal.reader(), None));
        };
        drop(self.journal);
        // An empty directory of that name gives way.
        FileSystem.rename(&filled, &directory)?;
        FileSystem.sync_directory(above(&directory))?;
        Ok((open_local(&directory, keys)?.reader(), Some(lock)))
    }
}

/// Beside this directory's name its blocks are collected.
pub fn unfinished(directory: &Path) -> PathBuf {
    let mut name = directory.as_os_str().to_owned();
    name.push(UNFINISHED);
    PathBuf::from(name)
}

fn above(directory: &Path) -> &Path {
    let parent = directory.parent().filter(|parent| !parent.as_os_str().is_empty());
    parent.unwrap_or(Path::new("."))
}

/// Whether a file system begins here, so that nothing can take this place.
fn is_mounted(directory: &Path) -> Result<bool> {
    Ok(std::fs::metadata(directory)?.dev() != std::fs::metadata(above(directory))?.dev())
}

/// The journal of a data directory, without a node: no term begins.
pub fn open_local(directory: &Path, keys: &KeyRing) -> Result<LocalJournal> {
    let path = Layout::new(&NodeOptions::new(directory)).journal;
    let (journal, found) =
        LocalJournal::open(Arc::new(FileSystem), &path, keys.clone(), LocalOptions::default())?;
    if let Some(cut) = found.cut {
        let (file, bytes) = (cut.file.display(), cut.bytes);
        eprintln!("shanraq: cut a torn tail of {bytes} bytes from {file}; it was never acknowledged");
    }
    Ok(journal)
}

pub fn lock(directory: &Path) -> Result<DirectoryLock> {
    DirectoryLock::acquire(directory).with_context(|| format!("{} is in use", directory.display()))
}

/// Names a writer.
pub fn fresh() -> Result<WriterId> {
    let mut bytes = [0; 16];
    SysRng.try_fill_bytes(&mut bytes)?;
    Ok(WriterId(u128::from_le_bytes(bytes)))
}

/// The same keys on both sides: what was sealed for people stays under them.
fn copy_keys(from: &Path, to: &Path) -> Result<()> {
    let keys = FileSystem.read(from)?;
    if !to.exists() {
        return Ok(FileSystem.replace(to, &keys)?);
    }
    if FileSystem.read(to)? != keys {
        bail!("--to-key-file: {} holds other keys", to.display());
    }
    Ok(())
}

/// Copies blocks that follow the journal's head, many with one flush. `side` names the journal in errors.
pub fn fill(
    journal: &mut dyn Import,
    side: &str,
    blocks: impl Iterator<Item = Result<Block>>,
    bar: &ProgressBar,
) -> Result<()> {
    let mut blocks = blocks.peekable();
    let (mut gathered, mut bytes) = (Vec::new(), 0);
    while let Some(block) = blocks.next() {
        let copy = BlockCopy::of(&block?);
        bytes += copy.draft.bytes();
        gathered.push(copy);
        if gathered.len() == BLOCKS_AT_ONCE || bytes >= BYTES_AT_ONCE || blocks.peek().is_none() {
            let imported = journal.import(&gathered);
            let height = journal.head().height;
            imported.with_context(|| format!("{side}: after block {height}"))?;
            bar.set_position(height.0);
            gathered.clear();
            bytes = 0;
        }
    }
    Ok(())
}

/// That a block is on both sides the same.
pub fn same(source: BlockHash, target: BlockHash, height: Height) -> Result<()> {
    if source != target {
        let (source, target) = (hex(&source.0), hex(&target.0));
        bail!("block {height} has hash {source} in --from but {target} in --to");
    }
    Ok(())
}
