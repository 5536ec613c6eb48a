//! Prepares the database at every start of a local cluster, before the ledger's processes run: sets the role
//! passwords from the secrets directory, then migrates the journal and projection schemas as their owner.
//!
//! The steps run on the primary's host, using `psql`, `shanraq node journal migrate` and `shanraq node
//! projection migrate`. Like any other commit, theirs wait for the synchronous standbys without a timeout.

use crate::LocalCluster;
use rollout::ClusterError;
use rollout::http;
use rollout::schema::{SetupKind, migration_args, psql, shard_migration_args};
use std::fs::{self, File};
use std::path::PathBuf;
use std::process::Child;
use std::time::{Duration, Instant};
use topology::{Host, PASSWORDS_FILE, Role, Topology};

const RETRY_DELAY: Duration = Duration::from_millis(300);
const REQUEST_TIMEOUT: Duration = Duration::from_millis(200);

/// The progress of one part of the database setup.
#[derive(Debug)]
pub struct SetupTask {
    kind: SetupKind,
    state: TaskState,
    /// The shard whose database is being set up. The earlier ones are done.
    shard: usize,
    /// Why the task is not complete.
    problem: String,
}

#[derive(Debug)]
enum TaskState {
    /// Waiting for a primary, or to retry after a failure.
    Waiting(Instant),
    /// The command is running.
    Running(Child),
    /// The database is up to date.
    Ready,
}

impl SetupTask {
    /// Creates the task. It is complete at once if the topology does not need it.
    pub fn new(cluster: &LocalCluster, kind: SetupKind) -> Self {
        let topology = cluster.topology();
        let is_needed = match kind {
            // SQL readers also use a cluster without nodes.
            SetupKind::Passwords => true,
            SetupKind::Journal => topology.nodes,
            SetupKind::Projection => topology.holds_projection_tables(),
        };
        let state = match is_needed {
            true => TaskState::Waiting(Instant::now()),
            false => TaskState::Ready,
        };
        let problem = "PostgreSQL has no primary yet".to_owned();
        Self {
            kind,
            state,
            shard: 0,
            problem,
        }
    }

    /// Starts the command if an attempt is due, or checks whether the running command has finished. Returns
    /// true once the task is complete.
    pub fn advance(&mut self, cluster: &LocalCluster, now: Instant) -> bool {
        match &mut self.state {
            TaskState::Ready => {}
            TaskState::Waiting(until) if now < *until => {}
            TaskState::Waiting(_) => match spawn_command(&cluster.shards()[self.shard], self.kind) {
                Ok(Some(child)) => self.state = TaskState::Running(child),
                Ok(None) => self.state = TaskState::Waiting(now + RETRY_DELAY),
                Err(error) => self.fail(now, error.to_string()),
            },
            TaskState::Running(child) => match child.try_wait() {
                Ok(None) => {}
                Ok(Some(status)) if status.success() => {
                    self.shard += 1;
                    self.state = match self.shard < cluster.topology().shard_count() {
                        true => TaskState::Waiting(now),
                        false => TaskState::Ready,
                    };
                }
                Ok(Some(status)) => {
                    let output = fs::read_to_string(log_path(cluster, self.kind)).unwrap_or_default();
                    self.fail(now, format!("{} ({status})", output.trim()));
                }
                Err(error) => self.fail(now, error.to_string()),
            },
        }
        self.is_ready()
    }

    /// Whether the task is complete.
    pub fn is_ready(&self) -> bool {
        matches!(self.state, TaskState::Ready)
    }

    fn fail(&mut self, now: Instant, problem: String) {
        self.problem = problem;
        self.state = TaskState::Waiting(now + RETRY_DELAY);
    }

    /// Why the processes that depend on this task are waiting.
    pub fn problem(&self) -> String {
        let dependency = match self.kind {
            SetupKind::Passwords => "the roles' passwords".to_owned(),
            kind => format!("the {}'s schema", kind.as_str()),
        };
        format!("waiting for {dependency}: {}", self.problem)
    }
}

impl Drop for SetupTask {
    fn drop(&mut self) {
        if let TaskState::Running(child) = &mut self.state {
            // The command is one transaction, so killing it leaves nothing half done.
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

fn log_path(cluster: &LocalCluster, kind: SetupKind) -> PathBuf {
    let name = match kind {
        SetupKind::Passwords => "passwords.log".to_owned(),
        kind => format!("{}-schema.log", kind.as_str()),
    };
    cluster.directory().join("run").join(name)
}

/// Starts the task's command on the primary's host. Returns `None` while there is no primary.
fn spawn_command(cluster: &LocalCluster, kind: SetupKind) -> Result<Option<Child>, ClusterError> {
    let topology = cluster.topology();
    let is_primary = |host: &&Host| {
        let endpoint = cluster.endpoint(host, topology.ports.patroni);
        http::get(&endpoint, "/primary", REQUEST_TIMEOUT).is_ok_and(|response| response.is_promoted_leader())
    };
    let servers = topology.database_site();
    let Some(host) = servers.hosts_with(Role::Postgres).find(is_primary) else {
        return Ok(None);
    };
    let (program, user, arguments) = match kind {
        SetupKind::Passwords => set_passwords_command(topology, host),
        SetupKind::Journal | SetupKind::Projection => migrate_command(cluster, host, kind),
    };
    let path = log_path(cluster, kind);
    let stdout = File::create(&path).map_err(|e| ClusterError::io("create", &path, e))?;
    let stderr = stdout
        .try_clone()
        .map_err(|e| ClusterError::io("create", &path, e))?;
    let mut command = cluster.command_on(host, user, &program, &arguments);
    let child = command.stdout(stdout).stderr(stderr).spawn();
    child.map(Some).map_err(|e| ClusterError::io("run", &program, e))
}

/// A program, the user that runs it, and its arguments.
type UserCommand = (PathBuf, &'static str, Vec<String>);

/// The command that sets the role passwords. It reads a file, so that no password appears on a command line.
fn set_passwords_command(topology: &Topology, host: &Host) -> UserCommand {
    let mut args = psql(topology, host);
    let file = host.directories.config.join(PASSWORDS_FILE);
    args.push(format!("--file={}", file.display()));
    (args.remove(0).into(), "postgres", args)
}

fn migrate_command(cluster: &LocalCluster, host: &Host, kind: SetupKind) -> UserCommand {
    let topology = cluster.topology();
    if topology.borrows_postgres() {
        let arguments = shard_migration_args(topology, host, kind);
        return (topology.programs.shanraq.clone(), "postgres", arguments);
    }
    let arguments = migration_args(topology, host, &cluster.secrets_dir(), kind);
    (topology.programs.shanraq.clone(), "root", arguments)
}
