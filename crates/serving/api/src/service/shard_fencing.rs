//! Asks other processes whether a standalone shard has a second writer. In a cluster, the journal fences writers.
//!
//! Silence never stops a running writer, and never admits a successor.

use crate::service::cluster::build_forwarder;
use crate::service::config::ApiConfig;
use crate::service::shard_directory::RUNNING_FOR;
use crate::service::shard_health::{Health, Peer, ask_peer, health_request, remembered_peers};
use crate::service::shard_network::ShardNetwork;
use crate::service::shard_writers::WriterRefusal;
use axum::http::StatusCode;
use std::error::Error;
use std::io;
use std::time::{Duration, Instant};
use storage::KeyRing;
use tokio::time::timeout;

/// Shorter than the timeout of a report, which may wait for a probe.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// A test restore and production ignore each other.
async fn probe(config: &ApiConfig, keys: &KeyRing, peer: &Peer) -> Option<Health> {
    let health = timeout(PROBE_TIMEOUT, ask_peer(config, keys, peer))
        .await
        .ok()??;
    (health.is_test_restore == config.is_test_restore).then_some(health)
}

/// Whether the shard still has a writer at the address that last served this data directory, which is then a clone.
/// Call it before this process listens.
pub async fn is_original_running(config: &ApiConfig, keys: &KeyRing, shard: u32) -> bool {
    let original = remembered_peers(config).into_iter().find(|it| it.shard == shard);
    match original {
        Some(original) => probe(config, keys, &original).await.is_some(),
        None => false,
    }
}

/// Whether the peer's port is closed, or belongs to another shard or to a refused process.
pub(super) async fn has_stopped(config: &ApiConfig, keys: &KeyRing, peer: &Peer) -> bool {
    let Some(request) = health_request(keys, peer) else {
        return false;
    };
    let forwarder = build_forwarder(config.tls.outbound.clone());
    let Ok(result) = timeout(PROBE_TIMEOUT, forwarder.request(request)).await else {
        return false;
    };
    match result {
        Ok(response) => {
            [StatusCode::MISDIRECTED_REQUEST, StatusCode::SERVICE_UNAVAILABLE].contains(&response.status())
        }
        Err(error) => is_connection_refused(&error),
    }
}

fn is_connection_refused(error: &(dyn Error + 'static)) -> bool {
    error.downcast_ref::<io::Error>().map(io::Error::kind) == Some(io::ErrorKind::ConnectionRefused)
        || error.source().is_some_and(is_connection_refused)
}

/// Refuses this writer of shard 0 if one of its shards now reports to another process.
pub(super) async fn stop_if_replaced(config: &ApiConfig, network: &ShardNetwork) {
    if network.refusal().is_some() {
        return;
    }
    let mut checks = Vec::new();
    for peer in remembered_peers(config) {
        checks.push(reports_elsewhere(config, network, peer));
    }
    if futures::future::join_all(checks).await.contains(&true) {
        network.refuse(WriterRefusal::Replaced);
    }
}

async fn reports_elsewhere(config: &ApiConfig, network: &ShardNetwork, peer: Peer) -> bool {
    let asked_at = Instant::now();
    if peer.shard == 0 || has_reported(network, peer.shard, asked_at) {
        return false;
    }
    let health = probe(config, &network.keys, &peer).await;
    // If this process had admitted a report of this age, its directory would show that.
    let age_max = RUNNING_FOR.min(asked_at.duration_since(network.started_at));
    health
        .and_then(|it| it.admitted_report_age)
        .is_some_and(|age| age < age_max)
        && !has_reported(network, peer.shard, asked_at)
}

/// Whether the shard has reported shortly before a time, or after it.
fn has_reported(network: &ShardNetwork, shard: u32, at: Instant) -> bool {
    let running = network.directory().running(at);
    running.iter().any(|it| it.shard == shard)
}
