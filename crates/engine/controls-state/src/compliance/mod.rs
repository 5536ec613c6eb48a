//! The replicated state of the compliance controls: sanctions lists, limits, freezes, monitoring rules, their cases,
//! closed periods and the records of reconciliations.
//!
//! The state matches no names. The writer screens a request before it is sequenced, and journals its [`Finding`]s in
//! the same block, so a better matcher never changes a replay. Names appear here only as ciphertext and salted hashes.
//! [`Usage`] enforces this state on each transfer.

mod accounting;
mod bank_accounts;
mod calendar;
mod case_alerts;
mod case_table;
mod cases;
mod charges;
mod clearance_table;
mod command;
mod customers;
mod decisions;
pub mod default_codes;
mod freeze_orders;
mod guard;
mod limits;
mod overdrafts;
mod refusal;
mod settings;

pub use accounting::{
    ACCOUNTING_SINCE, AccountingSettings, CHART_SINCE, CarriedPeriod, ChartEntry, ClosedDays, ExchangeRate,
    FirstZone, Period,
};
pub(crate) use accounting::{CHART_ITEM, RATES_ITEM, SETTINGS_ITEM, TIME_ZONE_ITEM};
pub use bank_accounts::exempt_accounts;
pub use calendar::{Calendar, Day};
pub use case_table::CaseOutline;
pub(crate) use case_table::merge;
pub use cases::{
    CarriedCase, CaseEvent, CaseStatus, CaseStep, ComplianceCase, DISMISSED_HIT, Finding, Observation, Target,
};
pub use command::{ComplianceAction, ComplianceSetting};
pub(crate) use customers::customer_freeze_item;
pub use decisions::{AccountPair, Confirmation, DECISIONS_SINCE, HitKey, Revocation};
pub use freeze_orders::PartialFreeze;
pub use guard::{Sides, Usage};
pub use limits::{Caps, Counter, Counters, LimitSubject};
pub use overdrafts::Overdraft;
pub(crate) use overdrafts::overdraft_item;
pub use refusal::ComplianceRefusal;
pub(crate) use settings::{case_status_item, freeze_item, removal_item};

use rpds::RedBlackTreeMapSync as Map;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// All compliance controls. Each is off until it is configured.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Compliance {
    /// The number of commands that were applied.
    revision: u64,
    /// Increases whenever the limit or the freeze of any account may have changed.
    account_revision: u64,
    screening: Screening,
    /// By ledger and subject.
    #[serde(with = "pairs")]
    limits: Map<(u32, LimitSubject), Caps>,
    /// By account id.
    #[serde(with = "pairs")]
    freezes: Map<u128, Freeze>,
    /// The cases that block a hold, a scheduled transfer or a transfer in review, by its id.
    #[serde(with = "pairs")]
    blocked: Map<u128, BTreeSet<u64>>,
    cases: cases::Cases,
    #[serde(default, skip_serializing_if = "decisions::Decisions::is_unused")]
    decisions: decisions::Decisions,
    monitoring: Option<bank_accounts::MonitoringRules>,
    /// By cut-off.
    #[serde(with = "pairs")]
    periods: Map<u64, Period>,
    /// The journal time of each reconciliation record, by clearing account and sequence number.
    #[serde(with = "pairs")]
    reconciliations: Map<(u128, u64), u64>,
    #[serde(default, skip_serializing_if = "calendar::ZoneState::is_unused")]
    zone: calendar::ZoneState,
    /// The charts of accounts, by the first time to which each applies.
    #[serde(default, with = "pairs", skip_serializing_if = "Map::is_empty")]
    charts: Map<u64, Vec<ChartEntry>>,
    #[serde(default, skip_serializing_if = "customers::Customers::is_unused")]
    customers: customers::Customers,
    #[serde(default, skip_serializing_if = "accounting::Accounting::is_unused")]
    accounting: accounting::Accounting,
    /// By account id.
    #[serde(default, with = "pairs", skip_serializing_if = "Map::is_empty")]
    overdrafts: Map<u128, Overdraft>,
    /// Follows from [`crate::Controls::has_safe_defaults`].
    #[serde(skip)]
    has_default_codes: bool,
    /// The default codes that accounts had before they stood for kinds.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    earlier_codes: BTreeSet<u16>,
}

/// The sanctions lists and how names are compared with them. Screening is on while there is a list.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Screening {
    /// Increases with each change to the lists or the settings.
    pub revision: u64,
    /// The last revision against which all account holders and waiting payments were screened.
    pub rescreened: u64,
    /// The lists, by source.
    pub lists: BTreeMap<String, StoredList>,
    /// The settings.
    pub settings: ScreeningSettings,
    /// Random text that is hashed with each name. The first import chooses it.
    pub salt: String,
    /// The number of [`DISMISSED_HIT`] cases so far, if there were any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dismissed_hits: Option<u32>,
}

/// The matcher's default, for those who compare settings without it.
pub const DEFAULT_THRESHOLD_PERCENT: u8 = 80;

/// How names are screened.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ScreeningSettings {
    /// The lowest score of a hit, in percent. `None` is the matcher's default.
    pub threshold_percent: Option<u8>,
    /// Metadata fields that are screened in addition to the built-in ones.
    pub fields: BTreeSet<String>,
    /// The rules for payments, by a country's ISO 3166 code or a territory's name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub countries: BTreeMap<String, CountryAction>,
    /// Whether the date of birth in an account's metadata can dismiss a hit on its holder.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub dismisses_by_birth_date: bool,
    /// The [`DEFAULT_FIELDS`] that are not screened. Empty before [`crate::FAIL_CLOSED_SINCE`].
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub removed_fields: BTreeSet<String>,
}

/// The fields of free text that are screened unless the settings remove them.
pub const DEFAULT_FIELDS: [&str; 3] = ["description", "reference", "remittance"];

impl ScreeningSettings {
    /// The [`DEFAULT_FIELDS`] that are in force.
    pub fn default_fields(&self) -> impl Iterator<Item = &'static str> {
        DEFAULT_FIELDS
            .into_iter()
            .filter(|it| !self.removed_fields.contains(*it))
    }
}

/// What becomes of a payment that involves a country. A later variant is stricter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CountryAction {
    /// It is a hit that an officer can clear.
    Review,
    /// It is refused, whatever an officer decides.
    Refuse,
}

/// What the state knows of a sanctions list. Its entries are in the journal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ListSummary {
    /// The publisher, such as `un`. A newer list from the same source replaces the older one.
    pub source: String,
    /// The date of publication as `YYYY-MM-DD`, if the file states it.
    pub published: Option<String>,
    /// The number of listed parties.
    pub entries: u32,
    /// The number of their names and aliases.
    pub names: u32,
    /// SHA-256 of the encoded list, in hexadecimal.
    pub sha256: String,
    /// Set while the names that this edition has removed stay in force: the number of the entries that hold them, which follow the
    /// edition's own in the journal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retained: Option<u32>,
}

/// A list in force.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredList {
    /// The list.
    pub summary: ListSummary,
    /// Who imported it and when. The journal entry at that time holds the list.
    pub imported: Stamp,
    /// When the same edition was last imported again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checked_at: Option<u64>,
}

impl StoredList {
    /// When somebody last looked for a new edition, in nanoseconds since the epoch.
    #[must_use]
    pub fn last_check(&self) -> u64 {
        self.checked_at.unwrap_or(self.imported.at)
    }
}

/// Who did something, and when.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stamp {
    /// The user's actor number, or 0.
    pub by: u64,
    /// In nanoseconds since the epoch.
    pub at: u64,
}

/// Why an account or a customer is frozen. The freeze ends with its last cause.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Freeze {
    /// When the freeze began, in nanoseconds since the epoch.
    pub since: u64,
    /// The orders that stop all transfers, each with its reason.
    #[serde(default, rename = "order", with = "freeze_orders::one_or_many")]
    pub total: Vec<(Stamp, String)>,
    /// The cases in which the account's holder is a hit.
    pub cases: BTreeSet<u64>,
    /// The frozen customer to whom the account belongs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub customer: Option<u128>,
    /// The orders that let credits through.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub partial: Vec<PartialFreeze>,
}

impl Freeze {
    fn beginning_at(since: u64) -> Self {
        Self {
            since,
            ..Self::default()
        }
    }

    fn has_cause(&self) -> bool {
        self.is_total() || !self.partial.is_empty()
    }

    /// Removes the causes that concern this account or customer alone.
    fn lift(&mut self) {
        self.total.clear();
        self.cases.clear();
        self.partial.clear();
    }
}

impl Screening {
    /// Whether any list is in force.
    #[must_use]
    pub fn is_on(&self) -> bool {
        !self.lists.is_empty()
    }

    /// Whether account holders and waiting payments still have to be screened against a change. Until then, no hold
    /// is posted and no scheduled transfer is applied.
    #[must_use]
    pub fn is_rescreen_due(&self) -> bool {
        self.is_on() && self.rescreened < self.revision
    }
}

impl Compliance {
    /// Whether no control was ever configured.
    #[must_use]
    pub fn is_unused(&self) -> bool {
        self.revision == 0
    }

    /// Whether a snapshot can leave this state out.
    pub(crate) fn is_default(&self) -> bool {
        self.is_unused() && self.customers.is_unused() && self.earlier_codes.is_empty()
    }

    /// Increases with each change, such as a freeze or a finding.
    #[must_use]
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// The lists and the settings of screening.
    #[must_use]
    pub fn screening(&self) -> &Screening {
        &self.screening
    }

    /// The frozen accounts, by id.
    pub fn freezes(&self) -> impl ExactSizeIterator<Item = (&u128, &Freeze)> {
        self.freezes.iter()
    }

    /// The freeze of an account, if it is frozen.
    #[must_use]
    pub fn freeze(&self, account: u128) -> Option<&Freeze> {
        self.freezes.get(&account)
    }

    /// The JSON text of the monitoring rules, or `None` while monitoring is off.
    #[must_use]
    pub fn monitoring(&self) -> Option<&str> {
        self.monitoring.as_ref().map(|rules| rules.json.as_str())
    }

    /// The journal times of a clearing account's reconciliation records, from a sequence number on.
    pub fn reconciliation_records(&self, account: u128, first: u64) -> impl DoubleEndedIterator<Item = u64> {
        let records = self.reconciliations.range((account, first)..=(account, u64::MAX));
        records.map(|(_, at)| *at)
    }

    /// The accounts that were ever reconciled, in ascending order.
    pub fn clearing_accounts(&self) -> impl Iterator<Item = u128> {
        let after = |account: &u128| self.reconciliations.range((*account, u64::MAX)..).next();
        let first = self.reconciliations.first().map(|(key, _)| key.0);
        std::iter::successors(first, move |account| after(account).map(|(key, _)| key.0))
    }

    fn next_reconciliation_sequence(&self, account: u128) -> u64 {
        let mut records = self.reconciliations.range((account, 0)..=(account, u64::MAX));
        records.next_back().map_or(0, |(key, _)| key.1 + 1)
    }

    /// Applies an action that has passed [`Self::check`]. New cases get the numbers after `last_case_id`.
    pub(crate) fn apply(&mut self, now: u64, actor: u64, last_case_id: u64, action: &ComplianceAction) {
        self.revision += 1;
        let stamp = Stamp { by: actor, at: now };
        match action {
            ComplianceAction::ImportList { list, salt, .. } => {
                let stored = StoredList {
                    summary: list.clone(),
                    imported: stamp,
                    checked_at: None,
                };
                self.screening.lists.insert(list.source.clone(), stored);
                self.screening.revision += 1;
                if self.screening.salt.is_empty() {
                    self.screening.salt.clone_from(salt);
                }
            }
            ComplianceAction::FinishRescreen { revision } => {
                self.screening.rescreened = self.screening.rescreened.max(*revision);
            }
            ComplianceAction::MappingTimeZone(name) => self.zone.mapping_zone.clone_from(name),
            ComplianceAction::Record(findings) => self.record(now, last_case_id, findings),
            ComplianceAction::UpdateCase { case, step, note, .. } => {
                let (step, note) = (*step, note.clone());
                self.update_case(*case, CaseEvent { stamp, step, note });
            }
            ComplianceAction::ConfirmHit {
                case,
                note,
                customers,
            } => {
                for owner in customers {
                    self.edit_customer_freeze(now, *owner, |freeze| freeze.cases.extend([*case]));
                }
                let (step, note) = (CaseStep::Confirm, note.clone());
                self.decide(*case, CaseEvent { stamp, step, note });
            }
            ComplianceAction::RevokeClearance { case, reason } => self.revoke_clearance(*case, stamp, reason),
            ComplianceAction::Freeze {
                account,
                reason,
                is_added,
            } => {
                self.edit_freeze(now, *account, |freeze| freeze.order_all(stamp, reason, *is_added));
            }
            ComplianceAction::FreezePartly {
                account,
                reason,
                amount,
            } => {
                let order = PartialFreeze {
                    ordered: stamp,
                    reason: reason.clone(),
                    amount: *amount,
                };
                self.edit_freeze(now, *account, |freeze| freeze.partial.push(order));
            }
            ComplianceAction::LowerOverdraft { account, limit } => {
                self.set_overdraft(*account, self.overdraft(*account).limit.min(*limit));
            }
            ComplianceAction::CheckList(source) => {
                if let Some(list) = self.screening.lists.get_mut(source) {
                    list.checked_at = Some(now);
                }
            }
            ComplianceAction::FreezeCustomer {
                owner,
                reason,
                is_added,
            } => {
                self.edit_customer_freeze(now, *owner, |freeze| freeze.order_all(stamp, reason, *is_added));
            }
            ComplianceAction::KeepTimeZone(name) => {
                let (name, until) = (name.clone(), now);
                self.accounting
                    .first_zone
                    .get_or_insert(FirstZone { name, until });
            }
            ComplianceAction::RecordTrialBalance { cutoff, sha256, seal } => {
                if let Some(period) = self.periods.get_mut(cutoff) {
                    period.trial_balance = Some((now, sha256.clone()));
                    period.seal.clone_from(seal);
                }
            }
            ComplianceAction::Reconcile { account, sequence } => {
                self.reconciliations.insert_mut((*account, *sequence), now);
            }
        }
    }

    /// Begins or ends the freeze of hit holders on an added shard, for the time until shard 0 has opened their cases.
    pub(crate) fn freeze_until_recorded(&mut self, now: u64, findings: &[Finding], is_waiting: bool) {
        const NO_CASE_YET: u64 = 0;
        for finding in findings.iter().filter(|it| it.opens_case()) {
            if let Target::Holder(account) = finding.target {
                self.edit_freeze(now, account, |freeze| {
                    freeze.cases.remove(&NO_CASE_YET);
                    freeze.cases.extend(is_waiting.then_some(NO_CASE_YET));
                });
            }
        }
    }

    /// Makes every request outdated that was screened, or found to need no screening, before now.
    pub(crate) fn outdate_screening(&mut self) {
        self.revision += 1;
        self.screening.revision += 1;
    }

    /// Screens all holders again, because names were withheld meanwhile or a clearance has ended.
    pub(crate) fn request_rescreen(&mut self) {
        self.screening.revision += u64::from(self.screening.is_on());
    }

    /// Changes the causes of an account's freeze, and thereby freezes or unfreezes it.
    fn edit_freeze(&mut self, now: u64, account: u128, edit: impl FnOnce(&mut Freeze)) {
        let mut freeze = self
            .freezes
            .get(&account)
            .cloned()
            .unwrap_or_else(|| Freeze::beginning_at(now));
        edit(&mut freeze);
        if freeze.has_cause() {
            self.freezes.insert_mut(account, freeze);
        } else {
            self.freezes.remove_mut(&account);
        }
        self.account_revision += 1;
    }
}

/// Serializes a map as a list of pairs, because JSON has only strings as keys.
pub(crate) mod pairs {
    use super::Map;
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    pub fn serialize<K, V, S>(map: &Map<K, V>, serializer: S) -> Result<S::Ok, S::Error>
    where
        K: Ord + Serialize,
        V: Serialize,
        S: Serializer,
    {
        serializer.collect_seq(map)
    }

    pub fn deserialize<'de, K, V, D>(deserializer: D) -> Result<Map<K, V>, D::Error>
    where
        K: Ord + Deserialize<'de>,
        V: Deserialize<'de>,
        D: Deserializer<'de>,
    {
        Ok(Vec::deserialize(deserializer)?.into_iter().collect())
    }
}
