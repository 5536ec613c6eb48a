//! Tests the probe's anomaly detection and `shanraq monitor capacity` against a real Prometheus with four weeks of
//! hourly metrics.

#[path = "../../../deployment/topology/tests/support/mod.rs"]
mod example;

use harness::wait::wait_with_backoff;
use serde_json::Value;
use std::f64::consts::TAU;
use std::fmt::Write;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{SystemTime, UNIX_EPOCH};
use topology::{Machine, render};

const HISTORY_HOURS: u64 = 30 * 24;

/// A child process that is killed on drop.
struct KillOnDrop(Child);

impl KillOnDrop {
    fn start(command: &mut Command) -> Self {
        Self(command.stdin(Stdio::null()).spawn().unwrap())
    }
}

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// The daily load curve at an hour of the history: busy by day and quiet at night.
fn daily_load(hour: u64) -> f64 {
    1.0 + 0.8 * (hour as f64 / 24.0 * TAU).sin()
}

/// Writes a series with one sample per hour of the history, ending at `now_s`.
fn write_hourly_series(text: &mut String, now_s: u64, series: &str, value: impl Fn(u64) -> f64) {
    let name = series.split('{').next().unwrap();
    let _ = writeln!(text, "# TYPE {name} gauge");
    for hour in 0..=HISTORY_HOURS {
        let _ = writeln!(
            text,
            "{series} {} {}",
            value(hour),
            now_s - (HISTORY_HOURS - hour) * 3_600
        );
    }
}

/// Generates four weeks of metrics for a cluster whose bookings fell to a third in the last three hours,
/// whose disk loses a gigabyte per day, and whose sequencer spends 0.4 ms per transfer.
fn generate_history(now_s: u64) -> String {
    let mut text = String::new();
    write_hourly_series(
        &mut text,
        now_s,
        "shanraq:hour:requests{operations=\"book\"}",
        |hour| {
            let share = if hour > HISTORY_HOURS - 3 { 0.33 } else { 1.0 };
            (100_000.0 * daily_load(hour) * share).round()
        },
    );
    write_hourly_series(&mut text, now_s, "shanraq:hour:booking_seconds", |hour| {
        0.004 * daily_load(hour)
    });
    write_hourly_series(
        &mut text,
        now_s,
        "shanraq:hour:disk_free_bytes{host=\"h1\",mountpoint=\"/\"}",
        |hour| 20e9 + (HISTORY_HOURS - hour) as f64 / 24.0 * 1e9,
    );
    write_hourly_series(&mut text, now_s, "shanraq:hour:transfers_per_second", |hour| {
        500.0 * daily_load(hour)
    });
    write_hourly_series(
        &mut text,
        now_s,
        "shanraq:hour:busy{part=\"sequencer\"}",
        |hour| 0.1 + 0.000_4 * 500.0 * daily_load(hour),
    );
    let _ = writeln!(text, "# TYPE shanraq:requests:rate1m gauge");
    for sample in 0..=240 {
        let at_s = now_s - 3_600 + sample * 15;
        let _ = writeln!(text, "shanraq:requests:rate1m{{operations=\"book\"}} 9 {at_s}");
    }
    text + "# EOF\n"
}

/// Starts a Prometheus with that history and the capacity rules.
fn start_prometheus(dir: &Path, port: u16) -> KillOnDrop {
    let topology = example::monitored();
    let machine = Machine {
        memory_bytes: 32 << 30,
        disk_bytes: 512 << 30,
    };
    let files = render(&topology, &topology.hosts[0], machine, &example::fixed_secrets());
    let recording_rules = files
        .iter()
        .find(|file| file.path.ends_with("monitor/recorded.yml"))
        .unwrap();
    let (_, capacity_rules) = recording_rules.text.split_once("  - name: capacity\n").unwrap();
    let capacity_rules = capacity_rules.replacen("interval: 2m", "interval: 1s", 1);
    std::fs::write(
        dir.join("rules.yml"),
        format!("groups:\n  - name: capacity\n{capacity_rules}"),
    )
    .unwrap();
    std::fs::write(dir.join("prometheus.yml"), "rule_files: [rules.yml]\n").unwrap();
    let now_s = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs();
    std::fs::write(dir.join("figures"), generate_history(now_s)).unwrap();
    let output = Command::new("promtool")
        .args([
            "tsdb",
            "create-blocks-from",
            "--max-block-duration=744h",
            "openmetrics",
            "figures",
            "data",
        ])
        .current_dir(dir)
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    let mut command = Command::new("prometheus");
    command.current_dir(dir).args([
        "--config.file=prometheus.yml",
        "--storage.tsdb.path=data",
        "--storage.tsdb.retention.time=60d",
        "--query.lookback-delta=1h",
        "--log.level=warn",
        &format!("--web.listen-address=127.0.0.1:{port}"),
    ]);
    KillOnDrop::start(&mut command)
}

#[test]
#[ignore = "needs root and the cluster's services"]
fn anomalies_are_detected_and_a_full_disk_is_forecast() {
    let dir = tempfile::tempdir().unwrap();
    let port = harness::ports::reserve(3);
    let _prometheus = start_prometheus(dir.path(), port);
    let address = format!("127.0.0.1:{port}");
    let capacity = wait_with_backoff("the capacity", || {
        let mut command = harness::binary::shanraq();
        let output = command
            .args(["monitor", "capacity", "--json", "--monitor", &address])
            .output()
            .unwrap();
        let capacity: Value = serde_json::from_slice(&output.stdout).ok()?;
        let is_complete = !capacity["transfers_per_second_max"].is_null();
        is_complete.then(|| (output.status.code(), capacity))
    });
    eprintln!("{}", capacity.1);
    assert_eq!(capacity.0, Some(2), "the disk is full within 30 days");
    let disk = &capacity.1["resources"][0];
    assert_eq!((&disk["resource"], &disk["host"]), (&"disk".into(), &"h1".into()));
    assert!((disk["days_left"].as_f64().unwrap() - 20.0).abs() < 0.5, "{disk}");
    // 90 % of the sequencer's time is available for transfers.
    let max_rate = capacity.1["transfers_per_second_max"].as_f64().unwrap();
    assert!((max_rate - 0.9 / 0.000_4).abs() < 50.0, "{max_rate}");
    assert_eq!(capacity.1["ends_at"], "sequencer");

    let config = dir.path().join("probe.toml");
    let text = format!(
        "name = \"h1\"\nledger = \"http://127.0.0.1:{}\"\nlisten = \"127.0.0.1:{}\"\nmonitor = \"http://{address}\"\n",
        port + 1,
        port + 2
    );
    std::fs::write(&config, text).unwrap();
    let mut probe = harness::binary::shanraq();
    let _probe = KillOnDrop::start(probe.args(["monitor", "probe", "--config"]).arg(&config));
    let metrics = wait_with_backoff("the baselines", || {
        let response = ureq::get(format!("http://127.0.0.1:{}/metrics", port + 2)).call();
        let text = response.ok()?.body_mut().read_to_string().ok()?;
        text.contains("shanraq_baseline_unusual{").then_some(text)
    });
    let baseline = |name: &str, metric: &str| -> f64 {
        let prefix = format!("shanraq_baseline_{name}{{figure=\"{metric}\"}} ");
        let line = metrics.lines().find_map(|line| line.strip_prefix(&prefix));
        line.unwrap_or_else(|| panic!("{prefix}: {metrics}"))
            .parse()
            .unwrap()
    };
    let baselines = metrics
        .lines()
        .filter(|line| line.starts_with("shanraq_baseline"));
    baselines.for_each(|line| eprintln!("{line}"));
    assert_eq!(baseline("unusual", "bookings"), 1.0);
    assert!(baseline("value", "bookings") < baseline("low", "bookings"));
    assert_eq!(baseline("unusual", "seconds for a booking"), 0.0);
    // A metric without data has no baseline.
    assert!(!metrics.contains("figure=\"reads\""), "{metrics}");
}
