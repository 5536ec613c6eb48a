//! Suppresses alerts while the cluster starts and while another alert explains them, so that one cause
//! produces one notification.
//!
//! A *hold* is an `unless` clause in an alert's expression. It only prevents the alert from starting to fire.
//! An alert that is already firing continues until its own condition ends, so every notification is followed
//! by an accurate "resolved". Alertmanager's inhibition cannot guarantee that: it drops the resolution of a
//! muted alert, and resolves alerts that it never delivered.
//!
//! A ticket or a notice never suppresses a page, because their receivers may differ.

use super::recording_rules::starting_within;

/// An alert keeps suppressing others for this long after it ends, because services need time to recover.
const HOLD_LINGER: &str = "90s";
/// The alerts that report an unavailable ledger. The first one to fire suppresses the others.
const OUTAGE_ALERTS: [&str; 3] = ["LedgerIsDown", "WritesWaitForStandbys", "NobodyWrites"];
/// The alerts that describe the normal state of a region that is not the home: it has no writer, primary or
/// archiver.
const HOME_ALERTS: [&str; 8] = [
    "NobodyWrites",
    "WritesWaitForStandbys",
    "StandbyMissing",
    "NobodyMovesTheTables",
    "TablesAreOld",
    "BackupIsOld",
    "NoBackup",
    "DrillOverdue",
];
/// Whether this region is not the home, or became it only just now.
const WAS_NOT_HOME: &str = "(min_over_time(shanraq_region_is_home[30s]) < 1)";
/// Hosts on which every frequently scraped service is down. This is known up to 15 s before `HostLost`.
const UNREACHABLE_HOSTS: &str = "(max by (host) (up{job=~\"host|node|etcd|patroni|haproxy|probe\"}) < 1)";
/// Whether any probe succeeded recently, because `shanraq_probe_up` misses successes between two scrapes. If
/// some probes succeed, the ledger is slow rather than down, which the burn-rate alerts cover.
const PROBE_SUCCEEDS: &str =
    "(increase(shanraq_probe_requests_total{operation=\"read\", result=\"good\"}[15s]) > 0)";

/// Services that were unreachable or restarted within the last minute and are up now.
pub fn interrupted_services() -> String {
    let start_times = "{__name__=~\"((haproxy|patroni)_)?process_start_time_seconds\"}";
    // The kernel's boot time occasionally shifts by a second.
    let restarted = format!("{start_times} - min_over_time({start_times}[1m]) > 3");
    format!(
        "count by (host, job) (min_over_time(up[1m]) < 1 or {restarted}) and on (host, job) up{{host!=\"\"}} > 0"
    )
}

/// Hosts with several interrupted services. Patroni and the PostgreSQL exporter are excluded because they
/// follow PostgreSQL.
pub fn interrupted_hosts() -> String {
    let services = interrupted_services();
    format!("count by (host) ({services} unless on (job) up{{job=~\"patroni|postgres\"}}) > 1")
}

/// The lines of a rule's expression: its condition, one line per hold, and the clauses that keep it firing.
pub fn expression(name: &str, condition: &str, has_regions: bool) -> Vec<String> {
    let alert_labels = "alertname, alertstate, severity";
    let firing = format!("ALERTS{{alertname=\"{name}\", alertstate=\"firing\"}}");
    let mut lines = vec![format!("({condition})")];
    lines.extend(holds_for(name).iter().map(|hold| format!("unless {hold}")));
    if has_regions && HOME_ALERTS.contains(&name) {
        lines.push(format!("unless {}", cluster_wide(WAS_NOT_HOME)));
    }
    if lines.len() > 1 {
        lines.push(format!("or ({condition}) and ignoring ({alert_labels}) {firing}"));
    }
    // A full disk is not resolved just because its host no longer reports it.
    lines.push(format!(
        "or max without ({alert_labels}) ({firing}) and on (host, job) (up < 1 or {UNREACHABLE_HOSTS})"
    ));
    lines
}

fn holds_for(name: &str) -> Vec<String> {
    let starting = || cluster_wide(&starting_within("10s"));
    let outage = || cluster_wide(&fired_within(&OUTAGE_ALERTS.join("|"), HOLD_LINGER));
    let host_lost = || {
        format!(
            "({UNREACHABLE_HOSTS} or {})",
            fired_within("HostLost", HOLD_LINGER)
        )
    };
    let patroni_down = "ALERTS{alertname=\"ProcessDown\", job=\"patroni\"}";
    match name {
        _ if OUTAGE_ALERTS.contains(&name) => {
            let others: Vec<_> = OUTAGE_ALERTS.into_iter().filter(|other| *other != name).collect();
            // A restarted Prometheus loses its alert state. The stored samples ensure that the same alert
            // fires again.
            let restarted = "(time() - process_start_time_seconds{job=\"prometheus\"} < 90)";
            let before_restart = format!(
                "({} and {})",
                fired_within(&others.join("|"), "3m"),
                cluster_wide(restarted)
            );
            let mut holds = vec![
                starting(),
                cluster_wide(&fired_within(&others.join("|"), "10s")),
                cluster_wide(&before_restart),
            ];
            holds.extend((name == "LedgerIsDown").then(|| cluster_wide(PROBE_SUCCEEDS)));
            holds
        }
        "RequestsFail" | "RequestsAreSlow" => vec![starting(), outage()],
        // Their short window is six hours, so for that long they would repeat an incident that already paged.
        "RequestsFailNowAndThen" | "RequestsAreSlowNowAndThen" => {
            let paging_alerts = format!(
                "{}|{}",
                OUTAGE_ALERTS.join("|"),
                name.trim_end_matches("NowAndThen")
            );
            vec![starting(), cluster_wide(&fired_within(&paging_alerts, "6h"))]
        }
        // The probe alone makes too few commits for a percentile.
        "JournalIsSlow" => vec![
            outage(),
            cluster_wide("(shanraq:requests:rate1m{operations=\"book\"} < 5)"),
        ],
        "HostLost" | "RegionIsAlone" | "GlobalEtcdMemberIsDown" | "NodeIsIsolated" => vec![starting()],
        // A host with any service up does not count as lost, so no other alert would report the services that
        // are down.
        "ProcessDown" => vec![starting(), same_host(&fired_within("HostLost", HOLD_LINGER))],
        "NodeBehind" => vec![starting(), same_host(&host_lost())],
        "PostgresDown" => vec![starting(), same_host(&host_lost()), same_host(patroni_down)],
        "EtcdWithoutLeader" => vec![
            starting(),
            cluster_wide(&recently_lost(UNREACHABLE_HOSTS)),
            cluster_wide(&format!("(count({UNREACHABLE_HOSTS}) > 1)")),
        ],
        "StandbyMissing" => vec![
            outage(),
            cluster_wide(&fired_within("HostLost|PostgresDown", HOLD_LINGER)),
            cluster_wide(patroni_down),
        ],
        "PrimaryRefusesSessions" => vec![
            starting(),
            outage(),
            cluster_wide(&recently_lost(UNREACHABLE_HOSTS)),
        ],
        "RequestsAreRefused" | "TablesAreOld" | "NobodyMovesTheTables" => vec![starting(), outage()],
        "AuditRecordsWait" => vec![
            starting(),
            outage(),
            same_host(&fired_within("NodeBehind|DiskNearlyFull", HOLD_LINGER)),
        ],
        // Its condition holds for an hour, so the loss is reported once the outage is over.
        "AuditRecordsAreMissing" => vec![outage()],
        "ScreeningIsBlocked" => vec![outage()],
        "WitnessFails" => vec![cluster_wide(
            "ALERTS{alertname=\"CriticalCaseIsOpen\", kind=\"fork\"}",
        )],
        "NetworkIsSlow" | "NetworkLosesPackets" => vec![starting(), cluster_wide(&host_lost())],
        "PrimaryChanged"
        | "HostInterrupted"
        | "PostgresInterrupted"
        | "WriterChanged"
        | "ProcessInterrupted" => {
            // A monitor that went down with its host never saw `HostLost`, but it does see the host recover.
            let own_host = format!(
                "(time() - process_start_time_seconds{{job=\"prometheus\"}} < 180 and {})",
                cluster_wide(&starting_within("3m"))
            );
            let mut holds = vec![
                cluster_wide(&starting_within("1m")),
                outage(),
                same_host(&own_host),
            ];
            holds.extend(notice_holds(name, &host_lost()));
            holds
        }
        _ => Vec::new(),
    }
}

/// The holds that are specific to one notice. Each notice in the `match` explains the ones after it.
fn notice_holds(name: &str, host_lost: &str) -> Vec<String> {
    // A host that has already recovered still explains the failover that it caused.
    let host_lost_fired = fired_within("HostLost", HOLD_LINGER);
    let long_lost = "ALERTS{alertname=\"HostLost\", alertstate=\"firing\"} offset 90s";
    let host_just_lost = cluster_wide(&format!(
        "({} or ({host_lost_fired} unless on (host) {long_lost}))",
        recently_lost(UNREACHABLE_HOSTS)
    ));
    match name {
        "PrimaryChanged" => vec![host_just_lost],
        "HostInterrupted" => vec![
            same_host(host_lost),
            same_host(&fired_within("ProcessDown", HOLD_LINGER)),
            cluster_wide(&pending_or_fired("PrimaryChanged")),
        ],
        "PostgresInterrupted" => vec![
            same_host(host_lost),
            same_host(&pending_or_fired("ProcessDown|PostgresDown|HostInterrupted")),
            cluster_wide(&pending_or_fired("PrimaryChanged")),
        ],
        "WriterChanged" => vec![
            host_just_lost,
            cluster_wide(&recently_lost("(up{job=\"node\"} < 1)")),
            cluster_wide(&pending_or_fired(
                "PrimaryChanged|HostInterrupted|PostgresInterrupted",
            )),
        ],
        _ => vec![
            same_host(host_lost),
            same_host(&format!(
                "({} or {})",
                interrupted_hosts(),
                pending_or_fired("HostInterrupted")
            )),
            format!("on (host, job) {}", pending_or_fired("ProcessDown")),
            // A node restarts when it stops being the writer, and Patroni reports the start time of its
            // PostgreSQL session.
            for_jobs(
                "node",
                &cluster_wide(&pending_or_fired("PrimaryChanged|WriterChanged")),
            ),
            for_jobs(
                "patroni|postgres|projection",
                &cluster_wide(&pending_or_fired("PrimaryChanged")),
            ),
            for_jobs(
                "node|patroni|postgres",
                &same_host(&pending_or_fired("PostgresInterrupted|PostgresDown")),
            ),
        ],
    }
}

fn cluster_wide(cause: &str) -> String {
    format!("on () {cause}")
}

fn same_host(cause: &str) -> String {
    format!("on (host) {cause}")
}

fn for_jobs(jobs: &str, hold: &str) -> String {
    format!("on (host, job) (up{{job=~\"{jobs}\"}} and {hold})")
}

fn fired_within(names: &str, within: &str) -> String {
    format!("last_over_time(ALERTS{{alertname=~\"{names}\", alertstate=\"firing\"}}[{within}])")
}

/// Selects alerts that are pending or fired recently. Only notices are held by a pending alert, because a
/// flapping one could suppress a page forever.
fn pending_or_fired(names: &str) -> String {
    format!(
        "(ALERTS{{alertname=~\"{names}\"}} or {})",
        fired_within(names, HOLD_LINGER)
    )
}

/// Selects what went down recently: a host that has been down for days does not explain today's failover.
fn recently_lost(down: &str) -> String {
    format!("({down} unless {})", down.replace('}', "} offset 90s"))
}
