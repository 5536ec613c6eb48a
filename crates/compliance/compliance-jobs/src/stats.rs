//! The metrics of the compliance work. They name no account or person.

use crate::Service;
use crate::books::BreaksVersion;
use controls_report::facts::Breaks;
use metrics::Exposition;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Mutex, PoisonError};

/// The `check` label of each of [`Metrics::violations`].
const CHECKS: [&str; 2] = ["debits_equal_credits", "balances_equal_entries"];

#[derive(Default)]
pub(crate) struct Metrics {
    pub coverage: Mutex<crate::Coverage>,
    pub cannot_screen: AtomicBool,
    /// 0 while this node does not monitor.
    pub monitored_until_ns: AtomicU64,
    pub forgotten_payments: AtomicU64,
    /// Unlike the total, this starts again when the rules change.
    pub forgotten_by_live_monitor: AtomicU64,
    pub truncated_searches: AtomicU64,
    /// The last count of the breaks, and what it covers.
    pub breaks: Mutex<Option<(BreaksVersion, Breaks)>>,
    pub violations: [AtomicBool; CHECKS.len()],
    /// 0 until the first check has finished.
    pub checked_until_ns: AtomicU64,
}

fn seconds(nanoseconds: u64) -> u64 {
    nanoseconds / 1_000_000_000
}

impl Service {
    /// Writes all metrics.
    pub fn write_metrics(&self, out: &mut Exposition) {
        let (controls, metrics) = (self.node.controls(), &self.metrics);
        let (compliance, now) = (controls.compliance(), node::SystemClock::wall_clock_now().0);
        let lag = |until: &AtomicU64| match until.load(Relaxed) {
            0 => 0,
            until => seconds(now.saturating_sub(until)),
        };
        let mut imports = out.gauge(
            "shanraq_screening_list_age_seconds",
            "The time since each list was last known to be current.",
        );
        for (source, list) in &compliance.screening().lists {
            imports.labelled(
                &[("source", source)],
                seconds(now.saturating_sub(crate::facts::current_at(list))),
            );
        }
        out.gauge(
            "shanraq_screening_blocked",
            "1 while the lists cannot be loaded or a rescreen is due.",
        )
        .value(u8::from(
            metrics.cannot_screen.load(Relaxed) || compliance.screening().is_rescreen_due(),
        ));
        self.write_coverage_metrics(out);
        let reviews = || controls.open_reviews(ledger::TimestampNs(now));
        out.gauge(
            "shanraq_open_reviews",
            "The requests that wait for the decision on a hit.",
        )
        .value(reviews().count());
        out.gauge(
            "shanraq_oldest_review_seconds",
            "How long the oldest of them has waited.",
        )
        .value(
            reviews()
                .map(|it| seconds(now.saturating_sub(it.created_at)))
                .max()
                .unwrap_or(0),
        );
        out.gauge(
            "shanraq_compliance_open_cases",
            "The compliance cases that are open or escalated.",
        )
        .value(compliance.open_case_count());
        out.gauge(
            "shanraq_compliance_cases_on_disk",
            "The open compliance cases that wait on disk, because they do not fit into memory.",
        )
        .value(compliance.open_cases_on_disk());
        out.gauge("shanraq_frozen_accounts", "The accounts that are frozen.")
            .value(compliance.freezes().len());
        out.gauge(
            "shanraq_owners_are_customers",
            "1 if confirmed hits and monitoring cover all accounts of an owner.",
        )
        .value(u8::from(compliance.owners_are_customers()));
        out.gauge(
            "shanraq_aml_lag_seconds",
            "How far transaction monitoring is behind the ledger.",
        )
        .value(lag(&metrics.monitored_until_ns));
        out.counter(
            "shanraq_aml_forgotten_payments_total",
            "Payments that left the monitor's memory early.",
        )
        .value(metrics.forgotten_payments.load(Relaxed));
        out.counter(
            "shanraq_aml_truncated_searches_total",
            "Searches for a pattern that reached their work limit.",
        )
        .value(metrics.truncated_searches.load(Relaxed));
        let breaks = metrics
            .breaks
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone();
        let breaks = breaks.map(|(_, breaks)| breaks).unwrap_or_default();
        out.gauge(
            "shanraq_reconciliation_open_breaks",
            "The open breaks of all clearing accounts.",
        )
        .value(breaks.open);
        out.gauge(
            "shanraq_reconciliation_oldest_break_seconds",
            "The age of the oldest open break, in whole days.",
        )
        .value(breaks.oldest_days * 86_400);
        out.gauge(
            "shanraq_reconciliation_unexplained_accounts",
            "The clearing accounts whose balance differs from the bank's without an explanation.",
        )
        .value(breaks.unexplained_accounts);
        let mut violations = out.gauge(
            "shanraq_integrity_violated",
            "1 once a check of the books has failed.",
        );
        for (check, is_violated) in CHECKS.iter().zip(&metrics.violations) {
            violations.labelled(&[("check", check)], u8::from(is_violated.load(Relaxed)));
        }
        out.gauge(
            "shanraq_integrity_lag_seconds",
            "The age of the newest state that the checks have covered.",
        )
        .value(lag(&metrics.checked_until_ns));
    }
}
