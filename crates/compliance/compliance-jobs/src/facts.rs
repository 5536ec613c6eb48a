//! What the controls report needs to know about the compliance work. Nothing here waits for that work.

use crate::Service;
use crate::books::BreaksVersion;
use aml::Rule;
use controls_report::Failure;
use controls_report::facts::{
    Facts, Integrity, Monitoring, Period, Reconciliation, SanctionsList, Screening,
};
use controls_state::compliance::{Compliance, ListSummary, StoredList};
use jiff::civil::Date;
use jiff::tz::TimeZone;
use std::sync::PoisonError;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

impl Service {
    /// Adds screening, monitoring, their cases, reconciliation, closed periods and the integrity of the books.
    pub fn add_facts(&self, facts: &mut Facts) {
        let (controls, metrics) = (self.node.controls(), &self.metrics);
        let (compliance, screening) = (controls.compliance(), controls.compliance().screening());
        let time = |until: &AtomicU64| Some(until.load(Relaxed)).filter(|until| *until > 0);
        let settings = &screening.settings;
        let mut fields = settings.fields.clone();
        fields.extend(settings.default_fields().map(str::to_owned));
        facts.screening = screening.is_on().then(|| Screening {
            fields: fields.into_iter().collect(),
            removed_fields: settings.removed_fields.iter().cloned().collect(),
            lists: screening.lists.values().map(list_facts).collect(),
            cannot_load: metrics.cannot_screen.load(Relaxed),
            is_rescreen_due: screening.is_rescreen_due(),
        });
        facts.monitoring = compliance.monitoring().map(|_| {
            let rules = self.monitoring_rules().ok().flatten().unwrap_or_default();
            let is_part_of_control = |rule: &Rule| *rule != Rule::Sum || rules.sum.is_some();
            let rules_off = rules.rules_off().into_iter().filter(is_part_of_control);
            Monitoring {
                monitored_until_ns: time(&metrics.monitored_until_ns),
                forgotten_payments: metrics.forgotten_by_live_monitor.load(Relaxed),
                has_unread_ledgers: self.has_unread_ledgers(),
                undecided_ledgers: self.undecided_ledgers(&rules).len(),
                rules_off: rules_off.map(Rule::name).collect(),
                disabling_settings: rules.disabling_settings(),
                lacks_sum_rule: rules.sum.is_none(),
            }
        });
        facts.compliance_cases = compliance.case_opening_times().collect();
        facts.compliance_cases.on_disk = compliance.open_cases_on_disk();
        facts.reconciliation = self.reconciliation_facts(compliance, facts.now_ns);
        let seals = self.seal_status();
        facts.last_period = compliance.periods().next_back().map(|(cutoff, period)| Period {
            cutoff_ns: *cutoff,
            has_trial_balance: period.trial_balance.is_some(),
            broken_seals: (!seals.is_pending).then_some(seals.differing.len()),
        });
        facts.integrity = Integrity {
            is_violated: metrics.violations.iter().any(|it| it.load(Relaxed)),
            checked_until_ns: time(&metrics.checked_until_ns),
        };
    }

    /// How often this process has seen each failure.
    #[must_use]
    pub fn failure_counts(&self) -> [(Failure, u64); 2] {
        let metrics = &self.metrics;
        let violations = metrics.violations.iter().filter(|it| it.load(Relaxed)).count();
        [
            (Failure::BOOKS_INCONSISTENT, violations as u64),
            (
                Failure::PAYMENTS_FORGOTTEN,
                metrics.forgotten_payments.load(Relaxed),
            ),
        ]
    }

    fn reconciliation_facts(&self, compliance: &Compliance, now_ns: u64) -> Option<Reconciliation> {
        let (accounts, current) = (
            compliance.clearing_accounts().count(),
            BreaksVersion::new(compliance, now_ns),
        );
        let measured = self
            .metrics
            .breaks
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone();
        // The previous hour's count is good enough while this hour's is being made.
        let measured =
            measured.filter(|(it, _)| it.records == current.records && it.hour + 1 >= current.hour);
        (accounts > 0).then(|| Reconciliation {
            accounts,
            breaks: measured.map(|(_, breaks)| breaks),
        })
    }
}

/// No publisher leaves a list unchanged for this long.
const EDITION_AGE_MAX_NS: u64 = 180 * controls_state::DAY_NS;

/// When a list was published, if it was too old at `now_ns` to be the current edition. Both are nanoseconds since the epoch.
#[must_use]
pub fn outdated_edition(list: &ListSummary, now_ns: u64) -> Option<u64> {
    let start_of_day = |text: &str| {
        let start = text.parse::<Date>().ok()?.to_zoned_datetime(TimeZone::UTC).ok()?;
        u64::try_from(start.timestamp().as_nanosecond().max(0)).ok()
    };
    list.published
        .as_deref()
        .and_then(start_of_day)
        .filter(|at| now_ns.saturating_sub(*at) > EDITION_AGE_MAX_NS)
}

/// When a list was last known to be current. Importing an outdated file does not make it so.
pub(crate) fn current_at(list: &StoredList) -> u64 {
    outdated_edition(&list.summary, list.last_check()).unwrap_or(list.last_check())
}

fn list_facts(list: &StoredList) -> SanctionsList {
    SanctionsList {
        is_custom: list.summary.source.parse().is_ok_and(screening::Source::is_own),
        entries: list.summary.entries,
        dated_ns: current_at(list),
    }
}
