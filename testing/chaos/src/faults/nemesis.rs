//! Injects faults into a cluster and heals them.
//!
//! Healing is stateless: it reverts the effects of every possible fault, so it also works after an aborted
//! run.

use super::fault::Fault;
use super::roles::HostRoles;
use super::{clocks, disks, shell};
use anyhow::{Context, Result, bail, ensure};
use local_cluster::{ControlAction, ControlRequest, Impairment, LocalCluster, Status, Target};
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use topology::{Host, HostName, ProcessKind};

/// The faults that `two-at-once` combines.
const COMBINABLE_FAULTS: &[Fault] = &[
    Fault::WriterKill,
    Fault::WriterFreeze,
    Fault::FollowerKill,
    Fault::FollowerFreeze,
    Fault::PrimaryKill,
    Fault::PrimaryFreeze,
    Fault::ReplicaKill,
    Fault::ReplicaFreeze,
    Fault::PatroniKill,
    Fault::EtcdLeaderKill,
    Fault::EtcdLeaderFreeze,
    Fault::HaproxyKill,
    Fault::PgbouncerKill,
    Fault::ProjectionKill,
    Fault::VirtualIpHaproxyFreeze,
];
/// How long a host may take to become healthy during a rolling restart. Patroni needs over a minute to stop
/// on a slow machine.
const STEP_TIMEOUT: Duration = Duration::from_secs(120);

/// The fault injector for one cluster ("nemesis" is Jepsen's term).
pub struct Nemesis {
    local: LocalCluster,
    /// The CPU-burning threads run while this is true. They also end with this process.
    burn_cpu: Arc<AtomicBool>,
}

impl Nemesis {
    /// Creates a nemesis for a running cluster.
    pub fn new(local: LocalCluster) -> Self {
        Self {
            local,
            burn_cpu: Arc::default(),
        }
    }

    /// The target cluster.
    pub fn local(&self) -> &LocalCluster {
        &self.local
    }

    /// The cluster's current status.
    ///
    /// # Errors
    /// If the cluster's files are corrupt.
    pub fn status(&self) -> Result<Status> {
        Ok(local_cluster::observe(&self.local)?)
    }

    /// The reason why a fault cannot be injected into this cluster, if any.
    pub fn unavailable_reason(&self, fault: Fault) -> Option<String> {
        match fault {
            Fault::DataFull => disks::unavailable_reason(&self.local, disks::DiskKind::Data),
            Fault::WalFull => disks::unavailable_reason(&self.local, disks::DiskKind::Wal),
            Fault::ClockAhead | Fault::ClockBehind => clocks::unavailable_reason(&self.local),
            Fault::ProjectionKill => {
                let has_projection = self.local.topology().projection;
                (!has_projection).then(|| "this cluster has no SQL projection".to_owned())
            }
            Fault::VirtualIpHaproxyKill | Fault::VirtualIpHaproxyFreeze => {
                let virtual_ip = self.local.topology().virtual_ip;
                virtual_ip
                    .is_none()
                    .then(|| "this cluster has no virtual IP".to_owned())
            }
            _ => None,
        }
    }

    /// Sets up a fault's preconditions, so that the injection takes effect immediately.
    ///
    /// # Errors
    /// If the cluster does not reach the required state.
    pub fn prepare(&self, fault: Fault, roles: &HostRoles) -> Result<()> {
        if matches!(
            fault,
            Fault::HostAllRefusing | Fault::HostAllSilent | Fault::HostAllFreeze
        ) {
            self.colocate_leaders(&roles.primary)?;
        }
        Ok(())
    }

    /// Injects a fault and returns a description of what was done.
    ///
    /// # Errors
    /// If the injection fails.
    pub fn inject(&self, fault: Fault, roles: &HostRoles, random: &mut StdRng) -> Result<String> {
        use ProcessKind::{Etcd, Haproxy, Node, Patroni, Pgbouncer, Postgres, Postmaster, Projection};
        let (writer, primary, etcd_leader) = (&roles.writer, &roles.primary, &roles.etcd_leader);
        match fault {
            Fault::WriterKill => self.send_command(ControlAction::Kill, writer, Some(Node)),
            Fault::WriterFreeze => self.send_command(ControlAction::Freeze, writer, Some(Node)),
            Fault::FollowerKill => self.send_command(
                ControlAction::Kill,
                &roles.random_other(writer, random),
                Some(Node),
            ),
            Fault::FollowerFreeze => self.send_command(
                ControlAction::Freeze,
                &roles.random_other(writer, random),
                Some(Node),
            ),
            Fault::PrimaryKill => self.send_command(ControlAction::Kill, primary, Some(Postgres)),
            Fault::PrimaryFreeze => self.send_command(ControlAction::Freeze, primary, Some(Postgres)),
            Fault::PostmasterKill => self.send_command(ControlAction::Kill, primary, Some(Postmaster)),
            Fault::PostmasterFreeze => self.send_command(ControlAction::Freeze, primary, Some(Postmaster)),
            Fault::ReplicaKill => self.send_command(
                ControlAction::Kill,
                &roles.random_other(primary, random),
                Some(Postgres),
            ),
            Fault::ReplicaFreeze => self.send_command(
                ControlAction::Freeze,
                &roles.random_other(primary, random),
                Some(Postgres),
            ),
            Fault::PatroniKill => self.send_command(ControlAction::Kill, primary, Some(Patroni)),
            Fault::PatroniFreeze => self.send_command(ControlAction::Freeze, primary, Some(Patroni)),
            Fault::EtcdLeaderKill => self.send_command(ControlAction::Kill, etcd_leader, Some(Etcd)),
            Fault::EtcdLeaderFreeze => self.send_command(ControlAction::Freeze, etcd_leader, Some(Etcd)),
            Fault::HaproxyKill => {
                self.send_command(ControlAction::Kill, &roles.random_balancer(random), Some(Haproxy))
            }
            Fault::HaproxyFreeze => self.send_command(
                ControlAction::Freeze,
                &roles.random_balancer(random),
                Some(Haproxy),
            ),
            Fault::PgbouncerKill => {
                self.send_command(ControlAction::Kill, &roles.random_pooler(random), Some(Pgbouncer))
            }
            Fault::ProjectionKill => {
                self.send_command(ControlAction::Kill, roles.projection()?, Some(Projection))
            }
            Fault::VirtualIpHaproxyFreeze => {
                self.send_command(ControlAction::Freeze, roles.virtual_ip_holder()?, Some(Haproxy))
            }
            Fault::VirtualIpHaproxyKill => {
                let holder = roles.virtual_ip_holder()?;
                let description = self.send_command(ControlAction::Kill, holder, Some(Haproxy))?;
                // The supervisor would otherwise restart HAProxy before the failure is noticed.
                self.send_command(ControlAction::Stop, holder, Some(Haproxy))?;
                Ok(format!("{description} and keep it down"))
            }
            Fault::DoubleFreeze => {
                let standby = roles.random_other(primary, random);
                self.send_command(ControlAction::Freeze, &standby, Some(Patroni))?;
                self.send_command(ControlAction::Freeze, primary, Some(Patroni))?;
                Ok(format!("freeze {standby}/patroni and {primary}/patroni"))
            }
            Fault::HostRefusing => self.send_command(ControlAction::Kill, primary, None),
            Fault::HostEtcdRefusing => self.send_command(ControlAction::Kill, etcd_leader, None),
            Fault::HostSilent => self.isolate_and_kill(primary),
            Fault::HostEtcdSilent => self.isolate_and_kill(etcd_leader),
            Fault::HostAllRefusing => {
                let colocated = self.colocate_leaders(primary)?;
                Ok(format!(
                    "{colocated}; {}",
                    self.send_command(ControlAction::Kill, primary, None)?
                ))
            }
            Fault::HostAllSilent => {
                let colocated = self.colocate_leaders(primary)?;
                Ok(format!("{colocated}; {}", self.isolate_and_kill(primary)?))
            }
            Fault::HostFreeze => self.send_command(ControlAction::Freeze, primary, None),
            Fault::HostAllFreeze => {
                self.colocate_leaders(primary)?;
                self.send_command(ControlAction::Freeze, primary, None)
            }
            Fault::Switchover => shell::switch_over(&self.local, self.host(primary)?),
            Fault::FastShutdown => self.send_command(ControlAction::Stop, primary, Some(Postgres)),
            Fault::EtcdQuorum => self.break_etcd_quorum(roles, random),
            Fault::RollingNodes => self.rolling_restart(roles, &[ProcessKind::Node]),
            Fault::RollingRestart => {
                let kinds = [Node, Projection, Etcd, Haproxy, Pgbouncer, Patroni];
                self.rolling_restart(roles, &kinds)
            }
            Fault::Handover => self.hand_over(),
            Fault::TwoAtOnce => self.inject_two_faults(roles, random),
            Fault::DataFull => disks::fill(&self.local, self.host(primary)?, disks::DiskKind::Data),
            Fault::WalFull => self.fill_wal_disk(primary),
            Fault::DataDamaged => self.damage_data(primary),
            Fault::ClockAhead => self.shift_next_writer_clock(roles, 3_600),
            Fault::ClockBehind => self.shift_next_writer_clock(roles, -3_600),
            _ => self.inject_network_or_session_fault(fault, roles, random),
        }
    }

    fn inject_network_or_session_fault(
        &self,
        fault: Fault,
        roles: &HostRoles,
        random: &mut StdRng,
    ) -> Result<String> {
        let (writer, primary) = (&roles.writer, &roles.primary);
        match fault {
            Fault::PartitionSymmetric => self.partition_host(primary, roles, true, false),
            Fault::PartitionOneWay => self.partition_host(primary, roles, false, false),
            Fault::PartitionNewOnly => self.partition_host(primary, roles, true, true),
            Fault::PartitionRing => self.cut_ring(roles),
            Fault::PartitionPrimaryFromReplicas => self.cut_replication(primary, roles),
            Fault::PartitionWriterFromEtcd => {
                self.cut_port(writer, roles.hosts(), self.local.topology().ports.etcd_client)
            }
            Fault::PartitionWriterFromPostgres => {
                let port = self.local.topology().ports.postgres;
                self.cut_port(writer, std::slice::from_ref(primary), port)
            }
            Fault::PacketLoss => {
                let loss_ppm = random.random_range(10_000..=50_000u32);
                let impairment = Impairment {
                    loss_ppm,
                    ..Impairment::default()
                };
                self.impair_all_links(roles, impairment)
            }
            Fault::PacketDelay => {
                let delay_us = random.random_range(10_000..=30_000u32);
                let impairment = Impairment {
                    delay_us,
                    jitter_us: delay_us / 2,
                    ..Impairment::default()
                };
                self.impair_all_links(roles, impairment)
            }
            Fault::CpuLoadAndLatency => {
                let impairment = Impairment {
                    loss_ppm: 10_000,
                    delay_us: 20_000,
                    jitter_us: 20_000,
                };
                let links = self.impair_all_links(roles, impairment)?;
                Ok(format!("{links}; {} cores busy", self.keep_cores_busy()?))
            }
            Fault::BackendCancel => self.signal_session(primary, "pg_cancel_backend", 40, 25),
            Fault::BackendTerminate => self.signal_session(primary, "pg_terminate_backend", 4, 300),
            Fault::BackendCrash => self.kill_session(primary),
            Fault::SyncEmptied => self.alter_system(primary, "synchronous_standby_names", ""),
            Fault::SyncLoosened => self.alter_system(primary, "synchronous_standby_names", "ANY 1 (*)"),
            Fault::CommitLocal => self.alter_system(primary, "synchronous_commit", "local"),
            other => bail!("{other} is not a network or session fault"),
        }
    }

    /// Heals all faults. Idempotent.
    ///
    /// # Errors
    /// If a supervisor command or a system command fails. Settings on an unreachable server are reset by the
    /// next attempt.
    pub fn heal(&self) -> Result<()> {
        self.burn_cpu.store(false, Ordering::Relaxed);
        disks::remove_fillers(&self.local)?;
        let shifted_hosts: Vec<HostName> = clocks::shifted_hosts(&self.local);
        clocks::heal(&self.local)?;
        shell::heal_network(&self.local)?;
        local_cluster::heal(self.local.directory(), self.local.topology())?;
        for host in &self.local.topology().hosts {
            self.send_command(ControlAction::Start, &host.name, None)?;
        }
        // The clock offset is read at startup, so these nodes must restart.
        for host in shifted_hosts {
            self.send_command(ControlAction::Kill, &host, Some(ProcessKind::Node))?;
        }
        Ok(())
    }

    /// Resets the settings on every reachable server. Returns the hosts that were unreachable.
    pub fn heal_settings(&self) -> Vec<HostName> {
        let hosts = self.local.topology().hosts.iter();
        hosts
            .filter(|host| shell::heal_settings(&self.local, host).is_err())
            .map(|host| host.name.clone())
            .collect()
    }

    fn host(&self, name: &HostName) -> Result<&Host> {
        Ok(self.local.topology().host(name)?)
    }

    fn send_command(
        &self,
        action: ControlAction,
        host: &HostName,
        process: Option<ProcessKind>,
    ) -> Result<String> {
        let target = Target {
            host: host.clone(),
            process,
        };
        let description = format!("{} {target}", format!("{action:?}").to_lowercase());
        let request = ControlRequest { verb: action, target };
        local_cluster::send(self.local.directory(), &request).with_context(|| description.clone())?;
        Ok(description)
    }

    fn isolate_and_kill(&self, host: &HostName) -> Result<String> {
        let interface = &self.host(host)?.interface;
        shell::drop_packets(&self.local, host, "input", &[format!("iifname {interface}")])?;
        shell::drop_packets(&self.local, host, "output", &[format!("oifname {interface}")])?;
        self.send_command(ControlAction::Kill, host, None)?;
        Ok(format!("drop all packets of {host} and kill it"))
    }

    fn break_etcd_quorum(&self, roles: &HostRoles, random: &mut StdRng) -> Result<String> {
        let other = roles.random_other(&roles.etcd_leader, random);
        for host in [&roles.etcd_leader, &other] {
            self.send_command(ControlAction::Freeze, host, Some(ProcessKind::Etcd))?;
        }
        Ok(format!("freeze {}/etcd and {other}/etcd", roles.etcd_leader))
    }

    fn inject_two_faults(&self, roles: &HostRoles, random: &mut StdRng) -> Result<String> {
        let faults: Vec<Fault> = COMBINABLE_FAULTS.sample(random, 2).copied().collect();
        let first = self.inject(faults[0], roles, random)?;
        let second = self.inject(faults[1], roles, random)?;
        Ok(format!("{first}; {second}"))
    }

    /// Fills the WAL disk and uses up the recycled WAL segments, which would otherwise hide the full disk for
    /// a long time.
    fn fill_wal_disk(&self, primary: &HostName) -> Result<String> {
        let host = self.host(primary)?;
        let description = disks::fill(&self.local, host, disks::DiskKind::Wal)?;
        let statement = "do $$ begin for i in 1..40 loop perform pg_switch_wal(); perform pg_sleep(0.1); end loop; end $$";
        // PostgreSQL may crash partway through, which is the goal.
        let completed = shell::run_sql(&self.local, host, &[statement]).is_ok();
        Ok(format!(
            "{description} and use up its WAL segments (all 40 switches completed: {completed})"
        ))
    }

    /// Deletes the file that every new term needs, and terminates the sessions that still have it open.
    /// Healing does not restore the file; a later write recreates it.
    fn damage_data(&self, primary: &HostName) -> Result<String> {
        let host = self.host(primary)?;
        let path_query =
            "select current_setting('data_directory') || '/' || pg_relation_filepath('shanraq.term_claim')";
        let path = shell::run_sql(
            &self.local,
            host,
            &["\\connect shanraq", "checkpoint", path_query],
        )?;
        std::fs::remove_file(&path).with_context(|| format!("cannot remove {path:?}"))?;
        let terminate_query =
            "select count(pg_terminate_backend(pid)) from pg_stat_activity where usename = 'shanraq_writer'";
        let terminated_count = shell::run_sql(&self.local, host, &[terminate_query])?;
        Ok(format!(
            "remove {path} and terminate {terminated_count} sessions that had it open"
        ))
    }

    /// Any follower may become the next writer, so all are restarted with the shifted clock before the writer
    /// is killed.
    fn shift_next_writer_clock(&self, roles: &HostRoles, offset_seconds: i64) -> Result<String> {
        let others = roles.others(&roles.writer);
        for other in &others {
            clocks::shift(self.host(other)?, offset_seconds)?;
            self.send_command(ControlAction::Kill, other, Some(ProcessKind::Node))?;
        }
        self.wait_until("the nodes with a shifted clock have restarted", || {
            let status = self.status()?;
            let restarted = |host: &HostName| {
                let node = status
                    .hosts
                    .iter()
                    .find(|host_status| host_status.name == *host)?
                    .node
                    .as_ref()?;
                node.writer.is_some().then_some(())
            };
            Ok(others.iter().all(|host| restarted(host).is_some()))
        })?;
        self.send_command(ControlAction::Kill, &roles.writer, Some(ProcessKind::Node))?;
        Ok(format!(
            "shift the clocks of all but {} by {offset_seconds} s and kill it",
            roles.writer
        ))
    }

    fn hand_over(&self) -> Result<String> {
        let program = self.local.topology().programs.shanraq.to_string_lossy();
        let directory = self.local.directory().to_string_lossy();
        shell::run(&program, &["cluster", "handover", "--dir", &directory])
    }

    /// Moves the writer and the etcd leadership to the primary's host. The sentinel moves the etcd leadership
    /// away again after a few seconds.
    fn colocate_leaders(&self, primary: &HostName) -> Result<String> {
        self.wait_until("the primary's host holds every leader role", || {
            let status = self.status()?;
            if status.writer.as_ref() != Some(primary) {
                // The handover fails if there is briefly no writer; the loop retries it.
                let _ = rollout::hand_over(self.local.topology(), &self.local.secrets_dir(), Some(primary));
                return Ok(false);
            }
            if status.etcd_leader.as_ref() != Some(primary) {
                let _ = local_cluster::move_etcd_leader(&self.local, primary);
                return Ok(false);
            }
            Ok(status.primary.as_ref() == Some(primary))
        })?;
        Ok(format!("{primary} leads etcd, PostgreSQL and the ledger"))
    }

    fn rolling_restart(&self, roles: &HostRoles, kinds: &[ProcessKind]) -> Result<String> {
        for host in roles.hosts() {
            for &kind in kinds {
                if !self.is_running(&self.status()?, host, kind) {
                    continue;
                }
                self.send_command(ControlAction::Stop, host, Some(kind))?;
                self.wait_until("the process has stopped", || {
                    Ok(!self.is_running(&self.status()?, host, kind))
                })?;
                self.send_command(ControlAction::Start, host, Some(kind))?;
                self.wait_until("the cluster is healthy again", || Ok(self.status()?.healthy))?;
            }
        }
        let names: Vec<_> = kinds.iter().map(|kind| kind.as_str()).collect();
        Ok(format!(
            "stop and start {} of each host in turn",
            names.join(", ")
        ))
    }

    /// Whether a process of this kind is running on the host. Not every host has every kind.
    fn is_running(&self, status: &Status, host: &HostName, kind: ProcessKind) -> bool {
        let host_status = status.hosts.iter().find(|host_status| host_status.name == *host);
        let mut processes = host_status
            .into_iter()
            .flat_map(|host_status| &host_status.processes);
        processes.any(|process| process.process == kind && process.process_id.is_some())
    }

    fn wait_until(&self, what: &str, mut condition: impl FnMut() -> Result<bool>) -> Result<()> {
        let deadline = Instant::now() + STEP_TIMEOUT;
        while !condition()? {
            ensure!(
                Instant::now() < deadline,
                "timed out after {STEP_TIMEOUT:?} waiting until {what}"
            );
            std::thread::sleep(Duration::from_millis(100));
        }
        Ok(())
    }

    fn partition_host(
        &self,
        host: &HostName,
        roles: &HostRoles,
        both_directions: bool,
        new_connections_only: bool,
    ) -> Result<String> {
        for other in roles.others(host) {
            local_cluster::partition(
                self.local.directory(),
                self.local.topology(),
                host,
                &other,
                both_directions,
                new_connections_only,
            )?;
        }
        Ok(format!(
            "partition {host} from all others (both directions: {both_directions}, new connections only: {new_connections_only})"
        ))
    }

    fn cut_ring(&self, roles: &HostRoles) -> Result<String> {
        let hosts = roles.hosts();
        for (index, host) in hosts.iter().enumerate() {
            let next = &hosts[(index + 1) % hosts.len()];
            local_cluster::partition(
                self.local.directory(),
                self.local.topology(),
                host,
                next,
                false,
                false,
            )?;
        }
        Ok("drop each host's packets to the next host".to_owned())
    }

    fn cut_replication(&self, primary: &HostName, roles: &HostRoles) -> Result<String> {
        let port = self.local.topology().ports.postgres;
        let mut rules = Vec::new();
        for other in roles.others(primary) {
            let address = &self.host(&other)?.address;
            rules.push(format!("ip saddr {address} tcp dport {port}"));
            rules.push(format!("ip saddr {address} tcp sport {port}"));
        }
        shell::drop_packets(&self.local, primary, "input", &rules)?;
        Ok(format!(
            "drop other hosts' packets to and from the PostgreSQL port at {primary}"
        ))
    }

    /// Drops the packets from `host` to `port` on the `destinations`, which may include `host` itself.
    fn cut_port(&self, host: &HostName, destinations: &[HostName], port: u16) -> Result<String> {
        let mut rules = Vec::new();
        for other in destinations {
            let address = &self.host(other)?.address;
            rules.push(format!("ip daddr {address} tcp dport {port}"));
        }
        shell::drop_packets(&self.local, host, "output", &rules)?;
        let destination_names: Vec<&str> = destinations.iter().map(|name| name.0.as_str()).collect();
        let destination_names = destination_names.join(", ");
        Ok(format!(
            "drop packets from {host} to port {port} of {destination_names}"
        ))
    }

    fn impair_all_links(&self, roles: &HostRoles, impairment: Impairment) -> Result<String> {
        for from in roles.hosts() {
            for to in roles.others(from) {
                local_cluster::impair(&self.local, from, &to, impairment)?;
            }
        }
        Ok(format!("every link between hosts: {impairment}"))
    }

    fn keep_cores_busy(&self) -> Result<usize> {
        let cores = std::thread::available_parallelism()?.get();
        self.burn_cpu.store(true, Ordering::Relaxed);
        for _ in 0..cores {
            let keep_running = Arc::clone(&self.burn_cpu);
            std::thread::spawn(move || {
                while keep_running.load(Ordering::Relaxed) {
                    std::hint::spin_loop();
                }
            });
        }
        Ok(cores)
    }

    /// Repeatedly calls a signalling `function` on the writer's active session. It loops inside one SQL
    /// session, so that the signals arrive every few commits. Under a light load the session is rarely active, so
    /// the first signal waits for a commit.
    fn signal_session(
        &self,
        primary: &HostName,
        function: &str,
        times: u32,
        pause_ms: u32,
    ) -> Result<String> {
        let pause = f64::from(pause_ms) / 1_000.0;
        let statement = format!(
            "do $$ declare attempts int := 0; begin
                while attempts < {times} loop
                    perform pg_stat_clear_snapshot();
                    perform {function}(pid) from pg_stat_activity where usename = 'shanraq_writer' and state = 'active';
                    if found or attempts > 0 then
                        attempts := attempts + 1;
                        perform pg_sleep({pause});
                    elsif clock_timestamp() > now() + interval '5 s' then
                        raise exception 'found no committing session';
                    end if;
                end loop;
            end $$"
        );
        shell::run_sql(&self.local, self.host(primary)?, &[&statement])?;
        Ok(format!("{function} at {primary}, {times} times"))
    }

    fn kill_session(&self, primary: &HostName) -> Result<String> {
        let query = "select pid from pg_stat_activity where usename = 'shanraq_writer' order by state = 'active' desc limit 1";
        let pid_text = shell::run_sql(&self.local, self.host(primary)?, &[query])?;
        let pid: u32 = pid_text.parse().context("found no committing session")?;
        shell::run("kill", &["-9", &pid.to_string()])?;
        Ok(format!("kill -9 of the committing session at {primary}"))
    }

    fn alter_system(&self, primary: &HostName, name: &str, value: &str) -> Result<String> {
        let statement = format!("alter system set {name} = '{value}'");
        shell::run_sql(
            &self.local,
            self.host(primary)?,
            &[&statement, "select pg_reload_conf()"],
        )?;
        Ok(format!("{statement} at {primary}"))
    }
}
