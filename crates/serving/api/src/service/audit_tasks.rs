//! The periodic work of the audit trail. It runs beside the API, because a follower sends its records to the writer
//! over the connection that forwards requests.

use crate::error::ApiError;
use crate::service::state::ApiState;
use anyhow::{Context as _, ensure};
use audit::{Batch, Dropbox, Trail};
use axum::body::{Body, to_bytes};
use axum::extract::{Request, State};
use axum::http::{StatusCode, Version};
use controls_state::ExternalSubject;
use node::WriterLocation;
use runtime::tasks::{AsyncTasks, Schedule};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

/// Only nodes of the cluster may call a path with this prefix.
pub(crate) const COMMIT_PATH: &str = "/shanraq.members.v1.Members/CommitAuditRecords";
/// A crash loses the records that no response waits for, of at most this long, plus the time of one sync.
const SYNC_INTERVAL: Duration = Duration::from_millis(100);
const COMMIT_INTERVAL: Duration = Duration::from_secs(1);
const COLLECT_INTERVAL: Duration = Duration::from_secs(5);
const COMMIT_TIMEOUT: Duration = Duration::from_secs(10);
/// What is not committed by then stays in the spool until the next start.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);
/// A batch is closed at 1 MiB, and its last chunk may add as much again.
const BATCH_BYTES_MAX: usize = 4 << 20;

/// The writer's handler for the batches of other nodes.
pub(crate) async fn commit_batch(
    State(state): State<ApiState>,
    request: Request,
) -> Result<StatusCode, ApiError> {
    let bytes = timeout(COMMIT_TIMEOUT, to_bytes(request.into_body(), BATCH_BYTES_MAX)).await;
    let batch = bytes.ok().and_then(|bytes| Batch::decode(&bytes.ok()?));
    let batch =
        batch.ok_or_else(|| ApiError::invalid_parameter("body", "is not a batch of audit records"))?;
    state.store_batch(batch).await?;
    Ok(StatusCode::NO_CONTENT)
}

impl ApiState {
    pub(crate) fn start_audit_tasks(&self, tasks: &mut AsyncTasks) {
        self.gateway.trail().record_startup();
        // Records wait in memory and reads are refused when the backlog is full, so these tasks do not back off.
        let schedule = |name, interval| Schedule {
            backoff_max: interval,
            ..Schedule::new(name, interval)
        };
        tasks.spawn(schedule("audit-sync", SYNC_INTERVAL), self.clone(), |state| {
            Box::pin(state.sync_records())
        });
        tasks.spawn(schedule("audit-commit", COMMIT_INTERVAL), self.clone(), |state| {
            Box::pin(state.commit_records())
        });
        tasks.spawn(schedule("audit-log", COMMIT_INTERVAL), self.clone(), |state| {
            Box::pin(state.maintain_log())
        });
        tasks.spawn(
            Schedule::new("audit-offline", COLLECT_INTERVAL),
            self.clone(),
            |state| Box::pin(state.collect_offline_records()),
        );
    }

    async fn sync_records(&self) -> anyhow::Result<()> {
        if self.gateway.trail().has_unsynced_records() {
            ensure!(
                self.with_trail(Trail::sync_records).await == Some(true),
                "the audit spool cannot be written"
            );
        }
        Ok(())
    }

    async fn maintain_log(&self) -> anyhow::Result<()> {
        let state = self.clone();
        self.with_trail(move |trail| state.maintain(trail))
            .await
            .context("the node is stopping")?
    }

    /// Writes the closing record, and tries to commit all records.
    pub(crate) async fn finish_audit(&self) {
        self.gateway.trail().record_shutdown();
        if self.gateway.trail().has_unsynced_records() {
            self.with_trail(Trail::sync_records).await;
            if !self.config.is_read_only {
                let _ = timeout(SHUTDOWN_TIMEOUT, self.commit_records()).await;
            }
        }
    }

    async fn with_trail<T: Send + 'static>(
        &self,
        call: impl FnOnce(&Trail) -> T + Send + 'static,
    ) -> Option<T> {
        let trail = self.gateway.trail().clone();
        spawn_blocking(move || call(&trail)).await.ok()
    }

    /// Reports the settings and the data key in use. Until the state knows them, it allows any change to them.
    pub async fn report_external_values(&self) {
        let state = self.clone();
        self.with_trail(move |trail| state.observe_values_in_use(trail))
            .await;
    }

    fn observe_values_in_use(&self, trail: &Trail) {
        // Shards load a new key at different moments, and would report the old one in turn.
        if self.gateway.shard() != node::ShardId::FIRST {
            return;
        }
        let applied = self.config.settings.approval().applied.clone();
        if let Some(applied) = applied {
            trail.observe_first(ExternalSubject::LiveSettings, &applied);
        }
        if let Some(key) = trail.describe_data_key(storage::KeyState::Current) {
            trail.observe(ExternalSubject::DataKey, &key);
        }
    }

    fn maintain(&self, trail: &Trail) -> anyhow::Result<()> {
        let unreported = std::mem::take(&mut self.config.settings.approval().unreported);
        let is_writer = self.gateway.status().writable;
        let is_reported = |value: &String| is_writer && trail.observe(ExternalSubject::LiveSettings, value);
        // A follower keeps only the last value, which it must report if it becomes the writer.
        let last = unreported.last().filter(|_| !unreported.iter().all(is_reported));
        self.config
            .settings
            .approval()
            .unreported
            .splice(..0, last.cloned());
        if is_writer {
            self.observe_values_in_use(trail);
            if self.config.enables_audit {
                trail.enable_by_default();
            }
        }
        if let Some(is_audited) = &self.config.is_export_audited {
            is_audited.fetch_or(trail.record_parquet_export(), Ordering::Relaxed);
        }
        Ok(trail.maintain()?)
    }

    /// Commits the batches in order, until one fails, and then settles the intents that they cover.
    async fn commit_records(&self) -> anyhow::Result<()> {
        let settlement = self.with_trail(Trail::prepare_settlement).await;
        for _ in 0..self
            .with_trail(Trail::close_batch)
            .await
            .context("the node is stopping")?
        {
            let Some(batch) = self.with_trail(Trail::oldest_batch).await.flatten() else {
                return Ok(());
            };
            let sent = timeout(COMMIT_TIMEOUT, self.send_to_writer(batch.clone())).await;
            ensure!(
                sent == Ok(Some(true)),
                "the writer has not confirmed a batch of audit records"
            );
            self.with_trail(move |trail| trail.remove_batch(&batch)).await;
        }
        if let Some(height) = settlement.transpose()?.flatten() {
            self.gateway.trail().settle(height);
        }
        Ok(())
    }

    async fn collect_offline_records(&self) -> anyhow::Result<()> {
        let own = self
            .collect_from(Arc::new(self.gateway.trail().own_dropbox()))
            .await;
        let is_first_writer = self.gateway.shard() == node::ShardId::FIRST && self.gateway.status().writable;
        match self.config.audit_dropbox.clone().filter(|_| is_first_writer) {
            Some(archive) => self.collect_from(archive).await.and(own),
            None => own,
        }
    }

    /// Commits and removes a dropbox's batches. They stay while the trail is off, because a restore may have turned it off.
    async fn collect_from(&self, dropbox: Arc<dyn Dropbox>) -> anyhow::Result<()> {
        if !self.gateway.trail().is_enabled() {
            return Ok(());
        }
        let source = dropbox.clone();
        // A missing directory is empty, and other tasks report an unreachable archive.
        let mut names = spawn_blocking(move || source.names().unwrap_or_default()).await?;
        names.retain(|name| name.bytes().all(|byte| byte.is_ascii_digit() || byte == b'-'));
        names.retain(|name| !self.gateway.trail().skips_batch(name));
        names.sort();
        let mut outcome = Ok(());
        for name in names {
            let (source, key) = (dropbox.clone(), name.clone());
            let bytes = match spawn_blocking(move || source.get(&key)).await? {
                Ok(bytes) => bytes,
                Err(error) => {
                    outcome = Err(anyhow::anyhow!("cannot read {name} in {dropbox:?}: {error}"));
                    continue;
                }
            };
            let Some(batch) = self.gateway.trail().open_offline_batch(&bytes) else {
                tracing::warn!(
                    name,
                    ?dropbox,
                    "skipping a file that is not one of this ledger's offline audit records"
                );
                self.gateway.trail().skip_batch(name);
                continue;
            };
            let sent = timeout(COMMIT_TIMEOUT, self.send_to_writer(batch)).await;
            ensure!(
                sent == Ok(Some(true)),
                "the writer has not confirmed a batch of offline audit records"
            );
            let source = dropbox.clone();
            self.with_trail(move |trail| trail.remove_collected(&*source, name))
                .await;
        }
        outcome
    }

    /// Commits a batch on the writer. It counts as stored only when an automatic region failover cannot lose it.
    async fn store_batch(&self, batch: Batch) -> Result<(), ApiError> {
        self.with_trail(move |trail| trail.commit_batch(&batch))
            .await
            .ok_or(ApiError::Internal)??;
        self.gateway
            .survives_automatic_failover()
            .await
            .then_some(())
            .ok_or(ApiError::OutcomeUnknown)
    }

    /// Returns `Some(true)` once the batch is committed.
    async fn send_to_writer(&self, batch: Batch) -> Option<bool> {
        let Some((cluster, WriterLocation::Remote(writer))) =
            self.cluster.as_ref().map(|it| (it, it.members.writer()))
        else {
            return Some(self.store_batch(batch).await.is_ok());
        };
        let request =
            Request::post(format!("http://{}{COMMIT_PATH}", writer.peer_address())).version(Version::HTTP_2);
        let mut request = request.body(Body::from(batch.encode())).ok()?;
        self.gateway.add_member_proof(request.headers_mut());
        Some(cluster.forwarder.request(request).await.ok()?.status() == StatusCode::NO_CONTENT)
    }
}
