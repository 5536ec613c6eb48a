//! The operations on the placement of shards, and the node's side of the traffic between shards.

use crate::{AuthError, Caller, Enforcer, Identity, Request};
use controls_state::contract::ChangeKind;
use node::{GrowthError, Node, Placement, ShardId, ShardStatus};
use std::sync::Arc;

/// Serves the calls of other shards, which are neither authorized nor filtered. Only a node can obtain one.
pub struct ShardPort<'a>(&'a Node);

impl ShardPort<'_> {
    /// The response to a call, or `None` if the call is malformed.
    pub async fn serve(&self, request: &[u8]) -> Option<Vec<u8>> {
        self.0.serve_call(request).await.ok()
    }
}

// `node` does not depend on `wire`, so the two periods are tied here.
const _: () = assert!(node::CLIENT_CACHE_WAIT.as_millis() >= 2 * wire::Placement::CURRENT_FOR.as_millis());

impl From<GrowthError> for AuthError {
    fn from(error: GrowthError) -> Self {
        match error {
            GrowthError::Refused(reason) => Self::PlacementRefused(reason),
            GrowthError::Submit(error) => error.into(),
            GrowthError::Read(error) => error.into(),
        }
    }
}

impl Enforcer {
    /// The shard that this node holds.
    #[must_use]
    pub fn shard(&self) -> ShardId {
        self.node.shard()
    }

    /// The number of shards that this node knows.
    #[must_use]
    pub fn shard_count(&self) -> u32 {
        self.node.shard_count()
    }

    /// See [`Node::unreachable_shards`].
    #[must_use]
    pub fn unreachable_shards(&self) -> Vec<ShardId> {
        self.node.unreachable_shards()
    }

    /// See [`Node::placement`]. It contains no ledger data.
    #[must_use]
    pub fn placement(&self) -> Option<Arc<Placement>> {
        self.node.placement()
    }

    /// The placement as clients get it.
    #[must_use]
    pub fn published_placement(&self) -> wire::v1::PlacementReply {
        let (height, placement) = (self.node.status().height.0, self.placement());
        let weights = placement.as_ref().map_or(&[1][..], |it| it.weights());
        let shards = (0..)
            .zip(weights)
            .map(|(shard, weight)| wire::v1::ShardPlacement {
                prefix: (placement.as_ref().and_then(|it| it.prefix(ShardId(shard))))
                    .map_or(0, |it| it.bits()),
                weight: *weight,
            });
        wire::v1::PlacementReply {
            shards: shards.collect(),
            height,
        }
    }

    /// The id of a transaction's transfer, on the shard of the transaction's id.
    #[must_use]
    pub fn leg_id(&self, transaction: u128, index: u32) -> u128 {
        (self.node).derive_beside(transaction, wire::derive_leg_id(transaction, index))
    }

    /// Admits a caller that holds the data keys, whether or not authentication is enabled.
    ///
    /// # Errors
    /// `Unauthenticated`.
    pub fn shard_port(&self, caller: &Caller) -> Result<ShardPort<'_>, AuthError> {
        match caller.identity {
            Identity::Member => Ok(ShardPort(&self.node)),
            _ => Err(AuthError::Unauthenticated(
                "only nodes with this ledger's key file may call this service",
            )),
        }
    }

    /// What a shard has in progress with the others, or `None` if it has no writer that answers in time.
    pub async fn shard_status(
        &self,
        request: Request<'_>,
        shard: ShardId,
    ) -> Result<Option<ShardStatus>, AuthError> {
        self.admit(request.caller, request.action)?;
        Ok(self
            .await_read(request.deadline, self.node.shard_status(shard))
            .await
            .ok())
    }

    /// See [`Node::add_shard`]. The work continues after the deadline.
    pub async fn add_shard(
        &self,
        request: Request<'_>,
        shard: ShardId,
        weight: u32,
    ) -> Result<(), AuthError> {
        self.admit(request.caller, request.action)?;
        let node = self.node.clone();
        // A request that is bound to fail needs no approval, and its sender should learn why at once.
        if let Some(conflict) = self.node.controls().conflict_with_shards() {
            return Err(
                node::SubmitError::ControlsRefused(controls_state::Refusal::NotWithShards(conflict)).into(),
            );
        }
        if shard.0 > self.shard_count() {
            return Err(AuthError::PlacementRefused(format!(
                "the next shard has the number {}",
                self.shard_count()
            )));
        }
        let addition = (shard.0 == self.shard_count()).then(|| controls_state::Difference {
            item: format!("shard {shard}"),
            before: String::new(),
            after: "added for good, which rules out daily totals and limits per user".to_owned(),
        });
        let add = finish(request, async move { node.add_shard(shard, weight).await });
        self.with_second_person(request, ChangeKind::AddShard, addition, add)
            .await
    }

    /// Sets a shard's share of new customers.
    pub async fn set_shard_weight(
        &self,
        request: Request<'_>,
        shard: ShardId,
        weight: u32,
    ) -> Result<(), AuthError> {
        self.admit(request.caller, request.action)?;
        let node = self.node.clone();
        finish(request, async move { node.set_shard_weight(shard, weight).await }).await
    }
}

async fn finish(
    request: Request<'_>,
    change: impl Future<Output = Result<(), GrowthError>> + Send + 'static,
) -> Result<(), AuthError> {
    match tokio::time::timeout_at(request.deadline.into(), tokio::spawn(change)).await {
        Ok(Ok(result)) => Ok(result?),
        Ok(Err(_)) => Err(AuthError::ResponseLost),
        Err(_) => Err(AuthError::OutcomeUnknown),
    }
}
