//! Checks what a webhook receives from a new cluster with two monitors: no page during startup and idling, a
//! steady heartbeat, and then exactly one notification for a lost host, whose link opens that incident.

use super::run::SUPPRESSION_PERIOD;
use crate::test_cluster::remove_cluster;
use anyhow::{Context, Result, anyhow, ensure};
use connect::http::{HttpRequest, Options, send};
use local_cluster::HostMode;
use serde_json::Value;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};
use topology::{Role, Severity};

const TIMEOUT: Duration = Duration::from_secs(180);

/// Starts a monitored cluster, lets it idle for `minutes`, then kills a host and checks the notifications.
///
/// # Errors
/// Fails if the cluster does not start or the webhook receives anything unexpected.
pub fn run_idle(program: &Path, directory: &Path, minutes: u64) -> Result<()> {
    let commands = tooling::cluster::Cluster::new(program, directory);
    remove_cluster(&commands)?;
    let (url, mut webhook) = Webhook::listen()?;
    let local = local_cluster::prepare(directory, Some(HostMode::Loopback), program)?;
    let mut topology = local.topology().clone();
    topology.hosts[1].roles.push(Role::Monitor);
    let receivers = [Vec::new(), vec![Severity::Heartbeat]].map(|severities| topology::Receiver {
        webhook: Some(url.clone()),
        severities,
        ..Default::default()
    });
    topology.monitor.get_or_insert_default().receivers = receivers.into();
    std::fs::write(directory.join("cluster.toml"), toml::to_string_pretty(&topology)?)?;
    let run_cluster_command = |arguments: &[&str]| commands.run(&arguments.join(" "));
    let result = run_cluster_command(&["up", "--detach"]).and_then(|_| {
        webhook.log("the cluster is healthy");
        check_idle_period(&mut webhook, minutes)?;
        check_host_loss(&mut webhook, run_cluster_command)
    });
    commands.down()?;
    result
}

fn check_idle_period(webhook: &mut Webhook, minutes: u64) -> Result<()> {
    let alerts = webhook.collect(Duration::from_mins(minutes), |_| false);
    let (pages, heartbeats) = (
        alerts
            .iter()
            .filter(|it| it["labels"]["severity"] == "page" && it["status"] == "firing")
            .count(),
        webhook.heartbeats,
    );
    webhook.log(&format!(
        "after {minutes} idle minutes: {pages} pages, {heartbeats} heartbeats"
    ));
    ensure!(pages == 0, "a healthy, idle cluster paged");
    let expected = minutes - 1..=webhook.started_at.elapsed().as_secs() / 50 + 1;
    ensure!(
        expected.contains(&heartbeats),
        "expected about one heartbeat per minute, but got {heartbeats}"
    );
    Ok(())
}

/// Kills and restarts the first host, which has a monitor and a balancer, and usually the primary and the
/// writer.
fn check_host_loss(
    webhook: &mut Webhook,
    run_cluster_command: impl Fn(&[&str]) -> Result<String>,
) -> Result<()> {
    let is_host_lost = |alert: &Value| alert["labels"]["alertname"] == "HostLost";
    run_cluster_command(&["kill", "h1"])?;
    webhook.log("killed h1");
    let mut alerts = webhook.collect(TIMEOUT, is_host_lost);
    let link = alerts.last().filter(|alert| is_host_lost(alert));
    let link = link.and_then(|alert| alert["annotations"]["cause_url"].as_str());
    let link = link.context("HostLost was not delivered")?.to_owned();
    ensure_page_contains(&link, "Likely cause: <strong>Host h1 stopped answering")?;
    alerts.extend(webhook.collect(SUPPRESSION_PERIOD, |_| false));
    ensure_page_contains(&link, "still firing")?;
    run_cluster_command(&["start", "h1"])?;
    webhook.log("started h1");
    alerts.extend(webhook.collect(TIMEOUT, |_| false));
    ensure_page_contains(&link, "resolved at")?;
    // Alerts about the machine's own disks and network are unrelated to this fault.
    let is_machine_alert = |name: &str| name.starts_with("Disk") || name.starts_with("Network");
    let received: Vec<String> = alerts
        .iter()
        .map(describe)
        .filter(|it| !is_machine_alert(it))
        .collect();
    ensure!(
        received == ["HostLost h1 firing", "HostLost h1 resolved"],
        "losing one host produced the notifications {received:?}"
    );
    webhook.log("one notification and its resolution");
    Ok(())
}

fn describe(alert: &Value) -> String {
    let labels = &alert["labels"];
    let words = [
        &labels["alertname"],
        &labels["host"],
        &labels["job"],
        &alert["status"],
    ];
    words
        .into_iter()
        .filter_map(Value::as_str)
        .collect::<Vec<_>>()
        .join(" ")
}

fn ensure_page_contains(link: &str, text: &str) -> Result<()> {
    let parts = link.strip_prefix("http://").and_then(|rest| rest.split_once('/'));
    let (address, path) = parts.with_context(|| format!("{link} is not a URL"))?;
    let response = send(
        &address.parse()?,
        &format!("/{path}"),
        HttpRequest::Get,
        &Options::new(TIMEOUT),
    );
    let response = response.map_err(|error| anyhow!("{link}: {error}"))?;
    let page = String::from_utf8_lossy(&response.body);
    ensure!(page.contains(text), "{link} does not contain {text:?}: {page}");
    Ok(())
}

/// The webhook that both Alertmanager receivers post to.
struct Webhook {
    messages: Receiver<Value>,
    started_at: Instant,
    heartbeats: u64,
}

impl Webhook {
    fn listen() -> Result<(String, Self)> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let url = format!("http://{}/", listener.local_addr()?);
        let (sender, messages) = channel();
        std::thread::spawn(move || {
            let mut incoming = listener
                .incoming()
                .flatten()
                .filter_map(|stream| read_notification(&stream).ok());
            incoming.try_for_each(|message| sender.send(message))
        });
        let webhook = Self {
            messages,
            started_at: Instant::now(),
            heartbeats: 0,
        };
        Ok((url, webhook))
    }

    /// Collects the ordinary receiver's alerts until `timeout` has passed or a message contains one that
    /// satisfies `is_last`.
    fn collect(&mut self, timeout: Duration, is_last: impl Fn(&Value) -> bool) -> Vec<Value> {
        let (deadline, mut alerts) = (Instant::now() + timeout, Vec::new());
        while !alerts.iter().any(&is_last)
            && let Ok(message) = self
                .messages
                .recv_timeout(deadline.saturating_duration_since(Instant::now()))
        {
            if message["receiver"] == "receiver-1" {
                self.heartbeats += 1;
                self.log("heartbeat");
                continue;
            }
            for alert in message["alerts"].as_array().into_iter().flatten() {
                self.log(&format!("{}: {}", alert["labels"]["severity"], describe(alert)));
                alerts.push(alert.clone());
            }
        }
        alerts
    }

    fn log(&self, text: &str) {
        let load = std::fs::read_to_string("/proc/loadavg").unwrap_or_default();
        let load = load.split(' ').next().unwrap_or_default();
        println!(
            "{:>5} s  load {load:>5}  {text}",
            self.started_at.elapsed().as_secs()
        );
    }
}

fn read_notification(mut stream: &TcpStream) -> Result<Value> {
    stream.set_read_timeout(Some(TIMEOUT))?;
    let (mut reader, mut length) = (BufReader::new(stream), 0);
    for line in reader.by_ref().lines() {
        let line = line?.to_lowercase();
        match line.strip_prefix("content-length: ") {
            Some(value) => length = value.parse()?,
            None if line.is_empty() => break,
            None => {}
        }
    }
    let message = serde_json::from_reader(reader.take(length))?;
    stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\nconnection: close\r\n\r\n")?;
    Ok(message)
}
