//! Tests alert delivery with two real Alertmanagers, started from the topology with mutual TLS, and a webhook
//! receiver.

use super::{MACHINE, support};
use connect::Tls;
use connect::http::{HttpRequest, Options, send};
use harness::wait::wait_until;
use rollout::doctor::{Outcome, check_alert_delivery};
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Ipv4Addr, TcpListener};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, SystemTime};
use topology::processes::{ServiceManager, process_spec};
use topology::{Host, ProcessKind, Receiver, Role, Secrets, Severity, TlsMode, Topology, host_port, render};

const TIMEOUT: Duration = Duration::from_secs(180);

struct KillOnDrop(Child);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn two_monitors(directory: &Path, webhook: &TcpListener) -> Topology {
    let mut topology = support::three_hosts();
    (topology.tls, topology.virtual_ip) = (Some(TlsMode::On), None);
    let [.., high, low] = std::process::id().to_be_bytes();
    for (number, host) in (1..).zip(&mut topology.hosts) {
        host.address = Ipv4Addr::new(127, 20 + high % 50, low, number).into();
        host.directories.config = directory.join(format!("etc{number}"));
        host.directories.data = directory.join(format!("data{number}"));
        host.roles.extend((number < 3).then_some(Role::Monitor));
    }
    let receivers = [Vec::new(), vec![Severity::Heartbeat]].map(|severities| Receiver {
        webhook: Some(format!("http://{}/", webhook.local_addr().unwrap())),
        severities,
        ..Receiver::default()
    });
    topology.monitor.get_or_insert_default().receivers = receivers.into();
    topology.check().unwrap();
    topology
}

fn start_alertmanager(topology: &Topology, host: &Host, secrets: &Secrets) -> KillOnDrop {
    let files = render(topology, host, MACHINE, secrets);
    topology::write_host(&host.directories.config, &files).unwrap();
    let spec = process_spec(
        topology,
        host,
        ProcessKind::Alertmanager,
        ServiceManager::Supervisor,
    )
    .unwrap();
    KillOnDrop(
        Command::new(spec.program)
            .args(spec.arguments)
            .arg("--log.level=error")
            .spawn()
            .unwrap(),
    )
}

/// The next notification, as its receiver and alert name.
fn receive_notification(webhook: &TcpListener) -> Option<String> {
    let (mut stream, _) = webhook.accept().ok()?;
    let mut reader = BufReader::new(&stream);
    let headers = reader.by_ref().lines().map(Result::unwrap);
    let headers: Vec<String> = headers.take_while(|line| !line.is_empty()).collect();
    let length = headers
        .iter()
        .find_map(|line| line.strip_prefix("Content-Length: "));
    let body = reader.take(length.unwrap().parse().unwrap());
    let message: Value = serde_json::from_reader(body).unwrap();
    stream
        .write_all(b"HTTP/1.1 200 OK\r\nconnection: close\r\n\r\n")
        .unwrap();
    let fields = [&message["receiver"], &message["groupLabels"]["alertname"]];
    Some(fields.map(|word| word.as_str().unwrap()).join(" "))
}

/// The output of `openssl` when it connects to a peer port without a certificate.
fn connect_without_certificate(address: &str) -> String {
    let mut openssl = Command::new("timeout");
    openssl.args(["60", "openssl", "s_client", "-quiet", "-connect", address]);
    String::from_utf8_lossy(&openssl.stdin(Stdio::null()).output().unwrap().stderr).into_owned()
}

#[test]
#[ignore = "needs root and the cluster's services"]
fn two_monitors_notify_once_and_only_the_dedicated_receiver_gets_the_heartbeat() {
    let directory = tempfile::tempdir().unwrap();
    let webhook = TcpListener::bind("127.0.0.1:0").unwrap();
    webhook.set_nonblocking(true).unwrap();
    let mut topology = two_monitors(directory.path(), &webhook);
    let secrets_dir = directory.path().join("secrets");
    let (secrets, _) = Secrets::open_for(&mut topology, &secrets_dir, SystemTime::now()).unwrap();
    let (monitors, ports) = (&topology.hosts[..2], topology.monitor().ports);
    let _running: Vec<_> = monitors
        .iter()
        .map(|host| start_alertmanager(&topology, host, &secrets))
        .collect();
    let options = Options {
        tls: Tls::On(
            rollout::operator_credentials(&secrets_dir, &topology)
                .unwrap()
                .unwrap(),
        ),
        ..Options::new(TIMEOUT)
    };
    let call = |host: &Host, path: &str, request: HttpRequest<'_>| {
        let response = send(
            &host_port(host, ports.alertmanager).parse().unwrap(),
            path,
            request,
            &options,
        );
        response
            .ok()
            .filter(|response| response.status == 200)
            .map(|response| response.body)
    };
    wait_until("both Alertmanagers form one cluster", || {
        monitors.iter().all(|host| {
            let status = call(host, "/api/v2/status", HttpRequest::Get).unwrap_or_default();
            let cluster = &serde_json::from_slice::<Value>(&status).unwrap_or_default()["cluster"];
            cluster["status"] == "ready" && cluster["peers"][1].is_object()
        })
    });
    let tls_error = connect_without_certificate(&host_port(&monitors[0], ports.gossip));
    assert!(
        tls_error.contains("alert bad certificate") || tls_error.contains("certificate required"),
        "{tls_error}"
    );

    let alert = |name, severity| json!({ "labels": { "alertname": name, "severity": severity } });
    let first_alerts = json!([alert("LedgerIsDown", "page"), alert("Heartbeat", "heartbeat")]).to_string();
    let second_alerts = json!([alert("HostLost", "ticket")]).to_string();
    let mut received = Vec::new();
    // The second alert waits for its group longer than an Alertmanager waits for its peer, so a duplicate
    // would arrive before it.
    for (alerts, count) in [(&first_alerts, 2), (&second_alerts, 3)] {
        for host in monitors {
            call(host, "/api/v2/alerts", HttpRequest::Post(alerts)).unwrap();
        }
        wait_until("the notifications arrive", || {
            received.extend(receive_notification(&webhook));
            received.len() >= count
        });
    }
    received.sort();
    assert_eq!(
        received,
        [
            "receiver-0 HostLost",
            "receiver-0 LedgerIsDown",
            "receiver-1 Heartbeat"
        ]
    );

    drop(webhook);
    for sends_test_page in [false, true] {
        let outcome = check_alert_delivery(&topology, &options.tls, sends_test_page);
        assert_eq!(
            matches!(outcome, Outcome::Fail { .. }),
            sends_test_page,
            "{outcome:?}"
        );
        let alerts = call(&monitors[0], "/api/v2/alerts", HttpRequest::Get).unwrap();
        assert_eq!(
            String::from_utf8_lossy(&alerts).contains("DeliveryTest"),
            sends_test_page
        );
    }
}
