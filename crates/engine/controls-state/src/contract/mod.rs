//! Declares how restore, shards, approval, erasure and the audit trail treat each kind of state change.
//!
//! Those mechanisms read the [`Contract`] instead of naming commands. No match here has a wildcard, so a new command
//! does not compile until it has a kind, and a new kind not until it has a contract.

#![deny(clippy::wildcard_enum_match_arm)]

mod kinds;
mod table;

pub use table::ChangeKind;

/// How the other features treat one kind of state change.
#[derive(Clone, Copy, Debug)]
#[allow(missing_docs, reason = "the types describe the fields")]
pub struct Contract {
    pub title: &'static str,
    pub restore: Restore,
    pub shards: Shards,
    pub approval: Approval,
    pub personal_data: PersonalData,
    pub audit_subject: AuditSubject,
}

/// What becomes of a change in lost history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Restore {
    /// It goes on the replay list.
    Replayed,
    /// What it restricts stays in force, and the rest is undone and named.
    Carried(Carrier),
    /// It is undone and named.
    Undone,
    /// It has no effect of its own that a person would miss.
    Internal,
}

/// A part of the state whose restrictions are carried over together.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[allow(missing_docs, reason = "`rule` describes each variant")]
pub enum Carrier {
    Schedule,
    Access,
    Policies,
    ApprovalRules,
    Rejections,
    Reviews,
    ControlCases,
    Audit,
    Lists,
    Screening,
    ComplianceCases,
    Freezes,
    Customers,
    Limits,
    Overdrafts,
    Monitoring,
    Periods,
    Privacy,
    Webhooks,
    Durability,
}

impl Carrier {
    /// The rule, as the manual states it.
    #[must_use]
    pub fn rule(self) -> &'static str {
        match self {
            Self::Schedule => "Cancellations and failures stay; executions are replayed",
            Self::Access => "Revocations stay; grants are undone",
            Self::Policies => "An added `forbid` and a removed `permit` stay",
            Self::ApprovalRules => "The stricter rules stay",
            Self::Rejections => "A rejection stays",
            Self::Reviews => "A review stays, with its outcome",
            Self::ControlCases => "Open cases stay; closings are undone",
            Self::Audit => "The trail stays on, with added witnesses",
            Self::Lists => "The newest list stays; a removal is undone",
            Self::Screening => "The lower threshold, added fields and stricter country rules stay",
            Self::ComplianceCases => "Open cases, confirmations and revocations stay; clearing is undone",
            Self::Freezes => "A freeze stays; lifting or narrowing an earlier one is undone",
            Self::Customers => "Turning it on stays; turning it off is undone",
            Self::Limits => "The lower caps stay",
            Self::Overdrafts => "The lower limit stays; debits under a higher one are replayed",
            Self::Monitoring => "Monitoring stays on; changed rules are undone",
            Self::Periods => {
                "A close stays, with its chart, settings and rates; later changes of those are undone"
            }
            Self::Privacy => "The newest state stays, and so does a legal hold that was released",
            Self::Webhooks => "Removals, edits and new secrets stay; additions are undone",
            Self::Durability => "The higher durability stays",
        }
    }
}

/// Which shards apply a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shards {
    /// Shard 0 decides it, and every shard applies it.
    Replicated,
    /// Only shard 0 holds it.
    FirstOnly,
    /// Each shard makes its own.
    Local,
}

/// Whether a change needs a second person while approval is on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Approval {
    /// It becomes a proposal, unless it changes nothing.
    Always,
    /// It becomes a proposal under this condition.
    If(&'static str),
    /// Under this condition, its maker needs an approved [`crate::Operation`] and then repeats the request.
    Beforehand(&'static str),
    /// It needs none, for this reason.
    Never(&'static str),
    /// No user can make it.
    System,
}

/// The personal data that a change can store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PersonalData {
    /// It stores none.
    None,
    /// Customers' text, encrypted under the keys of its accounts, which an erasure destroys.
    AccountKey,
    /// Customers' text, encrypted under a data key. An erasure does not reach it.
    DataKey,
    /// Free text by staff. It stays in the journal, so it must not name a customer.
    StaffText,
    /// Data about staff, which stays in the journal.
    Staff,
}

/// The kind of id by which the audit record of a change can be found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "the names say everything")]
pub enum AuditSubject {
    None,
    Account,
    Transfer,
    Ledger,
    User,
    Proposal,
    Case,
}
