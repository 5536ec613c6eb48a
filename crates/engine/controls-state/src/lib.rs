//! The state machine for internal controls: two-person approval, cases, the settings of the audit trail, and
//! the [`compliance`] and [`privacy`] controls.
//!
//! [`Controls::requirement`] says whether a command needs a second person. The sequencer refuses such a command, and
//! replay treats it as a divergence, unless the entry directly before it granted a permit for exactly that command.
//! A command that [`Controls::refusal`] rejects is never journaled, so these commands have no result codes.
//!
//! The crate must not perform I/O, read clocks or draw randomness.
//!
//! # File map
//!
//! - How restore, shards, approval and erasure treat each kind of change: `contract/table.rs`.
//! - What needs approval: `protection.rs`. Who may approve, and caps: `refusal.rs`.
//! - Proposals and their lifetime: `proposals.rs`. Their contents: `content.rs`.
//! - Payments in review: `reviews.rs`. Cases of exceptions and intrusions: `cases.rs`.
//! - Sanctions and AML cases: `compliance/cases.rs`, `compliance/case_alerts.rs`. Clearances: `compliance/decisions.rs`.
//! - Validation of compliance commands: `compliance/refusal.rs`.
//! - Enforcement on each transfer: `compliance/guard.rs`.
//! - Limits: `compliance/limits.rs`. Overdraft limits: `compliance/overdrafts.rs`.
//! - Freezes: `compliance/freeze_orders.rs`, `compliance/customers.rs`.
//! - Closed periods and the chart of accounts: `compliance/accounting.rs`.
//! - The bank's day: `compliance/calendar.rs`. Accounting dates: `accounting_dates.rs`.
//! - Erasures, legal holds, retention and grace periods: `privacy/`.
//! - The audit trail's settings: `audit.rs`. Suspensions: `suspensions.rs`.
//! - Gaps in history: `recovery/`. The defaults of a new ledger: `defaults.rs`.

#![deny(missing_docs)]

pub mod accounting_dates;
mod apply;
mod approval_log;
mod audit;
mod audit_intents;
mod cases;
mod command;
pub mod compliance;
mod content;
pub mod contract;
mod defaults;
mod ended_keys;
mod events;
mod lifetime_caps;
pub mod privacy;
mod proposals;
mod protection;
pub mod recovery;
mod refusal;
mod reviews;
mod sharding;
mod snapshot;
mod suspensions;

pub use approval_log::PaymentApproval;
pub use audit::{AuditBatch, AuditSettings, LogIdentity, UserActivity, Witness};
pub use audit_intents::{AUDIT_INTENTS_SINCE, IntentAction};
pub use cases::{Case, CaseClosure, CaseKind, FAILURE_CASES_SINCE};
pub use command::{Action, Command, Exception};
pub use content::{Content, Difference, ExternalSubject, Operation, Setting};
pub use lifetime_caps::UNCAPPED_SINCE;
pub use proposals::{Decision, NewProposal, Proposal, ProposalStatus};
pub use protection::{AmountRule, ApprovalRules, GuardedCommand, Permit, Reason};
pub use refusal::{Refusal, is_approver};
pub use reviews::{APPROVAL_REQUIRED, REVIEWS_SINCE, WaitKind};
pub use sharding::NotWithShards;
pub use snapshot::RestoreError;
pub use suspensions::{Suspended, Suspension};

use ledger::TransferId;
use rpds::RedBlackTreeMapSync as Map;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The role whose holders may approve proposals.
pub const APPROVER: &str = "approver";

/// The first rules version with a time zone.
pub const TIME_ZONE_SINCE: u32 = 9;

/// The first rules version with [safe defaults](Controls::has_safe_defaults). From it, every freeze is an order of its own,
/// and a clearance depends on its case's status.
pub const FAIL_CLOSED_SINCE: u32 = 11;

const SECOND_NS: u64 = 1_000_000_000;
/// The period of daily totals.
pub const DAY_NS: u64 = 86_400 * SECOND_NS;

/// The state of all controls. A clone shares its memory with the original.
#[derive(Clone, Debug, Default)]
pub struct Controls {
    revision: u64,
    /// `None` while approval is off.
    approval: Option<Arc<ApprovalRules>>,
    unconfirmed_ledgers: Arc<BTreeSet<u32>>,
    has_safe_defaults: bool,
    proposals: Map<u64, Arc<Proposal>>,
    last_proposal: u64,
    approval_log: approval_log::ApprovalLog,
    /// Derived from the proposals: the latest review of each maker and first transfer.
    reviews: Map<(u64, TransferId), u64>,
    /// The proposal and position of each transfer that belongs to an approved payment file.
    approved_payments: Map<TransferId, (u64, usize)>,
    /// By maker and ledger: the day, and the sum of that day's transfers without approval.
    daily_totals: Map<(u64, u32), (u64, u128)>,
    /// For each user, the other users who were shown one of their API keys in full.
    key_holders: Map<u64, BTreeSet<u64>>,
    external: Map<ExternalSubject, content::ExternalValue>,
    /// Valid only for the next entry, which is in the same block.
    permit: Option<Arc<Permit>>,
    cases: Map<u64, Arc<Case>>,
    /// Derived from the open cases, so that no request has to search them.
    suspension_ends: Arc<BTreeMap<Suspended, u64>>,
    audit: audit::AuditState,
    compliance: compliance::Compliance,
    privacy: privacy::Privacy,
    recovery: recovery::Recovery,
    /// Whether a shard was ever added.
    is_sharded: bool,
}

impl Controls {
    /// Increases whenever anything that a reader can see changes.
    #[must_use]
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// The approval rules, or `None` while approval is off.
    #[must_use]
    pub fn approval(&self) -> Option<&ApprovalRules> {
        self.approval.as_deref()
    }

    /// Screening, limits, freezes, their cases, and closed periods.
    #[must_use]
    pub fn compliance(&self) -> &compliance::Compliance {
        &self.compliance
    }

    /// Erasures, legal holds and retention periods.
    #[must_use]
    pub fn privacy(&self) -> &privacy::Privacy {
        &self.privacy
    }

    /// Whether approval or the audit trail is on.
    #[must_use]
    pub fn is_active(&self) -> bool {
        self.approval.is_some() || self.is_audit_enabled()
    }
}
