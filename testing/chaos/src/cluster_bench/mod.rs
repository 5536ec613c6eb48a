//! One run of `cargo xtask bench --cluster`: measures a new cluster of `shanraq cluster up --tls` through HAProxy.
//!
//! The result is one JSON object of sections, each with named numbers. `testing/perf` alternates and compares the runs.

mod cpu;
mod operations;
mod probe;
mod sustained;

use anyhow::{Context, Result, ensure};
use cpu::CpuMeter;
use harness::client::Client;
use harness::cluster::Cluster;
use local_cluster::LocalCluster;
use serde_json::{Value, json};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use topology::{Host, Role};

/// The length of the idle, single-transfer and catch-up measurements.
const WINDOW: Duration = Duration::from_secs(10);
const SETTLING_TIME: Duration = Duration::from_secs(5);
const SINGLES_PER_SECOND: u64 = 400;
/// The fewest rows that the projection must lack before its catch-up rate is measured.
const BACKLOG_ROWS_MIN: u64 = 700_000;
/// The rendered settings that affect only speed. Durability and failure detection stay as they are.
const POSTGRES_TUNING: &str = "'shared_buffers', 'effective_cache_size', 'maintenance_work_mem', 'wal_buffers', \
    'min_wal_size', 'max_wal_size', 'wal_compression', 'wal_writer_delay', 'checkpoint_timeout', 'jit'";

#[derive(clap::Args)]
pub struct Options {
    /// The release binary whose `shanraq tools bench` generates the load.
    #[arg(long, value_name = "BINARY")]
    load: PathBuf,
    /// Number of transfers in `batch-random`, or in the sustained load.
    #[arg(long, default_value_t = 1_000_000)]
    transfers: u64,
    /// Seed for the load.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Also time the operations of the REST API.
    #[arg(long)]
    operations: bool,
    /// Replace the rendered PostgreSQL tuning with PostgreSQL's defaults.
    #[arg(long)]
    default_postgres: bool,
    /// Instead, sustain `real-payments` with every control on and the SQL tables on a separate server.
    #[arg(long, conflicts_with_all = ["operations", "default_postgres"])]
    sustained: bool,
    /// The span of that server's partitions. Release 0.4.0 has no such setting.
    #[arg(long, requires = "sustained")]
    partition_s: Option<u32>,
    /// Further flags of the sustained load, such as `--variant overload`.
    #[arg(last = true, requires = "sustained")]
    load_arguments: Vec<String>,
}

pub fn run(options: &Options) -> Result<()> {
    if options.sustained {
        return sustained::run(options);
    }
    let mut cluster = Cluster::start(&["--tls"], |_| ());
    if options.default_postgres {
        let local = LocalCluster::open(cluster.path())?;
        restart_with_postgres_defaults(&mut cluster, &local)?;
    }
    let bench = ClusterBench::attach(options, cluster)?;
    // The first load creates the accounts.
    bench.load("rest", 64, &[])?;
    std::thread::sleep(SETTLING_TIME);
    let status = bench
        .cluster
        .wait_for_status("healthy", |status| status["healthy"] == true);

    let mut report = json!({});
    let meter = CpuMeter::start(&status);
    std::thread::sleep(WINDOW);
    report["idle_cpu_percent_of_a_core"] = json!(meter.read(100.0 / meter.started.elapsed().as_secs_f64()));
    let result = bench.measure_loads(&status, &mut report);
    bench.add_disturbances(&status, &mut report);
    if options.operations && result.is_ok() {
        let mut table = operations::Timetable::of_large_ledger(&bench.admin, &bench.load("reads", 2, &[])?);
        drop(bench);
        table.add_controls();
        table.add_recovery_and_logins()?;
        table.add_regions_and_shards()?;
        report["operations_ms"] = json!(table.finish());
    }
    // A failed run still reports the sections that it finished.
    println!("{report}");
    result
}

struct ClusterBench<'a> {
    options: &'a Options,
    cluster: Cluster,
    local: LocalCluster,
    admin: Client,
    ca_file: PathBuf,
}

/// What the active projection reports.
struct Projection {
    rows: u64,
    lag_seconds: f64,
}

impl<'a> ClusterBench<'a> {
    /// Turns authentication and the audit trail on.
    fn attach(options: &'a Options, cluster: Cluster) -> Result<Self> {
        let local = LocalCluster::open(cluster.path())?;
        let address = *local_cluster::api_addresses(&local)
            .first()
            .context("the cluster has no load balancer")?;
        let ca_file = local.operator_files().join("authorities.pem");
        let admin = cluster.administrator(&address.to_string()).with_ca_file(&ca_file);
        ensure!(
            admin.call("GET", "/v1/audit", &Value::Null)["enabled"] == true,
            "the audit trail is off"
        );
        Ok(Self {
            options,
            cluster,
            local,
            admin,
            ca_file,
        })
    }

    /// Returns whether the writer or the primary has changed since `status`.
    fn add_disturbances(&self, status: &Value, report: &mut Value) -> bool {
        let end = self.cluster.status();
        let [epoch, primary] =
            ["epoch", "primary"].map(|field| !end[field].is_null() && end[field] != status[field]);
        report["disturbances"] = json!({ "new_epoch": u8::from(epoch), "new_primary": u8::from(primary) });
        epoch || primary
    }

    fn measure_loads(&self, status: &Value, report: &mut Value) -> Result<()> {
        self.measure_singles(status, report)?;
        let booked_rows = self.measure_batches(status, report)?;
        self.measure_catch_up(status, booked_rows, report)
    }

    fn measure_singles(&self, status: &Value, report: &mut Value) -> Result<()> {
        let transfers = SINGLES_PER_SECOND * WINDOW.as_secs();
        let meter = CpuMeter::start(status);
        let load = self.load(
            "rest",
            transfers,
            &["--request-rate", &SINGLES_PER_SECOND.to_string()],
        )?;
        report["single_cpu_us_per_transfer"] = json!(meter.read(1e6 / transfers as f64));
        report["single"] = json!({
            "per_second": load["transfers_per_second"], "p50_us": load["p50_us"], "p99_us": load["p99_us"],
            "resent_requests": load["resent_requests"],
        });
        Ok(())
    }

    /// Returns the number of rows that the projection must reach.
    fn measure_batches(&self, status: &Value, report: &mut Value) -> Result<u64> {
        let transfers = self.options.transfers;
        let height = self.height()?;
        poll("the projection is current", || {
            let projected = metric(&self.projection_metrics()?, "shanraq_projection_height")?;
            (projected as u64 >= height).then_some(())
        })?;
        let booked_rows = self.wait_for_rows(1)?.rows + transfers;
        let meter = CpuMeter::start(status);
        let load = self.load("batch-random", transfers, &[])?;
        self.wait_for_followers()?;
        let elapsed_s = meter.started.elapsed().as_secs_f64();
        report["batch_cpu_us_per_transfer"] = json!(meter.read(1e6 / transfers as f64));
        report["batch"] = json!({
            "per_second_until_followers_caught_up": transfers as f64 / elapsed_s,
            "per_second_at_the_client": load["transfers_per_second"], "p50_us": load["p50_us"], "p99_us": load["p99_us"],
            "reconnects": load["reconnects"], "resent_requests": load["resent_requests"],
        });
        let projection = self.wait_for_rows(1)?;
        report["batch"]["projection_lag_rows"] = json!(booked_rows.saturating_sub(projection.rows));
        report["batch"]["projection_lag_seconds"] = json!(projection.lag_seconds);
        Ok(booked_rows)
    }

    fn measure_catch_up(&self, status: &Value, mut booked_rows: u64, report: &mut Value) -> Result<()> {
        let mut status = status.clone();
        if self.wait_for_rows(1)?.rows + BACKLOG_ROWS_MIN > booked_rows {
            let hosts = self.projection_hosts();
            for host in &hosts {
                self.control_projection(host, "stop")?;
            }
            self.load("batch-random", BACKLOG_ROWS_MIN, &[])?;
            self.wait_for_followers()?;
            booked_rows += BACKLOG_ROWS_MIN;
            self.control_projection(hosts[0], "start")?;
            status = self
                .cluster
                .wait_for_status("the projection is active", |it| it["projection"].is_string());
        }
        // The rows grow in steps, so the measurement starts and ends with a step.
        let first_rows = self
            .wait_for_rows(booked_rows.min(self.wait_for_rows(1)?.rows + 1))?
            .rows;
        ensure!(
            first_rows < booked_rows,
            "the projection caught up before its rate could be measured"
        );
        let meter = CpuMeter::start(&status);
        let mut rows = first_rows;
        while rows < booked_rows && meter.started.elapsed() < WINDOW {
            rows = self.wait_for_rows(rows + 1)?.rows;
        }
        let gained = (rows - first_rows) as f64;
        report["catch_up"] =
            json!({ "rows": gained, "rows_per_second": gained / meter.started.elapsed().as_secs_f64() });
        report["catch_up_cpu_us_per_row"] = json!(meter.read(1e6 / gained));
        Ok(())
    }

    fn load_command(&self, workload: &str, transfers: u64) -> Result<Command> {
        eprintln!("{workload}: {transfers} transfers");
        let mut command = tooling::binary::isolated(&self.options.load);
        command
            .args([
                "tools",
                "bench",
                "--json",
                "--workload",
                workload,
                "--address",
                &self.admin.address,
            ])
            .arg(format!("--transfers={transfers}"))
            .arg(format!("--seed={}", self.options.seed))
            .arg("--ca-file")
            .arg(&self.ca_file)
            .arg("--key-file")
            .arg(self.admin.key_file().context("the client has no key")?)
            .stderr(Stdio::inherit());
        Ok(command)
    }

    /// Runs a workload through HAProxy. It fails unless every transfer is booked.
    fn load(&self, workload: &str, transfers: u64, arguments: &[&str]) -> Result<Value> {
        let output = self.load_command(workload, transfers)?.args(arguments).output();
        let output = output.context("--load: cannot run the binary")?;
        ensure!(
            output.status.success(),
            "{workload} failed: {}",
            String::from_utf8_lossy(&output.stdout)
        );
        Ok(serde_json::from_slice(&output.stdout)?)
    }

    /// Asks a single process, because polling `cluster status` would add to the measured CPU time.
    fn get(&self, host: &Host, port: u16, path: &str) -> Option<String> {
        let response = rollout::http::get(&self.local.endpoint(host, port), path, WINDOW).ok()?;
        String::from_utf8(response.body).ok()
    }

    /// A field of every node's status.
    fn node_heights(&self, field: &str) -> Option<Vec<u64>> {
        let topology = self.local.topology();
        let read = |host: &Host| -> Option<u64> {
            let status: Value =
                serde_json::from_str(&self.get(host, topology.ports.node, "/status")?).ok()?;
            status[field].as_str()?.parse().ok()
        };
        topology.hosts_with(Role::Node).map(read).collect()
    }

    fn height(&self) -> Result<u64> {
        poll("every node responds", || {
            self.node_heights("height")?.into_iter().max()
        })
    }

    fn wait_for_followers(&self) -> Result<()> {
        let height = self.height()?;
        poll("the followers have caught up", || {
            self.node_heights("indexed")?
                .into_iter()
                .min()
                .filter(|indexed| *indexed >= height)
        })?;
        Ok(())
    }

    fn projection_hosts(&self) -> Vec<&Host> {
        let topology = self.local.topology();
        topology
            .hosts
            .iter()
            .filter(|host| topology.runs_projection(host))
            .collect()
    }

    fn control_projection(&self, host: &Host, action: &str) -> Result<()> {
        let output = self.cluster.run(action, &[&format!("{}/projection", host.name)]);
        ensure!(
            output.status.success(),
            "cannot {action} the projection: {output:?}"
        );
        Ok(())
    }

    fn projection_metrics(&self) -> Option<String> {
        let port = self.local.topology().ports.projection;
        self.projection_hosts()
            .into_iter()
            .filter_map(|host| self.get(host, port, "/metrics"))
            .find(|text| metric(text, "shanraq_projection_active") == Some(1.0))
    }

    fn wait_for_rows(&self, rows_min: u64) -> Result<Projection> {
        poll("the projection advances", || {
            let text = self.projection_metrics()?;
            let rows = metric(&text, "shanraq_projection_transfers")? as u64;
            let lag_seconds = metric(&text, "shanraq_projection_lag_seconds").unwrap_or(f64::NAN);
            (rows >= rows_min).then_some(Projection { rows, lag_seconds })
        })
    }
}

/// Polls at a fixed interval, which bounds both the error of a measured time and the cost of polling.
fn poll<T>(what: &str, mut attempt: impl FnMut() -> Option<T>) -> Result<T> {
    let started = Instant::now();
    loop {
        if let Some(value) = attempt() {
            return Ok(value);
        }
        ensure!(
            started.elapsed() < Duration::from_secs(120),
            "timed out waiting: {what}"
        );
        std::thread::sleep(Duration::from_millis(150));
    }
}

/// The value of a series, whose name includes its labels.
fn metric(text: &str, series: &str) -> Option<f64> {
    text.lines()
        .find_map(|line| line.strip_prefix(series)?.strip_prefix(' ')?.parse().ok())
}

fn restart_with_postgres_defaults(cluster: &mut Cluster, local: &LocalCluster) -> Result<()> {
    let settings = format!("from pg_settings where name in ({POSTGRES_TUNING})");
    for host in local.topology().hosts_with(Role::Postgres) {
        let statements = local.query(
            host,
            &format!("select format('alter system set %s = %L', name, boot_val) {settings}"),
        )?;
        for statement in statements.lines() {
            local.query(host, statement)?;
        }
    }
    cluster.stop();
    cluster.up(&[]);
    for host in local.topology().hosts_with(Role::Postgres) {
        // A default of -1 means that PostgreSQL derives the value.
        let tuned = local.query(
            host,
            &format!("select name {settings} and boot_val not in (setting, '-1')"),
        )?;
        ensure!(
            tuned.is_empty(),
            "{} did not return to the defaults of: {tuned}",
            host.name
        );
    }
    Ok(())
}
