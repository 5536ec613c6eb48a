//! Renders the scrape configuration of Prometheus, and of the second Prometheus that retains hourly
//! aggregates for years.

use super::tls::{ServiceTls, scheme};
use super::{HEADER, alerts, recording_rules, yaml};
use crate::address::host_port;
use crate::files::{FileOwner, RenderedFile};
use crate::{Host, ProcessKind, RemoteWrite, Role, Secrets, Topology};
use serde_json::{Map, Value, json};
use storage::KeyRing;

pub const FILE: &str = "monitor/prometheus.yml";
/// The configuration of the long-term Prometheus.
pub const HISTORY: &str = "monitor/history.yml";
/// The web (TLS) configuration shared by all monitoring services.
pub const WEB: &str = "monitor/web.yml";
/// The API key with which Prometheus reads the nodes' metrics.
pub const LEDGER_KEY_FILE: &str = "monitor/ledger.key";

/// Scrape intervals: short for targets that reveal user impact, longer for the rest.
const FAST_INTERVAL: &str = "5s";
const SLOW_INTERVAL: &str = "15s";

/// A scrape job for one kind of service.
struct ScrapeJob {
    name: &'static str,
    kind: ProcessKind,
    port: u16,
    interval: &'static str,
    /// An additional key and value for the job's section.
    extra_setting: Option<(&'static str, Value)>,
}

fn scrape_jobs(topology: &Topology, host: &Host) -> Vec<ScrapeJob> {
    let (ports, monitor_ports) = (topology.ports, topology.monitor().ports);
    let job = |name, kind, port, interval| ScrapeJob {
        name,
        kind,
        port,
        interval,
        extra_setting: None,
    };
    let key = host.directories.config.join(LEDGER_KEY_FILE);
    let relabel = |rule: Value| Some(("metric_relabel_configs", json!([rule])));
    vec![
        ScrapeJob {
            extra_setting: Some(("authorization", json!({ "credentials_file": key }))),
            ..job("node", ProcessKind::Node, ports.node, FAST_INTERVAL)
        },
        job(
            "projection",
            ProcessKind::Projection,
            ports.projection,
            SLOW_INTERVAL,
        ),
        // Per-server metrics are omitted.
        ScrapeJob {
            extra_setting: Some(("params", json!({ "scope": ["global", "frontend", "backend"] }))),
            ..job(
                "haproxy",
                ProcessKind::Haproxy,
                ports.balancer_health,
                FAST_INTERVAL,
            )
        },
        job("patroni", ProcessKind::Patroni, ports.patroni, FAST_INTERVAL),
        // etcd exports by far the most series, and few of them are used.
        ScrapeJob {
            extra_setting: relabel(json!({
                "source_labels": ["__name__"],
                "regex": "(grpc_server|etcd_debugging|go)_.+|etcd_(network|disk)_.+_bucket",
                "action": "drop",
            })),
            ..job("etcd", ProcessKind::Etcd, ports.etcd_client, FAST_INTERVAL)
        },
        job(
            "host",
            ProcessKind::NodeExporter,
            monitor_ports.host,
            FAST_INTERVAL,
        ),
        // Patroni's start time comes from its PostgreSQL session, so that series is relabelled.
        ScrapeJob {
            extra_setting: relabel(json!({
                "source_labels": ["__name__"],
                "regex": "patroni_.+",
                "target_label": "job",
                "replacement": "patroni",
            })),
            ..job(
                "postgres",
                ProcessKind::PostgresExporter,
                monitor_ports.postgres,
                SLOW_INTERVAL,
            )
        },
        job(
            "pooler",
            ProcessKind::PgbouncerExporter,
            monitor_ports.pooler,
            SLOW_INTERVAL,
        ),
        job("probe", ProcessKind::Probe, monitor_ports.probe, FAST_INTERVAL),
        job(
            "log-reader",
            ProcessKind::LogReader,
            monitor_ports.logs,
            SLOW_INTERVAL,
        ),
        job(
            "prometheus",
            ProcessKind::Prometheus,
            monitor_ports.prometheus,
            SLOW_INTERVAL,
        ),
        job(
            "history",
            ProcessKind::PrometheusHistory,
            monitor_ports.history,
            SLOW_INTERVAL,
        ),
        job(
            "alertmanager",
            ProcessKind::Alertmanager,
            monitor_ports.alertmanager,
            SLOW_INTERVAL,
        ),
    ]
}

/// The Prometheus configuration of a host. Targets are labelled with `job` (the kind of service) and `host`.
pub fn config(topology: &Topology, host: &Host) -> String {
    let (monitor, scheme) = (topology.monitor(), scheme(topology));
    let alertmanagers: Vec<String> = topology
        .hosts_with(Role::Monitor)
        .map(|it| host_port(it, monitor.ports.alertmanager))
        .collect();
    let alertmanagers =
        json!({ "scheme": scheme, "timeout": "5s", "static_configs": [{ "targets": alertmanagers }] });
    let rule_files = [recording_rules::FILE, alerts::FILE].map(|name| host.directories.config.join(name));
    let mut config = json!({
        "global": {
            "scrape_interval": SLOW_INTERVAL,
            "scrape_timeout": "4s",
            "evaluation_interval": FAST_INTERVAL,
            "external_labels": { "cluster": topology.name },
        },
        "rule_files": rule_files,
        "alerting": { "alertmanagers": [with_client_tls(topology, host, alertmanagers)] },
        "remote_read": remote_read_sections(topology, host),
    });
    if !monitor.remote_write.is_empty() {
        config["remote_write"] = monitor.remote_write.iter().map(remote_write_section).collect();
    }
    let jobs = scrape_jobs(topology, host).into_iter();
    config["scrape_configs"] = jobs
        .flat_map(|job| [false, true].map(|is_standby| scrape_config(topology, host, &job, is_standby)))
        .flatten()
        .chain(global_etcd_config(topology, host))
        .collect();
    yaml::file(&config)
}

/// One section per long-term series, because `required_matchers` supports only equality. Without that filter, a
/// Prometheus with little data of its own sends a request for every selector of every rule.
fn remote_read_sections(topology: &Topology, host: &Host) -> Vec<Value> {
    let address = host_port(host, topology.monitor().ports.history);
    let url = format!("{}://{address}/api/v1/read", scheme(topology));
    recording_rules::long_term_series(topology)
        .iter()
        .map(|name| json!({ "url": url, "required_matchers": { "__name__": name } }))
        .map(|section| with_client_tls(topology, host, section))
        .collect()
}

fn remote_write_section(target: &RemoteWrite) -> Value {
    let mut section = json!({ "url": target.url });
    if let Some(file) = &target.token_file {
        section["authorization"] = json!({ "credentials_file": file });
    }
    if let Some(file) = &target.ca_file {
        section["tls_config"] = json!({ "ca_file": file });
    }
    section
}

/// A job's section for the standby readers or for the other hosts, or `None` if none of them runs its service.
///
/// A standby reader is often down on purpose. Its `up` series has another job and no `host` label, so that no
/// alert about hosts and services concerns it. Its other series get the usual labels.
fn scrape_config(topology: &Topology, monitor: &Host, job: &ScrapeJob, is_standby: bool) -> Option<Value> {
    let is_target = |host: &&Host| {
        topology.processes(host).contains(&job.kind) && topology.is_autoscaled(host) == is_standby
    };
    let (prefix, label) = if is_standby {
        ("standby-", "standby")
    } else {
        ("", "host")
    };
    let target = |host| json!({ "targets": [host_port(host, job.port)], "labels": { label: host.name.0 } });
    let targets: Vec<Value> = topology.hosts.iter().filter(is_target).map(target).collect();
    if targets.is_empty() {
        return None;
    }
    let name = format!("{prefix}{}", job.name);
    let section = json!({ "job_name": name, "scrape_interval": job.interval, "scheme": scheme(topology) });
    let mut section = with_client_tls(topology, monitor, section);
    if let Some((key, value)) = &job.extra_setting {
        section[*key] = value.clone();
    }
    if is_standby {
        section["metric_relabel_configs"] = json!([
            { "source_labels": ["standby"], "target_label": "host" },
            { "target_label": "job", "replacement": job.name },
        ]);
    }
    section["static_configs"] = targets.into();
    Some(section)
}

/// Checks only whether the global etcd's members respond. They have no `host` label, because the alerts about hosts
/// belong to each host's own region.
fn global_etcd_config(topology: &Topology, monitor: &Host) -> Option<Value> {
    let members = topology.whole().hosts_with(Role::GlobalEtcd);
    let targets: Vec<String> = members
        .map(|host| host_port(host, topology.ports.global_etcd_client))
        .collect();
    let section = json!({
        "job_name": "global-etcd",
        "scheme": scheme(topology),
        "metric_relabel_configs": [{ "source_labels": ["__name__"], "regex": ".+", "action": "drop" }],
        "static_configs": [{ "targets": targets }],
    });
    topology
        .has_regions()
        .then(|| with_client_tls(topology, monitor, section))
}

/// Adds the `tls_config` for outgoing connections to a section, once the whole cluster uses TLS.
fn with_client_tls(topology: &Topology, host: &Host, mut section: Value) -> Value {
    if let Some(tls) = ServiceTls::if_required(topology, host, pki::Role::Monitor) {
        section["tls_config"] = json!({
            "min_version": "TLS13",
            "ca_file": tls.ca_bundle(),
            "cert_file": tls.certificate(),
            "key_file": tls.key(),
        });
    }
    section
}

/// The configuration of the long-term Prometheus, which federates only the aggregates from the main one.
pub fn history_config(topology: &Topology, host: &Host) -> String {
    let selector = format!("{{__name__=~\"{}.+\"}}", recording_rules::LONG_TERM_PREFIX);
    let job = json!({
        "job_name": "hourly",
        "honor_labels": true,
        "metrics_path": "/federate",
        "params": { "match[]": [selector] },
        // Remote read finds only series that are stored without the external label. With this job's name, they
        // would be counted again beside their originals.
        "metric_relabel_configs": [
            { "regex": "cluster", "action": "labeldrop" },
            { "source_labels": ["job"], "regex": "hourly", "target_label": "job", "replacement": "" },
        ],
        "scheme": scheme(topology),
        "static_configs": [{ "targets": [host_port(host, topology.monitor().ports.prometheus)] }],
    });
    yaml::file(&json!({
        "global": {
            "scrape_interval": "2m",
            "scrape_timeout": "10s",
            "external_labels": { "cluster": topology.name },
        },
        "scrape_configs": [with_client_tls(topology, host, job)],
    }))
}

/// The web configuration. With TLS, clients must present a certificate of the cluster.
pub fn web_config(topology: &Topology, host: &Host) -> String {
    match ServiceTls::if_required(topology, host, pki::Role::Monitor) {
        Some(tls) => yaml::file(&json!({ "tls_server_config": tls_server_config(&tls) })),
        None => format!("# {HEADER}\n# There is no TLS here.\n"),
    }
}

/// The mutual TLS settings of a listener, in the format that Prometheus, Alertmanager and the exporters
/// share.
pub(super) fn tls_server_config(tls: &ServiceTls) -> Value {
    json!({
        "min_version": "TLS13",
        "cert_file": tls.certificate(),
        "key_file": tls.key(),
        "client_auth_type": "RequireAndVerifyClientCert",
        "client_ca_file": tls.ca_bundle(),
    })
}

/// The queries of the PostgreSQL exporter. Its built-in queries fail on standbys.
pub const POSTGRES: &str = "monitor/postgres.yml";

/// The metric prefix, the SQL, an optional label column, and the value columns with their metric types.
type ExporterQuery = (
    &'static str,
    &'static str,
    Option<&'static str>,
    &'static [(&'static str, &'static str)],
);

const REGION_SLOTS_QUERY: ExporterQuery = (
    "pg_region_slot",
    "select slot_name::text, active::int from pg_replication_slots where slot_name ~ '^region_' and not pg_is_in_recovery()",
    Some("slot_name"),
    &[("active", "GAUGE")],
);

const EXPORTER_QUERIES: [ExporterQuery; 7] = [
    (
        "pg_stat_activity",
        "select state, count(*) as count, coalesce(max(extract(epoch from now() - xact_start)), 0) as max_tx_duration from pg_stat_activity where backend_type = 'client backend' and state is not null group by state",
        Some("state"),
        &[("count", "GAUGE"), ("max_tx_duration", "GAUGE")],
    ),
    (
        "pg_stat_archiver",
        "select archived_count, failed_count from pg_stat_archiver",
        None,
        &[("archived_count", "COUNTER"), ("failed_count", "COUNTER")],
    ),
    (
        "pg_stat_database",
        "select datname, xact_commit, xact_rollback, blks_read, blks_hit, temp_bytes, deadlocks, conflicts, pg_database_size(datname) as size_bytes from pg_stat_database where datname like 'shanraq%'",
        Some("datname"),
        &[
            ("xact_commit", "COUNTER"),
            ("xact_rollback", "COUNTER"),
            ("blks_read", "COUNTER"),
            ("blks_hit", "COUNTER"),
            ("temp_bytes", "COUNTER"),
            ("deadlocks", "COUNTER"),
            ("conflicts", "COUNTER"),
            ("size_bytes", "GAUGE"),
        ],
    ),
    (
        "pg_replay",
        "select coalesce(pg_wal_lsn_diff(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()), 0) as waiting_bytes",
        None,
        &[("waiting_bytes", "GAUGE")],
    ),
    (
        "pg_transaction_ids",
        "select max(age(datfrozenxid)) as age from pg_database",
        None,
        &[("age", "GAUGE")],
    ),
    // A crash recovery restarts the checkpointer, but not the postmaster.
    (
        "pg_checkpointer",
        "select extract(epoch from backend_start) as start_time_seconds from pg_stat_activity where backend_type = 'checkpointer'",
        None,
        &[("start_time_seconds", "GAUGE")],
    ),
    (
        "patroni_process",
        "select extract(epoch from backend_start) as start_time_seconds from pg_stat_activity where application_name = 'Patroni heartbeat'",
        None,
        &[("start_time_seconds", "GAUGE")],
    ),
];

pub fn exporter_queries(topology: &Topology) -> String {
    let mut queries = Map::new();
    let slots = topology.has_regions().then_some(REGION_SLOTS_QUERY);
    for (name, query, label, columns) in EXPORTER_QUERIES.into_iter().chain(slots) {
        let label = label.map(|label| (label, "LABEL"));
        let metric =
            |&(column, usage): &(&str, &str)| json!({ column: { "usage": usage, "description": column } });
        let metrics: Vec<Value> = label.iter().chain(columns).map(metric).collect();
        queries.insert(name.to_owned(), json!({ "query": query, "metrics": metrics }));
    }
    yaml::file(&queries)
}

/// The API key that can only read metrics. It is derived from the ledger's data keys.
pub fn monitor_key(secrets: &Secrets) -> String {
    let keys = KeyRing::parse(&secrets.ledger_keys).ok();
    keys.map_or_else(String::new, |keys| storage::monitor_keys(&keys).swap_remove(0))
}

/// The key file. Prometheus requires it to exist even if the nodes do not require authentication.
pub fn ledger_key_file(topology: &Topology, secrets: &Secrets) -> Option<RenderedFile> {
    topology.nodes.then(|| RenderedFile {
        path: LEDGER_KEY_FILE.into(),
        owner: FileOwner::Prometheus,
        mode: 0o600,
        text: monitor_key(secrets),
    })
}
