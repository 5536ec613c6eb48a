//! When an alert is held back: while the cluster starts, and while another alert explains it. This is how one cause gives one
//! notification.
//!
//! A hold only keeps an alert from starting to fire. An alert that already fires goes on until its own condition ends, so every
//! notification gets a true "resolved". Alertmanager's inhibition cannot do that: it drops the resolution of a muted alert, and resolves
//! alerts that it never delivered.
//!
//! A page is never held back by a ticket or a notice, because their receivers may differ.

use super::recorded::starting_within;

/// An alert still explains others for this long after it ends, because programs take a while to recover.
const LINGER: &str = "90s";
/// The alerts that say that the ledger is unavailable. The first one to fire stands for all of them.
const OUTAGES: [&str; 3] = ["LedgerIsDown", "WritesWaitForStandbys", "NobodyWrites"];
/// Hosts on which every frequently scraped program is silent. This is known up to 15 s before `HostLost`.
const SILENT_HOSTS: &str = "(max by (host) (up{job=~\"host|node|etcd|patroni|haproxy|probe\"}) < 1)";
/// `shanraq_probe_up` misses good rounds between two scrapes. A ledger that completes some is slow, which is the budgets' matter.
const PROBE_GETS_THROUGH: &str =
    "(increase(shanraq_probe_requests_total{operation=\"read\", result=\"good\"}[15s]) > 0)";

/// Programs that were silent or restarted within the last minute, and answer now.
pub fn interrupted_programs() -> String {
    let starts = "{__name__=~\"((haproxy|patroni)_)?process_start_time_seconds\"}";
    // The kernel's time of its own start is a second early or late now and then.
    let restarted = format!("{starts} - min_over_time({starts}[1m]) > 3");
    format!(
        "count by (host, job) (min_over_time(up[1m]) < 1 or {restarted}) and on (host, job) up{{host!=\"\"}} > 0"
    )
}

/// Hosts with several of them. Patroni and the exporter of PostgreSQL do not count, because they follow PostgreSQL.
pub fn interrupted_hosts() -> String {
    let programs = interrupted_programs();
    format!("count by (host) ({programs} unless on (job) up{{job=~\"patroni|postgres\"}}) > 1")
}

/// The rule's expression: its condition, one line for each hold, and what keeps it firing.
pub fn expression(name: &str, condition: &str) -> Vec<String> {
    let own = "alertname, alertstate, severity";
    let firing = format!("ALERTS{{alertname=\"{name}\", alertstate=\"firing\"}}");
    let mut lines = vec![format!("({condition})")];
    lines.extend(holds(name).iter().map(|hold| format!("unless {hold}")));
    if lines.len() > 1 {
        lines.push(format!("or ({condition}) and ignoring ({own}) {firing}"));
    }
    // A full disk is not resolved just because its host no longer reports it.
    lines.push(format!(
        "or max without ({own}) ({firing}) and on (host, job) (up < 1 or {SILENT_HOSTS})"
    ));
    lines
}

fn holds(name: &str) -> Vec<String> {
    let starting = || all(&starting_within("10s"));
    let outage = || all(&fired(&OUTAGES.join("|"), LINGER));
    let host_lost = || format!("({SILENT_HOSTS} or {})", fired("HostLost", LINGER));
    let patroni_down = "ALERTS{alertname=\"ProcessDown\", job=\"patroni\"}";
    match name {
        _ if OUTAGES.contains(&name) => {
            let others: Vec<_> = OUTAGES.into_iter().filter(|other| *other != name).collect();
            // A restarted Prometheus has forgotten which of them fired. Its samples remember, so that the same one fires again.
            let restarted = "(time() - process_start_time_seconds{job=\"prometheus\"} < 90)";
            let before_restart = format!("({} and {})", fired(&others.join("|"), "3m"), all(restarted));
            let mut holds = vec![
                starting(),
                all(&fired(&others.join("|"), "10s")),
                all(&before_restart),
            ];
            holds.extend((name == "LedgerIsDown").then(|| all(PROBE_GETS_THROUGH)));
            holds
        }
        "RequestsFail" | "RequestsAreSlow" => vec![starting(), outage()],
        // Their short window is six hours: that long, they would report an incident that was already paged.
        "RequestsFailNowAndThen" | "RequestsAreSlowNowAndThen" => {
            let pages = format!("{}|{}", OUTAGES.join("|"), name.trim_end_matches("NowAndThen"));
            vec![starting(), all(&fired(&pages, "6h"))]
        }
        // The probe alone makes too few commits for a percentile.
        "JournalIsSlow" => vec![
            outage(),
            all("(shanraq:requests:rate1m{operations=\"book\"} < 5)"),
        ],
        "HostLost" => vec![starting()],
        // A host on which any program still answers is not lost, so nothing else would report the others.
        "ProcessDown" => vec![starting(), same_host(&fired("HostLost", LINGER))],
        "NodeBehind" => vec![starting(), same_host(&host_lost())],
        "PostgresDown" => vec![starting(), same_host(&host_lost()), same_host(patroni_down)],
        "EtcdWithoutLeader" => vec![
            starting(),
            all(&just_lost(SILENT_HOSTS)),
            all(&format!("(count({SILENT_HOSTS}) > 1)")),
        ],
        "StandbyMissing" => vec![
            outage(),
            all(&fired("HostLost|PostgresDown", LINGER)),
            all(patroni_down),
        ],
        "PrimaryRefusesSessions" => vec![starting(), outage(), all(&just_lost(SILENT_HOSTS))],
        "RequestsAreRefused" | "TablesAreOld" | "NobodyMovesTheTables" => vec![starting(), outage()],
        "NetworkIsSlow" | "NetworkLosesPackets" => vec![starting(), all(&host_lost())],
        "PrimaryChanged"
        | "HostInterrupted"
        | "PostgresInterrupted"
        | "WriterChanged"
        | "ProcessInterrupted" => {
            // A monitor that went down with its host never saw `HostLost`, but sees the host recover.
            let own_host = format!(
                "(time() - process_start_time_seconds{{job=\"prometheus\"}} < 180 and {})",
                all(&starting_within("3m"))
            );
            let mut holds = vec![all(&starting_within("1m")), outage(), same_host(&own_host)];
            holds.extend(of_notice(name, &host_lost()));
            holds
        }
        _ => Vec::new(),
    }
}

/// Each of these notices explains the ones after it.
fn of_notice(name: &str, host_lost: &str) -> Vec<String> {
    // A host that is back already still explains the failover that its loss caused.
    let reported = fired("HostLost", LINGER);
    let long_lost = "ALERTS{alertname=\"HostLost\", alertstate=\"firing\"} offset 90s";
    let host_just_lost = all(&format!(
        "({} or ({reported} unless on (host) {long_lost}))",
        just_lost(SILENT_HOSTS)
    ));
    match name {
        "PrimaryChanged" => vec![host_just_lost],
        "HostInterrupted" => vec![
            same_host(host_lost),
            same_host(&fired("ProcessDown", LINGER)),
            all(&raised("PrimaryChanged")),
        ],
        "PostgresInterrupted" => vec![
            same_host(host_lost),
            same_host(&raised("ProcessDown|PostgresDown|HostInterrupted")),
            all(&raised("PrimaryChanged")),
        ],
        "WriterChanged" => vec![
            host_just_lost,
            all(&just_lost("(up{job=\"node\"} < 1)")),
            all(&raised("PrimaryChanged|HostInterrupted|PostgresInterrupted")),
        ],
        _ => vec![
            same_host(host_lost),
            same_host(&format!(
                "({} or {})",
                interrupted_hosts(),
                raised("HostInterrupted")
            )),
            format!("on (host, job) {}", raised("ProcessDown")),
            // A node restarts when it stops writing, and Patroni's start time is that of its session in PostgreSQL.
            of_jobs("node", &all(&raised("PrimaryChanged|WriterChanged"))),
            of_jobs("patroni|postgres|projection", &all(&raised("PrimaryChanged"))),
            of_jobs(
                "node|patroni|postgres",
                &same_host(&raised("PostgresInterrupted|PostgresDown")),
            ),
        ],
    }
}

fn all(cause: &str) -> String {
    format!("on () {cause}")
}

fn same_host(cause: &str) -> String {
    format!("on (host) {cause}")
}

fn of_jobs(jobs: &str, hold: &str) -> String {
    format!("on (host, job) (up{{job=~\"{jobs}\"}} and {hold})")
}

fn fired(names: &str, within: &str) -> String {
    format!("last_over_time(ALERTS{{alertname=~\"{names}\", alertstate=\"firing\"}}[{within}])")
}

/// Pending or firing. Only notices wait for a pending alert: one that flaps would hold back a page forever.
fn raised(names: &str) -> String {
    format!("(ALERTS{{alertname=~\"{names}\"}} or {})", fired(names, LINGER))
}

/// What has been down for days does not explain today's failover.
fn just_lost(down: &str) -> String {
    format!("({down} unless {})", down.replace('}', "} offset 90s"))
}
