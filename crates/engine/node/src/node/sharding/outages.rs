//! Tracks which other shards this writer cannot reach, so that work does not wait for them.
//!
//! The result is a hint: an unreachable shard may be running. It never decides a transfer that has begun.

use super::{AllShards, Node};
use crate::SubmitError;
use boxed_async::boxed;
use ledger::AccountId;
use shards::ShardId;
use std::convert::Infallible;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

const PROBE_INTERVAL: Duration = Duration::from_millis(250);
const PROBE_RETRY_DELAY: Duration = Duration::from_millis(50);
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);
/// Requests wait through a shorter outage.
const GRACE_PERIOD: Duration = Duration::from_secs(1);
const PREPARED_LEG_POLL_INTERVAL: Duration = Duration::from_millis(5);

impl Node {
    /// The shards that have stopped answering this writer, in ascending order. Empty on a follower.
    #[must_use]
    pub fn unreachable_shards(&self) -> Vec<ShardId> {
        self.inner.shared.outbox.unreachable()
    }

    /// Like [`Self::wait_for_other_shards`], but skips the unreachable shards, and returns them. Cancel safe.
    #[boxed]
    pub async fn wait_for_reachable_shards(&self) -> Vec<ShardId> {
        self.inner.shared.outbox.wait_for_reachable().await
    }

    /// The rules version of shard 0, or `None` if the ledger has no shards or shard 0 does not answer.
    #[boxed]
    pub async fn first_shard_rules_version(&self) -> Option<u32> {
        let shards = self.all_shards()?;
        let answer = timeout(PROBE_TIMEOUT, shards.on(ShardId::FIRST).rules_version()).await;
        answer.ok()?.ok()
    }

    /// Whether every shard has activated a rules version. A shard that does not answer has not.
    #[boxed]
    pub async fn is_active_everywhere(&self, rules_version: u32) -> bool {
        let (Some(shards), Some(placement)) = (self.all_shards(), self.placement()) else {
            return self.rules_version() >= rules_version;
        };
        for shard in Vec::from_iter(placement.shards()) {
            let answer = timeout(PROBE_TIMEOUT, shards.on(shard).rules_version()).await;
            if !answer.is_ok_and(|it| it.is_ok_and(|active| active >= rules_version)) {
                return false;
            }
        }
        true
    }

    pub(super) async fn probe_shard(self, peer: ShardId) -> Infallible {
        let outbox = &self.inner.shared.outbox;
        loop {
            let shards = self.all_shards().expect("a node with a peer has a placement");
            let started_at = Instant::now();
            while !timeout(PROBE_TIMEOUT, shards.on(peer).last_timestamp())
                .await
                .is_ok_and(|it| it.is_ok())
            {
                if started_at.elapsed() >= GRACE_PERIOD {
                    outbox.set_unreachable(peer, true);
                }
                sleep(PROBE_RETRY_DELAY).await;
            }
            outbox.set_unreachable(peer, false);
            sleep(PROBE_INTERVAL).await;
        }
    }
}

impl AllShards {
    /// Waits until no money can move on an account whose freeze is final on this shard. Only its owner enforces that.
    pub(super) async fn confirm_freeze(&self, account: AccountId) -> Result<(), SubmitError> {
        let skipped = self.node.wait_for_reachable_shards().await;
        if skipped.contains(&self.placement.owner(account.0)) {
            return Err(SubmitError::Unknown);
        }
        let started_at = Instant::now();
        while self.owner_of(account.0).has_prepared_leg(account).await != Ok(false) {
            if started_at.elapsed() >= GRACE_PERIOD && !self.node.unreachable_shards().is_empty() {
                return Err(SubmitError::Unknown);
            }
            sleep(PREPARED_LEG_POLL_INTERVAL).await;
        }
        Ok(())
    }
}
