//! The topology: one typed file that defines a cluster's hosts, roles, addresses, ports, directories and
//! durability.
//!
//! This module defines the fields, their defaults and their validation. Every validation error names its
//! field, so the file can be fixed without reading code. The module must not touch a host or know how a
//! service is configured.

mod check;
mod resolve;

pub(crate) use check::{check_name, check_path};

use crate::{
    Archive, Dns, HostAddress, Kubernetes, Limits, Link, LogStore, Monitor, Network, PgBackRest, Region,
    TlsMode, TopologyError, Traces, View,
};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

/// The description of a cluster, from which everything is rendered and supervised.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Topology {
    /// The cluster's name: Patroni's scope and etcd's token. Lower-case letters, digits, `-`; at most 24.
    pub name: String,
    /// Distinguishes a rebuilt cluster from its predecessor, so that their etcd members cannot mix. Written
    /// by `shanraq cluster bundle`. Default: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub generation: Option<u64>,
    /// Whether the cluster runs ledger nodes. Default: true.
    #[serde(default = "yes")]
    pub nodes: bool,
    /// Whether accounts and transfers are projected into SQL tables, by one active
    /// process at a time. Default: false; `shanraq cluster up` enables it in the file that it generates.
    #[serde(default)]
    pub projection: bool,
    /// For how many days the SQL tables keep a transfer, at least. Default: forever.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub projection_retention_days: Option<std::num::NonZeroU32>,
    /// Whether the nodes monitor the PostgreSQL primary and trigger a failover long before Patroni's lease
    /// expires. Default: true.
    #[serde(default = "yes")]
    pub sentinel: bool,
    /// Whether added shards have their own etcd and PostgreSQL. Default: `separate`.
    #[serde(default, skip_serializing_if = "crate::ShardLayout::is_separate")]
    pub shard_layout: crate::ShardLayout,
    /// The command that Patroni runs before a promotion (`pre_promote`); if it fails, the promotion is
    /// cancelled. Default: `shanraq fence` with quorum durability, otherwise none. Any other command can lose
    /// acknowledged commits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pre_promote: Option<String>,
    /// The URL that users open in a browser, such as `https://ledger.example`. It leads to port 7410 of the
    /// balancers, and passkeys are bound to it. Default: none, which disables passkeys.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub public_url: Option<String>,
    /// The URLs of the identity providers from which the nodes accept TLS 1.2. Default: none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tls12_issuers: Vec<String>,
    /// Whether connections are encrypted: `off`, `on`, or `both` during a migration. Default: `on` if the
    /// cluster's secrets include certificates, as they do for a new cluster that is not on loopback.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<TlsMode>,
    /// Whether nodes and projections on dedicated hosts run as the user `shanraq` in a sandbox, instead of as
    /// `postgres`. Default: false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub isolate_nodes: bool,
    /// How many copies a commit waits for.
    #[serde(default)]
    pub durability: Durability,
    /// HAProxy's load-balancing algorithms.
    #[serde(default)]
    pub balance: Balance,
    /// Per-client-address limits on HAProxy's API port.
    #[serde(default)]
    pub limits: Limits,
    /// Ports, the same on every host.
    #[serde(default)]
    pub ports: Ports,
    /// Paths of the binaries.
    #[serde(default)]
    pub programs: Programs,
    /// The balancers' virtual IP, managed by keepalived. Default: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(alias = "shared_address")]
    pub virtual_ip: Option<VirtualIp>,
    /// The external addresses that may reach the cluster. Default: no firewall is rendered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub network: Option<Network>,
    /// Where the nodes archive the ledger. Default: no archive.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub archive: Option<Archive>,
    /// A PostgreSQL that the operator runs. Default: hosts with the role `postgres` hold the journal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub postgres: Option<crate::PostgresTable>,
    /// The PostgreSQL server that holds the SQL tables. Default: they are in the journal's database.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub projection_server: Option<crate::ProjectionServer>,
    /// Where the nodes send request traces. Default: no tracing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub traces: Option<Traces>,
    /// The schedule of etcd's snapshots. Default: none are taken.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub etcd_snapshots: Option<crate::EtcdSnapshots>,
    /// Where the writers export history as Parquet. Default: nowhere.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parquet: Option<crate::Archive>,
    /// Where the nodes keep the account keys. Default: nowhere, so privacy cannot be enabled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub privacy: Option<crate::Privacy>,
    /// Where the nodes may send webhooks. Default: nowhere.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub webhooks: Option<crate::Webhooks>,
    /// How the nodes reach the audit trail's witnesses. Default: directly.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub witnesses: Option<crate::OutboundTable>,
    /// How the nodes reach identity providers. Default: directly, or through `HTTPS_PROXY`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub identity_providers: Option<crate::OutboundTable>,
    /// Where pgBackRest stores PostgreSQL's WAL and backups. Default: pgBackRest is not used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pgbackrest: Option<PgBackRest>,
    /// Settings for the hosts with the role `monitor`. Default: [`Monitor::default`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub monitor: Option<Monitor>,
    /// Plans the number of readers. Default: nothing does, or on Kubernetes `kubernetes.reads_per_node`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub autoscale: Option<crate::Autoscale>,
    /// Where the hosts ship their logs. Default: logs stay on each host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub logs: Option<LogStore>,
    /// Runs the hosts as Kubernetes pods. Default: the hosts are machines.
    #[serde(
        default,
        deserialize_with = "crate::kubernetes::deserialize",
        skip_serializing_if = "Option::is_none"
    )]
    pub kubernetes: Option<Kubernetes>,
    /// The network between the regions. Default: [`Link::default`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub link: Option<Link>,
    /// The name that leads clients to a healthy region. Default: no DNS is served.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dns: Option<Dns>,
    /// The data centres. Default: all hosts are in one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub regions: Vec<Region>,
    pub hosts: Vec<Host>,
    /// Whether this is the whole cluster or a part of it.
    #[serde(skip)]
    pub view: View,
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde requires a reference")]
fn is_first_shard(shard: &u8) -> bool {
    *shard == 0
}

fn yes() -> bool {
    true
}

/// How many copies a commit waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields, default)]
pub struct Durability {
    /// `quorum` or `local`. Default: quorum.
    pub mode: DurabilityMode,
    /// Standbys that must have flushed before a commit is acknowledged. Default: 1.
    pub copies: u32,
}

/// Where a commit must be stored before it is acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum DurabilityMode {
    /// On the primary and on any `copies` of the standbys. Writes block while too few are available.
    Quorum,
    /// On one server only: for development on a single host. Losing the disk loses the ledger.
    Local,
}

/// HAProxy's load-balancing algorithm for each pool.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields, default)]
pub struct Balance {
    /// Among ledger nodes. Default: roundrobin.
    pub api: BalanceAlgorithm,
    /// Among PostgreSQL replicas. Default: roundrobin.
    pub replicas: BalanceAlgorithm,
    /// Multiplies the intervals and timeouts of all health checks, from 1 to 10. Default: 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub check_slowdown: Option<u8>,
}

/// Which server gets the next connection or request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum BalanceAlgorithm {
    /// Each in turn.
    #[default]
    Roundrobin,
    /// The one with the fewest connections.
    Leastconn,
    /// By client address, so few clients move when a server is added or removed.
    ConsistentHash,
}

/// Ports, the same on every host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields, default)]
pub struct Ports {
    /// etcd's client port. Default: 2379.
    pub etcd_client: u16,
    /// etcd's peer port. Default: 2380.
    pub etcd_peer: u16,
    /// PostgreSQL. Default: 5432.
    pub postgres: u16,
    /// Patroni's REST API. Default: 8008.
    pub patroni: u16,
    /// A ledger node's gRPC and REST. Default: 7400.
    pub node: u16,
    /// A ledger node's port for trusted traffic from other nodes. Default: none, so they use `node`; `shanraq
    /// cluster up` sets 7401 in the file that it generates.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub members: Option<u16>,
    /// HAProxy: the ledger's API. Default: 7410.
    pub balancer_api: u16,
    /// HAProxy: the API for read-only clients, spread over all nodes. Default: none; `shanraq cluster up`
    /// sets 7412 in the file that it generates.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub balancer_readers: Option<u16>,
    /// HAProxy: the PostgreSQL primary. Default: 5000.
    pub balancer_primary: u16,
    /// HAProxy: PostgreSQL replicas. Default: 5001.
    pub balancer_replicas: u16,
    /// HAProxy: `/healthz` and `/metrics`. Default: 7411.
    pub balancer_health: u16,
    /// PgBouncer. Default: 6432.
    pub pooler: u16,
    /// The SQL projection: `/metrics`. Default: 7480.
    pub projection: u16,
    /// The global etcd's client port. Default: 2381.
    pub global_etcd_client: u16,
    /// The global etcd's peer port. Default: 2382.
    pub global_etcd_peer: u16,
}

/// Paths of the binaries. The defaults match Debian 12 and what `shanraq cluster` installs.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields, default)]
pub struct Programs {
    /// The directory with `postgres`, `initdb`, `psql`. Default: `/usr/lib/postgresql/15/bin`.
    pub postgres_directory: PathBuf,
    /// Patroni. Default: in the virtual environment that the setup step creates.
    pub patroni: PathBuf,
    /// etcd. Default: `/usr/bin/etcd`.
    pub etcd: PathBuf,
    /// HAProxy. Default: `/usr/sbin/haproxy`.
    pub haproxy: PathBuf,
    /// PgBouncer. Default: `/usr/sbin/pgbouncer`.
    pub pgbouncer: PathBuf,
    /// keepalived. Default: `/usr/sbin/keepalived`.
    pub keepalived: PathBuf,
    /// rsyslog. Default: `/usr/sbin/rsyslogd`.
    pub rsyslogd: PathBuf,
    /// The Shanraq binary. Default: `/usr/bin/shanraq`.
    pub shanraq: PathBuf,
}

/// A virtual IP, held by one balancer at a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct VirtualIp {
    /// The address, on the network of the balancers.
    pub address: IpAddr,
    /// VRRP's router id, unique on the network. Default: 71.
    #[serde(default = "VirtualIp::default_router")]
    pub router: u8,
}

/// A host and its roles.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Host {
    /// The host's name, also used in Patroni, etcd and HAProxy.
    pub name: HostName,
    /// The address at which the other hosts reach it: IPv4, IPv6 or a name. If a service needs an IP, the
    /// name is resolved when the file is read.
    pub address: HostAddress,
    /// The network interface with that address, for keepalived; for a VLAN, such as `eth0.100`. Default:
    /// `eth0`.
    #[serde(default = "Host::default_interface")]
    pub interface: String,
    /// The host's region. Required if the topology has regions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
    /// The hosts of a region that can fail together share a zone. Default: the host fails alone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// The shard that the host belongs to. Default: 0.
    #[serde(default, skip_serializing_if = "is_first_shard")]
    pub shard: u8,
    /// The host's roles.
    pub roles: Vec<Role>,
    /// Memory in MiB. Default: that of the machine that renders the files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory_mb: Option<u64>,
    /// The cores that PostgreSQL may use, from which its parallel workers are derived. Default: PostgreSQL's own
    /// numbers of workers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cores: Option<u16>,
    /// The size of the data disk, in GiB. Default: that of the machine that renders the files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk_gb: Option<u64>,
    /// The host's directories.
    #[serde(default)]
    pub directories: Directories,
}

/// A host name: at most 15 lower-case letters, digits and `-`, starting with a letter.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize, Serialize)]
#[serde(transparent)]
pub struct HostName(pub String);

/// The directories of a host.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields, default)]
pub struct Directories {
    /// Rendered configuration. Default: `/etc/shanraq`.
    pub config: PathBuf,
    /// Data. Default: `/var/lib/shanraq`.
    pub data: PathBuf,
    /// PostgreSQL's write-ahead log, if it has a dedicated disk. Default: in the data directory.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wal: Option<PathBuf>,
    /// Sockets. Default: `/run/shanraq`.
    pub run: PathBuf,
    /// Logs. Default: `/var/log/shanraq`.
    pub log: PathBuf,
}

/// A role of a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// A member of etcd.
    Etcd,
    /// A PostgreSQL server under Patroni.
    Postgres,
    /// A ledger node.
    Node,
    /// A ledger node that serves reads and forwards writes, and never becomes the writer.
    Reader,
    /// The SQL projection on a separate host. If no host has this role, it runs next to each node that may
    /// write.
    Projection,
    /// HAProxy for clients.
    Balancer,
    /// PgBouncer for SQL readers.
    Pooler,
    /// Prometheus and Alertmanager, which monitor all hosts.
    Monitor,
    /// A member of the etcd that spans the regions and records which one is the home.
    #[serde(rename = "global-etcd")]
    GlobalEtcd,
}

/// A kind of process that runs on a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum ProcessKind {
    /// etcd.
    Etcd,
    /// Patroni, which starts and stops PostgreSQL.
    Patroni,
    /// PostgreSQL: the postmaster and all its children.
    Postgres,
    /// Only PostgreSQL's postmaster. A target for fault injection; it is not listed as a separate process.
    Postmaster,
    /// The ledger node.
    Node,
    Haproxy,
    Pgbouncer,
    /// keepalived.
    Keepalived,
    /// The SQL projection.
    Projection,
    /// Maintenance of the journal's tables.
    Maintenance,
    Prometheus,
    /// The Prometheus that retains hourly aggregates for years.
    #[serde(rename = "prometheus-history")]
    PrometheusHistory,
    Alertmanager,
    /// The Prometheus exporter of host metrics (not of the ledger node).
    #[serde(rename = "node-exporter")]
    NodeExporter,
    /// Serves a host's logs. On a monitor, it also explains alerts, keeps incidents and plans capacity.
    #[serde(rename = "log-reader")]
    LogReader,
    #[serde(rename = "postgres-exporter")]
    PostgresExporter,
    #[serde(rename = "pgbouncer-exporter")]
    PgbouncerExporter,
    /// A synthetic client that continuously writes to and reads from the ledger.
    Probe,
    /// rsyslog, which ships logs to the log store.
    Shipper,
    /// The etcd that spans the regions.
    #[serde(rename = "global-etcd")]
    GlobalEtcd,
    /// gdnsd, which sends clients to a healthy region.
    Dns,
    /// The limit on replication to other regions.
    #[serde(rename = "link-cap")]
    LinkCap,
    /// The script that saves etcd's snapshots.
    EtcdSnapshots,
}

impl fmt::Display for HostName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Display for ProcessKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl ProcessKind {
    /// Every kind.
    pub const ALL: [Self; 23] = [
        Self::Etcd,
        Self::Patroni,
        Self::Postgres,
        Self::Postmaster,
        Self::Node,
        Self::Haproxy,
        Self::Pgbouncer,
        Self::Keepalived,
        Self::Projection,
        Self::Maintenance,
        Self::Prometheus,
        Self::PrometheusHistory,
        Self::Alertmanager,
        Self::NodeExporter,
        Self::LogReader,
        Self::PostgresExporter,
        Self::PgbouncerExporter,
        Self::Probe,
        Self::Shipper,
        Self::GlobalEtcd,
        Self::Dns,
        Self::LinkCap,
        Self::EtcdSnapshots,
    ];

    /// The name used on the command line.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Etcd => "etcd",
            Self::Patroni => "patroni",
            Self::Postgres => "postgres",
            Self::Postmaster => "postmaster",
            Self::Node => "node",
            Self::Haproxy => "haproxy",
            Self::Pgbouncer => "pgbouncer",
            Self::Keepalived => "keepalived",
            Self::Projection => "projection",
            Self::Maintenance => "maintenance",
            Self::Prometheus => "prometheus",
            Self::PrometheusHistory => "prometheus-history",
            Self::Alertmanager => "alertmanager",
            Self::NodeExporter => "node-exporter",
            Self::LogReader => "log-reader",
            Self::PostgresExporter => "postgres-exporter",
            Self::PgbouncerExporter => "pgbouncer-exporter",
            Self::Probe => "probe",
            Self::Shipper => "shipper",
            Self::GlobalEtcd => "global-etcd",
            Self::Dns => "dns",
            Self::LinkCap => "link-cap",
            Self::EtcdSnapshots => "etcd-snapshots",
        }
    }
}

impl Default for Durability {
    fn default() -> Self {
        Self {
            mode: DurabilityMode::Quorum,
            copies: 1,
        }
    }
}

impl Default for Ports {
    fn default() -> Self {
        Self {
            etcd_client: 2379,
            etcd_peer: 2380,
            postgres: 5432,
            patroni: 8008,
            node: 7400,
            members: None,
            balancer_api: 7410,
            balancer_readers: None,
            balancer_primary: 5000,
            balancer_replicas: 5001,
            balancer_health: 7411,
            pooler: 6432,
            projection: 7480,
            global_etcd_client: 2381,
            global_etcd_peer: 2382,
        }
    }
}

impl Default for Programs {
    fn default() -> Self {
        Self {
            postgres_directory: crate::postgres_version::debian_directory(crate::postgres_version::DEFAULT),
            patroni: crate::tools::patroni_path(),
            etcd: "/usr/bin/etcd".into(),
            haproxy: "/usr/sbin/haproxy".into(),
            pgbouncer: "/usr/sbin/pgbouncer".into(),
            keepalived: "/usr/sbin/keepalived".into(),
            rsyslogd: "/usr/sbin/rsyslogd".into(),
            shanraq: "/usr/bin/shanraq".into(),
        }
    }
}

impl VirtualIp {
    /// A virtual IP with the default router id.
    #[must_use]
    pub fn at(address: IpAddr) -> Self {
        Self {
            address,
            router: Self::default_router(),
        }
    }

    fn default_router() -> u8 {
        71
    }
}

impl Default for Directories {
    fn default() -> Self {
        Self {
            config: "/etc/shanraq".into(),
            data: "/var/lib/shanraq".into(),
            wal: None,
            run: "/run/shanraq".into(),
            log: "/var/log/shanraq".into(),
        }
    }
}

impl Directories {
    /// PostgreSQL's data directory.
    pub fn postgres(&self) -> PathBuf {
        self.data.join("postgres")
    }

    /// PostgreSQL's WAL directory, if it has a dedicated disk. Its parent belongs to `postgres`, because
    /// Patroni removes the whole directory before it clones the primary again.
    pub fn postgres_wal(&self) -> Option<PathBuf> {
        self.wal.as_ref().map(|wal| wal.join("pg_wal"))
    }

    /// PostgreSQL's server log directory.
    pub fn postgres_log(&self) -> PathBuf {
        self.log.join("postgresql")
    }

    /// etcd's data directory.
    pub fn etcd(&self) -> PathBuf {
        self.data.join("etcd")
    }

    /// The directory of etcd's snapshots. Its subdirectory `metrics` is for the node exporter.
    pub fn etcd_snapshots(&self) -> PathBuf {
        self.data.join("etcd-snapshots")
    }

    /// The global etcd's data directory.
    pub fn global_etcd(&self) -> PathBuf {
        self.data.join("global-etcd")
    }

    /// The directory with gdnsd's control socket and state.
    pub fn dns(&self) -> PathBuf {
        self.data.join("dns")
    }

    /// The data directory of a monitoring service.
    pub fn monitoring_data(&self, kind: ProcessKind) -> PathBuf {
        self.data.join(kind.as_str())
    }

    /// The default directory of the public status page.
    pub fn status_page(&self) -> PathBuf {
        self.data.join("status-page")
    }

    /// The log shipper's queue directory.
    pub fn shipper(&self) -> PathBuf {
        self.data.join("shipper")
    }

    /// The directory with the ledger node's history index and snapshots.
    pub fn node(&self) -> PathBuf {
        self.data.join("node")
    }
}

impl Host {
    fn default_interface() -> String {
        "eth0".to_owned()
    }

    /// Whether the host has a role. A reader also counts as a node.
    pub fn has(&self, role: Role) -> bool {
        self.roles.contains(&role) || role == Role::Node && self.has(Role::Reader)
    }

    /// Whether the host's node can become the writer.
    pub fn may_write(&self) -> bool {
        self.roles.contains(&Role::Node)
    }
}

impl Topology {
    /// Reads and validates a topology file.
    ///
    /// # Errors
    /// The file cannot be read, or a field is invalid; the error names the field.
    pub fn read(path: &Path) -> Result<Self, TopologyError> {
        let text = toml_file::read_to_string(path).map_err(|e| TopologyError::io("read", path, e))?;
        let mut topology = Self::parse(&text, path, &resolve::system_resolver)?;
        // TLS is on by default if the cluster's secrets include a CA.
        if topology.tls.is_none()
            && crate::Secrets::directory_for(path)
                .join(crate::secrets::CA_DIRECTORY)
                .exists()
        {
            topology.tls = Some(TlsMode::On);
        }
        Ok(topology)
    }

    /// Parses and validates the text of a topology file.
    pub(crate) fn parse(
        text: &str,
        path: &Path,
        resolver: resolve::Resolver<'_>,
    ) -> Result<Self, TopologyError> {
        let mut topology: Self = toml::from_str(text).map_err(|source| TopologyError::Syntax {
            path: path.to_owned(),
            source: Box::new(source),
        })?;
        topology.resolve_names(resolver)?;
        topology.check()?;
        Ok(topology)
    }

    /// The token by which etcd members recognize their own cluster.
    pub fn etcd_token(&self) -> String {
        let generation = self.generation.map(|number| format!("-{number}"));
        let suffix = match self.view {
            View::GlobalEtcd(_) => "-global",
            View::Whole | View::Site(..) | View::Shard(..) | View::ShardInSite(..) => "",
        };
        format!("{}{}{suffix}", self.name, generation.unwrap_or_default())
    }

    /// The hosts that have a role, in the file's order.
    pub fn hosts_with(&self, role: Role) -> impl Iterator<Item = &Host> {
        self.hosts.iter().filter(move |host| host.has(role))
    }

    /// The hosts whose nodes can become the writer, in the file's order.
    pub fn writer_candidates(&self) -> impl Iterator<Item = &Host> {
        self.hosts.iter().filter(|host| host.may_write())
    }

    /// Finds a host by name.
    ///
    /// # Errors
    /// No host has that name.
    pub fn host(&self, name: &HostName) -> Result<&Host, TopologyError> {
        let host_names = || self.hosts.iter().map(|h| h.name.0.as_str()).collect::<Vec<_>>();
        self.hosts.iter().find(|host| host.name == *name).ok_or_else(|| {
            TopologyError::field(
                "host",
                format!("{name} not found; the hosts are {}", host_names().join(", ")),
            )
        })
    }

    /// Whether all hosts have loopback addresses and thus run on one machine.
    pub fn is_loopback(&self) -> bool {
        self.hosts.iter().all(|host| host.address.is_loopback())
    }

    /// Whether each host reaches the others' Patroni through its own HAProxy, so that connections to a dead
    /// host fail at once. Loopback hosts have no relays: there a dead host refuses connections anyway, and
    /// the relay addresses would collide.
    pub fn has_relays(&self) -> bool {
        !self.is_loopback()
    }

    /// Whether a host runs the SQL projection.
    pub fn runs_projection(&self, host: &Host) -> bool {
        let site = self.site_of(host);
        let is_selected = match site.hosts_with(Role::Projection).next() {
            Some(_) => host.has(Role::Projection),
            None => host.may_write(),
        };
        site.projection && site.nodes && is_selected
    }

    /// The processes that run on a host, in the order in which they are started.
    pub fn processes(&self, host: &Host) -> Vec<ProcessKind> {
        self.site_of(host).processes_in_site(host)
    }

    fn processes_in_site(&self, host: &Host) -> Vec<ProcessKind> {
        let needs_relay = self.has_relays() && host.has(Role::Postgres) || self.is_pooler_pod(host);
        let (is_monitor, is_monitored) = (host.has(Role::Monitor), self.is_monitored());
        let candidates = [
            (ProcessKind::Etcd, host.has(Role::Etcd)),
            (ProcessKind::GlobalEtcd, host.has(Role::GlobalEtcd)),
            (
                ProcessKind::LinkCap,
                host.has(Role::Postgres) && self.link().replication_cap_mbit.is_some(),
            ),
            (ProcessKind::Haproxy, host.has(Role::Balancer) || needs_relay),
            (ProcessKind::Patroni, host.has(Role::Postgres)),
            (ProcessKind::Postgres, host.has(Role::Postgres)),
            (ProcessKind::Pgbouncer, host.has(Role::Pooler)),
            (
                ProcessKind::Keepalived,
                host.has(Role::Balancer) && self.virtual_ip.is_some(),
            ),
            (ProcessKind::Dns, host.has(Role::Balancer) && self.dns.is_some()),
            (ProcessKind::Node, host.has(Role::Node) && self.nodes),
            (ProcessKind::Projection, self.runs_projection(host)),
            (ProcessKind::Maintenance, self.runs_maintenance(host)),
            (ProcessKind::NodeExporter, is_monitored),
            (
                ProcessKind::LogReader,
                is_monitored || self.has_monitor_service(host),
            ),
            (
                ProcessKind::PostgresExporter,
                is_monitored && host.has(Role::Postgres),
            ),
            (
                ProcessKind::PgbouncerExporter,
                (is_monitored || self.is_pod(host) && self.has_monitors()) && host.has(Role::Pooler),
            ),
            (ProcessKind::Probe, is_monitor && self.nodes),
            (ProcessKind::Alertmanager, is_monitor && is_monitored),
            (ProcessKind::PrometheusHistory, is_monitor && is_monitored),
            (ProcessKind::Prometheus, is_monitor && is_monitored),
            (ProcessKind::EtcdSnapshots, self.takes_etcd_snapshots(host)),
            (ProcessKind::Shipper, self.logs.is_some()),
        ];
        candidates
            .into_iter()
            .filter_map(|(kind, runs)| runs.then_some(kind))
            .collect()
    }
}
