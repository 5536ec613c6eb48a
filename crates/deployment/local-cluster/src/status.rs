//! Reports the status of a local cluster by querying each component: processes, etcd, PostgreSQL, HAProxy,
//! PgBouncer and disks.

use crate::impair::{ImpairedLink, impaired_links};
use crate::links::{self, Partition, read_partitions};
use crate::process_table::ProcessTable;
use crate::{LocalCluster, ProcessState, runtime_api};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rollout::http::{Endpoint, post, speaks_postgres};
pub(crate) use rollout::probes::REQUEST_TIMEOUT;
pub use rollout::probes::{NodeStatus, PostgresStatus, ProjectionStatus};
use rollout::schema::socket_address;
use rollout::{ClusterError, etcd_access, etcd_leader};
use serde::Serialize;
use std::path::PathBuf;
use std::thread;
use topology::{Host, HostAddress, HostName, ProcessKind, Role, measure_disk};

/// A snapshot of a local cluster's status.
#[derive(Clone, Debug, Serialize)]
pub struct Status {
    /// The cluster's name.
    pub name: String,
    /// Whether there are no problems.
    pub healthy: bool,
    /// One sentence per problem.
    pub problems: Vec<String>,
    /// The host of the writer node; `None` unless there is exactly one.
    pub writer: Option<HostName>,
    /// The writer's epoch.
    pub epoch: Option<u64>,
    /// The writer's region, if the cluster has regions. The primary, etcd leader, projection and virtual IP below
    /// are then those of that region.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub home_region: Option<String>,
    /// The host of the PostgreSQL primary; `None` unless there is exactly one.
    pub primary: Option<HostName>,
    /// The host of the etcd leader.
    pub etcd_leader: Option<HostName>,
    /// The host of the active SQL projection; `None` unless there is exactly one.
    pub projection: Option<HostName>,
    /// The host that holds the virtual IP; `None` unless there is exactly one.
    pub address_holder: Option<HostName>,
    /// Whether a sentinel acted within the last 30 s. During this cooldown, another failover waits for
    /// Patroni's TTL.
    pub sentinel_rests: bool,
    /// Whether a supervisor is running.
    pub supervised: bool,
    /// The injected network partitions.
    pub cuts: Vec<Partition>,
    /// The links with injected packet loss or delay.
    pub bad_lines: Vec<ImpairedLink>,
    /// The added shards. The fields above describe shard 0, except for the problems.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub added_shards: Vec<ShardSummary>,
    pub hosts: Vec<HostStatus>,
}

/// The leaders of an added shard.
#[derive(Clone, Debug, Serialize)]
pub struct ShardSummary {
    pub shard: u8,
    pub writer: Option<HostName>,
    pub primary: Option<HostName>,
}

#[derive(Clone, Debug, Serialize)]
pub struct HostStatus {
    pub name: HostName,
    pub address: HostAddress,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
    pub processes: Vec<ProcessStatus>,
    /// The host's etcd member, if it responds.
    pub etcd: Option<EtcdStatus>,
    /// The host's PostgreSQL, if its Patroni responds.
    pub postgres: Option<PostgresStatus>,
    /// The host's ledger node, if it responds.
    pub node: Option<NodeStatus>,
    /// The host's SQL projection, if it responds.
    pub projection: Option<ProjectionStatus>,
    /// The servers to which the host's HAProxy routes SQL writes, if it responds.
    pub balancer_primary: Option<Vec<HostName>>,
    /// The nodes that the host's HAProxy considers the writer, if it responds; `None` without nodes.
    pub balancer_writer: Option<Vec<HostName>>,
    /// The nodes to which the host's HAProxy may forward HTTP/2 connections, if it responds; `None` without
    /// nodes.
    pub balancer_http2: Option<Vec<HostName>>,
    /// Whether the host holds the virtual IP; `None` if there is none.
    pub holds_address: Option<bool>,
    /// Whether the host's PgBouncer responds.
    pub pooler_answers: Option<bool>,
    /// The data directory.
    pub data: PathBuf,
    /// The size of the disk that holds the data directory.
    pub disk_total_bytes: u64,
    /// The free space on that disk.
    pub disk_free_bytes: u64,
}

#[derive(Clone, Debug, Serialize)]
pub struct ProcessStatus {
    pub process: ProcessKind,
    pub state: ProcessState,
    /// The process id, while it is running.
    pub process_id: Option<i32>,
    /// The number of automatic restarts.
    pub restarts: u64,
    /// The most recent exit status.
    pub last_exit: Option<String>,
}

/// A member of etcd.
#[derive(Clone, Debug, Serialize)]
pub struct EtcdStatus {
    /// Whether the member is the leader.
    pub leads: bool,
    /// Whether the member can reach a majority.
    pub has_quorum: bool,
    /// Whether the member shows that a sentinel removed Patroni's leader key within the last 30 s.
    pub sentinel_rests: bool,
}

/// Queries all components concurrently. Each kind of unresponsive endpoint adds a few seconds at most.
///
/// # Errors
/// The process table or the list of partitions is corrupt, or a disk cannot be measured.
pub fn observe(cluster: &LocalCluster) -> Result<Status, ClusterError> {
    let shards = cluster.shards();
    let mut status = observe_shard(&shards[0])?;
    for view in &shards[1..] {
        let (added, shard) = (observe_shard(view)?, view.topology().own_shard());
        status.problems.extend(
            added
                .problems
                .iter()
                .map(|problem| format!("shard {shard}: {problem}")),
        );
        status.added_shards.push(ShardSummary {
            shard,
            writer: added.writer,
            primary: match view.topology().borrows_postgres() {
                true => status.primary.clone(),
                false => added.primary,
            },
        });
        status.hosts.extend(added.hosts);
    }
    status
        .problems
        .splice(..0, crate::problems::machine_problems(cluster, &status));
    status.healthy = status.problems.is_empty();
    Ok(status)
}

fn observe_shard(cluster: &LocalCluster) -> Result<Status, ClusterError> {
    let topology = cluster.topology();
    let table = ProcessTable::read(cluster.directory())?;
    let hosts: Result<Vec<HostStatus>, ClusterError> = thread::scope(|scope| {
        let threads: Vec<_> = topology
            .hosts
            .iter()
            .map(|host| scope.spawn(|| host_status(cluster, &table, host)))
            .collect();
        let joined = threads
            .into_iter()
            .map(|t| t.join().expect("a status query does not panic"));
        joined.collect()
    });
    let mut hosts = hosts?;
    set_wal_lag(&mut hosts);
    let writer = only_host(&hosts, |host| {
        host.node.as_ref().is_some_and(|n| n.role == "writer")
    });
    set_block_lag(&mut hosts, writer.as_ref());
    let writer_host = hosts.iter().find(|host| Some(&host.name) == writer.as_ref());
    let home_region = writer_host.and_then(|host| host.region.clone());
    let only_at_home = |predicate: &dyn Fn(&HostStatus) -> bool| {
        only_host(&hosts, |host| {
            (home_region.is_none() || host.region == home_region) && predicate(host)
        })
    };
    let mut status = Status {
        name: topology.name.clone(),
        healthy: false,
        problems: Vec::new(),
        epoch: writer_host
            .and_then(|host| host.node.as_ref())
            .map(|node| node.epoch),
        writer,
        primary: only_at_home(&|host| host.postgres.as_ref().is_some_and(|p| p.is_running_primary())),
        projection: only_at_home(&|host| host.projection.as_ref().is_some_and(|p| p.active)),
        etcd_leader: only_at_home(&|host| host.etcd.as_ref().is_some_and(|e| e.leads)),
        address_holder: only_at_home(&|host| host.holds_address == Some(true)),
        sentinel_rests: hosts
            .iter()
            .filter_map(|host| host.etcd.as_ref())
            .any(|etcd| etcd.sentinel_rests),
        supervised: table.has_supervisor(),
        cuts: read_partitions(cluster.directory())?,
        bad_lines: impaired_links(cluster.directory())?,
        home_region: home_region.clone(),
        added_shards: Vec::new(),
        hosts,
    };
    status.problems = crate::problems::cluster_problems(cluster, &status);
    Ok(status)
}

fn only_host(hosts: &[HostStatus], predicate: impl Fn(&HostStatus) -> bool) -> Option<HostName> {
    let mut found = hosts.iter().filter(|host| predicate(host));
    match (found.next(), found.next()) {
        (Some(host), None) => Some(host.name.clone()),
        _ => None,
    }
}

fn host_status(
    cluster: &LocalCluster,
    table: &ProcessTable,
    host: &Host,
) -> Result<HostStatus, ClusterError> {
    let topology = cluster.topology();
    let disk = measure_disk(&host.directories.data)?;
    let processes = topology
        .processes(host)
        .into_iter()
        .map(|kind| process_status(table, host, kind))
        .collect();
    let ports = topology.ports;
    thread::scope(|scope| {
        let etcd = scope.spawn(|| host.has(Role::Etcd).then(|| etcd_status(cluster, host)).flatten());
        let postgres = scope.spawn(|| {
            host.has(Role::Postgres)
                .then(|| cluster.endpoint(host, ports.patroni).postgres_status())
                .flatten()
        });
        let node = scope.spawn(|| {
            let is_configured = topology.nodes && host.has(Role::Node);
            is_configured
                .then(|| cluster.endpoint(host, ports.node).node_status())
                .flatten()
        });
        let balancer = scope.spawn(|| {
            let socket = runtime_api::socket_path(host);
            let servers_up = |pool| runtime_api::servers_up(&socket, pool).ok();
            let is_balancer = host.has(Role::Balancer);
            let node_pool = |pool| {
                (is_balancer && topology.nodes)
                    .then(|| servers_up(pool))
                    .flatten()
            };
            let primary = is_balancer.then(|| servers_up("primary")).flatten();
            (primary, node_pool("writer"), node_pool("http2"))
        });
        let projection = scope.spawn(|| {
            let is_configured = topology.runs_projection(host);
            is_configured
                .then(|| cluster.endpoint(host, ports.projection).projection_status())
                .flatten()
        });
        let holds_address = scope.spawn(|| links::holds_virtual_ip(cluster.directory(), topology, host));
        let pooler = scope.spawn(|| {
            host.has(Role::Pooler)
                .then(|| speaks_postgres(socket_address(host, ports.pooler), REQUEST_TIMEOUT))
        });
        let (balancer_primary, balancer_writer, balancer_http2) =
            balancer.join().expect("a status query does not panic");
        Ok(HostStatus {
            name: host.name.clone(),
            address: host.address.clone(),
            region: host.region.clone(),
            processes,
            etcd: etcd.join().expect("a status query does not panic"),
            postgres: postgres.join().expect("a status query does not panic"),
            node: node.join().expect("a status query does not panic"),
            projection: projection.join().expect("a status query does not panic"),
            balancer_primary,
            balancer_writer,
            balancer_http2,
            holds_address: holds_address.join().expect("a status query does not panic"),
            pooler_answers: pooler.join().expect("a status query does not panic"),
            data: host.directories.data.clone(),
            disk_total_bytes: disk.total_bytes,
            disk_free_bytes: disk.free_bytes,
        })
    })
}

fn process_status(table: &ProcessTable, host: &Host, kind: ProcessKind) -> ProcessStatus {
    let (process, state) = table.process_state(host, kind);
    let row = table.row(&host.name, kind);
    ProcessStatus {
        process: kind,
        state,
        process_id: process.map(|p| p.process_id),
        restarts: row.map_or(0, |row| row.restarts),
        last_exit: row.and_then(|row| row.last_exit.clone()),
    }
}

fn etcd_status(cluster: &LocalCluster, host: &Host) -> Option<EtcdStatus> {
    let endpoint = cluster.endpoint(host, cluster.topology().ports.etcd_client);
    let member = etcd_leader::member_status(&endpoint, REQUEST_TIMEOUT).ok()?;
    Some(EtcdStatus {
        leads: member.is_leader(),
        has_quorum: endpoint.has_quorum(),
        sentinel_rests: member.is_leader()
            && has_key(
                &etcd_access::with_root_token(endpoint, &cluster.directory().join("secrets")),
                &format!("/shanraq/{}/sentinel/damping", cluster.topology().name),
            ),
    })
}

/// Whether an etcd member has a key. The read may be stale.
fn has_key(endpoint: &Endpoint, key: &str) -> bool {
    let key = STANDARD.encode(key);
    let request = format!(r#"{{"key":"{key}","count_only":true,"serializable":true}}"#);
    let response = post(endpoint, "/v3/kv/range", &request, REQUEST_TIMEOUT);
    // etcd omits the count if it is zero.
    response.is_ok_and(|response| {
        response
            .json(endpoint)
            .is_ok_and(|body| body.get("count").is_some())
    })
}

/// Sets how many blocks each node and projection lags the writer. The writer was queried at a different time
/// than the others, so one that appears ahead has a lag of zero.
fn set_block_lag(hosts: &mut [HostStatus], writer: Option<&HostName>) {
    let height_of = |host: &HostStatus| host.node.as_ref().map(|node| node.height);
    let writer_height = hosts
        .iter()
        .find(|host| Some(&host.name) == writer)
        .and_then(height_of);
    for node in hosts.iter_mut().filter_map(|host| host.node.as_mut()) {
        node.lag_blocks = writer_height.map(|writer_height| writer_height.saturating_sub(node.height));
    }
    for projection in hosts.iter_mut().filter_map(|host| host.projection.as_mut()) {
        let lag = writer_height.zip(projection.height);
        projection.lag_blocks = lag.map(|(writer_height, height)| writer_height.saturating_sub(height));
    }
}

fn set_wal_lag(hosts: &mut [HostStatus]) {
    let servers = hosts.iter().filter_map(|host| host.postgres.as_ref());
    let primary_position = servers
        .filter(|p| p.is_running_primary())
        .filter_map(|p| p.position_bytes)
        .max();
    for server in hosts.iter_mut().filter_map(|host| host.postgres.as_mut()) {
        let lag = primary_position.zip(server.position_bytes);
        server.lag_bytes = lag.map(|(primary_position, position)| primary_position.saturating_sub(position));
    }
}
