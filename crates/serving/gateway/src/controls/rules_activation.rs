//! Activates newer rules versions, and has an upgraded ledger adopt their defaults.

use crate::{AuthError, Controls, Request};
use controls_state::compliance::default_codes;
use controls_state::{Action, FAIL_CLOSED_SINCE};
use ledger::{ActorId, Code, RULES_VERSION};
use node::{Preconditions, Reply, RequestBody, ShardId};
use runtime::tasks::{AsyncTasks, Schedule};
use std::time::Duration;

const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// After this, a node that cannot write or lacks a shard starts to serve, and upgrades its ledger later.
const START_TIMEOUT: Duration = Duration::from_secs(10);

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

    /// Whether the ledger still has the defaults of an earlier release. Only shard 0 reports that.
    #[must_use]
    pub fn awaits_upgrade(&self) -> bool {
        self.shard() == ShardId::FIRST
            && self.node.status().height.0 > 0
            && !self.node.controls().has_safe_defaults()
    }

    /// Brings a ledger from an earlier release up to date. A standalone node has done so when this returns, unless one
    /// of its shards is missing. A cluster waits for its operator.
    pub async fn start_upgrade(&self, tasks: &mut AsyncTasks) {
        if self.node.rules_version() >= RULES_VERSION && !self.awaits_upgrade() {
            return;
        }
        if !self.is_in_cluster && self.shard() == ShardId::FIRST {
            let finished = async {
                while self.upgrade().await.is_err() || self.awaits_upgrade() {
                    tokio::time::sleep(CHECK_INTERVAL).await;
                }
            };
            _ = tokio::time::timeout(START_TIMEOUT, finished).await;
        }
        let schedule = Schedule::new("rules-activation", CHECK_INTERVAL);
        tasks.spawn(schedule, self.clone(), |gateway| {
            Box::pin(async move {
                // The next run repeats a step that is rejected, and the node lists a problem meanwhile.
                _ = gateway.upgrade().await;
                Ok(())
            })
        });
    }

    /// Gives the ledger account keys, so that no new name is stored without one. A standalone node has done so when this returns,
    /// unless it cannot write. A cluster's writer does it once the ledger has the current defaults.
    pub async fn start_privacy(&self, tasks: &mut AsyncTasks) {
        if !self.is_in_cluster {
            _ = tokio::time::timeout(START_TIMEOUT, self.enable_privacy_if_due()).await;
        }
        if self.node.controls().privacy().keys().is_none() {
            let schedule = Schedule {
                error_code: Some("PRV-0001"),
                ..Schedule::new("privacy-setup", CHECK_INTERVAL)
            };
            tasks.spawn(schedule, self.clone(), |gateway| {
                Box::pin(gateway.enable_privacy_if_due())
            });
        }
    }

    async fn enable_privacy_if_due(&self) -> anyhow::Result<()> {
        let _enabling = self.enabling_privacy.lock().await;
        let is_due = || {
            let is_off = self.node.controls().privacy().keys().is_none();
            is_off && !self.awaits_upgrade() && self.node.status().writable
        };
        if is_due()
            && let Some(setting) = self.privacy.prepare_keys(false).await?.filter(|_| is_due())
        {
            self.submit_as_system(Action::Set(controls_state::Setting::Privacy(setting)))
                .await?;
        }
        Ok(())
    }

    async fn upgrade(&self) -> Result<(), AuthError> {
        if !self.is_in_cluster && self.node.rules_version() < RULES_VERSION {
            self.activate_own_rules().await?;
        }
        // A shard with an earlier binary could not read the command.
        if self.awaits_upgrade()
            && self.node.is_first_writer()
            && self.node.rules_version() >= FAIL_CLOSED_SINCE
            && self.node.is_active_everywhere(FAIL_CLOSED_SINCE).await
        {
            let mut ledgers_in_use = std::collections::BTreeSet::new();
            for it in self.node.list_ledgers(None).await? {
                if self.node.trial_balance(it.ledger).await?.account_count > 0 {
                    ledgers_in_use.insert(it.ledger.0);
                }
            }
            let mut codes_in_use = std::collections::BTreeSet::new();
            for code in default_codes::ALL {
                let filter = history::Filter {
                    code: Code(code),
                    limit: 1,
                    ..history::Filter::default()
                };
                if !self.node.query_accounts(filter).await?.items.is_empty() {
                    codes_in_use.insert(code);
                }
            }
            self.submit_as_system(Action::AdoptDefaults {
                ledgers_in_use,
                codes_in_use,
            })
            .await?;
        }
        Ok(())
    }

    /// An added shard follows shard 0.
    async fn activate_own_rules(&self) -> Result<(), AuthError> {
        let wanted = match self.shard() == ShardId::FIRST {
            true => Some(RULES_VERSION),
            false => self.node.first_shard_rules_version().await,
        };
        if let Some(version) = wanted.filter(|it| *it > self.node.rules_version() && *it <= RULES_VERSION) {
            let activation = node::Request {
                actor: ActorId(0),
                body: RequestBody::ActivateRules(version),
                deadline: None,
            };
            self.node.submit_and_wait(activation).await?;
            tracing::warn!(
                version,
                "activated a newer rules version; no earlier release can open this ledger now"
            );
        }
        Ok(())
    }
}
