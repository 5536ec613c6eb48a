//! The election's etcd requests, and what their responses prove. This module must not depend on how a member
//! acts on them.

use crate::view::{Keys, View};
use crate::{BootTime, ElectionError, ElectionOptions, TermRevision};
use connect::grpc::Channel;
use etcd::proto::{KeyValue, RequestOp, TxnRequest, WatchResponse};
use etcd::{Client, LeaseId, compare_created, keep_alive, key_range, prefix_range, read};
use std::time::Duration;
use tokio::sync::watch;
use tonic::Streaming;

/// An etcd client for all endpoints.
pub(crate) struct Etcd(Client);

/// A successful lease renewal, and the view of etcd read after it.
pub(crate) struct Renewal {
    /// When the request was sent. The lease lives for at least its TTL from this time.
    pub(crate) sent_at: BootTime,
    pub(crate) ttl: Duration,
    pub(crate) view: View,
}

/// What the keep-alive response and the following read prove together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RenewalOutcome {
    /// The lease is gone.
    Expired,
    /// The lease may have been renewed by a stale etcd leader that does not know it was replaced.
    Unproven,
    /// The lease was renewed by the current etcd leader.
    Renewed,
}

/// An etcd follower, or a leader that was frozen or partitioned, renews a lease without consulting a quorum.
/// Such a renewal is worthless, because the real leader keeps counting down (etcd issue 15247). The read that
/// follows does need a quorum, and both responses from the same endpoint carry its raft term. If the term is
/// the same in both, no other leader existed when the lease was renewed.
fn renewal_outcome(ttl: i64, term_before: u64, term_after: u64) -> RenewalOutcome {
    if ttl <= 0 {
        RenewalOutcome::Expired
    } else if term_before != term_after || term_before == 0 {
        RenewalOutcome::Unproven
    } else {
        RenewalOutcome::Renewed
    }
}

impl Etcd {
    /// Creates the client without connecting. Must be called within the runtime that will drive it.
    pub(crate) fn new(options: &ElectionOptions) -> Result<Self, ElectionError> {
        Ok(Self(Client::with_tls(
            &options.endpoints,
            options.attempt_timeout(),
            &options.tls,
        )?))
    }

    /// Notifies the receiver when the preferred endpoint changes.
    pub(crate) fn endpoint_changes(&self) -> watch::Receiver<usize> {
        self.0.endpoint_changes()
    }

    /// A linearizable read of all the election's keys.
    pub(crate) async fn read_view(&self, keys: &Keys) -> Result<View, ElectionError> {
        let response = self
            .0
            .range("read the election's keys", &prefix_range(&keys.prefix))
            .await?;
        Ok(View::from_response(keys, response))
    }

    /// A linearizable read of one key.
    pub(crate) async fn get(&self, key: &str) -> Result<Option<KeyValue>, ElectionError> {
        let response = self.0.range("read the writer key", &key_range(key)).await?;
        Ok(response.kvs.into_iter().next())
    }

    /// Grants a lease and returns it with its actual TTL.
    pub(crate) async fn grant(&self, ttl_s: u32) -> Result<(LeaseId, Duration), ElectionError> {
        Ok(self.0.grant(ttl_s).await?)
    }

    /// Revokes a lease, which deletes its keys.
    pub(crate) async fn revoke(&self, lease: LeaseId) -> Result<(), ElectionError> {
        Ok(self.0.revoke(lease).await?)
    }

    /// Renews a lease. Returns `None` if the renewal cannot be proven and should be retried.
    pub(crate) async fn renew(&self, keys: &Keys, lease: LeaseId) -> Result<Option<Renewal>, ElectionError> {
        let action = "renew the lease";
        let range = prefix_range(&keys.prefix);
        let send = |channel: Channel| {
            let range = range.clone();
            async move {
                let sent_at = BootTime::now();
                let renewed = keep_alive(channel.clone(), lease).await?;
                Ok((sent_at, renewed, read(channel, range).await?))
            }
        };
        let (sent_at, renewed, response) = self.0.call_hedged(action, send).await?;
        let renewal_header = self.0.check_header(renewed.header)?;
        let read_header = self.0.check_header(response.header)?;
        match renewal_outcome(renewed.ttl, renewal_header.raft_term, read_header.raft_term) {
            RenewalOutcome::Expired => Err(ElectionError::Refused {
                action,
                reason: "the lease has expired".into(),
            }),
            RenewalOutcome::Unproven => Ok(None),
            RenewalOutcome::Renewed => Ok(Some(Renewal {
                sent_at,
                ttl: Duration::from_secs(renewed.ttl.unsigned_abs()),
                view: View::from_response(keys, response),
            })),
        }
    }

    /// Applies `operations` atomically if each key in `conditions` has the given create revision (0 means absent).
    /// Returns the new revision, or `None` if a condition failed.
    pub(crate) async fn transact(
        &self,
        action: &'static str,
        conditions: &[(&str, TermRevision)],
        operations: Vec<RequestOp>,
    ) -> Result<Option<TermRevision>, ElectionError> {
        let compare = conditions
            .iter()
            .map(|(key, created)| compare_created(key, created.0));
        let request = TxnRequest {
            compare: compare.collect(),
            success: operations,
        };
        let response = self.0.txn(action, request).await?;
        let revision = response.header.map_or(0, |it| it.revision);
        Ok(response.succeeded.then_some(TermRevision(revision)))
    }

    /// Watches the election's keys from now on. The stream fails when the endpoint loses contact with the
    /// etcd leader.
    pub(crate) async fn watch(&self, keys: &Keys) -> Result<Streaming<WatchResponse>, ElectionError> {
        let range = prefix_range(&keys.prefix);
        Ok(self.0.watch("watch the election's keys", &range).await?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_renewal_counts_only_when_etcd_had_one_leader_throughout() {
        assert_eq!(renewal_outcome(2, 7, 7), RenewalOutcome::Renewed);
        assert_eq!(renewal_outcome(2, 7, 8), RenewalOutcome::Unproven);
        assert_eq!(renewal_outcome(2, 0, 0), RenewalOutcome::Unproven);
        assert_eq!(renewal_outcome(0, 7, 7), RenewalOutcome::Expired);
        assert_eq!(renewal_outcome(-1, 7, 8), RenewalOutcome::Expired);
    }
}
