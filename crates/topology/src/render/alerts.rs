//! What people are told of. Owns: every alert with when it is raised, how grave it is, what it says and which page helps.
//!
//! An operator is woken (`page`) only where users suffer or will within hours. What costs the cluster a spare part waits until somebody is
//! there (`ticket`). `docs/monitoring.md` lists them all, which a test holds to this. `alert_holds.rs` says which alert
//! explains which.

use super::recorded::OBJECTIVES;
use super::{HEADER, alert_budgets, alert_holds, log_reader};
use crate::Severity::{Heartbeat, Notice, Page, Ticket};
use crate::{DurabilityMode, Host, Role, Severity, Topology};
use std::fmt::Write;

pub const FILE: &str = "monitor/alerts.yml";

/// Of a hundred thousand requests so many may fail, and of a hundred so many be slow: the objectives that budgets follow from.
const MAY_FAIL: f64 = 1.0 - OBJECTIVES[0].target;
const MAY_BE_SLOW: f64 = 1.0 - OBJECTIVES[1].target;
/// Longer than Alertmanager's `group_interval`, so that no alert begins and ends between two notifications of its group.
const KEEP_FIRING: &str = "20s";
/// A notice waits this long for an alert that explains it.
const SETTLE: &str = "15s";

/// Filled in whenever the rule is looked at.
const MOMENT: &str = "?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query \"time()\" }}{{ . | first | value | printf \"%.0f\" }}{{ end }}";

struct Alert {
    name: &'static str,
    severity: Severity,
    /// For how long it must hold.
    lasts: &'static str,
    when: String,
    /// Prometheus fills in the labels.
    summary: &'static str,
    /// The page of `docs/runbooks`.
    runbook: &'static str,
}

fn alert(
    name: &'static str,
    severity: Severity,
    lasts: &'static str,
    when: impl Into<String>,
    summary: &'static str,
    runbook: &'static str,
) -> Alert {
    let when = when.into();
    Alert {
        name,
        severity,
        lasts,
        when,
        summary,
        runbook,
    }
}

/// Prometheus' file of alerts, without those of parts that the topology has not.
pub fn rules(topology: &Topology, host: &Host) -> String {
    let runbooks = topology.monitor().runbooks;
    let runbooks = runbooks.trim_end_matches('/');
    let pages = log_reader::pages(topology, host);
    let mut text = format!("# {HEADER}\ngroups:\n");
    let groups = [
        ("users", "5s", users(topology)),
        ("budgets", "30s", budgets(topology)),
        ("ledger", "5s", ledger(topology)),
        ("copies", "15s", copies(topology)),
        ("programs", "5s", programs(topology)),
        ("interruptions", "5s", interruptions()),
        ("hosts", "5s", hosts(topology)),
        ("monitor", "15s", monitor()),
        ("outlook", "1m", outlook(topology)),
    ];
    for (name, every, alerts) in groups {
        if alerts.is_empty() {
            continue;
        }
        let _ = writeln!(text, "  - name: {name}\n    interval: {every}\n    rules:");
        for alert in alerts {
            let _ = writeln!(
                text,
                "      - alert: {}
        expr: |-
          {}
        for: {}
        keep_firing_for: {KEEP_FIRING}
        labels: {{ severity: {} }}
        annotations:
          summary: '{}'
          runbook_url: \"{runbooks}/{}.md\"
          cause_url: '{pages}/{}{MOMENT}'",
                alert.name,
                alert_holds::expression(alert.name, &alert.when).join("\n          "),
                alert.lasts,
                alert.severity.as_str(),
                alert.summary,
                alert.runbook,
                alert.name,
            );
        }
    }
    text
}

fn users(topology: &Topology) -> Vec<Alert> {
    let mut all = Vec::new();
    let servers = topology.hosts_with(Role::Postgres).count();
    if topology.nodes && topology.hosts_with(Role::Balancer).next().is_some() {
        all.push(alert(
            "NobodyWrites",
            Page,
            "30s",
            "(max(haproxy_backend_active_servers{proxy=\"writer\"}) or vector(0)) < 1",
            "No node takes writes: nothing can be booked",
            "writer-lost",
        ));
    }
    if topology.nodes {
        all.extend([
            alert(
                "LedgerIsDown",
                Page,
                "15s",
                "max(shanraq_probe_up) < 1",
                "A client that books and reads through the balancer gets no answer",
                "requests",
            ),
            alert(
                "AnswersAreWrong",
                Page,
                "0s",
                "sum(increase(shanraq_probe_requests_total{result=\"wrong\"}[1h])) > 0",
                "The ledger gave back something else than was booked: nobody may rely on it until it is known why",
                "data-damaged",
            ),
            alert(
                "WriterChanged",
                Notice,
                SETTLE,
                "max(shanraq_epoch) > max(min_over_time((shanraq_epoch > 0)[1m:5s]))",
                "Another node writes the ledger now, or the same one began anew",
                "writer-lost",
            ),
        ]);
    }
    if topology.nodes && topology.sentinel {
        all.push(alert(
            "PrimaryRefusesSessions",
            Ticket,
            "10s",
            // A failover takes less.
            "shanraq_primary_refuses_seconds > 5",
            "The node of {{ $labels.host }} gets no new session at PostgreSQL''s primary: those that it has may go on",
            "primary-lost",
        ));
    }
    if topology.durability.mode == DurabilityMode::Quorum {
        let copies = topology.durability.copies;
        all.push(alert(
            "WritesWaitForStandbys",
            Page,
            "30s",
            format!("sum(patroni_quorum_standby) < {copies}"),
            "Too few standbys confirm commits: writes wait until one is back",
            "replica-lost",
        ));
        all.push(alert(
            "StandbyMissing",
            Ticket,
            "15m",
            format!("sum(patroni_quorum_standby) < {}", servers - 1),
            "A PostgreSQL server does not confirm commits: if another is lost, writes wait",
            "replica-lost",
        ));
    }
    if servers > 1 {
        all.push(alert(
            "PrimaryChanged",
            Notice,
            SETTLE,
            // Of each server the least within the last minute; 0 is one that starts.
            "max(patroni_postgres_timeline) > max(min_over_time((patroni_postgres_timeline > 0)[1m:5s]))",
            "A failover happened: another PostgreSQL server is the primary now",
            "primary-lost",
        ));
    }
    all
}

fn budgets(topology: &Topology) -> Vec<Alert> {
    if !topology.nodes {
        return Vec::new();
    }
    vec![
        alert(
            "RequestsFail",
            Page,
            "3m",
            alert_budgets::fast("requests_failed", MAY_FAIL),
            "Requests that {{ $labels.operations }} fail so often that the month''s budget is gone within days",
            "requests",
        ),
        alert(
            "RequestsFailNowAndThen",
            Ticket,
            // Long enough for a page about the same requests to come first.
            "5m",
            alert_budgets::slow("requests_failed", MAY_FAIL),
            "Requests that {{ $labels.operations }} fail more often than the objective allows",
            "requests",
        ),
        alert(
            "RequestsAreSlow",
            Page,
            "3m",
            alert_budgets::fast("requests_slow", MAY_BE_SLOW),
            "Requests that {{ $labels.operations }} are slow so often that the month''s budget is gone within days",
            "requests",
        ),
        alert(
            "RequestsAreSlowNowAndThen",
            Ticket,
            "5m",
            alert_budgets::slow("requests_slow", MAY_BE_SLOW),
            "Requests that {{ $labels.operations }} are slow more often than the objective allows",
            "requests",
        ),
        alert(
            "RequestsAreRefused",
            Ticket,
            "5m",
            "sum(rate(shanraq_api_requests_total{operation!=\"GET /readyz\", code=~\"429|resource_exhausted\"}[5m])) / sum(rate(shanraq_api_requests_total{operation!=\"GET /readyz\"}[5m])) > 0.01",
            "One request in a hundred is refused because there are too many",
            "requests",
        ),
    ]
}

fn ledger(topology: &Topology) -> Vec<Alert> {
    let mut all = Vec::new();
    if topology.nodes {
        all.extend([
            alert(
                "NodeBehind",
                Ticket,
                "1m",
                // A follower hears of the last block with the next one.
                "shanraq_height + 1 < scalar(max(shanraq_height offset 1m))",
                "The node of {{ $labels.host }} is a minute behind the others: its reads are old",
                "writer-lost",
            ),
            alert(
                "IndexBehind",
                Ticket,
                "1m",
                "shanraq_index_lag_rows > 131072",
                "The history index of {{ $labels.host }} is behind: at 262,144 rows writes wait",
                "requests",
            ),
            alert(
                "JournalIsSlow",
                Ticket,
                "5m",
                "histogram_quantile(0.99, sum by (le) (rate(shanraq_journal_append_seconds_bucket[5m]))) > 0.1",
                "Disk or network is slow: one commit in a hundred takes over 0.1 s, and every write waits for one",
                "requests",
            ),
            alert(
                "CertificateEnds",
                Ticket,
                "15m",
                "shanraq_certificate_end_timestamp_seconds - time() < 14 * 86400",
                "A certificate of {{ $labels.host }} ends within 14 days",
                "certificates",
            ),
            alert(
                "ErrorLogged",
                Ticket,
                "0s",
                "increase(shanraq_log_lines_total{level=\"error\"}[10m]) > 0",
                "The node of {{ $labels.host }} has logged an error, which somebody must look at",
                "errors",
            ),
            alert(
                "VersionsDiffer",
                Ticket,
                "1h",
                "count(count by (version, rules_known) (shanraq_build_info)) > 1",
                "Programs of different versions run: an update was left half done",
                "restart",
            ),
        ]);
    }
    if topology.projection {
        all.extend([
            alert(
                "TablesAreOld",
                Ticket,
                "5m",
                "max(shanraq_projection_lag_seconds) > 60",
                "SQL readers see tables that are over a minute old",
                "projection",
            ),
            alert(
                "NobodyMovesTheTables",
                Ticket,
                "1m",
                "sum(shanraq_projection_active) != 1",
                "No SQL projection moves the tables, or more than one says so",
                "projection",
            ),
        ]);
    }
    all
}

/// Copies of the ledger elsewhere, and whether it would come back from them.
fn copies(topology: &Topology) -> Vec<Alert> {
    let mut all = Vec::new();
    if topology.archive.is_some() && topology.nodes {
        all.extend([
            alert(
                "ArchiveBehind",
                Ticket,
                "5m",
                "max(shanraq_archive_lag_seconds) > 900",
                "The archive lacks blocks that are over 15 minutes old. They would be lost with the cluster",
                "archive",
            ),
            alert(
                "ArchiveWasRepaired",
                Ticket,
                "0s",
                // A repair right after a start can precede the first scrape.
                "sum(increase(shanraq_archive_repaired_blocks_total[1h]) > 0 or (shanraq_archive_repaired_blocks_total > 0 unless shanraq_archive_repaired_blocks_total offset 1h))",
                "Blocks were missing or damaged in the archive, and the writer has stored them again. Find out what damaged the store",
                "archive",
            ),
            alert(
                "ArchiveKeepsFailing",
                Ticket,
                "2h",
                "sum(increase(shanraq_archive_failures_total[30m])) > 0 unless max(shanraq_archive_lag_seconds) > 900",
                "Requests to the archive have kept failing for two hours, so it may not be checked or merged",
                "archive",
            ),
            alert(
                "RecoveryBundleIsOutdated",
                Ticket,
                "1h",
                "max(shanraq_archive_bundle_missing_keys) > 0",
                "The archive has no recovery bundle with all data keys in use. Without the key file, it could not be restored",
                "archive",
            ),
            alert(
                "BackupIsOld",
                Ticket,
                "15m",
                "time() - max(shanraq_archive_point_timestamp_seconds != 0) > 172800",
                "The newest point in the archive is over two days old: the ledger would take long to come back",
                "archive",
            ),
            alert(
                "NoBackup",
                Ticket,
                "26h",
                "max(shanraq_archive_point_timestamp_seconds) == 0",
                "There has been no point in the archive for over a day: the ledger would take long to come back",
                "archive",
            ),
            alert(
                "DrillFailed",
                Ticket,
                "0s",
                "shanraq_drill_failed > 0",
                "The ledger did not come back from its archive when {{ $labels.host }} tried",
                "archive",
            ),
            alert(
                "DrillOverdue",
                Ticket,
                "6h",
                "shanraq_drill_overdue_seconds > 0",
                "Nobody has tried for too long whether the ledger comes back from its archive",
                "archive",
            ),
        ]);
    }
    if topology.pgbackrest.is_some() {
        all.push(alert(
            "PostgresLogNotArchived",
            Ticket,
            "15m",
            "increase(pg_stat_archiver_failed_count[10m]) > 0",
            "pgBackRest does not take the log of {{ $labels.host }}: it fills the disk, and backups end here",
            "archive",
        ));
    }
    all
}

fn programs(topology: &Topology) -> Vec<Alert> {
    let mut all = vec![
        alert(
            "HostLost",
            Ticket,
            // Some of its programs are asked every 15 s only: it lasts already.
            "0s",
            // The hourly Prometheus, which this one reads too, has an `up` without a host.
            "max by (host) (up{host!=\"\"}) < 1",
            "Nothing of {{ $labels.host }} answers: if another host is lost, writes may stop",
            "host-lost",
        ),
        alert(
            "ProcessDown",
            Ticket,
            "1m",
            "up{host!=\"\"} < 1",
            "{{ $labels.job }} of {{ $labels.host }} does not answer",
            "restart",
        ),
        alert(
            "EtcdWithoutLeader",
            Ticket,
            // An election takes a second or two.
            "10s",
            "etcd_server_has_leader < 1",
            "The member of etcd at {{ $labels.host }} has no leader: without one nobody takes over",
            "etcd",
        ),
        alert(
            "EtcdNearlyFull",
            Ticket,
            "5m",
            "etcd_mvcc_db_total_size_in_bytes > 1.5e9",
            "etcd of {{ $labels.host }} is nearly full: at 2 GiB it takes no writes",
            "etcd",
        ),
        alert(
            "PostgresDown",
            Ticket,
            "1m",
            "pg_up < 1",
            "PostgreSQL of {{ $labels.host }} takes no sessions",
            "replica-lost",
        ),
        alert(
            "PostgresSessionsRunOut",
            Ticket,
            "5m",
            "sum by (host) (pg_stat_activity_count) > 160",
            "PostgreSQL of {{ $labels.host }} has over 160 sessions, of 200 that it takes",
            "requests",
        ),
        alert(
            "PostgresTransactionTooLong",
            Ticket,
            "5m",
            "max by (host) (pg_stat_activity_max_tx_duration) > 21600",
            "A transaction has been open for six hours at {{ $labels.host }}: what is deleted takes up room meanwhile",
            "disk-full",
        ),
        alert(
            "TransactionIdsRunOut",
            Ticket,
            "1h",
            "max by (host) (pg_transaction_ids_age) > 1e9",
            "PostgreSQL of {{ $labels.host }} cannot clear old rows away: at 2.1 billion transactions it takes no more",
            "disk-full",
        ),
        alert(
            "FilesRunOut",
            Ticket,
            "5m",
            "process_open_fds > 0.8 * process_max_fds",
            "{{ $labels.job }} of {{ $labels.host }} runs out of file descriptors: it will take no more connections",
            "restart",
        ),
    ];
    if topology.hosts_with(Role::Pooler).next().is_some() {
        all.push(alert(
            "SqlReadersWait",
            Ticket,
            "5m",
            "max by (host) (shanraq_pooler_wait_seconds) > 5",
            "SQL readers wait for a session at PgBouncer of {{ $labels.host }}",
            "balancer",
        ));
    }
    all
}

/// What was silent or restarted within the last minute, and runs again. What stays down is a ticket instead.
fn interruptions() -> Vec<Alert> {
    vec![
        alert(
            "HostInterrupted",
            Notice,
            SETTLE,
            alert_holds::interrupted_hosts(),
            "Several programs of {{ $labels.host }} restarted or were briefly silent",
            "restart",
        ),
        alert(
            "PostgresInterrupted",
            Notice,
            SETTLE,
            "(min_over_time(patroni_postgres_running[1m]) < 1 or patroni_postmaster_start_time - min_over_time(patroni_postmaster_start_time[1m]) > 1) and patroni_postgres_running > 0",
            "PostgreSQL of {{ $labels.host }} restarted or was briefly down",
            "replica-lost",
        ),
        alert(
            "ProcessInterrupted",
            Notice,
            SETTLE,
            alert_holds::interrupted_programs(),
            "{{ $labels.job }} of {{ $labels.host }} restarted or was briefly silent",
            "restart",
        ),
    ]
}

fn hosts(topology: &Topology) -> Vec<Alert> {
    let free = "node_filesystem_avail_bytes / node_filesystem_size_bytes";
    let off = |clock: &str| format!("abs({clock} - timestamp({clock})) > 5");
    let mut clocks = off("node_time_seconds");
    let mut all = Vec::new();
    if topology.nodes {
        clocks += &format!(" or {}", off("shanraq_clock_timestamp_seconds"));
        let took = "shanraq_member_round_trip_seconds";
        all.push(alert(
            "NetworkIsSlow",
            Notice,
            "10s",
            // One alert for all links, which come and go separately. Its page names them.
            format!("count({took} > 0.01 and {took} > 3 * quantile_over_time(0.5, {took}[1h]))"),
            "Round trips between nodes take three times as long as usual, which slows every write",
            "network",
        ));
    }
    all.extend([
        alert(
            "NetworkLosesPackets",
            Notice,
            "10s",
            "count(rate(node_netstat_Tcp_RetransSegs[20s]) / rate(node_netstat_Tcp_OutSegs[20s]) > 0.01)",
            "A host has to send more than one packet in a hundred again",
            "network",
        ),
        alert(
            "ClockIsFarOff",
            Ticket,
            "0s",
            clocks,
            "The clock of {{ $labels.host }} is off by over 5 s: its node may not write",
            "clocks",
        ),
        alert(
            "DiskFillsUp",
            Ticket,
            "10s",
            format!("{free} < 0.2"),
            "Less than 20 % of {{ $labels.mountpoint }} at {{ $labels.host }} is free",
            "disk-full",
        ),
        alert(
            "DiskNearlyFull",
            Page,
            "1m",
            format!("{free} < 0.05 and node_filesystem_avail_bytes < 10e9"),
            "{{ $labels.mountpoint }} at {{ $labels.host }} is nearly full: nodes refuse writes below 256 MiB",
            "disk-full",
        ),
        alert(
            "ClockIsWrong",
            Ticket,
            "5m",
            // A busy host reads its clock late, now and then.
            "abs(node_timex_offset_seconds) > 0.1 or abs(min_over_time((node_time_seconds - timestamp(node_time_seconds))[2m:15s])) > 0.1",
            "The clock of {{ $labels.host }} is off by over 100 ms: 500 ms ahead, a node may not write",
            "clocks",
        ),
        alert(
            "MemoryRunsOut",
            Ticket,
            "5m",
            "node_memory_MemAvailable_bytes / node_memory_MemTotal_bytes < 0.05",
            "Less than 5 % of the memory of {{ $labels.host }} is free",
            "restart",
        ),
    ]);
    all
}

/// Who watches the watchers: each other, and Prometheus itself.
fn monitor() -> Vec<Alert> {
    vec![
        alert(
            "Heartbeat",
            Heartbeat,
            "0s",
            "vector(1)",
            "Monitoring works. This alert always fires, so that an outside service notices when it stops",
            "monitor",
        ),
        alert(
            "AlertsAreNotDelivered",
            Page,
            // Longer than the window: one failure, such as while Alertmanager starts, wakes nobody.
            "3m",
            "rate(alertmanager_notifications_failed_total[2m]) > 0 or rate(prometheus_notifications_dropped_total[2m]) > 0",
            "Alerts of {{ $labels.host }} do not reach people",
            "monitor",
        ),
        alert(
            "ConfigurationWasRejected",
            Ticket,
            "1m",
            "alertmanager_config_last_reload_successful < 1 or prometheus_config_last_reload_successful < 1",
            "{{ $labels.job }} of {{ $labels.host }} rejected its configuration. It runs with the previous one, and cannot start again",
            "monitor",
        ),
        alert(
            "RulesFail",
            Ticket,
            "5m",
            "rate(prometheus_rule_evaluation_failures_total[5m]) > 0",
            "Prometheus of {{ $labels.host }} cannot work out some of its alerts",
            "monitor",
        ),
    ]
}

/// What is unlike the weeks before, and what will be full.
fn outlook(topology: &Topology) -> Vec<Alert> {
    let mut all = vec![alert(
        "FullWithin30Days",
        Ticket,
        "6h",
        "shanraq:capacity:days_left < 30",
        "As it grows now, {{ $labels.host }} has no {{ $labels.resource }} left within 30 days",
        "capacity",
    )];
    if topology.nodes {
        all.push(alert(
            "UnusualActivity",
            Ticket,
            "15m",
            "max by (figure) (shanraq_baseline_unusual) > 0",
            "Unlike in the weeks before at such an hour: {{ $labels.figure }}",
            "unusual",
        ));
    }
    all
}
