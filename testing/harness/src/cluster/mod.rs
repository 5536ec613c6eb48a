//! A whole cluster on this machine, as `shanraq cluster up` runs it. It needs root.

pub mod loopback;

use crate::binary::shanraq;
use crate::deadlines::{OutputWithTimeout as _, read_lines, wait_for_exit};
use crate::wait::wait_with_backoff;
use serde_json::Value;
use std::fs::{self, File, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, ExitStatus, Output, Stdio};
use tempfile::TempDir;

pub use tooling::cluster::use_test_key;

const PROGRESS_LOG: &str = "progress.log";

/// A cluster that stops when it is dropped, and also if this process dies, because it runs only while its standard
/// input is open. If the test has failed by then, it prints its problems and the end of every log.
pub struct Cluster {
    hosts_dir: TempDir,
    topology_dir: PathBuf,
    supervisor: Option<Child>,
    address_lines: Vec<String>,
    /// The binary that runs every command but `cluster up`.
    operator_binary: PathBuf,
}

/// A temporary directory that the cluster's system users can enter. Its path is short enough for Unix sockets.
pub fn public_directory() -> TempDir {
    let in_memory = Some(std::env::temp_dir()).filter(|it| it == Path::new("/dev/shm"));
    let directory = tempfile::Builder::new()
        .prefix("shq")
        .tempdir_in(in_memory.unwrap_or("/tmp".into()))
        .expect("the directory is created");
    fs::set_permissions(&directory, Permissions::from_mode(0o755)).expect("the directory is ours");
    directory
}

impl Cluster {
    /// Starts a cluster with these options of `cluster up`, and waits until it is healthy. `prepare` may first write
    /// a topology into the cluster's directory.
    pub fn start(options: &[&str], prepare: impl FnOnce(&Path)) -> Self {
        let hosts_dir = public_directory();
        prepare(hosts_dir.path());
        let mut cluster = Self {
            topology_dir: hosts_dir.path().to_owned(),
            hosts_dir,
            supervisor: None,
            address_lines: Vec::new(),
            operator_binary: crate::binary::path().into(),
        };
        cluster.up(options);
        cluster
    }

    /// Runs `cluster up` in the foreground, and waits until it reports a healthy cluster.
    pub fn up(&mut self, options: &[&str]) {
        assert!(self.supervisor.is_none(), "the cluster is already running");
        let progress = File::create(self.hosts_dir().join(PROGRESS_LOG)).expect("the log is created");
        let mut up = shanraq();
        up.args(["cluster", "up", "--while-stdin", "--dir"])
            .arg(self.path())
            .args(options);
        up.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(progress);
        let supervisor = self.supervisor.insert(up.spawn().expect("the program starts"));
        let mut lines = read_lines(supervisor.stdout.take().expect("stdout is piped"));
        let first_line = lines.next().unwrap_or_default();
        assert!(
            first_line.starts_with("healthy after "),
            "the cluster did not start: {first_line}"
        );
        self.address_lines = lines.take_while(|line| !line.is_empty()).collect();
    }

    /// Closes the standard input of `cluster up`, as if this process had died, and waits for its exit.
    pub fn close_supervisor(&mut self) -> Option<ExitStatus> {
        let mut supervisor = self.supervisor.take()?;
        drop(supervisor.stdin.take());
        Some(wait_for_exit(&mut supervisor))
    }

    /// Stops every process, and keeps the data.
    pub fn stop(&mut self) {
        self.close_supervisor();
        self.run("down", &[]);
    }

    /// Stops the cluster, then starts the topology in another directory on the same hosts and data.
    pub fn restart_from(&mut self, topology_dir: &Path) {
        self.stop();
        topology_dir.clone_into(&mut self.topology_dir);
        self.up(&[]);
    }

    /// The directory that holds the topology and the secrets.
    pub fn path(&self) -> &Path {
        &self.topology_dir
    }

    /// The first administrator's key.
    pub fn administrator_key(&self) -> String {
        let key = fs::read_to_string(self.path().join("secrets/administrator"));
        key.expect("the cluster has an administrator").trim().to_owned()
    }

    /// The first administrator, as a client of one of the cluster's addresses.
    pub fn administrator(&self, address: &str) -> crate::client::Client {
        crate::client::Client::new(address).with_key(&self.administrator_key())
    }

    /// The directory that holds the hosts.
    pub fn hosts_dir(&self) -> &Path {
        self.hosts_dir.path()
    }

    /// The lines in which `cluster up` listed its addresses.
    pub fn address_lines(&self) -> &[String] {
        &self.address_lines
    }

    /// What `cluster up` has written to standard error.
    pub fn progress_log(&self) -> String {
        fs::read_to_string(self.hosts_dir().join(PROGRESS_LOG)).unwrap_or_default()
    }

    /// Runs later commands with another binary than the one that started the cluster, as during an upgrade.
    pub fn operate_with(&mut self, binary: &Path) {
        binary.clone_into(&mut self.operator_binary);
    }

    /// Runs `shanraq cluster ACTION` on this cluster.
    pub fn run(&self, action: &str, arguments: &[&str]) -> Output {
        crate::binary::isolated(&self.operator_binary)
            .args(["cluster", action, "--dir"])
            .arg(self.path())
            .args(arguments)
            .output_with_timeout()
    }

    pub fn status(&self) -> Value {
        serde_json::from_slice(&self.run("status", &["--json"]).stdout).expect("the status is JSON")
    }

    /// Returns the first status for which the condition holds.
    #[track_caller]
    pub fn wait_for_status(&self, what: &str, mut condition: impl FnMut(&Value) -> bool) -> Value {
        wait_with_backoff(what, || Some(self.status()).filter(&mut condition))
    }

    /// Waits until some host has a role, such as `writer` or `primary`, and returns its name.
    pub fn host_with_role(&self, role: &str) -> String {
        wait_with_backoff(&format!("{role} known"), || {
            self.status()[role].as_str().map(str::to_owned)
        })
    }

    /// Kills a process on the host that has a role, and waits until the cluster is healthy again.
    pub fn kill_on_role(&self, role: &str, process: &str) {
        self.kill_on_host(&self.host_with_role(role), process);
    }

    /// Kills a process on a host, and waits until the cluster is healthy again.
    pub fn kill_on_host(&self, host: &str, process: &str) {
        let process_id = |status: &Value| {
            let host = status["hosts"].as_array()?.iter().find(|it| it["name"] == host)?;
            host["processes"]
                .as_array()?
                .iter()
                .find(|it| it["process"] == process)?["process_id"]
                .as_i64()
        };
        let old_process_id = process_id(&self.status());
        let killed = self.run("kill", &[&format!("{host}/{process}")]);
        assert!(killed.status.success(), "{killed:?}");
        self.wait_for_status(&format!("healthy after {host}/{process} was killed"), |status| {
            status["healthy"] == true && process_id(status) != old_process_id
        });
    }

    fn print_diagnostics(&self) {
        eprintln!(
            "{}{}",
            self.progress_log(),
            crate::binary::stdout(&self.run("status", &[]))
        );
        let entries = |folder: PathBuf| {
            fs::read_dir(folder)
                .into_iter()
                .flatten()
                .flatten()
                .map(|entry| entry.path())
        };
        for path in entries(self.hosts_dir().to_owned()).flat_map(|host| entries(host.join("log"))) {
            let log = fs::read_to_string(&path).unwrap_or_default();
            let lines: Vec<&str> = log.lines().collect();
            eprintln!(
                "== {}\n{}",
                path.display(),
                lines[lines.len().saturating_sub(15)..].join("\n")
            );
        }
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.print_diagnostics();
        }
        self.stop();
    }
}
