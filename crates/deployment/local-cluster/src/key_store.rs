//! The default key store of a local cluster: one directory that all hosts share.
//!
//! A node or a command looks for the default store beside its key file, so each key file gets a link there.

use crate::LocalCluster;
use account_keys::DEFAULT_DIRECTORY;
use rollout::ClusterError;
use std::fs::{self, DirBuilder};
use std::os::unix::fs::{DirBuilderExt, lchown, symlink};
use std::path::Path;
use topology::host;

/// Creates the store and its links, unless the topology names another store. The key files must be installed.
pub(crate) fn create_default(cluster: &LocalCluster) -> Result<(), ClusterError> {
    let topology = cluster.topology();
    if topology.privacy.is_some() {
        return Ok(());
    }
    let store = cluster.directory().join(DEFAULT_DIRECTORY);
    if !store.exists() {
        create(&store, &cluster.secrets_dir().join(DEFAULT_DIRECTORY))
            .map_err(|e| ClusterError::io("create", &store, e))?;
    }
    let owner = host::lookup_user(topology.node_user().as_str())?;
    let objects = fs::read_dir(&store).map_err(|e| ClusterError::io("read", &store, e))?;
    for path in objects.flatten().map(|it| it.path()).chain([store.clone()]) {
        // The nodes' user can write here, so a link must not be followed.
        match lchown(&path, Some(owner.id), Some(owner.group_id)) {
            // A running node has renamed its temporary file.
            Err(e) if e.kind() == std::io::ErrorKind::NotFound => {}
            result => result.map_err(|e| ClusterError::io("change the owner of", &path, e))?,
        }
    }
    let configs = topology.hosts.iter().map(|host| host.directories.config.clone());
    configs
        .chain([cluster.secrets_dir()])
        .filter(|directory| directory.exists())
        .try_for_each(|directory| link(&directory.join(DEFAULT_DIRECTORY), &store))
}

/// Starts with the keys in `unpacked`, which the secrets of a recovery bundle have.
fn create(store: &Path, unpacked: &Path) -> std::io::Result<()> {
    let partial = store.with_extension("part");
    DirBuilder::new().mode(0o700).recursive(true).create(&partial)?;
    if unpacked.exists() {
        for object in fs::read_dir(unpacked)? {
            let object = object?;
            fs::copy(object.path(), partial.join(object.file_name()))?;
        }
    }
    fs::rename(partial, store)
}

fn link(path: &Path, store: &Path) -> Result<(), ClusterError> {
    if fs::read_link(path).is_ok_and(|target| target == store) {
        return Ok(());
    }
    _ = fs::remove_file(path);
    symlink(store, path).map_err(|e| ClusterError::io("create", path, e))
}
