//! The commands about lost history. The journal stores them as JSON, so field names and order are part of the disk
//! format.

use crate::compliance::{
    CarriedCase, CarriedPeriod, Confirmation, PartialFreeze, Revocation, Stamp, StoredList,
};
use crate::privacy::{PrivacyAction, PrivacySetting};
use crate::{Case, Proposal, Setting};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// A step of recovery.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum RecoveryAction {
    /// Pauses an added shard until the gap with this id, and so every restriction, has arrived from shard 0.
    AwaitGap(u128),
    /// Puts a restriction of the lost history into force.
    Carry(Box<Restriction>),
    /// Takes holds and scheduled transfers off the clock. They need not exist yet.
    Suspend {
        /// The timeline whose list decides them.
        timeline: String,
        /// The ids of those that a replay will decide.
        waiting: Vec<u128>,
        /// The scheduled transfers that must never run.
        stopped: Vec<Stop>,
    },
    /// Records the loss, after all of its restrictions.
    RecordGap(Box<Gap>),
    /// Ends the wait of these transfers, because the list decides them with ordinary requests.
    Release(Vec<u128>),
    /// Ends the sender's replay, and the wait for the timelines of its list.
    EndReplay,
    /// Records when the replayed transfers in the command's attachment were first booked.
    RecordRebooking(Rebooking),
    /// Tells consumers of a loss whose content is unknown until its salvage. It restricts and forks nothing.
    AnnounceGap(Box<Gap>),
}

/// The times between which replayed transfers count earlier than they are stored, in nanoseconds since the epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Rebooking {
    /// None of them counts before this time.
    pub earliest: u64,
    /// The timestamp of the last one.
    pub latest: u64,
    /// Whether it was carried over from lost history, which may have taken some of its transfers along.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_carried: bool,
}

/// Something that stays in force although the change that caused it is lost.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[allow(missing_docs, reason = "the fields are those of the original change")]
pub enum Restriction {
    Freeze {
        account: u128,
        ordered: Stamp,
        reason: String,
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        is_added: bool,
    },
    /// The list itself is the command's attachment.
    List {
        list: StoredList,
        salt: String,
    },
    ComplianceCase(CarriedCase),
    /// A confirmation whose case has left the state.
    Confirmation(Confirmation),
    Revocation(Revocation),
    ControlCase(Case),
    /// A suspension whose case has survived.
    Suspension {
        kind: crate::CaseKind,
        subject: String,
        suspension: crate::Suspension,
    },
    Rejection(Box<Proposal>),
    Setting(Setting),
    Privacy(PrivacyChange),
    Review(Box<Proposal>),
    PartialFreeze {
        account: u128,
        order: PartialFreeze,
    },
    CustomerFreeze {
        owner: u128,
        ordered: Stamp,
        reason: String,
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        is_added: bool,
    },
    Period(Box<CarriedPeriod>),
    Overdraft {
        account: u128,
        overdraft: crate::compliance::Overdraft,
    },
}

impl Restriction {
    pub(crate) fn first_rules_version(&self) -> u32 {
        match self {
            Self::Freeze { is_added: true, .. } | Self::CustomerFreeze { is_added: true, .. } => {
                crate::FAIL_CLOSED_SINCE
            }
            Self::Review(it) | Self::Rejection(it) if it.request.content.has_attribute_block() => {
                ledger::ATTRIBUTES_SINCE
            }
            Self::Review(_) | Self::PartialFreeze { .. } => crate::REVIEWS_SINCE,
            Self::Rejection(proposal) if !proposal.request.wait.is_disclosed() => crate::REVIEWS_SINCE,
            Self::List { list, .. } if list.checked_at.is_some() || list.summary.retained.is_some() => {
                crate::REVIEWS_SINCE
            }
            Self::Period(_) => crate::compliance::ACCOUNTING_SINCE,
            Self::Overdraft { .. } => ledger::OVERDRAFTS_SINCE,
            Self::CustomerFreeze { .. } => ledger::PARTIES_SINCE,
            Self::ComplianceCase(it) if it.case.observations.iter().any(|it| it.rule.is_some()) => {
                crate::FAIL_CLOSED_SINCE
            }
            Self::ComplianceCase(case) if !case.frozen_customers.is_empty() => ledger::PARTIES_SINCE,
            Self::Setting(setting) => setting.first_rules_version().max(ledger::RECOVERY_SINCE),
            _ => ledger::RECOVERY_SINCE,
        }
    }
}

/// A change to data protection, with its original author and time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[allow(missing_docs, reason = "the types describe the variants")]
pub enum PrivacyChange {
    Action(Stamp, PrivacyAction),
    Setting(Stamp, PrivacySetting),
}

/// A scheduled transfer that was cancelled or refused in lost history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Stop {
    /// The transfer's id.
    pub id: u128,
    /// The code of its result.
    pub result: u16,
    /// The shard on which it ended.
    pub shard: u32,
    /// Who ended it, and when.
    pub ended: Stamp,
}

/// A period whose history is lost.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Gap {
    /// A random number.
    pub id: u128,
    /// How the history was lost.
    pub cause: GapCause,
    /// The time of the last entry that survived, in nanoseconds since the epoch.
    pub after: u64,
    /// The time of the last lost entry that any copy held, or `after`.
    pub known_until: u64,
    /// The timelines whose replay lists this ledger accepts.
    pub timelines: BTreeSet<String>,
    /// The names of the restrictions that the operator left out.
    pub left_out: BTreeSet<String>,
    /// After a forced failover, a hash of each carried restriction, so that salvage does not repeat one that was lifted.
    pub fingerprints: BTreeSet<String>,
    /// The last proposal number that the lost history used.
    pub last_proposal: u64,
    /// The last case number that it used.
    pub last_case: u64,
}

/// How history was lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum GapCause {
    /// The ledger was restored from its archive.
    Restore,
    /// A region took over although it was not paired.
    ForcedFailover,
    /// An operator accepted that the journal had lost its end.
    ShortenedJournal,
    /// The last blocks of a deposed region were read, some time after its failover.
    Salvage,
    /// A paired region took over by itself, and may lack the last `local` writes.
    Failover,
}

impl GapCause {
    /// The name in the API.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Restore => "restore",
            Self::Failover => "failover",
            Self::ForcedFailover => "forced_failover",
            Self::ShortenedJournal => "shortened_journal",
            Self::Salvage => "salvage",
        }
    }
}

/// The authenticated content of a replay list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ReplayList {
    /// SHA-256 over `batches`, in hexadecimal.
    pub sha256: String,
    /// SHA-256 of each batch of proofs, in hexadecimal.
    pub batches: Vec<String>,
    /// The timelines that the list is from.
    pub timelines: BTreeSet<String>,
}
