//! Defines the command line of every service, for systemd, the local supervisor and Kubernetes alike.
//!
//! Rendering writes these definitions into systemd units. This module starts nothing.

use crate::address::{host_port, listen_address};
use crate::{Host, ProcessKind, Role, TlsMode, Topology, render};
use std::path::{Path, PathBuf};

/// The service manager that starts and supervises a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ServiceManager {
    /// systemd, on a dedicated host.
    Systemd,
    /// Shanraq's own supervisor, in a local cluster.
    Supervisor,
    /// Kubernetes, with one container per service.
    Kubelet,
}

/// How a process is started.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProcessSpec {
    pub kind: ProcessKind,
    pub program: PathBuf,
    /// Command-line arguments. They never contain a secret.
    pub arguments: Vec<String>,
    /// Environment variables. They never contain a secret.
    pub environment: Vec<(&'static str, String)>,
    pub user: &'static str,
    /// Supplementary groups whose files the process reads.
    pub groups: &'static [&'static str],
}

/// The DNS server of Debian's package.
pub const GDNSD: &str = "/usr/sbin/gdnsd";

/// With regions, names the fence's configuration for the maintenance process. Unlike an option, a variable does not stop an
/// earlier release from starting.
pub const FENCE_VARIABLE: &str = "SHANRAQ_REGION_FENCE";
/// Likewise, names PostgreSQL's data directory.
pub const DATA_VARIABLE: &str = "SHANRAQ_REGION_DATA";
/// The directory beside PostgreSQL's to which a rejoin moves its data.
pub const DEPOSED_DIRECTORY: &str = "deposed";

/// The collectors enabled in the node exporter.
const NODE_EXPORTER_COLLECTORS: [&str; 12] = [
    "cpu",
    "diskstats",
    "filesystem",
    "loadavg",
    "meminfo",
    "netdev",
    "netstat",
    "pressure",
    "stat",
    "time",
    "timex",
    "vmstat",
];

/// The collectors that describe a pod rather than its machine. The pod's volume is its only mount below `/var`.
const POD_COLLECTORS: [&str; 4] = [
    "filesystem",
    "filesystem.mount-points-exclude=^/($|[^v]|var/run)",
    "netstat",
    "time",
];

/// The interval of journal maintenance. It is short enough because a partition of a million blocks takes at
/// least several minutes to fill.
const MAINTENANCE_INTERVAL_S: &str = "300";

/// How to start one process of a host. Returns `None` for PostgreSQL, which Patroni starts.
pub fn process_spec(
    topology: &Topology,
    host: &Host,
    kind: ProcessKind,
    manager: ServiceManager,
) -> Option<ProcessSpec> {
    let topology = &*topology.site_of(host);
    let programs = &topology.programs;
    let path_string = |path: &Path| path.to_string_lossy().into_owned();
    let config_path = |name: &str| path_string(&host.directories.config.join(name));
    let run_path = |name: &str| path_string(&host.directories.run.join(name));
    let (program, arguments, user) = match kind {
        ProcessKind::Etcd => (
            &programs.etcd,
            vec![format!("--config-file={}", config_path("etcd.yml"))],
            "etcd",
        ),
        ProcessKind::GlobalEtcd => (
            &programs.etcd,
            vec![format!("--config-file={}", config_path("global-etcd.yml"))],
            "etcd",
        ),
        ProcessKind::Patroni => (&programs.patroni, vec![config_path("patroni.yml")], "postgres"),
        ProcessKind::Haproxy => {
            // HAProxy drops root privileges itself after binding the virtual IP.
            let mode: &[&str] = match manager {
                ServiceManager::Systemd => &["-Ws"],
                // PID 1 in a container receives only the signals that it handles, and master mode handles
                // them.
                ServiceManager::Kubelet => &["-W", "-db"],
                _ => &["-db"],
            };
            let mut arguments: Vec<String> = mode.iter().copied().map(str::to_owned).collect();
            arguments.extend(["-f".to_owned(), config_path("haproxy.cfg")]);
            (&programs.haproxy, arguments, "root")
        }
        ProcessKind::Pgbouncer => (
            &programs.pgbouncer,
            vec![config_path("pgbouncer.ini")],
            "postgres",
        ),
        ProcessKind::Keepalived => {
            let mut arguments: Vec<String> = ["--dont-fork", "--log-console", "--vrrp", "-f"]
                .map(str::to_owned)
                .to_vec();
            arguments.push(config_path("keepalived.conf"));
            for (flag, name) in [("-p", "keepalived.pid"), ("-r", "keepalived-vrrp.pid")] {
                arguments.extend([flag.to_owned(), run_path(name)]);
            }
            (&programs.keepalived, arguments, "root")
        }
        ProcessKind::Dns => {
            let arguments = ["-c", &config_path(render::DNS_DIRECTORY), "start"].map(str::to_owned);
            (&PathBuf::from(GDNSD), arguments.to_vec(), "gdnsd")
        }
        ProcessKind::Maintenance if topology.postgres.is_some() => {
            let mut arguments = [
                "node",
                "journal",
                "maintain",
                "--every",
                MAINTENANCE_INTERVAL_S,
                "--log-format",
                "ecs",
            ]
            .map(str::to_owned)
            .to_vec();
            arguments.extend(topology.external_postgres()?.maintenance_args(host));
            let age = topology.archive.as_ref().and_then(|it| it.prune_after);
            arguments.extend(age.map(|age| format!("--allow-pruning-after={}", String::from(age))));
            (&programs.shanraq, arguments, "postgres")
        }
        ProcessKind::LinkCap => (
            &PathBuf::from("/bin/sh"),
            vec![config_path(render::LINK_CAP_FILE)],
            "root",
        ),
        ProcessKind::EtcdSnapshots => (
            &PathBuf::from("/bin/sh"),
            vec![config_path(render::ETCD_SNAPSHOTS_FILE)],
            "etcd",
        ),
        ProcessKind::Node => {
            let arguments = ["serve", "--config"].map(str::to_owned).to_vec();
            let arguments = arguments
                .into_iter()
                .chain([config_path(crate::render::NODE_FILE)])
                .collect();
            (&programs.shanraq, arguments, topology.node_user().as_str())
        }
        ProcessKind::Projection => {
            let mut arguments = ["node", "projection", "run", "--config"]
                .map(str::to_owned)
                .to_vec();
            arguments.push(config_path(crate::render::PROJECTION_FILE));
            (&programs.shanraq, arguments, topology.node_user().as_str())
        }
        ProcessKind::Maintenance => {
            let mut arguments = ["node", "journal", "maintain", "--socket"]
                .map(str::to_owned)
                .to_vec();
            arguments.push(path_string(&host.directories.run));
            arguments.extend(["--port".to_owned(), topology.ports.postgres.to_string()]);
            arguments.extend(["--every", MAINTENANCE_INTERVAL_S, "--log-format", "ecs"].map(str::to_owned));
            if let Some(age) = topology.archive.as_ref().and_then(|it| it.prune_after) {
                arguments.extend(["--allow-pruning-after".to_owned(), String::from(age)]);
            }
            if !topology.borrowing_shards().is_empty() {
                arguments.extend(["--shards".to_owned(), topology.shard_count().to_string()]);
            }
            if manager != ServiceManager::Supervisor {
                // The local supervisor does this step itself and waits for it.
                arguments.push("--preallocate-wal".to_owned());
            }
            if topology.isolate_nodes {
                let data = path_string(&host.directories.postgres());
                arguments.extend(
                    [
                        "--node-user",
                        topology.node_user().as_str(),
                        "--data-directory",
                        &data,
                    ]
                    .map(str::to_owned),
                );
            }
            (&programs.shanraq, arguments, "postgres")
        }
        ProcessKind::Shipper => {
            let file = match manager {
                ServiceManager::Systemd => crate::render::SHIPPER_JOURNAL_FILE,
                ServiceManager::Supervisor | ServiceManager::Kubelet => crate::render::SHIPPER_FILE,
            };
            // No PID file: a stale one would prevent the start if another process has reused the PID.
            let arguments = ["-n", "-i", "NONE", "-f", &config_path(file)].map(str::to_owned);
            (&programs.rsyslogd, arguments.to_vec(), "root")
        }
        ProcessKind::Postgres | ProcessKind::Postmaster => return None,
        ProcessKind::Prometheus
        | ProcessKind::PrometheusHistory
        | ProcessKind::Alertmanager
        | ProcessKind::NodeExporter
        | ProcessKind::LogReader
        | ProcessKind::PostgresExporter
        | ProcessKind::Probe
        | ProcessKind::PgbouncerExporter => return Some(monitoring_spec(topology, host, kind, manager)),
    };
    let mut environment = Vec::new();
    if kind == ProcessKind::Maintenance && topology.has_regions() {
        environment.push((FENCE_VARIABLE, config_path("fence.toml")));
        environment.push((DATA_VARIABLE, path_string(&host.directories.postgres())));
    }
    Some(ProcessSpec {
        kind,
        program: program.clone(),
        arguments,
        environment,
        user,
        groups: &[],
    })
}

/// How to start a monitoring service.
fn monitoring_spec(
    topology: &Topology,
    host: &Host,
    kind: ProcessKind,
    manager: ServiceManager,
) -> ProcessSpec {
    let monitor = topology.monitor();
    let config_path = |name: &str| host.directories.config.join(name).display().to_string();
    let data_dir = host.directories.monitoring_data(kind).display().to_string();
    let listen_flag = |port| format!("--web.listen-address={}", listen_address(topology, host, port));
    let web_config_flag = format!("--web.config.file={}", config_path(render::WEB_FILE));
    // Notifications link to this address. The default is the machine's name, where nothing listens.
    let external_url_flag = |port| {
        format!(
            "--web.external-url={}://{}",
            render::scheme(topology),
            host_port(host, port)
        )
    };
    let prometheus_flags = |file, port, retention: &[String]| {
        let common = [
            format!("--config.file={}", config_path(file)),
            format!("--storage.tsdb.path={data_dir}"),
            listen_flag(port),
            external_url_flag(port),
            web_config_flag.clone(),
        ];
        [&common, retention].concat()
    };
    let ports = monitor.ports;
    let mut environment = Vec::new();
    let (program, arguments, user) = match kind {
        ProcessKind::Prometheus => {
            let retention = [
                format!("--storage.tsdb.retention.time={}d", monitor.retention_days),
                format!("--storage.tsdb.retention.size={}GB", monitor.retention_gb),
                "--enable-feature=exemplar-storage".to_owned(),
            ];
            let arguments = prometheus_flags(render::PROMETHEUS_FILE, ports.prometheus, &retention);
            ("prometheus", arguments, "prometheus")
        }
        ProcessKind::PrometheusHistory => {
            let retention = [format!(
                "--storage.tsdb.retention.time={}y",
                monitor.retention_years
            )];
            let arguments = prometheus_flags(render::HISTORY_FILE, ports.history, &retention);
            ("prometheus", arguments, "prometheus")
        }
        ProcessKind::Alertmanager => {
            let mut arguments = vec![
                format!("--config.file={}", config_path(render::ALERTMANAGER_FILE)),
                format!("--storage.path={data_dir}"),
                listen_flag(ports.alertmanager),
                external_url_flag(ports.alertmanager),
                web_config_flag,
            ];
            arguments.extend(gossip_flags(topology, host));
            ("prometheus-alertmanager", arguments, "prometheus")
        }
        ProcessKind::PostgresExporter => {
            // The exporter uses peer authentication on the Unix socket, so it needs no password. A pod has
            // only one user.
            let user = if topology.is_pod(host) {
                "postgres"
            } else {
                "prometheus"
            };
            let data_source = format!(
                "host={} port={} user={user} dbname=postgres sslmode=disable",
                host.directories.run.display(),
                topology.ports.postgres
            );
            environment.push(("DATA_SOURCE_NAME", data_source));
            let arguments = vec![
                listen_flag(ports.postgres),
                web_config_flag,
                "--disable-default-metrics".to_owned(),
                "--disable-settings-metrics".to_owned(),
                format!(
                    "--extend.query-path={}",
                    config_path(render::POSTGRES_QUESTIONS_FILE)
                ),
            ];
            ("prometheus-postgres-exporter", arguments, "prometheus")
        }
        ProcessKind::Probe => {
            return ProcessSpec {
                kind,
                program: topology.programs.shanraq.clone(),
                arguments: vec![
                    "monitor".to_owned(),
                    "probe".to_owned(),
                    "--config".to_owned(),
                    config_path(render::PROBE_FILE),
                ],
                environment,
                // This user can read the API key that the probe presents.
                user: "prometheus",
                groups: &[],
            };
        }
        ProcessKind::LogReader => {
            let mut arguments = ["monitor", "logs", "serve", "--config"]
                .map(str::to_owned)
                .to_vec();
            arguments.push(config_path(render::LOG_READER_FILE));
            if manager == ServiceManager::Systemd {
                arguments.push("--journal".to_owned());
            }
            return ProcessSpec {
                kind,
                program: topology.programs.shanraq.clone(),
                arguments,
                environment,
                user: "prometheus",
                groups: match (manager, host.has(Role::Postgres)) {
                    (ServiceManager::Systemd, true) => &["systemd-journal", "postgres"],
                    (ServiceManager::Systemd, false) => &["systemd-journal"],
                    (_, true) => &["postgres"],
                    (_, false) => &[],
                },
            };
        }
        ProcessKind::PgbouncerExporter => {
            // Debian's exporter reads columns that PgBouncer no longer has. Ours must run as PgBouncer's
            // user, which may log in on its Unix socket.
            let arguments = ["cluster", "pooler-metrics", "--config"].map(str::to_owned);
            return ProcessSpec {
                kind,
                program: topology.programs.shanraq.clone(),
                arguments: [&arguments[..], &[config_path(render::POOLER_METRICS_FILE)]].concat(),
                environment,
                user: "postgres",
                groups: &[],
            };
        }
        _ => {
            let mut arguments = vec![
                listen_flag(ports.host),
                web_config_flag,
                "--collector.disable-defaults".to_owned(),
            ];
            let collectors: &[&str] = if topology.is_pod(host) {
                &POD_COLLECTORS
            } else {
                &NODE_EXPORTER_COLLECTORS
            };
            arguments.extend(collectors.iter().map(|name| format!("--collector.{name}")));
            if topology.takes_etcd_snapshots(host) {
                let directory = host.directories.etcd_snapshots().join("metrics");
                arguments.push("--collector.textfile".to_owned());
                arguments.push(format!("--collector.textfile.directory={}", directory.display()));
            }
            ("prometheus-node-exporter", arguments, "prometheus")
        }
    };
    ProcessSpec {
        kind,
        program: monitor.program(program),
        arguments,
        environment,
        user,
        groups: &[],
    }
}

/// Alertmanager's clustering flags. Partitioned instances all notify: a duplicate is better than a lost
/// alert.
fn gossip_flags(topology: &Topology, host: &Host) -> Vec<String> {
    if !topology.has_alertmanager_cluster() {
        return vec!["--cluster.listen-address=".to_owned()];
    }
    let port = topology.monitor().ports.gossip;
    let mut arguments = vec![
        format!("--cluster.listen-address={}", host_port(host, port)),
        format!("--cluster.advertise-address={}", host_port(host, port)),
        // How long each instance waits for the previous one to notify. It must be shorter than
        // `group_interval`.
        "--cluster.peer-timeout=5s".to_owned(),
        // Declaring a busy peer dead causes duplicates, whereas missing a dead one costs only that wait.
        "--cluster.probe-timeout=3s".to_owned(),
        "--cluster.probe-interval=5s".to_owned(),
    ];
    let peers = topology.hosts_with(Role::Monitor);
    let peers = peers.filter(|peer| peer.name != host.name);
    arguments.extend(peers.map(|peer| format!("--cluster.peer={}", host_port(peer, port))));
    if topology.tls == Some(TlsMode::On) {
        let file = host.directories.config.join(render::GOSSIP_FILE);
        arguments.push(format!("--cluster.tls-config={}", file.display()));
    }
    arguments
}

/// A directory that must exist before a host's processes start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RequiredDirectory {
    /// The absolute path.
    pub path: PathBuf,
    pub mode: u32,
    /// The owner's user name.
    pub user: &'static str,
}

/// The directories of a host, parents first.
pub fn required_directories(topology: &Topology, host: &Host) -> Vec<RequiredDirectory> {
    let dirs = &host.directories;
    let directory = |path: PathBuf, mode, user| RequiredDirectory { path, mode, user };
    let mut required = vec![
        directory(dirs.config.clone(), 0o755, "root"),
        directory(dirs.data.clone(), 0o755, "root"),
        directory(dirs.run.clone(), 0o755, "postgres"),
        // Root opens files here, so no other user may be able to create symlinks in it.
        directory(dirs.log.clone(), 0o755, "root"),
    ];
    for kind in topology.processes(host) {
        match kind {
            ProcessKind::Etcd => required.push(directory(dirs.etcd(), 0o700, "etcd")),
            ProcessKind::GlobalEtcd => required.push(directory(dirs.global_etcd(), 0o700, "etcd")),
            ProcessKind::Postgres => {
                required.push(directory(dirs.postgres(), 0o700, "postgres"));
                required.push(directory(dirs.postgres_log(), 0o750, "postgres"));
                required.extend(
                    dirs.wal
                        .iter()
                        .map(|wal| directory(wal.clone(), 0o700, "postgres")),
                );
            }
            ProcessKind::Node => required.push(directory(dirs.node(), 0o700, topology.node_user().as_str())),
            ProcessKind::Prometheus | ProcessKind::PrometheusHistory | ProcessKind::Alertmanager => {
                required.push(directory(dirs.monitoring_data(kind), 0o700, "prometheus"));
            }
            ProcessKind::LogReader if topology.has_monitor_service(host) => {
                required.push(directory(dirs.monitoring_data(kind), 0o700, "prometheus"));
                if host.has(Role::Monitor)
                    && topology
                        .monitor()
                        .status_page
                        .is_none_or(|it| it.directory.is_none())
                {
                    required.push(directory(dirs.status_page(), 0o755, "prometheus"));
                }
            }
            ProcessKind::Maintenance if topology.has_regions() => {
                required.push(directory(dirs.data.join(DEPOSED_DIRECTORY), 0o700, "postgres"))
            }
            ProcessKind::EtcdSnapshots => {
                required.push(directory(dirs.etcd_snapshots(), 0o711, "etcd"));
                required.push(directory(dirs.etcd_snapshots().join("metrics"), 0o755, "etcd"));
            }
            ProcessKind::Dns => required.push(directory(dirs.dns(), 0o700, "gdnsd")),
            ProcessKind::Shipper => required.push(directory(dirs.shipper(), 0o700, "root")),
            _ => {}
        }
    }
    required
}
