//! `shanraq doctor` and the version warnings, on a healthy local cluster.

use super::Cluster;
use crate::support::doctor::Report;
use harness::binary::shanraq;
use harness::wait::wait_with_backoff;

pub(super) fn assert_diagnosis(cluster: &Cluster) {
    let report = wait_with_backoff("the doctor finds the cluster healthy", || {
        let report = Report::of(shanraq().args(["doctor", "--dir"]).arg(cluster.path()));
        let is_healthy = report.subjects("health", "fail").is_empty();
        is_healthy.then_some(report)
    });
    for (check, status, count) in [
        ("patroni_settings", "pass", 3),
        ("key_provider", "pass", 3),
        ("certificates", "fail", 1),
        ("alert_delivery", "unknown", 1),
        ("versions", "unknown", 0),
    ] {
        assert_eq!(
            report.subjects(check, status).len(),
            count,
            "{check}: {:#}",
            report.0
        );
    }
    // No Debian release has a Prometheus that is still supported.
    assert!(report.subjects("versions", "fail").contains(&"h1/prometheus"));
    wait_with_backoff("the status warns, and still succeeds", || {
        let local = cluster.run("status", &[]);
        let remote = cluster.remote_status();
        let warns = String::from_utf8_lossy(&local.stdout).contains("? h1/prometheus")
            && remote["warnings"].to_string().contains("h1/prometheus");
        (warns && local.status.success() && remote["healthy"] == true).then_some(())
    });
}
