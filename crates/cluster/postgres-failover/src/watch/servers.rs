//! Lists the PostgreSQL servers with their roles and lag, for people to read. No decision depends on it.

use super::probe::url_authority;
use crate::ServerName;
use crate::keys::{KeySnapshot, PatroniPaths};
use etcd::{Client, EtcdError, prefix_range};
use serde::Deserialize;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::net::TcpStream;

const CONNECT_TIMEOUT: Duration = Duration::from_millis(700);

/// The state of one PostgreSQL server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerStatus {
    pub name: ServerName,
    /// Whether the server holds Patroni's leader key.
    pub is_primary: bool,
    /// Whether Patroni reports the server as running and its port accepts connections.
    pub is_running: bool,
    /// How far a standby is behind the primary. Each server publishes its position about once a second.
    pub lag_bytes: Option<u64>,
}

/// The value of Patroni's `/members/<name>` key.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Published {
    conn_url: String,
    state: String,
    xlog_location: Option<u64>,
}

/// Returns the `expected` servers and any others that Patroni knows in `scope`, ordered by name.
///
/// # Errors
/// Fails if etcd cannot be read.
pub async fn list_servers(
    etcd: &Client,
    scope: &str,
    expected: &[String],
) -> Result<Vec<ServerStatus>, EtcdError> {
    let paths = PatroniPaths::new(scope);
    let range = prefix_range(&paths.prefix);
    let keys = KeySnapshot::from_response(etcd.range("read Patroni's keys", &range).await?);
    let mut members: BTreeMap<ServerName, Published> = BTreeMap::new();
    for (name, row) in keys.entries_under(&format!("{}members/", paths.prefix)) {
        members.insert(name, serde_json::from_slice(&row.value).unwrap_or_default());
    }
    for name in expected {
        members.entry(name.as_str().into()).or_default();
    }
    let leader = keys.leader(&paths);
    let primary_position = leader.as_ref().and_then(|name| members.get(name)?.xlog_location);
    // The key of a lost host outlives it until its lease expires, so each port is tried too.
    let probes: Vec<_> = members
        .values()
        .map(|member| tokio::spawn(accepts_connections(member.conn_url.clone())))
        .collect();
    let mut servers = Vec::new();
    for ((name, member), probe) in members.into_iter().zip(probes) {
        let is_primary = leader.as_ref() == Some(&name);
        let is_running = probe.await.unwrap_or(false) && member.state == "running";
        let positions = primary_position.zip(member.xlog_location);
        servers.push(ServerStatus {
            name,
            is_primary,
            is_running,
            lag_bytes: positions
                .filter(|_| is_running && !is_primary)
                .map(|(primary, own)| primary.saturating_sub(own)),
        });
    }
    Ok(servers)
}

async fn accepts_connections(url: String) -> bool {
    let Some(address) = url_authority(&url) else {
        return false;
    };
    let connected = tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(address.to_string())).await;
    matches!(connected, Ok(Ok(_)))
}
