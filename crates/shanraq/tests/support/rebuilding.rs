//! Rebuilds a cluster that lost every host with the runbook's commands, from only the object store and the
//! recovery key.

use super::encrypted::{Cluster, TIMEOUT};
use super::outcome::FinalOutput;
use harness::deadlines::OutputWithTimeout as _;
use serde_json::{Value, json};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant, SystemTime};

/// The archive, which outlives the cluster.
pub struct Archive(tempfile::TempDir);

impl Archive {
    pub fn new() -> Self {
        let dir = tempfile::Builder::new()
            .prefix("shqs")
            .tempdir_in("/tmp")
            .unwrap();
        fs::set_permissions(dir.path(), fs::Permissions::from_mode(0o777)).unwrap();
        Self(dir)
    }

    fn url(&self) -> String {
        format!("file://{}", self.0.path().display())
    }

    /// Adds this archive to the topology in a cluster's directory.
    pub fn configure_in(&self, cluster_dir: &Path) {
        let file = cluster_dir.join("cluster.toml");
        let text = fs::read_to_string(&file).unwrap();
        fs::write(file, format!("{text}[archive]\nurl = \"{}\"\n", self.url())).unwrap();
    }

    /// Returns the number of timelines and the time of the last one's last block.
    fn timeline_count_and_end(&self, cluster: &Cluster) -> Option<(usize, jiff::Timestamp)> {
        let output = cluster.shanraq(&["backup", "list", "--json", "--from", &self.url()]);
        let timelines: Vec<Value> = serde_json::from_slice(&output.stdout).ok()?;
        Some((
            timelines.len(),
            timelines.last()?["last_block"].as_str()?.parse().ok()?,
        ))
    }

    fn wait_for(&self, cluster: &Cluster, min_timelines: usize, timestamp: jiff::Timestamp) {
        let started = Instant::now();
        while self
            .timeline_count_and_end(cluster)
            .is_none_or(|(count, end)| count < min_timelines || end < timestamp)
        {
            assert!(
                started.elapsed() < TIMEOUT,
                "the archive has {:?}",
                self.timeline_count_and_end(cluster)
            );
            std::thread::sleep(Duration::from_millis(100));
        }
    }
}

/// The state that must be identical before and after the rebuild.
#[derive(Debug, PartialEq)]
struct ClusterState {
    accounts: Value,
    transfers: Value,
    settings: Value,
    writer_password: String,
    certificate: String,
}

impl ClusterState {
    fn capture(cluster: &Cluster, transfers: &[&str]) -> Self {
        let address = cluster.client_url();
        let query = |args: &[&str]| -> Value {
            let mut command = cluster.command(args);
            command.args(["--json", "--address", &address]);
            serde_json::from_str(&cluster.retry_until_done(&mut command)).unwrap()
        };
        let config_output = cluster.shanraq(&[
            "cluster",
            "config",
            "show",
            "--json",
            "--dir",
            cluster.topology_path(),
        ]);
        let config: Value = serde_json::from_slice(&config_output.stdout).unwrap();
        let mut accounts = query(&["account", "list"]);
        // The probe keeps writing, so its accounts are excluded.
        let is_client_account = |account: &Value| account["ledger"] != u32::MAX;
        accounts.as_array_mut().unwrap().retain(is_client_account);
        Self {
            accounts,
            transfers: query(&[&["transfer", "get"], transfers].concat()),
            settings: config["document"]["settings"].clone(),
            writer_password: fs::read_to_string(format!("{}/secrets/writer", cluster.topology_path()))
                .unwrap(),
            certificate: cluster.certificate_serial_at(&cluster.address_of(1, "node")),
        }
    }
}

/// Returns etcd's cluster id. Its gateway rejects certificates with a common name, and Patroni's has none.
fn etcd_id(cluster: &Cluster) -> Value {
    let cert_dir = format!("{}/secrets/pki/issued/patroni/h1", cluster.topology_path());
    let output = Command::new("curl")
        .args([
            "-sS",
            "--fail",
            "--cacert",
            &cluster.operator_cert_path("authorities.pem"),
        ])
        .args(["--cert", &format!("{cert_dir}/certificate.pem")])
        .args(["--key", &format!("{cert_dir}/key.pem"), "--json", "{}"])
        .arg(format!(
            "https://{}/v3/cluster/member/list",
            cluster.address_of(1, "etcd_client")
        ))
        .output_with_timeout();
    let response: Value =
        serde_json::from_slice(&output.stdout).unwrap_or_else(|e| panic!("{e}: {output:?}"));
    response["header"]["cluster_id"].clone()
}

/// Waits until the next whole second has passed, and returns it.
fn wait_for_next_second() -> jiff::Timestamp {
    let now = jiff::Timestamp::now().as_second();
    let second = jiff::Timestamp::from_second(now + 1).unwrap();
    while jiff::Timestamp::now() <= second {
        std::thread::sleep(Duration::from_millis(20));
    }
    second
}

/// Runs the runbook's commands.
struct Runbook<'a> {
    archive: &'a Archive,
    restore_time: jiff::Timestamp,
    /// The working directory of the commands.
    dir: PathBuf,
}

impl Runbook<'_> {
    /// Runs each line verbatim, except for the archive URL and the restore time. There is no systemd here, so
    /// the local cluster's supervisor starts the services instead.
    fn rebuild(&self, cluster: &mut Cluster) {
        let lines = runbook_lines();
        let lines = lines
            .iter()
            .skip_while(|line| !line.starts_with("shanraq backup unpack"));
        let unpacked_dir = self.dir.join("kept/files");
        for line in lines {
            eprintln!("{line}");
            if line.starts_with("shanraq cluster install") {
                // Start everything up to PostgreSQL, without nodes.
                let without_nodes = |text: &str| text.replace("\nprojection = true\n", "\nnodes = false\n");
                let dir = make_topology_dir(cluster, &unpacked_dir, "first", without_nodes);
                cluster.running.restart_from(&dir);
            } else if line.starts_with("systemctl enable") {
                let dir = make_topology_dir(cluster, &unpacked_dir, "whole", str::to_owned);
                cluster.running.restart_from(&dir);
            } else {
                self.run(cluster, line);
            }
        }
    }

    fn run(&self, cluster: &Cluster, line: &str) -> String {
        let line = line
            .replace("s3://bank-ledger/main", &self.archive.url())
            .replace(" --credentials-file /etc/shanraq/archive.credentials", "")
            .replace("2026-01-31T14:03:07Z", &self.restore_time.to_string());
        let path = format!(
            "{}/bin:{}",
            cluster.hosts_dir().display(),
            std::env::var("PATH").unwrap()
        );
        let mut shell = Command::new("sh");
        let output = shell
            .args(["-c", &line])
            .current_dir(&self.dir)
            .env("PATH", path)
            .output_with_timeout();
        assert!(output.status.success(), "{line}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }
}

fn runbook_lines() -> Vec<String> {
    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/runbooks/rebuild.md");
    let page = fs::read_to_string(page).unwrap();
    let blocks = page.split("```sh\n").skip(1);
    let lines = blocks.flat_map(|block| block.split("```").next().unwrap().lines());
    let lines: Vec<String> = lines.map(str::to_owned).collect();
    assert!(lines.len() <= 10, "{lines:?}");
    lines
}

/// Creates a topology directory for the local supervisor from the unpacked files, in a place that the
/// servers' users can access.
fn make_topology_dir(
    cluster: &Cluster,
    unpacked_dir: &Path,
    name: &str,
    edit_topology: impl Fn(&str) -> String,
) -> PathBuf {
    let dir = cluster.hosts_dir().join(name);
    fs::create_dir(&dir).unwrap();
    let text = fs::read_to_string(unpacked_dir.join("cluster.toml")).unwrap();
    fs::write(dir.join("cluster.toml"), edit_topology(&text)).unwrap();
    std::os::unix::fs::symlink(unpacked_dir.join("secrets"), dir.join("secrets")).unwrap();
    dir
}

/// Destroys all hosts of a cluster that holds the given transfers, and rebuilds it to the point just before
/// one more transfer was booked.
pub fn rebuild(cluster: &mut Cluster, archive: &Archive, booked_ids: &[&str], book: impl Fn(&Cluster, u32)) {
    let set_config_args = [
        "cluster",
        "config",
        "set",
        "node.overload_retry_ms=30",
        "--reason",
        "a test",
        "--dir",
    ];
    cluster.retry_until_done(cluster.command(&set_config_args).arg(cluster.topology_path()));
    let (original_state, old_etcd_id) = (ClusterState::capture(cluster, booked_ids), etcd_id(cluster));
    assert_eq!(
        original_state.settings,
        json!({ "node": { "overload_retry_ms": 30 } })
    );
    let restore_time = wait_for_next_second();
    book(cluster, 1_000);
    let runbook = Runbook {
        archive,
        restore_time,
        dir: cluster.hosts_dir().to_owned(),
    };
    let key_shares = runbook.run(cluster, &runbook_lines()[0]);
    archive.wait_for(cluster, 1, restore_time);

    cluster.wipe_all_hosts();
    // Any three of the five key shares are enough.
    let three_shares: Vec<&str> = key_shares.lines().skip(1).take(3).collect();
    fs::write(runbook.dir.join("lines"), three_shares.join("\n")).unwrap();
    runbook.rebuild(cluster);

    assert_eq!(ClusterState::capture(cluster, booked_ids), original_state);
    assert_ne!(
        etcd_id(cluster),
        old_etcd_id,
        "the rebuilt etcd must not accept members of the old cluster"
    );
    let discarded = FinalOutput::run(&mut cluster.command(&[
        "transfer",
        "get",
        "1000",
        "--address",
        &cluster.client_url(),
    ]))
    .output;
    assert_eq!(discarded.status.code(), Some(2), "{discarded:?}");
    let rebooked_at = jiff::Timestamp::try_from(SystemTime::now()).unwrap();
    book(cluster, 1_000);
    archive.wait_for(cluster, 2, rebooked_at);
}
