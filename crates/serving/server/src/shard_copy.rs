//! Recognizes a copy of the data directory of a shard that has its own process and a local journal.
//!
//! A file in the directory holds its own inode number, which survives a restart and a rename, but not a copy. A clone of
//! the whole disk keeps the number, so the file is overwritten once the original is found running.

use crate::config::Config;
use anyhow::{Context, Result};
use node::Node;
use node::TEST_RESTORE_MARKER;
use shard_network::WriterRefusal;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use storage::{FileSystem, Storage as _};

const ORIGIN_FILE: &str = "shard-origin";
/// No file has this inode number.
const CLONE_MARK: &[u8] = b"0";

pub(crate) fn is_test_restore(config: &Config) -> bool {
    let first_shard = config.shard.as_ref().and_then(|it| it.embedded_in.as_ref());
    let mut directories = first_shard.into_iter().chain([&config.node.directory]);
    directories.any(|it| it.join(TEST_RESTORE_MARKER).exists())
}

/// Why the node's directory may not write for its shard, if there is a reason.
pub(crate) fn refusal(config: &Config, node: &Node, is_clone: bool) -> Result<Option<WriterRefusal>> {
    if config.journal.postgres.is_some() {
        return Ok(None);
    }
    let (directory, has_shards) = (&config.node.directory, node.shard_count() > 1);
    let path = directory.join(ORIGIN_FILE);
    let context = || format!("cannot access {}", path.display());
    if is_clone {
        FileSystem.replace(&path, CLONE_MARK).with_context(context)?;
    }
    match is_original(&path).with_context(context)? {
        Some(true) => {}
        Some(false) if has_shards => return Ok(Some(WriterRefusal::CopiedDirectory)),
        _ => mark_as_original(&path).with_context(context)?,
    }
    let is_rehearsal = has_shards && config.shard_number() == 0 && is_test_restore(config);
    Ok(is_rehearsal.then_some(WriterRefusal::LoneRehearsal))
}

/// `None` if the file is missing, or a crash has left it without a number.
fn is_original(path: &Path) -> io::Result<Option<bool>> {
    let inode = match fs::metadata(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        metadata => metadata?.ino(),
    };
    Ok(fs::read_to_string(path)?
        .parse::<u64>()
        .ok()
        .map(|it| it == inode))
}

fn mark_as_original(path: &Path) -> io::Result<()> {
    let mut file = File::create(path)?;
    let inode = file.metadata()?.ino();
    file.write_all(inode.to_string().as_bytes())?;
    file.sync_all()
}
