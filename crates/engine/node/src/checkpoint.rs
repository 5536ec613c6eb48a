//! Opens a checkpoint: a snapshot plus the index of earlier history, which together let a node start without
//! replaying the whole journal. The two are consistent even while the node keeps writing.

use crate::{DataLayout, NodeError, NodeOptions, snapshots};
use history::Writer;
use ledger::Height;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use storage::{KeyRing, Storage, StorageFile};

/// How many times to retry when a running node replaces the files concurrently.
const OPEN_RETRIES_MAX: usize = 100;

/// A consistent set of open files. They stay readable even if the node deletes them.
pub struct Checkpoint {
    /// The last block covered by the index. The snapshot is at or before this height.
    pub height: Height,
    /// The hash of that block.
    pub hash: [u8; 32],
    /// The last block covered by the snapshot.
    pub snapshot_height: Height,
    /// The files, named relative to the data directory.
    pub files: Vec<(String, Arc<dyn StorageFile>)>,
}

impl Checkpoint {
    /// Opens the checkpoint of a data directory, whether or not a node is running in it. Returns `None` if
    /// there is no snapshot yet.
    ///
    /// # Errors
    /// [`NodeError`] if the files cannot be read.
    pub fn open(
        storage: &Arc<dyn Storage>,
        options: &NodeOptions,
        keys: &KeyRing,
    ) -> Result<Option<Self>, NodeError> {
        let layout = DataLayout::new(options);
        for _ in 0..OPEN_RETRIES_MAX {
            match try_open(storage, options, &layout, keys) {
                Err(NodeError::File { source, .. }) if source.kind() == io::ErrorKind::NotFound => {}
                result => return result,
            }
        }
        try_open(storage, options, &layout, keys)
    }
}

fn try_open(
    storage: &Arc<dyn Storage>,
    options: &NodeOptions,
    layout: &DataLayout,
    keys: &KeyRing,
) -> Result<Option<Checkpoint>, NodeError> {
    if !storage
        .exists(&layout.history)
        .map_err(|source| file_error(&layout.history, source))?
    {
        return Ok(None);
    }
    let read_manifest = || Writer::list_files(storage.clone(), &layout.history, keys);
    let Some((position, index_file_names)) = read_manifest()? else {
        return Ok(None);
    };
    let Some((snapshot, snapshot_path)) = snapshots::newest_within(&**storage, &layout.snapshots, position)?
    else {
        return Ok(None);
    };
    let index_paths = index_file_names.iter().map(|name| layout.history.join(name));
    let mut files = Vec::new();
    for path in index_paths.chain([snapshot_path]) {
        let file = storage.open(&path).map_err(|source| file_error(&path, source))?;
        files.push((relative_name(&path, &options.directory), file));
    }
    // The manifest changed meanwhile, so the opened files no longer match it.
    if read_manifest()?.is_none_or(|(_, current_names)| current_names != index_file_names) {
        return Err(file_error(&layout.history, io::ErrorKind::NotFound.into()));
    }
    Ok(Some(Checkpoint {
        height: position.height,
        hash: position.hash,
        snapshot_height: snapshot.height,
        files,
    }))
}

fn relative_name(path: &Path, directory: &Path) -> String {
    let relative = path.strip_prefix(directory).unwrap_or(path);
    relative.to_string_lossy().into_owned()
}

fn file_error(path: &Path, source: io::Error) -> NodeError {
    NodeError::File {
        path: PathBuf::from(path),
        source,
    }
}
