//! Admits a shard's writer: every node reports itself to the writer of shard 0, which answers with its verdict.

use crate::LocalShard;
use crate::config::ShardsConfig;
use crate::directory::ShardNode;
use crate::health::Peer;
use crate::marks::Mark;
use crate::network::{REPORT_PATH, ShardNetwork};
use crate::writers::{Claim, Verdict, WriterRefusal};
use axum::body::Bytes;
use axum::http::HeaderMap;
use node::{ShardId, WriterLocation};
use runtime::tasks::{AsyncTasks, Schedule};
use serde::{Deserialize, Serialize};
use std::time::{Duration, Instant};

const REPORT_INTERVAL: Duration = Duration::from_millis(500);

const REPORT_TIMEOUT: Duration = Duration::from_secs(3);

/// Earlier releases send and read only the fields of `node`.
#[derive(Serialize, Deserialize)]
pub struct Report {
    #[serde(flatten)]
    node: ShardNode,
    /// From the writer of an added shard to shard 0.
    claim: Option<Claim>,
    /// A refusal that lasts as long as the process.
    refusal: Option<WriterRefusal>,
    /// A mark of the sender's shard that it has found in its journal.
    proven: Option<Mark>,
    /// The newest mark of shard 0 that the sender knows.
    first_mark: Option<Mark>,
}

#[derive(Serialize, Deserialize)]
#[serde(untagged)]
pub enum ReportReply {
    Running(Vec<ShardNode>),
    Refused(WriterRefusal),
    /// The sender must find this block in its journal, and report again.
    Prove(Mark),
}

impl LocalShard {
    /// The address of the writer that the sender would succeed, if that one has stopped.
    async fn stopped_predecessor(&self, network: &ShardNetwork, report: &Report) -> Option<String> {
        let claim = report.claim.filter(|_| report.refusal.is_none())?;
        // The proof comes first, and two probes would outlast the report.
        let rival = report.node.mark.and_then(|it| network.marks().rival_of(it));
        if rival.is_some() && rival != report.proven {
            return None;
        }
        let address = network.writers().predecessor(&report.node, claim)?;
        let peer = Peer {
            shard: report.node.shard,
            address,
        };
        let is_gone = network.probe.has_stopped(&peer).await;
        is_gone.then_some(peer.address)
    }

    /// Returns `None` if the sender must ask again.
    pub async fn answer_report(
        &self,
        network: &ShardNetwork,
        report: Report,
        headers: &HeaderMap,
    ) -> Option<ReportReply> {
        let stopped = self.stopped_predecessor(network, &report).await;
        let is_foreign = network.is_from_other_restore(headers);
        let is_rehearsal = network.probe.config.writer_refusal == Some(WriterRefusal::LoneRehearsal);
        // A copy must neither admit nor stop a shard of the original.
        if (is_rehearsal && is_foreign) || (!is_rehearsal && network.refusal().is_some()) {
            return None;
        }
        let is_outdated = match report.first_mark.filter(|_| !is_foreign) {
            Some(mark) => !self.holds_mark(network, mark).await?,
            None => false,
        };
        let Report {
            node,
            claim,
            refusal,
            proven,
            ..
        } = report;
        // The lock keeps two successors from being admitted with the same proof.
        let mut marks = network.marks();
        let candidate = node
            .mark
            .filter(|_| claim.is_some() && refusal.is_none() && !is_foreign);
        if let Some(rival) = candidate.and_then(|it| marks.rival_of(it))
            && proven != Some(rival)
        {
            return Some(ReportReply::Prove(rival));
        }
        if is_outdated && refusal.is_none() {
            // Only a writer that has just passed the proof may stop this one.
            if candidate.is_some() {
                network.refuse(WriterRefusal::Superseded);
            }
            return None;
        }
        let now = Instant::now();
        let verdict = match (refusal, claim) {
            (Some(refusal), _) => Verdict::Refused(refusal),
            _ if is_foreign => Verdict::Refused(WriterRefusal::OtherRestore),
            (None, Some(claim)) => network.writers().judge(&node, claim, stopped.as_deref(), now),
            (None, None) => Verdict::Admitted,
        };
        match verdict {
            Verdict::Undecided => None,
            Verdict::Refused(reason) => {
                if network.writers().record_refusal(&node, reason, now) {
                    let (shard, address) = (node.shard, node.address.as_str());
                    tracing::warn!(code = "NOD-0031", shard, address, %reason, "a process is refused");
                }
                Some(ReportReply::Refused(reason))
            }
            Verdict::Admitted => {
                if network.refusal() == Some(WriterRefusal::LoneRehearsal) {
                    network.admit();
                }
                let own = self.own_report()?;
                if network.shard == ShardId::FIRST {
                    for mark in candidate.into_iter().chain(own.mark) {
                        marks.record(mark);
                    }
                }
                let mut directory = network.directory();
                directory.record(node, now);
                directory.record(own, now);
                Some(ReportReply::Running(directory.running(now)))
            }
        }
    }

    fn own_report(&self) -> Option<ShardNode> {
        let ShardsConfig::Remote { advertise, .. } = &self.shards.as_ref()?.config else {
            return None;
        };
        let members = self.members.as_ref();
        let is_writer = members.is_none_or(|it| it.writer() == WriterLocation::Local);
        Some(ShardNode {
            shard: self.node.shard().0,
            name: members.map_or(advertise.as_str(), |it| it.name()).to_owned(),
            address: advertise.clone(),
            key_revision: self.shards.as_ref()?.probe.keys.revision(),
            mark: self.own_mark().filter(|_| is_writer),
            is_writer,
        })
    }

    /// Keeps this node's directory, and its entry in the others', up to date.
    pub fn start_reports(&self, tasks: &mut AsyncTasks) {
        if let (Some(network), Some(members)) = (&self.shards, &self.members) {
            network.cluster.get_or_init(|| std::sync::Arc::downgrade(members));
        }
        // A report also shows that this node is alive, so the task does not back off.
        let schedule = Schedule {
            backoff_max: REPORT_INTERVAL,
            ..Schedule::new("shard-reports", REPORT_INTERVAL)
        };
        if self.own_report().is_some() {
            self.start_storing_marks(tasks);
            tasks.spawn(schedule, self.clone(), |state| {
                Box::pin(state.report_to_first_shard())
            });
        }
    }

    async fn report_to_first_shard(&self) -> anyhow::Result<()> {
        let (Some(network), Some(own)) = (&self.shards, self.own_report()) else {
            return Ok(());
        };
        self.remember_shard_peers(network, &own.address).await;
        if own.shard == 0 && own.is_writer {
            network.directory().record(own, Instant::now());
            let refused = network.writers().refused(Instant::now());
            network.gate.set_refused_peers(refused.len());
            network.stop_if_replaced().await;
        } else if (own.shard > 0 || self.node.placement().is_some())
            && tokio::time::timeout(REPORT_TIMEOUT, self.report(network, &own)).await != Ok(Some(()))
        {
            let _ = tokio::time::timeout(REPORT_TIMEOUT, self.report_to_added_shards(network, &own)).await;
            anyhow::bail!(
                "the writer of shard 0 does not answer; check shard.first and node.key_file if this lasts"
            );
        }
        Ok(())
    }

    /// Lets a node that has started while shard 0 is down find this one.
    async fn report_to_added_shards(&self, network: &ShardNetwork, own: &ShardNode) {
        // Only shard 0 can tell a new writer from a copy.
        if network.refusal().is_some() || network.gate.is_catching_up() {
            return;
        }
        let body = Bytes::from(serde_json::to_vec(own).unwrap_or_default());
        let shards = self
            .node
            .placement()
            .into_iter()
            .flat_map(|it| Vec::from_iter(it.shards()));
        let others = shards.filter(|it| it.0 != 0 && it.0 != own.shard);
        let reports: Vec<_> = others
            .map(|shard| network.post(shard, REPORT_PATH, body.clone(), true))
            .collect();
        futures::future::join_all(reports).await;
    }

    async fn report(&self, network: &ShardNetwork, own: &ShardNode) -> Option<()> {
        let heights = self.node.writer_heights().filter(|_| own.is_writer);
        let claim = heights.map(|it| Claim {
            process: network.process,
            start_height: it.start,
            required_height: it.required,
            is_elected: self.members.is_some(),
        });
        let sent_at = Instant::now();
        let refusal = network.refusal().filter(|it| it.is_lasting());
        let node = ShardNode {
            is_writer: own.is_writer && refusal.is_none(),
            // A promotion may have finished since `own` was read, and a claim must not lack its mark.
            mark: claim.and_then(|_| self.own_mark()),
            ..own.clone()
        };
        let mut report = Report {
            node,
            claim,
            refusal,
            proven: None,
            first_mark: network.mark_of(ShardId::FIRST),
        };
        let mut reply = self.send_report(network, &report).await?;
        if let ReportReply::Prove(mark) = reply {
            report.proven = Some(mark);
            reply = match self.holds_mark(network, mark).await? {
                true => self.send_report(network, &report).await?,
                false => ReportReply::Refused(WriterRefusal::Superseded),
            };
        }
        match reply {
            ReportReply::Running(nodes) => {
                for mark in nodes.iter().chain([&report.node]).filter_map(|it| it.mark) {
                    network.learn_mark(mark);
                }
                if claim.is_some() && refusal.is_none() {
                    network.admit();
                    *network.admitted_report_at() = Some(sent_at);
                }
                let (mut directory, now) = (network.directory(), Instant::now());
                nodes.into_iter().for_each(|node| directory.record(node, now));
            }
            ReportReply::Refused(reason) if claim.is_some() => network.refuse(reason),
            // A follower may not have applied the last blocks of a restore yet.
            ReportReply::Refused(_) => {}
            ReportReply::Prove(_) => return None,
        }
        Some(())
    }

    async fn send_report(&self, network: &ShardNetwork, report: &Report) -> Option<ReportReply> {
        let body = Bytes::from(serde_json::to_vec(report).ok()?);
        let response = match self.members.as_ref().map(|it| it.writer()) {
            Some(WriterLocation::Remote(writer)) if report.node.shard == 0 => {
                let request = network.request(ShardId::FIRST, REPORT_PATH, &body);
                network
                    .read_body(network.send_to(writer.peer_address(), request).await.ok()?)
                    .await
            }
            _ => network.post(ShardId::FIRST, REPORT_PATH, body, true).await,
        };
        serde_json::from_slice(&response.ok()?).ok()
    }
}
