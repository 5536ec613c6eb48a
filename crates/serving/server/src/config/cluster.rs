//! The `[cluster]` table: a member's election and sentinel settings.

use anyhow::Result;
use connect::Tls;
use election::{ElectionOptions, Member, MemberName};
use postgres_failover::SentinelOptions;
use serde::Deserialize;
use std::collections::BTreeSet;
use std::num::NonZeroU16;
use std::path::PathBuf;

/// Settings for a cluster member. Requires a PostgreSQL journal.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClusterConfig {
    /// The ledger's name, identical on all members: lower-case letters, digits and `-`. Default: `main`.
    #[serde(default = "default_ledger")]
    pub ledger: String,
    /// This member's name, unique in the ledger.
    pub name: String,
    /// etcd's client addresses, `http://host:port`.
    pub etcd: Vec<String>,
    /// `host:port` at which other members reach this one.
    pub advertise: String,
    /// A separate port for member traffic, on the addresses of `server.listen` and `advertise`. Anyone who
    /// can reach it is trusted. Default: none, so members use the API port.
    pub members_port: Option<NonZeroU16>,
    /// Whether this member is read-only and never becomes the writer. Default: false.
    #[serde(default)]
    pub only_reads: bool,
    /// How long a writer that cannot reach etcd stays the writer, in seconds, 1 to 60. Default: 5.
    #[serde(default = "default_lease_s")]
    pub lease_s: u32,
    /// How long a majority of members may go without hearing from the writer before they end its term, in ms,
    /// 300 to 60,000. Default: 1,200.
    #[serde(default = "default_silent_after_ms")]
    pub silent_after_ms: u32,
    /// The log readers of the monitoring hosts, `http://host:port` or `https://host:port`. The node asks them
    /// for alerts and logs. Default: none.
    #[serde(default)]
    pub monitors: Vec<String>,
    /// Monitoring of the PostgreSQL primary. If unset, failover is left to Patroni's own timeouts.
    pub sentinel: Option<SentinelConfig>,
    /// Set if the cluster spans regions.
    pub regions: Option<super::regions::RegionsConfig>,
    /// TLS settings for etcd and other members, derived from `[tls]`.
    #[serde(skip)]
    pub tls: Tls,
}

/// This node's part in monitoring the PostgreSQL primary.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SentinelConfig {
    /// Patroni's scope.
    pub scope: String,
    /// The nodes of which a majority must agree, by the Patroni names of their hosts' servers. Must include
    /// this node's `name`.
    pub nodes: BTreeSet<String>,
    /// The data directory of this host's PostgreSQL, if it has one.
    #[serde(default, deserialize_with = "toml_file::path::deserialize_option")]
    pub local_postgres: Option<PathBuf>,
    /// The socket of `journal maintain --node-user`, if that server belongs to another user.
    #[serde(default, deserialize_with = "toml_file::path::deserialize_option")]
    pub postmaster_socket: Option<PathBuf>,
}

fn default_ledger() -> String {
    "main".to_owned()
}

fn default_lease_s() -> u32 {
    5
}

fn default_silent_after_ms() -> u32 {
    1_200
}

impl ClusterConfig {
    /// Returns the sentinel's options, if one is configured.
    pub fn sentinel_options(&self) -> Option<SentinelOptions> {
        let config = self.sentinel.as_ref()?;
        let nodes = config.nodes.iter().map(|name| name.as_str().into()).collect();
        let name = self.name.as_str().into();
        let mut options = SentinelOptions::new(&config.scope, name, nodes, self.etcd.clone());
        options.local_postgres.clone_from(&config.local_postgres);
        options.postmaster_socket.clone_from(&config.postmaster_socket);
        options.local_etcd = self.local_etcd();
        options.tls = self.tls.clone();
        Some(options)
    }

    /// The etcd endpoint on this node's own host.
    fn local_etcd(&self) -> Option<String> {
        let (host, _) = self.advertise.rsplit_once(':')?;
        let is_on_this_host = |url: &&String| {
            let authority = url
                .split_once("://")
                .map_or(url.as_str(), |(_, authority)| authority);
            authority
                .rsplit_once(':')
                .is_some_and(|(etcd_host, _)| etcd_host == host)
        };
        self.etcd.iter().find(is_on_this_host).cloned()
    }

    /// The advertised address of the member listener.
    pub(super) fn members_address(&self) -> Option<String> {
        let (host, _) = self.advertise.rsplit_once(':')?;
        Some(format!("{host}:{}", self.members_port?))
    }

    /// Returns the election's options.
    pub fn election_options(&self) -> Result<ElectionOptions> {
        let member = Member {
            name: MemberName::new(&self.name)?,
            grpc_address: self.advertise.clone(),
            rest_address: self.advertise.clone(),
            members_address: self.members_address(),
            may_write: !self.only_reads,
            instance: String::new(),
        };
        let mut options = ElectionOptions::new(self.etcd.iter().cloned(), &self.ledger, member)?;
        options.lease_ttl_s = self.lease_s;
        options.silent_after_ms = self.silent_after_ms;
        options.tls = self.tls.clone();
        options.check()?;
        Ok(options)
    }
}
