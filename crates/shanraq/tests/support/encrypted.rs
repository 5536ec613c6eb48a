//! A full three-host cluster on one machine, on free ports, and checks of how its ports treat unauthenticated
//! clients.

pub use super::outcome;

use connect::Tls;
use connect::tls::{Credentials, KeyPairPaths, TlsPaths};
use etcd::EtcdError;
use etcd::proto::TxnRequest;
use harness::cluster::loopback::{LoopbackTopology, PORTS};
use harness::deadlines::{OutputWithTimeout as _, back_off};
use serde_json::Value;
use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

pub use harness::deadlines::TIMEOUT;

/// Returns how many hosts, starting from the first, listen on a port.
fn host_count_for(port: &str) -> u8 {
    let is_on_every_host = ["monitor.host", "monitor.postgres", "monitor.logs"].contains(&port);
    let is_on_first_host = ["balancer", "pooler", "monitor"]
        .iter()
        .any(|begin| port.starts_with(begin));
    if is_on_first_host && !is_on_every_host {
        1
    } else {
        3
    }
}

/// The protocol that a port uses before the TLS handshake.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum PortProtocol {
    Tls,
    Postgres,
}

impl PortProtocol {
    fn of(port: &str) -> Self {
        match port {
            "postgres" | "balancer_primary" | "balancer_replicas" | "pooler" => Self::Postgres,
            _ => Self::Tls,
        }
    }
}

pub struct Cluster {
    pub running: harness::cluster::Cluster,
    topology: LoopbackTopology,
}

impl std::ops::Deref for Cluster {
    type Target = harness::cluster::Cluster;

    fn deref(&self) -> &Self::Target {
        &self.running
    }
}

impl Cluster {
    /// Starts a cluster and waits until it is healthy. `tls` is the topology's TLS mode.
    pub fn start(tls: &str) -> Self {
        Self::start_prepared(tls, |_| ())
    }

    /// Like `start`, but calls `prepare` on the directory first.
    pub fn start_prepared(tls: &str, prepare: impl FnOnce(&Path)) -> Self {
        let topology = LoopbackTopology::reserve();
        let running = harness::cluster::Cluster::start(&[], |directory| {
            topology.write(directory, tls, "");
            prepare(directory);
        });
        Self { running, topology }
    }

    /// Replaces all hosts with empty ones that have only the binary.
    pub fn wipe_all_hosts(&mut self) {
        self.running.stop();
        fs::remove_dir_all(self.hosts_dir()).unwrap();
        fs::create_dir_all(self.hosts_dir().join("bin")).unwrap();
        fs::copy(harness::binary::path(), self.hosts_dir().join("bin/shanraq")).unwrap();
    }

    pub fn topology_path(&self) -> &str {
        self.path().to_str().unwrap()
    }

    /// Returns the address of a host's port, by the port's name in the topology.
    pub fn address_of(&self, host: u8, port: &str) -> String {
        self.topology.address_of(host, port)
    }

    /// The address for clients.
    pub fn client_url(&self) -> String {
        format!("https://{}", self.address_of(1, "balancer_api"))
    }

    pub fn operator_cert_path(&self, name: &str) -> String {
        format!(
            "{}/secrets/pki/issued/client/operator/{name}",
            self.topology_path()
        )
    }

    /// Whether etcd lets the holder of a certificate, such as `node/h1`, write an otherwise unused key.
    pub fn allows_put(&self, owner: &str, key: &str) -> bool {
        let file = |name| Some(format!("{}/secrets/pki/issued/{owner}/{name}", self.topology_path()).into());
        let credentials = Credentials::read(TlsPaths {
            authorities: file("authorities.pem"),
            own: file("certificate.pem")
                .zip(file("key.pem"))
                .map(|(certificate, key)| KeyPairPaths { certificate, key }),
            ..TlsPaths::default()
        });
        let tls = Tls::On(credentials.unwrap());
        let members = [1, 2, 3].map(|host| format!("https://{}", self.address_of(host, "etcd_client")));
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let put = async || {
            let request = TxnRequest {
                compare: Vec::new(),
                success: vec![etcd::put(key, b"a test".to_vec(), None)],
            };
            let etcd = etcd::Client::with_tls(&members, Duration::from_secs(30), &tls).unwrap();
            etcd.txn("put a key", request).await
        };
        let is_undecided = |response: &_| !matches!(response, Ok(_) | Err(EtcdError::Refused { .. }));
        let response = retry_until_served(|| runtime.block_on(put()), is_undecided);
        match response {
            Ok(_) => true,
            Err(EtcdError::Refused { reason, .. }) if reason.contains("permission denied") => false,
            Err(error) => panic!("{owner}: {error}"),
        }
    }

    /// The file with the first administrator's key.
    pub fn administrator_key_file(&self) -> String {
        format!("{}/secrets/administrator", self.topology_path())
    }

    /// Returns a command for the binary that trusts this cluster's CA and acts as the administrator.
    pub fn command(&self, args: &[&str]) -> Command {
        let mut command = harness::binary::shanraq();
        command
            .args(args)
            .env("SHANRAQ_KEY_FILE", self.administrator_key_file())
            .env("SHANRAQ_CA_FILE", self.operator_cert_path("authorities.pem"));
        command
    }

    pub fn shanraq(&self, args: &[&str]) -> Output {
        self.command(args).output_with_timeout()
    }

    /// Retries a command until it succeeds, or until it finds that an attempt with a lost response already
    /// took effect. Returns its output.
    pub fn retry_until_done(&self, command: &mut Command) -> String {
        let started = Instant::now();
        loop {
            let attempt_started = Instant::now();
            let output = command.output_with_timeout();
            if output.status.success() || String::from_utf8_lossy(&output.stderr).contains("already") {
                return String::from_utf8(output.stdout).unwrap();
            }
            assert!(started.elapsed() < TIMEOUT, "{command:?}: {output:?}");
            back_off(attempt_started);
        }
    }

    /// Returns OpenSSL's output for a handshake with the operator's certificate. `extra_args` selects the protocol
    /// version or verbosity.
    fn handshake(&self, address: &str, protocol: PortProtocol, extra_args: &[&str]) -> String {
        let (certificate, key) = (
            self.operator_cert_path("certificate.pem"),
            self.operator_cert_path("key.pem"),
        );
        let ca_bundle = self.operator_cert_path("authorities.pem");
        let mut args = vec![
            "s_client",
            "-connect",
            address,
            "-cert",
            &certificate,
            "-key",
            &key,
        ];
        args.extend(extra_args);
        args.extend(["-CAfile", &ca_bundle, "-verify_return_error"]);
        if protocol == PortProtocol::Postgres {
            args.extend(["-starttls", "postgres"]);
        }
        let output = Command::new("openssl")
            .args(args)
            .stdin(Stdio::null())
            .output_with_timeout();
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
    }

    /// Waits until Prometheus has successfully scraped every target since this call.
    pub fn wait_until_all_targets_are_scraped(&self) {
        let scraped_after = jiff::Timestamp::now();
        let started = Instant::now();
        let targets = || {
            let mut curl = Command::new("curl");
            curl.args(["-sS", "--cacert", &self.operator_cert_path("authorities.pem")]);
            curl.args(["--cert", &self.operator_cert_path("certificate.pem")]);
            curl.args(["--key", &self.operator_cert_path("key.pem")]);
            let address = self.address_of(1, "monitor.prometheus");
            let response = curl
                .arg(format!("https://{address}/api/v1/targets"))
                .output_with_timeout();
            let response: Value = serde_json::from_slice(&response.stdout).unwrap_or_default();
            response["data"]["activeTargets"]
                .as_array()
                .cloned()
                .unwrap_or_default()
        };
        loop {
            let active_targets = targets();
            let is_up = |target: &&Value| {
                let last_scrape = target["lastScrape"].as_str().unwrap_or_default();
                target["health"] == "up"
                    && last_scrape
                        .parse()
                        .is_ok_and(|last_scrape: jiff::Timestamp| last_scrape > scraped_after)
            };
            let up_count = active_targets.iter().filter(is_up).count();
            // Three hosts with node, projection, Patroni, etcd, two exporters and a log reader; HAProxy and
            // PgBouncer; four monitoring services.
            if up_count == active_targets.len() && up_count == 3 * 7 + 2 + 4 {
                return;
            }
            let missing: Vec<_> = active_targets.iter().filter(|target| !is_up(target)).collect();
            assert!(
                started.elapsed() < TIMEOUT,
                "{up_count} targets are up, but not {missing:#?}"
            );
            std::thread::sleep(Duration::from_millis(500));
        }
    }

    /// Returns the hexadecimal serial number of the certificate that a port presents.
    pub fn certificate_serial_at(&self, address: &str) -> String {
        let handshake_output = self.handshake(address, PortProtocol::Tls, &["-tls1_3"]);
        let pem_start = handshake_output.find("-----BEGIN CERTIFICATE-----");
        let file = self.hosts_dir().join("shown.pem");
        fs::write(&file, &handshake_output[pem_start.unwrap_or_default()..]).unwrap();
        let output = Command::new("openssl")
            .args(["x509", "-noout", "-serial", "-in"])
            .arg(file)
            .output_with_timeout();
        let text = String::from_utf8_lossy(&output.stdout);
        text.trim().trim_start_matches("serial=").to_lowercase()
    }

    /// Returns the output of a TLS 1.3 handshake.
    fn tls13_handshake(&self, address: &str, protocol: PortProtocol) -> String {
        let is_disconnected = |output: &String| {
            let ended = ["unexpected eof", "errno="]
                .iter()
                .any(|marker| output.contains(marker));
            output.trim().is_empty() || ended && !output.contains("Protocol version")
        };
        retry_until_served(
            || self.handshake(address, protocol, &["-tls1_3", "-brief"]),
            is_disconnected,
        )
    }

    /// Asserts that every port on every host accepts only TLS 1.3, with a certificate that the operator
    /// trusts.
    pub fn assert_only_tls13(&self) {
        for name in PORTS {
            let protocol = PortProtocol::of(name);
            for host in 1..=host_count_for(name) {
                let address = self.address_of(host, name);
                let tls13_output = self.tls13_handshake(&address, protocol);
                assert!(
                    tls13_output.contains("Protocol version: TLSv1.3"),
                    "{name} {address}: {tls13_output}"
                );
                assert!(
                    tls13_output.contains("Verification: OK"),
                    "{name} {address}: {tls13_output}"
                );
                let tls12_output = self.handshake(&address, protocol, &["-tls1_2", "-brief"]);
                assert!(
                    !tls12_output.contains("Protocol version"),
                    "{name} {address}: {tls12_output}"
                );
                let is_disconnected =
                    |output: &Vec<u8>| protocol == PortProtocol::Postgres && output.is_empty();
                let output = retry_until_served(|| plaintext_response(&address, protocol), is_disconnected);
                let output = String::from_utf8_lossy(&output);
                let is_rejected = match protocol {
                    PortProtocol::Tls => {
                        output.is_empty()
                            || output.starts_with("HTTP/1.1 400")
                            || output.starts_with("HTTP/1.0 400")
                    }
                    PortProtocol::Postgres => output.starts_with('E'),
                };
                assert!(is_rejected, "{name} {address}: {output}");
            }
        }
    }
}

/// Retries until the response comes from a server. A load balancer closes connections silently while its
/// backends are too busy to pass health checks.
pub fn retry_until_served<T>(attempt: impl Fn() -> T, is_disconnected: impl Fn(&T) -> bool) -> T {
    let started = Instant::now();
    loop {
        let response = attempt();
        if !is_disconnected(&response) || started.elapsed() > TIMEOUT {
            return response;
        }
        std::thread::sleep(Duration::from_millis(50));
    }
}

/// Sends a plaintext request and returns everything received until the connection closes.
fn plaintext_response(address: &str, protocol: PortProtocol) -> Vec<u8> {
    let mut stream = TcpStream::connect_timeout(&address.parse().unwrap(), TIMEOUT).unwrap();
    stream.set_read_timeout(Some(Duration::from_secs(10))).unwrap();
    let request: &[u8] = match protocol {
        PortProtocol::Tls => b"GET /metrics HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n",
        // A startup message for user `shanraq_reader` and database `shanraq`.
        PortProtocol::Postgres => b"\0\0\0\x2d\0\x03\0\0user\0shanraq_reader\0database\0shanraq\0\0",
    };
    stream.write_all(request).unwrap();
    let mut received = Vec::new();
    // A connection reset counts as the end of the response.
    let _ = stream.read_to_end(&mut received);
    received
}
