//! A real etcd cluster on loopback for tests. Each member can be killed, frozen and restarted.
//!
//! This crate never ships in the product, and it leaves no process behind: the servers exit when their handle
//! is dropped or the test process dies for any reason.

mod process;

use crate::wait::wait_until;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};
use std::fs::OpenOptions;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::PathBuf;
use std::process::{Child, Command};
use std::time::Duration;
use tempfile::TempDir;

/// The timeout for a request to one member, which never responds if it is frozen.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// An etcd cluster. Dropping it kills all members.
pub struct Servers {
    members: Vec<Server>,
    root: TempDir,
}

struct Server {
    name: String,
    client_address: SocketAddr,
    peer_address: SocketAddr,
    data_directory: PathBuf,
    /// The member was added to an existing cluster.
    joins_existing: bool,
    child: Option<Child>,
}

impl Servers {
    /// Starts `count` members and waits until each serves linearizable reads.
    ///
    /// # Panics
    /// If etcd is not installed or does not start.
    #[must_use]
    pub fn start(count: usize) -> Self {
        let root = TempDir::with_prefix("shanraq-etcd-").expect("a temporary directory can be created");
        let members = (1..=count)
            .map(|number| Server::new(&root, number, false))
            .collect();
        let mut servers = Self { members, root };
        for member in 0..count {
            servers.launch(member);
        }
        for member in 0..count {
            servers.wait_healthy(member);
        }
        servers
    }

    /// `http://127.0.0.1:port` of each member.
    #[must_use]
    pub fn endpoints(&self) -> Vec<String> {
        let endpoint = |it: &Server| format!("http://{}", it.client_address);
        self.members.iter().map(endpoint).collect()
    }

    /// The member that reports itself as leader and is confirmed by a quorum.
    ///
    /// # Panics
    /// If no leader emerges in time.
    #[must_use]
    pub fn leader(&self) -> usize {
        let is_leader = |it: &Server| it.child.is_some() && it.reports_being_leader() && it.is_healthy();
        let mut leader = None;
        wait_until("an etcd leader", || {
            leader = self.members.iter().position(is_leader);
            leader.is_some()
        });
        leader.expect("the wait found a leader")
    }

    /// Kills a member with SIGKILL.
    ///
    /// # Panics
    /// If the member is not running.
    pub fn kill(&mut self, member: usize) {
        let mut child = self.members[member].child.take().expect("the member is running");
        child.kill().expect("the member is our child process");
        let _ = child.wait();
    }

    /// Restarts a killed member with its existing data, without waiting for it.
    ///
    /// # Panics
    /// If the member is running or cannot be started.
    pub fn launch(&mut self, member: usize) {
        let peer = |it: &Server| format!("{}=http://{}", it.name, it.peer_address);
        let peers: Vec<_> = self.members.iter().map(peer).collect();
        self.members[member].launch(&peers.join(","));
    }

    /// Adds a non-voting member, as etcd recommends for every new one, and waits until it knows the leader.
    /// Returns its index.
    ///
    /// # Panics
    /// If etcd rejects the new member.
    pub fn add_learner(&mut self) -> usize {
        let learner = Server::new(&self.root, self.members.len() + 1, true);
        let body = format!(
            r#"{{"peerURLs":["http://{}"],"isLearner":true}}"#,
            learner.peer_address
        );
        let response = self.members[0].request_json("POST", "/v3/cluster/member/add", &body);
        let response = response.expect("etcd responds");
        assert!(response["member"]["isLearner"] == true, "{response}");
        self.members.push(learner);
        let member = self.members.len() - 1;
        self.launch(member);
        let server = &self.members[member];
        wait_until("the learner to follow", || {
            let response = server.request_json("POST", "/v3/maintenance/status", "{}");
            response.is_some_and(|it| it["isLearner"] == true && it["leader"].is_string())
        });
        member
    }

    /// Waits until a member serves linearizable reads.
    ///
    /// # Panics
    /// If the member does not become healthy in time.
    pub fn wait_healthy(&self, member: usize) {
        let server = &self.members[member];
        wait_until(&format!("{} to be healthy", server.name), || server.is_healthy());
    }

    /// Whether a key exists.
    ///
    /// # Panics
    /// If the first member does not respond.
    #[must_use]
    pub fn has_key(&self, key: &str) -> bool {
        let body = format!(r#"{{"key":"{}","count_only":true}}"#, STANDARD.encode(key));
        let response = self.members[0].request_json("POST", "/v3/kv/range", &body);
        response.expect("etcd responds")["count"] == "1"
    }

    /// Removes a key, as an operator might.
    ///
    /// # Panics
    /// If the key does not exist.
    pub fn remove_key(&self, key: &str) {
        let body = format!(r#"{{"key":"{}"}}"#, STANDARD.encode(key));
        let response = self.members[0].request_json("POST", "/v3/kv/deleterange", &body);
        let response = response.expect("etcd responds");
        assert_eq!(response["deleted"], "1", "{key}");
    }

    /// Compacts all history before the current revision, as a long-running etcd does automatically.
    ///
    /// # Panics
    /// If the member does not respond.
    pub fn compact(&self, member: usize) {
        let member = &self.members[member];
        let status = member.request_json("POST", "/v3/maintenance/status", "{}");
        let revision = status.expect("etcd responds")["header"]["revision"].clone();
        let body = format!(r#"{{"revision":{revision},"physical":true}}"#);
        let response = member.request_json("POST", "/v3/kv/compaction", &body);
        let response = response.expect("etcd responds");
        assert!(response["header"]["revision"].is_string(), "{response}");
    }

    /// Freezes a member with SIGSTOP to simulate a stalled host. Waits until it has stopped, because its
    /// threads keep running until one handles the signal, which can take a while on a busy machine.
    ///
    /// # Panics
    /// If the member is not running.
    pub fn freeze(&self, member: usize) {
        let member = &self.members[member];
        member.signal(Signal::STOP);
        let stopped = WaitIdOptions::STOPPED | WaitIdOptions::NOWAIT;
        waitid(WaitId::Pid(member.pid()), stopped).expect("the member is our child process");
    }

    /// Resumes a frozen member.
    pub fn thaw(&self, member: usize) {
        self.members[member].signal(Signal::CONT);
    }
}

impl Server {
    fn new(root: &TempDir, number: usize, joins_existing: bool) -> Self {
        let name = format!("etcd{number}");
        Self {
            client_address: free_address(),
            peer_address: free_address(),
            data_directory: root.path().join(&name),
            joins_existing,
            child: None,
            name,
        }
    }

    fn launch(&mut self, peers: &str) {
        assert!(self.child.is_none(), "{} is already running", self.name);
        let log = OpenOptions::new().create(true).append(true).open(self.log_path());
        let client_url = format!("http://{}", self.client_address);
        let peer_url = format!("http://{}", self.peer_address);
        let mut command = Command::new("etcd");
        command
            .args(["--name", &self.name, "--data-dir"])
            .arg(&self.data_directory)
            .args([
                "--listen-client-urls",
                &client_url,
                "--advertise-client-urls",
                &client_url,
            ])
            .args([
                "--listen-peer-urls",
                &peer_url,
                "--initial-advertise-peer-urls",
                &peer_url,
            ])
            .args(["--initial-cluster", peers, "--initial-cluster-token", "test"])
            .args([
                "--initial-cluster-state",
                if self.joins_existing { "existing" } else { "new" },
            ])
            .args(["--logger", "zap"])
            // Killing the process loses no data without fsync, and a disk stall cannot expire a lease
            // mid-test.
            .arg("--unsafe-no-fsync");
        self.child = Some(process::spawn(&command, log.expect("a log can be written")));
    }

    /// Whether etcd's health check, a linearizable read, succeeds.
    fn is_healthy(&self) -> bool {
        let response = self.request_json("GET", "/health", "");
        response.is_some_and(|it| it["health"] == "true")
    }

    fn reports_being_leader(&self) -> bool {
        let response = self.request_json("POST", "/v3/maintenance/status", "{}");
        response.is_some_and(|it| it["leader"].is_string() && it["leader"] == it["header"]["member_id"])
    }

    fn request_json(&self, method: &str, path: &str, body: &str) -> Option<serde_json::Value> {
        let mut socket = TcpStream::connect_timeout(&self.client_address, REQUEST_TIMEOUT).ok()?;
        socket.set_read_timeout(Some(REQUEST_TIMEOUT)).ok()?;
        let length = body.len();
        let request = format!(
            "{method} {path} HTTP/1.1\r\nHost: etcd\r\nConnection: close\r\nContent-Length: {length}\r\n\r\n{body}"
        );
        socket.write_all(request.as_bytes()).ok()?;
        let mut response = String::new();
        socket.read_to_string(&mut response).ok()?;
        let json_start = response.find('{')?;
        let json_end = response.rfind('}')?;
        serde_json::from_str(&response[json_start..=json_end]).ok()
    }

    fn signal(&self, signal: Signal) {
        kill_process(self.pid(), signal).expect("the member is our child process");
    }

    fn pid(&self) -> Pid {
        Pid::from_child(self.child.as_ref().expect("the member is running"))
    }

    fn log_path(&self) -> PathBuf {
        self.data_directory.with_extension("log")
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        if let Some(child) = &mut self.child {
            let _ = child.kill();
            let _ = child.wait();
        }
        if std::thread::panicking() {
            let log = std::fs::read_to_string(self.log_path()).unwrap_or_default();
            let lines: Vec<_> = log.lines().collect();
            let tail = &lines[lines.len().saturating_sub(20)..];
            eprintln!("end of the log of {}:\n{}", self.name, tail.join("\n"));
        }
    }
}

/// Returns an unused loopback address, different on every call.
#[must_use]
pub fn free_address() -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], crate::ports::reserve(1)))
}
