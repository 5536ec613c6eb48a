//! Applies the changes that may need a second person, and describes them for the approver.

use super::{
    CaseEvent, CaseStatus, CaseStep, Compliance, ComplianceSetting, CountryAction, Freeze, LimitSubject,
    Period, ScreeningSettings, Stamp, accounting, customer_freeze_item, overdraft_item,
};
use access_state::Access;
use ledger::ActorId;

pub(crate) fn freeze_item(account: u128) -> String {
    format!("freeze of account {account}")
}

pub(crate) fn case_status_item(case: u64) -> String {
    format!("status of sanctions case {case}")
}

pub(crate) fn removal_item(source: &str) -> String {
    format!("names that the sanctions list {source} has removed")
}

impl ComplianceSetting {
    /// What the change concerns; see [`crate::Difference::item`].
    pub(crate) fn item(&self) -> String {
        match self {
            Self::Screening(_) => "screening settings".to_owned(),
            Self::RemoveList(source) => format!("sanctions list {source}"),
            Self::Limit { ledger, subject, .. } => format!("limit of {subject} in ledger {ledger}"),
            Self::ClearHit { case, .. } | Self::ReopenHit { case, .. } => format!("sanctions case {case}"),
            Self::DropRetained { source, .. } => removal_item(source),
            Self::Unfreeze { account, .. } | Self::NarrowFreeze { account, .. } => freeze_item(*account),
            Self::UnfreezeCustomer { owner, .. } => customer_freeze_item(*owner),
            Self::Overdraft { account, .. } => overdraft_item(*account),
            Self::OwnersAreCustomers(_) => "meaning of an account's owner".to_owned(),
            Self::TimeZone(_) => accounting::TIME_ZONE_ITEM.to_owned(),
            Self::Chart(_) => accounting::CHART_ITEM.to_owned(),
            Self::Accounting(_) => accounting::SETTINGS_ITEM.to_owned(),
            Self::Rates(_) => accounting::RATES_ITEM.to_owned(),
            Self::Monitoring(_) => "monitoring rules".to_owned(),
            Self::ClosePeriod { .. } => "closed periods".to_owned(),
            Self::ResetReconciliation(account) => format!("reconciliation of account {account}"),
        }
    }
}

impl Compliance {
    /// Applies a change that has passed [`Self::check_setting`].
    pub(crate) fn set(&mut self, now: u64, actor: u64, setting: &ComplianceSetting) {
        self.revision += 1;
        match setting {
            ComplianceSetting::Screening(settings) => {
                self.screening.revision += u64::from(self.screening.settings != *settings);
                self.screening.settings = settings.clone();
            }
            ComplianceSetting::RemoveList(source) => {
                self.revise_without_rescreen();
                self.screening.lists.remove(source);
            }
            ComplianceSetting::DropRetained { source, .. } => {
                self.revise_without_rescreen();
                if let Some(list) = self.screening.lists.get_mut(source) {
                    list.summary.retained = None;
                }
            }
            ComplianceSetting::NarrowFreeze {
                account,
                order,
                amount,
                ..
            } => self.edit_freeze(now, *account, |freeze| freeze.narrow(*order, *amount)),
            ComplianceSetting::Limit {
                ledger,
                subject,
                caps,
                calendar,
            } => {
                if calendar.is_some() && !self.zone.is_set {
                    self.zone.calendar.clone_from(calendar);
                }
                match caps {
                    Some(caps) => self.limits.insert_mut((*ledger, *subject), *caps),
                    None => drop(self.limits.remove_mut(&(*ledger, *subject))),
                }
                self.account_revision += 1;
            }
            ComplianceSetting::ClearHit { case, note, .. } => {
                let (stamp, step, note) = (Stamp { by: actor, at: now }, CaseStep::Clear, note.clone());
                self.decide(*case, CaseEvent { stamp, step, note });
            }
            ComplianceSetting::ReopenHit { case, note } => {
                let (stamp, step, note) = (Stamp { by: actor, at: now }, CaseStep::Reopen, note.clone());
                self.reopen(*case, CaseEvent { stamp, step, note });
            }
            ComplianceSetting::Unfreeze { account, .. } => {
                self.edit_freeze(now, *account, Freeze::lift);
            }
            ComplianceSetting::UnfreezeCustomer { owner, order, .. } => {
                self.edit_customer_freeze(now, *owner, |freeze| match order {
                    Some(at) => freeze.narrow(*at, 0),
                    None => freeze.lift(),
                });
            }
            ComplianceSetting::OwnersAreCustomers(is_on) => self.customers.setting = Some(*is_on),
            ComplianceSetting::TimeZone(calendar) => {
                self.zone.calendar = Some(calendar.clone());
                self.zone.is_set = true;
            }
            ComplianceSetting::Monitoring(rules) => {
                self.monitoring = rules.clone().map(Into::into);
                self.follow_declaration(now);
            }
            ComplianceSetting::Chart(entries) => {
                self.charts.insert_mut(self.closed_before(), entries.clone())
            }
            ComplianceSetting::Accounting(settings) => {
                let start = self.closed_before();
                self.accounting.settings.insert_mut(start, settings.clone());
            }
            ComplianceSetting::Rates(rates) => self.store_rates(rates),
            ComplianceSetting::Overdraft { account, limit } => self.set_overdraft(*account, *limit),
            ComplianceSetting::ClosePeriod {
                cutoff, name, days, ..
            } => {
                let period = Period {
                    name: name.clone(),
                    closed: Stamp { by: actor, at: now },
                    trial_balance: None,
                    days: days.clone(),
                    seal: None,
                    is_carried: false,
                };
                self.periods.insert_mut(*cutoff, period);
            }
            ComplianceSetting::ResetReconciliation(account) => {
                for sequence in 0..self.next_reconciliation_sequence(*account) {
                    self.reconciliations.remove_mut(&(*account, sequence));
                }
            }
        }
    }

    /// Fewer names cannot give a new hit.
    fn revise_without_rescreen(&mut self) {
        self.screening.rescreened += u64::from(!self.screening.is_rescreen_due());
        self.screening.revision += 1;
    }

    /// The text of the item before and after a change.
    pub(crate) fn describe_change(&self, access: &Access, setting: &ComplianceSetting) -> (String, String) {
        let or_off = |rules: Option<&str>| rules.unwrap_or("off").to_owned();
        match setting {
            ComplianceSetting::Screening(settings) => {
                (describe(&self.screening.settings), describe(settings))
            }
            ComplianceSetting::NarrowFreeze {
                account,
                order,
                amount,
                reason,
            } => self.describe_narrowing(*account, *order, *amount, reason),
            ComplianceSetting::RemoveList(_) | ComplianceSetting::DropRetained { .. } => {
                ("in force".to_owned(), String::new())
            }
            ComplianceSetting::Limit {
                ledger,
                subject,
                caps,
                calendar,
            } => {
                let user = match subject {
                    LimitSubject::User(number) => access.actor(ActorId((*number).into())),
                    _ => None,
                };
                let prefix = user.map(|user| format!("{}: ", user.name)).unwrap_or_default();
                let text = |caps: Option<&_>| caps.map(|caps| format!("{prefix}{caps}")).unwrap_or_default();
                let zone = calendar
                    .as_ref()
                    .map(|it| format!("\nlocal days are those of {}", it.name()));
                let after = format!("{}{}", text(caps.as_ref()), zone.unwrap_or_default());
                (text(self.limits.get(&(*ledger, *subject))), after)
            }
            ComplianceSetting::ClearHit { case, status, .. } => {
                let related = self.case(*case).map(|it| self.confirmations_related_to(&it));
                let mut lines = vec!["cleared as a false hit".to_owned()];
                lines.extend(
                    related
                        .iter()
                        .flatten()
                        .map(|it| format!("case {} confirmed the same name or list entry", it.case)),
                );
                let before = match status {
                    Some(CaseStatus::Escalated) => "escalated",
                    _ => "open",
                };
                (before.to_owned(), lines.join("\n"))
            }
            ComplianceSetting::ReopenHit { .. } => ("confirmed as a true hit".to_owned(), "open".to_owned()),
            ComplianceSetting::OwnersAreCustomers(is_on) => {
                let text = |is_on| match is_on {
                    true => "a customer: hits and monitoring cover all of the owner's accounts",
                    false => "no customer: hits and monitoring cover each account alone",
                };
                (text(!*is_on).to_owned(), text(*is_on).to_owned())
            }
            ComplianceSetting::UnfreezeCustomer {
                order: Some(at),
                reason,
                ..
            } => (
                format!("order {at} freezes all transfers"),
                format!("order {at} is lifted: {reason}"),
            ),
            ComplianceSetting::Unfreeze { reason, .. }
            | ComplianceSetting::UnfreezeCustomer { reason, .. } => {
                ("frozen".to_owned(), format!("not frozen: {reason}"))
            }
            ComplianceSetting::TimeZone(calendar) => (
                self.time_zone().unwrap_or("default").to_owned(),
                calendar.name().to_owned(),
            ),
            ComplianceSetting::Chart(entries) => (
                accounting::describe_chart(self.chart()),
                accounting::describe_chart(entries),
            ),
            ComplianceSetting::Accounting(settings) => (
                accounting::describe_settings(self.accounting()),
                accounting::describe_settings(settings),
            ),
            ComplianceSetting::Rates(rates) => self.describe_rates(rates),
            ComplianceSetting::Overdraft { account, limit } => (
                format!("{} minor units", self.overdraft(*account).limit),
                format!("{limit} minor units"),
            ),
            ComplianceSetting::Monitoring(rules) => (or_off(self.monitoring()), or_off(rules.as_deref())),
            ComplianceSetting::ClosePeriod { cutoff, name, .. } => {
                let text = |cutoff: u64| format!("closed before {}", format_time(cutoff));
                let before = self.periods.last().map(|(cutoff, _)| text(*cutoff));
                (before.unwrap_or_default(), format!("{}\n{name}", text(*cutoff)))
            }
            ComplianceSetting::ResetReconciliation(_) => {
                ("statements, matches and breaks".to_owned(), String::new())
            }
        }
    }
}

fn describe(settings: &ScreeningSettings) -> String {
    let threshold = settings.threshold_percent;
    let threshold = threshold.map_or("default".to_owned(), |percent| format!("{percent} %"));
    let fields = settings.fields.iter().map(|field| format!("\nfield {field}"));
    let removed = (settings.removed_fields.iter()).map(|field| format!("\nfield {field} is not screened"));
    let countries = settings.countries.iter().map(|(place, action)| match action {
        CountryAction::Review => format!("\nreview payments that involve {place:?}"),
        CountryAction::Refuse => format!("\nrefuse payments that involve {place:?}"),
    });
    let mut text = format!("threshold {threshold}");
    text.extend(fields.chain(removed).chain(countries));
    text.extend(
        settings
            .dismisses_by_birth_date
            .then_some("\na holder's date of birth dismisses namesakes"),
    );
    text
}

fn format_time(nanoseconds: u64) -> String {
    let time = jiff::Timestamp::from_nanosecond(nanoseconds.into());
    time.expect("64 bits of nanoseconds are in range").to_string()
}
