//! Defines how running services pick up changed files: which service reads each file, whether it needs a
//! reload or a restart, and the order of services during a migration to TLS.
//!
//! This module is pure: it must not touch a file or a process.

use crate::{ProcessKind, TlsMode};
use ProcessKind::{
    Alertmanager, Dns, Etcd, EtcdSnapshots, GlobalEtcd, Haproxy, Keepalived, LinkCap, LogReader, Maintenance,
    Node, NodeExporter, Patroni, Pgbouncer, PgbouncerExporter, PostgresExporter, Probe, Projection,
    Prometheus, PrometheusHistory, Shipper,
};
use ReloadAction::{Automatic, Reload, Restart};
use std::path::Path;

/// What a service needs in order to pick up a changed file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ReloadAction {
    /// Nothing: the service rereads the file by itself.
    Automatic,
    /// A reload signal.
    Reload,
    /// A restart. Restarting Patroni leaves PostgreSQL running.
    Restart,
}

/// The services that read each file. A trailing slash covers a whole directory.
const FILE_READERS: &[(&str, ProcessKind, ReloadAction)] = &[
    ("etcd.yml", Etcd, Restart),
    ("tls/etcd/", Etcd, Automatic),
    ("tls/authorities.pem", Etcd, Restart),
    ("global-etcd.yml", GlobalEtcd, Restart),
    ("tls/authorities.pem", GlobalEtcd, Restart),
    ("dns/", Dns, Restart),
    ("link-cap.sh", LinkCap, Restart),
    ("etcd-snapshots.sh", EtcdSnapshots, Restart),
    ("tls/etcd-snapshots.pem", EtcdSnapshots, Automatic),
    ("systemd/shanraq-etcd-snapshots.service", EtcdSnapshots, Restart),
    ("haproxy.cfg", Haproxy, Reload),
    ("tls/balancer/", Haproxy, Reload),
    ("tls/authorities.pem", Haproxy, Reload),
    ("tls/revoked.pem", Haproxy, Reload),
    ("patroni.yml", Patroni, Restart),
    ("postgres.sh", Patroni, Restart),
    ("tls/patroni/", Patroni, Reload),
    ("tls/postgres/", Patroni, Reload),
    // Patroni's REST API rereads the CA bundle only with a new certificate, which is issued whenever the
    // bundle changes.
    ("tls/authorities.pem", Patroni, Reload),
    ("fence.toml", Patroni, Automatic),
    ("fence.password", Patroni, Automatic),
    ("standby.pgpass", Patroni, Automatic),
    ("basebackup.sh", Patroni, Automatic),
    ("rewind.sh", Patroni, Automatic),
    ("stop.sh", Patroni, Automatic),
    ("pgbackrest/", Patroni, Automatic),
    ("node.toml", Node, Restart),
    ("writer.password", Node, Restart),
    ("ledger-keys", Node, Automatic),
    ("tls/node/", Node, Automatic),
    ("tls/public/", Node, Automatic),
    ("tls/revoked.pem", Node, Automatic),
    ("projection.toml", Projection, Restart),
    ("projector.password", Projection, Restart),
    ("ledger-keys", Projection, Automatic),
    ("tls/projection/", Projection, Automatic),
    ("postgres-ca.pem", Node, Restart),
    ("postgres-ca.pem", Projection, Restart),
    ("postgres-ca.pem", Maintenance, Restart),
    ("owner.password", Maintenance, Restart),
    ("pgbouncer.ini", Pgbouncer, Reload),
    ("userlist.txt", Pgbouncer, Reload),
    ("tls/pooler/", Pgbouncer, Reload),
    ("tls/authorities.pem", Pgbouncer, Reload),
    ("keepalived.conf", Keepalived, Reload),
    ("check-balancer.sh", Keepalived, Automatic),
    ("monitor/prometheus.yml", Prometheus, Reload),
    ("monitor/alerts.yml", Prometheus, Reload),
    ("monitor/recorded.yml", Prometheus, Reload),
    ("monitor/ledger.key", Prometheus, Automatic),
    ("monitor/history.yml", PrometheusHistory, Reload),
    ("monitor/probe.toml", Probe, Restart),
    ("monitor/dns.toml", Probe, Restart),
    ("monitor/logs.toml", LogReader, Restart),
    // For an external Grafana.
    ("monitor/grafana/", Prometheus, Automatic),
    ("monitor/ledger.key", Probe, Restart),
    ("monitor/alertmanager.yml", Alertmanager, Reload),
    // Alertmanager reads the CA bundle for gossip only at startup.
    ("monitor/gossip.yml", Alertmanager, Restart),
    ("tls/authorities.pem", Alertmanager, Restart),
    // These services decide at startup whether to use TLS, but reread certificates for each connection.
    ("monitor/web.yml", Prometheus, Restart),
    ("monitor/web.yml", PrometheusHistory, Restart),
    ("monitor/web.yml", Alertmanager, Restart),
    ("monitor/web.yml", NodeExporter, Restart),
    ("monitor/web.yml", PostgresExporter, Restart),
    ("monitor/postgres.yml", PostgresExporter, Restart),
    ("pooler-metrics.toml", PgbouncerExporter, Restart),
    ("tls/monitor/", Prometheus, Automatic),
    ("tls/monitor/", NodeExporter, Automatic),
    ("tls/monitor/", LogReader, Automatic),
    ("shipper.conf", Shipper, Restart),
    ("shipper-journal.conf", Shipper, Restart),
    ("systemd/shanraq-etcd.service", Etcd, Restart),
    ("systemd/shanraq-global-etcd.service", GlobalEtcd, Restart),
    ("systemd/shanraq-dns.service", Dns, Restart),
    ("systemd/shanraq-link-cap.service", LinkCap, Restart),
    ("systemd/shanraq-haproxy.service", Haproxy, Restart),
    ("systemd/shanraq-patroni.service", Patroni, Restart),
    ("systemd/shanraq-node.service", Node, Restart),
    ("systemd/shanraq-projection.service", Projection, Restart),
    ("systemd/shanraq-pgbouncer.service", Pgbouncer, Restart),
    ("systemd/shanraq-keepalived.service", Keepalived, Restart),
    ("systemd/shanraq-maintenance.service", Maintenance, Restart),
    ("systemd/shanraq-prometheus.service", Prometheus, Restart),
    (
        "systemd/shanraq-prometheus-history.service",
        PrometheusHistory,
        Restart,
    ),
    ("systemd/shanraq-probe.service", Probe, Restart),
    ("systemd/shanraq-alertmanager.service", Alertmanager, Restart),
    ("systemd/shanraq-node-exporter.service", NodeExporter, Restart),
    ("systemd/shanraq-log-reader.service", LogReader, Restart),
    (
        "systemd/shanraq-postgres-exporter.service",
        PostgresExporter,
        Restart,
    ),
    (
        "systemd/shanraq-pgbouncer-exporter.service",
        PgbouncerExporter,
        Restart,
    ),
    ("systemd/shanraq-shipper.service", Shipper, Restart),
];

fn readers_of(file: &Path) -> impl Iterator<Item = (ProcessKind, ReloadAction)> {
    let matches_file = move |name: &str| match name.strip_suffix('/') {
        Some(directory) => file.starts_with(directory),
        None => file == Path::new(name),
    };
    let rows = FILE_READERS.iter().filter(move |(name, ..)| matches_file(name));
    rows.map(|(_, kind, action)| (*kind, *action))
}

/// What a service needs when a file on its host changes, or `None` if it does not read that file.
pub fn reload_action(kind: ProcessKind, file: &Path) -> Option<ReloadAction> {
    readers_of(file)
        .find(|(reader, _)| *reader == kind)
        .map(|(_, action)| action)
}

/// The only service that reads a file, which then receives it in its own rollout step. `None` if several
/// services read it, or none.
pub fn sole_reader(file: &Path) -> Option<ProcessKind> {
    let mut readers = readers_of(file);
    let (kind, _) = readers.next()?;
    readers.next().is_none().then_some(kind)
}

/// The hosts that a rollout step covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HostSelection {
    /// All hosts that run the service.
    All,
    /// Only the first host.
    First,
    /// All hosts but the first.
    Others,
}

/// The order for moving to `both`: clients change before the servers that they connect to.
const ORDER_TO_BOTH: &[(ProcessKind, HostSelection)] = &[
    (Haproxy, HostSelection::All),
    (Etcd, HostSelection::All),
    (Patroni, HostSelection::All),
];

/// The order for moving to `on`: clients change after their servers. Patroni connects to etcd with a single
/// scheme and discovers the other members only through one that it can reach, so a member with each scheme
/// must exist while it restarts. HAProxy checks Patroni both ways until then, and must check nodes over TLS
/// before they reject plaintext.
const ORDER_TO_TLS: &[(ProcessKind, HostSelection)] = &[
    (Etcd, HostSelection::First),
    (Patroni, HostSelection::All),
    (Etcd, HostSelection::Others),
    (Haproxy, HostSelection::All),
];

/// The services that follow in either order.
const REMAINING_ORDER: &[(ProcessKind, HostSelection)] = &[
    (GlobalEtcd, HostSelection::All),
    (Node, HostSelection::All),
    (Projection, HostSelection::All),
    (Pgbouncer, HostSelection::All),
    (Keepalived, HostSelection::All),
    (Dns, HostSelection::All),
    (LinkCap, HostSelection::All),
    (EtcdSnapshots, HostSelection::All),
    (Maintenance, HostSelection::All),
    (NodeExporter, HostSelection::All),
    (LogReader, HostSelection::All),
    (PostgresExporter, HostSelection::All),
    (PgbouncerExporter, HostSelection::All),
    (Probe, HostSelection::All),
    (Alertmanager, HostSelection::All),
    (PrometheusHistory, HostSelection::All),
    (Prometheus, HostSelection::All),
    (Shipper, HostSelection::All),
];

/// The order in which services pick up changes, chosen so that they can reach each other throughout.
pub fn rollout_order(mode: TlsMode) -> Vec<(ProcessKind, HostSelection)> {
    let first = match mode {
        TlsMode::Off | TlsMode::Both => ORDER_TO_BOTH,
        TlsMode::On => ORDER_TO_TLS,
    };
    [first, REMAINING_ORDER].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Files for the kernel, systemd and PostgreSQL's superuser, which no service reads.
    const UNREAD_FILES: [&str; 5] = [
        "bootstrap.sh",
        "passwords.sql",
        "roles.sql",
        "sysctl/shanraq.conf",
        "tmpfiles/shanraq.conf",
    ];

    fn files_in(directory: &Path) -> Vec<std::path::PathBuf> {
        let entries = std::fs::read_dir(directory).unwrap().flatten();
        let files_under = |path: std::path::PathBuf| match path.is_dir() {
            true => files_in(&path),
            false => vec![path],
        };
        entries.flat_map(|entry| files_under(entry.path())).collect()
    }

    #[test]
    fn every_rendered_file_has_a_reader_or_is_known_to_have_none() {
        for host in ["monitored-encrypted/h1", "choices/h1"] {
            let host = Path::new(env!("CARGO_MANIFEST_DIR"))
                .join("tests/golden")
                .join(host);
            let files = files_in(&host);
            assert!(files.len() > 30, "{}", files.len());
            for file in files {
                let file = file.strip_prefix(&host).unwrap();
                let is_unread = UNREAD_FILES.iter().any(|name| file == Path::new(name));
                assert_eq!(readers_of(file).next().is_none(), is_unread, "{}", file.display());
            }
        }
    }

    #[test]
    fn only_reader_is_none_for_shared_and_unread_files() {
        let reader_of = |file: &str| sole_reader(Path::new(file));
        assert_eq!(reader_of("tls/node/key.pem"), Some(Node));
        assert_eq!(reader_of("tls/authorities.pem"), None);
        assert_eq!(reader_of("roles.sql"), None);
    }
}
