//! Checks and migrates the databases of a topology with `[postgres.external]`, from this machine.

use crate::ClusterError;
use crate::host_manager::run_to_completion;
use crate::schema::SetupKind;
use std::path::Path;
use std::process::Command;
use topology::{ExternalPostgres, ProcessKind, Topology};

const LOGINS: [&str; 3] = ["owner", "writer", "projector"];

/// The connections that a login needs at least. Each process follows the journal, and keeps idle connections for reads.
/// Each shard also has a writer, maintenance and migrations.
fn login_connections(topology: &Topology, login: &str, shards: usize) -> usize {
    let count = |kind: ProcessKind| {
        let processes = topology.hosts.iter().flat_map(|host| topology.processes(host));
        processes.filter(|it| *it == kind).count()
    };
    match login {
        "writer" => 4 * (count(ProcessKind::Node) + shards),
        "projector" => 4 * count(ProcessKind::Projection),
        _ => 2 * shards,
    }
}

fn total_connections(topology: &Topology, shards: usize) -> usize {
    LOGINS
        .into_iter()
        .map(|login| login_connections(topology, login, shards))
        .sum()
}

/// The databases of all shards.
pub struct ExternalDatabases<'a> {
    topology: &'a Topology,
    server: &'a ExternalPostgres,
    secrets_dir: &'a Path,
    /// The binary whose commands do the work, because this crate knows no schema.
    program: &'a Path,
}

impl<'a> ExternalDatabases<'a> {
    /// Returns `None` if the cluster runs its own PostgreSQL.
    pub fn of(topology: &'a Topology, secrets_dir: &'a Path) -> Option<Self> {
        Some(Self {
            topology,
            server: topology.external_postgres()?,
            secrets_dir,
            program: Path::new("/proc/self/exe"),
        })
    }

    pub(crate) fn with_program(self, program: &'a Path) -> Self {
        Self { program, ..self }
    }

    /// Checks each login in each database, and changes nothing.
    ///
    /// # Errors
    /// The problems of the first login that has any.
    pub fn preflight(&self) -> Result<(), ClusterError> {
        let shards = self.topology.shard_count();
        for shard in self.topology.shards() {
            let projector = shard.projection.then_some("projector");
            for login in ["owner", "writer"].into_iter().chain(projector) {
                let mut command = self.command(["journal", "preflight"], login, shard.own_shard());
                command
                    .args(["--login", login])
                    .arg(format!(
                        "--login-connections={}",
                        login_connections(self.topology, login, shards)
                    ))
                    .arg(format!("--database-connections={}", total_connections(&shard, 1)))
                    .arg(format!(
                        "--server-connections={}",
                        total_connections(self.topology, shards)
                    ))
                    .args(self.server.durability_args());
                run_to_completion(
                    &mut command,
                    &format!("the preflight check of shanraq_{login}"),
                    &[],
                )?;
            }
        }
        Ok(())
    }

    /// Migrates every schema, and returns a line about each. That of a changed one starts with `migrated`.
    ///
    /// # Errors
    /// A migration fails. The call can be repeated.
    pub fn migrate(&self) -> Result<String, ClusterError> {
        let mut output = self.migrate_schema(SetupKind::Journal)?;
        if self.topology.holds_projection_tables() {
            output += &self.migrate_schema(SetupKind::Projection)?;
        }
        Ok(output)
    }

    pub(crate) fn migrate_schema(&self, kind: SetupKind) -> Result<String, ClusterError> {
        let mut output = String::new();
        for shard in self.topology.shards() {
            let mut command = self.command([kind.as_str(), "migrate"], "owner", shard.own_shard());
            output += &run_to_completion(
                &mut command,
                &format!("shanraq node {} migrate", kind.as_str()),
                &[],
            )?;
        }
        Ok(output)
    }

    fn command(&self, words: [&str; 2], login: &str, shard: u8) -> Command {
        let url = self
            .server
            .url(&format!("shanraq_{login}"), shard, self.secrets_dir);
        let mut command = Command::new(self.program);
        command.arg("node").args(words).arg("--url").arg(url);
        command.arg("--password-file").arg(self.secrets_dir.join(login));
        // These are meant for the ledger's API, and would replace the database's CA.
        for name in ["CA_FILE", "CERTIFICATE", "CERTIFICATE_KEY"] {
            command.env_remove(format!("SHANRAQ_{name}"));
        }
        command
    }
}
