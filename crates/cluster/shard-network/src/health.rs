//! Asks the writers of other shards for their clocks, and whether they take writes.
//!
//! A remote clock is read between two readings of the local one, so a slow response never looks like skew.

use crate::LocalShard;
use crate::config::FencingConfig;
use crate::forwarder::build_forwarder;
use crate::network::{EXPECTED_SHARD, HEALTH_PATH, NOT_ADDED, RESTORE, ShardNetwork};
use axum::body::{Body, Bytes, to_bytes};
use axum::extract::Request;
use axum::http::{StatusCode, Version};
use metrics::Exposition;
use node::{AHEAD_MAX, ShardId, SystemClock};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;
use storage::{FileSystem, KeyRing, Storage as _};
use tokio::time::{sleep, timeout};

const HEALTH_BYTES_MAX: usize = 1 << 20;
const TIMEOUT: Duration = Duration::from_secs(2);
/// A problem is reported if it is still there after this long. A new writer normally catches up sooner.
const CONFIRMATION_DELAY: Duration = Duration::from_millis(500);

/// See [`node::WriterHealth`].
#[derive(Serialize, Deserialize)]
pub struct Health {
    time_ns: u64,
    wall_clock_ns: u64,
    last_entry_ns: u64,
    unwritable_reason: Option<String>,
    #[serde(default)]
    pub(crate) is_test_restore: bool,
    /// How long ago it sent the last report that a writer of shard 0 has admitted.
    pub(crate) admitted_report_age: Option<Duration>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Peer {
    pub(crate) shard: u32,
    pub(crate) address: String,
}

/// Describes a time that lies further outside of an interval than clocks may differ.
fn skew(time_ns: u64, earliest_ns: u64, latest_ns: u64) -> Option<String> {
    let (distance_ns, direction) = match time_ns.checked_sub(latest_ns) {
        Some(lead_ns) => (lead_ns, "ahead of"),
        None => (earliest_ns.saturating_sub(time_ns), "behind"),
    };
    let distance = Duration::from_nanos(distance_ns);
    (distance > AHEAD_MAX).then(|| format!("{:.1} s {direction}", distance.as_secs_f64()))
}

fn read_peers(path: &Path) -> BTreeSet<Peer> {
    serde_json::from_slice(&std::fs::read(path).unwrap_or_default()).unwrap_or_default()
}

/// Asks other processes about themselves, each time over a new connection. It needs no running node.
pub struct PeerProbe {
    pub config: FencingConfig,
    pub tls: connect::Tls,
    pub keys: KeyRing,
}

impl PeerProbe {
    pub(crate) fn remembered_peers(&self) -> BTreeSet<Peer> {
        self.config
            .peers_file
            .as_deref()
            .map(read_peers)
            .unwrap_or_default()
    }

    /// Compares this machine's clock with those of the other shards. Call it before the journal is opened for writing.
    ///
    /// # Errors
    /// Some shards answer, and the clock agrees with none of them.
    pub async fn check_clock(&self, first_shard: &[String]) -> anyhow::Result<()> {
        let mut peers = self.remembered_peers();
        peers.extend(first_shard.iter().map(|address| Peer {
            shard: 0,
            address: address.clone(),
        }));
        let before_ns = SystemClock::wall_clock_now().0;
        let calls = peers.iter().map(|peer| async move {
            let health = timeout(TIMEOUT, self.ask_peer(peer)).await.ok()??;
            Some((peer, health, SystemClock::wall_clock_now().0))
        });
        let mut differences = Vec::new();
        for (peer, health, after_ns) in futures::future::join_all(calls).await.into_iter().flatten() {
            // A writer's time follows a step of its wall clock slowly, and either of the two may be the right one.
            let skews = [health.time_ns, health.wall_clock_ns].map(|it| skew(it, before_ns, after_ns));
            let [Some(difference), Some(_)] = skews else {
                return Ok(());
            };
            differences.push(format!(
                "the clock of shard {} at {} is {difference} this machine's",
                peer.shard, peer.address
            ));
        }
        anyhow::ensure!(
            differences.is_empty(),
            "NOD-0035: {}; correct the wrong clock, and start the node again",
            differences.join("; ")
        );
        Ok(())
    }

    /// A request that a process of any restore answers.
    pub(crate) fn health_request(&self, peer: &Peer) -> Option<Request> {
        Request::post(format!("http://{}{HEALTH_PATH}", peer.address))
            .version(Version::HTTP_2)
            .header(
                connect::MEMBER_HEADER,
                storage::member_proofs(&self.keys).swap_remove(0),
            )
            .header(EXPECTED_SHARD, peer.shard)
            .header(RESTORE, NOT_ADDED)
            .body(Body::empty())
            .ok()
    }

    pub(crate) async fn ask_peer(&self, peer: &Peer) -> Option<Health> {
        let request = self.health_request(peer)?;
        let forwarder = build_forwarder(self.tls.clone());
        let response = forwarder.request(request).await.ok()?;
        let response = Some(response).filter(|it| it.status() == StatusCode::OK)?;
        let body = to_bytes(Body::new(response.into_body()), HEALTH_BYTES_MAX)
            .await
            .ok()?;
        serde_json::from_slice(&body).ok()
    }
}

impl LocalShard {
    /// `None` unless this node is the writer.
    pub async fn health(&self) -> Option<Health> {
        let health = self.node.writer_health().await?;
        let admitted_report_at = self.shards.as_ref().and_then(|it| *it.admitted_report_at());
        Some(Health {
            time_ns: health.time.0,
            wall_clock_ns: SystemClock::wall_clock_now().0,
            last_entry_ns: health.last_entry.0,
            unwritable_reason: health.unwritable_reason,
            is_test_restore: self
                .shards
                .as_ref()
                .is_some_and(|it| it.probe.config.is_test_restore),
            admitted_report_age: admitted_report_at.map(|at| at.elapsed()),
        })
    }

    /// What keeps a shard's writer from working with this one. Empty without shards, or if it does not answer.
    pub async fn shard_problems(&self, shard: ShardId) -> Vec<String> {
        let confirmed = async {
            self.node.placement()?;
            self.find_shard_problems(shard)
                .await
                .filter(|it| !it.is_empty())?;
            sleep(CONFIRMATION_DELAY).await;
            self.find_shard_problems(shard).await
        };
        timeout(TIMEOUT, confirmed)
            .await
            .ok()
            .flatten()
            .unwrap_or_default()
    }

    async fn find_shard_problems(&self, shard: ShardId) -> Option<Vec<String>> {
        let (network, own) = (self.shards.as_ref()?, self.node.shard());
        let mut health = self.health().await?;
        let mut problems = Vec::new();
        if shard != own {
            let before_ns = health.time_ns;
            let request = network.request(shard, HEALTH_PATH, &Bytes::new());
            let (response, _) = network.send(shard, request).await.ok()?;
            let body = network.read_body(response).await.ok()?;
            health = serde_json::from_slice(&body).ok()?;
            let after_ns = self.health().await?.time_ns;
            if let Some(difference) = skew(health.time_ns, before_ns, after_ns) {
                problems.push(format!(
                    "its clock is {difference} that of shard {own} (NOD-0035)"
                ));
            }
        }
        if let Some(difference) = skew(health.last_entry_ns, 0, health.time_ns) {
            problems.push(format!("its journal is {difference} its clock (NOD-0035)"));
        }
        problems.extend(health.unwritable_reason);
        Some(problems)
    }

    /// Stores the addresses of all shards for the checks at the next start.
    pub(crate) async fn remember_shard_peers(&self, network: &ShardNetwork, own_address: &str) {
        let Some(path) = network.probe.config.peers_file.clone() else {
            return;
        };
        let mut peers: BTreeSet<Peer> = (0..self.node.shard_count())
            .filter(|shard| *shard != self.node.shard().0)
            .filter_map(|shard| network.directory().candidates(shard).into_iter().next())
            .map(|node| Peer {
                shard: node.shard,
                address: node.address,
            })
            .collect();
        if peers.is_empty() {
            return;
        }
        peers.insert(Peer {
            shard: self.node.shard().0,
            address: own_address.to_owned(),
        });
        let store = move || {
            let bytes = serde_json::to_vec(&peers).unwrap_or_default();
            if read_peers(&path) != peers
                && let Err(error) = FileSystem.replace(&path, &bytes)
            {
                tracing::debug!(%error, "failed to store the addresses of the other shards");
            }
        };
        drop(tokio::task::spawn_blocking(store).await);
    }

    /// Tells `shanraq node keys` which key file the other shards of a standalone node have loaded.
    pub fn write_shard_key_metrics(&self, exposition: &mut Exposition) {
        let network = self.shards.as_ref().filter(|_| self.members.is_none());
        let Some(nodes) = network.and_then(|it| it.running_nodes()) else {
            return;
        };
        let mut shards: BTreeSet<u32> = (0..self.node.shard_count()).collect();
        shards.extend(nodes.iter().map(|it| it.shard));
        shards.remove(&self.node.shard().0);
        let mut family = exposition.gauge(
            "shanraq_shard_key_file_info",
            "The key file that another shard has loaded. The revision is empty if it does not report.",
        );
        for shard in shards {
            let node = nodes.iter().rfind(|it| it.shard == shard);
            let revision = node.map_or("", |it| it.key_revision.as_str());
            family.labelled(&[("peer", shard.to_string().as_str()), ("revision", revision)], 1);
        }
    }
}
