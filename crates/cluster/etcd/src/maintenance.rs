//! Queries the status of individual etcd members and transfers etcd's leadership.

use crate::proto::maintenance_client::MaintenanceClient;
use crate::proto::{MoveLeaderRequest, StatusRequest, StatusResponse};
use crate::{Client, EtcdError};
use boxed_async::boxed;
use connect::grpc::Channel;
use std::time::Duration;
use tokio::time::timeout;

/// The time limit for a leadership transfer: several of etcd's election timeouts.
const MOVE_TIMEOUT: Duration = Duration::from_secs(5);

impl Client {
    /// If the member at `url` is the etcd leader, transfers leadership to the most up-to-date reachable
    /// voter. Returns whether leadership was moved.
    ///
    /// # Errors
    /// [`EtcdError::Endpoint`] if `url` is not a configured endpoint, [`EtcdError::Unreachable`] if that
    /// member does not respond or the transfer fails.
    #[boxed]
    pub async fn move_leader_from(&self, url: &str) -> Result<bool, EtcdError> {
        let Some(source_channel) = self.channel(url) else {
            let reason = format!("does not include {url}, so leadership cannot be moved from it");
            return Err(EtcdError::Endpoint { reason });
        };
        let unreachable = |reason| EtcdError::Unreachable {
            action: "move etcd's leadership",
            reason,
        };
        let status = self.status(source_channel.clone()).await.map_err(unreachable)?;
        if status.leader != member_id(&status) {
            return Ok(false);
        }
        let mut other_statuses = Vec::new();
        for channel in self.other_channels(url) {
            other_statuses.extend(self.status(channel).await.ok());
        }
        // A learner has no vote, and etcd rejects it as a leader.
        let eligible = other_statuses
            .iter()
            .filter(|it| it.leader == status.leader && member_id(it) != status.leader && !it.is_learner);
        let Some(target) = eligible.max_by_key(|it| it.raft_index) else {
            return Ok(false);
        };
        let request = MoveLeaderRequest {
            target_id: member_id(target),
        };
        let result = timeout(
            MOVE_TIMEOUT,
            MaintenanceClient::new(source_channel).move_leader(request),
        )
        .await;
        match result {
            Ok(Ok(_)) => Ok(true),
            Ok(Err(status)) => Err(unreachable(status.message().to_owned())),
            Err(_) => Err(unreachable(format!("no response within {MOVE_TIMEOUT:?}"))),
        }
    }

    async fn status(&self, channel: Channel) -> Result<StatusResponse, String> {
        let mut member = MaintenanceClient::new(channel);
        match timeout(self.attempt_timeout(), member.status(StatusRequest {})).await {
            Ok(Ok(response)) => Ok(response.into_inner()),
            Ok(Err(status)) => Err(status.message().to_owned()),
            Err(_) => Err("no response".to_owned()),
        }
    }
}

/// The responding member's id, or 0 (never a valid id) if the header is missing.
fn member_id(status: &StatusResponse) -> u64 {
    status.header.as_ref().map_or(0, |header| header.member_id)
}
