//! Tests all rules together with `promtool`: which alerts fire, and how often, while a cluster starts, idles
//! or has one fault.

use super::{MonitorFiles, run};
use std::collections::BTreeMap;
use std::fmt::Write;
use std::ops::Range;
use topology::TlsMode;

const SAMPLE_INTERVAL_S: u32 = 5;
const HOSTS: [&str; 3] = ["h1", "h2", "h3"];
const JOBS: [&str; 6] = ["host", "node", "etcd", "patroni", "postgres", "projection"];
/// The second at which a fault begins.
const FAULT_AT_S: u32 = 60;
const END: u32 = u32::MAX;

const WRITES: &str = "shanraq_api_requests_total{operation=\"Submit\", code=\"ok\"}";
const RESPONSES: &str = "shanraq_api_request_seconds_count{operation=\"Submit\"}";
const FAST_RESPONSES: &str = "shanraq_api_request_seconds_bucket{operation=\"Submit\", le=\"0.05\"}";
const REFUSED: &str = "haproxy_backend_sessions_total{proxy=\"refused\"}";
const PROBE_SUCCESSES: &str = "shanraq_probe_requests_total{operation=\"read\", result=\"good\"}";
const WRITERS: &str = "haproxy_backend_active_servers{proxy=\"writer\"}";
const CHECKPOINTER_START: &str = "pg_checkpointer_start_time_seconds";

/// The simulated series of a cluster. Counters are stored as rates.
struct SimulatedCluster {
    seconds: u32,
    series: BTreeMap<String, Vec<Option<f64>>>,
}

fn series_name(metric: &str, host: &str, job: &str) -> String {
    format!("{metric}{{host=\"{host}\", job=\"{job}\"}}")
}

impl SimulatedCluster {
    /// A healthy, idle cluster whose processes started at the given second.
    fn healthy(minutes: u32, started: f64) -> Self {
        let mut cluster = Self {
            seconds: minutes * 60,
            series: BTreeMap::new(),
        };
        let mut constant = |series: &str, value| cluster.set(series, 0..END, value);
        for host in HOSTS {
            for job in JOBS {
                constant(&series_name("up", host, job), 1.0);
                constant(&series_name("process_start_time_seconds", host, job), started);
            }
            constant(&series_name("shanraq_epoch", host, "node"), 1.0);
            constant(&series_name("etcd_server_has_leader", host, "etcd"), 1.0);
            constant(&series_name("pg_up", host, "postgres"), 1.0);
            constant(&series_name("patroni_postgres_running", host, "patroni"), 1.0);
            constant(&series_name("patroni_postgres_timeline", host, "patroni"), 1.0);
            constant(
                &series_name("patroni_postmaster_start_time", host, "patroni"),
                started,
            );
            constant(&series_name(CHECKPOINTER_START, host, "postgres"), started);
            constant(
                &series_name("patroni_quorum_standby", host, "patroni"),
                f64::from(host != "h1"),
            );
        }
        for series in [
            "shanraq_probe_up",
            PROBE_SUCCESSES,
            WRITERS,
            WRITES,
            RESPONSES,
            FAST_RESPONSES,
        ] {
            constant(series, 1.0);
        }
        constant(REFUSED, 0.0);
        cluster
    }

    fn long_running(minutes: u32) -> Self {
        Self::healthy(minutes, -86_400.0)
    }

    fn set(&mut self, series: &str, during: Range<u32>, value: impl Into<Option<f64>>) {
        let (value, empty) = (
            value.into(),
            vec![None; (self.seconds / SAMPLE_INTERVAL_S) as usize + 1],
        );
        let samples = self.series.entry(series.to_owned()).or_insert(empty);
        for (sample, second) in samples.iter_mut().zip((0..).step_by(SAMPLE_INTERVAL_S as usize)) {
            if during.contains(&second) {
                *sample = value;
            }
        }
    }

    fn set_all(&mut self, metric: &str, job: &str, during: Range<u32>, value: f64) {
        for host in HOSTS {
            self.set(&series_name(metric, host, job), during.clone(), value);
        }
    }

    /// A service is down for a period, then returns as a new process.
    fn stop(&mut self, host: &str, job: &str, during: Range<u32>) {
        let start_time_series = series_name("process_start_time_seconds", host, job);
        self.set(&start_time_series, during.end..END, f64::from(during.end));
        let labels = series_name("", host, job);
        let service_series = self.series.keys().filter(|series| series.ends_with(&labels));
        for series in service_series.cloned().collect::<Vec<_>>() {
            self.set(&series, during.clone(), None);
        }
        self.set(&series_name("up", host, job), during, 0.0);
    }

    fn stop_postgres(&mut self, host: &str, during: Range<u32>) {
        for (metric, job) in [("patroni_postgres_running", "patroni"), ("pg_up", "postgres")] {
            self.set(&series_name(metric, host, job), during.clone(), 0.0);
        }
        let postmaster_start = series_name("patroni_postmaster_start_time", host, "patroni");
        self.set(&postmaster_start, during.end..END, f64::from(during.end));
        self.restart_postgres_children(host, during.end);
    }

    /// This is all that a crash recovery between two scrapes shows. Patroni's start time is that of its session.
    fn restart_postgres_children(&mut self, host: &str, second: u32) {
        for (metric, job) in [
            (CHECKPOINTER_START, "postgres"),
            ("process_start_time_seconds", "patroni"),
        ] {
            self.set(&series_name(metric, host, job), second..END, f64::from(second));
        }
    }

    /// The PostgreSQL exporter is scraped less often, so its loss is noticed later.
    fn stop_host(&mut self, host: &str, during: Range<u32>) {
        self.stop_postgres(host, during.start..during.end.saturating_add(20));
        for job in JOBS {
            let scrape_delay_s = if job == "postgres" { 15 } else { 0 };
            self.stop(host, job, during.start + scrape_delay_s..during.end);
        }
    }

    fn fail_over(&mut self, second: u32) {
        self.set_all("patroni_postgres_timeline", "patroni", second..END, 2.0);
        self.set_all("shanraq_epoch", "node", second..END, 2.0);
    }

    fn outage(&mut self, during: Range<u32>) {
        for series in [
            "shanraq_probe_up",
            PROBE_SUCCESSES,
            WRITERS,
            WRITES,
            RESPONSES,
            FAST_RESPONSES,
        ] {
            self.set(series, during.clone(), 0.0);
        }
        self.set_all("patroni_quorum_standby", "patroni", during.clone(), 0.0);
        self.set(REFUSED, during, 50.0);
    }

    fn set_load(&mut self, per_second: f64) {
        for series in [WRITES, RESPONSES, FAST_RESPONSES] {
            self.set(series, 0..END, per_second);
        }
    }

    /// A `promtool` test: each expected alert starts firing as often as it is listed, and no other alert
    /// fires.
    fn promtool_test(&self, name: &str, expected: &[&str]) -> String {
        let mut text = format!("  - name: {name}\n    interval: {SAMPLE_INTERVAL_S}s\n    input_series:\n");
        for (series, samples) in &self.series {
            let is_counter =
                [WRITES, RESPONSES, FAST_RESPONSES, REFUSED, PROBE_SUCCESSES].contains(&series.as_str());
            let mut total = 0.0;
            let format_sample = |sample: &Option<f64>| match sample {
                None => "stale".to_owned(),
                Some(rate) if is_counter => {
                    total += rate * f64::from(SAMPLE_INTERVAL_S);
                    total.to_string()
                }
                Some(value) => value.to_string(),
            };
            let values = samples.iter().map(format_sample).collect::<Vec<_>>().join(" ");
            let _ = writeln!(text, "      - {{ series: '{series}', values: '{values}' }}");
        }
        let mut counts = BTreeMap::from([("Heartbeat", 1)]);
        expected
            .iter()
            .for_each(|alert| *counts.entry(alert).or_default() += 1);
        let sample = |(alert, count)| format!("{{ labels: '{{alertname=\"{alert}\"}}', value: {count} }}");
        let samples: Vec<_> = counts.into_iter().map(sample).collect();
        let (firing, seconds) = ("ALERTS{alertstate=\"firing\"}", self.seconds);
        let _ = writeln!(
            text,
            "    promql_expr_test:
      - expr: 'sum by (alertname) (count_over_time(({firing} unless {firing} offset {SAMPLE_INTERVAL_S}s)[1h:{SAMPLE_INTERVAL_S}s]))'
        eval_time: {seconds}s
        exp_samples: [{}]",
            samples.join(", ")
        );
        text
    }
}

fn assert_alerts(situations: &[(&str, SimulatedCluster, &[&str])]) {
    let monitor = MonitorFiles::new(TlsMode::Off);
    let mut text =
        format!("rule_files: [recorded-fast.yml, alerts.yml]\nevaluation_interval: {SAMPLE_INTERVAL_S}s\n");
    // `promtool` evaluates every group at every step, so the hourly and daily rules are omitted, and rates
    // are recorded three times as often as in Prometheus.
    let recorded = monitor.read("recorded.yml");
    let (recorded, _) = recorded.split_once("  - name: hours\n").unwrap();
    std::fs::write(monitor.path_of("recorded-fast.yml"), recorded).unwrap();
    let mut alerts = monitor.read("alerts.yml");
    for hours in [1, 6, 24, 72] {
        let samples = |every_s| format!("({} * clamp_min", hours * 3_600 / every_s);
        assert!(alerts.contains(&samples(topology::RATE_EVERY_S)));
        alerts = alerts.replace(
            &samples(topology::RATE_EVERY_S),
            &samples(SAMPLE_INTERVAL_S).replace(" * ", "*"),
        );
    }
    std::fs::write(monitor.path_of("alerts.yml"), alerts).unwrap();
    text +=
        "group_eval_order: [startup, requests, users, budgets, ledger, programs, interruptions]\ntests:\n";
    for (name, cluster, expected) in situations {
        text += &cluster.promtool_test(name, expected);
    }
    std::fs::write(monitor.path_of("test.yml"), text).unwrap();
    let (succeeded, output) = run("promtool", &["test", "rules", &monitor.path_of("test.yml")]);
    assert!(succeeded, "{output}");
}

fn modified(mut cluster: SimulatedCluster, change: impl FnOnce(&mut SimulatedCluster)) -> SimulatedCluster {
    change(&mut cluster);
    cluster
}

#[test]
#[ignore = "needs root and the cluster's services"]
fn new_or_idle_cluster_is_quiet_unless_it_never_comes_up() {
    let just_started = |minutes| SimulatedCluster::healthy(minutes, 0.0);
    let slow_start = modified(just_started(8), |it| {
        it.outage(0..200);
        it.fail_over(190);
        it.set_all("etcd_server_has_leader", "etcd", 0..60, 0.0);
        it.stop_host("h3", 0..150);
    });
    let slow_probe = modified(just_started(10), |it| {
        it.set(FAST_RESPONSES, 0..END, 0.0);
        it.set("shanraq_probe_up", FAULT_AT_S..END, 0.0);
        it.set(PROBE_SUCCESSES, FAULT_AT_S..END, 0.2);
    });
    let never_up = modified(just_started(7), |it| it.outage(0..END));
    let early_fault = modified(just_started(3), |it| it.stop_host("h3", FAULT_AT_S..END));
    // Only Prometheus is new here.
    let restarted_monitor = modified(SimulatedCluster::long_running(1), |it| it.outage(0..END));
    let monitor_host_recovers = modified(SimulatedCluster::long_running(3), |it| {
        it.set(
            &series_name("process_start_time_seconds", "h1", "prometheus"),
            0..END,
            0.0,
        );
        it.set("shanraq_probe_up", 0..5, 0.0);
        let starts = it.series.keys().filter(|it| it.starts_with("process_start"));
        for series in starts.cloned().collect::<Vec<_>>() {
            it.set(&series, 0..5, None);
        }
        it.stop_postgres("h1", 0..55);
    });
    assert_alerts(&[
        ("the monitor's own host recovers", monitor_host_recovers, &[]),
        ("slow start", slow_start, &[]),
        ("idle with a slow probe", slow_probe, &[]),
        ("never up", never_up, &["LedgerIsDown"]),
        ("fault soon after the start", early_fault, &["HostLost"]),
        (
            "outage while the monitor restarts",
            restarted_monitor,
            &["LedgerIsDown"],
        ),
    ]);
}

#[test]
#[ignore = "needs root and the cluster's services"]
fn one_cause_fires_one_alert() {
    let long_running = SimulatedCluster::long_running;
    let lost_host = modified(long_running(6), |it| {
        it.fail_over(FAULT_AT_S + 5);
        it.stop_host("h1", FAULT_AT_S..FAULT_AT_S + 100);
    });
    let briefly_lost = modified(long_running(4), |it| {
        it.fail_over(FAULT_AT_S + 10);
        it.stop_host("h1", FAULT_AT_S..FAULT_AT_S + 25);
    });
    let rebooted = modified(long_running(4), |it| {
        it.stop_host("h3", FAULT_AT_S..FAULT_AT_S + 10)
    });
    let rebooted_primary = modified(long_running(4), |it| {
        it.fail_over(FAULT_AT_S + 5);
        it.stop_host("h1", FAULT_AT_S..FAULT_AT_S + 10);
    });
    let primary_killed = modified(long_running(4), |it| {
        it.fail_over(FAULT_AT_S + 10);
        it.stop_postgres("h1", FAULT_AT_S..FAULT_AT_S + 20);
        it.stop("h2", "node", FAULT_AT_S..FAULT_AT_S + 5);
    });
    let replica_killed = modified(long_running(4), |it| {
        it.stop_postgres("h3", FAULT_AT_S..FAULT_AT_S + 10)
    });
    let session_crashed = modified(long_running(4), |it| {
        it.set_all("shanraq_epoch", "node", FAULT_AT_S + 5..END, 2.0);
        it.restart_postgres_children("h1", FAULT_AT_S + 15);
    });
    let writer_killed = modified(long_running(6), |it| {
        it.set_load(200.0);
        it.set(REFUSED, FAULT_AT_S..FAULT_AT_S + 5, 250.0);
        it.set_all("shanraq_epoch", "node", FAULT_AT_S + 5..END, 2.0);
        it.stop("h1", "node", FAULT_AT_S..FAULT_AT_S + 5);
    });
    let restarted = modified(long_running(4), |it| {
        it.stop("h2", "etcd", FAULT_AT_S..FAULT_AT_S + 5)
    });
    let stopped = modified(long_running(5), |it| {
        it.stop("h2", "etcd", FAULT_AT_S..FAULT_AT_S + 90)
    });
    let outage = modified(long_running(9), |it| it.outage(FAULT_AT_S..FAULT_AT_S + 240));
    // Two alerts of severity `ticket` fire first. They must keep firing while the host is lost, and not be
    // sent again.
    let three_causes = modified(long_running(6), |it| {
        it.stop("h2", "etcd", 0..END);
        it.set(
            &series_name("node_filesystem_avail_bytes", "h2", "host"),
            0..END,
            10e9,
        );
        it.set(
            &series_name("node_filesystem_size_bytes", "h2", "host"),
            0..END,
            100e9,
        );
        it.stop_host("h2", 120..180);
        it.stop("h2", "etcd", 0..END);
    });
    assert_alerts(&[
        ("the primary's host is lost", lost_host, &["HostLost"]),
        ("the primary's host is lost briefly", briefly_lost, &["HostLost"]),
        ("a host reboots quickly", rebooted, &["HostInterrupted"]),
        (
            "the primary's host reboots quickly",
            rebooted_primary,
            &["PrimaryChanged"],
        ),
        ("the primary is killed", primary_killed, &["PrimaryChanged"]),
        ("a replica is killed", replica_killed, &["PostgresInterrupted"]),
        (
            "a session of the primary crashes",
            session_crashed,
            &["PostgresInterrupted"],
        ),
        (
            "the writer is killed under load",
            writer_killed,
            &["WriterChanged"],
        ),
        ("a service restarts", restarted, &["ProcessInterrupted"]),
        ("a service stays down", stopped, &["ProcessDown"]),
        ("no standby is left", outage, &["LedgerIsDown"]),
        (
            "three causes",
            three_causes,
            &["ProcessDown", "DiskFillsUp", "HostLost"],
        ),
    ]);
}

#[test]
#[ignore = "needs root and the cluster's services"]
fn suppression_never_hides_a_fault_that_nothing_else_reports() {
    let nearly_lost = modified(SimulatedCluster::long_running(4), |it| {
        it.set(&series_name("up", "h3", "log-reader"), 0..END, 1.0);
        it.stop_host("h3", FAULT_AT_S..END);
    });
    let leaderless = modified(SimulatedCluster::long_running(6), |it| {
        it.stop_host("h3", FAULT_AT_S..END);
        it.set(
            &series_name("etcd_server_has_leader", "h1", "etcd"),
            240..END,
            0.0,
        );
    });
    let missed_hourly_scrape = modified(SimulatedCluster::long_running(3), |it| {
        it.set("up{job=\"hourly\"}", FAULT_AT_S..END, 0.0)
    });
    assert_alerts(&[
        (
            "all but one service of a host stop",
            nearly_lost,
            &["ProcessDown"; JOBS.len()],
        ),
        (
            "etcd loses its leader long after a host",
            leaderless,
            &["HostLost", "EtcdWithoutLeader"],
        ),
        ("the hourly Prometheus misses a scrape", missed_hourly_scrape, &[]),
    ]);
}

#[test]
#[ignore = "needs root and the cluster's services"]
fn haproxy_rejections_burn_the_error_budget() {
    let refusing = modified(SimulatedCluster::long_running(7), |it| {
        it.set_load(200.0);
        it.set(REFUSED, FAULT_AT_S..END, 10.0);
    });
    assert_alerts(&[("one request in twenty is refused", refusing, &["RequestsFail"])]);
}
