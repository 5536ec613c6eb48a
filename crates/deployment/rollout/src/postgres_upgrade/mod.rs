//! Upgrades PostgreSQL to a new major version, with a pause that does not depend on the size of the ledger.
//!
//! Staging servers of the new version run next to the live ones, and receive the journal while the nodes write. The
//! nodes then stop, the last blocks are copied, and the staging data takes the place of the live data.
//!
//! Invariant: no data directory moves until the live servers durably reject writers and both sides have the same heads.
//! A node that starts at any moment, for example after a reboot, therefore cannot write a block that would be lost.
//! See docs/design/deployment.md.

mod hold;
mod servers;

use crate::announcement::Announcement;
use crate::apply::{ProgressCallback, lock_secrets_dir};
use crate::etcd_access::EtcdAccess;
use crate::host_manager::{start_services, stop_services};
use crate::patroni_config::patroni_key;
use crate::polling::poll_until;
use crate::remote_status::{observe_remote, require_healthy, wait_until_healthy};
use crate::{ClusterError, HostManager};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;
use servers::{HostState, Phase, Servers};
use std::path::Path;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::{Duration, Instant};
use topology::{Host, ProcessKind, Secrets, Topology};

/// The services that use the ledger's database, in the order in which they start.
const DATABASE_CLIENTS: [ProcessKind; 3] = [
    ProcessKind::Node,
    ProcessKind::Projection,
    ProcessKind::Maintenance,
];
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);
/// The nodes stop after a round of copying that took at most this long, because the last round then takes about as long.
const CAUGHT_UP: Duration = Duration::from_secs(2);
const CATCH_UP_ROUNDS_MAX: usize = 20;

/// The height of each shard's last block.
const HEADS: &str = "select string_agg(format('shard %s at height %s', shard, \
    (select max(height) from shanraq.journal j where j.shard = c.shard)), ', ' order by shard) from shanraq.term_claim c \
    where exists (select from shanraq.journal j where j.shard = c.shard)";
/// The standbys that have replayed all but the last 16 MiB of WAL.
const CURRENT_STANDBYS: &str = "select count(*) from pg_stat_replication where state = 'streaming' and pg_current_wal_lsn() - replay_lsn < 1 << 24";
const END_WRITER_SESSIONS: &str =
    "select count(pg_terminate_backend(pid, 10000)) from pg_stat_activity where usename = 'shanraq_writer'";
/// The objects that Shanraq did not create, as far as their schema or their owner shows it.
const FOREIGN_OBJECTS: &str = "select string_agg(name, ', ') from ( \
    select format('database %I', datname) from pg_database where not datistemplate and datname !~ '^(postgres|shanraq(_[0-9]+)?)$' \
    union all select format('%I.%I', nspname, name) from pg_namespace n join ( \
            select relname, relnamespace, relowner from pg_class where relkind in ('r', 'p', 'v', 'm', 'f', 'S') \
            union select proname, pronamespace, proowner from pg_proc) as objects (name, schema, owner) on n.oid = schema \
        where nspname !~ '^(pg_.*|information_schema)$' \
            and (nspname not in ('shanraq', 'ledger') or owner::regrole::text !~ '^shanraq_') \
    union all select format('role %I', rolname) from pg_roles where rolname !~ '^(pg_.*|shanraq_.*|postgres|prometheus)$' \
    ) as foreign_objects (name)";

/// How much of the upgrade a run performs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PostgresUpgradeGoal {
    /// Run the checks and describe the steps.
    Preview,
    /// Bring the staging servers up to date, and leave them running.
    Copy,
    /// Copy, and then switch to the new version.
    Switch,
    /// Remove the staging servers.
    Discard,
}

/// An upgrade to the PostgreSQL version in the topology's `programs.postgres_directory`.
pub struct PostgresUpgrade<'a> {
    pub topology: &'a Topology,
    pub secrets_dir: &'a Path,
    pub host_manager: &'a dyn HostManager,
    /// The port of the staging servers. `None` selects the port after PostgreSQL's.
    pub staging_port: Option<u16>,
    pub health_timeout: Duration,
}

/// One run of an upgrade, which holds the lock on the secrets directory.
struct Run<'a> {
    servers: Servers<'a>,
    secrets_dir: &'a Path,
    secrets: Secrets,
    health_timeout: Duration,
}

impl PostgresUpgrade<'_> {
    /// Performs or resumes the upgrade, and reports each step to `progress`.
    ///
    /// # Errors
    /// A check or a step failed. Unless the error says otherwise, the cluster still runs on the old version.
    pub fn run(&self, goal: PostgresUpgradeGoal, progress: ProgressCallback<'_>) -> Result<(), ClusterError> {
        let staging_port = self.check_topology()?;
        let mut topology = self.topology.whole().clone();
        let secrets = crate::preview::read_secrets(&mut topology, self.secrets_dir)?;
        if let Some(region) = self.topology.own_region() {
            topology = topology.site(region);
        }
        let _lock = lock_secrets_dir(self.secrets_dir)?;
        let run = Run {
            servers: Servers {
                topology: &topology,
                host_manager: self.host_manager,
                staging_port,
            },
            secrets_dir: self.secrets_dir,
            secrets,
            health_timeout: self.health_timeout,
        };
        run.pursue(goal, progress)
    }

    /// Whether another region holds data that the new programs cannot open.
    ///
    /// # Errors
    /// A host cannot be reached, or lacks those programs.
    pub fn has_old_data(&self, site: &Topology) -> Result<bool, ClusterError> {
        let servers = Servers {
            topology: site,
            host_manager: self.host_manager,
            staging_port: 0,
        };
        let states = servers.describe()?;
        Ok(states
            .iter()
            .any(|it| it.data_version != 0 && it.data_version != it.program_version))
    }

    /// Stops another region's PostgreSQL, and points its configuration at the new programs. Its data must then be replaced.
    ///
    /// # Errors
    /// A host cannot be reached.
    pub fn use_new_programs(&self, site: &Topology) -> Result<(), ClusterError> {
        let servers = Servers {
            topology: site,
            host_manager: self.host_manager,
            staging_port: 0,
        };
        stop_services(site, self.host_manager, &[ProcessKind::Patroni])?;
        // Staging servers remain if this region was the home during an earlier copy.
        servers.call_everywhere(&["discard"])?;
        servers.call_everywhere(&["swap"])
    }

    /// Returns the staging port.
    fn check_topology(&self) -> Result<u16, ClusterError> {
        self.topology
            .require_own_postgres("--postgres; upgrade the server with its own tools")?;
        let topology = self.topology;
        if topology.kubernetes.is_some()
            || topology.has_regions() && topology.own_region().is_none()
            || topology.shard_count() > 1 && !topology.shares_postgres()
        {
            let problem = "--postgres: needs dedicated hosts, with one PostgreSQL cluster in each region";
            return Err(ClusterError::Refused(problem.to_owned()));
        }
        let port = self
            .staging_port
            .unwrap_or(topology.ports.postgres.saturating_add(1));
        match topology.all_ports().contains(&port) {
            true => Err(ClusterError::Refused(format!(
                "--staging-port: the cluster uses port {port}; choose another"
            ))),
            false => Ok(port),
        }
    }
}

/// Fails if a host's data has another major version than the topology's programs, which could not open it.
pub(crate) fn require_matching_version(
    topology: &Topology,
    host: &Host,
    host_manager: &dyn HostManager,
) -> Result<(), ClusterError> {
    const CHECK: &str = r#"[ -f "$1/PG_VERSION" ] || exit 0
[ ! -f "$1.upgrade" ] || { echo "a PostgreSQL upgrade was interrupted; run cluster upgrade --postgres again" >&2; exit 1; }
"$2/postgres" --version | grep -q ") $(cat "$1/PG_VERSION")\b" || {
    echo "programs.postgres_directory: $2 does not hold PostgreSQL $(cat "$1/PG_VERSION"), the version of the data;" \
        "to change the major version, run cluster upgrade --postgres" >&2; exit 1; }"#;
    if !host.has(topology::Role::Postgres) {
        return Ok(());
    }
    let args = [
        &host.directories.postgres(),
        &topology.programs.postgres_directory,
    ];
    host_manager
        .run(host, CHECK, &args.map(|it| it.display().to_string()), &[])
        .map(drop)
}

impl Run<'_> {
    fn pursue(&self, goal: PostgresUpgradeGoal, progress: ProgressCallback<'_>) -> Result<(), ClusterError> {
        use PostgresUpgradeGoal::{Copy, Discard, Preview, Switch};
        let (servers, mut states) = (&self.servers, self.servers.describe()?);
        match (states.iter().map(|it| it.phase).max(), goal) {
            (Some(Phase::Switching), Switch) => return self.switch(progress),
            (Some(Phase::Switching), _) | (Some(Phase::Pausing), Preview) => {
                let problem = "the upgrade was interrupted while writes were paused; run `cluster upgrade --postgres` without further options";
                return Err(ClusterError::Refused(problem.to_owned()));
            }
            (Some(Phase::Pausing), _) => {
                progress("undoing the interrupted pause");
                self.undo_pause()?;
                states = servers.describe()?;
            }
            _ => {}
        }
        if goal == Discard {
            return servers
                .call_everywhere(&["discard"])
                .map(|()| progress("the staging servers are removed"));
        }
        let Some((old, new)) = versions(&states)? else {
            progress(&format!(
                "the cluster already runs PostgreSQL {}",
                states[0].data_version
            ));
            return Ok(());
        };
        let live_primary = self.healthy_primary()?;
        servers.call_everywhere(&["check"])?;
        let foreign = servers.sql_in_each(live_primary, servers.topology.ports.postgres, FOREIGN_OBJECTS)?;
        if !foreign.is_empty() {
            progress(&format!(
                "not copied, because they are not Shanraq's: {}",
                foreign.escape_debug()
            ));
        }
        let port = servers.staging_port;
        if goal == Preview {
            progress(&format!(
                "the journal would be copied from PostgreSQL {old} to staging servers of version {new} on port {port}"
            ));
            progress(
                "all nodes, projections and PostgreSQL servers would then restart at once, which pauses the ledger",
            );
            return Ok(());
        }
        let primary = match staging_primary(&states) {
            Some(primary) => primary,
            None => {
                progress(&format!(
                    "creating staging servers of PostgreSQL {new} on port {port}"
                ));
                servers.create(live_primary)?;
                live_primary
            }
        };
        self.copy(primary, progress)?;
        if goal == Copy {
            progress(&format!(
                "the staging servers hold {}",
                servers.sql_in_each(primary, port, HEADS)?
            ));
            return Ok(());
        }
        let mut announcement = Announcement::prepare(
            servers.topology,
            self.secrets_dir,
            "An upgrade of PostgreSQL",
            progress,
        );
        announcement.begin();
        let live_primary = self.catch_up(primary, progress)?;
        if let Err(error) = self.pause(live_primary, primary, progress) {
            return Err(ClusterError::Refused(match self.undo_pause() {
                Ok(()) => {
                    format!("the cluster runs on PostgreSQL {old} again, because the upgrade failed: {error}")
                }
                Err(undo_error) => format!(
                    "the upgrade failed: {error}. Resuming on PostgreSQL {old} also failed: {undo_error}; run this command again"
                ),
            }));
        }
        self.switch(progress)
    }

    /// Copies the final blocks, and compares all that the staging servers hold.
    fn copy(&self, primary: &Host, progress: ProgressCallback<'_>) -> Result<(), ClusterError> {
        let servers = &self.servers;
        servers.start(primary)?;
        self.wait_for_staging_standbys(primary)?;
        servers.call(primary, &["set_passwords"])?;
        progress("copying and comparing the journal while the nodes write");
        let (sender, result) = channel();
        std::thread::scope(|scope| {
            scope.spawn(move || sender.send(servers.migrate(primary, &["--ahead"])));
            loop {
                match result.recv_timeout(PROGRESS_INTERVAL) {
                    Err(RecvTimeoutError::Timeout) => {
                        let heads = servers.sql_in_each(primary, servers.staging_port, HEADS);
                        heads
                            .into_iter()
                            .for_each(|heads| progress(&format!("copied: {heads}")));
                    }
                    finished => return finished.expect("the copy does not panic"),
                }
            }
        })
    }

    /// Does everything that would otherwise lengthen the pause. Returns the live primary.
    fn catch_up(&self, primary: &Host, progress: ProgressCallback<'_>) -> Result<&Host, ClusterError> {
        let servers = &self.servers;
        progress("catching up");
        for _ in 0..CATCH_UP_ROUNDS_MAX {
            self.wait_for_staging_standbys(primary)?;
            let live_primary = self.healthy_primary()?;
            // A server that stops writes a checkpoint. A standby's can only follow its primary's.
            for (first, port) in [
                (primary, servers.staging_port),
                (live_primary, servers.topology.ports.postgres),
            ] {
                let standbys = servers.hosts().filter(|it| it.name != first.name);
                [first]
                    .into_iter()
                    .chain(standbys)
                    .try_for_each(|host| servers.sql(host, port, "checkpoint").map(drop))?;
            }
            let started = Instant::now();
            servers.migrate(primary, &["--ahead", "--compare", "new"])?;
            if started.elapsed() <= CAUGHT_UP {
                return Ok(live_primary);
            }
        }
        let problem = "the copy does not catch up with the writer, so the nodes were not stopped; run this command again under less load";
        Err(ClusterError::Refused(problem.to_owned()))
    }

    fn wait_for_staging_standbys(&self, primary: &Host) -> Result<(), ClusterError> {
        let expected = (self.servers.hosts().count() - 1).to_string();
        poll_until(self.health_timeout, || {
            let current = self
                .servers
                .sql(primary, self.servers.staging_port, CURRENT_STANDBYS)?;
            Ok((current == expected).then_some(()).ok_or_else(|| {
                format!("{current} of {expected} staging standbys are up to date; see their staging.log, or start over with --discard")
            }))
        })
    }

    /// Stops the nodes, copies the last blocks, and locks writers out of the live servers.
    fn pause(
        &self,
        live_primary: &Host,
        primary: &Host,
        progress: ProgressCallback<'_>,
    ) -> Result<(), ClusterError> {
        let (servers, live_port) = (&self.servers, self.servers.topology.ports.postgres);
        servers.call_everywhere(&["record", "pausing"])?;
        progress("stopping the nodes: the pause begins");
        self.balancers().hold()?;
        stop_services(servers.topology, servers.host_manager, &DATABASE_CLIENTS)?;
        servers.migrate(primary, &["--compare", "new"])?;
        servers.sql(live_primary, live_port, "alter role shanraq_writer nologin")?;
        servers.sql(live_primary, live_port, END_WRITER_SESSIONS)?;
        let live = servers.sql_in_each(live_primary, live_port, HEADS)?;
        let staged = servers.sql_in_each(primary, servers.staging_port, HEADS)?;
        if live != staged {
            return Err(ClusterError::Refused(format!(
                "a node still wrote: the journal has {live}, but its copy has {staged}"
            )));
        }
        progress(&format!("the copy is complete, with {live}"));
        Ok(())
    }

    /// Lets the nodes write to the live servers again. The copy is discarded, because it may be marked as complete.
    fn undo_pause(&self) -> Result<(), ClusterError> {
        let (servers, topology) = (&self.servers, self.servers.topology);
        poll_until(self.health_timeout, || {
            let Some(primary) = observe_remote(topology, self.secrets_dir)?.primary else {
                return Ok(Err("PostgreSQL has no primary".to_owned()));
            };
            let sql = "alter role shanraq_writer login";
            servers
                .sql(topology.host(&primary)?, topology.ports.postgres, sql)
                .map(Ok)
        })?;
        start_services(servers.topology, servers.host_manager, &DATABASE_CLIENTS)?;
        self.balancers().release(self.health_timeout)?;
        servers.call_everywhere(&["discard"])?;
        wait_until_healthy(topology, self.secrets_dir, self.health_timeout)
    }

    /// Puts the staging data in the place of the live data, and starts everything.
    fn switch(&self, progress: ProgressCallback<'_>) -> Result<(), ClusterError> {
        let (servers, topology) = (&self.servers, self.servers.topology);
        let mut switch = || {
            servers.call_everywhere(&["record", "switching"])?;
            progress("switching to the new servers");
            let states = servers.describe()?;
            // The primary stops first, so that its standbys receive all of its WAL.
            for state in states
                .iter()
                .filter(|it| it.staging.as_ref().is_some_and(|it| it.is_primary))
            {
                servers.call(state.host, &["stop_staging"])?;
            }
            servers.call_everywhere(&["stop_staging"])?;
            if let Some(staging) = states.iter().find_map(|it| it.staging.as_ref()) {
                stop_services(servers.topology, servers.host_manager, &[ProcessKind::Patroni])?;
                self.reset_patroni(&staging.system_id)?;
            }
            servers.call_everywhere(&["swap"])?;
            start_services(servers.topology, servers.host_manager, &[ProcessKind::Patroni])?;
            start_services(servers.topology, servers.host_manager, &DATABASE_CLIENTS)?;
            self.balancers().release(self.health_timeout)?;
            wait_until_healthy(topology, self.secrets_dir, self.health_timeout)?;
            servers.call_everywhere(&["finish"])?;
            Ok(states[0].program_version)
        };
        let version = switch().map_err(|error: ClusterError| {
            ClusterError::Refused(format!(
                "the switch is incomplete, and the ledger may be down: {error}. Nothing is lost; fix the problem and run this command again"
            ))
        })?;
        progress(&format!("the cluster is healthy on PostgreSQL {version}"));
        Ok(())
    }

    /// Tells Patroni the new system identifier, and removes what it recorded about the old servers' WAL. Its settings and
    /// its list of synchronous standbys still apply.
    fn reset_patroni(&self, system_id: &str) -> Result<(), ClusterError> {
        let topology = self.servers.topology;
        let etcd = EtcdAccess::open(topology, self.secrets_dir, self.secrets.etcd.as_ref())?;
        let key = |name: &str| STANDARD.encode(patroni_key(topology, name));
        let deletions = ["history", "status", "leader", "failover"]
            .map(|name| json!({ "request_delete_range": { "key": key(name) } }));
        let put = json!({ "request_put": { "key": key("initialize"), "value": STANDARD.encode(system_id) } });
        etcd.request(
            "kv/txn",
            &json!({ "success": ([&deletions[..], &[put]].concat()) }),
        )
        .map(drop)
    }

    fn balancers(&self) -> hold::Balancers<'_> {
        hold::Balancers {
            topology: self.servers.topology,
            host_manager: self.servers.host_manager,
        }
    }

    /// The live primary. Fails if the cluster is unhealthy.
    fn healthy_primary(&self) -> Result<&Host, ClusterError> {
        let topology = self.servers.topology;
        let status = require_healthy(topology, self.secrets_dir)?;
        Ok(topology.host(&status.primary.expect("a healthy cluster has a primary"))?)
    }
}

/// The old and the new major version, or `None` if they are equal.
fn versions(states: &[HostState<'_>]) -> Result<Option<(u32, u32)>, ClusterError> {
    let pair = |state: &HostState<'_>| (state.data_version, state.program_version);
    let first = states
        .first()
        .ok_or_else(|| ClusterError::field("hosts", "no host has the role postgres"))?;
    let (old, new) = pair(first);
    if let Some(other) = states.iter().find(|it| pair(it) != (old, new)) {
        return Err(ClusterError::Refused(format!(
            "the hosts differ: {} has data of PostgreSQL {old} and programs of {new}, but {} has {} and {}",
            first.host.name, other.host.name, other.data_version, other.program_version
        )));
    }
    Ok((old != new).then_some((old, new)))
}

/// The primary of the staging servers, if all hosts have one from the same attempt and for the wanted version.
fn staging_primary<'a>(states: &[HostState<'a>]) -> Option<&'a Host> {
    let primary = states
        .iter()
        .find(|it| it.staging.as_ref().is_some_and(|it| it.is_primary))?;
    let wanted = (primary.program_version, &primary.staging.as_ref()?.system_id);
    let matches = |state: &HostState<'_>| {
        state
            .staging
            .as_ref()
            .is_some_and(|it| (it.version, &it.system_id) == wanted)
    };
    states.iter().all(matches).then_some(primary.host)
}
