//! The controls of a ledger with several shards. Shard 0 decides every command, and the other shards keep a replica.

use crate::compliance::{ComplianceSetting, Finding, LimitSubject};
use crate::{ApprovalRules, Command, Controls, Setting};
use access_state::Access;
use ledger::TimestampNs;
use std::fmt;

/// A new shard receives the controls in one block, which holds less than 256 MiB.
const INITIAL_BYTES_MAX: usize = 200 << 20;

/// A control that cannot be combined with shards.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NotWithShards {
    /// No shard sees all of a user's transfers.
    UserLimit,
    /// No shard sees all of a maker's transfers.
    DailyTotal,
    /// The cases, erasures and overdraft limits do not fit into the message that starts a shard.
    TooLarge,
}

fn daily_total(rules: Option<&ApprovalRules>) -> Option<NotWithShards> {
    let mut amounts = rules?.amounts.values();
    amounts
        .any(|rule| rule.daily_total_max.is_some())
        .then_some(NotWithShards::DailyTotal)
}

fn user_limit(subject: LimitSubject) -> Option<NotWithShards> {
    matches!(subject, LimitSubject::EveryUser | LimitSubject::User(_)).then_some(NotWithShards::UserLimit)
}

impl Setting {
    /// Why a ledger with shards cannot have this setting, if there is a reason.
    #[must_use]
    pub fn conflict_with_shards(&self) -> Option<NotWithShards> {
        match self {
            Self::Approval(rules) => daily_total(rules.as_ref()),
            Self::Compliance(ComplianceSetting::Limit { subject, caps, .. }) => {
                caps.and(user_limit(*subject))
            }
            _ => None,
        }
    }
}

impl Command {
    /// Whether the other shards apply this command of shard 0 too. Each shard has its own transparency log, and only
    /// shard 0 stores audit records.
    #[must_use]
    pub fn is_replicated(&self) -> bool {
        self.action.kind().contract().shards == crate::contract::Shards::Replicated
    }
}

impl Controls {
    /// Whether a shard was ever added.
    #[must_use]
    pub fn is_sharded(&self) -> bool {
        self.is_sharded
    }

    /// The configured control that prevents adding a shard, if there is one.
    #[must_use]
    pub fn conflict_with_shards(&self) -> Option<NotWithShards> {
        let mut subjects = self.compliance.limits().map(|((_, subject), _)| *subject);
        let is_unbounded = self.privacy.is_uncapped()
            || self.compliance.has_unbounded_cases()
            || self.compliance.overdrafts().len() > 0;
        let is_too_large = || is_unbounded && self.encode().len() > INITIAL_BYTES_MAX;
        daily_total(self.approval())
            .or_else(|| subjects.find_map(user_limit))
            .or_else(|| is_too_large().then_some(NotWithShards::TooLarge))
    }

    /// Records that a shard was added. [`Controls::conflict_with_shards`] must be `None`.
    pub fn enable_shards(&mut self) {
        self.is_sharded = true;
        self.revision += 1;
    }

    /// The state with which a new shard starts.
    #[must_use]
    pub fn for_new_shard(&self) -> Self {
        let audit = crate::audit::AuditState {
            settings: self.audit.settings.clone(),
            ..Default::default()
        };
        Self {
            audit,
            ..self.clone()
        }
    }

    /// Applies a command that shard 0 has applied at `at`.
    pub fn apply_replicated(&mut self, access: &Access, at: TimestampNs, command: &Command) {
        self.apply(access, at, command);
        self.compliance
            .freeze_until_recorded(at.0, command.findings(), false);
    }

    /// Freezes the holders that screening on an added shard has found, until the findings come back from shard 0.
    pub fn await_cases(&mut self, now: TimestampNs, findings: &[Finding]) {
        self.revision += 1;
        self.compliance.freeze_until_recorded(now.0, findings, true);
    }
}

impl fmt::Display for NotWithShards {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::UserLimit => "a limit per user cannot be combined with shards; use limits per account",
            Self::TooLarge => {
                "no shard can be added while the stored cases, erasures and overdraft limits exceed 200 MiB"
            }
            Self::DailyTotal => {
                "a maker's daily total cannot be combined with shards; use an approval limit per transfer"
            }
        })
    }
}
