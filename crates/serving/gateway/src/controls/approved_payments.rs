//! With shards, books the approved transfers whose approval was interrupted before it had done so.

use crate::{AuthError, Controls};
use controls_state::{Content, Reason};
use ledger::ActorId;
use node::{Screened, ShardTransport};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How long an approval's own request has to book it, and the pause between later attempts.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
const SCREENING_TIMEOUT: Duration = Duration::from_secs(30);

impl Controls {
    pub(crate) async fn book_approved_payments(&self) -> Infallible {
        loop {
            tokio::time::sleep(RETRY_INTERVAL).await;
            for proposal in self.unbooked_proposals() {
                if let Err(error) = self.book_proposal(proposal).await {
                    tracing::warn!(?error, proposal, "the approved transfers are not booked yet");
                }
            }
        }
    }

    fn unbooked_proposals(&self) -> Vec<u64> {
        if self.shard_count() == 1 || !self.node.is_first_writer() {
            return Vec::new();
        }
        let (controls, now) = (self.node.controls(), self.node.ledger_time());
        let approved_before = now.0.saturating_sub(RETRY_INTERVAL.as_nanos() as u64);
        let due = controls.proposals().filter(|it| {
            it.is_deferred
                && it.request.reason != Reason::Review
                && it.is_payable(now)
                && it.decision.as_ref().is_some_and(|it| it.at < approved_before)
        });
        due.map(|it| it.id).collect()
    }

    pub(crate) async fn book_proposal(&self, id: u64) -> Result<(), AuthError> {
        self.node.wait_for_other_shards().await;
        let screened = self.screen_proposal(id).await?;
        Ok(self.node.book_approved(id, screened).await?)
    }

    /// Each attempt is screened, because the lists may have changed since the approval.
    pub(crate) async fn screen_proposal(&self, id: u64) -> Result<Option<Screened>, AuthError> {
        let controls = self.node.controls();
        let Some(proposal) = controls.proposal(id) else {
            return Ok(None);
        };
        let (events, is_refund) = match &proposal.request.content {
            Content::Transfers { events, is_refund } if self.node.is_screening_on() => (events, *is_refund),
            _ => return Ok(None),
        };
        let deadline = Instant::now() + SCREENING_TIMEOUT;
        let subjects = self
            .subjects_of_transfers(deadline, events, &[], is_refund)
            .await?;
        let access = self.node.access();
        let maker = access.actor(ActorId(proposal.maker.into()));
        let sender = maker.map(|it| it.name.clone()).unwrap_or_default();
        let has_text = !subjects.is_empty();
        let screened = self.compliance.screen(subjects, sender, deadline).await?;
        let screened = screened.map(|(screened, _)| screened);
        Box::pin(self.with_holders(deadline, &events.events, screened, has_text)).await
    }

    /// Connects the node with the other shards. The returned future does its background work for them.
    pub fn connect_shards(
        &self,
        transport: Arc<dyn ShardTransport>,
    ) -> impl Future<Output = Infallible> + use<> {
        self.node.connect_shards(transport);
        let gateway = self.clone();
        async move {
            tokio::select! {
                never = gateway.node.run_channels() => never,
                never = gateway.book_approved_payments() => never,
            }
        }
    }
}
