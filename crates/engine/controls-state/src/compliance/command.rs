//! The compliance commands. The journal stores them as JSON, so field names and order are part of the disk format.

use super::{
    AccountingSettings, Calendar, Caps, CaseStatus, CaseStep, ChartEntry, ClosedDays, ExchangeRate, Finding,
    LimitSubject, ListSummary, ScreeningSettings,
};
use serde::{Deserialize, Serialize};

/// A step that needs no second person.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum ComplianceAction {
    /// Puts the list in the command's attachment into force.
    ImportList {
        /// The list.
        list: ListSummary,
        /// Random text, in case this is the first list.
        salt: String,
        /// Whether the list may be older or much shorter than the one that it replaces.
        is_forced: bool,
    },
    /// Reports that all account holders and waiting payments were screened.
    FinishRescreen {
        /// The revision of the lists and settings that was used.
        revision: u64,
    },
    /// Opens or extends cases, and refuses, blocks or freezes their targets.
    Record(Vec<Finding>),
    /// Records a step in the work on a case.
    UpdateCase {
        /// The case's number.
        case: u64,
        /// The step.
        step: CaseStep,
        /// The encrypted comment or reason, in Base64.
        note: Option<String>,
        /// The number of observations on which the step rests. It is refused if the case has another number.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        observation_count: Option<u64>,
    },
    /// Closes an escalated sanctions case as a true hit, which then outranks every clearance of its party.
    ConfirmHit {
        /// The case's number.
        case: u64,
        /// The encrypted reason, in Base64.
        note: Option<String>,
        /// The customers who hold the accounts that were hit. They are frozen.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        customers: Vec<u128>,
    },
    /// Ends a clearance, and starts a rescreen.
    RevokeClearance {
        /// The number of the cleared case, which may have left the state.
        case: u64,
        /// Why.
        reason: String,
    },
    /// Stops all transfers from and to an account.
    Freeze {
        /// The account's id.
        account: u128,
        /// Why.
        reason: String,
        /// Whether earlier orders stay. Before [`crate::FAIL_CLOSED_SINCE`], an order replaces the previous one.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        is_added: bool,
    },
    /// Completes a closed period with the trial balance in the command's attachment.
    RecordTrialBalance {
        /// The period's cut-off.
        cutoff: u64,
        /// SHA-256 of all balances at the cut-off, in hexadecimal.
        sha256: String,
        /// See [`super::Period::seal`].
        #[serde(default, skip_serializing_if = "Option::is_none")]
        seal: Option<String>,
    },
    /// Appends the encrypted record in the command's attachment to an account's reconciliation.
    Reconcile {
        /// The clearing account's id.
        account: u128,
        /// The number of records on which this one builds.
        sequence: u64,
    },
    /// Tells all shards the zone of the payment mapping. It moves no limit's day.
    MappingTimeZone(Option<String>),
    /// Notes that the list from this source has no new edition.
    CheckList(String),
    /// Adds an order that lets credits through.
    FreezePartly {
        /// The account's id.
        account: u128,
        /// Why.
        reason: String,
        /// See [`super::PartialFreeze::amount`].
        amount: Option<u128>,
    },
    /// Freezes all accounts of a customer, including those that are opened later.
    FreezeCustomer {
        /// The accounts' owner.
        owner: u128,
        /// Why.
        reason: String,
        /// As in [`Self::Freeze`].
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        is_added: bool,
    },
    /// Names the bank's zone before it changes for the first time; see [`super::FirstZone`].
    KeepTimeZone(String),
    /// Lowers an account's overdraft limit, unless it is lower already.
    LowerOverdraft {
        /// The account's id.
        account: u128,
        /// In minor units.
        limit: u128,
    },
}

/// A change that needs a second person while approval is on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum ComplianceSetting {
    /// Replaces the settings of screening.
    Screening(ScreeningSettings),
    /// Removes the list from this source.
    RemoveList(String),
    /// Sets or removes a limit.
    Limit {
        /// The ledger whose transfers count.
        ledger: u32,
        /// Whose transfers count.
        subject: LimitSubject,
        /// `None` removes the limit.
        caps: Option<Caps>,
        /// The calendar of all limits with local days, unless the time zone is set.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        calendar: Option<Calendar>,
    },
    /// Closes a sanctions case as a false hit.
    ClearHit {
        /// The case's number.
        case: u64,
        /// The encrypted reason, in Base64.
        note: Option<String>,
        /// The status that its maker saw. Absent before [`crate::FAIL_CLOSED_SINCE`].
        #[serde(default, skip_serializing_if = "Option::is_none")]
        status: Option<CaseStatus>,
    },
    /// Withdraws the confirmation of a sanctions case, so that it can be decided again.
    ReopenHit {
        /// The case's number.
        case: u64,
        /// The encrypted reason, in Base64.
        note: Option<String>,
    },
    /// Ends the freeze of an account.
    Unfreeze {
        /// The account's id.
        account: u128,
        /// Why.
        reason: String,
    },
    /// Replaces the JSON text of the monitoring rules. `None` turns monitoring off.
    Monitoring(Option<String>),
    /// Closes the period before a cut-off, for good.
    ClosePeriod {
        /// In nanoseconds since the epoch.
        cutoff: u64,
        /// A name for people.
        name: String,
        /// Absent under earlier rules.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        days: Option<ClosedDays>,
        /// In a proposal that has `days`: a hash of the figures that its maker saw.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        figures: Option<String>,
    },
    /// Discards the statements, matches and breaks of the clearing account with this id. They remain in the journal.
    ResetReconciliation(u128),
    /// Sets the bank's time zone.
    TimeZone(Calendar),
    /// Replaces the chart of accounts of the open period. The codes ascend.
    Chart(Vec<ChartEntry>),
    /// Ends the freeze of a customer. An account stays frozen if it has a cause of its own.
    UnfreezeCustomer {
        /// The accounts' owner.
        owner: u128,
        /// Why.
        reason: String,
        /// The time of the one order that is lifted. `None` lifts all causes.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        order: Option<u64>,
    },
    /// Sets whether the accounts of one owner are one customer. It ends no freeze.
    OwnersAreCustomers(bool),
    /// Lifts or reduces one order.
    NarrowFreeze {
        /// The account's id.
        account: u128,
        /// The time of the order.
        order: u64,
        /// The amount that stays frozen.
        amount: u128,
        /// Why.
        reason: String,
    },
    /// Ends the screening of the names that the edition in force has removed.
    DropRetained {
        /// The list's publisher.
        source: String,
        /// The hash of the edition.
        sha256: String,
    },
    /// Replaces the accounting settings of the open period.
    Accounting(AccountingSettings),
    /// Adds or replaces the rates of days that are not closed.
    Rates(Vec<ExchangeRate>),
    /// Sets an account's overdraft limit.
    Overdraft {
        /// The account's id.
        account: u128,
        /// In minor units.
        limit: u128,
    },
}

impl ComplianceSetting {
    pub(crate) fn needs_accounting_rules(&self) -> bool {
        match self {
            Self::ClosePeriod { days, .. } => days.is_some(),
            Self::Chart(entries) => entries.iter().any(|it| it.opposite_code.is_some()),
            other => matches!(other, Self::Accounting(_) | Self::Rates(_)),
        }
    }

    pub(crate) fn needs_review_rules(&self) -> bool {
        match self {
            Self::Screening(it) => it.dismisses_by_birth_date || !it.countries.is_empty(),
            other => matches!(other, Self::NarrowFreeze { .. } | Self::DropRetained { .. }),
        }
    }

    pub(crate) fn uses_time_zone(&self) -> bool {
        match self {
            Self::Limit { caps, calendar, .. } => {
                calendar.is_some() || caps.is_some_and(|it| it.has_local_days)
            }
            other => matches!(other, Self::TimeZone(_)),
        }
    }
}

impl ComplianceAction {
    pub(crate) fn needs_review_rules(&self) -> bool {
        match self {
            Self::ImportList { list, .. } => list.retained.is_some(),
            other => matches!(other, Self::CheckList(_) | Self::FreezePartly { .. }),
        }
    }

    pub(crate) fn is_from_system(&self) -> bool {
        matches!(
            self,
            Self::FinishRescreen { .. } | Self::Record(_) | Self::RecordTrialBalance { .. }
        )
    }
}
