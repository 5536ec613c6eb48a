//! Asks other processes whether a standalone shard has a second writer. In a cluster, the journal fences writers.
//!
//! Silence never stops a running writer, and never admits a successor.

use crate::directory::RUNNING_FOR;
use crate::forwarder::build_forwarder;
use crate::health::{Health, Peer, PeerProbe};
use crate::network::ShardNetwork;
use crate::writers::WriterRefusal;
use axum::http::StatusCode;
use std::error::Error;
use std::io;
use std::time::{Duration, Instant};
use tokio::time::timeout;

/// Shorter than the timeout of a report, which may wait for a probe.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

impl PeerProbe {
    /// A test restore and production ignore each other.
    async fn probe(&self, peer: &Peer) -> Option<Health> {
        let health = timeout(PROBE_TIMEOUT, self.ask_peer(peer)).await.ok()??;
        (health.is_test_restore == self.config.is_test_restore).then_some(health)
    }

    /// Whether the shard still has a writer at the address that last served this data directory, which is then a clone.
    /// Call it before this process listens.
    pub async fn is_original_running(&self, shard: u32) -> bool {
        let original = self.remembered_peers().into_iter().find(|it| it.shard == shard);
        match original {
            Some(original) => self.probe(&original).await.is_some(),
            None => false,
        }
    }

    /// Whether the peer's port is closed, or belongs to another shard or to a refused process.
    pub(crate) async fn has_stopped(&self, peer: &Peer) -> bool {
        let Some(request) = self.health_request(peer) else {
            return false;
        };
        let forwarder = build_forwarder(self.tls.clone());
        let Ok(result) = timeout(PROBE_TIMEOUT, forwarder.request(request)).await else {
            return false;
        };
        match result {
            Ok(response) => [StatusCode::MISDIRECTED_REQUEST, StatusCode::SERVICE_UNAVAILABLE]
                .contains(&response.status()),
            Err(error) => is_connection_refused(&error),
        }
    }
}

impl ShardNetwork {
    /// Refuses this writer of shard 0 if one of its shards now reports to another process.
    pub(crate) async fn stop_if_replaced(&self) {
        if self.refusal().is_some() {
            return;
        }
        let mut checks = Vec::new();
        for peer in self.probe.remembered_peers() {
            checks.push(self.reports_elsewhere(peer));
        }
        if futures::future::join_all(checks).await.contains(&true) {
            self.refuse(WriterRefusal::Replaced);
        }
    }

    async fn reports_elsewhere(&self, peer: Peer) -> bool {
        let asked_at = Instant::now();
        if peer.shard == 0 || self.has_reported(peer.shard, asked_at) {
            return false;
        }
        let health = self.probe.probe(&peer).await;
        // If this process had admitted a report of this age, its directory would show that.
        let age_max = RUNNING_FOR.min(asked_at.duration_since(self.started_at));
        health
            .and_then(|it| it.admitted_report_age)
            .is_some_and(|age| age < age_max)
            && !self.has_reported(peer.shard, asked_at)
    }

    /// Whether the shard has reported shortly before a time, or after it.
    fn has_reported(&self, shard: u32, at: Instant) -> bool {
        let running = self.directory().running(at);
        running.iter().any(|it| it.shard == shard)
    }
}

fn is_connection_refused(error: &(dyn Error + 'static)) -> bool {
    error.downcast_ref::<io::Error>().map(io::Error::kind) == Some(io::ErrorKind::ConnectionRefused)
        || error.source().is_some_and(is_connection_refused)
}
