//! Defines every alert: its condition, severity, summary and runbook.
//!
//! An alert is a `page` only if users are affected or will be within hours, or if the audit trail may no longer be
//! trustworthy. A loss of redundancy is a `ticket`.
//! `docs/reference/alerts.md` lists all alerts, and a test keeps that list in sync.
//! `alert_holds.rs` defines which alert suppresses which.

mod audit;
mod compliance;
mod operations;
mod regions;
mod shards;

use super::recording_rules::OBJECTIVES;
use super::{alert_budgets, alert_holds, log_reader, rule_file};
use crate::Severity::{Heartbeat, Notice, Page, Ticket};
use crate::{DurabilityMode, Host, Role, Severity, Topology};
use serde_json::{Value, json};

pub const FILE: &str = "monitor/alerts.yml";

/// The error budgets from the SLOs: the fractions of requests that may fail and that may be slow.
const FAILURE_BUDGET: f64 = 1.0 - OBJECTIVES[0].target;
const LATENCY_BUDGET: f64 = 1.0 - OBJECTIVES[1].target;
/// How long an alert keeps firing after its condition ends. It is longer than Alertmanager's
/// `group_interval`, so that no alert begins and ends between two notifications of its group.
const KEEP_FIRING: &str = "20s";
/// A notice waits this long for an alert that explains it.
const NOTICE_DELAY: &str = "15s";

/// The query string of an alert's `cause_url`. Prometheus expands it at every evaluation.
const CAUSE_QUERY: &str = "?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query \"time()\" }}{{ . | first | value | printf \"%.0f\" }}{{ end }}";

struct Alert {
    name: &'static str,
    severity: Severity,
    /// How long the condition must hold before the alert fires.
    pending_for: &'static str,
    condition: String,
    /// A Prometheus template.
    summary: &'static str,
    /// The name of a page in `docs/runbooks`.
    runbook: &'static str,
}

fn alert(
    name: &'static str,
    severity: Severity,
    pending_for: &'static str,
    condition: impl Into<String>,
    summary: &'static str,
    runbook: &'static str,
) -> Alert {
    let condition = condition.into();
    Alert {
        name,
        severity,
        pending_for,
        condition,
        summary,
        runbook,
    }
}

/// The Prometheus alert rules file. Alerts for components that the topology lacks are omitted.
pub fn rules(topology: &Topology, host: &Host) -> String {
    rule_file::render(groups(topology, host))
}

/// The groups of [`rules`].
pub fn groups(topology: &Topology, host: &Host) -> Vec<rule_file::Group> {
    let runbooks = topology.monitor().runbooks;
    let runbooks = runbooks.trim_end_matches('/');
    let cause_pages_url = log_reader::alert_pages_url(topology, host);
    let groups = [
        ("users", "5s", availability_alerts(topology)),
        ("budgets", "30s", budget_alerts(topology)),
        ("ledger", "5s", ledger_alerts(topology)),
        ("audit", "15s", audit::alerts(topology)),
        ("compliance", "15s", compliance::alerts(topology)),
        ("regions", "5s", regions::alerts(topology)),
        ("shards", "5s", shards::alerts(topology)),
        ("copies", "15s", backup_alerts(topology)),
        ("programs", "5s", service_alerts(topology)),
        ("interruptions", "5s", interruption_alerts()),
        ("hosts", "5s", host_alerts(topology)),
        ("monitor", "15s", monitoring_alerts()),
        ("operations", "15s", operations::alerts(topology)),
        ("outlook", "1m", forecast_alerts(topology)),
    ];
    Vec::from(groups.map(|(name, interval, alerts)| {
        let rules = alerts
            .iter()
            .filter(|alert| !super::external_postgres::lacks_series(topology, &alert.condition))
            .map(|alert| rule(alert, topology.has_regions(), runbooks, &cause_pages_url));
        rule_file::group(name, interval, rules.collect())
    }))
}

/// Builds an alerting rule. The two URLs are the bases of its runbook link and its cause link.
fn rule(alert: &Alert, has_regions: bool, runbooks_url: &str, cause_pages_url: &str) -> Value {
    json!({
        "alert": alert.name,
        "expr": alert_holds::expression(alert.name, &alert.condition, has_regions).join("\n"),
        "for": alert.pending_for,
        "keep_firing_for": KEEP_FIRING,
        "labels": { "severity": alert.severity.as_str() },
        "annotations": {
            "summary": alert.summary,
            "runbook_url": format!("{runbooks_url}/{}.md", alert.runbook),
            "cause_url": format!("{cause_pages_url}/{}{CAUSE_QUERY}", alert.name),
        },
    })
}

fn availability_alerts(topology: &Topology) -> Vec<Alert> {
    let mut alerts = Vec::new();
    let postgres_count = topology.hosts_with(Role::Postgres).count();
    if topology.nodes && topology.hosts_with(Role::Balancer).next().is_some() {
        alerts.push(alert(
            "NobodyWrites",
            Page,
            "30s",
            "(max(haproxy_backend_active_servers{proxy=\"writer\"}) or vector(0)) < 1",
            "No node is accepting writes. Transfers cannot be posted.",
            "writer-lost",
        ));
    }
    if topology.nodes {
        alerts.extend([
            alert(
                "LedgerIsDown",
                Page,
                "15s",
                "max(shanraq_probe_up) < 1",
                "The ledger is down: the probe gets no response to writes and reads through the load balancer.",
                "requests",
            ),
            alert(
                "AnswersAreWrong",
                Page,
                "0s",
                "sum(increase(shanraq_probe_requests_total{result=\"wrong\"}[1h])) > 0",
                "The ledger returned data that differs from what the probe wrote. Do not rely on it until the cause is known.",
                "data-damaged",
            ),
            alert(
                "WriterChanged",
                Notice,
                NOTICE_DELAY,
                "max(shanraq_epoch) > max(min_over_time((shanraq_epoch > 0)[1m:5s]))",
                "The writer changed: another node took over, or the same node started a new term.",
                "writer-lost",
            ),
        ]);
    }
    if topology.postgres.is_some() {
        return alerts;
    }
    if topology.nodes && topology.sentinel {
        alerts.push(alert(
            "PrimaryRefusesSessions",
            Ticket,
            "10s",
            // A failover takes less than 5 s.
            "shanraq_primary_refuses_seconds > 5",
            "The node on {{ $labels.host }} cannot open new sessions on the PostgreSQL primary. Existing sessions may still work.",
            "primary-lost",
        ));
    }
    if topology.durability.mode == DurabilityMode::Quorum && postgres_count > 0 {
        let copies = topology.durability.copies;
        alerts.push(alert(
            "WritesWaitForStandbys",
            Page,
            "30s",
            format!("sum(patroni_quorum_standby) < {copies}"),
            "Too few standbys are acknowledging commits. Writes are blocked until one recovers.",
            "replica-lost",
        ));
        alerts.push(alert(
            "StandbyMissing",
            Ticket,
            "15m",
            format!("sum(patroni_quorum_standby) < {}", postgres_count - 1),
            "A PostgreSQL standby is not acknowledging commits. Losing another will block writes.",
            "replica-lost",
        ));
    }
    if postgres_count > 1 {
        alerts.push(alert(
            "PrimaryChanged",
            Notice,
            NOTICE_DELAY,
            // Compares with each server's lowest timeline in the last minute. A starting server reports 0.
            "max(patroni_postgres_timeline) > max(min_over_time((patroni_postgres_timeline > 0)[1m:5s]))",
            "PostgreSQL failed over: another server is now the primary.",
            "primary-lost",
        ));
    }
    alerts
}

fn budget_alerts(topology: &Topology) -> Vec<Alert> {
    if !topology.nodes {
        return Vec::new();
    }
    vec![
        alert(
            "RequestsFail",
            Page,
            "3m",
            alert_budgets::fast_burn("requests_failed", FAILURE_BUDGET),
            "Failed {{ $labels.operations }} requests will exhaust the monthly error budget within days.",
            "requests",
        ),
        alert(
            "RequestsFailNowAndThen",
            Ticket,
            // Long enough for a page about the same requests to come first.
            "5m",
            alert_budgets::slow_burn("requests_failed", FAILURE_BUDGET),
            "The failure rate of {{ $labels.operations }} requests exceeds the SLO.",
            "requests",
        ),
        alert(
            "RequestsAreSlow",
            Page,
            "3m",
            alert_budgets::fast_burn("requests_slow", LATENCY_BUDGET),
            "Slow {{ $labels.operations }} requests will exhaust the monthly latency budget within days.",
            "requests",
        ),
        alert(
            "RequestsAreSlowNowAndThen",
            Ticket,
            "5m",
            alert_budgets::slow_burn("requests_slow", LATENCY_BUDGET),
            "The share of slow {{ $labels.operations }} requests exceeds the SLO.",
            "requests",
        ),
        alert(
            "RequestsAreRefused",
            Ticket,
            "5m",
            "sum(rate(shanraq_api_requests_total{operation!=\"GET /readyz\", code=~\"429|resource_exhausted\"}[5m])) / sum(rate(shanraq_api_requests_total{operation!=\"GET /readyz\"}[5m])) > 0.01",
            "More than 1% of requests are rejected because of overload or rate limits.",
            "requests",
        ),
    ]
}

fn ledger_alerts(topology: &Topology) -> Vec<Alert> {
    let mut alerts = Vec::new();
    if topology.nodes {
        alerts.extend([
            alert(
                "NodeBehind",
                Ticket,
                "1m",
                // A follower learns that a block is final only with the next block.
                "shanraq_height{standby=\"\"} + 1 < scalar(max(shanraq_height offset 1m))",
                "The node on {{ $labels.host }} is a minute behind the others and serves stale reads.",
                "writer-lost",
            ),
            alert(
                "IndexBehind",
                Ticket,
                "1m",
                "shanraq_index_lag_rows > 131072",
                "The history index on {{ $labels.host }} is lagging. Writes block at a lag of 262,144 rows.",
                "requests",
            ),
            alert(
                "JournalIsSlow",
                Ticket,
                "5m",
                "histogram_quantile(0.99, sum by (le) (rate(shanraq_journal_append_seconds_bucket[5m]))) > 0.1",
                "The disk or network is slow: P99 commit latency is above 0.1 s, and every write waits for a commit.",
                "requests",
            ),
            alert(
                "CertificateEnds",
                Ticket,
                "15m",
                "shanraq_certificate_end_timestamp_seconds - time() < 14 * 86400",
                "A certificate on {{ $labels.host }} expires within 14 days.",
                "certificates",
            ),
            alert(
                "ErrorLogged",
                Ticket,
                "0s",
                "increase(shanraq_log_lines_total{level=\"error\"}[10m]) > 0",
                "The node on {{ $labels.host }} logged an error that needs investigation.",
                "errors",
            ),
            alert(
                "VersionsDiffer",
                Ticket,
                "1h",
                "count(count by (version, rules_known) (shanraq_build_info)) > 1",
                "Services are running different versions. An upgrade was left unfinished.",
                "restart",
            ),
        ]);
    }
    if topology.projection {
        alerts.extend([
            alert(
                "TablesAreOld",
                Ticket,
                "5m",
                "max(shanraq_projection_lag_seconds - shanraq_projection_planned_lag_seconds or shanraq_projection_lag_seconds) > 60",
                "The SQL projection is more than a minute behind the ledger, beyond its planned lag.",
                "projection",
            ),
            alert(
                "NobodyMovesTheTables",
                Ticket,
                "1m",
                "sum(shanraq_projection_active) != 1",
                "No SQL projection is active, or more than one reports being active.",
                "projection",
            ),
        ]);
    }
    alerts
}

/// Alerts about the archive and backups, and about whether the ledger can be restored from them.
fn backup_alerts(topology: &Topology) -> Vec<Alert> {
    let mut alerts = Vec::new();
    if topology.archive.is_some() && topology.nodes {
        alerts.extend([
            alert(
                "ArchiveBehind",
                Ticket,
                "5m",
                "max(shanraq_archive_lag_seconds) > 900",
                "The archive is more than 15 minutes behind. Unarchived blocks would be lost with the cluster.",
                "archive",
            ),
            alert(
                "ArchiveWasRepaired",
                Ticket,
                "0s",
                // A repair right after a start can precede the first scrape.
                "sum(increase(shanraq_archive_repaired_blocks_total[1h]) > 0 or (shanraq_archive_repaired_blocks_total > 0 unless shanraq_archive_repaired_blocks_total offset 1h))",
                "The writer repaired missing or corrupt blocks in the archive. Find out what damaged the object store.",
                "archive",
            ),
            alert(
                "ArchiveKeepsFailing",
                Ticket,
                "2h",
                "sum(increase(shanraq_archive_failures_total[30m])) > 0 unless max(shanraq_archive_lag_seconds) > 900",
                "Archive requests have been failing for two hours, so scrubbing and merging may not be running.",
                "archive",
            ),
            alert(
                "RecoveryBundleIsOutdated",
                Ticket,
                "1h",
                "max(shanraq_archive_bundle_missing_keys) > 0",
                "No recovery bundle in the archive has all data keys in use. A restore would require the key file.",
                "archive",
            ),
            alert(
                "BackupIsOld",
                Ticket,
                "15m",
                "time() - max(shanraq_archive_point_timestamp_seconds != 0) > 172800",
                "The latest base backup in the archive is more than two days old. Point-in-time views would start slowly.",
                "archive",
            ),
            alert(
                "NoBackup",
                Ticket,
                "26h",
                "max(shanraq_archive_point_timestamp_seconds) == 0",
                "The archive has had no base backup for more than a day. Point-in-time views would start slowly.",
                "archive",
            ),
            alert(
                "DrillFailed",
                Ticket,
                "0s",
                "shanraq_drill_failed > 0",
                "The restore drill on {{ $labels.host }} failed to restore the ledger from its archive.",
                "archive",
            ),
            alert(
                "DrillOverdue",
                Ticket,
                "6h",
                "shanraq_drill_overdue_seconds > 0",
                "The restore drill is overdue: restoring from the archive has not been tested recently.",
                "archive",
            ),
        ]);
    }
    if topology.pgbackrest.is_some() {
        alerts.push(alert(
            "PostgresLogNotArchived",
            Ticket,
            "15m",
            "increase(pg_stat_archiver_failed_count[10m]) > 0",
            "pgBackRest is failing to archive WAL on {{ $labels.host }}. WAL is filling the disk, and backups are not advancing.",
            "archive",
        ));
    }
    alerts
}

fn service_alerts(topology: &Topology) -> Vec<Alert> {
    let mut alerts = vec![
        alert(
            "HostLost",
            Ticket,
            // Some services are scraped only every 15 s, so the condition has already held for a while.
            "0s",
            // The long-term Prometheus, which this one also reads, has an `up` series without a host.
            "max by (host) (up{host!=\"\"}) < 1",
            "Host {{ $labels.host }} is down. Losing a second host may stop writes.",
            "host-lost",
        ),
        alert(
            "ProcessDown",
            Ticket,
            "1m",
            "up{host!=\"\"} < 1",
            "Service {{ $labels.job }} on {{ $labels.host }} is not responding.",
            "restart",
        ),
        alert(
            "EtcdWithoutLeader",
            Ticket,
            // An election takes a second or two.
            "10s",
            "etcd_server_has_leader < 1",
            "The etcd member on {{ $labels.host }} has no leader. Failover is impossible without one.",
            "etcd",
        ),
        alert(
            "EtcdNearlyFull",
            Ticket,
            "5m",
            "etcd_mvcc_db_total_size_in_bytes > 1.5e9",
            "The etcd database on {{ $labels.host }} is nearly full. It rejects writes at 2 GiB.",
            "etcd",
        ),
        alert(
            "PostgresDown",
            Ticket,
            "1m",
            "pg_up < 1",
            "PostgreSQL on {{ $labels.host }} is not accepting connections.",
            "replica-lost",
        ),
        alert(
            "PostgresSessionsRunOut",
            Ticket,
            "5m",
            "sum by (host) (pg_stat_activity_count) > 160",
            "PostgreSQL on {{ $labels.host }} is using more than 160 of its 200 connections.",
            "requests",
        ),
        alert(
            "PostgresTransactionTooLong",
            Ticket,
            "5m",
            "max by (host) (pg_stat_activity_max_tx_duration) > 21600",
            "A transaction on {{ $labels.host }} has been open for six hours and prevents vacuum from freeing space.",
            "disk-full",
        ),
        alert(
            "TransactionIdsRunOut",
            Ticket,
            "1h",
            "max by (host) (pg_transaction_ids_age) > 1e9",
            "PostgreSQL on {{ $labels.host }} is nearing transaction ID wraparound. It stops accepting writes at 2.1 billion transactions.",
            "disk-full",
        ),
        alert(
            "FilesRunOut",
            Ticket,
            "5m",
            "process_open_fds > 0.8 * process_max_fds",
            "Service {{ $labels.job }} on {{ $labels.host }} is running out of file descriptors and will stop accepting connections.",
            "restart",
        ),
    ];
    if topology.etcd_snapshots.is_some() {
        alerts.push(alert(
            "EtcdSnapshotIsLate",
            Ticket,
            "15m",
            "up{job=\"etcd\"} > 0 unless on (host) shanraq_etcd_snapshot_due_timestamp_seconds > time()",
            "The scheduled etcd snapshot on {{ $labels.host }} is late.",
            "etcd",
        ));
    }
    if topology.hosts_with(Role::Pooler).next().is_some() {
        alerts.push(alert(
            "SqlReadersWait",
            Ticket,
            "5m",
            "max by (host) (shanraq_pooler_wait_seconds) > 5",
            "SQL clients are waiting for a connection from PgBouncer on {{ $labels.host }}.",
            "balancer",
        ));
    }
    alerts
}

/// Notices about services that were unreachable or restarted within the last minute and are up again. A
/// service that stays down raises a ticket instead.
fn interruption_alerts() -> Vec<Alert> {
    let has_advanced = |start_time: &str| format!("{start_time} - min_over_time({start_time}[1m]) > 1");
    vec![
        alert(
            "HostInterrupted",
            Notice,
            NOTICE_DELAY,
            alert_holds::interrupted_hosts(),
            "Several services on {{ $labels.host }} restarted or were briefly unreachable.",
            "restart",
        ),
        alert(
            "PostgresInterrupted",
            Notice,
            NOTICE_DELAY,
            format!(
                "patroni_postgres_running > 0 and on (host) (min_over_time(patroni_postgres_running[1m]) < 1 or {} or {})",
                has_advanced("patroni_postmaster_start_time"),
                has_advanced("pg_checkpointer_start_time_seconds")
            ),
            "PostgreSQL on {{ $labels.host }} restarted or was briefly down.",
            "replica-lost",
        ),
        alert(
            "ProcessInterrupted",
            Notice,
            NOTICE_DELAY,
            alert_holds::interrupted_services(),
            "Service {{ $labels.job }} on {{ $labels.host }} restarted or was briefly unreachable.",
            "restart",
        ),
    ]
}

fn host_alerts(topology: &Topology) -> Vec<Alert> {
    let free_ratio = "node_filesystem_avail_bytes / node_filesystem_size_bytes";
    let skew_condition = |clock: &str| format!("abs({clock} - timestamp({clock})) > 5");
    let mut clock_skew = skew_condition("node_time_seconds");
    let mut alerts = Vec::new();
    if topology.nodes {
        clock_skew += &format!(" or {}", skew_condition("shanraq_clock_timestamp_seconds"));
        let round_trip = "shanraq_member_round_trip_seconds";
        alerts.push(alert(
            "NetworkIsSlow",
            Notice,
            "10s",
            // One alert covers all links, because they flap independently. The cause page lists them.
            format!(
                "count({round_trip} > 0.01 and {round_trip} > 3 * quantile_over_time(0.5, {round_trip}[1h]))"
            ),
            "Round trips between nodes take three times as long as usual, which slows every write.",
            "network",
        ));
    }
    alerts.extend([
        alert(
            "NetworkLosesPackets",
            Notice,
            "10s",
            "count(rate(node_netstat_Tcp_RetransSegs[20s]) / rate(node_netstat_Tcp_OutSegs[20s]) > 0.01)",
            "A host is retransmitting more than 1% of its TCP packets.",
            "network",
        ),
        alert(
            "ClockIsFarOff",
            Ticket,
            "0s",
            clock_skew,
            "The clock on {{ $labels.host }} is off by more than 5 s. Its node may be barred from writing.",
            "clocks",
        ),
        alert(
            "DiskFillsUp",
            Ticket,
            "10s",
            format!("{free_ratio} < 0.2"),
            "Less than 20% of {{ $labels.mountpoint }} on {{ $labels.host }} is free.",
            "disk-full",
        ),
        alert(
            "DiskNearlyFull",
            Page,
            "1m",
            format!("{free_ratio} < 0.05 and node_filesystem_avail_bytes < 10e9"),
            "{{ $labels.mountpoint }} on {{ $labels.host }} is nearly full. Nodes reject writes below 256 MiB of free space.",
            "disk-full",
        ),
        alert(
            "ClockIsWrong",
            Ticket,
            "5m",
            // A busy host occasionally reads its clock late.
            "abs(node_timex_offset_seconds) > 0.1 or abs(min_over_time((node_time_seconds - timestamp(node_time_seconds))[2m:15s])) > 0.1",
            "The clock on {{ $labels.host }} is off by more than 100 ms. A node that is 500 ms ahead is barred from writing.",
            "clocks",
        ),
        alert(
            "MemoryRunsOut",
            Ticket,
            "5m",
            "node_memory_MemAvailable_bytes / node_memory_MemTotal_bytes < 0.05",
            "Less than 5% of the memory on {{ $labels.host }} is available.",
            "restart",
        ),
    ]);
    alerts
}

/// Alerts about monitoring itself. Monitors check each other and themselves.
fn monitoring_alerts() -> Vec<Alert> {
    vec![
        alert(
            "Heartbeat",
            Heartbeat,
            "0s",
            "vector(1)",
            "Monitoring is working. This alert always fires, so that an external service can detect when it stops.",
            "monitor",
        ),
        alert(
            "AlertsAreNotDelivered",
            Page,
            // Longer than the rate window, so a single failure, such as during Alertmanager's start, does not
            // page.
            "3m",
            "rate(alertmanager_notifications_failed_total[2m]) > 0 or rate(prometheus_notifications_dropped_total[2m]) > 0",
            "Alert notifications from {{ $labels.host }} are not being delivered.",
            "monitor",
        ),
        alert(
            "ConfigurationWasRejected",
            Ticket,
            "1m",
            "alertmanager_config_last_reload_successful < 1 or prometheus_config_last_reload_successful < 1",
            "Service {{ $labels.job }} on {{ $labels.host }} rejected its new configuration. It is running with the previous one and cannot restart.",
            "monitor",
        ),
        alert(
            "RulesFail",
            Ticket,
            "5m",
            "rate(prometheus_rule_evaluation_failures_total[5m]) > 0",
            "Prometheus on {{ $labels.host }} is failing to evaluate some of its rules.",
            "monitor",
        ),
    ]
}

/// Capacity forecasts and anomalies.
fn forecast_alerts(topology: &Topology) -> Vec<Alert> {
    let mut alerts = vec![alert(
        "FullWithin30Days",
        Ticket,
        "6h",
        "shanraq:capacity:days_left < 30",
        "At the current growth rate, {{ $labels.host }} will run out of {{ $labels.resource }} within 30 days.",
        "capacity",
    )];
    if topology.nodes {
        alerts.push(alert(
            "UnusualActivity",
            Ticket,
            "15m",
            "max by (figure) (shanraq_baseline_unusual) > 0",
            "Metric {{ $labels.figure }} deviates from its baseline for this hour in previous weeks.",
            "unusual",
        ));
        alerts.push(operations::writer_saturates());
    }
    alerts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn apostrophes_colons_and_quotes_in_a_summary_survive() {
        let summary = r#"{{ $labels.host }}'s disk: "data" is full # 100%"#;
        let rule = rule(
            &alert("Test", Page, "0s", "vector(1)", summary, "disk-full"),
            false,
            "docs",
            "",
        );
        let text = rule_file::render([rule_file::group("test", "5s", vec![rule])]);
        let scalar = text
            .lines()
            .find_map(|line| line.trim().strip_prefix("summary: "));
        // A JSON string is a double-quoted YAML scalar with the same value.
        assert_eq!(serde_json::from_str::<String>(scalar.unwrap()).unwrap(), summary);
    }
}
