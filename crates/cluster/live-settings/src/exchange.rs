//! Makes the settings of all regions converge.
//!
//! Each region keeps its own document, so it can be changed while the region is cut off. The global etcd holds the
//! latest one. The whole document is one last-writer-wins register, because a merge by setting would give a document
//! that nobody approved. A document that loses stays in its region's history.

use crate::store::parse_document;
use crate::{ConfigurationError, Document, FollowOptions, Store};
use etcd::proto::TxnRequest;
use etcd::{Client, compare_modified, key_range, put};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Every node of a region compares at this interval, so the region as a whole does so more often.
const INTERVAL: Duration = Duration::from_secs(2);
/// The timeout for one endpoint. A request crosses the link between regions up to three times.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(2);

/// How a node exchanges the settings with other regions.
#[derive(Clone, Debug)]
pub struct ExchangeOptions {
    /// The client addresses of the etcd that spans the regions.
    pub global_etcd: Vec<String>,
    /// Whether the node may write to that etcd.
    pub may_publish: bool,
    /// An edge has no node that may publish, so it always takes the other regions' document.
    pub is_edge: bool,
}

pub(crate) struct Exchange {
    options: ExchangeOptions,
    store: Store,
    global_etcd: Client,
    key: String,
}

#[derive(Debug, PartialEq, Eq)]
enum Action<'a> {
    Nothing,
    Publish(&'a Document),
    Adopt(&'a Document),
    /// The later document is from a wrong clock, and waits until its time has come.
    Wait,
}

fn plan<'a>(
    own: Option<&'a Document>,
    global: Option<&'a Document>,
    is_edge: bool,
    now_ms: u64,
) -> Action<'a> {
    let (own_stamp, global_stamp) = (own.map(Document::stamp), global.map(Document::stamp));
    let (winner, action): (_, fn(&'a Document) -> Action<'a>) = match own_stamp > global_stamp && !is_edge {
        true => (own, Action::Publish),
        false => (global, Action::Adopt),
    };
    match winner.filter(|_| own_stamp != global_stamp) {
        Some(winner) if winner.is_ahead_of(now_ms) => Action::Wait,
        Some(winner) => action(winner),
        None => Action::Nothing,
    }
}

impl Exchange {
    /// Returns `None` without regions. Must be called within the runtime that will drive it.
    pub(crate) fn new(follow: &FollowOptions) -> Result<Option<Self>, ConfigurationError> {
        let Some(options) = follow.exchange.clone() else {
            return Ok(None);
        };
        let connect = |endpoints| Client::with_tls(endpoints, ATTEMPT_TIMEOUT, &follow.tls);
        Ok(Some(Self {
            store: Store::new(Arc::new(connect(&follow.etcd_endpoints)?), &follow.ledger)?,
            global_etcd: connect(&options.global_etcd)?,
            key: format!("/shanraq/{}/regions/settings", follow.ledger),
            options,
        }))
    }

    pub(crate) async fn run(self) {
        let mut last_problem = None;
        loop {
            let problem = match self.step().await {
                Ok(true) => None,
                Ok(false) => Some("the latest change is dated more than a minute ahead".to_owned()),
                Err(error @ ConfigurationError::InvalidDocument { .. }) => Some(error.to_string()),
                // Other components report an unreachable etcd. After a conflict, another node has done the step.
                Err(_) => last_problem.clone(),
            };
            if let Some(problem) = problem.as_ref().filter(|_| problem != last_problem) {
                tracing::error!(
                    code = "CFG-0101",
                    problem,
                    "the regions' settings cannot converge"
                );
            }
            last_problem = problem;
            tokio::time::sleep(INTERVAL).await;
        }
    }

    /// Returns false if a document has to wait.
    async fn step(&self) -> Result<bool, ConfigurationError> {
        let active = self.store.current().await?;
        let own = active.as_ref().map(|it| it.document.clone()).transpose()?;
        let range = key_range(&self.key);
        let rows = self
            .global_etcd
            .range("read the regions' settings", &range)
            .await?
            .kvs;
        let global = rows.first().map(parse_document).transpose()?;
        let now_ms = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default()
            .as_millis() as u64;
        match plan(own.as_ref(), global.as_ref(), self.options.is_edge, now_ms) {
            Action::Publish(document) if self.options.may_publish => {
                let revision = rows.first().map_or(0, |row| row.mod_revision);
                let request = TxnRequest {
                    compare: vec![compare_modified(&self.key, revision)],
                    success: vec![put(&self.key, document.encode(), None)],
                };
                self.global_etcd.txn("publish the settings", request).await?;
            }
            Action::Adopt(document) => {
                // Version numbers are per region.
                let renumbered = |version| Document {
                    version,
                    restored_version: None,
                    ..document.clone()
                };
                self.store.activate(active.as_ref(), renumbered).await?;
            }
            Action::Wait => return Ok(false),
            Action::Nothing | Action::Publish(_) => {}
        }
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{AttemptId, Change, Settings, Version};
    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};

    fn document(timestamp_ms: u64, id: u64) -> Document {
        Document {
            version: Version(1),
            id: AttemptId(id),
            change: Change {
                author: "operator".to_owned(),
                timestamp_ms,
                reason: "test".to_owned(),
            },
            restored_version: None,
            settings: Settings::default(),
        }
    }

    #[test]
    fn regions_converge_on_one_document_whatever_the_order_of_changes_and_exchanges() {
        const EDGE: usize = 2;
        for seed in 0..500 {
            let mut random = StdRng::seed_from_u64(seed);
            let (mut regions, mut global): ([Option<Document>; 3], Option<Document>) = Default::default();
            let mut steps: Vec<(usize, bool)> = (0..20)
                .map(|_| (random.random_range(0..3), random.random()))
                .collect();
            steps.extend([0, 1, 0, EDGE].map(|region| (region, false)));
            let mut latest = None;
            for (region, is_change) in steps {
                if is_change {
                    let replaced_ms = regions[region].as_ref().map_or(0, |it| it.change.timestamp_ms);
                    let changed = document(random.random_range(0..10).max(replaced_ms + 1), random.random());
                    latest = latest.max((region != EDGE).then(|| changed.stamp()));
                    regions[region] = Some(changed);
                    continue;
                }
                match plan(regions[region].as_ref(), global.as_ref(), region == EDGE, 0) {
                    Action::Publish(document) => global = Some(document.clone()),
                    Action::Adopt(document) => regions[region] = Some(document.clone()),
                    Action::Nothing | Action::Wait => {}
                }
            }
            let stamps = regions.map(|it| it.as_ref().map(Document::stamp));
            assert!(latest.is_none() || stamps == [latest; 3], "seed {seed}");
        }
    }

    #[test]
    fn a_change_from_a_clock_that_is_ahead_waits_until_its_time() {
        let (old, ahead) = (document(1, 1), document(100_000, 2));
        assert_eq!(plan(Some(&ahead), Some(&old), false, 2), Action::Wait);
        assert_eq!(plan(Some(&old), Some(&ahead), false, 2), Action::Wait);
        assert_eq!(
            plan(Some(&ahead), Some(&old), false, 40_000),
            Action::Publish(&ahead)
        );
    }
}
