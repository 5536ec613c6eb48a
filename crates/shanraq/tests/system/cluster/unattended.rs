//! A cluster that nobody attends: its readers follow a load ramp, and its total outage documents itself.

use super::Cluster;
use crate::support::webhook::{Webhook, wait_for_data};
use client::{Client, Freshness};
use harness::wait::wait_with_backoff;
use serde_json::{Value, json};
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use topology::{HostName, Role};

const READS_PER_NODE: u64 = 25;
const READ_CLIENTS: u64 = 24;
const READ_INTERVAL: Duration = Duration::from_millis(200);

/// Adds two standby readers and a second monitor. The hook writes its arguments to a pipe, because only root may
/// control a local cluster.
fn prepare(directory: &Path, webhook: &Webhook) {
    let program = Path::new(harness::binary::path());
    let mut topology = local_cluster::prepare(directory, None, program)
        .unwrap()
        .topology()
        .clone();
    topology.hosts[1].roles.push(Role::Monitor);
    for number in 4..=5 {
        let text = toml::to_string(&topology.hosts[2]).unwrap();
        let mut host: topology::Host =
            toml::from_str(&text.replace("/h3/", &format!("/r{number}/"))).unwrap();
        host.address = format!("{}{number}", host.address.to_string().strip_suffix('3').unwrap())
            .parse::<std::net::Ipv4Addr>()
            .unwrap()
            .into();
        (host.name, host.roles) = (HostName(format!("r{number}")), vec![Role::Reader]);
        topology.hosts.push(host);
    }
    let script = "mkfifo -m 666 requests && printf '#!/bin/sh\\necho \"$@\" > %s/requests\\n' \"$PWD\" > hook && chmod 755 hook";
    assert!(
        std::process::Command::new("sh")
            .args(["-c", script])
            .current_dir(directory)
            .status()
            .unwrap()
            .success()
    );
    let tables = format!(
        "[autoscale]\nmode = \"act\"\nhook = {:?}\nreads_per_node = {READS_PER_NODE}\ninterval_seconds = 2\n\
         startup_seconds = 30\nscale_in_delay_seconds = 10\nscale_in_interval_seconds = 5\n\
         [monitor]\nincidents.escalate_after_seconds = 10\n\
         receivers = [{{ webhook = \"http://{}/\", severities = [\"escalation\"] }}]\n",
        directory.join("hook"),
        webhook.address,
    );
    std::fs::write(
        directory.join("cluster.toml"),
        toml::to_string(&topology).unwrap() + &tables,
    )
    .unwrap();
}

/// Starts and stops whole hosts as the hook asks.
fn serve_hook(directory: &Path) {
    let directory = directory.to_owned();
    let pipe = std::fs::File::options()
        .read(true)
        .write(true)
        .open(directory.join("requests"))
        .unwrap();
    std::thread::spawn(move || {
        for line in BufReader::new(pipe).lines().map_while(Result::ok) {
            let mut command = harness::binary::shanraq();
            let status = command
                .arg("cluster")
                .args(line.split(' '))
                .arg("--dir")
                .arg(&directory)
                .status();
            eprintln!("hook: {line}: {status:?}");
        }
    });
}

/// Reads through the balancer's port for readers, while this client's number is below `active`.
async fn read(
    address: &str,
    key: &str,
    number: u64,
    active: &AtomicU64,
    stop: &AtomicBool,
) -> (u64, Vec<String>) {
    let options = client::Options {
        key: Some(connect::Secret::new(key.to_owned())),
        ..client::Options::default()
    };
    let client = Client::connect_with(address, options).await.unwrap();
    let client = client.with_freshness(Freshness::Any);
    let (mut count, mut errors, mut ticks) = (0, Vec::new(), tokio::time::interval(READ_INTERVAL));
    while !stop.load(Relaxed) {
        ticks.tick().await;
        if number < active.load(Relaxed) {
            count += 1;
            errors.extend(
                client
                    .lookup_accounts(&[ledger::AccountId(1)])
                    .await
                    .err()
                    .map(|it| it.to_string()),
            );
        }
    }
    (count, errors)
}

/// Reads over HTTP/1.1 without any retry. It reconnects only when the server asks it to.
fn read_without_retries(address: &str, key: &str, stop: &AtomicBool) -> std::io::Result<()> {
    while !stop.load(Relaxed) {
        let mut connection = BufReader::new(TcpStream::connect(address)?);
        let mut head = String::new();
        while !head.contains("connection: close") && !stop.load(Relaxed) {
            let request = format!(
                "HEAD /v1/accounts/1 HTTP/1.1\r\nhost: localhost\r\nauthorization: Bearer {key}\r\nshanraq-consistency: any\r\n\r\n"
            );
            connection.get_mut().write_all(request.as_bytes())?;
            head.clear();
            while connection.read_line(&mut head)? > 2 {}
            if !head.starts_with("HTTP/1.1 200") {
                return Err(std::io::Error::other(format!("the response was {head:?}")));
            }
            std::thread::sleep(Duration::from_secs(1));
        }
    }
    Ok(())
}

impl Cluster {
    fn wait_for_readers(&self, expected: [&str; 2]) {
        wait_with_backoff(&format!("the readers are {expected:?}"), || {
            let status = self.ask_monitor(&["monitor", "autoscale", "status"]);
            ([&status["readers"][0]["state"], &status["readers"][1]["state"]] == expected).then_some(())
        });
    }

    /// The three nodes carry 75 reads a second, and each client sends five.
    fn assert_ramp_is_followed(&self) {
        let active = &AtomicU64::new(0);
        let stop = &AtomicBool::new(false);
        let load = self.start_load(1);
        let address = &self.balancers[0].replace(":7410", ":7412");
        let key = &self.administrator_key();
        let read_as = |number| {
            move || {
                let runtime = tokio::runtime::Builder::new_current_thread()
                    .enable_all()
                    .build()
                    .unwrap();
                runtime.block_on(read(address, key, number, active, stop))
            }
        };
        std::thread::scope(|scope| {
            let clients: Vec<_> = (0..READ_CLIENTS)
                .map(|number| scope.spawn(read_as(number)))
                .collect();
            let ramp = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
                for (step, (clients, readers)) in [
                    (4, ["stopped", "stopped"]),
                    (17, ["serving", "stopped"]),
                    (READ_CLIENTS, ["serving", "serving"]),
                    (11, ["serving", "stopped"]),
                    (4, ["stopped", "stopped"]),
                ]
                .into_iter()
                .enumerate()
                {
                    active.store(clients, Relaxed);
                    // These connect while all readers run, and would notice one that stops without draining.
                    for _ in 0..if step == 3 { 6 } else { 0 } {
                        scope.spawn(|| read_without_retries(address, key, stop).unwrap());
                    }
                    self.wait_for_readers(readers);
                }
            }));
            stop.store(true, Relaxed);
            let (counts, errors): (Vec<u64>, Vec<Vec<String>>) =
                clients.into_iter().map(|it| it.join().unwrap()).unzip();
            eprintln!(
                "{} reads\n{:#}",
                counts.iter().sum::<u64>(),
                self.ask_monitor(&["monitor", "autoscale", "log"])
            );
            assert!(ramp.is_ok());
            assert_eq!(errors.concat(), [""; 0]);
        });
        load.stop_and_verify();
    }

    fn wait_for_public_status(&self, expected: &str) {
        wait_with_backoff(&format!("the status page says {expected}"), || {
            let text = std::fs::read(self.path().join("h2/data/status-page/status.json")).ok()?;
            (serde_json::from_slice::<Value>(&text).ok()?["status"] == expected).then_some(())
        });
    }

    fn assert_total_outage_documents_itself(&self, webhook: &Webhook) {
        let control_all = |action: &str| {
            for process in ["node", "patroni", "etcd"] {
                for host in ["h1", "h2", "h3"] {
                    assert!(self.run(action, &[&format!("{host}/{process}")]).status.success());
                }
            }
        };
        self.wait_for_public_status("operational");
        control_all("stop");
        let escalation = webhook.wait_for(&["IncidentUnacknowledged"], "firing").message;
        let id = escalation["commonLabels"]["incident"].as_str().unwrap();
        self.wait_for_public_status("outage");
        assert_eq!(
            self.ask_monitor(&["monitor", "incident", "ack", id])["incident"]["status"],
            "acknowledged"
        );
        assert_eq!(
            self.ask_monitor(&["monitor", "autoscale", "status"])["decision"]["plan"]["rule"],
            "missing_data"
        );

        control_all("start");
        self.wait_for_public_status("operational");
        let details = wait_with_backoff("the downtime is measured", || {
            Some(self.ask_monitor(&["monitor", "incident", "show", id]))
                .filter(|it| it["firing"] == json!([]) && it["incident"]["downtime_seconds"].is_number())
        });
        eprintln!("{}", details["review"].as_str().unwrap());
        assert!(
            details["review"]
                .as_str()
                .unwrap()
                .contains("escalated, because nobody")
        );
        let list = self.ask_monitor(&["monitor", "incident", "list"]);
        assert_eq!(list.as_array().unwrap().len(), 1, "{list:#}");
    }
}

#[test]
#[ignore = "needs root and the cluster's services"]
fn readers_follow_a_ramp_and_a_total_outage_opens_one_incident() {
    let webhook = Webhook::listen();
    let cluster = Cluster::start_with(|directory| {
        prepare(directory, &webhook);
        serve_hook(directory);
    });
    cluster.assert_ramp_is_followed();
    cluster.wait_for_status("healthy without the standby readers", |status| {
        status["healthy"] == true
    });
    let prometheus = cluster.balancers[0].replace(":7410", ":9090").parse().unwrap();
    wait_for_data(
        prometheus,
        "absent(last_over_time(ALERTS{alertname=~\"Host.+|Process.+|NodeBehind\", host=~\"r4|r5\"}[1h]))",
    );
    cluster.assert_total_outage_documents_itself(&webhook);
}
