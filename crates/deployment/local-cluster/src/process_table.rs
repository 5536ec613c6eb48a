//! The process table: an on-disk record of what the supervisor started, so that other commands can inspect
//! and stop those processes without it.

use crate::process::{self, ProcessIdentity};
use rollout::ClusterError;
use serde::{Deserialize, Serialize};
use std::fs;
use std::path::{Path, PathBuf};
use topology::{Host, HostName, ProcessKind, Topology};

/// The processes that the supervisor started.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ProcessTable {
    /// The boot during which the table was written.
    pub(crate) boot_id: String,
    /// The supervisor itself.
    pub(crate) supervisor: Option<ProcessIdentity>,
    /// The supervisor's children. PostgreSQL is not among them; it is found by its data directory.
    pub(crate) rows: Vec<ProcessRow>,
}

/// A supervised process.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ProcessRow {
    pub host: HostName,
    pub kind: ProcessKind,
    /// The process, if it was started.
    pub process: Option<ProcessIdentity>,
    /// Whether the process should be running.
    pub wanted: bool,
    /// The number of automatic restarts.
    pub restarts: u64,
    /// The most recent exit status.
    pub last_exit: Option<String>,
}

/// The state of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum ProcessState {
    /// The process is running.
    Running,
    /// The process is stopped by SIGSTOP.
    Frozen,
    /// The process should be running but is not.
    Down,
    /// The process was stopped on purpose.
    Stopped,
}

impl ProcessTable {
    /// Reads the table from a cluster's directory. It is empty if there is no file or the machine has
    /// rebooted since.
    ///
    /// # Errors
    /// The file is corrupt.
    pub fn read(directory: &Path) -> Result<Self, ClusterError> {
        let path = table_path(directory);
        let text = match fs::read_to_string(&path) {
            Ok(text) => text,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(Self::default()),
            Err(error) => return Err(ClusterError::io("read", &path, error)),
        };
        let table: Self =
            serde_json::from_str(&text).map_err(|error| ClusterError::damaged(&path, error.to_string()))?;
        if table.boot_id == process::boot_id() {
            Ok(table)
        } else {
            Ok(Self::default())
        }
    }

    pub(crate) fn write(&self, directory: &Path) -> Result<(), ClusterError> {
        let path = table_path(directory);
        let temp_path = path.with_extension("part");
        let text = serde_json::to_string_pretty(self).expect("the table serializes to JSON");
        fs::write(&temp_path, text).map_err(|e| ClusterError::io("write", &temp_path, e))?;
        fs::rename(&temp_path, &path).map_err(|e| ClusterError::io("rename", &temp_path, e))
    }

    /// Whether the supervisor is alive.
    pub fn has_supervisor(&self) -> bool {
        self.supervisor.is_some_and(ProcessIdentity::is_alive)
    }

    /// All live processes in the table, except the supervisor.
    pub(crate) fn live_processes(&self) -> Vec<(HostName, ProcessKind, ProcessIdentity)> {
        self.rows
            .iter()
            .filter_map(|row| Some((row.host.clone(), row.kind, row.process?)))
            .filter(|(_, _, process)| process.is_alive())
            .collect()
    }

    pub(crate) fn row(&self, host: &HostName, kind: ProcessKind) -> Option<&ProcessRow> {
        self.rows.iter().find(|row| row.host == *host && row.kind == kind)
    }

    /// A process and its state. PostgreSQL should be running whenever its Patroni should.
    pub(crate) fn process_state(
        &self,
        host: &Host,
        kind: ProcessKind,
    ) -> (Option<ProcessIdentity>, ProcessState) {
        let supervised_kind = if kind == ProcessKind::Postgres {
            ProcessKind::Patroni
        } else {
            kind
        };
        let row = self.row(&host.name, supervised_kind);
        let process = match kind {
            ProcessKind::Postgres => process::find_postmaster(&host.directories.postgres()),
            _ => row.and_then(|row| row.process).filter(|p| p.is_alive()),
        };
        let state = match process {
            Some(process) if process.is_frozen() => ProcessState::Frozen,
            Some(_) => ProcessState::Running,
            None if row.is_some_and(|row| row.wanted) => ProcessState::Down,
            None => ProcessState::Stopped,
        };
        (process, state)
    }
}

/// All live PostgreSQL processes of all hosts.
pub fn postgres_processes(topology: &Topology) -> Vec<(HostName, ProcessKind, ProcessIdentity)> {
    topology
        .hosts
        .iter()
        .flat_map(|host| {
            let tree = process::with_working_directory(&host.directories.postgres());
            tree.into_iter()
                .map(|process| (host.name.clone(), ProcessKind::Postgres, process))
        })
        .collect()
}

fn table_path(directory: &Path) -> PathBuf {
    directory.join("run").join("processes.json")
}
