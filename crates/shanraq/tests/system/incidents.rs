//! Two monitors with mutual TLS, real Alertmanagers and a real SMTP server, and nothing else: no node, no
//! PostgreSQL, no etcd and no Prometheus. A loopback webhook stands in for PagerDuty.

use crate::support::mail::MailServer;
use crate::support::webhook::Webhook;
use connect::http::{HttpRequest, Options, send};
use harness::certificates::{CertificateSpec, TestCa};
use harness::deadlines::OutputWithTimeout as _;
use harness::external_server::StubServer;
use harness::wait::wait_with_backoff;
use serde_json::Value;
use std::path::PathBuf;
use std::process::{Child, Command, Output};
use std::time::{Duration, SystemTime};
use topology::processes::{ServiceManager, process_spec, required_directories};
use topology::{Machine, ProcessKind, Secrets, Topology};

struct Service(Child);

impl Drop for Service {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

struct Monitors {
    directory: tempfile::TempDir,
    topology: Topology,
}

impl Monitors {
    /// Writes the topology with further tables, and renders it.
    fn render(directory: tempfile::TempDir, tables: &str) -> Self {
        let program = harness::binary::path();
        let (base, [.., high, low]) = (directory.path().display(), std::process::id().to_be_bytes());
        let mut text = format!("name = \"bank\"\ntls = \"on\"\nprograms.shanraq = {program:?}\n{tables}");
        for number in 1..=3 {
            let role = if number < 3 { "monitor" } else { "balancer" };
            text += &format!(
                "[[hosts]]\nname = \"h{number}\"\naddress = \"127.{}.{low}.{number}\"\n\
                 roles = [\"etcd\", \"postgres\", \"node\", \"{role}\"]\n\
                 directories = {{ config = \"{base}/{number}/etc\", data = \"{base}/{number}/data\", \
                 run = \"{base}/{number}/run\", log = \"{base}/{number}/log\" }}\n",
                70 + high % 50
            );
        }
        let file = directory.path().join("cluster.toml");
        std::fs::write(&file, text).unwrap();
        let mut topology = Topology::read(&file).unwrap();
        let (secrets, _) =
            Secrets::open_for(&mut topology, &Secrets::directory_for(&file), SystemTime::now()).unwrap();
        for host in &topology.hosts {
            for required in required_directories(&topology, host) {
                std::fs::create_dir_all(required.path).unwrap();
            }
            let files = topology::render(
                &topology,
                host,
                Machine::measure(directory.path()).unwrap(),
                &secrets,
            );
            topology::write_host(&host.directories.config, &files).unwrap();
        }
        Self { directory, topology }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    fn start(&self, index: usize, kind: ProcessKind) -> Service {
        let spec = process_spec(
            &self.topology,
            &self.topology.hosts[index],
            kind,
            ServiceManager::Supervisor,
        )
        .unwrap();
        Service(Command::new(spec.program).args(spec.arguments).spawn().unwrap())
    }

    fn run(&self, arguments: &[&str]) -> Output {
        let mut command = harness::binary::shanraq();
        command
            .args(["monitor", "incident", "--json", "--by", "ada", "--topology"])
            .arg(self.path("cluster.toml"));
        command.args(arguments).output_with_timeout()
    }

    /// Retries until a monitor accepts the command.
    fn incident(&self, arguments: &[&str]) -> Value {
        wait_with_backoff(&arguments.join(" "), || {
            serde_json::from_slice(&self.run(arguments).stdout).ok()
        })
    }

    /// Asks one monitor, with the certificate in a directory.
    fn run_as(&self, index: usize, identity: &str, arguments: &[&str]) -> Output {
        let url = format!("https://{}:7482", self.topology.hosts[index].address);
        let mut command = harness::binary::shanraq();
        command.args(["monitor", "incident", "--json", "--monitor-url", &url]);
        for (option, file) in [
            ("--ca-file", "authorities.pem"),
            ("--certificate", "certificate.pem"),
            ("--certificate-key", "key.pem"),
        ] {
            command
                .arg(option)
                .arg(self.path("secrets/pki/issued").join(identity).join(file));
        }
        command.args(arguments).output_with_timeout()
    }
}

/// Renders the monitors with a receiver of each kind.
fn with_receivers(pager: &Webhook) -> (Monitors, MailServer) {
    let monitors = Monitors::render(tempfile::tempdir().unwrap(), "");
    let identity = monitors.path("secrets/pki/issued/monitor/h1");
    let mail = MailServer::start(monitors.topology.hosts[0].address.ip().unwrap(), &identity);
    let key_file = monitors.path("pagerduty.key");
    std::fs::write(&key_file, "the-routing-key\n").unwrap();
    let tables = format!(
        "[monitor]\nincidents.escalate_after_seconds = 10\n\
         mail = {{ server = \"{}\", from = \"shanraq@localhost\", ca_file = {:?} }}\n\
         receivers = [\n\
         {{ mail = [\"manager@localhost\"], severities = [\"escalation\"] }},\n\
         {{ mail = [\"customers@localhost\"], severities = [\"update\"] }},\n\
         {{ pagerduty_key_file = {key_file:?}, pagerduty_url = \"http://{}/\", severities = [\"escalation\"] }},\n]\n",
        mail.address,
        identity.join("authorities.pem"),
        pager.address,
    );
    (Monitors::render(monitors.directory, &tables), mail)
}

#[test]
#[ignore = "needs Alertmanager and an SMTP server"]
fn monitors_that_were_apart_agree_on_one_incident_and_escalate_it_without_the_cluster() {
    let pager = Webhook::listen();
    let (monitors, mail) = with_receivers(&pager);
    let _alertmanagers = [0, 1].map(|index| monitors.start(index, ProcessKind::Alertmanager));

    // Each monitor accepts writes while the other is down, and is then killed.
    let ids = [0, 1].map(|index| {
        let _alone = monitors.start(index, ProcessKind::LogReader);
        let opened = monitors.incident(&["open", "Card payments fail"]);
        monitors.incident(&["note", "latest", &format!("Written on monitor {index}")]);
        opened["incident"]["id"].as_str().unwrap().to_owned()
    });
    let _both = [0, 1].map(|index| monitors.start(index, ProcessKind::LogReader));
    for index in 0..2 {
        let details: Value = wait_with_backoff("the monitors agree", || {
            let output = monitors.run_as(index, "patroni/h3", &["show", &ids[1]]);
            let text = String::from_utf8(output.stdout).unwrap();
            (text.contains("monitor 0") && text.contains("monitor 1"))
                .then(|| serde_json::from_str(&text).unwrap())
        });
        assert_eq!(details["incident"]["id"], ids[0]);
    }
    assert_eq!(monitors.incident(&["list"]).as_array().unwrap().len(), 1);
    let refused = monitors.run_as(0, "patroni/h3", &["ack", "latest"]);
    assert!(
        String::from_utf8_lossy(&refused.stderr).contains("only the operator's"),
        "{refused:?}"
    );

    mail.wait_for(
        "manager@localhost",
        &format!("Nobody has acknowledged incident {}", ids[0]),
    );
    let trigger = pager.wait_for_message(|event| {
        event["payload"]["summary"]
            .as_str()
            .is_some_and(|it| it.contains(&ids[0]))
    });
    let fields = [
        &trigger["event_action"],
        &trigger["routing_key"],
        &trigger["payload"]["severity"],
    ];
    assert_eq!(fields, ["trigger", "the-routing-key", "critical"]);

    assert_eq!(trigger["payload"]["source"], "bank");

    monitors.incident(&["ack", "latest"]);
    monitors.incident(&["publish", "latest", "Payments are delayed."]);
    let update = mail.wait_for("customers@localhost", "Payments are delayed.");
    assert!(
        !update.contains("Card payments") && !update.contains(":9093"),
        "{update}"
    );
    wait_with_backoff("the second monitor's status page has the update", || {
        let page = std::fs::read_to_string(monitors.path("2/data/status-page/index.html")).ok()?;
        page.contains("Payments are delayed.").then_some(())
    });
    pager.wait_for_message(|event| {
        event["event_action"] == "resolve" && event["dedup_key"] == trigger["dedup_key"]
    });
}

#[test]
#[ignore = "needs root and the cluster's services"]
fn a_page_arrives_by_mail_on_port_465_and_through_a_proxy() {
    let monitors = Monitors::render(tempfile::tempdir().unwrap(), "");
    let identity = monitors.path("secrets/pki/issued/monitor/h1");
    let ip = monitors.topology.hosts[0].address.ip().unwrap();
    let mail = MailServer::start_at((ip, 465).into(), &identity);
    let paths = TestCa::new("pager").write(monitors.directory.path(), &CertificateSpec::default());
    let pager = StubServer::tls12(monitors.directory.path(), |_| String::new());
    let proxy = StubServer::proxy(pager.address);
    let tables = format!(
        "[monitor]\nports = {{ alertmanager = 9193, gossip = 9194 }}\n\
         mail = {{ server = \"{ip}:465\", from = \"shanraq@localhost\", ca_file = {:?} }}\n\
         receivers = [{{ mail = [\"ops@localhost\"], allow_tls12 = false }},\n\
         {{ webhook = \"https://{}/\", proxy = \"http://{}\", ca_file = {:?} }}]\n",
        identity.join("authorities.pem"),
        pager.address,
        proxy.address,
        paths.authorities.unwrap(),
    );
    let monitors = Monitors::render(monitors.directory, &tables);
    let _alertmanager = monitors.start(0, ProcessKind::Alertmanager);
    let credentials = rollout::operator_credentials(&monitors.path("secrets"), &monitors.topology);
    let options = Options {
        tls: connect::Tls::On(credentials.unwrap().unwrap()),
        ..Options::new(Duration::from_secs(10))
    };
    let address: connect::Address = format!("{ip}:9193").parse().unwrap();
    let page = HttpRequest::Post(r#"[{"labels": {"alertname": "DeliveryTest", "severity": "page"}}]"#);
    wait_with_backoff("Alertmanager accepts the page", || {
        send(&address, "/api/v2/alerts", page, &options)
            .ok()
            .filter(|response| response.status == 200)
    });
    mail.wait_for("ops@localhost", "DeliveryTest");
    wait_with_backoff("the pager is called", || pager.take_requests().pop());
    assert!(!proxy.take_requests().is_empty());
}
