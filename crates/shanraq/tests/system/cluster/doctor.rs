//! `shanraq node doctor` and the version warnings, on a local cluster.

use super::Cluster;
use crate::support::doctor::Report;
use harness::binary::shanraq;
use harness::wait::wait_with_backoff;

pub(super) fn assert_diagnosis(cluster: &Cluster) {
    let report = wait_with_backoff("the doctor finds the cluster healthy", || {
        let report = Report::of(shanraq().args(["node", "doctor", "--dir"]).arg(cluster.path()));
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
    assert_problem_is_named(cluster);
    wait_with_backoff("the status warns, and still succeeds", || {
        let local = cluster.run("status", &[]);
        let remote = cluster.remote_status();
        let warns = String::from_utf8_lossy(&local.stdout).contains("? h1/prometheus")
            && remote["warnings"].to_string().contains("h1/prometheus");
        (warns && local.status.success() && remote["healthy"] == true).then_some(())
    });
}

/// Makes one node's disk probe fail until both forms of `cluster status` have named that.
fn assert_problem_is_named(cluster: &Cluster) {
    let probe = cluster.path().join("h2/data/node/health-probe");
    harness::wait::eventually(|| std::fs::create_dir(&probe).is_ok());
    wait_with_backoff("the status fails with the node's problem", || {
        let local = cluster.run("status", &[]);
        let is_named = String::from_utf8_lossy(&local.stdout).contains("NOD-0043")
            && cluster.remote_status()["problems"]
                .to_string()
                .contains("NOD-0043");
        (is_named && local.status.code() == Some(2)).then_some(())
    });
    std::fs::remove_dir(probe).unwrap();
}
