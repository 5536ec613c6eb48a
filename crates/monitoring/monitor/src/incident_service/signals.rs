//! The changes in a cluster that timelines mention, as conditions that Prometheus evaluates.

use incidents::Response;

pub(super) struct Signal {
    pub condition: &'static str,
    /// A template with the labels of the condition's series.
    pub text: &'static str,
    pub response: Option<Response>,
    /// Whether the condition describes a lasting state, which is recorded only the first time.
    pub is_state: bool,
}

const fn change(condition: &'static str, text: &'static str, response: Option<Response>) -> Signal {
    Signal {
        condition,
        text,
        response,
        is_state: false,
    }
}

const fn state(condition: &'static str, text: &'static str) -> Signal {
    Signal {
        is_state: true,
        ..change(condition, text, None)
    }
}

pub(super) const SIGNALS: [Signal; 9] = [
    change(
        "count by (host, job) (up{host!=\"\"} < 1 and up offset 15s > 0)",
        "Service {{ $labels.job }} on {{ $labels.host }} stopped answering.",
        None,
    ),
    change(
        "count by (host) (patroni_postgres_running < 1 and patroni_postgres_running offset 15s > 0)",
        "PostgreSQL on {{ $labels.host }} stopped.",
        None,
    ),
    change(
        "count by (host) (patroni_primary > 0 and last_over_time(patroni_primary[5m] offset 20s) < 1) \
         and on () max(patroni_postgres_timeline) > max(max_over_time(patroni_postgres_timeline[5m] offset 20s) > 0)",
        "PostgreSQL on {{ $labels.host }} was promoted to primary.",
        Some(Response::Promotion),
    ),
    change(
        "count by (host) (patroni_replica > 0 and last_over_time(patroni_replica[1h] offset 20s) < 1 \
         and max_over_time(patroni_primary[1h]) > 0)",
        "The former primary on {{ $labels.host }} rejoined as a standby.",
        Some(Response::Rejoin),
    ),
    change(
        "count by (host, job) (process_start_time_seconds{standby=\"\"} \
         - last_over_time(process_start_time_seconds[1h] offset 20s) > 3)",
        "Service {{ $labels.job }} on {{ $labels.host }} restarted.",
        Some(Response::Restart),
    ),
    change(
        "count(delta(haproxy_backend_active_servers{proxy=\"nodes\"}[12s]) < 0)",
        "HAProxy stopped using a node that has stopped or is unhealthy.",
        Some(Response::BalancerRemoval),
    ),
    change(
        "sum by (what) (increase(shanraq_guard_refused_total[5m])) > 0",
        "The nodes blocked callers for {{ $labels.what }}.",
        Some(Response::AbuseBlocking),
    ),
    state(
        "count_values(\"version\", max(shanraq_settings_version))",
        "Version {{ $labels.version }} of the live settings came into force.",
    ),
    state(
        "count by (version, rules_known) (shanraq_build_info{job=\"node\"})",
        "Nodes began to run Shanraq {{ $labels.version }}, which knows rules version {{ $labels.rules_known }}.",
    ),
];
