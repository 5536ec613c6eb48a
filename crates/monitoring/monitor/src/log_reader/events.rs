//! What happened to the cluster around an alert, read from Prometheus and ordered from cause to effect.

use crate::prometheus::PrometheusClient;
use anyhow::Result;
use jiff::{SignedDuration, Timestamp};
use std::collections::BTreeSet;

/// The scrape interval of most services, in seconds.
const STEP_S: i64 = 5;
/// Prometheus can notice a cause this much later than its symptom.
const DETECTION_DELAY_MAX: SignedDuration = SignedDuration::from_secs(60);
const START_TIME_SELECTOR: &str = "{__name__=~\"((haproxy|patroni)_)?process_start_time_seconds\"}";

/// A change in the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterEvent {
    pub description: String,
    pub host: Option<String>,
    /// When Prometheus first saw it; `None` if it predates the queried time range.
    pub first_seen: Option<Timestamp>,
    /// Whether it only causes slowness and no outage.
    pub is_slowdown: bool,
}

/// The number of trailing entries in `event_kinds` that are slowdowns.
const SLOWDOWN_KIND_COUNT: usize = 3;

/// Conditions and their descriptions. Each can cause those below it. The first is a lost host.
fn event_kinds() -> [(String, &'static str); 13] {
    let restarted = format!("{START_TIME_SELECTOR} - min_over_time({START_TIME_SELECTOR}[20s]) > 3");
    let round_trip = "shanraq_member_round_trip_seconds";
    [
        ("max by (host) (up{host!=\"\"}) < 1", "Host HOST stopped answering"),
        (
            "max by (host) (node_filesystem_avail_bytes < 512 * 2^20 and node_filesystem_avail_bytes < 0.05 * node_filesystem_size_bytes)",
            "A disk on HOST is full",
        ),
        (
            "max by (host) (abs(shanraq_clock_timestamp_seconds - timestamp(shanraq_clock_timestamp_seconds)) > 5)",
            "The clock on HOST is wrong",
        ),
        ("count(etcd_server_has_leader < 1)", "etcd lost its leader"),
        (
            "patroni_postgres_running < 1 or patroni_postmaster_start_time - min_over_time(patroni_postmaster_start_time[20s]) > 1",
            "PostgreSQL on HOST stopped or restarted",
        ),
        (
            "patroni_primary > 0 and patroni_primary offset 20s < 1",
            "PostgreSQL failed over to HOST",
        ),
        (
            &format!("count by (host, job) (up{{host!=\"\"}} < 1 or {restarted})"),
            "JOB on HOST stopped answering or restarted",
        ),
        (
            "sum(patroni_quorum_standby) < 1 and count(patroni_quorum_standby) > 1",
            "No standby confirms commits",
        ),
        (
            "max(shanraq_epoch) > max(shanraq_epoch offset 20s > 0)",
            "The ledger's writer changed",
        ),
        (
            "max(haproxy_backend_active_servers{proxy=\"writer\"}) < 1",
            "HAProxy found no writer",
        ),
        (
            "rate(node_netstat_Tcp_RetransSegs[20s]) / rate(node_netstat_Tcp_OutSegs[20s]) > 0.01",
            "HOST is losing packets",
        ),
        (
            &format!("max by (host) ({round_trip} > 0.01 and {round_trip} > 3 * quantile_over_time(0.5, {round_trip}[1h]))"),
            "Round trips from HOST to other nodes are slow",
        ),
        (
            "avg by (host) (rate(node_cpu_seconds_total{mode=\"idle\"}[30s])) < 0.05",
            "The CPUs on HOST are saturated",
        ),
    ]
    .map(|(condition, text)| (condition.to_owned(), text))
}

/// Returns the events between two times, most likely cause first. Conditions that predate `since` come last.
pub fn between(
    prometheus: &PrometheusClient,
    since: Timestamp,
    until: Timestamp,
) -> Result<Vec<ClusterEvent>> {
    let window_s = (until.as_second() - since.as_second()).max(STEP_S);
    let (mut events, mut down_hosts) = (Vec::new(), BTreeSet::new());
    for (index, (condition, text)) in event_kinds().into_iter().enumerate() {
        let first_seen_query =
            format!("sort(min_over_time((({condition}) * 0 + time())[{window_s}s:{STEP_S}s]))");
        for (mut labels, second) in prometheus.query_instant(&first_seen_query, until)? {
            let host = labels.remove("host");
            if host.as_ref().is_some_and(|host| down_hosts.contains(host)) {
                continue;
            }
            down_hosts.extend(host.clone().filter(|_| index == 0));
            let text = text.replace("JOB", labels.get("job").map_or("", String::as_str));
            let first_seen = Timestamp::from_second(second as i64).ok();
            events.push(ClusterEvent {
                description: text.replace("HOST", host.as_deref().unwrap_or_default()),
                host,
                is_slowdown: index >= event_kinds().len() - SLOWDOWN_KIND_COUNT,
                first_seen: first_seen.filter(|began| began.as_second() > since.as_second() + STEP_S),
            });
        }
    }
    events.sort_by_key(|event| event.first_seen.is_none());
    Ok(events)
}

/// The event that most likely caused an alert about this host and service. Either may be empty.
pub fn likely_cause<'e>(
    events: &'e [ClusterEvent],
    alert: &str,
    host: &str,
    job: &str,
    started_at: Timestamp,
) -> Option<&'e ClusterEvent> {
    let is_on_alert_host = |event: &ClusterEvent| !host.is_empty() && event.host.as_deref() == Some(host);
    // Only these services stop or restart because of events on other hosts.
    let depends_on_others = ["", "node", "patroni", "postgres", "projection"].contains(&job);
    let is_about_speed = alert.contains("Slow") || alert.contains("Network");
    let candidates = events
        .iter()
        .filter(|event| {
            event
                .first_seen
                .is_none_or(|seen| seen <= started_at + DETECTION_DELAY_MAX)
        })
        .filter(|event| depends_on_others || is_on_alert_host(event));
    candidates.min_by_key(|event| (event.is_slowdown && !is_about_speed, !is_on_alert_host(event)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cause_must_be_able_to_explain_the_alert() {
        let event = |text: &str, host: &str, is_slowdown| ClusterEvent {
            description: text.to_owned(),
            host: Some(host.to_owned()),
            first_seen: None,
            is_slowdown,
        };
        let later = ClusterEvent {
            first_seen: Some(Timestamp::from_second(180).unwrap()),
            ..event("later", "h1", false)
        };
        let events = [later, event("busy", "h2", true), event("lost", "h3", false)];
        let cause = |alert, host, job| {
            likely_cause(&events, alert, host, job, Timestamp::UNIX_EPOCH)
                .map(|event| event.description.as_str())
        };
        assert_eq!(cause("LedgerIsDown", "", ""), Some("lost"));
        assert_eq!(cause("RequestsAreSlow", "", ""), Some("busy"));
        assert_eq!(cause("ProcessInterrupted", "h1", "node"), Some("lost"));
        assert_eq!(cause("ProcessInterrupted", "h1", "prometheus"), None);
    }
}
