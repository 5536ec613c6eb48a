//! Sends the failures that this node has found to its shard's writer, until they have cases.

use crate::error::ApiError;
use crate::service::state::ApiState;
use anyhow::ensure;
use axum::body::{Body, to_bytes};
use axum::extract::{Request, State};
use axum::http::{StatusCode, Version};
use controls_report::Failure;
use node::WriterLocation;
use runtime::tasks::{AsyncTasks, Schedule};
use std::time::Duration;
use tokio::time::timeout;

/// Only nodes of the cluster may call a path with this prefix.
pub(crate) const REPORT_PATH: &str = "/shanraq.members.v1.Members/ReportControlFailure";
const POLL_INTERVAL: Duration = Duration::from_secs(1);
const SEND_TIMEOUT: Duration = Duration::from_secs(2);
const REPORT_BYTES_MAX: usize = 1_024;

#[derive(serde::Serialize, serde::Deserialize)]
struct FailureReport {
    failure: String,
    observed_at: u64,
    node: String,
}

/// The writer's handler for the reports of other nodes.
pub(crate) async fn receive(State(state): State<ApiState>, request: Request) -> Result<StatusCode, ApiError> {
    let bytes = timeout(SEND_TIMEOUT, to_bytes(request.into_body(), REPORT_BYTES_MAX)).await;
    let report: Option<FailureReport> = bytes
        .ok()
        .and_then(|bytes| serde_json::from_slice(&bytes.ok()?).ok());
    let invalid = || ApiError::invalid_parameter("body", "is not the report of a known failure");
    let report = report.ok_or_else(invalid)?;
    let failure = Failure::from_name(&report.failure).ok_or_else(invalid)?;
    state
        .gateway
        .journal_failure(failure, report.observed_at, &report.node)
        .await?;
    Ok(StatusCode::NO_CONTENT)
}

impl ApiState {
    pub(crate) fn start_reporting_failures(&self, tasks: &mut AsyncTasks) {
        tasks.spawn(
            Schedule::new("control-failures", POLL_INTERVAL),
            self.clone(),
            |state| Box::pin(state.report_failures()),
        );
    }

    pub(crate) async fn report_failures(&self) -> anyhow::Result<()> {
        let state = self.clone();
        let pending = tokio::task::spawn_blocking(move || state.gateway.poll_failures()).await?;
        if self.config.is_read_only {
            return Ok(());
        }
        for (failure, observed_at) in pending {
            let sent = timeout(SEND_TIMEOUT, self.send_failure(failure, observed_at)).await;
            ensure!(
                sent == Ok(Some(true)),
                "the writer has not confirmed the failure {}",
                failure.name
            );
        }
        Ok(())
    }

    /// Returns `Some(true)` once the failure is committed.
    async fn send_failure(&self, failure: Failure, observed_at: u64) -> Option<bool> {
        let name = self.gateway.trail().node_name();
        let Some((cluster, WriterLocation::Remote(writer))) =
            self.cluster.as_ref().map(|it| (it, it.members.writer()))
        else {
            return Some(
                self.gateway
                    .journal_failure(failure, observed_at, name)
                    .await
                    .is_ok(),
            );
        };
        let report = FailureReport {
            failure: failure.name.to_owned(),
            observed_at,
            node: name.to_owned(),
        };
        let request =
            Request::post(format!("http://{}{REPORT_PATH}", writer.peer_address())).version(Version::HTTP_2);
        let mut request = request.body(Body::from(serde_json::to_vec(&report).ok()?)).ok()?;
        self.gateway.add_member_proof(request.headers_mut());
        Some(cluster.forwarder.request(request).await.ok()?.status() == StatusCode::NO_CONTENT)
    }
}
