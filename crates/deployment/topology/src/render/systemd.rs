//! Renders one systemd unit per process, and the tmpfiles entries for their directories.

use super::{HEADER, root_file};
use crate::files::RenderedFile;
use crate::processes::{ProcessSpec, ServiceManager, process_spec, required_directories};
use crate::{Directories, Host, ProcessKind, Topology};
use std::fmt::Write;
use std::path::{Component, PathBuf};

/// Restores Linux's default halt polling, in nanoseconds. Some virtual machines boot with 0, so a briefly
/// idle core is returned to the hypervisor and each of a commit's dozen context switches waits for it (the
/// `single` benchmark takes 1.25 ms instead of 0.84). The `-` tolerates a read-only `/sys`, as in a container.
const HALT_POLL: &str = "w- /sys/module/haltpoll/parameters/guest_halt_poll_ns - - - - 200000";

/// journald drops a unit's lines beyond its rate limit. Debian 12's systemd treats a limit of 0 as "use the
/// default", so this sets a limit that no service reaches.
const LOG_RATE_LIMIT: &str = "LogRateLimitIntervalSec=1s\nLogRateLimitBurst=1000000";

/// Units below `systemd/`, and `tmpfiles/shanraq.conf` for systemd-tmpfiles.
pub fn files(topology: &Topology, host: &Host) -> Vec<RenderedFile> {
    let mut files: Vec<RenderedFile> = topology
        .processes(host)
        .into_iter()
        .filter_map(|kind| unit(topology, host, kind))
        .collect();
    let mut text = format!("# {HEADER}\n");
    for directory in required_directories(topology, host) {
        let path = directory.path.display();
        let _ = writeln!(
            text,
            "d {path} {:04o} {user} {user} -",
            directory.mode,
            user = directory.user
        );
    }
    // The setting exists only in virtual machines; elsewhere tmpfiles skips it.
    let _ = writeln!(
        text,
        "# A virtual machine keeps a core for a moment after its last work.\n{HALT_POLL}"
    );
    files.push(root_file("tmpfiles/shanraq.conf", text));
    files
}

/// `None` for a process that Patroni starts.
pub fn unit(topology: &Topology, host: &Host, kind: ProcessKind) -> Option<RenderedFile> {
    let spec = process_spec(topology, host, kind, ServiceManager::Systemd)?;
    let path = format!("systemd/shanraq-{kind}.service");
    Some(root_file(&path, unit_text(topology, host, &spec)))
}

/// Makes a service wait for the volumes that it writes to. Boot does not wait for `nofail` or `_netdev`
/// mounts, so the service could start on the empty directories that tmpfiles created under the mount point.
fn mount_dependencies(kind: ProcessKind, dirs: &Directories) -> String {
    let paths = match kind {
        ProcessKind::Etcd => vec![dirs.etcd()],
        ProcessKind::GlobalEtcd => vec![dirs.global_etcd()],
        ProcessKind::Patroni => [dirs.postgres(), dirs.postgres_log()]
            .into_iter()
            .chain(dirs.postgres_wal())
            .collect(),
        ProcessKind::Node => vec![dirs.node()],
        ProcessKind::Prometheus
        | ProcessKind::PrometheusHistory
        | ProcessKind::Alertmanager
        | ProcessKind::LogReader => {
            vec![dirs.monitoring_data(kind)]
        }
        ProcessKind::EtcdSnapshots => vec![dirs.etcd_snapshots()],
        ProcessKind::Dns => vec![dirs.dns()],
        ProcessKind::Shipper => vec![dirs.shipper(), dirs.log.clone()],
        _ => return String::new(),
    };
    requires_mounts(&paths)
}

/// A unit's `RequiresMountsFor` line. The paths are normalized, because systemd ignores one that contains
/// `..`.
pub(super) fn requires_mounts(paths: &[PathBuf]) -> String {
    let normalized = paths.iter().map(|path| {
        let mut normalized_path = PathBuf::new();
        for part in path.components() {
            match part {
                Component::ParentDir => _ = normalized_path.pop(),
                part => normalized_path.push(part),
            }
        }
        normalized_path.display().to_string()
    });
    format!("RequiresMountsFor={}\n", normalized.collect::<Vec<_>>().join(" "))
}

/// A unit's description, its type, and the units that it starts after and stops before.
fn unit_metadata(kind: ProcessKind) -> (&'static str, &'static str, &'static str) {
    match kind {
        // etcd reports readiness only once it has a quorum, so `notify` would delay dependent units and time
        // out.
        ProcessKind::Etcd => ("etcd", "exec", ""),
        ProcessKind::GlobalEtcd => ("global etcd", "exec", ""),
        ProcessKind::Dns => ("DNS server", "exec", " shanraq-haproxy.service"),
        ProcessKind::EtcdSnapshots => ("snapshots of etcd", "exec", " shanraq-etcd.service"),
        ProcessKind::LinkCap => ("limit on replication to other regions", "exec", ""),
        ProcessKind::Haproxy => ("HAProxy", "notify", ""),
        // Patroni reaches the other servers through HAProxy's relays, even while it stops.
        ProcessKind::Patroni => (
            "Patroni and PostgreSQL",
            "simple",
            " shanraq-etcd.service shanraq-haproxy.service",
        ),
        ProcessKind::Pgbouncer => ("PgBouncer", "notify", " shanraq-haproxy.service"),
        ProcessKind::Keepalived => ("keepalived", "simple", " shanraq-haproxy.service"),
        ProcessKind::Projection => ("SQL projection", "simple", " shanraq-patroni.service"),
        ProcessKind::Maintenance => (
            "chores of the journal's tables",
            "simple",
            " shanraq-patroni.service",
        ),
        ProcessKind::Prometheus => ("Prometheus", "simple", ""),
        ProcessKind::PrometheusHistory => ("Prometheus of hourly figures", "simple", ""),
        ProcessKind::Probe => ("a client that looks whether the ledger works", "simple", ""),
        ProcessKind::Alertmanager => ("Alertmanager", "simple", ""),
        ProcessKind::NodeExporter => ("figures of the host", "simple", ""),
        ProcessKind::LogReader => ("log lines of the host", "simple", ""),
        ProcessKind::PostgresExporter => ("figures of PostgreSQL", "simple", ""),
        ProcessKind::PgbouncerExporter => ("figures of PgBouncer", "simple", " shanraq-pgbouncer.service"),
        ProcessKind::Shipper => ("rsyslog, to the store of logs", "simple", ""),
        ProcessKind::Node | ProcessKind::Postgres | ProcessKind::Postmaster => (
            "ledger node",
            "simple",
            " shanraq-etcd.service shanraq-patroni.service",
        ),
    }
}

fn unit_text(topology: &Topology, host: &Host, spec: &ProcessSpec) -> String {
    let (description, kind, after) = unit_metadata(spec.kind);
    let open_files = topology.limits.open_files_max();
    let mounts = mount_dependencies(spec.kind, &host.directories);
    let sandbox = crate::isolation::unit_settings(topology, host, spec.kind);
    let environment = spec.environment.iter();
    let environment: String = environment
        .map(|(name, value)| format!("Environment=\"{name}={value}\"\n"))
        .collect();
    let groups = match spec.groups {
        [] => String::new(),
        groups => format!("SupplementaryGroups={}\n", groups.join(" ")),
    };
    let mut text = format!(
        "# {HEADER}
[Unit]
Description=Shanraq: {description}
Wants=network-online.target
After=network-online.target{after}
{mounts}StartLimitIntervalSec=0

[Service]
Type={kind}
User={user}
{groups}{environment}ExecStart={program} {arguments}
",
        user = spec.user,
        program = spec.program.display(),
        arguments = spec.arguments.join(" "),
    );
    if spec.kind == ProcessKind::LinkCap {
        let _ = writeln!(
            text,
            "ExecStopPost={} {} stop",
            spec.program.display(),
            spec.arguments.join(" ")
        );
    }
    text += match spec.kind {
        ProcessKind::Dns => "AmbientCapabilities=CAP_NET_BIND_SERVICE\n",
        ProcessKind::Haproxy => {
            "ExecReload=/bin/kill -USR2 $MAINPID\nKillMode=mixed\nSuccessExitStatus=143\n"
        }
        // Patroni stops PostgreSQL itself, in the right order; the rest of the group is not signalled.
        ProcessKind::Patroni => "ExecReload=/bin/kill -HUP $MAINPID\nKillMode=process\nTimeoutStopSec=120\n",
        // On SIGTERM PgBouncer would wait for its clients. Versions before 1.23 do not handle SIGQUIT and are
        // killed by it.
        ProcessKind::Pgbouncer => {
            "ExecReload=/bin/kill -HUP $MAINPID\nKillSignal=SIGQUIT\nSuccessExitStatus=SIGQUIT\n"
        }
        ProcessKind::Keepalived
        | ProcessKind::Prometheus
        | ProcessKind::PrometheusHistory
        | ProcessKind::Alertmanager => "ExecReload=/bin/kill -HUP $MAINPID\n",
        // If the OOM killer ends a restore drill, the node keeps running. The node raises the priority of its
        // latency-critical threads.
        ProcessKind::Node => "OOMPolicy=continue\nLimitNICE=-20\n",
        // SIGHUP would kill the others. They have no reloadable settings, or receive them through etcd.
        _ => "",
    };
    // A saturated node runs at this priority, and must not starve the leases and the health checks.
    if matches!(
        spec.kind,
        ProcessKind::Etcd | ProcessKind::GlobalEtcd | ProcessKind::Haproxy
    ) {
        text += "Nice=-20\n";
    }
    text + &format!(
        "Restart=always
RestartSec=500ms
LimitNOFILE={open_files}
LimitCORE=0
{LOG_RATE_LIMIT}
NoNewPrivileges=yes
ProtectHome=yes
PrivateTmp=yes
{sandbox}
[Install]
WantedBy=multi-user.target
"
    )
}
