//! The newest block that this node knows of each shard's writer. A successor must hold it, so peers follow one history.
//!
//! Marks travel with the reports to shard 0, and with calls. They count only within one restore of the ledger.

use crate::LocalShard;
use crate::network::{REPORT_PATH, ShardNetwork, WRITE_PATH};
use anyhow::Context as _;
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use axum::response::{IntoResponse as _, Response};
use node::ShardId;
use runtime::tasks::{AsyncTasks, Schedule};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use storage::{FileSystem, Storage as _};

/// The mark of a caller that is an admitted writer.
const CALLER_MARK: &str = "shanraq-mark";
/// The process that the caller knows as the shard's writer. No other may take its writes.
const EXPECTED_PROCESS: &str = "shanraq-expected-process";
/// In a response: the caller has a successor.
pub(crate) const SUPERSEDED: &str = "shanraq-superseded";
const STORE_INTERVAL: Duration = Duration::from_secs(1);

/// A writer and one of its final blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mark {
    shard: u32,
    /// The lower half of the restore's id.
    restore: u64,
    process: u64,
    /// Increases from each admitted writer to the next.
    start_height: u64,
    height: u64,
    hash: [u8; 32],
}

/// By shard.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Marks(BTreeMap<u32, Mark>);

impl Marks {
    pub(crate) fn read(path: &Path) -> Self {
        serde_json::from_slice(&std::fs::read(path).unwrap_or_default()).unwrap_or_default()
    }

    fn get(&self, shard: u32, restore: u64) -> Option<Mark> {
        self.0.get(&shard).copied().filter(|it| it.restore == restore)
    }

    /// The mark of the same shard, if another process has made it.
    pub(crate) fn rival_of(&self, mark: Mark) -> Option<Mark> {
        self.get(mark.shard, mark.restore)
            .filter(|it| it.process != mark.process)
    }

    /// Keeps the mark of an admitted writer, unless a later one is known.
    pub(crate) fn record(&mut self, mark: Mark) {
        let known = self.get(mark.shard, mark.restore);
        if known.is_none_or(|it| (it.start_height, it.height) <= (mark.start_height, mark.height)) {
            self.0.insert(mark.shard, mark);
        }
    }
}

impl ShardNetwork {
    /// `None` turns marks off. A region failover may lose marked blocks, and the regions' record fences instead.
    fn restore(&self) -> Option<u64> {
        self.gate
            .restore_id()
            .filter(|_| !self.gate.has_regions())
            .map(|id| id as u64)
    }

    pub(crate) fn mark_of(&self, shard: ShardId) -> Option<Mark> {
        self.marks().get(shard.0, self.restore()?)
    }

    /// A shard that is not added yet belongs to no ledger, and learns nothing.
    pub(crate) fn learn_mark(&self, mark: Mark) {
        if self.restore() == Some(mark.restore) {
            self.marks().record(mark);
        }
    }

    pub(crate) fn add_mark_headers(&self, callee: ShardId, headers: &mut HeaderMap) {
        if let Some(theirs) = self.mark_of(callee) {
            headers.insert(EXPECTED_PROCESS, HeaderValue::from(theirs.process));
        }
        if let Some(own) = self.mark_of(self.shard).filter(|it| it.process == self.process) {
            let json = serde_json::to_string(&own).expect("numbers serialize to JSON");
            headers.insert(
                CALLER_MARK,
                HeaderValue::from_str(&json).expect("the value is ASCII"),
            );
        }
    }

    /// The response to an authenticated call, if one of the two processes is not the writer that the other knows.
    pub fn fence_call(&self, path: &str, headers: &HeaderMap) -> Option<Response> {
        if self.is_from_other_generation(headers) {
            return Some(StatusCode::MISDIRECTED_REQUEST.into_response());
        }
        let is_first = self.shard == ShardId::FIRST;
        if is_first && path == REPORT_PATH {
            return None;
        }
        let caller = headers
            .get(CALLER_MARK)
            .and_then(|it| serde_json::from_slice::<Mark>(it.as_bytes()).ok());
        let mut is_unknown = headers
            .get(EXPECTED_PROCESS)
            .is_some_and(|it| *it != self.process.to_string());
        if let Some(caller) = caller {
            let rival = self.marks().rival_of(caller);
            if rival.is_some_and(|it| it.start_height >= caller.start_height) {
                return Some((StatusCode::MISDIRECTED_REQUEST, [(SUPERSEDED, "true")]).into_response());
            }
            if is_first {
                // Shard 0 learns of a successor only from a report, which has the proof.
                is_unknown |= rival.is_some();
            } else {
                self.learn_mark(caller);
            }
        }
        (is_unknown && path == WRITE_PATH).then(|| StatusCode::MISDIRECTED_REQUEST.into_response())
    }
}

impl LocalShard {
    /// `None` unless this node is a writer in a ledger with shards.
    pub(crate) fn own_mark(&self) -> Option<Mark> {
        let network = self.shards.as_ref()?;
        self.node.placement()?;
        let heights = self.node.writer_heights().filter(|it| it.required > 0)?;
        Some(Mark {
            shard: network.shard.0,
            restore: network.restore()?,
            process: network.process,
            start_height: heights.start,
            height: heights.head.height.0,
            hash: heights.head.hash.0,
        })
    }

    /// Whether this writer's journal has the marked block. `None` if it cannot be read.
    pub(crate) async fn holds_mark(&self, network: &ShardNetwork, mark: Mark) -> Option<bool> {
        if mark.process == network.process {
            return Some(true);
        }
        self.node.has_block(ledger::Height(mark.height), mark.hash).await
    }

    pub(crate) fn start_storing_marks(&self, tasks: &mut AsyncTasks) {
        if let Some(network) = self.shards.clone()
            && let Some(path) = network.probe.config.marks_file.clone()
        {
            let stored = network.marks().clone();
            let file = MarksFile {
                network,
                path,
                stored,
            };
            tasks.spawn(Schedule::new("shard-marks", STORE_INTERVAL), file, |file| {
                Box::pin(file.store())
            });
        }
    }
}

struct MarksFile {
    network: Arc<ShardNetwork>,
    path: PathBuf,
    stored: Marks,
}

impl MarksFile {
    async fn store(&mut self) -> anyhow::Result<()> {
        let marks = self.network.marks().clone();
        if marks != self.stored {
            let bytes = serde_json::to_vec(&marks)?;
            let path = self.path.clone();
            let written = tokio::task::spawn_blocking(move || FileSystem.replace(&path, &bytes)).await?;
            written.with_context(|| format!("cannot write {}", self.path.display()))?;
            self.stored = marks;
        }
        Ok(())
    }
}
