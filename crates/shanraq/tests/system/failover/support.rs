//! A real cluster without nodes in its own network namespaces, stopped on drop, and a session that inserts
//! rows.

use local_cluster::{ControlAction, ControlRequest, HostMode, LocalCluster, Status, Supervisor, Target};
use std::collections::BTreeSet;
use std::fs::{self, Permissions};
use std::io::{BufRead, BufReader, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};
use topology::{HostName, Topology};

/// The deadline for every wait. It is generous, because the machine is shared.
pub const TIMEOUT: Duration = Duration::from_secs(180);

/// Wraps the binary. Before a promotion, it freezes the processes that the test names, then runs or skips the
/// fence. This is the only reliable way to freeze a standby's Patroni after its vote and before it learns of
/// the new leader. All other commands, notably rewind, run normally and do not signal a vote.
const WRAPPER_SCRIPT: &str = r#"#!/bin/sh
d=$(dirname "$0")
[ "$1" = fence ] || exec "$d/real" "$@"
touch "$d/told/polled"
for pid in $(cat "$d/freeze" 2>/dev/null); do kill -STOP "$pid"; done
[ -e "$d/open" ] && exit 0
exec "$d/real" "$@"
"#;

/// A cluster without nodes.
pub struct TestCluster {
    pub local: LocalCluster,
    _directory: tempfile::TempDir,
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl TestCluster {
    pub fn start() -> Self {
        let directory = tempfile::Builder::new()
            .prefix("shqf")
            .tempdir_in("/tmp")
            .unwrap();
        let world_readable = || Permissions::from_mode(0o755);
        fs::set_permissions(directory.path(), world_readable()).unwrap();
        let hook = directory.path().join("hook");
        fs::write(&hook, WRAPPER_SCRIPT).unwrap();
        let local = local_cluster::prepare(directory.path(), Some(HostMode::Netns), &hook).unwrap();
        let local = local.without_nodes().unwrap();
        let signal_dir = directory.path().join("bin/told");
        fs::create_dir(&signal_dir).unwrap();
        fs::set_permissions(&signal_dir, Permissions::from_mode(0o777)).unwrap();
        let real_binary = directory.path().join("bin/real");
        fs::copy(harness::binary::path(), &real_binary).unwrap();
        fs::set_permissions(&real_binary, world_readable()).unwrap();
        let stop = Arc::new(AtomicBool::new(false));
        let supervisor = Supervisor::new(local.clone()).unwrap();
        local.write_files().unwrap();
        local.set_up_network().unwrap();
        let stop_flag = stop.clone();
        let thread = std::thread::spawn(move || supervisor.run(&stop_flag).unwrap());
        let test_cluster = Self {
            local,
            _directory: directory,
            stop,
            thread: Some(thread),
        };
        test_cluster.wait_for_status("healthy", |status| status.healthy);
        test_cluster
    }

    pub fn topology(&self) -> &Topology {
        self.local.topology()
    }

    pub fn wait_for_status(&self, what: &str, condition: impl Fn(&Status) -> bool) -> Status {
        let started = Instant::now();
        loop {
            let attempt_started = Instant::now();
            let status = local_cluster::observe(&self.local).unwrap();
            if condition(&status) {
                eprintln!("{what}: {:.1} s", started.elapsed().as_secs_f64());
                return status;
            }
            let logs = || self.logs();
            assert!(
                started.elapsed() < TIMEOUT,
                "timed out waiting for {what}: {:#?}{}",
                status.problems,
                logs()
            );
            harness::deadlines::back_off(attempt_started);
        }
    }

    pub fn logs(&self) -> String {
        let hosts = self.topology().hosts.iter();
        hosts.map(|host| self.log_tail(&host.name, 40)).collect()
    }

    /// Returns the last lines of a host's Patroni log.
    pub fn log_tail(&self, host: &HostName, lines: usize) -> String {
        let log = &self.topology().host(host).unwrap().directories.log;
        let log = fs::read_to_string(log.join("patroni.log")).unwrap_or_default();
        let all: Vec<&str> = log.lines().collect();
        let tail = all[all.len().saturating_sub(lines)..].join("\n");
        format!("\n== {host}\n{tail}")
    }

    pub fn primary(&self) -> HostName {
        let status = self.wait_for_status("a primary", |status| status.primary.is_some());
        status.primary.unwrap()
    }

    pub fn control(&self, verb: ControlAction, target: &str) {
        let target: Target = target.parse().unwrap();
        local_cluster::send(self.local.directory(), &ControlRequest { verb, target }).unwrap();
    }

    /// Runs `psql` as the superuser over a host's Unix socket.
    pub fn psql(&self, host: &HostName) -> Command {
        let topology = self.topology();
        let socket = &topology.host(host).unwrap().directories.run;
        let mut command = Command::new("setpriv");
        command
            .args(["--reuid", "postgres", "--regid", "postgres", "--clear-groups"])
            .arg(topology.programs.postgres_directory.join("psql"))
            .args([
                "-X",
                "-q",
                "-t",
                "-A",
                "-v",
                "ON_ERROR_STOP=1",
                "-U",
                "postgres",
                "-d",
                "postgres",
            ])
            .args(["-p", &topology.ports.postgres.to_string(), "-h"])
            .arg(socket)
            .current_dir("/");
        command
    }

    pub fn sql(&self, host: &HostName, sql: &str) -> String {
        let output = self.psql(host).args(["-c", sql]).output().unwrap();
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{sql}: {stderr}");
        String::from_utf8(output.stdout).unwrap().trim().to_owned()
    }

    /// Blocks or unblocks access to etcd from a host's namespace.
    pub fn set_etcd_reachable(&self, host: &HostName, is_reachable: bool) {
        let namespace = local_cluster::namespace(self.local.directory(), host);
        let port = self.topology().ports.etcd_client;
        let rules = match is_reachable {
            true => "delete table inet fence".to_owned(),
            false => format!(
                "add table inet fence
add chain inet fence out {{ type filter hook output priority 0; policy accept; }}
add rule inet fence out tcp dport {port} drop"
            ),
        };
        let nft = Command::new("ip")
            .args(["netns", "exec", &namespace, "nft", &rules])
            .status();
        assert!(nft.unwrap().success());
    }

    pub fn with_etcd<T>(&self, operation: impl AsyncFnOnce(etcd::Client) -> T) -> T {
        let port = self.topology().ports.etcd_client;
        let members = self.topology().hosts.iter();
        let endpoints: Vec<_> = members
            .map(|host| format!("http://{}:{port}", host.address))
            .collect();
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .unwrap();
        runtime.block_on(async {
            let client = etcd::Client::new(&endpoints, Duration::from_secs(5)).unwrap();
            operation(client).await
        })
    }

    /// Waits until both standbys are in the primary's quorum, so that either may acknowledge.
    pub fn wait_for_quorum(&self) {
        let standby_count = self.topology().hosts.len() - 1;
        self.wait_for_status("a quorum of both standbys", |_| {
            let sync = self.with_etcd(async |etcd| {
                let range = etcd::key_range("/service/shanraq/sync");
                etcd.range("read /sync", &range).await.unwrap().kvs
            });
            sync.first().is_some_and(|row| {
                let sync: serde_json::Value = serde_json::from_slice(&row.value).unwrap();
                let standbys = sync["sync_standby"].as_str().unwrap_or_default();
                sync["quorum"] == 1 && standbys.split(',').count() == standby_count
            })
        });
    }

    pub fn wrapper_file(&self, name: &str) -> PathBuf {
        self.local.directory().join("bin").join(name)
    }
}

impl Drop for TestCluster {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Release);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
        if let Err(error) = local_cluster::down(self.local.directory()) {
            eprintln!("cluster down: {error}");
        }
    }
}

/// A session that inserts consecutive numbers as fast as they are acknowledged.
pub struct InsertClient {
    child: Child,
    acknowledged: Arc<Mutex<BTreeSet<i64>>>,
    is_running: Arc<AtomicBool>,
    thread: JoinHandle<()>,
}

impl InsertClient {
    pub fn start(cluster: &TestCluster, host: &HostName, first_row: i64) -> Self {
        let mut child = cluster
            .psql(host)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut input = child.stdin.take().unwrap();
        let output = BufReader::new(child.stdout.take().unwrap());
        let acknowledged = Arc::new(Mutex::new(BTreeSet::new()));
        let thread_acknowledged = acknowledged.clone();
        let is_running = Arc::new(AtomicBool::new(true));
        let should_run = is_running.clone();
        let thread = std::thread::spawn(move || {
            let mut lines = output.lines();
            for n in first_row.. {
                while !should_run.load(Ordering::Acquire) {
                    std::thread::sleep(Duration::from_millis(1));
                }
                let insert = format!("insert into rows values ({n}) returning n;\n");
                if input.write_all(insert.as_bytes()).is_err() {
                    return;
                }
                match lines.next() {
                    Some(Ok(line)) => thread_acknowledged.lock().unwrap().insert(line.parse().unwrap()),
                    _ => return,
                };
            }
        });
        Self {
            child,
            acknowledged,
            is_running,
            thread,
        }
    }

    pub fn pause(&self) {
        self.is_running.store(false, Ordering::Release);
    }

    pub fn resume(&self) {
        self.is_running.store(true, Ordering::Release);
    }

    pub fn acknowledged_count(&self) -> usize {
        self.acknowledged.lock().unwrap().len()
    }

    /// Waits for `count` acknowledged rows. On timeout, reports which standbys the primary's commits wait
    /// for.
    pub fn wait_for(&self, count: usize, cluster: &TestCluster, primary: &HostName) {
        let started = Instant::now();
        let replication_state = || {
            let names = cluster.sql(primary, "show synchronous_standby_names");
            let sql = "select application_name, state, sync_state, flush_lsn from pg_stat_replication";
            format!("{names}\n{}{}", cluster.sql(primary, sql), cluster.logs())
        };
        while self.acknowledged_count() < count {
            assert!(
                started.elapsed() < TIMEOUT,
                "{} of {count} rows acknowledged by {primary}: {}",
                self.acknowledged_count(),
                replication_state()
            );
            std::thread::sleep(Duration::from_millis(5));
        }
    }

    pub fn stop(mut self) -> BTreeSet<i64> {
        self.resume();
        self.child.kill().unwrap();
        self.child.wait().unwrap();
        self.thread.join().unwrap();
        self.acknowledged.lock().unwrap().clone()
    }
}
