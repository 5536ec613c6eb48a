//! End-to-end test of log shipping. It stops a real OpenSearch for a while under a loaded cluster, then
//! compares the number of stored documents with the number of lines in the services' log files.

use anyhow::{Context, Result, bail, ensure};
use serde_json::Value;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::time::{Duration, Instant};
use tooling::binary;
use tooling::cluster::Cluster;
use tooling::conda::LOG_STORE;
use tooling::process::{capture, run, target_folder};

/// The log store's port.
pub(crate) const PORT: u16 = 19_200;
/// After the load ends, all lines must arrive within this time.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(900);
const STARTUP_TIMEOUT: Duration = Duration::from_secs(300);
/// Without a pause between its runs, the load would fill the disk during the outage.
const LOAD_PAUSE: Duration = Duration::from_secs(15);

/// Options of the log shipping test.
#[derive(clap::Args)]
pub struct Options {
    /// Duration of the log store's outage.
    #[arg(long, default_value_t = 10)]
    minutes: u64,
}

/// Line counts by host and service.
type LineCounts = BTreeMap<(String, String), u64>;

/// Runs the test. Fails if the store has missing or duplicate lines.
pub fn run_test(options: &Options) -> Result<()> {
    let program = binary::candidate()?;
    let folder = target_folder().join("logs-campaign");
    if folder.exists() {
        fs::remove_dir_all(&folder)?;
    }
    let cluster = Cluster::new(&program, &folder.join("cluster"));
    let store = LogStore::install(folder.join("store"))?;
    let running_store = store.start()?;
    let address = format!("http://127.0.0.1:{PORT}");
    run(binary::isolated(&program).args(["monitor", "logs", "prepare", "--to", &address]))?;
    start_with_store(&cluster, &address)?;
    let result = run_outage(options, &cluster, &store, running_store);
    // Stop the cluster even if the test failed.
    let stop_result = cluster.down();
    let store = result?;
    stop_result?;
    compare_line_counts(&cluster, &store)
}

/// Applies load before, during and after the store's outage.
fn run_outage(
    options: &Options,
    cluster: &Cluster,
    store: &LogStore,
    running: RunningStore,
) -> Result<RunningStore> {
    cluster.run("config set log.level=debug --reason test")?;
    run_load(cluster)?;
    println!("stopping the log store for {} minutes", options.minutes);
    drop(running);
    let started = Instant::now();
    while started.elapsed() < Duration::from_secs(options.minutes * 60) {
        run_load(cluster)?;
        std::thread::sleep(LOAD_PAUSE);
    }
    println!("restarting the log store");
    let running = store.start()?;
    run_load(cluster)?;
    Ok(running)
}

/// Creates a cluster with `up`, then adds the store to its topology and restarts it.
fn start_with_store(cluster: &Cluster, store_url: &str) -> Result<()> {
    cluster.up("")?;
    cluster.down()?;
    let file = cluster.directory.join("cluster.toml");
    let text = fs::read_to_string(&file)? + &format!("\n[logs]\nto = \"{store_url}\"\n");
    fs::write(&file, text)?;
    cluster.up("").map(drop)
}

fn topology(cluster: &Cluster) -> Result<toml::Table> {
    Ok(fs::read_to_string(cluster.directory.join("cluster.toml"))?.parse()?)
}

fn hosts(cluster: &Cluster) -> Result<Vec<toml::Value>> {
    let topology = topology(cluster)?;
    let hosts = topology.get("hosts").and_then(toml::Value::as_array);
    Ok(hosts.context("the topology has no hosts")?.clone())
}

/// Sends transfers through the first host's load balancer.
fn run_load(cluster: &Cluster) -> Result<()> {
    let (topology, hosts) = (topology(cluster)?, hosts(cluster)?);
    let ports = topology.get("ports").context("the topology has no ports table")?;
    let host = hosts[0].get("address").and_then(toml::Value::as_str);
    let address = format!(
        "{}:{}",
        host.context("the host has no address")?,
        ports["balancer_api"]
    );
    let mut command = cluster.as_administrator();
    command.args([
        "tools",
        "bench",
        "--workload",
        "calls",
        "--transfers",
        "20000",
        "--json",
        "--address",
    ]);
    let output = command.arg(address).output().context("cannot run the load")?;
    // Exit code 2 means that some transfers failed, which still produces log lines.
    let stderr = String::from_utf8_lossy(&output.stderr);
    ensure!(
        matches!(output.status.code(), Some(0 | 2)),
        "the load failed: {stderr}"
    );
    Ok(())
}

/// Each shipped log file with its host and service, read from the rsyslog configuration.
fn shipped_files(cluster: &Cluster) -> Result<Vec<(String, String, PathBuf)>> {
    let mut files = Vec::new();
    for (host, config) in shipper_configs(cluster)? {
        for line in fs::read_to_string(config)?.lines() {
            let value = |name: &str| Some(line.split_once(&format!(" {name}=\""))?.1.split_once('"')?.0);
            if let (true, Some(tag), Some(file)) = (line.starts_with("input("), value("tag"), value("file")) {
                files.extend(
                    expand_path(Path::new(file))?
                        .into_iter()
                        .map(|file| (host.clone(), tag.to_owned(), file)),
                );
            }
        }
    }
    Ok(files)
}

fn shipper_configs(cluster: &Cluster) -> Result<Vec<(String, PathBuf)>> {
    let shipper_of = |host: &toml::Value| {
        let config = host.get("directories")?.get("config")?.as_str()?;
        Some((
            host.get("name")?.as_str()?.to_owned(),
            Path::new(config).join("shipper.conf"),
        ))
    };
    let found: Option<Vec<_>> = hosts(cluster)?.iter().map(shipper_of).collect();
    found.context("a host lacks a name or a configuration directory")
}

/// Counts the complete, non-empty lines in the log files.
fn count_written_lines(cluster: &Cluster) -> Result<LineCounts> {
    let mut counts = LineCounts::new();
    for (host, service, file) in shipped_files(cluster)? {
        let text = fs::read(&file)?;
        let complete_len = text
            .iter()
            .rposition(|byte| *byte == b'\n')
            .map_or(0, |last| last + 1);
        let lines = text[..complete_len]
            .split(|byte| *byte == b'\n')
            .filter(|line| !line.is_empty());
        *counts.entry((host, service)).or_default() += lines.count() as u64;
    }
    counts.retain(|_, count| *count > 0);
    Ok(counts)
}

/// Expands a shipped path: the file and its rotated predecessor, or all matches of a `*.json` pattern.
fn expand_path(file: &Path) -> Result<Vec<PathBuf>> {
    if !file.ends_with("*.json") {
        let rotated = file.with_extension("log.1");
        return Ok([rotated, file.to_owned()]
            .into_iter()
            .filter(|file| file.exists())
            .collect());
    }
    let directory = file.parent().context("the pattern has no parent directory")?;
    let entries = fs::read_dir(directory)?.collect::<Result<Vec<_>, _>>()?;
    let files = entries.into_iter().map(|entry| entry.path());
    Ok(files
        .filter(|file| file.extension().is_some_and(|it| it == "json"))
        .collect())
}

/// With the cluster stopped, restarts only rsyslog and waits until the store has every line that was written.
fn compare_line_counts(cluster: &Cluster, store: &RunningStore) -> Result<()> {
    let written = count_written_lines(cluster)?;
    let mut shippers = Vec::new();
    for (_, config) in shipper_configs(cluster)? {
        let mut command = Command::new("/usr/sbin/rsyslogd");
        command.args(["-n", "-i", "NONE", "-f"]).arg(config);
        shippers.push(KillOnDrop(command.spawn().context("cannot run rsyslogd")?));
    }
    let started = Instant::now();
    let stored = loop {
        let stored = store.count_documents()?;
        if stored == written || started.elapsed() > DRAIN_TIMEOUT {
            break stored;
        }
        std::thread::sleep(Duration::from_secs(1));
    };
    println!("{:8} {:12} {:>9} {:>9}", "host", "service", "written", "stored");
    for (name, lines) in &written {
        let stored_lines = stored.get(name).copied().unwrap_or_default();
        println!("{:8} {:12} {lines:>9} {stored_lines:>9}", name.0, name.1);
    }
    let (lines, documents): (u64, u64) = (written.values().sum(), stored.values().sum());
    println!("{lines} lines written, {documents} documents");
    ensure!(stored == written, "the store's counts differ from the log files");
    Ok(())
}

/// A child process that is terminated on drop.
struct KillOnDrop(Child);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        let _ = Command::new("kill").arg(self.0.id().to_string()).status();
        let _ = self.0.wait();
    }
}

/// An installed log store.
pub(crate) struct LogStore {
    home: PathBuf,
    java_home: PathBuf,
    folder: PathBuf,
}

/// A running log store.
struct RunningStore {
    _process: KillOnDrop,
}

impl LogStore {
    pub(crate) fn install(folder: PathBuf) -> Result<Self> {
        let Some(bin_directory) = LOG_STORE.bin_directory()? else {
            bail!("micromamba is required to install OpenSearch");
        };
        let prefix = bin_directory
            .parent()
            .context("the bin directory has no parent")?;
        let home = prefix.join("libexec/opensearch");
        fs::create_dir_all(home.join("plugins"))?;
        for name in ["config", "data", "logs", "tmp"] {
            fs::create_dir_all(folder.join(name))?;
        }
        for name in ["log4j2.properties", "jvm.options"] {
            let text = fs::read_to_string(home.join("config").join(name))?;
            // These options would make the JVM write into the installation directory.
            let is_kept = |line: &&str| {
                ["Xlog:gc", "HeapDump", "ErrorFile"]
                    .iter()
                    .all(|it| !line.contains(it))
            };
            let lines: Vec<&str> = text.lines().filter(is_kept).collect();
            fs::write(folder.join("config").join(name), lines.join("\n"))?;
        }
        let directory = folder.display();
        let mut settings = format!(
            "discovery.type: single-node\nnetwork.host: 127.0.0.1\nhttp.port: {PORT}\ntransport.port: {}\npath.data: {directory}/data\npath.logs: {directory}/logs\n",
            PORT + 1
        );
        // By default, OpenSearch creates no index once the disk is 90 % full, however much space that leaves.
        settings += "cluster.routing.allocation.disk.threshold_enabled: false\n";
        fs::write(folder.join("config/opensearch.yml"), settings)?;
        // OpenSearch refuses to run as root.
        run(Command::new("chown").args(["-R", "nobody"]).arg(&folder))?;
        Ok(Self {
            java_home: prefix.join("lib/jvm"),
            home,
            folder,
        })
    }

    /// Completes a `setpriv` command so that it runs the store.
    pub(crate) fn configure(&self, setpriv: &mut Command) {
        setpriv
            .args(["--reuid", "nobody", "--regid", "nogroup", "--clear-groups"])
            .args(["env", "--chdir"])
            .args([&self.folder, &self.home.join("bin/opensearch")])
            .env("OPENSEARCH_JAVA_HOME", &self.java_home)
            .env("OPENSEARCH_PATH_CONF", self.folder.join("config"))
            .env("OPENSEARCH_TMPDIR", self.folder.join("tmp"))
            .env("OPENSEARCH_JAVA_OPTS", "-Xms1g -Xmx1g");
    }

    fn start(&self) -> Result<RunningStore> {
        let log = File::create(self.folder.join("store.log"))?;
        let mut command = Command::new("setpriv");
        self.configure(&mut command);
        command.stdout(log.try_clone()?).stderr(log);
        let mut process = KillOnDrop(command.spawn().context("cannot start OpenSearch")?);
        let started = Instant::now();
        while get("/").is_err() {
            let exit_status = process.0.try_wait()?;
            let directory = self.folder.display();
            ensure!(
                exit_status.is_none(),
                "OpenSearch exited; see {directory}/store.log"
            );
            ensure!(
                started.elapsed() < STARTUP_TIMEOUT,
                "OpenSearch is not responding; see {directory}/store.log"
            );
            std::thread::sleep(Duration::from_millis(500));
        }
        Ok(RunningStore { _process: process })
    }
}

impl RunningStore {
    fn count_documents(&self) -> Result<LineCounts> {
        get("/shanraq-logs-*/_refresh")?;
        let terms_aggregation = |field: &str| format!(r#""terms":{{"field":"{field}","size":100}}"#);
        let query = format!(
            r#"{{"size":0,"aggs":{{"hosts":{{{},"aggs":{{"services":{{{}}}}}}}}}}}"#,
            terms_aggregation("host.name"),
            terms_aggregation("service.name")
        );
        let response = send("/shanraq-logs-*/_search", Some(&query))?;
        let mut counts = LineCounts::new();
        let buckets = |value: &Value| value["buckets"].as_array().cloned().unwrap_or_default();
        let key = |value: &Value| value["key"].as_str().unwrap_or_default().to_owned();
        for host in buckets(&response["aggregations"]["hosts"]) {
            for service in buckets(&host["services"]) {
                let count = service["doc_count"]
                    .as_u64()
                    .context("a bucket has no doc_count")?;
                counts.insert((key(&host), key(&service)), count);
            }
        }
        Ok(counts)
    }
}

fn get(path: &str) -> Result<Value> {
    send(path, None)
}

fn send(path: &str, body: Option<&str>) -> Result<Value> {
    let mut command = Command::new("curl");
    command.args(["--silent", "--fail", "--max-time", "60"]);
    if let Some(body) = body {
        command.args(["--header", "content-type: application/json", "--data", body]);
    }
    let text = capture(command.arg(format!("http://127.0.0.1:{PORT}{path}")))?;
    Ok(serde_json::from_str(&text)?)
}
