//! What a proposal would do, and how that differs from the current state.

use crate::compliance::ComplianceSetting;
use crate::contract::ChangeKind;
use crate::privacy::PrivacySetting;
use crate::recovery::ReplayList;
use crate::{APPROVER, ApprovalRules, AuditSettings, Controls};
use access_state::{Access, ActorKind, Change, Key};
use ledger::{Events, Transfer};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The item of the policies. Every proposal depends on it, because the maker was authorized by them.
pub(crate) const POLICIES_ITEM: &str = "policies";
pub(crate) const APPROVAL_ITEM: &str = "approval rules";
pub(crate) const AUDIT_ITEM: &str = "audit settings";
/// Settings with these prefixes only record facts about a user.
const MARKER_PREFIXES: [&str; 3] = ["had_credential.", "linked_explicitly.", "provisioned_by_officer."];

/// The request that a proposal holds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Content {
    /// One request for transfers, which the approval books.
    Transfers {
        /// The transfers.
        #[serde(with = "crate::events")]
        events: Events<Transfer>,
        /// Whether they are refunds.
        is_refund: bool,
    },
    /// The plan of a payment file. After the approval, the maker may book exactly these payments.
    PaymentFile {
        /// The file's SHA-256 hash, in hexadecimal.
        sha256: String,
        /// The transfers that the import would book.
        #[serde(with = "crate::events")]
        events: Events<Transfer>,
    },
    /// Changes to users, credentials, policies or identity providers.
    Access(Vec<Change>),
    /// A change to the controls themselves.
    Setting(Setting),
    /// A new value of something that is stored outside the replicated state.
    External {
        /// What changes.
        subject: ExternalSubject,
        /// The new value.
        value: String,
    },
}

/// A setting of the controls.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Setting {
    /// The approval rules. `None` turns approval off.
    Approval(Option<ApprovalRules>),
    /// The settings of the audit trail.
    Audit {
        /// The new settings.
        settings: AuditSettings,
        /// Whether the transparency log continues under a new origin and signing key.
        restarts_log: bool,
    },
    /// A change to screening, limits, freezes, monitoring or periods.
    Compliance(ComplianceSetting),
    /// An erasure, or a change to account keys, legal holds or retention.
    Privacy(PrivacySetting),
    /// Lets the maker perform an operation once.
    Allow(Operation),
    /// Lets the maker replay a list of lost history.
    BeginReplay(ReplayList),
    /// Gives up the replay, so that the holds and scheduled transfers that wait for it follow the clock again.
    WaiveReplay,
}

/// A protected operation that an approval cannot perform by itself, because it returns a secret, takes several steps or
/// has content that the state cannot read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Operation {
    /// The kind of change.
    pub kind: ChangeKind,
    /// What the approver sees. It must determine the operation.
    pub difference: Difference,
    /// The accounts that it opens, each with its overdraft limit or 0.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub openings: Vec<(u128, u128)>,
}

/// Something that needs approval but is stored outside the replicated state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ExternalSubject {
    /// The live settings in etcd.
    LiveSettings,
    /// The current data key, by its fingerprint.
    DataKey,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct ExternalValue {
    /// The value that the writer last reported.
    pub current: String,
    /// An approved value that has not been reported yet.
    pub approved: Option<String>,
}

/// One thing that a proposal changes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Difference {
    /// What changes, such as `user anna`. A proposal is outdated once another command changes one of its items.
    pub item: String,
    /// The text before the change. Empty if the item did not exist.
    pub before: String,
    /// The text after the change. Empty if the item is removed.
    pub after: String,
}

impl ExternalSubject {
    pub(crate) fn item(self) -> &'static str {
        match self {
            Self::LiveSettings => "live settings",
            Self::DataKey => "data key",
        }
    }
}

impl Setting {
    /// What the change concerns; see [`Difference::item`].
    #[must_use]
    pub fn item(&self) -> String {
        match self {
            Self::Approval(_) => APPROVAL_ITEM.to_owned(),
            Self::Audit { .. } => AUDIT_ITEM.to_owned(),
            Self::Compliance(setting) => setting.item(),
            Self::Privacy(setting) => setting.item(),
            Self::Allow(operation) => operation.difference.item.clone(),
            Self::BeginReplay(_) | Self::WaiveReplay => "replay of lost history".to_owned(),
        }
    }

    pub(crate) fn first_rules_version(&self) -> u32 {
        match self {
            Self::Audit { settings, .. } if settings.durable_reads || settings.search_days > 0 => {
                crate::audit::RECORD_SETTINGS_SINCE
            }
            Self::Audit { settings, .. } if settings.suspends() => crate::suspensions::SUSPENSIONS_SINCE,
            Self::Approval(_) | Self::Audit { .. } => ledger::CONTROLS_SINCE,
            Self::Compliance(
                ComplianceSetting::ClearHit { status: Some(_), .. }
                | ComplianceSetting::UnfreezeCustomer { order: Some(_), .. },
            )
            | Self::Privacy(PrivacySetting::CardNumberExemptions(_)) => crate::FAIL_CLOSED_SINCE,
            Self::Compliance(ComplianceSetting::Screening(it)) if !it.removed_fields.is_empty() => {
                crate::FAIL_CLOSED_SINCE
            }
            Self::Compliance(setting) if setting.needs_accounting_rules() => {
                crate::compliance::ACCOUNTING_SINCE
            }
            Self::Compliance(setting) if setting.uses_time_zone() => crate::TIME_ZONE_SINCE,
            Self::Compliance(ComplianceSetting::ClearHit { .. } | ComplianceSetting::ReopenHit { .. }) => {
                crate::compliance::DECISIONS_SINCE
            }
            Self::Compliance(setting) if setting.needs_review_rules() => crate::REVIEWS_SINCE,
            Self::Compliance(ComplianceSetting::Chart(_)) => crate::compliance::CHART_SINCE,
            Self::Compliance(
                ComplianceSetting::UnfreezeCustomer { .. } | ComplianceSetting::OwnersAreCustomers(_),
            ) => ledger::PARTIES_SINCE,
            Self::Compliance(ComplianceSetting::Overdraft { .. }) => ledger::OVERDRAFTS_SINCE,
            Self::Compliance(_) => ledger::COMPLIANCE_SINCE,
            Self::Privacy(_) => ledger::PRIVACY_SINCE,
            Self::Allow(operation) if !operation.openings.is_empty() => crate::FAIL_CLOSED_SINCE,
            Self::Allow(_) | Self::BeginReplay(_) | Self::WaiveReplay => ledger::RECOVERY_SINCE,
        }
    }
}

impl Content {
    /// Proposes access changes. A user who becomes an approver first loses all credentials, because whoever issued
    /// them alone may have kept a copy.
    #[must_use]
    pub fn from_access_changes(access: &Access, changes: &[Change]) -> Self {
        let resets = new_approvers(access, changes).map(|name| Change::ResetCredentials {
            name: name.to_owned(),
        });
        Self::Access(resets.chain(changes.iter().cloned()).collect())
    }

    /// The canonical JSON, which the proposal's hash covers.
    ///
    /// # Panics
    /// Never: every field can be serialized to JSON.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("strings and numbers always serialize to JSON")
    }

    /// The cut-off, if it closes a period.
    #[must_use]
    pub fn cutoff(&self) -> Option<u64> {
        match self {
            Self::Setting(Setting::Compliance(ComplianceSetting::ClosePeriod { cutoff, .. })) => {
                Some(*cutoff)
            }
            _ => None,
        }
    }

    /// What it relies on without changing it.
    pub(crate) fn premises(&self) -> Vec<String> {
        use crate::compliance::{CHART_ITEM, RATES_ITEM, SETTINGS_ITEM, TIME_ZONE_ITEM, case_status_item};
        match self {
            Self::Setting(Setting::Compliance(ComplianceSetting::ClosePeriod { days: Some(_), .. })) => {
                [CHART_ITEM, RATES_ITEM, SETTINGS_ITEM, TIME_ZONE_ITEM]
                    .map(str::to_owned)
                    .into()
            }
            Self::Setting(Setting::Compliance(ComplianceSetting::ClearHit {
                case,
                status: Some(_),
                ..
            })) => vec![case_status_item(*case)],
            _ => Vec::new(),
        }
    }

    /// Whether the maker must repeat the request after its approval.
    #[must_use]
    pub fn needs_repeat(&self) -> bool {
        matches!(self, Self::Setting(Setting::Allow(_) | Setting::BeginReplay(_)))
    }

    /// The proposed transfers, if any.
    #[must_use]
    pub fn transfers(&self) -> Option<&Events<Transfer>> {
        match self {
            Self::Transfers { events, .. } | Self::PaymentFile { events, .. } => Some(events),
            _ => None,
        }
    }

    pub(crate) fn has_attribute_block(&self) -> bool {
        self.transfers().is_some_and(|it| it.has_attribute_block())
    }

    pub(crate) fn differences(&self, controls: &Controls, access: &Access) -> Vec<Difference> {
        match self {
            Self::Transfers { .. } | Self::PaymentFile { .. } => Vec::new(),
            Self::Access(changes) => {
                let describe = |change| {
                    let mut difference = access_difference(access, change)?;
                    difference.after.extend(key_warnings(controls, access, change));
                    Some(difference)
                };
                changes.iter().filter_map(describe).collect()
            }
            Self::Setting(setting @ Setting::Approval(rules)) => {
                let describe =
                    |rules: Option<&ApprovalRules>| rules.map_or("off".to_owned(), ToString::to_string);
                vec![difference(
                    setting.item(),
                    describe(controls.approval()),
                    describe(rules.as_ref()),
                )]
            }
            Self::Setting(
                setting @ Setting::Audit {
                    settings,
                    restarts_log,
                },
            ) => {
                let restart = if *restarts_log {
                    "\nnew origin and signing key"
                } else {
                    ""
                };
                let before = controls.audit_settings().to_string();
                vec![difference(setting.item(), before, format!("{settings}{restart}"))]
            }
            Self::Setting(Setting::Compliance(setting)) => {
                let (before, after) = controls.compliance().describe_change(access, setting);
                vec![difference(setting.item(), before, after)]
            }
            Self::Setting(Setting::Privacy(setting)) => {
                let (before, after) = controls.privacy().describe_change(setting);
                vec![difference(setting.item(), before, after)]
            }
            Self::Setting(Setting::Allow(operation)) => vec![operation.difference.clone()],
            Self::Setting(setting @ Setting::BeginReplay(list)) => {
                let check = "compare the hash with that of `shanraq transfer replay FILE --dry-run`";
                let after = format!(
                    "list {}\nits transfers bypass limits, freezes and approval\n{check}",
                    list.sha256
                );
                vec![difference(setting.item(), "", after)]
            }
            Self::Setting(setting @ Setting::WaiveReplay) => {
                let count = controls.recovery().waiting().len();
                let before = format!("{count} holds, scheduled transfers and account numbers wait");
                vec![difference(
                    setting.item(),
                    before,
                    "waived: they expire or run when they are due",
                )]
            }
            Self::External { subject, value } => {
                let before = controls.external_value(*subject).unwrap_or_default();
                vec![difference(subject.item(), before, value)]
            }
        }
    }
}

impl Controls {
    /// The value that the writer last reported since approval was turned on.
    #[must_use]
    pub fn external_value(&self, subject: ExternalSubject) -> Option<&str> {
        self.external.get(&subject).map(|it| it.current.as_str())
    }

    /// Whether a node may start to use this value.
    #[must_use]
    pub fn allows_external(&self, subject: ExternalSubject, value: &str) -> bool {
        let known = self.external.get(&subject);
        known.is_none_or(|it| it.current == value || it.approved.as_deref() == Some(value))
    }
}

pub(crate) fn user_item(name: &str) -> String {
    format!("user {name}")
}

pub(crate) fn is_marker_setting(name: &str) -> bool {
    MARKER_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
}

pub(crate) fn is_invitation(key: &Key) -> bool {
    let is_own_access = |scope: &BTreeSet<String>| scope.iter().eq(["own_access"]);
    key.session.is_none() && key.ends.is_some() && key.scope.as_ref().is_some_and(is_own_access)
}

/// The existing users to whom the changes give the approver role.
pub(crate) fn new_approvers<'a>(access: &'a Access, changes: &'a [Change]) -> impl Iterator<Item = &'a str> {
    changes.iter().filter_map(|change| match change {
        Change::ChangeActor {
            name,
            roles: Some(roles),
            ..
        } if roles.contains(APPROVER) && !access.actor_by_name(name)?.roles.contains(APPROVER) => {
            Some(name.as_str())
        }
        _ => None,
    })
}

/// Further lines about a new key of a service account, whose whole secret its maker holds.
fn key_warnings(controls: &Controls, access: &Access, change: &Change) -> Vec<String> {
    let owner = change.user_name().and_then(|name| access.actor_by_name(name));
    let (Change::AddKey { name, .. }, Some(ActorKind::Program)) = (change, owner.map(|owner| owner.kind))
    else {
        return Vec::new();
    };
    let rules = controls.approval().into_iter().flat_map(|rules| &rules.amounts);
    let exemptions = rules.filter(|(_, rule)| rule.exempt.contains(name));
    let warnings = exemptions
        .map(|(ledger, _)| format!("\nWARNING: it moves any amount in ledger {ledger} without approval"));
    std::iter::once("\nthe maker holds the whole key".to_owned())
        .chain(warnings)
        .collect()
}

fn difference(item: impl Into<String>, before: impl Into<String>, after: impl Into<String>) -> Difference {
    Difference {
        item: item.into(),
        before: before.into(),
        after: after.into(),
    }
}

fn describe_user(
    kind: ActorKind,
    roles: &BTreeSet<String>,
    attributes: &BTreeMap<String, String>,
    is_disabled: bool,
) -> String {
    let kind = match kind {
        ActorKind::Person => "person",
        ActorKind::Program => "service account",
    };
    let roles = roles.iter().map(|role| format!("role {role}"));
    // The quotes keep a value with a line break from posing as another line.
    let attributes = attributes
        .iter()
        .map(|(name, value)| format!("attribute {name:?} = {value:?}"));
    let lines = std::iter::once(kind.to_owned()).chain(roles).chain(attributes);
    let lines: Vec<String> = lines.chain(is_disabled.then(|| "disabled".to_owned())).collect();
    lines.join("\n")
}

/// Describes a change without any secret. Revocations and markers are left out.
pub(crate) fn access_difference(access: &Access, change: &Change) -> Option<Difference> {
    Some(match change {
        Change::AddActor {
            name,
            kind,
            roles,
            attributes,
        } => difference(
            user_item(name),
            "",
            describe_user(*kind, roles, attributes, false),
        ),
        Change::ChangeActor {
            name,
            roles,
            attributes,
            is_disabled,
            ..
        } => {
            let user = access.actor_by_name(name)?;
            let before = describe_user(user.kind, &user.roles, &user.attributes, user.is_disabled);
            let after = describe_user(
                user.kind,
                roles.as_ref().unwrap_or(&user.roles),
                attributes.as_ref().unwrap_or(&user.attributes),
                is_disabled.unwrap_or(user.is_disabled),
            );
            Some(difference(user_item(name), before, after)).filter(|it| it.before != it.after)?
        }
        Change::SetCredential {
            name,
            kind,
            credential,
            ..
        } => {
            let describe = |credential: Option<&access_state::Credential>| match (
                credential,
                access_state::link_issuer_url(kind),
            ) {
                (None, _) => String::new(),
                (Some(link), Some(url)) => format!("subject {:?} at {url}", link.value),
                (Some(_), None) => kind.clone(),
            };
            let before = access
                .actor_by_name(name)
                .and_then(|user| user.credentials.get(kind));
            difference(
                format!("login of {name}"),
                describe(before),
                describe(credential.as_ref()),
            )
        }
        Change::AddKey { key, .. } if key.session.is_some() => return None,
        Change::AddKey { name, key } if is_invitation(key) => difference(
            format!("invitation for {name}"),
            "",
            "replaces the password and second factors",
        ),
        Change::AddKey { name, key } => {
            let scope = key
                .scope
                .as_ref()
                .map_or("all permissions".to_owned(), |it| format!("scope {it:?}"));
            let expiry = if key.ends.is_some() {
                "expires"
            } else {
                "never expires"
            };
            let after = format!("id {}\n{scope}\n{expiry}\nnote {:?}", key.id, key.note);
            difference(format!("API key for {name}"), "", after)
        }
        Change::ResetCredentials { name } => difference(
            format!("credentials of {name}"),
            "all keys, sessions and login methods",
            "",
        ),
        Change::EndKey { .. } => return None,
        Change::SetPolicies { text, .. } => difference(POLICIES_ITEM, &**access.policies(), text),
        Change::Set { name, .. } if is_marker_setting(name) => return None,
        Change::Set { name, value } => {
            let before = access.setting(name).map_or("", |it| it);
            difference(
                format!("setting {name}"),
                before,
                value.as_deref().unwrap_or_default(),
            )
        }
    })
}
