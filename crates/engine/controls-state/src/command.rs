//! The commands of this state machine. The journal stores them as JSON, so field names and order are part of the
//! disk format.

use crate::compliance::{ComplianceAction, Finding};
use crate::privacy::PrivacyAction;
use crate::recovery::RecoveryAction;
use crate::{AuditBatch, CaseKind, Content, ExternalSubject, LogIdentity, NewProposal, Setting};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// An action and its sender.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Command {
    /// The sender's actor number. 0 is the system, or anybody while authentication is disabled.
    pub actor: u64,
    /// What to do.
    pub action: Action,
    /// Bulk data, such as the records of [`Action::Audit`] or a sanctions list. The journal stores it after the JSON,
    /// and the state never reads it.
    #[serde(skip)]
    pub attachment: Arc<[u8]>,
}

/// What a command does.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Action {
    /// Changes a setting of the controls. While approval is on, this needs a proposal.
    Set(Setting),
    /// Stores a request until a second person decides on it.
    Propose(Box<NewProposal>),
    /// Approves a proposal. For transfers and access changes, the next entry is the proposed command.
    Approve {
        /// The proposal's number.
        proposal: u64,
        /// The hash of the content that the approver saw.
        hash: String,
        /// The id of the approver's session.
        session: String,
        /// Whether the state keeps the approver of its transfers permanently, which needs rules version 10.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        is_logged: bool,
    },
    /// Rejects a proposal, or withdraws one's own. It also stops an approved payment file.
    Reject {
        /// The proposal's number.
        proposal: u64,
        /// Why.
        reason: String,
    },
    /// Reports that the shards have decided on the transfers of an approved proposal.
    Executed {
        /// The proposal's number.
        proposal: u64,
        /// The results of the transfers that were refused: the number of each, by name.
        refused: BTreeMap<String, u32>,
    },
    /// Lets the next entry bypass approval.
    Exempt {
        /// The documented exception that applies.
        exception: Exception,
        /// The only command that is exempt.
        command: Option<access_state::Command>,
    },
    /// Reports the value of something that is stored outside the replicated state.
    Observe {
        /// What the writer looked at.
        subject: ExternalSubject,
        /// Its current value.
        value: String,
    },
    /// Opens a case for something that the writer detected.
    OpenCase {
        /// The rule that matched.
        kind: CaseKind,
        /// Whom or what the case is about. Only one case per kind and subject is open at a time.
        subject: String,
        /// The user under suspicion, who may not close the case.
        user: Option<u64>,
        /// The evidence, in a sentence.
        detail: String,
        /// The time of the newest evidence, in nanoseconds since the epoch.
        observed_at: u64,
    },
    /// Adds a suspension to the open case of an intrusion rule.
    Suspend {
        /// The case's kind.
        kind: CaseKind,
        /// The case's subject.
        subject: String,
        /// What is suspended, and until when.
        suspension: crate::Suspension,
    },
    /// Closes a case.
    CloseCase {
        /// The case's number.
        case: u64,
        /// What was found.
        note: String,
        /// The id of the sender's session, or nothing.
        session: String,
    },
    /// Gives the transparency log its origin and signing key.
    StartLog(LogIdentity),
    /// Commits the audit records in [`Command::attachment`].
    Audit(AuditBatch),
    /// Journals or settles the provisional audit records of writes.
    AuditIntents(crate::IntentAction),
    /// Commits to a statement that was issued. The entry is alone in its block.
    Notarize {
        /// SHA-256 of a random salt and the statement, in hexadecimal.
        digest: String,
    },
    /// A step of compliance work that needs no second person.
    Compliance(ComplianceAction),
    /// A step of data protection that needs no second person.
    Privacy(PrivacyAction),
    /// Uses up the sender's approved [`crate::Operation`].
    UseApproval {
        /// The proposal's number.
        proposal: u64,
        /// Those of its [accounts](crate::Operation::openings) that now get their approved overdraft limit.
        #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
        overdrafts: BTreeSet<u128>,
    },
    /// A step of recovery from lost history.
    Recovery(RecoveryAction),
    /// Ends a review.
    EndReview {
        /// The proposal's number.
        proposal: u64,
        /// Whether its transfers are sent next. Otherwise a hit was confirmed, or the review has expired or is outdated.
        is_released: bool,
    },
    /// Gives an upgraded ledger the [safe defaults](crate::Controls::has_safe_defaults).
    AdoptDefaults {
        /// The ledgers that have accounts on any shard.
        ledgers_in_use: BTreeSet<u32>,
        /// The [default codes](crate::compliance::default_codes) that have accounts on any shard.
        #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
        codes_in_use: BTreeSet<u16>,
    },
}

/// A way to change access without a second person.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Exception {
    /// An approved identity provider creates a user or synchronizes their roles. It cannot grant a privileged role.
    SignOn,
    /// The holder of the key file issues an administrator key.
    Recovery {
        /// The administrator's name.
        name: String,
        /// Whether approval is also turned off, because no approver can log in any more.
        disables_approval: bool,
    },
    /// The ledger was restored from its archive under a rules version before [`ledger::RECOVERY_SINCE`].
    Restore,
    /// The changes carry over the revocations of lost history.
    LostHistory,
}

impl Command {
    /// Creates a command without an attachment.
    #[must_use]
    pub fn new(actor: u64, action: Action) -> Self {
        Self {
            actor,
            action,
            attachment: Arc::default(),
        }
    }

    /// Whether the node itself sends this kind of command, as actor 0.
    #[must_use]
    pub fn is_from_system(&self) -> bool {
        match &self.action {
            Action::Exempt { .. }
            | Action::Executed { .. }
            | Action::EndReview { .. }
            | Action::Observe { .. }
            | Action::OpenCase { .. }
            | Action::Suspend { .. }
            | Action::StartLog(_)
            | Action::AdoptDefaults { .. }
            | Action::AuditIntents(_)
            | Action::Audit(_) => true,
            // A node turns the audit trail and privacy on by itself.
            Action::Set(
                Setting::Audit { .. } | Setting::Privacy(crate::privacy::PrivacySetting::Enable { .. }),
            ) => self.actor == 0,
            Action::Compliance(action) => action.is_from_system(),
            Action::Privacy(action) => action.is_from_system(),
            Action::Recovery(action) => action.is_from_system(),
            _ => false,
        }
    }

    /// The first rules version that has this command.
    #[must_use]
    pub fn first_rules_version(&self) -> u32 {
        match &self.action {
            Action::Compliance(
                ComplianceAction::Freeze { is_added: true, .. }
                | ComplianceAction::FreezeCustomer { is_added: true, .. }
                | ComplianceAction::UpdateCase {
                    observation_count: Some(_),
                    ..
                },
            )
            | Action::AdoptDefaults { .. } => crate::FAIL_CLOSED_SINCE,
            Action::Compliance(ComplianceAction::Record(findings))
                if findings.iter().any(|it| it.observation.rule.is_some()) =>
            {
                crate::FAIL_CLOSED_SINCE
            }
            Action::Compliance(ComplianceAction::FreezeCustomer { .. }) => ledger::PARTIES_SINCE,
            Action::Compliance(ComplianceAction::LowerOverdraft { .. }) => ledger::OVERDRAFTS_SINCE,
            Action::Compliance(ComplianceAction::ConfirmHit { customers, .. }) if !customers.is_empty() => {
                ledger::PARTIES_SINCE
            }
            Action::Compliance(
                ComplianceAction::KeepTimeZone(_)
                | ComplianceAction::RecordTrialBalance { seal: Some(_), .. },
            )
            | Action::Recovery(RecoveryAction::RecordRebooking(_)) => crate::compliance::ACCOUNTING_SINCE,
            Action::Recovery(RecoveryAction::AnnounceGap(_)) => crate::recovery::ANNOUNCEMENTS_SINCE,
            Action::EndReview { .. } => crate::REVIEWS_SINCE,
            Action::Propose(new) if new.content.has_attribute_block() => ledger::ATTRIBUTES_SINCE,
            Action::Propose(new) if !new.wait.is_disclosed() => crate::REVIEWS_SINCE,
            Action::Compliance(action) if action.needs_review_rules() => crate::REVIEWS_SINCE,
            Action::Recovery(RecoveryAction::Carry(restriction)) => restriction.first_rules_version(),
            Action::Compliance(ComplianceAction::MappingTimeZone(_)) => crate::TIME_ZONE_SINCE,
            Action::Compliance(
                ComplianceAction::ConfirmHit { .. } | ComplianceAction::RevokeClearance { .. },
            ) => crate::compliance::DECISIONS_SINCE,
            Action::Compliance(_) => ledger::COMPLIANCE_SINCE,
            Action::Privacy(action) => action.first_rules_version(),
            Action::Approve { is_logged: true, .. } => crate::compliance::ACCOUNTING_SINCE,
            Action::Executed { .. } => ledger::SHARDS_SINCE,
            Action::AuditIntents(_) => crate::AUDIT_INTENTS_SINCE,
            Action::Suspend { .. } => crate::suspensions::SUSPENSIONS_SINCE,
            Action::UseApproval { overdrafts, .. } if !overdrafts.is_empty() => crate::FAIL_CLOSED_SINCE,
            Action::UseApproval { .. } | Action::Recovery(_) => ledger::RECOVERY_SINCE,
            Action::Set(setting) => setting.first_rules_version(),
            Action::OpenCase {
                kind: CaseKind::ControlFailure,
                ..
            } => crate::FAILURE_CASES_SINCE,
            Action::Propose(new) => match &new.content {
                Content::Setting(setting) => setting.first_rules_version(),
                _ => ledger::CONTROLS_SINCE,
            },
            _ => ledger::CONTROLS_SINCE,
        }
    }

    /// What screening or monitoring found, if the command records that.
    #[must_use]
    pub fn findings(&self) -> &[Finding] {
        match &self.action {
            Action::Compliance(ComplianceAction::Record(findings)) => findings,
            _ => &[],
        }
    }

    /// Serializes everything but the attachment.
    ///
    /// # Panics
    /// Never: every field can be serialized to JSON.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("strings and numbers always serialize to JSON")
    }

    /// Parses the output of [`Command::encode`]. Returns `None` for anything else, including non-canonical JSON.
    #[must_use]
    pub fn decode(json: &[u8], attachment: &[u8]) -> Option<Self> {
        let command: Self = serde_json::from_slice(json).ok()?;
        (command.encode() == json).then(|| Self {
            attachment: attachment.into(),
            ..command
        })
    }
}
