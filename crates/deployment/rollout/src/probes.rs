//! The questions that a cluster's status asks of its services, whether they run on this machine or on others.

use crate::http::{Endpoint, HttpResponse, get};
use serde::Serialize;
use serde_json::Value;
use std::time::Duration;

/// A service that does not respond within this time counts as down. It allows a TLS handshake with a saturated node.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

/// A PostgreSQL server, as its Patroni sees it.
#[derive(Clone, Debug, Serialize)]
pub struct PostgresStatus {
    /// `primary` or `replica`, as Patroni calls it.
    pub role: String,
    /// `running`, `starting`, `stopped` …
    pub state: String,
    /// Whether the server is streaming WAL from the primary.
    pub streaming: bool,
    /// Whether the server counts toward the commit quorum.
    pub synchronous: bool,
    pub timeline: Option<u64>,
    /// The end of the server's WAL, in bytes.
    pub position_bytes: Option<u64>,
    /// Bytes of the primary's WAL that the server has not received.
    pub lag_bytes: Option<u64>,
    /// Whether Patroni is paused (in maintenance mode).
    pub paused: bool,
}

/// A ledger node's self-reported status.
#[derive(Clone, Debug, Serialize)]
pub struct NodeStatus {
    /// `writer` or `follower`.
    pub role: String,
    /// The node that it considers the writer.
    pub writer: Option<topology::HostName>,
    /// The epoch of the node's last block.
    pub epoch: u64,
    /// The height of the node's last block.
    pub height: u64,
    /// The height of the last block in the node's history index.
    pub indexed: u64,
    /// The number of blocks by which the node lags the writer.
    pub lag_blocks: Option<u64>,
    /// Whether the node can serve a request now, itself or through the writer.
    pub serves: bool,
    /// Why the node is not the writer; empty if it is.
    pub reason: String,
}

/// A SQL projection's self-reported status.
#[derive(Clone, Debug, Serialize)]
pub struct ProjectionStatus {
    /// Whether this process updates the tables. The others are on standby and report no height.
    pub active: bool,
    /// The last block that is in the tables.
    pub height: Option<u64>,
    /// The number of blocks by which the tables lag the writer.
    pub lag_blocks: Option<u64>,
    /// Seconds since the tables last contained every final block.
    pub lag_seconds: Option<f64>,
}

impl PostgresStatus {
    #[must_use]
    pub fn is_running_primary(&self) -> bool {
        self.role == "primary" && self.state == "running"
    }
}

impl HttpResponse {
    /// Whether Patroni's response to `/primary` or `/leader` describes a server that has taken that role. The status
    /// alone shows only who holds the leader key, which a server acquires before the fence admits it.
    #[must_use]
    pub fn is_promoted_leader(&self) -> bool {
        let body: Value = serde_json::from_slice(&self.body).unwrap_or_default();
        self.status == 200
            && matches!(
                body["role"].as_str(),
                Some("primary" | "master" | "standby_leader")
            )
    }
}

impl Endpoint {
    fn probe(&self, path: &str) -> Option<HttpResponse> {
        get(self, path, REQUEST_TIMEOUT).ok()
    }

    pub fn responds_ok(&self, path: &str) -> bool {
        self.probe(path).is_some_and(|response| response.status == 200)
    }

    pub(crate) fn probe_json(&self, path: &str) -> Option<Value> {
        self.probe(path)?.json(self).ok()
    }

    /// Whether an etcd member can reach a majority.
    pub fn has_quorum(&self) -> bool {
        self.responds_ok("/health")
    }

    /// Whether a node is the writer.
    pub(crate) fn is_writer(&self) -> bool {
        self.responds_ok("/readyz?role=writer")
    }

    /// The failure that a node's deep health check reports: disk, clock, hash chain, keys or lag.
    pub(crate) fn deep_health_failure(&self) -> Option<String> {
        let response = self.probe("/healthz/deep").filter(|it| it.status == 503)?;
        let body = response.json(self).ok()?;
        Some(body["detail"].as_str().unwrap_or("no details given").to_owned())
    }

    pub fn postgres_status(&self) -> Option<PostgresStatus> {
        let status = self.probe_json("/patroni")?;
        let text = |name: &str| status[name].as_str().unwrap_or_default().to_owned();
        let position = |name: &str| status["xlog"][name].as_u64();
        Some(PostgresStatus {
            role: text("role"),
            state: text("state"),
            streaming: status["replication_state"] == "streaming",
            synchronous: status["quorum_standby"] == true || status["sync_standby"] == true,
            timeline: status["timeline"].as_u64(),
            position_bytes: position("location").or_else(|| position("received_location")),
            lag_bytes: None,
            paused: status["pause"] == true,
        })
    }

    pub fn node_status(&self) -> Option<NodeStatus> {
        let status = self.probe_json("/status")?;
        // As everywhere in the API, 64-bit numbers are encoded as strings.
        let number = |name: &str| status[name].as_str()?.parse().ok();
        let text = |name: &str| status[name].as_str().map(str::to_owned);
        Some(NodeStatus {
            role: text("role")?,
            writer: text("writer").map(topology::HostName),
            epoch: number("epoch")?,
            height: number("height")?,
            indexed: number("indexed")?,
            lag_blocks: None,
            serves: self.responds_ok("/readyz"),
            reason: text("reason").unwrap_or_default(),
        })
    }

    pub fn projection_status(&self) -> Option<ProjectionStatus> {
        let text = String::from_utf8(self.probe("/metrics")?.body).ok()?;
        let metric = |name: &str| {
            let name = format!("shanraq_projection_{name} ");
            text.lines()
                .find_map(|line| line.strip_prefix(&name))?
                .parse::<f64>()
                .ok()
        };
        let active = metric("active")? == 1.0;
        let height = metric("height")?;
        Some(ProjectionStatus {
            active,
            height: active.then_some(height as u64),
            lag_blocks: None,
            lag_seconds: metric("lag_seconds").filter(|lag| active && lag.is_finite()),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leader_key_holder_leads_only_after_promotion() {
        let leads = |status, role: &str| {
            let body = format!(r#"{{"state": "running", "role": "{role}"}}"#).into_bytes();
            HttpResponse { status, body }.is_promoted_leader()
        };
        assert!(leads(200, "primary") && leads(200, "standby_leader"));
        assert!(!leads(200, "replica"), "the promotion is still in progress");
        assert!(!leads(503, "primary"), "the server has lost the leader key");
    }
}
