//! What the dashboards show. Owns: which figure answers which reader's question.

use super::Shows::{Figure, Graph};
use super::{Dashboard, Panel, Shows};

const fn panel(
    title: &'static str,
    unit: &'static str,
    shows: Shows,
    queries: &'static [(&'static str, &'static str)],
) -> Panel {
    Panel {
        title,
        unit,
        shows,
        queries,
    }
}

pub const DASHBOARDS: [Dashboard; 6] = [OPERATIONS, LEDGER, POSTGRESQL, SECURITY, CAPACITY, DIRECTORS];

const OPERATIONS: Dashboard = Dashboard {
    name: "operations",
    title: "Shanraq: operations",
    about: "For whoever is on duty: do users suffer, and since when? If so, which part is it?",
    span: "3h",
    rows: &[
        (
            "Users",
            &[
                panel(
                    "Can book and read",
                    "none",
                    Figure,
                    &[("min(shanraq_probe_up)", "1: yes")],
                ),
                panel(
                    "Alerts",
                    "none",
                    Figure,
                    &[(
                        "count(ALERTS{alertstate=\"firing\", severity=~\"page|ticket\"}) or vector(0)",
                        "now",
                    )],
                ),
                panel(
                    "Nodes that write",
                    "none",
                    Figure,
                    &[(
                        "max(haproxy_backend_active_servers{proxy=\"writer\"})",
                        "1 is right",
                    )],
                ),
                panel(
                    "Standbys that confirm",
                    "none",
                    Figure,
                    &[("sum(patroni_quorum_standby)", "0: writes wait")],
                ),
            ],
        ),
        (
            "Requests",
            &[
                panel(
                    "Requests",
                    "reqps",
                    Graph,
                    &[("sum by (operations) (shanraq:requests:rate1m)", "{{operations}}")],
                ),
                panel(
                    "Failed",
                    "reqps",
                    Graph,
                    &[(
                        "sum by (operations) (shanraq:requests_failed:rate1m)",
                        "{{operations}}",
                    )],
                ),
                panel(
                    "Time for a booking",
                    "s",
                    Graph,
                    &[
                        (
                            "histogram_quantile(0.5, sum by (le) (rate(shanraq_api_request_seconds_bucket{operation=~\"Submit|CreateTransfers|POST /v1/transfers\"}[$__rate_interval])))",
                            "P50",
                        ),
                        (
                            "histogram_quantile(0.95, sum by (le) (rate(shanraq_api_request_seconds_bucket{operation=~\"Submit|CreateTransfers|POST /v1/transfers\"}[$__rate_interval])))",
                            "P95",
                        ),
                        (
                            "histogram_quantile(0.99, sum by (le) (rate(shanraq_api_request_seconds_bucket{operation=~\"Submit|CreateTransfers|POST /v1/transfers\"}[$__rate_interval])))",
                            "P99",
                        ),
                    ],
                ),
            ],
        ),
        (
            "Beside the weeks before",
            &[
                panel(
                    "Bookings an hour",
                    "short",
                    Graph,
                    &[
                        (
                            "max(shanraq_baseline_value{figure=\"bookings\"}) or vector(0)",
                            "last hour",
                        ),
                        (
                            "max(shanraq_baseline_low{figure=\"bookings\"}) or vector(0)",
                            "usual: at least",
                        ),
                        (
                            "max(shanraq_baseline_high{figure=\"bookings\"}) or vector(0)",
                            "usual: at most",
                        ),
                    ],
                ),
                panel(
                    "Unusual figures",
                    "none",
                    Graph,
                    &[(
                        "count(max by (figure) (shanraq_baseline_unusual) > 0) or vector(0)",
                        "figures",
                    )],
                ),
            ],
        ),
        (
            "What they wait for",
            &[
                panel(
                    "Until a block is durable",
                    "s",
                    Graph,
                    &[
                        (
                            "histogram_quantile(0.5, sum by (le) (rate(shanraq_journal_append_seconds_bucket[$__rate_interval])))",
                            "P50",
                        ),
                        (
                            "histogram_quantile(0.99, sum by (le) (rate(shanraq_journal_append_seconds_bucket[$__rate_interval])))",
                            "P99",
                        ),
                    ],
                ),
                panel(
                    "In the queue",
                    "none",
                    Graph,
                    &[
                        ("sum(shanraq_queue_events)", "events"),
                        ("sum(shanraq_queue_requests)", "requests"),
                    ],
                ),
                panel(
                    "Rows that the index is behind",
                    "none",
                    Graph,
                    &[("max by (host) (shanraq_index_lag_rows)", "{{host}}")],
                ),
            ],
        ),
        (
            "Programs",
            &[
                panel(
                    "Answer",
                    "none",
                    Graph,
                    &[("min by (job, host) (up)", "{{job}} of {{host}}")],
                ),
                panel(
                    "Blocks behind the first node",
                    "none",
                    Graph,
                    &[(
                        "scalar(max(shanraq_height)) - max by (host) (shanraq_height)",
                        "{{host}}",
                    )],
                ),
                panel(
                    "Open connections",
                    "none",
                    Graph,
                    &[("sum by (host) (shanraq_api_connections)", "{{host}}")],
                ),
            ],
        ),
    ],
};

const LEDGER: Dashboard = Dashboard {
    name: "ledger",
    title: "Shanraq: the ledger",
    about: "For accountants and payment operators: what is booked, refused and held, and whether it adds up.",
    span: "24h",
    rows: &[
        (
            "Now",
            &[
                panel(
                    "Accounts",
                    "short",
                    Figure,
                    &[("max(shanraq_accounts)", "accounts")],
                ),
                panel(
                    "Rows of history",
                    "short",
                    Figure,
                    &[("max(shanraq_history_rows)", "rows")],
                ),
                panel(
                    "Open holds",
                    "short",
                    Figure,
                    &[("max(shanraq_open_holds)", "holds")],
                ),
                panel(
                    "Wait for their moment",
                    "short",
                    Figure,
                    &[("max(shanraq_scheduled_transfers)", "transfers")],
                ),
                panel(
                    "Wrong answers to the probe",
                    "none",
                    Figure,
                    &[(
                        "sum(shanraq_probe_requests_total{result=\"wrong\"})",
                        "0 is right",
                    )],
                ),
            ],
        ),
        (
            "Transfers",
            &[
                panel(
                    "By result",
                    "ops",
                    Graph,
                    &[(
                        "sum by (result) (rate(shanraq_transfers_total[$__rate_interval]))",
                        "{{result}}",
                    )],
                ),
                panel(
                    "By ledger",
                    "ops",
                    Graph,
                    &[(
                        "sum by (ledger) (rate(shanraq_booked_transfers_total[$__rate_interval]))",
                        "{{ledger}}",
                    )],
                ),
                panel(
                    "Value by ledger, in minor units",
                    "short",
                    Graph,
                    &[(
                        "sum by (ledger) (increase(shanraq_booked_amount_total[1h]))",
                        "{{ledger}}, last hour",
                    )],
                ),
            ],
        ),
        (
            "Holds and blocks",
            &[
                panel(
                    "Holds released at their timeout",
                    "ops",
                    Graph,
                    &[("sum(rate(shanraq_expired_total[$__rate_interval]))", "holds")],
                ),
                panel(
                    "Accounts opened",
                    "ops",
                    Graph,
                    &[(
                        "sum by (result) (rate(shanraq_accounts_total[$__rate_interval]))",
                        "{{result}}",
                    )],
                ),
                panel(
                    "Blocks",
                    "ops",
                    Graph,
                    &[("max(rate(shanraq_height[$__rate_interval]))", "blocks")],
                ),
            ],
        ),
    ],
};

const POSTGRESQL: Dashboard = Dashboard {
    name: "postgresql",
    title: "Shanraq: PostgreSQL and etcd",
    about: "For database administrators: replication, sessions, sizes, and the store by which leaders are elected.",
    span: "6h",
    rows: &[
        (
            "Replication",
            &[
                panel(
                    "Role",
                    "none",
                    Graph,
                    &[("max by (host) (patroni_primary)", "{{host}} is the primary")],
                ),
                panel(
                    "Log that a standby has not replayed",
                    "bytes",
                    Graph,
                    &[(
                        "scalar(max(patroni_xlog_location)) - max by (host) (patroni_xlog_replayed_location > 0)",
                        "{{host}}",
                    )],
                ),
                panel(
                    "Timeline",
                    "none",
                    Graph,
                    &[("max by (host) (patroni_postgres_timeline)", "{{host}}")],
                ),
            ],
        ),
        (
            "Work",
            &[
                panel(
                    "Commits",
                    "ops",
                    Graph,
                    &[(
                        "sum by (host) (rate(pg_stat_database_xact_commit[$__rate_interval]))",
                        "{{host}}",
                    )],
                ),
                panel(
                    "Sessions",
                    "none",
                    Graph,
                    &[("sum by (state) (pg_stat_activity_count)", "{{state}}")],
                ),
                panel(
                    "Longest transaction",
                    "s",
                    Graph,
                    &[("max by (host) (pg_stat_activity_max_tx_duration)", "{{host}}")],
                ),
            ],
        ),
        (
            "Sizes",
            &[
                panel(
                    "Databases",
                    "bytes",
                    Graph,
                    &[("max by (datname) (pg_database_size_bytes)", "{{datname}}")],
                ),
                panel(
                    "SQL projection behind",
                    "s",
                    Graph,
                    &[("max(shanraq_projection_lag_seconds)", "seconds")],
                ),
                panel(
                    "Readers at PgBouncer",
                    "none",
                    Graph,
                    &[("sum by (state) (shanraq_pooler_clients)", "{{state}}")],
                ),
            ],
        ),
        (
            "etcd",
            &[
                panel(
                    "Has a leader",
                    "none",
                    Graph,
                    &[("min by (host) (etcd_server_has_leader)", "{{host}}")],
                ),
                panel(
                    "Until its disk has it, on average",
                    "s",
                    Graph,
                    &[(
                        "sum by (host) (rate(etcd_disk_wal_fsync_duration_seconds_sum[$__rate_interval])) / sum by (host) (rate(etcd_disk_wal_fsync_duration_seconds_count[$__rate_interval]))",
                        "{{host}}",
                    )],
                ),
                panel(
                    "Size; 2 GiB is full",
                    "bytes",
                    Graph,
                    &[("max by (host) (etcd_mvcc_db_total_size_in_bytes)", "{{host}}")],
                ),
            ],
        ),
    ],
};

const SECURITY: Dashboard = Dashboard {
    name: "security",
    title: "Shanraq: security",
    about: "For security officers: who tries doors, what is refused, and what ends soon.",
    span: "24h",
    rows: &[
        (
            "Tries",
            &[
                panel(
                    "Noticed",
                    "ops",
                    Graph,
                    &[(
                        "sum by (what) (rate(shanraq_guard_noticed_total[$__rate_interval]))",
                        "{{what}}",
                    )],
                ),
                panel(
                    "Kept off",
                    "ops",
                    Graph,
                    &[(
                        "sum by (what) (rate(shanraq_guard_refused_total[$__rate_interval]))",
                        "{{what}}",
                    )],
                ),
                panel(
                    "Without a key or a right",
                    "reqps",
                    Graph,
                    &[(
                        "sum(rate(shanraq_api_requests_total{code=~\"401|403|unauthenticated|permission_denied\"}[$__rate_interval])) or vector(0)",
                        "requests",
                    )],
                ),
            ],
        ),
        (
            "The door",
            &[
                panel(
                    "Turned away by the balancer",
                    "ops",
                    Graph,
                    &[
                        (
                            "sum(rate(haproxy_frontend_requests_denied_total[$__rate_interval]))",
                            "requests",
                        ),
                        (
                            "sum(rate(haproxy_frontend_request_errors_total[$__rate_interval]))",
                            "no HTTP",
                        ),
                    ],
                ),
                panel(
                    "Certificates end in",
                    "s",
                    Graph,
                    &[(
                        "min by (certificate) (shanraq_certificate_end_timestamp_seconds) - time()",
                        "{{certificate}}",
                    )],
                ),
                panel(
                    "Versions in use",
                    "none",
                    Graph,
                    &[("count by (version) (shanraq_build_info)", "{{version}}")],
                ),
            ],
        ),
        (
            "Recovery",
            &[
                panel(
                    "Not in the archive for",
                    "s",
                    Figure,
                    &[("max(shanraq_archive_lag_seconds) or vector(0)", "seconds")],
                ),
                panel(
                    "Last drill failed",
                    "none",
                    Figure,
                    &[("max(shanraq_drill_failed) or vector(0)", "1: yes")],
                ),
            ],
        ),
    ],
};

const CAPACITY: Dashboard = Dashboard {
    name: "capacity",
    title: "Shanraq: capacity",
    about: "For platform engineers: how much is used, and when it is full.",
    span: "7d",
    rows: &[
        (
            "Outlook",
            &[
                panel(
                    "Days until it is full; 3650: no end in sight",
                    "none",
                    Graph,
                    &[(
                        "min by (resource, host, mountpoint) (shanraq:capacity:days_left) or on () vector(3650)",
                        "{{resource}} {{host}} {{mountpoint}}",
                    )],
                ),
                panel(
                    "Transfers a second that it would carry; 0: not known yet",
                    "ops",
                    Graph,
                    &[
                        (
                            "min(shanraq:capacity:transfers_per_second) or vector(0)",
                            "at the most",
                        ),
                        ("sum(rate(shanraq_transfers_total[$__rate_interval]))", "now"),
                    ],
                ),
            ],
        ),
        (
            "Hosts",
            &[
                panel(
                    "Processors busy",
                    "percentunit",
                    Graph,
                    &[(
                        "1 - avg by (host) (rate(node_cpu_seconds_total{mode=\"idle\"}[$__rate_interval]))",
                        "{{host}}",
                    )],
                ),
                panel(
                    "Memory left",
                    "bytes",
                    Graph,
                    &[("min by (host) (node_memory_MemAvailable_bytes)", "{{host}}")],
                ),
                panel(
                    "Network",
                    "Bps",
                    Graph,
                    &[
                        (
                            "sum by (host) (rate(node_network_receive_bytes_total{device!=\"lo\"}[$__rate_interval]))",
                            "{{host}} in",
                        ),
                        (
                            "sum by (host) (rate(node_network_transmit_bytes_total{device!=\"lo\"}[$__rate_interval]))",
                            "{{host}} out",
                        ),
                    ],
                ),
            ],
        ),
        (
            "Disks",
            &[
                panel(
                    "Left",
                    "bytes",
                    Graph,
                    &[(
                        "min by (host, mountpoint) (node_filesystem_avail_bytes)",
                        "{{host}} {{mountpoint}}",
                    )],
                ),
                panel(
                    "Left in 30 days, as it goes now",
                    "bytes",
                    Graph,
                    &[(
                        "clamp_min(min by (host, mountpoint) (predict_linear(node_filesystem_avail_bytes[6h], 30 * 86400)), 0)",
                        "{{host}} {{mountpoint}}",
                    )],
                ),
                panel(
                    "Busy",
                    "percentunit",
                    Graph,
                    &[(
                        "max by (host) (rate(node_disk_io_time_seconds_total[$__rate_interval]))",
                        "{{host}}",
                    )],
                ),
            ],
        ),
        (
            "The ledger",
            &[
                panel(
                    "Transfers",
                    "ops",
                    Graph,
                    &[(
                        "sum(rate(shanraq_transfers_total[$__rate_interval]))",
                        "transfers",
                    )],
                ),
                panel(
                    "Processor time of nodes",
                    "none",
                    Graph,
                    &[(
                        "sum by (host) (rate(process_cpu_seconds_total{job=\"node\"}[$__rate_interval]))",
                        "{{host}}, cores",
                    )],
                ),
                panel(
                    "Memory of nodes",
                    "bytes",
                    Graph,
                    &[(
                        "sum by (host) (process_resident_memory_bytes{job=\"node\"})",
                        "{{host}}",
                    )],
                ),
            ],
        ),
    ],
};

const DIRECTORS: Dashboard = Dashboard {
    name: "directors",
    title: "Shanraq: for directors",
    about: "For those who answer for the bank: is what was promised kept, and how much does it do?",
    span: "30d",
    rows: &[
        (
            "Promises, last 30 days",
            &[
                panel(
                    "Uptime",
                    "percentunit",
                    Figure,
                    &[(
                        "1 - min(increase(shanraq_probe_down_seconds_total[30d])) / max(increase(shanraq_probe_watched_seconds_total[30d]))",
                        "wanted: 99.99 %",
                    )],
                ),
                panel(
                    "Requests that were answered",
                    "percentunit",
                    Figure,
                    &[(
                        "1 - sum(sum_over_time(shanraq:requests_failed:rate1m[30d])) / sum(sum_over_time(shanraq:requests:rate1m[30d]))",
                        "wanted: 99.99 %",
                    )],
                ),
                panel(
                    "Outages",
                    "none",
                    Figure,
                    &[("max(increase(shanraq_probe_outages_total[30d]))", "outages")],
                ),
                panel(
                    "Wrong answers",
                    "none",
                    Figure,
                    &[(
                        "sum(increase(shanraq_probe_requests_total{result=\"wrong\"}[30d]))",
                        "0 is right",
                    )],
                ),
            ],
        ),
        (
            "Business",
            &[
                panel(
                    "Transfers a day",
                    "short",
                    Graph,
                    &[(
                        "sum(increase(shanraq_transfers_total{result=\"created\"}[1d]))",
                        "transfers",
                    )],
                ),
                panel(
                    "Value a day by ledger, in minor units",
                    "short",
                    Graph,
                    &[(
                        "sum by (ledger) (increase(shanraq_booked_amount_total[1d]))",
                        "{{ledger}}",
                    )],
                ),
                panel(
                    "Accounts",
                    "short",
                    Graph,
                    &[("max(shanraq_accounts)", "accounts")],
                ),
            ],
        ),
    ],
};
