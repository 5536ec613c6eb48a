//! Runs a full cluster with the real binary, and sends load through both HAProxy instances while one process
//! of each kind is killed in turn. Afterwards every acknowledged transfer must exist exactly once, and no
//! process may be left running.

mod doctor;
mod forced_failover;
mod incidents;
mod projection_server;
mod supervision;
mod unattended;
mod webhooks;
use crate::support::webhook;

use harness::client::Client;
use harness::deadlines::OutputWithTimeout as _;
use harness::load::{Accounts, Load};
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};
use topology::HostName;
use webhook::{Webhook, wait_for_data, wait_for_page, wait_for_targets};

/// Generous, because the machine is shared and processes may stall for a minute.
const TIMEOUT: Duration = Duration::from_secs(600);
const CLIENTS: usize = 4;
/// A failover normally fires the first of these. If a busy machine stalls writes for half a minute, a paging
/// alert replaces it.
const FAILOVER_ALERTS: [&str; 4] = [
    "PrimaryChanged",
    "LedgerIsDown",
    "NobodyWrites",
    "WritesWaitForStandbys",
];

/// The default cluster of `cluster up`, with the addresses of its load balancers.
struct Cluster {
    running: harness::cluster::Cluster,
    balancers: Vec<String>,
}

impl std::ops::Deref for Cluster {
    type Target = harness::cluster::Cluster;

    fn deref(&self) -> &Self::Target {
        &self.running
    }
}

impl Cluster {
    fn start() -> Self {
        Self::start_with(|_| {})
    }

    /// `prepare` may write the cluster's topology first.
    fn start_with(prepare: impl FnOnce(&Path)) -> Self {
        // No cluster starts in a second, so its health is always reported late.
        let running = harness::cluster::Cluster::start(&["--within-seconds", "1"], prepare);
        let address_lines = running.address_lines();
        let apis = address_lines.iter().filter(|line| line.contains(" API "));
        let balancers: Vec<String> = apis
            .map(|line| line.rsplit(' ').next().unwrap().to_owned())
            .collect();
        assert_eq!(balancers.len(), 2, "{address_lines:?}");
        let progress = running.progress_log();
        for part in ["starting the cluster", "CLU-0009", " · PostgreSQL "] {
            assert!(progress.contains(part), "{part}: {progress}");
        }
        supervision::assert_every_address_responds(address_lines);
        Self { running, balancers }
    }

    /// A client of each load balancer.
    fn routes(&self) -> Vec<Client> {
        self.balancers
            .iter()
            .map(|address| self.administrator(address))
            .collect()
    }

    fn start_load(&self, client_count: usize) -> Load {
        Load::start(&self.routes(), client_count, Accounts::default())
    }

    /// Runs every runbook line by line, and waits after each page until the cluster is healthy again.
    fn run_all_runbooks(&self) {
        let pages = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/runbooks");
        let mut pages: Vec<PathBuf> = std::fs::read_dir(pages)
            .unwrap()
            .map(|page| page.unwrap().path())
            .collect();
        // That runbook starts from the loss of all hosts, which `encrypted_cluster.rs` covers.
        pages.retain(|page| !page.ends_with("rebuild.md"));
        // `cargo xtask regions` runs that one.
        pages.retain(|page| !page.ends_with("regions.md"));
        // That one needs shards; `command_line/shards/outages.rs` runs its commands.
        pages.retain(|page| !page.ends_with("shards.md"));
        pages.sort_unstable();
        let mut commands_run = 0;
        for page in pages {
            let text = std::fs::read_to_string(&page).unwrap();
            let blocks = text.split("```sh\n").skip(1);
            let lines = blocks.flat_map(|block| block.split("```").next().unwrap().lines());
            commands_run += lines.filter(|line| self.run_line(line)).count();
            let name = page.file_name().unwrap().to_string_lossy().into_owned();
            self.wait_for_status(&format!("healthy after {name}"), |status| {
                status["healthy"] == true
            });
        }
        assert!(commands_run > 60, "too few commands were run: {commands_run}");
    }

    /// Runs a runbook line, substituting the local cluster's addresses and paths. Returns false for lines
    /// that cannot run here: there is no systemd, and network partitions are tested in
    /// `crates/deployment/local-cluster/tests/netns.rs`.
    fn run_line(&self, line: &str) -> bool {
        let network_fault_commands = ["cluster cut ", "cluster impair ", "cluster heal "];
        let is_runnable = ["shanraq ", "curl ", "runuser "]
            .iter()
            .any(|program| line.starts_with(program));
        if !is_runnable
            || network_fault_commands
                .iter()
                .any(|command| line.contains(command))
        {
            return false;
        }
        let (status, directory) = (self.status(), self.path().display().to_string());
        // SQL queries go to the primary.
        let host = match line.starts_with("runuser ") {
            true => self.host_with_role("primary"),
            false => "h1".to_owned(),
        };
        let mut line = line
            .replace("--dir DIR", &format!("--dir {directory}"))
            .replace("/run/shanraq", &format!("{directory}/{host}/run"))
            .replace("/etc/shanraq", &format!("{directory}/{host}/etc"))
            .replace(" secrets/", &format!(" {directory}/secrets/"));
        for host in status["hosts"].as_array().unwrap() {
            let (name, address) = (host["name"].as_str().unwrap(), host["address"].as_str().unwrap());
            for prefix in ["//", "@"] {
                line = line.replace(&format!("{prefix}{name}:"), &format!("{prefix}{address}:"));
            }
        }
        if let Some(words) = line.strip_prefix("shanraq ") {
            line = format!("{} {words}", harness::binary::path());
        }
        let output = harness::binary::isolated("sh")
            .args(["-c", &line])
            .env("SHANRAQ_KEY_FILE", self.path().join("secrets/administrator"))
            .output_with_timeout();
        // Exit code 2 means that the command ran and found a problem, which is expected in a runbook.
        let code = output.status.code();
        let is_expected_exit = code == Some(0) || code == Some(2) && line.contains(" cluster ");
        assert!(is_expected_exit, "{line}: {output:?}");
        true
    }

    /// Waits until the newest failover report is complete and some report at a greater height than the given one
    /// has one of these reasons. On a slow machine the writer may have changed again. Returns the newest
    /// height.
    fn wait_for_report(&self, after_height: u64, reasons: &[&str]) -> u64 {
        let started = Instant::now();
        loop {
            let output = self.run("report", &["--json", "--last", "20"]);
            let reports: Vec<Value> = serde_json::from_slice(&output.stdout).unwrap_or_default();
            let later_reports = reports
                .iter()
                .filter(|it| it["after"]["height"].as_u64() > Some(after_height));
            let matching = later_reports
                .clone()
                .find(|it| reasons.iter().any(|reason| it["reason"] == *reason));
            assert!(
                later_reports.clone().all(|it| it["outcome"] != "failed"),
                "{reports:?}"
            );
            if let (Some(newest), Some(matching)) = (reports.first(), matching)
                && newest["outcome"] == "completed"
            {
                eprintln!(
                    "reported: {}, a gap of {} ms",
                    matching["reason"], matching["gap_ms"]
                );
                return newest["after"]["height"]
                    .as_u64()
                    .expect("the height is a number");
            }
            assert!(
                started.elapsed() < TIMEOUT,
                "no report of {reasons:?}: {reports:?}"
            );
            std::thread::sleep(Duration::from_millis(200));
        }
    }

    /// Upgrades all hosts in turn, then checks that an upgrade to a broken binary is rolled back.
    fn assert_upgrade_and_rollback(&self) {
        let programs = tempfile::tempdir().unwrap();
        let mut new_binary = std::fs::read(harness::binary::path()).unwrap();
        new_binary.extend(b"another build");
        let broken_binary =
            b"#!/bin/sh\n[ \"$1\" = --version ] && exec echo shanraq 0.0.0\n[ \"$3\" = migrate ] && echo already\n";
        let upgrade = |name: &str, program: &[u8], timeout_s: &str| {
            let path = programs.path().join(name);
            std::fs::write(&path, program).unwrap();
            std::fs::set_permissions(&path, std::os::unix::fs::PermissionsExt::from_mode(0o755)).unwrap();
            let path = path.to_str().unwrap();
            let args = ["--watch", "1", "--within-seconds", timeout_s, "--program", path];
            // On a busy machine, one of the initial health checks can time out.
            let started = Instant::now();
            loop {
                let output = self.run("upgrade", &args);
                let has_not_begun = String::from_utf8_lossy(&output.stderr).contains("nothing was changed");
                if !has_not_begun || started.elapsed() > TIMEOUT {
                    return output;
                }
            }
        };
        let installed_binary = || std::fs::read(self.path().join("bin/shanraq")).unwrap();
        let upgraded = upgrade("new", &new_binary, "300");
        assert!(upgraded.status.success(), "{upgraded:?}");
        assert!(installed_binary() == new_binary, "the hosts run the new binary");
        let rolled_back = upgrade("broken", broken_binary, "10");
        let stderr = String::from_utf8_lossy(&rolled_back.stderr);
        assert!(
            stderr.contains("CLU-0007") && stderr.contains("were rolled back"),
            "{rolled_back:?}"
        );
        assert!(
            installed_binary() == new_binary,
            "the hosts run the previous binary"
        );
        self.wait_for_status("healthy after two upgrades", |status| status["healthy"] == true);
    }

    /// Returns the status as seen over the network, using only the topology and secrets.
    fn remote_status(&self) -> Value {
        let topology = self.path().join("cluster.toml");
        let mut status = harness::binary::shanraq();
        let status = status.args(["cluster", "status", "--json", "--topology"]);
        let output = status.arg(topology).output_with_timeout();
        let remote: Value = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
        let code = if remote["healthy"] == true { 0 } else { 2 };
        assert_eq!(output.status.code(), Some(code), "{remote}");
        remote
    }

    /// Routes alerts to a webhook. All scrape targets are up when this returns.
    fn route_alerts_to(&self, webhook: &Webhook) {
        let local = local_cluster::LocalCluster::open(self.path()).unwrap();
        let monitor = local.topology().hosts[0].address.ip().unwrap();
        let port = local.topology().monitor().ports.prometheus;
        // Three hosts with node, projection, Patroni, etcd, two exporters and a log reader; two with HAProxy
        // and PgBouncer; four monitoring services.
        assert_eq!(wait_for_targets((monitor, port).into()), 3 * 7 + 2 * 2 + 4);
        let file = self.path().join("cluster.toml");
        let text = std::fs::read_to_string(&file).unwrap();
        let receiver = format!(
            "\n[[monitor.receivers]]\nwebhook = \"http://{}/\"\n",
            webhook.address
        );
        std::fs::write(&file, text + &receiver).unwrap();
        let applied = self.run("apply", &[]);
        assert!(applied.status.success(), "{applied:?}");
        // Notices are held back until a minute after the cluster has started.
        let past_startup_query = "max_over_time(shanraq:starting_since[30s]) < time() - 300";
        wait_for_data((monitor, port).into(), past_startup_query);
    }

    /// Checks that every dashboard query returns data and that the SLOs are reported.
    fn assert_dashboards_have_data(&self) {
        let local = local_cluster::LocalCluster::open(self.path()).unwrap();
        let (host, monitor) = (&local.topology().hosts[0], local.topology().monitor());
        let prometheus = (host.address.ip().unwrap(), monitor.ports.prometheus).into();
        let folder = host.directories.config.join("monitor/grafana/dashboards");
        let mut count = 0;
        for file in std::fs::read_dir(folder).unwrap() {
            let dashboard = std::fs::read(file.unwrap().path()).unwrap();
            let dashboard: Value = serde_json::from_slice(&dashboard).unwrap();
            let panels = dashboard["panels"].as_array().unwrap().iter();
            for target in panels.filter_map(|panel| panel["targets"].as_array()).flatten() {
                let expression = target["expr"].as_str().unwrap();
                // This cluster has neither certificates nor regions.
                if !["certificate", "shanraq_region_", "global-etcd"]
                    .iter()
                    .any(|it| expression.contains(it))
                {
                    wait_for_data(prometheus, &expression.replace("$__rate_interval", "1m"));
                    count += 1;
                }
            }
        }
        assert!(count > 60, "{count}");
        let address = prometheus.to_string();
        let mut slo = harness::binary::shanraq();
        let months = slo
            .args(["monitor", "slo", "--json", "--monitor", &address])
            .output_with_timeout();
        let months: Value = serde_json::from_slice(&months.stdout).unwrap();
        let month = &months[1];
        assert!(month["probe"]["watched_s"].as_f64() > Some(1.0), "{months}");
        let mut slos = month["objectives"].as_array().unwrap().iter();
        assert!(
            slos.any(|slo| slo["operations"] == "book" && slo["requests"].as_f64() > Some(100.0)),
            "{months}"
        );
    }

    /// Follows the console's links from a failover's alert to its cause, and from a slow request to its stages.
    fn assert_console_explains(&self, message: &Value) {
        let origin = format!("http://{}", self.balancers[0]);
        let follow = |path: &str, link_start: &str, expected: &str| {
            let page = wait_for_page(&format!("{origin}{path}"), link_start);
            let link = page[page.find(link_start).unwrap()..].split('"').next().unwrap();
            wait_for_page(&format!("{origin}{}", link.replace("&amp;", "&")), expected);
        };
        let name = message["groupLabels"]["alertname"].as_str().unwrap();
        follow(
            "/console/alerts",
            &format!("/console/alerts/{name}?"),
            "Likely cause",
        );
        follow("/console/traces", "/console/traces?id=", "<meter");
        let logs = format!("{origin}/console/logs?level=info&service=patroni");
        assert!(!wait_for_page(&logs, " · patroni</td>").contains(" · node</td>"));
    }

    /// Takes down the primary and the node beside it, and follows both on the console's overview. They are
    /// stopped, because a killed process may be back before anyone looks.
    fn assert_overview_follows_an_outage(&self) {
        let overview = format!("http://{}/console/", self.balancers[0]);
        let host = self.host_with_role("primary");
        for (process, subject) in [("patroni", "PostgreSQL"), ("node", "The node")] {
            let target = format!("{host}/{process}");
            let stopped = self.run("stop", &[&target]);
            assert!(stopped.status.success(), "{stopped:?}");
            wait_for_page(&overview, &format!("{subject} on {host} is down"));
            let started = self.run("start", &[&target]);
            assert!(started.status.success(), "{started:?}");
            // The headline may still mention an alert about the earlier faults.
            wait_for_page(&overview, "3 of 3 nodes up · 3 of 3 PostgreSQL servers up");
        }
        self.wait_for_status("healthy after the outage", |status| status["healthy"] == true);
    }

    /// Disables synchronous commit outside the cluster's control, and waits until the next writer has
    /// reverted that.
    fn assert_async_commit_is_reverted(&self) {
        let local = local_cluster::LocalCluster::open(self.path()).unwrap();
        let primary = local
            .topology()
            .host(&HostName(self.host_with_role("primary")))
            .unwrap();
        let sql = |sql: &str| local.query(primary, sql).unwrap();
        sql("alter system set synchronous_commit = 'local'");
        sql("select pg_reload_conf()");
        let override_count_query = "select count(*) from pg_file_settings where name = 'synchronous_commit' and sourcefile like '%auto.conf'";
        self.wait_for_status("the changed setting reverted", |_| {
            sql(override_count_query) == "0"
        });
    }

    /// Waits until a reader going through PgBouncer sees this many transfers of 5 in the SQL projection.
    fn wait_for_tables(&self, transfers: usize) {
        let sql = "select (select count(*) from ledger.transfers where ledger <> 4294967295), trim_scale(credits_posted) \
                   from ledger.balance(ledger.to_uuid(2))";
        let expected = format!("{transfers}|{}", 5 * transfers);
        let password = std::fs::read_to_string(self.path().join("secrets/reader")).unwrap();
        let (host, _) = self.balancers[0].split_once(':').unwrap();
        let url = format!("postgresql://shanraq_reader@{host}:6432/shanraq");
        let started = Instant::now();
        loop {
            let output = Command::new("psql")
                .args(["-X", "-t", "-A", "-q", "-w", "-c", sql, &url])
                .env("PGPASSWORD", password.trim())
                .output_with_timeout();
            let actual = String::from_utf8_lossy(&output.stdout).trim().to_owned();
            if actual == expected {
                eprintln!("the tables caught up: {:.1} s", started.elapsed().as_secs_f64());
                return;
            }
            let stderr = String::from_utf8_lossy(&output.stderr);
            assert!(
                started.elapsed() < TIMEOUT,
                "the tables hold {actual} instead of {expected}: {stderr}"
            );
            std::thread::sleep(Duration::from_millis(100));
        }
    }

    /// Closes the pipe as if this process had died, and checks that no process remains.
    fn stop_by_closing_stdin(mut self) {
        let status = self.running.close_supervisor().unwrap();
        assert!(status.success(), "{status}");
        let leftover = processes_of(self.path());
        assert!(leftover.is_empty(), "left: {leftover:?}");
    }
}

/// Processes whose command line or working directory is in a directory.
fn processes_of(directory: &Path) -> Vec<PathBuf> {
    let needle = directory.to_string_lossy().into_owned();
    let all = std::fs::read_dir("/proc").unwrap().flatten();
    all.map(|entry| entry.path())
        .filter(|path| {
            let line = std::fs::read(path.join("cmdline")).unwrap_or_default();
            let cwd = std::fs::read_link(path.join("cwd")).unwrap_or_default();
            String::from_utf8_lossy(&line).contains(&needle) || cwd.starts_with(directory)
        })
        .collect()
}

fn cause_url(message: &Value) -> &str {
    let link = &message["alerts"][0]["annotations"]["cause_url"];
    link.as_str().unwrap_or_else(|| panic!("{message}"))
}

/// Follows the alert's link to a request that failed or waited for the new primary, and on to its timing
/// breakdown.
fn assert_links_to_cause(message: &Value) {
    let link = cause_url(message);
    // The first response must be right, because nobody reloads a page that says nothing is wrong.
    let name = message["groupLabels"]["alertname"].as_str().unwrap();
    let first_page = wait_for_page(link, &format!("<h1>{name}</h1>"));
    assert!(
        first_page.contains("Likely cause: <strong>") && !first_page.contains("This alert did not fire"),
        "{first_page}"
    );
    if name != FAILOVER_ALERTS[0] {
        return assert_eq!(message["commonLabels"]["severity"], "page");
    }
    assert_eq!(message["commonLabels"]["severity"], "notice");
    assert!(
        first_page.contains("Likely cause: <strong>PostgreSQL "),
        "{first_page}"
    );
    let page = wait_for_page(link, "href=\"/traces/");
    assert!(page.contains("promoted self to leader"), "{page}");
    // Patroni logs its actions on each host.
    assert!(page.contains("<td>patroni</td>"), "{page}");
    let (_, trace) = page.split_once("href=\"/traces/").unwrap();
    let (trace, _) = trace.split_once('"').unwrap();
    let (base_url, _) = link.split_once("/alerts/").unwrap();
    let page = wait_for_page(&format!("{base_url}/traces/{trace}"), "mostly waiting for");
    assert!(page.contains("<td class=\"warn\">warn</td>"), "{page}");
}

#[test]
#[ignore = "needs root and the cluster's services"]
fn acknowledged_transfers_exist_exactly_once_after_killing_each_kind_of_process() {
    let mut cluster = Cluster::start();
    let webhook = Webhook::listen();
    cluster.route_alerts_to(&webhook);
    doctor::assert_diagnosis(&cluster);
    let load = cluster.start_load(CLIENTS);
    let print_gap = |what: &str| {
        eprintln!(
            "{what}: longest gap {:.2} s",
            load.take_longest_gap().as_secs_f64()
        )
    };
    let handover = cluster.run("handover", &[]);
    assert!(handover.status.success(), "{handover:?}");
    cluster.wait_for_status("healthy after the handover", |status| status["healthy"] == true);
    let height = cluster.wait_for_report(0, &["handed_over"]);
    print_gap("handover");
    cluster.kill_on_role("writer", "node");
    // The previous writer may come back first, and then does not know who wrote before or where.
    let height = cluster.wait_for_report(height, &["lease_lost", "unknown"]);
    print_gap("writer's node");
    let killed_at = Instant::now();
    cluster.kill_on_role("primary", "postgres");
    let notification = webhook.wait_for(&FAILOVER_ALERTS, "firing");
    let alert_delay_s = notification.received_at.duration_since(killed_at).as_secs_f64();
    eprintln!("the failover alert arrived after {alert_delay_s:.1} s");
    cluster.wait_for_report(height, &["primary_changed", "stepped_down", "unknown"]);
    print_gap("PostgreSQL primary");
    assert_links_to_cause(&notification.message);
    cluster.assert_console_explains(&notification.message);
    cluster.kill_on_role("etcd_leader", "etcd");
    print_gap("etcd leader");
    cluster.kill_on_role("primary", "patroni");
    print_gap("Patroni of the primary");
    cluster.kill_on_host("h1", "haproxy");
    print_gap("HAProxy");
    cluster.kill_on_host("h1", "pgbouncer");
    print_gap("PgBouncer");
    cluster.kill_on_role("projection", "projection");
    print_gap("SQL projection");
    cluster.assert_async_commit_is_reverted();
    cluster.assert_upgrade_and_rollback();
    print_gap("upgrade");
    let acknowledged = load.stop_and_verify();
    assert!(
        acknowledged.len() > 100,
        "only {} transfers were acknowledged",
        acknowledged.len()
    );
    eprintln!("{} transfers", acknowledged.len());
    cluster.wait_for_tables(acknowledged.len());
    let resolved = webhook.wait_for(&FAILOVER_ALERTS, "resolved");
    wait_for_page(cause_url(&resolved.message), "resolved at");
    cluster.assert_dashboards_have_data();
    cluster.assert_faults_are_reviewed();
    cluster.run_all_runbooks();
    cluster.assert_overview_follows_an_outage();
    cluster.wait_for_status("remote status matching local status", |status| {
        let remote = cluster.remote_status();
        remote["healthy"] == true
            && remote["writer"] == status["writer"]
            && remote["primary"] == status["primary"]
    });
    let stopped = cluster.run("stop", &["h2/haproxy"]);
    assert!(stopped.status.success(), "{stopped:?}");
    let remote = cluster.remote_status();
    let problems = remote["problems"].as_array().unwrap();
    assert_eq!(*problems, ["h2: haproxy is not serving"], "{remote}");
    supervision::assert_resumes_after_kill(&mut cluster);
    cluster.stop_by_closing_stdin();
}

#[test]
#[ignore = "needs root and the cluster's services"]
fn a_cluster_has_every_control() {
    crate::environment::assert_load_and_controls_survive_a_crash(harness::environment::Layout::Cluster);
}
