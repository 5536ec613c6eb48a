//! PostgreSQL's server settings.

use super::pgbackrest;
use super::tls::ServiceTls;
use crate::{Host, Machine, Role, Topology};

/// Settings that Patroni stores in etcd for all servers. It silently ignores them in a host's own file (see
/// its `ConfigHandler.CMDLINE_OPTIONS`).
pub(super) fn cluster_settings(topology: &Topology, measured: Machine) -> Vec<(&'static str, String)> {
    let connections = topology.limits.postgres_connections_max().to_string();
    let fixed = [
        ("wal_level", "replica"),
        ("hot_standby", "on"),
        ("max_connections", &connections),
        ("max_wal_senders", "16"),
        ("max_replication_slots", "16"),
        ("max_worker_processes", "16"),
        ("max_prepared_transactions", "0"),
        ("max_locks_per_transaction", "64"),
        ("track_commit_timestamp", "off"),
        ("wal_log_hints", "on"),
    ];
    let mut settings = fixed.map(|(name, value)| (name, value.to_owned())).to_vec();
    // The retained WAL must fit on the smallest disk.
    let wal_keep_mib = topology
        .hosts_with(Role::Postgres)
        .map(|host| {
            Machine::for_host(host, measured)
                .postgres_sizes()
                .wal_keep_size_mib
        })
        .min();
    settings.extend(wal_keep_mib.map(|wal_keep_mib| ("wal_keep_size", format_mib(wal_keep_mib))));
    settings
}

/// All settings of a host's server except Patroni's own, in file order. `measured` supplies the sizes that
/// the topology omits.
///
/// Reasons for some of the values:
/// - A commit waits for a standby's flush (`synchronous_commit`). No timeout may interrupt it
///   (`statement_timeout`, `lock_timeout`), because an interrupted wait looks like success.
/// - WAL segments are recycled and retained (`wal_recycle`, `min_wal_size`), because creating one during a
///   commit ruins tail latency.
/// - Full-page images are compressed. Those of the SQL projection's indexes shrink, and the journal's
///   encrypted pages cost almost nothing.
/// - `fdatasync` is the fastest flush: `pg_test_fsync` took 111 us for one 8 KiB write and 131 us for two,
///   against 120 and 222 us with `open_datasync`.
/// - WAL that no commit waits for, such as the SQL projection's rows, is flushed and replicated after 10 ms
///   (`wal_writer_delay`), so little accumulates.
/// - A standby retries its primary after 200 ms instead of 5 s, which would be most of a failover.
///   Unresponsive peers are detected within 5 s.
/// - A standby reports which rows its queries still see (`hot_standby_feedback`). Otherwise the first account
///   update would cancel them after half a minute. This costs space on the primary while they run; the
///   alternative, delaying replay, would slow down failover.
pub fn server_settings(topology: &Topology, host: &Host, measured: Machine) -> Vec<(&'static str, String)> {
    let mut settings = cluster_settings(topology, measured);
    settings.extend(local_settings(topology, host, measured));
    settings
}

/// Queries on the SQL projection get at most half of the cores, so that commits always find a free one. The workers
/// come from `max_worker_processes`.
fn worker_settings(cores: u16) -> [(&'static str, String); 3] {
    let (total, per_statement) = ((cores / 2).min(12), (cores / 4).min(4));
    [
        ("max_parallel_workers", total.to_string()),
        ("max_parallel_workers_per_gather", per_statement.to_string()),
        ("max_parallel_maintenance_workers", per_statement.to_string()),
    ]
}

fn format_mib(number: u64) -> String {
    format!("{number}MB")
}

pub(super) fn local_settings(
    topology: &Topology,
    host: &Host,
    measured: Machine,
) -> Vec<(&'static str, String)> {
    let sizes = Machine::for_host(host, measured).postgres_sizes();
    let path = |path: std::path::PathBuf| path.display().to_string();
    let per_host = [
        ("unix_socket_directories", path(host.directories.run.clone())),
        ("log_directory", path(host.directories.postgres_log())),
        ("shared_buffers", format_mib(sizes.shared_buffers_mib)),
        ("effective_cache_size", format_mib(sizes.effective_cache_size_mib)),
        ("maintenance_work_mem", format_mib(sizes.maintenance_work_mem_mib)),
        ("wal_buffers", format_mib(sizes.wal_buffers_mib)),
        ("min_wal_size", format_mib(sizes.min_wal_size_mib)),
        ("max_wal_size", format_mib(sizes.max_wal_size_mib)),
        (
            "max_slot_wal_keep_size",
            format_mib(sizes.max_slot_wal_keep_size_mib),
        ),
    ];
    let fixed = [
        ("synchronous_commit", "on"),
        ("fsync", "on"),
        ("full_page_writes", "on"),
        ("wal_sync_method", "fdatasync"),
        ("wal_recycle", "on"),
        ("wal_init_zero", "on"),
        ("wal_compression", "lz4"),
        ("wal_writer_delay", "10ms"),
        ("checkpoint_timeout", "15min"),
        ("checkpoint_completion_target", "0.9"),
        ("statement_timeout", "0"),
        ("lock_timeout", "0"),
        ("idle_in_transaction_session_timeout", "0"),
        ("wal_retrieve_retry_interval", "200ms"),
        ("wal_receiver_status_interval", "1s"),
        ("wal_sender_timeout", "5s"),
        ("wal_receiver_timeout", "5s"),
        ("tcp_keepalives_idle", "2"),
        ("tcp_keepalives_interval", "1"),
        ("tcp_keepalives_count", "3"),
        ("tcp_user_timeout", "5s"),
        ("hot_standby_feedback", "on"),
        ("password_encryption", "scram-sha-256"),
        ("jit", "off"),
        ("timezone", "UTC"),
        ("log_timezone", "UTC"),
        ("lc_messages", "C"),
        ("logging_collector", "on"),
        ("log_filename", "postgresql-%a.log"),
        ("log_file_mode", "0640"),
        ("log_rotation_age", "1d"),
        ("log_truncate_on_rotation", "on"),
        ("log_destination", "jsonlog"),
        ("log_checkpoints", "on"),
        ("log_lock_waits", "on"),
        ("log_statement", "none"),
        // A failed statement may contain sensitive values.
        ("log_min_error_statement", "panic"),
        ("log_parameter_max_length_on_error", "0"),
    ];
    per_host
        .into_iter()
        .chain(fixed.map(|(name, value)| (name, value.to_owned())))
        .chain(host.cores.into_iter().flat_map(worker_settings))
        .chain(tls_settings(topology, host))
        .chain(pgbackrest::archiving_settings(topology, host))
        .collect()
}

/// Server TLS settings. No client certificate is required, because a SCRAM login cannot be replayed to
/// another server.
fn tls_settings(topology: &Topology, host: &Host) -> Vec<(&'static str, String)> {
    let Some(tls) = ServiceTls::new(topology, host, pki::Role::Postgres) else {
        return Vec::new();
    };
    vec![
        ("ssl", "on".to_owned()),
        ("ssl_min_protocol_version", "TLSv1.3".to_owned()),
        ("ssl_cert_file", tls.certificate()),
        ("ssl_key_file", tls.key()),
    ]
}
