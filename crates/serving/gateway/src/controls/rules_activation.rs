//! Activates newer rules versions.

use crate::{AuthError, Controls, Request};
use node::{Preconditions, Reply, RequestBody};

pub(crate) fn unexpected_reply(reply: &Reply) -> AuthError {
    tracing::error!(?reply, "the node's reply does not match the kind of request");
    AuthError::Internal
}

impl Controls {
    /// Activates a newer rules version, and returns the version that is then active.
    ///
    /// # Errors
    /// [`AuthError`].
    pub async fn activate_rules(&self, request: Request<'_>, version: u32) -> Result<u32, AuthError> {
        self.admit(request.caller, request.action)?;
        let body = RequestBody::ActivateRules(version);
        let pending = self.enqueue(request, request.caller.actor_id(), body, Preconditions::default())?;
        match self.await_reply(pending, request.deadline).await? {
            Reply::RulesActivated(version) => Ok(version),
            other => Err(unexpected_reply(&other)),
        }
    }

    /// Activates the rules that a standalone node needs although no request asks for them: those of shard 0, and
    /// those that lift a cap before it drops a case.
    pub fn start_activating_rules(&self, tasks: &mut runtime::tasks::AsyncTasks) {
        const CHECK_INTERVAL: std::time::Duration = std::time::Duration::from_millis(250);
        if self.is_in_cluster || self.node.rules_version() >= ledger::RULES_VERSION {
            return;
        }
        let schedule = runtime::tasks::Schedule::new("rules-activation", CHECK_INTERVAL);
        tasks.spawn(schedule, self.clone(), |gateway| {
            Box::pin(async move {
                gateway.activate_needed_rules().await;
                Ok(())
            })
        });
    }

    async fn activate_needed_rules(&self) {
        if self.node.rules_version() >= ledger::RULES_VERSION {
            return;
        }
        let needed = if self.shard() == node::ShardId::FIRST {
            self.node
                .controls()
                .is_near_a_cap()
                .then_some(controls_state::UNCAPPED_SINCE)
        } else {
            self.node.first_shard_rules_version().await
        };
        if let Some(version) = needed.filter(|it| *it <= ledger::RULES_VERSION) {
            // The next run repeats a request that is rejected.
            drop(self.require_rules(version));
        }
    }
}
