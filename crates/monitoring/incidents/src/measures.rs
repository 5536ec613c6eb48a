//! MTBF, MTTR and the counts of security incidents.

use crate::event::{Category, Severity};
use crate::incident::Incident;
use crate::records::Records;
use jiff::{SignedDuration, Timestamp};
use std::collections::BTreeMap;

/// The downtime that an availability of 99.99 % allows in 30 days.
pub const BUDGET_PER_MONTH_S: f64 = 30.0 * 8.64;
/// The same in 365 days.
pub const BUDGET_PER_YEAR_S: f64 = 365.0 * 8.64;

/// The figures of the incidents that opened in a period.
#[derive(Clone, Debug, PartialEq)]
pub struct Measures {
    /// The start of the period, or of the records if they are younger.
    pub since: Timestamp,
    /// The number of availability incidents.
    pub failures: u32,
    pub integrity_incidents: u32,
    /// The number of security incidents by what opened them, and by severity.
    pub security_incidents: BTreeMap<(String, Severity), u32>,
    pub downtime_s: f64,
    /// The time outside availability incidents, divided by their number.
    pub mean_time_between_failures_s: Option<f64>,
    /// Over the availability incidents that have ended.
    pub mean_time_to_recover_s: Option<f64>,
    /// Over all acknowledged incidents.
    pub mean_time_to_acknowledge_s: Option<f64>,
}

impl Records {
    pub fn measures(&self, period: SignedDuration, now: Timestamp) -> Measures {
        let since = now
            .saturating_sub(period)
            .unwrap_or(now)
            .max(self.begin.unwrap_or(now));
        let in_period = || self.incidents().iter().filter(move |it| it.opened >= since);
        let of = |category| in_period().filter(move |it| it.category == category);
        let failures = || of(Category::Availability);
        let duration_s = |incident: &Incident| incident.duration(now).as_secs_f64();
        let count = failures().count() as u32;
        let working_s = now.duration_since(since).as_secs_f64() - failures().map(duration_s).sum::<f64>();
        let mut security_incidents = BTreeMap::new();
        for incident in of(Category::Security) {
            *security_incidents
                .entry((incident.kind.clone(), incident.severity))
                .or_default() += 1;
        }
        let waited_s = |it: &Incident| {
            Some(
                it.acknowledged
                    .as_ref()?
                    .0
                    .duration_since(it.opened)
                    .as_secs_f64(),
            )
        };
        Measures {
            since,
            failures: count,
            integrity_incidents: of(Category::Integrity).count() as u32,
            security_incidents,
            downtime_s: failures()
                .filter_map(|it| it.downtime)
                .sum::<SignedDuration>()
                .as_secs_f64(),
            mean_time_between_failures_s: (count > 0).then(|| working_s.max(0.0) / f64::from(count)),
            mean_time_to_recover_s: mean(failures().filter(|it| it.recovered().is_some()).map(duration_s)),
            mean_time_to_acknowledge_s: mean(in_period().filter_map(waited_s)),
        }
    }
}

fn mean(values: impl Iterator<Item = f64>) -> Option<f64> {
    let (count, sum) = values.fold((0.0, 0.0), |(count, sum), value| (count + 1.0, sum + value));
    (count > 0.0).then(|| sum / count)
}
