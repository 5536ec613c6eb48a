//! The data protection commands, and their text for an approver. The journal stores them as JSON, so field names and
//! order are part of the disk format.

use super::{ExpiryCounts, LegalHold, Privacy, Retention};
use serde::{Deserialize, Serialize};

/// A step that needs no second person.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum PrivacyAction {
    /// Stops the erasure and the expiry of what the hold covers.
    PlaceHold {
        /// A name that no other hold has.
        name: String,
        /// The hold.
        hold: LegalHold,
    },
    /// Makes the text of these accounts readable again. Their erasures must be pending.
    CancelErasure(Vec<u128>),
    /// Orders erasures and removes closed cases, because their retention period has ended.
    Expire {
        /// The ids of the accounts.
        accounts: Vec<u128>,
        /// The numbers of the cases.
        cases: Vec<u64>,
        /// The holds that the job has checked.
        hold_revision: u64,
    },
    /// Ends a run of the retention job.
    FinishExpiry(ExpiryCounts),
    /// Makes pending erasures irrevocable. Only then may the writer destroy their keys.
    BeginDestruction {
        /// The ids of the accounts.
        accounts: Vec<u128>,
        /// The holds that the writer has checked.
        hold_revision: u64,
        /// The freezes and cases that the writer has checked, from rules version 9.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        compliance_revision: Option<u64>,
    },
    /// Reports that the key store no longer has the keys of these accounts.
    FinishDestruction(Vec<u128>),
    /// Replaces the state of a restored ledger with the newest one in its archive.
    CarryOver(Box<Privacy>),
    /// Makes the text of pending erasures readable while it is protected, or withholds it again.
    SuspendErasure {
        /// The ids of the accounts.
        accounts: Vec<u128>,
        /// False resumes the erasures.
        is_suspended: bool,
    },
    /// Ends the caps on closed cases and erasures, for good.
    LiftCaps,
}

/// A change that needs a second person while approval is on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum PrivacySetting {
    /// Encrypts all new customer text with the keys of its accounts.
    Enable {
        /// The id of a key set that the key store holds.
        key_set: u32,
        /// Whether another copy of this ledger created the set.
        is_inherited: bool,
    },
    /// Lets a restored ledger destroy the keys that it inherited.
    Adopt,
    /// Withholds the text of accounts, and schedules the destruction of their keys.
    Erase {
        /// The ids of the accounts.
        accounts: Vec<u128>,
        /// The bank's own reference of the request.
        reference: String,
        /// Whether the grace period is skipped.
        is_immediate: bool,
        /// For the approver: the transfers with other accounts whose text is erased too.
        shared_transfers: u64,
        /// The holds that were checked.
        hold_revision: u64,
    },
    /// Ends the legal hold with this name.
    ReleaseHold(String),
    /// Replaces the retention periods.
    Retention(Retention),
    /// Refuses text with card numbers, or only counts it. It has no effect from [`crate::FAIL_CLOSED_SINCE`].
    RefuseCardNumbers(bool),
    /// Replaces the fields in which what looks like a card number is stored.
    CardNumberExemptions(std::collections::BTreeSet<String>),
}

impl PrivacyAction {
    pub(crate) fn first_rules_version(&self) -> u32 {
        match self {
            Self::SuspendErasure { .. }
            | Self::BeginDestruction {
                compliance_revision: Some(_),
                ..
            } => super::PROTECTION_SINCE,
            Self::LiftCaps => crate::UNCAPPED_SINCE,
            _ => ledger::PRIVACY_SINCE,
        }
    }

    pub(crate) fn is_from_system(&self) -> bool {
        !matches!(self, Self::PlaceHold { .. } | Self::CancelErasure(_))
    }
}

impl PrivacySetting {
    /// What the change concerns; see [`crate::Difference::item`].
    pub(crate) fn item(&self) -> String {
        match self {
            Self::Enable { .. } | Self::Adopt => "account keys".to_owned(),
            Self::Erase { accounts, .. } => {
                format!("erasure of account {}", accounts.first().unwrap_or(&0))
            }
            Self::ReleaseHold(name) => format!("legal hold {name}"),
            Self::Retention(_) => "retention periods".to_owned(),
            Self::RefuseCardNumbers(_) | Self::CardNumberExemptions(_) => "card numbers".to_owned(),
        }
    }
}

impl Privacy {
    /// The text of the item before and after a change.
    pub(crate) fn describe_change(&self, setting: &PrivacySetting) -> (String, String) {
        match setting {
            PrivacySetting::Enable { key_set, .. } => {
                let before = self
                    .keys
                    .map_or("off".to_owned(), |it| format!("key set {:08x}", it.id));
                (before, format!("key set {key_set:08x}"))
            }
            PrivacySetting::Adopt => (
                "inherited from the original ledger".to_owned(),
                "this ledger destroys keys, also for every other copy".to_owned(),
            ),
            PrivacySetting::Erase {
                accounts,
                reference,
                is_immediate,
                shared_transfers,
                ..
            } => {
                let accounts: String = accounts.iter().map(|id| format!("account {id}\n")).collect();
                let days = if *is_immediate {
                    0
                } else {
                    self.retention.grace_days
                };
                let after = format!(
                    "{accounts}the text of {shared_transfers} shared transfers becomes unreadable for the \
                     counterparties too\nthe keys are destroyed after {days} days\nreference {reference:?}"
                );
                (String::new(), after)
            }
            PrivacySetting::ReleaseHold(name) => {
                let reason = self.holds.get(name).map(|(_, hold)| hold.reason.clone());
                (reason.unwrap_or_default(), String::new())
            }
            PrivacySetting::Retention(retention) => (describe(self.retention), describe(*retention)),
            PrivacySetting::RefuseCardNumbers(refuses) => {
                let text = |refuses: bool| if refuses { "refused" } else { "counted" }.to_owned();
                (text(self.refuses_card_numbers), text(*refuses))
            }
            PrivacySetting::CardNumberExemptions(fields) => {
                let text = |fields: &std::collections::BTreeSet<String>| {
                    let lines = fields.iter().map(|it| format!("\nstored forever in {it:?}"));
                    "refused".to_owned() + &lines.collect::<String>()
                };
                (text(&self.card_number_exemptions), text(fields))
            }
        }
    }
}

fn describe(retention: Retention) -> String {
    let period = |days: Option<u32>| days.map_or("never expires".to_owned(), |it| format!("{it} days"));
    format!(
        "customer text: {}\nclosed cases: {}\ngrace period: {} days",
        period(retention.customer_text_days),
        period(retention.closed_cases_days),
        retention.grace_days
    )
}
