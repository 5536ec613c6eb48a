//! The etcd client: channels to all endpoints, failover between them, and hedged requests.

use crate::EtcdError;
use crate::keys::LeaseId;
use crate::proto::kv_client::KvClient;
use crate::proto::lease_client::LeaseClient;
use crate::proto::watch_client::WatchClient;
use crate::proto::watch_request::RequestUnion;
use crate::proto::{
    LeaseGrantRequest, LeaseKeepAliveRequest, LeaseKeepAliveResponse, LeaseRevokeRequest, RangeRequest,
    RangeResponse, ResponseHeader, TxnRequest, TxnResponse, WatchCreateRequest, WatchRequest, WatchResponse,
};
use boxed_async::boxed;
use connect::grpc::Channel;
use connect::{Tls, grpc};
use futures::stream::FuturesUnordered;
use std::future::Future;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tokio_stream::StreamExt as _;
use tonic::{Code, Request, Status, Streaming};

/// The keep-alive interval. etcd closes connections that ping more often than every five seconds.
const PING_INTERVAL: Duration = Duration::from_secs(6);

/// How long to wait for an endpoint before also trying the next. This is more than a lost packet or a busy
/// disk usually costs, and a small fraction of the shortest lease.
const HEDGE_DELAY: Duration = Duration::from_millis(200);
/// The client switches its preferred endpoint after it loses this many consecutive hedged requests.
const LOST_HEDGES_MAX: usize = 2;

/// A client for all endpoints of one etcd cluster.
pub struct Client {
    endpoints: Vec<(String, Channel)>,
    /// The index of the preferred endpoint, which is the one that responded last.
    preferred: watch::Sender<usize>,
    /// The number of consecutive hedged requests that the preferred endpoint lost.
    lost_hedges: AtomicUsize,
    /// The latency of the last hedged request, in ms.
    last_latency_ms: AtomicU64,
    attempt_timeout: Duration,
    cluster_id: OnceLock<u64>,
}

impl Client {
    /// Creates a client without connecting. Must be called within the runtime that will drive it.
    /// `attempt_timeout` is the timeout for one endpoint.
    ///
    /// # Errors
    /// [`EtcdError::Endpoint`] if an address is invalid.
    pub fn new(endpoints: &[String], attempt_timeout: Duration) -> Result<Self, EtcdError> {
        Self::with_tls(endpoints, attempt_timeout, &Tls::Off)
    }

    /// Like [`Client::new`], with TLS settings for endpoints such as `https://127.0.0.1:2379`.
    ///
    /// # Errors
    /// As [`Client::new`].
    pub fn with_tls(endpoints: &[String], attempt_timeout: Duration, tls: &Tls) -> Result<Self, EtcdError> {
        let options = grpc::Options {
            tls: tls.clone(),
            connect_timeout: Some(attempt_timeout),
            keep_alive: Some(grpc::KeepAlive {
                interval: PING_INTERVAL,
                timeout: attempt_timeout,
                while_idle: false,
            }),
            ..grpc::Options::default()
        };
        let mut channels = Vec::with_capacity(endpoints.len());
        for url in endpoints {
            let endpoint = grpc::endpoint(url, &options).map_err(|error| EtcdError::Endpoint {
                reason: format!("has {url:?}: {error}"),
            })?;
            channels.push((url.clone(), endpoint.connect_lazy()));
        }
        Ok(Self {
            endpoints: channels,
            preferred: watch::Sender::new(0),
            lost_hedges: AtomicUsize::new(0),
            last_latency_ms: AtomicU64::new(0),
            attempt_timeout,
            cluster_id: OnceLock::new(),
        })
    }

    pub(crate) fn channel(&self, url: &str) -> Option<Channel> {
        let found = self.endpoints.iter().find(|(known, _)| known == url);
        found.map(|(_, channel)| channel.clone())
    }

    pub(crate) fn other_channels(&self, url: &str) -> Vec<Channel> {
        let others = self.endpoints.iter().filter(|(known, _)| known != url);
        others.map(|(_, channel)| channel.clone()).collect()
    }

    pub(crate) fn attempt_timeout(&self) -> Duration {
        self.attempt_timeout
    }

    /// Notifies the receiver when the preferred endpoint changes.
    #[must_use]
    pub fn endpoint_changes(&self) -> watch::Receiver<usize> {
        self.preferred.subscribe()
    }

    /// Moves the preference from `index` to the next endpoint, unless it has already moved.
    fn fail_over_from(&self, index: usize) {
        self.preferred.send_if_modified(|it| {
            let is_current = *it == index && self.endpoints.len() > 1;
            if is_current {
                *it = (index + 1) % self.endpoints.len();
            }
            is_current
        });
    }

    /// Tries each endpoint at most once, until one responds. Each invocation of `send` uses a single
    /// endpoint. Its effect may be applied more than once, because an endpoint that timed out may still have
    /// executed it.
    ///
    /// # Errors
    /// [`EtcdError::Refused`] if every endpoint would reject the request, [`EtcdError::Unreachable`] if none
    /// responded.
    pub async fn call<T, F>(&self, action: &'static str, send: impl Fn(Channel) -> F) -> Result<T, EtcdError>
    where
        F: Future<Output = Result<T, Status>>,
    {
        let preferred = *self.preferred.borrow();
        let mut reasons = Vec::new();
        for step in 0..self.endpoints.len() {
            let index = (preferred + step) % self.endpoints.len();
            match self
                .try_endpoint(action, index, self.attempt_timeout, &send)
                .await
            {
                Ok(response) => return Ok(response),
                Err(AttemptError::Refused(error)) => return Err(error),
                Err(AttemptError::Unavailable(reason)) => reasons.push(reason),
            }
            self.fail_over_from(index);
        }
        let reason = reasons.join("; ");
        Err(EtcdError::Unreachable { action, reason })
    }

    /// Like [`Client::call`], but hedged: after 200 ms without a response, the next endpoint is tried in
    /// parallel and the first response wins. One lost packet then cannot cost a lease. Use it only for
    /// requests that are safe to run concurrently.
    ///
    /// Hedging adds load to a slow cluster, so the delay grows with the observed latency, and each endpoint
    /// gets twice the usual timeout.
    ///
    /// # Errors
    /// As [`Client::call`].
    pub async fn call_hedged<T, F>(
        &self,
        action: &'static str,
        send: impl Fn(Channel) -> F,
    ) -> Result<T, EtcdError>
    where
        F: Future<Output = Result<T, Status>>,
    {
        let preferred = *self.preferred.borrow();
        let mut remaining = (0..self.endpoints.len()).map(|step| (preferred + step) % self.endpoints.len());
        let (mut in_flight, mut reasons) = (FuturesUnordered::new(), Vec::new());
        let attempt_at = async |index| {
            let started = Instant::now();
            let response = self
                .try_endpoint(action, index, 2 * self.attempt_timeout, &send)
                .await;
            (index, started.elapsed(), response)
        };
        let last_latency = Duration::from_millis(self.last_latency_ms.load(Ordering::Relaxed));
        let hedge_after = HEDGE_DELAY.max(2 * last_latency).min(self.attempt_timeout);
        loop {
            let next = remaining.next();
            let is_last = next.is_none();
            in_flight.extend(next.map(attempt_at));
            let hedge = sleep(hedge_after);
            tokio::select! {
                response = in_flight.next() => match response {
                    Some((index, latency, Ok(response))) => {
                        let latency_ms = u64::try_from(latency.as_millis()).unwrap_or(u64::MAX);
                        self.last_latency_ms.store(latency_ms, Ordering::Relaxed);
                        self.record_hedge_winner(preferred, index);
                        return Ok(response);
                    }
                    Some((_, _, Err(AttemptError::Refused(error)))) => return Err(error),
                    Some((index, _, Err(AttemptError::Unavailable(reason)))) => {
                        reasons.push(reason);
                        self.fail_over_from(index);
                    }
                    None => break,
                },
                () = hedge, if !is_last => {}
            }
        }
        let reason = reasons.join("; ");
        Err(EtcdError::Unreachable { action, reason })
    }

    async fn try_endpoint<T, F>(
        &self,
        action: &'static str,
        index: usize,
        time_limit: Duration,
        send: impl Fn(Channel) -> F,
    ) -> Result<T, AttemptError>
    where
        F: Future<Output = Result<T, Status>>,
    {
        let (url, channel) = &self.endpoints[index];
        match timeout(time_limit, send(channel.clone())).await {
            Ok(Ok(response)) => Ok(response),
            Ok(Err(status)) if is_permanent_rejection(&status) => {
                let reason = format!("{url}: {}", status.message());
                Err(AttemptError::Refused(EtcdError::Refused { action, reason }))
            }
            Ok(Err(status)) => Err(AttemptError::Unavailable(format!(
                "{url}: {}",
                format_status(&status)
            ))),
            Err(_) => Err(AttemptError::Unavailable(format!(
                "{url}: no response within {time_limit:?}"
            ))),
        }
    }

    /// Records that the endpoint `index` won a hedged request.
    fn record_hedge_winner(&self, preferred: usize, index: usize) {
        if index == preferred {
            self.lost_hedges.store(0, Ordering::Relaxed);
        } else if self.lost_hedges.fetch_add(1, Ordering::Relaxed) + 1 >= LOST_HEDGES_MAX {
            self.lost_hedges.store(0, Ordering::Relaxed);
            self.fail_over_from(preferred);
        }
    }

    /// Returns a response's header after checking that it comes from the same cluster as all earlier
    /// responses.
    ///
    /// # Errors
    /// [`EtcdError::ClusterMismatch`] if the cluster differs, [`EtcdError::Unreachable`] if the header is
    /// missing.
    pub fn check_header(&self, header: Option<ResponseHeader>) -> Result<ResponseHeader, EtcdError> {
        let header = header.ok_or_else(|| EtcdError::Unreachable {
            action: "get a complete response",
            reason: "the response has no header".into(),
        })?;
        let first = *self.cluster_id.get_or_init(|| header.cluster_id);
        if first != header.cluster_id {
            let other = header.cluster_id;
            // One misconfigured endpoint must not keep us from using the correct ones.
            let preferred = *self.preferred.borrow();
            self.fail_over_from(preferred);
            return Err(EtcdError::ClusterMismatch { first, other });
        }
        Ok(header)
    }

    /// A linearizable read.
    ///
    /// # Errors
    /// See [`Client::call`] and [`Client::check_header`].
    #[boxed]
    pub async fn range(
        &self,
        action: &'static str,
        range: &RangeRequest,
    ) -> Result<RangeResponse, EtcdError> {
        let response = self.call_hedged(action, |it| read(it, range.clone())).await?;
        self.check_header(response.header)?;
        Ok(response)
    }

    /// Executes an atomic transaction.
    ///
    /// # Errors
    /// See [`Client::call`] and [`Client::check_header`].
    #[boxed]
    pub async fn txn(&self, action: &'static str, request: TxnRequest) -> Result<TxnResponse, EtcdError> {
        let send = |channel| {
            let request = request.clone();
            async move { KvClient::new(channel).txn(request).await }
        };
        let response = self.call(action, send).await?.into_inner();
        self.check_header(response.header)?;
        Ok(response)
    }

    /// Grants a lease and returns it with its actual TTL.
    ///
    /// # Errors
    /// See [`Client::call`] and [`Client::check_header`].
    #[boxed]
    pub async fn grant(&self, ttl_s: u32) -> Result<(LeaseId, Duration), EtcdError> {
        let action = "grant a lease";
        let request = LeaseGrantRequest { ttl: ttl_s.into() };
        let send = |channel| async move { LeaseClient::new(channel).lease_grant(request).await };
        let response = self.call(action, send).await?.into_inner();
        self.check_header(response.header)?;
        match u64::try_from(response.ttl) {
            Ok(ttl) if ttl > 0 && response.error.is_empty() => {
                Ok((LeaseId(response.id), Duration::from_secs(ttl)))
            }
            _ => Err(EtcdError::Refused {
                action,
                reason: response.error,
            }),
        }
    }

    /// Revokes a lease, which deletes its keys.
    ///
    /// # Errors
    /// See [`Client::call`].
    #[boxed]
    pub async fn revoke(&self, lease: LeaseId) -> Result<(), EtcdError> {
        let request = LeaseRevokeRequest { id: lease.0 };
        let send = |channel| async move { LeaseClient::new(channel).lease_revoke(request).await };
        self.call("revoke a lease", send).await.map(|_| ())
    }

    /// Watches a range from now on. The stream fails when the endpoint loses contact with the etcd leader.
    ///
    /// # Errors
    /// See [`Client::call`].
    #[boxed]
    pub async fn watch(
        &self,
        action: &'static str,
        range: &RangeRequest,
    ) -> Result<Streaming<WatchResponse>, EtcdError> {
        let send = |channel| {
            let create = WatchRequest {
                request_union: Some(RequestUnion::CreateRequest(WatchCreateRequest {
                    key: range.key.clone(),
                    range_end: range.range_end.clone(),
                })),
            };
            async move {
                // Keep the request stream open, because closing it would end the watch.
                let requests = tokio_stream::once(create).chain(tokio_stream::pending());
                let mut request = Request::new(requests);
                let value = "true".parse().expect("`true` is a valid metadata value");
                request.metadata_mut().insert("hasleader", value);
                WatchClient::new(channel).watch(request).await
            }
        };
        Ok(self.call(action, send).await?.into_inner())
    }
}

/// A linearizable read (etcd's default) at one endpoint.
///
/// # Errors
/// The status returned by the endpoint.
#[boxed]
pub async fn read(channel: Channel, range: RangeRequest) -> Result<RangeResponse, Status> {
    Ok(KvClient::new(channel).range(range).await?.into_inner())
}

/// Sends one lease keep-alive to one endpoint. The response does not show that the lease is still valid,
/// because a stale etcd leader keeps confirming renewals.
///
/// # Errors
/// The status returned by the endpoint.
#[boxed]
pub async fn keep_alive(channel: Channel, lease: LeaseId) -> Result<LeaseKeepAliveResponse, Status> {
    let request = tokio_stream::once(LeaseKeepAliveRequest { id: lease.0 });
    let responses = LeaseClient::new(channel).lease_keep_alive(request).await?;
    let response = responses.into_inner().message().await?;
    response.ok_or_else(|| Status::unavailable("the keep-alive stream closed without a response"))
}

/// Why an attempt at one endpoint failed.
enum AttemptError {
    /// Every other endpoint would reject the request too.
    Refused(EtcdError),
    /// Another endpoint may succeed.
    Unavailable(String),
}

/// Whether every other endpoint would reject the request too. That is not so if this member is a learner or
/// has not yet learned its cluster's capabilities. etcd 3.6 reports those cases with a rejection code, and
/// 3.5 as unavailable.
fn is_permanent_rejection(status: &Status) -> bool {
    // The last message means that etcd's users changed while the request was in flight.
    let member_specific = [
        "not supported for learner",
        "not capable",
        "revision of auth store is old",
    ];
    if member_specific.iter().any(|text| status.message().contains(text)) {
        return false;
    }
    matches!(
        status.code(),
        Code::InvalidArgument
            | Code::NotFound
            | Code::FailedPrecondition
            | Code::PermissionDenied
            | Code::Unauthenticated
    )
}

/// Formats a status with its source chain, which its `Display` omits.
fn format_status(status: &Status) -> String {
    let mut text = status.message().to_owned();
    let mut source = std::error::Error::source(status);
    while let Some(error) = source {
        text = format!("{text}: {error}");
        source = error.source();
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The messages come from etcd 3.6 (`api/v3rpc/rpctypes/error.go`).
    #[test]
    fn a_member_specific_error_is_not_a_permanent_rejection() {
        let is_permanent = |code, text: &str| is_permanent_rejection(&Status::new(code, text));
        let precondition = Code::FailedPrecondition;
        assert!(!is_permanent(
            precondition,
            "etcdserver: rpc not supported for learner"
        ));
        assert!(!is_permanent(precondition, "etcdserver: not capable"));
        assert!(!is_permanent(Code::Unavailable, "etcdserver: no leader"));
        let old_auth_revision = "etcdserver: revision of auth store is old";
        assert!(!is_permanent(Code::InvalidArgument, old_auth_revision));
        assert!(is_permanent(precondition, "etcdserver: not leader"));
        assert!(is_permanent(
            Code::NotFound,
            "etcdserver: requested lease not found"
        ));
    }
}
