//! The `[limits]` table of the topology: connection limits of the load balancers and of PostgreSQL.

use crate::TopologyError;
use serde::{Deserialize, Serialize};
use std::ops::RangeInclusive;

/// HAProxy needs two open files per connection, and a service may have 65,536.
const API_CONNECTIONS: RangeInclusive<u32> = 2_500..=25_000;
/// The cluster's own services need most of the minimum.
const POSTGRES_CONNECTIONS: RangeInclusive<u32> = 100..=1_000;

/// The first two limits are per client address. Their defaults are far above normal use, so only a flood reaches them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields, default)]
pub struct Limits {
    /// Concurrent connections. Applies only while more than half of the port's connections are in use.
    /// Default: 500.
    #[serde(alias = "connections_when_crowded")]
    pub connections_under_load: u32,
    /// New connections per second; each HTTP/1.1 request needs one. Default: 20,000.
    pub connections_per_second: u32,
    /// Connections to the API ports of each load balancer. Default: 5,000.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub api_connections: Option<u32>,
    /// Sessions of each PostgreSQL server of a new cluster. Default: 200.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub postgres_connections: Option<u32>,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            connections_under_load: 500,
            connections_per_second: 20_000,
            api_connections: None,
            postgres_connections: None,
        }
    }
}

impl Limits {
    pub(crate) fn api_connections_max(&self) -> usize {
        self.api_connections.unwrap_or(5_000) as usize
    }

    /// The open files of a service. A node may hold the connections of several balancers.
    pub(crate) fn open_files_max(&self) -> usize {
        (13 * self.api_connections_max()).max(65_536)
    }

    pub(crate) fn postgres_connections_max(&self) -> usize {
        self.postgres_connections.unwrap_or(200) as usize
    }

    /// The SQL readers' share of a server's connections.
    pub(crate) fn reader_connections_max(&self) -> usize {
        self.postgres_connections_max() / 2
    }

    /// Rejects limits that would block all clients, or keep a service from starting.
    pub(crate) fn check(&self) -> Result<(), TopologyError> {
        for (name, limit, range) in [
            ("limits.api_connections", self.api_connections, API_CONNECTIONS),
            (
                "limits.postgres_connections",
                self.postgres_connections,
                POSTGRES_CONNECTIONS,
            ),
        ] {
            if limit.is_some_and(|limit| !range.contains(&limit)) {
                return Err(TopologyError::field(
                    name,
                    format!("must be from {} to {}", range.start(), range.end()),
                ));
            }
        }
        let fields = [
            ("connections_under_load", self.connections_under_load),
            ("connections_per_second", self.connections_per_second),
        ];
        match fields.iter().find(|(_, limit)| *limit == 0) {
            Some((name, _)) => Err(TopologyError::field(format!("limits.{name}"), "must be above 0")),
            None => Ok(()),
        }
    }
}
