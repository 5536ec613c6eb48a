//! Renders all configuration files of a host from the topology, with one submodule per service.
//!
//! Rendering is deterministic: the same topology, machine and secrets give the same bytes, which golden files
//! verify. It must not read clocks, disks or the network. Validation restricts names, paths and passwords to
//! plain characters, so the formats that are written as text need no escaping. YAML goes through [`yaml`].

mod alert_budgets;
mod alert_holds;
mod alertmanager;
mod alerts;
mod basebackup;
mod capacity;
mod dashboards;
mod dns;
mod etcd;
mod etcd_snapshots;
mod external_postgres;
mod fence;
mod haproxy;
mod haproxy_fallback;
mod haproxy_headers;
mod haproxy_limits;
mod haproxy_log;
mod haproxy_pod;
mod haproxy_readers;
mod haproxy_tls;
mod haproxy_verdict;
mod keepalived;
mod kubernetes;
mod link_cap;
mod log_reader;
mod nftables;
mod node;
mod passwords;
mod patroni;
mod patroni_etcd;
mod pgaudit;
mod pgbackrest;
mod pgbouncer;
mod postgres;
mod probe;
mod projection;
mod prometheus;
mod recording_rules;
mod regions;
mod rewind;
mod roles;
mod rule_file;
mod shipper;
mod stop;
mod sysctl;
mod systemd;
mod tls;
mod yaml;

use crate::files::{FileOwner, RenderedFile};
use crate::{Host, Machine, ProcessKind, Role, Secrets, Topology};

pub(crate) use alertmanager::{FILE as ALERTMANAGER_FILE, GOSSIP as GOSSIP_FILE};
pub(crate) use dns::DIRECTORY as DNS_DIRECTORY;
pub(crate) use etcd_snapshots::FILE as ETCD_SNAPSHOTS_FILE;
pub use kubernetes::{PodFiles, chart};
pub(crate) use link_cap::FILE as LINK_CAP_FILE;
pub(crate) use log_reader::FILE as LOG_READER_FILE;
pub use nftables::firewall_rules;
pub(crate) use node::FILE as NODE_FILE;
pub use node::{KEYS_FILE, LEDGER};
pub use passwords::FILE as PASSWORDS_FILE;
pub use patroni::{initdb_options, patroni_settings};
pub(crate) use pgbouncer::METRICS as POOLER_METRICS_FILE;
pub use postgres::server_settings;
pub(crate) use probe::FILE as PROBE_FILE;
pub(crate) use projection::FILE as PROJECTION_FILE;
pub(crate) use prometheus::{
    FILE as PROMETHEUS_FILE, HISTORY as HISTORY_FILE, POSTGRES as POSTGRES_QUESTIONS_FILE, WEB as WEB_FILE,
};
pub use recording_rules::{INTERVAL_S as RATE_EVERY_S, OBJECTIVES, Objective, probe_increase};
pub(crate) use shipper::{FILE as SHIPPER_FILE, JOURNAL_FILE as SHIPPER_JOURNAL_FILE};
pub use sysctl::link_settings;
pub(crate) use tls::scheme;

/// The files of a host, sorted by path. `measured` supplies the memory and disk sizes that the topology
/// omits.
pub fn render(topology: &Topology, host: &Host, measured: Machine, secrets: &Secrets) -> Vec<RenderedFile> {
    let topology = &*topology.site_of(host);
    let mut files = Vec::new();
    for kind in topology.processes(host) {
        match kind {
            ProcessKind::Etcd => files.push(root_file("etcd.yml", etcd::config(topology, host))),
            ProcessKind::GlobalEtcd => {
                let global_etcd = topology.global_etcd();
                files.extend(global_etcd.map(|it| root_file("global-etcd.yml", etcd::config(&it, host))));
            }
            ProcessKind::Haproxy if topology.is_pooler_pod(host) => files.push(root_file(
                "haproxy.cfg",
                haproxy_pod::pooler_config(topology, host),
            )),
            ProcessKind::Haproxy if topology.is_relay_only(host) => {
                files.push(root_file("haproxy.cfg", haproxy_pod::config(topology)))
            }
            ProcessKind::Haproxy => files.push(root_file("haproxy.cfg", haproxy::config(topology, host))),
            ProcessKind::Patroni => {
                let patroni = patroni::config(topology, host, measured, secrets);
                files.push(postgres_file("patroni.yml", 0o600, patroni));
                files.push(postgres_file("roles.sql", 0o600, roles::sql(topology, secrets)));
                files.push(postgres_file(
                    passwords::FILE,
                    0o600,
                    passwords::sql(topology, secrets),
                ));
                files.push(postgres_file(
                    "bootstrap.sh",
                    0o700,
                    roles::bootstrap_script(topology, host),
                ));
                files.push(postgres_file(pgaudit::FILE, 0o700, pgaudit::script(topology)));
                files.push(postgres_file(
                    basebackup::FILE,
                    0o700,
                    basebackup::script(topology),
                ));
                files.push(postgres_file(rewind::FILE, 0o700, rewind::script(topology)));
                files.push(postgres_file(stop::FILE, 0o700, stop::script(topology, host)));
                files.push(postgres_file(fence::FILE, 0o644, fence::config(topology, host)));
                files.push(postgres_file(
                    fence::PASSWORD_FILE,
                    0o600,
                    format!("{}\n", secrets.fence),
                ));
                let passwords = fence::standby_pgpass(secrets);
                files.push(postgres_file(fence::STANDBY_PGPASS_FILE, 0o600, passwords));
                if let Some(backup) = &topology.pgbackrest {
                    files.push(root_file(
                        pgbackrest::FILE,
                        pgbackrest::config(topology, host, backup),
                    ));
                    let mut restore = root_file(
                        pgbackrest::RESTORE_SCRIPT_FILE,
                        pgbackrest::restore_script(topology, host),
                    );
                    restore.mode = 0o755;
                    files.push(restore);
                }
            }
            ProcessKind::Pgbouncer => {
                files.push(root_file("pgbouncer.ini", pgbouncer::config(topology, host)));
                files.push(postgres_file(
                    "userlist.txt",
                    0o600,
                    pgbouncer::auth_file(secrets),
                ));
            }
            ProcessKind::Keepalived => {
                files.extend(
                    keepalived::config(topology, host).map(|text| root_file("keepalived.conf", text)),
                );
                let mut check = root_file("check-balancer.sh", keepalived::check_script(topology, host));
                check.mode = 0o755;
                files.push(check);
            }
            ProcessKind::EtcdSnapshots => files.extend(etcd_snapshots::files(topology, host, secrets)),
            ProcessKind::Dns => files.extend(dns::files(topology, host)),
            ProcessKind::LinkCap => files.push(root_file(link_cap::FILE, link_cap::script(topology, host))),
            ProcessKind::Node => {
                files.push(root_file(node::FILE, node::config(topology, host, secrets)));
                files.push(postgres_file(node::KEYS_FILE, 0o600, secrets.ledger_keys.clone()));
                let password = format!("{}\n", secrets.writer);
                files.push(postgres_file(node::PASSWORD_FILE, 0o600, password));
            }
            ProcessKind::Projection => {
                files.push(root_file(projection::FILE, projection::config(topology, host)));
                if !host.has(Role::Node) {
                    files.push(postgres_file(node::KEYS_FILE, 0o600, secrets.ledger_keys.clone()));
                }
                let password = format!("{}\n", secrets.projector);
                files.push(postgres_file(projection::PASSWORD_FILE, 0o600, password));
            }
            ProcessKind::Prometheus => {
                files.push(root_file(prometheus::FILE, prometheus::config(topology, host)));
                files.push(root_file(alerts::FILE, alerts::rules(topology, host)));
                files.push(root_file(recording_rules::FILE, recording_rules::rules(topology)));
                files.extend(prometheus::ledger_key_file(topology, secrets));
                files.extend(dashboards::files(topology));
            }
            ProcessKind::PrometheusHistory => {
                files.push(root_file(
                    prometheus::HISTORY,
                    prometheus::history_config(topology, host),
                ));
            }
            ProcessKind::Alertmanager => {
                files.push(root_file(alertmanager::FILE, alertmanager::config(topology)));
                files.extend(
                    alertmanager::gossip_config(topology, host)
                        .map(|text| root_file(alertmanager::GOSSIP, text)),
                );
            }
            ProcessKind::Probe => {
                files.push(root_file(probe::FILE, probe::config(topology, host)));
                files.extend(dns::probe_file(topology));
            }
            ProcessKind::LogReader => {
                files.push(root_file(log_reader::FILE, log_reader::config(topology, host)));
                // Where Prometheus runs, it has the key already.
                if topology.has_monitor_service(host) && !topology.is_monitored() {
                    files.extend(prometheus::ledger_key_file(topology, secrets));
                }
            }
            ProcessKind::PostgresExporter => {
                files.push(root_file(
                    prometheus::POSTGRES,
                    prometheus::exporter_queries(topology),
                ));
            }
            ProcessKind::PgbouncerExporter => {
                files.push(root_file(
                    pgbouncer::METRICS,
                    pgbouncer::exporter_config(topology, host),
                ));
            }
            // In a monitored cluster every host runs this exporter. The other monitoring services read the
            // same file.
            ProcessKind::NodeExporter => {
                files.push(root_file(prometheus::WEB, prometheus::web_config(topology, host)))
            }
            ProcessKind::Shipper => {
                let store = topology.logs.as_ref();
                files.extend(
                    store.map(|store| root_file(shipper::FILE, shipper::config(topology, host, store))),
                );
                files.push(root_file(shipper::JOURNAL_FILE, shipper::journal_config(host)));
            }
            ProcessKind::Postgres | ProcessKind::Postmaster | ProcessKind::Maintenance => {}
        }
    }
    files.extend(external_postgres::files(topology, host, secrets));
    files.extend(systemd::files(topology, host));
    files.extend(nftables::files(topology, host));
    if let Some(certificates) = secrets.certificates.as_ref() {
        files.extend(tls::files(topology, host, certificates));
    }
    if host.has(Role::Postgres) || host.has(Role::Etcd) || host.has(Role::GlobalEtcd) {
        files.push(sysctl::file(topology, Machine::for_host(host, measured)));
    }
    crate::isolation::assign_owner(topology, &mut files);
    files.sort_by(|a, b| a.path.cmp(&b.path));
    files
}

/// The file of a host that has the command line with which a service runs the Shanraq binary. It contains no secret.
#[must_use]
pub fn command_line_file(topology: &Topology, host: &Host, kind: ProcessKind) -> Option<RenderedFile> {
    let topology = &*topology.whole().site_of(host);
    match kind {
        ProcessKind::Shipper => {
            let text = shipper::config(topology, host, topology.logs.as_ref()?);
            Some(root_file(shipper::FILE, text))
        }
        _ => systemd::unit(topology, host, kind),
    }
}

const HEADER: &str = "Written by `shanraq cluster render` from cluster.toml: change that file, not this one.";

fn root_file(path: &str, text: String) -> RenderedFile {
    RenderedFile {
        path: path.into(),
        owner: FileOwner::Root,
        mode: 0o644,
        text,
    }
}

fn postgres_file(path: &str, mode: u32, text: String) -> RenderedFile {
    RenderedFile {
        path: path.into(),
        owner: FileOwner::Postgres,
        mode,
        text,
    }
}
