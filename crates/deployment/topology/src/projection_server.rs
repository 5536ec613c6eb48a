//! A PostgreSQL server outside the cluster that holds the SQL projection's tables.

use crate::topology::check_path;
use crate::{Role, Topology, TopologyError, host_port};
use serde::{Deserialize, Serialize};
use std::net::SocketAddr;
use std::num::{NonZeroU16, NonZeroU32};
use std::path::PathBuf;

/// The `[projection_server]` table. Its files must exist on each host that runs the projection.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ProjectionServer {
    /// `host:port` of the server and of any standbys.
    pub hosts: Vec<String>,
    /// The database that holds the tables. Those of an added shard are in the database with the suffix `_` and its number.
    pub database: String,
    /// A member of the role `shanraq_projection`.
    pub user: String,
    /// A file with that user's password on its first line.
    pub password_file: PathBuf,
    /// The CA bundle that verifies the server. Required unless the server is on loopback.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub authorities: Option<PathBuf>,
    /// The login with which the projection creates and migrates its schema. Default: the operator does that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<SchemaOwner>,
    /// The seconds that a partition spans, if `owner` creates the schema. Default: 30 days.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub partition_s: Option<NonZeroU32>,
}

/// The login that owns the projection's schema.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct SchemaOwner {
    /// `shanraq_owner`, or a member of that role.
    pub user: String,
    /// A file with that user's password on its first line.
    pub password_file: PathBuf,
}

impl Topology {
    /// Whether the cluster's own PostgreSQL holds the SQL projection's tables.
    #[must_use]
    pub fn holds_projection_tables(&self) -> bool {
        self.nodes && self.projection && self.projection_server.is_none()
    }
}

pub(crate) fn check(topology: &Topology) -> Result<(), TopologyError> {
    let Some(server) = &topology.projection_server else {
        return Ok(());
    };
    let is_address = |text: &String| {
        text.rsplit_once(':')
            .is_some_and(|(host, port)| !host.is_empty() && port.parse::<NonZeroU16>().is_ok())
    };
    let is_loopback = |text: &String| text.parse::<SocketAddr>().is_ok_and(|it| it.ip().is_loopback());
    let holds_journal = topology
        .hosts_with(Role::Postgres)
        .any(|host| server.hosts.contains(&host_port(host, topology.ports.postgres)));
    let problems = [
        (!topology.projection, "", "needs projection = true"),
        (
            topology.kubernetes.is_some(),
            "",
            "is not supported with [kubernetes]",
        ),
        (topology.has_regions(), "", "is not supported with [[regions]]"),
        (
            server.partition_s.is_some() && server.owner.is_none(),
            ".partition_s",
            "needs `owner`; otherwise pass --partition-s to `shanraq node projection migrate`",
        ),
        (
            server.hosts.is_empty() || !server.hosts.iter().all(is_address),
            ".hosts",
            "must list at least one server, each as host:port",
        ),
        (holds_journal, ".hosts", "must not name a server of the journal"),
        (server.database.is_empty(), ".database", "must not be empty"),
        (server.user.is_empty(), ".user", "must not be empty"),
        (
            server.authorities.is_none() && !server.hosts.iter().all(is_loopback),
            ".authorities",
            "is required for a server that is not on loopback",
        ),
    ];
    if let Some((_, key, problem)) = problems.into_iter().find(|(holds, ..)| *holds) {
        return Err(TopologyError::field(format!("projection_server{key}"), problem));
    }
    if let Some(authorities) = &server.authorities {
        check_path("projection_server.authorities", authorities)?;
    }
    if let Some(owner) = &server.owner {
        check_path("projection_server.owner.password_file", &owner.password_file)?;
    }
    check_path("projection_server.password_file", &server.password_file)
}
