//! A real local cluster in a temporary directory, shut down on drop.

use local_cluster::{ControlAction, ControlRequest, HostMode, LocalCluster, Status, Supervisor, Target};
use std::io::{Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};
use topology::HostName;

/// Generous, because the machine is shared and processes may stall for a minute.
const TIMEOUT: Duration = Duration::from_secs(300);

/// A running cluster.
pub struct RunningCluster {
    pub cluster: LocalCluster,
    directory: tempfile::TempDir,
    stop: Arc<AtomicBool>,
    supervisor_thread: Option<JoinHandle<()>>,
    cleanup_guard: Child,
}

/// A stub for `shanraq`, of which a cluster without nodes needs little. The fence allows every promotion, a
/// rewind runs `pg_rewind` directly, and the PgBouncer exporter and the log reader just sleep.
const SHANRAQ_STUB: &str = "#!/bin/sh
[ \"$2\" = pooler-metrics ] || [ \"$1\" = logs ] && exec sleep infinity
[ \"$1\" = rewind ] || exit 0
program=\"$3\"
shift 4
exec \"$program\" \"$@\"
";

/// The environment variable with the directory that a guard process cleans up.
const GUARDED_DIR_VAR: &str = "SHANRAQ_GUARDED_CLUSTER";

/// Starts a process that outlives this one and shuts the cluster down if this one dies first. The guard
/// detects that when the kernel closes the pipe that it reads.
fn spawn_cleanup_guard(directory: &Path) -> Child {
    Command::new(std::env::current_exe().unwrap())
        .args([
            "--ignored",
            "--exact",
            "support::running::subprocess_cleanup_guard",
        ])
        .env(GUARDED_DIR_VAR, directory)
        // On a timeout, nextest kills the test's whole process group.
        .process_group(0)
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .spawn()
        .unwrap()
}

#[test]
#[ignore = "another test starts it as a child process"]
fn subprocess_cleanup_guard() {
    let Some(directory) = std::env::var_os(GUARDED_DIR_VAR) else {
        return;
    };
    let mut input = Vec::new();
    std::io::stdin().read_to_end(&mut input).unwrap();
    if input.is_empty() {
        let _ = local_cluster::down(Path::new(&directory));
        let _ = std::fs::remove_dir_all(&directory);
    }
}

impl RunningCluster {
    /// Starts a cluster and waits until it is healthy.
    pub fn start(mode: HostMode) -> Self {
        let directory = tempfile::Builder::new()
            .prefix("shqc")
            .tempdir_in("/tmp")
            .unwrap();
        std::fs::set_permissions(directory.path(), std::fs::Permissions::from_mode(0o755)).unwrap();
        let program = directory.path().join("program");
        std::fs::write(&program, SHANRAQ_STUB).unwrap();
        let cluster = local_cluster::prepare(directory.path(), Some(mode), &program)
            .unwrap()
            .without_nodes()
            .unwrap();
        let cleanup_guard = spawn_cleanup_guard(directory.path());
        let mut running = Self {
            cluster,
            directory,
            stop: Arc::default(),
            supervisor_thread: None,
            cleanup_guard,
        };
        running.start_supervisor();
        running.wait_for("healthy after the start", |status| status.healthy);
        running
    }

    fn start_supervisor(&mut self) {
        let supervisor = Supervisor::new(self.cluster.clone()).unwrap();
        self.cluster.write_files().unwrap();
        self.cluster.set_up_network().unwrap();
        self.stop.store(false, Ordering::Release);
        let flag = self.stop.clone();
        self.supervisor_thread = Some(std::thread::spawn(move || supervisor.run(&flag).unwrap()));
    }

    /// Stops the cluster, applies a change and starts it again, like `cluster down` followed by `cluster up`.
    pub fn restart(&mut self, change: impl FnOnce(&Path)) {
        self.stop.store(true, Ordering::Release);
        self.supervisor_thread.take().unwrap().join().unwrap();
        change(self.cluster.directory());
        self.start_supervisor();
        self.wait_for("healthy after the restart", |status| status.healthy);
    }

    /// Polls the status until a condition holds, and prints how long that took.
    pub fn wait_for(&self, what: &str, condition: impl Fn(&Status) -> bool) -> Status {
        let started = Instant::now();
        loop {
            let attempt_started = Instant::now();
            let status = local_cluster::observe(&self.cluster).unwrap();
            if condition(&status) {
                eprintln!("{what}: {:.1} s", started.elapsed().as_secs_f64());
                return status;
            }
            assert!(
                started.elapsed() < TIMEOUT,
                "timed out waiting for {what}: {:#?}\n{status:?}{}",
                status.problems,
                self.log_tails()
            );
            harness::deadlines::back_off(attempt_started);
        }
    }

    /// Sends a control request to the supervisor.
    pub fn control(&self, verb: ControlAction, target: &str) {
        let target: Target = target.parse().unwrap();
        local_cluster::send(self.cluster.directory(), &ControlRequest { verb, target }).unwrap();
    }

    /// Runs a query through a host's port as `role`, in that role's database. The password is passed in a
    /// file.
    pub fn query(&self, host: &HostName, port: u16, role: &str, sql: &str) -> Result<String, String> {
        let secret = role.trim_start_matches("shanraq_");
        let secret_path = self.cluster.directory().join("secrets").join(secret);
        let password = std::fs::read_to_string(secret_path).unwrap();
        let address = self.cluster.topology().host(host).unwrap().address.to_string();
        let pgpass_path = self.directory.path().join(format!("pass-{role}"));
        std::fs::write(&pgpass_path, format!("*:*:*:*:{}", password.trim())).unwrap();
        std::fs::set_permissions(&pgpass_path, std::fs::Permissions::from_mode(0o600)).unwrap();
        let database = match role {
            "shanraq_fence" => "postgres",
            _ => "shanraq",
        };
        let psql = self.cluster.topology().programs.postgres_directory.join("psql");
        let output = Command::new(psql)
            .env("PGPASSFILE", &pgpass_path)
            .env("PGCONNECT_TIMEOUT", "30")
            .args([
                "-X",
                "-t",
                "-A",
                "-q",
                "-w",
                "-h",
                &address,
                "-p",
                &port.to_string(),
            ])
            .args(["-U", role, "-d", database, "-c", sql])
            .output()
            .unwrap();
        if output.status.success() {
            Ok(String::from_utf8(output.stdout).unwrap().trim().to_owned())
        } else {
            Err(String::from_utf8_lossy(&output.stderr).into_owned())
        }
    }

    /// Stops the cluster like `cluster down`, and asserts that no process remains.
    pub fn shut_down(mut self) {
        let started = Instant::now();
        self.stop.store(true, Ordering::Release);
        self.supervisor_thread.take().unwrap().join().unwrap();
        eprintln!("shutdown: {:.1} s", started.elapsed().as_secs_f64());
        let remaining = processes_using(self.cluster.directory());
        assert!(remaining.is_empty(), "processes still running: {remaining:?}");
    }

    fn log_tails(&self) -> String {
        let mut text = String::new();
        for host in &self.cluster.topology().hosts {
            for name in [
                "patroni.log",
                "etcd.log",
                "haproxy.log",
                "pgbouncer.log",
                "keepalived.log",
            ] {
                let path = host.directories.log.join(name);
                let log = std::fs::read_to_string(&path).unwrap_or_default();
                let lines: Vec<&str> = log.lines().collect();
                let tail = &lines[lines.len().saturating_sub(15)..];
                text += &format!("\n== {}\n{}", path.display(), tail.join("\n"));
            }
        }
        text
    }
}

impl Drop for RunningCluster {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Release);
        if let Some(thread) = self.supervisor_thread.take() {
            let _ = thread.join();
        }
        // Remove the networks and anything that a panicked supervisor left behind.
        if let Err(error) = local_cluster::down(self.cluster.directory()) {
            eprintln!("cluster down: {error}");
        }
        if let Some(mut pipe) = self.cleanup_guard.stdin.take() {
            let _ = pipe.write_all(b"ended");
        }
        let _ = self.cleanup_guard.wait();
    }
}

/// Processes whose command line or working directory is in a directory.
fn processes_using(directory: &Path) -> Vec<PathBuf> {
    let needle = directory.to_string_lossy().into_owned();
    let own_pid = std::process::id().to_string();
    std::fs::read_dir("/proc")
        .unwrap()
        .flatten()
        .map(|entry| entry.path())
        .filter(|path| {
            path.file_name()
                .is_some_and(|name| name.to_string_lossy() != own_pid)
        })
        .filter(|path| {
            let command_line = std::fs::read(path.join("cmdline")).unwrap_or_default();
            let cwd = std::fs::read_link(path.join("cwd")).unwrap_or_default();
            String::from_utf8_lossy(&command_line).contains(&needle) || cwd.starts_with(directory)
        })
        .collect()
}
