//! Upgrades the Shanraq binary of a running cluster host by host, checks the cluster after each host, and
//! rolls back if it degrades.
//!
//! Of the configuration, it changes only the services' command lines; the `apply` module changes the rest.

use crate::announcement::Announcement;
use crate::handover::hand_over;
use crate::health_check::HealthChecker;
use crate::host_manager::{is_this_machine, run_to_completion};
use crate::remote_status::{RemoteStatus, require_healthy, wait_until_healthy};
use crate::request_stats::RequestStats;
use crate::schema::{SetupKind, migration_args};
use crate::{ClusterError, HostManager, command_lines, plan};
use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use topology::{Host, Topology};

/// Generous, so that a rollback does not give up early.
const ROLLBACK_TIMEOUT: Duration = Duration::from_secs(300);
/// Migrates the schema `$2` with the binary on standard input, which is kept next to the installed one, `$1`, meanwhile.
/// `$3` and `$4` are PostgreSQL's socket directory and port, and `$5` is the shard of a further database, if any.
const MIGRATE_ON_HOST: &str = r#"set -eu
cd /
binary="$1.migrating"
trap "rm -f $binary" EXIT
cat > "$binary"
chmod 755 "$binary"
runuser --user postgres -- "$binary" node "$2" migrate --socket "$3" --port "$4" ${5:+--shard "$5"}"#;

/// An upgrade of a cluster, with its timeouts.
pub struct Upgrade<'a> {
    pub topology: &'a Topology,
    pub secrets_dir: &'a Path,
    pub host_manager: &'a dyn HostManager,
    /// The binary that all hosts are to run.
    pub new_binary: &'a Path,
    /// How long request metrics are observed before the first host and after each one.
    pub watch_duration: Duration,
    /// How soon the cluster must be healthy again after a host's services restart.
    pub health_timeout: Duration,
}

impl Upgrade<'_> {
    /// Upgrades each host, the writer's last, and reports each step to `progress`.
    ///
    /// # Errors
    /// The cluster is unhealthy or the binary does not run, and nothing was changed. Or the upgrade degraded
    /// the cluster; the error says whether it was rolled back.
    pub fn run(&self, progress: &mut dyn FnMut(&str)) -> Result<(), ClusterError> {
        let version = binary_version(self.new_binary)?;
        let mut announcement =
            Announcement::prepare(self.topology, self.secrets_dir, "An upgrade of Shanraq", progress);
        let status = require_healthy(self.topology, self.secrets_dir)?;
        let binary_bytes =
            fs::read(self.new_binary).map_err(|e| ClusterError::io("read", self.new_binary, e))?;
        announcement.begin();
        // A rollback keeps them, because the previous binary accepts them too.
        for host in &self.topology.hosts {
            command_lines::install(self.topology, host, self.host_manager)?;
        }
        let can_roll_back = self.migrate(&status, &binary_bytes, progress)?;
        let baseline = RequestStats::measure(self.topology, self.secrets_dir, self.watch_duration)?;
        let mut touched_hosts = Vec::new();
        for host in plan::machines(self.topology, status.writer.as_ref()) {
            touched_hosts.push(host);
            let result = self.upgrade_host(host, &binary_bytes, &version, &baseline, progress);
            if let Err(error) = result {
                progress(&format!("{}: {error}", host.name));
                if !can_roll_back {
                    let problem = format!(
                        "the upgrade stopped at {}: {error}. It cannot be rolled back because the schemas are newer than the \
                         previous version supports; fix the problem and upgrade again",
                        host.name
                    );
                    return Err(ClusterError::Refused(problem));
                }
                self.roll_back(&touched_hosts, progress)?;
                announcement.note_rollback(&error);
                let problem = format!(
                    "all hosts were rolled back to the previous binary because the upgrade failed on {}: {error}",
                    host.name
                );
                return Err(ClusterError::Refused(problem));
            }
        }
        for host in touched_hosts {
            self.host_manager
                .delete_previous_binary(host, &self.topology.programs.shanraq)?;
        }
        Ok(())
    }

    /// Migrates the schemas first. Running services keep working with a newer schema, but reject it when they
    /// reconnect. Returns false if a schema changed, which rules out a rollback.
    fn migrate(
        &self,
        status: &RemoteStatus,
        binary_bytes: &[u8],
        progress: &mut dyn FnMut(&str),
    ) -> Result<bool, ClusterError> {
        if let Some(databases) = crate::ExternalDatabases::of(self.topology, self.secrets_dir) {
            let output = databases.with_program(self.new_binary).migrate()?;
            output.lines().for_each(&mut *progress);
            return Ok(!output.lines().any(|line| line.starts_with("migrated ")));
        }
        let servers = self.topology.database_site();
        let primary = match self.topology.borrows_postgres() {
            true => require_healthy(&servers, self.secrets_dir)?.primary,
            false => status.primary.clone(),
        };
        let Some(primary) = &primary else {
            return Ok(true);
        };
        let mut can_roll_back = true;
        let primary = servers.host(primary)?;
        let schemas = [
            (SetupKind::Journal, self.topology.nodes),
            (SetupKind::Projection, self.topology.holds_projection_tables()),
        ];
        for (kind, _) in schemas.into_iter().filter(|(_, is_needed)| *is_needed) {
            // PostgreSQL admits only the cluster's own hosts.
            let stdout = match self.topology.hosts.iter().any(is_this_machine) {
                true => {
                    let args = migration_args(self.topology, primary, self.secrets_dir, kind);
                    run_to_completion(
                        Command::new(self.new_binary).args(&args),
                        &args[..3].join(" "),
                        &[],
                    )?
                }
                false => {
                    let [binary, socket] = [&self.topology.programs.shanraq, &primary.directories.run]
                        .map(|it| it.display().to_string());
                    let mut args = vec![
                        binary,
                        kind.as_str().to_owned(),
                        socket,
                        self.topology.ports.postgres.to_string(),
                    ];
                    if self.topology.borrows_postgres() {
                        args.push(self.topology.own_shard().to_string());
                    }
                    self.host_manager
                        .run(primary, MIGRATE_ON_HOST, &args, binary_bytes)?
                }
            };
            if let Some(line) = stdout.lines().find(|line| line.starts_with("migrated ")) {
                can_roll_back = false;
                progress(&format!("{}: {line}", kind.as_str()));
            }
        }
        Ok(can_roll_back)
    }

    fn upgrade_host(
        &self,
        host: &Host,
        binary_bytes: &[u8],
        version: &str,
        baseline: &RequestStats,
        progress: &mut dyn FnMut(&str),
    ) -> Result<(), ClusterError> {
        self.host_manager
            .install_binary(host, &self.topology.programs.shanraq, binary_bytes)?;
        let (checker, tls) = HealthChecker::open(self.topology, self.secrets_dir)?;
        if plan::hands_over(self.topology, checker.is_writer(host, &tls)) {
            let handover = hand_over(self.topology, self.secrets_dir, None)?;
            progress(&format!(
                "{} replaced {} as the writer",
                handover.to, handover.from
            ));
        }
        self.restart_services(host, self.health_timeout)?;
        let current = RequestStats::measure(self.topology, self.secrets_dir, self.watch_duration)?;
        if let Some(degradation) = current.degradation_from(baseline) {
            return Err(ClusterError::Refused(degradation));
        }
        progress(&format!("{} runs {version}", host.name));
        Ok(())
    }

    /// Restarts a host's Shanraq services one at a time, then waits until the whole cluster is healthy.
    fn restart_services(&self, host: &Host, health_timeout: Duration) -> Result<(), ClusterError> {
        for kind in plan::binary_services(self.topology, host) {
            self.host_manager.restart(host, kind)?;
        }
        wait_until_healthy(self.topology, self.secrets_dir, health_timeout)
    }

    fn roll_back(&self, hosts: &[&Host], progress: &mut dyn FnMut(&str)) -> Result<(), ClusterError> {
        for host in hosts.iter().rev() {
            self.host_manager
                .restore_previous_binary(host, &self.topology.programs.shanraq)?;
        }
        for host in hosts.iter().rev() {
            self.restart_services(host, ROLLBACK_TIMEOUT)?;
            progress(&format!("{} is rolled back to the previous binary", host.name));
        }
        Ok(())
    }
}

/// A binary's version string, which also proves that it runs on this machine.
///
/// # Errors
/// The file is not a Shanraq binary that runs here.
pub fn binary_version(binary: &Path) -> Result<String, ClusterError> {
    let output = Command::new(binary).arg("--version").output();
    let output = output.map_err(|e| ClusterError::io("run", binary, e))?;
    let version = String::from_utf8_lossy(&output.stdout).trim().to_owned();
    match output.status.success() && version.starts_with("shanraq ") {
        true => Ok(version),
        false => Err(ClusterError::Refused(format!(
            "{} is not a shanraq binary",
            binary.display()
        ))),
    }
}
