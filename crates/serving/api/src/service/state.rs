//! State shared by the REST and gRPC handlers: the gateway to the node, deadlines, idempotency keys and
//! transactions.

use crate::error::{ApiError, ErrorLocation};
use crate::operations::OperationTable;
use crate::service::activity::ActivityRing;
use crate::service::call::Call;
use crate::service::cluster::Cluster;
use crate::service::completion::{CompletedRequest, RequestObserver, ResponseTrace};
use crate::service::config::ApiConfig;
use crate::service::control_checks::ControlChecks;
use crate::service::idempotency::idempotency_key;
use crate::service::metrics::Metrics;
use crate::service::webhooks::Deliveries;
use crate::service::workers::Workers;
use crate::service::write_admission::WriteAdmission;
use axum::http::HeaderMap;
use gateway::{Gateway, RequestKey};
use ledger::{Posting, TransactionError, TransactionHead, Transfer};
use node::NodeStatus;
use shard_network::{LocalShard, ShardNetwork};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::watch;
use wire::keys::RequestKind;

/// Shared by all handlers. Every layer of a request clones it, so it is a single pointer.
#[derive(Clone)]
pub struct ApiState(pub Arc<ApiServices>);

impl std::ops::Deref for ApiState {
    type Target = ApiServices;

    fn deref(&self) -> &ApiServices {
        &self.0
    }
}

/// The contents of [`ApiState`].
pub struct ApiServices {
    /// The only path to the node.
    pub gateway: Arc<Gateway>,
    pub operations: &'static OperationTable,
    pub config: Arc<ApiConfig>,
    pub metrics: Arc<Metrics>,
    pub(crate) activity: Arc<ActivityRing>,
    pub(crate) control_checks: Arc<ControlChecks>,
    /// The cached result of the deep health check.
    pub(crate) health_cache: Arc<HealthCache>,
    pub(crate) write_admission: WriteAdmission,
    /// Logs and traces completed requests.
    pub observer: Arc<RequestObserver>,
    /// Each kind of job has workers of its own, so that none can block another.
    pub import_workers: Workers,
    pub plan_workers: Workers,
    pub backtest_workers: Workers,
    pub list_workers: Workers,
    pub statement_workers: Workers,
    /// An import of statements may need gigabytes, so one runs at a time.
    pub reconciliation_worker: Workers,

    pub deliveries: Deliveries,
    /// Becomes true when the listener stops, which ends long-lived streams.
    pub stopping: watch::Receiver<bool>,
    /// Set if the node is a cluster member.
    pub cluster: Option<Cluster>,
    /// Set if the node may have other shards.
    pub shards: Option<Arc<ShardNetwork>>,
    pub local_shard: LocalShard,
}

/// When the node was last probed, and whether it passed.
#[derive(Debug, Default)]
pub(crate) struct HealthCache(pub tokio::sync::Mutex<Option<(Instant, bool)>>);

impl ApiState {
    /// The node's status, including the reason why it accepts no writes.
    pub fn status(&self) -> NodeStatus {
        let status = self.gateway.status();
        match self.config.is_read_only {
            true => NodeStatus {
                unwritable_reason: "this is a read-only, point-in-time view of the ledger".to_owned(),
                ..status
            },
            false => status,
        }
    }

    /// Logs and traces a completed request, as needed.
    pub(crate) fn record_completed(&self, request: &CompletedRequest<'_>) -> ResponseTrace {
        self.observer
            .record_completed(request, &self.config.bounds, &self.metrics)
    }

    /// Returns the deadline of a request that specifies `timeout`.
    pub fn deadline(&self, timeout: Option<Duration>) -> Instant {
        Instant::now() + self.config.bounds.timeout(timeout)
    }

    /// The idempotency key of a request with this many events, if it has one.
    pub(crate) async fn request_key(
        &self,
        call: &Call,
        headers: &HeaderMap,
        kind_and_count: (RequestKind, usize),
    ) -> Result<Option<RequestKey>, ApiError> {
        match idempotency_key(headers)? {
            Some(header_value) => Ok(Some(
                Box::pin(
                    self.gateway
                        .writes
                        .request_key(call.auth_request(), header_value, kind_and_count),
                )
                .await?,
            )),
            None => Ok(None),
        }
    }
}

/// Splits postings into linked transfers.
pub fn split_transaction(
    gateway: &Gateway,
    head: &TransactionHead,
    postings: &[Posting],
) -> Result<Vec<Transfer>, ApiError> {
    ledger::split_in_funding_order(head, postings, |id, index| gateway.leg_id(id, index)).map_err(|error| {
        ApiError::InvalidTransaction(match error {
            // A missing id has been replaced by 0 at this point.
            TransactionError::NoId => {
                "id: is missing and there is no Idempotency-Key, or it is 0 or 2^128 - 1".to_owned()
            }
            error => error.to_string(),
        })
    })
}

/// Checks that a request has 1 to 8,190 events.
pub(crate) fn check_count(count: usize, location: impl FnOnce() -> ErrorLocation) -> Result<(), ApiError> {
    if (1..=ledger::EVENTS_PER_REQUEST_MAX).contains(&count) {
        return Ok(());
    }
    Err(ApiError::invalid_field(
        location(),
        "must have from 1 to 8190 items",
    ))
}
