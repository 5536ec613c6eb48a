//! The replicated state of data protection: which accounts are erased, legal holds, retention periods, and whether card
//! numbers are refused.
//!
//! The state holds no key. It names the key set in the key store, and it orders each destruction with the legal holds
//! and cases that forbid it. A restore carries this state over from the newest timeline.

mod command;
mod erasure_table;
mod refusal;

pub use command::{PrivacyAction, PrivacySetting};
pub use erasure_table::Destruction;
pub use refusal::{ACCOUNTS_PER_COMMAND_MAX, PrivacyRefusal};

use crate::DAY_NS;
use crate::compliance::{Stamp, pairs};
use rpds::RedBlackTreeMapSync as Map;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The first rules version that suspends erasures, and keeps erased accounts closed.
pub const PROTECTION_SINCE: u32 = 9;

/// All data protection controls. Each is off until it is configured.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Privacy {
    /// The number of commands that were applied.
    revision: u64,
    keys: Option<KeySetInUse>,
    erasures: erasure_table::ErasureTable,
    /// Increases whenever keys are to be destroyed.
    destruction_revision: u64,
    /// By name.
    #[serde(with = "pairs")]
    holds: Map<String, (Stamp, LegalHold)>,
    /// Increases with each new hold.
    hold_revision: u64,
    retention: Retention,
    last_expiry: Option<(u64, ExpiryCounts)>,
    refuses_card_numbers: bool,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    card_number_exemptions: BTreeSet<String>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_uncapped: bool,
}

/// The key set that encrypts new customer text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KeySetInUse {
    /// Its id in the key store.
    pub id: u32,
    /// When it came into use, in nanoseconds since the epoch. No destruction reaches older text.
    pub since: u64,
    /// Whether this ledger is a restored copy, which may use the keys but not destroy any.
    pub is_inherited: bool,
}

/// The erasure of one account's text.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Erasure {
    /// Who ordered it. The retention job is actor 0.
    pub ordered: Stamp,
    /// The bank's own reference of the request.
    pub reference: String,
    /// How far it has come.
    pub stage: ErasureStage,
    /// Whether its text is readable again, because a hold, a freeze or a case protects it. Only while it is pending.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_suspended: bool,
}

/// How far an erasure has come. The text is withheld from readers at every stage, unless it is suspended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ErasureStage {
    /// It can still be cancelled. The key is destroyed from this time on.
    Pending(u64),
    /// Nothing can stop it any more, but the key store may still have the key.
    Destroying,
    /// The key store was read back without the key at this time.
    Destroyed(u64),
}

/// An order to keep data. It covers the listed accounts and those of the owner, or else everything.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LegalHold {
    /// Why.
    pub reason: String,
    /// The `user_data_128` of the covered accounts, including future ones.
    pub owner: Option<u128>,
    /// The ids of the covered accounts.
    pub accounts: BTreeSet<u128>,
}

/// How long each class of data is kept. Without a period, it never expires and may be erased at any time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Retention {
    /// For an account's text, from the closing of the account.
    pub customer_text_days: Option<u32>,
    /// For a compliance case, from its closing.
    pub closed_cases_days: Option<u32>,
    /// From the order of an erasure to the destruction of its keys.
    pub grace_days: u32,
}

/// What one run of the retention job did.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ExpiryCounts {
    /// The accounts whose erasure it ordered.
    pub accounts: u32,
    /// The closed cases that it removed.
    pub cases: u32,
    /// The accounts and cases that were due, but had to be kept.
    pub kept: u32,
}

impl Default for Retention {
    fn default() -> Self {
        Self {
            customer_text_days: None,
            closed_cases_days: None,
            grace_days: 7,
        }
    }
}

/// The end of a period that starts at `start_ns`.
#[must_use]
pub fn days_after(start_ns: u64, days: u32) -> u64 {
    start_ns.saturating_add(u64::from(days).saturating_mul(DAY_NS))
}

impl LegalHold {
    /// Whether the hold names no owner and no account.
    #[must_use]
    pub fn covers_everything(&self) -> bool {
        self.owner.is_none() && self.accounts.is_empty()
    }
}

impl Privacy {
    /// Whether nothing was ever configured.
    #[must_use]
    pub fn is_unused(&self) -> bool {
        self.revision == 0
    }

    /// Increases with each change.
    #[must_use]
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// The key set, or `None` while privacy is off.
    #[must_use]
    pub fn keys(&self) -> Option<KeySetInUse> {
        self.keys
    }

    /// The erasure of an account, if one was ordered.
    #[must_use]
    pub fn erasure(&self, account: u128) -> Option<Erasure> {
        self.erasures.get(account)
    }

    /// Whether an erasure keeps the account's text from readers.
    #[must_use]
    pub fn withholds(&self, account: u128) -> bool {
        self.erasure(account).is_some_and(|it| !it.is_suspended)
    }

    /// All erasures, by account id. This reads the finished ones from outside memory.
    pub fn erasures(&self) -> impl Iterator<Item = (u128, Erasure)> {
        self.erasures.iter()
    }

    /// The number of all erasures.
    #[must_use]
    pub fn erasure_count(&self) -> usize {
        self.erasures.size()
    }

    /// The erasures whose keys are not destroyed yet, by account id.
    pub fn open_erasures(&self) -> impl ExactSizeIterator<Item = (&u128, &Erasure)> {
        self.erasures.open.iter()
    }

    /// The finished erasures, by account id.
    pub fn destructions(&self) -> impl Iterator<Item = Destruction> {
        self.erasures.destructions()
    }

    /// The latest of [`Self::destructions`].
    #[must_use]
    pub fn last_destruction(&self) -> Option<Destruction> {
        self.erasures.last_destruction
    }

    /// Increases whenever keys are to be destroyed.
    #[must_use]
    pub fn destruction_revision(&self) -> u64 {
        self.destruction_revision
    }

    /// The legal holds, by name.
    pub fn holds(&self) -> impl ExactSizeIterator<Item = (&String, &(Stamp, LegalHold))> {
        self.holds.iter()
    }

    /// Increases with each new hold. A command that relies on the absence of holds names it.
    #[must_use]
    pub fn hold_revision(&self) -> u64 {
        self.hold_revision
    }

    /// The name of a hold that covers an account with this owner.
    #[must_use]
    pub fn hold_on(&self, account: u128, owner: u128) -> Option<&str> {
        let mut holds = self.holds.iter();
        let found = holds.find(|(_, (_, it))| {
            it.covers_everything() || it.owner == Some(owner) || it.accounts.contains(&account)
        });
        found.map(|(name, _)| name.as_str())
    }

    /// Whether a hold covers the whole ledger.
    #[must_use]
    pub fn holds_everything(&self) -> bool {
        self.holds.values().any(|(_, hold)| hold.covers_everything())
    }

    /// The retention periods.
    #[must_use]
    pub fn retention(&self) -> Retention {
        self.retention
    }

    /// When the retention job last ran with the current periods and holds, and what it did.
    #[must_use]
    pub fn last_expiry(&self) -> Option<(u64, ExpiryCounts)> {
        self.last_expiry
    }

    /// Whether text with a card number is refused even before [`crate::FAIL_CLOSED_SINCE`].
    #[must_use]
    pub fn refuses_card_numbers(&self) -> bool {
        self.refuses_card_numbers
    }

    /// The fields in which what looks like a card number is stored.
    #[must_use]
    pub fn card_number_exemptions(&self) -> &BTreeSet<String> {
        &self.card_number_exemptions
    }

    /// Applies a change. It never panics, because a restore also applies changes from other timelines.
    pub fn set(&mut self, stamp: Stamp, setting: &PrivacySetting) {
        self.revision += 1;
        match setting {
            PrivacySetting::Enable {
                key_set,
                is_inherited,
            } => {
                self.keys = Some(KeySetInUse {
                    id: *key_set,
                    since: stamp.at,
                    is_inherited: *is_inherited,
                });
            }
            PrivacySetting::Adopt => self.set_inherited(false),
            PrivacySetting::Erase {
                accounts,
                reference,
                is_immediate,
                ..
            } => {
                let days = if *is_immediate {
                    0
                } else {
                    self.retention.grace_days
                };
                self.order_erasure(stamp, accounts, reference, days);
            }
            PrivacySetting::ReleaseHold(name) => {
                self.holds.remove_mut(name);
                self.last_expiry = None;
            }
            PrivacySetting::Retention(retention) => {
                self.retention = *retention;
                self.last_expiry = None;
            }
            PrivacySetting::RefuseCardNumbers(refuses) => self.refuses_card_numbers = *refuses,
            PrivacySetting::CardNumberExemptions(fields) => self.card_number_exemptions.clone_from(fields),
        }
    }

    /// Applies an action. Like [`Self::set`], it never panics.
    pub fn apply(&mut self, stamp: Stamp, action: &PrivacyAction) {
        self.revision += 1;
        match action {
            PrivacyAction::PlaceHold { name, hold } => {
                self.holds.insert_mut(name.clone(), (stamp, hold.clone()));
                self.hold_revision += 1;
            }
            PrivacyAction::CancelErasure(accounts) => {
                for account in accounts {
                    if self.is_pending(*account) {
                        self.erasures.open.remove_mut(account);
                    }
                }
            }
            PrivacyAction::Expire { accounts, .. } => {
                self.order_erasure(stamp, accounts, "retention period", self.retention.grace_days);
            }
            PrivacyAction::FinishExpiry(counts) => self.last_expiry = Some((stamp.at, *counts)),
            PrivacyAction::BeginDestruction { accounts, .. } => {
                self.set_stage(accounts, ErasureStage::Destroying);
                self.destruction_revision += 1;
            }
            PrivacyAction::FinishDestruction(accounts) => {
                self.set_stage(accounts, ErasureStage::Destroyed(stamp.at));
            }
            PrivacyAction::SuspendErasure {
                accounts,
                is_suspended,
            } => {
                for account in accounts {
                    if let Some(erasure) = self.erasures.open.get_mut(account) {
                        erasure.is_suspended =
                            *is_suspended && matches!(erasure.stage, ErasureStage::Pending(_));
                    }
                }
            }
            PrivacyAction::LiftCaps => self.is_uncapped = true,
            PrivacyAction::CarryOver(latest) => {
                *self = Self {
                    revision: self.revision.max(latest.revision + 1),
                    ..Self::clone(latest)
                };
                self.set_inherited(true);
            }
        }
    }

    /// Whether [`PrivacyAction::LiftCaps`] was applied.
    #[must_use]
    pub fn is_uncapped(&self) -> bool {
        self.is_uncapped
    }

    pub(crate) fn set_inherited(&mut self, is_inherited: bool) {
        if let Some(keys) = &mut self.keys {
            keys.is_inherited = is_inherited;
        }
    }

    fn is_pending(&self, account: u128) -> bool {
        let erasure = self.erasure(account);
        erasure.is_some_and(|it| matches!(it.stage, ErasureStage::Pending(_)))
    }

    /// A repeated order can only bring the destruction forward.
    fn order_erasure(&mut self, ordered: Stamp, accounts: &[u128], reference: &str, grace_days: u32) {
        let destroy_at = days_after(ordered.at, grace_days);
        for account in accounts {
            let mut erasure = self.erasures.get(*account).unwrap_or_else(|| Erasure {
                ordered,
                reference: reference.to_owned(),
                stage: ErasureStage::Pending(destroy_at),
                is_suspended: false,
            });
            if let ErasureStage::Pending(at) = erasure.stage {
                erasure.stage = ErasureStage::Pending(destroy_at.min(at));
                self.erasures.insert(*account, erasure);
            }
        }
    }

    fn set_stage(&mut self, accounts: &[u128], stage: ErasureStage) {
        for account in accounts {
            if let Some(mut erasure) = self.erasures.get(*account) {
                erasure.stage = stage;
                erasure.is_suspended = false;
                self.erasures.insert(*account, erasure);
            }
        }
    }
}
