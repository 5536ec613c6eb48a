//! How programs that run take files that have changed (pure).
//!
//! Owns: who reads which file, what it needs to read it again, and in which order programs do so while a cluster moves to TLS.
//! Must not: touch a file or a program.

use crate::{ProcessKind, TlsMode};
use ProcessKind::{
    Alertmanager, Etcd, Haproxy, Keepalived, LogReader, Maintenance, Node, NodeExporter, Patroni, Pgbouncer,
    PgbouncerExporter, PostgresExporter, Probe, Projection, Prometheus, PrometheusHistory, Shipper,
};
use Uptake::{Alone, Reload, Restart};
use std::path::Path;

/// What a program needs to take a file that has changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Uptake {
    /// Nothing: it finds it.
    Alone,
    /// To be told.
    Reload,
    /// To start again. Of Patroni this says nothing about PostgreSQL, which runs on.
    Restart,
}

/// Files, or directories of them with a slash behind, and who reads them.
const READERS: &[(&str, ProcessKind, Uptake)] = &[
    ("etcd.yml", Etcd, Restart),
    ("tls/etcd/", Etcd, Alone),
    ("tls/authorities.pem", Etcd, Restart),
    ("haproxy.cfg", Haproxy, Reload),
    ("tls/balancer/", Haproxy, Reload),
    ("tls/authorities.pem", Haproxy, Reload),
    ("tls/revoked.pem", Haproxy, Reload),
    ("patroni.yml", Patroni, Restart),
    ("tls/patroni/", Patroni, Reload),
    ("tls/postgres/", Patroni, Reload),
    // Its interface reads them again only with another certificate of its own, which it gets whenever they change.
    ("tls/authorities.pem", Patroni, Reload),
    ("fence.toml", Patroni, Alone),
    ("fence.password", Patroni, Alone),
    ("standby.pgpass", Patroni, Alone),
    ("rewind.sh", Patroni, Alone),
    ("stop.sh", Patroni, Alone),
    ("pgbackrest/", Patroni, Alone),
    ("node.toml", Node, Restart),
    ("writer.password", Node, Restart),
    ("ledger-keys", Node, Restart),
    ("tls/node/", Node, Alone),
    ("tls/public/", Node, Alone),
    ("tls/revoked.pem", Node, Alone),
    ("projection.toml", Projection, Restart),
    ("projector.password", Projection, Restart),
    ("ledger-keys", Projection, Restart),
    ("tls/projection/", Projection, Alone),
    ("pgbouncer.ini", Pgbouncer, Reload),
    ("userlist.txt", Pgbouncer, Reload),
    ("tls/pooler/", Pgbouncer, Reload),
    ("tls/authorities.pem", Pgbouncer, Reload),
    ("keepalived.conf", Keepalived, Reload),
    ("check-balancer.sh", Keepalived, Alone),
    ("monitor/prometheus.yml", Prometheus, Reload),
    ("monitor/alerts.yml", Prometheus, Reload),
    ("monitor/recorded.yml", Prometheus, Reload),
    ("monitor/ledger.key", Prometheus, Alone),
    ("monitor/history.yml", PrometheusHistory, Reload),
    ("monitor/probe.toml", Probe, Restart),
    ("monitor/logs.toml", LogReader, Restart),
    // For a Grafana that people have.
    ("monitor/grafana/", Prometheus, Alone),
    ("monitor/ledger.key", Probe, Restart),
    ("monitor/alertmanager.yml", Alertmanager, Reload),
    // It reads the authorities for its gossip only at startup.
    ("monitor/gossip.yml", Alertmanager, Restart),
    ("tls/authorities.pem", Alertmanager, Restart),
    // They look at it at their start for whether they speak TLS, and for the certificates with each connection.
    ("monitor/web.yml", Prometheus, Restart),
    ("monitor/web.yml", PrometheusHistory, Restart),
    ("monitor/web.yml", Alertmanager, Restart),
    ("monitor/web.yml", NodeExporter, Restart),
    ("monitor/web.yml", PostgresExporter, Restart),
    ("monitor/postgres.yml", PostgresExporter, Restart),
    ("pooler-metrics.toml", PgbouncerExporter, Restart),
    ("tls/monitor/", Prometheus, Alone),
    ("tls/monitor/", NodeExporter, Alone),
    ("tls/monitor/", LogReader, Alone),
    ("shipper.conf", Shipper, Restart),
    ("shipper-journal.conf", Shipper, Restart),
    ("systemd/shanraq-etcd.service", Etcd, Restart),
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

fn readers(file: &Path) -> impl Iterator<Item = (ProcessKind, Uptake)> {
    let reads = move |name: &str| match name.strip_suffix('/') {
        Some(directory) => file.starts_with(directory),
        None => file == Path::new(name),
    };
    let rows = READERS.iter().filter(move |(name, ..)| reads(name));
    rows.map(|(_, kind, uptake)| (*kind, *uptake))
}

/// What a program needs where a file of its host has changed; none where it does not read it.
pub fn uptake(kind: ProcessKind, file: &Path) -> Option<Uptake> {
    readers(file)
        .find(|(reader, _)| *reader == kind)
        .map(|(_, uptake)| uptake)
}

/// The one program that reads a file, and gets it when its turn comes; none where several do, or only people.
pub fn only_reader(file: &Path) -> Option<ProcessKind> {
    let mut all = readers(file);
    let (kind, _) = all.next()?;
    all.next().is_none().then_some(kind)
}

/// At which of its hosts a kind of program has its turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Turn {
    /// At all of them.
    All,
    /// At the first one.
    First,
    /// At those behind the first one.
    Others,
}

/// On the way to both, whoever asks others goes before them.
const TO_BOTH: &[(ProcessKind, Turn)] = &[
    (Haproxy, Turn::All),
    (Etcd, Turn::All),
    (Patroni, Turn::All),
    (Node, Turn::All),
    (Projection, Turn::All),
    (Pgbouncer, Turn::All),
    (Keepalived, Turn::All),
    (Maintenance, Turn::All),
    (NodeExporter, Turn::All),
    (LogReader, Turn::All),
    (PostgresExporter, Turn::All),
    (PgbouncerExporter, Turn::All),
    (Probe, Turn::All),
    (Alertmanager, Turn::All),
    (PrometheusHistory, Turn::All),
    (Prometheus, Turn::All),
    (Shipper, Turn::All),
];

/// On the way to TLS alone, they go after them. Patroni looks for etcd one way or the other, and follows members that moved only from one
/// that it has found: so there is one of each kind while it starts again. HAProxy knows Patroni both ways until then, and must ask nodes by
/// TLS before they take nothing else.
const TO_TLS: &[(ProcessKind, Turn)] = &[
    (Etcd, Turn::First),
    (Patroni, Turn::All),
    (Etcd, Turn::Others),
    (Haproxy, Turn::All),
    (Node, Turn::All),
    (Projection, Turn::All),
    (Pgbouncer, Turn::All),
    (Keepalived, Turn::All),
    (Maintenance, Turn::All),
    (NodeExporter, Turn::All),
    (LogReader, Turn::All),
    (PostgresExporter, Turn::All),
    (PgbouncerExporter, Turn::All),
    (Probe, Turn::All),
    (Alertmanager, Turn::All),
    (PrometheusHistory, Turn::All),
    (Prometheus, Turn::All),
    (Shipper, Turn::All),
];

/// The order in which programs take what has changed, so that each finds the others all the time.
pub fn turns(mode: TlsMode) -> &'static [(ProcessKind, Turn)] {
    match mode {
        TlsMode::Off | TlsMode::Both => TO_BOTH,
        TlsMode::On => TO_TLS,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// For the kernel, for systemd, and for PostgreSQL's superuser.
    const NOBODYS: [&str; 5] = [
        "bootstrap.sh",
        "passwords.sql",
        "roles.sql",
        "sysctl/shanraq.conf",
        "tmpfiles/shanraq.conf",
    ];

    fn files_in(directory: &Path) -> Vec<std::path::PathBuf> {
        let entries = std::fs::read_dir(directory).unwrap().flatten();
        let below = |path: std::path::PathBuf| match path.is_dir() {
            true => files_in(&path),
            false => vec![path],
        };
        entries.flat_map(|entry| below(entry.path())).collect()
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
                let is_nobodys = NOBODYS.iter().any(|name| file == Path::new(name));
                assert_eq!(readers(file).next().is_none(), is_nobodys, "{}", file.display());
            }
        }
    }

    #[test]
    fn a_file_waits_for_its_only_reader_and_goes_first_where_there_are_several() {
        let only = |file: &str| only_reader(Path::new(file));
        assert_eq!(only("tls/node/key.pem"), Some(Node));
        assert_eq!(only("tls/authorities.pem"), None);
        assert_eq!(only("roles.sql"), None);
    }
}
