//! The standard gRPC health service, for load balancers and orchestrators. It reports the same state as
//! `/readyz` or `/healthz/deep`, depending on the service name.

use crate::service::readiness::{ReadinessRole, failed_health_checks, is_ready};
use crate::service::state::ApiState;
use futures::Stream;
use std::pin::Pin;
use std::time::Duration;
use tokio::time::MissedTickBehavior;
use tonic::{Request, Response, Status};
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_server::{Health, HealthServer};
use tonic_health::pb::{HealthCheckRequest, HealthCheckResponse};

/// The empty name means the whole server.
const KNOWN_SERVICES: [&str; 2] = ["", "shanraq.v1.Ledger"];
/// The service name that corresponds to `/healthz/deep`.
const DEEP_SERVICE: &str = "deep";
/// How often a watched status is polled. Matches how often load balancers run their checks.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Builds the service for the router.
pub(crate) fn service(state: ApiState) -> HealthServer<Service> {
    HealthServer::new(Service { state })
}

/// Implements `grpc.health.v1.Health`.
#[derive(Clone)]
pub(crate) struct Service {
    state: ApiState,
}

async fn serving_status(state: &ApiState, service: &str) -> ServingStatus {
    let is_healthy = match service {
        DEEP_SERVICE => !state.gateway.is_stopping() && failed_health_checks(state).await.is_empty(),
        _ => is_ready(state, ReadinessRole::Any),
    };
    match (
        service == DEEP_SERVICE || KNOWN_SERVICES.contains(&service),
        is_healthy,
    ) {
        (false, _) => ServingStatus::ServiceUnknown,
        (true, true) => ServingStatus::Serving,
        (true, false) => ServingStatus::NotServing,
    }
}

fn reply(status: ServingStatus) -> HealthCheckResponse {
    HealthCheckResponse {
        status: status.into(),
    }
}

#[tonic::async_trait]
impl Health for Service {
    async fn check(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<Response<HealthCheckResponse>, Status> {
        match serving_status(&self.state, &request.get_ref().service).await {
            ServingStatus::ServiceUnknown => Err(Status::not_found("unknown service")),
            status => Ok(Response::new(reply(status))),
        }
    }

    type WatchStream = Pin<Box<dyn Stream<Item = Result<HealthCheckResponse, Status>> + Send>>;

    /// Streams the current status and then every change. When the node stops, the stream reports that and
    /// ends.
    async fn watch(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        let service = request.into_inner().service;
        let mut ticker = tokio::time::interval(POLL_INTERVAL);
        ticker.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let stream_state = (self.state.clone(), ticker, None);
        let statuses = futures::stream::unfold(stream_state, move |(api, mut ticker, mut last_status)| {
            let service = service.clone();
            async move {
                let mut stopping = api.stopping.clone();
                loop {
                    let is_stopping = *stopping.borrow();
                    let status = serving_status(&api, &service).await;
                    if last_status.replace(status) != Some(status) {
                        return Some((Ok(reply(status)), (api, ticker, last_status)));
                    }
                    if is_stopping {
                        return None;
                    }
                    tokio::select! {
                        _ = ticker.tick() => {}
                        _ = stopping.wait_for(|stop| *stop) => {}
                    }
                }
            }
        });
        Ok(Response::new(Box::pin(statuses)))
    }
}
