//! The table of third-party versions, which the manual, `shanraq node doctor` and `shanraq cluster status` share.

use Component::{Alertmanager, Debian, Etcd, Haproxy, Patroni, Postgres, Prometheus};
use Support::{Defective, NoDate, Until};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Component {
    Debian,
    Postgres,
    Patroni,
    Etcd,
    Haproxy,
    Prometheus,
    Alertmanager,
}

impl Component {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Debian => "Debian",
            Postgres => "PostgreSQL",
            Patroni => "Patroni",
            Etcd => "etcd",
            Haproxy => "HAProxy",
            Prometheus => "Prometheus",
            Alertmanager => "Alertmanager",
        }
    }
}

#[derive(Clone, Copy)]
enum Support {
    /// The last month of its maintainers' support, as `YYYY-MM`.
    Until(&'static str),
    NoDate,
    /// Unfit for production, for this reason.
    Defective(&'static str),
}

struct Release {
    component: Component,
    series: &'static str,
    support: Support,
    /// Whether a suite of this repository runs it.
    is_tested: bool,
}

/// Each component's rows are in ascending order.
#[rustfmt::skip]
const RELEASES: &[Release] = &[
    Release { component: Debian,       series: "12",   is_tested: true,  support: Until("2028-06") },
    Release { component: Debian,       series: "13",   is_tested: true,  support: Until("2030-06") },
    Release { component: Postgres,     series: "15",   is_tested: true,  support: Until("2027-11") },
    Release { component: Postgres,     series: "17",   is_tested: true,  support: Until("2029-11") },
    Release { component: Postgres,     series: "18",   is_tested: true,  support: Until("2030-11") },
    Release { component: Patroni,      series: "4.1",  is_tested: true,  support: NoDate },
    Release { component: Etcd,         series: "3.4",  is_tested: true,  support: Until("2026-06") },
    Release { component: Etcd,         series: "3.5",  is_tested: true,  support: Until("2027-07") },
    Release { component: Etcd,         series: "3.6",  is_tested: false, support: NoDate },
    Release { component: Etcd,         series: "3.7",  is_tested: false, support: NoDate },
    Release { component: Haproxy,      series: "2.6",  is_tested: true,  support: Until("2027-04") },
    Release { component: Haproxy,      series: "3.0",  is_tested: true,  support: Until("2029-04") },
    Release { component: Prometheus,   series: "2.42", is_tested: true,  support: Until("2023-03") },
    Release { component: Prometheus,   series: "2.53", is_tested: true,  support: Until("2025-07") },
    Release { component: Prometheus,   series: "3.5",  is_tested: false, support: Until("2026-07") },
    Release { component: Prometheus,   series: "3.13", is_tested: false, support: Until("2027-07") },
    Release { component: Alertmanager, series: "0.25", is_tested: true,  support: Defective("can lose mail") },
    Release { component: Alertmanager, series: "0.27", is_tested: false, support: Defective("can lose mail") },
    Release { component: Alertmanager, series: "0.28", is_tested: true,  support: NoDate },
];

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Supported { is_tested: bool },
    Unsupported { reason: String },
    Unlisted,
}

/// Judges a version such as `2.6.12-1+deb12u4` in a month such as `2026-12`. An unlisted series is unsupported if
/// it precedes the whole table or an unsupported series.
pub(crate) fn judge(component: Component, version: &str, month: &str) -> Verdict {
    let version = leading_numbers(version);
    if version.is_empty() {
        return Verdict::Unlisted;
    }
    for (index, release) in RELEASES.iter().filter(|it| it.component == component).enumerate() {
        let series = leading_numbers(release.series);
        let objection = match release.support {
            Until(end) => (month > end).then(|| format!("its support ended in {end}")),
            NoDate => None,
            Defective(defect) => Some(format!("it {defect}")),
        };
        if version.starts_with(&series) {
            return match objection {
                Some(reason) => Verdict::Unsupported { reason },
                None => Verdict::Supported {
                    is_tested: release.is_tested,
                },
            };
        }
        if version < series && (index == 0 || objection.is_some()) {
            let reason = "it is too old".to_owned();
            return Verdict::Unsupported { reason };
        }
    }
    Verdict::Unlisted
}

fn leading_numbers(version: &str) -> Vec<u32> {
    let parts = version.split(|c: char| !c.is_ascii_digit());
    parts.map_while(|part| part.parse().ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_version_is_judged_by_its_series_and_the_month() {
        for (component, version, month, expected) in [
            (Haproxy, "2.6.12-1+deb12u4", "2027-04", Some(true)),
            (Haproxy, "2.6.12-1+deb12u4", "2027-05", Some(false)),
            (Haproxy, "2.60.0", "2027-05", None),
            (Postgres, "14", "2026-01", Some(false)),
            (Prometheus, "2.45.0+ds", "2026-12", Some(false)),
            (Prometheus, "3.40.0", "2026-12", None),
            (Alertmanager, "0.26.0", "2026-12", Some(false)),
            (Etcd, "", "2026-12", None),
        ] {
            let is_supported = match judge(component, version, month) {
                Verdict::Supported { .. } => Some(true),
                Verdict::Unsupported { .. } => Some(false),
                Verdict::Unlisted => None,
            };
            assert_eq!(is_supported, expected, "{component:?} {version} in {month}");
        }
    }

    #[test]
    fn the_manual_has_the_same_table() {
        let mut rows = String::new();
        for release in RELEASES {
            let support = match release.support {
                Until(end) => end.to_owned(),
                NoDate => "no date".to_owned(),
                Defective(defect) => format!("unsupported: {defect}"),
            };
            let tested = if release.is_tested { "yes" } else { "no" };
            rows += &format!(
                "| {} | {} | {support} | {tested} |\n",
                release.component.name(),
                release.series
            );
        }
        let page = include_str!("../../../../docs/reference/versions.md");
        assert!(page.contains(&format!("--- |\n{rows}\n")), "expected:\n{rows}");
    }
}
