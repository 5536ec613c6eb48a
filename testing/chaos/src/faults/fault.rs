//! The catalogue of faults: their names, whether writes must resume before each is healed, and how long
//! writes may pause. Does no I/O.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

/// The expected behaviour while a fault is active, which determines how long it is held.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expectation {
    /// Writes continue or resume automatically. The fault is held until they do.
    Recovery,
    /// Writes may or must stop. The fault is held for a random time.
    PossibleOutage,
    /// Writes must stop. The fault is held for longer than the writer's lease, which expires regardless of
    /// the cause.
    LeaseExpiry,
    /// Like `Recovery`, but the risk arises only when Patroni's leader key expires, so the fault is held past
    /// that point.
    Failover,
}

macro_rules! faults {
    ($($name:ident $text:literal $expect:ident $what:literal;)*) => {
        /// A fault. `writer`, `primary` and similar terms refer to the holder of that role at injection time.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
        pub enum Fault {
            $(#[doc = $what] $name,)*
        }

        impl Fault {
            /// Every fault.
            pub const ALL: &[Self] = &[$(Self::$name,)*];

            /// The name used on the command line.
            #[must_use]
            pub fn name(self) -> &'static str {
                match self { $(Self::$name => $text,)* }
            }

            /// A description of the fault.
            #[must_use]
            pub fn what(self) -> &'static str {
                match self { $(Self::$name => $what,)* }
            }

            /// The expected behaviour while the fault is active.
            #[must_use]
            pub fn expect(self) -> Expectation {
                match self { $(Self::$name => Expectation::$expect,)* }
            }
        }
    };
}

faults! {
    WriterKill "writer-kill" Recovery "SIGKILL of the writer's node";
    WriterFreeze "writer-freeze" Recovery "SIGSTOP of the writer's node";
    FollowerKill "follower-kill" Recovery "SIGKILL of a follower's node";
    FollowerFreeze "follower-freeze" Recovery "SIGSTOP of a follower's node";
    PrimaryKill "primary-kill" Recovery "SIGKILL of the PostgreSQL primary with all its children";
    PrimaryFreeze "primary-freeze" Recovery "SIGSTOP of the PostgreSQL primary with all its children";
    PostmasterKill "postmaster-kill" Recovery "SIGKILL of the primary's postmaster only";
    PostmasterFreeze "postmaster-freeze" Recovery "SIGSTOP of the primary's postmaster only: existing sessions continue, new ones cannot start";
    ReplicaKill "replica-kill" Recovery "SIGKILL of a PostgreSQL replica";
    ReplicaFreeze "replica-freeze" Recovery "SIGSTOP of a PostgreSQL replica";
    PatroniKill "patroni-kill" Recovery "SIGKILL of the primary's Patroni";
    PatroniFreeze "patroni-freeze" Failover "SIGSTOP of the primary's Patroni";
    EtcdLeaderKill "etcd-leader-kill" Recovery "SIGKILL of the etcd leader";
    EtcdLeaderFreeze "etcd-leader-freeze" Recovery "SIGSTOP of the etcd leader";
    HaproxyKill "haproxy-kill" Recovery "SIGKILL of a HAProxy";
    HaproxyFreeze "haproxy-freeze" Recovery "SIGSTOP of a HAProxy";
    PgbouncerKill "pgbouncer-kill" Recovery "SIGKILL of a PgBouncer";
    ProjectionKill "projection-kill" Recovery "SIGKILL of the active SQL projection";
    VirtualIpHaproxyKill "address-holder-kill" Recovery "SIGKILL of the HAProxy on the host with the virtual IP, without a restart";
    VirtualIpHaproxyFreeze "address-holder-freeze" Recovery "SIGSTOP of the HAProxy on the host with the virtual IP";
    DoubleFreeze "double-freeze" Failover "SIGSTOP of Patroni on the primary and one standby: the polled voter keeps acknowledging";
    HostRefusing "host-refusing" Recovery "loss of the primary's host: all processes are killed, connections are refused";
    HostSilent "host-silent" Recovery "loss of the primary's host: all processes are killed, packets are dropped";
    HostEtcdRefusing "host-etcd-refusing" Recovery "loss of the etcd leader's host: connections are refused";
    HostEtcdSilent "host-etcd-silent" Recovery "loss of the etcd leader's host: packets are dropped";
    HostAllRefusing "host-all-refusing" Recovery "loss of a host that is etcd leader, primary and writer: connections are refused";
    HostAllSilent "host-all-silent" Recovery "loss of a host that is etcd leader, primary and writer: packets are dropped";
    HostFreeze "host-freeze" Recovery "SIGSTOP of every process on the primary's host";
    HostAllFreeze "host-all-freeze" Recovery "SIGSTOP of every process on a host that is etcd leader, primary and writer";
    PartitionSymmetric "partition-symmetric" Recovery "the primary's host is partitioned from the others in both directions";
    PartitionOneWay "partition-one-way" Recovery "packets from the primary's host to the others are dropped";
    PartitionRing "partition-ring" PossibleOutage "packets from each host to the next one are dropped";
    PartitionNewOnly "partition-new-only" Recovery "new connections to the primary's host are blocked; existing ones continue";
    PartitionPrimaryFromReplicas "primary-replicas" Recovery "PostgreSQL traffic between the primary and its replicas is dropped";
    PartitionWriterFromEtcd "writer-etcd" Recovery "the writer's host cannot reach any etcd member, including its own";
    PartitionWriterFromPostgres "writer-postgres" Recovery "the writer's host cannot reach the primary";
    PacketLoss "packet-loss" Recovery "1 to 5 % packet loss on every link between hosts";
    PacketDelay "packet-delay" Recovery "10 to 30 ms of delay between hosts, with half as much jitter";
    CpuLoadAndLatency "busy-and-far" Recovery "1 % packet loss and up to 40 ms of delay between hosts, with every core busy";
    EtcdQuorum "etcd-quorum" LeaseExpiry "two of three etcd members are frozen for longer than the writer's lease";
    DataFull "data-full" Recovery "the primary's data disk is full";
    WalFull "wal-full" Recovery "the primary's WAL disk is full";
    DataDamaged "data-damaged" Recovery "a data file of the primary is deleted, and the sessions that had it open are terminated";
    BackendCancel "backend-cancel" Recovery "repeated pg_cancel_backend of the committing session";
    BackendTerminate "backend-terminate" Recovery "pg_terminate_backend of the committing session, a few times";
    BackendCrash "backend-crash" Recovery "SIGKILL of the committing session: PostgreSQL restarts all sessions";
    FastShutdown "fast-shutdown" Recovery "a fast shutdown of the primary during commits";
    SyncEmptied "sync-emptied" Recovery "synchronous_standby_names is emptied out of band";
    SyncLoosened "sync-loosened" Recovery "synchronous_standby_names is set to ANY 1 (*) out of band";
    CommitLocal "commit-local" Recovery "synchronous_commit is set to local out of band";
    ClockAhead "clock-ahead" Recovery "the next writer's clock is an hour ahead when it takes over";
    ClockBehind "clock-behind" Recovery "the next writer's clock is an hour behind when it takes over";
    Handover "handover" Recovery "no fault: a manual switchover of the writer";
    Switchover "switchover" Recovery "no fault: a manual switchover of the PostgreSQL primary";
    RollingNodes "rolling-nodes" Recovery "a graceful rolling restart of the nodes";
    RollingRestart "rolling-restart" Recovery "a graceful rolling restart of every service on each host; Patroni also restarts PostgreSQL";
    TwoAtOnce "two-at-once" PossibleOutage "two random kills or freezes at once, with independently chosen hosts";
}

impl Fault {
    /// Whether the fault can cause a PostgreSQL failover, so that the outage depends on the sentinel being
    /// ready to act.
    #[must_use]
    pub fn can_move_the_primary(self) -> bool {
        use Fault::*;
        !matches!(
            self,
            WriterKill
                | WriterFreeze
                | FollowerKill
                | FollowerFreeze
                | ReplicaKill
                | ReplicaFreeze
                | PatroniKill
                | PostmasterFreeze
                | EtcdLeaderKill
                | HaproxyKill
                | HaproxyFreeze
                | PgbouncerKill
                | ProjectionKill
                | VirtualIpHaproxyKill
                | VirtualIpHaproxyFreeze
                | CpuLoadAndLatency
                | BackendCancel
                | BackendTerminate
                | SyncEmptied
                | SyncLoosened
                | CommitLocal
                | ClockAhead
                | ClockBehind
                | Handover
                | RollingNodes
        )
    }

    /// The longest acceptable write outage across all clients, with the sentinel enabled. `None` if there is
    /// no limit.
    #[must_use]
    pub fn write_outage_max(self) -> Option<Duration> {
        use Fault::*;
        let limit_ms = match self {
            Handover | RollingNodes => 1_000,
            PrimaryKill | Switchover => 2_000,
            WriterKill | PostmasterKill => 3_000,
            HostFreeze | HostAllFreeze => 4_000,
            HostRefusing | HostSilent => 4_500,
            HostEtcdRefusing | HostEtcdSilent | HostAllRefusing | HostAllSilent => 8_000,
            _ => return None,
        };
        Some(Duration::from_millis(limit_ms))
    }

    /// Picks a round's fault from its seed. Consecutive seeds cycle through all of `faults`, but keep list
    /// neighbours apart: neighbours are similar, and a cluster needs half a minute before it can lose its
    /// primary again.
    ///
    /// # Panics
    /// If `faults` is empty.
    #[must_use]
    pub fn for_seed(faults: &[Self], seed: u64) -> Self {
        let count = faults.len() as u64;
        let is_coprime =
            |stride: &u64| (2..=*stride).all(|it| !stride.is_multiple_of(it) || !count.is_multiple_of(it));
        // A stride near the golden ratio spreads consecutive picks evenly.
        let mut strides = count * 382 / 1_000..=count;
        let stride = strides.find(|stride| *stride > 0 && is_coprime(stride));
        let stride = stride.expect("count - 1 is coprime with count");
        let index = (seed % count) * stride % count;
        faults[usize::try_from(index).expect("the index is less than the number of faults")]
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Fault {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let found = Self::ALL.iter().find(|fault| fault.name() == text);
        found.copied().ok_or_else(|| {
            let names: Vec<&str> = Self::ALL.iter().map(|fault| fault.name()).collect();
            format!("unknown fault {text:?}; choose one of {}", names.join(", "))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeds_cycle_through_all_faults_and_keep_similar_ones_apart() {
        for count in 1..=Fault::ALL.len() {
            let faults = &Fault::ALL[..count];
            let mut cycle: Vec<Fault> = (1_000..)
                .take(count)
                .map(|seed| Fault::for_seed(faults, seed))
                .collect();
            cycle.sort_unstable();
            assert_eq!(cycle, faults, "{count}");
        }
        let cycle: Vec<Fault> = (0..Fault::ALL.len() as u64)
            .map(|seed| Fault::for_seed(Fault::ALL, seed))
            .collect();
        let is_host_fault = |fault: &Fault| fault.name().starts_with("host-");
        assert!(
            cycle
                .windows(3)
                .all(|three| three.iter().filter(|fault| is_host_fault(fault)).count() < 2)
        );
    }

    #[test]
    fn fault_names_round_trip() {
        for fault in Fault::ALL {
            assert_eq!(fault.to_string().parse(), Ok(*fault));
        }
        let error = "writer-kil".parse::<Fault>().unwrap_err();
        assert!(
            error.contains("writer-kil") && error.contains("two-at-once"),
            "{error}"
        );
    }
}
