//! The default key store of a local cluster: one directory that all hosts share.
//!
//! A node or a command looks for the default store beside its key file, so each key file gets a link there.

use crate::LocalCluster;
use rollout::ClusterError;
use std::fs::DirBuilder;
use std::os::unix::fs::{DirBuilderExt, symlink};
use topology::{DEFAULT_KEY_STORE, host};

/// Creates the store and its links, unless the topology names another store. The key files must be installed.
pub(crate) fn create_default(cluster: &LocalCluster) -> Result<(), ClusterError> {
    let topology = cluster.topology();
    if topology.privacy.is_some() {
        return Ok(());
    }
    let store = cluster.directory().join(DEFAULT_KEY_STORE);
    let created = DirBuilder::new().mode(0o700).recursive(true).create(&store);
    created.map_err(|e| ClusterError::io("create", &store, e))?;
    host::set_owner(&store, &host::lookup_user(topology.node_user().as_str())?)?;
    let configs = topology.hosts.iter().map(|host| host.directories.config.clone());
    for directory in configs.chain([cluster.secrets_dir()]) {
        let link = directory.join(DEFAULT_KEY_STORE);
        if directory.exists() && !link.is_symlink() {
            symlink(&store, &link).map_err(|e| ClusterError::io("create", &link, e))?;
        }
    }
    Ok(())
}
