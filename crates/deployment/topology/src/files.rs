//! Writes rendered files to disk atomically, each with its mode and owner.

use crate::{HostName, TopologyError};
use durable_file::{Mode, PendingFile};
use serde::{Deserialize, Serialize};
use std::io::Write;
use std::path::{Path, PathBuf};

/// A file that a host needs, relative to its configuration directory.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct RenderedFile {
    /// The path relative to the configuration directory.
    pub path: PathBuf,
    pub owner: FileOwner,
    pub mode: u32,
    /// The file's contents.
    pub text: String,
}

/// The system user that owns a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub enum FileOwner {
    /// The administrator.
    Root,
    /// The user that runs PostgreSQL, Patroni and PgBouncer.
    Postgres,
    /// The user that runs etcd.
    Etcd,
    /// The user that runs Prometheus, Alertmanager and the exporters.
    Prometheus,
    /// The user that runs isolated nodes and projections.
    Shanraq,
}

impl FileOwner {
    /// The user's name.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Root => "root",
            Self::Postgres => "postgres",
            Self::Etcd => "etcd",
            Self::Prometheus => "prometheus",
            Self::Shanraq => "shanraq",
        }
    }
}

/// Writes a host's files under `directory`. When running as root, also sets the owner of each file.
///
/// # Errors
/// An I/O operation fails, or an owner does not exist.
pub fn write_host(directory: &Path, files: &[RenderedFile]) -> Result<(), TopologyError> {
    for file in files {
        let path = directory.join(&file.path);
        let parent = durable_file::directory_of(&path);
        durable_file::create_directories(parent, 0o777)
            .map_err(|e| TopologyError::io("create", parent, e))?;
        let write_error = |e| TopologyError::io("write", &path, e);
        let mut pending = PendingFile::new_in(parent, Mode::Exact(file.mode)).map_err(write_error)?;
        pending.write_all(file.text.as_bytes()).map_err(write_error)?;
        if file.owner != FileOwner::Root && crate::host::is_root() {
            crate::host::set_owner(pending.path(), &crate::host::lookup_user(file.owner.as_str())?)?;
        }
        pending.replace(&path).map_err(write_error)?;
    }
    Ok(())
}

/// Writes the files of several hosts, each under a directory named after the host.
///
/// # Errors
/// An I/O operation fails, or an owner does not exist.
pub fn write_tree(out_dir: &Path, hosts: &[(HostName, Vec<RenderedFile>)]) -> Result<(), TopologyError> {
    for (host, files) in hosts {
        write_host(&out_dir.join(&host.0), files)?;
    }
    Ok(())
}
