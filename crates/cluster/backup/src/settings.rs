//! The part of a node's configuration that archiving and recovery drills need.

use crate::archiving::ArchiveConfig;
use archive::{ArchiveError, Store};
use journal_postgres::PostgresOptions;
use node::NodeOptions;
use std::path::PathBuf;

/// Describes a node that has an archive.
#[derive(Clone, Debug)]
pub struct BackupSettings {
    pub archive: ArchiveConfig,
    pub node_options: NodeOptions,
    /// The journal's database. Without one, the journal is in the data directory.
    pub postgres: Option<PostgresOptions>,
    /// The configuration file, which a scheduled drill passes to its child process.
    pub config_file: Option<PathBuf>,
    /// The data directory of shard 0, if this is an added shard in its process.
    pub embedded_in: Option<PathBuf>,
    /// Whether the node has a local journal, and runs all shards.
    pub is_self_contained: bool,
    /// The directory of the account keys, unless the configuration names a store.
    pub default_key_store: Option<PathBuf>,
}

impl BackupSettings {
    /// Opens the part of the archive that belongs to the node's shard.
    pub fn open_store(&self) -> Result<Store, ArchiveError> {
        Store::open_shard(&self.archive.place, self.node_options.shard)
    }
}
